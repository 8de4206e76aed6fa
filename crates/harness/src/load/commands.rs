//! A workload of commands from above: what runs before the load, during it, and after it. `docs/commands.md` has the rules.
//!
//! Each execution is one operation of the history. [`execution`] starts and records it, and [`choice`] says which command
//! runs when. [`pacing`] gives the faults their moments. In an upgrade, each build has its own [`suite`].
//! What an end means decides here only how to go on; the judge has the last word.

mod activity;
mod cases;
mod choice;
mod contact;
mod executed;
mod execution;
mod junit;
mod launch;
mod needed_links;
mod output;
mod pacing;
mod recovery;
mod results;
mod runners;
mod script;
mod suite;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use history::{Caveat, NodeId, Process};
use judge::executed::Executed;
use machine::links::Link;
use machine::starvation;
use machine::wait::Deadline;
use machine::{EventSink, FaultPeriod};
use parking_lot::Mutex;
use tokio::sync::{RwLock, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use workloads::Rng;
use workloads::commands::end::{Cut, NoContact, Outcome};
use workloads::commands::{Commands, Prefix};

use self::choice::Command;
use self::contact::FirstContact;
pub(crate) use self::execution::Execution;
use self::execution::Job;
pub(crate) use self::pacing::Pacing;
use self::recovery::Recovery;
use self::results::Writers;
use self::suite::Suite;
use super::join;
use super::stop::{Reason, Stop};
use crate::cluster::RunCluster;
use crate::plan::Plan;
use crate::plan::upgrade::TwoBuilds;
use crate::recorder::Recorder;

/// The pause between two looks at a condition that has no signal.
const POLL_PERIOD: Duration = Duration::from_millis(10);
/// The pause before a test that could not tell is repeated after the load.
const REPEAT_PAUSE: Duration = Duration::from_millis(200);
/// So often it is tried if it reaches no node: a driver may choose by its seed to do nothing.
const CONTACT_ATTEMPTS: usize = 5;
/// Before a final check, the test is repeated until so many executions in a row have cleared no stale connection, for at
/// least this time. A server with several processes gives most requests to the same one.
const CLEARING_ATTEMPTS: usize = 3;
const CLEARING_TIME: Duration = Duration::from_secs(3);

pub(crate) struct CommandLoad {
    /// Those of the plan. They also say how the executions of a baseline are judged.
    commands: Commands,
    own_suite: Suite,
    old_suite: Option<Suite>,
    /// Whether the nodes begin with a baseline.
    is_upgrade: bool,
    /// What the verdict has been told about the builds that failures have met.
    remarks: Mutex<BTreeSet<String>>,
    cluster: Arc<RunCluster>,
    recorder: Recorder,
    sink: EventSink,
    stop: Stop,
    recovery: Recovery,
    secrets: Vec<String>,
    seed: u64,
    workers: u32,
    /// The least time from one start of a worker to its next.
    period: Duration,
    /// One for each worker. The last is for the commands before and after the load.
    slots: Mutex<Vec<Slot>>,
    /// The seeds that executions have got.
    seeds: Mutex<BTreeSet<u64>>,
    /// Numbers the executions.
    started: AtomicU64,
    /// The period in which the last execution of a test ended, if it has passed.
    passed_in: Mutex<Option<FaultPeriod>>,
    last_pass: Mutex<Option<history::Nanos>>,
    /// Whether an execution did not end by itself.
    has_cut_one: AtomicBool,
    /// Drivers share it, unless they have to run alone.
    drivers: RwLock<()>,
    first_contact: Mutex<FirstContact>,
    writers: Mutex<Writers>,
    executed: Mutex<Executed>,
    pub(crate) pacing: Arc<Pacing>,
    is_suspended: watch::Receiver<bool>,
    is_healed: watch::Sender<bool>,
}

/// What the history and the seeds know of a worker.
struct Slot {
    process: Process,
    executions: u64,
}

impl CommandLoad {
    /// `None` unless the workload of the plan is commands.
    pub(crate) fn new(
        plan: &Plan,
        builds: Option<&TwoBuilds>,
        cluster: &Arc<RunCluster>,
        (recorder, sink): (&Recorder, &EventSink),
        stop: &Stop,
    ) -> anyhow::Result<Option<Arc<Self>>> {
        let Some(commands) = plan.commands.clone() else { return Ok(None) };
        let stride = Process::stride(plan.concurrency, plan.nodes.len());
        let is_suspended = cluster.is_suspended().expect("invariant: commands may stop the faults");
        let pacing = Pacing::new(&commands, plan, sink, is_suspended.clone());
        let (own_suite, old_suite) = Suite::of_builds(plan, builds, cluster)?;

        Ok(Some(Arc::new(Self {
            own_suite,
            old_suite,
            is_upgrade: plan.upgrades_once(),
            remarks: Mutex::default(),
            commands,
            cluster: cluster.clone(),
            recorder: recorder.clone(),
            sink: sink.clone(),
            stop: stop.clone(),
            recovery: Recovery::new(plan),
            secrets: plan.secrets().into_iter().map(str::to_owned).collect(),
            seed: plan.seed,
            workers: plan.concurrency,
            period: Duration::try_from_secs_f64(f64::from(plan.concurrency) / plan.rate).unwrap_or_default(),
            slots: Mutex::new(
                (0..stride).map(|first| Slot { process: Process(first), executions: 0 }).collect(),
            ),
            seeds: Mutex::default(),
            started: AtomicU64::new(0),
            passed_in: Mutex::default(),
            last_pass: Mutex::default(),
            has_cut_one: AtomicBool::new(false),
            drivers: RwLock::default(),
            first_contact: Mutex::default(),
            writers: Mutex::default(),
            executed: Mutex::default(),
            pacing: Arc::new(pacing),
            is_suspended,
            is_healed: watch::Sender::new(false),
        })))
    }

    /// How long the test takes, if it has ended once.
    pub(crate) fn duration(&self) -> Option<Duration> {
        self.pacing.duration(&self.suite().choice.drivers[0].name)
    }

    /// Everything before the load. A test runs once without faults; an ordinary one has to pass, alone and then beside itself.
    pub(crate) async fn prepare(self: &Arc<Self>) -> anyhow::Result<()> {
        self.cluster.publish_ports().await?;
        self.wait_for_setup().await?;

        // The data is prepared once. A second set-up could remove what the baseline has written.
        if let Some(first) = self.suite().choice.first.as_ref().or(self.own_suite.choice.first.as_ref()) {
            self.check_script(first)?;
            for node in self.nodes_of(first) {
                let execution = self.alone(first, node, false).await?;
                execution.demand_success("did not succeed, so the load was not started")?;
            }
        }

        // Only now, because the first command may have made the others.
        let suites = self.old_suite.iter().chain([&self.own_suite]);
        suites.flat_map(|suite| &suite.choice.all).try_for_each(|command| self.check_script(command))?;

        self.watch_contact();
        if self.commands.is_template() || self.commands.only_waits {
            return Ok(());
        }

        let test = &self.suite().choice.drivers[0];
        let first = self.alone(test, None, false).await?;
        if matches!(first.outcome, Outcome::NoContact(_)) {
            self.demand_contact(test).await?;
        }
        if self.commands.expects_faults {
            if let Some(advice) = first.advice {
                self.sink.caveat(Caveat::Remark {
                    detail: format!("The test failed before any fault. {advice}."),
                });
            }
            return Ok(());
        }
        first.demand_success("did not succeed without faults")?;

        let beside = |worker| {
            let load = self.clone();
            async move {
                let test = &load.suite().choice.drivers[0];
                let job = Job { command: test, worker: Some(worker), node: None, is_final: false };
                load.execute(job, load.time_limit()).await?.demand_success("did not succeed without faults")
            }
        };
        let workers = (0..self.workers).filter(|_| self.workers > 1);
        join(workers.map(beside).collect(), "a command panicked").await.map(drop)
    }

    fn check_script(&self, command: &Command) -> anyhow::Result<()> {
        self.suite_of(command).launch.check_script(command)
    }

    async fn wait_for_setup(&self) -> anyhow::Result<()> {
        let Some(assertions) = self.cluster.assertions.as_ref().filter(|_| self.commands.waits_for_setup)
        else {
            return Ok(());
        };
        let limit = self.cluster.target.start_timeout();
        if Deadline::after(limit).allows(assertions.setup_complete()).await.is_some() {
            return Ok(());
        }

        let missing = format!("no process sent the setup message within {} s", limit.as_secs());
        ensure!(
            self.commands.is_setup_optional,
            "{missing}; send it, raise `start_timeout`, or remove `wait_for_setup`"
        );
        let detail = format!(
            "The commands began although {missing}. Raise `start_timeout` if `setup_complete` comes later, or give the \
             workload `wait_for_setup = false`."
        );
        self.sink.caveat(Caveat::Remark { detail });
        Ok(())
    }

    /// Runs the commands of the load until it is over, and until those that are running then have ended.
    pub(crate) async fn apply(self: Arc<Self>) -> anyhow::Result<()> {
        let work = |worker| {
            let load = self.clone();
            async move { load.work(worker).await.inspect_err(|_| load.stop.request(Reason::Broken)) }
        };
        let workers: JoinSet<_> = (0..self.workers).map(work).collect();

        // The other workers still have to record the end of their commands.
        workers.join_all().await.into_iter().collect()
    }

    async fn work(&self, worker: u32) -> anyhow::Result<()> {
        for turn in 0.. {
            let next_start = Instant::now() + self.period;
            let Some(command) = self.suite().choice.next(worker, &mut Rng::of(self.seed, worker, turn))
            else {
                break;
            };

            let permission = async {
                match command.prefix {
                    Some(Prefix::SerialDriver) => (None, Some(self.drivers.write().await)),
                    Some(Prefix::Anytime) => (None, None),
                    _ => (Some(self.drivers.read().await), None),
                }
            };
            let Some(permission) = self.during_load(permission).await else { break };
            if !self.commands.expects_faults && self.during_load(self.until_serving(true)).await.is_none() {
                break;
            }
            let Some(between_rests) = self.during_load(self.cluster.turn_of_command()).await else { break };

            // The upgrade may have ended during these waits.
            if !self.has_turn(command) {
                continue;
            }
            let job = Job { command, worker: Some(worker), node: None, is_final: false };
            self.execute(job, self.end_of_load(command)).await?;
            drop((between_rests, permission));

            self.demand_contact(command).await?;
            if command.prefix == Some(Prefix::SingletonDriver) {
                self.stop.request(Reason::LoadComplete);
            }
            if self.during_load(sleep_until(next_start)).await.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// `None` if the load is over first.
    async fn during_load<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.stop.load_over() => None,
            result = wait => Some(result),
        }
    }

    /// Waits until a command of the load has to be ended.
    async fn end_of_load(&self, command: &Command) -> Cut {
        let is_cut_short =
            self.own_suite.choice.last.as_ref().is_some_and(|last| last.prefix == Some(Prefix::Eventually));
        let may_fill_load = is_cut_short || command.prefix == Some(Prefix::SingletonDriver);
        let late = async {
            self.is_healed
                .subscribe()
                .wait_for(|is_healed| *is_healed)
                .await
                .expect("invariant: this is a sender");
            sleep_until(self.sink.instant(self.sink.activity().recovery_start()).into()).await;
            self.time_limit().await
        };
        tokio::select! {
            () = self.stop.early() => Cut::Stopped,
            () = self.stop.load_over(), if is_cut_short => Cut::ForEventually,
            cut = late => cut,
            cut = self.outlived_heal(), if !may_fill_load => cut,
        }
    }

    /// Waits until the time limit has passed after a heal, without another fault. A time that a command has asked for does not count.
    async fn outlived_heal(&self) -> Cut {
        let mut since = self.sink.now();
        loop {
            sleep(REPEAT_PAUSE).await;
            let now = self.sink.now();
            since = match self.sink.activity().period() {
                FaultPeriod::Healed { .. } if !*self.is_suspended.borrow() => {
                    since.max(self.sink.activity().recovery_start())
                }
                _ => now,
            };
            let passed = now.saturating_sub(since).into();
            if starvation::ends_wait(self.commands.timeout(), self.sink.instant(since), passed) {
                return Cut::Late(self.commands.timeout());
            }
        }
    }

    async fn time_limit(&self) -> Cut {
        Deadline::after(self.commands.timeout()).over().await;
        Cut::Late(self.commands.timeout())
    }

    /// From now on, the commands that are still running have their time to finish.
    pub(crate) fn all_healed(&self) {
        self.sink.activity().all_healed(self.sink.now());
        self.is_healed.send_replace(true);
    }

    /// Repeats the test unless it has just passed, because the last restart would cure a system that fails it for good.
    /// `has_waited` is whether its last execution is long ago.
    pub(crate) async fn pass_before_restart(&self, has_waited: bool) -> anyhow::Result<()> {
        let has_passed = *self.passed_in.lock() == Some(self.sink.activity().period());
        let Some(test) = self.test_after_healing().filter(|_| has_waited || !has_passed) else {
            return Ok(());
        };

        self.until_elections_are_over().await;
        self.silence_own_clients();
        self.repeat_until_served(test, false).await
    }

    /// The end of the last execution of a test that has passed.
    pub(crate) fn last_pass(&self) -> Option<history::Nanos> {
        *self.last_pass.lock()
    }

    async fn until_elections_are_over(&self) {
        if let FaultPeriod::Healed { since } = self.sink.activity().period() {
            sleep_until((self.sink.instant(since) + self.cluster.election_time()).into()).await;
        }
    }

    /// Everything after the last restart. `is_served` is whether a request of shakedown has succeeded since.
    pub(crate) async fn finish(&self, is_served: bool, settle: Duration) -> anyhow::Result<()> {
        // The time to settle comes directly before what may examine the work of all other commands.
        if self.suite().choice.last.is_none() {
            sleep(settle).await;
        }
        self.until_elections_are_over().await;
        self.until_serving(!is_served).await;
        self.silence_own_clients();

        if let Some(test) = self.test_after_healing() {
            self.repeat_until_served(test, true).await?;
            self.clear_stale_connections(test).await?;
        }

        if let Some(last) = self.suite().choice.last_after(self.has_cut_one.load(Ordering::Relaxed)) {
            sleep(settle).await;
            for node in self.nodes_of(last) {
                self.alone(last, node, true).await?;
            }
        }
        self.demand_junit();
        Ok(())
    }

    /// The command that shows whether the system serves again, unless a template has one for the end. A singleton never runs twice.
    fn test_after_healing(&self) -> Option<&Command> {
        let Suite { choice, succeeded, .. } = self.suite();
        if !self.commands.is_template() {
            return choice.drivers.first();
        }

        let succeeded = succeeded.lock();
        let is_repeatable = |driver: &&Command| {
            driver.prefix != Some(Prefix::SingletonDriver) && succeeded.contains(&driver.name)
        };
        choice.drivers.iter().find(is_repeatable).filter(|_| choice.last.is_none())
    }

    /// One more execution of the test. It is repeated while it does not pass, until the system has had its time to recover.
    async fn repeat_until_served(&self, test: &Command, is_final: bool) -> anyhow::Result<()> {
        for attempt in 1.. {
            self.until_serving(true).await;
            let is_due = self.is_recovery_time_over();
            match self.alone(test, None, is_final).await?.outcome {
                Outcome::Excused
                | Outcome::Doubtful
                | Outcome::Inconclusive
                | Outcome::NoTestPassed
                | Outcome::NoContact(NoContact::Refused)
                    if !is_due => {}
                Outcome::NoContact(_) if attempt < CONTACT_ATTEMPTS && !self.pacing.is_silent() => {}
                _ => break,
            }
            sleep(REPEAT_PAUSE).await;
        }
        Ok(())
    }

    /// A pool drops a broken connection only when it is used. A final check that meets one cannot be repeated, but the test can.
    async fn clear_stale_connections(&self, test: &Command) -> anyhow::Result<()> {
        let stale = || -> usize {
            let services = self.cluster.links.services().into_iter();
            let is_of_users = |link: &Link| self.recovery.links.is_needed(link, &self.cluster.roles);
            services.filter(|(link, _)| is_of_users(link)).map(|(_, service)| service.stale).sum()
        };

        let mut in_vain = 0;
        let least_end = Instant::now() + CLEARING_TIME;
        while let before @ 1.. = stale()
            && self.suite().choice.last.is_some()
            && (in_vain < CLEARING_ATTEMPTS || Instant::now() < least_end)
            && !self.is_recovery_time_over()
        {
            self.repeat_until_served(test, true).await?;
            in_vain = if stale() < before { 0 } else { in_vain + 1 };
        }
        Ok(())
    }

    /// Runs each command once, for `try`.
    pub(crate) async fn each_once(&self, show: impl Fn(&Execution)) -> anyhow::Result<bool> {
        self.cluster.publish_ports().await?;
        self.wait_for_setup().await?;

        let mut is_watching = false;
        for command in &self.suite().choice.in_order() {
            self.check_script(command)?;
            if command.is_load() && !std::mem::replace(&mut is_watching, true) {
                self.watch_contact();
            }
            let job = Job { command, worker: None, node: None, is_final: false };
            let execution = self.run(job, self.time_limit()).await?;
            show(&execution);
            if !execution.has_passed() {
                return Ok(false);
            }
            self.demand_contact(command).await?;
        }
        Ok(true)
    }

    /// The executions of a command that runs before or after the load. Each node has a disk of its own to prepare and to
    /// check, but a template allows only one such command.
    fn nodes_of(&self, command: &Command) -> Vec<Option<&NodeId>> {
        match &self.suite_of(command).launch.inside[..] {
            nodes @ [_, ..] if command.prefix.is_none() => nodes.iter().map(Some).collect(),
            _ => vec![None],
        }
    }

    async fn alone(
        &self,
        command: &Command,
        node: Option<&NodeId>,
        is_final: bool,
    ) -> anyhow::Result<Execution> {
        self.execute(Job { command, worker: None, node, is_final }, self.time_limit()).await
    }

    /// Runs a command. It is an error if its end says nothing about the system.
    async fn execute(&self, job: Job<'_>, cut: impl Future<Output = Cut>) -> anyhow::Result<Execution> {
        let execution = self.run(job, cut).await?;
        self.remark_on_build(job.command, &execution);

        // A test of the baseline that outlasts the upgrade does not stand for those of the new build.
        if self.suite().choice.drivers.contains(job.command) {
            let has_passed = execution.outcome == Outcome::Success;
            *self.passed_in.lock() = has_passed.then(|| self.sink.activity().period());
            if has_passed {
                *self.last_pass.lock() = Some(self.sink.now());
            }
        }

        match execution.outcome {
            Outcome::NotStarted => Err(execution.error("could not be started")),
            Outcome::FailedWithoutFault => Err(execution.error("failed before any fault")),
            _ => Ok(execution),
        }
    }
}
