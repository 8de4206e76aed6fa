//! The folder in which one start of a node, or one execution of a command, reports.
//!
//! The SDK for Go 0.5.0 empties its file when a process starts, and then writes at a position of its own. So processes
//! that share a file destroy each other's lines, and a pipe does not work at all. Therefore the file of the SDKs is
//! opened and unlinked as soon as it exists: its writer keeps it, and the next process creates another one. Only processes
//! that start before the reading thread has woken up still share a file.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use history::assertions::{GapKind, Reporter};
use rustix::fs::{Mode, OFlags};

use super::log::Log;
use super::tail::{Piece, Tail};

/// The variable with the file of the SDKs, and its name in the folder.
const SDK_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
pub(super) const SDK_FILE: &str = "local.jsonl";
/// The variable with the folder, and the file in it to which scripts append.
const FOLDER_VARIABLE: &str = "ANTITHESIS_OUTPUT_DIR";
const SCRIPT_FILE: &str = "sdk.jsonl";

/// How many files are unlinked, and so kept open. Further processes share one file.
const MOST_UNLINKED: usize = 128;

pub(super) struct Source {
    folder: PathBuf,
    reporter: Reporter,
    /// The open files that still have their names, with their inodes.
    of_sdks: Option<(u64, Tail)>,
    of_scripts: Option<(u64, Tail)>,
    unlinked: Vec<Tail>,
    /// Whether a process has changed the mode of the file of the SDKs, as only the one for C++ does.
    pub(super) has_changed_mode: bool,
}

impl Source {
    pub(super) fn create(folder: PathBuf, reporter: Reporter) -> io::Result<Self> {
        fs::create_dir(&folder)?;
        Ok(Self {
            folder,
            reporter,
            of_sdks: None,
            of_scripts: None,
            unlinked: Vec::new(),
            has_changed_mode: false,
        })
    }

    pub(super) fn environment(&self) -> Vec<(String, String)> {
        let variables = [(SDK_VARIABLE, self.folder.join(SDK_FILE)), (FOLDER_VARIABLE, self.folder.clone())];
        variables.map(|(name, path)| (name.to_owned(), path.display().to_string())).into()
    }

    /// Reads what is new.
    pub(super) fn read(&mut self, log: &Log) {
        self.open_new_files(log);

        let named = self.of_sdks.iter_mut().chain(&mut self.of_scripts).map(|(_, tail)| tail);
        for tail in self.unlinked.iter_mut().chain(named) {
            tail.read(&mut |piece| log.add(&self.reporter, piece));
        }
    }

    /// Reads the rest, and removes the folder.
    pub(super) fn close(&mut self, log: &Log) {
        self.open_new_files(log);

        // That SDK begins with its version, but with few assertions even this line stays in the buffer.
        if self.has_changed_mode && self.unlinked.iter().all(Tail::is_empty) {
            log.add(&self.reporter, Piece::Gap(GapKind::BufferingSdk, "C++ "));
        }

        let named = self.of_sdks.take().into_iter().chain(self.of_scripts.take()).map(|(_, tail)| tail);
        for tail in self.unlinked.drain(..).chain(named) {
            tail.read_rest(&mut |piece| log.add(&self.reporter, piece));
        }

        // Most folders are empty. The end of the run tries again.
        let _kept = fs::remove_dir(&self.folder).or_else(|_| fs::remove_dir_all(&self.folder));
    }

    fn open_new_files(&mut self, log: &Log) {
        let mut add = |piece: Piece<'_>| log.add(&self.reporter, piece);

        let sdk_file = self.folder.join(SDK_FILE);
        follow(&sdk_file, &mut self.of_sdks, &mut add);
        if self.of_sdks.is_some() && self.unlinked.len() < MOST_UNLINKED && fs::remove_file(&sdk_file).is_ok()
        {
            self.unlinked.extend(self.of_sdks.take().map(|(_, tail)| tail));
        }

        follow(&self.folder.join(SCRIPT_FILE), &mut self.of_scripts, &mut add);
    }
}

/// Opens the file at a path, unless it is the one that is open.
fn follow(path: &Path, open: &mut Option<(u64, Tail)>, add: &mut dyn FnMut(Piece<'_>)) {
    let known = open.as_ref().map(|(inode, _)| *inode);

    match open_if_other(path, known) {
        Ok(None) => {}
        Ok(Some((inode, file))) => {
            if let Some((_, replaced)) = open.replace((inode, Tail::new(file))) {
                replaced.read_rest(add);
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => add(Piece::Gap(GapKind::UnreadableFile, &error.to_string())),
    }
}

fn open_if_other(path: &Path, known_inode: Option<u64>) -> io::Result<Option<(u64, File)>> {
    let metadata = fs::symlink_metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    if known_inode == Some(metadata.ino()) {
        return Ok(None);
    }

    // It may have been replaced by a link or a pipe meanwhile.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    Ok(Some((file.metadata()?.ino(), file)))
}
