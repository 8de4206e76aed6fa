//! Finds a moment for every compare-and-set that did not match, in a history whose versions are consistent.
//!
//! Every write takes effect as early as the operations on earlier versions allow. A mismatch needs a moment at
//! which the register has another version than the expected one: before the write of that version, or after the
//! next write. If neither moment lies in its interval, the write of the expected version must be delayed,
//! because the next write can only be delayed as well. Delaying writes until every mismatch has a moment gives
//! the earliest possible times of all writes, in whatever order they are delayed. The history is linearizable
//! exactly when none of these times is later than a completed operation allows.
//!
//! The general search does not replace it: `generate --model versioned-register --concurrency 20 --operations 1000 --seed 3` is
//! undecided after 9 s of it (without optimization), and decided here in 50 ms.

use history::Nanos;

use super::VersionedCall;
use crate::model::{VersionedOp, VersionedRet};

/// One version, with the earliest and the latest time of its write.
#[derive(Debug, Clone, Copy)]
struct Version {
    number: u64,
    earliest: Nanos,
    latest: Nanos,
}

/// Whether every mismatch has a moment, given the written versions in ascending order; `None` if a result has another version.
pub(super) fn have_places(calls: &[VersionedCall], written: Vec<u64>) -> Option<bool> {
    let mut versions = versions(calls, written)?;
    let expected = |call: &VersionedCall| {
        let (VersionedOp::Cas { expected, .. }, VersionedRet::Mismatched) = (call.op, call.ret?) else {
            return None;
        };
        versions.binary_search_by_key(&expected, |version| version.number).ok()
    };
    let mut mismatches: Vec<_> = calls.iter().filter_map(|call| Some((expected(call)?, call))).collect();
    loop {
        let (mut moved, mut stuck) = (false, false);
        for (at, call) in &mismatches {
            if !has_place(&versions, *at, call) {
                moved = true;
                // There is no moment before the initial version.
                stuck |= *at == 0;
                delay(&mut versions[*at..], call.start);
            }
        }
        if stuck || versions.iter().any(|version| version.earliest > version.latest) {
            return Some(false);
        }
        if !moved {
            return Some(true);
        }
        // Mismatches that end before the write keep their moment.
        mismatches.retain(|(at, call)| call.end_or_never() >= versions[*at].earliest);
    }
}

/// The written versions, each with the range of times that the operations on it and on earlier ones allow for its write.
fn versions(calls: &[VersionedCall], numbers: Vec<u64>) -> Option<Vec<Version>> {
    let unbounded = |number| Version { number, earliest: Nanos(0), latest: Nanos(u64::MAX) };
    let mut versions: Vec<Version> = numbers.into_iter().map(unbounded).collect();
    for call in calls {
        let (number, is_read) = match call.ret {
            Some(VersionedRet::Written(number)) => (number, false),
            Some(VersionedRet::Read(_, number)) => (number, true),
            _ => continue,
        };
        let at = versions.binary_search_by_key(&number, |version| version.number).ok()?;
        versions[at].latest = versions[at].latest.min(call.end_or_never());
        // A read comes before the next write.
        if let Some(after) = versions.get_mut(at + usize::from(is_read)) {
            after.earliest = after.earliest.max(call.start);
        }
    }
    for at in 1..versions.len() {
        versions[at].earliest = versions[at].earliest.max(versions[at - 1].earliest);
    }
    Some(versions)
}

/// Whether the register has another version at some moment of the mismatch.
fn has_place(versions: &[Version], at: usize, call: &VersionedCall) -> bool {
    let is_before = at > 0 && call.start <= versions[at].earliest;
    let is_after = versions.get(at + 1).is_some_and(|next| next.earliest <= call.end_or_never());
    is_before || is_after
}

/// Delays a write, and all later ones, to a moment at the earliest.
fn delay(versions: &mut [Version], moment: Nanos) {
    // The earliest times ascend.
    for version in versions.iter_mut().take_while(|version| version.earliest < moment) {
        version.earliest = moment;
    }
}
