//! Membership changes, leadership transfer and snapshots.

use serde_json::{Value, json};

use super::harness::{Cluster, MANY, any_port};

async fn request(cluster: &Cluster, path: &str, body: &Value) -> (u16, Value) {
    let leader = cluster.leader().await;
    let response = cluster.request(leader, "POST", path, body.to_string().as_bytes()).await;
    (response.status, response.json())
}

/// Requests a change until it is complete. Rejections are temporary.
async fn change(cluster: &Cluster, body: Value) {
    loop {
        match request(cluster, "/members", &body).await {
            (200, _) => return,
            (409, response) => assert_eq!(response["error"], "change-refused"),
            (421 | 503, _) => {}
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn new_node_receives_a_snapshot_and_replaces_a_voter() {
    let mut cluster = Cluster::start(3).await;
    cluster.put_numbers("k", MANY).await;
    let new = cluster.join().await;
    let address = cluster.nodes[new].options.peer;
    change(&cluster, json!({ "add": { "n4": address } })).await;
    change(&cluster, json!({ "promote": ["n4"], "remove": ["n1"] })).await;
    cluster.wait_for_local(new, "k", &(MANY - 1).to_string()).await;
    let changed = cluster.json(cluster.leader().await, "/members").await;
    assert_eq!(changed["voters"], json!(["n2", "n3", "n4"]));

    // Without node 2, a commit needs the new voter.
    cluster.kill(0).await;
    cluster.kill(1).await;
    cluster.put("k", "by the others").await;
    let status = cluster.status(new).await;
    assert!(
        status["snapshot_index"].as_u64() > Some(0),
        "the node got all entries instead of a snapshot: {status}"
    );

    // Its next snapshot covers the entry that made it a voter, and keeps the index of that entry.
    cluster.put_numbers("k", MANY).await;
    cluster.kill(new).await;
    cluster.restart(new).await;
    cluster.put("k", "after a restart").await;
    cluster.wait_for_local(new, "k", "after a restart").await;
    assert_eq!(cluster.json(new, "/members").await, changed);
}

/// Removes the last node, and adds a new one with the same name at another address.
async fn move_last(cluster: &mut Cluster) {
    let last = cluster.nodes.len() - 1;
    let name = cluster.nodes[last].options.id.clone();
    change(cluster, json!({ "remove": [name] })).await;
    cluster.kill(last).await;
    let old = cluster.nodes.pop().expect("it was there").options;
    std::fs::remove_dir_all(&old.data).expect("its directory");

    let new = cluster.join().await;
    let address = cluster.nodes[new].options.peer;
    assert_ne!(address, old.peer);
    change(cluster, json!({ "add": { name: address } })).await;
    cluster.wait_for_local(new, "k", "1").await;
}

#[tokio::test]
async fn removed_member_can_return_at_another_address() {
    let mut cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    move_last(&mut cluster).await;
    let new = cluster.join().await;
    change(&cluster, json!({ "add": { "n4": cluster.nodes[new].options.peer } })).await;
    cluster.wait_for_local(new, "k", "1").await;
    move_last(&mut cluster).await;
}

#[tokio::test]
async fn additional_address_at_a_restart_adds_no_voter() {
    let mut cluster = Cluster::start(1).await;
    cluster.put("k", "1").await;
    cluster.stop(0).await;
    cluster.nodes[0].options.cluster.insert("n2".to_owned(), any_port());
    cluster.restart(0).await;
    assert_eq!(cluster.get("k").await, b"1");
    assert_eq!(cluster.json(0, "/members").await["voters"], json!(["n1"]));
}

#[tokio::test]
async fn node_that_joined_founds_nothing_at_a_restart() {
    let mut cluster = Cluster::start(1).await;
    let new = cluster.join().await;
    // It gets the id of the cluster, but no entries, because it cannot answer.
    cluster.stop(new).await;
    cluster.nodes[new].options.cluster.remove("n1");
    cluster.restart(new).await;
    change(&cluster, json!({ "add": { "n2": cluster.nodes[new].options.peer } })).await;
    while cluster.status(new).await["cluster"].is_null() {}
    cluster.stop(0).await;
    cluster.stop(new).await;
    cluster.nodes[new].options.join = false;
    cluster.restart(new).await;
    assert_eq!(cluster.json(new, "/members").await["voters"], json!([]));
}

#[tokio::test]
async fn cluster_works_after_the_removal_of_its_leader() {
    let cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    let leader = cluster.leader().await;
    let name = cluster.nodes[leader].options.id.clone();
    change(&cluster, json!({ "remove": [name] })).await;
    cluster.put("k", "2").await;
    let next = cluster.leader().await;
    assert_ne!(next, leader);
    assert_eq!(cluster.json(next, "/members").await["voters"].as_array().map(Vec::len), Some(2));
}

#[tokio::test]
async fn leadership_is_transferred_on_request() {
    let cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    let leader = cluster.leader().await;
    let to = (leader + 1) % 3;
    let name = cluster.nodes[to].options.id.clone();
    assert_eq!(
        request(&cluster, "/leader", &json!({ "to": name })).await,
        (200, json!({ "transferred": true }))
    );
    cluster.put("k", "2").await;
    assert_eq!(cluster.leader().await, to);
    let (status, response) = request(&cluster, "/leader", &json!({ "to": "n9" })).await;
    assert_eq!((status, response["error"].as_str()), (409, Some("not-transferred")));
}

#[tokio::test]
async fn restarted_cluster_recovers_from_snapshots() {
    let mut cluster = Cluster::start(3).await;
    for number in 0..MANY {
        cluster.put(&format!("key{number}"), &number.to_string()).await;
    }
    for position in 0..3 {
        cluster.wait_for_local(position, "key249", "249").await;
    }
    cluster.restart_all().await;
    assert_eq!(cluster.get("key0").await, b"0");
    assert_eq!(cluster.get("key249").await, b"249");
    cluster.put("more", "1").await;
    let (leader, mut digests) = (cluster.leader().await, Vec::new());
    for position in 0..3 {
        cluster.wait_for_local(position, "more", "1").await;
        let status = cluster.status(position).await;
        assert!(status["snapshot_index"].as_u64() > Some(0), "{status}");
        digests.push((status["applied"].clone(), status["applied_digest"].clone()));
    }
    let own = digests[leader].clone();
    assert!(digests.iter().all(|digest| digest.0 != own.0 || digest.1 == own.1), "{digests:?}");
}

#[tokio::test]
async fn revisions_are_the_same_after_a_snapshot_and_a_restart() {
    let mut cluster = Cluster::start(1).await;
    let written = cluster.ask("PUT", "/kv/k", "1").await.json()["revision"].as_u64().expect("a revision");
    cluster.ask("POST", "/txn", r#"{"then":[{"append":"l","value":"a b"}]}"#).await;
    cluster.put_numbers("other", 150).await;
    let before = cluster.ask("GET", "/debug/hash", "").await.json();
    cluster.restart_all().await;
    let read = cluster.ask("GET", "/kv/k", "").await;
    assert_eq!(
        (read.header("x-revision"), read.header("x-version")),
        (Some(&*written.to_string()), Some("1"))
    );
    assert_eq!(cluster.get("l").await, br#"["a%20b"]"#);
    let after = cluster.ask("GET", "/debug/hash", "").await.json();
    assert_eq!((&after["revision"], &after["keys"]), (&before["revision"], &before["keys"]));
}
