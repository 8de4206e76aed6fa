//! Finds the numbers of interned values and strings by their hashes.
//!
//! A history of transactions has millions of values, and nearly every search in a table of this size waits for memory. Unlike a
//! general hash table, this one needs a single cache line for a search and an insertion, and can load it ahead of time. It
//! uses linear probing, and never removes a number.

use std::hash::BuildHasher;

use prefetch_index::prefetch_index;
use rustc_hash::FxBuildHasher;

/// Loading a slot from memory takes about as long as so many searches.
const AHEAD: usize = 16;

/// Tables with fewer slots are at most a quarter full, which is faster; others three quarters.
const LARGE: usize = 1 << 21;

/// The numbers from 0, in the order in which their hashes were added.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lookup {
    pub(crate) hashes: Vec<u32>,
    /// The numbers from this one on are all in the slots.
    first: usize,
    /// A power of two of them. A slot is 0, or has a number plus one in the bits of a position, and a part of its hash above.
    slots: Vec<u32>,
}

impl Lookup {
    /// The first number with this hash for which `is_same` holds, or else the free slot for the hash.
    #[inline(always)]
    pub(crate) fn find(&self, hash: u32, is_same: impl Fn(u32) -> bool) -> Result<u32, usize> {
        let (mut at, tag) = self.start(hash);
        while let Some(slot @ 1..) = self.slots.get(at) {
            let number = (slot - 1) ^ tag;
            if (number as usize) < self.slots.len() && is_same(number) {
                return Ok(number);
            }
            at = (at + 1) & (self.slots.len() - 1);
        }
        Err(at)
    }

    /// Adds the next number in the free slot for its hash, and returns it.
    #[inline(always)]
    pub(crate) fn push(&mut self, hash: u32, free: usize) -> u32 {
        self.hashes.push(hash);
        let quarters = if self.slots.len() < LARGE { 1 } else { 3 };
        if self.hashes.len() * 4 > self.slots.len() * quarters {
            self.grow();
        } else {
            self.slots[free] = self.start(hash).1 | self.hashes.len() as u32;
        }
        self.hashes.len() as u32 - 1
    }

    /// Adds the next number without a slot. The earlier numbers may not be found any more either.
    pub(crate) fn push_unlisted(&mut self, hash: u32) {
        self.hashes.push(hash);
        self.first = self.hashes.len();
    }

    #[cold]
    fn grow(&mut self) {
        assert!(self.slots.len() < 1 << 31, "invariant: at most 1.6 billion different values in a history");
        // Fresh zeroed memory would cause two page faults for each page: it is read before it is written.
        self.slots.fill(0);
        self.slots.resize((2 * self.slots.len()).max(self.hashes.len() + 32).next_power_of_two(), 0);
        for (number, hash) in self.hashes.iter().enumerate().skip(self.first) {
            self.prefetch(&self.hashes, number);
            let free = self.find(*hash, |_| false).unwrap_err();
            self.slots[free] = self.start(*hash).1 | (number as u32 + 1);
        }
    }

    /// Starts to load the slot of a hash that comes soon after this position.
    #[inline]
    pub(crate) fn prefetch(&self, hashes: &[u32], at: usize) {
        prefetch_index(&self.slots, hashes.get(at + AHEAD).map_or(0, |hash| self.start(*hash).0));
    }

    pub(crate) fn clear(&mut self) {
        self.first = 0;
        self.hashes.clear();
        self.slots.fill(0);
    }

    pub(crate) fn bytes(&self) -> usize {
        (self.hashes.capacity() + self.slots.len()) * size_of::<u32>()
    }

    /// The position at which the search for a hash begins, and the other bits of the hash.
    #[inline]
    fn start(&self, hash: u32) -> (usize, u32) {
        let bits = u64::from((hash ^ hash >> 15).wrapping_mul(0x85eb_ca6b)) * self.slots.len() as u64;
        ((bits >> u32::BITS) as usize, bits as u32)
    }
}

pub(crate) fn hash_text(text: &str) -> u32 {
    let hash = FxBuildHasher.hash_one(text);
    (hash ^ hash >> 32) as u32
}
