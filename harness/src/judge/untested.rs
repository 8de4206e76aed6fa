//! What a run has not tested, as far as its history and its record show it.

use std::collections::HashMap;

use checker::{Claim, RunOutcome, Verdict};
use history::{Caveat, FaultPhase, Operations, Outcome, RunEvent, RunPhase};
use workloads::{Run, Workload, evidence};

use crate::store::Evidence;

/// The gaps of one run.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// Those that prevent `valid`.
    pub(super) caveats: Vec<Caveat>,
    remarks: Vec<String>,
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

    /// Adds the remarks to a `valid` verdict. They would distract from the cause of any other.
    pub(super) fn qualify(&self, mut verdict: Verdict, caveats: &[Caveat]) -> Verdict {
        if verdict.outcome != RunOutcome::Valid {
            return verdict;
        }

        // The coverage does not require a fault whose event may never come.
        let is_named =
            |kind: &str| caveats.iter().filter_map(Caveat::missing_fault).any(|one| one.fault == kind);
        for tally in verdict.faults.iter().filter(|tally| tally.effective == 0 && !is_named(&tally.kind)) {
            verdict.reason +=
                &format!(" `{}` never took effect at its event, and was not tested.", tally.kind);
        }
        self.remarks.iter().for_each(|remark| verdict.reason += &format!(" {remark}"));
        verdict
    }
}

/// Whether it is not the system's fault that the final reads are missing or incomplete.
pub(super) fn lacks_final_state(caveats: &[Caveat], events: &[RunEvent]) -> bool {
    if caveats.contains(&Caveat::FinalReadsInconclusive) {
        return true;
    }
    if RunPhase::FinalReads.began(events).is_none() {
        return events.iter().any(|event| matches!(event, RunEvent::Interrupted { .. }));
    }

    // A run that was killed during them could not record its caveats.
    let comes_later =
        |event: &RunEvent| matches!(event, RunEvent::Replica { .. } | RunEvent::LogsSearched { .. });
    RunPhase::End.began(events).is_none() && !events.iter().any(comes_later)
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
