//! The life cycle of one fault, step by step, and its record.

use std::time::Duration;

use history::{FaultPhase, NodeId, RunEvent, ScheduledFault};
use tokio::sync::{MutexGuard, mpsc, watch};
use tokio::time::Instant;

use super::early_heal::HealableFault;
use super::{Runner, Tally};
use crate::fault::{Activity, Fault, FaultError, Request, Scope, Skip};
use crate::links::FaultId;
use crate::process::place::Removal;
use crate::schedule::{Quorum, waits_for_a_line};
use crate::selection::quorum::is_undisturbed;
use crate::trigger::{Caught, Trap};
use crate::{Event, Kind, Nemesis};

/// The capacity for steps that are not recorded yet.
const STEPS_LIMIT: usize = 16;
/// The interval at which the leader is checked while a fault is active.
const LEADER_INTERVAL: Duration = Duration::from_millis(50);

/// A fault that waits for a trigger is active for at least this part of its time.
pub(super) const WAIT_SHARE: u32 = 4;

/// Why a fault is skipped when the run has been stopped.
pub(super) const LOAD_IS_OVER: &str = "the load was over before its time";

/// One fault, and where its steps are recorded.
pub(super) struct Record {
    pub(super) runner: Runner,
    pub(super) index: u32,
    pub(super) nemesis: Nemesis,
}

/// A fault whose moment has come.
pub(super) struct Ready<'a> {
    pub(super) scope: Scope,
    pub(super) fault: Box<dyn Fault>,
    /// Keeps other faults from being injected meanwhile.
    pub(super) injection: Option<MutexGuard<'a, ()>>,
    /// Holds the event that it has waited for.
    pub(super) trap: Option<Trap>,
    /// The line of output that it has waited for, as the end of a sentence.
    pub(super) at_line: String,
    /// Its end.
    pub(super) until: Instant,
}

impl Ready<'_> {
    /// A fault that other faults do not wait for, and that has waited for nothing.
    pub(super) fn new(scope: Scope, fault: Box<dyn Fault>, until: Instant) -> Self {
        Self { scope, fault, injection: None, trap: None, at_line: String::new(), until }
    }
}

impl Record {
    /// Executes all steps of the fault, from the choice of its nodes to the heal.
    pub(super) async fn live(&self, scheduled: &ScheduledFault) {
        let ready = match (self.nemesis.trigger(), self.nemesis.argument()) {
            (Some(trigger), _) => self.catch(trigger, scheduled).await,
            (None, Some(pattern)) if waits_for_a_line(&self.nemesis) => self.watch(pattern, scheduled).await,
            (None, _) => self.ready(scheduled).await,
        };
        let Some(Ready { scope, mut fault, injection, trap, at_line, until }) = ready else { return };
        let fault = &mut *fault;
        let leader = if self.has_own_effect() { None } else { self.runner.cluster.leader().await };
        if self.runner.is_stopped() {
            let reason = format!("{}, {}: {LOAD_IS_OVER}", self.nemesis, scope.detail);
            return self.step(FaultPhase::Skipped, &[], reason).await;
        }
        let healable = (!self.is_script()).then(|| self.runner.early_heal.begin());
        self.injected(&scope).await;
        let (verified, caught) = self.inject(fault, trap).await;
        drop(injection);
        let caught = caught.as_ref();
        let changed = match verified {
            Ok(evidence) => {
                self.step(FaultPhase::Verified, &scope.nodes, evidence + &at_line).await;
                self.keep_active(fault, until, &scope, leader.as_ref(), healable.as_ref()).await
            }
            Err(error) if error.is_lost_precondition() => {
                self.held(caught, &scope).await;
                return self.withdraw(fault, &scope, &error).await;
            }
            Err(error) => {
                self.failed(&scope.nodes, &error).await;
                false
            }
        };
        self.held(caught, &scope).await;
        self.end(fault, &scope, caught, changed, leader.as_ref()).await;
    }

    /// Chooses the nodes of a fault.
    async fn ready(&self, scheduled: &ScheduledFault) -> Option<Ready<'_>> {
        let injection = Some(self.injection().await);
        let chosen = if self.runner.is_stopped() {
            Err(Skip(LOAD_IS_OVER.to_owned()))
        } else {
            self.choose(scheduled, &scheduled.selector).await
        };
        match chosen {
            Ok((scope, fault)) => {
                let until = Instant::now() + Duration::from(scheduled.duration);
                Some(Ready { injection, ..Ready::new(scope, fault, until) })
            }
            Err(skip) => {
                self.skipped(scheduled, &skip).await;
                None
            }
        }
    }

    /// Waits until no other fault is being injected, and heals those that leave no service.
    pub(super) async fn injection(&self) -> MutexGuard<'_, ()> {
        let injection = self.runner.injection.lock().await;
        if let Some(served) = &self.runner.rules.served {
            self.runner.early_heal.bring(served, &*self.runner.cluster, &self.runner.sink).await;
        }
        injection
    }

    /// A script is over when its steps are, and its steps alone decide whether it was effective.
    fn is_script(&self) -> bool {
        self.nemesis.kind() == Kind::Scenario
    }

    /// Whether a change of the leader is no effect of the fault: the steps of a script cause it, and a fault that waits
    /// for an acknowledgement must show that it was one.
    fn has_own_effect(&self) -> bool {
        self.is_script() || self.nemesis.trigger().is_some_and(|trigger| trigger.event == Event::Acked)
    }

    /// Lets the fault act until its time is over or it is done. Returns whether the leader changed meanwhile.
    async fn keep_active(
        &self,
        fault: &mut dyn Fault,
        until: Instant,
        scope: &Scope,
        leader: Option<&NodeId>,
        healable: Option<&HealableFault<'_>>,
    ) -> bool {
        let (over, (sender, mut steps)) = (watch::Sender::new(false), mpsc::channel(STEPS_LIMIT));
        let activity = Activity::new(&over, sender);
        let (acting, done) = watch::channel(false);
        let wait = async {
            let is_over = || *done.borrow() || healable.is_some_and(HealableFault::is_over);
            let changed = self.leader_changes(until, is_over, scope, leader).await;
            over.send_replace(true);
            changed
        };
        let act = async {
            let acted = fault.while_active(&*self.runner.cluster, &activity).await;
            acting.send_replace(self.is_script());
            drop(activity);
            acted
        };
        let record = async {
            while let Some(step) = steps.recv().await {
                let leaves_quorum = self.is_script().then(|| is_undisturbed(&*self.runner.cluster));
                self.record(FaultPhase::Acted, &scope.nodes, leaves_quorum, step).await;
            }
        };
        let (changed, acted, ()) = tokio::join!(wait, act, record);
        match acted {
            Ok(()) => {}
            Err(error) if error.is_lost_precondition() => {
                let rest = format!("its further steps: {error}");
                self.write(FaultPhase::Skipped, &scope.nodes, None, rest).await;
            }
            Err(error) => self.failed(&scope.nodes, &error).await,
        }
        changed
    }

    /// An error when the quorum option forbids the fault.
    pub(super) fn allowed(&self, Scope { leaves_quorum, detail, .. }: &Scope) -> Result<(), Skip> {
        if self.runner.rules.quorum == Quorum::Never && !leaves_quorum {
            return Err(Skip(format!("no majority would be left beside {detail}")));
        }
        Ok(())
    }

    /// Chooses the affected nodes or links, unless the quorum option forbids them.
    pub(super) async fn choose(
        &self,
        scheduled: &ScheduledFault,
        selector: &str,
    ) -> Result<(Scope, Box<dyn Fault>), Skip> {
        let resolve = self.nemesis.kind().description().resolve;
        let chosen = resolve(&self.request(scheduled, selector), &*self.runner.cluster).await?;
        self.allowed(&chosen.0)?;
        Ok(chosen)
    }

    pub(super) fn request<'a>(&'a self, scheduled: &ScheduledFault, selector: &'a str) -> Request<'a> {
        Request {
            id: FaultId(self.index),
            kind: self.nemesis.kind(),
            argument: self.nemesis.argument(),
            variant: "",
            selector,
            seed: scheduled.seed,
            at_event: self.nemesis.trigger().is_some(),
            quorum: self.runner.rules.quorum,
        }
    }

    /// Records why a fault was not tried.
    pub(super) async fn skipped(&self, scheduled: &ScheduledFault, Skip(reason): &Skip) {
        let selector = if self.is_script() { String::new() } else { format!(" {}", scheduled.selector) };
        self.step(FaultPhase::Skipped, &[], format!("{}{selector}: {reason}", self.nemesis)).await;
    }

    /// Waits until the time of a fault, or the fault itself, is over. Returns whether the leader changed meanwhile.
    async fn leader_changes(
        &self,
        until: Instant,
        is_over: impl Fn() -> bool,
        scope: &Scope,
        leader: Option<&NodeId>,
    ) -> bool {
        let mut changed = false;
        while Instant::now() < until && !is_over() {
            let next = until.min(Instant::now() + LEADER_INTERVAL);
            if self.runner.stopped_before(next).await {
                break;
            }
            changed = changed || self.leader_changed(scope, leader).await;
        }
        changed
    }

    async fn leader_changed(&self, scope: &Scope, before: Option<&NodeId>) -> bool {
        let now = self.runner.cluster.leader().await;
        match (before, now) {
            (Some(before), Some(now)) if *before != now => {
                let detail = format!("{now} leads after {before}");
                self.step(FaultPhase::Effect, &scope.nodes, detail).await;
                true
            }
            _ => false,
        }
    }

    /// Heals the fault. Its effect is read first, because healing hides it; the leader is checked once more at the end.
    async fn end(
        &self,
        fault: &mut dyn Fault,
        scope: &Scope,
        caught: Option<&Caught>,
        changed: bool,
        leader: Option<&NodeId>,
    ) {
        let cluster = &*self.runner.cluster;
        let mut effective = changed;
        let effect = fault.effect(cluster);
        if let Some(effect) = caught.map_or(effect.clone(), |caught| caught.effect(effect)) {
            effective = true;
            self.step(FaultPhase::Effect, &scope.nodes, effect).await;
        }
        if let Some(rest) = fault.unfinished() {
            self.step(FaultPhase::Skipped, &scope.nodes, rest).await;
        }
        self.step(FaultPhase::Healing, &scope.nodes, String::new()).await;
        let healed = fault.heal(cluster).await;
        if !changed {
            effective |= self.leader_changed(scope, leader).await;
        }
        if effective {
            self.count(|tally| tally.effective += 1);
        }
        match healed {
            Ok(evidence) => self.step(FaultPhase::Healed, &scope.nodes, evidence).await,
            Err(error) => self.not_healed(&scope.nodes, &error).await,
        }
    }

    /// A system may refuse to add a member while other faults are active, so that is tried again when they are healed.
    async fn not_healed(&self, nodes: &[NodeId], error: &FaultError) {
        let FaultError::NotAdded(reason) = error else { return self.failed(nodes, error).await };
        let removal = Removal { fault: self.index, kind: self.nemesis.to_string() };
        self.runner.cluster.processes().postpone_return(&removal);
        self.write(
            FaultPhase::Skipped,
            nodes,
            None,
            format!("postponed until all faults are healed: {reason}"),
        )
        .await;
    }

    /// Withdraws a fault that lost its precondition during the injection.
    async fn withdraw(&self, fault: &mut dyn Fault, scope: &Scope, error: &FaultError) {
        self.count(|tally| (tally.injected, tally.skipped) = (tally.injected - 1, tally.skipped + 1));
        let reason = format!("{}, {}: {error}", self.nemesis, scope.detail);
        self.write(FaultPhase::Skipped, &scope.nodes, None, reason).await;
        self.write(FaultPhase::Healing, &scope.nodes, None, String::new()).await;
        match fault.heal(&*self.runner.cluster).await {
            Ok(evidence) => self.write(FaultPhase::Healed, &scope.nodes, None, evidence).await,
            Err(error) => self.not_healed(&scope.nodes, &error).await,
        }
    }

    async fn failed(&self, nodes: &[NodeId], error: &FaultError) {
        if let FaultError::NotReady(node, reason) = error {
            let (time, node, detail) = (self.runner.sink.now(), node.clone(), reason.clone());
            self.runner.sink.record(RunEvent::RestartFailed { time, node, detail }).await;
        }
        self.step(FaultPhase::Failed, nodes, error.to_string()).await;
    }

    /// Recorded before the fault is applied, so that the recorded time is never too short.
    async fn injected(&self, scope: &Scope) {
        self.record(FaultPhase::Injected, &scope.nodes, Some(scope.leaves_quorum), scope.detail.clone())
            .await;
    }

    pub(super) async fn step(&self, phase: FaultPhase, nodes: &[NodeId], detail: String) {
        self.record(phase, nodes, None, detail).await;
    }

    async fn record(&self, phase: FaultPhase, nodes: &[NodeId], leaves_quorum: Option<bool>, detail: String) {
        self.count(|tally| tally.count(phase));
        self.write(phase, nodes, leaves_quorum, detail).await;
    }

    /// Records a step without counting it.
    async fn write(&self, phase: FaultPhase, nodes: &[NodeId], leaves_quorum: Option<bool>, detail: String) {
        let (time, fault, kind) = (self.runner.sink.now(), self.index, self.nemesis.to_string());
        let nodes = nodes.to_vec();
        self.runner
            .sink
            .record(RunEvent::Fault { time, fault, kind, phase, nodes, leaves_quorum, detail })
            .await;
    }

    pub(super) fn count(&self, change: impl FnOnce(&mut Tally)) {
        change(self.runner.summary().kinds.entry(self.nemesis.kind()).or_default());
    }
}

impl Tally {
    /// The runner counts effects, once per fault.
    fn count(&mut self, phase: FaultPhase) {
        match phase {
            FaultPhase::Skipped => self.skipped += 1,
            FaultPhase::Injected => self.injected += 1,
            FaultPhase::Verified => self.verified += 1,
            FaultPhase::Healed => self.healed += 1,
            FaultPhase::Failed => self.failed += 1,
            FaultPhase::Acted | FaultPhase::Effect | FaultPhase::Healing => {}
        }
    }
}
