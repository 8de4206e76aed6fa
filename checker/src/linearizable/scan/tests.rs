//! A frequent symptom hides no other one, on other keys or later on the same key.

use history::{Nanos, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::rows::Rows;
use crate::simulation::sequence;
use crate::{Budget, CheckOutcome, Finding, Spec, linearizable};

/// Operations one after the other, of which so many at the end are final.
fn rows(operations: Value, finals: usize) -> Rows {
    let mut rows = sequence(operations);
    rows.operations.iter_mut().rev().take(finals).for_each(|row| row.is_final = true);
    rows
}

fn check(spec: Spec, rows: &Rows) -> Finding {
    linearizable(spec, &rows.history(), &Budget::default()).unwrap()
}

fn symptoms(finding: &Finding) -> String {
    let described = finding.anomalies.iter().map(|one| format!("{}: {}", one.title, one.extent.unwrap()));
    Vec::from_iter(described.collect::<std::collections::BTreeSet<_>>()).join("; ")
}

fn stale_key(key: &str) -> [Value; 4] {
    [
        json!(["write", 1, null, key]),
        json!(["write", 2, null, key]),
        json!(["read", null, 1, key]),
        json!(["read", null, 2, key]),
    ]
}

#[test]
fn loss_on_one_key_is_reported_beside_many_stale_keys() {
    let stale = (0..100).flat_map(|key| stale_key(&key.to_string()));
    let all =
        [json!(["write", 1, null, "z"])].into_iter().chain(stale).chain([json!(["read", null, null, "z"])]);

    let finding = check(Spec::Register, &rows(all.collect(), 1));
    assert_eq!(symptoms(&finding), "lost write: 1 of 101 keys; stale read: 100 of 101 keys");
    assert_eq!((finding.anomalies.len(), finding.result.is_partial), (5, false));
}

#[test]
fn key_is_searched_beyond_its_first_violation() {
    for (spec, operations, expected) in [
        (
            Spec::Register,
            r#"[["write",1],["write",2],["read",null,1],["read",null,9],["write",3],["read",null,2]]"#,
            "garbage read: 1 of 6 operations; lost write: 1 of 3 writes; stale read: 1 of 6 operations",
        ),
        (
            Spec::Register,
            r#"[["write",1],["write",2],["read",null,1],["cas",[1,3],true],["read",null,3]]"#,
            "lost update: 1 of 5 operations; stale read: 1 of 5 operations",
        ),
        (
            Spec::VersionedRegister,
            r#"[["write",1,1],["write",2,2],["read",null,[1,1]],["read",null,[2,2]],["write",3,3],["read",null,[2,2]]]"#,
            "impossible result: 1 of 6 operations; lost write: 1 of 3 writes",
        ),
        (
            Spec::Kv,
            r#"[["put","a"],["append","b"],["get",null,"a"],["get",null,"ab"],["append","c"],["get",null,"ab"]]"#,
            "lost write: 1 of 3 writes; stale read: 1 of 6 operations",
        ),
        (
            Spec::Set,
            r#"[["add",1],["read",null,[]],["add",2],["add",3],["add",4],["read",null,[1,4]]]"#,
            "lost write: 2 of 4 writes; stale read: 1 of 6 operations",
        ),
        (
            Spec::AppendList,
            r#"[["append",1],["read",null,[]],["append",2],["append",3],["read",null,[1,3]]]"#,
            "lost write: 1 of 3 writes; stale read: 1 of 5 operations",
        ),
        (
            Spec::Counter,
            r#"[["add",1],["read",null,0],["read",null,1],["add",1],["add",1],["add",1],["read",null,2]]"#,
            "lost write: 2 of 4 writes; stale read: 1 of 7 operations",
        ),
        (
            Spec::Queue,
            r#"[["enqueue",1],["dequeue"],["dequeue",null,1],["dequeue",null,1],["enqueue",2],["dequeue"]]"#,
            "duplicate: 1 of 6 operations; lost write: 1 of 2 writes; wrongly empty: 1 of 6 operations",
        ),
    ] {
        let finding = check(spec, &rows(serde_json::from_str(operations).unwrap(), 1));
        assert_eq!(symptoms(&finding), expected, "{spec}: {operations}");
    }
}

/// The symptoms of 30 stale keys, a restart, these operations, and a read that misses a write which is then replaced.
fn after_restart(operations: &[Value], exits: &[u64]) -> String {
    let stale = (0..30).flat_map(|key| stale_key(&key.to_string()));
    let later =
        [json!(["read", null, null, "7"]), json!(["write", 3, null, "7"]), json!(["read", null, 3, "7"])];
    let mut rows = rows(stale.chain(operations.iter().cloned()).chain(later).collect(), 1);
    rows.operations.iter_mut().for_each(|row| row.node = None);

    let mut finding = check(Spec::Register, &rows);
    assert_eq!(symptoms(&finding), "stale read: 30 of 30 keys");

    finding.name_losses(&rows.history().operations, &|_, from, to| {
        exits.iter().any(|exit| (from..=to).contains(&Nanos(*exit)))
    });
    symptoms(&finding)
}

#[test]
fn restart_tells_an_overwritten_loss_from_the_stale_reads_before_it() {
    let fresh = [json!(["write", 5, null, "0"]), json!(["read", null, 5, "0"])];
    assert_eq!(after_restart(&fresh, &[1198]), "lost write: 1 of 30 keys; stale read: 30 of 30 keys");
}

#[test]
fn node_that_may_still_replay_its_log_has_lost_nothing() {
    assert_eq!(after_restart(&[json!(["read", null, 2, "0"])], &[1198]), "stale read: 30 of 30 keys");

    let fresh = [json!(["write", 5, null, "0"]), json!(["read", null, 5, "0"])];
    assert_eq!(after_restart(&fresh, &[1198, 1218]), "stale read: 30 of 30 keys");
}

struct Cell;

impl crate::CustomModel for Cell {
    type State = String;

    fn initial(&self) -> String {
        String::new()
    }

    fn step(&self, state: &String, call: &crate::Invocation<'_>) -> Vec<(Value, String)> {
        match call.argument.as_str() {
            Some(new) => vec![(Value::Null, new.to_owned())],
            None => vec![(json!(state), state.clone())],
        }
    }
}

#[test]
fn loss_is_found_with_a_model_of_the_user() {
    let operations =
        r#"[["set","a"],["set","b"],["get",null,"a"],["get",null,"b"],["set","c"],["get",null,"b"]]"#;
    let history = rows(serde_json::from_str(operations).unwrap(), 1).history();

    let finding = crate::linearizable_as(&Cell, &history, &Budget::default()).unwrap();
    let mut wrong =
        Vec::from_iter(finding.anomalies.iter().map(|one| (one.contradiction, one.title == "lost write")));
    wrong.sort_unstable();
    assert_eq!(wrong, [(Some(2), false), (Some(5), true)]);
}

/// A function, two small numbers, an outcome, a start and a duration.
type Draw = (u8, u8, u8, u8, u8, u8);

fn drawn(spec: Spec, draws: &[Draw]) -> Rows {
    let mut rows = Rows::default();
    for (process, &(function, one, other, outcome, start, duration)) in (0..).zip(draws) {
        let value = if one == 0 { Value::Null } else { json!(one) };
        let elements = Value::from_iter((1..4).filter(|element| (one + 4 * other) >> element & 1 == 1));
        let (f, input, output) = match (spec, function) {
            (Spec::Register, 0) => ("write", json!(one + 1), Value::Null),
            (Spec::Register, 1) => ("cas", json!([value, other + 1]), json!(other != 0)),
            (Spec::Register, 2) => ("delete", Value::Null, Value::Null),
            (Spec::Register, _) => ("read", Value::Null, value),
            (Spec::Set | Spec::Counter, 0 | 1) => ("add", json!(one), Value::Null),
            (Spec::Set, 2) => ("remove", json!(one), Value::Null),
            (Spec::Set, _) => ("read", Value::Null, elements),
            (Spec::Counter, _) => ("read", Value::Null, json!(one)),
            (_, 0..3) => ("enqueue", json!(one + 1), Value::Null),
            _ => ("dequeue", Value::Null, value),
        };

        let outcome =
            [Outcome::Info, Outcome::Fail].get(usize::from(outcome)).copied().unwrap_or(Outcome::Ok);
        rows.push(process, (f, input), (outcome, output), (start.into(), (start + duration).into()));
        rows.last().is_final = start > 8;
    }
    rows.sorted()
}

proptest! {
    #![proptest_config(crate::simulation::cases(4000, 100_000))]

    #[test]
    fn scan_finds_nothing_in_a_linearizable_history(
        spec in prop::sample::select(vec![Spec::Register, Spec::Set, Spec::Counter, Spec::Queue]),
        draws in prop::collection::vec((0..5_u8, 0..3_u8, 0..3_u8, 0..6_u8, 0..12_u8, 0..4_u8), 1..7),
    ) {
        let rows = drawn(spec, &draws);
        if check(spec, &rows).result.outcome == CheckOutcome::Valid {
            let positions = Vec::from_iter(0..draws.len() as u32);
            let scanned = super::scan(Some(spec), &rows.history().operations, &positions);
            prop_assert!(scanned.wrong.is_empty() && scanned.lost_writes == 0, "{:?}", scanned.wrong);
        }
    }
}
