//! One simulated node: the real core, log and state machine on a simulated disk.

use std::collections::VecDeque;
use std::fmt;
use std::path::Path;

use super::disk::SimulatedDisk;
use super::mirror::Mirror;
use super::oracle::Violation;
use crate::machine::Machine;
use crate::raft::{
    Config, Core, Index, Input, IoId, Jitter, Membership, Millis, Persist, Snapshot, Store, Term,
};
use crate::server::{SnapshotResult, SnapshotTask};
use crate::wal::{Folder, Recovered, SegmentSizes, Wal, WalConfig, WalError};

/// Small segments, so that a run fills several of them.
const SIZES: SegmentSizes = SegmentSizes { first_bytes: 1 << 10, max_bytes: 4 << 10, part_bytes: 512 };

/// The capacity of the inbox of a paused process; further messages are lost.
const INBOX_INPUTS: usize = 50;

/// The running process of a node.
pub(crate) struct Process {
    pub(crate) core: Core,
    pub(crate) machine: Machine,
    pub(crate) applied: Index,
    /// The last index of the latest requested snapshot.
    pub(crate) snapshot_at: Index,
    wal: Wal<SimulatedDisk>,
    /// Writes that are not started.
    queue: VecDeque<Persist>,
    /// The queue of the snapshot thread.
    pub(crate) tasks: VecDeque<SnapshotTask>,
    /// The decoded state of a received snapshot, until the core installs it.
    pub(crate) received: Option<Machine>,
}

impl Process {
    /// Starts a snapshot of the applied state, unless one is in progress.
    pub(crate) fn begin_snapshot(&mut self) {
        if !self.tasks.iter().any(|task| matches!(task, SnapshotTask::Encode(..))) {
            self.snapshot_at = self.applied;
            self.tasks.push_back(SnapshotTask::Encode(self.applied, self.machine.view()));
        }
    }
}

/// A node with or without a running process.
pub(crate) struct Member {
    pub(crate) process: Option<Process>,
    pub(crate) disk: SimulatedDisk,
    /// The state that was reported as durable.
    pub(crate) durable: Mirror,
    pub(crate) paused: bool,
    /// Whether a bit has flipped that may still be undetected or unrepaired.
    pub(crate) may_be_damaged: bool,
    /// Inputs that arrived while the process was paused.
    pub(crate) inbox: Vec<Input>,
    /// The rate of its clock, in percent of the true time.
    rate_percent: u64,
    pub(crate) term: Term,
    /// The term in which the node leads, and the number of committed entries that were compared with its log.
    pub(crate) compared: (Term, usize),
    /// The writes that were in progress when the process ended.
    unreported_writes: Vec<Persist>,
    unreported_snapshot: Option<Snapshot>,
    config: Config,
}

impl Member {
    pub(crate) fn new(config: Config, disk: SimulatedDisk, rate_percent: u64) -> Self {
        Self {
            process: None,
            disk,
            durable: Mirror::default(),
            paused: false,
            may_be_damaged: false,
            inbox: Vec::new(),
            rate_percent,
            term: Term(0),
            compared: (Term(0), 0),
            unreported_writes: Vec::new(),
            unreported_snapshot: None,
            config,
        }
    }

    /// The time on its clock.
    pub(crate) fn clock(&self, now: Millis) -> Millis {
        Millis(now.0 * self.rate_percent / 100)
    }

    /// Queues an input for a paused process.
    pub(crate) fn queue_input(&mut self, input: Input) {
        if !matches!(input, Input::Tick { .. }) && self.inbox.len() < INBOX_INPUTS {
            self.inbox.push(input);
        }
    }

    /// Whether the inbox contains a membership change.
    pub(crate) fn has_change_in_inbox(&self) -> bool {
        self.inbox.iter().any(|input| matches!(input, Input::Change { .. }))
    }

    fn folder(&self) -> Folder<SimulatedDisk> {
        Folder::new(self.disk.clone(), Path::new("/data"))
    }

    fn wal_config(&self) -> WalConfig {
        let config = WalConfig { sizes: SIZES, salt: 0, ..WalConfig::new(self.config.id) };
        #[cfg(feature = "mutants")]
        let config = WalConfig { mutant: self.config.mutant, ..config };
        config
    }

    /// Starts the process from the disk; an empty disk gets the `founders`. The process stays down if the
    /// disk fails meanwhile.
    pub(crate) fn start(
        &mut self,
        founders: &Membership,
        now: Millis,
        jitter: Jitter,
    ) -> Result<(), Violation> {
        let now = self.clock(now);
        self.paused = false;
        let (wal, recovered) = match Wal::open(self.folder(), self.wal_config()) {
            Ok(opened) => opened,
            Err(error @ WalError::Io { .. }) => return self.fail(&error),
            Err(error) => return Err(format!("the log on an undamaged disk cannot be opened: {error}")),
        };
        self.compare(&recovered)?;
        let state = recovered.snapshot.as_ref().map(|snapshot| Machine::decode(snapshot.state.clone()));
        let machine = state.transpose().map_err(|error| error.to_string())?.unwrap_or_default();
        let machine = machine.with_mutant(self.config.mutant);
        let applied = recovered.base().index;
        self.term = recovered.hard_state.term;
        self.compared = (Term(0), 0);
        // The storage model is equal to what was recovered.
        let core = self.durable.storage.start(self.config.clone(), founders.clone(), now, jitter);
        self.process = Some(Process {
            core,
            machine,
            applied,
            snapshot_at: applied,
            wal,
            queue: VecDeque::new(),
            tasks: VecDeque::new(),
            received: None,
        });
        Ok(())
    }

    /// Checks that a start recovers all durable state, or reports damage if there may be any.
    fn compare(&mut self, found: &Recovered) -> Result<(), Violation> {
        let writes = std::mem::take(&mut self.unreported_writes);
        let snapshot = self.unreported_snapshot.take();
        if let Some(reason) = &found.damage {
            self.durable.damaged(found);
            return match self.may_be_damaged {
                true => Ok(()),
                false => Err(format!("{} reports damage on an undamaged disk: {reason}", self.config.id)),
            };
        }
        self.may_be_damaged = false;
        self.durable
            .compare(found, writes, snapshot)
            .map_err(|error| format!("{} lost durable state: {error}", self.config.id))
    }

    /// Kills the process. The page cache survives.
    pub(crate) fn kill(&mut self) -> bool {
        self.inbox.clear();
        self.process.take().is_some()
    }

    /// Ends the process after a disk error, which must have been injected.
    fn fail(&mut self, error: &dyn fmt::Display) -> Result<(), Violation> {
        self.process = None;
        match self.disk.take_failure() {
            true => Ok(()),
            false => Err(format!("the log of {} fails on a working disk: {error}", self.config.id)),
        }
    }

    /// Queues a write.
    pub(crate) fn write(&mut self, write: Persist) {
        self.running().queue.push_back(write);
    }

    /// Queues the storing of a snapshot, independently of the writes.
    pub(crate) fn store(&mut self, store: Store) {
        let tasks = &mut self.running().tasks;
        assert!(!tasks.iter().any(|task| matches!(task, SnapshotTask::Store(_))), "one snapshot at a time");
        tasks.push_back(SnapshotTask::Store(store));
    }

    fn running(&mut self) -> &mut Process {
        self.process.as_mut().expect("it has just stepped")
    }

    pub(crate) fn queued(&self) -> usize {
        self.process.as_ref().map_or(0, |process| process.queue.len())
    }

    /// Makes the oldest writes durable as one batch. A disk error ends the process.
    pub(crate) fn sync(&mut self, writes: usize) -> Result<Option<IoId>, Violation> {
        let Some(process) = &mut self.process else {
            return Ok(None);
        };
        let batch: Vec<Persist> = process.queue.drain(..writes).collect();
        let io = batch.last().map(|write| write.io);
        if let Err(error) = process.wal.append(&batch) {
            self.unreported_writes = batch;
            return self.fail(&error).map(|()| None);
        }
        self.may_be_damaged &= !batch.iter().any(|write| write.restored);
        self.durable.write(batch);
        Ok(io)
    }

    /// Executes the next task of the snapshot thread, and returns the input for the core. A disk error ends
    /// the process.
    pub(crate) fn run_snapshot_task(&mut self) -> Result<Option<Input>, Violation> {
        let Some(task) = self.process.as_mut().and_then(|process| process.tasks.pop_front()) else {
            return Ok(None);
        };
        let storing = match &task {
            SnapshotTask::Store(store) => Some(store.snapshot.clone()),
            SnapshotTask::Encode(..) => None,
        };
        match task.perform(&self.folder(), self.wal_config()) {
            Ok(SnapshotResult { input, received }) => {
                storing.into_iter().for_each(|snapshot| self.durable.storage.store(snapshot));
                self.running().received = received;
                Ok(Some(input))
            }
            Err(error) => {
                self.unreported_snapshot = storing;
                self.fail(&error).map(|()| None)
            }
        }
    }
}
