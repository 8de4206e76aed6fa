//! Leases of etcd, each with one key attached.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde::Deserialize;
use serde_json::{Value, json};
use workloads::outcome::Exchange;

use super::client::{EtcdClient, put, response};
use crate::http::{self, Answer, unreadable};

/// The only line of the stream that answers a renewal. Errors have no `result`.
#[derive(Deserialize)]
struct Line {
    result: Renewed,
}

#[derive(Deserialize)]
struct Renewed {
    /// Omitted if the lease does not exist.
    #[serde(rename = "TTL")]
    seconds: Option<String>,
}

impl EtcdClient {
    /// Creates the lease, and then its key.
    pub(super) async fn grant(&self, key: &str, seconds: i64) -> Result<Value, Exchange> {
        let lease = json!({ "ID": id(key), "TTL": seconds.to_string() });
        response(&http::exchange(self.post("lease/grant", &lease)).await?)?;
        let mut attached = put(key, seconds);
        attached["lease"] = id(key).into();
        let written =
            http::exchange(self.post("kv/put", &attached)).await.and_then(|answer| response(&answer));
        // The first request has had its effect, whatever became of the second.
        written
            .map(|_| Value::Null)
            .map_err(|why| Exchange::NoAnswer(format!("a lease without its key: {why:?}")))
    }

    pub(super) async fn renew(&self, key: &str) -> Result<Value, Exchange> {
        renewed(&http::exchange(self.post("lease/keepalive", &json!({ "ID": id(key) }))).await?)
    }
}

/// The number of the lease of a key. It is positive, and the same for all clients of a run.
fn id(key: &str) -> String {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    (hasher.finish() >> 1).max(1).to_string()
}

fn renewed(answer: &Answer) -> Result<Value, Exchange> {
    if answer.status != 200 {
        return Err(answer.rejected());
    }
    let Line { result } = serde_json::from_slice(&answer.body).map_err(|_| unreadable(&answer.body))?;
    Ok(result.seconds.is_some().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_without_a_time_to_live_means_that_the_lease_is_gone() {
        let answer = |status, body: &str| renewed(&Answer { status, body: body.into(), ..Answer::default() });
        assert_eq!(answer(200, r#"{"result":{"header":{},"ID":"7","TTL":"2"}}"#), Ok(json!(true)));
        assert_eq!(answer(200, r#"{"result":{"header":{},"ID":"7"}}"#), Ok(json!(false)));
        assert!(matches!(answer(200, r#"{"error":{"code":14}}"#), Err(Exchange::Unreadable(_))));
        assert!(matches!(answer(503, r#"{"error":{"code":14}}"#), Err(Exchange::Rejected(503, _))));
    }
}
