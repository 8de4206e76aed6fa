//! What a verdict says besides its cause. Nothing here changes an outcome.

use checker::order::TimeSpan;
use checker::symptom::LOG_SAYS;
use checker::text::{Precision, grouped};
use checker::verdict::LOSSES;
use checker::{Anomaly, RunOutcome, Verdict};
use history::{History, Note, RunEvent, StartControl, Topic};
use internal::lists::distinct;

use crate::caveats::Caveats;
use crate::coverage::without_effect;
use crate::decision::Cause;
use crate::entries::interrupted;
use crate::incident::{Excuse, Standing};
use crate::seen::{Judged, Proof, tracing};
use crate::{Evidence, Sign};

/// 25 nodes that each pass a message on to all others, which acknowledge it, need 1,200.
const FLOOD_MESSAGES_PER_OPERATION: u64 = 2000;

pub(crate) fn all(evidence: &Evidence<'_>, verdict: &Verdict, cause: &Cause, judged: &[Judged]) -> Vec<Note> {
    let caveats = Caveats(evidence.caveats);

    let mut remarks = Vec::new();
    match verdict.outcome {
        RunOutcome::Valid => {
            remarks.extend(interrupted(evidence).map(|when| Topic::Gap.note(format!("{when}."))));
            let idle = without_effect(&verdict.faults, |kind| caveats.is_missing(kind));
            remarks.extend(idle.into_iter().map(|text| Topic::Gap.note(text)));
        }
        RunOutcome::Violation | RunOutcome::Unknown if !matches!(cause, Cause::MissingFaults(_)) => {
            remarks.extend(caveats.tested_without().map(|text| Topic::Remark.note(text)));
        }
        _ => {}
    }

    let flood = flood(evidence.events, evidence.history.operations.len());
    remarks
        .extend(flood.filter(|_| verdict.outcome != RunOutcome::Valid).map(|text| Topic::Remark.note(text)));
    remarks.extend(caveats.notes());
    remarks.extend(ended_walk(evidence).map(|text| Topic::Remark.note(text)));
    remarks.extend(excused(judged).into_iter().map(|text| Topic::Remark.note(text)));
    remarks
}

fn ended_walk(evidence: &Evidence<'_>) -> Option<String> {
    let period =
        tracing::periods(evidence.caveats).find(|one| one.control == Some(StartControl::Breakpoints))?;
    Some(format!(
        "The walk ended early: {} failed to start with breakpoints, and started without them. A server that checks its own \
         code does that.",
        period.node
    ))
}

/// Sentences on the excused failures that the user would not expect.
fn excused(judged: &[Judged]) -> Vec<String> {
    let with = |excuse| {
        let such = judged.iter().filter(move |failure| failure.standing == Standing::Excused(excuse));
        such.filter_map(|failure| Some((&failure.seen, failure.seen.node.as_ref()?)))
    };

    let given_up = distinct(with(Excuse::LongOutage).filter_map(|(seen, node)| match &seen.proof {
        Proof::Exit { status, .. } => Some(format!("{node} ({status})")),
        _ => None,
    }));
    let given_up = (!given_up.is_empty()).then(|| {
        format!("Gave up in the long outage, and had to be started again: {}.", given_up.join(", "))
    });

    let refusing = with(Excuse::Fault).filter(|(seen, _)| matches!(seen.sign, Sign::Refusal | Sign::Outage));
    let restarted = refusing
        .map(|(_, node)| format!("Node {node} needed a restart after a fault under which it may exit."));

    let aborted = with(Excuse::Watchdog).find_map(|(seen, node)| match &seen.proof {
        Proof::Line(quoted) => Some(format!(
            "A process of node {node} was aborted; a fault may have made its manager do that. {LOG_SAYS}{quoted}."
        )),
        _ => None,
    });
    given_up.into_iter().chain(distinct(restarted)).chain(aborted).collect()
}

/// Names a flood of messages between programs. It delays the requests of clients, or displaces them.
fn flood(events: &[RunEvent], operations: usize) -> Option<String> {
    let messages = events.iter().find_map(|event| match event {
        RunEvent::Messages { between_nodes, with_services, .. } => Some(between_nodes + with_services),
        _ => None,
    })?;
    let each = messages.checked_div(operations as u64)?;
    (each >= FLOOD_MESSAGES_PER_OPERATION)
        .then(|| format!("The nodes flooded the network with {} messages per operation.", grouped(each)))
}

/// Adds that all lost writes come before a change of the leader, if it happened before a read that lacks them.
pub(crate) fn compare_with_leaders(anomaly: &mut Anomaly, history: &History, events: &[RunEvent]) {
    let (Some(affected), true) = (&anomaly.affected, LOSSES.contains(&&*anomaly.kind)) else { return };
    let missed = TimeSpan::of(anomaly, &history.operations).map(|span| span.last);
    let (Some(last), Some(missed)) = (affected.times.last(), missed) else { return };
    let mut leader = None;
    for event in events {
        let RunEvent::Leader { time, node: Some(node), .. } = event else { continue };
        if let Some(before) = leader.replace(node).filter(|before| *before != node && *time > *last) {
            if *time <= missed {
                let all = if affected.number == 1 { "It was" } else { "All were" };
                let [time, _] = Precision::show_all([*time, *last]);
                anomaly.explanation +=
                    &format!(" {all} written before {node} replaced {before} as leader at {time}.");
            }
            return;
        }
    }
}
