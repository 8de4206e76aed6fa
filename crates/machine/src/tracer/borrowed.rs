//! Makes system calls in another process, as a debugger does. The task continues afterwards as if nothing had happened.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use libc::c_long;
use rustix::process::{Pid, Signal, kill_process};

use super::x86_64::{Registers, SYSCALL_INSTRUCTION};
use crate::clock::system::UNFILTERED;
use crate::procfs;
use crate::tracer::trace::{self, Stop};

/// The greatest number of an error.
const MAX_ERRNO: i32 = 4095;

/// The number of seccomp filters that a node has from the machine and from shakedown.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct KnownFilters(pub(super) u32);

impl KnownFilters {
    /// Whether the server has added one, which may kill it for a call that it never makes itself.
    pub(super) fn are_exceeded_by(self, task: Pid) -> bool {
        procfs::seccomp_filters(task.as_raw_pid()).is_some_and(|filters| filters > self.0)
    }
}

/// The address of a system call instruction. The vDSO has some, for the clocks that it cannot read.
pub(super) fn call_instruction(task: Pid) -> io::Result<u64> {
    let vdso = procfs::vdso(task.as_raw_pid()).ok_or(io::ErrorKind::NotFound)?;
    let mut code = vec![0; (vdso.end - vdso.start) as usize];
    File::open(format!("/proc/{task}/mem"))?.read_exact_at(&mut code, vdso.start)?;

    let position = memchr::memmem::find(&code, SYSCALL_INSTRUCTION).ok_or(io::ErrorKind::NotFound)?;
    Ok(vdso.start + position as u64)
}

/// A task that is stopped outside a system call.
pub(crate) struct Borrowed {
    pub(crate) task: Pid,
    registers: Registers,
    /// The address of a system call instruction.
    instruction: u64,
    /// Whether `SIGSTOP` has arrived meanwhile, for this task or for another of its process.
    is_paused: bool,
    is_process_paused: bool,
}

impl Borrowed {
    /// Does some work with a task. It stays stopped, and gets its registers back even after an error.
    pub(crate) fn with<T>(task: Pid, instruction: u64, work: impl FnOnce(&mut Self) -> T) -> io::Result<T> {
        let registers = Registers::of(task)?;
        // Other signals wait with their details. A blocked trap would reset its handler.
        let blocked = trace::block_signals(task, !(1 << (libc::SIGTRAP - 1)))?;

        let mut borrowed = Self { task, registers, instruction, is_paused: false, is_process_paused: false };
        let result = work(&mut borrowed);

        registers.store(task)?;
        trace::block_signals(task, blocked)?;
        if borrowed.is_paused {
            kill_process(task, Signal::STOP)?;
        }
        if borrowed.is_process_paused {
            trace::interrupt(task)?;
        }
        Ok(result)
    }

    /// The address of so many bytes for the arguments of a call.
    pub(crate) fn scratch(&self, bytes: usize) -> u64 {
        self.registers.scratch(bytes)
    }

    /// Executes a system call; returns its result.
    pub(crate) fn call(&mut self, number: c_long, arguments: &[u64]) -> io::Result<u64> {
        let mut call = self.registers;
        call.set_call(self.instruction, number);
        for (position, default) in [0, 0, 0, 0, 0, UNFILTERED].into_iter().enumerate() {
            call.set_argument(position, arguments.get(position).copied().unwrap_or(default));
        }

        call.store(self.task)?;
        self.step()?;

        let result = Registers::of(self.task)?.result();
        match i32::try_from(result) {
            Ok(errno) if (-MAX_ERRNO..0).contains(&errno) => Err(io::Error::from_raw_os_error(-errno)),
            _ => Ok(result.cast_unsigned()),
        }
    }

    /// Executes one instruction.
    fn step(&mut self) -> io::Result<()> {
        loop {
            trace::step(self.task)?;
            match trace::next_stop(self.task)? {
                Stop::Signal(libc::SIGTRAP) => return Ok(()),
                Stop::Signal(libc::SIGSTOP) => self.is_paused = true,
                // Only the filter of a sandbox can cause one that is blocked.
                Stop::Signal(signal) => return Err(io::Error::other(format!("it got signal {signal}"))),
                Stop::Group => self.is_process_paused = true,
                Stop::Exec | Stop::Child | Stop::Filtered | Stop::Syscall | Stop::Passing => {}
            }
        }
    }
}
