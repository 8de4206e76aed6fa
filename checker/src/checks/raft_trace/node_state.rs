//! The state of one node while its trace is replayed, and whether it had sufficient reasons to become the leader, commit entries
//! or answer reads.

use std::collections::{BTreeMap, VecDeque};

use rustc_hash::FxHashSet;
use serde::Deserialize;

use super::{Position, Trace, TraceEntry, TraceEvent, file};
use crate::Anomaly;

/// Term and digest of an entry.
pub(super) type Content = (u64, u64);

/// The log after a snapshot.
#[derive(Debug, Clone, Default)]
pub(super) struct Log {
    pub(super) base: Position,
    pub(super) entries: Vec<Content>,
}

impl Log {
    pub(super) fn last(&self) -> u64 {
        self.base.0 + self.entries.len() as u64
    }

    pub(super) fn get(&self, index: u64) -> Option<Content> {
        let offset = index.checked_sub(self.base.0 + 1)?;
        self.entries.get(usize::try_from(offset).ok()?).copied()
    }

    pub(super) fn term(&self, index: u64) -> Option<u64> {
        if index == self.base.0 { Some(self.base.1) } else { self.get(index).map(|(term, _)| term) }
    }

    pub(super) fn truncate(&mut self, from: u64) {
        let kept = from.saturating_sub(self.base.0 + 1);
        self.entries.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
    }

    /// Changes the log as an event says, without a check.
    pub(super) fn follow(&mut self, event: &TraceEvent) {
        let (base, from, entries) = match event {
            TraceEvent::Begin { base, entries, .. } => (Some(*base), None, entries),
            TraceEvent::Write { base, from, entries, .. } => (*base, *from, entries),
            _ => return,
        };
        if let Some(base) = base {
            *self = Self { base, entries: Vec::new() };
        }
        if let Some(from) = from {
            self.truncate(from);
        }
        self.entries.extend(entries.iter().map(|TraceEntry(_, term, digest)| (*term, *digest)));
    }
}

/// A line with the reasons for a step. [`super::TraceEvent`] has all others.
#[derive(Deserialize)]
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
    voters: FxHashSet<String>,
    /// The old voters of a joint configuration, else empty.
    outgoing: FxHashSet<String>,
}

/// The state of one node, up to a line of its trace.
#[derive(Default)]
pub(super) struct NodeState {
    pub(super) name: String,
    pub(super) line: u64,
    pub(super) term: u64,
    pub(super) vote: Option<String>,
    pub(super) log: Log,
    pub(super) commit: u64,
    pub(super) applied: u64,
    pub(super) leads: Option<u64>,
    /// Votes that the node sent, by term, in all its processes.
    pub(super) granted: BTreeMap<u64, String>,
    /// Writes that are not durable yet, each with the last index that it still covers, and the term.
    pub(super) writes: VecDeque<(u64, u64, u64)>,
    /// The last durable term.
    pub(super) stored_term: u64,
    /// Entries up to this index must be there after a restart.
    pub(super) held: u64,
    /// The members that its log sets, in order; empty in traces without them.
    pub(super) members: Vec<Members>,
    /// Whether an earlier process of the node exists.
    is_known: bool,
}

impl NodeState {
    pub(super) fn of(trace: &Trace) -> Self {
        Self { name: trace.node.to_string(), ..Self::default() }
    }

    pub(super) fn begin(&mut self, term: u64, vote: Option<String>, stored: Log) {
        (self.commit, self.applied) = (stored.base.0, stored.base.0);
        (self.term, self.vote, self.log) = (term, vote, stored);
        self.held = self.log.last();
        self.stored_term = term;
        self.leads = None;
        self.writes.clear();
        self.members.clear();
        self.is_known = true;
    }

    /// Truncated entries need not be restored; whether the truncation is durable is unknown yet.
    pub(super) fn forget_after(&mut self, index: u64) {
        self.held = self.held.min(index);
        self.members.retain(|members| members.since <= index);
        self.writes.iter_mut().for_each(|(_, last, _)| *last = (*last).min(index));
    }

    pub(super) fn durable(&mut self, io: u64) {
        while let Some((_, last, term)) = self.writes.pop_front_if(|(write, ..)| *write <= io) {
            self.held = self.held.max(last);
            self.stored_term = self.stored_term.max(term);
        }
    }

    /// A promise of the previous process that the stored state breaks.
    pub(super) fn broken_promise(&self, term: u64, vote: Option<&str>, stored: &Log) -> Option<String> {
        let (promise, state) = if let Some((granted, to)) = self.granted.last_key_value()
            && (term < *granted || term == *granted && vote != Some(to))
        {
            let state = format!("was in term {term} with a vote for {}", vote.unwrap_or("no node"));
            (format!("gave its vote in term {granted} to {to}"), state)
        } else if term < self.stored_term {
            (format!("had stored term {}", self.stored_term), format!("was in term {term}"))
        } else if stored.last() < self.held {
            (format!("had acknowledged entry {}", self.held), format!("its log ended at {}", stored.last()))
        } else {
            let first = stored.base.0.max(self.log.base.0) + 1;
            let lost = (first..=self.held).find(|&index| stored.get(index) != self.log.get(index))?;
            (format!("had acknowledged entry {lost}"), "has another one in its place".to_owned())
        };
        self.is_known.then(|| format!("{promise}, but after a restart {state}"))
    }

    /// An anomaly in the present line.
    pub(super) fn anomaly(&self, kind: &str, what: &str) -> Anomaly {
        let Self { name, line, .. } = self;
        let sentence = format!("node {name} {what}, according to its trace ({}:{line}).", file(name));
        Anomaly::new(kind, None, &sentence, Vec::new())
    }

    /// Whether a majority meets the condition. Traces without members do not tell.
    fn has_majority(&self, has: &dyn Fn(&String) -> bool) -> bool {
        let mut sets =
            self.members.last().into_iter().flat_map(|members| [&members.voters, &members.outgoing]);
        sets.all(|set| set.is_empty() || 2 * set.iter().filter(|voter| has(voter)).count() > set.len())
    }

    /// The kind of anomaly that a line may show, and what is wrong.
    pub(super) fn weigh(&mut self, evidence: Evidence) -> (&'static str, Option<String>) {
        match evidence {
            Evidence::Members(members) => {
                self.members.push(members);
                ("members-unsafe", self.unsafe_change())
            }
            Evidence::Elected { term, votes } => {
                let is_elected = self.has_majority(&|voter| self.name == *voter || votes.contains(voter));
                let wrong =
                    || format!("led term {term} without the votes of a majority: {}", votes.join(", "));
                ("elected-early", (!is_elected).then(wrong))
            }
            Evidence::Read { term, index, round, answered } => {
                ("read-early", self.early_read(term, index, round, &answered))
            }
            Evidence::Counted { term, index, stored } => {
                ("committed-early", self.early_commit(term, index, &stored))
            }
        }
    }

    /// What is wrong with the last change of the members.
    fn unsafe_change(&self) -> Option<String> {
        let [before @ Members { since: earlier, .. }, members] = self.members.last_chunk()?;
        // Any two majorities of both configurations must share a node.
        let may_follow = match (members.outgoing.is_empty(), before.outgoing.is_empty()) {
            (true, _) => members.voters == before.voters,
            (false, true) => members.outgoing == before.voters,
            (false, false) => members == before,
        };
        let changed = |what, how: &str| format!("changed the {what} in entry {} {how}", members.since);
        if !may_follow {
            return Some(changed("voters", "without a joint configuration of old and new ones"));
        }
        let is_early = self.leads == Some(self.term) && *earlier > self.commit;
        is_early.then(|| changed("members", &format!("before the change in entry {earlier} was committed")))
    }

    /// Why the leader must not answer these reads yet.
    fn early_read(&self, term: u64, index: u64, round: Option<u64>, by: &[(String, u64)]) -> Option<String> {
        let has = |voter: &String| by.iter().any(|(id, answered)| id == voter && Some(*answered) >= round);
        let how = if round.is_none() {
            format!("in term {term} without asking whether it still led")
        } else if !self.has_majority(&|voter| self.name == *voter || has(voter)) {
            format!("in term {term} before a majority had confirmed that it still led")
        } else {
            let of = self.log.term(index).filter(|of| *of != term)?;
            format!("of term {of} in term {term}, before it had committed an entry of its own")
        };
        Some(format!("answered reads {how}"))
    }

    /// Why the leader must not commit its entries up to `index` yet.
    fn early_commit(&self, term: u64, index: u64, stored: &[(String, u64)]) -> Option<String> {
        let has = |voter: &String| stored.iter().any(|(id, last)| id == voter && *last >= index);
        let what = format!("committed entry {index} as the leader of term {term}");
        if !self.has_majority(&has) {
            return Some(format!("{what} before a majority of the voters had stored it"));
        }
        if has(&self.name) && index > self.held {
            return Some(format!("{what}, and counted its own copy before that was durable"));
        }
        let of = self.log.term(index).filter(|of| *of != term)?;
        Some(format!("{what}, although that entry is of term {of} and no later one was committed with it"))
    }
}
