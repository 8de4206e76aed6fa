//! Collects the changes of mounted disks. They are kept in memory, because every crash state replays them.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use history::{Clock, Nanos, NodeId};
use parking_lot::Mutex;
use rustix::fs::{AtFlags, Gid, RenameFlags, Uid};

use super::kills::Gaps;
use super::names::Names;
use super::{Change, Entry, FileId, Name, Recording, SyncCall};
use crate::disk::filesystem::{NewEntry, Owner, Purpose};
use crate::disk::inodes::ROOT;
use crate::disk::{Disk, tree};
use crate::process::Processes;
use crate::procfs;

/// The size limit of a recording: the written data of all disks, and [`ENTRY_BYTES`] for each change.
const LIMIT_BYTES: u64 = 512 << 20;
const ENTRY_BYTES: u64 = 512;
/// What FUSE has as the caller of a request that the kernel makes on its own.
const NO_CALLER: u32 = 0;

/// A name in the directory with this inode number.
type Place<'a> = (u64, &'a OsStr);

#[derive(Debug, thiserror::Error)]
#[error(
    "the recording exceeds its limit of {limit} MiB, at `{0}`; use a lower --rate or --time-limit, or configure \
     the server to write smaller files",
    limit = LIMIT_BYTES >> 20
)]
pub struct TooLarge(Arc<str>);

pub struct DiskRecorder {
    disks: Vec<(NodeId, Arc<Disk>)>,
    log: Arc<Mutex<Log>>,
}

/// Where one disk reports its changes. A `caller` is the id of a thread, and a `number` that of an inode.
#[derive(Debug, Clone)]
pub(in crate::disk) struct DiskLog {
    log: Arc<Mutex<Log>>,
    disk: usize,
}

#[derive(Debug)]
struct Log {
    clock: Clock,
    entries: Vec<Entry>,
    bytes: u64,
    /// By disk and inode number.
    ids: HashMap<(usize, u64), FileId>,
    /// The last name of each file. Roots have none.
    names: Vec<Option<Name>>,
    last_uses: Vec<usize>,
    /// The files that were truncated to zero and not closed since.
    emptied: HashSet<FileId>,
    /// Until the cluster serves: the point after the last change of each program.
    programs: Option<HashMap<Program, usize>>,
    first_point: usize,
    has_unknown_file: bool,
    catch_ups: Vec<(NodeId, Range<Nanos>)>,
    sync_calls: Vec<SyncCall>,
}

/// A process with its executable. A launch script that ends with `exec` is another program than its server.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Program(i32, Option<PathBuf>);

impl Program {
    /// The thread waits for the disk, so this reads no file of `/proc` that locks its memory.
    fn of(thread: i32) -> Option<Self> {
        let process = procfs::status(thread)?.tgid;
        Some(Self(process, fs::read_link(format!("/proc/{process}/exe")).ok()))
    }
}

impl DiskRecorder {
    /// Records the disks of all nodes that have one. None may have been mounted yet.
    pub fn attach(processes: &Processes, clock: Clock) -> io::Result<Self> {
        let with_disk = |node: NodeId| processes.disk(&node).map(|disk| (node, disk));
        Self::of_disks(processes.nodes().into_iter().filter_map(with_disk).collect(), clock)
    }

    pub(super) fn of_disks(disks: Vec<(NodeId, Arc<Disk>)>, clock: Clock) -> io::Result<Self> {
        let log = Arc::new(Mutex::new(Log {
            clock,
            entries: Vec::new(),
            bytes: 0,
            ids: (0..disks.len()).map(|disk| ((disk, ROOT), disk)).collect(),
            names: vec![None; disks.len()],
            last_uses: vec![0; disks.len()],
            emptied: HashSet::new(),
            programs: Some(HashMap::new()),
            first_point: 0,
            has_unknown_file: false,
            catch_ups: Vec::new(),
            sync_calls: Vec::new(),
        }));

        for (position, (_, disk)) in disks.iter().enumerate() {
            let disk_log = DiskLog { log: Arc::clone(&log), disk: position };
            disk_log.add_existing(&disk.backing)?;
            *disk.purpose.lock() = Purpose::Recording(disk_log);
        }

        let existing = log.lock().entries.len();
        log.lock().first_point = existing;
        Ok(Self { disks, log })
    }

    /// The cluster serves, so programs that have ended were set-up commands. They often end with `sync` or `syncfs`,
    /// which FUSE does not pass on.
    pub fn end_set_up(&self) {
        let programs = self.log.lock().programs.take().unwrap_or_default();
        let ended = programs.iter().filter(|(program, _)| Program::of(program.0).as_ref() != Some(program));
        if let Some(point) = ended.map(|(_, point)| *point).max() {
            self.log.lock().first_point = point;
        }
    }

    /// Lets all changes so far count as saved.
    pub fn save_all(&self) {
        let mut log = self.log.lock();
        log.first_point = log.entries.len();
    }

    /// A node has caught up from this time until now.
    pub fn add_catch_up(&self, node: &NodeId, since: Nanos) {
        let mut log = self.log.lock();
        let now = log.clock.now();
        log.catch_ups.push((node.clone(), since..now));
    }

    /// Whether a node has used a kind of file name since this time that is nowhere else in the recording.
    pub fn has_new_name(&self, node: &NodeId, since: Nanos) -> bool {
        let log = self.log.lock();
        let names = Names::of(&log.entries);
        let pattern = |entry: &Entry| names.pattern(entry.path_afterwards());

        let changes = log.entries.iter().filter(|entry| entry.change.changes_name());
        let (own, others): (Vec<&Entry>, Vec<&Entry>) =
            changes.partition(|entry| entry.time >= since && self.disks[entry.disk].0 == *node);
        let usual: HashSet<String> = others.into_iter().map(pattern).collect();
        own.into_iter().any(|entry| !usual.contains(&pattern(entry)))
    }

    /// How much of its size limit the recording has used, from 0 to 1.
    pub fn used_share(&self) -> f64 {
        self.log.lock().bytes as f64 / LIMIT_BYTES as f64
    }

    pub fn check(&self) -> Result<(), TooLarge> {
        let log = self.log.lock();
        let last = log.entries.last().filter(|_| log.bytes > LIMIT_BYTES);
        last.map_or(Ok(()), |entry| Err(TooLarge(Arc::clone(&entry.path))))
    }

    /// Unmounts the disks, so that the kernel writes all mapped pages. No node may run. `is_scratch` tells the
    /// files whose contents no start depends on, by their path in the data directory.
    pub async fn finish(
        self,
        processes: &Processes,
        is_scratch: &(dyn Fn(&str) -> bool + Sync),
    ) -> io::Result<Recording> {
        for (_, disk) in &self.disks {
            disk.unmount(processes.guardian(), &mut *disk.mounted.lock().await)
                .await
                .map_err(io::Error::other)?;
        }
        self.into_recording(is_scratch)
    }

    pub(super) fn into_recording(self, is_scratch: &dyn Fn(&str) -> bool) -> io::Result<Recording> {
        self.check().map_err(io::Error::other)?;

        let mut log = self.log.lock();
        if log.has_unknown_file {
            return Err(io::Error::other("a file was created in the folder `disk` of a node; use {data}"));
        }

        let entries = std::mem::take(&mut log.entries);
        Ok(Recording {
            disks: self.disks,
            clock: log.clock,
            gaps: Gaps::of(&entries, is_scratch),
            entries,
            last_uses: log.last_uses.clone(),
            first_point: log.first_point,
            end: log.clock.now(),
            bytes: log.bytes,
            catch_ups: log.catch_ups.clone(),
            sync_calls: std::mem::take(&mut log.sync_calls),
        })
    }
}

impl DiskLog {
    /// Records the files that a description has put into the data directory.
    fn add_existing(&self, backing: &Path) -> io::Result<()> {
        let all = tree::entries(backing)?;
        for (path, metadata) in &all {
            let directory = path.parent().and_then(|parent| all.get(parent)).map_or(ROOT, MetadataExt::ino);
            let place = (directory, path.file_name().unwrap_or_default());
            let owner = (Uid::from_raw(metadata.uid()), Gid::from_raw(metadata.gid()));
            let mode = metadata.mode();

            if metadata.is_dir() {
                self.made(NO_CALLER, metadata.ino(), place, &NewEntry::Directory { mode }, owner);
            } else {
                let data = fs::read(backing.join(path))?.into();
                self.made(
                    NO_CALLER,
                    metadata.ino(),
                    place,
                    &NewEntry::File { mode, is_exclusive: true },
                    owner,
                );
                self.changed(
                    NO_CALLER,
                    metadata.ino(),
                    Change::Write { offset: 0, data, is_mapped: false, is_direct: false },
                );
            }
        }
        Ok(())
    }

    pub(in crate::disk) fn note_sync(&self, time: Nanos) {
        let mut log = self.log.lock();
        let point = log.entries.len();
        log.sync_calls.push(SyncCall { disk: self.disk, point, time });
    }

    pub(in crate::disk) fn made(
        &self,
        caller: u32,
        number: u64,
        at: Place<'_>,
        entry: &NewEntry<u64>,
        owner: Owner,
    ) {
        let mut log = self.log.lock();
        if !matches!(entry, NewEntry::Link(_)) {
            let new = log.names.len();
            log.ids.insert((self.disk, number), new);
            log.names.push(None);
            log.last_uses.push(0);
        }

        let file = log.id(self.disk, number);
        let at = log.set_name(self.disk, file, at);
        log.push(caller, self.disk, file, Change::Make { at, entry: entry.renumbered(|_| file), owner });
    }

    pub(in crate::disk) fn removed(&self, caller: u32, number: u64, at: Place<'_>, flags: AtFlags) {
        let mut log = self.log.lock();
        let file = log.id(self.disk, number);

        // A file that is moved by `link` and `unlink` keeps its new name.
        let last_name = log.names[file].take();
        let at = log.set_name(self.disk, file, at);
        log.push(caller, self.disk, file, Change::Remove { at, flags });
        log.names[file] = last_name;
    }

    pub(in crate::disk) fn renamed(
        &self,
        caller: u32,
        number: u64,
        [old, new]: [Place<'_>; 2],
        replaced: Option<u64>,
        flags: RenameFlags,
    ) {
        let mut log = self.log.lock();
        let file = log.id(self.disk, number);
        let replaced = replaced.map(|number| log.id(self.disk, number));

        let to = log.set_name(self.disk, file, new);
        let new_path = log.path(file);
        let from = log.set_name(self.disk, file, old);
        if let Some(other) = replaced.filter(|_| flags.contains(RenameFlags::EXCHANGE)) {
            log.names[other] = Some(from.clone());
        }

        log.push(caller, self.disk, file, Change::Rename { from, to: to.clone(), new_path, replaced, flags });
        log.names[file] = Some(to);
    }

    /// Returns the position of the entry.
    pub(in crate::disk) fn changed(&self, caller: u32, number: u64, change: Change) -> usize {
        let mut log = self.log.lock();
        let position = log.entries.len();
        let file = log.id(self.disk, number);

        if matches!(change, Change::Resize(0)) {
            log.emptied.insert(file);
        }
        log.push(caller, self.disk, file, change);
        position
    }

    pub(in crate::disk) fn closed(&self, number: u64) {
        let mut log = self.log.lock();
        let file = log.id(self.disk, number);
        if log.emptied.remove(&file) {
            log.push(NO_CALLER, self.disk, file, Change::Close);
        }
    }

    /// Returns what records the end of the fsync.
    pub(in crate::disk) fn sync_began(
        &self,
        caller: u32,
        number: u64,
        data_only: bool,
        bytes: Option<Range<u64>>,
    ) -> impl FnOnce() + use<> {
        let began = self.changed(caller, number, Change::BeginSync { data_only, bytes });
        let log = self.clone();
        move || _ = log.changed(NO_CALLER, number, Change::EndSync { began })
    }
}

impl Log {
    /// The file that the next entry refers to by this inode number.
    fn id(&mut self, disk: usize, number: u64) -> FileId {
        let known = self.ids.get(&(disk, number)).copied();
        self.has_unknown_file |= known.is_none();

        let file = known.unwrap_or(disk);
        self.last_uses[file] = self.entries.len();
        file
    }

    fn set_name(&mut self, disk: usize, file: FileId, (directory, name): Place<'_>) -> Name {
        let name = Name { directory: self.id(disk, directory), name: name.to_owned() };
        if !self.has_unknown_file {
            self.names[file] = Some(name.clone());
        }
        name
    }

    fn path(&self, file: FileId) -> Arc<str> {
        let upwards =
            std::iter::successors(self.names[file].as_ref(), |at| self.names[at.directory].as_ref());
        let mut parts: Vec<_> = upwards.map(|at| at.name.to_string_lossy()).collect();
        parts.reverse();
        if parts.is_empty() { ".".into() } else { parts.join("/").into() }
    }

    fn push(&mut self, caller: u32, disk: usize, file: FileId, change: Change) {
        if self.bytes > LIMIT_BYTES {
            return;
        }
        self.bytes += ENTRY_BYTES;
        if let Change::Write { data, .. } | Change::Xattr { value: Some(data), .. } = &change {
            self.bytes += data.len() as u64;
        }

        self.entries.push(Entry { time: self.clock.now(), disk, file, path: self.path(file), change });
        if let Some(programs) = self.programs.as_mut().filter(|_| caller != NO_CALLER) {
            programs.extend(Program::of(caller.cast_signed()).map(|program| (program, self.entries.len())));
        }
    }
}
