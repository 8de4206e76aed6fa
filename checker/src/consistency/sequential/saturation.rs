//! Infers the order of operations on registers that every explanation of the reads must keep.
//!
//! Initially known: the order of every process; a write comes before its reads; a read of the initial value
//! comes before every write of the key; and the order of versions. When a read returns a write, every other
//! write of the key comes either before that write or after the read. So a write that comes before the read
//! also comes before the write that it returned, and a write that comes after the returned write also comes
//! after the read. This is repeated until nothing new follows. A cycle proves that there is no order; the
//! absence of cycles proves nothing (Gibbons and Korach infer the same).
//!
//! The predecessors of an operation are stored as one number per process: how many of its operations come
//! before.

use rustc_hash::FxHashMap;

use super::access::{Access, Accesses, KeyAccesses};
use super::{Place, Prefix, Problem};
use crate::cycles::{shortest_path, starts_in};
use crate::meter::{Limit, Meter, Poller};

/// The maximum number of nodes from which short cycles are searched.
const MAX_STARTS: usize = 64;

/// The number of an operation; those of one process are consecutive.
pub(super) type Node = u32;

/// Why one operation comes before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// Both belong to one process.
    Process,
    /// The second read the write of the first.
    Read,
    /// The first read the initial value, and the second wrote.
    Initial,
    /// The first is a part of the initial state.
    Beginning,
    /// Their versions show the order.
    Versions,
    /// The first did not read what the second wrote.
    Missed,
    /// It is only assumed, because the first ended before the second began.
    Assumed,
    /// The first comes before this read of the second one's write.
    BeforeRead(Node),
    /// The first read this write, and the second is a later write.
    Overwrites(Node),
}

/// A relation between two operations, the first one first.
pub(super) type Known = (Place, Place, Reason);

#[derive(Debug, Clone, Copy)]
pub(super) struct Edge {
    pub from: Node,
    pub to: Node,
    pub reason: Reason,
    /// Edges from which this one was inferred have smaller numbers.
    age: u32,
}

/// The inferred order.
pub(super) struct Saturation {
    /// The first node of every process, and the number of all nodes.
    offsets: Vec<u32>,
    edges: Vec<Vec<Edge>>,
    /// For every node and every process the number of the process's operations that come before the node.
    before: Vec<u32>,
    /// The reads of every write.
    readers: FxHashMap<Place, Vec<Place>>,
    /// For every process whether its last operation is unnecessary.
    unnecessary: Vec<bool>,
    /// Nodes that are in a cycle or come after one.
    pub unordered: Vec<Node>,
    added: u32,
}

impl Saturation {
    /// Infers the order from the accesses and from other relations.
    pub(super) fn new(
        problem: &Problem<'_>,
        accesses: &Accesses,
        relations: &[Known],
        meter: &mut Meter,
    ) -> Result<Self, Limit> {
        let mut offsets = vec![0];
        for session in &problem.sessions {
            offsets.push(offsets[offsets.len() - 1] + session.len() as u32);
        }
        let (nodes, sessions) = (problem.len(), problem.sessions.len());
        let bytes = base_bytes(nodes, sessions);
        meter.check_memory(bytes)?;
        let mut saturation = Self {
            offsets,
            edges: vec![Vec::new(); nodes],
            before: vec![0; nodes * sessions],
            readers: FxHashMap::default(),
            unnecessary: accesses.unnecessary.clone(),
            unordered: Vec::new(),
            added: 0,
        };
        accesses.keys().for_each(|key| saturation.add_known(key, accesses.is_versioned));
        relations.iter().for_each(|(one, other, reason)| saturation.add(*one, *other, *reason));
        if let Some(assumed) = problem.assumed() {
            let last = Place { session: assumed as u32, index: problem.sessions[assumed].len() as u32 - 1 };
            for session in (0..sessions as u32).filter(|session| *session != last.session) {
                saturation.add(last, Place { session, index: 0 }, Reason::Beginning);
            }
        }
        loop {
            meter.check(bytes + saturation.bytes_of_edges())?;
            let before = saturation.added;
            if !saturation.propagate(meter)? || accesses.is_versioned {
                break;
            }
            for key in accesses.keys() {
                saturation.infer(key, meter)?;
            }
            if saturation.added == before {
                break;
            }
        }
        Ok(saturation)
    }

    pub(super) fn bytes(&self) -> u64 {
        base_bytes(self.edges.len(), self.sessions()) + self.bytes_of_edges()
    }

    fn bytes_of_edges(&self) -> u64 {
        2 * u64::from(self.added) * size_of::<Edge>() as u64
    }

    pub(super) fn place(&self, node: Node) -> Place {
        let session = self.offsets.partition_point(|offset| *offset <= node) as u32 - 1;
        Place { session, index: node - self.offsets[session as usize] }
    }

    fn node(&self, place: Place) -> Node {
        self.offsets[place.session as usize] + place.index
    }

    fn sessions(&self) -> usize {
        self.offsets.len() - 1
    }

    fn before(&self, node: Node) -> &[u32] {
        let sessions = self.sessions();
        &self.before[node as usize * sessions..(node as usize + 1) * sessions]
    }

    /// Whether the next operation of a process can be useful, and all its predecessors are done.
    pub(super) fn allows(&self, done: &[u32], session: u32) -> bool {
        let node = self.offsets[session as usize] + done[session as usize];
        let is_last = node + 1 == self.offsets[session as usize + 1];
        if is_last && self.unnecessary[session as usize] {
            return false;
        }
        self.before(node).iter().zip(done).all(|(before, done)| before <= done)
    }

    /// Whether an operation other than `next` still has to read the value of a key, which is written only once.
    pub(super) fn is_awaited(&self, prefix: &Prefix, key: usize, next: Place) -> bool {
        let mut readers =
            prefix.holders[key].and_then(|write| self.readers.get(&write)).into_iter().flatten();
        readers.any(|read| *read != next && prefix.done[read.session as usize] <= read.index)
    }

    /// Whether a value was written only once, and read.
    pub(super) fn is_read(&self, write: Place) -> bool {
        self.readers.get(&write).is_some_and(|readers| !readers.is_empty())
    }

    /// Whether a value was written only once, and never read.
    pub(super) fn is_unread(&self, write: Place) -> bool {
        self.readers.get(&write).is_some_and(Vec::is_empty)
    }

    pub(super) fn comes_before(&self, one: Place, other: Place) -> bool {
        self.before(self.node(other))[one.session as usize] > one.index
    }

    fn add(&mut self, from: Place, to: Place, reason: Reason) {
        let (from, to) = (self.node(from), self.node(to));
        if from != to {
            self.added += 1;
            self.edges[from as usize].push(Edge { from, to, reason, age: self.added });
        }
    }

    fn add_known(&mut self, key: &KeyAccesses, is_versioned: bool) {
        for write in key.writers.values() {
            self.readers.entry(*write).or_default();
        }
        let mut written: Vec<(u64, Place)> =
            key.all.iter().filter_map(|access| Some((access.write?, access.place))).collect();
        written.sort_unstable();
        if is_versioned {
            written.windows(2).for_each(|pair| self.add(pair[0].1, pair[1].1, Reason::Versions));
        }
        for access in &key.all {
            let Some(read) = access.read else { continue };
            if let Some(writer) = key.writers.get(&read) {
                self.add(*writer, access.place, Reason::Read);
                self.readers.entry(*writer).or_default().push(access.place);
            }
            if is_versioned {
                self.add_version(&written, access.place, read);
            }
        }
    }

    /// Orders a read of a version after the writes of smaller ones and before those of larger ones.
    fn add_version(&mut self, written: &[(u64, Place)], read: Place, version: u64) {
        let newer = written.partition_point(|(other, _)| *other <= version);
        let older = newer.checked_sub(1).map(|at| written[at]).filter(|(other, _)| *other < version);
        if let Some((_, write)) = older {
            self.add(write, read, Reason::Versions);
        }
        let newer = written[newer..].iter().find(|(_, write)| *write != read);
        if let Some((_, write)) = newer {
            self.add(read, *write, Reason::Versions);
        }
    }

    /// Counts the predecessors of every operation; returns whether there is an order.
    fn propagate(&mut self, meter: &Meter) -> Result<bool, Limit> {
        let (nodes, sessions) = (self.edges.len(), self.sessions());
        let mut waits = vec![0_u32; nodes];
        for node in 0..nodes as Node {
            let place = self.place(node);
            waits[node as usize] += u32::from(place.index > 0);
            self.edges[node as usize].iter().for_each(|edge| waits[edge.to as usize] += 1);
        }
        let mut ready: Vec<Node> = (0..nodes as Node).filter(|node| waits[*node as usize] == 0).collect();
        let mut past = vec![0; sessions];
        let mut poller = Poller::new(meter);
        while let Some(node) = ready.pop() {
            poller.spend(sessions)?;
            let place = self.place(node);
            past.copy_from_slice(self.before(node));
            past[place.session as usize] = place.index + 1;
            let next = (node + 1 < self.offsets[place.session as usize + 1]).then_some(node + 1);
            let (edges, before) = (&self.edges[node as usize], &mut self.before);
            for to in edges.iter().map(|edge| edge.to).chain(next) {
                let counts = &mut before[to as usize * sessions..(to as usize + 1) * sessions];
                counts.iter_mut().zip(&past).for_each(|(count, past)| *count = (*count).max(*past));
                waits[to as usize] -= 1;
                if waits[to as usize] == 0 {
                    ready.push(to);
                }
            }
        }
        self.unordered = (0..nodes as Node).filter(|node| waits[*node as usize] > 0).collect();
        Ok(self.unordered.is_empty())
    }

    fn infer(&mut self, key: &KeyAccesses, meter: &Meter) -> Result<(), Limit> {
        let mut poller = Poller::new(meter);
        for access in &key.all {
            poller.spend(key.writes.len())?;
            match access.read {
                Some(0) => key.writes.iter().for_each(|writes| self.infer_initial(access, writes)),
                Some(name) => {
                    let Some(source) = key.writers.get(&name).copied() else { continue };
                    key.writes.iter().for_each(|writes| self.infer_read(access, source, writes));
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Orders a read of the initial value before the first write of a process.
    fn infer_initial(&mut self, access: &Access, writes: &[Place]) {
        let first = writes.iter().find(|write| **write != access.place);
        if let Some(first) = first.filter(|first| !self.comes_before(access.place, **first)) {
            self.add(access.place, *first, Reason::Initial);
        }
    }

    /// Orders a read of `source` and the writes of one process.
    fn infer_read(&mut self, access: &Access, source: Place, writes: &[Place]) {
        let read = access.place;
        let reached = self.before(self.node(read))[writes[0].session as usize];
        let earlier = writes.partition_point(|write| write.index < reached);
        let last = writes[..earlier].iter().rev().find(|write| **write != source && **write != read);
        if let Some(last) = last.filter(|last| !self.comes_before(**last, source)) {
            self.add(*last, source, Reason::BeforeRead(self.node(read)));
        }
        let later = writes.partition_point(|write| !self.comes_before(source, *write));
        let first = writes[later..].iter().find(|write| **write != read && **write != source);
        if let Some(first) = first.filter(|first| !self.comes_before(read, **first)) {
            self.add(read, *first, Reason::Overwrites(self.node(source)));
        }
    }

    fn edges_from(&self, node: Node) -> impl Iterator<Item = Edge> + '_ {
        let place = self.place(node);
        let has_next = node + 1 < self.offsets[place.session as usize + 1];
        let next = has_next.then_some(Edge { from: node, to: node + 1, reason: Reason::Process, age: 0 });
        self.edges[node as usize].iter().copied().chain(next)
    }

    /// A cycle, if there is one; a short one if there is time.
    pub(super) fn cycle(&self, meter: &Meter) -> Option<Vec<Edge>> {
        let starts = self
            .unordered
            .iter()
            .take(starts_in(self.unordered.len(), MAX_STARTS))
            .take_while(|_| meter.check_time().is_ok());
        let cycles = starts.filter_map(|node| self.path(*node, *node, u32::MAX));
        cycles.min_by_key(Vec::len).or_else(|| self.any_cycle())
    }

    /// Every node in a cycle or after one has such a node as a predecessor, so following predecessors leads
    /// into a cycle.
    fn any_cycle(&self) -> Option<Vec<Edge>> {
        let mut into: FxHashMap<Node, Edge> = FxHashMap::default();
        for edge in self.unordered.iter().flat_map(|node| self.edges_from(*node)) {
            into.entry(edge.to).or_insert(edge);
        }
        let node =
            self.unordered.iter().try_fold(*self.unordered.first()?, |to, _| Some(into.get(&to)?.from))?;
        let mut cycle = shortest_path(node, node, |to| [(into[&to], into[&to].from)].into_iter())?;
        cycle.reverse();
        Some(cycle)
    }

    /// The shortest path from one operation to another over edges that were added before `age`.
    fn path(&self, from: Node, to: Node, age: u32) -> Option<Vec<Edge>> {
        shortest_path(from, to, |node| {
            self.edges_from(node).filter(move |edge| edge.age < age).map(|edge| (edge, edge.to))
        })
    }

    /// The path between other operations from which an edge was inferred.
    pub(super) fn evidence_for(&self, edge: Edge) -> Vec<Edge> {
        match edge.reason {
            Reason::BeforeRead(read) => self.path(edge.from, read, edge.age).unwrap_or_default(),
            Reason::Overwrites(write) => self.path(write, edge.to, edge.age).unwrap_or_default(),
            _ => Vec::new(),
        }
    }
}

/// The memory for the numbers of predecessors, and for the edges, reads and accesses of each operation.
fn base_bytes(nodes: usize, sessions: usize) -> u64 {
    let per_node = size_of::<Vec<Edge>>() + 4 * size_of::<Place>() + 2 * size_of::<Access>();
    (nodes * (sessions * size_of::<u32>() + per_node)) as u64
}
