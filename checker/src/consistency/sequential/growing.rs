//! The order of operations on sets that only grow and are read as a whole.
//!
//! Reads of such a set are ordered by inclusion, and an element was added after the last read without it and before
//! the first read with it. These relations are all that the results require, so any order that agrees with them
//! and with the processes explains every read.

use history::{Operations, ValueId};
use rustc_hash::FxHashMap;

use super::saturation::{Known, Reason};
use super::{Place, Problem};
use crate::linearizable::object::function;

/// The operations on one key.
#[derive(Default)]
struct Key {
    /// The length of what was read, the operation, and its result.
    reads: Vec<(usize, Place, ValueId)>,
    /// The addition of every element, and whether it certainly took effect.
    adds: FxHashMap<ValueId, (Place, bool)>,
}

/// Reads of the same elements.
#[derive(Default)]
struct Group {
    elements: Vec<ValueId>,
    /// Additions of the elements that smaller reads lack.
    added: Vec<Place>,
    /// The last read of every process.
    reads: Vec<Place>,
}

/// The relations between the operations; `None` if there are others than additions of different elements and reads of
/// these.
pub(super) fn relations(problem: &Problem<'_>) -> Option<Vec<Known>> {
    let operations = problem.operations;
    let mut keys: Vec<Key> = problem.keys.iter().map(|_| Key::default()).collect();
    for (place, item) in problem.items() {
        let (Key { adds, reads }, at) = (&mut keys[item.key as usize], item.call.position as usize);
        let (input, output) = (operations.input(at), operations.output(at));
        match function(operations, at) {
            "add" if adds.insert(input, (place, item.call.is_certain())).is_none() => {}
            "read" => reads.push((operations.values().list(output)?.len(), place, output)),
            _ => return None,
        }
    }
    let mut relations = Vec::new();
    for key in keys {
        if let Some(contradiction) = key.relate(operations, &mut relations)? {
            return Some(contradiction.to_vec());
        }
    }
    Some(relations)
}

impl Key {
    /// Adds the relations, or returns some that contradict each other; `None` for a read that needs an explanation of
    /// its own: of an element that was never added, or is there twice.
    fn relate(mut self, operations: &Operations, relations: &mut Vec<Known>) -> Option<Option<[Known; 4]>> {
        self.reads.sort();
        let mut last = Group::default();
        for (_, read, output) in &self.reads {
            let mut elements = operations.values().list(*output)?.to_vec();
            elements.sort_unstable();
            if elements.windows(2).any(|pair| pair[0] == pair[1]) {
                return None;
            }
            if elements != last.elements {
                let added = without(&elements, &last.elements).map(|element| Some(self.adds.get(element)?.0));
                let added = added.collect::<Option<Vec<Place>>>().filter(|added| !added.is_empty())?;
                // An element that is gone again shows that the reads have no order.
                if let Some(gone) = without(&last.elements, &elements).next() {
                    let (earlier, gone) = (last.reads[0], self.adds.get(gone)?.0);
                    return Some(Some([
                        (*read, gone, Reason::Missed),
                        (gone, earlier, Reason::Read),
                        (earlier, added[0], Reason::Missed),
                        (added[0], *read, Reason::Read),
                    ]));
                }
                last.precedes(&added, relations);
                last = Group { elements, added, reads: Vec::new() };
            }
            last.push(*read, relations);
        }
        let is_unread = |element: &ValueId| last.elements.binary_search(element).is_err();
        let unread = self.adds.iter().filter(|(element, (_, is_certain))| *is_certain && is_unread(element));
        last.precedes(&unread.map(|(_, (add, _))| *add).collect::<Vec<_>>(), relations);
        Some(None)
    }
}

impl Group {
    /// Adds a read. Other reads of its process follow it.
    fn push(&mut self, read: Place, relations: &mut Vec<Known>) {
        match self.reads.last_mut().filter(|last| last.session == read.session) {
            Some(last) => *last = read,
            None => {
                relations.extend(self.added.iter().map(|add| (*add, read, Reason::Read)));
                self.reads.push(read);
            }
        }
    }

    /// The reads come before these additions.
    fn precedes(&self, added: &[Place], relations: &mut Vec<Known>) {
        for add in added {
            relations.extend(self.reads.iter().map(|read| (*read, *add, Reason::Missed)));
        }
    }
}

/// The elements of a sorted list that another one does not have.
fn without<'a>(all: &'a [ValueId], others: &'a [ValueId]) -> impl Iterator<Item = &'a ValueId> {
    all.iter().filter(|element| others.binary_search(element).is_err())
}
