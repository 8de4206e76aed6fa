//! An *action*: commands or HTTP requests by which a description administers its cluster, such as a join or a
//! snapshot. They come from the test machine, bypass the faults, and are not in the history.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::slice;
use std::time::Duration;

use internal::cluster::Reply;
use internal::cluster::RequestError::Unanswered;
use internal::text::shortened;
use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, HeaderName};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::Spanned;

use super::System;
use super::file::{TextError, Words};
use super::status::run_about;
use super::template::{Template, Values};
use crate::access::HttpPool;
use crate::{Peer, Routes, http, matching};

/// How much of a response a message shows.
pub(super) const SHOWN_CHARS: usize = 200;
const METHODS: [Method; 5] = [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];
const FORMS: &str = "a request such as \"POST /join\", a command as a list of arguments, a table with `send` or \
                     `run`, or a list of such tables";

/// One step or more. The first that fails ends the action.
#[derive(Debug, Clone)]
pub(super) struct Action(Vec<Step>);

#[derive(Debug, Clone)]
struct Step {
    call: Call,
    /// A string that the response to a successful call contains.
    ok: Option<Spanned<Template>>,
    to: Option<Receiver>,
}

#[derive(Debug, Clone)]
enum Call {
    Command(Words),
    Http(HttpCall),
}

#[derive(Debug, Clone)]
struct HttpCall {
    method: Method,
    url: Spanned<Template>,
    body: Option<Spanned<Template>>,
    headers: Vec<(HeaderName, Spanned<Template>)>,
}

/// Another receiver than the node that shakedown has chosen.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Receiver {
    /// The node that the action concerns.
    Member,
}

/// The nodes of one execution of an action.
#[derive(Clone, Copy)]
pub(super) struct Parties<'a> {
    pub(super) asked: &'a Peer,
    /// The node that joins, leaves or is to lead; otherwise the one that is asked.
    pub(super) member: &'a Peer,
    /// Those of `{peers}` and `{addresses}`.
    pub(super) peers: &'a [Peer],
}

impl<'a> Parties<'a> {
    pub(super) fn new(asked: &'a Peer, member: &'a Peer) -> Self {
        Self { asked, member, peers: &[] }
    }
}

impl Action {
    /// All its strings that can have placeholders.
    pub(super) fn templates(&self) -> Vec<&[Spanned<Template>]> {
        let mut all = Vec::new();
        for step in &self.0 {
            all.push(step.ok.as_slice());
            match &step.call {
                Call::Command(words) => all.push(words),
                Call::Http(call) => {
                    all.extend([slice::from_ref(&call.url), call.body.as_slice()]);
                    all.extend(call.headers.iter().map(|(_, value)| slice::from_ref(value)));
                }
            }
        }
        all
    }

    pub(super) fn urls(&self) -> impl Iterator<Item = &Spanned<Template>> {
        self.0.iter().filter_map(|step| match &step.call {
            Call::Http(call) => Some(&call.url),
            Call::Command(_) => None,
        })
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = &Words> {
        self.0.iter().filter_map(|step| match &step.call {
            Call::Command(words) => Some(words),
            Call::Http(_) => None,
        })
    }

    /// An error at its place in the file.
    pub(super) fn mistake(&self, reason: &str) -> TextError {
        let at = self.templates().into_iter().flatten().next().map(Spanned::span);
        TextError { at, reason: reason.to_owned() }
    }

    /// The steps that go to the node concerned.
    pub(super) fn of_member(&self) -> Self {
        Self(self.0.iter().filter(|step| step.to.is_some()).cloned().collect())
    }
}

impl System {
    /// Executes an action, each step within the limit. Returns the last response.
    pub(super) async fn perform(
        &self,
        action: &Action,
        parties: Parties<'_>,
        limit: Duration,
    ) -> Reply<String> {
        let mut response = String::new();
        for step in &action.0 {
            let values = self.of_step(step, parties);
            response = match &step.call {
                Call::Command(words) => {
                    let inside = step.receiver(parties).inside.as_ref();
                    run_about(inside, words, &values, &self.here, limit).await?
                }
                Call::Http(call) => {
                    let http = HttpPool::new(self.access.connector(&Routes::default()), limit);
                    call.send(&http, step.receiver(parties), &values).await?
                }
            };

            let expected = step.ok.as_ref().map(|ok| values.fill(ok.get_ref()));
            if let Some(expected) = expected.filter(|expected| !matching::affirms(&response, expected)) {
                let shown = shortened(&response, SHOWN_CHARS);
                return Err(format!("`{expected}` is not in the response: {shown}").into());
            }
        }
        Ok(response)
    }

    fn of_step(&self, step: &Step, parties: Parties<'_>) -> Values {
        let Parties { asked, member, peers } = parties;
        let receiver = step.receiver(parties);
        let values = self
            .common()
            .of(&member.node)
            .with("ip", receiver.client.ip())
            .with("advertised", receiver.address.ip())
            .with("member.ip", member.address.ip())
            .of_other("first", &asked.node, asked.address.ip());

        let pair = |peer: &Peer| format!("{}={}", peer.address.ip(), peer.client.ip());
        let values = values.with("addresses", Vec::from_iter(peers.iter().map(pair)).join(","));

        let format = &self.description.peers;
        let each = |peer: &Peer| {
            self.of_peer(&peer.node, peer.address, self.run_directory()).fill(format.each.get_ref())
        };
        values.with_list("peers", peers.iter().map(each).collect(), &format.join)
    }
}

impl Step {
    fn receiver<'a>(&self, parties: Parties<'a>) -> &'a Peer {
        match self.to {
            Some(Receiver::Member) => parties.member,
            None => parties.asked,
        }
    }
}

impl HttpCall {
    async fn send(&self, pool: &HttpPool, receiver: &Peer, values: &Values) -> Reply<String> {
        let url = values.fill(self.url.get_ref());
        let mut request = pool.request(receiver.client, self.method.clone(), &url)?;
        for (name, value) in &self.headers {
            request = request.with(|request| request.header(name, values.fill(value.get_ref())));
        }

        match self.body.as_ref().map(|body| values.fill(body.get_ref())) {
            Some(body) => {
                // Many frameworks refuse JSON without its type.
                let has_type = self.headers.iter().any(|(name, _)| name == CONTENT_TYPE);
                if !has_type && serde_json::from_str::<IgnoredAny>(&body).is_ok() {
                    request = request.with(|request| request.header(CONTENT_TYPE, "application/json"));
                }
                request = request.body(body);
            }
            None if self.method == Method::GET => {}
            // Simple servers read the length of every request that can have a body.
            None => request = request.with(|request| request.header(reqwest::header::CONTENT_LENGTH, 0)),
        }

        let sent = format!("{} {url}", self.method);
        let response =
            http::exchange(request).await.map_err(|error| Unanswered(format!("{sent}: {error}")))?;
        match response.status {
            200..300 => Ok(matching::text_of(&response.body)),
            _ => Err(format!("{sent}: {}", response.rejected()).into()),
        }
    }
}

/// An action, or a part of one, as it is written.
enum Written {
    Text(String),
    Table(StepTable),
    List(Vec<Written>),
}

/// `bootstrap_request`, `join_request`, and the entries of `[members]` and `[operations]` are actions. An action is a
/// request such as `"POST /snapshot"`, a command such as `["./admin", "snapshot", "{ip}:8001"]`, a table with the
/// keys below, or a list of such tables. The first step that fails ends the action.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct StepTable {
    /// An HTTP request: `POST /join` goes to `port`, and `POST http://{ip}:9000/join` to another port. The method is
    /// `GET`, `POST`, `PUT`, `PATCH` or `DELETE`; a URL alone means `GET`. Any status 2xx is a success. Redirects are
    /// not followed.
    send: Option<String>,
    /// A command, in place of `send`. It runs in the folder of the description, and can reach `port` and `ports`. It
    /// runs inside the node if the node's image contains the program, unless an argument is a file beside the
    /// description.
    run: Vec<String>,
    /// The body of the request. JSON gets its `Content-Type`.
    body: Option<String>,
    /// The headers of the request.
    headers: BTreeMap<String, String>,
    /// A string that the response or output must contain for a success. It does not count after a negation, as `healthy`
    /// in `unhealthy`, or inside a word or a number.
    ok: Option<String>,
    /// With `member`, the step goes to the node that joins, leaves or is to lead. In `join_request`, such a step is
    /// repeated when that node has lost its data. Default: the node that is asked, usually the leader.
    to: Option<Receiver>,
}

impl Written {
    fn into_tables(self) -> Result<Vec<StepTable>, String> {
        let parts = match self {
            Self::Text(send) => return Ok(vec![StepTable { send: Some(send), ..StepTable::default() }]),
            Self::Table(table) => return Ok(vec![table]),
            Self::List(parts) => parts,
        };

        let mut run = Vec::new();
        let mut tables = Vec::new();
        for part in parts {
            match part {
                Self::Text(word) if tables.is_empty() => run.push(word),
                Self::Table(table) if run.is_empty() => tables.push(table),
                _ => return Err(format!("expected {FORMS}")),
            }
        }
        Ok(if tables.is_empty() { vec![StepTable { run, ..StepTable::default() }] } else { tables })
    }
}

impl StepTable {
    fn into_step(self, span: &Range<usize>) -> Result<Step, String> {
        let template = |text: String| Template::try_from(text).map(|text| Spanned::new(span.clone(), text));
        let header = |(name, value): (String, String)| {
            let name = name.parse().map_err(|_| format!("`{name}` is not a header name"))?;
            Ok((name, template(value)?))
        };

        let call = match (self.send, self.run.first()) {
            (Some(_), Some(_)) => return Err("write either `send` or `run`".to_owned()),
            (None, None) => return Err(format!("expected {FORMS}")),
            (None, Some(program)) if request_line(program).is_ok() => {
                return Err(format!("a list of strings is a command; write {{ send = \"{program}\" }}"));
            }
            (None, Some(_)) if self.body.is_some() || !self.headers.is_empty() => {
                return Err("`body` and `headers` need `send`".to_owned());
            }
            (None, Some(_)) => Call::Command(self.run.into_iter().map(template).collect::<Result<_, _>>()?),
            (Some(line), None) => {
                let (method, url) = request_line(&line)?;
                Call::Http(HttpCall {
                    method,
                    url: template(url)?,
                    body: self.body.map(template).transpose()?,
                    headers: self.headers.into_iter().map(header).collect::<Result<_, String>>()?,
                })
            }
        };
        Ok(Step { call, ok: self.ok.map(template).transpose()?, to: self.to })
    }
}

/// The method and the whole URL of `POST /join`. A URL alone means `GET`, as in `ready`.
fn request_line(line: &str) -> Result<(Method, String), String> {
    let is_url = |text: &str| text.starts_with("http://") || text.starts_with("https://");
    if is_url(line) {
        return Ok((Method::GET, line.to_owned()));
    }

    let (method, target) = line.split_once(' ').unwrap_or_default();
    match (METHODS.into_iter().find(|known| known == method), target.trim()) {
        (Some(method), path) if path.starts_with('/') => {
            Ok((method, format!("http://{{ip}}:{{port}}{path}")))
        }
        (Some(method), url) if is_url(url) => Ok((method, url.to_owned())),
        _ => Err(format!(
            "`{line}` is not a request; write `POST /PATH`, `POST http://{{ip}}:PORT/PATH`, or a command as a \
             list of arguments"
        )),
    }
}

impl<'de> Deserialize<'de> for Action {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let written = Spanned::<Written>::deserialize(from)?;
        let span = written.span();

        let tables = written.into_inner().into_tables().map_err(D::Error::custom)?;
        let steps = tables.into_iter().map(|table| table.into_step(&span).map_err(D::Error::custom));
        steps.collect::<Result<_, _>>().map(Self)
    }
}

impl<'de> Deserialize<'de> for Written {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Form;
        impl<'de> Visitor<'de> for Form {
            type Value = Written;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(FORMS)
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Written, E> {
                Ok(Written::Text(text.to_owned()))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, parts: A) -> Result<Written, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(parts)).map(Written::List)
            }

            fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Written, A::Error> {
                StepTable::deserialize(MapAccessDeserializer::new(table)).map(Written::Table)
            }
        }
        from.deserialize_any(Form)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn path_is_sent_to_the_port_for_clients(method in "GET|POST|DELETE", path in "/[a-z{}?=&/é]{0,12}") {
            let (found, url) = request_line(&format!("{method}  {path}")).unwrap();
            prop_assert_eq!(found.as_str(), method);
            prop_assert_eq!(url.strip_prefix("http://{ip}:{port}"), Some(&*path));
        }

        #[test]
        fn shell_command_is_not_a_request(line in "[a-z./]{0,6}( [a-z/é]{0,6}){0,2}") {
            prop_assert!(request_line(&line).is_err());
        }
    }
}
