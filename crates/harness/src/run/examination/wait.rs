//! The one rule by which an examination waits.
//!
//! A question is repeated until an attempt fails that began after its limit. Progress renews the limit, but only so often.
//! Stalls of the test machine do not count, and no attempt counts for more than a third of the limit. The time
//! that is lost to other processes lengthens the limit, by the rule of [`Expiry`].

use std::time::Duration;

use history::{Caveat, Nanos};
use machine::starvation::Expiry;
use tokio::time::{Instant, sleep};

use super::ExaminedSystem;
use crate::progress::{Awaited, Progress};

/// A question lasts at most so many limits, unless it says otherwise.
pub(in crate::run) const MOST_LIMITS: u32 = 4;
pub(super) const LEAST_ATTEMPTS: u32 = 3;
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
    /// Other processes have held the CPUs for most of the time. That proves nothing either.
    Starved,
}

/// A moment from which time is counted.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mark {
    pub(super) time: Nanos,
    /// The length of all stalls before it.
    pub(super) stalled: Duration,
}

impl Mark {
    pub(super) fn now(system: &impl ExaminedSystem) -> Self {
        Self { time: system.now(), stalled: system.stalled() }
    }

    /// The time since then, without stalls.
    pub(super) fn passed(self, system: &impl ExaminedSystem) -> Duration {
        Duration::from(system.now().saturating_sub(self.time)).saturating_sub(system.stalled() - self.stalled)
    }

    /// The part of that time that was lost to other processes. They may also have caused the stalls, which must not count twice.
    pub(super) fn lost(self, system: &impl ExaminedSystem) -> Duration {
        system.lost_since(self.time).saturating_sub(system.stalled() - self.stalled)
    }

    pub(super) fn is_mostly_lost(self, system: &impl ExaminedSystem) -> bool {
        2 * self.lost(system) > self.passed(system)
    }
}

pub(in crate::run) struct Wait<'a, S> {
    system: &'a S,
    limit: Duration,
    most_limits: u32,
    without_progress: Duration,
    total: Duration,
    began: Mark,
    renewed: Mark,
    /// The time that was lost when the last attempt began.
    lost: Duration,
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
            began: Mark::now(system),
            renewed: Mark::now(system),
            lost: Duration::ZERO,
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

    /// Continues a question whose limit has begun earlier.
    pub(super) fn since(self, began: Mark) -> Self {
        let without_progress = began.passed(self.system);
        Self { without_progress, began, renewed: began, lost: began.lost(self.system), ..self }
    }

    pub(super) fn limit(&self) -> Duration {
        self.limit
    }

    pub(super) fn total(&self) -> Duration {
        self.total
    }

    /// What to record after [`Expired::Starved`].
    pub(super) fn starved(&self) -> Caveat {
        Caveat::Starved { time: self.system.now(), awaited: Some(self.what.clone()) }
    }

    /// Follows an attempt that has failed. Pauses, unless it was the last.
    pub(in crate::run) async fn again(&mut self) -> Result<(), Expired> {
        match Expiry::of(self.limit, self.without_progress, self.lost) {
            Some(Expiry::Over) => return Err(Expired::Stuck),
            Some(Expiry::Starved) => return Err(Expired::Starved),
            None => {}
        }
        if self.total >= self.limit * self.most_limits {
            return Err(if self.began.is_mostly_lost(self.system) {
                Expired::Starved
            } else {
                Expired::Slow
            });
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
        self.lost = self.renewed.lost(self.system);
    }

    /// The last attempt has shown progress.
    pub(super) fn renew(&mut self) {
        self.count();
        self.without_progress = Duration::ZERO;
        self.renewed = Mark::now(self.system);
        self.lost = Duration::ZERO;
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
