//! One job: records a cluster and tries its states, and records anew when they are used up.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, anyhow};
use history::{Caveat, Clock, RunEntry, RunPaths};
use internal::crash::Crash;
use judge::incident::Incident;
use machine::EventSink;
use machine::disk::recording::{Class, TooLarge};
use machine::disk::tree;
use tokio::sync::mpsc;

use super::budget::{Stage, Waits};
use super::failure::Failure;
use super::queue::Queue;
use super::recording::Recorded;
use super::set_up_files::SetUpFiles;
use super::trial::{Case, Mode, Outcome};
use super::{JOBS_FOLDER, NotStarted, Shared};
use crate::cluster::RunCluster;
use crate::judge::Judge;
use crate::load::stop::Reason;
use crate::plan::{CONCURRENCY_LIMIT, Plan};
use crate::print::with_causes;
use crate::recorder::MemoryRecorder;
use crate::recorder::machine::Machine;
use crate::recorder::responses::Responses;

const SINK_EVENTS: usize = 1024;
/// The random states of a recording. A new one follows, which limits what a job has to remember.
const DRAWS: u32 = 1000;
/// The second of every so many recordings has eight times the load, to reach thresholds such as the end of a log
/// file. Its states cost more, so it is there mainly for its classes.
const LARGE_EVERY: u64 = 8;
const FEW_DRAWS: u32 = 50;

/// A cluster, for the time of one recording and its states.
pub(super) struct Job<'a> {
    pub(super) shared: &'a Shared<'a>,
    /// That of the sweep, with the seed of this recording.
    pub(super) plan: Plan,
    /// The first recording decides whether the system can be swept, and is kept in the run directory.
    pub(super) is_first: bool,
    is_large: bool,
    pub(super) paths: RunPaths,
    pub(super) cluster: Arc<RunCluster>,
    pub(super) memory: MemoryRecorder,
    pub(super) judge: Judge,
    pub(super) sink: EventSink,
    pub(super) machine: Arc<Machine>,
    /// What the set-up has written in the directory of this job.
    pub(super) set_up_files: SetUpFiles,
    /// What the last judgement has excused. Each judgement of a trial covers the earlier ones.
    pub(super) excused: RefCell<Vec<Incident>>,
    /// The responses to the changes of the present recording or trial, with the times of its history.
    pub(super) responses: RefCell<Responses>,
    /// The failures of that judgement that the trial [goes on beside](Self::goes_on_beside).
    pub(super) passed_over: RefCell<Vec<Failure>>,
    /// How long a trial waits for a bare majority, and for a start that fails like a finding.
    pub(super) quick_limit: Cell<Duration>,
    /// They include those of its earlier recordings.
    pub(super) waits: &'a Cell<Waits>,
    /// The roles whose digests differed before the load.
    pub(super) incomparable_roles: RefCell<Vec<String>>,
    /// The digests of the tried states. Those that have passed have the length of their history, and their second crash.
    pub(super) tried: RefCell<HashMap<u64, Option<(usize, Crash)>>>,
}

/// Runs until its time is over, or the sweep is stopped.
pub(super) fn work(shared: &Shared<'_>, number: usize) -> anyhow::Result<()> {
    let paths = RunPaths::new(shared.paths.dir.join(JOBS_FOLDER).join(number.to_string()));

    // A job that joins later has as much time as the others.
    let waits = Cell::new(shared.tally.lock().longest_waits);

    while shared.stage(waits.get()) != Stage::Over {
        // The tasks of a cluster end with its runtime.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let result = runtime.block_on(Box::pin(Job::run(shared, &paths, &waits)));
        drop(runtime);
        tree::remove(&paths.dir).with_context(|| format!("cannot remove {}", paths.dir.display()))?;

        match result {
            Err(error) if number > 0 && shared.can_share_machine.set(false).is_ok() => {
                let why = with_causes(&error);
                let why = why.lines().next().unwrap_or_default();
                shared.tally.lock().remark(format!("Only one job ran, because a second one failed: {why}"));
                return Ok(());
            }
            result => result?,
        }
    }
    Ok(())
}

impl<'a> Job<'a> {
    async fn run(shared: &'a Shared<'a>, paths: &RunPaths, waits: &'a Cell<Waits>) -> anyhow::Result<()> {
        let job = Box::pin(Self::open(shared, paths, waits)).await?;
        let result = tokio::select! {
            result = job.record_and_sweep() => result,
            () = shared.stop.early() => Ok(()),
        };

        let stopped = job.cluster.processes.shutdown().await.context("cannot stop every node");
        result.and(stopped)
    }

    async fn open(shared: &'a Shared<'a>, paths: &RunPaths, waits: &'a Cell<Waits>) -> anyhow::Result<Self> {
        // Sweeps with neighbouring seeds share no recording.
        let number = shared.recordings.fetch_add(1, Ordering::Relaxed);
        let mut plan = Plan { seed: shared.plan.seed ^ (number << u32::BITS), ..shared.plan.clone() };

        let is_large = number % LARGE_EVERY == 1;
        if is_large {
            plan.rate *= 4.0;
            plan.time_limit_ms *= 2;
            plan.concurrency = CONCURRENCY_LIMIT.min(2 * plan.concurrency);
        }

        let clock = Clock::start();
        let memory = MemoryRecorder::start(clock);
        let recorder = memory.recorder.clone();
        let machine = Machine::watch(&shared.paths.dir, clock);
        let watched = machine.clone();
        let (events, mut received) = mpsc::channel::<RunEntry>(SINK_EVENTS);
        tokio::spawn(async move {
            while let Some(entry) = received.recv().await {
                watched.observe(&entry.event);
                recorder.run_event(entry).await;
            }
        });

        let sink = EventSink::new(clock, events);
        Ok(Self {
            judge: Judge::of_states(shared.record, shared.paths, &crate::files::state(paths))?,
            cluster: RunCluster::start(&plan, shared.binaries, paths, &sink).await?,
            shared,
            plan,
            is_first: number == 0,
            is_large,
            paths: paths.clone(),
            memory,
            sink,
            machine,
            set_up_files: SetUpFiles::default(),
            excused: RefCell::default(),
            responses: RefCell::default(),
            passed_over: RefCell::default(),
            quick_limit: Cell::new(shared.quick_limit.get().copied().unwrap_or(Duration::MAX)),
            waits,
            incomparable_roles: RefCell::default(),
            tried: RefCell::default(),
        })
    }

    async fn record_and_sweep(&self) -> anyhow::Result<()> {
        let shared = self.shared;
        let recorded = tokio::select! {
            recorded = Box::pin(self.record()) => recorded,
            () = self.end_of_recording_time() => return Ok(()),
        };
        if self.is_large && recorded.as_ref().is_err_and(anyhow::Error::is::<TooLarge>) {
            shared.tally.lock().remark("A recording with more load exceeded the size limit.".to_owned());
            return Ok(());
        }
        let recorded = recorded?;

        let classes = match &recorded {
            Some(recorded) => Box::pin(self.controlled_classes(recorded)).await?,
            None => None,
        };
        let Some((recorded, classes)) = recorded.zip(classes) else {
            if self.is_first {
                shared.stop.request(Reason::LoadComplete);
            }
            return Ok(());
        };

        let jobs = shared.sweeping.fetch_add(1, Ordering::Relaxed) + 1;
        shared.tally.lock().add_recording(classes.keys(), jobs);

        // A single job gets to the large recording soon, unless that would only fail again.
        let is_alone = self.is_first && shared.can_share_machine.get() != Some(&true);
        let is_brief = (self.is_large || is_alone) && recorded.violated_from.is_none();
        let draws = if is_brief { FEW_DRAWS } else { DRAWS };

        let counts = |class: &Class| {
            self.plan.promises(class.crash) && (shared.options.first_start || !class.is_first_start)
        };
        let queue = Queue::new(classes, self.plan.seed, draws, counts);
        let result = Box::pin(self.sweep(&recorded, queue)).await;
        shared.sweeping.fetch_sub(1, Ordering::Relaxed);
        result
    }

    async fn sweep(&self, recorded: &Recorded, mut queue: Queue) -> anyhow::Result<()> {
        let Shared { tally, stop, options, .. } = self.shared;

        while let stage @ (Stage::InBudget | Stage::LackingStates) = self.stage() {
            let Some((class, state)) = queue.next(|class| tally.lock().claim_class(class)) else { break };
            if stage == Stage::LackingStates {
                // A state of the first start brings the verdict no closer.
                if class.is_first_start {
                    continue;
                }
                tally.lock().sweep.has_lacked_states = true;
            }
            let case = Case::new(state, class.is_first_start, self.plan.strongest_crash());

            let attempt = self.attempt(recorded, case, Mode::Quick).await?;
            if let Outcome::GivenUp(evidence) = &attempt.outcome
                && self.shared.must_end_waits()
            {
                tally.lock().note_unfinished(evidence);
                break;
            }

            let findings = self.triage(recorded, case, &attempt.outcome).await?;
            tally.lock().add_state(class, attempt, findings);

            if options.states.is_some_and(|enough| tally.lock().states() >= enough) {
                stop.request(Reason::LoadComplete);
            }
        }
        Ok(())
    }

    /// The time limit of a start.
    pub(super) fn full_limit(&self) -> Duration {
        let of_nodes = self.cluster.nodes.iter().map(|node| self.cluster.part_of(node).start_timeout());
        let is_alone = self.cluster.nodes.len() == self.cluster.roles.all().len();
        self.shared.policy.start_timeout.filter(|_| is_alone).or(of_nodes.max()).unwrap_or_default()
    }

    pub(super) fn not_started(&self, error: anyhow::Error) -> anyhow::Error {
        match self.machine_failures().pop() {
            Some(Caveat::MachineFailure { detail, .. }) => anyhow!(detail),
            _ if self.is_first => error.context(NotStarted),
            _ => error,
        }
    }
}
