//! When a run [examines](crate::run::examination) its system, and what it does around that.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use history::{Caveat, NodeId, RunEvent, RunPhase};
use judge::requirement::Step;
use nemesis::queue::{After, Examined};
use parking_lot::Mutex;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use super::examined_cluster::{ExaminedCluster, Stage};
use super::{Baseline, Run};
use crate::load::Load;
use crate::load::stop::Reason;
use crate::recorder::stall::StallDetector;
use crate::run::examination::{self, Examination, ExaminedSystem, FirstAnswers, Moment, Times};
use crate::run::phase::CutOff;
use crate::run::stacks::{self, LogEnds};
use crate::run::watcher::SoFar;

/// After a longer examination, clients write again before the last restart.
const PROMPT: Duration = Duration::from_millis(50);
/// The same for a test command, whose start alone can take as long.
const PROMPT_FOR_COMMANDS: Duration = Duration::from_secs(1);
/// The time that a server gets to print its stacks.
const STACKS_TIME: Duration = Duration::from_secs(2);

impl Run<'_> {
    fn examination<'a>(
        &'a self,
        system: &'a ExaminedCluster<'a>,
        baseline: &'a Baseline,
        moment: Moment,
    ) -> Examination<'a, ExaminedCluster<'a>> {
        let times = Times {
            recovery: self.plan.recovery_limit(),
            elections: self.plan.least_wait(),
            start: self.cluster.longest_start(),
        };
        Examination {
            system,
            moment,
            times,
            first: &baseline.answers,
            earlier: &baseline.examinations,
            restarting: &baseline.restarting,
            sought_kind: self.plan.sought_kind.as_deref(),
            progress: self.progress,
            found: Mutex::default(),
        }
    }

    pub(super) async fn first_answers(&self, load: &Arc<Load>, stalls: &StallDetector) -> FirstAnswers {
        let system = ExaminedCluster::new(self, load, stalls, Stage::Load);
        Box::pin(self.examination(&system, &Baseline::default(), Moment::Early).first_answers()).await
    }

    /// Examines the system while no fault is active. It ends with the load, and the next examination continues its question.
    pub(super) async fn examine_between_steps(
        &self,
        load: &Arc<Load>,
        baseline: &Baseline,
        stalls: &StallDetector,
        after: After,
    ) -> Examined {
        // The next step of such a load waits for an execution, which shows whether the system works.
        if after == After::Recovery && self.commands.is_some() {
            return Examined { serves: true, needs_restart: false };
        }

        let system = ExaminedCluster::new(self, load, stalls, Stage::Load);
        let moment = match after {
            _ if self.commands.is_some() => Moment::BesideCommands,
            After::Faults => Moment::Unserved,
            After::Recovery | After::Scenario => Moment::Early,
        };
        let examination = self.examination(&system, baseline, moment);

        // The load goes on until the system serves, so that its pause hides no outage.
        let questions = async {
            let serves = examination.serves().await.is_some();
            match after {
                After::Faults => serves,
                // A health check may fail because of the load, so only a failure without it counts.
                After::Recovery if !serves || examination.all_are_healthy().await => {
                    examination.hung_nodes(serves).await
                }
                After::Scenario if !serves || self.commands.is_some() => examination.nodes(serves).await,
                After::Recovery | After::Scenario => {
                    self.with_paused_load(load, examination.nodes(true)).await
                }
            }
        };
        let load_over = async {
            self.stop.load_over().await;
            drop(baseline.restarting.lock().await);
        };
        let serves = tokio::select! {
            biased;
            () = load_over => None,
            serves = Box::pin(questions) => Some(serves),
        };
        self.commands.iter().for_each(|commands| commands.silence_own_clients());

        let found = examination.found.into_inner();
        let fails_fast = self.plan.fails_fast() && found.has_violation && !self.stop.is_load_over();
        if fails_fast {
            self.recorder.flush().await;
            if SoFar::between_steps(self.plan, self.paths).has_violation().await {
                self.stop.request(Reason::Violated);
            }
        }

        let is_stuck = serves == Some(false) || found.has_stuck_node;
        let may_restart = self.plan.last_restart(Duration::ZERO).is_some() && !self.stop.is_load_over();
        Examined { serves: serves == Some(true), needs_restart: is_stuck && may_restart }
    }

    /// If this is dropped, the next phase ends the pause in the record.
    async fn with_paused_load<T>(&self, load: &Load, questions: impl Future<Output = T>) -> T {
        let pause = load.pause().await;
        self.recorder.phase(RunPhase::Pause).await;

        let result = questions.await;
        self.recorder.phase(RunPhase::Resume).await;
        drop(pause);
        result
    }

    /// Examines the system before a restart can cure it. `used` grows by the templates that this takes.
    pub(super) async fn examine_before_restart(
        &self,
        load: &Arc<Load>,
        baseline: &Baseline,
        stalls: &StallDetector,
        used: &AtomicU64,
    ) -> anyhow::Result<()> {
        if !examination::can_show(self.plan.sought_kind.as_deref()) {
            return Ok(());
        }

        let began = Instant::now();
        let system = ExaminedCluster::new(self, load, stalls, Stage::BeforeRestart(used));
        let examination = self.examination(&system, baseline, Moment::Early);
        let serves = examination.serves().await.is_some();
        if !examination.nodes(serves).await {
            return Ok(());
        }

        let has_probed = self.asks_functions();
        if has_probed {
            Box::pin(examination.functions()).await;
        }

        // A system that acknowledges a write before it is durable loses it only in a restart that comes at once.
        match &self.commands {
            Some(commands) => commands.pass_before_restart(began.elapsed() > PROMPT_FOR_COMMANDS).await?,
            None if has_probed || began.elapsed() > PROMPT => {
                used.store(load.write_again(used.load(Ordering::Relaxed)).await, Ordering::Relaxed);
            }
            None => {}
        }
        Ok(())
    }

    fn asks_functions(&self) -> bool {
        self.plan.repeats_functions()
            && examination::seeks_functions(self.plan.sought_kind.as_deref())
            && !self.stop.has_any(&[Reason::Violated, Reason::Broken])
    }

    /// Whether a node may refuse all work until an examination restarts it.
    pub(super) fn may_need_restart(&self) -> bool {
        self.cluster.nodes.iter().any(|node| self.cluster.processes.outlived_exposure(node).is_some())
    }

    /// The first part of the last examination. The final reads follow at once, to meet nodes that are still behind.
    pub(super) async fn examine_service(
        &self,
        load: &Arc<Load>,
        baseline: &Baseline,
        stalls: &StallDetector,
        used: &AtomicU64,
    ) -> Result<bool, CutOff> {
        let system = ExaminedCluster::new(self, load, stalls, Stage::End(used));
        let examination = self.examination(&system, baseline, Moment::Last);

        let served = self.phases.run("Examining", "the healed system", examination.serves()).await?;
        if let Some(after) = served {
            system.record_service(RunEvent::Recovered { time: system.now(), after: after.into() }).await;
        }
        Ok(served.is_some())
    }

    /// The rest of the last examination. Silent nodes print their stacks, and all nodes do if the system does not serve.
    pub(super) async fn examine_nodes(
        &self,
        load: &Arc<Load>,
        baseline: &Baseline,
        stalls: &StallDetector,
        serves: bool,
        used: &AtomicU64,
    ) -> Result<(), CutOff> {
        if self.stop.has(Reason::Broken) {
            return Ok(());
        }

        let system = ExaminedCluster::new(self, load, stalls, Stage::AfterFinalReads(used));
        let examination = self.examination(&system, baseline, Moment::Last);
        self.phases.run("Examining", "every node", Box::pin(examination.nodes(serves))).await?;

        // A write to an old key would replace data that differs between replicas, so this comes last.
        if serves && self.asks_functions() {
            let functions = Box::pin(examination.functions());
            if self.phases.run("Examining", "every function", functions).await? {
                self.step_ended(Step::Functions, []);
            }
        }

        if self.plan.sought_kind.as_deref().is_some_and(|kind| kind != "unresponsive") {
            return Ok(());
        }
        self.request_stacks(if serves { examination.silent_nodes() } else { self.cluster.nodes.clone() })
            .await
    }

    /// A server may exit at that signal, and its failures are tolerated from then on. So only the end of a run sends it.
    async fn request_stacks(&self, suspects: Vec<NodeId>) -> Result<(), CutOff> {
        let cluster = &self.cluster;
        let is_running = suspects.iter().any(|node| cluster.processes.identity(node).is_some());

        let mut asked = Vec::new();
        for node in suspects {
            let ends = LogEnds::of(cluster.log_files(&node));
            asked.extend(cluster.request_stacks(&node).then_some((node, ends)));
        }
        if asked.is_empty() {
            if is_running && !crate::cluster::varied_data::is_built_in(self.plan) {
                let detail = "If the server prints its stacks at a signal, name that in `stack_signal` of the description.";
                self.sink.caveat(Caveat::Remark { detail: detail.to_owned() });
            }
            return Ok(());
        }
        self.phases.run("Waiting", "for the stacks of the nodes", sleep(STACKS_TIME)).await?;

        for detail in block_in_place(|| stacks::remarks(&asked, |node| cluster.log_files(node))) {
            self.sink.caveat(Caveat::Remark { detail });
        }
        Ok(())
    }
}
