//! A client of a system whose operations go through a client program.

use std::sync::Arc;

use history::NodeId;
use history::text::quoted;
use workloads::client::Pending;
use workloads::{Client, Completion, Request, Transcript};

use super::answer::{Answer, unknown};
use super::call::{Call, line};
use super::exchange::{Operation, Unanswered, Waiting};
use super::pool::{ClientNumber, RunningProgram};
use super::{ClientPrograms, ProgramError};

pub(super) struct ProgramClient {
    programs: ClientPrograms,
    home: NodeId,
    /// The program, and the number of this client. `None` before the first operation, while one is in progress, and after one that
    /// was given up: its answer may still come.
    program: Option<(RunningProgram, Arc<ClientNumber>)>,
    /// The last line that was sent.
    sent: Vec<u8>,
    /// The answer to it.
    received: Vec<u8>,
}

impl ProgramClient {
    pub(super) fn new(programs: ClientPrograms, home: NodeId) -> Self {
        Self { programs, home, program: None, sent: Vec::new(), received: Vec::new() }
    }

    /// Whether the node leads; `None` when the program did not answer.
    pub(super) async fn leads(&mut self) -> Option<bool> {
        self.call(Call::LEADER).await.ok()?.leads()
    }

    /// Sends a call and waits for its answer.
    async fn call(&mut self, call: Call<'_>) -> Result<Answer, Unanswered> {
        let (program, number) = self.program.take().unwrap_or_else(|| {
            let program = self.programs.take(&self.home);
            let number = program.number();
            (program, number)
        });
        let id = program.next_id();
        let client = self.programs.are_concurrent().then_some(number.number);
        self.received.clear();
        self.sent = line(&Call { id, client, ..call });
        let (waiting, answer) = Waiting::new(number.clone());
        program.send(Operation { id, line: self.sent.clone(), waiting });
        // Without a task the channel for the answer is closed too.
        let answered = answer.await.unwrap_or_else(|_| Err(Unanswered::ended()));
        self.program = Some((program, number));
        let (answer, line) = answered?;
        self.received = line;
        Ok(answer)
    }

    async fn perform(&mut self, request: &Request) -> Completion {
        let texts = self.programs.have_texts();
        let call = Call::new(request, texts);
        let function = call.function;
        match self.call(call).await {
            Ok(answer) => answer.completion(request, texts).unwrap_or_else(|reason| {
                let error = ProgramError::Invalid { function, line: quoted(&self.received), reason };
                let reason = error.to_string();
                self.programs.remember(error);
                unknown(request, reason)
            }),
            Err(Unanswered::NotSent(reason)) => Completion::Fail(reason),
            Err(Unanswered::Unknown(reason)) => unknown(request, reason),
        }
    }
}

impl Client for ProgramClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        Box::pin(self.perform(request))
    }

    fn transcript(&self, _request: &Request) -> Transcript {
        let text = |line: &[u8]| String::from_utf8_lossy(line).trim_end().to_owned();
        Transcript { sent: text(&self.sent), received: text(&self.received) }
    }
}

impl Drop for ProgramClient {
    fn drop(&mut self) {
        if let Some((program, _)) = self.program.take() {
            self.programs.put_back(&self.home, program);
        }
    }
}
