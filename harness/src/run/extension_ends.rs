//! Why a load is not extended although it has not covered enough: it has a violation, or the rest of the run needs the time.
//!
//! A campaign stops its runs when its budget is over. A run that is stopped in its final reads has shown nothing about lost writes.

use std::time::Duration;

use tokio::time::Instant;

use super::watcher::SoFar;

/// The pause between two checks as a multiple of the time of the last one, which takes processor time from the cluster.
const PAUSE_FACTOR: u32 = 9;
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

pub(super) struct Ends<'a> {
    so_far: SoFar,
    deadline: Option<Deadline<'a>>,
    next_check: Instant,
}

impl<'a> Ends<'a> {
    pub(super) fn new(so_far: SoFar, deadline: Option<Deadline<'a>>) -> Self {
        Self { so_far, deadline, next_check: Instant::now() }
    }

    /// A clause, if the load has to end now.
    pub(super) async fn reason(&mut self) -> Option<&'static str> {
        let now = Instant::now();
        if self.deadline.as_ref().is_some_and(|deadline| deadline.is_near(now)) {
            return Some("the final reads need the rest of the campaign's time");
        }
        if now < self.next_check {
            return None;
        }

        let has_violation = self.so_far.has_violation().await;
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
