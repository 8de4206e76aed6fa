//! Short histories whose changes get responses of several forms.

use checker::{Budget, Claim, Spec};
use history::{Nanos, Process};
use serde_json::{Value, json};

use super::*;
use crate::recorder::responses::Responses;

/// Judges operations that follow each other: `write` or `add KEY VALUE RESPONSE`, or `read KEY VALUE`. Returns the keys with a violation, and
/// the explanations of the doubts.
fn judged(spec: Spec, script: &str) -> (Vec<String>, Vec<String>) {
    let mut responses = Responses::default();
    let mut operations = Vec::new();
    for (index, line) in (0..).zip(script.split(';')) {
        let words = Vec::from_iter(line.split_whitespace());
        let f = ["read", "write", "add"].into_iter().find(|f| *f == words[0]).unwrap();
        let value = words[2].parse::<i64>().map_or(Value::Null, |number| json!(number));

        let call = Nanos::from_millis(10 * index);
        let ret = Some(call + Nanos(1));
        let key = Some(words[1].to_owned());
        let operation =
            Operation { index, f: f.into(), key, call, ret, outcome: Outcome::Ok, ..Default::default() };

        match words.get(3) {
            Some(response) => {
                responses.add(f, Process(0), call, Some((200, response.as_bytes())));
                operations.push(Operation { input: value, ..operation });
            }
            None => operations.push(Operation { output: value, ..operation }),
        }
    }

    let history = History { header: None, operations: operations.into_iter().collect() };
    let check = |history: &History| Claim::Linearizable.judge(spec, history, &Budget::default()).ok();
    let mut findings = check(&history).unwrap();
    assert!(findings.iter().any(is_violated), "{script}");

    let doubts = recheck(&mut findings, &history, &responses.caveats(&[]), &check);
    let proofs = findings.iter().flat_map(|finding| &finding.anomalies).flat_map(|one| &one.operations);
    let keys = distinct(proofs.filter_map(|index| history.operations.get(*index as usize).key));
    (keys, doubts.into_iter().map(|seen| seen.explanation).collect())
}

fn assert_doubt(spec: Spec, script: &str, response: &str) {
    let (violated, doubts) = judged(spec, script);
    assert_eq!(violated, [""; 0], "{script}");
    assert!(doubts[0].contains(&format!("add `fail = \"{response}\"`")), "{script}: {doubts:?}");
}

fn assert_violation(spec: Spec, script: &str, key: &str) {
    assert_eq!(judged(spec, script), (vec![key.to_owned()], Vec::new()), "{script}");
}

#[test]
fn refusal_is_a_doubt_whether_it_is_rare_first_or_the_most_frequent_response() {
    for script in [
        "write a 1 ok; read a 1; write a 2 ok; write a 3 wait; read a 2",
        "write a 1 wait; read a nil; write a 2 ok; write a 3 ok; read a 3",
        "write a 1 ok; write a 2 wait; write a 3 wait; read a 1",
        "write a 1 ok; write a 2 wait; read a 1; write b 3 ok; write b 4 busy; read b 3",
        "write a 1 ok; write a 2 wait; read a 1; write b 3 ok; write b 4 busy; write b 3 wait; read b 3",
    ] {
        assert_doubt(Spec::Register, script, "wait");
    }
}

#[test]
fn loss_is_a_violation_if_another_write_with_its_response_was_read_back() {
    let script = "write a 1 new; read a 1; write a 2 ok; write a 3 ok; write a 4 ok; read a 4; write b 5 new; read b nil";
    assert_violation(Spec::Register, script, "b");
}

#[test]
fn loss_is_a_violation_if_no_response_is_more_usual() {
    assert_violation(Spec::Register, "write a 1 ok; read a nil", "a");
    assert_violation(Spec::Register, "write a 1 ok; write a 2 ok; write a 3 other; read a nil", "a");
}

#[test]
fn refusal_neither_hides_nor_joins_another_violation() {
    assert_violation(
        Spec::Register,
        "write a 1 ok; write a 2 wait; read a 1; write b 3 ok; write b 4 ok; read b 3",
        "b",
    );
}

#[test]
fn changes_without_a_value_of_their_own_are_read_back_too() {
    assert_doubt(Spec::Counter, "add a 1 ok; add a 1 wait; add a 1 wait; read a 1", "wait");

    let script = "add a 1 new; add a 1 ok; add a 1 ok; read a 3; add b 1 new; read b 0";
    assert_violation(Spec::Counter, script, "b");
}
