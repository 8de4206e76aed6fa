//! Finds reads that miss visible writes: read atomic and causal consistency.
//!
//! A transaction that reads from another one must see all its writes. Under causal consistency it must also see
//! everything that was visible to the other one, and earlier transactions of its process. A list contains
//! everything that was appended before. A register does not, so only a read of its initial value certainly
//! misses a write; `registers` covers the other cases.
//!
//! The visible transactions are kept as a vector clock: for every process the latest visible transaction. A
//! process writes a key in the order of its transactions, so only the latest write must be checked. This is the
//! method of AWDIT (Møldrup and Pavlogiannis, 2025), with time linear in transactions times processes. Here it
//! is limited to transactions in cycles, because a missed write always causes a cycle.

use history::{Outcome, Process, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::log::Log;
use super::phenomenon::{KeyAnomalies, Phenomenon};
use crate::cycles::{CyclicGraph, Dependency, MicroOp, View, bits};
use crate::grouping::Keyed;
use crate::meter::{Limit, Meter, Poller};

/// A write that a read may miss: key, process, transaction, value.
type Write = (ValueId, u32, u32, ValueId);

struct Examination<'a, 'b> {
    log: &'a Log<'a>,
    /// Edges from transactions to those that read from them, and to the next one of their process.
    view: &'a View<'a>,
    /// Keys to which their initial value was written, so that a read of it may have seen that write.
    reset: FxHashSet<ValueId>,
    key_anomalies: &'b mut KeyAnomalies,
}

/// Searches for fractured reads and causality violations among transactions in cycles.
pub(super) fn examine(
    log: &Log,
    graph: &CyclicGraph,
    found: &mut KeyAnomalies,
    meter: &Meter,
) -> Result<(), Limit> {
    let view = &graph.view(bits(&[Dependency::Wr, Dependency::Process]), None);
    let is_reset = |key: &usize| {
        log.accesses[*key].iter().any(|a| a.is_write() && log.is_initial(log.keys[*key], a.value))
    };
    let reset = (0..log.keys.len()).filter(is_reset).map(|key| log.keys[key]).collect();
    let mut examination = Examination { log, view, reset, key_anomalies: found };
    let mut poller = Poller::new(meter);
    examination.find_fractured_reads(&mut poller)?;
    // Causal consistency implies read atomic, so it is already ruled out.
    if examination.key_anomalies.kept.iter().any(|kept| kept.phenomenon == Phenomenon::FracturedRead) {
        return Ok(());
    }
    examination.follow_causes(meter, &mut poller)
}

impl<'a> Examination<'a, '_> {
    /// The states of transactions, with these transactions.
    fn places(&self) -> impl Iterator<Item = (u32, u32)> + use<'a> {
        let view = self.view;
        let places = (0..view.states() as u32).filter(|place| view.is_transaction(*place));
        places.map(|place| (place, view.name(place)))
    }

    /// Whether a read certainly returned a version before the one with this value.
    fn is_missed(&self, read: &MicroOp, value: ValueId) -> bool {
        if self.log.is_list {
            return !self.log.values().elements(read.value).contains(&value);
        }
        self.log.is_initial(read.key, read.value) && !self.reset.contains(&read.key)
    }

    fn find_fractured_reads(&mut self, poller: &mut Poller) -> Result<(), Limit> {
        for (place, writer) in self.places() {
            let writes: Vec<MicroOp> = self.log.writes(writer).collect();
            for (_, head) in self.view.arrows(place).filter(|(why, _)| *why == Dependency::Wr) {
                poller.spend(writes.len())?;
                let reader = self.view.name(head);
                let missed = self.log.reads(reader).find_map(|read| {
                    writes.iter().find(|write| write.key == read.key && self.is_missed(&read, write.value))
                });
                if let Some(MicroOp { key, value, .. }) = missed {
                    self.key_anomalies.add(Phenomenon::FracturedRead, *key, *value, &[reader, writer]);
                }
            }
        }
        Ok(())
    }

    /// Propagates vector clocks in topological order. Transactions in a cycle of reads and processes are never
    /// reached; such a cycle is a violation itself.
    fn follow_causes(&mut self, meter: &Meter, poller: &mut Poller) -> Result<(), Limit> {
        let (processes, writes) = self.list_writes();
        let width = processes.len();
        // The number of edges that lead to every state.
        let mut waiting = vec![0_u32; self.view.states()];
        let edges = self.places().flat_map(|(place, _)| self.view.arrows(place));
        edges.for_each(|(_, head)| waiting[head as usize] += 1);
        let _clocks = meter.holding((waiting.len() * width * size_of::<u32>()) as u64)?;
        // For every state and process one more than the latest visible transaction, or 0.
        let mut clocks = vec![0_u32; waiting.len() * width];
        let mut ready: Vec<u32> =
            self.places().map(|(place, _)| place).filter(|place| waiting[*place as usize] == 0).collect();
        while let Some(place) = ready.pop() {
            let transaction = self.view.name(place);
            let mut clock = clocks[place as usize * width..][..width].to_vec();
            poller.spend(width)?;
            self.compare(transaction, &clock, &writes);
            let own = processes[&self.log.timeline.process(transaction)] as usize;
            clock[own] = clock[own].max(transaction + 1);
            for (_, head) in self.view.arrows(place) {
                let later = &mut clocks[head as usize * width..][..width];
                later.iter_mut().zip(&clock).for_each(|(later, seen)| *later = (*later).max(*seen));
                waiting[head as usize] -= 1;
                if waiting[head as usize] == 0 {
                    ready.push(head);
                }
            }
        }
        Ok(())
    }

    /// Numbers for the processes, and all writes that certainly took effect, ascending.
    fn list_writes(&self) -> (FxHashMap<Process, u32>, Vec<Write>) {
        let (mut processes, mut writes) = (Keyed::<Process>::new(), Vec::new());
        for (place, writer) in self.places() {
            let process = processes.number(self.log.timeline.process(writer));
            // Nothing follows a transaction of unknown outcome, unless another one read from it.
            if self.log.timeline.outcome(writer) == Outcome::Ok || self.view.arrows(place).next().is_some() {
                writes.extend(self.log.writes(writer).map(|write| (write.key, process, writer, write.value)));
            }
        }
        writes.sort();
        (processes.numbers, writes)
    }

    /// Compares the reads of a transaction with the writes that are visible by its clock.
    fn compare(&mut self, reader: u32, clock: &[u32], writes: &[Write]) {
        for read in self.log.reads(reader) {
            for (process, seen) in clock.iter().enumerate().filter(|(_, seen)| **seen > 0) {
                let until = (read.key, process as u32, *seen, ValueId::ABSENT);
                let latest = writes[..writes.partition_point(|write| *write < until)].last();
                if let Some((key, by, writer, value)) = latest
                    && (*key, *by) == (read.key, process as u32)
                    && self.is_missed(&read, *value)
                {
                    self.key_anomalies.add(Phenomenon::CausalityViolation, *key, *value, &[reader, *writer]);
                    return;
                }
            }
        }
    }
}
