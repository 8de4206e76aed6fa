//! A client of etcd: translates requests to JSON for the gateway, and its responses to recorded values.
//!
//! The gateway encodes keys and values in base64, and omits fields with default values. A transaction may write each key once,
//! and its steps see the writes of earlier steps.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use reqwest::RequestBuilder;
use serde::Deserialize;
use serde_json::{Value, json};
use workloads::outcome::{Exchange, completion};
use workloads::{Client, Completion, Guard, Request, Step};

use super::replica::successor;
use crate::http::{self, Answer, unreadable};
use crate::sized;

/// Set elements are keys with this prefix.
const SET_PREFIX: &str = "set/";
/// The end of the range of that prefix: its last byte plus one.
const SET_PREFIX_END: &str = "set0";
/// The elements per request. etcd needs seconds to return a hundred thousand, longer than the timeout of a request.
const PAGE_KEYS: usize = 10_000;
/// etcd's error when the database is larger than `--quota-backend-bytes`.
const QUOTA_EXCEEDED: &str = "database space exceeded";

pub(super) struct EtcdClient {
    pub(super) http: reqwest::Client,
    pub(super) address: SocketAddr,
    pub(super) serializable: bool,
}

impl Client for EtcdClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> workloads::client::Pending<'a> {
        Box::pin(async move {
            let observed = match request {
                Request::Watch { key, after, is_final } => self.watch(key, *after, *is_final).await,
                Request::ReadAll => self.elements().await,
                Request::Grant { key, seconds } => self.grant(key, *seconds).await,
                Request::Renew { key, .. } => self.renew(key).await,
                _ => {
                    http::exchange(self.build(request)).await.and_then(|answer| read_answer(request, &answer))
                }
            };
            match observed {
                Ok(value) => Completion::Ok(value),
                Err(exchange) => completion(request.is_read(), exchange),
            }
        })
    }
}

impl EtcdClient {
    pub(super) fn build(&self, request: &Request) -> RequestBuilder {
        let (path, body) = body(request, self.serializable);
        self.post(&format!("kv/{path}"), &body)
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> RequestBuilder {
        self.http.post(format!("http://{}/v3/{path}", self.address)).json(body)
    }

    /// Reads the whole set, in pages of the same revision.
    async fn elements(&self) -> Result<Value, Exchange> {
        let mut page = range(SET_PREFIX, self.serializable);
        page["range_end"] = encode(SET_PREFIX_END).into();
        page["limit"] = PAGE_KEYS.into();
        let mut elements = Vec::new();
        loop {
            let answer = http::exchange(self.post("kv/range", &page)).await?;
            let found = response(&answer)?;
            let read: Option<Vec<i64>> = found.kvs.iter().map(KeyValue::integer).collect();
            elements.extend(read.ok_or_else(|| unreadable(&answer.body))?);
            let Some(last) = found.kvs.last().filter(|_| found.more) else { return Ok(json!(elements)) };
            let next = successor(&last.key).ok_or_else(|| unreadable(&answer.body))?;
            page["key"] = BASE64.encode(next).into();
            // Later responses have the latest revision in their header, whatever the request says.
            if page["revision"].is_null() {
                page["revision"] = found.header.revision.into();
            }
        }
    }
}

pub(super) fn encode(text: impl ToString) -> String {
    BASE64.encode(text.to_string())
}

/// The path and the JSON of a request.
fn body(request: &Request, serializable: bool) -> (&'static str, Value) {
    match request {
        Request::Read { key } | Request::Scan { key } => ("range", range(key, serializable)),
        Request::Write { key, value } | Request::Put { key, value } => ("put", put(key, *value)),
        Request::Delete { key } | Request::Remove { key } => ("deleterange", json!({ "key": encode(key) })),
        Request::Cas { key, expected, new } => {
            let guard = Guard { key: key.clone(), expected: Some(*expected) };
            ("txn", transaction(&[guard], &[Step::Write { key: key.clone(), value: *new }], serializable))
        }
        Request::Create { key, value } => {
            let guard = Guard { key: key.clone(), expected: None };
            ("txn", transaction(&[guard], &[Step::Write { key: key.clone(), value: *value }], serializable))
        }
        Request::Add { element } => {
            ("put", json!({ "key": encode(format!("{SET_PREFIX}{element}")), "value": encode(element) }))
        }
        Request::Transaction { guards, steps } => ("txn", transaction(guards, steps, serializable)),
        _ => unreachable!("invariant: other requests need several calls, or are not offered"),
    }
}

fn range(key: &str, serializable: bool) -> Value {
    json!({ "key": encode(key), "serializable": serializable })
}

pub(super) fn put(key: &str, value: i64) -> Value {
    json!({ "key": encode(key), "value": encode(sized::text(value)) })
}

fn transaction(guards: &[Guard], steps: &[Step], serializable: bool) -> Value {
    let compare = |Guard { key, expected }: &Guard| match expected {
        Some(value) => json!({ "target": "VALUE", "key": encode(key), "value": encode(sized::text(*value)) }),
        None => json!({ "target": "CREATE", "key": encode(key), "create_revision": "0" }),
    };
    let step = |step: &Step| match step {
        Step::Read { key } => json!({ "requestRange": range(key, serializable) }),
        Step::Write { key, value } => json!({ "requestPut": put(key, *value) }),
        Step::Append { .. } => unreachable!("invariant: etcd does not offer lists"),
    };
    let compare: Value = guards.iter().map(compare).collect();
    json!({ "compare": compare, "success": steps.iter().map(step).collect::<Value>() })
}

/// A response of the gateway. A missing `kvs` is empty, and a missing `succeeded` is false. The header is required: it
/// distinguishes a response of etcd from any other JSON object.
#[derive(Deserialize)]
pub(super) struct Response {
    header: Header,
    #[serde(default)]
    pub(super) kvs: Vec<KeyValue>,
    /// Whether the range has further keys.
    #[serde(default)]
    more: bool,
    /// The number of deleted keys, unless it is zero.
    deleted: Option<String>,
    #[serde(default)]
    succeeded: bool,
    #[serde(default)]
    responses: Vec<StepResponse>,
}

impl Response {
    /// The revision of the store at the time of the response.
    pub(super) fn revision(&self) -> Option<i64> {
        self.header.revision.parse().ok()
    }
}

#[derive(Deserialize)]
struct Header {
    #[serde(default)]
    revision: String,
}

/// The result of a transaction's step; empty for a write.
#[derive(Deserialize)]
struct StepResponse {
    #[serde(alias = "responseRange")]
    response_range: Option<Found>,
}

#[derive(Deserialize)]
struct Found {
    #[serde(default)]
    kvs: Vec<KeyValue>,
}

/// The state of a key after one of its changes.
#[derive(Deserialize)]
pub(super) struct KeyValue {
    #[serde(default)]
    key: String,
    #[serde(default)]
    value: String,
    #[serde(default)]
    mod_revision: String,
}

impl KeyValue {
    pub(super) fn integer(&self) -> Option<i64> {
        sized::number(&String::from_utf8(BASE64.decode(&self.value).ok()?).ok()?)
    }

    /// The revision of the change.
    pub(super) fn revision(&self) -> Option<i64> {
        self.mod_revision.parse().ok()
    }
}

/// The observation in a complete response.
fn read_answer(request: &Request, answer: &Answer) -> Result<Value, Exchange> {
    observed(request, &response(answer)?).ok_or_else(|| unreadable(&answer.body))
}

pub(super) fn response(answer: &Answer) -> Result<Response, Exchange> {
    if answer.status != 200 {
        return Err(match answer.rejected() {
            // etcd applies the write that exceeds the quota, although it returns an error.
            Exchange::Rejected(_, why) if why.contains(QUOTA_EXCEEDED) => Exchange::NoAnswer(why),
            rejected => rejected,
        });
    }
    serde_json::from_slice(&answer.body).map_err(|_| unreadable(&answer.body))
}

fn observed(request: &Request, response: &Response) -> Option<Value> {
    match request {
        Request::Read { .. } => value_of(&response.kvs),
        Request::Scan { .. } => Some(json!([response.revision()?, value_of(&response.kvs)?])),
        Request::Write { .. } | Request::Delete { .. } | Request::Add { .. } => Some(Value::Null),
        Request::Remove { .. } if response.deleted.is_none() => Some(Value::Bool(false)),
        Request::Put { .. } | Request::Remove { .. } => response.revision().map(Value::from),
        Request::Cas { .. } | Request::Create { .. } => Some(Value::Bool(response.succeeded)),
        Request::Transaction { .. } if !response.succeeded => Some(Value::Bool(false)),
        Request::Transaction { steps, .. } if steps.len() == response.responses.len() => {
            let recorded = |(step, response): (&Step, &StepResponse)| {
                let read = response
                    .response_range
                    .as_ref()
                    .map_or(Some(Value::Null), |found| value_of(&found.kvs))?;
                Some(step.recorded(&read))
            };
            steps.iter().zip(&response.responses).map(recorded).collect()
        }
        _ => None,
    }
}

/// The value of the requested key, `null` when it is absent.
fn value_of(found: &[KeyValue]) -> Option<Value> {
    found.first().map_or(Some(Value::Null), |found| found.integer().map(Value::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, body: &str) -> Answer {
        Answer { status, body: body.as_bytes().to_vec(), ..Answer::default() }
    }

    #[test]
    fn omitted_fields_have_default_values() {
        let header = r#"{"header":{"revision":"3"}}"#;
        let cas = Request::Cas { key: "k".into(), expected: 1, new: 2 };
        assert_eq!(read_answer(&cas, &answer(200, header)), Ok(Value::Bool(false)));
        assert_eq!(read_answer(&Request::Read { key: "k".into() }, &answer(200, header)), Ok(Value::Null));
    }

    #[test]
    fn response_without_header_is_unreadable() {
        let write = Request::Write { key: "k".into(), value: 2 };
        assert!(matches!(read_answer(&write, &answer(200, "{}")), Err(Exchange::Unreadable(_))));
        assert!(matches!(read_answer(&write, &answer(503, "{}")), Err(Exchange::Rejected(503, _))));
    }

    #[test]
    fn write_that_exceeds_the_quota_has_an_unknown_outcome() {
        let write = Request::Write { key: "k".into(), value: 2 };
        let full = answer(429, r#"{"error":"etcdserver: mvcc: database space exceeded","code":8}"#);
        let refused = read_answer(&write, &full).unwrap_err();
        assert!(matches!(completion(write.is_read(), refused), Completion::Info(_)));
    }

    #[test]
    fn values_are_sent_and_received_in_base64() {
        let (path, sent) = body(&Request::Write { key: "k".into(), value: 42 }, false);
        assert_eq!((path, sent), ("put", json!({"key": "aw==", "value": encode(sized::text(42))})));
        let body = r#"{"header":{},"kvs":[{"key":"aw==","value":"NDI="}]}"#;
        assert_eq!(read_answer(&Request::Read { key: "k".into() }, &answer(200, body)), Ok(Value::from(42)));
    }

    #[test]
    fn scan_and_put_return_the_revision_of_the_store() {
        let body = r#"{"header":{"revision":"7"},"kvs":[{"key":"aw==","mod_revision":"5","value":"NDI="}]}"#;
        let scan = Request::Scan { key: "k".into() };
        assert_eq!(read_answer(&scan, &answer(200, body)), Ok(json!([7, 42])));
        let put = Request::Put { key: "k".into(), value: 42 };
        assert_eq!(read_answer(&put, &answer(200, r#"{"header":{"revision":"8"}}"#)), Ok(json!(8)));
        assert!(matches!(read_answer(&put, &answer(200, r#"{"header":{}}"#)), Err(Exchange::Unreadable(_))));
    }

    #[test]
    fn deletion_of_an_absent_key_has_no_revision() {
        let deleted = |body| read_answer(&Request::Remove { key: "k".into() }, &answer(200, body));
        assert_eq!(deleted(r#"{"header":{"revision":"8"},"deleted":"1"}"#), Ok(json!(8)));
        assert_eq!(deleted(r#"{"header":{"revision":"8"}}"#), Ok(json!(false)));
    }

    #[test]
    fn transaction_records_the_results_of_its_reads() {
        let read = |key: &str| Step::Read { key: key.into() };
        let steps = vec![read("k"), Step::Write { key: "k".into(), value: 7 }, read("absent")];
        let transaction = Request::transaction(steps);
        let body = r#"{"header":{},"succeeded":true,"responses":[
            {"response_range":{"header":{},"kvs":[{"key":"aw==","value":"NDI="}],"count":"1"}},
            {"response_put":{"header":{}}},{"response_range":{"header":{}}}]}"#;
        let observed = json!([["r", "k", 42], ["w", "k", 7], ["r", "absent", null]]);
        assert_eq!(read_answer(&transaction, &answer(200, body)), Ok(observed));
        assert_eq!(read_answer(&transaction, &answer(200, r#"{"header":{}}"#)), Ok(Value::Bool(false)));
        let short = r#"{"header":{},"succeeded":true}"#;
        assert!(matches!(read_answer(&transaction, &answer(200, short)), Err(Exchange::Unreadable(_))));
    }
}
