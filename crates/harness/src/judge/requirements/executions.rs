//! Whether the executions of a load have met its faults, and have ended.

use checker::commands::first_failure;
use history::{FaultPhase, Operation, Operations, RunEvent};
use workloads::commands::Prefix;
use workloads::commands::end::{NoContact, has_passed_no_test, silent_connection, status, was_late};
use workloads::commands::results::quoted;

use crate::store::fault_name;

pub(super) const NO_CONTACT_ADVICE: &str = "The test runner may have taken its result from a cache (`go test` needs `-count=1`, \
    Gradle `--rerun-tasks`, Bazel `--nocache_test_results`), or skipped its tests.";

pub(super) const NO_TEST_ADVICE: &str =
    "See in the output why the test runner has skipped its tests, or found none.";

/// Those that have used the nodes, or tried to, during a fault with an effect. A check beside the drivers makes no load.
pub(in crate::judge) fn under_faults(operations: &Operations, events: &[RunEvent]) -> Vec<Operation> {
    let has_drivers = operations.iter().any(|one| Prefix::of(&one.f).is_some_and(Prefix::is_driver));

    let mut met = checker::commands::under_faults(operations, events);
    met.retain(|one| NoContact::of(one) != Some(NoContact::Untried) && !has_passed_no_test(one));
    met.retain(|one| !has_drivers || Prefix::of(&one.f) != Some(Prefix::Anytime));
    met
}

/// Sentences with the cause and the fix, if there is no such execution.
pub(super) fn none_under_faults(operations: &Operations, events: &[RunEvent]) -> Option<String> {
    if !under_faults(operations, events).is_empty() {
        return None;
    }

    if let skipped @ 1.. = operations.iter().filter(has_passed_no_test).count() {
        return Some(format!(
            "In {skipped} of {} executions no test passed, and no other met a fault. {NO_TEST_ADVICE}",
            operations.len()
        ));
    }

    Some(match operations.iter().filter(|one| NoContact::of(one).is_some()).count() {
        0 if let Some((name, why)) = unfinished_scenario(events) => format!(
            "`{name}` counts only when its steps are done, and it stopped at {why}. Leave --time-limit out or raise it."
        ),
        0 => "The commands met no fault with an effect. Leave --time-limit out or raise it, or use other faults.".to_owned(),
        silent => format!(
            "{silent} of {} executions passed without connecting to any node, and no other met a fault. {NO_CONTACT_ADVICE}",
            operations.len()
        ),
    })
}

/// The name of the last scenario that had begun and was not finished, and the step with its reason.
fn unfinished_scenario(events: &[RunEvent]) -> Option<(&str, &str)> {
    events.iter().rev().find_map(|event| match event {
        RunEvent::Fault { kind, phase: FaultPhase::Skipped, nodes, detail, .. }
            if fault_name::kind(kind) == "scenario" && !nodes.is_empty() =>
        {
            Some((kind.as_str(), detail.as_str()))
        }
        _ => None,
    })
}

/// The same about the first execution that has used up its time.
pub(super) fn first_hang(operations: &Operations) -> Option<String> {
    let late = operations.iter().find(was_late)?;
    let Operation { f, call, .. } = &late;

    if let Some((status, connection)) = silent_connection(&late) {
        return Some(format!(
            "`{f}` hangs on {connection}, so its client lacks a timeout for replies (started at {call}, {status} without a fault). A fault has \
             left that connection without a reply, as a server does that hangs. TCP still acknowledges everything, so keepalives \
             and TCP_USER_TIMEOUT do not end the wait, and are not tested. If the client has a longer timeout, raise \
             --test-timeout, or `timeout` of the workload."
        ));
    }

    let output = late.error.as_deref()?.split_once('\n').unwrap_or_default().1;
    let advice = match first_failure(output) {
        Some(failure) => format!(
            "A test had failed before: {}. That may have left a connection open, which keeps the runner alive. Close it in a \
             cleanup, or let the runner exit (`node --test --test-force-exit`, `jest --forceExit`, `mocha --exit`).",
            quoted(&failure)
        ),
        None => "It may hang after a broken connection. If it needs longer, raise --test-timeout, or `timeout` of the workload.".to_owned(),
    };
    Some(format!(
        "`{f}` had no result although no fault was active (started at {call}, {}). {advice}",
        status(&late)?
    ))
}
