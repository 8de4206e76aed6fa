//! One simulated node: the real core, log and state machine on a simulated disk.
//!
//! Whatever the log reports as durable also becomes durable in the model of storage (`host`). A start must
//! recover exactly that.

use std::collections::VecDeque;
use std::fmt;
use std::path::Path;

use super::disk::SimulatedDisk;
use super::host::{Host, Storage};
use node::machine::Machine;
use node::raft::{Config, Entry, HardState, Index, Input, Jitter, Membership, Millis, NodeId, Term};
use node::server::{SnapshotResult, SnapshotTask};
use node::wal::{Folder, Recovered, SegmentSizes, Wal, WalConfig, WalError};

/// Small segments, so that a run fills several of them.
const SIZES: SegmentSizes = SegmentSizes { first_bytes: 1 << 10, max_bytes: 4 << 10, part_bytes: 512 };

/// The running process of a node, besides its core.
pub(crate) struct Process {
    pub(crate) machine: Machine,
    pub(crate) applied: Index,
    /// The last index of the latest requested snapshot.
    pub(crate) snapshot_at: Index,
    wal: Wal,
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
#[derive(Default)]
pub(crate) struct Member {
    pub(crate) host: Host,
    pub(crate) process: Option<Process>,
    pub(crate) disk: SimulatedDisk,
    pub(crate) paused: bool,
    /// Whether a bit has flipped that may still be undetected or unrepaired.
    pub(crate) may_be_damaged: bool,
    /// Inputs that arrived while the process was paused.
    pub(crate) inbox: Vec<Input>,
    /// The rate of its clock, in percent of the true time.
    rate_percent: u64,
    /// The term in which the node leads, and the number of committed entries that were compared with its log.
    pub(crate) compared: (Term, usize),
    /// The durable state if the write or snapshot has succeeded during which the process ended.
    unreported: Option<Storage>,
    /// The states before the disk was damaged, which other nodes still rely on.
    lost: Vec<Storage>,
}

fn wal_config(config: &Config) -> WalConfig {
    WalConfig { id: config.id, sizes: SIZES, salt: 0, mutant: config.mutant }
}

impl Member {
    pub(crate) fn new(disk: SimulatedDisk, rate_percent: u64) -> Self {
        Self { disk, rate_percent, ..Self::default() }
    }

    /// The time on its clock.
    pub(crate) fn clock(&self, now: Millis) -> Millis {
        Millis(now.0 * self.rate_percent / 100)
    }

    fn folder(&self) -> Folder {
        Folder::new(self.disk.clone(), Path::new("/data"))
    }

    pub(crate) fn running(&mut self) -> &mut Process {
        self.process.as_mut().expect("a node that runs")
    }

    /// Starts the process from the disk; an empty disk gets the `founders`. The process stays down if the
    /// disk fails meanwhile.
    pub(crate) fn start(&mut self, config: Config, founders: &Membership, now: Millis, jitter: Jitter) {
        (self.paused, self.compared) = (false, (Term(0), 0));
        self.disk.repair();
        let (wal, recovered) = match Wal::open(self.folder(), wal_config(&config)) {
            Ok(opened) => opened,
            Err(error @ WalError::Io { .. }) => return self.fail(&error),
            Err(error) => panic!("the log on an undamaged disk cannot be opened: {error}"),
        };
        let state = recovered.snapshot.as_ref().map(|snapshot| Machine::decode(snapshot.state.clone()));
        let machine =
            state.transpose().expect("a whole state").unwrap_or_default().with_mutant(config.mutant);
        let (applied, tasks) = (recovered.base().index, VecDeque::new());
        self.process = Some(Process { machine, applied, snapshot_at: applied, wal, tasks, received: None });
        self.compare(config.id, recovered);
        self.host.start(config, founders, self.clock(now), jitter);
    }

    /// Checks that a start recovers all durable state, or reports damage if there may be any. The model of
    /// storage is then equal to what was recovered.
    fn compare(&mut self, node: NodeId, found: Recovered) {
        let (durable, unreported) = (&mut self.host.storage, self.unreported.take());
        if let Recovered { hard_state, snapshot, entries, damage: Some(reason) } = found {
            assert!(self.may_be_damaged, "{node} reports damage on an undamaged disk: {reason}");
            let left = Storage { hard_state, snapshot, entries, ..durable.lost() };
            return self.lost.push(std::mem::replace(durable, left));
        }
        let is_found = |storage: &mut Storage| {
            storage.recover() == found.entries
                && (storage.hard_state, &storage.snapshot) == (found.hard_state, &found.snapshot)
        };
        if !is_found(durable) {
            *durable = unreported.unwrap_or_else(|| durable.clone());
            assert!(is_found(durable), "{node} lost durable state: durable {durable:?}, found {found:?}");
        }
        (durable.is_damaged, self.may_be_damaged) = (false, false);
        self.lost.clear();
    }

    /// Kills the process, and returns whether it ran. The page cache survives.
    pub(crate) fn kill(&mut self) -> bool {
        self.inbox.clear();
        self.host.crash();
        self.process.take().is_some()
    }

    /// Ends the process after a disk error, which must have been injected.
    fn fail(&mut self, error: &dyn fmt::Display) {
        let is_injected = std::mem::take(&mut self.disk.state().has_failed);
        assert!(is_injected, "the log fails on a working disk: {error}");
        self.host.crash();
        self.process = None;
    }

    /// Repeats an operation of the disk in the model. After an error, its outcome is unknown.
    fn mirror<T>(&mut self, result: Result<T, impl fmt::Display>, repeat: impl Fn(&mut Host)) -> Option<T> {
        if let Err(error) = &result {
            let mut succeeded = self.host.clone();
            repeat(&mut succeeded);
            self.unreported = Some(succeeded.storage);
            self.fail(error);
        } else {
            repeat(&mut self.host);
        }
        result.ok()
    }

    /// Makes the oldest writes durable as one batch, and returns the input for the core. A disk error ends
    /// the process.
    pub(crate) fn sync(&mut self, writes: usize) -> Option<Input> {
        let batch = &self.host.writes.make_contiguous()[..writes];
        let (io, is_restored) = (batch.last()?.io, batch.iter().any(|write| write.restored));
        let result = self.process.as_mut()?.wal.append(batch);
        self.mirror(result, |host| (0..writes).for_each(|_| drop(host.sync())))?;
        if is_restored {
            self.may_be_damaged = false;
            self.lost.clear();
        }
        Some(Input::Persisted(io))
    }

    /// Executes a task of the snapshot thread, and returns the input for the core. A disk error ends the
    /// process.
    pub(crate) fn run_snapshot_task(&mut self, task: SnapshotTask) -> Option<Input> {
        let stores = matches!(task, SnapshotTask::Store(_));
        let result = task.perform(&self.folder(), wal_config(self.host.core().config()));
        let SnapshotResult { input, received } = self.mirror(result, |host| {
            if stores {
                host.sync_snapshot();
            }
        })?;
        self.running().received = received;
        Some(input)
    }

    /// Whether an entry is durable, in the log or in the snapshot, or was so before the disk was damaged.
    pub(crate) fn has(&self, entry: &Entry) -> bool {
        self.lost.iter().chain([&self.host.storage]).any(|storage| {
            let found = storage.entries.binary_search_by_key(&entry.index, |stored| stored.index);
            entry.index <= storage.base().index
                || found.is_ok_and(|at| storage.entries[at].term == entry.term)
        })
    }

    /// Whether a vote for `candidate` is durable, or was so before the disk was damaged. True for earlier
    /// terms, whose votes are not kept.
    pub(crate) fn may_have_voted_for(&self, candidate: NodeId, term: Term) -> bool {
        let mut states = self.lost.iter().chain([&self.host.storage]).map(|storage| storage.hard_state);
        states.any(|state| state.term > term || state == HardState { term, vote: Some(candidate) })
    }
}
