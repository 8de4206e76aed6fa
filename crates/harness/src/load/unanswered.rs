//! The final operations whose last attempt got no response. What a check misses because of them is silence, and no wrong answer.

use std::collections::BTreeSet;

use history::NodeId;
use parking_lot::Mutex;
use workloads::outcome::is_silence;
use workloads::{Completion, Invocation};

/// Each with its node, its function and its key.
#[derive(Default)]
pub(crate) struct Unanswered(Mutex<BTreeSet<(NodeId, &'static str, Option<String>)>>);

impl Unanswered {
    /// Client programs report a timeout in their own words, so only its duration shows it.
    pub(super) fn observe(
        &self,
        node: &NodeId,
        invocation: &Invocation,
        completion: &Completion,
        is_late: bool,
    ) {
        let operation = (node.clone(), invocation.function(), invocation.first_key().map(str::to_owned));
        match completion {
            Completion::Fail(error) | Completion::Info(error) if is_late || is_silence(error) => {
                self.0.lock().insert(operation);
            }
            _ => _ = self.0.lock().remove(&operation),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }
}

#[cfg(test)]
mod tests {
    use workloads::Request;

    use super::*;

    #[test]
    fn read_is_unanswered_until_its_node_responds_for_its_key() {
        let unanswered = Unanswered::default();
        let is_empty_after = |node, key: &str, error: &str| {
            let read = Request::Read { key: key.to_owned() }.into();
            unanswered.observe(&NodeId::numbered(node), &read, &Completion::Fail(error.to_owned()), false);
            unanswered.is_empty()
        };

        assert!(is_empty_after(1, "k1", "503: n2 leads"));
        assert!(!is_empty_after(1, "k1", "no-answer: timeout"));
        assert!(!is_empty_after(2, "k1", "503: n1 leads"));
        assert!(!is_empty_after(1, "k2", "503: n2 leads"));
        assert!(is_empty_after(1, "k1", "503: n2 leads"));
    }
}
