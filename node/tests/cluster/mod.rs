//! Tests of real servers in one process, with real sockets, real disks and raw HTTP.
//!
//! No test measures time: tests wait for conditions, with a generous time limit.

mod harness;
mod http;
mod malformed;
mod members;
mod operators;
mod stop;
mod watch;

use std::time::Duration;

use expect_test::expect;
use node::Options;
use node::server::{Listeners, serve};
use tempfile::TempDir;

use self::harness::{Cluster, MANY, any_port, listen, start_error};

#[tokio::test]
async fn lease_reads_see_all_writes_before_and_after_a_leader_failure() {
    let mut cluster = Cluster::start_with(3, |options| options.lease_reads = true).await;
    for value in ["1", "2", "3"] {
        cluster.put("k", value).await;
        assert_eq!(cluster.get("k").await, value.as_bytes());
    }
    let leader = cluster.leader().await;
    cluster.kill(leader).await;
    assert_eq!(cluster.get("k").await, b"3");
    cluster.put("k", "4").await;
    cluster.restart(leader).await;
    assert_eq!(cluster.get("k").await, b"4");
}

#[tokio::test]
async fn follower_names_the_leader_and_answers_local_reads() {
    let cluster = Cluster::start(3).await;
    cluster.put("k", "v").await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    cluster.wait_for_local(follower, "k", "v").await;
    for (method, path) in [("PUT", "/kv/k"), ("GET", "/kv/k"), ("DELETE", "/kv/k")] {
        let response = cluster.request(follower, method, path, b"").await;
        assert_eq!(response.error(), "421 not-leader");
        let name = &cluster.nodes[leader].options.id;
        assert_eq!(response.json()["leader"], name.as_str());
        assert_eq!(response.header("x-raft-leader"), Some(name.as_str()));
    }
    let status = cluster.status(follower).await;
    assert_eq!((status["role"].as_str(), status["mutant"].as_str()), (Some("follower"), None));
    assert_eq!(status["peers"].as_array().map(Vec::len), Some(2));
}

#[tokio::test]
async fn cluster_survives_its_leader_and_accepts_it_again() {
    let mut cluster = Cluster::start(3).await;
    cluster.put("before", "1").await;
    let old = cluster.leader().await;
    cluster.kill(old).await;

    cluster.put("after", "2").await;
    assert_eq!(cluster.get("before").await, b"1");
    assert_ne!(cluster.leader().await, old);

    cluster.restart(old).await;
    cluster.wait_for_local(old, "before", "1").await;
    cluster.wait_for_local(old, "after", "2").await;
}

#[tokio::test]
async fn majority_of_the_founders_can_start_the_cluster() {
    let mut cluster = Cluster::start(3).await;
    cluster.kill(0).await;
    assert!(!cluster.nodes[0].options.data.exists(), "the node has never started");
    cluster.put("k", "v").await;
    cluster.restart(0).await;
    cluster.wait_for_local(0, "k", "v").await;
}

#[tokio::test]
async fn acknowledged_writes_survive_the_restart_of_all_nodes() {
    let mut cluster = Cluster::start(3).await;
    for number in 0..20 {
        cluster.put(&format!("k{number}"), &number.to_string()).await;
    }
    cluster.restart_all().await;
    for number in 0..20 {
        assert_eq!(cluster.get(&format!("k{number}")).await, number.to_string().as_bytes());
    }
}

#[tokio::test]
async fn leader_without_followers_reports_unknown_outcomes_and_steps_down() {
    let mut cluster = Cluster::start(3).await;
    cluster.put("k", "v").await;
    let leader = cluster.leader().await;
    cluster.kill((leader + 1) % 3).await;
    cluster.kill((leader + 2) % 3).await;

    let (write, read) = tokio::join!(
        cluster.request(leader, "PUT", "/kv/k", b"w"),
        cluster.request(leader, "GET", "/kv/k", b""),
    );
    assert_eq!(write.error(), "503 unknown-outcome");
    assert_eq!(read.error(), "503 no-quorum");

    // The leader has stepped down, so later requests have no effect.
    let refused = cluster.request(leader, "PUT", "/kv/k", b"x").await;
    assert_eq!(refused.error(), "421 not-leader");
    let local = cluster.request(leader, "GET", "/kv/k?consistency=local", b"").await;
    assert_eq!(local.body, b"v");
}

#[tokio::test]
async fn single_node_is_a_majority() {
    let mut cluster = Cluster::start(1).await;
    cluster.put("k", "v").await;
    cluster.restart_all().await;
    assert_eq!(cluster.get("k").await, b"v");
}

#[tokio::test]
async fn largest_value_is_replicated() {
    let cluster = Cluster::start(3).await;
    let largest = "x".repeat(1 << 20);
    cluster.put("k", &largest).await;
    for position in 0..3 {
        cluster.wait_for_local(position, "k", &largest).await;
    }
}

#[tokio::test]
async fn pipelined_requests_are_answered_in_order() {
    let cluster = Cluster::start(1).await;
    cluster.put("a", "1").await;
    let requests = "PUT /kv/a HTTP/1.1\r\nhost: test\r\ncontent-length: 1\r\n\r\n2\
                    GET /kv/a HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n";
    let responses = harness::exchange(cluster.address(0), requests.as_bytes()).await.expect("responses");
    let text = String::from_utf8(responses.body).expect("text");
    assert!(text.starts_with("{\"index\"") && text.ends_with("\r\n\r\n2"), "{text}");
}

#[tokio::test]
async fn invalid_options_are_rejected_with_the_reason() {
    let data = TempDir::new().expect("a directory");
    let good = Options::single_node("n1", data.path().join("n1"), any_port());
    let unknown = Options { id: "n9".to_owned(), ..good.clone() };
    expect!["node n9 is not in the cluster (n1); add it to the list of nodes or correct its id"]
        .assert_eq(&start_error(unknown).await);
    let hasty = Options { election: Duration::from_millis(30), ..good.clone() };
    expect!["heartbeat of 20 ms and election timeout of 30 ms are incompatible; the election timeout must be at least three heartbeats, and 15 ms"]
        .assert_eq(&start_error(hasty).await);
    let mutant = Options { mutant: Some("Z99".to_owned()), ..good.clone() };
    assert!(start_error(mutant).await.contains("Z99"));

    let listeners = listen().await;
    let taken = listeners.client_address;
    let error = Listeners::bind(taken, any_port()).await.expect_err("a port in use").to_string();
    expect!["cannot listen for clients on ADDRESS: Address already in use (os error 98); is the port in use by another process?"]
        .assert_eq(&error.replace(&taken.to_string(), "ADDRESS"));

    serve(good.clone(), listeners, async {}).await.expect("a node that stops at once");
    let foreign = Options::single_node("n2", good.data, any_port());
    let error = start_error(foreign).await;
    expect!["DATA/n1/0000000001.wal belongs to node n1, not to n2; give each node its own data directory"]
        .assert_eq(&error.replace(&data.path().display().to_string(), "DATA"));
}

#[tokio::test]
async fn writes_repeated_at_the_next_leader_return_their_first_results() {
    let mut cluster = Cluster::start(3).await;
    let session = cluster.ask("POST", "/sessions", "").await.json()["session"].as_u64().expect("a session");
    let put = format!("/kv/k?session={session}&sequence=1&expect_absent=true");
    let transaction = format!("/txn?session={session}&sequence=2");
    let steps = r#"{"then":[{"append":"l","value":"1"},{"read":"l"},{"read":"k"}]}"#;
    let write = async |cluster: &Cluster| {
        [cluster.ask("PUT", &put, "mine").await.json(), cluster.ask("POST", &transaction, steps).await.json()]
    };
    let first = write(&cluster).await;
    assert!(first[0]["matched"] == true && first[1]["results"][1]["list"][0] == "1", "{first:?}");
    cluster.put("k", "another value").await;
    cluster.put_numbers("other", MANY).await;

    let leader = cluster.leader().await;
    cluster.kill(leader).await;
    assert_eq!(write(&cluster).await, first);
    assert_eq!(cluster.get("k").await, b"another value");

    // Every node recovers from a snapshot, which contains the sessions.
    cluster.restart(leader).await;
    cluster.restart_all().await;
    assert_eq!(write(&cluster).await, first);
    assert_eq!(cluster.get("k").await, b"another value");
    assert_eq!(cluster.get("l").await, br#"["1"]"#);
}
