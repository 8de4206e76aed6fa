//! Watches a key of the Raft server, as lines of JSON from the client's node.

use reqwest::RequestBuilder;
use serde::Deserialize;
use serde_json::{Value, json};
use workloads::Request;
use workloads::outcome::Exchange;

use super::client::{RaftClient, revision, store_revision};
use crate::sized;
use crate::watch::{Change, Watches, changes_of_absent_key, changes_until};

/// A line of `GET /watch`. A line without changes is a heartbeat, or gives the reason why the stream ends or is refused.
#[derive(Deserialize)]
struct Line {
    #[serde(default)]
    revision: i64,
    #[serde(default)]
    changes: Vec<Changed>,
    /// The oldest revision that can be watched, if an older one was needed.
    oldest: Option<i64>,
}

/// A change of the watched key.
#[derive(Deserialize)]
struct Changed {
    /// Missing for a deletion.
    value: Option<String>,
}

impl RaftClient {
    /// The changes of a key after a revision, from a watch on the client's node. It ends with the last change that a linearizable
    /// read has returned.
    pub(super) async fn watch(&self, key: &str, after: i64, is_final: bool) -> Result<Value, Exchange> {
        let read = self.send(&Request::Scan { key: key.to_owned() }).await?;
        match (read.status, revision(&read)) {
            (404, _) => changes_of_absent_key(after, store_revision(&read), is_final),
            (200, Some(until)) if until <= after => Ok(json!([])),
            (200, Some(until)) => changes_until(until, self.watch_request(key, after), changes).await,
            _ => Err(read.rejected()),
        }
    }
}

impl Watches for RaftClient {
    fn watch_request(&self, key: &str, after: i64) -> RequestBuilder {
        let address = self.options.endpoints[&self.options.home];
        self.http.get(format!("http://{address}/watch?key={key}&from={}", after + 1))
    }

    fn changes(line: &str) -> Result<Vec<Change>, Exchange> {
        changes(line)
    }
}

/// The changes in a line.
fn changes(line: &str) -> Result<Vec<Change>, Exchange> {
    let unreadable = || Exchange::Unreadable(line.to_owned());
    let Line { revision, changes, oldest } = serde_json::from_str(line).map_err(|_| unreadable())?;
    if let Some(oldest) = oldest {
        return Err(Exchange::Compacted(oldest));
    }
    let change = |Changed { value }: &Changed| {
        let value = value.as_deref().map(|text| sized::number(text).ok_or_else(unreadable));
        Ok((revision, value.transpose()?))
    };
    changes.iter().map(change).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_changes_or_is_a_heartbeat() {
        assert_eq!(changes(r#"{"progress":4}"#), Ok(Vec::new()));
        let put = r#"{"revision":5,"changes":[{"put":"k","value":"11","created":5,"version":1}]}"#;
        assert_eq!(changes(put), Ok(vec![(5, Some(11))]));
        assert_eq!(changes(r#"{"revision":6,"changes":[{"delete":"k"}]}"#), Ok(vec![(6, None)]));
        assert_eq!(changes(r#"{"end":"compacted","oldest":9}"#), Err(Exchange::Compacted(9)));
        for other in ["{", r#"{"revision":6,"changes":[{"put":"k","value":"x"}]}"#] {
            assert!(matches!(changes(other), Err(Exchange::Unreadable(_))), "{other}");
        }
    }
}
