//! Why a load is not extended although it has not covered enough: it has a violation, nothing is served, or the rest of the run
//! needs the time.
//!
//! A campaign stops its runs when its budget is over. A run that is stopped in its final reads has shown nothing about lost writes.

use std::time::Duration;

use history::{Clock, Nanos};
use nemesis::runner::Served;
use tokio::time::Instant;

use super::watcher::SoFar;

/// The pause between two checks as a multiple of the time of the last one, which takes processor time from the cluster.
const PAUSE_FACTOR: u32 = 50;
/// What the heal, the check and the report take.
const CLOSING_TIME: Duration = Duration::from_secs(6);
/// Final reads compete with each other, and with nodes that catch up.
const READING_MARGIN: u32 = 2;

/// The time at which a run is stopped, and what it needs before that.
pub(super) struct Deadline<'a> {
    pub(super) at: Instant,
    /// How long the system took until it served. The last restart takes about as long.
    pub(super) start: Duration,
    pub(super) settle: Duration,
    /// How long the final reads would take if the load ended now.
    pub(super) reading: Box<dyn Fn() -> Duration + Send + Sync + 'a>,
}

impl Deadline<'_> {
    fn is_near(&self, now: Instant) -> bool {
        now + self.start + self.settle + READING_MARGIN * (self.reading)() + CLOSING_TIME >= self.at
    }
}

/// Tells whether the system has stopped serving the clients.
pub(super) struct Silence {
    pub(super) served: Served,
    pub(super) clock: Clock,
    /// The start of the load.
    pub(super) since: Nanos,
    /// The time to recover.
    pub(super) limit: Duration,
    pub(super) has_faults: bool,
}

impl Silence {
    /// One step may take the service away for long, so a silence counts only if it began before `unexplained_before`.
    fn lasts(&self, now: Instant, unexplained_before: Option<Instant>) -> bool {
        let last_success = Instant::from(self.clock.instant(self.served.time().max(self.since)));
        let is_unexplained = !self.has_faults || unexplained_before > Some(last_success);
        is_unexplained && now > last_success + self.limit
    }
}

pub(super) struct Ends<'a> {
    /// `None` if the load goes on beside a violation.
    so_far: Option<SoFar>,
    deadline: Option<Deadline<'a>>,
    /// `None` for test commands, which have their own limits.
    silence: Option<Silence>,
    next_check: Instant,
}

impl<'a> Ends<'a> {
    pub(super) fn new(
        so_far: Option<SoFar>,
        deadline: Option<Deadline<'a>>,
        silence: Option<Silence>,
    ) -> Self {
        Self { so_far, deadline, silence, next_check: Instant::now() }
    }

    /// A clause, if the load has to end now.
    pub(super) async fn reason(&mut self, unexplained_before: Option<Instant>) -> Option<&'static str> {
        let now = Instant::now();
        if self.deadline.as_ref().is_some_and(|deadline| deadline.is_near(now)) {
            return Some("the final reads need the rest of the campaign's time");
        }
        if self.silence.as_ref().is_some_and(|silence| silence.lasts(now, unexplained_before)) {
            return Some("no client is served");
        }
        if now < self.next_check {
            return None;
        }

        let has_violation = self.so_far.as_ref()?.has_violation().await;
        self.next_check = Instant::now() + PAUSE_FACTOR * now.elapsed();
        has_violation.then_some("the run has a violation")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_system_keeps_more_time_for_its_end() {
        let now = Instant::now();
        let is_near = |start, reading| {
            let deadline = Deadline {
                at: now + Duration::from_secs(60),
                start: Duration::from_secs(start),
                settle: Duration::ZERO,
                reading: Box::new(move || Duration::from_secs(reading)),
            };
            deadline.is_near(now)
        };

        assert_eq!([is_near(1, 1), is_near(55, 1), is_near(1, 30)], [false, true, true]);
    }
}
