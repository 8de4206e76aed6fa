//! Operations on sorted lists that the standard library lacks.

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
    places.sort_by_key(|place| key(*place));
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
    fn best_places_are_ascending_and_the_first_of_equal_ones() {
        assert_eq!(best_places(5, 3, |place| [4, 9, 4, 4, 1][place]), [0, 2, 4]);
    }
}
