//! Campaigns of short runs: interrupted, in shards, merged, and compared.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use reports::campaign::{RunResult, Status, Summary};

use crate::common::{SHAKEDOWN, folder, said, shakedown, wait_for};

/// Two cells: one that is correct, and one that violates.
const CAMPAIGN: &str = r#"
name = "test"
seeds = 3
time-limit = "1s"
known = [{ issue = "none", cell = "broken/counter", kind = "nonlinearizable", until = "2026-12-31" }]

[[cells]]
target = "liar"
workload = "counter"
nemesis = "none"

[[cells]]
target = "liar"
label = "broken"
workload = "counter"
nemesis = "none"
# A lost update needs operations that overlap, so a second may have none.
time-limit = "30s"
options = { node-arg = ["--lie=lost-update", "--one-in=5"], rate = 500, fail-fast = true }
"#;

fn results(directory: &Path) -> Vec<RunResult> {
    let text = fs::read_to_string(directory.join("results.jsonl")).unwrap_or_default();
    let complete = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    complete.map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn summary(directory: &Path) -> Summary {
    serde_json::from_slice(&fs::read(directory.join("summary.json")).unwrap()).unwrap()
}

fn planned(directory: &Path, date: &str) {
    fs::write(directory.join("campaign.toml"), CAMPAIGN).unwrap();
    let output = shakedown(directory, &["campaign", "plan", "--config", "campaign.toml", "--date", date]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
}

#[test]
fn killed_campaign_goes_on_and_every_run_has_one_result() {
    let directory = folder();
    planned(directory.path(), "2026-12-20");
    let out = directory.path().join("night");
    let run = ["campaign", "run", "plan.jsonl", "--out", "night"];
    for ended in 1..=3 {
        let mut campaign = Command::new(SHAKEDOWN)
            .args(run)
            .current_dir(directory.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        wait_for("the end of a run", || (results(&out).len() >= ended).then_some(()));
        campaign.kill().unwrap();
        campaign.wait().unwrap();
    }
    // A line that was being written when the machine failed.
    let path = out.join("results.jsonl");
    fs::write(&path, fs::read_to_string(&path).unwrap() + "{\"run\":").unwrap();
    let output = shakedown(directory.path(), &run);
    assert_eq!(output.status.code(), Some(0), "only known failures\n{}", said(&output));
    let runs: Vec<u32> = results(&out).iter().map(|result| result.run).collect();
    assert_eq!(runs.iter().collect::<BTreeSet<_>>().len(), 6, "{runs:?}");
    assert_eq!(runs.len(), 6, "{runs:?}");
    let summary = summary(&out);
    assert_eq!((summary.count(Status::Known), summary.count(Status::Passed)), (3, 3), "{summary:?}");
}

#[test]
fn merged_shards_give_the_page_of_one_directory_and_a_missing_one_is_not_run() {
    let directory = folder();
    planned(directory.path(), "2027-01-01");
    for shard in ["1/2", "2/2"] {
        let output = shakedown(directory.path(), &["campaign", "run", "plan.jsonl", "--shard", shard]);
        assert!(matches!(output.status.code(), Some(0 | 1)), "{}", said(&output));
    }
    let merge = |arguments: &[&str]| {
        let output = shakedown(directory.path(), &[&["campaign", "merge"], arguments].concat());
        (output.status.code(), said(&output))
    };
    assert_eq!(merge(&["shard-1", "shard-2"]).0, Some(1), "the known failure has expired");
    assert_eq!(merge(&["shard-2", "shard-1", "shard-2", "--out", "again"]).0, Some(1));
    let read = |file: &str| fs::read_to_string(directory.path().join(file)).unwrap();
    for file in ["index.html", "junit.xml", "summary.json", "summary.md"] {
        // The attachments in `junit.xml` have the path of the directory.
        let again = read(&format!("again/{file}")).replace("again/runs/", "merged/runs/");
        assert_eq!(read(&format!("merged/{file}")), again, "{file}");
    }
    let all = summary(&directory.path().join("merged"));
    let failed = all.with(Status::Failed).next().expect("a violation");
    let report = failed.result.as_ref().unwrap().directory.clone().unwrap() + "/report.html";
    assert!(directory.path().join("merged").join(&report).is_file(), "{report}");
    assert!(read("merged/index.html").contains(&report));
    // One shard is lost.
    merge(&["shard-1", "--out", "half"]);
    assert_eq!(summary(&directory.path().join("half")).count(Status::NotRun), 3);

    let output = shakedown(directory.path(), &["compare", "half", "merged", "--limit", "new-failures=0"]);
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", said(&output));

    let other = ["campaign", "plan", "--config", "campaign.toml", "--seed", "7", "--out", "other/plan.jsonl"];
    assert_eq!(shakedown(directory.path(), &other).status.code(), Some(0));
    let (code, text) = merge(&["shard-1", "other"]);
    assert!(code == Some(2) && text.contains("different plans"), "{text}");
}

/// A store in Python that is broken by one line of its source.
const NIGHTS: &str = r#"
name = "nights"
seeds = 2
time-limit = "2s"

[[cells]]
target = "sync.toml"
workload = "register"
nemesis = "none"
"#;
/// The options of the description, which apply to every run.
const OPTIONS: &str = "options = [\"--extend\", \"60s\"]\n\n[client.http]";
const SERVER: &str = include_str!("../../examples/python-kv/mykv.py");
/// What makes the store wait for copies, and what the bug makes of it.
const BUG: (&str, &str) = ("self.is_sync = options.copies == \"sync\"", "self.is_sync = False");
/// Makes the copies late, so that every run with the bug has stale reads.
const LATE: (&str, &str) = ("        start = int(self", "        time.sleep(0.3)\n        start = int(self");

#[test]
fn bug_is_new_then_fixed_then_back_and_a_build_that_cannot_start_says_why() {
    let directory = folder();
    let write = |file: &str, text: &str| fs::write(directory.path().join(file), text).unwrap();
    let system = include_str!("../../examples/python-kv/sync.toml").replace("[client.http]", OPTIONS);
    // On a busy machine the version may not come in time, and then the build is unknown.
    assert!(system.contains("\nversion = "));
    write("sync.toml", &system.replace("\nversion = ", "\n# version = "));
    write("campaign.toml", NIGHTS);
    let night = |date: &str, server: &str| {
        write("mykv.py", server);
        // Without the commit, which is the same for all nights if a CI job runs this test.
        let options = ["--date", date, "--out", date, "--previous", "last", "--about", "commit="];
        let output =
            shakedown(directory.path(), &[&["campaign", "--config", "campaign.toml"], &options[..]].concat());
        let read = |file: &str| fs::read_to_string(directory.path().join(date).join(file)).unwrap();
        write("last", &read("summary.json"));
        (said(&output), read("index.html"))
    };
    assert!(SERVER.contains(BUG.0) && SERVER.contains(LATE.0));
    let broken = SERVER.replace(BUG.0, BUG.1).replace(LATE.0, LATE.1);
    let (text, page) = night("2026-12-20", &broken);
    assert!(text.contains("2 runs: 2 failed") && !page.contains(">new<"), "{text}");
    let (text, page) = night("2026-12-21", SERVER);
    assert!(text.contains("fixed. 4 passed") && page.contains("id=\"fixed\""), "{text}");
    let (text, page) = night("2026-12-22", &broken);
    assert!(text.contains("1 cell fails, new since 2026-12-21"), "{text}");
    assert!(page.contains("counted as fixed since 2026-12-21"), "{page}");
    let (text, page) = night(
        "2026-12-23",
        &SERVER.replace("def main() -> None:", "def main() -> None:\n    raise KeyError('owner')"),
    );
    assert!(text.contains("exit Some(5)") && page.contains("Node did not start"), "{text}");
    assert!(
        page.contains("KeyError: &#x27;owner&#x27;") || page.contains("KeyError: &#39;owner&#39;"),
        "{page}"
    );
    assert!(page.contains("on 2026-12-22: started."), "{page}");
}

#[test]
fn expected_violation_that_does_not_come_is_not_called_a_violation() {
    let directory = folder();
    let correct = CAMPAIGN.split("\n\n[[cells]]\ntarget = \"liar\"\nlabel").next().unwrap();
    let campaign =
        correct.replace("seeds = 3", "seeds = 1").replace("broken/", "liar/") + "\nexpect = \"violation\"\n";
    fs::write(directory.path().join("campaign.toml"), campaign).unwrap();
    let output = shakedown(directory.path(), &["campaign", "--config", "campaign.toml"]);
    let text = said(&output);
    assert!(
        text.contains("Missed liar/counter") && text.contains("expected violation, but found none"),
        "{text}"
    );
    assert_eq!(output.status.code(), Some(1));
}
