//! The task that owns the node: it collects inputs, steps the core, and carries out the effects.
//!
//! # Order
//! The effects of one step are carried out in this order: start the write, send messages, apply entries,
//! answer requests. Nothing here waits for the disk: the core holds back what depends on durability.
//!
//! # Batching
//! After a wake-up the task yields once to all ready tasks and then takes everything that has arrived: one
//! step, one write, one append per follower. So batches grow under load, and without load there is no delay.

use std::time::Duration;

use serde_json::json;
use tokio::sync::mpsc::{Receiver, UnboundedReceiver};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use super::clock::{Clock, LogTime};
use super::peers::Peers;
use super::request::{Reply, Request};
use super::snapshot_thread::{SnapshotResult, SnapshotTask};
use super::trace::Trace;
use super::waiters::Waiters;
use super::watchers::Watchers;
use crate::error::NodeError;
use crate::events::EventLog;
use crate::hash::random;
use crate::machine::Machine;
use crate::metrics::Counters;
use crate::options::Options;
use crate::raft::{
    Committed, Config, Core, Effects, HardState, Index, Input, IoId, Jitter, Log, Membership, Millis, Nonce,
    Persist, RoleName, Status,
};
use crate::transport::Received;
use crate::wal::Recovered;
use crate::worker::Worker;

/// The interval between ticks of the core.
const TICK: Duration = Duration::from_millis(10);
/// The maximum number of requests, and of messages, in one step; the others wait for the next one.
const MAX_STEP_INPUTS: usize = 4_096;

/// A snapshot is made after this many applied bytes, however few entries they are, because the log stays in
/// memory until then.
const SNAPSHOT_BYTES: usize = 64 << 20;

/// The advice to the operator of a node that has lost data.
const DAMAGED_NEXT_STEP: &str = "none if a majority of the other voters works: this node recovers from them \
    and does not vote until then. If a majority is damaged, stop all nodes, keep their data directories \
    (damaged files end in .damaged), and restore a backup or the most complete directory on all nodes";

/// The queues of inputs for the driver.
#[derive(Debug)]
pub(crate) struct Inbox {
    pub(crate) requests: Receiver<Request>,
    pub(crate) messages: Receiver<Received>,
    /// Reports of the log thread, at most one per write.
    pub(crate) durable: UnboundedReceiver<IoId>,
    /// Reports of the snapshot thread, which encodes and stores one snapshot at a time.
    pub(crate) snapshots: UnboundedReceiver<SnapshotResult>,
}

/// The threads and connections that the driver uses.
pub(crate) struct Handles {
    pub(crate) wal: Worker<Persist>,
    pub(crate) snapshots: Worker<SnapshotTask>,
    pub(crate) peers: Peers,
    pub(crate) log: EventLog,
}

/// Owns the state of the node.
pub(crate) struct Driver {
    pub(super) core: Core,
    pub(super) machine: Machine,
    pub(super) waiters: Waiters,
    pub(super) watchers: Watchers,
    /// Dropped before `wal`, which holds the lock on the directory.
    snapshots: Worker<SnapshotTask>,
    wal: Worker<Persist>,
    pub(super) peers: Peers,
    pub(super) log: EventLog,
    trace: Trace,
    pub(super) id: String,
    snapshot_entries: u64,
    /// The last index of the latest snapshot.
    snapshot_at: Index,
    /// Whether a snapshot is being encoded.
    is_encoding: bool,
    /// The decoded state of a received snapshot, until the core installs it.
    received: Option<Machine>,
    /// Payload bytes applied since the latest snapshot.
    applied_bytes: usize,
    /// The members that `peers` reflects.
    members: Membership,
    pub(super) mutant: Option<String>,
    clock: Clock,
    next_tick: Instant,
    pub(super) log_time: LogTime,
    pub(super) inputs: Vec<Input>,
    pub(super) counters: Counters,
    /// The last logged status, to log changes only.
    pub(super) reported: Status,
    /// The last logged vote.
    pub(super) reported_vote: HardState,
    /// Whether the node is stopping and accepts no watchers.
    pub(super) is_stopping: bool,
    /// The index up to which watchers were notified.
    notified: Index,
}

impl Driver {
    /// Creates a driver from the recovered state. The members of an empty log are the `founders`.
    ///
    /// # Errors
    /// If the stored state cannot be decoded.
    pub(crate) fn new(
        config: Config,
        options: &Options,
        founders: Membership,
        recovered: Recovered,
        handles: Handles,
    ) -> Result<Self, NodeError> {
        let id = config.id.to_string();
        let Handles { wal, snapshots, mut peers, log } = handles;
        let Recovered { hard_state, snapshot, entries, damage } = recovered;
        let machine = snapshot.as_ref().map(|snapshot| Machine::decode(snapshot.state.clone()));
        let machine = machine.transpose()?.unwrap_or_default();
        let machine = machine.with_mutant(config.mutant);
        let entries = Log::recovered(snapshot.as_ref(), founders.clone(), entries);
        peers.connect_recovered(entries.members());
        let base = entries.base();
        let clock = Clock::start(&config);
        let mut core = Core::new(config, hard_state, entries, snapshot, Millis(0), jitter());
        if let Some(reason) = damage {
            core.mark_damaged(Nonce(random()));
            log.warn("storage-damaged", json!({ "reason": reason, "next_step": DAMAGED_NEXT_STEP }));
        }
        let (reported, started) = (core.status(), Instant::now());
        let trace = Trace::begin(options.trace.as_deref(), &core, options.join, log)
            .map_err(|source| NodeError::System { operation: "write the trace", source })?;
        let reported_vote = core.hard_state();
        log.info("started", json!({ "term": reported.term.0, "last_index": reported.last.index.0 }));
        Ok(Self {
            core,
            machine,
            waiters: Waiters::default(),
            watchers: Watchers::default(),
            wal,
            snapshots,
            peers,
            log,
            trace,
            id,
            snapshot_entries: options.snapshot_entries.max(1),
            snapshot_at: base.index,
            is_encoding: false,
            received: None,
            applied_bytes: 0,
            members: founders,
            mutant: options.mutant.clone(),
            clock,
            next_tick: started + TICK,
            log_time: LogTime::counted_until(started),
            inputs: Vec::new(),
            counters: Counters::default(),
            reported,
            reported_vote,
            is_stopping: false,
            notified: base.index,
        })
    }

    /// Runs until the future is dropped; queued inputs are kept.
    pub(crate) async fn run(&mut self, inbox: &mut Inbox) {
        loop {
            tokio::select! {
                Some(io) = inbox.durable.recv() => self.durable(io),
                Some(result) = inbox.snapshots.recv() => self.snapshot_done(result),
                Some((from, message)) = inbox.messages.recv() => self.inputs.push(Input::Receive { from, message }),
                Some(request) = inbox.requests.recv() => self.admit(request),
                () = sleep_until(self.next_tick) => {}
            }
            yield_now().await;
            self.collect(inbox);
            self.tick();
            let inputs = std::mem::take(&mut self.inputs);
            self.trace.receive(&inputs);
            // The time is read after the inputs were collected: a lease must be valid after the arrival of
            // the reads that it answers.
            let effects = self.core.step(self.clock.now(), inputs);
            self.trace.record_step(&self.core, &effects);
            self.perform(effects);
            self.notify_watchers();
            self.update_members();
            self.take_snapshot();
            self.log_changes();
        }
    }

    /// Starts a graceful stop: ends all watches and requests a leadership transfer. The receiver completes
    /// when the transfer has ended. Keep running the driver until then, and while requests are pending.
    pub(crate) fn prepare_to_stop(&mut self) -> oneshot::Receiver<Reply> {
        self.watchers.clear();
        self.is_stopping = true;
        let (reply, replied) = oneshot::channel();
        let request = self.waiters.add(None, reply);
        self.inputs.push(Input::Transfer { request, to: None });
        replied
    }

    fn collect(&mut self, inbox: &mut Inbox) {
        while let Ok(io) = inbox.durable.try_recv() {
            self.durable(io);
        }
        while self.inputs.len() < MAX_STEP_INPUTS
            && let Ok((from, message)) = inbox.messages.try_recv()
        {
            self.inputs.push(Input::Receive { from, message });
        }
        while self.inputs.len() < 2 * MAX_STEP_INPUTS
            && let Ok(request) = inbox.requests.try_recv()
        {
            self.admit(request);
        }
    }

    fn durable(&mut self, io: IoId) {
        self.trace.durable(io);
        self.inputs.push(Input::Persisted(io));
    }

    fn snapshot_done(&mut self, SnapshotResult { input, received }: SnapshotResult) {
        self.is_encoding &= !matches!(input, Input::Snapshot { .. });
        self.received = received.or(self.received.take());
        self.inputs.push(input);
    }

    fn tick(&mut self) {
        let now = Instant::now();
        if now >= self.next_tick {
            self.next_tick = now + TICK;
            if self.reported.role != RoleName::Leader {
                // The time before this node leads is counted by the previous leader.
                self.log_time = LogTime::counted_until(now);
            }
            self.inputs.push(Input::Tick { jitter: jitter() });
            self.waiters.expire(now);
            self.watchers.notify(&self.machine, self.core.status().applied, now);
        }
    }

    fn notify_watchers(&mut self) {
        let applied = self.core.status().applied;
        if applied != self.notified && !self.watchers.is_empty() {
            self.watchers.notify(&self.machine, applied, Instant::now());
        }
        self.notified = applied;
    }

    fn perform(&mut self, effects: Effects) {
        if let Some(write) = effects.persist {
            self.wal.send(write);
        }
        for (to, message) in effects.messages {
            self.peers.send(to, message);
        }
        if let Some(store) = effects.store {
            let (last, size_bytes) = (store.snapshot.last, store.snapshot.state.len());
            self.log.info("storing-snapshot", json!({ "last_index": last.index.0, "bytes": size_bytes }));
            self.snapshots.send(SnapshotTask::Store(store));
        }
        // A received snapshot that is not installed is obsolete: the log has advanced beyond it.
        let mut obsolete = self.received.take();
        if let Some(snapshot) = effects.install {
            let received = obsolete.expect("invariant: the snapshot to install has just been stored");
            obsolete = Some(self.install(snapshot.last.index, received));
        }
        if obsolete.is_some() {
            // Dropping a large state is slow, so it happens on another thread.
            std::thread::spawn(move || drop(obsolete));
        }
        let applied = self.core.status().applied;
        let has_applied = !effects.committed.is_empty();
        for committed in effects.committed {
            self.apply(&committed);
        }
        if has_applied {
            self.trace.applied(applied, || self.machine.digest());
        }
        for (request, response) in effects.responses {
            self.respond(request, response);
        }
    }

    /// Replaces the state machine by a received one that includes the entries up to `last`, and returns the
    /// old one.
    fn install(&mut self, last: Index, machine: Machine) -> Machine {
        let machine = machine.with_mutant(self.core.config().mutant);
        self.snapshot_at = last;
        self.counters.snapshots_installed += 1;
        self.applied_bytes = 0;
        self.log.info("snapshot-installed", json!({ "last_index": last.0 }));
        std::mem::replace(&mut self.machine, machine)
    }

    /// Starts a snapshot if enough was applied since the last one. The state machine continues meanwhile.
    fn take_snapshot(&mut self) {
        let applied = self.core.status().applied;
        let is_due = applied.0 >= self.snapshot_at.0 + self.snapshot_entries;
        if self.is_encoding || !is_due && self.applied_bytes < SNAPSHOT_BYTES {
            return;
        }
        self.snapshot_at = applied;
        self.counters.snapshots_made += 1;
        self.applied_bytes = 0;
        self.is_encoding = true;
        self.snapshots.send(SnapshotTask::Encode(applied, self.machine.view()));
    }

    /// Connects to new members.
    fn update_members(&mut self) {
        let members = self.core.log().members();
        // Compare the members, not their index: a truncated entry may be replaced by one at the same index.
        if *members != self.members {
            self.members = members.clone();
            self.peers.connect_changed(members);
            self.log.info("members", self.members_report());
        }
    }

    fn apply(&mut self, committed: &Committed) {
        self.counters.applied_entries += 1;
        self.applied_bytes += committed.entry.payload.size_bytes();
        let reply = self.machine.apply(committed).map_or(Reply::Changed, Reply::Applied);
        if let Some(waiter) = committed.request.and_then(|request| self.waiters.take(request)) {
            waiter.reply(reply);
        }
    }
}

fn jitter() -> Jitter {
    Jitter(random() as u16)
}
