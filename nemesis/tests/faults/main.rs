//! Faults of three real processes that send bytes to each other through attributed links.

mod clocks;
#[path = "../../../crates/machine/tests/common/mod.rs"]
mod common;
mod custom;
mod disks;
mod doctor;
mod effects;
mod events;
mod limits;
mod lines;
mod links;
mod members;
mod overlaps;
mod preconditions;
mod processes;
mod rules;
mod scenarios;
mod scene;
mod steps;
mod triggers;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime};

use common::cluster::{has_role, serve_peers};
use common::{n, within};
use history::FaultPhase::*;
use history::RunEvent;
use machine::procfs::NODE_VARIABLE;
use nemesis::queue::{self, Timing};
use nemesis::{Kind, Nemesis, heal_everything};
use scene::*;

/// The preamble of a connection between nodes, and a message with its length.
const PREAMBLE: [u8; 3] = *b"hi!";
const MESSAGE: [u8; 5] = [1, 0, 0, 0, b'.'];
/// A read of a client, for which a node reads the clocks.
const READ: u8 = b'?';
/// A request of a client, to which a node answers with the same byte.
const ASK: u8 = b'!';

/// The process of a node: accepts connections on one address, and repeatedly reads the clocks and sends a byte to each
/// peer. It exits at once when it finds a poison file, and soon after it was removed from the members. It writes to its
/// data directory.
#[test]
fn node_process() {
    if !has_role("node") {
        return;
    }
    // The executable of an upgrade ignores the poison.
    let is_other = std::env::current_exe().unwrap().ends_with("other");
    if let Some(last_words) = std::fs::read_to_string("poison").ok().filter(|_| !is_other) {
        eprintln!("{last_words}");
        std::process::exit(7);
    }
    let [data, farewell] = [".data", ".farewell"].map(|end| std::env::var(NODE_VARIABLE).unwrap() + end);
    std::thread::spawn(move || disks::write(&data));
    std::thread::spawn(move || members::end_when_removed(&farewell));
    serve_peers(beat, listen);
}

fn beat(mut stream: TcpStream) -> std::io::Result<()> {
    stream.write_all(&PREAMBLE)?;
    loop {
        stream.write_all(&MESSAGE)?;
        std::hint::black_box((SystemTime::now(), Instant::now()));
        std::thread::sleep(BEAT);
    }
}

fn listen(mut stream: TcpStream) {
    let mut buffer = [0; 1024];
    while let Ok(count @ 1..) = stream.read(&mut buffer) {
        if buffer[..count].contains(&READ) {
            std::hint::black_box((SystemTime::now(), Instant::now()));
        }
        // A client that is gone needs no answer.
        if buffer[..count] == [ASK] {
            let _ = stream.write_all(&[ASK]);
        }
    }
}

#[tokio::test]
async fn every_fault_is_applied_verified_and_healed() {
    let mut chosen = String::new();
    for (kind, selector) in [
        (Kind::Kill, "all"),
        (Kind::Pause, "minority"),
        (Kind::Partition, "isolate-leader"),
        (Kind::Partition, "mute-one"),
        (Kind::Latency, "all"),
        (Kind::Term, "all"),
        (Kind::Starve, "majority"),
        (Kind::Reset, "all"),
        (Kind::BlackHole, "isolate-leader"),
        (Kind::Bandwidth, "all"),
        (Kind::HalfOpen, "from-leader"),
        (Kind::HalfOpen, "to-leader"),
        (Kind::SlowClose, "all"),
        (Kind::Message, "all"),
        (Kind::DescriptorLimit, "leader"),
        (Kind::Transfer, "leader"),
        (Kind::Membership, "remove leader"),
        (Kind::Wipe, "one"),
        (Kind::Clock, "all"),
        (Kind::ClockMonotonic, "all"),
        (Kind::Kill, "one"),
        (Kind::Kill, "majority"),
        (Kind::Pause, "leader"),
        (Kind::Membership, "remove follower"),
        (Kind::Wipe, "leader"),
    ] {
        let mut scene = Scene::new().await;
        chosen += &choices(&scene.run_one(kind, selector).await);
    }
    expect_test::expect_file!["snapshots/faults.txt"].assert_eq(&chosen);
}

/// What faults and the steps of scripts did, and whether clients could expect answers meanwhile.
fn choices(events: &[RunEvent]) -> String {
    let line = |event: &RunEvent| match event {
        RunEvent::Fault { kind, leaves_quorum: Some(is_left), detail, .. } => {
            Some(format!("{kind} {detail}; quorum: {is_left}\n"))
        }
        _ => None,
    };
    events.iter().filter_map(line).collect()
}

#[tokio::test]
async fn seed_decides_which_links_are_affected_and_the_quorum_is_checked() {
    let (mut scene, mut chosen) = (Scene::new().await, String::new());
    for (kind, selectors) in [
        (Kind::Partition, "halves random-halves bridge strand-leader leader-minority follower-minority"),
        (Kind::Partition, "isolate-one deaf-one deaf-leader mute-leader clients-leader"),
        (Kind::Latency, "some one leader"),
        (Kind::HalfOpen, "some"),
        (Kind::Partition, "majorities-ring clients-one"),
    ] {
        for selector in selectors.split(' ') {
            chosen += &choices(&scene.run_well(&[fault(Duration::ZERO, BEAT, kind, selector)]).await);
        }
    }
    let script = "wait leader as L; others as R; isolate L; cut clients -> R; heal clients -> R; cut R -> R";
    chosen += &choices(&scene.run_well(&[scenario(&script.replace(';', "; sleep 1ms;"), FOR_EVER)]).await);
    for script in
        ["wait leader as L; others as R; cut R -> L; kill L", "wait leader as L; others as R; kill R"]
    {
        chosen += &choices(&scene.run_well(&[scenario(script, FOR_EVER)]).await);
    }
    expect_test::expect_file!["snapshots/links.txt"].assert_eq(&masked(&chosen));
}

#[tokio::test]
async fn resolved_schedule_can_be_repeated() {
    let mut scene = Scene::new().await;
    let injected = |events: &[RunEvent]| details(events, Injected).remove(0);
    for (kind, selector) in [(Kind::Kill, "one"), (Kind::Partition, "random-halves"), (Kind::Latency, "some")]
    {
        let planned = [at_once(kind, selector)];
        scene.host.entries.clear();
        let events = scene.run_whole(&planned).await;
        let again = queue::resolved(&planned, &scene.host.entries, events[0].time());
        let events_again = scene.run_whole(&again).await;
        assert_eq!(injected(&events), format!("{selector}: {}", injected(&events_again)));
    }
}

#[tokio::test]
async fn change_of_leader_is_an_effect() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Pause, "leader").await;
    scene.system().leader = Some(n(2));
    assert_eq!(scene.phase(0, Effect).await, "n2 leads after n1");
    scene.end(handle).await;
}

#[tokio::test]
async fn stopping_the_run_heals_and_skips_the_rest() {
    let mut scene = Scene::new().await;
    let handle = scene.run(&[
        for_ever(Kind::Pause, "one"),
        for_ever(Kind::Partition, "random-halves"),
        fault(FOR_EVER, FOR_EVER, Kind::Kill, "all"),
    ]);
    scene.phase(1, Verified).await;
    let events = scene.end(handle).await;
    scene.reports(2, Skipped, "the load was over").await;
    assert_eq!([Kind::Pause, Kind::Partition].map(|kind| count(&events, kind, Healed)), [1, 1]);
    scene.all_resumed().await;
}

#[tokio::test]
async fn overlapping_fault_that_breaks_the_quorum_is_skipped_with_quorum_never() {
    let mut scene = Scene::new().await;
    let faults = [for_ever(Kind::Pause, "nodes n1"), at_once(Kind::Kill, "nodes n2")];
    let handle = scene.run_with(&faults, nemesis::runner::Rules { has_quiet_times: true, ..KEEP_QUORUM });
    scene.reports(1, Skipped, "no majority would be left beside nodes n2").await;
    assert!(scene.processes.is_active(&n(2)));
    scene.end(handle).await;

    let faults = [for_ever(Kind::Pause, "nodes n1"), for_ever(Kind::Kill, "nodes n1")];
    let handle = scene.run_with(&faults, KEEP_QUORUM);
    scene.phase(1, Verified).await;
    scene.end(handle).await;
}

#[tokio::test]
async fn first_fault_of_a_kind_waits_until_the_quorum_allows_it() {
    let mut scene = Scene::new().await;
    let faults = [
        for_long(Kind::Pause, "nodes n1"),
        at_once(Kind::Kill, "nodes n2"),
        // The schedule goes on.
        fault(FOR_EVER, A_WHILE, Kind::Pause, "nodes n3"),
    ];
    let handle = scene.run_with(&faults, KEEP_QUORUM);

    scene.phase(0, Healed).await;
    scene.phase(1, Verified).await;
    scene.end(handle).await;
}

#[tokio::test]
async fn restarted_node_is_part_of_the_quorum_only_when_it_has_answered() {
    let mut scene = Scene::new().await;
    scene.hold_start();
    let faults =
        [at_once(Kind::Kill, "nodes n2"), fault(Duration::from_secs(1), A_WHILE, Kind::Pause, "nodes n1")];
    let handle = scene.run_with(&faults, nemesis::runner::Rules { has_quiet_times: true, ..KEEP_QUORUM });
    scene.reports(1, Skipped, "no majority would be left beside nodes n1").await;
    scene.wait_for_held_start().await;
    scene.release_start().await;
    scene.phase(0, Healed).await;
    scene.end(handle).await;
    let handle = scene.run_with(&[for_ever(Kind::Pause, "nodes n1")], KEEP_QUORUM);
    scene.phase(0, Verified).await;
    scene.end(handle).await;
}

#[tokio::test]
async fn paused_node_can_be_killed_and_restarted() {
    let mut scene = Scene::new().await;
    let run = scene.run(&[for_ever(Kind::Pause, "leader"), at_once(Kind::Kill, "leader")]);
    scene.has_reached(1, Healed).await;

    let events = scene.end(run).await;
    assert_eq!((details(&events, Healed).len(), first_failure(&events)), (2, None));
    assert!(scene.processes.is_active(&n(1)));
}

#[tokio::test]
async fn half_open_links_heal_while_the_reverse_direction_is_cut() {
    let mut scene = Scene::new().await;
    let faults = [
        fault(Duration::ZERO, 2 * A_WHILE, Kind::HalfOpen, "links n1→n2 n1→n3"),
        for_ever(Kind::Partition, "links n2→n1 n3→n1"),
    ];
    let run = scene.run(&faults);
    scene.has_reached(1, Verified).await;
    scene.has_reached(0, Healed).await;
    scene.end_whole_life(run).await;
}

#[tokio::test]
async fn failed_restart_is_reported() {
    let mut scene = Scene::new().await;
    std::fs::write(scene.directory.join("poison"), "").unwrap();
    let summary = within(scene.run(&[at_once(Kind::Kill, "leader")])).await.unwrap();
    let events = scene.host.unread();
    let failed = |event: &RunEvent| matches!(event, RunEvent::RestartFailed { detail, .. } if detail.contains("exit status 7"));
    assert!(events.iter().any(failed), "{events:#?}");
    assert_eq!(summary.unhealed.len(), 1);
    assert!(summary.unhealed[0].contains("n1 did not come back"), "{:?}", summary.unhealed);
}

#[tokio::test]
async fn every_failed_wait_says_whether_the_process_is_the_one_that_had_answered() {
    let scene = Scene::new().await;
    let heal = || heal_everything(&*scene.cluster, &scene.host.sink);
    assert_eq!(heal().await, [""; 0]);

    scene.system().unready = Some(n(2));
    for _ in 0..2 {
        assert_eq!(heal().await, ["n2 did not come back: it was not restarted, and it is not ready"]);
    }

    // The faults that damage data start the process themselves.
    scene.system().unready = None;
    assert_eq!(heal().await, [""; 0]);
    scene.processes.end(&n(2)).await.unwrap();
    scene.processes.launch(&n(2)).await.unwrap();

    scene.system().unready = Some(n(2));
    for _ in 0..2 {
        assert_eq!(heal().await, ["n2 did not come back: it is not ready"]);
    }
}

#[tokio::test]
async fn crash_is_unexpected_and_healed_at_the_end() {
    let mut scene = Scene::new().await;
    scene.crash(&n(2)).await;
    assert_eq!(scene.host.exit().await, ("signal 9".to_owned(), false));
    assert_eq!(heal_everything(&*scene.cluster, &scene.host.sink).await, [""; 0]);
    assert_eq!(heal_everything(&*scene.cluster, &scene.host.sink).await, [""; 0]);
    assert!(scene.processes.is_active(&n(2)));
}

#[tokio::test]
async fn last_heal_waits_for_all_nodes_at_the_same_time() {
    let scene = Scene::new().await;
    scene.system().meeting = Some(tokio::sync::Barrier::new(NODES).into());
    assert_eq!(within(heal_everything(&*scene.cluster, &scene.host.sink)).await, [""; 0]);
}

#[tokio::test]
async fn lost_guardian_is_not_reported_as_a_node_failure() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Kill, "leader").await;
    scene.host.kill_guardian().await;
    scene.stop.send_replace(true);
    assert_eq!(within(handle).await.unwrap().unhealed.len(), NODES);
    for event in scene.host.unread() {
        assert!(!matches!(event, RunEvent::RestartFailed { .. }), "{event:?}");
    }
}

#[tokio::test]
async fn planned_schedule_ends_with_a_whole_cluster() {
    let mut scene = Scene::new().await;
    let alone = |kind: &Kind| *kind != Kind::Upgrade && !kind.takes_argument();
    let alone =
        |kind: &Kind| alone(kind) && !kind.needs_event() && !kind.needs_disks() && !kind.needs_switch();
    let kinds: Vec<Kind> = Kind::ALL.into_iter().filter(alone).collect();
    let nemeses: Vec<Nemesis> = kinds.iter().copied().map(Nemesis::from).collect();
    let faults = plan(&nemeses, 5, 15, Timing::default());

    // The first fault of a kind may wait for others until the last fault begins, which here is never.
    let run = scene.run(&[&faults[..], &[fault(FOR_EVER, A_WHILE, Kind::Pause, "one")]].concat());
    let is_over = |phase: &history::FaultPhase| [Skipped, Healed, Failed].contains(phase);
    for (index, _) in (0..).zip(&faults) {
        scene.host.until_unread(|events| phases(events, index).iter().any(is_over)).await;
    }
    let events = scene.end(run).await;

    assert_eq!(first_failure(&events), None, "{events:#?}");
    for (index, fault) in (0..).zip(&faults) {
        let has = |phase| phases(&events, index).contains(&phase);
        assert!(has(Skipped) || has(Verified) && has(Healed), "{fault:?}: {events:#?}");
    }
    // Which faults find their nodes locked by others depends on the machine. Each kind has a test of its own.
    let verified = kinds.iter().filter(|kind| count(&events, **kind, Verified) > 0).count();
    assert!(4 * verified >= 3 * kinds.len(), "{events:#?}");
}
