//! The time that a system gets to reach its final state. Once it is over, what the system answers counts.

use std::time::Duration;

use machine::starvation;
use machine::wait::Deadline;
use tokio::time::{Instant, sleep};

/// Four times a short limit is still short. A starved system gets at least this, in which it would show some progress.
const LEAST_STARVED: Duration = Duration::from_secs(15);
/// The least pause while the limit is lengthened.
const POLL_PERIOD: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy)]
pub(super) struct SettleTime {
    began: Instant,
    time: Duration,
    deadline: Deadline,
}

impl SettleTime {
    pub(super) fn of(time: Duration) -> Self {
        Self { began: Instant::now(), time, deadline: Deadline::after(time) }
    }

    pub(super) fn is_over(&self) -> bool {
        let lost = starvation::lost_since(self.began.into_std());
        may_end(self.time, self.began.elapsed(), lost) && self.deadline.is_over()
    }

    /// The time that is left if no more is lost.
    pub(super) fn left(&self) -> Duration {
        let left = self.deadline.left();
        if left.is_zero() && !self.is_over() { POLL_PERIOD } else { left }
    }

    pub(super) async fn over(&self) {
        while !self.is_over() {
            sleep(self.left()).await;
        }
    }
}

fn may_end(time: Duration, passed: Duration, lost: Duration) -> bool {
    passed.saturating_sub(lost) >= time || passed >= LEAST_STARVED
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_time_is_lengthened_more_than_fourfold_only_while_it_is_lost() {
        let ends = |passed, lost| {
            may_end(Duration::from_secs(1), Duration::from_secs(passed), Duration::from_secs(lost))
        };
        assert_eq!(
            [ends(1, 0), ends(4, 4), ends(9, 8), ends(14, 14), ends(15, 15)],
            [true, false, true, false, true]
        );
    }
}
