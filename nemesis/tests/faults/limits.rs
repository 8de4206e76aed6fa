//! Limits of memory and descriptors, with nodes that start a thread for each connection.

use std::fs;

use nemesis::Kind;

use crate::common::{eventually, n};
use crate::scene::*;

/// The soft descriptor limit of a node, and the number of its open descriptors.
fn descriptors(scene: &Scene, node: usize) -> (String, usize) {
    let pid = scene.process(node).pid;
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
    let line = limits.lines().find(|line| line.starts_with("Max open files")).unwrap();
    let soft = line.split_whitespace().nth(3).unwrap().to_owned();
    (soft, fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count())
}

#[tokio::test]
async fn node_recovers_from_a_descriptor_limit() {
    let mut scene = Scene::new().await;
    let (before, main) = (descriptors(&scene, 1).0, scene.processes.identity(&n(1)));
    let (handle, _) = scene.begin(Kind::DescriptorLimit, "leader").await;
    let has_all_it_may = || {
        let (limit, open) = descriptors(&scene, 1);
        limit.parse().is_ok_and(|limit: usize| open == limit) && limit != before
    };
    eventually("it has all that it may have", has_all_it_may).await;
    assert_eq!(descriptors(&scene, 2).0, before, "the others are not limited");
    scene.end(handle).await;
    assert_eq!(descriptors(&scene, 1).0, before);
    assert_eq!(scene.processes.identity(&n(1)), main, "it has not ended");
    eventually("it has accepted what waited", || descriptors(&scene, 1).1 < 64).await;
    scene.flows().await;
}

/// The same exit without the fault is a crash.
#[tokio::test]
async fn exit_under_a_memory_limit_is_tolerated_and_the_node_restarted() {
    let mut scene = Scene::new().await;
    let main = scene.processes.identity(&n(1));
    let events = scene.run_one(Kind::MemoryLimit, "leader").await;
    assert!(matches!(exits(&events)[..], [("n1", _, true)]), "{events:#?}");
    assert_ne!(scene.processes.identity(&n(1)), main);
    let log = scene.host.log(&n(1));
    assert!(!scene.processes.tolerated_log_parts(&log).is_empty());
}

/// The exit of a process takes time, and may come after the end of the fault, while the harness waits for the node.
#[tokio::test]
async fn late_exit_under_a_limit_is_tolerated_and_the_node_restarted() {
    let mut scene = Scene::new().await;
    scene.system().ends_late = true;
    let events = scene.run_one(Kind::DescriptorLimit, "leader").await;
    assert!(matches!(exits(&events)[..], [("n1", _, true)]), "{events:#?}");
}

#[tokio::test]
async fn grace_period_does_not_cover_the_next_process() {
    let mut scene = Scene::new().await;
    scene.run_one(Kind::DescriptorLimit, "leader").await;
    scene.run_one(Kind::Kill, "leader").await;
    scene.crash(&n(1)).await;
    assert!(matches!(exits(scene.host.all_events())[..], [.., ("n1", _, false)]));
}
