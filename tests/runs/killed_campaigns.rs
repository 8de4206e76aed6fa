//! A CI job that is killed gets no second start, so its merge has to find what the runs had recorded.

use std::process::Stdio;

use campaign::{Status, Summary};

use crate::common::{Folder, Running, assert_has, wait_for};

const LYING: &str = "--target liar --workload counter --faults none --time-limit 10m -- \
                     --node-arg=--lie=lost-update --node-arg=--one-in=5 --rate 500";

#[test]
fn killed_shard_reports_its_violation_also_without_its_variables() {
    let dir = Folder::in_memory();
    dir.run(0, &format!("campaign plan {}", Vec::from_iter(LYING.split_whitespace()).join(" ")));

    let mut command = dir.command("campaign run plan.jsonl --shard 1/1");
    let shard =
        Running(command.env("STEP_TOKEN", "Sesame-of-the-step").stdout(Stdio::null()).spawn().unwrap());
    let status = |line: &str| dir.bash(0, &format!("{line} >/dev/null 2>&1; echo $?")).trim().to_owned();

    wait_for("a violation", || (status("$0 check shard-1/runs/*/*.partial") == "1").then_some(()));
    drop(shard);
    dir.bash(0, "flock shard-1/runs/*/*.partial/lock true");

    let failed = |variable: &str, out: &str| {
        dir.bash(1, &format!("{variable} $0 campaign merge shard-1 --out {out}/shard-1"));
        dir.run(1, &format!("campaign merge {out} --out {out}/report"));

        let summary: Summary =
            serde_json::from_str(&dir.read(&format!("{out}/report/summary.json"))).unwrap();
        assert_eq!(summary.plan.past.bugs[0].kind, "nonlinearizable");
        summary.with(Status::Failed).next().unwrap().report()
    };

    // The logs may have the token, which this merge cannot know.
    assert_eq!(failed("", "without"), None);

    let report = failed("STEP_TOKEN=Sesame-of-the-step", "with").unwrap();
    assert_has(&dir.read(&format!("with/report/{report}")), &["<body class=\"violation\">"]);
}

#[test]
fn merge_replaces_no_file_of_the_user() {
    let dir = Folder::new();
    dir.run(0, "campaign plan --target liar --out night/plan.jsonl");

    for name in ["index.html", "junit.xml", "summary.md", "summary.json", "plan.jsonl"] {
        dir.write(&format!("site/{name}"), "mine");
        assert_has(&dir.run(2, "campaign merge night --out site"), &[name, "that shakedown wrote"]);
        assert_eq!(dir.bash(0, "cat site/* && rm -r site"), "mine");
    }

    dir.write("site/notes", "mine");
    for _ in 0..2 {
        dir.run(5, "campaign merge night --out site");
    }
    assert_eq!(dir.read("site/notes"), "mine");
}
