//! HTTP responses. Every error has one status code and one identifier.

use std::fmt::Write;

use bytes::Bytes;
use http_body_util::{Either, Full};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use serde_json::{Value as Json, json};

use super::percent;
use super::watch::Lines;
use crate::machine::{
    Applied, Compacted, Effect, MAX_AHEAD, MAX_TRANSACTION_READ_BYTES, MAX_VALUE_BYTES, Outcome, Revision,
    SessionError, StepResult, Stored, TransactionError, Value,
};
use crate::raft::{self, ChangeError, NodeId};
use crate::server::Reply;

/// A response with a complete body, or with the lines of a watch.
pub(super) type HttpResponse = Response<Either<Full<Bytes>, Lines>>;

/// Why a request was rejected before it reached the driver: the response to it.
pub(super) type Rejection = Box<HttpResponse>;

pub(super) fn bad_request(detail: &str) -> Rejection {
    error(400, "bad-request", detail).into()
}

/// The rejection of a method that is not one of these.
pub(super) fn not_allowed(allow: &'static str) -> Rejection {
    let mut response = error(405, "method-not-allowed", "");
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allow));
    response.into()
}

/// The maximum size of a part of a request, and the error for a larger one.
pub(super) struct SizeLimit {
    pub(super) bytes: usize,
    part: &'static str,
    status: u16,
    code: &'static str,
}

impl SizeLimit {
    pub(super) const KEY: Self = Self { bytes: 1 << 10, part: "a key", status: 414, code: "key-too-long" };
    pub(super) const VALUE: Self =
        Self { bytes: MAX_VALUE_BYTES, part: "a value", status: 413, code: "value-too-large" };
    pub(super) const TRANSACTION: Self =
        Self { bytes: 2 << 20, part: "the body", status: 413, code: "transaction-too-large" };
    /// The body of an operator's request.
    pub(super) const CONTROL: Self =
        Self { bytes: 64 << 10, part: "the body", status: 413, code: "order-too-large" };

    pub(super) fn check(&self, size_bytes: usize) -> Result<(), Rejection> {
        if size_bytes > self.bytes { Err(self.exceeded()) } else { Ok(()) }
    }

    pub(super) fn exceeded(&self) -> Rejection {
        error(self.status, self.code, &format!("{} has at most {} bytes", self.part, self.bytes)).into()
    }
}

pub(super) fn reply(reply: Reply) -> HttpResponse {
    match reply {
        Reply::Applied(applied) => applied_response(applied),
        Reply::Core(response) => core_response(response),
        Reply::NoAddress(id) => {
            error(400, "no-address", &format!("the address of {id} is unknown; give it in the request"))
        }
        Reply::Value { found, revision } => at_revision(value(found), revision),
        Reply::Report(report) => json_response(StatusCode::OK, &report),
        Reply::Compacted(Compacted { oldest }) => {
            let detail = "these changes are no longer available; read the data and watch from its revision";
            let body = json!({ "error": "compacted", "oldest": oldest.0, "detail": detail });
            json_response(StatusCode::GONE, &body)
        }
        Reply::Metrics(text) => with_body(StatusCode::OK, "text/plain; version=0.0.4", text.into()),
        Reply::Changes { .. } | Reply::Listing { .. } => {
            unreachable!("invariant: the callers render these replies")
        }
    }
}

/// The response to a request that the core has rejected, or completed without an entry.
fn core_response(response: raft::Response) -> HttpResponse {
    match response {
        raft::Response::NotLeader(leader) => not_leader(leader),
        raft::Response::Overloaded => error(429, "overloaded", ""),
        raft::Response::UnknownOutcome => error(503, "unknown-outcome", ""),
        raft::Response::NoQuorum => error(503, "no-quorum", ""),
        raft::Response::ChangeRejected(error) => change_rejected(error),
        raft::Response::Transferred => json_response(StatusCode::OK, &json!({ "transferred": true })),
        raft::Response::NotTransferred => {
            let detail =
                "this node still leads: the other node is not a voter, does not respond or is behind";
            error(409, "not-transferred", detail)
        }
        response => unreachable!("invariant: the driver handles {response:?}"),
    }
}

pub(super) fn list(text: Bytes, revision: Revision) -> HttpResponse {
    at_revision(with_body(StatusCode::OK, "application/json", text), revision)
}

const REVISION: HeaderName = HeaderName::from_static("x-revision");
const CREATED_REVISION: HeaderName = HeaderName::from_static("x-created-revision");
const VERSION: HeaderName = HeaderName::from_static("x-version");
const STORE_REVISION: HeaderName = HeaderName::from_static("x-store-revision");

fn at_revision(mut response: HttpResponse, revision: Revision) -> HttpResponse {
    response.headers_mut().insert(STORE_REVISION, revision.0.into());
    response
}

fn value(found: Option<Stored>) -> HttpResponse {
    let Some(Stored { value, created, modified, version, .. }) = found else {
        return error(404, "absent", "");
    };
    let mut found = match value {
        Value::Raw(bytes) => with_body(StatusCode::OK, "application/octet-stream", bytes),
        Value::List(_) => json_response(StatusCode::OK, &content(&value)),
    };
    let headers = found.headers_mut();
    headers.insert(REVISION, modified.0.into());
    headers.insert(CREATED_REVISION, created.0.into());
    headers.insert(VERSION, version.into());
    found
}

fn applied_response(applied: Applied) -> HttpResponse {
    let Outcome { position, revision: Revision(revision), effect } = match applied {
        Applied::Registered(session) => return json_response(StatusCode::OK, &json!({ "session": session })),
        Applied::Rejected(error) => return session_error(error),
        Applied::Written(outcome) => outcome,
    };
    let (index, term) = (position.index.0, position.term.0);
    match effect {
        // Formatted without serde for speed: it is the most frequent response.
        Effect::Single { matched } => {
            let mut body = String::with_capacity(96);
            let _ = write!(
                body,
                r#"{{"index":{index},"term":{term},"revision":{revision},"matched":{matched}}}"#
            );
            with_body(StatusCode::OK, "application/json", body.into())
        }
        Effect::Transaction(done) => {
            let mut body =
                json!({ "index": index, "term": term, "revision": revision, "matched": done.matched });
            body["results"] = done.results.iter().map(step_result).collect();
            json_response(StatusCode::OK, &body)
        }
        Effect::Failed(error) => transaction_failed(error),
    }
}

fn step_result(result: &StepResult) -> Json {
    match result {
        StepResult::Read(None) => json!({ "absent": true }),
        StepResult::Read(Some(Stored { value, created, modified, version, .. })) => {
            let name = if matches!(value, Value::List(_)) { "list" } else { "value" };
            json!({ name: content(value), "revision": modified.0, "created": created.0, "version": version })
        }
        StepResult::Put { version } => json!({ "version": version }),
        StepResult::Deleted { existed } => json!({ "deleted": existed }),
        StepResult::Appended { length } => json!({ "length": length }),
    }
}

/// A value, or the elements of a list. They are percent-encoded, like keys, because JSON strings cannot hold
/// arbitrary bytes.
pub(super) fn content(value: &Value) -> Json {
    match value {
        Value::Raw(bytes) => percent::encode(bytes).into(),
        Value::List(list) => list.elements().map(percent::encode).collect(),
    }
}

fn transaction_failed(failure: TransactionError) -> HttpResponse {
    match failure {
        TransactionError::NotAList => error(409, "not-a-list", "the key has a value and not a list"),
        TransactionError::ListTooLarge => {
            let detail = format!("a list has at most {MAX_VALUE_BYTES} bytes, with 4 more for each element");
            error(413, "list-too-large", &detail)
        }
        TransactionError::ReadTooLarge => {
            let detail = format!("a transaction reads at most {MAX_TRANSACTION_READ_BYTES} bytes");
            error(413, "answer-too-large", &detail)
        }
    }
}

fn session_error(rejected: SessionError) -> HttpResponse {
    let expired =
        "the session has expired or never existed; register a new one, and read which writes were applied";
    let ahead = format!("a sequence number may be at most {MAX_AHEAD} ahead of `answered`");
    let (status, code, detail) = match rejected {
        SessionError::Expired => (410, "session-expired", expired),
        SessionError::Acknowledged => {
            (409, "already-answered", "the client has acknowledged the response to this write")
        }
        SessionError::TooFarAhead => (400, "too-far-ahead", &*ahead),
        SessionError::TooManySessions => (429, "too-many-sessions", ""),
        SessionError::TooManyResults => {
            (429, "too-many-answers", "too many results are kept; acknowledge responses with `answered`")
        }
    };
    error(status, code, detail)
}

/// The response to a rejected membership change: a reason for programs, and a sentence.
fn change_rejected(error: ChangeError) -> HttpResponse {
    let (reason, detail) = match error {
        ChangeError::Empty => ("empty", "the change is empty".into()),
        ChangeError::Pending => {
            ("pending", "another change is in progress; try again when it is complete".into())
        }
        ChangeError::TooEarly => (
            "too-early",
            "this leader has not committed an entry of its term yet; try again in a moment".into(),
        ),
        ChangeError::Member(id) => ("member", format!("{id} is already a member")),
        ChangeError::NotMember(id) => {
            ("not-member", format!("{id} is not a member, or not a learner that can be promoted"))
        }
        ChangeError::Behind(id) => {
            ("behind", format!("{id} lacks too much of the log; try again when it has caught up"))
        }
        ChangeError::NoVoter => ("no-voter", "the cluster would have no voters".into()),
    };
    let body = json!({ "error": "change-refused", "reason": reason, "detail": detail });
    json_response(StatusCode::CONFLICT, &body)
}

fn not_leader(leader: Option<NodeId>) -> HttpResponse {
    let body = json!({ "error": "not-leader", "leader": leader, "leader_client": null });
    let mut response = json_response(StatusCode::MISDIRECTED_REQUEST, &body);
    if let Some(leader) = leader {
        let value = HeaderValue::from_str(leader.as_str()).expect("invariant: node ids are printable ASCII");
        response.headers_mut().insert("x-raft-leader", value);
    }
    response
}

/// An error has a status, an identifier for programs, and usually a sentence.
pub(super) fn error(status: u16, code: &str, detail: &str) -> HttpResponse {
    let status = StatusCode::from_u16(status).expect("invariant: a valid status");
    let mut body = json!({ "error": code });
    if !detail.is_empty() {
        body["detail"] = detail.into();
    }
    json_response(status, &body)
}

fn json_response(status: StatusCode, body: &Json) -> HttpResponse {
    with_body(status, "application/json", body.to_string().into())
}

fn with_body(status: StatusCode, content_type: &'static str, body: Bytes) -> HttpResponse {
    let mut response = Response::new(Either::Left(Full::new(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
