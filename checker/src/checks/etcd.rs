//! Checks that all answers of an etcd cluster agree with one store that has keys, revisions and leases.
//!
//! Every transaction that changes a key creates the next revision of the whole store, and every answer contains
//! the revision at which it was given. So the order of known changes is known. Requests of unknown outcome may
//! fill the gaps between them, each at any time after its invocation, or never take effect.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `range` | `[start, end, limit, revision]`; revision 0 is the newest | `[revision, keys]` |
//! | `txn` | `[[[key, mod revision], …], steps, steps]`: conditions, steps if they match, steps if not | `[revision, did they match, results]` |
//! | `lease-grant` | the time to live in seconds, or `null` | `[revision, lease]` |
//! | `lease-revoke` | lease | revision |
//! | `compact` | revision | nothing |
//!
//! Keys are `[[key, value, mod revision], …]` or, with their number in the whole range, `[number, [[key, value, mod
//! revision], …]]`. The version may follow the mod revision. A value is `null` when only keys were requested. A condition on
//! the version is `[key, null, version]`, and one on another property `[key, null]`.
//!
//! Steps are `["range", start, end, limit]`, `["put", key, value, has a lease]` and `["delete", key]`; a delete
//! returns the number of deleted keys. The id of the lease may follow. Without it the lease may expire at any time, and take
//! other such keys with it.
//!
//! * `old-revision`: an operation began after another had completed, and was answered with an older revision, or
//!   changed a key without a new revision;
//! * `duplicate-revision`: two transactions created the same revision;
//! * `skipped-revision`: no request can have created a revision;
//! * `stale`: a range returned a value that had been replaced or deleted by its revision;
//! * `lost`: a range lacks a key that existed at its revision;
//! * `unexpected`: a range returned something that was not in the store at that revision, or a key was put with a
//!   lease that did not exist, or a transaction has more or fewer results than steps;
//! * `wrong-compare`, `wrong-delete`, `wrong-count`: the result of conditions, the number of deleted keys or the
//!   number of keys in a range contradicts the keys.
//!
//! Compactions are not checked. If the first answers show that the store was not empty at the beginning, the outcome
//! is never `valid`, because revisions may also be missing.

use history::{History, Nanos, ValueId};
use serde_json::json;

use crate::checks::inspection::{Doubt, Inspection, Proof, inspect};
use crate::meter::{Limit, Meter};
use crate::monotonicity::{Numbered, nonmonotonic_pairs};
use crate::text::{Text, count, shorten};
use crate::verdict::Unchecked;
use crate::{Budget, CheckError, Finding};

use request::{Answer, Condition, Expected, Found, Lease, Miscounted, Request, Requests, Revision};
use search::{DeadEnd, Outcome, Search, Start};
use store::{Mismatch, Problem};
use timeline::{Conflict, Timeline};

mod request;
mod search;
mod store;
mod timeline;

/// The number of contradictions after which the first search gives up, and the factor for further ones.
const PATIENCE: usize = 1 << 8;
const MORE_PATIENCE: usize = 8;

/// The maximum number of revisions of which no request is known, for a store that was not empty at first.
const MAX_GAPS: usize = 1 << 20;

/// An upper bound for the memory of a request, a step or a returned key, in bytes.
type Item = [u8; 160];

/// Checks requests to an etcd cluster.
///
/// # Errors
/// When an operation has another function or shape than those above.
pub fn etcd(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let Requests { requests, is_compacted, miscounted } = request::read(&history.operations)?;
    Ok(inspect("etcd", history, budget, |inspection| {
        if is_compacted {
            inspection.remark = Some(Unchecked("compaction").note());
        }
        for Miscounted { at, steps, results } in miscounted {
            inspection.report("unexpected", at, |text| {
                let sentence = format!(
                    "a transaction of {} returned {} at {}, but the branch that it took has {}",
                    text.who(at),
                    count(results, "result"),
                    text.ended(at),
                    count(steps, "step")
                );
                Proof::by(&[at], sentence)
            });
        }
        judge(requests, inspection)
    }))
}

/// Why a lost key can go unseen beside a wrong revision.
const WITHOUT_ORDER: &str = "the revisions give no order, so the contents of the keys are undecided";

fn judge(requests: Vec<Request<'_>>, inspection: &mut Inspection) -> Doubt {
    inspection.room_for::<Item>(requests.iter().map(Request::size).sum())?;
    let Some(oldest) = requests.iter().flat_map(|request| &request.answer).map(Answer::revision_before).min()
    else {
        return Ok(Some("no operation completed".to_owned()));
    };
    check_revisions(&requests, inspection);
    if inspection.has_reported("old-revision") || inspection.has_reported("duplicate-revision") {
        return Ok(Some(WITHOUT_ORDER.to_owned()));
    }
    let mut timeline = Timeline::new(requests, inspection.text.operations);
    for conflict in &timeline.conflicts {
        inspection.report("unexpected", conflict.at, |text| proof_of_conflict(text, &timeline, conflict));
    }
    if !timeline.conflicts.is_empty() {
        return Ok(Some(WITHOUT_ORDER.to_owned()));
    }
    if oldest <= 1 {
        return report_contradictions(&timeline, Start::Empty, inspection).map(|()| None);
    }
    if Search::new(&timeline, Start::Empty).run(timeline.newest(), PATIENCE, &inspection.meter)?.is_none() {
        return Ok(None);
    }
    let cause = format!(
        "no recorded request created the revisions up to {oldest}, so either the store was not empty at the beginning, or it \
         skipped them; begin with an empty store to decide it"
    );
    let gaps = usize::try_from(timeline.newest() - oldest).unwrap_or(usize::MAX);
    if gaps.saturating_sub(timeline.requests.len()) < MAX_GAPS {
        // Leases from before the history may expire.
        timeline.expiries.insert(0, (Nanos(0), Lease::Unknown));
        report_contradictions(&timeline, Start::Any(oldest), inspection)?;
    }
    inspection.is_ambiguous = true;
    Ok(Some(cause))
}

/// Checks that revisions increase with time, and that no two requests created the same one.
fn check_revisions(requests: &[Request<'_>], inspection: &mut Inspection) {
    // A request that changed nothing comes after the one that created its revision.
    let numbered = requests.iter().filter_map(|request| {
        let answer = request.answer.as_ref()?;
        let number = 2 * answer.revision + i64::from(!answer.is_change());
        Some(Numbered::new(inspection.text.operations, request.at, number))
    });
    let mut numbered: Vec<Numbered> = numbered.collect();
    nonmonotonic_pairs(&mut numbered, |earlier, later| {
        inspection.report("old-revision", later.at, |text| old_revision(text, earlier, later));
    });
    let changes: Vec<Numbered> = numbered.into_iter().filter(|one| one.number % 2 == 0).collect();
    for pair in changes.windows(2).filter(|pair| pair[0].number == pair[1].number) {
        let (first, second) =
            if pair[1].end < pair[0].begin { (pair[1], pair[0]) } else { (pair[0], pair[1]) };
        if first.end < second.begin {
            inspection.report("old-revision", second.at, |text| old_revision(text, first, second));
            continue;
        }
        inspection.report("duplicate-revision", second.at, |text| {
            let both = [first.at, second.at].map(|at| (at, format!("by {}", text.who(at))));
            Proof::by_both(&format!("two changes got revision {}", revision_of(first)), both)
        });
    }
    // The changes are sorted by descending revision. That of an empty store is 1.
    if let Some(first) = changes.last().filter(|first| revision_of(**first) == 1) {
        inspection.report("old-revision", first.at, |text| {
            let who = text.who(first.at);
            let sentence = format!("a change by {who} got revision 1, which is that of an empty store");
            Proof::by(&[first.at], sentence)
        });
    }
}

fn revision_of(numbered: Numbered) -> Revision {
    numbered.number / 2
}

fn old_revision(text: Text, earlier: Numbered, later: Numbered) -> Proof {
    let [before, after] = [earlier, later].map(|one| Numbered { number: revision_of(one), ..one });
    if before.number != after.number {
        return Proof::went_back(text, "revisions", before, after);
    }
    let (first, end) = (text.who(earlier.at), text.ended(earlier.at));
    let (second, begin) = (text.who(later.at), text.began(later.at));
    let damage = format!("a change got the known revision {}", before.number);
    let proof = format!("It was answered to {first} at {end}, before {second} began the change at {begin}");
    Proof::by(&[earlier.at, later.at], format!("{damage}. {proof}"))
}

/// Reports answers that contradict the others.
fn report_contradictions(
    timeline: &Timeline,
    start: Start,
    inspection: &mut Inspection,
) -> Result<(), Limit> {
    let mut found = contradiction(timeline, start, &inspection.meter)?;
    if let Some(first) = found.as_mut().filter(|end| matches!(end.mismatch.problem, Problem::Unmade)) {
        // A later answer may show that the request that created this revision had no effect.
        let search = Search::new(timeline, start).ignoring_later_answers();
        if let Some(DeadEnd { mismatch, .. }) = search.run(timeline.newest(), PATIENCE, &inspection.meter)?
            && let Problem::Returned(read) = mismatch.problem
        {
            first.mismatch = Mismatch { problem: Problem::Unchanged(read, first.reached), ..mismatch };
        }
    }
    while let Some(DeadEnd { reached, mismatch, .. }) = found {
        let (kind, _) = proof_of_mismatch(inspection.text, timeline, &mismatch);
        inspection.report(kind, mismatch.at, |text| proof_of_mismatch(text, timeline, &mismatch).1);
        if reached >= timeline.newest() {
            break;
        }
        found = contradiction(timeline, Start::After(reached), &inspection.meter)?;
    }
    Ok(())
}

/// Finds an answer that contradicts the others. After the first one, a contradiction that is hard to prove is left out.
fn contradiction<'a>(timeline: &Timeline<'a>, start: Start, meter: &Meter) -> Outcome<'a> {
    let mut patience = PATIENCE;
    while let Some(end) = Search::new(timeline, start).run(timeline.newest(), patience, meter)? {
        // The shortest window that is impossible gives the simplest proof.
        let lengths = std::iter::successors(Some(0), |length| Some((2 * length).max(1)));
        for from in lengths.map(|length| end.reached - length).take_while(|from| *from > start.revision()) {
            let in_window = Search::new(timeline, Start::Any(from)).run(end.reached, patience, meter)?;
            if in_window.is_some_and(|end| end.is_proven) {
                return Ok(in_window);
            }
        }
        if end.is_proven || matches!(start, Start::After(_)) {
            return Ok(end.is_proven.then_some(end));
        }
        patience *= MORE_PATIENCE;
    }
    Ok(None)
}

/// The anomaly that an answer shows, and a sentence that says what contradicts it.
fn proof_of_mismatch(text: Text, timeline: &Timeline, mismatch: &Mismatch) -> (&'static str, Proof) {
    let Mismatch { at, revision, problem } = *mismatch;
    let (who, place) = (text.who(at), format!("at revision {revision}, {}", text.ended(at)));
    let last = |key: &str| timeline.last_change(key, revision);
    let (kind, sentence, key) = match problem {
        Problem::Returned(found) => {
            let is_replaced = last(found.key).is_some_and(|(changed, ..)| changed > found.modified);
            let kind = if is_replaced { "stale" } else { "unexpected" };
            (kind, format!("{who} read {} {place}", shown(text, &found)), found.key)
        }
        Problem::Missing(key) => ("lost", format!("{who} did not find {} {place}", named(key)), key),
        Problem::Condition(Some(Condition { key, expected }), matched) => {
            let result = if matched { "matched" } else { "did not match" };
            let asked = match expected {
                Expected::ModRevision(asked) => format!("has mod revision {asked}"),
                Expected::Version(asked) => format!("has version {asked}"),
                Expected::Other => "has some property".to_owned(),
            };
            let sentence = format!("a condition of {who} that {} {asked} {result} {place}", named(key));
            ("wrong-compare", sentence, key)
        }
        Problem::Deleted(key, deleted) => {
            let answered = format!("was answered that this deleted {}", count(deleted as usize, "key"));
            ("wrong-delete", format!("{who} deleted {} {place}, and {answered}", named(key)), key)
        }
        _ => return of_store(text, timeline, mismatch),
    };
    let read = if let Problem::Returned(found) = problem { found.modified } else { 0 };
    let (contrary, other) = match last(key) {
        Some((changed, true, _)) if changed == read => ("it must have been changed by then".to_owned(), None),
        Some((changed, is_put, request)) if changed >= read => {
            let request = &timeline.requests[request];
            let value = request.puts().filter(|(put, _)| *put == key).last().map(|(_, value)| value);
            let action = match value.filter(|_| is_put) {
                Some(value) => format!("put {}", text.show(value)),
                None => "deleted it".to_owned(),
            };
            (format!("{} {action} at revision {changed}", text.who(request.at)), Some(request.at))
        }
        _ if read > 0 => ("no request can have put it there at that revision".to_owned(), None),
        _ => (format!("no request put {} before", named(key)), None),
    };
    let operations: Vec<usize> = other.into_iter().chain([at]).collect();
    let damage = match kind {
        "stale" => "an old value was read",
        "lost" => "a key is missing",
        "wrong-compare" => "a condition had the wrong result",
        "wrong-delete" => "a delete had the wrong result",
        _ => "a value was read that cannot have been there",
    };
    (kind, Proof::by(&operations, format!("{damage}: {sentence}, but {contrary}")))
}

/// The proof that a read contradicts a put, or another read of it.
fn proof_of_conflict(text: Text, timeline: &Timeline, conflict: &Conflict) -> Proof {
    let Conflict { at, read, other_at, other } = conflict;
    let put =
        timeline.last_change(read.key, read.modified).map(|(.., request)| timeline.requests[request].at);
    let contrary = if put == Some(*other_at) {
        format!("{} put {} at that revision", text.who(*other_at), text.show(other.value))
    } else {
        format!("{} read {}", text.who(*other_at), shown(text, other))
    };
    let sentence =
        format!("{} read {} at {}, but {contrary}", text.who(*at), shown(text, read), text.ended(*at));
    Proof::by(&[*other_at, *at], format!("one revision was answered in two ways: {sentence}"))
}

/// Anomalies that do not concern a single key.
fn of_store(text: Text, timeline: &Timeline, mismatch: &Mismatch) -> (&'static str, Proof) {
    let Mismatch { at, revision, problem } = *mismatch;
    let (who, end) = (text.who(at), text.ended(at));
    let read = |found| format!("{who} read {} at revision {revision} ({end})", shown(text, &found));
    let unmade = |gap| format!("no request can have created revision {gap}");
    let answered = format!("{who} was answered at {end}");
    let (kind, sentence) = match problem {
        Problem::Unsorted => {
            let wrong = "keys that are not sorted, not in the range, or too many";
            ("unexpected", format!("{answered} with {wrong}"))
        }
        Problem::Count(found, right) => {
            let keys = if found == 1 { "1 key was".to_owned() } else { format!("{found} keys were") };
            let range = format!("{keys} in the range at revision {revision}");
            ("wrong-count", format!("{answered} that {range}, but there were {right}"))
        }
        Problem::Version(found, right) => {
            ("unexpected", format!("{}, but its version was {right}", read(found)))
        }
        Problem::Condition(..) => {
            let failed = format!("a transaction of {who} failed at {end}");
            ("wrong-compare", format!("{failed}, although it had no conditions"))
        }
        Problem::Lease(lease) => {
            let put = format!("{who} put a key with lease {} at {end}", text.show(lease));
            ("unexpected", format!("{put}, but this lease did not exist"))
        }
        Problem::Future => {
            let keys = format!("the keys of revision {revision}");
            ("unexpected", format!("{answered} with {keys}, which the store had not reached"))
        }
        Problem::Unmade => {
            let request = timeline.requests.iter().find(|request| request.at == at);
            let answer = request.and_then(|request| request.answer.as_ref());
            let newest = answer.map_or(revision, |answer| answer.revision);
            ("skipped-revision", format!("{answered} with revision {newest}, but {}", unmade(revision)))
        }
        Problem::Unchanged(found, gap) => {
            ("stale", format!("{}, but if that is right, {}", read(found), unmade(gap)))
        }
        _ => {
            let revoked = format!("{who} revoked the lease of a key, but was answered at {end}");
            let other = format!("revision {revision}, which another request created");
            ("old-revision", format!("{revoked} with {other}"))
        }
    };
    (kind, Proof::by(&[at], sentence))
}

fn named(key: &str) -> String {
    shorten(&json!(key))
}

/// `"1" of mod revision 2 from "a"`.
fn shown(text: Text, found: &Found) -> String {
    let what = if found.value == ValueId::ABSENT { "a key".to_owned() } else { text.show(found.value) };
    let version = if found.version > 0 { format!(" and version {}", found.version) } else { String::new() };
    format!("{what} of mod revision {}{version} from {}", found.modified, named(found.key))
}

#[cfg(test)]
pub(crate) mod tests;
