//! Keeps what was removed until the removal is saved. A file gets another name in a directory beside the disk, so it needs
//! neither memory nor a descriptor.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::fs::{
    AtFlags, CWD, FileType, Gid, Mode, RenameFlags, Uid, chmodat, chownat, linkat, mkdirat, renameat_with,
};

use super::change::Place;
use crate::disk::inodes::{Inode, Inodes, SharedImage};

#[derive(Debug)]
pub(in crate::disk) struct Trash {
    directory: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The name of the next file.
    next: u64,
    /// The number of names that an inode has here.
    links: HashMap<u64, u64>,
}

/// What a name referred to before it was removed.
#[derive(Debug)]
pub(in crate::disk) struct Trashed {
    pub(super) inode: u64,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    File { name: u64, image: SharedImage },
    EmptyDirectory { mode: Mode, owner: Uid, group: Gid },
}

impl Trashed {
    pub(super) fn is_directory(&self) -> bool {
        matches!(self.kind, Kind::EmptyDirectory { .. })
    }
}

/// The directories that a power failure has created again, by the number that they had before their removal.
#[derive(Default)]
pub(super) struct Remade(HashMap<u64, Arc<Inode>>);

impl Remade {
    /// The same place in the present directory.
    pub(super) fn find(&self, place: Place) -> Place {
        let directory = self.0.get(&place.parent).cloned().unwrap_or(place.directory);
        Place { directory, ..place }
    }
}

impl Trash {
    /// `directory` must be on the file system of the backing files. Its contents are deleted.
    pub(super) fn open(directory: &Path) -> io::Result<Self> {
        match fs::remove_dir_all(directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => fs::create_dir(directory)?,
        }
        Ok(Self { directory: directory.to_owned(), state: Mutex::default() })
    }

    pub(in crate::disk) fn links(&self, inode: u64) -> u64 {
        self.state.lock().links.get(&inode).copied().unwrap_or_default()
    }

    /// Takes what has this name, before `remove` takes the name from it.
    pub(in crate::disk) fn take(
        &self,
        place: &Place,
        image: SharedImage,
        remove: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<Trashed> {
        let stat = place.stat()?;
        let kind = if FileType::from_raw_mode(stat.st_mode).is_dir() {
            let mode = Mode::from_raw_mode(stat.st_mode);
            Kind::EmptyDirectory {
                mode,
                owner: Uid::from_raw(stat.st_uid),
                group: Gid::from_raw(stat.st_gid),
            }
        } else {
            Kind::File { name: self.link(place, stat.st_ino)?, image }
        };

        let trashed = Trashed { inode: stat.st_ino, kind };
        if let Err(error) = remove() {
            self.discard(trashed);
            return Err(error);
        }
        Ok(trashed)
    }

    pub(super) fn restore(
        &self,
        trashed: Trashed,
        place: &Place,
        inodes: &Inodes,
        remade: &mut Remade,
    ) -> io::Result<()> {
        let directory = &*place.directory;
        match trashed.kind {
            Kind::EmptyDirectory { mode, owner, group } => {
                mkdirat(directory, &place.name, mode)?;
                chownat(directory, &place.name, Some(owner), Some(group), AtFlags::empty())?;
                chmodat(directory, &place.name, mode, AtFlags::empty())?;
                remade.0.insert(trashed.inode, directory.child(&place.name, SharedImage::default())?);
                Ok(())
            }
            Kind::File { name, image } => {
                let mut state = self.state.lock();
                renameat_with(CWD, self.path(name), directory, &place.name, RenameFlags::NOREPLACE)?;
                state.remove_link(trashed.inode);
                drop(state);

                inodes.find(directory, &place.name, image).map(drop)
            }
        }
    }

    pub(super) fn discard(&self, trashed: Trashed) {
        let Kind::File { name, .. } = trashed.kind else { return };

        // A new file can get the number of the inode at once, so its count has to be right by then.
        let mut state = self.state.lock();
        let _goes_with_the_directory = fs::remove_file(self.path(name));
        state.remove_link(trashed.inode);
    }

    fn link(&self, place: &Place, inode: u64) -> io::Result<u64> {
        let mut state = self.state.lock();
        let name = state.next;
        state.next += 1;

        linkat(&*place.directory, &place.name, CWD, self.path(name), AtFlags::empty())?;
        *state.links.entry(inode).or_default() += 1;
        Ok(name)
    }

    fn path(&self, name: u64) -> PathBuf {
        self.directory.join(name.to_string())
    }
}

impl State {
    fn remove_link(&mut self, inode: u64) {
        if let Some(count @ 2..) = self.links.remove(&inode) {
            self.links.insert(inode, count - 1);
        }
    }
}
