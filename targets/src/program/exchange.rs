//! The exchange between a running program and its clients: each sends one operation at a time, and waits for the answer. When the
//! program breaks the protocol, exits or hangs, every operation without an answer has an unknown outcome, and another program is
//! started.
//!
//! A switch between processes takes longer than an operation. So operations that are ready are written together, everything that has
//! arrived is read at once, and only half of the answers are passed on before the next write: the program works while shakedown does.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io::Cursor;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use internal::text::quoted;
use tokio::io::AsyncWriteExt;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep_until, timeout};
use workloads::Completion;

use super::pool::Problems;
use super::protocol::Answer;
use super::{Program, ProgramCommand, ProgramError, START_LIMIT, arrived_line, parse, read_line};

/// An operation on its way to the program.
pub(super) struct Operation {
    pub(super) id: u64,
    pub(super) line: Vec<u8>,
    pub(super) waiting: Waiting,
}

/// An answer and its line. Without one, an operation fails if it was not sent, and else has an unknown outcome.
type Answered = Result<(Answer, Vec<u8>), Completion>;

/// The client that waits for an answer.
pub(super) struct Waiting {
    /// `None` when it has got one, or does not wait any longer.
    client: Option<oneshot::Sender<Answered>>,
    /// No other client has this number before the operation is answered.
    _number: Arc<usize>,
}

impl Waiting {
    pub(super) fn new(number: Arc<usize>) -> (Self, oneshot::Receiver<Answered>) {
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
    pub(super) start_timeout: Duration,
    pub(super) operations: mpsc::UnboundedReceiver<Operation>,
    pub(super) started: watch::Sender<Option<Result<(), String>>>,
    pub(super) problems: Arc<Problems>,
}

impl Exchange {
    /// Returns when all clients were dropped.
    pub(super) async fn run(mut self) {
        loop {
            self.started.send_replace(None);
            let started = self.start().await;
            self.started.send_replace(Some(started.as_ref().map(drop).map_err(ToString::to_string)));
            match started {
                Ok(mut program) => {
                    let mut in_flight = InFlight::new(2 * self.timeout, self.start_timeout);
                    let Err(error) = self.exchange(&mut program, &mut in_flight).await else {
                        return program.end().await;
                    };
                    drop(program);
                    let reason = self.problems.remember(error);
                    for mut waiting in in_flight.into_waiting() {
                        waiting.finish(Err(Completion::Info(reason.clone())));
                    }
                }
                Err(error) => {
                    let reason = self.problems.remember(error);
                    // Another attempt follows when an operation needs it.
                    let Some(mut operation) = self.operations.recv().await else { return };
                    operation.waiting.finish(Err(Completion::Fail(reason)));
                }
            }
        }
    }

    /// Starts a program. Meanwhile operations wait, but not longer than their time limit.
    async fn start(&mut self) -> Result<Program, ProgramError> {
        let mut starting = pin!(Program::start(&self.command, self.timeout, START_LIMIT));
        loop {
            if let Ok(started) = timeout(self.timeout, &mut starting).await {
                return started;
            }
            while let Ok(mut operation) = self.operations.try_recv() {
                let reason = super::STILL_STARTING.to_owned();
                operation.waiting.finish(Err(Completion::Fail(reason)));
            }
        }
    }

    /// Passes operations and answers on until the program fails, or all clients were dropped.
    async fn exchange(
        &mut self,
        program: &mut Program,
        in_flight: &mut InFlight<Waiting>,
    ) -> Result<(), ProgramError> {
        let (mut lines, mut received) = (Cursor::new(Vec::new()), Vec::new());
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
                is_line = read_line(&mut program.output, &mut received) => match is_line? {
                    true => {
                        deliver(mem::take(&mut received), in_flight)?;
                        for _ in 1..in_flight.most.div_ceil(2) {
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
        let error = ProgramError::NoAnswer(in_flight.present_limit());
        for waiting in in_flight.overdue(Instant::now()).ok_or_else(|| error.clone())? {
            waiting.finish(Err(Completion::Info(self.problems.remember(error.clone()))));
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
        None => return Err(unexpected("its `id` is not that of an operation without a response".to_owned())),
    }
    Ok(())
}

/// The operations that a program has to answer, by their ids, and their time limit. `T` is what waits for the answer. No I/O and no
/// clock.
struct InFlight<T> {
    limit: Duration,
    /// The limit until the first answer. The greeting must not connect, so the first operation loads the driver.
    first_limit: Duration,
    operations: BTreeMap<u64, Sent<T>>,
    /// The number of answers so far.
    answers: u64,
    /// The greatest number of operations at a time.
    most: usize,
}

struct Sent<T> {
    due: Instant,
    /// The number of answers before.
    answers: u64,
    /// Whether its time is over. It stays here, because its answer may still arrive.
    is_late: bool,
    waiting: T,
}

impl<T> InFlight<T> {
    /// Every operation has to be answered within `limit`, and the first ones within the longer of both.
    fn new(limit: Duration, first_limit: Duration) -> Self {
        let first_limit = first_limit.max(limit);
        Self { limit, first_limit, operations: BTreeMap::new(), answers: 0, most: 0 }
    }

    fn present_limit(&self) -> Duration {
        if self.answers == 0 { self.first_limit } else { self.limit }
    }

    /// Adds an operation that is sent now.
    fn add(&mut self, id: u64, waiting: T, now: Instant) {
        let due = now + self.present_limit();
        self.operations.insert(id, Sent { due, answers: self.answers, is_late: false, waiting });
        self.most = self.most.max(self.operations.len());
    }

    /// Removes the operation of an answer. `None` if there is no such operation, or if it was answered before.
    fn answer(&mut self, id: u64) -> Option<T> {
        let sent = self.operations.remove(&id)?;
        self.answers += 1;
        Some(sent.waiting)
    }

    /// The operations whose time has just ended. `None` if the program hangs: it has answered nothing since one of them was sent.
    fn overdue(&mut self, now: Instant) -> Option<Vec<&mut T>> {
        let mut overdue = Vec::new();
        for sent in self.operations.values_mut().filter(|sent| !sent.is_late && sent.due <= now) {
            if sent.answers == self.answers {
                return None;
            }
            sent.is_late = true;
            overdue.push(&mut sent.waiting);
        }
        Some(overdue)
    }

    /// When the time of the next operation ends. None that is sent after `now` ends earlier.
    fn deadline(&self, now: Instant) -> Instant {
        let waiting = self.operations.values().filter(|sent| !sent.is_late);
        waiting.map(|sent| sent.due).fold(now + self.limit, Instant::min)
    }

    /// Everything that has no answer.
    fn into_waiting(self) -> impl Iterator<Item = T> {
        self.operations.into_values().map(|sent| sent.waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(2);

    #[test]
    fn operation_is_late_alone_if_others_are_answered() {
        let start = Instant::now();
        let mut in_flight = InFlight::new(LIMIT, LIMIT);
        let after = |seconds| start + Duration::from_secs(seconds);
        in_flight.add(1, "hangs", start);
        in_flight.add(2, "quick", start);
        assert_eq!(in_flight.answer(2), Some("quick"));
        in_flight.add(3, "slow", after(1));
        assert_eq!(in_flight.deadline(after(1)), after(2));
        assert_eq!(in_flight.overdue(after(2)), Some(vec![&mut "hangs"]));
        assert_eq!(in_flight.overdue(after(2)), Some(vec![]));
        assert_eq!(in_flight.deadline(after(2)), after(3));
        assert_eq!(in_flight.answer(1), Some("hangs"), "a late answer is no error");
        assert_eq!(in_flight.answer(1), None, "a repeated answer is one");
        assert_eq!(in_flight.answer(3), Some("slow"));
        assert_eq!(in_flight.deadline(after(2)), after(4));
    }

    #[test]
    fn operations_have_the_time_of_a_start_until_the_first_answer() {
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        let mut in_flight = InFlight::new(LIMIT, Duration::from_secs(30));

        in_flight.add(1, "loads the driver", start);
        in_flight.add(2, "waits for it", start);
        assert_eq!(in_flight.overdue(after(9)), Some(vec![]));

        in_flight.answer(1);
        in_flight.add(3, "hangs", after(10));
        assert_eq!(in_flight.deadline(after(10)), after(12));
        assert_eq!(in_flight.overdue(after(11)), Some(vec![]));
        assert_eq!(in_flight.overdue(after(12)), None);
    }

    #[test]
    fn program_hangs_if_it_answers_nothing() {
        let start = Instant::now();
        let mut in_flight = InFlight::new(LIMIT, LIMIT);
        in_flight.add(1, "quick", start);
        in_flight.answer(1);
        let later = start + Duration::from_secs(1);
        in_flight.add(2, "first", later);
        in_flight.add(3, "second", later);
        assert_eq!(in_flight.overdue(start + LIMIT), Some(vec![]));
        assert_eq!(in_flight.overdue(later + LIMIT), None);
        assert_eq!(in_flight.into_waiting().collect::<Vec<_>>(), ["first", "second"]);
    }
}
