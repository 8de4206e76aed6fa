//! The placeholder `{key.number}`, for systems whose keys are integers.
//!
//! Two keys never share a number. A key of a workload has the same one in every run, and `k17` is 17. Numbers fit into
//! 31 bits, except on an existing cluster, where they must avoid its data and those of other runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// The numbers below it are those of keys with the letter `k`. The keys of scenarios begin at a billion.
const FIRST_OF_LETTERS: u64 = 1_100_000_000;
/// The numbers for each other letter.
const EACH_LETTER: u64 = 30_000_000;
/// The keys from it on have any other form, and are numbered as they come.
const FIRST_OTHER: u64 = 2_000_000_000;

const KEY_BITS: u32 = 31;
/// With these and one more, a number is still exact as a JSON number in JavaScript (RFC 8259, section 6).
const PREFIX_BITS: u32 = 21;

/// Clones share the numbers that were given out.
#[derive(Debug, Clone, Default)]
pub(super) struct KeyNumbers {
    /// What the keys of the run begin with on an existing cluster.
    pub(super) prefix: String,
    others: Arc<Mutex<BTreeMap<String, u64>>>,
}

impl KeyNumbers {
    pub(super) fn of(&self, key: &str) -> u64 {
        let key = key.strip_prefix(&self.prefix).unwrap_or(key);
        self.first() + regular(key).unwrap_or_else(|| self.other(key))
    }

    fn first(&self) -> u64 {
        if self.prefix.is_empty() {
            return 0;
        }

        // FNV-1a, because the hashers of the standard library may change between builds.
        let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x100_0193);
        let hash = self.prefix.bytes().fold(0x811c_9dc5, step);
        (1 << PREFIX_BITS | u64::from(hash) & ((1 << PREFIX_BITS) - 1)) << KEY_BITS
    }

    fn other(&self, key: &str) -> u64 {
        let mut others = self.others.lock();
        let next = FIRST_OTHER + others.len() as u64;
        *others.entry(key.to_owned()).or_insert(next)
    }
}

/// The number of a key that is a letter and a number.
fn regular(key: &str) -> Option<u64> {
    let letter = key.bytes().next().filter(u8::is_ascii_lowercase)?;
    let digits = &key[1..];
    let number = digits.parse::<u64>().ok().filter(|number| number.to_string() == digits)?;

    match letter {
        b'k' => (number < FIRST_OF_LETTERS).then_some(number),
        _ => {
            (number < EACH_LETTER).then(|| FIRST_OF_LETTERS + u64::from(letter - b'a') * EACH_LETTER + number)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keys_of_workloads_and_scenarios_keep_their_numbers() {
        let numbers = ["k17", "k1000000006", "d17", "shakedown"].map(|key| KeyNumbers::default().of(key));
        assert_eq!(numbers, [17, 1_000_000_006, 1_190_000_017, 2_000_000_000]);
    }

    #[test]
    fn each_run_on_an_existing_cluster_has_a_range_of_its_own() {
        let number = |prefix: &str, key| {
            KeyNumbers { prefix: prefix.to_owned(), ..KeyNumbers::default() }.of(&format!("{prefix}{key}"))
        };

        assert!((1 << 52..1 << 53).contains(&number("run1-", "shakedown")));
        assert_eq!(number("run1-", "k17") - number("run1-", "k0"), 17);
        assert!(number("run1-", "k0").abs_diff(number("run2-", "k0")) >= 1 << KEY_BITS);
    }

    proptest! {
        #[test]
        fn different_keys_have_different_numbers(
            keys in prop::collection::btree_set("[abkzé]?[+0]?(1|3|11|20)?(0{7}|0{8}|0{9})?[01]?", 0..200),
        ) {
            let first = KeyNumbers::default();
            let second = first.clone();
            let numbers = Vec::from_iter(keys.iter().map(|key| first.of(key)));

            prop_assert_eq!(BTreeSet::from_iter(&numbers).len(), keys.len());
            prop_assert!(numbers.iter().all(|number| *number < 1 << KEY_BITS));
            prop_assert!(keys.iter().zip(numbers).rev().all(|(key, number)| second.of(key) == number));
        }
    }
}
