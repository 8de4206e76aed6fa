//! The operation that wrote each value, and why a value that was read cannot have been written before.

use history::{Nanos, Operations, Outcome, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::Proof;
use crate::text::Text;

/// The writer of each value, by place, such as a key or a partition.
#[derive(Debug, Default)]
pub(crate) struct WriterIndex {
    by_value: FxHashMap<(u32, ValueId), Writer>,
}

/// The first operation that may have written a value, or else one that failed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Writer {
    /// The position of the operation.
    pub(crate) at: usize,
    pub(crate) is_failed: bool,
}

/// Why a value cannot have been read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unwritten {
    /// No operation wrote it.
    Never,
    /// The operation that wrote it failed.
    Failed(usize),
    /// The operation that wrote it was invoked later.
    Later(usize),
}

/// As large as the memory for one value.
pub(crate) type PerValue = [((u32, ValueId), Writer); 2];

impl WriterIndex {
    /// Adds an operation that writes a value. Returns whether it is the first one.
    pub(crate) fn add(&mut self, operations: &Operations, place: u32, value: ValueId, at: usize) -> bool {
        let writer = Writer { at, is_failed: operations.outcome(at) == Outcome::Fail };
        let known = self.by_value.insert((place, value), writer);
        let Some(known) = known else { return true };
        let is_earlier = operations.call(known.at) <= operations.call(at);
        if !known.is_failed && (writer.is_failed || is_earlier) {
            self.by_value.insert((place, value), known);
        }
        false
    }

    pub(crate) fn of(&self, place: u32, value: ValueId) -> Option<Writer> {
        self.by_value.get(&(place, value)).copied()
    }

    /// The position of the operation that wrote a value, or why the value cannot have been read at the time `seen`.
    pub(crate) fn source(
        &self,
        operations: &Operations,
        place: u32,
        value: ValueId,
        seen: Nanos,
    ) -> Result<usize, Unwritten> {
        match self.of(place, value) {
            None => Err(Unwritten::Never),
            Some(Writer { at, is_failed: true }) => Err(Unwritten::Failed(at)),
            Some(Writer { at, .. }) if operations.call(at) > seen => Err(Unwritten::Later(at)),
            Some(Writer { at, .. }) => Ok(at),
        }
    }

    /// Why a value cannot have been read at the time `seen`, if so.
    pub(crate) fn unwritten(
        &self,
        operations: &Operations,
        place: u32,
        value: ValueId,
        seen: Nanos,
    ) -> Option<Unwritten> {
        self.source(operations, place, value, seen).err()
    }
}

impl Unwritten {
    /// The proof. `seen`, such as `5 was read`, is what the operation at the position `seen_by` shows; `participle`, such
    /// as `sent`, names the missing operation.
    pub(crate) fn proof(self, text: Text<'_>, seen_by: usize, seen: &str, participle: &str) -> Proof {
        let (who, end) = (text.who(seen_by), text.ended(seen_by));
        let sentence = format!("{seen} by {who} at {end}, but was {}", self.describe(text, participle));
        match self {
            Self::Never => Proof::by(&[seen_by], sentence),
            Self::Failed(at) | Self::Later(at) => Proof::by(&[at, seen_by], sentence),
        }
    }

    /// The reason, as a continuation of `was`.
    pub(crate) fn describe(self, text: Text<'_>, participle: &str) -> String {
        match self {
            Self::Never => format!("never {participle}"),
            Self::Failed(at) => {
                let (who, begin) = (text.who(at), text.began(at));
                format!("never {participle}: the attempt of {who} at {begin} failed")
            }
            Self::Later(at) => {
                let (who, begin) = (text.who(at), text.began(at));
                format!("{participle} only later, by {who} at {begin}")
            }
        }
    }
}
