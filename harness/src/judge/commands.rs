//! What the verdict on a run of commands says beside its check: who judged, and what was left open.

use std::collections::HashSet;

use history::{FaultPhase, Operations, Outcome, RunEvent};
use internal::text::{count, shortened};
use workloads::commands::Commands;
use workloads::commands::end::{NoContact, has_passed_no_test};

use super::requirements::executions::under_faults;

/// The longest list of commands in a remark.
const LIST_CHARS: usize = 400;

/// The sentences with which a valid verdict begins, in place of a number of operations.
pub(super) fn worth(operations: &Operations, events: &[RunEvent]) -> String {
    let met = under_faults(operations, events);
    let passed = met.iter().filter(|one| one.outcome == Outcome::Ok).count();
    let successes = || operations.iter().filter(|one| one.outcome == Outcome::Ok);
    let executions = match (met.len(), successes().count() - passed) {
        (0, others) => format!("{} passed", count(others, "execution")),
        (met, others) => format!(
            "{} met a fault, and {passed} of those passed; {} passed",
            count(met, "execution"),
            count(others, "other")
        ),
    };

    match successes().find(|one| checker::commands::is_final_check(&one.f)) {
        Some(check) => format!("{executions}. The final check `{}` passed.", check.f),
        None => format!(
            "{executions}. No final check ran, so only the test itself can have examined earlier data."
        ),
    }
}

/// Those of the faults that shakedown chose which had no turn. Each waits for an execution, and a slow test has few.
pub(super) fn unapplied(chosen: &[String], events: &[RunEvent]) -> Vec<String> {
    let injected: HashSet<&String> = events
        .iter()
        .filter_map(|event| match event {
            RunEvent::Fault { kind, phase: FaultPhase::Injected, .. } => Some(kind),
            _ => None,
        })
        .collect();
    chosen.iter().filter(|kind| !injected.contains(kind)).cloned().collect()
}

/// The remarks of a valid verdict.
pub(super) fn remarks(commands: &Commands, operations: &Operations) -> Vec<String> {
    if commands.only_waits {
        return vec![
            "The services made the load. Only their assertions, exits, logs and health checks were judged."
                .to_owned(),
        ];
    }

    let mut remarks = Vec::new();
    let with_outcome = |outcome| (0..operations.len()).filter(move |at| operations.outcome(*at) == outcome);

    let silent = operations.iter().filter(|one| NoContact::of(one).is_some()).count();
    if silent > 0 {
        remarks.push(format!(
            "{} ended with status 0 without reaching a node, which is no evidence.",
            count(silent, "execution")
        ));
    }

    let skipped = operations.iter().filter(has_passed_no_test).count();
    if skipped > 0 {
        remarks.push(format!(
            "In {}, no test passed or failed, which is no evidence.",
            count(skipped, "execution")
        ));
    }

    if let unknown @ 1.. = with_outcome(Outcome::Info).count() - silent - skipped {
        let why = if commands.expects_faults { "could not tell" } else { "failed around a fault" };
        let executions = count(unknown, "execution");
        remarks.push(format!("{executions} {why} or did not finish, and judged nothing."));
    }

    let succeeded: HashSet<_> = with_outcome(Outcome::Ok).map(|at| operations.function(at)).collect();
    let mut untested = commands.functions();
    untested
        .retain(|name| operations.names().find(name).is_none_or(|function| !succeeded.contains(&function)));
    if !untested.is_empty() {
        let names = shortened(&untested.join("`, `"), LIST_CHARS);
        remarks.push(format!("Never passed in this run, and not tested: `{names}`."));
    }
    remarks
}
