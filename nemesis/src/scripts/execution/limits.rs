//! The waits of a step, and what happens when it reaches its limit.
//!
//! The limit is checked between attempts, so a request that is under way can still succeed.

use std::sync::atomic::Ordering;
use std::time::Duration;

use machine::links::Rule;
use machine::wait::POLL_INTERVAL;
use tokio::time::Instant;

use super::{Execution, Observed, require};
use crate::faults::fault::FaultError::{self, NotApplicable};
use crate::scripts::script::Line;

/// How often a refused request is repeated in one election timeout, and the longest pause between two.
const ATTEMPTS_PER_UNIT: u32 = 10;
const LONGEST_BACK_OFF: Duration = Duration::from_millis(500);
/// An election and the first commit after it need about so many messages in a row.
const MESSAGES_IN_A_ROW: u32 = 6;
/// No step waits for more states than `elect`, which waits for four in each attempt.
const MOST_WAITS: u32 = 8;

impl Execution<'_> {
    /// Performs a step. That of a generated script has its own limit, whatever the steps before have needed. If it
    /// reaches this behind slow links, it is tried once more with half their delays.
    pub(in crate::scripts) async fn perform(&mut self, line: &Line) -> Observed {
        if !self.pace.is_generated {
            return self.perform_once(line).await;
        }

        let first = self.perform_in_time(line).await;
        let Some(reason) = self.failure_behind_slow_links(&first) else { return first };
        self.halve_delays();
        self.activity.record(None, format!("the delays are halved after `{}`: {reason}", line.text)).await;

        let second = self.perform_in_time(line).await;
        if self.failure_behind_slow_links(&second).is_some() {
            self.halve_delays();
        }
        second
    }

    async fn perform_in_time(&mut self, line: &Line) -> Observed {
        self.activity.extend(self.limit() * MOST_WAITS);
        self.renew_limit();
        self.perform_once(line).await
    }

    fn failure_behind_slow_links<'a>(&self, result: &'a Observed) -> Option<&'a str> {
        match result {
            Err(NotApplicable(reason)) if self.is_late() && !self.state.short_delays.is_empty() => {
                Some(reason)
            }
            _ => None,
        }
    }

    /// This also holds for the later scenarios of the run.
    fn halve_delays(&mut self) {
        for (link, delay) in &mut self.state.short_delays {
            *delay /= 2;
            self.cluster.links().impose(self.id, link, Rule::late(*delay, Duration::ZERO));
        }
        if let Some(halvings) = self.cluster.delay_halvings() {
            halvings.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn limit(&self) -> Duration {
        let delay = self.state.short_delays.values().max().copied().unwrap_or_default();
        self.pace.limit + delay * MESSAGES_IN_A_ROW
    }

    /// Gives the following waits of this step the whole limit.
    pub(super) fn renew_limit(&mut self) {
        self.deadline = Some(Instant::now() + self.limit());
    }

    pub(super) fn is_late(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    pub(super) async fn sleep(&self, length: Duration) -> Result<(), FaultError> {
        require(self.activity.lasts(length).await, "the time was over")
    }

    /// Waits for the next poll; an error with the reason for it when the time is over.
    pub(super) async fn wait(&self, reason: &str) -> Result<(), FaultError> {
        self.pause(POLL_INTERVAL, reason).await
    }

    /// Like [`Self::wait`], between attempts that cost the system some work.
    pub(super) async fn back_off(&self, reason: &str) -> Result<(), FaultError> {
        self.pause((self.pace.unit / ATTEMPTS_PER_UNIT).min(LONGEST_BACK_OFF), reason).await
    }

    async fn pause(&self, length: Duration, reason: &str) -> Result<(), FaultError> {
        if !self.is_late() && self.activity.lasts(length).await {
            return Ok(());
        }
        Err(self.given_up(reason))
    }

    pub(super) fn given_up(&self, reason: &str) -> FaultError {
        NotApplicable(match self.is_late() {
            true => format!("{reason}, and the step was given up after {:.1?}", self.limit()),
            false => format!("{reason}, and the time was over"),
        })
    }
}
