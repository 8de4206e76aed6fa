//! The points at which a replay lacks something that a real kill would keep. What it has there is still a possible
//! result of a power failure.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use history::Nanos;
use internal::lists::merge_ranges;

use super::{Change, Entry, FileId, Recording, without_numbers};

/// The least number of pages after which the kernel begins another request (`FUSE_DEFAULT_MAX_PAGES_PER_REQ`).
const REQUEST_PAGES: u64 = 32;

/// Sorted ranges of points, each with its first and its last one.
type Points = Vec<(usize, usize)>;

#[derive(Debug)]
pub(super) struct Gaps {
    /// Stores into a shared mapping reach the disk late. The mapping itself cannot be seen, so these reach from
    /// the creation of a file to its last write-back.
    mapped: Points,
    mapped_files: BTreeSet<String>,
    /// Between two requests that may be parts of one call.
    split: Points,
}

impl Gaps {
    pub(super) fn of(entries: &[Entry], is_scratch: &dyn Fn(&str) -> bool) -> Self {
        let mut gaps = Self { mapped: Vec::new(), mapped_files: BTreeSet::new(), split: Vec::new() };
        let mut created: HashMap<FileId, usize> = HashMap::new();
        // The position and the end of the last write of a file, if that may go on.
        let mut unfinished: HashMap<FileId, (usize, u64)> = HashMap::new();

        for (position, Entry { file, path, change, .. }) in entries.iter().enumerate() {
            let creation = *created.entry(*file).or_insert(position);
            let previous = if change.call().is_some() { unfinished.remove(file) } else { None };
            let Change::Write { offset, data, is_mapped, .. } = change else { continue };

            if *is_mapped {
                if !is_scratch(path) {
                    // An empty file cannot take stores, so the point after the creation is complete.
                    gaps.mapped.push((position.min(creation + 2), position));
                    gaps.mapped_files.insert(without_numbers(path));
                }
                continue;
            }

            if let Some((earlier, _)) = previous.filter(|(_, end)| end == offset) {
                gaps.split.push((earlier + 1, position));
            }
            if may_go_on(*offset, data.len() as u64) {
                unfinished.insert(*file, (position, offset + data.len() as u64));
            }
        }

        for points in [&mut gaps.mapped, &mut gaps.split] {
            merge_ranges(points, |end, start| start <= end);
        }
        gaps
    }

    pub(super) fn allow_kill(&self, point: usize) -> bool {
        !contains(&self.mapped, point) && !self.splits_write(point)
    }

    pub(super) fn splits_write(&self, point: usize) -> bool {
        contains(&self.split, point)
    }
}

impl Recording {
    /// The share of a period in which shared mappings hide what a kill keeps.
    pub fn mapped_share(&self, period: Range<Nanos>) -> f64 {
        let time = |point| self.time(point).max(period.start).min(period.end).as_secs_f64();
        let hidden = self.gaps.mapped.iter().map(|(first, last)| time(*last) - time(first.saturating_sub(1)));
        hidden.sum::<f64>() / period.end.saturating_sub(period.start).as_secs_f64()
    }

    /// The files that were written through shared mappings, without their numbers.
    pub fn mapped_files(&self) -> &BTreeSet<String> {
        &self.gaps.mapped_files
    }
}

/// The kernel ends a request when it is full, or after a part of a page that is not cached
/// (`fuse_fill_write_pages`).
fn may_go_on(offset: u64, length: u64) -> bool {
    let page = rustix::param::page_size() as u64;
    let is_full = length > (REQUEST_PAGES - 1) * page;
    is_full || length < page && (offset + length).is_multiple_of(page)
}

fn contains(points: &Points, point: usize) -> bool {
    let next = points.partition_point(|(_, last)| *last < point);
    points.get(next).is_some_and(|(first, _)| *first <= point)
}
