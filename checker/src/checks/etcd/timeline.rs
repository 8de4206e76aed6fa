//! All requests by the revision that they saw, and what their answers say together about each key.
//!
//! The revisions in answers order all changes whose outcome is known. A revision that none of them created is a *gap*: a request of
//! unknown outcome or an expired lease filled it.

use std::collections::{BTreeMap, BTreeSet};

use history::{Nanos, Operations, ValueId};
use rustc_hash::FxHashMap;

use super::facts::{Conflict, Facts, Priority, Seen};
use super::request::{Action, Answer, Found, Lease, Reply, Request, Revision, Scope, Step};
use super::store::{Mismatch, Problem, Slot};
use crate::sorting::sort_by_key;

/// Ranges over more keys than this do not note which keys they lacked. That affects only the order of a search.
const NOTED_KEYS: usize = 64;

/// An answered request at the revision whose state it saw or created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    pub(super) revision: Revision,
    /// Whether it certainly created the revision; such an event is the first one of its revision.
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
    /// Whether every one of them is needed for a revision that was read.
    is_reserved: bool,
}

#[derive(Debug)]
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
    keys: BTreeMap<&'a str, Facts>,
    /// The keys that were read with the mod revision of a gap.
    seen_gaps: FxHashMap<Revision, BTreeSet<&'a str>>,
    /// The groups that may put a key.
    by_key: FxHashMap<&'a str, Vec<usize>>,
    /// The groups that may fill a gap that was not read.
    unreserved: Vec<usize>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(requests: Vec<Request<'a>>, operations: &'a Operations) -> Self {
        let mut timeline = Self {
            events: events(&requests, operations),
            conflicts: Vec::new(),
            groups: Vec::new(),
            expiries: expiries(&requests, operations),
            deadlines: deadlines(&requests, operations),
            keys: BTreeMap::new(),
            seen_gaps: FxHashMap::default(),
            by_key: FxHashMap::default(),
            unreserved: Vec::new(),
            requests: Vec::new(),
        };
        requests.iter().enumerate().for_each(|(index, request)| timeline.note_changes(index, request));
        requests.iter().for_each(|request| timeline.note_reads(request));
        timeline.keys.values_mut().for_each(|facts| facts.known.sort_unstable());
        let mut seen_gaps: FxHashMap<Revision, BTreeSet<&str>> = FxHashMap::default();
        for (key, facts) in &timeline.keys {
            for gap in facts.seen.keys().filter(|revision| !timeline.is_made(**revision)) {
                seen_gaps.entry(*gap).or_default().insert(key);
            }
        }
        timeline.seen_gaps = seen_gaps;
        timeline.requests = requests;
        timeline.group(operations);
        timeline
    }

    pub(super) fn at(&self, revision: Revision) -> &[Event] {
        let place = |revision| self.events.partition_point(|event| event.revision < revision);
        &self.events[place(revision)..place(revision + 1)]
    }

    /// Whether a request certainly created a revision.
    pub(super) fn is_made(&self, revision: Revision) -> bool {
        self.at(revision).first().is_some_and(|event| !event.is_other)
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
        let read = self.seen_gaps.get(&revision).and_then(BTreeSet::first).map(|key| {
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

    /// Allows leases from before the history to expire.
    pub(super) fn add_unrecorded_leases(&mut self) {
        self.expiries.insert(0, (Nanos(0), Lease::Unknown));
    }

    /// The groups that may fill a gap.
    pub(super) fn candidates(&self, gap: Revision) -> &[usize] {
        let read = self.seen_gaps.get(&gap).and_then(BTreeSet::first);
        read.map_or(&self.unreserved, |key| self.by_key.get(key).map_or(&[], Vec::as_slice))
    }

    fn note_changes(&mut self, index: usize, request: &Request<'a>) {
        let Action::Txn(_, branches) = &request.action else { return };
        for key in branches.iter().flatten().filter_map(Step::changed) {
            self.keys.entry(key).or_default();
        }
        let Some(Answer { revision, matched, replies }) = &request.answer else { return };
        for (step, reply) in branches[usize::from(!matched)].iter().zip(replies) {
            if let Some(key) = step.changed().filter(|_| !matches!(reply, Reply::Deleted(0))) {
                let facts = self.keys.entry(key).or_default();
                facts.known.push((*revision, matches!(step, Step::Put(..)), index));
                match *step {
                    Step::Put(_, value, _) => facts
                        .seen
                        .insert(*revision, Seen { value, version: 0, last: *revision, at: request.at }),
                    _ => facts.seen.remove(revision),
                };
            }
        }
    }

    fn note_reads(&mut self, request: &Request<'a>) {
        let Some(answer) = &request.answer else { return };
        if let (Action::Range(scope, asked), [Reply::Found(_, found)]) =
            (&request.action, &answer.replies[..])
        {
            let revision = if *asked > 0 { *asked } else { answer.revision };
            found.iter().for_each(|found| self.note_found(found, revision, request.at));
            self.note_absent(*scope, found, revision);
        }
        if let Action::Txn(..) = &request.action {
            let is_change = answer.is_change(&request.action) == Some(true);
            let before = answer.revision - Revision::from(is_change);
            for reply in &answer.replies {
                let Reply::Found(_, found) = reply else { continue };
                found.iter().for_each(|found| self.note_found(found, before.max(found.modified), request.at));
            }
        }
    }

    fn note_found(&mut self, found: &Found<'a>, revision: Revision, at: usize) {
        self.conflicts.extend(self.keys.entry(found.key).or_default().note_found(found, revision, at));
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
                self.groups.push(Group { request: index, begins: Vec::new(), is_reserved });
            }
            self.groups[place].begins.push(operations.call(request.at));
        }
        for (place, group) in self.groups.iter_mut().enumerate() {
            group.begins.sort_unstable();
            let mut keys: Vec<&str> = self.requests[group.request].puts().map(|(key, _)| key).collect();
            keys.sort_unstable();
            keys.dedup();
            keys.into_iter().for_each(|key| self.by_key.entry(key).or_default().push(place));
            self.unreserved.extend((!group.is_reserved).then_some(place));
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

    /// How well a change of a key at a gap agrees with all answers; `None` if it contradicts one of them.
    pub(super) fn urgency(
        &self,
        key: &str,
        gap: Revision,
        before: Option<Slot>,
        after: Option<Slot>,
    ) -> Option<Priority> {
        let facts = self.keys.get(key)?;
        facts.urgency(gap, before.filter(|slot| slot.exists), after.filter(|slot| slot.exists))
    }
}

fn events(requests: &[Request<'_>], operations: &Operations) -> Vec<Event> {
    let event = |(index, request): (usize, &Request<'_>)| {
        let answer = request.answer.as_ref()?;
        let revision = match request.action {
            Action::Range(_, asked @ 1..) => asked,
            _ => answer.revision,
        };
        let is_other = answer.is_change(&request.action) != Some(true);
        Some(Event { revision, is_other, begin: operations.call(request.at), request: index })
    };
    let mut events: Vec<Event> = requests.iter().enumerate().filter_map(event).collect();
    events.sort_unstable();
    events
}

fn deadlines(requests: &[Request<'_>], operations: &Operations) -> Vec<(Revision, Nanos, usize)> {
    let end = |request: &Request<'_>| {
        Some((request.answer.as_ref()?.revision, operations.ret(request.at)?, request.at))
    };
    let mut deadlines: Vec<(Revision, Nanos, usize)> = requests.iter().filter_map(end).collect();
    deadlines.sort_unstable();
    let mut earliest = Nanos(u64::MAX);
    for (_, end, _) in deadlines.iter_mut().rev() {
        earliest = earliest.min(*end);
        *end = earliest;
    }
    deadlines
}

fn expiries(requests: &[Request<'_>], operations: &Operations) -> Vec<(Nanos, Lease)> {
    let is_unnamed = |step: &Step<'_>| matches!(step, Step::Put(_, _, Lease::Unnamed));
    let mut expiries = Vec::new();
    let mut has_unnamed = false;
    for request in requests {
        match &request.action {
            Action::Grant(lease, seconds) => {
                let lifetime = seconds.unwrap_or_default().unsigned_abs().saturating_mul(1_000_000_000);
                let earliest = operations.call(request.at).0.saturating_add(lifetime);
                expiries.push((Nanos(earliest), Lease::Id(*lease)));
            }
            Action::Txn(_, branches) => has_unnamed |= branches.iter().flatten().any(is_unnamed),
            _ => {}
        }
    }
    expiries.extend(has_unnamed.then_some((Nanos(0), Lease::Unnamed)));
    sort_by_key(&mut expiries, |(earliest, _)| *earliest);
    expiries
}
