//! Reads the result of a run from its directory.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use campaign::{
    Cell, Figures, Goal, IncidentSummary, PlanHeader, PlannedRun, Purpose, Row, RunCoverage, RunIncidents,
    RunResult, SCHEMA,
};
use checker::{Anomaly, Expect, RunOutcome, Verdict};
use history::{RunEntry, RunPaths};
use internal::lists::distinct;
use judge::Ledger;
use judge::crash_test::Sweep;
use judge::ledger::{Entry, Lack, Subject};
use judge::run::StoredVerdict;
use judge::run::stored::read_verdict;
use judge::run_health;
use serde_json::Value;

use super::{artifact, detection, directory, explore};
use crate::store::{PARTIAL, Record, read_json};
use crate::{exit, files};

/// The longest part of the output of a run that is read for its last error, in bytes.
const OUTPUT_BYTES: usize = 4096;

const CUT_OFF: &str = "The end of --budget cut this run off.";

/// The result of a run that has ended, if its store has one. `elapsed` is the time that it took, if known.
pub(crate) fn result(
    campaign: &Path,
    plan: &PlanHeader,
    planned: &PlannedRun,
    elapsed: Option<Duration>,
) -> Option<RunResult> {
    let store = directory::store(planned);
    let is_partial = |run: &PathBuf| files::name(run).ends_with(PARTIAL);
    let judged = files::folders(&campaign.join(&store)).filter(|run| RunPaths::new(run).verdict().exists());
    let first = judged.min_by_key(|run| (is_partial(run), run.clone()))?;
    let paths = RunPaths::new(&first);

    // An incomplete directory counts only for its failures. It may still have secrets, so no report links to it or copies it.
    let result = of_run(&paths, &planned.expect, elapsed)?;
    if is_partial(&first) && !result.has_failure() {
        return None;
    }
    let directory = (!is_partial(&first)).then(|| format!("{store}/{}", files::name(&first)));
    let is_upgrade = planned.purpose == Some(Purpose::Upgrade);
    let is_wanted = planned.step.is_some() || is_upgrade;
    let coverage = (is_wanted || result.has_failure()).then(|| coverage(&paths)).flatten();
    let coverage = coverage.filter(|run| is_wanted || !run.site_hits.is_empty());

    let bugs = Vec::from_iter(plan.past.parts().filter(|bug| bug.is_tested_by(planned)));
    let missed = detection::missed(&paths, &bugs);

    Some(RunResult { run: planned.run, directory, coverage, missed, ..result })
}

/// What a run adds to the coverage of an exploration.
fn coverage(paths: &RunPaths) -> Option<RunCoverage> {
    let StoredVerdict { verdict, .. } = read_verdict(paths).ok()?;
    let record = Record::read(paths).ok()?;
    let metrics: Value = read_json(&paths.metrics()).unwrap_or_default();

    let effective = verdict.faults.iter().filter(|tally| tally.effective > 0);
    let idle = verdict.faults.iter().filter(|tally| tally.injected > 0 && tally.effective == 0);
    let situations = metrics["situations"].as_array().into_iter().flatten();
    let reached = situations.filter(|situation| situation["completed"].as_u64() > Some(0));
    let (events, _) = history::read_run_events(&paths.nemesis()).unwrap_or_default();
    Some(RunCoverage {
        scenarios: explore::scripts::begun(&record.info.schedule, &events),
        is_cut_off: false,
        samples: record.failed_samples.clone(),
        faults: effective.map(|tally| tally.kind.clone()).collect(),
        idle_faults: idle.map(|tally| tally.kind.clone()).collect(),
        recovery_steps: record.origin.recovery_steps.clone(),
        site_hits: record.site_hits.clone(),
        lacks_sites: record.lacks_sites,
        has_disks_for_steps: record.origin.has_disks_for_steps,
        rests_clients: record.origin.rests_clients,
        situations: reached.filter_map(|situation| Some(situation["name"].as_str()?.to_owned())).collect(),
    })
}

/// The run in a directory, or all runs of a store.
pub fn runs(path: &Path) -> Vec<Row> {
    alone(path).map_or_else(|| files::folders(path).filter_map(|run| alone(&run)).collect(), |run| vec![run])
}

/// A run that belongs to no campaign.
fn alone(path: &Path) -> Option<Row> {
    let Record { info, crashes, options, .. } = Record::read(&RunPaths::new(path)).ok()?;
    let result = of_run(&RunPaths::new(path), &info.expect, None)?;
    let cell = Cell::new(&info.target, &info.workload, info.nemesis, info.nodes.len()).varied(options.vary);
    let planned = PlannedRun {
        run: 1,
        cell: if crashes.is_some() { cell.swept() } else { cell },
        seed: info.seed,
        arguments: arguments(&info.repro),
        time_limit_ms: info.time_limit_ms,
        extend_ms: info.extend_ms.unwrap_or_default(),
        sweep: None,
        expect: info.expect,
        earlier: None,
        step: None,
        purpose: None,
        on_baseline: false,
        site_aims: Default::default(),
    };
    Some(Row::new(&PlanHeader::default(), planned, Some(result)))
}

/// The options of a command as a plan has them: `--nodes=3`.
fn arguments(command: &str) -> Vec<String> {
    command.split(" --").map(|option| format!("--{}", option.replacen(' ', "=", 1))).collect()
}

fn of_run(paths: &RunPaths, expect: &str, elapsed: Option<Duration>) -> Option<RunResult> {
    let stored: StoredVerdict = read_verdict(paths).ok()?;
    let (entries, _) = history::read_run_entries(&paths.nemesis()).unwrap_or_default();
    let incidents = incidents(paths, &stored, &entries);
    let anomalies = incidents.violations();
    let doubts = incidents.doubts();
    let on_strict_disk = incidents.on_strict_disk();
    let excused = stored.incidents.iter().filter(|one| one.standing.is_excused()).count() as u32;

    let detectors = detection::detectors(paths, &stored);

    let verdict = stored.verdict;
    let record = Record::read(paths).ok()?;
    let missing_faults = record.missing_faults();
    let Record { info, origin, starved_share, .. } = record;
    let metrics: Value = read_json(&paths.metrics()).unwrap_or_default();
    let code = exit::expected(&expect.parse().unwrap_or(Expect::Valid), &verdict).0;
    let kinds = distinct(anomalies.iter().map(|anomaly| anomaly.symptom.kind.clone()));
    let detected_s = anomalies.iter().filter_map(|anomaly| anomaly.detected_s).min_by(f64::total_cmp);
    let (kind, title) = shown_failure(paths, &verdict).unzip();

    let sweep = Sweep::read(paths).ok().flatten();
    let swept_s = sweep.as_ref().map(|sweep| (info.time_limit_ms + sweep.elapsed_ms) as f64 / 1e3);
    let recorded = swept_s.or(metrics["run_s"].as_f64()).unwrap_or_default();
    let processors = ["processors", "processor"].iter().filter_map(|name| info.environment.get(*name));
    let machine = Vec::from_iter(processors.map(String::as_str)).join(" × ");
    let result = RunResult {
        run: 1,
        outcome: verdict.outcome,
        code,
        detected_s,
        kind,
        title,
        kinds,
        anomalies,
        doubts,
        ledger: stored.ledger,
        on_strict_disk,
        detectors,
        missed: Vec::new(),
        excused,
        missing_faults,
        started_ms: info.started_wall_ms,
        seconds: rounded(elapsed.map_or(recorded, |time| time.as_secs_f64())),
        directory: None,
        target_version: info.target_version,
        version_end: None,
        target_digest: info.target_digest,
        build_digest: origin.build_digest,
        wider_digest: origin.wider_digest,
        seed_version: origin.seed_version,
        machine,
        starved_share,
        figures: figures(&verdict, &metrics, sweep.as_ref()),
        assertions: Goal::of_run(paths),
        coverage: None,
        repro: verdict.repro,
        needs: origin.needs,
        reason: verdict.reason,
        headline: stored.headline.filter(|_| verdict.outcome != RunOutcome::Valid),
        private_values: Vec::new(),
        schema: SCHEMA,
    };
    Some(RunResult { private_values: artifact::private_parts(paths, &result), ..result })
}

fn incidents<'a>(paths: &RunPaths, stored: &'a StoredVerdict, entries: &'a [RunEntry]) -> RunIncidents<'a> {
    let anomalies = &stored.verdict.anomalies;

    // The findings of a sweep are not part of its history.
    let entries = (!Sweep::path(paths).exists()).then_some(entries);
    let needs_history = entries.is_some() && anomalies.iter().any(|anomaly| !anomaly.operations.is_empty());
    let history = needs_history.then(|| history::read_history(&paths.history()).unwrap_or_default());

    let end_of_proof = |anomaly: &Anomaly| {
        let operations = &history.as_ref()?.0.operations;
        let positions = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
        Some((
            anomaly.id.clone(),
            positions.map(|at| operations.ret(at).unwrap_or(operations.call(at))).max()?,
        ))
    };
    let ends = anomalies.iter().filter_map(end_of_proof).collect();

    let proofs =
        if anomalies.is_empty() { BTreeMap::new() } else { reports::proofs(&stored.verdict, paths, history) };
    RunIncidents { stored, entries, ends, proofs }
}

/// Whether a result would not have passed without its failures, and no part of its test is in doubt.
pub(super) fn is_only_unfinished(result: &RunResult) -> bool {
    let has_symptoms = result.outcome == RunOutcome::Violation || !result.doubts.is_empty();
    has_symptoms
        && result.doubts.iter().all(IncidentSummary::has_symptom)
        && result.unexplained_lack().is_some()
}

/// The result of a run that the end of an exploration has stopped. It counts for what it has seen and covered.
pub(super) fn cut_off(mut result: RunResult) -> RunResult {
    if result.has_failure() && !is_only_unfinished(&result) {
        return result;
    }

    // An error of the harness may be no more than a consequence of the interrupt.
    let entries = &mut result.ledger.entries;
    entries.retain(|entry| entry.lack() != Some(&Lack::Broken));
    entries.insert(0, Entry::open(Subject::End, Lack::Interrupted, CUT_OFF.to_owned()));
    result.coverage.get_or_insert_default().is_cut_off = true;
    if result.has_failure() {
        return result;
    }

    RunResult {
        outcome: RunOutcome::Unknown,
        code: exit::UNKNOWN,
        reason: CUT_OFF.to_owned(),
        headline: Some(CUT_OFF.to_owned()),
        kind: None,
        title: None,
        ..result
    }
}

/// The kind of the failure that the verdict begins with, and its name in words.
fn shown_failure(paths: &RunPaths, verdict: &Verdict) -> Option<(String, String)> {
    if !matches!(verdict.outcome, RunOutcome::Violation | RunOutcome::Infrastructure) {
        return None;
    }
    let (events, _) = history::read_run_events(&paths.nemesis()).unwrap_or_default();

    // The recording of a crash test has no event for its first acknowledged write.
    let has_started = history::RunPhase::Load.began(&events).is_some();
    if !has_started && run_health::failed_start(&events).is_some() {
        return Some((run_health::NOT_STARTED.to_owned(), "node did not start".to_owned()));
    }
    if !has_started && verdict.anomalies.is_empty() && run_health::never_served(&events) {
        return Some((run_health::NOT_STARTED.to_owned(), "system did not serve".to_owned()));
    }
    let anomaly = verdict.anomalies.first()?;
    Some((anomaly.kind.clone(), anomaly.name().to_owned()))
}

/// The result of a run that left no directory.
pub fn broken(campaign: &Path, planned: &PlannedRun, elapsed: Duration, how: &str) -> RunResult {
    let log = format!("{}/output.log", directory::store(planned));
    let output = fs::read(campaign.join(&log)).unwrap_or_default();
    let output = String::from_utf8_lossy(&output[output.len().saturating_sub(OUTPUT_BYTES)..]).into_owned();
    let error = output.rfind("error: ").map(|at| output[at + "error: ".len()..].trim().to_owned());
    let reason = error.unwrap_or_else(|| format!("The run has no result; it {how}. Its output is in {log}."));
    RunResult {
        run: planned.run,
        outcome: RunOutcome::Infrastructure,
        code: exit::INFRASTRUCTURE,
        headline: Some(reason.clone()),
        reason,
        kind: None,
        title: None,
        kinds: Vec::new(),
        anomalies: Vec::new(),
        doubts: Vec::new(),
        ledger: Ledger::default(),
        on_strict_disk: Vec::new(),
        detectors: Vec::new(),
        missed: Vec::new(),
        excused: 0,
        private_values: Vec::new(),
        missing_faults: Vec::new(),
        started_ms: 0,
        seconds: rounded(elapsed.as_secs_f64()),
        detected_s: None,
        directory: None,
        target_version: String::new(),
        version_end: None,
        target_digest: String::new(),
        build_digest: None,
        wider_digest: None,
        seed_version: planned.cell.seed_version(),
        machine: String::new(),
        starved_share: None,
        repro: String::new(),
        needs: None,
        figures: Figures::default(),
        assertions: Vec::new(),
        coverage: None,
        schema: SCHEMA,
    }
}

/// The result of a run whose exit code says that it found a violation, and whose directory is incomplete.
pub(crate) fn unstored_violation(campaign: &Path, planned: &PlannedRun, elapsed: Duration) -> RunResult {
    let store = directory::store(planned);
    let reason = format!(
        "The run found a violation, but could not store its report. `shakedown report` completes the run in {store}."
    );
    let rest = broken(campaign, planned, elapsed, "ended");
    RunResult { outcome: RunOutcome::Violation, code: exit::VIOLATION, reason, headline: None, ..rest }
}

/// Whether the run in a store has recorded that the disk had too little space.
pub(crate) fn lacked_space(store: &Path) -> bool {
    let mut records = files::folders(store).flat_map(|run| Record::read(&RunPaths::new(run)));
    records.any(|record| record.lacked_space)
}

/// Removes what an interrupted run has left.
pub fn clear(store: &Path) {
    // What cannot be removed does no harm: the next run has a directory of its own.
    let _kept = crate::own_files::remove_store(store);
}

fn figures(verdict: &Verdict, metrics: &Value, sweep: Option<&Sweep>) -> Figures {
    let availability = &metrics["availability"];
    Figures {
        ok: verdict.operations.ok,
        ok_per_s: metrics["ok_per_s"].as_f64(),
        response_p50_ms: metrics["response_time"]["outside_faults"]["p50_ms"].as_f64(),
        response_p99_ms: metrics["response_time"]["outside_faults"]["p99_ms"].as_f64(),
        all_p50_ms: metrics["response_time"]["all_outside_faults"]["p50_ms"].as_f64(),
        all_p99_ms: metrics["response_time"]["all_outside_faults"]["p99_ms"].as_f64(),
        unserved_share: metrics["response_time"]["unserved_share_outside_faults"].as_f64(),
        unserved_ms: availability["longest_unserved_ms"].as_f64(),
        served_after_heal_ms: availability["served_after_heal_ms"].as_f64(),
        failed_requests: serde_json::from_value(metrics["failed_requests"].clone()).ok(),
        failed_requests_before_upgrade: serde_json::from_value(
            metrics["failed_requests_before_upgrade"].clone(),
        )
        .ok(),
        forced_stops: metrics["forced_stops"].as_u64().or_else(|| sweep?.forced_stops),
        sweep: sweep.map(Sweep::figures),
        functions: serde_json::from_value(metrics["functions"].clone()).unwrap_or_default(),
    }
}

/// Milliseconds are precise enough.
fn rounded(seconds: f64) -> f64 {
    (seconds * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests {
    use campaign::Status;

    use super::*;
    use crate::campaign::plan::CampaignPlan;
    use crate::campaign::plan::tests::inputs;

    #[test]
    fn run_that_is_cut_off_keeps_what_it_has_seen() {
        let CampaignPlan { header, runs, .. } = CampaignPlan::new(&inputs(1, &[(2, 1)], &[]));
        let status = |result| Status::of(&header, &runs[0], Some(&cut_off(result)));

        let nothing = broken("".as_ref(), &runs[0], Duration::ZERO, "");
        let not_started = RunResult { kind: Some(run_health::NOT_STARTED.into()), ..nothing.clone() };
        let violation =
            RunResult { outcome: RunOutcome::Violation, code: exit::VIOLATION, ..nothing.clone() };
        let doubts = vec![IncidentSummary::default()];
        let doubt =
            RunResult { outcome: RunOutcome::Unknown, code: exit::UNKNOWN, doubts, ..nothing.clone() };

        assert_eq!(
            [nothing, not_started, violation, doubt].map(status),
            [Status::LowCoverage, Status::Infrastructure, Status::Failed, Status::Unknown]
        );
    }
}
