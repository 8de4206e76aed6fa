//! The interface to a target: requests, and their outcomes as a history records them.

use std::future::Future;
use std::pin::Pin;

use history::EventKind;
use serde_json::Value;

use crate::Request;

/// The outcome of a request, as far as the client knows it.
#[derive(Debug, Clone, PartialEq)]
pub enum Completion {
    /// It took effect, with this result: read → the value or `null`; compare-and-set → whether it matched; set read → the list of
    /// elements; write and add → `null`; put → its revision; leader → `[term, leader]`; members → `[revision, list]`; scan →
    /// `[revision, value]`; watch → such pairs in order; transaction → its steps with their results, or `false` if a guard did
    /// not hold.
    Ok(Value),
    /// It certainly had no effect.
    Fail(String),
    /// Unknown: it may or may not take effect, now or later.
    Info(String),
}

impl Completion {
    pub fn is_ok(&self) -> bool {
        matches!(self, Self::Ok(_))
    }

    pub fn kind(&self) -> EventKind {
        match self {
            Self::Ok(_) => EventKind::Ok,
            Self::Fail(_) => EventKind::Fail,
            Self::Info(_) => EventKind::Info,
        }
    }
}

/// How clients read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Reads {
    /// Linearizable, the default.
    Linearizable,
    /// From the memory of the node that is asked. Such reads may be stale.
    Local,
}

impl Reads {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl std::str::FromStr for Reads {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        internal::text::parse_variant(name)
    }
}

pub type Pending<'a, T = Completion> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The node that a client has sent a request to.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Responder {
    /// That of the client.
    #[default]
    Home,
    /// With its name or its address.
    Named(String),
    /// The client chooses nodes by itself, and has not said which.
    Unknown,
}

/// What a client sent for a request and what it received, as text for people.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Transcript {
    /// The request, as far as it is text.
    pub sent: String,
    /// The answer; empty if there was none.
    pub received: String,
}

/// One connection of one process to the node it is pinned to. After a request that did not succeed the harness drops the client
/// and opens another.
pub trait Client: Send {
    /// Sends a request and waits for its outcome, within the client's own time limit. Never retries a request that may have taken
    /// effect.
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a>;

    /// Whether nothing has arrived for a [`Request::TakeChanges`]. It is then left out, because its result would not show that the
    /// node works. Otherwise it has to be the next request.
    fn has_nothing_for<'a>(&'a mut self, _request: &'a Request) -> Pending<'a, bool> {
        Box::pin(std::future::ready(false))
    }

    /// The node that has got the last request.
    fn responder(&self) -> Responder {
        Responder::Home
    }

    /// What was sent and received for the last request, which was `request`. Empty for clients that have no text to show.
    fn transcript(&self, _request: &Request) -> Transcript {
        Transcript::default()
    }

    /// Why the response to the last request, which was `request`, has its outcome by the description.
    fn explanation(&self, _request: &Request) -> Option<String> {
        None
    }

    /// The status and the body of the last response, if nothing but that status has made it a success.
    fn response(&self) -> Option<(u16, &[u8])> {
        None
    }

    /// The name, index or address by which the last response refers to another node.
    fn leader_hint(&self) -> Option<String> {
        None
    }
}

/// The result of one of the requests of an operation. If it does not succeed, the operation ends with its completion.
pub(crate) async fn ask(client: &mut dyn Client, request: Request) -> Result<Value, Completion> {
    match client.invoke(&request).await {
        Completion::Ok(result) => Ok(result),
        other => Err(other),
    }
}
