//! The recorded event behind an anomaly. A stored anomaly has no time, so the checks are repeated.

use std::slice;

use history::{Nanos, NodeId, RunEvent};

use super::{diverged, forbidden_log, last_digests, protocol, stuck};
use crate::Anomaly;
use crate::events::{Replica, replicas};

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
    let mut found = Vec::from_iter(events.iter().filter_map(|event| of_event(event, &searches)));

    for replicas in replicas(events) {
        found.extend(stuck(&replicas, events).into_iter().map(|(anomaly, moment)| (anomaly, Some(moment))));
        for same_index in last_digests(&replicas).chunk_by(|one, other| one.applied == other.applied) {
            found.extend(diverged(same_index).map(|anomaly| (anomaly, of_rarest_digest(same_index))));
        }
    }
    found
}

fn of_event<'a>(event: &'a RunEvent, searches: &[Nanos]) -> Option<(Anomaly, Option<Moment<'a>>)> {
    let alone = slice::from_ref(event);
    let time = event.time();

    match event {
        RunEvent::Protocol { node, .. } => {
            let moment = Moment { time, node, what: "the protocol error" };
            Some((protocol(alone)?.anomalies.pop()?, Some(moment)))
        }
        RunEvent::ForbiddenLog { node, .. } => {
            // A line has the time of the search if it is not known when it was written.
            let is_known = !searches.contains(&time);

            let moment = Moment { time, node, what: "the forbidden line" };
            Some((forbidden_log(alone).anomalies.pop()?, is_known.then_some(moment)))
        }
        _ => None,
    }
}

fn of_rarest_digest<'a>(replicas: &[Replica<'a>]) -> Option<Moment<'a>> {
    let groups = replicas.chunk_by(|one, other| one.digest == other.digest);
    let Replica { time, node, .. } = groups.min_by_key(|group| group.len())?[0];
    Some(Moment { time, node, what: "the differing digest" })
}
