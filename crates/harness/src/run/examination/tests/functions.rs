//! Failures of only some keys, one function or one node, and outages beside a node that may refuse work.

use super::super::model::{Dependence, SAMPLED_KEYS};
use super::*;
use crate::load::served::Usual;

fn stuck(stuck_keys: std::ops::Range<u64>) -> Node {
    Node { stuck_until: NEVER, stuck_keys, ..Node::default() }
}

async fn examined(mut examiner: Examiner) -> (Vec<String>, Duration) {
    examiner.asks_functions = true;
    examiner.examine(Moment::Early).await
}

#[tokio::test(start_paused = true)]
async fn healthy_system_pays_a_few_round_trips_and_a_slow_one_gets_fewer_keys() {
    for (latency_ms, most_ms) in [(2, 40), (200, 1000)] {
        let examiner = Examiner::of(Duration::from_millis(latency_ms), Default::default()).await;
        let began = Instant::now();
        assert!(Box::pin(examiner.examination(Moment::Early).functions()).await);
        assert!(began.elapsed() <= Duration::from_millis(most_ms), "{:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn stuck_keys_are_named_with_their_function_and_errors() {
    let (kinds, took) = examined(Examiner::with_all(stuck(2..4)).await).await;
    assert_eq!(
        kinds,
        [
            "`cas` kept failing on 2 of 16 keys that were asked (k2, k3). Its last errors were n1: 503; n2: 503; n3: 503."
        ]
    );
    assert_eq!(took.as_secs(), 15);
}

#[tokio::test(start_paused = true)]
async fn function_that_no_key_serves_is_one_failure_also_if_it_hangs() {
    for (hangs_on_stuck_keys, error) in [(false, "503"), (true, "timeout")] {
        let node = Node { hangs_on_stuck_keys, ..stuck(0..SAMPLED_KEYS) };
        let (kinds, took) = examined(Examiner::with_all(node).await).await;
        assert_eq!(
            kinds,
            [format!("`cas` kept failing. Its last errors were n1: {error}; n2: {error}; n3: {error}.")]
        );
        assert!(took < seconds(25), "{took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn node_has_to_serve_only_if_all_did() {
    let failure =
        "`cas` kept failing through n3, which had served it before the faults. Its last errors were n3: 503.";
    for (all_have_served, expected) in [(true, &[failure][..]), (false, &[])] {
        let mut examiner = Examiner::with_n3(stuck(0..SAMPLED_KEYS)).await;
        examiner.model.all_have_served = all_have_served;
        assert_eq!(examined(examiner).await.0, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn followers_may_refuse_and_cost_no_wait() {
    let follower = || Node { refuses_until: NEVER, usual: Usual::OfFollower, ..Node::default() };
    let mut examiner =
        Examiner::of(Duration::from_millis(2), [follower(), follower(), Node::default()]).await;
    examiner.model.all_have_served = false;

    let (kinds, took) = examined(examiner).await;
    assert_eq!(kinds, [""; 0]);
    assert!(took < Duration::from_millis(200), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn error_from_before_the_faults_counts_if_no_key_is_served_or_only_followers_gave_it() {
    for (usual, keys) in [(Usual::OfServer, 0..SAMPLED_KEYS), (Usual::OfFollower, 2..4)] {
        let kinds = examined(Examiner::with_all(Node { usual, ..stuck(keys) }).await).await.0;
        assert!(
            matches!(&kinds[..], [kind] if kind.starts_with("`cas` kept failing")),
            "{usual:?}: {kinds:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn error_from_before_the_faults_is_a_doubt_if_it_lasts_on_new_keys() {
    for usual in [Usual::Passing, Usual::OfServer] {
        let examiner = Examiner::with_all(Node { usual, ..stuck(2..4) }).await;
        assert_eq!(examined(examiner).await.0, ["declined"], "{usual:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn error_that_was_frequent_before_the_faults_is_a_doubt_only_if_it_lasts_through_a_node() {
    for (stuck_until, expected) in [(NEVER, &["declined"][..]), (seconds(1), &[])] {
        let n3 = Node { usual: Usual::OfServer, stuck_until, ..stuck(0..SAMPLED_KEYS) };
        assert_eq!(examined(Examiner::with_n3(n3).await).await.0, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn keys_that_return_within_the_limit_are_never_accused() {
    for seed in 0..SEEDS {
        let rng = &mut Rng::of(seed, 0, 0);
        let nodes = std::array::from_fn(|_| Node {
            stuck_until: between(rng, Duration::ZERO, seconds(14)),
            hangs_on_stuck_keys: rng.below(2) == 0,
            ..stuck(rng.below(4)..4 + rng.below(SAMPLED_KEYS))
        });
        let examiner = Examiner::of(between(rng, Duration::ZERO, seconds(1)), nodes).await;
        assert_eq!(examined(examiner).await.0, [""; 0], "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn stuck_keys_of_a_starved_system_are_a_doubt() {
    let mut examiner = Examiner::with_all(stuck(2..4)).await;
    examiner.model.starved = Duration::ZERO..NEVER;
    assert_eq!(examined(examiner).await.0, ["starved"]);
}

#[tokio::test(start_paused = true)]
async fn outage_is_excused_only_if_the_others_do_not_serve_without_the_refusing_node() {
    for (dependence, quorum, outage, least) in [
        (Dependence::WhileItRuns, 2, "outage", 15),
        (Dependence::Always, 2, "excused outage", 30),
        (Dependence::WhileItRuns, 3, "excused outage", 15),
    ] {
        let mut examiner =
            Examiner::with_n3(Node { refuses_until: NEVER, may_have_exited: true, ..Node::default() }).await;
        examiner.model.dependence = dependence;
        examiner.model.quorum = quorum;

        let (kinds, took) = examiner.examine(Moment::Early).await;
        assert_eq!(kinds, ["excused not-recovered", outage], "{dependence:?} {quorum}");
        assert_eq!(took.as_secs(), least);
        assert_eq!(examiner.model.nodes.lock().each_ref().map(|node| node.restarts), [0, 0, 1]);
    }
}

#[tokio::test(start_paused = true)]
async fn shard_of_a_node_that_may_exit_may_refuse_but_not_hang_or_block_others() {
    for (dependence, hangs_on_stuck_keys, expected) in [
        (Dependence::Always, false, "excused outage"),
        (Dependence::Always, true, "`cas` kept failing on 2 of"),
        (Dependence::WhileItRuns, false, "`cas` kept failing on 2 of"),
    ] {
        let mut examiner =
            Examiner::with_n3(Node { may_have_exited: true, hangs_on_stuck_keys, ..stuck(2..4) }).await;
        examiner.model.dependence = dependence;

        let mut kinds = examined(examiner).await.0;
        kinds.retain(|kind| kind != "excused not-recovered");
        assert!(matches!(&kinds[..], [kind] if kind.starts_with(expected)), "{dependence:?}: {kinds:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn stuck_shard_is_a_doubt_if_its_node_has_worked_since_its_fault() {
    let n3 = Node { has_worked_again: true, ..stuck(2..4) };
    let mut examiner = Examiner::with_n3(n3).await;
    examiner.model.dependence = Dependence::Always;
    assert_eq!(examined(examiner).await.0, ["excused not-recovered", "excused outage", "untested"]);
}
