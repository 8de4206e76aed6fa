//! A global view of all nodes, which checks logs, state machines and the guarantees for clients.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;

use super::clients::WriteId;
use super::safety::Safety;
use node::codec::Codec;
use node::machine::{Action, Applied, Command, Effect, Expected, Machine, Proposal, Value};
use node::raft::{Core, Entry, Index, Log, LogPosition, Payload};

/// All entries, states and results that were observed on any node.
#[derive(Default)]
pub(crate) struct Oracle {
    /// Every entry that was ever written, with the one before it.
    pub(crate) entries: BTreeMap<LogPosition, (Entry, LogPosition)>,
    /// The result of each committed entry on the first node that applied it.
    results: Vec<Option<Applied>>,
    /// Hashes of the state after some entries.
    states: BTreeMap<Index, u64>,
    /// The entry that applied each write.
    pub(crate) effects: BTreeMap<WriteId, LogPosition>,
    /// The data after all applied writes.
    values: BTreeMap<Bytes, Bytes>,
}

impl Oracle {
    /// Log matching: index and term determine an entry and, by induction, everything before it.
    pub(crate) fn check_entries(&mut self, entries: &[Entry], log: &Log) {
        for entry in entries {
            let before = log.position(entry.index.previous()).expect("a log without gaps");
            let position = entry.position();
            let known = self.entries.entry(position).or_insert_with(|| (entry.clone(), before));
            assert_eq!((entry, before), (&known.0, known.1), "an entry differs between logs");
        }
    }

    /// Checks that an entry has the same result on every node, and that no write is applied twice.
    pub(crate) fn check_result(&mut self, entry: &Entry, result: Option<&Applied>) {
        if let Some(known) = self.results.get(entry.index.previous().0 as usize) {
            return assert_eq!(result, known.as_ref(), "the result of {entry:?} differs between nodes");
        }
        self.results.push(result.cloned());
        let (Some(Applied::Written(outcome)), Payload::Command(command)) = (result, &entry.payload) else {
            return;
        };
        let action = Proposal::decode(command.clone()).expect("a proposal").action;
        let Action::Write { command: Command::Put { key, expected, value }, .. } = action else {
            panic!("{action:?} was not written by a client");
        };
        let id = WriteId::read(&value);
        if outcome.position != entry.position() {
            return self.check_applied_at(id, outcome.position);
        }
        assert_eq!(self.effects.insert(id, outcome.position), None, "{id:?} is applied again at {entry:?}");
        let current = self.values.get(&key);
        let matched = match &expected {
            Expected::Anything => true,
            Expected::Absent => current.is_none(),
            Expected::Value(expected) => current == Some(expected),
            Expected::Revision(_) => panic!("clients know no revisions"),
        };
        assert_eq!(outcome.effect, Effect::Single { matched }, "{id:?} expects {expected:?} of {current:?}");
        if matched {
            self.values.insert(key, value);
        }
    }

    /// Checks the position that the result of a write names.
    pub(crate) fn check_applied_at(&self, id: WriteId, at: LogPosition) {
        assert_eq!(self.effects.get(&id), Some(&at), "{id:?} was not applied where its result says");
    }

    /// Checks that nodes with the same applied index have the same state.
    pub(crate) fn check_state(&mut self, applied: Index, state: &Bytes) {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(state);
        let known = *self.states.entry(applied).or_insert(hash);
        assert!(known == hash, "the state after {applied:?} differs between nodes");
    }

    /// Checks the data of a node that has applied all entries.
    pub(crate) fn check_data(&self, machine: &Machine) {
        let values: Vec<Value> = self.values.values().cloned().map(Value::Raw).collect();
        let expected = self.values.keys().zip(&values).collect();
        assert_eq!(
            machine.data.keys.listing(&Bytes::new()).entries(usize::MAX),
            Some(expected),
            "wrong data"
        );
    }
}

/// Checks that a node uses the members of the last entry that sets members (Raft, section 6), also after a
/// truncation, and if that entry is compacted.
pub(crate) fn check_members(core: &Core, safety: &Safety) {
    let (node, log) = (core.config().id, core.log());
    let before = safety.committed.iter().take(log.base().index.0 as usize).map(|(entry, _)| entry);
    let last = before.chain(log.entries()).rev().find_map(|entry| match &entry.payload {
        Payload::Members(members) => Some((entry.index, members)),
        Payload::Noop | Payload::Command(_) => None,
    });
    let agrees = match last {
        Some((index, members)) => log.members_since() == index && log.members() == members,
        None => log.members_since() == Index(0),
    };
    assert!(agrees, "{node} does not use the latest members in its log");
}
