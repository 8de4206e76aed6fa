//! Sequential consistency: is there one order of all operations on all keys that keeps the order of every
//! process and explains every result? Real time does not matter (Lamport, *How to Make a Multiprocessor
//! Computer That Correctly Executes Multiprocess Programs*, 1979).
//!
//! Unlike linearizability, this property is not local: every key may be consistent alone, but not all keys
//! together. Keys are checked separately first, because that is fast and gives short proofs, and then together.
//! The first step with a result decides:
//!
//! 1. a linearizable history is sequentially consistent, and [`linearizable()`](crate::linearizable()) is fast;
//! 2. for registers with unique values, and versioned registers, the order of operations is inferred until
//!    nothing new follows; a cycle proves a violation (`saturation`);
//! 3. an order in which the changes keep real time, and only reads are stale, is sought by trying the orders of
//!    changes that overlap (`witness`);
//! 4. a depth-first search over the positions of all processes takes pure operations at once, follows the
//!    inferred order, and remembers dead ends by exact comparison (`search`).
//!
//! Guarantees: `valid` and `violation` are certain. An operation of unknown outcome is the last of its process
//! and may or may not have taken effect. Time and memory limits are strict. The problem is NP-complete (Gibbons
//! and Korach, *Testing Shared Memories*), so some histories end as `unknown`; the note names the limit.

use history::{History, Operations, Outcome};

use crate::linearizable::numbers::Numbered;
use crate::linearizable::objects::object;
use crate::meter::{Limit, Meter};
use crate::transactions::{self, Isolation};
use crate::{Anomaly, Budget, CheckError, CheckOutcome, Finding, Spec, linearizable};

use access::Accesses;
use problem::Problem;
use saturation::Saturation;
use search::search;

mod access;
mod explain;
mod growing;
mod nodes;
mod problem;
mod saturation;
mod search;
mod witness;

/// The name of the check in verdicts.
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
    let judge = Judge { spec, history, budget, meter: Meter::start(budget) };
    let Some(object) = object(spec, operations) else {
        // Sequential consistency of transactions has another name.
        return transactions::judge(spec, Isolation::StrongSessionSerializable, history, budget);
    };
    judge.check(&*object.numbered())
}

/// The input of a check.
struct Judge<'a> {
    spec: Spec,
    history: &'a History,
    budget: &'a Budget,
    meter: Meter,
}

impl Judge<'_> {
    fn check(&self, object: &dyn Numbered) -> Result<Finding, CheckError> {
        let mut meter = self.meter.clone();
        let operations = &self.history.operations;
        let is_empty = (0..operations.len()).all(|at| operations.outcome(at) != Outcome::Ok);
        let judged = if !is_empty && self.is_linearizable(&mut meter)? {
            Ok(None)
        } else {
            let problem = Problem::read(object, operations)?;
            if is_empty {
                Err("no operation completed, so there is nothing to check".to_owned())
            } else {
                self.judge(&problem, &mut meter).map_err(|limit| self.exhausted(&problem, limit))
            }
        };
        let (anomaly, doubt) = judged.map_or_else(|doubt| (None, Some(doubt)), |anomaly| (anomaly, None));
        let anomalies = anomaly.into_iter().collect();
        Ok(Finding::new(NAME, operations.len() as u64, anomalies, doubt).measured_by(&meter))
    }

    /// Whether the history is linearizable in an order that keeps the order of every process. That check treats
    /// equal timestamps as concurrent, also within a process, so it does not apply to processes with equal
    /// timestamps.
    fn is_linearizable(&self, meter: &mut Meter) -> Result<bool, CheckError> {
        let budget = Budget { time: self.budget.time / 100 * SHORTCUT_PERCENT, ..self.budget.clone() };
        if has_ties(&self.history.operations) || meter.check_time().is_err() {
            return Ok(false);
        }
        let found = linearizable(self.spec, self.history, &budget)?.result;
        // Count the memory of the other check, which is already released, in the peak.
        drop(meter.holding(found.peak_memory_bytes));
        Ok(found.outcome == CheckOutcome::Valid)
    }

    /// Returns an anomaly if there is one.
    fn judge(&self, problem: &Problem<'_>, meter: &mut Meter) -> Result<Option<Anomaly>, Limit> {
        meter.check_time()?;
        meter.hold(problem.bytes())?;
        // All keys together count as one part.
        let operations = self.history.operations.len();
        meter.progress().begin(NAME, 1, operations);
        let anomaly = self.infer_and_search(problem, meter)?;
        meter.progress().settle(operations, anomaly.is_some());
        Ok(anomaly)
    }

    fn infer_and_search(&self, problem: &Problem<'_>, meter: &mut Meter) -> Result<Option<Anomaly>, Limit> {
        let in_cycle = |order: &Saturation, meter: &Meter| {
            order.cycle(meter).map(|cycle| explain::cycle(problem, order, &cycle))
        };
        let relations = (self.spec == Spec::Set).then(|| growing::relations(problem));
        if let Some(relations) = relations.flatten() {
            // The results require no more than these relations.
            let order = Saturation::new(&Accesses::unnamed(problem), &relations, meter)?;
            return Ok(in_cycle(&order, meter));
        }
        let accesses = match self.spec {
            Spec::Register | Spec::Kv => Accesses::read(problem, false),
            Spec::VersionedRegister => Accesses::read(problem, true),
            _ => Accesses::unnamed(problem),
        };
        if let Some(anomaly) = accesses.read_of_unwritten_value(problem.operations) {
            return Ok(Some(anomaly));
        }
        // The search also works without the inferred order.
        let guide = (!accesses.keys.is_empty()).then(|| {
            let order = Saturation::new(&accesses, &[], meter)?;
            meter.hold(order.bytes()).map(|()| order)
        });
        let guide = guide.and_then(Result::ok);
        if let Some(anomaly) = guide.as_ref().and_then(|order| in_cycle(order, meter)) {
            return Ok(Some(anomaly));
        }
        let mut in_part = meter.until(self.budget, WITNESS_PERCENT);
        if witness::exists(problem, &accesses, &mut in_part) == Ok(true) {
            return Ok(None);
        }
        drop((in_part, accesses));
        problem.object.forget_states(0);
        self.search_all(problem, guide.as_ref(), meter)
    }

    /// Searches every key separately, and then all keys together.
    fn search_all(
        &self,
        problem: &Problem<'_>,
        guide: Option<&Saturation>,
        meter: &mut Meter,
    ) -> Result<Option<Anomaly>, Limit> {
        // A single key needs a copy. Without memory for it, only all keys together are checked.
        for (key, places) in problem.places_by_key().iter().enumerate() {
            meter.check_time()?;
            let Ok(mut meter) = meter.holding(problem.bytes_of(places.len())) else { continue };
            let alone = problem.of_key(key as u32, places);
            if let Ok(Some(stuck)) = search(&alone, None, Some(KEY_STEPS), &mut meter) {
                return Ok(Some(explain::stuck(&alone, &stuck)));
            }
            problem.object.forget_states(0);
        }
        let stuck = search(problem, guide, None, meter)?;
        Ok(stuck.map(|stuck| explain::stuck(problem, &stuck)))
    }

    fn exhausted(&self, problem: &Problem<'_>, limit: Limit) -> String {
        let what = limit.note(self.budget);
        let (operations, processes) = (problem.len(), problem.sessions.len());
        let has_values = matches!(self.spec, Spec::Register | Spec::Kv);
        let advice = if has_values { ADVICE } else { "" };
        format!("the order of {operations} operations of {processes} processes is undecided: {what}{advice}")
    }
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

#[cfg(test)]
mod tests;
