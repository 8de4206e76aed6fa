//! What the adds and reads of one set show about each of its elements.

use history::{Nanos, Operations, Outcome, ValueId};

use crate::grouping::Keyed;
use crate::meter::{Limit, Meter};

/// The number of new elements between two checks of the limits.
const ELEMENTS_PER_CHECK: usize = 1024;

/// The position of an operation in the history.
pub(super) type Position = usize;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Element {
    /// The first add that may have taken effect: its invocation and position.
    pub(super) added: Option<(Nanos, Position)>,
    /// An add that failed.
    pub(super) failed: Option<Position>,
    /// When the element was known to be in the set, and the operation that shows it.
    pub(super) known: Option<(Nanos, Position)>,
    /// The last read, by its end, that returned it.
    pub(super) last_seen: Option<(Nanos, Position)>,
    /// The first read, by its end, that returned it although it cannot have been in the set.
    pub(super) unexpected: Option<(Nanos, Position)>,
    /// The first read that should have returned it.
    pub(super) missing: Option<Position>,
    /// The first read that should have returned it and was invoked after the end of all reads that did.
    pub(super) gone: Option<Position>,
    /// The first read that returned it more than once, and how often.
    pub(super) duplicated: Option<(Position, usize)>,
    /// The last examined read that returned it.
    seen_by: Option<Position>,
}

/// The data of every element, collected from the adds and then from the reads.
///
/// Operations and elements are identified by the numbers of the history, without copies.
pub(super) struct Ledger<'a> {
    pub(super) operations: &'a Operations,
    /// In the order of their invocations.
    pub(super) reads: Vec<Read<'a>>,
    pub(super) elements: Keyed<ValueId, Element>,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(
        operations: &'a Operations,
        positions: &'a [u32],
        meter: &mut Meter,
    ) -> Result<Self, Limit> {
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
    pub(super) fn element_of(&self, value: ValueId) -> usize {
        self.elements.numbers[&value] as usize
    }

    /// Checks the limits, with additional memory beside the ledger.
    pub(super) fn check(&self, more_bytes: usize, meter: &mut Meter) -> Result<(), Limit> {
        let per_element = size_of::<Element>() + 2 * size_of::<(ValueId, usize)>();
        let elements = self.elements.values.capacity().max(self.elements.values.len() + ELEMENTS_PER_CHECK);
        meter.check((elements * per_element + size_of_val(&*self.reads) + more_bytes) as u64)
    }
}

/// A completed read.
#[derive(Clone, Copy)]
pub(super) struct Read<'a> {
    pub(super) at: Position,
    call: Nanos,
    end: Nanos,
    pub(super) values: &'a [ValueId],
}

pub(super) fn reads<'a>(operations: &'a Operations, positions: &'a [u32]) -> impl Iterator<Item = Read<'a>> {
    calls_of(operations, positions, "read").filter_map(|at| {
        let end = operations.ret(at)?;
        let values = operations.values().list(operations.output(at))?;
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

fn keep_earliest(place: &mut Option<(Nanos, Position)>, time: Nanos, at: Position) {
    if place.is_none_or(|(earliest, _)| time < earliest) {
        *place = Some((time, at));
    }
}
