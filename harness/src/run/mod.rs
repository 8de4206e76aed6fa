//! One run: plan → cluster → load and faults → heal → final reads → verdict → report.
//!
//! After an error everything that was recorded is kept, checked as far as possible, and reported.

pub(crate) mod client_test;
mod cluster;
pub(crate) mod cluster_lock;
mod convergence;
mod execute;
mod fail_fast;
mod final_reads;
mod home;
mod load;
mod load_extension;
mod log_cause;
pub(crate) mod logs;
pub(crate) mod machine;
pub(crate) mod overhead;
mod phase;
pub(crate) mod progress;
pub(crate) mod record;
mod recorder;
mod short_path;
mod sought;
mod stall;
mod stop;

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;
use checker::{Budget, RunOutcome, Verdict};
use history::{History, MissingFault, RunInfo, RunPaths, RunPhase};
use internal::text::count;
use targets::Situation;
use tokio::sync::watch;

use self::progress::Progress;
use crate::judge::{self, check_progress};
use crate::plan::binary::Binaries;
use crate::plan::{self, Plan, addresses};
use crate::store::{self, OpenRun, redact};
use crate::{exit, interrupts, print};

pub(crate) struct Outcome {
    pub(crate) verdict: Verdict,
    pub(crate) code: u8,
    pub(crate) paths: RunPaths,
    /// The time of the first anomaly, in seconds since the start of the load.
    pub(crate) first_anomaly_seconds: Option<f64>,
    pub(crate) interrupted: bool,
}

/// Runs a plan, writes the report, and prints the summary unless the progress is silent.
pub(crate) fn perform(plan: Plan, store: &Path, progress: Progress) -> anyhow::Result<Outcome> {
    let plan = Plan { target: plan.target.for_new_run(), ..plan };
    let shown = progress.clone();
    let rest = "healing, then checking and reporting what was recorded; interrupt again to stop at once";
    let interrupted = interrupts::listen(move || shown.line("Interrupted", rest))?;
    let binaries = Binaries::find(&plan)?;
    plan::missing::check(&plan)?;
    for group in MissingFault::grouped(&plan.left_out) {
        progress.line("Left out", &group);
    }
    let cluster_lock = cluster_lock::acquire(&*plan.target, &progress, &interrupted)?;
    let runtime = runtime(plan.target.properties().clients.is_concurrent)?;
    let (open, record) = runtime.block_on(record::begin(&plan, &binaries, store))?;
    progress.line(
        "Starting",
        &format!("{} ({}, seed {})", open.run_id, count(plan.nodes.len(), "node"), plan.seed),
    );
    if let Some(load) = addresses::load(&plan) {
        progress.line("Loading", &load);
    }
    let unrecorded =
        runtime.block_on(execute::execute(&plan, &binaries, &open.paths, &record, &progress, &interrupted));
    drop(runtime);
    drop(cluster_lock);
    progress.now("Judging", "");
    let outcome = conclude(&plan, open, &record.info, &unrecorded, &progress, &interrupted);
    progress.clear();
    outcome
}

/// The runtime of clients, links and nemesis. If one program serves all clients, its answers wake many tasks at once, and sharing them
/// out between threads takes longer than they do.
fn runtime(has_concurrent_program: bool) -> anyhow::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(if has_concurrent_program { 1 } else { 2 }).enable_all();
    builder.build().context("cannot start the runtime")
}

/// Checks the run, stores the results, and prints the summary.
fn conclude(
    plan: &Plan,
    open: OpenRun,
    info: &RunInfo,
    unrecorded: &judge::Unrecorded,
    progress: &Progress,
    interrupted: &watch::Receiver<bool>,
) -> anyhow::Result<Outcome> {
    let paths = open.paths.clone();
    let kept = || {
        let dir = plan::quoted_path(&paths.dir);
        format!("the recorded files are kept in {dir}; `shakedown report {dir}` completes the report")
    };
    let checked = check_progress::with_progress(progress, Budget::default(), |budget| {
        judge::run_as(&paths, None, budget, unrecorded)
    });
    // Only now, because a check may need what is removed.
    let secrets = plan.target.configuration().secrets();
    let redacted = redact::directory(&paths.dir, &secrets);
    let mut remarks = Vec::new();
    if let Err(error) = store::compress(&paths, &info.nodes) {
        remarks.push(format!("some recorded files stay uncompressed: {error}"));
    }
    let (checked, recorded) = checked.with_context(kept)?;
    let verdict = redact::value(checked.verdict, &secrets);
    remarks.extend(checked.remarks);
    let mut sought = verdict.clone();
    sought.anomalies.retain(|anomaly| plan.sought_kind.as_ref().is_none_or(|kind| *kind == anomaly.kind));
    let first_anomaly_seconds = first_anomaly(&recorded.0, &paths, &sought);
    let last_operation = last_operation(&recorded.0);
    // The report must not show what was removed from the file.
    let recorded = secrets.is_empty().then_some(recorded);
    // A verdict that cannot be stored is still printed.
    let stored = finish(open, info, &verdict, recorded, redacted, &mut remarks).with_context(kept);
    let paths = stored.unwrap_or_else(|error| {
        remarks.push(print::with_causes(&error));
        paths.clone()
    });
    let store = paths.dir.parent().map(Path::to_owned).unwrap_or_default();
    progress.clear();
    for remark in remarks {
        progress.line("note:", &redact::text(&remark, &secrets));
    }
    if let Some(elapsed) = last_operation.and_then(|ended| ended.elapsed().ok()) {
        progress.line("Judged", &format!("{:.1} s after the last operation", elapsed.as_secs_f64()));
    }
    let (code, remark) = exit::expected(&plan.expect, &verdict);
    if !progress.is_silent {
        print!("{}", reports::summary_within(&verdict, Some(&paths), print::width(std::io::stdout())));
        if let Some(remark) = remark {
            println!("{:>12} {remark}", "Expected");
        }
        if let Some(step) = next_step(plan, &verdict) {
            println!("next    {step}");
        }
        print_if_flaky(&store, &verdict);
    }
    Ok(Outcome { verdict, code, paths, first_anomaly_seconds, interrupted: *interrupted.borrow() })
}

/// What the target has not been tested with yet, if its runs have no faults unless they are named.
fn next_step(plan: &Plan, verdict: &Verdict) -> Option<String> {
    if verdict.outcome != RunOutcome::Valid || !plan.nemesis.is_empty() {
        return None;
    }
    plan.target.hint(Situation::ValidWithoutFaults { nodes: plan.nodes.len() })
}

/// Stores the verdict, writes the report, and renames the directory to its final name, unless it still has secrets.
fn finish(
    open: OpenRun,
    info: &RunInfo,
    verdict: &Verdict,
    recorded: Option<judge::Recorded>,
    redacted: io::Result<()>,
    remarks: &mut Vec<String>,
) -> anyhow::Result<RunPaths> {
    if let Err(error) = store::prune_data(&open.paths, &info.nodes, verdict.outcome) {
        remarks.push(format!("the data directories are kept: {error}"));
    }
    judge::write_verdict(&open.paths, verdict)?;
    match crate::cli::recording::render(&open.paths, recorded) {
        Ok(problems) => remarks.extend(problems),
        Err(error) => remarks.push(format!("cannot write the report: {error}")),
    }
    if let Err(error) = redacted {
        remarks.push(format!("the run keeps the name {}, because {error}", open.paths.dir.display()));
        return Ok(open.paths);
    }
    let (paths, not_latest) = open.finish()?;
    remarks.extend(not_latest);
    Ok(paths)
}

/// Prints a line if other runs with the same plan had another outcome.
fn print_if_flaky(store: &Path, verdict: &Verdict) {
    let others = store::other_verdicts(store, &verdict.plan_id, &verdict.run_id);
    let shown = |other: &Verdict| format!("{} was {:?}", other.run_id, other.outcome).to_lowercase();
    let different =
        Vec::from_iter(others.iter().filter(|other| other.outcome != verdict.outcome).map(shown)).join(", ");
    if !different.is_empty() {
        println!("{:>12} other runs with the same plan had another outcome: {different}", "Flaky");
    }
}

/// The end of the operations that prove the first anomaly, in seconds since the start of the load.
pub(crate) fn first_anomaly(history: &History, paths: &RunPaths, verdict: &Verdict) -> Option<f64> {
    let (events, _) = history::read_run_events(&paths.nemesis()).ok()?;
    let load = RunPhase::Load.began(&events)?;
    let operations = &history.operations;
    let end = |index: &u64| {
        let at = operations.position_of(*index)?;
        Some(operations.ret(at).unwrap_or(operations.call(at)))
    };
    let ends = verdict.anomalies.iter().filter_map(|anomaly| anomaly.operations.iter().filter_map(end).max());
    ends.min().map(|end| (end - load).as_secs_f64())
}

/// The end of the last operation of a run.
fn last_operation(history: &History) -> Option<SystemTime> {
    let operations = &history.operations;
    let ends = (0..operations.len()).map(|at| operations.ret(at).unwrap_or(operations.call(at)));
    let origin = Duration::from_millis(history.header.as_ref()?.wall_origin_ms);
    UNIX_EPOCH.checked_add(origin + ends.max()?.into())
}
