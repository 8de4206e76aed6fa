//! Holds the first fault back until the writes of the load succeed steadily.
//!
//! A system can acknowledge one write and then none for a while, for example until its storage has registered. Faults
//! in that time test nothing, and keep it from ever getting ready.

use std::time::Duration;

use history::Nanos;
use parking_lot::Mutex;

use super::Load;
use super::stop::Stop;
use crate::plan::Plan;
use crate::progress::Progress;

const LEAST_WRITES: u32 = 5;
/// Within so many operations every workload writes.
const OPERATIONS_PER_WRITE: f64 = 20.0;
const POLL_PERIOD: Duration = Duration::from_millis(10);
/// After a shorter wait the faults catch up, and the load keeps its length.
const LEAST_DELAY: Duration = Duration::from_secs(1);

/// The latest successful writes that followed each other without a long gap.
#[derive(Debug, Default)]
pub(crate) struct WriteStreak {
    longest_gap: Nanos,
    /// `None` until a write was sent.
    state: Mutex<Option<Streak>>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Streak {
    writes: u32,
    first: Nanos,
    last: Nanos,
}

impl WriteStreak {
    pub(crate) fn new(plan: &Plan) -> Self {
        let between_writes =
            Duration::try_from_secs_f64(OPERATIONS_PER_WRITE / plan.rate).unwrap_or_default();
        Self {
            longest_gap: between_writes.max(plan.target.request_timeout()).into(),
            state: Mutex::default(),
        }
    }

    pub(crate) fn sent(&self) {
        self.state.lock().get_or_insert_default();
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.state.lock().is_some()
    }

    pub(crate) fn succeeded(&self, now: Nanos) {
        let mut state = self.state.lock();
        let streak = state.get_or_insert_default();
        if streak.writes == 0 || now - streak.last > self.longest_gap {
            *streak = Streak { writes: 0, first: now, last: now };
        }
        streak.writes = streak.writes.saturating_add(1);
        streak.last = now;
    }

    /// One burst is not enough: the streak has to span some time. A workload that only reads has nothing to wait for.
    pub(super) fn is_steady(&self, now: Nanos, span: Nanos) -> bool {
        self.state.lock().is_none_or(|Streak { writes, first, last }| {
            writes >= LEAST_WRITES
                && last - first >= span.min(self.longest_gap)
                && now - last <= self.longest_gap
        })
    }
}

#[derive(Default)]
pub(crate) struct WarmUp {
    /// By how much the schedule has to be delayed.
    pub(crate) delay: Duration,
    /// A sentence, if the wait was in vain.
    pub(crate) problem: Option<String>,
}

/// Waits until the first fault is due and writes are steady.
/// The delay is taken from the extension, so no run gets longer than `--time-limit` and `--extend` allow.
pub(crate) async fn wait(plan: &Plan, load: &Load, stop: &Stop, progress: &Progress) -> WarmUp {
    let limit = plan.extension().min(plan.target.start_timeout());
    let Some(first) = plan.schedule.first().filter(|_| limit >= LEAST_DELAY) else {
        return WarmUp::default();
    };

    let clock = load.recorder.clock;
    let due = load.start + first.at;
    let late = || Duration::from(clock.now() - due);
    let is_steady = || load.writes.is_steady(clock.now(), Nanos(first.at.0 / 2));
    let steady = async {
        tokio::time::sleep_until(clock.instant(due).into()).await;
        while !is_steady() && late() < limit {
            tokio::time::sleep(POLL_PERIOD).await;
        }
    };
    tokio::select! {
        () = steady => {}
        () = stop.load_over() => return WarmUp::default(),
    }

    let delay = late().min(limit);
    if delay < LEAST_DELAY {
        return WarmUp::default();
    }
    progress.line(
        "Delayed",
        &format!("the faults by {:.1} s, because writes did not succeed steadily", delay.as_secs_f64()),
    );

    let problem = format!("Writes were not steady after a wait of {:.1} s.", delay.as_secs_f64());
    WarmUp { delay, problem: (!is_steady()).then_some(problem) }
}

/// By how much the schedule has to be delayed if commands took so long to reach a node.
pub(crate) fn delay(plan: &Plan, first_contact: Duration, progress: &Progress) -> Duration {
    let due = plan.schedule.first().map_or(Duration::ZERO, |first| first.at.into());
    let delay = first_contact.saturating_sub(due);
    if delay < LEAST_DELAY {
        return Duration::ZERO;
    }
    progress.line(
        "Delayed",
        &format!("the faults by {:.1} s, until a command reached a node", delay.as_secs_f64()),
    );
    delay
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_steady_when_they_go_on_succeeding() {
        let ms = Nanos::from_millis;
        let is_steady = |successes: &[u64], now| {
            let streak = WriteStreak { longest_gap: ms(1000), state: Mutex::default() };
            streak.sent();
            successes.iter().for_each(|time| streak.succeeded(ms(*time)));
            streak.is_steady(ms(now), ms(500))
        };

        assert!(is_steady(&[100, 300, 500, 700, 900], 1000));
        assert!(!is_steady(&[], 1000));
        assert!(!is_steady(&[10, 11, 12, 13, 14, 15], 1000), "one burst");
        assert!(!is_steady(&[100, 300, 500, 700, 900], 2000), "none lately");
        assert!(!is_steady(&[100, 300, 500, 700, 5000], 5000), "the first one after a gap");
        assert!(WriteStreak::default().is_steady(ms(1000), ms(500)), "only reads");
    }
}
