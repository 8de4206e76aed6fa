//! What anomalies are ordered by: the time that a proof spans, and how often a name has occurred.

use history::{Nanos, Operations};
use rustc_hash::FxHashMap;

use crate::Anomaly;

/// From the first invocation of a proof to its last event.
#[derive(Clone, Copy)]
pub struct TimeSpan {
    pub first: Nanos,
    pub last: Nanos,
}

impl TimeSpan {
    /// `None` for an anomaly without recorded operations.
    pub fn of(anomaly: &Anomaly, operations: &Operations) -> Option<Self> {
        let positions = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
        let recorded = positions.filter(|at| !operations.get(*at).is_assumed());
        Self::around(recorded.flat_map(|at| [Some(operations.call(at)), operations.ret(at)]).flatten())
    }

    pub fn around(times: impl IntoIterator<Item = Nanos>) -> Option<Self> {
        let moments = times.into_iter().map(|time| Self { first: time, last: time });
        moments.reduce(|all, one| Self { first: all.first.min(one.first), last: all.last.max(one.last) })
    }

    /// Whole seconds: a smaller difference does not make a proof easier to follow. 0 without a clock.
    pub fn seconds(self) -> usize {
        if self.first.line().is_some() { 0 } else { (self.last - self.first).as_secs_f64() as usize }
    }
}

/// For each name, how often it has occurred before.
pub fn repetitions<'a>(names: impl Iterator<Item = &'a str>) -> Vec<usize> {
    let mut seen: FxHashMap<&str, usize> = FxHashMap::default();
    names.map(|name| *seen.entry(name).and_modify(|times| *times += 1).or_default()).collect()
}
