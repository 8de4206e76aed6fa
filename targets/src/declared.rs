//! Clients that need no code: the tables `[client.http]` and `[client.redis]` of a system's file.
//!
//! Each function of a client (`read`, `write`, or one that a user has defined) is one request, with placeholders such as `{key}`,
//! `{value.base64}`, `{env.TOKEN}` and `{value.level}`. Operations that need several requests need a client program.
//!
//! What is wrong with a request is found while the file is read, so that the message has its line. Which functions the workloads of the
//! user have is known only later, so misspelled ones are not found here.

mod http;
mod redis;
mod resp;

use std::fmt;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::de::{DeserializeSeed, Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use toml::Spanned;
use workloads::own::interned;
use workloads::{Client, Feature, Request};

use self::http::{Headers, HttpCall, HttpClient};
use self::redis::{Command, RedisClient};
use crate::sized;
use crate::template::{RUN, Secrets, Template, missing, own_value, variable};

/// The suffix of placeholders whose value is encoded.
const IN_BASE64: &str = ".base64";

/// The protocol of a table. It reads the table, as a seed of serde.
#[derive(Debug, Clone, Copy, Default)]
pub enum Protocol {
    /// `[client.http]`.
    #[default]
    Http,
    /// `[client.redis]`.
    Redis,
}

/// The table of a client: its settings, and a request for each function.
#[derive(Debug, Clone, Default)]
pub struct Table {
    protocol: Protocol,
    /// Whether registers hold texts of up to 4 KiB instead of integers.
    texts: bool,
    /// HTTP: the headers of all requests.
    headers: Headers,
    /// Redis: commands that are sent first on every connection.
    setup: Vec<Command>,
    /// Redis: beginnings of further errors that mean that the command was not executed.
    fail: Vec<String>,
    pub(crate) entries: Vec<Entry>,
    /// The values that are the same for all requests.
    pub(crate) constants: Secrets,
}

/// What a table says about one function.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) function: Function,
    pub(crate) call: Call,
    /// Its place in the file.
    pub(crate) place: Range<usize>,
}

/// The request of a function.
#[derive(Debug, Clone)]
pub(crate) enum Call {
    Http(Box<HttpCall>),
    Redis(Command),
}

impl Call {
    /// The names of its placeholders.
    pub(crate) fn names(&self) -> Vec<&str> {
        match self {
            Self::Http(call) => call.templates().flat_map(names).collect(),
            Self::Redis(command) => command.0.iter().flat_map(names).collect(),
        }
    }

    /// Those whose values belong to a request.
    pub(crate) fn arguments(&self) -> Vec<&str> {
        self.names().into_iter().filter(|name| !is_constant(name)).collect()
    }
}

impl Table {
    /// The features that its functions make up.
    pub fn features(&self) -> Vec<Feature> {
        let has_all = |needed: &[Function]| needed.iter().all(|needed| self.entry(*needed).is_some());
        FEATURES.iter().filter(|(_, needed)| has_all(needed)).map(|(feature, _)| *feature).collect()
    }

    /// Looks up what is the same for all requests: `env.NAME`, `value.NAME` and `run`.
    ///
    /// # Errors
    /// When one is missing, or cannot be sent in a header.
    pub fn set_variables(&mut self, environment: &dyn Fn(&str) -> Option<String>) -> Result<(), String> {
        let settings = self.headers.0.values().chain(self.setup.iter().flat_map(|command| &command.0));
        let used = settings.flat_map(names).chain(self.entries.iter().flat_map(|entry| entry.call.names()));
        for name in used.filter(|name| is_constant(name)) {
            let value = environment(name).ok_or_else(|| missing(name))?;
            self.constants.0.insert(name.to_owned(), value);
        }
        self.headers.map(&self.constants).map(drop)
    }

    /// The client of a process, which sends its requests to one address. It does not connect yet.
    pub fn client(&self, address: SocketAddr, timeout: Duration) -> Box<dyn Client> {
        match self.protocol {
            Protocol::Http => Box::new(HttpClient::new(self.clone(), address, timeout)),
            Protocol::Redis => Box::new(RedisClient::new(self.clone(), address, timeout)),
        }
    }

    pub(crate) fn entry(&self, function: Function) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.function == function)
    }

    /// How a request of a workload is sent; `None` if the table has no function for it.
    fn call(&self, request: &Request) -> Option<(Function, &Call, Values<'_>)> {
        let (function, arguments) = Function::of(request, self.texts)?;
        Some((function, &self.entry(function)?.call, Values { constants: &self.constants, arguments }))
    }
}

impl<'de> DeserializeSeed<'de> for Protocol {
    type Value = Table;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Table, D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Protocol {
    type Value = Table;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table with a request for each function")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut keys: A) -> Result<Table, A::Error> {
        let mut table = Table { protocol: self, ..Table::default() };
        while let Some(key) = keys.next_key::<Spanned<String>>()? {
            match (self, key.get_ref().as_str()) {
                (_, "texts") => table.texts = keys.next_value()?,
                (Self::Http, "headers") => table.headers = keys.next_value()?,
                (Self::Redis, "setup") => table.setup = keys.next_value()?,
                (Self::Redis, "fail") => table.fail = keys.next_value()?,
                (_, name) => {
                    let function = Function::named(name);
                    let call = keys.next_value_seed(CallOf(self, function))?;
                    table.entries.push(Entry { function, call, place: key.span() });
                }
            }
        }
        Ok(table)
    }
}

/// Reads and checks the request of a function.
struct CallOf(Protocol, Function);

impl<'de> DeserializeSeed<'de> for CallOf {
    type Value = Call;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Call, D::Error> {
        let Self(protocol, function) = self;
        let call = match protocol {
            Protocol::Http => Call::Http(Box::deserialize(from)?),
            Protocol::Redis => Call::Redis(Command::deserialize(from)?),
        };
        function.check(&call.arguments()).map_err(D::Error::custom)?;
        if let Call::Http(call) = &call {
            call.check(function).map_err(D::Error::custom)?;
        }
        Ok(call)
    }
}

/// The values of one request.
struct Values<'a> {
    constants: &'a Secrets,
    arguments: Vec<(&'static str, String)>,
}

impl Values<'_> {
    /// A text with these values, which pass through `escape`.
    fn fill(&self, template: &Template, escape: fn(&str) -> String) -> String {
        template.fill(|placeholder| {
            let name = without_suffix(placeholder);
            let argument = || self.arguments.iter().find(|(known, _)| *known == name).map(|(_, value)| value);
            let value = self.constants.0.get(name).or_else(argument)?;
            Some(if name == placeholder { escape(value) } else { escape(&BASE64.encode(value)) })
        })
    }
}

/// The names of the placeholders in a text, without their suffix.
fn names(template: &Template) -> impl Iterator<Item = &str> {
    template.names().map(without_suffix)
}

fn without_suffix(placeholder: &str) -> &str {
    placeholder.strip_suffix(IN_BASE64).unwrap_or(placeholder)
}

fn is_constant(name: &str) -> bool {
    name == RUN || variable(name).or(own_value(name)).is_some()
}

/// A function of a client. [`Function::of`] says which request of a workload calls which one, and what its placeholders stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Function {
    Read,
    Write,
    Cas,
    /// Deletes a key, if it exists.
    Delete,
    /// Writes an absent key.
    Create,
    Add,
    /// Reads the whole set.
    Elements,
    Enqueue,
    Dequeue,
    Grant,
    Renew,
    /// One that a user has defined.
    Own(&'static str),
}

/// The placeholders of functions that users define.
const OF_OWN: &[&str] = &["key", "value"];

/// The functions with their keys in the table, and the placeholders that their requests must have. Without `{key}`, for example, all
/// keys would be one register.
const FUNCTIONS: [(Function, &str, &[&str]); 11] = [
    (Function::Read, "read", &["key"]),
    (Function::Write, "write", &["key", "value"]),
    (Function::Cas, "cas", &["key", "expected", "new"]),
    (Function::Delete, "delete", &["key"]),
    (Function::Create, "create", &["key", "value"]),
    (Function::Add, "add", &["value"]),
    (Function::Elements, "elements", &[]),
    (Function::Enqueue, "enqueue", &["key", "value"]),
    (Function::Dequeue, "dequeue", &["key"]),
    (Function::Grant, "grant-lease", &["key", "seconds"]),
    (Function::Renew, "renew-lease", &["key", "seconds"]),
];

/// The functions that a table needs for a feature.
const FEATURES: [(Feature, &[Function]); 7] = [
    (Feature::Registers, &[Function::Read, Function::Write]),
    (Feature::CompareAndSet, &[Function::Cas]),
    (Feature::Deletes, &[Function::Delete]),
    (Feature::Creates, &[Function::Create]),
    (Feature::Set, &[Function::Add, Function::Elements]),
    (Feature::Queues, &[Function::Enqueue, Function::Dequeue]),
    (Feature::Leases, &[Function::Grant, Function::Renew]),
];

impl Function {
    /// The names of those that are no user's.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        FUNCTIONS.iter().map(|(_, name, _)| *name)
    }

    /// The function with this key in the table.
    pub(crate) fn named(name: &str) -> Self {
        let known = FUNCTIONS.iter().find(|(_, known, _)| *known == name);
        known.map_or_else(|| Self::Own(interned(name)), |(function, ..)| *function)
    }

    /// The function that answers a request, and the values of its placeholders; `None` for requests that no function answers.
    /// `texts` makes the values of registers texts of different lengths.
    fn of(request: &Request, texts: bool) -> Option<(Self, Vec<(&'static str, String)>)> {
        let register = |value: &i64| if texts { sized::text(*value) } else { value.to_string() };
        let (function, mut arguments) = match request {
            Request::Read { .. } => (Self::Read, vec![]),
            Request::Write { value, .. } => (Self::Write, vec![("value", register(value))]),
            Request::Cas { expected, new, .. } => {
                (Self::Cas, vec![("expected", register(expected)), ("new", register(new))])
            }
            Request::Delete { .. } => (Self::Delete, vec![]),
            Request::Create { value, .. } => (Self::Create, vec![("value", register(value))]),
            Request::Add { element } => (Self::Add, vec![("value", element.to_string())]),
            Request::ReadAll => (Self::Elements, vec![]),
            Request::Enqueue { value, .. } => (Self::Enqueue, vec![("value", value.to_string())]),
            Request::Dequeue { .. } => (Self::Dequeue, vec![]),
            Request::Grant { seconds, .. } => (Self::Grant, vec![("seconds", seconds.to_string())]),
            Request::Renew { seconds, .. } => (Self::Renew, vec![("seconds", seconds.to_string())]),
            Request::Own { function, value, .. } => {
                let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                let mut arguments = vec![("value", text(value)), ("seconds", text(value))];
                // A pair is also the argument of a compare-and-set.
                if let Some([expected, new]) = value.as_array().map(Vec::as_slice) {
                    arguments.extend([("expected", text(expected)), ("new", text(new))]);
                }
                (Self::named(function), arguments)
            }
            _ => return None,
        };
        arguments.extend(request.key().map(|key| ("key", key.to_owned())));
        Some((function, arguments))
    }

    /// The key in the table.
    pub(crate) fn name(self) -> &'static str {
        self.described().0
    }

    fn described(self) -> (&'static str, &'static [&'static str]) {
        if let Self::Own(name) = self {
            return (name, OF_OWN);
        }
        let row = FUNCTIONS.iter().find(|(function, ..)| *function == self);
        row.map(|(_, name, placeholders)| (*name, *placeholders)).expect("invariant: it has all functions")
    }

    /// Whether it has no effect.
    fn is_read(self) -> bool {
        matches!(self, Self::Read | Self::Elements)
    }

    /// Whether its answer can have a value, or the elements.
    fn has_value(self) -> bool {
        self.is_read() || matches!(self, Self::Dequeue | Self::Own(_))
    }

    /// Whether its answer says if the condition held.
    fn is_conditional(self) -> bool {
        matches!(self, Self::Cas | Self::Create | Self::Renew)
    }

    /// Checks that a request uses all placeholders of the function, and no others. Those of a user's function depend on its
    /// workload.
    fn check(self, used: &[&str]) -> Result<(), String> {
        let (name, needed) = self.described();
        if let Some(unknown) = used.iter().find(|used| !needed.contains(used)) {
            let known: String = needed.iter().map(|name| format!("{{{name}}}, ")).collect();
            return Err(format!(
                "unknown placeholder {{{unknown}}}; `{name}` has {known}{{env.NAME}}, {{value.NAME}}, {{run}}, and {{{{{unknown}}}}} is the literal text"
            ));
        }
        // Many systems remember the time to live.
        let is_optional = |placeholder: &str| self == Self::Renew && placeholder == "seconds";
        match needed.iter().find(|needed| !used.contains(needed) && !is_optional(needed)) {
            Some(missing) if !matches!(self, Self::Own(_)) => {
                Err(format!("`{name}` must contain the placeholder {{{missing}}}"))
            }
            _ => Ok(()),
        }
    }
}
