//! Gives a process the clocks of its node before the first instruction of its program.
//!
//! The process maps the stub and two pages of the node's file. Its vDSO is then edited from here, which gives it a private
//! copy of these pages, as for a breakpoint. Children inherit all this until they execute a program themselves.

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::process::Pid;

use super::filter::Filter;
use super::stub::Stub;
use super::vdso::Vdso;
use crate::clock::page::{PAGE_BYTES, ReportPage};
use crate::guardian::Context;
use crate::procfs;
use crate::tracer::borrowed::Borrowed;
use crate::tracer::trace::{self, Stop};

const READ: u64 = libc::PROT_READ as u64;
const READ_WRITE: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;
const READ_EXECUTE: u64 = (libc::PROT_READ | libc::PROT_EXEC) as u64;
const PAGE: u64 = PAGE_BYTES as u64;

/// Where a program has its clocks.
#[derive(Debug)]
pub(super) struct Substitute {
    pub(super) page: ReportPage,
    pub(super) vdso: Range<u64>,
    /// The address of a system call instruction.
    pub(super) instruction: u64,
}

/// Takes a process at [`Stop::Exec`], and leaves it stopped. It needs a `filter` unless it has inherited one.
///
/// # Errors
/// The failed step, and its error.
pub(super) fn substitute(
    pid: Pid,
    clock: &Path,
    page: ReportPage,
    filter: Option<&Filter>,
) -> Result<Substitute, String> {
    // Before the end of its `execve` the kernel would write the result of that call into the registers.
    match trace::finish_call(pid).and_then(|()| trace::next_stop(pid)).context("it cannot be traced")? {
        Stop::Syscall => {}
        other => return Err(format!("it stopped for {other:?} in its execve")),
    }

    let memory = OpenOptions::new().read(true).write(true).open(format!("/proc/{pid}/mem"));
    let memory = memory.context("its memory cannot be opened")?;
    let range = procfs::vdso(pid.as_raw_pid()).ok_or("it has no vDSO; is the kernel started with vdso=0?")?;
    let mut image = vec![0; (range.end - range.start) as usize];
    memory.read_exact_at(&mut image, range.start).context("its vDSO cannot be read")?;

    let vdso =
        Vdso::parse(range.start, image).ok_or("its vDSO is not understood; is it a 32-bit program?")?;
    let stub = Stub::asking(vdso.clock_gettime().ok_or("its vDSO has no clock_gettime")?);
    let instruction = vdso.syscall_instruction().ok_or("its vDSO never enters the kernel")?;

    let prepare = |process: &mut Borrowed| {
        let file = open(process, &memory, clock).context("it cannot open the file of the clocks")?;
        let mapped = map(process, &memory, &stub, file, page);
        let stub_address =
            process.call(libc::SYS_close, &[file]).and(mapped).context("it cannot map the stub")?;

        let installed = filter.map_or(Ok(()), |filter| filter.install(process, &memory));
        installed.context("it cannot get a seccomp filter").map(|()| stub_address)
    };
    let stub_address = Borrowed::with(pid, instruction, prepare).context("it cannot be traced")??;

    let image = vdso.redirected(&stub, stub_address).ok_or("its vDSO has no room for three jumps")?;
    memory.write_all_at(&image, range.start).context("its vDSO cannot be changed")?;
    Ok(Substitute { page, vdso: range, instruction })
}

fn open(process: &mut Borrowed, memory: &File, clock: &Path) -> io::Result<u64> {
    let path = [clock.as_os_str().as_bytes(), &[0]].concat();
    let address = process.scratch(path.len());
    memory.write_all_at(&path, address)?;

    let flags = (libc::O_RDWR | libc::O_CLOEXEC) as u64;
    process.call(libc::SYS_openat, &[libc::AT_FDCWD as u64, address, flags])
}

/// Maps the stub, and the two pages of the file after it. Returns its address.
fn map(process: &mut Borrowed, memory: &File, stub: &Stub, file: u64, page: ReportPage) -> io::Result<u64> {
    const NO_FILE: u64 = u64::MAX;
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let shared = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;

    let address = process.call(libc::SYS_mmap, &[0, 3 * PAGE, READ_EXECUTE, private, NO_FILE, 0])?;
    memory.write_all_at(&stub.code, address)?;

    process.call(libc::SYS_mmap, &[address + PAGE, PAGE, READ, shared, file, 0])?;
    process
        .call(libc::SYS_mmap, &[address + 2 * PAGE, PAGE, READ_WRITE, shared, file, page.offset() as u64])?;
    Ok(address)
}
