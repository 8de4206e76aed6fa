//! Whether a command has shown that the system works after its faults.

use history::{FaultPhase, Operation, Operations, Outcome, RunEvent};
use workloads::commands::Prefix;
use workloads::commands::end::{NoContact, has_passed_no_test, status, was_late};

use super::executions::{NO_CONTACT_ADVICE, NO_TEST_ADVICE};

/// Sentences with the cause and the fix, unless so many executions of these commands began after the last heal and succeeded.
pub(super) fn missing(
    names: &[String],
    executions: usize,
    operations: &Operations,
    events: &[RunEvent],
) -> Option<String> {
    let heals =
        events.iter().filter(|event| matches!(event, RunEvent::Fault { phase: FaultPhase::Healed, .. }));
    let last_heal = heals.map(RunEvent::time).max().unwrap_or_default();

    // A singleton cannot run again, and the load ends with it.
    let is_last = |one: &Operation| {
        one.is_final && one.call >= last_heal || Prefix::of(&one.f) == Some(Prefix::SingletonDriver)
    };
    let last = operations.iter().filter(|one| names.contains(&one.f) && is_last(one));
    let (succeeded, others): (Vec<_>, Vec<_>) = last.partition(|one| one.outcome == Outcome::Ok);
    if succeeded.len() >= executions {
        return None;
    }

    if let Some(last @ Operation { f, outcome, .. }) = others.last() {
        let status = status(last).unwrap_or("it did not end");
        return Some(match outcome {
            _ if NoContact::of(last).is_some() => {
                format!("After all faults were healed, `{f}` ended with {status}. {NO_CONTACT_ADVICE}")
            }
            _ if has_passed_no_test(last) => {
                format!("After all faults were healed, `{f}` ended with {status}. {NO_TEST_ADVICE}")
            }
            Outcome::Fail => format!("After all faults were healed, `{f}` failed ({status})."),
            _ if was_late(last) => format!(
                "After all faults were healed, `{f}` had no result ({status}). If it needs longer, raise --test-timeout, or `timeout` of the workload."
            ),
            _ => format!("After all faults were healed, `{f}` did not pass ({status})."),
        });
    }

    let name = names.first().map_or("", String::as_str);
    let finally = Prefix::Finally.text();
    Some(match name.strip_prefix(finally) {
        Some(rest) if names.iter().all(|name| name.starts_with(finally)) => format!(
            "`{name}` did not run, because a fault or a time limit had ended another command. So nothing has examined the final state. \
    Rename it to `eventually_{rest}`, which always runs."
        ),
        _ => format!(
            "`{name}` did not run after all faults were healed, so nothing shows that the system has recovered."
        ),
    })
}
