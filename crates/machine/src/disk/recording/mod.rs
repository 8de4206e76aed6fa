//! Records every change of the disks of a cluster, and builds the states that a crash could have left.
//!
//! * [`DiskRecorder`] collects the changes of all disks in one order, so every *point* between two of them is a
//!   moment of the whole cluster.
//! * `replay` builds a [`CrashState`]. It repeats the changes before its point with the code that serves a mounted
//!   disk, and applies the crash with the code of the fault `power`.
//! * `classes` finds the points at which each kind of crash leaves something new, and `kills` those at which the
//!   disk has not seen all that a kill keeps.
//! * `excerpt` tells what a crash has made of the operations around it.
//!
//! Nothing here starts a server or judges its responses.

mod classes;
mod excerpt;
mod kills;
mod log;
mod names;
mod replay;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use history::{Clock, Nanos, NodeId};
use internal::crash::{Call, Crash, FileOperation};
use rustix::fs::{AtFlags, RenameFlags};

pub use self::classes::{Class, Classes};
pub(super) use self::log::DiskLog;
pub use self::log::{DiskRecorder, TooLarge};
pub use self::names::without_numbers;
use self::replay::{Damage, Replay};
use super::filesystem::{Attributes, NewEntry, Owner, Purpose};
use super::{Disk, Inodes, blocking, tree};
use crate::process::Processes;

/// The number of lost changes of names before which a kill is tried instead.
const WEAKER_NAMES: usize = 4;

/// Identifies a file or directory in a recording. The numbers of inodes do not: they are used again.
type FileId = usize;

/// A name in a directory.
#[derive(Debug, Clone)]
pub(super) struct Name {
    directory: FileId,
    name: OsString,
}

#[derive(Debug)]
pub(super) enum Change {
    Make {
        at: Name,
        entry: NewEntry<FileId>,
        owner: Owner,
    },
    Remove {
        at: Name,
        flags: AtFlags,
    },
    Rename {
        from: Name,
        to: Name,
        new_path: Arc<str>,
        replaced: Option<FileId>,
        flags: RenameFlags,
    },
    Write {
        offset: u64,
        data: Box<[u8]>,
        is_mapped: bool,
        is_direct: bool,
    },
    Resize(u64),
    Allocate {
        offset: u64,
        length: u64,
        mode: i32,
    },
    Attributes(Attributes),
    Xattr {
        name: OsString,
        value: Option<Box<[u8]>>,
    },
    Close,
    BeginSync {
        data_only: bool,
        /// Those of its write, if `O_DSYNC` has caused it.
        bytes: Option<Range<u64>>,
    },
    /// The end of the fsync that began at this position of the recording.
    EndSync {
        began: usize,
    },
}

impl Change {
    /// `None` for the end of an fsync, which is no call of its own.
    fn call(&self) -> Option<Call> {
        Some(match self {
            Self::Make { entry: NewEntry::Directory { .. }, .. } => Call::Mkdir,
            Self::Make { entry: NewEntry::Link(_) | NewEntry::Symlink(_), .. } => Call::Link,
            Self::Make { .. } => Call::Create,
            Self::Remove { .. } => Call::Remove,
            Self::Rename { .. } => Call::Rename,
            Self::Write { is_mapped: true, .. } => Call::WriteBack,
            Self::Write { .. } => Call::Write,
            Self::Resize(_) => Call::Truncate,
            Self::Allocate { .. } => Call::Fallocate,
            Self::Attributes(_) | Self::Xattr { .. } => Call::Setattr,
            Self::Close => Call::Close,
            Self::BeginSync { data_only: true, .. } => Call::Fdatasync,
            Self::BeginSync { .. } => Call::Fsync,
            Self::EndSync { .. } => return None,
        })
    }

    fn changes_name(&self) -> bool {
        matches!(self, Self::Make { .. } | Self::Remove { .. } | Self::Rename { .. })
    }

    /// Whether processes can see it.
    fn is_visible(&self) -> bool {
        !matches!(self, Self::Close | Self::BeginSync { .. } | Self::EndSync { .. })
    }
}

#[derive(Debug)]
struct Entry {
    time: Nanos,
    /// A position in [`Recording::disks`], and also the id of that disk's root.
    disk: usize,
    file: FileId,
    /// That of the file at this time.
    path: Arc<str>,
    change: Change,
}

impl Entry {
    fn path_afterwards(&self) -> &str {
        match &self.change {
            Change::Rename { new_path, .. } => new_path,
            _ => &self.path,
        }
    }

    /// The file that loses a name.
    fn unlinked(&self) -> Option<FileId> {
        match self.change {
            Change::Remove { .. } => Some(self.file),
            Change::Rename { replaced, flags, .. } if !flags.contains(RenameFlags::EXCHANGE) => replaced,
            _ => None,
        }
    }
}

/// A call of `sync` or `syncfs`. It changes nothing, so it is no entry.
#[derive(Debug)]
struct SyncCall {
    disk: usize,
    /// The number of changes before it.
    point: usize,
    time: Nanos,
}

/// What the disks hold after a crash of all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CrashState {
    /// The number of changes before the crash.
    pub point: usize,
    /// The disk for which the point was chosen.
    pub disk: usize,
    pub crash: Crash,
    /// Selects what survives, where the kind of crash leaves that open.
    pub seed: u64,
}

/// A state that is on the disks.
#[derive(Debug, Clone, Copy)]
pub struct Restored {
    /// A hash of all names and contents.
    pub digest: u64,
    /// Whether a file has kept only a part of its unsynced data.
    pub is_torn: bool,
}

/// All changes of the disks, from their first mount until their nodes had stopped.
#[derive(Debug)]
pub struct Recording {
    disks: Vec<(NodeId, Arc<Disk>)>,
    clock: Clock,
    entries: Vec<Entry>,
    /// For each file the position of the last entry that refers to it.
    last_uses: Vec<usize>,
    /// The first point after the set-up. Everything before it counts as saved.
    first_point: usize,
    end: Nanos,
    bytes: u64,
    gaps: kills::Gaps,
    catch_ups: Vec<(NodeId, Range<Nanos>)>,
    sync_calls: Vec<SyncCall>,
}

impl Recording {
    pub fn node(&self, state: CrashState) -> &NodeId {
        &self.disks[state.disk].0
    }

    /// The latest time of a point. With an earlier one, writes that were acknowledged too early would be missed.
    pub fn time(&self, point: usize) -> Nanos {
        self.entries.get(point).map_or(self.end, |next| next.time)
    }

    fn is_catching_up(&self, node: &NodeId, time: Nanos) -> bool {
        self.catch_ups.iter().any(|(other, period)| other == node && period.contains(&time))
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Everything that had reached the disks at a time.
    pub fn state_at(&self, time: Nanos) -> CrashState {
        let point = self.entries.partition_point(|entry| entry.time <= time).max(self.first_point);
        CrashState { point, disk: 0, crash: Crash::Kill, seed: 0 }
    }

    /// All calls, each with its time and node, and with the path of the file if it has given that a name.
    pub fn calls(&self) -> impl Iterator<Item = (Nanos, &NodeId, Option<&str>)> {
        self.entries.iter().filter_map(|entry| {
            let is_named = matches!(entry.change.call()?, Call::Create | Call::Link | Call::Rename);
            Some((entry.time, &self.disks[entry.disk].0, is_named.then(|| entry.path_afterwards())))
        })
    }

    /// The file or directory that a lost operation would have needed an fsync of, if no such path got one in this period.
    pub fn never_synced<'a>(&self, lost: &'a FileOperation, period: &Range<Nanos>) -> Option<&'a str> {
        let path = match lost.call {
            Call::Create | Call::Mkdir | Call::Link | Call::Rename | Call::Remove => {
                lost.path.rsplit_once('/').map_or(".", |(directory, _)| directory)
            }
            _ => &lost.path,
        };

        let pattern = without_numbers(path);
        let mut syncs = self.entries.iter().filter(|entry| matches!(entry.change, Change::BeginSync { .. }));
        let is_synced =
            syncs.any(|sync| period.contains(&sync.time) && without_numbers(&sync.path) == pattern);
        (!is_synced).then_some(path)
    }

    /// States of weaker crashes that resemble this one, the weakest first.
    pub fn weaker(&self, state: CrashState) -> Vec<CrashState> {
        let earlier = self.entries[..state.point].iter().enumerate().skip(self.first_point).rev();
        let earlier = earlier.filter(|(_, entry)| entry.disk == state.disk);

        // A kill before the last writes leaves what a power failure leaves that loses them.
        let is_write = |(_, entry): &(usize, &Entry)| {
            matches!(entry.change, Change::Write { .. } | Change::BeginSync { .. })
        };
        let before_writes = earlier.clone().take_while(is_write).last();

        // The same holds for the last changes of names.
        let unsynced = earlier.take_while(|(_, entry)| !matches!(entry.change, Change::EndSync { .. }));
        let before_names = unsynced
            .filter(|(_, entry)| state.crash >= Crash::Names && entry.change.changes_name())
            .take(WEAKER_NAMES);

        let earlier_points = before_writes.into_iter().chain(before_names).map(|(point, _)| point);
        let points = [state.point].into_iter().chain(earlier_points);
        let kills = points.filter(|point| self.gaps.allow_kill(*point));
        let kills = kills.map(|point| CrashState { point, crash: Crash::Kill, ..state });
        let losses =
            [Crash::Lost, Crash::Names, Crash::StrictData].map(|crash| CrashState { crash, ..state });
        kills.chain(losses).filter(|weaker| weaker.crash < state.crash).collect()
    }

    /// Puts a state on the disks, and mounts them. No node may run.
    pub async fn restore(self: &Arc<Self>, processes: &Processes, state: CrashState) -> io::Result<Restored> {
        let mut hasher = DefaultHasher::new();
        let mut is_torn = state.crash == Crash::Kept && self.gaps.splits_write(state.point);

        for (position, (_, disk)) in self.disks.iter().enumerate() {
            let mut mounted = disk.mounted.lock().await;
            disk.unmount(processes.guardian(), &mut mounted).await.map_err(io::Error::other)?;

            let recording = Arc::clone(self);
            let backing = disk.backing.clone();
            let build = move || Ok((recording.build(state, position, &backing)?, tree::digests(&backing)?));
            let ((inodes, damage), digests) = blocking(build).await?;
            digests.hash(&mut hasher);
            is_torn |= damage.is_torn;
            disk.set_undone_sync(damage.undone_sync);

            *disk.purpose.lock() = Purpose::Recovery;
            *mounted = Some(disk.begin(processes.guardian(), inodes).await.map_err(io::Error::other)?);
        }
        Ok(Restored { digest: hasher.finish(), is_torn })
    }

    /// Copies what the disks hold into an empty folder. No node may run.
    pub fn copy_to(&self, folder: &Path) -> io::Result<()> {
        self.disks
            .iter()
            .try_for_each(|(node, disk)| tree::copy_with_owners(&disk.backing, &folder.join(&node.0)))
    }

    /// Puts such a copy back on the disks, and mounts them. `undone_syncs` has what [`Disk::undone_sync`] was then.
    pub async fn restore_copy(
        &self,
        processes: &Processes,
        folder: &Path,
        undone_syncs: &[(NodeId, Nanos)],
    ) -> io::Result<()> {
        for (node, disk) in &self.disks {
            disk.unmount(processes.guardian(), &mut *disk.mounted.lock().await)
                .await
                .map_err(io::Error::other)?;

            tree::remove(&disk.backing)?;
            tree::copy_with_owners(&folder.join(&node.0), &disk.backing)?;
            disk.set_undone_sync(undone_syncs.iter().find(|(own, _)| own == node).map(|(_, time)| *time));
            disk.provide(processes.guardian()).await.map_err(io::Error::other)?;
        }
        Ok(())
    }

    /// Replaces a directory with the files of one disk.
    fn build(&self, state: CrashState, disk: usize, directory: &Path) -> io::Result<(Arc<Inodes>, Damage)> {
        let mut replay = Replay::new(self, disk, directory, state.crash.is_strict())?;
        if let Some(sync) =
            self.sync_calls.iter().rfind(|sync| sync.disk == disk && sync.point <= state.point)
        {
            replay.advance_to(sync.point)?;
            replay.note_sync(sync.time);
        }
        replay.advance_to(state.point)?;

        let damage = replay.crash(state)?;
        Ok((replay.into_inodes(state.crash)?, damage))
    }
}
