//! The events of formats whose records are complete operations or transactions. Their files are read as a whole, because the lines
//! do not have the order of the events.

use super::WHOLE_OPERATIONS_LIMIT;
use crate::Event;
use crate::stop::Stop;

/// The position of an operation: the index of the file, and the line.
pub(super) type Origin = (usize, u64);

/// The operations of one or several files.
pub(super) struct CompleteOperations {
    /// The events in order, without indices.
    pub(super) events: Box<dyn Iterator<Item = (Origin, Event)>>,
    /// The number of records that are not operations of the model.
    pub(super) skipped: u64,
}

/// Rejects a file that has too many operations up to a line.
pub(super) fn check_number(operations: usize, line: u64) -> Result<(), Stop> {
    let error = || Stop::Invalid(line, format!("more than {WHOLE_OPERATIONS_LIMIT} operations"));
    (operations <= WHOLE_OPERATIONS_LIMIT).then_some(()).ok_or_else(error)
}

/// Rejects a truncated file of operations.
pub(super) fn incomplete(stop: Stop) -> Stop {
    stop.needing_all("other clients may have observed the missing operations")
}
