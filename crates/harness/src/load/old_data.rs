//! Looks for values that exist before the load. A history begins with an empty system, so they would be blamed on the server.
//!
//! Only the built-in functions are asked, because a workload of the user may begin with any state. The reads are not in the history.

use std::time::{Duration, Instant};

use anyhow::anyhow;
use futures_util::future::join_all;
use history::NodeId;
use internal::text::shortened;
use serde_json::Value;
use workloads::outcome::wrong_bytes;
use workloads::template::Observed;
use workloads::{Client, Completion, Invocation, Pending, Request};

use super::Load;
use crate::cluster::RunCluster;

/// The reads through each node. Every earlier run has written the first keys, but it may have deleted some.
const MOST_READS: usize = 16;
/// No further read begins after this time. A follower may let each of them time out.
const TIME_LIMIT: Duration = Duration::from_millis(300);
const SHOWN_CHARS: usize = 80;

/// Reads some of the first keys of the load through every node.
///
/// # Errors
/// When one has a value.
pub(crate) async fn ensure_none(load: &Load, cluster: &RunCluster) -> anyhow::Result<()> {
    // shakedown itself chooses where the other targets keep their data.
    if !cluster.target.properties().clients.declares_functions {
        return Ok(());
    }

    let templates = load.workload.final_templates(1);
    let resolved = templates.iter().filter_map(|template| Observed::default().resolve(template));
    let mut reads = Vec::from_iter(resolved.map(|invocation| invocation.for_target(&load.offers)));
    reads.dedup_by_key(|read| (read.function(), read.key().map(str::to_owned), read.argument()));

    // The parts of a workload follow each other.
    let step = reads.len().div_ceil(MOST_READS).max(1);
    let reads = Vec::from_iter(reads.into_iter().step_by(step));

    let searches = cluster.serving.iter().map(|node| search(load.client(node, true), &reads));
    let found = join_all(searches).await;
    match cluster.serving.iter().zip(found).find_map(|(node, found)| Some((node, found?))) {
        Some((node, (request, value))) => Err(error(cluster, node, request.key(), &value)),
        None => Ok(()),
    }
}

pub(crate) fn error(cluster: &RunCluster, node: &NodeId, key: Option<&str>, value: &str) -> anyhow::Error {
    let read = key.map_or("a read".to_owned(), |key| format!("a read of {key}"));
    let cause = match cluster.processes.is_external(node) {
        true => "the client has to use the whole key, and {run} in every name that it chooses itself",
        false => "the server has to keep all its data in {data} or {state}, which begin empty",
    };
    anyhow!(
        "the system has old data: {read} through {node} returned {} before anything had written that\n\
         To do: if it is left over from an earlier run, {cause}. Otherwise the client may return a value for an absent key",
        shortened(value, SHOWN_CHARS)
    )
}

/// The first request that returns something, and its result.
async fn search(client: Box<dyn Client>, reads: &[Invocation]) -> Option<(Request, String)> {
    let began = Instant::now();
    let mut reader = Reader { client, found: None };
    for read in reads {
        if reader.found.is_some() || began.elapsed() > TIME_LIMIT {
            break;
        }
        read.perform(&mut reader).await;
    }
    reader.found
}

/// Sees the requests of which operations consist. It sends only those that show whether something is stored.
struct Reader {
    client: Box<dyn Client>,
    found: Option<(Request, String)>,
}

impl Client for Reader {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        Box::pin(async move {
            if is_empty(request, &Value::Null).is_none() {
                return Completion::Fail("not sent".to_owned());
            }

            let completion = self.client.invoke(request).await;
            let value = match &completion {
                Completion::Ok(result) if is_empty(request, result) == Some(false) => result.to_string(),
                Completion::Fail(why) if wrong_bytes(why).is_some() => "a value".to_owned(),
                _ => return completion,
            };

            // Stored data stays. A server that makes up a value now and then is left to the checks.
            if !request.is_read() || self.client.invoke(request).await == completion {
                self.found.get_or_insert((request.clone(), value));
            }
            completion
        })
    }
}

/// Whether a result is that of an empty system; `None` for a request that cannot tell.
fn is_empty(request: &Request, result: &Value) -> Option<bool> {
    let is_nothing = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    match request {
        Request::Read { .. }
        | Request::ReadAll
        | Request::Poll { .. }
        | Request::Dequeue { .. }
        | Request::Deliver(_) => Some(is_nothing(result)),
        Request::Sum { .. } => Some(result.is_null() || *result == 0),
        Request::Transaction { .. } if request.is_read() => {
            Some(result.as_array().into_iter().flatten().all(|step| is_nothing(&step[2])))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::object::Object;

    /// Returns these results in their order.
    struct Scripted(std::vec::IntoIter<Value>);

    impl Client for Scripted {
        fn invoke<'a>(&'a mut self, _: &'a Request) -> Pending<'a> {
            Box::pin(async { Completion::Ok(self.0.next().expect("no further request is sent")) })
        }
    }

    async fn found(request: Request, results: &[Value]) -> Option<String> {
        let results = Vec::from(results).into_iter();
        search(Box::new(Scripted(results)), &[request.into()]).await.map(|(_, value)| value)
    }

    #[tokio::test]
    async fn value_of_any_object_is_old_data_and_an_empty_object_is_none() {
        for (request, empty, old) in [
            (Object::Register.read("k0"), Value::Null, json!(0)),
            (Object::Set.read(""), json!([]), json!([4])),
            (Object::Queue.read("q0"), Value::Null, json!(4)),
            (Object::Transactions.read("k0"), json!([["r", "k0", []]]), json!([["r", "k0", [4]]])),
            (Request::Sum { key: "c0".into() }, json!(0), json!(-4)),
        ] {
            assert_eq!(found(request.clone(), &[empty]).await, None, "{request:?}");
            assert_eq!(found(request, &[old.clone(), old.clone()]).await, Some(old.to_string()));
        }
    }

    #[tokio::test]
    async fn value_that_does_not_stay_is_no_old_data() {
        assert_eq!(found(Object::Register.read("k0"), &[json!(4), Value::Null]).await, None);
    }

    #[tokio::test]
    async fn nothing_is_written() {
        assert_eq!(found(Object::Register.write("k0", 1), &[]).await, None);
    }
}
