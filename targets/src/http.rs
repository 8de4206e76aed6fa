//! The HTTP client of a process: one connection, no proxy, no redirects, no retries.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use internal::cluster::{Reply, RequestError};
use internal::text::shortened;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::HeaderMap;
use reqwest::{Body, Client, ClientBuilder, RequestBuilder};
use serde::de::DeserializeOwned;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};
use workloads::outcome::Exchange;

use crate::access::{Busy, HttpServer};
use crate::output::{LIMIT_BYTES, too_long};

/// What a URL has to encode: everything but the unreserved characters of RFC 3986.
pub const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The longest wait for a connection on loopback.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) fn percent_encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// A client that sends each request at most once, and only to the address of the request.
pub fn client(timeout: Duration) -> Client {
    builder(timeout).build().expect("invariant: only the set-up of TLS can fail, and there is none")
}

pub(crate) fn builder(timeout: Duration) -> ClientBuilder {
    // Without a list of its own, reqwest would load the certificates of the machine, and fail without any.
    Client::builder()
        .tls_certs_only([])
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .http1_only()
        .tcp_nodelay(true)
        .pool_max_idle_per_host(1)
        .connect_timeout(CONNECT_TIMEOUT.min(timeout))
        .timeout(timeout)
}

/// Sends, and reads the whole answer.
///
/// # Errors
/// When there was no whole answer.
pub async fn send(request: RequestBuilder) -> reqwest::Result<Answer> {
    let mut response = request.send().await?;
    let status = response.status().as_u16();
    let headers = std::mem::take(response.headers_mut());
    Ok(Answer { status, headers, body: response.bytes().await?.to_vec() })
}

/// A request that is not sent yet.
#[derive(Debug)]
pub(crate) struct Call {
    request: RequestBuilder,
    /// `None` for a URL that names no node. The client of the builder then sends it.
    node: Option<HttpServer>,
}

impl Call {
    pub(crate) fn new(request: RequestBuilder, node: Option<HttpServer>) -> Self {
        Self { request, node }
    }

    pub(crate) fn with(self, change: impl FnOnce(RequestBuilder) -> RequestBuilder) -> Self {
        Self { request: change(self.request), ..self }
    }

    pub(crate) fn body(self, body: String) -> Self {
        self.with(|request| request.body(body))
    }

    pub(crate) fn json(self, body: &serde_json::Value) -> Self {
        self.with(|request| request.json(body))
    }

    pub(crate) fn timeout(self, limit: Duration) -> Self {
        self.with(|request| request.timeout(limit))
    }

    async fn send(self) -> Result<Incoming, Exchange> {
        match self.node {
            Some(node) => node.send(self.request.build().map_err(broken)?).await,
            None => Ok(Incoming::new(Box::pin(self.request.send()).await.map_err(broken)?.into(), None)),
        }
    }
}

/// A response whose body is still arriving.
pub(crate) struct Incoming {
    status: u16,
    headers: HeaderMap,
    body: Body,
    /// The connection to a node, and the end of the time limit. Other bodies have their own limit.
    of_node: Option<(Busy, Instant)>,
}

impl Incoming {
    pub(crate) fn new(response: hyper::Response<Body>, of_node: Option<(Busy, Instant)>) -> Self {
        let (head, body) = response.into_parts();
        Self { status: head.status.as_u16(), headers: head.headers, body, of_node }
    }

    async fn chunk(&mut self) -> Result<Option<Bytes>, Exchange> {
        let frame = match &self.of_node {
            Some((_, deadline)) => timeout_at(*deadline, self.body.frame()).await.map_err(timed_out)?,
            None => self.body.frame().await,
        };
        if frame.is_none()
            && let Some((connection, _)) = self.of_node.take()
        {
            connection.give_back();
        }
        Ok(frame.transpose().map_err(broken)?.map(|frame| frame.into_data().unwrap_or_default()))
    }

    async fn whole(mut self) -> Result<Answer, Exchange> {
        let mut body = Vec::new();
        while let Some(bytes) = self.chunk().await? {
            if (body.len() + bytes.len()) as u64 > LIMIT_BYTES {
                return Err(Exchange::NoAnswer(too_long("the response")));
            }
            body.extend_from_slice(&bytes);
        }
        Ok(Answer { status: self.status, headers: self.headers, body })
    }
}

/// Sends, and reads the whole answer up to a limit of size. An error says whether anything may have been sent.
pub(crate) async fn exchange(request: Call) -> Result<Answer, Exchange> {
    request.send().await?.whole().await
}

/// Sends a request of an operator, and reads the whole answer.
pub(crate) async fn ask(request: Call) -> Reply<Answer> {
    exchange(request).await.map_err(|failed| RequestError::Unanswered(format!("{failed:?}")))
}

/// Sends, and hands over the answer line by line while more are wanted.
///
/// # Errors
/// The exchange, when there was no success, or it broke off; or what was wrong with a line.
pub(crate) async fn lines(
    request: Call,
    wants_more: &mut (dyn FnMut(&str) -> Result<bool, Exchange> + Send),
) -> Result<(), Exchange> {
    let mut response = request.send().await?;
    if response.status != 200 {
        let answer = response.whole().await?;
        return Err(match wants_more(&String::from_utf8_lossy(&answer.body)) {
            Err(compacted @ Exchange::Compacted(_)) => compacted,
            _ => answer.rejected(),
        });
    }
    let mut unread = Vec::new();
    while let Some(bytes) = response.chunk().await? {
        unread.extend_from_slice(&bytes);
        while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = unread.drain(..=end).collect();
            if !wants_more(String::from_utf8_lossy(&line).trim_end())? {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// A whole answer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Answer {
    /// An answer without headers.
    #[cfg(test)]
    pub(crate) fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: HeaderMap::new(), body: body.into() }
    }

    /// A header, if it is there and is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// A header, if it is a number.
    pub fn number(&self, name: &str) -> Option<i64> {
        self.header(name)?.parse().ok()
    }

    /// The body as JSON, whatever the status is; `null` if it is none.
    pub fn value(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// The JSON of an answer with the status 200.
    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, Exchange> {
        if self.status != 200 {
            return Err(self.rejected());
        }
        serde_json::from_slice(&self.body).map_err(|_| unreadable(&self.body))
    }

    /// The body of an answer with the status 200; else the status and the body.
    pub(crate) fn accepted(self) -> Reply<Vec<u8>> {
        if self.status == 200 { Ok(self.body) } else { Err(self.text().into()) }
    }

    /// The status and the body.
    pub(crate) fn text(&self) -> String {
        format!("{} {}", self.status, String::from_utf8_lossy(&self.body))
    }

    /// The answer as a rejection, with the beginning of its body as the reason.
    pub fn rejected(&self) -> Exchange {
        const SHOWN_CHARS: usize = 120;
        let text = shortened(&String::from_utf8_lossy(&self.body), SHOWN_CHARS);
        Exchange::Rejected(self.status, text.trim().to_owned())
    }
}

/// A success that cannot be parsed, with the beginning of its text.
pub(crate) fn unreadable(text: &[u8]) -> Exchange {
    const SHOWN_CHARS: usize = 80;
    Exchange::Unreadable(shortened(&String::from_utf8_lossy(text), SHOWN_CHARS))
}

fn broken(error: reqwest::Error) -> Exchange {
    if error.is_connect() { Exchange::NotConnected(cause(error)) } else { Exchange::NoAnswer(cause(error)) }
}

pub(crate) fn timed_out(_: Elapsed) -> Exchange {
    Exchange::NoAnswer("timeout".to_owned())
}

pub fn cause(error: reqwest::Error) -> String {
    if error.is_timeout() && !error.is_connect() {
        return "timeout".to_owned();
    }
    last_cause(&error)
}

/// The operating system's words instead of a chain of wrappers.
pub(crate) fn last_cause(mut cause: &dyn std::error::Error) -> String {
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}
