//! A cluster of real servers in one process, and an HTTP client for tests.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use node::server::{Listeners, serve};
use node::{NodeError, Options};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// The time limit for conditions that must become true.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const POLL: Duration = Duration::from_millis(10);

pub(crate) struct Node {
    pub(crate) options: Options,
    task: Option<JoinHandle<Result<(), NodeError>>>,
    stop: Option<oneshot::Sender<()>>,
}

impl Node {
    /// Keeps the directory of the cluster alive while the node runs, which may be longer than its test: a
    /// node that loses its directory ends the process with all tests.
    fn start(options: Options, listeners: Listeners, directory: Arc<TempDir>) -> Self {
        let (stop, stopped) = oneshot::channel();
        let stopped = async {
            if stopped.await.is_err() {
                // A dropped sender does not stop the node: `kill` aborts its task.
                std::future::pending::<()>().await;
            }
        };
        let served = serve(options.clone(), listeners, stopped);
        let task = tokio::spawn(async move {
            let _directory = directory;
            served.await
        });
        let task = Some(task);
        Self { options, task, stop: Some(stop) }
    }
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

    pub(crate) fn error(&self) -> (u16, String) {
        (self.status, self.json()["error"].as_str().expect("a word").to_owned())
    }
}

/// A free port of a loopback address that only this process uses. Outgoing connections use 127.0.0.1, so the
/// ports of a node are still free when it restarts.
pub(crate) fn any_port() -> SocketAddr {
    let [high, low] = u16::try_from(std::process::id() % 0xfe00).expect("a small number").to_be_bytes();
    (Ipv4Addr::new(127, 1 + high, low, 1), 0).into()
}

pub(crate) fn options(id: &str, data: PathBuf, cluster: BTreeMap<String, SocketAddr>) -> Options {
    Options {
        id: id.to_owned(),
        data,
        client: any_port(),
        peer: any_port(),
        cluster,
        cluster_token: String::new(),
        join: false,
        snapshot_entries: 100,
        heartbeat: Duration::from_millis(20),
        election: Duration::from_millis(150),
        trace: None,
        lease_reads: false,
        mutant: None,
    }
}

/// Starts a node that must fail, and returns the error.
pub(crate) async fn start_error(options: Options) -> String {
    let listeners = Listeners::bind(any_port(), any_port()).await.expect("free ports");
    serve(options, listeners, async {}).await.expect_err("a refusal").to_string()
}

impl Cluster {
    pub(crate) async fn start(count: usize) -> Self {
        Self::start_with(count, |_| {}).await
    }

    /// Starts a cluster with changed options.
    pub(crate) async fn start_with(count: usize, adapt: impl Fn(&mut Options)) -> Self {
        let directory = Arc::new(TempDir::new().expect("a directory"));
        let mut listeners = Vec::new();
        for _ in 0..count {
            listeners.push(Listeners::bind(any_port(), any_port()).await.expect("free ports"));
        }
        let name = |position: usize| format!("n{}", position + 1);
        let address = |listener: &Listeners| listener.peer_address;
        let cluster: BTreeMap<String, SocketAddr> = listeners
            .iter()
            .enumerate()
            .map(|(position, listener)| (name(position), address(listener)))
            .collect();
        let mut nodes = Vec::new();
        for (position, listeners) in listeners.into_iter().enumerate() {
            let data = directory.path().join(name(position));
            let mut options = options(&name(position), data, cluster.clone());
            options.client = listeners.client_address;
            options.peer = address(&listeners);
            adapt(&mut options);
            nodes.push(Node::start(options, listeners, directory.clone()));
        }
        Self { nodes, directory }
    }

    /// Starts one more node, which waits to be added; returns its position.
    pub(crate) async fn join(&mut self) -> usize {
        let listeners = Listeners::bind(any_port(), any_port()).await.expect("free ports");
        let first = &self.nodes[0].options;
        let position = self.nodes.len();
        let id = format!("n{}", position + 1);
        let peer = listeners.peer_address;
        let mut cluster = first.cluster.clone();
        cluster.insert(id.clone(), peer);
        let options = Options {
            data: first.data.with_file_name(&id),
            client: listeners.client_address,
            id,
            peer,
            cluster,
            join: true,
            ..first.clone()
        };
        self.nodes.push(Node::start(options, listeners, self.directory.clone()));
        position
    }

    /// Kills a node without a graceful stop.
    pub(crate) async fn kill(&mut self, position: usize) {
        let task = self.nodes[position].task.take().expect("a running node");
        task.abort();
        let _ = task.await;
    }

    /// Stops a node gracefully, as SIGTERM does.
    pub(crate) async fn stop(&mut self, position: usize) {
        let node = &mut self.nodes[position];
        node.stop.take().expect("a running node").send(()).expect("a running node");
        let task = node.task.take().expect("a running node");
        timeout(TIMEOUT, task).await.expect("an end").expect("no panic").expect("an orderly end");
    }

    pub(crate) async fn restart(&mut self, position: usize) {
        let options = self.nodes[position].options.clone();
        let listeners = Listeners::bind(options.client, options.peer).await.expect("its own ports");
        self.nodes[position] = Node::start(options, listeners, self.directory.clone());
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

    pub(crate) async fn request(
        &self,
        position: usize,
        method: &str,
        path: &str,
        body: &[u8],
    ) -> Option<Response> {
        request(self.nodes[position].options.client, method, path, body).await
    }

    /// Sends raw bytes and reads one response; `None` if there is none.
    pub(crate) async fn raw(&self, position: usize, bytes: &[u8]) -> Option<Response> {
        exchange(self.nodes[position].options.client, bytes).await
    }

    /// The JSON at this path of a running node.
    pub(crate) async fn json(&self, position: usize, path: &str) -> Value {
        self.request(position, "GET", path, b"").await.expect("a response").json()
    }

    pub(crate) async fn status(&self, position: usize) -> Value {
        self.json(position, "/status").await
    }

    /// Waits until a running node is the leader and has committed an entry of its term.
    pub(crate) async fn leader(&self) -> usize {
        eventually("a leader", async || {
            for position in (0..self.nodes.len()).filter(|&position| self.nodes[position].task.is_some()) {
                // Only a leader answers linearizable reads.
                let response = self.request(position, "GET", "/kv/no-such-key", b"").await;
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
    async fn ask_until(
        &self,
        method: &str,
        path: &str,
        body: &str,
        is_accepted: impl Fn(u16) -> bool,
    ) -> Response {
        eventually("a response", async || {
            let response = self.request(self.leader().await, method, path, body.as_bytes()).await;
            response.filter(|response| is_accepted(response.status))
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
            let response = self.request(position, "GET", &path, b"").await?;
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

async fn exchange(address: SocketAddr, bytes: &[u8]) -> Option<Response> {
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
