//! What a run stores about the situations of its generated scenarios.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Rare file steps by call and name, such as `rename ./snap/#.tmp`, each with what was done at it, such as `kill`.
pub type RecoverySteps = BTreeMap<String, BTreeSet<String>>;

/// How often faults have hit sites. A key has the checksum of a function's name, a digit for use and phase, and the site's place in it.
pub type SiteHits = BTreeMap<String, u32>;

/// What is known of a situation before the run: an entry of `family` in `run.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PlannedSituation {
    pub name: String,
    pub summary: String,
    /// The number of its cases, for all seeds together.
    pub cases: usize,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Reason>,
}

/// Why a situation was not reached.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reason {
    pub cause: Cause,
    pub detail: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// Cases began, but none got to its last step.
    #[strum(to_string = "not completed")]
    NotCompleted,
    #[strum(to_string = "no time")]
    NoTime,
    /// The system survives the fault that it needs, but the run does not have it, or has only another kind.
    #[strum(to_string = "not requested")]
    NotRequested,
    #[strum(to_string = "not possible here")]
    NotPossible,
    #[strum(to_string = "not promised")]
    NotPromised,
}
