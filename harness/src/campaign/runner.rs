//! Runs what a plan still has to do: one process per run, several at once.
//!
//! The runs end with this process, however it ends: the kernel kills them (`PR_SET_PDEATHSIG`), and their guardians kill the
//! nodes. The signal is sent when the *thread* that started a process ends, so each thread waits for its run.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::RwLock;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use campaign::{PlanHeader, PlannedRun, Row, RunResult, Status, summarize};
use checker::{Expect, RunOutcome};
use internal::text::count;
use judge::campaign_link::CampaignLink;
use parking_lot::{Condvar, Mutex};
use rustix::process::{Pid, Signal, kill_process};
use strum::VariantArray;
use targets::system::is_path;
use tokio::sync::watch;

use super::directory::{self, Directory};
use super::jobs::{self, Admission, Jobs};
use super::lines::{finding, how, run_line, word};
use super::order::{Queue, SoFar};
use super::shard::Shard;
use super::shares::Shares;
use super::stand_ins::Originals;
use super::timing::Overheads;
use super::{baseline, collect, killed, timing};
use crate::cluster::lock::ClusterAddresses;
use crate::perform::private_values::PrivateValues;
use crate::plan::arguments::Arguments;
use crate::progress::Progress;
use crate::recorder::machine::FreeSpace;
use crate::store::SweepOptions;
use crate::{exit, files, interrupts};

/// How often a running process is looked at.
const POLL: Duration = Duration::from_millis(50);
/// How long an interrupted run may take to heal, check and report.
const GRACE: Duration = Duration::from_secs(90);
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
    let violations = summary.runs.iter().filter(|row| is_violation(row.status)).cloned().collect();
    let mut rows = summary.runs;
    rows.retain(|row| row.result.is_some());
    rows.extend(summary.comparison.into_iter().flat_map(|comparison| comparison.runs));

    let pending = mine.iter().copied().filter(|run| !ended.contains(&run.run)).collect();
    let queue = Queue::new(&directory.plan, pending, settings.budget);

    // The number of pairs is not known before.
    let counted = Vec::from_iter(mine.iter().filter(|run| !baseline::measures_speed(run)));

    let progress = Progress::new();
    if queue.is_done(&rows) && !Directory::is_unfinished(&directory.path) {
        return Ok(false);
    }
    let clusters = clusters(&mine);
    if settings.jobs.most() > 1 && clusters.values().any(|cluster| !cluster.is_empty()) {
        progress.line("note:", "runs on the same existing cluster take turns");
    }

    let unfinished = directory.path.join(directory::UNFINISHED);
    files::write(&unfinished, "")?;

    let shown = progress.clone();
    let interrupted = interrupts::listen(move || {
        shown.line("Interrupted", "ending the present runs; interrupt again to stop at once");
    })?;
    let work = Work {
        directory,
        admission: Admission::new(settings.jobs),
        budget: settings.budget,
        deadline: settings.budget.map(|budget| Instant::now() + budget),
        interrupted,
        gate: RwLock::new(()),
        clusters,
        run_ended: Condvar::new(),
        state: Mutex::new(State {
            done: counted.iter().filter(|run| ended.contains(&run.run)).count(),
            all: (!header.is_open_ended()).then_some(counted.len()),
            queue,
            runs: Runs {
                rows,
                violations,
                running: Vec::new(),
                overheads: Overheads::default(),
                shares: Shares::of(header, settings.budget, settings.jobs.usual()),
            },
            full_disk: None,
            counts: [0; Status::VARIANTS.len()],
            last_line: Instant::now(),
            failed: None,
        }),
        progress,
    };
    thread::scope(|scope| {
        let work = &work;
        while let Some(run) = work.next() {
            scope.spawn(move || work.carry_out(&run));
        }
    });
    work.progress.clear();
    let was_interrupted = *work.interrupted.borrow();
    let state = work.state.into_inner();
    if !was_interrupted && state.full_disk.is_none() && state.failed.is_none() {
        std::fs::remove_file(&unfinished)
            .with_context(|| format!("cannot remove {}", unfinished.display()))?;
    }
    if let Some(free) = state.full_disk {
        let left = state.all.map_or_else(|| "runs".to_owned(), |all| count(all - state.done, "run"));
        let next = format!("The same command continues with the {left} without a result");
        work.progress.line("Stopped", &format!("{}. {next}", free.message(&directory.path)));
    } else if state.has_failed_fast(header) {
        work.progress.line("Stopped", "at the first failure, because of --fail-fast");
    } else if state.queue.missing() > 0 && !was_interrupted && state.failed.is_none() && state.all.is_some() {
        let left = count(state.queue.missing(), "run");
        work.progress.line("Budget", &format!("{left} did not start, because too little time was left"));
    }
    state.failed.map_or(Ok(was_interrupted), Err)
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

/// What the threads share.
struct Work<'a> {
    directory: &'a Directory,
    admission: Admission,
    budget: Option<Duration>,
    deadline: Option<Instant>,
    interrupted: watch::Receiver<bool>,
    /// Held for writing by a run that needs the machine for itself.
    gate: RwLock<()>,
    /// By target.
    clusters: BTreeMap<Vec<String>, ClusterAddresses>,
    run_ended: Condvar,
    state: Mutex<State<'a>>,
    progress: Progress,
}

struct State<'a> {
    queue: Queue<'a>,
    runs: Runs<'a>,
    /// What was left when the disk was found full.
    full_disk: Option<FreeSpace>,
    done: usize,
    /// `None` if the budget decides how many runs there are.
    all: Option<usize>,
    counts: [usize; Status::VARIANTS.len()],
    last_line: Instant,
    /// Why the campaign cannot go on.
    failed: Option<anyhow::Error>,
}

/// The runs that have started, and what follows from them for the next one.
struct Runs<'a> {
    running: Vec<PlannedRun>,
    /// The runs that have a result.
    rows: Vec<Row>,
    /// Those that have failed, or are known to fail.
    violations: Vec<Row>,
    overheads: Overheads,
    shares: Shares<'a>,
}

impl<'a> Work<'a> {
    fn carry_out(&self, run: &PlannedRun) {
        let is_alone = timing::runs_alone(run);
        let _alone = is_alone.then(|| self.gate.write());
        let _beside_others = (!is_alone).then(|| self.gate.read());
        let began = Instant::now();
        let performed = self.perform(run);

        let mut state = self.state.lock();
        if let Err(error) = performed {
            state.failed.get_or_insert(error);
        }
        state.end(run, began.elapsed());
        self.admission.end(run);
        self.run_ended.notify_all();
    }

    /// The next run that ends in time, as soon as there is room for it. Waits while others run, because they may free a cluster or
    /// call for retests.
    fn next(&self) -> Option<PlannedRun> {
        loop {
            let until_sample = self.admission.measure();
            let mut state = self.state.lock();
            if *self.interrupted.borrow()
                || state.failed.is_some()
                || state.full_disk.is_some()
                || state.has_failed_fast(&self.directory.plan.header)
            {
                return None;
            }

            if let Some(run) = self.take_with_room(&mut state) {
                state.runs.running.push(run.clone());
                return Some(run);
            }
            if state.runs.running.is_empty() {
                return None;
            }
            self.run_ended.wait_for(&mut state, until_sample);
        }
    }

    /// A run without room keeps its place, so that lighter runs cannot overtake it all night.
    fn take_with_room(&self, state: &mut State<'_>) -> Option<PlannedRun> {
        let running = state.runs.running.len();
        if running >= self.admission.limit() {
            self.admission.refuse(running);
            return None;
        }
        if let Some(budget) = self.budget {
            state.runs.shares.divide(self.admission.job_time(budget, running));
        }

        let pending = state.queue.pending.clone();
        let run = self.take(state)?;
        if self.admission.admits(&run, !self.cluster(&run).is_empty(), running) {
            return Some(run);
        }
        state.queue.pending = pending;
        None
    }

    fn take(&self, State { queue, runs, .. }: &mut State<'_>) -> Option<PlannedRun> {
        let so_far = SoFar { ended: &runs.rows, violations: &runs.violations, running: &runs.running };
        let can_start =
            |run: &PlannedRun| self.can_start(run, runs) && runs.shares.allows(run, &runs.running);
        queue.take(so_far, &can_start, &|| self.retest(runs))
    }

    fn retest(&self, runs: &Runs<'_>) -> Option<PlannedRun> {
        let header = &self.directory.plan.header;
        let has_symptom = |result: &RunResult| result.has_failure() || !result.on_strict_disk.is_empty();
        let has_symptoms = runs.rows.iter().flat_map(|row| &row.result).any(has_symptom);
        if !has_symptoms && header.past.bugs.is_empty() || !runs.shares.has_retests() {
            return None;
        }

        let fits =
            |run: &PlannedRun| self.can_start(run, runs) && runs.shares.allows_retest_of(run, &runs.running);

        // The record of bugs may come from a published summary.
        let header = Originals::of_results(runs.rows.iter().flat_map(|row| &row.result)).restored(header);
        header.next_retest(&runs.rows, &runs.running, fits)
    }

    fn can_start(&self, run: &PlannedRun, runs: &Runs<'_>) -> bool {
        let is_blocked = || runs.running.iter().any(|other| self.cluster(other).overlaps(self.cluster(run)));
        let has_time =
            timing::can_reach_verdict(&self.directory.plan.header, &runs.rows, run, self.time_left());
        has_time && self.spare(run, runs.overheads.of(run)).is_some() && !is_blocked()
    }

    /// The same run in the plan; `None` for a retest, which nobody misses.
    fn planned(&self, run: &PlannedRun) -> Option<&'a PlannedRun> {
        self.directory.plan.runs.get(run.run as usize - 1)
    }

    fn cluster(&self, run: &PlannedRun) -> &ClusterAddresses {
        &self.clusters[&target(run)]
    }

    /// How much time is left after the end of a run that starts at present.
    fn spare(&self, run: &PlannedRun, overhead: Duration) -> Option<Duration> {
        let needed = timing::reserved(run) + overhead;
        self.time_left().map_or(Some(Duration::MAX), |left| left.checked_sub(needed))
    }

    fn time_left(&self) -> Option<Duration> {
        self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    fn perform(&self, run: &PlannedRun) -> anyhow::Result<()> {
        // A kill may have come between the end of the run and its line, or after the run had seen a failure.
        killed::complete(&self.directory.store(run))?;
        let ended = collect::result(&self.directory.path, &self.directory.plan.header, run, None)
            .filter(|result| is_decided(&self.directory.plan.header, run, result));
        if let Some(result) = ended {
            return self.add(run, result);
        }

        // The run takes the lock itself. Waiting for it here shows the wait, and keeps it out of the run's time.
        let overhead = self.state.lock().runs.overheads.of(run);
        let spare = || self.spare(run, overhead).filter(|_| !*self.interrupted.borrow());
        drop(self.cluster(run).lock(&self.progress, &|| spare().is_none())?);

        collect::clear(&self.directory.store(run));
        let Some(spare) = spare().filter(|_| self.has_space()) else {
            if let Some(planned) = self.planned(run) {
                self.state.lock().queue.pending.push_front(planned);
            }
            return Ok(());
        };
        let began = Instant::now();
        let child = self.start(run, spare)?;
        self.admission.watch(run, child.id(), self.directory.store(run));
        let (status, was_stopped) = self.wait(run, child)?;
        let elapsed = began.elapsed();
        let was_killed = status.signal().is_some();
        // A shortage may end a run before it has judged what it recorded.
        if was_stopped || was_killed || status.code() == Some(exit::INFRASTRUCTURE.into()) {
            killed::complete(&self.directory.store(run))?;
        }

        // Unless it had seen a failure, a run that was killed from outside is a failure of the test.
        let result = collect::result(&self.directory.path, &self.directory.plan.header, run, Some(elapsed));
        let is_decided = |result: &RunResult| is_decided(&self.directory.plan.header, run, result);
        let result = result.filter(|result| was_stopped || !was_killed || is_decided(result));
        let result = result.or_else(|| self.unstored_violation(run, status, elapsed));
        if !result.as_ref().is_some_and(is_decided) && self.lacked_space(run, result.is_some()) {
            return Ok(());
        }

        let result = match result {
            Some(result) if was_stopped && is_decided(&result) => result,
            // It may have seen anything, so its files are kept.
            None if status.signal() == Some(Signal::KILL.as_raw()) => {
                collect::broken(&self.directory.path, run, elapsed, &how(status))
            }
            _ if was_stopped
                && self.is_over()
                && (run.step.is_some() || run.purpose.is_some())
                && self.directory.plan.header.is_open_ended() =>
            {
                collect::cut_off(
                    result.unwrap_or_else(|| collect::broken(&self.directory.path, run, elapsed, "")),
                )
            }
            _ if was_stopped => {
                collect::clear(&self.directory.store(run));
                self.state.lock().queue.pending.extend(self.planned(run));
                return Ok(());
            }
            Some(mut result) => {
                // The answer can then tell whether a longer budget would help.
                if let Some(coverage) = result.coverage.as_mut().filter(|coverage| coverage.is_low) {
                    coverage.is_cut_off = timing::has_used_up(run, spare, elapsed);
                }
                self.state.lock().runs.overheads.learn(&self.directory.plan.header, run, &result);
                result
            }
            None => collect::broken(&self.directory.path, run, elapsed, &how(status)),
        };
        self.add(run, result)
    }

    fn is_over(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// A run that has found a violation and could not store its report must not be forgotten or repeated.
    fn unstored_violation(
        &self,
        run: &PlannedRun,
        status: ExitStatus,
        elapsed: Duration,
    ) -> Option<RunResult> {
        let expects_valid = matches!(run.expect.parse(), Ok(Expect::Valid));
        let is_violation = expects_valid && status.code() == Some(exit::VIOLATION.into());
        is_violation.then(|| collect::unstored_violation(&self.directory.path, run, elapsed))
    }

    /// Whether another run can start. If not, the campaign stops.
    fn has_space(&self) -> bool {
        let free = FreeSpace::of(&self.directory.path);
        if free.is_full() {
            self.state.lock().full_disk = Some(free);
        }
        !free.is_full()
    }

    /// Whether a run has failed for lack of disk space. It gets no result, so that the same command repeats it.
    fn lacked_space(&self, run: &PlannedRun, has_result: bool) -> bool {
        let store = self.directory.store(run);
        let free = FreeSpace::of(&self.directory.path);
        let lacked_space = collect::lacked_space(&store) || free.is_full() && !has_result;
        if !lacked_space {
            return false;
        }

        // If the run itself has filled the disk, the others can go on without its files.
        if free.is_full() {
            collect::clear(&store);
        }
        let reason = "the disk had too little space; free some, and the same command repeats the run";
        self.progress.line(word(Status::NotRun), &run_line(&self.directory.plan.header, run, reason));

        // The same retest would be chosen again.
        self.state.lock().runs.shares.end_retests();
        true
    }

    fn start(&self, run: &PlannedRun, spare: Duration) -> anyhow::Result<Child> {
        let store = self.directory.store(run);
        files::create_folder(&store)?;
        let output = File::create(store.join("output.log")).context("cannot create the log of a run")?;
        let mut command = Command::new(files::this_executable()?);
        command.args(["planned-run", "--parent", &std::process::id().to_string()]);
        let header = &self.directory.plan.header;
        let about = header.about.iter().map(|(key, value)| format!("--about={key}={value}"));
        let (whole_kinds, narrowed): (Vec<_>, Vec<_>) =
            header.known_in(&run.cell).partition(|known| known.title.is_none() && known.name.is_none());

        // Outside explorations, a crash test has got the time that it needs.
        let time_left = self.time_left().filter(|_| run.step.is_some() || run.sweep.is_none());
        let link = CampaignLink {
            name: header.campaign.clone(),
            // From `runs/0017-…/RUN/report.html`.
            page: "../../../index.html".to_owned(),
            started: header.past.started.get(&run.cell.target).cloned(),
            known: whole_kinds.iter().map(|known| known.anomaly_kind().to_owned()).collect(),
            partly_known: internal::lists::distinct(
                narrowed.iter().map(|known| known.anomaly_kind().to_owned()),
            ),
            explores: run.step.is_some(),
            has_chosen_data: run.step.as_ref().is_some_and(|step| step.has_chosen_data()),
            measures_speed: baseline::measures_speed(run),
            time_left_ms: time_left.map(|left| left.as_millis() as u64),
        };
        let link = serde_json::to_string(&link).context("cannot name the campaign")?;
        command.args(timing::arguments_within(run, spare)).args(about).arg(format!("--campaign={link}"));
        command.arg("--out").arg(&store);

        // A campaign that leaves cores free does so during a sweep too.
        let jobs = self.admission.limit();
        if jobs < jobs::cpus() && timing::uses_all_cores(run) {
            command.arg(format!("--jobs={}", jobs.min(SweepOptions::MOST_JOBS as usize)));
        }

        // An interrupt of the terminal reaches this process alone, which passes it on.
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        machine::guardian::spawn_in_own_session(&mut command).context("cannot start a run")
    }

    /// Waits for the end of a run, and interrupts it if the time is over or the user wants it. The second value says whether it
    /// was interrupted.
    fn wait(&self, run: &PlannedRun, mut child: Child) -> anyhow::Result<(ExitStatus, bool)> {
        let mut stopped: Option<Instant> = None;
        loop {
            if let Some(status) = child.try_wait().context("cannot wait for a run")? {
                return Ok((status, stopped.is_some()));
            }
            let is_over = self.is_over() || self.state.lock().has_failed_fast(&self.directory.plan.header);
            match stopped {
                None if is_over || *self.interrupted.borrow() => {
                    let _ended = kill_process(Pid::from_child(&child), Signal::INT);
                    stopped = Some(Instant::now());
                }
                // A kill would leave the faults of an existing cluster active. Their commands have time limits.
                Some(since) if since.elapsed() > GRACE && self.cluster(run).is_empty() => {
                    child.kill().context("cannot end a run")?
                }
                _ => {}
            }
            thread::sleep(POLL);
        }
    }

    fn add(&self, run: &PlannedRun, mut result: RunResult) -> anyhow::Result<()> {
        let header = &self.directory.plan.header;

        // The merge may lack the environment and the hidden options, and a run that passed or left no directory can quote them too.
        let private = PrivateValues::of_records(header, [run], []);
        let quoted = reports::published::texts(&result).into_iter().flat_map(|text| private.parts_of(&text));
        result.private_values = internal::lists::distinct(quoted.chain(result.private_values.clone()));

        // A known entry can have the digest of such a value.
        let header = &Originals::of_results([&result]).restored(header);
        result.abridge(&|symptom| header.tolerates(&run.cell, symptom));
        let result = &result;

        self.directory.add(result)?;
        if let Some(limit) = self.admission.learn(result) {
            let text = format!("run {} waited for CPUs; going on with at most {limit} at once", run.run);
            self.progress.line("note:", &text);
        }

        // The log of a job has the same readers as its summary.
        let line = |text: &str| {
            let mut text = text.to_owned();
            PrivateValues::of_records(header, [run], [result]).hide(&mut text);
            run_line(header, run, &text)
        };

        let status = Status::of(header, run, Some(result));
        let row = Row { planned: run.clone(), status, flaky: false, result: Some(result.clone()) };
        let mut state = self.state.lock();
        if row.only_compares() {
            if run.on_baseline && status < Status::Unknown {
                self.progress.line("Baseline", &line(&finding(header, run, result)));
            }
            self.progress.now("Campaign", "comparing with the baseline");
            state.runs.rows.push(row);
            return Ok(());
        }

        let is_further = self.planned(run).is_none() || baseline::measures_speed(run);
        state.done += 1;
        state.all = state.all.map(|all| all + usize::from(is_further));
        state.counts[status as usize] += 1;
        state.runs.violations.extend(is_violation(status).then(|| row.clone()));
        state.runs.rows.push(row);

        let counted = state.counted();
        if status == Status::Failed && result.outcome != RunOutcome::Violation {
            let text = run_line(header, run, &format!("expected {}, but found none", run.expect));
            self.progress.line("Missed", &text);
        } else if let (Status::Unknown, Some(doubt)) = (status, result.new_doubts(header, &run.cell).first())
        {
            self.progress.line(word(status), &line(&result.sentence_about(doubt)));
        } else if status < Status::LowCoverage {
            self.progress.line(word(status), &line(&finding(header, run, result)));
        } else if !self.progress.is_live() && state.last_line.elapsed() >= QUIET {
            state.last_line = Instant::now();
            self.progress.line("Campaign", &counted);
        }
        self.progress.now("Campaign", &counted);
        Ok(())
    }
}

impl State<'_> {
    fn has_failed_fast(&self, header: &PlanHeader) -> bool {
        header.fail_fast && self.runs.violations.iter().any(|row| row.status == Status::Failed)
    }

    fn end(&mut self, run: &PlannedRun, taken: Duration) {
        self.runs.running.retain(|other| other.run != run.run);
        self.runs.shares.charge(run, taken);
    }

    fn counted(&self) -> String {
        let named = Status::VARIANTS.iter().zip(self.counts).filter(|(_, count)| *count > 0);
        let named: Vec<String> = named.map(|(status, count)| format!("{count} {}", status.name())).collect();
        match self.all {
            Some(all) => format!("{} of {}: {}", self.done, count(all, "run"), named.join(", ")),
            None => format!("{} so far: {}", count(self.done, "run"), named.join(", ")),
        }
    }
}

fn is_violation(status: Status) -> bool {
    matches!(status, Status::Failed | Status::Known)
}

/// Whether the result counts even if the run was interrupted. An expected violation may still have come.
pub(super) fn is_decided(header: &PlanHeader, run: &PlannedRun, result: &RunResult) -> bool {
    // A known failure does not make up for the part of the run that was cut off.
    let is_known = result.symptoms().iter().all(|symptom| header.tolerates(&run.cell, symptom));
    if is_known && result.new_doubts(header, &run.cell).is_empty() && collect::is_only_unfinished(result) {
        return false;
    }
    result.has_failure() || result.code == exit::VALID
}
