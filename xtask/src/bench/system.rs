//! What the system says about the machine and about processes.

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use anyhow::Context;

use super::report::median;

/// What processor time is counted in (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);

/// Hardware, kernel and compiler: figures mean nothing without them.
pub(crate) fn machine(root: &Path) -> String {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let (processors, memory) = (read("/proc/cpuinfo"), read("/proc/meminfo"));
    let processor = field(&processors, "model name").unwrap_or("unknown processor");
    let cores = thread::available_parallelism().map_or(0, usize::from);
    let gibibytes = field(&memory, "MemTotal").and_then(bytes).unwrap_or(0) as f64 / (1_u64 << 30) as f64;
    let kernel = read("/proc/sys/kernel/osrelease");
    let rustc = version(Command::new("rustc").arg("--version").current_dir(root));
    let rustc = rustc.unwrap_or_else(|| "unknown compiler".to_owned());
    format!("{processor}, {cores} cores, {gibibytes:.1} GiB, Linux {}; {rustc}", kernel.trim())
}

/// The first line that a command prints, if it exists and succeeds.
pub(crate) fn version(command: &mut Command) -> Option<String> {
    Some(crate::bounded::printed(command).ok()?.lines().next()?.trim().to_owned())
}

/// Memory of a process in bytes: `RssAnon` without pages of files, `VmRSS` with them, `VmHWM` the peak of that.
pub(crate) fn memory(process: u32, name: &str) -> anyhow::Result<u64> {
    let path = format!("/proc/{process}/status");
    let status = fs::read_to_string(&path).with_context(|| path.clone())?;
    field(&status, name).and_then(bytes).with_context(|| format!("{path} has no {name}"))
}

/// By what share memory has grown from the second fifth of its samples to the last one. The first fifth does not count:
/// until then buffers and logs reach their size. Not a number with too few samples.
pub(crate) fn growth(samples: &[f64]) -> f64 {
    let fifth = |at: usize| median(&samples[samples.len() * at / 5..samples.len() * (at + 1) / 5]);
    fifth(4) / fifth(1) - 1.0
}

/// Processor time of all children that have ended and were waited for, to a hundredth of a second.
pub(crate) fn processor_time_of_children() -> anyhow::Result<Duration> {
    let statistics = fs::read_to_string("/proc/self/stat")?;
    children_ticks(&statistics).map(|ticks| TICK * ticks).context("/proc/self/stat has no cutime and cstime")
}

/// The fields are counted from the name of the program, which may hold anything but ends with the last parenthesis.
fn children_ticks(statistics: &str) -> Option<u32> {
    let (_, fields) = statistics.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(13);
    Some(fields.next()?.parse::<u32>().ok()? + fields.next()?.parse::<u32>().ok()?)
}

/// The value of the first `NAME : VALUE` line of a file in `/proc`.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(found, _)| found.trim() == name).map(|(_, value)| value.trim())
}

/// `9 kB` as 9216.
fn bytes(text: &str) -> Option<u64> {
    text.strip_suffix("kB")?.trim().parse().ok().map(|kibibytes: u64| kibibytes << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_proc_are_found() {
        let status = "Name:\tnode\nVmRSS:\t    9 kB\nmodel name\t: AMD EPYC\nmodel name\t: other\n";
        assert_eq!(field(status, "VmRSS").and_then(bytes), Some(9 << 10));
        assert_eq!((field(status, "model name"), field(status, "Vm")), (Some("AMD EPYC"), None));
        assert!(memory(std::process::id(), "RssAnon").unwrap() > 0);
    }

    #[test]
    fn time_of_children_is_found_whatever_the_program_is_called() {
        let statistics = "7 (a) b (c) S 1 7 7 0 -1 4194560 100 200 0 0 11 12 13 14 20 0 1 0 5 6 7";
        assert_eq!(children_ticks(statistics), Some(13 + 14));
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
