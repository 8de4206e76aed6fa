//! Checks of every run, whatever its workload: crashes, forbidden log lines, recovery after healing, replicas.
//!
//! They read only the run events. [`crate::seen`] makes a failure of each of their anomalies.

mod exits;
mod moments;

use history::{FaultPhase, Nanos, NodeId, RunEvent, RunPhase};
use internal::lists::Order;
use rustc_hash::FxHashMap;

pub(crate) use self::exits::never_began;
pub use self::exits::{NOT_STARTED, failed_start, has_crash, never_served};
pub(crate) use self::moments::of_nodes;
pub use self::moments::{Moment, moments};
use crate::seen::Judged;
use crate::{Sign, Span};
use checker::events::{FaultEvent, Replica, fault_events, replicas, stalled, stalls};
use checker::grouping::Keyed;
pub use checker::text::show;
use checker::text::{duration, joined};
use checker::{Anomaly, CheckResult, Finding};

/// How long a healed cluster may leave a request for a change of members unanswered, and how long a member may stay
/// behind the leader without any progress.
pub const PATIENCE: Nanos = Nanos::from_millis(30_000);

pub(crate) const CRASH: &str = "crash";
pub(crate) const FORBIDDEN_LOG: &str = "forbidden-log";
pub(crate) const RECOVERY: &str = "recovery";
pub const REPLICAS: &str = "replicas";
pub(crate) const REPLICA_STUCK: &str = "replica-stuck";
pub(crate) const PROTOCOL: &str = "protocol";
/// The names of these checks.
pub const NAMES: [&str; 5] = [CRASH, FORBIDDEN_LOG, RECOVERY, REPLICAS, PROTOCOL];

/// The kind of the anomaly of a system that does not serve.
pub const NOT_RECOVERED: &str = "not-recovered";

/// What these checks have examined, in the order of the verdict's table.
pub(crate) fn results(events: &[RunEvent], judged: &[Judged]) -> Vec<CheckResult> {
    let mut all = Vec::new();
    if !nodes_are_external(events) {
        all.extend([exits::crash_check(events), exits::log_check(events, judged)]);
    }

    let has_outage = judged.iter().any(|one| one.seen.sign == Sign::Outage && !one.standing.is_excused());
    all.push(recovery(events, has_outage).result);
    all.extend([divergence(events), protocol(events)].into_iter().flatten().map(|finding| finding.result));
    all
}

/// Whether a run got as far as all of these checks. One that was killed, or that is still going on, has not.
pub(crate) fn has_ended(events: &[RunEvent]) -> bool {
    let is_recovery =
        |event: &RunEvent| matches!(event, RunEvent::Recovered { .. } | RunEvent::NotRecovered { .. });
    let is_search = |event: &RunEvent| matches!(event, RunEvent::LogsSearched { .. });

    // After a last heal that has failed, a run ends without asking whether the system serves.
    let has_given_up = events.iter().any(|event| matches!(event, RunEvent::RestartFailed { .. }));
    (events.iter().any(is_recovery) || has_given_up)
        && (nodes_are_external(events) || events.iter().any(is_search))
}

/// The time of the first acknowledged write, if there was one.
pub fn first_acknowledged(events: &[RunEvent]) -> Option<Nanos> {
    events.iter().find_map(|event| match event {
        RunEvent::FirstAcknowledged { time } => Some(*time),
        _ => None,
    })
}

/// Whether the nodes ran before the run began: it has started none, and sees neither their exits nor their logs.
pub(crate) fn nodes_are_external(events: &[RunEvent]) -> bool {
    let is_seen = |event: &RunEvent| {
        matches!(event, RunEvent::Started { .. } | RunEvent::Exited { .. } | RunEvent::LogsSearched { .. })
    };
    first_acknowledged(events).is_some() && !events.iter().any(is_seen)
}

/// Whether requests were answered again after all faults were healed. After an outage, that answer came only from restarted nodes.
fn recovery(events: &[RunEvent], has_outage: bool) -> Finding {
    let answered = events.iter().rev().find_map(|event| match event {
        RunEvent::Recovered { after, .. } => Some(after.as_millis_f64()),
        _ => None,
    });
    let remark = answered.filter(|_| !has_outage).map(|after| {
        let unknown = "; the nodes report no index, so it is unknown whether all of them caught up";
        let unknown = if reports_no_progress(events) { unknown } else { "" };
        format!("{} {after:.0} ms after healing{unknown}", asked(events, "answered"))
    });

    let is_reached = answered.is_some() || has_outage;
    let doubt = (!is_reached).then(|| "the run ended before all faults were healed".to_owned());
    let is_unasked = !has_outage && asked_functions(events).is_some_and(<[_]>::is_empty);
    Finding::new(RECOVERY, u64::from(is_reached), Vec::new(), doubt)
        .with_remark(remark)
        .unless_lacking(is_unasked.then(|| "no request showed it".to_owned()))
}

/// Each time that the system did not serve within its limit after all faults were healed.
pub(crate) fn outages(events: &[RunEvent]) -> Vec<(Anomaly, Span)> {
    let outage = |(at, event): (usize, &RunEvent)| {
        let RunEvent::NotRecovered { time, limit } = *event else { return None };
        let earlier = &events[..at];
        let silence = format!("{} within {}", asked(earlier, "not successful"), duration(limit));

        let is_restart = |event: &RunEvent| matches!(event, RunEvent::Started { generation: 1.., .. });
        let had_faults = fault_events(earlier).any(|event| event.phase == FaultPhase::Injected)
            || earlier.iter().any(is_restart);
        let damage = match had_faults {
            true => format!("The system did not recover: {silence} after all faults were healed"),
            false => format!("The system stopped serving without a fault: {silence} after the load"),
        };
        let text = format!("{damage}. {}.", exited(events, time));
        Some((anomaly(NOT_RECOVERED, text), Span { from: time - limit, to: time }))
    };
    events.iter().enumerate().filter_map(outage).collect()
}

/// What the last of these events asked; `None` for a read and a write.
fn asked_functions(events: &[RunEvent]) -> Option<&[String]> {
    events.iter().rev().find_map(|event| match event {
        RunEvent::Asked { functions, .. } => Some(&functions[..]),
        _ => None,
    })
}

/// What the harness asked after all faults were healed, with what happened to it.
fn asked(events: &[RunEvent], result: &str) -> String {
    match asked_functions(events) {
        None => format!("a read and then a write were {result}"),
        Some([]) => format!("requests were {result}"),
        Some([function]) => format!("`{function}` was {result}"),
        Some(functions) => format!("`{}` were {result}", functions.join("`, `")),
    }
}

/// Which nodes had exited at a time, and how.
fn exited(events: &[RunEvent], at: Nanos) -> String {
    let mut ended: Keyed<&NodeId, Option<String>> = Keyed::new();
    for event in events.iter().filter(|event| event.time() <= at) {
        match event {
            RunEvent::Started { node, .. } => *ended.entry(node) = None,
            RunEvent::Exited { time, node, status, .. } => {
                *ended.entry(node) = Some(format!("{node} had exited at {} with {status}", show(*time)));
            }
            _ => {}
        }
    }
    if nodes_are_external(events) {
        return "Whether a node had exited is unknown, because they ran before the test".to_owned();
    }
    let ended = joined(ended.sorted().into_iter().filter_map(|(_, exit)| exit), "; ");
    if ended.is_empty() { "All nodes were running".to_owned() } else { ended }
}

/// Whether a run of several nodes was over without a report of what they had applied. Programs that exchange messages have no log.
fn reports_no_progress(events: &[RunEvent]) -> bool {
    let is_second =
        |event: &RunEvent| matches!(event, RunEvent::Started { node, .. } if node.0.ends_with('2'));
    let is_replica = |event: &RunEvent| matches!(event, RunEvent::Replica { .. } | RunEvent::Messages { .. });
    events.iter().any(is_second) && RunPhase::End.began(events).is_some() && !events.iter().any(is_replica)
}

/// Finds removed members that could not be added again although all members were up and connected, because a request
/// was not answered. The harness marks these failures with `leaves_quorum`.
pub(crate) fn unanswered_changes(events: &[RunEvent]) -> Vec<(Anomaly, Span)> {
    let failed = fault_events(events).filter(|event| event.phase == FaultPhase::Failed);
    let unanswered = failed.filter(|event| event.leaves_quorum == Some(true));
    let in_healed_cluster = unanswered.filter(|&FaultEvent { time, fault, nodes, .. }| {
        let others = fault_events(events).filter(|other| other.fault != fault && other.time <= time);
        let last: FxHashMap<u32, FaultEvent> = others.map(|other| (other.fault, other)).collect();
        let is_over = |phase| matches!(phase, FaultPhase::Healed | FaultPhase::Skipped | FaultPhase::Failed);
        last.values().all(|last| last.time <= time - PATIENCE && is_over(last.phase))
            && quiet(events, (time - PATIENCE, time), |node| !nodes.contains(node)) >= PATIENCE
    });
    let explained = in_healed_cluster.map(|FaultEvent { time, nodes, detail, .. }| {
        let damage = format!("Member {} could not be added again", joined(nodes, ", "));
        let healed = "all faults were healed and all other members were up and connected";
        let text = format!("{damage}, although {healed} for {}: {detail}", duration(PATIENCE));
        (anomaly("unavailable", text), Span { from: time - PATIENCE, to: time })
    });
    explained.collect()
}

/// The length of a time without the stalls of the test machine; zero if one of some nodes started or exited in it.
fn quiet(events: &[RunEvent], (from, to): (Nanos, Nanos), concerns: impl Fn(&NodeId) -> bool) -> Nanos {
    let restarts = events.iter().any(|event| match event {
        RunEvent::Started { time, node, .. } | RunEvent::Exited { time, node, .. } => {
            concerns(node) && (from..=to).contains(time)
        }
        _ => false,
    });
    if restarts { Nanos(0) } else { to - from - stalled(&stalls(events), from, to) }
}

/// Finds programs that broke the protocol by which the nodes talk. `None` when there are none.
pub fn protocol(events: &[RunEvent]) -> Option<Finding> {
    let broken = |event: &RunEvent| match event {
        RunEvent::Protocol { time, detail, .. } => {
            Some(anomaly("protocol", format!("Node {detail} (at {}).", show(*time))))
        }
        _ => None,
    };
    let anomalies: Vec<Anomaly> = events.iter().filter_map(broken).collect();
    (!anomalies.is_empty()).then(|| Finding::new(PROTOCOL, anomalies.len() as u64, anomalies, None))
}

/// Checks that replicas which have applied the same part of the log have the same digest, and that no member stays
/// behind the leader for ever. `None` when the nodes do not report what they have applied. Replicas without a digest
/// are not compared. Each examination is checked by itself, so that a later one hides nothing.
pub fn divergence(events: &[RunEvent]) -> Option<Finding> {
    let examinations = replicas(events);
    let of_examination = |replicas: &Vec<Replica>| {
        let last = last_digests(replicas);
        let by_index = last.chunk_by(|one, other| one.applied == other.applied);
        let stuck = stuck(replicas, events).into_iter().map(|(anomaly, _)| anomaly);
        Vec::from_iter(by_index.filter_map(diverged).chain(stuck))
    };
    let anomalies = Vec::from_iter(examinations.iter().flat_map(of_examination));

    let replicas = examinations.last()?;
    let last = last_digests(replicas);
    let mut by_index = last.chunk_by(|one, other| one.applied == other.applied);
    let is_alone = replicas.iter().all(|replica| replica.node == replicas[0].node);
    let is_decided =
        is_alone || last.is_empty() || !anomalies.is_empty() || by_index.any(|all| all.len() > 1);
    let apart = (!is_decided).then(|| "no two replicas had applied the same part of the log".to_owned());
    let disturbed =
        stays(replicas).into_iter().find(|stay| !stay.is_proven(events)).map(|Stay { node, .. }| {
            format!("{node} stayed behind the leader, but it restarted or the machine stalled meanwhile")
        });
    let doubt = apart.or(disturbed);
    let remark =
        last.is_empty().then(|| "the nodes report their progress, but no digests of their data".into());
    // A node can report several times.
    let nodes = internal::lists::distinct(replicas.iter().map(|replica| replica.node));
    Some(Finding::new(REPLICAS, nodes.len() as u64, anomalies, doubt).with_remark(remark))
}

/// The last report of each node at each index, sorted by index and digest.
fn last_digests<'a>(replicas: &[Replica<'a>]) -> Vec<Replica<'a>> {
    let mut last = replicas.to_vec();
    last.reverse();
    last.order_by_key(|replica| (replica.applied, replica.node));
    last.dedup_by_key(|replica| (replica.applied, replica.node));
    last.retain(|replica| !replica.digest.is_empty());
    last.order_by_key(|replica| (replica.applied, replica.digest));
    last
}

/// Compares replicas at the same index, which are sorted by their digests.
fn diverged(replicas: &[Replica]) -> Option<Anomaly> {
    let groups = replicas.chunk_by(|one, other| one.digest == other.digest);
    let names = |group: &[Replica]| joined(group.iter().map(|replica| replica.node), ", ");
    let damage = "Replicas hold different data, although they applied the log up to the same index";
    let text =
        format!("{damage}, {}: {}.", replicas[0].applied, joined(groups.clone().map(names), " against "));
    let details = Vec::from_iter(groups.map(|group| format!("digest {}: {}", group[0].digest, names(group))));
    (details.len() > 1).then(|| Anomaly { details, ..anomaly("replicas-diverged", text) })
}

/// A member that was behind the leader, and at the same index for [`PATIENCE`].
struct Stay<'a> {
    node: &'a NodeId,
    applied: u64,
    from: Nanos,
    to: Nanos,
}

impl Stay<'_> {
    fn is_proven(&self, events: &[RunEvent]) -> bool {
        quiet(events, (self.from, self.to), |other| other == self.node) >= PATIENCE
    }
}

/// The first replica of an examination is the leader's, and a write was acknowledged after it.
fn stays<'a>(replicas: &[Replica<'a>]) -> Vec<Stay<'a>> {
    let mut behind = Vec::from_iter(replicas.iter().filter(|replica| replica.applied < replicas[0].applied));
    behind.order_by_key(|replica| (replica.node, replica.applied));

    let by_index = behind.chunk_by(|one, other| (one.node, one.applied) == (other.node, other.applied));
    let all = by_index.filter_map(|reports| {
        let Replica { node, applied, time: from, .. } = *reports[0];
        Some(Stay { node, applied, from, to: reports.last()?.time })
    });
    all.filter(|stay| stay.to - stay.from >= PATIENCE).collect()
}

fn stuck<'a>(replicas: &[Replica<'a>], events: &[RunEvent]) -> Vec<(Anomaly, Moment<'a>)> {
    let Replica { node: leader, applied: reached, .. } = replicas[0];
    let ahead = format!("although the leader {leader} had applied {reached} before");

    let proven = stays(replicas).into_iter().filter(|stay| stay.is_proven(events));
    let explained = proven.map(|Stay { node, applied, from, to }| {
        let stayed = format!("it stayed at index {applied} of the log for {}", duration(to - from));
        let text = format!("Node {node} does not catch up: {stayed}, without load or faults, {ahead}.");
        (anomaly(REPLICA_STUCK, text), Moment { time: from, node, what: "the first report without progress" })
    });
    explained.collect()
}

pub(crate) fn anomaly(kind: &str, explanation: String) -> Anomaly {
    Anomaly::new(kind, None, &explanation, Vec::new())
}

#[cfg(test)]
mod tests {
    use checker::CheckOutcome;
    use expect_test::expect;

    use super::*;
    use crate::rows::{self, replica};

    #[test]
    fn broken_protocol_is_a_violation_with_the_line() {
        let (time, node) = (Nanos::from_millis(1200), NodeId::numbered(2));
        let detail = "n2 printed a line that is not a message: `got 17`".to_owned();
        let found = protocol(&[RunEvent::Protocol { time, node, detail }]).unwrap();
        assert_eq!(found.result.outcome, CheckOutcome::Violation);
        expect!["Node n2 printed a line that is not a message: `got 17` (at 1.2 s)."]
            .assert_eq(&found.anomalies[0].explanation);
        assert!(protocol(&[]).is_none());
    }

    fn replica_at(second: u64, node: usize, applied: u64, digest: &str) -> RunEvent {
        RunEvent::Replica { time: at(second), node: NodeId::numbered(node), applied, digest: digest.into() }
    }

    fn at(second: u64) -> Nanos {
        Nanos::from_millis(second * 1000)
    }

    fn started(second: u64, node: usize) -> RunEvent {
        RunEvent::Started { time: at(second), node: NodeId::numbered(node), pid: 7, generation: 0 }
    }

    fn ended(second: u64, node: usize) -> RunEvent {
        rows::exited(1000 * second, node, true)
    }

    fn stall(second: u64) -> RunEvent {
        RunEvent::Stall { time: at(second), length: at(1) }
    }

    fn fault(second: u64, fault: u32, phase: FaultPhase, leaves_quorum: Option<bool>) -> RunEvent {
        rows::fault(at(second), (fault, "membership"), phase, (3, leaves_quorum))
    }

    #[test]
    fn later_examination_hides_nothing_of_an_earlier_one() {
        let diverged = [replica_at(1, 1, 5, "a"), replica_at(1, 2, 5, "b")];
        let stuck = [replica_at(3, 1, 9, ""), replica_at(3, 2, 7, ""), replica_at(40, 2, 7, "")];
        let cured = [replica_at(50, 1, 5, "a"), replica_at(50, 2, 5, "a")];
        let restart = [fault(41, 0, FaultPhase::Injected, None)];

        let events = [&diverged[..], &[RunPhase::Heal.event(at(2))], &stuck, &restart, &cured].concat();
        let kinds = Vec::from_iter(divergence(&events).unwrap().anomalies.into_iter().map(|one| one.kind));
        assert_eq!(kinds, ["replicas-diverged", "replica-stuck"]);
    }

    #[test]
    fn replicas_are_compared_only_at_equal_index() {
        let outcome = |events: &[RunEvent]| divergence(events).map(|finding| finding.result.outcome);
        assert_eq!(outcome(&[]), None);
        assert_eq!(outcome(&[replica(1, 5, "a"), replica(2, 5, "a")]), Some(CheckOutcome::Valid));
        assert_eq!(outcome(&[replica(1, 5, "a"), replica(2, 5, "b")]), Some(CheckOutcome::Violation));
        let apart = [replica(1, 5, "a"), replica(2, 6, "b"), replica(3, 6, "b")];
        assert_eq!(outcome(&apart), Some(CheckOutcome::Valid));
        assert_eq!(outcome(&[replica(1, 5, "a"), replica(2, 6, "b")]), Some(CheckOutcome::Unknown));
        let single = [replica(1, 5, "a"), replica(1, 6, "b")];
        assert_eq!(outcome(&single), Some(CheckOutcome::Valid), "there is no other node");
        let twice = [replica(1, 6, "a"), replica(2, 5, "b"), replica(2, 5, "c")];
        assert_eq!(outcome(&twice), Some(CheckOutcome::Unknown), "a node is not compared with itself");
        assert_eq!(outcome(&[replica(1, 5, ""), replica(2, 6, "")]), Some(CheckOutcome::Valid), "no digests");
    }

    #[test]
    fn member_that_stays_behind_the_leader_is_a_violation() {
        let leader = || replica_at(50, 1, 9000, "a");
        let found = |events: &[RunEvent]| {
            let finding = divergence(events).unwrap();
            finding.anomalies.into_iter().map(|anomaly| anomaly.explanation).collect::<Vec<_>>()
        };
        let behind = |second| replica_at(second, 3, 120, "c");
        let text = "Node n3 does not catch up: it stayed at index 120 of the log for 30.0 s, without load or faults, \
                    although the leader n1 had applied 9000 before.";
        assert_eq!(found(&[leader(), replica_at(51, 2, 9001, "b"), behind(51), behind(81)]), [text]);
        let equal = |second| replica_at(second, 3, 9000, "a");
        for (reason, events) in [
            ("any progress is enough", vec![behind(51), replica_at(81, 3, 121, "d")]),
            ("30 s have not passed", vec![behind(51), behind(80)]),
            ("the leader did not have more before", vec![equal(51), equal(81)]),
            ("it restarted", vec![behind(51), started(60, 3), behind(81)]),
            ("it was down", vec![behind(51), ended(60, 3), behind(81)]),
            ("the machine stalled", vec![behind(51), stall(60), behind(81)]),
        ] {
            assert_eq!(found(&[vec![leader()], events].concat()), [""; 0], "{reason}");
        }
        let disturbed = [leader(), replica_at(51, 2, 9000, "a"), behind(51), stall(60), behind(81)];
        assert_eq!(divergence(&disturbed).unwrap().result.outcome, CheckOutcome::Unknown);

        let slow = [leader(), behind(51), stall(60), behind(82)];
        assert_eq!(found(&slow).len(), 1, "30 s have passed without the stall");
    }

    #[test]
    fn unanswered_request_to_add_a_member_is_a_violation_only_in_a_healed_cluster() {
        let removed = || {
            vec![started(0, 1), started(0, 2), fault(10, 4, FaultPhase::Injected, Some(true)), ended(11, 3)]
        };
        let failed = || fault(90, 4, FaultPhase::Failed, Some(true));
        let kinds = |events, last| {
            let found = unanswered_changes(&[removed(), events, vec![last]].concat());
            joined(found.iter().map(|(anomaly, _)| &anomaly.kind), ", ")
        };
        let other = |second, phase| fault(second, 5, phase, None);
        let healed_before = vec![other(20, FaultPhase::Injected), other(59, FaultPhase::Healed), stall(58)];
        assert_eq!(kinds(healed_before, failed()), "unavailable");
        assert_eq!(kinds(vec![failed()], other(95, FaultPhase::Injected)), "unavailable", "it came later");
        let injected = || other(20, FaultPhase::Injected);
        for (reason, events, last) in [
            ("another fault was active", vec![injected(), other(61, FaultPhase::Healed)], failed()),
            ("another fault was never healed", vec![injected()], failed()),
            ("a member was down", vec![ended(50, 2), started(61, 2)], failed()),
            ("the test machine stalled", vec![stall(70)], failed()),
            ("it is another failure", Vec::new(), fault(90, 4, FaultPhase::Failed, None)),
            ("it was refused", Vec::new(), fault(90, 4, FaultPhase::Skipped, None)),
        ] {
            assert_eq!(kinds(events, last), "", "{reason}");
        }
    }

    #[test]
    fn cluster_without_writes_after_healing_is_not_recovered() {
        for (events, nodes) in [
            (vec![ended(50, 2), started(51, 2), ended(91, 1)], "All nodes were running"),
            (vec![ended(50, 2)], "n2 had exited at 50.0 s with signal 9"),
        ] {
            let not_recovered = RunEvent::NotRecovered { time: at(90), limit: at(10) };
            let all = [vec![started(0, 1), started(0, 2)], events, vec![not_recovered]].concat();
            let without_faults = outages(&all).remove(0).0.explanation;
            assert!(
                without_faults.starts_with("The system stopped serving without a fault"),
                "{without_faults}"
            );

            let kill = r#"{"event": "fault", "time": 0, "fault": 0, "kind": "kill", "phase": "injected"}"#;
            let all = [vec![serde_json::from_str(kill).unwrap()], all].concat();
            let anomaly = outages(&all).remove(0).0;
            let text = "The system did not recover: a read and then a write were not successful within 10.0 s after all faults \
                        were healed.";
            assert_eq!((&*anomaly.kind, anomaly.explanation), ("not-recovered", format!("{text} {nodes}.")));
        }
    }

    #[test]
    fn note_names_the_request_that_was_answered_after_healing() {
        let note = |asked: &[RunEvent]| {
            let answered = RunEvent::Recovered { time: at(90), after: Nanos::from_millis(3) };
            recovery(&[asked, &[answered]].concat(), false).result.note.unwrap()
        };
        let asked = RunEvent::Asked { time: at(90), functions: vec!["echo".to_owned()] };
        assert_eq!(note(&[asked]), "`echo` was answered 3 ms after healing");
        assert_eq!(note(&[]), "a read and then a write were answered 3 ms after healing");
    }

    #[test]
    fn nodes_without_an_index_are_noted() {
        let end = RunPhase::End.event(at(92));
        let events = [started(0, 1), started(0, 2), RunEvent::Recovered { time: at(90), after: at(1) }, end];
        let note = |events: &[RunEvent]| recovery(events, false).result.note.unwrap();
        expect!["a read and then a write were answered 1000 ms after healing; the nodes report no index, so it is unknown whether all of them caught up"].assert_eq(&note(&events));
        assert!(!note(&[&events[..], &[replica_at(91, 1, 5, "")]].concat()).contains("unknown"));
        let single = [&events[..1], &events[2..]].concat();
        assert!(!note(&single).contains("unknown"));
    }

    #[test]
    fn recovery_of_a_run_that_ended_early_is_unknown() {
        assert_eq!(recovery(&[], false).result.outcome, CheckOutcome::Unknown);
    }
}
