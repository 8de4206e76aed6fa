//! Explains cycles.

use history::ValueId;
use internal::lists::best_places;

use super::cyclic_graph::Step;
use super::graph::{Dependency, Timeline};
use super::{CycleReason, CycleStep, MicroOperation, TransactionCycle, Versions};
use crate::Anomaly;
use crate::text::{Precision, capitalized, joined};

/// The maximum number of steps that are described.
const MAX_DESCRIBED: usize = 8;

/// The maximum number of transactions whose micro-operations are listed.
const MAX_SHOWN: usize = 20;

/// The maximum number of listed micro-operations per transaction.
const MAX_MICRO_OPS: usize = 30;

/// The maximum number of transactions in a drawing, and of micro-operations of each.
const MAX_DRAWN: usize = 24;
const MAX_DRAWN_MICRO_OPS: usize = 8;

const DEFINITION: &str =
    "Each transaction must come before the next one, so the first would come before itself.";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MicroOp {
    pub(crate) is_write: bool,
    pub(crate) key: ValueId,
    pub(crate) value: ValueId,
}

/// Two consecutive transactions of a cycle, and why the first comes before the second.
pub(crate) struct Link {
    pub(crate) from: u32,
    pub(crate) why: Dependency,
    pub(crate) to: u32,
    /// The micro-operations on one key that show the order; `None` where a process or real time shows it.
    pub(crate) micro_ops: Option<[MicroOp; 2]>,
    /// Two transactions that show the order in which the values of a register were written.
    pub(crate) witnesses: Option<[u32; 2]>,
}

pub(crate) trait Explain {
    fn timeline(&self) -> &Timeline<'_>;

    /// The known micro-operations of a transaction, in order.
    fn micro_ops(&self, transaction: u32) -> Vec<MicroOp>;

    /// Finds the reason why one transaction comes before another.
    fn link(&self, from: u32, why: Dependency, to: u32) -> Link;

    /// The reason as text, given the names and the micro-operations of both transactions.
    fn reason(&self, link: &Link, names: [&str; 2], micro_ops: [MicroOp; 2]) -> String;

    /// A micro-operation as text: `append 3 to x`.
    fn describe(&self, micro_op: MicroOp) -> String;

    /// A micro-operation for a drawing, not marked as cited.
    fn micro_operation(&self, micro_op: MicroOp) -> MicroOperation;
}

impl dyn Explain + '_ {
    /// The reasons of a cycle.
    pub(crate) fn links(&self, steps: &[Step]) -> Vec<Link> {
        let next = steps.iter().cycle().skip(1);
        steps.iter().zip(next).map(|((from, why), (to, _))| self.link(*from, *why, *to)).collect()
    }

    /// A cycle of transactions. `damage` is what clients see of it. Every link starts where the previous one ends.
    pub(crate) fn cycle(&self, kind: &str, damage: &str, links: &[Link]) -> Anomaly {
        let timeline = self.timeline();
        let mut text = joined(links.iter().take(MAX_DESCRIBED).map(|link| self.describe_link(link)), "; ");
        if links.len() > MAX_DESCRIBED {
            text += &format!("; and {} more such steps lead back", links.len() - MAX_DESCRIBED);
        }
        let mut transactions: Vec<u32> = links.iter().map(|link| link.from).collect();
        // A transaction that missed a write has the wrong result, or else the last one.
        let missed: Vec<u32> = links.iter().filter(|link| link.why.is_anti()).map(|link| link.from).collect();
        let wrong =
            if let [only] = missed[..] { only } else { transactions.iter().copied().fold(0, u32::max) };
        for witness in links.iter().filter_map(|link| link.witnesses).flatten() {
            if !transactions.contains(&witness) {
                transactions.push(witness);
            }
        }
        let explanation = match timeline.end_at_node(wrong) {
            Some(end) => format!("{damage}, as {} shows at {end}: {text}.", timeline.full_name(wrong)),
            None => format!("{damage}. {}.", capitalized(&text)),
        };
        let pairs = links.last().into_iter().chain(links).zip(links);
        let steps = pairs.take(MAX_DRAWN).map(|(before, link)| self.step(before, link)).collect();
        Anomaly {
            cycle: Some(TransactionCycle { steps, omitted: links.len().saturating_sub(MAX_DRAWN) }),
            contradiction: Some(timeline.index(wrong)),
            definition: Some(DEFINITION.to_owned()),
            ..self.anomaly(kind, &explanation, &transactions)
        }
    }

    /// An anomaly that the listed transactions prove; the first one has the wrong result.
    pub(crate) fn anomaly(&self, kind: &str, explanation: &str, transactions: &[u32]) -> Anomaly {
        let indices = transactions.iter().map(|transaction| self.timeline().index(*transaction)).collect();
        let details = transactions.iter().take(MAX_SHOWN).map(|at| self.describe_transaction(*at)).collect();
        let anomaly = Anomaly::new(kind, None, explanation, indices);
        Anomaly { details, contradiction: anomaly.operations.first().copied(), ..anomaly }
    }

    pub(crate) fn describe_link(&self, link: &Link) -> String {
        let timeline = self.timeline();
        let (one, other) = (timeline.number(link.from), timeline.number(link.to));
        match (link.micro_ops, link.why) {
            (Some(micro_ops), _) => self.reason(link, [&one, &other], micro_ops),
            (_, Dependency::Process) => {
                format!("process {} completed {one} before it invoked {other}", timeline.process(link.from))
            }
            (_, Dependency::Realtime) => {
                let [end, call] = Precision::show_all(timeline.between(link.from, link.to));
                format!("{one} was acknowledged at {end}, before {other} was invoked at {call}")
            }
            _ => format!("{other} replaced what {one} had"),
        }
    }

    fn describe_transaction(&self, transaction: u32) -> String {
        let micro_ops = self.micro_ops(transaction);
        let texts = micro_ops.iter().take(MAX_MICRO_OPS).map(|micro_op| self.describe(*micro_op));
        let more = micro_ops.len().saturating_sub(MAX_MICRO_OPS);
        let more = (more > 0).then(|| format!("and {more} more"));
        format!("{}: {}", self.timeline().full_name(transaction), joined(texts.chain(more), ", "))
    }

    /// The transaction between two links, for a drawing.
    fn step(&self, before: &Link, link: &Link) -> CycleStep {
        let (timeline, micro_ops) = (self.timeline(), self.micro_ops(link.from));
        let cited = [before.micro_ops.map(|[_, next]| next), link.micro_ops.map(|[first, _]| first)];
        let cited = cited.map(|cited| micro_ops.iter().position(|micro_op| Some(*micro_op) == cited));
        let is_cited = |at: usize| cited.contains(&Some(at));
        let kept = best_places(micro_ops.len(), MAX_DRAWN_MICRO_OPS, |at| !is_cited(at));
        let drawn = |at| MicroOperation { is_cited: is_cited(at), ..self.micro_operation(micro_ops[at]) };
        CycleStep {
            operation: timeline.index(link.from),
            process: timeline.process(link.from),
            outcome: timeline.outcome(link.from),
            omitted: micro_ops.len() - kept.len(),
            micro_operations: kept.into_iter().map(drawn).collect(),
            reason: self.drawn_reason(link),
        }
    }

    fn drawn_reason(&self, link: &Link) -> CycleReason {
        let timeline = self.timeline();
        let versions = || {
            let Some(micro_ops) = link.micro_ops else { return Versions::default() };
            let [first, next] = micro_ops.map(|micro_op| self.micro_operation(micro_op));
            let witnesses = link.witnesses.iter().flatten().map(|witness| timeline.index(*witness)).collect();
            Versions { key: first.key, first: first.value, next: next.value, witnesses }
        };
        match link.why {
            Dependency::Process => CycleReason::Process,
            Dependency::Realtime => {
                let [end, call] = timeline.between(link.from, link.to);
                CycleReason::Realtime { end, call }
            }
            Dependency::Wr | Dependency::WrLate => CycleReason::Wr(versions()),
            why if why.is_anti() => CycleReason::Rw(versions()),
            _ => CycleReason::Ww(versions()),
        }
    }
}
