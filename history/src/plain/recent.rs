//! The lists that were read last, to recognize their beginnings.
//!
//! A list that a read returns is nearly always an earlier one with something appended. The texts are compared, so the elements that
//! both have in common need not be read again. The *place* of a list is a hash of the key of the event and of the two values before the
//! list, such as `"r", 5` in a transaction. Equal places only mean that a comparison is worthwhile.

use crate::ValueId;

/// The number of lists that are remembered, and that of micro-operations.
pub(super) const LISTS: usize = 512;
/// Shorter lists are read as fast as they are compared.
pub(super) const LEAST_ELEMENTS: usize = 8;

#[derive(Debug, Clone, Default)]
pub(super) struct RecentList {
    pub(super) place: u32,
    pub(super) id: ValueId,
    /// The position behind its opening bracket, and the end of each element from there.
    pub(super) start: usize,
    pub(super) ends: Vec<u32>,
}

impl RecentList {
    /// The number of its first elements that the list at `start` has too.
    pub(super) fn common(&self, text: &[u8], start: usize) -> usize {
        let ours = &text[self.start..][..self.ends.last().map_or(0, |end| *end as usize)];
        let theirs = &text[start..];
        let chunks = ours.as_chunks::<16>().0.iter().zip(theirs.as_chunks::<16>().0);
        let from = 16 * chunks.take_while(|(a, b)| a == b).count();
        let same = from + ours[from..].iter().zip(&theirs[from..]).take_while(|(a, b)| a == b).count();
        // An element that ends at the difference is the same if it ends there in both.
        let same = same + usize::from(matches!(theirs.get(same), Some(b',' | b']')));
        self.ends.partition_point(|end| (*end as usize) < same)
    }
}

/// The place of a list that follows these elements in an event with this key. Lists at different depths have different places.
pub(super) fn place(key: u32, depth: u32, before: &[ValueId]) -> u32 {
    let before = before[before.len().saturating_sub(2)..].iter();
    before.fold(key, |place, value| (place ^ value.0).wrapping_mul(0x9e37_79b1).rotate_left(15)) >> 4
        | depth << 28
}
