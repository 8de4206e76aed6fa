//! Scenarios: the effects of their steps, and scripts that cannot continue.

use history::FaultPhase;
use history::FaultPhase::*;
use nemesis::{Endpoint, Kind, Link, NodeStatus};

use crate::common::{eventually, n, within};
use crate::scene::*;

#[tokio::test]
async fn every_step_is_verified_and_recorded() {
    let mut scene = Scene::new().await;
    let script = "wait leader as L; pick follower as F; others as R; cut clients -> L; isolate F; slow L -> R by 30ms; \
                  sleep 0.1..0.2 units; reset L <-> R; heal L -> R; kill F; pause R; resume R; start F; term L; heal";
    let events = scene.run_well(&[scenario(script, FOR_EVER)]).await;
    assert_eq!(details(&events, Healed).len(), 1);
    let injected = details(&events, Injected);
    assert!(injected[0].contains("L is n1"), "{injected:?}");
    assert_eq!(details(&events, Verified), ["cut clients -> L: 1 probes were stopped"]);
    let acted = details(&events, Acted);
    let seen = [
        "isolate F: 4 probes were stopped",
        "slow L -> R by 30ms: 1 probes took ",
        "sleep 0.1..0.2 units: 1",
        "reset L <-> R: 2 probes were reset",
        "heal L -> R: 1 probes passed",
        "kill F: n",
        "pause R: n",
        "resume R: n",
        "start F: n",
        "term L: n1 (pid ",
        "heal: ",
    ];
    assert_eq!(acted.len(), seen.len(), "{acted:#?}");
    for (acted, seen) in acted.iter().zip(seen) {
        assert!(acted.starts_with(seen), "{acted} is not {seen}");
    }
    assert_eq!(details(&events, Effect), ["all 15 steps were done"]);
}

#[tokio::test]
async fn no_start_waits_for_a_node_that_needs_the_others() {
    for (script, steps) in [
        ("others as A; kill A; start A", 3),
        ("others as A; kill A; heal", 3),
        ("pick follower as F; others as A; kill F A; try start F; kill F; try start F; start A", 7),
    ] {
        let mut scene = Scene::new().await;
        scene.system().needs_all = true;
        let events = scene.run_well(&[scenario(script, FOR_EVER)]).await;
        assert_eq!(details(&events, Effect), [format!("all {steps} steps were done")], "{events:#?}");
    }
}

#[tokio::test]
async fn silence_of_a_node_without_a_majority_is_no_failed_restart() {
    let mut scene = Scene::new().await;
    scene.system().needs_all = true;
    let script = "pick follower as F; others as A; kill F A; start F";
    let events = scene.run_well(&[scenario(script, FOR_EVER)]).await;
    assert!(details(&events, Skipped)[0].contains("runs, but reaches no majority"), "{events:#?}");
}

#[tokio::test]
async fn slow_start_does_not_use_up_the_time_of_a_scenario() {
    let mut scene = Scene::new().await;
    let meeting = std::sync::Arc::new(tokio::sync::Barrier::new(2));
    scene.system().meeting = Some(meeting.clone());
    let handle = scene.run(&[scenario("wait leader as L; kill L; start L; sleep 1ms", A_LONG_WHILE)]);
    scene.phase(0, Verified).await;
    tokio::time::sleep(A_LONG_WHILE).await;
    scene.system().meeting = None;
    meeting.wait().await;
    assert_eq!(scene.phase(0, Effect).await, "all 4 steps were done");
    scene.end(handle).await;
}

#[tokio::test]
async fn follower_is_not_the_leader_and_a_removed_one_returns_after_the_leader() {
    let mut scene = Scene::new().await;
    let events =
        scene.run_well(&[scenario("pick 2 followers as A B; others as L; remove A; kill L", FOR_EVER)]).await;
    assert!(details(&events, Injected)[0].ends_with("L is n1"), "{events:#?}");
    assert!(details(&events, Healed)[0].contains(" is back"), "{events:#?}");
}

#[tokio::test]
async fn scenario_counts_the_nodes_of_other_faults_and_of_repeated_names() {
    for (other, selector, script) in [
        (Kind::Pause, "nodes n2", "wait leader as L; kill L"),
        (Kind::Latency, "one", "wait leader as L; kill L; wait new leader as L; kill L"),
    ] {
        let mut scene = Scene::new().await;
        let later = history::ScheduledFault { at: A_WHILE.into(), ..scenario(script, FOR_EVER) };
        scene.skips_last(&[for_ever(other, selector), later], KEEP_QUORUM, "no majority would be left").await;
    }
}

#[tokio::test]
async fn only_a_double_arrow_cuts_the_way_back() {
    let mut scene = Scene::new().await;
    for (cut, links) in [("cut L -> R clients", 3), ("cut L <-> R clients", 6)] {
        let script = format!("wait leader as L; others as R; {cut}");
        let events = scene.run_well(&[scenario(&script, FOR_EVER)]).await;
        assert_eq!(details(&events, Verified), [format!("{cut}: {links} probes were stopped")]);
    }
}

#[tokio::test]
async fn link_is_slow_though_its_opposite_direction_is_cut() {
    let mut scene = Scene::new().await;
    let script = "wait leader as L; others as R; cut R -> L; slow L -> R by 30ms; heal";
    let (_, events) = scene.run_whole(&[scenario(script, FOR_EVER)]).await;
    let acted = details(&events, Acted);
    assert!(acted[0].starts_with("slow L -> R by 30ms: 2 "), "{events:#?}");
    assert_eq!(details(&events, Effect), ["all 5 steps were done"]);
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
    assert!((1..=NODES).all(|i| processes.is_active(&n(i)) && scene.tasks(i).none_stopped()));
    scene.flows().await;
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

/// The phases of a scenario that cannot continue.
const INTERRUPTED: [FaultPhase; 5] = [Injected, Verified, Skipped, Healing, Healed];

#[tokio::test]
async fn scenario_with_an_impossible_step_is_skipped_with_the_reason() {
    for (script, phases_seen, reason) in [
        (
            "wait leader as L; pick 3 followers as A B C; kill A",
            &[Skipped][..],
            "3 followers are needed, but there are 2",
        ),
        (
            "wait leader as L; cut L -> L",
            &[Injected, Skipped, Healing, Healed],
            "there is no link between them",
        ),
        ("needs 5 nodes; wait leader as L; kill L", &[Skipped], "it needs 5 nodes, and there are 3"),
        (
            "wait leader as L; pause L; wait new leader as M; kill M",
            &INTERRUPTED,
            "step 3 of 4, `wait new leader as M`: there is no other leader, and the time was over",
        ),
        (
            "wait leader as L; kill L; wait uncommitted on L",
            &INTERRUPTED,
            "the target does not report uncommitted entries",
        ),
    ] {
        let mut scene = Scene::new().await;
        scene.system().status = Some(NodeStatus { leads: false, uncommitted: None });
        let (_, events) = scene.run_whole(&[scenario(script, A_WHILE)]).await;
        assert_eq!(phases(&events, 0), phases_seen, "{events:#?}");
        let skipped = details(&events, Skipped);
        assert!(skipped[0].ends_with(reason), "{skipped:?} is not {reason}");
        scene.flows().await;
    }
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
