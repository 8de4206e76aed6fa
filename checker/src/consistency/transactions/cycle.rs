//! The forbidden cycles and their names.

use history::ValueId;

use super::evidence::Evidence;
use super::isolation::Isolation;
use super::log::Log;
use super::phenomenon::Phenomenon;
use crate::cycles::Dependency::{
    Process, Realtime, Rw, RwProcess, RwRealtime, Wr, Ww, WwAtomic, WwCausal, WwProcess, WwRealtime,
    WwUnknown, WwUnseen,
};
use crate::cycles::{Cycle, CyclicGraph, Order, Step, bits, short_cycle};
use crate::meter::{Limit, Poller};

/// Data dependencies of stores that lose no update.
const DATA: u16 = bits(&[Ww, WwUnknown, WwUnseen, WwAtomic, Wr, Rw]);
/// Additional dependencies from the order of processes.
const PROCESS: u16 = bits(&[Process, WwProcess, WwCausal, RwProcess]);
/// Additional dependencies from real time.
const REALTIME: u16 = bits(&[Realtime, WwRealtime, RwRealtime]);

/// Anti-dependencies.
const ANTI: u16 = bits(&[Rw, RwProcess, RwRealtime]);

/// Dependencies that were inferred, not observed. Cycles without them are more convincing.
const INFERRED: u16 = bits(&[WwUnseen, WwAtomic, WwProcess, WwCausal, WwRealtime]);

/// Sets of dependencies without cycles, each with the weakest model that requires this, from the weakest to the strongest.
const RULES: [(Isolation, u16); 10] = [
    (Isolation::ReadUncommitted, bits(&[Ww])),
    (Isolation::ReadCommitted, bits(&[Ww, WwUnknown, Wr])),
    (Isolation::ReadAtomic, bits(&[Ww, WwUnknown, Wr, WwAtomic])),
    (Isolation::Causal, bits(&[Ww, WwUnknown, Wr, WwAtomic, Process, WwProcess, WwCausal])),
    (Isolation::SnapshotIsolation, DATA),
    (Isolation::RepeatableRead, DATA),
    (Isolation::StrongSessionSnapshotIsolation, DATA | PROCESS),
    (Isolation::StrongSessionSerializable, DATA | PROCESS),
    (Isolation::StrongSnapshotIsolation, DATA | PROCESS | REALTIME),
    (Isolation::StrictSerializable, DATA | PROCESS | REALTIME),
];

/// Finds a short cycle for every violated rule, weak models first. Rules of models that are already ruled out
/// are skipped. When the budget is exhausted, rules that the claim does not need stay unchecked.
pub(super) fn cycles(evidence: &mut Evidence, graph: &CyclicGraph, poller: &mut Poller) -> Result<(), Limit> {
    for (at, (model, counted)) in RULES.into_iter().enumerate() {
        // Snapshots allow cycles with adjacent anti-dependencies.
        let apart = model.has_snapshots().then_some([ANTI; 2]);
        let is_needed = RULES[at..].iter().any(|(model, _)| evidence.claim.implies(*model));
        for counted in [counted & !INFERRED, counted] {
            if evidence.cycles.iter().any(|(phenomenon, _)| phenomenon.is_forbidden_by(model)) {
                break;
            }
            match short_cycle(&graph.view(counted, apart), poller) {
                Ok(cycle) => evidence.cycles.extend(cycle.map(|cycle| (name(evidence.log, &cycle), cycle))),
                Err(limit) => return if is_needed { Err(limit) } else { Ok(()) },
            }
        }
    }
    Ok(())
}

fn name(log: &Log, cycle: &[Step]) -> Phenomenon {
    let is_anti = |at: usize| cycle[at % cycle.len()].1.is_anti();
    let order = cycle.iter().map(|(_, dependency)| dependency.order()).max().unwrap_or(Order::Data);
    let has = |wanted| cycle.iter().any(|(_, dependency)| *dependency == wanted);
    let name = match (0..cycle.len()).filter(|at| is_anti(*at)).count() {
        0 if order == Order::Data && has(WwAtomic) => return Phenomenon::FracturedRead,
        0 if order == Order::Process && (has(WwAtomic) || has(WwCausal)) => {
            return Phenomenon::CausalityViolation;
        }
        0 if is_of_versions(log, cycle) => return Phenomenon::CyclicVersions(order),
        // A transaction read the version before the unread one, and so missed that one: there is an
        // anti-dependency in between.
        0 if has(WwUnseen) => Cycle::GSingle,
        0 if !has(Wr) && !has(WwUnknown) => Cycle::G0,
        0 => Cycle::G1c,
        1 => Cycle::GSingle,
        _ if (0..cycle.len()).any(|at| is_anti(at) && is_anti(at + 1)) => Cycle::G2Item,
        _ => Cycle::GNonadjacent,
    };
    Phenomenon::Cycle(name, order)
}

/// Whether a cycle only concerns the order of the versions of one key: every transaction replaced the version
/// of the previous one, because it had read it, or by the order of processes or real time.
fn is_of_versions(log: &Log, cycle: &[Step]) -> bool {
    let is_inferred = |(_, why): &Step| matches!(why, WwProcess | WwRealtime);
    let written = |transaction| log.writes(transaction);
    let is_common = |key: &ValueId| cycle.iter().all(|(one, _)| written(*one).any(|write| write.key == *key));
    let mut common: Vec<ValueId> = written(cycle[0].0).map(|write| write.key).filter(is_common).collect();
    common.dedup();
    let [key] = common[..] else { return false };
    let has_read = |one: u32, other: u32| {
        let mut reads = log.micro_ops(other).filter(|micro_op| !micro_op.is_write && micro_op.key == key);
        reads.any(|read| written(one).any(|write| write.key == key && write.value == read.value))
    };
    let replaces =
        |(step, next): (&Step, &Step)| is_inferred(step) || step.1 == Wr && has_read(step.0, next.0);
    cycle.iter().any(is_inferred) && cycle.iter().zip(cycle.iter().cycle().skip(1)).all(replaces)
}
