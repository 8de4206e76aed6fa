//! Appends, held acknowledgements, and recovery from data loss at a follower.

use node::raft::Nonce;

use super::*;

#[test]
fn only_requests_of_an_earlier_term_are_answered() {
    let mut node = Node::follower(2, &[]);
    let last = at(0, 0);
    for request in [Body::PreVote { last }, vote_request(last), append(last, &[1], 1), heartbeat(0)] {
        assert_eq!(node.receive(2, 1, request), ["to 2: term 2 outdated"]);
    }
    for other in [accepted(1), Body::VoteReply { granted: true }, Body::TimeoutNow, Body::Outdated] {
        assert_eq!(node.receive(2, 1, other), NOTHING);
    }
    assert_eq!(node.state(), "Follower term 2 commit 0 []");
}

#[test]
fn message_with_the_own_name_is_ignored() {
    let mut node = Node::follower(1, &[]);
    assert_eq!(node.receive(1, 5, heartbeat(0)), NOTHING);
    assert_eq!(node.state(), "Follower term 1 commit 0 []");
}

#[test]
fn late_messages_neither_shorten_the_log_nor_lower_the_commit_index() {
    let mut node = Node::follower(1, &[1, 1, 1]);
    node.receive(2, 1, heartbeat(2));
    assert_eq!(node.receive(2, 1, append(at(0, 0), &[1], 0)), ["to 2: term 1 accepted to 1"]);
    node.receive(2, 1, heartbeat(1));
    assert_eq!(node.state(), "Follower term 1 commit 2 [1/1 noop, 2/1 noop, 3/1 noop]");
}

#[test]
fn repeated_append_is_not_acknowledged_before_the_first_one_is_durable() {
    let mut node = Node::follower(1, &[]);
    assert_eq!(node.receive(2, 1, append(at(0, 0), &[1], 0)), NOTHING);
    assert_eq!(node.receive(2, 1, append(at(0, 0), &[1], 0)), NOTHING);
    assert_eq!(node.receive(2, 1, heartbeat(0)), ["to 2: term 1 alive round 0"]);
    assert_eq!(node.sync(), ["to 2: term 1 accepted to 1"]);
}

#[test]
fn acknowledgement_is_superseded_only_by_a_higher_one_that_is_durable() {
    let mut node = Node::follower(1, &[]);
    let appends = [append(at(0, 0), &[1], 0), append(at(1, 1), &[1], 0), append(at(0, 0), &[1], 0)];
    node.step(appends.map(|body| message(2, 1, body)));
    node.receive(2, 1, append(at(2, 1), &[1], 0));
    assert_eq!(node.sync(), ["to 2: term 1 accepted to 2", "to 2: term 1 accepted to 1"]);
    assert_eq!(node.sync(), ["to 2: term 1 accepted to 3"]);
}

/// The entry is replaced before it is written, so its leader must not count it.
#[test]
fn held_acknowledgement_is_dropped_when_its_term_ends() {
    let mut node = Node::follower(1, &[]);
    node.step([message(2, 1, append(at(0, 0), &[1], 0)), message(3, 2, append(at(0, 0), &[2], 0))]);
    assert_eq!(node.sync(), ["to 3: term 2 accepted to 1"]);
}

#[test]
fn damaged_node_does_not_take_over() {
    let mut node = Node::start(3, Storage::default().lost(), |_| {});
    node.receive(2, 1, heartbeat(0));
    node.receive(2, 1, Body::TimeoutNow);
    assert_eq!(node.state(), "damaged Follower term 1 commit 0 []");
}

#[test]
fn only_the_leader_ends_a_recovery_and_the_mark_is_cleared_with_the_vote_for_it() {
    let mut node = Node::start(3, Storage::default().lost(), |_| {});
    let restored = Body::Restored { nonce: Nonce(node.host.storage.starts) };
    node.receive(2, 1, heartbeat(0));
    node.sync();
    node.receive(3, 1, restored.clone());
    assert!(node.host.core().is_damaged());
    node.receive(2, 1, restored);
    node.sync();
    let storage = &node.host.storage;
    assert_eq!((storage.is_damaged, storage.hard_state.vote), (false, Some(id(2))));
}
