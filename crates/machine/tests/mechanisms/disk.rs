//! Simulated disks: they behave like a normal file system, and a power failure loses only unsaved data.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use expect_test::expect;
use internal::skip;
use machine::disk::{Disk, Promises};
use machine::doctor;
use machine::guardian::ExitStatus;
use strum::VariantArray;

use crate::common::cluster::{
    ROLE, TestHost, guardian_command, has_disks, has_role, is_alone, own_program, role_command,
};
use crate::common::{LIMIT, eventually, n, within};

/// What the writer writes to a file.
fn lines(name: &str) -> String {
    (0..2000).map(|i| format!("{name} {i}\n")).collect()
}

/// The process of a node: writes files in several ways, reports that, and waits.
#[test]
fn writer_process() {
    if !has_role("disk::writer") {
        return;
    }
    let directory = Path::new("n1.data");
    let open = || fs::OpenOptions::new().create(true).truncate(true).write(true).clone();
    let mut saved = open().open(directory.join("saved")).unwrap();
    for line in lines("saved").lines() {
        writeln!(saved, "{line}").unwrap();
    }
    saved.sync_data().unwrap();
    let dsync = open().custom_flags(libc::O_DSYNC).open(directory.join("dsync")).unwrap();
    dsync.write_all_at(lines("dsync").as_bytes(), 0).unwrap();
    fs::write(directory.join("new"), lines("replaced")).unwrap();
    fs::rename(directory.join("new"), directory.join("replaced")).unwrap();
    fs::File::open(directory).unwrap().sync_all().unwrap();
    // A second commit.
    fs::create_dir(directory.join("later")).unwrap();
    fs::remove_dir(directory.join("later")).unwrap();
    fs::File::open(directory).unwrap().sync_all().unwrap();
    let unsaved = open().open(directory.join("unsaved")).unwrap();
    unsaved.set_len(0).unwrap();
    unsaved.sync_data().unwrap();
    unsaved.write_all_at(lines("unsaved").as_bytes(), 0).unwrap();
    println!("written");
    std::thread::sleep(std::time::Duration::from_secs(3600));
}

struct Scene {
    host: TestHost,
    mount_point: PathBuf,
    backing: PathBuf,
}

impl Scene {
    /// `None`, with a message, when this machine does not support simulated disks.
    async fn with_shell(promises: Promises, script: &str) -> Option<Self> {
        if !has_disks().await {
            return None;
        }
        let host = TestHost::new();
        host.add_shell(&n(1), &format!("set -e; cd n1.data; {script}")).await.unwrap();
        Some(Self { mount_point: host.path("n1.data"), backing: host.add_disk(&n(1), promises), host })
    }

    async fn with_writer() -> Option<Self> {
        let scene = Self::with_shell(Promises::Ordered, "").await?;
        scene.host.processes.add(n(1), scene.host.role(&n(1), &own_program(), "disk::writer").await);
        Some(scene)
    }

    fn log(&self) -> String {
        self.host.output(&n(1))
    }

    /// Starts the node and waits until it reports its writes.
    async fn start_until(&self, word: &str) {
        let before = self.log().matches(word).count();
        self.host.processes.launch(&n(1)).await.unwrap();
        let says_so = || {
            assert!(self.host.processes.identity(&n(1)).is_some(), "it ended: {}", self.log());
            self.log().matches(word).count() > before
        };
        eventually(word, says_so).await;
    }

    /// Kills the node and fails the power of its disk; returns the losses.
    async fn fail_power(&self, seed: u64) -> machine::disk::Loss {
        let processes = &self.host.processes;
        let identity = processes.kill_powerless(&n(1)).await.unwrap();
        within(processes.ended(&n(1), identity)).await.unwrap();
        processes.cut_power(&n(1), Some(seed)).await.unwrap()
    }

    fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.backing.join(name)).unwrap()).into_owned()
    }
}

#[tokio::test]
async fn power_failure_loses_only_unsynced_data() {
    let Some(scene) = Scene::with_writer().await else { return };
    // ext4 saves a file that replaces another with the second commit after the rename.
    fs::write(scene.backing.join("replaced"), "old").unwrap();
    let mut left = BTreeSet::new();
    for seed in 0..24 {
        scene.start_until("written").await;
        let loss = scene.fail_power(seed).await;
        for name in ["saved", "dsync", "replaced"] {
            assert_eq!(scene.read(name), lines(name), "{name}, seed {seed}");
        }
        let unsaved = scene.read("unsaved");
        assert_eq!(loss.is_none(), unsaved == lines("unsaved"), "{loss}");
        left.insert(unsaved);
    }
    assert!(left.contains(""), "sometimes nothing was written");
    assert!(
        left.iter().any(|left| left.contains("unsaved 9\n") && *left != lines("unsaved")),
        "sometimes a part was"
    );
}

#[tokio::test]
async fn power_failure_waits_for_a_reader_that_outlives_the_node() {
    let Some(scene) = Scene::with_writer().await else { return };
    scene.start_until("written").await;
    let pid = scene.host.processes.identity(&n(1)).unwrap().pid;
    let held = fs::File::open(format!("/proc/{pid}/cwd/n1.data/saved")).unwrap();

    let release = async {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        drop(held);
    };
    tokio::join!(scene.fail_power(1), release);

    assert_eq!(scene.read("saved"), lines("saved"));
}

/// The heal of a disk fault writes a probe to the disk, even if the node was not restarted.
#[tokio::test]
async fn disk_saves_again_after_a_power_failure() {
    let Some(scene) = Scene::with_writer().await else { return };
    scene.start_until("written").await;
    scene.fail_power(1).await;
    let script = format!("echo probe > {0}; sync {0}", scene.mount_point.join("probe").display());
    let command = scene.host.command(&n(2), "/bin/sh", &["sh", "-c", &script]).await.unwrap();
    let ended = scene.host.processes.execute(&n(2), command, LIMIT).await.unwrap();
    assert_eq!(ended, Some(ExitStatus::Code(0)));
}

#[tokio::test]
async fn killed_process_loses_nothing() {
    let Some(scene) = Scene::with_writer().await else { return };
    scene.start_until("written").await;
    scene.host.kill(&n(1)).await;
    assert!(scene.read("unsaved").ends_with("unsaved 1999\n"));
}

/// File operations of a shell, and their results.
const USES: &str = "
    mkdir -p a/b; echo one > a/one; echo two >> a/one; cp a/one a/b/two; mv a/b/two a/three; ln a/three a/b/four
    ln -s a/one link; dd if=/dev/zero of=zeroes bs=1000 count=300 2>/dev/null; truncate -s 12345 zeroes
    printf x | dd of=zeroes bs=1 seek=20000 conv=notrunc 2>/dev/null; chmod 600 a/one; touch -d @1000000000 a/one
    mkfifo pipe; rm a/three; mkdir gone; rmdir gone; echo short > replaced; echo longer text > t; mv t replaced
    for i in $(seq 300); do echo $i > many$i; done; rm many1*; fallocate -l 5000 room; echo v > x; exec 3>>x; rm x; echo w >&3
    (umask 222; echo once > readonly); perl -e 'opendir D, q(a); @_ = readdir D; mkdir q(a/late); rewinddir D; print sort readdir D'
    find . | sort; find . -type f | sort | xargs cksum; readlink link; cat link; stat -c '%n %s %a %h %Y' a/one; stat -c '%n %s %a %h' a/b/four
";

#[tokio::test]
async fn disk_has_posix_behaviour() {
    let elsewhere = tempfile::tempdir().unwrap();
    let output = Command::new("sh").args(["-e", "-c", USES]).current_dir(&elsewhere).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let expected = format!("{}finished\n", String::from_utf8(output.stdout).unwrap());
    assert!(expected.lines().count() > 300);
    for &promises in Promises::VARIANTS {
        let script = format!("{USES} echo finished; sleep 3600");
        let Some(scene) = Scene::with_shell(promises, &script).await else { return };
        scene.start_until("finished").await;
        let seen = scene.log();
        let different = seen.lines().zip(expected.lines()).find(|(seen, expected)| seen != expected);
        assert_eq!((different, seen.lines().count()), (None, expected.lines().count()), "{promises:?}");
    }
}

/// Changes names in several ways: the first of each pair is not saved, the second is saved by an fsync or `fdatasync` of
/// the directory, or by an fsync of the file if that is enough.
const RENAMES: &str = "
    if [ -e saved ]; then echo again; sleep 3600; fi
    echo old > moved; echo old > saved; echo one > gone; echo one > removed; echo long > cut; echo long > shortened
    mkdir directory; echo inside > directory/file; sync moved saved gone removed cut shortened directory/file .
    rm removed; truncate -s 2 shortened; echo new > new; sync shortened new; mv new saved; sync -d .
    echo new > next; sync next; truncate -s 0 cut; mv next moved; rm gone; mv directory elsewhere; echo x > created; mkdir made
    echo changed; sleep 3600
";

/// The names on the disk, with their contents.
fn names(scene: &Scene) -> BTreeMap<String, String> {
    let read = |path: PathBuf| fs::read_to_string(&path).unwrap_or_else(|_| "a directory".to_owned());
    let entries = fs::read_dir(&scene.backing).unwrap().map(|entry| entry.unwrap());
    entries.map(|entry| (entry.file_name().into_string().unwrap(), read(entry.path()))).collect()
}

/// The number of unsaved changes of names and lengths.
const CHANGES: u64 = 6;

#[tokio::test]
async fn unsynced_names_are_lost() {
    for &promises in Promises::VARIANTS {
        let mut lost = BTreeSet::new();
        for seed in 0..12 {
            let Some(scene) = Scene::with_shell(promises, RENAMES).await else { return };
            scene.start_until("changed").await;
            let loss = scene.fail_power(seed).await;
            let names = names(&scene);

            assert_eq!([&names["saved"], &names["shortened"]], ["new\n", "lo"], "{promises}, seed {seed}");
            if loss.names == CHANGES {
                // The name `next` was saved by the fsync of its file.
                expect![[r#"{"cut": "long\n", "directory": "a directory", "gone": "one\n", "moved": "old\n", "next": "new\n", "saved": "new\n", "shortened": "lo"}"#]]
                    .assert_eq(&format!("{names:?}"));
            }
            lost.insert(loss.names);
            scene.start_until("again").await;
        }
        assert!(lost.contains(&CHANGES) && lost.len() > 2, "any number of changes is lost: {lost:?}");
    }
}

/// The shell closes a copy of the descriptor before it writes.
#[tokio::test]
async fn file_that_a_shell_has_rewritten_is_saved_with_the_second_commit() {
    let script =
        "echo old > file; sync file; echo new > file; sync .; mkdir later; sync .; echo changed; sleep 3600";
    let Some(scene) = Scene::with_shell(Promises::Ordered, script).await else { return };
    scene.start_until("changed").await;
    assert!(scene.fail_power(1).await.to_string().contains("no unsaved data"));
    assert_eq!(scene.read("file"), "new\n");
}

#[tokio::test]
async fn disk_is_invisible_to_other_processes() {
    let script = "echo inside > file; echo ready; sleep 3600";
    let Some(scene) = Scene::with_shell(Promises::Ordered, script).await else { return };
    scene.start_until("ready").await;
    let node = scene.host.processes.identity(&n(1)).unwrap().pid.to_string();
    assert!(is_mounted(&node, &scene.mount_point));
    assert!(!is_mounted("self", &scene.mount_point));
    assert_eq!(fs::read_dir(&scene.mount_point).unwrap().count(), 0);
    assert_eq!(scene.read("file"), "inside\n");
    scene.host.processes.shutdown().await.unwrap();
    let left = fs::read_to_string(scene.mount_point.join("file")).unwrap();
    assert_eq!(left, "inside\n", "after the run it is there");
    assert!(!scene.backing.exists());
}

/// Whether a path is a mount point that a process can see.
fn is_mounted(pid: &str, path: &Path) -> bool {
    let name = format!(" {} ", path.display());
    fs::read_to_string(format!("/proc/{pid}/mountinfo")).unwrap().contains(&name)
}

/// Whether an ordinary user can let the helper mount; prints a message if not.
fn has_helper() -> bool {
    let has_helper = !rustix::process::geteuid().is_root() && Path::new("/usr/bin/fusermount3").exists();
    if !has_helper {
        skip::report("fusermount3 is for ordinary users, where it is installed");
    }
    has_helper
}

/// A running node whose disk the helper has mounted; `None`, with a message, if that is not possible.
async fn with_helper() -> Option<Scene> {
    if !has_helper() {
        return None;
    }
    let scene = Scene::with_shell(Promises::Ordered, HELPED).await?;
    let disk = Disk::new(scene.mount_point.clone(), scene.backing.clone(), Promises::Ordered);
    scene.host.processes.set_disk(&n(1), disk.mounted_by_helper());
    scene.start_until("ready").await;
    assert!(is_mounted("self", &scene.mount_point));
    Some(scene)
}

const HELPED: &str = "[ -e saved ] || { echo saved > saved; sync saved; echo at risk > risk; }; exec 3<saved; echo ready; sleep 3600";

#[tokio::test]
async fn disk_that_the_helper_mounted_loses_power_and_is_unmounted_at_the_end() {
    let Some(scene) = with_helper().await else { return };
    let loss = scene.fail_power(1).await;
    assert!(loss.pages + loss.kept + loss.names > 0, "{loss}");
    scene.start_until("ready").await;
    scene.host.processes.shutdown().await.unwrap();
    assert!(!is_mounted("self", &scene.mount_point));
    assert_eq!(fs::read_to_string(scene.mount_point.join("saved")).unwrap(), "saved\n");
}

#[tokio::test]
async fn disk_that_the_helper_mounted_is_unmounted_when_the_guardian_is_killed() {
    let Some(mut scene) = with_helper().await else { return };
    scene.host.kill_guardian().await;
    eventually("it is not mounted", || !is_mounted("self", &scene.mount_point)).await;
}

/// The process of an orchestrator: starts a node on a disk that the helper mounted, reports its path, and waits to be
/// killed.
#[tokio::test(flavor = "multi_thread")]
async fn orchestrator_process() {
    if has_role("disk::orchestrator")
        && let Some(scene) = with_helper().await
    {
        println!("\nmounted at {}", scene.mount_point.display());
        std::future::pending().await
    }
}

#[tokio::test]
async fn disk_that_the_helper_mounted_is_unmounted_when_the_orchestrator_is_killed() {
    let name = "disk::disk_that_the_helper_mounted_is_unmounted_when_the_orchestrator_is_killed";
    if !has_helper() || !has_disks().await || !is_alone(name) {
        return;
    }
    let mut command = role_command("disk::orchestrator");
    let mut orchestrator = command.stdout(std::process::Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(orchestrator.stdout.take().unwrap()).lines();
    let place =
        lines.map_while(Result::ok).find_map(|line| line.strip_prefix("mounted at ").map(PathBuf::from));
    let place = place.expect("the orchestrator has mounted a disk");
    orchestrator.kill().unwrap();
    orchestrator.wait().unwrap();
    eventually("it is not mounted", || !is_mounted("self", &place)).await;
    fs::remove_dir_all(place.parent().unwrap()).unwrap();
}

/// Prints how disks are mounted in this environment.
#[tokio::test(flavor = "multi_thread")]
async fn doctor_process() {
    if has_role("disk::doctor") {
        println!("\ndisks: {:?}", doctor::disks(guardian_command()).await);
    }
}

/// The kernel refuses user namespaces below a changed root, so an ordinary user there has none. The bind mount for this
/// is private.
const WITHOUT_NAMESPACES: &str = "mount --rbind / \"$0/root\" && \
    exec chroot --userspec=65534:65534 --groups= \"$0/root\" \"$0/test\" disk::doctor_process --exact --nocapture";

#[tokio::test]
async fn helper_mounts_where_namespaces_are_forbidden() {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root || !Path::new("/usr/bin/fusermount3").exists() || !has_disks().await {
        return skip::report("it takes root to forbid namespaces, and fusermount3 to do without");
    }
    let device = fs::metadata("/dev/fuse").unwrap().permissions();
    if device.mode() & 0o006 != 0o006 {
        return skip::report("/dev/fuse is for root alone here (chmod 666 /dev/fuse)");
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    fs::create_dir(path.join("root")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o777)).unwrap();
    internal::executables::copy(&std::env::current_exe().unwrap(), &path.join("test")).unwrap();
    fs::set_permissions(path.join("test"), fs::Permissions::from_mode(0o755)).unwrap();
    let arguments = ["--mount", "--propagation", "private", "sh", "-c", WITHOUT_NAMESPACES];
    let mut command = Command::new("unshare");
    command.args(arguments).arg(path).env(ROLE, "disk::doctor").env("TMPDIR", path);
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("mounted a disk by fusermount3"), "{output:?}");
    assert!(!fs::read_to_string("/proc/self/mountinfo").unwrap().contains(path.to_str().unwrap()));
}

#[tokio::test]
async fn power_failure_is_noted_only_if_it_undoes_a_change_from_before_a_sync_of_that_disk() {
    // `sync FILE` is an fsync, and `sync -f FILE` a `syncfs`.
    for (steps, is_noted) in [
        ("echo a >> wal; sync -f .", true),
        ("echo a >> wal", false),
        ("sync -f .; echo a >> wal", false),
        ("echo a >> wal; sync -f /proc", false),
        ("echo a >> wal; sync -f .; sync wal; echo b >> wal", false),
    ] {
        let script = format!("touch wal; sync wal .; {steps}; echo written; sleep 3600");
        let Some(scene) = Scene::with_shell(Promises::Ordered, &script).await else { return };
        let processes = &scene.host.processes;
        scene.start_until("written").await;

        let identity = processes.kill_powerless(&n(1)).await.unwrap();
        within(processes.ended(&n(1), identity)).await.unwrap();
        assert!(!processes.cut_power(&n(1), None).await.unwrap().is_none(), "{steps}");
        assert_eq!(processes.disk(&n(1)).unwrap().undone_sync().is_some(), is_noted, "{steps}");
    }
}
