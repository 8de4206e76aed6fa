//! Keeps data of the baseline for the final reads.
//!
//! A load overwrites its registers and empties its queues, and a slow one may use its first keys until after the upgrade. So the
//! workers move on to new keys in the middle of the baseline's time. The later keys stay in use while the builds change.

use std::sync::atomic::Ordering;
use std::time::Duration;

use history::Nanos;
use tokio::time::{sleep, sleep_until};

use super::Load;

const POLL_PERIOD: Duration = Duration::from_millis(20);

impl Load {
    /// `writing` is how long the baseline has the load for itself.
    pub(crate) async fn retire_first_keys(&self, writing: Duration) {
        let clock = self.recorder.clock;
        sleep_until((clock.instant(self.start) + writing / 2).into()).await;

        // The upgrade waits for steady writes too, so a system that starts slowly still gets some to these keys.
        while !self.writes.has_begun() || !self.writes.is_steady(clock.now(), Nanos(0)) {
            sleep(POLL_PERIOD).await;
        }
        self.foremost.fetch_add(self.workload.key_lifetime(), Ordering::Relaxed);
    }
}
