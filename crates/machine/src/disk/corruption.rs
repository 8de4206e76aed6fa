//! Data corruption: flipped bits, and acknowledged writes that never reached the disk.

use std::fmt;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use regex_lite::Regex;

use super::image::{PAGE_BYTES, Page, read_up_to};
use super::inodes::{Inode, Inodes};
use crate::rng::SeededRng;

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Form {
    /// Reads return the page with a flipped bit; the stored page is correct.
    Read,
    /// The page is stored with a flipped bit.
    Stored,
    /// The last write of the page, which an fsync saved, never reached the disk.
    Stale,
}

impl std::str::FromStr for Form {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        internal::text::parse_variant(name)
    }
}

#[derive(Debug)]
pub struct Corruption {
    pub(crate) form: Form,
    /// The path of the file from the root of the disk.
    pub path: PathBuf,
    pub page: u64,
    inode: u64,
    right: Vec<u8>,
    wrong: Vec<u8>,
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { form, path, page, .. } = self;
        let path = path.display();
        let differs = self.right.iter().zip(&self.wrong).position(|(right, wrong)| right != wrong);
        match (form, differs.map(|at| page * PAGE_BYTES + at as u64)) {
            (Form::Stale, _) | (_, None) => {
                write!(f, "page {page} of {path} is as it was before its last write")
            }
            (Form::Read, Some(byte)) => write!(f, "a bit of byte {byte} of {path} is flipped in reads"),
            (Form::Stored, Some(byte)) => write!(f, "a bit of byte {byte} of {path} is flipped on the disk"),
        }
    }
}

impl Corruption {
    /// Chooses a settled page of a file with a matching path; `None` when there is none.
    pub(super) fn choose(
        inodes: &Inodes,
        form: Form,
        files: Option<&Regex>,
        rng: &mut SeededRng,
    ) -> io::Result<Option<Self>> {
        let mut candidates = Vec::new();
        for (number, _) in inodes.images().into_iter().filter(|(_, image)| image.lock().has_settled()) {
            let Some(inode) = inodes.existing(number)? else { continue };
            let Some(path) = inodes.path(&inode) else { continue };
            if files.is_some_and(|files| !files.is_match(&path.to_string_lossy())) {
                continue;
            }
            let pages = pages(&inode, form, files.is_some())?;
            if !pages.is_empty() {
                candidates.push((number, path, pages));
            }
        }
        let Some((number, path, pages)) = rng.pick(&candidates) else { return Ok(None) };
        let Some(inode) = inodes.existing(*number)? else { return Ok(None) };
        let &(page, ref before) = &pages[rng.below(pages.len())];
        // The part of the page within the file.
        let mut right = vec![0; PAGE_BYTES as usize];
        let length = read_up_to(inode.file()?, &mut right, page * PAGE_BYTES)?;
        right.truncate(length);
        let wrong = match form {
            Form::Stale => before.bytes()[..right.len()].to_vec(),
            Form::Read | Form::Stored => flipped(&right, rng),
        };
        Ok(Some(Self { form, path: path.clone(), page, inode: *number, right, wrong }))
    }

    /// Corrupts the stored page, unless only reads are affected.
    pub fn store(&self, inodes: &Inodes) -> io::Result<()> {
        if self.form == Form::Read { Ok(()) } else { self.write(inodes, &self.wrong) }
    }

    /// Repairs the stored page, unless it was written or cut off since, or the file was renamed. Returns whether it was
    /// repaired.
    pub fn repair(&self, inodes: &Inodes) -> io::Result<bool> {
        let path = inodes.directory.join(&self.path);
        if !std::fs::metadata(&path).is_ok_and(|found| found.ino() == self.inode) {
            return Ok(false);
        }
        let mut present = vec![0; self.right.len()];
        let length = read_up_to(&std::fs::File::open(path)?, &mut present, self.page * PAGE_BYTES)?;
        // The image knows neither truncations nor what happened before the disk was mounted.
        let untouched = present[..length] == *if self.form == Form::Read { &self.right } else { &self.wrong }
            && inodes.get(self.inode).map_or(true, |inode| inode.image().is_untouched(self.page));
        if untouched {
            self.write(inodes, &self.right)?;
        }
        Ok(untouched)
    }

    /// Corrupts data that was read from a file; returns whether it includes the page.
    pub(super) fn misread(&self, inode: u64, offset: u64, bytes: &mut [u8]) -> bool {
        let begin = self.page * PAGE_BYTES;
        let common = begin.max(offset)..(begin + self.right.len() as u64).min(offset + bytes.len() as u64);
        let includes = inode == self.inode && !common.is_empty();
        if includes && self.form == Form::Read {
            for at in common {
                let (read, in_page) = (&mut bytes[(at - offset) as usize], (at - begin) as usize);
                // Pages that were written since are returned unchanged.
                if *read == self.right[in_page] {
                    *read = self.wrong[in_page];
                }
            }
        }
        includes
    }

    fn write(&self, inodes: &Inodes, bytes: &[u8]) -> io::Result<()> {
        let file = std::fs::OpenOptions::new().write(true).open(inodes.directory.join(&self.path))?;
        file.write_all_at(bytes, self.page * PAGE_BYTES)
    }
}

/// The settled pages of a file that can have this form of corruption, with their previous contents.
/// `is_named` says whether a pattern of the user has chosen the file.
fn pages(inode: &Inode, form: Form, is_named: bool) -> io::Result<Vec<(u64, Page)>> {
    let image = inode.image();
    let (file, mut found) = (inode.file()?, Vec::new());
    let size = file.metadata()?.len();
    let is_sealed = image.is_sealed() && form != Form::Stale;

    // A stale page must differ from its previous contents, and a bit is only flipped where there is data.
    for page in (0..size.div_ceil(PAGE_BYTES)).filter(|page| is_sealed || image.is_settled(*page)) {
        let before = if form == Form::Stale { image.before(page) } else { Some(&Page::Zero) };
        if let Some(before) = before
            && Page::read(file, size, page)? != *before
        {
            found.push((page, before.clone()));
        }
    }

    // A sealed file may be a rewritten log, whose end looks like an unfinished write. If it has only one page, it may
    // be the identity of the node, which no peer can restore.
    found.pop_if(|(page, _)| !is_named && !image.is_settled(*page));
    Ok(found)
}

/// A copy with one flipped bit, in a byte that is not zero, because such bytes are in use.
fn flipped(bytes: &[u8], rng: &mut SeededRng) -> Vec<u8> {
    let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
    let at = *rng.pick(&used).expect("invariant: the page is not zero");
    let mut flipped = bytes.to_vec();
    flipped[at] ^= 1 << rng.below(8);
    flipped
}
