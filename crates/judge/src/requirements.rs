//! Compares the facts of a run with the requirements of its plan, apart from those that are [counted](crate::coverage). What the
//! facts do not show is not met.

mod failover;
mod long_fault;
mod outage;
mod sessions;

use std::collections::BTreeMap;

use history::{FaultPhase, Nanos, Note, Operations, RunEvent, Topic};

use crate::Assessed;
use crate::requirement::{Requirement, StepEnd};
use crate::seen::upgrade;
pub use crate::seen::upgrade::completed as completed_upgrade;

/// The results of a requirement, if history, events and the ends of steps decide it. `None` if it needs the workload or the
/// checks. `remarks` gets those for a valid verdict.
///
/// The match has no wildcard, so that a new kind of requirement cannot pass without a rule.
pub fn results(
    requirement: &Requirement,
    operations: &Operations,
    events: &[RunEvent],
    steps: &[StepEnd],
    remarks: &mut Vec<Note>,
) -> Option<Vec<Assessed>> {
    use Requirement::*;

    let shown_if = |is_shown| vec![shown_if(is_shown, requirement)];
    Some(match requirement {
        // These have their entries from the counts, and from the caveats on faults.
        Operations { .. }
        | Overlaps { .. }
        | FinalReads
        | Replicas
        | Effect { .. }
        | AnyEffect { .. }
        | MissingFault { .. } => Vec::new(),
        // A command may have stopped the faults, or ended the load.
        Outage { fault, length_ms, chosen_nodes } if !chosen_nodes.is_empty() => {
            let course = outage::course(fault, Nanos::from_millis(*length_ms), events);
            remarks.extend(outage::shortfall(fault, &course).map(|text| Topic::Gap.note(text)));
            if course == outage::Course::Complete { shown_if(true) } else { Vec::new() }
        }
        Failover | Session | ServedAfterUpgrade { .. } | LongFault { .. } | Outage { .. } => {
            Vec::from_iter(of_faults(requirement, operations, events))
        }
        Healing => shown_if(is_all_healed(events)),
        Recovery => shown_if(events.iter().any(|event| matches!(event, RunEvent::Recovered { .. }))),
        Step { step } if steps.iter().all(|end| end.step != *step) => shown_if(false),
        Step { step } => {
            let ends = steps.iter().filter(|end| end.step == *step);
            unless_any(ends.flat_map(|end| end.problems.clone()), requirement)
        }
        Workload | CrashStates { .. } | Confirmation | Unknown => shown_if(false),
        Results
        | OldData
        | Command { .. }
        | CommandsEnd
        | CommandMeetsFault
        | Check { .. }
        | Terms { .. } => {
            return None;
        }
    })
}

/// The result of a requirement that is not counted, if further faults could still meet it.
pub fn of_faults(
    requirement: &Requirement,
    operations: &Operations,
    events: &[RunEvent],
) -> Option<Assessed> {
    let cause = match requirement {
        Requirement::Failover => failover::missing(events),
        Requirement::Session => sessions::short_sessions(operations, events),
        Requirement::ServedAfterUpgrade { .. } => return upgrade::assessed(requirement, operations, events),
        Requirement::Outage { fault, length_ms, chosen_nodes } => {
            match outage::course(fault, Nanos::from_millis(*length_ms), events) {
                // It comes only once.
                outage::Course::Short(_) if !chosen_nodes.is_empty() => return None,
                course => outage::shortfall(fault, &course),
            }
        }
        Requirement::LongFault { faults, victim, limit_ms } => {
            let is_met =
                long_fault::was_survived(faults, victim, Nanos::from_millis(*limit_ms), operations, events);
            let advice = "Use `kill` or `pause`, and leave --time-limit out or raise it.";
            (!is_met).then(|| {
                format!(
                    "Availability is tested only if {requirement}, and clients are served meanwhile. {advice}"
                )
            })
        }
        _ => return None,
    };
    unless_any(cause, requirement).pop()
}

pub fn shown_if(is_shown: bool, requirement: &Requirement) -> Assessed {
    if is_shown {
        Assessed::Met(requirement.to_string())
    } else {
        Assessed::Unseen(format!("nothing shows that {requirement}"))
    }
}

/// One result for each cause, or else the requirement as met.
pub fn unless_any(causes: impl IntoIterator<Item = String>, requirement: &Requirement) -> Vec<Assessed> {
    let unmet = Vec::from_iter(causes.into_iter().map(Assessed::Unmet));
    if unmet.is_empty() { vec![shown_if(true, requirement)] } else { unmet }
}

fn is_all_healed(events: &[RunEvent]) -> bool {
    let mut active = BTreeMap::new();
    for event in events {
        let RunEvent::Fault { fault, phase, .. } = event else { continue };
        match phase {
            FaultPhase::Injected | FaultPhase::Healing => _ = active.insert(fault, *phase),
            FaultPhase::Healed => _ = active.remove(fault),
            // The heal is postponed until the end of the load, where its failure would be an error of the run.
            FaultPhase::Skipped if active.get(fault) == Some(&FaultPhase::Healing) => {
                _ = active.remove(fault)
            }
            _ => {}
        }
    }
    active.is_empty()
}
