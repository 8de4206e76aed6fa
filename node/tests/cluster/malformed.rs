//! Malformed input from clients and peers, and data directories of other nodes: a healthy node continues and
//! loses no data.
//!
//! Peers are not authenticated, so a well-formed message of an alleged member is accepted. These tests send
//! only malformed messages.

use std::fs;
use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Duration, timeout};

use super::harness::{Cluster, start_error};

const CASES: usize = 200;
/// How long to wait for a response or the end of the connection.
const RESPONSE_WAIT: Duration = Duration::from_millis(20);

/// Sends bytes, waits briefly for a response, and disconnects.
async fn send_bytes(address: std::net::SocketAddr, bytes: &[u8]) {
    let mut stream = TcpStream::connect(address).await.expect("a node that accepts");
    // The node may close the connection at any time.
    let _ = stream.write_all(bytes).await;
    let _ = timeout(RESPONSE_WAIT, stream.read_to_end(&mut Vec::new())).await;
}

async fn send_all(address: std::net::SocketAddr, cases: impl Strategy<Value = Vec<u8>>) {
    let mut runner = TestRunner::deterministic();
    for _ in 0..CASES {
        send_bytes(address, &cases.new_tree(&mut runner).expect("a case").current()).await;
    }
}

/// Valid requests with some bytes changed or cut off.
fn corrupted_requests() -> impl Strategy<Value = Vec<u8>> {
    let whole = prop_oneof![
        Just("PUT /kv/k?expect=1&session=1&sequence=1 HTTP/1.1\r\nhost: t\r\ncontent-length: 3\r\n\r\nabc"),
        Just("GET /kv/k?consistency=local HTTP/1.1\r\nhost: t\r\n\r\n"),
        Just("GET /kv?prefix=%20 HTTP/1.1\r\nhost: t\r\nconnection: close\r\n\r\n"),
        Just("GET /watch?prefix=a&from=1 HTTP/1.1\r\nhost: t\r\n\r\n"),
        Just("GET /debug/log?from=1&to=3 HTTP/1.1\r\nhost: t\r\n\r\n"),
        Just("POST /txn HTTP/1.1\r\nhost: t\r\ncontent-length: 24\r\n\r\n{\"then\":[{\"read\":\"k%20\"}]}"),
        Just("POST /txn HTTP/1.1\r\nhost: t\r\ntransfer-encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"),
        Just("DELETE /kv/k HTTP/1.1\r\nhost: t\r\ncontent-length: 99999999999\r\n\r\n"),
    ];
    let change = (any::<prop::sample::Index>(), any::<u8>());
    (whole, vec(change, 0..4), any::<prop::sample::Index>(), any::<bool>()).prop_map(
        |(whole, changes, cut, is_cut)| {
            let mut bytes = whole.as_bytes().to_vec();
            for (at, byte) in changes {
                let at = at.index(bytes.len());
                bytes[at] = byte;
            }
            if is_cut {
                bytes.truncate(cut.index(bytes.len()));
            }
            bytes
        },
    )
}

/// Checks that no data is lost, with keys that the requests above do not use.
async fn check_data(cluster: &Cluster) {
    assert_eq!(cluster.get("kept").await, b"v");
    cluster.put("more", "w").await;
    assert_eq!(cluster.get("more").await, b"w");
}

#[tokio::test]
async fn malformed_requests_are_rejected_without_harm() {
    let cluster = Cluster::start(1).await;
    cluster.put("kept", "v").await;
    let client = cluster.address(0);
    send_all(client, vec(any::<u8>(), 0..256)).await;
    send_all(client, corrupted_requests()).await;
    send_bytes(client, &b"GET /kv/k HTTP/1.1\r\nx: y\r\n".repeat(50_000)).await;
    send_bytes(client, format!("GET /kv/{} HTTP/1.1\r\n\r\n", "k".repeat(500_000)).as_bytes()).await;
    send_bytes(client, format!("PUT /kv/k HTTP/1.1\r\nx: {}\r\n\r\n", "y".repeat(900_000)).as_bytes()).await;
    for body in [&b"{\"then\":"[..], b"\xff\xfe", &b"[".repeat(100_000)] {
        let response = cluster.request(0, "POST", "/txn", body).await;
        assert_eq!(response.error(), "400 bad-request");
    }
    check_data(&cluster).await;
}

const MAGIC: u32 = 0x5241_4654;
const VERSION: u32 = 5;
/// The codes of message types begin at 1 and end before this one.
const FIRST_UNKNOWN_CODE: u8 = 17;

fn name(text: &str) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..text.len()].copy_from_slice(text.as_bytes());
    bytes
}

/// The cluster id of a node.
async fn identity(cluster: &Cluster, position: usize) -> u64 {
    let status = cluster.status(position).await;
    u64::from_str_radix(status["cluster"].as_str().expect("a member"), 16).expect("a number")
}

fn handshake(magic: u32, version: u32, cluster: u64, from: &str, to: &str) -> Vec<u8> {
    let words = [magic.to_le_bytes(), version.to_le_bytes()].concat();
    let bytes = [&words[..], &cluster.to_le_bytes(), &name(from), &name(to)].concat();
    let checksum = crc32fast::hash(&bytes).to_le_bytes();
    [&bytes[..], &checksum].concat()
}

/// A frame with a valid checksum around any bytes.
fn frame(body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).expect("a short body").to_le_bytes();
    [&length[..], &crc32fast::hash(body).to_le_bytes(), body].concat()
}

#[tokio::test]
async fn malformed_peer_messages_are_rejected_without_harm() {
    let cluster = Cluster::start(3).await;
    cluster.put("kept", "v").await;
    let leader = cluster.leader().await;
    let (me, peer) = (cluster.nodes[leader].options.id.clone(), cluster.nodes[leader].options.peer);
    let other = cluster.nodes[(leader + 1) % 3].options.id.clone();
    let own = identity(&cluster, leader).await;
    let known = handshake(MAGIC, VERSION, own, &other, &me);
    for wrong in [
        handshake(MAGIC + 1, VERSION, own, &other, &me),
        handshake(MAGIC, VERSION + 1, own, &other, &me),
        handshake(MAGIC, VERSION - 1, own, &other, &me),
        handshake(MAGIC, VERSION, own, &other, "n9"),
        handshake(MAGIC, VERSION, own, &me, &me),
        handshake(MAGIC, VERSION, own, "", &me),
        handshake(MAGIC, VERSION, own, "a b", &me),
        handshake(MAGIC, VERSION, own ^ 1, &other, &me),
        known[..known.len() - 1].to_vec(),
        [&known[..], &u32::MAX.to_le_bytes(), &[0; 8]].concat(),
        [&known[..], &frame(&[])[..7]].concat(),
    ] {
        send_bytes(peer, &wrong).await;
    }
    send_all(peer, vec(any::<u8>(), 0..128)).await;
    let after_handshake = |bytes: Vec<u8>| [&known[..], &bytes[..]].concat();
    send_all(peer, vec(any::<u8>(), 0..256).prop_map(after_handshake)).await;
    // Valid checksums around unknown message types.
    let unknown = (any::<u64>(), FIRST_UNKNOWN_CODE..=u8::MAX, vec(any::<u8>(), 0..128));
    let unknown = unknown.prop_map(|(term, kind, rest)| {
        let body = [&term.to_le_bytes()[..], &[kind], &rest].concat();
        [&known[..], &frame(&body)].concat()
    });
    send_all(peer, unknown).await;
    check_data(&cluster).await;
}

#[tokio::test]
async fn peer_of_another_cluster_is_rejected_with_the_cluster_id() {
    let cluster = Cluster::start(3).await;
    cluster.put("kept", "v").await;
    let own = identity(&cluster, 0).await;
    assert_eq!((identity(&cluster, 1).await, identity(&cluster, 2).await), (own, own));
    let mut stream = TcpStream::connect(cluster.nodes[0].options.peer).await.expect("a node that accepts");
    let hello = handshake(MAGIC, VERSION, own ^ 1, "n2", "n1");
    stream.write_all(&hello).await.expect("a node that listens");
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.expect("a refusal");
    assert_eq!(response, own.to_le_bytes());
}

/// Both clusters have the same node names and similar logs, and differ only by their tokens.
#[tokio::test]
async fn node_with_a_directory_of_another_cluster_does_not_count() {
    let mut cluster = Cluster::start(3).await;
    let mut other = Cluster::start_with(3, |options| options.cluster_token = "other".to_owned()).await;
    cluster.put("kept", "v").await;
    other.put("other", "w").await;
    let leader = cluster.leader().await;
    let (foreign, third) = ((leader + 1) % 3, (leader + 2) % 3);
    other.stop(foreign).await;
    cluster.stop(foreign).await;
    let right = cluster.nodes[foreign].options.data.clone();
    cluster.nodes[foreign].options.data = other.nodes[foreign].options.data.clone();
    cluster.restart(foreign).await;
    cluster.put("kept", "v").await;

    cluster.stop(third).await;
    for position in [leader, foreign] {
        let response = cluster.request(position, "PUT", "/kv/more", b"x").await;
        assert_ne!(response.status, 200, "{response:?}");
    }
    assert_eq!(identity(&cluster, foreign).await, identity(&other, leader).await);

    cluster.stop(foreign).await;
    cluster.nodes[foreign].options.data = right;
    cluster.restart(foreign).await;
    check_data(&cluster).await;
}

#[tokio::test]
async fn second_process_on_a_directory_is_rejected_without_harm_to_the_first() {
    let cluster = Cluster::start(1).await;
    cluster.put("kept", "v").await;
    let reason = start_error(cluster.nodes[0].options.clone()).await;
    assert!(reason.contains("locked by another process"), "{reason}");
    check_data(&cluster).await;
}

/// Changes the version in the header of a file, and the checksum that covers it.
fn forge_version(path: &Path, version: u32, checked: usize) {
    let mut bytes = fs::read(path).expect("a file");
    bytes[8..12].copy_from_slice(&version.to_le_bytes());
    let checksum = crc32fast::hash(&bytes[..checked]).to_le_bytes();
    bytes[checked..checked + 4].copy_from_slice(&checksum);
    fs::write(path, bytes).expect("a file that can be written");
}

fn file_with(directory: &Path, suffix: &str) -> std::path::PathBuf {
    let files = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    files.filter(|path| path.to_string_lossy().ends_with(suffix)).max().expect("a file of this kind")
}

#[tokio::test]
async fn directory_of_another_version_is_rejected_and_not_changed() {
    let mut cluster = Cluster::start(1).await;
    cluster.put("kept", "v").await;
    cluster.put_numbers("k", 250).await;
    cluster.stop(0).await;
    let directory = cluster.nodes[0].options.data.clone();

    let snapshot = file_with(&directory, ".snapshot");
    let length = fs::metadata(&snapshot).expect("a file").len() as usize;
    // The checksum of a segment header covers magic, version, sequence number and node name.
    let segment = (file_with(&directory, ".wal"), 8 + 4 + 8 + 16, 5);
    for (path, checked, version) in [(snapshot, length - 4, 3), segment] {
        forge_version(&path, 2, checked);
        let reason =
            format!("has format version 2, this server reads version {version}; use a matching server");
        assert_eq!(
            start_error(cluster.nodes[0].options.clone()).await,
            format!("{} {reason}", path.display())
        );
        forge_version(&path, version, checked);
    }
    cluster.restart(0).await;
    check_data(&cluster).await;
}
