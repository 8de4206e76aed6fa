//! Delta debugging: makes an input that fails smaller while it still fails.
//!
//! Source: Zeller and Hildebrandt, *Simplifying and Isolating Failure-Inducing Input* (2002). Only complements are tried, because a
//! failure may need parts from everywhere. The result does not fail without any single one of its parts, if the tests always say so.

use std::ops::Range;

/// Leaves out chunks of an input, large ones first, while the rest still fails.
///
/// `parts` is the number of parts of an input. `without` returns the input without a range of its parts if that still fails, and may
/// leave out more. With its first error the reduction ends; the result is the smallest input so far.
pub fn reduce<T, E>(
    mut input: T,
    parts: impl Fn(&T) -> usize,
    mut without: impl FnMut(&T, Range<usize>) -> Result<Option<T>, E>,
) -> T {
    let mut chunk = parts(&input).div_ceil(2);
    loop {
        let (mut from, mut is_smaller) = (0, false);
        while from < parts(&input) {
            let to = parts(&input).min(from + chunk);
            match without(&input, from..to) {
                Ok(Some(smaller)) => (input, is_smaller) = (smaller, true),
                Ok(None) => from = to,
                Err(_) => return input,
            }
        }
        if chunk <= 1 && !is_smaller {
            return input;
        }
        chunk = chunk.div_ceil(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reduces the numbers below 100 to those that are needed, with so many tests.
    fn reduced(needed: &[u32], most_tests: usize) -> Vec<u32> {
        let mut tests = 0;
        reduce(Vec::from_iter(0..100), Vec::len, |numbers, range| {
            tests += 1;
            let rest = [&numbers[..range.start], &numbers[range.end..]].concat();
            let fails = needed.iter().all(|number| rest.contains(number));
            if tests > most_tests { Err(()) } else { Ok(fails.then_some(rest)) }
        })
    }

    #[test]
    fn only_necessary_parts_are_kept() {
        for needed in [&[][..], &[0], &[99], &[3, 4, 50], &[0, 33, 66, 99]] {
            assert_eq!(reduced(needed, 100), needed);
        }
    }

    #[test]
    fn smallest_input_so_far_is_kept_at_the_first_error() {
        assert_eq!(reduced(&[70], 0).len(), 100);
        assert_eq!(reduced(&[70], 1), Vec::from_iter(50..100));
    }
}
