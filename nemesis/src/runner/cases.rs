//! The time of generated scenarios.
//!
//! No plan knows how long elections and restarts take. So several cases have the same start and duration in a schedule,
//! their *window*. Each begins as soon as the one before is healed, if the window has as much time left as a case was seen
//! to need, and ends with the window.
//!
//! A case that is *due* ignores the end of its window, and the load waits for it. Cases are due until enough of them are
//! completed or too many were tried, and if the run that is repeated has begun them. Its own time limit doubles with each
//! case that was not completed, because a system may need many election timeouts to serve again.

use std::collections::BTreeSet;
use std::time::Duration;

use history::ScheduledFault;
use internal::situations::is_case;
use tokio::sync::watch;
use tokio::time::Instant;

use super::Record;
use crate::scripts::Script;
use crate::situations::{ATTEMPTS, lacks_leader, usual_duration};

/// Until one is completed, a case begins only if this part of the usual duration is left.
const LEAST_SHARE: f64 = 0.8;
/// The most times that the limit of a case doubles. A system may never serve in the state that a case makes.
const DOUBLINGS: usize = 3;

/// How far the cases of a run have got. A case is known by its seed. Clones share the progress.
#[derive(Debug, Clone, Default)]
pub struct Cases(watch::Sender<Progress>);

#[derive(Debug, Default)]
struct Progress {
    least: usize,
    repeated: BTreeSet<u64>,
    /// Those that are not over.
    open: BTreeSet<u64>,
    begun: Vec<u64>,
    /// The start of the last of these.
    since: Option<Instant>,
    /// The time that each completed case took.
    completed: Vec<Duration>,
}

impl Progress {
    fn is_due(&self, seed: u64) -> bool {
        // The last attempt stays due until it is over.
        let has_attempts = self.begun.len() < self.least * ATTEMPTS || self.begun.last() == Some(&seed);
        self.completed.len() < self.least && has_attempts || self.repeated.contains(&seed)
    }

    /// The factor for the time limit of the next case that is due.
    fn patience(&self) -> u32 {
        let given_up = self.begun.len() - self.completed.len();
        1 << given_up.min(DOUBLINGS)
    }

    fn is_pending(&self) -> bool {
        self.open.iter().any(|seed| self.is_due(*seed))
    }
}

impl Cases {
    /// `least` of the cases in a schedule have to be completed, and those with the seeds `repeated` have to be run.
    pub fn new(schedule: &[ScheduledFault], least: usize, repeated: &[u64]) -> Self {
        let open = schedule.iter().filter(|fault| is_case(&fault.kind)).map(|case| case.seed).collect();
        let repeated = repeated.iter().copied().collect();
        Self(watch::Sender::new(Progress { least, repeated, open, ..Progress::default() }))
    }

    /// Whether a case is due.
    pub fn are_pending(&self) -> bool {
        self.0.borrow().is_pending()
    }

    /// Waits until none is.
    pub async fn settled(&self) {
        _ = self.0.subscribe().wait_for(|progress| !progress.is_pending()).await;
    }

    /// Lets no further case be due. One that has begun goes on.
    pub fn give_up(&self) {
        self.0.send_modify(|progress| {
            progress.least = 0;
            progress.repeated.clear();
        });
    }

    /// The seeds of those that have begun.
    pub fn begun(&self) -> Vec<u64> {
        self.0.borrow().begun.clone()
    }

    /// The number of those that got to their last step.
    pub fn completed(&self) -> usize {
        self.0.borrow().completed.len()
    }

    fn begin(&self, seed: u64) {
        self.0.send_modify(|progress| {
            progress.begun.push(seed);
            progress.since = Some(Instant::now());
        });
    }

    pub(super) fn complete(&self) {
        self.0.send_modify(|progress| progress.completed.extend(progress.since.map(|since| since.elapsed())));
    }

    pub(super) fn close(&self, seed: u64) {
        self.0.send_modify(|progress| _ = progress.open.remove(&seed));
    }
}

impl Record<'_> {
    /// Gives a case the time limit of its script. Returns `false` if its window is nearly over. Such a case
    /// leaves no event.
    pub(super) fn fit_into_window(&mut self) -> bool {
        let Some(end) = self.window_end else { return true };
        if lacks_leader(self.cluster, &self.scheduled) {
            return false;
        }
        let unit = self.cluster.election_timeout();
        let seed = self.scheduled.seed;

        let progress = self.runner.cases.0.borrow();
        let is_due = progress.is_due(seed) && !self.runner.rules.has_quiet_times;
        let seen = progress.completed.iter().min().copied();
        let patience = if is_due { progress.patience() } else { 1 };
        drop(progress);

        let needed = seen.unwrap_or_else(|| usual_duration(unit, &self.cluster.roles()).mul_f64(LEAST_SHARE));
        if !is_due && end - Instant::now() < needed || self.runner.is_stopped() {
            return false;
        }

        self.window_end.take_if(|_| is_due);
        if let Ok(script) = Script::parse("", &self.scheduled.selector) {
            self.scheduled.duration = (unit.mul_f64(script.units(unit)) * patience).into();
        }
        self.runner.cases.begin(seed);
        true
    }
}

#[cfg(test)]
mod tests {
    use history::Nanos;
    use internal::situations::PREFIX;

    use super::*;

    /// How many of 20 cases run if only those that are due do, and every `nth` is completed.
    fn tried(least: usize, repeated: &[u64], nth: u64) -> usize {
        let case = |seed| ScheduledFault {
            at: Nanos(0),
            duration: Nanos(0),
            kind: format!("{PREFIX}behind"),
            selector: String::new(),
            seed,
        };
        let cases = Cases::new(&Vec::from_iter((1..=20).map(case)), least, repeated);

        for seed in 1..=20 {
            if cases.0.borrow().is_due(seed) {
                cases.begin(seed);
                assert!(cases.are_pending(), "the load waits for case {seed}");
                if seed % nth == 0 {
                    cases.complete();
                }
            }
            cases.close(seed);
        }
        assert!(!cases.are_pending());
        cases.begun().len()
    }

    #[test]
    fn cases_are_due_until_enough_are_completed_or_too_many_were_tried() {
        assert_eq!([tried(0, &[], 1), tried(3, &[], 1), tried(3, &[], 2), tried(3, &[], 99)], [0, 3, 6, 9]);
    }

    #[test]
    fn time_limit_doubles_with_each_case_that_was_not_completed() {
        let cases = Cases::default();
        let patience_after = |(seed, is_completed)| {
            cases.begin(seed);
            if is_completed {
                cases.complete();
            }
            cases.0.borrow().patience()
        };
        let outcomes = [true, false, true, false, false, false];
        assert_eq!(Vec::from_iter((1..).zip(outcomes).map(patience_after)), [1, 2, 2, 4, 8, 8]);
    }

    #[test]
    fn cases_of_the_repeated_run_are_due_in_any_case() {
        assert_eq!(tried(3, &[1, 2, 3, 4, 5], 1), 5);
    }
}
