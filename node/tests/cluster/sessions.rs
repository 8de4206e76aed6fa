//! Sessions: a repeated write is applied once, whichever node receives it.

use crate::harness::{Cluster, MANY};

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
