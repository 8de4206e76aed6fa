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

use std::collections::BTreeMap;

use history::{History, ValueId};

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::checks::visibility::{Read, Visibility};
use crate::meter::Limit;
use crate::sorting::sort_by_key;
use crate::{Budget, CheckError, Finding};

/// Checks that reads agree on an order of inserts.
///
/// # Errors
/// When an operation is neither an `insert` nor a `read`.
pub fn long_fork(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let visibility = Visibility::read(&history.operations)?;
    Ok(inspect("long-fork", history, budget, |inspection| judge(&visibility, inspection)))
}

/// The distinct results of reads of the same elements, each with one of the reads.
type Answers = BTreeMap<Vec<ValueId>, usize>;

fn judge(visibility: &Visibility<'_>, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
    let elements: usize =
        visibility.reads.iter().map(|read| read.asked.map_or(0, <[_]>::len) + read.seen.len()).sum();
    inspection.room_for::<Read<'_>>(visibility.reads.len())?;
    inspection.room_for::<ValueId>(elements)?;
    visibility.unexpected(inspection);
    let mut groups: BTreeMap<(u32, Vec<ValueId>), Answers> = BTreeMap::new();
    for read in &visibility.reads {
        let asked = (read.place, sorted(read.asked.unwrap_or_default()));
        groups.entry(asked).or_default().entry(sorted(read.seen)).or_insert(read.at);
    }
    let is_compared = groups.values().any(|answers| answers.len() > 1);
    for ((place, _), answers) in groups {
        inspection.room_for::<()>(0)?;
        let mut answers: Vec<(Vec<ValueId>, usize)> = answers.into_iter().collect();
        sort_by_key(&mut answers, |(seen, at)| (seen.len(), *at));
        for pair in answers.windows(2) {
            compare(place, &pair[0], &pair[1], visibility, inspection);
        }
    }
    Ok((!is_compared).then(|| "no two reads of the same elements had different results".to_owned()))
}

/// Checks that the larger result contains the smaller one.
fn compare(
    place: u32,
    (fewer, one): &(Vec<ValueId>, usize),
    (more, other): &(Vec<ValueId>, usize),
    visibility: &Visibility<'_>,
    inspection: &mut Inspection<'_>,
) {
    let Some(first) = only_in(fewer, more) else { return };
    let second =
        only_in(more, fewer).expect("invariant: it is not smaller, and lacks an element of the other");
    inspection.report("long-fork", *other, |text| {
        let [one_saw, other_saw] =
            [(*one, first, second), (*other, second, first)].map(|(at, seen, lacking)| {
                let (seen, lacking) = (text.show(seen), text.show(lacking));
                format!("{} saw {seen} but not {lacking} at {}", text.who(at), text.ended(at))
            });
        let inserts = [first, second].into_iter().filter_map(|element| visibility.insert_of(place, element));
        let proof: Vec<usize> = inserts.chain([*one, *other]).collect();
        Proof::by(&proof, format!("two reads saw two inserts in opposite orders: {one_saw}, and {other_saw}"))
            .showing(text, *one, &[first], &[second])
            .showing(text, *other, &[second], &[first])
    });
}

fn sorted(elements: &[ValueId]) -> Vec<ValueId> {
    let mut sorted = elements.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    sorted
}

/// An element of a sorted list that another one lacks.
fn only_in(one: &[ValueId], other: &[ValueId]) -> Option<ValueId> {
    one.iter().copied().find(|element| other.binary_search(element).is_err())
}
