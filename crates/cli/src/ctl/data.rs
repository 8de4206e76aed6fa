//! Reading, writing and watching.

use std::io::{self, ErrorKind, Write};
use std::time::Duration;

use anyhow::Context;
use harness::exit::{self, usage};
use percent_encoding::percent_encode;
use reqwest::Method;
use serde_json::{Value, json};
use targets::http::{Answer, RESERVED};
use tokio::time::timeout;

use super::nodes::{Nodes, accepted, reason};

/// The time without a line after which a stream is aborted. The server sends a heartbeat every second.
const SILENCE_LIMIT: Duration = Duration::from_secs(5);

/// The condition of a write.
#[derive(Debug, clap::Args)]
pub(super) struct Expectation {
    /// Only if this is its value
    #[arg(long, value_name = "VALUE", group = "expectation")]
    expect: Option<String>,
    /// Only if it is absent
    #[arg(long, group = "expectation")]
    expect_absent: bool,
    /// Only if it was changed last at this revision
    #[arg(long, value_name = "REVISION", group = "expectation")]
    expect_revision: Option<u64>,
}

impl Expectation {
    fn query(&self) -> String {
        match self {
            Self { expect: Some(value), .. } => format!("?expect={}", encode(value)),
            Self { expect_revision: Some(revision), .. } => format!("?expect_revision={revision}"),
            Self { expect_absent: true, .. } => "?expect_absent=true".to_owned(),
            _ => String::new(),
        }
    }
}

pub(super) fn get(nodes: &Nodes, key: &str, local: bool, json: bool) -> anyhow::Result<u8> {
    let consistency = if local { "local" } else { "linearizable" };
    let path = format!("/kv/{}?consistency={consistency}", encode(key));
    // The first reachable node answers a local read.
    let (_, answer) = nodes.ask_leader(Method::GET, &path, None)?;
    match answer.status {
        200 if json => println!("{}", described(key, &answer)),
        200 => _ = print_bytes(&[&answer.body[..], b"\n"].concat())?,
        404 if answer.value()["error"] == "absent" => {
            return Err(not_as_expected(format!("{key} is absent")));
        }
        _ => return Err(usage(reason(&answer))),
    }
    Ok(exit::VALID)
}

/// A value with its revisions. Bytes that are not text are percent-encoded.
fn described(key: &str, answer: &Answer) -> Value {
    let (name, value) = match std::str::from_utf8(&answer.body) {
        _ if answer.header("content-type") == Some("application/json") => ("list", answer.value()),
        Ok(text) => ("value", Value::from(text)),
        Err(_) => ("value_percent_encoded", percent_encode(&answer.body, RESERVED).to_string().into()),
    };
    json!({
        "key": key,
        name: value,
        "revision": answer.number("x-revision"),
        "created": answer.number("x-created-revision"),
        "version": answer.number("x-version"),
        "store_revision": answer.number("x-store-revision"),
    })
}

/// Writes a value, or deletes the key.
pub(super) fn write(
    nodes: &Nodes,
    key: &str,
    value: Option<&str>,
    expectation: &Expectation,
    json: bool,
) -> anyhow::Result<u8> {
    let method = if value.is_some() { Method::PUT } else { Method::DELETE };
    let path = format!("/kv/{}{}", encode(key), expectation.query());
    let (_, answer) = nodes.ask_leader(method, &path, value)?;
    let body = accepted(&answer)?;
    if json {
        println!("{body}");
    } else if body["matched"] == true {
        println!("revision {}", body["revision"]);
    }
    match body["matched"].as_bool() {
        Some(true) => Ok(exit::VALID),
        _ if json => Ok(exit::VIOLATION),
        _ => Err(not_as_expected(format!("{key} is not as expected; nothing was changed"))),
    }
}

pub(super) fn transact(nodes: &Nodes, transaction: &str, json: bool) -> anyhow::Result<u8> {
    let text = match transaction {
        "-" => io::read_to_string(io::stdin()).context("cannot read standard input")?,
        text => text.to_owned(),
    };
    let body: Value = serde_json::from_str(&text)
        .map_err(|error| usage(format!("the transaction is not JSON: {error}")))?;
    let answer = accepted(&nodes.post("/txn", &body)?)?;
    let has_else = body["else"].as_array().is_some_and(|steps| !steps.is_empty());
    let is_refused = answer["matched"] == false && !has_else;
    if json {
        println!("{answer}");
    } else if is_refused {
        return Err(not_as_expected("a guard does not hold; nothing was changed".to_owned()));
    } else {
        let taken = if answer["matched"] == true { "then" } else { "else" };
        println!("revision {}, {taken}:", answer["revision"]);
        for result in answer["results"].as_array().into_iter().flatten() {
            println!("  {result}");
        }
    }
    Ok(if is_refused { exit::VIOLATION } else { exit::VALID })
}

pub(super) async fn watch(nodes: &Nodes, prefix: &str, exact: bool, from: Option<u64>) -> anyhow::Result<u8> {
    let selection = if exact { "key" } else { "prefix" };
    let from = from.map(|from| format!("&from={from}")).unwrap_or_default();
    let (address, mut response) =
        nodes.stream(&format!("/watch?{selection}={}{from}", encode(prefix))).await?;
    if response.status() != 200 {
        let status = response.status().as_u16();
        let text = response.text().await.unwrap_or_default();
        return Err(usage(format!("{address} refuses with {status}: {}", text.trim())));
    }
    let (mut text, mut printed) = (Vec::new(), None);
    let broke_off = |printed: Option<u64>, why: &str| {
        let next = printed.map_or(String::new(), |printed| format!("; continue with --from {}", printed + 1));
        exit::with(exit::INFRASTRUCTURE, format!("{address} ended the stream: {why}{next}"))
    };
    loop {
        let chunk = timeout(SILENCE_LIMIT, response.chunk()).await;
        let chunk = chunk.map_err(|_| broke_off(printed, "no heartbeat"))?;
        let chunk = chunk.map_err(|error| broke_off(printed, &error.to_string()))?;
        text.extend_from_slice(&chunk.ok_or_else(|| broke_off(printed, "the stream ended unexpectedly"))?);
        while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = text.drain(..=end).collect();
            let parsed: Value = serde_json::from_slice(&line).context("a line of the stream is not JSON")?;
            if let Some(why) = parsed["end"].as_str() {
                return Err(broke_off(printed, why));
            }
            printed = parsed["revision"].as_u64().or(parsed["progress"].as_u64()).or(printed);
            if parsed["revision"].is_u64() && !print_bytes(&line)? {
                return Ok(exit::VALID);
            }
        }
    }
}

/// Prints a line; returns whether standard output is still open.
fn print_bytes(bytes: &[u8]) -> anyhow::Result<bool> {
    match io::stdout().lock().write_all(bytes) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        written => written.map(|()| true).context("cannot write to standard output"),
    }
}

fn not_as_expected(message: String) -> anyhow::Error {
    exit::with(exit::VIOLATION, message)
}

fn encode(text: &str) -> String {
    percent_encode(text.as_bytes(), RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_expectations_are_percent_encoded() {
        assert_eq!(encode("a/b c"), "a%2Fb%20c");
        let none = Expectation { expect: None, expect_absent: false, expect_revision: None };
        assert_eq!(none.query(), "");
        let value = Expectation { expect: Some("1&2".to_owned()), ..none };
        assert_eq!(value.query(), "?expect=1%262");
    }
}
