//! Sets of slots of open operations, followed by 16-bit counters of pending operations.
//!
//! Small windows live in arrays without an allocation, larger ones in a vector, so any number of operations can
//! be open at once.

pub(crate) const WORD_BITS: usize = u64::BITS as usize;

/// The counters of one word.
pub(super) const COUNTERS_PER_WORD: usize = WORD_BITS / COUNTER_BITS;

const COUNTER_BITS: usize = 16;

pub(super) fn read_counter(word: u64, counter: u32) -> u16 {
    (word >> counter_shift(counter)) as u16
}

fn counter_shift(counter: u32) -> usize {
    counter as usize % COUNTERS_PER_WORD * COUNTER_BITS
}

/// A set of slots with a number of words fixed for a whole search.
pub(crate) trait Bits: Clone + Default + std::fmt::Debug + Eq + AsRef<[u64]> + AsMut<[u64]> {
    fn empty(words: usize) -> Self;

    /// Bytes outside the value itself.
    fn heap_bytes(words: usize) -> usize;

    fn word(&self, at: usize) -> u64 {
        self.as_ref()[at]
    }

    fn has(&self, slot: u32) -> bool {
        self.as_ref()[slot as usize / WORD_BITS] >> (slot % u64::BITS) & 1 == 1
    }

    fn add(&mut self, slot: u32) {
        self.as_mut()[slot as usize / WORD_BITS] |= 1 << (slot % u64::BITS);
    }

    fn erase(&mut self, slot: u32) {
        self.as_mut()[slot as usize / WORD_BITS] &= !(1 << (slot % u64::BITS));
    }

    /// The word that holds a counter, behind those of the slots.
    fn counter_word(slot_words: usize, counter: u32) -> usize {
        slot_words + counter as usize / COUNTERS_PER_WORD
    }

    /// Adds one to a counter, which must not be full.
    fn count_up(&mut self, slot_words: usize, counter: u32) {
        self.as_mut()[Self::counter_word(slot_words, counter)] += 1 << counter_shift(counter);
    }

    fn set(&mut self, slot: u32, member: bool) {
        if member { self.add(slot) } else { self.erase(slot) }
    }
}

impl<const N: usize> Bits for [u64; N]
where
    Self: Default,
{
    fn empty(words: usize) -> Self {
        assert!(words <= N, "invariant: the width of a search is chosen by the size of its window");
        [0; N]
    }

    fn heap_bytes(_words: usize) -> usize {
        0
    }
}

impl Bits for Vec<u64> {
    fn empty(words: usize) -> Self {
        vec![0; words]
    }

    fn heap_bytes(words: usize) -> usize {
        words * size_of::<u64>()
    }
}

/// The members of one word of a set, as slots.
pub(crate) fn slots(word_at: usize, mut word: u64) -> impl Iterator<Item = u32> {
    let base = (word_at * WORD_BITS) as u32;
    std::iter::from_fn(move || {
        let slot = (word != 0).then(|| base + word.trailing_zeros())?;
        word &= word - 1;
        Some(slot)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members<B: Bits>(set: &B) -> Vec<u32> {
        (0..set.as_ref().len()).flat_map(|at| slots(at, set.word(at))).collect()
    }

    #[test]
    fn arrays_and_vectors_are_the_same_sets() {
        let (mut array, mut vector) = (<[u64; 4]>::empty(4), Vec::<u64>::empty(4));
        for slot in [0, 63, 64, 200, 255] {
            array.add(slot);
            vector.add(slot);
        }
        array.erase(64);
        vector.set(64, false);
        assert_eq!(members(&array), vec![0, 63, 200, 255]);
        assert_eq!(members(&array), members(&vector));
        assert!(array.has(200) && !array.has(201));
    }

    #[test]
    fn counters_are_independent() {
        let mut set = <[u64; 4]>::empty(4);
        for counter in [0, 1, 1, 3, 4, 4, 4] {
            set.count_up(1, counter);
        }
        let count = |counter| read_counter(set.word(<[u64; 4]>::counter_word(1, counter)), counter);
        assert_eq!([0, 1, 2, 3, 4, 5].map(count), [1, 2, 0, 1, 3, 0]);
        assert_eq!(set.word(0), 0, "slots are not touched");
    }
}
