//! What a queue would do with a system that behaves as it was described: a pure function of the seed.
//!
//! Plans, `--dry-run` and the expected end of a run rest on it. At times that the user has set, it is exactly what happens.

use std::time::Duration;

use history::{Nanos, ScheduledFault};
use internal::lists::Order;

use super::drafted::milliseconds;
use super::{Next, Queue};
use crate::runner::Outcome;

/// The maximum number of faults: enough for a day of a system with an election timeout of 200 ms.
const FAULTS_LIMIT: usize = 200_000;

#[derive(Debug, Default)]
pub struct Forecast {
    pub faults: Vec<ScheduledFault>,
    /// The end of the load.
    pub end: Duration,
    /// How much more time the kinds of random faults would need at their least lengths.
    pub lacking: Duration,
}

impl Queue {
    /// The steps from this time of the load on.
    pub fn forecast(mut self, from: Duration) -> Forecast {
        let end = Duration::from_secs_f64(self.times.end);
        let latest = end + Duration::from_secs_f64(self.times.extension);
        let mut faults = Vec::new();
        let mut now = from;

        while now < latest && faults.len() < FAULTS_LIMIT && (now < end || self.need(now).is_some()) {
            let step = match self.next(now, None) {
                Next::Step(step) => step,
                Next::Wait(later) => {
                    now = later;
                    continue;
                }
            };

            let start = milliseconds(now.as_secs_f64());
            if self.waits_for(&step) {
                now += step.length;
                self.ended(now, Outcome { verified: step.faults.len(), is_completed: true }, None);
            }
            faults.extend(step.faults.into_iter().map(|fault| delayed(fault, start)));
        }

        faults.order_by_key(|fault| fault.at);
        Forecast {
            faults,
            end: now.clamp(end, latest),
            lacking: Duration::from_secs_f64(self.random.lacking_time.unwrap_or_default()),
        }
    }
}

pub(super) fn delayed(fault: ScheduledFault, delay: Nanos) -> ScheduledFault {
    ScheduledFault { at: fault.at + delay, ..fault }
}
