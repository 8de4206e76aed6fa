//! Grow-only sets: elements that were acknowledged or read stay, and all elements were added.
//!
//! An element is *known* once an add of it is acknowledged or a read that returned it has completed, whichever
//! is first; every read that is invoked later must return it. The check takes linear time in the size of the
//! reads, which makes it suitable for large sets; the definitions follow Jepsen's `set-full` checker.
//!
//! * `lost`: a known element is missing from a read, and from all reads that ended after that one began. This
//!   includes acknowledged elements that no read ever returned;
//! * `stale`: a known element is missing from a read, but a read that ended later returned it;
//! * `duplicated`: an element occurs twice in one read;
//! * `unexpected`: an element was read although it was never added, every add of it failed, or it was added
//!   later.
//!
//! Even if every single element is correct, reads may contain elements in an impossible order: `long-fork` and
//! `causal-reverse`, which Jepsen's checker does not detect. A set without any of these anomalies is
//! linearizable.
//!
//! An add of unknown outcome may appear at any time or never, but once it was read it must stay. The check
//! requires linearizability, so it must not be used for weaker guarantees. Memory grows with the number of
//! elements and reads, not with the size of the reads. Without a completed final read the outcome is at best
//! `unknown`.

use history::{History, NameId, Nanos, Operations, Outcome, ValueId};
use rustc_hash::FxHashSet;

use crate::checks::inspection::{Proof, Row};
use crate::grouping::Keyed;
use crate::linearizable::object::function;
use crate::meter::{Limit, Meter};
use crate::text::{Text, capitalized, grouped, joined, quoted_error};
use crate::verdicts::order::TimeSpan;
use crate::{Affected, Anomaly, Budget, CheckError, Finding};

const NAME: &str = "set-full";

/// Checks sets, one per key, with the functions `add` (an element) and `read` (returning the list of all
/// elements).
///
/// # Errors
/// When an operation is not one of a set: unknown function, or a read that did not return a list.
pub fn set_full(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let mut meter = Meter::start(budget);
    let operations = &history.operations;
    let sets = split(operations)?;
    let mut anomalies = Vec::new();
    let positions: usize = sets.iter().map(|(_, positions)| positions.capacity()).sum();
    meter.progress().begin(NAME, sets.len(), operations.len());
    let mut stopped = meter.hold((positions * size_of::<u32>()) as u64).err();
    for (_, positions) in if stopped.is_none() { &sets[..] } else { &[] } {
        match Ledger::new(operations, positions, &mut meter).and_then(|ledger| ledger.anomalies(&mut meter)) {
            Ok(found) => {
                meter.progress().settle(positions.len(), !found.is_empty());
                anomalies.extend(found);
            }
            Err(limit) => stopped = Some(limit),
        }
    }
    let note = stopped.map(|limit| limit.note(budget)).or_else(|| doubt(operations, &sets));
    Ok(Finding::new(NAME, operations.len() as u64, anomalies, note).measured_by(&meter))
}

/// A key, and the positions of its operations.
type Set = (NameId, Vec<u32>);

/// The sets, sorted by name.
fn split(operations: &Operations) -> Result<Vec<Set>, CheckError> {
    let mut sets: Keyed<NameId, Vec<u32>> = Keyed::new();
    for at in 0..operations.len() {
        let row = Row::read(operations, at)?;
        match row.function() {
            "read" if row.is_ok => _ = row.observes(row.values.list(row.output), "a list of elements")?,
            "read" | "add" => {}
            _ => return Err(row.unknown("set", "`add` and `read`")),
        }
        sets.entry(row.key()).push(u32::try_from(at).expect("invariant: fewer than 2^32 operations"));
    }
    let mut sets = Vec::from_iter(sets.into_entries());
    sets.sort_by_key(|(key, _)| operations.names().get(*key));
    Ok(sets)
}

/// Why the outcome is not `valid` even without an anomaly.
fn doubt(operations: &Operations, sets: &[Set]) -> Option<String> {
    let is_unread =
        |(_, positions): &&Set| !reads(operations, positions).any(|read| operations.is_final(read.at));
    let which = match (sets.len(), sets.iter().filter(is_unread).count()) {
        (0, _) => return Some("there is no operation to judge".to_owned()),
        (_, 0) => return None,
        (1, _) => String::new(),
        (all, unread) => format!(" of {unread} of {all} sets"),
    };
    Some(format!("no final read{which} completed, so lost elements cannot be excluded"))
}

/// The position of an operation in the history.
type Position = usize;

#[derive(Debug, Clone, Copy, Default)]
struct Element {
    /// The first add that may have taken effect: its invocation and position.
    added: Option<(Nanos, Position)>,
    /// An add that failed.
    failed: Option<Position>,
    /// When the element was known to be in the set, and the operation that shows it.
    known: Option<(Nanos, Position)>,
    /// The last read, by its end, that returned it.
    last_seen: Option<(Nanos, Position)>,
    /// The first read, by its end, that returned it although it cannot have been in the set.
    unexpected: Option<(Nanos, Position)>,
    /// The first read that should have returned it.
    missing: Option<Position>,
    /// The first read that should have returned it and was invoked after the end of all reads that did.
    gone: Option<Position>,
    /// The first read that returned it more than once, and how often.
    duplicated: Option<(Position, usize)>,
    /// The last examined read that returned it.
    seen_by: Option<Position>,
}

/// The data of every element, collected from the adds and then from the reads.
///
/// Operations and elements are identified by the numbers of the history, without copies.
struct Ledger<'a> {
    operations: &'a Operations,
    /// In the order of their invocations.
    reads: Vec<Read<'a>>,
    elements: Keyed<ValueId, Element>,
}

impl<'a> Ledger<'a> {
    fn new(operations: &'a Operations, positions: &'a [u32], meter: &mut Meter) -> Result<Self, Limit> {
        let mut reads = Vec::from_iter(reads(operations, positions));
        reads.sort_by_key(|read| read.call);
        let mut ledger = Self { operations, reads, elements: Keyed::new() };
        ledger.take_adds(positions, meter)?;
        for number in 0..ledger.reads.len() {
            ledger.take_read(ledger.reads[number]);
            ledger.check(0, meter)?;
        }
        Ok(ledger)
    }

    /// The times at which elements were added, and acknowledged.
    fn take_adds(&mut self, positions: &[u32], meter: &mut Meter) -> Result<(), Limit> {
        let operations = self.operations;
        let mut next_check = 0;
        for at in calls_of(operations, positions, "add") {
            if self.elements.values.len() >= next_check {
                self.check(0, meter)?;
                next_check = self.elements.values.len() + ELEMENTS_PER_CHECK;
            }
            let element = self.elements.entry(operations.input(at));
            if operations.outcome(at) == Outcome::Fail {
                element.failed.get_or_insert(at);
                continue;
            }
            keep_earliest(&mut element.added, operations.call(at), at);
            if let (Outcome::Ok, Some(end)) = (operations.outcome(at), operations.ret(at)) {
                keep_earliest(&mut element.known, end, at);
            }
        }
        self.check(0, meter)
    }

    /// The elements that a read returned, and those that it should have returned. Reads that are invoked later cannot
    /// make an element known before this one began.
    fn take_read(&mut self, read: Read<'_>) {
        for value in read.values {
            let element = self.elements.entry(*value);
            if element.seen_by.replace(read.at) == Some(read.at) {
                let (first, times) = element.duplicated.get_or_insert((read.at, 1));
                *times += usize::from(*first == read.at);
                continue;
            }
            if element.added.is_none_or(|(call, _)| read.end < call) {
                keep_earliest(&mut element.unexpected, read.end, read.at);
            }
            keep_earliest(&mut element.known, read.end, read.at);
            if element.last_seen.is_none_or(|(end, _)| end < read.end) {
                element.last_seen = Some((read.end, read.at));
            }
            // The reads that have lacked it so far were invoked before this one ended.
            element.gone = None;
        }
        for element in &mut self.elements.values {
            let is_due = element.added.is_some() && element.known.is_some_and(|(known, _)| known < read.call);
            if is_due && element.seen_by != Some(read.at) {
                element.missing.get_or_insert(read.at);
                if element.last_seen.is_none_or(|(end, _)| end < read.call) {
                    element.gone.get_or_insert(read.at);
                }
            }
        }
    }

    /// The index of an element that was added or read.
    fn element_of(&self, value: ValueId) -> usize {
        self.elements.numbers[&value] as usize
    }

    /// Checks the limits, with additional memory beside the ledger.
    fn check(&self, more_bytes: usize, meter: &mut Meter) -> Result<(), Limit> {
        let per_element = size_of::<Element>() + 2 * size_of::<(ValueId, usize)>();
        let elements = self.elements.values.capacity().max(self.elements.values.len() + ELEMENTS_PER_CHECK);
        meter.check((elements * per_element + size_of_val(&*self.reads) + more_bytes) as u64)
    }
}

/// A completed read.
#[derive(Clone, Copy)]
struct Read<'a> {
    at: Position,
    call: Nanos,
    end: Nanos,
    values: &'a [ValueId],
}

fn reads<'a>(operations: &'a Operations, positions: &'a [u32]) -> impl Iterator<Item = Read<'a>> {
    calls_of(operations, positions, "read").filter_map(|at| {
        let (end, values) = (operations.ret(at)?, operations.values().list(operations.output(at))?);
        let read = Read { at, call: operations.call(at), end, values };
        (operations.outcome(at) == Outcome::Ok).then_some(read)
    })
}

/// The positions of the calls of a function.
fn calls_of<'a>(
    operations: &'a Operations,
    positions: &'a [u32],
    function: &str,
) -> impl Iterator<Item = Position> + use<'a> {
    let function = operations.names().find(function);
    let all = positions.iter().map(|position| *position as usize);
    all.filter(move |at| Some(operations.function(*at)) == function)
}

/// The number of new elements between two checks of the limits.
const ELEMENTS_PER_CHECK: usize = 1024;

fn keep_earliest(place: &mut Option<(Nanos, Position)>, time: Nanos, at: Position) {
    if place.is_none_or(|(earliest, _)| time < earliest) {
        *place = Some((time, at));
    }
}

/// The position of elements that no read returned.
const NEVER: usize = usize::MAX;

/// The first anomaly of several elements, when every single element is correct.
///
/// * `long-fork`: each of two reads contains an element that the other lacks, so neither can come first;
/// * `causal-reverse`: a read contains an element, and lacks one that was known before the add of the first was
///   invoked.
///
/// There are no others. Without a long fork every read is contained in the next larger one. Let the reads take
/// effect in that order, each element directly before the smallest read that contains it, and elements with the
/// same position in the order of their invocations. This explains every read. It also keeps real time: two
/// reads, or a read and an add, in the wrong order would mean a stale or unexpected element, and two adds a
/// causal reverse. The tests compare this with an exhaustive search.
fn anomaly_of_order(ledger: &Ledger<'_>, meter: &mut Meter) -> Result<Option<Anomaly>, Limit> {
    let elements = ledger.elements.values.len();
    let per_element = size_of::<usize>() + 2 * size_of::<(Nanos, usize)>();
    ledger.check(size_of_val(&*ledger.reads) + elements * per_element, meter)?;

    let mut reads = ledger.reads.clone();
    reads.sort_by_key(|read| (read.values.len(), read.at));
    let mut places = vec![NEVER; elements];
    let mut smaller: &[_] = &[];
    for (place, read) in reads.iter().enumerate() {
        meter.check_time()?;
        let mut known = 0;
        for value in read.values {
            let first = &mut places[ledger.element_of(*value)];
            if *first == NEVER {
                *first = place;
            } else {
                known += 1;
            }
        }
        if known < smaller.len() {
            return Ok(ledger.explain_long_fork(&reads[place - 1], read));
        }
        smaller = read.values;
    }
    Ok(causal_reverse(ledger, &places, &reads))
}

/// Processes elements by the invocation of their adds, and keeps the known element that was first read last.
fn causal_reverse(ledger: &Ledger<'_>, places: &[usize], reads: &[Read<'_>]) -> Option<Anomaly> {
    let in_order = |time: fn(&Element) -> Option<(Nanos, Position)>| {
        let mut times: Vec<(Nanos, usize)> = Vec::with_capacity(ledger.elements.values.len());
        let elements = ledger.elements.values.iter().enumerate();
        times.extend(elements.filter_map(|(at, element)| Some((time(element)?.0, at))));
        times.sort_unstable();
        times
    };
    let mut known = in_order(|element| element.known).into_iter().peekable();
    let mut latest: Option<usize> = None;
    for (invoked, later) in in_order(|element| element.added) {
        while let Some((_, element)) = known.next_if(|(time, _)| *time < invoked) {
            latest = latest.filter(|latest| places[*latest] >= places[element]).or(Some(element));
        }
        if let Some(earlier) = latest.filter(|earlier| places[*earlier] > places[later]) {
            return ledger.explain_causal_reverse(reads[places[later]].at, earlier, later);
        }
    }
    None
}

/// The maximum number of elements that are listed in one line.
const MAX_NAMED: usize = 20;

type Named<'a> = (ValueId, &'a Element);

/// The proof for an element, without the sentence that says what is wrong; `None` if it has no anomaly of this kind.
type Prove = fn(Text, ValueId, &Element) -> Option<Proof>;

/// Explains anomalies of sets: one per kind, with the operations that prove one case, and the names of
/// the others.
impl Ledger<'_> {
    /// All anomalies, the most severe first.
    fn anomalies(&self, meter: &mut Meter) -> Result<Vec<Anomaly>, Limit> {
        let affected = |is_affected: fn(&Element) -> bool| -> Vec<Named> {
            let all = self.elements.keys.iter().copied().zip(&self.elements.values);
            all.filter(|(_, element)| is_affected(element)).collect()
        };
        let kinds: [(_, _, Prove); 4] = [
            ("lost", affected(|element| element.gone.is_some()), lost),
            ("stale", affected(|element| element.missing.is_some() && element.gone.is_none()), stale),
            ("duplicated", affected(|element| element.duplicated.is_some()), duplicated),
            ("unexpected", affected(|element| element.unexpected.is_some()), unexpected),
        ];
        let found =
            Vec::from_iter(kinds.iter().filter_map(|(kind, all, prove)| self.of_kind(kind, all, *prove)));
        Ok(if found.is_empty() { Vec::from_iter(anomaly_of_order(self, meter)?) } else { found })
    }

    fn of_kind(&self, kind: &str, all: &[Named], prove: Prove) -> Option<Anomaly> {
        let is_ok_add =
            |at| self.operations.outcome(at) == Outcome::Ok && function(self.operations, at) == "add";
        let is_acknowledged = |by: Option<(Nanos, Position)>| by.is_some_and(|(_, at)| is_ok_add(at));
        // The best example of a missing element is known by its acknowledgement, or else was acknowledged after a read.
        let doubt = |(_, element): &&Named| [element.known, element.added].map(|by| !is_acknowledged(by));
        let seconds = |(_, element): &&Named| {
            let missed = self.operations.call(element.gone.or(element.missing)?);
            TimeSpan::around([element.known?.0, missed]).map(TimeSpan::seconds)
        };
        let rank = |named: &&Named| (doubt(named), seconds(named));
        let is_missing = matches!(kind, "lost" | "stale");
        let &(name, element) = if is_missing { all.iter().min_by_key(rank)? } else { all.first()? };
        let are_acknowledged =
            kind == "lost" && all.iter().all(|(_, element)| is_acknowledged(element.known));
        let what = if are_acknowledged { "acknowledged element" } else { "element" };
        let [is, was, it] = if all.len() == 1 { ["is", "was", "it"] } else { ["are", "were", "they"] };
        let wrong = match kind {
            "stale" => format!("{was} missing for a while"),
            "unexpected" => format!("{was} read although {it} {was} not there"),
            _ => format!("{is} {kind}"),
        };
        let which = if name == all[0].0 { "the first of them" } else { "among them" };
        Some(self.anomaly(kind, all, &|text| {
            let damage = match all.len() {
                1 => format!("{what} {} {wrong}", text.show(name)),
                number => format!("{} {what}s {wrong}, {which} {}", grouped(number as u64), text.show(name)),
            };
            let mut proof = prove(text, name, element).expect("invariant: the element has this anomaly");
            proof.explanation = format!("{damage}. {}", capitalized(&proof.explanation));
            proof
        }))
    }

    /// Each of the reads has an element that the other lacks.
    fn explain_long_fork(&self, one: &Read<'_>, other: &Read<'_>) -> Option<Anomaly> {
        let only_in = |has: &Read<'_>, lacks: &Read<'_>| {
            let lacks: FxHashSet<_> = lacks.values.iter().collect();
            let value = has.values.iter().find(|value| !lacks.contains(value))?;
            Some(self.element(self.element_of(*value)))
        };
        let both @ [(first, _), (second, _)] = [only_in(one, other)?, only_in(other, one)?];
        let operations = [both[0].1.added?.1, both[1].1.added?.1, one.at, other.at];
        Some(self.anomaly("long-fork", &both, &|text| {
            let saw = |at, has, lacks| {
                format!("{} saw {} but not {}", text.who(at), text.show(has), text.show(lacks))
            };
            let reads = format!("{}, and {}", saw(one.at, first, second), saw(other.at, second, first));
            Proof::by(&operations, format!("two reads saw two adds in opposite orders: {reads}"))
                .showing(text, one.at, &[first], &[second])
                .showing(text, other.at, &[second], &[first])
        }))
    }

    /// The read contains the element with the number `later`, and lacks `earlier`.
    fn explain_causal_reverse(&self, read: Position, earlier: usize, later: usize) -> Option<Anomaly> {
        let [earlier, later] = [earlier, later].map(|id| self.element(id));
        let (known, add) = (earlier.1.known?.1, later.1.added?.1);
        Some(self.anomaly("causal-reverse", &[earlier, later], &|text| {
            let (old, new) = (text.show(earlier.0), text.show(later.0));
            let saw = format!("{} saw {new} but not the earlier {old}", text.who(read));
            let began = format!("before {} began to add {new} at {}", text.who(add), text.began(add));
            let sentence = format!("{saw}. {}, {began}", was_known(text, &old, known));
            Proof::by(&[known, add, read], sentence).showing(text, read, &[later.0], &[earlier.0])
        }))
    }

    fn element(&self, id: usize) -> Named<'_> {
        (self.elements.keys[id], &self.elements.values[id])
    }

    fn anomaly(&self, kind: &str, affected: &[Named], proof: &dyn Fn(Text) -> Proof) -> Anomaly {
        let text = Text::about(self.operations);
        let named = joined(affected.iter().take(MAX_NAMED).map(|(name, _)| text.show(*name)), ", ");
        let more = affected.len().saturating_sub(MAX_NAMED);
        let more = if more == 0 { String::new() } else { format!(" and {more} more") };
        let known = affected.iter().filter_map(|(_, element)| element.known.map(|(known, _)| known));
        let proof = Proof::of(text, proof);
        let key = self.operations.key(proof.operations[0]);
        Anomaly {
            details: vec![format!("{kind}: {named}{more}")],
            affected: (affected.len() > 1).then(|| Affected::at(known.collect())),
            ..proof.of_key(key).anomaly(text, kind)
        }
    }
}

fn lost(text: Text, name: ValueId, element: &Element) -> Option<Proof> {
    let (gone, (_, known)) = (element.gone?, element.known?);
    let mut sentence = format!("{}, and so do all later ones", missed(text, name, known, gone));
    let Some((_, seen)) = element.last_seen else {
        let proof = Proof::by(&[known, gone], sentence + ". No read ever returned it");
        return Some(proof.showing(text, gone, &[], &[name]));
    };
    if seen != known {
        sentence +=
            &format!(". {} was the last to read it, at {}", capitalized(&text.who(seen)), text.ended(seen));
    }
    let proof = Proof::by(&[known, seen, gone], sentence);
    Some(proof.showing(text, seen, &[name], &[]).showing(text, gone, &[], &[name]))
}

fn stale(text: Text, name: ValueId, element: &Element) -> Option<Proof> {
    let (missing, (_, seen), (_, known)) = (element.missing?, element.last_seen?, element.known?);
    let back = format!("{} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
    let proof = Proof::by(&[known, seen, missing], format!("{}. {back}", missed(text, name, known, missing)));
    Some(proof.showing(text, missing, &[], &[name]).showing(text, seen, &[name], &[]))
}

fn duplicated(text: Text, _: ValueId, element: &Element) -> Option<Proof> {
    let (at, times) = element.duplicated?;
    Some(Proof::by(&[at], format!("{} read it {times} times in one set at {}", text.who(at), text.ended(at))))
}

fn unexpected(text: Text, _: ValueId, element: &Element) -> Option<Proof> {
    let ((_, seen), added) = (element.unexpected?, element.added.map(|(_, add)| add));
    let reason = match (added, element.failed) {
        (Some(add), _) => format!("{} began to add it only at {}", text.who(add), text.began(add)),
        (None, Some(add)) => {
            let error = quoted_error(&text.operations.get(add));
            format!("the add by {} at {} had failed{error}", text.who(add), text.began(add))
        }
        (None, None) => "no operation ever added it".to_owned(),
    };
    let sentence = format!("{reason}. {} read it at {}", capitalized(&text.who(seen)), text.ended(seen));
    Some(Proof::by(&[added.or(element.failed).as_slice(), &[seen]].concat(), sentence))
}

/// The operation that shows that an element was in the set.
fn was_known(text: Text, element: &str, known: Position) -> String {
    let (who, end) = (text.who(known), text.ended(known));
    match text.operations.get(known).f == "add" {
        true => format!("The add of {element} by {who} was acknowledged at {end}"),
        false => format!("{} had read {element} at {end}", capitalized(&who)),
    }
}

/// A read that lacks an element which was there before.
fn missed(text: Text, element: ValueId, known: Position, read: Position) -> String {
    let (known, who, begin) = (was_known(text, &text.show(element), known), text.who(read), text.began(read));
    let kind = if text.operations.is_final(read) { "final read" } else { "read" };
    format!("{known}, but the {kind} that {who} began at {begin} lacks it")
}

#[cfg(test)]
mod tests;
