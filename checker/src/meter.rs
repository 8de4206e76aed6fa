//! Measures a running check against its budget. Both limits are strict: a check asks frequently, before it
//! allocates memory, and stops at the first refusal.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::{Budget, Progress};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Limit {
    /// The step limit of this round; another round may allow more.
    Steps,
    /// Wall-clock time.
    Time,
    Memory,
}

impl Limit {
    /// The explanation for a check without a result.
    pub(crate) fn note(self, budget: &Budget) -> String {
        match self {
            Self::Memory => format!("the memory budget of {} bytes is exhausted", budget.memory_bytes),
            Self::Time | Self::Steps => format!("the time budget of {:?} is exhausted", budget.time),
        }
    }
}

/// The overhead of the allocator per block.
pub(crate) const ALLOCATION_BYTES: usize = 16;

/// The speed of freeing memory. Many small allocations of a search take 0.2 s per gigabyte.
const FREED_BYTES_PER_NS: u64 = 5;

/// Elapsed time and used memory, compared with a [`Budget`]. Clones share the budget, also in other threads;
/// dropping a clone releases its memory.
#[derive(Debug)]
pub(crate) struct Meter {
    start: Instant,
    deadline: Option<Instant>,
    memory_limit_bytes: u64,
    held: Arc<Held>,
    /// The memory that this meter holds until it is dropped, and all memory that it holds now.
    base_bytes: u64,
    mine_bytes: u64,
    steps: u64,
    progress: Arc<Progress>,
}

/// The memory of all meters of a check together.
#[derive(Debug, Default)]
struct Held {
    bytes: AtomicU64,
    peak_bytes: AtomicU64,
}

impl Meter {
    pub(crate) fn start(budget: &Budget) -> Self {
        let start = Instant::now();
        Self {
            start,
            deadline: start.checked_add(budget.time),
            memory_limit_bytes: budget.memory_bytes,
            held: Arc::default(),
            base_bytes: 0,
            mine_bytes: 0,
            steps: 0,
            progress: budget.progress.clone().unwrap_or_default(),
        }
    }

    pub(crate) fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The same meter for further work on parts that were already counted.
    pub(crate) fn without_progress(&self) -> Self {
        let mut meter = self.clone();
        meter.progress = Arc::default();
        meter
    }

    /// The same meter with less time: `percent` of the whole budget, from the start.
    pub(crate) fn until(&self, budget: &Budget, percent: u32) -> Self {
        let time = budget.time / 100 * percent;
        let mut meter = self.clone();
        meter.deadline = self.start.checked_add(time);
        meter
    }

    /// A clone that holds some bytes until it is dropped; fails like [`Self::hold`].
    pub(crate) fn holding(&self, bytes: u64) -> Result<Self, Limit> {
        let mut meter = self.clone();
        meter.hold(bytes)?;
        Ok(meter)
    }

    pub(crate) fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The maximum memory that was held at once.
    pub(crate) fn peak_bytes(&self) -> u64 {
        self.held.peak_bytes.load(Ordering::Relaxed)
    }

    /// The steps of all searches so far.
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// Counts the steps of a search. They are no limit here; unlike time, they are the same on every machine.
    pub(crate) fn count_steps(&mut self, steps: u64) {
        self.steps = self.steps.saturating_add(steps);
        self.progress.add_steps(steps);
    }

    /// Holds memory until the meter is dropped, beside that of a search. Fails, and holds nothing more, when
    /// that would exceed the budget.
    pub(crate) fn hold(&mut self, bytes: u64) -> Result<(), Limit> {
        let base = self.base_bytes.saturating_add(bytes);
        self.take(base)?;
        self.base_bytes = base;
        Ok(())
    }

    /// Fails when the time is over, or when the remaining time is needed to free the memory of all meters.
    pub(crate) fn check_time(&self) -> Result<(), Limit> {
        let held_bytes = self.held.bytes.load(Ordering::Relaxed);
        let freeing = Duration::from_nanos(held_bytes / FREED_BYTES_PER_NS);
        match self.deadline {
            Some(deadline) if Instant::now() + freeing >= deadline => Err(Limit::Time),
            _ => Ok(()),
        }
    }

    /// Fails when `search_bytes` in addition to all other memory would exceed the budget.
    pub(crate) fn check_memory(&mut self, search_bytes: u64) -> Result<(), Limit> {
        self.take(self.base_bytes.saturating_add(search_bytes))
    }

    /// Checks the time, and then the memory.
    pub(crate) fn check(&mut self, search_bytes: u64) -> Result<(), Limit> {
        self.check_time()?;
        self.check_memory(search_bytes)
    }

    /// Sets the memory of this meter, if the sum of all meters stays within the limit.
    fn take(&mut self, bytes: u64) -> Result<(), Limit> {
        let limit = self.memory_limit_bytes;
        let together =
            |held: u64| Some((held - self.mine_bytes).saturating_add(bytes)).filter(|all| *all <= limit);
        let before = self.held.bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, together);
        let before = before.map_err(|_| Limit::Memory)?;
        let all_bytes = before - self.mine_bytes + bytes;
        self.held.peak_bytes.fetch_max(all_bytes, Ordering::Relaxed);
        self.progress.hold(all_bytes);
        self.mine_bytes = bytes;
        Ok(())
    }
}

/// The amount of work between two checks of the time: about a millisecond.
const WORK_PER_CHECK: usize = 1 << 20;

/// Checks the time at intervals, for work steps that are shorter than such a check.
pub(crate) struct Poller<'a> {
    meter: &'a Meter,
    left: usize,
}

impl<'a> Poller<'a> {
    pub(crate) fn new(meter: &'a Meter) -> Self {
        Self { meter, left: WORK_PER_CHECK }
    }

    /// Checks the time at once, before a long step such as sorting.
    pub(crate) fn check(&mut self) -> Result<(), Limit> {
        self.left = WORK_PER_CHECK;
        self.meter.check_time()
    }

    /// Counts work in steps of one or two nanoseconds.
    pub(crate) fn spend(&mut self, work: usize) -> Result<(), Limit> {
        match self.left.checked_sub(work) {
            Some(left) => self.left = left,
            None => self.check()?,
        }
        Ok(())
    }
}

impl Clone for Meter {
    fn clone(&self) -> Self {
        let (held, progress) = (Arc::clone(&self.held), Arc::clone(&self.progress));
        Self { held, progress, base_bytes: 0, mine_bytes: 0, ..*self }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.held.bytes.fetch_sub(self.mine_bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests;
