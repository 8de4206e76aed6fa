//! Cycles of transactions.
//!
//! A transaction *commits* at one moment, before it is acknowledged, and its messages are polled later. It
//! *sends* earlier, so the messages of concurrent transactions can be interleaved. This has consequences for
//! the dependencies of Adya and Elle:
//! * `wr`, the second polled a message of the first: the first committed before the second did. Cycles need no
//!   other dependency, because consumers read committed messages. Messages that the second sent *before* the
//!   poll may be older.
//! * Process and real time: the first was acknowledged before the second began, and so before all its sends and
//!   polls.
//! * `ww`, the second has a later message in a partition: the first had *sent* before the second committed.
//!   This does not order their commits, so the dependency only counts after one that precedes all sends of the
//!   first: real time, a process, or a poll before its sends. Cycles of `ww` alone are possible. Contradictory
//!   offsets are reported as such and order nothing.
//! * `rw`, the first did not get a message of the second: no order. A poll returns what its consumer has
//!   fetched, not all messages.
//!
//! So `G1c` is possible, and `G0` only together with processes or real time: a message that was sent later has
//! the smaller offset, which the producer did not get (otherwise it is a `nonmonotonic-send`). Jepsen's `kafka`
//! workload counts `wr` and real time; with `ww-deps` also every `ww`, and then allows `G0` and `G1c`, because
//! both are normal. It does not count `rw`.
//!
//! A transaction of unknown outcome was committed if one of its messages was polled. Its other messages are
//! known only from such polls, and its own polls are unknown.

use history::ValueId;

use super::{Step, Trace};
use crate::checks::inspection::Inspection;
use crate::checks::version_order::Entry;
use crate::cycles::{
    Cycle, CyclicGraph, Dependencies, Dependency, Edges, Explain, Link, MicroOp, MicroOperation, Order,
    Timeline, bits, by_invocation, short_cycle,
};
use crate::meter::{Limit, Poller};
use crate::text::Text;

/// Anomalies of offsets that make them useless for ordering.
const CONTRADICTIONS: [&str; 3] = ["inconsistent-offsets", "duplicate", "nonmonotonic-send"];

/// `wr` without and with a send of the second transaction before its poll.
const POLLED: [Dependency; 2] = [Dependency::Wr, Dependency::WrLate];

/// The counted dependencies: polls alone, then with the order of messages, with processes, and with real time.
const COUNTED: [u16; 4] = {
    let polls = bits(&POLLED);
    let data = polls | bits(&[Dependency::Ww]);
    let process = data | bits(&[Dependency::Process]);
    [polls, data, process, process | bits(&[Dependency::Realtime])]
};

/// The order of messages does not count after a dependency that does not precede all sends of a transaction.
const APART: [u16; 2] = [bits(&[Dependency::Ww, Dependency::WrLate]), bits(&[Dependency::Ww])];

/// The memory per operation, in bytes: its position, its number, and its successor in time.
const BYTES_PER_OPERATION: usize = 3 * size_of::<u32>();

/// An operation that neither sends nor polls.
const NONE: u32 = u32::MAX;

/// Reports one cycle, if there are any: the one with the fewest kinds of dependencies.
pub(super) fn of_transactions(trace: &Trace, inspection: &mut Inspection) -> Result<(), Limit> {
    let operations = inspection.text.operations;
    let mut meter = inspection.meter.holding((operations.len() * BYTES_PER_OPERATION) as u64)?;
    let explainer = Explainer::new(trace, inspection.text);
    let has_order = !CONTRADICTIONS.iter().any(|kind| inspection.has_reported(kind));
    let graph = {
        let mut of_edges = meter.clone();
        let mut edges = Edges::new(explainer.timeline.len());
        explainer.relate_polls(&mut edges);
        of_edges.check_memory(edges.bytes())?;
        if has_order {
            explainer.relate_sends(&mut edges);
            of_edges.check_memory(edges.bytes())?;
        }
        Dependencies::new(&explainer.timeline, edges, &mut meter)?
    };
    let Some(cyclic_graph) = CyclicGraph::of(&graph, &meter)? else { return Ok(()) };
    let mut poller = Poller::new(&meter);
    for counted in COUNTED {
        if let Some(steps) = short_cycle(&cyclic_graph.view(counted, Some(APART)), &mut poller)? {
            let has_polled = steps.iter().any(|(_, why)| POLLED.contains(why));
            let cycle = if has_polled { Cycle::G1c } else { Cycle::G0 };
            let order = steps.iter().map(|(_, why)| why.order()).max().unwrap_or(Order::Data);
            let explain: &dyn Explain = &explainer;
            inspection.add(explain.cycle(&cycle.kind(order), cycle.damage(order), &explain.links(&steps)));
            break;
        }
    }
    Ok(())
}

/// Explains transactions by their sends and polls.
struct Explainer<'a> {
    trace: &'a Trace,
    text: Text<'a>,
    /// The operations that send or poll.
    timeline: Timeline<'a>,
    /// Their numbers, by position in the history.
    numbers: Vec<u32>,
}

impl<'a> Explainer<'a> {
    fn new(trace: &'a Trace, text: Text<'a>) -> Self {
        let operations = text.operations;
        let functions = ["send", "poll", "txn"].map(|name| operations.names().find(name));
        let mut positions = by_invocation(operations);
        positions.retain(|at| functions.contains(&Some(operations.function(*at as usize))));
        let mut numbers = vec![NONE; operations.len()];
        (0..).zip(&positions).for_each(|(number, at)| numbers[*at as usize] = number);
        Self { trace, text, timeline: Timeline::new(operations, positions), numbers }
    }

    /// Adds edges from the sender of a message to every transaction that polled it.
    fn relate_polls(&self, edges: &mut Edges) {
        let mut sends = self.trace.sends.iter().peekable();
        for (place, step) in self.trace.consumers.iter().enumerate() {
            let Step::Polled(polled) = *step else { continue };
            while sends.next_if(|send| send.at < polled.at).is_some() {}
            let has_sent =
                sends.peek().is_some_and(|send| send.at == polled.at && send.steps_before <= place);
            if let Ok(sender) = self.trace.writers.source(self.text, polled.sequence, polled.value, polled.at)
            {
                edges.add(self.numbers[sender], POLLED[usize::from(has_sent)], self.numbers[polled.at]);
            }
        }
    }

    /// Adds edges from the sender of a message to all senders of later messages in the partition.
    fn relate_sends(&self, edges: &mut Edges) {
        let sender = |entry: &Entry| Some(self.numbers[self.trace.sender(entry)?]);
        for partition in self.trace.order.entries.chunk_by(|a, b| a.sequence == b.sequence) {
            let mut senders: Vec<u32> = partition.iter().filter_map(sender).collect();
            senders.dedup();
            let later = edges.chain(senders.iter().skip(1).copied());
            for (sender, junction) in senders.iter().zip(later..edges.nodes) {
                edges.add(*sender, Dependency::Ww, junction);
            }
        }
    }

    fn offset(&self, sent: &MicroOp) -> Option<i64> {
        let is_it = |entry: &&Entry| entry.sequence == sent.key.0 && entry.value == sent.value;
        self.trace.order.entries.iter().find(is_it).map(|entry| entry.number)
    }

    fn partition(&self, micro_op: MicroOp) -> String {
        format!("partition {}", self.text.show(micro_op.key))
    }
}

impl Explain for Explainer<'_> {
    fn timeline(&self) -> &Timeline<'_> {
        &self.timeline
    }

    fn micro_ops(&self, transaction: u32) -> Vec<MicroOp> {
        let (at, consumers) = (self.timeline.position(transaction), &self.trace.consumers);
        let sent = self.trace.sent_by(at).map(|send| {
            (send.steps_before, MicroOp { is_write: true, key: send.partition, value: send.value })
        });
        let first = consumers.partition_point(|step| step.at() < at);
        let steps = (first + 1..).zip(&consumers[first..]).take_while(|(_, step)| step.at() == at);
        let polled = steps.filter_map(|(steps, step)| match step {
            Step::Polled(Entry { sequence, value, .. }) => {
                Some((steps, MicroOp { is_write: false, key: ValueId(*sequence), value: *value }))
            }
            _ => None,
        });
        let mut micro_ops: Vec<(usize, MicroOp)> = polled.chain(sent).collect();
        micro_ops.sort_by_key(|(steps, _)| *steps);
        micro_ops.into_iter().map(|(_, micro_op)| micro_op).collect()
    }

    fn link(&self, from: u32, why: Dependency, to: u32) -> Link {
        let is_later = |one: &MicroOp, other: &MicroOp| match why {
            Dependency::Ww => {
                other.is_write && self.offset(one).is_some_and(|at| Some(at) < self.offset(other))
            }
            _ => POLLED.contains(&why) && !other.is_write && one.value == other.value,
        };
        // A message that the first transaction sent, and a related later micro-operation of the second one.
        let first = self.micro_ops(from);
        let micro_ops = self.micro_ops(to).into_iter().find_map(|other| {
            let mut sent = first.iter().filter(|one| one.is_write && one.key == other.key);
            Some([*sent.find(|one| is_later(one, &other))?, other])
        });
        Link { from, why, to, micro_ops, witnesses: None }
    }

    fn reason(&self, _: &Link, [one, other]: [&str; 2], [first, second]: [MicroOp; 2]) -> String {
        let (partition, sent) = (self.partition(first), self.text.show(first.value));
        if second.is_write {
            let later = self.text.show(second.value);
            return format!("{other} sent {later} to {partition}, after {sent}, sent by {one}");
        }
        format!("{other} polled {sent} from {partition}, sent by {one}")
    }

    fn describe(&self, micro_op: MicroOp) -> String {
        let MicroOperation { f, key, value, .. } = self.micro_operation(micro_op);
        format!("{f} {value} {} {key}", if micro_op.is_write { "to" } else { "from" })
    }

    fn micro_operation(&self, micro_op: MicroOp) -> MicroOperation {
        let f = if micro_op.is_write { "send" } else { "poll" };
        let (key, value) = (self.partition(micro_op), self.text.show(micro_op.value));
        MicroOperation { f: f.to_owned(), key, value, is_cited: false }
    }
}

#[cfg(test)]
mod tests;
