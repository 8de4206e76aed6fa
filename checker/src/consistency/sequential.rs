//! Sequential consistency: is there one order of all operations on all keys that keeps the order of every
//! process and explains every result? Real time does not matter (Lamport, *How to Make a Multiprocessor
//! Computer That Correctly Executes Multiprocess Programs*, 1979).
//!
//! Unlike linearizability, this property is not local: every key may be consistent alone, but not all keys
//! together. Keys are checked separately first, because that is fast and gives short proofs, and then together.
//! The first step with a result decides:
//!
//! 1. a linearizable history is sequentially consistent, and [`linearizable()`](crate::linearizable()) is fast;
//! 2. for registers with unique values, an order close to real time is built in about one pass (`demand`);
//! 3. for these, and versioned registers, the order of operations is inferred until
//!    nothing new follows; a cycle proves a violation (`saturation`);
//! 4. an order in which the changes keep real time, and only reads are stale, is sought by trying the orders of
//!    changes that overlap (`witness`);
//! 5. a depth-first search over the positions of all processes takes pure operations at once, follows the
//!    inferred order, and remembers dead ends by exact comparison (`search`).
//!
//! Guarantees: `valid` and `violation` are certain. An operation of unknown outcome is the last of its process
//! and may or may not have taken effect. Time and memory limits are strict. The problem is NP-complete (Gibbons
//! and Korach, *Testing Shared Memories*), so some histories end as `unknown`; the note names the limit.

use history::{History, NameId, Operations, Outcome, Process};
use rustc_hash::FxHashSet;

use crate::grouping::Keyed;
use crate::linearizable::NOTHING_COMPLETED;
use crate::linearizable::numbers::{AnyObject, Numbered, NumberedCall, State, Transitions};
use crate::linearizable::objects::object;
use crate::meter::{Limit, Meter};
use crate::model::Effect;
use crate::transactions::{self, Isolation};
use crate::verdict::title;
use crate::{Anomaly, Budget, CheckError, Extent, Finding, Spec, linearizable};

use access::Accesses;
use saturation::Saturation;
use search::search;

mod access;
mod demand;
mod explain;
mod growing;
mod nodes;
mod saturation;
mod search;
mod witness;

const NAME: &str = "sequential";

/// The percentage of the time for checking linearizability, which would be sufficient.
const SHORTCUT_PERCENT: u32 = 20;

/// The percentage of the time until which an order is sought in which the changes keep real time.
const WITNESS_PERCENT: u32 = 70;

/// Checks whether a history is sequentially consistent with a model, all keys together. [`Spec::functions`]
/// lists the functions of the model.
///
/// # Errors
/// When an operation is not one of the model's: unknown function, input or output of the wrong shape.
pub fn sequential(spec: Spec, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let operations = &history.operations;
    // The object reads the history within the time budget.
    let mut meter = Meter::start(budget);
    let Some(object) = object(spec, operations) else {
        // Sequential consistency of transactions has another name.
        return transactions::judge(spec, Isolation::StrongSessionSerializable, history, budget);
    };
    let finding = |anomalies, doubt| Finding::new(NAME, operations.len() as u64, anomalies, doubt);
    let is_empty = (0..operations.len()).all(|at| operations.outcome(at) != Outcome::Ok);
    if !is_empty && is_linearizable(&*object, history, budget, &meter)? {
        return Ok(finding(Vec::new(), None).measured_by(&meter));
    }
    let object = object.numbered();
    let mut problem = Problem::read(&*object, operations)?;
    let mut anomalies = Vec::new();
    let finding = match (!is_empty).then(|| judge_all(spec, &mut problem, budget, &mut meter, &mut anomalies))
    {
        None => finding(Vec::new(), Some(NOTHING_COMPLETED.to_owned())),
        Some(Ok(doubt)) => {
            meter.progress().settle(operations.len(), !anomalies.is_empty());
            finding(anomalies, doubt)
        }
        Some(Err(limit)) => {
            let order =
                format!("the order of {} operations of {} processes", problem.len(), problem.sessions.len());
            let advice = if matches!(spec, Spec::Register | Spec::Kv) { ADVICE } else { "" };
            finding(anomalies, Some(format!("{order} is undecided: {}{advice}", limit.note(budget))))
        }
    };
    Ok(finding.measured_by(&meter))
}

/// Whether the history is linearizable in an order that keeps the order of every process. That check treats
/// equal timestamps as concurrent, also within a process, so it does not apply to processes with equal
/// timestamps.
fn is_linearizable(
    object: &dyn AnyObject,
    history: &History,
    all: &Budget,
    meter: &Meter,
) -> Result<bool, CheckError> {
    if has_ties(&history.operations) || meter.check_time().is_err() {
        return Ok(false);
    }
    let budget = Budget { time: all.time / 100 * SHORTCUT_PERCENT, ..all.clone() };
    let (is_legal, peak_bytes) = linearizable::is_legal(object, &history.operations, &budget)?;
    // Count the memory of the other check, which is already released, in the peak.
    drop(meter.holding(peak_bytes));
    Ok(is_legal)
}

/// Adds an anomaly for each title. Returns what stays undecided beside them.
fn judge_all(
    spec: Spec,
    problem: &mut Problem,
    all: &Budget,
    meter: &mut Meter,
    anomalies: &mut Vec<Anomaly>,
) -> Result<Option<String>, Limit> {
    meter.check_time()?;
    meter.hold(problem.bytes())?;
    // All keys together count as one part.
    meter.progress().begin(NAME, 1, problem.operations.len());

    let mut accesses = Accesses::read(problem, spec);
    anomalies.extend(accesses.reads_of_unwritten_values(problem.operations));
    if anomalies.iter().any(|anomaly| anomaly.title == title(explain::KIND)) {
        return Ok(None);
    }

    // Aborted reads have a title of their own, so the other operations still need an order.
    if !anomalies.is_empty() {
        let aborted = FxHashSet::from_iter(accesses.never_written.iter().map(|(at, _)| *at));
        let is_aborted = |item: &Item| aborted.contains(&(item.call.position as usize));
        if problem.items().any(|(_, item)| is_aborted(item) && !item.is_pure) {
            return Ok(Some(
                "a compare-and-set matched an aborted value, so the order is undecided".to_owned(),
            ));
        }
        problem.sessions.iter_mut().for_each(|items| items.retain(|item| !is_aborted(item)));
        problem.sessions.retain(|items| !items.is_empty());
        accesses = Accesses::read(problem, spec);
    }

    if let Some(anomaly) = judge(spec, problem, accesses, all, meter)? {
        anomalies.push(Anomaly { extent: Some(extent(problem, &anomaly, meter)), ..anomaly });
    }
    Ok(None)
}

/// The keys of a proof, and those that have no order by themselves.
fn extent(problem: &Problem, anomaly: &Anomaly, meter: &mut Meter) -> Extent {
    let operations = problem.operations;
    let proof = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
    let mut keys = FxHashSet::from_iter(proof.map(|at| operations.key(at)));

    for (key, places) in problem.places_by_key().iter().enumerate() {
        if keys.contains(&problem.keys[key]) || meter.check_time().is_err() {
            continue;
        }
        problem.object.forget_states(0);
        if let Ok(Some(_)) = search(&problem.of_key(key, places), None, KEY_STEPS, meter) {
            keys.insert(problem.keys[key]);
        }
    }
    Extent::of_keys(keys.len(), problem.keys.len())
}

/// Returns an anomaly if the operations have no order.
fn judge(
    spec: Spec,
    problem: &Problem,
    accesses: Accesses,
    all: &Budget,
    meter: &mut Meter,
) -> Result<Option<Anomaly>, Limit> {
    if let Some(relations) = (spec == Spec::Set).then(|| growing::relations(problem)).flatten() {
        // The results require no more than these relations.
        let order = Saturation::new(problem, &accesses, &relations, meter)?;
        return Ok(explain::cycle(problem, &order, meter));
    }
    if demand::exists(problem, &accesses, meter) == Ok(true) {
        return Ok(None);
    }
    // The search also works without the inferred order.
    let guide = accesses.keys().next().is_some().then(|| Saturation::new(problem, &accesses, &[], meter));
    let guide = guide.and_then(Result::ok).filter(|order| meter.hold(order.bytes()).is_ok());
    if let Some(anomaly) = guide.as_ref().and_then(|order| explain::cycle(problem, order, meter)) {
        return Ok(Some(anomaly));
    }
    if witness::exists(problem, &accesses, &mut meter.until(all, WITNESS_PERCENT)) == Ok(true) {
        return Ok(None);
    }
    drop(accesses);
    problem.object.forget_states(0);
    // A single key needs a copy. Without memory for it, only all keys together are checked.
    for (key, places) in problem.places_by_key().iter().enumerate() {
        meter.check_time()?;
        let Ok(mut meter) = meter.holding((places.len() * size_of::<Item>()) as u64) else { continue };
        if let Ok(Some(anomaly)) = search(&problem.of_key(key, places), None, KEY_STEPS, &mut meter) {
            return Ok(Some(anomaly));
        }
        problem.object.forget_states(0);
    }
    search(problem, guide.as_ref(), u64::MAX, meter)
}

/// What to do when a register is undecided.
const ADVICE: &str =
    "; write every value once, as --workload sessions does, then the reads show more of the order";

/// The step limit for a single key, after which only all keys together decide.
const KEY_STEPS: u64 = 200_000;

/// Whether a process invoked an operation at the timestamp at which its previous one completed, or earlier.
fn has_ties(operations: &Operations) -> bool {
    let mut ends = rustc_hash::FxHashMap::default();
    (0..operations.len()).any(|at| {
        let before = ends.insert(operations.process(at), operations.ret(at));
        before.is_some_and(|end| end.is_none_or(|end| end >= operations.call(at)))
    })
}

/// An operation by its process and its index there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Place {
    session: u32,
    index: u32,
}

/// One operation of a process.
#[derive(Clone)]
struct Item {
    call: NumberedCall,
    /// The index of its key in [`Problem::keys`].
    key: u32,
    /// Whether it changes nothing wherever it is possible.
    is_pure: bool,
}

/// The operations of every process of a history as calls of an object, in order.
struct Problem<'a> {
    object: &'a dyn Numbered,
    /// The whole history.
    operations: &'a Operations,
    /// The operations of every process, without those that cannot matter. One of unknown outcome is the last.
    sessions: Vec<Vec<Item>>,
    keys: Vec<NameId>,
}

impl<'a> Problem<'a> {
    fn read(object: &'a dyn Numbered, operations: &'a Operations) -> Result<Self, CheckError> {
        let (mut sessions, mut keys) = (Keyed::<_, Vec<Item>>::new(), Keyed::<NameId>::new());
        for at in 0..operations.len() {
            let Some(call) = object.call(operations, at)? else { continue };
            let (key, is_pure) = (keys.number(operations.key(at)), object.effect(call.op) == Effect::Pure);
            sessions.entry(operations.process(at)).push(Item { call, key, is_pure });
            if operations.outcome(at) == Outcome::Info {
                sessions.numbers.remove(&operations.process(at));
            }
        }
        Ok(Self { object, operations, sessions: sessions.values, keys: keys.keys })
    }

    /// All operations, process by process.
    fn items(&self) -> impl Iterator<Item = (Place, &Item)> {
        (0..).zip(&self.sessions).flat_map(|(session, items)| {
            (0..).zip(items).map(move |(index, item)| (Place { session, index }, item))
        })
    }

    fn item(&self, place: Place) -> &Item {
        &self.sessions[place.session as usize][place.index as usize]
    }

    /// The operations of every key.
    fn places_by_key(&self) -> Vec<Vec<Place>> {
        let mut places = vec![Vec::new(); self.keys.len()];
        self.items().for_each(|(place, item)| places[item.key as usize].push(place));
        places
    }

    /// The operations of one key, given their places.
    fn of_key(&self, key: usize, places: &[Place]) -> Self {
        let item = |place: &Place| Item { key: 0, ..self.item(*place).clone() };
        let sessions = places.chunk_by(|one, other| one.session == other.session);
        let sessions = sessions.map(|places| places.iter().map(item).collect()).collect();
        Self { sessions, keys: vec![self.keys[key]], ..*self }
    }

    /// The session that writes the initial state. Its operations come before all others.
    fn assumed(&self) -> Option<usize> {
        let is_assumed =
            |item: &Item| self.operations.process(item.call.position as usize) == Process::ASSUMED;
        self.sessions.iter().position(|items| items.first().is_some_and(is_assumed))
    }

    fn len(&self) -> usize {
        self.sessions.iter().map(Vec::len).sum()
    }

    /// The memory that it uses, in bytes, including the object and the positions by key.
    fn bytes(&self) -> u64 {
        let items: usize = self.sessions.iter().map(Vec::capacity).sum();
        let keys = self.keys.capacity() * size_of::<NameId>();
        (items * (size_of::<Item>() + 2 * size_of::<Place>()) + keys) as u64 + self.object.object_bytes()
    }
}

/// The beginning of an order.
#[derive(Clone)]
struct Prefix {
    /// The number of completed operations of every process.
    done: Vec<u32>,
    /// The state of every key, and the operation that left it.
    states: Vec<State>,
    holders: Vec<Option<Place>>,
    /// The number of completed operations that certainly took effect.
    certain: usize,
}

impl Prefix {
    /// The prefix with nothing but the initial state.
    fn initial(problem: &Problem, transitions: &Transitions) -> Self {
        let Problem { object, sessions, keys, .. } = problem;
        let (states, holders) = (vec![object.initial(); keys.len()], vec![None; keys.len()]);
        let mut prefix = Self { done: vec![0; sessions.len()], states, holders, certain: 0 };
        let Some(session) = problem.assumed() else { return prefix };
        for Item { call, key, .. } in sessions[session].iter().take_while(|item| item.call.is_certain()) {
            let key = *key as usize;
            let Some(state) = transitions.next(prefix.states[key], call.op) else { break };
            (prefix.states[key], prefix.holders[key]) = (state, Some(prefix.place(session)));
            prefix.done[session] += 1;
            prefix.certain += 1;
        }
        prefix
    }

    /// The next operation of a process.
    fn place(&self, session: usize) -> Place {
        Place { session: session as u32, index: self.done[session] }
    }

    /// The positions and the states, which decide what can follow.
    fn node(&self) -> Vec<u32> {
        self.done.iter().copied().chain(self.states.iter().map(|state| state.0)).collect()
    }
}

#[cfg(test)]
mod tests;
