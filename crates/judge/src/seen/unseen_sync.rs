//! Which failures follow a loss that `sync` or `syncfs` would have prevented on a real disk.
//!
//! That a node has called one of them is not enough. A power failure must have undone a change from before the call, and the failure
//! must be one that such a loss can cause.

use checker::Anomaly;
use checker::availability::service::is_reader;
use history::{Nanos, NodeId, Operation, Operations, Outcome, RunEntry, RunEvent};

use super::Proof;
use crate::reason::followed_by;
use crate::run_health::show;
use crate::{Fact, Seen, Sign, Span};

/// A start of a node whose data has lost changes from before its call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UndoneSync {
    pub node: NodeId,
    pub called: Nanos,
    pub started: Nanos,
}

impl UndoneSync {
    pub fn all(entries: &[RunEntry]) -> Vec<Self> {
        let of_start = |entry: &RunEntry| match &entry.event {
            RunEvent::Started { time, node, .. } => {
                Some(Self { node: node.clone(), called: entry.undone_sync?, started: *time })
            }
            _ => None,
        };
        entries.iter().filter_map(of_start).collect()
    }

    pub fn sentence(&self) -> String {
        format!(
            "Node {} called `sync` or `syncfs` at {}, which the simulated disk does not see, and a power failure undid changes from \
             before that call. Use fsync, or leave out the fault `power`.",
            self.node,
            show(self.called)
        )
    }

    /// Whether the proof of a wrong result needs a write from before the call, and none that was acknowledged after it.
    pub fn explains_result(&self, anomaly: &Anomaly, operations: &Operations) -> bool {
        let positions = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
        let proof = Vec::from_iter(positions.map(|at| operations.get(at)));
        if proof.iter().all(|operation| operation.ret.unwrap_or(operation.call) < self.started) {
            return false;
        }

        // An invariant is broken by one read, whichever write is missing.
        let writes = Vec::from_iter(proof.iter().filter(|operation| may_write(operation)));
        let is_unsynced = |write: &&Operation| {
            write.outcome == Outcome::Ok && self.called < write.call && write.call < self.started
        };
        writes.is_empty()
            || writes.iter().any(|write| write.call <= self.called) && !writes.iter().any(is_unsynced)
    }

    /// Whether a node that has failed at a time had not served since this start. `None` stands for the whole system.
    pub fn explains_outage(&self, node: Option<&NodeId>, time: Nanos, operations: &Operations) -> bool {
        let has_served = |at: usize| {
            operations.outcome(at) == Outcome::Ok
                && (self.started..time).contains(&operations.call(at))
                && (node.is_none() || operations.get(at).node.as_ref() == node)
        };
        self.started <= time
            && node.is_none_or(|node| *node == self.node)
            && !(0..operations.len()).any(has_served)
    }

    fn explains(&self, seen: &Seen, operations: &Operations) -> bool {
        let time = seen.span.map_or(Span::END, |span| span.to);
        match (seen.sign, &seen.proof) {
            (Sign::WrongResult, Proof::Anomaly(anomaly)) => {
                seen.check != "availability" && self.explains_result(anomaly, operations)
            }
            // A test does not say which write it misses, so any execution from before the call can have made it.
            (Sign::FailedTest, _) => {
                self.started <= time && (0..operations.len()).any(|at| operations.call(at) <= self.called)
            }
            (Sign::WrongResult, _) => false,
            _ => self.explains_outage(seen.node.as_ref(), time, operations),
        }
    }
}

/// A compare-and-set that has found another value has only read, and so has a transaction of reads.
fn may_write(operation: &Operation) -> bool {
    let steps = operation.input.as_array().filter(|_| operation.f == "txn");
    let only_reads = steps.is_some_and(|steps| steps.iter().all(|step| step[0] == "r" || step[0] == "poll"));
    !is_reader(&operation.f) && !only_reads && operation.output != false
}

/// Records the fact with a failure that follows one of these losses.
pub(crate) fn mark(seen: Seen, losses: &[UndoneSync], operations: &Operations) -> Seen {
    let is_of_loss = crate::excuses::OF_LOSSES.contains(&seen.sign);
    match losses.iter().find(|loss| is_of_loss && loss.explains(&seen, operations)) {
        Some(loss) => Seen { explanation: followed_by(&loss.sentence(), &seen.explanation), ..seen }
            .with([Fact::UnseenSync]),
        None => seen,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::rows::Rows;

    /// For a call at 10 and a start at 20. Each operation is acknowledged at once.
    fn explains(proof: &[(&'static str, u64)]) -> bool {
        let mut rows = Rows::default();
        for (function, call) in proof {
            rows.push(0, (*function, Value::Null), (Outcome::Ok, Value::Null), (*call, call + 1));
        }
        let operations = rows.history().operations;
        let anomaly =
            Anomaly { operations: operations.iter().map(|one| one.index).collect(), ..Anomaly::default() };

        let loss = UndoneSync { node: NodeId::numbered(1), called: Nanos(10), started: Nanos(20) };
        loss.explains_result(&anomaly, &operations)
    }

    #[test]
    fn only_a_write_from_before_the_call_is_explained() {
        assert!(explains(&[("write", 10), ("read", 15), ("read", 25)]));
        assert!(explains(&[("read", 25)]));

        assert!(!explains(&[("write", 11), ("read", 25)]));
        assert!(!explains(&[("write", 5), ("write", 11), ("read", 25)]));
        assert!(!explains(&[("write", 5), ("read", 15)]));
        assert!(!explains(&[("write", 22), ("read", 25)]));
    }
}
