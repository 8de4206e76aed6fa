//! What a run has not tested, as far as its history and its record show it.

use std::collections::{BTreeMap, HashMap};

use checker::Claim;
use history::{Caveat, FaultPhase, NameId, Operations, Outcome, RunEvent, RunPhase};
use workloads::{Run, Workload, evidence};

use super::FinalState;
use crate::store::Evidence;

/// The gaps of one run.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// Those that prevent `valid`.
    pub(super) caveats: Vec<Caveat>,
    /// For a `valid` verdict.
    pub(super) remarks: Vec<String>,
}

impl Gaps {
    pub(super) fn find(
        Evidence { unsent }: &Evidence,
        workload: &dyn Workload,
        Run { history, events, .. }: &Run<'_>,
        claim: Option<Claim>,
    ) -> Self {
        let mut gaps = Self::default();
        if matches!(claim.or(workload.claim()), Some(Claim::Sessions | Claim::Session(_))) {
            gaps.caveats.extend(short_sessions(&history.operations, events));
        }
        for caveat in evidence::missing(workload, &history.operations) {
            match caveat {
                Caveat::Remark { detail } => gaps.remarks.push(detail),
                required => gaps.caveats.push(required),
            }
        }

        if !unsent.is_empty() {
            gaps.remarks
                .push(format!("Not offered by the client, and not tested: `{}`.", unsent.join("`, `")));
        }
        gaps
    }
}

/// Whether the final reads of a run have ended. They have not if it was killed or is still going on, whatever else it has recorded.
pub(super) fn final_state(caveats: &[Caveat], events: &[RunEvent]) -> FinalState {
    let comes_later =
        |event: &RunEvent| matches!(event, RunEvent::Replica { .. } | RunEvent::LogsSearched { .. });
    let have_begun = RunPhase::FinalReads.began(events).is_some();
    let have_ended = RunPhase::End.began(events).is_some() || events.iter().any(comes_later);

    if have_begun && have_ended && !caveats.contains(&Caveat::FinalReadsInconclusive) {
        FinalState::Complete
    } else {
        FinalState::Incomplete
    }
}

/// Names the functions of a history without a run that were tried often, and always in vain.
pub(crate) fn never_succeeded(operations: &Operations) -> Option<String> {
    /// A few attempts can all fail by chance.
    const LEAST_ATTEMPTS: usize = 10;

    let mut failures = BTreeMap::new();
    for at in 0..operations.len() {
        let attempts = failures.entry(operations.function(at).0).or_insert(Some(0));
        *attempts = attempts.filter(|_| operations.outcome(at) != Outcome::Ok).map(|attempts| attempts + 1);
    }

    let named = |(function, attempts): (u32, Option<usize>)| {
        // `crash` of `log` replaces a client, and never ends `ok`.
        let name = operations.names().get(NameId(function)).filter(|name| *name != "crash")?;
        Some(format!("`{name}` in {} attempts", attempts.filter(|attempts| *attempts >= LEAST_ATTEMPTS)?))
    };
    let names = Vec::from_iter(failures.into_iter().filter_map(named));
    (!names.is_empty()).then(|| format!("Never successful: {}.", names.join(", ")))
}

/// Session guarantees compare only the operations of one process, and a process ends at an unknown outcome. If none was
/// served both before and after a fault, the faults could not show a violation.
fn short_sessions(operations: &Operations, events: &[RunEvent]) -> Option<Caveat> {
    let mut sessions = HashMap::new();
    for operation in operations.iter().filter(|one| one.outcome == Outcome::Ok) {
        sessions.entry(operation.process).or_insert(operation.call..operation.call).end = operation.call;
    }

    let mut injected = HashMap::new();
    for event in events {
        match event {
            RunEvent::Fault { fault, time, phase: FaultPhase::Injected, .. } => {
                _ = injected.insert(fault, time)
            }
            RunEvent::Fault { fault, time, phase: FaultPhase::Healed, .. } => {
                let Some(start) = injected.get(fault) else { continue };
                if sessions.values().any(|session| session.contains(start) && session.contains(time)) {
                    return None;
                }
            }
            _ => {}
        }
    }

    let detail = "No session was served both before and after a fault, so the session guarantees were not tested \
                  under faults. Use `--workload sessions` with at least 3 clients, or a longer --time-limit.";
    (!injected.is_empty()).then(|| Caveat::Untested { detail: detail.to_owned() })
}

#[cfg(test)]
mod tests {
    use history::{Nanos, Operation, Process};
    use serde_json::json;

    use super::*;

    #[test]
    fn some_session_must_outlive_a_fault() {
        let step =
            |phase, time| json!({"event": "fault", "time": time, "fault": 0, "kind": "kill", "phase": phase});
        let kill: Vec<RunEvent> =
            serde_json::from_value(json!([step("injected", 10), step("healed", 20)])).unwrap();
        let served = |process, time| Operation {
            index: time,
            process: Process(process),
            call: Nanos(time),
            outcome: Outcome::Ok,
            ..Operation::default()
        };

        let one_session = [served(0, 5), served(0, 25)].into_iter().collect();
        assert_eq!(short_sessions(&one_session, &kill), None);

        let two_sessions = [served(0, 5), served(0, 15), served(1, 16), served(1, 25)].into_iter().collect();
        assert!(short_sessions(&two_sessions, &kill).is_some());
        assert_eq!(short_sessions(&two_sessions, &[]), None);
    }
}
