//! Receiving, installing and making snapshots.

use std::ops::Range;

use node::raft::Chunk;

use super::*;

const STATE: &[u8] = b"abcdef";

/// A part of the snapshot that ends with entry 2 of term 1.
fn chunk(transfer: u64, part: Range<usize>) -> Chunk {
    Chunk {
        transfer,
        last: at(2, 1),
        members: Membership::of_voters([1, 2, 3].map(id)),
        members_since: Index(0),
        size_bytes: STATE.len() as u64,
        checksum: crc32fast::hash(STATE),
        offset: part.start as u64,
        data: STATE[part].into(),
    }
}

fn whole() -> Body {
    Body::Chunk(chunk(1, 0..STATE.len()))
}

fn encoded(applied: u64) -> Input {
    Input::Snapshot { applied: Index(applied), state: format!("up to {applied}").into() }
}

#[test]
fn repeated_and_early_chunks_are_skipped() {
    let mut node = Node::follower(1, &[]);
    for part in [0..2, 0..2, 4..6] {
        assert_eq!(node.receive(2, 1, Body::Chunk(chunk(1, part))), ["to 2: term 1 has 2 bytes"]);
    }
    assert_eq!(node.receive(2, 1, Body::Chunk(chunk(1, 2..6))), ["stores abcdef"]);
    assert_eq!(node.receive(2, 1, whole()), NOTHING, "one snapshot is stored at a time");
}

#[test]
fn chunks_of_different_transfers_are_not_combined() {
    let later = Chunk { last: at(3, 1), ..chunk(1, 2..6) };
    for (from, term, rest) in [(2, 1, chunk(2, 2..6)), (2, 1, later), (3, 2, chunk(1, 2..6))] {
        let mut node = Node::follower(1, &[]);
        node.receive(2, 1, Body::Chunk(chunk(1, 0..2)));
        let reply = format!("to {from}: term {term} has 0 bytes");
        assert_eq!(node.receive(from, term, Body::Chunk(rest)), [reply]);
    }
}

#[test]
fn snapshot_with_a_wrong_checksum_is_requested_again() {
    let mut node = Node::follower(1, &[]);
    let damaged = Chunk { data: "abcdeX".into(), ..chunk(1, 0..6) };
    assert_eq!(node.receive(2, 1, Body::Chunk(damaged)), ["to 2: term 1 has 0 bytes"]);
    assert_eq!(node.receive(2, 1, whole()), ["stores abcdef"]);
}

#[test]
fn snapshot_of_committed_entries_is_acknowledged_at_once() {
    let mut node = Node::follower(1, &[1, 1]);
    node.receive(2, 1, heartbeat(2));
    assert_eq!(node.receive(2, 1, whole()), ["to 2: term 1 accepted to 2"]);
}

#[test]
fn snapshot_that_the_log_overtakes_is_not_installed() {
    let mut node = Node::follower(1, &[1, 1, 1]);
    node.receive(2, 1, whole());
    node.receive(2, 1, heartbeat(3));
    assert_eq!(node.sync_snapshot(), ["to 2: term 1 accepted to 2"]);
    assert_eq!(node.host.core().status().applied, Index(3));
}

#[test]
fn snapshot_of_a_former_leader_is_installed_without_an_acknowledgement() {
    let mut node = Node::follower(1, &[]);
    node.receive(2, 1, whole());
    node.receive(3, 2, heartbeat(0));
    node.sync();
    assert_eq!(node.sync_snapshot(), ["installs abcdef"]);
    assert_eq!(node.sync(), NOTHING);
}

#[test]
fn append_that_begins_inside_the_snapshot_adds_only_later_entries() {
    let mut node = Node::follower(1, &[]);
    node.receive(2, 1, whole());
    node.sync_snapshot();
    node.sync();
    assert_eq!(node.receive(2, 1, append(at(0, 0), &[1], 0)), ["to 2: term 1 accepted to 2"]);
    node.receive(2, 1, append(at(0, 0), &[1, 1, 1], 0));
    assert_eq!(node.state(), "Follower term 1 commit 2 [3/1 noop]");
}

#[test]
fn own_snapshot_is_stored_only_if_it_is_newer_and_no_other_is_being_stored() {
    let mut node =
        Node::start(3, Storage::with(1, None, &[1; 4]), |config| config.limits.retained_entries = 1);
    node.receive(2, 1, heartbeat(4));
    assert_eq!(node.step([encoded(3)]), ["stores up to 3"]);
    assert_eq!(node.step([encoded(4)]), NOTHING);
    node.sync_snapshot();
    assert_eq!(node.state(), "Follower term 1 commit 4 [3/1 noop, 4/1 noop]");
    assert_eq!(node.step([encoded(3)]), NOTHING);
    assert_eq!(node.step([encoded(4)]), ["stores up to 4"]);
}
