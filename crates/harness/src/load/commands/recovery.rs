//! The time after a heal: when an ordinary test may start, and what explains a failure then.
//!
//! A test is not its own probe of readiness. If it were repeated until it passes, the one execution that sees lost data would be
//! excused. So a test waits for the probes, and each failure is recorded with what probes and links have shown: its [`Cause`].

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use history::{Caveat, Nanos, NodeId};
use machine::FaultPeriod;
use machine::links::Endpoint;
use machine::starvation::{self, Expiry};
use parking_lot::Mutex;
use tokio::time::sleep;
use workloads::commands::Step;
use workloads::commands::end::{Cause, Circumstance, Outcome};

use super::CommandLoad;
use super::choice::Command;
use super::needed_links::{Execution, NeededLinks};
use crate::plan::Plan;

const PROBE_PAUSE: Duration = Duration::from_millis(50);
/// How long the load waits for a worker to connect again, beside the length of the fault. A stuck one must not stop the load.
const WORKER_PATIENCE: Duration = Duration::from_secs(3);

pub(super) struct Recovery {
    /// The time within which the system has to serve, beside the length of the fault.
    limit: Duration,
    /// The last period in which all probes have passed.
    probed: Mutex<Option<FaultPeriod>>,
    /// Whether a probe has objected until the limit. A test may have removed what it asks for.
    has_useless_probe: AtomicBool,
    /// The end of the last execution that was interrupted, unless a later one of the test has passed.
    interruption: Mutex<Option<Nanos>>,
    pub(super) links: NeededLinks,
}

/// When and where an execution began.
#[derive(Clone, Copy)]
pub(super) struct Start<'a> {
    pub(super) time: Nanos,
    pub(super) period: FaultPeriod,
    pub(super) inside: Option<&'a NodeId>,
    /// Until when it had not tried to reach any node.
    pub(super) untouched: Nanos,
    /// What a probe had objected to, and had not taken back when the execution used a node.
    pub(super) objection: Option<&'a str>,
}

impl Recovery {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            limit: plan.recovery_limit(),
            probed: Mutex::default(),
            has_useless_probe: AtomicBool::new(false),
            interruption: Mutex::default(),
            links: NeededLinks::default(),
        }
    }
}

impl CommandLoad {
    /// Whether no fault is active, and the system has had all its time to recover.
    pub(super) fn has_had_its_time(&self, period: FaultPeriod, now: Nanos) -> bool {
        self.recovery_expiry(period, now) == Some(Expiry::Over)
    }

    /// The same at present, or the run is too starved to give it that time.
    pub(super) fn is_recovery_time_over(&self) -> bool {
        self.recovery_expiry(self.sink.activity().period(), self.sink.now()).is_some()
    }

    fn recovery_expiry(&self, period: FaultPeriod, now: Nanos) -> Option<Expiry> {
        match period {
            FaultPeriod::BeforeFaults => Some(Expiry::Over),
            FaultPeriod::Active { .. } => None,
            FaultPeriod::Healed { .. } => {
                let start = self.sink.activity().recovery_start();
                let lost = starvation::lost_since(self.sink.instant(start));
                let lost_later = starvation::lost_since(self.sink.instant(now));
                let passed = now.saturating_sub(start).into();
                Expiry::of(self.recovery.limit, passed, lost.saturating_sub(lost_later))
            }
        }
    }

    /// Waits after a heal until the probes pass and the workers are connected. `asks_client` is whether shakedown's own client
    /// still has to be asked.
    pub(super) async fn until_serving(&self, asks_client: bool) {
        let activity = self.sink.activity();
        loop {
            let period = activity.period();
            match period {
                // A single node serves a moment before its heal is verified. Several nodes are also tested while one starts.
                FaultPeriod::Active { .. }
                    if activity.lifted().is_some() && self.cluster.election_time().is_zero() => {}
                FaultPeriod::Healed { .. } if *self.recovery.probed.lock() != Some(period) => {
                    // A node that returns can depose the leader that the probes have found.
                    if self.cluster.elects_leaders() {
                        self.until_elections_are_over().await;
                    }
                    if activity.period() == period && self.obstacle(period, asks_client).await.is_none() {
                        *self.recovery.probed.lock() = Some(period);
                        continue;
                    }
                }
                _ => return,
            }
            sleep(PROBE_PAUSE).await;
        }
    }

    /// When the probes first pass after the next heal of an ordinary test. It may not have reached a node by then.
    /// `objection` has their last answer.
    pub(super) async fn served_after(
        &self,
        begun_in: FaultPeriod,
        objection: &Mutex<Option<String>>,
    ) -> (Nanos, FaultPeriod) {
        if self.commands.expects_faults {
            return std::future::pending().await;
        }

        // Requests of shakedown's own client would look like those of the test.
        loop {
            let period = self.sink.activity().period();
            let is_healed = matches!(period, FaultPeriod::Healed { .. }) && period != begun_in;
            if is_healed {
                let obstacle = self.obstacle(period, false).await;
                objection.lock().clone_from(&obstacle);
                if obstacle.is_none() {
                    return (self.sink.now(), period);
                }
            }
            sleep(PROBE_PAUSE).await;
        }
    }

    /// What is left to wait for in this period after a heal, as a clause.
    async fn obstacle(&self, period: FaultPeriod, asks_client: bool) -> Option<String> {
        let objection = self.objection(asks_client).await;
        let now = self.sink.now();
        match self.recovery_expiry(period, now) {
            Some(Expiry::Over) => {
                self.recovery.has_useless_probe.fetch_or(objection.is_some(), Ordering::Relaxed);
                return None;
            }
            Some(Expiry::Starved) if objection.is_some() => {
                let awaited = Some("the system to serve".to_owned());
                self.sink.caveat(Caveat::Starved { time: now, awaited });
                return None;
            }
            _ => {}
        }

        let is_patient = now < self.sink.activity().recovery_start() + WORKER_PATIENCE.into();
        objection.or_else(|| {
            let worker = self.cluster.unconnected_worker().filter(|_| is_patient)?;
            Some(format!("{worker} had not connected again"))
        })
    }

    async fn objection(&self, asks_client: bool) -> Option<String> {
        if self.recovery.has_useless_probe.load(Ordering::Relaxed) {
            return None;
        }

        let objection = Box::pin(self.cluster.why_not_serving(asks_client)).await;
        self.silence_own_clients();
        objection
    }

    fn execution<'a>(&'a self, command: &'a Command, start: Start<'a>) -> Execution<'a> {
        Execution {
            command: &command.name,
            source: start.inside.map_or(Endpoint::Clients, Endpoint::from),
            start: self.sink.instant(start.time),
            untouched: self.sink.instant(start.untouched),
            last_fault: self.sink.instant(self.sink.activity().last_disturbance()),
            roles: &self.cluster.roles,
            services: self.cluster.links.services(),
            round_trips: self.cluster.links.round_trips(),
        }
    }

    /// Notes which links an execution has needed to pass.
    pub(super) fn learn_links(&self, command: &Command, start: Start<'_>) {
        self.recovery.links.learn(&self.execution(command, start));
    }

    /// Notes whether an execution may have skipped a part of its work, such as its cleanup. A script can do so, and still pass.
    pub(super) fn note_interruption(&self, command: &Command, start: Start<'_>, outcome: Outcome) {
        if self.commands.expects_faults {
            return;
        }

        let is_interrupted = match outcome {
            Outcome::Cut(_) | Outcome::Excused | Outcome::Inconclusive => true,
            Outcome::Doubtful if self.has_met_change(start) => true,
            _ if self.sink.activity().period() == FaultPeriod::BeforeFaults => false,
            Outcome::Failure => false,
            _ => self.recovery.links.interruption(&self.execution(command, start)).is_some(),
        };

        let mut last = self.recovery.interruption.lock();
        if is_interrupted {
            *last = Some(self.sink.now());
        } else if outcome == Outcome::Success && *last <= Some(start.time) {
            *last = None;
        }
    }

    /// For an ordinary test that has failed: the end of an interrupted execution whose leftovers it may have met. `None` if the
    /// system does not serve, which no leftover explains.
    pub(super) async fn earlier_interruption(&self, command: &Command, start: Start<'_>) -> Option<Nanos> {
        let interruption = (*self.recovery.interruption.lock())?;

        let execution = self.execution(command, start);
        let links = &self.recovery.links;
        let has_lost_worker = self.cluster.unconnected_worker().is_some();
        if links.broken(&execution).is_some() || links.has_stopped_short(&execution) || has_lost_worker {
            return None;
        }

        // This also asks a probe that has objected until the recovery deadline. A fault that has begun meanwhile would fail any.
        let objection = Box::pin(self.cluster.why_not_serving(true)).await;
        self.silence_own_clients();
        (objection.is_none() || self.has_met_change(start)).then_some(interruption)
    }

    /// What is known about an execution that has just failed, if that can change what the failure means.
    pub(super) async fn circumstance(&self, command: &Command, start: Start<'_>) -> Option<Circumstance> {
        let execution = self.execution(command, start);
        let with = |cause, detail| Circumstance { cause, detail };

        match (command.step, start.period) {
            (Step::Final, FaultPeriod::Healed { .. }) => {
                self.recovery.links.stale(&execution).map(|detail| with(Cause::Connection, detail))
            }
            (Step::Run, _) if self.commands.expects_faults => {
                self.why_given_up(start, &execution).await.map(|detail| with(Cause::LongOutage, detail))
            }
            (Step::Run, _) if self.has_met_change(start) => self.across_heal(start, &execution).await,
            (Step::Run, _) if !self.has_had_its_time(start.period, start.time) => {
                Some(self.after_heal(start, &execution).await)
            }
            _ => None,
        }
    }

    /// Whether a fault was active since its start, or a node has exited or was started.
    fn has_met_change(&self, start: Start<'_>) -> bool {
        matches!(start.period, FaultPeriod::Active { .. }) || self.sink.activity().period() != start.period
    }

    /// For an execution that has met such a change. `None` if it has got no answer since a fault, and so has failed during that.
    async fn across_heal(&self, start: Start<'_>, execution: &Execution<'_>) -> Option<Circumstance> {
        let activity = self.sink.activity();
        let links = &self.recovery.links;

        let has_met_fault =
            matches!(start.period, FaultPeriod::Active { .. }) || activity.last_disturbance() >= start.time;
        if has_met_fault {
            let heal = match activity.period() {
                FaultPeriod::Healed { since } => activity.lifted().unwrap_or(since),
                _ => activity.lifted()?,
            };
            let has_gone_on =
                start.untouched >= heal || execution.was_answered_since(self.sink.instant(heal));
            if !has_gone_on || links.broken(execution).is_some() {
                return None;
            }
        }

        // A runner goes on after a test that the fault has failed. A test that waits for its server looks the same.
        if let Some(link) = links.interruption(execution) {
            let detail = format!("{link}; a test that waits until faults are over needs --expects-faults");
            return Some(Circumstance { cause: Cause::Connection, detail });
        }

        let cause = if has_met_fault { Cause::Fault } else { Cause::Unexplained };
        Some(self.by_probes(start).await.unwrap_or(Circumstance { cause, detail: String::new() }))
    }

    /// For an execution between a heal and its recovery deadline.
    async fn after_heal(&self, start: Start<'_>, execution: &Execution<'_>) -> Circumstance {
        let links = &self.recovery.links;
        if let Some(detail) = links.broken(execution) {
            return Circumstance { cause: Cause::Connection, detail };
        }
        if let Some(circumstance) = self.by_probes(start).await {
            return circumstance;
        }

        let election_time = Nanos::from(self.cluster.election_time());
        let is_early =
            matches!(start.period, FaultPeriod::Healed { since } if start.untouched < since + election_time);
        let cause = if is_early { Cause::Election } else { Cause::Unexplained };
        Circumstance { cause, detail: links.interruption(execution).unwrap_or_default() }
    }

    /// What a probe has objected to while an execution used the nodes, or objects to after its failure.
    async fn by_probes(&self, start: Start<'_>) -> Option<Circumstance> {
        let detail = match start.objection {
            Some(objection) => objection.to_owned(),
            None => {
                // A fault that has begun meanwhile would make any probe fail.
                let fault = self.sink.activity().last_disturbance();
                self.objection(true).await.filter(|_| self.sink.activity().last_disturbance() == fault)?
            }
        };

        *self.recovery.probed.lock() = None;
        Some(Circumstance { cause: Cause::NotServing, detail })
    }

    /// For an execution that could not tell, although the system had had its time to recover. If the test has not passed since the
    /// heal either, the system may hang, and the next kill would cure it.
    pub(super) fn lack_of_recovery(&self, command: &Command, period: FaultPeriod) -> Option<Circumstance> {
        let FaultPeriod::Healed { since } = period else { return None };
        let has_stopped_passing = self.last_pass().is_some_and(|pass| pass < since);
        let circumstance =
            Circumstance { cause: Cause::NotRecovered, detail: format!("the heal at {since}") };

        (has_stopped_passing && self.suite_of(command).choice.drivers.contains(command))
            .then_some(circumstance)
    }

    /// For a command that expects faults. Its failure has to be one that a shorter outage would not have caused.
    async fn why_given_up(&self, start: Start<'_>, execution: &Execution<'_>) -> Option<String> {
        let outage = self.cluster.own_outage.as_ref()?;
        let activity = self.sink.activity();
        let (began, healed) = activity.last_of(&outage.to_string())?;

        let now = self.sink.now();
        let waited = now.saturating_sub(began.max(start.time));
        if Duration::from(waited) < self.cluster.target.election_timeout() {
            return None;
        }

        // The nodes may serve for a while before their heal is verified.
        let healed = healed.or(activity.lifted());
        let Some(healed) = healed else { return Some(format!("it gave up after {waited} of `{outage}`")) };

        // A system that has answered again may have given a wrong answer.
        let recovery_end = healed + healed.saturating_sub(began) + self.recovery.limit.into();
        if start.time >= recovery_end {
            return None;
        }

        let links = &self.recovery.links;
        let recently = self.sink.instant(now.saturating_sub(self.cluster.target.election_timeout().into()));
        let why = match (
            links.absent_worker(execution, self.sink.instant(healed), recently),
            links.broken(execution),
        ) {
            (Some(worker), _) => worker,
            // The command has to outlast a later fault.
            _ if activity.last_disturbance() > healed => return None,
            (_, Some(link)) => link,
            _ => self.objection(true).await?,
        };
        Some(format!("it gave up after `{outage}`, while {why}"))
    }
}
