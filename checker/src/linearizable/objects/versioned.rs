//! The versioned register as a recorded object: `read`, `write` and `cas`.
//!
//! Versions show the order of the writes, so nearly every history is decided by that `known_order`.

use history::{Nanos, Operations, ValueId};
use internal::lists::distinct;
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::calls::Call;
use super::super::known_order::{self, Link};
use super::super::noun::Noun;
use super::super::object::{CallOf, Case, Contrast, Object, Removal, Rename, Shortcut, ShortcutOf};
use super::{Parsed, Row, any_of, specified_by, unsigned};
use crate::meter::Poller;
use crate::model::versioned::Version;
use crate::model::{VersionedOp, VersionedRegister, VersionedRet};
use crate::text::show_value;

type VersionedCall = Call<VersionedOp, VersionedRet>;

/// The result of checking the order of the versions.
type Found = Shortcut<VersionedOp, VersionedRet>;

/// A versioned register per key.
#[derive(Debug)]
pub(crate) struct VersionedObject<'a>(pub &'a Operations);

impl VersionedObject<'_> {
    /// The input of a call in the history: a proof may have relaxed a compare-and-set to a write.
    fn recorded(&self, call: &VersionedCall) -> VersionedOp {
        self.translate(self.0, call.position as usize).map_or(call.op, |(op, _)| op)
    }

    fn show(&self, value: ValueId) -> String {
        show_value(self.0.values(), value)
    }
}

impl Object for VersionedObject<'_> {
    specified_by!(VersionedRegister);

    fn parse(&self, row: &Row) -> Parsed<Self> {
        let version = |id| unsigned(row.values, id);
        let written = || version(row.output).map(VersionedRet::Written);
        Ok(match row.function() {
            "read" => {
                let read = |[value, of]: [ValueId; 2]| Some(VersionedRet::Read(value, version(of)?));
                (VersionedOp::Read, row.tuple(row.output).and_then(read).ok_or("a pair [value, version]"))
            }
            "write" => (VersionedOp::Write(row.input), written().ok_or("the version that was written")),
            "cas" => {
                let cas = |[of, new]: [ValueId; 2]| Some(VersionedOp::Cas { expected: version(of)?, new });
                let op = row.takes(row.tuple(row.input).and_then(cas), "a pair [expected version, new]")?;
                let ret =
                    if row.output == ValueId::FALSE { Some(VersionedRet::Mismatched) } else { written() };
                (op, ret.ok_or("the version that was written, or false"))
            }
            _ => return Err(row.unknown("versioned register", "`read`, `write` and `cas`")),
        })
    }

    /// A write of unknown outcome has the version that was read with its value, when no other operation can
    /// have written that value.
    fn simplify(&self, calls: &mut Vec<VersionedCall>, start: &VersionedRegister) {
        let mut writers: FxHashMap<ValueId, u32> = FxHashMap::from_iter([(start.value, 1)]);
        let mut versions: FxHashMap<ValueId, u64> = FxHashMap::default();
        for call in calls.iter() {
            if let Some(value) = written(call) {
                *writers.entry(value).or_insert(0) += 1;
            }
            if let Some((value, version)) = read(call) {
                versions.entry(value).or_insert(version);
            }
        }
        for call in calls.iter_mut().filter(|call| !call.is_certain()) {
            let value = written(call).filter(|value| writers.get(value) == Some(&1));
            if let Some(version) = value.and_then(|value| versions.get(&value)) {
                call.ret = Some(VersionedRet::Written(*version));
            }
        }
    }

    /// Mismatches and reads only restrict the possible orders, so they can be left out.
    fn removable(&self, calls: &[VersionedCall]) -> Vec<Removal> {
        calls.iter().map(|call| Removal::alone_if(written(call).is_none())).collect()
    }

    fn shortcut(&self, calls: &[VersionedCall], _poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        let guess =
            |fills_gaps| decide(&with_guesses(calls, fills_gaps)?).filter(|found| *found == Shortcut::Legal);
        decide(calls).or_else(|| guess(true)).or_else(|| guess(false))
    }

    /// A write can be deferred when its value was never read and its version was never replaced. It has none of
    /// the versions that other operations observed, and none that the register had already reached.
    fn can_defer(&self, calls: &[CallOf<Self>], states: &[VersionedRegister]) -> Vec<bool> {
        let version = |call| read(call).map(|(_, version)| version).or(new_version(call));
        let observed: FxHashSet<u64> = calls.iter().filter_map(version).collect();
        let reached = states.iter().map(|state| match state.version {
            Version::Is(version) | Version::Above { bound: version, .. } => version,
        });
        let reached = reached.min().unwrap_or_default();
        let needs_any = calls.iter().any(|call| match (call.op, call.ret) {
            (_, Some(VersionedRet::Mismatched)) => true,
            (VersionedOp::Cas { expected, .. }, _) => expected > reached && !observed.contains(&expected),
            _ => false,
        });
        let seen: FxHashSet<ValueId> = calls.iter().filter_map(|call| Some(read(call)?.0)).collect();
        let can_defer = |call| written(call).is_none_or(|value| !needs_any && !seen.contains(&value));
        calls.iter().map(can_defer).collect()
    }

    fn rename_state(state: &mut VersionedRegister, new: &mut Rename<'_>) {
        state.value = new(state.value);
    }

    fn rename_call(op: &mut VersionedOp, ret: &mut Option<VersionedRet>, new: &mut Rename<'_>) {
        match op {
            VersionedOp::Read => {}
            VersionedOp::Write(value) | VersionedOp::Cas { new: value, .. } => *value = new(*value),
        }
        if let Some(VersionedRet::Read(value, _)) = ret {
            *value = new(*value);
        }
    }

    fn noun(&self) -> Noun {
        Noun::Register
    }

    fn show_states(&self, states: &[VersionedRegister]) -> String {
        let show = |state: &VersionedRegister| match &state.version {
            Version::Is(version) => format!("{} (version {version})", self.show(state.value)),
            Version::Above { bound, except } => {
                let except: Vec<String> = except.iter().map(|version| format!(", not {version}")).collect();
                format!("{} (a version above {bound}{})", self.show(state.value), except.concat())
            }
        };
        any_of("held", states.iter().map(show))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        let invocation = match self.recorded(call) {
            VersionedOp::Read => "read".to_owned(),
            VersionedOp::Write(value) => format!("write {}", self.show(value)),
            VersionedOp::Cas { expected, new } => format!("cas version {expected} to {}", self.show(new)),
        };
        match call.ret {
            Some(VersionedRet::Read(value, version)) => {
                format!("{invocation} {} (version {version})", self.show(value))
            }
            Some(VersionedRet::Written(version)) => format!("{invocation} (version {version})"),
            Some(VersionedRet::Mismatched) => format!("{invocation} (not matched)"),
            None => invocation,
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        let call = case.failing;
        contrast.seen = Some(read(call).map(|(value, _)| value).into_iter().collect());
        contrast.result = match (self.recorded(call), read(call), new_version(call)) {
            (_, Some((value, version)), _) => format!("returned {} (version {version})", self.show(value)),
            (VersionedOp::Write(value), _, Some(version)) => {
                format!("stored {} as version {version}", self.show(value))
            }
            (VersionedOp::Cas { expected, new }, _, Some(version)) => {
                format!("accepted a write of {} on version {expected} as version {version}", self.show(new))
            }
            (VersionedOp::Cas { expected, new }, _, None) => {
                format!("refused a write of {} on version {expected}", self.show(new))
            }
            _ => format!("did not allow {}", self.show_call(call)),
        };
    }
}

/// The value that the call read, and its version.
fn read(call: &VersionedCall) -> Option<(ValueId, u64)> {
    match call.ret {
        Some(VersionedRet::Read(value, version)) => Some((value, version)),
        _ => None,
    }
}

/// The version of the value that the call wrote, if it is known.
fn new_version(call: &VersionedCall) -> Option<u64> {
    match call.ret {
        Some(VersionedRet::Written(version)) => Some(version),
        _ => None,
    }
}

/// The version that a compare-and-set is known to have replaced.
fn replaced(call: &VersionedCall) -> Option<u64> {
    let VersionedOp::Cas { expected, .. } = call.op else { return None };
    new_version(call).and(Some(expected))
}

fn written(call: &VersionedCall) -> Option<ValueId> {
    match (call.op, call.ret) {
        (_, Some(VersionedRet::Mismatched)) | (VersionedOp::Read, _) => None,
        (VersionedOp::Write(value), _) | (VersionedOp::Cas { new: value, .. }, _) => Some(value),
    }
}

/// For every version, the value and the position of its write.
type Writers = FxHashMap<u64, (ValueId, u32)>;

/// The position of the initial value, which no operation wrote.
const NOWHERE: u32 = u32::MAX;

/// Decides by the order of the versions; `None` when the write of a version is unknown.
fn decide(calls: &[VersionedCall]) -> Option<Found> {
    let mut writers = Writers::from_iter([(0, (ValueId::ABSENT, NOWHERE))]);
    for call in calls {
        let Some((value, version)) = written(call).zip(new_version(call)) else { continue };
        if let Some((_, other)) = writers.insert(version, (value, call.position)) {
            return Some(proof(calls, &[other, call.position], NOWHERE));
        }
    }
    let has_unknown = calls.iter().any(|call| written(call).is_some() && call.ret.is_none());
    let mut links = Vec::with_capacity(calls.len());
    for call in calls {
        match call.ret {
            Some(VersionedRet::Written(version)) => links.push(Link::of(2 * version, call)),
            Some(VersionedRet::Read(value, version)) => {
                match writers.get(&version) {
                    Some((written, _)) if *written == value => {}
                    Some((_, writer)) => return Some(proof(calls, &[*writer, call.position], NOWHERE)),
                    None if has_unknown => return None,
                    None => return Some(proof(calls, &[call.position], NOWHERE)),
                }
                links.push(Link::of(2 * version + 1, call));
            }
            Some(VersionedRet::Mismatched) | None => {}
        }
    }
    let conflict = || Some(with_writers(calls, &writers, known_order::conflict(links)?));
    let mut versions: Vec<u64> = writers.keys().copied().collect();
    versions.sort_unstable();
    skipped(calls, &writers, &versions).or_else(conflict).or_else(|| {
        // A write of unknown outcome whose version was never observed may be left out, unless a replaced version has no known write.
        if calls.iter().filter_map(replaced).any(|version| !writers.contains_key(&version)) {
            return None;
        }
        match mismatches_have_places(calls, versions)? {
            true => Some(Shortcut::Legal),
            // A write of unknown outcome may have taken effect in between.
            false => (!has_unknown).then(|| Shortcut::Illegal(calls.to_vec())),
        }
    })
}

/// The calls with guessed versions for operations of unknown outcome. Guesses can prove that a history is legal, never that it is illegal.
///
/// A version needs a write if it was replaced, or if it explains why a compare-and-set with the version before did not match. With
/// `fills_gaps` that is assumed of every such mismatch, which is right where versions count the writes. Otherwise it is assumed only of those
/// without another moment.
///
/// The general search does not replace them: `generate --model versioned-register --concurrency 20 --operations 1000 --unknown 2
/// --seed 3` is undecided after 9 s of it (without optimization).
fn with_guesses(calls: &[VersionedCall], fills_gaps: bool) -> Option<Vec<VersionedCall>> {
    let known: FxHashSet<u64> = calls.iter().filter_map(new_version).chain([0]).collect();
    let replaced: FxHashSet<u64> = calls.iter().filter_map(replaced).collect();
    let versions = timed_versions(calls, distinct(known.union(&replaced).copied()))?;

    let mut mismatches: FxHashMap<u64, Vec<&VersionedCall>> = FxHashMap::default();
    calls
        .iter()
        .filter_map(mismatched)
        .for_each(|(version, call)| mismatches.entry(version).or_default().push(call));

    // The latest moment for the write of each version, and for one after the last.
    let mut latest = vec![Nanos(u64::MAX); versions.len() + 1];
    (0..versions.len()).rev().for_each(|at| latest[at] = latest[at + 1].min(versions[at].latest));

    let mut unknown = Unknown::of(calls);
    let mut guessed = calls.to_vec();
    let mut before = 0;
    for (at, TimedVersion { number, .. }) in versions.iter().enumerate() {
        let first_end = |version| mismatches.get(&version)?.iter().map(|call| call.end_or_never()).min();
        if !known.contains(number) {
            let writer =
                unknown.take(before, first_end(before).map_or(latest[at], |end| end.min(latest[at])));
            guessed[writer.or_else(|| unknown.take(before, latest[at]))?].ret =
                Some(VersionedRet::Written(*number));
        }
        before = *number;

        let lacks_place = |call: &&VersionedCall| fills_gaps || !has_place(&versions, at, call);
        let is_wanted = mismatches.get(number).is_some_and(|calls| calls.iter().any(lacks_place));
        let next = versions.get(at + 1).map_or(u64::MAX, |next| next.number);
        while is_wanted
            && !replaced.contains(number)
            && before < next - 1
            && let Some(end) = first_end(before)
            && let Some(writer) =
                unknown.take(before, latest[at + 1].min(end)).or_else(|| unknown.take(before, latest[at + 1]))
        {
            before += 1;
            guessed[writer].ret = Some(VersionedRet::Written(before));
        }
    }
    Some(guessed)
}

/// The operations of unknown outcome that have no version yet, with their starts.
#[derive(Default)]
struct Unknown {
    /// By the expected version, or `None` for writes. The earliest is last.
    all: FxHashMap<Option<u64>, Vec<(Nanos, usize)>>,
}

impl Unknown {
    fn of(calls: &[VersionedCall]) -> Self {
        let mut unknown = Self::default();
        for (at, call) in
            calls.iter().enumerate().filter(|(_, call)| written(call).is_some() && call.ret.is_none())
        {
            let expected =
                if let VersionedOp::Cas { expected, .. } = call.op { Some(expected) } else { None };
            unknown.all.entry(expected).or_default().push((call.start, at));
        }
        for calls in unknown.all.values_mut() {
            calls.sort();
            calls.reverse();
        }
        unknown
    }

    /// One that can replace a version by a moment. A compare-and-set comes first, because it is of no other use.
    fn take(&mut self, version: u64, by: Nanos) -> Option<usize> {
        let earliest = |expected| self.all.get_mut(&expected)?.pop_if(|(start, _)| *start <= by);
        Some([Some(version), None].into_iter().find_map(earliest)?.1)
    }
}

/// The version that a compare-and-set has expected in vain.
fn mismatched(call: &VersionedCall) -> Option<(u64, &VersionedCall)> {
    match (call.op, call.ret?) {
        (VersionedOp::Cas { expected, .. }, VersionedRet::Mismatched) => Some((expected, call)),
        _ => None,
    }
}

/// Finds a compare-and-set whose expected version was not the one directly before its own.
fn skipped(calls: &[VersionedCall], writers: &Writers, versions: &[u64]) -> Option<Found> {
    calls.iter().find_map(|call| {
        let (expected, version) = (replaced(call)?, new_version(call)?);
        let before = *versions[..versions.partition_point(|known| *known < version)].last()?;
        let writer = |version| writers.get(&version).map_or(NOWHERE, |writer| writer.1);
        let positions = [writer(expected), writer(before), call.position];
        (before > expected || version <= expected).then(|| proof(calls, &positions, call.position))
    })
}

/// The operations that contradict the order of their versions, with the writes of the versions that they read.
fn with_writers(calls: &[VersionedCall], writers: &Writers, both: [u32; 2]) -> Found {
    let reads = calls.iter().filter(|call| both.contains(&call.position)).filter_map(read);
    let written = reads.filter_map(|(_, version)| Some(writers.get(&version)?.1));
    proof(calls, &written.chain(both).collect::<Vec<_>>(), NOWHERE)
}

/// The calls at some positions. All compare-and-sets except the one at `whole` are relaxed to writes, so that
/// the versions which they replaced can be left out.
fn proof(calls: &[VersionedCall], positions: &[u32], whole: u32) -> Found {
    let is_named = |call: &VersionedCall| positions.contains(&call.position);
    // Only a read shows that an operation of unknown outcome took effect, and with which version.
    let unknown = calls.iter().filter(|call| is_named(call) && !call.is_certain());
    let observed: Vec<u64> = unknown.filter_map(new_version).collect();
    let shows_version =
        |call: &VersionedCall| read(call).is_some_and(|(_, version)| observed.contains(&version));
    let is_meant = |call: &&VersionedCall| is_named(call) || shows_version(call);
    let relaxed = |call: &VersionedCall| match call.op {
        VersionedOp::Cas { new, .. } if call.position != whole => {
            call.with(VersionedOp::Write(new), call.ret)
        }
        _ => call.clone(),
    };
    Shortcut::Illegal(calls.iter().filter(is_meant).map(relaxed).collect())
}

/// One version, with the earliest and the latest time of its write.
#[derive(Debug, Clone, Copy)]
struct TimedVersion {
    number: u64,
    earliest: Nanos,
    latest: Nanos,
}

/// Whether every compare-and-set that did not match has a moment, in a history whose versions are consistent. The written versions
/// are given in ascending order; `None` if a result has another version.
///
/// Every write takes effect as early as the operations on earlier versions allow. A mismatch needs a moment at
/// which the register has another version than the expected one: before the write of that version, or after the
/// next write. If neither moment lies in its interval, the write of the expected version must be delayed,
/// because the next write can only be delayed as well. Delaying writes until every mismatch has a moment gives
/// the earliest possible times of all writes, in whatever order they are delayed. The history is linearizable
/// exactly when none of these times is later than a completed operation allows.
///
/// The general search does not replace it: `generate --model versioned-register --concurrency 20 --operations 1000 --seed 3` is
/// undecided after 9 s of it (without optimization), and decided here in 50 ms.
fn mismatches_have_places(calls: &[VersionedCall], written: Vec<u64>) -> Option<bool> {
    let mut versions = timed_versions(calls, written)?;
    let place = |(expected, call)| {
        Some((versions.binary_search_by_key(&expected, |version| version.number).ok()?, call))
    };
    let mut mismatches: Vec<_> = calls.iter().filter_map(mismatched).filter_map(place).collect();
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
fn timed_versions(calls: &[VersionedCall], numbers: Vec<u64>) -> Option<Vec<TimedVersion>> {
    let unbounded = |number| TimedVersion { number, earliest: Nanos(0), latest: Nanos(u64::MAX) };
    let mut versions: Vec<TimedVersion> = numbers.into_iter().map(unbounded).collect();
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
fn has_place(versions: &[TimedVersion], at: usize, call: &VersionedCall) -> bool {
    let is_before = at > 0 && call.start <= versions[at].earliest;
    let is_after = versions.get(at + 1).is_some_and(|next| next.earliest <= call.end_or_never());
    is_before || is_after
}

/// Delays a write, and all later ones, to a moment at the earliest.
fn delay(versions: &mut [TimedVersion], moment: Nanos) {
    // The earliest times ascend.
    for version in versions.iter_mut().take_while(|version| version.earliest < moment) {
        version.earliest = moment;
    }
}
