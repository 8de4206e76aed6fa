//! The programs of the nodes: they are greeted when they start, read and written until they end.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use history::NodeId;
use internal::text::quoted;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::unix::pipe;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::mpsc::{self, OwnedPermit, Receiver, UnboundedReceiver};
use tokio::task::JoinSet;

use super::line;
use super::memory::Queued;
use super::network::{Mistake, MistakeKind, Network, ROUTER};
use crate::guardian::Pipes;

/// The most messages that wait for a program to read them; more are lost.
pub(super) const QUEUE_MESSAGES: usize = 1 << 16;
/// The longest line of a program.
const LINE_LIMIT_BYTES: u64 = 64 << 20;
/// The most messages that are written at once.
const BATCH_MESSAGES: usize = 256;

/// A node, with its present process if there is one.
#[derive(Default)]
pub(super) struct Node {
    /// The bodies of the first requests to each process.
    greetings: Vec<Value>,
    process: Mutex<Option<Process>>,
    /// How many of them the process has answered.
    answered: AtomicUsize,
    /// What it has written last, until it has answered all.
    last_line: Mutex<Option<String>>,
}

/// The queues of a process.
struct Process {
    /// Messages, which wait until it has answered its greetings.
    messages: mpsc::Sender<Queued>,
    /// Answers of services, which it may need before.
    served: mpsc::Sender<Queued>,
    /// Its answers to greetings.
    greeted: mpsc::Sender<Queued>,
}

/// Why a node cannot take a message.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NoPlace {
    NoProcess,
    QueueIsFull,
}

impl Node {
    /// A node that gets its name and those of all nodes first, and then a greeting, if there is one.
    pub(super) fn new(name: &NodeId, nodes: &[NodeId], greeting: Option<Value>) -> Self {
        let mut greetings = vec![json!({ "type": "init", "node_id": name, "node_ids": nodes })];
        greetings.extend(greeting);
        greetings.iter_mut().zip(1..).for_each(|(body, number)| body["msg_id"] = number.into());
        Self { greetings, ..Self::default() }
    }

    /// Whether its process has answered all greetings.
    pub(super) fn has_started(&self) -> bool {
        self.greeting().is_none()
    }

    /// The first greeting that its process has not answered.
    fn greeting(&self) -> Option<&Value> {
        self.greetings.get(self.answered.load(Ordering::Relaxed))
    }

    /// Remembers a line that may explain why the process does not start.
    pub(super) fn has_written(&self, line: &[u8]) {
        if !self.has_started() {
            *self.last_line.lock() = Some(quoted(line));
        }
    }

    /// Which answer is missing, and what came instead; `None` when the process has started.
    pub(super) fn missing_answer(&self) -> Option<String> {
        let greeting = self.greeting()?["type"].as_str()?;
        let instead = match &*self.last_line.lock() {
            Some(line) => format!("its last line was {line}"),
            None => "it printed nothing; does it flush its standard output after each line?".to_owned(),
        };
        Some(format!("it has not answered `{greeting}` ({instead})"))
    }

    fn set_answered(&self, greetings: usize) {
        self.answered.store(greetings, Ordering::Relaxed);
        *self.last_line.lock() = None;
    }

    /// A place in the queue for messages, or in that for answers of services.
    pub(super) fn place(&self, is_of_service: bool) -> Result<OwnedPermit<Queued>, NoPlace> {
        let process = self.process.lock();
        let Process { messages, served, .. } = process.as_ref().ok_or(NoPlace::NoProcess)?;
        let queue = if is_of_service { served } else { messages };
        queue.clone().try_reserve_owned().map_err(|error| match error {
            TrySendError::Full(_) => NoPlace::QueueIsFull,
            TrySendError::Closed(_) => NoPlace::NoProcess,
        })
    }

    /// Its process has answered the router.
    pub(super) fn has_answered(&self, message: Queued) {
        if let Some(process) = &*self.process.lock() {
            let _ = process.greeted.try_send(message);
        }
    }
}

/// Serves every process that is started, until it is aborted.
pub(super) async fn serve_all(network: Arc<Network>, mut started: UnboundedReceiver<(NodeId, Pipes)>) {
    let mut serving = JoinSet::new();
    while let Some((name, pipes)) = started.recv().await {
        serving.spawn(serve(Arc::clone(&network), name, pipes));
    }
    while serving.join_next().await.is_some() {}
}

/// Serves one process until its output ends.
async fn serve(network: Arc<Network>, name: NodeId, [input, output]: Pipes) {
    let (input, output) = (pipe::Sender::from_owned_fd(input), pipe::Receiver::from_owned_fd(output));
    let (Ok(input), Ok(output), Some(node)) = (input, output, network.node(&name)) else { return };
    let [(messages, queue), (served, answers), (greeted, greetings)] =
        [(); 3].map(|()| mpsc::channel(QUEUE_MESSAGES));
    let own = messages.clone();
    *node.process.lock() = Some(Process { messages, served, greeted });
    // The output of an earlier process may not be read to its end yet.
    node.set_answered(0);
    network.disconnect_all(&name);
    let writing = async {
        // A process that ends closes its input first.
        let _ = write(&network, &name, input, [queue, answers, greetings]).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = read(&network, &name, output) => {}
        () = writing => {}
    }
    let mut process = node.process.lock();
    if process.as_ref().is_some_and(|process| process.messages.same_channel(&own)) {
        *process = None;
        node.set_answered(0);
        network.disconnect_all(&name);
    }
}

/// Routes all lines of a process. A process that was killed may have left a line incomplete.
async fn read(network: &Network, name: &NodeId, output: pipe::Receiver) {
    let mut output = BufReader::new(output);
    loop {
        let mut message = Vec::new();
        let read = (&mut output).take(LINE_LIMIT_BYTES).read_until(b'\n', &mut message).await;
        let is_too_long = message.len() as u64 == LINE_LIMIT_BYTES;
        if read.is_err() || !message.ends_with(b"\n") && !is_too_long {
            return;
        }
        if !message.trim_ascii().is_empty()
            && let Err(mistake) = network.route(name, message)
        {
            network.report(mistake).await;
        }
    }
}

/// Greets a process, and then writes its messages.
async fn write(
    network: &Network,
    name: &NodeId,
    mut input: pipe::Sender,
    [mut messages, mut served, mut greeted]: [Receiver<Queued>; 3],
) -> io::Result<()> {
    let node = network.node(name).expect("invariant: it is served");
    for (greeting, number) in node.greetings.iter().zip(1_u64..) {
        let greeting = network.numbered(&line(ROUTER, &name.0, greeting));
        input.write_all(&greeting.expect("invariant: it is a message")).await?;
        let (answer, parsed) = loop {
            tokio::select! {
                answer = greeted.recv() => {
                    let Some(Queued { line: answer, .. }) = answer else { return Ok(()) };
                    let parsed: Value = serde_json::from_slice(&answer).unwrap_or_default();
                    // A program may answer an earlier greeting twice.
                    if parsed["body"]["in_reply_to"].as_u64().is_none_or(|answered| answered >= number) {
                        break (answer, parsed);
                    }
                }
                Some(message) = served.recv() => input.write_all(&message.line).await?,
                // After `init` a program may ask other nodes before it answers.
                Some(message) = messages.recv(), if number > 1 => input.write_all(&message.line).await?,
            }
        };
        if number == 1 && parsed["body"]["type"] != "init_ok" {
            network.report(Mistake::new(MistakeKind::NoInitOk, name, &answer)).await;
            return Ok(());
        }
        node.set_answered(number as usize);
    }
    drop(greeted);

    let mut input = BufWriter::new(input);
    let mut batch = Vec::new();
    loop {
        tokio::select! {
            count = messages.recv_many(&mut batch, BATCH_MESSAGES) => if count == 0 { return Ok(()) },
            Some(message) = served.recv() => batch.push(message),
        }
        for message in batch.drain(..) {
            input.write_all(&message.line).await?;
        }
        input.flush().await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_of_services_have_a_place_although_the_queue_of_messages_is_full() {
        let node = Node::new(&NodeId::numbered(1), &[], None);
        assert!(node.place(false).is_err() && node.place(true).is_err(), "there is no process");
        let [(messages, _messages), (served, _served), (greeted, _greeted)] =
            [(); 3].map(|()| mpsc::channel(1));
        *node.process.lock() = Some(Process { messages, served, greeted });
        let _taken = node.place(false).unwrap();
        assert_eq!(node.place(false).unwrap_err(), NoPlace::QueueIsFull);
        assert!(node.place(true).is_ok());
    }

    #[test]
    fn missing_answer_is_named_with_what_came_instead() {
        let node = Node::new(&NodeId::numbered(1), &[], Some(json!({ "type": "topology" })));
        let says = |words: &str| assert!(node.missing_answer().unwrap().contains(words), "{words}");
        says("not answered `init` (it printed nothing");
        node.has_written(b"hello\n");
        says("not answered `init` (its last line was `hello`)");
        node.set_answered(1);
        says("not answered `topology` (it printed nothing");
        node.set_answered(2);
        assert_eq!(node.missing_answer(), None);
    }
}
