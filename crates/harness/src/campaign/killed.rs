//! Finds what the runs of a campaign had seen when they were killed. A CI job that is killed gets no second start, only a merge.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use ::judge::incident::Standing;
use anyhow::Context;
use campaign::{IncidentSummary, PlanHeader, PlannedRun, RunResult};
use checker::symptom::Symptom;
use checker::{Budget, Expect, RunOutcome};
use history::RunPaths;
use internal::lists::distinct;

use super::directory::{self, Directory};
use super::plan::CampaignPlan;
use super::{collect, process};
use crate::perform::survey::Survey;
use crate::store::{PARTIAL, is_being_written};
use crate::{exit, files, judge, perform};

/// Gives a verdict to the runs of a store that did not end by themselves. If that fails, the run stays as it is.
pub(super) fn complete(store: &Path) -> anyhow::Result<()> {
    for folder in files::folders(store) {
        let Some(name) = files::name(&folder).strip_suffix(PARTIAL) else { continue };
        let paths = RunPaths::new(&folder);
        if paths.verdict().exists() {
            continue;
        }

        // `report` also removes the secrets.
        let mut report = Command::new(files::this_executable()?);
        let output =
            report.arg("report").arg(&folder).output().context("cannot judge a run that was cut off")?;
        if !output.status.success() {
            continue;
        }

        // After a failure, the merge searches the run itself or withholds it.
        let _unsearched = perform::stored_secrets(&paths).and_then(|secrets| {
            Survey::complete(&paths, &Vec::from_iter(secrets.iter().map(String::as_str)))
        });

        // Another merge may do the same.
        let whole = folder.with_file_name(name);
        let renamed =
            std::fs::rename(&folder, &whole).or_else(|error| whole.is_dir().then_some(()).ok_or(error));
        renamed.with_context(|| format!("cannot rename {}", folder.display()))?;
    }
    Ok(())
}

/// The results of the runs that have started in a directory, have not ended, and decide something.
pub(super) fn results(path: &Path, plan: &CampaignPlan) -> anyhow::Result<Vec<RunResult>> {
    if !Directory::is_unfinished(path) {
        return Ok(Vec::new());
    }
    let header = &plan.header;
    let ended = BTreeSet::from_iter(directory::results(path)?.iter().map(|result| result.run));

    let mut results = Vec::new();
    for store in distinct(files::folders(&path.join("runs"))) {
        let Some(run) = planned(plan, &store).filter(|run| !ended.contains(&run.run)) else { continue };
        if store != path.join(directory::store(&run)) {
            continue;
        }

        let is_readable = files::folders(&store).all(|run| is_quotable(&RunPaths::new(run)));
        let is_complete = is_readable && complete(&store).is_ok();

        let result = is_complete.then(|| collect::result(path, header, &run, None)).flatten();
        let result = result
            .or_else(|| files::folders(&store).find_map(|folder| kinds_only(path, header, &run, folder)));
        if let Some(mut result) = result.filter(|result| process::is_decided(header, &run, result)) {
            result.abridge(&|symptom| header.tolerates(&run.cell, symptom));
            results.push(result);
        }
    }
    Ok(results)
}

/// The name of a store begins with the number of its run.
fn planned(plan: &CampaignPlan, store: &Path) -> Option<PlannedRun> {
    let number: u32 = files::name(store).split_once('-')?.0.parse().ok()?;
    let origin = plan.header.retested_by(number);
    let run = plan.runs.get(origin.unwrap_or(number).checked_sub(1)? as usize)?;
    Some(if origin.is_some() { plan.header.retest(run, number) } else { run.clone() })
}

/// Whether the run has stopped, and this process can tell the secrets in its texts.
fn is_quotable(paths: &RunPaths) -> bool {
    let knows_values =
        |survey: Option<Survey>| survey.is_none_or(|survey| survey.require_variables().is_ok());
    !is_being_written(&paths.dir) && Survey::read(paths).is_ok_and(knows_values)
}

/// The result of a run with a violation that cannot get its report here. It has only words of shakedown's own.
fn kinds_only(campaign: &Path, header: &PlanHeader, run: &PlannedRun, folder: PathBuf) -> Option<RunResult> {
    let paths = RunPaths::new(folder);
    let judged = judge::run_as(&paths, None, &Budget::default(), &perform::search_killed_run(&paths));
    let judge::RunVerdict { verdict, incidents, .. } = judged.ok()?.0;

    // Without its name, a known failure would look like another bug.
    let violations = incidents.iter().filter(|incident| incident.standing == Standing::Violation);
    let unknown =
        violations.map(|incident| &incident.symptom).filter(|one| !header.tolerates(&run.cell, one));

    // After a colon, a kind has the name of an assertion.
    let without_name = |symptom: &Symptom| match symptom.kind.split_once(':') {
        Some((kind, _)) => Symptom::of_kind(kind),
        None => Symptom { name: String::new(), ..symptom.clone() },
    };
    let symptoms = distinct(unknown.map(without_name));
    if verdict.outcome != RunOutcome::Violation || symptoms.is_empty() {
        return None;
    }

    let result = collect::unstored_violation(campaign, run, Duration::ZERO);
    let incident = |symptom: &Symptom| IncidentSummary {
        symptom: symptom.clone(),
        explanation: result.reason.clone(),
        ..IncidentSummary::default()
    };
    Some(RunResult {
        code: exit::expected(&run.expect.parse().unwrap_or(Expect::Valid), &verdict).0,
        kinds: distinct(symptoms.iter().map(|symptom| symptom.kind.clone())),
        anomalies: symptoms.iter().map(incident).collect(),
        ..result
    })
}
