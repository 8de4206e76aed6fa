//! Faults of disks, with nodes that continuously write and wait for the disk.

use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use history::{FaultPhase, RunEvent, ScheduledFault};
use nemesis::Kind;
use nemesis::procfs::TaskCount;

use crate::common::{n, within};
use crate::scene::*;

/// The exit code of a server after a disk error.
const IO_ERROR: i32 = 74;
/// Its exit code after it has read other data than it wrote.
const DATA_ERROR: i32 = 65;
/// The length of a record, two to a page.
const RECORD_BYTES: usize = 2048;

/// A seed that selects short writes.
const SHORT_WRITES_SEED: u64 = 3;
/// The time in which some records are written.
const SOME_RECORDS: Duration = Duration::from_millis(500);

/// Writes a log and saves every record. Exits when the disk fails, or when a record other than the last is corrupt.
pub(crate) fn write(directory: &str) {
    let options = OpenOptions::new().create(true).read(true).write(true).truncate(false).clone();
    let file = options.open(format!("{directory}/file")).unwrap_or_else(failed);
    let first = records(&file).unwrap_or_else(failed);
    file.set_len((first * RECORD_BYTES) as u64).unwrap_or_else(failed);
    for number in first.. {
        // Like PostgreSQL, it takes a short write for a full disk.
        if file.write_at(&record(number), (number * RECORD_BYTES) as u64).unwrap_or_else(failed)
            < RECORD_BYTES
        {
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

#[tokio::test]
async fn disk_faults_are_applied_verified_and_healed() {
    for (kind, selector) in [
        (Kind::Power, "leader"),
        (Kind::Power, "all"),
        (Kind::DiskError, "leader"),
        (Kind::DiskFull, "minority"),
        (Kind::SlowDisk, "all"),
    ] {
        let Some(mut scene) = Scene::with_disks().await else { return };
        scene.run_one(fault(Duration::ZERO, A_LONG_WHILE, kind, selector)).await;
        scene.flows().await;
    }
}

/// The same exit without the fault is a crash.
#[tokio::test]
async fn exit_because_of_a_disk_error_is_tolerated() {
    for kind in [Kind::DiskError, Kind::DiskFull] {
        let Some(mut scene) = Scene::with_disks().await else { return };
        let (_, events) = scene.run_whole(&[fault(Duration::ZERO, A_LONG_WHILE, kind, "leader")]).await;
        assert!(exits(&events).contains(&("n1", "exit status 74", true)), "{kind}: {events:#?}");
        let log = scene.host.log(&n(1));
        assert!(!scene.cluster.processes.tolerated_log_parts(&log).is_empty());
    }
}

/// The server must detect the corruption by itself: the harness kills and restarts it only once.
#[tokio::test]
async fn exit_because_of_a_corrupt_page_is_tolerated() {
    for (kind, selector) in
        [(Kind::BitFlip, "stored leader"), (Kind::BitFlip, "read one"), (Kind::Damage, "stale nodes n2")]
    {
        let Some(mut scene) = Scene::with_disks().await else { return };
        let events = scene.run_one(fault(SOME_RECORDS, A_LONG_WHILE, kind, selector)).await;
        let is_tolerated =
            |(_, status, expected): &(&str, &str, bool)| *status == "exit status 65" && *expected;
        assert!(exits(&events).iter().any(is_tolerated), "{selector}: {events:#?}");
        scene.flows().await;
    }
}

#[tokio::test]
async fn page_is_corrupted_only_when_all_nodes_have_caught_up() {
    for (lagging_answers, skipped) in [(1, 0), (usize::MAX, 1)] {
        let Some(mut scene) = Scene::with_disks().await else { return };
        scene.cluster.system().lagging_answers = lagging_answers;
        let (_, events) = scene.run_whole(&[fault(SOME_RECORDS, A_WHILE, Kind::BitFlip, "read one")]).await;
        assert_eq!(details(&events, FaultPhase::Skipped).len(), skipped, "{events:#?}");
    }
}

/// Only matching files are corrupted, and none before later fsyncs have settled its pages.
#[tokio::test]
async fn unselected_files_are_left_alone() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let elsewhere = ScheduledFault {
        kind: "bit-flip:^other$".to_owned(),
        ..fault(SOME_RECORDS, A_WHILE, Kind::BitFlip, "stored one")
    };
    let (_, events) = scene.run_whole(&[elsewhere]).await;
    assert_eq!(phases(&events, 0), [FaultPhase::Skipped]);
}

/// The server does not detect truncated or old data, and continues with it.
#[tokio::test]
async fn node_starts_with_damaged_data() {
    for selector in ["truncate leader", "old-copy one"] {
        let Some(mut scene) = Scene::with_disks().await else { return };
        scene.run_one(fault(SOME_RECORDS, A_WHILE, Kind::Damage, selector)).await;
        scene.flows().await;
        let left = std::fs::read_dir(scene.host.directory.path()).unwrap();
        let names = left.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let copies: Vec<String> =
            names.filter(|name| name.ends_with(".kept") || name.ends_with(".old")).collect();
        assert_eq!(copies, [""; 0], "{selector}");
    }
}

/// The data of a node is restored when it cannot start with the damage.
#[tokio::test]
async fn data_is_restored_when_a_node_cannot_start_with_the_damage() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let handle = scene.run(&[fault(SOME_RECORDS, FOR_EVER, Kind::Damage, "truncate nodes n1")]);
    scene.phase(0, FaultPhase::Verified).await;
    let victim = scene.cluster.processes.identity(&n(1)).unwrap();
    assert!(victim.signal(rustix::process::Signal::KILL));
    within(scene.cluster.processes.ended(&n(1), victim)).await.unwrap();
    let kept = scene.host.directory.path().join("n1.kept/file");
    let kept = std::fs::metadata(kept).unwrap().len();
    scene.end(handle).await;
    let healed = scene.phase(0, FaultPhase::Healed).await;
    assert!(healed.starts_with("its data was restored; "), "{healed}");
    let file = std::fs::metadata(scene.host.directory.path().join("1.disk/file")).unwrap();
    assert!(file.len() >= kept / RECORD_BYTES as u64 * RECORD_BYTES as u64);
}

#[tokio::test]
async fn errors_of_other_files_have_no_effect_and_an_exit_at_a_short_write_is_tolerated() {
    for (kind, seed, words) in [
        ("disk-error:^other$", 11, "of files like ^other$"),
        ("disk-error", SHORT_WRITES_SEED, "is short"),
        ("disk-error:^file$", SHORT_WRITES_SEED, "writes of files like ^file$ is short"),
    ] {
        let Some(mut scene) = Scene::with_disks().await else { return };
        let planned = ScheduledFault {
            kind: kind.to_owned(),
            seed,
            ..fault(SOME_RECORDS, A_LONG_WHILE, Kind::DiskError, "one")
        };
        let (_, events) = scene.run_whole(&[planned]).await;
        let is_affected = !kind.ends_with("other$");
        let counts = [FaultPhase::Verified, FaultPhase::Effect, FaultPhase::Healed]
            .map(|phase| details(&events, phase).len());
        assert_eq!(counts, [1, usize::from(is_affected), 1], "{kind}: {events:#?}");
        let injected = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Injected, detail, .. } if detail.contains(words));
        assert!(events.iter().any(injected), "{kind}: {events:#?}");
        if words.ends_with("is short") {
            // Thousands of calls take too long on a busy machine.
            let evidence = details(&events, FaultPhase::Verified).concat();
            let calls: u32 = evidence.rsplit(' ').nth(1).unwrap().parse().unwrap();
            assert!(calls < 1000, "{evidence}");
        }
        let exits = exits(&events);
        assert_eq!(!exits.is_empty(), is_affected, "{kind}: {events:#?}");
        assert!(exits.iter().all(|(_, _, is_tolerated)| *is_tolerated), "{kind}: {events:#?}");
        scene.flows().await;
    }
}

#[tokio::test]
async fn node_that_waits_for_its_disk_can_be_paused_and_killed() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let faults = [
        fault(Duration::ZERO, FOR_EVER, Kind::SlowDisk, "all"),
        fault(Duration::ZERO, A_WHILE, Kind::Pause, "one"),
        fault(A_LONG_WHILE, A_WHILE, Kind::Kill, "all"),
    ];
    let handle = scene.run(&faults);
    for fault in [0, 1] {
        scene.phase(fault, FaultPhase::Verified).await;
    }
    scene.phase(2, FaultPhase::Healed).await;
    scene.end(handle).await;
    assert!((1..=NODES).all(|i| TaskCount::of(&scene.cluster.processes.tree(&n(i))).none_stopped()));
    let events = scene.host.unread();
    assert_eq!(first_failure(&events), None);
}

/// A fault that waits for a node to answer holds its lock, without which the node cannot be resumed.
#[tokio::test]
async fn slow_disk_heals_while_its_node_is_paused() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let faults = [
        fault(Duration::ZERO, A_LONG_WHILE, Kind::SlowDisk, "leader"),
        fault(Duration::ZERO, 2 * A_LONG_WHILE, Kind::Pause, "leader"),
    ];
    let handle = scene.run(&faults);
    let healed = scene.phase(0, FaultPhase::Healed).await;
    assert!(healed.contains("paused by another fault"), "{healed}");
    scene.phase(1, FaultPhase::Healed).await;
    assert_eq!(within(handle).await.unwrap().unhealed, [""; 0]);
    scene.flows().await;
}

/// Each fault starts the nodes that are not locked, and then waits for the others.
#[tokio::test]
async fn two_faults_of_the_same_nodes_heal_at_the_same_time() {
    for _ in 0..5 {
        let Some(mut scene) = Scene::with_disks().await else { return };
        let faults = [
            fault(Duration::ZERO, FOR_EVER, Kind::SlowDisk, "all"),
            fault(Duration::ZERO, FOR_EVER, Kind::Kill, "all"),
        ];
        let handle = scene.run(&faults);
        scene.phase(0, FaultPhase::Verified).await;
        scene.phase(1, FaultPhase::Verified).await;
        scene.end(handle).await;
        scene.flows().await;
    }
}
