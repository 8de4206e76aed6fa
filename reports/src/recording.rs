//! The operations and faults of a history without a run, for the plots of its page.

use checker::{Anomaly, Verdict};
use history::{History, Nanos, Operation, RunEntry, RunEvent};
use internal::faults::DeclaredFaults;

use crate::evidence::{Evidence, end, facts, name};
use crate::faults::{self, Fault, active};
use crate::load::{Run, axis_end};
use crate::metrics::Metrics;
use crate::plots::{self, Drawing};

/// What a file has beyond the proofs.
#[derive(Default)]
pub struct Recording {
    pub history: History,
    /// The injections and heals of its faults.
    pub faults: Vec<RunEntry>,
}

/// The timeline, and the plots of response times and rates.
#[derive(Default)]
pub(crate) struct Plots {
    pub(crate) drawings: Vec<Drawing>,
    /// The time of the file at which their axes begin.
    pub(crate) origin: Nanos,
}

impl Recording {
    pub(crate) fn faults(&self) -> Vec<Fault> {
        faults::collect(&self.faults, &DeclaredFaults::default(), self.end())
    }

    fn end(&self) -> Nanos {
        axis_end(&self.history, &RunEntry::events(&self.faults))
    }

    /// The times must be those of a clock.
    pub(crate) fn draw(mut self, verdict: &Verdict) -> Plots {
        let operations = &self.history.operations;
        let Some(first) = (0..operations.len()).map(|at| operations.call(at)).min() else {
            return Plots::default();
        };

        // The plots divide the time from 0 on, and the clock of a file may have begun in 1970.
        let origin = if first > self.end().saturating_sub(first) { first } else { Nanos(0) };
        if origin.0 > 0 {
            self.count_from(origin);
        }

        let run = Run::of_history(verdict.clone(), self.history, self.faults);
        Plots { drawings: plots::draw_history(&run, &Metrics::of(&run)), origin }
    }

    fn count_from(&mut self, origin: Nanos) {
        let moved = |operation: Operation| Operation {
            intended: operation.intended.saturating_sub(origin),
            call: operation.call.saturating_sub(origin),
            ret: operation.ret.map(|ret| ret.saturating_sub(origin)),
            ..operation
        };
        self.history.operations = self.history.operations.iter().map(moved).collect();

        for entry in &mut self.faults {
            if let RunEvent::Fault { time, .. } = &mut entry.event {
                *time = time.saturating_sub(origin);
            }
        }
    }
}

/// Where an anomaly lies among the faults; `None` for a file without faults.
pub(crate) fn place_among(faults: &[Fault], anomaly: &Anomaly, operations: &[Operation]) -> Option<String> {
    let evidence = Evidence::of(anomaly, operations);
    let failing = evidence.failing.filter(|_| !faults.is_empty())?;
    let first = evidence.main_operations().map(|operation| operation.call).min()?;

    let during = active(faults, failing.call, end(failing));
    let since = active(faults, first, end(failing));
    Some(match (&during[..], &since[..]) {
        ([], []) => {
            format!("No fault was active during {} or the operation that it contradicts.", name(failing))
        }
        ([], _) => format!("The proof spans a fault before {}: {}.", name(failing), facts::listed(&since)),
        _ => {
            format!("The wrong result of {} lies inside a fault: {}.", name(failing), facts::listed(&during))
        }
    })
}
