//! A client of the Raft server: translates requests to HTTP, and responses to recorded values.
//!
//! Keys and texts are percent-encoded, also in JSON. Numbers need no encoding.
//!
//! A numbered write has a session and a sequence number, and is sent more than once. The server guarantees that it is executed once,
//! whichever nodes receive its copies and in whatever order. So the client retries it after an unknown outcome, as it does with no
//! other write. To test the guarantee, sequence numbers are not in the order of the writes, and some copies are sent after the write
//! was acknowledged.

use std::collections::BTreeMap;
use std::time::Duration;

use history::NodeId;
use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use workloads::outcome::{Exchange, completion};
use workloads::request::Copies;
use workloads::{Client, Completion, Guard, Request, Step, TextAccess};

use super::{Members, OWN_KEY, Status};
use crate::access::{HttpPool, HttpServer};
use crate::http::{self, Answer, Call, percent_encoded, unreadable};
use crate::watch::{Change, Watches, changes_of_absent_key, changes_until};
use crate::{ClientOptions, sized};

/// How many times a rejected request is sent to the leader that the response names.
const MAX_REDIRECTS: u32 = 2;
/// Set elements are keys with this prefix.
const SET_PREFIX: &str = "set.";
/// How often the members are requested while the node lags behind its leader or a membership change is in progress.
const MEMBERS_ATTEMPTS: u32 = 20;
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(25);
/// How often a write is sent while its outcome is unknown.
const WRITE_ATTEMPTS: usize = 3;
/// The client confirms an answer only this many writes later, because the server rejects copies of confirmed writes.
const UNCONFIRMED_ANSWERS: u64 = 4;

#[derive(Clone)]
pub(super) struct RaftClient {
    http: HttpPool,
    /// What the keys of the set begin with.
    set: String,
    /// The nodes by their names in hints, where these differ.
    names: BTreeMap<NodeId, NodeId>,
    options: ClientOptions,
    numbers: Numbers,
}

impl Client for RaftClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> workloads::client::Pending<'a> {
        Box::pin(async move {
            let observed = match request {
                Request::AppendOnce { key, element, copies } => {
                    return self.append_once(key, *element, *copies).await;
                }
                Request::Watch { key, after, is_final } => self.watch(key, *after, *is_final).await,
                Request::Leader => self.leader().await,
                Request::Members => self.members().await,
                _ => self.send(request).await.and_then(|answer| read_answer(request, &answer)),
            };
            observed.map_or_else(|exchange| completion(request.is_read(), exchange), Completion::Ok)
        })
    }
}

impl RaftClient {
    pub(super) fn new(
        http: HttpPool,
        options: ClientOptions,
        prefix: &str,
        names: BTreeMap<NodeId, NodeId>,
    ) -> Self {
        Self { http, set: format!("{prefix}{SET_PREFIX}"), names, options, numbers: Numbers::default() }
    }

    /// Sends a request to the home node, and to the leader when the home node rejects it as a follower.
    async fn send(&self, request: &Request) -> Result<Answer, Exchange> {
        self.follow(self.options.home.clone(), &|server| self.build(request, server)).await
    }

    /// Sends a request to a node, and to the leader when that node rejects it as a follower.
    async fn follow(
        &self,
        mut node: NodeId,
        build: &(dyn Fn(&HttpServer) -> Call + Sync),
    ) -> Result<Answer, Exchange> {
        let ClientOptions { endpoints, follow_hints, .. } = &self.options;
        let mut redirects = if *follow_hints { MAX_REDIRECTS } else { 0 };
        loop {
            let answer = http::exchange(build(&self.http.to(&node, endpoints[&node]))).await?;
            let hinted = leader_hint(&answer).map(|name| self.names.get(&name).cloned().unwrap_or(name));
            match hinted.filter(|leader| *leader != node && endpoints.contains_key(leader)) {
                Some(leader) if answer.status == 421 && redirects > 0 => node = leader,
                _ => return Ok(answer),
            }
            redirects -= 1;
        }
    }

    fn build(&self, request: &Request, server: &HttpServer) -> Call {
        let set = &self.set;
        let consistency = self.options.reads.name();
        let on_key = |method, key: &str, query: &str| {
            server.request(method, &format!("/kv/{}{query}", percent_encoded(key)))
        };
        let get = |key: &str| on_key(Method::GET, key, &format!("?consistency={consistency}"));
        let put = |key: &str, query: &str| on_key(Method::PUT, key, query);
        let transact = |body: Value| server.request(Method::POST, "/txn").json(&body);
        match request {
            Request::Read { key } | Request::Scan { key } => get(key),
            Request::Write { key, value } | Request::Put { key, value } => {
                put(key, "").body(sized::text(*value))
            }
            Request::Cas { key, expected, new } => {
                put(key, &format!("?expect={}", sized::text(*expected))).body(sized::text(*new))
            }
            Request::Create { key, value } => put(key, "?expect_absent=true").body(sized::text(*value)),
            Request::Text { key, access } => match access {
                TextAccess::Read => get(key),
                TextAccess::Write(text) => put(key, "").body(text.clone()),
                TextAccess::Cas { expected: None, new } => put(key, "?expect_absent=true").body(new.clone()),
                // A URL has no room for a large value.
                TextAccess::Cas { expected: Some(expected), new } => transact(json!({
                    "guards": [{ "key": percent_encoded(key), "value": percent_encoded(expected) }],
                    "then": [{ "put": percent_encoded(key), "value": percent_encoded(new) }],
                })),
            },
            Request::Delete { key } => on_key(Method::DELETE, key, ""),
            // Only a transaction tells whether the key existed.
            Request::Remove { key } => transact(json!({ "then": [{ "delete": percent_encoded(key) }] })),
            Request::Add { element } => put(&format!("{set}{element}"), "").body(element.to_string()),
            Request::ReadAll => {
                server.request(Method::GET, &format!("/kv?prefix={set}&consistency={consistency}"))
            }
            Request::Transaction { guards, steps } => transact(transaction(guards, steps)),
            _ => unreachable!("invariant: other requests have functions of their own, or are not offered"),
        }
    }

    /// The changes of a key after a revision, from a watch on the client's node. It ends with the last change that a linearizable
    /// read has returned.
    async fn watch(&self, key: &str, after: i64, is_final: bool) -> Result<Value, Exchange> {
        let read = self.send(&Request::Scan { key: key.to_owned() }).await?;
        match (read.status, read.number("x-revision")) {
            (404, _) => changes_of_absent_key(after, store_revision(&read), is_final),
            (200, Some(until)) if until <= after => Ok(json!([])),
            (200, Some(until)) => changes_until(until, self.watch_request(key, after), Self::changes).await,
            _ => Err(read.rejected()),
        }
    }

    /// `[term, leader]` according to the home node.
    async fn leader(&self) -> Result<Value, Exchange> {
        let Status { term, leader, .. } = self.fetch(&self.options.home, "status").await?;
        Ok(json!([term, leader]))
    }

    /// `[index, members]` according to the home node, once it knows all entries that were committed before the request.
    async fn members(&self) -> Result<Value, Exchange> {
        let home = &self.options.home;
        let committed = self.committed().await?;
        for _ in 0..MEMBERS_ATTEMPTS {
            if self.fetch::<Status>(home, "status").await?.commit >= committed {
                let members: Members = self.fetch(home, "members").await?;
                if members.committed {
                    return Ok(json!([members.index, members.all()]));
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(Exchange::NoAnswer("the membership change did not finish in time".to_owned()))
    }

    /// The commit index of the leader, after a linearizable read has confirmed that it still leads.
    async fn committed(&self) -> Result<u64, Exchange> {
        let status: Status = self.fetch(&self.options.home, "status").await?;
        let leader =
            status.leader.ok_or_else(|| Exchange::NoAnswer("the node knows no leader".to_owned()))?;
        let read = http::exchange(self.get(&leader, &format!("kv/{OWN_KEY}"))?).await?;
        match read.status {
            200 | 404 => Ok(self.fetch::<Status>(&leader, "status").await?.commit),
            _ => Err(read.rejected()),
        }
    }

    async fn fetch<T: DeserializeOwned>(&self, node: &NodeId, path: &str) -> Result<T, Exchange> {
        http::exchange(self.get(node, path)?).await?.json()
    }

    fn get(&self, node: &NodeId, path: &str) -> Result<Call, Exchange> {
        let address = self.options.endpoints.get(node);
        let address = address.ok_or_else(|| Exchange::Unreadable(format!("unknown node {node}")))?;
        Ok(self.http.to(node, *address).request(Method::GET, &format!("/{path}")))
    }
}

/// The leader that a node names when it does not lead itself.
pub(super) fn leader_hint(answer: &Answer) -> Option<NodeId> {
    answer.header("x-raft-leader").map(|leader| NodeId(leader.to_owned()))
}

fn store_revision(answer: &Answer) -> Option<i64> {
    answer.number("x-store-revision")
}

/// The body of `POST /txn`.
fn transaction(guards: &[Guard], steps: &[Step]) -> Value {
    let guard = |Guard { key, expected }: &Guard| match expected {
        Some(value) => json!({ "key": percent_encoded(key), "value": sized::text(*value) }),
        None => json!({ "key": percent_encoded(key), "absent": true }),
    };
    let step = |step: &Step| match step {
        Step::Read { key } => json!({ "read": percent_encoded(key) }),
        Step::Write { key, value } => json!({ "put": percent_encoded(key), "value": sized::text(*value) }),
        Step::Append { key, element } => {
            json!({ "append": percent_encoded(key), "value": element.to_string() })
        }
    };
    let guards: Value = guards.iter().map(guard).collect();
    json!({ "guards": guards, "then": steps.iter().map(step).collect::<Value>() })
}

#[derive(Deserialize)]
struct Written {
    matched: bool,
    revision: i64,
}

#[derive(Deserialize)]
struct Entries {
    entries: Vec<(String, String)>,
}

#[derive(Deserialize)]
struct Transacted {
    matched: bool,
    results: Vec<StepResult>,
}

/// The result of a step. Both fields are missing after a write, and for an absent key.
#[derive(Deserialize)]
struct StepResult {
    value: Option<String>,
    list: Option<Vec<String>>,
}

/// The observation in a complete response.
fn read_answer(request: &Request, answer: &Answer) -> Result<Value, Exchange> {
    let observed = match (request, answer.status) {
        (Request::Read { .. }, 404) => Some(Value::Null),
        (Request::Read { .. }, 200) => std::str::from_utf8(&answer.body).ok().and_then(integer),
        (Request::Text { access: TextAccess::Read, .. }, 404) => Some(Value::Null),
        (Request::Text { access, .. }, 200) => match access {
            TextAccess::Read => Some(String::from_utf8_lossy(&answer.body).into()),
            TextAccess::Write(_) => Some(Value::Null),
            TextAccess::Cas { .. } => Some(answer.json::<Written>()?.matched.into()),
        },
        (Request::Scan { .. }, 404) => store_revision(answer).map(|revision| json!([revision, null])),
        (Request::Scan { .. }, 200) => {
            let value = std::str::from_utf8(&answer.body).ok().and_then(integer);
            value.zip(store_revision(answer)).map(|(value, revision)| json!([revision, value]))
        }
        (Request::Write { .. } | Request::Delete { .. } | Request::Add { .. }, 200) => Some(Value::Null),
        (Request::Put { .. }, 200) => Some(answer.json::<Written>()?.revision.into()),
        (Request::Remove { .. }, 200) => removed(&answer.value()),
        (Request::Cas { .. } | Request::Create { .. }, 200) => Some(answer.json::<Written>()?.matched.into()),
        (Request::ReadAll, 200) => {
            answer.json::<Entries>()?.entries.iter().map(|(_, value)| integer(value)).collect()
        }
        (Request::Transaction { steps, .. }, 200) => transacted(steps, &answer.json()?),
        _ => return Err(answer.rejected()),
    };
    observed.ok_or_else(|| unreadable(&answer.body))
}

/// The revision of a deletion, or `false` if the key was absent.
fn removed(done: &Value) -> Option<Value> {
    let existed = done["results"][0]["deleted"].as_bool()?;
    if existed { done["revision"].as_i64().map(Value::from) } else { Some(false.into()) }
}

fn integer(text: impl AsRef<str>) -> Option<Value> {
    sized::number(text.as_ref()).map(Value::from)
}

/// The steps with the values that they read, or `false` when a guard did not hold.
fn transacted(steps: &[Step], done: &Transacted) -> Option<Value> {
    if !done.matched {
        return Some(Value::Bool(false));
    }
    if done.results.len() != steps.len() {
        return None;
    }
    let recorded = |(step, result): (&Step, &StepResult)| {
        let read = match (&result.value, &result.list) {
            (Some(value), _) => integer(value)?,
            (None, Some(list)) => list.iter().map(integer).collect::<Option<Value>>()?,
            (None, None) => Value::Null,
        };
        Some(step.recorded(&read))
    };
    steps.iter().zip(&done.results).map(recorded).collect()
}

/// A line of `GET /watch`. A line without changes is a heartbeat, or gives the reason why the stream ends or is refused.
#[derive(Deserialize)]
struct Line {
    #[serde(default)]
    revision: i64,
    #[serde(default)]
    changes: Vec<Changed>,
    /// The oldest revision that can be watched, if an older one was needed.
    oldest: Option<i64>,
}

/// A change of the watched key.
#[derive(Deserialize)]
struct Changed {
    /// Missing for a deletion.
    value: Option<String>,
}

impl Watches for RaftClient {
    fn watch_request(&self, key: &str, after: i64) -> Call {
        let server = self.http.to(&self.options.home, self.options.endpoints[&self.options.home]);
        server.request(Method::GET, &format!("/watch?key={}&from={}", percent_encoded(key), after + 1))
    }

    fn changes(line: &str) -> Result<Vec<Change>, Exchange> {
        let unreadable = || Exchange::Unreadable(line.to_owned());
        let Line { revision, changes, oldest } = serde_json::from_str(line).map_err(|_| unreadable())?;
        if let Some(oldest) = oldest {
            return Err(Exchange::Compacted(oldest));
        }
        let change = |Changed { value }: &Changed| {
            let value = value.as_deref().map(|text| sized::number(text).ok_or_else(unreadable));
            Ok((revision, value.transpose()?))
        };
        changes.iter().map(change).collect()
    }
}

/// The numbered writes of a process.
#[derive(Clone, Default)]
struct Numbers {
    session: Option<u64>,
    writes: u64,
    /// An acknowledged write of which another copy will be sent.
    late: Option<Numbered>,
}

/// A write with its session and number.
#[derive(Clone)]
struct Numbered {
    append: Step,
    query: String,
}

impl Numbers {
    /// Numbers the next write. The sequence is 2, 1, 4, 3 and so on.
    fn number(&mut self, session: u64, append: Step) -> Numbered {
        let sequence = 1 + (self.writes ^ 1);
        let answered = (self.writes & !1).saturating_sub(UNCONFIRMED_ANSWERS);
        self.writes += 1;
        Numbered { append, query: format!("session={session}&sequence={sequence}&answered={answered}") }
    }
}

impl RaftClient {
    /// Appends to a list in the session of this process.
    async fn append_once(&mut self, key: &str, element: i64, copies: Copies) -> Completion {
        let session = match self.session().await {
            Ok(session) => session,
            // The write has not been sent.
            Err(why) => return Completion::Fail(format!("no session: {why}")),
        };
        let write = self.numbers.number(session, Step::Append { key: key.to_owned(), element });
        if let Some(late) = self.numbers.late.take() {
            tokio::spawn(self.clone().deliver(late, self.node(1)));
        }
        let completion = self.retry(&write, copies).await;
        let is_done = completion.is_ok();
        self.numbers.late = (copies == Copies::Late && is_done).then_some(write);
        completion
    }

    /// The session of this process, which is opened before its first write.
    async fn session(&mut self) -> Result<u64, Exchange> {
        if let Some(session) = self.numbers.session {
            return Ok(session);
        }
        let register = |server: &HttpServer| server.request(Method::POST, "/sessions");
        let answer = self.follow(self.node(0), &register).await?;
        self.numbers.session = answer.value()["session"].as_u64();
        self.numbers.session.ok_or_else(|| answer.rejected())
    }

    /// Sends a write, and retries with the next node while the outcome is unknown.
    async fn retry(&self, write: &Numbered, copies: Copies) -> Completion {
        let mut completion = self.race(write, 0, copies).await;
        for attempt in 1..WRITE_ATTEMPTS {
            if !matches!(completion, Completion::Info(_)) {
                break;
            }
            completion = combined(Some(completion), self.race(write, attempt, copies).await);
        }
        completion
    }

    /// Sends a write to a node, or to two at the same time, and returns with the first success. The other copy is not cancelled.
    async fn race(&self, write: &Numbered, first: usize, copies: Copies) -> Completion {
        let mut racing = JoinSet::new();
        racing.spawn(self.clone().deliver(write.clone(), self.node(first)));
        if copies == Copies::Hedged {
            racing.spawn(self.clone().deliver(write.clone(), self.node(first + 1)));
        }
        let mut completion = None;
        while let Some(ended) = racing.join_next().await {
            let ended = ended.unwrap_or_else(|error| Completion::Info(error.to_string()));
            if ended.is_ok() {
                racing.detach_all();
                return ended;
            }
            completion = Some(combined(completion, ended));
        }
        completion.expect("invariant: a copy was sent")
    }

    async fn deliver(self, write: Numbered, node: NodeId) -> Completion {
        let Numbered { append, query } = write;
        let body = transaction(&[], std::slice::from_ref(&append));
        let send = |server: &HttpServer| server.request(Method::POST, &format!("/txn?{query}")).json(&body);
        let answer = self.follow(node, &send).await;
        let observed = answer.and_then(|answer| read_answer(&Request::transaction(vec![append]), &answer));
        observed.map_or_else(|exchange| completion(false, exchange), Completion::Ok)
    }

    /// The node at an offset from the home node.
    fn node(&self, offset: usize) -> NodeId {
        let nodes: Vec<&NodeId> = self.options.endpoints.keys().collect();
        let home = nodes.iter().position(|node| **node == self.options.home).unwrap_or(0);
        nodes[(home + offset) % nodes.len()].clone()
    }
}

/// The outcome of an unacknowledged write that was sent twice: a failure only if both copies failed.
fn combined(one: Option<Completion>, other: Completion) -> Completion {
    match (one, other) {
        (Some(Completion::Info(why)), Completion::Fail(_)) => Completion::Info(why),
        (_, other) => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request, the status and body of its answer, and the result; `None` if it is unreadable.
    #[test]
    fn responses_are_recorded_as_results() {
        let key = || "k".to_owned();
        let (read, cas) = (Request::Read { key: key() }, Request::Cas { key: key(), expected: 1, new: 2 });
        let (put, remove) = (Request::Put { key: key(), value: 1 }, Request::Remove { key: key() });
        let step = |key: &str| Step::Read { key: key.into() };
        let steps = vec![Step::Append { key: "l".into(), element: 3 }, step("l"), step("r"), step("none")];
        let transaction = Request::transaction(steps.clone());
        let guarded = Request::Transaction { guards: vec![Guard { key: key(), expected: None }], steps };
        let deleted = r#"{"matched":true,"revision":4,"results":[{"deleted":true}]}"#;
        let absent = r#"{"matched":true,"revision":4,"results":[{"deleted":false}]}"#;
        let executed = r#"{"index":9,"term":1,"revision":9,"matched":true,"results":[{"length":2},
            {"list":["1","3"],"revision":9,"created":4,"version":2},{"value":"5","revision":3,"created":3,"version":1},{"absent":true}]}"#;
        let observed = json!([["append", "l", 3], ["r", "l", [1, 3]], ["r", "r", 5], ["r", "none", null]]);
        for (request, status, body, expected) in [
            (&read, 404, "", Some(Value::Null)),
            (&read, 200, "17", Some(json!(17))),
            (&read, 200, "x", None),
            (&cas, 200, r#"{"matched":false,"revision":3}"#, Some(json!(false))),
            (&cas, 200, r#"{"matched":true,"index":4,"revision":4}"#, Some(json!(true))),
            (&Request::ReadAll, 200, r#"{"entries":[["set.1","1"],["set.20","20"]]}"#, Some(json!([1, 20]))),
            // Changes are recorded with their revision.
            (&put, 200, absent, Some(json!(4))),
            (&remove, 200, deleted, Some(json!(4))),
            (&remove, 200, absent, Some(json!(false))),
            (&transaction, 200, executed, Some(observed)),
            (&transaction, 200, r#"{"matched":true,"results":[{"length":2}]}"#, None),
            (&guarded, 200, r#"{"matched":false,"results":[]}"#, Some(json!(false))),
        ] {
            let expected = expected.ok_or_else(|| unreadable(body.as_bytes()));
            assert_eq!(read_answer(request, &Answer::new(status, body)), expected, "{request:?} {body}");
        }
        assert_eq!(read_answer(&read, &Answer::new(421, "")), Err(Exchange::Rejected(421, String::new())));
    }

    #[test]
    fn guards_name_a_value_or_an_absent_key() {
        let guard = |expected| Guard { key: "k".into(), expected };
        let steps = vec![Step::Write { key: "k".into(), value: 2 }];
        assert_eq!(
            transaction(&[guard(Some(1)), guard(None)], &steps),
            json!({
                "guards": [{"key": "k", "value": sized::text(1)}, {"key": "k", "absent": true}],
                "then": [{"put": "k", "value": sized::text(2)}],
            })
        );
    }

    #[test]
    fn line_has_changes_or_is_a_heartbeat() {
        let changes = RaftClient::changes;
        assert_eq!(changes(r#"{"progress":4}"#), Ok(Vec::new()));
        let put = r#"{"revision":5,"changes":[{"put":"k","value":"11","created":5,"version":1}]}"#;
        assert_eq!(changes(put), Ok(vec![(5, Some(11))]));
        assert_eq!(changes(r#"{"revision":6,"changes":[{"delete":"k"}]}"#), Ok(vec![(6, None)]));
        assert_eq!(changes(r#"{"end":"compacted","oldest":9}"#), Err(Exchange::Compacted(9)));
        for other in ["{", r#"{"revision":6,"changes":[{"put":"k","value":"x"}]}"#] {
            assert!(matches!(changes(other), Err(Exchange::Unreadable(_))), "{other}");
        }
    }

    #[test]
    fn numbers_are_out_of_order_and_answers_are_confirmed_late() {
        let mut numbers = Numbers::default();
        let append = || Step::Append { key: "l".into(), element: 1 };
        let queries: Vec<String> = (0..8).map(|_| numbers.number(7, append()).query).collect();
        let sequences = |query: &String| query.split(['=', '&']).nth(3).map(str::to_owned);
        let sequences: Vec<String> = queries.iter().filter_map(sequences).collect();
        assert_eq!(sequences, ["2", "1", "4", "3", "6", "5", "8", "7"]);
        assert_eq!(queries[7], "session=7&sequence=7&answered=2");
    }

    #[test]
    fn outcome_is_unknown_if_that_of_one_copy_is_unknown() {
        let [fail, info] = [Completion::Fail("no".into()), Completion::Info("?".into())];
        assert_eq!(combined(Some(fail.clone()), info.clone()), info);
        assert_eq!(combined(Some(info.clone()), fail.clone()), info);
        assert_eq!(combined(Some(fail.clone()), fail.clone()), fail);
        let done = Completion::Ok(Value::Null);
        assert_eq!(combined(Some(info), done.clone()), done);
    }
}
