//! Lets each step of a schedule wait until the load has made progress after the one before.
//!
//! A *step* is a fault with those that were planned to overlap it. No plan knows how long restarts and elections take, and
//! faults that hit a system before it serves again meet no data.
//!
//! A step that has waited keeps its length and the distances of its faults. Later steps make up for the delay from their gaps.
//! One that would end too late is left out, unless it has the first fault of a kind, or is one of the first two at an event
//! or with an overlap.
//!
//! Behind a [`Gate`](super::Gate) steps keep their gaps too, and are left out only to make room for generated scenarios.
//!
//! The restarts of dependent roles open a schedule. Those that are late must not take the time of the faults that they precede.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::{Nanos, Roles, ScheduledFault};
use internal::situations::is_case;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Rules, Runner, Served};
use crate::Nemesis;
use crate::schedule::restarts_dependent;

/// The longest wait after the heal, in election timeouts. A system may stay unavailable until the next fault.
const WAIT_UNITS: u32 = 6;
/// The load goes on for this part of an election timeout after its first success.
const SERVING_SHARE: u32 = 3;
/// So many steps with overlapping faults are never left out, and so many faults of a kind that can miss its event.
const LEAST_ATTEMPTS: usize = 2;
const POLL_PERIOD: Duration = Duration::from_millis(10);

/// What steps wait for.
#[derive(Debug, Clone)]
pub struct LoadProgress {
    /// The start of the last work that the load has completed.
    pub served: Served,
    /// The planned end of the load.
    pub end: Instant,
}

/// How far the execution of a schedule has got.
#[derive(Default)]
pub(super) struct Pace<'a> {
    /// The planned end of the present step.
    step_end: Nanos,
    /// How late it is; `None` if it is left out.
    delay: Option<Duration>,
    /// Whether a step has begun since the last wait.
    is_disturbed: bool,
    /// How often each kind has occurred.
    kinds: BTreeMap<&'a str, usize>,
    overlaps: usize,
    last_case: Option<Nanos>,
    roles: Roles,
    /// The planned start of the last restart of a dependent role, and the kinds and selectors of those so far.
    last_restart: Nanos,
    restarts: BTreeSet<[&'a str; 2]>,
}

impl<'a> Pace<'a> {
    pub(super) fn new(schedule: &[ScheduledFault], roles: Roles) -> Self {
        let last_case = schedule.iter().rfind(|fault| is_case(&fault.kind));
        let last_restart =
            schedule.iter().rfind(|fault| restarts_dependent(&fault.kind, &fault.selector, &roles));
        Self {
            last_case: last_case.map(|case| case.at),
            last_restart: last_restart.map(|fault| fault.at).unwrap_or_default(),
            roles,
            ..Self::default()
        }
    }

    /// Waits until the first fault of `rest` may be started with the delay that is returned; `None` if it is left out.
    /// `active` are the faults before it.
    pub(super) async fn delay(
        &mut self,
        runner: &Runner,
        rest: &'a [ScheduledFault],
        planned_start: Instant,
        latest_start: Instant,
        active: &mut JoinSet<()>,
    ) -> Option<Duration> {
        // The first step of a case waits for a write by itself.
        let Rules { progress, gate, .. } = &runner.rules;
        if progress.is_none() && gate.is_none() || is_case(&rest[0].kind) {
            return Some(Duration::ZERO);
        }
        if rest[0].at < self.step_end {
            return self.delay;
        }

        let mut earliest = planned_start;
        if std::mem::take(&mut self.is_disturbed) {
            std::mem::take(active).join_all().await;
            earliest = earliest.max(Instant::now() + Duration::from(rest[0].at - self.step_end));
            if let Some(progress) = progress {
                runner.until_progress(&progress.served).await;
            }
        }

        let (step, end) = first_step(rest);
        let needed = step.iter().filter(|fault| self.count(fault)).count();
        self.overlaps += usize::from(step.len() > 1);
        let is_needed = needed > 0 || step.len() > 1 && self.overlaps <= LEAST_ATTEMPTS;

        let is_before_case = Some(rest[0].at) < self.last_case;
        let limit =
            if is_before_case { Some(planned_start) } else { progress.as_ref().map(|progress| progress.end) };

        self.is_disturbed = is_needed || limit.is_none_or(|limit| Instant::now() <= limit.max(latest_start));
        if self.is_repeated_restart(&rest[0]) {
            self.is_disturbed &=
                Instant::now() <= planned_start + Duration::from(self.last_restart - rest[0].at);
        }
        if let Some(gate) = gate.as_ref().filter(|_| self.is_disturbed) {
            tokio::select! {
                biased;
                () = runner.load_over() => {}
                () = gate.next_moment(earliest, step) => {}
            }
        }

        self.step_end = end;
        self.delay = self.is_disturbed.then(|| planned_start.elapsed());
        self.delay
    }

    fn is_repeated_restart(&mut self, ScheduledFault { kind, selector, .. }: &'a ScheduledFault) -> bool {
        restarts_dependent(kind, selector, &self.roles) && !self.restarts.insert([kind, selector])
    }

    /// Counts a fault, and returns whether the run needs it.
    fn count(&mut self, fault: &'a ScheduledFault) -> bool {
        let can_miss = fault.kind.parse().is_ok_and(|nemesis: Nemesis| nemesis.trigger().is_some());
        let count = self.kinds.entry(&fault.kind).or_default();
        *count += 1;
        *count <= if can_miss { LEAST_ATTEMPTS } else { 1 }
    }
}

/// The faults that overlap the first one, directly or not, and their end.
fn first_step(faults: &[ScheduledFault]) -> (&[ScheduledFault], Nanos) {
    let mut end = faults[0].at + faults[0].duration;
    let mut count = 1;
    while let Some(fault) = faults.get(count).filter(|fault| fault.at < end) {
        end = end.max(fault.at + fault.duration);
        count += 1;
    }
    (&faults[..count], end)
}

impl Runner {
    async fn until_progress(&self, progress: &Served) {
        let unit = self.cluster.election_timeout();
        let healed = self.sink.now();
        let limit = Instant::now() + unit * WAIT_UNITS;

        while progress.time() < healed {
            if Instant::now() >= limit || self.stopped_before(Instant::now() + POLL_PERIOD).await {
                return;
            }
        }
        self.stopped_before(Instant::now() + unit / SERVING_SHARE).await;
    }
}
