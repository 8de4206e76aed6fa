//! Grow-only sets: elements that were acknowledged or read stay, and all elements were added.
//!
//! An element is *known* once an add of it is acknowledged or a read that returned it has completed, whichever
//! is first; every read that is invoked later must return it. The check takes linear time in the size of the
//! reads, which makes it suitable for large sets; the definitions follow Jepsen's `set-full` checker.
//!
//! * `lost`: a known element is missing from a read, and from all reads that ended after that one began. This
//!   includes acknowledged elements that no read ever returned;
//! * `stale`: a known element is missing from a read, but a read that ended later returned it;
//! * `duplicated`: an element occurs twice in one read;
//! * `unexpected`: an element was read although it was never added, every add of it failed, or it was added
//!   later.
//!
//! Even if every single element is correct, reads may contain elements in an impossible order: `long-fork` and
//! `causal-reverse`, which Jepsen's checker does not detect. A set without any of these anomalies is
//! linearizable.
//!
//! An add of unknown outcome may appear at any time or never, but once it was read it must stay. The check
//! requires linearizability, so it must not be used for weaker guarantees. Memory grows with the number of
//! elements and reads, not with the size of the reads. Without a completed final read the outcome is at best
//! `unknown`.

use std::collections::BTreeMap;

use history::{History, NameId, Operations, Outcome};
use rustc_hash::FxHashMap;

use crate::linearizable::completion;
use crate::linearizable::object::{malformed_output, unknown_function};
use crate::meter::{Limit, Meter};
use crate::{Anomaly, Budget, CheckError, Finding};

use ledger::Ledger;

mod explain;
mod ledger;
mod order;

/// The name of the check in verdicts.
const NAME: &str = "set-full";

/// Checks sets, one per key, with the functions `add` (an element) and `read` (returning the list of all
/// elements).
///
/// # Errors
/// When an operation is not one of a set: unknown function, or a read that did not return a list.
pub fn set_full(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let mut meter = Meter::start(budget);
    let operations = &history.operations;
    let sets = split(operations)?;
    let mut anomalies = Vec::new();
    let positions: usize = sets.values().map(Vec::capacity).sum();
    meter.progress().begin(NAME, sets.len(), operations.len());
    let mut stopped = meter.hold((positions * size_of::<u32>()) as u64).err();
    let affordable = if stopped.is_none() { Some(&sets) } else { None };
    for positions in affordable.into_iter().flat_map(Sets::values) {
        match judge(operations, positions, &mut meter) {
            Ok(found) => {
                meter.progress().settle(positions.len(), !found.is_empty());
                anomalies.extend(found);
            }
            Err(limit) => stopped = Some(limit),
        }
    }
    let note = note(operations, &sets, stopped, budget);
    Ok(Finding::new(NAME, operations.len() as u64, anomalies, note).measured_by(&meter))
}

/// The operations of every set, as positions in the history.
type Sets<'a> = BTreeMap<Option<&'a str>, Vec<u32>>;

fn split(operations: &Operations) -> Result<Sets<'_>, CheckError> {
    let (names, values) = (operations.names(), operations.values());
    let (add, read) = (names.find("add"), names.find("read"));
    let mut sets: FxHashMap<NameId, Vec<u32>> = FxHashMap::default();
    for at in 0..operations.len() {
        completion(operations, at)?;
        let function = Some(operations.function(at));
        if function == read && operations.outcome(at) == Outcome::Ok {
            values
                .list(operations.output(at))
                .ok_or_else(|| malformed_output(operations, at, "a list of elements"))?;
        } else if function != add && function != read {
            return Err(unknown_function(operations, at, "set", "`add` and `read`"));
        }
        let position = u32::try_from(at).expect("invariant: fewer than 2^32 operations in a history");
        sets.entry(operations.key(at)).or_default().push(position);
    }
    Ok(sets.into_iter().map(|(key, positions)| (names.get(key), positions)).collect())
}

fn judge(operations: &Operations, positions: &[u32], meter: &mut Meter) -> Result<Vec<Anomaly>, Limit> {
    let mut ledger = Ledger::new(operations, positions);
    meter.check_time()?;
    ledger.take_adds(meter)?;
    ledger.take_observations(meter)?;
    ledger.take_absences(meter)?;
    let anomalies = explain::anomalies(operations, &ledger);
    if !anomalies.is_empty() {
        return Ok(anomalies);
    }
    let disorder = order::find(&ledger, meter)?;
    Ok(disorder.and_then(|found| explain::disorder(operations, &ledger, found)).into_iter().collect())
}

/// Why the outcome is not `valid` even without an anomaly.
fn note(operations: &Operations, sets: &Sets<'_>, stopped: Option<Limit>, budget: &Budget) -> Option<String> {
    if let Some(limit) = stopped {
        return Some(limit.note(budget));
    }
    let read = operations.names().find("read");
    let is_final_read = |position: &u32| {
        let at = *position as usize;
        Some(operations.function(at)) == read
            && operations.is_final(at)
            && operations.outcome(at) == Outcome::Ok
    };
    let without = sets.values().filter(|positions| !positions.iter().any(is_final_read)).count();
    match (sets.len(), without) {
        (0, _) => Some("there is no operation to judge".to_owned()),
        (_, 0) => None,
        (1, _) => Some("no final read completed, so lost elements cannot be excluded".to_owned()),
        (all, _) => Some(format!(
            "no final read of {without} of {all} sets completed, so lost elements cannot be excluded"
        )),
    }
}

#[cfg(test)]
mod tests;
