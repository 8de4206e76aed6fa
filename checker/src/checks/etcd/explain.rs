//! The anomaly that an answer shows, and a sentence that says what contradicts it.

use history::ValueId;
use serde_json::json;

use super::request::{Condition, Expected, Found};
use super::store::{Mismatch, Problem};
use super::timeline::{Conflict, Timeline};
use crate::checks::inspection::Proof;
use crate::text::{Text, count, shorten};

pub(super) fn mismatch(text: Text, timeline: &Timeline, mismatch: &Mismatch) -> (&'static str, Proof) {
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
pub(super) fn conflict(text: Text, timeline: &Timeline, conflict: &Conflict) -> Proof {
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
