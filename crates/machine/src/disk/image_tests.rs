//! Compares power failures with an oracle that keeps every state of a file.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;

use super::{Image, Loss, PAGE_BYTES, Resize, SECTOR_BYTES, Sync};
use crate::disk::Promises;
use crate::disk::journal::Mark;
use crate::rng::SeededRng;

const PAGE: usize = PAGE_BYTES as usize;

/// A file, its image, and all states since the last fsync, the saved one first.
struct Written {
    file: File,
    image: Image,
    states: Vec<Vec<u8>>,
    /// The running fsyncs, with the state that each saves.
    syncing: Vec<(Sync, usize)>,
}

impl Written {
    fn new() -> Self {
        let (file, states) = (tempfile::tempfile().unwrap(), vec![Vec::new()]);
        Self { file, image: Image::default(), states, syncing: Vec::new() }
    }

    fn after_failed_fsync() -> Self {
        let mut written = Self::new();
        written.write(0, b"lost");
        let failed = written.image.begin_sync();
        written.image.end_sync(failed, false, 4);
        written
    }

    fn present(&self) -> Vec<u8> {
        self.states.last().unwrap().clone()
    }

    fn size(&self) -> u64 {
        self.file.metadata().unwrap().len()
    }

    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let range = offset as u64..(offset + bytes.len()) as u64;
        self.image.before_change(&self.file, self.size(), range, Mark::default()).unwrap();
        self.file.write_all_at(bytes, offset as u64).unwrap();
        let mut state = self.present();
        state.resize(state.len().max(offset + bytes.len()), 0);
        state[offset..offset + bytes.len()].copy_from_slice(bytes);
        self.states.push(state);
    }

    /// Changes the size, and saves that: every state gets this size, and the truncated part is zero.
    fn resize(&mut self, length: usize) {
        if let Some(resize) = self.truncate(length as u64) {
            self.image.keep_resize(resize, Promises::Ordered);
            self.states.iter_mut().for_each(|state| state.resize(length, 0));
        }
    }

    fn truncate(&mut self, length: u64) -> Option<Resize> {
        self.image.resize(&self.file, self.size(), length).unwrap()
    }

    fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from(self.size()).unwrap()];
        self.file.read_exact_at(&mut bytes, 0).unwrap();
        bytes
    }

    /// Writes, and saves that by an fsync.
    fn save(&mut self, offset: usize, bytes: &[u8]) {
        self.write(offset, bytes);
        self.sync();
    }

    fn sync(&mut self) {
        self.begin_sync();
        self.end_sync(self.syncing.len() - 1);
    }

    fn begin_sync(&mut self) {
        self.syncing.push((self.image.begin_sync(), self.states.len() - 1));
    }

    fn end_sync(&mut self, which: usize) {
        let (sync, saved) = self.syncing.remove(which);
        self.image.end_sync(sync, true, self.size());
        self.states.drain(..saved);
        self.syncing.iter_mut().for_each(|(_, state)| *state = state.saturating_sub(saved));
    }

    fn cut(&mut self, seed: u64) -> (Loss, Vec<u8>) {
        let loss = self.image.cut(&self.file, Some(&mut SeededRng::new(seed))).unwrap();
        (loss, self.bytes())
    }
}

#[test]
fn every_sector_is_left_in_a_state_that_it_had_since_the_last_fsync() {
    const PAGES: usize = 6;
    let (mut lost, mut kept, mut mixed) = (0, 0, 0);
    for seed in 0..2000 {
        let mut rng = SeededRng::new(seed);
        let mut written = Written::new();
        for _ in 0..rng.below(20) {
            match rng.below(12) {
                0 => written.begin_sync(),
                1 if !written.syncing.is_empty() => written.end_sync(rng.below(written.syncing.len())),
                2 => written.resize(rng.below(PAGES * PAGE)),
                _ => {
                    let bytes = vec![u8::try_from(1 + rng.below(255)).unwrap(); 1 + rng.below(2 * PAGE)];
                    written.write(rng.below(PAGES * PAGE), &bytes);
                }
            }
        }
        let states = written.states.clone();
        let (loss, left) = written.cut(seed);
        assert!(left.len() >= states[0].len(), "seed {seed}: the saved size is kept");
        assert!(left.len() <= states.iter().map(Vec::len).max().unwrap(), "seed {seed}");
        // A state that is shorter reads as zeroes. The size may lie within a sector, whose rest does not exist.
        let padded: Vec<Vec<u8>> =
            states.iter().map(|state| [state, &vec![0; left.len()][..]].concat()).collect();
        for (number, sector) in left.chunks(SECTOR_BYTES).enumerate() {
            let has_sector = |state: &Vec<u8>| state[number * SECTOR_BYTES..].starts_with(sector);
            assert!(padded.iter().any(has_sector), "seed {seed}: sector {number} was never like this");
        }
        let present = states.last().unwrap();
        lost += u32::from(left == states[0] && left != *present);
        kept += u32::from(left == *present && left != states[0]);
        mixed += u32::from(left != states[0] && left != *present);
        assert_eq!(loss.is_none(), left == *present, "seed {seed}: {loss:?}");
    }
    assert!(lost > 100 && kept > 20 && mixed > 100, "lost {lost}, kept {kept}, mixed {mixed}");
}

#[test]
fn fsync_saves_only_what_preceded_it() {
    let left = (0..100).map(|seed| {
        let mut written = Written::new();
        written.write(0, b"before");
        written.begin_sync();
        written.write(0, b"later!");
        written.end_sync(0);
        String::from_utf8(written.cut(seed).1).unwrap()
    });
    assert_eq!(Vec::from_iter(BTreeSet::from_iter(left)), ["before", "later!"]);
}

#[test]
fn data_of_a_failed_fsync_is_not_saved_by_the_next_fsync() {
    for seed in 0..100 {
        let mut written = Written::after_failed_fsync();
        written.save(PAGE, b"other page");
        let (_, left) = written.cut(seed);
        assert_eq!(left[..4], [0; 4], "seed {seed}");
        assert_eq!(&left[PAGE..], b"other page");
    }
}

#[test]
fn data_of_a_failed_fsync_is_saved_after_an_exit_or_when_it_is_written_again() {
    for (is_written_again, data) in [(false, b"lost"), (true, b"kept")] {
        let mut written = Written::after_failed_fsync();
        if is_written_again {
            written.write(0, data)
        } else {
            written.image.forgive()
        }
        written.sync();
        assert_eq!(written.cut(1), (Loss::default(), data.to_vec()));
    }
}

#[test]
fn zero_pages_cost_no_memory() {
    let mut written = Written::new();
    written.resize(64 << 20);
    written.sync();
    written.write(0, &vec![1; 64 << 20]);
    let layer = &written.image.layers[0];
    assert_eq!(layer.pages.len(), (64 << 20) / 4096);
    assert!(layer.pages.values().all(|page| *page == super::Page::Zero));
}

/// A file of three pages whose second page was written since the last fsync. It was then truncated to a few bytes, and
/// written again.
fn truncated() -> (Written, Resize, Vec<u8>) {
    let mut written = Written::new();
    written.save(0, &vec![1; 3 * PAGE]);
    written.write(PAGE, &vec![2; PAGE]);
    let before = written.bytes();
    let truncation = written.truncate(100).unwrap();
    written.write(50, &vec![3; 2 * PAGE]);
    (written, truncation, before)
}

#[test]
fn undone_truncation_restores_all_data() {
    let (mut written, _, before) = truncated();
    written.image.undo_sizes(&written.file, None).unwrap();
    assert_eq!(written.bytes()[PAGE..], before[PAGE..], "only the first page can be written in place");

    written.image.cut(&written.file, None).unwrap();
    assert_eq!(written.bytes(), vec![1; 3 * PAGE]);
}

#[test]
fn power_failure_is_no_modification() {
    let (mut written, ..) = truncated();
    written.file.set_modified(std::time::UNIX_EPOCH).unwrap();

    written.image.undo_sizes(&written.file, None).unwrap();
    assert!(!written.image.cut(&written.file, None).unwrap().is_none());
    assert_eq!(written.file.metadata().unwrap().modified().unwrap(), std::time::UNIX_EPOCH);
}

#[test]
fn durable_truncation_leaves_no_old_data() {
    for seed in 0..50 {
        let (mut written, truncation, _) = truncated();
        written.image.keep_resize(truncation, Promises::Ordered);
        let (_, left) = written.cut(seed);
        assert!(left.len() >= 100, "seed {seed}");
        assert_eq!(left[..50], [1; 50], "seed {seed}");
        assert!(left[50..100].iter().all(|byte| [1, 3].contains(byte)), "seed {seed}");
        assert!(left[100..].iter().all(|byte| [0, 3].contains(byte)), "seed {seed}");
    }
}

#[test]
fn page_is_settled_after_later_fsyncs_without_it() {
    let mut written = Written::new();
    let settled = |written: &Written| (0..4).map(|page| written.image.is_settled(page)).collect::<Vec<_>>();
    written.save(0, b"first");
    written.save(3, b"st record");
    written.save(PAGE, b"second");
    assert_eq!(settled(&written)[..2], [false, false]);
    written.save(2 * PAGE, b"third");
    assert_eq!(settled(&written)[..3], [true, false, false]);
    assert_eq!(&written.image.before(0).unwrap().bytes()[..6], b"first\0");
    written.write(0, b"again");
    assert_eq!(settled(&written)[..3], [false, false, false], "it is at risk");
}
