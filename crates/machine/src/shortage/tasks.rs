//! Whether this process is about to run out of threads and processes. It shares their limits with its nodes and commands.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use procfs_core::{FromRead, LoadAverage};
use rustix::process::{Resource, getrlimit, getuid};

use crate::procfs;
use crate::resources::TaskLimits;

/// What a run needs to end in order.
const RESERVE: u64 = 8;

static OF_GROUPS: LazyLock<TaskLimits> = LazyLock::new(TaskLimits::find);
/// The count at the last measurement.
static REFUSALS: AtomicU64 = AtomicU64::new(u64::MAX);

pub(super) fn are_scarce() -> bool {
    let was_refused =
        OF_GROUPS.refusals().is_some_and(|count| count > REFUSALS.swap(count, Ordering::Relaxed));
    was_refused || OF_GROUPS.free().is_some_and(|free| free < RESERVE) || is_user_near_limit()
}

/// The name of the descendant with the most threads, and their number, if it has more than all others and this process together.
pub(super) fn largest_child() -> Option<(String, u64)> {
    let own = procfs::own_pid();
    let threads =
        |pid: i32| fs::metadata(format!("/proc/{pid}/task")).map_or(0, |task| task.nlink().saturating_sub(2));
    let others = procfs::descendants(own).into_iter().map(|process| process.pid).filter(|pid| *pid != own);
    let counts = Vec::from_iter(others.map(|pid| (threads(pid), pid)));

    let (most, pid) = *counts.iter().max()?;
    let all = threads(own) + counts.iter().map(|(count, _)| count).sum::<u64>();
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    (2 * most > all).then(|| (name.trim_end().to_owned(), most))
}

/// `RLIMIT_NPROC` counts all threads of the user, and does not hold for root (`getrlimit(2)`).
fn is_user_near_limit() -> bool {
    let user = getuid();
    let Some(limit) = getrlimit(Resource::Nproc).current.filter(|_| !user.is_root()) else { return false };
    let is_near = |tasks: u64| tasks + RESERVE > limit;

    // The first number is much cheaper, and usually far below the limit.
    of_machine().is_some_and(is_near) && is_near(of_user(user.as_raw()))
}

fn of_machine() -> Option<u64> {
    Some(LoadAverage::from_file("/proc/loadavg").ok()?.max.into())
}

/// The folder of a process's threads has two links, and one more for each (`proc_task_getattr` in `fs/proc/base.c`).
fn of_user(user: u32) -> u64 {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter(|entry| entry.file_name().as_encoded_bytes()[0].is_ascii_digit());

    let folders = processes.filter_map(|process| process.path().join("task").metadata().ok());
    folders.filter(|folder| folder.uid() == user).map(|folder| folder.nlink().saturating_sub(2)).sum()
}
