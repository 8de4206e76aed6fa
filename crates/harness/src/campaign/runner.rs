//! Runs what a plan still has to do on this machine: one thread and one [process](super::process) for each run that the
//! [schedule](super::schedule) starts.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{RwLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use campaign::{PlannedRun, Row, Status, summarize};
use checker::RunOutcome;
use internal::text::count;
use parking_lot::Mutex;
use strum::VariantArray;
use targets::system::is_path;

use super::baseline;
use super::directory::{self, Directory};
use super::jobs::{Admission, Jobs};
use super::lines::{finding, run_line, word};
use super::process::Work;
use super::schedule::{End, Ended, Runner, Schedule, Terms};
use super::shard::Shard;
use super::stand_ins::Originals;
use crate::cluster::lock::ClusterAddresses;
use crate::perform::private_values::PrivateValues;
use crate::plan::arguments::Arguments;
use crate::progress::Progress;
use crate::{files, interrupts};

/// The interval of lines about passed runs in a log.
const QUIET: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub jobs: Jobs,
    pub budget: Option<Duration>,
    pub shard: Option<Shard>,
}

/// Runs everything that has no result. Returns whether the user interrupted it.
pub fn run(directory: &Directory, settings: Settings) -> anyhow::Result<bool> {
    let ended = directory.ended()?;
    let is_mine = |run: &&PlannedRun| settings.shard.is_none_or(|shard| shard.has(run));
    let mine: Vec<&PlannedRun> = directory.plan.runs.iter().filter(is_mine).collect();
    let header = &directory.plan.header;
    let (completed, results) = directory.plan.with_results(std::slice::from_ref(&directory.path))?;
    let summary = summarize(&completed, &directory.plan.runs, results);
    let mut rows = summary.runs;
    rows.retain(|row| row.result.is_some());
    rows.extend(summary.comparison.into_iter().flat_map(|comparison| comparison.runs));

    let pending = mine.iter().copied().filter(|run| !ended.contains(&run.run)).collect();
    let mut schedule = Schedule::new(&directory.plan, pending, rows, settings.budget, settings.jobs.usual());

    // The number of pairs is not known before.
    let counted = Vec::from_iter(mine.iter().filter(|run| !baseline::measures_speed(run)));

    let progress = Progress::new();
    if schedule.is_done() && !Directory::is_unfinished(&directory.path) {
        return Ok(false);
    }
    let clusters = clusters(&mine);
    if settings.jobs.most() > 1 && clusters.values().any(|cluster| !cluster.is_empty()) {
        progress.line("note:", "runs on the same existing cluster take turns");
    }

    let unfinished = directory.path.join(directory::UNFINISHED);
    // This also syncs the folder, and with it the name of the file of results.
    files::write_durably(&unfinished, "")?;

    let shown = progress.clone();
    let interrupted = interrupts::listen(move || {
        shown.line("Interrupted", "ending the present runs; interrupt again to stop at once");
    })?;
    let began = Instant::now();
    let work = Work {
        directory,
        admission: Admission::new(settings.jobs),
        deadline: settings.budget.map(|budget| began + budget),
        interrupted,
        has_failed_fast: AtomicBool::new(false),
        gate: RwLock::new(()),
        clusters,
        full_disk: Mutex::new(None),
        failed: Mutex::new(None),
        progress,
    };
    let mut tally = Tally {
        done: counted.iter().filter(|run| ended.contains(&run.run)).count(),
        all: (!header.is_open_ended()).then_some(counted.len()),
        counts: [0; Status::VARIANTS.len()],
        last_line: began,
    };
    thread::scope(|scope| {
        let (sender, ends) = mpsc::channel();
        schedule.work(&mut Processes { work: &work, scope, began, sender, ends, tally: &mut tally });
    });
    work.progress.clear();

    let was_interrupted = *work.interrupted.borrow();
    let full_disk = work.full_disk.into_inner();
    let failed = work.failed.into_inner();
    if !was_interrupted && full_disk.is_none() && failed.is_none() {
        std::fs::remove_file(&unfinished)
            .with_context(|| format!("cannot remove {}", unfinished.display()))?;
    }

    if let Some(free) = full_disk {
        let left = tally.all.map_or_else(|| "runs".to_owned(), |all| count(all - tally.done, "run"));
        let next = format!("The same command continues with the {left} without a result");
        work.progress.line("Stopped", &format!("{}. {next}", free.message(&directory.path)));
    } else if schedule.has_failed_fast() {
        work.progress.line("Stopped", "at the first failure, because of --fail-fast");
    } else if schedule.queue.missing() > 0 && !was_interrupted && failed.is_none() && tally.all.is_some() {
        let left = count(schedule.queue.missing(), "run");
        work.progress.line("Budget", &format!("{left} did not start, because too little time was left"));
    }
    failed.map_or(Ok(was_interrupted), Err)
}

/// The arguments of a run that name its cluster: the target, and its addresses.
pub(super) fn target(run: &PlannedRun) -> Vec<String> {
    let access = run.arguments.iter().filter(|word| word.starts_with("--at=") || word.starts_with("--tls-"));
    run.arguments.iter().take(1).chain(access).cloned().collect()
}

/// The addresses of each target. A description with a mistake has none, and its runs report the mistake.
fn clusters(runs: &[&PlannedRun]) -> BTreeMap<Vec<String>, ClusterAddresses> {
    let mut clusters = BTreeMap::new();
    for run in runs {
        clusters.entry(target(run)).or_insert_with_key(|words| {
            let may_exist = words.len() > 1 || words.iter().any(|name| is_path(name));
            let chosen = may_exist.then(|| Arguments::parse(words).ok()?.chosen_target().ok()).flatten();
            chosen.map(|target| ClusterAddresses::of(&*target)).unwrap_or_default()
        });
    }
    clusters
}

struct Processes<'scope, 'work> {
    work: &'work Work<'work>,
    scope: &'scope thread::Scope<'scope, 'work>,
    began: Instant,
    sender: mpsc::Sender<thread::Result<Ended>>,
    ends: mpsc::Receiver<thread::Result<Ended>>,
    tally: &'work mut Tally,
}

/// What the terminal shows of the runs so far.
struct Tally {
    done: usize,
    /// `None` if the budget decides how many runs there are.
    all: Option<usize>,
    counts: [usize; Status::VARIANTS.len()],
    last_line: Instant,
}

impl Runner for Processes<'_, '_> {
    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    fn job_time(&self, budget: Duration, running: usize) -> Option<Duration> {
        let admission = &self.work.admission;
        admission.measure();
        if running >= admission.limit() {
            admission.refuse(running);
            return None;
        }
        Some(admission.job_time(budget, running))
    }

    fn are_exclusive(&self, one: &PlannedRun, other: &PlannedRun) -> bool {
        self.work.cluster(one).overlaps(self.work.cluster(other))
    }

    fn start(&mut self, run: &PlannedRun, terms: Terms, running: usize) -> bool {
        let work = self.work;
        if !work.admission.admits(run, !work.cluster(run).is_empty(), running) {
            return false;
        }

        // After a panic, the schedule must not wait for this run.
        let carry_out = std::panic::AssertUnwindSafe({
            let run = run.clone();
            move || work.carry_out(run, &terms)
        });
        let sender = self.sender.clone();
        self.scope.spawn(move || sender.send(std::panic::catch_unwind(carry_out)).is_ok());
        true
    }

    fn wait(&mut self) -> Option<Ended> {
        let ended = self.ends.recv_timeout(self.work.admission.measure()).ok()?;
        let ended = ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic));

        if let End::Result { result, .. } = &ended.end
            && let Some(limit) = self.work.admission.learn(result)
        {
            let text =
                format!("run {} waited for CPUs; going on with at most {limit} at once", ended.run.run);
            self.work.progress.line("note:", &text);
        }
        self.work.admission.end(&ended.run);
        Some(ended)
    }

    fn report(&mut self, row: &Row) {
        let Row { planned: run, status, result: Some(result), .. } = row else { return };
        let Work { directory, progress, .. } = self.work;
        let header = &Originals::of_results([result]).restored(&directory.plan.header);

        // The log of a job has the same readers as its summary.
        let line = |text: &str| {
            let mut text = text.to_owned();
            PrivateValues::of_records(header, [run], [result]).hide(&mut text);
            run_line(header, run, &text)
        };

        if run.on_baseline && *status < Status::Unknown
            || !row.labels.of_baseline.is_empty() && result.has_failure()
        {
            progress.line("Baseline", &line(&finding(header, run, result)));
        }
        if row.only_compares() {
            return progress.now("Campaign", "comparing with the baseline");
        }

        let tally = &mut *self.tally;
        let is_further = header.retested_by(run.run).is_some() || baseline::measures_speed(run);
        tally.done += 1;
        tally.all = tally.all.map(|all| all + usize::from(is_further));
        tally.counts[*status as usize] += 1;

        let counted = tally.counted();
        if *status == Status::Failed && result.outcome != RunOutcome::Violation {
            progress
                .line("Missed", &run_line(header, run, &format!("expected {}, but found none", run.expect)));
        } else if let (Status::Unknown, Some(doubt)) = (status, row.new_doubts(header).first()) {
            progress.line(word(*status), &line(&result.sentence_about(doubt)));
        } else if *status < Status::LowCoverage {
            progress.line(word(*status), &line(&finding(header, run, result)));
        } else if !progress.is_live() && tally.last_line.elapsed() >= QUIET {
            tally.last_line = Instant::now();
            progress.line("Campaign", &counted);
        }
        progress.now("Campaign", &counted);
    }

    fn stop(&mut self) {
        self.work.has_failed_fast.store(true, Ordering::Relaxed);
    }

    fn is_stopped(&self) -> bool {
        let work = self.work;
        *work.interrupted.borrow()
            || work.has_failed_fast.load(Ordering::Relaxed)
            || work.failed.lock().is_some()
            || work.full_disk.lock().is_some()
    }
}

impl Tally {
    fn counted(&self) -> String {
        let named = Status::VARIANTS.iter().zip(self.counts).filter(|(_, count)| *count > 0);
        let named: Vec<String> = named.map(|(status, count)| format!("{count} {}", status.name())).collect();
        match self.all {
            Some(all) => format!("{} of {}: {}", self.done, count(all, "run"), named.join(", ")),
            None => format!("{} so far: {}", count(self.done, "run"), named.join(", ")),
        }
    }
}
