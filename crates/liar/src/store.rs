//! A multi-version key-value store: it keeps every change of every key, in the order in which the changes took effect.
//!
//! Requests are transactions, in the format of the Raft server's `POST /txn`; single reads and writes have one step. A
//! transaction is executed as of a revision. It reads the state at that revision and its own writes, which always get the newest
//! revision. As of the latest revision this is correct behaviour; any earlier revision produces an anomaly. The store is never
//! compacted, so its memory grows with the length of a run.

use std::collections::BTreeMap;

use serde::Deserialize;

/// Executes all steps atomically if all guards hold, and otherwise none.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Transaction {
    #[serde(default)]
    pub(crate) guards: Vec<Guard>,
    #[serde(rename = "then")]
    pub(crate) steps: Vec<Step>,
}

/// The value that a key must have; `None` when it must be absent.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Guard {
    pub(crate) key: String,
    #[serde(rename = "value")]
    pub(crate) expected: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub(crate) enum Step {
    Read {
        #[serde(rename = "read")]
        key: String,
    },
    Put {
        #[serde(rename = "put")]
        key: String,
        value: String,
    },
    Append {
        #[serde(rename = "append")]
        key: String,
        value: String,
    },
    /// Reads all keys with a prefix.
    #[serde(skip)]
    List(String),
}

impl Transaction {
    /// The keys that it writes.
    pub(crate) fn writes(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| match step {
            Step::Put { key, .. } | Step::Append { key, .. } => Some(key.as_str()),
            _ => None,
        })
    }

    /// The keys that it reads one by one, without listings.
    pub(crate) fn reads(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| match step {
            Step::Read { key } => Some(key.as_str()),
            _ => None,
        })
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.writes().next().is_none()
    }
}

impl From<Step> for Transaction {
    fn from(step: Step) -> Self {
        Self { guards: Vec::new(), steps: vec![step] }
    }
}

/// Numbers the transactions that wrote, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Revision(pub(crate) usize);

/// A change of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) revision: Revision,
    pub(crate) value: String,
    /// Whether the value was appended to a list.
    pub(crate) is_element: bool,
}

/// The result of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Absent,
    Text(String),
    /// The appended elements.
    List(Vec<String>),
    /// Keys and their texts.
    Entries(Vec<(String, String)>),
    Written,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// The revision that the transaction created, or, when it wrote nothing, the one that it read.
    pub(crate) revision: Revision,
    /// One result for each step; `None` when a guard did not hold.
    pub(crate) results: Option<Vec<Value>>,
}

#[derive(Debug, Default)]
pub(crate) struct Store {
    changes: BTreeMap<String, Vec<Change>>,
    latest: Revision,
}

/// The changes that a transaction sees.
#[derive(Clone, Copy)]
struct View {
    until: Revision,
    /// The revision of its own writes; `until` if it has none.
    own: Revision,
}

impl View {
    fn until(until: Revision) -> Self {
        Self { until, own: until }
    }
}

impl Store {
    pub(crate) fn latest(&self) -> Revision {
        self.latest
    }

    /// Executes a transaction as of a revision.
    pub(crate) fn execute(&mut self, transaction: &Transaction, until: Revision) -> Outcome {
        if !self.guards_hold(transaction, until) {
            return Outcome { revision: until, results: None };
        }
        let mut view = View::until(until);
        if !transaction.is_read_only() {
            self.latest.0 += 1;
            view.own = self.latest;
        }
        let results = transaction.steps.iter().map(|step| self.step(step, view)).collect();
        Outcome { revision: view.own, results: Some(results) }
    }

    /// Whether all guards of a transaction hold as of a revision.
    pub(crate) fn guards_hold(&self, transaction: &Transaction, until: Revision) -> bool {
        let expected = |guard: &Guard| guard.expected.clone().map_or(Value::Absent, Value::Text);
        transaction.guards.iter().all(|guard| self.value(&guard.key, View::until(until)) == expected(guard))
    }

    /// Removes the changes of a revision. Its number is not used again.
    pub(crate) fn undo(&mut self, revision: Revision) {
        for changes in self.changes.values_mut() {
            changes.retain(|change| change.revision != revision);
        }
    }

    /// The changes of a key from a revision on.
    pub(crate) fn since(&self, key: &str, from: Revision) -> &[Change] {
        let changes = self.changes.get(key).map_or(&[][..], Vec::as_slice);
        &changes[changes.partition_point(|change| change.revision < from)..]
    }

    /// The revision of the last change of a key, up to a revision.
    pub(crate) fn last_changed(&self, key: &str, until: Revision) -> Option<Revision> {
        self.visible(key, View::until(until)).next_back().map(|change| change.revision)
    }

    fn visible(&self, key: &str, view: View) -> impl DoubleEndedIterator<Item = &Change> {
        let is_visible = move |change: &&Change| change.revision <= view.until || change.revision == view.own;
        self.changes.get(key).into_iter().flatten().filter(is_visible)
    }

    fn value(&self, key: &str, view: View) -> Value {
        match self.visible(key, view).next_back() {
            None => Value::Absent,
            Some(change) if change.is_element => {
                Value::List(self.visible(key, view).map(|change| change.value.clone()).collect())
            }
            Some(change) => Value::Text(change.value.clone()),
        }
    }

    fn step(&mut self, step: &Step, view: View) -> Value {
        match step {
            Step::Read { key } => self.value(key, view),
            Step::List(prefix) => Value::Entries(self.list(prefix, view)),
            Step::Put { key, value } | Step::Append { key, value } => {
                let is_element = matches!(step, Step::Append { .. });
                let change = Change { revision: view.own, value: value.clone(), is_element };
                self.changes.entry(key.clone()).or_default().push(change);
                Value::Written
            }
        }
    }

    fn list(&self, prefix: &str, view: View) -> Vec<(String, String)> {
        let keys = self.changes.range(prefix.to_owned()..).map(|(key, _)| key);
        let texts =
            keys.take_while(|key| key.starts_with(prefix)).filter_map(|key| match self.value(key, view) {
                Value::Text(text) => Some((key.clone(), text)),
                _ => None,
            });
        texts.collect()
    }
}
