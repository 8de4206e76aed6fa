//! A client of one node: it sends a request as a line, and waits for the answer.
//!
//! The keys of registers and transactions are numbers in Maelstrom's protocol, and many programs rely on it: `k12` becomes 12. Those of logs are
//! numbers in a string: `p3` becomes `"3"`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use history::NodeId;
use history::canonical::with_long_integers_as_text;
use internal::text::shortened;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use workloads::client::Pending;
use workloads::log::Positions;
use workloads::outcome::{Exchange, completion};
use workloads::{Call, Client, Completion, Request, Shape, Step, Transcript};

use super::offsets::{COMMIT, CommittedOffsets, LIST, Offsets};
use super::services::{ABSENT, MISMATCH, UNAVAILABLE};
use crate::ClientOptions;
use crate::program::{InvalidResult, validated};

/// The codes of errors after which a request certainly had no effect: no such node, not supported, unavailable, malformed, aborted,
/// key missing, key exists, condition not met, conflict of transactions.
const WITHOUT_EFFECT: [i64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
/// The codes of a node that does not serve the workload: no such node, not supported, unavailable, malformed.
const NOT_SERVING: [i64; 4] = [1, 10, UNAVAILABLE, 12];
/// The longest part of a response that an error quotes.
const QUOTED_CHARS: usize = 160;
/// The number of the next client. Every connection has a name of its own.
static NEXT_CLIENT: AtomicU64 = AtomicU64::new(1);

#[derive(Deserialize)]
struct Message {
    body: Map<String, Value>,
}

pub(super) struct MaelstromClient {
    node: NodeId,
    address: SocketAddr,
    timeout: Duration,
    name: String,
    connection: Option<BufReader<TcpStream>>,
    /// The `msg_id` of the last request.
    number: u64,
    transcript: Transcript,
    /// Shared by all clients of a run.
    offsets: Arc<Mutex<CommittedOffsets>>,
    /// The keys whose committed offsets it has listed last.
    listed: Vec<String>,
}

/// An error in response to a read that may only mean that nothing was written yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadError {
    KeyDoesNotExist,
    /// Libraries turn the errors of a store into a code of their own.
    Unspecific,
}

impl ReadError {
    /// That of an exchange, if it ended with one.
    pub(super) fn of(transcript: &Transcript) -> Option<Self> {
        let Message { body } = serde_json::from_str(&transcript.received).ok()?;
        match body.get("code")?.as_i64()? {
            ABSENT => Some(Self::KeyDoesNotExist),
            code => (!NOT_SERVING.contains(&code)).then_some(Self::Unspecific),
        }
    }
}

impl MaelstromClient {
    pub(super) fn new(
        options: &ClientOptions,
        timeout: Duration,
        offsets: Arc<Mutex<CommittedOffsets>>,
    ) -> Self {
        Self {
            node: options.home.clone(),
            address: options.endpoints[&options.home],
            timeout,
            name: format!("c{}", NEXT_CLIENT.fetch_add(1, Ordering::Relaxed)),
            connection: None,
            number: 0,
            transcript: Transcript::default(),
            offsets,
            listed: Vec::new(),
        }
    }

    async fn perform(&mut self, request: &Request) -> Completion {
        let Some(message) = message(request) else {
            return Completion::Fail(format!("the protocol has no `{}`", request.function()));
        };
        let answer = self.exchange_in_time(message).await;
        let outcome = answer.and_then(|answer| outcome(request, &answer).map_err(Exchange::Unreadable));
        let completion = outcome.unwrap_or_else(|exchange| completion(request.is_read(), exchange));

        match (request, &completion) {
            (Request::Send { partition, .. }, Completion::Ok(offset)) => {
                if let Some(offset) = offset.as_i64() {
                    self.offsets.lock().message_acknowledged(&log_key(partition), offset);
                }
            }
            (Request::Poll { positions }, Completion::Ok(polled)) => self.commit(positions, polled).await,
            _ => {}
        }
        completion
    }

    /// Commits the last offsets that a poll delivered, and lists the committed ones once for each assignment
    /// of keys. The messages count as delivered whatever becomes of these requests.
    async fn commit(&mut self, positions: &Positions, polled: &Value) {
        let offset = |message: &Value| Some((log_key(message[0].as_str()?), message[1].as_i64()?));
        let mut last = Offsets::new();
        last.extend(polled.as_array().into_iter().flatten().filter_map(offset));
        if last.is_empty() {
            return;
        }

        self.offsets.lock().committing(&last);
        let committed = self.call(COMMIT, json!({"offsets": last})).await;
        self.offsets.lock().completed(COMMIT, committed.err());

        let keys: Vec<String> = positions.keys().map(|partition| log_key(partition)).collect();
        if keys != self.listed {
            let listed = self.list(&keys).await;
            self.offsets.lock().completed(LIST, listed.err());
            self.listed = keys;
        }
    }

    async fn list(&mut self, keys: &[String]) -> Result<(), String> {
        let answer = self.call(LIST, json!({"keys": keys})).await?;
        // Go omits an empty map, or writes it as `null`.
        let offsets = Option::<Offsets>::deserialize(&answer["offsets"]).map_err(|_| {
            format!("`offsets` must be {{key: offset}} in {}", shortened(&answer.to_string(), QUOTED_CHARS))
        })?;
        self.offsets.lock().listed(&self.node, &offsets.unwrap_or_default());
        Ok(())
    }

    /// The body of the successful response to a request that is not an operation.
    async fn call(&mut self, function: &str, mut body: Value) -> Result<Value, String> {
        body["type"] = function.into();
        let answer = self.exchange_in_time(body).await.map_err(|exchange| exchange.to_string())?;
        if answer["type"] != format!("{function}_ok") {
            return Err(shortened(&answer.to_string(), QUOTED_CHARS));
        }
        Ok(answer)
    }

    async fn exchange_in_time(&mut self, body: Value) -> Result<Value, Exchange> {
        let answered = tokio::time::timeout(self.timeout, self.exchange(body)).await;
        answered.unwrap_or_else(|_| Err(Exchange::NoAnswer("timeout".to_owned())))
    }

    /// Sends the body of a request, and returns that of its answer.
    async fn exchange(&mut self, mut body: Value) -> Result<Value, Exchange> {
        let broken = |error: std::io::Error| Exchange::NoAnswer(error.to_string());
        self.number += 1;
        body["msg_id"] = self.number.into();
        let line = format!(r#"{{"src":"{}","dest":"{}","body":{body}}}"#, self.name, self.node);
        self.transcript = Transcript { sent: line.clone(), received: String::new() };
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => {
                let connected = TcpStream::connect(self.address).await;
                let stream = connected.map_err(|error| Exchange::NotConnected(error.to_string()))?;
                none.insert(BufReader::new(stream))
            }
        };
        connection.write_all(format!("{line}\n").as_bytes()).await.map_err(broken)?;
        loop {
            let mut line = String::new();
            if connection.read_line(&mut line).await.map_err(broken)? == 0 {
                return Err(Exchange::NoAnswer(format!("{} ended", self.node)));
            }
            line.trim_end().clone_into(&mut self.transcript.received);
            let answer = serde_json::from_str(&with_long_integers_as_text(&line));
            let Message { body } = answer.map_err(|error| Exchange::Unreadable(error.to_string()))?;
            // Without a number it was reported as a mistake.
            let Some(answered) = body.get("in_reply_to") else { continue };
            match answered.as_u64() {
                Some(number) if number == self.number => return Ok(body.into()),
                // An answer to an earlier request may come late.
                Some(number) if number < self.number => {}
                _ => {
                    let reason = format!("`in_reply_to` is {answered}, but the `msg_id` was {}", self.number);
                    return Err(Exchange::Unreadable(reason));
                }
            }
        }
    }
}

/// The meaning of an answer; an error if it has none.
fn outcome(request: &Request, answer: &Value) -> Result<Completion, String> {
    let (kind, expected) = (answer["type"].as_str().unwrap_or("null"), format!("{}_ok", request.function()));
    if kind == expected {
        return result(request, answer).map(Completion::Ok).map_err(|reason| format!("`{kind}`: {reason}"));
    }
    if kind != "error" {
        return Err(format!("the response has the type `{kind}`, not `{expected}`"));
    }
    let code = answer["code"].as_i64().ok_or("the error has no `code`, which must be a number")?;
    let reason = || format!("error {code}: {}", answer["text"].as_str().unwrap_or("without a text"));
    Ok(match (request, code) {
        (Request::Read { .. }, ABSENT) => Completion::Ok(Value::Null),
        (Request::Cas { .. }, ABSENT | MISMATCH) => Completion::Ok(false.into()),
        _ if WITHOUT_EFFECT.contains(&code) || request.is_read() => Completion::Fail(reason()),
        _ => Completion::Info(reason()),
    })
}

impl Client for MaelstromClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        Box::pin(self.perform(request))
    }

    fn transcript(&self, _request: &Request) -> Transcript {
        self.transcript.clone()
    }
}

/// The message of a request, without `msg_id`; `None` if the protocol has none.
fn message(request: &Request) -> Option<Value> {
    Some(match request {
        Request::Call(Call { function, field: None, .. }) => json!({"type": function}),
        Request::Call(Call { function, field: Some(field), argument, .. }) => {
            json!({"type": function, *field: argument})
        }
        Request::Read { key } => json!({"type": "read", "key": number(key)}),
        Request::Write { key, value } => json!({"type": "write", "key": number(key), "value": value}),
        Request::Cas { key, expected, new } => {
            json!({"type": "cas", "key": number(key), "from": expected, "to": new})
        }
        Request::Send { partition, value } => {
            json!({"type": "send", "key": log_key(partition), "msg": value})
        }
        Request::Poll { positions } => {
            let offsets = positions.iter().map(|(partition, next)| (log_key(partition), *next));
            json!({"type": "poll", "offsets": offsets.collect::<Value>()})
        }
        Request::Transaction { guards, steps } if guards.is_empty() => {
            json!({"type": "txn", "txn": steps.iter().map(step).collect::<Value>()})
        }
        _ => return None,
    })
}

/// The number in the name of a key.
fn number(key: &str) -> Value {
    let digits = key.trim_start_matches(|c: char| !c.is_ascii_digit());
    digits.parse::<u64>().map_or_else(|_| json!(key), Value::from)
}

fn log_key(partition: &str) -> String {
    number(partition).as_u64().map_or_else(|| partition.to_owned(), |number| number.to_string())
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
fn result(request: &Request, answer: &Value) -> Result<Value, String> {
    let field = |name: &str| answer.get(name).cloned().ok_or_else(|| format!("it has no field `{name}`"));
    let result = match request {
        Request::Call(Call { result: None, .. }) => return Ok(Value::Null),
        Request::Call(Call { result: Some(name), shape, .. }) => return shaped(name, *shape, field(name)?),
        Request::Read { .. } => field("value")?,
        Request::Cas { .. } => Value::Bool(true),
        Request::Send { .. } => field("offset")?,
        Request::Poll { positions } => {
            polled(positions, &field("msgs")?).ok_or("`msgs` must be {key: [[offset, msg], …]}")?
        }
        Request::Transaction { steps, .. } => done(steps, field("txn")?),
        _ => Value::Null,
    };
    validated(request, Some(result)).map_err(|error| match error {
        // In these messages the field is not always called `value`.
        InvalidResult::Wrong { expected } => format!("its result must be {expected}"),
        error => error.to_string(),
    })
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

/// The messages of the polled keys as `[partition, offset, message]`. Maelstrom accepts further keys, so they
/// are ignored.
fn polled(positions: &Positions, messages: &Value) -> Option<Value> {
    let by_key = messages.as_object()?;
    let mut polled = Vec::new();
    for partition in positions.keys() {
        // Go writes an empty list as `null`.
        let Some(messages) = by_key.get(&log_key(partition)).filter(|list| !list.is_null()) else { continue };
        for message in messages.as_array()? {
            polled.push(json!([partition, message.get(0)?.as_u64()?, message.get(1)?.as_i64()?]));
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

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;

    fn key() -> String {
        "k12".to_owned()
    }

    fn read(field: &'static str, shape: Shape) -> Request {
        Request::Call(Call::reading("read", field, shape))
    }

    #[test]
    fn requests_are_translated_to_messages_and_back() {
        let poll = || Request::Poll { positions: [("p1".into(), 2), ("p2".into(), 0)].into() };
        let steps = [Step::Read { key: key() }, Step::Append { key: "l3".into(), element: 6 }];
        let transaction = || Request::transaction(steps.to_vec());
        let answers = [
            (Request::Call(Call::writing("broadcast", "message", json!(7))), json!({"type": "broadcast_ok"})),
            (read("messages", Shape::List), json!({"type": "read_ok", "messages": [7]})),
            (read("value", Shape::List), json!({"type": "read_ok", "value": null})),
            (Request::Read { key: key() }, json!({"type": "read_ok", "value": 5})),
            (Request::Write { key: key(), value: 5 }, json!({"type": "write_ok"})),
            (Request::Cas { key: key(), expected: 5, new: 6 }, json!({"type": "cas_ok"})),
            (Request::Send { partition: "p1".into(), value: 7 }, json!({"type": "send_ok", "offset": 1000})),
            (poll(), json!({"type": "poll_ok", "msgs": {"1": [[2, 9], [4, 5]], "2": null, "7": [[0, 1]]}})),
            (transaction(), json!({"type": "txn_ok", "txn": [["r", 12, [1]], ["append", 3, 6]]})),
            // A wrong answer is an error that says what is missing.
            (Request::Read { key: key() }, json!({"type": "read_ok", "val": 5})),
            (read("messages", Shape::List), json!({"type": "read_ok", "value": [1]})),
            (read("value", Shape::List), json!({"type": "read_ok", "value": 5})),
            (read("value", Shape::Integer), json!({"type": "read_ok", "value": null})),
            (poll(), json!({"type": "poll_ok", "msgs": {"1": [2, 9]}})),
            // A program that executes other steps than it was asked for.
            (transaction(), json!({"type": "txn_ok", "txn": [["r", 12, [1]]]})),
            (transaction(), json!({"type": "txn_ok", "txn": [["r", 11, [1]], ["append", 3, 6]]})),
            (transaction(), json!({"type": "txn_ok", "txn": 5})),
            // Answers without a meaning.
            (read("messages", Shape::List), json!({"type": "read"})),
            (read("messages", Shape::List), json!({})),
            (read("messages", Shape::List), json!({"type": "error"})),
        ];
        let exchange = |(request, answer)| {
            let outcome = match outcome(&request, &answer) {
                Ok(Completion::Ok(result)) => format!("ok {result}"),
                other => format!("error: {}", other.unwrap_err()),
            };
            format!("{} -> {answer}\n    {outcome}\n", message(&request).unwrap())
        };
        expect_file!["snapshots/client.txt"].assert_eq(&answers.map(exchange).concat());
    }

    #[test]
    fn errors_are_results_refusals_or_unknown_outcomes() {
        let (read, write) = (Request::Read { key: key() }, Request::Write { key: key(), value: 1 });
        let cas = Request::Cas { key: key(), expected: 5, new: 6 };
        for (request, code, expected) in [
            (&cas, 20, Completion::Ok(json!(false))),
            (&cas, 22, Completion::Ok(json!(false))),
            (&cas, 14, Completion::Fail("error 14: no".into())),
            (&read, 20, Completion::Ok(Value::Null)),
            (&read, 13, Completion::Fail("error 13: no".into())),
            (&write, 11, Completion::Fail("error 11: no".into())),
            (&write, 20, Completion::Fail("error 20: no".into())),
            (&write, 13, Completion::Info("error 13: no".into())),
        ] {
            assert_eq!(outcome(request, &json!({"type": "error", "code": code, "text": "no"})), Ok(expected));
        }
    }
}
