//! An ordered map of keys with cheap copies.
//!
//! The keys are divided into leaves, and copies share a leaf until one of them changes it. So a snapshot can
//! be encoded from a copy on another thread while the original changes: a write copies at most one leaf, and
//! each leaf at most once.
//!
//! Leaves are split when they grow and never merged; an empty leaf is removed. The crate `immutable-chunkmap` 2.1.5 does the
//! same job, but took 2.3 to 3 times as long to overwrite a key.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use bytes::{BufMut, Bytes};

use super::value::{Stored, Value};
use crate::codec::Codec;

/// Larger leaves take longer to copy on a write; smaller ones make the map of leaves larger, which every copy
/// of the state copies.
const MAX_LEAF_KEYS: usize = 64;

type Leaf = BTreeMap<Bytes, Stored>;

#[derive(Clone, Debug, Default)]
pub struct Keys {
    /// Leaves by their lower bound; the first bound is the empty key. No leaf is empty.
    leaves: BTreeMap<Bytes, Arc<Leaf>>,
    pub count: usize,
}

/// The keys with a prefix at one revision. It shares its memory with the state, so it is cheap to create and
/// can be read on another thread.
#[derive(Debug)]
pub struct Listing {
    leaves: Vec<Arc<Leaf>>,
    prefix: Bytes,
}

impl Listing {
    /// All keys with their values, ascending; `None` if they exceed `limit_bytes`.
    pub fn entries(&self, limit_bytes: usize) -> Option<Vec<(&Bytes, &Value)>> {
        let mut size_bytes = 0;
        let from = (Included(&self.prefix[..]), Unbounded);
        self.leaves
            .iter()
            .flat_map(|leaf| leaf.range::<[u8], _>(from))
            .take_while(|(key, _)| key.starts_with(&self.prefix))
            .map(|(key, stored)| {
                size_bytes += key.len() + stored.value.size_bytes();
                (size_bytes <= limit_bytes).then_some((key, &stored.value))
            })
            .collect()
    }
}

impl Keys {
    pub fn get(&self, key: &[u8]) -> Option<&Stored> {
        let (_, leaf) = self.leaves.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        leaf.get(key)
    }

    /// All keys, ascending.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Bytes, &Stored)> {
        self.leaves.values().flat_map(|leaf| leaf.iter())
    }

    /// The current keys with a prefix.
    pub fn listing(&self, prefix: &Bytes) -> Listing {
        let first = self.leaves.range::<[u8], _>((Unbounded, Included(&prefix[..]))).next_back();
        let later = self.leaves.range::<[u8], _>((Excluded(&prefix[..]), Unbounded));
        let later = later.take_while(|(bound, _)| bound.starts_with(prefix));
        let leaves = first.into_iter().chain(later).map(|(_, leaf)| leaf.clone()).collect();
        Listing { leaves, prefix: prefix.clone() }
    }

    /// Returns the previous value.
    pub(super) fn insert(&mut self, key: Bytes, stored: Stored) -> Option<Stored> {
        let leaf = self.leaves.range_mut::<[u8], _>((Unbounded, Included(&key[..]))).next_back();
        let Some((_, leaf)) = leaf else {
            self.leaves.insert(Bytes::new(), Arc::new(Leaf::from([(key, stored)])));
            self.count += 1;
            return None;
        };
        let leaf = Arc::make_mut(leaf);
        let before = leaf.insert(key, stored);
        self.count += usize::from(before.is_none());
        if leaf.len() > MAX_LEAF_KEYS {
            let middle = leaf.keys().nth(MAX_LEAF_KEYS / 2).expect("invariant: it is in range").clone();
            let upper = leaf.split_off(&middle);
            self.leaves.insert(middle, Arc::new(upper));
        }
        before
    }

    /// Returns the previous value.
    pub(super) fn remove(&mut self, key: &[u8]) -> Option<Stored> {
        let leaf = self.leaves.range_mut::<[u8], _>((Unbounded, Included(key))).next_back();
        let (bound, leaf) = leaf.filter(|(_, leaf)| leaf.contains_key(key))?;
        self.count -= 1;
        let removed = Arc::make_mut(leaf).remove(key);
        if leaf.is_empty() {
            let bound = bound.clone();
            self.leaves.remove(&bound);
        }
        removed
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.count as u64);
        for (key, stored) in self.iter() {
            key.put(out);
            stored.put(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::machine::value::Revision;

    fn key(number: u16) -> Bytes {
        number.to_string().into()
    }

    fn stored(revision: u64) -> Stored {
        Stored::after(None, Value::Raw(Bytes::new()), Revision(revision))
    }

    proptest! {
        /// Runs of adjacent keys fill and empty leaves.
        #[test]
        fn keys_behave_like_a_plain_map_and_copies_do_not_change(
            runs in vec((0..2_000_u16, 0..600_u16, any::<bool>()), 1..12),
            from in 0..2_000_u16,
        ) {
            let (mut keys, mut plain) = (Keys::default(), Leaf::new());
            for (revision, (start, length, inserts)) in (1..).zip(runs) {
                let (copy, before) = (keys.clone(), plain.clone());
                for number in start..start + length {
                    let (key, value) = (key(number), stored(revision));
                    match inserts {
                        true => assert_eq!(keys.insert(key.clone(), value.clone()), plain.insert(key, value)),
                        false => assert_eq!(keys.remove(&key), plain.remove(&key)),
                    }
                }
                prop_assert!(copy.iter().eq(&before));
                prop_assert_eq!(keys.count, plain.len());
                prop_assert_eq!(keys.get(&key(from)), plain.get(&key(from)));
            }
            let prefix = key(from);
            let with_prefix: Vec<_> = plain.keys().filter(|key| key.starts_with(&prefix)).collect();
            let listing = keys.listing(&prefix);
            let listed_keys = listing.entries(usize::MAX).expect("no limit").into_iter().map(|(key, _)| key);
            prop_assert_eq!(listed_keys.collect::<Vec<_>>(), with_prefix);
            prop_assert!(keys.iter().eq(&plain));
            prop_assert!(keys.leaves.values().all(|leaf| (1..=MAX_LEAF_KEYS).contains(&leaf.len())));
        }
    }
}
