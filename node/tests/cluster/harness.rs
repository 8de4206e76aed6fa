//! A cluster of real servers in one process, and an HTTP client for tests.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use node::Options;
use node::server::{Listeners, serve};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// The time limit for conditions that must become true.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);
/// Enough writes for a snapshot.
pub(crate) const MANY: usize = 250;

pub(crate) struct Node {
    pub(crate) options: Options,
    /// While it runs: its task, and the signal that stops it.
    running: Option<(JoinHandle<()>, Arc<Notify>)>,
}

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    directory: Arc<TempDir>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

impl Response {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).expect("a JSON body")
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub(crate) fn error(&self) -> String {
        format!("{} {}", self.status, self.json()["error"].as_str().expect("a word"))
    }
}

/// A free port of a loopback address that only this process uses. Outgoing connections use 127.0.0.1, so the
/// ports of a node are still free when it restarts.
pub(crate) fn any_port() -> SocketAddr {
    let [high, low] = u16::try_from(std::process::id() % 0xfe00).expect("a small number").to_be_bytes();
    (Ipv4Addr::new(127, 1 + high, low, 1), 0).into()
}

pub(crate) async fn listen() -> Listeners {
    Listeners::bind(any_port(), any_port()).await.expect("free ports")
}

/// Starts a node that must fail, and returns the error.
pub(crate) async fn start_error(options: Options) -> String {
    serve(options, listen().await, async {}).await.expect_err("a refusal").to_string()
}

impl Cluster {
    pub(crate) async fn start(count: usize) -> Self {
        Self::start_with(count, |_| {}).await
    }

    /// Starts a cluster with changed options.
    pub(crate) async fn start_with(count: usize, adapt: impl Fn(&mut Options)) -> Self {
        let mut cluster =
            Self { nodes: Vec::new(), directory: Arc::new(TempDir::new().expect("a directory")) };
        let mut sockets = Vec::new();
        for number in 1..=count {
            sockets.push((format!("n{number}"), listen().await));
        }
        let addresses = sockets.iter().map(|(id, listeners)| (id.clone(), listeners.peer_address)).collect();
        let defaults = Options::single_node("", PathBuf::new(), any_port());
        let mut options = Options { cluster: addresses, snapshot_entries: 100, ..defaults };
        adapt(&mut options);
        sockets.into_iter().for_each(|(_, listeners)| cluster.add(options.clone(), listeners));
        cluster
    }

    /// Starts one more node, which waits to be added; returns its position.
    pub(crate) async fn join(&mut self) -> usize {
        self.add(Options { join: true, ..self.nodes[0].options.clone() }, listen().await);
        self.nodes.len() - 1
    }

    /// Starts a node with the next name, a directory of its own, and these sockets.
    fn add(&mut self, mut options: Options, listeners: Listeners) {
        options.id = format!("n{}", self.nodes.len() + 1);
        options.data = self.directory.path().join(&options.id);
        (options.client, options.peer) = (listeners.client_address, listeners.peer_address);
        options.cluster.insert(options.id.clone(), options.peer);
        self.nodes.push(self.spawn(options, listeners));
    }

    /// Keeps the directory of the cluster alive while the node runs, which may be longer than its test: a
    /// node that loses its directory ends the process with all tests.
    fn spawn(&self, options: Options, listeners: Listeners) -> Node {
        let (stop, directory) = (Arc::new(Notify::new()), self.directory.clone());
        let served = serve(options.clone(), listeners, stop.clone().notified_owned());
        let task = tokio::spawn(async move {
            let _directory = directory;
            served.await.expect("a node that starts");
        });
        Node { options, running: Some((task, stop)) }
    }

    /// Kills a node without a graceful stop.
    pub(crate) async fn kill(&mut self, position: usize) {
        let (task, _) = self.nodes[position].running.take().expect("a running node");
        task.abort();
        let _ = task.await;
    }

    /// Stops a node gracefully, as SIGTERM does.
    pub(crate) async fn stop(&mut self, position: usize) {
        let (task, stop) = self.nodes[position].running.take().expect("a running node");
        stop.notify_one();
        timeout(TIMEOUT, task).await.expect("an end").expect("an orderly end");
    }

    pub(crate) async fn restart(&mut self, position: usize) {
        let options = self.nodes[position].options.clone();
        let listeners = Listeners::bind(options.client, options.peer).await.expect("its own ports");
        self.nodes[position] = self.spawn(options, listeners);
    }

    /// Kills and restarts all nodes.
    pub(crate) async fn restart_all(&mut self) {
        for position in 0..self.nodes.len() {
            self.kill(position).await;
        }
        for position in 0..self.nodes.len() {
            self.restart(position).await;
        }
    }

    pub(crate) fn address(&self, position: usize) -> SocketAddr {
        self.nodes[position].options.client
    }

    /// Sends a request to a node that must respond.
    pub(crate) async fn request(&self, position: usize, method: &str, path: &str, body: &[u8]) -> Response {
        request(self.address(position), method, path, body).await.expect("a response")
    }

    /// The JSON at this path of a running node.
    pub(crate) async fn json(&self, position: usize, path: &str) -> Value {
        self.request(position, "GET", path, b"").await.json()
    }

    pub(crate) async fn status(&self, position: usize) -> Value {
        self.json(position, "/status").await
    }

    /// Waits until a running node is the leader and has committed an entry of its term.
    pub(crate) async fn leader(&self) -> usize {
        eventually("a leader", async || {
            for position in (0..self.nodes.len()).filter(|&position| self.nodes[position].running.is_some()) {
                // Only a leader answers linearizable reads.
                let response = request(self.address(position), "GET", "/kv/no-such-key", b"").await;
                if response.is_some_and(|response| response.status == 404) {
                    return Some(position);
                }
            }
            None
        })
        .await
    }

    /// Sends a request to the leader until the response is accepted. Only for requests that may be executed
    /// twice.
    async fn ask_until(&self, method: &str, path: &str, body: &str, accepts: fn(u16) -> bool) -> Response {
        eventually("a response", async || {
            let response = request(self.address(self.leader().await), method, path, body.as_bytes()).await;
            response.filter(|response| accepts(response.status))
        })
        .await
    }

    /// Sends a request until the outcome is certain.
    pub(crate) async fn ask(&self, method: &str, path: &str, body: &str) -> Response {
        self.ask_until(method, path, body, |status| ![421, 503].contains(&status)).await
    }

    pub(crate) async fn put(&self, key: &str, value: &str) {
        self.ask_until("PUT", &format!("/kv/{key}"), value, |status| status == 200).await;
    }

    /// Writes the numbers from 0 on, one after the other.
    pub(crate) async fn put_numbers(&self, key: &str, count: usize) {
        for number in 0..count {
            self.put(key, &number.to_string()).await;
        }
    }

    pub(crate) async fn get(&self, key: &str) -> Vec<u8> {
        self.ask_until("GET", &format!("/kv/{key}"), "", |status| status == 200).await.body
    }

    /// Writes numbers under `key` until the leader's log lacks the entry after `last`, and returns the last
    /// number.
    ///
    /// The number of writes cannot be fixed: for one election timeout, a leader retains the entries that a
    /// stopped node needs next.
    pub(crate) async fn write_until_compacted(&self, key: &str, last: u64) -> u64 {
        let mut number = 0;
        eventually("a compacted log", async || {
            number += 1;
            self.put(key, &number.to_string()).await;
            let status = self.status(self.leader().await).await;
            (status["snapshot_index"].as_u64() > Some(last)).then_some(number)
        })
        .await
    }

    /// Waits until a node has applied `value` under `key`.
    pub(crate) async fn wait_for_local(&self, position: usize, key: &str, value: &str) {
        let path = format!("/kv/{key}?consistency=local");
        eventually("replication", async || {
            let response = request(self.address(position), "GET", &path, b"").await?;
            (response.status == 200 && response.body == value.as_bytes()).then_some(())
        })
        .await;
    }
}

/// Waits until `attempt` has a result.
pub(crate) async fn eventually<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let attempts = async {
        loop {
            match attempt().await {
                Some(result) => return result,
                None => sleep(POLL).await,
            }
        }
    };
    timeout(TIMEOUT, attempts).await.unwrap_or_else(|_| panic!("timeout: {what}"))
}

/// Sends a request on a connection of its own.
pub(crate) async fn request(address: SocketAddr, method: &str, path: &str, body: &[u8]) -> Option<Response> {
    let head = format!("{method} {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n");
    let head = format!("{head}content-length: {}\r\n\r\n", body.len());
    exchange(address, &[head.as_bytes(), body].concat()).await
}

/// Sends raw bytes and reads one response; `None` if there is none.
pub(crate) async fn exchange(address: SocketAddr, bytes: &[u8]) -> Option<Response> {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await.ok()?;
        stream.write_all(bytes).await.ok()?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.ok()?;
        parse(&response)
    };
    timeout(TIMEOUT, exchange).await.expect("a response or the end of the connection")
}

fn parse(response: &[u8]) -> Option<Response> {
    let end = response.windows(4).position(|window| window == b"\r\n\r\n")?;
    let head = String::from_utf8(response[..end].to_vec()).expect("a textual head");
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some(Response { status, head, body: response[end + 4..].to_vec() })
}
