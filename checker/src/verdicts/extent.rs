//! How much of a history has a symptom: a share that can be compared between runs of one workload.

use history::Operations;
use internal::text::grouped;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::Anomaly;

/// How many of how many keys or operations have a symptom. Only what is proven counts as affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// How many have it.
    pub affected: u64,
    /// How many the check has examined; at least `affected`.
    pub total: u64,
    /// What is counted.
    pub unit: ExtentUnit,
}

/// What an [`Extent`] counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "lowercase")]
pub enum ExtentUnit {
    /// Keys.
    #[display("keys")]
    Keys,
    /// Completed operations.
    #[display("operations")]
    Operations,
    /// Completed operations with an argument. Reads are left out, because a run repeats them while something is missing.
    #[display("writes")]
    Writes,
}

impl Extent {
    pub(crate) fn of_keys(affected: usize, total: usize) -> Self {
        Self { affected: affected as u64, total: total.max(affected) as u64, unit: ExtentUnit::Keys }
    }

    #[doc(hidden)]
    pub fn of_operations(affected: usize, operations: &Operations) -> Self {
        Self::among(ExtentUnit::Operations, affected as u64, operations)
    }

    pub(crate) fn of_writes(affected: usize, operations: &Operations) -> Self {
        Self::among(ExtentUnit::Writes, affected as u64, operations)
    }

    /// A count whose total [`add_up`] fills in.
    pub(crate) fn of_part(affected: usize, unit: ExtentUnit) -> Self {
        Self { affected: affected as u64, total: affected as u64, unit }
    }

    fn among(unit: ExtentUnit, affected: u64, operations: &Operations) -> Self {
        let completed = operations.with_outcome(history::Outcome::Ok);
        let counted = completed.filter(|at| unit != ExtentUnit::Writes || !operations.input(*at).is_absent());
        Self { affected, total: affected.max(counted.count() as u64), unit }
    }
}

impl std::fmt::Display for Extent {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{} of {} {}", grouped(self.affected), grouped(self.total), self.unit)
    }
}

/// Gives each anomaly the extent of its symptom in the whole history. Before, each has that of its own key, in operations or writes.
pub(crate) fn add_up(anomalies: &mut [Anomaly], operations: &Operations) {
    let symptom = |anomaly: &Anomaly| (anomaly.kind.clone(), anomaly.title.clone());

    let mut sums: FxHashMap<_, Extent> = FxHashMap::default();
    for anomaly in anomalies.iter() {
        let Some(own) = anomaly.extent else { continue };
        sums.entry(symptom(anomaly)).and_modify(|sum| sum.affected += own.affected).or_insert(own);
    }
    for sum in sums.values_mut() {
        *sum = Extent::among(sum.unit, sum.affected, operations);
    }

    for anomaly in anomalies {
        anomaly.extent = sums.get(&symptom(anomaly)).copied();
    }
}
