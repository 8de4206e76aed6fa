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

use history::{History, NameId, Operations, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::linearizable::completion;
use crate::linearizable::object::unknown_function;
use crate::{Budget, CheckError, Finding};

/// Checks guarded inserts, key by key.
///
/// # Errors
/// When an operation is not an `insert`.
pub fn write_skew(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let inserted = successful(&history.operations)?;
    Ok(inspect("write-skew", history, budget, |inspection| {
        inspection.room_for::<(NameId, usize)>(2 * inserted.len())?;
        judge(&inserted, inspection);
        Ok(inserted.is_empty().then(|| "no insert succeeded".to_owned()))
    }))
}

/// The positions of inserts that certainly inserted their row.
fn successful(operations: &Operations) -> Result<Vec<usize>, CheckError> {
    let insert = operations.names().find("insert");
    let mut inserted = Vec::new();
    for at in 0..operations.len() {
        if Some(operations.function(at)) != insert {
            return Err(unknown_function(operations, at, "guarded table", "`insert`"));
        }
        if completion(operations, at)?.is_some() && operations.output(at) != ValueId::FALSE {
            inserted.push(at);
        }
    }
    Ok(inserted)
}

fn judge(inserted: &[usize], inspection: &mut Inspection<'_>) {
    let operations = inspection.operations();
    let mut first_of_key: FxHashMap<NameId, usize> = FxHashMap::default();
    for at in inserted.iter().copied() {
        let key = operations.key(at);
        let first = *first_of_key.entry(key).or_insert(at);
        if first == at {
            continue;
        }
        inspection.report("write-skew", at, |text| {
            let [one, other] = [first, at].map(|at| {
                let (who, row) = (text.who(at), text.show(operations.input(at)));
                format!("{row} by {who} at {}", text.ended(at))
            });
            let sentence = format!(
                "two inserts succeeded, although each succeeds only if it finds no other row: {one}, and {other}"
            );
            Proof::by(&[first, at], sentence).of_key(key)
        });
    }
}
