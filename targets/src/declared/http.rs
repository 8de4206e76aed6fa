//! The table `[client.http]`: one HTTP request per function.
//!
//! A request is sent at most once; a redirect is not followed, because that would send the operation again. What the table does
//! not say about an answer is decided by [`workloads::outcome`].

mod call;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use serde::de::MapAccess;
use workloads::{Client, Feature, Request, Transcript};

use self::call::HttpCall;
use super::function::{self, Function};
use super::table::{Calls, Offered, Settings, Table};
use super::values::{self, Environment, Values};
use crate::http::{self, Answer};
use crate::template::{RUN, Secrets, Template};

/// The table `[client.http]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Table<HttpSettings, HttpCall>")]
pub struct HttpCalls {
    settings: HttpSettings,
    calls: Calls<HttpCall>,
    /// The values that are the same for all requests.
    constants: Secrets,
}

impl From<Table<HttpSettings, HttpCall>> for HttpCalls {
    fn from(table: Table<HttpSettings, HttpCall>) -> Self {
        Self { settings: table.settings, calls: table.calls, constants: Secrets::default() }
    }
}

#[derive(Debug, Clone, Default)]
struct HttpSettings {
    /// Whether registers hold texts of up to 4 KiB instead of integers.
    texts: bool,
    headers: Headers,
}

impl Settings for HttpSettings {
    const KEYS: &'static [&'static str] = &["texts", "headers"];

    fn read<'de, A: MapAccess<'de>>(&mut self, key: &str, table: &mut A) -> Result<(), A::Error> {
        match key {
            "texts" => self.texts = table.next_value()?,
            _ => self.headers = table.next_value()?,
        }
        Ok(())
    }
}

impl HttpCalls {
    /// The features that its functions make up.
    pub fn features(&self) -> Vec<Feature> {
        function::features(|function| self.calls.get(function).is_some())
    }

    /// Its functions by name.
    pub fn offered(&self) -> BTreeMap<&'static str, Offered> {
        self.calls.offered()
    }

    /// Inserts the values of `{env.NAME}` and `{value.NAME}`.
    ///
    /// # Errors
    /// When one is missing, or cannot be sent in a header.
    pub fn set_variables(&mut self, environment: Environment<'_>) -> Result<(), String> {
        let templates = self.settings.headers.0.values().chain(self.calls.templates());
        let constants = values::constants(templates, environment)?;
        self.settings.headers.map(&constants)?;
        self.constants = constants;
        Ok(())
    }

    /// Sets the name of the run.
    pub fn set_run(&mut self, run: &str) {
        self.constants.0.insert(RUN.to_owned(), run.to_owned());
    }

    /// The functions that would use data of other runs.
    pub fn shared(&self) -> impl Iterator<Item = &'static str> {
        self.calls.shared()
    }

    /// The client of a process, which sends its requests to one address. It does not connect yet.
    ///
    /// # Errors
    /// When the client cannot be created.
    pub fn client(&self, address: SocketAddr, timeout: Duration) -> Result<Box<dyn Client>, reqwest::Error> {
        let http = http::client(timeout)?;
        let headers = self.settings.headers.map(&self.constants).expect("invariant: they were checked");
        Ok(Box::new(HttpClient { http, address, headers, calls: self.clone(), answer: None }))
    }

    fn values<'a>(&'a self, arguments: &'a [(&'static str, String)]) -> Values<'a> {
        Values { constants: &self.constants, arguments }
    }
}

/// The headers of all requests.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, Template>")]
struct Headers(BTreeMap<String, Template>);

impl TryFrom<BTreeMap<String, Template>> for Headers {
    type Error = String;

    fn try_from(headers: BTreeMap<String, Template>) -> Result<Self, String> {
        if let Some(name) = headers.values().flat_map(values::arguments).next() {
            return Err(format!(
                "unknown placeholder {{{name}}}: headers have only {{env.NAME}}, {{value.NAME}} and {{run}}"
            ));
        }
        let headers = Self(headers);
        headers.map(&Secrets::default()).map(|_| headers)
    }
}

impl Headers {
    fn map(&self, constants: &Secrets) -> Result<HeaderMap, String> {
        let values = Values { constants, arguments: &[] };
        let header = |(name, value): (&String, &Template)| {
            let known =
                HeaderName::try_from(name).map_err(|_| format!("`{name}` is not the name of a header"))?;
            let mut value = HeaderValue::try_from(values.fill(value, str::to_owned)).map_err(|_| {
                format!("the value of the header `{name}` has a line break or another control character")
            })?;
            value.set_sensitive(true);
            Ok((known, value))
        };
        self.0.iter().map(header).collect()
    }
}

struct HttpClient {
    http: reqwest::Client,
    address: SocketAddr,
    headers: HeaderMap,
    calls: HttpCalls,
    /// That to the last request.
    answer: Option<Answer>,
}

impl Client for HttpClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> workloads::client::Pending<'a> {
        Box::pin(async move {
            let (function, arguments) =
                Function::of(request, self.calls.settings.texts).expect("invariant: the feature is offered");
            let call = self.calls.calls.get(function).expect("invariant: the feature is offered");
            let values = self.calls.values(&arguments);
            let sent = call.build(&self.http, self.address, values).headers(self.headers.clone());
            self.answer = None;
            match http::exchange(sent).await {
                Ok(answer) => call.completion(function, self.answer.insert(answer)),
                Err(exchange) => workloads::outcome::completion(request.is_read(), exchange),
            }
        })
    }

    fn transcript(&self, request: &Request) -> Transcript {
        let call = Function::of(request, self.calls.settings.texts).and_then(|(function, arguments)| {
            let values = self.calls.values(&arguments);
            self.calls.calls.get(function).map(|call| call.text(values))
        });
        let answer = |answer: &Answer| {
            format!("{} {}", answer.status, String::from_utf8_lossy(&answer.body).trim())
                .trim_end()
                .to_owned()
        };
        Transcript {
            sent: call.unwrap_or_default(),
            received: self.answer.as_ref().map(answer).unwrap_or_default(),
        }
    }
}
