//! The time of generated scenarios.
//!
//! No plan knows how long elections and restarts take. So several cases have the same start and duration in a schedule,
//! their *window*. Each begins as soon as the one before is healed, and none lasts beyond the window.

use tokio::time::Instant;

use super::Record;
use crate::scenario::Script;
use crate::situations::{lacks_leader, usual_duration};

/// A case begins only if this part of its usual duration is left.
const LEAST_SHARE: f64 = 0.8;

impl Record<'_> {
    /// Gives a case the time limit of its script. Returns `false` if its window is nearly over. Such a case
    /// leaves no event.
    pub(super) fn fit_into_window(&mut self) -> bool {
        let Some(end) = self.window_end else { return true };
        if lacks_leader(self.cluster, &self.scheduled) {
            return false;
        }
        let unit = self.cluster.election_timeout();

        let nodes = self.cluster.roles().serving_nodes().len();
        let left = end - Instant::now();
        if left < usual_duration(unit, nodes).mul_f64(LEAST_SHARE) || self.runner.is_stopped() {
            return false;
        }

        if let Ok(script) = Script::parse("", &self.scheduled.selector) {
            self.scheduled.duration = unit.mul_f64(script.units(unit)).into();
        }
        true
    }
}
