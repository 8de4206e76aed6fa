//! Sets of elements with blind inserts, and reads of selected elements. Each key has a set of its own.
//!
//! `insert` takes an element; `read` takes a list of elements and returns those that are in the set, or without
//! a list all of them. Elements are never removed. [`long_fork`](mod@crate::long_fork) and [`causal_reverse`](mod@crate::causal_reverse)
//! check such histories.

use history::{Operations, Outcome, ValueId};

use crate::CheckError;
use crate::checks::inspection::Inspection;
use crate::checks::writer_index::WriterIndex;
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_input, malformed_output, unknown_function};

/// A completed read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Read<'a> {
    /// Its position.
    pub(crate) at: usize,
    /// The number of its key.
    pub(crate) place: u32,
    /// `None` for all elements.
    pub(crate) asked: Option<&'a [ValueId]>,
    pub(crate) seen: &'a [ValueId],
}

/// All inserts and reads of a history.
#[derive(Debug, Default)]
pub(crate) struct Visibility<'a> {
    pub(crate) inserts: WriterIndex,
    pub(crate) reads: Vec<Read<'a>>,
}

impl<'a> Visibility<'a> {
    pub(crate) fn read(operations: &'a Operations) -> Result<Self, CheckError> {
        let mut visibility = Self::default();
        for at in 0..operations.len() {
            completion(operations, at)?;
            let place = operations.key(at).0;
            match function(operations, at) {
                "insert" => {
                    visibility.inserts.add(operations, place, operations.input(at), at);
                }
                "read" => {
                    let list = |id| operations.values().list(id);
                    let asked = list(operations.input(at));
                    if asked.is_none() && !operations.input(at).is_absent() {
                        return Err(malformed_input(operations, at, "a list of elements"));
                    }
                    if operations.outcome(at) == Outcome::Ok {
                        let is_asked = |seen: &&[ValueId]| asked.is_none_or(|asked| is_part(seen, asked));
                        let seen = list(operations.output(at)).filter(is_asked);
                        let is_empty = asked.is_none() && operations.output(at).is_absent();
                        let seen = seen.or(is_empty.then_some(&[][..]));
                        let seen = seen.ok_or_else(|| malformed_output(operations, at, SEEN))?;
                        visibility.reads.push(Read { at, place, asked, seen });
                    }
                }
                _ => return Err(unknown_function(operations, at, "set of elements", "`insert` and `read`")),
            }
        }
        Ok(visibility)
    }

    /// The first operation that may have inserted an element.
    pub(crate) fn insert_of(&self, place: u32, element: ValueId) -> Option<usize> {
        self.inserts.of(place, element).filter(|writer| !writer.is_failed).map(|writer| writer.at)
    }

    /// Reports elements that were read although no operation can have inserted them.
    pub(crate) fn unexpected(&self, inspection: &mut Inspection<'_>) {
        let (operations, text) = (inspection.operations(), inspection.text);
        for read in &self.reads {
            for element in read.seen {
                let end = text.end(read.at);
                let Some(unwritten) = self.inserts.unwritten(operations, read.place, *element, end) else {
                    continue;
                };
                inspection.report("unexpected", read.at, |text| {
                    let seen = format!("element {} was read", text.show(*element));
                    unwritten.proof(text, read.at, &seen, "inserted")
                });
            }
        }
    }
}

const SEEN: &str = "a list of elements of the input";

/// Whether a list contains all elements of a short one.
fn is_part(part: &[ValueId], whole: &[ValueId]) -> bool {
    part.iter().all(|element| whole.contains(element))
}
