//! Transactions: which consistency models does their history satisfy?
//!
//! An operation `txn` is a list of *micro-operations* in the format of Elle: `["append", key, element]` and
//! `["r", key, list]` for lists, `["w", key, value]` and `["r", key, value]` for registers. Elements of a list
//! and values of a register must be unique, so that a read identifies the transactions that it saw.
//!
//! Reads and writes show dependencies between transactions (`lists`, `registers`), and so do processes and real
//! time. Cycles of dependencies (`crate::cycles`) rule out models, depending on the kinds of dependencies
//! (`cycle`). Other anomalies already show at one key or in one transaction. Definitions are in
//! [`Phenomenon`] and [`Isolation`]; they are those of Adya's thesis and of Kingsbury and Alvaro, *Elle:
//! Inferring Isolation Anomalies from Experimental Observations* (2020).
//!
//! Guarantees: a violation is certain. For lists nearly every violation is found, because reads show the order
//! of the versions. Reads of registers do not show it, so `valid` requires one order of all transactions that
//! explains every read (`decision`, `order`). Time and memory are near-linear, except where such an order must
//! be searched for: when the budget ends the search, the outcome is unknown. A transaction of unknown outcome
//! counts only if others read its writes; otherwise nothing depends on it, so it is in no cycle.
//!
//! Predicates are not supported, so G2 is always G2-item, and neither are deleted keys.

use history::{History, Operations, Outcome};

use crate::cycles::{Explain, Step};
use crate::meter::{Limit, Meter};
use crate::sorting::sort_by_key;
use crate::text::count;
use crate::{Anomaly, Budget, CheckError, CheckOutcome, Finding, Spec};

use evidence::Evidence;
use explain::Explainer;
use log::Log;
use phenomenon::KeyAnomaly;

pub use crate::cycles::{Cycle, CycleReason, CycleStep, MicroOperation, Order, TransactionCycle, Versions};
pub use isolation::Isolation;
pub use phenomenon::Phenomenon;

mod cycle;
mod decision;
mod evidence;
mod explain;
mod isolation;
mod lists;
mod log;
mod order;
mod phenomenon;
mod reasons;
mod registers;
mod versions;
mod visibility;

/// The maximum number of explained anomalies.
const MAX_ANOMALIES: usize = 5;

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
    let mut evidence = Evidence::default();
    let log = Log::read(spec, operations, &mut evidence.key_anomalies, &mut meter)?;
    let mut found = Found::default();
    let completed = log.and_then(|log| {
        let completed = evidence.find(spec, claim, &log, &mut meter);
        found = Found::new(&Explainer { spec, log: &log }, claim, &evidence);
        completed
    });
    let doubt = match completed {
        Err(limit) if evidence.is_undecided => Some(undecided(limit, budget)),
        Err(limit) => Some(limit.note(budget)),
        Ok(()) => nothing_to_judge(operations).or_else(|| not_judged(evidence.key_anomalies.ambiguous)),
    };
    let mut finding = Finding::new(claim.name(), operations.len() as u64, found.anomalies, doubt);
    let outcome = finding.result.outcome;
    if outcome != CheckOutcome::Unknown {
        meter.progress().settle(operations.len(), outcome == CheckOutcome::Violation);
    }
    let notes: Vec<String> = found.note.into_iter().chain(finding.result.note).collect();
    finding.result.note = (!notes.is_empty()).then(|| notes.join("; "));
    Ok(finding.measured_by(&meter))
}

fn undecided(limit: Limit, budget: &Budget) -> String {
    format!(
        "no order of the transactions that explains every read was found or ruled out before {}: try a larger budget, or lists \
         instead of registers, because reads of lists show the order of the writes",
        limit.note(budget)
    )
}

fn nothing_to_judge(operations: &Operations) -> Option<String> {
    let is_empty = (0..operations.len()).all(|at| operations.outcome(at) != Outcome::Ok);
    is_empty.then(|| "no transaction completed, so there is nothing to check".to_owned())
}

fn not_judged(ambiguous: usize) -> Option<String> {
    let reads = count(ambiguous, "read");
    (ambiguous > 0).then(|| format!("{reads} returned values that several transactions wrote: not checked"))
}

/// The anomalies that the claim forbids, and a note about other models.
#[derive(Default)]
struct Found {
    anomalies: Vec<Anomaly>,
    note: Option<String>,
}

impl Found {
    fn new(explainer: &Explainer, claim: Isolation, evidence: &Evidence) -> Self {
        let of_keys = evidence
            .key_anomalies
            .kept()
            .iter()
            .map(|key_anomaly| (key_anomaly.phenomenon, Proof::Key(key_anomaly)));
        let of_cycles = evidence.cycles.iter().map(|(phenomenon, steps)| (*phenomenon, Proof::Cycle(steps)));
        let of_orders =
            evidence.unordered.iter().map(|(phenomenon, anomaly)| (*phenomenon, Proof::Order(anomaly)));
        let mut proofs: Vec<(Phenomenon, Proof)> = of_keys.chain(of_cycles).chain(of_orders).collect();
        let seen: Vec<Phenomenon> = proofs.iter().map(|(phenomenon, _)| *phenomenon).collect();
        proofs.retain(|(phenomenon, _)| phenomenon.is_forbidden_by(claim));
        let anomaly = |(phenomenon, proof): &(Phenomenon, Proof)| match proof {
            Proof::Key(key_anomaly) => explainer.key_anomaly(key_anomaly),
            Proof::Order(anomaly) => (*anomaly).clone(),
            Proof::Cycle(steps) => {
                explainer.cycle(phenomenon.name(), phenomenon.damage(), &explainer.links(steps))
            }
        };
        let anomalies = chosen(&proofs).into_iter().map(|at| anomaly(&proofs[at])).collect();
        Self { anomalies, note: standing(&seen) }
    }
}

enum Proof<'a> {
    Key(&'a KeyAnomaly),
    Cycle(&'a [Step]),
    Order(&'a Anomaly),
}

/// The indices of the proofs to explain, ascending. Every phenomenon comes before the second case of another
/// one, and cycles, which explain the most, before anomalies of single keys.
fn chosen(proofs: &[(Phenomenon, Proof)]) -> Vec<usize> {
    let is_repeated = |at: usize| proofs[..at].iter().any(|(phenomenon, _)| *phenomenon == proofs[at].0);
    let mut places: Vec<usize> = (0..proofs.len()).collect();
    sort_by_key(&mut places, |at| (is_repeated(*at), matches!(proofs[*at].1, Proof::Key(_))));
    places.truncate(MAX_ANOMALIES);
    places.sort_unstable();
    places
}

/// Which models are ruled out, and which are still possible.
fn standing(seen: &[Phenomenon]) -> Option<String> {
    let is_out = |model: &Isolation| seen.iter().any(|phenomenon| phenomenon.is_forbidden_by(*model));
    let (out, possible): (Vec<Isolation>, Vec<Isolation>) = Isolation::ALL.into_iter().partition(is_out);
    let weakest = extremes(&out, |other, model| model.implies(other));
    let strongest = extremes(&possible, Isolation::implies);
    let described = |model: &Isolation| format!("{}{}", model.name(), loosened(*model, &weakest));
    let weakest_names: Vec<&str> = weakest.iter().map(|model| model.name()).collect();
    let ruled_out = format!("ruled out: {} and everything stronger", weakest_names.join(", "));
    match (out.is_empty(), possible.is_empty()) {
        (true, _) => None,
        (false, true) => Some(ruled_out),
        (false, false) => {
            let strongest: Vec<String> = strongest.iter().map(described).collect();
            Some(format!("{ruled_out}; still possible: {}", strongest.join(", ")))
        }
    }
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
