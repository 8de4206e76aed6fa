//! Watches: all changes in order, without gaps, on every node.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::harness::{Cluster, TIMEOUT};

struct Watch {
    stream: BufReader<TcpStream>,
    text: Vec<u8>,
}

impl Watch {
    async fn begin(cluster: &Cluster, position: usize, query: &str) -> Self {
        let mut stream = TcpStream::connect(cluster.address(position)).await.expect("a connection");
        let head = format!("GET /watch?{query} HTTP/1.1\r\nhost: test\r\n\r\n");
        stream.write_all(head.as_bytes()).await.expect("a socket that takes it");
        let mut watch = Self { stream: BufReader::new(stream), text: Vec::new() };
        let status = watch.header().await;
        assert_eq!(status, "HTTP/1.1 200 OK");
        while !watch.header().await.is_empty() {}
        watch
    }

    async fn header(&mut self) -> String {
        let mut line = String::new();
        let read = timeout(TIMEOUT, self.stream.read_line(&mut line)).await;
        read.expect("a line in time").expect("a line");
        line.trim_end().to_owned()
    }

    /// The next line; `None` at the end of the stream.
    async fn line(&mut self) -> Option<Value> {
        loop {
            if let Some(end) = self.text.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.text.drain(..=end).collect();
                return Some(serde_json::from_slice(&line).expect("a line of JSON"));
            }
            let length = usize::from_str_radix(&self.header().await, 16).expect("a chunk");
            let mut chunk = vec![0; length + 2];
            let read = timeout(TIMEOUT, self.stream.read_exact(&mut chunk)).await;
            read.expect("a chunk in time").expect("a chunk");
            if length == 0 {
                return None;
            }
            self.text.extend_from_slice(&chunk[..length]);
        }
    }

    /// The next change; progress lines are skipped.
    async fn revision(&mut self) -> (u64, Value) {
        loop {
            let line = self.line().await.expect("a line");
            if let Some(revision) = line["revision"].as_u64() {
                return (revision, line["changes"].clone());
            }
            assert!(line["progress"].is_u64(), "{line}");
        }
    }

    async fn progress(&mut self) -> u64 {
        self.line().await.expect("a line")["progress"].as_u64().expect("progress")
    }
}

#[tokio::test]
async fn all_nodes_send_all_changes_in_the_same_order() {
    let cluster = Cluster::start(3).await;
    cluster.put("a/before", "0").await;
    let mut watch = Vec::new();
    for position in 0..3 {
        cluster.wait_for_local(position, "a/before", "0").await;
        watch.push(Watch::begin(&cluster, position, "prefix=a%2F").await);
    }
    for watch in &mut watch {
        assert!(watch.progress().await > 0, "the first line has the start revision");
    }
    cluster.put("a/1", "x").await;
    cluster.put("b", "not selected").await;
    let body = r#"{"then":[{"append":"a/l","value":"1"},{"delete":"a/1"},{"put":"c","value":"1"}]}"#;
    cluster.ask("POST", "/txn", body).await;
    cluster.ask("PUT", "/kv/a/1?expect=nothing", "mismatch").await;
    cluster.put("a/2", "y").await;

    let mut sent = Vec::new();
    for watch in &mut watch {
        sent.push([watch.revision().await, watch.revision().await, watch.revision().await]);
    }
    let [(one, first), (two, second), (three, third)] = sent[0].clone();
    assert!(one < two && two < three);
    assert_eq!(first, json!([{ "put": "a%2F1", "value": "x", "created": one, "version": 1 }]));
    let appended = json!({ "append": "a%2Fl", "value": "1", "created": two, "version": 1 });
    let deleted = json!({ "delete": "a%2F1", "created": one, "version": 1 });
    assert_eq!(second, json!([appended, deleted]));
    assert_eq!(third, json!([{ "put": "a%2F2", "value": "y", "created": three, "version": 1 }]));
    assert!(sent.iter().all(|same| *same == sent[0]), "{sent:?}");

    // A later watch from a revision gets the changes since then.
    let mut late = Watch::begin(&cluster, 1, &format!("prefix=a/&from={}", one + 1)).await;
    assert!(late.progress().await < two);
    assert_eq!([late.revision().await, late.revision().await], [(two, second), (three, third)]);
}

#[tokio::test]
async fn watch_under_load_has_no_missing_and_no_repeated_changes() {
    let cluster = Cluster::start(3).await;
    cluster.put("k", "-1").await;
    let follower = (cluster.leader().await + 1) % 3;
    cluster.wait_for_local(follower, "k", "-1").await;
    let mut watch = Watch::begin(&cluster, follower, "key=k").await;
    let writing = cluster.put_numbers("k", 300);
    let reading = async {
        let mut seen: Vec<(u64, i64)> = Vec::new();
        while seen.last().is_none_or(|last| last.1 < 299) {
            let (revision, changes) = watch.revision().await;
            let value = changes[0]["value"].as_str().expect("a value").parse().expect("a number");
            seen.push((revision, value));
        }
        seen
    };
    let ((), seen) = tokio::join!(writing, reading);
    assert!(seen.windows(2).all(|pair| pair[0].0 < pair[1].0), "revisions ascend: {seen:?}");
    // A write whose response was lost in an election is repeated by this client and gets another revision.
    let mut values: Vec<i64> = seen.iter().map(|(_, value)| *value).collect();
    assert!(values.is_sorted(), "{values:?}");
    values.dedup();
    assert_eq!(values, (0..300).collect::<Vec<_>>());
}

#[tokio::test]
async fn watch_from_a_dropped_revision_reports_the_oldest_available_one() {
    let mut cluster = Cluster::start(1).await;
    let first = cluster.ask("PUT", "/kv/k", "1").await.json()["revision"].as_u64().expect("a revision");
    cluster.put_numbers("k", 150).await;
    Watch::begin(&cluster, 0, &format!("key=k&from={first}")).await;
    cluster.restart_all().await;
    cluster.leader().await;
    let refused = cluster.ask("GET", &format!("/watch?key=k&from={first}"), "").await;
    assert_eq!(refused.error(), "410 compacted");
    let oldest = refused.json()["oldest"].as_u64().expect("a revision");
    assert!(oldest > 100, "there was a snapshot: {oldest}");
    let mut watch = Watch::begin(&cluster, 0, &format!("key=k&from={oldest}")).await;
    assert_eq!(watch.revision().await.0, oldest);
}

#[tokio::test]
async fn slow_watch_ends_with_a_last_line() {
    let cluster = Cluster::start(1).await;
    cluster.put("k", "first").await;
    let mut watch = Watch::begin(&cluster, 0, "key=k").await;
    watch.progress().await;
    let large = "x".repeat(1 << 20);
    // More than the history and the socket buffers hold.
    for _ in 0..90 {
        cluster.put("k", &large).await;
    }
    let mut last = 0;
    let oldest = loop {
        let line = watch.line().await.expect("a last line");
        match line["revision"].as_u64() {
            Some(revision) => last = revision,
            None if line["end"] == "compacted" => break line["oldest"].as_u64().expect("a revision"),
            None => assert!(line["progress"].is_u64(), "{line}"),
        }
    };
    assert!(oldest > last + 1, "no changes were dropped: {last}, {oldest}");
    assert_eq!(watch.line().await, None);
}

#[tokio::test]
async fn watch_from_a_revision_before_an_installed_snapshot_is_rejected() {
    let mut cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    let behind = (cluster.leader().await + 1) % 3;
    cluster.wait_for_local(behind, "k", "1").await;
    let revision = cluster.status(behind).await["revision"].as_u64().expect("one");
    cluster.kill(behind).await;
    let last = cluster.write_until_compacted("k", revision).await;
    cluster.restart(behind).await;
    cluster.wait_for_local(behind, "k", &last.to_string()).await;
    let path = format!("/watch?key=k&from={}", revision + 1);
    let refused = cluster.request(behind, "GET", &path, b"").await;
    assert_eq!(refused.error(), "410 compacted");
}

#[tokio::test]
async fn watch_from_a_future_revision_waits_for_it() {
    let cluster = Cluster::start(1).await;
    let now = cluster.ask("PUT", "/kv/k", "1").await.json()["revision"].as_u64().expect("a revision");
    let mut watch = Watch::begin(&cluster, 0, &format!("key=k&from={}", now + 3)).await;
    assert_eq!(watch.progress().await, now);
    cluster.put_numbers("k", 4).await;
    assert_eq!(watch.revision().await.0, now + 3);
    assert_eq!(watch.revision().await.0, now + 4);
}
