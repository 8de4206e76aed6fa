//! Timers, pre-votes and votes.

use super::*;

/// After a crash the node would be in term 1 again, and could lead term 2 a second time.
#[test]
fn write_of_an_earlier_term_is_not_the_own_vote_of_a_candidate() {
    let mut node = Node::start(1, Storage::default(), |_| {});
    node.pass(2 * ELECTION_MS);
    node.sync();
    assert_eq!(node.state(), "Candidate term 2 vote 1 commit 0 []");
    node.sync();
    assert!(node.is(RoleName::Leader));
}

#[test]
fn pause_of_the_process_restarts_the_election_timer() {
    let mut node = Node::follower(1, &[1]);
    assert_eq!(node.tick_after(ELECTION_MS), NOTHING);
    assert_eq!(node.pass(ELECTION_MS - TICK_MS), NOTHING);
    assert_eq!(node.pass(TICK_MS), ["to 2: term 1 pre-vote? log 1/1", "to 3: term 1 pre-vote? log 1/1"]);
}

#[test]
fn only_a_granted_vote_restarts_the_election_timer() {
    for (last, role) in [(at(1, 1), RoleName::Follower), (at(0, 0), RoleName::PreCandidate)] {
        let mut node = Node::follower(1, &[1]);
        node.pass(ELECTION_MS - TICK_MS);
        node.receive(2, 2, vote_request(last));
        node.pass(TICK_MS);
        assert!(node.is(role), "{}", node.state());
    }
}

#[test]
fn rejections_and_replies_of_non_members_or_other_phases_do_not_count() {
    let mut node = Node::follower(0, &[]);
    node.pass(ELECTION_MS);
    node.receive(2, 0, Body::PreVoteReply { granted: false });
    node.receive(9, 0, Body::PreVoteReply { granted: true });
    node.receive(3, 0, Body::VoteReply { granted: true });
    assert!(node.is(RoleName::PreCandidate));
    node.receive(3, 0, Body::PreVoteReply { granted: true });
    node.sync();
    node.receive(2, 1, Body::VoteReply { granted: false });
    node.receive(9, 1, Body::VoteReply { granted: true });
    node.receive(3, 1, Body::PreVoteReply { granted: true });
    assert_eq!(node.state(), "Candidate term 1 vote 1 commit 0 []");
}

#[test]
fn repeated_vote_request_is_granted_again_but_not_before_the_vote_is_durable() {
    let mut node = Node::follower(1, &[]);
    assert_eq!(node.receive(2, 1, vote_request(at(0, 0))), NOTHING);
    assert_eq!(node.receive(2, 1, vote_request(at(0, 0))), NOTHING);
    assert_eq!(node.receive(3, 1, vote_request(at(0, 0))), ["to 3: term 1 vote no"]);
    assert_eq!(node.sync(), ["to 2: term 1 vote yes"; 2]);
    assert_eq!(node.host.sync().map(drop), None, "the vote is written once");
}

#[test]
fn pre_candidate_that_votes_ends_its_own_campaign() {
    let mut node = Node::follower(1, &[]);
    node.pass(ELECTION_MS);
    node.receive(2, 1, vote_request(at(0, 0)));
    node.receive(3, 1, Body::PreVoteReply { granted: true });
    assert_eq!(node.state(), "Follower term 1 vote 2 commit 0 []");
}

#[test]
fn vote_request_is_ignored_for_one_election_timeout_after_a_heartbeat() {
    let mut node = Node::follower(1, &[]);
    node.receive(2, 1, heartbeat(0));
    node.now.0 += ELECTION_MS - 1;
    assert_eq!(node.receive(3, 2, vote_request(at(0, 0))), NOTHING);
    assert_eq!(node.state(), "Follower term 1 commit 0 []");
    node.now.0 += 1;
    node.receive(3, 2, vote_request(at(0, 0)));
    assert_eq!(node.state(), "Follower term 2 vote 3 commit 0 []");
}

#[test]
fn restarted_node_with_leases_votes_only_for_a_transfer() {
    let mut node = Node::start(3, Storage::with(1, None, &[]), |config| config.lease_reads = true);
    assert_eq!(node.receive(2, 1, Body::PreVote { last: at(0, 0) }), ["to 2: term 1 pre-vote no"]);
    assert_eq!(node.receive(2, 1, vote_request(at(0, 0))), ["to 2: term 1 vote no"]);
    node.receive(2, 1, Body::Vote { last: at(0, 0), transferred: true });
    assert_eq!(node.sync(), ["to 2: term 1 vote yes"]);
}

#[test]
fn only_the_leader_can_start_an_election_at_once() {
    let mut node = Node::follower(1, &[]);
    node.receive(2, 1, heartbeat(0));
    node.receive(3, 1, Body::TimeoutNow);
    assert!(node.is(RoleName::Follower));
    assert_eq!(node.receive(2, 1, Body::TimeoutNow), NOTHING, "the requests wait for the disk");
    assert!(node.is(RoleName::Candidate));
}
