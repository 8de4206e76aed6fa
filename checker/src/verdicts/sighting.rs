//! The node and the period of an anomaly whose operations do not show them. For the crates of shakedown; not part of the
//! public API.
//!
//! They are the part of the incidents that `sightings` in `verdict.json` has.

use std::collections::BTreeMap;

use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};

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
