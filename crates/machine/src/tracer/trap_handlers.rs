//! Keeps a server's own handler of `SIGTRAP`.
//!
//! A breakpoint in a thread that blocks the signal resets that handler before the tracer sees it, and so does any breakpoint if the
//! signal is ignored (`force_sig_info_to_task` in `kernel/signal.c`). Only the address is lost, so that is noted beforehand and written back.

use std::collections::HashMap;
use std::io;

use rustix::process::Pid;

use super::borrowed::{Borrowed, KnownFilters, call_instruction};
use super::interruptions::Signals;
use super::trace::{self, Stop};
use super::x86_64::Registers;

/// The kernel's `sigaction`: the handler, the flags, the restorer and the mask.
const ACTION_BYTES: usize = 32;
const MASK_BYTES: u64 = 8;
const TRAP: u64 = libc::SIGTRAP as u64;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Handler {
    /// The process had it before it was traced, and is asked at its next system call.
    Unread,
    /// The process has just executed a program that is known to install one.
    Awaited,
    At(i64),
}

/// By process.
#[derive(Default)]
pub(super) struct TrapHandlers(HashMap<Pid, Handler>);

impl TrapHandlers {
    /// Adds a running process. Returns whether it has a handler that has yet to be read.
    ///
    /// # Errors
    /// A clause on why it must get no breakpoint.
    pub(super) fn add(&mut self, process: Pid, filters: KnownFilters) -> Result<bool, String> {
        if let Some(handler) = self.0.get(&process) {
            return Ok(*handler == Handler::Unread);
        }
        let Some(signals) = Signals::of(process) else { return Ok(false) };

        // The single step of a borrowed task would reset this again.
        if signals.ignores(libc::SIGTRAP) {
            return Err("its server ignores SIGTRAP, which a breakpoint would undo".to_owned());
        }
        if !signals.catches_traps() {
            return Ok(false);
        }
        if filters.are_exceeded_by(process) {
            return Err(
                "its server has a handler for SIGTRAP, which a breakpoint can reset, and a seccomp filter, \
                        which may forbid restoring it"
                    .to_owned(),
            );
        }

        self.0.insert(process, Handler::Unread);
        Ok(true)
    }

    pub(super) fn await_in(&mut self, process: Pid) {
        self.0.insert(process, Handler::Awaited);
    }

    pub(super) fn inherit(&mut self, child: Pid, parent: Pid) {
        self.0.extend(self.0.get(&parent).map(|handler| (child, *handler)));
    }

    pub(super) fn forget(&mut self, process: Pid) {
        self.0.remove(&process);
    }

    pub(super) fn are_read(&self) -> bool {
        self.0.values().all(|handler| *handler != Handler::Unread)
    }

    pub(super) fn is_known(&self, process: Pid) -> bool {
        matches!(self.0.get(&process), Some(Handler::At(_)))
    }

    /// Whether the tasks of a process have to stop at their system calls.
    pub(super) fn is_sought(&self, process: Pid) -> bool {
        matches!(self.0.get(&process), Some(Handler::Unread | Handler::Awaited))
    }

    /// Notes the handler that a system call has just installed.
    pub(super) fn note_call(&mut self, task: Pid, process: Pid, registers: &Registers) {
        let [signal, action, ..] = registers.arguments();
        let has_installed =
            registers.number() == libc::SYS_rt_sigaction && signal == TRAP && registers.result() == 0;

        if has_installed && let Ok([address]) = trace::read_words::<1>(task, action) {
            self.note(process, address);
        }
    }

    fn note(&mut self, process: Pid, address: i64) {
        if address > libc::SIG_IGN as i64 {
            self.0.insert(process, Handler::At(address));
        } else {
            self.forget(process);
        }
    }

    /// Asks for a handler that is unread. A task outside a system call may be in a restartable sequence (rseq), which a borrowed
    /// call would deprive of its protection.
    pub(super) fn read(&mut self, task: Pid, process: Pid, stop: Stop) {
        if self.0.get(&process) != Some(&Handler::Unread) {
            return;
        }
        if stop == Stop::Syscall {
            return trace::interrupt(task).unwrap_or_default();
        }

        let is_in_call = stop == Stop::Passing && Registers::of(task).is_ok_and(|all| all.number() >= 0);
        if is_in_call && Signals::of(task).is_some_and(|signals| !signals.has_any_trap()) {
            let address = with_action(task, |_, action| trace::read_words::<1>(task, action));
            self.note(process, address.map_or(0, |[address]| address));
        }
    }

    /// Writes the handler back if it was reset. The task has stopped for a `SIGTRAP`, which keeps its details.
    pub(super) fn restore(&self, task: Pid, process: Pid, filters: KnownFilters) -> io::Result<()> {
        let Some(&Handler::At(address)) = self.0.get(&process) else { return Ok(()) };
        let is_reset = Signals::of(task).is_some_and(|all| !all.catches_traps() && !all.has_any_trap());
        if !is_reset || filters.are_exceeded_by(task) {
            return Ok(());
        }

        let details = trace::signal_details(task)?;
        let restored = with_action(task, |borrowed, action| {
            trace::write_words(task, action, &[address])?;
            borrowed.call(libc::SYS_rt_sigaction, &[TRAP, action, 0, MASK_BYTES]).map(drop)
        });
        trace::set_signal_details(task, &details).and(restored)
    }
}

/// Does some work with the address of a copy of the present `sigaction`, in the memory of the task.
fn with_action<T>(task: Pid, work: impl FnOnce(&mut Borrowed, u64) -> io::Result<T>) -> io::Result<T> {
    Borrowed::with(task, call_instruction(task)?, |borrowed| {
        let action = borrowed.scratch(ACTION_BYTES);
        borrowed.call(libc::SYS_rt_sigaction, &[TRAP, 0, action, MASK_BYTES])?;
        work(borrowed, action)
    })?
}
