//! Watches a key of etcd. The gateway sends the stream as lines of JSON.

use reqwest::RequestBuilder;
use serde::Deserialize;
use serde_json::{Value, json};
use workloads::Request;
use workloads::outcome::Exchange;

use super::client::{EtcdClient, KeyValue, encode, response};
use crate::http::{self, unreadable};
use crate::watch::{Change, Watches, changes_of_absent_key, changes_until};

/// A line of `POST /v3/watch`. Errors have no `result`.
#[derive(Deserialize)]
struct Line {
    result: WatchResponse,
}

/// The first response of a watch confirms its creation and has no events.
#[derive(Deserialize)]
struct WatchResponse {
    #[serde(default)]
    events: Vec<Event>,
    #[serde(default)]
    canceled: bool,
    /// The oldest revision that can be watched, if that is why the watch was cancelled.
    #[serde(default)]
    compact_revision: String,
}

#[derive(Deserialize)]
struct Event {
    /// `DELETE`; omitted for a write.
    #[serde(rename = "type")]
    kind: Option<String>,
    kv: KeyValue,
}

impl EtcdClient {
    /// The changes of a key after a revision, from a watch on the client's node. It ends with the last change that a read on the
    /// same node has returned.
    pub(super) async fn watch(&self, key: &str, after: i64, is_final: bool) -> Result<Value, Exchange> {
        let read = http::exchange(self.build(&Request::Scan { key: key.to_owned() })).await?;
        let mut response = response(&read)?;
        let Some(found) = response.kvs.pop() else {
            return changes_of_absent_key(after, response.revision(), is_final);
        };
        let until = found.revision().ok_or_else(|| unreadable(&read.body))?;
        if until <= after {
            return Ok(json!([]));
        }
        changes_until(until, self.watch_request(key, after), changes).await
    }
}

impl Watches for EtcdClient {
    fn watch_request(&self, key: &str, after: i64) -> RequestBuilder {
        let watch = json!({ "key": encode(key), "start_revision": (after + 1).to_string() });
        self.post("watch", &json!({ "create_request": watch }))
    }

    fn changes(line: &str) -> Result<Vec<Change>, Exchange> {
        changes(line)
    }
}

/// The changes in a line.
fn changes(line: &str) -> Result<Vec<Change>, Exchange> {
    let Line { result } = serde_json::from_str(line).map_err(|_| unreadable(line.as_bytes()))?;
    if result.canceled {
        let other = |_| Exchange::NoAnswer(format!("the watch was cancelled: {line}"));
        return Err(result.compact_revision.parse().map_or_else(other, Exchange::Compacted));
    }
    let change = |Event { kind, kv }: &Event| {
        let value = if kind.as_deref() == Some("DELETE") { None } else { Some(kv.integer()?) };
        Some((kv.revision()?, value))
    };
    let changes: Option<Vec<Change>> = result.events.iter().map(change).collect();
    changes.ok_or_else(|| unreadable(line.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_changes_or_the_reason_why_the_watch_ends() {
        let created = r#"{"result":{"header":{"revision":"4"},"created":true}}"#;
        assert_eq!(changes(created), Ok(Vec::new()));
        let events = r#"{"result":{"header":{"revision":"4"},"events":[
            {"kv":{"key":"aw==","create_revision":"2","mod_revision":"3","version":"2","value":"Mg=="}},
            {"kv":{"key":"aw==","create_revision":"2","mod_revision":"4","version":"3","value":"NDI="}},
            {"type":"DELETE","kv":{"key":"aw==","mod_revision":"5"}}]}}"#;
        assert_eq!(changes(events), Ok(vec![(3, Some(2)), (4, Some(42)), (5, None)]));
        let compacted = r#"{"result":{"header":{},"canceled":true,"compact_revision":"4"}}"#;
        assert_eq!(changes(compacted), Err(Exchange::Compacted(4)));
        assert!(matches!(changes(r#"{"result":{"canceled":true}}"#), Err(Exchange::NoAnswer(_))));
        for other in
            [r#"{"error":{"http_code":503}}"#, r#"{"result":{"events":[{"type":"DELETE","kv":{}}]}}"#]
        {
            assert!(matches!(changes(other), Err(Exchange::Unreadable(_))), "{other}");
        }
    }
}
