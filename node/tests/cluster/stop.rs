//! Graceful stop: the leadership is transferred, pending requests are answered, and no data is lost.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;

use tokio::sync::watch;

use super::harness::{Cluster, eventually, request};

#[tokio::test]
async fn stopping_leader_transfers_its_leadership() {
    let mut cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    let old = cluster.leader().await;
    let term = cluster.status(old).await["term"].as_u64();
    cluster.stop(old).await;
    let mut latest = None;
    for position in (0..3).filter(|position| *position != old) {
        latest = latest.max(cluster.status(position).await["term"].as_u64());
    }
    assert!(latest > term, "the next election started before the stop: {term:?}, {latest:?}");
    assert_eq!(cluster.get("k").await, b"1");
    cluster.restart(old).await;
    cluster.put("k", "2").await;
    cluster.wait_for_local(old, "k", "2").await;
}

/// Writes one key after the other until the node stops responding, and reports the acknowledged ones.
async fn write_until_the_end(address: SocketAddr, acknowledged: watch::Sender<Vec<u64>>) {
    for number in 0.. {
        let Some(response) = request(address, "PUT", &format!("/kv/w{number}"), b"x").await else { break };
        if response.status == 200 {
            acknowledged.send_modify(|numbers| numbers.push(number));
        }
    }
}

#[tokio::test]
async fn writes_acknowledged_by_a_stopping_node_survive() {
    let mut cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    let old = cluster.leader().await;
    let (sender, mut acknowledged) = watch::channel(Vec::new());
    let writing = tokio::spawn(write_until_the_end(cluster.address(old), sender));
    acknowledged.wait_for(|numbers| numbers.len() >= 20).await.expect("a writer");
    cluster.stop(old).await;
    writing.await.expect("no panic");
    let numbers = acknowledged.borrow().clone();
    for number in numbers {
        assert_eq!(cluster.get(&format!("w{number}")).await, b"x");
    }
}

#[tokio::test]
async fn single_node_and_follower_stop_at_once() {
    let mut cluster = Cluster::start(3).await;
    cluster.put("k", "1").await;
    let leader = cluster.leader().await;
    cluster.stop((leader + 1) % 3).await;
    cluster.put("k", "2").await;
    let mut alone = Cluster::start(1).await;
    alone.put("k", "1").await;
    alone.stop(0).await;
    alone.restart(0).await;
    assert_eq!(alone.get("k").await, b"1");
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    let name = |entry: std::io::Result<fs::DirEntry>| entry.expect("an entry").file_name();
    let mut names: Vec<_> = entries.map(|entry| name(entry).into_string().expect("a name")).collect();
    names.sort();
    names
}

/// Another process may use the directory as soon as it gets the lock.
#[tokio::test]
async fn stopped_node_does_not_change_its_directory_after_unlocking_it() {
    let mut cluster = Cluster::start_with(1, |options| options.snapshot_entries = 1).await;
    let value = "x".repeat(1 << 20);
    for number in 0..32 {
        cluster.put(&format!("k{number}"), &value).await;
    }
    let directory = cluster.nodes[0].options.data.clone();
    let next = directory.clone();
    let next = std::thread::spawn(move || {
        let lock = File::options().write(true).open(next.join("LOCK")).expect("a lock");
        lock.lock().expect("the end of the other process");
        names(&next)
    });
    eventually("a snapshot that is being stored", async || {
        cluster.put("k", "1").await;
        names(&directory).iter().any(|name| name.ends_with(".snapshot.tmp")).then_some(())
    })
    .await;
    cluster.stop(0).await;
    assert_eq!(next.join().expect("no panic"), names(&directory));
}
