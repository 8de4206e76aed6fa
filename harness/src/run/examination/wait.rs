//! The one rule by which an examination waits.
//!
//! A question is repeated until an attempt fails that began after its limit. Progress renews the limit, but only so often.
//! Stalls of the test machine do not count, and no attempt counts for more than a third of the limit.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::ExaminedSystem;
use crate::progress::{Awaited, Progress};

/// A question lasts at most so many limits, unless it says otherwise.
pub(in crate::run) const MOST_LIMITS: u32 = 4;
const LEAST_ATTEMPTS: u32 = 3;
/// The pause between two attempts doubles within these limits.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);
/// The longest pause where the moment of the answer matters.
const SHORT_PAUSE: Duration = Duration::from_millis(20);

/// Why a question is not repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::run) enum Expired {
    /// A whole limit has passed without progress.
    Stuck,
    /// The limit was renewed too often. That proves nothing.
    Slow,
}

pub(in crate::run) struct Wait<'a, S> {
    system: &'a S,
    limit: Duration,
    most_limits: u32,
    without_progress: Duration,
    total: Duration,
    /// The end of the time that is counted, and the length of all stalls then.
    counted: (Instant, Duration),
    pause: Duration,
    longest_pause: Duration,
    progress: &'a Progress,
    what: String,
    shown: Option<Awaited>,
}

impl<'a, S: ExaminedSystem> Wait<'a, S> {
    /// `what` follows "waiting for" in the progress line, from the first failed attempt on.
    pub(in crate::run) fn new(system: &'a S, limit: Duration, progress: &'a Progress, what: String) -> Self {
        Self {
            system,
            limit,
            most_limits: MOST_LIMITS,
            without_progress: Duration::ZERO,
            total: Duration::ZERO,
            counted: (Instant::now(), system.stalled()),
            pause: FIRST_PAUSE,
            longest_pause: LONGEST_PAUSE,
            progress,
            what,
            shown: None,
        }
    }

    pub(super) fn with_short_pauses(self) -> Self {
        Self { longest_pause: SHORT_PAUSE, ..self }
    }

    pub(super) fn with_most_limits(self, most_limits: u32) -> Self {
        Self { most_limits, ..self }
    }

    /// Continues a question of which a part of the limit has passed.
    pub(super) fn after(self, used: Duration) -> Self {
        Self { without_progress: used, ..self }
    }

    pub(super) fn limit(&self) -> Duration {
        self.limit
    }

    pub(super) fn total(&self) -> Duration {
        self.total
    }

    /// Follows an attempt that has failed. Pauses, unless it was the last.
    pub(in crate::run) async fn again(&mut self) -> Result<(), Expired> {
        if self.without_progress >= self.limit {
            return Err(Expired::Stuck);
        }
        if self.total >= self.limit * self.most_limits {
            return Err(Expired::Slow);
        }

        self.pause().await;
        Ok(())
    }

    /// Pauses before another attempt, even if the limit is over.
    pub(super) async fn pause(&mut self) {
        self.shown.get_or_insert_with(|| self.progress.awaiting(&self.what));
        sleep(self.pause).await;

        self.pause = self.longest_pause.min(2 * self.pause);
        let took = self.count();
        self.without_progress += took;
    }

    /// The last attempt has shown progress.
    pub(super) fn renew(&mut self) {
        self.count();
        self.without_progress = Duration::ZERO;
    }

    /// The last attempt says nothing about the node.
    pub(super) fn discount(&mut self) {
        self.count();
    }

    fn count(&mut self) -> Duration {
        let now = (Instant::now(), self.system.stalled());
        let (since, stalled) = std::mem::replace(&mut self.counted, now);

        let took = (now.0 - since).saturating_sub(now.1 - stalled).min(self.limit / LEAST_ATTEMPTS);
        self.total += took;
        took
    }
}

/// Tells whether a node has come nearer to a goal.
///
/// The index of many systems grows without clients, which is no progress of a node that has caught up.
pub(super) struct Approach {
    goal: Option<u64>,
    reached: Option<u64>,
}

impl Approach {
    pub(super) fn to(goal: Option<u64>) -> Self {
        Self { goal, reached: None }
    }

    pub(super) fn raise_goal(&mut self, goal: Option<u64>) {
        self.goal = self.goal.max(goal);
    }

    pub(super) fn grows_to(&mut self, index: Option<u64>) -> bool {
        let index = index.min(self.goal);
        let grows = index > self.reached;
        self.reached = self.reached.max(index);
        grows
    }
}
