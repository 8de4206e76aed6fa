//! Kills at a line of output.

use std::io::Write;

use history::FaultPhase::*;
use nemesis::Kind;
use nemesis::queue::resolved;

use crate::common::{eventually, n};
use crate::scene::*;

/// Writes lines to the output of a node repeatedly, until it is aborted.
fn chatter(scene: &Scene, node: usize, line: &'static str) -> tokio::task::JoinHandle<()> {
    let log = scene.host.log(&n(node));
    tokio::spawn(async move {
        loop {
            let mut file = std::fs::OpenOptions::new().append(true).open(&log).unwrap();
            writeln!(file, "{line}").unwrap();
            tokio::time::sleep(BEAT).await;
        }
    })
}

#[tokio::test]
async fn node_is_killed_at_the_matching_line_and_again_by_the_resolved_schedule() {
    let mut scene = Scene::new().await;
    let before = scene.process(2);
    let planned = [for_ever(r"kill:elected in term \d+$", "any")];
    let handle = scene.run(&planned);
    let lines = [chatter(&scene, 2, "elected in term 7"), chatter(&scene, 1, "elected in term seven")];
    assert_eq!(scene.phase(0, Injected).await, "any: nodes n2");
    let evidence = scene.phase(0, Verified).await;
    let ended = format!("ended: n2 (pid {}) by signal 9 at the line \"elected in term 7\"", before.pid);
    assert_eq!(evidence, ended);
    lines.iter().for_each(tokio::task::JoinHandle::abort);
    let events = scene.end(handle).await;
    assert_eq!((count(&events, Kind::Kill, Healed), first_failure(&events)), (1, None));
    assert!(scene.processes.is_active(&n(2)));
    assert_ne!(scene.processes.identity(&n(2)), Some(before));
    let again = resolved(&planned, &scene.host.entries, events[0].time());
    assert_eq!((&again[0].kind, again[0].selector.as_str()), (&planned[0].kind, "nodes n2"));
}

#[tokio::test]
async fn earlier_lines_and_lines_of_other_nodes_do_not_match() {
    let mut scene = Scene::new().await;
    let early = chatter(&scene, 1, "ready early");
    eventually("the early line is there", || scene.host.output(&n(1)).contains("early")).await;
    early.abort();
    assert!(early.await.unwrap_err().is_cancelled());
    let other = chatter(&scene, 3, "ready early");
    let events = scene.run_whole(&[at_once("kill:^ready", "leader")]).await;
    other.abort();
    assert_eq!(phases(&events, 0), [Skipped]);
    assert_eq!(first_failure(&events), None);
}

#[tokio::test]
async fn other_faults_run_while_a_kill_waits_for_its_line() {
    let mut scene = Scene::new().await;
    let handle = scene.run(&[
        for_ever("kill:never", "one"),
        for_ever("kill:now", "nodes n1"),
        at_once(Kind::Kill, "all"),
    ]);
    scene.phase(2, Healed).await;
    let line = chatter(&scene, 1, "now");
    scene.phase(1, Verified).await;
    line.abort();
    scene.end(handle).await;
    assert_eq!(scene.phase(0, Skipped).await, "kill:never: no line that matches never came in time");
}

#[tokio::test]
async fn kill_at_a_line_is_skipped_when_it_would_break_the_quorum() {
    let mut scene = Scene::new().await;
    let faults = [for_ever("kill:now", "any"), fault(A_WHILE, FOR_EVER, Kind::Pause, "nodes n1")];
    let handle = scene.run_with(&faults, KEEP_QUORUM);
    scene.phase(1, Verified).await;
    let line = chatter(&scene, 2, "now");
    scene.reports(0, Skipped, "no majority would be left beside any: nodes n2").await;
    line.abort();
    scene.end(handle).await;
}
