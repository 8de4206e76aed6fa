//! All anomalies of a history: those of single keys, and cycles of dependencies.
//!
//! For registers, one order of all transactions that explains every read satisfies the models.
//! A correct history has such an order that also keeps real time, and then it satisfies every model. Only when
//! none is found quickly, the history is examined in detail: causality, cycles of dependencies, and an order
//! for the claim itself.

use std::ops::Range;

use history::ValueId;
use internal::lists::best_places;
use rustc_hash::{FxHashMap, FxHashSet};

use super::log::Log;
use super::losses::Loss;
use super::order::{Facts, Stop};
use super::phenomenon::{KeyAnomalies, KeyAnomaly, Phenomenon};
use super::{Isolation, lists, registers, visibility};
use crate::cycles::Dependency::{
    Process, Realtime, Rw, RwProcess, RwRealtime, Wr, Ww, WwAtomic, WwCausal, WwProcess, WwRealtime,
    WwUnknown, WwUnseen,
};
use crate::cycles::{
    Cycle, CyclicGraph, Dependencies, Dependency, Edges, Explain, Order, Step, bits, short_cycle,
    short_cycles,
};
use crate::grouping::Groups;
use crate::meter::{Limit, Meter, Poller};
use crate::parallel::{OPERATIONS_PER_THREAD, in_parallel};
use crate::verdict::LOST_WRITE;
use crate::{Anomaly, Extent};

const ACCESSES_PER_CHECK: usize = 1 << 16;

/// The maximum number of explained anomalies.
const MAX_ANOMALIES: usize = 5;

/// A stale read, or a lost write.
const MISSED_WRITE: Phenomenon = Phenomenon::Cycle(Cycle::GSingle, Order::Realtime);

/// Models that require an order of all transactions, weaker models first. Without predicates serializability
/// equals repeatable read.
const ORDERED: [Isolation; 6] = [
    Isolation::SnapshotIsolation,
    Isolation::RepeatableRead,
    Isolation::StrongSessionSnapshotIsolation,
    Isolation::StrongSessionSerializable,
    Isolation::StrongSnapshotIsolation,
    Isolation::StrictSerializable,
];

/// The anomalies found so far; they are certain even when the budget was exhausted.
pub(super) struct Evidence<'a> {
    log: &'a Log<'a>,
    claim: Isolation,
    pub key_anomalies: KeyAnomalies,
    cycles: Vec<(Phenomenon, Vec<Step>)>,
    /// The transactions that lie on forbidden cycles, by the phenomenon of their component.
    on_cycles: FxHashMap<Phenomenon, FxHashSet<u32>>,
    losses: Vec<Loss>,
    /// Models without an order that explains every read.
    unordered: Vec<(Isolation, Anomaly)>,
    /// Whether the budget was exhausted before an order of registers was found or ruled out.
    pub is_undecided: bool,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(log: &'a Log, claim: Isolation, key_anomalies: KeyAnomalies) -> Self {
        Self {
            log,
            claim,
            key_anomalies,
            cycles: Vec::new(),
            on_cycles: FxHashMap::default(),
            losses: Vec::new(),
            unordered: Vec::new(),
            is_undecided: false,
        }
    }

    /// Searches for anomalies that the claim forbids, and for others as far as the budget allows.
    pub(super) fn find(&mut self, meter: &Meter) -> Result<(), Limit> {
        let searched = self.search(meter);
        self.find_losses();
        searched
    }

    /// A lost write violates only claims about real time, and then it is never the only anomaly.
    fn find_losses(&mut self) {
        if self.losses.is_empty() && MISSED_WRITE.is_forbidden_by(self.claim) && self.rules_out(self.claim) {
            self.losses = self.log.losses();
        }
    }

    fn search(&mut self, meter: &Meter) -> Result<(), Limit> {
        let Self { log, claim, .. } = *self;
        if log.is_list {
            let edges = relate_lists(log, &mut self.key_anomalies, meter)?;
            return self.find_cycles(edges, meter.clone());
        }
        let (mut edges, sources) = attribute(log, &mut self.key_anomalies, meter)?;
        let mut of_facts = meter.clone();
        let facts = Facts::new(log, &sources, edges.clone(), &mut of_facts)?;
        let strict_order = || facts.search(Isolation::StrictSerializable, false, meter)?.run(meter);
        if self.key_anomalies.kept.is_empty() && strict_order().is_ok() {
            return Ok(());
        }
        let mut causes = facts.search(Isolation::Causal, claim == Isolation::Causal, meter)?;
        let followed = causes.run(meter);
        causes.relations().for_each(|[one, other]| edges.add(one, Dependency::WwCausal, other));
        drop(causes);
        self.relate_registers(&sources, &mut edges, meter)?;
        self.find_cycles(edges, meter.clone())?;
        match followed {
            Err(Stop::Limit(limit)) if claim == Isolation::Causal && !self.rules_out(claim) => Err(limit),
            _ => self.decide(&facts, meter),
        }
    }

    /// Adds the dependencies from the order of versions, as far as that can be inferred.
    fn relate_registers(&mut self, sources: &[u32], edges: &mut Edges, meter: &Meter) -> Result<(), Limit> {
        let (log, key_anomalies, scratch) = (self.log, &mut self.key_anomalies, &mut Default::default());
        let reads = edges.all.iter().filter(|(_, arrow)| arrow.dependency() == Dependency::Wr);
        let read_from = &Groups::new(log.timeline.len(), reads.map(|(writer, to)| (to.node(), *writer)));
        let numbers = log.timeline.len() + 1 + read_from.all.len() + sources.len();
        for_keys(log, 0..log.keys.len(), &mut meter.clone(), |key| {
            let sources = &sources[log.accesses.range(key)];
            registers::Key { log, key, sources, read_from, scratch, key_anomalies }.relate(edges);
            edges.bytes() + (numbers * size_of::<u32>()) as u64
        })
    }

    fn find_cycles(&mut self, edges: Edges, mut meter: Meter) -> Result<(), Limit> {
        let graph = Dependencies::new(&self.log.timeline, edges, &mut meter)?;
        let Some(cyclic_graph) = CyclicGraph::of(&graph, &meter)? else { return Ok(()) };
        find_forbidden(self, &cyclic_graph, &mut Poller::new(&meter))?;
        if self.rules_out(self.claim) {
            self.find_losses();
            self.classify_components(&cyclic_graph, &mut Poller::new(&meter))?;
        }
        if self.cycles.iter().any(|(phenomenon, _)| phenomenon.is_forbidden_by(Isolation::ReadAtomic)) {
            return Ok(());
        }
        let examined = visibility::examine(self.log, &cyclic_graph, &mut self.key_anomalies, &meter);
        if self.claim.implies(Isolation::ReadAtomic) { examined } else { Ok(()) }
    }

    /// Finds a cycle in every component that the claim forbids, so that a frequent phenomenon hides no other one.
    ///
    /// A transaction counts only for the weakest model that it violates. One whose write is lost is left out, because it would join all
    /// later transactions into one component.
    fn classify_components(&mut self, graph: &CyclicGraph, poller: &mut Poller) -> Result<(), Limit> {
        let mut excluded = FxHashSet::from_iter(self.losses.iter().map(|loss| loss.write.transaction()));
        let claim = self.claim;

        for (model, counted) in RULES.into_iter().filter(|(model, _)| claim.implies(*model)) {
            let apart = model.has_snapshots().then_some([ANTI_DEPENDENCIES; 2]);
            for counted in [counted & !INFERRED, counted] {
                short_cycles(
                    &graph.view(counted, apart),
                    &mut excluded,
                    poller,
                    &mut |cycle, transactions| {
                        let phenomenon = phenomenon_of(self.log, &cycle);
                        self.on_cycles.entry(phenomenon).or_default().extend(transactions);

                        let is_same = |(known, steps): &(Phenomenon, Vec<Step>)| {
                            *known == phenomenon && !self.is_loss(*known, steps)
                        };
                        if !self.cycles.iter().any(is_same) {
                            self.cycles.push((phenomenon, cycle));
                        }
                    },
                )?;
            }
        }
        Ok(())
    }

    /// Whether the write that a transaction of a cycle misses is lost.
    fn is_loss(&self, phenomenon: Phenomenon, cycle: &[Step]) -> bool {
        let missed =
            cycle.iter().position(|(_, why)| why.is_anti()).map(|at| cycle[(at + 1) % cycle.len()].0);
        phenomenon == MISSED_WRITE && self.losses.iter().any(|loss| Some(loss.write.transaction()) == missed)
    }

    /// Searches for an order that the claim requires, unless the claim is already ruled out. If the claim is
    /// violated, finds out which weaker models are violated as well.
    fn decide(&mut self, facts: &Facts, meter: &Meter) -> Result<(), Limit> {
        let find = |model, is_needed| facts.search(model, is_needed, meter)?.run(meter);
        let claim = self.claim;
        let strongest = if claim == Isolation::Serializable { Isolation::RepeatableRead } else { claim };
        let is_open = ORDERED.contains(&strongest) && !self.rules_out(claim);
        match is_open.then(|| find(claim, true)) {
            Some(Ok(())) => return Ok(()),
            Some(Err(Stop::Limit(limit))) => {
                self.is_undecided = true;
                return Err(limit);
            }
            Some(Err(Stop::Impossible)) | None => {}
        }
        for model in ORDERED.into_iter().filter(|model| claim.implies(*model)) {
            let is_refuted = || is_open && model == strongest || find(model, false) == Err(Stop::Impossible);
            if !self.rules_out(model) && is_refuted() {
                self.unordered.push((model, facts.anomaly(model, meter)));
            }
        }
        Ok(())
    }

    fn proofs(&self) -> impl Iterator<Item = (Phenomenon, Proof<'_>)> {
        let of_keys = self.key_anomalies.kept.iter().map(|kept| (kept.phenomenon, Proof::Key(kept)));
        let of_cycles = self.cycles.iter().map(|(phenomenon, steps)| (*phenomenon, Proof::Cycle(steps)));
        let of_orders = self.unordered.iter().map(|(of, why)| (Phenomenon::NoOrder(*of), Proof::Order(why)));
        of_keys.chain(of_cycles).chain(of_orders)
    }

    /// Whether a model forbids any of the anomalies.
    pub(super) fn rules_out(&self, model: Isolation) -> bool {
        self.proofs().any(|(phenomenon, _)| phenomenon.is_forbidden_by(model))
    }

    /// Explains anomalies that the claim forbids. Every phenomenon is chosen before the second case of another one, and
    /// cycles, which explain the most, before anomalies of single keys.
    pub(super) fn anomalies(&self) -> Vec<Anomaly> {
        let proofs = Vec::from_iter(self.proofs().filter(|(found, _)| found.is_forbidden_by(self.claim)));
        let symptoms = Vec::from_iter(proofs.iter().map(|(phenomenon, proof)| {
            (phenomenon, matches!(proof, Proof::Cycle(steps) if self.is_loss(*phenomenon, steps)))
        }));
        let is_repeated = |at: usize| symptoms[..at].contains(&symptoms[at]);
        let rank = |at| (is_repeated(at), matches!(proofs[at], (_, Proof::Key(_))));
        let explain: &dyn Explain = self.log;
        let operations = self.log.timeline.operations;
        let of_losses = || Some(Extent::of_writes(self.lost_transactions(), operations));
        let anomaly = |at: usize| match proofs[at] {
            (kind, Proof::Key(key_anomaly)) => {
                let keys = self.key_anomalies.keys.iter().filter(|(of, _)| *of == kind).count();
                let extent = Some(Extent::of_keys(keys, self.log.keys.len()));
                Anomaly { extent, ..self.log.key_anomaly(key_anomaly) }
            }
            (_, Proof::Order(anomaly)) => {
                let extent = Some(Extent::of_operations(anomaly.operations.len(), operations));
                Anomaly { extent, ..anomaly.clone() }
            }
            (kind, Proof::Cycle(steps)) => {
                let anomaly = explain.cycle(&kind.name(), kind.damage(), &explain.links(steps));
                if self.is_loss(kind, steps) {
                    return Anomaly { title: LOST_WRITE.to_owned(), extent: of_losses(), ..anomaly };
                }
                let affected = self.on_cycles.get(&kind).map_or(steps.len(), FxHashSet::len);
                Anomaly { extent: Some(Extent::of_operations(affected, operations)), ..anomaly }
            }
        };
        let phenomena = (0..proofs.len()).filter(|at| !is_repeated(*at)).count();
        let shown = best_places(proofs.len(), MAX_ANOMALIES.max(phenomena), rank);
        let mut anomalies = Vec::from_iter(shown.into_iter().map(anomaly));

        if let Some(loss) = self.losses.first()
            && anomalies.iter().all(|anomaly| anomaly.title != LOST_WRITE)
        {
            anomalies
                .push(Anomaly { extent: of_losses(), ..self.log.explain_loss(loss, &MISSED_WRITE.name()) });
        }

        // A phenomenon can show both in cycles and at single keys.
        for at in 0..anomalies.len() {
            let is_same =
                |first: &&Anomaly| first.kind == anomalies[at].kind && first.title == anomalies[at].title;
            anomalies[at].extent = anomalies.iter().find(is_same).and_then(|first| first.extent);
        }
        anomalies
    }

    fn lost_transactions(&self) -> usize {
        FxHashSet::from_iter(self.losses.iter().map(|loss| loss.write.transaction())).len()
    }
}

/// Data dependencies of stores that lose no update.
const DATA: u16 = bits(&[Ww, WwUnknown, WwUnseen, WwAtomic, Wr, Rw]);
/// Additional dependencies from the order of processes.
const PROCESS: u16 = bits(&[Process, WwProcess, WwCausal, RwProcess]);
/// Additional dependencies from real time.
const REALTIME: u16 = bits(&[Realtime, WwRealtime, RwRealtime]);

const ANTI_DEPENDENCIES: u16 = bits(&[Rw, RwProcess, RwRealtime]);

/// Dependencies that were inferred, not observed. Cycles without them are more convincing.
const INFERRED: u16 = bits(&[WwUnseen, WwAtomic, WwProcess, WwCausal, WwRealtime]);

/// The forbidden cycles: sets of dependencies without cycles, each with the weakest model that requires this, from the weakest
/// to the strongest.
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
fn find_forbidden(evidence: &mut Evidence, graph: &CyclicGraph, poller: &mut Poller) -> Result<(), Limit> {
    for (at, (model, counted)) in RULES.into_iter().enumerate() {
        // Snapshots allow cycles with adjacent anti-dependencies.
        let apart = model.has_snapshots().then_some([ANTI_DEPENDENCIES; 2]);
        let is_needed = RULES[at..].iter().any(|(model, _)| evidence.claim.implies(*model));
        for counted in [counted & !INFERRED, counted] {
            if evidence.cycles.iter().any(|(phenomenon, _)| phenomenon.is_forbidden_by(model)) {
                break;
            }
            match short_cycle(&graph.view(counted, apart), poller) {
                Ok(Some(cycle)) => evidence.cycles.push((phenomenon_of(evidence.log, &cycle), cycle)),
                Ok(None) => {}
                Err(limit) => return if is_needed { Err(limit) } else { Ok(()) },
            }
        }
    }
    Ok(())
}

fn phenomenon_of(log: &Log, cycle: &[Step]) -> Phenomenon {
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

enum Proof<'a> {
    Key(&'a KeyAnomaly),
    Cycle(&'a [Step]),
    Order(&'a Anomaly),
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
fn attribute(log: &Log, key_anomalies: &mut KeyAnomalies, meter: &Meter) -> Result<(Edges, Vec<u32>), Limit> {
    let (mut edges, mut sources) = (Edges::new(log.timeline.len()), Vec::new());
    let mut attribution = registers::Attribution { log, key_anomalies, writes: Vec::new() };
    for_keys(log, 0..log.keys.len(), &mut meter.clone(), |key| {
        attribution.add(key, &mut sources, &mut edges);
        edges.bytes() + size_of_val(&sources[..]) as u64
    })?;
    Ok((edges, sources))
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
            meter.check(bytes)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use history::{History, Outcome};
    use serde_json::json;

    use super::*;
    use crate::rows::Rows;
    use crate::transactions::order::{Model, Search};
    use crate::{Budget, CheckOutcome, Spec};

    /// Two concurrent blind writes, and a concurrent reader of each.
    fn history() -> History {
        let mut rows = Rows::default();
        for (process, (f, value)) in (0..).zip([("w", 1), ("w", 2), ("r", 1), ("r", 2)]) {
            let steps = json!([[f, "x", value]]);
            rows.push(process, ("txn", steps.clone()), (Outcome::Ok, steps), (0, 1));
        }
        rows.history()
    }

    #[test]
    fn search_without_steps_neither_finds_an_order_nor_rules_it_out() {
        let (history, mut meter) = (history(), Meter::start(&Budget::default()));
        let mut found = KeyAnomalies::default();
        let log = Log::read(Spec::RwRegister, &history.operations, &mut found, &mut meter).unwrap().unwrap();
        let (edges, sources) = attribute(&log, &mut found, &meter).unwrap();
        let facts = Facts::new(&log, &sources, edges, &mut meter).unwrap();
        let model = Model::of(Isolation::StrictSerializable);
        let run = |max_steps| Search::new(&facts, model, max_steps, &meter).unwrap().run(&meter);
        assert_eq!(run(0), Err(Stop::Limit(Limit::Steps)));
        assert_eq!(run(u64::MAX), Ok(()));
    }

    /// The titles and extents of transactions that run one after the other. The last one is final.
    fn symptoms(spec: Spec, transactions: &str) -> Vec<String> {
        let transactions: Vec<serde_json::Value> = serde_json::from_str(transactions).unwrap();
        let mut rows = Rows::default();
        for (at, steps) in (0..).zip(transactions) {
            rows.push(at as u32, ("txn", steps.clone()), (Outcome::Ok, steps), (10 * at, 10 * at + 5));
        }
        rows.last().is_final = true;

        let finding =
            super::super::judge(spec, Isolation::StrictSerializable, &rows.history(), &Budget::default());
        let anomalies = finding.unwrap().anomalies;
        let mut all =
            Vec::from_iter(anomalies.iter().map(|one| format!("{}: {}", one.title, one.extent.unwrap())));
        all.sort();
        all
    }

    #[test]
    fn stale_read_hides_no_lost_write() {
        let lists =
            r#"[[["append","y",1]], [["append","x",1]], [["r","x",[]]], [["r","x",[1]],["r","y",[]]]]"#;
        let registers = r#"[[["w","y",1]], [["w","x",1]], [["r","x",null]], [["r","x",1],["r","y",null]]]"#;
        for (spec, transactions) in [(Spec::ListAppend, lists), (Spec::RwRegister, registers)] {
            assert_eq!(
                symptoms(spec, transactions),
                ["lost write: 1 of 4 writes", "stale read: 2 of 4 operations"]
            );
        }
    }

    #[test]
    fn cycle_of_a_weak_model_hides_none_of_a_stronger_one() {
        let transactions = r#"[[["append","a",1],["r","b",[1]]], [["append","b",1],["r","a",[1]]],
            [["append","x",1]], [["r","x",[]]], [["r","x",[1]]]]"#;
        assert_eq!(
            symptoms(Spec::ListAppend, transactions),
            ["circular information flow: 2 of 5 operations", "stale read: 2 of 5 operations"]
        );
    }

    #[test]
    fn note_of_an_undecided_history_has_advice() {
        let note = super::super::undecided(Limit::Time, &Budget::default());
        assert!(note.contains("time budget") && note.contains("lists instead of registers"), "{note}");
        let judged = super::super::rw_register(Isolation::StrictSerializable, &history(), &Budget::default());
        assert_eq!(judged.unwrap().result.outcome, CheckOutcome::Valid);
    }
}
