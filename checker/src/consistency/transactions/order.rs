//! Searches for an order of all transactions that explains every read of a register.
//!
//! Reads do not show the order in which a register was written. When a transaction read the version of one
//! writer, every other writer comes before that one or after the reader. Either other relations imply one of
//! the two, or both must be tried: for snapshot isolation and all stronger models the problem is NP-complete
//! (Papadimitriou, *The Serializability of Concurrent Database Updates*, 1979; Biswas and Enea, *On the
//! Complexity of Checking Transactional Consistency*, 2019).
//!
//! The search starts with a complete order, that of the invocations, and corrects it wherever it does not
//! explain a read. So it only makes choices that matter, and a correct history takes little more than one pass
//! over its keys. When both options of a choice contradict known relations, the latest choice that caused the
//! contradiction is undone, with only the relations that depend on it (Ginsberg, *Dynamic Backtracking*, 1993).
//!
//! Guarantees: an order that was found explains every read whose writer is known, and an answer that there is
//! none is certain. When the steps or the budget are exhausted there is no answer. Start reading at
//! [`Search::run`].

use history::Outcome;
use rustc_hash::FxHashSet;

use super::Isolation;
use super::log::Log;
use super::registers::{INITIAL, UNKNOWN};
use crate::cycles::{Dependencies, Edges, Order, Step};
use crate::meter::{Limit, Meter, Poller};

use sequence::{NONE, Sequence};

mod explanation;
mod sequence;

/// The steps per transaction of a search that is not needed for the verdict.
const STEPS_PER_TRANSACTION: u64 = 128;

/// The transactions that are visible to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Visibility {
    /// Those from which it reads, earlier ones of its process, and what is visible to these.
    Causes,
    /// All before a snapshot that is not later than its own commit. No other transaction commits a write of the
    /// same keys in between.
    Snapshot,
    /// All transactions before it.
    Everything,
}

/// The requirements of a model on the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Model {
    visibility: Visibility,
    /// The order that must be kept beside data dependencies.
    order: Order,
}

impl Model {
    /// The requirements of causal consistency or of a stronger model. The others are decided without a search.
    pub(super) fn of(isolation: Isolation) -> Self {
        let visibility = match isolation {
            // Without predicates repeatable read and serializability are equivalent.
            _ if isolation.implies(Isolation::RepeatableRead) => Visibility::Everything,
            _ if isolation.has_snapshots() => Visibility::Snapshot,
            _ => Visibility::Causes,
        };
        Self { visibility, order: isolation.order() }
    }

    /// The number of bits that distinguish the events of a transaction.
    fn shift(self) -> u32 {
        u32::from(self.visibility == Visibility::Snapshot)
    }
}

/// The transactions to be ordered, and what is known about them.
pub(super) struct Facts<'a> {
    log: &'a Log<'a>,
    /// The source of each access.
    sources: &'a [u32],
    /// Edges from transactions to those that read from them. Both took effect: only acknowledged transactions have reads, and a
    /// failed one is no source.
    known: Dependencies<'a>,
    /// For every transaction whether it took effect: it was acknowledged, or another one read from it.
    happened: Vec<bool>,
}

impl<'a> Facts<'a> {
    pub(super) fn new(
        log: &'a Log,
        sources: &'a [u32],
        reads: Edges,
        meter: &mut Meter,
    ) -> Result<Self, Limit> {
        let known = Dependencies::new(&log.timeline, reads, meter)?;
        let happened = |transaction: u32| match log.timeline.outcome(transaction) {
            Outcome::Info => !known.arrows(transaction).is_empty(),
            outcome => outcome == Outcome::Ok,
        };
        Ok(Self { log, sources, happened: (0..log.timeline.len() as u32).map(happened).collect(), known })
    }

    /// Prepares a search. Unless the verdict needs it, it gets only a few steps.
    pub(super) fn search(
        &self,
        model: Isolation,
        is_needed: bool,
        meter: &Meter,
    ) -> Result<Search<'_>, Limit> {
        let max_steps = if is_needed { u64::MAX } else { STEPS_PER_TRANSACTION * self.happened.len() as u64 };
        Search::new(self, Model::of(model), max_steps, meter)
    }
}

/// Why a search ended without an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::From)]
pub(super) enum Stop {
    Impossible,
    #[from]
    Limit(Limit),
}

/// A transaction read a version, so another writer of the key comes before that version or after the reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Constraint {
    key: u32,
    /// The transaction that wrote the version, or [`INITIAL`].
    source: u32,
    /// The other writer.
    writer: u32,
    /// [`NONE`] for two writers of a key that must not overlap.
    reader: u32,
}

/// Two events or transactions, the earlier one first.
type Pair = [u32; 2];

/// The reason for an added relation.
struct Reason {
    relation: Pair,
    constraint: Constraint,
    /// The other option that would also satisfy the constraint; `None` when the relation is implied by others.
    other: Option<Pair>,
    /// The relations that imply it.
    implied_by: Vec<u32>,
    /// Whether it depends on a choice whose first option failed.
    is_second_option: bool,
    is_removed: bool,
    /// The index of the latest relation that depends on it, in the list of dependents, or [`NONE`].
    dependent: u32,
}

/// The search for an order: starts with the order of invocations, and corrects it until every read is
/// explained.
pub(super) struct Search<'a> {
    facts: &'a Facts<'a>,
    model: Model,
    sequence: Sequence<'a>,
    /// Indexed by relation.
    reasons: Vec<Reason>,
    /// Linked lists of dependent relations: a relation, and the index of the previous one with the same
    /// dependency.
    dependents: Vec<(u32, u32)>,
    /// For every key the number of searches when it was last correct, or [`NONE`].
    checked: Vec<u32>,
    /// The violated constraints of the present key, and the places of the commits of its writers, ascending. The memory is
    /// reused.
    violated: Vec<Constraint>,
    writers: Vec<(u32, u32)>,
    steps_left: u64,
    /// The constraint that cannot hold, and the relations that contradict it.
    unsatisfied: Option<Constraint>,
    contradiction: Vec<u32>,
    /// Whether the contradiction was only found by trying both options of a choice.
    is_exhausted: bool,
    /// For every relation the path that made the other option of its constraint impossible, and finally the
    /// paths that leave no order. Only recorded for explanations.
    paths: Option<Vec<Vec<(Step, u32)>>>,
    meter: Meter,
}

impl<'a> Search<'a> {
    /// Prepares a search among the transactions that took effect.
    pub(super) fn new(facts: &'a Facts, model: Model, max_steps: u64, meter: &Meter) -> Result<Self, Limit> {
        let (timeline, keys) = (&facts.log.timeline, facts.log.keys.len());
        let bytes = timeline.len() * Sequence::bytes_per_transaction(model) + keys * size_of::<u32>();
        Ok(Self {
            facts,
            model,
            meter: meter.holding(bytes as u64)?,
            sequence: Sequence::new(model, facts),
            reasons: Vec::new(),
            dependents: Vec::new(),
            checked: vec![NONE; keys],
            violated: Vec::new(),
            writers: Vec::new(),
            steps_left: max_steps,
            unsatisfied: None,
            contradiction: Vec::new(),
            is_exhausted: false,
            paths: None,
        })
    }

    /// Corrects the order until it explains the reads of every key.
    pub(super) fn run(&mut self, meter: &Meter) -> Result<(), Stop> {
        let mut poller = Poller::new(meter);
        self.follow_reads(&mut poller)?;
        let mut is_right = false;
        while !is_right {
            is_right = true;
            for key in 0..self.checked.len() {
                while self.correct(key, &mut poller)? {
                    is_right = false;
                }
            }
        }
        Ok(())
    }

    /// The order of writers, as far as it was inferred.
    pub(super) fn relations(&self) -> impl Iterator<Item = Pair> {
        self.reasons.iter().map(|reason| reason.relation.map(|event| self.sequence.transaction(event)))
    }

    /// Moves every transaction behind those from which it reads.
    fn follow_reads(&mut self, poller: &mut Poller) -> Result<(), Stop> {
        for writer in 0..self.facts.happened.len() as u32 {
            for reader in self.facts.known.arrows(writer) {
                let relation = [self.sequence.commit(writer), self.sequence.snapshot(reader.node())];
                self.sequence.put(relation).map_err(|_| Stop::Impossible)?;
            }
            self.spend(poller)?;
        }
        Ok(())
    }

    fn spend(&mut self, poller: &mut Poller) -> Result<(), Limit> {
        let steps = std::mem::take(&mut self.sequence.steps);
        poller.spend(steps as usize)?;
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(Limit::Steps)?;
        Ok(())
    }

    /// Corrects the order where it does not explain the reads of a key; `true` when it changed.
    fn correct(&mut self, key: usize, poller: &mut Poller) -> Result<bool, Stop> {
        if !self.is_outdated(key) {
            return Ok(false);
        }
        self.list_violated(key);
        let mut is_corrected = false;
        for at in 0..self.violated.len() {
            let constraint = self.violated[at];
            is_corrected |= match self.model.visibility {
                Visibility::Causes => self.satisfy_causality(constraint)?,
                Visibility::Snapshot | Visibility::Everything => self.satisfy(constraint).map(|()| true)?,
            };
            self.spend(poller)?;
        }
        if is_corrected {
            let bytes = self.reasons.capacity() * size_of::<Reason>() + size_of_val(&self.dependents[..]);
            self.meter.check_memory(bytes as u64)?;
        } else {
            self.checked[key] = self.sequence.searches;
        }
        Ok(is_corrected)
    }

    /// Whether a transaction that reads or writes the key was moved since the key was correct.
    fn is_outdated(&self, key: usize) -> bool {
        let (checked, sequence) = (self.checked[key], &self.sequence);
        let is_moved = |transaction| {
            let events = [sequence.snapshot(transaction), sequence.commit(transaction)];
            events.iter().any(|event| sequence.moved(*event) > checked)
        };
        checked == NONE || self.facts.log.accesses[key].iter().any(|access| is_moved(access.transaction()))
    }

    /// Lists the constraints of a key that the sequence violates.
    fn list_violated(&mut self, key: usize) {
        let Self { facts, sequence, writers, .. } = self;
        let writes = facts.log.accesses[key].iter().filter(|access| access.is_write());
        let committed =
            writes.map(|access| access.transaction()).filter(|writer| facts.happened[*writer as usize]);
        writers.clear();
        writers.extend(committed.map(|writer| (sequence.place(sequence.commit(writer)), writer)));
        writers.sort_unstable();
        writers.dedup();
        self.violated.clear();
        self.list_reads(key);
        if self.model.visibility == Visibility::Snapshot {
            // Writers whose snapshots were taken before the previous writer had committed.
            for &[(end, source), (_, writer)] in self.writers.array_windows() {
                if self.sequence.place(self.sequence.snapshot(writer)) < end {
                    self.violated.push(Constraint { key: key as u32, source, writer, reader: NONE });
                }
            }
        }
    }

    /// Adds reads of a version that was replaced before the snapshot.
    fn list_reads(&mut self, key: usize) {
        let Self { facts, sequence, writers, .. } = self;
        // After the latest writer has been moved, the previous one becomes visible. With causal visibility
        // writers may stay, so all of them are checked.
        let at_once = if self.model.visibility == Visibility::Causes { usize::MAX } else { 1 };
        let sources = &facts.sources[facts.log.accesses.range(key)];
        for (access, source) in facts.log.accesses[key].iter().zip(sources) {
            let (source, reader) = (*source, access.transaction());
            if source == UNKNOWN {
                continue;
            }
            let place = sequence.place(sequence.snapshot(reader));
            let earlier = &writers[..writers.partition_point(|(other, _)| *other < place)];
            let later =
                earlier.iter().rev().map(|(_, writer)| *writer).take_while(|writer| *writer != source);
            let violated =
                later.take(at_once).map(|writer| Constraint { key: key as u32, source, writer, reader });
            self.violated.extend(violated);
        }
    }

    /// The relations of which one must hold, the one that moves less first; both are equal when there is no
    /// choice. `None` when one of them already holds.
    fn options(&self, constraint: Constraint) -> Option<[Pair; 2]> {
        let Constraint { source, writer, reader, .. } = constraint;
        let sequence = &self.sequence;
        let (commit, snapshot) = (|at: u32| sequence.commit(at), |at: u32| sequence.snapshot(at));
        let mut options = match (source, reader) {
            (_, NONE) => [[commit(source), snapshot(writer)], [commit(writer), snapshot(source)]],
            (INITIAL, _) => [[snapshot(reader), commit(writer)]; 2],
            _ => [[commit(writer), commit(source)], [snapshot(reader), commit(writer)]],
        };
        let distance = |[first, second]: Pair| sequence.place(first).checked_sub(sequence.place(second));
        let [one, other] = options.map(distance);
        if other? < one? {
            options.reverse();
        }
        Some(options)
    }

    /// Moves transactions until a constraint holds.
    fn satisfy(&mut self, constraint: Constraint) -> Result<(), Stop> {
        let Some([relation, other]) = self.options(constraint) else { return Ok(()) };
        let Err(refuted) = self.sequence.put(relation) else {
            let is_forced = relation != other && self.sequence.reaches(other[1], other[0]);
            let implied_by = if is_forced { self.sequence.path(other[0]) } else { Vec::new() };
            self.record_path(is_forced.then_some(other[0]));
            let choice = (!is_forced && relation != other).then_some(other);
            self.add(relation, constraint, choice, implied_by);
            return Ok(());
        };
        self.record_path(Some(relation[0]));
        let Err(more) = self.sequence.put(other) else {
            self.add(other, constraint, None, refuted);
            return Ok(());
        };
        self.record_path(Some(other[0]));
        self.unsatisfied = Some(constraint);
        self.backtrack([refuted, more].concat())
    }

    /// Moves a writer that is causally visible to the reader before the version that was read; `true` when the
    /// relation is new.
    fn satisfy_causality(&mut self, constraint: Constraint) -> Result<bool, Stop> {
        let Constraint { source, writer, reader, .. } = constraint;
        let is_satisfied = source == INITIAL || self.sequence.place(writer) < self.sequence.place(source);
        if is_satisfied || !self.sequence.causes(writer, reader) {
            return Ok(false);
        }
        let is_possible = self.sequence.put([writer, source]).is_ok();
        self.add([writer, source], constraint, None, Vec::new());
        if is_possible { Ok(true) } else { Err(Stop::Impossible) }
    }

    /// Records the path to an event that the last search reached, for the explanation.
    fn record_path(&mut self, to: Option<u32>) {
        if let Some(paths) = &mut self.paths {
            paths.push(to.map(|to| self.sequence.steps_to(to)).unwrap_or_default());
        }
    }

    fn add(&mut self, relation: Pair, constraint: Constraint, other: Option<Pair>, implied_by: Vec<u32>) {
        let number = self.sequence.keep(relation);
        for other in &implied_by {
            let dependent = &mut self.reasons[*other as usize].dependent;
            self.dependents.push((number, *dependent));
            *dependent = self.dependents.len() as u32 - 1;
        }
        self.reasons.push(Reason {
            relation,
            constraint,
            other,
            implied_by,
            is_second_option: false,
            is_removed: false,
            dependent: NONE,
        });
    }

    /// Undoes the latest choice that caused a contradiction, and takes its other option.
    fn backtrack(&mut self, mut contradiction: Vec<u32>) -> Result<(), Stop> {
        loop {
            let behind = self.behind(&contradiction);
            let is_choice = |at: &u32| self.reasons[*at as usize].other.is_some();
            let mut choices: Vec<u32> = behind.iter().copied().filter(is_choice).collect();
            let Some(latest) = choices.pop() else {
                self.is_exhausted |= behind.iter().any(|at| self.reasons[*at as usize].is_second_option);
                self.contradiction = behind;
                return Err(Stop::Impossible);
            };
            let Reason { constraint, other, .. } = self.reasons[latest as usize];
            let other = other.expect("invariant: a choice has another side");
            self.remove(latest);
            let Err(refuted) = self.sequence.put(other) else {
                self.record_path(None);
                self.add(other, constraint, None, choices);
                self.reasons.last_mut().expect("invariant: one was added").is_second_option = true;
                self.is_exhausted = false;
                return Ok(());
            };
            self.is_exhausted = true;
            contradiction = [choices, refuted].concat();
        }
    }

    /// Some relations and all relations that they depend on, ascending.
    fn behind(&self, relations: &[u32]) -> Vec<u32> {
        let mut open = relations.to_vec();
        let mut seen = FxHashSet::default();
        while let Some(relation) = open.pop() {
            if seen.insert(relation) {
                open.extend(&self.reasons[relation as usize].implied_by);
            }
        }
        let mut behind: Vec<u32> = seen.into_iter().collect();
        behind.sort_unstable();
        behind
    }

    /// Removes a relation and all relations that depend on it.
    fn remove(&mut self, relation: u32) {
        let mut open = vec![relation];
        while let Some(relation) = open.pop() {
            let Reason { relation: [first, _], is_removed, mut dependent, .. } =
                self.reasons[relation as usize];
            if is_removed {
                continue;
            }
            self.reasons[relation as usize].is_removed = true;
            self.sequence.remove(relation, first);
            while dependent != NONE {
                let (other, older) = self.dependents[dependent as usize];
                open.push(other);
                dependent = older;
            }
        }
    }
}
