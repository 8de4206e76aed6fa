//! Nodes that are removed from the cluster and rejoin with empty data.

use history::FaultPhase::*;
use history::{NodeId, RunEvent};
use nemesis::{Cluster, Kind};

use crate::common::{eventually, n};
use crate::scene::*;

/// Exits when the file appears, like a server that learns of its removal.
pub(crate) fn end_when_removed(farewell: &str) {
    while !std::path::Path::new(farewell).exists() {
        std::thread::sleep(BEAT);
    }
    std::process::exit(0);
}

/// A file of the old member, which the new one must not find.
fn leave_a_trace(scene: &Scene, node: &NodeId) -> std::path::PathBuf {
    let trace = scene.data(node).join("trace");
    std::fs::write(&trace, "from the old member").unwrap();
    trace
}

fn arguments(scene: &Scene, node: usize) -> String {
    let pid = scene.process(node).pid;
    std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap().replace('\0', " ")
}

fn members(scene: &Scene) -> Vec<NodeId> {
    scene.system().members.iter().flatten().cloned().collect()
}

#[tokio::test]
async fn removed_node_rejoins_as_a_new_member_with_empty_data() {
    let mut scene = Scene::new().await;
    let trace = leave_a_trace(&scene, &n(1));
    let (handle, evidence) = scene.begin(Kind::Membership, "remove leader").await;
    assert!(evidence.contains("n1 is removed") && evidence.contains(" lists n2, n3"), "{evidence}");
    assert_eq!(members(&scene), [n(2), n(3)]);
    // Its log is tolerated until it rejoins: a run may end with a member that could not be added again.
    let [removed, other] = [1, 2].map(|i| scene.processes.tolerated_log_parts(&scene.host.log(&n(i))));
    assert!(matches!(&removed[..], [part] if part.end == u64::MAX), "{removed:?}");
    assert_eq!(other, []);
    eventually("it ends by itself", || scene.processes.identity(&n(1)).is_none()).await;
    scene.end(handle).await;
    let healed = scene.phase(0, Healed).await;
    assert!(healed.ends_with("list n1, n2, n3"), "{healed}");
    assert_eq!(members(&scene), [n(1), n(2), n(3)]);
    assert!(!trace.exists());
    assert!(arguments(&scene, 1).contains("joins-n1 joins-n2 joins-n3"));
    assert!(!arguments(&scene, 2).contains("joins"));
}

/// Removes the leader, and ends the run while the system makes no changes of members. Returns the phases of the
/// fault after its first heal was skipped, each with the mark of a failure of the system and its detail.
async fn end_without_changes(silent: bool, recovers: bool) -> Vec<String> {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Membership, "remove leader").await;
    scene.system().is_silent = silent;
    scene.system().is_busy = !silent;
    // Any limit will do: each request is made at least once, and this task shares its thread with the run.
    scene.system().change_limit = Some(A_WHILE);
    scene.stop.send_replace(true);
    scene.phase(0, Skipped).await;
    if recovers {
        scene.system().is_busy = false;
        scene.system().change_limit = None;
    }
    let line = |event| match event {
        RunEvent::Fault { phase, leaves_quorum, detail, .. } => {
            Some(format!("{phase:?} {leaves_quorum:?}: {detail}"))
        }
        _ => None,
    };
    // The run goes on without the member.
    scene.finish(handle).await.into_iter().filter_map(line).collect()
}

#[tokio::test]
async fn member_that_is_not_added_again_is_a_failure_only_without_an_answer() {
    let (refused, late, silent) = tokio::join!(
        end_without_changes(false, false),
        end_without_changes(false, true),
        end_without_changes(true, false),
    );
    assert_eq!(refused, ["Skipped None: n1 was not added again: add n1: the system is busy"]);
    assert_eq!(late, ["Healed None: n1 is back; n1, n2, n3 list n1, n2, n3"]);
    assert_eq!(silent, ["Failed Some(true): add n1: timeout"]);
}

#[tokio::test]
async fn member_is_back_when_it_and_a_majority_list_all_members() {
    for (lonely, phase, detail) in [
        (vec![n(1)], Skipped, "n1 was added and started, but n1 lists n1"),
        (vec![n(2), n(3)], Skipped, "n1 was added and started, but n3 lists n3"),
        (vec![n(2)], Healed, "n1 is back; n1, n3 list n1, n2, n3"),
    ] {
        let mut scene = Scene::new().await;
        let (handle, _) = scene.begin(Kind::Membership, "remove leader").await;
        assert!(!scene.processes.votes(&n(1)));
        scene.system().lonely = lonely;
        scene.system().change_limit = Some(BEAT);
        assert_eq!(phases(&scene.end(handle).await, 0).last(), Some(&phase), "{detail}");
        scene.reports(0, phase, detail).await;
        assert!(scene.processes.votes(&n(1)));
    }
}

#[tokio::test]
async fn new_member_that_exits_is_started_again() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Membership, "remove leader").await;
    scene.system().exits_when_asked = 1;

    let events = scene.end(handle).await;
    assert_eq!(
        details(&events, Healed),
        ["n1 is back; n1, n2, n3 list n1, n2, n3; it exited 1 time as a new member"]
    );
}

#[tokio::test]
async fn new_member_that_keeps_exiting_has_failed_to_restart() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Membership, "remove leader").await;
    scene.system().exits_when_asked = usize::MAX;
    scene.system().change_limit = Some(3 * A_LONG_WHILE);

    let events = scene.end(handle).await;
    assert!(events.iter().any(|event| matches!(event, RunEvent::RestartFailed { .. })), "{events:#?}");
}

#[tokio::test]
async fn replaced_node_rejoins_while_the_fault_is_active() {
    let mut scene = Scene::new().await;
    let (handle, _) = scene.begin(Kind::Membership, "replace nodes n2").await;
    let acted = scene.phase(0, Acted).await;
    assert!(acted.starts_with("n2 is back"), "{acted}");
    assert!(arguments(&scene, 2).contains("joins-n1 joins-n2 joins-n3"));
    scene.end(handle).await;
    assert!(scene.processes.is_active(&n(2)));
}

#[tokio::test]
async fn removal_without_effect_is_a_failure() {
    let mut scene = Scene::new().await;
    scene.system().is_stubborn = true;
    let handle = scene.run(&[at_once(Kind::Membership, "remove one")]);
    let failed = scene.phase(0, Failed).await;
    assert!(
        failed.contains("still lists it") || failed.contains("still answers linearizable reads"),
        "{failed}"
    );
    scene.system().is_stubborn = false;
    scene.end(handle).await;
    assert_eq!(members(&scene).len(), NODES);
}

#[tokio::test]
async fn other_faults_leave_a_removed_node_alone() {
    let mut scene = Scene::new().await;
    let handle =
        scene.run(&[for_ever(Kind::Membership, "remove leader"), fault(A_WHILE, A_WHILE, Kind::Kill, "all")]);
    scene.phase(0, Verified).await;
    let healed = scene.phase(1, Healed).await;
    assert!(healed.contains("n2") && healed.contains("n3") && !healed.contains("n1"), "{healed}");
    eventually("the removed node has ended", || scene.processes.identity(&n(1)).is_none()).await;
    scene.end(handle).await;
    assert!(scene.processes.is_active(&n(1)));
}

#[tokio::test]
async fn leader_that_alone_accepts_changes_is_asked_to_remove_itself() {
    let mut scene = Scene::new().await;
    scene.system().only_leader_changes = true;
    let (handle, evidence) = scene.begin(Kind::Membership, "remove leader").await;
    assert!(evidence.starts_with("n1 was asked"), "{evidence}");
    scene.system().leader = Some(n(2));
    scene.end(handle).await;
}

#[tokio::test]
async fn exit_of_a_removed_process_is_no_crash_but_later_ones_are() {
    let mut scene = Scene::new().await;
    scene.run_well(&[at_once(Kind::Membership, "remove leader")]).await;
    scene.crash(&n(1)).await;
    assert_eq!(scene.host.exit().await, ("signal 9".to_owned(), false));
}

#[tokio::test]
async fn wiped_node_restarts_with_empty_data() {
    for mut scene in [Scene::new().await, Scene::without_membership().await] {
        scene.system().status = Some(nemesis::NodeStatus { leads: false, uncommitted: None });
        let before = scene.process(1);
        let trace = leave_a_trace(&scene, &n(1));
        scene.run_one(Kind::Wipe, "leader").await;
        assert_ne!(scene.processes.identity(&n(1)), Some(before));
        assert!(!trace.exists());
        assert!(arguments(&scene, 1).contains("joins"), "it must not create a second cluster");
    }
}

#[tokio::test]
async fn wipe_empties_a_simulated_disk() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let backing = scene.directory.join("n1.disk");
    let written = || std::fs::metadata(backing.join("file")).map_or(0, |metadata| metadata.len());
    eventually("it has written something", || written() > 1000).await;
    let (handle, _) = scene.begin(Kind::Wipe, "leader").await;
    assert_eq!(std::fs::read_dir(&backing).unwrap().count(), 0);
    scene.end(handle).await;
    eventually("it writes again", || written() > 0).await;
}

/// A leader remembers what the node once acknowledged.
#[tokio::test]
async fn leader_is_restarted_before_a_node_comes_back_in_place() {
    let mut scene = Scene::without_membership().await;
    scene.system().status = Some(nemesis::NodeStatus { leads: true, uncommitted: None });
    let before = [2, 3].map(|i| scene.processes.identity(&n(i)));
    scene.run_one(Kind::Wipe, "nodes n1").await;
    let after = [2, 3].map(|i| scene.processes.identity(&n(i)));
    assert!(before[0] != after[0] && before[1] != after[1], "both said that they lead");
}

#[tokio::test]
async fn scenario_ends_with_all_nodes_as_members() {
    let mut scene = Scene::new().await;
    let script = "wait leader as L; pick 2 followers as A B; remove A; kill B; start B; add A at L; remove A at L; \
                  try remove B at L; sleep 1 unit";
    let events = scene.run_well(&[scenario(script, FOR_EVER)]).await;
    assert_eq!(details(&events, Effect).len(), 1, "{events:#?}");
    assert_eq!(members(&scene).len(), NODES);
    assert!(arguments(&scene, 2).contains("joins") && arguments(&scene, 3).contains("joins"));
}

#[tokio::test]
async fn removed_node_can_start_without_data_while_it_is_cut_off() {
    let mut scene = Scene::new().await;
    let script = "remove n2; isolate n2; try start n2; sleep 1 unit";
    let events = scene.run_well(&[scenario(script, FOR_EVER)]).await;

    assert_eq!(details(&events, Effect).len(), 1, "{events:#?}");
    assert!(format!("{events:?}").contains("runs without data"), "{events:#?}");
    assert_eq!(members(&scene).len(), NODES);
    assert!(arguments(&scene, 2).contains("joins"));
}
