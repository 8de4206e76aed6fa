//! Overlapping faults of the same nodes and links, until the run is stopped.

use std::time::Duration;

use history::FaultPhase::*;
use history::RunEvent;
use nemesis::queue::Timing;
use nemesis::runner::{Rules, Served};
use nemesis::{Kind, Nemesis};

use crate::common::{eventually, n};
use crate::scene::*;

const SEEDS: &str = "SHAKEDOWN_TEST_OVERLAPS";
const SEEDS_BY_DEFAULT: u64 = 3;
/// The number of started faults before a run is stopped.
const FAULTS: usize = 8;

/// All kinds that need only processes, proxies and disks; each seed requests some of them.
fn nemeses(seed: u64) -> Vec<Nemesis> {
    let possible = |kind: &Kind| !kind.takes_argument() && !kind.needs_switch();
    let kinds: Vec<Kind> = Kind::ALL.into_iter().filter(possible).collect();
    let drawn = |i: u64| kinds[usize::try_from(seed * 7 + i * (3 + seed)).unwrap() % kinds.len()];
    (0..2 + seed % 4).map(|i| drawn(i).into()).collect()
}

#[tokio::test]
async fn faults_that_overlap_in_any_order_leave_a_whole_cluster() {
    let seeds = std::env::var(SEEDS).map_or(SEEDS_BY_DEFAULT, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let Some(mut scene) = Scene::with_disks().await else { return };
        scene.offer_upgrade().await;
        let nemeses = nemeses(seed);
        let timing = Timing { interval: Some("uniform:20ms..300ms".parse().unwrap()), ..Timing::default() };
        let faults = plan(&nemeses, seed, 20, timing);
        let handle = scene.run(&faults);
        tokio::time::sleep(faults[FAULTS].at.into()).await;
        assert_eq!(first_failure(&scene.end(handle).await), None, "{seed}: {nemeses:?}");
    }
}

/// The silence counts from the start of the clock, because no client was ever served.
#[tokio::test]
async fn faults_that_leave_no_service_are_healed_before_others_begin() {
    let first = [(Kind::Pause, "majority"), (Kind::Pause, "minority"), (Kind::Idle, "clients-all")];
    for ((kind, selector), is_healed_early) in first.into_iter().zip([true, false, false]) {
        let mut scene = Scene::new().await;
        let faults = [for_ever(kind, selector), fault(A_LONG_WHILE, A_WHILE, Kind::Latency, "all")];
        let handle = scene.run_with(&faults, Rules { served: Some(Served::default()), ..Rules::default() });
        scene.phase(0, Verified).await;
        let next = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: Healed | Injected, .. });
        let RunEvent::Fault { fault, phase, .. } = scene.host.next_event(next).await else { unreachable!() };
        let expected = if is_healed_early { (0, Healed) } else { (1, Injected) };
        assert_eq!((fault, phase), expected, "{selector}");
        scene.end(handle).await;
    }
}

/// The heal of the partition lets bytes through that count as sent by the paused node.
#[tokio::test]
async fn pause_has_an_effect_although_bytes_cross_the_links_of_its_node() {
    let mut scene = Scene::new().await;
    let faults = [
        fault(Duration::ZERO, 4 * A_WHILE, Kind::Partition, "mute-leader"),
        fault(2 * A_WHILE, FOR_EVER, Kind::Pause, "leader"),
    ];
    let before = scene.links.stats();
    let run = scene.run(&faults);
    scene.has_reached(1, Verified).await;
    scene.has_reached(0, Healed).await;
    scene.meets(Kind::Pause, &before).await;

    let events = scene.end(run).await;
    assert_eq!(phases(&events, 1), WHOLE_LIFE, "{events:#?}");
}

/// Otherwise the next fault of the node could be recorded before this one is over.
#[tokio::test]
async fn node_stays_locked_until_its_heal_is_recorded() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Starve, "leader").await;
    // The last request for the leader comes between the heal and its record.
    let (election, asked) = (scene.election.lock().await, scene.system().asked);
    scene.stop.send_replace(true);
    eventually("it is healed", || scene.system().asked > asked).await;
    assert!(scene.processes.try_lock(&n(1)).is_none());
    drop(election);
    scene.end(handle).await;
}
