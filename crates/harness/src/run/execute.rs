//! A run from above: start, prepare, load and faults, heal, examination and final reads, shut down.
//!
//! Each phase is one function, in that order. Whatever ends a run early says so through [`Stop`].

mod data;
mod examinations;
mod examined_cluster;
mod faults;
mod findings;
mod healed;
mod outage_gate;
mod recording;
mod sites;
mod upgrade;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use futures_util::TryFutureExt;
use history::{Caveat, RunEvent, RunPaths, RunPhase};
use judge::requirement::{Step, StepEnd};
use machine::EventSink;
use nemesis::queue::Status;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::faults::{Injected, QueueOfLoad, RunningNemesis};
use self::recording::Recording;
use super::examination::{Earlier, FirstAnswers};
use super::extension_ends::{Deadline, Ends, Silence};
use super::load_extension::Extension;
use super::load_progress::LoadTimes;
use super::many_keys::{self, Filled};
use super::phase::{CutOff, Phases};
use super::scenario_client::ScenarioClient;
use super::watcher::SoFar;
use super::{load_progress, watcher};
use crate::cluster::RunCluster;
use crate::cluster::reach::Reach;
use crate::judge::Unrecorded;
use crate::load::commands::CommandLoad;
use crate::load::final_reads::follower_refusals;
use crate::load::stop::{Reason, Stop};
use crate::load::{Load, join, old_data, warm_up, workers};
use crate::plan::binary::Binaries;
use crate::plan::{Plan, aims};
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::recorder::machine::Machine;
use crate::recorder::stall::StallDetector;
use crate::store::Record;

/// How often the run looks for a failure of the harness.
const BREAKAGE_PERIOD: Duration = Duration::from_millis(50);

/// Runs a plan. Returns the run events that could not be recorded; everything else is on disk.
pub(crate) async fn execute(
    plan: &Plan,
    binaries: &Binaries,
    paths: &RunPaths,
    record: &Record,
    progress: &Progress,
    interrupted: &watch::Receiver<bool>,
) -> Unrecorded {
    let stop = Stop::default();
    tokio::spawn(watch_interrupts(interrupted.clone(), stop.clone()));
    tokio::spawn(watch_shortage(stop.clone()));

    let all_phases = async |Recording { recorder, sink, machine, steps }: &Recording| {
        let cluster = RunCluster::start(plan, binaries, paths, sink).await?;
        let phases = Phases::new(progress.clone(), stop.clone());
        let commands =
            CommandLoad::new(plan, binaries.upgrade.as_deref(), &cluster, (recorder, sink), &stop)?;
        let run = Run {
            plan,
            paths,
            record,
            recorder,
            sink,
            machine,
            steps,
            progress,
            cluster,
            commands,
            phases,
            stop,
        };

        let stalls = StallDetector::start(recorder.clone()).context("cannot start the stall detector")?;
        let result = run.prepare_and_test(&stalls).await;
        stalls.stop();

        run.shut_down(result).await
    };
    Box::pin(recording::record(paths, record, progress, all_phases)).await
}

/// A run whose cluster was started.
struct Run<'a> {
    plan: &'a Plan,
    paths: &'a RunPaths,
    record: &'a Record,
    recorder: &'a Recorder,
    sink: &'a EventSink,
    machine: &'a Arc<Machine>,
    steps: &'a Mutex<Vec<StepEnd>>,
    progress: &'a Progress,
    cluster: Arc<RunCluster>,
    /// Set if they make the load, in place of workers that send requests.
    commands: Option<Arc<CommandLoad>>,
    phases: Phases,
    stop: Stop,
}

/// How the nodes behaved before any fault, and what the examinations have found since.
#[derive(Default)]
struct Baseline {
    /// The errors with which followers refuse reads.
    refusals: Vec<String>,
    answers: FirstAnswers,
    examinations: Mutex<Earlier>,
    /// See [`Examination::restarting`](super::examination::Examination::restarting).
    restarting: tokio::sync::Mutex<()>,
}

/// A load whose time is over. Its faults are still active, and its last requests may wait for them to end.
struct EndedLoad {
    lasted: Duration,
    /// How long it would have lasted without an extension.
    planned: Duration,
    is_extended: bool,
    nemesis: RunningNemesis,
    /// One task, in a set so that it is aborted with a phase that is cut off.
    workers: JoinSet<anyhow::Result<u64>>,
}

impl Run<'_> {
    async fn prepare_and_test(&self, stalls: &StallDetector) -> anyhow::Result<()> {
        let baseline = self
            .phases
            .run("Starting", "waiting for the nodes and their clients", self.prepare(stalls))
            .await??;
        let result = self.watched_test(baseline, stalls).await;

        // Such a node also fails its restarts, and so the test. The error of a failed start has the same advice.
        for caveat in self.cluster.possible_jobs() {
            self.sink.caveat(caveat);
        }
        result
    }

    async fn watched_test(&self, baseline: Baseline, stalls: &StallDetector) -> anyhow::Result<()> {
        if let Some(commands) = &self.commands {
            self.phases.run("Running", "the commands before the load", commands.prepare()).await??;
        }

        let judging = watcher::start(self.plan, self.paths, &self.cluster, &self.stop, self.progress)?;
        let mut watchers = self.start_watchers();
        let result = self.with_terms(Box::pin(self.test(baseline, stalls))).await;
        watchers.abort_all();
        drop(judging);

        let forms = self.recorder.responses.lock().caveats(&self.plan.secrets());
        forms.into_iter().for_each(|form| self.sink.caveat(form));
        self.report_data();
        self.report_retransmissions();
        self.record_message_counts().await;
        self.report_client_problems().await;
        result
    }

    async fn test(&self, baseline: Baseline, stalls: &StallDetector) -> anyhow::Result<()> {
        let start = self.recorder.clock.now().into();
        let filled = self.fill().await?;
        let reach = Reach::observe(&self.cluster, self.plan);

        // The search needs the listeners that were just found, and the clock of a load runs from its creation on.
        let roles_with_sites = self.find_sites().await?;
        let load = Load::with_first_process(filled.next_process, self.plan, &self.cluster, self.recorder);
        load.answers.learn_usual_errors(self.sink.activity(), &baseline.refusals);

        if !baseline.refusals.is_empty() {
            load.kept.lock().set_only_leader_serves();
        }
        if self.cluster.roles_with_shards().is_empty() {
            load.set_leader(nemesis::Cluster::leader(&*self.cluster).await.as_ref());
        }

        let scenario_client = ScenarioClient::new(self.plan, &load, &self.stop);
        *self.cluster.key_client.lock() = Some(Arc::<ScenarioClient>::downgrade(&scenario_client));

        let deadline = self.deadline(start, &load, filled);
        let ends = Ends::new(SoFar::for_extension(self.plan, self.paths), deadline, self.silence());
        let ended = self.apply_load(&load, &reach, &roles_with_sites, ends, &baseline, stalls).await?;
        let used = self.heal(ended, &reach, &load, &baseline, stalls).await;
        scenario_client.close().await;
        load.open_watches.caveat().into_iter().for_each(|one| self.sink.caveat(one));
        let used = AtomicU64::new(used?);
        if self.stop.has(Reason::Broken) {
            return Ok(());
        }

        self.examine_builds();

        let serves = self.examine_service(&load, &baseline, stalls, &used).await?;

        if self.plan.measures_speed() {
            return Ok(self.examine_nodes(&load, &baseline, stalls, serves, &used).await?);
        }

        // The nodes are examined also if this fails.
        let began = std::time::Instant::now();
        let read = match (self.wait_for_background(&load).await, &self.commands) {
            (Ok(()), Some(commands)) => self.final_commands(commands, serves).await,
            (Ok(()), None) => {
                self.final_reads(&load, used.load(Ordering::Relaxed), baseline.refusals.clone(), serves).await
            }
            (Err(error), _) => Err(error),
        };
        self.report_starved_reads(&load, began);

        self.examine_nodes(&load, &baseline, stalls, serves, &used).await?;
        read
    }

    /// Everything between the start of the processes and the load.
    async fn prepare(&self, stalls: &StallDetector) -> anyhow::Result<Baseline> {
        for detail in self.plan.nemesis.iter().filter_map(|nemesis| aims::hint(self.plan, nemesis)) {
            self.sink.caveat(Caveat::Remark { detail });
        }

        let cluster = &self.cluster;
        cluster.ready().await?;
        if self.plan.options.first_start != Some(true) {
            cluster.save_volumes().await;
        }

        let outsiders = cluster.verify_joins().await?;
        for detail in outsiders.clone() {
            self.sink.caveat(Caveat::LossHint { detail });
        }
        let has_joined = outsiders.is_empty();
        self.step_ended(Step::Joins, outsiders);

        if self.commands.is_none() {
            cluster.prepare_clients(self.plan.concurrency).await?;
        }
        self.recorder.run_event(RunEvent::FirstAcknowledged { time: self.recorder.clock.now() }).await;
        self.recorder.phase(RunPhase::Ready).await;
        self.vary_data().await?;

        let load = Load::new(self.plan, cluster, self.recorder);
        let properties = load.workload.properties();
        let needs_every_node = properties.is_eventual || properties.replicas || cluster.serving.len() == 1;
        let refusals = if needs_every_node { Vec::new() } else { follower_refusals(&load, cluster).await };
        if !refusals.is_empty() {
            let election_timeout = load.election_timeout.into();
            self.sink.caveat(Caveat::OnlyLeaderServes { refusals: refusals.clone(), election_timeout });
        }

        if self.commands.is_none() {
            old_data::ensure_none(&load, cluster).await?;
        }
        load.clone().open(&cluster.serving, &refusals).await?;

        // As late as possible, because some shards elect their leaders later than that of the first write.
        if has_joined {
            cluster
                .find_shards()
                .await
                .into_iter()
                .for_each(|detail| self.sink.caveat(Caveat::Remark { detail }));
        }

        let answers = self.first_answers(&load, stalls).await;
        Ok(Baseline { refusals, answers, ..Baseline::default() })
    }

    /// Writes the keys of `--vary many-keys`.
    async fn fill(&self) -> anyhow::Result<Filled> {
        let time = many_keys::fitting_time(self.plan, self.recorder.clock.now().into());
        if time.is_zero() {
            return Ok(Filled::default());
        }

        let text = format!("new keys for up to {:.1} s", time.as_secs_f64());
        let fill = many_keys::fill(Load::new(self.plan, &self.cluster, self.recorder), time, &self.stop);
        let filled = self.phases.run("Writing", &text, fill).await??;

        let keys = internal::text::count(filled.keys as usize, "key");
        let detail = format!("The system took {keys} before the load.");
        if filled.keys == 0 && self.plan.options.keys.is_empty() {
            self.step_ended(Step::ManyKeys, [detail]);
        } else {
            self.step_ended(Step::ManyKeys, []);
            self.sink.caveat(Caveat::Remark { detail });
        }
        Ok(filled)
    }

    /// `None` if the run has all the time that it needs. `start` is how long it took until the system served.
    fn deadline<'a>(&'a self, start: Duration, load: &'a Load, filled: Filled) -> Option<Deadline<'a>> {
        let reading = move || match &self.commands {
            Some(commands) => commands.duration().unwrap_or_default(),
            None => load.reading_time(filled.keys),
        };

        let at = Instant::now().checked_add(self.plan.time_left(self.recorder.clock.now().into()))?;
        Some(Deadline {
            at,
            start,
            settle: self.plan.settle().unwrap_or_default(),
            reading: Box::new(reading),
        })
    }

    fn silence(&self) -> Option<Silence> {
        self.commands.is_none().then(|| Silence {
            served: self.recorder.counts.served.clone(),
            clock: self.recorder.clock,
            since: self.recorder.clock.now(),
            limit: self.plan.recovery_limit(),
            has_faults: !self.plan.nemesis.is_empty(),
        })
    }

    /// Runs clients and nemesis concurrently, until the time is over or something stops the run.
    async fn apply_load(
        &self,
        load: &Arc<Load>,
        reach: &Arc<Reach>,
        roles_with_sites: &[String],
        ends: Ends<'_>,
        baseline: &Baseline,
        stalls: &StallDetector,
    ) -> anyhow::Result<EndedLoad> {
        let Self { plan, paths, progress, recorder, stop, .. } = self;

        let mut plan = reach.without_harmful_faults(plan);
        plan.roles_with_shards = self.cluster.roles_with_shards();
        let paced = self.commands.as_ref().filter(|_| plan.is_paced_by_commands());
        let test = paced.and_then(|commands| commands.duration());
        test.inspect(|test| plan.fit_to_test(*test));
        plan.pacing_note(test).inspect(|note| progress.line("Planned", note));
        let times = LoadTimes {
            expected: test.map_or_else(|| plan.expected_load_time(), |test| plan.expected_load(test)),
            latest: plan.latest_load_end(),
            closing: plan.closing_time(),
        };
        let waits_for_file_steps =
            plan.has_cases() && plan.queue(Duration::ZERO)?.0.may_wait_for_file_steps();

        recorder.phase(RunPhase::Load).await;
        // The nemesis starts later, and its first fault may need to know the links with traffic.
        self.cluster.links.begin_load();
        if waits_for_file_steps {
            self.cluster.processes.show_files_to(self.cluster.links.tap());
        }
        let begin = Instant::now();
        let (awaited, shown_wait) = watch::channel(None);
        let shown = tokio::spawn(load_progress::show(
            self.progress.clone(),
            self.recorder.clone(),
            times,
            shown_wait,
        ));

        let mut retiring = JoinSet::new();
        if plan.upgrades_once() && self.commands.is_none() {
            let load = load.clone();
            let writing = plan.time_before_upgrade();
            retiring.spawn(async move { load.retire_first_keys(writing).await });
        }

        let (workers, delay) = match &self.commands {
            Some(commands) => {
                let workers = JoinSet::from_iter([commands.clone().apply().map_ok(|()| 0)]);
                commands.first_contact().await.inspect_err(|_| shown.abort())?;
                (workers, warm_up::delay(&plan, begin.elapsed(), progress))
            }
            None => {
                let workers = JoinSet::from_iter([workers(load.clone(), stop.clone())]);
                let warm_up = warm_up::wait(&plan, load, stop, progress).await;
                self.step_ended(Step::WarmUp, warm_up.problem);
                (workers, warm_up.delay)
            }
        };
        let plan = plan.delayed(delay);
        let planned = plan.load_time();

        // A load that has not covered enough at its planned end goes on, and asks the queue for more faults.
        let (status, of_queue) = watch::channel(Status::default());
        let mut extension =
            Extension::new(&plan, begin, self.record, paths, progress, (of_queue, awaited), reach.clone());
        paced.inspect(|commands| extension.wait_for_executions(commands.pacing.clone(), &plan, test));

        let (queue, delay) = plan.queue(delay)?;
        let queue = queue.with_sites(roles_with_sites);
        let (questions, mut asked) = mpsc::channel(1);
        let restart = plan.last_restart(Duration::ZERO).filter(|_| !reach.has_foreign_server());
        let of_load = QueueOfLoad { queue, begin, delay, restart, lack: extension.lack(), status, questions };
        let nemesis = self.start_nemesis(&plan, load, of_load);

        let examinations = async {
            while let Some((after, answer)) = asked.recv().await {
                _ = answer.send(self.examine_between_steps(load, baseline, stalls, after).await);
            }
            std::future::pending().await
        };
        let over = async {
            tokio::select! {
                () = extension.over(ends) => {}
                () = stop.load_over() => {}
            }
            let _no_restart = baseline.restarting.lock().await;
            if !stop.is_load_over() {
                stop.request(Reason::LoadComplete);
            }
        };
        tokio::select! {
            () = Box::pin(over) => {}
            () = Box::pin(examinations) => {}
        }
        let lasted = begin.elapsed();
        shown.abort();

        if stop.has(Reason::Interrupted) {
            self.phases.start_grace();
        } else if stop.has_any(&[Reason::Violated, Reason::Reproduced]) {
            progress.line("Violated", "found a violation; healing, then checking the whole run");
            recorder.run_event(RunEvent::FailedFast { time: recorder.clock.now() }).await;
        }
        Ok(EndedLoad { lasted, planned, is_extended: extension.is_extended(), nemesis, workers })
    }

    /// Ends all faults, waits for the last requests, examines the system, and makes the last restart. Returns how many
    /// templates the busiest worker used.
    async fn heal(
        &self,
        ended: EndedLoad,
        reach: &Reach,
        load: &Arc<Load>,
        baseline: &Baseline,
        stalls: &StallDetector,
    ) -> anyhow::Result<u64> {
        let stop = &self.stop;
        let planned_part = ended.lasted.min(ended.planned);
        self.recorder.phase(RunPhase::Heal).await;

        let stopped = self.stop_nemesis(ended.nemesis).await;
        if stopped.is_err() && stop.has(Reason::Reproduced) {
            // An attempt of --shrink ends here, and the search needs the time of its load.
            let planned = Injected { schedule: self.plan.schedule.clone(), ..Injected::default() };
            self.record_load(planned_part, &planned, None, Some(Default::default()))?;
        }
        let mut injected = stopped?;
        self.commands.iter().for_each(|commands| commands.all_healed());
        let hits = self.report_hits(&injected.hits);
        let lasted = if ended.is_extended { ended.lasted } else { planned_part };

        let rest = async {
            let mut used = join(ended.workers, "the load panicked").await.map(|used| used[0]);

            // A node that is still dying of a fault would miss the last restart and the final reads.
            if !stop.is_early() {
                self.cluster.processes.grace_periods_over().await;
            }
            if injected.unhealed.is_empty()
                && !reach.has_foreign_server()
                && !stop.has_any(&[Reason::Interrupted, Reason::Broken])
            {
                let restarts = self.plan.last_restart(lasted).is_some() || self.may_need_restart();
                if restarts
                    && !stop.is_early()
                    && let Ok(count) = used
                {
                    let count = AtomicU64::new(count);
                    let examined =
                        Box::pin(self.examine_before_restart(load, baseline, stalls, &count)).await;
                    used = examined.map(|()| count.into_inner());
                }
                self.restart_all(&mut injected, lasted).await;
            }
            used
        };
        let used = self.phases.run("Healing", "waiting for the last requests and restarts", rest).await;

        // An interrupted run can be valid, so its faults must have reached the server too.
        let can_be_valid = !stop.has_any(&[Reason::Violated, Reason::Reproduced, Reason::Broken]);

        // A test that has stopped using the nodes explains every fault that reached nothing.
        let is_idle = self.commands.as_ref().is_some_and(|commands| commands.pacing.has_only_been_silent());
        reach.report(self.sink, can_be_valid && !is_idle);

        self.report_left_out(&injected);
        let site_hits = self.report_sites().await;
        self.record_load(lasted, &injected, hits, site_hits)?;
        if let Some(first) = injected.unhealed.first() {
            bail!("not everything could be healed: {first}");
        }
        used?
    }

    // The examinations are in the module `examinations`, and `final_reads` is in `healed`.

    /// Stops all nodes and searches their logs, whatever the result of the earlier phases.
    async fn shut_down(&self, result: anyhow::Result<()>) -> anyhow::Result<()> {
        // A phase that was cut off limits the verdict, but is not an error of the run.
        let is_cut_off = result.as_ref().is_err_and(anyhow::Error::is::<CutOff>);
        let result = if is_cut_off { Ok(()) } else { result };
        self.report_disks_for_steps();

        self.record_early_end(is_cut_off).await;

        let frozen =
            self.cluster.processes.freeze(&self.cluster.roles).await.context("cannot pause every node");
        let stopped = self.cluster.processes.shutdown().await.context("cannot stop every node");
        let asserted = match &self.cluster.assertions {
            Some(assertions) => assertions.finish().await.map(|()| self.step_ended(Step::Assertions, [])),
            None => Ok(()),
        };
        let searched = self.search_logs().await;
        result.and(stopped).and(frozen).and(asserted).and(searched)
    }

    /// Starts the tasks that observe the run from its load to its end.
    fn start_watchers(&self) -> JoinSet<()> {
        let Self { cluster, stop, .. } = self;
        let mut watchers = JoinSet::new();

        watchers.spawn(watch_breakage(
            self.recorder.clone(),
            cluster.clone(),
            self.machine.clone(),
            stop.clone(),
        ));
        watchers.spawn(cluster.processes.clone().watch_servers(self.sink.clone()));
        watchers.spawn(cluster.clone().watch_leader(self.sink.clone()));
        watchers.spawn(cluster.clone().watch_for_shards(self.plan.recovery_limit()));
        watchers.spawn(nemesis::restart_failed_nodes(cluster.clone(), self.sink.clone()));
        watchers
    }
}

async fn watch_interrupts(mut interrupted: watch::Receiver<bool>, stop: Stop) {
    if interrupted.wait_for(|is_interrupted| *is_interrupted).await.is_ok() {
        stop.request(Reason::Interrupted);
    }
}

async fn watch_shortage(stop: Stop) {
    machine::shortage::noticed().await;
    stop.request(Reason::Broken);
    stop.request(Reason::Shortage);
}

async fn watch_breakage(recorder: Recorder, cluster: Arc<RunCluster>, machine: Arc<Machine>, stop: Stop) {
    while !cluster.processes.guardian_died() && !recorder.has_failed() && !machine.is_disk_full() {
        tokio::time::sleep(BREAKAGE_PERIOD).await;
    }
    stop.request(Reason::Broken);
}
