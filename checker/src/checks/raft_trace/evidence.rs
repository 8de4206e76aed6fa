//! Why a node became the leader, committed entries or answered reads, and whether these reasons are sufficient.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::node_state::NodeState;

/// A line for these rules. [`super::TraceEvent`] has all others.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "event", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Evidence {
    /// An entry or a snapshot sets the members. Follows the event that has the entry.
    Members(Members),
    /// These nodes elected the leader of `term`, besides itself. Comes before [`super::TraceEvent::Lead`].
    Elected { term: u64, votes: Vec<String> },
    /// The leader of `term` answers reads at this commit index.
    Read {
        term: u64,
        index: u64,
        /// The first heartbeats that it sent after the reads had arrived.
        round: Option<u64>,
        /// The latest heartbeats that other nodes have answered.
        answered: Vec<(String, u64)>,
    },
    /// The leader of `term` commits its log up to `index`. Comes before [`super::TraceEvent::Commit`].
    Counted {
        term: u64,
        index: u64,
        /// The last entry that each voter has stored.
        stored: Vec<(String, u64)>,
    },
}

/// The members from an entry on.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(super) struct Members {
    pub(super) since: u64,
    voters: BTreeSet<String>,
    /// The old voters of a joint configuration, else empty.
    outgoing: BTreeSet<String>,
}

impl Members {
    fn has_majority(&self, has: impl Fn(&str) -> bool) -> bool {
        let sets = [&self.voters, &self.outgoing].into_iter().filter(|voters| !voters.is_empty());
        sets.into_iter().all(|voters| 2 * voters.iter().filter(|voter| has(voter)).count() > voters.len())
    }

    /// Whether any two majorities of both configurations share a node.
    fn may_follow(&self, before: &Self) -> bool {
        match (self.outgoing.is_empty(), before.outgoing.is_empty()) {
            (true, _) => self.voters == before.voters,
            (false, true) => self.outgoing == before.voters,
            (false, false) => self == before,
        }
    }
}

impl NodeState {
    /// Whether a majority meets the condition. Traces without members do not tell.
    fn has_majority(&self, has: impl Fn(&str) -> bool) -> bool {
        self.members.last().is_none_or(|members| members.has_majority(has))
    }

    /// Why the node must not lead.
    pub(super) fn is_unelected(&self, term: u64, votes: &[String]) -> Option<String> {
        let has = |voter: &str| self.name == voter || votes.iter().any(|id| id == voter);
        let is_elected = self.has_majority(has);
        (!is_elected)
            .then(|| format!("led term {term} without the votes of a majority: {}", votes.join(", ")))
    }

    /// Why the leader must not answer these reads yet.
    pub(super) fn is_unconfirmed(
        &self,
        term: u64,
        index: u64,
        round: Option<u64>,
        answered: &[(String, u64)],
    ) -> Option<String> {
        let Some(round) = round else {
            return Some(format!("answered reads in term {term} without asking whether it still led"));
        };
        let has =
            |voter: &str| self.name == voter || answered.iter().any(|(id, to)| id == voter && *to >= round);
        if !self.has_majority(has) {
            return Some(format!(
                "answered reads in term {term} before a majority had confirmed that it still led"
            ));
        }
        let of = self.log.term(index).filter(|of| *of != term)?;
        Some(format!(
            "answered reads of term {of} in term {term}, before it had committed an entry of its own"
        ))
    }

    /// Adds the members of the next entry that sets any. Returns what is wrong with the change.
    pub(super) fn change(&mut self, members: Members) -> Option<String> {
        let before = self.members.last();
        let since = members.since;
        let wrong = before.and_then(|before| {
            if !members.may_follow(before) {
                Some(format!(
                    "changed the voters in entry {since} without a joint configuration of old and new ones"
                ))
            } else if self.leads == Some(self.term) && before.since > self.commit {
                let earlier = before.since;
                Some(format!(
                    "changed the members in entry {since} before the change in entry {earlier} was committed"
                ))
            } else {
                None
            }
        });
        self.members.push(members);
        wrong
    }

    /// Why the leader must not commit its entries up to `index` yet.
    pub(super) fn is_early(&self, term: u64, index: u64, stored: &[(String, u64)]) -> Option<String> {
        let has = |voter: &str| stored.iter().any(|(id, last)| id == voter && *last >= index);
        let what = format!("committed entry {index} as the leader of term {term}");
        if !self.has_majority(has) {
            return Some(format!("{what} before a majority of the voters had stored it"));
        }
        if has(&self.name) && index > self.held {
            return Some(format!("{what}, and counted its own copy before that was durable"));
        }
        let of = self.log.term(index).filter(|of| *of != term)?;
        Some(format!("{what}, although that entry is of term {of} and no later one was committed with it"))
    }
}
