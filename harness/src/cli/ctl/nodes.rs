//! The nodes of the command line: finds the leader, or reports why it was not found.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use reqwest::{Client, Method, Response};
use serde_json::Value;
use targets::http::{self, cause};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep};

use crate::exit::{self, usage};

/// The pause before all nodes are asked again.
const PAUSE: Duration = Duration::from_millis(100);
/// The time limit of one exchange: slightly longer than that of the server.
const EXCHANGE_LIMIT: Duration = Duration::from_secs(6);

/// A whole answer.
pub(super) struct Answer {
    /// The address of the node.
    pub(super) from: String,
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
    headers: reqwest::header::HeaderMap,
}

impl Answer {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// A header that is a number.
    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.header(name)?.parse().ok()
    }

    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// Whether the request had no effect and can be retried.
    fn is_momentary(&self, is_read: bool) -> bool {
        let is_busy = matches!(self.json()["error"].as_str(), Some("overloaded" | "too-many-connections"));
        is_busy || is_read && self.status == 503
    }

    /// The error code and the description of the server.
    pub(super) fn error(&self) -> String {
        let body = self.json();
        match (body["error"].as_str(), body["detail"].as_str()) {
            (Some(word), Some(detail)) => format!("{word}: {detail}"),
            (Some(word), None) => word.to_owned(),
            _ => format!("status {}: {}", self.status, String::from_utf8_lossy(&self.body)),
        }
    }

    /// The body of a success. A refusal, which had no effect, becomes an error.
    pub(super) fn accepted(&self) -> anyhow::Result<Value> {
        ensure!(self.status == 200, usage(self.error()));
        serde_json::from_slice(&self.body).context("the answer is not JSON; is this a node of shakedown?")
    }
}

/// The nodes to ask.
pub(super) struct Nodes {
    pub(super) runtime: Runtime,
    http: Client,
    pub(super) at: Vec<String>,
    timeout: Duration,
    deadline: Instant,
}

/// Reads an address of the command line; the result is the beginning of a URL.
pub(super) fn address(text: &str) -> Result<String, String> {
    let place = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    let has_port =
        place.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if place.contains(['/', '?', '#', '@']) || !has_port {
        return Err(format!("`{text}` is not an address such as http://127.0.0.1:7001"));
    }
    Ok(format!("http://{place}"))
}

impl Nodes {
    pub(super) fn new(at: Vec<String>, timeout: Duration) -> anyhow::Result<Self> {
        let runtime =
            Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
        let http = http::client(EXCHANGE_LIMIT.min(timeout));
        Ok(Self { runtime, http, at, timeout, deadline: Instant::now() + timeout })
    }

    /// Whether there is time for another attempt; waits before it.
    pub(super) fn may_try_again(&self) -> bool {
        let may = Instant::now() + PAUSE < self.deadline;
        if may {
            self.runtime.block_on(async { sleep(PAUSE).await });
        }
        may
    }

    /// Asks one node.
    fn ask(&self, address: &str, method: Method, path: &str, body: Option<&str>) -> reqwest::Result<Answer> {
        let is_json = method == Method::POST;
        let request = self.http.request(method, format!("{address}{path}"));
        let request = if is_json { request.header("content-type", "application/json") } else { request };
        let request = if let Some(body) = body { request.body(body.to_owned()) } else { request };
        self.runtime.block_on(async {
            let response = request.send().await?;
            let (status, headers) = (response.status().as_u16(), response.headers().clone());
            Ok(Answer { from: address.to_owned(), status, headers, body: response.bytes().await?.to_vec() })
        })
    }

    pub(super) fn get(&self, address: &str, path: &str) -> reqwest::Result<Answer> {
        self.ask(address, Method::GET, path, None)
    }

    /// Opens a stream at the first node that accepts it.
    pub(super) async fn stream(&self, path: &str) -> anyhow::Result<(String, Response)> {
        let mut failed = String::new();
        for address in &self.at {
            // A stream has no time limit.
            let request =
                self.http.get(format!("{address}{path}")).timeout(Duration::from_secs(u32::MAX.into()));
            match request.send().await {
                Ok(response) => return Ok((address.clone(), response)),
                Err(error) => failed = format!("cannot reach {address}: {}", cause(error)),
            }
        }
        Err(exit::with(exit::INFRASTRUCTURE, failed))
    }

    /// Sends a request to the leader. Only a `GET` is resent when its outcome is unknown.
    pub(super) fn ask_leader(
        &self,
        method: Method,
        path: &str,
        body: Option<&str>,
    ) -> anyhow::Result<Answer> {
        let is_read = method == Method::GET;
        let why = loop {
            // The leaders that the nodes name, and the last error.
            let (mut hints, mut failed) = (BTreeSet::new(), None);
            for address in &self.at {
                match self.ask(address, method.clone(), path, body) {
                    Ok(answer) if answer.status == 421 => {
                        hints.extend(answer.header("x-raft-leader").map(str::to_owned));
                    }
                    Ok(answer) if answer.is_momentary(is_read) => failed = Some(answer.error()),
                    Ok(answer) if answer.status == 503 => return Err(unknown(address, &answer.error())),
                    Ok(answer) => return Ok(answer),
                    // Nothing was sent.
                    Err(error) if error.is_connect() => {
                        failed = Some(format!("cannot reach {address}: {}", cause(error)))
                    }
                    Err(error) if is_read => {
                        failed = Some(format!("no answer from {address}: {}", cause(error)))
                    }
                    Err(error) => return Err(unknown(address, &format!("no answer: {}", cause(error)))),
                }
            }
            let named_by_all = hints.first().filter(|_| hints.len() == 1 && failed.is_none());
            if let Some(leader) = named_by_all.filter(|leader| self.is_elsewhere(leader)) {
                let all = self.at.join(", ");
                break format!(
                    "the leader {leader} is at none of the addresses {all}; add its address to --at"
                );
            }
            if !self.may_try_again() {
                let silent = hints.first().map(|leader| format!("the leader {leader} does not answer"));
                let why = failed.or(silent).unwrap_or_else(|| "there is no leader".to_owned());
                let advice = "is a majority running? `status` shows which nodes answer";
                break format!("no leader within {:?}: {why}; {advice}", self.timeout);
            }
        };
        Err(exit::with(exit::INFRASTRUCTURE, why))
    }

    /// Sends JSON to the leader.
    pub(super) fn post(&self, path: &str, body: &Value) -> anyhow::Result<Answer> {
        self.ask_leader(Method::POST, path, Some(&body.to_string()))
    }

    /// The address of the leader: only a leader that a majority has just confirmed answers a linearizable read.
    pub(super) fn leader(&self) -> anyhow::Result<String> {
        let answer = self.ask_leader(Method::GET, "/kv/shakedown", None)?;
        if [200, 404].contains(&answer.status) { Ok(answer.from) } else { Err(usage(answer.error())) }
    }

    /// Whether all nodes answer, and none has this name.
    fn is_elsewhere(&self, name: &str) -> bool {
        let is_other = |status: Answer| status.json()["id"].as_str().is_some_and(|id| id != name);
        self.at.iter().all(|address| self.get(address, "/status").is_ok_and(is_other))
    }
}

fn unknown(address: &str, why: &str) -> anyhow::Error {
    exit::with(exit::UNKNOWN, format!("{address}: {why}; the outcome is unknown: check it before you retry"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_may_be_a_url_or_host_and_port() {
        for text in ["127.0.0.1:7001", "http://127.0.0.1:7001", "http://127.0.0.1:7001/"] {
            assert_eq!(address(text), Ok("http://127.0.0.1:7001".to_owned()));
        }
        assert_eq!(address("[::1]:80"), Ok("http://[::1]:80".to_owned()));
        for text in ["", "localhost", ":80", "https://a:1", "http://a:1/kv", "a:99999", "u@h:1"] {
            assert!(address(text).is_err(), "{text}");
        }
    }
}
