//! Requests to an etcd cluster and their answers, as recorded.

use history::{Operations, Outcome, ValueId, Values};

use crate::CheckError;
use crate::checks::inspection::Row;

/// A revision of the store. Every transaction with a change creates the next one.
pub(super) type Revision = i64;

/// An upper bound that keeps sums of revisions in range.
const LARGEST: Revision = Revision::MAX / 4;

/// A request that may have taken effect.
#[derive(Debug)]
pub(super) struct Request<'a> {
    /// The position of the operation.
    pub(super) at: usize,
    pub(super) action: Action<'a>,
    /// `None` when the outcome is unknown.
    pub(super) answer: Option<Answer<'a>>,
}

#[derive(Debug)]
pub(super) enum Action<'a> {
    /// Reads keys at a revision; 0 is the newest.
    Range(Scope<'a>, Revision),
    /// Conditions, the steps if all of them match, and the steps if not.
    Txn(Vec<Condition<'a>>, [Vec<Step<'a>>; 2]),
    /// Creates a lease that lives for some seconds, or for an unknown time.
    Grant(ValueId, Option<i64>),
    /// Deletes a lease, and all keys that are attached to it.
    Revoke(ValueId),
}

#[derive(Debug)]
pub(super) struct Answer<'a> {
    /// The revision of the store after the request.
    pub(super) revision: Revision,
    /// Whether the conditions of a transaction matched; otherwise `true`.
    pub(super) matched: bool,
    /// The result of each executed step, or of a range.
    pub(super) replies: Vec<Reply<'a>>,
}

/// The keys of a range.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scope<'a> {
    pub(super) start: &'a str,
    /// The first key after the range; empty for a single key, and a zero byte for all keys from `start` on.
    pub(super) end: &'a str,
    /// The maximum number of keys; 0 for all.
    pub(super) limit: i64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Condition<'a> {
    pub(super) key: &'a str,
    pub(super) expected: Expected,
}

/// What a condition compares with. A key that does not exist has the mod revision 0 and the version 0.
#[derive(Debug, Clone, Copy)]
pub(super) enum Expected {
    ModRevision(Revision),
    Version(i64),
    /// Another property, which was not recorded.
    Other,
}

#[derive(Debug)]
pub(super) enum Step<'a> {
    Range(Scope<'a>),
    Put(&'a str, ValueId, Lease),
    Delete(&'a str),
}

/// The lease to which a key is attached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Lease {
    None,
    Id(ValueId),
    /// There is one, but its id was not recorded.
    Unnamed,
    /// The key was put before the recorded requests, perhaps with a lease.
    Unknown,
}

/// The result of a step, or of a range.
#[derive(Debug)]
pub(super) enum Reply<'a> {
    /// Of a put.
    Done,
    Deleted(i64),
    /// The number of keys in the range, if it was recorded, and those that were returned.
    Found(Option<i64>, Vec<Found<'a>>),
}

/// A key as a range returned it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Found<'a> {
    pub(super) key: &'a str,
    /// `null` when only keys were requested.
    pub(super) value: ValueId,
    pub(super) modified: Revision,
    /// The number of puts since the key was created; 0 if it was not recorded.
    pub(super) version: i64,
}

impl<'a> Request<'a> {
    /// The number of its steps, and of the keys that it returned.
    pub(super) fn size(&self) -> usize {
        let steps = match &self.action {
            Action::Txn(conditions, branches) => conditions.len() + branches[0].len() + branches[1].len(),
            _ => 0,
        };
        let returned = |reply: &Reply<'_>| if let Reply::Found(_, found) = reply { found.len() } else { 0 };
        1 + steps + self.answer.iter().flat_map(|answer| &answer.replies).map(returned).sum::<usize>()
    }

    /// The steps that it may execute.
    pub(super) fn steps(&self) -> impl Iterator<Item = &Step<'a>> {
        let branches = if let Action::Txn(_, branches) = &self.action { &branches[..] } else { &[] };
        branches.iter().flatten()
    }

    /// The puts among them.
    pub(super) fn puts(&self) -> impl Iterator<Item = (&'a str, ValueId)> {
        self.steps().filter_map(|step| match *step {
            Step::Put(key, value, _) => Some((key, value)),
            _ => None,
        })
    }

    /// Key, value and lease of a transaction that only puts one key.
    pub(super) fn single_put(&self) -> Option<(&'a str, ValueId, Lease)> {
        let Action::Txn(conditions, [matched, _]) = &self.action else { return None };
        let [Step::Put(key, value, lease)] = matched[..] else { return None };
        conditions.is_empty().then_some((key, value, lease))
    }
}

impl Answer<'_> {
    /// Whether the request certainly created the revision. For the revocation of a lease that depends on the store.
    pub(super) fn is_change(&self) -> bool {
        self.replies.iter().any(|reply| matches!(reply, Reply::Done | Reply::Deleted(1..)))
    }

    /// The revision before a certain change.
    pub(super) fn revision_before(&self) -> Revision {
        self.revision - Revision::from(self.is_change())
    }
}

#[derive(Default)]
pub(super) struct Requests<'a> {
    /// All that may have taken effect.
    pub(super) requests: Vec<Request<'a>>,
    pub(super) is_compacted: bool,
    pub(super) miscounted: Vec<Miscounted>,
}

/// A transaction with more or fewer results than the branch that its response names has steps.
pub(super) struct Miscounted {
    pub(super) at: usize,
    pub(super) steps: usize,
    pub(super) results: usize,
}

impl Miscounted {
    fn find(at: usize, values: &Values, action: &Action<'_>, output: ValueId) -> Option<Self> {
        let Action::Txn(_, branches) = action else { return None };
        let &[_, matched, results] = values.list(output)? else { return None };

        let steps = branches[usize::from(!values.bool(matched)?)].len();
        let results = values.list(results)?.len();
        (steps != results).then_some(Self { at, steps, results })
    }
}

pub(super) fn read(operations: &Operations) -> Result<Requests<'_>, CheckError> {
    let mut all = Requests::default();
    for at in 0..operations.len() {
        let row = Row::read(operations, at)?;
        let expected = match row.function() {
            "range" => "[start, end, limit, revision]",
            "txn" => "[[[key, mod revision], …], steps when they match, steps when they do not]",
            "lease-grant" => "a number of seconds",
            "lease-revoke" => "a lease",
            "compact" => {
                all.is_compacted = true;
                continue;
            }
            _ => return Err(row.unknown("etcd", FUNCTIONS)),
        };
        let mut action = row.takes(action(row.values, row.function(), row.input), expected)?;
        if let Some(miscounted) = Miscounted::find(at, row.values, &action, row.output).filter(|_| row.is_ok)
        {
            // Its response says nothing reliable, so the other requests are checked as if it were lost.
            all.miscounted.push(miscounted);
            all.requests.push(Request { at, action, answer: None });
            continue;
        }

        let answer = row.is_ok.then(|| row.observes(answer(row.values, &mut action, row.output), ANSWER));
        let is_read = matches!(action, Action::Range(..) | Action::Grant(..));
        if row.is_ok || row.outcome == Outcome::Info && !is_read {
            all.requests.push(Request { at, action, answer: answer.transpose()? });
        }
    }
    Ok(all)
}

const FUNCTIONS: &str = "`range`, `txn`, `lease-grant`, `lease-revoke` and `compact`";
const ANSWER: &str = "a revision, whether the conditions matched, and a result for every step";

fn action<'a>(values: &'a Values, name: &str, input: ValueId) -> Option<Action<'a>> {
    match (name, values.list(input)) {
        ("range", Some(&[start, end, limit, revision])) => {
            Some(Action::Range(scope(values, [start, end, limit])?, number(values, revision)?))
        }
        ("txn", Some(&[conditions, matched, otherwise])) => {
            let conditions = values.list(conditions)?.iter().map(|one| condition(values, *one));
            let branches = [steps(values, matched)?, steps(values, otherwise)?];
            Some(Action::Txn(conditions.collect::<Option<_>>()?, branches))
        }
        // The answer has the id.
        ("lease-grant", None) if input.is_absent() => Some(Action::Grant(ValueId::ABSENT, None)),
        ("lease-grant", None) => Some(Action::Grant(ValueId::ABSENT, Some(number(values, input)?))),
        ("lease-revoke", None) if !input.is_absent() => Some(Action::Revoke(input)),
        _ => None,
    }
}

fn answer<'a>(values: &'a Values, action: &mut Action<'a>, output: ValueId) -> Option<Answer<'a>> {
    let (revision, matched, replies) = match (action, values.list(output)) {
        (Action::Revoke(_), None) => (output, true, Vec::new()),
        (Action::Grant(lease, _), Some(&[revision, granted])) => {
            *lease = granted;
            (revision, true, Vec::new())
        }
        (Action::Range(..), Some(&[revision, found])) => (revision, true, vec![found_keys(values, found)?]),
        (Action::Txn(_, branches), Some(&[revision, matched, results])) => {
            let matched = values.bool(matched)?;
            let (steps, results) = (&branches[usize::from(!matched)], values.list(results)?);
            let reply = |(step, result): (&Step<'_>, &ValueId)| match step {
                Step::Range(_) => found_keys(values, *result),
                Step::Put(..) => Some(Reply::Done),
                Step::Delete(_) => values.integer(*result).map(Reply::Deleted),
            };
            let replies = steps.iter().zip(results).map(reply).collect::<Option<_>>()?;
            (revision, matched, replies)
        }
        _ => return None,
    };
    let revision = number(values, revision).filter(|revision| *revision > 0)?;
    Some(Answer { revision, matched, replies })
}

fn scope(values: &Values, [start, end, limit]: [ValueId; 3]) -> Option<Scope<'_>> {
    Some(Scope { start: values.str(start)?, end: values.str(end)?, limit: values.integer(limit)? })
}

fn steps(values: &Values, list: ValueId) -> Option<Vec<Step<'_>>> {
    let step = |step: &ValueId| {
        let (kind, rest) = values.list(*step)?.split_first()?;
        match (values.str(*kind)?, rest) {
            ("range", &[start, end, limit]) => Some(Step::Range(scope(values, [start, end, limit])?)),
            ("put", &[key, value, leased]) => {
                let lease = if values.bool(leased)? { Lease::Unnamed } else { Lease::None };
                Some(Step::Put(values.str(key)?, value, lease))
            }
            ("put", &[key, value, ValueId::TRUE, lease]) => {
                Some(Step::Put(values.str(key)?, value, Lease::Id(lease)))
            }
            ("delete", &[key]) => Some(Step::Delete(values.str(key)?)),
            _ => None,
        }
    };
    values.list(list)?.iter().map(step).collect()
}

fn condition(values: &Values, condition: ValueId) -> Option<Condition<'_>> {
    let (key, expected) = match *values.list(condition)? {
        [key, ValueId::ABSENT] => (key, Expected::Other),
        [key, modified] => (key, Expected::ModRevision(number(values, modified)?)),
        [key, ValueId::ABSENT, version] => (key, Expected::Version(number(values, version)?)),
        _ => return None,
    };
    Some(Condition { key: values.str(key)?, expected })
}

/// A list of keys, or `[number of keys in the range, list of keys]`.
fn found_keys(values: &Values, reply: ValueId) -> Option<Reply<'_>> {
    let (count, list) = match *values.list(reply)? {
        [count, list] if values.integer(count).is_some() => (Some(values.integer(count)?), list),
        _ => (None, reply),
    };
    let found = |found: &ValueId| {
        let (key, value, modified, version) = match *values.list(*found)? {
            [key, value, modified] => (key, value, modified, 0),
            [key, value, modified, version] => {
                (key, value, modified, number(values, version).filter(|version| *version > 0)?)
            }
            _ => return None,
        };
        Some(Found { key: values.str(key)?, value, modified: number(values, modified)?, version })
    };
    Some(Reply::Found(count, values.list(list)?.iter().map(found).collect::<Option<_>>()?))
}

/// A revision, a version or a number of seconds.
fn number(values: &Values, id: ValueId) -> Option<i64> {
    values.integer(id).filter(|number| (0..=LARGEST).contains(number))
}
