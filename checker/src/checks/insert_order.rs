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

use history::History;

use crate::checks::inspection::{Inspection, Proof, Row, doubt_if};
use crate::text::capitalized;
use crate::{Budget, CheckError, Finding};

/// Checks that parts become visible in the order of their insertion.
///
/// # Errors
/// When an operation is neither `insert-parts` nor `read-parts`.
pub fn insert_order(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let (mut inspection, mut has_parts) = (Inspection::start("insert-order", history, budget), false);
    for at in 0..history.operations.len() {
        let row = Row::read(&history.operations, at)?;
        let pair = match row.function() {
            "read-parts" if row.is_ok => row.values.list(row.output),
            "read-parts" | "insert-parts" => continue,
            _ => return Err(row.unknown("insert order", "`insert-parts` and `read-parts`")),
        };
        let parts = row.observes(pair.and_then(|pair| row.values.list(*pair.get(1)?)), "[name, parts]")?;
        has_parts |= parts.iter().any(|part| !part.is_absent());
        if let Some(pair) = parts.windows(2).find(|pair| !pair[0].is_absent() && pair[1].is_absent()) {
            inspection.report("missing-part", at, |text| {
                let found =
                    format!("a read of {} found the part {}", text.show(row.input), text.show(pair[0]));
                let read = format!("{} read them at {}", capitalized(&text.who(at)), text.ended(at));
                Proof::by(&[at], format!("{found}, but not the one that was inserted before it. {read}"))
            });
        }
    }
    Ok(inspection.finish(doubt_if(!has_parts, "no read found a part")))
}
