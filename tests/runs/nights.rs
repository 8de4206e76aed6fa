//! A failure that is added to one run of a green night never leaves it green.

use std::fs;

use campaign::{Row, RunResult, Status, Summary};
use checker::symptom::Symptom;
use checker::{Anomaly, RunOutcome};
use history::NodeId;
use judge::incident::{Doubt, Excuse, Incident, Incidents, MOST_INCIDENTS, Standing};
use judge::run::StoredVerdict;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use serde_json::json;

use crate::common::{Folder, assert_has};

/// Valid runs, runs with low coverage, runs with a known failure, and one with an expected violation.
const CAMPAIGN: &str = r#"
known = [
    { issue = "1", cell = "known", kind = "nonlinearizable", until = 2099-01-01 },
    { issue = "2", cell = "known", kind = "command-failed:known", until = 2099-01-01 },
    { issue = "3", cell = "known", kind = "unlisted-failures", until = 2099-01-01 },
]

[[cells]]
target = "liar"
workload = "counter"
faults = "none"
time-limit = "1s"
options = { rate = 50, extend = "60s" }

# It has no time for each of three functions to succeed.
[[cells]]
target = "liar"
nodes = 2
workload = "register"
faults = "none"
time-limit = "500ms"
options = { rate = 1, extend = "0" }

[[cells]]
target = "liar"
label = "known"
workload = "counter"
faults = "none"
time-limit = "1s"
options = { node-arg = ["--lie=lost-write", "--one-in=3"], rate = 200, extend = "60s" }

[[cells]]
target = "liar"
label = "expected"
workload = "counter"
faults = "none"
time-limit = "2m"
expect = "violation"
options = { node-arg = ["--lie=lost-update", "--one-in=5"], rate = 500, fail-fast = true }
"#;
/// It reads the result of a run from its directory, if `results.jsonl` lacks it.
const NIGHT: &str = "campaign run plan.jsonl --out night --jobs 2";

fn incident(kind: &str, name: &str, standing: Standing) -> Incident {
    let symptom = Symptom { name: name.into(), ..Symptom::of_kind(kind) };
    Incident::new(symptom, standing, "The added failure.".into()).on(Some(&NodeId::numbered(3)))
}

/// Adds a failure after so many others that are excused, and so many failed tests that are known.
fn add(stored: &mut StoredVerdict, failure: &Incident, others: usize) {
    let mut incidents = Incidents::default();
    incidents.extend(std::mem::take(&mut stored.incidents));
    for number in 0..others {
        incidents.add(incident("crash", &number.to_string(), Standing::Excused(Excuse::Restart)));
        if stored.verdict.outcome == RunOutcome::Violation {
            let mut known = incident("command-failed:known", &format!("known {number}"), Standing::Violation);
            known.explanation = "A known failure.".into();
            incidents.add(known);
        }
    }

    let verdict = &mut stored.verdict;
    let mut failure = failure.clone();
    if failure.standing == Standing::Violation {
        failure.id = format!("A{}", verdict.anomalies.len() + 1);
        verdict.outcome = RunOutcome::Violation;
        verdict.anomalies.push(Anomaly {
            id: failure.id.clone(),
            kind: failure.symptom.kind.clone(),
            explanation: failure.explanation.clone(),
            ..Anomaly::default()
        });
    } else if verdict.outcome == RunOutcome::Valid {
        verdict.outcome = RunOutcome::Unknown;
    }

    incidents.add(failure);
    stored.incidents = incidents.sorted();
}

fn assert_is_not_green(dir: &Folder, green: &Summary, row: &Row, failure: &Incident, others: usize) {
    let file = format!("night/{}/verdict.json", row.result.as_ref().unwrap().directory.as_ref().unwrap());
    let original = dir.read(&file);
    let mut stored = serde_json::from_str(&original).unwrap();
    add(&mut stored, failure, others);
    dir.write(&file, &json!(stored).to_string());

    let rest = green.results().filter(|(_, result)| result.run != row.planned.run);
    dir.write(
        "night/results.jsonl",
        &String::from_iter(rest.map(|(_, result)| format!("{}\n", json!(result)))),
    );

    let is_doubt = failure.standing.is_doubt();
    let is_beyond_limit = row.status == Status::Known && others > MOST_INCIDENTS;
    let printed = dir.run(if is_doubt && !is_beyond_limit { 3 } else { 1 }, NIGHT);

    let shown = match (is_doubt, is_beyond_limit) {
        (true, _) => vec!["In doubt on n3", "The added failure."],
        (false, true) => vec!["unlisted"],
        (false, false) => vec!["The added failure."],
    };
    for report in ["summary.md", "index.html", "junit.xml"] {
        assert_has(&dir.read(&format!("night/{report}")), &shown);
    }
    if is_doubt {
        assert_has(&printed, &shown);
    }
    dir.write(&file, &original);
}

#[test]
fn night_with_an_added_failure_is_never_green() {
    let dir = Folder::in_memory();
    dir.write("campaign.toml", CAMPAIGN);
    dir.run(0, "campaign plan --explore --config campaign.toml --date 2027-01-01");
    dir.run(0, NIGHT);

    let green: Summary = serde_json::from_str(&dir.read("night/summary.json")).unwrap();
    let statuses = internal::lists::distinct(green.runs.iter().map(|row| row.status));
    assert_eq!(statuses, [Status::Known, Status::LowCoverage, Status::Passed]);

    let kinds = prop::sample::select(&["crash", "forbidden-log", "command-failed:run", "not-recovered"][..]);
    let doubts = prop::sample::select(&[Doubt::NotRepeated, Doubt::NoAnswer, Doubt::Undecided][..]);
    let others = prop::sample::select(&[0, 1, 30, MOST_INCIDENTS + 1][..]);
    let cases = (kinds, "(new [0-9\"]{0,3})?", doubts, others);

    let config = ProptestConfig {
        cases: 8,
        max_shrink_iters: 0,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let mut rows = green.runs.clone();
    rows.sort_by_key(|row| (row.status, row.planned.expect.clone()));
    rows.dedup_by_key(|row| (row.status, row.planned.expect.clone()));
    let result = TestRunner::new(config).run(&cases, |(kind, name, doubt, others)| {
        for row in &rows {
            assert_is_not_green(&dir, &green, row, &incident(kind, &name, Standing::Doubt(doubt)), others);

            // A run that expects a violation is there to show that one is found, whatever else its system does.
            if row.planned.expect == "valid" {
                assert_is_not_green(&dir, &green, row, &incident(kind, &name, Standing::Violation), others);
            }
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
fn run_that_was_killed_with_its_campaign_keeps_its_violation() {
    let dir = Folder::in_memory();
    let broken = CAMPAIGN.split("[[cells]]").nth(3).unwrap();
    dir.write("campaign.toml", &format!("[[cells]]{broken}"));
    dir.run(0, "campaign plan --config campaign.toml --date 2027-01-01");
    dir.run(1, NIGHT);

    // What a kill before the verdict leaves.
    let result: RunResult = serde_json::from_str(&dir.read("night/results.jsonl")).unwrap();
    let run = dir.join("night").join(result.directory.unwrap());
    fs::remove_file(run.join("verdict.json")).unwrap();
    fs::rename(&run, format!("{}.partial", run.display())).unwrap();
    dir.write("night/results.jsonl", "");

    dir.run(1, NIGHT);
    let again: RunResult = serde_json::from_str(&dir.read("night/results.jsonl")).unwrap();
    assert_eq!(again.started_ms, result.started_ms, "the run was repeated");
    assert!(run.join("report.html").exists());
}
