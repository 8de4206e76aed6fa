//! Faults of processes, and the record of their exits.

use std::collections::BTreeSet;
use std::time::Duration;

use history::FaultPhase::*;
use history::RunEvent;
use machine::process::{Age, Build, Upgrade};
use machine::procfs::{Image, identity};
use nemesis::Kind;

use crate::common::cluster::own_program;
use crate::common::{eventually, n, within};
use crate::scene::*;

#[tokio::test]
async fn killed_leader_is_restarted() {
    let mut scene = Scene::new().await;
    let before = scene.process(1);
    let events = scene.run_one(Kind::Kill, "leader").await;
    let after = scene.process(1);
    assert_ne!(before, after);
    let ended = |event: &RunEvent| matches!(event, RunEvent::Exited { pid, licensed: true, .. } if *pid == before.pid);
    let started =
        |event: &RunEvent| matches!(event, RunEvent::Started { pid, generation: 1, .. } if *pid == after.pid);
    assert!(events.iter().position(ended).unwrap() < events.iter().position(started).unwrap());
}

#[tokio::test]
async fn phases_and_exits_are_recorded() {
    let mut text = String::new();
    let echo = "echo $1 about $SHAKEDOWN_NODES at $SHAKEDOWN_ADDRESS_n1";
    let fail = "test $1 = end || { echo no disk to fill; exit 3; }";
    for (name, kind, command) in [
        ("a terminated node exits without a kill", "term", None),
        ("an operation runs on a node", "operation:compact", None),
        ("a command is executed at start and end, and is no node", "command", Some(echo)),
        ("a failing command is a failed fault", "command", Some(fail)),
    ] {
        let mut scene = Scene::new().await;
        let kind = command.map_or(kind.to_owned(), |command| script(&scene, command));
        let events = match kind.as_str() {
            "term" => scene.run_one(Kind::Term, "leader").await,
            _ => scene.run_whole(&[at_once(kind, "leader")]).await,
        };
        scene.flows().await;
        let (directory, address) = (scene.directory.to_str().unwrap(), scene.upstreams[&n(1)].to_string());
        let record = record(&events).replace(directory, "DIRECTORY").replace(&address, "ADDRESS");
        text += &format!("\n{name}\n{record}  exits: {:?}\n", exits(&events));
    }
    expect_test::expect_file!["snapshots/exits.txt"].assert_eq(&text);
}

#[tokio::test]
async fn crash_loop_kills_a_node_many_times() {
    let mut scene = Scene::new().await;
    let events = scene.run_one(Kind::CrashLoop, "leader").await;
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
            scene.run_well(&[fault(Duration::ZERO, duration, kind, "all")]).await;
        }
    }
}

#[tokio::test]
async fn rolling_restart_has_one_node_down_at_a_time() {
    let mut scene = Scene::new().await;
    let events = scene.run_one(Kind::RollingRestart, "all").await;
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

impl Scene {
    /// Makes a copy of the executable of the nodes the target of upgrades.
    pub(crate) async fn offer_upgrade(&self) -> Image {
        let (own, path) = (std::env::current_exe().unwrap(), self.directory.join("other"));
        internal::executables::copy(&own, &path).unwrap();
        let executable = self.processes.open(&path).await.unwrap();

        let build = |path: &std::path::Path| {
            let path = path.canonicalize().unwrap();
            Build { proofs: std::sync::Arc::new([path.clone()].into()), path, ..Build::default() }
        };
        for node in self.processes.nodes() {
            let usual = self.processes.next_command(&node).unwrap();
            let command = machine::guardian::SpawnCommand { executable, ..usual };
            let upgrade = Upgrade { old: build(&own), new: build(&path), command, refusals: &[REFUSAL] };
            self.processes.set_upgrade(&node, upgrade);
        }

        self.system().upgrade = Some(nemesis::UpgradePasses {
            while_active: vec![Age::New],
            at_heal: vec![Age::New, Age::Old],
            is_whole: false,
            mixes_versions: true,
        });
        Image::of_file(&path).unwrap()
    }
}

fn all_execute(scene: &Scene, image: Image) -> bool {
    let executed = |i| Image::of_process(scene.processes.identity(&n(i))?.pid).ok();
    (1..=NODES).all(|i| executed(i) == Some(image))
}

/// A scene in which every node is upgraded, the run of that fault, and the new executable.
async fn upgraded() -> (Scene, Run, Image) {
    let mut scene = Scene::new().await;
    let other = scene.offer_upgrade().await;
    let (run, _) = scene.begin(Kind::Upgrade, "all").await;
    eventually("every node is upgraded", || all_execute(&scene, other)).await;
    (scene, run, other)
}

#[tokio::test]
async fn upgraded_nodes_run_the_new_executable_until_the_heal() {
    let (mut scene, run, _) = upgraded().await;
    scene.end(run).await;
    assert!(all_execute(&scene, Image::of_file(own_program().as_ref()).unwrap()));
}

#[tokio::test]
async fn node_that_leads_at_the_moment_is_upgraded_last_and_hands_over() {
    let mut scene = Scene::new().await;
    let other = scene.offer_upgrade().await;
    scene.system().offers_transfer = true;
    scene.system().status = None;
    let is_new = |scene: &Scene, i| scene.processes.age(&n(i)) == Some(Age::New);

    // The leadership moves while the first node is restarted.
    scene.hold_start();
    let run = scene.run(&[for_ever(Kind::Upgrade, "all")]);
    scene.wait_for_held_start().await;
    assert!(!is_new(&scene, 1), "n1 leads at first");
    let leader = (2..=NODES).find(|i| !is_new(&scene, *i)).unwrap();
    scene.system().leader = Some(n(leader));
    scene.release_start().await;

    eventually("the leader is upgraded", || is_new(&scene, leader)).await;
    assert!((1..=NODES).all(|i| is_new(&scene, i)));
    assert_ne!(scene.system().leader, Some(n(leader)));

    eventually("every node runs the new build", || all_execute(&scene, other)).await;
    scene.end(run).await;
}

#[tokio::test]
async fn node_keeps_the_new_version_when_the_downgrade_is_refused() {
    let (mut scene, run, other) = upgraded().await;
    std::fs::write(scene.directory.join("poison"), format!("fatal: {REFUSAL} by 1")).unwrap();
    assert_eq!(first_failure(&scene.end(run).await), None);
    assert!(all_execute(&scene, other));
    for i in 1..=NODES {
        let log = scene.host.log(&n(i));
        let at = scene.host.output(&n(i)).find("fatal:").expect("it said so") as u64;
        assert!(scene.processes.tolerated_log_parts(&log).iter().any(|part| part.contains(&at)));
    }
    drop(scene.host.unread());
    let events = scene.run_whole(&[at_once(Kind::Upgrade, "all")]).await;
    assert_eq!(phases(&events, 0), [Skipped], "there is nothing left to upgrade");
    scene.flows().await;
}

#[tokio::test]
async fn older_version_that_ends_for_another_reason_is_a_failed_restart() {
    for last_words in ["", "fatal: cannot read the log", "older than", "Older Than Its Data"] {
        let (mut scene, run, _) = upgraded().await;
        std::fs::write(scene.directory.join("poison"), last_words).unwrap();
        scene.stop.send_replace(true);
        within(run).await.unwrap();
        let events = scene.host.unread();
        let failed = |event: &RunEvent| matches!(event, RunEvent::RestartFailed { .. });
        let is_unexpected = exits(&events).iter().any(|(.., expected)| !expected);
        assert!(events.iter().any(failed) && is_unexpected, "{last_words:?}: {events:#?}");
    }
}

/// Many faults need a running process, for example one that uses up processors or a disk.
#[tokio::test]
async fn background_processes_of_a_command_live_while_the_fault_is_active() {
    let mut scene = Scene::new().await;
    let kind = script(&scene, "case $1 in start) sleep 3600 & echo $! > pid;; end) kill $(cat pid);; esac");
    let (handle, _) = scene.begin(kind, "one").await;
    let pid = std::fs::read_to_string(scene.directory.join("commands/pid")).unwrap();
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
    let writer = std::fs::File::options().append(true).open(scene.directory.join("command.sh")).unwrap();
    let handle = scene.run(&[at_once(kind, "leader")]);
    tokio::time::sleep(A_WHILE).await;
    drop(writer);
    scene.phase(0, Healed).await;
    scene.end(handle).await;
}

#[tokio::test]
async fn starved_node_is_paused_part_of_the_time() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Starve, "leader").await;
    for _ in 0..3 {
        eventually("it stands still", || scene.tasks(1).all_stopped()).await;
        eventually("it runs", || scene.tasks(1).none_stopped()).await;
    }
    scene.end(handle).await;
    assert!(!scene.host.unread().is_empty(), "something was recorded");
    scene.all_resumed().await;
}

#[tokio::test]
async fn other_faults_leave_a_starved_node_alone() {
    let mut scene = Scene::new().await;
    let run = scene.run_with(&[for_ever(Kind::Starve, "leader"), at_once(Kind::Pause, "leader")], ON_TIME);
    scene.phase(1, Skipped).await;

    let events = scene.end(run).await;
    assert_eq!(first_failure(&events), None, "{events:#?}");
    assert_eq!((count(&events, Kind::Starve, Healed), phases(&events, 1)), (1, vec![Skipped]));
}

#[tokio::test]
async fn listener_that_does_not_descend_from_the_node_is_noticed() {
    use machine::process::ServerLocation::{InNode, Outside};

    let scene = Scene::new().await;
    assert_eq!(scene.processes.begin_load(&n(1), scene.upstreams[&n(1)]), InNode);
    assert_eq!(scene.processes.begin_load(&n(2), scene.upstreams[&n(3)]), Outside);
}
