//! Whether the faults of a run were active, and had an effect.
//!
//! Each fault that the user named needs both. Of those that shakedown chose one is enough, because a correct
//! server may not even notice some of them; the verdict names the others.

use history::{Caveat, FaultPhase, Nanos, RunEvent, RunInfo, RunPhase};
use rustc_hash::FxHashSet;

use super::{Measured, Need};
use checker::FaultTally;
use checker::events::{fault_events, faults, waits_for_event};
use checker::grouping::Keyed;
use checker::text::joined;

/// The requirements on faults. An event that a fault waits for may not come, or come at a bad moment, so such faults are
/// required only if they are `named`, or if the run has no others.
pub(super) fn effects(
    info: &RunInfo,
    events: &[RunEvent],
    named: &[String],
    caveats: &[Caveat],
) -> Vec<Measured> {
    let has_others = info.nemesis.iter().any(|kind| !waits_for_event(kind));
    let mut required = tallies(info, events);
    required.retain(|tally| !has_others || !waits_for_event(&tally.kind) || named.contains(&tally.kind));

    let is_chosen = |tally: &FaultTally| {
        caveats
            .iter()
            .any(|caveat| matches!(caveat, Caveat::ChosenFaults { faults } if faults.contains(&tally.kind)))
    };
    let is_missing = |tally: &FaultTally| {
        caveats.iter().filter_map(Caveat::missing_fault).any(|missing| missing.fault == tally.kind)
    };
    if required.iter().any(|tally| is_chosen(tally) && tally.effective > 0 && !is_missing(tally)) {
        required.retain(|tally| !is_chosen(tally) || tally.effective > 0);
    }
    required.into_iter().flat_map(|tally| of_kind(tally, events)).collect()
}

fn of_kind(FaultTally { kind, evidenced, effective, .. }: FaultTally, events: &[RunEvent]) -> [Measured; 2] {
    let skipped = usual_reason(&kind, events).filter(|_| evidenced == 0);
    let reason = skipped.map_or_else(String::new, |reason| format!(" (skipped: {reason})"));
    let faults_were = if evidenced == 1 { "fault was" } else { "faults were" };
    let verified = format!("`{kind}` {faults_were} verified to be active{reason}");

    // What a command printed often says why it did nothing.
    let is_of_command = |phase, of: &str| phase == FaultPhase::Verified && of == kind && is_command(of);
    let evidence =
        fault_events(events).filter(|event| effective == 0 && is_of_command(event.phase, event.kind));
    let quoted = evidence.last().map_or_else(String::new, |event| format!(" ({})", event.detail));
    let quoted = match last_halt(&kind, events).filter(|_| effective == 0) {
        Some(step) => format!(" (the last round ended at {})", step.trim_end_matches([':', ' '])),
        None => quoted,
    };
    let faults = if effective == 1 { "fault" } else { "faults" };
    let effect = format!("`{kind}` {faults} had an effect on the system{quoted}");
    [
        Measured::new(Need::Verified(kind.clone()), evidenced, 1, &verified),
        Measured::new(Need::Effect(kind), effective, 1, &effect),
    ]
}

/// Sentences about the faults of a valid run that tested nothing, unless the verdict `is_named` them elsewhere.
pub(crate) fn without_effect(tallies: &[FaultTally], is_named: impl Fn(&str) -> bool) -> Vec<String> {
    let mut at_events = Vec::new();
    let mut unapplied = Vec::new();
    let mut unnoticed = Vec::new();
    for tally in tallies.iter().filter(|tally| tally.effective == 0 && !is_named(&tally.kind)) {
        let group = match tally.evidenced {
            _ if waits_for_event(&tally.kind) => &mut at_events,
            0 => &mut unapplied,
            _ => &mut unnoticed,
        };
        group.push(format!("`{}`", tally.kind));
    }

    let at_event = |kind| format!("{kind} never took effect at its event, and was not tested.");
    let mut sentences = Vec::from_iter(at_events.into_iter().map(at_event));
    for (kinds, words) in
        [(unapplied, "Never applied, and not tested"), (unnoticed, "Applied without any visible effect")]
    {
        sentences.extend((!kinds.is_empty()).then(|| format!("{words}: {}.", joined(kinds, ", "))));
    }
    sentences
}

/// Counts the faults of each requested kind by phase, in the order of the request.
pub(crate) fn tallies(info: &RunInfo, events: &[RunEvent]) -> Vec<FaultTally> {
    let skipped_late = skipped_late(events);
    let tally = |kind: &String| {
        let reached = |phase| faults(events, &|event| event.phase == phase && event.kind == kind);
        FaultTally {
            kind: kind.clone(),
            planned: info.schedule.iter().filter(|fault| fault.kind == *kind).count() as u64,
            skipped: reached(FaultPhase::Skipped).len() as u64,
            injected: reached(FaultPhase::Injected).difference(&skipped_late).count() as u64,
            evidenced: reached(FaultPhase::Verified).len() as u64,
            effective: reached(FaultPhase::Effect).len() as u64,
        }
    };
    info.nemesis.iter().map(tally).collect()
}

/// Faults that were injected and then skipped, because their precondition no longer held. Verified faults with
/// skipped parts are not included.
pub(super) fn skipped_late(events: &[RunEvent]) -> FxHashSet<u32> {
    let reached = |phase| faults(events, &|event| event.phase == phase);
    &(&reached(FaultPhase::Skipped) & &reached(FaultPhase::Injected)) - &reached(FaultPhase::Verified)
}

/// The most frequent reason why faults of a kind were skipped during the load.
fn usual_reason<'a>(kind: &str, events: &'a [RunEvent]) -> Option<&'a str> {
    let mut reasons = Keyed::<&str, usize>::new();
    let over = RunPhase::Heal.began(events).unwrap_or(Nanos(u64::MAX));
    let skipped =
        fault_events(events).filter(|event| event.phase == FaultPhase::Skipped && event.kind == kind);
    skipped.filter(|event| event.time < over).for_each(|event| *reasons.entry(event.detail) += 1);
    reasons.into_entries().max_by_key(|(reason, count)| (*count, *reason)).map(|(reason, _)| reason)
}

/// The step at which a written scenario has last been given up, with the reason.
pub(super) fn last_halt<'a>(kind: &str, events: &'a [RunEvent]) -> Option<&'a str> {
    if !kind.starts_with("scenario:") || internal::situations::is_case(kind) {
        return None;
    }

    let begun = faults(events, &|event| event.phase == FaultPhase::Verified && event.kind == kind);
    let halts = fault_events(events)
        .filter(|event| event.phase == FaultPhase::Skipped && begun.contains(&event.fault));
    halts.last().map(|event| event.detail)
}

/// Whether commands of the user apply it.
pub(super) fn is_command(kind: &str) -> bool {
    kind.starts_with("custom:") || kind.starts_with("command:")
}
