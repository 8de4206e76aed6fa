//! Is there an order of the writes of every key that agrees with the known order and with all claims of a
//! guarantee?
//!
//! The known order and the claims are edges of one graph. An order exists exactly when no cycle contains two
//! different values, because all values of a cycle would have to be equally old. Cycles are found as strongly
//! connected [components](cycles::components), in linear time.
//!
//! The real-time order would need a quadratic number of pairs. Instead, every key has *moments*, one for each
//! time at which a write became known. There are edges from a write to the moment at which it was known, from
//! moments to later ones, and from the last moment before an invocation to the invoked write.

use rustc_hash::FxHashMap;

use super::Guarantee;
use super::trace::{Access, NONE, Trace, Write, WriteId};
use crate::cycles::{self, shortest_path};
use crate::grouping::Groups;
use crate::meter::{Limit, Meter, Poller};

/// The number of a node: first the writes, then the links of pasts, then moments.
type Node = u32;

/// An edge of the known order.
const KNOWN: u32 = u32::MAX;

#[derive(Debug, Clone, Copy)]
pub(super) struct Edge {
    from: Node,
    pub to: Node,
    /// The index of the claim, or [`KNOWN`].
    claim: u32,
}

impl Edge {
    pub(super) fn claim(&self) -> Option<usize> {
        (self.claim != KNOWN).then_some(self.claim as usize)
    }
}

/// Values that would have to be equally old, and the claims between them.
#[derive(Debug, Clone, Default)]
pub(super) struct Cycle {
    pub writes: Vec<WriteId>,
    pub claims: Vec<usize>,
}

/// The graph and its components.
pub(super) struct Order {
    pub claims: Claims,
    writes: usize,
    edges: Vec<Edge>,
    /// The start of the edges of each node.
    starts: Vec<u32>,
    cyclic: Groups<Node>,
    /// The component of each node, or [`ALONE`].
    components: Vec<u32>,
}

/// A node that is in no cycle.
const ALONE: u32 = u32::MAX;

impl Order {
    /// The order of the writes that a guarantee requires.
    pub(super) fn new(trace: &Trace, guarantee: Guarantee, meter: &mut Meter) -> Result<Self, Limit> {
        meter.hold(trace.bytes())?;
        let claims = Claims::of(trace, guarantee, meter)?;
        let (edges, starts, components) = Default::default();
        let mut graph =
            Self { claims, writes: trace.writes.len(), edges, starts, cyclic: Groups::empty(), components };
        graph.add_claims();
        graph.check(meter)?;
        let nodes = graph.add_known_order(trace) as usize;
        graph.check(meter)?;
        graph.index(nodes);
        graph.check(meter)?;
        let heads = |node| graph.edges_of(node).iter().map(|edge| edge.to);
        graph.cyclic = cycles::components(nodes, heads, &mut Poller::new(meter))?;
        graph.components = vec![ALONE; nodes];
        for (number, component) in (0..).zip(graph.cyclic.iter()) {
            component.iter().for_each(|node| graph.components[*node as usize] = number);
        }
        graph.check(meter)?;
        Ok(graph)
    }

    fn check(&self, meter: &mut Meter) -> Result<(), Limit> {
        let numbers = self.starts.capacity() + 3 * self.components.capacity();
        let edges = self.edges.capacity() * size_of::<Edge>();
        meter.check(self.claims.bytes() + (edges + numbers * size_of::<u32>()) as u64)
    }

    fn add(&mut self, from: Node, to: Node) {
        self.edges.push(Edge { from, to, claim: KNOWN });
    }

    fn add_claims(&mut self) {
        let first_link = self.writes as Node;
        for (node, link) in (first_link..).zip(&self.claims.links) {
            self.edges.push(Edge { from: link.write, to: node, claim: KNOWN });
            let before = link.before.map(|before| Edge { from: first_link + before, to: node, claim: KNOWN });
            self.edges.extend(before);
        }
        for (number, claim) in (0..).zip(&self.claims.all) {
            self.edges.push(Edge { from: self.source(claim.source), to: claim.target, claim: number });
        }
    }

    /// Adds the known order; returns the number of all nodes.
    fn add_known_order(&mut self, trace: &Trace) -> Node {
        let mut next = (self.writes + self.claims.links.len()) as Node;
        let mut of_keys: Vec<Vec<WriteId>> = vec![Vec::new(); trace.keys.len()];
        for (write, of) in trace.writes.iter().enumerate() {
            of_keys[of.key as usize].push(write as WriteId);
        }
        for (key, writes) in of_keys.iter_mut().enumerate() {
            if trace.is_versioned {
                writes.sort_by_key(|&write| trace.writes[write as usize].name);
                writes.windows(2).for_each(|pair| self.add(pair[0], pair[1]));
            } else {
                let initial = trace.keys[key].1;
                writes.retain(|write| *write != initial);
                writes.iter().for_each(|write| self.add(initial, *write));
                self.add_sessions(trace, writes);
                next = self.add_moments(trace, writes, next);
            }
        }
        next
    }

    fn add_sessions(&mut self, trace: &Trace, writes: &mut [WriteId]) {
        let of = |write: WriteId| &trace.writes[write as usize];
        writes.sort_by_cached_key(|&write| u64::from(of(write).session) << 32 | u64::from(of(write).index));
        let pairs = writes.windows(2).filter(|pair| of(pair[0]).session == of(pair[1]).session);
        pairs.for_each(|pair| self.add(pair[0], pair[1]));
    }

    fn add_moments(&mut self, trace: &Trace, writes: &mut [WriteId], first: Node) -> Node {
        let of = |write: &WriteId| &trace.writes[*write as usize];
        writes.sort_unstable_by_key(|write| (of(write).known, *write));
        let known: Vec<WriteId> = writes.iter().copied().filter(|write| of(write).known_by != NONE).collect();
        for (moment, write) in (first..).zip(&known) {
            self.add(*write, moment);
            if moment > first {
                self.add(moment - 1, moment);
            }
        }
        for write in writes.iter() {
            let before = known.partition_point(|other| of(other).known < of(write).call);
            if let Some(last) = before.checked_sub(1) {
                self.add(first + last as Node, *write);
            }
        }
        first + known.len() as Node
    }

    fn index(&mut self, nodes: usize) {
        self.edges.sort_unstable_by_key(|edge| (edge.from, edge.to, edge.claim));
        self.starts = vec![0; nodes + 1];
        self.edges.iter().for_each(|edge| self.starts[edge.from as usize + 1] += 1);
        for node in 0..nodes {
            self.starts[node + 1] += self.starts[node];
        }
    }

    fn edges_of(&self, node: Node) -> &[Edge] {
        &self.edges[self.starts[node as usize] as usize..self.starts[node as usize + 1] as usize]
    }

    /// The cycles that make an order impossible, sorted by their first writes.
    pub(super) fn cycles(&self) -> Vec<Cycle> {
        let cycle = |component: &[Node]| {
            let mut nodes = component.to_vec();
            nodes.sort_unstable();
            let writes = nodes.iter().filter_map(|node| self.write(*node)).collect();
            let edges = nodes.iter().flat_map(|node| self.edges_inside(*node));
            Cycle { writes, claims: edges.filter_map(Edge::claim).collect() }
        };
        let mut cycles: Vec<Cycle> = self.cyclic.iter().map(cycle).collect();
        cycles.retain(|cycle| cycle.writes.len() > 1);
        cycles.sort_by_key(|cycle| cycle.writes[0]);
        cycles
    }

    /// The edges of a node that stay in its component.
    fn edges_inside(&self, node: Node) -> impl Iterator<Item = &Edge> {
        let component = |node: Node| self.components[node as usize];
        self.edges_of(node).iter().filter(move |edge| component(edge.to) == component(node))
    }

    /// The shortest path from a write to the source of a claim, through another write, as edges. A path without
    /// another write would prove nothing: a session may read a value again.
    pub(super) fn path(&self, from: WriteId, to: Source) -> Option<Vec<Edge>> {
        // A node, and whether another write is on the path to it.
        shortest_path((from, false), (self.source(to), true), |(node, passed)| {
            let edges = self.edges_inside(node).filter(move |edge| edge.to != from);
            edges.map(move |edge| (*edge, (edge.to, passed || self.write(edge.to).is_some())))
        })
    }

    /// The write of a node, if it is one.
    pub(super) fn write(&self, node: Node) -> Option<WriteId> {
        ((node as usize) < self.writes).then_some(node)
    }

    fn source(&self, source: Source) -> Node {
        match source {
            Source::Own(write, _) => write,
            Source::Past(link, _) => self.writes as Node + link,
        }
    }
}

/// The index of a link in [`Claims::links`].
pub(super) type LinkId = u32;

/// One element of a past: the write that was accessed, and the previous link.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    pub write: WriteId,
    /// The operation that read or wrote it.
    pub position: u32,
    /// Its index among the accesses of its session.
    index: u32,
    pub before: Option<LinkId>,
}

/// The writes that must not be newer than a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// A write that the session itself read or made in the operation at this position.
    Own(WriteId, u32),
    /// All writes of the past that ends with this link, before the write at a position.
    Past(LinkId, u32),
}

/// The writes of `source` are not newer than `target`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Claim {
    pub source: Source,
    pub target: WriteId,
    /// The read that saw the write after that past; equal to `last` when that is the write itself.
    pub seen: u32,
    /// The operation that accessed `target`.
    pub last: u32,
}

/// The claims of each guarantee: pairs of writes of a key of which the first must not be newer.
///
/// The accesses of a session to a key before its `i`-th one are a *past*: a linked list with one link per read
/// or write, so that one claim can refer to all of them. Without these lists the claims of writes-follow-reads
/// would be quadratic.
#[derive(Debug, Default)]
pub(super) struct Claims {
    pub links: Vec<Link>,
    pub all: Vec<Claim>,
    /// The number of pairs of operations to which the guarantee applies.
    pub examined: u64,
}

impl Claims {
    fn of(trace: &Trace, guarantee: Guarantee, meter: &mut Meter) -> Result<Self, Limit> {
        let of_reads = matches!(guarantee, Guarantee::MonotonicReads | Guarantee::WritesFollowReads);
        let mut claims = Self::default();
        match guarantee {
            Guarantee::MonotonicReads | Guarantee::ReadYourWrites => {
                claims.add_own(trace, of_reads, meter)?
            }
            _ => claims.add_others(trace, of_reads, meter)?,
        }
        Ok(claims)
    }

    /// The links of a past, the last one first.
    pub(super) fn past(&self, last: LinkId) -> impl Iterator<Item = &Link> {
        let link = |link: LinkId| &self.links[link as usize];
        std::iter::successors(Some(link(last)), move |later| later.before.map(link))
    }

    fn bytes(&self) -> u64 {
        let links = self.links.capacity() * size_of::<Link>();
        (links + self.all.capacity() * size_of::<Claim>()) as u64
    }

    fn add(&mut self, source: Source, target: WriteId, seen: u32, last: u32) {
        self.examined += 1;
        if !matches!(source, Source::Own(write, _) if write == target) {
            self.all.push(Claim { source, target, seen, last });
        }
    }

    /// Claims that no read of a session is older than the session's own earlier reads, or acknowledged writes.
    fn add_own(&mut self, trace: &Trace, of_reads: bool, meter: &mut Meter) -> Result<(), Limit> {
        let mut accesses = 0_usize;
        for session in &trace.sessions {
            let mut before: FxHashMap<u32, (WriteId, u32)> = FxHashMap::default();
            for &Access { position, key, read, write, is_acknowledged } in session {
                if let (Some(target), Some((write, at))) = (read, before.get(&key)) {
                    self.add(Source::Own(*write, *at), target, position, position);
                }
                // Versions may contradict the order of the session, so the newest is kept; without versions that is the last one.
                let is_older =
                    |write| before.get(&key).is_some_and(|(newest, _)| trace.is_older(write, *newest));
                let accessed = if of_reads { read } else { write.filter(|_| is_acknowledged) };
                if let Some(write) = accessed.filter(|write| !trace.is_versioned || !is_older(*write)) {
                    before.insert(key, (write, position));
                }
                accesses += 1;
                if accesses.is_multiple_of(STRIDE) {
                    meter.check(self.bytes())?;
                }
            }
        }
        Ok(())
    }

    /// Claims that a write is not older than the earlier reads, or writes, of its session, and that sessions which saw the
    /// write read no older values of other keys.
    fn add_others(&mut self, trace: &Trace, of_reads: bool, meter: &mut Meter) -> Result<(), Limit> {
        let mut pasts: Vec<Vec<Past>> = vec![Vec::new(); trace.keys.len()];
        for (session, accesses) in (0..).zip(&trace.sessions) {
            for (index, &Access { position, key, read, write, .. }) in (0..).zip(accesses) {
                let of_key = &mut pasts[key as usize];
                let own = of_key.last_mut().filter(|(of, _)| *of == session).map(|(_, links)| links);
                let before = own.as_ref().and_then(|links| links.last().copied());
                if let (Some(link), Some(write)) = (before, write) {
                    self.add(Source::Past(link, position), write, position, position);
                    // Without versions this claim can hardly be contradicted, so it does not count as a check.
                    self.examined -= u64::from(!trace.is_versioned);
                }
                let Some(write) = (if of_reads { read } else { write }) else { continue };
                match own {
                    Some(links) => links.push(self.links.len() as LinkId),
                    None => of_key.push((session, vec![self.links.len() as LinkId])),
                }
                self.links.push(Link { write, position, index, before });
            }
            meter.check(self.bytes())?;
        }
        let mut visits = 0;
        for (session, accesses) in (0..).zip(&trace.sessions) {
            let mut seen = Seen::default();
            for (access, read) in accesses.iter().filter_map(|access| Some((access, access.read?))) {
                visits += 1 + self.add_seen(&seen, &pasts[access.key as usize], access, read);
                let Write { session: writer, index, key, position, .. } = trace.writes[read as usize];
                if writer != NONE && writer != session {
                    SeenWrite { index, key, position, by: access.position }
                        .record(seen.entry(writer).or_default());
                }
                if visits >= STRIDE {
                    visits = 0;
                    meter.check(self.bytes())?;
                }
            }
        }
        Ok(())
    }

    /// Adds the claims on a read that follow from seen writes of other sessions; returns the number of examined sessions.
    fn add_seen(&mut self, seen: &Seen, pasts: &[Past], access: &Access, target: WriteId) -> usize {
        let claim = |(session, links): &Past| {
            let mut latest = seen.get(session).into_iter().flatten().flatten();
            let Some(seen) = latest.find(|seen| seen.key != access.key) else { return };
            let length = links.partition_point(|link| self.links[*link as usize].index < seen.index);
            if let Some(link) = links[..length].last() {
                self.add(Source::Past(*link, seen.position), target, seen.by, access.position);
            }
        };
        if pasts.len() <= seen.len() {
            pasts.iter().for_each(claim);
        } else {
            let places =
                seen.keys().filter_map(|session| pasts.binary_search_by_key(session, |past| past.0).ok());
            // The result must not depend on the order of the hash map.
            let mut places = Vec::from_iter(places);
            places.sort_unstable();
            places.into_iter().map(|at| &pasts[at]).for_each(claim);
        }
        pasts.len().min(seen.len())
    }
}

/// The number of accesses between two checks of the limits.
const STRIDE: usize = 1024;

/// A session, and the links of its accesses to a key. The pasts of a key are sorted by session.
type Past = (u32, Vec<LinkId>);

/// By session: the latest of its writes that was seen, and the latest one of another key.
type Seen = FxHashMap<u32, [Option<SeenWrite>; 2]>;

/// A write of another session: its index in that session, its key, its operation and the read that saw it.
#[derive(Clone, Copy)]
struct SeenWrite {
    index: u32,
    key: u32,
    position: u32,
    by: u32,
}

impl SeenWrite {
    fn record(self, [first, second]: &mut [Option<Self>; 2]) {
        let is_later = |other: Option<Self>| other.is_none_or(|other| other.index < self.index);
        let is_of_other_key = first.is_some_and(|first| first.key != self.key);
        if is_later(*first) {
            if is_of_other_key {
                *second = *first;
            }
            *first = Some(self);
        } else if is_of_other_key && is_later(*second) {
            *second = Some(self);
        }
    }
}
