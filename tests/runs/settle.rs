//! `settle` and the workload `durability`, on a store that is late or wrong on request.

use checker::RunOutcome::{self, Unknown, Valid, Violation};

use crate::common::{Folder, assert_has};

const DESCRIPTION: &str = r#"
name = "lagging"
nodes = 2
port = 8001
options = ["--time-limit=1s", "--rate=60", "--faults=none"]
settle = "500ms"
election_timeout = "200ms"
request_timeout = "10s"

[client.http]
read   = { send = "GET /{key}", absent = 404, fail = 421 }
write  = { send = "GET /{key}={value}", fail = 421 }
order  = { send = "GET /orders={value}" }
orders = { send = "GET /orders", value = "body" }

[workload.orders]
about = "orders are listed once"
check = ["python3", "check.py"]
operations = [{ f = "order", value = "{unique}" }, { f = "orders", weight = 0, final = true }]
"#;

const CHECK: &str = r#"
import json, sys
events = [json.loads(line) for line in sys.stdin]
for read in (event for event in events if event["type"] == "ok" and event["f"] == "orders"):
    for _ in range(len(read["value"]) - len(set(read["value"]))):
        print(json.dumps({"violation": "twice", "why": "Twice.", "operations": [read["index"]]}))
    for order in (event for event in events if event["type"] == "ok" and event["f"] == "order"):
        call = next(one for one in reversed(events[:events.index(order)]) if one["process"] == order["process"])
        if read.get("final") and call["value"] not in read["value"]:
            print(json.dumps({"violation": "missing", "why": "Missing.", "operations": [call["index"], read["index"]]}))
print(json.dumps({"checked": len(events)}))
"#;

/// A run that has this outcome, and anomalies of this kind only.
#[track_caller]
fn run(habit: &str, options: &str, outcome: RunOutcome, kind: &str) -> Folder {
    let dir = Folder::in_memory();
    let command =
        format!("command = ['python3', 'lagging.py', '{{ip}}', '{{index}}', '{{here}}', '{habit}']");
    dir.write("store.toml", &(command + DESCRIPTION));
    dir.write("lagging.py", include_str!("../clients/lagging.py"));
    dir.write("check.py", CHECK);

    let verdict = dir.judged(outcome, &format!("run store.toml {options}"));
    assert!(verdict.anomalies.iter().all(|anomaly| anomaly.kind == kind), "{:?}", verdict.anomalies);
    let code = if outcome == Unknown { 3 } else { i32::from(outcome == Violation) };
    dir.run(code, "check store/latest");
    dir
}

#[test]
fn waiting_excuses_a_missing_effect() {
    run("late", "--settle 0", Violation, "missing");

    let dir = run("late", "--workload orders", Valid, "");
    dir.bash(0, "rm orders");
    dir.run(0, "rerun store/latest");
}

#[test]
fn duplicate_that_only_an_early_read_saw_is_a_violation() {
    let dir = run("duplicates", "--workload orders", Violation, "twice");
    assert_has(&dir.verdict().anomalies[0].details.concat(), &["before `settle` was over"]);
}

#[test]
fn backlog_that_still_shrinks_is_a_doubt_and_a_loss_stays_a_violation() {
    let dir = run("backlog", "--workload orders", Unknown, "");
    assert_has(&dir.verdict().reason, &["backlog", "--rate"]);

    run("drops-first", "--workload orders", Violation, "missing");
}

#[test]
fn duplicates_that_become_fewer_are_no_backlog() {
    run("repairs-duplicates", "--workload orders", Violation, "twice");
}

#[test]
fn durability_reads_a_key_until_it_appears() {
    let dir = run("late", "--workload durability --settle 1m", Valid, "");

    let summary = checker::durability::summary(&dir.history()).unwrap();
    assert_eq!(summary.nodes.len(), 2);
    assert!(summary.nodes.iter().all(|node| node.at_once + node.late == summary.acknowledged));
    assert!(summary.nodes.iter().any(|node| node.late > 0), "{summary:?}");
    assert_has(&dir.read("store/latest/report.html"), &["Acknowledged writes by node"]);
}

#[test]
fn durability_tells_a_loss_from_a_disagreement() {
    run("diverges", "--workload durability", Violation, "nodes-disagree");

    let dir = run("loses", "--workload durability", Violation, "lost");
    let file = dir.latest().history();
    let name = file.file_name().unwrap().to_str().unwrap();
    std::fs::copy(&file, dir.join(name)).unwrap();
    assert_has(&dir.run(1, &format!("check {name}")), &["is lost"]);
}

#[test]
fn durability_is_decided_by_the_leader_if_followers_refuse() {
    run("leader", "--workload durability", Valid, "");
    run("leader-loses", "--workload durability", Violation, "lost");
}

#[test]
fn run_for_speed_makes_no_final_checks_and_measures_each_function() {
    let link = r#"--campaign={"name":"","page":"","measures_speed":true}"#;

    for (workload, function) in [("orders", "order"), ("durability", "write")] {
        let dir = run("late", &format!("--workload {workload} --settle 0 --time-limit 4s {link}"), Valid, "");
        assert!(dir.history().operations.iter().all(|operation| !operation.is_final));

        let metrics: serde_json::Value =
            serde_json::from_str(&dir.read("store/latest/metrics.json")).unwrap();
        assert!(metrics["functions"][function]["p50_ms"].as_f64() > Some(0.0), "{metrics}");
    }
}
