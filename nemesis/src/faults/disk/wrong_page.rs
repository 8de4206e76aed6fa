//! Corrupts a page on a disk: flips a bit (`bit-flip`), or returns the page as it was before its last write (a form of
//! `damage`).
//!
//! The node is killed, a page is corrupted, and the node starts with a cold cache, because a running server reads
//! mostly from the page cache. A flipped bit is stored on the disk (`stored`) or occurs in reads (`read`). A stale page
//! (`stale`) is an acknowledged write that never reached the disk. Only one page of one node is corrupt at a time. It
//! must be a page that later fsyncs of the same file did not write, or one of a file that was saved and then renamed,
//! because a corrupt tail of a log looks like an unfinished write.
//! No page is chosen while a node has not recovered from an earlier corruption: data that a majority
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

use history::NodeId;
use internal::text::count;
use machine::disk::{Corruption, Disk, Failure, Form};
use machine::links::FaultId;
use machine::process::ProcessError;
use machine::wait::Deadline;
use regex_lite::Regex;

use crate::Cluster;
use crate::faults::description::{Argument, Description, Need};
use crate::faults::disk::damage::DAMAGE;
use crate::faults::disk::probes;
use crate::faults::fault::{EVIDENCE_LIMIT, FaultError, Request};
use crate::terms::skip::Skip;

pub(crate) const BIT_FLIP: Description = Description {
    name: "bit-flip",
    summary: "flips a bit on the disk of a node, in files whose path matches; a server without checksums fails",
    argument: Argument::Pattern,
    needs: &[Need::Disks],
    selectors: &["stored leader", "stored one", "read leader", "read one"],
    details: "The bit changes in old data or in a snapshot while the node is down. The server may exit or \
              refuse to start (`raft` may not), but must not return wrong data. etcd 3.4 keeps checksums in \
              its log and not in its database, so use `bit-flip:wal$`. Even there a wrong record length \
              looks like an unfinished write: etcd then truncates its log and loses acknowledged writes, so \
              some runs end in a violation. Verified by the checksum of the page.",
    ..DAMAGE
};

/// The possible rates: one in so many reads is wrong.
const ONE_IN: [usize; 3] = [1, 1, 2];
/// Prints a checksum of the page on the disk, without the page cache.
const READ_PAGE: &str = "dd if=\"$0\" iflag=direct bs=4096 skip=PAGE count=1 2>/dev/null | cksum";

pub(super) struct WrongPage {
    id: FaultId,
    form: Form,
    files: Option<Regex>,
    disk: Arc<Disk>,
    seed: u64,
    one_in: usize,
    /// The page, and the checksum that it had before.
    page: Option<(Arc<Corruption>, String)>,
    /// How often probes have read the corrupt page.
    read_by_probes: u64,
}

impl WrongPage {
    /// Skips the fault if the node has no page for it.
    pub(super) async fn choose(
        request: &Request<'_>,
        cluster: &dyn Cluster,
        node: &NodeId,
        form: Form,
    ) -> Result<Self, Skip> {
        let files = request.argument.map(Regex::new).transpose()?;
        let mut rng = request.rng();
        let one_in = *rng.pick(&ONE_IN).expect("invariant: there are some");
        let (id, seed) = (request.id, rng.seed());
        let disk =
            cluster.processes().disk(node).ok_or_else(|| Skip(format!("{node} has no simulated disk")))?;
        if disk.choose_corruption(form, files.clone(), seed).await?.is_none() {
            return Err(Skip(format!("{node} has no settled page")));
        }
        Ok(Self { id, form, files, disk, seed, one_in, page: None, read_by_probes: 0 })
    }

    /// Corrupts a page of a node that is down, and verifies that.
    pub(super) async fn corrupt(
        &mut self,
        cluster: &dyn Cluster,
        node: &NodeId,
    ) -> Result<String, FaultError> {
        let chosen = self.disk.choose_corruption(self.form, self.files.clone(), self.seed).await;
        let chosen = chosen.map_err(|error| ProcessError::Disk(node.clone(), error))?;
        let no_page = || FaultError::NotApplicable(format!("{node} has no settled page any more"));
        let corruption = Arc::new(chosen.ok_or_else(no_page)?);
        let right = read(cluster, node, &corruption).await?;
        let failure = Failure::Corrupt { corruption: Arc::clone(&corruption), one_in: self.one_in };
        self.disk.failures.begin(self.id, failure, self.seed);
        self.page = Some((Arc::clone(&corruption), right.clone()));
        let stored = Arc::clone(&corruption);
        cluster.processes().offline(node, move |disk| stored.store(disk)).await?;

        let deadline = Deadline::after(EVIDENCE_LIMIT);
        let mut wrong = read(cluster, node, &corruption).await?;
        while wrong == right {
            let reason = format!("{corruption}, but a probe on {node} reads the correct page");
            deadline.wait_or(FaultError::NotVerified(reason)).await?;
            wrong = read(cluster, node, &corruption).await?;
        }
        self.read_by_probes = self.disk.failures.hits(self.id);
        Ok(format!("{corruption}: cksum {wrong} instead of {right}"))
    }

    pub(super) fn effect(&self, node: &NodeId) -> Option<String> {
        let read = self.disk.failures.hits(self.id).saturating_sub(self.read_by_probes);
        (read > 0).then(|| format!("{node} read it {}", count(read as usize, "time")))
    }

    /// Kills a process that may have read the corrupt page, repairs the page, and verifies that.
    pub(super) async fn repair(
        &mut self,
        cluster: &dyn Cluster,
        node: &NodeId,
    ) -> Result<String, FaultError> {
        let Some((corruption, right)) = &self.page.take() else { return Ok(String::new()) };
        let processes = cluster.processes();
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
