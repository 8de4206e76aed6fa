//! Changes of the cluster between the choice of a fault and its injection: the fault is applied to the remaining nodes,
//! or skipped.

use std::time::{Duration, Instant};

use history::FaultPhase::*;
use history::RunEvent;
use nemesis::Kind;
use nemesis::links::{FaultId, Rule};

use crate::common::{eventually, n};
use crate::scene::*;

/// Longer than a removal is retried, and shorter than the limit for the way back.
const LONGER_THAN_PATIENCE: Duration = Duration::from_secs(8);

/// Runs one fault, and changes the cluster while it asks for the leader. A fault that names its nodes has chosen them by then.
async fn run_with_change(kind: &str, selector: &str, change: impl AsyncFnOnce(&Scene)) -> Vec<RunEvent> {
    let mut scene = Scene::new().await;
    let election = scene.election.lock().await;
    let run = scene.run(&[at_once(kind, selector)]);
    eventually("it asks for the leader", || scene.system().asked > 0).await;
    change(&scene).await;
    drop(election);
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

async fn assert_skipped(kind: &str, selector: &str, reason: &str, change: impl AsyncFnOnce(&Scene)) {
    let events = run_with_change(kind, selector, change).await;
    assert_eq!(failure(&events), None, "{kind}");
    assert_eq!(phases(&events, 0), [Injected, Skipped, Healing, Healed], "{kind}: {events:#?}");
    assert!(details(&events, Skipped)[0].contains(reason), "{kind}: {events:#?}");
}

#[tokio::test]
async fn fault_without_its_precondition_is_skipped_with_the_reason() {
    for kind in ["kill", "term", "crash-loop", "pause", "starve", "clock"] {
        assert_skipped(kind, "nodes n2", "n2 ended by itself", async |scene| end(scene, &[2]).await).await;
    }
    let end_all = async |scene: &Scene| end(scene, &[1, 2, 3]).await;
    assert_skipped("rolling-restart", "all", "have stopped every node", end_all).await;
    let depose = async |scene: &Scene| scene.system().leader = None;
    assert_skipped("transfer", "nodes n1", "no leader is known", depose).await;
    for (kind, selector, time) in [
        ("transfer", "nodes n1", FOR_EVER),
        ("operation:compact", "nodes n1", FOR_EVER),
        ("membership", "remove nodes n2", LONGER_THAN_PATIENCE),
    ] {
        let refuse = async |scene: &Scene| scene.system().refuses_until = Some(Instant::now() + time);
        assert_skipped(kind, selector, "the system is busy", refuse).await;
    }
    let cut_all = async |scene: &Scene| {
        scene.links.stats().keys().for_each(|link| scene.links.impose(FaultId(99), link, Rule::HOLD));
    };
    for kind in ["latency", "bandwidth", "slow-close", "message"] {
        assert_skipped(kind, "all", "cut all of its links", cut_all).await;
    }
    assert_skipped("half-open", "links n1→n2 n1→n3", "cut all of its links", cut_all).await;
}

/// These nodes have no simulated disks and no switch. The system names no leader, and cannot change its members.
#[tokio::test]
async fn fault_that_the_cluster_does_not_support_is_skipped() {
    let mut scene = Scene::without_membership().await;
    scene.system().leader = None;
    for (kind, selector) in [
        (Kind::Kill, "leader"),
        (Kind::Power, "one"),
        (Kind::Packet, "loss all"),
        (Kind::Membership, "remove one"),
    ] {
        let events = scene.run_whole(&[at_once(kind, selector)]).await;
        assert_eq!(phases(&events, 0), [Skipped], "{kind}");
    }
}

#[tokio::test]
async fn no_fault_begins_after_the_load() {
    for selector in ["leader", "nodes n1"] {
        let events = run_with_change("kill", selector, async |scene| _ = scene.stop.send_replace(true)).await;
        assert_eq!(phases(&events, 0), [Skipped], "{selector}: {events:#?}");
    }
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
