//! Answers the system calls that read a clock, and translates the deadlines of the others.
//!
//! The kernel gets a copy of the deadline by its own clock. A wait is interrupted when the clock changes, and begins again with
//! a new copy. So it ends when the node's clock shows the deadline, as on a machine whose clock was set.

use std::io;

use rustix::process::Pid;

use super::filter::{Clock, Form};
use crate::clock::system::{SECOND_NS, true_ns};
use crate::clock::{Area, NodeClock, ReportPage, Skew};
use crate::tracer::trace;
use crate::tracer::x86_64::Registers;

/// Results by which the kernel restarts a call unless a signal handler runs: with its arguments, or from what it has kept.
pub(crate) const RESTART_CALL: i64 = -514;
const RESTART_KEPT_STATE: i64 = -516;
/// A deadline after so many seconds means "never", and would overflow in nanoseconds.
const NEVER_SECONDS: i64 = 1 << 32;

/// A system call with a deadline that has not returned.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pending {
    pub(super) area: Area,
    /// The position and the value of the argument that points to the deadline.
    argument: usize,
    address: u64,
}

impl Clock {
    /// Its true time, and that of the clock whose gain it shares, as in the stub.
    fn true_times(self) -> (i64, i64) {
        let own = true_ns(self.id);
        let follows = self.area == Area::Monotonic && self.id != libc::CLOCK_MONOTONIC;
        (own, if follows { true_ns(libc::CLOCK_MONOTONIC) } else { own })
    }

    /// The true time of a deadline. It is never 0, which would disarm a timer.
    pub(super) fn true_deadline(self, skew: Skew, deadline_ns: i64) -> i64 {
        let (own, leading) = self.true_times();
        let lead = own - leading;
        skew.reaches(deadline_ns - lead, leading).saturating_add(lead).max(1)
    }
}

/// The nanoseconds of a `timespec`; `None` if the kernel can have it as it is, because it is invalid or never comes.
pub(crate) fn nanoseconds([seconds, nanoseconds]: [i64; 2]) -> Option<i64> {
    let is_valid = (0..NEVER_SECONDS).contains(&seconds) && (0..SECOND_NS).contains(&nanoseconds);
    is_valid.then(|| seconds * SECOND_NS + nanoseconds)
}

pub(super) fn timespec(nanoseconds: i64) -> [i64; 2] {
    [nanoseconds / SECOND_NS, nanoseconds % SECOND_NS]
}

/// A task that is about to make a filtered call. After an error the kernel gets the call as it is.
pub(super) struct Caller {
    pub(super) task: Pid,
    pub(super) registers: Registers,
}

impl Caller {
    /// Answers in place of the kernel, unless the clock is right.
    pub(super) fn read(
        mut self,
        clocks: &NodeClock,
        page: ReportPage,
        clock: Clock,
        form: Form,
    ) -> io::Result<()> {
        let (own, leading) = clock.true_times();
        let skew = clocks.skew_for_reading(clock.area, page);
        if skew.is_none() || own == 0 {
            return Ok(());
        }

        let [seconds, nanoseconds] = timespec((own + skew.apply(leading) - leading).max(0));
        let [first, second, ..] = self.registers.arguments();
        let write = |address, words: &[i64]| trace::write_words(self.task, address, words);
        let write_optional =
            |address, words: &[i64]| if address == 0 { Ok(()) } else { write(address, words) };
        let result = match form {
            Form::ClockGettime => write(second, &[seconds, nanoseconds]).map(|()| 0)?,
            Form::Gettimeofday => {
                write_optional(first, &[seconds, nanoseconds / 1000])?;
                write_optional(second, &[0]).map(|()| 0)?
            }
            Form::Time => write_optional(first, &[seconds]).map(|()| seconds)?,
        };

        self.registers.skip_call();
        self.registers.set_result(result);
        self.registers.store(self.task)
    }

    /// The wait is pending even while the clock is right, because that may change before its end.
    pub(super) fn wait(
        self,
        clocks: &NodeClock,
        clock: Clock,
        argument: usize,
    ) -> io::Result<Option<Pending>> {
        let address = self.registers.arguments()[argument];
        let Some(deadline) = nanoseconds(trace::read_words(self.task, address)?) else { return Ok(None) };

        let skew = clocks.skew(clock.area);
        if skew.is_none() {
            return Ok(Some(Pending { area: clock.area, argument, address }));
        }
        self.replace(clock.area, argument, &timespec(clock.true_deadline(skew, deadline))).map(Some)
    }

    /// Points an argument to other words. Those of the program may be shared or read-only.
    pub(super) fn replace(mut self, area: Area, argument: usize, words: &[i64]) -> io::Result<Pending> {
        let address = self.registers.arguments()[argument];
        let copy = self.registers.scratch(size_of_val(words));
        trace::write_words(self.task, copy, words)?;

        self.registers.set_argument(argument, copy);
        self.registers.store(self.task)?;
        Ok(Pending { area, argument, address })
    }
}

impl Pending {
    /// The call has returned. If it was interrupted, it passes the filter again.
    pub(super) fn end(self, task: Pid) -> io::Result<()> {
        let mut registers = Registers::of(task)?;
        let is_kept = registers.result() == RESTART_KEPT_STATE;
        if !is_kept && registers.arguments()[self.argument] == self.address {
            return Ok(());
        }

        registers.set_argument(self.argument, self.address);
        if is_kept {
            registers.set_result(RESTART_CALL);
        }
        registers.store(task)
    }
}
