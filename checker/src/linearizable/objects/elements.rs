//! What lists and sets have in common: proofs that concern only some of their elements, and texts.

use history::{Operations, ValueId, Values};
use internal::lists::distinct;

use super::super::object::{CallOf, Contrast, Object, Shortcut, ShortcutOf};
use crate::Observation;
use crate::text::{count, joined, show_value};

/// The maximum number of elements that are shown.
const SHOWN_ELEMENTS: usize = 12;

/// An object whose reads return all of its elements.
pub(super) trait Elements: Object {
    /// The result of a read.
    const READ: fn(Vec<ValueId>) -> Self::Ret;

    /// The element that an operation is about, if it is not about all of them.
    fn element(call: &CallOf<Self>) -> Option<ValueId>;

    /// The elements that a read returned.
    fn read(call: &CallOf<Self>) -> Option<&[ValueId]>;

    /// The history of some elements: the operations on them, and some reads restricted to them. Leaving out all operations on
    /// an element never makes a history harder to explain.
    fn about(calls: &[CallOf<Self>], elements: &[ValueId], reads: &[u32]) -> ShortcutOf<Self> {
        let restricted = calls.iter().filter_map(|call| match Self::read(call) {
            Some(list) if reads.contains(&call.position) => {
                let list = list.iter().copied().filter(|element| elements.contains(element)).collect();
                Some(call.with(call.op.clone(), Some(Self::READ(list))))
            }
            _ => elements.contains(&Self::element(call)?).then(|| call.clone()),
        });
        Shortcut::Illegal(restricted.collect())
    }

    /// Of reads whose other elements do not matter, the elements that they have and lack.
    fn shown_in_part(operations: &Operations, calls: &[CallOf<Self>]) -> Vec<Observation> {
        let returned = calls.iter().filter_map(Self::read).flatten().copied();
        let all = distinct(calls.iter().filter_map(Self::element).chain(returned));
        let show = |element: &ValueId| show_value(operations.values(), *element);
        let observation = |call: &CallOf<Self>| {
            let (at, read) = (call.position as usize, Self::read(call)?);
            (operations.values().list(operations.output(at))?.len() > read.len()).then(|| Observation {
                operation: operations.index(at),
                has: read.iter().map(show).collect(),
                lacks: all.iter().filter(|element| !read.contains(element)).map(show).collect(),
            })
        };
        calls.iter().filter_map(observation).collect()
    }
}

/// Names what contradicts a read: an element that it lacks, one that cannot have been there, or their order.
pub(super) fn describe(values: &Values, read: &[ValueId], states: &[&[ValueId]], contrast: &mut Contrast) {
    (contrast.result, contrast.seen) = (format!("returned {}", show_list(values, read)), Some(read.to_vec()));
    let Some(first) = states.first() else { return };
    let is_always = |element: &ValueId| states.iter().all(|state| state.contains(element));
    let is_never = |element: &&ValueId| !states.iter().any(|state| state.contains(element));
    if let Some(missing) = first.iter().find(|element| !read.contains(element) && is_always(element)) {
        contrast.result = format!("did not return {}", show_value(values, *missing));
        contrast.instead = Some("contained it".to_owned());
    } else if let Some(surplus) = read.iter().find(is_never) {
        contrast.result = format!("returned {}", show_value(values, *surplus));
        contrast.instead = Some("did not contain it".to_owned());
    }
}

/// A list as text; of a long list only the end.
pub(super) fn show_list(values: &Values, list: &[ValueId]) -> String {
    let hidden = list.len().saturating_sub(SHOWN_ELEMENTS);
    let shown = joined(list[hidden..].iter().map(|element| show_value(values, *element)), ", ");
    if hidden == 0 { format!("[{shown}]") } else { format!("[{hidden} more, {shown}]") }
}

/// A read as text. An explanation may concern only some of the elements; the others are counted.
pub(super) fn show_read(operations: &Operations, position: u32, list: &[ValueId]) -> String {
    let values = operations.values();
    let read = values.elements(operations.output(position as usize)).len();
    let others = match read.saturating_sub(list.len()) {
        0 => return format!("read {}", show_list(values, list)),
        1 => "another element".to_owned(),
        others => count(others, "other element"),
    };
    if list.is_empty() {
        format!("read {others}")
    } else {
        format!("read {} and {others}", show_list(values, list))
    }
}
