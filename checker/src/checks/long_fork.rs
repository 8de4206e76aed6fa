//! Two reads must not contain two inserts in opposite orders.
//!
//! `insert` takes an element; `read` takes a list of elements and returns those that are in the set. Elements
//! are never removed. Reads are compared when they request the same elements, in any order, so a workload
//! should read its elements in fixed groups.
//!
//! * `long-fork`: each of two reads contains an element that the other lacks. Parallel snapshot isolation
//!   allows this; snapshot isolation, serializability and all stronger models forbid it;
//! * `unexpected`: an element was read that was never inserted.
//!
//! If the reads of a group have an order, each is contained in the next larger one. So it is enough to sort
//! them by size and compare neighbours. The definition follows Jepsen's `long-fork`.

use history::{History, ValueId};
use internal::lists::{Order, only_in};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Doubt, Inspection, Proof, doubt_if, inspect};
use crate::checks::visibility::{Read, Visibility};
use crate::{Budget, CheckError, Finding};

/// Checks that reads agree on an order of inserts.
///
/// # Errors
/// When an operation is neither an `insert` nor a `read`.
pub fn long_fork(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let visibility = Visibility::read(&history.operations)?;
    Ok(inspect("long-fork", history, budget, |inspection| judge(&visibility, inspection)))
}

fn judge(visibility: &Visibility<'_>, inspection: &mut Inspection) -> Doubt {
    let elements: usize =
        visibility.reads.iter().map(|read| read.asked.map_or(0, <[_]>::len) + read.seen.len()).sum();
    inspection.room_for::<Read<'_>>(visibility.reads.len())?;
    inspection.room_for::<ValueId>(elements)?;
    visibility.unexpected(inspection);
    // By key and requested elements: the distinct results, each with the first of its reads.
    let mut groups: FxHashMap<_, FxHashMap<Vec<ValueId>, usize>> = FxHashMap::default();
    for read in &visibility.reads {
        let asked = (read.place, sorted(read.asked.unwrap_or_default()));
        groups.entry(asked).or_default().entry(sorted(read.seen)).or_insert(read.at);
    }
    let mut groups = Vec::from_iter(groups.iter().filter(|(_, answers)| answers.len() > 1));
    groups.order_by_key(|(asked, _)| *asked);
    for &((place, _), answers) in &groups {
        inspection.meter.check_time()?;
        let mut answers = Vec::from_iter(answers);
        answers.order_by_key(|(seen, at)| (seen.len(), **at));
        for &[(fewer, &one), (more, &other)] in answers.array_windows() {
            let Some(first) = only_in(fewer, more) else { continue };
            let second = only_in(more, fewer).expect("invariant: it is not smaller, and lacks an element");
            inspection.report("long-fork", other, |text| {
                let inserts = [first, second].map(|element| visibility.insert_of(text, *place, element));
                let saw = |at, has, lacks| {
                    let (has, lacks) = (text.show(has), text.show(lacks));
                    format!("{} saw {has} but not {lacks} at {}", text.who(at), text.ended(at))
                };
                let both = format!("{}, and {}", saw(one, first, second), saw(other, second, first));
                let proof: Vec<usize> = inserts.into_iter().flatten().chain([one, other]).collect();
                Proof::by(&proof, format!("two reads saw two inserts in opposite orders: {both}"))
                    .showing(text, one, &[first], &[second])
                    .showing(text, other, &[second], &[first])
            });
        }
    }
    doubt_if(groups.is_empty(), "no two reads of the same elements had different results")
}

fn sorted(elements: &[ValueId]) -> Vec<ValueId> {
    let mut sorted = elements.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    sorted
}
