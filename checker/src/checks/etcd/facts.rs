//! What all answers together say about one key, and whether a change whose request is not known agrees with them.

use std::collections::{BTreeMap, BTreeSet};

use history::ValueId;

use super::request::{Found, Revision};
use super::store::Slot;

/// What answers say about a key.
#[derive(Debug, Default)]
pub(super) struct Facts {
    /// Its puts by revision, as known requests made them or reads returned them.
    pub(super) seen: BTreeMap<Revision, Seen>,
    /// Revisions at which it did not exist.
    pub(super) absent: BTreeSet<Revision>,
    /// The known changes, ascending, whether they are puts, and the indices of their requests.
    pub(super) known: Vec<(Revision, bool, usize)>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Seen {
    /// `null` when only the key was returned.
    pub(super) value: ValueId,
    /// 0 when it was not returned.
    pub(super) version: i64,
    /// The last revision at which the key was still in this state.
    pub(super) last: Revision,
    /// The position of the operation that made it or returned it first.
    pub(super) at: usize,
}

/// A read that contradicts the put of its mod revision, or another read of that put.
#[derive(Debug)]
pub(super) struct Conflict<'a> {
    pub(super) at: usize,
    pub(super) read: Found<'a>,
    pub(super) other_at: usize,
    pub(super) other: Found<'a>,
}

/// How urgent a change is at a gap, and until which revision; smaller is better. Requests that explain later answers
/// come first, those with the earliest revision before others.
pub(super) type Priority = (u8, Revision);

const NEEDED: u8 = 0;
const POSSIBLE: u8 = 1;
const UNLIKELY: u8 = 2;
const NEEDS_ANOTHER: u8 = 3;

impl Facts {
    /// Remembers a read at a revision, and returns the contradiction if an earlier one or the put is different.
    pub(super) fn note_found<'a>(
        &mut self,
        found: &Found<'a>,
        revision: Revision,
        at: usize,
    ) -> Option<Conflict<'a>> {
        let Found { value, modified, version, .. } = *found;
        let seen = self.seen.entry(modified).or_insert(Seen { value, version, last: revision, at });
        let is_value = seen.value == value || seen.value.is_absent() || value.is_absent();
        let is_version = seen.version == version || seen.version == 0 || version == 0;
        let other = Found { value: seen.value, version: seen.version, ..*found };
        let conflict = Conflict { at, read: *found, other_at: seen.at, other };
        seen.last = seen.last.max(revision);
        if version > seen.version {
            (seen.version, seen.at) = (version, at);
        }
        seen.value = if seen.value.is_absent() { value } else { seen.value };
        (!is_value || !is_version).then_some(conflict)
    }

    /// How well a change at a gap agrees with all answers; `None` if it contradicts one of them. `put` is the state after a put.
    pub(super) fn urgency(&self, gap: Revision, before: Option<Slot>, put: Option<Slot>) -> Option<Priority> {
        if let Some((modified, seen)) = self.seen.range(..=gap).next_back() {
            let is_value = |slot: Slot| seen.value.is_absent() || slot.value == seen.value;
            if *modified == gap && !put.is_some_and(is_value) || *modified < gap && seen.last >= gap {
                return None;
            }
        }
        Some(self.outlook(gap, before.map_or(0, |slot| slot.version), put.map(|slot| slot.version)))
    }

    /// How a change at a gap agrees with the next answer about the key. `put` is the version after a put, or `None` for a deletion.
    fn outlook(&self, gap: Revision, version: i64, put: Option<i64>) -> Priority {
        let later = &self.known[self.known.partition_point(|(revision, ..)| *revision <= gap)..];
        let puts = later.iter().take_while(|(_, is_put, _)| *is_put).count();
        let never = Revision::MAX;
        let deleted = later.get(puts).map_or(never, |(revision, ..)| *revision);
        let next_put = if puts > 0 { later[0].0 } else { never };
        let absent = self.absent.range(gap..).next().copied().unwrap_or(never);
        let seen = self.seen.range(gap + 1..).take_while(|(revision, _)| **revision < deleted.min(absent));
        match ({ seen }.find(|(_, seen)| seen.version > 0), put) {
            (Some((revision, Seen { version: expected, .. })), _) => {
                let earlier = later.iter().take_while(|(known, ..)| known < revision).count() as i64 + 1;
                match put {
                    Some(put) if put + earlier <= *expected => (NEEDED, *revision),
                    None if version + earlier > *expected => (NEEDED, *revision),
                    Some(put) if put > 0 => (NEEDS_ANOTHER, *revision),
                    _ => (UNLIKELY, *revision),
                }
            }
            (None, Some(_)) if absent < deleted.min(next_put) => (NEEDS_ANOTHER, absent),
            (None, None) if absent < deleted.min(next_put) => (NEEDED, absent),
            (None, None) if deleted < next_put => (NEEDS_ANOTHER, deleted),
            (_, None) => (UNLIKELY, never),
            (_, Some(_)) => (POSSIBLE, never),
        }
    }
}
