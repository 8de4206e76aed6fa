//! Corrupts a page on a disk: flips a bit (`bit-flip`), or returns the page as it was before its last write (a form of
//! `damage`).
//!
//! The node is killed, a page is corrupted, and the node starts with a cold cache, because a running server reads
//! mostly from the page cache. A flipped bit is stored on the disk (`stored`) or occurs in reads (`read`). A stale page
//! (`stale`) is an acknowledged write that never reached the disk. Only one page of one node is corrupt at a time. It
//! must be a page that later fsyncs of the same file did not write, because a corrupt tail of a log looks like an
//! unfinished write. No page is chosen while a node has not recovered from an earlier corruption: data that a majority
//! has lost is lost for good.
//!
//! A server must not serve a flipped bit, so it needs checksums. The checksums of a stale page are correct, so it is
//! harder to detect: etcd 3.4 takes the zeros in it for the end of its log. Unless the target declares that its nodes
//! survive this, a server may refuse to start, or exit: its exits and log messages are tolerated while the fault is
//! active. Other faults do not touch its process. `bit-flip:REGEX` selects files by their path in the node's data
//! directory.
//!
//! Evidence: a probe process reads the page from the disk, before and after. Healed: what the node has not rewritten
//! since is correct again, and the node answers.

use std::sync::Arc;

use async_trait::async_trait;
use history::NodeId;
use regex_lite::Regex;

use crate::disk::{Corruption, Disk, Failure, Form, probes};
use crate::fault::{Deadline, EVIDENCE_LIMIT, Fault, FaultError, Request, Resolved, Scope, Skip};
use crate::faults::description::{Argument, Description, Need, Removes, resolve};
use crate::links::FaultId;
use crate::members::membership::all_are_whole;
use crate::process::kill::End;
use crate::process::procfs::Identity;
use crate::process::restart::bring_up_tolerated;
use crate::process::state::Place;
use crate::selection::victims::Victims;
use crate::{Cluster, ProcessError};

pub(crate) const BIT_FLIP: Description = Description {
    argument: Argument::Pattern,
    needs: &[Need::Disks],
    selectors: &["stored leader", "stored one", "read leader", "read one"],
    min_nodes: |_| 3,
    removes: Removes::One,
    damages_data: true,
    ..Description::new(
        "bit-flip",
        "flips a bit on the disk of a node, in files whose path matches; a server without checksums fails",
        resolve::<WrongPage>,
    )
};

/// The possible rates: one in so many reads is wrong.
const ONE_IN: [usize; 3] = [1, 1, 2];
/// Prints a checksum of the page on the disk, without the page cache.
const READ_PAGE: &str = "dd if=\"$0\" iflag=direct bs=4096 skip=PAGE count=1 2>/dev/null | cksum";

pub(super) struct WrongPage {
    id: FaultId,
    form: Form,
    files: Option<Regex>,
    node: NodeId,
    disk: Arc<Disk>,
    victims: Victims,
    seed: u64,
    one_in: usize,
    /// The page, and the checksum that it had before.
    page: Option<(Arc<Corruption>, String)>,
    /// The process that was started with the corrupt page, and how often the page had been read before.
    started: Option<(Identity, u64)>,
}

#[async_trait]
impl Fault for WrongPage {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let chosen = request.split_variant()?;
        let form = chosen.variant.parse().map_err(|_| request.unknown_selector())?;
        let files = request.argument.map(Regex::new).transpose()?;
        let processes = cluster.processes();
        all_are_whole(cluster).await?;
        let victims = Victims::active(&chosen, cluster).await?;
        let node = victims.only_one()?;
        let mut rng = request.rng();
        let one_in = *rng.pick(&ONE_IN).expect("invariant: there are some");
        let (id, seed) = (request.id, rng.seed());
        let disk = processes.disk(&node).ok_or_else(|| Skip(format!("{node} has no simulated disk")))?;
        if disk.choose_corruption(form, files.clone(), seed).await?.is_none() {
            return Err(Skip(format!("{node} has no settled page")));
        }
        let scope = Scope::of_nodes(&chosen, cluster, &victims.nodes, &victims.nodes);
        let fault = Self { id, form, files, node, disk, victims, seed, one_in, page: None, started: None };
        Ok((scope, Box::new(fault)))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        cluster.processes().set_place(&self.node, Place::Returning);
        let (processes, node) = (cluster.processes(), &self.node);
        let ended = End::Killed.apply(cluster, node).await?;
        let chosen = self.disk.choose_corruption(self.form, self.files.clone(), self.seed).await;
        let chosen = chosen.map_err(|error| ProcessError::Disk(node.clone(), error))?;
        let no_page = || FaultError::NotApplicable(format!("{node} has no settled page any more"));
        let corruption = Arc::new(chosen.ok_or_else(no_page)?);
        let right = read(cluster, node, &corruption).await?;
        let failure = Failure::Corrupt { corruption: Arc::clone(&corruption), one_in: self.one_in };
        self.disk.failures.begin(self.id, failure, self.seed);
        self.page = Some((Arc::clone(&corruption), right.clone()));
        let stored = Arc::clone(&corruption);
        processes.offline(node, move |disk| stored.store(disk)).await?;

        let deadline = Deadline::after(EVIDENCE_LIMIT);
        let mut wrong = read(cluster, node, &corruption).await?;
        while wrong == right {
            let reason = format!("{corruption}, but a probe on {node} reads the correct page");
            deadline.wait_or(FaultError::NotVerified(reason)).await?;
            wrong = read(cluster, node, &corruption).await?;
        }
        let read_before = self.disk.failures.hits(self.id);
        if !cluster.survives_wrong_bytes() {
            processes.tolerate_failures(node);
        }
        self.started = Some((processes.launch(node).await?, read_before));
        Ok(format!("ended: {ended}; {corruption}: cksum {wrong} instead of {right}"))
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let (node, (started, read_before)) = (&self.node, self.started?);
        let ended = cluster.processes().status_of(node, started);
        let read = self.disk.failures.hits(self.id).saturating_sub(read_before);
        match (ended, read) {
            (Some(status), _) => Some(format!("{node} ended with {status}")),
            (None, 0) => None,
            (None, read) => Some(format!("{node} read it {read} times")),
        }
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let repaired = self.repair(cluster).await;
        let answering = bring_up_tolerated(cluster, &self.victims.nodes).await;
        cluster.processes().set_place(&self.node, Place::Settled);
        Ok(format!("{}{}", repaired?, answering?))
    }
}

impl WrongPage {
    /// Kills a process that may have read the corrupt page, repairs the page, and verifies that.
    async fn repair(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let Some((corruption, right)) = &self.page.take() else { return Ok(String::new()) };
        let (processes, node) = (cluster.processes(), &self.node);
        processes.end(node).await?;
        self.disk.failures.end(self.id);
        let stored = Arc::clone(corruption);
        if !processes.offline(node, move |disk| stored.repair(disk)).await? {
            return Ok(format!("{node} has written the page since, or moved the file; "));
        }
        let read = read(cluster, node, corruption).await?;
        if read != *right {
            return Err(FaultError::NotVerified(format!("still: {corruption}")));
        }
        Ok(format!("a probe on {node} reads {read}; "))
    }
}

/// A checksum of the page, as it is on the disk.
async fn read(cluster: &dyn Cluster, node: &NodeId, corruption: &Corruption) -> Result<String, FaultError> {
    let script = READ_PAGE.replace("PAGE", &corruption.page.to_string());
    let output = probes::send(cluster, node, &script, &corruption.path.to_string_lossy()).await?;
    Ok(output.printed.trim().to_owned())
}
