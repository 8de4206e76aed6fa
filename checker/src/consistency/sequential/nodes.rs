//! A growing set of rows, which are lists of numbers with the same length.
//!
//! Rows are stored in a few large blocks. With an allocation for every row, freeing millions of them would take
//! a considerable part of a short time limit.

use std::hash::Hasher;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use rustc_hash::FxHasher;

/// The minimum length of a block.
const BLOCK_NUMBERS: usize = 1 << 14;

pub(super) struct Nodes {
    width: usize,
    rows_per_block: usize,
    blocks: Vec<Vec<u32>>,
    /// The positions of the rows, by hash.
    places: HashTable<u32>,
}

impl Nodes {
    /// An empty set of rows with `width` numbers.
    pub(super) fn new(width: usize) -> Self {
        let rows_per_block = BLOCK_NUMBERS.div_ceil(width.max(1));
        Self { width, rows_per_block, blocks: Vec::new(), places: HashTable::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    pub(super) fn contains(&self, row: &[u32]) -> bool {
        let is_same = |place: &u32| row_of(&self.blocks, self.rows_per_block, self.width, *place) == row;
        self.places.find(hash(row), is_same).is_some()
    }

    /// Adds a row; returns whether it is new.
    pub(super) fn insert(&mut self, row: &[u32]) -> bool {
        debug_assert_eq!(row.len(), self.width);
        let Self { width, rows_per_block, ref mut blocks, ref mut places } = *self;
        let (place, stored) = (places.len(), |place: &u32| row_of(blocks, rows_per_block, width, *place));
        let entry = places.entry(hash(row), |other| stored(other) == row, |other| hash(stored(other)));
        let Entry::Vacant(entry) = entry else { return false };
        entry.insert(place as u32);
        blocks.resize_with(place / rows_per_block + 1, || Vec::with_capacity(rows_per_block * width));
        blocks[place / rows_per_block].extend_from_slice(row);
        true
    }

    pub(super) fn bytes(&self) -> usize {
        let block = size_of::<Vec<u32>>() + size_of::<u32>() * self.rows_per_block * self.width;
        self.blocks.len() * block + self.places.allocation_size()
    }
}

fn row_of(blocks: &[Vec<u32>], rows_per_block: usize, width: usize, place: u32) -> &[u32] {
    let place = place as usize;
    let from = place % rows_per_block * width;
    &blocks[place / rows_per_block][from..from + width]
}

fn hash(row: &[u32]) -> u64 {
    let mut hasher = FxHasher::default();
    row.iter().for_each(|number| hasher.write_u32(*number));
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn rows_are_found_again_over_many_blocks() {
        let mut nodes = Nodes::new(5);
        let mut expected = BTreeSet::new();
        assert!(nodes.is_empty() && !nodes.contains(&[0; 5]));
        let mut number = 1_u32;
        for _ in 0..60_000 {
            number = number.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let row = [number >> 28, number >> 24 & 15, number >> 20 & 15, number >> 16 & 15, 7];
            assert_eq!(nodes.contains(&row), expected.contains(&row));
            assert_eq!(nodes.insert(&row), expected.insert(row));
        }
        assert!(nodes.blocks.len() > 2, "{}", nodes.blocks.len());
        assert!(expected.iter().all(|row| nodes.contains(row)));
        assert!(nodes.bytes() >= expected.len() * 5 * 4);
    }
}
