//! Every answer repeats its request, as in Maelstrom's workload `echo`.
//!
//! * `wrong-echo`: `echo` returned something else than its argument.

use history::History;

use crate::checks::inspection::{Inspection, Proof, Row, doubt_if};
use crate::{Budget, CheckError, Finding};

/// Checks echoes.
///
/// # Errors
/// When an operation is not `echo`.
pub fn echo(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let (mut inspection, mut has_answers) = (Inspection::start("echo", history, budget), false);
    for at in 0..history.operations.len() {
        let row = Row::read(&history.operations, at)?;
        if row.function() != "echo" {
            return Err(row.unknown("echo", "`echo`"));
        }
        has_answers |= row.is_ok;
        if row.is_ok && row.output != row.input {
            inspection.report("wrong-echo", at, |text| {
                let (who, sent, got) = (text.who(at), text.show(row.input), text.show(row.output));
                Proof::by(&[at], format!("{who} sent {sent} and got {got} back at {}", text.ended(at)))
            });
        }
    }
    Ok(inspection.finish(doubt_if(!has_answers, "no request was answered")))
}
