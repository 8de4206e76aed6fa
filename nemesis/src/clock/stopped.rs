//! A stopped process that is made to execute system calls.

#![allow(unsafe_code, reason = "registers of another process have no safe wrapper")]

use std::io;
use std::ptr;

use libc::{c_int, c_long, user_regs_struct};
use rustix::process::Pid;

use super::trace::{Stop, detach, next_stop, request, resume};

/// A stopped process with its registers, until it continues.
pub(crate) struct Stopped {
    pid: Pid,
    registers: user_regs_struct,
    /// The address of a system call instruction.
    entry: u64,
    /// Signals that arrived meanwhile.
    held: Vec<c_int>,
}

impl Stopped {
    /// Continues a process from [`Stop::Exec`] to the end of its `execve`: before that the kernel would write the
    /// result of the call into the registers.
    pub(crate) fn after_exec(pid: Pid) -> io::Result<Self> {
        resume(libc::PTRACE_SYSCALL as _, pid, 0)?;
        match next_stop(pid)? {
            Stop::Syscall => {}
            other => return Err(io::Error::other(format!("it stopped for {other:?} in its execve"))),
        }
        Ok(Self { pid, registers: registers(pid)?, entry: 0, held: Vec::new() })
    }

    /// The end of its stack.
    pub(crate) fn stack(&self) -> u64 {
        self.registers.rsp
    }

    /// Sets the address of a system call instruction.
    pub(crate) fn enter_at(&mut self, instruction: u64) {
        self.entry = instruction;
    }

    /// Executes a system call in the process; returns its result.
    pub(crate) fn call(&mut self, number: c_long, arguments: &[u64]) -> io::Result<u64> {
        let argument = |i: usize| arguments.get(i).copied().unwrap_or(0);
        let call = user_regs_struct {
            rip: self.entry,
            rax: number.cast_unsigned(),
            // No system call may be restarted.
            orig_rax: u64::MAX,
            rdi: argument(0),
            rsi: argument(1),
            rdx: argument(2),
            r10: argument(3),
            r8: argument(4),
            r9: argument(5),
            ..self.registers
        };
        set_registers(self.pid, &call)?;
        self.step()?;
        let result = registers(self.pid)?.rax.cast_signed();
        match i32::try_from(result) {
            Ok(errno) if (-4095..0).contains(&errno) => Err(io::Error::from_raw_os_error(-errno)),
            _ => Ok(result.cast_unsigned()),
        }
    }

    /// Executes one instruction. Signals that arrive before it are held back.
    fn step(&mut self) -> io::Result<()> {
        loop {
            resume(libc::PTRACE_SINGLESTEP as _, self.pid, 0)?;
            match next_stop(self.pid)? {
                Stop::Signal(libc::SIGTRAP) => return Ok(()),
                Stop::Signal(signal) => self.held.push(signal),
                Stop::Exec | Stop::Group | Stop::Syscall | Stop::Passing => {}
            }
        }
    }

    /// Lets the process run its program, and stops following it.
    pub(crate) fn detach(self) -> io::Result<()> {
        set_registers(self.pid, &self.registers)?;
        detach(self.pid)?;
        for signal in self.held {
            // SAFETY: it sends a signal to a child that was not waited for.
            let _ = unsafe { libc::kill(self.pid.as_raw_pid(), signal) };
        }
        Ok(())
    }
}

fn registers(pid: Pid) -> io::Result<user_regs_struct> {
    let mut registers = std::mem::MaybeUninit::<user_regs_struct>::uninit();
    request(libc::PTRACE_GETREGS as _, pid, ptr::null_mut(), registers.as_mut_ptr().cast())?;
    // SAFETY: the kernel has filled it.
    Ok(unsafe { registers.assume_init() })
}

fn set_registers(pid: Pid, registers: &user_regs_struct) -> io::Result<()> {
    request(libc::PTRACE_SETREGS as _, pid, ptr::null_mut(), (&raw const *registers).cast_mut().cast())
}
