//! Combines all findings of a run into one verdict.
//!
//! Precedence: violation > infrastructure > unknown > valid. Exception: when the recorder or the adapter was
//! faulty, the history proves nothing, so its violations are ignored. Those of the nodes still count.
//!
//! `valid` needs evidence: every check of the history is satisfied, every incident is excused, the run has reached its end, and its
//! coverage is sufficient. A check of the nodes that had nothing to examine, such as an empty log, is only named.

use history::{Caveat, FaultPhase, Header, History, Nanos, RunEvent, RunInfo, RunPhase, Topic};

use super::caveats::Caveats;
use super::decision::{Cause, Decision};
use super::lost_append;
use super::order::{self, TimeSpan};
use super::reason::followed_by;
use crate::coverage::{
    Requirements, advice, never_succeeded, quoted_requirement, tallies, unanswered_reads, without_effect,
};
use crate::events::{faults, is_client_replacement};
use crate::incident::{Incidents, Standing};
use crate::text::{Precision, grouped};
use crate::verdict::LOSSES;
use crate::{
    Anomaly, Assessed, Assessment, CheckError, CheckOutcome, CheckResult, Counts, Coverage, Finding,
    RunOutcome, Verdict, run_health,
};

/// 25 nodes that each pass a message on to all others, which acknowledge it, need 1,200.
const FLOOD_MESSAGES_PER_OPERATION: u64 = 2000;

/// The verdict on a run, from the findings in its history and the events of its nodes and faults.
pub fn decide(
    info: &RunInfo,
    history: &History,
    events: &[RunEvent],
    findings: Result<Vec<Finding>, CheckError>,
    required: &Requirements,
) -> Verdict {
    decide_with_caveats(info, history, events, findings, required, &[])
}

/// The same for a run that has recorded what it could not test.
pub fn decide_with_caveats(
    info: &RunInfo,
    history: &History,
    events: &[RunEvent],
    findings: Result<Vec<Finding>, CheckError>,
    required: &Requirements,
    caveats: &[Caveat],
) -> Verdict {
    let assessment = Assessment { counts: required.clone(), ..Assessment::default() };
    let (findings, error) = match findings {
        Ok(findings) => (findings, None),
        Err(error) => (Vec::new(), Some(error)),
    };
    Decision::of_run(info, history, events, findings, error, &assessment, caveats).render()
}

impl Decision {
    /// See [`decide_with_caveats`]. `found` has the results of all checks that worked, and `error` that of one that did not.
    pub fn of_run(
        info: &RunInfo,
        history: &History,
        events: &[RunEvent],
        found: Vec<Finding>,
        error: Option<CheckError>,
        assessment: &Assessment,
        caveats: &[Caveat],
    ) -> Self {
        let (verdict, found, context) =
            Self::gather(info, history, events, found, error, assessment, caveats);
        conclude(verdict, found, context)
    }

    /// The same as if every check that has found a violation were satisfied.
    pub fn besides_violations(
        info: &RunInfo,
        history: &History,
        events: &[RunEvent],
        found: Vec<Finding>,
        error: Option<CheckError>,
        assessment: &Assessment,
        caveats: &[Caveat],
    ) -> Self {
        let (verdict, mut found, mut context) =
            Self::gather(info, history, events, found, error, assessment, caveats);

        for finding in found.iter_mut().filter(|finding| finding.result.outcome == CheckOutcome::Violation) {
            finding.anomalies.clear();
            finding.result.outcome = CheckOutcome::Valid;
        }
        let all = std::mem::take(&mut context.incidents);
        context.incidents.extend(all.into_iter().filter(|incident| incident.standing != Standing::Violation));
        conclude(verdict, found, context)
    }

    /// The verdict without its findings, the findings with those about the nodes, and all else that decides the outcome.
    fn gather<'a>(
        info: &RunInfo,
        history: &'a History,
        events: &'a [RunEvent],
        mut found: Vec<Finding>,
        error: Option<CheckError>,
        assessment: &'a Assessment,
        caveats: &'a [Caveat],
    ) -> (Verdict, Vec<Finding>, Context<'a>) {
        let caveats = Caveats(caveats);
        let broken_check = error.map(|error| match error {
            CheckError::Program(reason) => reason,
            error => format!("the adapter of {} recorded an invalid history: {error}", info.target),
        });
        let machine_failure = caveats.machine_failure().map(str::to_owned);
        let infrastructure = broken_check.or(machine_failure).or_else(|| infrastructure(info, events));

        let mut incidents = assessment.incidents.clone();
        let unexplained = caveats.unexplained(events);
        let mut health = run_health::of_run(&unexplained, &caveats.unexplained_caveats(), &mut incidents);
        incidents.extend(caveats.explained(events));
        if assessment.was_unsteady {
            health.iter_mut().for_each(withdraw_failed_recovery);
        }
        caveats.add_errors(&mut health);
        let checks_of_history = found.len();
        found.append(&mut health);
        for anomaly in found.iter_mut().flat_map(|finding| &mut finding.anomalies) {
            compare_with_leaders(anomaly, history, events);
            caveats.add_hints(anomaly, &history.operations);
        }

        let operations = &history.operations;
        let mut measured = assessment.measure(info, operations, events, caveats.0);
        measured.retain(|one| !caveats.replaces(&one.need));
        let mut coverage = Coverage::from(&measured[..]);
        if assessment.counts.final_reads {
            incidents.extend(unanswered_reads(info, operations, events, caveats.0));
        }

        // A function that never works also explains why a fault found nothing to disturb.
        let unmet = assessment.others.iter().find_map(Assessed::cause);
        let is_function_first = never_succeeded(&measured) && caveats.first_untested().or(unmet).is_none();
        let place = usize::from(is_function_first);
        coverage.add(&assessment.others, place);
        coverage.missing.splice(place..place, caveats.missing_coverage());

        let mut faults = tallies(info, events);
        for tally in faults.iter_mut().filter(|tally| caveats.is_missing(&tally.kind)) {
            tally.evidenced = 0;
            tally.effective = 0;
        }

        let context = Context {
            caveats,
            is_without_faults: info.nemesis.is_empty(),
            recorded: Some((history, events)),
            checks_of_history: Some(checks_of_history),
            infrastructure,
            interrupted: interrupted(info, events),
            is_incomplete: !run_health::has_ended(events),
            has_failed_fast: events.iter().any(|event| matches!(event, RunEvent::FailedFast { .. })),
            is_function_first,
            incidents,
            unmet,
            advice: advice(info, operations, events, &assessment.counts, &measured, caveats.0),
        };
        let RunInfo { run_id, plan_id, target, workload, nemesis, seed, repro, .. } = info.clone();
        let rest = of_history(None, Counts::of(history));
        let verdict =
            Verdict { run_id, plan_id, target, workload, nemesis, seed, faults, coverage, repro, ..rest };
        (verdict, found, context)
    }

    /// The decision on a crash test. `verdict` has the anomalies of its states, which were judged one by one, and `summary` is the
    /// reason if it is valid.
    pub fn of_states(
        mut verdict: Verdict,
        error: Option<String>,
        results: &[Assessed],
        incidents: Incidents,
        summary: String,
    ) -> Self {
        verdict.coverage.add(results, 0);

        let unmet = results.iter().find_map(Assessed::cause);
        let context = Context { infrastructure: error, incidents, unmet, ..Context::default() };
        let (outcome, cause) = outcome(&verdict, &context);
        verdict.outcome = outcome;

        let cause = if outcome == RunOutcome::Valid { Cause::Survived(summary) } else { cause };
        Self { verdict, conditions: Vec::new(), cause, remarks: Vec::new(), incidents: context.incidents }
    }

    /// See [`decide_counted`].
    pub fn of_counted(header: Option<&Header>, operations: Counts, findings: Vec<Finding>) -> Self {
        conclude(of_history(header, operations), findings, Context::default())
    }
}

fn withdraw_failed_recovery(finding: &mut Finding) {
    let (failed, others): (Vec<_>, Vec<_>) =
        finding.anomalies.iter().cloned().partition(|anomaly| anomaly.kind == "not-recovered");
    if !failed.is_empty() {
        let doubt = "the system had not served steadily before the first fault".to_owned();
        *finding = Finding::new(&finding.result.name, 0, others, Some(doubt));
    }
}

/// What determines the verdict beside findings and coverage.
#[derive(Debug, Default)]
struct Context<'a> {
    caveats: Caveats<'a>,
    /// Whether it is a run, and no faults were planned.
    is_without_faults: bool,
    /// The history and the events, if they are in memory.
    recorded: Option<(&'a History, &'a [RunEvent])>,
    /// How many of the findings are about the history, if not all. The others are about the nodes.
    checks_of_history: Option<usize>,
    /// An error of the harness.
    infrastructure: Option<String>,
    /// When the user interrupted the run.
    interrupted: Option<String>,
    /// Whether it is a run that has not reached its end.
    is_incomplete: bool,
    /// Whether `--fail-fast` ended the load.
    has_failed_fast: bool,
    /// Whether the first missing requirement is the cause, even if a fault is missing too.
    is_function_first: bool,
    /// The failures that were seen.
    incidents: Incidents,
    /// The first known cause of a requirement that was not met.
    unmet: Option<&'a str>,
    /// What to change when the coverage is too low.
    advice: Option<String>,
}

/// The verdict on a single history, without faults, logs and coverage requirements.
///
/// # Errors
/// The error of the findings, if there is one.
pub fn decide_history(
    history: &History,
    findings: Result<Vec<Finding>, CheckError>,
) -> Result<Verdict, CheckError> {
    let context = Context { recorded: Some((history, &[])), ..Context::default() };
    Ok(conclude(of_history(history.header.as_ref(), Counts::of(history)), findings?, context).render())
}

/// The same for a history that is not in memory: its header, the outcomes of its operations, and its findings.
pub fn decide_counted(header: Option<&Header>, operations: Counts, findings: Vec<Finding>) -> Verdict {
    Decision::of_counted(header, operations, findings).render()
}

/// A verdict without findings.
fn of_history(header: Option<&Header>, operations: Counts) -> Verdict {
    let missing = (operations.ok == 0).then(|| "no operation of the history ended ok".to_owned());
    Verdict {
        schema: 1,
        run_id: header.map(|h| h.run_id.clone()).unwrap_or_default(),
        plan_id: String::new(),
        outcome: RunOutcome::Valid,
        reason: String::new(),
        target: String::new(),
        workload: header.map(|h| h.workload.clone()).unwrap_or_default(),
        nemesis: Vec::new(),
        seed: 0,
        operations,
        checks: Vec::new(),
        anomalies: Vec::new(),
        faults: Vec::new(),
        coverage: Coverage { met: Vec::new(), missing: Vec::from_iter(missing) },
        repro: String::new(),
    }
}

fn conclude(mut verdict: Verdict, found: Vec<Finding>, mut context: Context<'_>) -> Decision {
    for finding in found {
        verdict.checks.push(finding.result);
        verdict.anomalies.extend(finding.anomalies);
    }
    let unrecorded = History::default();
    let (history, events) = context.recorded.unwrap_or((&unrecorded, &[]));
    verdict.anomalies.iter_mut().for_each(|anomaly| lost_append::retitle(anomaly, &history.operations));
    order::sort(&mut verdict.anomalies, history, events);
    context.incidents.number(&mut verdict.anomalies);

    let (outcome, cause) = outcome(&verdict, &context);
    verdict.outcome = outcome;

    let mut remarks = Vec::new();
    match outcome {
        RunOutcome::Valid => {
            remarks.extend(context.interrupted.iter().map(|when| Topic::Gap.note(format!("{when}."))));
            let is_named = |kind: &str| context.caveats.is_missing(kind);
            remarks.extend(
                without_effect(&verdict.faults, is_named).into_iter().map(|text| Topic::Gap.note(text)),
            );
        }
        RunOutcome::Violation | RunOutcome::Unknown if !matches!(cause, Cause::MissingFaults(_)) => {
            remarks.extend(context.caveats.tested_without().map(|text| Topic::Remark.note(text)));
        }
        _ => {}
    }
    let flood = flood(events, history.operations.len()).filter(|_| outcome != RunOutcome::Valid);
    remarks.extend(flood.map(|text| Topic::Remark.note(text)));
    remarks.extend(context.caveats.notes());
    Decision { verdict, conditions: Vec::new(), cause, remarks, incidents: context.incidents }
}

fn outcome(verdict: &Verdict, context: &Context<'_>) -> (RunOutcome, Cause) {
    if !verdict.anomalies.is_empty() {
        return (RunOutcome::Violation, Cause::Anomaly);
    }
    if let Some(reason) = &context.infrastructure {
        return (RunOutcome::Infrastructure, Cause::Stated(reason.clone()));
    }
    if let Some(doubt) = doubt(verdict, context) {
        return (RunOutcome::Unknown, doubt);
    }

    let replaced_clients = context.recorded.map_or(0, |(History { operations, .. }, _)| {
        (0..operations.len()).filter(|at| is_client_replacement(operations, *at)).count()
    });
    let without = context.caveats.without();
    let is_without_faults = context.is_without_faults;
    (RunOutcome::Valid, Cause::Satisfied { without, is_without_faults, replaced_clients, evidence: None })
}

/// Why a run without a violation is not valid, if that is so.
fn doubt(verdict: &Verdict, context: &Context<'_>) -> Option<Cause> {
    let stated = |sentences: &str| Some(Cause::Stated(sentences.to_owned()));
    let low_coverage = || Cause::LowCoverage { advice: context.advice.clone().unwrap_or_default() };

    // A failure that was seen says more than anything that is lacking.
    if let Some(doubt) = context.incidents.iter().find(|incident| !incident.standing.is_excused()) {
        return Some(Cause::Doubt {
            sentences: doubt.explanation.clone(),
            requirement: quoted_requirement(doubt),
        });
    }

    let is_required = |position: usize, check: &CheckResult| {
        !check.is_untested() || context.checks_of_history.is_none_or(|checks| position < checks)
    };
    let mut checks = verdict.checks.iter().enumerate();
    let open = checks
        .find(|(position, check)| check.outcome == CheckOutcome::Unknown && is_required(*position, check));
    let required_faults = context.caveats.required_faults().join(",");
    let lacks_coverage = !verdict.coverage.missing.is_empty();

    if let Some(interrupted) = &context.interrupted
        && (open.is_some() || lacks_coverage || context.is_incomplete)
    {
        return stated(&format!("{interrupted}, before its coverage was sufficient."));
    }
    if context.is_function_first && !context.is_incomplete {
        return Some(low_coverage());
    }
    if let Some(tested) = context.caveats.tested_without().filter(|_| !required_faults.is_empty()) {
        let accept = format!("To accept that, add `--accept-missing {required_faults}`.");
        return Some(Cause::MissingFaults(format!("{tested} {accept}")));
    }
    if let Some(detail) = context.caveats.first_untested() {
        return stated(detail);
    }
    if context.is_incomplete {
        return stated(
            "The run has not reached its end: it was killed, or is still going on. Its records so far show no violation.",
        );
    }
    if let Some(sentences) = context.unmet {
        return stated(sentences);
    }
    if let Some((_, check)) = open {
        let result = if check.is_untested() { "was not tested" } else { "could not decide" };
        let why = check.note.as_deref().unwrap_or("it had no result");
        let advice = context.advice.as_deref().filter(|_| check.is_untested()).unwrap_or_default();
        let sentences = followed_by(&format!("The check `{}` {result}: {why}.", check.name), advice);
        return Some(Cause::OpenCheck { name: check.name.clone(), sentences });
    }
    if context.has_failed_fast {
        return stated(
            "--fail-fast ended the load at a violation that these checks do not confirm. Repeat the run without it.",
        );
    }
    lacks_coverage.then(low_coverage)
}

/// When the user interrupted the run: `The run was interrupted 3.2 s into a load of 30 s`.
fn interrupted(info: &RunInfo, events: &[RunEvent]) -> Option<String> {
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

/// The error of the harness that an event is, as the cause of a verdict.
#[doc(hidden)]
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

/// The first error of the harness, as opposed to the system.
fn infrastructure(info: &RunInfo, events: &[RunEvent]) -> Option<String> {
    let first_ack = run_health::first_acknowledged(events).unwrap_or(Nanos(u64::MAX));
    // The harness's own errors are the most specific, so they come first.
    let own = events.iter().filter(|event| matches!(event, RunEvent::Infrastructure { .. }));
    let reason = |event: &RunEvent| match event {
        RunEvent::Exited { time, node, status, licensed: false, .. } if *time < first_ack => {
            let exit = format!("node {node} exited with {status} before any write was acknowledged");
            Some(format!("{exit}; see its logs in nodes/{node}"))
        }
        _ => harness_error(event),
    };
    let settled = faults(events, &|event| matches!(event.phase, FaultPhase::Verified | FaultPhase::Skipped));
    own.chain(events).find_map(reason).or_else(|| {
        // An interrupt or a kill of the run may come between the two.
        let is_unfinished = RunPhase::Load.began(events).is_some() && RunPhase::End.began(events).is_none();
        if interrupted(info, events).is_some() || is_unfinished {
            return None;
        }
        let fault =
            *faults(events, &|event| event.phase == FaultPhase::Injected).difference(&settled).min()?;
        Some(format!("fault {fault} was injected but never verified; see {}/nemesis.jsonl", info.run_id))
    })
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
fn compare_with_leaders(anomaly: &mut Anomaly, history: &History, events: &[RunEvent]) {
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

#[cfg(test)]
mod tests;
