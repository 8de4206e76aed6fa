//! Operations as checks read them: one after another, with errors that name the operation.

use history::{NameId, Operations, Outcome, ValueId, Values};

use crate::CheckError;
use crate::linearizable::{completion, object};

/// An operation whose times are valid.
pub(super) struct Row<'a> {
    pub operations: &'a Operations,
    pub values: &'a Values,
    /// Its position.
    pub at: usize,
    pub function: &'a str,
    pub key: NameId,
    pub input: ValueId,
    pub output: ValueId,
    pub outcome: Outcome,
    pub is_ok: bool,
}

impl<'a> Row<'a> {
    #[inline]
    pub(super) fn read(operations: &'a Operations, at: usize) -> Result<Self, CheckError> {
        let is_ok = completion(operations, at)?.is_some();
        let (function, key) = (object::function(operations, at), operations.key(at));
        let (input, output, outcome) = (operations.input(at), operations.output(at), operations.outcome(at));
        Ok(Self { operations, values: operations.values(), at, function, key, input, output, outcome, is_ok })
    }

    /// What was parsed of the input, or an error with the expected shape.
    pub(super) fn takes<T>(&self, parsed: Option<T>, expected: &'static str) -> Result<T, CheckError> {
        parsed.ok_or_else(|| object::malformed_input(self.operations, self.at, expected))
    }

    /// The same for the output.
    pub(super) fn observes<T>(&self, parsed: Option<T>, expected: &'static str) -> Result<T, CheckError> {
        parsed.ok_or_else(|| object::malformed_output(self.operations, self.at, expected))
    }

    /// The error for a function that an object does not have.
    pub(super) fn unknown(&self, object: &'static str, known: &'static str) -> CheckError {
        object::unknown_function(self.operations, self.at, object, known)
    }

    /// The elements of a list, if it has exactly so many.
    pub(super) fn tuple<const N: usize>(&self, list: ValueId) -> Option<[ValueId; N]> {
        self.values.list(list)?.try_into().ok()
    }

    /// An integer, or `Some(None)` for `null`.
    pub(super) fn integer_or_null(&self, value: ValueId) -> Option<Option<i64>> {
        if value.is_absent() { Some(None) } else { self.values.integer(value).map(Some) }
    }
}
