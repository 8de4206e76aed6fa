//! Hash functions that are the same in every build, and random numbers.
//!
//! The hashes detect errors, not forgeries.

use std::hash::{BuildHasher, RandomState};

/// The hash of no bytes, to start [`fnv1a`] with.
pub(crate) const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;

/// Continues an FNV-1a hash with more bytes.
pub(crate) fn fnv1a(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The increment of splitmix64.
pub const SPLITMIX_GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// The output of splitmix64 for a state: every bit of the input changes half of the output.
pub fn splitmix(word: u64) -> u64 {
    let word = word.wrapping_add(SPLITMIX_GAMMA);
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// The hash of a sequence of numbers.
pub(crate) fn hash_words(words: impl IntoIterator<Item = u64>) -> u64 {
    words.into_iter().fold(0, |hash, word| splitmix(hash ^ word))
}

/// A random number from the seed of a hash map, the only source of randomness in the standard library.
pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(0_u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored cluster ids, digests and the seeds of the simulation depend on these values.
    #[test]
    fn hashes_have_their_published_values() {
        assert_eq!(fnv1a(FNV_OFFSET_BASIS, b"foobar"), 0x8594_4171_f739_67e8);
        let outputs = [0, SPLITMIX_GAMMA].map(splitmix);
        assert_eq!(outputs, [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4]);
    }
}
