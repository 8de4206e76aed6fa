//! A read that contains an insert must contain all inserts that were acknowledged before that insert began.
//!
//! `insert` takes an element; `read` takes a list of elements and returns those that are in the set, or without
//! a list all of them. Elements are never removed.
//!
//! * `causal-reverse`: a read contains an element, and lacks another whose insert was acknowledged before the
//!   insert of the first one was invoked. Serializability allows this and strict serializability forbids it. It
//!   is typical of timestamps from unsynchronized clocks;
//! * `unexpected`: an element was read that was never inserted.
//!
//! A stale read alone is no anomaly: it may lack all recent elements. The definition follows Jepsen's
//! `causal-reverse`.

use history::{History, Outcome, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::checks::inspection::{Doubt, Inspection, Proof, doubt_if, inspect};
use crate::checks::visibility::{Read, Visibility};
use crate::{Budget, CheckError, Finding};

/// Checks that reads contain inserts in real-time order.
///
/// # Errors
/// When an operation is neither an `insert` nor a `read`.
pub fn causal_reverse(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let visibility = Visibility::read(&history.operations)?;
    Ok(inspect("causal-reverse", history, budget, |inspection| judge(&visibility, inspection)))
}

fn judge(visibility: &Visibility<'_>, inspection: &mut Inspection) -> Doubt {
    inspection.room_for::<Read<'_>>(visibility.reads.len())?;
    visibility.unexpected(inspection);
    let acknowledged = acknowledged(inspection);
    let mut is_partial = false;
    for read in &visibility.reads {
        inspection.meter.check_time()?;
        // A read of everything may lack an element at any time.
        is_partial |= !read.seen.is_empty() && read.asked.is_none_or(|asked| read.seen.len() < asked.len());
        judge_read(read, visibility, &acknowledged, inspection);
    }
    doubt_if(!is_partial, "no read contained only a part of its elements")
}

/// The acknowledged inserts, by their positions.
#[derive(Default)]
struct Acknowledged {
    /// Those of each key with their elements, in the order of their ends.
    of_keys: FxHashMap<u32, Vec<(ValueId, usize)>>,
    /// The one that ended first, by key and element.
    first: FxHashMap<(u32, ValueId), usize>,
}

fn acknowledged(inspection: &Inspection) -> Acknowledged {
    let (operations, text) = (inspection.text.operations, inspection.text);
    let Acknowledged { mut of_keys, mut first } = Acknowledged::default();
    let insert = operations.names().find("insert");
    for at in 0..operations.len() {
        if Some(operations.function(at)) == insert && operations.outcome(at) == Outcome::Ok {
            of_keys.entry(operations.key(at).0).or_default().push((operations.input(at), at));
        }
    }
    of_keys.values_mut().for_each(|inserts| inserts.sort_by_key(|(_, at)| text.end(*at)));
    for (key, inserts) in &of_keys {
        first.extend(inserts.iter().rev().map(|(element, at)| ((*key, *element), *at)));
    }
    Acknowledged { of_keys, first }
}

/// Compares the last invoked insert among the contained elements with the first acknowledged one among the
/// missing elements.
fn judge_read(read: &Read, visibility: &Visibility, inserts: &Acknowledged, inspection: &mut Inspection) {
    let text = inspection.text;
    let inserted = |element: &ValueId| Some((*element, visibility.insert_of(text, read.place, *element)?));
    let seen = read.seen.iter().filter_map(inserted).max_by_key(|(_, at)| text.begin(*at));
    let Some((later, second)) = seen else { return };
    let is_before = |at: usize| text.end(at) < text.begin(second);
    let lacking = match read.asked {
        Some(asked) => {
            let acknowledged =
                |element: &ValueId| Some((*element, *inserts.first.get(&(read.place, *element))?));
            let lacking =
                asked.iter().filter(|element| !read.seen.contains(element)).filter_map(acknowledged);
            lacking.filter(|(_, at)| is_before(*at)).min_by_key(|(_, at)| text.end(*at))
        }
        None => {
            let is_seen: FxHashSet<ValueId> = read.seen.iter().copied().collect();
            let inserts = inserts.of_keys.get(&read.place).into_iter().flatten().copied();
            inserts.take_while(|(_, at)| is_before(*at)).find(|(element, _)| !is_seen.contains(element))
        }
    };
    let Some((earlier, first)) = lacking else { return };
    inspection.report("causal-reverse", read.at, |text| {
        let (old, new) = (text.show(earlier), text.show(later));
        let saw =
            format!("{} saw {new} but not the earlier {old} at {}", text.who(read.at), text.ended(read.at));
        let before =
            format!("The insert of {old} by {} was acknowledged at {}", text.who(first), text.ended(first));
        let after = format!("{} began that of {new} at {}", text.who(second), text.began(second));
        let proof = Proof::by(&[first, second, read.at], format!("{saw}. {before}, before {after}"));
        proof.showing(text, read.at, &[later], &[earlier])
    });
}
