//! The operation that wrote each value, and why a value that was read cannot have been written before.

use history::{Outcome, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Proof, Row};
use crate::text::{Text, quoted_error};

/// The writer of each value, by place, such as a key or a partition.
#[derive(Debug, Default)]
pub(crate) struct WriterIndex {
    /// The position of the first operation that may have written it, or else of one that failed.
    by_value: FxHashMap<(u32, ValueId), usize>,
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
pub(crate) type PerValue = [((u32, ValueId), usize); 2];

impl WriterIndex {
    /// Adds an operation that writes a value. Returns `None` if it is not the first one.
    pub(super) fn add(&mut self, row: &Row, place: u32, value: ValueId) -> Option<()> {
        let Some(known) = self.by_value.insert((place, value), row.at) else { return Some(()) };
        let is_earlier = row.operations.call(known) <= row.operations.call(row.at);
        if row.operations.outcome(known) != Outcome::Fail && (row.outcome == Outcome::Fail || is_earlier) {
            self.by_value.insert((place, value), known);
        }
        None
    }

    pub(super) fn of(&self, place: u32, value: ValueId) -> Option<usize> {
        self.by_value.get(&(place, value)).copied()
    }

    /// The position of the operation that wrote a value, or why the operation at `by` cannot have read it.
    pub(super) fn source(
        &self,
        text: Text,
        place: u32,
        value: ValueId,
        by: usize,
    ) -> Result<usize, Unwritten> {
        match self.of(place, value).ok_or(Unwritten::Never)? {
            at if text.operations.outcome(at) == Outcome::Fail => Err(Unwritten::Failed(at)),
            at if text.begin(at) > text.end(by) => Err(Unwritten::Later(at)),
            at => Ok(at),
        }
    }
}

impl Unwritten {
    /// The proof. `seen`, such as `5 was read`, is what the operation at the position `seen_by` shows; `participle`, such
    /// as `sent`, names the missing operation.
    pub(crate) fn proof(self, text: Text, seen_by: usize, seen: &str, participle: &str) -> Proof {
        let why = self.describe(text, participle);
        let sentence = format!("{seen} by {}, but was {why}", text.who_when(seen_by));
        match self {
            Self::Never => Proof::by(&[seen_by], sentence),
            Self::Failed(at) | Self::Later(at) => Proof::by(&[at, seen_by], sentence),
        }
    }

    /// The reason, as a continuation of `was`.
    pub(crate) fn describe(self, text: Text, participle: &str) -> String {
        let began = |at| format!("{} at {}", text.who(at), text.began(at));
        match self {
            Self::Never => format!("never {participle}"),
            Self::Failed(at) => {
                let error = quoted_error(&text.operations.get(at));
                format!("never {participle}: the attempt of {} failed{error}", began(at))
            }
            Self::Later(at) => format!("{participle} only later, by {}", began(at)),
        }
    }
}
