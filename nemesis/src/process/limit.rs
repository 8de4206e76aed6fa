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

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::fault::{EVIDENCE_LIMIT, Fault, FaultError, Request, Scope, Skip, list, until};
use crate::faults::description::{Description, Need, resolve};
use crate::links::netlink::SockDiag;
use crate::process::procfs::Identity;
use crate::process::restart::bring_up_tolerated;
use crate::rng::SeededRng;
use crate::selection::victims::Victims;
use crate::{Cluster, Kind};

pub(crate) const MEMORY_LIMIT: Description = Description {
    selectors: &["leader", "leader", "one", "minority"],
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

/// The limited resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LimitKind {
    Memory,
    Descriptors,
}

/// A limit on some nodes.
#[derive(Debug)]
pub(crate) struct Limit {
    victims: Victims,
    means: LimitKind,
    /// The remaining amount: bytes, or descriptors.
    room: u64,
    /// The main processes at the start of the fault.
    processes: Vec<(NodeId, Identity)>,
    /// The original limits of processes.
    before: BTreeMap<Identity, Rlimit>,
    /// The limits of processes.
    limits: BTreeMap<Identity, u64>,
    /// The connections of the harness, with the address of the node.
    connections: Vec<(SocketAddr, TcpStream)>,
}

#[async_trait]
impl Fault for Limit {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Result<(Scope, Self), Skip> {
        let processes = cluster.processes();
        let victims = Victims::choose(request, cluster, |node| processes.is_active(node)).await?;
        let mut rng = SeededRng::new(!request.seed);
        let (means, room) = match request.kind {
            Kind::MemoryLimit => (LimitKind::Memory, rng.log_even(ROOM_BYTES.0, ROOM_BYTES.1) as u64),
            _ => (LimitKind::Descriptors, rng.below(ROOM_DESCRIPTORS) as u64),
        };
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes)
            .with(format_args!("{} left", means.amount(room)));
        let fault = Self {
            processes: processes.running(&victims.nodes),
            victims,
            means,
            room,
            before: BTreeMap::new(),
            limits: BTreeMap::new(),
            connections: Vec::new(),
        };
        Ok((scope, fault))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        for node in self.victims.nodes.clone() {
            cluster.processes().tolerate_failures(&node);
            // A concurrently forked process may have been created before its parent was limited.
            while self.tighten(&cluster.processes().tree(&node))? {}
        }
        self.use_up(cluster).await;
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        for (process, limit) in &self.limits {
            match self.means.limit(process.pid).map(|limit| limit.current) {
                Some(Some(seen)) if seen == *limit => {
                    evidence.push(format!("pid {} may have {}", process.pid, self.means.amount(*limit)))
                }
                _ if !process.exists() => evidence.push(format!("pid {} ended", process.pid)),
                seen => {
                    let what = format!("the limit of {process} is {seen:?} and should be {limit}");
                    return Err(FaultError::NotVerified(what));
                }
            }
        }
        let shows = || self.unanswered() > 0 || !cluster.processes().ended_of(&self.processes).is_empty();
        if self.means == LimitKind::Descriptors && !until(EVIDENCE_LIMIT, shows).await {
            let what = format!("all of {} connections were accepted", self.connections.len());
            return Err(FaultError::NotVerified(what));
        }
        Ok(list(evidence))
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let (ended, unanswered) = (cluster.processes().ended_of(&self.processes), self.unanswered());
        let all = self.connections.len();
        match (self.means, &ended[..]) {
            (_, [_, ..]) => Some(format!("{} ended", list(ended))),
            (LimitKind::Descriptors, []) if unanswered > 0 => {
                Some(format!("{unanswered} of {all} connections were not accepted"))
            }
            _ => None,
        }
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let processes = cluster.processes();
        self.connections.clear();
        let loosened = self.processes.iter().map(|(node, main)| self.loosen(*main, &processes.tree(node)));
        let loosened: Result<usize, FaultError> = loosened.sum();
        // A process that has just reached the limit may be about to exit.
        sleep(cluster.election_timeout()).await;
        let answering = bring_up_tolerated(cluster, &mut self.victims).await;
        Ok(format!("{} limits are what they were; {}", loosened?, answering?))
    }
}

impl Limit {
    /// Limits the processes that are not limited yet. Returns whether there were any.
    fn tighten(&mut self, tree: &BTreeSet<Identity>) -> Result<bool, FaultError> {
        let mut any = false;
        for process in
            tree.iter().filter(|process| !self.limits.contains_key(process)).copied().collect::<Vec<_>>()
        {
            let known = self.means.limit(process.pid).zip(self.means.used(process.pid, self.room));
            // The process has exited meanwhile.
            let Some((before, used)) = known else { continue };
            let limit = before.current.map_or(used, |current| current.min(used));
            set(process, self.means.resource(), Rlimit { current: Some(limit), ..before })?;
            self.before.insert(process, before);
            self.limits.insert(process, limit);
            any = true;
        }
        Ok(any)
    }

    /// Restores the limits of the processes of a node and verifies that. Returns the number of processes.
    fn loosen(&self, main: Identity, tree: &BTreeSet<Identity>) -> Result<usize, FaultError> {
        let mut restored = 0;
        for process in tree {
            // A forked process has inherited the limit; a restarted node has none.
            let Some(before) =
                self.before.get(process).or(self.before.get(&main).filter(|_| tree.contains(&main)))
            else {
                continue;
            };
            set(*process, self.means.resource(), *before)?;
            let now = self.means.limit(process.pid);
            if now.as_ref() != Some(before) && process.exists() {
                let what = format!("the limit of {process} is {now:?} and should be {before:?}");
                return Err(FaultError::NotVerified(what));
            }
            restored += 1;
        }
        Ok(restored)
    }

    /// Connects to the nodes, so that they need more than they have.
    async fn use_up(&mut self, cluster: &dyn Cluster) {
        let count = match self.means {
            LimitKind::Memory => MEMORY_CONNECTIONS / self.victims.nodes.len() as u64,
            LimitKind::Descriptors => self.room + MORE_CONNECTIONS,
        };
        for node in self.victims.nodes.iter().filter_map(|node| cluster.address(node)) {
            for _ in 0..count {
                // A node that has exited, or accepts nothing more, has reached its limit.
                let Ok(Ok(stream)) = timeout(CONNECT_LIMIT, TcpStream::connect(node)).await else { break };
                self.connections.push((node, stream));
            }
        }
    }

    /// The number of connections that were not accepted.
    fn unanswered(&self) -> usize {
        let Ok(diag) = SockDiag::open() else { return 0 };
        let waits = |(node, stream): &&(SocketAddr, TcpStream)| {
            stream.local_addr().and_then(|own| diag.inode(*node, own)).is_ok_and(|inode| inode.is_none())
        };
        self.connections.iter().filter(waits).count()
    }
}

impl LimitKind {
    fn resource(self) -> Resource {
        match self {
            Self::Memory => Resource::Data,
            Self::Descriptors => Resource::Nofile,
        }
    }

    /// The name of the limit in `/proc/PID/limits`.
    fn title(self) -> &'static str {
        match self {
            Self::Memory => "Max data size",
            Self::Descriptors => "Max open files",
        }
    }

    /// An amount of the resource.
    fn amount(self, count: u64) -> String {
        match self {
            Self::Memory => format!("{} KiB of memory", count >> 10),
            Self::Descriptors => format!("{count} descriptors"),
        }
    }

    /// The limit at which a process has `room` left.
    fn used(self, pid: i32, room: u64) -> Option<u64> {
        match self {
            Self::Memory => {
                Some(data_bytes(&fs::read_to_string(format!("/proc/{pid}/status")).ok()?)? + room)
            }
            Self::Descriptors => Some(limit_above(&descriptors(pid).ok()?, room)),
        }
    }

    fn limit(self, pid: i32) -> Option<Rlimit> {
        limit_in(&fs::read_to_string(format!("/proc/{pid}/limits")).ok()?, self.title())
    }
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

/// The open descriptors of a process.
fn descriptors(pid: i32) -> io::Result<BTreeSet<u64>> {
    let names = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten().map(|entry| entry.file_name());
    Ok(names.filter_map(|name| name.to_str()?.parse().ok()).collect())
}

/// The limit below which `room` numbers are free.
fn limit_above(open: &BTreeSet<u64>, room: u64) -> u64 {
    let mut free = (0..).filter(|number| !open.contains(number));
    let last = usize::try_from(room).ok().and_then(|room| free.nth(room));
    last.unwrap_or(u64::MAX)
}

/// `VmData`, which `RLIMIT_DATA` limits.
fn data_bytes(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmData:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}

/// Parses a line such as `Max open files   1024   1048576   files`.
fn limit_in(limits: &str, title: &str) -> Option<Rlimit> {
    let line = limits.lines().find_map(|line| line.strip_prefix(title))?;
    let mut numbers = line.split_whitespace().map(|number| match number {
        "unlimited" => Some(None),
        number => number.parse().ok().map(Some),
    });
    Some(Rlimit { current: numbers.next()??, maximum: numbers.next()?? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_leaves_free_numbers_between_open_ones() {
        let open = BTreeSet::from([0, 1, 2, 5]);
        assert_eq!(limit_above(&open, 0), 3, "3 is free, and it is refused");
        assert_eq!(limit_above(&open, 2), 6, "3 and 4 can be opened");
        assert_eq!(limit_above(&open, 3), 7);
    }

    #[test]
    fn own_limits_and_uses_are_read() {
        let own = std::process::id().cast_signed();
        for means in [LimitKind::Memory, LimitKind::Descriptors] {
            let limit = rustix::process::getrlimit(means.resource());
            assert_eq!(means.limit(own), Some(limit));
        }
        assert!(LimitKind::Memory.used(own, 0).unwrap() > 100_000);
        assert!(LimitKind::Descriptors.used(own, 0).unwrap() > 2);
    }
}
