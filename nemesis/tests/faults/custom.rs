//! Faults by commands that the description of a system names.

use std::time::Duration;

use history::FaultPhase::*;
use history::RunEvent;
use nemesis::CustomFault;

use crate::common::{LIMIT, eventually, n};
use crate::scene::{Scene, at_once, details, record};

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
