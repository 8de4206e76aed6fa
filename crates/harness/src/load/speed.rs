//! How long the final reads will take, by the speed that the system had at the start of the load.

use std::sync::atomic::Ordering;
use std::time::Duration;

use history::Nanos;
use parking_lot::Mutex;

use super::Load;

/// Most of so many operations come before the first fault.
const MEASURED_OPERATIONS: u32 = 200;

/// The number of the first successful operations, and their time in all.
#[derive(Default)]
pub(super) struct FirstLatencies(Mutex<(u32, Duration)>);

impl FirstLatencies {
    pub(super) fn add(&self, latency: Nanos) {
        let (count, sum) = &mut *self.0.lock();
        if *count < MEASURED_OPERATIONS {
            *count += 1;
            *sum += Duration::from(latency);
        }
    }

    fn mean(&self) -> Duration {
        let (count, sum) = *self.0.lock();
        sum / count.max(1)
    }
}

impl Load {
    /// The time of the final reads if the load ended now. `filled` keys were written before it.
    pub(crate) fn reading_time(&self, filled: u64) -> Duration {
        let used = self.foremost.load(Ordering::Relaxed);
        let one_by_one = self.workload.final_templates(used).len() as u64;

        // All clients share the reads of these keys through each node.
        let written = if self.workload.properties().reads_back { used * u64::from(self.workers) } else { 0 };
        let keys = written + filled + self.kept.lock().keys() as u64;
        let shared = keys * self.client_nodes.len() as u64 / u64::from(self.clients());

        self.latencies.mean().mul_f64((one_by_one + shared) as f64)
    }
}
