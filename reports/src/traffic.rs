//! How many messages the nodes exchanged for each operation, and how long a broadcast took to reach every node: the measures of
//! Maelstrom's challenges.

use std::collections::{BTreeMap, HashSet};

use history::{Operation, Outcome, RunEvent};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::load::Run;
use crate::metrics::Quantiles;
use crate::text::grouped;

/// The nodes of the challenges with limits.
const CHALLENGE_NODES: usize = 25;
const CHALLENGES: &str = " Challenge 3d allows 30 messages, 400 ms and 600 ms; challenge 3e allows 20 messages, 1000 ms and 2000 ms.";
/// With more pairs of a read and a message nothing is measured.
const MAX_PAIRS: usize = 50_000_000;

/// The messages of a run, as in `metrics.json`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Traffic {
    nodes: usize,
    between_nodes: u64,
    /// Requests to services, and their answers.
    with_services: u64,
    /// All of them, divided by the number of all operations.
    per_operation: f64,
    /// The time from the acknowledgement of a broadcast to the last read that lacked it.
    broadcast_median_ms: Option<f64>,
    broadcast_max_ms: Option<f64>,
}

impl Traffic {
    /// `None` if the nodes do not exchange messages over a router.
    pub(crate) fn measure(run: &Run) -> Option<Self> {
        let counted = run.events.iter().find_map(|event| match event {
            RunEvent::Messages { between_nodes, with_services, .. } => Some((*between_nodes, *with_services)),
            _ => None,
        });
        let (between_nodes, with_services) = counted?;
        let operations = run.history.operations.len().max(1);
        let times = Quantiles::of(broadcast_times(run.history.operations.iter().collect()));
        Some(Self {
            nodes: run.info.nodes.len(),
            between_nodes,
            with_services,
            per_operation: ((between_nodes + with_services) as f64 / operations as f64 * 10.0).round() / 10.0,
            broadcast_median_ms: times.map(|times| times.p50_ms),
            broadcast_max_ms: times.map(|times| times.max_ms),
        })
    }

    pub(crate) fn words(&self) -> String {
        let (nodes, services) = (grouped(self.between_nodes), grouped(self.with_services));
        let per = format!(
            "{} messages per operation ({nodes} between nodes, {services} with services)",
            self.per_operation
        );
        let times = self.broadcast_median_ms.zip(self.broadcast_max_ms).map(|(median, max)| {
            format!("; broadcasts reached every node after {median:.0} ms (median) and {max:.0} ms at most")
        });
        let challenges = if self.nodes == CHALLENGE_NODES && times.is_some() { CHALLENGES } else { "" };
        format!("{per}{}.{challenges}", times.unwrap_or_default())
    }
}

/// For each acknowledged broadcast the time until the last read that lacked it began, in nanoseconds.
fn broadcast_times(mut operations: Vec<Operation>) -> Vec<u64> {
    operations.retain(|operation| operation.outcome == Outcome::Ok);
    let of = |f| operations.iter().filter(move |operation| operation.f == f);
    // The acknowledgement of each message, and the last read without it.
    let mut times = BTreeMap::new();
    times.extend(of("broadcast").filter_map(|sent| Some((sent.input.as_i64()?, (sent.ret?, sent.ret?)))));
    if times.len().saturating_mul(of("read").count()) > MAX_PAIRS {
        return Vec::new();
    }
    for read in of("read") {
        let seen: HashSet<i64> =
            read.output.as_array().into_iter().flatten().filter_map(Value::as_i64).collect();
        for (message, (_, lacking)) in &mut times {
            if *lacking < read.call && !seen.contains(message) {
                *lacking = read.call;
            }
        }
    }
    times.into_values().map(|(known, lacking)| (lacking - known).0).collect()
}

#[cfg(test)]
mod tests {
    use history::Nanos;
    use serde_json::json;

    use super::*;

    #[test]
    fn broadcast_lasts_until_the_last_read_without_it() {
        let operation = |f: &str, call: u64, input: Value, output: Value| {
            let (call, ret) = (Nanos(call), Some(Nanos(call + 1)));
            Operation { f: f.to_owned(), input, output, call, ret, ..crate::op::example() }
        };
        let operations = vec![
            operation("broadcast", 0, json!(7), Value::Null),
            operation("broadcast", 2, json!(8), Value::Null),
            operation("read", 11, Value::Null, json!([8])),
            operation("read", 21, Value::Null, json!([8, 7])),
        ];
        assert_eq!(broadcast_times(operations), [10, 0]);
    }
}
