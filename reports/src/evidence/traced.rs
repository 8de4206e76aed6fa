//! The moments of anomalies in Raft traces. A stored anomaly has no time, so the traces are replayed.

use checker::raft_trace::{self, Located, Step};
use checker::{Anomaly, CheckOutcome, CheckResult};
use history::{Nanos, NodeId, RunEvent, RunPaths};
use judge::run::raft_traces;

use crate::events::leaders;

pub(crate) struct TracedMoment {
    pub(crate) time: Nanos,
    pub(crate) title: String,
}

#[derive(Default)]
pub(crate) struct Traced {
    /// The nodes that have a trace.
    nodes: Vec<NodeId>,
    anomalies: Vec<Located>,
}

impl Traced {
    /// Empty unless the check of the traces found a violation.
    pub(crate) fn read(
        dir: &RunPaths,
        nodes: &[NodeId],
        checks: &[CheckResult],
        problems: &mut Vec<String>,
    ) -> Self {
        let mut violated = checks.iter().filter(|check| check.outcome == CheckOutcome::Violation);
        if !violated.any(|check| check.name == raft_trace::NAME) {
            return Self::default();
        }

        let traces = raft_traces(dir, nodes);
        let anomalies = raft_trace::locate(&traces).unwrap_or_else(|error| {
            problems.push(format!("The traces of the nodes cannot be read: {}", error.kind()));
            Vec::new()
        });
        Self { nodes: traces.into_iter().map(|trace| trace.node).collect(), anomalies }
    }

    /// The contradicted event, such as the commit of a lost entry, and then the violation.
    pub(crate) fn moments(
        &self,
        anomaly: &Anomaly,
        events: &[RunEvent],
        wall_origin_ms: u64,
    ) -> Vec<TracedMoment> {
        let same = self.anomalies.iter().find(|found| found.anomaly.explanation == anomaly.explanation);
        let Some(found) = same else { return Vec::new() };

        let moment = |(what, step): (&str, Step)| {
            let node = &self.nodes[step.trace];
            let event = format!("{what} on {node}, line {} of its trace", step.line);
            let Some(wall_ms) = step.wall_ms else { return without_time(&event, node, step, events) };

            let time = Nanos(wall_ms.saturating_sub(wall_origin_ms).saturating_mul(1_000_000));
            Some(TracedMoment { time, title: format!("{event} ({time})") })
        };
        let contradicted = found.contradicted.iter().map(|(what, step)| (what.as_str(), *step));
        contradicted.chain([("the violation", found.violation)]).filter_map(moment).collect()
    }
}

/// In a trace without times, only the start of the process and the election of the term are known.
fn without_time(event: &str, node: &NodeId, step: Step, events: &[RunEvent]) -> Option<TracedMoment> {
    let mut starts =
        events.iter().filter(|event| matches!(event, RunEvent::Started { node: of, .. } if of == node));
    let started = starts.nth(step.process.checked_sub(1)?)?.time();
    let elected = leaders(events).find(|(_, leader, term)| leader.is_some() && Some(*term) == step.term);

    let (time, period) = match elected {
        Some((time, _, term)) if time > started => (time, format!("term {term}")),
        _ => (started, "the process".to_owned()),
    };
    let title = format!("the start of {period} ({time}) with {event}, which has no times");
    Some(TracedMoment { time, title })
}
