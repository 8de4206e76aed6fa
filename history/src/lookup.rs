//! Finds the numbers of interned values and strings by their hashes.
//!
//! A history of transactions has millions of values, and nearly every search in a table of this size waits for memory. Unlike a
//! general hash table, this one needs a single cache line for a search and an insertion, and can load the lines of many searches at
//! once. It uses linear probing, and never removes a number.

use std::hash::BuildHasher;
use std::hint::black_box;

use rustc_hash::FxBuildHasher;

/// The number of searches whose memory is loaded at once.
pub(crate) const PREFETCHED: usize = 64;

/// Tables with fewer slots are at most a quarter full, which is faster; others three quarters.
const LARGE: usize = 1 << 18;

/// The numbers from 0, in the order in which their hashes were added.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lookup {
    pub(crate) hashes: Vec<u32>,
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

    #[cold]
    fn grow(&mut self) {
        assert!(self.slots.len() < 1 << 31, "invariant: at most 1.6 billion different values in a history");
        // Fresh zeroed memory would cause two page faults for each page: it is read before it is written.
        self.slots.fill(0);
        self.slots.resize(PREFETCHED.max(2 * self.slots.len()), 0);
        for (number, hash) in self.hashes.iter().enumerate() {
            if number % PREFETCHED == 0 {
                self.prefetch(&self.hashes[number..]);
            }
            let free = self.find(*hash, |_| false).unwrap_err();
            self.slots[free] = self.start(*hash).1 | (number as u32 + 1);
        }
    }

    /// Loads the slots of the first hashes into the processor's cache.
    pub(crate) fn prefetch(&self, hashes: &[u32]) {
        let slots = hashes.iter().take(PREFETCHED).filter_map(|hash| self.slots.get(self.start(*hash).0));
        black_box(slots.fold(0, |all, slot| all ^ slot));
    }

    pub(crate) fn clear(&mut self) {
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
