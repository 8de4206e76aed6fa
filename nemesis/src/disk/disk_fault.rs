//! Disk faults: fsyncs and writes that fail, short writes, a full disk, slow fsyncs.
//!
//! The node sees errors and a full disk as results of its system calls. Errors affect all files, the file that was
//! written last, or (`disk-error:REGEX`) those whose path in the node's data directory matches. A server may exit when
//! its disk fails, and many should: while such a fault is active, exits of the node and its log messages are tolerated,
//! and other faults do not touch its processes. Nothing is tolerated for slow disks. A node with a slow disk can be
//! paused and killed: its pending disk operations are completed first, because a process that waits for a file system
//! can be neither stopped nor killed.
//!
//! Evidence: a probe process that writes to the disk like the node fails, has to wait, or (as the kernel counts them)
//! needs more calls than blocks. Healed: the probe succeeds, and the node answers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use history::NodeId;
use regex_lite::Regex;

use crate::disk::{Disk, Failure, Files, Operation, PROBE_FILE, probes};
use crate::fault::{
    EVIDENCE_LIMIT, Fault, FaultError, HEAL_LIMIT, POLL_INTERVAL, Request, Scope, Skip, list,
};
use crate::faults::description::{Argument, Description, Need, resolve};
use crate::links::FaultId;
use crate::process::procfs::Identity;
use crate::process::restart::{bring_up_all, bring_up_tolerated};
use crate::rng::SeededRng;
use crate::selection::victims::Victims;
use crate::{Cluster, Kind};

pub(crate) const DISK_ERROR: Description = Description {
    argument: Argument::Pattern,
    needs: &[Need::Disks],
    selectors: &["leader", "leader", "one", "minority"],
    ..Description::new(
        "disk-error",
        "makes fsyncs or writes of nodes fail with an I/O error, or writes be short; of files whose path matches",
        resolve::<DiskFault>,
    )
};

pub(crate) const DISK_FULL: Description = Description {
    needs: &[Need::Disks],
    selectors: &["leader", "leader", "one", "minority"],
    ..Description::new("disk-full", "leaves no space on the disks of nodes", resolve::<DiskFault>)
};

pub(crate) const SLOW_DISK: Description = Description {
    needs: &[Need::Disks],
    selectors: &["leader", "leader", "one", "minority", "majority", "all"],
    ..Description::new("slow-disk", "makes the fsyncs of nodes slow", resolve::<DiskFault>)
};

/// The failure probabilities: one in so many operations.
const ONE_IN: [usize; 4] = [1, 1, 4, 16];
/// The range of the longest fsync, in election timeouts. The shortest takes half as long.
const SLOW_UNITS: (f64, f64) = (0.2, 3.0);
/// The number of writes of a probe, so that it is affected by rare failures.
const PROBE_WRITES: u32 = 64;
/// The number of blocks of a probe that are expected to be written short. Each takes about eight calls if every write is.
const SHORT_BLOCKS: usize = 32;
/// The maximum number of write calls of a probe that are not for its blocks.
const OTHER_CALLS: usize = 16;

/// A fault of the disks of some nodes.
#[derive(Debug)]
pub(crate) struct DiskFault {
    id: FaultId,
    victims: Victims,
    disks: Vec<Arc<Disk>>,
    failure: Failure,
    seed: u64,
    /// The affected processes, and the number of failures when the fault was verified.
    processes: Vec<(NodeId, Identity)>,
    met_by_probe: u64,
}

#[async_trait]
impl Fault for DiskFault {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Result<(Scope, Self), Skip> {
        let processes = cluster.processes();
        let eligible = |node: &NodeId| processes.is_active(node) && processes.disk(node).is_some();
        let victims = Victims::choose(request, cluster, eligible).await?;
        let mut rng = SeededRng::new(!request.seed);
        let files = request.argument.map(Regex::new).transpose().map_err(|error| Skip(error.to_string()))?;
        let (failure, words) = draw(request.kind, files, cluster.election_timeout(), &mut rng);
        let gone: &[NodeId] = if failure.is_fatal() { &victims.nodes } else { &[] };
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, gone).with(words);
        let fault = Self {
            id: request.id,
            processes: processes.running(&victims.nodes),
            disks: victims.nodes.iter().filter_map(|node| processes.disk(node)).collect(),
            victims,
            failure,
            seed: rng.seed(),
            met_by_probe: 0,
        };
        Ok((scope, fault))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        if self.failure.is_fatal() {
            self.victims.nodes.iter().for_each(|node| cluster.processes().tolerate_failures(node));
        }
        for disk in &self.disks {
            disk.failures().begin(self.id, self.failure.clone(), self.seed);
        }
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        for node in &self.victims.nodes {
            let deadline = Instant::now() + EVIDENCE_LIMIT;
            let observed = loop {
                let probe = self.probe(cluster, node, PROBE_WRITES).await?;
                match (&self.failure, probe) {
                    (Failure::SlowSync { low, .. }, Probe::Passed(slowest)) if slowest >= *low => {
                        break format!("an fsync on the disk of {node} took {slowest:.0?}");
                    }
                    (Failure::ShortWrites { .. }, Probe::Calls { blocks, calls })
                        if calls > blocks + OTHER_CALLS =>
                    {
                        break format!("{blocks} blocks on the disk of {node} took {calls} writes");
                    }
                    (Failure::Errors { .. } | Failure::Full { .. }, Probe::Failed(error)) => {
                        break format!("a probe on the disk of {node}: {error}");
                    }
                    (_, probe) if Instant::now() > deadline => {
                        return Err(FaultError::NotVerified(format!(
                            "a probe on the disk of {node} {probe:?}"
                        )));
                    }
                    _ => tokio::time::sleep(POLL_INTERVAL).await,
                }
            };
            evidence.push(observed);
        }
        self.met_by_probe = self.met();
        if !self.failure.is_fatal() {
            self.victims.locks.clear();
        }
        Ok(list(evidence))
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let met = self.met() - self.met_by_probe;
        let mut ended = cluster.processes().ended_of(&self.processes);
        ended.retain(|_| self.failure.is_fatal());
        match (met, &ended[..]) {
            (0, []) => None,
            (met, []) => Some(format!("met {met} times")),
            (0, ended) => Some(format!("{} ended", list(ended))),
            (met, ended) => Some(format!("met {met} times; {} ended", list(ended))),
        }
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let processes = cluster.processes();
        for disk in &self.disks {
            disk.failures().end(self.id);
        }
        let answering = if self.failure.is_fatal() {
            // A process that has just been affected may be about to exit.
            tokio::time::sleep(cluster.election_timeout()).await;
            bring_up_tolerated(cluster, &mut self.victims).await?
        } else {
            self.victims.locks.clear();
            bring_up_all(cluster, &self.victims.nodes).await?
        };
        let deadline = Instant::now() + HEAL_LIMIT;
        for node in &self.victims.nodes {
            // A power failure must not happen while the probe uses the disk.
            let _lock = processes.lock(node).await?;
            // Another fault of the same disk may be active.
            loop {
                let error = match self.probe(cluster, node, 1).await {
                    Ok(Probe::Failed(error)) | Err(FaultError::NotApplicable(error)) => error,
                    passed => break drop(passed?),
                };
                if Instant::now() > deadline {
                    return Err(FaultError::NotVerified(format!("the disk of {node} still fails: {error}")));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(format!("probes pass; {answering}"))
    }
}

/// The result of a probe.
#[derive(Debug)]
enum Probe {
    /// All writes were saved; the average duration of one.
    Passed(Duration),
    /// All blocks were written, with so many calls.
    Calls { blocks: usize, calls: usize },
    /// The error output.
    Failed(String),
}

impl DiskFault {
    fn met(&self) -> u64 {
        self.disks.iter().map(|disk| disk.failures().hits(self.id)).sum()
    }

    /// Writes to the disk of a node and waits until each write is saved.
    async fn probe(&self, cluster: &dyn Cluster, node: &NodeId, writes: u32) -> Result<Probe, FaultError> {
        if let Failure::ShortWrites { one_in, .. } = self.failure
            && writes > 1
        {
            return count_calls(cluster, node, SHORT_BLOCKS * one_in).await;
        }
        let writes = if matches!(self.failure, Failure::SlowSync { .. }) { 1 } else { writes };
        let script = format!(
            "dd if=/dev/zero of=\"$0\" bs=512 count={writes} oflag=dsync conv=notrunc 2>&1 || end=1; rm -f \"$0\"; exit $end"
        );
        let output = probes::send(cluster, node, &script, PROBE_FILE).await?;
        Ok(match output.succeeded {
            true => Probe::Passed(output.took / writes),
            false => Probe::Failed(output.printed.lines().next().unwrap_or("failed").to_owned()),
        })
    }
}

/// Writes blocks, and reads the probe's number of write calls from the kernel.
async fn count_calls(cluster: &dyn Cluster, node: &NodeId, blocks: usize) -> Result<Probe, FaultError> {
    let script = format!(
        "dd if=/dev/zero of=\"$0\" bs=512 count={blocks} 2>&1 && sed -n 's/syscw: //p' /proc/$$/io; rm -f \"$0\""
    );
    let output = probes::send(cluster, node, &script, PROBE_FILE).await?;
    let calls = output.printed.lines().last().and_then(|line| line.parse().ok());
    Ok(calls.map_or_else(|| Probe::Failed(output.printed), |calls| Probe::Calls { blocks, calls }))
}

fn draw(
    kind: Kind,
    files: Option<Regex>,
    election_timeout: Duration,
    rng: &mut SeededRng,
) -> (Failure, String) {
    match kind {
        Kind::DiskFull if rng.one_in(2) => {
            (Failure::Full { thin: true }, "no space left, not even to overwrite a page".to_owned())
        }
        Kind::DiskFull => (Failure::Full { thin: false }, "no space left".to_owned()),
        Kind::SlowDisk => {
            let high = election_timeout.mul_f64(rng.log_even(SLOW_UNITS.0, SLOW_UNITS.1));
            let failure = Failure::SlowSync { low: high / 2, high };
            (failure, format!("an fsync takes {:.0?} to {high:.0?}", high / 2))
        }
        _ => {
            let one_in = *rng.pick(&ONE_IN).expect("invariant: there are some");
            let (files, whose) = match files {
                Some(pattern) => (Files::Matching(pattern.clone()), format!(" of files like {pattern}")),
                None if rng.one_in(3) => (Files::WrittenLast(None), " of the file written last".to_owned()),
                None => (Files::All, String::new()),
            };
            let of = if rng.one_in(2) { Operation::Write } else { Operation::Sync };
            if of == Operation::Write && rng.one_in(2) {
                let words = format!("one in {one_in} writes{whose} is short");
                return (Failure::ShortWrites { one_in, files }, words);
            }
            let words = format!("one in {one_in} {}{whose} fails", of.name());
            (Failure::Errors { of, one_in, files }, words)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_decides_which_operations_and_files_fail() {
        let drawn = |pattern: Option<&str>| -> Vec<String> {
            let files = || pattern.map(|pattern| Regex::new(pattern).unwrap());
            let draw =
                |seed: u64| draw(Kind::DiskError, files(), Duration::ZERO, &mut SeededRng::new(!seed)).1;
            (0..40).map(draw).collect()
        };
        let free = drawn(None);
        for words in
            ["fsyncs fail", "writes fail", "writes is short", "of the file written last", "one in 4 fsyncs"]
        {
            assert!(free.iter().any(|drawn| drawn.contains(words)), "{words}: {free:#?}");
        }
        let named = drawn(Some("wal$"));
        assert!(named.iter().all(|drawn| drawn.contains(" of files like wal$ ")), "{named:#?}");
    }
}
