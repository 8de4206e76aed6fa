//! Which operations and faults count for coverage, the advice, and the rate that clients could have reached.

use checker::RunOutcome;
use history::FaultPhase;
use serde_json::json;

use super::*;
use crate::rows::{self, Rows, fault};

fn operation(index: u64, f: &str, call: u64, ret: u64) -> Operation {
    let (key, node) = (Some("a".to_owned()), Some(NodeId::numbered(1)));
    let (call, ret, outcome) = (Nanos(call), Some(Nanos(ret)), Outcome::Ok);
    Operation { key, node, call, ret, outcome, ..rows::operation(index, index as u32, f, Value::Null) }
}

fn required() -> Requirements {
    Requirements { readers: vec!["read"], writers: vec!["write"], overlaps: 1, ..at_least(1) }
}

fn window(from: u64, to: u64) -> Window {
    Window { fault: 0, from: Nanos(from), to: Nanos(to), leaves_quorum: true }
}

#[test]
fn overlap_counts_only_inside_a_window_and_only_between_read_and_write() {
    let all = [("write", 0), ("read", 5), ("read", 6), ("write", 50), ("read", 55)];
    let operations = (0..).zip(all).map(|(index, (f, call))| operation(index, f, call, call + 10)).collect();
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
fn upgrade_without_other_faults_needs_only_a_part_of_the_operations_that_met_it() {
    let during = |outcome| (2..6).map(move |at| Operation { outcome, ..operation(at, "read", 20 + at, 30) });
    let events = [fault(Nanos(20), (0, "upgrade"), FaultPhase::Injected, (1, Some(true)))];

    let is_covered = |faults: &[&str], outcome| {
        let before = [operation(0, "write", 0, 10), operation(1, "read", 5, 15)];
        let operations = before.into_iter().chain(during(outcome)).collect();
        let measured = measure_operations(&info(faults, 0.0), &operations, &events, &required());

        let depends_on_faults =
            |one: &&Measured| matches!(one.need, Need::OperationsUnderFaults(_) | Need::Overlaps);
        measured.iter().filter(depends_on_faults).all(Measured::is_met)
    };
    assert!(is_covered(&["upgrade"], Outcome::Ok));
    assert!(!is_covered(&["upgrade"], Outcome::Fail));
    assert!(!is_covered(&["upgrade", "kill"], Outcome::Ok));
}

#[test]
fn scenario_without_a_whole_round_comes_before_too_few_operations() {
    let kind = "scenario:merge";
    let phases = [FaultPhase::Injected, FaultPhase::Verified, FaultPhase::Skipped];
    let mut events = phases.map(|phase| fault(Nanos(20), (0, kind), phase, (1, Some(false))));
    if let RunEvent::Fault { detail, .. } = &mut events[2] {
        "step 5 of 8, `inject operation:merge at L`: 500".clone_into(detail);
    }

    let info = info(&[kind], 0.0);
    let operations = [operation(0, "read", 0, 10)].into_iter().collect();
    let measured = measure_operations(&info, &operations, &events, &at_least(5));
    assert_eq!(
        measured.iter().find(|one| !one.is_met()).unwrap().words,
        "only 0 `scenario:merge` faults had an effect on the system (the last round ended at step 5 of 8, `inject \
         operation:merge at L`: 500), at least 1 needed"
    );
    let advice = advice(&info, &operations, &events, &at_least(5), &measured, &[]).unwrap();
    assert!(advice.starts_with("No round of the scenario reached its end."), "{advice}");
}

#[test]
fn maintenance_does_not_narrow_the_coverage_of_a_single_node() {
    let operations = [operation(0, "write", 0, 10), operation(1, "read", 5, 15)].into_iter().collect();
    let compaction = fault(Nanos(20), (0, "operation:compact"), FaultPhase::Injected, (1, Some(true)));
    let kill = |leaves_quorum| fault(Nanos(30), (1, "kill"), FaultPhase::Injected, (1, Some(leaves_quorum)));

    let has_overlaps = |events: &[RunEvent]| {
        let measured = measure_operations(&info(&["kill"], 0.0), &operations, events, &required());
        measured.iter().any(|one| one.need == Need::Overlaps && one.is_met())
    };
    assert!(has_overlaps(&[compaction.clone(), kill(false)]));
    assert!(!has_overlaps(&[compaction.clone(), kill(true)]));
    assert!(!has_overlaps(&[compaction]));

    let slowed = fault(Nanos(20), (2, "slow"), FaultPhase::Injected, (1, Some(true)));
    assert!(has_overlaps(&[slowed.clone(), kill(false)]));
    assert!(!has_overlaps(&[slowed]));
}

#[test]
fn faults_at_events_are_required_only_if_there_are_no_others() {
    let needs = |nemesis: &[&str]| {
        let needed = effects(&info(nemesis, 0.0), &[], &[], &[]).into_iter().filter_map(|measured| {
            match measured.need {
                Need::Verified(kind) => Some(kind),
                _ => None,
            }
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
        let info = RunInfo { nodes: vec![NodeId::numbered(1)], ..RunInfo::default() };
        let measured = FinalReads::of(&info, &rows.iter().cloned().collect(), &[], &[]).measured();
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
    let replica = |(node, applied)| rows::replica(node, applied, "");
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
    let refused = |events: &[RunEvent]| final_reads::refused(events).len();
    assert_eq!(refused(&[exited.clone(), skipped.clone()]), 1);
    assert_eq!(refused(&[exited.clone(), skipped.clone(), started.clone()]), 0, "a later attempt succeeded");
    assert_eq!(refused(&[exited, started, skipped]), 0, "it is up");
}

/// A load of 10 s. Faults are active from its beginning to its middle.
const LOAD_MS: u64 = 10_000;
const HEALED_MS: u64 = 5_000;

fn measure_operations(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
) -> Vec<Measured> {
    measure_with_caveats(info, operations, events, required, &[], &[])
}

fn info(nemesis: &[&str], rate: f64) -> RunInfo {
    let (nemesis, nodes) =
        (nemesis.iter().map(|name| (*name).to_owned()).collect(), vec![NodeId::numbered(1)]);
    RunInfo { nemesis, nodes, concurrency: 3, rate, time_limit_ms: LOAD_MS, ..RunInfo::default() }
}

fn faults(kind: &str, phases: &[(u64, FaultPhase)]) -> Vec<RunEvent> {
    let event = |(millis, phase): &(u64, FaultPhase)| {
        fault(Nanos::from_millis(*millis), (0, kind), *phase, (1, Some(true)))
    };
    phases.iter().map(event).collect()
}

/// Adds reads that begin a millisecond after each other, and take equally long. The first ones end ok.
fn read(rows: &mut Rows, start_ms: u64, [ok, all]: [u64; 2], length_ms: u64) {
    for at in 0..all {
        let time = [start_ms + at, start_ms + at + length_ms].map(|millis| Nanos::from_millis(millis).0);
        let outcome = if at < ok { Outcome::Ok } else { Outcome::Fail };
        rows.push(at as u32, ("read", Value::Null), (outcome, Value::Null), time.into());
    }
}

/// The first missing requirement and the advice, for a run with so many successful and all reads during its faults, and
/// afterwards. Of the faults only the first one is carried out.
fn missing(
    info: RunInfo,
    [during_faults, afterwards]: [[u64; 2]; 2],
    read_ms: u64,
    required: Requirements,
) -> (String, String) {
    use FaultPhase::{Effect, Healed, Injected, Verified};
    let phases = [(0, Injected), (0, Verified), (0, Effect), (HEALED_MS, Healed)];
    let mut events: Vec<RunEvent> =
        info.nemesis.first().into_iter().flat_map(|kind| faults(kind, &phases)).collect();
    let time = Nanos::from_millis(LOAD_MS + 1);
    events.push(RunEvent::Recovered { time, after: Nanos(1) });
    events.push(RunEvent::LogsSearched { time, lines: 1 });
    let mut rows = Rows::default();
    read(&mut rows, 0, during_faults, read_ms);
    read(&mut rows, HEALED_MS + 1, afterwards, read_ms);
    let verdict = rows::verdict(&info, &rows.history(), &events, &required);
    assert_eq!(verdict.outcome, RunOutcome::Unknown, "{}", verdict.reason);
    let missing = verdict.coverage.missing[0].clone();
    let advice = verdict.reason.split_once(&format!("{missing}. ")).expect("the reason has an advice").1;
    (missing, advice.to_owned())
}

fn at_least(reads: u64) -> Requirements {
    Requirements { functions: vec![("read", reads)], ..Requirements::default() }
}

#[test]
fn advice_names_what_the_measured_load_lacked() {
    let run = |nemesis: &[&str], reads, required| missing(info(nemesis, 10.0), reads, 60, required);
    let overlaps = Requirements { writers: vec!["write"], overlaps: 1, ..at_least(1) };
    let final_reads = Requirements { final_reads: true, ..at_least(1) };
    for ((missing, found), advice) in [
        (run(&[], [[0, 0], [100, 100]], at_least(101)), "Use a longer --time-limit."),
        (run(&[], [[0, 0], [20, 20]], at_least(101)), "Use a longer --time-limit."),
        (missing(info(&[], 0.0), [[0, 0], [100, 100]], 60, at_least(101)), "Use a longer --time-limit."),
        (
            missing(info(&[], 10.0), [[0, 0], [20, 20]], 1100, at_least(101)),
            "Use a lower --rate (the clients could have kept up with 2).",
        ),
        (
            run(&["kill"], [[5, 50], [48, 50]], at_least(10)),
            "10 % of the operations during faults succeeded, and 96 % of the others. Use fewer faults \
             (--nemesis-interval).",
        ),
        // The faults did not cause the failures.
        (run(&["kill"], [[9, 15], [9, 15]], at_least(10)), "Use a longer --time-limit."),
        (
            run(&["kill"], [[9, 20], [9, 20]], at_least(10)),
            "`read` also failed without faults: 18 of 40 succeeded, the last at 5.1 s. See the most frequent errors of the \
             clients. `--faults none` shows whether the faults are the cause; a system that recovers slowly needs a longer \
             `election_timeout`.",
        ),
        (run(&["kill"], [[50, 50], [50, 50]], overlaps), "Use more clients (--concurrency)."),
        (run(&["kill", "pause"], [[5, 50], [48, 50]], at_least(1)), "Use a longer --time-limit."),
        (run(&[], [[0, 0], [9, 9]], final_reads), "See the logs of the nodes (nodes/*/*.log)."),
        (
            run(&[], [[0, 0], [0, 100]], at_least(25)),
            "No `read` succeeded. See the most frequent errors of the clients.",
        ),
    ] {
        assert_eq!(found, advice, "{missing}");
    }
    let (missing, _) = run(&["kill"], [[5, 50], [48, 50]], at_least(10));
    let expected = "only 5 of 50 `read` operations ended ok while a fault was active that left a quorum, at least 10 needed";
    assert_eq!(missing, expected);
}

#[test]
fn possible_rate_follows_from_operations_without_faults() {
    let mut rows = Rows::default();
    read(&mut rows, 0, [9, 9], 300);
    read(&mut rows, HEALED_MS + 1, [3, 5], 30);
    let operations = rows.history().operations;
    let until = |healed| faults("pause", &[(0, FaultPhase::Injected), (healed, FaultPhase::Healed)]);
    assert_eq!(possible_rate(3, &operations, &until(HEALED_MS)), Some(100.0));
    assert_eq!(possible_rate(3, &operations, &until(LOAD_MS)), Some(10.0), "there are no others");
    assert_eq!(possible_rate(3, &Operations::default(), &[]), None);
}

#[test]
fn named_faults_need_an_effect_each_and_chosen_ones_only_one() {
    use FaultPhase::{Effect, Injected, Verified};
    let effective = faults("kill", &[(0, Injected), (0, Verified), (0, Effect)]);
    let is_covered = |events: &[RunEvent], chosen: &[&str]| {
        let chosen = Caveat::ChosenFaults { faults: chosen.iter().map(ToString::to_string).collect() };
        effects(&info(&["kill", "starve"], 0.0), events, &[], &[chosen]).iter().all(Measured::is_met)
    };

    assert!(is_covered(&effective, &["kill", "starve"]));
    assert!(!is_covered(&effective, &[]));
    assert!(!is_covered(&effective, &["kill"]));
    assert!(!is_covered(&[], &["kill", "starve"]));
}

#[test]
fn rare_function_needs_fewer_successes() {
    let is_covered = |writes: u64| {
        let function = |index| if index < writes { "write" } else { "read" };
        let operations = (0..1000).map(|index| operation(index, function(index), index, index + 1)).collect();
        let required =
            Requirements { functions: vec![("read", 25), ("write", 25)], ..Requirements::default() };
        measure_operations(&info(&[], 0.0), &operations, &[], &required).iter().all(Measured::is_met)
    };
    assert!(is_covered(5));
    assert!(!is_covered(0));
}

#[test]
fn fault_that_left_a_quorum_and_stopped_all_writes_is_named() {
    let mut events = faults("pause", &[(0, FaultPhase::Injected), (HEALED_MS, FaultPhase::Healed)]);
    events.push(RunPhase::Heal.event(Nanos::from_millis(HEALED_MS)));
    let remark = |outcome| {
        let write = |index| {
            let call = Nanos::from_millis(100 * index).0;
            Operation { outcome, ..operation(index, "write", call, call + 1) }
        };
        let writes = (0..HEALED_MS / 100).map(write).collect();
        faults_without_service(&["pause".to_owned()], &writes, &events, &[], Nanos::from_millis(1000))
    };

    assert!(remark(Outcome::Fail).unwrap().contains("during `pause`, although a quorum was left"));
    assert_eq!(remark(Outcome::Ok), None);
}

#[test]
fn healing_after_the_load_is_no_time_without_writes() {
    let mut events = faults("pause", &[(0, FaultPhase::Injected), (HEALED_MS, FaultPhase::Healed)]);
    let writes = [operation(0, "write", 1, Nanos::from_millis(HEALED_MS).0)].into_iter().collect();
    let remark = |events: &[RunEvent]| {
        faults_without_service(&["pause".to_owned()], &writes, events, &[], Nanos::from_millis(1000))
    };
    assert!(remark(&events).is_some());

    events.insert(1, RunPhase::Heal.event(Nanos::from_millis(100)));
    assert_eq!(remark(&events), None);
}
