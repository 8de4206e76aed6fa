//! What clients experienced during the load. `docs/formats.md` defines the figures.
//!
//! *Response time* lasts from the invocation to the completion. [`waiting`] corrects it for coordinated
//! omission, [`outages`] finds the times without service, and [`impact`] relates all three to the faults.
//! Everything is computed from the stored files, so it is available for every run that was ever recorded.

pub(crate) mod impact;
pub(crate) mod outages;
#[cfg(test)]
mod tests;
pub(crate) mod waiting;

use history::{Declined, Nanos, Operation, Outcome, Process};
use serde::{Deserialize, Serialize};

use crate::load::meets;
use crate::metrics::Quantiles;
use crate::text::span;

/// A start, and an end that is not included.
pub(crate) type Window = (Nanos, Nanos);

/// The part of an operation that matters for latency.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    process: Process,
    pub(crate) call: Nanos,
    /// The completion, or the end of the load if there is none.
    pub(crate) end: Nanos,
    outcome: Outcome,
    /// Whether the system did its part: the outcome is `ok`, or the workload itself gave up.
    is_served: bool,
    is_write: bool,
}

impl Request {
    pub(crate) fn new(operation: &Operation, is_write: bool, load_end: Nanos) -> Self {
        let is_declined = operation.error.as_deref().and_then(Declined::parse).is_some();
        Self {
            process: operation.process,
            call: operation.call,
            end: operation.ret.unwrap_or(load_end).max(operation.call),
            outcome: operation.outcome,
            is_served: operation.outcome == Outcome::Ok || is_declined,
            is_write,
        }
    }

    fn duration(&self) -> Nanos {
        self.end - self.call
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Sample {
    start: Nanos,
    duration: Nanos,
}

/// Samples in the order of their start.
pub(crate) struct Series(Vec<Sample>);

impl Series {
    fn new(mut samples: Vec<Sample>) -> Self {
        samples.sort_unstable_by_key(|sample| sample.start);
        Self(samples)
    }

    /// The response times of the acknowledged requests.
    pub(crate) fn acknowledged(requests: &[Request]) -> Self {
        let ok = requests.iter().filter(|request| request.outcome == Outcome::Ok);
        Self::new(ok.map(|request| Sample { start: request.call, duration: request.duration() }).collect())
    }

    fn all(&self) -> &[Sample] {
        &self.0
    }

    /// The quantiles of the samples that start in one of these disjoint windows.
    pub(crate) fn within(&self, windows: &[Window]) -> Option<Quantiles> {
        self.outside(&[], windows)
    }

    /// The same, without the samples that last into one of the `faults`.
    fn outside(&self, faults: &[Window], windows: &[Window]) -> Option<Quantiles> {
        let position = |time| self.0.partition_point(|sample| sample.start < time);
        let started = windows.iter().flat_map(|&(from, to)| &self.0[position(from)..position(to)]);
        let outside = started.filter(|sample| !meets(faults, sample.start, sample.start + sample.duration));
        Quantiles::of(outside.map(|sample| sample.duration.0).collect())
    }
}

/// The figures of the whole load.
#[derive(Serialize, Deserialize)]
pub(crate) struct ResponseTime {
    /// All acknowledged operations.
    pub(crate) ok: Option<Quantiles>,
    /// Those during which no fault was active.
    pub(crate) outside_faults: Option<Quantiles>,
    /// See [`waiting`].
    pub(crate) with_waiting: Option<Quantiles>,
}

impl ResponseTime {
    pub(crate) fn of(acknowledged: &Series, with_waiting: &Series, faults: &[Window]) -> Self {
        let always = [(Nanos(0), Nanos(u64::MAX))];
        Self {
            ok: acknowledged.within(&always),
            outside_faults: acknowledged.outside(faults, &always),
            with_waiting: with_waiting.within(&always),
        }
    }

    /// Those of the acknowledged operations.
    pub(crate) fn quantiles(&self) -> Option<String> {
        let ok = self.ok?;
        let [p50, p95, p99] = [ok.p50_ms, ok.p95_ms, ok.p99_ms].map(millis);
        Some(format!("p50 {p50}, p95 {p95}, p99 {p99}"))
    }

    /// One line for the terminal.
    pub(crate) fn words(&self) -> Option<String> {
        let mut words = format!("response time {}", self.quantiles()?);
        words.extend(self.with_waiting.map(|all| format!("; with waiting p99 {}", millis(all.p99_ms))));
        Some(words)
    }
}

/// A number of milliseconds with a fitting unit.
pub(crate) fn millis(ms: f64) -> String {
    span(Nanos((ms * 1e6).round() as u64))
}
