//! The unpacked images of a user.
//!
//! | in the folder | |
//! |---|---|
//! | `HEX/` | an image, by its digest |
//! | `aliases/HEX` | the digest of an image whose source is slow to read |
//! | `lock` | held by the one process that adds or removes an image |
//! | `partial/` | the work of that process, or the remains of one that was killed |
//!
//! An image gets its name by a rename, after all its digests were verified. Loading a cached image does not wait for `lock`.
//! Files are not synced, so an image that was unpacked just before the machine lost power can be incomplete.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use internal::lists::Order;

use crate::archive::{self, Archive};
use crate::digest::Digest;
use crate::error::Result;
use crate::manifest::{self, Packed};
use crate::{Entry, Image, ImageError, Source, engine, entry};

const ALIASES: &str = "aliases";
const LOCK: &str = "lock";
const PARTIAL: &str = "partial";
/// Images can hold secrets.
const PRIVATE: u32 = 0o700;

#[derive(Debug, Clone)]
pub struct Cache {
    folder: PathBuf,
    search_path: OsString,
}

/// The right to change the cache.
struct Writer {
    /// An empty folder at first, which is removed with the writer.
    scratch: PathBuf,
    _lock: File,
}

impl Drop for Writer {
    fn drop(&mut self) {
        // The next writer tries again, and reports the failure.
        fs::remove_dir_all(&self.scratch).ok();
    }
}

impl Cache {
    pub fn new(folder: PathBuf) -> Self {
        Self { folder, search_path: std::env::var_os("PATH").unwrap_or_default() }
    }

    /// Looks for Docker, Podman and skopeo in these folders instead of those of `PATH`.
    pub fn with_search_path(self, search_path: impl Into<OsString>) -> Self {
        Self { search_path: search_path.into(), ..self }
    }

    /// The image, which is unpacked unless the cache has it.
    pub fn load(&self, source: &Source) -> Result<Image> {
        self.remove_remains();
        let image = match source {
            Source::File { path, tag } => self.load_file(path, tag.as_deref()),
            Source::Name(name) => self.load_name(name),
            Source::Id(id) => self.load_id(id),
        };
        image.map_err(|error| error.at(format_args!("cannot use the image {source}")))
    }

    /// All images, from the one that was used longest ago.
    pub fn entries(&self) -> Vec<Entry> {
        let names = fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|file| file.file_name());
        let ids = names.filter_map(|name| Digest::from_hex(name.to_str()?));

        let mut entries: Vec<Entry> = ids.map(|id| entry::describe(&self.folder_of(&id), &id)).collect();
        entries.order_by_key(|entry| entry.last_use);
        entries
    }

    /// Removes an image. Returns `false`, and leaves it, if a process uses it.
    pub fn remove(&self, entry: &Entry) -> Result<bool> {
        let remove = || {
            let id = Digest::required(&entry.id)?;
            let writer = self.writer()?;
            if !entry::retire(&self.folder_of(&id), &writer.scratch.join("old"))? {
                return Ok(false);
            }

            for alias in fs::read_dir(self.folder.join(ALIASES))? {
                let alias = alias?.path();
                if read_alias(&alias).is_none_or(|target| target == id) {
                    fs::remove_file(alias)?;
                }
            }
            fs::remove_dir_all(&writer.scratch)?;
            Ok(true)
        };
        remove().map_err(|error: ImageError| error.at(format_args!("cannot remove the image {}", entry.id)))
    }

    /// Removes what a killed process has left, unless another process is writing.
    pub fn remove_remains(&self) {
        let scratch = self.folder.join(PARTIAL);
        if scratch.exists()
            && let Ok(lock) = self.lock_file()
            && lock.try_lock().is_ok()
        {
            drop(Writer { scratch, _lock: lock });
        }
    }

    fn load_file(&self, path: &Path, tag: Option<&str>) -> Result<Image> {
        let metadata = path.metadata().map_err(|error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory => {
                ImageError::NotFound("there is no such file; write it with `docker save -o FILE NAME`".into())
            }
            _ => error.into(),
        })?;

        if metadata.is_dir() {
            return self.load_archive(&Archive::Folder(path.into()), tag);
        }
        if !metadata.is_file() {
            return Err(ImageError::Refused(
                "it is not a regular file or a folder; save it to a file".into(),
            ));
        }

        let file = File::open(path)?;
        if !archive::is_compressed(&file)? {
            return self.load_archive(&Archive::of_tar(file)?, tag);
        }

        // The manifest is at the end, so reading it takes as long as decompressing everything.
        let alias = file_alias(path, &file.metadata()?, tag);
        self.load_aliased(&alias, tag, |scratch| Archive::of_compressed(file, scratch))
    }

    fn load_id(&self, id: &str) -> Result<Image> {
        match self.open(&Digest::required(id)?)? {
            Some(image) => Ok(image),
            None => self.load_name(id),
        }
    }

    fn load_name(&self, name: &str) -> Result<Image> {
        self.create_folders()?;
        let stored = engine::find(name, &self.search_path, &self.folder.join(ALIASES))?;
        match self.open(&stored.id)? {
            Some(image) => Ok(image),
            None => self.load_aliased(&stored.id, None, |scratch| Archive::of_tar(stored.save(scratch)?)),
        }
    }

    fn load_archive(&self, archive: &Archive, tag: Option<&str>) -> Result<Image> {
        let packed = manifest::choose(archive, tag)?;
        match self.open(&packed.id)? {
            Some(image) => Ok(image),
            None => self.add(&self.writer()?, archive, packed),
        }
    }

    /// Calls `fetch`, with a folder for temporary files, only if the alias leads to no image.
    fn load_aliased(
        &self,
        alias: &Digest,
        tag: Option<&str>,
        fetch: impl FnOnce(&Path) -> Result<Archive>,
    ) -> Result<Image> {
        let alias = self.folder.join(ALIASES).join(alias.hex());
        let cached = || read_alias(&alias).map_or(Ok(None), |id| self.open(&id));
        if let Some(image) = cached()? {
            return Ok(image);
        }

        // The previous holder of the lock may have loaded the same source.
        let writer = self.writer()?;
        if let Some(image) = cached()? {
            return Ok(image);
        }

        let archive = fetch(&writer.scratch)?;
        let image = self.add(&writer, &archive, manifest::choose(&archive, tag)?)?;
        fs::write(&alias, &image.id)?;
        Ok(image)
    }

    fn add(&self, writer: &Writer, archive: &Archive, packed: Packed) -> Result<Image> {
        let id = packed.id.clone();
        if let Some(image) = self.open(&id)? {
            return Ok(image);
        }

        let new = writer.scratch.join("new");
        DirBuilder::new().mode(PRIVATE).create(&new)?;
        entry::write(&new, archive, packed)?;

        let folder = self.folder_of(&id);
        if !entry::retire(&folder, &writer.scratch.join("old"))? {
            let message =
                format!("another version of shakedown uses {}; wait until it ends", folder.display());
            return Err(ImageError::Io(message));
        }
        fs::rename(&new, &folder)?;
        self.open(&id)?
            .ok_or_else(|| ImageError::Io(format!("{} has disappeared; try again", folder.display())))
    }

    fn open(&self, id: &Digest) -> Result<Option<Image>> {
        let folder = self.folder_of(id);
        entry::open(&folder, id).map_err(|error| error.at(folder.display()))
    }

    fn folder_of(&self, id: &Digest) -> PathBuf {
        self.folder.join(id.hex())
    }

    /// Waits for the previous one.
    fn writer(&self) -> Result<Writer> {
        self.create_folders()?;
        let scratch = self.folder.join(PARTIAL);
        let prepare = || {
            let lock = self.lock_file()?;
            lock.lock()?;

            if scratch.exists() {
                fs::remove_dir_all(&scratch)?;
            }
            DirBuilder::new().mode(PRIVATE).create(&scratch)?;
            Ok(lock)
        };

        let lock = prepare().map_err(|error| self.unwritable(error))?;
        Ok(Writer { scratch, _lock: lock })
    }

    fn lock_file(&self) -> io::Result<File> {
        File::options().append(true).create(true).open(self.folder.join(LOCK))
    }

    fn create_folders(&self) -> Result<()> {
        let create = || {
            fs::create_dir_all(&self.folder)?;
            DirBuilder::new().recursive(true).mode(PRIVATE).create(self.folder.join(ALIASES))
        };
        create().map_err(|error| self.unwritable(error))
    }

    fn unwritable(&self, error: io::Error) -> ImageError {
        ImageError::from(error).at(format_args!("cannot write to the cache {}", self.folder.display()))
    }
}

/// Changes whenever the file does: a program can set the time of modification, but not the time of change.
fn file_alias(path: &Path, file: &fs::Metadata, tag: Option<&str>) -> Digest {
    let times = [file.mtime(), file.mtime_nsec(), file.ctime(), file.ctime_nsec()];
    Digest::of(format!("{path:?} {tag:?} {} {} {} {times:?}", file.dev(), file.ino(), file.size()))
}

/// An alias that is only partly written does not count.
fn read_alias(path: &Path) -> Option<Digest> {
    Digest::parse(&fs::read_to_string(path).ok()?)
}
