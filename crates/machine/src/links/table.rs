//! The rules and counters of all links of a cluster, and the view of them that a connection has.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use history::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::Links;
use super::connections::{Connections, Faults, Tracker};
use super::entrance::Entrances;
use super::pump::Meter;
use super::rule::{FaultId, Rule};
use super::switch::Backoffs;
use crate::links::{Endpoint, Link};
use crate::operations::OpenOperations;
use crate::tap::{Tap, Tapped};

/// The maximum number of unattributed connections that are reported.
const DESCRIBED_LIMIT: usize = 32;

/// Counters of a link since its creation. Connections count for the direction from the client. With a switch only
/// clients have connections; bytes in and out are the payload of TCP and UDP, without acknowledgements, and held and delayed
/// bytes are those of whole packets, so that an attempt to connect counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LinkStats {
    /// Connections that were established to the destination.
    pub connections: usize,
    /// Those that have ended.
    pub ended: usize,
    /// Connections that waited because the pair was cut.
    pub waited: usize,
    /// Those that still wait.
    pub waiting: usize,
    /// Connections that the destination refused, or that exceeded the limit of waiting ones.
    pub refused: usize,
    /// Connections that were reset by a rule.
    pub resets: usize,
    /// Bytes received from the source.
    pub bytes_in: usize,
    /// Bytes sent to the destination.
    pub bytes_out: usize,
    /// Bytes that waited because the link was held; with a switch, those that were dropped for that reason.
    pub bytes_held: usize,
    /// Bytes that waited because of latency.
    pub bytes_delayed: usize,
    /// Bytes that waited because of the bandwidth limit.
    pub bytes_slowed: usize,
    /// Half-open connections: closed at the destination, but not at the source.
    pub halved: usize,
    /// Bytes from the source of such connections, which were discarded.
    pub bytes_lost: usize,
    /// Delayed ends of streams.
    pub late_ends: usize,
    /// Messages that were lost, delayed, repeated or reordered.
    pub messages: usize,
    /// Packets that were lost, duplicated, reordered, corrupted or delayed; 0 without a switch.
    pub packets_hit: usize,
    /// Replies to requests of the source, in connections that it has opened.
    pub replies: usize,
    /// Those that were lost.
    pub replies_lost: usize,
    /// Those that were held back.
    pub replies_late: usize,
    /// With a switch: what has passed it. The clients of the harness do not, but commands do.
    pub switched: Contacts,
}

/// Two numbers that grow when a node is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Contacts {
    /// Attempts to connect.
    pub tried: usize,
    /// Accepted connections, and bytes that were sent.
    pub made: usize,
}

/// The shared state behind [`Links`].
#[derive(Debug, Default)]
pub(super) struct Table {
    links: Mutex<BTreeMap<Link, LinkState>>,
    /// The first connections that were refused because their source is unknown.
    unattributed: Mutex<Vec<String>>,
    /// The counters when the load began.
    before_load: OnceLock<BTreeMap<Link, LinkStats>>,
    /// The present addresses of nodes that the run has not started.
    pub(super) existing: Mutex<BTreeMap<NodeId, SocketAddr>>,
    pub(super) entrances: Entrances,
    next_seed: AtomicU64,
    tap: Arc<Tap>,
    operations: OpenOperations,
    pub(super) faults: Faults,
}

#[derive(Debug, Default)]
struct LinkState {
    /// The rule of each fault. Overlapping faults add up, and the heal of one leaves the others.
    rules: Vec<(FaultId, Rule)>,
    /// All of them together.
    rule: watch::Sender<Rule>,
    /// Notified when the connections of the pair are reset.
    resets: watch::Sender<()>,
    /// Notified when the connections of the pair are closed towards the destination.
    closes: watch::Sender<()>,
    counters: Arc<Mutex<LinkStats>>,
    meter: Arc<Meter>,
    connections: Arc<Mutex<Connections>>,
    backoffs: Arc<Mutex<Backoffs>>,
}

impl Table {
    /// The views of both directions of a connection that the source of a link opens.
    ///
    /// The same rules and resets apply to a probe, but it is neither counted, observed nor closed, and it uses no bandwidth
    /// of others, because its bytes are no effect of a fault on the system.
    pub(super) fn views(&self, link: &Link, is_probe: bool) -> (LinkView, LinkView) {
        let connection = self.next_seed();
        let tapped = |link| Tapped { tap: Arc::clone(&self.tap), link, connection, has_received: false };
        let mut links = self.links.lock();
        let view = |link: Link| {
            let mut view = links.entry(link.clone()).or_default().view((!is_probe).then(|| tapped(link)));
            view.tracker.faults = Arc::clone(&self.faults);
            view
        };
        [link.clone(), link.reversed()].map(view).into()
    }

    /// Whether no link from or to a node has a rule.
    pub(super) fn is_open_around(&self, node: &NodeId) -> bool {
        let is_near = |link: &Link| [link.source.node(), link.destination.node()].contains(&Some(node));
        self.links.lock().iter().all(|(link, state)| !is_near(link) || *state.rule.borrow() == Rule::OPEN)
    }

    pub(super) fn report_unattributed(&self, detail: String) {
        let mut unattributed = self.unattributed.lock();
        if unattributed.len() < DESCRIBED_LIMIT {
            unattributed.push(detail);
        }
    }

    /// A different seed for each connection.
    pub(super) fn next_seed(&self) -> u64 {
        self.next_seed.fetch_add(1, Ordering::Relaxed)
    }
}

impl Links {
    /// Adds a rule of a fault to a link.
    pub fn impose(&self, fault: FaultId, link: &Link, rule: Rule) {
        self.states().entry(link.clone()).or_default().change(&|other| other != fault, Some((fault, rule)));
    }

    /// Removes all rules of a fault. Idempotent.
    pub fn lift(&self, fault: FaultId) {
        self.states().values_mut().for_each(|link| link.change(&|other| other != fault, None));
    }

    /// Removes the rules of all faults. Idempotent.
    pub fn heal_all(&self) {
        self.states().values_mut().for_each(|link| link.change(&|_| false, None));
    }

    pub fn rule(&self, link: &Link) -> Rule {
        self.states().get(link).map_or(Rule::OPEN, |state| *state.rule.borrow())
    }

    /// Resets all connections of the pair, whichever side opened them.
    pub fn reset(&self, link: &Link) {
        // Every connection watches both directions, so one is enough.
        self.states().entry(link.clone()).or_default().resets.send_replace(());
    }

    /// Closes all connections of the pair towards the destination of the link, in order and after their bytes. The
    /// reaction of the destination is its own.
    pub fn close(&self, link: &Link) {
        self.states().entry(link.clone()).or_default().closes.send_replace(());
    }

    /// The counters of all links.
    pub fn stats(&self) -> BTreeMap<Link, LinkStats> {
        let mut stats = BTreeMap::new();
        stats.extend(self.states().iter().map(|(link, state)| (link.clone(), *state.counters.lock())));
        stats
    }

    /// Marks the end of the traffic that only starts the cluster. Later calls have no effect.
    pub fn begin_load(&self) {
        self.0.table.before_load.get_or_init(|| self.stats());
    }

    /// The links over which something was sent since the load began, also in vain.
    pub fn busy(&self) -> Vec<Link> {
        self.grown_under_load(|stats: &LinkStats| stats.bytes_in + stats.bytes_held + stats.waited)
    }

    /// The links whose requests were answered since the load began.
    pub fn answered(&self) -> Vec<Link> {
        self.grown_under_load(|stats| stats.replies)
    }

    /// The nodes that commands have used since the load began. Without a switch, also those that the harness has.
    pub fn used_by_commands(&self) -> Vec<NodeId> {
        let used = self.grown_under_load(match self.are_switched() {
            true => |stats| stats.switched.made,
            false => |stats| stats.connections + stats.bytes_in,
        });
        let of_clients = used.iter().filter(|link| link.source == Endpoint::Clients);
        of_clients.filter_map(|link| link.destination.node().cloned()).collect()
    }

    /// The links of which a counter has grown since then.
    fn grown_under_load(&self, counter: fn(&LinkStats) -> usize) -> Vec<Link> {
        let before = |link: &Link| self.0.table.before_load.get()?.get(link).map(counter);
        let mut stats = self.stats();
        stats.retain(|link, stats| counter(stats) > before(link).unwrap_or(0));
        stats.into_keys().collect()
    }

    /// The sum of a counter of some links.
    pub fn total(&self, of: &dyn Fn(&Link) -> bool, counter: fn(&LinkStats) -> usize) -> usize {
        self.stats().iter().filter(|(link, _)| of(link)).map(|(_, stats)| counter(stats)).sum()
    }

    /// Whether any node has tried to reach another one through the links. Probes do not count.
    pub fn have_peer_traffic(&self) -> bool {
        let traffic = |of: &LinkStats| of.connections + of.waited + of.bytes_in + of.bytes_held;
        self.total(&Link::is_between_nodes, traffic) > 0
    }

    /// A number that grows whenever a client connects or sends to one of these nodes. Probes do not count.
    pub fn client_traffic_to(&self, nodes: &[NodeId]) -> usize {
        let is_wanted = |link: &Link| link.destination.node().is_some_and(|node| nodes.contains(node));
        let traffic = |of: &LinkStats| of.connections + of.waited + of.refused + of.bytes_in;
        self.total(&|link| link.source.node().is_none() && is_wanted(link), traffic)
    }

    /// The contacts of a client or a node. Without a switch, those of clients include the harness.
    pub fn contacts_of(&self, source: &Endpoint) -> Contacts {
        let mut sum = Contacts::default();
        for (_, state) in self.states().iter().filter(|(link, _)| link.source == *source) {
            let of = state.counters.lock();
            let proxied = Contacts { tried: of.waited + of.refused, made: of.connections + of.bytes_in };
            let Contacts { tried, made } = if self.are_switched() { of.switched } else { proxied };
            sum.tried += tried;
            sum.made += made;
        }
        sum
    }

    /// Descriptions of the first connections that were refused because their source is unknown.
    pub fn unattributed(&self) -> Vec<String> {
        self.0.table.unattributed.lock().clone()
    }

    /// What clients do. Triggers need it to recognize an acknowledgement.
    pub fn operations(&self) -> &OpenOperations {
        &self.0.table.operations
    }

    /// Where the clients inside this process connect.
    pub fn entrances(&self) -> &Entrances {
        &self.0.table.entrances
    }

    /// What triggers see of the cluster.
    pub fn tap(&self) -> &Arc<Tap> {
        &self.0.table.tap
    }

    /// The times from a heal until TCP sent again what the switch had dropped.
    pub fn retransmission_waits(&self) -> Vec<(Instant, Instant)> {
        self.states().values().flat_map(|state| state.backoffs.lock().waits.clone()).collect()
    }

    pub(super) fn connections(&self) -> BTreeMap<Link, Arc<Mutex<Connections>>> {
        self.states().iter().map(|(link, state)| (link.clone(), Arc::clone(&state.connections))).collect()
    }

    fn states(&self) -> MutexGuard<'_, BTreeMap<Link, LinkState>> {
        self.0.table.links.lock()
    }
}

impl LinkState {
    /// Keeps the rules of some faults, and may add one.
    fn change(&mut self, is_kept: &dyn Fn(FaultId) -> bool, new: Option<(FaultId, Rule)>) {
        self.rules.retain(|(fault, _)| is_kept(*fault));
        self.rules.extend(new);
        let total = self.rules.iter().map(|(_, rule)| *rule).fold(Rule::OPEN, Rule::and);
        if self.rule.borrow().held && !total.held {
            self.backoffs.lock().reopened = Some(Instant::now());
        }
        self.rule.send_if_modified(|rule| std::mem::replace(rule, total) != total);
    }

    /// The view of a connection; of a probe, if triggers do not see it.
    fn view(&self, tapped: Option<Tapped>) -> LinkView {
        let (rule, resets) = (self.rule.subscribe(), self.resets.subscribe());
        let (closes, counters, meter) = match tapped {
            Some(_) => (self.closes.subscribe(), Arc::clone(&self.counters), Arc::clone(&self.meter)),
            None => (watch::Sender::default().subscribe(), Arc::default(), Arc::default()),
        };
        let connections = tapped.as_ref().map_or_else(Arc::default, |_| Arc::clone(&self.connections));
        let tracker = Tracker { connections, ..Tracker::default() };
        LinkView {
            rule,
            resets,
            closes,
            counters,
            meter,
            tracker,
            backoffs: Arc::clone(&self.backoffs),
            tapped,
        }
    }
}

/// The rules and counters for one direction of one connection.
#[derive(Debug, Clone)]
pub(super) struct LinkView {
    pub(super) rule: watch::Receiver<Rule>,
    pub(super) resets: watch::Receiver<()>,
    pub(super) closes: watch::Receiver<()>,
    pub(super) counters: Arc<Mutex<LinkStats>>,
    pub(super) meter: Arc<Meter>,
    /// For the connections that its source opens.
    pub(super) tracker: Tracker,
    pub(super) backoffs: Arc<Mutex<Backoffs>>,
    /// What triggers see of it.
    pub(super) tapped: Option<Tapped>,
}

impl LinkView {
    /// The view of a probe, whose counters are not read.
    #[cfg(test)]
    pub(super) fn of_probe(rule: Rule) -> Self {
        LinkState { rule: watch::Sender::new(rule), ..LinkState::default() }.view(None)
    }

    /// Waits until the link is not held. A dropped link holds nothing.
    pub(super) async fn opened(&mut self) {
        let _ = self.rule.wait_for(|rule| !rule.held).await;
    }

    pub(super) fn is_held(&self) -> bool {
        self.rule.borrow().held
    }

    /// Waits until a rule makes existing connections half-open. A connection that began under such a rule is not
    /// affected.
    pub(super) async fn halved(&mut self) {
        let before = self.rule.wait_for(|rule| !rule.half_open).await.is_ok();
        if !before || self.rule.wait_for(|rule| rule.half_open).await.is_err() {
            std::future::pending().await
        }
    }

    /// Waits until that rule is removed.
    pub(super) async fn mended(&mut self) {
        let _ = self.rule.wait_for(|rule| !rule.half_open).await;
    }
}

/// The same future, but it is polled only when it has been woken itself. A connection waits for several rare events, and is woken for
/// each message.
pub(super) async fn seldom<T>(future: impl Future<Output = T>) -> T {
    FuturesUnordered::from_iter([future]).next().await.expect("invariant: it has a future")
}

/// Waits until the connections of a pair are reset, or closed.
pub(super) async fn notified(event: &mut watch::Receiver<()>) {
    if event.changed().await.is_err() {
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn rules_add_up_until_the_last_fault_is_lifted() {
        let links = Links::new(crate::process::Registry::default()).unwrap();
        let link = Link::new(NodeId::numbered(1), NodeId::numbered(2));
        let rule = Rule { held: true, ..Rule::late(Duration::from_millis(20), Duration::from_millis(5)) };
        links.impose(FaultId(1), &link, rule);
        links.impose(FaultId(2), &link, rule);
        assert_eq!(links.rule(&link), rule.and(rule));
        for _ in 0..2 {
            links.lift(FaultId(1));
            assert_eq!(links.rule(&link), rule);
        }
        links.lift(FaultId(2));
        assert_eq!(links.rule(&link), Rule::OPEN);
        links.impose(FaultId(3), &link, rule);
        links.heal_all();
        assert_eq!(links.rule(&link), Rule::OPEN);
    }
}
