//! Faults of nodes with a switch.

use history::FaultPhase;
use nemesis::Kind;

use crate::scene::*;

#[tokio::test]
async fn packet_faults_are_applied_verified_and_healed() {
    for (selector, shown) in [
        ("loss all", "were lost"),
        ("duplicate some", "came twice"),
        ("reorder leader", "were reordered"),
        ("corrupt all", "were damaged"),
        ("delay one", "the fastest took"),
        ("mixture links n1→n2 n2→n3", "came twice"),
    ] {
        let Some(mut scene) = Scene::switched().await else { return };
        let events = scene.run_one(for_long(Kind::Packet, selector)).await;
        let evidence = &details(&events, FaultPhase::Verified)[0];
        assert!(
            evidence.contains(shown) && !evidence.contains(&format!(" 0 {shown}")),
            "{selector}: {evidence}"
        );
    }
}

#[tokio::test]
async fn link_and_process_faults_work_with_a_switch() {
    for (kind, selector) in [
        (Kind::Partition, "isolate-leader"),
        (Kind::Partition, "mute-one"),
        (Kind::BlackHole, "halves"),
        (Kind::Latency, "all"),
        (Kind::Pause, "leader"),
    ] {
        let Some(mut scene) = Scene::switched().await else { return };
        scene.run_one(for_long(kind, selector)).await;
    }
}

#[tokio::test]
async fn killed_node_restarts_with_a_switch() {
    let Some(mut scene) = Scene::switched().await else { return };
    let faults = [for_long(Kind::Packet, "loss all"), at_once(Kind::Kill, "leader")];
    let (_, events) = scene.run_whole(&faults).await;
    assert_eq!(first_failure(&events), None, "{events:#?}");
    assert_eq!([Kind::Kill, Kind::Packet].map(|kind| count(&events, kind, FaultPhase::Healed)), [1, 1]);
}
