//! What the verdict on a run of commands says beside its check: who judged, and what was left open.

use std::collections::HashSet;

use history::{Operations, Outcome};
use internal::text::{count, shortened};
use workloads::commands::Commands;

/// The longest list of commands in a remark.
const LIST_CHARS: usize = 400;

/// The remarks of a valid verdict.
pub(super) fn remarks(commands: &Commands, operations: &Operations) -> Vec<String> {
    if commands.only_waits {
        return vec![
            "The services made the load. Only their assertions, exits, logs and health checks were judged."
                .to_owned(),
        ];
    }

    let mut remarks = vec!["The commands judged the system; no consistency level was checked.".to_owned()];
    let with_outcome = |outcome| (0..operations.len()).filter(move |at| operations.outcome(*at) == outcome);

    if let unknown @ 1.. = with_outcome(Outcome::Info).count() {
        let why = if commands.expects_faults { "could not tell" } else { "failed around a fault" };
        let executions = count(unknown, "execution");
        remarks.push(format!("{executions} {why} or did not finish, and judged nothing."));
    }

    if !(0..operations.len()).any(|at| operations.is_final(at)) {
        remarks.push("No command ran after the faults, so nothing has examined the final state.".to_owned());
    }

    let succeeded: HashSet<_> = with_outcome(Outcome::Ok).map(|at| operations.function(at)).collect();
    let mut untested = commands.functions();
    untested
        .retain(|name| operations.names().find(name).is_none_or(|function| !succeeded.contains(&function)));
    if !untested.is_empty() {
        let names = shortened(&untested.join("`, `"), LIST_CHARS);
        remarks.push(format!("Never ended with status 0 in this run, and not tested: `{names}`."));
    }
    remarks
}
