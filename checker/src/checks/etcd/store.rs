//! The keys and leases of an etcd cluster at a revision, and what requests do to them.
//!
//! The rules are those of etcd's documentation and of the model in its robustness tests: a transaction that puts or deletes
//! something creates one revision, also when a value stays the same. A key has the revision of its last put and a version, the
//! number of puts since it was created.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};

use history::ValueId;
use rustc_hash::FxHashMap;

use super::request::{Action, Condition, Expected, Found, Lease, Reply, Request, Revision, Scope, Step};

/// The state of a key.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slot {
    pub(super) exists: bool,
    /// `null` when it is unknown.
    pub(super) value: ValueId,
    pub(super) modified: Revision,
    /// 0 when it is unknown.
    pub(super) version: i64,
    pub(super) lease: Lease,
}

/// An answer that contradicts the store.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mismatch<'a> {
    /// The position of the operation with the answer.
    pub(super) at: usize,
    /// The revision of the store to which the answer refers.
    pub(super) revision: Revision,
    pub(super) problem: Problem<'a>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Problem<'a> {
    /// A key was returned, but has another state or does not exist.
    Returned(Found<'a>),
    /// A key was returned with another version than this one.
    Version(Found<'a>, i64),
    /// A key exists, but was not returned.
    Missing(&'a str),
    /// A range returned keys in the wrong order, keys that were not requested, or too many.
    Unsorted,
    /// The number of keys in a range, and the right one.
    Count(i64, i64),
    /// The conditions did not have the result that was answered, as one of them shows.
    Condition(Option<Condition<'a>>, bool),
    /// The answered number of deleted keys is wrong.
    Deleted(&'a str, i64),
    /// A key was put with a lease that does not exist.
    Lease(ValueId),
    /// A range was answered although the store had not reached the requested revision.
    Future,
    /// No request can have created the revision.
    Unmade,
    /// A read shows that a key was not changed, and therefore no request can have created the revision.
    Unchanged(Found<'a>, Revision),
    /// The revocation of a lease must have deleted a key, but was answered with a revision that another request created.
    Revoked,
}

/// Whether a request changed a key, or `None` if that is unknown.
pub(super) type Executed<'a> = Result<Option<bool>, Mismatch<'a>>;

/// What [`Store::undo`] restores.
#[derive(Debug)]
enum Change<'a> {
    Key(&'a str, Option<Slot>),
    Lease(ValueId, Option<bool>),
    Known(Option<Scope<'a>>),
}

#[derive(Debug, Default)]
pub(super) struct Store<'a> {
    /// The revision at which the state of all keys was unknown; `None` if the store was empty at first. A key without a slot
    /// still has its state of that revision.
    since: Option<Revision>,
    /// Keys without a slot that are known not to exist nevertheless.
    known: Option<Scope<'a>>,
    keys: BTreeMap<&'a str, Slot>,
    /// Whether leases exist.
    leases: FxHashMap<ValueId, bool>,
    changes: Vec<Change<'a>>,
}

impl<'a> Store<'a> {
    pub(super) fn new(since: Option<Revision>) -> Self {
        Self { since, ..Self::default() }
    }

    /// The number of changes so far, for [`Self::undo`] and [`Self::changed_since`].
    pub(super) fn mark(&self) -> usize {
        self.changes.len()
    }

    pub(super) fn undo(&mut self, mark: usize) {
        for change in self.changes.drain(mark..).rev() {
            match change {
                Change::Key(key, Some(slot)) => _ = self.keys.insert(key, slot),
                Change::Key(key, None) => _ = self.keys.remove(key),
                Change::Lease(lease, Some(exists)) => _ = self.leases.insert(lease, exists),
                Change::Lease(lease, None) => _ = self.leases.remove(&lease),
                Change::Known(known) => self.known = known,
            }
        }
    }

    /// The keys that were changed, with their states before and after, if they existed. A key whose state became unknown is not
    /// among them.
    pub(super) fn changed_since(&self, mark: usize) -> impl Iterator<Item = (&'a str, [Option<Slot>; 2])> {
        self.changes[mark..].iter().filter_map(|change| {
            let Change::Key(key, before) = *change else { return None };
            let after = self.keys.get(key).copied();
            let states = [before, after].map(|slot| slot.filter(|slot| slot.exists));
            (after.is_some() || self.since.is_none()).then_some((key, states))
        })
    }

    /// The existing keys that are attached to a lease.
    pub(super) fn attached(&self, lease: Lease) -> Vec<&'a str> {
        let attached = self.keys.iter().filter(|(_, slot)| slot.exists && slot.lease == lease);
        attached.map(|(key, _)| *key).collect()
    }

    fn set(&mut self, key: &'a str, slot: Option<Slot>) {
        // In a store that was empty at first, a key without a slot does not exist.
        let before = match slot.filter(|slot| slot.exists || self.since.is_some()) {
            Some(slot) => self.keys.insert(key, slot),
            None => self.keys.remove(key),
        };
        self.changes.push(Change::Key(key, before));
    }

    fn is_unknown(&self, key: &str) -> bool {
        let is_absent = |known: Scope<'_>| known.contains(key);
        self.since.is_some() && !self.keys.contains_key(key) && !self.known.is_some_and(is_absent)
    }

    fn set_known(&mut self, known: Option<Scope<'a>>) {
        if self.since.is_some() {
            self.changes.push(Change::Known(self.known));
            self.known = known;
        }
    }

    fn delete(&mut self, key: &'a str, modified: Revision) {
        let slot = Slot { exists: false, value: ValueId::ABSENT, modified, version: 0, lease: Lease::None };
        self.set(key, Some(slot));
    }

    fn set_lease(&mut self, lease: ValueId, exists: bool) {
        let before = self.leases.insert(lease, exists);
        self.changes.push(Change::Lease(lease, before));
    }

    /// Executes a request at the revision before `next`. `matched` selects the steps of a transaction.
    pub(super) fn execute(&mut self, request: &Request<'a>, matched: bool, next: Revision) -> Executed<'a> {
        match &request.action {
            Action::Txn(conditions, branches) => {
                let mismatch = |problem| Err(Mismatch { at: request.at, revision: next - 1, problem });
                if let Some(wrong) = self.contradicted(conditions, matched) {
                    return mismatch(Problem::Condition(wrong, matched));
                }
                self.steps(request, &branches[usize::from(!matched)], next)
            }
            Action::Grant(lease, _) => {
                self.set_lease(*lease, true);
                Ok(Some(false))
            }
            Action::Revoke(lease) => {
                let attached = self.attached(Lease::Id(*lease));
                Ok(self.expire(Lease::Id(*lease), &attached, next))
            }
            Action::Range(..) => Ok(Some(false)),
        }
    }

    /// Deletes a lease and its keys, and returns whether there were any. Keys whose lease is unknown may be among them.
    pub(super) fn expire(&mut self, lease: Lease, attached: &[&'a str], next: Revision) -> Option<bool> {
        if let Lease::Id(lease) = lease {
            self.set_lease(lease, false);
        }
        attached.iter().for_each(|key| self.delete(key, next));
        self.attached(Lease::Unknown).into_iter().for_each(|key| self.set(key, None));
        self.set_known(None);
        if attached.is_empty() && self.since.is_some() { None } else { Some(!attached.is_empty()) }
    }

    /// A condition that shows that the conditions together cannot have this result. Without conditions only success is possible.
    fn contradicted(&self, conditions: &[Condition<'a>], matched: bool) -> Option<Option<Condition<'a>>> {
        let wrong = |condition: &&Condition<'a>| self.matches(condition) == Some(!matched);
        let first = conditions.iter().find(wrong).copied();
        let is_wrong = if matched { first.is_some() } else { conditions.iter().all(|one| wrong(&one)) };
        is_wrong.then_some(first)
    }

    /// Whether a condition matches; `None` when that is unknown.
    fn matches(&self, condition: &Condition<'a>) -> Option<bool> {
        let existing = self.keys.get(condition.key).filter(|slot| slot.exists);
        let is_unknown = self.is_unknown(condition.key);
        match condition.expected {
            Expected::Other => None,
            Expected::ModRevision(asked) if is_unknown => {
                self.since.filter(|since| asked > *since).map(|_| false)
            }
            Expected::ModRevision(asked) => Some(existing.map_or(0, |slot| slot.modified) == asked),
            Expected::Version(_) if is_unknown || existing.is_some_and(|slot| slot.version == 0) => None,
            Expected::Version(asked) => Some(existing.map_or(0, |slot| slot.version) == asked),
        }
    }

    fn steps(&mut self, request: &Request<'a>, steps: &[Step<'a>], next: Revision) -> Executed<'a> {
        let mut changed = Some(false);
        for (index, step) in steps.iter().enumerate() {
            let reply = request.answer.as_ref().map(|answer| &answer.replies[index]);
            let problem = match *step {
                Step::Range(scope) => reply.and_then(|reply| self.reply(scope, reply).err()),
                Step::Put(_, _, Lease::Id(lease)) if !self.has_lease(lease) => Some(Problem::Lease(lease)),
                Step::Put(key, value, lease) => {
                    self.put(key, value, lease, next);
                    changed = Some(true);
                    None
                }
                Step::Delete(key) => {
                    let answered =
                        if let Some(Reply::Deleted(deleted)) = reply { Some(*deleted) } else { None };
                    let existed = if self.is_unknown(key) {
                        answered.map(|deleted| deleted > 0)
                    } else {
                        Some(self.keys.get(key).is_some_and(|slot| slot.exists))
                    };
                    if existed != Some(false) {
                        self.delete(key, next);
                        changed = if changed == Some(true) { changed } else { existed };
                    }
                    let is_wrong =
                        |deleted: &i64| existed.is_some_and(|existed| i64::from(existed) != *deleted);
                    answered.filter(is_wrong).map(|deleted| Problem::Deleted(key, deleted))
                }
            };
            if let Some(problem) = problem {
                return Err(Mismatch { at: request.at, revision: next - 1, problem });
            }
        }
        Ok(changed)
    }

    fn has_lease(&self, lease: ValueId) -> bool {
        self.leases.get(&lease).copied().unwrap_or(self.since.is_some())
    }

    fn put(&mut self, key: &'a str, value: ValueId, lease: Lease, modified: Revision) {
        let version = match self.keys.get(key) {
            None if self.is_unknown(key) => 0,
            Some(slot) if slot.exists && slot.version == 0 => 0,
            slot => slot.map_or(0, |slot| slot.version) + 1,
        };
        self.set(key, Some(Slot { exists: true, value, modified, version, lease }));
    }

    /// Compares the reply to a range, and remembers what it says about keys that were unknown.
    pub(super) fn reply(&mut self, scope: Scope<'a>, reply: &Reply<'a>) -> Result<(), Problem<'a>> {
        let Reply::Found(count, found) = reply else { return Ok(()) };
        let is_cut = scope.limit > 0 && found.len() as i64 >= scope.limit;
        let is_sorted = found.is_sorted_by(|one, next| one.key < next.key);
        let is_longer = scope.limit > 0 && found.len() as i64 > scope.limit;
        if !is_sorted || is_longer || found.iter().any(|found| !scope.contains(found.key)) {
            return Err(Problem::Unsorted);
        }
        found.iter().try_for_each(|found| self.returned(*found))?;
        let (mut present, mut returned) = (0, found.iter().peekable());
        for (key, _) in self.keys.range::<str, _>(scope.bounds()).filter(|(_, slot)| slot.exists) {
            present += 1;
            while returned.next_if(|found| found.key < *key).is_some() {}
            let is_after_last = is_cut && returned.peek().is_none();
            if !is_after_last && returned.peek().is_none_or(|found| found.key != *key) {
                return Err(Problem::Missing(key));
            }
        }
        let is_known = |known: Scope<'_>| (known.start, known.end) == (scope.start, scope.end);
        let is_exact = !is_cut || self.since.is_none() || self.known.is_some_and(is_known);
        if let Some(count) = count.filter(|count| *count < present || is_exact && *count > present) {
            return Err(Problem::Count(count, present));
        }
        if !is_cut && !scope.end.is_empty() {
            self.set_known(Some(scope));
        } else if found.is_empty() && self.is_unknown(scope.start) {
            self.delete(scope.start, 0);
        }
        Ok(())
    }

    fn returned(&mut self, found: Found<'a>) -> Result<(), Problem<'a>> {
        let Found { key, value, modified, version } = found;
        let slot = match self.keys.get(key) {
            Some(slot) if slot.exists && slot.modified == modified => *slot,
            None if self.is_unknown(key) && self.since.is_some_and(|since| modified <= since) => {
                Slot { exists: true, value, modified, version, lease: Lease::Unknown }
            }
            _ => return Err(Problem::Returned(found)),
        };
        if !value.is_absent() && !slot.value.is_absent() && value != slot.value {
            return Err(Problem::Returned(found));
        }
        if version > 0 && slot.version > 0 && version != slot.version {
            return Err(Problem::Version(found, slot.version));
        }
        if self.since.is_some() {
            let value = if value.is_absent() { slot.value } else { value };
            self.set(key, Some(Slot { value, version: version.max(slot.version), ..slot }));
        }
        Ok(())
    }
}

impl Scope<'_> {
    fn contains(&self, key: &str) -> bool {
        RangeBounds::<str>::contains(&self.bounds(), key)
    }

    pub(super) fn bounds(&self) -> (Bound<&str>, Bound<&str>) {
        let end = match self.end {
            "" => Bound::Included(self.start),
            "\0" => Bound::Unbounded,
            // A range that ends before it starts has no keys.
            end => Bound::Excluded(end.max(self.start)),
        };
        (Bound::Included(self.start), end)
    }
}
