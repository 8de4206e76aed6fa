//! Answers that arrive after their timeout.
//!
//! A failover takes about as long as a request may, so a request that is open during one is answered after its client has left. Those
//! answers come from the least tested code of a server. So half of the connections stay open after a timeout: the worker goes on as a
//! new process, and the old one keeps listening. The others hang up, because cancelled requests find bugs too.

use std::time::Duration;

use tokio::sync::watch;
use workloads::outcome::{Exchange, completion};
use workloads::{Client, Completion, Invocation, Responder, Rng};

use super::Connect;

/// How long a client listens, in request timeouts.
pub(super) const TIMEOUTS: u32 = 10;
/// Separates the choice of connections from the random numbers of templates.
const LISTENING_STREAM: u64 = 0x6c61_7465;

type Answer = (Completion, Responder);

pub(super) struct LateAnswers {
    /// Creates a client that waits for [`TIMEOUTS`].
    pub(super) connect: Connect,
    request_timeout: Duration,
    /// Whether the load is over. Each listener has a receiver.
    is_over: watch::Sender<bool>,
}

impl LateAnswers {
    pub(super) fn new(connect: Connect, request_timeout: Duration) -> Self {
        Self { connect, request_timeout, is_over: watch::Sender::new(false) }
    }

    /// Whether a connection is among those that stay open.
    pub(super) fn is_chosen(seed: u64, process: u32, connection: u64) -> bool {
        Rng::of(seed ^ LISTENING_STREAM, process, connection).below(2) == 0
    }

    /// Performs an operation until its timeout. Returns the completion with the client, or else the rest of the wait.
    pub(super) async fn perform(
        &self,
        invocation: &Invocation,
        mut client: Box<dyn Client>,
    ) -> Result<(Completion, Box<dyn Client>), Listener<impl Future<Output = Answer> + Send + use<>>> {
        let own = invocation.clone();
        let mut answer = Box::pin(async move { (own.perform(&mut *client).await, client) });
        if let Ok(answered) = tokio::time::timeout(self.request_timeout, &mut answer).await {
            return Ok(answered);
        }

        let answer = async {
            let (completion, client) = answer.await;
            (completion, client.responder())
        };
        Err(Listener { answer, unanswered: timed_out(invocation), is_over: self.is_over.subscribe() })
    }

    /// Returns when every listener has recorded its completion.
    pub(super) async fn hang_up(&self) {
        self.is_over.send_replace(true);
        self.is_over.closed().await;
    }
}

/// The completion of an operation whose answer has not arrived.
pub(super) fn timed_out(invocation: &Invocation) -> Completion {
    completion(invocation.is_read(), Exchange::NoAnswer("timeout".to_owned()))
}

/// A process that its worker has left.
pub(super) struct Listener<F> {
    answer: F,
    unanswered: Completion,
    is_over: watch::Receiver<bool>,
}

impl<F: Future<Output = Answer>> Listener<F> {
    pub(super) async fn listen<R: Future<Output = ()>>(
        mut self,
        record: impl FnOnce(Completion, Responder) -> R,
    ) {
        let (completion, responder) = tokio::select! {
            answer = self.answer => answer,
            _ = self.is_over.wait_for(|is_over| *is_over) => (self.unanswered, Responder::Home),
        };
        record(completion, responder).await;
    }
}
