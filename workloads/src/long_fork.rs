//! Single inserts, and transactions that read several elements.
//!
//! Two reads must not see two inserts in opposite orders (long fork), and a read that sees an insert must see every insert that
//! was acknowledged before that one was invoked. Stores that replicate in several streams, or order by clocks, can violate
//! either. Elements form groups that are read together: two are inserted concurrently, where a fork can show, and two more after
//! them, which must not be visible without the first.

use checker::{causal_reverse, long_fork};
use serde_json::{Value, json};

use crate::evidence::VALUE_READ;
use crate::{Decision, Properties, Rng, Simple, Step, Template, Update};

/// The elements of a group, the same number from each of its rounds.
const GROUP: u64 = 4;
/// The rounds of inserts that fill a group.
const ROUNDS: u64 = 2;
/// The groups that the final phase reads.
const FINAL_GROUPS: u64 = 50;

pub(crate) const LONG_FORK: Simple = Simple {
    properties: || Properties {
        name: "long-fork",
        description: "insert single elements, read groups of them in transactions; all reads agree on one order, that of real time",
        details: "Stores that replicate in several streams, or that order writes by clocks, can fail it.",
        needs: &Update::FEATURES,
        default_rate: 500.0,
        checks: &[long_fork, causal_reverse],
        functions: &[("insert", 50), ("read", 50)],
        evidence: &[VALUE_READ],
        readers: &["read"],
        writers: &["insert"],
        overlaps: 20,
        ..Properties::default()
    },
    template,
    // A sample of old elements. The loss of the newest ones contradicts no order; `set` finds it.
    final_templates: |_| (0..FINAL_GROUPS).map(read).collect(),
};

/// While every second worker inserts, the others read the elements of this round or the one before: a complete group shows
/// every loss. Then they swap roles.
fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let (worker_number, inserters) = (u64::from(worker), u64::from(workers.div_ceil(2)));
    if (worker_number + i).is_multiple_of(2) {
        return insert(element(i, worker_number / 2, inserters));
    }
    let mut rng = Rng::of(seed, worker, i);
    let round = i.saturating_sub(ROUNDS * rng.below(2));
    read(element(round, rng.below(inserters), inserters) / GROUP)
}

/// The element that an inserter inserts in a round. Elements of neighbouring inserters and rounds have adjacent numbers.
fn element(round: u64, place: u64, inserters: u64) -> u64 {
    (round / ROUNDS * inserters + place) * ROUNDS + round % ROUNDS
}

fn name(element: u64) -> String {
    format!("e{element}")
}

fn insert(element: u64) -> Template {
    let decide = |update: &Update, _: &[Option<i64>]| {
        let element = update.argument.as_u64().expect("invariant: elements are numbers");
        Decision::Change(vec![Step::Write { key: name(element), value: 1 }], Value::Null)
    };
    Update { function: "insert", key: None, argument: json!(element), reads: Vec::new(), decide }.into()
}

fn read(group: u64) -> Template {
    let elements: Vec<u64> = (group * GROUP..(group + 1) * GROUP).collect();
    let reads = elements.iter().copied().map(name).collect();
    let decide = |update: &Update, found: &[Option<i64>]| {
        let elements = update.argument.as_array().expect("invariant: a group is a list");
        let there = elements.iter().zip(found).filter(|(_, found)| found.is_some());
        Decision::Observe(there.map(|(element, _)| element.clone()).collect())
    };
    Update { function: "read", key: None, argument: json!(elements), reads, decide }.into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Invocation;
    use crate::memory::turns;

    #[test]
    fn no_element_is_inserted_twice_with_any_number_of_workers() {
        for workers in 1..=8 {
            let mut inserted = BTreeSet::new();
            for (worker, i) in turns(workers, 20) {
                if let Template::Known(Invocation::Update(update)) = template(1, worker, workers, i)
                    && update.function == "insert"
                {
                    assert!(inserted.insert(update.number()), "{update:?} with {workers} workers");
                }
            }
            assert_eq!(inserted.len(), 10 * workers as usize);
        }
    }
}
