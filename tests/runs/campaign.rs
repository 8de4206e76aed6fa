//! Campaigns of short runs: interrupted, in shards, merged, and compared.

use std::collections::BTreeSet;
use std::fs;
use std::process::Stdio;

use campaign::{RunResult, Status, Summary};

use crate::common::{Folder, Running, assert_has, wait_for};
use crate::logs::server_after;

/// Two cells: one that is correct, and one that violates.
const CAMPAIGN: &str = r#"
name = "test"
seeds = 3
time-limit = "1s"
known = [{ issue = "none", cell = "broken/counter", kind = "nonlinearizable", until = "2026-12-31" }]

[[cells]]
target = "liar"
workload = "counter"
faults = "none"
options = { rate = 50, extend = "60s" }

[[cells]]
target = "liar"
label = "broken"
workload = "counter"
faults = "none"
# Unlike a lost update, a lost write needs no operations that happen to overlap.
options = { node-arg = ["--lie=lost-write", "--one-in=3"], rate = 200, extend = "60s" }
"#;

const LIE_WITH_FAULTS: &str = r#"
seeds = 1
time-limit = "2m"

[[cells]]
target = "liar"
workload = "register"
faults = "pause"
options = { node-arg = ["--lie=stale-read", "--one-in=5"], rate = 500, fail-fast = true }
"#;

fn results(dir: &Folder) -> Vec<RunResult> {
    let text = fs::read_to_string(dir.join("night/results.jsonl")).unwrap_or_default();
    let complete = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    complete.map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn summary(dir: &Folder, campaign: &str) -> Summary {
    serde_json::from_str(&dir.read(&format!("{campaign}/summary.json"))).unwrap()
}

fn planned(date: &str) -> Folder {
    let dir = Folder::in_memory();
    dir.write("campaign.toml", CAMPAIGN);
    dir.run(0, &format!("campaign plan --config campaign.toml --date {date}"));
    dir
}

#[test]
fn killed_campaign_goes_on_and_every_run_has_one_result() {
    let dir = planned("2026-12-20");
    let run = "campaign run plan.jsonl --out night";
    for ended in 1..=3 {
        let mut campaign = Running(dir.command(run).stdout(Stdio::null()).spawn().unwrap());
        wait_for("the end of a run", || {
            if campaign.0.try_wait().unwrap().is_some_and(|status| !status.success()) {
                panic!("{}", std::io::read_to_string(campaign.0.stderr.take().unwrap()).unwrap());
            }
            (results(&dir).len() >= ended).then_some(())
        });
        drop(campaign);

        // The next run was just being started, and shares the campaign's lock until it has executed its program.
        fs::File::open(dir.join("night/results.jsonl")).unwrap().lock().unwrap();
    }
    // A line that was being written when the machine failed.
    dir.write("night/results.jsonl", &(dir.read("night/results.jsonl") + "{\"run\":"));
    // All failures are known.
    assert_has(&dir.run(0, run), &["ended earlier"]);
    let runs: Vec<u32> = results(&dir).iter().map(|result| result.run).collect();
    assert_eq!(runs.iter().collect::<BTreeSet<_>>().len(), 6, "{runs:?}");
    assert_eq!(runs.len(), 6, "{runs:?}");
    let summary = summary(&dir, "night");
    assert_eq!((summary.count(Status::Known), summary.count(Status::Passed)), (3, 3), "{summary:?}");
}

#[test]
fn killed_night_says_so_and_is_continued_but_a_finished_one_is_replaced() {
    let dir = Folder::in_memory();
    let night = "campaign --target liar --workload counter --faults none --explore --time-limit 1s --jobs 1 \
                 --date 2027-01-01 --out night --replace --budget 10m";
    let of_runs = "-- --rate 50 --extend 60s";

    let campaign = Running(dir.command(&format!("{night} {of_runs}")).stdout(Stdio::null()).spawn().unwrap());
    wait_for("the end of a run", || results(&dir).pop());
    drop(campaign);
    fs::File::open(dir.join("night/results.jsonl")).unwrap().lock().unwrap();
    assert_has(
        &dir.run(5, "campaign merge night --out report"),
        &["campaign: Not decided: the campaign was interrupted"],
    );

    // The plan is far longer than its budget, so whoever takes it has to know that.
    let manifest = dir.run(0, "campaign submit night/plan.jsonl --engine kubernetes");
    assert_has(&manifest, &["\"activeDeadlineSeconds\": 1200"]);

    // No run fits into this budget.
    let again = format!("{night} --budget 1s {of_runs}");
    assert_has(&dir.run(0, &again), &["ended earlier"]);
    dir.write("night/notes", "mine");
    assert_has(&dir.run(3, &again), &["Not decided: the time ended before a default run was decided"]);
    assert_eq!(dir.read("night/notes"), "mine");
}

#[test]
fn merged_shards_give_the_page_of_one_directory_and_a_missing_one_is_not_run() {
    let dir = planned("2027-01-01");
    // The known failure has expired, and each shard has a run of it.
    dir.run(1, "campaign run plan.jsonl --shard 1/2");
    dir.run(1, "campaign run plan.jsonl --shard 2/2");
    dir.run(1, "campaign merge shard-1 shard-2");
    dir.run(1, "campaign merge shard-2 shard-1 shard-2 --out again");
    for file in ["index.html", "junit.xml", "summary.json", "summary.md"] {
        // The attachments in `junit.xml` have the path of the directory.
        let again = dir.read(&format!("again/{file}")).replace("again/runs/", "merged/runs/");
        assert_eq!(dir.read(&format!("merged/{file}")), again, "{file}");
    }
    let all = summary(&dir, "merged");
    let failed = all.with(Status::Failed).next().expect("a violation");
    let report = failed.result.as_ref().unwrap().directory.clone().unwrap() + "/report.html";
    assert!(dir.join("merged").join(&report).is_file(), "{report}");
    assert!(dir.read("merged/index.html").contains(&report));
    assert_eq!(dir.read("merged/plan.jsonl"), dir.read("plan.jsonl"));
    dir.run(1, "campaign merge merged");
    assert_eq!(summary(&dir, "merged"), all, "a report has a plan, but is no campaign without results");
    // One shard is lost.
    dir.run(1, "campaign merge shard-1 --out half");
    assert_eq!(summary(&dir, "half").count(Status::NotRun), 3);

    dir.run(0, "compare half merged --limit new-failures=0");

    dir.run(0, "campaign plan --config campaign.toml --seed 7 --date 2027-01-02 --out other/plan.jsonl");
    assert_has(&dir.run(2, "campaign merge shard-1 other"), &["different plans"]);
    assert_has(&dir.run(2, "campaign merge shard-1 --out other"), &["has another campaign"]);
    assert_has(&dir.run(3, "compare merged other --limit new-failures=0"), &["no run of the later one"]);

    // Shards that were not merged, with and without the plan beside them.
    dir.bash(0, "mkdir job && mv shard-1 shard-2 job");
    dir.run(1, "compare other job --limit new-failures=0");
    dir.run(1, "campaign merge job --out again");
    dir.bash(0, "mv plan.jsonl job");
    dir.run(1, "compare other job --limit new-failures=0");
}

/// A store in Python that is broken by one line of its source.
const NIGHTS: &str = r#"
name = "nights"
seeds = 2
time-limit = "1s"

[[cells]]
target = "sync.toml"
workload = "register"
faults = "none"
options = { nodes = 1, rate = 50, concurrency = 2, extend = "60s" }
"#;
const SERVER: &str = include_str!("../../examples/python-kv/mykv.py");
/// How the store responds to a read, and what the bug makes of it: no key has a value.
const BUG: (&str, &str) = ("*self.node.read(self.path)", "404, b\"\"");

#[test]
fn expected_violation_that_does_not_come_is_not_called_a_violation() {
    let dir = Folder::in_memory();
    let correct = CAMPAIGN.split("\n\n[[cells]]\ntarget = \"liar\"\nlabel").next().unwrap();
    let campaign =
        correct.replace("seeds = 3", "seeds = 1").replace("broken/", "liar/") + "\nexpect = \"violation\"\n";
    dir.write("campaign.toml", &campaign);
    let text = dir.run(1, "campaign --config campaign.toml --date 2027-01-01");
    assert_has(&text, &["Missed liar/counter", "expected violation, but found none"]);
}

#[test]
fn date_in_place_of_the_number_of_seeds_is_refused() {
    let text = Folder::new().run(2, "campaign plan --faults none --seeds 20261229");
    assert_has(&text, &["at most 1000000 runs", "--seed sets"]);
}

#[test]
fn socket_fits_into_the_data_directory_and_lines_about_runs_are_escaped() {
    let script = r#"python3 -c 'import socket, sys; socket.socket(socket.AF_UNIX).bind(sys.argv[1])' "$1/admin.sock" &&
        echo "bound in $1"; exit 1"#;
    let dir = server_after(script, "");
    let cell = r#"cells = [{ target = "kv.toml", faults = "none", label = "a\u001b[2J\n::error::b" }]"#;
    dir.write("campaign.toml", cell);

    let text =
        dir.run(5, &format!("campaign --config campaign.toml --date 2027-01-01 --out {}", "long".repeat(20)));
    assert_has(&text, &[r"Failed a\u{1b}[2J\n::error::b/"]);

    let (_, data) = text.split_once("bound in ").expect(&text);
    let (link, _) = data.split_once("/nodes/").unwrap();
    assert!(fs::symlink_metadata(link).is_err(), "{link} is left over");
}

#[test]
fn retest_of_a_released_bug_forgets_its_rate_and_changes_the_seed() {
    let dir = Folder::in_memory();
    dir.write("campaign.toml", LIE_WITH_FAULTS);
    dir.run(1, "campaign --config campaign.toml --date 2027-01-01 --out night");

    // A release has seen it in every retest.
    let mut night = summary(&dir, "night");
    let bug = &mut night.plan.past.bugs[0];
    assert_ne!(bug.build.seed_version, 0);
    bug.build.seed_version = 0;
    bug.failed = 6;
    bug.runs = 6;

    // `retest` looks for one symptom. A few runs of this store have a second one, which seldom comes again.
    bug.symptoms.retain(|symptom| symptom.title == "stale read");
    let retest = format!("campaign retest night {}", bug.id);
    dir.write("night/summary.json", &serde_json::to_string(&night).unwrap());

    assert_has(&dir.run(1, &retest), &["its seed gives other faults", "90 runs must pass"]);

    assert_has(&dir.run(1, &retest), &[", in 1 of ", "a good commit takes about "]);

    fs::remove_dir_all(dir.join("night/retests")).unwrap();
    dir.run(0, &format!("{retest} --times 2 -- --node-arg=--one-in=5 --time-limit 1s --extend 60s"));

    let records =
        fs::read_dir(dir.join("night/retests")).unwrap().map(|run| run.unwrap().path().join("run.json"));
    let records = records.filter_map(|record| fs::read(record).ok());
    let seeds = records.map(|record| serde_json::from_slice::<history::RunInfo>(&record).unwrap().seed);
    assert_eq!(BTreeSet::from_iter(seeds).len(), 2);
}

mod long {
    use super::*;

    fn retests_judge_each_commit(dir: &Folder, broken: &str) {
        let id = summary(dir, "2026-12-20").plan.past.bugs.remove(0).id;

        // The bad commit adds one failed retest to the five of the campaign, which saves the good one a run.
        for (server, code, words) in
            [(broken, 1, "6 runs must pass"), (SERVER, 0, "5 of 5 passed"), ("raise KeyError", 125, "skip: ")]
        {
            dir.write("mykv.py", server);
            assert_has(&dir.run(code, &format!("campaign retest 2026-12-20 {id}")), &[words]);
        }
        assert_has(&dir.run(128, "campaign retest 2026-12-20 0"), &["unknown bug"]);
        assert!(!dir.join("store").exists());
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn bug_is_new_then_fixed_then_back_and_a_build_that_cannot_start_says_why() {
        let dir = Folder::in_memory();
        let system = include_str!("../../examples/python-kv/sync.toml");
        // On a busy machine the version may not come in time, and then the build is unknown.
        assert!(system.contains("\nversion = "));
        dir.write("sync.toml", &system.replace("\nversion = ", "\n# version = "));
        dir.write("campaign.toml", NIGHTS);
        let night = |code, date: &str, server: &str| {
            dir.write("mykv.py", server);
            // Without the commit, which is the same for all nights if a CI job runs this test.
            let options = format!("--date {date} --out {date} --previous last --budget 30m --about commit=");
            let text = dir.run(code, &format!("campaign --config campaign.toml {options}"));
            dir.write("last", &dir.read(&format!("{date}/summary.json")));
            (text, dir.read(&format!("{date}/index.html")))
        };
        assert!(SERVER.contains(BUG.0));
        let broken = SERVER.replace(BUG.0, BUG.1);
        let (text, page) = night(1, "2026-12-20", &broken);
        assert!(text.contains("6 runs: 6 failed") && !page.contains(">new<"), "{text}");
        assert_has(&page, &["Verdict: "]);
        retests_judge_each_commit(&dir, &broken);

        let (text, page) = night(0, "2026-12-21", SERVER);
        assert!(text.contains("1 fixed bug: ") && page.contains("id=\"fixed\""), "{text}");
        let (text, page) = night(1, "2026-12-22", &broken);
        assert!(text.contains("1 new bug: "), "{text}");
        assert!(page.contains("counted as fixed since 2026-12-21"), "{page}");
        let crashing =
            SERVER.replace("def main() -> None:", "def main() -> None:\n    raise KeyError('owner')");
        let (text, page) = night(5, "2026-12-23", &crashing);
        assert!(page.contains("Node did not start"), "{text}");
        assert_has(
            &page.replace("&#x27;", "&#39;"),
            &["KeyError: &#39;owner&#39;", "on 2026-12-22: started."],
        );
    }
}
