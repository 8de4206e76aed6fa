//! Numbers for values of any type.

use std::hash::{BuildHasher, Hash};

use hashbrown::HashTable;
use rustc_hash::FxBuildHasher;

use super::super::antichain::{KEPT_CAPACITY, projected_bytes};

/// Different values by number, each with its hash.
pub(crate) struct Table<T> {
    values: Vec<(u64, T)>,
    numbers: HashTable<u32>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { values: Vec::new(), numbers: HashTable::new() }
    }
}

impl<T: Eq + Hash> Table<T> {
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn get(&self, number: u32) -> &T {
        &self.values[number as usize].1
    }

    /// The number of a value, which is new if no equal value has one.
    pub(crate) fn number(&mut self, value: T) -> u32 {
        let Self { values, numbers } = self;
        let hash = FxBuildHasher.hash_one(&value);
        let is_it = |number: &u32| {
            let (known_hash, known) = &values[*number as usize];
            *known_hash == hash && *known == value
        };
        if let Some(number) = numbers.find(hash, is_it) {
            return *number;
        }
        let new = u32::try_from(values.len()).expect("invariant: the memory budget ends before 2^32 values");
        // With `dyn`, the growth of the table is compiled once for all types.
        let hash_of: &dyn Fn(&u32) -> u64 = &|number| values[*number as usize].0;
        numbers.insert_unique(hash, new, hash_of);
        values.push((hash, value));
        new
    }

    /// Forgets all values; keeps the allocations unless they are large.
    pub(super) fn clear(&mut self) {
        if self.values.capacity() > KEPT_CAPACITY {
            *self = Self::default();
        }
        self.values.clear();
        self.numbers.clear();
    }

    /// Forgets all values but the first ones.
    pub(super) fn truncate(&mut self, len: usize) {
        for (number, (hash, _)) in (0_u32..).zip(&self.values).skip(len) {
            if let Ok(entry) = self.numbers.find_entry(*hash, |known| *known == number) {
                entry.remove();
            }
        }
        self.values.truncate(len);
    }

    /// The memory after `more` further values, in bytes, at the peak of a reallocation.
    pub(super) fn projected_bytes(&self, more: usize) -> u64 {
        projected_bytes::<(u64, T)>(self.values.len(), self.values.capacity(), more)
            + projected_bytes::<(u32, u8)>(self.numbers.len(), self.numbers.capacity(), more)
    }
}
