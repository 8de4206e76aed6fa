//! Notices a server that exits behind a launch script or a supervisor, so that its node goes on.
//!
//! A server has exited when every process that held its listening socket has ended, and that socket is gone. So workers may come and
//! go below a master, and a server may fork or hand its socket to a successor.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use history::{Caveat, Nanos, NodeId, ServerExit};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::time::Instant;

use super::Processes;
use crate::EventSink;
use crate::guardian::{ExitClass, ExitStatus};
use crate::procfs::Identity;

const PERIOD: Duration = Duration::from_millis(100);
/// The most holders for which a watch spends descriptors.
const MOST_PINNED: usize = 4;

/// The sockets on which a node listens for clients, and the processes that hold them.
#[derive(Debug, Default)]
pub(super) struct Listeners {
    sockets: BTreeSet<u64>,
    holders: Vec<Identity>,
}

/// What is known of one start of a node.
struct Watch {
    main: Identity,
    listeners: Listeners,
    /// The main process and the holders, as they were at the last look.
    pinned: Option<Vec<OwnedFd>>,
    /// Whether a fault excused a failure at the last look. Its heal may come before the next one.
    was_tolerated: bool,
    /// It is not recorded yet, because the command of the node may be about to exit too, which is the better evidence.
    exit: Option<ServerExit>,
}

impl Watch {
    fn pin(&mut self) {
        let Listeners { holders, .. } = &self.listeners;
        let all = holders.iter().filter(|holder| **holder != self.main).chain([&self.main]);
        let is_steady = self.exit.is_none() && (1..=MOST_PINNED).contains(&holders.len());
        self.pinned = is_steady.then(|| all.map(Identity::pinned).collect()).flatten();
    }

    /// The descriptor of a process becomes readable when that has exited (`pidfd_open(2)`).
    fn is_unchanged(&self) -> bool {
        let Some(pinned) = &self.pinned else { return false };
        let mut processes = Vec::from_iter(pinned.iter().map(|process| PollFd::new(process, PollFlags::IN)));
        poll(&mut processes, Some(&Timespec::default())) == Ok(0)
    }
}

/// Records the open exits when the watching ends.
struct Watcher {
    processes: Arc<Processes>,
    sink: EventSink,
    watches: BTreeMap<NodeId, Watch>,
}

impl Processes {
    /// Records a [`Caveat::ServerExit`] for each such exit of a server that has been ready, until the future is dropped.
    pub async fn watch_servers(self: Arc<Self>, sink: EventSink) {
        let mut watcher = Watcher { processes: self, sink, watches: BTreeMap::new() };
        loop {
            watcher.processes.nodes().iter().for_each(|node| watcher.look_at(node));
            tokio::time::sleep(PERIOD).await;
        }
    }

    /// When the server of a running node exited, if nothing has replaced it.
    pub fn server_exit(&self, node: &NodeId) -> Option<Nanos> {
        let (main, time) = self.get(node, |state| state.server_exit).ok()??;
        (self.identity(node) == Some(main)).then_some(time)
    }

    /// Call it when a node is ready. Before that, a server may listen on its port for a while to set itself up.
    pub(super) fn note_listeners(&self, node: &NodeId) {
        let ready = self.identity(node).map(|main| (main, self.listeners(node)));
        self.modify(node, |state| state.ready_listeners = ready);
    }

    fn take_listeners(&self, node: &NodeId) -> Option<(Identity, Listeners)> {
        let mut ready = None;
        if self.get(node, |state| state.ready_listeners.is_some()).ok()? {
            self.modify(node, |state| ready = state.ready_listeners.take());
        }
        ready
    }

    fn listeners(&self, node: &NodeId) -> Listeners {
        let Ok(Some(address)) = self.get(node, |state| state.server_address) else {
            return Listeners::default();
        };
        let sockets = self.listening_sockets(node, address);
        Listeners { holders: self.holders(node, &sockets), sockets }
    }

    /// Whether a fault would excuse an error status of the node's command now. The server behind it gets no other excuse.
    fn tolerates_failure(&self, node: &NodeId) -> bool {
        let has_policy = self.has_restart_policy(node);
        let now = Instant::now();
        let state = self.state.borrow();

        state.nodes[node].tolerated.is_some()
            || has_policy && state.excuses.recent_fault(node, now).is_some()
            || state.excuses.has_given_up(node, ExitStatus::Code(1), now)
    }
}

impl Watcher {
    fn look_at(&mut self, node: &NodeId) {
        let processes = &self.processes;
        let was_tolerated = processes.tolerates_failure(node);

        let Some(watch) = self.watches.get_mut(node) else {
            if !is_ending(processes, node)
                && let Some((main, listeners)) = processes.take_listeners(node)
            {
                self.watches
                    .insert(node.clone(), Watch { main, listeners, pinned: None, was_tolerated, exit: None });
            }
            return;
        };

        // This is the usual case, ten times a second, and so needs no file of `/proc`.
        if watch.is_unchanged() && !is_ending(processes, node) {
            watch.was_tolerated = was_tolerated;
            processes.take_listeners(node);
            return;
        }

        let has_exited = watch.exit.is_none() && watch.listeners.have_ended(|| processes.listeners(node));

        // A request is noted before its signal is sent, so this comes after the look at the processes.
        if is_ending(processes, node) || !watch.main.is_alive() {
            return self.end(node);
        }

        // The watch knows more than a later probe that has found the same process ready.
        processes.take_listeners(node);

        if has_exited {
            let time = self.sink.now();
            let always =
                processes.get(node, |state| state.on_failure.is_some_and(|one| one.restarts_after_success));
            watch.exit = Some(ServerExit {
                time,
                node: node.clone(),
                replaced: None,
                is_tolerated: was_tolerated || watch.was_tolerated,
                always_restarts: always.unwrap_or(false),
            });
            processes.modify(node, |state| state.server_exit = Some((watch.main, time)));
        } else if watch.exit.is_some() {
            watch.listeners = processes.listeners(node);
        }
        watch.was_tolerated = was_tolerated;
        watch.pin();

        if let Some(exit) = watch.exit.take_if(|_| !watch.listeners.holders.is_empty()) {
            processes.modify(node, |state| state.server_exit = None);
            self.sink.caveat(Caveat::ServerExit(ServerExit { replaced: Some(self.sink.now()), ..exit }));
        }
    }

    /// Records an open exit, unless the command of the node has followed its server.
    fn end(&mut self, node: &NodeId) {
        let Some(Watch { main, exit: Some(exit), .. }) = self.watches.remove(node) else { return };

        // A fault may have killed and started the node since the last look.
        let status = self.processes.status_of(node, main);
        let is_killed = status.is_some_and(|status| status.class() == ExitClass::Killed);
        if main.is_alive() || is_killed || is_ending(&self.processes, node) {
            self.sink.caveat(Caveat::ServerExit(exit));
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        for node in Vec::from_iter(self.watches.keys().cloned()) {
            self.end(&node);
        }
    }
}

impl Listeners {
    /// Follows the holders to their `present` state. Returns whether the server has exited.
    fn have_ended(&mut self, present: impl FnOnce() -> Self) -> bool {
        if !self.holders.is_empty() && self.holders.iter().all(Identity::is_alive) {
            return false;
        }

        let present = present();
        let had_holders = !self.holders.is_empty();
        let has_survivor = self.holders.iter().any(Identity::is_alive);
        let has_ended = had_holders && !has_survivor && self.sockets.is_disjoint(&present.sockets);

        // A process may close its socket, and open another one later.
        if has_ended || !present.holders.is_empty() {
            *self = present;
        }
        has_ended
    }
}

fn is_ending(processes: &Processes, node: &NodeId) -> bool {
    processes.is_closing() || processes.is_exit_requested(node).unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::procfs;

    #[test]
    fn server_has_exited_only_if_its_processes_and_its_socket_are_gone() {
        let alive = procfs::identity(procfs::own_pid()).unwrap();
        let dead = Identity { start_time: alive.start_time + 1, ..alive };
        let listeners = |sockets: &[u64], holders: &[Identity]| Listeners {
            sockets: sockets.iter().copied().collect(),
            holders: holders.to_vec(),
        };

        for (what, before, present, expected) in [
            ("replaced", &[dead][..], listeners(&[2], &[alive]), true),
            ("gone", &[dead], listeners(&[], &[]), true),
            ("a worker has ended", &[alive, dead], listeners(&[1], &[alive]), false),
            ("the socket was handed over", &[dead], listeners(&[1], &[alive]), false),
            ("the socket was closed", &[alive, dead], listeners(&[], &[]), false),
            ("not seen before", &[], listeners(&[2], &[alive]), false),
        ] {
            assert_eq!(listeners(&[1], before).have_ended(|| present), expected, "{what}");
        }
    }
}
