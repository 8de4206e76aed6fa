//! Sorts events by time, so that operations with equal times remain concurrent.
//!
//! In Jepsen's formats the lines determine the order. If an operation ends at the time at which another one starts, the first one
//! would precede the second. Therefore invocations are sorted before completions with the same time, except if a process would
//! start an operation before the end of its previous one.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::{EventKind, Nanos, Process};

/// The position of an event: its time, its rank among the events of that time, and the order of arrival.
type Position = (Nanos, u32, u64);

/// The rank of completions that are the last event of their process at that time.
const LAST: u32 = u32::MAX;

/// A buffer that returns events in order.
#[derive(Default)]
pub(super) struct Ordered<T> {
    events: BTreeMap<Position, T>,
    /// The last event of each process: its position, and its rank if another event follows.
    last: FxHashMap<Process, (Position, u32)>,
    arrived: u64,
}

impl<T> Ordered<T> {
    /// Adds an event. The events of a process must arrive in order.
    pub(super) fn push(&mut self, time: Nanos, kind: EventKind, process: Process, event: T) {
        let is_invoke = kind == EventKind::Invoke;
        let before = self.last.get(&process).filter(|(position, _)| position.0 == time).copied();
        let rank = before.map_or(u32::from(!is_invoke), |(_, rank)| rank.saturating_add(1));
        // A completion moves forward if an invocation of its process follows at the same time.
        if let Some((position, rank)) = before
            && let Some(event) = self.events.remove(&position)
        {
            self.events.insert((time, rank, position.2), event);
        }
        let position = (time, if is_invoke { rank } else { LAST }, self.arrived);
        self.arrived += 1;
        self.last.insert(process, (position, rank));
        self.events.insert(position, event);
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        self.events.pop_first().map(|(_, event)| event)
    }

    pub(super) fn len(&self) -> usize {
        self.events.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EventKind::{Invoke, Ok};

    fn ordered(events: &[(u64, EventKind, u32)]) -> Vec<(u64, EventKind, u32)> {
        let mut ordered = Ordered::default();
        for event in events {
            ordered.push(Nanos(event.0), event.1, Process(event.2), *event);
        }
        std::iter::from_fn(|| ordered.pop()).collect()
    }

    #[test]
    fn invocations_precede_completions_with_the_same_time() {
        let events = [(1, Invoke, 0), (2, Ok, 0), (2, Invoke, 1), (3, Ok, 1)];
        assert_eq!(ordered(&events), [(1, Invoke, 0), (2, Invoke, 1), (2, Ok, 0), (3, Ok, 1)]);
    }

    #[test]
    fn events_of_a_process_keep_their_order() {
        let events = [(1, Invoke, 0), (1, Invoke, 1), (2, Ok, 1), (2, Ok, 0), (2, Invoke, 0), (2, Ok, 0)];
        let expected = [(1, Invoke, 0), (1, Invoke, 1), (2, Ok, 0), (2, Invoke, 0), (2, Ok, 1), (2, Ok, 0)];
        assert_eq!(ordered(&events), expected);
    }
}
