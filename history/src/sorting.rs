//! Sorting with little code. For the crates of shakedown; not part of the public API.
//!
//! The standard library compiles its sorting routine once more for every type of elements and every key function, and
//! the routine is as large as a small module. All callers of these functions share it.

use std::cmp::Ordering;

/// Sorts places in a list by a number for each of them. Places with equal numbers keep their order.
pub fn sort_by_number(places: &mut [u32], number: impl Fn(u32) -> u64) {
    let mut numbered: Vec<(u64, u32)> = places.iter().map(|place| (number(*place), *place)).collect();
    sort(&mut numbered);
    places.iter_mut().zip(numbered).for_each(|(place, (_, sorted))| *place = sorted);
}

fn sort(numbered: &mut [(u64, u32)]) {
    numbered.sort_by_key(|(number, _)| *number);
}

/// As `sort_by_key`, but slower. For lists whose sorting is no noticeable part of a check.
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, &|one, other| key(one).cmp(&key(other)));
}

/// The same for `sort_by`.
pub fn sort_by<T>(items: &mut [T], compare: &impl Fn(&T, &T) -> Ordering) {
    let mut sources = order(items.len(), &|one, other| compare(&items[one], &items[other]));
    // The items of each cycle of the permutation move on by one place.
    for first in 0..items.len() {
        let mut at = first;
        while sources[at] != first {
            items.swap(at, sources[at]);
            at = std::mem::replace(&mut sources[at], at);
        }
        sources[at] = at;
    }
}

/// The distinct items in ascending order.
pub fn distinct<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    sort_by(&mut items, &T::cmp);
    items.dedup();
    items
}

/// The `most` places of a list that have the smallest keys, ascending. Of equal ones the first are chosen.
pub fn best_places<K: Ord>(length: usize, most: usize, key: impl Fn(usize) -> K) -> Vec<usize> {
    let mut places = order(length, &|one, other| key(one).cmp(&key(other)));
    places.truncate(most);
    places.sort_unstable();
    places
}

fn order(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut places: Vec<usize> = (0..length).collect();
    places.sort_by(|one, other| compare(*one, *other));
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

    proptest::proptest! {
        #[test]
        fn order_is_that_of_the_standard_library(items: Vec<u8>) {
            let (mut found, mut expected) = (items.clone(), items);
            sort_by_key(&mut found, |item| item % 7);
            expected.sort_by_key(|item| item % 7);
            proptest::prop_assert_eq!(found, expected);
        }
    }

    #[test]
    fn places_with_equal_numbers_keep_their_order() {
        let numbers = [7, 3, 7, 0, 3];
        let mut places = [4, 2, 1, 0, 3];
        sort_by_number(&mut places, |place| numbers[place as usize]);
        assert_eq!(places, [3, 4, 1, 2, 0]);
    }

    #[test]
    fn range_within_another_does_not_shorten_it() {
        let mut ranges = vec![(11, 12), (2, 3), (1, 8), (8, 9)];
        merge_ranges(&mut ranges, |end, start| start <= end);
        assert_eq!(ranges, [(1, 9), (11, 12)]);
    }

    #[test]
    fn best_places_are_ascending_and_the_first_of_equal_ones() {
        assert_eq!(best_places(5, 3, |place| [4, 9, 4, 4, 1][place]), [0, 2, 4]);
    }
}
