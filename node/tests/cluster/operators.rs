//! Endpoints for operators: metrics, the log, and digests of the state.

use std::collections::BTreeMap;

use serde_json::Value;

use super::harness::{Cluster, eventually};

/// The samples of `GET /metrics`, after checking the Prometheus format.
async fn metrics(cluster: &Cluster, position: usize) -> BTreeMap<String, f64> {
    let response = cluster.request(position, "GET", "/metrics", b"").await;
    assert!(response.head.contains("content-type: text/plain; version=0.0.4"), "{}", response.head);
    let text = String::from_utf8(response.body).expect("text");
    let mut family = String::new();
    let mut samples = BTreeMap::new();
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# ") {
            family = rest.split(' ').nth(1).expect("a name").to_owned();
            continue;
        }
        let (name, value) = line.rsplit_once(' ').expect("a sample");
        assert!(name.starts_with(&family), "{name} is not of {family}");
        assert!(samples.insert(name.to_owned(), value.parse().expect("a number")).is_none(), "{name} twice");
    }
    samples
}

#[tokio::test]
async fn metrics_count_requests_and_entries() {
    let cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    let leader = cluster.leader().await;
    let before = metrics(&cluster, leader).await;
    cluster.put_numbers("k", 10).await;
    cluster.request(leader, "GET", "/kv/k?consistency=weak", b"").await;
    let after = metrics(&cluster, leader).await;
    let grown = |name: &str| after[name] - before[name];
    assert_eq!(grown("raft_http_answers_total{status=\"400\"}"), 1.0);
    assert!(grown("raft_proposals_total") >= 10.0);
    assert!(grown("raft_http_answers_total{status=\"200\"}") >= 10.0);
    assert!(grown("raft_commit_index") >= 10.0);
    assert!(grown("raft_log_sync_seconds_count") >= 1.0);
    assert_eq!(after["raft_log_sync_seconds_bucket{le=\"+Inf\"}"], after["raft_log_sync_seconds_count"]);
    assert_eq!((after["raft_keys"], after["raft_role{role=\"leader\"}"]), (1.0, 1.0));
    assert_eq!((after["raft_members{kind=\"voter\"}"], after["raft_watchers"]), (3.0, 0.0));
    let lags = after.keys().filter(|name| name.starts_with("raft_peer_lag_entries")).count();
    assert_eq!(lags, 2, "one for every follower");
    let follower = metrics(&cluster, (leader + 1) % 3).await;
    assert_eq!((follower["raft_role{role=\"leader\"}"], follower["raft_has_leader"]), (0.0, 1.0));
}

/// Waits until all nodes have the same applied index, and returns their digests.
async fn hashes(cluster: &Cluster) -> Vec<Value> {
    eventually("replication", async || {
        let mut hashes = Vec::new();
        for position in 0..cluster.nodes.len() {
            hashes.push(cluster.json(position, "/debug/hash").await);
        }
        hashes.iter().all(|hash| hash["applied"] == hashes[0]["applied"]).then_some(hashes)
    })
    .await
}

#[tokio::test]
async fn digests_are_equal_on_all_nodes_also_after_a_snapshot() {
    let mut cluster = Cluster::start(3).await;
    let session = cluster.ask("POST", "/sessions", "").await.json()["session"].as_u64().expect("a session");
    let path = format!("/txn?session={session}&sequence=1");
    cluster.ask("POST", &path, r#"{"then":[{"append":"l","value":"1"},{"read":"l"}]}"#).await;
    let leader = cluster.leader().await;
    let away = (leader + 1) % 3;
    cluster.kill(away).await;
    let last = cluster.json(leader, "/status").await["last_index"].as_u64().expect("an index");
    for number in 0..7 {
        cluster.put(&format!("k{number}"), &number.to_string()).await;
    }
    cluster.write_until_compacted("k0", last).await;
    cluster.restart(away).await;
    let first = hashes(&cluster).await;
    assert!(first.iter().all(|hash| *hash == first[0]), "{first:?}");
    cluster.put("k0", "other").await;
    let second = hashes(&cluster).await;
    assert!(second.iter().all(|hash| *hash == second[0]), "{second:?}");
    assert_ne!(first[0]["state_digest"], second[0]["state_digest"]);
}

#[tokio::test]
async fn log_entries_are_equal_on_all_nodes_and_can_be_requested_in_parts() {
    let cluster = Cluster::start(3).await;
    cluster.put_numbers("k", 20).await;
    hashes(&cluster).await;
    let log = cluster.json(0, "/debug/log?to=20").await;
    let entries = log["entries"].as_array().expect("entries");
    assert_eq!((entries.len(), &log["next"]), (20, &Value::Null));
    assert_eq!(entries[0]["kind"], "noop");
    assert!(entries.iter().any(|entry| entry["kind"] == "command" && entry["size_bytes"].as_u64() > Some(0)));
    for position in 1..3 {
        let other = cluster.json(position, "/debug/log?to=20").await;
        assert_eq!((&other["entries"], &other["next"]), (&log["entries"], &Value::Null));
    }
    let part = cluster.json(0, "/debug/log?from=5&to=6").await;
    assert_eq!(part["entries"], Value::from(&entries[4..6]));
}

#[tokio::test]
async fn response_with_log_entries_is_limited_in_size() {
    let cluster = Cluster::start(1).await;
    let large = "x".repeat(1 << 20);
    for _ in 0..10 {
        cluster.put("k", &large).await;
    }
    let log = cluster.json(0, "/debug/log").await;
    let shown = log["entries"].as_array().expect("entries").len() as u64;
    let next = log["next"].as_u64().expect("more");
    assert!(shown < 10 && next == shown + 1, "{shown} {next}");
    let rest = cluster.json(0, &format!("/debug/log?from={next}")).await;
    assert_eq!((rest["entries"][0]["index"].as_u64(), &rest["next"]), (Some(next), &Value::Null));
}
