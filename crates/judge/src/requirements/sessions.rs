//! Whether the faults of a run could have shown a violation of session guarantees.

use std::collections::HashMap;

use history::{FaultPhase, Operations, Outcome, RunEvent};

/// Session guarantees compare only the operations of one process, and a process ends at an unknown outcome. If none was
/// served both before and after a fault, the faults could not show a violation.
pub(super) fn short_sessions(operations: &Operations, events: &[RunEvent]) -> Option<String> {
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
    (!injected.is_empty()).then(|| detail.to_owned())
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
