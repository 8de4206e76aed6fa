//! Small valid and invalid histories of an etcd cluster.

use expect_test::expect;
use history::Outcome;
use serde_json::{Value, json};

use super::*;
use crate::CheckOutcome;
use crate::rows::Rows;

mod oracle;

/// `[f, input, output, call, return]`; the output `"?"` means an unknown outcome.
fn judged(operations: &[[Value; 5]]) -> Finding {
    let mut rows = Rows::default();
    for (process, [f, input, output, call, ret]) in operations.iter().enumerate() {
        let outcome = if output == "?" { Outcome::Info } else { Outcome::Ok };
        let times = (call.as_u64().unwrap(), ret.as_u64().unwrap());
        let asked = (f.as_str().unwrap(), input.clone());
        rows.push(process as u32, asked, (outcome, output.clone()), times);
    }
    etcd(&rows.history(), &Budget::default()).unwrap()
}

/// The anomalies of a history that is valid without one.
fn kinds(operations: &[[Value; 5]]) -> Vec<String> {
    let finding = judged(operations);
    let is_valid = finding.result.outcome == CheckOutcome::Valid;
    assert_eq!(is_valid, finding.anomalies.is_empty(), "{finding:?}");
    finding.anomalies.into_iter().map(|anomaly| anomaly.kind).collect()
}

fn put(value: &str, output: Value, call: u64) -> [Value; 5] {
    [json!("txn"), json!([[], [["put", "a", value, false]], []]), output, json!(call), json!(call + 5)]
}

fn made(revision: i64) -> Value {
    json!([revision, true, [null]])
}

fn get(revision: i64, found: Value, call: u64) -> [Value; 5] {
    [json!("range"), json!(["a", "", 0, 0]), json!([revision, found]), json!(call), json!(call + 5)]
}

fn list(limit: i64, asked: i64, revision: i64, found: Value, call: u64) -> [Value; 5] {
    [json!("range"), json!(["a", "c", limit, asked]), json!([revision, found]), json!(call), json!(call + 5)]
}

#[test]
fn answers_that_agree_with_their_revisions_are_valid() {
    let both = json!([["a", "1", 2], ["b", "1", 3]]);
    let b =
        [json!("txn"), json!([[["b", 0]], [["put", "b", "1", false]], []]), made(3), json!(10), json!(15)];
    let delete = json!([[["a", 2]], [["delete", "a"]], [["range", "a", "", 0]]]);
    let deleted = [json!("txn"), delete, json!([4, true, [1]]), json!(40), json!(45)];
    let history = [
        put("1", made(2), 0),
        b,
        list(0, 0, 3, both.clone(), 20),
        list(1, 0, 3, json!([["a", "1", 2]]), 30),
        deleted,
        get(4, json!([]), 50),
        list(0, 3, 4, both, 60),
        list(0, 0, 4, json!([["b", null, 3]]), 70),
    ];
    assert_eq!(kinds(&history), [""; 0]);
}

#[test]
fn answers_that_contradict_their_revisions_are_violations() {
    let (one, two) = (put("1", made(2), 0), put("2", made(3), 10));
    let compare = |asked: i64, output: Value| {
        [json!("txn"), json!([[["a", asked]], [["put", "a", "9", false]], []]), output, json!(20), json!(25)]
    };
    for (operations, kind) in [
        (vec![one.clone(), two.clone(), get(2, json!([["a", "1", 2]]), 20)], "old-revision"),
        (vec![one.clone(), put("2", made(2), 3)], "duplicate-revision"),
        (vec![one.clone(), two.clone(), get(3, json!([["a", "1", 2]]), 20)], "stale"),
        (vec![one.clone(), two.clone(), get(3, json!([]), 20)], "lost"),
        (vec![one.clone(), two.clone(), list(0, 0, 3, json!([]), 20)], "lost"),
        (vec![one.clone(), two.clone(), list(0, 2, 3, json!([["a", "2", 3]]), 20)], "unexpected"),
        (vec![one.clone(), two.clone(), get(3, json!([["a", "1", 3]]), 20)], "unexpected"),
        (vec![one.clone(), two.clone(), compare(2, made(4))], "wrong-compare"),
        (vec![one.clone(), two.clone(), compare(3, json!([3, false, []]))], "wrong-compare"),
    ] {
        assert_eq!(kinds(&operations), [kind], "{operations:?}");
    }
}

#[test]
fn operations_of_unknown_outcome_explain_their_possible_changes() {
    let unknown = put("2", json!("?"), 10);
    assert_eq!(kinds(&[put("1", made(2), 0), unknown.clone(), get(3, json!([["a", "2", 3]]), 20)]), [""; 0]);
    assert_eq!(kinds(&[put("1", made(2), 0), unknown.clone(), get(2, json!([["a", "1", 2]]), 20)]), [""; 0]);
    assert_eq!(kinds(&[put("1", made(2), 0), unknown, get(3, json!([["a", "3", 3]]), 20)]), ["unexpected"]);
}

#[test]
fn lease_expires_after_its_time_to_live() {
    const HOUR: u64 = 3_600_000_000_000;
    let grant = [json!("lease-grant"), json!(3600), json!([1, 7]), json!(0), json!(5)];
    let leased = |lease: Value| {
        let step = [
            vec![json!("put"), json!("a"), json!("1"), json!(true)],
            Vec::from_iter((lease != 0).then_some(lease)),
        ];
        [json!("txn"), json!([[], [step.concat()], []]), made(2), json!(10), json!(15)]
    };
    let gone = |call| get(3, json!([]), call);
    assert_eq!(kinds(&[grant.clone(), leased(json!(7)), gone(HOUR)]), [""; 0]);
    assert_eq!(kinds(&[grant.clone(), leased(json!(7)), gone(HOUR - 10)]), ["skipped-revision"]);
    assert_eq!(kinds(&[grant, leased(json!(8)), gone(HOUR)]), ["unexpected"], "there is no lease 8");
    // The time to live of a lease without an id is unknown.
    assert_eq!(kinds(&[get(1, json!([]), 0), leased(json!(0)), gone(20)]), [""; 0]);
    assert_eq!(kinds(&[get(1, json!([]), 0), leased(json!(0)), get(2, json!([]), 20)]), ["lost"]);
}

#[test]
fn store_that_may_have_been_used_before_is_never_valid() {
    let old = |revision, call| get(revision, json!([["a", "0", 7]]), call);
    let finding = judged(&[old(8, 0), put("1", made(9), 10), get(9, json!([["a", "1", 9]]), 20)]);
    assert_eq!(finding.result.outcome, CheckOutcome::Unknown);
    expect!["no recorded request created the revisions up to 8, so either the store was not empty at the beginning, or it skipped them; begin with an empty store to decide it"].assert_eq(&finding.result.note.unwrap());
    assert_eq!(kinds(&[old(8, 0), put("1", made(9), 10), old(9, 20)]), ["stale"]);
    // Requests of unknown outcome can have created the first revisions of an empty store.
    assert_eq!(kinds(&[put("1", json!("?"), 0), put("2", made(3), 10)]), [""; 0]);
}

#[test]
fn valid_outcome_names_what_was_not_checked() {
    let compact = [json!("compact"), json!(1), json!(null), json!(20), json!(25)];
    let finding = judged(&[get(1, json!([]), 0), compact]);
    assert_eq!(
        (finding.result.outcome, finding.result.unchecked()),
        (CheckOutcome::Valid, Some("compaction was not checked"))
    );
}

#[test]
fn every_contradicted_answer_is_reported() {
    let stale = |call| get(3, json!([["a", "1", 2]]), call);
    let next = |call| get(4, json!([["a", "1", 2]]), call);
    let finding =
        judged(&[put("1", made(2), 0), put("2", made(3), 10), stale(20), put("3", made(4), 30), next(40)]);
    assert_eq!(finding.anomalies.len(), 1);
    assert_eq!(finding.anomalies[0].details, ["1 more case, shown by #4"]);
}
