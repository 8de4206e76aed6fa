//! What the verdict on a run of commands says beside its check: who judged, and what was left open.

use std::collections::HashSet;

use history::{FaultPhase, Nanos, Note, Operations, Outcome, RunEvent, Topic};
use internal::text::{count, shortened};
use judge::origin::meets_outage;
use workloads::commands::Commands;
use workloads::commands::end::{NoContact, has_passed_no_test};

use super::requirements::executions::under_faults;

/// The longest list of commands in a remark.
const LIST_CHARS: usize = 400;

/// The sentences with which a valid verdict begins, in place of a number of operations. Like all its figures, they leave
/// out the executions that met shakedown's own `outage`.
pub(super) fn worth(operations: &Operations, events: &[RunEvent], outage: Option<(Nanos, Nanos)>) -> String {
    let mut met = under_faults(operations, events);
    met.retain(|one| !meets_outage(one, outage));

    let passed = met.iter().filter(|one| one.outcome == Outcome::Ok).count();
    let successes = || operations.iter().filter(|one| one.outcome == Outcome::Ok);
    let all_passed = successes().filter(|one| !meets_outage(one, outage)).count();
    let executions = match (met.len(), all_passed - passed) {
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

/// The notes of a valid verdict. Executions that met shakedown's own `outage` could not pass, so they are not counted.
pub(super) fn notes(
    commands: &Commands,
    operations: &Operations,
    outage: Option<(Nanos, Nanos)>,
) -> Vec<Note> {
    if commands.only_waits {
        let text =
            "The services made the load. Only their assertions, exits, logs and health checks were judged.";
        return vec![Topic::Remark.note(text)];
    }

    let mut notes = Vec::new();
    let mut silent = 0;
    let mut skipped = 0;
    let mut unknown = 0;
    for execution in operations.iter() {
        if NoContact::of(&execution).is_some() {
            silent += 1;
        } else if has_passed_no_test(&execution) {
            skipped += 1;
        } else if execution.outcome == Outcome::Info && !meets_outage(&execution, outage) {
            unknown += 1;
        }
    }

    if silent > 0 {
        let executions = count(silent, "execution");
        let text = format!("{executions} ended with status 0 without reaching a node, which is no evidence.");
        notes.push(Topic::Gap.note(text));
    }
    if skipped > 0 {
        let executions = count(skipped, "execution");
        notes.push(
            Topic::Gap.note(format!("In {executions}, no test passed or failed, which is no evidence.")),
        );
    }
    if unknown > 0 {
        let why = if commands.expects_faults { "could not tell" } else { "failed around a fault" };
        let executions = count(unknown, "execution");
        notes.push(Topic::Limit.note(format!("{executions} {why} or did not finish, and judged nothing.")));
    }

    let passed = (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok);
    let succeeded: HashSet<_> = passed.map(|at| operations.function(at)).collect();
    let mut untested = commands.functions();
    untested
        .retain(|name| operations.names().find(name).is_none_or(|function| !succeeded.contains(&function)));
    if !untested.is_empty() {
        let names = shortened(&untested.join("`, `"), LIST_CHARS);
        notes.push(Topic::Gap.note(format!("Never passed in this run, and not tested: `{names}`.")));
    }
    notes
}
