//! Shared values with a cached hash.
//!
//! A step of the model changes one node and a few messages, but the checker clones and hashes the whole
//! state.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// A value that is cheap to clone, hash and compare.
#[derive(Clone, Debug, PartialEq, derive_more::Deref)]
pub(crate) struct Hashed<T> {
    pub(crate) hash: u64,
    #[deref(forward)]
    value: Arc<T>,
}

impl<T: Hash + PartialEq> Hashed<T> {
    pub(crate) fn new(value: T) -> Self {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Self { hash: hasher.finish(), value: Arc::new(value) }
    }

    /// Replaces the value. Most steps change nothing, and comparing is faster than hashing.
    pub(crate) fn set(&mut self, value: T) {
        if *self.value != value {
            *self = Self::new(value);
        }
    }
}

impl<T> Hash for Hashed<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}
