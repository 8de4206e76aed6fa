//! The events near the contradiction of an anomaly: what happened to the nodes involved shortly before it, and while it ran.
//!
//! They are not called causes, because a run does not show which of them was one.

use history::sorting::{distinct, sort_by_key};
use history::{Nanos, NodeId, Operation, RunEvent};

use crate::faults::active;
use crate::load::Run;
use crate::text::{clip, span};

/// Events are shown if they are at most this far from the contradiction.
pub(super) const RADIUS: Nanos = Nanos::from_millis(2000);
const MAX_EVENTS: usize = 8;

/// The moment of the contradiction, and the nodes involved.
pub(super) struct Focus {
    pub(super) from: Nanos,
    pub(super) to: Nanos,
    /// Empty if the nodes are not known, so that events of all nodes count.
    nodes: Vec<NodeId>,
    /// The function, if it is an operation, which has a start and an end.
    operation: Option<String>,
}

impl Focus {
    /// The operation that contradicts the others, with the nodes of all of them.
    pub(super) fn on(decisive: &Operation, operations: &[Operation]) -> Self {
        let nodes = distinct(operations.iter().filter_map(|operation| operation.node.clone()));
        let to = decisive.ret.unwrap_or(decisive.call).max(decisive.call);
        Self { from: decisive.call, to, nodes, operation: Some(clip(&decisive.f, 20)) }
    }

    /// A moment of the run without an operation.
    pub(super) fn at(moment: Nanos) -> Self {
        Self { from: moment, to: moment, nodes: Vec::new(), operation: None }
    }

    fn involves(&self, nodes: &[NodeId]) -> bool {
        nodes.is_empty() || self.nodes.is_empty() || nodes.iter().any(|node| self.nodes.contains(node))
    }

    /// `19 ms before the read began`.
    fn describe(&self, time: Nanos) -> String {
        let before = self.from.saturating_sub(time);
        match &self.operation {
            Some(f) if time < self.from => format!("{} before the {f} began", span(before)),
            Some(f) => format!("during the {f}, {} before its end", span(self.to.saturating_sub(time))),
            None if time < self.from => format!("{} before", span(before)),
            None => "at that time".to_owned(),
        }
    }
}

/// An event before the end of the contradiction.
pub(super) struct Event {
    pub(super) time: Nanos,
    /// The moment of the event that is nearest to the contradiction.
    nearest: Nanos,
    pub(super) text: String,
    /// How far it was from the contradiction, in words.
    pub(super) distance: String,
}

/// The nearest events, in the order of time. What came later had no influence.
pub(super) fn events(run: &Run, focus: &Focus) -> Vec<Event> {
    let instant = |time, text| Event { time, nearest: time, text, distance: focus.describe(time) };
    let mut near = Vec::new();
    let begun = active(&run.faults, Nanos(0), focus.to).into_iter();
    for (fault, (time, to)) in begun.filter(|(fault, _)| focus.involves(&fault.nodes)) {
        let label = fault.label();
        let distance =
            if to > focus.to { "still active".to_owned() } else { format!("ended {}", focus.describe(to)) };
        // A fault is as near as its end, and those that were active during the contradiction are nearest.
        near.push(Event { time, nearest: to, text: format!("{label}, until {to}"), distance });
        near.extend(fault.script().into_iter().map(|(time, step)| instant(time, format!("{label}: {step}"))));
    }
    // Only changes of the leader matter.
    let first = run.events.iter().position(|event| matches!(event, RunEvent::Leader { node: Some(_), .. }));
    for (_, event) in run.events.iter().enumerate().filter(|(position, _)| Some(*position) != first) {
        near.extend(describe(event, focus).map(|text| instant(event.time(), text)));
    }
    near.retain(|event| event.time <= focus.to && focus.from - event.nearest <= RADIUS);
    sort_by_key(&mut near, |event| focus.from - event.nearest);
    near.truncate(MAX_EVENTS);
    sort_by_key(&mut near, |event| event.time);
    near
}

fn describe(event: &RunEvent, focus: &Focus) -> Option<String> {
    match event {
        RunEvent::Leader { node: Some(node), .. } => Some(format!("{node} was seen as the leader")),
        RunEvent::Leader { node: None, .. } => Some("there was no leader".to_owned()),
        RunEvent::Exited { time, node, status, licensed: false, .. } => {
            let is_other = focus.operation.is_some() || *time != focus.from;
            (is_other && focus.involves(std::slice::from_ref(node)))
                .then(|| format!("{node} exited unexpectedly: {status}"))
        }
        RunEvent::Held { node, detail, .. } => {
            focus.involves(std::slice::from_ref(node)).then(|| detail.clone())
        }
        RunEvent::RestartFailed { node, .. } => Some(format!("{node} did not restart")),
        RunEvent::Stall { length, .. } => Some(format!("the test harness stalled for {}", span(*length))),
        _ => None,
    }
}
