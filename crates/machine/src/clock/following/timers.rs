//! The timers of a process that are set to an absolute time: timerfds and POSIX timers.
//!
//! They outlast the call that sets them. So after a change of the clock one of the threads is made to set them again.

use std::collections::BTreeMap;
use std::io;

use libc::{c_int, c_long};
use rustix::process::Pid;

use super::calls::{Caller, Pending, nanoseconds, timespec};
use super::filter::{Clock, Filter};
use crate::clock::system::true_ns;
use crate::clock::{Area, NodeClock};
use crate::procfs;
use crate::tracer::borrowed::Borrowed;
use crate::tracer::trace;

/// The position of the `itimerspec` among the arguments.
const SETTING: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimerKind {
    Descriptor,
    Posix,
}

impl TimerKind {
    pub(super) fn set_call(self) -> c_long {
        match self {
            Self::Descriptor => libc::SYS_timerfd_settime,
            Self::Posix => libc::SYS_timer_settime,
        }
    }

    fn get_call(self) -> c_long {
        match self {
            Self::Descriptor => libc::SYS_timerfd_gettime,
            Self::Posix => libc::SYS_timer_gettime,
        }
    }
}

/// Times are in nanoseconds.
#[derive(Debug)]
struct Timer {
    clock: Clock,
    flags: u64,
    /// 0 if it fires once.
    interval: i64,
    /// By the node's clock.
    deadline: i64,
    /// What the kernel has.
    true_deadline: i64,
    /// Whether the clock has changed since.
    is_stale: bool,
}

#[derive(Debug, Default)]
pub(super) struct Timers(BTreeMap<(TimerKind, c_int), Timer>);

impl Timers {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn are_stale(&self) -> bool {
        self.0.values().any(|timer| timer.is_stale)
    }

    pub(super) fn clock_changed(&mut self, area: Area) {
        self.0.values_mut().for_each(|timer| timer.is_stale |= timer.clock.area == area);
    }

    /// Translates a call that sets a timer.
    pub(super) fn arm(
        &mut self,
        caller: Caller,
        kind: TimerKind,
        clocks: &NodeClock,
        filter: &Filter,
    ) -> io::Result<Option<Pending>> {
        let [id, flags, setting, ..] = caller.registers.arguments();
        let id = id as c_int;
        self.0.remove(&(kind, id));

        let [interval, deadline] = read_setting(caller.task, setting)?;
        let Some((interval, deadline @ 1..)) = interval.zip(deadline) else { return Ok(None) };
        let task = caller.task.as_raw_pid();
        let clock = match kind {
            TimerKind::Descriptor => procfs::clock_of_timerfd(task, id),
            TimerKind::Posix => procfs::clock_of_timer(task, id)?,
        };
        let Some(clock) = clock.and_then(|id| filter.clock(id)) else { return Ok(None) };

        let true_deadline = clock.true_deadline(clocks.skew(clock.area), deadline);
        let timer = Timer { clock, flags, interval, deadline, true_deadline, is_stale: false };
        let pending = caller.replace(clock.area, SETTING, &timer.setting())?;
        self.0.insert((kind, id), timer);
        Ok(Some(pending))
    }

    /// Sets the stale timers again, and forgets those that have fired or were closed or changed.
    pub(super) fn refresh(&mut self, task: &mut Borrowed, clocks: &NodeClock) {
        self.0.retain(|&(kind, id), timer| {
            !timer.is_stale || timer.refresh(task, kind, id, clocks).unwrap_or(false)
        });
    }
}

impl Timer {
    fn setting(&self) -> Vec<i64> {
        [timespec(self.interval), timespec(self.true_deadline)].concat()
    }

    /// Returns whether it was still running. Other calls for timers do not stop, so the kernel is asked.
    fn refresh(
        &mut self,
        task: &mut Borrowed,
        kind: TimerKind,
        id: c_int,
        clocks: &NodeClock,
    ) -> io::Result<bool> {
        let setting = task.scratch(size_of::<libc::itimerspec>());
        let before = true_ns(self.clock.id);
        task.call(kind.get_call(), &[id as u64, setting])?;
        let after = true_ns(self.clock.id);

        let [interval, Some(remaining @ 1..)] = read_setting(task.task, setting)? else { return Ok(false) };
        let passed = self.whole_intervals(before + remaining - self.true_deadline);
        let next = self.true_deadline + passed;
        if interval != Some(self.interval) || !(before + remaining..=after + remaining).contains(&next) {
            return Ok(false);
        }

        self.deadline += passed;
        self.true_deadline = self.clock.true_deadline(clocks.skew(self.clock.area), self.deadline);
        self.is_stale = false;
        if self.true_deadline != next {
            trace::write_words(task.task, setting, &self.setting())?;
            task.call(kind.set_call(), &[id as u64, self.flags, setting])?;
        }
        Ok(true)
    }

    /// Rounds a time up to a multiple of the interval.
    fn whole_intervals(&self, time: i64) -> i64 {
        let multiple = time.max(0).cast_unsigned().checked_next_multiple_of(self.interval.cast_unsigned());
        multiple.unwrap_or(0).cast_signed()
    }
}

/// The interval and the value of an `itimerspec`.
fn read_setting(task: Pid, address: u64) -> io::Result<[Option<i64>; 2]> {
    let [interval_seconds, interval_rest, seconds, rest] = trace::read_words(task, address)?;
    Ok([nanoseconds([interval_seconds, interval_rest]), nanoseconds([seconds, rest])])
}
