//! What the system says about the machine and about processes.

use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::Context;
use procfs::process::{Process, Status};
use procfs::{CpuInfo, Current, Meminfo};

use super::report::median;

/// Hardware, kernel, compiler and commit: figures mean nothing without them.
pub(crate) fn machine(root: &Path) -> String {
    let processors = CpuInfo::current().ok();
    let processor = processors.as_ref().and_then(|all| all.model_name(0)).unwrap_or("unknown processor");
    let cores = thread::available_parallelism().map_or(0, usize::from);
    let gibibytes = Meminfo::current().map_or(0, |memory| memory.mem_total) as f64 / (1_u64 << 30) as f64;
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let rustc = version(Command::new("rustc").arg("--version").current_dir(root));
    let rustc = rustc.unwrap_or_else(|| "unknown compiler".to_owned());
    let commit = version(Command::new("git").args(["rev-parse", "--short=8", "HEAD"]).current_dir(root));
    let commit = commit.map(|commit| format!("; commit `{commit}`")).unwrap_or_default();
    format!("{processor}, {cores} cores, {gibibytes:.1} GiB, Linux {}; {rustc}{commit}", kernel.trim())
}

/// What a process has used, and its exit code.
pub(crate) struct Usage {
    pub(crate) seconds: f64,
    pub(crate) bytes: f64,
    pub(crate) code: i32,
}

/// Runs a command without its output.
#[allow(
    unsafe_code,
    reason = "only `wait4` gives the peak memory of a short process, and it has no safe wrapper"
)]
pub(crate) fn usage(command: &mut Command) -> anyhow::Result<Usage> {
    let pid = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?.id().cast_signed();

    let mut status = 0;
    // SAFETY: all zeroes is a `rusage`.
    let mut used: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: both outlive the call.
    let waited = unsafe { libc::wait4(pid, &raw mut status, 0, &raw mut used) };
    anyhow::ensure!(waited == pid && libc::WIFEXITED(status), "{command:?} was killed");

    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    Ok(Usage {
        seconds: seconds(used.ru_utime) + seconds(used.ru_stime),
        bytes: used.ru_maxrss as f64 * 1024.0,
        code: libc::WEXITSTATUS(status),
    })
}

/// The first line that a command prints, if it exists and succeeds.
pub(crate) fn version(command: &mut Command) -> Option<String> {
    Some(xtask::bounded::printed(command).ok()?.lines().next()?.trim().to_owned())
}

/// Memory of a process in bytes: `rssanon` without pages of files, `vmrss` with them, `vmhwm` the peak of that.
pub(crate) fn memory(process: u32, kibibytes: fn(Status) -> Option<u64>) -> anyhow::Result<u64> {
    let status = Process::new(process.cast_signed())?.status()?;
    Ok(kibibytes(status).with_context(|| format!("process {process} has ended"))? << 10)
}

/// By what share memory has grown from the second fifth of its samples to the last one. The first fifth does not count:
/// until then buffers and logs reach their size. Not a number with too few samples.
pub(crate) fn growth(samples: &[f64]) -> f64 {
    let fifth = |at: usize| median(&samples[samples.len() * at / 5..samples.len() * (at + 1) / 5]);
    fifth(4) / fifth(1) - 1.0
}

/// Processor time of all children that have ended and were waited for, to a hundredth of a second.
pub(crate) fn processor_time_of_children() -> anyhow::Result<Duration> {
    let stat = Process::myself()?.stat()?;
    Ok(Duration::from_secs_f64((stat.cutime + stat.cstime) as f64 / procfs::ticks_per_second() as f64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_in_bytes() {
        let used = std::hint::black_box(vec![1_u8; 8 << 20]);
        assert!(memory(std::process::id(), |status| status.rssanon).unwrap() > used.len() as u64 / 2);
    }

    #[test]
    fn memory_grows_only_if_it_does_after_the_first_fifth() {
        let growth =
            |bytes: fn(u32) -> u32| growth(&(0..100).map(|at| f64::from(bytes(at))).collect::<Vec<_>>());
        assert!(growth(|at| 50 + at % 7).abs() < 0.1, "it wavers");
        assert!(growth(|at| 50 + at) > 0.2, "it is slowly lost");
        assert_eq!(growth(|at| at.min(20)), 0.0);
        assert!(super::growth(&[]).is_nan());
    }
}
