//! A simulated node: the protocol core on a model of stable storage. Every step is checked for safety.
//!
//! Tests of rules, written scenarios, the model checker and the simulation all run their nodes with it. They
//! differ in how they choose the next input: one by one, from a file, in every possible way, or at random.

#![allow(dead_code, reason = "each of them uses a part of it")]

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use node::raft::{
    Config, Core, Effects, Entry, HardState, Index, Input, Jitter, Log, LogPosition, Membership, Millis,
    NodeId, Nonce, Payload, Persist, RoleName, Snapshot, Term,
};

use super::safety::{ASSERTIONS, Safety};

/// A node and its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Host {
    /// `None` while the node is down.
    pub(crate) core: Option<Core>,
    pub(crate) storage: Storage,
    /// Writes that are not durable, oldest first.
    pub(crate) writes: VecDeque<Persist>,
    /// The snapshot that is being stored, independently of the writes.
    pub(crate) storing: Option<Snapshot>,
}

impl Host {
    /// Starts the node from its disk. With an empty log it waits to be added, unless it is a founder.
    pub(crate) fn start(&mut self, config: Config, founders: &Membership, now: Millis, jitter: Jitter) {
        self.crash();
        let storage = &mut self.storage;
        storage.starts += 1;
        let members = if founders.votes(config.id) { founders.clone() } else { Membership::default() };
        let entries = storage.recover();
        let log = Log::recovered(storage.snapshot.as_ref(), members, entries);
        let mut core = Core::new(config, storage.hard_state, log, storage.snapshot.clone(), now, jitter);
        if storage.is_damaged {
            core.mark_damaged(Nonce(storage.starts));
        }
        self.core = Some(core);
    }

    /// Drops everything that is not durable.
    pub(crate) fn crash(&mut self) {
        *self = Self { storage: std::mem::take(&mut self.storage), ..Self::default() };
    }

    pub(crate) fn core(&self) -> &Core {
        self.core.as_ref().expect("a node that runs")
    }

    pub(crate) fn is(&self, role: RoleName) -> bool {
        self.core.as_ref().is_some_and(|core| core.status().role == role)
    }

    pub(crate) fn term(&self) -> Term {
        self.core().hard_state().term
    }

    /// Steps the core, checks the effects, and queues those for the disk. The caller carries out the others.
    pub(crate) fn step(
        &mut self,
        now: Millis,
        inputs: impl IntoIterator<Item = Input>,
        safety: &mut Safety,
    ) -> Effects {
        let core = self.core.as_mut().expect("a node that runs");
        let before = core.status();
        let stepped = catch_panic(|| core.step(now, inputs));
        let Ok(mut effects) = stepped.map_err(|reason| safety.violations.push((ASSERTIONS, reason))) else {
            return Effects::default();
        };
        safety.check(before, core, &effects);
        self.writes.extend(effects.persist.take());
        if let Some(store) = &effects.store {
            assert!(self.storing.replace(store.snapshot.clone()).is_none(), "one snapshot at a time");
        }
        effects
    }

    /// Makes the oldest write durable, and returns the input that reports it.
    pub(crate) fn sync(&mut self) -> Option<Input> {
        let write = self.writes.pop_front()?;
        let io = write.io;
        self.storage.write(write);
        Some(Input::Persisted(io))
    }

    /// Makes the snapshot durable that is being stored, and returns the input that reports it.
    pub(crate) fn sync_snapshot(&mut self) -> Option<Input> {
        let snapshot = self.storing.take()?;
        assert!(snapshot.last.index > self.storage.base().index, "snapshots advance");
        Some(Input::Stored(self.storage.snapshot.insert(snapshot).last))
    }
}

/// The result of `work`, or the message of its panic.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| match panic.downcast_ref::<&str>() {
        Some(message) => message.to_string(),
        None => panic.downcast_ref::<String>().cloned().unwrap_or_default(),
    })
}

/// The node whose name is this number.
pub(crate) fn id(number: usize) -> NodeId {
    NodeId::new(&number.to_string()).expect("a number is a legal name")
}

pub(crate) fn number_of(id: NodeId) -> usize {
    id.as_str().parse().expect("names are numbers")
}

/// The durable state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Storage {
    pub(crate) hard_state: HardState,
    /// In order. There is a gap if the log ended before the snapshot when a process started.
    pub(crate) entries: Vec<Entry>,
    pub(crate) snapshot: Option<Snapshot>,
    /// The number of starts.
    pub(crate) starts: u64,
    /// The number of times that the state above was lost.
    pub(crate) losses: u64,
    /// Whether the node has not recovered from that yet.
    pub(crate) is_damaged: bool,
}

impl Storage {
    /// A disk in `term`, with a vote for a node, and with entries of these terms.
    pub(crate) fn with(term: u64, vote: Option<usize>, entries: &[u64]) -> Self {
        let entry = |(index, &term)| Entry { index: Index(index), term: Term(term), payload: Payload::Noop };
        let hard_state = HardState { term: Term(term), vote: vote.map(id) };
        Self { hard_state, entries: (1..).zip(entries).map(entry).collect(), ..Self::default() }
    }

    /// The storage after losing all data.
    pub(crate) fn lost(&self) -> Self {
        Self { starts: self.starts, losses: self.losses + 1, is_damaged: true, ..Self::default() }
    }

    /// A write becomes durable.
    fn write(&mut self, write: Persist) {
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
        if let Some(position) = write.reset_after {
            // A later snapshot may have been stored before this write.
            assert!(position <= self.base(), "the log is reset only to a stored snapshot");
            self.entries.clear();
        }
        if let Some(from) = write.truncate_from {
            self.entries.retain(|entry| entry.index < from);
        }
        for entry in write.entries {
            let last = self.entries.last().map_or(Index(0), |last| last.index);
            let follows_snapshot = last < entry.index && entry.index <= self.base().index.next();
            let fits = entry.index == last.next() || follows_snapshot;
            assert!(fits, "entries are contiguous: {entry:?} after {last:?}");
            self.entries.push(entry);
        }
        if let Some(to) = write.compact_to {
            assert!(to <= self.base().index, "only entries covered by a snapshot are compacted");
            self.entries.retain(|entry| entry.index > to);
        }
        self.is_damaged &= !write.restored;
    }

    /// Drops what conflicts with the snapshot, and returns the entries after the snapshot.
    pub(crate) fn recover(&mut self) -> Vec<Entry> {
        let base = self.base();
        if self.entries.iter().any(|entry| entry.index == base.index && entry.term != base.term) {
            self.entries.clear();
        }
        if base.term > self.hard_state.term {
            self.hard_state = HardState { term: base.term, vote: None };
        }
        self.entries.iter().filter(|entry| entry.index > base.index).cloned().collect()
    }

    /// The last entry of the snapshot.
    pub(crate) fn base(&self) -> LogPosition {
        self.snapshot.as_ref().map_or(LogPosition::default(), |snapshot| snapshot.last)
    }
}
