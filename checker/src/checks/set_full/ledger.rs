//! The data of every element, collected in three passes over the operations: adds, elements that reads
//! returned, and elements that reads should have returned.
//!
//! Operations and elements are identified by the numbers of the history, without copies.

use history::{Nanos, Operations, Outcome, ValueId};

use crate::grouping::Keyed;
use crate::meter::{Limit, Meter};

/// The position of an operation in the history.
pub(super) type Position = usize;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Element {
    /// The first add that may have taken effect: its invocation and position.
    pub added: Option<(Nanos, Position)>,
    /// An add that failed.
    pub failed: Option<Position>,
    /// When the element was known to be in the set, and the operation that shows it.
    pub known: Option<(Nanos, Position)>,
    /// The last read, by its end, that returned it.
    pub last_seen: Option<(Nanos, Position)>,
    /// The first read, by its end, that returned it although it cannot have been in the set.
    pub unexpected: Option<(Nanos, Position)>,
    /// The first read that should have returned it.
    pub missing: Option<(Nanos, Position)>,
    /// The first read that should have returned it and was invoked after the end of all reads that did.
    pub gone: Option<(Nanos, Position)>,
    /// The first read that returned it more than once, and how often.
    pub duplicated: Option<(Position, usize)>,
    /// The position of the last examined read that returned it, plus one.
    seen_by: usize,
}

pub(super) struct Ledger<'a> {
    pub operations: &'a Operations,
    positions: &'a [u32],
    pub elements: Keyed<ValueId, Element>,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(
        operations: &'a Operations,
        positions: &'a [u32],
        meter: &mut Meter,
    ) -> Result<Self, Limit> {
        let mut ledger = Self { operations, positions, elements: Keyed::new() };
        ledger.take_adds(meter)?;
        ledger.take_observations(meter)?;
        ledger.take_absences(meter)?;
        Ok(ledger)
    }

    /// First pass: the times at which elements were added, and acknowledged.
    fn take_adds(&mut self, meter: &mut Meter) -> Result<(), Limit> {
        let operations = self.operations;
        let mut next_check = 0;
        for at in calls_of(operations, self.positions, "add") {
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

    /// Second pass: the elements that reads returned.
    fn take_observations(&mut self, meter: &mut Meter) -> Result<(), Limit> {
        for read in self.reads() {
            for value in read.values {
                let element = self.elements.entry(*value);
                if element.seen_by == read.at + 1 {
                    let (first, times) = element.duplicated.get_or_insert((read.at, 1));
                    *times += usize::from(*first == read.at);
                    continue;
                }
                element.seen_by = read.at + 1;
                if element.added.is_none_or(|(call, _)| read.end < call) {
                    keep_earliest(&mut element.unexpected, read.end, read.at);
                }
                keep_earliest(&mut element.known, read.end, read.at);
                if element.last_seen.is_none_or(|(end, _)| end < read.end) {
                    element.last_seen = Some((read.end, read.at));
                }
            }
            self.check(0, meter)?;
        }
        self.elements.values.iter_mut().for_each(|element| element.seen_by = 0);
        Ok(())
    }

    /// Third pass: the elements that reads should have returned.
    fn take_absences(&mut self, meter: &mut Meter) -> Result<(), Limit> {
        for read in self.reads() {
            for value in read.values {
                let id = self.element_of(*value);
                self.elements.values[id].seen_by = read.at + 1;
            }
            for element in &mut self.elements.values {
                let is_due =
                    element.added.is_some() && element.known.is_some_and(|(known, _)| known < read.call);
                if !is_due || element.seen_by == read.at + 1 {
                    continue;
                }
                keep_earliest(&mut element.missing, read.call, read.at);
                if element.last_seen.is_none_or(|(end, _)| end < read.call) {
                    keep_earliest(&mut element.gone, read.call, read.at);
                }
            }
            self.check(0, meter)?;
        }
        Ok(())
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = Read<'a>> + use<'a> {
        reads(self.operations, self.positions)
    }

    /// The index of an element that occurred in an earlier pass.
    pub(super) fn element_of(&self, value: ValueId) -> usize {
        self.elements.numbers[&value] as usize
    }

    /// Checks the limits, with additional memory beside the ledger.
    pub(super) fn check(&self, more_bytes: usize, meter: &mut Meter) -> Result<(), Limit> {
        let per_element = size_of::<Element>() + 2 * size_of::<(ValueId, usize)>();
        let elements = self.elements.values.capacity().max(self.elements.values.len() + ELEMENTS_PER_CHECK);
        meter.check((elements * per_element + more_bytes) as u64)
    }
}

/// A completed read.
pub(super) struct Read<'a> {
    pub at: Position,
    pub call: Nanos,
    pub end: Nanos,
    pub values: &'a [ValueId],
}

pub(super) fn reads<'a>(operations: &'a Operations, positions: &'a [u32]) -> impl Iterator<Item = Read<'a>> {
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
