//! Numbers that must increase with real time, such as offsets, fencing tokens and revisions: an operation that
//! began after another had completed must have the larger number. Concurrent operations may have theirs in any
//! order.

use std::cmp::Reverse;

use history::{Nanos, Operations};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Numbered {
    pub(crate) number: i64,
    /// When the operation was invoked, and when it completed.
    pub(crate) begin: Nanos,
    pub(crate) end: Nanos,
    /// Its position.
    pub(crate) at: usize,
}

impl Numbered {
    pub(crate) fn new(operations: &Operations, at: usize, number: i64) -> Self {
        let begin = operations.call(at);
        Self { number, begin, end: operations.ret(at).unwrap_or(begin), at }
    }
}

/// Calls `found` with an earlier operation and a later one that has a smaller number, once for every such later
/// operation.
///
/// Starts with the largest number: an operation that began after one with a larger number had ended violates
/// the order.
pub(crate) fn nonmonotonic_pairs(numbered: &mut [Numbered], mut found: impl FnMut(Numbered, Numbered)) {
    numbered.sort_unstable_by_key(|one| (Reverse(one.number), one.at));
    let mut first_ended: Option<Numbered> = None;
    for equals in numbered.chunk_by(|a, b| a.number == b.number) {
        if let Some(earlier) = first_ended {
            equals.iter().filter(|later| earlier.end < later.begin).for_each(|later| found(earlier, *later));
        }
        first_ended = equals.iter().chain(&first_ended).min_by_key(|one| one.end).copied();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(numbered: &[(i64, u64, u64)]) -> Vec<(usize, usize)> {
        let one = |(at, &(number, begin, end))| Numbered { number, begin: Nanos(begin), end: Nanos(end), at };
        let mut numbered: Vec<Numbered> = numbered.iter().enumerate().map(one).collect();
        let mut pairs = Vec::new();
        nonmonotonic_pairs(&mut numbered, |earlier, later| pairs.push((earlier.at, later.at)));
        pairs
    }

    #[test]
    fn smaller_number_after_a_larger_one_is_found_unless_concurrent() {
        assert_eq!(pairs(&[(1, 0, 10), (2, 20, 30), (3, 40, 50)]), []);
        assert_eq!(pairs(&[(2, 0, 10), (1, 10, 20)]), [], "equal times are concurrent");
        assert_eq!(pairs(&[(2, 0, 10), (1, 11, 20)]), [(0, 1)]);
        assert_eq!(pairs(&[(5, 0, 10), (5, 20, 30)]), [], "equal numbers are allowed");
        assert_eq!(pairs(&[(9, 0, 90), (8, 0, 10), (7, 20, 30)]), [(1, 2)]);
    }
}
