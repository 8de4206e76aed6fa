//! Tracks which contents of a file are on the disk, while its backing file has what processes see.
//!
//! Pages that were written since the last fsync are kept as they were before, in *layers*: one for each time between
//! the starts of two fsyncs, the oldest first. A successful fsync drops the layers that existed at its start. A power
//! failure gives each page one of the contents that it had since, whole or mixed by sectors, because a kernel writes
//! dirty pages at any time, with their contents of that moment.
//!
//! A failed fsync leaves its pages unsaved: the kernel treats them as clean, so the next fsync of the same process does
//! not write them, unless they are written again. Zero pages, and pages after the end, cost no memory.
//!
//! A flipped bit in the last record of a log looks like an unfinished write, and a single server cannot tell them
//! apart. So only *settled* pages are ever corrupted: later fsyncs of the same file saved other pages and not these.
//! A snapshot gets only one fsync. It is *sealed* instead: saved as a whole, renamed, and not written since.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use internal::text::count;

use crate::rng::SeededRng;

/// The unit in which a kernel writes.
pub(super) const PAGE_BYTES: u64 = 4096;
const PAGE_LENGTH: usize = PAGE_BYTES as usize;
/// The unit in which a disk writes.
pub(super) const SECTOR_BYTES: usize = 512;
/// The number of later fsyncs that must have saved other pages. The first one after a start may only have cleaned up.
const SAVES_AFTER: u64 = 2;
/// The maximum number of pages whose previous contents are kept.
const BEFORE_LIMIT: usize = 2048;

/// The previous contents of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Page {
    /// Zeros, a hole, or after the end.
    Zero,
    Bytes(Box<[u8]>),
}

#[derive(Debug)]
struct Layer {
    /// The fsync that ends it; greater for later layers.
    number: u64,
    /// The size of the file at its start.
    size: u64,
    /// Pages that were written in it, with their contents at its start.
    pages: BTreeMap<u64, Page>,
    /// Whether the fsync that ended it failed.
    lost: bool,
}

/// The parts of a file that a power failure can lose.
#[derive(Debug, Default)]
pub(super) struct Image {
    layers: Vec<Layer>,
    /// The number of the current layer.
    number: u64,
    /// The file was truncated to zero and not closed since.
    emptied: bool,
    /// The value of `saves` when the file was last renamed without unsaved data.
    sealed_at: Option<u64>,
    /// The number of fsyncs that saved something since the disk was mounted.
    saves: u64,
    /// The fsync that saved a page last.
    saved: BTreeMap<u64, u64>,
    /// The previous contents of saved pages.
    before: BTreeMap<u64, Page>,
}

/// The layer that starts with a truncation, and the new length.
#[derive(Debug, Clone, Copy)]
pub(super) struct Truncation {
    number: u64,
    length: u64,
}

/// The layers that an fsync saves.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sync(u64);

/// The losses of a power failure, and what survived by chance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, derive_more::AddAssign)]
pub struct Loss {
    /// Changed files.
    pub files: u64,
    /// Pages that lost their last write.
    pub pages: u64,
    /// Pages that were not saved by an fsync and survived.
    pub kept: u64,
    /// The lost length of files.
    pub bytes: u64,
    /// Files that have kept a part of their unsaved data.
    pub torn: u64,
    /// Undone changes of names, and undone truncations.
    pub names: u64,
}

impl Loss {
    pub fn is_none(&self) -> bool {
        self.pages + self.bytes + self.names == 0
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { files, pages, kept, bytes, names, .. } = self;
        if self.is_none() && *kept == 0 {
            return f.write_str("there was no unsaved data");
        }
        let lost = count(*pages as usize, "unsaved page");
        write!(f, "{lost} of {} lost and {kept} kept", count(*files as usize, "file"))?;
        if *bytes > 0 {
            write!(f, ", {bytes} bytes shorter")?;
        }
        if *names > 0 {
            write!(f, ", {names} changes of names and lengths were undone")?;
        }
        Ok(())
    }
}

/// How far the kernel had written the pages of a file at the power failure.
#[derive(Debug, Clone, Copy)]
enum Progress {
    /// No page was written.
    Nothing,
    /// The pages before this one were written, and this one partly.
    UpTo(u64),
    /// The sectors before this offset were written.
    Before(u64),
    /// Every page can have any state.
    Scattered,
}

impl Image {
    /// Whether a power failure would leave the file unchanged.
    pub(super) fn is_clean(&self) -> bool {
        self.layers.is_empty()
    }

    /// Whether the backing file has all information.
    pub(super) fn is_blank(&self) -> bool {
        self.is_clean() && !self.has_settled()
    }

    /// Whether any page can be settled.
    pub(super) fn has_settled(&self) -> bool {
        self.saves > 0
    }

    /// Whether the current contents of a page are on the disk and settled.
    pub(super) fn is_settled(&self, page: u64) -> bool {
        self.saves >= self.saved.get(&page).unwrap_or(&0) + SAVES_AFTER && !self.is_at_risk(page)
    }

    /// The file, or its directory, has got another name.
    pub(super) fn renamed(&mut self) {
        self.sealed_at = self.is_clean().then_some(self.saves);
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.sealed_at == Some(self.saves) && self.is_clean()
    }

    /// The previous contents of a saved page, if they are kept.
    pub(super) fn before(&self, page: u64) -> Option<&Page> {
        self.before.get(&page)
    }

    /// Whether a page is unchanged since the disk was mounted.
    pub(super) fn is_untouched(&self, page: u64) -> bool {
        !self.saved.contains_key(&page) && !self.is_at_risk(page)
    }

    fn is_at_risk(&self, page: u64) -> bool {
        self.layers.iter().any(|layer| layer.pages.contains_key(&page))
    }

    /// Must be called before `length` bytes at `offset` change, with the current size of the file.
    pub(super) fn before_change(
        &mut self,
        file: &File,
        size: u64,
        offset: u64,
        length: u64,
    ) -> io::Result<()> {
        let layer = self.present_layer(size);
        let end = offset.saturating_add(length).div_ceil(PAGE_BYTES);
        for page in offset / PAGE_BYTES..end {
            if let Entry::Vacant(first) = layer.pages.entry(page) {
                first.insert(Page::read(file, size, page)?);
            }
        }
        Ok(())
    }

    /// Must be called before a truncation to `length` that is saved at once, as on ext4.
    pub(super) fn shrunk(&mut self, length: u64) {
        self.emptied |= length == 0;
        self.layers.iter_mut().for_each(|layer| _ = layer.shrink(length));
        self.forget_from(length / PAGE_BYTES);
    }

    /// Must be called after an extension without a write that is saved at once, as on ext4.
    pub(super) fn extended(&mut self, length: u64) {
        self.layers.iter_mut().for_each(|layer| layer.size = layer.size.max(length));
    }

    /// Must be called before a truncation to `length` that only an fsync saves. The truncation must not lose data that
    /// an earlier power failure could not lose.
    pub(super) fn truncated(&mut self, file: &File, size: u64, length: u64) -> io::Result<Truncation> {
        self.number += 1;
        self.before_change(file, size, length, size - length)?;
        self.forget_from(length / PAGE_BYTES);
        Ok(Truncation { number: self.number, length })
    }

    /// Must be called before an extension without a write that only an fsync saves.
    pub(super) fn grown(&mut self, size: u64) {
        self.present_layer(size);
    }

    pub(super) fn keep_truncation(&mut self, truncation: Truncation) {
        let Truncation { number, length } = truncation;
        for layer in self.layers.iter_mut().filter(|layer| layer.number <= number) {
            let beyond = layer.shrink(length);
            if layer.number == number {
                // Everything that was written there since replaced zeros.
                layer.pages.extend(beyond.into_keys().map(|page| (page, Page::Zero)));
            }
        }
    }

    /// The truncation was lost, with everything that was written since.
    pub(super) fn undo_truncation(&mut self, file: &File, truncation: Truncation) -> io::Result<()> {
        let since = self.layers.partition_point(|layer| layer.number < truncation.number);
        for layer in self.layers.drain(since..).rev() {
            for (page, before) in &layer.pages {
                file.write_all_at(&before.bytes(), page * PAGE_BYTES)?;
            }
            file.set_len(layer.size)?;
        }
        Ok(())
    }

    /// The file was closed. ext4 writes a truncated file when it is closed, for programs that replace files like this.
    pub(super) fn closed(&mut self) {
        if std::mem::take(&mut self.emptied) {
            self.settle();
        }
    }

    /// Everything was saved.
    pub(super) fn settle(&mut self) {
        let layers = std::mem::take(&mut self.layers);
        self.save(layers);
        self.number += 1;
    }

    /// The process that saw a failed fsync has exited: its unsaved data is saved by the next fsync. A restarted server
    /// reads the data from the page cache, and cannot detect that it is not on the disk.
    pub(super) fn forgive(&mut self) {
        self.layers.iter_mut().for_each(|layer| layer.lost = false);
    }

    /// Starts an fsync, which saves everything written until now and nothing later.
    pub(super) fn begin_sync(&mut self) -> Sync {
        self.number += 1;
        Sync(self.number)
    }

    /// Ends an fsync. `size` is the current size of the file.
    pub(super) fn end_sync(&mut self, sync: Sync, well: bool, size: u64) {
        let covered = self.layers.partition_point(|layer| layer.number < sync.0);
        if !well {
            self.layers[..covered].iter_mut().for_each(|layer| layer.lost = true);
            return;
        }
        let size = self.layers.get(covered).map_or(size, |next| next.size);
        let mut written = BTreeSet::new();
        for layer in self.layers[..covered].iter_mut().rev() {
            if layer.lost {
                layer.pages.retain(|page, _| !written.contains(page));
                layer.size = size;
            } else {
                written.extend(layer.pages.keys().copied());
            }
        }
        let (lost, saved): (Vec<_>, Vec<_>) = self.layers.drain(..covered).partition(|layer| layer.lost);
        self.save(saved);
        self.layers.splice(..0, lost.into_iter().filter(|layer| !layer.pages.is_empty()));
    }

    /// Applies a power failure: gives the backing file one of its possible contents, or that of the last fsync without a
    /// generator.
    pub(super) fn cut(&mut self, file: &File, rng: Option<&mut SeededRng>) -> io::Result<Loss> {
        match rng.filter(|_| !self.is_clean()) {
            Some(rng) => self.cut_at(file, Progress::draw(&self.unsaved_pages(0..u64::MAX), rng), rng),
            None => self.cut_at(file, Progress::Nothing, &mut SeededRng::default()),
        }
    }

    /// Applies a power failure that keeps the first changed sectors, but not all of them.
    pub(super) fn tear(&mut self, file: &File, rng: &mut SeededRng) -> io::Result<Loss> {
        let changed = self.changed_sectors(file, 0..u64::MAX)?;
        let first_lost = rng.pick(changed.get(1..).unwrap_or_default());
        self.cut_at(file, first_lost.copied().map_or(Progress::Nothing, Progress::Before), rng)
    }

    /// The offsets of the sectors that differ from what is saved, in the pages of these bytes.
    pub(super) fn changed_sectors(&self, file: &File, bytes: Range<u64>) -> io::Result<Vec<u64>> {
        let size = file.metadata()?.len();
        let mut changed = Vec::new();
        for page in self.unsaved_pages(bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES)) {
            let oldest = self.layers.iter().find_map(|layer| layer.pages.get(&page));
            let saved = oldest.expect("invariant: a layer has the page").bytes();
            let present = Page::read(file, size, page)?.bytes();

            let differs = |at: &usize| saved[*at..][..SECTOR_BYTES] != present[*at..][..SECTOR_BYTES];
            let sectors = (0..PAGE_LENGTH).step_by(SECTOR_BYTES).filter(differs);
            changed.extend(sectors.map(|at| page * PAGE_BYTES + at as u64));
        }
        Ok(changed)
    }

    /// The numbers of the layers that are not saved. Its last one is that of the last change.
    pub(super) fn unsaved(&self) -> Range<u64> {
        self.layers.first().map_or(0..0, |oldest| oldest.number..self.number + 1)
    }

    fn unsaved_pages(&self, among: Range<u64>) -> BTreeSet<u64> {
        self.layers.iter().flat_map(|layer| layer.pages.range(among.clone()).map(|(page, _)| *page)).collect()
    }

    fn cut_at(&mut self, file: &File, progress: Progress, rng: &mut SeededRng) -> io::Result<Loss> {
        let pages = self.unsaved_pages(0..u64::MAX);
        let layers = std::mem::take(&mut self.layers);
        let Some(oldest) = layers.first() else { return Ok(Loss::default()) };
        let before = file.metadata()?.len();
        let mut keeps_some = false;
        let mut loss = Loss::default();
        let mut size = oldest.size;
        for page in pages {
            let present = Page::read(file, before, page)?;
            let lost = layers.iter().any(|layer| layer.lost && layer.pages.contains_key(&page));
            let versions: Vec<&Page> =
                layers.iter().filter_map(|layer| layer.pages.get(&page)).chain([&present]).collect();
            if versions.iter().all(|version| **version == present) {
                continue;
            }
            let left = if lost { versions[0].clone() } else { progress.left(page, &versions, rng) };
            if left != *versions[0] {
                keeps_some = true;
                size = size.max(before.min((page + 1) * PAGE_BYTES));
            }
            if left == present {
                loss.kept += 1;
            } else {
                loss.pages += 1;
                file.write_all_at(&left.bytes(), page * PAGE_BYTES)?;
            }
        }
        file.set_len(size)?;
        loss.bytes = before.saturating_sub(size);
        loss.files = u64::from(loss.pages > 0 || size != before);
        loss.torn = u64::from(loss.pages > 0 && keeps_some);
        Ok(loss)
    }

    /// Records the pages of layers as saved, with their previous contents.
    fn save(&mut self, layers: Vec<Layer>) {
        let number = self.saves + 1;
        for (page, before) in layers.into_iter().flat_map(|layer| layer.pages) {
            self.saves = number;
            self.saved.insert(page, number);
            self.before.insert(page, before);
        }
        while self.before.len() > BEFORE_LIMIT {
            self.before.pop_first();
        }
    }

    fn forget_from(&mut self, page: u64) {
        self.saved.split_off(&page);
        self.before.split_off(&page);
    }

    fn present_layer(&mut self, size: u64) -> &mut Layer {
        let number = self.number;
        if self.layers.last().is_none_or(|layer| layer.number < number || layer.lost) {
            self.layers.push(Layer { number, size, pages: BTreeMap::new(), lost: false });
        }
        self.layers.last_mut().expect("invariant: a layer was pushed if there was none")
    }
}

impl Layer {
    /// Sets the maximum size of the file at the start of the layer. Returns the pages after it.
    fn shrink(&mut self, length: u64) -> BTreeMap<u64, Page> {
        self.size = self.size.min(length);
        let beyond = self.pages.split_off(&length.div_ceil(PAGE_BYTES));
        if let Some(Page::Bytes(bytes)) = self.pages.get_mut(&(length / PAGE_BYTES)) {
            bytes[(length % PAGE_BYTES) as usize..].fill(0);
        }
        beyond
    }
}

impl Page {
    pub(super) fn read(file: &File, size: u64, page: u64) -> io::Result<Self> {
        let begin = page * PAGE_BYTES;
        let present = size.saturating_sub(begin).min(PAGE_BYTES);
        if present == 0 {
            return Ok(Self::Zero);
        }

        let mut bytes = vec![0; PAGE_LENGTH];
        read_up_to(file, &mut bytes[..present as usize], begin)?;
        Ok(Self::of(bytes))
    }

    fn of(bytes: Vec<u8>) -> Self {
        if bytes == [0; PAGE_LENGTH] { Self::Zero } else { Self::Bytes(bytes.into()) }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        match self {
            Self::Zero => vec![0; PAGE_LENGTH],
            Self::Bytes(bytes) => bytes.to_vec(),
        }
    }

    /// The first sectors of one version and the rest of another.
    fn torn(newer: &Self, older: &Self, sectors: usize) -> Self {
        let (mut bytes, newer) = (older.bytes(), newer.bytes());
        let cut = sectors * SECTOR_BYTES;
        bytes[..cut].copy_from_slice(&newer[..cut]);
        Self::of(bytes)
    }
}

impl Progress {
    fn draw(pages: &BTreeSet<u64>, rng: &mut SeededRng) -> Self {
        let any = pages.iter().nth(rng.below(pages.len().max(1)));
        match (rng.below(3), any) {
            (0, Some(page)) => Self::UpTo(*page),
            (1, Some(_)) => Self::Scattered,
            _ => Self::Nothing,
        }
    }

    /// The contents of a page after a power failure, given its possible versions, the oldest first.
    fn left(self, page: u64, versions: &[&Page], rng: &mut SeededRng) -> Page {
        let (oldest, newest) = (versions[0], versions[versions.len() - 1]);
        let sectors = PAGE_LENGTH / SECTOR_BYTES;
        match self {
            Self::UpTo(limit) if page < limit => newest.clone(),
            Self::UpTo(limit) if page == limit => Page::torn(newest, oldest, rng.below(sectors + 1)),
            Self::Nothing | Self::UpTo(_) => oldest.clone(),
            Self::Before(offset) => {
                let written = offset.saturating_sub(page * PAGE_BYTES).min(PAGE_BYTES);
                Page::torn(newest, oldest, written as usize / SECTOR_BYTES)
            }
            Self::Scattered => {
                let version = versions[rng.below(versions.len())];
                let written = if rng.one_in(4) { rng.below(sectors + 1) } else { sectors };
                Page::torn(version, oldest, written)
            }
        }
    }
}

/// Fills a buffer, unless the file ends before. Returns the number of bytes that were read.
pub(super) fn read_up_to(file: &File, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < bytes.len() {
        match file.read_at(&mut bytes[filled..], offset + filled as u64)? {
            0 => break,
            count => filled += count,
        }
    }
    Ok(filled)
}

#[cfg(test)]
#[path = "image_tests.rs"]
mod tests;
