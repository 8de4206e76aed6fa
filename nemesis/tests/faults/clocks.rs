//! Faults of clocks.

use std::time::Duration;

use history::FaultPhase::*;
use machine::clock::{Area, Skew};
use nemesis::Kind;

use crate::common::{eventually, n};
use crate::scene::*;

#[tokio::test]
async fn clocks_are_wrong_only_while_the_fault_is_active() {
    let mut scene = Scene::new().await;
    for (kind, area) in [(Kind::Clock, Area::Wall), (Kind::ClockMonotonic, Area::Monotonic)] {
        let clocks: Vec<_> = (1..=NODES).map(|i| scene.processes.clock(&n(i)).unwrap()).collect();
        let (handle, evidence) = scene.begin(kind, "all").await;
        let begin = format!("the {area} is wrong: n1 (a probe with its clock is off by ");
        assert!(evidence.starts_with(&begin), "{evidence}");
        assert!(clocks.iter().all(|clock| clock.skew(area) != Skew::default() && clock.is_seen(area)));
        let other = if area == Area::Wall { Area::Monotonic } else { Area::Wall };
        assert!(clocks.iter().all(|clock| clock.is_right(other)));
        scene.end(handle).await;
        assert!(clocks.iter().all(|clock| clock.is_right(area) && clock.is_seen(area)));
    }
}

#[tokio::test]
async fn clock_is_changed_again_only_after_a_verified_heal() {
    const PERIOD: Duration = Duration::from_millis(25);
    let mut scene = Scene::new().await;
    let faults: Vec<_> = (0..40).map(|i| fault(PERIOD * i, PERIOD, Kind::Clock, "leader")).collect();

    // How many of them find the clock free depends on the machine. The first one always does.
    let mut healed = 0;
    while healed < 3 {
        let events = scene.run_whole(&faults).await;
        assert!(first_failure(&events).is_none() && phases(&events, 0).contains(&Healed), "{events:#?}");
        healed += details(&events, Healed).len();
    }
}

/// A scene whose leader does nothing without requests.
async fn with_idle_leader() -> Scene {
    let scene = Scene::not_started().await;
    // A node without peers has nothing to do.
    scene.host.add_beating(&n(1), scene.upstreams[&n(1)], &[]).await;
    scene.processes.give_clock(&n(1), &scene.directory.join("clock"), &[Area::Wall]).unwrap();
    for i in 1..=NODES {
        scene.processes.launch(&n(i)).await.unwrap();
    }
    let listens = || std::net::TcpStream::connect(scene.upstreams[&n(1)]).is_ok();
    eventually("n1 listens", listens).await;
    scene
}

#[tokio::test]
async fn idle_node_gets_reads_until_its_clock_is_right() {
    let mut scene = with_idle_leader().await;
    let events = scene.run_whole(&[at_once(Kind::Clock, "leader")]).await;
    assert_eq!(phases(&events, 0), WHOLE_LIFE, "{events:#?}");
}

#[tokio::test]
async fn clock_fault_is_skipped_when_the_node_never_reads_the_time() {
    let mut scene = with_idle_leader().await;
    scene.system().loses_reads = true;
    let events = scene.run_whole(&[at_once(Kind::Clock, "leader")]).await;
    let skipped = &details(&events, Skipped)[0];
    assert!(skipped.ends_with("the server of n1 has not read its wall clock since the change"), "{skipped}");
    assert_eq!(phases(&events, 0).last(), Some(&Healed), "{events:#?}");
    assert_eq!(count(&events, Kind::Clock, Verified), 0);
}

#[tokio::test]
async fn node_without_a_simulated_clock_is_left_alone() {
    let mut scene = Scene::not_started().await;
    for i in 1..=NODES {
        scene.host.add_beating(&n(i), scene.upstreams[&n(i)], &[]).await;
    }
    // The old clocks do not affect processes that are started without them.
    let events = scene.run_whole(&[at_once(Kind::Clock, "leader")]).await;
    let skipped = &details(&events, Skipped)[0];
    assert!(skipped.ends_with("the nodes have no simulated clocks"), "{skipped}");
}

#[tokio::test]
async fn restarted_node_keeps_its_wrong_clock() {
    let mut scene = Scene::new().await;
    let handle = scene.run(&[
        for_ever(Kind::Clock, "leader"),
        fault(A_WHILE, A_WHILE, Kind::Kill, "leader"),
        fault(A_WHILE, A_WHILE, Kind::Clock, "leader"),
    ]);
    scene.phase(1, Healed).await;
    let clock = scene.processes.clock(&n(1)).unwrap();
    eventually("the new process asks for the time", || clock.is_seen(Area::Wall)).await;
    assert!(!clock.is_right(Area::Wall));
    scene.end(handle).await;
    assert_eq!(phases(scene.host.all_events(), 0), WHOLE_LIFE);
    assert_eq!(phases(scene.host.all_events(), 2), [Skipped], "a clock is wrong in one way");
}
