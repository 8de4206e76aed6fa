//! The registers on which the load has failed last. In a system with shards, they show when a failover is over.

use std::collections::VecDeque;

use parking_lot::Mutex;
use workloads::{Completion, Feature, Invocation};

/// Some failures are those of a client's own node, whose keys other nodes serve all along.
const MOST_KEYS: usize = 8;

#[derive(Default)]
pub(crate) struct FailedKeys(Mutex<VecDeque<String>>);

impl FailedKeys {
    pub(super) fn observe(&self, invocation: &Invocation, completion: &Completion) {
        let Invocation::Request(request) = invocation else { return };
        if completion.is_ok() || request.features() != [Feature::Registers] {
            return;
        }

        let mut keys = self.0.lock();
        keys.retain(|known| Some(known.as_str()) != request.key());
        keys.truncate(MOST_KEYS - 1);
        request.key().into_iter().for_each(|key| keys.push_front(key.to_owned()));
    }

    /// The latest first.
    pub(crate) fn all(&self) -> Vec<String> {
        self.0.lock().iter().cloned().collect()
    }
}
