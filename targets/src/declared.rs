//! Clients that need no code: the tables `[client.http]` and `[client.redis]` of a system's file.
//!
//! Each function of a client (`read`, `write`, or one that a user has defined) is one request, with placeholders such as `{key}`,
//! `{value.base64}`, `{env.TOKEN}` and `{value.level}`. Operations that need several requests need a client program.
//!
//! What is wrong with a request is found while the file is read, so that the message has its line. Which functions the workloads of the
//! user have is known only later, so misspelled ones are not found here.

mod function;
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
use toml::Spanned;
use workloads::{Client, Feature, Request};

use self::function::FEATURES;
use self::http::{Headers, HttpCall, HttpClient};
use self::redis::{Command, RedisClient};
use crate::template::{RUN, Secrets, Template, missing, own_value, variable};

pub(crate) use self::function::Function;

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
