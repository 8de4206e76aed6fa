//! Operations on sorted lists that the standard library lacks.

use std::cmp::Ordering;

/// Stable sorting that is quick to compile.
///
/// Each call of `sort_by_key` makes the compiler optimize its own copy of the whole algorithm. These methods share one copy,
/// which sorts positions. They are slower, so use the standard library for lists that are as long as a history.
pub trait Order<T> {
    /// Like `sort_by`.
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like `sort_by_cached_key`: `key` is called once for each item, from the first to the last.
    fn order_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);
}

impl<T> Order<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let swaps = sorting_swaps(self.len(), &mut |one, other| compare(&self[one], &self[other]));
        swaps.into_iter().enumerate().for_each(|(place, other)| self.swap(place, other));
    }

    fn order_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        // As in the standard library. A key may draw random numbers, and seeds must keep their meaning.
        if self.len() < 2 {
            return;
        }

        let keys = Vec::from_iter(self.iter().map(key));
        let swaps = sorting_swaps(keys.len(), &mut |one, other| keys[one].cmp(&keys[other]));
        swaps.into_iter().enumerate().for_each(|(place, other)| self.swap(place, other));
    }
}

/// For each position of a list, in order, the position with which to swap it so that the list becomes sorted.
fn sorting_swaps(length: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut sources = Vec::from_iter(0..length);
    sources.sort_by(|one, other| compare(*one, *other));

    // An item at an earlier position was swapped away from there, to the position that is recorded for it.
    for place in 0..length {
        while sources[place] < place {
            sources[place] = sources[sources[place]];
        }
    }
    sources
}

/// The distinct items in ascending order.
pub fn distinct<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items.dedup();
    items
}

/// The `most` places of a list that have the smallest keys, ascending. Of equal ones the first are chosen.
pub fn best_places<K: Ord>(length: usize, most: usize, key: impl Fn(usize) -> K) -> Vec<usize> {
    let mut places: Vec<usize> = (0..length).collect();
    places.order_by_key(|place| key(*place));
    places.truncate(most);

    places.sort_unstable();
    places
}

/// Sorts ranges, and joins those of which the end of one `touches` the start of the next.
pub fn merge_ranges<T: Ord + Copy>(ranges: &mut Vec<(T, T)>, touches: impl Fn(T, T) -> bool) {
    ranges.sort_unstable();
    ranges.dedup_by(|next, last| {
        let is_joined = touches(last.1, next.0);
        last.1 = if is_joined { last.1.max(next.1) } else { last.1 };
        is_joined
    });
}

/// The first element of a sorted list that another one lacks.
pub fn only_in<T: Ord + Copy>(one: &[T], other: &[T]) -> Option<T> {
    one.iter().copied().find(|element| other.binary_search(element).is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_within_another_does_not_shorten_it() {
        let mut ranges = vec![(11, 12), (2, 3), (1, 8), (8, 9)];
        merge_ranges(&mut ranges, |end, start| start <= end);
        assert_eq!(ranges, [(1, 9), (11, 12)]);
    }

    #[test]
    fn order_is_that_of_a_stable_sort() {
        // All lists of up to six items with four keys. The second field tells items with equal keys apart.
        for length in 0..=6 {
            for digits in 0..4_u32.pow(length) {
                let items = Vec::from_iter((0..length).map(|place| (digits >> (2 * place) & 3, place)));
                let mut expected = items.clone();
                expected.sort_by_key(|(key, _)| *key);

                let mut by_key = items.clone();
                by_key.order_by_key(|(key, _)| *key);
                assert_eq!(by_key, expected);

                let mut compared = items;
                compared.order_by(|one, other| one.0.cmp(&other.0));
                assert_eq!(compared, expected);
            }
        }
    }

    #[test]
    fn best_places_are_ascending_and_the_first_of_equal_ones() {
        assert_eq!(best_places(5, 3, |place| [4, 9, 4, 4, 1][place]), [0, 2, 4]);
    }
}
