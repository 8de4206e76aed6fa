//! A read that sees a part of an insert sees all parts that were inserted before it.
//!
//! `insert-parts` takes a name and inserts its parts one after the other, each in a transaction of its own.
//! `read-parts` takes a name, reads its parts one after the other, the newest first, and returns `[name, parts]`
//! with `null` for each part that it did not find.
//!
//! * `missing-part`: a part was found, and an older one that was read after it was not. Sequential consistency
//!   forbids it.
//!
//! The definition follows Jepsen's `sequential` test.

use history::{History, Outcome};

use crate::checks::inspection::{Inspection, Proof};
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_output, unknown_function};
use crate::text::capitalized;
use crate::{Budget, CheckError, Finding};

/// Checks that parts become visible in the order of their insertion.
///
/// # Errors
/// When an operation is neither `insert-parts` nor `read-parts`.
pub fn insert_order(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let operations = &history.operations;
    let mut inspection = Inspection::start("insert-order", history, budget);
    let mut has_parts = false;
    for at in 0..operations.len() {
        completion(operations, at)?;
        let function = function(operations, at);
        if !["insert-parts", "read-parts"].contains(&function) {
            return Err(unknown_function(operations, at, "insert order", "`insert-parts` and `read-parts`"));
        }
        if function == "insert-parts" || operations.outcome(at) != Outcome::Ok {
            continue;
        }
        let list = |id| operations.values().list(id);
        let Some(parts) = list(operations.output(at)).and_then(|pair| list(*pair.get(1)?)) else {
            return Err(malformed_output(operations, at, "[name, parts]"));
        };
        let Some(newest) = parts.iter().position(|part| !part.is_absent()) else { continue };
        has_parts = true;
        if let Some(missing) = parts[newest..].iter().position(|part| part.is_absent()) {
            inspection.report("missing-part", at, |text| {
                let (who, end) = (text.who(at), text.ended(at));
                let (name, found) = (text.show(operations.input(at)), text.show(parts[newest + missing - 1]));
                let sentence = format!(
                    "a read of {name} found the part {found}, but not the one that was inserted before it. {} read them at {end}",
                    capitalized(&who)
                );
                Proof::by(&[at], sentence)
            });
        }
    }
    Ok(inspection.finish(Ok((!has_parts).then(|| "no read found a part".to_owned()))))
}
