//! What a run has recorded about an anomaly, beyond the operations that prove it.
//!
//! A wrong result is often observed long after the damage was done. This module finds the earlier operation
//! that the result contradicts, and what happened around both. It states facts and never a cause, because a
//! run does not show which fact was one.

pub(crate) mod facts;
pub(crate) mod later_reads;
pub(crate) mod terminal;
pub(crate) mod terms;
#[cfg(test)]
mod tests;
pub(crate) mod traced;

use checker::{Anomaly, Sighting, Sightings};
use history::{Nanos, NodeId, Operation, Outcome, RunEvent};
use judge::run_health;

use self::terms::{Terms, find_word, written};
use crate::op::{decisive, subject};
use crate::text::{shortened, unquoted};

/// Events and log lines are near an operation if they are at most this far from it.
pub(crate) const RADIUS: Nanos = Nanos::from_millis(2000);
/// The maximum length of the name of a function, in characters.
const FUNCTION_CHARACTERS: usize = 20;

/// An anomaly, and the roles of its operations.
pub(crate) struct Evidence<'a> {
    pub(crate) anomaly: &'a Anomaly,
    pub(crate) operations: &'a [Operation],
    /// The operation with the wrong result.
    pub(crate) failing: Option<&'a Operation>,
    /// The operation that this result contradicts, usually a write.
    pub(crate) contradicted: Option<&'a Operation>,
    pub(crate) terms: Terms,
}

/// The event behind an anomaly without operations.
pub(crate) struct Incident<'a> {
    pub(crate) time: Nanos,
    /// `None` if the whole system did not recover.
    pub(crate) node: Option<&'a NodeId>,
    /// What happened, unless the name of the anomaly says it.
    pub(crate) what: Option<&'static str>,
}

impl<'a> Evidence<'a> {
    pub(crate) fn of(anomaly: &'a Anomaly, operations: &'a [Operation]) -> Self {
        let failing = decisive(anomaly, operations);
        let contradicted = failing.and_then(|failing| contradicted(anomaly, operations, failing));
        let terms = Terms::of(anomaly, contradicted, failing);

        Self { anomaly, operations, failing, contradicted, terms }
    }

    /// The contradicted operation, and then the failing one.
    pub(crate) fn main_operations(&self) -> impl Iterator<Item = &'a Operation> {
        self.contradicted.into_iter().chain(self.failing)
    }

    /// The run event behind the anomaly. For anomalies in Raft traces, see [`traced`].
    pub(crate) fn incident<'e>(
        &self,
        events: &'e [RunEvent],
        sightings: &'e Sightings,
    ) -> Option<Incident<'e>> {
        let Some(Sighting { node, from, .. }) = sightings.get(&self.anomaly.id) else {
            return self.incident_without_sighting(events);
        };

        let mut moments = run_health::moments(events).into_iter().filter_map(|(_, moment)| moment);
        let moment = moments.find(|moment| moment.time == *from && Some(moment.node) == node.as_ref());
        Some(Incident { time: *from, node: node.as_ref(), what: moment.map(|moment| moment.what) })
    }

    /// A verdict that `check` has just reached comes without sightings.
    fn incident_without_sighting<'e>(&self, events: &'e [RunEvent]) -> Option<Incident<'e>> {
        let Anomaly { kind, explanation, .. } = self.anomaly;

        // The only candidate needs no comparison, so another version may have worded it differently.
        let mut candidates = run_health::moments(events);
        candidates.retain(|(found, _)| found.kind == *kind);
        let same =
            candidates.iter().find(|(found, _)| candidates.len() == 1 || found.explanation == *explanation);
        if let Some((_, Some(moment))) = same {
            return Some(Incident { time: moment.time, node: Some(moment.node), what: Some(moment.what) });
        }

        let incidents = events.iter().filter_map(|event| {
            let node = match (kind.as_str(), event) {
                ("crash", RunEvent::Exited { node, licensed: false, .. })
                | ("restart-failed", RunEvent::RestartFailed { node, .. }) => Some(node),
                ("not-recovered", RunEvent::NotRecovered { .. }) => None,
                _ => return None,
            };
            Some(Incident { time: event.time(), node, what: None })
        });

        // There may be several. A stored anomaly has the node and the time of its own only in its sentence.
        let position = |word: &str| find_word(explanation, word).unwrap_or(usize::MAX);
        incidents.min_by_key(|incident| {
            (incident.node.map(|node| position(&node.0)), position(&run_health::show(incident.time)))
        })
    }
}

/// The write of the affected value, or else the last acknowledged write before the failing operation. In a
/// proof without writes it is an operation with the same result, such as an identifier that was issued twice.
fn contradicted<'a>(
    anomaly: &Anomaly,
    operations: &'a [Operation],
    failing: &Operation,
) -> Option<&'a Operation> {
    let others = operations.iter().filter(|other| other.index != failing.index && !other.is_assumed());

    others.max_by_key(|other| {
        let values = written(other);
        let writes_subject = values.iter().any(|write| Some(&*unquoted(write.value)) == subject(anomaly));
        let is_duplicate = values.is_empty() && other.f == failing.f && other.output == failing.output;
        let is_earlier = other.outcome == Outcome::Ok && end(other) <= failing.call;

        (writes_subject, !values.is_empty(), is_duplicate, is_earlier, other.call)
    })
}

/// When the client stopped waiting for an operation; its start if that is not recorded.
pub(crate) fn end(operation: &Operation) -> Nanos {
    operation.ret.unwrap_or(operation.call).max(operation.call)
}

/// `write #12`.
pub(crate) fn name(operation: &Operation) -> String {
    format!("{} #{}", shortened(&operation.f, FUNCTION_CHARACTERS), operation.index)
}
