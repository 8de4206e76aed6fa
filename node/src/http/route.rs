//! Parses method and URL into a route.

use bytes::Bytes;
use hyper::{Method, Uri};

use super::response::RequestError;
use super::{MAX_KEY_BYTES, percent};
use crate::machine::{Action, Command, Expected, Revision, Selection, SessionWrite};
use crate::raft::Index;
use crate::server::Operation;

/// What the URL of a request asks for.
#[derive(Debug)]
pub(super) enum Route {
    /// An operation that needs no body.
    Operation(Operation),
    Metrics,
    Change,
    Transfer,
    Put {
        key: Bytes,
        expected: Expected,
        in_session: Option<SessionWrite>,
    },
    Transact {
        in_session: Option<SessionWrite>,
    },
    /// Without `from`, the watch starts with the next change.
    Watch {
        selection: Selection,
        from: Option<Revision>,
    },
}

/// Parses method and URL.
pub(super) fn route(method: &Method, uri: &Uri) -> Result<Route, RequestError> {
    let query = uri.query().unwrap_or_default();
    if let Some(encoded) = uri.path().strip_prefix("/kv/") {
        return keyed(method, encoded, query);
    }
    let allow = match uri.path() {
        "/status" | "/metrics" | "/kv" | "/watch" | "/debug/log" | "/debug/hash" => "GET, HEAD",
        "/leader" | "/sessions" | "/txn" => "POST",
        "/members" => "GET, HEAD, POST",
        _ => return Err(RequestError::NoSuchPath),
    };
    if !allow.split(", ").any(|allowed| allowed == method.as_str()) {
        return Err(RequestError::Method { allow });
    }
    match uri.path() {
        "/status" => Ok(Route::Operation(Operation::Status)),
        "/metrics" => Ok(Route::Metrics),
        "/leader" => Ok(Route::Transfer),
        "/members" if method == Method::POST => Ok(Route::Change),
        "/members" => Ok(Route::Operation(Operation::Members)),
        "/sessions" => without_parameters(query, Operation::Write(Action::Register)),
        "/txn" => transact(query),
        "/watch" => watch(query),
        "/debug/log" => log(query),
        "/debug/hash" => without_parameters(query, Operation::Hash),
        _ => list(query),
    }
}

fn keyed(method: &Method, encoded: &str, query: &str) -> Result<Route, RequestError> {
    match *method {
        Method::GET | Method::HEAD => {
            let local = is_local(parameters(query))?;
            Ok(read(Selection::Key(key(encoded)?), local))
        }
        Method::PUT | Method::DELETE => {
            let (in_session, others) = session_write(query)?;
            let (expected, key) = (expected(others.into_iter())?, key(encoded)?);
            match *method {
                Method::PUT => Ok(Route::Put { key, expected, in_session }),
                _ => {
                    let command = Command::Delete { key, expected };
                    Ok(Route::Operation(Operation::Write(Action::Write { in_session, command })))
                }
            }
        }
        _ => Err(RequestError::Method { allow: "GET, HEAD, PUT, DELETE" }),
    }
}

fn transact(query: &str) -> Result<Route, RequestError> {
    let (in_session, others) = session_write(query)?;
    match others.first() {
        Some((name, _)) => Err(RequestError::unknown(name)),
        None => Ok(Route::Transact { in_session }),
    }
}

fn watch(query: &str) -> Result<Route, RequestError> {
    let (mut selection, mut from) = (None, None);
    for (name, value) in parameters(query) {
        let selected = match name {
            "key" => Selection::Key(legal_key(query_value(value)?)?),
            "prefix" => Selection::Prefix(query_value(value)?),
            "from" if from.is_none() => {
                from = Some(Revision(number(name, value)?));
                continue;
            }
            _ => return Err(RequestError::unknown(name)),
        };
        if selection.replace(selected).is_some() {
            return Err(RequestError::query("give either one key or one prefix"));
        }
    }
    let selection = selection
        .ok_or_else(|| RequestError::query("give a key or a prefix; an empty prefix selects all keys"))?;
    if from == Some(Revision(0)) {
        return Err(RequestError::query("the first revision is 1"));
    }
    Ok(Route::Watch { selection, from })
}

fn log(query: &str) -> Result<Route, RequestError> {
    let (mut from, mut to) = (None, None);
    for (name, value) in parameters(query) {
        let place = match name {
            "from" => &mut from,
            "to" => &mut to,
            _ => return Err(RequestError::unknown(name)),
        };
        *place = Some(Index(number(name, value)?));
    }
    Ok(Route::Operation(Operation::Log { from, to }))
}

fn number(name: &str, value: &str) -> Result<u64, RequestError> {
    value.parse().map_err(|_| RequestError::Query(format!("{name} must be a number")))
}

fn list(query: &str) -> Result<Route, RequestError> {
    let is_prefix = |(name, _): &(&str, &str)| *name == "prefix";
    let (prefixes, others): (Vec<_>, Vec<_>) = parameters(query).partition(is_prefix);
    let [(_, prefix)] = prefixes[..] else {
        return Err(RequestError::query("give one prefix; an empty prefix lists all keys"));
    };
    let prefix = Selection::Prefix(query_value(prefix)?);
    Ok(read(prefix, is_local(others.into_iter())?))
}

fn read(query: Selection, local: bool) -> Route {
    Route::Operation(if local { Operation::ReadLocal(query) } else { Operation::Read(query) })
}

/// Decodes and checks a key.
pub(super) fn key(encoded: &str) -> Result<Bytes, RequestError> {
    let key =
        percent::decode(encoded).ok_or_else(|| RequestError::query("the key is not percent-encoded"))?;
    legal_key(key.into())
}

fn legal_key(key: Bytes) -> Result<Bytes, RequestError> {
    match key.len() {
        0 => Err(RequestError::EmptyKey),
        1..=MAX_KEY_BYTES => Ok(key),
        _ => Err(RequestError::KeyTooLong),
    }
}

fn is_local<'a>(parameters: impl Iterator<Item = (&'a str, &'a str)>) -> Result<bool, RequestError> {
    let mut local = false;
    for (name, value) in parameters {
        local = match (name, value) {
            ("consistency", "local") => true,
            ("consistency", "linearizable") => false,
            ("consistency", _) => {
                return Err(RequestError::query("consistency must be linearizable or local"));
            }
            (name, _) => return Err(RequestError::unknown(name)),
        };
    }
    Ok(local)
}

/// Name and value.
type Parameter<'a> = (&'a str, &'a str);

/// Parses the session parameters of a write, and returns the other parameters.
fn session_write(query: &str) -> Result<(Option<SessionWrite>, Vec<Parameter<'_>>), RequestError> {
    let is_number = |(name, _): &(&str, &str)| ["session", "sequence", "answered"].contains(name);
    let (numbers, others): (Vec<_>, Vec<_>) = parameters(query).partition(is_number);
    if numbers.is_empty() {
        return Ok((None, others));
    }
    let number = |wanted: &str| {
        let mut values = numbers.iter().filter(|(name, _)| *name == wanted).map(|(_, value)| value.parse());
        match (values.next(), values.next()) {
            (Some(Ok(number)), None) => Ok(number),
            (None, _) if wanted == "answered" => Ok(0),
            _ => Err(RequestError::query(
                "session, sequence and the optional answered must be numbers, given once",
            )),
        }
    };
    let (session, sequence, answered) = (number("session")?, number("sequence")?, number("answered")?);
    if sequence == 0 {
        return Err(RequestError::query("the first sequence number is 1"));
    }
    Ok((Some(SessionWrite { session, sequence, answered }), others))
}

fn expected<'a>(parameters: impl Iterator<Item = (&'a str, &'a str)>) -> Result<Expected, RequestError> {
    let mut expected = Expected::Anything;
    for (name, value) in parameters {
        if expected != Expected::Anything {
            return Err(RequestError::query("give only one of expect, expect_absent and expect_revision"));
        }
        expected = match (name, value) {
            ("expect", value) => Expected::Value(query_value(value)?),
            ("expect_absent", "true") => Expected::Absent,
            ("expect_revision", value) => Expected::Revision(Revision(number(name, value)?)),
            ("expect_absent", _) => return Err(RequestError::query("expect_absent must be true if given")),
            (name, _) => return Err(RequestError::unknown(name)),
        };
    }
    Ok(expected)
}

fn without_parameters(query: &str, operation: Operation) -> Result<Route, RequestError> {
    match parameters(query).next() {
        Some((name, _)) => Err(RequestError::unknown(name)),
        None => Ok(Route::Operation(operation)),
    }
}

fn parameters(query: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// Decodes a query value. As in HTML forms, `+` is a space and `%2B` a plus sign.
fn query_value(encoded: &str) -> Result<Bytes, RequestError> {
    let decoded = percent::decode(&encoded.replace('+', " "));
    decoded.map(Bytes::from).ok_or_else(|| RequestError::query("the value is not percent-encoded"))
}
