//! A client of etcd: translates requests to JSON for the gateway, and its responses to recorded values.
//!
//! The gateway encodes keys and values in base64, and omits fields with default values. A transaction may write each key once,
//! and its steps see the writes of earlier steps.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use workloads::outcome::{Exchange, completion};
use workloads::{Client, Completion, Guard, Request, Step, TextAccess};

use super::login::Token;
use crate::access::HttpServer;
use crate::http::{self, Answer, Call, unreadable};
use crate::watch::{Change, Watches, changes_of_absent_key, changes_until};
use crate::{quota, sized};

/// Set elements are keys with this prefix.
const SET_PREFIX: &str = "set/";
/// The elements per request. etcd needs seconds to return a hundred thousand, longer than the timeout of a request.
const PAGE_KEYS: usize = 10_000;

pub(super) struct EtcdClient {
    pub(super) server: HttpServer,
    pub(super) token: Arc<Token>,
    /// That of the run. The keys of requests have it already, but the set has no key.
    pub(super) prefix: String,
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
                _ => self.send(request).await.and_then(|answer| read_answer(request, &answer)),
            };
            observed.map_or_else(|exchange| completion(request.is_read(), exchange), Completion::Ok)
        })
    }
}

impl EtcdClient {
    pub(super) async fn call(&self, path: &str, body: &Value) -> Result<Answer, Exchange> {
        let logged_in = self.token.obtain(&self.server).await;
        logged_in.map_err(|why| Exchange::NotConnected(format!("cannot log in: {why}")))?;

        let answer = http::exchange(self.post(path, body)).await?;
        self.token.forget_if_refused(&answer);
        Ok(answer)
    }

    /// Sends a request that is a single call.
    async fn send(&self, request: &Request) -> Result<Answer, Exchange> {
        let (path, body) = body(request, &self.prefix, self.serializable);
        self.call(&format!("kv/{path}"), &body).await
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> Call {
        self.token.attach(self.server.without_login(Method::POST, &format!("/v3/{path}")).json(body))
    }

    /// Reads the whole set.
    async fn elements(&self) -> Result<Value, Exchange> {
        let mut elements = Vec::new();
        let add = |found: KeyValue| {
            elements.push(found.integer()?);
            Some(found.key)
        };
        let first = format!("{}{SET_PREFIX}", self.prefix);
        self.read_range([&first, &range_end(&first)], PAGE_KEYS, None, add).await?;
        Ok(json!(elements))
    }

    /// Reads a range in pages of one revision, by default the latest, and returns that revision. `take` gets every entry, and returns
    /// its key unless it is unreadable.
    pub(super) async fn read_range<E: DeserializeOwned>(
        &self,
        [first, end]: [&str; 2],
        page_keys: usize,
        mut revision: Option<String>,
        mut take: impl FnMut(E) -> Option<String>,
    ) -> Result<String, Exchange> {
        let mut range = range(first, self.serializable);
        range["range_end"] = encode(end).into();
        range["limit"] = page_keys.into();
        loop {
            if let Some(revision) = &revision {
                range["revision"] = revision.as_str().into();
            }
            let answer = self.call("kv/range", &range).await?;
            let (page, unreadable) = (answer.json::<Response<E>>()?, || unreadable(&answer.body));
            // Responses have the latest revision in their header, whatever the request says.
            let revision = revision.get_or_insert(page.header.revision);
            let mut last = None;
            for entry in page.kvs {
                last = Some(take(entry).ok_or_else(unreadable)?);
            }
            let Some(last) = last.filter(|_| page.more) else {
                return Ok(revision.clone());
            };
            // The key that follows has a zero byte more.
            let last = BASE64.decode(last).map_err(|_| unreadable())?;
            range["key"] = BASE64.encode([last, vec![0]].concat()).into();
        }
    }

    /// Creates a lease, and then its key.
    async fn grant(&self, key: &str, seconds: i64) -> Result<Value, Exchange> {
        let lease = json!({ "ID": lease_id(key), "TTL": seconds.to_string() });
        response(&self.call("lease/grant", &lease).await?)?;
        let mut attached = put(key, seconds);
        attached["lease"] = lease_id(key).into();
        let written = self.call("kv/put", &attached).await.and_then(|answer| response(&answer));
        // The first request has had its effect, whatever became of the second.
        written.map_err(|why| Exchange::NoAnswer(format!("a lease without its key: {why:?}")))?;
        Ok(Value::Null)
    }

    async fn renew(&self, key: &str) -> Result<Value, Exchange> {
        renewed(&self.call("lease/keepalive", &json!({ "ID": lease_id(key) })).await?)
    }

    /// The changes of a key after a revision, from a watch on the client's node. It ends with the last change that a read on the
    /// same node has returned.
    async fn watch(&self, key: &str, after: i64, is_final: bool) -> Result<Value, Exchange> {
        let read = self.send(&Request::Scan { key: key.to_owned() }).await?;
        let mut response = response(&read)?;
        let Some(found) = response.kvs.pop() else {
            return changes_of_absent_key(after, response.revision(), is_final);
        };
        let until = found.revision().ok_or_else(|| unreadable(&read.body))?;
        if until <= after {
            return Ok(json!([]));
        }
        changes_until(until, self.watch_request(key, after), Self::changes).await
    }
}

pub(super) fn encode(text: impl ToString) -> String {
    BASE64.encode(text.to_string())
}

/// The end of the range of all keys with an ASCII prefix: its last byte plus one.
pub(super) fn range_end(prefix: &str) -> String {
    let mut end = prefix.to_owned();
    let last = end.pop();
    end.extend(last.map(|last| char::from(last as u8 + 1)));
    end
}

/// The path and the JSON of a request.
fn body(request: &Request, prefix: &str, serializable: bool) -> (&'static str, Value) {
    let write_if = |key: &String, expected, value| {
        let guard = Guard { key: key.clone(), expected };
        transaction(&[guard], &[Step::Write { key: key.clone(), value }], serializable)
    };
    match request {
        Request::Read { key } | Request::Scan { key } => ("range", range(key, serializable)),
        Request::Write { key, value } | Request::Put { key, value } => ("put", put(key, *value)),
        Request::Delete { key } | Request::Remove { key } => ("deleterange", json!({ "key": encode(key) })),
        Request::Cas { key, expected, new } => ("txn", write_if(key, Some(*expected), *new)),
        Request::Create { key, value } => ("txn", write_if(key, None, *value)),
        Request::Text { key, access } => text_body(key, access, serializable),
        Request::Add { element } => (
            "put",
            json!({ "key": encode(format!("{prefix}{SET_PREFIX}{element}")), "value": encode(element) }),
        ),
        Request::Transaction { guards, steps } => ("txn", transaction(guards, steps, serializable)),
        _ => unreachable!("invariant: other requests need several calls, or are not offered"),
    }
}

fn text_body(key: &str, access: &TextAccess, serializable: bool) -> (&'static str, Value) {
    let put = |text: &String| json!({ "key": encode(key), "value": encode(text) });
    match access {
        TextAccess::Read => ("range", range(key, serializable)),
        TextAccess::Write(text) => ("put", put(text)),
        TextAccess::Cas { expected, new } => (
            "txn",
            json!({ "compare": [comparison(key, expected.clone())], "success": [{ "requestPut": put(new) }] }),
        ),
    }
}

/// The condition that a key has a value, or is absent.
fn comparison(key: &str, expected: Option<String>) -> Value {
    match expected {
        Some(text) => json!({ "target": "VALUE", "key": encode(key), "value": encode(text) }),
        None => json!({ "target": "CREATE", "key": encode(key), "create_revision": "0" }),
    }
}

fn range(key: &str, serializable: bool) -> Value {
    json!({ "key": encode(key), "serializable": serializable })
}

fn put(key: &str, value: i64) -> Value {
    json!({ "key": encode(key), "value": encode(sized::text(value)) })
}

fn transaction(guards: &[Guard], steps: &[Step], serializable: bool) -> Value {
    let compare = |Guard { key, expected }: &Guard| comparison(key, expected.map(sized::text));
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
struct Response<E = KeyValue> {
    header: Header,
    #[serde(default = "Vec::new")]
    kvs: Vec<E>,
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
    fn revision(&self) -> Option<i64> {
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
#[derive(Default, Deserialize)]
#[serde(default)]
struct KeyValue {
    key: String,
    value: String,
    mod_revision: String,
}

impl KeyValue {
    fn integer(&self) -> Option<i64> {
        sized::number(&String::from_utf8(BASE64.decode(&self.value).ok()?).ok()?)
    }

    /// The revision of the change.
    fn revision(&self) -> Option<i64> {
        self.mod_revision.parse().ok()
    }
}

/// The observation in a complete response.
fn read_answer(request: &Request, answer: &Answer) -> Result<Value, Exchange> {
    observed(request, &response(answer)?).ok_or_else(|| unreadable(&answer.body))
}

fn response(answer: &Answer) -> Result<Response, Exchange> {
    answer.json().map_err(|failed| match failed {
        // etcd applies the write that exceeds the quota, although it returns an error.
        Exchange::Rejected(_, why) if why.contains(quota::ETCD) => Exchange::NoAnswer(why),
        failed => failed,
    })
}

fn observed(request: &Request, response: &Response) -> Option<Value> {
    match request {
        Request::Read { .. } => value_of(&response.kvs),
        Request::Scan { .. } => Some(json!([response.revision()?, value_of(&response.kvs)?])),
        Request::Write { .. } | Request::Delete { .. } | Request::Add { .. } => Some(Value::Null),
        Request::Remove { .. } if response.deleted.is_none() => Some(Value::Bool(false)),
        Request::Put { .. } | Request::Remove { .. } => response.revision().map(Value::from),
        Request::Cas { .. } | Request::Create { .. } => Some(Value::Bool(response.succeeded)),
        Request::Text { access, .. } => Some(match (access, response.kvs.first()) {
            (TextAccess::Read, Some(found)) => {
                String::from_utf8_lossy(&BASE64.decode(&found.value).ok()?).into()
            }
            (TextAccess::Read | TextAccess::Write(_), _) => Value::Null,
            (TextAccess::Cas { .. }, _) => response.succeeded.into(),
        }),
        Request::Transaction { .. } if !response.succeeded => Some(Value::Bool(false)),
        Request::Transaction { steps, .. } if steps.len() == response.responses.len() => {
            let recorded = |(step, response): (&Step, &StepResponse)| {
                let found = response.response_range.as_ref().map_or(&[][..], |found| &found.kvs);
                Some(step.recorded(&value_of(found)?))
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

/// The number of the lease of a key. It is positive, and the same for all clients of a run.
fn lease_id(key: &str) -> String {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    (hasher.finish() >> 1).max(1).to_string()
}

/// Whether the lease still exists, by the only line of the stream that answers a renewal: else its time to live is omitted.
fn renewed(answer: &Answer) -> Result<Value, Exchange> {
    let line: Line<Map<String, Value>> = answer.json()?;
    Ok(line.result.get("TTL").is_some_and(Value::is_string).into())
}

/// A line of a stream, such as a watch. Errors have no `result`.
#[derive(Deserialize)]
struct Line<T> {
    result: T,
}

/// The first response of a watch confirms its creation and has no events.
#[derive(Default, Deserialize)]
#[serde(default)]
struct WatchResponse {
    events: Vec<Event>,
    canceled: bool,
    /// The oldest revision that can be watched, if that is why the watch was cancelled.
    compact_revision: String,
}

#[derive(Deserialize)]
struct Event {
    /// `DELETE`; omitted for a write.
    #[serde(rename = "type")]
    kind: Option<String>,
    kv: KeyValue,
}

impl Watches for EtcdClient {
    fn watch_request(&self, key: &str, after: i64) -> Call {
        let watch = json!({ "key": encode(key), "start_revision": (after + 1).to_string() });
        self.post("watch", &json!({ "create_request": watch }))
    }

    fn changes(line: &str) -> Result<Vec<Change>, Exchange> {
        let parsed = serde_json::from_str::<Line<WatchResponse>>(line);
        let Line { result } = parsed.map_err(|_| unreadable(line.as_bytes()))?;
        if result.canceled {
            let other = |_| Exchange::NoAnswer(format!("the watch was cancelled: {line}"));
            return Err(result.compact_revision.parse().map_or_else(other, Exchange::Compacted));
        }
        let change = |Event { kind, kv }: &Event| {
            let value = if kind.as_deref() == Some("DELETE") { None } else { Some(kv.integer()?) };
            Some((kv.revision()?, value))
        };
        let changes: Option<Vec<Change>> = result.events.iter().map(change).collect();
        changes.ok_or_else(|| unreadable(line.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request, the body of a success, and the result; `None` if it is unreadable.
    #[test]
    fn responses_are_read_with_defaults_for_omitted_fields() {
        let key = || "k".to_owned();
        let (read, write) = (Request::Read { key: key() }, Request::Write { key: key(), value: 2 });
        let (put, remove) = (Request::Put { key: key(), value: 42 }, Request::Remove { key: key() });
        let step = |key: &str| Step::Read { key: key.into() };
        let transaction =
            Request::transaction(vec![step("k"), Step::Write { key: key(), value: 7 }, step("no")]);
        let empty = r#"{"header":{"revision":"8"}}"#;
        let found = r#"{"header":{"revision":"7"},"kvs":[{"key":"aw==","mod_revision":"5","value":"NDI="}]}"#;
        let executed = r#"{"header":{},"succeeded":true,"responses":[
            {"response_range":{"header":{},"kvs":[{"key":"aw==","value":"NDI="}],"count":"1"}},
            {"response_put":{"header":{}}},{"response_range":{"header":{}}}]}"#;
        for (request, body, expected) in [
            (&Request::Cas { key: key(), expected: 1, new: 2 }, empty, Some(json!(false))),
            (&read, empty, Some(Value::Null)),
            (&read, r#"{"header":{},"kvs":[{"key":"aw==","value":"NDI="}]}"#, Some(json!(42))),
            // The header is required.
            (&write, "{}", None),
            // These return the revision of the store.
            (&Request::Scan { key: key() }, found, Some(json!([7, 42]))),
            (&put, empty, Some(json!(8))),
            (&put, r#"{"header":{}}"#, None),
            (&remove, r#"{"header":{"revision":"8"},"deleted":"1"}"#, Some(json!(8))),
            // The deletion of an absent key has no revision.
            (&remove, empty, Some(json!(false))),
            (&transaction, executed, Some(json!([["r", "k", 42], ["w", "k", 7], ["r", "no", null]]))),
            (&transaction, r#"{"header":{}}"#, Some(json!(false))),
            (&transaction, r#"{"header":{},"succeeded":true}"#, None),
        ] {
            let expected = expected.ok_or_else(|| unreadable(body.as_bytes()));
            assert_eq!(read_answer(request, &Answer::new(200, body)), expected, "{request:?} {body}");
        }
        assert_eq!(read_answer(&write, &Answer::new(503, "{}")), Err(Exchange::Rejected(503, "{}".into())));
    }

    #[test]
    fn write_that_exceeds_the_quota_has_an_unknown_outcome() {
        let write = Request::Write { key: "k".into(), value: 2 };
        let full = Answer::new(429, r#"{"error":"etcdserver: mvcc: database space exceeded","code":8}"#);
        let refused = read_answer(&write, &full).unwrap_err();
        assert!(matches!(completion(write.is_read(), refused), Completion::Info(_)));
    }

    #[test]
    fn values_are_sent_in_base64() {
        let (path, sent) = body(&Request::Write { key: "k".into(), value: 42 }, "", false);
        assert_eq!((path, sent), ("put", json!({"key": "aw==", "value": encode(sized::text(42))})));
    }

    #[test]
    fn renewal_without_a_time_to_live_means_that_the_lease_is_gone() {
        let answer = |status, body: &str| renewed(&Answer::new(status, body));
        assert_eq!(answer(200, r#"{"result":{"header":{},"ID":"7","TTL":"2"}}"#), Ok(json!(true)));
        assert_eq!(answer(200, r#"{"result":{"header":{},"ID":"7"}}"#), Ok(json!(false)));
        assert!(matches!(answer(200, r#"{"error":{"code":14}}"#), Err(Exchange::Unreadable(_))));
        assert!(matches!(answer(503, r#"{"error":{"code":14}}"#), Err(Exchange::Rejected(503, _))));
    }

    #[test]
    fn line_has_changes_or_the_reason_why_the_watch_ends() {
        let changes = EtcdClient::changes;
        let created = r#"{"result":{"header":{"revision":"4"},"created":true}}"#;
        assert_eq!(changes(created), Ok(Vec::new()));
        let events = r#"{"result":{"header":{"revision":"4"},"events":[
            {"kv":{"key":"aw==","create_revision":"2","mod_revision":"3","version":"2","value":"Mg=="}},
            {"kv":{"key":"aw==","create_revision":"2","mod_revision":"4","version":"3","value":"NDI="}},
            {"type":"DELETE","kv":{"key":"aw==","mod_revision":"5"}}]}}"#;
        assert_eq!(changes(events), Ok(vec![(3, Some(2)), (4, Some(42)), (5, None)]));
        let compacted = r#"{"result":{"header":{},"canceled":true,"compact_revision":"4"}}"#;
        assert_eq!(changes(compacted), Err(Exchange::Compacted(4)));
        assert!(matches!(changes(r#"{"result":{"canceled":true}}"#), Err(Exchange::NoAnswer(_))));
        for other in
            [r#"{"error":{"http_code":503}}"#, r#"{"result":{"events":[{"type":"DELETE","kv":{}}]}}"#]
        {
            assert!(matches!(changes(other), Err(Exchange::Unreadable(_))), "{other}");
        }
    }
}
