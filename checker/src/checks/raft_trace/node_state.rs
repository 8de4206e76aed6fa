//! The state of one node while its trace is replayed.

use std::collections::{BTreeMap, VecDeque};

use super::evidence::Members;
use super::{Position, TraceEntry, TraceEvent};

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
    pub(super) is_known: bool,
}

impl NodeState {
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
        if !self.is_known {
            return None;
        }
        if let Some((granted, to)) = self.granted.last_key_value()
            && (term < *granted || term == *granted && vote != Some(to))
        {
            let vote = vote.unwrap_or("no node");
            return Some(format!(
                "gave its vote in term {granted} to {to}, but after a restart was in term {term} with a vote for {vote}"
            ));
        }
        if term < self.stored_term {
            return Some(format!(
                "had stored term {}, but after a restart was in term {term}",
                self.stored_term
            ));
        }
        if stored.last() < self.held {
            return Some(format!(
                "had acknowledged entry {}, but after a restart its log ended at {}",
                self.held,
                stored.last()
            ));
        }
        let first = stored.base.0.max(self.log.base.0) + 1;
        let lost = (first..=self.held).find(|&index| stored.get(index) != self.log.get(index))?;
        Some(format!("had acknowledged entry {lost}, but after a restart has another one in its place"))
    }
}
