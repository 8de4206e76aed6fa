//! The part of the Raft server's HTTP API that the suite's clients use. The documentation of that server has the table.
//!
//! Keys, values and elements are words and numbers, so nothing is percent-encoded. A watch returns the changes up to the time of
//! the request, and then the stream ends.

use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, Uri};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::TcpListener;

use crate::faulty_store::{FaultyStore, Reply};
use crate::store::{Change, Guard, Outcome, Revision, Step, Transaction, Value};

type HttpResponse = Response<Full<Bytes>>;

/// Serves all connections of a listener.
pub(crate) async fn serve(listener: TcpListener, store: Arc<Mutex<FaultyStore>>) -> io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let store = store.clone();
        let handle = service_fn(move |request| handle(request, store.clone()));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), handle));
    }
}

async fn handle(request: Request<Incoming>, store: Arc<Mutex<FaultyStore>>) -> Result<HttpResponse, !> {
    let (head, body) = request.into_parts();
    let Ok(body) = body.collect().await else { return Ok(response(400, "incomplete")) };
    let body = String::from_utf8_lossy(&body.to_bytes()).into_owned();
    // Requests are executed one at a time, which makes the store linearizable.
    let mut store = store.lock().expect("invariant: request handlers do not panic");
    Ok(route(&mut store, &head.method, &head.uri, &body))
}

fn route(store: &mut FaultyStore, method: &Method, uri: &Uri, body: &str) -> HttpResponse {
    if let Some(key) = uri.path().strip_prefix("/kv/") {
        return match *method {
            Method::GET => render(store.execute(&Step::Read { key: key.to_owned() }.into()), |outcome| {
                read(store, key, outcome)
            }),
            _ => put(store, key, parameter(uri, "expect"), body),
        };
    }
    match uri.path() {
        "/kv" => {
            let prefix = parameter(uri, "prefix").unwrap_or_default();
            render(store.execute(&Step::List(prefix.to_owned()).into()), listing)
        }
        "/sessions" => response(200, json!({ "session": store.open_session() })),
        "/txn" => match serde_json::from_str(body) {
            Ok(transaction) => render(store.execute_once(write_number(uri), &transaction), transacted),
            Err(error) => response(400, error),
        },
        "/watch" => watch(store, uri),
        "/status" | "/debug/hash" => response(200, status(store)),
        "/members" => response(200, MEMBERS),
        _ => response(404, "no-such-path"),
    }
}

fn parameter<'a>(uri: &'a Uri, name: &str) -> Option<&'a str> {
    let mut pairs = uri.query()?.split('&').filter_map(|pair| pair.split_once('='));
    pairs.find(|(found, _)| *found == name).map(|(_, value)| value)
}

/// The session of a numbered write, and its number in that session.
fn write_number(uri: &Uri) -> Option<(u64, u64)> {
    let number = |name| parameter(uri, name)?.parse().ok();
    number("session").zip(number("sequence"))
}

/// The response to a read.
fn read(store: &FaultyStore, key: &str, outcome: &Outcome) -> HttpResponse {
    let mut response = match outcome.results.as_deref() {
        Some([Value::Text(text)]) => response(200, text),
        Some([Value::List(list)]) => response(200, json!(list)),
        _ => response(404, "absent"),
    };
    let changed = store.store.last_changed(key, outcome.revision);
    let headers = response.headers_mut();
    headers.insert("x-store-revision", outcome.revision.0.into());
    changed.map(|changed| headers.insert("x-revision", changed.0.into()));
    response
}

fn put(store: &mut FaultyStore, key: &str, expected: Option<&str>, value: &str) -> HttpResponse {
    let guard = |expected: &str| Guard { key: key.to_owned(), expected: Some(expected.to_owned()) };
    let write = Step::Put { key: key.to_owned(), value: value.to_owned() };
    let guards = expected.map(guard).into_iter().collect();
    render(store.execute(&Transaction { guards, steps: vec![write] }), written)
}

fn watch(store: &mut FaultyStore, uri: &Uri) -> HttpResponse {
    let from = parameter(uri, "from").and_then(|from| from.parse().ok());
    match (parameter(uri, "key"), from) {
        (Some(key), Some(from)) => {
            let changes = store.watch(key, Revision(from));
            response(200, changes.iter().map(event).collect::<String>())
        }
        _ => response(400, "name a key and a revision"),
    }
}

/// The only member.
const MEMBERS: &str = r#"{"voters":["n1"],"outgoing":[],"learners":[],"index":0,"committed":true}"#;

/// The status of a cluster with one node: it leads, and everything is committed and applied.
fn status(store: &FaultyStore) -> serde_json::Value {
    let revision = store.store.latest().0;
    json!({
        "role": "leader",
        "term": 1,
        "leader": "n1",
        "applied": revision,
        "applied_digest": "",
        "state_digest": "",
        "commit": revision,
        "last_index": revision,
        "damaged": false,
        "snapshot_index": 0,
    })
}

fn render(reply: Reply, render: impl Fn(&Outcome) -> HttpResponse) -> HttpResponse {
    match reply {
        Reply::Outcome(outcome) => render(&outcome),
        Reply::Rejected => response(409, "aborted"),
    }
}

fn response(status: u16, body: impl ToString) -> HttpResponse {
    let response = Response::builder().status(status).body(Full::new(body.to_string().into()));
    response.expect("invariant: the status code is valid")
}

/// The response to a single write.
fn written(outcome: &Outcome) -> HttpResponse {
    response(200, json!({ "matched": outcome.results.is_some(), "revision": outcome.revision.0 }))
}

/// The response to a transaction.
fn transacted(outcome: &Outcome) -> HttpResponse {
    let result = |result: &Value| match result {
        Value::Text(text) => json!({ "value": text }),
        Value::List(list) => json!({ "list": list }),
        Value::Absent => json!({ "absent": true }),
        Value::Entries(_) | Value::Written => json!({}),
    };
    let results: serde_json::Value = outcome.results.iter().flatten().map(result).collect();
    let matched = outcome.results.is_some();
    response(200, json!({ "matched": matched, "revision": outcome.revision.0, "results": results }))
}

/// The response to a listing.
fn listing(outcome: &Outcome) -> HttpResponse {
    match outcome.results.as_deref() {
        Some([Value::Entries(entries)]) => response(200, json!({ "entries": entries })),
        _ => response(200, json!({ "entries": [] })),
    }
}

/// A line of a watch.
fn event(change: &Change) -> String {
    format!("{}\n", json!({ "revision": change.revision.0, "changes": [{ "value": change.value }] }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Injection;

    #[tokio::test]
    async fn correct_server_answers_as_the_raft_server() {
        let mut store = FaultyStore::new(Injection { anomaly: None, one_in: 1, seed: 0 });
        let append = r#"{"then": [{"append": "l", "value": "7"}, {"read": "l"}]}"#;
        let appended = json!({"matched": true, "revision": 3, "results": [{}, {"list": ["7"]}]});
        let appended_again = json!({"matched": true, "revision": 4, "results": [{}, {"list": ["7", "7"]}]});
        let put = r#"{"then": [{"put": "m", "value": "4"}, {"read": "m"}]}"#;
        let guarded = r#"{"guards": [{"key": "k", "value": null}], "then": [{"read": "k"}]}"#;
        for (request, body, expected) in [
            ("PUT /kv/k", "1", json!({"matched": true, "revision": 1})),
            ("PUT /kv/k?expect=2", "3", json!({"matched": false, "revision": 1})),
            ("PUT /kv/k?expect=1", "2", json!({"matched": true, "revision": 2})),
            // A numbered write is executed once in each session.
            ("POST /sessions", "", json!({"session": 1})),
            ("POST /sessions", "", json!({"session": 2})),
            ("POST /txn?session=1&sequence=1", append, appended.clone()),
            ("POST /txn?session=1&sequence=1", append, appended),
            ("POST /txn?session=2&sequence=1", append, appended_again.clone()),
            ("POST /txn?session=2&sequence=1", append, appended_again),
            ("POST /txn", guarded, json!({"matched": false, "revision": 4, "results": []})),
            // A transaction reads its own write.
            ("POST /txn", put, json!({"matched": true, "revision": 5, "results": [{}, {"value": "4"}]})),
            ("GET /kv/k", "", json!(2)),
            ("GET /kv?prefix=k", "", json!({"entries": [["k", "2"]]})),
            ("GET /watch?key=k&from=2", "", json!({"revision": 2, "changes": [{"value": "2"}]})),
        ] {
            let (method, uri) = request.split_once(' ').unwrap();
            let response = route(&mut store, &method.parse().unwrap(), &uri.parse().unwrap(), body);
            let answer = response.collect().await.unwrap().to_bytes();
            assert_eq!(serde_json::from_slice(&answer).ok(), Some(expected), "{request}");
        }
    }
}
