//! The node and the period of an anomaly whose operations do not show them. For the crates of shakedown; not part of the
//! public API.
//!
//! They are the part of the incidents that `sightings` in `verdict.json` has.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use history::{History, Nanos, NodeId, Operation, RunEvent};
use serde::{Deserialize, Serialize};

use crate::checks::availability;
use crate::incident::{Incident, Occurrence};
use crate::{Anomaly, AvailabilityLimits, run_health};

/// By the ids of their anomalies.
pub type Sightings = BTreeMap<String, Sighting>;

/// Where and when an anomaly was seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// `None` for the whole system.
    pub node: Option<NodeId>,
    /// The start, on the clock of the run.
    pub from: Nanos,
    /// The end. For a single event it equals the start.
    pub to: Nanos,
}

impl Sighting {
    /// An incident refers to the first anomaly with its symptom, so the others are located again.
    pub fn of_all(
        anomalies: &[Anomaly],
        incidents: &[Incident],
        locate: &dyn Fn(Incident, &Anomaly) -> Incident,
    ) -> Sightings {
        let by_id = BTreeMap::from_iter(incidents.iter().rev().map(|incident| (&incident.id, incident)));
        let sighting = |anomaly: &Anomaly| {
            let own = by_id.get(&anomaly.id).map(|incident| (*incident).clone());
            let incident = own.unwrap_or_else(|| locate(Incident::default(), anomaly));

            // An operation has its node and its period itself.
            let Occurrence { from, to, .. } = *incident.first().filter(|_| incident.operation.is_none())?;
            Some((anomaly.id.clone(), Self { node: incident.node, from, to }))
        };
        anomalies.iter().filter_map(sighting).collect()
    }

    /// Gives an incident the node and the period of its anomaly, which was found in this history and these events.
    pub fn locator<'a>(
        history: &'a History,
        events: &'a [RunEvent],
        limits: Option<AvailabilityLimits>,
    ) -> impl Fn(Incident, &Anomaly) -> Incident {
        let moments = LazyCell::new(|| run_health::moments(events));

        move |incident, anomaly| {
            let unnumbered = Anomaly { id: String::new(), ..anomaly.clone() };
            if let Some((_, Some(moment))) = moments.iter().find(|(found, _)| *found == unnumbered) {
                return incident.on(Some(moment.node)).at(moment.time);
            }
            if let Some(outage) =
                limits.and_then(|limits| availability::sighting(anomaly, limits, history, events))
            {
                return Incident { operation: None, ..incident }.during(outage.from, outage.to);
            }

            let operations = &history.operations;
            match incident
                .operation
                .and_then(|index| operations.position_of(index))
                .map(|at| operations.get(at))
            {
                Some(Operation { node, call, ret, .. }) => {
                    incident.on(node.as_ref()).during(call, ret.unwrap_or(call))
                }
                None => incident,
            }
        }
    }
}
