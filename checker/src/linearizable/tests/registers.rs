//! Simulated registers with different operations.

use history::{Nanos, Operation, Outcome};
use proptest::prelude::*;
use serde_json::Value;

use crate::rows::Rows;
use crate::simulation::{self, Draw, Random, Step, corrupted, corruption, script};
use crate::{Budget, Finding, Spec, linearizable};

/// The operations on a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mix {
    /// Reads and writes of unique values.
    Unique,
    /// Reads and writes of unique values, and deletions.
    Deletes,
    /// Reads and writes of few values.
    Repeated,
    /// Reads, writes and compare-and-sets of few values.
    Cas,
    /// Reads, writes and compare-and-sets of unique values.
    UniqueCas,
}

impl Mix {
    fn adjusted(self, (function, first, second): Draw) -> Draw {
        let (read_or_write, any) = (function % 2 * 2, [0, 2, 3][usize::from(function % 3)]);
        match self {
            Self::Unique | Self::Deletes => (read_or_write, first, 0),
            Self::Repeated => (read_or_write, first, second | 4),
            Self::Cas => (any, first, second | 4),
            Self::UniqueCas => (any, first, second & !4 | 8),
        }
    }
}

pub(super) fn mix() -> impl Strategy<Value = Mix> {
    proptest::sample::select(vec![Mix::Unique, Mix::Deletes, Mix::Repeated, Mix::Cas, Mix::UniqueCas])
}

/// Runs the steps of a small history.
pub(super) fn play(mix: Mix, steps: &[Step]) -> Rows {
    let adjusted = |step: &Step| Step { draw: mix.adjusted(step.draw), ..*step };
    let mut history = simulation::play(Spec::Register, steps.iter().map(adjusted), false);
    if mix == Mix::Deletes {
        history.operations.iter_mut().for_each(with_deletions);
    }
    history
}

/// Small histories of up to so many steps, most of them with a false result.
pub(super) fn small(steps: usize) -> impl Strategy<Value = (Mix, Rows)> {
    let drawn = (mix(), script(steps), corruption(0.7));
    drawn.prop_map(|(mix, script, corruption)| (mix, corrupted(play(mix, &script), corruption)))
}

pub(super) fn check(history: &Rows) -> Finding {
    linearizable(Spec::Register, &history.history(), &Budget::default()).unwrap()
}

/// Takes every third value for the absent one, so that its write is a deletion.
fn with_deletions(operation: &mut Operation) {
    let is_absent = |value: &Value| value.as_u64().is_some_and(|value| value.is_multiple_of(3));
    if is_absent(&operation.input) {
        operation.f = "delete".to_owned();
        operation.input = Value::Null;
    }
    if is_absent(&operation.output) {
        operation.output = Value::Null;
    }
}

/// A valid history of one key after `steps` steps. About one operation in `abandoned_one_in` is abandoned.
pub(super) fn long(mix: Mix, clients: usize, steps: usize, abandoned_one_in: u64, seed: u64) -> Rows {
    let adjusted = |draw| mix.adjusted(draw);
    simulation::long(Spec::Register, (clients, steps), abandoned_one_in, &mut Random::new(seed), adjusted)
}

/// Makes a read at about `place` (0 to 1) of a history of unique values return an overwritten value.
pub(super) fn stale_read(mut history: Rows, place: f64) -> Rows {
    let operations = &history.operations;
    let from = (operations.len() as f64 * place) as usize;
    let reads = (from..operations.len()).filter(|at| operations[*at].f == "read");
    let stale = reads.filter(|at| operations[*at].outcome == Outcome::Ok).find_map(|read| {
        let newer = last_write_before(operations, operations[read].call)?;
        let older = last_write_before(operations, newer.call)?;
        Some((read, older.input.clone()))
    });
    let (read, value) = stale.expect("a suitable read");
    history.operations[read].output = value;
    history
}

fn last_write_before(operations: &[Operation], moment: Nanos) -> Option<&Operation> {
    let writes = operations.iter().filter(|operation| operation.f == "write");
    writes
        .filter(|write| write.effective_end().is_some_and(|end| end < moment))
        .max_by_key(|write| write.call)
}
