//! Substitutes the vDSO of a process before the first instruction of its program.
//!
//! The process maps a copy of its vDSO, the stub, and two pages of the node's file. The copy is edited from here, and
//! the auxiliary vector on the stack is changed to name the copy. Afterwards clocks are changed through the file alone.
//! Children inherit the mappings until they execute a program themselves.

#![allow(unsafe_code, reason = "registers of another process have no safe wrapper")]

use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;

use libc::{c_int, c_long, user_regs_struct};
use rustix::process::Pid;

use super::ClockFile;
use super::page::PAGE_BYTES;
use super::stub::Stub;
use super::trace::{Stop, detach, next_stop, request, resume};
use super::vdso::Vdso;

/// Auxiliary vectors have a few dozen entries.
const ENTRIES_LIMIT: usize = 1024;

const READ: u64 = libc::PROT_READ as u64;
const READ_WRITE: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;
const READ_EXECUTE: u64 = (libc::PROT_READ | libc::PROT_EXEC) as u64;
const PAGE: u64 = PAGE_BYTES as u64;

/// Substitutes the vDSO of a process that has just executed a program. The process continues and is not followed any
/// more, even after an error.
///
/// # Errors
/// The failed step, and its error.
pub(crate) fn substitute(pid: Pid, clock: &ClockFile) -> Result<(), String> {
    let mut process = Stopped::after_exec(pid).map_err(|e| format!("cannot be followed: {e}"))?;
    let substituted = substitute_stopped(pid, &mut process, clock);
    process.detach().map_err(|e| format!("cannot be continued: {e}"))?;
    substituted
}

fn substitute_stopped(pid: Pid, process: &mut Stopped, clock: &ClockFile) -> Result<(), String> {
    let step = |what: &'static str| move |error: io::Error| format!("{what}: {error}");
    let proc = |file: &str| format!("/proc/{}/{file}", pid.as_raw_pid());
    let memory = OpenOptions::new().read(true).write(true).open(proc("mem"));
    let memory = memory.map_err(step("cannot open its memory"))?;
    let maps = fs::read_to_string(proc("maps")).map_err(step("cannot read its mappings"))?;
    let range = vdso_range(&maps).ok_or("it has no vDSO; is the kernel started with vdso=0?")?;
    let mut image = vec![0; (range.end - range.start) as usize];
    memory.read_exact_at(&mut image, range.start).map_err(step("cannot read its vDSO"))?;
    let vdso =
        Vdso::parse(range.start, image).ok_or("its vDSO is not understood; is it a 32-bit program?")?;
    let real = vdso.clock_gettime().ok_or("its vDSO has no clock_gettime")?;
    let stub = Stub::asking(real);
    let entry = auxiliary_entry(&memory, process.registers.rsp, range.start)
        .map_err(step("cannot read its stack"))?
        .ok_or("its auxiliary vector does not name its vDSO")?;
    process.entry = vdso.syscall_instruction().ok_or("its vDSO never enters the kernel")?;
    let base =
        map(process, &memory, vdso.bytes.len() as u64, clock).map_err(step("cannot map the substitute"))?;
    let behind = base + vdso.bytes.len() as u64;
    memory.write_all_at(&vdso.redirected(base, &stub), base).map_err(step("cannot write the substitute"))?;
    memory.write_all_at(&stub.code, behind).map_err(step("cannot write the substitute"))?;
    process
        .call(libc::SYS_mprotect, &[base, behind + PAGE - base, READ_EXECUTE])
        .map_err(step("cannot make the substitute executable"))?;
    memory.write_all_at(&base.to_le_bytes(), entry).map_err(step("cannot write to its stack"))
}

/// Makes the process map memory for the copy and the stub, and the two pages of its file after them.
fn map(process: &mut Stopped, memory: &File, copy: u64, clock: &ClockFile) -> io::Result<u64> {
    const NO_FILE: u64 = u64::MAX;
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let shared = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
    let base = process.call(libc::SYS_mmap, &[0, copy + 3 * PAGE, READ_WRITE, private, NO_FILE, 0])?;
    let mut path = clock.path.as_os_str().as_bytes().to_vec();
    path.push(0);
    memory.write_all_at(&path, base)?;
    let flags = (libc::O_RDWR | libc::O_CLOEXEC) as u64;
    let file = process.call(libc::SYS_open, &[base, flags, 0])?;
    let control = base + copy + PAGE;
    process.call(libc::SYS_mmap, &[control, PAGE, READ, shared, file, 0])?;
    let seen = clock.reader.offset() as u64;
    process.call(libc::SYS_mmap, &[control + PAGE, PAGE, READ_WRITE, shared, file, seen])?;
    process.call(libc::SYS_close, &[file])?;
    Ok(base)
}

/// The address of the vDSO in the list of mappings.
pub(super) fn vdso_range(maps: &str) -> Option<Range<u64>> {
    let line = maps.lines().find(|line| line.ends_with("[vdso]"))?;
    let (start, end) = line.split(' ').next()?.split_once('-')?;
    Some(u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?)
}

/// The position of the vDSO's address on the stack of a process that has just executed a program. The stack has the
/// number of arguments, the arguments, a zero, the environment, a zero, and the auxiliary vector.
fn auxiliary_entry(memory: &File, stack: u64, vdso: u64) -> io::Result<Option<u64>> {
    let word = |address: u64| {
        let mut bytes = [0; size_of::<u64>()];
        memory.read_exact_at(&mut bytes, address).map(|()| u64::from_le_bytes(bytes))
    };
    let mut address = stack + 8 * (word(stack)? + 2);
    while word(address)? != 0 {
        address += 8;
    }
    for entry in (address + 8..).step_by(16).take(ENTRIES_LIMIT) {
        match word(entry)? {
            libc::AT_SYSINFO_EHDR => return Ok((word(entry + 8)? == vdso).then_some(entry + 8)),
            libc::AT_NULL => break,
            _ => {}
        }
    }
    Ok(None)
}

/// A stopped process with its registers, until it continues.
struct Stopped {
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
    fn after_exec(pid: Pid) -> io::Result<Self> {
        resume(libc::PTRACE_SYSCALL as _, pid, 0)?;
        match next_stop(pid)? {
            Stop::Syscall => {}
            other => return Err(io::Error::other(format!("it stopped for {other:?} in its execve"))),
        }
        Ok(Self { pid, registers: registers(pid)?, entry: 0, held: Vec::new() })
    }

    /// Executes a system call in the process; returns its result.
    fn call(&mut self, number: c_long, arguments: &[u64]) -> io::Result<u64> {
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
    fn detach(self) -> io::Result<()> {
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
    request(libc::PTRACE_GETREGS as _, pid, registers.as_mut_ptr().cast())?;
    // SAFETY: the kernel has filled it.
    Ok(unsafe { registers.assume_init() })
}

fn set_registers(pid: Pid, registers: &user_regs_struct) -> io::Result<()> {
    request(libc::PTRACE_SETREGS as _, pid, (&raw const *registers).cast_mut().cast())
}
