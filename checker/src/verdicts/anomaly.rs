//! What reports need to name an anomaly and to draw its operations, besides their arguments and results.

use history::Nanos;
use serde::{Deserialize, Serialize};

use crate::cycles::Order;

/// What an operation shows of the affected values. Its complete result may be too long for a drawing.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Observation {
    /// The operation, by the index of its invocation.
    pub operation: u64,
    /// Values that it returned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub has: Vec<String>,
    /// Values that it did not return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
}

/// The values that a counter can have had before a wrong read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CounterRange {
    /// The value that was read.
    pub read: i64,
    /// The bounds over time, ascending. Each step applies until the next one.
    pub steps: Vec<RangeStep>,
}

/// The bounds of a counter from a moment on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeStep {
    /// The moment.
    pub time: Nanos,
    /// The smallest possible value.
    pub least: i64,
    /// The largest possible value.
    pub most: i64,
}

/// The writes that an anomaly affects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Affected {
    /// Their number.
    pub number: u64,
    /// When they were known to have taken effect, ascending: all times or, of more than 200, evenly chosen ones with the first
    /// and the last.
    pub times: Vec<Nanos>,
}

/// The maximum number of times, and of steps of a range.
pub(crate) const MAX_TIMES: usize = 200;

impl Affected {
    pub(crate) fn at(mut times: Vec<Nanos>) -> Self {
        times.sort_unstable();
        let (number, last) = (times.len(), times.len().saturating_sub(1));
        if number > MAX_TIMES {
            times = (0..MAX_TIMES).map(|at| times[at * last / (MAX_TIMES - 1)]).collect();
        }
        Self { number: number as u64, times }
    }
}

/// Names of kinds that are not the kind itself. `docs/verdicts.md` explains every name.
const NAMES: [(&str, &str); 21] = [
    ("G0", "dirty write"),
    ("G1a", "aborted read"),
    ("G1b", "intermediate read"),
    ("G1c", "circular information flow"),
    ("G-nonadjacent", "long fork"),
    ("G-single", "read skew"),
    ("G2-item", "write skew"),
    ("duplicated", "duplicate"),
    ("gap", "missed change"),
    ("internal", "internal contradiction"),
    ("lost", "lost write"),
    ("monotonic-reads", "nonmonotonic read"),
    ("monotonic-writes", "writes out of order"),
    ("nonlinearizable", "impossible result"),
    ("nonsequential", "no common order"),
    ("phantom", "garbage read"),
    ("read-your-writes", "own write missed"),
    ("stale", "stale read"),
    ("unexpected", "garbage read"),
    ("unseen", "missing write"),
    ("writes-follow-reads", "cause missed"),
];

/// The name of a kind in words. Transactions whose cycle needs the order of processes or of real time have the names
/// that clients see.
pub(crate) fn title(kind: &str) -> String {
    let ends_with = |order: Order| kind.ends_with(order.suffix());
    if kind == "G-single-realtime" {
        return "stale read".to_owned();
    } else if ends_with(Order::Realtime) {
        return "real-time order violated".to_owned();
    } else if ends_with(Order::Process) {
        return "session order violated".to_owned();
    }
    let named = NAMES.iter().find(|(known, _)| *known == kind);
    named.map_or_else(|| kind.replace('-', " "), |(_, name)| (*name).to_owned())
}
