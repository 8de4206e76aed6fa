//! Steps of scenarios that meet a slow or unwilling system: when they are given up, and when they count.

use std::sync::atomic::Ordering;
use std::time::Duration;

use history::FaultPhase::*;
use history::{RunEvent, ScheduledFault};
use internal::situations::PREFIX;
use machine::links::Link;

use crate::common::n;
use crate::scene::*;

fn generated(script: &str) -> ScheduledFault {
    fault(Duration::ZERO, FOR_EVER, format!("{PREFIX}behind"), script)
}

/// A scene in which n1 leads, and n2 has applied so many of its 10 entries.
async fn with_follower_at(applied: u64) -> Scene {
    let scene = Scene::new().await;
    let mut system = scene.system();
    system.claimants = Some(vec![n(1)]);
    system.applied = [(n(1), 10), (n(2), applied)].into();
    system.next_write = Some(Duration::ZERO);

    drop(system);
    scene
}

/// The first step that changes something is not recorded in parts, so `elect` comes second.
const ELECTION: &str = "heal n1 -> n3; elect n2";

fn elections(events: &[RunEvent]) -> usize {
    details(events, Acted).iter().filter(|detail| detail.starts_with("only n2 reaches")).count()
}

#[track_caller]
fn assert_given_up(events: &[RunEvent], reason: &str) {
    let skipped = details(events, Skipped);
    assert!(matches!(&skipped[..], [only] if only.contains(reason)), "{skipped:?}");
    assert_eq!(details(events, Effect), [""; 0]);
}

#[tokio::test]
async fn elect_leaves_the_leader_alone_while_the_candidate_is_behind() {
    let events = with_follower_at(9).await.run_well(&[scenario(ELECTION, FOR_EVER)]).await;
    assert_given_up(&events, "n2 has not caught up with n1, and the step was given up");
    assert_eq!(elections(&events), 0);
}

#[tokio::test]
async fn former_leader_that_has_not_stepped_down_is_not_taken_for_the_winner() {
    for script in [ELECTION, "heal n1 -> n3; transfer to n2"] {
        let mut scene = with_follower_at(10).await;
        scene.system().claimants = Some(vec![n(1), n(2)]);
        assert_given_up(&scene.run_well(&[generated(script)]).await, "n2 has not caught up with n1");
    }
}

#[tokio::test]
async fn generated_scenario_changes_nothing_while_a_follower_is_behind() {
    let case = [generated("wait leader as L; isolate L")];
    let events = with_follower_at(9).await.run_well(&case).await;
    assert_given_up(&events, "n2 has not caught up with n1");
    assert_eq!(phases(&events, 0), [Skipped]);

    assert_eq!(phases(&with_follower_at(10).await.run_well(&case).await, 0), WHOLE_LIFE);
}

#[tokio::test]
async fn elect_tries_twice() {
    let events = with_follower_at(10).await.run_well(&[scenario(ELECTION, FOR_EVER)]).await;
    assert_given_up(&events, "the second election had no winner");
    assert_eq!(elections(&events), 2);
}

#[tokio::test]
async fn candidate_can_win_the_second_election() {
    let mut scene = with_follower_at(10).await;
    let run = scene.run(&[scenario(ELECTION, FOR_EVER)]);

    for winner in [n(3), n(2)] {
        scene.reports(0, Acted, "only n2 reaches").await;
        let mut system = scene.system();
        system.claimants = Some(vec![winner.clone()]);
        system.applied.insert(winner.clone(), 10);
        system.leader = Some(winner);
    }
    assert_eq!(scene.phase(0, Acted).await, "elect n2: n2 leads");
    scene.end(run).await;
}

#[tokio::test]
async fn step_of_a_generated_scenario_ends_by_its_own_limit() {
    let script = "wait leader as L; isolate L; wait new leader as M; sleep 1000s";
    let mut scene = Scene::new().await;
    let events = scene.run_well(&[generated(script)]).await;

    assert_given_up(&events, "there is no other leader, and the step was given up after 2.3s");
    assert_eq!(scene.delay_halvings.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn step_that_fails_behind_slow_links_is_repeated_with_half_the_delay() {
    let mut scene = Scene::new().await;
    let script =
        "wait leader as L; slow n1 -> n2 by 0.4 units; slow n1 -> n3 by 2 units; wait new leader as M";
    let delays =
        |scene: &Scene| [2, 3].map(|to| scene.links.rule(&Link::new(n(1), n(to))).latest().as_millis());

    let run = scene.run(&[generated(script)]);
    scene.reports(0, Acted, "slow n1 -> n3").await;
    scene.reports(0, Acted, "the delays are halved after `wait new leader as M`").await;
    assert_eq!(delays(&scene), [20, 200]);

    scene.system().leader = Some(n(2));
    assert_eq!(scene.phase(0, Effect).await, "all 4 steps were done");
    scene.end(run).await;

    // The next scenario begins with the shorter delay.
    scene.host.unread();
    let run = scene.run(&[generated(script)]);
    scene.reports(0, Acted, "slow n1 -> n3").await;
    assert_eq!(delays(&scene), [20, 200]);
    scene.end(run).await;
}

#[tokio::test]
async fn writes_that_are_all_refused_do_not_count() {
    let script = "isolate n2; write 5 times within 10ms";
    let events = Scene::new().await.run_well(&[scenario(script, A_WHILE)]).await;
    assert_given_up(&events, "no write was acknowledged");
}

#[tokio::test]
async fn start_of_a_client_does_not_use_up_the_time_for_writes() {
    let mut scene = Scene::new().await;
    scene.system().next_write = Some(A_LONG_WHILE);

    let events = scene.run_well(&[scenario("isolate n2; write 5 times within 1s", FOR_EVER)]).await;
    let acted = details(&events, Acted);
    assert!(acted[0].contains(": 5 writes in"), "{acted:?}");
}

#[tokio::test]
async fn tried_operation_may_fail_but_needs_a_running_node() {
    let mut scene = Scene::new().await;
    scene.system().is_busy = true;

    let events = scene.run_well(&[scenario("isolate n2; try inject operation:merge at n2", FOR_EVER)]).await;
    assert_eq!(
        details(&events, Acted),
        ["try inject operation:merge at n2: it failed at n2 (the system is busy)"]
    );
    assert_eq!(details(&events, Effect), ["all 2 steps were done"]);

    let events = scene.run_well(&[scenario("kill n2; try inject operation:merge at n2", FOR_EVER)]).await;
    assert_given_up(&events, "n2 is not running");
}
