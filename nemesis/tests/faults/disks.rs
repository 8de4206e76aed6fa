//! Faults of disks, with nodes that continuously write and wait for the disk.

use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use history::FaultPhase::*;
use history::ScheduledFault;
use nemesis::Kind;

use crate::common::{eventually, n};
use crate::scene::*;

/// The exit code of a server after a disk error.
const IO_ERROR: i32 = 74;
/// Its exit code after it has read other data than it wrote.
const DATA_ERROR: i32 = 65;
/// The length of a record, two to a page.
const RECORD_BYTES: usize = 2048;

/// A seed that selects short writes.
const SHORT_WRITES_SEED: u64 = 3;
/// Enough records for a log with pages that later fsyncs have settled.
const SOME_RECORDS: usize = 64;

/// Writes a log and saves every record. Exits when the disk fails, or when a record other than the last is corrupt.
pub(crate) fn write(directory: &str) {
    let options = OpenOptions::new().create(true).read(true).write(true).truncate(false).clone();
    let file = options.open(format!("{directory}/file")).unwrap_or_else(failed);
    let first = records(&file).unwrap_or_else(failed);
    file.set_len((first * RECORD_BYTES) as u64).unwrap_or_else(failed);
    for number in first.. {
        // Like PostgreSQL, it takes a short write for a full disk.
        let written = file.write_at(&record(number), (number * RECORD_BYTES) as u64).unwrap_or_else(failed);
        if written < RECORD_BYTES {
            std::process::exit(IO_ERROR);
        }
        file.sync_data().unwrap_or_else(failed::<()>);
        std::thread::sleep(BEAT);
    }
}

fn failed<T>(_: std::io::Error) -> T {
    std::process::exit(IO_ERROR)
}

fn record(number: usize) -> [u8; RECORD_BYTES] {
    [u8::try_from(number % 255 + 1).unwrap(); RECORD_BYTES]
}

/// The number of complete records of a log.
fn records(mut file: &File) -> std::io::Result<usize> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let is_right = |(number, bytes): &(usize, &[u8])| *bytes == record(*number);
    let whole = bytes.chunks(RECORD_BYTES).enumerate().take_while(is_right).count();
    if bytes.chunks(RECORD_BYTES).enumerate().skip(whole).any(|record| is_right(&record)) {
        std::process::exit(DATA_ERROR);
    }
    Ok(whole)
}

impl Scene {
    /// A scene with simulated disks on which each node has a log.
    async fn with_records() -> Option<Self> {
        let scene = Self::with_disks().await?;
        scene.writes_records(SOME_RECORDS).await;
        Some(scene)
    }

    /// Waits until each node has written so many further records.
    pub(crate) async fn writes_records(&self, count: usize) {
        let written = |node: usize| {
            let log = self.directory.join(format!("n{node}.disk/file"));
            std::fs::metadata(log).map_or(0, |metadata| metadata.len() as usize / RECORD_BYTES)
        };
        let before = Vec::from_iter((1..=NODES).map(|node| (node, written(node))));
        let have_written = || before.iter().all(|(node, before)| written(*node) >= before + count);
        eventually("the nodes write records", have_written).await;
    }
}

#[tokio::test]
async fn disk_faults_are_applied_verified_and_healed() {
    for (kind, selector) in
        [(Kind::Power, "leader"), (Kind::Power, "all"), (Kind::DiskFull, "minority"), (Kind::SlowDisk, "all")]
    {
        let Some(mut scene) = Scene::with_disks().await else { return };
        scene.run_one(kind, selector).await;
    }
}

#[tokio::test]
async fn power_failure_at_an_fsync_can_tear_the_record() {
    // About one power failure in eleven tears a record, and which seeds do depends on the record's place in its page.
    // All of so many miss less often than once in a hundred million runs.
    const SEEDS: u64 = 200;

    let Some(mut scene) = Scene::with_disks().await else { return };
    for seed in 0..SEEDS {
        let run = scene.run(&[ScheduledFault { seed, ..for_ever("power@sync n1", "source") }]);
        scene.phase(0, Verified).await;
        let log = std::fs::read(scene.directory.join("n1.disk/file")).unwrap();
        scene.end(run).await;

        if log.chunks(RECORD_BYTES).any(|record| record.first() != record.last()) {
            return;
        }
    }
    panic!("every record was kept or lost as a whole");
}

/// The same exit without the fault is a crash.
#[tokio::test]
async fn exit_because_of_a_disk_error_is_tolerated() {
    for kind in [Kind::DiskError, Kind::DiskFull] {
        let Some(mut scene) = Scene::with_disks().await else { return };
        let events = scene.run_one(kind, "leader").await;
        assert!(exits(&events).contains(&("n1", "exit status 74", true)), "{kind}: {events:#?}");
        let log = scene.host.log(&n(1));
        assert!(!scene.processes.tolerated_log_parts(&log).is_empty());
    }
}

/// The server must detect the corruption by itself: the harness kills and restarts it only once.
#[tokio::test]
async fn exit_because_of_a_corrupt_page_is_tolerated() {
    for (kind, selector) in
        [(Kind::BitFlip, "stored leader"), (Kind::BitFlip, "read one"), (Kind::Damage, "stale nodes n2")]
    {
        let Some(mut scene) = Scene::with_records().await else { return };
        let events = scene.run_during(for_ever(kind, selector), async |scene| scene.has_exits(2).await).await;
        assert!(exits(&events).iter().any(|exit| exit.1 == "exit status 65"), "{selector}: {events:#?}");
    }
}

#[tokio::test]
async fn page_is_corrupted_only_when_all_nodes_have_caught_up() {
    for (lagging_answers, skipped) in [(1, 0), (usize::MAX, 1)] {
        let Some(mut scene) = Scene::with_records().await else { return };
        scene.system().lagging_answers = lagging_answers;
        let events = scene.run_whole(&[at_once(Kind::BitFlip, "read one")]).await;
        assert_eq!(details(&events, Skipped).len(), skipped, "{events:#?}");
    }
}

#[tokio::test]
async fn no_data_is_damaged_while_a_member_is_away_or_damaged() {
    let (flip, damage) = ((Kind::BitFlip, "read nodes n1"), (Kind::Damage, "truncate nodes n1"));
    let away = (Kind::Membership, "remove leader");
    for (first, (kind, selector)) in [(away, flip), (away, damage), (damage, (Kind::Wipe, "one"))] {
        let Some(mut scene) = Scene::with_records().await else { return };
        let faults = [for_ever(first.0, first.1), at_once(kind, selector)];
        let handle = scene.run_with(&faults, ON_TIME);
        scene.reports(1, Skipped, "n1 is not a member").await;
        scene.end(handle).await;
    }
}

/// Only matching files are corrupted, and none before later fsyncs have settled its pages.
#[tokio::test]
async fn unselected_files_are_left_alone() {
    let Some(mut scene) = Scene::with_records().await else { return };
    let events = scene.run_well(&[at_once("bit-flip:^other$", "stored one")]).await;
    assert_eq!(phases(&events, 0), [Skipped]);
}

/// The server does not detect truncated or old data, and continues with it.
#[tokio::test]
async fn node_starts_with_damaged_data() {
    for selector in ["truncate leader", "old-copy one"] {
        let Some(mut scene) = Scene::with_records().await else { return };
        scene.run_one(Kind::Damage, selector).await;
        let left = std::fs::read_dir(scene.host.directory.path()).unwrap();
        let names = left.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let copies = names.filter(|name| name.ends_with(".kept") || name.ends_with(".old"));
        assert_eq!(Vec::from_iter(copies), [""; 0], "{selector}");
    }
}

/// The data of a node is restored when it cannot start with the damage.
#[tokio::test]
async fn data_is_restored_when_a_node_cannot_start_with_the_damage() {
    let Some(mut scene) = Scene::with_records().await else { return };
    let handle = scene.run(&[for_ever(Kind::Damage, "truncate nodes n1")]);
    scene.phase(0, Verified).await;
    scene.crash(&n(1)).await;
    let kept = scene.directory.join("n1.kept/file");
    let kept = std::fs::metadata(kept).unwrap().len();
    scene.end(handle).await;
    let healed = scene.phase(0, Healed).await;
    assert!(healed.starts_with("its data was restored; "), "{healed}");
    let file = std::fs::metadata(scene.directory.join("n1.disk/file")).unwrap();
    assert!(file.len() >= kept / RECORD_BYTES as u64 * RECORD_BYTES as u64);
}

#[tokio::test]
async fn errors_of_other_files_have_no_effect_and_an_exit_at_a_short_write_is_tolerated() {
    for (kind, seed, words) in [
        ("disk-error:^other$", 11, "of files like ^other$"),
        ("disk-error", SHORT_WRITES_SEED, "is short"),
        ("disk-error:^file$", SHORT_WRITES_SEED, "writes of files like ^file$ is short"),
    ] {
        let Some(mut scene) = Scene::with_records().await else { return };
        let run = scene.run(&[ScheduledFault { seed, ..for_ever(kind, "one") }]);
        scene.has_reached(0, Verified).await;

        let is_affected = !kind.ends_with("other$");
        match is_affected {
            true => scene.has_exits(1).await,
            false => scene.writes_records(SOME_RECORDS).await,
        }
        let events = scene.end(run).await;

        assert_eq!(first_failure(&events), None, "{kind}: {events:#?}");
        let counts = [Verified, Effect, Healed].map(|phase| details(&events, phase).len());
        assert_eq!(counts, [1, usize::from(is_affected), 1], "{kind}: {events:#?}");
        assert!(details(&events, Injected)[0].contains(words), "{kind}: {events:#?}");
        if words.ends_with("is short") {
            // Thousands of calls take too long on a busy machine.
            let evidence = details(&events, Verified).concat();
            let calls: u32 = evidence.rsplit(' ').nth(1).unwrap().parse().unwrap();
            assert!(calls < 1000, "{evidence}");
        }
        assert_eq!(!exits(&events).is_empty(), is_affected, "{kind}: {events:#?}");
    }
}

#[tokio::test]
async fn node_that_waits_for_its_disk_can_be_paused_and_killed() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let handle = scene.run(&[
        for_ever(Kind::SlowDisk, "all"),
        at_once(Kind::Pause, "one"),
        fault(A_LONG_WHILE, A_WHILE, Kind::Kill, "all"),
    ]);
    for fault in [0, 1] {
        scene.phase(fault, Verified).await;
    }
    scene.phase(2, Healed).await;
    scene.end(handle).await;
    scene.all_resumed().await;
    assert_eq!(first_failure(scene.host.all_events()), None);
}

/// A fault that waits for a node to answer holds its lock, without which the node cannot be resumed.
#[tokio::test]
async fn slow_disk_heals_while_its_node_is_paused() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let slow_disk = fault(Duration::ZERO, 3 * A_LONG_WHILE, Kind::SlowDisk, "leader");
    let handle = scene.run(&[slow_disk, for_ever(Kind::Pause, "leader")]);
    scene.reports(0, Healed, "paused by another fault").await;
    scene.end(handle).await;
    scene.phase(1, Healed).await;
}

/// Each fault starts the nodes that are not locked, and then waits for the others.
#[tokio::test]
async fn two_faults_of_the_same_nodes_heal_at_the_same_time() {
    for _ in 0..5 {
        let Some(mut scene) = Scene::with_disks().await else { return };
        let handle = scene.run(&[for_ever(Kind::SlowDisk, "all"), for_ever(Kind::Kill, "all")]);
        scene.phase(0, Verified).await;
        scene.phase(1, Verified).await;
        scene.end(handle).await;
    }
}
