//! All anomalies of a history: those of single keys, and cycles of dependencies.

use std::ops::Range;

use super::cycle::cycles;
use super::log::Log;
use super::phenomenon::{KeyAnomalies, Phenomenon};
use super::{Isolation, lists, registers, versions, visibility};
use crate::cycles::{CyclicGraph, Dependencies, Dependency, Edges, Step};
use crate::grouping::Groups;
use crate::meter::{Limit, Meter, Poller};
use crate::parallel::{OPERATIONS_PER_THREAD, in_parallel};
use crate::{Anomaly, Spec};

/// The number of accesses between two checks of the budget.
const ACCESSES_PER_CHECK: usize = 1 << 16;

/// The anomalies found so far; they are certain even when the budget was exhausted.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    pub key_anomalies: KeyAnomalies,
    pub cycles: Vec<(Phenomenon, Vec<Step>)>,
    /// Models without an order that explains every read.
    pub unordered: Vec<(Phenomenon, Anomaly)>,
    /// Whether the budget was exhausted before an order of registers was found or ruled out.
    pub is_undecided: bool,
}

impl Evidence {
    /// Searches for anomalies that the claim forbids, and for others as far as the budget allows.
    pub(super) fn find(
        &mut self,
        spec: Spec,
        claim: Isolation,
        log: &Log,
        meter: &mut Meter,
    ) -> Result<(), Limit> {
        if spec != Spec::ListAppend {
            return self.find_in_registers(claim, log, meter);
        }
        let edges = relate_lists(log, &mut self.key_anomalies, meter)?;
        self.find_cycles(spec, claim, log, edges, meter)
    }

    /// Searches for cycles of dependencies.
    pub(super) fn find_cycles(
        &mut self,
        spec: Spec,
        claim: Isolation,
        log: &Log,
        edges: Edges,
        meter: &mut Meter,
    ) -> Result<(), Limit> {
        let graph = Dependencies::new(&log.timeline, edges, meter)?;
        let Some(cyclic_graph) = CyclicGraph::of(&graph, meter)? else { return Ok(()) };
        cycles(log, &cyclic_graph, claim, &mut self.cycles, &mut Poller::new(meter))?;
        let is_decided =
            self.cycles.iter().any(|(phenomenon, _)| phenomenon.is_forbidden_by(Isolation::ReadAtomic));
        if is_decided {
            return Ok(());
        }
        let examined = visibility::examine(spec, log, &cyclic_graph, &mut self.key_anomalies, meter);
        if claim.implies(Isolation::ReadAtomic) { examined } else { Ok(()) }
    }

    /// Whether a model forbids any of the anomalies.
    pub(super) fn rules_out(&self, model: Isolation) -> bool {
        let of_keys = self.key_anomalies.kept().iter().map(|key_anomaly| key_anomaly.phenomenon);
        let of_cycles = self.cycles.iter().map(|(phenomenon, _)| *phenomenon);
        let of_orders = self.unordered.iter().map(|(phenomenon, _)| *phenomenon);
        of_keys.chain(of_cycles).chain(of_orders).any(|phenomenon| phenomenon.is_forbidden_by(model))
    }
}

/// Each thread takes consecutive keys, so that the edges and anomalies have the same order as with one thread.
fn relate_lists(log: &Log, key_anomalies: &mut KeyAnomalies, meter: &Meter) -> Result<Edges, Limit> {
    let (keys, transactions) = (log.keys.len(), log.timeline.len());
    let threads = history::threads::for_work(keys.min(transactions / OPERATIONS_PER_THREAD));
    let relate = |part: usize, scratch: &mut lists::Scratch| {
        let (mut edges, mut found, mut meter) =
            (Edges::new(transactions), KeyAnomalies::default(), meter.clone());
        let done = for_keys(log, part * keys / threads..(part + 1) * keys / threads, &mut meter, |key| {
            lists::relate(log, key, scratch, &mut edges, &mut found);
            edges.bytes()
        });
        (found, done.map(|()| edges), meter)
    };
    let parts = in_parallel(threads, &Vec::from_iter(0..threads), lists::Scratch::default, relate);
    parts.iter().for_each(|(_, (found, ..))| key_anomalies.append(found));
    let mut parts = parts.into_iter().map(|(_, (_, edges, _))| edges);
    let first = parts.next().expect("invariant: there is a thread")?;
    parts.try_fold(first, |edges, later| Ok(edges.followed_by(&later?, transactions as u32)))
}

/// The source of each access to a register, and the resulting edges.
pub(super) fn attribute(
    log: &Log,
    key_anomalies: &mut KeyAnomalies,
    meter: &Meter,
) -> Result<(Edges, Vec<u32>), Limit> {
    let mut edges = Edges::new(log.timeline.len());
    let (mut writes, mut sources) = (Vec::new(), Vec::new());
    for_keys(log, 0..log.keys.len(), &mut meter.clone(), |key| {
        registers::attribute(log, key, &mut writes, &mut sources, &mut edges, key_anomalies);
        edges.bytes() + size_of_val(&sources[..]) as u64
    })?;
    Ok((edges, sources))
}

/// Adds the dependencies from the order of versions, as far as that can be inferred.
pub(super) fn relate_registers(
    log: &Log,
    sources: &[u32],
    edges: &mut Edges,
    key_anomalies: &mut KeyAnomalies,
    meter: &mut Meter,
) -> Result<(), Limit> {
    let reads = edges.all.iter().filter(|(_, arrow)| arrow.dependency() == Dependency::Wr);
    let read_from = Groups::new(log.timeline.len(), reads.map(|(writer, arrow)| (arrow.node(), *writer)));
    let more_bytes =
        ((log.timeline.len() + 1 + read_from.all.len() + sources.len()) * size_of::<u32>()) as u64;
    let mut scratch = versions::Scratch::default();
    for_keys(log, 0..log.keys.len(), meter, |key| {
        let (sources, scratch) = (&sources[log.accesses.range(key)], &mut scratch);
        versions::Key { log, key, sources, read_from: &read_from, scratch, key_anomalies }.relate(edges);
        edges.bytes() + more_bytes
    })
}

/// Examines keys, by their indices, within the budget. `examine` returns the memory in use, in bytes.
fn for_keys(
    log: &Log,
    keys: Range<usize>,
    meter: &mut Meter,
    mut examine: impl FnMut(usize) -> u64,
) -> Result<(), Limit> {
    let (mut accesses, last) = (0, keys.end.saturating_sub(1));
    for key in keys {
        let bytes = examine(key);
        accesses += log.accesses[key].len();
        if accesses >= ACCESSES_PER_CHECK || key == last {
            accesses = 0;
            meter.check_time()?;
            meter.check_memory(bytes)?;
        }
    }
    Ok(())
}
