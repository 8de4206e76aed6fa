//! What the terminal says about each run of a campaign.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use campaign::{PlanHeader, PlannedRun, RunResult, Status, Symptom};

/// How many symptoms the line about a run names.
const SHOWN_SYMPTOMS: usize = 10;

/// `crash, stale (known)`, or why a run without a violation did not pass.
pub(super) fn finding(plan: &PlanHeader, run: &PlannedRun, result: &RunResult) -> String {
    if result.kinds.is_empty() {
        return result.reason.clone();
    }

    // Such a line begins with the word `Known`.
    let is_said = !run.on_baseline && Status::of(plan, run, Some(result)) == Status::Known;
    let marked = |symptom: &Symptom| {
        let is_known = !is_said && plan.tolerates(&run.cell, symptom);
        format!("{}{}", symptom.words(), if is_known { " (known)" } else { "" })
    };
    let symptoms = result.symptoms();
    let mut shown = Vec::from_iter(symptoms.iter().take(SHOWN_SYMPTOMS).map(marked));
    shown.extend(
        (symptoms.len() > SHOWN_SYMPTOMS).then(|| format!("and {} more", symptoms.len() - SHOWN_SYMPTOMS)),
    );
    shown.join(", ")
}

/// One line about a run. Servers and checks choose parts of it, and must not begin lines of their own.
pub(super) fn run_line(plan: &PlanHeader, run: &PlannedRun, text: &str) -> String {
    let mark = if plan.retested_by(run.run).is_some() { " (repeat)" } else { "" };
    format!("{} seed {}{mark}: {text}", run.cell.name, run.seed).replace('\n', "\\n")
}

pub(super) fn word(status: Status) -> &'static str {
    match status {
        Status::Failed => "Violation",
        Status::Infrastructure => "Failed",
        Status::NotRun => "Not run",
        Status::Unknown | Status::LowCoverage => "Unknown",
        Status::Known => "Known",
        Status::Passed => "Valid",
    }
}

pub(super) fn how(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with exit code {code}"),
        (None, Some(signal)) => format!("was ended by signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}
