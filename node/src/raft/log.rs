//! The replicated log in memory, its entries that are not yet written to storage, and the members that it
//! defines.
//!
//! Guarantees: indices are contiguous from the one after the *base*, the last compacted entry. The members
//! are always those of the last entry that sets members (Raft, section 6: a server uses the latest
//! configuration in its log, committed or not), also after a truncation. Callers assert that committed
//! entries are never truncated.

use super::interface::Persist;
use super::membership::Membership;
use super::types::{Entry, Index, LogPosition, Payload, Snapshot, Term};

/// The entries after the last compacted one, with a cursor for storage.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Log {
    /// The last compacted entry.
    base: LogPosition,
    entries: Vec<Entry>,
    /// The members and the index of the entry that set them, ascending. The first item has the members at the
    /// base.
    memberships: Vec<(Index, Membership)>,
    /// The first index that differs from the entries passed to storage; one past the end if none does.
    dirty_from: Index,
    /// The last index of the log that was passed to storage.
    issued_last: Index,
    /// Whether the log was replaced by a snapshot since the last write to storage.
    replaced: bool,
}

impl Log {
    /// A log recovered from storage: the entries after the snapshot, or without a snapshot all entries of a
    /// cluster with these `founders`.
    ///
    /// # Panics
    /// If the entries are not contiguous; recovery checks that first.
    pub fn recovered(snapshot: Option<&Snapshot>, founders: Membership, entries: Vec<Entry>) -> Self {
        let (base, members) = match snapshot {
            Some(snapshot) => (snapshot.last, (snapshot.members_since, snapshot.members.clone())),
            None => (LogPosition::default(), (Index(0), founders)),
        };
        let (memberships, dirty_from, issued_last) = (vec![members], base.index.next(), base.index);
        let mut log =
            Self { base, entries: Vec::new(), memberships, dirty_from, issued_last, replaced: false };
        entries.into_iter().for_each(|entry| log.push(entry));
        Self { issued_last: log.last_index(), dirty_from: log.last_index().next(), ..log }
    }

    pub fn base(&self) -> LogPosition {
        self.base
    }

    /// The index of the last entry, or of the base if the log is empty.
    pub fn last_index(&self) -> Index {
        Index(self.base.index.0 + self.entries.len() as u64)
    }

    pub fn last(&self) -> LogPosition {
        self.position(self.last_index()).expect("invariant: the last index has a term")
    }

    /// All entries after the base.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The entry at `index`, unless it is compacted or after the end.
    pub fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.offset(index)?)
    }

    /// The term of the entry at `index`, from the base on; index 0 has term 0.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.get(index).map(|entry| entry.term)
    }

    /// Index and term of the entry at `index`, from the base to the last entry.
    pub fn position(&self, index: Index) -> Option<LogPosition> {
        self.term_at(index).map(|term| LogPosition { term, index })
    }

    pub fn members(&self) -> &Membership {
        &self.memberships.last().expect("invariant: the base has members").1
    }

    /// The members after the entry at `index`, from the base on.
    pub fn members_at(&self, index: Index) -> &Membership {
        &self.membership_at(index).1
    }

    /// The members after the entry at `index`, with the index of the entry that set them.
    pub(crate) fn membership_at(&self, index: Index) -> &(Index, Membership) {
        let until = self.memberships.partition_point(|(from, _)| *from <= index);
        &self.memberships[until.saturating_sub(1)]
    }

    /// The index of the entry that set the current members, which may be compacted; 0 for the founders.
    pub fn members_since(&self) -> Index {
        self.memberships.last().expect("invariant: the base has members").0
    }

    /// Entries from `from` on: at least one if there is one, then as many as fit into `limit_bytes`.
    pub(crate) fn slice(&self, from: Index, limit_bytes: usize) -> Vec<Entry> {
        let start = self.offset(from).expect("invariant: entries to send are not compacted");
        let mut size_bytes = 0;
        let fits = |entry: &&Entry| {
            let first = size_bytes == 0;
            size_bytes += entry.payload.size_bytes() + ENTRY_OVERHEAD_BYTES;
            first || size_bytes <= limit_bytes
        };
        self.entries[start..].iter().take_while(fits).cloned().collect()
    }

    /// The number of entries up to `last`, counted backwards, that are within both limits.
    pub(crate) fn count_back(&self, last: Index, limit_entries: u64, limit_bytes: usize) -> u64 {
        let end = self.offset(last.next()).unwrap_or(0).min(self.entries.len());
        let mut size_bytes = 0;
        let fits = |entry: &&Entry| {
            size_bytes += entry.payload.size_bytes();
            size_bytes <= limit_bytes
        };
        (1..=limit_entries).zip(self.entries[..end].iter().rev().take_while(fits)).count() as u64
    }

    /// Appends a new entry of this leader and returns its position.
    pub(crate) fn append(&mut self, term: Term, payload: Payload) -> LogPosition {
        let index = self.last_index().next();
        self.push(Entry { index, term, payload });
        LogPosition { term, index }
    }

    /// Appends an entry received from the leader.
    pub(crate) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last_index().next(), "invariant: appended entries are contiguous");
        assert!(entry.term >= self.last().term, "invariant: terms never decrease along a log");
        self.dirty_from = self.dirty_from.min(entry.index);
        if let Payload::Members(members) = &entry.payload {
            self.memberships.push((entry.index, members.clone()));
        }
        self.entries.push(entry);
    }

    /// Removes the entries from `from` on, and the members that they set.
    pub(crate) fn truncate_from(&mut self, from: Index) {
        let kept =
            self.offset(from).expect("invariant: compacted entries are committed and are never truncated");
        self.entries.truncate(kept);
        self.memberships.retain(|(since, _)| *since < from);
        self.dirty_from = self.dirty_from.min(from);
    }

    /// Mutant B4 replaces a conflicting entry and keeps the entries after it.
    #[cfg(feature = "mutants")]
    pub(crate) fn overwrite(&mut self, entry: Entry) {
        let at = self.offset(entry.index).expect("a conflict is in the log");
        let kept = self.entries.split_off(at + 1);
        self.truncate_from(entry.index);
        self.push(entry);
        self.entries.extend(kept);
    }

    /// Mutant F5 keeps the members that truncated entries have set.
    #[cfg(feature = "mutants")]
    pub(crate) fn truncate_keeping_members(&mut self, from: Index) {
        let members = self.memberships.clone();
        self.truncate_from(from);
        self.memberships = members;
    }

    /// The last index up to which storage has the current entries.
    pub(crate) fn last_issued(&self) -> Index {
        self.dirty_from.previous()
    }

    /// Drops the entries up to `base`, which a snapshot covers.
    pub(crate) fn compact(&mut self, base: LogPosition) {
        assert_eq!(self.term_at(base.index), Some(base.term), "invariant: a snapshot is of this log");
        assert!(self.last_issued() >= base.index, "invariant: compacted entries were passed to storage");
        let gone = self.offset(base.index.next()).expect("invariant: the base is in the log");
        self.entries.drain(..gone);
        let first = self.memberships.partition_point(|(since, _)| *since <= base.index).saturating_sub(1);
        self.memberships.drain(..first);
        self.base = base;
    }

    /// Replaces the whole log by a received snapshot.
    pub(crate) fn replace(&mut self, snapshot: &Snapshot) {
        *self = Self { replaced: true, ..Self::recovered(Some(snapshot), Membership::default(), Vec::new()) };
    }

    /// The largest index not above `position.index` whose term is not above `position.term`: no entry after
    /// it can match a log that has `position`. Skips whole terms in one reply (Raft, end of section 5.3).
    pub(crate) fn match_hint(&self, position: LogPosition) -> LogPosition {
        let mut index = position.index.min(self.last_index()).max(self.base.index);
        while index > self.base.index && self.term_at(index).is_some_and(|term| term > position.term) {
            index = index.previous();
        }
        self.position(index).expect("invariant: a hint lies inside the log")
    }

    /// Whether there are changes to write to storage.
    pub(crate) fn has_unwritten(&self) -> bool {
        self.replaced || self.dirty_from <= self.last_index().max(self.issued_last)
    }

    /// Takes the changes that storage does not have, for the next write.
    pub(crate) fn take_unwritten(&mut self) -> Persist {
        let from = self.dirty_from;
        let truncate_from = (from <= self.issued_last).then_some(from);
        let kept = self.offset(from).expect("invariant: unwritten entries are not compacted");
        let entries = self.entries[kept..].to_vec();
        self.issued_last = self.last_index();
        self.dirty_from = self.last_index().next();
        let reset_after = std::mem::take(&mut self.replaced).then_some(self.base);
        Persist { reset_after, truncate_from, entries, ..Persist::default() }
    }

    /// The position of an entry in `entries`; `None` for the base and earlier entries.
    fn offset(&self, index: Index) -> Option<usize> {
        usize::try_from(index.0.checked_sub(self.base.index.0 + 1)?).ok()
    }
}

/// The approximate size of an encoded entry without its payload, for size limits.
const ENTRY_OVERHEAD_BYTES: usize = 32;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::testing::describe::describe_members;
    use crate::testing::host::id;

    fn log(terms: &[u64]) -> Log {
        let mut log = Log::recovered(None, Membership::default(), Vec::new());
        for &term in terms {
            log.append(Term(term), Payload::Noop);
        }
        log
    }

    fn indices(entries: &[Entry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.index.0).collect()
    }

    #[test]
    fn only_changes_are_handed_to_storage() {
        let take = |log: &mut Log| {
            assert!(log.has_unwritten());
            let unwritten = log.take_unwritten();
            assert!(!log.has_unwritten());
            (unwritten.truncate_from, indices(&unwritten.entries))
        };
        let mut log = log(&[1, 1, 1]);
        log.truncate_from(Index(3));
        log.append(Term(2), Payload::Noop);
        assert_eq!(take(&mut log), (None, vec![1, 2, 3]), "unwritten entries need no truncation");
        log.append(Term(2), Payload::Noop);
        assert_eq!(take(&mut log), (None, vec![4]), "written entries are not repeated");
        log.truncate_from(Index(2));
        log.append(Term(3), Payload::Noop);
        assert_eq!(take(&mut log), (Some(Index(2)), vec![2]), "replaced entries are truncated");
        log.truncate_from(Index(2));
        assert_eq!(take(&mut log), (Some(Index(2)), vec![]), "a truncation alone is written");
    }

    #[test]
    fn hint_skips_a_whole_term_but_is_not_before_the_base() {
        let at = |term, index| LogPosition { term: Term(term), index: Index(index) };
        let mut log = log(&[1, 1, 4, 4, 4, 4]);
        assert_eq!(log.match_hint(at(2, 9)), at(1, 2));
        log.take_unwritten();
        log.compact(at(4, 4));
        assert_eq!(log.match_hint(at(2, 9)), at(4, 4));
    }

    #[test]
    fn slice_has_at_least_one_entry() {
        let mut log = log(&[1]);
        log.append(Term(1), Payload::Command(vec![0; 1000].into()));
        assert_eq!(indices(&log.slice(Index(2), 10)), [2]);
        assert_eq!(indices(&log.slice(Index(1), 100)), [1]);
        assert_eq!(indices(&log.slice(Index(3), 100)), [0; 0]);
    }

    #[test]
    fn count_back_is_limited_in_entries_and_bytes() {
        let mut log = log(&[1]);
        for _ in 2..=5 {
            log.append(Term(1), Payload::Command(vec![0; 100].into()));
        }
        assert_eq!(log.count_back(Index(5), 3, 1000), 3);
        assert_eq!(log.count_back(Index(5), 9, 250), 2);
        assert_eq!(log.count_back(Index(5), 9, 99), 0);
        assert_eq!(log.count_back(Index(4), 9, 1000), 4);
        log.take_unwritten();
        log.compact(LogPosition { term: Term(1), index: Index(3) });
        assert_eq!(log.count_back(Index(5), 9, 1000), 2);
        assert_eq!(log.count_back(Index(3), 9, 1000), 0);
    }

    fn voters(count: usize) -> Payload {
        Payload::Members(Membership::of_voters((1..=count).map(id)))
    }

    #[test]
    fn truncation_restores_the_members_of_the_previous_membership_entry() {
        let mut log = log(&[1]);
        log.append(Term(1), voters(1));
        log.append(Term(1), voters(2));
        assert_eq!((describe_members(log.members()), log.members_since()), ("1+2".into(), Index(3)));
        assert_eq!(log.members_at(Index(2)).voters.len(), 1);
        log.truncate_from(Index(3));
        assert_eq!((describe_members(log.members()), log.members_since()), ("1".into(), Index(2)));
    }

    #[test]
    fn compacted_log_keeps_later_entries_and_its_members() {
        let mut log = log(&[1, 1]);
        log.append(Term(2), voters(1));
        log.append(Term(2), Payload::Noop);
        log.take_unwritten();
        log.compact(LogPosition { term: Term(2), index: Index(3) });
        assert_eq!(log.get(Index(3)), None);
        assert_eq!((log.term_at(Index(3)), log.term_at(Index(2))), (Some(Term(2)), None));
        assert_eq!(indices(&log.slice(Index(4), 10)), [4]);
        assert_eq!(describe_members(log.members()), "1");
        assert_eq!(log.append(Term(2), Payload::Noop).index, Index(5));
        assert_eq!(log.take_unwritten().truncate_from, None);
    }

    fn snapshot(last: LogPosition, members_since: Index) -> Snapshot {
        Snapshot { last, members: Membership::default(), members_since, state: Bytes::new() }
    }

    #[test]
    fn log_after_a_snapshot_knows_which_entry_set_its_members() {
        let last = LogPosition { term: Term(2), index: Index(9) };
        let mut log = Log::recovered(Some(&snapshot(last, Index(4))), Membership::default(), Vec::new());
        assert_eq!((log.base(), log.members_since()), (last, Index(4)));
        log.append(Term(2), voters(1));
        assert_eq!((log.members_since(), log.membership_at(last.index).0), (Index(10), Index(4)));
        log.truncate_from(Index(10));
        assert_eq!(log.members_since(), Index(4));
    }

    #[test]
    fn replaced_log_is_reset_in_storage() {
        let mut log = log(&[1, 1, 1, 1]);
        log.take_unwritten();
        let base = LogPosition { term: Term(2), index: Index(2) };
        log.replace(&snapshot(base, Index(1)));
        assert!(log.has_unwritten());
        let begun = Persist { reset_after: Some(base), ..Persist::default() };
        assert_eq!(log.take_unwritten(), begun);
        assert_eq!((log.last(), log.has_unwritten()), (base, false));
    }
}
