//! Faults of links, with proxies and with a switch, and connections that bypass the links.

use std::time::Duration;

use history::{FaultPhase, RunEvent};
use machine::links::{ANY_PORT, Endpoint, Link, Rule, Unattributed};
use nemesis::Kind;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::common::{FAULT, eventually, forth, n, within};
use crate::scene::*;

#[tokio::test]
async fn bytes_in_a_black_hole_never_arrive() {
    let mut scene = Scene::new().await;
    let lost = |scene: &Scene| -> usize {
        let stats = scene.links.stats();
        stats.values().map(|stats| stats.bytes_in - stats.bytes_out).sum()
    };
    let before = scene.links.stats();
    let swallows = async |scene: &mut Scene| scene.grows(&before, 20, |_, of| of.bytes_held).await;
    scene.run_during(for_ever(Kind::BlackHole, "isolate-leader"), swallows).await;
    let resets: usize = scene.links.stats().values().map(|stats| stats.resets).sum();
    assert!(resets >= 2, "{resets} connections were reset");
    eventually("what is lost does not come back", || lost(&scene) >= 20).await;
    scene.flows().await;
    assert!(lost(&scene) >= 20);
}

#[tokio::test]
async fn request_to_an_idle_cluster_waits_and_no_answer_is_expected() {
    let mut scene = Scene::new().await;
    let links = scene.links.clone();
    let node = links.listen_clients(ANY_PORT, &n(1), scene.upstreams[&n(1)]).await.unwrap();
    let mut client = tokio::net::TcpStream::connect(node).await.unwrap();
    let run = scene.run(&[for_ever(Kind::Idle, "clients-all")]);
    let injected = scene.host.next_event(|event| matches!(event, RunEvent::Fault { .. })).await;
    assert!(matches!(injected, RunEvent::Fault { leaves_quorum: Some(false), .. }), "{injected:?}");
    scene.phase(0, FaultPhase::Verified).await;
    client.write_all(&[crate::ASK]).await.unwrap();
    let requests = Link::new(Endpoint::Clients, n(1));
    eventually("the request waits", || {
        let stats = links.stats()[&requests];
        stats.bytes_held + stats.waited > 0
    })
    .await;
    assert_eq!(count(&scene.end(run).await, Kind::Idle, FaultPhase::Effect), 1);
    within(client.read_exact(&mut [0])).await.unwrap();
}

#[tokio::test]
async fn links_open_when_the_last_overlapping_partition_heals() {
    let mut scene = Scene::new().await;
    let faults = [
        for_ever(Kind::Partition, "isolate-leader"),
        fault(A_WHILE, Duration::ZERO, Kind::Partition, "isolate-leader"),
    ];
    let handle = scene.run(&faults);
    let healed = scene.phase(1, FaultPhase::Healed).await;
    assert_eq!(healed, "0 probes passed; 4 links are still held by other faults");
    assert!(scene.links.rule(&forth()).held);
    scene.end(handle).await;
    assert_eq!(scene.links.rule(&forth()), Rule::default());
}

#[tokio::test]
async fn connection_that_avoids_the_links_is_found() {
    let mut scene = Scene::not_started().await;
    let direct = [scene.upstreams[&n(2)]];
    scene.host.add_beating(&n(1), scene.upstreams[&n(1)], &direct).await;
    for i in [1, 2] {
        scene.processes.launch(&n(i)).await.unwrap();
    }
    eventually("the bypass is found", || !scene.links.audit().unwrap().is_empty()).await;
    let events = scene.run_whole(&[]).await;
    let found = |event: &RunEvent| matches!(event, RunEvent::Bypass { detail, .. } if detail.contains("n1"));
    assert!(events.iter().any(found), "{events:#?}");
}

#[tokio::test]
async fn unattributed_connection_is_refused_and_reported() {
    let scene = Scene::new().await;
    let links = &scene.links;
    let open = async |unattributed| {
        let proxy =
            links.listen_attributed(ANY_PORT, &n(1), scene.upstreams[&n(1)], unattributed).await.unwrap();
        tokio::net::TcpStream::connect(proxy).await.unwrap()
    };
    let mut refused = open(Unattributed::IsRefused).await;
    let error = within(refused.read_u8()).await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    assert_eq!(links.unattributed().len(), 1);

    let _client = open(Unattributed::IsClient).await;
    let link = Link::new(Endpoint::Clients, n(1));
    eventually("it counts as a client", || {
        links.stats().get(&link).is_some_and(|stats| stats.connections == 1)
    })
    .await;
}

#[tokio::test]
async fn cut_between_two_nodes_holds_their_bytes_only() {
    let scene = Scene::new().await;
    let cut = forth();
    scene.links.impose(FAULT, &cut, Rule::HOLD);
    let held = |link: &Link| scene.links.stats()[link].bytes_held;
    eventually("bytes wait", || held(&cut) > 0).await;
    assert!(scene.links.stats().iter().all(|(link, stats)| *link == cut || stats.bytes_held == 0));
}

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
        let events = scene.run_one(Kind::Packet, selector).await;
        let evidence = &details(&events, FaultPhase::Verified)[0];
        assert!(evidence.contains(shown), "{selector}: {evidence}");
        assert!(!evidence.contains(&format!(" 0 {shown}")), "{selector}: {evidence}");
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
        scene.run_one(kind, selector).await;
    }
}

#[tokio::test]
async fn killed_node_restarts_with_a_switch() {
    let Some(mut scene) = Scene::switched().await else { return };
    let faults = [for_long(Kind::Packet, "loss all"), at_once(Kind::Kill, "leader")];
    let events = scene.run_whole(&faults).await;
    assert_eq!(first_failure(&events), None, "{events:#?}");
    assert_eq!([Kind::Kill, Kind::Packet].map(|kind| count(&events, kind, FaultPhase::Healed)), [1, 1]);
}
