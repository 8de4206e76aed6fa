//! The final reads of `durability`: every written key through every node, until it appears or the time is over.
//! Kept keys and those of `--vary many-keys` are read in the same way.
//!
//! The time counts from the end of the first round, so the last of many keys gets as much of it as the first.
//! All clients of the load share the work. Every read is recorded, and only the checker judges the results.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use history::{NodeId, Operations, Outcome, read_history};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;
use workloads::durability::Written;

use super::settle_time::SettleTime;
use crate::load::final_reads::FinalReads;
use crate::load::stop::Reason;
use crate::load::{Load, Session, join};

/// The pause after the first round. It doubles with each round, up to this part of the whole time.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE_DIVISOR: u32 = 8;

/// Finds the keys to read in a history.
type FindKeys = fn(&Operations) -> Vec<Written>;

/// Returns whether every node that serves has answered for every key.
pub(super) async fn perform(
    load: &Arc<Load>,
    reads: FinalReads,
    nodes: &[NodeId],
    history: &Path,
    keys: FindKeys,
    settle: Duration,
) -> anyhow::Result<bool> {
    let mut reader = ReadBack::open(load, reads, nodes, history, keys).await?;
    reader.round().await?;

    let deadline = SettleTime::of(settle);
    let mut pause = FIRST_PAUSE;
    let mut has_waited = false;
    while !reader.is_complete() && !reader.reads.stop.has(Reason::Broken) {
        sleep(deadline.left().min(pause)).await;
        pause = (2 * pause).min(settle / LONGEST_PAUSE_DIVISOR);

        // A key is missing only if a read that began after the deadline lacks it.
        let is_last = deadline.is_over();
        reader.round().await?;
        if is_last {
            break;
        }

        // Where acknowledged writes were late, the others may have arrived meanwhile too.
        if reader.is_complete() && !has_waited {
            has_waited = true;
            reader.forget_absent_keys();
        }
    }
    Ok(reader.has_read_all())
}

/// The last response of a node for a key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Response {
    Unread,
    Absent,
    Present,
}

struct Node {
    sessions: Vec<Session>,
    /// In the order of the keys.
    responses: Vec<Response>,
    /// Whether it refused the last round as followers do.
    is_follower: bool,
}

struct ReadBack {
    reads: FinalReads,
    keys: Arc<Vec<Written>>,
    nodes: Vec<Node>,
}

impl ReadBack {
    async fn open(
        load: &Arc<Load>,
        reads: FinalReads,
        nodes: &[NodeId],
        history: &Path,
        keys: FindKeys,
    ) -> anyhow::Result<Self> {
        load.recorder.flush().await;
        let path = history.to_owned();
        let (history, _) =
            spawn_blocking(move || read_history(&path)).await.context("cannot read the history")??;

        let operations = &history.operations;
        let keys = keys(operations);

        // Each client continues as a process that the load has not used.
        let last_process = (0..operations.len()).map(|at| operations.process(at).0).max().unwrap_or(0);
        let first_process = (last_process + 1).next_multiple_of(load.process_stride);
        let processes = first_process..first_process + load.clients().max(u32::try_from(nodes.len())?);

        let node = |(index, id): (usize, &NodeId)| {
            let own = processes.clone().skip(index).step_by(nodes.len());
            Node {
                sessions: own.map(|process| Session::open(load.clone(), process, id.clone(), true)).collect(),
                responses: vec![Response::Unread; keys.len()],
                is_follower: false,
            }
        };
        let nodes = nodes.iter().enumerate().map(node).collect();
        Ok(Self { reads, keys: Arc::new(keys), nodes })
    }

    /// The positions of the keys that a node has yet to return.
    fn pending(&self, node: &Node) -> Vec<usize> {
        let must_appear = |key: usize| match self.keys[key].outcome {
            Outcome::Ok => true,
            Outcome::Info => self.nodes.iter().any(|other| other.responses[key] == Response::Present),
            Outcome::Fail => false,
        };
        let is_pending = |key: &usize| match node.responses[*key] {
            Response::Unread => true,
            Response::Absent => must_appear(*key),
            Response::Present => false,
        };
        (0..self.keys.len()).filter(is_pending).collect()
    }

    fn is_complete(&self) -> bool {
        let mut serving = self.nodes.iter().filter(|node| !node.is_follower).peekable();
        serving.peek().is_some() && serving.all(|node| self.pending(node).is_empty())
    }

    fn has_read_all(&self) -> bool {
        let has_read = |node: &Node| !node.responses.contains(&Response::Unread);
        self.nodes.iter().any(has_read) && self.nodes.iter().all(|node| node.is_follower || has_read(node))
    }

    fn forget_absent_keys(&mut self) {
        for response in self.nodes.iter_mut().flat_map(|node| &mut node.responses) {
            if *response == Response::Absent {
                *response = Response::Unread;
            }
        }
    }

    /// Reads the pending keys of all nodes once.
    async fn round(&mut self) -> anyhow::Result<()> {
        let queue = |node| Queue { keys: self.pending(node), next: AtomicUsize::new(0) };
        let round = Arc::new(Round {
            reads: self.reads.clone(),
            keys: self.keys.clone(),
            queues: self.nodes.iter().map(queue).collect(),
        });

        let mut tasks = JoinSet::new();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            node.is_follower = false;
            for session in node.sessions.drain(..) {
                let round = round.clone();
                tasks.spawn(async move { Ok((index, round.read_in(session, index).await)) });
            }
        }

        for (index, part) in join(tasks, "a final reader panicked").await? {
            let node = &mut self.nodes[index];
            node.sessions.push(part.session);
            node.is_follower |= part.was_refused;
            for (key, response) in part.responses {
                node.responses[key] = response;
            }
        }
        Ok(())
    }
}

struct Round {
    reads: FinalReads,
    keys: Arc<Vec<Written>>,
    /// One for each node.
    queues: Vec<Queue>,
}

/// The keys that the sessions of a node share.
struct Queue {
    keys: Vec<usize>,
    next: AtomicUsize,
}

/// What one session has done in a round.
struct Part {
    session: Session,
    responses: Vec<(usize, Response)>,
    was_refused: bool,
}

impl Round {
    async fn read_in(&self, mut session: Session, node: usize) -> Part {
        let queue = &self.queues[node];

        // A follower that becomes the leader is read in the next round.
        let was_refused = AtomicBool::new(false);
        let gives_up = |error: &str| {
            let is_refusal = self.reads.is_refusal(error);
            was_refused.store(is_refusal, Ordering::Relaxed);
            is_refusal || !self.reads.has_recovered
        };

        let mut responses = Vec::new();
        while let Some(&key) = queue.keys.get(queue.next.fetch_add(1, Ordering::Relaxed)) {
            let answered = session.until_answered(&self.keys[key].read, &self.reads.stop, true, &gives_up);
            let Some(value) = answered.await else { break };
            responses.push((key, if value.is_null() { Response::Absent } else { Response::Present }));
        }
        Part { session, responses, was_refused: was_refused.into_inner() }
    }
}
