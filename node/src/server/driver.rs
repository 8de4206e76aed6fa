//! The task that owns the node: it collects inputs, steps the core, and carries out the effects.
//!
//! # Order
//! The effects of one step are carried out in this order: start the write, send messages, apply entries,
//! answer requests. Nothing here waits for the disk: the core holds back what depends on durability.
//!
//! # Batching
//! After a wake-up the task yields once to all ready tasks and then takes everything that has arrived: one
//! step, one write, one append per follower. So batches grow under load, and without load there is no delay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::sync::mpsc::Receiver;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use super::Listeners;
use super::clock::{Clock, LogTime};
use super::metrics::{Counters, Metrics};
use super::requests::{Operation, Reply, Request, Waiting, Watch};
use super::threads::{self, SnapshotResult, SnapshotTask, Worker};
use super::trace::Trace;
use crate::NodeError;
use crate::events::EventLog;
use crate::hash::random;
use crate::identity::Identity;
use crate::machine::{Machine, Selection};
use crate::options::Options;
use crate::raft::{
    Committed, Core, Effects, HardState, Index, Input, IoId, Jitter, Log, Membership, Millis, Nonce, Persist,
    RequestId, RoleName, Status,
};
use crate::transport::Peers;
use crate::wal::{Folder, RealDisk, Recovered, Wal, WalConfig};

const TICK_INTERVAL: Duration = Duration::from_millis(10);
/// The maximum number of requests, and of messages, in one step; the others wait for the next one.
const MAX_STEP_INPUTS: usize = 4_096;

/// A snapshot is made after this many applied bytes, however few entries they are, because the log stays in
/// memory until then.
const SNAPSHOT_BYTES: usize = 64 << 20;

/// The advice to the operator of a node that has lost data.
const DAMAGED_NEXT_STEP: &str = "none if a majority of the other voters works: this node recovers from them \
    and does not vote until then. If a majority is damaged, stop all nodes, copy their data directories \
    (damaged files end in .damaged), and delete the file DAMAGED on as few nodes as a majority needs. \
    Acknowledged writes that only damaged files had are then lost";

#[derive(Debug)]
pub(crate) struct Inbox {
    pub(crate) requests: Receiver<Request>,
    pub(crate) messages: Receiver<Input>,
}

pub(crate) struct Driver {
    pub(super) core: Core,
    pub(super) machine: Machine,
    /// Pending requests, in the order of their arrival and therefore of their deadlines.
    pub(super) waiters: BTreeMap<RequestId, Waiting<Option<Selection>>>,
    pub(super) last_request: RequestId,
    pub(super) watchers: Vec<Waiting<Watch>>,
    /// Dropped before `wal`, which holds the lock on the directory.
    snapshots: Worker<SnapshotTask, SnapshotResult>,
    wal: Worker<Persist, IoId>,
    pub(super) peers: Peers,
    pub(super) log: EventLog,
    trace: Option<Trace>,
    pub(super) metrics: Arc<Metrics>,
    snapshot_entries: u64,
    /// The last index of the latest snapshot.
    snapshot_at: Index,
    is_encoding_snapshot: bool,
    /// The decoded state of a received snapshot, until the core installs it.
    received: Option<Machine>,
    /// Payload bytes applied since the latest snapshot.
    applied_bytes: usize,
    /// The members that `peers` reflects.
    members: Membership,
    clock: Clock,
    next_tick: Instant,
    pub(super) log_time: LogTime,
    pub(super) inputs: Vec<Input>,
    pub(super) counters: Counters,
    /// The last logged status, to log changes only.
    reported: Status,
    /// The last logged vote.
    reported_vote: HardState,
    /// Whether the node is stopping and accepts no watchers.
    pub(super) is_stopping: bool,
}

impl Driver {
    /// Recovers the node from its data directory, starts its threads, and connects to its peers.
    ///
    /// # Errors
    /// If the options are invalid, or the stored state cannot be read.
    pub(crate) fn open(options: &Options, listeners: &Listeners) -> Result<Self, NodeError> {
        let (config, addresses) = (options.config()?, options.peers()?);
        let (log, folder) = (EventLog(config.id), Folder::new(RealDisk, &options.data));
        let wal_config = WalConfig { mutant: config.mutant, ..WalConfig::new(config.id) };
        let (wal, recovered) = Wal::open(folder.clone(), wal_config)?;
        let (identity, founders) =
            Identity::recover(config.id, folder.clone(), options.founders()?, &options.cluster_token)?;
        log.info("listening", json!({ "client": listeners.client_address, "peer": listeners.peer_address }));

        let Recovered { hard_state, snapshot, entries, damage } = recovered;
        let machine = snapshot.as_ref().map(|snapshot| Machine::decode(snapshot.state.clone()));
        let machine = machine.transpose()?.unwrap_or_default().with_mutant(config.mutant);
        let entries = Log::recovered(snapshot.as_ref(), founders.clone(), entries);
        let peers = Peers::new(identity, addresses, entries.members());
        let (base, clock, metrics) = (entries.base(), Clock::start(&config), Arc::<Metrics>::default());
        let mut core = Core::new(config, hard_state, entries, snapshot, Millis(0), jitter());
        if let Some(reason) = damage {
            core.mark_damaged(Nonce(random()));
            log.warn("storage-damaged", json!({ "reason": reason, "next_step": DAMAGED_NEXT_STEP }));
        }
        let (reported, started) = (core.status(), Instant::now());
        let trace = options.trace.as_ref().map(|path| Trace::begin(path, &core, options.join)).transpose();
        let trace = trace.map_err(|error| NodeError(format!("cannot write the trace: {error}")))?;
        let reported_vote = core.hard_state();
        log.info("started", json!({ "term": reported.term.0, "last_index": reported.last.index.0 }));
        Ok(Self {
            core,
            machine,
            waiters: BTreeMap::new(),
            last_request: RequestId(0),
            watchers: Vec::new(),
            wal: threads::write_log(wal, log, metrics.clone()),
            snapshots: threads::make_snapshots(folder, wal_config),
            peers,
            log,
            trace,
            metrics,
            snapshot_entries: options.snapshot_entries.max(1),
            snapshot_at: base.index,
            is_encoding_snapshot: false,
            received: None,
            applied_bytes: 0,
            members: founders,
            clock,
            next_tick: started + TICK_INTERVAL,
            log_time: LogTime { counted: started },
            inputs: Vec::new(),
            counters: Counters::default(),
            reported,
            reported_vote,
            is_stopping: false,
        })
    }

    /// Runs until the future is dropped; queued inputs are kept.
    pub(crate) async fn run(&mut self, inbox: &mut Inbox) {
        loop {
            tokio::select! {
                Some(io) = self.wal.results.recv() => self.inputs.push(Input::Persisted(io)),
                Some(result) = self.snapshots.results.recv() => self.snapshot_done(result),
                Some(input) = inbox.messages.recv() => self.inputs.push(input),
                Some(request) = inbox.requests.recv() => self.admit(request),
                () = sleep_until(self.next_tick) => {}
            }
            yield_now().await;
            self.collect(inbox);
            self.tick();
            let effects = self.step();
            self.perform(effects);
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
        self.admit(Request { operation: Operation::Transfer(None), reply });
        replied
    }

    fn collect(&mut self, inbox: &mut Inbox) {
        while let Ok(io) = self.wal.results.try_recv() {
            self.inputs.push(Input::Persisted(io));
        }
        while self.inputs.len() < MAX_STEP_INPUTS
            && let Ok(input) = inbox.messages.try_recv()
        {
            self.inputs.push(input);
        }
        while self.inputs.len() < 2 * MAX_STEP_INPUTS
            && let Ok(request) = inbox.requests.try_recv()
        {
            self.admit(request);
        }
    }

    fn snapshot_done(&mut self, SnapshotResult { input, received }: SnapshotResult) {
        self.is_encoding_snapshot &= !matches!(input, Input::Snapshot { .. });
        self.received = received.or(self.received.take());
        self.inputs.push(input);
    }

    fn tick(&mut self) {
        let now = Instant::now();
        if now >= self.next_tick {
            self.next_tick = now + TICK_INTERVAL;
            if self.reported.role != RoleName::Leader {
                // The time before this node leads is counted by the previous leader.
                self.log_time.counted = now;
            }
            self.inputs.push(Input::Tick(jitter()));
            self.expire_requests(now);
            self.notify_watchers(now);
        }
    }

    fn step(&mut self) -> Effects {
        if let Some(trace) = &mut self.trace {
            self.inputs.iter().for_each(|input| trace.receive(input));
        }
        // The time is read after the inputs were collected: a lease must be valid after the arrival of the
        // reads that it answers.
        let effects = self.core.step(self.clock.now(), std::mem::take(&mut self.inputs));
        if let Some(Err(error)) = self.trace.as_mut().map(|trace| trace.record_step(&self.core, &effects)) {
            self.log.warn("trace-ended", json!({ "error": error.to_string() }));
            self.trace = None;
        }
        effects
    }

    fn perform(&mut self, effects: Effects) {
        let has_changes = effects.install.is_some() || !effects.committed.is_empty();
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
            let received = received.with_mutant(self.core.config().mutant);
            obsolete = Some(std::mem::replace(&mut self.machine, received));
            (self.snapshot_at, self.applied_bytes) = (snapshot.last.index, 0);
            self.counters.snapshots_installed += 1;
            self.log.info("snapshot-installed", json!({ "last_index": snapshot.last.index.0 }));
        }
        if obsolete.is_some() {
            // Dropping a large state is slow, so it happens on another thread.
            std::thread::spawn(move || drop(obsolete));
        }
        effects.committed.iter().for_each(|committed| self.apply(committed));
        if let Some(trace) = self.trace.as_mut().filter(|_| !effects.committed.is_empty()) {
            trace.applied(self.core.status().applied, &self.machine.digest());
        }
        for (request, response) in effects.responses {
            self.respond(request, response);
        }
        if has_changes && !self.watchers.is_empty() {
            self.notify_watchers(Instant::now());
        }
    }

    /// Starts a snapshot if enough was applied since the last one. The state machine continues meanwhile.
    fn take_snapshot(&mut self) {
        let applied = self.core.status().applied;
        let is_due = applied.0 >= self.snapshot_at.0 + self.snapshot_entries;
        if self.is_encoding_snapshot || !is_due && self.applied_bytes < SNAPSHOT_BYTES {
            return;
        }
        self.snapshot_at = applied;
        self.counters.snapshots_made += 1;
        self.applied_bytes = 0;
        self.is_encoding_snapshot = true;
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
        let applied = self.machine.apply(committed);
        if let Some(waiter) = committed.request.and_then(|request| self.waiters.remove(&request)) {
            waiter.reply(applied.map_or_else(|| Reply::Report(json!({ "changed": true })), Reply::Applied));
        }
    }

    /// Logs votes, and changes of leader, role and term.
    fn log_changes(&mut self) {
        let (status, vote) = (self.core.status(), self.core.hard_state());
        if vote != self.reported_vote {
            self.reported_vote = vote;
            if let Some(candidate) = vote.vote {
                self.log.info("voted", json!({ "term": vote.term.0, "for": candidate }));
            }
        }
        if self.reported.damaged && !status.damaged {
            self.reported.damaged = false;
            self.log.info("storage-restored", json!({ "last_index": status.last.index.0 }));
        }
        let key = |status: &Status| (status.term, status.leader, status.role);
        if key(&status) == key(&self.reported) {
            return;
        }
        if status.leader != self.reported.leader {
            self.counters.leader_changes += 1;
        }
        let event = match (self.reported.role, status.role, status.leader) {
            (_, RoleName::Leader, _) => {
                self.counters.leaderships += 1;
                "became-leader"
            }
            (RoleName::Leader, _, _) => "stepped-down",
            (_, RoleName::PreCandidate, _) => "asking-for-pre-votes",
            (_, RoleName::Candidate, _) => "asking-for-votes",
            (_, _, Some(_)) => "following",
            (_, _, None) => "leaderless",
        };
        let fields = json!({ "term": status.term.0, "leader": status.leader, "commit": status.commit.0 });
        self.log.info(event, fields);
        self.reported = status;
    }
}

fn jitter() -> Jitter {
    Jitter(random() as u16)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{Action, Command, Expected};

    impl Driver {
        fn ask(&mut self, operation: Operation) -> oneshot::Receiver<Reply> {
            let (reply, replied) = oneshot::channel();
            self.admit(Request { operation, reply });
            replied
        }

        /// Steps until everything is durable, without a tick.
        async fn settle(&mut self) {
            loop {
                let effects = self.step();
                let writes = effects.persist.is_some();
                self.perform(effects);
                if !writes {
                    return;
                }
                self.inputs.push(Input::Persisted(self.wal.results.recv().await.expect("a durable write")));
            }
        }
    }

    #[tokio::test]
    async fn watcher_gets_a_change_without_waiting_for_a_tick() {
        let (directory, any) = (tempfile::tempdir().expect("a directory"), ([127, 0, 0, 1], 0).into());
        let options = Options::single_node("n1", directory.path().to_owned(), any);
        let listeners = Listeners::bind(any, any).await.expect("free ports");
        let mut driver = Driver::open(&options, &listeners).expect("an empty directory");
        while driver.core.status().role != RoleName::Leader {
            sleep_until(driver.next_tick).await;
            driver.tick();
            driver.settle().await;
        }
        let watch = Watch { selection: Selection::Key("k".into()), next: None, waits: true };
        let mut watched = driver.ask(Operation::Watch(watch));
        let command = Command::Put { key: "k".into(), expected: Expected::Anything, value: "v".into() };
        let _written = driver.ask(Operation::Write(Action::Write { in_session: None, command }));
        driver.settle().await;
        let reply = watched.try_recv();
        assert!(matches!(&reply, Ok(Reply::Changes { batch, .. }) if batch.changes.len() == 1), "{reply:?}");
    }
}
