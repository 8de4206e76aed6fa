//! What a disk saves, refuses and corrupts, without mounting it.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use rustix::fs::RenameFlags;

use super::*;
use crate::disk::inodes::ROOT;
use crate::disk::{Corruption, Failure, Files, Form, Pace, Promises, cut_files, cut_journal};
use crate::links::FaultId;
use crate::rng::SeededRng;

fn disk() -> (tempfile::TempDir, DiskFilesystem) {
    disk_with(Promises::Strict)
}

/// A disk with some saved files, each of which contains its path.
fn disk_with(promises: Promises) -> (tempfile::TempDir, DiskFilesystem) {
    let directory = tempfile::tempdir().unwrap();
    let backing = directory.path().join("disk");
    for path in ["a/old", "b/new", "c/other"] {
        fs::create_dir_all(backing.join(&path[..1])).unwrap();
        fs::write(backing.join(path), path).unwrap();
    }
    let mut inodes = Inodes::open(&backing, promises).unwrap();
    // Every test also shows that closing idle inodes changes nothing.
    inodes.open_limit = 0;
    (directory, DiskFilesystem::new(Arc::new(inodes), Arc::default()))
}

impl DiskFilesystem {
    fn number(&self, path: &str) -> INodeNo {
        path.split('/').fold(INodeNo(ROOT), |parent, name| self.look_up(parent, name.as_ref()).unwrap().ino)
    }

    fn inode(&self, path: &str) -> Arc<Inode> {
        self.inodes.get(self.number(path).0).unwrap()
    }

    fn at(&self, path: &str) -> Place {
        let (directory, name) = path.split_once('/').unwrap();
        self.place(self.number(directory), name.as_ref()).unwrap()
    }

    fn text(&self, path: &str) -> String {
        fs::read_to_string(self.inodes.directory.join(path)).unwrap_or_default()
    }
}

#[test]
fn change_is_saved_by_a_later_fsync_of_what_it_concerns() {
    type Change = fn(&DiskFilesystem) -> io::Result<()>;
    let rename: Change = |disk| disk.rename_file(disk.at("a/old"), disk.at("a/moved"), RenameFlags::empty());
    let exchange: Change = |disk| disk.rename_file(disk.at("a/old"), disk.at("b/new"), RenameFlags::EXCHANGE);
    let remove: Change = |disk| disk.remove(disk.number("a"), "old".as_ref(), AtFlags::empty());
    let truncate: Change = |disk| disk.resize(&disk.inode("a/old"), 1);
    let paths = ["a", "a/old", "b", "b/new", "c", "c/other"];
    for (change, after, concerned, is_data) in [
        (rename, ["", "b/new"], &paths[..2], false),
        (exchange, ["b/new", "a/old"], &paths[..4], false),
        (remove, ["", "b/new"], &paths[..2], false),
        (truncate, ["a", "b/new"], &paths[1..2], true),
    ] {
        for (call, saves) in [("fsync", true), ("fdatasync", is_data), ("earlier fsync", false)] {
            for path in paths {
                let (_directory, disk) = disk();
                let synced = disk.number(path);
                let begin = || disk.begin_sync(synced, call == "fdatasync").unwrap();
                let earlier = (call == "earlier fsync").then(begin);
                change(&disk).unwrap();
                earlier.unwrap_or_else(begin).end(&disk.inodes, true).unwrap();
                cut_files(&disk.inodes, None).unwrap();
                let expected = if saves && concerned.contains(&path) { after } else { ["a/old", "b/new"] };
                assert_eq!([disk.text("a/old"), disk.text("b/new")], expected, "{call} of {path}");
            }
        }
    }
}

#[test]
fn fsync_fails_and_saves_nothing_if_the_power_fails_before_its_end() {
    for (at_begin, at_end, expected, left) in [
        (Pace::Usual, Pace::Hurried, Ok(()), "A/NEW"),
        (Pace::Usual, Pace::Powerless, Err(Some(libc::EIO)), "a/old"),
        (Pace::Powerless, Pace::Powerless, Err(Some(libc::EIO)), "a/old"),
    ] {
        let (_directory, disk) = disk();
        let file = disk.number("a/old");
        disk.write_file(file, 0, b"A/NEW", true).unwrap();
        disk.failures.set_pace(at_begin);
        let finish = disk.begin_save(file, false, None).unwrap();
        disk.failures.set_pace(at_end);
        assert_eq!(finish().map_err(|error| error.raw_os_error()), expected, "{at_begin:?}, {at_end:?}");
        cut_files(&disk.inodes, None).unwrap();
        assert_eq!(disk.text("a/old"), left, "{at_begin:?}, {at_end:?}");
    }
}

#[test]
fn write_that_fails_changes_nothing() {
    let (_directory, disk) = disk();
    disk.failures.begin(
        FaultId(0),
        Failure::Errors { of: Operation::Write, one_in: 1, files: Files::All },
        0,
    );
    let error = disk.write_file(disk.number("a/old"), 0, b"xy", true).unwrap_err();
    assert_eq!((error.raw_os_error(), &*disk.text("a/old")), (Some(libc::EIO), "a/old"));
}

#[test]
fn full_disk_takes_only_what_needs_no_space() {
    for thin in [false, true] {
        let (_directory, disk) = disk();
        disk.failures.begin(FaultId(0), Failure::Full { thin }, 0);
        let write = |offset| disk.write_file(disk.number("a/old"), offset, b"xy", true).ok();
        assert_eq!([0, 4, 5].map(write), if thin { [None; 3] } else { [Some(2), Some(1), None] });
        let file = disk.inode("a/old");
        assert_eq!(disk.allocate(&file, 0, 9, 0).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!([6, 5, 4].map(|length| disk.resize(&file, length).is_ok()), [false, true, true]);
    }
}

#[test]
fn settled_page_is_corrupted_and_repaired_unless_it_was_written_since() {
    for form in [Form::Read, Form::Stored, Form::Stale] {
        let (_directory, disk) = disk();
        let (number, file) = (disk.number("a/old"), disk.inode("a/old"));
        let choose = || Corruption::choose(&disk.inodes, form, None, &mut SeededRng::new(1)).unwrap();
        for offset in [0, 4096, 8192] {
            assert!(choose().is_none(), "the tail of a log is left alone");
            disk.write_file(number, offset, b"saved", true).unwrap();
            let sync = file.image().begin_sync();
            file.image().end_sync(sync, true, offset + 5);
        }
        let (corruption, stored) = (choose().unwrap(), || fs::read(file.path()).unwrap()[..5].to_vec());
        corruption.store(&disk.inodes).unwrap();
        assert_eq!((stored() == b"saved", stored() == b"a/old"), (form == Form::Read, form == Form::Stale));
        for (inode, offset, is_hit) in [(number.0, 0, true), (number.0, 4096, false), (ROOT, 0, false)] {
            let mut read = *b"saved";
            assert_eq!(corruption.misread(inode, offset, &mut read), is_hit);
            assert_eq!(&read != b"saved", is_hit && form == Form::Read);
        }
        assert!(!corruption.repair(&disk.inodes).unwrap(), "it was written since this mount");
        assert_eq!(stored() == b"saved", form == Form::Read);
        assert!(corruption.repair(&Inodes::open(&disk.inodes.directory, Promises::Strict).unwrap()).unwrap());
        assert_eq!(stored(), b"saved");
        corruption.store(&disk.inodes).unwrap();
        disk.resize(&file, 0).unwrap();
        assert!(
            !corruption.repair(&Inodes::open(&disk.inodes.directory, Promises::Strict).unwrap()).unwrap()
        );
        assert_eq!(disk.text("a/old"), "", "what the server has cut off does not return");
    }
}

/// The pages in which some seed flips a bit.
fn flippable(disk: &DiskFilesystem, pattern: Option<&str>) -> Vec<u64> {
    let files = pattern.map(|pattern| regex_lite::Regex::new(pattern).unwrap());
    let choose =
        |seed| Corruption::choose(&disk.inodes, Form::Stored, files.as_ref(), &mut SeededRng::new(seed));
    let pages: BTreeSet<u64> = (0..30).filter_map(|seed| Some(choose(seed).unwrap()?.page)).collect();
    pages.into_iter().collect()
}

#[test]
fn file_that_was_saved_and_renamed_is_corrupted_until_it_is_written_again() {
    for renames_directory in [false, true] {
        let (_directory, disk) = disk();
        let file = disk.number("a/old");
        let save = |offset, length| {
            disk.write_file(file, offset, &vec![1; length], true).unwrap();
            disk.begin_save(file, false, None).unwrap()().unwrap();
        };
        save(0, 9000);
        assert_eq!(flippable(&disk, Some(".")), [0; 0]);

        let directory = disk.place(INodeNo(ROOT), "a".as_ref()).unwrap();
        let from = if renames_directory { directory } else { disk.at("a/old") };
        disk.rename_file(from, disk.at("b/snapshot"), RenameFlags::empty()).unwrap();
        assert_eq!(flippable(&disk, Some("snapshot")), [0, 1, 2]);
        assert_eq!(flippable(&disk, None), [0, 1], "the last page needs a pattern");

        save(9000, 10);
        assert_eq!(flippable(&disk, Some(".")), [0; 0], "it is a log");
    }
}

#[test]
fn hole_that_was_not_saved_is_lost_with_the_power() {
    let (_directory, disk) = disk();
    assert_eq!(cut_files(&disk.inodes, None).unwrap().to_string(), "there was no unsaved data");
    disk.allocate(&disk.inode("a/old"), 1, 2, libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE)
        .unwrap();
    assert_eq!(disk.text("a/old"), "a\0\0ld");
    cut_files(&disk.inodes, None).unwrap();
    assert_eq!(disk.text("a/old"), "a/old");
}

/// Inodes are known by their numbers, which another file system uses too.
#[test]
fn mount_below_the_backing_directory_is_refused() {
    let (directory, disk) = disk();
    std::os::unix::fs::symlink("/proc", directory.path().join("disk/mount")).unwrap();
    let error = disk.look_up(INodeNo(ROOT), "mount/.".as_ref()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::CrossesDevices);
}

#[test]
fn removed_directory_returns_with_its_files() {
    let (_directory, disk) = disk();
    disk.rename_file(disk.at("b/new"), disk.at("a/new"), RenameFlags::empty()).unwrap();
    for name in ["old", "new"] {
        disk.remove(disk.number("a"), name.as_ref(), AtFlags::empty()).unwrap();
    }
    disk.remove(INodeNo(ROOT), "a".as_ref(), AtFlags::REMOVEDIR).unwrap();
    assert_eq!(cut_files(&disk.inodes, None).unwrap().names, 5);
    assert_eq!(["a/old", "b/new", "a/new"].map(|path| disk.text(path)), ["a/old", "b/new", ""]);
}

#[test]
fn removed_file_is_closed_and_returns_without_its_unsaved_data() {
    let (_directory, disk) = disk();
    let file = disk.number("a/old");
    disk.write_file(file, 0, b"new", true).unwrap();
    disk.remove(disk.number("a"), "old".as_ref(), AtFlags::empty()).unwrap();
    disk.inodes.forget(file.0, 1);
    assert!(disk.inodes.get(file.0).is_err());

    cut_files(&disk.inodes, None).unwrap();
    assert_eq!(disk.text("a/old"), "a/old");
}

#[test]
fn ordered_disk_commits_a_change_after_five_seconds() {
    for (promises, seconds, left) in
        [(Promises::Ordered, 4, "a/old"), (Promises::Ordered, 5, ""), (Promises::Strict, 5, "a/old")]
    {
        let (_directory, disk) = disk_with(promises);
        let begin = Instant::now();
        disk.inodes.journal.replay_time(begin);
        disk.remove(disk.number("a"), "old".as_ref(), AtFlags::empty()).unwrap();

        disk.inodes.journal.replay_time(begin + Duration::from_secs(seconds));
        cut_files(&disk.inodes, None).unwrap();
        assert_eq!(disk.text("a/old"), left, "{promises} after {seconds} s");
    }
}

#[test]
fn truncation_of_a_huge_sparse_file_is_undone() {
    let (_directory, disk) = disk_with(Promises::Ordered);
    let file = disk.inode("a/old");
    file.file().unwrap().set_len(1 << 40).unwrap();

    disk.resize(&file, 0).unwrap();
    cut_files(&disk.inodes, None).unwrap();
    let mut start = [0; 6];
    file.file().unwrap().read_exact_at(&mut start, 0).unwrap();
    assert_eq!((file.stat().unwrap().st_size, &start), (1 << 40, b"a/old\0"));
}

#[test]
fn file_of_probes_is_not_listed() {
    let (_directory, disk) = disk();
    let before = disk.list(INodeNo(ROOT)).unwrap().len();
    for name in [PROBE_FILE, ".other"] {
        fs::write(disk.inodes.directory.join(name), "").unwrap();
    }
    assert_eq!(disk.list(INodeNo(ROOT)).unwrap().len(), before + 1);
}

#[test]
fn closed_file_is_found_after_its_directory_was_moved_and_loses_unsaved_data() {
    for seed in 0..8 {
        let (_directory, disk) = disk();
        let file = disk.number("a/old");
        let removed = disk.number("b/new");
        disk.write_file(file, 0, b"A", true).unwrap();
        let descriptor = Arc::downgrade(&disk.inodes.get(file.0).unwrap());
        disk.number("c/other");
        assert!(descriptor.upgrade().is_none());

        let directory = disk.place(INodeNo(ROOT), "a".as_ref()).unwrap();
        disk.rename_file(directory, disk.at("c/moved"), RenameFlags::empty()).unwrap();
        disk.remove(disk.number("b"), "new".as_ref(), AtFlags::empty()).unwrap();
        disk.write_file(file, 2, b"O", true).unwrap();
        assert_eq!(disk.text("c/moved/old"), "A/Old");
        assert_eq!(disk.attributes_of(removed).unwrap().nlink, 0);

        disk.inode("c/other");
        cut_journal(&disk.inodes, Some(&mut SeededRng::new(seed))).unwrap();
        cut_files(&disk.inodes, None).unwrap();
        assert_eq!(disk.text("a/old") + &disk.text("c/moved/old"), "a/old");
    }
}
