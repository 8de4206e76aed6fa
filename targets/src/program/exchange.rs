//! The exchange between a running program and its clients: each sends one operation at a time, and waits for the answer. When the
//! program breaks the protocol, exits or hangs, every operation without an answer has an unknown outcome, and another program is
//! started.
//!
//! A switch between processes takes longer than an operation. So operations that are ready are written together, everything that has
//! arrived is read at once, and only half of the answers are passed on before the next write: the program works while shakedown does.

use std::future::poll_fn;
use std::io::Cursor;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use history::text::quoted;
use tokio::io::AsyncWriteExt;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep_until, timeout};

use super::answer::Answer;
use super::in_flight::InFlight;
use super::pool::{ClientNumber, Problems};
use super::process::{Program, START_LIMIT, arrived_line, parse, read_line};
use super::{ProgramCommand, ProgramError};

/// An operation on its way to the program.
pub(super) struct Operation {
    pub(super) id: u64,
    pub(super) line: Vec<u8>,
    pub(super) waiting: Waiting,
}

/// An answer and its line.
type Answered = Result<(Answer, Vec<u8>), Unanswered>;

/// Why an operation has no answer.
#[derive(Debug)]
pub(super) enum Unanswered {
    /// It was not sent.
    NotSent(String),
    /// It may take effect.
    Unknown(String),
}

impl Unanswered {
    /// The task has ended, with the run.
    pub(super) fn ended() -> Self {
        Self::Unknown("the client program has ended".to_owned())
    }
}

/// The client that waits for an answer.
pub(super) struct Waiting {
    /// `None` when it has got one, or does not wait any longer.
    client: Option<oneshot::Sender<Answered>>,
    /// No other client has this number before the operation is answered.
    _number: Arc<ClientNumber>,
}

impl Waiting {
    pub(super) fn new(number: Arc<ClientNumber>) -> (Self, oneshot::Receiver<Answered>) {
        let (client, answer) = oneshot::channel();
        (Self { client: Some(client), _number: number }, answer)
    }

    fn finish(&mut self, answered: Answered) {
        if let Some(client) = self.client.take() {
            // The client may have been dropped.
            let _ = client.send(answered);
        }
    }
}

/// Keeps a program running.
pub(super) struct Exchange {
    pub(super) command: ProgramCommand,
    pub(super) timeout: Duration,
    pub(super) operations: mpsc::UnboundedReceiver<Operation>,
    pub(super) started: watch::Sender<Option<Result<(), ProgramError>>>,
    pub(super) problems: Arc<Problems>,
}

impl Exchange {
    /// Returns when all clients were dropped.
    pub(super) async fn run(mut self) {
        loop {
            self.started.send_replace(None);
            let started = self.start().await;
            self.started.send_replace(Some(started.as_ref().map(|_| ()).map_err(Clone::clone)));
            match started {
                Ok(program) => {
                    if self.serve(program).await {
                        return;
                    }
                }
                Err(error) => {
                    let reason = error.to_string();
                    self.problems.remember(error);
                    // Another attempt follows when an operation needs it.
                    let Some(mut operation) = self.operations.recv().await else { return };
                    operation.waiting.finish(Err(Unanswered::NotSent(reason)));
                }
            }
        }
    }

    /// Starts a program. Meanwhile operations wait, but not longer than their time limit.
    async fn start(&mut self) -> Result<Box<Program>, ProgramError> {
        let mut starting = pin!(Program::start(&self.command, self.timeout, START_LIMIT));
        loop {
            if let Ok(started) = timeout(self.timeout, &mut starting).await {
                return started;
            }
            while let Ok(mut operation) = self.operations.try_recv() {
                let reason = "the client program is still starting".to_owned();
                operation.waiting.finish(Err(Unanswered::NotSent(reason)));
            }
        }
    }

    /// Passes operations and answers on until the program fails. Returns true when all clients were dropped instead.
    async fn serve(&mut self, mut program: Box<Program>) -> bool {
        let mut in_flight = InFlight::new(2 * self.timeout);
        let Err(error) = self.exchange(&mut program, &mut in_flight).await else {
            program.end().await;
            return true;
        };
        drop(program);
        let reason = error.to_string();
        self.problems.remember(error);
        for mut waiting in in_flight.into_waiting() {
            waiting.finish(Err(Unanswered::Unknown(reason.clone())));
        }
        false
    }

    async fn exchange(
        &mut self,
        program: &mut Program,
        in_flight: &mut InFlight<Waiting>,
    ) -> Result<(), ProgramError> {
        // It still has the greeting.
        program.line.clear();
        let mut lines = Cursor::new(Vec::new());
        let mut deadline = pin!(sleep_until(in_flight.deadline(Instant::now()).into()));
        loop {
            let is_written = lines.position() == lines.get_ref().len() as u64;
            tokio::select! {
                biased;
                written = program.input.write_buf(&mut lines), if !is_written => {
                    if written.is_err() {
                        // The program has exited. What it answered before is still to be read.
                        lines = Cursor::default();
                    }
                }
                operation = self.operations.recv(), if is_written => match operation {
                    Some(first) => {
                        lines.set_position(0);
                        self.ready(first, lines.get_mut(), in_flight);
                    }
                    None => return Ok(()),
                },
                is_line = read_line(&mut program.output, &mut program.line) => match is_line? {
                    true => {
                        deliver(mem::take(&mut program.line), in_flight)?;
                        for _ in 1..in_flight.most().div_ceil(2) {
                            let Some(line) = arrived_line(&mut program.output) else { break };
                            deliver(line, in_flight)?;
                        }
                        // The clients with an answer send their next operations.
                        let_ready_tasks_run().await;
                    }
                    false => return Err(program.exited().await),
                },
                () = &mut deadline => {
                    self.give_up(in_flight)?;
                    deadline.as_mut().reset(in_flight.deadline(Instant::now()).into());
                }
            }
        }
    }

    /// Replaces `lines` by those of all operations that are ready, of which the first has arrived.
    fn ready(&mut self, first: Operation, lines: &mut Vec<u8>, in_flight: &mut InFlight<Waiting>) {
        lines.clear();
        let (mut next, now) = (Some(first), Instant::now());
        while let Some(Operation { id, line, waiting }) = next {
            lines.extend_from_slice(&line);
            in_flight.add(id, waiting, now);
            next = self.operations.try_recv().ok();
        }
    }

    /// Ends the wait for operations whose time is over.
    fn give_up(&self, in_flight: &mut InFlight<Waiting>) -> Result<(), ProgramError> {
        let error = ProgramError::NoAnswer(2 * self.timeout);
        for waiting in in_flight.overdue(Instant::now()).ok_or_else(|| error.clone())? {
            self.problems.remember(error.clone());
            waiting.finish(Err(Unanswered::Unknown(error.to_string())));
        }
        Ok(())
    }
}

/// Lets all tasks run that are ready. Unlike [`tokio::task::yield_now`] it does not ask the kernel for events.
async fn let_ready_tasks_run() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Passes an answer to its client.
fn deliver(line: Vec<u8>, in_flight: &mut InFlight<Waiting>) -> Result<(), ProgramError> {
    let unexpected = |reason| ProgramError::Unexpected { line: quoted(&line), reason };
    let answer: Answer = parse(&line, unexpected)?;
    match in_flight.answer(answer.id) {
        Some(mut waiting) => waiting.finish(Ok((answer, line))),
        None => return Err(unexpected("its `id` is not that of an operation without an answer".to_owned())),
    }
    Ok(())
}
