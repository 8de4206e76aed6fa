//! Every answer repeats its request, as in Maelstrom's workload `echo`.
//!
//! * `wrong-echo`: `echo` returned something else than its argument.

use history::{History, Outcome};

use crate::checks::inspection::{Inspection, Proof};
use crate::linearizable::completion;
use crate::linearizable::object::{function, unknown_function};
use crate::text::capitalized;
use crate::{Budget, CheckError, Finding};

/// Checks echoes.
///
/// # Errors
/// When an operation is not `echo`.
pub fn echo(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let operations = &history.operations;
    let mut inspection = Inspection::start("echo", history, budget);
    let mut has_answers = false;
    for at in 0..operations.len() {
        completion(operations, at)?;
        if function(operations, at) != "echo" {
            return Err(unknown_function(operations, at, "echo", "`echo`"));
        }
        if operations.outcome(at) != Outcome::Ok {
            continue;
        }
        has_answers = true;
        if operations.output(at) != operations.input(at) {
            inspection.report("wrong-echo", at, |text| {
                let [sent, got] = [operations.input(at), operations.output(at)].map(|value| text.show(value));
                let who = capitalized(&text.who(at));
                Proof::by(&[at], format!("{who} sent {sent} and got {got} back at {}", text.ended(at)))
            });
        }
    }
    Ok(inspection.finish(Ok((!has_answers).then(|| "no request was answered".to_owned()))))
}
