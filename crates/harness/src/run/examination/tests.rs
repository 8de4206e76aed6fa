//! The examination of [model clusters](super::model). Times are those of tokio's paused clock, so they are exact.

mod functions;

use history::{Nanos, RunEvent, RunPhase};
use tokio::time::{Instant, sleep, timeout};
use workloads::Rng;

use super::model::{Model, NEVER, Node};
use super::*;

const SEEDS: u64 = 200;
const TIMES: Times = Times { recovery: seconds(15), elections: seconds(1), start: seconds(30) };

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn between(rng: &mut Rng, from: Duration, to: Duration) -> Duration {
    from + Duration::from_millis(rng.below((to - from).as_millis() as u64))
}

/// A model, and what a run keeps between its examinations.
struct Examiner {
    model: Model,
    times: Times,
    asks_functions: bool,
    first: FirstAnswers,
    earlier: Mutex<Earlier>,
    restarting: tokio::sync::Mutex<()>,
    progress: Progress,
}

impl Examiner {
    /// The nodes were well before the load, and the last fault has just left them like this.
    async fn of(latency: Duration, nodes: [Node; 3]) -> Self {
        let mut examiner = Self {
            model: Model::new(latency),
            times: TIMES,
            asks_functions: false,
            first: FirstAnswers::default(),
            earlier: Mutex::default(),
            restarting: tokio::sync::Mutex::default(),
            progress: Progress::silent(),
        };
        examiner.first = examiner.examination(Moment::Early).first_answers().await;
        examiner.first.digests.iter_mut().for_each(|(_, first)| first.digest.push_str(" before the load"));

        examiner.model = Model::new(latency);
        *examiner.model.nodes.lock() = nodes;
        *examiner.model.heal.lock() = LastHeal { time: Nanos(1), backoff_end: Nanos(1) };
        examiner
    }

    async fn with_n3(n3: Node) -> Self {
        Self::of(Duration::from_millis(2), [Node::default(), Node::default(), n3]).await
    }

    async fn with_all(node: Node) -> Self {
        Self::of(Duration::from_millis(2), [node.clone(), node.clone(), node]).await
    }

    fn examination(&self, moment: Moment) -> Examination<'_, Model> {
        Examination {
            system: &self.model,
            moment,
            times: self.times,
            first: &self.first,
            earlier: &self.earlier,
            restarting: &self.restarting,
            sought_kind: None,
            progress: &self.progress,
            found: Mutex::default(),
        }
    }

    /// Returns the kinds of failures that this examination has recorded, and its duration.
    async fn examine(&self, moment: Moment) -> (Vec<String>, Duration) {
        let began = Instant::now();
        let examination = self.examination(moment);
        let serves = examination.serves().await.is_some();
        if Box::pin(examination.nodes(serves)).await && self.asks_functions {
            Box::pin(examination.functions()).await;
        }

        let kinds = self.take_kinds();
        let is_violation = |kind: &String| {
            !["untested", "starved", "declined"].contains(&kind.as_str()) && !kind.starts_with("excused")
        };
        assert_eq!(examination.found.lock().has_violation, kinds.iter().any(is_violation), "{kinds:?}");
        (kinds, began.elapsed())
    }

    /// Reports of replicas mean what the checker makes of them.
    fn take_kinds(&self) -> Vec<String> {
        let mut kinds = Vec::new();
        let stall = &self.model.stall;
        let length = (stall.end - stall.start).into();
        let mut events =
            vec![RunEvent::Stall { time: stall.start.into(), length }, RunPhase::Heal.event(Nanos(0))];

        let mut needed_at = None;
        for observation in std::mem::take(&mut *self.model.recorded.lock()) {
            kinds.push(match observation {
                Observation::NotServed { .. } => "not-recovered".to_owned(),
                Observation::Caveat(Caveat::Unhealthy { .. }) => "unhealthy".to_owned(),
                Observation::Caveat(Caveat::Unresponsive { .. }) => "unresponsive".to_owned(),
                Observation::Caveat(Caveat::MembersMissing { .. }) => "member-missing".to_owned(),
                Observation::Caveat(Caveat::Untested { .. }) => "untested".to_owned(),
                Observation::Caveat(Caveat::Starved { .. }) => "starved".to_owned(),
                Observation::Caveat(Caveat::ErrorsAfterFault { anomaly, .. }) => format!("excused {anomaly}"),
                Observation::Caveat(Caveat::LastSuccess { .. }) => continue,
                Observation::Caveat(Caveat::WithoutNodes { time, others_served, .. }) => {
                    needed_at = (!others_served).then_some(time);
                    continue;
                }
                Observation::Caveat(Caveat::NotServed { time, .. }) if needed_at == Some(time) => {
                    "excused outage".to_owned()
                }
                Observation::Caveat(Caveat::NotServed { function: None, .. }) => "outage".to_owned(),
                Observation::Caveat(Caveat::NotServed { detail, .. }) => detail,
                Observation::Declined(_) => "declined".to_owned(),
                other @ (Observation::Caveat(_) | Observation::Asked(_)) => panic!("{other:?}"),
                Observation::Replicas(reports) => {
                    events.extend(reports.into_iter().map(|Report { time, node, replica }| {
                        RunEvent::Replica { time, node, applied: replica.applied, digest: replica.digest }
                    }));
                    continue;
                }
            });
        }

        let anomalies = judge::run_health::divergence(&events).into_iter().flat_map(|found| found.anomalies);
        kinds.extend(anomalies.map(|anomaly| anomaly.kind));
        kinds.sort();
        kinds.dedup();
        kinds
    }
}

#[tokio::test(start_paused = true)]
async fn healthy_system_pays_a_few_round_trips() {
    let (kinds, took) = Examiner::with_all(Node::default()).await.examine(Moment::Early).await;
    assert_eq!(kinds, [""; 0]);
    assert!(took <= Duration::from_millis(20), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn system_that_recovers_within_its_limits_is_never_accused() {
    for seed in 0..2 * SEEDS {
        let rng = &mut Rng::of(seed, 0, 0);
        let nodes = std::array::from_fn(|at| {
            let mut time = || between(rng, Duration::ZERO, seconds(14)) * rng.below(2) as u32;
            Node {
                silent_until: time(),
                refuses_until: time(),
                unhealthy_until: time(),
                forgets_n2_until: time(),
                lag: if at == 0 { 0 } else { rng.below(6) },
                time_per_entry: between(rng, Duration::ZERO, seconds(10)),
                reports_lag: rng.below(2) == 0,
                ..Node::default()
            }
        });

        let mut examiner = Examiner::of(between(rng, Duration::ZERO, seconds(1)), nodes).await;
        let stall = between(rng, Duration::ZERO, seconds(20));
        examiner.model.stall = stall..stall + between(rng, Duration::ZERO, seconds(300));
        let moment =
            [Moment::Unserved, Moment::BesideCommands, Moment::Early, Moment::Last][seed as usize % 4];
        assert_eq!(examiner.examine(moment).await.0, [""; 0], "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn lasting_failure_is_recorded_before_the_restart_that_cures_it() {
    let well = Node::default;
    for seed in 0..SEEDS {
        let rng = &mut Rng::of(seed, 0, 0);
        let healthy_from = between(rng, seconds(5), seconds(7));
        let flaps =
            Some(healthy_from..healthy_from + between(rng, Duration::ZERO, Duration::from_millis(2500)));
        let failures = [
            (Node { silent_until: NEVER, ..well() }, "unresponsive", seconds(30)),
            (Node { unhealthy_until: NEVER, ..well() }, "unhealthy", seconds(15)),
            (Node { flaps, ..well() }, "unhealthy", seconds(15)),
            (Node { lag: 1 + rng.below(50), time_per_entry: NEVER, ..well() }, "replica-stuck", seconds(35)),
            (Node { other_digest_until: NEVER, ..well() }, "replicas-diverged", seconds(1)),
            (Node { forgets_n2_until: NEVER, ..well() }, "member-missing", seconds(15)),
        ];
        let (node, expected, least) = failures[seed as usize % failures.len()].clone();

        let latency = between(rng, Duration::ZERO, Duration::from_millis(300));
        let examiner = Examiner::of(latency, [well(), well(), node]).await;
        let (mut kinds, took) = examiner.examine(Moment::Early).await;
        kinds.retain(|kind| kind != "untested");
        assert_eq!(kinds, [expected], "seed {seed}");
        assert!(least <= took && took < least + seconds(15), "seed {seed}: {took:?}");

        examiner.model.restart_all();
        assert_eq!(examiner.examine(Moment::Last).await.0, [""; 0], "seed {seed}");
    }
}

/// The nodes of a system that fails each question until a time, with the anomaly and the limit of that question.
fn failing_until(time: Duration) -> [([Node; 3], &'static str, Duration); 5] {
    let well = Node::default;
    let third = |node| [well(), well(), node];
    [
        ([(); 3].map(|()| Node { refuses_until: time, ..well() }), "not-recovered", seconds(15)),
        (third(Node { silent_until: time, ..well() }), "unresponsive", seconds(30)),
        (third(Node { unhealthy_until: time, ..well() }), "unhealthy", seconds(15)),
        (third(Node { lag: 1, time_per_entry: time, ..well() }), "replica-stuck", seconds(35)),
        (third(Node { forgets_n2_until: time, ..well() }), "member-missing", seconds(15)),
    ]
}

/// Examines a system that is starved until a time. A silent node also leaves other questions untested, which is left out.
async fn examine_starved(nodes: [Node; 3], starved: Duration) -> (Vec<String>, Duration) {
    let mut examiner = Examiner::of(Duration::from_millis(2), nodes).await;
    examiner.model.starved = Duration::ZERO..starved;

    let (mut kinds, took) = examiner.examine(Moment::BesideCommands).await;
    kinds.retain(|kind| kind != "untested");
    (kinds, took)
}

#[tokio::test(start_paused = true)]
async fn system_gets_the_time_that_other_processes_have_taken() {
    for (nodes, anomaly, _) in failing_until(seconds(10)) {
        assert_eq!(examine_starved(nodes, seconds(40)).await.0, [""; 0], "{anomaly}");
    }
}

#[tokio::test(start_paused = true)]
async fn system_that_has_had_its_time_is_accused_although_it_was_starved() {
    for (nodes, anomaly, limit) in failing_until(NEVER) {
        let (kinds, took) = examine_starved(nodes, seconds(40)).await;
        assert_eq!(kinds, [anomaly]);
        assert!(limit + seconds(40) <= took && took < limit + seconds(55), "{anomaly}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn system_that_stays_starved_is_a_doubt_after_four_limits() {
    for (nodes, anomaly, limit) in failing_until(NEVER) {
        let (kinds, took) = examine_starved(nodes, NEVER).await;
        assert_eq!(kinds, ["starved"], "{anomaly}");
        assert!(4 * limit <= took && took < 5 * limit, "{anomaly}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn starvation_that_has_caused_a_stall_counts_once() {
    let mut examiner = Examiner::with_all(Node { refuses_until: NEVER, ..Node::default() }).await;
    examiner.model.stall = seconds(1)..seconds(100);
    examiner.model.starved = seconds(1)..seconds(100);
    assert_eq!(examiner.examine(Moment::Early).await.0, ["not-recovered"]);
}

#[tokio::test(start_paused = true)]
async fn flapping_node_is_found_at_the_end_whenever_it_is_first_asked() {
    for tenths in 0..100 {
        let examiner =
            Examiner::with_n3(Node { flaps: Some(seconds(0)..seconds(1)), ..Node::default() }).await;
        sleep(Duration::from_millis(100 * tenths)).await;
        assert_eq!(examiner.examine(Moment::Last).await.0, ["unhealthy"], "{tenths}");
    }
}

#[tokio::test(start_paused = true)]
async fn check_that_passes_on_some_nodes_may_move_and_one_that_never_passes_tests_nothing() {
    let well = Node::default;
    let unwell = || Node { unhealthy_until: NEVER, ..well() };
    let mut examiner = Examiner::with_all(unwell()).await;
    examiner.examination(Moment::Early).first_answers().await;
    assert_eq!(examiner.take_kinds(), ["untested"]);

    *examiner.model.nodes.lock() = [well(), unwell(), unwell()];
    examiner.first = examiner.examination(Moment::Early).first_answers().await;
    examiner.model.recorded.lock().clear();

    for (n2, expected) in [(well(), &[][..]), (unwell(), &["unhealthy"])] {
        *examiner.model.nodes.lock() = [unwell(), n2, unwell()];
        assert_eq!(examiner.examine(Moment::Early).await.0, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn slow_progress_is_a_doubt_after_four_limits() {
    let examiner = Examiner::with_n3(Node { lag: 900, time_per_entry: seconds(10), ..Node::default() }).await;
    let (kinds, took) = examiner.examine(Moment::BesideCommands).await;
    assert_eq!((kinds, took.as_secs()), (vec!["untested".to_owned()], 4 * 35));
}

#[tokio::test(start_paused = true)]
async fn node_that_stays_behind_without_a_leader_is_a_doubt_before_the_restart() {
    let mut examiner = Examiner::with_n3(Node { lag: 5, time_per_entry: NEVER, ..Node::default() }).await;
    examiner.model.has_leader = false;
    assert_eq!(examiner.examine(Moment::Early).await.0, ["untested"]);
}

#[tokio::test(start_paused = true)]
async fn leader_that_has_stopped_reporting_its_index_is_a_doubt() {
    let mut examiner = Examiner::with_all(Node::default()).await;
    examiner.model.names_leader = false;
    assert_eq!(examiner.examine(Moment::BesideCommands).await.0, ["untested"]);
}

#[tokio::test(start_paused = true)]
async fn difference_that_cannot_be_compared_again_is_a_doubt() {
    let mut examiner = Examiner::with_n3(Node { other_digest_until: NEVER, ..Node::default() }).await;
    examiner.first.digests.clear();
    let falls_behind = async {
        sleep(Duration::from_millis(500)).await;
        examiner.model.nodes.lock()[2] = Node { lag: 1, time_per_entry: NEVER, ..Node::default() };
    };
    assert_eq!(tokio::join!(examiner.examine(Moment::Early), falls_behind).0.0, ["untested"]);
}

#[tokio::test(start_paused = true)]
async fn no_question_gets_less_than_three_election_timeouts() {
    let slow = Node { silent_until: seconds(55), lag: 1, time_per_entry: seconds(110), ..Node::default() };
    let mut examiner = Examiner::with_n3(slow).await;
    examiner.times.elections = seconds(60);
    assert_eq!(examiner.examine(Moment::Last).await.0, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn time_to_recover_grows_by_the_length_of_the_fault() {
    for (backoff, expected) in [(0, &["not-recovered"][..]), (10, &[])] {
        let examiner = Examiner::with_all(Node { refuses_until: seconds(20), ..Node::default() }).await;
        examiner.model.heal.lock().backoff_end = seconds(backoff).into();
        assert_eq!(examiner.examine(Moment::Early).await.0, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn time_to_recover_is_given_once_and_its_end_is_recorded_once() {
    for seed in 0..SEEDS {
        let rng = &mut Rng::of(seed, 0, 0);
        let examiner = Examiner::with_all(Node { refuses_until: NEVER, ..Node::default() }).await;

        // The load notices the outage, and ends before the question does.
        sleep(between(rng, Duration::ZERO, seconds(5))).await;
        let rest_of_load = between(rng, Duration::ZERO, seconds(9));
        timeout(rest_of_load, examiner.examination(Moment::Unserved).serves()).await.unwrap_err();

        assert_eq!(examiner.examine(Moment::Early).await.0, ["not-recovered"], "seed {seed}");
        assert_eq!(Duration::from(examiner.model.now()).as_secs(), 15, "seed {seed}");
        assert_eq!(examiner.examine(Moment::Last).await.0, [""; 0], "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn outage_after_a_successful_write_gets_the_whole_time() {
    let examiner = Examiner::with_all(Node { refuses_until: seconds(40), ..Node::default() }).await;
    timeout(seconds(10), examiner.examination(Moment::Unserved).serves()).await.unwrap_err();

    sleep(seconds(20)).await;
    *examiner.model.last_write.lock() = Some(seconds(26).into());
    assert_eq!(examiner.examine(Moment::Unserved).await.0, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn outage_after_the_restart_is_recorded_too() {
    let down = Node { refuses_until: NEVER, ..Node::default() };
    let examiner = Examiner::with_all(down.clone()).await;
    assert_eq!(examiner.examine(Moment::Early).await.0, ["not-recovered"]);

    examiner.model.restart_all();
    examiner.model.nodes.lock().fill(down);
    let (kinds, took) = examiner.examine(Moment::Last).await;
    assert_eq!((kinds, took.as_secs()), (vec!["not-recovered".to_owned()], 15));
}

#[tokio::test(start_paused = true)]
async fn node_that_may_exit_may_refuse_until_its_restart_but_not_hang() {
    let exposed = Node { may_have_exited: true, ..Node::default() };
    let refusing = Node { refuses_until: NEVER, ..exposed.clone() };
    let unhealthy = Node { unhealthy_until: NEVER, ..exposed.clone() };
    let hanging = Node { silent_until: NEVER, ..exposed };

    for (examiner, expected, restarts) in [
        (Examiner::with_all(refusing).await, &["excused not-recovered", "excused outage"][..], 1),
        (Examiner::with_n3(unhealthy).await, &["excused unhealthy"], 1),
        (Examiner::with_all(hanging).await, &["not-recovered"], 0),
    ] {
        assert_eq!(examiner.examine(Moment::Early).await.0, expected);
        assert_eq!(examiner.model.nodes.lock()[2].restarts, restarts);
    }
}

#[tokio::test(start_paused = true)]
async fn excuse_of_one_node_hides_no_failure_of_another() {
    let excused = Node { may_have_exited: true, unhealthy_until: NEVER, ..Node::default() };
    let broken = Node { unhealthy_until: NEVER, ..Node::default() };
    let examiner = Examiner::of(Duration::ZERO, [Node::default(), excused, broken]).await;
    assert_eq!(examiner.examine(Moment::Early).await.0, ["excused unhealthy", "unhealthy"]);
}

#[tokio::test(start_paused = true)]
async fn failure_is_recorded_with_the_last_examination_that_the_node_passed() {
    let well = Node::default;
    for (n3, kind) in [
        (Node { unhealthy_until: NEVER, ..well() }, "unhealthy"),
        (Node { forgets_n2_until: NEVER, ..well() }, "member-missing"),
        (Node { lag: 5, time_per_entry: NEVER, ..well() }, "replica-stuck"),
        (Node { silent_until: NEVER, ..well() }, "unresponsive"),
        (Node { other_digest_until: NEVER, ..well() }, "replicas-diverged"),
    ] {
        let examiner = Examiner::with_all(well()).await;
        examiner.examine(Moment::Early).await;
        sleep(seconds(5)).await;

        let from = examiner.model.now();
        examiner.examine(Moment::Early).await;
        let to = examiner.model.now();

        sleep(seconds(5)).await;
        examiner.model.nodes.lock()[2] = n3;
        Box::pin(examiner.examination(Moment::Early).nodes(true)).await;

        let last = examiner.model.recorded.lock().iter().find_map(|observation| match observation {
            Observation::Caveat(Caveat::LastSuccess { time, anomaly, .. }) if anomaly == kind => Some(*time),
            _ => None,
        });
        assert!(last.is_some_and(|last| (from..=to).contains(&last)), "{kind}: {last:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn recorded_failure_of_a_process_is_not_waited_for_again() {
    let examiner = Examiner::with_n3(Node { lag: 5, time_per_entry: NEVER, ..Node::default() }).await;
    assert_eq!(examiner.examine(Moment::Early).await.0, ["replica-stuck"]);
    assert!(examiner.examine(Moment::Early).await.1 < seconds(1));
}

#[tokio::test(start_paused = true)]
async fn difference_just_after_a_heal_has_to_last() {
    let examiner =
        Examiner::with_n3(Node { other_digest_until: Duration::from_millis(500), ..Node::default() }).await;
    assert_eq!(examiner.examine(Moment::Early).await.0, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn difference_counts_unless_it_has_lasted_before_the_load() {
    let other = |other_digest_until| Node { other_digest_until, ..Node::default() };
    let behind = |node| Node { lag: 2, time_per_entry: seconds(1), ..node };

    for (before_the_load, expected) in [
        (other(NEVER), "untested"),
        (behind(other(NEVER)), "untested"),
        (other(Duration::from_millis(500)), "replicas-diverged"),
        (behind(Node::default()), "replicas-diverged"),
    ] {
        let mut examiner = Examiner::with_n3(before_the_load).await;
        examiner.first = examiner.examination(Moment::Early).first_answers().await;
        examiner.model.nodes.lock()[2] = other(NEVER);

        let mut kinds = examiner.examine(Moment::Early).await.0;
        kinds.extend(examiner.examine(Moment::Last).await.0);
        kinds.sort();
        assert_eq!(kinds[0], expected, "{kinds:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn changed_member_counts_only_if_it_was_added_again_and_most_list_it() {
    let forgets = Node { forgets_n2_until: NEVER, ..Node::default() };
    for (was_added_again, all_forget, expected) in [
        (None, true, &["member-missing"][..]),
        (Some(false), false, &[]),
        (Some(true), true, &[]),
        (Some(true), false, &["member-missing"]),
    ] {
        let others = if all_forget { forgets.clone() } else { Node::default() };
        let mut examiner = Examiner::of(Duration::ZERO, [others.clone(), others, forgets.clone()]).await;
        examiner.model.n2_was_added_again = was_added_again;
        assert_eq!(examiner.examine(Moment::Early).await.0, expected, "{was_added_again:?} {all_forget}");
    }
}

#[tokio::test(start_paused = true)]
async fn progress_line_names_what_is_awaited() {
    let examiner = Examiner::with_n3(Node { lag: 1, time_per_entry: seconds(5), ..Node::default() }).await;
    let meanwhile = async {
        sleep(seconds(1)).await;
        examiner.progress.active_faults()
    };

    let (_, shown) = tokio::join!(examiner.examine(Moment::Early), meanwhile);
    assert_eq!(shown, ": waiting for n3 to catch up");
    assert_eq!(examiner.progress.active_faults(), "");
}
