//! The key-value data, its digest, and the history of changes.
//!
//! Stored keys and values are copied out of the log entry: an entry shares its buffer with everything that
//! arrived in the same message, and a small value must not keep that buffer alive.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::command::{
    Command, Effect, Expected, Outcome, Step, StepResult, Transacted, Transaction, TransactionError,
};
use super::history::{Change, ChangeKind, History};
use super::keys::Keys;
use super::value::{List, Revision, Stored, Value};
use crate::codec::{Codec, DecodeError};
use crate::raft::LogPosition;

/// The maximum size of a value or a list.
pub(crate) const MAX_VALUE_BYTES: usize = 1 << 20;
/// The maximum number of bytes that one transaction may read.
pub(crate) const MAX_TRANSACTION_READ_BYTES: usize = 2 << 20;

#[derive(Debug, Default)]
pub struct Data {
    pub keys: Keys,
    /// The sum of the digests of all keys, so that it depends only on the current data.
    pub(super) digest: u64,
    /// The last entry that changed data.
    pub(crate) revision: Revision,
    pub(crate) history: History,
}

impl Data {
    pub(super) fn decode(input: &mut Bytes) -> Result<Self, DecodeError> {
        let revision = Revision::read(input)?;
        let mut data = Self { revision, history: History::after(revision), ..Self::default() };
        for _ in 0..u64::read(input)? {
            data.replace(&Bytes::copy_from_slice(&Bytes::read(input)?), Some(Stored::read(input)?));
        }
        Ok(data)
    }

    pub(super) fn without_history(&self) -> Self {
        Self { keys: self.keys.clone(), history: History::after(self.revision), ..*self }
    }

    pub(super) fn is_as_expected(&self, key: &[u8], expected: &Expected) -> bool {
        let stored = || self.keys.get(key);
        match expected {
            Expected::Anything => true,
            Expected::Absent => stored().is_none(),
            Expected::Value(value) => {
                matches!(stored(), Some(Stored { value: Value::Raw(raw), .. }) if raw == value)
            }
            Expected::Revision(revision) => stored().is_some_and(|stored| stored.modified == *revision),
        }
    }

    /// Executes the command of the entry at `position`.
    pub(super) fn execute(&mut self, position: LogPosition, command: &Command) -> Outcome {
        let revision = Revision::from(position.index);
        let effect = match command {
            Command::Put { key, expected, .. } | Command::Delete { key, expected }
                if !self.is_as_expected(key, expected) =>
            {
                Effect::Single { matched: false }
            }
            Command::Put { key, value, .. } => {
                self.write(revision, Some(put(self.keys.get(key), key, value, revision)))
            }
            Command::Delete { key, .. } => self.write(revision, delete(self.keys.get(key), key)),
            Command::Transaction(transaction) => {
                self.transact(revision, transaction).unwrap_or_else(Effect::Failed)
            }
        };
        Outcome { position, revision: self.revision, effect }
    }

    /// Executes a single write whose condition holds.
    fn write(&mut self, revision: Revision, write: Option<Write>) -> Effect {
        if let Some((change, stored)) = write {
            self.replace(&change.key, stored);
            self.changed(revision, change);
        }
        Effect::Single { matched: true }
    }

    fn replace(&mut self, key: &Bytes, stored: Option<Stored>) {
        let added = stored.as_ref().map_or(0, |stored| stored.digest_with_key(key));
        let before = match stored {
            Some(stored) => self.keys.insert(key.clone(), stored),
            None => self.keys.remove(key),
        };
        let removed = before.map_or(0, |before| before.digest_with_key(key));
        self.digest = self.digest.wrapping_add(added).wrapping_sub(removed);
    }

    fn changed(&mut self, revision: Revision, change: Change) {
        self.revision = revision;
        self.history.push(revision, change);
    }

    /// Executes a transaction completely or not at all.
    fn transact(
        &mut self,
        revision: Revision,
        transaction: &Transaction,
    ) -> Result<Effect, TransactionError> {
        let matched = transaction.guards.iter().all(|guard| self.is_as_expected(&guard.key, &guard.expected));
        let steps = if matched { &transaction.then } else { &transaction.otherwise };
        let mut draft =
            Draft { keys: &self.keys, staged: BTreeMap::new(), changes: Vec::new(), size_bytes: 0 };
        let results = steps.iter().map(|step| draft.take(step, revision)).collect::<Result<_, _>>()?;
        let Draft { staged, changes, size_bytes, .. } = draft;
        staged.into_iter().for_each(|(key, stored)| self.replace(&key, stored));
        changes.into_iter().for_each(|change| self.changed(revision, change));
        Ok(Effect::Transaction(Transacted { matched, size_bytes: size_bytes as u64, results }.into()))
    }
}

/// A transaction in progress, whose writes are not in the data yet.
struct Draft<'a> {
    keys: &'a Keys,
    /// The written keys with their new values; `None` for deleted keys.
    staged: BTreeMap<Bytes, Option<Stored>>,
    changes: Vec<Change>,
    /// The bytes that were read.
    size_bytes: usize,
}

impl Draft<'_> {
    fn take(&mut self, step: &Step, revision: Revision) -> Result<StepResult, TransactionError> {
        let (Step::Read { key } | Step::Put { key, .. } | Step::Delete { key } | Step::Append { key, .. }) =
            step;
        let before = self.staged.get(key).map_or_else(|| self.keys.get(key), Option::as_ref);
        let (result, write) = match step {
            Step::Read { .. } => {
                self.size_bytes += before.map_or(0, |stored| stored.value.size_bytes());
                if self.size_bytes > MAX_TRANSACTION_READ_BYTES {
                    return Err(TransactionError::ReadTooLarge);
                }
                (StepResult::Read(before.cloned()), None)
            }
            Step::Put { value, .. } => {
                let write = put(before, key, value, revision);
                (StepResult::Put { version: write.0.version }, Some(write))
            }
            Step::Delete { .. } => (StepResult::Deleted { existed: before.is_some() }, delete(before, key)),
            Step::Append { element, .. } => {
                let list = appended(before, element)?;
                let (length, stored) = (list.length, Stored::after(before, Value::List(list), revision));
                let change = change(key, ChangeKind::Appended(Bytes::copy_from_slice(element)), &stored);
                (StepResult::Appended { length }, Some((change, Some(stored))))
            }
        };
        if let Some((change, stored)) = write {
            self.staged.insert(change.key.clone(), stored);
            self.changes.push(change);
        }
        Ok(result)
    }
}

/// A change, and the value of its key afterwards.
type Write = (Change, Option<Stored>);

fn put(before: Option<&Stored>, key: &[u8], value: &[u8], revision: Revision) -> Write {
    let value = Bytes::copy_from_slice(value);
    let stored = Stored::after(before, Value::Raw(value.clone()), revision);
    (change(key, ChangeKind::Put(value), &stored), Some(stored))
}

/// `None` if the key is absent.
fn delete(before: Option<&Stored>, key: &[u8]) -> Option<Write> {
    Some((change(key, ChangeKind::Deleted, before?), None))
}

fn change(key: &[u8], kind: ChangeKind, stored: &Stored) -> Change {
    Change { key: Bytes::copy_from_slice(key), kind, created: stored.created, version: stored.version }
}

/// The list with one more element.
fn appended(before: Option<&Stored>, element: &[u8]) -> Result<Arc<List>, TransactionError> {
    let mut list = match before.map(|stored| &stored.value) {
        None => Arc::new(List::default()),
        Some(Value::List(list)) => list.clone(),
        Some(Value::Raw(_)) => return Err(TransactionError::NotAList),
    };
    if list.size_with(element) > MAX_VALUE_BYTES {
        return Err(TransactionError::ListTooLarge);
    }
    Arc::make_mut(&mut list).push(element);
    Ok(list)
}
