//! The phases of a run: start, load and faults, heal, recovery, final reads, end.

mod healed;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use history::{Caveat, Clock, Header, Nanos, NodeId, RunEvent, RunPaths, ScheduledFault};
use nemesis::{EventSink, Kind, runner};
use targets::{ClientFinding, ClientOptions};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::Instant;

use super::cluster::RunCluster;
use super::cluster::reach::Reach;
use super::final_reads::follower_refusals;
use super::load::{Halted, Load, join};
use super::load_extension::Extension;
use super::machine::{Machine, reserve_space};
use super::phase::{Interrupted, Phases};
use super::progress::{Progress, Stop};
use super::recorder::Recorder;
use super::stall::StallDetector;
use super::{fail_fast, logs, sought};
use crate::plan::binary::Binaries;
use crate::plan::{Missing, Plan};
use crate::print::with_causes;
use crate::store::{self, OpenRun, Record, redact};

const SINK_EVENTS: usize = 1024;
/// In one run of so many, faults last as planned although no client is served: some bugs need a long outage.
const LONG_OUTAGE_EVERY: u64 = 10;

/// Runs a plan. Returns the run events that could not be recorded; everything else is on disk.
pub(crate) async fn execute(
    plan: &Plan,
    binaries: &Binaries,
    open: &OpenRun,
    record: &Record,
    progress: &Progress,
    interrupted: &watch::Receiver<bool>,
) -> Vec<RunEvent> {
    let clock = Clock::start();
    let broken = |error: anyhow::Error| {
        vec![RunEvent::Infrastructure { time: clock.now(), detail: with_causes(&error) }]
    };
    let (recorder, ending) = match Recorder::start(&open.paths, &header(record, clock), clock) {
        Ok(started) => started,
        Err(error) => return broken(error),
    };
    let (events, forwarded) = mpsc::channel(SINK_EVENTS);
    let reserve = reserve_space(&open.paths.dir);
    let machine = Machine::watch(&open.paths.dir, clock);
    let forward = tokio::spawn(forward(forwarded, recorder.clone(), progress.clone(), machine.clone()));
    let sink = EventSink::new(clock, events);
    let stop = watch::Sender::new(Stop::No);
    tokio::spawn(end_when_interrupted(interrupted.clone(), stop.clone()));
    recorder.phase("start").await;
    let all_phases = async {
        let (paths, recorder) = (&open.paths, &recorder);
        let cluster = RunCluster::start(plan, binaries, paths, &sink).await?;
        let sink = sink.clone();
        let phases = Phases::new(progress.clone(), interrupted.clone(), stop.subscribe());
        Run { plan, paths, record, recorder, sink, progress, phases, machine: &machine, cluster, stop }
            .until_shutdown()
            .await
    };
    if let Err(error) = all_phases.await {
        recorder.infrastructure(with_causes(&error)).await;
    }
    let caveats = sink.caveats();
    drop(sink);
    // The last sender was dropped with the tasks of the cluster.
    let log_events = forward.await.unwrap_or_default();
    recorder.phase("end").await;
    drop(recorder);

    let recorded = ending.wait().await;
    drop(reserve);
    let mut unrecorded = store_caveats(&open.paths, &machine, caveats, clock);
    if let Err(error) = recorded {
        // Forbidden lines are found last, and may be older than the failure of the recorder.
        let (stored, _) = history::read_run_events(&open.paths.nemesis()).unwrap_or_default();
        unrecorded.extend(log_events.into_iter().filter(|event| !stored.contains(event)));
        unrecorded.extend(broken(error));
    }
    unrecorded
}

/// Adds the caveats that turned up during the run to those of its plan. If that fails, as on a full disk,
/// returns events that tell the verdict instead.
fn store_caveats(paths: &RunPaths, machine: &Machine, others: Vec<Caveat>, clock: Clock) -> Vec<RunEvent> {
    machine.measure();
    let disk_failures = machine.disk_failures();
    let lacked_space = !disk_failures.is_empty();
    let caveats = [disk_failures, machine.memory_failures(), others].concat();
    if caveats.is_empty() {
        return Vec::new();
    }

    let stored = Record::update(paths, |record| {
        record.caveats.extend_from_slice(&caveats);
        record.lacked_space = lacked_space;
    });
    let Err(error) = stored else { return Vec::new() };

    let failures = caveats.into_iter().filter_map(|caveat| match caveat {
        Caveat::MachineFailure { time, detail, .. } => Some((time, detail)),
        _ => None,
    });
    let failures = failures.chain([(clock.now(), with_causes(&error))]);
    failures.map(|(time, detail)| RunEvent::Infrastructure { time, detail }).collect()
}

pub(super) fn header(record: &Record, clock: Clock) -> Header {
    let (info, is_own) = (&record.info, record.more.contains_key("own_workload"));
    // Without the run, a workload of the user must not be taken for a built-in one.
    let workload =
        if is_own { format!("{} of {}", info.workload, info.target) } else { info.workload.clone() };
    // A guarantee of its own has the name of the workload.
    let claim = if info.claim == info.workload { &workload } else { &info.claim };
    Header {
        shakedown_history: history::event::FORMAT_VERSION,
        claim: claim.clone(),
        workload,
        clock: "CLOCK_MONOTONIC".to_owned(),
        run_id: info.run_id.clone(),
        wall_origin_ms: clock.wall_origin_ms(),
        target_digest: info.target_digest.clone(),
        suite_digest: info.suite_digest.clone(),
    }
}

/// Returns the events about forbidden lines.
async fn forward(
    mut events: mpsc::Receiver<RunEvent>,
    recorder: Recorder,
    progress: Progress,
    machine: Arc<Machine>,
) -> Vec<RunEvent> {
    let mut log_events = Vec::new();
    while let Some(event) = events.recv().await {
        progress.observe(&event);
        machine.observe(&event);
        if matches!(event, RunEvent::ForbiddenLog { .. }) {
            log_events.push(event.clone());
        }
        recorder.run_event(event).await;
    }
    log_events
}

/// A run whose cluster was started.
struct Run<'a> {
    plan: &'a Plan,
    paths: &'a RunPaths,
    record: &'a Record,
    recorder: &'a Recorder,
    sink: EventSink,
    progress: &'a Progress,
    phases: Phases,
    machine: &'a Arc<Machine>,
    cluster: Arc<RunCluster>,
    stop: watch::Sender<Stop>,
}

impl Run<'_> {
    async fn until_shutdown(&self) -> anyhow::Result<()> {
        let stalls =
            StallDetector::start(self.recorder.clone()).context("cannot start the stall detector")?;
        let mut result = self.all_phases(&stalls).await;
        stalls.stop();
        self.cluster.report_disk_limits(&self.sink);

        if self.phases.is_interrupted() {
            self.recorder.run_event(RunEvent::Interrupted { time: self.recorder.clock.now() }).await;
        }
        if result.as_ref().is_err_and(anyhow::Error::is::<Interrupted>) {
            if self.phases.is_interrupted() {
                let detail = "The interrupt came before the checks after the load were complete.".to_owned();
                self.sink.caveat(Caveat::Untested { detail });
            } else {
                self.sink.caveat(Caveat::FinalReadsInconclusive);
            }
            result = Ok(());
        }
        if let Some(kind) = &self.plan.sought_kind {
            let detail = format!("This attempt of --shrink left out what was not needed to show `{kind}`.");
            self.sink.caveat(Caveat::Untested { detail });
        }

        let shut = self.cluster.processes.shutdown().await.context("cannot stop every node");
        let searched = self.collect_logs().await;
        result.and(shut).and(searched)
    }

    async fn all_phases(&self, stalls: &StallDetector) -> anyhow::Result<()> {
        let Self { cluster, stop, .. } = self;
        let (workload, target) = (&self.plan.workload, &self.plan.target);
        if workload.unused(&target.strict_features()) != workload.unused(target.offers()) {
            let advice = "test them with `--workload list-append` or `rw-register`";
            let what = format!("`{}` leaves out transactions that have an isolation level", workload.name());
            self.progress.line("note:", &format!("{what}; {advice}"));
        }
        let refusals =
            self.phases.run("Starting", "waiting for the cluster to serve", self.prepare()).await??;

        let machine = self.machine.clone();
        let (halt, halted) = watch::channel(false);
        let breakage =
            tokio::spawn(watch_breakage(self.recorder.clone(), cluster.clone(), machine, stop.clone(), halt));
        let leader = tokio::spawn(cluster.clone().watch_leader(self.sink.clone()));
        let reach = Reach::observe(cluster, self.plan);
        let sought_kind = self.plan.sought_kind.as_deref();
        let search = sought_kind.map(|kind| {
            tokio::spawn(sought::watch(
                kind.to_owned(),
                self.paths.clone(),
                self.recorder.clock,
                stop.clone(),
            ))
        });
        let load = self.load();
        let tested = async {
            let used = self.load_and_faults(&load, &reach).await?;
            if *stop.borrow() == Stop::Broken {
                return Ok(());
            }
            let read = self.final_phase(&load, used, refusals, halted).await;
            if sought_kind.is_none_or(|kind| sought::REPLICA_KINDS.contains(&kind)) {
                let compared = self.compare_replicas(stalls);
                self.phases.run("Waiting", "for every replica to catch up", compared).await?;
            }
            read
        };
        let result = tested.await;

        breakage.abort();
        leader.abort();
        search.iter().for_each(JoinHandle::abort);
        if let Some([between_nodes, with_services]) = cluster.links.message_counts() {
            let event = RunEvent::Messages { time: self.recorder.clock.now(), between_nodes, with_services };
            self.recorder.run_event(event).await;
        }
        self.report_client_problems().await;
        result
    }

    /// Everything between the start of the processes and the load. Returns the errors with which followers refuse reads.
    async fn prepare(&self) -> anyhow::Result<Vec<String>> {
        let cluster = &self.cluster;
        cluster.ready().await?;
        cluster.prepare_clients(self.plan.concurrency).await?;
        self.recorder.run_event(RunEvent::FirstAcknowledged { time: self.recorder.clock.now() }).await;
        self.recorder.phase("ready").await;

        let load = self.load();
        let properties = load.workload.properties();
        let needs_every_node = properties.is_eventual || properties.replicas || self.plan.nodes.len() == 1;
        let refusals = if needs_every_node { Vec::new() } else { follower_refusals(&load, cluster).await };
        if !refusals.is_empty() {
            let election_timeout = load.election_timeout.into();
            self.sink.caveat(Caveat::OnlyLeaderServes { refusals: refusals.clone(), election_timeout });
        }

        load.open(&cluster.nodes, &refusals).await?;
        Ok(refusals)
    }

    /// Reports what was wrong with client programs. One that breaks the protocol has to be corrected before a result counts; the
    /// others are worth a look.
    async fn report_client_problems(&self) {
        let secrets = self.plan.target.configuration().secrets();
        let clients = &self.cluster.clients;

        for finding in clients.take_findings() {
            match finding {
                ClientFinding::Caveat(caveat) => self.sink.caveat(caveat),
                ClientFinding::AmbiguousResponse(sentence) => {
                    self.sink.caveat(Caveat::Remark { detail: redact::text(&sentence, &secrets) });
                }
                ClientFinding::ProtocolViolation { time, node, detail } => {
                    let time = self.sink.now().saturating_sub(time.elapsed().into());
                    self.recorder.run_event(RunEvent::Protocol { time, node, detail }).await;
                }
            }
        }

        let errors = clients.protocol_errors();
        for problem in clients.problems().iter().filter(|problem| !errors.contains(problem)) {
            self.progress.line("note:", &redact::text(problem, &secrets));
        }
        for error in errors {
            self.recorder.infrastructure(error).await;
        }
    }

    fn load(&self) -> Arc<Load> {
        let (cluster, connected, start) = (&self.cluster, self.cluster.clone(), self.recorder.clock.now());
        let fitted = self.plan.workload.fitted(&cluster.target.strict_features());
        let nodes = u32::try_from(self.plan.nodes.len()).expect("invariant: few nodes");
        let (reads, isolation) = (*self.plan.options.read_consistency, self.plan.isolation());
        let connect = move |home: &NodeId, follow_hints| {
            let endpoints = connected.endpoints.clone();
            let options = ClientOptions { home: home.clone(), endpoints, reads, isolation, follow_hints };
            connected.clients.client(&options)
        };
        Arc::new(Load {
            offers: cluster.target.offers().to_vec(),
            connect: Box::new(connect),
            workload: fitted.map_or_else(|| self.plan.workload.shared(), Arc::from),
            recorder: self.recorder.clone(),
            operations: cluster.links.operations().clone(),
            client_nodes: self.plan.client_nodes(),
            election_timeout: cluster.target.election_timeout(),
            seed: self.plan.seed,
            workers: self.plan.concurrency,
            process_stride: self.plan.concurrency + nodes + 1,
            rate: self.plan.rate,
            keys: self.plan.options.keys.clone(),
            start,
            end: start + Nanos::from(self.plan.load_time() + self.plan.extension()),
            foremost: 0.into(),
        })
    }

    /// Runs clients and nemesis concurrently; returns how many templates the busiest worker used.
    async fn load_and_faults(&self, load: &Arc<Load>, reach: &Arc<Reach>) -> anyhow::Result<u64> {
        let stop = &self.stop;
        let (end_load, is_over) = watch::channel(false);
        if self.plan.fail_fast {
            fail_fast::start(self.plan, self.paths, stop, self.progress, is_over.clone())?;
        }
        self.recorder.phase("load").await;
        let begin = Instant::now();
        let shown = tokio::spawn(self.progress.clone().watch(self.recorder.clone(), self.plan.load_time()));
        let (goes_on, extended) = watch::channel(None);
        let faults = self.start_faults(begin, is_over, extended.clone());
        let end =
            Extension::new(self.plan, &self.record.info, self.paths, self.progress, goes_on, reach.clone());
        let (halt, halted) = watch::channel(false);
        let mut working = std::pin::pin!(workers(load, halted));
        let mut stopped = stop.subscribe();
        // Faults end with the load. The last requests may wait for that.
        let ended = tokio::select! {
            used = &mut working => Some(used),
            () = async { _ = stopped.wait_for(|stop| *stop != Stop::No).await } => None,
            () = end.over() => None,
        };
        if self.phases.is_interrupted() {
            self.phases.start_grace();
        }
        halt.send_replace(true);
        let lasted = begin.elapsed();
        shown.abort();
        if matches!(*stop.borrow(), Stop::Violated | Stop::Reproduced) {
            self.progress.line("Violated", "found a violation; healing, then checking the whole run");
            let time = self.recorder.clock.now();
            self.recorder.run_event(RunEvent::FailedFast { time }).await;
        }
        self.recorder.phase("heal").await;
        end_load.send_replace(true);

        // The last requests are tasks of their own, and go on meanwhile.
        let healed = self.healed(faults).await;
        if healed.is_err() && *stop.borrow() == Stop::Reproduced {
            self.lasted(lasted.min(self.plan.load_time()), self.plan.schedule.clone())?;
        }
        let (mut schedule, mut unhealed) = healed?;
        let was_extended = extended.borrow().is_some();
        let lasted = if was_extended { lasted } else { lasted.min(self.plan.load_time()) };
        let rest = async {
            let used = match ended {
                Some(used) => used,
                None => working.await,
            };

            // A node that is still dying of a fault would miss the last restart and the final reads.
            if *stop.borrow() == Stop::No {
                self.cluster.processes.grace_periods_over().await;
            }
            let goes_on = matches!(*stop.borrow(), Stop::No | Stop::Violated);
            if unhealed.is_empty() && goes_on {
                unhealed = self.restart_all(&mut schedule, lasted).await;
            }
            used
        };
        let used = self.phases.run("Healing", "waiting for the last requests and restarts", rest).await;

        // An interrupted run can be valid, so its faults must have reached the server too.
        reach.report(&self.sink, matches!(*stop.borrow(), Stop::No | Stop::Interrupted));
        self.lasted(lasted, schedule)?;
        if let Some(first) = unhealed.first() {
            bail!("not everything could be healed: {first}");
        }
        used?
    }

    /// Waits for the task of the faults, which ends by healing them.
    async fn healed<T>(&self, mut faults: JoinHandle<anyhow::Result<T>>) -> anyhow::Result<T> {
        const TEXT: &str = "waiting for all faults to end";

        // What commands of the user have changed would outlast the run. All other faults end with its processes.
        let ended = if self.plan.has_faults(|kind| matches!(kind, Kind::Command | Kind::Custom)) {
            Ok(self.phases.run_to_end("Healing", TEXT, &mut faults).await)
        } else {
            self.phases.run("Healing", TEXT, &mut faults).await
        };
        faults.abort();
        ended?.context("the nemesis panicked")?
    }

    /// Injects the faults of the schedule, and more if the load is extended. Returns those that were due, and the errors of healing.
    fn start_faults(
        &self,
        begin: Instant,
        is_over: watch::Receiver<bool>,
        mut extended: watch::Receiver<Option<Missing>>,
    ) -> JoinHandle<anyhow::Result<(Vec<ScheduledFault>, Vec<String>)>> {
        let (plan, cluster, sink) = (self.plan.clone(), self.cluster.clone(), self.sink.clone());
        let served =
            (!plan.seed.is_multiple_of(LONG_OUTAGE_EVERY)).then(|| self.recorder.counts.served.clone());
        let rules = runner::Rules { quorum: plan.fault_timing().quorum, served };
        tokio::spawn(async move {
            let whole = runner::Part { schedule: &plan.schedule, ..Default::default() };
            let first = runner::run(whole, cluster.clone(), sink.clone(), is_over.clone(), rules.clone());
            let unhealed = first.await.unhealed;
            let missing = extended.wait_for(Option::is_some).await.map(|missing| missing.clone());
            // The load was not extended.
            let Ok(Some(missing)) = missing else { return Ok((plan.schedule, unhealed)) };
            let elapsed = begin.elapsed();
            let mut schedule = plan.extended_schedule(elapsed, &missing)?;
            let rest = runner::Part { schedule: &schedule, done: plan.schedule.len(), elapsed };
            let second = runner::run(rest, cluster, sink, is_over, rules).await;
            schedule.truncate(second.begun);
            Ok((schedule, [unhealed, second.unhealed].concat()))
        })
    }

    /// Restarts all nodes at once if the run ends their processes at all, so that the final reads show what is on their disks.
    /// Returns the errors of healing.
    async fn restart_all(&self, schedule: &mut Vec<ScheduledFault>, load: Duration) -> Vec<String> {
        let Some(fault) = self.plan.last_restart(load) else { return Vec::new() };
        let (done, elapsed) = (schedule.len(), fault.at.into());
        schedule.push(fault);
        let part = runner::Part { schedule, done, elapsed };
        let (_never, stopped) = watch::channel(false);
        let rules = runner::Rules { quorum: self.plan.fault_timing().quorum, served: None };
        runner::run(part, self.cluster.clone(), self.sink.clone(), stopped, rules).await.unhealed
    }

    /// Records the actual load time and faults.
    fn lasted(&self, load: Duration, schedule: Vec<ScheduledFault>) -> anyhow::Result<()> {
        let load_ms = u64::try_from(load.as_millis()).ok();
        if load > self.plan.load_time() {
            let (load, limit) = (load.as_secs_f64(), self.plan.load_time().as_secs_f64());
            self.progress.line("Extended", &format!("the load lasted {load:.1} s instead of {limit} s"));
        }
        let mut record = self.record.clone();
        (record.info.load_ms, record.info.schedule) = (load_ms, schedule);
        store::write_json(&self.paths.run(), &record)
    }

    async fn collect_logs(&self) -> anyhow::Result<()> {
        let Self { cluster, recorder, .. } = self;
        if !self.plan.starts_nodes() {
            return Ok(());
        }

        self.progress.now("Searching", "the logs of the nodes");
        let began = Instant::now();
        let found = block_in_place(|| cluster.logs.search(&cluster.processes, recorder.clock.now()))?;
        let duration_ms = began.elapsed().as_millis() as u64;

        self.machine.set_no_space(found.no_space);
        found.caveats.into_iter().for_each(|caveat| self.sink.caveat(caveat));
        for event in found.events {
            self.sink.record(event).await;
        }
        Record::update(self.paths, |record| {
            _ = record.more.insert(logs::SEARCH_TIME.into(), duration_ms.into())
        })
    }
}

/// Runs all workers until the load has reached its maximum time, or they are halted.
pub(super) async fn workers(load: &Arc<Load>, halted: Halted) -> anyhow::Result<u64> {
    let running = (0..load.workers).map(|worker| load.clone().work(worker, halted.clone())).collect();
    Ok(join(running, "a worker panicked").await?.into_iter().max().unwrap_or(0))
}

async fn end_when_interrupted(mut interrupted: watch::Receiver<bool>, stop: watch::Sender<Stop>) {
    if interrupted.wait_for(|is_interrupted| *is_interrupted).await.is_ok() {
        Stop::Interrupted.ask(&stop);
    }
}

/// Ends the load when the harness cannot continue. It also halts the final phase.
async fn watch_breakage(
    recorder: Recorder,
    cluster: Arc<RunCluster>,
    machine: Arc<Machine>,
    stop: watch::Sender<Stop>,
    halt: watch::Sender<bool>,
) {
    const PERIOD: Duration = Duration::from_millis(50);
    while !cluster.processes.guardian_died() && !recorder.has_failed() && !machine.is_disk_full() {
        tokio::time::sleep(PERIOD).await;
    }
    stop.send_replace(Stop::Broken);
    halt.send_replace(true);
}
