//! Generated identifiers: all are unique and, if required, increase with time.
//!
//! `generate` takes nothing and returns the identifier. An operation of unknown outcome may have used one,
//! which is not observable.
//!
//! * `duplicate`: two operations returned the same identifier;
//! * `nonmonotonic`: an operation that began after another had completed returned the smaller identifier. Only
//!   [`growing_ids`] checks this, and requires integers.

use history::{History, Operations, ValueId};

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::linearizable::completion;
use crate::linearizable::object::{malformed_output, unknown_function};
use crate::meter::Limit;
use crate::monotonicity::{Numbered, nonmonotonic_pairs};
use crate::{Budget, CheckError, Finding};

/// Checks that identifiers are unique, over all keys.
///
/// # Errors
/// When an operation is not `generate`.
pub fn unique_ids(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let ids = read(&history.operations)?;
    Ok(inspect("unique-ids", history, budget, |inspection| unique(ids, inspection)))
}

/// Checks that identifiers are unique and increase with time.
///
/// # Errors
/// When an operation is not `generate`, or an identifier is not an integer.
pub fn growing_ids(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let operations = &history.operations;
    let ids = read(operations)?;
    let mut numbered = Vec::new();
    for (id, at) in ids.iter().copied() {
        let number = operations.values().integer(id);
        let number = number.ok_or_else(|| malformed_output(operations, at, INTEGER))?;
        numbered.push(Numbered::new(operations, at, number));
    }
    Ok(inspect("growing-ids", history, budget, |inspection| {
        let doubt = unique(ids, inspection)?;
        inspection.room_for::<Numbered>(numbered.len())?;
        growing(&mut numbered, inspection);
        Ok(doubt)
    }))
}

const INTEGER: &str = "an integer, because identifiers must increase";

/// Every identifier with the position of its operation.
fn read(operations: &Operations) -> Result<Vec<(ValueId, usize)>, CheckError> {
    let generate = operations.names().find("generate");
    let mut ids = Vec::new();
    for at in 0..operations.len() {
        if Some(operations.function(at)) != generate {
            return Err(unknown_function(operations, at, "source of identifiers", "`generate`"));
        }
        if completion(operations, at)?.is_none() {
            continue;
        }
        if operations.output(at).is_absent() {
            return Err(malformed_output(operations, at, "an identifier"));
        }
        ids.push((operations.output(at), at));
    }
    Ok(ids)
}

fn unique(mut ids: Vec<(ValueId, usize)>, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
    inspection.room_for::<(ValueId, usize)>(ids.len())?;
    ids.sort_unstable();
    for pair in ids.windows(2) {
        let [(id, first), (other, second)] = [pair[0], pair[1]];
        if id == other {
            inspection.report("duplicate", second, |text| {
                let [one, two] = [first, second].map(|at| format!("{} at {}", text.who(at), text.ended(at)));
                let sentence =
                    format!("identifier {} was issued twice: to {one}, and to {two}", text.show(id));
                Proof::by(&[first, second], sentence)
            });
        }
    }
    Ok(ids.is_empty().then(|| "no identifier was generated".to_owned()))
}

fn growing(numbered: &mut [Numbered], inspection: &mut Inspection<'_>) {
    nonmonotonic_pairs(numbered, |earlier, later| {
        inspection
            .report("nonmonotonic", later.at, |text| Proof::went_back(text, "identifiers", earlier, later));
    });
}
