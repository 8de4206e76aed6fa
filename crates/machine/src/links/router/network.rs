//! Where messages go, when they arrive, and what is recorded of them: all in a journal for reports, and mistakes of programs as events.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::mem::discriminant;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use history::{Caveat, Nanos, NodeId, RunEvent};
use internal::text::quoted;
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::time::{Instant, sleep_until};

use super::journal::{JOURNAL_LIMIT_BYTES, Journal};
use super::memory::{MessageMemory, Queued};
use super::node::{NoPlace, Node, QUEUE_MESSAGES};
use super::{Messaging, Parcel, Service, line};
use crate::EventSink;
use crate::links::Link;
use crate::links::messages::Outcome;
use crate::links::table::{LinkView, Table};
use crate::rng::SeededRng;

/// The name in which the router itself sends requests to nodes.
pub(super) const ROUTER: &str = "c0";

/// What the router reads of every message.
#[derive(Debug, Deserialize)]
struct Envelope<'a> {
    #[serde(borrow, rename = "src")]
    _source: Cow<'a, str>,
    #[serde(borrow, rename = "dest")]
    destination: Cow<'a, str>,
    #[serde(rename = "body")]
    _body: IgnoredAny,
}

#[derive(Deserialize)]
struct ServiceRequest {
    src: NodeId,
    body: Map<String, Value>,
}

#[derive(Deserialize)]
struct ToClient {
    body: Answer,
}

/// What the router reads of an answer to a client.
#[derive(Deserialize)]
struct Answer {
    in_reply_to: Option<IgnoredAny>,
}

/// The node that a client is connected to, and the queue of its answers.
type Connection = (NodeId, mpsc::Sender<Queued>);

/// All hosts and clients.
pub(crate) struct Network {
    /// In the order of their names.
    hosts: Vec<Host>,
    /// The connections of clients by name, and the nodes to which they are connected; `None` for closed ones, whose answers may
    /// still come.
    clients: Mutex<HashMap<String, Option<Connection>>>,
    delayed: mpsc::UnboundedSender<Delayed>,
    /// The number of messages between nodes, and with services.
    pub(super) counts: [AtomicU64; 2],
    /// The `id` of the next message to a node.
    next_id: AtomicU64,
    journal: Mutex<Journal>,
    memory: MessageMemory,
    /// Reports the first message that found the queue of a process full.
    overflow: Once,
    sink: EventSink,
    /// The first mistake of each kind of each node.
    pub(super) mistakes: Mutex<Vec<Mistake>>,
}

struct Host {
    name: NodeId,
    /// The ways to all hosts; `None` to itself.
    paths: Vec<Option<Mutex<Path>>>,
    role: Role,
}

enum Role {
    Node(Node),
    Service(Mutex<Service>),
}

impl Network {
    pub(super) fn new(
        nodes: &[NodeId],
        messaging: Messaging,
        table: &Table,
        delayed: mpsc::UnboundedSender<Delayed>,
        sink: EventSink,
    ) -> io::Result<Self> {
        let Messaging { seed, latency, services, greeting, journal } = messaging;
        let journal = Mutex::new(Journal::create(&journal, JOURNAL_LIMIT_BYTES)?);
        let mut rng = SeededRng::new(seed);
        let names: BTreeSet<NodeId> =
            nodes.iter().cloned().chain(services.keys().cloned().map(NodeId)).collect();
        let node = |name: &NodeId| (name.clone(), Role::Node(Node::new(name, nodes, greeting.clone())));
        let service = |(name, service)| (NodeId(name), Role::Service(Mutex::new(service)));
        let mut hosts: Vec<Host> = Vec::new();
        for (name, role) in nodes.iter().map(node).chain(services.into_iter().map(service)) {
            let mut path = |other: &NodeId| {
                // Without an entry of its own in the counters if one end is a service, to which no rule applies.
                let is_of_service = !nodes.contains(&name) || !nodes.contains(other);
                let (view, _) = table.views(&Link::new(&name, other), is_of_service);
                Mutex::new(Path::new(view, latency, rng.seed()))
            };
            let paths = names.iter().map(|other| (*other != name).then(|| path(other))).collect();
            hosts.insert(hosts.partition_point(|host| host.name < name), Host { name, paths, role });
        }
        let (clients, counts, mistakes) = Default::default();
        Ok(Self {
            hosts,
            clients,
            delayed,
            counts,
            next_id: AtomicU64::new(0),
            journal,
            memory: MessageMemory::new(sink.clone()),
            overflow: Once::new(),
            sink,
            mistakes,
        })
    }

    /// The number of a host.
    pub(super) fn index(&self, name: &str) -> Option<usize> {
        self.hosts.binary_search_by(|host| host.name.0.as_str().cmp(name)).ok()
    }

    pub(super) fn node(&self, name: &NodeId) -> Option<&Node> {
        self.node_at(self.index(&name.0)?)
    }

    fn node_at(&self, host: usize) -> Option<&Node> {
        if let Role::Node(node) = &self.hosts[host].role { Some(node) } else { None }
    }

    /// Routes a line that a node has written.
    pub(super) fn route(&self, from: &NodeId, message: Vec<u8>) -> Result<(), Mistake> {
        let source = self.index(&from.0).and_then(|source| Some((source, self.node_at(source)?)));
        let (source, node) = source.expect("invariant: nodes write");
        node.has_written(&message);
        let mistake = |kind| Mistake::new(kind, from, &message);
        let envelope: Envelope<'_> =
            serde_json::from_slice(&message).map_err(|error| mistake(error.into()))?;
        if let Some(to) = self.index(&envelope.destination) {
            self.forward(source, to, Parcel::Line(self.now(), message));
            return Ok(());
        }
        let (to, answer) = (envelope.destination.into_owned(), serde_json::from_slice(&message));
        let is_matched = answer.is_ok_and(|answer: ToClient| answer.body.in_reply_to.is_some());
        let matched = if is_matched { Ok(()) } else { Err(mistake(MistakeKind::NoInReplyTo)) };
        if to == ROUTER {
            if let Some(answer) = self.memory.queued(message) {
                node.has_answered(answer);
            }
            return matched;
        }
        match self.clients.lock().get(&to) {
            Some(connection) => self.answer_client(connection.as_ref(), message),
            None => return Err(mistake(MistakeKind::UnknownName(to))),
        }
        matched
    }

    /// Sends a message over a link.
    pub(super) fn forward(&self, from: usize, to: usize, parcel: Parcel) {
        if !parcel.is_probe() {
            let is_of_service = self.node_at(from).is_none() || self.node_at(to).is_none();
            self.counts[usize::from(is_of_service)].fetch_add(1, Ordering::Relaxed);
        }
        // A node can send to itself.
        let Some(path) = &self.hosts[from].paths[to] else { return self.arrive(from, to, parcel) };
        let now = Instant::now();
        let arrivals = path.lock().admit(&parcel, now);
        if arrivals.is_empty() {
            self.record_lost(&parcel);
        }
        for due in arrivals {
            let parcel = parcel.clone();
            if due <= now {
                self.arrive(from, to, parcel);
            } else {
                self.delay(due, from, to, parcel);
            }
        }
    }

    fn delay(&self, due: Instant, from: usize, to: usize, parcel: Parcel) {
        let reserved = match &parcel {
            Parcel::Line(_, line) => self.memory.reserve(line),
            Parcel::Probe(..) => None,
        };
        if reserved.is_none() && !parcel.is_probe() {
            return self.record_lost(&parcel);
        }
        // Nothing is delivered any more when the run is over.
        let _ = self.delayed.send(Delayed { due, from, to, parcel, _reserved: reserved });
    }

    /// Delivers a message, unless its link was cut meanwhile.
    fn arrive(&self, from: usize, to: usize, parcel: Parcel) {
        if self.hosts[from].paths[to].as_ref().is_some_and(|path| !path.lock().delivers(&parcel)) {
            return self.record_lost(&parcel);
        }
        match (parcel, &self.hosts[to].role) {
            (Parcel::Probe(receiver, number), _) => receiver.receive(number, true),
            // A node without a process loses it.
            (Parcel::Line(sent, message), Role::Node(node)) => {
                self.deliver(node, self.node_at(from).is_none(), sent, &message);
            }
            (Parcel::Line(sent, message), Role::Service(service)) => {
                self.record(sent, true, &message);
                self.serve(service, from, to, &message);
            }
        }
    }

    /// A service responds to the `src` of a request, which need not be the node that printed it: a node may
    /// pass on the request of a client as it is.
    fn serve(&self, service: &Mutex<Service>, from: usize, to: usize, request: &[u8]) {
        let Ok(ServiceRequest { src, body }) = serde_json::from_slice(request) else { return };
        let client = self.clients.lock().get(&src.0).cloned();
        let node = self.index(&src.0).filter(|host| self.node_at(*host).is_some()).unwrap_or(from);
        let sender = if client.is_some() { &src } else { &self.hosts[node].name };

        let Some(mut answer) = (service.lock())(sender, &body) else { return };
        answer.insert("in_reply_to".to_owned(), body.get("msg_id").cloned().unwrap_or_default());
        let answer = line(&self.hosts[to].name.0, &sender.0, &answer.into());

        match client {
            Some(connection) => self.answer_client(connection.as_ref(), answer),
            None => self.forward(to, node, Parcel::Line(self.now(), answer)),
        }
    }

    fn answer_client(&self, connection: Option<&Connection>, answer: Vec<u8>) {
        if let Some((_, client)) = connection
            && let Some(answer) = self.memory.queued(answer)
        {
            // A client that reads no answers has closed its connection.
            _ = client.try_send(answer);
        }
    }

    /// Puts a message into a queue of a node's process, and records it. Returns `false` if it is lost.
    pub(super) fn deliver(&self, node: &Node, is_of_service: bool, sent: Nanos, message: &[u8]) -> bool {
        let place = node.place(is_of_service);
        if matches!(place, Err(NoPlace::QueueIsFull)) {
            self.overflow.call_once(|| {
                let detail = format!(
                    "{QUEUE_MESSAGES} messages were waiting for one node, so shakedown dropped further ones, \
                     first {}.",
                    quoted(message)
                );
                self.sink.caveat(Caveat::Remark { detail });
            });
        }

        let ready = place.ok().and_then(|place| Some((place, self.memory.queued(self.numbered(message)?)?)));
        self.record(sent, ready.is_some(), message);
        let Some((place, queued)) = ready else { return false };
        place.send(queued);
        true
    }

    /// A message with an `id`, which Maelstrom gives to each. `None` if the line is not a JSON object.
    pub(super) fn numbered(&self, message: &[u8]) -> Option<Vec<u8>> {
        // Programs may copy the field from a request, and parsers may reject a second one.
        let fields: BTreeMap<String, IgnoredAny> = serde_json::from_slice(message).ok()?;
        if fields.contains_key("id") {
            return Some(message.to_vec());
        }

        // The rest stays text, so that long integers are not rounded.
        let rest = message.trim_ascii_start().strip_prefix(b"{")?;
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        Some([format!(r#"{{"id":{id},"#).as_bytes(), rest].concat())
    }

    fn record_lost(&self, parcel: &Parcel) {
        if let Parcel::Line(sent, message) = parcel {
            self.record(*sent, false, message);
        }
    }

    fn record(&self, sent: Nanos, has_arrived: bool, line: &[u8]) {
        self.journal.lock().record(sent, has_arrived.then(|| self.now()), line);
    }

    /// The time of the run.
    pub(super) fn now(&self) -> Nanos {
        self.sink.now()
    }

    /// Gives the answers to a client to its connection.
    pub(super) fn connect(&self, client: String, node: &NodeId, answers: mpsc::Sender<Queued>) {
        self.clients.lock().insert(client, Some((node.clone(), answers)));
    }

    /// A client has closed its connection. A newer one with the same name stays.
    pub(super) fn disconnect(&self, client: &str, answers: &mpsc::WeakSender<Queued>) {
        if let (Some(closed), Some(known)) = (answers.upgrade(), self.clients.lock().get_mut(client)) {
            known.take_if(|(_, present)| present.same_channel(&closed));
        }
    }

    /// Closes the connections of all clients of a node, whose process has ended.
    pub(super) fn disconnect_all(&self, node: &NodeId) {
        for client in self.clients.lock().values_mut() {
            client.take_if(|(home, _)| home == node);
        }
    }

    /// Records a mistake, if it is the first of its kind on this node.
    pub(super) async fn report(&self, mistake: Mistake) {
        let (node, detail) = (mistake.node.clone(), mistake.sentence.clone());
        {
            let mut mistakes = self.mistakes.lock();
            let is_like = |known: &Mistake| discriminant(&known.kind) == discriminant(&mistake.kind);
            if mistakes.iter().any(|known| known.node == node && is_like(known)) {
                return;
            }
            mistakes.push(mistake);
        }
        self.sink.record(RunEvent::Protocol { time: self.sink.now(), node, detail }).await;
    }
}

/// A message that arrives later.
pub(super) struct Delayed {
    due: Instant,
    from: usize,
    to: usize,
    parcel: Parcel,
    /// Its part of the [`MessageMemory`]. Probes need none.
    _reserved: Option<OwnedSemaphorePermit>,
}

/// Delivers messages when they are due, until it is aborted. Those with the same time keep their order.
pub(super) async fn deliver_when_due(network: Arc<Network>, mut new: UnboundedReceiver<Delayed>) {
    let (mut in_flight, mut number) = (BTreeMap::<(Instant, u64), Delayed>::new(), 0_u64);
    loop {
        let next = in_flight.first_key_value().map(|((due, _), _)| *due);
        tokio::select! {
            Some(delayed) = new.recv() => {
                number += 1;
                in_flight.insert((delayed.due, number), delayed);
            }
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                while let Some(first) = in_flight.first_entry().filter(|first| first.key().0 <= Instant::now()) {
                    let Delayed { from, to, parcel, .. } = first.remove();
                    network.arrive(from, to, parcel);
                }
            }
            else => return,
        }
    }
}

/// A line that a program must not write.
#[derive(Debug)]
pub(super) struct Mistake {
    node: NodeId,
    kind: MistakeKind,
    /// What the node did, with the beginning of the line.
    pub(super) sentence: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum MistakeKind {
    /// It is no JSON object with `src`, `dest` and `body`.
    #[error("printed {0}")]
    NoMessage(String),
    /// No node, service or client has that name.
    #[error("sent a message to `{0}`, which does not exist")]
    UnknownName(String),
    /// A client cannot match the answer to its request.
    #[error("answered without `in_reply_to`, which must be the `msg_id` of the request")]
    NoInReplyTo,
    #[error("answered `init` with something else than `init_ok`")]
    NoInitOk,
}

impl Mistake {
    pub(super) fn new(kind: MistakeKind, node: &NodeId, line: &[u8]) -> Self {
        let sentence = format!("{node} {kind}: {}", quoted(line));
        Self { node: node.clone(), kind, sentence }
    }
}

impl From<serde_json::Error> for MistakeKind {
    /// Says what an object lacks, but not why other text is no JSON.
    fn from(error: serde_json::Error) -> Self {
        let reason = error.to_string();
        Self::NoMessage(match reason.split(" at line ").next().filter(|_| error.is_data()) {
            Some(reason) => format!("a message that is incomplete ({reason})"),
            None => {
                "a line that is not a message (standard output is for messages, one JSON object a line; print \
                     anything else to standard error)"
                    .to_owned()
            }
        })
    }
}

/// One direction between two hosts: whether and when each message arrives.
struct Path {
    view: LinkView,
    latency: Latency,
    rng: SeededRng,
    /// The arrival of the last message that a fault delayed: such delays keep the order.
    last_due: Option<Instant>,
}

impl Path {
    fn new(view: LinkView, latency: Latency, seed: u64) -> Self {
        Self { view, latency, rng: SeededRng::new(seed), last_due: None }
    }

    /// Applies the rule of the link to a message; returns when each copy arrives. Probes have the latency of faults only.
    fn admit(&mut self, parcel: &Parcel, now: Instant) -> Vec<Instant> {
        let rule = *self.view.rule.borrow();
        let (counters, bytes) = (&self.view.counters, parcel.bytes());
        counters.lock().bytes_in += bytes;
        if rule.held {
            counters.lock().bytes_held += bytes;
            return Vec::new();
        }
        let usual = if parcel.is_probe() { Duration::ZERO } else { self.latency.draw(&mut self.rng) };
        let mut due = now + usual + rule.delay + rule.jitter.mul_f64(self.rng.fraction());
        if !rule.latest().is_zero() {
            counters.lock().bytes_delayed += bytes;
            due = due.max(self.last_due.unwrap_or(due));
            self.last_due = Some(due);
        }
        let outcome = Outcome::draw(rule.messages, &mut self.rng);
        counters.lock().messages += usize::from(outcome != Outcome::Passes && !parcel.is_probe());
        match outcome {
            Outcome::Passes => vec![due],
            Outcome::Lost => Vec::new(),
            Outcome::Repeated => vec![due; 2],
            Outcome::Swapped | Outcome::Late => vec![due + rule.messages.late_by],
        }
    }

    /// Whether a message in flight still arrives: a cut drops it.
    fn delivers(&self, parcel: &Parcel) -> bool {
        let (is_held, counters) = (self.view.is_held(), &mut *self.view.counters.lock());
        *if is_held { &mut counters.bytes_held } else { &mut counters.bytes_out } += parcel.bytes();
        !is_held
    }
}

/// The latency of messages between nodes, and between nodes and services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Latency {
    pub mean: Duration,
    /// How single messages differ from it.
    pub distribution: Distribution,
}

/// A distribution of latencies. A message with a shorter latency can overtake another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Distribution {
    /// All are equal.
    #[default]
    Constant,
    /// Uniform from zero to twice the mean.
    Uniform,
    Exponential,
}

impl std::str::FromStr for Distribution {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        internal::text::parse_variant(name)
    }
}

impl Latency {
    fn draw(self, rng: &mut SeededRng) -> Duration {
        let factor = match self.distribution {
            _ if self.mean.is_zero() => return Duration::ZERO,
            Distribution::Constant => 1.0,
            Distribution::Uniform => 2.0 * rng.fraction(),
            Distribution::Exponential => -(1.0 - rng.fraction()).ln(),
        };
        self.mean.mul_f64(factor)
    }
}

#[cfg(test)]
mod tests;
