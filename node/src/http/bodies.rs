//! Parses the JSON bodies of requests: transactions, membership changes and leadership transfers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::percent;
use super::response::{Rejection, SizeLimit, bad_request, error};
use super::route::key;
use crate::machine::{Expected, Guard, Revision, Step, Transaction};
use crate::raft::{Change, NodeId};
use crate::server::Operation;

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
    let parsed: TransactionBody = parse(body)?;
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
    let parsed: ChangeBody = parse_optional(body)?;
    let ids = |names: Vec<String>| names.iter().map(|name| node_id(name)).collect::<Result<_, _>>();
    let mut add = BTreeMap::new();
    for (name, address) in parsed.add {
        add.insert(node_id(&name)?, address);
    }
    Ok(Operation::Change(Change { add, promote: ids(parsed.promote)?, remove: ids(parsed.remove)? }))
}

/// Parses the body of `POST /leader`.
pub(super) fn transfer(body: &[u8]) -> Result<Operation, Rejection> {
    let parsed: TransferBody = parse_optional(body)?;
    let to = parsed.to.map(|name| node_id(&name)).transpose()?;
    Ok(Operation::Transfer(to))
}

fn node_id(name: &str) -> Result<NodeId, Rejection> {
    NodeId::new(name).ok_or_else(|| bad_request(&format!("{name:?} is not a node id")))
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Rejection> {
    serde_json::from_slice(body).map_err(|error| bad_request(&error.to_string()))
}

fn parse_optional<T: DeserializeOwned + Default>(body: &[u8]) -> Result<T, Rejection> {
    if body.is_empty() { Ok(T::default()) } else { parse(body) }
}
