//! The administration of the Raft server, with a mock leader and a mock follower.

use std::sync::mpsc::Receiver;

use history::NodeId;
use serde_json::json;
use targets::raft::Raft;
use targets::{Leadership, Peer, Target};

use crate::eventually;
use crate::servers::{answer, serve};

/// A node that has applied so many entries, and its requests. `n1` leads, and has committed 7 of 9.
fn node(number: usize, applied: u64) -> (Peer, Receiver<String>) {
    let role = if number == 1 { "leader" } else { "follower" };
    let status =
        json!({"role": role, "term": 3, "applied": applied, "commit": 7, "last_index": 9, "damaged": false});
    let members =
        json!({"voters": ["n1"], "outgoing": [], "learners": ["n2"], "index": 1, "committed": true});
    let (client, requests) = serve(move |request| match request.split(" HTTP").next() {
        Some("GET /status") => answer(200, &status),
        Some("GET /members") => answer(200, &members),
        _ if number == 1 => answer(200, "done"),
        _ => answer(421, "").replacen("\r\n", "\r\nx-raft-leader: n1\r\n", 1),
    });
    (Peer { node: NodeId::numbered(number), address: client, client }, requests)
}

#[tokio::test]
async fn members_are_accepted_only_from_a_node_that_is_up_to_date() {
    let nodes = [node(1, 7).0, node(2, 7).0, node(3, 6).0];
    let (probe, membership) = (Raft.status_probe(), Raft.membership().unwrap());
    for (node, leads) in nodes.iter().zip([true, false]) {
        let leadership = eventually(async || probe.leadership(node.client).await).await;
        assert_eq!(leadership, Some(Leadership { leads, term: 3 }));
        assert_eq!(eventually(async || probe.uncommitted(node.client).await).await, Some(2));
        assert_eq!(membership.members(node, &nodes).await, Ok([1, 2].map(NodeId::numbered).into()));
    }
    let lagging = membership.members(&nodes[2], &nodes).await;
    assert_eq!(lagging.unwrap_err(), "it has applied 6 of 7 committed entries".into());
}

#[tokio::test]
async fn changes_reach_the_leader() {
    let ((leader, requests), (follower, _)) = (node(1, 7), node(2, 7));
    let membership = Raft.membership().unwrap();
    Raft.operator().unwrap().transfer(leader.client, &follower).await.unwrap();
    membership.add(&leader, &follower).await.unwrap();
    membership.promote(&leader, &follower).await.unwrap();
    membership.remove(&follower, &leader).await.unwrap();
    membership.remove(&follower, &follower).await.expect_err("only a leader that is removed is asked too");
    let posted = |request: String| {
        Some(format!("{} {}", request.strip_prefix("POST ")?.split(' ').next()?, request.lines().last()?))
    };
    expect_test::expect![[r#"
        /leader {"to":"n2"}
        /members {"add":{"n2":null}}
        /members {"promote":["n2"]}
        /members {"remove":["n1"]}"#]]
    .assert_eq(&requests.try_iter().filter_map(posted).collect::<Vec<_>>().join("\n"));
}
