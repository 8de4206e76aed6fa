//! A network of messages, for programs that talk over their standard input and output as in the protocol of Maelstrom: each
//! line is a JSON object with `src`, `dest` and `body`.
//!
//! The router reads the output of every node and writes each message, its body unchanged, to the input of its
//! destination: a node, a client, or a simulated [`Service`]. It applies the [`Rule`](super::Rule) of the
//! link, as a switch does to packets. Clients reach a node at a port of its own, with the same lines.
//!
//! Guarantees: held messages are lost, also those in flight. Before a node has answered `init`, it gets only
//! answers of services. A slow or stopped program does not delay others; what does not fit into its queue is lost. A line that is no
//! message is reported.
//!
//! Services and clients are never cut off from the nodes by rules between nodes. The router does not look into the messages between
//! nodes, and does not know what programs do.

mod journal;
mod memory;
mod network;
mod node;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use history::{Nanos, NodeId};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::Links;
use super::series::Receiver;
use super::table::Table;
use crate::EventSink;
use crate::links::Link;
use crate::process::Processes;

pub(super) use network::Network;
pub use network::{Distribution, Latency};

/// The most answers that wait for a client to read them.
const QUEUE_ANSWERS: usize = 64;
/// Maelstrom's code for an error after which the request certainly had no effect: there is no such node.
const NODE_NOT_FOUND: u64 = 1;

/// Answers the body of a request of a node, without `in_reply_to`; `None` when there is no answer.
pub type Service = Box<dyn FnMut(&NodeId, &Map<String, Value>) -> Option<Map<String, Value>> + Send>;

/// What a router is started with.
pub struct Messaging {
    /// The seed of latencies, and of faults of single messages.
    pub seed: u64,
    /// The latency without faults. Clients have none.
    pub latency: Latency,
    /// The services by name.
    pub services: BTreeMap<String, Service>,
    /// The body of a request that each node gets when it has answered `init`, if there is one.
    pub greeting: Option<Value>,
    /// The file in which all messages are recorded.
    pub journal: PathBuf,
}

/// What travels between two hosts.
#[derive(Debug, Clone)]
enum Parcel {
    /// A line of a program with its end, and the time at which it was read.
    Line(Nanos, Vec<u8>),
    /// A probe with its number, which no program sees.
    Probe(Receiver, usize),
}

impl Parcel {
    fn is_probe(&self) -> bool {
        matches!(self, Self::Probe(..))
    }

    /// The bytes that count as traffic.
    fn bytes(&self) -> usize {
        if let Self::Line(_, line) = self { line.len() } else { 0 }
    }
}

impl Links {
    /// Links with a router between nodes that talk over their standard input and output, which must not have been started.
    /// Mistakes of their programs are recorded in `sink`.
    ///
    /// # Errors
    /// When the journal or `NETLINK_SOCK_DIAG` cannot be used.
    pub fn routed(
        processes: &Processes,
        nodes: &[NodeId],
        messaging: Messaging,
        sink: EventSink,
    ) -> io::Result<Self> {
        let (table, (delayed, delays)) = (Table::default(), mpsc::unbounded_channel());
        let network = Arc::new(Network::new(nodes, messaging, &table, delayed, sink)?);
        let links = Self::with(processes.registry().clone(), table, None, Some(Arc::clone(&network)))?;
        links.spawn(network::deliver_when_due(Arc::clone(&network), delays));
        links.spawn(node::serve_all(network, processes.pipes()));
        links.exclude_nodes();
        Ok(links)
    }

    /// Opens the port at which the router takes the requests of clients to a node.
    pub async fn listen_messages(&self, at: SocketAddr, node: &NodeId) -> io::Result<()> {
        let (network, node) = (self.0.router.clone().ok_or(io::ErrorKind::Unsupported)?, node.clone());
        let serve = move |stream| serve_client(Arc::clone(&network), node.clone(), stream);
        self.serve_each(at, serve).await.map(drop)
    }

    /// Whether the program of a node has answered its first messages; `None` without a router.
    pub fn has_started(&self, node: &NodeId) -> Option<bool> {
        self.0.router.as_ref().map(|router| router.node(node).is_some_and(node::Node::has_started))
    }

    /// Which first message the program of a node has not answered, and what it wrote instead; `None` if there is no such message.
    pub fn missing_answer(&self, node: &NodeId) -> Option<String> {
        self.0.router.as_ref()?.node(node)?.missing_answer()
    }

    /// Whether a node has sent a request to a service of the router.
    pub fn has_used_services(&self) -> bool {
        self.message_counts().is_some_and(|[_, with_services]| with_services > 0)
    }

    /// The number of messages between nodes, and of those with services; `None` without a router.
    pub fn message_counts(&self) -> Option<[u64; 2]> {
        Some(self.0.router.as_ref()?.counts.each_ref().map(|count| count.load(Ordering::Relaxed)))
    }

    /// The first line by which a program broke the protocol of the router, in a sentence.
    pub fn first_mistake(&self) -> Option<String> {
        self.0.router.as_ref()?.mistakes.lock().first().map(|mistake| mistake.sentence.clone())
    }
}

impl Network {
    pub(super) fn send_probe(&self, link: &Link, receiver: &Receiver, number: usize) {
        if let [Some(from), Some(to)] =
            [&link.source, &link.destination].map(|end| self.index(&end.node()?.0))
        {
            self.forward(from, to, Parcel::Probe(receiver.clone(), number));
        }
    }
}

/// A message as a line.
fn line(from: &str, to: &str, body: &Value) -> Vec<u8> {
    // The fields have Maelstrom's order.
    let message = format!(r#"{{"src":{},"dest":{},"body":{body}}}"#, json!(from), json!(to));
    format!("{message}\n").into_bytes()
}

#[derive(Deserialize)]
struct Request<'a> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    body: RequestBody,
}

#[derive(Deserialize)]
struct RequestBody {
    msg_id: Value,
}

/// Serves a client that has connected to a node, until one of them ends. Each connection has one client, whose name is that in its
/// requests.
async fn serve_client(network: Arc<Network>, node: NodeId, stream: TcpStream) {
    let (reader, mut writer) = stream.into_split();
    let (answers, mut answered) = mpsc::channel(QUEUE_ANSWERS);
    let own = answers.downgrade();
    let (mut requests, mut request, mut answers) = (BufReader::new(reader), Vec::new(), Some(answers));
    let mut name = None;
    loop {
        let answer = tokio::select! {
            // What was read before another branch was faster stays in the buffer.
            read = requests.read_until(b'\n', &mut request) => {
                if !matches!(read, Ok(1..)) {
                    break;
                }
                let taken = std::mem::take(&mut request);
                let Ok(Request { src, body }) = serde_json::from_slice(&taken) else { break };
                if let Some(answers) = answers.take() {
                    network.connect(src.to_string(), &node, answers);
                }
                let deliver = |node| network.deliver(node, false, network.now(), &taken);
                let is_delivered = network.node(&node).is_some_and(deliver);
                let refused = (!is_delivered).then(|| refusal(&node, &src, &body.msg_id));
                name = Some(src.into_owned());
                let Some(refusal) = refused else { continue };
                refusal
            }
            // The process of the node has ended when there are no more answers.
            answer = answered.recv() => match answer {
                Some(answer) => answer.line,
                None => break,
            },
        };
        if writer.write_all(&answer).await.is_err() {
            break;
        }
    }
    if let Some(name) = name {
        network.disconnect(&name, &own);
    }
}

/// The answer for a node that takes no requests.
fn refusal(node: &NodeId, client: &str, number: &Value) -> Vec<u8> {
    let text = format!("{node} is not running, or does not read its input as fast as messages arrive");
    let body = json!({ "type": "error", "in_reply_to": number, "code": NODE_NOT_FOUND, "text": text });
    line(&node.0, client, &body)
}
