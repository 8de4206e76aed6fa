//! The code of a traced process, through `/proc/PID/mem`. The process need not be stopped, and its file does not change.
//!
//! From Linux 7.1 on, the default is that a write succeeds only while the writer traces the very task in that path, and that task still
//! has this memory (`proc_mem_foll_force` in `fs/proc/base.c`). So the file is opened again when its task has exited or was left.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;

use rustix::process::Pid;

use crate::procfs::{self, CodeMapping};

/// `int3`.
const BREAKPOINT: u8 = 0xcc;
const PAGE_BYTES: u64 = 4096;

/// The offset of a site in the program, and its own byte.
type Site = (u64, u8);

pub(super) struct Memory {
    process: Pid,
    /// The task in the path of the file.
    task: i32,
    file: File,
    mappings: Vec<CodeMapping>,
}

impl Memory {
    pub(super) fn open(process: Pid) -> io::Result<Self> {
        let task = procfs::live_task(process.as_raw_pid());
        Ok(Self { process, task, file: open_memory(task)?, mappings: procfs::code_of_program(task)? })
    }

    /// That of a forked child.
    pub(super) fn inherited_by(&self, process: Pid) -> io::Result<Self> {
        let task = process.as_raw_pid();
        Ok(Self { process, task, file: open_memory(task)?, mappings: self.mappings.clone() })
    }

    pub(super) fn offset_of(&self, address: u64) -> Option<u64> {
        let mapping = self.mappings.iter().find(|mapping| mapping.addresses.contains(&address))?;
        Some(address - mapping.addresses.start + mapping.offset)
    }

    fn address_of(&self, offset: u64) -> Option<u64> {
        self.mappings.iter().find_map(|mapping| {
            let address = offset.checked_sub(mapping.offset)? + mapping.addresses.start;
            mapping.addresses.contains(&address).then_some(address)
        })
    }

    /// Writes the byte that is there, because a kernel may forbid changes of code (`proc_mem.force_override`).
    pub(super) fn try_writing(&mut self, (offset, _): Site) -> io::Result<()> {
        let address = self.address_of(offset).ok_or_else(|| io::Error::other("its code is not mapped"))?;
        let mut byte = [0];
        self.file.read_exact_at(&mut byte, address)?;
        self.write(&byte, address)
    }

    pub(super) fn plant(&mut self, sites: &[Site]) -> io::Result<()> {
        self.change(sites, |_| BREAKPOINT)
    }

    pub(super) fn restore(&mut self, sites: &[Site]) -> io::Result<()> {
        self.change(sites, |own| own)
    }

    /// The sites are in ascending order. Those of one page take one read and at most one write.
    fn change(&mut self, sites: &[Site], wanted: fn(u8) -> u8) -> io::Result<()> {
        let mut buffer = [0; PAGE_BYTES as usize];
        for page in sites.chunk_by(|one, next| one.0 / PAGE_BYTES == next.0 / PAGE_BYTES) {
            let first = page[0].0;
            let Some(address) = self.address_of(first) else { continue };

            let code = &mut buffer[..=(page[page.len() - 1].0 - first) as usize];
            self.file.read_exact_at(code, address)?;

            let mut is_changed = false;
            for &(offset, own) in page {
                // Any other byte was written by the program itself, or by a probe of the kernel.
                let byte = &mut code[(offset - first) as usize];
                if [own, BREAKPOINT].contains(byte) {
                    is_changed |= std::mem::replace(byte, wanted(own)) != wanted(own);
                }
            }
            if is_changed {
                self.write(code, address)?;
            }
        }
        Ok(())
    }

    fn write(&mut self, code: &[u8], address: u64) -> io::Result<()> {
        let may_write = |task: &i32| procfs::is_traced_here(*task) && !procfs::is_ending(*task);

        loop {
            let refusal = match self.file.write_all_at(code, address) {
                Err(error) if error.raw_os_error() == Some(libc::EIO) && !may_write(&self.task) => error,
                written => return written,
            };
            let task = procfs::tasks(self.process.as_raw_pid()).into_iter().find(may_write).ok_or(refusal)?;

            let file = match open_memory(task) {
                Err(_) if procfs::is_ending(task) => continue,
                opened => opened?,
            };

            // This fails if the process has executed another program meanwhile, to which the new file would belong.
            self.file.read_exact_at(&mut [0], address)?;
            (self.task, self.file) = (task, file);
        }
    }
}

fn open_memory(task: i32) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open(format!("/proc/{task}/mem"))
}
