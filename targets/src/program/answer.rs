//! What client programs write, and whether it answers the request.

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use workloads::log::Positions;
use workloads::{Completion, Request, Step};

use crate::sized;

/// The greeting of a client program.
#[derive(Debug, Deserialize)]
pub(super) struct Greeted {
    pub(super) shakedown: u64,
    pub(super) functions: Vec<String>,
    /// See [`Offer::is_concurrent`](super::Offer::is_concurrent).
    #[serde(default)]
    pub(super) concurrent: bool,
}

/// The answer to an operation.
#[derive(Debug, Deserialize)]
pub(super) struct Answer {
    pub(super) id: u64,
    #[serde(rename = "type")]
    kind: Kind,
    /// A missing value differs from `null`, so that a read without a result is not taken for one of an absent key.
    #[serde(default, deserialize_with = "present")]
    value: Option<Value>,
    #[serde(default)]
    error: Value,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Ok,
    Fail,
    Info,
}

fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(from).map(Some)
}

impl Answer {
    /// The outcome of a request. With `texts` the values of registers are texts.
    ///
    /// # Errors
    /// What its value should be.
    pub(super) fn completion(self, request: &Request, texts: bool) -> Result<Completion, String> {
        match self.kind {
            Kind::Ok if texts && matches!(request, Request::Read { .. }) => {
                let number = |text: &Value| match text {
                    Value::Null => Some(Value::Null),
                    text => sized::number(text.as_str()?).map(Value::from),
                };
                let value = self.value.map(|text| number(&text).unwrap_or(false.into()));
                expect(value, is_register, "a text that was written, or null if the key is absent")
                    .map(Completion::Ok)
            }
            Kind::Ok => result(request, self.value).map(Completion::Ok),
            Kind::Fail => Ok(Completion::Fail(self.reason())),
            Kind::Info => Ok(unknown(request, self.reason())),
        }
    }

    /// Whether the node of the client leads; `None` when it is unknown.
    pub(super) fn leads(&self) -> Option<bool> {
        self.value.as_ref()?.as_bool()
    }

    fn reason(&self) -> String {
        match &self.error {
            Value::Null => "the client program gave no reason".to_owned(),
            Value::String(reason) => reason.clone(),
            other => other.to_string(),
        }
    }
}

/// The completion of a request that may have taken effect.
pub(super) fn unknown(request: &Request, reason: String) -> Completion {
    // A read without a result has no effect.
    if request.is_read() { Completion::Fail(reason) } else { Completion::Info(reason) }
}

/// The result of a request, as a history records it.
pub(crate) fn result(request: &Request, value: Option<Value>) -> Result<Value, String> {
    match request {
        Request::Write { .. }
        | Request::Delete { .. }
        | Request::Add { .. }
        | Request::Grant { .. }
        | Request::Enqueue { .. }
        | Request::Publish { .. } => Ok(Value::Null),
        Request::Own { .. } => Ok(value.unwrap_or_default()),
        Request::Read { .. } => expect(value, is_register, "an integer, or null if the key is absent"),
        Request::Dequeue { .. } | Request::Deliver(_) => {
            expect(value, is_register, "an integer, or null if the queue is empty")
        }
        Request::Cas { .. } | Request::Create { .. } | Request::Renew { .. } => {
            expect(value, Value::is_boolean, "true or false")
        }
        Request::ReadAll => expect(value, is_list, "the list of all elements, which are integers"),
        Request::Send { .. } => {
            let is_known = |value: &Value| value.is_null() || is_offset(value);
            expect(value, is_known, "the offset, or null if it is unknown")
        }
        Request::Poll { positions } => {
            let of_polled = |polled: &Value| are_messages(polled, positions);
            expect(value, of_polled, "a list of [partition, offset, value] from the polled partitions")
        }
        Request::Transaction { guards, steps } => {
            let is_refused = |done: &Value| !guards.is_empty() && *done == Value::Bool(false);
            let is_done = |done: &Value| is_refused(done) || are_done(steps, done);
            expect(value, is_done, "the steps of the request, with the values that were read")
        }
        _ => Err("client programs do not offer this function".to_owned()),
    }
}

fn expect(
    value: Option<Value>,
    is_valid: impl FnOnce(&Value) -> bool,
    expected: &str,
) -> Result<Value, String> {
    match value {
        Some(value) if is_valid(&value) => Ok(value),
        Some(_) => Err(format!("its `value` must be {expected}")),
        None => Err(format!("it has no `value`, which must be {expected}")),
    }
}

fn is_register(value: &Value) -> bool {
    value.is_null() || value.is_i64()
}

fn is_offset(value: &Value) -> bool {
    value.as_i64().is_some_and(|offset| offset >= 0)
}

fn is_list(value: &Value) -> bool {
    value.as_array().is_some_and(|list| list.iter().all(Value::is_i64))
}

fn are_messages(polled: &Value, positions: &Positions) -> bool {
    let is_message = |message: &Value| match message.as_array().map(Vec::as_slice) {
        Some([Value::String(partition), offset, value]) => {
            positions.contains_key(partition) && is_offset(offset) && value.is_i64()
        }
        _ => false,
    };
    polled.as_array().is_some_and(|messages| messages.iter().all(is_message))
}

/// Whether these are the steps of a transaction with their results.
fn are_done(steps: &[Step], done: &Value) -> bool {
    let fits = |(step, done): (&Step, &Value)| {
        *done == step.recorded(&done[2]) && (is_register(&done[2]) || is_list(&done[2]))
    };
    done.as_array().is_some_and(|done| steps.len() == done.len() && steps.iter().zip(done).all(fits))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use workloads::template::Observed;
    use workloads::{Guard, Invocation};

    use super::*;

    fn completion(request: &Request, answer: &str) -> Result<Completion, String> {
        serde_json::from_str::<Answer>(answer).unwrap().completion(request, false)
    }

    fn key() -> String {
        "k".to_owned()
    }

    /// A request, valid values, and invalid ones.
    #[test]
    fn value_of_the_wrong_shape_is_an_error() {
        let steps = vec![Step::Read { key: key() }, Step::Write { key: "b".into(), value: 2 }];
        let guards = vec![Guard { key: key(), expected: Some(1) }];
        let done = r#"[["r","k",1],["w","b",2]]"#;
        let table: [(Request, &[&str], &[&str]); 10] = [
            (Request::Read { key: key() }, &["5", "null"], &[r#""5""#, "5.5", "[5]", "true"]),
            (Request::Cas { key: key(), expected: 1, new: 2 }, &["true", "false"], &["null", "1"]),
            (Request::ReadAll, &["[]", "[1,2]"], &["null", r#"["1"]"#]),
            (Request::Dequeue { key: key() }, &["5", "null"], &["false"]),
            (Request::Send { partition: key(), value: 5 }, &["0", "null"], &["-1"]),
            (
                Request::Poll { positions: [(key(), 3)].into() },
                &["[]", r#"[["k",3,5]]"#],
                &["null", r#"[["k",3]]"#, r#"[["other",3,5]]"#],
            ),
            (
                Request::transaction(steps.clone()),
                &[done, r#"[["r","k",null],["w","b",2]]"#, r#"[["r","k",[1]],["w","b",2]]"#],
                &[
                    "false",
                    "null",
                    "[]",
                    r#"[["r","k",1]]"#,
                    r#"[["r","k",1],["w","b",3]]"#,
                    r#"[["r","k","1"],["w","b",2]]"#,
                ],
            ),
            (Request::Transaction { guards, steps }, &[done, "false"], &["true"]),
            (Request::Write { key: key(), value: 1 }, &["null"], &[]),
            (
                Request::Own { function: "owner", key: None, value: Value::Null },
                &["null", r#"{"a":["b"]}"#],
                &[],
            ),
        ];
        for (request, valid, invalid) in table {
            let answered =
                |value: &&str| completion(&request, &format!(r#"{{"id":1,"type":"ok","value":{value}}}"#));
            for value in valid {
                let expected = serde_json::from_str(value).unwrap();
                assert_eq!(answered(value), Ok(Completion::Ok(expected)), "{request:?}");
            }
            for value in invalid {
                assert!(answered(value).is_err(), "{request:?} with {value}");
            }
        }
    }

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<u64>().prop_map(Value::from),
            "[krwx]".prop_map(Value::from),
        ];
        leaf.prop_recursive(3, 24, 3, |inner| proptest::collection::vec(inner, 0..4).prop_map(Value::from))
    }

    proptest! {
        /// Workers go on after every answer: it is rejected, or its result has the shape that they expect.
        #[test]
        fn no_answer_stops_a_worker(value in value()) {
            let steps = vec![Step::Read { key: key() }, Step::Append { key: key(), element: 1 }];
            let requests = [
                Request::Read { key: key() },
                Request::Cas { key: key(), expected: 1, new: 2 },
                Request::ReadAll,
                Request::Poll { positions: [(key(), 3)].into() },
                Request::transaction(steps),
            ];
            for request in requests {
                let answer = serde_json::json!({"id": 1, "type": "ok", "value": value}).to_string();
                if let Ok(completion) = completion(&request, &answer) {
                    let invocation = Invocation::Request(request);
                    Observed::default().learn(&invocation, &completion);
                    prop_assert_eq!(invocation.completed(&completion).value, value.clone());
                }
            }
        }
    }

    #[test]
    fn result_without_value_is_an_error_and_not_an_absent_key() {
        let ok = r#"{"id":1,"type":"ok"}"#;
        assert!(completion(&Request::Read { key: key() }, ok).is_err());
        assert_eq!(completion(&Request::Write { key: key(), value: 1 }, ok), Ok(Completion::Ok(Value::Null)));
    }

    #[test]
    fn text_is_read_as_its_number() {
        let read = |value: &Value| {
            let answer = serde_json::json!({"id": 1, "type": "ok", "value": value}).to_string();
            let answer: Answer = serde_json::from_str(&answer).unwrap();
            answer.completion(&Request::Read { key: key() }, true)
        };
        assert_eq!(read(&sized::text(16).into()), Ok(Completion::Ok(16.into())));
        assert_eq!(read(&Value::Null), Ok(Completion::Ok(Value::Null)));
        assert!(read(&16.into()).is_err() && read(&"sixteen".into()).is_err());
    }

    #[test]
    fn unknown_outcome_of_a_read_is_a_failure() {
        let info = r#"{"id":1,"type":"info","error":"connection reset"}"#;
        let reason = "connection reset".to_owned();
        assert_eq!(completion(&Request::Read { key: key() }, info), Ok(Completion::Fail(reason.clone())));
        assert_eq!(completion(&Request::Write { key: key(), value: 1 }, info), Ok(Completion::Info(reason)));
    }
}
