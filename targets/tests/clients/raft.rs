//! The client and the administration of the Raft server, with a mock leader and a mock follower.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Receiver;

use history::{EventKind, NodeId};
use serde_json::json;
use targets::raft::Raft;
use targets::{Clients, Control, Leadership, Peer, Routes};
use workloads::request::Copies;
use workloads::{Completion, Request};

use crate::servers::{answer, serve};
use crate::{eventually, options, read, write};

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
    (Peer { node: NodeId::numbered(number), address: client, client, inside: None }, requests)
}

#[tokio::test]
async fn members_are_accepted_only_from_a_node_that_is_up_to_date() {
    let nodes = [node(1, 7).0, node(2, 7).0, node(3, 6).0];
    let probe = Raft.status_probe(&Routes::default());
    let membership = Raft.membership().unwrap();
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
async fn client_reads_members_only_after_their_change_is_committed() {
    let status = json!({"role": "leader", "leader": "n1", "term": 3, "applied": 7, "commit": 7, "last_index": 8, "damaged": false});
    let asked = AtomicU64::new(0);
    let (address, _requests) = serve(move |request| {
        if !request.starts_with("GET /members") {
            return answer(200, &status);
        }
        let index = asked.fetch_add(1, Ordering::Relaxed);
        let committed = index == 2;
        answer(
            200,
            json!({"voters": ["n1"], "outgoing": [], "learners": [], "index": index, "committed": committed}),
        )
    });
    let completion = Raft.client(&options(&[address], true)).invoke(&Request::Members).await;
    assert_eq!(completion, Completion::Ok(json!([2, ["n1"]])));
}

#[tokio::test]
async fn changes_reach_the_leader() {
    let ((leader, requests), (follower, _)) = (node(1, 7), node(2, 7));
    let membership = Raft.membership().unwrap();
    Raft.operator().unwrap().transfer(&leader, &follower).await.unwrap();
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

#[tokio::test]
async fn request_is_sent_again_only_after_a_rejection_or_with_its_number() {
    let once = |copies| Request::AppendOnce { key: "k".into(), element: 1, copies };
    // Whether hints are followed, the statuses of two nodes that name each other, and how often each is asked.
    let table = [
        (write("k", 1), true, [421, 200], EventKind::Ok, [1, 1]),
        (write("k", 1), false, [421, 200], EventKind::Fail, [1, 0]),
        (write("k", 1), true, [503, 200], EventKind::Info, [1, 0]),
        (write("k", 1), true, [200, 200], EventKind::Ok, [1, 0]),
        (write("k", 1), true, [421, 503], EventKind::Info, [1, 1]),
        (write("k", 1), true, [421, 421], EventKind::Fail, [2, 1]),
        (read("k"), true, [503, 200], EventKind::Fail, [1, 0]),
        (once(Copies::One), false, [503, 200], EventKind::Ok, [1, 1]),
        (once(Copies::One), false, [503, 421], EventKind::Info, [2, 1]),
        (once(Copies::One), false, [421, 200], EventKind::Fail, [1, 0]),
        (once(Copies::Hedged), false, [421, 503], EventKind::Info, [3, 3]),
    ];
    for (request, follows, statuses, expected, times) in table {
        let [first, second] = [(statuses[0], "n2"), (statuses[1], "n1")].map(|(status, leader)| {
            let hint = format!("\r\nx-raft-leader: {leader}\r\n");
            serve(move |request| match request.contains("/sessions") {
                true => answer(200, json!({"session": 1})),
                false => answer(status, json!({"matched": true, "results": [{}]})).replacen("\r\n", &hint, 1),
            })
        });
        let completion = Raft.client(&options(&[first.0, second.0], follows)).invoke(&request).await;
        let asked =
            [first.1, second.1].map(|all| all.try_iter().filter(|one| !one.contains("/sessions")).count());
        assert_eq!((completion.kind(), asked), (expected, times), "{request:?} {statuses:?}");
    }
}
