//! Damages the data of a node while it is down: truncates a file, or replaces all data by an old copy. `wrong_page`
//! has the third form, a single stale page, and the flipped bits of `bit-flip`. The life cycle here is that of all forms.
//!
//! `truncate` cuts off the end of the file that was written last, which looks like an unfinished write. `old-copy`
//! restores the data directory from an earlier, orderly exit of the same node, like an operator who restores a backup.
//! Most systems make no promises then: a node that restarts without data that it acknowledged can make a majority
//! forget it. So the fault is never chosen by default, and it alone may cause a violation. One node is damaged at a
//! time. Its exits are tolerated while the fault is active, and other faults do not touch its process.
//!
//! Evidence: checksums of all files, by a process on the disk, before and after. Healed: the node answers with its
//! remaining data; a node that exited gets back the data that it had when it was killed.

use std::collections::BinaryHeap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use async_trait::async_trait;
use history::NodeId;
use machine::SeededRng;
use machine::disk::Inodes;
use machine::process::Place;
use machine::procfs::Identity;
use machine::wait::until;

use crate::faults::description::{Description, Need, Removes, resolve};
use crate::faults::disk::probes;
use crate::faults::disk::wrong_page::WrongPage;
use crate::faults::fault::{Fault, FaultError, Request, Resolved, Scope};
use crate::faults::members::data_directory;
use crate::faults::members::membership::all_are_whole;
use crate::faults::process::kill::End;
use crate::faults::process::restart::{bring_up, bring_up_tolerated};
use crate::faults::selection::Victims;
use crate::terms::skip::Skip;
use crate::{Cluster, Kind};

pub(crate) const DAMAGE: Description = Description {
    needs: &[Need::Disks, Need::PROMISE],
    selectors: &[
        "stale leader",
        "stale one",
        "truncate leader",
        "truncate one",
        "old-copy leader",
        "old-copy one",
    ],
    min_nodes: |_| 3,
    removes: Removes::One,
    damages_data: true,
    details: "One node is damaged at a time, and may exit during the fault. Verified by checksums of its \
              files.",
    ..Description::new(
        "damage",
        "loses a write that was saved, truncates a file, or restores an old copy of all data, while a node is down; \
         most systems do not promise to survive that, so a violation may be caused by the fault alone",
        resolve::<Damage>,
    )
};

/// The maximum length of the truncated part, in bytes.
const TAIL_BYTES: usize = 16 << 10;
/// The age of the old copy, in election timeouts.
const AGE_UNITS: (f64, f64) = (0.5, 4.0);
/// How often a node is started to make the copy old.
const GROWTHS: u32 = 5;
/// The time in which a node may detect the damage, in election timeouts.
const FIND_OUT_UNITS: u32 = 3;
/// Prints a checksum of all files of a directory.
const CHECKSUM: &str = "cd \"$0\" && find . -type f -exec cksum {} + | sort | cksum";

struct Damage {
    node: NodeId,
    victims: Victims,
    /// The page to corrupt; `None` if whole files are damaged.
    page: Option<WrongPage>,
    /// Whether an old copy of the files is restored, or else one truncated.
    is_old_copy: bool,
    rng: SeededRng,
    /// A copy of the files of the node when it was killed.
    kept: Option<PathBuf>,
    /// The process that was started with the damage.
    started: Option<Identity>,
}

#[async_trait]
impl Fault for Damage {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let chosen = request.split_variant()?;
        let form = match (request.kind, chosen.variant) {
            (Kind::Damage, "truncate" | "old-copy") => None,
            (_, form) => Some(form.parse().map_err(|_| request.unknown_selector())?),
        };
        all_are_whole(cluster).await?;
        let victims = Victims::active(&chosen, cluster).await?;
        let node = victims.only_one()?;
        if cluster.processes().disk(&node).is_some_and(|disk| disk.usage.is_unwritten()) {
            return Err(Skip(format!("{node} has written nothing during the load")));
        }
        let page = match form {
            Some(form) => Some(WrongPage::choose(request, cluster, &node, form).await?),
            None => None,
        };
        let scope = Scope::of_nodes(&chosen, cluster, &victims.nodes, &victims.nodes);
        let (is_old_copy, rng) = (chosen.variant == "old-copy", request.rng());
        Ok((scope, Box::new(Self { node, victims, page, is_old_copy, rng, kept: None, started: None })))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let processes = cluster.processes();
        processes.set_place(&self.node, Place::Returning);
        let ended = End::Killed.apply(cluster, &self.node).await?;
        let damaged = match &mut self.page {
            Some(page) => page.corrupt(cluster, &self.node).await?,
            None => self.damage_files(cluster).await?,
        };
        if self.page.is_none() || !cluster.survives_wrong_bytes() {
            processes.expose(&self.node);
        }
        self.started = Some(processes.launch(&self.node).await?);
        Ok(format!("ended: {ended}; {damaged}"))
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let node = &self.node;
        match (cluster.processes().status_of(node, self.started?), &self.page) {
            (Some(status), _) => Some(format!("{node} ended with {status}")),
            (None, Some(page)) => page.effect(node),
            (None, None) => Some(format!("{node} runs with the remaining data")),
        }
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let restored = match (&mut self.page, self.kept.take()) {
            (Some(page), _) => page.repair(cluster, &self.node).await,
            (None, Some(kept)) => restore(cluster, &self.node, kept).await.map(str::to_owned),
            (None, None) => Ok(String::new()),
        };
        let answering = bring_up_tolerated(cluster, &self.victims.nodes).await;
        cluster.processes().set_place(&self.node, Place::Settled);
        Ok(format!("{}{}", restored?, answering?))
    }
}

/// Restores the data that a node had when it was killed, if it exits. Many nodes detect the damage only by messages of
/// others.
async fn restore(cluster: &dyn Cluster, node: &NodeId, kept: PathBuf) -> Result<&'static str, FaultError> {
    let is_down = || cluster.processes().identity(node).is_none();
    let is_down = until(cluster.election_timeout() * FIND_OUT_UNITS, is_down).await;
    if is_down {
        let copy = kept.clone();
        cluster.processes().offline(node, move |disk| replace(&disk.directory, &copy)).await?;
    }
    // A copy that cannot be removed does no harm.
    let _ = fs::remove_dir_all(kept);
    Ok(if is_down { "its data was restored; " } else { "" })
}

impl Damage {
    /// Truncates a file of a node that is down, or restores an old copy of all, and verifies that.
    async fn damage_files(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let old = if self.is_old_copy { Some(self.grow_old(cluster).await?) } else { None };
        let node = &self.node;
        self.kept = Some(copy(cluster, node, "kept").await?);
        let before = checksum(cluster, node).await?;
        let seed = self.rng.seed();
        let damage = move |disk: &Inodes| {
            let Some(old) = old else { return cut_tail(&disk.directory, seed) };
            replace(&disk.directory, &old)?;
            fs::remove_dir_all(&old).map(|()| "an old copy of its data was restored".to_owned())
        };
        let done = cluster.processes().offline(node, damage).await?;
        let after = checksum(cluster, node).await?;
        if after == before {
            return Err(FaultError::NotVerified(format!("{done}, but a probe on {node} sees no difference")));
        }
        Ok(format!("{done}: cksum {after} instead of {before}"))
    }

    /// Copies the data of a stopped node, lets the node write more, and stops it again. Returns the path of the copy.
    /// A node on a busy machine may write nothing for a while, so it gets several times, each twice as long. Without load
    /// it may never write.
    async fn grow_old(&mut self, cluster: &dyn Cluster) -> Result<PathBuf, FaultError> {
        let node = &self.node;
        let copy = copy(cluster, node, "old").await?;
        let before = checksum(cluster, node).await?;
        let mut age = self.rng.time(cluster.election_timeout(), AGE_UNITS);
        for _ in 0..GROWTHS {
            bring_up(cluster, node).await?;
            tokio::time::sleep(age).await;
            End::Killed.apply(cluster, node).await?;
            if checksum(cluster, node).await? != before {
                return Ok(copy);
            }
            age *= 2;
        }
        let _ = fs::remove_dir_all(copy);
        Err(FaultError::NotApplicable(format!("{node} writes nothing, so an old copy is no damage")))
    }
}

/// Copies the data of a stopped node; returns the path of the copy.
async fn copy(cluster: &dyn Cluster, node: &NodeId, what: &str) -> Result<PathBuf, FaultError> {
    let to = cluster.directory().join(format!("{node}.{what}"));
    let copy = to.clone();
    cluster.processes().offline(node, move |disk| replace(&copy, &disk.directory)).await?;
    Ok(to)
}

async fn checksum(cluster: &dyn Cluster, node: &NodeId) -> Result<String, FaultError> {
    let output = probes::send(cluster, node, CHECKSUM, "").await?;
    match output.succeeded {
        true => Ok(output.printed.trim().to_owned()),
        false => Err(FaultError::NotVerified(format!("a probe on the disk of {node}: {}", output.printed))),
    }
}

/// Makes a directory a copy of another.
fn replace(directory: &Path, by: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    data_directory::empty(directory)?;
    let status = Command::new("cp").arg("-a").arg(by.join(".")).arg(directory).status()?;
    let failed = || io::Error::other(format!("cp -a {} {}: {status}", by.display(), directory.display()));
    if status.success() { Ok(()) } else { Err(failed()) }
}

/// Truncates the file that was written last, within its data that is not zero. Returns a description.
fn cut_tail(data: &Path, seed: u64) -> io::Result<String> {
    let mut files = data_directory::files(data)?;
    files.retain(|(_, metadata)| metadata.is_file());
    let age = |(path, metadata): (PathBuf, walkdir::Metadata)| (metadata.modified().ok(), path);
    let mut files: BinaryHeap<_> = files.into_iter().map(age).collect();
    while let Some((_, path)) = &files.pop() {
        let bytes = fs::read(path)?;
        let Some(last) = bytes.iter().rposition(|&byte| byte != 0) else { continue };
        let cut = 1 + SeededRng::new(seed).below(TAIL_BYTES.min(last + 1));
        let length = last + 1 - cut;
        let file = fs::OpenOptions::new().write(true).open(path)?;
        file.set_len(length as u64)?;
        let name = path.strip_prefix(data).unwrap_or(path).display();
        return Ok(format!("{name} ends at byte {length}, {cut} bytes early"));
    }
    Err(io::Error::other("there is no file with data"))
}
