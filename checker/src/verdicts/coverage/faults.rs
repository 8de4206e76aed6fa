//! Counts the faults of each kind by phase, from the run events.

use std::collections::{BTreeMap, BTreeSet};

use history::{FaultPhase, RunEvent, RunInfo};

use crate::FaultTally;
use crate::run_health::phase;

/// Counts the faults of each requested kind, in the order of the request.
pub(crate) fn tallies(info: &RunInfo, events: &[RunEvent]) -> Vec<FaultTally> {
    let skipped_late = skipped_late(events);
    let tally = |kind: &String| {
        let reached = |wanted: FaultPhase| -> BTreeSet<u32> {
            let of = |event: &RunEvent| match event {
                RunEvent::Fault { fault, kind: of, phase, .. } if of == kind && *phase == wanted => {
                    Some(*fault)
                }
                _ => None,
            };
            events.iter().filter_map(of).collect()
        };
        FaultTally {
            kind: kind.clone(),
            planned: info.schedule.iter().filter(|fault| fault.kind == *kind).count() as u64,
            skipped: reached(FaultPhase::Skipped).len() as u64,
            injected: (&reached(FaultPhase::Injected) - &skipped_late).len() as u64,
            evidenced: reached(FaultPhase::Verified).len() as u64,
            effective: reached(FaultPhase::Effect).len() as u64,
        }
    };
    info.nemesis.iter().map(tally).collect()
}

/// Faults that were injected and then skipped, because their precondition no longer held. Verified faults with
/// skipped parts are not included.
pub(crate) fn skipped_late(events: &[RunEvent]) -> BTreeSet<u32> {
    let with = |phase: FaultPhase| with_phase(events, &[phase]);
    let skipped = &with(FaultPhase::Skipped) & &with(FaultPhase::Injected);
    &skipped - &with(FaultPhase::Verified)
}

/// The faults that reached one of some phases.
pub(crate) fn with_phase(events: &[RunEvent], phases: &[FaultPhase]) -> BTreeSet<u32> {
    let of = |event: &RunEvent| match event {
        RunEvent::Fault { fault, phase, .. } if phases.contains(phase) => Some(*fault),
        _ => None,
    };
    events.iter().filter_map(of).collect()
}

/// The most frequent reason why faults of a kind were skipped during the load.
pub(super) fn usual_reason<'a>(kind: &str, events: &'a [RunEvent]) -> Option<&'a str> {
    let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
    let over = phase(events, "heal");
    for event in events.iter().filter(|event| over.is_none_or(|over| event.time() < over)) {
        if let RunEvent::Fault { kind: of, phase: FaultPhase::Skipped, detail, .. } = event
            && of == kind
        {
            *reasons.entry(detail).or_default() += 1;
        }
    }
    reasons.into_iter().max_by_key(|(_, count)| *count).map(|(reason, _)| reason)
}
