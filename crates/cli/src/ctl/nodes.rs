//! The nodes of the command line: finds the leader, or reports why it was not found.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use harness::exit::{self, usage};
use reqwest::{Client, Method, Response};
use serde_json::Value;
use targets::http::{self, Answer, cause};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep};

/// The pause before all nodes are asked again.
const PAUSE: Duration = Duration::from_millis(100);
/// The time limit of one exchange: slightly longer than that of the server.
const EXCHANGE_LIMIT: Duration = Duration::from_secs(6);
/// The time in which a node that works tells its status.
const STATUS_LIMIT: Duration = Duration::from_secs(1);

/// Whether the request had no effect and can be retried.
fn is_momentary(answer: &Answer, is_read: bool) -> bool {
    let is_busy = matches!(answer.value()["error"].as_str(), Some("overloaded" | "too-many-connections"));
    is_busy || is_read && answer.status == 503
}

/// The error code and the description of the server.
pub(super) fn reason(answer: &Answer) -> String {
    let body = answer.value();
    match (body["error"].as_str(), body["detail"].as_str()) {
        (Some(word), Some(detail)) => format!("{word}: {detail}"),
        (Some(word), None) => word.to_owned(),
        _ => format!("status {}: {}", answer.status, String::from_utf8_lossy(&answer.body)),
    }
}

/// The body of a success. A refusal, which had no effect, becomes an error.
pub(super) fn accepted(answer: &Answer) -> anyhow::Result<Value> {
    ensure!(answer.status == 200, usage(reason(answer)));
    serde_json::from_slice(&answer.body).context("the response is not JSON; is this a node of shakedown?")
}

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

    fn ask(&self, address: &str, method: Method, path: &str, body: Option<&str>) -> reqwest::Result<Answer> {
        let is_json = method == Method::POST;
        let request = self.http.request(method, format!("{address}{path}"));
        let request = if is_json { request.header("content-type", "application/json") } else { request };
        let request = if let Some(body) = body { request.body(body.to_owned()) } else { request };
        self.runtime.block_on(http::send(request))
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

    /// Returns the address of the leader and its answer. Only a `GET` is resent when its outcome is unknown.
    pub(super) fn ask_leader(
        &self,
        method: Method,
        path: &str,
        body: Option<&str>,
    ) -> anyhow::Result<(&str, Answer)> {
        let is_read = method == Method::GET;
        let why = loop {
            // The leaders that the nodes name, and the last error.
            let (mut hints, mut failed) = (BTreeSet::new(), None);
            for address in &self.at {
                if !is_read && self.is_frozen(address) {
                    failed = Some(format!("no response from {address}"));
                    continue;
                }
                match self.ask(address, method.clone(), path, body) {
                    Ok(answer) if answer.status == 421 => {
                        hints.extend(answer.header("x-raft-leader").map(str::to_owned));
                    }
                    Ok(answer) if is_momentary(&answer, is_read) => failed = Some(reason(&answer)),
                    Ok(answer) if answer.status == 503 => return Err(unknown(address, &reason(&answer))),
                    Ok(answer) => return Ok((address, answer)),
                    // Nothing was sent.
                    Err(error) if error.is_connect() => {
                        failed = Some(format!("cannot reach {address}: {}", cause(error)))
                    }
                    Err(error) if is_read => {
                        failed = Some(format!("no response from {address}: {}", cause(error)))
                    }
                    Err(error) => return Err(unknown(address, &format!("no response: {}", cause(error)))),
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

    /// Whether a node leaves requests unanswered. The outcome of a write to it would be unknown, even if it is a follower.
    fn is_frozen(&self, address: &str) -> bool {
        let status = self.http.get(format!("{address}/status")).timeout(STATUS_LIMIT);
        self.runtime.block_on(http::send(status)).is_err_and(|error| error.is_timeout())
    }

    /// Sends JSON to the leader.
    pub(super) fn post(&self, path: &str, body: &Value) -> anyhow::Result<Answer> {
        self.ask_leader(Method::POST, path, Some(&body.to_string())).map(|(_, answer)| answer)
    }

    /// The address of the leader: only a leader that a majority has just confirmed answers a linearizable read.
    pub(super) fn leader(&self) -> anyhow::Result<&str> {
        let (leader, answer) = self.ask_leader(Method::GET, "/kv/shakedown", None)?;
        if [200, 404].contains(&answer.status) { Ok(leader) } else { Err(usage(reason(&answer))) }
    }

    /// Whether all nodes answer, and none has this name.
    fn is_elsewhere(&self, name: &str) -> bool {
        let is_other = |status: Answer| status.value()["id"].as_str().is_some_and(|id| id != name);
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
