//! The campaigns in `tests/released` open with their outcomes, bugs and ids, whichever release has written them.
//!
//! Each release has a passed night in `campaign.tar.gz`, and the last two a failed release check in `release.tar.gz`. `bugs.tar.gz` is
//! the second night of a server that logs two errors. One of its known entries has a shortened name, and the other has `exact`.

use std::fs::{self, File};

use campaign::{Standing, Status, Summary, stored};
use flate2::read::GzDecoder;
use serde_json::Value;

use crate::common::{Folder, ROOT, assert_has, has, said, stdout};

const RELEASES: [&str; 8] =
    ["7864dea", "1d625c3", "a36a935", "a4d2887", "2b53a78", "9144ca2", "32d13dd", "bfd62e4"];
/// The releases with a release check, each with the id and the date of its bug.
const CHECKS: [(&str, &str, &str); 3] = [
    ("9144ca2", "038ed7b0", "2027-01-04"),
    ("32d13dd", "54826257", "2027-01-05"),
    ("bfd62e4", "3a6ee385", "2027-01-10"),
];
/// The bugs of `bugs.tar.gz`, by their targets.
const BUGS: [(&str, &str); 2] = [("known", "b50a1698"), ("kv", "038ed7b0")];
/// The stored runs of `kv.toml` need it.
const SWITCH: &str = "network namespaces (switch)";

/// A folder with the files of an archive, whose campaign is in `night`.
pub(crate) fn unpacked(release: &str, archive: &str) -> Folder {
    println!("{release}/{archive}");
    let dir = Folder::in_memory();
    let file = File::open(format!("{ROOT}/tests/released/{release}/{archive}.tar.gz")).unwrap();
    tar::Archive::new(GzDecoder::new(file)).unpack(dir.path()).unwrap();

    if archive == "campaign" {
        fs::rename(dir.join("camp"), dir.join("night")).unwrap();
    } else {
        for entry in fs::read_dir(dir.join(archive)).unwrap().map(Result::unwrap) {
            fs::rename(entry.path(), dir.path().join(entry.file_name())).unwrap();
        }
    }
    dir
}

fn summary(dir: &Folder, campaign: &str) -> Summary {
    stored::read_summary(&dir.join(campaign).join("summary.json")).unwrap()
}

/// The target, the id and the first date of each bug.
fn bugs(summary: &Summary) -> Vec<String> {
    let all = summary.plan.past.bugs.iter().map(|bug| format!("{} {} {}", bug.target, bug.id, bug.since));
    internal::lists::distinct(all)
}

/// The numbers of new, ongoing and fixed bugs.
fn news(summary: &Summary) -> [usize; 3] {
    let answer = reports::campaign::Answer::of(summary);
    [answer.new_bugs, answer.ongoing_bugs, answer.fixed_bugs]
}

/// Reports a stored night again, from its results and from its summary alone, and compares it. Returns both reports.
fn reopened(dir: &Folder, code: i32) -> [Summary; 2] {
    let written: Value = serde_json::from_str(&dir.read("night/summary.json")).unwrap();
    let statuses = |summary: &Value| {
        let of_runs = summary["runs"].as_array().unwrap().iter().map(|row| row["status"].clone());
        (summary["outcome"].clone(), Vec::from_iter(of_runs))
    };

    dir.write("report/plan.jsonl", &dir.read("night/plan.jsonl"));
    dir.write("report/summary.json", &dir.read("night/summary.json"));

    ["night", "report"].map(|source| {
        let out = format!("of-{source}");
        dir.run(code, &format!("campaign merge {source} --out {out}"));

        let text = dir.read(&format!("{out}/summary.json"));
        let again: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(statuses(&again), statuses(&written));
        assert_eq!(again["schema"], campaign::SCHEMA);
        for deleted in ["--nemesis", "short_name", "\"exact\"", "gap_ms", "\"p99_ms\""] {
            assert!(!text.contains(deleted), "{deleted}: {text}");
        }

        let compared = dir.run(0, &format!("compare night {out} --limit new-failures=0"));
        assert_has(&compared, &["failures: the same in both"]);
        assert!(!compared.contains("differs:"), "{compared}");
        summary(dir, &out)
    })
}

#[test]
fn night_of_each_release_has_passed_and_is_the_previous_one_of_a_new_plan() {
    for release in RELEASES {
        let dir = unpacked(release, "campaign");
        for night in reopened(&dir, 0) {
            assert_eq!((night.outcome, night.runs.len(), bugs(&night).len()), (Status::Passed, 2, 0));
        }

        dir.run(
            0,
            "campaign plan --target liar --workload set --faults none --date 2027-01-11 --previous night",
        );
        let (next, _) = stored::open_plan(&dir.read("plan.jsonl")).unwrap();
        assert_eq!(next.nights[0].digest, summary(&dir, "night").plan.digest);
        assert!(next.past.passed.contains_key("liar/set/none/5"), "{:?}", next.past);
    }
}

#[test]
fn figures_that_are_not_measured_today_are_compared_with_no_others() {
    let old = unpacked("7864dea", "campaign");
    let new = unpacked("32d13dd", "campaign");

    for limit in ["latency", "latency-p99", "without-service"] {
        let line = format!("compare night {} --limit {limit}=1000% --json", new.join("night").display());
        let found: Value = serde_json::from_str(&stdout(&old.run(3, &line))).unwrap();

        let [only] = &found["differences"].as_array().unwrap()[..] else { panic!("{found}") };
        assert_eq!(only["measurement"], "throughput");
        assert_has(found["notes"][0].as_str().unwrap(), &["only one side has", limit]);
        assert_eq!(found["unlike"], Value::Null, "`--nemesis` is `--faults`");
    }
}

#[test]
fn changed_plan_of_a_release_and_a_later_format_are_refused() {
    let dir = unpacked("7864dea", "campaign");
    let plan = dir.read("night/plan.jsonl");

    dir.write("night/plan.jsonl", &plan.replace("--time-limit=2s", "--time-limit=3s"));
    assert_has(&dir.run(2, "campaign merge night"), &["was changed after it was written"]);
    dir.write("night/plan.jsonl", &plan);

    for (file, line) in [
        ("results.jsonl", "campaign merge night"),
        ("plan.jsonl", "campaign merge night"),
        ("summary.json", "compare night night"),
    ] {
        dir.write(&format!("night/{file}"), "{\"schema\":5}\n");
        assert_has(&dir.run(2, line), &[file, "has format 5", "use a later version"]);
    }
}

#[test]
fn plan_of_the_first_release_is_continued_in_shards_and_merged() {
    let dir = unpacked("7864dea", "campaign");
    let plan = dir.read("night/plan.jsonl");
    let results = dir.read("night/results.jsonl");
    dir.write("begun/plan.jsonl", &plan);
    dir.write("begun/results.jsonl", results.split_inclusive('\n').next().unwrap());

    // The stored plan gives a run at most 4 s, in which a busy machine may cover too little.
    let run = |line: &str| {
        let output = dir.output(line);
        assert!(matches!(output.status.code(), Some(0 | 3)), "{}", said(&output));
    };
    run("campaign run begun/plan.jsonl");
    run("campaign run night/plan.jsonl --shard 2/2");
    run("campaign merge begun shard-2");

    for folder in ["begun", "shard-2", "merged"] {
        assert_eq!(dir.read(&format!("{folder}/plan.jsonl")), plan, "{folder}");
    }
    let merged = summary(&dir, "merged");
    let [first, second] = &merged.runs[..] else { panic!("{:?}", merged.runs) };
    assert_eq!(first.result.as_ref().unwrap().started_ms, 1_797_930_169_375, "it was not repeated");
    assert_has(&second.result.as_ref().unwrap().repro, &["--faults none", "--seed 2204358920"]);
}

#[test]
fn release_check_keeps_its_regression_and_its_bug_goes_on() {
    for (release, id, since) in CHECKS {
        let dir = unpacked(release, "release");
        let expected = [format!("kv {id} {since}")];
        for night in reopened(&dir, 1) {
            assert_eq!(bugs(&night), expected);
            assert_eq!(night.comparison.unwrap().bugs[id].standing, Standing::Regression);
        }
        assert_has(&dir.read("of-night/summary.md"), &["do not release: 1 regression", id]);

        if has(SWITCH) {
            assert_has(&dir.run(1, &format!("campaign retest night {id}")), &["bad: this build has the bug"]);

            let next = "campaign --target kv.toml --faults none --time-limit 1s --date 2027-01-11";
            dir.run(1, &format!("{next} --previous night --out next"));
            let next = summary(&dir, "next");
            assert_eq!((bugs(&next), news(&next)), (expected.to_vec(), [0, 1, 0]));
        }
    }
}

#[test]
fn shortened_name_holds_in_its_stored_night_and_in_no_later_one() {
    let dir = unpacked("32d13dd", "bugs");
    let expected = BUGS.map(|(target, id)| format!("{target} {id} 2027-01-04"));
    for night in reopened(&dir, 1) {
        assert_eq!((bugs(&night), news(&night)), (expected.to_vec(), [0, 1, 0]));
        assert_eq!(night.count(Status::Known), 1);
        assert!(night.plan.known.iter().all(|known| known.absent == 0), "{:?}", night.plan.known);
    }

    let next = "campaign --config campaign.toml --date 2027-01-06 --previous night --out next";
    assert_has(&dir.run(2, next), &["campaign.toml:10: unknown key `nemesis`; write `faults`"]);
    if !has(SWITCH) {
        return;
    }

    dir.write(
        "campaign.toml",
        &dir.read("campaign.toml").replace("nemesis =", "faults =").replace("exact = true, ", ""),
    );
    assert_has(&dir.run(1, next), &["the journal is damaged (known)"]);

    let next = summary(&dir, "next");
    assert_eq!((bugs(&next), news(&next)), (expected.to_vec(), [0, 2, 0]));
    assert_eq!(next.count(Status::Known), 0);
    assert!(!dir.read("next/index.html").contains("exact ="));
}
