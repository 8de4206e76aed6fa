//! Makes the runs of a measurement: one process for each, several at once.
//!
//! This is not a campaign, because each result decides which runs follow, and an exploration is a campaign itself.

use std::fs::{self, File};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use checker::raft_trace::{self, situations};
use checker::{CheckOutcome, RunOutcome, Verdict};
use harness::store::{Record, write_json};
use harness::{campaign, exit, files, judge};
use history::{RunPaths, read_history, read_run_events};
use machine::procfs;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::{Case, Effort, Score, Scored};
use crate::selftest::{Args, all_variants};

/// The revision of the source. A build does not know it by itself, because every commit would then lead to another build.
const REVISION: Option<&str> = option_env!("SHAKEDOWN_REVISION");
/// How often the processes are looked at.
const POLL: Duration = Duration::from_millis(200);

/// Makes the runs that are `due` until none is, and adds each to the file. Returns an exit code.
pub(super) fn run(
    args: &Args,
    score: &mut Score,
    file: &Path,
    due: &dyn Fn(&Score) -> Vec<Case>,
) -> anyhow::Result<u8> {
    let processors = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = args.jobs.map_or(2 * processors, NonZeroUsize::get);
    if REVISION.is_none() {
        eprintln!("{:>12} the results will not name a commit: set SHAKEDOWN_REVISION for the build", "note:");
    }

    let interrupted = harness::listen_for_interrupts(|| ())?;
    let began = Instant::now();
    let is_over = || *interrupted.borrow() || args.time_limit.is_some_and(|limit| began.elapsed() >= limit);

    // An exploration without --jobs adapts to its neighbours, so they would decide what it finds.
    let takes_machine = |case: &Case| case.effort == Effort::Explore && args.explore_jobs.is_none();

    // A case without a result is not started again, so that it cannot hold up the others.
    let mut started = Vec::new();
    let mut running: Vec<Process> = Vec::new();
    let mut code = exit::VALID;
    loop {
        for case in due(score) {
            let is_shared = !takes_machine(&case) && !running.iter().any(|other| takes_machine(&other.case));
            let has_room = running.is_empty() || is_shared && running.len() < jobs;
            if has_room && !started.contains(&case) && !is_over() {
                started.push(case.clone());
                running.push(Process::start(case, args)?);
            }
        }
        let Some(ended) = next_to_end(&mut running, &is_over) else { break };

        let name = ended.case.name();
        match ended.result() {
            Ok(run) => {
                let outcome =
                    if run.is_violation() { run.checks.join(", ") } else { run.outcome.to_string() };
                println!(
                    "{:>12} {name}: {outcome}, {:.0} CPU s",
                    "Measured",
                    run.cpu_seconds.unwrap_or_default()
                );
                score.runs.push(run);
                write_json(file, score)?;
            }
            Err(error) => {
                eprintln!("{:>12} {name}: {error:#}", "Failed");
                code = exit::INFRASTRUCTURE;
            }
        }
    }
    Ok(if *interrupted.borrow() { exit::INTERRUPTED } else { code })
}

/// `None` if nothing is running or the time is over. An interrupted run must not count as a miss.
fn next_to_end(running: &mut Vec<Process>, is_over: &dyn Fn() -> bool) -> Option<Process> {
    while !running.is_empty() {
        thread::sleep(POLL);
        if is_over() {
            break;
        }
        if let Some(position) = running.iter().position(Process::has_ended) {
            return Some(running.remove(position));
        }
    }
    running.iter().for_each(Process::interrupt);
    running.iter_mut().for_each(|process| drop(process.child.wait()));
    None
}

impl Case {
    pub(super) fn name(&self) -> String {
        format!("{}-{}-{}", self.effort, self.server.name(), self.seed)
    }

    fn command(&self, description: Option<&Path>, out: &Path) -> anyhow::Result<Command> {
        let mut command = Command::new(files::this_executable()?);
        if self.effort == Effort::Explore {
            command.args(["campaign", "--target"]);
        } else {
            command.args(["planned-run", "--parent", &std::process::id().to_string()]);
        }

        let description = description.filter(|_| self.server.target.is_some());
        command.arg(description.unwrap_or(Path::new("raft")));
        command.args(self.options.split_whitespace()).args(["--fail-fast", "--seed", &self.seed.to_string()]);
        command.arg("--out").arg(out);

        // A campaign passes the rest on to its runs.
        command.args((self.effort == Effort::Explore).then_some("--"));
        if let Some(mutant) = &self.server.mutant {
            command.args([if description.is_some() { "--setting" } else { "--mutant" }, mutant]);
        }

        // A sweep reads no traces.
        if description.is_none() && self.effort != Effort::Crashes {
            command.arg("--ignore-traces");
        }
        Ok(command)
    }
}

struct Process {
    case: Case,
    child: Child,
    began: Instant,
    folder: PathBuf,
}

impl Process {
    fn start(mut case: Case, args: &Args) -> anyhow::Result<Self> {
        // Directed runs differ only in their options.
        let line = case.effort.lines(None).iter().position(|line| *line == case.options).unwrap_or_default();
        let folder = args.out.join(format!("score/{}-{line}", case.name()));
        campaign::clear_runs(&folder);
        files::create_folder(&folder)?;

        if let Some(jobs) = args.explore_jobs.filter(|_| case.effort == Effort::Explore) {
            case.options += &format!(" --jobs {jobs}");
        }

        let output = File::create(folder.join("output.log")).context("cannot create the log of a run")?;
        let mut command = case.command(args.description.as_deref(), &folder.join("out"))?;
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);

        let child = command.spawn().context("cannot start a run")?;
        Ok(Self { case, child, began: Instant::now(), folder })
    }

    /// It stays a zombie, so that its CPU time can still be read.
    fn has_ended(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(waitid(WaitId::Pid(Pid::from_child(&self.child)), options), Ok(None))
    }

    fn interrupt(&self) {
        let _ended = kill_process(Pid::from_child(&self.child), Signal::INT);
    }

    fn result(mut self) -> anyhow::Result<Scored> {
        let wall_time = self.began.elapsed();
        let cpu_time = procfs::cpu_time(self.child.id().cast_signed());
        let status = self.child.wait().context("cannot wait for a run")?;

        let runs = run_folders(&self.folder).into_iter().map(|run| scored(&self.case, &RunPaths::new(run)));
        let runs = runs.collect::<anyhow::Result<Vec<_>>>()?;
        let rank = |run: &Scored| (run.is_detected(), run.is_violation(), run.outcome == RunOutcome::Valid);
        let has_ended_early = status.code().is_none_or(|code| code == i32::from(exit::INTERRUPTED));
        let run = runs.into_iter().max_by_key(rank).filter(|_| !has_ended_early);
        let run = run.with_context(|| format!("no verdict ({status}); see {}", self.folder.display()))?;

        // A thousand run directories would fill the disk.
        let is_expected = run.outcome == RunOutcome::Valid || run.is_violation() && self.is_of_a_bug();
        if is_expected && self.case.effort != Effort::Explore {
            campaign::clear_runs(&self.folder);
            let _kept = fs::remove_dir(&self.folder);
        }

        let seconds = |time: Duration| time.as_millis() as f64 / 1e3;
        let cpu_time = cpu_time.context("cannot read the CPU time")?;
        Ok(Scored { cpu_seconds: Some(seconds(cpu_time)), wall_seconds: Some(seconds(wall_time)), ..run })
    }

    fn is_of_a_bug(&self) -> bool {
        !self.case.server.is_safe(&all_variants())
    }
}

/// The directories with a verdict, in a store or a campaign.
fn run_folders(folder: &Path) -> Vec<PathBuf> {
    if RunPaths::new(folder).verdict().exists() {
        return vec![folder.to_owned()];
    }
    files::folders(folder).flat_map(|inner| run_folders(&inner)).collect()
}

fn scored(case: &Case, paths: &RunPaths) -> anyhow::Result<Scored> {
    let verdict: Verdict = ::judge::run::stored::read_verdict(paths)?;
    let failed = verdict.checks.iter().filter(|check| check.outcome == CheckOutcome::Violation);
    let mut checks: Vec<String> = failed.map(|check| check.name.clone()).collect();
    checks.dedup();

    // The findings of a sweep are not part of its history.
    let record = Record::read(paths)?;
    let is_single_run = record.crashes.is_none() && case.effort != Effort::Explore;
    let history =
        (is_single_run && !checks.is_empty()).then(|| read_history(&paths.history()).unwrap_or_default().0);
    let seconds = history.and_then(|history| harness::perform::first_anomaly(&history, paths, &verdict));

    // The run has ignored the traces, so that they end neither it nor an exploration.
    let mut outcome = verdict.outcome;
    let mut reason = verdict.reason;
    if is_single_run {
        let (events, _) = read_run_events(&paths.nemesis())?;
        let finding = judge::check_traces(paths, &record.info, &events)?;
        if finding.is_some_and(|finding| finding.result.outcome == CheckOutcome::Violation) {
            if checks.is_empty() {
                reason = "The traces show a violation.".to_owned();
            }
            outcome = RunOutcome::Violation;
            checks.push(raft_trace::NAME.to_owned());
        }
    }

    let is_unmodified = is_single_run && case.server.target.is_none() && case.server.mutant.is_none();
    let traces = is_unmodified.then(|| situations(&::judge::run::raft_traces(paths, &record.info.nodes)));
    let counted = traces.transpose().context("cannot read the traces")?.into_iter().flatten();
    Ok(Scored {
        case: case.clone(),
        commit: REVISION.unwrap_or_default().to_owned(),
        outcome,
        reason,
        checks,
        seconds,
        situations: counted.map(|(name, count)| (name.to_owned(), count)).collect(),
        cpu_seconds: None,
        wall_seconds: None,
    })
}
