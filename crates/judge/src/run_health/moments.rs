//! The recorded event behind an anomaly.

use std::slice;

use checker::Anomaly;
use checker::events::{Replica, replicas};
use checker::symptom::{LOGGED, quoted_line};
use history::{Nanos, NodeId, RunEvent};

use super::{FORBIDDEN_LOG, PROTOCOL, REPLICAS, anomaly, diverged, last_digests, protocol, stuck};

/// When and where an anomaly was observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moment<'a> {
    /// The time on the clock of the run.
    pub time: Nanos,
    /// The affected node. Of diverged replicas it is one with the rarest digest.
    pub node: &'a NodeId,
    /// A description, such as `the forbidden line`.
    pub what: &'static str,
}

/// Forbidden lines, protocol errors, and stuck and diverged replicas, with their moments if known.
pub fn moments(events: &[RunEvent]) -> Vec<(Anomaly, Option<Moment<'_>>)> {
    let searches = events.iter().filter(|event| matches!(event, RunEvent::LogsSearched { .. }));
    let searches = Vec::from_iter(searches.map(RunEvent::time));

    let lines = events.iter().filter_map(|event| {
        let RunEvent::ForbiddenLog { time, node, file, line, text } = event else { return None };
        let logged =
            anomaly(FORBIDDEN_LOG, format!("Node {node} {LOGGED}{} ({file}:{line})", quoted_line(text)));

        // A line has the time of the search if it is not known when it was written.
        let moment = Moment { time: *time, node, what: "the forbidden line" };
        Some((logged, (!searches.contains(time)).then_some(moment)))
    });
    lines.chain(of_nodes(events).into_iter().map(|(_, anomaly, moment)| (anomaly, Some(moment)))).collect()
}

/// Diverged and stuck replicas, and protocol errors, each with the name of its check.
pub(crate) fn of_nodes(events: &[RunEvent]) -> Vec<(&'static str, Anomaly, Moment<'_>)> {
    let mut found = Vec::new();
    for replicas in replicas(events) {
        for same_index in last_digests(&replicas).chunk_by(|one, other| one.applied == other.applied) {
            let difference = diverged(same_index).zip(of_rarest_digest(same_index));
            found.extend(difference.map(|(anomaly, moment)| (REPLICAS, anomaly, moment)));
        }
        found.extend(
            stuck(&replicas, events).into_iter().map(|(anomaly, moment)| (REPLICAS, anomaly, moment)),
        );
    }

    found.extend(events.iter().filter_map(|event| {
        let RunEvent::Protocol { time, node, .. } = event else { return None };
        let moment = Moment { time: *time, node, what: "the protocol error" };
        Some((PROTOCOL, protocol(slice::from_ref(event))?.anomalies.pop()?, moment))
    }));
    found
}

fn of_rarest_digest<'a>(replicas: &[Replica<'a>]) -> Option<Moment<'a>> {
    let groups = replicas.chunk_by(|one, other| one.digest == other.digest);
    let Replica { time, node, .. } = groups.min_by_key(|group| group.len())?[0];
    Some(Moment { time, node, what: "the differing digest" })
}
