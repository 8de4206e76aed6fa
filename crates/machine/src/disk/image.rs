//! Tracks which contents of a file are on the disk, while its backing file has what processes see.
//!
//! Pages that were written since the last fsync are kept as they were before, in *layers*, the oldest first. A layer ends when an
//! fsync starts, the file is flushed, or its size is set. A successful fsync drops the layers that existed at its start.
//! `power_failure` turns the others into what a disk could have.
//!
//! A failed fsync leaves its pages unsaved: the kernel treats them as clean, so the next fsync of the same process does
//! not write them, unless they are written again. Zero pages, and pages after the end, cost no memory.
//!
//! A flipped bit in the last record of a log looks like an unfinished write, and a single server cannot tell them
//! apart. So only *settled* pages are ever corrupted: later fsyncs of the same file saved other pages and not these.
//! A snapshot gets only one fsync. It is *sealed* instead: saved as a whole, renamed, and not written since.

mod parts;
mod power_failure;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

pub(super) use self::parts::Part;
pub use self::power_failure::Loss;
use super::Promises;
use super::journal::Mark;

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
    /// Whether it stands for a change of the size that the journal has not saved. Its pages are those that were cut off.
    is_resize: bool,
    /// The writes in it that made the file longer.
    growths: Vec<Growth>,
    /// The number of the last layer whose change of the size is saved.
    truncated_by: u64,
}

#[derive(Debug, Clone, Copy)]
struct Growth {
    /// The sizes before and after it.
    from: u64,
    to: u64,
    at: Mark,
}

/// The parts of a file that a power failure can lose.
#[derive(Debug, Default)]
pub(super) struct Image {
    layers: Vec<Layer>,
    /// The number of the current layer.
    number: u64,
    /// The file was truncated to zero and not closed since.
    emptied: bool,
    /// The number of the first layer after the last flush.
    unflushed: u64,
    /// The pages that got their blocks from `fallocate`.
    preallocated: Range<u64>,
    /// Whether `fallocate` has taken blocks from saved pages.
    pub(super) has_punched_holes: bool,
    written_at: Option<Mark>,
    /// Whether it has had an fsync since the disk was mounted.
    pub(super) has_synced: bool,
    /// The value of `saves` when the file was last renamed without unsaved data.
    sealed_at: Option<u64>,
    /// The number of fsyncs that saved something since the disk was mounted.
    saves: u64,
    /// The fsync that saved a page last.
    saved: BTreeMap<u64, u64>,
    /// The previous contents of saved pages.
    before: BTreeMap<u64, Page>,
}

/// The layer that stands for a change of the size, and the new length.
#[derive(Debug, Clone, Copy)]
pub(super) struct Resize {
    number: u64,
    length: u64,
}

/// The layers that an fsync saves.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sync(u64);

impl Image {
    /// Whether a power failure would leave the file unchanged.
    pub(super) fn is_clean(&self) -> bool {
        self.layers.is_empty()
    }

    /// Whether a power failure that keeps the journal can lose a write.
    pub(super) fn has_unsaved_writes(&self) -> bool {
        self.layers.iter().any(|layer| !layer.is_resize)
    }

    /// Whether the kernel has not even begun to save one of them.
    pub(super) fn has_unflushed_writes(&self) -> bool {
        self.unflushed_layers().next().is_some()
    }

    /// Whether one of these writes has made the file longer.
    pub(super) fn has_unflushed_growth(&self) -> bool {
        self.unflushed_layers().any(|layer| !layer.growths.is_empty())
    }

    fn unflushed_layers(&self) -> impl Iterator<Item = &Layer> {
        self.layers.iter().filter(|layer| layer.number >= self.unflushed && !layer.is_resize)
    }

    /// The pages for which ext4 has to change the map of blocks. Zeros are taken for a hole, unless they were written
    /// since the disk was mounted.
    fn new_pages(&self, size: u64) -> impl Iterator<Item = u64> {
        let pages =
            self.unflushed_layers().flat_map(move |layer| layer.pages.range(..size.div_ceil(PAGE_BYTES)));
        let has_block = |page| self.saved.contains_key(page) && !self.has_punched_holes;
        pages.filter(move |(page, before)| **before == Page::Zero && !has_block(*page)).map(|(page, _)| *page)
    }

    /// When the writes that an fsync saves have last changed the metadata of the file. An `fdatasync` ignores its times.
    pub(super) fn metadata_written(&self, size: u64, data_only: bool, now: Mark) -> Option<Mark> {
        if self.new_pages(size).next().is_some() {
            return Some(now);
        }
        let last_growth = || self.layers.iter().rev().find_map(|layer| Some(layer.growths.last()?.at));
        if data_only { last_growth() } else { self.written_at }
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

    /// Must be called before some bytes change, with the current size of the file.
    pub(super) fn before_change(
        &mut self,
        file: &File,
        size: u64,
        bytes: Range<u64>,
        now: Mark,
    ) -> io::Result<()> {
        self.written_at = Some(now);
        let layer = self.present_layer(size);
        if bytes.end > size {
            layer.growths.push(Growth { from: size, to: bytes.end, at: now });
        }

        for page in pages_of(bytes) {
            if let Entry::Vacant(first) = layer.pages.entry(page) {
                first.insert(Page::read(file, size, page)?);
            }
        }
        Ok(())
    }

    /// Changes the size of the file to `length`. Returns what the journal has to save, if anything.
    pub(super) fn resize(&mut self, file: &File, size: u64, length: u64) -> io::Result<Option<Resize>> {
        let pages = pages_with_data(file, length..size)?;
        file.set_len(length)?;
        self.emptied |= length == 0;
        if length == size && !self.has_unflushed_growth() {
            return Ok(None);
        }

        let number = self.number + 1;
        self.number = number + 1;
        self.layers.push(Layer { pages, is_resize: true, ..Layer::new(number, size) });
        self.preallocated.end = self.preallocated.end.min(length.div_ceil(PAGE_BYTES));
        self.forget_from(length / PAGE_BYTES);
        Ok(Some(Resize { number, length }))
    }

    /// The journal has saved the size. Unsaved pages before it stay unsaved, so they may be left as zeros.
    ///
    /// ext4 also writes the zeros after a new end within a page. XFS does not, so old bytes return if the file grows again.
    pub(super) fn keep_resize(&mut self, Resize { number, length }: Resize, promises: Promises) {
        self.layers.retain_mut(|layer| {
            if layer.number > number {
                return true;
            }

            match promises {
                Promises::Ordered if layer.is_resize => layer.pages.clear(),
                Promises::Ordered => layer.cut_off(length),
                Promises::Strict => _ = layer.pages.split_off(&length.div_ceil(PAGE_BYTES)),
            }
            layer.size = length;
            layer.truncated_by = number;
            layer.is_resize = false;
            layer.growths.clear();
            !layer.pages.is_empty()
        });
    }

    pub(super) fn preallocated(&mut self, bytes: Range<u64>) {
        let new = pages_of(bytes);
        let old = if self.preallocated.is_empty() { &new } else { &self.preallocated };
        self.preallocated = old.start.min(new.start)..old.end.max(new.end);
    }

    /// Whether the file was truncated to zero since this was last asked.
    pub(super) fn take_emptied(&mut self) -> bool {
        std::mem::take(&mut self.emptied)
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
                layer.growths.clear();
            } else {
                written.extend(layer.pages.keys().copied());
            }
        }
        let (lost, saved): (Vec<_>, Vec<_>) = self.layers.drain(..covered).partition(|layer| layer.lost);
        self.save(saved);
        self.layers.splice(..0, lost.into_iter().filter(|layer| !layer.pages.is_empty()));
    }

    /// The offsets of the sectors that differ from what is saved, in the pages of these bytes.
    pub(super) fn changed_sectors(&self, file: &File, bytes: Range<u64>) -> io::Result<Vec<u64>> {
        let size = file.metadata()?.len();
        let mut changed = Vec::new();
        for page in self.unsaved_pages(pages_of(bytes)) {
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
            self.layers.push(Layer::new(number, size));
        }
        self.layers.last_mut().expect("invariant: a layer was pushed if there was none")
    }
}

impl Layer {
    fn new(number: u64, size: u64) -> Self {
        Self {
            number,
            size,
            pages: BTreeMap::new(),
            lost: false,
            is_resize: false,
            growths: Vec::new(),
            truncated_by: 0,
        }
    }

    /// Forgets the previous contents from an offset on.
    fn cut_off(&mut self, length: u64) {
        self.pages.split_off(&length.div_ceil(PAGE_BYTES));
        if let Some(page) = self.pages.get_mut(&(length / PAGE_BYTES)) {
            let mut bytes = page.bytes();
            bytes[(length % PAGE_BYTES) as usize..].fill(0);
            *page = Page::of(bytes);
        }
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
}

fn pages_of(bytes: Range<u64>) -> Range<u64> {
    bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES)
}

/// The pages at the end of a file that are not all zeros. Holes cost no time.
fn pages_with_data(file: &File, end: Range<u64>) -> io::Result<BTreeMap<u64, Page>> {
    let mut pages = BTreeMap::new();
    let mut offset = end.start;
    while offset < end.end {
        let page = match seek(file, SeekFrom::Data(offset)) {
            Err(Errno::NXIO) => break,
            data => data? / PAGE_BYTES,
        };

        let contents = Page::read(file, end.end, page)?;
        if contents != Page::Zero {
            pages.insert(page, contents);
        }
        offset = (page + 1) * PAGE_BYTES;
    }
    Ok(pages)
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
