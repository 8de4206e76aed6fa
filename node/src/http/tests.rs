//! Tests of the limits, with a driver that does not reply by itself.

use std::net::SocketAddr;

use bytes::Bytes;
use serde_json::Value as Json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::*;
use crate::events::EventLog;
use crate::machine::{
    Action, Batch, Command, Expected, MAX_VALUE_BYTES, Machine, Proposal, Revision, Stored, Value,
};
use crate::raft::{Index, LogPosition, Response, Term};
use crate::server::metrics::Metrics;
use crate::server::{Operation, Reply, Request};
use crate::testing::{TIMEOUT, id, in_time, listen};

const SMALL: Limits = Limits {
    connections: 4,
    requests: 2,
    body_bytes: 64 << 10,
    listing_bytes: 64 << 10,
    watchers: 1,
    header_timeout: TIMEOUT,
    write_timeout: TIMEOUT,
};

struct Fixture {
    address: SocketAddr,
    /// The requests that reached the driver.
    requests: mpsc::Receiver<Request>,
    stopping: watch::Sender<bool>,
    server: JoinHandle<()>,
}

async fn start(limits: Limits) -> Fixture {
    let (listener, address) = listen().await;
    let (driver, requests) = mpsc::channel(16);
    let log = EventLog(id("n1"));
    let (stopping, is_stopping) = watch::channel(false);
    let service = Service::new(driver, Arc::new(Metrics::default()), log, limits);
    let server = tokio::spawn(serve(listener, service, is_stopping));
    Fixture { address, requests, stopping, server }
}

impl Fixture {
    async fn send(&self, head: &str, body: &[u8]) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.expect("a connection");
        let head = format!("{head} HTTP/1.1\r\nhost: test\r\ncontent-length: {}\r\n\r\n", body.len());
        stream.write_all(head.as_bytes()).await.expect("a socket that takes it");
        stream.write_all(body).await.expect("a socket that takes it");
        stream
    }

    /// Sends a request and waits until the driver has it.
    async fn open(&mut self, head: &str, body: &[u8]) -> (TcpStream, Request) {
        let stream = self.send(head, body).await;
        (stream, in_time(self.requests.recv()).await.expect("a running server"))
    }

    /// Sends a request until the limit allows it. Until then the response is this error.
    async fn retry(&mut self, head: &str, error: &str) -> Request {
        let retried = async {
            loop {
                let mut stream = self.send(head, b"").await;
                tokio::select! {
                    Some(request) = self.requests.recv() => return request,
                    found = read_error(&mut stream) => assert_eq!(found, error),
                }
            }
        };
        in_time(retried).await
    }

    async fn error_of(&self, head: &str, body: &[u8]) -> String {
        read_error(&mut self.send(head, body).await).await
    }
}

/// Status and identifier of an error, as in `429 overloaded`. Does not wait for the end of the connection.
async fn read_error(stream: &mut TcpStream) -> String {
    let mut text = String::new();
    let body = loop {
        if let Some(body) = text.split_once("\r\n\r\n").and_then(|(_, body)| body.parse::<Json>().ok()) {
            break body;
        }
        let mut buffer = [0; 4096];
        let read = in_time(stream.read(&mut buffer)).await.expect("a response");
        assert!(read > 0, "the connection ends after {text:?}");
        text.push_str(std::str::from_utf8(&buffer[..read]).expect("text"));
    };
    let status = text.split(' ').nth(1).expect("a status");
    format!("{status} {}", body["error"].as_str().expect("a word"))
}

#[tokio::test]
async fn concurrent_requests_are_limited_except_for_those_of_operators() {
    let mut fixture = start(SMALL).await;
    let (_first, one) = fixture.open("PUT /kv/a", b"1").await;
    let (_second, _two) = fixture.open("GET /kv/a", b"").await;
    assert_eq!(fixture.error_of("PUT /kv/b", b"1").await, "429 overloaded");
    let (_status, asked) = fixture.open("GET /status", b"").await;
    assert!(matches!(asked.operation, Operation::Status));
    drop(one);
    // The slot of the first request is released some time after its response.
    fixture.retry("PUT /kv/b", "429 overloaded").await;
}

#[tokio::test]
async fn outcome_is_unknown_only_if_a_change_has_reached_the_driver() {
    let mut fixture = start(Limits { connections: 8, ..SMALL }).await;
    for head in ["PUT /kv/a", "POST /members", "POST /leader", "GET /kv/a"] {
        let (mut stream, _) = fixture.open(head, b"").await;
        let error = if head.starts_with("GET") { "503 no-quorum" } else { "503 unknown-outcome" };
        assert_eq!(read_error(&mut stream).await, error, "{head}");
    }
    fixture.requests.close();
    assert_eq!(fixture.error_of("PUT /kv/a", b"").await, "421 not-leader");
}

#[tokio::test]
async fn total_size_of_bodies_is_limited() {
    let mut fixture = start(Limits { requests: 4, ..SMALL }).await;
    let (_first, _one) = fixture.open("PUT /kv/a", &vec![b'x'; 60 << 10]).await;
    assert_eq!(fixture.error_of("PUT /kv/b", &vec![b'x'; 8 << 10]).await, "429 overloaded");
    fixture.open("PUT /kv/b", b"small").await;
}

#[tokio::test]
async fn connection_over_the_limit_gets_an_error() {
    let mut fixture = start(SMALL).await;
    let mut open = Vec::new();
    for _ in 0..SMALL.connections {
        open.push(fixture.open("GET /status", b"").await);
    }
    assert_eq!(fixture.error_of("GET /status", b"").await, "429 too-many-connections");
}

/// A state larger than the buffers of two sockets.
fn large_state() -> Machine {
    let mut machine = Machine::default();
    for index in 1..=16 {
        let (key, value) = (index.to_string().into(), vec![b'x'; MAX_VALUE_BYTES].into());
        let command = Command::Put { key, expected: Expected::Anything, value };
        let action = Action::Write { in_session: None, command };
        let position = LogPosition { term: Term(1), index: Index(index) };
        machine.apply_proposal(position, Proposal { elapsed_ms: 0, action });
    }
    machine
}

#[tokio::test]
async fn unread_listings_count_towards_the_limit_until_the_client_disconnects() {
    let mut fixture = start(Limits { connections: 64, ..SMALL }).await;
    let machine = large_state();
    let mut list = async || {
        let (stream, request) = fixture.open("GET /kv?prefix=", b"").await;
        let (listing, revision) = (machine.data.keys.listing(&Bytes::new()), machine.data.revision);
        request.reply.send(Reply::Listing { listing, revision }).expect("a client that waits");
        stream
    };
    let mut unread = list().await;
    let mut begin = [0; 15];
    unread.read_exact(&mut begin).await.expect("a response");
    assert_eq!(&begin, b"HTTP/1.1 200 OK");
    assert_eq!(read_error(&mut list().await).await, "429 overloaded");
    drop(unread);
    let again = async {
        loop {
            let mut stream = list().await;
            stream.read_exact(&mut begin).await.expect("a response");
            if begin.ends_with(b"200 OK") {
                return;
            }
        }
    };
    in_time(again).await;
}

#[tokio::test]
async fn idle_connection_is_closed() {
    let mut fixture = start(Limits { header_timeout: Duration::from_millis(200), ..SMALL }).await;
    let mut open = Vec::new();
    for _ in 0..SMALL.connections {
        open.push(TcpStream::connect(fixture.address).await.expect("a connection"));
    }
    open[0].write_all(b"GET /status HTTP/1.1\r\nhost:").await.expect("a socket that takes it");
    for mut stream in open {
        in_time(stream.read_to_end(&mut Vec::new())).await.expect("an orderly end");
    }
    fixture.open("GET /status", b"").await;
}

#[tokio::test]
async fn connection_of_a_client_that_does_not_read_is_closed() {
    let mut fixture = start(Limits { write_timeout: Duration::from_millis(200), ..SMALL }).await;
    let (_reads_nothing, request) = fixture.open("GET /kv/a", b"").await;
    // More than the buffers of two sockets.
    let value = Value::Raw(vec![b'x'; 64 << 20].into());
    let found = Some(Stored::after(None, value, Revision(1)));
    request.reply.send(Reply::Value { found, revision: Revision(1) }).expect("a client that waits");
    fixture.stopping.send_replace(true);
    in_time(fixture.server).await.expect("no panic");
}

#[tokio::test]
async fn watchers_are_limited_until_a_client_disconnects() {
    let mut fixture = start(SMALL).await;
    let (mut watcher, request) = fixture.open("GET /watch?prefix=", b"").await;
    assert_eq!(fixture.error_of("GET /watch?key=k", b"").await, "429 too-many-watchers");
    let batch = Batch { changes: Vec::new(), next: Revision(8) };
    request.reply.send(Reply::Changes { batch, applied: Index(7) }).expect("a watcher that waits");
    let mut begin = vec![0; 64];
    watcher.read_exact(&mut begin).await.expect("a response");
    assert!(begin.starts_with(b"HTTP/1.1 200 OK"), "{begin:?}");
    assert_eq!(fixture.error_of("GET /watch?key=k", b"").await, "429 too-many-watchers");
    let _waiting = in_time(fixture.requests.recv()).await;
    drop(watcher);
    fixture.retry("GET /watch?prefix=", "429 too-many-watchers").await;
}

#[tokio::test]
async fn client_that_sends_its_whole_body_first_gets_the_error() {
    let fixture = start(SMALL).await;
    // More than the buffers of both sockets.
    let body = vec![b'x'; 16 << 20];
    assert_eq!(fixture.error_of("PUT /kv/k", &body).await, "413 value-too-large");
    assert_eq!(fixture.error_of("PUT /nowhere", &body).await, "404 no-such-path");
}

#[tokio::test]
async fn stopping_server_answers_pending_requests_and_accepts_no_connections() {
    let mut fixture = start(SMALL).await;
    let idle = TcpStream::connect(fixture.address).await.expect("a connection");
    let (mut asking, request) = fixture.open("GET /kv/a", b"").await;
    fixture.stopping.send_replace(true);
    let port_is_closed = async {
        while TcpStream::connect(fixture.address).await.is_ok() {
            tokio::task::yield_now().await;
        }
    };
    in_time(port_is_closed).await;
    assert!(!fixture.server.is_finished(), "a request is pending");
    request.reply.send(Reply::Core(Response::NoQuorum)).expect("a client that waits");
    let mut response = String::new();
    in_time(asking.read_to_string(&mut response)).await.expect("a response");
    assert!(response.starts_with("HTTP/1.1 503") && response.contains("no-quorum"), "{response}");
    in_time(fixture.server).await.expect("no panic");
    drop(idle);
}
