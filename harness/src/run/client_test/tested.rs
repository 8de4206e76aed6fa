//! The client that is tested, and its exchanges.

use std::time::{Duration, Instant};

use workloads::{Client, Completion, Request, Transcript};

use crate::run::cluster::connector::Connector;

/// How long a request is repeated: elections take time, and reads may be stale.
const REPEAT_LIMIT: Duration = Duration::from_secs(5);

/// An operation of the tested client, from the request to its outcome.
#[derive(Debug, Clone)]
pub(super) struct Exchange {
    pub(super) function: &'static str,
    pub(super) completion: Completion,
    pub(super) transcript: Transcript,
    pub(super) took: Duration,
    /// What was wrong with the client program itself.
    pub(super) problem: Option<String>,
}

impl Exchange {
    /// The outcome, as a history records it.
    pub(super) fn outcome(&self) -> &'static str {
        match self.completion {
            Completion::Ok(_) => "ok",
            Completion::Fail(_) => "fail",
            Completion::Info(_) => "info",
        }
    }

    pub(super) fn is_ok(&self) -> bool {
        matches!(self.completion, Completion::Ok(_))
    }
}

/// A client as a worker of a run has it: another one follows after an operation that did not succeed.
pub(super) struct TestedClient {
    connector: Connector,
    client: Box<dyn Client>,
}

impl TestedClient {
    pub(super) fn new(connector: Connector) -> anyhow::Result<Self> {
        Ok(Self { client: connector.client()?, connector })
    }

    pub(super) async fn invoke(&mut self, request: &Request) -> anyhow::Result<Exchange> {
        let (problems, start) = (self.connector.problems(), Instant::now());
        let completion = self.client.invoke(request).await;
        let took = start.elapsed();
        let problem = self.connector.problems().into_iter().find(|problem| !problems.contains(problem));
        let transcript = self.client.transcript(request);
        if !matches!(completion, Completion::Ok(_)) {
            self.client = self.connector.client()?;
        }
        Ok(Exchange { function: request.function(), completion, transcript, took, problem })
    }

    /// Repeats a request until its exchange `is_done`, or for too long; returns the last exchange.
    pub(super) async fn repeat(
        &mut self,
        request: &Request,
        is_done: impl Fn(&Exchange) -> bool,
    ) -> anyhow::Result<Exchange> {
        let deadline = Instant::now() + REPEAT_LIMIT;
        loop {
            let exchange = self.invoke(request).await?;
            if is_done(&exchange) || Instant::now() > deadline {
                return Ok(exchange);
            }
            tokio::time::sleep(super::PAUSE).await;
        }
    }

    /// The time in which it has to answer.
    pub(super) fn timeout(&self) -> Duration {
        self.connector.timeout()
    }

    /// Whether it took so long that a run kills it.
    pub(super) fn is_too_late(&self, exchange: &Exchange) -> bool {
        exchange.took >= 2 * self.timeout()
    }
}
