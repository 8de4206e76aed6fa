//! Requests as messages of Maelstrom's protocol, and what its answers mean.
//!
//! The keys of registers and transactions are numbers there, and many programs rely on it: `k12` becomes 12. Those of logs are
//! text.

use serde_json::{Map, Value, json};
use workloads::{Call, Request, Shape, Step};

use crate::program::validated;

/// Error codes that are results.
const ABSENT: i64 = 20;
const MISMATCH: i64 = 22;

/// The body of a message.
type Body = Map<String, Value>;

/// The message of a request, without `msg_id`; `None` if the protocol has none.
pub(super) fn message(request: &Request) -> Option<Body> {
    let message = match request {
        Request::Call(Call { function, field, argument, .. }) => {
            let kind = ("type".to_owned(), json!(function));
            let argument = field.map(|field| (field.to_owned(), argument.clone()));
            return Some([kind].into_iter().chain(argument).collect());
        }
        Request::Read { key } => json!({"type": "read", "key": number(key)}),
        Request::Write { key, value } => json!({"type": "write", "key": number(key), "value": value}),
        Request::Cas { key, expected, new } => {
            json!({"type": "cas", "key": number(key), "from": expected, "to": new})
        }
        Request::Send { partition, value } => json!({"type": "send", "key": partition, "msg": value}),
        Request::Poll { positions } => json!({"type": "poll", "offsets": positions}),
        Request::Transaction { guards, steps } if guards.is_empty() => {
            json!({"type": "txn", "txn": steps.iter().map(step).collect::<Value>()})
        }
        _ => return None,
    };
    message.as_object().cloned()
}

/// The number in the name of a key.
fn number(key: &str) -> Value {
    let digits = key.trim_start_matches(|c: char| !c.is_ascii_digit());
    digits.parse::<u64>().map_or_else(|_| json!(key), Value::from)
}

fn step(step: &Step) -> Value {
    let mut step = step.recorded(&Value::Null);
    step[1] = number(step[1].as_str().expect("invariant: keys are texts"));
    step
}

/// The result of a successful answer, as a history records it.
///
/// # Errors
/// What is wrong with the answer.
pub(super) fn result(request: &Request, answer: &Body) -> Result<Value, String> {
    let field = |name: &str| answer.get(name).cloned().ok_or_else(|| format!("it has no field `{name}`"));
    let result = match request {
        Request::Call(Call { result: None, .. }) => return Ok(Value::Null),
        Request::Call(Call { result: Some(name), shape, .. }) => return shaped(name, *shape, field(name)?),
        Request::Read { .. } => field("value")?,
        Request::Cas { .. } => Value::Bool(true),
        Request::Send { .. } => field("offset")?,
        Request::Poll { .. } => polled(&field("msgs")?).ok_or("`msgs` must be {key: [[offset, msg], …]}")?,
        Request::Transaction { steps, .. } => done(steps, field("txn")?),
        _ => Value::Null,
    };
    validated(request, Some(result)).map_err(|reason| reason.replace("`value`", "result"))
}

/// The value of a field, if it has the right shape.
fn shaped(name: &str, shape: Shape, value: Value) -> Result<Value, String> {
    match (shape, value) {
        (Shape::List, Value::Null) => Ok(json!([])),
        (Shape::List, value) if !value.is_array() => Err(format!("`{name}` must be a list, not {value}")),
        (Shape::Integer, value) if !value.is_i64() => {
            Err(format!("`{name}` must be an integer, not {value}"))
        }
        (_, value) => Ok(value),
    }
}

/// The messages of all keys as `[key, offset, message]`.
fn polled(messages: &Value) -> Option<Value> {
    let mut polled = Vec::new();
    for (key, messages) in messages.as_object()? {
        for message in messages.as_array()? {
            polled.push(json!([key, message.get(0)?, message.get(1)?]));
        }
    }
    Some(polled.into())
}

/// The steps of a transaction with their own keys again, where the answer has the same.
fn done(steps: &[Step], mut answered: Value) -> Value {
    for (own, answered) in steps.iter().zip(answered.as_array_mut().into_iter().flatten()) {
        if answered.get(1) == Some(&step(own)[1]) {
            answered[1] = own.key().into();
        }
    }
    answered
}

/// The result of a request that was answered by an error, if the error is one.
pub(super) fn result_of_error(request: &Request, code: i64) -> Option<Value> {
    match (request, code) {
        (Request::Read { .. }, ABSENT) => Some(Value::Null),
        (Request::Cas { .. }, ABSENT | MISMATCH) => Some(Value::Bool(false)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn key() -> String {
        "k12".to_owned()
    }

    fn steps() -> Vec<Step> {
        let (read, append) = (Step::Read { key: key() }, Step::Append { key: "l3".into(), element: 6 });
        vec![read, append]
    }

    /// Requests, their messages, answers and results.
    #[test]
    fn requests_are_translated_to_messages_and_back() {
        let table = [
            (
                Request::Call(Call::writing("broadcast", "message", json!(7))),
                json!({"type": "broadcast", "message": 7}),
                json!({"type": "broadcast_ok"}),
                Value::Null,
            ),
            (
                Request::Call(Call::reading("read", "messages", Shape::List)),
                json!({"type": "read"}),
                json!({"type": "read_ok", "messages": [7]}),
                json!([7]),
            ),
            (
                Request::Read { key: key() },
                json!({"type": "read", "key": 12}),
                json!({"type": "read_ok", "value": 5}),
                json!(5),
            ),
            (
                Request::Write { key: key(), value: 5 },
                json!({"type": "write", "key": 12, "value": 5}),
                json!({"type": "write_ok"}),
                Value::Null,
            ),
            (
                Request::Cas { key: key(), expected: 5, new: 6 },
                json!({"type": "cas", "key": 12, "from": 5, "to": 6}),
                json!({"type": "cas_ok"}),
                json!(true),
            ),
            (
                Request::Send { partition: "p1".into(), value: 7 },
                json!({"type": "send", "key": "p1", "msg": 7}),
                json!({"type": "send_ok", "offset": 1000}),
                json!(1000),
            ),
            (
                Request::Poll { positions: [("p1".into(), 2), ("p2".into(), 0)].into() },
                json!({"type": "poll", "offsets": {"p1": 2, "p2": 0}}),
                json!({"type": "poll_ok", "msgs": {"p1": [[2, 9], [4, 5]]}}),
                json!([["p1", 2, 9], ["p1", 4, 5]]),
            ),
            (
                Request::transaction(steps()),
                json!({"type": "txn", "txn": [["r", 12, null], ["append", 3, 6]]}),
                json!({"type": "txn_ok", "txn": [["r", 12, [1]], ["append", 3, 6]]}),
                json!([["r", "k12", [1]], ["append", "l3", 6]]),
            ),
        ];
        for (request, sent, answer, expected) in table {
            assert_eq!(message(&request).map(Value::Object), Some(sent));
            assert_eq!(result(&request, answer.as_object().unwrap()), Ok(expected), "{request:?}");
        }
    }

    #[test]
    fn wrong_answer_is_an_error_that_says_what_is_missing() {
        let wrong =
            |request: Request, answer: Value| result(&request, answer.as_object().unwrap()).unwrap_err();
        assert_eq!(wrong(Request::Read { key: key() }, json!({"val": 5})), "it has no field `value`");
        let read = |shape| Request::Call(Call::reading("read", "value", shape));
        assert_eq!(wrong(read(Shape::List), json!({"value": 5})), "`value` must be a list, not 5");
        assert_eq!(
            wrong(read(Shape::Integer), json!({"value": null})),
            "`value` must be an integer, not null"
        );
        let empty = json!({"value": null});
        assert_eq!(result(&read(Shape::List), empty.as_object().unwrap()), Ok(json!([])));
        let positions = [("p1".to_owned(), 2)].into();
        expect!["`msgs` must be {key: [[offset, msg], …]}"]
            .assert_eq(&wrong(Request::Poll { positions }, json!({"msgs": {"p1": [2, 9]}})));
        // A program that executes other steps than it was asked for.
        for other in [json!([["r", 12, [1]]]), json!([["r", 11, [1]], ["append", 3, 6]]), json!(5)] {
            wrong(Request::transaction(steps()), json!({"txn": other}));
        }
    }

    #[test]
    fn some_errors_are_results() {
        let cas = Request::Cas { key: key(), expected: 5, new: 6 };
        assert_eq!(
            [20, 22, 14].map(|code| result_of_error(&cas, code)),
            [Some(json!(false)), Some(json!(false)), None]
        );
        assert_eq!(result_of_error(&Request::Read { key: key() }, 20), Some(Value::Null));
        assert_eq!(result_of_error(&Request::Write { key: key(), value: 1 }, 20), None);
    }
}
