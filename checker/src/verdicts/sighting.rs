//! The node and the period of an anomaly whose operations do not show them. For the crates of shakedown; not part of the
//! public API.
//!
//! They are kept beside the [`Anomaly`], because that type is public and cannot get new fields.

use std::collections::BTreeMap;

use history::{History, Nanos, NodeId, RunEvent};
use serde::{Deserialize, Serialize};

use crate::checks::availability;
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
    pub(crate) fn at(time: Nanos, node: &NodeId) -> Self {
        Self { node: Some(node.clone()), from: time, to: time }
    }

    /// Those of the anomalies that were found in this history and these events.
    pub fn of_all(
        anomalies: &[Anomaly],
        history: &History,
        events: &[RunEvent],
        limits: Option<AvailabilityLimits>,
    ) -> Sightings {
        let mut of_nodes = run_health::crashes(events);
        for (anomaly, moment) in run_health::moments(events) {
            of_nodes.extend(moment.map(|moment| (anomaly, Self::at(moment.time, moment.node))));
        }

        let sighting = |anomaly: &Anomaly| {
            let unnumbered = Anomaly { id: String::new(), ..anomaly.clone() };
            match of_nodes.iter().find(|(found, _)| *found == unnumbered) {
                Some((_, sighting)) => Some(sighting.clone()),
                None => availability::sighting(anomaly, limits?, history, events),
            }
        };
        anomalies.iter().filter_map(|anomaly| Some((anomaly.id.clone(), sighting(anomaly)?))).collect()
    }
}
