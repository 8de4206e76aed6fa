//! The reads that each node owes: one of every key since its last write, the newest first.

use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A node that returns or begins to lead owes so many of the keys again that it has returned last. It is asked for the
/// older ones as far as the rate allows.
const RENEWED_KEYS: usize = 16;

/// Writes are numbered in the order of their completions.
pub(super) type WriteNumber = u64;

#[derive(Debug, Default)]
pub(super) struct Debts {
    most_keys: usize,
    /// The last write of each key, in both directions.
    keys: BTreeMap<WriteNumber, String>,
    numbers: HashMap<String, WriteNumber>,
    nodes: Vec<NodeDebts>,
}

#[derive(Debug, Clone, Default)]
struct NodeDebts {
    owed: BTreeSet<WriteNumber>,
    /// Where its walk from the newest key to the oldest has got.
    last_repeated: WriteNumber,
}

impl Debts {
    pub(super) fn new(nodes: usize, most_keys: usize) -> Self {
        Self { most_keys, nodes: vec![NodeDebts::default(); nodes], ..Self::default() }
    }

    /// A write of the key has ended.
    pub(super) fn add(&mut self, key: &str) {
        let number = self.keys.last_key_value().map_or(0, |(last, _)| last + 1);
        let oldest = self.keys.keys().next().filter(|_| self.keys.len() >= self.most_keys);
        if let Some(&replaced) = self.numbers.get(key).or(oldest) {
            self.remove(replaced);
        }

        self.keys.insert(number, key.to_owned());
        self.numbers.insert(key.to_owned(), number);
        for node in &mut self.nodes {
            node.owed.insert(number);
        }
    }

    fn remove(&mut self, number: WriteNumber) {
        if let Some(key) = self.keys.remove(&number) {
            self.numbers.remove(&key);
        }
        for node in &mut self.nodes {
            node.owed.remove(&number);
        }
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.numbers.contains_key(key)
    }

    pub(super) fn keys(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn count(&self, node: usize) -> usize {
        self.nodes[node].owed.len()
    }

    /// The next key to read through a node. If it `may_repeat`, that can be one which the node has returned.
    pub(super) fn take(&mut self, node: usize, may_repeat: bool) -> Option<(WriteNumber, String)> {
        let NodeDebts { owed, last_repeated } = &mut self.nodes[node];
        if let Some(number) = owed.pop_last() {
            return Some((number, self.keys[&number].clone()));
        }

        let older = self.keys.range(..*last_repeated).next_back();
        let (number, key) = older.or(self.keys.last_key_value()).filter(|_| may_repeat)?;
        *last_repeated = *number;
        Some((*number, key.clone()))
    }

    /// The node has not returned a key that was taken.
    pub(super) fn give_back(&mut self, node: usize, number: WriteNumber) {
        if self.keys.contains_key(&number) {
            self.nodes[node].owed.insert(number);
        }
    }

    /// The node may have lost what it has returned.
    pub(super) fn renew(&mut self, node: usize) {
        let NodeDebts { owed, last_repeated } = &mut self.nodes[node];
        let returned = self.keys.keys().rev().filter(|number| !owed.contains(number));
        let renewed = Vec::from_iter(returned.take(RENEWED_KEYS).copied());

        *last_repeated = renewed.last().copied().unwrap_or_default();
        owed.extend(renewed);
    }
}
