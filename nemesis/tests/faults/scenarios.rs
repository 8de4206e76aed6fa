//! Scenarios: the effects of their steps, and scripts that cannot continue.

use std::time::Duration;

use expect_test::expect_file;
use history::FaultPhase::*;
use machine::links::{Endpoint, Link};
use nemesis::{Kind, NodeStatus};

use crate::common::{eventually, n, within};
use crate::scene::*;

/// Runs each script in a scene of its own, in which nothing may fail. Returns their records.
async fn records(scripts: &[&str], duration: Duration, prepare: fn(&mut Behaviour)) -> String {
    let mut text = String::new();
    for script in scripts {
        let mut scene = Scene::new().await;
        prepare(&mut scene.system());
        let events = scene.run_well(&[scenario(script, duration)]).await;
        text += &format!("\n{script}\n{}", record(&events));
    }
    text
}

#[tokio::test]
async fn every_step_is_verified_and_recorded() {
    let scripts = [
        "wait leader as L; pick follower as F; others as R; cut clients -> L; isolate F; slow L -> R by 30ms; \
         sleep 0.1..0.2 units; reset L <-> R; heal L -> R; kill F; pause R; resume R; start F; term L; heal",
        // A follower is not the leader, and a removed one returns after the leader.
        "pick 2 followers as A B; others as L; remove A; kill L",
        // Only a double arrow cuts the way back.
        "wait leader as L; others as R; cut L -> R clients",
        "wait leader as L; others as R; cut L <-> R clients",
        // A link is slow though its opposite direction is cut.
        "wait leader as L; others as R; cut R -> L; slow L -> R by 30ms; heal",
    ];
    expect_file!["snapshots/steps.txt"].assert_eq(&records(&scripts, FOR_EVER, |_| {}).await);
}

#[tokio::test]
async fn no_start_waits_for_a_node_that_needs_the_others() {
    let scripts = [
        "others as A; kill A; start A",
        "others as A; kill A; heal",
        "pick follower as F; others as A; kill F A; try start F; kill F; try start F; start A",
        // The silence of a node without a majority is no failed restart.
        "pick follower as F; others as A; kill F A; start F",
    ];
    let records = records(&scripts, FOR_EVER, |system| system.needs_all = true).await;
    expect_file!["snapshots/starts.txt"].assert_eq(&records);
}

#[tokio::test]
async fn slow_start_does_not_use_up_the_time_of_a_scenario() {
    let mut scene = Scene::new().await;
    scene.hold_start();
    let handle = scene.run(&[scenario("wait leader as L; kill L; start L; sleep 1ms", A_LONG_WHILE)]);
    scene.wait_for_held_start().await;
    tokio::time::sleep(A_LONG_WHILE).await;
    scene.release_start().await;
    assert_eq!(scene.phase(0, Effect).await, "all 4 steps were done");
    scene.end(handle).await;
}

#[tokio::test]
async fn every_step_has_its_effect() {
    let mut scene = Scene::new().await;
    let script = "wait leader as L; others as R; cut L -> R; pause R; kill L; wait uncommitted on L";
    let handle = scene.run(&[scenario(script, FOR_EVER)]);
    scene.phase(0, Verified).await;
    let (processes, links) = (scene.processes.clone(), scene.links.clone());
    eventually("the others stand still", || (2..=NODES).all(|i| scene.tasks(i).all_stopped())).await;
    eventually("the leader is gone", || processes.identity(&n(1)).is_none()).await;
    for (from, to, held) in [(1, 2, true), (1, 3, true), (2, 1, false), (2, 3, false)] {
        assert_eq!(links.rule(&Link::new(n(from), n(to))).held, held, "n{from} to n{to}");
    }
    assert!(!links.rule(&Link::new(Endpoint::Clients, n(1))).held);
    scene.end(handle).await;
    assert!((1..=NODES).all(|i| processes.is_active(&n(i))));
    scene.all_resumed().await;
}

#[tokio::test]
async fn waits_end_when_the_cluster_reaches_the_state() {
    let mut scene = Scene::new().await;
    let script =
        "wait leader as L; pause L; wait new leader as M; wait uncommitted on M; wait M leads; kill M";
    let handle = scene.run(&[scenario(script, FOR_EVER)]);
    scene.phase(0, Verified).await;
    scene.system().leader = Some(n(3));
    assert_eq!(scene.phase(0, Acted).await, "wait new leader as M: n3 leads");
    scene.system().status = Some(NodeStatus { leads: false, uncommitted: Some(7) });
    let uncommitted = scene.phase(0, Acted).await;
    assert_eq!(uncommitted, "wait uncommitted on M: n3 holds 7 entries that may not be committed");
    scene.system().status = Some(NodeStatus { leads: true, uncommitted: Some(0) });
    assert_eq!(scene.phase(0, Acted).await, "wait M leads: n3 leads");
    assert_eq!(scene.phase(0, Effect).await, "all 6 steps were done");
    scene.end(handle).await;
}

#[tokio::test]
async fn scenario_with_an_impossible_step_is_skipped_with_the_reason() {
    let scripts = [
        "wait leader as L; pick 3 followers as A B C; kill A",
        "wait leader as L; cut L -> L",
        "needs 5 nodes; wait leader as L; kill L",
        "wait leader as L; pause L; wait new leader as M; kill M",
        "wait leader as L; kill L; wait uncommitted on L",
    ];
    let follow =
        |system: &mut Behaviour| system.status = Some(NodeStatus { leads: false, uncommitted: None });
    expect_file!["snapshots/impossible.txt"].assert_eq(&records(&scripts, A_WHILE, follow).await);
}

#[tokio::test]
async fn scenario_stops_waiting_for_a_locked_node_at_its_end() {
    let mut scene = Scene::new().await;
    let lock = scene.processes.lock(&n(1)).await.unwrap();
    let handle = scene.run(&[scenario("wait leader as L; pick follower as F; kill F; kill L", A_WHILE)]);
    let reason = scene.phase(0, Skipped).await;
    assert!(reason.ends_with("another fault has locked n1, and the time was over"), "{reason}");
    drop(lock);
    within(handle).await.unwrap();
}

#[tokio::test]
async fn change_of_leader_is_no_effect_of_a_scenario() {
    let mut scene = Scene::new().await;
    let handle =
        scene.run(&[scenario("wait leader as L; kill L; wait new leader as M; wait M leads", A_LONG_WHILE)]);
    scene.phase(0, Verified).await;
    scene.system().leader = Some(n(2));
    scene.phase(0, Skipped).await;
    let events = scene.end(handle).await;
    assert_eq!([Effect, Healed].map(|phase| count(&events, Kind::Scenario, phase)), [0, 1]);
}
