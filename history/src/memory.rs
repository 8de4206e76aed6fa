//! Ends the reading of a file before it uses up the memory.
//!
//! The size of a file says little: a compressed one grows a thousandfold, and repeated values are stored
//! once. So the memory of the process is measured while it reads. Without `/proc` there is no limit.

use std::fs;
use std::io::{self, BufRead, Read};
use std::path::Path;

/// The text between two measurements. A shorter file is never measured.
const STEP_BYTES: usize = 1 << 20;
/// Reading may take this fraction (1 / n) of the available memory. The check needs the rest.
const MEMORY_SHARE: u64 = 2;
/// The same for address space, of which a growing vector reserves up to twice its length.
const ADDRESS_SHARE: u64 = 3;

/// A text whose reads fail with [`io::ErrorKind::OutOfMemory`] when the process has grown too much.
pub(crate) struct MemoryGuard {
    input: Box<dyn BufRead>,
    unmeasured_bytes: usize,
    /// The limit of the resident memory, from the first measurement on.
    limit_bytes: Option<u64>,
}

impl MemoryGuard {
    pub(crate) fn new(input: Box<dyn BufRead>) -> Self {
        Self { input, unmeasured_bytes: 0, limit_bytes: None }
    }

    fn measure(&mut self) -> io::Result<()> {
        if self.unmeasured_bytes < STEP_BYTES {
            return Ok(());
        }

        let resident = own_bytes("VmRSS:").unwrap_or(0);
        let limit = *self.limit_bytes.get_or_insert_with(|| resident.saturating_add(allowance(resident)));
        if resident > limit {
            let reason = format!(
                "reading it takes more than {} MiB, which leaves too little memory for a check; split the \
                 history by key, or provide more memory (see `ulimit -v` and the limit of the container)",
                limit >> 20
            );
            return Err(io::Error::new(io::ErrorKind::OutOfMemory, reason));
        }

        self.unmeasured_bytes = 0;
        Ok(())
    }
}

impl Read for MemoryGuard {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.measure()?;
        let read = self.input.read(buffer)?;
        self.unmeasured_bytes += read;
        Ok(read)
    }
}

impl BufRead for MemoryGuard {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.measure()?;
        self.input.fill_buf()
    }

    fn consume(&mut self, bytes: usize) {
        self.unmeasured_bytes += bytes;
        self.input.consume(bytes);
    }
}

/// How much more memory this process and its children may use.
#[doc(hidden)]
pub fn spare_memory_bytes() -> u64 {
    allowance(own_bytes("VmRSS:").unwrap_or_default())
}

/// By how many bytes the process may grow.
fn allowance(resident_bytes: u64) -> u64 {
    let of_machine = number_after("/proc/meminfo", "MemAvailable:").map(|kib| kib << 10);
    let of_container = cgroup_limit().map(|limit| limit.saturating_sub(resident_bytes));
    let memory = of_machine.into_iter().chain(of_container).map(|bytes| bytes / MEMORY_SHARE);

    let unused = |(limit, usage)| {
        let limit = number_after("/proc/self/limits", limit)?;
        Some(limit.saturating_sub(own_bytes(usage)?) / ADDRESS_SHARE)
    };
    let limits = [("Max address space", "VmSize:"), ("Max data size", "VmData:")];

    memory.chain(limits.into_iter().filter_map(unused)).min().unwrap_or(u64::MAX)
}

/// The lowest memory limit of the control groups of this process and their parents, in bytes.
fn cgroup_limit() -> Option<u64> {
    let limit = |line: &str| {
        let (_hierarchy, rest) = line.split_once(':')?;
        let (controllers, group) = rest.split_once(":/")?;
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        let files = Path::new(group).ancestors().map(|group| Path::new(root).join(group).join(file));
        files.filter_map(|file| number_after(file, "")).min()
    };
    fs::read_to_string("/proc/self/cgroup").ok()?.lines().filter_map(limit).min()
}

fn own_bytes(label: &str) -> Option<u64> {
    number_after("/proc/self/status", label).map(|kib| kib << 10)
}

/// `None` also for `unlimited` and `max`.
fn number_after(file: impl AsRef<Path>, label: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(label))?;
    rest.split_whitespace().next()?.parse().ok()
}
