//! Short histories, one operation a second.

use expect_test::expect;
use history::{Header, Nanos, NodeId, Operation};
use serde_json::Value;

use super::*;

/// `a ok` writes 1 to the key `a`. `n2 a null` is a final read through n2, with its result or error.
fn history(steps: &str) -> History {
    let operation = |(index, step): (u64, &str)| {
        let mut row = Operation {
            index,
            call: Nanos::from_millis(1000 * index),
            ret: Some(Nanos::from_millis(1000 * index + 100)),
            ..Operation::default()
        };

        match Vec::from_iter(step.split_whitespace())[..] {
            [key, outcome] => {
                row.f = "write".into();
                row.key = Some(key.into());
                row.input = 1.into();
                row.outcome = serde_json::from_value(outcome.into()).unwrap();
            }
            [node, key, result] => {
                let value = result.parse::<Value>().ok();
                row.f = "read".into();
                row.key = Some(key.into());
                row.node = Some(NodeId(node.into()));
                row.is_final = true;
                row.outcome = if value.is_some() { Outcome::Ok } else { Outcome::Fail };
                row.error = value.is_none().then(|| result.into());
                row.output = value.unwrap_or_default();
            }
            _ => panic!("{step}"),
        }
        row
    };
    History { header: None, operations: (0..).zip(steps.split(',')).map(operation).collect() }
}

fn checked(history: &History) -> Finding {
    durability(history, &Budget::default(), |error| error == "timeout").unwrap()
}

#[track_caller]
fn assert_result(steps: &str, expected: &str) {
    let finding = checked(&history(steps));
    let result =
        if finding.anomalies.is_empty() { finding.result.outcome.to_string() } else { finding.kinds() };
    assert_eq!(result, expected, "{finding:?}");
}

#[test]
fn write_is_lost_only_if_no_node_returns_it() {
    assert_result("a ok, n1 a null, n2 a null", "lost");
    assert_result("a ok, n1 a 1, n2 a null", "nodes-disagree");
    assert_result("a ok, n1 a null, n2 a 1", "nodes-disagree");
    assert_result("a ok, n1 a null, n2 a null, n1 a 1, n2 a 1", "valid");
    assert_result("a ok, n1 a 1, n1 a null", "lost");
}

#[test]
fn write_of_unknown_outcome_must_be_on_all_nodes_or_none() {
    let start = "a ok, b info, n1 a 1, n2 a 1";
    assert_result(&format!("{start}, n1 b null, n2 b null"), "valid");
    assert_result(&format!("{start}, n1 b 1, n2 b null, n2 b null"), "nodes-disagree");
    assert_result(&format!("{start}, n2 b null, n1 b 1"), "unknown");
}

#[test]
fn missing_key_is_undecided_only_while_the_node_progresses() {
    let behind = "n2 a null, n2 b null, n2 a 1, n2 b null";
    let stuck = format!("{behind}, n2 b null, n2 b null");

    assert_result(&format!("a ok, b ok, n1 a 1, n1 b 1, {behind}"), "unknown");
    assert_result(&format!("a ok, b ok, n1 a 1, n1 b 1, {stuck}"), "nodes-disagree");
    assert_result(&format!("a ok, b ok, n1 a 1, n1 b null, {behind}"), "unknown");
    assert_result(&format!("a ok, b ok, n1 a 1, n1 b null, {stuck}"), "lost");
    assert_result("a ok, n1 a null, n2 a null, n2 a null, n1 a 1, n2 a null", "unknown");
}

#[test]
fn waiting_does_not_excuse_a_wrong_value() {
    assert_result("a ok, n1 a 2, n1 a 1", "unexpected");
    assert_result("a ok, n1 a 1, n1 b 1", "unexpected");
    assert_result("a ok, b fail, n1 a 1, n1 b 1, n1 b null", "aborted-read");
}

#[test]
fn what_was_not_read_is_not_decided() {
    assert_result("a ok, b ok, n1 a 1", "unknown");
    assert_result("a ok, n1 a timeout", "unknown");
    assert_result("a ok, n1 a null, n2 a timeout", "unknown");
    assert_result("a ok, n1 a null, n2 a null, n3 a refused", "unknown");
    assert_result("a info, n1 a null", "unknown");
    assert_result("a ok, a ok, n1 a 1", "unknown");
}

#[test]
fn leader_speaks_for_followers_that_refuse() {
    assert_result("a ok, n1 a 1, n2 a refused", "valid");
    assert_result("a ok, n1 a null, n2 a refused", "lost");
    assert_result("a ok, n1 a null, n1 a refused, n2 a 1", "valid");
}

#[test]
fn unmarked_reads_decide_only_in_files_of_other_programs() {
    let mut history = history("a ok, n1 a null");
    history.operations = history.operations.iter().map(|row| Operation { is_final: false, ..row }).collect();
    assert_eq!(checked(&history).kinds(), "lost");

    history.header = Some(Header { run_id: "run".into(), ..Header::default() });
    assert_eq!(checked(&history).result.outcome, crate::CheckOutcome::Unknown);
}

#[test]
fn anomalies_name_the_nodes_and_the_time_that_they_had() {
    let history = history("a ok, b ok, n1 a null, n1 b 1, n2 a null, n2 b null, n2 a null, n2 b null");
    let sentences = checked(&history).anomalies.into_iter().map(|anomaly| anomaly.explanation);

    expect![[r#"
        Key a: the write of 1 is lost. It was acknowledged to process 0 at 0.1 s, but no node returns it: reads through n1, n2 found nothing from 4.0 s to 6.0 s.
        Key b: n1 returns 1, but n2 returned nothing from 5.0 s to 7.0 s and is not catching up. The write was acknowledged to process 0 at 1.1 s."#]]
    .assert_eq(&joined(sentences, "\n"));
}

#[test]
fn summary_counts_each_acknowledged_write_once() {
    let steps = "a ok, b ok, c ok, d ok, e ok, f info, n1 a 1, n1 b null, n1 b 1, n1 c null, n1 d 2, n1 f 1";
    let node = NodeSummary { name: "n1".into(), at_once: 1, late: 1, missing: 1, wrong: 1, unread: 1 };

    let expected = Summary { acknowledged: 5, survived: 2, recovered: 1, nodes: vec![node] };
    assert_eq!(summary(&history(steps)).unwrap(), expected);
}

/// For the snapshot of all sentences.
pub(crate) fn examples() -> Vec<Finding> {
    [
        "a ok, n1 a null, n2 a null",
        "a ok, n1 a 1, n2 a null",
        "a ok, n1 a 1, n1 a null",
        "a ok, n1 a 2",
        "a ok, b info, n1 a 1, n2 a 1, n1 b 1, n2 b null, n2 b null",
        "a ok, b info, n1 a 1, n2 a 1, n2 b null, n1 b 1",
        "a ok, n1 a timeout",
    ]
    .map(|steps| checked(&history(steps)))
    .into()
}
