//! What a power failure leaves of the unsaved layers of a file.
//!
//! Each page gets one of the contents that it had, whole or mixed by sectors, because a kernel writes dirty pages at any time,
//! with their contents of that moment. The size is saved apart from the pages: an append can leave only zeros.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use internal::text::count;

use super::{Growth, Image, Layer, PAGE_BYTES, PAGE_LENGTH, Page, SECTOR_BYTES};
use crate::disk::journal::Mark;
use crate::rng::SeededRng;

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
    /// Undone changes of names and sizes.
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
    /// No page was written, but the size.
    OnlySize,
    /// The pages before this one were written, and this one partly.
    UpTo(u64),
    /// The sectors before this offset were written.
    Before(u64),
    /// Every page can have any state, and so can the size.
    Scattered,
}

impl Image {
    /// Undoes the changes of the size that the journal has not kept, and the appends after the call `first_lost` of the journal.
    /// Without one, sizes are not ordered with the journal. Returns whether anything was undone.
    pub(in crate::disk) fn undo_sizes(&mut self, file: &File, first_lost: Option<u64>) -> io::Result<bool> {
        keeping_time(file, || self.restore_sizes(file, first_lost))
    }

    fn restore_sizes(&mut self, file: &File, first_lost: Option<u64>) -> io::Result<bool> {
        let sizes = sizes(&self.layers, file.metadata()?.len());
        let mut has_changed = false;
        while let Some(last) = self.layers.iter().rposition(|layer| layer.is_resize) {
            self.undo_resize(file, last)?;
            has_changed = true;
        }

        let Some(first_lost) = first_lost else {
            // Btrfs can save a later size without the truncation before it. That leaves the start of the old contents.
            let restored = file.metadata()?.len();
            let shorter = sizes.into_iter().filter(|size| has_changed && *size < restored);
            if let Some(layer) = self.layers.last_mut() {
                layer.growths.extend(shorter.map(|from| Growth { from, to: restored, at: Mark::default() }));
            }
            return Ok(has_changed);
        };

        let mut growths = self.layers.iter().flat_map(|layer| &layer.growths);
        let Some(size) = growths.find(|growth| growth.at.calls >= first_lost).map(|growth| growth.from)
        else {
            return Ok(has_changed);
        };

        for layer in &mut self.layers {
            layer.cut_off(size);
            layer.size = layer.size.min(size);
            layer.growths.retain(|growth| growth.at.calls < first_lost);
        }
        file.set_len(size).map(|()| true)
    }

    /// What was written since can survive only in the blocks that the file has had all the time.
    fn undo_resize(&mut self, file: &File, position: usize) -> io::Result<()> {
        let size = self.layers[position].size;
        let length = self.layers.get(position + 1).map_or(file.metadata()?.len(), |next| next.size);
        let first_freed = size.min(length).div_ceil(PAGE_BYTES);

        for layer in self.layers[position..].iter_mut().rev() {
            for (page, before) in layer.pages.split_off(&first_freed) {
                file.write_all_at(&before.bytes(), page * PAGE_BYTES)?;
            }
            layer.cut_off(size);
            layer.size = size;
            layer.growths.clear();
            layer.is_resize = false;
        }
        file.set_len(size)
    }

    /// Applies a power failure: gives the backing file one of its possible contents, or that of the last fsync without a
    /// generator.
    pub(in crate::disk) fn cut(&mut self, file: &File, rng: Option<&mut SeededRng>) -> io::Result<Loss> {
        match rng.filter(|_| !self.is_clean()) {
            Some(rng) => self.cut_at(file, Progress::draw(&self.unsaved_pages(0..u64::MAX), rng), rng),
            None => self.cut_at(file, Progress::Nothing, &mut SeededRng::default()),
        }
    }

    /// Applies a power failure that keeps the first changed sectors, but not all of them.
    pub(in crate::disk) fn tear(&mut self, file: &File, rng: &mut SeededRng) -> io::Result<Loss> {
        let changed = self.changed_sectors(file, 0..u64::MAX)?;
        let first_lost = rng.pick(changed.get(1..).unwrap_or_default());
        self.cut_at(file, first_lost.copied().map_or(Progress::Nothing, Progress::Before), rng)
    }

    /// Applies a power failure that keeps the size of the file, and none of its unsaved pages.
    pub(in crate::disk) fn keep_only_size(&mut self, file: &File) -> io::Result<Loss> {
        self.cut_at(file, Progress::OnlySize, &mut SeededRng::default())
    }

    fn cut_at(&mut self, file: &File, progress: Progress, rng: &mut SeededRng) -> io::Result<Loss> {
        keeping_time(file, || self.restore_pages(file, progress, rng))
    }

    fn restore_pages(&mut self, file: &File, progress: Progress, rng: &mut SeededRng) -> io::Result<Loss> {
        let pages = self.unsaved_pages(0..u64::MAX);
        let layers = std::mem::take(&mut self.layers);
        let Some(oldest) = layers.first() else { return Ok(Loss::default()) };

        let before = file.metadata()?.len();
        let kept_size = progress.kept_size(&layers, before, rng);
        let mut size = kept_size.unwrap_or(oldest.size);
        let mut keeps_some = size > oldest.size;
        let mut loss = Loss::default();
        for page in pages {
            let present = Page::read(file, before, page)?;
            let versions: Vec<&Page> =
                layers.iter().filter_map(|layer| layer.pages.get(&page)).chain([&present]).collect();
            if versions.iter().all(|version| **version == present) {
                continue;
            }

            let has_failed = layers.iter().any(|layer| layer.lost && layer.pages.contains_key(&page));
            let is_cut_off = kept_size.is_some_and(|size| page * PAGE_BYTES >= size);
            let left = if has_failed || is_cut_off {
                versions[0].clone()
            } else {
                progress.left(page, &versions, rng)
            };
            if left != *versions[0] {
                keeps_some = true;
                size = kept_size.unwrap_or(size.max(before.min((page + 1) * PAGE_BYTES)));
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
        loss.torn = u64::from(loss.files > 0 && keeps_some);
        Ok(loss)
    }
}

/// No real power failure makes a file newer. Cassandra refuses to start if a file is newer than its log says.
fn keeping_time<T>(file: &File, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let modified = file.metadata()?.modified()?;
    let result = change()?;
    file.set_modified(modified).map(|()| result)
}

/// The sizes that a file has had. The kernel writes page by page, so an append fills its first page before it goes on.
fn sizes(layers: &[Layer], present: u64) -> Vec<u64> {
    let appended_at = layers.iter().flat_map(|layer| &layer.growths).map(|growth| growth.from);
    let passed =
        appended_at.flat_map(|size| [size, size.next_multiple_of(PAGE_BYTES).min(present.max(size))]);
    internal::lists::distinct(passed.chain(layers.iter().map(|layer| layer.size)).chain([present]))
}

impl Page {
    /// The first sectors of one version and the rest of another.
    fn torn(newer: &Self, older: &Self, sectors: usize) -> Self {
        let mut bytes = older.bytes();
        let newer = newer.bytes();
        let cut = sectors * SECTOR_BYTES;
        bytes[..cut].copy_from_slice(&newer[..cut]);
        Self::of(bytes)
    }
}

impl Progress {
    fn draw(pages: &BTreeSet<u64>, rng: &mut SeededRng) -> Self {
        let any = pages.iter().nth(rng.below(pages.len().max(1)));
        match (rng.below(4), any) {
            (0, Some(page)) => Self::UpTo(*page),
            (1, _) => Self::Scattered,
            (2, _) => Self::OnlySize,
            _ => Self::Nothing,
        }
    }

    /// The size after a power failure; `None` if the file ends with the last page that survives.
    fn kept_size(self, layers: &[Layer], present: u64, rng: &mut SeededRng) -> Option<u64> {
        match self {
            Self::OnlySize => Some(present),
            Self::Scattered if rng.one_in(2) => rng.pick(&sizes(layers, present)).copied(),
            _ => None,
        }
    }

    /// The contents of a page after a power failure, given its possible versions, the oldest first.
    fn left(self, page: u64, versions: &[&Page], rng: &mut SeededRng) -> Page {
        let oldest = versions[0];
        let newest = versions[versions.len() - 1];
        let sectors = PAGE_LENGTH / SECTOR_BYTES;
        match self {
            Self::UpTo(limit) if page < limit => newest.clone(),
            Self::UpTo(limit) if page == limit => Page::torn(newest, oldest, rng.below(sectors + 1)),
            Self::Nothing | Self::OnlySize | Self::UpTo(_) => oldest.clone(),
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
