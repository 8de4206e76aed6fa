//! The failovers that a run has measured, from the loss of the leader to the first write that its successor served.
//!
//! Ordinary faults take their lengths from them. No limit that leads to a violation does.

use std::time::Duration;

use super::drafted::{DraftedStep, FailoverUse};
use super::steps::NOTICED_UNITS;
use crate::setting::Setting;

/// A failover takes so many election timeouts on average, because these are drawn between one and two times their least value.
const FAILOVER_UNITS: f64 = 1.5;
/// Injecting and verifying a fault takes tens of milliseconds, so shorter faults would be mostly that.
const LEAST_UNIT: Duration = Duration::from_millis(100);
/// A busy machine slows every failover down. Faults get at most so many times longer for that.
const MOST_SCALE: u32 = 2;

pub(super) struct Failovers {
    election_timeout: Duration,
    /// The shortest first.
    measured: Vec<Duration>,
}

impl Failovers {
    pub(super) fn new(setting: &Setting) -> Self {
        Self { election_timeout: setting.election_timeout, measured: Vec::new() }
    }

    pub(super) fn extend(&mut self, failover: Option<Duration>) {
        self.measured.extend(failover);
        self.measured.sort_unstable();
    }

    /// The election timeout that explains the median failover. Before the first one it is the declared timeout.
    pub(super) fn unit(&self) -> Duration {
        let declared = self.election_timeout;
        let Some(median) = self.measured.get(self.measured.len() / 2) else { return declared };
        median.div_f64(FAILOVER_UNITS).clamp(LEAST_UNIT.min(declared), declared * MOST_SCALE)
    }

    /// The factor for times that were drawn for the declared timeout.
    pub(super) fn scale(&self) -> f64 {
        self.unit().div_duration_f64(self.election_timeout)
    }

    /// A short fault could only show the quick failovers, which would then make the faults shorter still.
    pub(super) fn use_of(&self, step: &DraftedStep) -> FailoverUse {
        let noticed = self.unit().as_secs_f64() * NOTICED_UNITS;
        let is_short = step.faults.first().is_none_or(|first| first.duration < noticed);
        if is_short && step.failover == FailoverUse::Measured { FailoverUse::Ignored } else { step.failover }
    }
}
