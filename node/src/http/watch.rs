//! `GET /watch`: changes as lines of JSON, as they are applied.
//!
//! | line | meaning |
//! |---|---|
//! | `{"revision":17,"changes":[…]}` | all selected changes of this revision; revisions ascend, without missing or repeated changes |
//! | `{"progress":17}` | all changes up to this revision were sent: the first line, and a heartbeat while there are no changes |
//! | `{"end":"compacted","oldest":9}` | the last line: the client was too slow, or this node installed a snapshot |
//! | `{"end":"stopping"}` | the last line: this node is stopping |
//!
//! A client resumes, at this or another node, from the revision after the last one that it received. A stream
//! without a last line was interrupted. For a slow client nothing is buffered except in its socket; the
//! changes stay in the history of the node.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Either;
use hyper::Response;
use hyper::body::{Body, Frame};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use serde_json::{Value as Json, json};
use tokio::sync::mpsc::{self, Sender};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::timeout;

use super::percent;
use super::response::{self, HttpResponse};
use crate::machine::{Batch, Change, ChangeKind, Compacted, Selection};
use crate::raft::{self, Index};
use crate::server::{Operation, Reply, Request, Watch};

/// How long a client may leave a batch unread.
const STALL_LIMIT: Duration = Duration::from_secs(30);

/// The body of a watch, produced only as fast as it is read.
pub(super) struct Lines(mpsc::Receiver<Bytes>);

impl Body for Lines {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        self.0.poll_recv(context).map(|lines| lines.map(|lines| Ok(Frame::data(lines))))
    }
}

/// Starts a watch and returns its response, or an error.
pub(super) async fn begin(
    watch: Watch,
    driver: Sender<Request>,
    permit: OwnedSemaphorePermit,
) -> HttpResponse {
    let selection = watch.selection.clone();
    let first = request(&driver, watch).await;
    let Reply::Changes { batch, .. } = &first else { return response::reply(first) };
    // The first line reports the revision after which the watch starts.
    let text = batch.changes.first().map(|(revision, _)| line(json!({ "progress": revision.0 - 1 })));
    let (sender, lines) = mpsc::channel(1);
    tokio::spawn(async move {
        send_all(text.unwrap_or_default(), first, selection, driver, sender).await;
        drop(permit);
    });
    let mut response = Response::new(Either::Right(Lines(lines)));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
    response
}

/// Requests the next batch. A node that is stopping drops the request.
async fn request(driver: &Sender<Request>, watch: Watch) -> Reply {
    let (reply, replied) = oneshot::channel();
    let _ = driver.send(Request { operation: Operation::Watch(watch), reply }).await;
    replied.await.unwrap_or(Reply::Core(raft::Response::NoQuorum))
}

/// Sends `text` and all batches from `reply` on, until the client disconnects or the watch ends.
async fn send_all(
    mut text: String,
    mut reply: Reply,
    selection: Selection,
    driver: Sender<Request>,
    lines: Sender<Bytes>,
) {
    loop {
        match &reply {
            Reply::Changes { batch, applied } => push_batch(&mut text, batch, *applied),
            Reply::Compacted(Compacted { oldest }) => {
                text = line(json!({ "end": "compacted", "oldest": oldest.0 }))
            }
            _ => text = line(json!({ "end": "stopping" })),
        }
        let sent = timeout(STALL_LIMIT, lines.send(std::mem::take(&mut text).into())).await;
        let (Ok(Ok(())), Reply::Changes { batch, .. }) = (sent, reply) else { return };
        let more = Watch { selection: selection.clone(), next: Some(batch.next), waits: true };
        reply = tokio::select! {
            reply = request(&driver, more) => reply,
            () = lines.closed() => return,
        };
    }
}

/// One line per revision, or a progress line if there are no changes.
fn push_batch(text: &mut String, batch: &Batch, applied: Index) {
    for revision in batch.changes.chunk_by(|(one, _), (other, _)| one == other) {
        let changes: Vec<Json> = revision.iter().map(|(_, change)| render(change)).collect();
        *text += &line(json!({ "revision": revision[0].0.0, "changes": changes }));
    }
    if batch.changes.is_empty() {
        // A client may start at a revision that this node has not applied yet.
        *text += &line(json!({ "progress": applied.0.min(batch.next.0 - 1) }));
    }
}

fn render(Change { key, kind, created, version }: &Change) -> Json {
    let (key, created) = (percent::encode(key), created.0);
    let (name, value) = match kind {
        ChangeKind::Put(value) => ("put", value),
        ChangeKind::Appended(element) => ("append", element),
        ChangeKind::Deleted => return json!({ "delete": key, "created": created, "version": version }),
    };
    json!({ name: key, "value": percent::encode(value), "created": created, "version": version })
}

fn line(content: Json) -> String {
    format!("{content}\n")
}
