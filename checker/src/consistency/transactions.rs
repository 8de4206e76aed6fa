//! Transactions: which consistency models does their history satisfy?
//!
//! An operation `txn` is a list of *micro-operations* in the format of Elle: `["append", key, element]` and
//! `["r", key, list]` for lists, `["w", key, value]` and `["r", key, value]` for registers. Elements of a list
//! and values of a register must be unique, so that a read identifies the transactions that it saw.
//!
//! Reads and writes show dependencies between transactions (`lists`, `registers`), and so do processes and real
//! time. Cycles of dependencies (`crate::cycles`) rule out models, depending on the kinds of dependencies
//! (`evidence`). Other anomalies already show at one key or in one transaction. Definitions are in
//! [`Phenomenon`] and [`Isolation`]; they are those of Adya's thesis and of Kingsbury and Alvaro, *Elle:
//! Inferring Isolation Anomalies from Experimental Observations* (2020).
//!
//! Guarantees: a violation is certain. For lists nearly every violation is found, because reads show the order
//! of the versions. Reads of registers do not show it, so `valid` requires one order of all transactions that
//! explains every read (`evidence`, `order`). Time and memory are near-linear, except where such an order must
//! be searched for: when the budget ends the search, the outcome is unknown. A transaction of unknown outcome
//! counts only if others read its writes; otherwise nothing depends on it, so it is in no cycle.
//!
//! Predicates are not supported, so G2 is always G2-item, and neither are deleted keys.

use history::{History, Operations, Outcome};

use crate::meter::{Limit, Meter};
use crate::text::{count, joined, notes};
use crate::{Budget, CheckError, CheckOutcome, Finding, Spec};

use evidence::Evidence;
use log::Log;
use phenomenon::KeyAnomalies;

pub use crate::cycles::{Cycle, CycleReason, CycleStep, MicroOperation, Order, TransactionCycle, Versions};
pub use isolation::Isolation;
pub use phenomenon::Phenomenon;

mod evidence;
mod explain;
mod isolation;
mod lists;
mod log;
mod losses;
mod order;
mod phenomenon;
mod registers;
mod visibility;

/// Checks transactions over append-only lists.
///
/// # Errors
/// When an operation is not a transaction of appends and reads.
pub fn list_append(claim: Isolation, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    judge(Spec::ListAppend, claim, history, budget)
}

/// Checks transactions over registers.
///
/// # Errors
/// When an operation is not a transaction of writes and reads.
pub fn rw_register(claim: Isolation, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    judge(Spec::RwRegister, claim, history, budget)
}

/// Checks transactions of either kind.
///
/// # Errors
/// When an operation is not a transaction of the model.
pub(crate) fn judge(
    spec: Spec,
    claim: Isolation,
    history: &History,
    budget: &Budget,
) -> Result<Finding, CheckError> {
    let operations = &history.operations;
    let mut meter = Meter::start(budget);
    meter.progress().begin(claim.name(), 1, operations.len());
    let finding = |anomalies, doubt| Finding::new(claim.name(), operations.len() as u64, anomalies, doubt);
    let mut key_anomalies = KeyAnomalies::default();
    let log = match Log::read(spec, operations, &mut key_anomalies, &mut meter)? {
        Ok(log) => log,
        Err(limit) => return Ok(finding(Vec::new(), Some(limit.note(budget))).measured_by(&meter)),
    };
    let mut evidence = Evidence::new(&log, claim, key_anomalies);
    let doubt = match evidence.find(&meter) {
        Err(limit) if evidence.is_undecided => Some(undecided(limit, budget)),
        Err(limit) => Some(limit.note(budget)),
        Ok(()) => unchecked(operations, evidence.key_anomalies.ambiguous),
    };
    let mut finding = finding(evidence.anomalies(), doubt);
    let outcome = finding.result.outcome;
    if outcome != CheckOutcome::Unknown {
        meter.progress().settle(operations.len(), outcome == CheckOutcome::Violation);
    }
    finding.result.note = notes([standing(&evidence), finding.result.note]);
    Ok(finding.measured_by(&meter))
}

fn undecided(limit: Limit, budget: &Budget) -> String {
    format!(
        "no order of the transactions that explains every read was found or ruled out before {}: try a larger budget, or lists \
         instead of registers, because reads of lists show the order of the writes",
        limit.note(budget)
    )
}

fn unchecked(operations: &Operations, ambiguous: usize) -> Option<String> {
    if (0..operations.len()).all(|at| operations.outcome(at) != Outcome::Ok) {
        return Some("no transaction completed, so there is nothing to check".to_owned());
    }
    let reads = count(ambiguous, "read");
    (ambiguous > 0).then(|| format!("{reads} returned values that several transactions wrote: not checked"))
}

/// Which models are ruled out, and which are still possible.
fn standing(evidence: &Evidence) -> Option<String> {
    let (out, possible): (Vec<_>, _) =
        Isolation::ALL.into_iter().partition(|model| evidence.rules_out(*model));
    let weakest = extremes(&out, |other, model| model.implies(other));
    let described = |model: Isolation| format!("{}{}", model.name(), loosened(model, &weakest));
    let strongest = joined(extremes(&possible, Isolation::implies).into_iter().map(described), ", ");
    let rest = if possible.is_empty() { strongest } else { format!("; still possible: {strongest}") };
    let weakest = joined(weakest.iter().map(|model| model.name()), ", ");
    (!out.is_empty()).then(|| format!("ruled out: {weakest} and everything stronger{rest}"))
}

/// The models that no other one beats.
fn extremes(models: &[Isolation], beats: fn(Isolation, Isolation) -> bool) -> Vec<Isolation> {
    let is_extreme = |model: &Isolation| !models.iter().any(|other| other != model && beats(*other, *model));
    models.iter().copied().filter(is_extreme).collect()
}

/// Why a model is possible although it seems stronger than one that is ruled out: it ignores the order on which
/// that one insists.
fn loosened(possible: Isolation, ruled_out: &[Isolation]) -> &'static str {
    let kept = possible.order();
    let missed = ruled_out.iter().filter(|model| !model.implies(possible)).map(|model| model.order()).max();
    match missed.filter(|missed| *missed > kept) {
        Some(Order::Process) => " (does not keep the order within a process)",
        Some(Order::Realtime) => " (does not keep the order of real time)",
        Some(Order::Data) | None => "",
    }
}
