//! Executes transactions correctly, except that it produces the chosen anomaly from time to time.
//!
//! A random number decides after which request an anomaly is due. It is produced by the next request where it makes an observable
//! difference, so that none is wasted on a key without data. Wrong and correct results are [`AGE`] revisions apart. That is more
//! than the number of concurrent requests, so the wrong result can rarely be explained by concurrency.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

use crate::store::{Change, Outcome, Revision, Store, Transaction};
use crate::{Anomaly, Injection};

/// The age of stale data, and the delay of late writes, in revisions.
const AGE: usize = 32;
/// The value of a phantom event: no workload writes negative numbers to keys that it watches.
const PHANTOM: &str = "-1";

#[derive(Debug)]
pub(crate) struct FaultyStore {
    pub(crate) store: Store,
    injection: Injection,
    rng: Pcg64Mcg,
    /// Whether the next suitable request produces the anomaly.
    is_due: bool,
    /// Changes that are applied when the store reaches a revision; ascending.
    delayed: Vec<(Revision, Delayed)>,
    /// The revision of the last stale read, until a write is based on it.
    stale_read: Option<Revision>,
    sessions: u64,
    /// The replies to numbered writes, by session and number.
    numbered: BTreeMap<(u64, u64), Reply>,
}

#[derive(Debug)]
enum Delayed {
    Write(Transaction),
    Undo(Revision),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    Outcome(Outcome),
    /// The reply says that nothing was executed.
    Rejected,
}

impl FaultyStore {
    pub(crate) fn new(injection: Injection) -> Self {
        Self {
            store: Store::default(),
            injection,
            rng: Pcg64Mcg::seed_from_u64(injection.seed),
            is_due: false,
            delayed: Vec::new(),
            stale_read: None,
            sessions: 0,
            numbered: BTreeMap::new(),
        }
    }

    pub(crate) fn execute(&mut self, transaction: &Transaction) -> Reply {
        self.apply_delayed();
        if let Some(reply) = self.due().and_then(|anomaly| self.produce(anomaly, transaction)) {
            return reply;
        }
        if let Some(outcome) = self.write_after_stale_read(transaction) {
            return Reply::Outcome(outcome);
        }
        Reply::Outcome(self.store.execute(transaction, self.store.latest()))
    }

    pub(crate) fn open_session(&mut self) -> u64 {
        self.sessions += 1;
        self.sessions
    }

    /// Executes a transaction. A repeated number gets the first reply again, without another execution.
    pub(crate) fn execute_once(&mut self, number: Option<(u64, u64)>, transaction: &Transaction) -> Reply {
        let Some(number) = number else { return self.execute(transaction) };
        if let Some(reply) = self.numbered.get(&number) {
            return reply.clone();
        }
        let reply = self.execute(transaction);
        self.numbered.insert(number, reply.clone());
        reply
    }

    /// The changes of a key from a revision on.
    pub(crate) fn watch(&mut self, key: &str, from: Revision) -> Vec<Change> {
        self.apply_delayed();
        let mut changes = self.store.since(key, from).to_vec();
        let has_room = changes.first().is_some_and(|change| change.revision > from);
        if self.due() == Some(Anomaly::PhantomEvent) && has_room {
            self.is_due = false;
            log(Anomaly::PhantomEvent, &format!("watch of {key} from revision {}", from.0));
            changes.insert(0, Change { revision: from, value: PHANTOM.to_owned(), is_element: false });
        }
        changes
    }

    /// The anomaly to produce now, if one is due.
    fn due(&mut self) -> Option<Anomaly> {
        let anomaly = self.injection.anomaly?;
        self.is_due |= self.rng.random_ratio(1, self.injection.one_in);
        self.is_due.then_some(anomaly)
    }

    fn apply_delayed(&mut self) {
        let latest = self.store.latest();
        let due = self.delayed.partition_point(|(revision, _)| *revision <= latest);
        for (_, delayed) in self.delayed.drain(..due) {
            match delayed {
                Delayed::Write(transaction) => drop(self.store.execute(&transaction, self.store.latest())),
                Delayed::Undo(revision) => self.store.undo(revision),
            }
        }
    }

    /// Executes a transaction with an anomaly; `None` when the anomaly would make no difference to it.
    fn produce(&mut self, anomaly: Anomaly, transaction: &Transaction) -> Option<Reply> {
        let reply = match anomaly {
            Anomaly::PhantomEvent => None,
            Anomaly::StaleRead => self.read_stale(transaction),
            Anomaly::LostUpdate | Anomaly::WriteSkew => self.execute_on_stale_data(anomaly, transaction),
            _ => self.write_wrongly(anomaly, transaction),
        }?;
        // After a stale read the anomaly is complete only when a write is based on that read.
        self.is_due = transaction.is_read_only() && self.stale_read.is_some();
        log(anomaly, &format!("{transaction:?}"));
        Some(reply)
    }

    /// Answers a read from an old revision, when the result differs from the current one.
    fn read_stale(&mut self, transaction: &Transaction) -> Option<Reply> {
        if !transaction.is_read_only() {
            return None;
        }
        let stale = self.store.execute(transaction, self.stale_revision());
        let current = self.store.execute(transaction, self.store.latest());
        (stale.results != current.results).then_some(Reply::Outcome(stale))
    }

    /// Answers a read from an old revision, so that a later write is based on it. A transaction that reads and writes is executed
    /// as of the old revision.
    fn execute_on_stale_data(&mut self, anomaly: Anomaly, transaction: &Transaction) -> Option<Reply> {
        let stale = self.stale_revision();
        if transaction.is_read_only() {
            // One stale read at a time: otherwise most reads would be stale until a write follows.
            let is_pending = self.stale_read.is_some_and(|read| stale.0 < read.0 + AGE);
            let reply = if is_pending { None } else { self.read_stale(transaction) }?;
            self.stale_read = Some(stale);
            return Some(reply);
        }
        let reads_stale_data =
            transaction.guards.is_empty() && transaction.reads().any(|key| self.changed_since(key, stale));
        (reads_stale_data && self.would_produce(anomaly, transaction, stale))
            .then(|| Reply::Outcome(self.store.execute(transaction, stale)))
    }

    /// Executes a write whose guards hold only as of the last stale read.
    fn write_after_stale_read(&mut self, transaction: &Transaction) -> Option<Outcome> {
        let (anomaly, stale) = (self.injection.anomaly?, self.stale_read?);
        let is_outdated = self.store.guards_hold(transaction, stale)
            && !self.store.guards_hold(transaction, self.store.latest());
        if !is_outdated || !self.would_produce(anomaly, transaction, stale) {
            return None;
        }
        self.stale_read = None;
        self.is_due = false;
        log(anomaly, &format!("write after the stale read: {transaction:?}"));
        Some(self.store.execute(transaction, stale))
    }

    /// Whether a write that is based on stale data is this anomaly. It is a lost update if one of the written keys has changed
    /// since, and write skew if none has.
    fn would_produce(&self, anomaly: Anomaly, transaction: &Transaction, stale: Revision) -> bool {
        let overwrites = transaction.writes().any(|key| self.changed_since(key, stale));
        overwrites == (anomaly == Anomaly::LostUpdate)
    }

    fn changed_since(&self, key: &str, revision: Revision) -> bool {
        self.store.last_changed(key, self.store.latest()) > Some(revision)
    }

    /// Executes a write so that its effect contradicts the reply.
    fn write_wrongly(&mut self, anomaly: Anomaly, transaction: &Transaction) -> Option<Reply> {
        if transaction.is_read_only() {
            return None;
        }
        let outcome = self.store.execute(transaction, self.store.latest());
        outcome.results.as_ref()?;
        if matches!(anomaly, Anomaly::LostWrite | Anomaly::Reordering) {
            self.store.undo(outcome.revision);
        }
        let delayed = match anomaly {
            Anomaly::Duplicate | Anomaly::Reordering => {
                let steps = transaction.steps.clone();
                Some(Delayed::Write(Transaction { guards: Vec::new(), steps }))
            }
            Anomaly::DirtyRead => Some(Delayed::Undo(outcome.revision)),
            _ => None,
        };
        self.delayed.extend(delayed.map(|delayed| (Revision(outcome.revision.0 + AGE), delayed)));
        Some(if anomaly == Anomaly::DirtyRead { Reply::Rejected } else { Reply::Outcome(outcome) })
    }

    fn stale_revision(&self) -> Revision {
        Revision(self.store.latest().0.saturating_sub(AGE))
    }
}

/// Writes to the node's log, for people who examine a run. Checkers do not read it.
fn log(anomaly: Anomaly, request: &str) {
    println!("{anomaly}: {request}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{Guard, Step, Value};

    fn put(key: &str, value: &str) -> Transaction {
        Step::Put { key: key.into(), value: value.into() }.into()
    }

    fn append(element: &str) -> Transaction {
        Step::Append { key: "k".into(), value: element.into() }.into()
    }

    fn read() -> Transaction {
        Step::Read { key: "k".into() }.into()
    }

    /// Writes to `key` if the key `k` has the expected value.
    fn guarded(expected: &str, key: &str, value: &str) -> Transaction {
        let guard = Guard { key: "k".into(), expected: Some(expected.into()) };
        Transaction { guards: vec![guard], ..put(key, value) }
    }

    fn text(text: &str) -> Value {
        Value::Text(text.into())
    }

    /// The result of a read.
    fn value(reply: Reply) -> Value {
        let Reply::Outcome(outcome) = reply else { panic!("rejected") };
        outcome.results.unwrap().remove(0)
    }

    fn matched(reply: &Reply) -> bool {
        matches!(reply, Reply::Outcome(Outcome { results: Some(_), .. }))
    }

    /// The value that is stored under `k`.
    fn stored(store: &mut FaultyStore) -> Value {
        store.apply_delayed();
        let latest = store.store.latest();
        value(Reply::Outcome(store.store.execute(&read(), latest)))
    }

    /// Writes to another key until the current revision is stale.
    fn age(store: &mut FaultyStore) {
        (0..AGE).for_each(|_| drop(store.store.execute(&put("other", "0"), Revision(0))));
    }

    fn always(anomaly: Anomaly) -> FaultyStore {
        FaultyStore::new(Injection { anomaly: Some(anomaly), one_in: 1, seed: 0 })
    }

    /// A store in which `k` is 2, after a read that has returned its old value 1.
    fn after_stale_read(anomaly: Anomaly) -> FaultyStore {
        let mut store = always(anomaly);
        store.execute(&put("k", "1"));
        age(&mut store);
        assert_eq!(value(store.execute(&read())), text("1"));
        store.execute(&put("k", "2"));
        assert_eq!(value(store.execute(&read())), text("1"));
        store
    }

    #[test]
    fn stale_read_returns_an_old_value() {
        assert_eq!(stored(&mut after_stale_read(Anomaly::StaleRead)), text("2"));
    }

    #[test]
    fn effect_of_a_write_depends_on_the_anomaly() {
        let list = |elements: &[&str]| Value::List(elements.iter().map(|&e| e.to_owned()).collect());
        for (anomaly, at_first, later) in [
            (Anomaly::LostWrite, Value::Absent, Value::Absent),
            (Anomaly::Duplicate, list(&["1"]), list(&["1", "1"])),
            (Anomaly::Reordering, Value::Absent, list(&["1"])),
            (Anomaly::DirtyRead, list(&["1"]), Value::Absent),
            // This one leaves writes alone.
            (Anomaly::StaleRead, list(&["1"]), list(&["1"])),
        ] {
            let mut store = always(anomaly);
            let reply = store.execute(&append("1"));
            assert_eq!(reply == Reply::Rejected, anomaly == Anomaly::DirtyRead, "{anomaly:?}");
            assert_eq!(stored(&mut store), at_first, "{anomaly:?}");
            age(&mut store);
            assert_eq!(stored(&mut store), later, "{anomaly:?}");
        }
    }

    #[test]
    fn lost_update_overwrites_a_newer_value_once() {
        let mut store = after_stale_read(Anomaly::LostUpdate);
        assert!(matched(&store.execute(&guarded("1", "k", "3"))));
        assert_eq!(stored(&mut store), text("3"));
        assert!(!matched(&store.execute(&guarded("1", "k", "4"))));
    }

    #[test]
    fn write_skew_does_not_overwrite_newer_values() {
        let mut store = after_stale_read(Anomaly::WriteSkew);
        assert!(!matched(&store.execute(&guarded("1", "k", "3"))));
        assert!(matched(&store.execute(&guarded("1", "elsewhere", "3"))));
    }

    #[test]
    fn phantom_event_precedes_the_real_changes() {
        let mut store = always(Anomaly::PhantomEvent);
        store.execute(&put("other", "1"));
        store.execute(&put("k", "1"));
        let changes = store.watch("k", Revision(1)).into_iter().map(|change| change.value);
        assert_eq!(changes.collect::<Vec<_>>(), [PHANTOM, "1"]);
    }
}
