//! What an image may cost. The limits are far above real images, and keep a damaged one from filling the disk or the memory.

use std::cell::Cell;
use std::io::{self, Read, Seek, SeekFrom};

use crate::ImageError;

/// One index, manifest or configuration.
pub(crate) const JSON_MIB: u64 = 8;
/// The manifests and indexes that are read to choose an image.
pub(crate) const MANIFESTS: usize = 1000;
/// The files in an archive, not in its layers.
pub(crate) const ARCHIVE_FILES: usize = 20_000;
/// All headers of one entry of a tar file: long names, PAX records and the map of a sparse file.
pub(crate) const HEADER_MIB: u64 = 1;
/// As `PATH_MAX` of Linux.
pub(crate) const PATH_BYTES: usize = 4096;
/// Folders inside each other. Their removal needs a descriptor for each.
pub(crate) const DEPTH: usize = 128;
/// The symbolic links in one path, as in Linux.
pub(crate) const LINKS: usize = 40;

/// The limits for all layers of an image together.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Totals {
    /// After decompression. The holes of sparse files count.
    pub(crate) size_mib: u64,
    pub(crate) entries: u64,
    /// The paths of all folders, which stay in memory.
    pub(crate) folder_paths_mib: u64,
}

pub(crate) const TOTALS: Totals = Totals { size_mib: 32 << 10, entries: 2_000_000, folder_paths_mib: 32 };

/// How much of a tar file may still be read. The crate `tar` reads headers of any size into memory.
#[derive(Default)]
pub(crate) struct HeaderBudget {
    /// `None` between headers.
    left_bytes: Cell<Option<u64>>,
}

impl HeaderBudget {
    pub(crate) fn watch<R>(&self, reader: R) -> Watched<'_, R> {
        Watched { reader, budget: self }
    }

    /// The next entry of a tar file whose reader is watched.
    pub(crate) fn next<I: Iterator>(&self, entries: &mut I) -> Option<I::Item> {
        self.left_bytes.set(Some(HEADER_MIB << 20));
        let entry = entries.next();
        self.left_bytes.set(None);
        entry
    }
}

pub(crate) struct Watched<'a, R> {
    reader: R,
    budget: &'a HeaderBudget,
}

impl<R: Read> Read for Watched<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        let Some(left) = self.budget.left_bytes.get() else { return Ok(length) };

        let too_large = || ImageError::damaged(format!("a tar header has more than {HEADER_MIB} MiB"));
        self.budget.left_bytes.set(Some(left.checked_sub(length as u64).ok_or_else(too_large)?));
        Ok(length)
    }
}

impl<R: Seek> Seek for Watched<'_, R> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.reader.seek(position)
    }
}
