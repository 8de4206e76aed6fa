//! Sessions: a repeated write is applied once, whichever node receives it.

use crate::harness::{Cluster, MANY};

async fn register(cluster: &Cluster) -> u64 {
    cluster.ask("POST", "/sessions", "").await.json()["session"].as_u64().expect("a number")
}

#[tokio::test]
async fn write_repeated_at_the_next_leader_returns_its_first_result() {
    let mut cluster = Cluster::start(3).await;
    let session = register(&cluster).await;
    let path = format!("/kv/k?session={session}&sequence=1&expect_absent=true");
    let first = cluster.ask("PUT", &path, "mine").await;
    assert_eq!((first.status, first.json()["matched"].as_bool()), (200, Some(true)));
    cluster.put("k", "another value").await;
    cluster.put_numbers("other", MANY).await;

    let leader = cluster.leader().await;
    cluster.kill(leader).await;
    assert_eq!(cluster.ask("PUT", &path, "mine").await.json(), first.json());
    assert_eq!(cluster.get("k").await, b"another value");

    // Every node recovers from a snapshot, which contains the sessions.
    cluster.restart(leader).await;
    cluster.restart_all().await;
    assert_eq!(cluster.ask("PUT", &path, "mine").await.json(), first.json());
    assert_eq!(cluster.get("k").await, b"another value");
}

#[tokio::test]
async fn repeated_transaction_returns_its_first_result() {
    let mut cluster = Cluster::start(3).await;
    let session = register(&cluster).await;
    let path = format!("/txn?session={session}&sequence=1");
    let body = r#"{"then":[{"append":"l","value":"1"},{"read":"l"},{"read":"k"}]}"#;
    let first = cluster.ask("POST", &path, body).await;
    assert_eq!((first.status, first.json()["results"][1]["list"][0].as_str()), (200, Some("1")));
    cluster.put("k", "later").await;
    let leader = cluster.leader().await;
    cluster.kill(leader).await;
    assert_eq!(cluster.ask("POST", &path, body).await.json(), first.json());
    assert_eq!(cluster.get("l").await, br#"["1"]"#);
}
