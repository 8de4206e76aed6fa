//! Applies `--clock-error`, which needs the unit of the times.
//!
//! If milliseconds are read as nanoseconds, an error of 5 ms makes all operations concurrent, and almost
//! every history valid.

use history::timeline::Unit;
use history::{Nanos, Operations};

/// A typical request to another machine takes longer than this.
const SHORTEST_REQUEST: Nanos = Nanos(10_000);

pub(super) const UNKNOWN_UNIT: &str = "--clock-error needs the unit of the times, and as nanoseconds they are \
    too short for requests between machines; record nanoseconds, or name the unit in the columns of a table, \
    as in `start_ms`.";

/// Extends every operation by the error. Returns `false` if the times seem to have an unknown, longer unit.
/// A violation is then still one, but `valid` means nothing.
pub(super) fn widen(operations: &mut Operations, error: Nanos) -> bool {
    let is_too_short = typical_duration(operations).is_some_and(|duration| duration < SHORTEST_REQUEST);

    // A smaller error is on the scale of the times, whatever their unit is.
    let is_known = !is_too_short || error < SHORTEST_REQUEST || convert_wall_clock(operations);
    operations.widen(error);
    is_known
}

/// Converts times since 1970 to nanoseconds; `false` if they have another origin.
fn convert_wall_clock(operations: &mut Operations) -> bool {
    let first = operations.call(0).0;
    if let Some(unit) = Unit::since_1970(first) {
        operations.scale(unit.nanos());
        return true;
    }
    Unit::since_1970(first / Unit::Seconds.nanos()) == Some(Unit::Seconds)
}

/// The median of the durations that the clock could measure, or else of the pauses between invocations.
fn typical_duration(operations: &Operations) -> Option<Nanos> {
    let call = |at| operations.call(at).0;
    let durations = (0..operations.len()).filter_map(|at| Some(operations.ret(at)?.0.abs_diff(call(at))));
    let pauses = (1..operations.len()).map(|at| call(at).abs_diff(call(at - 1)));

    positive_median(durations).or_else(|| positive_median(pauses)).map(Nanos)
}

fn positive_median(numbers: impl Iterator<Item = u64>) -> Option<u64> {
    let mut numbers: Vec<u64> = numbers.filter(|number| *number > 0).collect();
    numbers.sort_unstable();
    numbers.get(numbers.len() / 2).copied()
}
