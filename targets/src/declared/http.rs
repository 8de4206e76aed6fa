//! The table `[client.http]`: one HTTP request per function.
//!
//! A request is sent at most once; a redirect is not followed, because that would send the operation again. What the table does
//! not say about an answer is decided by [`workloads::outcome`].

mod hint;
mod patterns;
mod place;
mod refusal;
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
    /// Whether nothing but its status has made that answer a success.
    is_ok_by_status: bool,
    timeout: Duration,
    /// The last request of an operation that has several.
    step: Option<Request>,
    /// The one that the last operation has read.
    version: Option<String>,
}

impl HttpClient {
    pub(super) fn new(table: Table, node: &Destination, timeout: Duration) -> Self {
        Self {
            server: node.http_of_one_client(timeout),
            table,
            answer: None,
            is_ok_by_status: false,
            timeout,
            step: None,
            version: None,
        }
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
        let (completion, is_ok_by_status) =
            Response { table: &self.table, call, function, values, answer: &answer }.outcome();
        self.is_ok_by_status = is_ok_by_status;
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

    fn response(&self) -> Option<(u16, &[u8])> {
        self.answer.as_ref().filter(|_| self.is_ok_by_status).map(|answer| (answer.status, &answer.body[..]))
    }

    fn leader_hint(&self) -> Option<String> {
        self.table.leader_hint.as_ref()?.find(self.answer.as_ref()?)
    }
}

/// The request of one function, and what its responses mean. *Responses* are a status such as `404`, a string in the
/// body such as `"not found"`, or a list of both. Strings are compared first, and can contain the placeholders of the
/// function.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { send = \"GET /kv/{key}\" }")]
pub(crate) struct HttpCall {
    /// The method and the path, such as `GET /kv/{key}`. The request is sent once, and a redirect is not followed.
    send: RequestLine,
    /// The body. If it begins with `{` or `[`, it is sent as `application/json`.
    body: Option<Template>,
    /// Headers of this request, such as `{ If-Match = "{version}" }`. They replace headers of the table with the same
    /// names.
    #[serde(default)]
    pub(super) headers: Headers,
    /// The responses that mean that the operation took effect. Default: `[200, 201, 204]`, unless the body reports a
    /// failure in a common form, such as a field `error` or `"success": false`.
    ok: Option<Answers>,
    /// The responses after which the operation can never take effect. If in doubt, leave a response out. Default: a
    /// status 4xx other than 408 and 499; for a read, every response that is not a result.
    #[serde(default)]
    fail: Answers,
    /// The responses after which the outcome is unknown. Default: for a change, every response that is neither a
    /// result nor `fail`.
    #[serde(default)]
    info: Answers,
    /// For `read`, `elements`, `dequeue` and your own functions: where the response contains the result. Write
    /// `body`, or a JSON pointer such as `/data/value`. With `?` at its end, a missing field means an absent key.
    /// `/items/*/id` takes a field of each item. Default: `body`; your own functions return no value.
    value: Option<Place>,
    /// For `read`, `delete`, `dequeue` and your own functions: the responses that mean that the key does not exist,
    /// or that the queue is empty.
    #[serde(default)]
    absent: Answers,
    /// For `cas`, `create`, `renew-lease` and a request with `{version}`: the responses that mean that the condition
    /// did not hold and nothing was changed. Required for these, unless `previous` is given. One of your own
    /// functions returns `false` after such a response, and otherwise `true`.
    #[serde(default)]
    mismatch: Answers,
    /// For `cas` and `create`: where the response contains the previous value, written like `value`. A `cas` has
    /// matched if that is the expected value, and a `create` if it is `null` or empty.
    previous: Option<Place>,
    /// For `read`: where the response contains the version of the key, for `{version}`. Write a JSON pointer such as
    /// `/version`, or `{ header = "ETag" }`.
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
        let may_mismatch = matches!(returns, Returns::Condition | Returns::Token | Returns::Anything)
            || self.needs_version();
        let compares = matches!(name, "cas" | "create");
        let misplaced = [
            ("previous", self.previous.is_some() && (!compares || self.needs_version())),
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
