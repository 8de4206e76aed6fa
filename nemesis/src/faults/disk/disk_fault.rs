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
use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;
use internal::text::count;
use machine::SeededRng;
use machine::disk::{Disk, Failure, Files, Operation, PROBE_FILE};
use machine::links::FaultId;
use machine::process::Running;
use machine::wait::Deadline;
use regex_lite::Regex;

use crate::faults::description::{Argument, Description, Need, resolve};
use crate::faults::disk::probes;
use crate::faults::fault::{EVIDENCE_LIMIT, Fault, FaultError, HEAL_LIMIT, Request, Resolved, Scope};
use crate::faults::process::restart::{bring_up_all, bring_up_tolerated};
use crate::faults::selection::Victims;
use crate::terms::lists::list;
use crate::{Cluster, Kind};

pub(crate) const DISK_ERROR: Description = Description {
    counts_effect: true,
    argument: Argument::Pattern,
    needs: &[Need::Disks],
    selectors: &["leader", "leader", "one", "minority"],
    details: "REGEX is matched against the path in the node's data directory. A node may exit during the \
              fault. Verified by a probe on the same disk that gets the error.",
    ..Description::new(
        "disk-error",
        "makes fsyncs or writes of nodes fail with an I/O error, or writes be short; of files whose path matches",
        resolve::<DiskFault>,
    )
};

pub(crate) const DISK_FULL: Description = Description {
    counts_effect: true,
    needs: &[Need::Disks],
    selectors: &["leader", "leader", "one", "minority"],
    details: "A node may exit during the fault. Verified by a probe on the same disk that finds no space.",
    ..Description::new("disk-full", "leaves no space on the disks of nodes", resolve::<DiskFault>)
};

pub(crate) const SLOW_DISK: Description = Description {
    counts_effect: true,
    needs: &[Need::Disks],
    selectors: &["leader", "leader", "one", "minority", "majority", "all"],
    details: "An fsync takes up to 3 election timeouts. A node that exits counts as crashed. Verified by a \
              probe on the same disk that has to wait.",
    ..Description::new("slow-disk", "makes the fsyncs of nodes slow", resolve::<DiskFault>)
};

/// The variant of `disk-error` in which all writes fail, or all fsyncs.
pub(crate) const ALWAYS: &str = "always";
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
/// Writes blocks, and prints the number of write calls, as the kernel counts them.
const COUNT_CALLS: &str =
    "dd if=/dev/zero of=\"$0\" bs=512 count=BLOCKS 2>&1 && sed -n 's/syscw: //p' /proc/$$/io; rm -f \"$0\"";

struct DiskFault {
    id: FaultId,
    victims: Victims,
    disks: Vec<Arc<Disk>>,
    failure: Failure,
    seed: u64,
    /// The affected processes, and the number of failures when the fault was verified.
    processes: Running,
    met_by_probe: u64,
}

#[async_trait]
impl Fault for DiskFault {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let processes = cluster.processes();
        let victims = Victims::active(request, cluster).await?;
        let mut rng = request.rng();
        let files = request.argument.map(Regex::new).transpose()?;
        let (failure, words) = match request.variant {
            ALWAYS => draw_certain(files, &mut rng),
            _ => draw(request.kind, files, cluster.election_timeout(), &mut rng),
        };
        let gone: &[NodeId] = if failure.is_fatal() { &victims.nodes } else { &[] };
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, gone).with(words);
        let disks = victims.nodes.iter().filter_map(|node| processes.disk(node)).collect();
        let (id, processes) = (request.id, processes.running(&victims.nodes));
        let fault = Self { id, victims, disks, failure, seed: rng.seed(), processes, met_by_probe: 0 };
        Ok((scope, Box::new(fault)))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        if self.failure.is_fatal() {
            self.victims.nodes.iter().for_each(|node| cluster.processes().expose(node));
        }
        for disk in &self.disks {
            disk.failures.begin(self.id, self.failure.clone(), self.seed);
        }
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        for node in &self.victims.nodes {
            let deadline = Deadline::after(EVIDENCE_LIMIT);
            evidence.push(loop {
                match self.probe(cluster, node).await? {
                    (true, seen) => break seen,
                    (false, seen) => deadline.wait_or(FaultError::NotVerified(seen)).await?,
                }
            });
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
            (met, []) => Some(format!("met {}", count(met as usize, "time"))),
            (0, ended) => Some(format!("{} ended", list(ended))),
            (met, ended) => Some(format!("met {}; {} ended", count(met as usize, "time"), list(ended))),
        }
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let processes = cluster.processes();
        for disk in &self.disks {
            disk.failures.end(self.id);
        }
        let answering = if self.failure.is_fatal() {
            // A process that has just been affected may be about to exit.
            tokio::time::sleep(cluster.election_timeout()).await;
            bring_up_tolerated(cluster, &self.victims.nodes).await?
        } else {
            self.victims.locks.clear();
            bring_up_all(cluster, &self.victims.nodes).await?
        };
        self.victims.locks.clear();
        let deadline = Deadline::after(HEAL_LIMIT);
        for node in &self.victims.nodes {
            // A power failure must not happen while the probe uses the disk.
            let _lock = processes.lock(node).await?;
            // Another fault of the same disk may be active.
            loop {
                let error = match write(cluster, node, 1).await {
                    Ok(Err(error)) | Err(FaultError::NotApplicable(error)) => error,
                    passed => break drop(passed?),
                };
                let reason = format!("the disk of {node} still fails: {error}");
                deadline.wait_or(FaultError::NotVerified(reason)).await?;
            }
        }
        Ok(format!("probes pass; {answering}"))
    }
}

impl DiskFault {
    fn met(&self) -> u64 {
        self.disks.iter().map(|disk| disk.failures.hits(self.id)).sum()
    }

    /// Sends a probe to the disk of a node; returns whether it met the fault, and what it saw.
    async fn probe(&self, cluster: &dyn Cluster, node: &NodeId) -> Result<(bool, String), FaultError> {
        let disk = format!("the disk of {node}");
        if let Failure::Errors { of: Operation::ShortWrite, one_in, .. } = self.failure {
            let blocks = SHORT_BLOCKS * one_in;
            let script = COUNT_CALLS.replace("BLOCKS", &blocks.to_string());
            let printed = probes::send(cluster, node, &script, PROBE_FILE).await?.printed;
            let calls = printed.lines().last().unwrap_or_default();
            let is_met = calls.parse().is_ok_and(|calls: usize| calls > blocks + OTHER_CALLS);
            return Ok((is_met, format!("{blocks} blocks on {disk} took {calls} writes")));
        }
        let least = if let Failure::SlowSync { low, .. } = self.failure { Some(low) } else { None };
        Ok(match write(cluster, node, if least.is_some() { 1 } else { PROBE_WRITES }).await? {
            Ok(took) => (least.is_some_and(|low| took >= low), format!("an fsync on {disk} took {took:.0?}")),
            Err(error) => (least.is_none(), format!("a probe on {disk}: {error}")),
        })
    }
}

/// The average duration of a saved write, or the error output.
type Probe = Result<Duration, String>;

/// Writes to the disk of a node and waits until each write is saved.
async fn write(cluster: &dyn Cluster, node: &NodeId, writes: u32) -> Result<Probe, FaultError> {
    let script = format!(
        "dd if=/dev/zero of=\"$0\" bs=512 count={writes} oflag=dsync conv=notrunc 2>&1 || end=1; rm -f \"$0\"; exit $end"
    );
    let output = probes::send(cluster, node, &script, PROBE_FILE).await?;
    Ok(match output.succeeded {
        true => Ok(output.took / writes),
        false => Err(output.printed.lines().next().unwrap_or("failed").to_owned()),
    })
}

fn draw_certain(files: Option<Regex>, rng: &mut SeededRng) -> (Failure, String) {
    let (of, name) = if rng.one_in(2) { (Operation::Write, "write") } else { (Operation::Sync, "fsync") };
    let files = files.map_or(Files::All, Files::Matching);
    (Failure::Errors { of, one_in: 1, files }, format!("every {name} fails"))
}

fn draw(kind: Kind, files: Option<Regex>, unit: Duration, rng: &mut SeededRng) -> (Failure, String) {
    match kind {
        Kind::DiskFull if rng.one_in(2) => {
            (Failure::Full { thin: true }, "no space left, not even to overwrite a page".to_owned())
        }
        Kind::DiskFull => (Failure::Full { thin: false }, "no space left".to_owned()),
        Kind::SlowDisk => {
            let high = rng.time(unit, SLOW_UNITS);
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
            let (of, name, outcome) = match rng.one_in(2) {
                true if rng.one_in(2) => (Operation::ShortWrite, "writes", "is short"),
                true => (Operation::Write, "writes", "fails"),
                false => (Operation::Sync, "fsyncs", "fails"),
            };
            (Failure::Errors { of, one_in, files }, format!("one in {one_in} {name}{whose} {outcome}"))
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
