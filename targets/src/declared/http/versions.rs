//! Changes that need the version or ETag of their key: the client reads the key, and sends the change with that version.
//!
//! A refused version says only that the key was written meanwhile, perhaps with the same value. So it is never the
//! result of a compare-and-set: the operation starts over, and in the end fails without effect. Only a read decides
//! that a key has another value. After an unknown outcome nothing more is sent.

use history::Declined;
use reqwest::header::HeaderName;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;
use workloads::bytes::UNTERMINATED;
use workloads::{Completion, Request, TextAccess};

use super::place::{Place, integer};
use super::{HttpCall, HttpClient};
use crate::declared::keys::version::HEADER;
use crate::declared::values::{NEXT_VERSION, VERSION, Values, as_text, names};
use crate::declared::{Call, Table, name_in_table};
use crate::http::Answer;

/// How often a change is sent before it fails.
const ATTEMPTS: u32 = 8;
/// The version of an absent key, unless its response or the table has another one.
const ABSENT_VERSION: &str = "0";

/// Where the response to a read has the version.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "toml::Value")]
pub(super) enum VersionPlace {
    Body(Place),
    Header(String),
}

impl TryFrom<toml::Value> for VersionPlace {
    type Error = String;

    fn try_from(written: toml::Value) -> Result<Self, String> {
        if let Some(place) = written.as_str().filter(|place| place.starts_with('/')) {
            return Place::try_from(place.to_owned()).map(Self::Body);
        }

        let only_key = written.as_table().filter(|keys| keys.len() == 1);
        match only_key.and_then(|keys| keys.get(HEADER.name)?.as_str()) {
            Some(name) if HeaderName::try_from(name).is_ok() => Ok(Self::Header(name.to_owned())),
            _ => Err("expected a place in JSON such as \"/version\", or { header = \"ETag\" }".to_owned()),
        }
    }
}

impl VersionPlace {
    pub(super) fn in_body(&self) -> Option<&Place> {
        if let Self::Body(place) = self { Some(place) } else { None }
    }

    fn find(&self, answer: &Answer, values: &Values<'_>) -> Option<Value> {
        match self {
            Self::Body(place) => place.find(&answer.body, values),
            Self::Header(name) => answer.header(name).map(Value::from),
        }
    }
}

impl HttpCall {
    pub(in crate::declared) fn needs_version(&self) -> bool {
        self.sends(VERSION)
    }

    fn sends(&self, placeholder: &str) -> bool {
        self.templates().flat_map(names).any(|name| name == placeholder)
    }

    fn needs_next_version(&self) -> bool {
        self.templates().flat_map(|template| template.names()).any(|name| name.starts_with(NEXT_VERSION))
    }
}

impl Table {
    fn http_call(&self, function: &str) -> Option<&HttpCall> {
        match &self.entry(function)?.call {
            Call::Http(call) => Some(call),
            Call::Redis(_) => None,
        }
    }

    /// Checks what its functions need from each other to use versions.
    pub(in crate::declared) fn check_versions(&self) -> Result<(), String> {
        let versioned = |function| self.http_call(function).filter(|call| call.needs_version());
        let mut functions = self.entries.iter().map(|entry| entry.function.name);
        let Some(user) = functions.find(|function| versioned(*function).is_some()) else { return Ok(()) };

        if self.http_call("read").is_none_or(|read| read.version.is_none()) {
            return Err(format!(
                "`{user}` has {{version}}, so `read` needs `version`: where its response has it, such as \
                 \"/version\" or {{ header = \"ETag\" }}"
            ));
        }

        // A correct system would accept the old version for a key that was deleted and written again.
        let trusts_version = versioned("cas").is_some_and(|cas| !cas.sends("expected"));
        if trusts_version && self.entry("delete").is_some() && !self.unique_versions {
            let advice = "set `unique_versions = true` if that is so, or else remove `delete`";
            return Err(format!(
                "a `cas` by version needs versions that do not repeat after a `delete`; {advice}"
            ));
        }
        Ok(())
    }
}

impl HttpClient {
    /// Performs a request whose function has `{version}`.
    pub(super) async fn change_by_version(&mut self, request: &Request) -> Completion {
        let deadline = Instant::now() + self.timeout;
        let mut refused = Vec::new();

        for _ in 0..ATTEMPTS {
            if let Some(completion) = self.attempt(request).await {
                return completion;
            }
            refused.push(self.version.clone().unwrap_or_default());
            if Instant::now() >= deadline {
                break;
            }
        }

        // A node that refuses the version that it keeps returning does not serve.
        Completion::Fail(match &refused[..] {
            [.., before, last] if before == last => {
                format!("the version {last} was refused, although a read returned it again")
            }
            _ => Declined("concurrent writes changed the version").to_string(),
        })
    }

    /// Reads the key and sends the change. Returns `None` if its version was refused.
    async fn attempt(&mut self, request: &Request) -> Option<Completion> {
        let name = name_in_table(request);
        let compares = matches!(name, "cas" | "create");

        // A value that is not compared with a number can be any text.
        let key = request.key().unwrap_or_default().to_owned();
        let read = match compares && !matches!(request, Request::Text { .. }) {
            true => Request::Read { key },
            false => Request::Text { key, access: TextAccess::Read },
        };
        let found = match self.step(&read).await {
            Completion::Ok(found) => found,
            unsuccessful => return Some(unsuccessful),
        };

        let version = self.version_in_response(&read);
        let is_absent = found.is_null() || found == "" && version.as_ref().is_none_or(Value::is_null);
        if let Some(completion) = self.decided_by_read(request, found, is_absent) {
            return Some(completion);
        }

        // An absent key has no ETag, so its first write is another request.
        let can_create = self.table.http_call("create").is_some_and(|create| !create.needs_version());
        let create = creation(request).filter(|_| is_absent && can_create);
        let change = create.as_ref().unwrap_or(request);

        match self.version_for(change, version, is_absent) {
            Ok(version) => self.version = Some(version),
            Err(why) => return Some(Completion::Fail(format!("not sent: {why}"))),
        }
        Some(match self.step(change).await {
            Completion::Ok(Value::Bool(false)) => return None,
            Completion::Ok(Value::Bool(true) | Value::Null) => {
                Completion::Ok(if compares { true.into() } else { Value::Null })
            }
            // A previous text of `create`, which may be an empty one or none.
            Completion::Ok(_) => Completion::Info("the key may have existed before `create`".to_owned()),
            unsuccessful => unsuccessful,
        })
    }

    /// The completion of a request that has nothing to change after this read.
    fn decided_by_read(&self, request: &Request, found: Value, is_absent: bool) -> Option<Completion> {
        if let Request::Text { access: TextAccess::Cas { expected, .. }, .. } = request {
            let text = found.get(UNTERMINATED).unwrap_or(&found).as_str();

            // The caller verifies the bytes of another value.
            return match expected {
                Some(expected) => (text != Some(expected.as_str())).then_some(Completion::Ok(found)),
                None if is_absent => None,
                None if text == Some("") => {
                    Some(Completion::Fail(Declined("the key is empty or absent").to_string()))
                }
                None => Some(Completion::Ok(found)),
            };
        }

        let (function, _, values) = self.table.call(request)?;
        let expected = values.argument("expected").and_then(integer);
        match function.name {
            "cas" if expected != Some(found) => Some(Completion::Ok(false.into())),
            "create" if !is_absent => Some(Completion::Ok(false.into())),
            "delete" if is_absent => Some(Completion::Ok(Value::Null)),
            _ => None,
        }
    }

    async fn step(&mut self, request: &Request) -> Completion {
        self.step = Some(request.clone());
        self.send(request).await
    }

    fn version_in_response(&self, read: &Request) -> Option<Value> {
        let (_, call, values) = self.call(read)?;
        call.version.as_ref()?.find(self.answer.as_ref()?, &values)
    }

    /// The version to send, given the one that was read.
    fn version_for(&self, change: &Request, read: Option<Value>, is_absent: bool) -> Result<String, String> {
        let version = match read {
            None if !is_absent => return Err("the response to `read` has no version".to_owned()),
            None | Some(Value::Null) => {
                self.table.absent_version.as_deref().unwrap_or(ABSENT_VERSION).to_owned()
            }
            Some(version) => as_text(&version),
        };

        let counts = self.table.http_call(name_in_table(change)).is_some_and(HttpCall::needs_next_version);
        if counts && next(&version).is_none() {
            return Err(format!("{{{NEXT_VERSION}}} needs an integer, but the version is `{version}`"));
        }
        Ok(version)
    }
}

/// A write as the creation of its key.
fn creation(request: &Request) -> Option<Request> {
    match request.clone() {
        Request::Write { key, value } => Some(Request::Create { key, value }),
        Request::Text { key, access: TextAccess::Write(new) } => {
            Some(Request::Text { key, access: TextAccess::Cas { expected: None, new } })
        }
        _ => None,
    }
}

/// The values of the placeholders for a version.
pub(super) fn arguments(version: &str) -> impl Iterator<Item = (&'static str, Value)> {
    [(VERSION, version.into())].into_iter().chain(next(version).map(|next| (NEXT_VERSION, next.into())))
}

fn next(version: &str) -> Option<String> {
    Some(version.parse::<i128>().ok()?.checked_add(1)?.to_string())
}
