//! The versions of one key in the order of their installation, and the lock for adding to them.
//!
//! Lists and registers have the same representation: a list contains all versions, a register the latest. A reader always sees a
//! prefix of the versions.

use std::cell::RefCell;
use std::rc::Rc;

use serde_json::Value;

/// The sites of a database. Only causal consistency uses more than one.
pub(super) const SITES: usize = 2;

/// A set of visible commits: the first so many of each site.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct View(pub [u64; SITES]);

impl View {
    /// All versions, even uncommitted ones.
    pub(super) const DIRTY: Self = Self([u64::MAX; SITES]);

    /// The view some commits earlier.
    pub(super) fn before(self, commits: u64) -> Self {
        Self(self.0.map(|number| number.saturating_sub(commits)))
    }

    /// The union of both views.
    pub(super) fn and(self, other: Self) -> Self {
        Self(std::array::from_fn(|site| self.0[site].max(other.0[site])))
    }

    fn sees(self, commit: Commit) -> bool {
        commit.number <= self.0[commit.site]
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Commit {
    pub site: usize,
    pub number: u64,
}

impl Commit {
    /// Marks uncommitted versions, which only the dirty view contains.
    pub(super) const OPEN: Self = Self { site: 0, number: u64::MAX };
}

#[derive(Debug)]
struct Version {
    element: u64,
    commit: Commit,
}

/// A key.
#[derive(Debug, Default)]
pub(super) struct Row {
    /// Its name in the history.
    pub name: u64,
    /// The number of writes, and the element of the last one.
    pub writes: u64,
    /// The element of the write that was acknowledged last.
    pub acknowledged: Option<u64>,
    versions: Vec<Version>,
    /// The transaction that holds the write lock.
    holder: Option<u64>,
}

impl Row {
    /// An empty key, for all transactions that use it.
    pub(super) fn shared(name: u64) -> Rc<RefCell<Self>> {
        Rc::new(RefCell::new(Self { name, ..Self::default() }))
    }

    /// The result of a read, including earlier writes of its own transaction.
    pub(super) fn read(&self, is_list: bool, view: View, own: impl Iterator<Item = u64>) -> Value {
        let seen = self.versions.iter().take_while(|version| view.sees(version.commit));
        let elements = seen.map(|version| version.element).chain(own);
        if is_list { elements.collect() } else { elements.last().into() }
    }

    /// Whether the view contains all committed versions.
    pub(super) fn is_current(&self, view: View) -> bool {
        self.versions.last().is_none_or(|version| view.sees(version.commit))
    }

    /// Adds a version.
    pub(super) fn install(&mut self, element: u64, commit: Commit) {
        self.versions.push(Version { element, commit });
    }

    /// Acquires the write lock for a transaction, unless another one holds it.
    pub(super) fn lock(&mut self, transaction: u64) -> bool {
        *self.holder.get_or_insert(transaction) == transaction
    }

    /// Whether the transaction holds the write lock.
    pub(super) fn is_locked_by(&self, transaction: u64) -> bool {
        self.holder == Some(transaction)
    }

    /// Ends a transaction: commits its versions or removes them, and releases its lock.
    pub(super) fn unlock(&mut self, transaction: u64, commit: Option<Commit>) {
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
