//! Parses requests: method and URL into a route, and the JSON bodies of transactions, membership changes and
//! leadership transfers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use hyper::{Method, Uri};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::percent;
use super::response::{Rejection, SizeLimit, bad_request, error, not_allowed};
use crate::machine::{
    Action, Command, Expected, Guard, Revision, Selection, SessionWrite, Step, Transaction,
};
use crate::raft::{Change, Index, NodeId};
use crate::server::{Operation, Watch};

/// What the URL of a request asks for.
pub(super) enum Route {
    /// A report for operators, which the limit of requests does not apply to.
    Report(Operation),
    /// A read or write that needs no body.
    Operation(Operation),
    Metrics,
    Change,
    Transfer,
    /// Writes the body to this key.
    Put(Bytes, Expected, Option<SessionWrite>),
    Transact(Option<SessionWrite>),
    Watch(Watch),
}

/// Name and value.
type Parameter<'a> = (&'a str, &'a str);

pub(super) fn route(method: &Method, uri: &Uri) -> Result<Route, Rejection> {
    let pairs = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    let mut query: Vec<Parameter<'_>> =
        pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))).collect();
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    if let Some(encoded) = uri.path().strip_prefix("/kv/") {
        return keyed(method, encoded, query);
    }
    match (method, uri.path()) {
        ("GET", "/status") => Ok(Route::Report(Operation::Status)),
        ("GET", "/members") => Ok(Route::Report(Operation::Members)),
        ("GET", "/metrics") => Ok(Route::Metrics),
        ("GET", "/kv") => list(query),
        ("GET", "/watch") => watch(&query),
        ("GET", "/debug/log") => log(&query),
        ("GET", "/debug/hash") => without_parameters(Route::Report(Operation::Hash), &query),
        ("POST", "/leader") => Ok(Route::Transfer),
        ("POST", "/members") => Ok(Route::Change),
        ("POST", "/sessions") => {
            without_parameters(Route::Operation(Operation::Write(Action::Register)), &query)
        }
        ("POST", "/txn") => without_parameters(Route::Transact(take_session(&mut query)?), &query),
        (_, "/status" | "/metrics" | "/kv" | "/watch" | "/debug/log" | "/debug/hash") => {
            Err(not_allowed("GET, HEAD"))
        }
        (_, "/leader" | "/sessions" | "/txn") => Err(not_allowed("POST")),
        (_, "/members") => Err(not_allowed("GET, HEAD, POST")),
        _ => Err(error(404, "no-such-path", "").into()),
    }
}

fn keyed(method: &str, encoded: &str, mut query: Vec<Parameter<'_>>) -> Result<Route, Rejection> {
    let (in_session, expected, key) = match method {
        "GET" => return Ok(read(is_local(&query)?, Selection::Key(key(encoded)?))),
        "PUT" | "DELETE" => (take_session(&mut query)?, expected(&query)?, key(encoded)?),
        _ => return Err(not_allowed("GET, HEAD, PUT, DELETE")),
    };
    if method == "PUT" {
        return Ok(Route::Put(key, expected, in_session));
    }
    let command = Command::Delete { key, expected };
    Ok(Route::Operation(Operation::Write(Action::Write { in_session, command })))
}

fn watch(query: &[Parameter<'_>]) -> Result<Route, Rejection> {
    let (mut selection, mut from) = (None, None);
    for &(name, value) in query {
        let selected = match name {
            "key" => Selection::Key(legal_key(query_value(value)?)?),
            "prefix" => Selection::Prefix(query_value(value)?),
            "from" if from.is_none() => {
                from = Some(Revision(number(name, value)?));
                continue;
            }
            _ => return Err(unknown(name)),
        };
        if selection.replace(selected).is_some() {
            return Err(bad_request("give either one key or one prefix"));
        }
    }
    let selection =
        selection.ok_or_else(|| bad_request("give a key or a prefix; an empty prefix selects all keys"))?;
    if from == Some(Revision(0)) {
        return Err(bad_request("the first revision is 1"));
    }
    Ok(Route::Watch(Watch { selection, next: from, waits: false }))
}

fn log(query: &[Parameter<'_>]) -> Result<Route, Rejection> {
    let (mut from, mut to) = (None, None);
    for &(name, value) in query {
        let place = match name {
            "from" => &mut from,
            "to" => &mut to,
            _ => return Err(unknown(name)),
        };
        *place = Some(Index(number(name, value)?));
    }
    Ok(Route::Report(Operation::Log { from, to }))
}

fn number(name: &str, value: &str) -> Result<u64, Rejection> {
    value.parse().map_err(|_| bad_request(&format!("{name} must be a number")))
}

fn list(mut query: Vec<Parameter<'_>>) -> Result<Route, Rejection> {
    let [(_, prefix)] = query.extract_if(.., |(name, _)| *name == "prefix").collect::<Vec<_>>()[..] else {
        return Err(bad_request("give one prefix; an empty prefix lists all keys"));
    };
    let prefix = Selection::Prefix(query_value(prefix)?);
    Ok(read(is_local(&query)?, prefix))
}

fn read(local: bool, query: Selection) -> Route {
    Route::Operation(if local { Operation::ReadLocal(query) } else { Operation::Read(query) })
}

/// Decodes and checks a key.
fn key(encoded: &str) -> Result<Bytes, Rejection> {
    legal_key(percent::decode("the key", encoded)?)
}

fn legal_key(key: Bytes) -> Result<Bytes, Rejection> {
    match key.len() {
        0 => Err(error(400, "bad-key", "the key is empty").into()),
        size_bytes => SizeLimit::KEY.check(size_bytes).map(|()| key),
    }
}

fn is_local(query: &[Parameter<'_>]) -> Result<bool, Rejection> {
    query.iter().try_fold(false, |_, parameter| match parameter {
        ("consistency", "local") => Ok(true),
        ("consistency", "linearizable") => Ok(false),
        ("consistency", _) => Err(bad_request("consistency must be linearizable or local")),
        (name, _) => Err(unknown(name)),
    })
}

/// Removes and parses the session parameters of a write.
fn take_session(query: &mut Vec<Parameter<'_>>) -> Result<Option<SessionWrite>, Rejection> {
    let is_number = |(name, _): &mut Parameter<'_>| ["session", "sequence", "answered"].contains(name);
    let numbers: Vec<_> = query.extract_if(.., is_number).collect();
    if numbers.is_empty() {
        return Ok(None);
    }
    let number = |wanted: &str| {
        let mut values = numbers.iter().filter(|(name, _)| *name == wanted).map(|(_, value)| value.parse());
        match (values.next(), values.next()) {
            (Some(Ok(number)), None) => Ok(number),
            (None, _) if wanted == "answered" => Ok(0),
            _ => Err(bad_request("session, sequence and the optional answered must be numbers, given once")),
        }
    };
    let (session, sequence, answered) = (number("session")?, number("sequence")?, number("answered")?);
    if sequence == 0 {
        return Err(bad_request("the first sequence number is 1"));
    }
    Ok(Some(SessionWrite { session, sequence, answered }))
}

fn expected(query: &[Parameter<'_>]) -> Result<Expected, Rejection> {
    let mut expected = Expected::Anything;
    for &(name, value) in query {
        if expected != Expected::Anything {
            return Err(bad_request("give only one of expect, expect_absent and expect_revision"));
        }
        expected = match (name, value) {
            ("expect", value) => Expected::Value(query_value(value)?),
            ("expect_absent", "true") => Expected::Absent,
            ("expect_revision", value) => Expected::Revision(Revision(number(name, value)?)),
            ("expect_absent", _) => return Err(bad_request("expect_absent must be true if given")),
            (name, _) => return Err(unknown(name)),
        };
    }
    Ok(expected)
}

fn without_parameters(route: Route, query: &[Parameter<'_>]) -> Result<Route, Rejection> {
    query.first().map_or(Ok(route), |(name, _)| Err(unknown(name)))
}

fn unknown(parameter: &str) -> Rejection {
    bad_request(&format!("unknown parameter {parameter:?}"))
}

/// Decodes a query value. As in HTML forms, `+` is a space and `%2B` a plus sign.
fn query_value(encoded: &str) -> Result<Bytes, Rejection> {
    percent::decode("the value", &encoded.replace('+', " "))
}

/// The maximum number of guards and steps of a transaction, in total.
const MAX_TRANSACTION_PARTS: usize = 128;

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct TransactionBody {
    guards: Vec<GuardBody>,
    then: Vec<StepBody>,
    #[serde(rename = "else")]
    otherwise: Vec<StepBody>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GuardBody {
    key: String,
    value: Option<String>,
    absent: Option<bool>,
    revision: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StepBody {
    read: Option<String>,
    put: Option<String>,
    delete: Option<String>,
    append: Option<String>,
    value: Option<String>,
}

/// Parses the body of `POST /txn`.
pub(super) fn transaction(body: &[u8]) -> Result<Transaction, Rejection> {
    let parsed: TransactionBody = json(body)?;
    let steps = parsed.then.len() + parsed.otherwise.len();
    if steps == 0 {
        return Err(bad_request("a transaction has at least one step"));
    }
    if parsed.guards.len() + steps > MAX_TRANSACTION_PARTS {
        let detail = format!("a transaction has at most {MAX_TRANSACTION_PARTS} guards and steps");
        return Err(error(413, "transaction-too-large", &detail).into());
    }
    let guards = parsed.guards.into_iter().map(guard).collect::<Result<_, _>>()?;
    let steps = |bodies: Vec<StepBody>| bodies.into_iter().map(step).collect::<Result<_, _>>();
    Ok(Transaction { guards, then: steps(parsed.then)?, otherwise: steps(parsed.otherwise)? })
}

fn guard(body: GuardBody) -> Result<Guard, Rejection> {
    let expected = match (body.value, body.absent, body.revision) {
        (Some(value), None, None) => Expected::Value(percent::decode("a value", &value)?),
        (None, Some(true), None) => Expected::Absent,
        (None, None, Some(revision)) => Expected::Revision(Revision(revision)),
        _ => {
            return Err(bad_request(r#"a guard needs exactly one of "value", "revision" and "absent":true"#));
        }
    };
    Ok(Guard { key: key(&body.key)?, expected })
}

fn step(body: StepBody) -> Result<Step, Rejection> {
    let StepBody { read, put, delete, append, value } = body;
    match (read, put, delete, append, value) {
        (Some(name), None, None, None, None) => Ok(Step::Read { key: key(&name)? }),
        (None, Some(name), None, None, Some(value)) => {
            Ok(Step::Put { key: key(&name)?, value: content(&value)? })
        }
        (None, None, Some(name), None, None) => Ok(Step::Delete { key: key(&name)? }),
        (None, None, None, Some(name), Some(value)) => {
            Ok(Step::Append { key: key(&name)?, element: content(&value)? })
        }
        _ => Err(bad_request(
            "a step must be {\"read\":KEY}, {\"delete\":KEY}, {\"put\":KEY,\"value\":…} or {\"append\":KEY,\"value\":…}",
        )),
    }
}

fn content(encoded: &str) -> Result<Bytes, Rejection> {
    let content = percent::decode("a value", encoded)?;
    SizeLimit::VALUE.check(content.len()).map(|()| content)
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct ChangeBody {
    add: BTreeMap<String, Option<SocketAddr>>,
    promote: Vec<String>,
    remove: Vec<String>,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct TransferBody {
    to: Option<String>,
}

/// Parses the body of `POST /members`.
pub(super) fn change(body: &[u8]) -> Result<Operation, Rejection> {
    let parsed: ChangeBody = optional_json(body)?;
    let ids = |names: Vec<String>| names.iter().map(|name| node_id(name)).collect::<Result<_, _>>();
    let mut add = BTreeMap::new();
    for (name, address) in parsed.add {
        add.insert(node_id(&name)?, address);
    }
    Ok(Operation::Change(Change { add, promote: ids(parsed.promote)?, remove: ids(parsed.remove)? }))
}

/// Parses the body of `POST /leader`.
pub(super) fn transfer(body: &[u8]) -> Result<Operation, Rejection> {
    let parsed: TransferBody = optional_json(body)?;
    let to = parsed.to.map(|name| node_id(&name)).transpose()?;
    Ok(Operation::Transfer(to))
}

fn node_id(name: &str) -> Result<NodeId, Rejection> {
    NodeId::new(name).ok_or_else(|| bad_request(&format!("{name:?} is not a node id")))
}

fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, Rejection> {
    serde_json::from_slice(body).map_err(|error| bad_request(&error.to_string()))
}

fn optional_json<T: DeserializeOwned + Default>(body: &[u8]) -> Result<T, Rejection> {
    if body.is_empty() { Ok(T::default()) } else { json(body) }
}
