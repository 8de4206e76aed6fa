//! Things by their keys, in few allocations and in an order that does not depend on hashes.

use std::hash::Hash;
use std::ops::{Index, Range};

use rustc_hash::FxHashMap;

/// Numbered lists, stored one after another: the edges of each node, or the accesses to each key.
pub(crate) struct Groups<T> {
    /// The start of every group, and the end of the last.
    starts: Vec<u32>,
    pub(crate) all: Vec<T>,
}

impl<T: Copy> Groups<T> {
    pub(crate) fn empty() -> Self {
        Self { starts: vec![0], all: Vec::new() }
    }

    /// Sorts things by the numbers of their groups, with a counting sort that keeps their order.
    pub(crate) fn new(groups: usize, things: impl DoubleEndedIterator<Item = (u32, T)> + Clone) -> Self {
        let mut starts = vec![0_u32; groups + 1];
        things.clone().for_each(|(group, _)| starts[group as usize] += 1);
        let mut sum = 0;
        for start in &mut starts {
            sum += *start;
            *start = sum;
        }
        let mut all = things.clone().next().map_or_else(Vec::new, |(_, any)| vec![any; sum as usize]);
        // Runs backwards, so that each end becomes the start of its group.
        for (group, thing) in things.rev() {
            let start = &mut starts[group as usize];
            *start -= 1;
            all[*start as usize] = thing;
        }
        Self { starts, all }
    }

    pub(crate) fn push(&mut self, group: impl Iterator<Item = T>) {
        self.all.extend(group);
        self.starts.push(self.all.len() as u32);
    }

    /// The place of a group in [`Self::all`].
    pub(crate) fn range(&self, group: usize) -> Range<usize> {
        self.starts[group] as usize..self.starts[group + 1] as usize
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[T]> {
        (0..self.starts.len() - 1).map(|group| &self[group])
    }
}

impl<T: Copy> Index<usize> for Groups<T> {
    type Output = [T];

    #[inline]
    fn index(&self, group: usize) -> &[T] {
        &self.all[self.range(group)]
    }
}

/// A map whose keys are numbered in the order of their first use.
pub struct Keyed<K, V = ()> {
    pub(crate) numbers: FxHashMap<K, u32>,
    pub(crate) keys: Vec<K>,
    pub(crate) values: Vec<V>,
}

impl<K: Copy + Ord + Hash, V: Default> Default for Keyed<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Copy + Ord + Hash, V: Default> Keyed<K, V> {
    pub fn new() -> Self {
        Self { numbers: FxHashMap::default(), keys: Vec::new(), values: Vec::new() }
    }

    /// The number of a key. A new one gets the default value.
    #[inline]
    pub(crate) fn number(&mut self, key: K) -> u32 {
        *self.numbers.entry(key).or_insert_with(|| {
            self.keys.push(key);
            self.values.push(V::default());
            self.keys.len() as u32 - 1
        })
    }

    #[inline]
    pub fn entry(&mut self, key: K) -> &mut V {
        let number = self.number(key);
        &mut self.values[number as usize]
    }

    pub fn into_entries(self) -> impl Iterator<Item = (K, V)> {
        self.keys.into_iter().zip(self.values)
    }

    /// The entries by ascending keys, with much less machine code than a tree.
    pub fn sorted(self) -> Vec<(K, V)> {
        let mut entries = Vec::from_iter(self.into_entries());
        entries.sort_by_key(|(key, _)| *key);
        entries
    }
}
