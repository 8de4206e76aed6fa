//! Substitutes the vDSO of a process before the first instruction of its program.
//!
//! The process maps a copy of its vDSO, the stub, and two pages of the node's file. The copy is edited from here, and
//! the auxiliary vector on the stack is changed to name the copy. Afterwards clocks are changed through the file alone.
//! Children inherit the mappings until they execute a program themselves.
//!
//! A C library or runtime finds the vDSO through an entry of the auxiliary vector, and the clocks in it by name. In the
//! copy, the symbols of clocks lead to the stub after it; all others lead back to the real vDSO, whose code must run at
//! its own address, beside its data. Addresses of symbols wrap around, so any distance can be encoded.

#![allow(unsafe_code, reason = "registers of another process have no safe wrapper")]

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;

use libc::{c_int, c_long, user_regs_struct};
use rustix::process::Pid;

use super::page::{PAGE_BYTES, ReportPage};
use super::stub::Stub;
use super::trace::{Stop, next_stop, request, resume};
use crate::process::procfs;

/// Auxiliary vectors have a few dozen entries.
const ENTRIES_LIMIT: usize = 1024;

const READ: u64 = libc::PROT_READ as u64;
const READ_WRITE: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;
const READ_EXECUTE: u64 = (libc::PROT_READ | libc::PROT_EXEC) as u64;
const PAGE: u64 = PAGE_BYTES as u64;

/// Substitutes the vDSO of a process that has just executed a program. The process continues,
/// even after an error.
///
/// # Errors
/// The failed step, and its error.
pub(crate) fn substitute(pid: Pid, clock: &Path, page: ReportPage) -> Result<(), String> {
    let traced = Stopped::after_exec(pid).and_then(|mut process| {
        let substituted = substitute_stopped(pid, &mut process, clock, page);
        process.resume().map(|()| substituted)
    });
    match traced {
        Ok(substituted) => substituted,
        // It was killed meanwhile, and needs no clock.
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(()),
        Err(error) => Err(format!("cannot be traced: {error}")),
    }
}

fn substitute_stopped(pid: Pid, process: &mut Stopped, clock: &Path, page: ReportPage) -> Result<(), String> {
    let step = |what: &'static str| move |error: io::Error| format!("{what}: {error}");
    let memory = OpenOptions::new().read(true).write(true).open(format!("/proc/{pid}/mem"));
    let memory = memory.map_err(step("cannot open its memory"))?;
    let range = procfs::vdso(pid.as_raw_pid()).ok_or("it has no vDSO; is the kernel started with vdso=0?")?;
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
    let base = map(process, &memory, vdso.bytes.len() as u64, clock, page)
        .map_err(step("cannot map the substitute"))?;
    let behind = base + vdso.bytes.len() as u64;
    memory.write_all_at(&vdso.redirected(base, &stub), base).map_err(step("cannot write the substitute"))?;
    memory.write_all_at(&stub.code, behind).map_err(step("cannot write the substitute"))?;
    process
        .call(libc::SYS_mprotect, &[base, behind + PAGE - base, READ_EXECUTE])
        .map_err(step("cannot make the substitute executable"))?;
    memory.write_all_at(&base.to_le_bytes(), entry).map_err(step("cannot write to its stack"))
}

/// Makes the process map memory for the copy and the stub, and the two pages of its file after them.
fn map(process: &mut Stopped, memory: &File, copy: u64, clock: &Path, page: ReportPage) -> io::Result<u64> {
    const NO_FILE: u64 = u64::MAX;
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let shared = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
    let base = process.call(libc::SYS_mmap, &[0, copy + 3 * PAGE, READ_WRITE, private, NO_FILE, 0])?;
    let mut path = clock.as_os_str().as_bytes().to_vec();
    path.push(0);
    memory.write_all_at(&path, base)?;
    let flags = (libc::O_RDWR | libc::O_CLOEXEC) as u64;
    let file = process.call(libc::SYS_open, &[base, flags, 0])?;
    let control = base + copy + PAGE;
    process.call(libc::SYS_mmap, &[control, PAGE, READ, shared, file, 0])?;
    let seen = page.offset() as u64;
    process.call(libc::SYS_mmap, &[control + PAGE, PAGE, READ_WRITE, shared, file, seen])?;
    process.call(libc::SYS_close, &[file])?;
    Ok(base)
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

    /// Lets the process run its program.
    fn resume(self) -> io::Result<()> {
        set_registers(self.pid, &self.registers)?;
        for signal in self.held {
            // SAFETY: it sends a signal to a child that was not waited for.
            let _ = unsafe { libc::kill(self.pid.as_raw_pid(), signal) };
        }
        resume(libc::PTRACE_CONT as _, self.pid, 0)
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

// The format of a vDSO is ELF-64, by the System V ABI; see `vdso(7)`.

/// Entries of the dynamic section.
const DT_NULL: usize = 0;
const DT_HASH: usize = 4;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
/// A program header that names the dynamic section.
const PT_DYNAMIC: usize = 2;
const PROGRAM_HEADER_BYTES: usize = 56;
const DYNAMIC_ENTRY_BYTES: usize = 16;
const SYMBOL_BYTES: usize = 24;
/// The offsets of the section and the value in a symbol.
const SYMBOL_SECTION: usize = 6;
const SYMBOL_VALUE: usize = 8;
/// Sections of symbols without an address: undefined symbols and constants.
const SHN_UNDEF: usize = 0;
const SHN_ABS: usize = 0xfff1;
/// The system call instruction of x86-64.
const SYSCALL: [u8; 2] = [0x0f, 0x05];

struct Vdso {
    /// Its address in the process.
    address: u64,
    /// The image, in whole pages.
    bytes: Vec<u8>,
    symbols: Vec<Symbol>,
}

struct Symbol {
    /// The offset of the symbol in the image.
    offset: usize,
    name: String,
    value: u64,
}

impl Vdso {
    /// Parses the image of a vDSO that is mapped at `address`; `None` when it does not follow the ABI.
    fn parse(address: u64, bytes: Vec<u8>) -> Option<Self> {
        Some(Self { address, symbols: symbols(&bytes)?, bytes })
    }

    /// The address of a system call instruction in the process.
    fn syscall_instruction(&self) -> Option<u64> {
        let at = self.bytes.windows(SYSCALL.len()).position(|window| window == SYSCALL)?;
        Some(self.address + at as u64)
    }

    /// The address of the real `clock_gettime` in the process.
    fn clock_gettime(&self) -> Option<u64> {
        let symbol = self.symbols.iter().find(|symbol| symbol.name == "__vdso_clock_gettime")?;
        Some(self.address + symbol.value)
    }

    /// A copy to be mapped at `base`, followed directly by `stub`.
    fn redirected(&self, base: u64, stub: &Stub) -> Vec<u8> {
        let behind = self.bytes.len() as u64;
        let mut copy = self.bytes.clone();
        for symbol in &self.symbols {
            let value = match symbol.name.trim_start_matches("__vdso_") {
                "clock_gettime" => behind + stub.clock_gettime,
                "gettimeofday" => behind + stub.gettimeofday,
                "time" => behind + stub.time,
                _ => self.address.wrapping_add(symbol.value).wrapping_sub(base),
            };
            let at = symbol.offset + SYMBOL_VALUE;
            copy[at..at + size_of::<u64>()].copy_from_slice(&value.to_le_bytes());
        }
        copy
    }
}

/// The symbols that have an address.
fn symbols(image: &[u8]) -> Option<Vec<Symbol>> {
    if image.get(..4)? != b"\x7fELF" {
        return None;
    }
    let (names, table) = (dynamic(image, DT_STRTAB)?, dynamic(image, DT_SYMTAB)?);
    // Without the old hash table, which has the number of symbols, the names follow directly after them.
    let count = match dynamic(image, DT_HASH) {
        Some(hash) => number(image, hash + 4, 4)?,
        None => names.checked_sub(table)? / SYMBOL_BYTES,
    };
    let offsets = (0..count).map(|i| table + i * SYMBOL_BYTES);
    let has_address =
        |at: &usize| !matches!(number(image, at + SYMBOL_SECTION, 2), None | Some(SHN_UNDEF | SHN_ABS));
    offsets.filter(has_address).map(|offset| symbol(image, names, offset)).collect()
}

fn symbol(image: &[u8], names: usize, offset: usize) -> Option<Symbol> {
    let name = image.get(names + number(image, offset, 4)?..)?;
    let name = String::from_utf8_lossy(name.split(|&byte| byte == 0).next()?).into_owned();
    Some(Symbol { offset, name, value: number(image, offset + SYMBOL_VALUE, 8)? as u64 })
}

/// An entry of the dynamic section. The vDSO is linked at address 0, so addresses are offsets.
fn dynamic(image: &[u8], tag: usize) -> Option<usize> {
    let mut headers = (number(image, 32, 8)?..).step_by(PROGRAM_HEADER_BYTES).take(number(image, 56, 2)?);
    let header = headers.find(|&header| number(image, header, 4) == Some(PT_DYNAMIC))?;
    let entries = (number(image, header + 16, 8)?..).step_by(DYNAMIC_ENTRY_BYTES);
    let entries = entries.map_while(|entry| number(image, entry, 8).zip(number(image, entry + 8, 8)));
    entries.take_while(|(found, _)| *found != DT_NULL).find(|(found, _)| *found == tag).map(|entry| entry.1)
}

/// A little-endian number of so many bytes.
fn number(image: &[u8], offset: usize, bytes: usize) -> Option<usize> {
    Some(image.get(offset..)?.get(..bytes)?.iter().rfold(0, |high, low| high << 8 | usize::from(*low)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own() -> Vdso {
        let range = procfs::vdso(procfs::own_pid()).unwrap();
        let mut bytes = vec![0; (range.end - range.start) as usize];
        File::open("/proc/self/mem").unwrap().read_exact_at(&mut bytes, range.start).unwrap();
        Vdso::parse(range.start, bytes).unwrap()
    }

    #[test]
    fn only_clock_symbols_are_redirected_to_the_stub() {
        let vdso = own();
        let stub = Stub::asking(vdso.clock_gettime().unwrap());
        let base = 0x7000_0000;
        let copy = Vdso::parse(base, vdso.redirected(base, &stub)).unwrap();
        assert_eq!(copy.symbols.len(), vdso.symbols.len());
        let mut clocks = 0;
        for (redirected, real) in copy.symbols.iter().zip(&vdso.symbols) {
            let leads_to = base.wrapping_add(redirected.value);
            let is_clock = ["clock_gettime", "gettimeofday", "time"].map(|name| real.name.ends_with(name));
            if is_clock.contains(&true) {
                clocks += 1;
                assert!(leads_to >= base + vdso.bytes.len() as u64, "{}", real.name);
                assert!(leads_to < base + (vdso.bytes.len() + stub.code.len()) as u64, "{}", real.name);
            } else {
                assert_eq!(leads_to, vdso.address + real.value, "{}", real.name);
            }
        }
        assert!(clocks >= 3 && copy.clock_gettime().is_some());
    }

    #[test]
    fn invalid_vdso_is_rejected() {
        assert!(Vdso::parse(0, b"\x7fELF".to_vec()).is_none());
        assert!(Vdso::parse(0, vec![0; 8192]).is_none());
        let whole = own().bytes;
        for length in (0..whole.len()).step_by(7) {
            // Parsing an incomplete image may succeed, but must not panic.
            let _ = Vdso::parse(0, whole[..length].to_vec());
        }
    }
}
