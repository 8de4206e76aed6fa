//! The states of small recordings. They are made without a mount: each step changes a directory, and logs that.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use history::Roles;
use internal::crash::Survival;
use proptest::prelude::*;
use rustix::process::{getegid, geteuid};

use super::*;
use crate::disk::Promises;
use crate::disk::inodes::ROOT;

struct Server {
    folder: tempfile::TempDir,
    recorder: DiskRecorder,
    log: DiskLog,
    pid: u32,
}

impl Server {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let backing = folder.path().join("disk");
        fs::create_dir(&backing).unwrap();

        let disk = Arc::new(Disk::new(PathBuf::new(), backing, Promises::Ordered));
        let recorder =
            DiskRecorder::of_disks(vec![(NodeId::numbered(1), disk.clone())], Clock::start()).unwrap();
        let Purpose::Recording(log) = disk.purpose.lock().clone() else { panic!("it is not recorded") };
        Self { folder, recorder, log, pid: std::process::id() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("disk").join(name)
    }

    fn number(&self, name: &str) -> u64 {
        if name == "." { ROOT } else { self.path(name).metadata().unwrap().ino() }
    }

    fn made(&self, name: &str, entry: &NewEntry<u64>) {
        self.log.made(self.pid, self.number(name), (ROOT, name.as_ref()), entry, (geteuid(), getegid()));
    }

    fn create(&self, name: &str) {
        File::create_new(self.path(name)).unwrap();
        self.made(name, &NewEntry::File { mode: 0o666, is_exclusive: true });
    }

    fn link(&self, old: &str, new: &str) {
        fs::hard_link(self.path(old), self.path(new)).unwrap();
        self.made(new, &NewEntry::Link(self.number(old)));
    }

    fn store(&self, name: &str, offset: u64, text: &str, is_mapped: bool) {
        File::options()
            .write(true)
            .open(self.path(name))
            .unwrap()
            .write_all_at(text.as_bytes(), offset)
            .unwrap();
        self.log.changed(
            self.pid,
            self.number(name),
            Change::Write { offset, data: text.as_bytes().into(), is_mapped, is_direct: false },
        );
    }

    fn append(&self, name: &str, text: &str) {
        self.store(name, self.path(name).metadata().unwrap().len(), text, false);
    }

    fn resize(&self, name: &str, length: u64) {
        File::options().write(true).open(self.path(name)).unwrap().set_len(length).unwrap();
        self.log.changed(self.pid, self.number(name), Change::Resize(length));
    }

    fn sync(&self, name: &str) {
        self.log.sync_began(self.pid, self.number(name), false, None)();
    }

    fn rename(&self, from: &str, to: &str) {
        let replaced = self.path(to).exists().then(|| self.number(to));
        fs::rename(self.path(from), self.path(to)).unwrap();
        let places = [from, to].map(|name| (ROOT, OsStr::new(name)));
        self.log.renamed(self.pid, self.number(to), places, replaced, RenameFlags::empty());
    }

    fn remove(&self, name: &str) {
        self.log.removed(self.pid, self.number(name), (ROOT, name.as_ref()), AtFlags::empty());
        fs::remove_file(self.path(name)).unwrap();
    }

    fn stop(self) -> Stopped {
        let recording = self.recorder.into_recording(&|path| path == "scratch").unwrap();
        Stopped { folder: self.folder, recording }
    }
}

struct Stopped {
    folder: tempfile::TempDir,
    recording: Recording,
}

impl Stopped {
    fn excerpt(&self, state: CrashState) -> Vec<FileOperation> {
        let scratch = self.folder.path().join("scratch");
        self.recording.excerpt(state, self.recording.node(state), &scratch).unwrap()
    }

    fn classes(&self, strongest: Crash) -> io::Result<Classes> {
        self.recording.classes(strongest, &Roles::default(), Nanos(0), &self.folder.path().join("scratch"))
    }

    fn states(&self, crash: Crash) -> Vec<CrashState> {
        let mut states: Vec<_> = self.classes(crash).unwrap().into_values().flatten().collect();
        states.retain(|state| state.crash == crash);
        states.sort_by_key(|state| state.point);
        states
    }

    fn last(&self, crash: Crash) -> CrashState {
        CrashState { crash, ..self.recording.state_at(Nanos(u64::MAX)) }
    }

    fn build(&self, state: CrashState) -> PathBuf {
        let directory = self.folder.path().join("state");
        self.recording.build(state, 0, &directory).unwrap();
        directory
    }

    /// `name=contents` of each file.
    fn files(&self, state: CrashState) -> String {
        let directory = self.build(state);
        let file = |name: PathBuf| {
            format!("{}={}", name.display(), fs::read_to_string(directory.join(&name)).unwrap())
        };
        tree::entries(&directory).unwrap().into_keys().map(file).collect::<Vec<_>>().join(" ")
    }

    fn all_files(&self, crash: Crash) -> Vec<String> {
        self.states(crash).into_iter().map(|state| self.files(state)).collect()
    }
}

#[test]
fn state_lasts_until_the_next_call_that_changes_it() {
    let server = Server::new();
    server.create("log");
    for record in ["a", "b"] {
        server.append("log", record);
        server.sync("log");
    }
    let stopped = server.stop();

    assert_eq!(stopped.all_files(Crash::Kill), ["", "log=", "log=a"]);
    assert_eq!(stopped.all_files(Crash::Lost), ["log=", "log=a"]);
    for state in stopped.states(Crash::Lost) {
        let next = &stopped.recording.entries[state.point];
        assert!(matches!(next.change, Change::EndSync { .. }));
        assert_eq!(stopped.recording.time(state.point), next.time);
    }
    assert!(stopped.classes(Crash::Kill).unwrap().keys().all(|class| class.crash == Crash::Kill));
}

#[test]
fn fsync_saves_only_what_preceded_its_begin() {
    let server = Server::new();
    server.create("log");
    server.append("log", "a");
    let end = server.log.sync_began(0, server.number("log"), true, None);
    server.append("log", "b");
    end();

    assert_eq!(server.stop().all_files(Crash::Lost), ["log=", "log=a"]);
}

#[test]
fn file_that_replaces_another_brings_its_size_unless_the_disk_is_strict() {
    let server = Server::new();
    server.create("db");
    server.append("db", "old");
    server.sync("db");
    server.create("tmp");
    server.append("tmp", "new");
    server.rename("tmp", "db");
    let stopped = server.stop();

    assert_eq!(stopped.files(stopped.last(Crash::Lost)), "db=\0\0\0");
    assert_eq!(stopped.all_files(Crash::Names), ["", "db=old"]);
    assert_eq!(stopped.all_files(Crash::SomeNames), ["db=old tmp="]);
    assert_eq!(stopped.all_files(Crash::StrictData), ["db="]);
    assert_eq!(stopped.all_files(Crash::StrictNames), ["", "db=old"]);
    assert_eq!(stopped.states(Crash::StrictSomeNames).len(), 1);
}

#[test]
fn append_can_leave_only_zeros_and_counts_as_torn() {
    let server = Server::new();
    server.create("log");
    server.append("log", "a");
    server.sync("log");
    server.append("log", "bc");
    let stopped = server.stop();

    assert_eq!(stopped.all_files(Crash::Zeros), ["log=\0", "log=a\0\0"]);
    let (_, damage) =
        stopped.recording.build(stopped.last(Crash::Zeros), 0, &stopped.folder.path().join("state")).unwrap();
    assert!(damage.is_torn);
}

#[test]
fn lost_rename_is_shown_with_the_directory_that_got_no_fsync() {
    let server = Server::new();
    server.create("tmp");
    server.sync("tmp");
    server.rename("tmp", "db");
    let stopped = server.stop();

    let shown = stopped.excerpt(stopped.last(Crash::Names));
    let survivals = Vec::from_iter(shown.iter().map(|operation| operation.survival));
    assert_eq!(survivals, [Survival::Synced, Survival::Synced, Survival::Lost]);
    assert_eq!(stopped.recording.never_synced(&shown[2], &(Nanos(0)..Nanos(u64::MAX))), Some("."));
}

#[test]
fn later_file_can_overtake_an_earlier_one() {
    let server = Server::new();
    for name in ["data", "index"] {
        server.create(name);
        server.append(name, "x");
    }
    assert_eq!(server.stop().all_files(Crash::Reordered), ["data= index=x"]);
}

#[test]
fn write_is_torn_only_at_sectors_and_drawn_as_it_was_torn() {
    let server = Server::new();
    server.create("log");
    server.append("log", &"a".repeat(500));
    server.sync("log");
    server.append("log", &"b".repeat(1000));
    let stopped = server.stop();
    let [torn] = stopped.states(Crash::Torn)[..] else { panic!("only the second write has several sectors") };

    let mut ends = BTreeSet::new();
    for state in (0..20).map(|seed| CrashState { seed, ..torn }) {
        let end = 500 + stopped.files(state).matches('b').count() as u64;
        ends.insert(end);

        let shown = stopped.excerpt(state);
        let survivals = Vec::from_iter(shown.iter().map(|operation| operation.survival));
        assert_eq!(survivals, [Survival::Synced, Survival::Synced, Survival::Synced, Survival::Torn]);
        assert_eq!(shown[3].lost.first(), Some(&(end..1500)));
    }
    assert_eq!(ends, [512, 1024].into());
}

#[test]
fn no_kill_is_claimed_while_a_mapping_may_hold_data() {
    for (name, kills) in [("mapped", &[0, 1, 4][..]), ("scratch", &[0, 1, 2, 3, 4])] {
        let server = Server::new();
        server.create(name);
        server.resize(name, 1);
        server.create("log");
        server.store(name, 0, "x", true);
        server.append("log", "a");

        let points = Vec::from_iter(server.stop().states(Crash::Kill).iter().map(|state| state.point));
        assert_eq!(points, kills, "{name}");
    }
}

#[test]
fn cut_between_the_requests_of_one_write_is_not_a_kill() {
    let page = rustix::param::page_size();
    for (offset, length, is_split) in
        [(page - 1, 1, true), (0, 256 * page, true), (0, page, false), (0, 9, false)]
    {
        let server = Server::new();
        server.create("log");
        server.store("log", offset as u64, &"a".repeat(length), false);
        server.append("log", "b");
        let stopped = server.stop();

        let has_cut = |crash| stopped.states(crash).iter().any(|state| state.point == 2);
        assert_eq!([Crash::Kill, Crash::Kept].map(has_cut), [!is_split, is_split], "{length} at {offset}");
    }
}

#[test]
fn only_what_a_set_up_command_wrote_counts_as_saved() {
    let mut command = std::process::Command::new("sleep").arg("60").spawn().unwrap();
    let mut server = Server { pid: command.id(), ..Server::new() };
    server.create("format");
    server.append("format", "1");
    command.kill().unwrap();
    command.wait().unwrap();

    server.pid = std::process::id();
    server.create("snapshot");
    server.append("snapshot", "x");
    server.recorder.end_set_up();
    let stopped = server.stop();

    assert_eq!(stopped.all_files(Crash::Kill), ["format=1", "format=1 snapshot="]);
    assert_eq!(stopped.all_files(Crash::Lost), ["format=1 snapshot="]);
    assert_eq!(stopped.all_files(Crash::StrictNames), ["format=1"]);
}

#[test]
fn state_and_its_copy_keep_links_holes_and_the_order_of_times() {
    let server = Server::new();
    server.create("newer");
    server.create("older");
    server.link("newer", "link");
    server.store("older", 1 << 30, "x", false);
    server.sync("older");
    server.append("newer", "x");
    let stopped = server.stop();

    let state = stopped.build(stopped.last(Crash::Lost));
    let copy = stopped.folder.path().join("copy");
    tree::copy(&state, &copy).unwrap();
    assert_eq!(tree::digests(&state).unwrap(), tree::digests(&copy).unwrap());

    for directory in [state, copy] {
        let [older, newer, link] =
            ["older", "newer", "link"].map(|name| directory.join(name).metadata().unwrap());
        assert!(older.modified().unwrap() < newer.modified().unwrap());
        assert_eq!(newer.ino(), link.ino());
        assert!(older.len() > 1 << 30 && older.blocks() < 1 << 14);
    }
}

#[test]
fn change_that_the_recorder_has_missed_is_an_error() {
    let server = Server::new();
    server.create("log");
    fs::write(server.path("log"), "unseen").unwrap();

    let error = server.stop().classes(Crash::Kill).unwrap_err();
    assert!(error.to_string().contains("differs from its data directory in `log`"), "{error}");
}

#[test]
fn numbers_and_random_names_make_no_classes() {
    for (name, expected) in [
        ("wal/00000000000000af-0000000000000001.wal", "wal/#-#.wal"),
        ("version-2/log.1f4", "version-#/log.#"),
        ("db/seg12.dat", "db/seg#.dat"),
        (".tmpA3xZ9q", ".#"),
        ("päge 0xc000", "päge #"),
    ] {
        assert_eq!(without_numbers(name), expected);
    }
}

#[test]
fn temporary_files_with_random_letters_are_one_name() {
    let server = Server::new();
    for name in ('a'..='z').map(|letter| format!("tmp{letter}")) {
        server.create(&name);
        server.rename(&name, "db");
    }
    assert_eq!(server.stop().classes(Crash::Kill).unwrap().len(), 4);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    /// Inode numbers are used again here, and files have several names.
    #[test]
    fn replay_is_exact_and_a_state_is_always_the_same(
        steps in prop::collection::vec((0..6, "[abc]", "[abc]", 0..6000_usize), 1..25),
        seed: u64,
    ) {
        let server = Server::new();
        for (kind, name, other, length) in steps {
            let exists = |name| server.path(name).exists();
            match kind {
                _ if !exists(&name) => server.create(&name),
                0 => server.sync(if other == "a" { "." } else { &name }),
                1 => server.resize(&name, length as u64),
                2 => server.remove(&name),
                3 if !exists(&other) => server.link(&name, &other),
                4 if !exists(&other) || server.number(&name) != server.number(&other) => server.rename(&name, &other),
                _ => server.append(&name, &other.repeat(length + 1)),
            }
        }

        let stopped = server.stop();
        for states in stopped.classes(Crash::StrictSomeNames).unwrap().into_values() {
            let state = CrashState { seed, ..states[0] };
            prop_assert_eq!(stopped.files(state), stopped.files(state));
            stopped.excerpt(state);
        }
    }
}
