//! The known order of numbered sequences, such as the partitions of a log or the revisions of a watched key:
//! which value has which number, and which operation shows it.
//!
//! Numbers increase and may have gaps, because other things than values also take numbers.

use history::ValueId;

/// An operation shows that a value has a number in a sequence. Entries are sorted by sequence, then by number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    /// The sequence, as numbered by the check.
    pub(crate) sequence: u32,
    pub(crate) number: i64,
    pub(crate) value: ValueId,
    /// The position of the operation.
    pub(crate) at: usize,
}

/// All known entries, each with the first operation that shows it.
#[derive(Debug, Default)]
pub(crate) struct VersionOrder {
    pub(crate) entries: Vec<Entry>,
}

impl VersionOrder {
    pub(crate) fn new(mut entries: Vec<Entry>) -> Self {
        entries.sort_unstable();
        entries.dedup_by_key(|entry| (entry.sequence, entry.number, entry.value));
        Self { entries }
    }

    /// Pairs of different values at the same number.
    pub(crate) fn conflicts(&self) -> impl Iterator<Item = [Entry; 2]> {
        let pairs = self.entries.array_windows().copied();
        pairs.filter(|[a, b]| (a.sequence, a.number) == (b.sequence, b.number))
    }

    /// Pairs of the same value with different numbers.
    pub(crate) fn copies(&self) -> impl Iterator<Item = [Entry; 2]> {
        let mut by_value = self.entries.clone();
        by_value.sort_unstable_by_key(|entry| (entry.sequence, entry.value, entry.number));
        let pairs = (1..by_value.len()).map(move |at| [by_value[at - 1], by_value[at]]);
        pairs.filter(|[a, b]| (a.sequence, a.value) == (b.sequence, b.value))
    }

    /// The entries of a sequence after a number.
    pub(crate) fn after(&self, sequence: u32, after: i64) -> impl Iterator<Item = Entry> {
        let next = self.entries.partition_point(|entry| (entry.sequence, entry.number) <= (sequence, after));
        self.entries[next..].iter().copied().take_while(move |entry| entry.sequence == sequence)
    }

    /// The first entry of a sequence between two numbers.
    pub(crate) fn between(&self, sequence: u32, after: i64, before: i64) -> Option<Entry> {
        self.after(sequence, after).next().filter(|next| next.number < before)
    }

    /// The last entry of a sequence up to a number.
    pub(crate) fn last_until(&self, sequence: u32, number: i64) -> Option<Entry> {
        let after =
            self.entries.partition_point(|entry| (entry.sequence, entry.number) <= (sequence, number));
        self.entries[..after].last().copied().filter(|entry| entry.sequence == sequence)
    }
}
