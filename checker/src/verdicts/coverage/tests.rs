//! Which operations and faults count for coverage.

use serde_json::json;

use super::*;
use crate::rows::{self, fault};

mod load;

fn operation(index: u64, f: &str, call: u64, ret: u64) -> Operation {
    let (key, node) = (Some("a".to_owned()), Some(NodeId::numbered(1)));
    let (call, ret, outcome) = (Nanos(call), Some(Nanos(ret)), Outcome::Ok);
    Operation { key, node, call, ret, outcome, ..rows::operation(index, index as u32, f, Value::Null) }
}

fn required() -> Requirements {
    Requirements {
        functions: vec![("read", 1)],
        readers: vec!["read"],
        writers: vec!["write"],
        overlaps: 1,
        final_reads: false,
        replicas: false,
    }
}

fn window(from: u64, to: u64) -> Window {
    Window { fault: 0, from: Nanos(from), to: Nanos(to), leaves_quorum: true }
}

#[test]
fn overlap_counts_only_inside_a_window_and_only_between_read_and_write() {
    let operations = [
        operation(0, "write", 0, 10),
        operation(1, "read", 5, 15),
        operation(2, "read", 6, 16),
        operation(3, "write", 50, 60),
        operation(4, "read", 55, 65),
    ]
    .into_iter()
    .collect();
    assert_eq!(overlapping_pairs(&operations, &[window(0, 20)], &required()), 2);
    assert_eq!(overlapping_pairs(&operations, &[window(0, 100), window(2, 3)], &required()), 3);
    assert_eq!(overlapping_pairs(&operations, &[], &required()), 0);
}

#[test]
fn overlaps_outside_faults_count_when_no_fault_leaves_a_quorum() {
    let operations = [operation(0, "write", 0, 10), operation(1, "read", 5, 15)].into_iter().collect();
    let is_met = |leaves_quorum| {
        overlaps(&operations, &[Window { leaves_quorum, ..window(20, 30) }], &required()).is_met()
    };
    assert_eq!((is_met(true), is_met(false)), (false, true));
}

#[test]
fn faults_at_events_are_required_only_if_there_are_no_others() {
    let needs = |nemesis: &[&str]| {
        let needed =
            effects(&load::info(nemesis, 0.0), &[]).into_iter().filter_map(|measured| match measured.need {
                Need::Verified(kind) => Some(kind),
                _ => None,
            });
        needed.collect::<Vec<_>>()
    };
    assert_eq!(needs(&["power@acked:3"]), ["power@acked:3"]);
    assert_eq!(needs(&["kill:a@b", "power@acked"]), ["kill:a@b"]);
}

#[test]
fn node_without_an_answer_to_its_last_final_read_is_missing() {
    let read = |index, outcome| {
        let ret = (outcome != Outcome::Info).then_some(Nanos(index + 1));
        Operation { is_final: true, outcome, ret, ..operation(index, "read", index, 0) }
    };
    let measured = |rows: &[Operation]| {
        let measured = final_reads(&[NodeId::numbered(1)], &rows.iter().cloned().collect());
        (measured.is_met(), measured.words)
    };
    let (first, refused, next) = (read(0, Outcome::Ok), read(1, Outcome::Fail), read(2, Outcome::Ok));
    assert!(measured(&[first.clone(), refused.clone(), next]).0);
    let missing = (false, "not every final read was answered through n1".to_owned());
    assert_eq!(measured(&[first, refused]), missing);
    assert_eq!(measured(&[]), missing);
}

#[test]
fn transaction_counts_as_each_of_its_micro_operations_on_their_keys() {
    let transaction =
        |index, parts| Operation { input: parts, key: None, ..operation(index, "txn", index, 9) };
    let one = transaction(0, json!([["r", "a", null], ["append", "b", 1]]));
    assert!(does(&one, &["append"], None) && does(&one, &["append"], Some("b")));
    assert!(!does(&one, &["append"], Some("a")) && !does(&one, &["w", "txn"], None));
    let required = Requirements { readers: vec!["r"], writers: vec!["append"], ..required() };
    let pairs = |other| {
        let both = [one.clone(), transaction(1, other)].into_iter().collect();
        overlapping_pairs(&both, &[window(0, 20)], &required)
    };
    assert_eq!(pairs(json!([["append", "a", 2]])), 1);
    assert_eq!(pairs(json!([["append", "b", 2], ["r", "a", null]])), 0);
}

#[test]
fn adjacent_operations_do_not_overlap() {
    let operations = [operation(0, "write", 0, 10), operation(1, "read", 10, 20)].into_iter().collect();
    assert_eq!(overlapping_pairs(&operations, &[window(0, 100)], &required()), 0);
}

#[test]
fn replicas_are_not_compared_at_different_indices() {
    let replica = |(node, applied)| RunEvent::Replica {
        time: Nanos(1),
        node: NodeId::numbered(node),
        applied,
        digest: String::new(),
    };
    let is_met = |nodes: usize, reported: &[(usize, u64)]| {
        replicas(nodes, &reported.iter().copied().map(replica).collect::<Vec<_>>()).is_met()
    };
    assert!(is_met(3, &[(1, 9), (2, 9), (3, 9)]));
    assert!(!is_met(3, &[(1, 9), (2, 9), (3, 8)]));
    assert!(!is_met(3, &[(1, 9), (2, 9)]));
    assert!(!is_met(1, &[(1, 9)]), "there is no other replica to compare with");
}

#[test]
fn fault_that_was_never_healed_stays_open_to_the_end() {
    let operations = [operation(0, "read", 0, 90)].into_iter().collect();
    let injected = fault(Nanos(10), (0, "pause"), FaultPhase::Injected, (1, Some(true)));
    assert_eq!(windows(&operations, &[injected]), vec![window(10, 90)]);
}

#[test]
fn node_that_the_system_refused_to_add_again_needs_no_final_reads() {
    let (time, node) = (Nanos(1), NodeId::numbered(3));
    let exited = RunEvent::Exited { time, node: node.clone(), pid: 7, status: String::new(), licensed: true };
    let started = RunEvent::Started { time, node, pid: 8, generation: 1 };
    let skipped = fault(time, (1, "membership"), FaultPhase::Skipped, (3, None));
    let refused = |events: &[RunEvent]| refused(events).len();
    assert_eq!(refused(&[exited.clone(), skipped.clone()]), 1);
    assert_eq!(refused(&[exited.clone(), skipped.clone(), started.clone()]), 0, "a later attempt succeeded");
    assert_eq!(refused(&[exited, started, skipped]), 0, "it is up");
}
