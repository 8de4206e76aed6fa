//! All requests by the revision that they saw, and what their answers say together about each key.
//!
//! The revisions in answers order all changes whose outcome is known. A revision that none of them created is a *gap*: a request of
//! unknown outcome or an expired lease filled it.

use std::collections::{BTreeMap, BTreeSet};

use history::{Nanos, Operations, ValueId};
use rustc_hash::FxHashMap;

use super::request::{Action, Answer, Found, Lease, Reply, Request, Revision, Scope, Step};
use super::store::{Mismatch, Problem, Slot};

/// Ranges over more keys than this do not note which keys they lacked. That affects only the order of a search.
const NOTED_KEYS: usize = 64;

/// The degrees of a [`Priority`].
const NEEDED: u8 = 0;
const POSSIBLE: u8 = 1;
const UNLIKELY: u8 = 2;
const NEEDS_ANOTHER: u8 = 3;

/// An answered request at the revision whose state it saw or created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    pub(super) revision: Revision,
    /// False if it certainly created the revision, which makes it the first event of that revision.
    pub(super) is_other: bool,
    pub(super) begin: Nanos,
    pub(super) request: usize,
}

/// Requests of unknown outcome that have the same effect wherever one of them is used.
#[derive(Debug)]
pub(super) struct Group {
    /// The index of one of them.
    pub(super) request: usize,
    /// The times of their invocations, ascending.
    pub(super) begins: Vec<Nanos>,
}

#[derive(Default)]
pub(super) struct Timeline<'a> {
    pub(super) requests: Vec<Request<'a>>,
    pub(super) conflicts: Vec<Conflict<'a>>,
    /// Sorted.
    pub(super) events: Vec<Event>,
    pub(super) groups: Vec<Group>,
    /// Leases that can expire, with the earliest time.
    pub(super) expiries: Vec<(Nanos, Lease)>,
    /// By revision, ascending: the earliest end of an operation that was answered with this or a later revision, and the position
    /// of one that was answered with this revision.
    deadlines: Vec<(Revision, Nanos, usize)>,
    pub(super) keys: BTreeMap<&'a str, Facts>,
    /// The keys that were read with the mod revision of a gap, sorted.
    seen_gaps: FxHashMap<Revision, Vec<&'a str>>,
    /// The groups that may put a key.
    by_key: FxHashMap<&'a str, Vec<usize>>,
    /// The groups that may fill a gap that was not read: not all of their requests are needed for revisions that were read.
    unreserved: Vec<usize>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(requests: Vec<Request<'a>>, operations: &'a Operations) -> Self {
        let mut timeline = Self::default();
        timeline.note_times(&requests, operations);
        requests.iter().enumerate().for_each(|(index, request)| timeline.note_changes(index, request));
        requests.iter().for_each(|request| timeline.note_reads(request));
        timeline.keys.values_mut().for_each(|facts| facts.known.sort());
        for (key, facts) in &timeline.keys {
            for revision in facts.seen.keys() {
                if timeline.at(*revision).first().is_none_or(|event| event.is_other) {
                    timeline.seen_gaps.entry(*revision).or_default().push(key);
                }
            }
        }
        timeline.requests = requests;
        timeline.group(operations);
        timeline
    }

    pub(super) fn at(&self, revision: Revision) -> &[Event] {
        let place = |revision| self.events.partition_point(|event| event.revision < revision);
        &self.events[place(revision)..place(revision + 1)]
    }

    /// The latest time at which a revision can have been created.
    pub(super) fn deadline(&self, revision: Revision) -> Nanos {
        self.answered(revision).map_or(Nanos(u64::MAX), |(_, end, _)| end)
    }

    /// The first entry of the deadlines from a revision on.
    fn answered(&self, revision: Revision) -> Option<(Revision, Nanos, usize)> {
        let later = self.deadlines.partition_point(|(answered, ..)| *answered < revision);
        self.deadlines.get(later).copied()
    }

    /// The contradiction if no request can have created a revision. It is a read of its change, if there is one.
    pub(super) fn unmade(&self, revision: Revision) -> Mismatch<'a> {
        let read = self.seen_gaps.get(&revision).and_then(|keys| keys.first()).map(|key| {
            let Seen { value, version, last, at } = self.keys[key].seen[&revision];
            let found = Found { key, value, modified: revision, version };
            Mismatch { at, revision: last, problem: Problem::Returned(found) }
        });
        let at = self.answered(revision).map_or(0, |(.., at)| at);
        read.unwrap_or(Mismatch { at, revision, problem: Problem::Unmade })
    }

    /// The newest revision that was answered or read.
    pub(super) fn newest(&self) -> Revision {
        let read = self.events.last().map_or(0, |event| event.revision);
        self.deadlines.last().map_or(0, |(answered, ..)| *answered).max(read)
    }

    /// The groups that may fill a gap.
    pub(super) fn candidates(&self, gap: Revision) -> &[usize] {
        let read = self.seen_gaps.get(&gap).and_then(|keys| keys.first());
        read.map_or(&self.unreserved, |key| self.by_key.get(key).map_or(&[], Vec::as_slice))
    }

    /// Finds the events, the deadlines and the expiries.
    fn note_times(&mut self, requests: &[Request], operations: &Operations) {
        for (request, Request { at, action, answer }) in requests.iter().enumerate() {
            let (Some(answer), begin) = (answer, operations.call(*at)) else { continue };
            let revision = if let Action::Range(_, asked @ 1..) = *action { asked } else { answer.revision };
            self.events.push(Event { revision, is_other: !answer.is_change(), begin, request });
            self.deadlines.extend(operations.ret(*at).map(|end| (answer.revision, end, *at)));
            if let Action::Grant(lease, seconds) = *action {
                let lifetime = seconds.unwrap_or_default().unsigned_abs().saturating_mul(1_000_000_000);
                self.expiries.push((Nanos(begin.0.saturating_add(lifetime)), Lease::Id(lease)));
            }
        }
        if requests.iter().flat_map(Request::steps).any(|step| matches!(step, Step::Put(.., Lease::Unnamed)))
        {
            self.expiries.push((Nanos(0), Lease::Unnamed));
        }
        self.expiries.sort_by_key(|(earliest, _)| *earliest);
        self.events.sort_unstable();
        self.deadlines.sort_unstable();
        for at in (1..self.deadlines.len()).rev() {
            self.deadlines[at - 1].1 = self.deadlines[at - 1].1.min(self.deadlines[at].1);
        }
    }

    fn note_changes(&mut self, index: usize, request: &Request<'a>) {
        let Action::Txn(_, branches) = &request.action else { return };
        for step in request.steps() {
            let (Step::Put(key, ..) | Step::Delete(key)) = step else { continue };
            self.keys.entry(key).or_default();
        }
        let Some(Answer { revision, matched, ref replies }) = request.answer else { return };
        for (step, reply) in branches[usize::from(!matched)].iter().zip(replies) {
            let (key, put) = match (step, reply) {
                (Step::Range(_), _) | (_, Reply::Deleted(0)) => continue,
                (Step::Put(key, value, _), _) => (key, Some(*value)),
                (Step::Delete(key), _) => (key, None),
            };
            let Facts { known, seen, .. } = self.keys.entry(key).or_default();
            known.push((revision, put.is_some(), index));
            match put {
                Some(value) => {
                    seen.insert(revision, Seen { value, version: 0, last: revision, at: request.at })
                }
                None => seen.remove(&revision),
            };
        }
    }

    fn note_reads(&mut self, request: &Request<'a>) {
        let Some(answer) = &request.answer else { return };
        let before = answer.revision_before();
        for reply in &answer.replies {
            let Reply::Found(_, found) = reply else { continue };
            if let Action::Range(scope, asked) = request.action {
                let revision = if asked > 0 { asked } else { answer.revision };
                found.iter().for_each(|found| self.note_found(found, revision, request.at));
                self.note_absent(scope, found, revision);
            } else {
                found.iter().for_each(|found| self.note_found(found, before.max(found.modified), request.at));
            }
        }
    }

    /// Remembers a read at a revision, and the contradiction if an earlier one or the put is different.
    fn note_found(&mut self, found: &Found<'a>, revision: Revision, at: usize) {
        let Found { key, value, modified, version } = *found;
        let puts = &mut self.keys.entry(key).or_default().seen;
        let seen = puts.entry(modified).or_insert(Seen { value, version, last: revision, at });
        let is_value = seen.value == value || seen.value.is_absent() || value.is_absent();
        let is_version = seen.version == version || seen.version == 0 || version == 0;
        if !is_value || !is_version {
            let other = Found { value: seen.value, version: seen.version, ..*found };
            self.conflicts.push(Conflict { at, read: *found, other_at: seen.at, other });
        }
        seen.last = seen.last.max(revision);
        if version > seen.version {
            (seen.version, seen.at) = (version, at);
        }
        seen.value = if seen.value.is_absent() { value } else { seen.value };
    }

    fn note_absent(&mut self, scope: Scope<'a>, found: &[Found<'a>], revision: Revision) {
        let asked = self.keys.range_mut::<str, _>(scope.bounds()).take(NOTED_KEYS);
        for (key, facts) in asked {
            if found.binary_search_by(|found| found.key.cmp(key)).is_err() {
                facts.absent.insert(revision);
            }
        }
    }

    /// Groups the requests that may fill gaps. Puts of values that no read at a gap returned differ only in their key and lease.
    fn group(&mut self, operations: &Operations) {
        let mut wanted: FxHashMap<(&str, ValueId), usize> = FxHashMap::default();
        for (gap, keys) in &self.seen_gaps {
            for key in keys {
                *wanted.entry((key, self.keys[key].seen[gap].value)).or_default() += 1;
            }
        }
        let mut supplied: FxHashMap<(&str, ValueId), usize> = FxHashMap::default();
        for put in self.requests.iter().filter(|one| one.answer.is_none()).flat_map(Request::puts) {
            *supplied.entry(put).or_default() += 1;
        }
        let mut places: FxHashMap<(Option<&str>, ValueId, Lease), usize> = FxHashMap::default();
        for (index, request) in self.requests.iter().enumerate().filter(|(_, one)| one.answer.is_none()) {
            let (identity, is_reserved) = match request.single_put() {
                Some((key, value, lease)) => {
                    let readers = wanted.get(&(key, value)).copied().unwrap_or_default();
                    let shown = if readers > 0 { value } else { ValueId::ABSENT };
                    ((Some(key), shown, lease), readers >= supplied[&(key, value)])
                }
                None => ((None, operations.input(request.at), Lease::None), false),
            };
            let place = *places.entry(identity).or_insert(self.groups.len());
            if place == self.groups.len() {
                self.groups.push(Group { request: index, begins: Vec::new() });
                self.unreserved.extend((!is_reserved).then_some(place));
            }
            self.groups[place].begins.push(operations.call(request.at));
        }
        for (place, group) in self.groups.iter_mut().enumerate() {
            group.begins.sort_unstable();
            for (key, _) in self.requests[group.request].puts() {
                let groups = self.by_key.entry(key).or_default();
                groups.extend((groups.last() != Some(&place)).then_some(place));
            }
        }
    }

    /// The last known change of a key up to a revision: its revision, whether it is a put, and the request.
    pub(super) fn last_change(&self, key: &str, revision: Revision) -> Option<(Revision, bool, usize)> {
        let known = &self.keys.get(key)?.known;
        known[..known.partition_point(|(known, ..)| *known <= revision)].last().copied()
    }

    /// Whether all keys that were read with the mod revision of a gap are among those that a request changed.
    pub(super) fn explains_reads(&self, gap: Revision, changed: &[&'a str]) -> bool {
        self.seen_gaps.get(&gap).is_none_or(|keys| keys.iter().all(|key| changed.contains(key)))
    }
}

/// What answers say about a key.
#[derive(Debug, Default)]
pub(super) struct Facts {
    /// Its puts by revision, as known requests made them or reads returned them.
    seen: BTreeMap<Revision, Seen>,
    /// Revisions at which it did not exist.
    absent: BTreeSet<Revision>,
    /// The known changes, ascending, whether they are puts, and the indices of their requests.
    known: Vec<(Revision, bool, usize)>,
}

#[derive(Debug, Clone, Copy)]
struct Seen {
    /// `null` when only the key was returned.
    value: ValueId,
    /// 0 when it was not returned.
    version: i64,
    /// The last revision at which the key was still in this state.
    last: Revision,
    /// The position of the operation that made it or returned it first.
    at: usize,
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

impl Facts {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn put_that_explains_a_later_version_is_tried_first_unless_the_key_was_absent_between() {
        let seen = Seen { value: ValueId::default(), version: 3, last: 9, at: 0 };
        let facts = |absent| Facts { seen: [(9, seen)].into(), absent: [absent].into(), known: Vec::new() };
        assert_eq!(facts(11).outlook(5, 1, Some(2)), (NEEDED, 9));
        assert_eq!(facts(7).outlook(5, 1, Some(2)), (NEEDS_ANOTHER, 7));
    }
}
