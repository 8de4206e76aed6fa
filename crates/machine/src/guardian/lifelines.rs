//! Makes the kernel kill the process groups below this process when it dies, also by `SIGKILL`.
//!
//! A *lifeline* is a pair of sockets that only this process holds. Each is set up for signal-driven I/O, with a process group as its
//! owner and `SIGKILL` as its signal (`F_SETOWN` and `F_SETSIG` in `fcntl(2)`). Whichever the kernel closes first, the other reports the
//! hangup. That needs no privilege and no namespace, and the kernel refers to the group itself, not to a number that may be reused.
//!
//! Limit: a process that has begun a group of its own since the last search has no lifeline; [`super::leftovers`] ends it.

#![allow(unsafe_code, reason = "signal-driven I/O has no safe wrapper")]

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use rustix::io::{Errno, fcntl_dupfd_cloexec};
use rustix::process::{
    Pid, Resource, Rlimit, getpgid, getpgrp, getrlimit, setrlimit, test_kill_process_group,
};

use crate::procfs::{self, Identity, own_pid};

/// `F_SETSIG` of `asm-generic/fcntl.h`.
const SET_SIGNAL: libc::c_int = 10;
/// The shortest and the longest time between two searches for new groups.
pub(super) const SHORTEST_INTERVAL: Duration = Duration::from_millis(250);
const LONGEST_INTERVAL: Duration = Duration::from_secs(2);
/// Within these, searches take one in so many parts of the time.
const TIME_PARTS: u32 = 200;
/// The usual soft limit of descriptors.
const USUAL_DESCRIPTORS: u64 = 1024;

/// Dropping it kills the groups.
pub(super) struct Lifelines {
    of_groups: HashMap<Pid, [OwnedFd; 2]>,
    next_search: Instant,
}

impl Lifelines {
    pub(super) fn new() -> Self {
        Self { of_groups: HashMap::new(), next_search: Instant::now() + SHORTEST_INTERVAL }
    }

    /// Adds the group that a new child leads. It has not been waited for, so the number is still its own.
    pub(super) fn add_child(&mut self, child: Pid) {
        self.add(child, || true);
    }

    /// Adds the groups of all descendants, and forgets those that have no process any more.
    pub(super) fn search_if_due(&mut self) {
        let began = Instant::now();
        if began < self.next_search {
            return;
        }

        self.of_groups.retain(|group, _| test_kill_process_group(*group) != Err(Errno::SRCH));
        self.add_groups_of(&procfs::descendants(own_pid()));

        let interval = (began.elapsed() * TIME_PARTS).clamp(SHORTEST_INTERVAL, LONGEST_INTERVAL);
        self.next_search = Instant::now() + interval;
    }

    pub(super) fn add_groups_of(&mut self, descendants: &BTreeSet<Identity>) {
        for process in descendants {
            let Some(group) = group_of(process).filter(|group| !self.of_groups.contains_key(group)) else {
                continue;
            };

            // A process can join any group of its session.
            let leader = procfs::identity(group.as_raw_pid());
            if group != getpgrp() && leader.is_none_or(|leader| descendants.contains(&leader)) {
                self.add(group, || group_of(process) == Some(group) && process.exists());
            }
        }
    }

    /// A group that gets no lifeline is left to the next search, or to the next command.
    fn add(&mut self, group: Pid, is_still_meant: impl Fn() -> bool) {
        let Ok(ends) = open_pair() else { return };
        let is_aimed = ends.iter().all(|end| {
            control(end, libc::F_SETOWN, -group.as_raw_pid()) && control(end, SET_SIGNAL, libc::SIGKILL)
        });

        if is_aimed && is_still_meant() && ends.iter().all(|end| control(end, libc::F_SETFL, libc::O_ASYNC)) {
            self.of_groups.insert(group, ends);
        } else {
            // Closing them must send nothing.
            ends.iter().for_each(|end| _ = control(end, libc::F_SETFL, 0));
        }
    }
}

fn group_of(process: &Identity) -> Option<Pid> {
    getpgid(Some(Pid::from_raw(process.pid)?)).ok()
}

/// The descriptors get high numbers, if possible above the soft limit. So a server with hundreds of groups leaves this process the
/// others, and nodes still inherit the usual limit.
fn open_pair() -> io::Result<[OwnedFd; 2]> {
    let (one, other) = UnixStream::pair()?;
    let limit = getrlimit(Resource::Nofile);
    let lowest = limit.maximum.map_or(USUAL_DESCRIPTORS, |most| USUAL_DESCRIPTORS.min(most / 2));

    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    let [one, other] = [one, other].map(|end| fcntl_dupfd_cloexec(end, lowest as i32));
    setrlimit(Resource::Nofile, limit)?;
    Ok([one?, other?])
}

/// Returns whether it has succeeded.
fn control(socket: &OwnedFd, command: libc::c_int, number: libc::c_int) -> bool {
    // SAFETY: the descriptor is open, and the commands of this module take a number.
    unsafe { libc::fcntl(socket.as_raw_fd(), command, number) == 0 }
}
