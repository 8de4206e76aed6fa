//! The table `[client.http]`: one HTTP request per function.
//!
//! A request is sent at most once; a redirect is not followed, because that would send the operation again. What the table does
//! not say about an answer is decided by [`workloads::outcome`].

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use history::canonical::with_long_integers_as_text;
use percent_encoding::utf8_percent_encode;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, TRANSFER_ENCODING};
use reqwest::{Method, RequestBuilder};
use serde::de::{Error, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use workloads::outcome::{Exchange, completion};
use workloads::{Client, Completion, Request, Transcript};

use super::{AmbiguousResponses, Call, Function, Returns, Table, Values, is_constant, names};
use crate::http::{self, Answer, RESERVED, unreadable};
use crate::sized;
use crate::template::{Secrets, Template};

/// The headers of all requests.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, Template>")]
pub(super) struct Headers(pub(super) BTreeMap<String, Template>);

impl TryFrom<BTreeMap<String, Template>> for Headers {
    type Error = String;

    fn try_from(headers: BTreeMap<String, Template>) -> Result<Self, String> {
        if let Some(name) = headers.values().flat_map(names).find(|name| !is_constant(name)) {
            return Err(format!(
                "unknown placeholder {{{name}}}: headers have only {{env.NAME}}, {{value.NAME}} and {{run}}"
            ));
        }
        let headers = Self(headers);
        headers.map(&Secrets::default()).map(|_| headers)
    }
}

impl Headers {
    pub(super) fn map(&self, constants: &Secrets) -> Result<HeaderMap, String> {
        let values = Values { constants, arguments: Vec::new() };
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

pub(super) struct HttpClient {
    http: reqwest::Client,
    address: SocketAddr,
    headers: HeaderMap,
    table: Table,
    /// That to the last request.
    answer: Option<Answer>,
}

impl HttpClient {
    pub(super) fn new(table: Table, address: SocketAddr, timeout: Duration) -> Self {
        let headers = table.headers.map(&table.constants).expect("invariant: they were checked");
        Self { http: http::client(timeout), address, headers, table, answer: None }
    }
}

impl Client for HttpClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> workloads::client::Pending<'a> {
        Box::pin(async move {
            let Some((function, Call::Http(call), values)) = self.table.call(request) else {
                unreachable!("invariant: the feature is offered")
            };
            let sent = call.build(&self.http, self.address, &values).headers(self.headers.clone());
            self.answer = None;
            match http::exchange(sent).await {
                Ok(answer) => call.completion(function, self.answer.insert(answer), &self.table.ambiguous),
                Err(exchange) => completion(request.is_read(), exchange),
            }
        })
    }

    fn transcript(&self, request: &Request) -> Transcript {
        let mut transcript = Transcript::default();
        if let Some((_, Call::Http(call), values)) = self.table.call(request) {
            transcript.sent = call.text(&values);
        }
        if let Some(Answer { status, body, .. }) = &self.answer {
            let text = format!("{status} {}", String::from_utf8_lossy(body).trim());
            text.trim_end().clone_into(&mut transcript.received);
        }
        transcript
    }
}

/// The statuses of success unless the table names others. 202 is none of them: the operation may not have taken effect yet.
const SUCCESS: [u16; 3] = [200, 201, 204];
/// Statuses of a request that was not served: redirects, timeouts, the wrong node, overload. The body of such
/// a response may have the fields of a result with their default values.
const NOT_SERVED: [u16; 10] = [301, 302, 307, 308, 408, 421, 429, 502, 503, 504];

/// The request of one function, and what its answers mean.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct HttpCall {
    send: RequestLine,
    body: Option<Template>,
    /// `None` for [`SUCCESS`].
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
}

/// A method and a path.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
struct RequestLine {
    method: Method,
    path: Template,
}

impl TryFrom<String> for RequestLine {
    type Error = String;

    fn try_from(line: String) -> Result<Self, String> {
        let parts = line.split_once(' ').filter(|(method, path)| {
            method.bytes().all(|byte| byte.is_ascii_uppercase())
                && path.starts_with('/')
                && !path.contains(|char: char| char.is_whitespace() || char == '#')
        });
        let request = parts.and_then(|(method, path)| {
            Some(Self { method: method.parse().ok()?, path: Template::from(path.to_owned()) })
        });
        request.ok_or_else(|| format!("`{line}` is not a method and a path, such as `GET /kv/{{key}}`"))
    }
}

/// What the table says about an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
enum Meaning {
    /// The key is absent, or the queue is empty.
    #[display("`absent`")]
    Absent,
    /// The condition did not hold.
    #[display("`mismatch`")]
    Mismatch,
    #[display("`fail`")]
    Fail,
    #[display("`info`")]
    Info,
    #[display("`ok`")]
    Ok,
    #[display("an error status")]
    Unlisted,
}

impl Meaning {
    fn is_result(self) -> bool {
        matches!(self, Self::Absent | Self::Mismatch | Self::Ok)
    }
}

impl HttpCall {
    /// Checks the meanings of answers, for a request of this function.
    pub(super) fn check(&self, function: Function) -> Result<(), String> {
        let Function { name, returns, .. } = function;
        let may_be_absent = matches!(returns, Returns::Integer | Returns::Anything) || name == "delete";
        let may_mismatch = matches!(returns, Returns::Condition | Returns::Anything);
        let misplaced = [
            ("value", self.value.is_some() && matches!(returns, Returns::Nothing | Returns::Condition)),
            ("absent", !self.absent.is_empty() && !may_be_absent),
            ("mismatch", !self.mismatch.is_empty() && !may_mismatch),
        ];
        if let Some((key, _)) = misplaced.iter().find(|(_, misplaced)| *misplaced) {
            return Err(format!("`{key}` has no meaning in `{name}`"));
        }
        if returns == Returns::Condition && self.mismatch.is_empty() {
            return Err(format!(
                "`{name}` needs `mismatch`: the answer when the key has another value, such as 409"
            ));
        }
        let statuses = || self.answers().flat_map(|(_, answers)| &answers.statuses);
        match statuses().filter(|status| statuses().filter(|other| other == status).count() > 1).min() {
            Some(twice) => Err(format!("the status {twice} has two meanings in `{name}`")),
            None => Ok(()),
        }
    }

    /// Its texts with placeholders.
    pub(super) fn templates(&self) -> impl Iterator<Item = &Template> {
        [&self.send.path].into_iter().chain(&self.body)
    }

    fn build(&self, http: &reqwest::Client, address: SocketAddr, values: &Values<'_>) -> RequestBuilder {
        let url = format!("http://{address}{}", self.path(values));
        let request = http.request(self.send.method.clone(), url);
        let Some(template) = &self.body else { return request };
        let request = request.body(values.fill(template, str::to_owned));
        let is_json = template.starts_with(&['{', '[']);
        if is_json { request.header(CONTENT_TYPE, "application/json") } else { request }
    }

    fn path(&self, values: &Values<'_>) -> String {
        values.fill(&self.send.path, |text| utf8_percent_encode(text, RESERVED).to_string())
    }

    /// The request as text, without headers.
    fn text(&self, values: &Values<'_>) -> String {
        let body = self.body.as_ref().map(|body| values.fill(body, str::to_owned)).unwrap_or_default();
        format!("{} {} {body}", self.send.method, self.path(values)).trim_end().to_owned()
    }

    /// The outcome that an answer means.
    fn completion(&self, function: Function, answer: &Answer, ambiguous: &AmbiguousResponses) -> Completion {
        let is_read = function.is_read();
        let by_text = self.meanings_of_texts(&String::from_utf8_lossy(&answer.body));

        let meaning = match self.contradiction(&by_text, answer.status) {
            Some((result, error)) => {
                ambiguous.add(function.name, format!("{result} and {error}"), &answer.text());
                // Of the results only `ok` says that something changed.
                if result == Meaning::Ok { Meaning::Info } else { error }
            }
            // A text in the body says more than a status: some servers answer 200 to everything.
            None => by_text.first().copied().unwrap_or_else(|| self.meaning_of_status(answer.status)),
        };

        match meaning {
            Meaning::Mismatch => Completion::Ok(false.into()),
            Meaning::Absent => Completion::Ok(Value::Null),
            Meaning::Info if !is_read => Completion::Info(answer.rejected().to_string()),
            Meaning::Fail | Meaning::Info => Completion::Fail(answer.rejected().to_string()),
            Meaning::Unlisted => completion(is_read, answer.rejected()),
            Meaning::Ok => {
                let observed = self.observed(function, answer).map(Completion::Ok);
                observed.unwrap_or_else(|exchange| completion(is_read, exchange))
            }
        }
    }

    /// The meanings whose texts are in a body. A text does not count where it is part of a longer one:
    /// `stored` in `not stored`.
    fn meanings_of_texts(&self, body: &str) -> Vec<Meaning> {
        let is_found = |text: &String| {
            let all = self.answers().flat_map(|(_, answers)| &answers.texts);
            let mut longer = all.filter(|other| *other != text && other.contains(text));
            body.contains(text) && longer.all(|other| body.split(other).any(|rest| rest.contains(text)))
        };
        let found = self.answers().filter(|(_, answers)| answers.texts.iter().any(is_found));
        found.map(|(meaning, _)| meaning).collect()
    }

    fn meaning_of_status(&self, status: u16) -> Meaning {
        match self.answers().find(|(_, answers)| answers.statuses.contains(&status)) {
            Some((meaning, _)) => meaning,
            None if self.ok.is_none() && SUCCESS.contains(&status) => Meaning::Ok,
            None => Meaning::Unlisted,
        }
    }

    /// A result and an error that a response means at once.
    fn contradiction(&self, by_text: &[Meaning], status: u16) -> Option<(Meaning, Meaning)> {
        let result = by_text.iter().copied().find(|meaning| meaning.is_result())?;
        let by_status = NOT_SERVED.contains(&status).then(|| self.meaning_of_status(status));
        let error = by_text.iter().copied().chain(by_status).find(|meaning| !meaning.is_result())?;
        Some((result, error))
    }

    fn answers(&self) -> impl Iterator<Item = (Meaning, &Answers)> {
        let negative = [(Meaning::Absent, &self.absent), (Meaning::Mismatch, &self.mismatch)];
        let others = [(Meaning::Fail, &self.fail), (Meaning::Info, &self.info)];
        negative.into_iter().chain(others).chain(self.ok.iter().map(|ok| (Meaning::Ok, ok)))
    }

    /// The result in an answer that means success.
    fn observed(&self, function: Function, answer: &Answer) -> Result<Value, Exchange> {
        let place = || self.value.clone().unwrap_or_default();
        let found = match function.returns {
            Returns::Nothing => return Ok(Value::Null),
            Returns::Condition => return Ok(true.into()),
            Returns::Anything if self.value.is_none() => {
                return Ok(if self.mismatch.is_empty() { Value::Null } else { true.into() });
            }
            _ if answer.body.is_empty() && !has_known_end(answer) => {
                return Err(Exchange::CutOff);
            }
            Returns::Elements => place().elements(&answer.body),
            Returns::Anything => place().result(&answer.body),
            Returns::Integer => place().find(&answer.body).as_ref().and_then(integer),
        };
        found.ok_or_else(|| unreadable(&answer.body))
    }
}

/// Whether an answer that was cut off would have been noticed. Without a length, the end of the connection ends the body.
fn has_known_end(answer: &Answer) -> bool {
    answer.status == 204
        || [CONTENT_LENGTH, TRANSFER_ENCODING].iter().any(|name| answer.headers.contains_key(name))
}

/// Where an answer has its value: `body`, or a JSON pointer such as `/data/value`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "String")]
struct Place {
    /// `None` for the whole body.
    pointer: Option<String>,
    /// The place within each item of a list, after `/*`.
    item: String,
    /// Whether a missing place means an absent key. Written as `?` at the end.
    is_optional: bool,
}

impl TryFrom<String> for Place {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text == "body" {
            return Ok(Self::default());
        }
        if !text.starts_with('/') {
            return Err(format!(
                "`{text}` is neither `body` nor a place in a JSON answer, such as `/data/value`"
            ));
        }
        let (path, is_optional) = text.strip_suffix('?').map_or((text.as_str(), false), |path| (path, true));
        let (pointer, item) = path.split_once("/*").unwrap_or((path, ""));
        Ok(Self { pointer: Some(pointer.to_owned()), item: item.to_owned(), is_optional })
    }
}

impl Place {
    /// The elements of a set; `None` if they are not integers.
    fn elements(&self, body: &[u8]) -> Option<Value> {
        match self.find(body)? {
            Value::Array(items) => {
                let element = |item: &Value| integer(item.pointer(&self.item)?).filter(Value::is_i64);
                items.iter().map(element).collect()
            }
            // An empty list in Go, and an empty answer.
            Value::Null => Some(Value::Array(Vec::new())),
            Value::String(text) if text.is_empty() => Some(Value::Array(Vec::new())),
            _ => None,
        }
    }

    /// The result of a user's function.
    fn result(&self, body: &[u8]) -> Option<Value> {
        match self.find(body)? {
            Value::Array(items) => items.iter().map(|item| item.pointer(&self.item).cloned()).collect(),
            other => Some(other),
        }
    }

    /// What is there: any JSON, or a text.
    fn find(&self, body: &[u8]) -> Option<Value> {
        let text = std::str::from_utf8(body).ok()?.trim();
        let json = serde_json::from_str::<Value>(&with_long_integers_as_text(text));
        let Some(pointer) = &self.pointer else {
            return Some(json.unwrap_or_else(|_| text.into()));
        };
        if text.is_empty() {
            return Some(Value::Null);
        }
        let json = json.ok()?;
        json.pointer(pointer).cloned().or(self.is_optional.then_some(Value::Null))
    }
}

/// An integer, also as a text and in base64. Base64 of digits begins with a letter, so that no text has two meanings.
fn integer(value: &Value) -> Option<Value> {
    match value {
        Value::Null => Some(Value::Null),
        Value::Number(_) => value.as_i64().map(Value::from),
        Value::String(text) if text.is_empty() => Some(Value::Null),
        Value::String(text) => {
            let decoded = || sized::number(&String::from_utf8(BASE64.decode(text).ok()?).ok()?);
            sized::number(text).or_else(decoded).map(Value::from)
        }
        _ => None,
    }
}

/// Answers that a table names by their status, or by a text in their body. In the file one of them, or a list.
#[derive(Debug, Clone, Default)]
struct Answers {
    statuses: Vec<u16>,
    texts: Vec<String>,
}

impl Answers {
    fn is_empty(&self) -> bool {
        self.statuses.is_empty() && self.texts.is_empty()
    }
}

impl<'de> Deserialize<'de> for Answers {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(AnswersVisitor)
    }
}

struct AnswersVisitor;

impl<'de> Visitor<'de> for AnswersVisitor {
    type Value = Answers;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a status such as 404, a text in the answer such as \"not found\", or a list of them")
    }

    fn visit_i64<E: Error>(self, status: i64) -> Result<Answers, E> {
        let known = u16::try_from(status).ok().filter(|status| (200..600).contains(status));
        let status = known.ok_or_else(|| E::invalid_value(Unexpected::Signed(status), &self))?;
        Ok(Answers { statuses: vec![status], texts: Vec::new() })
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Answers, E> {
        // `404` as a text would also be found in the value 1404.
        if text.is_empty() || text.parse::<i64>().is_ok() {
            return Err(E::invalid_value(Unexpected::Str(text), &self));
        }
        Ok(Answers { statuses: Vec::new(), texts: vec![text.to_owned()] })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Answers, A::Error> {
        let mut all = Answers::default();
        while let Some(more) = list.next_element::<Answers>()? {
            all.statuses.extend(more.statuses);
            all.texts.extend(more.texts);
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests;
