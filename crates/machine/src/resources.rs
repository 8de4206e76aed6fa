//! The CPUs, memory and tasks that this process may use, and how much of them is in use.
//!
//! The machine and each control group above the process have limits of their own, and all of them hold. Every file is readable
//! without rights. One that is missing sets no limit. The files are described in `proc_stat(5)`, and in the kernel's
//! `admin-guide/cgroup-v2.rst`, `admin-guide/cgroup-v1/memory.rst` and `scheduler/sched-bwc.rst`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::param::{clock_ticks_per_second, page_size};
use rustix::thread::{CpuSet, sched_getaffinity};

use crate::procfs;

/// What is available to this process at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Resources {
    pub cpus: Vec<CpuLimit>,
    /// It includes the page cache that the kernel can reclaim.
    pub free_memory_bytes: Option<u64>,
    /// How many more processes and threads may exist.
    pub free_tasks: Option<u64>,
}

/// The CPUs on which this process may run, or the quota of a control group.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CpuLimit {
    pub cpus: f64,
    pub counter: CpuCounter,
}

/// A sum of CPU time, since any moment in the past.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum CpuCounter {
    /// The kernel measures idle time, but only samples busy time, which misses short bursts.
    Idle(Duration),
    Used(Duration),
    Unknown,
}

impl CpuLimit {
    /// How many CPUs were busy on average since an earlier reading.
    pub fn busy_since(self, earlier: Self, elapsed: Duration) -> Option<f64> {
        let rate = |now: Duration, then| now.saturating_sub(then).div_duration_f64(elapsed);
        match (self.counter, earlier.counter) {
            (CpuCounter::Idle(now), CpuCounter::Idle(then)) => Some(self.cpus - rate(now, then)),
            (CpuCounter::Used(now), CpuCounter::Used(then)) => Some(rate(now, then)),
            _ => None,
        }
    }
}

/// What a process and its descendants use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TreeUsage {
    /// It includes that of the descendants that have ended.
    pub cpu_time: Duration,
    /// Shared pages count once for each process.
    pub memory_bytes: u64,
    pub tasks: u64,
}

impl TreeUsage {
    pub fn of(pid: i32) -> Self {
        let mut usage = Self::default();
        for stat in procfs::with_descendants(vec![pid]).iter().filter_map(|process| procfs::stat(process.pid))
        {
            usage.cpu_time += of_ticks(stat.utime + stat.stime + (stat.cutime + stat.cstime).cast_unsigned());
            usage.memory_bytes += stat.rss * page_size() as u64;
            usage.tasks += stat.num_threads.cast_unsigned();
        }
        usage
    }
}

impl Resources {
    pub fn read() -> Self {
        let allowed = sched_getaffinity(None).unwrap_or_default();
        let allowed = Vec::from_iter((0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu)));
        Self::below(Path::new("/"), &allowed)
    }

    /// The kernel keeps the `allowed` CPUs within the cpuset.
    fn below(root: &Path, allowed: &[usize]) -> Self {
        let groups = ControlGroups::below(root);

        let quotas = groups.of("cpu").into_iter().filter_map(|group| groups.quota(&group));
        let cpus = allowed_cpus(&text(root, "proc/stat"), allowed).into_iter().chain(quotas).collect();

        let of_machine =
            value(&text(root, "proc/meminfo"), "MemAvailable:").map(|kib| kib.saturating_mul(1024));
        let of_groups = groups.of("memory").into_iter().filter_map(|group| free_memory(&group));

        Self {
            cpus,
            free_memory_bytes: of_groups.chain(of_machine).min(),
            free_tasks: TaskLimits::of(&groups).free(),
        }
    }
}

/// The control groups that limit the threads and processes of this process.
pub(crate) struct TaskLimits {
    limited: Vec<PathBuf>,
    /// The files that count refusals.
    counters: Vec<PathBuf>,
}

impl TaskLimits {
    pub(crate) fn find() -> Self {
        Self::of(&ControlGroups::below(Path::new("/")))
    }

    fn of(groups: &ControlGroups) -> Self {
        let mut limited = groups.of("pids");
        let own = limited.iter().map(|group| group.join("pids.events")).find(|file| file.exists());
        limited.retain(|group| number(group, "pids.max").is_some());

        // A refusal counts in the group of the caller, or with newer kernels in the one whose limit was reached. `pids.events` of an
        // ancestor would then include the limits of other jobs.
        let local = limited.iter().map(|group| group.join("pids.events.local")).filter(|file| file.exists());
        let counters = own.into_iter().filter(|_| !limited.is_empty()).chain(local).collect();
        Self { limited, counters }
    }

    /// How many more may exist.
    pub(crate) fn free(&self) -> Option<u64> {
        self.limited.iter().filter_map(|group| free_tasks(group)).min()
    }

    /// A number that rises whenever a limit refuses one.
    pub(crate) fn refusals(&self) -> Option<u64> {
        self.counters.iter().map(|file| value(&fs::read_to_string(file).ok()?, "max")).sum()
    }
}

struct ControlGroups {
    mounts: PathBuf,
    /// The content of `/proc/self/cgroup`.
    list: String,
}

impl ControlGroups {
    fn below(root: &Path) -> Self {
        Self { mounts: root.join("sys/fs/cgroup"), list: text(root, "proc/self/cgroup") }
    }

    /// The folders of the process's group and its ancestors, in both versions. A container may see its own group at the mount
    /// point, and none of the folders below.
    fn of(&self, controller: &str) -> Vec<PathBuf> {
        let mut folders = Vec::new();
        for line in self.list.lines() {
            let Some((controllers, group)) = line.split_once(':').and_then(|(_, rest)| rest.split_once(":/"))
            else {
                continue;
            };
            let mount = match controllers {
                "" => self.mounts.clone(),
                _ if controllers.split(',').any(|name| name == controller) => self.mounts.join(controller),
                _ => continue,
            };
            folders.extend(Path::new(group).ancestors().map(|group| mount.join(group)));
        }
        folders
    }

    /// A group without a quota has `max` or -1 in its place.
    fn quota(&self, group: &Path) -> Option<CpuLimit> {
        let of_v2 = || {
            let text = text(group, "cpu.max");
            let (quota, period) = text.trim().split_once(' ')?;
            let used = value(&self::text(group, "cpu.stat"), "usage_usec").map(Duration::from_micros);
            Some((quota.parse().ok()?, period.parse().ok()?, used))
        };
        let of_v1 = || {
            let quota = number(group, "cpu.cfs_quota_us")?;
            let name = group.strip_prefix(self.mounts.join("cpu")).ok()?;
            let used = number(&self.mounts.join("cpuacct").join(name), "cpuacct.usage");
            Some((quota, number(group, "cpu.cfs_period_us")?, used.map(Duration::from_nanos)))
        };

        let (quota_us, period_us, used): (u64, u64, _) = of_v2().or_else(of_v1)?;
        let counter = used.map_or(CpuCounter::Unknown, CpuCounter::Used);
        (period_us > 0).then(|| CpuLimit { cpus: quota_us as f64 / period_us as f64, counter })
    }
}

/// The allowed CPUs in the text of `/proc/stat`.
fn allowed_cpus(stat: &str, allowed: &[usize]) -> Option<CpuLimit> {
    let parsed = |line: &str| {
        let mut fields = line.split_whitespace();
        let cpu: usize = fields.next()?.strip_prefix("cpu")?.parse().ok()?;
        let idle: u64 = fields.nth(3)?.parse().ok()?;
        let waiting_for_io: u64 = fields.next()?.parse().ok()?;
        Some((cpu, idle.saturating_add(waiting_for_io)))
    };
    let mut idle_ticks = Vec::from_iter(stat.lines().filter_map(parsed));

    // LXCFS shows only the CPUs of the container, and numbers them from 0.
    if !allowed.is_empty() && idle_ticks.len() > allowed.len() {
        idle_ticks.retain(|(cpu, _)| allowed.contains(cpu));
    }

    // gVisor shows only zeros.
    let idle = idle_ticks.iter().fold(0, |sum: u64, (_, ticks)| sum.saturating_add(*ticks));
    (idle > 0).then(|| CpuLimit { cpus: idle_ticks.len() as f64, counter: CpuCounter::Idle(of_ticks(idle)) })
}

fn free_memory(group: &Path) -> Option<u64> {
    let stat = text(group, "memory.stat");

    // Files in a tmpfs are on the lists of anonymous memory, so they do not count as reclaimable.
    let (used, reclaimable): (_, &[&str]) = match number(group, "memory.current") {
        Some(used) => (used, &["active_file", "inactive_file", "slab_reclaimable"]),
        None => (number(group, "memory.usage_in_bytes")?, &["total_active_file", "total_inactive_file"]),
    };
    let used = reclaimable.iter().filter_map(|key| value(&stat, key)).fold(used, u64::saturating_sub);

    let limits = ["memory.max", "memory.high", "memory.limit_in_bytes"].map(|file| number(group, file));
    let of_hidden_ancestors = value(&stat, "hierarchical_memory_limit");
    Some(limits.into_iter().flatten().chain(of_hidden_ancestors).min()?.saturating_sub(used))
}

fn free_tasks(group: &Path) -> Option<u64> {
    Some(number(group, "pids.max")?.saturating_sub(number(group, "pids.current")?))
}

fn of_ticks(ticks: u64) -> Duration {
    Duration::from_millis(ticks.saturating_mul(1000) / clock_ticks_per_second())
}

fn text(folder: &Path, file: &str) -> String {
    fs::read_to_string(folder.join(file)).unwrap_or_default()
}

fn number(folder: &Path, file: &str) -> Option<u64> {
    text(folder, file).trim().parse().ok()
}

/// The number that follows a key at the beginning of a line.
fn value(text: &str, key: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| (words.next()? == key).then(|| words.next()?.parse().ok())?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HOST: [(&str, &str); 2] = [
        ("proc/stat", "cpu  9 0 9 700 70\ncpu0 3 0 3 100 10\ncpu1 3 0 3 200 20\ncpu2 3 0 3 400 40\nctxt 5\n"),
        ("proc/meminfo", "MemTotal: 90 kB\nMemFree: 1 kB\nMemAvailable:   50 kB\n"),
    ];

    fn read(files: &[(&str, &str)], allowed: &[usize]) -> Resources {
        Resources::below(written(files).path(), allowed)
    }

    fn written(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let file = root.path().join(name.replace('@', "sys/fs/cgroup/"));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        root
    }

    fn idle(cpus: f64, ticks: u64) -> CpuLimit {
        CpuLimit { cpus, counter: CpuCounter::Idle(of_ticks(ticks)) }
    }

    fn used(cpus: f64, seconds: u64) -> CpuLimit {
        CpuLimit { cpus, counter: CpuCounter::Used(Duration::from_secs(seconds)) }
    }

    #[test]
    fn only_the_allowed_cpus_count() {
        assert_eq!(read(&HOST, &[0, 2]).cpus, [idle(2.0, 550)]);
        assert_eq!(read(&HOST, &[8, 9, 10]).cpus, [idle(3.0, 770)]);
        assert_eq!(read(&HOST, &[]).free_memory_bytes, Some(51_200));
    }

    #[test]
    fn machine_that_shows_nothing_has_no_limits() {
        assert_eq!(read(&[("proc/stat", "cpu  0 0 0 0 0\ncpu0 0 0 0 0 0\n")], &[0]), Resources::default());
    }

    #[test]
    fn limits_of_ancestors_hold_in_version_2() {
        let groups = [
            ("proc/self/cgroup", "0::/pod/job\n"),
            ("@pod/job/cpu.max", "max 100000\n"),
            ("@pod/job/memory.max", "max\n"),
            ("@pod/job/memory.current", "100\n"),
            ("@pod/job/pids.max", "max\n"),
            ("@pod/cpu.max", "150000 100000\n"),
            ("@pod/cpu.stat", "usage_usec 7000000\nuser_usec 1\n"),
            ("@pod/memory.max", "9000\n"),
            ("@pod/memory.high", "8000\n"),
            ("@pod/memory.current", "7000\n"),
            ("@pod/memory.stat", "file 5000\nshmem 2000\ninactive_file 2500\nactive_file 500\n"),
            ("@pod/pids.max", "100\n"),
            ("@pod/pids.current", "30\n"),
        ];

        let cpus = vec![idle(3.0, 770), used(1.5, 7)];
        let expected = Resources { cpus, free_memory_bytes: Some(4000), free_tasks: Some(70) };
        assert_eq!(read(&[&HOST[..], &groups].concat(), &[0, 1, 2]), expected);
    }

    #[test]
    fn refused_tasks_of_other_jobs_do_not_count() {
        let root = written(&[
            ("proc/self/cgroup", "0::/pod/job\n"),
            ("@pod/job/pids.max", "max\n"),
            ("@pod/job/pids.events", "max 1\n"),
            ("@pod/pids.max", "100\n"),
            ("@pod/pids.events", "max 700\n"),
            ("@pod/pids.events.local", "max 20\n"),
        ]);

        assert_eq!(TaskLimits::of(&ControlGroups::below(root.path())).refusals(), Some(21));
    }

    #[test]
    fn container_of_version_1_has_its_group_at_the_mount_point() {
        let groups = [
            ("proc/self/cgroup", "4:memory:/docker/c0\n3:cpuset:/\n2:cpu,cpuacct:/docker/c0\n0::/\n"),
            ("@cpu/cpu.cfs_quota_us", "50000\n"),
            ("@cpu/cpu.cfs_period_us", "100000\n"),
            ("@cpuacct/cpuacct.usage", "3000000000\n"),
            ("@memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("@memory/memory.usage_in_bytes", "7000\n"),
            (
                "@memory/memory.stat",
                "inactive_file 1\nhierarchical_memory_limit 8000\ntotal_inactive_file 2000\n",
            ),
        ];

        let expected =
            Resources { cpus: vec![used(0.5, 3)], free_memory_bytes: Some(3000), free_tasks: None };
        assert_eq!(read(&groups, &[0]), expected);
    }

    #[test]
    fn busy_cpus_follow_from_either_counter() {
        let elapsed = Duration::from_secs(2);
        let second = clock_ticks_per_second();

        assert_eq!(idle(2.0, 2 * second).busy_since(idle(2.0, second), elapsed), Some(1.5));
        assert_eq!(used(2.0, 4).busy_since(used(2.0, 3), elapsed), Some(0.5));
    }

    proptest! {
        #[test]
        fn value_is_that_of_the_whole_key(key in "[a-z_]{1,9}", wanted: u64, other: u64) {
            let text = format!("total_{key} {other}\n\n{key}_x {other}\n{key}  {wanted} kB\n");
            prop_assert_eq!(value(&text, &key), Some(wanted));
        }

        #[test]
        fn no_more_cpus_are_found_than_lines(stat in "(cpu[0-9]{0,2}( [0-9]{1,20}){0,7}\n){0,5}") {
            let found = allowed_cpus(&stat, &[0, 1]).map_or(0.0, |limit| limit.cpus);
            prop_assert!(found <= stat.lines().count() as f64);
        }
    }
}
