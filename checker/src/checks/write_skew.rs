//! Inserts that first check whether another row exists: at most one of them may succeed.
//!
//! `insert` takes a row, and in one transaction searches for any row of the key, by a predicate, in any table,
//! and inserts the new row if there is none. It returns nothing, or `false` when it found a row. Rows are never
//! deleted.
//!
//! * `write-skew`: two inserts of a key succeeded. In every serial order, the second one must have found the
//!   row of the first. This is Adya's G2, an anti-dependency cycle through predicates; snapshot isolation
//!   allows it, serializability forbids it.
//!
//! Inserts of unknown outcome prove nothing here. The definition follows Jepsen's `adya` workload.

use history::{History, NameId, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Proof, Row, doubt_if, inspect};
use crate::text::Text;
use crate::{Budget, CheckError, Finding};

/// Checks guarded inserts, key by key.
///
/// # Errors
/// When an operation is not an `insert`.
pub fn write_skew(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let mut inserted = Vec::new();
    for at in 0..history.operations.len() {
        let row = Row::read(&history.operations, at)?;
        if row.function() != "insert" {
            return Err(row.unknown("guarded table", "`insert`"));
        }
        inserted.extend((row.is_ok && row.output != ValueId::FALSE).then_some(at));
    }
    Ok(inspect("write-skew", history, budget, |inspection| {
        inspection.room_for::<(NameId, usize)>(2 * inserted.len())?;
        let mut first_of_key: FxHashMap<NameId, usize> = FxHashMap::default();
        for &at in &inserted {
            let key = history.operations.key(at);
            let first = *first_of_key.entry(key).or_insert(at);
            if first != at {
                inspection.report("write-skew", at, |text| proof(text, [first, at]).of_key(key));
            }
        }
        doubt_if(inserted.is_empty(), "no insert succeeded")
    }))
}

fn proof(text: Text, inserts: [usize; 2]) -> Proof {
    let rows =
        inserts.map(|at| (at, format!("{} by {}", text.show(text.operations.input(at)), text.who_when(at))));
    Proof::by_both("two inserts succeeded, although each succeeds only if it finds no other row", rows)
}
