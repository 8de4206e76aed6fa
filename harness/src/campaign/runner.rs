//! Runs what a plan still has to do: one process per run, several at once.
//!
//! The runs end with this process, however it ends: the kernel kills them (`PR_SET_PDEATHSIG`), and their guardians kill the
//! nodes. The signal is sent when the *thread* that started a process ends, so each thread waits for its run.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::RwLock;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use checker::RunOutcome;
use parking_lot::Mutex;
use reports::campaign::{CampaignLink, PlannedRun, RunResult, Status};
use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::watch;

use super::collect;
use super::directory::Directory;
use super::plan::OVERHEAD_MS;
use super::shard::Shard;
use crate::run::progress::Progress;
use crate::{exit, files, interrupts};

/// How often a running process is looked at.
const POLL: Duration = Duration::from_millis(50);
/// How long an interrupted run may take to heal, check and report.
const GRACE: Duration = Duration::from_secs(90);
/// The interval of lines about passed runs in a log.
const QUIET: Duration = Duration::from_secs(60);
/// The workload whose verdict depends on times, so its runs have the machine for themselves. An option of this name has the same
/// effect on other workloads.
const TIMED: &str = "availability";

#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    /// How many runs at once.
    pub(crate) jobs: usize,
    pub(crate) budget: Option<Duration>,
    pub(crate) shard: Option<Shard>,
}

/// Is told of every run that was not interrupted, by the user or at the end of the budget. An error ends the campaign.
pub(crate) type Observer<'a> = &'a (dyn Fn(&PlannedRun, &RunResult) -> anyhow::Result<()> + Sync);

/// Runs everything that has no result. Returns whether the user interrupted it.
pub(crate) fn run(directory: &Directory, settings: Settings, observer: Observer<'_>) -> anyhow::Result<bool> {
    let ended = directory.ended()?;
    let is_mine = |run: &&PlannedRun| settings.shard.is_none_or(|shard| shard.has(run));
    let mine: Vec<&PlannedRun> = directory.plan.runs.iter().filter(is_mine).collect();
    let pending: VecDeque<&PlannedRun> =
        mine.iter().copied().filter(|run| !ended.contains(&run.run)).collect();
    let progress = Progress::new();
    if pending.is_empty() {
        return Ok(false);
    }
    let shown = progress.clone();
    let interrupted = interrupts::listen(move || {
        shown.line("Interrupted", "ending the present runs; interrupt again to stop at once");
    })?;
    let work = Work {
        directory,
        observer,
        deadline: settings.budget.map(|budget| Instant::now() + budget),
        interrupted,
        gate: RwLock::new(()),
        state: Mutex::new(State {
            done: mine.len() - pending.len(),
            all: mine.len(),
            pending,
            overhead: Duration::from_millis(OVERHEAD_MS),
            counts: [0; Status::ALL.len()],
            last_line: Instant::now(),
            failed: None,
        }),
        progress,
    };
    thread::scope(|scope| {
        for _ in 0..settings.jobs.max(1) {
            scope.spawn(|| work.until_done());
        }
    });
    work.progress.clear();
    let was_interrupted = *work.interrupted.borrow();
    let state = work.state.into_inner();
    if !state.pending.is_empty() && !was_interrupted && state.failed.is_none() {
        let left = state.pending.len();
        work.progress
            .line("Budget", &format!("{left} runs were not started, because they would not end in time"));
    }
    state.failed.map_or(Ok(was_interrupted), Err)
}

/// What the threads share.
struct Work<'a> {
    directory: &'a Directory,
    observer: Observer<'a>,
    deadline: Option<Instant>,
    interrupted: watch::Receiver<bool>,
    /// Held for writing by a run that needs the machine for itself.
    gate: RwLock<()>,
    state: Mutex<State<'a>>,
    progress: Progress,
}

struct State<'a> {
    pending: VecDeque<&'a PlannedRun>,
    done: usize,
    all: usize,
    /// What runs took besides their load.
    overhead: Duration,
    counts: [usize; Status::ALL.len()],
    last_line: Instant,
    /// Why the campaign cannot go on.
    failed: Option<anyhow::Error>,
}

impl<'a> Work<'a> {
    fn until_done(&self) {
        while let Some(run) = self.next() {
            let is_option =
                |argument: &String| argument.strip_prefix("--").is_some_and(|name| name.starts_with(TIMED));
            let is_timed = run.cell.workload == TIMED || run.arguments.iter().any(is_option);
            let _alone = is_timed.then(|| self.gate.write());
            let _beside_others = (!is_timed).then(|| self.gate.read());
            if let Err(error) = self.perform(run) {
                self.state.lock().failed.get_or_insert(error);
            }
        }
    }

    /// The next run that ends in time.
    fn next(&self) -> Option<&'a PlannedRun> {
        let mut state = self.state.lock();
        if *self.interrupted.borrow() || state.failed.is_some() {
            return None;
        }
        let position = state.pending.iter().position(|run| self.spare(run, state.overhead).is_some())?;
        state.pending.remove(position)
    }

    /// How much time is left after the end of a run that starts at present.
    fn spare(&self, run: &PlannedRun, overhead: Duration) -> Option<Duration> {
        let needed = Duration::from_millis(run.time_limit_ms) + overhead;
        let Some(deadline) = self.deadline else { return Some(Duration::MAX) };
        deadline.saturating_duration_since(Instant::now()).checked_sub(needed)
    }

    fn perform(&self, run: &'a PlannedRun) -> anyhow::Result<()> {
        // A kill may have come between the end of the run and its line.
        let ended = collect::result(&self.directory.path, run, None).filter(is_decided);
        if let Some(result) = ended {
            return self.add(run, &result);
        }
        let overhead = self.state.lock().overhead;
        let Some(spare) = self.spare(run, overhead) else {
            // The run waited for others.
            self.state.lock().pending.push_front(run);
            return Ok(());
        };
        let began = Instant::now();
        let (status, was_stopped) = self.wait(self.start(run, spare)?)?;
        let elapsed = began.elapsed();
        let result = match collect::result(&self.directory.path, run, Some(elapsed)) {
            Some(result) if was_stopped && is_decided(&result) => return self.add(run, &result),
            _ if was_stopped => {
                collect::clear(&self.directory.store(run));
                self.state.lock().pending.push_back(run);
                return Ok(());
            }
            Some(result) => {
                self.state.lock().learn(run, elapsed);
                result
            }
            None => collect::broken(&self.directory.path, run, elapsed, &how(status)),
        };
        self.add(run, &result)?;
        (self.observer)(run, &result)
    }

    fn start(&self, run: &PlannedRun, spare: Duration) -> anyhow::Result<Child> {
        let store = self.directory.store(run);
        collect::clear(&store);
        files::create_folder(&store)?;
        let output = File::create(store.join("output.log")).context("cannot create the log of a run")?;
        let mut command = Command::new(files::this_executable()?);
        command.args(["planned-run", "--parent", &std::process::id().to_string()]);
        let header = &self.directory.plan.header;
        let about = header.about.iter().map(|(key, value)| format!("--about={key}={value}"));
        let link = CampaignLink {
            name: header.campaign.clone(),
            // From `runs/0017-…/RUN/report.html`.
            page: "../../../index.html".to_owned(),
            started: header.past.started.get(&run.cell.target).cloned(),
        };
        let link = serde_json::to_string(&link).context("cannot name the campaign")?;
        command.args(&run.arguments).args(about).arg(format!("--campaign={link}"));
        command.arg("--out").arg(&store);
        let load = Duration::from_millis(run.time_limit_ms);
        if spare < load && !run.arguments.iter().any(|argument| argument.starts_with("--extend")) {
            command.arg(format!("--extend={}ms", spare.as_millis()));
        }
        // An interrupt of the terminal reaches this process alone, which passes it on.
        command.process_group(0).stdin(Stdio::null());
        command.stdout(output.try_clone()?).stderr(output);
        command.spawn().context("cannot start a run")
    }

    /// Waits for the end of a run, and interrupts it if the time is over or the user wants it. The second value says whether it
    /// was interrupted.
    fn wait(&self, mut child: Child) -> anyhow::Result<(ExitStatus, bool)> {
        let mut stopped: Option<Instant> = None;
        loop {
            if let Some(status) = child.try_wait().context("cannot wait for a run")? {
                return Ok((status, stopped.is_some()));
            }
            let is_over = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
            match stopped {
                None if is_over || *self.interrupted.borrow() => {
                    let _ended = kill_process(Pid::from_child(&child), Signal::INT);
                    stopped = Some(Instant::now());
                }
                Some(since) if since.elapsed() > GRACE => child.kill().context("cannot end a run")?,
                _ => {}
            }
            thread::sleep(POLL);
        }
    }

    fn add(&self, run: &PlannedRun, result: &RunResult) -> anyhow::Result<()> {
        self.directory.add(result)?;
        let status = Status::of(&self.directory.plan.header, run, Some(result));
        let mut state = self.state.lock();
        state.done += 1;
        state.counts[status as usize] += 1;
        let counted = state.counted();
        if status == Status::Failed && result.outcome != RunOutcome::Violation {
            let text =
                format!("{} seed {}: expected {}, but found none", run.cell.name, run.seed, run.expect);
            self.progress.line("Missed", &text);
        } else if status != Status::Passed {
            let kinds = if result.kinds.is_empty() { &result.reason } else { &result.kinds.join(", ") };
            let text = format!("{} seed {}: {kinds}", run.cell.name, run.seed);
            self.progress.line(word(status), &text);
        } else if !self.progress.is_live() && state.last_line.elapsed() >= QUIET {
            state.last_line = Instant::now();
            self.progress.line("Campaign", &counted);
        }
        self.progress.now("Campaign", &counted);
        Ok(())
    }
}

impl State<'_> {
    /// Learns what runs take besides their load. It is rather too long than too short.
    fn learn(&mut self, run: &PlannedRun, elapsed: Duration) {
        let overhead = elapsed.saturating_sub(Duration::from_millis(run.time_limit_ms));
        self.overhead = overhead.max((self.overhead * 3 + overhead) / 4);
    }

    fn counted(&self) -> String {
        let named = Status::ALL.iter().zip(self.counts).filter(|(_, count)| *count > 0);
        let named: Vec<String> = named.map(|(status, count)| format!("{count} {}", status.name())).collect();
        format!("{} of {} runs: {}", self.done, self.all, named.join(", "))
    }
}

/// Whether the result counts even if the run was interrupted. An expected violation may still have come.
fn is_decided(result: &RunResult) -> bool {
    result.outcome == RunOutcome::Violation || result.code == exit::VALID
}

fn word(status: Status) -> &'static str {
    match status {
        Status::Failed => "Violation",
        Status::Infrastructure => "Failed",
        Status::NotRun => "Not run",
        Status::Unknown => "Unknown",
        Status::Known => "Known",
        Status::Passed => "Valid",
    }
}

fn how(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with exit code {code}"),
        (None, Some(signal)) => format!("was ended by signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}
