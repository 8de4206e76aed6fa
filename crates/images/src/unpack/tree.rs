//! The folder into which layers are unpacked, and all changes to it.
//!
//! Each change has the same three steps, which keep it inside. The links in the parent of the path are followed here, within
//! the root. The kernel opens the result with `RESOLVE_IN_ROOT` and `RESOLVE_NO_SYMLINKS`. A call that does not follow links
//! then changes one name in that folder. A file that exists is replaced and never opened, because it can be a link.
//!
//! All paths are relative to the root, and have no `.` or `..`.

use std::collections::{BTreeMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rustix::fs::{self as sys, AtFlags, Mode, OFlags, ResolveFlags, Timespec, Timestamps};
use rustix::io::Errno;

use crate::account::{Owner, Owners};
use crate::error::Result;
use crate::limits::{self, Totals};
use crate::{ImageError, paths};

/// The permissions and the sticky bit.
const KEPT_MODE: u32 = 0o1777;
/// What a folder has if no layer lists it.
const IMPLIED: Attributes = Attributes { mode: 0o755, modified_s: 0, owner: Owner { uid: 0, gid: 0 } };

#[derive(Debug, Clone, Copy)]
pub(super) struct Attributes {
    pub(super) mode: u32,
    /// Since 1970. Python compares it with the time in its compiled files.
    pub(super) modified_s: i64,
    pub(super) owner: Owner,
}

impl Attributes {
    fn times(self) -> Timestamps {
        let time = Timespec { tv_sec: self.modified_s, tv_nsec: 0 };
        Timestamps { last_access: time, last_modification: time }
    }
}

pub(super) struct Tree {
    root: OwnedFd,
    /// All folders, by their path without links. Their attributes are set last, because each change inside resets the time.
    folders: BTreeMap<OsString, Attributes>,
    /// Hashes of the paths that the current layer has added, which its whiteouts spare. The key is random, so an image cannot
    /// provoke a collision.
    added: HashSet<u64>,
    hasher: RandomState,
    /// The last parent as the layer names it. Neighbours in a layer mostly share it.
    last_parent: Option<(PathBuf, Rc<Folder>)>,
    limits: Totals,
    /// Both count every folder that was ever created, including those that no layer lists.
    created_folders: u64,
    folder_path_bytes: u64,
}

struct Folder {
    /// Without links.
    path: PathBuf,
    descriptor: OwnedFd,
}

/// A name in an open folder.
struct Place<'a> {
    folder: Rc<Folder>,
    name: &'a OsStr,
}

impl Place<'_> {
    fn path(&self) -> PathBuf {
        self.folder.path.join(self.name)
    }
}

impl Tree {
    pub(super) fn new(root: &Path, limits: Totals) -> Result<Self> {
        Ok(Self {
            root: File::open(root)?.into(),
            folders: BTreeMap::from([(OsString::new(), IMPLIED)]),
            added: HashSet::new(),
            hasher: RandomState::new(),
            last_parent: None,
            limits,
            created_folders: 0,
            folder_path_bytes: 0,
        })
    }

    pub(super) fn start_layer(&mut self) {
        self.added.clear();
    }

    /// A folder that exists keeps its content.
    pub(super) fn add_folder(&mut self, path: &Path, attributes: Attributes) -> Result<()> {
        if path.as_os_str().is_empty() {
            self.folders.insert(OsString::new(), attributes);
            return Ok(());
        }

        let place = self.claim(path)?;
        let path = place.path();
        if !self.is_folder(&path) {
            self.count_folder(&path)?;
            self.replace(&place, |folder, name| sys::mkdirat(folder, name, Mode::RWXU))?;
        }
        self.folders.insert(path.into(), attributes);
        Ok(())
    }

    pub(super) fn add_file(
        &mut self,
        path: &Path,
        attributes: Attributes,
        fill: impl FnOnce(&File) -> Result<()>,
    ) -> Result<()> {
        let place = self.claim(path)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file =
            File::from(self.replace(&place, |folder, name| sys::openat(folder, name, flags, Mode::RUSR))?);
        fill(&file)?;

        // The node owns every file, so it needs the owner's bit for a program that only others may execute.
        let executable = if attributes.mode & 0o111 == 0 { Mode::empty() } else { Mode::XUSR };
        sys::fchmod(&file, Mode::from_raw_mode(attributes.mode & KEPT_MODE) | Mode::RUSR | executable)?;
        Ok(sys::futimens(&file, &attributes.times())?)
    }

    pub(super) fn add_symlink(&mut self, path: &Path, target: &OsStr, attributes: Attributes) -> Result<()> {
        if target.is_empty() {
            return Err(ImageError::damaged("the symbolic link has no target"));
        }

        let place = self.claim(path)?;
        self.replace(&place, |folder, name| sys::symlinkat(target, folder, name))?;

        // The path of the last parent can pass through this name, if a link has `missing/..` in its target.
        self.last_parent = None;
        Ok(sys::utimensat(
            &place.folder.descriptor,
            place.name,
            &attributes.times(),
            AtFlags::SYMLINK_NOFOLLOW,
        )?)
    }

    pub(super) fn add_hard_link(&mut self, path: &Path, target: &Path) -> Result<()> {
        let missing =
            || ImageError::damaged(format!("the hard link leads to no file: /{}", target.display()));
        let place = self.claim(path)?;
        let source =
            self.find(target)?.filter(|source| !self.is_folder(&source.path())).ok_or_else(missing)?;
        if source.path() == place.path() {
            return Ok(());
        }

        self.remove(&place)?;
        match sys::linkat(
            &source.folder.descriptor,
            source.name,
            &place.folder.descriptor,
            place.name,
            AtFlags::empty(),
        ) {
            // The target is a device, which was left out.
            Err(Errno::NOENT) if self.was_added(&source.path()) => Ok(()),
            Err(Errno::NOENT) => Err(missing()),
            result => Ok(result?),
        }
    }

    /// For an entry that is not unpacked. It still replaces what lower layers have there.
    pub(super) fn omit(&mut self, path: &Path) -> Result<()> {
        let place = self.claim(path)?;
        self.remove(&place)
    }

    /// Removes what lower layers have at a path.
    pub(super) fn hide(&mut self, path: &Path) -> Result<()> {
        match self.find(path)? {
            Some(place) => self.delete(&place, Layers::Lower),
            None => Ok(()),
        }
    }

    /// Removes what lower layers have in a folder.
    pub(super) fn hide_content(&mut self, path: &Path) -> Result<()> {
        let path = self.without_links(path)?;
        match self.is_folder(&path) {
            true => self.delete_content(path, Layers::Lower),
            false => Ok(()),
        }
    }

    /// Sets the modes and times of all folders.
    pub(super) fn finish(self) -> Result<Owners> {
        let mut owners = Owners::new();
        for (path, attributes) in &self.folders {
            let folder = self.open(path.into())?;
            sys::fchmod(&folder.descriptor, Mode::from_raw_mode(attributes.mode & KEPT_MODE) | Mode::RWXU)?;
            sys::futimens(&folder.descriptor, &attributes.times())?;

            if attributes.owner.uid != 0 {
                owners.insert(path.to_string_lossy().into(), attributes.owner);
            }
        }
        Ok(owners)
    }

    /// The place for a new entry of the current layer. Missing parents are created.
    fn claim<'a>(&mut self, path: &'a Path) -> Result<Place<'a>> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(ImageError::damaged("the root is not a folder"));
        };

        let folder = match &self.last_parent {
            Some((last, folder)) if last.as_os_str() == parent.as_os_str() => Rc::clone(folder),
            _ => {
                let folder = self.open_or_create(&self.without_links(parent)?)?;
                self.last_parent = Some((parent.into(), Rc::clone(&folder)));
                folder
            }
        };

        let place = Place { folder, name };
        self.added.insert(self.hasher.hash_one(place.path().as_os_str()));
        Ok(place)
    }

    /// The place of a path whose parent exists.
    fn find<'a>(&self, path: &'a Path) -> Result<Option<Place<'a>>> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(None) };
        let parent = self.without_links(parent)?;
        match self.is_folder(&parent) {
            true => Ok(Some(Place { folder: self.open(parent)?, name })),
            false => Ok(None),
        }
    }

    fn without_links(&self, path: &Path) -> io::Result<PathBuf> {
        if self.is_folder(path) {
            return Ok(path.into());
        }

        paths::follow_links(path, |path| {
            let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(None) };
            if self.is_folder(path) || !self.is_folder(parent) {
                return Ok(None);
            }

            match sys::readlinkat(&self.open(parent.into())?.descriptor, name, Vec::new()) {
                Ok(target) => Ok(Some(OsString::from_vec(target.into_bytes()).into())),
                Err(Errno::INVAL | Errno::NOENT) => Ok(None),
                Err(errno) => Err(errno.into()),
            }
        })
    }

    fn is_folder(&self, path: &Path) -> bool {
        self.folders.contains_key(path.as_os_str())
    }

    fn was_added(&self, path: &Path) -> bool {
        self.added.contains(&self.hasher.hash_one(path.as_os_str()))
    }

    fn open(&self, path: PathBuf) -> io::Result<Rc<Folder>> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS;
        let descriptor = sys::openat2(&self.root, Path::new(".").join(&path), flags, Mode::empty(), resolve)?;
        Ok(Rc::new(Folder { path, descriptor }))
    }

    fn open_or_create(&mut self, path: &Path) -> Result<Rc<Folder>> {
        let missing: Vec<&Path> = path.ancestors().take_while(|folder| !self.is_folder(folder)).collect();
        for folder in missing.into_iter().rev() {
            self.count_folder(folder)?;
            let place = self.find(folder)?.expect("invariant: the parent is a folder");
            match sys::mkdirat(&place.folder.descriptor, place.name, Mode::RWXU) {
                Err(Errno::EXIST) => {
                    return Err(ImageError::damaged(format!("/{} is not a folder", folder.display())));
                }
                result => result?,
            }
            self.folders.insert(folder.into(), IMPLIED);
        }
        Ok(self.open(path.into())?)
    }

    fn count_folder(&mut self, path: &Path) -> Result<()> {
        self.created_folders += 1;
        self.folder_path_bytes += path.as_os_str().len() as u64;

        let Totals { entries, folder_paths_mib, .. } = self.limits;
        let excess = if path.iter().count() > limits::DEPTH {
            format!("the path has more than {} folders", limits::DEPTH)
        } else if self.created_folders > entries {
            format!("the layers have more than {entries} folders")
        } else if self.folder_path_bytes > folder_paths_mib << 20 {
            format!("the paths of all folders have more than {folder_paths_mib} MiB")
        } else {
            return Ok(());
        };
        Err(ImageError::too_large(excess))
    }

    /// `create` must fail if the name exists.
    fn replace<T>(
        &mut self,
        place: &Place<'_>,
        create: impl Fn(&OwnedFd, &OsStr) -> rustix::io::Result<T>,
    ) -> Result<T> {
        match create(&place.folder.descriptor, place.name) {
            Err(Errno::EXIST) => self.remove(place)?,
            result => return Ok(result?),
        }
        Ok(create(&place.folder.descriptor, place.name)?)
    }

    fn remove(&mut self, place: &Place<'_>) -> Result<()> {
        self.delete(place, Layers::All)
    }

    fn delete(&mut self, place: &Place<'_>, layers: Layers) -> Result<()> {
        // The path of the last parent can pass through what is removed.
        self.last_parent = None;

        let path = place.path();
        let is_folder = self.is_folder(&path);
        if is_folder {
            self.delete_content(path.clone(), layers)?;
        }
        if layers == Layers::Lower && self.was_added(&path) {
            return Ok(());
        }

        let flags = if is_folder { AtFlags::REMOVEDIR } else { AtFlags::empty() };
        match sys::unlinkat(&place.folder.descriptor, place.name, flags) {
            Ok(()) | Err(Errno::NOENT) => {
                self.folders.remove(path.as_os_str());
            }
            // The current layer has added something inside, without listing this folder.
            Err(Errno::NOTEMPTY) if layers == Layers::Lower => {
                self.folders.insert(path.into(), IMPLIED);
            }
            Err(errno) => return Err(errno.into()),
        }
        Ok(())
    }

    fn delete_content(&mut self, path: PathBuf, layers: Layers) -> Result<()> {
        let folder = self.open(path)?;
        for child in sys::Dir::read_from(&folder.descriptor)? {
            let child = child?;
            let name = OsStr::from_bytes(child.file_name().to_bytes());
            if name != "." && name != ".." {
                self.delete(&Place { folder: Rc::clone(&folder), name }, layers)?;
            }
        }
        Ok(())
    }
}

/// Whose files are deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layers {
    All,
    Lower,
}
