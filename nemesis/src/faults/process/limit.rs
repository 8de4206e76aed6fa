//! Limits the memory or the descriptors of nodes: each of their processes gets a limit just above its current use.
//!
//! A process without memory exits or continues without the allocation; a process without descriptors cannot accept,
//! connect or open a file. The harness uses up the rest with idle connections to the node, like clients that leak them.
//! A server may exit when it gets no memory or cannot open its log: while the fault is active, exits of the node are
//! tolerated, and other faults do not touch its processes.
//!
//! The limits are soft limits of prlimit(2), which needs no privilege for processes of the same user and can be undone.
//! `RLIMIT_DATA` counts private writable memory, not mapped files. A runtime can still use free memory that it has
//! already allocated. Forked processes inherit the limit; a restarted node has none.
//!
//! Evidence: `/proc/PID/limits` of every process of the node; for descriptors also connections that the node leaves in
//! its backlog. Effect: the node exited, or did not accept connections of the harness. Healed: the original limits are
//! restored, and the node answers.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;
use machine::links::SockDiag;
use machine::process::Running;
use machine::procfs::{self, Identity};
use machine::wait::until;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::faults::description::{Description, Need, resolve};
use crate::faults::fault::{EVIDENCE_LIMIT, Fault, FaultError, Request, Resolved, Scope};
use crate::faults::process::restart::bring_up_tolerated;
use crate::faults::selection::Victims;
use crate::terms::lists::list;
use crate::{Cluster, Kind};

pub(crate) const MEMORY_LIMIT: Description = Description {
    selectors: &["leader", "leader", "one", "minority"],
    details: "A node may exit during the fault, and up to 5 s afterwards. A runtime can still use memory \
              that it has reserved, so a Go server often continues. Verified by `/proc/PID/limits`.",
    ..Description::new(
        "memory-limit",
        "gives nodes no more memory than they have (RLIMIT_DATA)",
        resolve::<Limit>,
    )
};

pub(crate) const DESCRIPTOR_LIMIT: Description = Description {
    name: "descriptor-limit",
    summary: "lets nodes open no more files and connections than they have (RLIMIT_NOFILE)",
    needs: &[Need::Links],
    details: "A node may exit during the fault, and up to 5 s afterwards. Verified by `/proc/PID/limits`, \
              and by connections that the node does not accept.",
    ..MEMORY_LIMIT
};

/// The range of the remaining memory, in bytes.
const ROOM_BYTES: (f64, f64) = (16_384.0, 262_144.0);
/// The number of connections that consume memory, for all nodes together: few enough for the descriptor limit of the
/// harness.
const MEMORY_CONNECTIONS: u64 = 384;
/// The number of remaining descriptors is below this.
const ROOM_DESCRIPTORS: usize = 8;
/// The number of connections beyond the remaining descriptors.
const MORE_CONNECTIONS: u64 = 16;
/// The time limit of a connection to a node; with a full backlog it takes longer.
const CONNECT_LIMIT: Duration = Duration::from_secs(1);

struct Limited {
    resource: Resource,
    limit: procfs::WhichLimit,
    /// An amount of the resource.
    amount: fn(u64) -> String,
    /// The limit at which a process has some room left.
    leaving: fn(i32, u64) -> Option<u64>,
}

const MEMORY: Limited = Limited {
    resource: Resource::Data,
    limit: |limits| limits.max_data_size,
    amount: |bytes| format!("{} KiB of memory", bytes >> 10),
    // `RLIMIT_DATA` limits `VmData`, which is in KiB.
    leaving: |pid, room| Some((procfs::status(pid)?.vmdata? << 10) + room),
};

const DESCRIPTORS: Limited = Limited {
    resource: Resource::Nofile,
    limit: |limits| limits.max_open_files,
    amount: |count| format!("{count} descriptors"),
    leaving: |pid, room| limit_above(&descriptors(pid).ok()?, room),
};

struct Limit {
    victims: Victims,
    means: Limited,
    /// The remaining amount: bytes, or descriptors.
    room: u64,
    /// The main processes at the start of the fault.
    processes: Running,
    /// The limited processes, with their original and their present limits.
    limits: Vec<(Identity, Rlimit, u64)>,
    /// The connections of the harness, with the address of the node.
    connections: Vec<(SocketAddr, TcpStream)>,
}

#[async_trait]
impl Fault for Limit {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let victims = Victims::active(request, cluster).await?;
        let (means, room) = match request.kind {
            Kind::MemoryLimit => (MEMORY, request.rng().log_even(ROOM_BYTES.0, ROOM_BYTES.1) as u64),
            _ => (DESCRIPTORS, request.rng().below(ROOM_DESCRIPTORS) as u64),
        };
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes)
            .with(format_args!("{} left", (means.amount)(room)));
        let processes = cluster.processes().running(&victims.nodes);
        let fault = Self { victims, means, room, processes, limits: Vec::new(), connections: Vec::new() };
        Ok((scope, Box::new(fault)))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        for node in self.victims.nodes.clone() {
            cluster.processes().expose(&node);
            // A concurrently forked process may have been created before its parent was limited.
            while self.tighten(&cluster.processes().tree(&node))? {}
        }
        self.use_up(cluster).await;
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        for &(process @ Identity { pid, .. }, _, limit) in &self.limits {
            evidence.push(match procfs::limit(pid, self.means.limit).map(|limit| limit.current) {
                Some(Some(seen)) if seen == limit => {
                    format!("pid {pid} may have {}", (self.means.amount)(limit))
                }
                _ if !process.exists() => format!("pid {pid} ended"),
                seen => return Err(differs(process, &seen, &limit)),
            });
        }
        let shows = || self.unanswered() > 0 || !self.ended(cluster).is_empty();
        // A server that closes files meanwhile accepts all connections. The limit is set then, and only lacks an effect.
        if self.means.resource == Resource::Nofile && !until(EVIDENCE_LIMIT, shows).await {
            evidence.push(format!("all of {} connections were accepted", self.connections.len()));
        }
        Ok(list(evidence))
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let ended = self.ended(cluster);
        let unanswered = self.unanswered();
        let all = self.connections.len();
        if !ended.is_empty() {
            return Some(format!("{} ended", list(ended)));
        }
        (self.means.resource == Resource::Nofile && unanswered > 0)
            .then(|| format!("{unanswered} of {all} connections were not accepted"))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let processes = cluster.processes();
        self.connections.clear();
        let loosen = || -> Result<usize, FaultError> {
            self.processes.iter().map(|(node, main)| self.loosen(*main, &processes.tree(node))).sum()
        };
        // The second time is for processes that were forked during the first.
        let loosened = loosen().and_then(|_| loosen());
        // A process that has just reached the limit may be about to exit.
        sleep(cluster.election_timeout()).await;
        let answering = bring_up_tolerated(cluster, &self.victims.nodes).await;
        Ok(format!("{} limits are what they were; {}", loosened?, answering?))
    }
}

impl Limit {
    /// The nodes that have exited, or whose server has exited below its supervisor.
    fn ended(&self, cluster: &dyn Cluster) -> Vec<&NodeId> {
        let processes = cluster.processes();
        let exited = processes.ended_of(&self.processes);
        let has_ended = |node: &&NodeId| exited.contains(node) || processes.has_lost_server(node);
        self.victims.nodes.iter().filter(has_ended).collect()
    }

    /// Limits the processes that are not limited yet. Returns whether there were any.
    fn tighten(&mut self, tree: &BTreeSet<Identity>) -> Result<bool, FaultError> {
        let limited = self.limits.len();
        for &process in tree {
            let Err(at) = self.limits.binary_search_by_key(&process, |limited| limited.0) else { continue };
            let used = (self.means.leaving)(process.pid, self.room);
            // The process has exited meanwhile.
            let Some((before, used)) = procfs::limit(process.pid, self.means.limit).zip(used) else {
                continue;
            };
            // A process that was forked meanwhile has inherited a lowered limit.
            let parent = self.limits.iter().find(|limited| before.current == Some(limited.2));
            let before = parent.map_or(before, |parent| parent.1);
            let limit = before.current.map_or(used, |current| current.min(used));
            set(process, self.means.resource, Rlimit { current: Some(limit), ..before })?;
            self.limits.insert(at, (process, before, limit));
        }
        Ok(self.limits.len() > limited)
    }

    /// Restores the limits of the processes of a node and verifies that. Returns the number of processes.
    fn loosen(&self, main: Identity, tree: &BTreeSet<Identity>) -> Result<usize, FaultError> {
        let original = |process: &Identity| Some(self.limits.iter().find(|limited| limited.0 == *process)?.1);
        // A forked process has inherited the limit; a restarted node has none.
        let inherited = tree.get(&main).and_then(original);
        let mut restored = 0;
        for process in tree {
            let Some(before) = original(process).or(inherited) else { continue };
            set(*process, self.means.resource, before)?;
            let now = procfs::limit(process.pid, self.means.limit);
            if now != Some(before) && process.exists() {
                return Err(differs(*process, &now, &before));
            }
            restored += 1;
        }
        Ok(restored)
    }

    /// Connects to the nodes, so that they need more than they have.
    async fn use_up(&mut self, cluster: &dyn Cluster) {
        let count = match self.means.resource {
            Resource::Data => MEMORY_CONNECTIONS / self.victims.nodes.len() as u64,
            _ => self.room + MORE_CONNECTIONS,
        };
        for node in self.victims.nodes.iter().filter_map(|node| cluster.address(node)) {
            for _ in 0..count {
                match timeout(CONNECT_LIMIT, TcpStream::connect(node)).await {
                    Ok(Ok(stream)) => self.connections.push((node, stream)),
                    // A short backlog, such as Python's 5, was full for a moment.
                    Err(_) if self.means.resource == Resource::Nofile && self.unanswered() == 0 => {}
                    // A node that has exited, or accepts nothing more, has reached its limit.
                    _ => break,
                }
            }
        }
    }

    fn unanswered(&self) -> usize {
        let Ok(diag) = SockDiag::open() else { return 0 };
        let waits = |(node, stream): &&(SocketAddr, TcpStream)| {
            stream.local_addr().and_then(|own| diag.inode(*node, own)).is_ok_and(|inode| inode.is_none())
        };
        self.connections.iter().filter(waits).count()
    }
}

fn differs(process: Identity, seen: &dyn Debug, wanted: &dyn Debug) -> FaultError {
    FaultError::NotVerified(format!("the limit of {process} is {seen:?} and should be {wanted:?}"))
}

/// Sets a limit of a process, if it still exists.
fn set(process: Identity, resource: Resource, limit: Rlimit) -> Result<(), FaultError> {
    let Some(pid) = Pid::from_raw(process.pid).filter(|_| process.exists()) else { return Ok(()) };
    match prlimit(Some(pid), resource, limit) {
        Err(error) if process.exists() => {
            Err(FaultError::NotVerified(format!("cannot limit {process}: {}", io::Error::from(error))))
        }
        _ => Ok(()),
    }
}

fn descriptors(pid: i32) -> io::Result<BTreeSet<u64>> {
    let names = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten().map(|entry| entry.file_name());
    Ok(names.filter_map(|name| name.to_str()?.parse().ok()).collect())
}

/// The limit below which `room` numbers are free.
fn limit_above(open: &BTreeSet<u64>, room: u64) -> Option<u64> {
    (0..).filter(|number| !open.contains(number)).nth(room as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_leaves_free_numbers_between_open_ones() {
        let open = BTreeSet::from([0, 1, 2, 5]);
        assert_eq!(limit_above(&open, 0), Some(3), "3 is free, and it is refused");
        assert_eq!(limit_above(&open, 2), Some(6), "3 and 4 can be opened");
        assert_eq!(limit_above(&open, 3), Some(7));
    }

    #[test]
    fn own_limits_and_uses_are_read() {
        let own = procfs::own_pid();
        for means in [MEMORY, DESCRIPTORS] {
            let limit = rustix::process::getrlimit(means.resource);
            assert_eq!(procfs::limit(own, means.limit), Some(limit));
        }
        assert!((MEMORY.leaving)(own, 0).unwrap() > 100_000);
        assert!((DESCRIPTORS.leaving)(own, 0).unwrap() > 2);
    }
}
