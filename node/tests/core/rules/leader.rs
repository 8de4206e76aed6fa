//! Commits, reads, transfers, membership changes and damaged followers at a leader.

use node::raft::{Nonce, RequestId};

use super::*;

fn propose(request: u64) -> Input {
    Input::Propose(RequestId(request), "x".into())
}

fn change(request: u64, text: &str) -> Input {
    Input::Change(RequestId(request), describe::parse_change(text))
}

fn transfer(request: u64, to: Option<usize>) -> Input {
    Input::Transfer(RequestId(request), to.map(id))
}

fn alive(round: u64) -> Body {
    Body::HeartbeatReply { round: Round(round) }
}

fn damaged(nonce: u64, matched: Option<u64>) -> Body {
    Body::Damaged { nonce: Nonce(nonce), matched: matched.map(Index) }
}

fn commit(node: &Node) -> u64 {
    node.host.core().status().commit.0
}

#[test]
fn leader_counts_itself_only_up_to_its_durable_write() {
    let mut node = Node::leader(|_| {});
    node.step([propose(1)]);
    node.step([propose(2)]);
    node.receive(2, 1, accepted(3));
    assert_eq!(commit(&node), 1);
    node.sync();
    assert_eq!(commit(&node), 2);
    assert!(node.host.core().lags().eq([(id(2), 0), (id(3), 2)]));
}

#[test]
fn deposed_leader_answers_every_pending_request() {
    let mut node = Node::leader(|_| {});
    node.step([propose(1), change(2, "+4"), Input::Read(RequestId(3))]);
    let answers = node.step([Input::Read(RequestId(4)), message(2, 2, Body::Outdated)]);
    assert_eq!(answers, ["1: UnknownOutcome", "3: NoQuorum", "4: NoQuorum", "2: UnknownOutcome"]);
}

#[test]
fn learner_neither_confirms_a_read_nor_keeps_its_leader_in_office() {
    let mut node = Node::leader(|_| {});
    node.step([change(1, "+4"), Input::Read(RequestId(2))]);
    node.pass(2 * ELECTION_MS - TICK_MS);
    assert_eq!(node.receive(4, 1, alive(1)), NOTHING);
    assert_eq!(node.pass(TICK_MS), ["2: NoQuorum", "1: UnknownOutcome"]);
}

#[test]
fn late_reply_to_an_earlier_round_does_not_undo_a_confirmation() {
    let mut node = Node::leader(|_| {});
    node.step([Input::Read(RequestId(1))]);
    assert_eq!(node.step([message(2, 1, alive(1)), message(2, 1, alive(0))]), ["1: ReadReady"]);
}

/// 10 % of the election timeout are for drift, and 2 ms for rounding.
#[test]
fn lease_lasts_133_of_150_milliseconds() {
    let mut node = Node::leader(|config| config.lease_reads = true);
    node.step([Input::Read(RequestId(1))]);
    node.receive(2, 1, alive(1));
    node.now.0 += 132;
    assert_eq!(node.step([Input::Read(RequestId(2))]), ["2: ReadReady"]);
    node.now.0 += 1;
    let round = ["to 2: term 1 heartbeat commit 1 round 2", "to 3: term 1 heartbeat commit 1 round 2"];
    assert_eq!(node.step([Input::Read(RequestId(3))]), round);
}

#[test]
fn transfer_prefers_the_voter_with_the_longest_log_and_runs_alone() {
    for ahead in [2, 3] {
        let mut node = Node::leader(|_| {});
        node.step([propose(1)]);
        node.receive(ahead, 1, accepted(2));
        assert_eq!(node.step([transfer(2, None)]), [format!("to {ahead}: term 1 take over")]);
        assert_eq!(node.step([transfer(3, None)]), ["3: Overloaded"]);
        assert_eq!(node.receive(5 - ahead, 1, accepted(2)), NOTHING, "the order is sent once");
    }
}

#[test]
fn transfer_chooses_no_silent_voter_no_damaged_voter_and_no_learner() {
    let mut node = Node::leader(|_| {});
    node.step([change(1, "+4")]);
    node.pass(ELECTION_MS);
    node.receive(3, 1, damaged(7, None));
    node.receive(4, 1, accepted(3));
    assert_eq!(node.step([transfer(2, None)]), ["2: NotTransferred"]);
    assert_eq!(node.step([transfer(3, Some(4))]), ["3: NotTransferred"]);
}

#[test]
fn removed_learner_gets_no_more_messages() {
    let mut node = Node::leader(|_| {});
    node.step([change(1, "+4")]);
    node.sync();
    node.receive(2, 1, accepted(2));
    node.step([change(2, "-4")]);
    let sent = node.pass(ELECTION_MS);
    assert!(!sent.is_empty() && !sent.iter().any(|line| line.starts_with("to 4")), "{sent:?}");
}

#[test]
fn acknowledgement_from_before_a_data_loss_does_not_count() {
    let mut node = Node::leader(|_| {});
    node.receive(2, 1, damaged(7, None));
    node.sync();
    node.receive(2, 1, accepted(2));
    assert_eq!(commit(&node), 1);
}

#[test]
fn every_process_of_a_damaged_follower_must_store_its_own_barrier() {
    let mut node = Node::leader(|_| {});
    node.receive(2, 1, damaged(7, None));
    node.sync();
    node.receive(3, 1, accepted(2));
    assert_eq!(node.receive(2, 1, damaged(7, None)), NOTHING);
    assert_eq!(node.receive(2, 1, damaged(7, Some(2))), ["to 2: term 1 restored"]);
    node.receive(2, 1, damaged(8, Some(2)));
    assert_eq!(node.state(), "Leader term 1 vote 1 commit 2 [1/1 noop, 2/1 noop, 3/1 noop]");
    assert_eq!(node.receive(2, 1, damaged(8, Some(3))), NOTHING, "no other voter has the new barrier");
}
