//! Ends the processes that have outlived a killed guardian, or the killed parent of a client program.
//!
//! Such a parent, the *keeper*, writes its own identity into its soft `RLIMIT_RTTIME`, which all its descendants inherit. The limit
//! concerns only real-time tasks, and the number means thousands of years. No file is involved, so this works without a writable home.
//!
//! Guarantees: a process is killed only if it has such a mark, that mark was made in this namespace of pids, and its keeper is certain
//! to have exited. Limit: nothing is marked under a finite limit.

#![allow(unsafe_code, reason = "reading the limit of another process has no safe wrapper")]

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fs, ptr, thread};

use rustix::io::Errno;
use rustix::process::{Pid, Resource, Rlimit, Signal, geteuid, getrlimit, setrlimit, test_kill_process};

use crate::procfs::{self, Identity, own_pid};

/// From the lowest bit on, a mark has the pid of the keeper (`PID_MAX_LIMIT`), the end of its start time, and the [`scope`].
const PID_BITS: u32 = 22;
const TIME_BITS: u32 = 14;
const SCOPE_BITS: u32 = 26;
/// The bit above these, which makes the number large.
const FLAG: u64 = 1 << (PID_BITS + TIME_BITS + SCOPE_BITS);
/// The limit of processes that are meant to outlive a run. No namespace has its scope.
const SPARED: u64 = u64::MAX - 1;
/// A leftover may fork while the others are killed, so the search is repeated at most so often.
const SEARCHES_LIMIT: usize = 100;
const PAUSE: Duration = Duration::from_millis(2);

/// Makes the calling process the keeper of the children that it starts from now on.
pub(super) fn mark_descendants() {
    let limit = getrlimit(Resource::Rttime);
    let mark = scope().zip(procfs::identity(own_pid())).map(|(scope, keeper)| mark_of(keeper, scope));

    if mark.is_some() && limit.current.is_none_or(|current| current >= FLAG) {
        // This fails only below a hard limit.
        let _ = setrlimit(Resource::Rttime, Rlimit { current: mark, ..limit });
    }
}

/// Lets all that a command starts outlive the run, also a daemon that this process adopts.
pub fn spare_descendants(command: &mut Command) {
    let limit = getrlimit(Resource::Rttime);
    if limit.current.is_some_and(|current| current < FLAG) {
        return;
    }

    let mark = move || {
        // This fails only below a hard limit.
        let _ = setrlimit(Resource::Rttime, Rlimit { current: Some(SPARED), ..limit });
        Ok(())
    };
    // SAFETY: the closure makes one system call, and allocates nothing.
    unsafe { command.pre_exec(mark) };
}

pub(super) fn is_spared(pid: i32) -> bool {
    limit_of(pid) == Some(SPARED)
}

/// Kills what killed runs have left behind, as far as the caller may.
pub fn end_leftovers() {
    let Some(scope) = scope() else { return };

    for _ in 0..SEARCHES_LIMIT {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let leftovers = pids.filter_map(|pid| leftover(pid, scope));

        if leftovers.filter(|process| process.signal(Signal::KILL)).count() == 0 {
            return;
        }
        thread::sleep(PAUSE);
    }
}

fn leftover(pid: i32, scope: u64) -> Option<Identity> {
    let mark = limit_of(pid).filter(|mark| pid != own_pid() && has_lost_keeper(*mark, scope))?;

    // The pid may have been reused since the limit was read.
    let process = procfs::identity(pid).filter(Identity::is_alive)?;
    let is_in_container = procfs::status(pid)?.nspid.is_some_and(|pids| pids.len() > 1);
    (!is_in_container && limit_of(pid) == Some(mark)).then_some(process)
}

fn has_lost_keeper(mark: u64, scope: u64) -> bool {
    let keeper = Pid::from_raw(low_bits(mark, PID_BITS) as i32);
    let Some(keeper) = keeper.filter(|_| mark >> (PID_BITS + TIME_BITS) == scope) else { return false };

    match procfs::stat(keeper.as_raw_pid()) {
        Some(stat) => {
            let present = Identity { pid: stat.pid, start_time: stat.starttime };
            mark_of(present, scope) != mark || stat.state == 'Z'
        }
        // A living process can be hidden, or descriptors can be short.
        None => test_kill_process(keeper) == Err(Errno::SRCH),
    }
}

fn mark_of(keeper: Identity, scope: u64) -> u64 {
    (((scope << TIME_BITS) | low_bits(keeper.start_time, TIME_BITS)) << PID_BITS) | keeper.pid as u64
}

/// The upper bits of a mark. They stand for the namespaces on which pids and start times depend. `None` if `/proc` shows other pids.
fn scope() -> Option<u64> {
    if fs::read_link("/proc/self").ok()? != Path::new(&own_pid().to_string()) {
        return None;
    }

    let inode = |name: &str| fs::metadata(format!("/proc/self/ns/{name}")).map_or(0, |file| file.ino());
    let checksum = crc32fast::hash(&["pid", "time"].map(|name| inode(name).to_le_bytes()).concat());
    Some((1 << SCOPE_BITS) | low_bits(checksum.into(), SCOPE_BITS))
}

fn low_bits(number: u64, bits: u32) -> u64 {
    number & ((1 << bits) - 1)
}

/// Every command asks this of every process, and the call is much cheaper than the file.
fn limit_of(pid: i32) -> Option<u64> {
    let mut limit = libc::rlimit64 { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call sets nothing, and writes one structure of this type.
    if unsafe { libc::prlimit64(pid, libc::RLIMIT_RTTIME, ptr::null(), &raw mut limit) } == 0 {
        return Some(limit.rlim_cur);
    }

    // In a container, root lacks the capability to ask about another account.
    geteuid().is_root().then(|| procfs::limit(pid, |limits| limits.max_realtime_timeout)?.current)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeper_is_lost_only_if_its_pid_in_this_namespace_is_free_or_reused() {
        let scope = scope().unwrap();
        let own = procfs::identity(own_pid()).unwrap();
        let earlier = Identity { start_time: own.start_time + 1, ..own };

        let mut child = Command::new("true").spawn().unwrap();
        let exited = procfs::identity(child.id().cast_signed()).unwrap();
        child.wait().unwrap();

        assert!(!has_lost_keeper(mark_of(own, scope), scope));
        assert!(has_lost_keeper(mark_of(earlier, scope), scope));
        assert!(has_lost_keeper(mark_of(exited, scope), scope));
        assert!(!has_lost_keeper(mark_of(exited, scope ^ 1), scope));
        assert!([0, 200_000, SPARED, u64::MAX].iter().all(|limit| !has_lost_keeper(*limit, scope)));
    }
}
