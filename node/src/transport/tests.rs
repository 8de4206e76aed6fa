//! Tests of both sides of a connection, on sockets of the loopback interface.

use std::net::SocketAddr;

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::wire::{HANDSHAKE_BYTES, Hello, handshake, read_handshake};
use super::*;
use crate::identity::Identity;
use crate::raft::{Body, Input, Membership, Message, NodeId, Term};
use crate::testing::{id, in_time, listen};
use crate::wal::{ClusterId, Folder, RealDisk};

const CLUSTER: ClusterId = ClusterId(7);

/// The identity of `n1`, which has no cluster id if its directory is new.
pub(super) fn identity(directory: &TempDir) -> Identity {
    let folder = Folder::new(RealDisk, directory.path());
    Identity::recover(id("n1"), folder, Membership::default(), "").expect("a disk that works").0
}

pub(super) fn message(term: u64) -> Message {
    Message { term: Term(term), body: Body::Outdated }
}

fn frame(term: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_frame(&mut bytes, &message(term));
    bytes
}

/// Waits until the other side closes the connection, and returns what it has sent.
async fn rest_of(mut stream: TcpStream) -> Vec<u8> {
    let mut rest = Vec::new();
    // A connection that is closed with unread bytes ends with a reset.
    let _ = in_time(stream.read_to_end(&mut rest)).await;
    rest
}

/// Starts the receiving side of `n1`.
async fn start_receiver(identity: Identity) -> (SocketAddr, mpsc::Receiver<Input>) {
    let ((listener, address), (messages, received)) = (listen().await, mpsc::channel(8));
    tokio::spawn(receive(listener, identity, messages));
    (address, received)
}

async fn connect(address: SocketAddr, from: &str, to: &str, frames: &[u8]) -> TcpStream {
    let hello = handshake(Hello { cluster: CLUSTER, from: id(from), to: id(to) });
    let mut stream = TcpStream::connect(address).await.expect("a node that accepts");
    stream.write_all(&[&hello, frames].concat()).await.expect("an open connection");
    stream
}

async fn next(received: &mut mpsc::Receiver<Input>) -> (NodeId, u64) {
    match in_time(received.recv()).await {
        Some(Input::Receive { from, message }) => (from, message.term.0),
        other => panic!("{other:?}"),
    }
}

/// Accepts a connection of `n1` to `n2`.
async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = in_time(listener.accept()).await.expect("a connection");
    let mut hello = [0; HANDSHAKE_BYTES];
    in_time(stream.read_exact(&mut hello)).await.expect("a handshake");
    assert_eq!(read_handshake(hello).ok(), Some(Hello { cluster: CLUSTER, from: id("n1"), to: id("n2") }));
    stream
}

#[tokio::test]
async fn newer_connection_replaces_only_that_of_the_same_peer() {
    let directory = TempDir::new().expect("a directory");
    let (address, mut received) = start_receiver(identity(&directory)).await;
    let older = connect(address, "n2", "n1", &frame(1)).await;
    assert_eq!(next(&mut received).await, (id("n2"), 1));
    let mut other = connect(address, "n3", "n1", &frame(2)).await;
    assert_eq!(next(&mut received).await, (id("n3"), 2));
    let _newer = connect(address, "n2", "n1", &frame(3)).await;
    assert_eq!(next(&mut received).await, (id("n2"), 3));
    assert_eq!(rest_of(older).await, b"");
    other.write_all(&frame(4)).await.expect("an open connection");
    assert_eq!(next(&mut received).await, (id("n3"), 4));
}

#[tokio::test]
async fn new_node_stores_the_cluster_id_of_the_first_handshake_that_is_meant_for_it() {
    let directory = TempDir::new().expect("a directory");
    let (address, mut received) = start_receiver(identity(&directory)).await;
    for (from, to) in [("n2", "n3"), ("n1", "n1")] {
        rest_of(connect(address, from, to, &frame(1)).await).await;
        assert_eq!(identity(&directory).cluster_id(), None, "from {from} to {to}");
    }
    let _stream = connect(address, "n2", "n1", &frame(2)).await;
    assert_eq!(next(&mut received).await, (id("n2"), 2));
    assert_eq!(identity(&directory).cluster_id(), Some(CLUSTER));
}

#[tokio::test]
async fn damaged_frame_ends_the_connection() {
    let directory = TempDir::new().expect("a directory");
    let (address, mut received) = start_receiver(identity(&directory)).await;
    let mut damaged = frame(2);
    damaged[wire::FRAME_HEADER_BYTES] ^= 1;
    rest_of(connect(address, "n2", "n1", &[frame(1), damaged, frame(3)].concat()).await).await;
    assert_eq!(next(&mut received).await, (id("n2"), 1));
    assert!(received.is_empty());
}

#[tokio::test]
async fn address_in_the_options_is_used_until_that_in_the_log_changes() {
    let directory = TempDir::new().expect("a directory");
    let identity = identity(&directory);
    identity.get_or_adopt(CLUSTER).expect("a disk that works");
    let (given, logged, moved) = (listen().await, listen().await, listen().await);
    let members = |address| Membership { addresses: [(id("n2"), address)].into(), ..Membership::default() };
    let mut peers = Peers::new(identity, vec![(id("n2"), given.1)], &members(logged.1));
    peers.connect_changed(&members(logged.1));
    let first = accept(&given.0).await;
    peers.send(id("n2"), message(1));
    peers.connect_changed(&members(moved.1));
    assert_eq!(rest_of(first).await, frame(1));
    accept(&moved.0).await;
}

#[tokio::test]
async fn messages_from_before_the_cluster_id_is_known_are_dropped() {
    let directory = TempDir::new().expect("a directory");
    let (identity, (listener, address)) = (identity(&directory), listen().await);
    let mut peers = Peers::new(identity.clone(), vec![(id("n2"), address)], &Membership::default());
    peers.send(id("n2"), message(1));
    identity.get_or_adopt(CLUSTER).expect("a disk that works");
    let mut stream = accept(&listener).await;
    peers.send(id("n2"), message(2));
    let mut first = vec![0; frame(2).len()];
    in_time(stream.read_exact(&mut first)).await.expect("a frame");
    assert_eq!(first, frame(2));
}
