//! Nodes that ended by themselves, and what their logs say about it. All exits and forbidden lines of a node are one finding.

use history::{FaultPhase, Nanos, NodeId, RunEvent};

use super::{anomaly, first_acknowledged, show};
use crate::grouping::Keyed;
use crate::symptom::{LOG_SAYS, LOGGED};
use crate::text::{count, duration, joined};
use crate::{Anomaly, CheckOutcome, Finding, Sighting};

/// How many exits of a node are listed.
const MOST_EXITS: usize = 3;
/// The kind of failure of a run that never began, because a node ended by itself.
pub const NOT_STARTED: &str = "not-started";
/// What a node logs if the machine, and not the node, is the reason of its end; in lower case.
const ENVIRONMENT: [&str; 4] =
    ["address already in use", "no space left on device", "too many open files", "cannot allocate memory"];

/// The node that ended by itself before any write was acknowledged, and how it ended, if that is why there was no test.
pub fn failed_start(events: &[RunEvent]) -> Option<(&NodeId, &str)> {
    let is_of_machine = events.iter().any(|event| match event {
        RunEvent::Infrastructure { detail, .. } => {
            let detail = detail.to_lowercase();
            ENVIRONMENT.iter().any(|text| detail.contains(text))
        }
        _ => false,
    });
    if is_of_machine { None } else { ended_at_start(events) }
}

/// The node that ended by itself before any write was acknowledged, whatever the reason.
fn ended_at_start(events: &[RunEvent]) -> Option<(&NodeId, &str)> {
    let ended = events.iter().find_map(|event| match event {
        RunEvent::Exited { node, status, licensed: false, .. } => Some((node, status.as_str())),
        _ => None,
    });
    ended.filter(|_| first_acknowledged(events).is_none())
}

/// A node that exited unexpectedly or wrote forbidden lines.
struct EndedNode<'a> {
    node: &'a NodeId,
    /// The times of its unexpected exits, and their status.
    exits: Vec<(Nanos, &'a str)>,
    /// The forbidden lines of its logs, as text and place.
    lines: Vec<String>,
    /// Whether it exited after the first acknowledged write.
    has_crashed: bool,
}

impl EndedNode<'_> {
    /// When and how it exited, and what its log says. All of it is one finding.
    fn anomaly(&self, kind: &str, events: &[RunEvent]) -> Anomaly {
        let mut exits = self.exits.iter().enumerate().map(|(i, (time, status))| {
            let when = show(*time) + &last_action(events, self.node, *time);
            match i {
                1.. if self.exits[i - 1].1 == *status => format!("again at {when}"),
                _ => format!("with {status} at {when}"),
            }
        });
        let first = exits.by_ref().take(MOST_EXITS).collect::<Vec<_>>().join(", and ");
        let more = exits.len();
        let more = if more > 0 { format!(", and {}", count(more, "more time")) } else { String::new() };
        let log = match self.lines.last() {
            Some(line) => format!(". {LOG_SAYS}{line}"),
            None => format!("; see its logs in nodes/{}", self.node),
        };
        let text = format!("Node {} crashed {first}{more}{log}.", self.node);
        let details = if self.lines.len() > 1 { self.lines.clone() } else { Vec::new() };
        Anomaly { details, ..anomaly(kind, text) }
    }
}

/// What was last done to a node before a time, in parentheses after a space. It is empty if nothing was.
fn last_action(events: &[RunEvent], node: &NodeId, time: Nanos) -> String {
    let action = |event: &RunEvent| match event {
        RunEvent::Started { node: started, generation: 1.., .. } if started == node => {
            Some("its restart".to_owned())
        }
        RunEvent::Fault { kind, phase, nodes, .. } if nodes.contains(node) => match phase {
            FaultPhase::Injected if kind == "term" => Some("the stop signal of `term`".to_owned()),
            FaultPhase::Injected => Some(format!("`{kind}` began")),
            FaultPhase::Acted => Some(format!("a step of `{kind}`")),
            FaultPhase::Healed => Some(format!("`{kind}` was healed")),
            _ => None,
        },
        _ => None,
    };

    let mut earlier = events.iter().rev().filter(|event| event.time() <= time);
    let last = earlier.find_map(|event| Some((action(event)?, time - event.time())));
    last.map(|(action, delay)| format!(" ({} after {action})", duration(delay))).unwrap_or_default()
}

/// The nodes with unexpected exits or forbidden lines, in the order of the events.
fn ended_nodes(events: &[RunEvent]) -> Vec<EndedNode<'_>> {
    let mut nodes: Keyed<_, (Vec<(_, &str)>, Vec<_>)> = Keyed::new();
    for event in events {
        match event {
            RunEvent::Exited { time, node, status, licensed: false, .. } => {
                nodes.entry(node).0.push((*time, status))
            }
            RunEvent::ForbiddenLog { node, file, line, text, .. } => {
                nodes.entry(node).1.push(format!("{text} ({file}:{line})"))
            }
            _ => {}
        }
    }
    let first = first_acknowledged(events);
    Vec::from_iter(nodes.into_entries().map(|(node, (exits, lines))| {
        let has_crashed = exits.iter().any(|(time, _)| first.is_some_and(|first| *time >= first));
        EndedNode { node, exits, lines, has_crashed }
    }))
}

/// The nodes that exited unexpectedly after the first acknowledged write, without a forbidden line that explains it.
pub fn unexplained_crashes(events: &[RunEvent]) -> Vec<&NodeId> {
    let crashed = ended_nodes(events).into_iter().filter(|ended| ended.has_crashed);
    crashed.filter(|ended| ended.lines.is_empty()).map(|ended| ended.node).collect()
}

/// Finds nodes that exited unexpectedly, or did not start again after a restart, after the first acknowledged
/// write.
pub fn crash(events: &[RunEvent]) -> Finding {
    let number = |is_such: fn(&&RunEvent) -> bool| events.iter().filter(is_such).count();
    let starts = number(|event| matches!(event, RunEvent::Started { .. }));
    let exits = number(|event| matches!(event, RunEvent::Exited { .. }));
    let failed_restarts = number(|event| matches!(event, RunEvent::RestartFailed { .. }));

    // In a run that was killed, the last processes have no exit.
    let examined = starts.max(exits) + failed_restarts;
    let anomalies = crashes(events).into_iter().map(|(anomaly, _)| anomaly).collect();
    Finding::new("crash", examined as u64, anomalies, None)
}

/// The anomalies of [`crash`], each with its node and the time of its first failure.
pub(crate) fn crashes(events: &[RunEvent]) -> Vec<(Anomaly, Sighting)> {
    let crashed = ended_nodes(events).into_iter().filter(|ended| ended.has_crashed);
    let sighted =
        |ended: EndedNode| (ended.anomaly("crash", events), Sighting::at(ended.exits[0].0, ended.node));
    let mut found = Vec::from_iter(crashed.map(sighted));

    let first = first_acknowledged(events);
    for event in events {
        let RunEvent::RestartFailed { time, node, detail } = event else { continue };
        if first.is_some_and(|first| *time >= first) {
            let text = format!("Node {node} did not start again at {}: {detail}", show(*time));
            found.push((anomaly("restart-failed", text), Sighting::at(*time, node)));
        }
    }
    found
}

/// Finds lines in the nodes' logs that the target must never write, such as panics. Those of a node that has crashed are part of
/// that finding, and those of a cluster that did not start say why there was no test.
pub fn forbidden_log(events: &[RunEvent]) -> Finding {
    let has_failed = events.iter().any(|event| matches!(event, RunEvent::Infrastructure { .. }));
    if ended_at_start(events).is_some() || has_failed && first_acknowledged(events).is_none() {
        let doubt = "the cluster failed before the test began".to_owned();
        return Finding::new("forbidden-log", 0, Vec::new(), Some(doubt));
    }
    let (mut crashed, mut anomalies) = (Vec::new(), Vec::new());
    for ended in ended_nodes(events).into_iter().filter(|ended| !ended.lines.is_empty()) {
        match ended.exits.is_empty() {
            false if ended.has_crashed => crashed.push(ended.node),
            true => anomalies.extend(
                ended
                    .lines
                    .iter()
                    .map(|line| anomaly("forbidden-log", format!("Node {} {LOGGED}{line}", ended.node))),
            ),
            false => anomalies.push(ended.anomaly("forbidden-log", events)),
        }
    }
    let searched = events.iter().find_map(|event| match event {
        RunEvent::LogsSearched { lines, .. } => Some(*lines),
        _ => None,
    });
    let is_unsearched = searched.is_none() && anomalies.is_empty() && crashed.is_empty();
    let doubt = match searched {
        _ if is_unsearched => Some("the nodes' logs were not searched".to_owned()),
        Some(0) if anomalies.is_empty() => Some("the logs are empty".to_owned()),
        _ => None,
    };
    let mut finding = Finding::new("forbidden-log", searched.unwrap_or(0), anomalies, doubt);
    if !crashed.is_empty() {
        finding.result.outcome = CheckOutcome::Violation;
        let nodes = joined(crashed, ", ");
        finding.result.note = Some(format!("the lines of {nodes} are listed with its crash"));
    }
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::exited;

    fn forbidden(node: usize, line: u64, text: &str) -> RunEvent {
        let (time, file) = (Nanos(9), format!("nodes/n{node}/stdout.log"));
        RunEvent::ForbiddenLog { time, node: NodeId::numbered(node), file, line, text: text.into() }
    }

    #[test]
    fn crash_is_one_finding_with_all_exits_and_forbidden_lines_of_the_node() {
        let events = |more: &[RunEvent]| {
            let first = RunEvent::FirstAcknowledged { time: Nanos::from_millis(2000) };
            let exits = [exited(1000, 1, false), first, exited(6000, 1, false)];
            [&exits[..], more].concat()
        };
        let found = |events: &[RunEvent]| {
            let findings = [crash(events), forbidden_log(events)];
            assert!(findings.iter().all(|finding| finding.result.outcome == CheckOutcome::Violation));
            findings.map(|finding| finding.anomalies).concat()
        };
        let logged = events(&[forbidden(1, 3, "KeyError: 'a'"), forbidden(1, 9, "KeyError: 'b'")]);
        let [anomaly] = &found(&logged)[..] else { panic!("{:?}", found(&logged)) };
        let text = "Node n1 crashed with signal 9 at 1.0 s, and again at 6.0 s. Its log says: KeyError: 'b' \
                    (nodes/n1/stdout.log:9).";
        assert_eq!((anomaly.kind.as_str(), anomaly.explanation.as_str()), ("crash", text));
        assert_eq!(anomaly.details.len(), 2);
        assert!(unexplained_crashes(&logged).is_empty());
        let of_another_node = events(&[forbidden(2, 3, "other")]);
        assert_eq!(unexplained_crashes(&of_another_node), [&NodeId::numbered(1)]);
        let kinds: Vec<String> = found(&of_another_node).into_iter().map(|anomaly| anomaly.kind).collect();
        assert_eq!(kinds, ["crash", "forbidden-log"]);
    }

    #[test]
    fn node_that_ends_by_itself_before_the_first_write_did_not_start() {
        let failed = |detail: &str, events: &[RunEvent]| {
            let reason = RunEvent::Infrastructure { time: Nanos::from_millis(1000), detail: detail.into() };
            let events = [events, &[reason]].concat();
            failed_start(&events).map(|(node, status)| format!("{node}: {status}"))
        };
        let exit = || exited(6, 1, false);
        assert_eq!(failed("KeyError", &[exit()]).as_deref(), Some("n1: signal 9"));
        let logged = forbidden_log(&[exit(), forbidden(1, 3, "KeyError")]);
        assert_eq!((logged.result.outcome, logged.anomalies.len()), (CheckOutcome::Unknown, 0));
        assert_eq!(failed("bind: Address already in use", &[exit()]), None, "it is the fault of the machine");
        assert_eq!(failed("", &[exited(6, 1, true)]), None, "it was stopped");
        let first = RunEvent::FirstAcknowledged { time: Nanos::from_millis(5) };
        assert_eq!(failed("", &[first, exit()]), None, "it is a crash");
    }

    #[test]
    fn early_or_expected_exit_is_no_crash() {
        let first = RunEvent::FirstAcknowledged { time: Nanos::from_millis(5) };
        let finding = crash(&[exited(4, 1, false), first, exited(6, 1, true)]);
        assert_eq!(finding.result.outcome, CheckOutcome::Valid);
        assert_eq!(finding.result.examined, 2);
    }

    #[test]
    fn unsearched_logs_are_unknown() {
        let searched = RunEvent::LogsSearched { time: Nanos(1), lines: 3 };
        let never_answered = RunEvent::Infrastructure { time: Nanos(1), detail: "no write succeeded".into() };
        let events = [searched, forbidden(1, 2, "panicked"), never_answered];
        let outcome = |first: usize| forbidden_log(&events[..first]).result.outcome;
        assert_eq!(outcome(0), CheckOutcome::Unknown);
        assert_eq!(outcome(1), CheckOutcome::Valid);
        assert_eq!(outcome(2), CheckOutcome::Violation);
        assert_eq!(outcome(3), CheckOutcome::Unknown);
    }
}
