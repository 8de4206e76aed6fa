//! What tracing has to know about x86-64: registers, two instructions, and the calls that other processors lack.

#![allow(unsafe_code, reason = "registers of another process have no safe wrapper")]

use std::io;
use std::mem::MaybeUninit;

use libc::{c_long, user_regs_struct};
use rustix::process::Pid;
use seccompiler::TargetArch;

use crate::tracer::trace::request;

pub(crate) const ARCHITECTURE: TargetArch = TargetArch::x86_64;
/// `AUDIT_ARCH_X86_64` of `linux/audit.h`.
pub(crate) const AUDIT_ARCHITECTURE: u32 = 0xc000_003e;
pub(crate) const SYS_TIME: Option<c_long> = Some(libc::SYS_time);
pub(crate) const SYS_EPOLL_WAIT: Option<c_long> = Some(libc::SYS_epoll_wait);
pub(crate) const SYSCALL_INSTRUCTION: &[u8] = &[0x0f, 0x05];
/// The prefix of the names in the vDSO. Its functions have a second name without it.
pub(crate) const VDSO_PREFIX: &str = "__vdso_";

/// `__USER_CS` of `asm/segment.h`.
const USER_CODE_SEGMENT: u64 = 0x33;
/// The bytes below the stack pointer that a function may use.
const RED_ZONE_BYTES: u64 = 128;

/// Code that jumps to an address: `movabs rax, target` and `jmp rax`.
pub(crate) fn jump(target: u64) -> Vec<u8> {
    [&[0x48, 0xb8][..], &target.to_le_bytes(), &[0xff, 0xe0]].concat()
}

/// Those of a stopped task.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Registers(user_regs_struct);

impl Registers {
    pub(crate) fn of(task: Pid) -> io::Result<Self> {
        let mut registers = MaybeUninit::<user_regs_struct>::uninit();
        request(libc::PTRACE_GETREGS as _, task, 0, registers.as_mut_ptr().expose_provenance())?;
        // SAFETY: the kernel has filled it.
        Ok(Self(unsafe { registers.assume_init() }))
    }

    pub(crate) fn store(&self, task: Pid) -> io::Result<()> {
        request(libc::PTRACE_SETREGS as _, task, 0, (&raw const self.0).expose_provenance())
    }

    pub(crate) fn instruction(&self) -> u64 {
        self.0.rip
    }

    /// Goes from behind a breakpoint to its place.
    pub(crate) fn step_back(&mut self) {
        self.0.rip = self.0.rip.wrapping_sub(1);
    }

    /// A program of 32 bits has other numbers for its calls.
    pub(crate) fn are_of_64_bits(&self) -> bool {
        self.0.cs == USER_CODE_SEGMENT
    }

    /// The address of so many free bytes on the stack, where the kernel would put the frame of a signal.
    pub(crate) fn scratch(&self, bytes: usize) -> u64 {
        self.0.rsp.wrapping_sub(RED_ZONE_BYTES + bytes as u64) & !0xf
    }

    /// The system call that the task makes or has just made; negative if there is none.
    pub(crate) fn number(&self) -> c_long {
        self.0.orig_rax.cast_signed()
    }

    pub(crate) fn arguments(&self) -> [u64; 6] {
        let user_regs_struct { rdi, rsi, rdx, r10, r8, r9, .. } = self.0;
        [rdi, rsi, rdx, r10, r8, r9]
    }

    pub(crate) fn set_argument(&mut self, position: usize, value: u64) {
        let user_regs_struct { rdi, rsi, rdx, r10, r8, r9, .. } = &mut self.0;
        *[rdi, rsi, rdx, r10, r8, r9][position] = value;
    }

    /// An error is its negated number.
    pub(crate) fn result(&self) -> i64 {
        self.0.rax.cast_signed()
    }

    /// At a stop for a system call: whether it is the one before the call.
    pub(crate) fn is_before_call(&self) -> bool {
        self.result() == -i64::from(libc::ENOSYS)
    }

    pub(crate) fn set_result(&mut self, result: i64) {
        self.0.rax = result.cast_unsigned();
    }

    /// Makes the kernel neither begin nor restart the present call.
    pub(crate) fn skip_call(&mut self) {
        self.0.orig_rax = u64::MAX;
    }

    /// Prepares another call, by the system call instruction at an address.
    pub(crate) fn set_call(&mut self, instruction: u64, number: c_long) {
        self.skip_call();
        self.0.rip = instruction;
        self.0.rax = number.cast_unsigned();
    }
}
