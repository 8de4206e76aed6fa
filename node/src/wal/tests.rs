//! Tests of the log: crashes, damage, and snapshots.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use super::*;
use crate::raft::{Entry, HardState, Index, LogPosition, Membership, Payload, Snapshot, Term};
use crate::testing::id;

const FIRST_SEGMENT: &str = "0000000001.wal";

fn entry(index: u64, term: u64, size: usize) -> Entry {
    let payload = Payload::Command(vec![index as u8; size].into());
    Entry { index: Index(index), term: Term(term), payload }
}

fn large_entries(indices: std::ops::RangeInclusive<u64>) -> Vec<Entry> {
    indices.map(|index| entry(index, 1, 100_000)).collect()
}

fn write(hard_state: Option<HardState>, truncate_from: Option<u64>, entries: Vec<Entry>) -> Persist {
    Persist { hard_state, truncate_from: truncate_from.map(Index), entries, ..Persist::default() }
}

fn voted(term: u64) -> Option<HardState> {
    Some(HardState { term: Term(term), vote: Some(id("n2")) })
}

fn snapshot(index: u64, term: u64) -> Snapshot {
    let last = LogPosition { term: Term(term), index: Index(index) };
    let members = Membership::of_voters([id("n1")]);
    Snapshot { last, members, members_since: Index(index / 2), state: "state".into() }
}

fn append(wal: &mut Wal, writes: impl IntoIterator<Item = Persist>) {
    writes.into_iter().for_each(|write| wal.append(&[write]).expect("a working disk"));
}

fn compact(wal: &mut Wal, to: u64) {
    append(wal, [Persist { compact_to: Some(Index(to)), ..Persist::default() }]);
}

/// The data directory of a node.
struct Directory(TempDir);

impl Directory {
    fn new() -> Self {
        Self(TempDir::new().expect("a directory"))
    }

    fn folder(&self) -> Folder {
        Folder::new(RealDisk, self.0.path())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn open(&self) -> (Wal, Recovered) {
        self.open_with(WalConfig::new(id("n1")))
    }

    fn open_with(&self, config: WalConfig) -> (Wal, Recovered) {
        Wal::open(self.folder(), config).expect("a log that can be opened")
    }

    fn recover(&self) -> Recovered {
        self.open().1
    }

    /// Opens the log, appends batches and closes it. Returns what was recovered before.
    fn append(&self, writes: impl IntoIterator<Item = Persist>) -> Recovered {
        let (mut wal, recovered) = self.open();
        append(&mut wal, writes);
        recovered
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.path(name)).expect("a file")
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::write(self.path(name), bytes).expect("a writable directory");
    }

    fn flip_bit(&self, name: &str, byte: usize) {
        let mut bytes = self.read(name);
        bytes[byte] ^= 1;
        self.write(name, &bytes);
    }

    fn save(&self, snapshot: &Snapshot) {
        snapshot_file::save(&self.folder(), WalConfig::new(id("n1")), snapshot).expect("a working disk");
    }
}

/// A log with three batches, and the offsets at which they end.
fn three_batches() -> (Directory, [u64; 3]) {
    let directory = Directory::new();
    let (mut wal, _) = directory.open();
    let batches = [
        write(voted(1), None, vec![entry(1, 1, 10), entry(2, 1, 0)]),
        write(None, None, vec![entry(3, 1, 30)]),
        write(voted(2), Some(3), vec![entry(3, 2, 20), entry(4, 2, 5)]),
    ];
    let ends = batches.map(|batch| {
        append(&mut wal, [batch]);
        wal.offset
    });
    (directory, ends)
}

#[test]
fn new_directory_has_nothing_to_recover() {
    let directory = Directory::new();
    let folder = Folder::new(RealDisk, &directory.path("deep/er"));
    let (_, recovered) = Wal::open(folder, WalConfig::new(id("n1"))).expect("a new log");
    assert_eq!(recovered, Recovered::default());
}

#[test]
fn log_survives_restarts_and_can_be_appended_to() {
    let (directory, _) = three_batches();
    let (mut wal, recovered) = directory.open();
    let mut entries = vec![entry(1, 1, 10), entry(2, 1, 0), entry(3, 2, 20), entry(4, 2, 5)];
    assert_eq!((Some(recovered.hard_state), recovered.entries), (voted(2), entries.clone()));
    let batch = [write(voted(3), None, vec![]), write(None, None, vec![entry(5, 3, 7)])];
    wal.append(&batch).expect("a working disk");
    drop(wal);
    entries.push(entry(5, 3, 7));
    let recovered = directory.recover();
    assert_eq!((Some(recovered.hard_state), recovered.entries), (voted(3), entries));
}

/// The end of the last batch is missing, or a part in the middle of it.
#[test]
fn torn_last_batch_is_dropped_whole() {
    let (directory, [_, start, end]) = three_batches();
    let whole = directory.read(FIRST_SEGMENT);
    let cut = (start..end).map(|from| from..end);
    for torn in cut.chain((start..end).step_by(8).map(|from| from..from + 8)) {
        let mut bytes = whole.clone();
        bytes[torn.start as usize..torn.end as usize].fill(0);
        directory.write(FIRST_SEGMENT, &bytes);
        let recovered = directory.recover();
        // If these bytes are zero anyway, nothing is torn.
        let expected = if bytes == whole { (4, Term(2)) } else { (3, Term(1)) };
        assert_eq!((recovered.entries.len(), recovered.hard_state.term), expected, "torn at {torn:?}");
    }
}

#[test]
fn torn_batch_is_overwritten_by_the_next_one() {
    let (directory, [_, start, end]) = three_batches();
    directory.flip_bit(FIRST_SEGMENT, end as usize - 9);
    let (mut wal, recovered) = directory.open();
    assert_eq!((wal.offset, recovered.entries.len()), (start, 3));
    append(&mut wal, [write(None, None, vec![entry(4, 1, 1)])]);
    drop(wal);
    assert_eq!(directory.recover().entries.last(), Some(&entry(4, 1, 1)));
}

#[test]
fn value_that_imitates_a_later_batch_is_not_taken_for_one() {
    let directory = Directory::new();
    let (mut wal, _) = directory.open();
    append(&mut wal, [write(voted(1), None, vec![entry(1, 1, 10)])]);
    let torn = wal.offset as usize;
    // The client may know the marks of another log, and does not know the alignment of its value.
    let mark = Directory::new().open().0.segment.mark;
    let mut later = vec![0; FRAME_HEADER_BYTES];
    frame::seal(&mut later, mark, 1000);
    later.push(0);
    let payload = Payload::Command(later.repeat(frame::ALIGNMENT_BYTES).into());
    append(&mut wal, [write(None, None, vec![Entry { payload, ..entry(2, 1, 0) }])]);
    drop(wal);
    directory.flip_bit(FIRST_SEGMENT, torn);
    let recovered = directory.recover();
    assert_eq!((recovered.damage, recovered.entries), (None, vec![entry(1, 1, 10)]));
}

/// Checks that a directory with only these bytes as its first segment is reported as damaged and starts anew.
fn check_damage(segment: &[u8], place: &str) {
    let directory = Directory::new();
    directory.write(FIRST_SEGMENT, segment);
    let recovered = directory.recover();
    assert!(recovered.damage.is_some(), "{place}");
    assert_eq!(recovered, Recovered { damage: recovered.damage.clone(), ..Recovered::default() }, "{place}");
}

#[test]
fn damage_before_the_last_batch_is_detected() {
    let (directory, [_, last_start, _]) = three_batches();
    let whole = directory.read(FIRST_SEGMENT);
    for byte in (0..64).chain(segment::HEADER_BYTES as usize..last_start as usize) {
        let mut bytes = whole.clone();
        bytes[byte] ^= 1 << (byte % 8);
        check_damage(&bytes, &format!("byte {byte}"));
    }
    check_damage(&whole[..whole.len() - 1], "truncated file");
}

#[test]
fn damage_mark_and_damaged_files_are_kept_until_the_node_has_recovered() {
    let (directory, _) = three_batches();
    directory.flip_bit(FIRST_SEGMENT, segment::HEADER_BYTES as usize + 30);
    let recovered = directory.append([write(voted(7), None, vec![entry(1, 7, 1)])]);
    let reason = recovered.damage.expect("a reason");
    assert!(reason.contains("batch 1 is damaged"), "{reason}");
    let (mut wal, recovered) = directory.open();
    assert_eq!((recovered.damage, recovered.entries), (Some(reason), vec![entry(1, 7, 1)]));
    assert!(directory.path("0000000001.wal.damaged").exists());

    append(&mut wal, [Persist { restored: true, ..Persist::default() }]);
    drop(wal);
    let recovered = directory.recover();
    assert_eq!((recovered.damage, recovered.entries), (None, vec![entry(1, 7, 1)]));
    assert!(!directory.path("0000000001.wal.damaged").exists());
}

#[test]
fn missing_log_of_a_member_is_damage() {
    let (directory, _) = three_batches();
    cluster_id::store(&directory.folder(), ClusterId(7), &BTreeSet::new()).expect("a working disk");
    assert_eq!(directory.recover().damage, None);
    fs::remove_file(directory.path(FIRST_SEGMENT)).expect("a segment");
    for _ in 0..2 {
        let recovered = directory.recover();
        let reason = recovered.damage.expect("a reason");
        assert!(reason.contains("the log is missing"), "{reason}");
        assert_eq!(recovered.hard_state, HardState::default());
    }
}

#[test]
fn missing_snapshot_of_an_empty_log_is_damage() {
    let directory = Directory::new();
    let reset_after = Some(entry(1, 9, 0).position());
    append(&mut directory.open().0, [Persist { reset_after, ..write(voted(3), None, vec![]) }]);
    let reason = directory.recover().damage.expect("a reason");
    assert!(reason.contains("the snapshot is missing"), "{reason}");
}

/// A log in several segments.
fn several_segments(last: u64) -> (Directory, Wal) {
    let directory = Directory::new();
    let (mut wal, _) = directory.open();
    append(&mut wal, [write(voted(3), None, vec![])]);
    append(&mut wal, large_entries(1..=last).into_iter().map(|entry| write(None, None, vec![entry])));
    assert!(wal.segment.sequence > 1, "the test must fill a segment");
    (directory, wal)
}

#[test]
fn log_continues_in_further_segments() {
    let directory = several_segments(30).0;
    assert_eq!(directory.recover().entries, large_entries(1..=30));
}

#[test]
fn large_batch_gets_a_large_segment() {
    let directory = Directory::new();
    let huge = entry(1, 1, 2 * SegmentSizes::DEFAULT.max_bytes as usize);
    directory.append([write(voted(1), None, vec![huge.clone()]), write(None, None, vec![entry(2, 1, 1)])]);
    assert_eq!(directory.recover().entries, [huge, entry(2, 1, 1)]);
}

#[test]
fn damaged_or_missing_segment_before_others_is_detected() {
    let directory = several_segments(11).0;
    // This offset is in the last batch of the first segment.
    directory.flip_bit(FIRST_SEGMENT, 150_000);
    assert!(directory.recover().damage.is_some());
    let directory = several_segments(11).0;
    fs::remove_file(directory.path(FIRST_SEGMENT)).expect("a removable file");
    assert!(directory.recover().damage.is_some());
}

/// Segments of 8 KiB hold a few entries.
#[test]
fn old_batches_in_a_recycled_segment_are_ignored() {
    let sizes = SegmentSizes { first_bytes: 8 << 10, max_bytes: 8 << 10, part_bytes: 4 << 10 };
    let config = WalConfig { sizes, ..WalConfig::new(id("n1")) };
    let directory = Directory::new();
    let (mut wal, _) = directory.open_with(config);
    append(&mut wal, [write(voted(1), None, vec![])]);
    let mut recycled = 0;
    for index in 1..=60 {
        append(&mut wal, [write(None, None, vec![entry(index, 1, 1000)])]);
        if index % 10 == 0 {
            directory.save(&snapshot(index, 1));
            compact(&mut wal, index);
            recycled += usize::from(wal.recycled.is_some());
        }
        if index % 7 == 0 {
            drop(wal);
            let recovered = directory.recover();
            let last = recovered.entries.last().map_or(recovered.base().index, |entry| entry.index);
            assert_eq!((last, recovered.damage), (Index(index), None));
            wal = directory.open_with(config).0;
        }
    }
    assert!(recycled > 3, "segments were recycled {recycled} times");
}

#[test]
fn snapshot_replaces_compacted_segments() {
    let (directory, mut wal) = several_segments(40);
    directory.save(&snapshot(30, 1));
    compact(&mut wal, 30);
    drop(wal);
    assert!(!directory.path(FIRST_SEGMENT).exists(), "nothing was removed");
    let recovered = directory.recover();
    assert_eq!((recovered.snapshot, recovered.entries), (Some(snapshot(30, 1)), large_entries(31..=40)));
    assert_eq!(Some(recovered.hard_state), voted(3), "the vote was in the first segment");

    fs::remove_file(directory.path(&format!("{:020}.snapshot", 30))).expect("a snapshot");
    assert!(directory.recover().damage.is_some(), "the snapshot is missing");
}

/// The log ends before the snapshot, or has another term at its last entry.
#[test]
fn snapshot_replaces_a_shorter_or_conflicting_log() {
    let without_vote = Some(HardState { term: Term(5), vote: None });
    for (snapshot, hard_state, next) in
        [(snapshot(100, 5), without_vote, entry(101, 5, 3)), (snapshot(2, 2), voted(2), entry(3, 2, 7))]
    {
        let (directory, _) = three_batches();
        directory.save(&snapshot);
        let recovered = directory.append([write(None, None, vec![next.clone()])]);
        assert_eq!((recovered.entries.len(), Some(recovered.hard_state)), (0, hard_state));
        assert_eq!(recovered.snapshot, Some(snapshot));
        assert_eq!(directory.recover().entries, [next]);
    }
}

/// Recovery does not reset a log that ends before the snapshot, so later entries follow the truncation.
#[test]
fn entry_that_was_truncated_does_not_conflict_with_the_snapshot() {
    for (from, kept) in [(2, 1), (3, 1), (4, 0)] {
        let (directory, _) = three_batches();
        directory.append([write(voted(3), Some(from), vec![entry(4, 3, 1)])]);
        directory.save(&snapshot(3, 3));
        let recovered = directory.recover();
        assert_eq!((recovered.damage, recovered.entries.len()), (None, kept), "truncated from {from}");
    }
}

#[test]
fn complete_batch_with_impossible_records_is_damage() {
    for (batch, reason) in [
        (write(voted(1), None, vec![]), "the term decreases"),
        (write(None, None, vec![entry(5, 3, 1)]), "an entry has a later term than the node"),
        (write(None, None, vec![entry(6, 2, 1)]), "the entries are not contiguous"),
        (write(None, None, vec![entry(4, 2, 1)]), "the entries are not contiguous"),
    ] {
        let (directory, _) = three_batches();
        directory.append([batch]);
        assert!(directory.recover().damage.is_some_and(|damage| damage.contains(reason)), "{reason}");
    }
}

#[test]
fn older_snapshots_and_unfinished_files_are_deleted() {
    let (directory, _) = three_batches();
    directory.save(&snapshot(1, 1));
    directory.save(&snapshot(2, 1));
    directory.write("9.snapshot.tmp", b"half a snapshot");
    directory.write("0000000002.wal.tmp", b"half a segment");
    let recovered = directory.recover();
    assert_eq!(recovered.snapshot, Some(snapshot(2, 1)));
    assert_eq!(recovered.entries, [entry(3, 2, 20), entry(4, 2, 5)]);
    let left = ["00000000000000000002.snapshot", FIRST_SEGMENT, "LOCK"].map(|name| directory.path(name));
    assert_eq!(directory.folder().ending_with("").expect("a directory"), left);
}

#[test]
fn damaged_snapshot_is_set_aside_and_a_complete_log_is_kept() {
    let (directory, _) = three_batches();
    let name = format!("{:020}.snapshot", 2);
    directory.save(&snapshot(2, 1));
    directory.flip_bit(&name, 0);
    let content = directory.read(&name).split_last_chunk::<4>().expect("a checksum").0.to_vec();
    directory.write(&name, &[&content[..], &crc32fast::hash(&content).to_le_bytes()].concat());
    assert!(directory.recover().damage.is_some_and(|reason| reason.contains("is not a snapshot")));
    for byte in (0..80).step_by(3) {
        directory.save(&snapshot(2, 1));
        directory.flip_bit(&name, byte);
        let recovered = directory.recover();
        assert!(recovered.damage.is_some(), "byte {byte}");
        assert_eq!((recovered.snapshot, recovered.entries.len()), (None, 4));
    }
}

#[test]
fn vote_survives_compaction_after_an_empty_segment() {
    let directory = Directory::new();
    directory.append([write(voted(3), None, vec![entry(1, 1, 10)])]);
    let (folder, config) = (directory.folder(), WalConfig::new(id("n1")));
    let blank = create_blank(&folder, NEXT, 1 << 20, config.sizes).expect("a working disk");
    Segment::begin(&folder, config, blank, 2, 2).expect("a working disk");

    let (mut wal, _) = directory.open();
    append(&mut wal, [write(None, None, vec![entry(2, 1, 10)])]);
    directory.save(&snapshot(1, 1));
    compact(&mut wal, 1);
    drop(wal);
    assert!(!directory.path(FIRST_SEGMENT).exists(), "nothing was removed");
    assert_eq!(Some(directory.recover().hard_state), voted(3));
}
