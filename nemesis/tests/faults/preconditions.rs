//! Changes of the cluster between the choice of a fault and its injection: the fault is applied to the remaining nodes,
//! or skipped.

use std::time::{Duration, Instant};

use history::FaultPhase::*;
use history::{NodeId, RunEvent};
use nemesis::Kind;
use nemesis::links::{FaultId, Rule};
use tokio::sync::watch;

use crate::common::n;
use crate::scene::*;

/// Longer than a removal is retried, and shorter than the limit for the way back.
const LONGER_THAN_PATIENCE: Duration = Duration::from_secs(8);

/// A change of the cluster after the choice of a fault.
#[derive(Debug, Clone)]
pub(crate) enum Change {
    /// Processes exit by themselves.
    Ends(Vec<NodeId>),
    /// Leadership moves, or is lost.
    Leads(Option<NodeId>),
    /// Another fault holds all links between nodes.
    CutsAll,
    /// The system refuses all operations for this long.
    Refuses(Duration),
    /// The run is stopped.
    EndsLoad(watch::Sender<bool>),
}

impl FakeCluster {
    pub(crate) async fn undergo(&self, change: Change) {
        match change {
            Change::Ends(nodes) => {
                for node in nodes {
                    self.crash(&node).await;
                }
            }
            Change::Leads(leader) => self.system().leader = leader,
            Change::CutsAll => {
                let links = self.links.stats().into_keys();
                links.for_each(|link| self.links.impose(FaultId(99), &link, Rule::HOLD));
            }
            Change::Refuses(time) => self.system().refuses_until = Some(Instant::now() + time),
            Change::EndsLoad(stop) => _ = stop.send_replace(true),
        }
    }
}

/// Runs one fault; the cluster changes after its choice.
async fn run_with_change(kind: &str, selector: &str, change: Change) -> Vec<RunEvent> {
    let mut scene = Scene::new().await;
    scene.system().meanwhile = Some(change);
    let (summary, events) = scene.run_whole(&[at_once(kind, selector)]).await;
    assert_eq!(summary.unhealed, [""; 0]);
    scene.flows().await;
    events
}

fn failure(events: &[RunEvent]) -> Option<&RunEvent> {
    events.iter().find(|event| {
        matches!(event, RunEvent::Infrastructure { .. } | RunEvent::Fault { phase: Failed, .. })
    })
}

#[tokio::test]
async fn fault_without_its_precondition_is_skipped_with_the_reason() {
    let ends = || Change::Ends(vec![n(2)]);
    let all_end = Change::Ends((1..=NODES).map(n).collect());
    for (kind, selector, change, reason) in [
        ("kill", "nodes n2", ends(), "n2 ended by itself"),
        ("term", "nodes n2", ends(), "n2 ended by itself"),
        ("crash-loop", "nodes n2", ends(), "n2 ended by itself"),
        ("pause", "nodes n2", ends(), "n2 ended by itself"),
        ("starve", "nodes n2", ends(), "n2 ended by itself"),
        ("clock", "nodes n2", ends(), "n2 ended by itself"),
        ("rolling-restart", "all", all_end, "have stopped every node"),
        ("transfer", "nodes n1", Change::Leads(None), "no leader is known"),
        ("transfer", "nodes n1", Change::Refuses(FOR_EVER), "the system is busy"),
        ("operation:compact", "nodes n1", Change::Refuses(FOR_EVER), "the system is busy"),
        ("membership", "remove nodes n2", Change::Refuses(LONGER_THAN_PATIENCE), "the system is busy"),
        ("latency", "all", Change::CutsAll, "cut all of its links"),
        ("bandwidth", "all", Change::CutsAll, "cut all of its links"),
        ("slow-close", "all", Change::CutsAll, "cut all of its links"),
        ("half-open", "links n1→n2 n1→n3", Change::CutsAll, "cut all of its links"),
        ("message", "all", Change::CutsAll, "cut all of its links"),
    ] {
        let events = run_with_change(kind, selector, change).await;
        assert_eq!(failure(&events), None, "{kind}");
        let expected = [Injected, Skipped, Healing, Healed];
        assert_eq!(phases(&events, 0), expected, "{kind}: {events:#?}");
        assert!(details(&events, Skipped)[0].contains(reason), "{kind}: {events:#?}");
    }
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
        let (_, events) = scene.run_whole(&[at_once(kind, selector)]).await;
        assert_eq!(phases(&events, 0), [Skipped], "{kind}");
    }
}

#[tokio::test]
async fn no_fault_begins_after_the_load() {
    for selector in ["leader", "nodes n1"] {
        let mut scene = Scene::new().await;
        scene.system().meanwhile = Some(Change::EndsLoad(scene.stop.clone()));
        let (_, events) = scene.run_whole(&[at_once(Kind::Kill, selector)]).await;
        assert_eq!(phases(&events, 0), [Skipped], "{selector}: {events:#?}");
    }
}

#[tokio::test]
async fn fault_is_applied_to_the_remaining_nodes() {
    for (kind, selector, change) in [
        ("kill", "nodes n2 n3", Change::Ends(vec![n(3)])),
        ("term", "nodes n2 n3", Change::Ends(vec![n(2)])),
        ("pause", "nodes n2 n3", Change::Ends(vec![n(3)])),
        ("clock", "nodes n2 n3", Change::Ends(vec![n(2)])),
        ("rolling-restart", "all", Change::Ends(vec![n(1)])),
        // One of them is the planned next leader.
        ("transfer", "nodes n1", Change::Leads(Some(n(2)))),
        ("transfer", "nodes n1", Change::Leads(Some(n(3)))),
    ] {
        let events = run_with_change(kind, selector, change).await;
        let counts = [Verified, Healed].map(|phase| details(&events, phase).len());
        assert_eq!((failure(&events), counts), (None, [1, 1]), "{kind}: {events:#?}");
    }
}

#[tokio::test]
async fn scenario_whose_first_change_is_impossible_is_skipped() {
    let mut scene = Scene::new().await;
    scene.undergo(Change::Ends(vec![n(2), n(3)])).await;
    let script = "wait leader as L; pick follower as A; pause A";
    let (_, events) = scene.run_whole(&[scenario(script, FOR_EVER)]).await;
    assert_eq!((failure(&events), details(&events, Skipped).len()), (None, 1), "{events:#?}");
}
