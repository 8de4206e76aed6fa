//! Faults of processes, and the record of their exits.

use std::collections::BTreeSet;
use std::time::Duration;

use history::{FaultPhase, RunEvent, ScheduledFault};
use nemesis::Kind;
use nemesis::procfs::{Image, TaskCount, identity};
use nemesis::runner::Summary;

use crate::cluster::TestHost;
use crate::common::{eventually, n, within};
use crate::scene::*;

#[tokio::test]
async fn killed_leader_is_restarted() {
    let mut scene = Scene::new().await;
    let before = scene.cluster.processes.identity(&n(1)).unwrap();
    let (_, events) = scene.run_whole(&[at_once(Kind::Kill, "leader")]).await;
    let after = scene.cluster.processes.identity(&n(1)).unwrap();
    assert_ne!(before, after);
    let ended = |event: &RunEvent| matches!(event, RunEvent::Exited { pid, licensed: true, .. } if *pid == before.pid);
    let started =
        |event: &RunEvent| matches!(event, RunEvent::Started { pid, generation: 1, .. } if *pid == after.pid);
    assert!(events.iter().position(ended).unwrap() < events.iter().position(started).unwrap());
}

#[tokio::test]
async fn terminated_node_exits_without_a_kill() {
    let mut scene = Scene::new().await;
    let (_, events) = scene.run_whole(&[at_once(Kind::Term, "leader")]).await;
    assert_eq!(exits(&events), [("n1", "signal 15", true)]);
}

#[tokio::test]
async fn error_during_shutdown_is_a_crash() {
    let mut host = TestHost::new().await;
    host.start_shell(&n(1), "trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done").await;
    let ready = || std::fs::read_to_string(host.log(&n(1))).is_ok_and(|log| log.contains("ready"));
    eventually("the node traps the signal", ready).await;
    host.processes.terminate(&n(1)).await.unwrap();
    assert_eq!(host.exit().await, ("exit status 7".to_owned(), false));
}

#[tokio::test]
async fn crash_loop_kills_a_node_many_times() {
    let mut scene = Scene::new().await;
    let faults = [fault(Duration::ZERO, A_LONG_WHILE, Kind::CrashLoop, "leader")];
    let (_, events) = scene.run_whole(&faults).await;
    let exits = exits(&events);
    assert!(exits.len() > 3 && exits.iter().all(|exit| *exit == ("n1", "signal 9", true)), "{exits:?}");
}

/// An interrupted start or kill would leave a node in an unknown state.
#[tokio::test]
async fn fault_ends_between_two_steps() {
    let mut scene = Scene::new().await;
    for kind in [Kind::CrashLoop, Kind::RollingRestart] {
        for duration_ms in (0..60).step_by(3) {
            let duration = Duration::from_millis(duration_ms);
            let (summary, events) = scene.run_whole(&[fault(Duration::ZERO, duration, kind, "all")]).await;
            assert_eq!(
                (first_failure(&events), summary.unhealed),
                (None, Vec::new()),
                "{kind} for {duration:?}"
            );
        }
    }
    scene.flows().await;
}

#[tokio::test]
async fn rolling_restart_has_one_node_down_at_a_time() {
    let mut scene = Scene::new().await;
    let faults = [fault(Duration::ZERO, A_LONG_WHILE, Kind::RollingRestart, "all")];
    let (_, events) = scene.run_whole(&faults).await;
    let mut down = 0;
    for event in &events {
        match event {
            RunEvent::Exited { .. } => down += 1,
            RunEvent::Started { .. } => down -= 1,
            _ => {}
        }
        assert!(down <= 1, "{events:#?}");
    }
    let restarted: BTreeSet<&str> = exits(&events).iter().map(|(node, ..)| *node).collect();
    assert_eq!((restarted.len(), exits(&events).len()), (NODES, NODES), "{events:#?}");
}

#[tokio::test]
async fn upgraded_nodes_run_the_new_executable_until_the_heal() {
    let mut scene = Scene::new().await;
    let image = |scene: &Scene, i| Image::of_process(scene.cluster.processes.identity(&n(i)).unwrap().pid);
    let before = image(&scene, 1).unwrap();
    let other = scene.cluster.upgrade.clone().unwrap().image;
    let (handle, _) = scene.begin(Kind::Upgrade, "all").await;
    for _ in 1..NODES {
        scene.host.next_event(|event| matches!(event, RunEvent::Started { .. })).await;
    }
    eventually("every node executes it", || (1..=NODES).all(|i| image(&scene, i).is_ok_and(|i| i == other)))
        .await;
    scene.end(handle).await;
    assert!((1..=NODES).all(|i| image(&scene, i).unwrap() == before));
    scene.flows().await;
}

/// Upgrades every node, lets the older version exit with some last log messages, and heals.
async fn upgrade_and_return(scene: &mut Scene, last_words: &str) -> (Summary, Vec<RunEvent>) {
    let handle = scene.run(&[fault(Duration::ZERO, FOR_EVER, Kind::Upgrade, "all")]);
    let other = scene.cluster.upgrade.clone().unwrap().image;
    let executes = |i| scene.cluster.processes.identity(&n(i)).and_then(|it| Image::of_process(it.pid).ok());
    eventually("every node is upgraded", || (1..=NODES).all(|i| executes(i) == Some(other))).await;
    std::fs::write(scene.poison(), last_words).unwrap();
    scene.stop.send_replace(true);
    let summary = within(handle).await.unwrap();
    let events = scene.host.unread();
    (summary, events)
}

#[tokio::test]
async fn node_keeps_the_new_version_when_the_downgrade_is_refused() {
    let mut scene = Scene::new().await;
    let (summary, events) = upgrade_and_return(&mut scene, &format!("fatal: {REFUSAL} by 1")).await;
    assert_eq!((summary.unhealed, first_failure(&events)), (vec![], None));
    assert!(exits(&events).iter().all(|(.., expected)| *expected), "{events:#?}");
    let other = scene.cluster.upgrade.clone().unwrap().image;
    for i in 1..=NODES {
        let process = scene.cluster.processes.identity(&n(i)).expect("it runs");
        assert_eq!(Image::of_process(process.pid).unwrap(), other);
        let log = scene.host.log(&n(i));
        let text = std::fs::read_to_string(&log).unwrap();
        let at = text.find("fatal:").expect("it said so") as u64;
        assert!(scene.cluster.processes.tolerated_log_parts(&log).iter().any(|part| part.contains(&at)));
    }
    scene.stop.send_replace(false);
    let (_, events) = scene.run_whole(&[at_once(Kind::Upgrade, "all")]).await;
    assert_eq!(phases(&events, 0), [FaultPhase::Skipped], "there is nothing left to upgrade");
    scene.flows().await;
}

#[tokio::test]
async fn older_version_that_ends_for_another_reason_is_a_failed_restart() {
    for last_words in ["", "fatal: cannot read the log", "older than", "Older Than Its Data"] {
        let mut scene = Scene::new().await;
        let (_, events) = upgrade_and_return(&mut scene, last_words).await;
        let failed = |event: &RunEvent| matches!(event, RunEvent::RestartFailed { .. });
        let is_unexpected = exits(&events).iter().any(|(.., expected)| !expected);
        assert!(events.iter().any(failed) && is_unexpected, "{last_words:?}: {events:#?}");
    }
}

#[tokio::test]
async fn command_of_the_user_is_executed_at_start_and_end() {
    let mut scene = Scene::new().await;
    let kind = script(&scene, "echo $1 about $SHAKEDOWN_NODES at $SHAKEDOWN_ADDRESS_n1");
    let events = scene.run_one(ScheduledFault { kind, ..at_once(Kind::Kill, "leader") }).await;
    let address = scene.cluster.upstreams[&n(1)];
    assert_eq!(details(&events, FaultPhase::Effect), [format!("start about n1 at {address}")]);
    let end = &details(&events, FaultPhase::Healed)[0];
    assert!(end.ends_with(&format!("exit status 0 end about n1 at {address}")), "{end}");
    assert_eq!(exits(&events), [], "a command is no node");
}

/// Many faults need a running process, for example one that uses up processors or a disk.
#[tokio::test]
async fn background_processes_of_a_command_live_while_the_fault_is_active() {
    let mut scene = Scene::new().await;
    let kind = script(&scene, "case $1 in start) sleep 3600 & echo $! > pid;; end) kill $(cat pid);; esac");
    let handle = scene.run(&[ScheduledFault { kind, ..fault(Duration::ZERO, FOR_EVER, Kind::Kill, "one") }]);
    scene.phase(0, FaultPhase::Verified).await;
    let pid = std::fs::read_to_string(scene.host.directory.path().join("commands/pid")).unwrap();
    let process = identity(pid.trim().parse().unwrap()).expect("it runs still");
    // By now the process would have been killed.
    tokio::time::sleep(A_WHILE).await;
    assert!(process.exists());
    scene.end(handle).await;
    eventually("it ends with the fault", || !process.exists()).await;
}

/// The kernel refuses to execute a file that any process holds open for writing. A process that is forked while
/// another thread writes the file does so for a moment.
#[tokio::test]
async fn command_that_is_open_for_writing_is_waited_for() {
    let mut scene = Scene::new().await;
    let kind = script(&scene, "true");
    let writer =
        std::fs::File::options().append(true).open(scene.cluster.directory.join("command.sh")).unwrap();
    let handle = scene.run(&[ScheduledFault { kind, ..at_once(Kind::Kill, "leader") }]);
    tokio::time::sleep(A_WHILE).await;
    drop(writer);
    scene.phase(0, FaultPhase::Healed).await;
    scene.end(handle).await;
}

#[tokio::test]
async fn failing_command_is_a_failed_fault() {
    let mut scene = Scene::new().await;
    let kind = script(&scene, "test $1 = end || { echo no disk to fill; exit 3; }");
    let (_, events) = scene.run_whole(&[ScheduledFault { kind, ..at_once(Kind::Kill, "leader") }]).await;
    let said = "command.sh start: exit status 3; it printed: no disk to fill";
    assert!(details(&events, FaultPhase::Failed)[0].ends_with(said), "{events:#?}");
}

#[tokio::test]
async fn starved_node_is_paused_part_of_the_time() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Starve, "leader").await;
    let count = || TaskCount::of(&scene.cluster.processes.tree(&n(1)));
    for _ in 0..3 {
        eventually("it stands still", || count().all_stopped()).await;
        eventually("it runs", || count().none_stopped()).await;
    }
    scene.end(handle).await;
    assert!(!scene.host.unread().is_empty(), "something was recorded");
    assert!(count().none_stopped());
}

#[tokio::test]
async fn other_faults_leave_a_starved_node_alone() {
    let mut scene = Scene::new().await;
    let faults = [
        fault(Duration::ZERO, A_LONG_WHILE, Kind::Starve, "leader"),
        fault(A_WHILE, Duration::ZERO, Kind::Pause, "leader"),
    ];
    let (summary, events) = scene.run_whole(&faults).await;
    assert_eq!(first_failure(&events), None);
    assert_eq!(
        (summary.kinds[&Kind::Starve].healed, count(&events, Kind::Pause, FaultPhase::Skipped)),
        (1, 1)
    );
}
