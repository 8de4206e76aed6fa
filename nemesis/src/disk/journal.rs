//! Changes that only an fsync of a directory saves, in the strictest reading of POSIX.
//!
//! Created, removed and moved names and truncations are kept in their order, as in the journal of ext4 or XFS. An fsync
//! saves the last change of its file or directory, and everything before it; an `fdatasync` ignores new names of old
//! files. A power failure undoes all changes after one of them. Removed files are kept in a trash directory until their
//! removal is saved.

use std::collections::{HashMap, VecDeque};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::fs::{
    AtFlags, CWD, FileType, Mode, RenameFlags, Stat, linkat, mkdirat, renameat_with, statat, unlinkat,
};

use super::image::Truncation;
use super::inodes::Inode;
use crate::rng::SeededRng;

/// A name in a directory.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub(super) directory: Arc<Inode>,
    pub(super) name: OsString,
}

impl Place {
    pub(super) fn stat(&self) -> io::Result<Stat> {
        Ok(statat(&*self.directory, &self.name, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    pub(super) fn unlink(&self, flags: AtFlags) -> io::Result<()> {
        Ok(unlinkat(&*self.directory, &self.name, flags)?)
    }

    pub(super) fn rename(&self, to: &Self, flags: RenameFlags) -> io::Result<()> {
        Ok(renameat_with(&*self.directory, &self.name, &*to.directory, &to.name, flags)?)
    }

    /// The same place after its directory may have been created again.
    fn among(self, remade: &Remade) -> io::Result<Self> {
        let directory = remade.get(&self.directory.stat()?.st_ino).cloned().unwrap_or(self.directory);
        Ok(Self { directory, ..self })
    }

    /// The inode of the directory, and after it that with this name if there is one.
    fn inodes(&self) -> io::Result<Vec<u64>> {
        Ok([self.directory.stat()?].into_iter().chain(self.stat().ok()).map(|stat| stat.st_ino).collect())
    }
}

/// The directories that a power failure has created again, by the inode that they had before their removal.
type Remade = HashMap<u64, Arc<Inode>>;

/// The previous state of a removed name.
#[derive(Debug)]
enum RemovedName {
    /// A file, kept in the trash directory.
    File { number: u64, inode: u64 },
    /// An empty directory.
    Directory { mode: Mode, inode: u64 },
}

#[derive(Debug)]
enum Change {
    Made(Place),
    Removed(Place, Option<RemovedName>),
    Renamed { from: Place, to: Place, replaced: Option<RemovedName>, flags: RenameFlags },
    Truncated(Arc<Inode>, Truncation),
}

#[derive(Debug)]
struct Entry {
    number: u64,
    change: Change,
    /// The inodes whose fsync saves it.
    concerns: Vec<u64>,
    /// Whether an `fdatasync` saves it too.
    is_data: bool,
}

#[derive(Debug, Default)]
struct State {
    entries: VecDeque<Entry>,
    next: u64,
    next_grave: u64,
    /// The number of names of an inode in the trash directory.
    trash: HashMap<u64, u64>,
}

/// Unsaved changes, the oldest first.
#[derive(Debug)]
pub(super) struct Journal {
    trash: PathBuf,
    state: Mutex<State>,
}

/// All changes up to a moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mark(u64);

impl Journal {
    /// Creates an empty journal. `trash` is a separate directory on the file system of the backing files; its contents
    /// are deleted.
    pub(super) fn open(trash: &Path) -> io::Result<Self> {
        match fs::remove_dir_all(trash) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => fs::create_dir(trash)?,
        }
        Ok(Self { trash: trash.to_owned(), state: Mutex::default() })
    }

    pub(super) fn trashed_links(&self, inode: u64) -> u64 {
        self.state.lock().trash.get(&inode).copied().unwrap_or_default()
    }

    /// An inode got its first name, or another one.
    pub(super) fn named(&self, place: Place, is_new: bool) -> io::Result<()> {
        let concerns = place.inodes()?;
        self.push(Change::Made(place), concerns, is_new);
        Ok(())
    }

    pub(super) fn truncated(&self, inode: &Arc<Inode>, truncation: Truncation) -> io::Result<()> {
        let number = inode.stat()?.st_ino;
        self.push(Change::Truncated(Arc::clone(inode), truncation), vec![number], true);
        Ok(())
    }

    pub(super) fn remove(&self, place: Place, flags: AtFlags) -> io::Result<()> {
        let concerns = place.inodes()?;
        let trashed = self.move_to_trash(&place)?;
        place.unlink(flags).inspect_err(|_| self.discard(&trashed))?;
        self.push(Change::Removed(place, trashed), concerns, false);
        Ok(())
    }

    /// Moves a name, which may replace another.
    pub(super) fn rename(&self, from: Place, to: Place, flags: RenameFlags) -> io::Result<()> {
        let (old, new, replaces) = (from.inodes()?, to.inodes()?, flags.is_empty());
        let replaced = if replaces { self.move_to_trash(&to)? } else { None };
        let renamed = from.rename(&to, flags);
        // Two names of the same inode are both kept.
        let is_same_inode = old.get(1) == new.get(1);
        if renamed.is_err() || (is_same_inode && replaces) {
            self.discard(&replaced);
            return renamed;
        }
        self.push(Change::Renamed { from, to, replaced, flags }, [old, new].concat(), false);
        Ok(())
    }

    /// Starts an fsync.
    pub(super) fn mark(&self) -> Mark {
        Mark(self.state.lock().next)
    }

    /// Ends a successful fsync of an inode that started at a mark. Returns the inodes of the saved changes.
    pub(super) fn save(&self, inode: u64, mark: Mark, data_only: bool) -> Vec<u64> {
        let saved: Vec<Entry> = {
            let mut state = self.state.lock();
            let concerns = |entry: &Entry| {
                entry.number < mark.0 && entry.concerns.contains(&inode) && (entry.is_data || !data_only)
            };
            let count = state.entries.iter().rposition(concerns).map_or(0, |last| last + 1);
            state.entries.drain(..count).collect()
        };
        let inodes = saved.iter().flat_map(|entry| &entry.concerns).copied().collect();
        saved.into_iter().for_each(|entry| self.keep(entry.change));
        inodes
    }

    /// Applies a power failure: undoes all changes after a random one. Returns their number.
    pub(super) fn cut(&self, rng: &mut SeededRng) -> io::Result<u64> {
        let unsaved = self.state.lock().entries.len();
        self.cut_after(if rng.one_in(2) { 0 } else { rng.below(unsaved + 1) })
    }

    /// The numbers of the unsaved changes. Its end is that of the next one.
    pub(super) fn unsaved(&self) -> Range<u64> {
        let state = self.state.lock();
        state.next - state.entries.len() as u64..state.next
    }

    /// Saves so many changes, and undoes the others. Returns their number.
    pub(super) fn cut_after(&self, kept: usize) -> io::Result<u64> {
        let mut entries = std::mem::take(&mut self.state.lock().entries);
        let lost = entries.split_off(kept.min(entries.len()));
        let count = lost.len() as u64;
        let mut remade = Remade::new();
        lost.into_iter().rev().try_for_each(|entry| self.undo(entry.change, &mut remade))?;
        entries.into_iter().for_each(|entry| self.keep(entry.change));
        Ok(count)
    }

    /// The change was saved.
    fn keep(&self, change: Change) {
        match change {
            Change::Removed(_, trashed) | Change::Renamed { replaced: trashed, .. } => self.discard(&trashed),
            Change::Truncated(inode, truncation) => inode.image().keep_truncation(truncation),
            Change::Made(_) => {}
        }
    }

    /// The change was lost.
    fn undo(&self, change: Change, remade: &mut Remade) -> io::Result<()> {
        match change {
            Change::Made(place) => {
                let place = place.among(remade)?;
                let is_directory = FileType::from_raw_mode(place.stat()?.st_mode).is_dir();
                place.unlink(if is_directory { AtFlags::REMOVEDIR } else { AtFlags::empty() })
            }
            Change::Removed(place, trashed) => self.restore(trashed, &place.among(remade)?, remade),
            Change::Renamed { from, to, replaced, flags } => {
                let (from, to) = (from.among(remade)?, to.among(remade)?);
                to.rename(&from, flags).and_then(|()| self.restore(replaced, &to, remade))
            }
            Change::Truncated(inode, truncation) => inode.image().undo_truncation(inode.file()?, truncation),
        }
    }

    /// Links a removed file into the trash directory.
    fn move_to_trash(&self, place: &Place) -> io::Result<Option<RemovedName>> {
        let Ok(stat) = place.stat() else {
            return Ok(None);
        };
        if FileType::from_raw_mode(stat.st_mode).is_dir() {
            return Ok(Some(RemovedName::Directory {
                mode: Mode::from_raw_mode(stat.st_mode),
                inode: stat.st_ino,
            }));
        }
        let mut state = self.state.lock();
        let number = state.next_grave;
        state.next_grave += 1;
        linkat(&*place.directory, &place.name, CWD, self.trash_path(number), AtFlags::empty())?;
        *state.trash.entry(stat.st_ino).or_default() += 1;
        Ok(Some(RemovedName::File { number, inode: stat.st_ino }))
    }

    fn restore(&self, trashed: Option<RemovedName>, place: &Place, remade: &mut Remade) -> io::Result<()> {
        let Place { directory, name } = place;
        match trashed {
            None => Ok(()),
            Some(RemovedName::Directory { mode, inode }) => {
                mkdirat(directory, name, mode)?;
                remade.insert(inode, directory.child(name)?);
                Ok(())
            }
            Some(RemovedName::File { number, .. }) => {
                Ok(renameat_with(CWD, self.trash_path(number), directory, name, RenameFlags::NOREPLACE)?)
            }
        }
    }

    /// Deletes a file from the trash directory, after its removal was saved.
    fn discard(&self, trashed: &Option<RemovedName>) {
        let Some(RemovedName::File { number, inode }) = trashed else { return };
        // A remaining file is removed with the trash directory.
        let _ = fs::remove_file(self.trash_path(*number));
        let mut state = self.state.lock();
        if let Some(count @ 2..) = state.trash.remove(inode) {
            state.trash.insert(*inode, count - 1);
        }
    }

    fn trash_path(&self, number: u64) -> PathBuf {
        self.trash.join(number.to_string())
    }

    fn push(&self, change: Change, concerns: Vec<u64>, is_data: bool) {
        let mut state = self.state.lock();
        let number = state.next;
        state.next += 1;
        state.entries.push_back(Entry { number, change, concerns, is_data });
    }
}
