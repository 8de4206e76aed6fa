//! Changes of the cluster between the choice of a fault and its injection: the fault is applied to the remaining nodes,
//! or skipped.

use history::FaultPhase::*;
use history::RunEvent;
use machine::links::{FaultId, Rule};
use nemesis::queue::Quorum::{AtMost, Never};
use nemesis::runner::Rules;

use crate::common::{eventually, n};
use crate::scene::*;

/// Runs one fault, and changes the cluster while it asks for the leader. A fault that names its nodes has chosen them by then.
async fn run_with_change(kind: &str, selector: &str, change: impl AsyncFnOnce(&Scene)) -> Vec<RunEvent> {
    let mut scene = Scene::new().await;
    let election = scene.election.lock().await;
    let run = scene.run(&[at_once(kind, selector)]);
    eventually("it asks for the leader", || scene.system().asked > 0).await;
    change(&scene).await;
    drop(election);

    // A system that has refused the fault accepts its heal.
    let is_decided = |events: &[RunEvent]| phases(events, 0).iter().any(|phase| *phase != Injected);
    scene.host.until_unread(is_decided).await;
    scene.system().is_busy = false;

    let events = scene.finish(run).await;
    scene.flows().await;
    events
}

/// Lets processes exit by themselves.
async fn end(scene: &Scene, nodes: &[usize]) {
    for node in nodes {
        scene.crash(&n(*node)).await;
    }
}

fn failure(events: &[RunEvent]) -> Option<&RunEvent> {
    events.iter().find(|event| {
        matches!(event, RunEvent::Infrastructure { .. } | RunEvent::Fault { phase: Failed, .. })
    })
}

async fn record_with_change(kind: &str, selector: &str, change: impl AsyncFnOnce(&Scene)) -> String {
    format!("\n{kind} {selector}\n{}", record(&run_with_change(kind, selector, change).await))
}

#[tokio::test]
async fn fault_without_its_precondition_is_skipped_with_the_reason() {
    let mut text = String::new();
    for kind in ["kill", "term", "crash-loop", "pause", "starve", "clock"] {
        text += &record_with_change(kind, "nodes n2", async |scene| end(scene, &[2]).await).await;
    }
    let end_all = async |scene: &Scene| end(scene, &[1, 2, 3]).await;
    text += &record_with_change("rolling-restart", "all", end_all).await;
    let depose = async |scene: &Scene| scene.system().leader = None;
    text += &record_with_change("transfer", "nodes n1", depose).await;
    for (kind, selector) in
        [("transfer", "nodes n1"), ("operation:compact", "nodes n1"), ("membership", "remove nodes n2")]
    {
        text += &record_with_change(kind, selector, async |scene| scene.system().is_busy = true).await;
    }
    let cut_all = async |scene: &Scene| {
        scene.links.stats().keys().for_each(|link| scene.links.impose(FaultId(99), link, Rule::HOLD));
    };
    for kind in ["latency", "bandwidth", "slow-close", "message"] {
        text += &record_with_change(kind, "all", cut_all).await;
    }
    text += &record_with_change("half-open", "links n1→n2 n1→n3", cut_all).await;
    // No fault begins after the load.
    for selector in ["leader", "nodes n1"] {
        text += &record_with_change("kill", selector, async |scene| _ = scene.stop.send_replace(true)).await;
    }
    expect_test::expect_file!["snapshots/lost_preconditions.txt"].assert_eq(&text);
}

/// These nodes have no simulated disks and no switch.
#[tokio::test]
async fn fault_that_is_unsupported_or_unsafe_is_never_injected() {
    let usual: fn(&mut Behaviour) = |_| {};
    let fixed_members = |system: &mut Behaviour| system.members = None;
    let no_leader = |system: &mut Behaviour| system.leader = None;
    let lagging = |system: &mut Behaviour| system.lagging_answers = usize::MAX;
    let kill_twice = "wait leader as L; kill L; wait new leader as L; kill L";
    let mut text = String::new();
    for (prepare, quorum, active, kind, selector) in [
        (usual, AtMost, None, "power", "one"),
        (usual, AtMost, None, "packet", "loss all"),
        (no_leader, AtMost, None, "kill", "leader"),
        (fixed_members, AtMost, None, "membership", "remove one"),
        // A node that lacks data does not vote, so the two that are left could never elect a leader again.
        (lagging, AtMost, None, "membership", "remove one"),
        (lagging, AtMost, None, "wipe", "one"),
        // Another removal could break the quorum, and a node that comes back in place needs all others.
        (usual, AtMost, Some(for_ever("membership", "remove leader")), "wipe", "nodes n3"),
        (fixed_members, AtMost, Some(for_ever("partition", "links n1→n2")), "wipe", "nodes n3"),
        // A wipe in place takes the majority of three.
        (fixed_members, Never, None, "wipe", "one"),
        // A scenario counts the nodes of other faults, and those of repeated names.
        (usual, Never, Some(for_ever("pause", "nodes n2")), "scenario:a", "wait leader as L; kill L"),
        (usual, Never, Some(for_ever("latency", "one")), "scenario:a", kill_twice),
    ] {
        let mut scene = Scene::new().await;
        prepare(&mut scene.system());
        let last = u32::from(active.is_some());
        let duration = if active.is_some() && kind == "wipe" { A_WHILE } else { FOR_EVER };
        let faults = Vec::from_iter(active.into_iter().chain([fault(A_WHILE, duration, kind, selector)]));
        let run = scene.run_with(&faults, Rules { quorum, ..ON_TIME });
        text += &format!("{}\n", scene.phase(last, Skipped).await);
        let events = scene.end(run).await;
        assert_eq!((phases(&events, last), first_failure(&events)), (vec![Skipped], None), "{faults:?}");
    }
    expect_test::expect_file!["snapshots/never_injected.txt"].assert_eq(&text);
}

async fn assert_applied(kind: &str, selector: &str, change: impl AsyncFnOnce(&Scene)) {
    let events = run_with_change(kind, selector, change).await;
    let counts = [Verified, Healed].map(|phase| details(&events, phase).len());
    assert_eq!((failure(&events), counts), (None, [1, 1]), "{kind}: {events:#?}");
}

#[tokio::test]
async fn fault_is_applied_to_the_remaining_nodes() {
    for (kind, ended) in [("kill", 3), ("term", 2), ("pause", 3), ("clock", 2)] {
        assert_applied(kind, "nodes n2 n3", async |scene| end(scene, &[ended]).await).await;
    }
    assert_applied("rolling-restart", "all", async |scene| end(scene, &[1]).await).await;
    // One of them is the planned next leader.
    for leader in [2, 3] {
        assert_applied("transfer", "nodes n1", async |scene| scene.system().leader = Some(n(leader))).await;
    }
}

#[tokio::test]
async fn scenario_whose_first_change_is_impossible_is_skipped() {
    let mut scene = Scene::new().await;
    end(&scene, &[2, 3]).await;
    let script = "wait leader as L; pick follower as A; pause A";
    let events = scene.run_whole(&[scenario(script, FOR_EVER)]).await;
    assert_eq!((failure(&events), details(&events, Skipped).len()), (None, 1), "{events:#?}");
}

#[tokio::test]
async fn node_that_another_fault_kills_during_the_choice_is_not_chosen() {
    let events = run_with_change("term", "leader", async |scene| scene.host.kill(&n(1)).await).await;
    assert_eq!(phases(&events, 0), [Skipped], "{events:#?}");
}
