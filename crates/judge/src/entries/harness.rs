//! The entries on the test itself: its errors, the waits that were starved, and whether it has reached its end.

use checker::CheckError;
use checker::events::faults;
use checker::symptom::Symptom;
use history::{Caveat, FaultPhase, Nanos, RunEvent, RunPhase};

use super::Draft;
use crate::harm::{Harms, Needs};
use crate::incident::{Doubt, Incident, Standing, UNDECIDED_CHECK};
use crate::ledger::{Entry, Lack, Subject};
use crate::run_health::{first_acknowledged, has_ended};
use crate::timeline::starved;
use crate::{Evidence, Fact, Span, Timeline};

/// The error of the harness that an event is, as the cause of a verdict.
pub fn harness_error(event: &RunEvent) -> Option<String> {
    Some(match event {
        RunEvent::Infrastructure { detail, .. } => detail.clone(),
        RunEvent::Bypass { detail, .. } => {
            format!("a connection between nodes bypasses the links, so faults do not affect it: {detail}")
        }
        RunEvent::Fault { kind, fault, phase: FaultPhase::Failed, detail, .. } => {
            format!("fault {fault} ({kind}) could not be applied, verified or healed: {detail}")
        }
        _ => return None,
    })
}

fn broken(explanation: String) -> Draft {
    Entry::open(Subject::Harness, Lack::Broken, explanation).into()
}

/// The errors of the harness, as opposed to the system, the most specific first.
pub(crate) fn errors(
    evidence: &Evidence<'_>,
    timeline: &Timeline,
    harms: &Harms<'_>,
    of_check: Option<&CheckError>,
) -> Vec<Draft> {
    let mut all = Vec::from_iter(of_check.map(|error| broken_check(error, evidence)));

    let is_of_machine = |fact| matches!(fact, Fact::Shortage | Fact::MachineFailure | Fact::RoleNotStarted);
    all.extend(timeline.iter().filter(|one| is_of_machine(one.fact)).map(|one| broken(one.detail.clone())));

    let first_write = first_acknowledged(evidence.events).unwrap_or(Span::END);
    let (own, others): (Vec<_>, Vec<_>) =
        evidence.events.iter().partition(|event| matches!(event, RunEvent::Infrastructure { .. }));
    for event in own.into_iter().chain(others) {
        all.extend(match event {
            RunEvent::Exited { time, node, status, licensed: false, .. } if *time < first_write => {
                let exit = format!("node {node} exited with {status} before any write was acknowledged");
                Some(broken(format!("{exit}; see its logs in nodes/{node}")))
            }
            RunEvent::RestartFailed { time, node, detail } if *time < first_write => {
                Some(broken(format!("node {node} did not start before any write was acknowledged: {detail}")))
            }
            _ => of_event(event, timeline, harms),
        });
    }
    all.extend(unverified(evidence).map(broken));

    if all.is_empty() {
        all.push(Entry::shown(Subject::Harness, String::new()).into());
    }
    all
}

/// A violation of another check says nothing about the history that was not checked.
fn broken_check(error: &CheckError, evidence: &Evidence<'_>) -> Draft {
    let cause = match error {
        CheckError::Program(reason) => reason.clone(),
        error => format!("the adapter of {} recorded an invalid history: {error}", evidence.info.target),
    };
    let text = format!("The history was not checked: {error}");
    let doubt = Incident::new(Symptom::of_kind(UNDECIDED_CHECK), Standing::Doubt(Doubt::Undecided), text);
    Draft { doubts: vec![doubt], ..broken(cause) }
}

fn of_event(event: &RunEvent, timeline: &Timeline, harms: &Harms<'_>) -> Option<Draft> {
    let error = harness_error(event)?;
    let time = event.time();
    if matches!(event, RunEvent::Bypass { .. }) {
        return Some(broken(error));
    }

    // An error other than that of a fault may be recorded only when all nodes have stopped.
    let is_of_fault = matches!(event, RunEvent::Fault { .. });
    let follows = |span: Span| if is_of_fault { span.contains(time) } else { span.from <= time };
    let draft = match timeline.with(Fact::Starvation).find(|wait| follows(wait.span)) {
        Some(wait) => starved_wait(time, format!("{} The error: {error}", wait.detail)),
        None => broken(error),
    };

    // A node that is gone can be neither hit nor healed, which looks like an error of the harness.
    Some(draft.unless_blocked(harms.lost_node(time)))
}

fn unverified(evidence: &Evidence<'_>) -> Option<String> {
    let events = evidence.events;

    // An interrupt or a kill of the run may come between the injection and its verification.
    let is_unfinished = RunPhase::Load.began(events).is_some() && RunPhase::End.began(events).is_none();
    if evidence.was_interrupted() || is_unfinished {
        return None;
    }

    let is_settled = |phase| matches!(phase, FaultPhase::Verified | FaultPhase::Skipped | FaultPhase::Failed);
    let settled = faults(events, &|event| is_settled(event.phase));
    let fault = *faults(events, &|event| event.phase == FaultPhase::Injected).difference(&settled).min()?;
    Some(format!("fault {fault} was injected but never verified; see {}/nemesis.jsonl", evidence.info.run_id))
}

/// The questions that got no answer while other processes held the CPUs. Only crashes that have left no quorum explain
/// such a wait better: after any other failure, the system might have answered.
pub(crate) fn waits(evidence: &Evidence<'_>, timeline: &Timeline, harms: &Harms<'_>) -> Vec<Draft> {
    let waits = evidence.caveats.iter().filter_map(|caveat| {
        let Caveat::Starved { time, awaited: Some(what) } = caveat else { return None };
        let draft = starved_wait(*time, format!("{} It was waiting for {what}.", starved(*time)));

        let lacks_quorum = timeline.with(Fact::CrashedQuorum).any(|one| one.span.contains(*time));
        let block = harms.block(Needs::Service(Span::at(*time))).filter(|_| lacks_quorum);
        Some(
            draft.unless_blocked(block.filter(|lack| matches!(lack, Lack::Blocked { anomaly: Some(_), .. }))),
        )
    });
    waits.collect()
}

fn starved_wait(time: Nanos, text: String) -> Draft {
    let doubt =
        Incident::new(Symptom::of_kind("starved"), Standing::Doubt(Doubt::Starved), text.clone()).at(time);
    Draft { doubts: vec![doubt], ..Entry::open(Subject::Wait, Lack::Starved, text).into() }
}

/// An interrupt matters only if another entry `is_open`.
pub(crate) fn end(evidence: &Evidence<'_>, is_open: bool) -> Draft {
    let events = evidence.events;
    let open = |because, text: &str| Entry::open(Subject::End, because, text.to_owned());

    let entry = match interrupted(evidence) {
        Some(when) if is_open || !has_ended(events) => {
            open(Lack::Interrupted, &format!("{when}, before its coverage was sufficient."))
        }
        _ if !has_ended(events) => open(
            Lack::Unfinished,
            "The run has not reached its end: it was killed, or is still going on. Its records so far show no violation.",
        ),
        _ if events.iter().any(|event| matches!(event, RunEvent::FailedFast { .. })) => open(
            Lack::FailedFast,
            "--fail-fast ended the load at a violation that these checks do not confirm. Repeat the run without it.",
        ),
        _ => Entry::shown(Subject::End, String::new()),
    };
    entry.into()
}

/// When the user interrupted the run: `The run was interrupted 3.2 s into a load of 30 s`.
pub(crate) fn interrupted(evidence: &Evidence<'_>) -> Option<String> {
    let Evidence { info, events, .. } = *evidence;
    let interrupt = events.iter().find(|event| matches!(event, RunEvent::Interrupted { .. }))?;
    let Some(load) = RunPhase::Load.began(events) else {
        return Some("The run was interrupted before its load began".to_owned());
    };

    let lasted = RunPhase::Heal.began(events).unwrap_or(load).saturating_sub(load).as_secs_f64();
    let limit = Nanos::from_millis(info.time_limit_ms).as_secs_f64();
    if lasted >= limit && RunPhase::Heal.began(events).is_some_and(|heal| heal <= interrupt.time()) {
        return Some("The run was interrupted after its load".to_owned());
    }
    Some(format!("The run was interrupted {lasted:.1} s into a load of {limit} s"))
}
