//! The client programs of a run, and the clients whose operations go through them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use history::NodeId;
use history::text::quoted;
use tokio::sync::{mpsc, watch};
use workloads::client::Pending;
use workloads::{Client, Completion, Request, Transcript};

use super::answer::{Answer, unknown};
use super::call::{Call, line};
use super::exchange::{Exchange, Operation, Unanswered, Waiting};
use super::{Offer, ProgramCommand, ProgramError};

/// The running client programs of a run, started before the load and kept between clients: one for each worker, or one for each
/// node if they are concurrent. Clones share them. The programs end when the last clone and the last client are dropped.
#[derive(Clone)]
pub struct ClientPrograms(Arc<Shared>);

struct Shared {
    timeout: Duration,
    offer: Offer,
    command: Box<dyn Fn(&NodeId) -> ProgramCommand + Send + Sync>,
    /// The programs that a client can take: those without a client, or the one for all clients of a node.
    free: Mutex<BTreeMap<NodeId, Vec<RunningProgram>>>,
    problems: Arc<Problems>,
}

impl ClientPrograms {
    /// No program yet. `timeout` is the time in which a program has to answer; one that takes more than twice as long is killed.
    /// `offer` is what it says in its greeting.
    pub fn new(
        timeout: Duration,
        offer: Offer,
        command: impl Fn(&NodeId) -> ProgramCommand + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(Shared {
            timeout,
            offer,
            command: Box::new(command),
            free: Mutex::default(),
            problems: Arc::default(),
        }))
    }

    /// Starts the programs for that many clients of a node, and waits for their greetings.
    ///
    /// # Errors
    /// The first error of a program.
    pub async fn prepare(&self, home: &NodeId, count: usize) -> Result<(), ProgramError> {
        let programs: Vec<_> = (0..count).map(|_| self.take(home)).collect();
        for program in programs {
            program.ready().await?;
            self.put_back(home, program);
        }
        Ok(())
    }

    /// Whether one program serves all clients of a node.
    pub fn are_concurrent(&self) -> bool {
        self.0.offer.is_concurrent
    }

    /// Whether the values of registers are texts.
    pub(super) fn have_texts(&self) -> bool {
        self.0.offer.functions.have_texts()
    }

    /// A client of a node. If no program is free, one is started at the first request.
    pub fn client(&self, home: &NodeId) -> Box<dyn Client> {
        Box::new(ProgramClient::new(self.clone(), home.clone()))
    }

    /// Whether a node leads, by the function `leader`; `None` when it did not answer.
    pub async fn leads(&self, home: &NodeId) -> Option<bool> {
        ProgramClient::new(self.clone(), home.clone()).leads().await
    }

    /// What was wrong with the programs themselves, not with the system: one message for each kind of error.
    pub fn problems(&self) -> Vec<String> {
        self.0.problems.messages(|_| true)
    }

    /// Those of [`Self::problems`] that are errors in the program, whatever the system does.
    pub fn protocol_errors(&self) -> Vec<String> {
        self.0.problems.messages(ProgramError::breaks_protocol)
    }

    pub(super) fn remember(&self, error: ProgramError) {
        self.0.problems.remember(error);
    }

    /// A program for a client of a node.
    pub(super) fn take(&self, home: &NodeId) -> RunningProgram {
        let mut free = locked(&self.0.free);
        let free = free.entry(home.clone()).or_default();
        let program = free.pop().unwrap_or_else(|| self.start(home));
        if self.are_concurrent() {
            free.push(program.clone());
        }
        program
    }

    /// Keeps the program of a client for the next one.
    pub(super) fn put_back(&self, home: &NodeId, program: RunningProgram) {
        if !self.are_concurrent() {
            locked(&self.0.free).entry(home.clone()).or_default().push(program);
        }
    }

    fn start(&self, home: &NodeId) -> RunningProgram {
        let (sender, operations) = mpsc::unbounded_channel();
        let (started, receiver) = watch::channel(None);
        let (command, timeout, problems) = ((self.0.command)(home), self.0.timeout, self.0.problems.clone());
        tokio::spawn(Exchange { command, timeout, operations, started, problems }.run());
        let (numbers, last_id) = (Arc::default(), Arc::default());
        RunningProgram { operations: sender, started: receiver, numbers, last_id }
    }
}

/// A program that is started again whenever it fails. It ends when the last clone is dropped.
#[derive(Clone)]
pub(super) struct RunningProgram {
    operations: mpsc::UnboundedSender<Operation>,
    /// The result of the present start; `None` while the program is starting.
    started: watch::Receiver<Option<Result<(), ProgramError>>>,
    numbers: Arc<Numbers>,
    last_id: Arc<AtomicU64>,
}

impl RunningProgram {
    /// Waits until the program has started.
    ///
    /// # Errors
    /// Why it could not.
    async fn ready(&self) -> Result<(), ProgramError> {
        let mut started = self.started.clone();
        let result = started.wait_for(Option::is_some).await.map(|result| result.clone());
        result.ok().flatten().expect("invariant: the task runs while there is a sender of operations")
    }

    /// A number for another client.
    pub(super) fn number(&self) -> Arc<ClientNumber> {
        self.numbers.take()
    }

    pub(super) fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Sends an operation. If the program has ended, the operation is dropped, which its client notices.
    pub(super) fn send(&self, operation: Operation) {
        let _ = self.operations.send(operation);
    }
}

/// The numbers by which a program tells its clients apart.
#[derive(Default)]
pub(super) struct Numbers(Mutex<Free>);

#[derive(Default)]
struct Free {
    returned: BTreeSet<u32>,
    /// The greatest number that was ever taken.
    greatest: u32,
}

/// A number that no other client has until this is dropped.
pub(super) struct ClientNumber {
    pub(super) number: u32,
    numbers: Arc<Numbers>,
}

impl Numbers {
    /// The smallest free number, so that a program keeps few connections.
    pub(super) fn take(self: &Arc<Self>) -> Arc<ClientNumber> {
        let mut free = locked(&self.0);
        let number = free.returned.pop_first().unwrap_or_else(|| {
            free.greatest += 1;
            free.greatest
        });
        Arc::new(ClientNumber { number, numbers: self.clone() })
    }
}

impl Drop for ClientNumber {
    fn drop(&mut self) {
        locked(&self.numbers.0).returned.insert(self.number);
    }
}

/// The maximum number of different problems that are remembered.
const LIMIT: usize = 10;

/// The errors of client programs: one for each reason.
#[derive(Default)]
pub(super) struct Problems(Mutex<Vec<Problem>>);

/// An error, and how often there was one with the same reason.
struct Problem {
    error: ProgramError,
    times: u64,
}

impl Problems {
    pub(super) fn remember(&self, error: ProgramError) {
        let mut problems = locked(&self.0);
        let is_full = problems.len() == LIMIT;
        match problems.iter_mut().find(|problem| problem.error.is_like(&error)) {
            Some(problem) => problem.times += 1,
            None if is_full => {}
            None => problems.push(Problem { error, times: 1 }),
        }
    }

    /// A message for each error that is wanted.
    pub(super) fn messages(&self, are_wanted: impl Fn(&ProgramError) -> bool) -> Vec<String> {
        let message = |Problem { error, times }: &Problem| match times {
            1 => error.to_string(),
            _ => format!("{error} ({times} times)"),
        };
        locked(&self.0).iter().filter(|problem| are_wanted(&problem.error)).map(message).collect()
    }
}

/// Every change is a single step, so a panic elsewhere leaves the value consistent.
pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct ProgramClient {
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
    fn new(programs: ClientPrograms, home: NodeId) -> Self {
        Self { programs, home, program: None, sent: Vec::new(), received: Vec::new() }
    }

    /// Whether the node leads; `None` when the program did not answer.
    async fn leads(&mut self) -> Option<bool> {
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
