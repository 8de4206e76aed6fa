//! Sorts the crash states of a recording into classes of similar ones.
//!
//! A class is the kind of crash, the last call, its file, and the *shape* of the disk: which files exist once or
//! several times, have unsynced data, or are empty. Numbers in names are ignored, so classes do not depend on
//! the recording. Of successive points with the same state only the last one counts.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::io;
use std::path::Path;

use history::{Nanos, Roles};
use internal::crash::Crash;

use super::names::Names;
use super::replay::Replay;
use super::{Change, CrashState, Entry, FileId, Recording};
use crate::disk::image::PAGE_BYTES;
use crate::disk::tree;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Class {
    pub crash: Crash,
    /// Whether no write was acknowledged yet.
    pub is_first_start: bool,
    /// Whether the node catches up after an absence. A received snapshot often has the same files as its own.
    pub is_catch_up: bool,
    /// A hash of the node's role, the last call and its file.
    pub call: u64,
    pub shape: u64,
}

/// The states of each class, with the seed 0.
pub type Classes = BTreeMap<Class, Vec<CrashState>>;

impl Recording {
    /// Finds the states of all crashes up to the `strongest`, with a replay in the directory `scratch`.
    ///
    /// # Errors
    /// Also when the replay does not end with the files that the disks have. So no state may be restored before.
    pub fn classes(
        &self,
        strongest: Crash,
        roles: &Roles,
        first_write: Nanos,
        scratch: &Path,
    ) -> io::Result<Classes> {
        let names = Names::of(&self.entries);
        let mut classes = Classes::new();
        for (disk, (node, real)) in self.disks.iter().enumerate() {
            let ordered = scratch.join("ordered");
            let strict =
                strongest.is_strict().then(|| Replay::new(self, disk, &scratch.join("strict"), true));
            let mut survey = Survey {
                ordered: Followed::new(Replay::new(self, disk, &ordered, false)?),
                strict: strict.transpose()?.map(Followed::new),
                files: HashMap::new(),
                shape: Shape::default(),
            };

            let role = roles.position_of(node);
            let mut last_call = 0;
            let own = self.entries.iter().enumerate().filter(|(_, entry)| entry.disk == disk);
            for (point, next) in own.map(|(at, entry)| (at, Some(entry))).chain([(self.entries.len(), None)])
            {
                let is_set_up = point < self.first_point;
                let crashes = survey.crashes_before(next, self.gaps.allow_kill(point));

                for crash in crashes.filter(|crash| *crash <= strongest && !is_set_up) {
                    let class = Class {
                        crash,
                        is_first_start: self.time(point) < first_write,
                        is_catch_up: self.is_catching_up(node, self.time(point)),
                        call: last_call,
                        shape: survey.shape_for(crash),
                    };
                    classes.entry(class).or_default().push(CrashState { point, disk, crash, seed: 0 });
                }

                let Some(entry) = next else { break };
                let name = hash(names.pattern(entry.path_afterwards()));
                survey.apply(point, entry, name, is_set_up)?;
                if entry.change.is_visible() {
                    last_call = hash((role, entry.change.call(), name));
                }
            }

            if let Some(file) = first_difference(&ordered, &real.backing)? {
                return Err(io::Error::other(format!(
                    "the replay of {node} differs from its data directory in `{file}`; unless a program has changed \
                     the folder `disk` of the node, this is a bug of shakedown"
                )));
            }
        }

        tree::remove(scratch)?;
        Ok(classes)
    }
}

fn first_difference(one: &Path, other: &Path) -> io::Result<Option<String>> {
    let one = tree::digests(one)?;
    let other = tree::digests(other)?;
    let differing = one.keys().chain(other.keys()).find(|path| one.get(*path) != other.get(*path));
    Ok(differing.map(|path| path.display().to_string()))
}

/// Follows one disk through the recording.
struct Survey<'a> {
    ordered: Followed<'a>,
    strict: Option<Followed<'a>>,
    files: HashMap<FileId, FileState>,
    shape: Shape,
}

struct Followed<'a> {
    replay: Replay<'a>,
    /// For each call that the journal ever had, a hash of it and its file.
    journaled: Vec<u64>,
}

impl<'a> Followed<'a> {
    fn new(replay: Replay<'a>) -> Self {
        Self { replay, journaled: Vec::new() }
    }

    fn oldest_unsaved_call(&self) -> Option<u64> {
        let (oldest, _) = self.replay.journal().unsaved_span()?;
        Some(self.journaled[oldest as usize - 1])
    }

    /// Whether this is the last point at which the journal can lose all of its calls, and some of them.
    fn losses_before(&self, next: Option<&Entry>) -> (bool, bool) {
        let is_last = next.is_none_or(|next| self.replay.may_commit_at(next));
        let span = self.replay.journal().unsaved_span().filter(|_| is_last);
        (span.is_some(), span.is_some_and(|(oldest, newest)| oldest < newest))
    }
}

struct FileState {
    /// A hash of its path without numbers, as of its last change.
    name: u64,
    is_empty: bool,
    is_unsynced: bool,
    has_unsynced_append: bool,
    /// Whether it relies on what ext4 saves without an fsync.
    needs_ordered_disk: bool,
    /// The offsets of the first and the last sector that were changed since it was last saved completely.
    changed: Option<(u64, u64)>,
}

impl Survey<'_> {
    /// The part of the shape that matters for a crash.
    fn shape_for(&self, crash: Crash) -> u64 {
        let unsynced = (crash >= Crash::Lost).then_some(self.shape.of_unsynced);
        let followed = if crash.is_strict() { self.strict.as_ref() } else { Some(&self.ordered) };
        let loses_names = crash >= Crash::Names && crash != Crash::StrictData;
        let oldest_name = followed.filter(|_| loses_names).and_then(Followed::oldest_unsaved_call);
        hash((self.shape.of_names, unsynced, oldest_name))
    }

    /// The crashes whose state differs from that of weaker ones, and ends with the next change.
    fn crashes_before(&self, next: Option<&Entry>, allows_kill: bool) -> impl Iterator<Item = Crash> + use<> {
        let (names, some_names) = self.ordered.losses_before(next);
        let strict = self.strict.as_ref().map(|strict| strict.losses_before(next));
        let (strict_names, some_strict_names) = strict.unwrap_or_default();

        let next = next.map(|entry| &entry.change);
        let changes_contents = next.is_some_and(Change::is_visible);
        let changes_anything = !matches!(next, Some(Change::BeginSync { .. }));
        let may_save = changes_anything && !matches!(next, Some(Change::Write { .. }));

        let unsynced = self.shape.all.unsynced;
        let last = self.ordered.replay.written_last.and_then(|file| self.files.get(&file)?.changed);
        let has_sectors = last.is_some_and(|(first, last)| first < last);
        let has_pages = last.is_some_and(|(first, last)| first / PAGE_BYTES < last / PAGE_BYTES);

        let all = [
            (if allows_kill { Crash::Kill } else { Crash::Kept }, changes_contents),
            (Crash::Lost, may_save && unsynced > 0),
            (Crash::Reordered, changes_anything && last.is_some() && unsynced > 1),
            (Crash::Torn, changes_anything && has_sectors),
            (Crash::Zeros, may_save && self.shape.all.with_unsynced_append > 0),
            (Crash::Scattered, may_save && (has_pages || unsynced > 1)),
            (Crash::Names, names),
            (Crash::SomeNames, some_names),
            (Crash::StrictData, may_save && self.shape.all.needing_ordered_disk > 0),
            (Crash::StrictNames, strict_names),
            (Crash::StrictSomeNames, some_strict_names),
        ];
        all.into_iter().filter_map(|(crash, is_new)| is_new.then_some(crash))
    }

    fn apply(&mut self, point: usize, entry: &Entry, name: u64, is_set_up: bool) -> io::Result<()> {
        for Followed { replay, journaled } in [&mut self.ordered].into_iter().chain(&mut self.strict) {
            replay.advance_to(point + 1)?;
            journaled.resize(replay.journal().now().calls as usize, hash((entry.change.call(), name)));
        }

        for file in [entry.file].into_iter().chain(entry.unlinked()) {
            let before = self.files.remove(&file);
            before.iter().for_each(|state| self.shape.add(state, -1));
            let Some(inode) = self.ordered.replay.inode(file)? else { continue };

            let is_unsynced = !is_set_up && inode.image().has_unsaved_writes();
            let strict = self.strict.as_ref().map_or(Ok(None), |strict| strict.replay.inode(file))?;
            let is_strictly_unsynced = !is_set_up && strict.is_some_and(|inode| !inode.image().is_clean());

            let mut changed = before.and_then(|state| state.changed).filter(|_| is_unsynced);
            if is_unsynced && let Change::Write { offset, data, .. } = &entry.change {
                for sector in
                    inode.image().changed_sectors(inode.file()?, *offset..offset + data.len() as u64)?
                {
                    let (first, last) = changed.unwrap_or((sector, sector));
                    changed = Some((first.min(sector), last.max(sector)));
                }
            }

            let is_flushed = !inode.image().has_unflushed_writes();
            let state = FileState {
                name,
                is_empty: inode.stat()?.st_size == 0,
                is_unsynced,
                has_unsynced_append: is_unsynced && inode.image().has_unflushed_growth(),
                needs_ordered_disk: is_strictly_unsynced && is_flushed,
                changed,
            };
            self.shape.add(&state, 1);
            self.files.insert(file, state);
        }
        Ok(())
    }
}

#[derive(Default)]
struct FileCounts {
    files: i64,
    empty: i64,
    unsynced: i64,
    with_unsynced_append: i64,
    needing_ordered_disk: i64,
}

/// Its hashes are the exclusive or of one hash for each name, so a change does not visit the other files.
#[derive(Default)]
struct Shape {
    all: FileCounts,
    by_name: HashMap<u64, FileCounts>,
    of_names: u64,
    of_unsynced: u64,
}

impl Shape {
    fn add(&mut self, file: &FileState, count: i64) {
        self.toggle(file.name);
        for counts in [&mut self.all, self.by_name.entry(file.name).or_default()] {
            counts.files += count;
            counts.empty += count * i64::from(file.is_empty);
            counts.unsynced += count * i64::from(file.is_unsynced);
            counts.with_unsynced_append += count * i64::from(file.has_unsynced_append);
            counts.needing_ordered_disk += count * i64::from(file.needs_ordered_disk);
        }
        self.toggle(file.name);
    }

    /// Puts a name into the hashes, or takes it out.
    fn toggle(&mut self, name: u64) {
        let Some(counts) = self.by_name.get(&name).filter(|counts| counts.files > 0) else { return };
        self.of_names ^= hash((name, counts.files > 1, counts.empty > 0));
        if counts.unsynced > 0 {
            self.of_unsynced ^= hash(name);
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}
