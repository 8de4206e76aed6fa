//! A server refuses to start while the pid in its pid file is in use, by whichever process. A sweep starts so many
//! processes that the kernel soon gives the recorded pids to others. Such a refusal says nothing about the state.
//!
//! A pid file alone excuses nothing: there has to be evidence that its pid was in use.

use std::fs;
use std::io;
use std::path::PathBuf;

use machine::disk::tree;
use machine::procfs;

use super::job::Job;

/// Linux never reuses lower pids (`RESERVED_PIDS`), so they are from a namespace of the server.
const LOWEST_REUSED_PID: i32 = 300;

/// The pids in the pid files of a state, before a start overwrites them.
pub(super) struct PidFiles {
    pids: Vec<i32>,
    was_one_alive: bool,
    last_pid: Option<i32>,
}

impl PidFiles {
    /// No node may run.
    pub(super) fn before_start(job: &Job<'_>) -> io::Result<Self> {
        let mut files = Vec::new();
        for node in &job.cluster.nodes {
            let data = job.cluster.stored_data(node);
            files.extend(tree::entries(&data)?.into_keys().map(|file| data.join(file)));
        }
        files.retain(|file| {
            file.extension().or(file.file_name()).is_some_and(|end| end == "pid") && file.is_file()
        });

        let pid_in = |file: PathBuf| fs::read_to_string(file).ok()?.split_whitespace().next()?.parse().ok();
        let pids =
            Vec::from_iter(files.into_iter().filter_map(pid_in).filter(|pid| *pid >= LOWEST_REUSED_PID));

        // A zombie has its pid too.
        let was_one_alive = pids.iter().any(|pid| procfs::identity(*pid).is_some());
        Ok(Self { pids, was_one_alive, last_pid: last_pid() })
    }

    /// Whether a process or thread had one of the pids at the start, or has got one since.
    pub(super) fn was_one_in_use(&self) -> bool {
        let given = self.last_pid.zip(last_pid());
        self.was_one_alive || given.is_some_and(|given| self.pids.iter().any(|pid| is_among(*pid, given)))
    }
}

/// The pid that the kernel gave out last; see `proc_loadavg(5)`.
fn last_pid() -> Option<i32> {
    fs::read_to_string("/proc/loadavg").ok()?.split_whitespace().last()?.parse().ok()
}

/// Pids rise until `pid_max`, and then begin again.
fn is_among(pid: i32, (after, until): (i32, i32)) -> bool {
    if after <= until { after < pid && pid <= until } else { after < pid || pid <= until }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pid_was_given_out_if_the_counter_has_passed_it() {
        assert_eq!(
            [400, 500, 501, 600, 601].map(|pid| is_among(pid, (500, 600))),
            [false, false, true, true, false]
        );
        assert_eq!(
            [400, 401, 32_000, 32_001].map(|pid| is_among(pid, (32_000, 400))),
            [true, false, false, true]
        );
    }
}
