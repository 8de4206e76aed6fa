//! What to try after a violation that the user may not have meant to ask about. A hint appears only where it can apply.

use std::collections::{HashMap, HashSet};

use checker::availability::{self, AvailabilityLimits};
use checker::verdict::LOST_WRITE;
use checker::{Anomaly, Finding};
use history::{Caveat, Operations, Outcome, RunEvent, RunPhase};
use judge::incident::{Incident, Standing};

/// So many reads of values have to exist before it means something that none came from another node.
const LEAST_READS: usize = 20;

/// A remark on the stale reads of a system with registers and so many `nodes`.
pub(super) fn for_stale_reads(findings: &[Finding], operations: &Operations, nodes: usize) -> Option<Caveat> {
    let anomalies = || findings.iter().flat_map(|finding| &finding.anomalies);
    anomalies().find(|anomaly| !anomaly.operations.is_empty())?;

    let is_loss = |anomaly: &Anomaly| anomaly.title == LOST_WRITE;
    let detail = if share_nothing(operations) {
        "No value that was written through one node was read through another. If the nodes are to be one cluster, \
         see `peers` and `join` in the description; a single server needs `nodes = 1`."
    } else if nodes > 1 && anomalies().any(Anomaly::is_stale_read) && !anomalies().any(is_loss) {
        // In a store that reads locally by design, stale reads hide everything else.
        "If reads may be stale by design, `--workload durability` tests only whether acknowledged writes survive."
    } else {
        return None;
    };
    Some(Caveat::Remark { detail: detail.to_owned() })
}

/// Gives the remarks on wrong results, and those on a failed recovery, to the incidents that they concern.
pub(super) fn attach(incidents: &mut [Incident], on_results: &[Caveat], on_recovery: &[Caveat]) {
    for incident in incidents {
        let hints = match (incident.symptom.kind.as_str(), incident.standing, incident.operation) {
            ("not-recovered", ..) => on_recovery,
            (_, Standing::Violation, Some(_)) => on_results,
            _ => &[],
        };
        incident.hints.extend(hints.iter().filter_map(|hint| match hint {
            Caveat::Remark { detail } => Some(detail.clone()),
            _ => None,
        }));
    }
}

/// A worker that has stopped working may explain any operation that went wrong, also one that is only a doubt.
pub(super) fn attach_workers(incidents: &mut [Incident], caveats: &[Caveat]) {
    for incident in incidents.iter_mut().filter(|incident| incident.operation.is_some()) {
        incident.hints.extend(caveats.iter().filter_map(|caveat| match caveat {
            Caveat::UnconnectedWorker { detail } => Some(detail.clone()),
            _ => None,
        }));
    }
}

/// Whether several nodes returned values, and each only those that were written through itself.
fn share_nothing(operations: &Operations) -> bool {
    let values = operations.values();
    let is_read = |at: &usize| operations.names().get(operations.function(*at)) == Some("read");

    let mut written = HashSet::new();
    for at in (0..operations.len()).filter(|at| !is_read(at)) {
        // The new value of a compare-and-set is its last argument.
        let input = operations.input(at);
        let value = values.elements(input).last().copied().unwrap_or(input);
        written.insert((operations.home(at), operations.key(at), value));
    }

    let mut reads_by_node = HashMap::new();
    for at in (0..operations.len()).filter(|at| is_read(at) && operations.outcome(*at) == Outcome::Ok) {
        let value = operations.output(at);
        if value.is_absent() {
            continue;
        }
        if !written.contains(&(operations.home(at), operations.key(at), value)) {
            return false;
        }
        *reads_by_node.entry(operations.home(at)).or_insert(0) += 1;
    }
    reads_by_node.len() > 1 && reads_by_node.values().sum::<usize>() >= LEAST_READS
}

/// A user's check may take an early read for a final one. Only the user knows what its violations mean.
pub(super) fn mark_early_reads(findings: &mut [Finding], operations: &Operations, events: &[RunEvent]) {
    let Some(start) = RunPhase::FinalReads.began(events) else { return };
    let is_early = |at: usize| !operations.is_final(at) && operations.call(at) >= start;

    for anomaly in findings.iter_mut().flat_map(|finding| &mut finding.anomalies) {
        let last = anomaly.operations.iter().max();
        if let Some(index) = last.filter(|index| operations.position_of(**index).is_some_and(is_early)) {
            anomaly.details.push(format!(
                "#{index} was read before `settle` was over. Wrong and duplicate effects count there; a check \
                 should look for missing ones only in operations with \"final\": true."
            ));
        }
    }
}

/// Says of an outage that violates a limit how much of it was TCP waiting to send again.
pub(super) fn add_retransmissions(
    findings: &mut [Finding],
    run: &workloads::Run<'_>,
    limits: Option<AvailabilityLimits>,
    caveats: &[Caveat],
) {
    let Some(limits) = limits else { return };
    for anomaly in findings.iter_mut().flat_map(|finding| &mut finding.anomalies) {
        let Some(outage) = availability::sighting(anomaly, limits, run.history, run.events) else { continue };
        if let Some(wait) =
            caveats.iter().find_map(|caveat| caveat.retransmission_wait(outage.from, outage.to))
        {
            anomaly.explanation +=
                &format!(" For {wait} of that time after a heal, TCP waited to retransmit.");
        }
    }
}

#[cfg(test)]
mod tests {
    use history::{NodeId, Operation};
    use serde_json::{Value, json};

    use super::*;

    /// The remark on an anomaly, after each of two nodes has written a value, and returned that of the node `source` names.
    fn remark(title: &str, nodes: usize, source: fn(usize) -> usize) -> String {
        let operation = |index: usize| {
            let node = index % 2 + 1;
            let (f, input, output) = match index {
                0 | 1 => ("write", json!(node), Value::Null),
                _ => ("read", Value::Null, json!(source(node))),
            };
            let node = Some(NodeId::numbered(node as _));
            Operation {
                index: index as u64,
                f: f.into(),
                node,
                input,
                output,
                outcome: Outcome::Ok,
                ..Operation::default()
            }
        };

        let anomaly = Anomaly { title: title.into(), operations: vec![0], ..Anomaly::default() };
        let finding = Finding::new("linearizable", 1, vec![anomaly], None);
        match for_stale_reads(&[finding], &(0..30).map(operation).collect(), nodes) {
            Some(Caveat::Remark { detail }) => detail,
            _ => String::new(),
        }
    }

    #[test]
    fn stale_reads_may_be_by_design_only_with_replicas_and_without_a_loss() {
        assert!(remark("stale read", 2, |_| 1).contains("by design"));
        assert_eq!(remark("stale read", 1, |_| 1), "");
        assert_eq!(remark(LOST_WRITE, 2, |_| 1), "");
    }

    #[test]
    fn nodes_that_return_only_their_own_values_are_named_as_such() {
        for title in ["stale read", LOST_WRITE] {
            assert!(remark(title, 2, |node| node).starts_with("No value that was written through one node"));
        }
    }
}
