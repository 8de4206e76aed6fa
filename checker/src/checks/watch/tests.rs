//! Simulated watches of two keys that share revisions.

use history::Outcome;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::CheckOutcome;
use crate::rows::Rows;
use crate::simulation::cases;

const KEYS: [&str; 2] = ["a", "b"];
/// The maximum time between the effect of a write and its invocation or completion.
const SLACK: u64 = 35;

/// The random numbers of one step, which takes 10 ns.
type Draw = (u8, u8, u8, u8);

/// Writes and deletions with concurrent reads and watches of any range; in the end every key is watched from the beginning.
fn simulate(draws: &[Draw]) -> Rows {
    let mut rows = Rows::default();
    let mut changes: Vec<(usize, u64, Option<usize>)> = Vec::new();
    let mut push = |key: usize, call: (&str, Value), answer: (Outcome, Value), time: (u64, u64)| {
        rows.push(rows.operations.len() as u32, call, answer, time);
        rows.last().key = Some(KEYS[key].to_owned());
    };
    for (step, (kind, shape, before, after)) in draws.iter().enumerate() {
        let (now, key, revision) = (1000 + 10 * step as u64, usize::from(shape % 2), changes.len() as u64);
        let expected = |from: u64, to: u64| -> Vec<Value> {
            let of_key = changes.iter().filter(|change| change.0 == key && from < change.1 && change.1 <= to);
            of_key.map(|(_, revision, value)| json!([revision, value])).collect()
        };
        if kind % 2 == 0 {
            let outcome = if shape % 5 == 0 { Outcome::Info } else { Outcome::Ok };
            let time = (now - u64::from(*before) % SLACK, now + u64::from(*after) % SLACK);
            let value = (kind % 3 != 0).then_some(step);
            let last = changes.iter().rfind(|change| change.0 == key).and_then(|change| change.2);
            let is_change = value.or(last).is_some();
            let answer = (outcome, if is_change { json!(revision + 1) } else { json!(false) });
            push(key, (if value.is_some() { "write" } else { "delete" }, json!(value)), answer, time);
            changes.extend(is_change.then_some((key, revision + 1, value)));
        } else if kind % 4 == 1 {
            let snapshot = u64::from(*before).min(revision);
            let last = expected(0, snapshot).pop().map_or(Value::Null, |change| change[1].clone());
            push(key, ("read", Value::Null), (Outcome::Ok, json!([snapshot, last])), (now, now));
        } else {
            let from = u64::from(*before).min(revision);
            let events = expected(from, from + u64::from(*after) % 16);
            push(key, ("watch", json!(from)), (Outcome::Ok, json!(events)), (now, now));
        }
    }
    let end = 1000 + 10 * draws.len() as u64 + 2 * SLACK;
    for key in 0..KEYS.len() {
        let of_key = changes.iter().filter(|change| change.0 == key);
        let events: Vec<Value> = of_key.map(|(_, revision, value)| json!([revision, value])).collect();
        push(key, ("watch", json!(0)), (Outcome::Ok, json!(events)), (end, end));
    }
    rows.operations.iter_mut().rev().take(KEYS.len()).for_each(|row| row.is_final = true);
    rows
}

fn judge(rows: &Rows) -> Finding {
    watch(&rows.history(), &Budget::default()).unwrap()
}

proptest! {
    #![proptest_config(cases(2000, 2000))]

    #[test]
    fn complete_watches_are_valid(draws in proptest::collection::vec(any::<Draw>(), 1..60)) {
        let finding = judge(&simulate(&draws));
        prop_assert_eq!(finding.result.outcome, CheckOutcome::Valid, "{:?}", finding);
    }

    #[test]
    fn final_watch_without_an_acknowledged_change_is_a_violation(
        draws in proptest::collection::vec(any::<Draw>(), 1..60),
        choice in any::<prop::sample::Index>(),
    ) {
        let mut rows = simulate(&draws);
        let is_acknowledged = |row: &&history::Operation| row.output.is_number() && row.outcome == Outcome::Ok;
        let writes: Vec<(Option<String>, Value)> =
            rows.operations.iter().filter(is_acknowledged).map(|row| (row.key.clone(), row.output.clone())).collect();
        if !writes.is_empty() {
            let (key, revision) = choice.get(&writes);
            let last = rows.operations.iter_mut().rfind(|row| row.key == *key).expect("every key is watched");
            last.output.as_array_mut().expect("a list").retain(|change| change[0] != *revision);
            let kinds = judge(&rows).kinds();
            prop_assert!(kinds == "gap" || kinds == "unseen", "{:?}", kinds);
        }
    }
}
