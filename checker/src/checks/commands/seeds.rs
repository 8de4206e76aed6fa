//! The executions whose seeds a final check has printed. Tests use the seed as the id of what they write.

use history::{Operation, Operations};
use rustc_hash::FxHashSet;

/// A smaller number is more likely a count or a line number. Seeds have 31 bits, so few are that small.
const LEAST_SEED: u64 = 100_000;

/// In the order of their start.
pub(super) fn named_by(check: &Operation, operations: &Operations) -> Vec<Operation> {
    let output = check.error.as_deref().unwrap_or_default();
    let numbers =
        output.split(|letter: char| !letter.is_ascii_digit()).filter_map(|digits| digits.parse().ok());
    let numbers = FxHashSet::<u64>::from_iter(numbers.filter(|number| *number >= LEAST_SEED));

    let is_named = |execution: &Operation| {
        execution.index < check.index
            && execution.input["seed"].as_u64().is_some_and(|seed| numbers.contains(&seed))
    };
    operations.iter().filter(is_named).collect()
}
