//! Sums up the states of a sweep from its `crashes.json`. Each of them was [judged](super::observed) when it was tried.

use anyhow::ensure;
use checker::{Anomaly, Claim, Coverage, Finding, RunOutcome, Verdict};
use formats::crash_test::{CrashFinding, CrashTally, Standing, Sweep};
use history::{RunInfo, RunPaths, read_history};
use internal::text::{count, grouped};

use super::{Recorded, RunVerdict};
use crate::store::read_json;

/// The states from after the first acknowledged write that a valid sweep has tried at least.
pub(crate) const LEAST_STATES: u64 = 10;
/// The remark of a sweep that the user has ended.
pub(crate) const INTERRUPTED: &str = "The crash test was interrupted before the end of its budget.";
/// The same remark as `a36a935` stores it in `crashes.json`.
const STORED_INTERRUPTED: &str = "The sweep was interrupted before the end of its budget.";

/// The states are gone, so this repeats no check. Also returns the history of the first recording.
pub(super) fn report(
    paths: &RunPaths,
    info: RunInfo,
    claim: Option<Claim>,
) -> anyhow::Result<(RunVerdict, Recorded)> {
    ensure!(
        claim.is_none(),
        "--consistency: a crash test keeps only the histories of its findings; check one of those"
    );

    let report = RunVerdict { verdict: verdict(paths, info)?, remarks: Vec::new() };
    let history = paths.history();
    Ok((report, if history.exists() { read_history(&history)? } else { Recorded::default() }))
}

fn verdict(paths: &RunPaths, info: RunInfo) -> anyhow::Result<Verdict> {
    let path = Sweep::path(paths);
    let sweep: Sweep = read_json(&path)?;
    ensure!(sweep.schema == Sweep::SCHEMA, "{} was written by a later version of shakedown", path.display());

    let anomalies: Vec<Anomaly> = sweep.violations().map(anomaly).collect();
    let missing = missing(&sweep);
    let states = sweep.total(|row| row.states);
    let tried = format!(
        "{} from {} of {} kinds",
        count(states as usize, "crash state"),
        grouped(sweep.total(|row| row.classes_tried)),
        grouped(sweep.total(|row| row.classes))
    );

    let (outcome, reason) = match (anomalies.first(), &sweep.error, missing.first()) {
        (Some(first), ..) => (RunOutcome::Violation, first.explanation.clone()),
        (_, Some(error), _) => (RunOutcome::Infrastructure, error.clone()),
        (_, _, Some(first)) => (RunOutcome::Unknown, first.clone()),
        _ => (
            RunOutcome::Valid,
            format!("No violation in {tried}{}.{}", limits(&sweep, &info), listed_apart(&sweep)),
        ),
    };

    let doubt = sweep.error.clone().or_else(|| missing.first().cloned()).filter(|_| anomalies.is_empty());
    let Finding { result, anomalies } = Finding::new("crash-states", states, anomalies, doubt);
    let RunInfo { run_id, plan_id, target, workload, nemesis, seed, repro, .. } = info;
    Ok(Verdict {
        schema: 1,
        run_id,
        plan_id,
        outcome,
        reason,
        target,
        workload,
        nemesis,
        seed,
        operations: sweep.operations,
        checks: vec![result],
        anomalies,
        faults: Vec::new(),
        coverage: Coverage { met: Vec::from_iter((states > 0).then_some(tried)), missing },
        repro,
    })
}

/// Without the operations, which are not those of the run's history.
fn anomaly(finding: &CrashFinding) -> Anomaly {
    let Anomaly { kind, title, explanation, key, .. } = finding.anomaly.clone();
    Anomaly {
        id: crate::files::name(finding.directory.as_ref()).to_owned(),
        kind,
        title,
        explanation: format!("{explanation} {}", finding.circumstances),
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

fn listed_apart(sweep: &Sweep) -> String {
    let sentence = |(standing, what): (Standing, &str)| {
        let such = sweep.findings.iter().filter(|finding| finding.standing == standing);
        let states: u64 = such.map(|finding| finding.states).sum();
        (states > 0).then(|| format!(" {} {what}.", count(states as usize, "state")))
    };
    let kinds = [
        (
            Standing::FirstStart,
            "from before the first acknowledged write failed, which only --first-start counts",
        ),
        (Standing::Allowed, "with a torn write did not start, which the description allows"),
    ];
    kinds.into_iter().filter_map(sentence).collect()
}

/// The reasons why the sweep cannot be valid.
fn missing(sweep: &Sweep) -> Vec<String> {
    let mut missing = sweep.untested.clone();
    if !sweep.is_finished {
        missing.push("The crash test did not finish.".to_owned());
    }
    for finding in sweep.findings.iter().filter(|finding| finding.standing == Standing::Unconfirmed) {
        let CrashFinding { anomaly, directory, .. } = finding;
        missing.push(format!("{} That did not happen again; see {directory}.", anomaly.explanation));
    }

    let was_interrupted =
        sweep.remarks.iter().any(|remark| remark == INTERRUPTED || remark == STORED_INTERRUPTED);
    let advice =
        if was_interrupted { "Repeat the crash test, and let it end." } else { "Use a longer --budget." };

    // Without classes the reason is known already.
    let later = sweep.total(|row| row.states).saturating_sub(sweep.first_start_states);
    if later < LEAST_STATES && (missing.is_empty() || !sweep.crashes.is_empty()) {
        missing.push(format!(
            "A verdict needs {LEAST_STATES} states from after the first acknowledged write, and has {later}. \
             {advice}"
        ));
        return missing;
    }

    for (name, is_power_failure) in [("kill", false), ("power failure", true)] {
        let such = |row: &&CrashTally| row.crash.is_power_failure() == is_power_failure;
        if sweep.crashes.iter().filter(such).map(|row| row.classes_tried).max() == Some(0) {
            missing.push(format!("No state after a {name} was tried. {advice}"));
        }
    }
    missing
}
