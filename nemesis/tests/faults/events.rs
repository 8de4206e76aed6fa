//! What the recorded events of a scene say.

use history::FaultPhase::*;
use history::{FaultPhase, RunEvent};
use nemesis::Kind;
use regex_lite::Regex;

/// The phases of faults with their details, and all other events but starts and exits of processes.
pub(crate) fn record(events: &[RunEvent]) -> String {
    let line = |event: &RunEvent| match event {
        RunEvent::Fault { phase, detail, .. } => Some(format!("  {phase:?} {detail:?}\n")),
        RunEvent::Started { .. } | RunEvent::Exited { .. } => None,
        other => Some(format!("  {other:?}\n")),
    };
    masked(&events.iter().filter_map(line).collect::<String>())
}

/// A text without pids, numbers of tasks and connections, and measured times.
pub(crate) fn masked(text: &str) -> String {
    let varying = r"pid [^)]+|\d+ (task|connection)s?|off by [^)]+|took [\d.]+\w+ to [\d.]+\w+";
    Regex::new(varying).unwrap().replace_all(text, "…").into_owned()
}

/// The recorded details of all faults in a phase.
pub(crate) fn details(events: &[RunEvent], of: FaultPhase) -> Vec<String> {
    let detail = |event: &RunEvent| match event {
        RunEvent::Fault { phase, detail, .. } if *phase == of => Some(detail.clone()),
        _ => None,
    };
    events.iter().filter_map(detail).collect()
}

/// How often the faults of a kind have recorded a phase.
pub(crate) fn count(events: &[RunEvent], of: Kind, wanted: FaultPhase) -> usize {
    let counts = |event: &&RunEvent| match event {
        RunEvent::Fault { kind, phase, .. } => *phase == wanted && Kind::find(kind) == Some(of),
        _ => false,
    };
    events.iter().filter(counts).count()
}

/// The exits of processes in order: the node, the exit status, and whether it was expected.
pub(crate) fn exits(events: &[RunEvent]) -> Vec<(&str, &str, bool)> {
    let exit = |event| match event {
        &RunEvent::Exited { ref node, ref status, licensed, .. } => Some((&*node.0, &**status, licensed)),
        _ => None,
    };
    events.iter().filter_map(exit).collect()
}

/// The phases of a fault, in order, without repeated effects.
pub(crate) fn phases(events: &[RunEvent], index: u32) -> Vec<FaultPhase> {
    let of_fault = |event: &RunEvent| match event {
        RunEvent::Fault { fault, phase, .. } if *fault == index => Some(*phase),
        _ => None,
    };
    let mut phases: Vec<FaultPhase> = events.iter().filter_map(of_fault).collect();
    phases.dedup();
    phases
}

pub(crate) fn first_failure(events: &[RunEvent]) -> Option<&RunEvent> {
    events.iter().find(|event| {
        matches!(
            event,
            RunEvent::Infrastructure { .. }
                | RunEvent::Bypass { .. }
                | RunEvent::RestartFailed { .. }
                | RunEvent::Exited { licensed: false, .. }
                | RunEvent::Fault { phase: Failed, .. }
        )
    })
}

/// The expected phases of a successful fault.
pub(crate) const WHOLE_LIFE: [FaultPhase; 5] = [Injected, Verified, Effect, Healing, Healed];
