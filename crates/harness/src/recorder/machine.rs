//! Failures of the test machine that make nodes fail: a full disk, and the kernel's OOM killer. Each measurement includes
//! that of [`machine::shortage`].
//!
//! Only measurements are evidence. A node that says "No space left" on a disk with room has crashed, and so
//! has one that fails for another reason on a disk with little room.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use history::{Caveat, Clock, Nanos, NodeId, RunEvent};
use machine::guardian::{ExitClass, ExitStatus};
use parking_lot::Mutex;

const PERIOD: Duration = Duration::from_millis(50);
/// With less the disk is full, and the run ends.
const FULL: FreeSpace = FreeSpace { bytes: 16 << 20, inodes: 16 };
/// With less the disk is nearly full. Servers reserve whole segments; a refused one leaves the space free.
const NEARLY_FULL: FreeSpace = FreeSpace { bytes: 1 << 30, inodes: 1024 };
/// Enough for `run.json` and `verdict.json`.
const RESERVED_BYTES: u64 = 512 << 10;
/// The longest time between a measurement and the message or exit that it explains.
const DELAY: Nanos = Nanos::from_millis(2000);
/// Lines within this time before "No space left" are part of the same message.
const MESSAGE_TIME: Nanos = Nanos::from_millis(100);

#[derive(Debug, Clone, Copy)]
pub struct FreeSpace {
    bytes: u64,
    inodes: u64,
}

impl FreeSpace {
    const UNLIMITED: Self = Self { bytes: u64::MAX, inodes: u64::MAX };

    pub fn of(folder: &Path) -> Self {
        let Ok(disk) = rustix::fs::statvfs(folder) else { return Self::UNLIMITED };

        // A file system without a limit reports a total of 0.
        Self {
            bytes: if disk.f_blocks == 0 { u64::MAX } else { disk.f_bavail.saturating_mul(disk.f_frsize) },
            inodes: if disk.f_files == 0 { u64::MAX } else { disk.f_favail },
        }
    }

    pub fn is_full(self) -> bool {
        self.is_below(FULL)
    }

    fn is_below(self, limit: Self) -> bool {
        self.bytes < limit.bytes || self.inodes < limit.inodes
    }

    /// The measurement, and the fix.
    pub(crate) fn message(self, folder: &Path) -> String {
        let has_few_inodes = self.inodes < NEARLY_FULL.inodes;
        let inodes = if has_few_inodes { format!("{} inodes and ", self.inodes) } else { String::new() };
        let advice = "free some space or choose another store with --out";
        format!(
            "only {inodes}{} MiB are free on the disk of {}; {advice}",
            self.bytes >> 20,
            folder.display()
        )
    }
}

/// Holds an inode and some space until it is dropped, so that the evidence of a full disk can be stored.
pub(crate) fn reserve_space(run: &Path) -> std::io::Result<fs::File> {
    let file = tempfile::tempfile_in(run)?;
    rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, RESERVED_BYTES)?;
    Ok(file)
}

/// Measures the machine during a run.
pub(crate) struct Machine {
    store: PathBuf,
    clock: Clock,
    /// A file with the line `oom_kill COUNT`.
    oom_counter: PathBuf,
    evidence: Mutex<Evidence>,
}

impl Machine {
    /// Measures periodically, until the result is dropped.
    pub(crate) fn watch(run: &Path, clock: Clock) -> Arc<Self> {
        let store = run.parent().unwrap_or(run).to_owned();
        let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let oom_counter = oom_counter(&groups, Path::new("/sys/fs/cgroup"));
        let machine = Arc::new(Self { store, clock, oom_counter, evidence: Mutex::default() });

        let watched = Arc::downgrade(&machine);
        tokio::spawn(async move {
            while let Some(machine) = watched.upgrade() {
                machine.measure();
                tokio::time::sleep(PERIOD).await;
            }
        });
        machine
    }

    pub(crate) fn measure(&self) {
        machine::shortage::measure();

        let mut evidence = self.evidence.lock();
        evidence.add(self.clock.now(), FreeSpace::of(&self.store), oom_kills(&self.oom_counter));
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        self.evidence.lock().full.is_some()
    }

    /// Notes an event if it is a failure of nodes.
    pub(crate) fn observe(&self, event: &RunEvent) {
        use RunEvent::{Exited, ForbiddenLog, NotRecovered, RestartFailed};

        let node = match event {
            Exited { node, licensed: false, .. } | RestartFailed { node, .. } | ForbiddenLog { node, .. } => {
                Some(node.clone())
            }
            NotRecovered { .. } => None,
            _ => return,
        };
        let class = |status| ExitStatus::parse(status).map(ExitStatus::class);
        let is_kill = matches!(event, Exited { status, .. } if class(status) == Some(ExitClass::Killed));

        self.measure();
        self.evidence.lock().failures.push(Failure { time: event.time(), node, is_kill });
    }

    /// Notes when nodes said that their disk is full.
    pub(crate) fn set_no_space(&self, messages: Vec<(Nanos, NodeId)>) {
        self.evidence.lock().no_space = messages;
    }

    /// The failures that a lack of disk space has caused.
    pub(crate) fn disk_failures(&self) -> Vec<Caveat> {
        self.evidence.lock().disk_failures(&self.store)
    }

    pub(crate) fn memory_failures(&self) -> Vec<Caveat> {
        self.evidence.lock().memory_failures(&self.oom_counter)
    }
}

struct Failure {
    time: Nanos,
    /// `None` for the whole cluster.
    node: Option<NodeId>,
    is_kill: bool,
}

#[derive(Default)]
struct Evidence {
    last_measured: Nanos,
    /// The last time before the disk was full, and what was left afterwards.
    full: Option<(Nanos, FreeSpace)>,
    nearly_full: Vec<(Nanos, FreeSpace)>,
    oom_count: Option<u64>,
    /// The periods in which the count rose.
    oom_kills: Vec<(Nanos, Nanos)>,
    failures: Vec<Failure>,
    no_space: Vec<(Nanos, NodeId)>,
}

impl Evidence {
    fn add(&mut self, now: Nanos, free: FreeSpace, oom_count: Option<u64>) {
        if free.is_full() {
            self.full.get_or_insert((self.last_measured, free));
        }
        if free.is_below(NEARLY_FULL) {
            self.nearly_full.push((now, free));
        }
        if self.oom_count.is_some() && oom_count > self.oom_count {
            self.oom_kills.push((self.last_measured, now));
        }

        self.oom_count = oom_count.or(self.oom_count);
        self.last_measured = now;
    }

    fn disk_failures(&self, store: &Path) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if let Some((time, free)) = self.full {
            caveats.push(Caveat::MachineFailure { time, node: None, detail: free.message(store) });
        }

        let mut messages = Vec::from_iter(&self.no_space);
        messages.sort();
        let mut explained = Vec::new();
        for (logged, node) in messages {
            let time = logged.saturating_sub(MESSAGE_TIME);
            let follows = |failure: &Failure| {
                failure.time >= time && failure.node.as_ref().is_none_or(|failed| failed == node)
            };
            if explained.contains(&node) || !self.failures.iter().any(follows) {
                continue;
            }

            let mut measurements = self.nearly_full.iter();
            if let Some((_, free)) = measurements.find(|(at, _)| at.0.abs_diff(logged.0) <= DELAY.0) {
                let detail = format!("node {node} failed for lack of disk space: {}", free.message(store));
                caveats.push(Caveat::MachineFailure { time, node: Some(node.clone()), detail });
                explained.push(node);
            }
        }
        caveats
    }

    /// The kernel counts a kill before it sends the signal (`__oom_kill_process` in `mm/oom_kill.c`).
    fn memory_failures(&self, counter: &Path) -> Vec<Caveat> {
        let explained = |failure: &Failure| {
            let node = failure.node.clone().filter(|_| failure.is_kill)?;
            let is_cause = |(from, to): &&(Nanos, Nanos)| (*from..=*to + DELAY).contains(&failure.time);
            let (time, _) = *self.oom_kills.iter().find(is_cause)?;

            let detail = format!(
                "node {node} was killed when the test machine ran out of memory (`oom_kill` rose in {}); \
                 provide more memory, start fewer nodes or jobs, or look for a leak in the server",
                counter.display()
            );
            Some(Caveat::MachineFailure { time, node: Some(node), detail })
        };
        self.failures.iter().filter_map(explained).collect()
    }
}

/// The counter of this process's control group, which the nodes share, or else that of the whole machine.
fn oom_counter(groups: &str, mounts: &Path) -> PathBuf {
    let of_group = |line: &str| {
        let (hierarchy, group) = line.split_once(":/")?;
        match hierarchy.split_once(':')?.1 {
            "" => Some(mounts.join(group).join("memory.events")),
            "memory" => Some(mounts.join("memory").join(group).join("memory.oom_control")),
            _ => None,
        }
    };
    let counter = groups.lines().filter_map(of_group).find(|file| oom_kills(file).is_some());
    counter.unwrap_or_else(|| "/proc/vmstat".into())
}

fn oom_kills(counter: &Path) -> Option<u64> {
    fs::read_to_string(counter).ok()?.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files;

    const ROOMY: FreeSpace = FreeSpace::UNLIMITED;

    fn at(second: u64) -> Nanos {
        Nanos::from_millis(second * 1000)
    }

    /// From which millisecond on failures are not violations.
    fn starts(caveats: Vec<Caveat>) -> Vec<u64> {
        let start = |caveat| match caveat {
            Caveat::MachineFailure { time, .. } => time.0 / 1_000_000,
            other => panic!("{other:?}"),
        };
        caveats.into_iter().map(start).collect()
    }

    #[test]
    fn nearly_full_disk_explains_only_a_failure_after_a_message_about_it() {
        let tight = FreeSpace { bytes: 40 << 20, ..ROOMY };
        for (case, free, logged, (failed, node), expected) in [
            ("few bytes", tight, Some(10), (11, 1), &[9900][..]),
            ("few inodes", FreeSpace { inodes: 100, ..ROOMY }, Some(10), (11, 1), &[9900]),
            ("no inodes", FreeSpace { inodes: 0, ..ROOMY }, None, (11, 1), &[9000]),
            ("there is room", ROOMY, Some(10), (11, 1), &[]),
            ("there was room then", tight, Some(3), (4, 1), &[]),
            ("another cause", tight, None, (11, 1), &[]),
            ("an earlier failure", tight, Some(10), (9, 1), &[]),
            ("another node", tight, Some(10), (11, 2), &[]),
        ] {
            let mut evidence = Evidence::default();
            evidence.add(at(9), ROOMY, None);
            evidence.add(at(10), free, None);
            evidence.no_space.extend(logged.map(|second| (at(second), NodeId::numbered(1))));
            let node = Some(NodeId::numbered(node));
            evidence.failures.push(Failure { time: at(failed), node, is_kill: false });

            assert_eq!(starts(evidence.disk_failures(Path::new("store"))), expected, "{case}");
        }
    }

    #[test]
    fn kill_is_explained_only_if_the_kernel_has_counted_one() {
        for (groups, file) in [
            ("0::/ci/job\n", "ci/job/memory.events"),
            ("5:pids:/\n4:memory:/job\n0::/\n", "memory/job/memory.oom_control"),
        ] {
            for (count, status, expected) in [
                (4, ExitStatus::Signal(9), 1),
                (4, ExitStatus::Code(137), 1),
                (4, ExitStatus::Signal(11), 0),
                (3, ExitStatus::Signal(9), 0),
            ] {
                let mounts = tempfile::tempdir().unwrap();
                let file = mounts.path().join(file);
                files::write(&file, "oom_kill_disable 0\noom_kill 3\n").unwrap();
                let clock = Clock::start();
                let oom_counter = oom_counter(groups, mounts.path());
                let machine = Machine { store: file.clone(), clock, oom_counter, evidence: Mutex::default() };
                machine.measure();

                files::write(&file, &format!("oom_kill_disable 0\noom_kill {count}\n")).unwrap();
                let node = NodeId::numbered(1);
                let status = status.to_string();
                machine.observe(&RunEvent::Exited {
                    time: clock.now(),
                    node,
                    pid: 7,
                    status,
                    licensed: false,
                });

                assert_eq!(machine.memory_failures().len(), expected, "{groups}");
            }
        }
    }
}
