//! Databases with concurrent transactions on many keys, with the guarantees of each [`Database`].
//!
//! A transaction has one to four statements, half of them reads, on independently drawn keys. It is recorded as by Elle's
//! clients: `txn` with `[["append", 3, 1], ["r", 5, null]]` (or `w` for `append`), where the completion contains the results of
//! the reads. The writes of a key are unique: 1, 2, 3, … After [`WRITES_PER_KEY`] writes a key is replaced by a new one, so that
//! lists stay short.
//!
//! A transaction acts at two points in time, its invocation and its effect. That is enough for all named anomalies: a snapshot is
//! taken at the first and committed at the second, or half of the statements are executed at each. Some transactions are refused
//! because of a conflict or aborted by the client, and end as `fail`.
//!
//! Guarantees: the history satisfies [`Database::claim`], except for databases with a bug. Predicates, deletions and lock queues
//! are not simulated: a transaction that finds a key locked is refused.

use std::cell::RefCell;
use std::rc::Rc;
use std::str::FromStr;

use serde_json::{Value, json};
use strum::VariantArray;

use super::clients::{Effect, Falsified, Model, Turn};
use super::{Random, Simulation, UnknownName, find};
use crate::{Isolation, Spec};

/// The longest transaction.
const STATEMENTS_LIMIT: u64 = 4;
/// The writes to one key.
const WRITES_PER_KEY: u64 = 32;
/// The maximum staleness of a read, in commits.
const LAG_COMMITS: u64 = 64;
/// The share of transactions that their client aborts, in percent.
const ABORTED_PERCENT: u64 = 3;

/// How a simulated database isolates transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, derive_more::Display, VariantArray)]
#[display("{}", self.name())]
pub enum Database {
    /// A transaction takes effect atomically between its invocation and its completion: no anomalies.
    #[default]
    StrictSerializable,
    /// Transactions that only read may be stale, but never older than their own session.
    StrongSessionSerializable,
    /// Transactions that only read may be stale.
    Serializable,
    /// Reads see a snapshot of the start of the transaction; of two concurrent writers of a key one is refused. Write skew is
    /// possible.
    StrongSnapshotIsolation,
    /// The snapshot may be older, but not older than the session.
    StrongSessionSnapshotIsolation,
    /// The snapshot may be older.
    SnapshotIsolation,
    /// Two sites, each with snapshot isolation, that replicate with a delay (parallel snapshot isolation): long forks.
    Causal,
    /// Locks for writes; each read sees the data that is committed at its time. Updates get lost.
    ReadCommitted,
    /// Locks for writes; reads see everything, also aborted and intermediate writes.
    ReadUncommitted,
    /// A bug: snapshot isolation without detection of write conflicts.
    LostUpdate,
    /// A bug: some reads go to a replica that lags behind.
    StaleReplica,
    /// A bug: no isolation, and aborted writes stay.
    DirtyWrite,
}

/// When a transaction reads and writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scheme {
    /// All statements when it takes effect.
    AtOnce,
    /// It reads a snapshot of its invocation, and writes when it takes effect.
    Snapshot,
    /// Half of its statements are executed at its invocation, the others when it takes effect.
    Statements,
}

impl Database {
    /// All of them, in the order of their definition.
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.as_array().expect("invariant: same length");

    /// The name on the command line, in files and in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::StrictSerializable => "strict-serializable",
            Self::StrongSessionSerializable => "strong-session-serializable",
            Self::Serializable => "serializable",
            Self::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::Causal => "causal",
            Self::ReadCommitted => "read-committed",
            Self::ReadUncommitted => "read-uncommitted",
            Self::LostUpdate => "lost-update",
            Self::StaleReplica => "stale-replica",
            Self::DirtyWrite => "dirty-write",
        }
    }

    /// The consistency model that the database claims; one with a bug does not keep it.
    pub fn claim(self) -> Isolation {
        match self {
            Self::StrictSerializable | Self::StaleReplica => Isolation::StrictSerializable,
            Self::StrongSessionSerializable => Isolation::StrongSessionSerializable,
            Self::Serializable => Isolation::Serializable,
            Self::StrongSnapshotIsolation => Isolation::StrongSnapshotIsolation,
            Self::StrongSessionSnapshotIsolation => Isolation::StrongSessionSnapshotIsolation,
            Self::SnapshotIsolation | Self::LostUpdate => Isolation::SnapshotIsolation,
            Self::Causal => Isolation::Causal,
            Self::ReadCommitted => Isolation::ReadCommitted,
            Self::ReadUncommitted | Self::DirtyWrite => Isolation::ReadUncommitted,
        }
    }

    fn scheme(self) -> Scheme {
        match self.claim() {
            Isolation::ReadCommitted | Isolation::ReadUncommitted => Scheme::Statements,
            Isolation::StrictSerializable
            | Isolation::StrongSessionSerializable
            | Isolation::Serializable => Scheme::AtOnce,
            _ => Scheme::Snapshot,
        }
    }
}

impl FromStr for Database {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        find("isolation", &Self::ALL, name)
    }
}

/// A database, empty at first.
pub(super) struct Transactions {
    /// Whether keys are lists, or registers.
    has_lists: bool,
    database: Database,
    rows: Vec<Rc<RefCell<Row>>>,
    next_name: u64,
    /// The view of all commits.
    now: View,
    /// The view of each client, or of each site if there are two.
    sessions: Vec<View>,
}

pub(super) struct Call {
    serial: u64,
    client: usize,
    statements: Vec<Statement>,
    /// Its staleness in commits, if the database allows it.
    lag: u64,
    /// Whether its client aborts it.
    is_refused: bool,
    /// Its snapshot, if that is taken at its invocation.
    view: View,
    /// The results of the statements that were executed at its invocation.
    begun: Vec<Value>,
}

struct Statement {
    row: Rc<RefCell<Row>>,
    /// The element that it writes; `None` for a read.
    element: Option<u64>,
    /// The latest element whose write was acknowledged before the transaction was invoked.
    acknowledged: Option<u64>,
}

impl Call {
    fn only_reads(&self) -> bool {
        self.statements.iter().all(|statement| statement.element.is_none())
    }

    fn writes(&self) -> impl Iterator<Item = (&RefCell<Row>, u64)> {
        self.statements.iter().filter_map(|statement| Some((&*statement.row, statement.element?)))
    }

    /// Its writes to the key of a statement before that statement.
    fn own_writes(&self, at: usize) -> impl Iterator<Item = u64> {
        let row = &self.statements[at].row;
        let before = self.statements[..at].iter();
        before.filter(move |other| Rc::ptr_eq(&other.row, row)).filter_map(|other| other.element)
    }

    /// The transaction as it is recorded. Without results of reads it is an invocation.
    fn recorded(&self, has_lists: bool, reads: &[Value]) -> Value {
        let write = if has_lists { "append" } else { "w" };
        let recorded = self.statements.iter().enumerate().map(|(at, statement)| {
            let key = statement.row.borrow().name;
            match statement.element {
                Some(element) => json!([write, key, element]),
                None => json!(["r", key, reads.get(at)]),
            }
        });
        recorded.collect()
    }

    /// Its result with one stale read that misses an acknowledged write: a shorter list, or an empty register.
    fn without_a_write(&self, result: &Value) -> Option<Value> {
        let missing = |(at, statement): (usize, &Statement)| {
            let is_foreign_read = statement.element.is_none() && self.own_writes(at).next().is_none();
            Some((at, statement.acknowledged.filter(|_| is_foreign_read)?))
        };
        let (at, missing) = self.statements.iter().enumerate().find_map(missing)?;
        let mut falsified = result.clone();
        let read = &mut falsified[at][2];
        *read = match read.as_array() {
            Some(list) => list.iter().take_while(|element| **element != missing).cloned().collect(),
            None => Value::Null,
        };
        Some(falsified)
    }
}

impl Transactions {
    pub(super) fn new(simulation: &Simulation) -> Self {
        Self {
            has_lists: simulation.model.spec() == Spec::ListAppend,
            database: simulation.database,
            rows: (0..simulation.keys).map(Row::shared).collect(),
            next_name: simulation.keys,
            now: View::default(),
            sessions: vec![View::default(); SITES.max(simulation.concurrency as usize)],
        }
    }

    fn statements(&mut self, first_key: u64, random: &mut Random) -> Vec<Statement> {
        let mut key = first_key;
        let mut statements = Vec::new();
        for _ in 0..=random.below(STATEMENTS_LIMIT) {
            let is_write = random.below(2) == 0;
            statements.push(self.statement(key, is_write));
            key = random.below(self.rows.len() as u64);
        }
        statements
    }

    fn statement(&mut self, key: u64, is_write: bool) -> Statement {
        let row = &mut self.rows[key as usize];
        if row.borrow().writes == WRITES_PER_KEY {
            *row = Row::shared(self.next_name);
            self.next_name += 1;
        }
        let element = is_write.then(|| {
            row.borrow_mut().writes += 1;
            row.borrow().writes
        });
        Statement { row: Rc::clone(row), element, acknowledged: row.borrow().acknowledged }
    }

    /// The snapshot of a transaction at this time. Transactions that write see all commits, unless there are several sites.
    fn view(&self, call: &Call) -> View {
        let has_sites = self.database == Database::Causal;
        let lag = if has_sites || call.only_reads() { call.lag } else { 0 };
        let late = self.now.before(lag);
        let seen = self.sessions[self.session(call.client)];
        match self.database {
            Database::Serializable | Database::SnapshotIsolation => late,
            Database::StrongSessionSerializable | Database::StrongSessionSnapshotIsolation => late.and(seen),
            Database::Causal => {
                let site = call.client % SITES;
                let mut view = late.and(seen);
                view.0[site] = self.now.0[site];
                view
            }
            _ => self.now,
        }
    }

    /// The session of a client: its own, or that of its site.
    fn session(&self, client: usize) -> usize {
        if self.database == Database::Causal { client % SITES } else { client }
    }

    /// The number of a new commit.
    fn commit(&mut self, client: usize) -> Commit {
        let site = if self.database == Database::Causal { client % SITES } else { 0 };
        self.now.0[site] += 1;
        Commit { site, number: self.now.0[site] }
    }

    /// Reads from a view and installs all writes, unless the same keys were written since.
    fn execute_at_once(&mut self, call: &Call, view: View) -> Option<Vec<Value>> {
        let is_checked = self.database != Database::LostUpdate;
        let conflicts = || call.writes().any(|(row, _)| !row.borrow().is_current(view));
        if call.is_refused || is_checked && conflicts() {
            return None;
        }
        let reads = (0..call.statements.len()).map(|at| self.read_at_once(call, at, view)).collect();
        let mut seen = view;
        if !call.only_reads() {
            let commit = self.commit(call.client);
            call.writes().for_each(|(row, element)| row.borrow_mut().install(element, commit));
            seen.0[commit.site] = commit.number;
        }
        let session = self.session(call.client);
        self.sessions[session] = self.sessions[session].and(seen);
        Some(reads)
    }

    fn read_at_once(&self, call: &Call, at: usize, view: View) -> Value {
        let Statement { row, element: None, .. } = &call.statements[at] else { return Value::Null };
        let is_astray = self.database == Database::StaleReplica && at % 2 == 1;
        let view =
            if is_astray && call.own_writes(at).next().is_none() { view.before(call.lag) } else { view };
        row.borrow().read(self.has_lists, view, call.own_writes(at))
    }

    /// Executes a single statement; `None` if another transaction has locked the key.
    fn execute(&mut self, call: &Call, at: usize) -> Option<Value> {
        let Statement { row, element, .. } = &call.statements[at];
        let mut row = row.borrow_mut();
        let Some(element) = element else {
            let is_dirty = self.database != Database::ReadCommitted || row.is_locked_by(call.serial);
            let view = if is_dirty { View::DIRTY } else { self.now };
            return Some(row.read(self.has_lists, view, std::iter::empty()));
        };
        (self.database == Database::DirtyWrite || row.lock(call.serial)).then(|| {
            row.install(*element, Commit::OPEN);
            Value::Null
        })
    }

    /// Executes the remaining statements, and commits or aborts.
    fn execute_rest(&mut self, call: &Call) -> Option<Vec<Value>> {
        let mut reads = call.begun.clone();
        let rest = call.begun.len()..call.statements.len();
        let is_refused = call.is_refused || {
            reads.extend(rest.map_while(|at| self.execute(call, at)));
            reads.len() < call.statements.len()
        };
        if self.database != Database::DirtyWrite {
            let commit = (!is_refused).then(|| self.commit(call.client));
            let held = call.writes().map(|(row, _)| row);
            held.for_each(|row| row.borrow_mut().unlock(call.serial, commit));
        }
        (!is_refused).then_some(reads)
    }
}

impl Model for Transactions {
    type Call = Call;

    fn invoke(&mut self, turn: Turn, random: &mut Random) -> Call {
        let Turn { client, key, serial, effect } = turn;
        let statements = self.statements(key, random);
        let lag = random.below(2) * random.below(LAG_COMMITS);
        let is_refused = random.below(100) < ABORTED_PERCENT;
        let (view, begun) = (View::default(), Vec::new());
        let mut call = Call { serial, client, statements, lag, is_refused, view, begun };
        match self.database.scheme() {
            Scheme::AtOnce => {}
            Scheme::Snapshot => call.view = self.view(&call),
            Scheme::Statements if effect == Effect::Never => {}
            Scheme::Statements => {
                let half = call.statements.len() / 2;
                call.begun = (0..half).map_while(|at| self.execute(&call, at)).collect();
            }
        }
        call
    }

    fn describe(&self, call: &Call) -> (&'static str, Option<String>, Value) {
        ("txn", None, call.recorded(self.has_lists, &[]))
    }

    fn take_effect(&mut self, call: &Call, _random: &mut Random) -> Option<Value> {
        let reads = match self.database.scheme() {
            Scheme::AtOnce => self.execute_at_once(call, self.view(call)),
            Scheme::Snapshot => self.execute_at_once(call, call.view),
            Scheme::Statements => self.execute_rest(call),
        };
        reads.map(|reads| call.recorded(self.has_lists, &reads))
    }

    /// A write was acknowledged before the reader was invoked, so strict serializability requires the read to see it, and earlier
    /// values never recur.
    fn falsify(&self, call: &Call, result: &Value, _times: (u64, u64), _obvious: bool) -> Option<Falsified> {
        Some((call.without_a_write(result)?, "a transaction misses a write that was acknowledged"))
    }

    fn returned(&mut self, call: &Call, _result: &Value, _times: (u64, u64)) {
        call.writes().for_each(|(row, element)| row.borrow_mut().acknowledged = Some(element));
    }
}

/// The sites of a database. Only causal consistency uses more than one.
const SITES: usize = 2;

/// A set of visible commits: the first so many of each site.
#[derive(Debug, Clone, Copy, Default)]
struct View([u64; SITES]);

impl View {
    /// All versions, even uncommitted ones.
    const DIRTY: Self = Self([u64::MAX; SITES]);

    /// The view some commits earlier.
    fn before(self, commits: u64) -> Self {
        Self(self.0.map(|number| number.saturating_sub(commits)))
    }

    /// The union of both views.
    fn and(self, other: Self) -> Self {
        Self(std::array::from_fn(|site| self.0[site].max(other.0[site])))
    }

    fn sees(self, commit: Commit) -> bool {
        commit.number <= self.0[commit.site]
    }
}

#[derive(Debug, Clone, Copy)]
struct Commit {
    site: usize,
    number: u64,
}

impl Commit {
    /// Marks uncommitted versions, which only the dirty view contains.
    const OPEN: Self = Self { site: 0, number: u64::MAX };
}

#[derive(Debug)]
struct Version {
    element: u64,
    commit: Commit,
}

/// A key: its versions in the order of their installation, and the lock for adding to them.
///
/// Lists and registers have the same representation: a list contains all versions, a register the latest. A reader always sees a
/// prefix of the versions.
#[derive(Debug, Default)]
struct Row {
    /// Its name in the history.
    name: u64,
    /// The number of writes, and the element of the last one.
    writes: u64,
    /// The element of the write that was acknowledged last.
    acknowledged: Option<u64>,
    versions: Vec<Version>,
    /// The transaction that holds the write lock.
    holder: Option<u64>,
}

impl Row {
    /// An empty key, for all transactions that use it.
    fn shared(name: u64) -> Rc<RefCell<Self>> {
        Rc::new(RefCell::new(Self { name, ..Self::default() }))
    }

    /// The result of a read, including earlier writes of its own transaction.
    fn read(&self, is_list: bool, view: View, own: impl Iterator<Item = u64>) -> Value {
        let seen = self.versions.iter().take_while(|version| view.sees(version.commit));
        let elements = seen.map(|version| version.element).chain(own);
        if is_list { elements.collect() } else { elements.last().into() }
    }

    /// Whether the view contains all committed versions.
    fn is_current(&self, view: View) -> bool {
        self.versions.last().is_none_or(|version| view.sees(version.commit))
    }

    fn install(&mut self, element: u64, commit: Commit) {
        self.versions.push(Version { element, commit });
    }

    /// Acquires the write lock for a transaction, unless another one holds it.
    fn lock(&mut self, transaction: u64) -> bool {
        *self.holder.get_or_insert(transaction) == transaction
    }

    fn is_locked_by(&self, transaction: u64) -> bool {
        self.holder == Some(transaction)
    }

    /// Ends a transaction: commits its versions or removes them, and releases its lock.
    fn unlock(&mut self, transaction: u64, commit: Option<Commit>) {
        if !self.is_locked_by(transaction) {
            return;
        }
        let first_open = self.versions.partition_point(|version| version.commit.number < Commit::OPEN.number);
        match commit {
            Some(commit) => {
                self.versions[first_open..].iter_mut().for_each(|version| version.commit = commit)
            }
            None => self.versions.truncate(first_open),
        }
        self.holder = None;
    }
}
