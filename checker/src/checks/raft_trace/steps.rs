//! Where and when the events behind an anomaly happened. No verdict depends on it.

use super::TraceEvent;
use crate::Anomaly;

/// An event in the trace of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Step {
    /// The position of its trace among those that were checked.
    pub trace: usize,
    /// Its line, from 1.
    pub line: u64,
    /// The wall clock of the node in milliseconds since 1970, if the trace has times.
    pub wall_ms: Option<u64>,
    /// The term of the node; `None` for the start of a process.
    pub term: Option<u64>,
    /// Which process of the node wrote it, from 1.
    pub process: usize,
}

impl Step {
    pub(super) fn follow(&mut self, event: &TraceEvent, term: u64) {
        self.term = match event {
            TraceEvent::Begin { .. } => None,
            TraceEvent::Vote { term, .. } | TraceEvent::Lead { term } => Some(*term),
            _ => Some(term),
        };
        self.process += usize::from(self.term.is_none());
    }
}

/// An anomaly with the events that prove it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Located {
    /// The anomaly, as the check reports it.
    pub anomaly: Anomaly,
    /// The event that it contradicts, with a description such as `the commit of entry 7`.
    pub contradicted: Option<(String, Step)>,
    /// The event that violates the property.
    pub violation: Step,
}

/// When a node promised to keep the entries of its log: the last index of each promise, ascending.
#[derive(Default)]
pub(super) struct Promises(Vec<(u64, Step)>);

impl Promises {
    /// After this step the node must keep the entries up to `held`, and no later ones.
    pub(super) fn update(&mut self, held: u64, step: Step) {
        let mut first = step;
        while let Some((_, earlier)) = self.0.pop_if(|(index, _)| *index >= held) {
            first = earlier;
        }
        self.0.push((held, first));
    }

    pub(super) fn of_entry(&self, index: u64) -> Option<(String, Step)> {
        let (_, step) = self.0.iter().find(|(held, _)| *held >= index)?;
        Some((format!("the acknowledgement of entry {index}"), *step))
    }
}
