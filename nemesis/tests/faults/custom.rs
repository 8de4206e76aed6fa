//! Faults by commands that the description of a system names.

use std::time::Duration;

use history::FaultPhase::*;
use history::RunEvent;
use nemesis::CustomFault;

use crate::common::{LIMIT, eventually, n};
use crate::scene::{A_WHILE, NODES, Scene, at_once, details, fault, record};

/// Runs a fault of the leader whose steps `start`, `heal` and `check` are shell scripts.
async fn run(scene: &mut Scene, steps: [&str; 3], timeout: Duration) -> Vec<RunEvent> {
    let shell = |script: &str| match script {
        "" => Vec::new(),
        script => ["sh", "-c", script].map(str::to_owned).to_vec(),
    };
    let ([start, heal, check], directory) = (steps.map(shell), scene.directory.clone());
    scene.system().custom =
        Some(CustomFault { start, heal, check, directory, timeout, ..CustomFault::default() });
    scene.run_whole(&[at_once("custom:restart", "leader")]).await
}

#[tokio::test]
async fn fault_lasts_until_its_check_succeeds_and_is_healed_after_a_failed_start_too() {
    let (mut scene, mut text) = (Scene::new().await, String::new());
    let check = "test ! -e down && echo checked >> checks && test $(wc -l < checks) -eq 3";
    for steps in
        [["echo down; touch down", "rm down", check], ["echo no such host; exit 3", "touch healed", "true"]]
    {
        text += &format!("\n{steps:?}\n{}", record(&run(&mut scene, steps, LIMIT).await));
        assert!(scene.processes.is_active(&n(1)));
    }
    expect_test::expect_file!["snapshots/custom.txt"].assert_eq(&text);
    assert!(scene.directory.join("healed").exists());
}

#[tokio::test]
async fn broken_connections_are_an_effect() {
    let mut scene = Scene::new().await;
    let pid = scene.process(1).pid;
    let kill = format!("kill -9 {pid}; while kill -0 {pid} 2>/dev/null; do sleep 0.01; done");
    let events = run(&mut scene, [&kill, "", ""], LIMIT).await;

    // The exit is named before it, if the guardian has reported that already.
    let effects = details(&events, Effect);
    assert!(effects.len() == 1 && effects[0].ends_with("connections of n1 broke"), "{effects:?}");
}

#[tokio::test]
async fn command_that_does_not_end_is_a_failed_fault() {
    let mut scene = Scene::new().await;

    // On a busy machine the time can be over before the command has a child.
    let mut child = String::new();
    for seconds in [1, 5, 25] {
        let steps = ["sleep 3600 & echo $! > child; wait", "", "true"];
        let events = run(&mut scene, steps, Duration::from_secs(seconds)).await;
        assert_eq!(details(&events, Failed), [format!("sh: not over after {seconds} s (`timeout`)")]);

        child = std::fs::read_to_string(scene.directory.join("child")).unwrap_or_default();
        if !child.is_empty() {
            break;
        }
    }
    assert_ne!(child, "");

    // A zombie has no command line.
    let has_ended =
        || std::fs::read(format!("/proc/{}/cmdline", child.trim())).unwrap_or_default().is_empty();
    eventually("its child ends too", has_ended).await;
}

/// A scene whose fault does nothing, and says that it deletes data.
async fn with_losses(reports_progress: bool) -> Scene {
    let scene = Scene::new().await;
    let start = vec!["true".to_owned()];
    let directory = scene.directory.clone();
    scene.system().custom =
        Some(CustomFault { start, directory, timeout: LIMIT, loses_data: true, ..CustomFault::default() });
    scene.system().applied = (1..=NODES).filter(|_| reports_progress).map(|node| (n(node), 0)).collect();
    scene
}

/// The nodes that a fault with this selector has hit; nothing if it was skipped.
async fn hit(scene: &mut Scene, selector: &str) -> String {
    let events = scene.run_whole(&[at_once("custom:empty", selector)]).await;
    let injected = details(&events, Injected).concat();
    injected.rsplit("nodes ").next().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn data_is_lost_on_one_node_and_on_the_next_only_after_it_has_caught_up() {
    let mut scene = with_losses(true).await;
    for selector in ["all", "majority", "nodes n1 n2"] {
        assert_eq!(hit(&mut scene, selector).await, "", "{selector}");
    }

    scene.system().behind = Some(n(1));
    assert_eq!(hit(&mut scene, "nodes n1").await, "n1");
    assert_eq!(hit(&mut scene, "nodes n2").await, "");

    scene.system().behind = None;
    assert_eq!(hit(&mut scene, "nodes n2").await, "n2");
    assert_eq!(hit(&mut scene, "nodes n3").await, "n3");
}

#[tokio::test]
async fn only_one_node_ever_loses_its_data_if_progress_is_not_reported() {
    let mut scene = with_losses(false).await;
    scene.system().leader = Some(n(2));
    assert_eq!(hit(&mut scene, "leader").await, "n1");
    assert_eq!(hit(&mut scene, "one").await, "n1");
    assert_eq!(hit(&mut scene, "nodes n2").await, "");

    // A quorum cannot count on that node either.
    scene.system().custom.as_mut().unwrap().loses_data = false;
    scene.system().keeps_quorum = true;
    assert_eq!(hit(&mut scene, "nodes n2").await, "");
    assert_eq!(hit(&mut scene, "one").await, "n1");
}

#[tokio::test]
async fn overlapping_faults_do_not_add_up_to_two_losses_or_to_two_existing_nodes() {
    for loses_data in [true, false] {
        let mut scene = with_losses(true).await;
        scene.system().custom.as_mut().unwrap().loses_data = loses_data;
        scene.system().keeps_quorum = !loses_data;
        // The quorum alone would allow both at once.
        scene.system().min_up = (!loses_data).then_some(1);

        let both = [("custom:a", "nodes n1"), ("custom:b", "nodes n2")]
            .map(|(kind, selector)| fault(Duration::ZERO, A_WHILE, kind, selector));
        let events = scene.run_whole(&both).await;

        let phases = events.iter().filter_map(|event| match event {
            RunEvent::Fault { phase: phase @ (Injected | Healed), .. } => Some(*phase),
            _ => None,
        });
        assert_eq!(Vec::from_iter(phases), [Injected, Healed, Injected, Healed], "{}", record(&events));
    }
}
