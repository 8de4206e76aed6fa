//! Sets of elements with blind inserts, and reads of selected elements. Each key has a set of its own.
//!
//! `insert` takes an element; `read` takes a list of elements and returns those that are in the set, or without
//! a list all of them. Elements are never removed. [`long_fork`](mod@crate::long_fork) and [`causal_reverse`](mod@crate::causal_reverse)
//! check such histories.

use history::{Operations, Outcome, ValueId};

use crate::CheckError;
use crate::checks::inspection::{Inspection, Row};
use crate::checks::writer_index::WriterIndex;
use crate::text::Text;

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
            let row = Row::read(operations, at)?;
            match row.function() {
                "insert" => _ = visibility.inserts.add(&row, row.key().0, row.input),
                "read" => visibility.add_read(&row)?,
                _ => return Err(row.unknown("set of elements", "`insert` and `read`")),
            }
        }
        Ok(visibility)
    }

    fn add_read(&mut self, row: &Row<'a>) -> Result<(), CheckError> {
        let (asked, mut seen) = (row.values.list(row.input), row.values.list(row.output));
        if !row.input.is_absent() {
            let asked = row.takes(asked, "a list of elements")?;
            seen = seen.filter(|seen| seen.iter().all(|element| asked.contains(element)));
        } else if row.output.is_absent() {
            seen = Some(&[]);
        }
        if row.is_ok {
            let seen = row.observes(seen, "a list of elements of the input")?;
            self.reads.push(Read { at: row.at, place: row.key().0, asked, seen });
        }
        Ok(())
    }

    /// The first operation that may have inserted an element.
    pub(crate) fn insert_of(&self, text: Text, place: u32, element: ValueId) -> Option<usize> {
        self.inserts.of(place, element).filter(|at| text.operations.outcome(*at) != Outcome::Fail)
    }

    /// Reports elements that were read although no operation can have inserted them.
    pub(crate) fn unexpected(&self, inspection: &mut Inspection) {
        for &Read { at, place, seen, .. } in &self.reads {
            for element in seen {
                let Err(unwritten) = self.inserts.source(inspection.text, place, *element, at) else {
                    continue;
                };
                inspection.report("unexpected", at, |text| {
                    let seen = format!("element {} was read", text.show(*element));
                    unwritten.proof(text, at, &seen, "inserted")
                });
            }
        }
    }
}
