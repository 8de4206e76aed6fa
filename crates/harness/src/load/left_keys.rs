//! The keys that workers no longer use, because a delete of them has an unknown outcome.
//!
//! In a regular register such a delete never ends. It explains every later read that finds nothing, and so it would hide
//! each loss of a later write.

use std::collections::HashSet;

use parking_lot::RwLock;
use workloads::{Completion, Invocation, Request};

/// Empty unless the history is checked for regularity.
pub(super) struct LeftKeys(Option<RwLock<HashSet<String>>>);

impl LeftKeys {
    pub(super) fn new(is_regular: bool) -> Self {
        Self(is_regular.then(RwLock::default))
    }

    pub(super) fn observe(&self, invocation: &Invocation, completion: &Completion) {
        if let (Some(keys), Invocation::Request(Request::Delete { key }), Completion::Info(_)) =
            (&self.0, invocation, completion)
        {
            keys.write().insert(key.clone());
        }
    }

    pub(super) fn has(&self, invocation: &Invocation) -> bool {
        self.0.as_ref().zip(invocation.key()).is_some_and(|(keys, key)| keys.read().contains(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_delete_of_unknown_outcome_ends_the_use_of_its_key() {
        let delete = |key: &str| Invocation::from(Request::Delete { key: key.into() });
        let write = |key: &str| Invocation::from(Request::Write { key: key.into(), value: 1 });

        for is_regular in [true, false] {
            let keys = LeftKeys::new(is_regular);
            keys.observe(&delete("a"), &Completion::Info("timeout".into()));
            keys.observe(&delete("b"), &Completion::Fail("refused".into()));
            keys.observe(&write("c"), &Completion::Info("timeout".into()));

            assert_eq!(["a", "b", "c"].map(|key| keys.has(&write(key))), [is_regular, false, false]);
        }
    }
}
