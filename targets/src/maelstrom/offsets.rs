//! The committed offsets of `kafka`: what all clients have committed, and whether the listed offsets fit.
//!
//! Maelstrom's documentation has one rule: a new consumer must not begin past a message that was never
//! committed. A listed offset may be stale or missing. These requests are not operations of the history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use history::NodeId;
use internal::text::count;

use crate::ClientFinding;

pub(super) const COMMIT: &str = "commit_offsets";
pub(super) const LIST: &str = "list_committed_offsets";

/// An offset for each key.
pub(super) type Offsets = BTreeMap<String, i64>;

#[derive(Debug, Default)]
pub(super) struct CommittedOffsets {
    logs: BTreeMap<String, Log>,
    requests: BTreeMap<&'static str, Requests>,
    has_listed_offset: bool,
    first_violation: Option<ClientFinding>,
}

#[derive(Debug, Default)]
struct Log {
    /// The highest offset in a request to commit, whatever its outcome was.
    committed: Option<i64>,
    /// The offsets of acknowledged messages after it.
    uncommitted: BTreeSet<i64>,
}

#[derive(Debug, Default)]
struct Requests {
    sent: usize,
    failed: usize,
    first_error: Option<String>,
}

impl CommittedOffsets {
    pub(super) fn message_acknowledged(&mut self, key: &str, offset: i64) {
        let log = self.logs.entry(key.to_owned()).or_default();
        if Some(offset) > log.committed {
            log.uncommitted.insert(offset);
        }
    }

    /// Must be called before the request is sent: another client can see its effect before it completes.
    pub(super) fn committing(&mut self, offsets: &Offsets) {
        for (key, offset) in offsets {
            let log = self.logs.entry(key.clone()).or_default();
            log.committed = log.committed.max(Some(*offset));
            log.uncommitted.retain(|uncommitted| uncommitted > offset);
        }
    }

    pub(super) fn listed(&mut self, node: &NodeId, offsets: &Offsets) {
        self.has_listed_offset |= !offsets.is_empty();

        for (key, listed) in offsets {
            let first = self.logs.get(key).and_then(|log| log.uncommitted.first());
            let Some(skipped) = first.filter(|first| *first < listed) else { continue };
            self.first_violation.get_or_insert_with(|| ClientFinding::ProtocolViolation {
                time: Instant::now(),
                node: node.clone(),
                detail: format!(
                    "{node} listed {listed} as the committed offset of key \"{key}\", so a new consumer \
                     would skip the message at offset {skipped}, which no client has committed"
                ),
            });
        }
    }

    pub(super) fn completed(&mut self, function: &'static str, error: Option<String>) {
        let requests = self.requests.entry(function).or_default();
        requests.sent += 1;
        if let Some(error) = error {
            requests.failed += 1;
            requests.first_error.get_or_insert(error);
        }
    }

    pub(super) fn into_findings(self) -> Vec<ClientFinding> {
        let mut findings = Vec::new();
        for (function, Requests { sent, failed, first_error }) in self.requests {
            if function == LIST && failed < sent && !self.has_listed_offset {
                findings.push(ClientFinding::Remark(format!("`{LIST}` never returned an offset.")));
            }

            let Some(error) = first_error else { continue };
            let requests = count(sent, "request");
            let detail = format!("`{function}` failed in {failed} of {requests}, first with: {error}.");
            findings.push(if failed == sent {
                ClientFinding::AlwaysFailed(detail)
            } else {
                ClientFinding::Remark(detail)
            });
        }
        findings.into_iter().chain(self.first_violation).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_offset_may_be_anywhere_up_to_the_first_uncommitted_message() {
        let is_violation = |listed| {
            let mut offsets = CommittedOffsets::default();
            offsets.message_acknowledged("1", 10);
            offsets.committing(&[("1".into(), 20)].into());
            // A message can be polled before it is acknowledged.
            offsets.message_acknowledged("1", 20);
            offsets.message_acknowledged("1", 30);

            offsets.listed(&NodeId::numbered(0), &[("1".into(), listed)].into());
            !offsets.into_findings().is_empty()
        };
        assert_eq!([-1, 20, 21, 30, 31].map(is_violation), [false, false, false, false, true]);
    }
}
