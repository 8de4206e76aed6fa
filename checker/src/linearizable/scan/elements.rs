//! Scans a set or a list: an acknowledged element that nothing removes is in every later read.

use history::{Nanos, Operations, Outcome, ValueId};
use rustc_hash::FxHashSet;

use super::{IMPOSSIBLE, Origins, STALE_READ, Scanned, Why, Wrong, end};
use crate::linearizable::object::function;
use crate::verdict::LOST_WRITE;

pub(super) fn scan(operations: &Operations, positions: &[usize]) -> Scanned {
    let called = |names: &'static [&'static str]| {
        positions.iter().copied().filter(move |at| names.contains(&function(operations, *at)))
    };
    let additions = called(&["add", "append"]);
    let origins = Origins::of(operations, additions.clone().map(|at| (at, operations.input(at))));
    let reads = Vec::from_iter(called(&["read"]).filter(|at| operations.is_ok(*at)));
    let elements = |read: usize| operations.values().elements(operations.output(read));

    // The first acknowledged addition of each element that has to stay, by their ends.
    let removals = called(&["remove"]).filter(|at| operations.outcome(*at) != Outcome::Fail);
    let mut excluded = FxHashSet::from_iter(removals.map(|at| operations.input(at)));
    let mut due = Vec::from_iter(additions.filter(|at| operations.is_ok(*at)));
    due.sort_by_key(|at| end(operations, *at));
    due.retain(|at| excluded.insert(operations.input(*at)));

    let finals = reads.iter().copied().filter(|at| operations.is_final(*at));
    let kept = FxHashSet::from_iter(finals.clone().flat_map(elements).copied());
    let asked = finals.map(|at| operations.call(at)).max().unwrap_or(Nanos(0));
    let (lost, due): (Vec<usize>, Vec<usize>) = due
        .into_iter()
        .partition(|at| end(operations, *at) < asked && !kept.contains(&operations.input(*at)));

    let mut wrong = Vec::new();
    for &at in &reads {
        let found: FxHashSet<ValueId> = elements(at).iter().copied().collect();
        wrong.extend(elements(at).iter().find_map(|element| origins.unwritten(operations, at, *element)));

        let written = |element: &ValueId| origins.begun_by(operations, *element, end(operations, at)).len();
        let is_repeated =
            found.len() < elements(at).len() && found.iter().all(|element| written(element) == 1);
        wrong.extend(is_repeated.then_some(Wrong { title: IMPOSSIBLE, at, why: Why::Repeats(at) }));

        // Each addition that is passed over is an element of the read, so this takes no longer than reading it.
        for (title, additions) in [(STALE_READ, &due), (LOST_WRITE, &lost)] {
            let mut earlier = additions.iter().take_while(|add| end(operations, **add) < operations.call(at));
            let missed = earlier.find(|add| !found.contains(&operations.input(**add)));
            wrong.extend(missed.map(|add| Wrong { title, at, why: Why::Misses(*add) }));
        }
    }

    let needs_search = called(&["remove", "contains"]).next().is_some();
    Scanned { wrong, lost_writes: lost.len(), needs_search, register: None }
}
