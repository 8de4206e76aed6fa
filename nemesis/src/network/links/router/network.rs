//! Where messages go, when they arrive, and what is recorded of them: all in a journal for reports, and mistakes of programs as events.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::mem::discriminant;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use history::text::quoted;
use history::{Nanos, NodeId, RunEvent};
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};
use tokio::sync::mpsc::{self, OwnedPermit, UnboundedReceiver};
use tokio::time::{Instant, sleep_until};

use super::node::Node;
use super::{Messaging, Parcel, Service, line};
use crate::links::messages::Outcome;
use crate::links::table::{LinkView, Table};
use crate::rng::SeededRng;
use crate::{EventSink, Link};

/// The name in which the router itself sends requests to nodes.
pub(super) const ROUTER: &str = "c0";
/// The size after which no more messages are recorded.
const JOURNAL_LIMIT_BYTES: usize = 256 << 20;
/// The most messages in flight; more wait. At 100 ms of latency it allows 10 million messages per second.
const IN_FLIGHT_LIMIT: usize = 1 << 20;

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

/// A message with what the router reads of its body.
#[derive(Deserialize)]
struct Message<B> {
    body: B,
}

/// What it reads of an answer to a client.
#[derive(Deserialize)]
struct Answer {
    in_reply_to: Option<IgnoredAny>,
}

/// The node that a client is connected to, and the queue of its answers.
type Connection = (NodeId, mpsc::Sender<Vec<u8>>);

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
    /// The record of all messages, and their size. It is complete when the router has ended. `None` after an error: it is only for
    /// drawings.
    journal: Mutex<Option<(BufWriter<File>, usize)>>,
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
        let journal = Mutex::new(Some((BufWriter::new(File::create(journal)?), 0)));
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
        Ok(Self { hosts, clients, delayed, counts, journal, sink, mistakes })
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
        let is_matched = answer.is_ok_and(|answer: Message<Answer>| answer.body.in_reply_to.is_some());
        let matched = if is_matched { Ok(()) } else { Err(mistake(MistakeKind::NoInReplyTo)) };
        if to == ROUTER {
            node.has_answered(message);
            return matched;
        }
        match self.clients.lock().get(&to) {
            // A client that reads no answers has closed its connection.
            Some(Some((_, client))) => _ = client.try_send(message),
            Some(None) => {}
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
                // Nothing is delivered any more when the run is over.
                let _ = self.delayed.send(Delayed { due, from, to, parcel });
            }
        }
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
                self.deliver(node.place(self.node_at(from).is_none()), sent, message);
            }
            (Parcel::Line(sent, message), Role::Service(service)) => {
                self.record(sent, true, &message);
                let (node, name) = (&self.hosts[from].name, &self.hosts[to].name);
                let Ok(Message::<Map<_, _>> { body }) = serde_json::from_slice(&message) else { return };
                let Some(mut answer) = (service.lock())(node, &body) else { return };
                answer.extend(body.get("msg_id").map(|number| ("in_reply_to".to_owned(), number.clone())));
                self.forward(to, from, Parcel::Line(self.now(), line(&name.0, &node.0, &answer.into())));
            }
        }
    }

    /// Puts a message into the queue of a process, and records it. Without a place there it is lost.
    pub(super) fn deliver(&self, place: Option<OwnedPermit<Vec<u8>>>, sent: Nanos, message: Vec<u8>) {
        self.record(sent, place.is_some(), &message);
        if let Some(place) = place {
            place.send(message);
        }
    }

    fn record_lost(&self, parcel: &Parcel) {
        if let Parcel::Line(sent, message) = parcel {
            self.record(*sent, false, message);
        }
    }

    /// Writes a [`history::Message`] to the journal. The line of the program is known to be JSON.
    fn record(&self, sent: Nanos, has_arrived: bool, line: &[u8]) {
        let mut journal = self.journal.lock();
        let Some((file, bytes)) = &mut *journal else { return };
        let arrived = Value::from(has_arrived.then(|| self.now().0));
        let written = write!(file, r#"{{"sent":{},"arrived":{arrived},"message":"#, sent.0)
            .and_then(|()| file.write_all(line.trim_ascii_end()))
            .and_then(|()| file.write_all(b"}\n"));
        *bytes += line.len();
        if written.is_err() || *bytes > JOURNAL_LIMIT_BYTES {
            *journal = None;
        }
    }

    /// The time of the run.
    pub(super) fn now(&self) -> Nanos {
        self.sink.now()
    }

    /// Gives the answers to a client to its connection.
    pub(super) fn connect(&self, client: String, node: &NodeId, answers: mpsc::Sender<Vec<u8>>) {
        self.clients.lock().insert(client, Some((node.clone(), answers)));
    }

    /// A client has closed its connection. A newer one with the same name stays.
    pub(super) fn disconnect(&self, client: &str, answers: &mpsc::WeakSender<Vec<u8>>) {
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
}

/// Delivers messages when they are due, until it is aborted. Those with the same time keep their order.
pub(super) async fn deliver_when_due(network: Arc<Network>, mut new: UnboundedReceiver<Delayed>) {
    let (mut in_flight, mut number) = (BTreeMap::<(Instant, u64), Delayed>::new(), 0_u64);
    loop {
        let next = in_flight.first_key_value().map(|((due, _), _)| *due);
        tokio::select! {
            Some(delayed) = new.recv(), if in_flight.len() < IN_FLIGHT_LIMIT => {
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
                "a line that is no message (standard output is for messages, one JSON object a line; print \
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

history::named_enum! {
    /// A distribution of latencies. A message with a shorter latency can overtake another.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub enum Distribution {
        /// All are equal.
        #[default]
        Constant = "constant",
        /// Uniform from zero to twice the mean.
        Uniform = "uniform",
        Exponential = "exponential",
    }
}

history::parsed_by_name!(Distribution);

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
mod tests {
    use super::*;
    use crate::links::series::Series;
    use crate::links::{Odds, Rule};

    #[test]
    fn sentence_has_the_node_the_reason_and_the_line() {
        let of = |line: &str| {
            let error = serde_json::from_str::<Envelope<'_>>(line).unwrap_err();
            Mistake::new(error.into(), &NodeId::numbered(2), line.as_bytes()).sentence
        };
        expect_test::expect![[r#"
            n2 printed a line that is no message (standard output is for messages, one JSON object a line; print anything else to standard error): `got� 17`
            n2 printed a message that is incomplete (missing field `dest`): `{"src": "n2", "body": {}}`"#]]
            .assert_eq(&[of("got\x07 17\n"), of(r#"{"src": "n2", "body": {}}"#)].join("\n"));
        let long = of(&"é".repeat(1000));
        assert_eq!(long.matches('é').count(), 160);
    }

    fn arrivals(rule: Rule, latency: Duration, parcel: &Parcel) -> Vec<Vec<Duration>> {
        let latency = Latency { mean: latency, ..Latency::default() };
        let (mut path, now) = (Path::new(LinkView::of_probe(rule), latency, 7), Instant::now());
        let since = |due: Instant| due - now;
        (0..1000).map(|_| path.admit(parcel, now).into_iter().map(since).collect()).collect()
    }

    fn message() -> Parcel {
        Parcel::Line(Nanos(0), b"{}\n".to_vec())
    }

    #[test]
    fn message_has_the_usual_latency_and_that_of_faults() {
        let (usual, delay) = (Duration::from_millis(100), Duration::from_millis(30));
        let late = Rule::late(delay, delay);
        assert!(arrivals(Rule::OPEN, usual, &message()).iter().all(|arrivals| *arrivals == [usual]));
        let delayed: Vec<Duration> = arrivals(late, usual, &message()).concat();
        assert!(delayed.iter().all(|after| (usual + delay..=usual + 2 * delay).contains(after)));
        assert!(delayed.is_sorted() && delayed.len() == 1000);
        let probes = arrivals(late, usual, &Parcel::Probe(Series::begin().1, 0)).concat();
        assert!(probes.iter().all(|after| *after < usual));
    }

    #[test]
    fn cut_link_loses_every_message_and_odds_some() {
        assert!(arrivals(Rule::HOLD, Duration::ZERO, &message()).iter().all(Vec::is_empty));
        let odds = Odds { lost: 4, repeated: 4, late: 4, late_by: Duration::from_secs(1), ..Odds::NONE };
        let all = arrivals(Rule { messages: odds, ..Rule::OPEN }, Duration::ZERO, &message());
        let with = |copies| all.iter().filter(|arrivals| arrivals.len() == copies).count();
        let late = all.iter().filter(|arrivals| arrivals[..] == [odds.late_by]).count();
        assert!(with(0) > 150 && with(2) > 100 && late > 50, "{} {} {late}", with(0), with(2));
    }

    #[test]
    fn latencies_have_the_mean_of_their_distribution() {
        const MESSAGES: u32 = 20_000;
        let mean = Duration::from_millis(100);
        for distribution in ["constant", "uniform", "exponential"] {
            let latency = Latency { mean, distribution: distribution.parse().unwrap() };
            let mut rng = SeededRng::new(1);
            let drawn = (0..MESSAGES).map(|_| latency.draw(&mut rng)).sum::<Duration>() / MESSAGES;
            assert!((97..=103).contains(&drawn.as_millis()), "{distribution}: {drawn:?}");
        }
    }
}
