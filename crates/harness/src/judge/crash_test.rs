//! Sums up the states of a sweep from its `crashes.json`. Each of them was [judged](super::observed) when it was tried.

use anyhow::ensure;
use checker::{Anomaly, Claim, Coverage, Finding, RunOutcome, Verdict};
use history::{Operations, RunInfo, RunPaths, Topic, read_history};
use internal::text::{count, grouped};
use judge::crash_test::{CrashFinding, CrashTally, Sweep};
use judge::incident::{Excuse, Incident, Incidents, Standing};
use judge::requirement::{Requirement, Step};
use judge::requirements::{shown_if, unless_any};
use judge::run::stored::read_sweep;
use judge::{Assessed, Decision};

use super::{Recorded, RunVerdict};
use crate::store::Record;

/// The states are gone, so this repeats no check. Also returns the history of the first recording.
pub(super) fn report(
    paths: &RunPaths,
    record: Record,
    claim: Option<Claim>,
) -> anyhow::Result<(RunVerdict, Recorded)> {
    ensure!(
        claim.is_none(),
        "--consistency: a crash test keeps only the histories of its findings; check one of those"
    );

    let history = paths.history();
    let recorded = if history.exists() { read_history(&history)? } else { Recorded::default() };
    Ok((verdict(paths, record, &recorded.0.operations)?, recorded))
}

fn verdict(paths: &RunPaths, record: Record, operations: &Operations) -> anyhow::Result<RunVerdict> {
    let sweep = read_sweep(paths)?;

    let of_options = super::typed_options::of_crash_test(&record, &sweep);
    let omissions = super::omissions::notes(&record, operations);
    let Record { info, origin, .. } = record;

    let anomalies: Vec<Anomaly> = sweep.violations().map(anomaly).collect();
    let results = origin.requirements.iter().flat_map(|requirement| {
        assess(requirement, &sweep).into_iter().map(|result| (requirement.clone(), result))
    });
    let results = Vec::from_iter(results);

    let states = sweep.total(|row| row.states);
    let tried = format!(
        "{} from {} of {} kinds",
        count(states as usize, "crash state"),
        grouped(sweep.total(|row| row.classes_tried)),
        grouped(sweep.total(|row| row.classes))
    );

    let summary = format!("No violation in {tried}{}.", limits(&sweep, &info));

    let RunInfo { run_id, plan_id, target, workload, nemesis, seed, repro, .. } = info;
    let undecided = Verdict {
        schema: 1,
        run_id,
        plan_id,
        outcome: RunOutcome::Unknown,
        reason: String::new(),
        target,
        workload,
        nemesis,
        seed,
        operations: sweep.operations,
        checks: Vec::new(),
        anomalies,
        faults: Vec::new(),
        coverage: Coverage { met: Vec::from_iter((states > 0).then_some(tried)), missing: Vec::new() },
        repro,
    };
    let mut incidents = Incidents::default();
    incidents.extend(sweep.findings.iter().map(incident).chain(sweep.incidents.clone()));

    // A failure without a crash state leaves nothing to sweep, unless the nodes serve on after it.
    let ended_by =
        sweep.violations().find(|finding| finding.cut.is_none() && !only_reports(&finding.anomaly.kind));
    let ended_by = ended_by.map(anomaly);

    let mut decision =
        Decision::of_states(undecided, sweep.error.clone(), &results, incidents, ended_by.as_ref(), summary);
    let remark = |text: String| Topic::Remark.note(text);
    if decision.outcome == RunOutcome::Valid {
        decision.remarks.extend(listed_apart(&sweep).into_iter().map(remark));
    }
    decision.remarks.extend(sweep.remarks_on_time().into_iter().map(remark));
    decision.remarks.extend(omissions.into_iter().chain(of_options.map(remark)));

    let mut judged = RunVerdict::from(decision);
    let verdict = &mut judged.verdict;
    let is_open = matches!(verdict.outcome, RunOutcome::Unknown | RunOutcome::Infrastructure);
    let doubt = is_open.then(|| verdict.reason.clone());
    verdict.checks.push(Finding::new(judge::CRASH_STATES, states, verdict.anomalies.clone(), doubt).result);
    Ok(judged)
}

/// Whether an anomaly of this kind is only something that a node has said, so that it hinders no trial.
pub(crate) fn only_reports(kind: &str) -> bool {
    kind == "forbidden-log" || checker::assertions::covers(checker::assertions::FAILED, kind)
}

/// That of a violation has the id of its anomaly.
fn incident(finding: &CrashFinding) -> Incident {
    let mut incident = finding.incident();
    if incident.standing == Standing::Violation {
        incident.id = anomaly(finding).id;
    }
    incident
}

/// Without the operations, which are not those of the run's history.
fn anomaly(finding: &CrashFinding) -> Anomaly {
    let Anomaly { kind, title, explanation, key, .. } = finding.anomaly.clone();
    Anomaly {
        id: crate::files::name(finding.directory.as_ref()).to_owned(),
        kind,
        title,
        explanation: format!("{explanation} {}", finding.circumstances_and_damage()),
        key,
        details: vec![format!("The data directory and the history are in {}.", finding.directory)],
        ..Anomaly::default()
    }
}

/// What a reader would otherwise assume to be tested.
fn limits(sweep: &Sweep, info: &RunInfo) -> String {
    let has_power_failures = sweep.crashes.iter().any(|row| row.crash.is_power_failure());
    let nodes = if info.nodes.len() == 1 { ", with one node" } else { "" };
    let crashes = if has_power_failures { "" } else { ", without power failures" };
    format!("{nodes}{crashes}")
}

fn listed_apart(sweep: &Sweep) -> Vec<String> {
    let sentence = |(standing, what): (Standing, &str)| {
        let such = sweep.findings.iter().filter(|finding| finding.standing == standing);
        let states: u64 = such.map(|finding| finding.states).sum();
        (states > 0).then(|| format!("{} {what}.", count(states as usize, "state")))
    };
    let kinds = [
        (
            Standing::Excused(Excuse::StrictDisk),
            "of a disk less orderly than ext4 failed, which only --disk strict counts",
        ),
        (
            Standing::Excused(Excuse::FirstStart),
            "from before the first acknowledged write failed, which only --first-start counts",
        ),
        (
            Standing::Excused(Excuse::TornWrite),
            "with a torn write did not start, which the description allows",
        ),
    ];
    kinds.into_iter().filter_map(sentence).collect()
}

fn assess(requirement: &Requirement, sweep: &Sweep) -> Vec<Assessed> {
    let causes = match requirement {
        Requirement::Step { step: Step::Recording } => sweep.untested.clone(),
        Requirement::Step { step: Step::End } => {
            Vec::from_iter((!sweep.is_finished).then(|| "The crash test did not finish.".to_owned()))
        }
        Requirement::Step { step: Step::Assertions } => {
            return vec![shown_if(sweep.assertions_hit.is_some(), requirement)];
        }
        Requirement::Check { name } if name == checker::assertions::NAME => {
            let cause = "No assertion was reported, neither in a recording nor after a crash; `shakedown run` names possible causes.";
            Vec::from_iter((sweep.assertions_hit.unwrap_or(0) == 0).then(|| cause.to_owned()))
        }
        // Each doubt is an entry of its own.
        Requirement::Confirmation => {
            let mut incidents =
                sweep.findings.iter().map(CrashFinding::incident).chain(sweep.incidents.clone());
            let has_doubt = incidents.any(|incident| incident.standing.is_doubt());
            return Vec::from_iter((!has_doubt).then(|| shown_if(true, requirement)));
        }
        // More time does not help a recording that has no states.
        Requirement::CrashStates { least } if !sweep.crashes.is_empty() || sweep.untested.is_empty() => {
            lacking_states(sweep, *least)
        }
        _ => return vec![shown_if(false, requirement)],
    };
    unless_any(causes, requirement)
}

/// Sentences on the states that a verdict still needs.
pub(crate) fn lacking_states(sweep: &Sweep, least: u64) -> Vec<String> {
    let advice = if sweep.was_interrupted {
        "Repeat the crash test, and let it end."
    } else if sweep.given_up_states > sweep.counted_states() {
        "Fix the finding that most states fail like."
    } else {
        "Use a longer --budget."
    };

    let later = sweep.counted_states();
    if later < least {
        return vec![format!(
            "A verdict needs {least} states from after the first acknowledged write, and has {later}. {advice}"
        )];
    }

    let mut missing = Vec::new();
    for (name, is_power_failure) in [("kill", false), ("power failure", true)] {
        let such = |row: &&CrashTally| row.crash.is_power_failure() == is_power_failure;
        if sweep.crashes.iter().filter(such).map(|row| row.classes_tried).max() == Some(0) {
            missing.push(format!("No state after a {name} was tried. {advice}"));
        }
    }
    missing
}
