//! Reads the counters of the scheduler. An ordinary user may read all of them, also in a container.
//!
//! `/proc/pressure/cpu` does not say who has waited for whom, so it is not used.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rustix::thread::gettid;

use super::loss::{Sample, Thread};
use crate::procfs::{cpu_time, descendants, own_pid};
use crate::resources::Resources;

/// False without `CONFIG_SCHED_INFO`, and in sandboxes that imitate `/proc`.
pub(super) fn exist() -> bool {
    thread(Path::new("/proc/self")).is_some() && !Resources::read().cpus.is_empty()
}

/// Nodes in PID namespaces are descendants like any other, and orphans stay below their guardian.
pub(super) fn read() -> Sample {
    let mut sample = Sample { cpus: Resources::read().cpus, ..Sample::default() };

    let others = descendants(own_pid()).into_iter().map(|process| process.pid);
    for pid in others.chain([own_pid()]) {
        sample.used += cpu_time(pid).unwrap_or_default();

        let is_of_harness = pid == own_pid();
        let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
        sample.threads.extend(tasks.filter_map(|task| {
            let id: i32 = task.file_name().to_str()?.parse().ok()?;
            Some((id, Thread { is_of_harness, ..thread(&task.path())? }))
        }));
    }

    // The system does not wait for this measurement.
    sample.threads.remove(&gettid().as_raw_nonzero().get());
    sample
}

/// The three numbers of `schedstat` (`Documentation/scheduler/sched-stats.rst`). The wait includes the time in which a cgroup
/// was throttled.
fn thread(task: &Path) -> Option<Thread> {
    let statistics = fs::read_to_string(task.join("schedstat")).ok()?;
    let mut numbers = statistics.split_whitespace().map_while(|number| number.parse().ok());
    Some(Thread {
        ran: Duration::from_nanos(numbers.next()?),
        waited: Duration::from_nanos(numbers.next()?),
        slices: numbers.next()?,
        is_of_harness: false,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn thread_is_read_only_if_it_has_all_three_numbers(numbers in any::<[u64; 3]>(), count in 0..=3_usize) {
            let task = tempfile::tempdir().unwrap();
            let words = numbers.map(|number| number.to_string());
            fs::write(task.path().join("schedstat"), words[..count].join(" ") + "\n").unwrap();

            let read = thread(task.path()).map(|one| [one.ran.as_nanos(), one.waited.as_nanos(), one.slices.into()]);
            prop_assert_eq!(read, (count == 3).then(|| numbers.map(u128::from)));
        }
    }
}
