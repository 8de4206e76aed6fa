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

mod database;
mod row;

use std::cell::RefCell;
use std::rc::Rc;

use serde_json::{Value, json};

use super::clients::{Effect, Falsified, Model, Turn};
use super::{Random, Simulation};
use crate::Spec;
use row::{Commit, Row, SITES, View};

pub use database::Database;
use database::Scheme;

/// The longest transaction.
const STATEMENTS_LIMIT: u64 = 4;
/// The writes to one key.
const WRITES_PER_KEY: u64 = 32;
/// The maximum staleness of a read, in commits.
const LAG_COMMITS: u64 = 64;
/// The share of transactions that their client aborts, in percent.
const ABORTED_PERCENT: u64 = 3;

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
