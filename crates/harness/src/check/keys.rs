//! Keeps a file whose keys were not understood from being judged as a single object.

use anyhow::bail;
use checker::{Check, RunOutcome};
use history::import::unexplained_read;
use internal::text::shortened;

use super::input::Input;
use super::{Draft, Reading};
use crate::judge::criterion::{Criterion, Own};

/// The maximum length of a value in a message, in characters.
const SHOWN_CHARACTERS: usize = 60;

/// Rejects a read with an argument, if the check would ignore that, unless an option says that arguments have no keys.
pub(super) fn refuse_arguments(
    input: &Input,
    reading: &Reading,
    criterion: &Criterion,
) -> anyhow::Result<()> {
    let ignores_arguments = match criterion {
        Criterion::Model(..) => true,
        Criterion::Workload(workload) => workload.model().is_some(),
        Criterion::Own(own) => {
            matches!(own, Own::Listed(Check::Broadcast | Check::PnCounter | Check::TotalQueue))
        }
    };
    let has_no_keys = reading.independent == Some(false);
    if !ignores_arguments || has_no_keys || reading.has_program() || input.is_of_run() {
        return Ok(());
    }
    let Some(at) = unexplained_read(&input.history.operations) else { return Ok(()) };

    let read = input.history.operations.get(at);
    let line = input.line_of(read.index, reading).map(|line| format!(":{line}")).unwrap_or_default();
    let [argument, result] =
        [&read.input, &read.output].map(|value| shortened(&value.to_string(), SHOWN_CHARACTERS));
    bail!(
        "{}{line}: this `{}` has the argument `{argument}` and the result `{result}`, but `{}` knows no argument for it; record \
         the key of every operation in the field `key`, and invoke reads without a value",
        input.readers[0].place().0.display(),
        read.f,
        criterion.name()
    )
}

/// A field that may be the key of the operations, unless an option says that they have none.
pub(super) fn possible_key(input: &Input, reading: &Reading) -> Option<String> {
    let is_open = reading.independent.is_none() && !reading.has_program();
    input.readers.iter().filter(|_| is_open).find_map(|reader| reader.doubts().possible_key.clone())
}

pub(super) fn remark_on_both_readings(field: &str) -> String {
    let field = shortened(field, SHOWN_CHARACTERS);
    format!("the field `{field}` was taken for the key; the history also has a violation without keys")
}

/// Neither a violation nor its absence says anything if several objects were taken for one.
pub(super) fn qualify(checked: &mut Draft, field: &str) {
    if checked.verdict.outcome != RunOutcome::Unknown {
        let reason = format!(
            "the operations have no key, but their field `{}` looks like one; if it is, name it `key`, and otherwise add \
             --independent=false.",
            shortened(field, SHOWN_CHARACTERS)
        );
        checked.verdict.withdraw(reason, "it is unclear whether the operations have keys");
    }
}
