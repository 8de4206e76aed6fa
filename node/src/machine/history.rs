//! The recent changes, for watchers: bounded, and not part of the replicated state.
//!
//! A node keeps the changes that it has applied since it started, or since it installed a snapshot; the
//! oldest ones are dropped when there are too many. So the oldest available revision differs between nodes. A
//! watcher gets all changes from a revision on in order, or an error if some of them were dropped.

use std::collections::VecDeque;

use bytes::Bytes;

use super::value::Revision;

pub(crate) const MAX_CHANGES: usize = 65_536;
/// The maximum number of bytes of keys and values: the limit for uncommitted proposals, so that an up-to-date
/// watcher misses no change if all of them are applied at once.
pub(crate) const MAX_HISTORY_BYTES: usize = 64 << 20;
/// The number of changes after which a batch ends, whether they are selected or not.
const BATCH_CHANGES: usize = 4_096;
/// The number of bytes after which a batch ends.
const BATCH_BYTES: usize = 256 << 10;

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: Bytes,
    pub(crate) kind: ChangeKind,
    /// The revision that created the key; for a deletion, the deleted key.
    pub(crate) created: Revision,
    /// The number of writes since then; for a deletion, before it.
    pub(crate) version: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    Put(Bytes),
    Deleted,
    Appended(Bytes),
}

/// The keys that a read or a watcher selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    Key(Bytes),
    Prefix(Bytes),
}

impl Selection {
    fn has(&self, key: &Bytes) -> bool {
        match self {
            Selection::Key(selected) => key == selected,
            Selection::Prefix(prefix) => key.starts_with(prefix),
        }
    }
}

/// Changes from some revision on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Batch {
    /// Complete revisions, ascending.
    pub changes: Vec<(Revision, Change)>,
    /// The revision at which the next batch starts.
    pub next: Revision,
}

/// Some of the requested changes were dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Compacted {
    pub(crate) oldest: Revision,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    changes: VecDeque<(Revision, Change)>,
    size_bytes: usize,
    /// Changes up to this revision may have been dropped.
    compacted: Revision,
}

impl History {
    /// An empty history that starts after this revision.
    pub(super) fn after(revision: Revision) -> Self {
        Self { compacted: revision, ..Self::default() }
    }

    pub(super) fn push(&mut self, revision: Revision, change: Change) {
        self.size_bytes += size_of_change(&change);
        self.changes.push_back((revision, change));
        while self.changes.len() > MAX_CHANGES || self.size_bytes > MAX_HISTORY_BYTES {
            let Some((revision, change)) = self.changes.pop_front() else { return };
            self.size_bytes -= size_of_change(&change);
            self.compacted = revision;
        }
    }

    /// The selected changes from `next` on; `applied` is the last applied index.
    pub(crate) fn batch(
        &self,
        next: Revision,
        selection: &Selection,
        applied: Revision,
    ) -> Result<Batch, Compacted> {
        if next <= self.compacted {
            return Err(Compacted { oldest: self.compacted.next() });
        }
        let start = self.changes.partition_point(|(revision, _)| *revision < next);
        let (mut batch, mut bytes) = (Batch::default(), 0);
        for (looked_at, (revision, change)) in self.changes.range(start..).enumerate() {
            let is_boundary = *revision > batch.next;
            if is_boundary && (looked_at >= BATCH_CHANGES || bytes >= BATCH_BYTES) {
                batch.next = batch.next.next();
                return Ok(batch);
            }
            batch.next = *revision;
            if selection.has(&change.key) {
                bytes += size_of_change(change);
                batch.changes.push((*revision, change.clone()));
            }
        }
        batch.next = next.max(applied.next());
        Ok(batch)
    }
}

fn size_of_change(change: &Change) -> usize {
    let content = match &change.kind {
        ChangeKind::Put(bytes) | ChangeKind::Appended(bytes) => bytes.len(),
        ChangeKind::Deleted => 0,
    };
    size_of::<(Revision, Change)>() + change.key.len() + content
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &'static str, value: impl Into<Bytes>) -> Change {
        let kind = ChangeKind::Put(value.into());
        Change { key: Bytes::from_static(key.as_bytes()), kind, created: Revision(1), version: 1 }
    }

    fn everything() -> Selection {
        Selection::Prefix(Bytes::new())
    }

    /// Reads the history from `next` to its end, as a watcher does.
    fn follow(history: &History, mut next: Revision, applied: Revision) -> Vec<(Revision, Change)> {
        let mut seen = Vec::new();
        while next <= applied {
            let batch = history.batch(next, &everything(), applied).expect("nothing is gone");
            assert!(batch.next > next, "a batch makes progress");
            seen.extend(batch.changes);
            next = batch.next;
        }
        seen
    }

    #[test]
    fn batches_cover_the_whole_history_and_never_split_a_revision() {
        let mut history = History::default();
        let mut all = Vec::new();
        for number in 1..=3_000_u64 {
            for _ in 0..3 {
                let (revision, change) = (Revision(2 * number), put("k", number.to_string()));
                history.push(revision, change.clone());
                all.push((revision, change));
            }
        }
        let applied = Revision(6_001);
        assert_eq!(follow(&history, Revision(1), applied), all);
        assert_eq!(follow(&history, Revision(5_999), applied), all[all.len() - 3..]);
        let first = history.batch(Revision(1), &everything(), applied).expect("nothing is gone");
        assert_eq!(first.changes.len() % 3, 0);
    }

    #[test]
    fn batch_has_only_selected_changes_and_continues_after_the_others() {
        let mut history = History::default();
        for (revision, key) in [(1, "a"), (2, "b.1"), (3, "b"), (4, "c")] {
            history.push(Revision(revision), put(key, "x"));
        }
        let seen = |selection| {
            let batch = history.batch(Revision(1), &selection, Revision(9)).expect("nothing is gone");
            assert_eq!(batch.next, Revision(10));
            batch.changes.iter().map(|(revision, _)| revision.0).collect::<Vec<_>>()
        };
        assert_eq!(seen(Selection::Prefix("b".into())), [2, 3]);
        assert_eq!(seen(Selection::Key("b".into())), [3]);
        assert_eq!(seen(Selection::Key("z".into())), [0; 0]);
    }

    #[test]
    fn dropped_history_is_reported_with_the_oldest_available_revision() {
        let mut history = History::after(Revision(5));
        assert_eq!(
            history.batch(Revision(5), &everything(), Revision(5)),
            Err(Compacted { oldest: Revision(6) })
        );
        let large = vec![b'x'; MAX_HISTORY_BYTES / 4];
        for revision in 6..=10 {
            history.push(Revision(revision), put("k", large.clone()));
        }
        let gone = history.batch(Revision(6), &everything(), Revision(10)).expect_err("some are gone");
        assert_eq!(follow(&history, gone.oldest, Revision(10)).len() as u64, 11 - gone.oldest.0);
        assert!(history.size_bytes <= MAX_HISTORY_BYTES);
    }

    #[test]
    fn batch_from_a_future_revision_is_empty() {
        let batch = History::default().batch(Revision(9), &everything(), Revision(3));
        assert_eq!(batch, Ok(Batch { changes: Vec::new(), next: Revision(9) }));
    }
}
