//! A description of the machine, for the report.

use std::collections::BTreeMap;
use std::fs;

/// Kernel, processors, memory and system, as far as they can be read.
pub(crate) fn describe() -> BTreeMap<String, String> {
    let field = |path: &str, name: &str| {
        let text = fs::read_to_string(path).ok()?;
        let value = text.lines().find_map(|line| line.strip_prefix(name))?;
        Some(value.trim_matches([':', '=', ' ', '\t', '"']).to_owned())
    };
    let all = [
        ("kernel", field("/proc/sys/kernel/osrelease", "")),
        ("processor", field("/proc/cpuinfo", "model name")),
        ("processors", std::thread::available_parallelism().ok().map(|n| n.to_string())),
        ("memory", field("/proc/meminfo", "MemTotal")),
        ("system", field("/etc/os-release", "PRETTY_NAME")),
        ("load_average", field("/proc/loadavg", "")),
        ("uid", Some(rustix::process::getuid().as_raw().to_string())),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}
