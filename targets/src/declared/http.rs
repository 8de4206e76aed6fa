//! The table `[client.http]`: one HTTP request per function.
//!
//! A request is sent at most once; a redirect is not followed, because that would send the operation again. What the table does
//! not say about an answer is decided by [`workloads::outcome`].

mod hint;
mod patterns;
mod place;
mod request;
mod response;
mod versions;

use std::time::Duration;

use serde::Deserialize;
use workloads::outcome::completion;
use workloads::{Client, Completion, Request, Transcript};

pub(super) use self::hint::LeaderHint;
use self::patterns::Answers;
use self::place::Place;
use self::request::RequestLine;
pub(super) use self::request::{CommonHeaders, Headers};
use self::response::Response;
use self::versions::VersionPlace;
use super::{Call, Function, Returns, Table, Values, name_in_table};
use crate::access::{Destination, HttpServer};
use crate::http::{self, Answer};
use crate::template::Template;

pub(super) struct HttpClient {
    server: HttpServer,
    table: Table,
    /// That to the last request.
    answer: Option<Answer>,
    timeout: Duration,
    /// The last request of an operation that has several.
    step: Option<Request>,
    /// The one that the last operation has read.
    version: Option<String>,
}

impl HttpClient {
    pub(super) fn new(table: Table, node: &Destination, timeout: Duration) -> Self {
        Self { server: node.http(timeout), table, answer: None, timeout, step: None, version: None }
    }

    /// How a request is sent, with the version that was read for it.
    fn call(&self, request: &Request) -> Option<(Function, &HttpCall, Values<'_>)> {
        let (function, Call::Http(call), mut values) = self.table.call(request)? else { return None };
        values.arguments.extend(self.version.iter().flat_map(|version| versions::arguments(version)));
        Some((function, call, values))
    }

    /// Sends one request.
    async fn send(&mut self, request: &Request) -> Completion {
        self.answer = None;
        let (function, call, values) = self.call(request).expect("invariant: the feature is offered");
        let filled = match call.filled(&self.table.headers, &values) {
            Ok(filled) => filled,
            Err(reason) => return reason.into(),
        };

        let answer = match http::exchange(filled.build(&self.server)).await {
            Ok(answer) => answer,
            Err(exchange) => return completion(request.is_read(), exchange),
        };
        let completion =
            Response { table: &self.table, call, function, values, answer: &answer }.completion();
        self.answer = Some(answer);
        completion
    }
}

impl Client for HttpClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> workloads::client::Pending<'a> {
        Box::pin(async move {
            self.step = None;
            self.version = None;

            let is_versioned =
                self.table.entry(name_in_table(request)).is_some_and(|entry| entry.call.needs_version());
            if is_versioned { self.change_by_version(request).await } else { self.send(request).await }
        })
    }

    fn transcript(&self, request: &Request) -> Transcript {
        let mut transcript = Transcript::default();
        if let Some((_, call, values)) = self.call(self.step.as_ref().unwrap_or(request)) {
            transcript.sent = call.text(&self.table.headers, &values);
        }
        if let Some(Answer { status, body, .. }) = &self.answer {
            let text = format!("{status} {}", String::from_utf8_lossy(body).trim());
            text.trim_end().clone_into(&mut transcript.received);
        }
        transcript
    }

    fn explanation(&self, request: &Request) -> Option<String> {
        let (function, call, values) = self.call(self.step.as_ref().unwrap_or(request))?;
        let answer = self.answer.as_ref()?;
        Some(Response { table: &self.table, call, function, values, answer }.explanation())
    }

    fn leader_hint(&self) -> Option<String> {
        self.table.leader_hint.as_ref()?.find(self.answer.as_ref()?)
    }
}

/// The request of one function, and what its answers mean.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { send = \"GET /kv/{key}\" }")]
pub(crate) struct HttpCall {
    send: RequestLine,
    body: Option<Template>,
    /// They replace those of the table with the same names.
    #[serde(default)]
    pub(super) headers: Headers,
    /// `None` for the usual statuses of success.
    ok: Option<Answers>,
    #[serde(default)]
    fail: Answers,
    #[serde(default)]
    info: Answers,
    /// Where the answer has the value, or the elements.
    value: Option<Place>,
    /// The answers that mean an absent key, or an empty queue.
    #[serde(default)]
    absent: Answers,
    /// The answers of a compare-and-set that did not match.
    #[serde(default)]
    mismatch: Answers,
    /// Where the answer of a compare-and-set has the value that it found.
    previous: Option<Place>,
    /// Where the answer of a read has the version of the key.
    version: Option<VersionPlace>,
}

impl HttpCall {
    pub(super) fn lacks_absent(&self) -> bool {
        self.absent.is_empty()
    }

    /// Checks the meanings of answers, for a request of this function.
    pub(super) fn check(&self, function: Function) -> Result<(), String> {
        let Function { name, returns, .. } = function;
        let may_be_absent = matches!(returns, Returns::Integer | Returns::Anything) || name == "delete";
        let may_mismatch = matches!(returns, Returns::Condition | Returns::Anything) || self.needs_version();
        let compares = matches!(name, "cas" | "create");
        let misplaced = [
            ("previous", self.previous.is_some() && !compares),
            ("version", self.version.is_some() && name != "read"),
            ("value", self.value.is_some() && matches!(returns, Returns::Nothing | Returns::Condition)),
            ("absent", !self.absent.is_empty() && !may_be_absent),
            ("mismatch", !self.mismatch.is_empty() && !may_mismatch),
        ];
        if let Some((key, _)) = misplaced.iter().find(|(_, misplaced)| *misplaced) {
            return Err(format!("`{key}` has no meaning in `{name}`"));
        }
        if self.needs_version() && self.mismatch.is_empty() {
            return Err(format!(
                "`{name}` needs `mismatch`: the response when the key has another version, such as 409 or 412"
            ));
        }
        if returns == Returns::Condition && self.mismatch.is_empty() && self.previous.is_none() {
            let other = if compares { "; or `previous`: where the response has the old value" } else { "" };
            return Err(format!(
                "`{name}` needs `mismatch`: the response when the key has another value, such as 409{other}"
            ));
        }
        let statuses = || self.answers().flat_map(|(_, answers)| &answers.statuses);
        match statuses().filter(|status| statuses().filter(|other| other == status).count() > 1).min() {
            Some(twice) => Err(format!("the status {twice} has two meanings in `{name}`")),
            None => Ok(()),
        }
    }

    /// The texts of its request.
    pub(super) fn templates(&self) -> impl Iterator<Item = &Template> {
        [&self.send.path].into_iter().chain(&self.body).chain(self.headers.templates())
    }

    /// The texts that select its result.
    pub(super) fn value_templates(&self) -> impl Iterator<Item = &Template> {
        self.value.iter().flat_map(Place::templates)
    }

    /// All texts about its responses.
    pub(super) fn response_templates(&self) -> impl Iterator<Item = &Template> {
        let patterns = self.answers().flat_map(|(_, answers)| &answers.texts);
        let places = self.previous.iter().chain(self.version.as_ref().and_then(VersionPlace::in_body));
        patterns.chain(self.value_templates()).chain(places.flat_map(Place::templates))
    }
}

#[cfg(test)]
mod tests;
