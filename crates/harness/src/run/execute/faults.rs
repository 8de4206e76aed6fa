//! The nemesis of a run: the queue of its steps, and the restart after the load.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use history::{Nanos, ScheduledFault};
use internal::situations::is_case;
use machine::Answer;
use nemesis::queue::{self, After, Driver, Examined, Examiner, Gate, Lack, LiveSystem, Queue, Status};
use nemesis::runner::{self, Injector, Part, Rules};
use nemesis::{Hits, Kind};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::Run;
use super::outage_gate::OutageGate;
use crate::cluster::RunCluster;
use crate::load::Load;
use crate::plan::{Plan, delay_faults};

/// In one run of so many, faults last as planned although no client is served: some bugs need a long outage.
const LONG_OUTAGE_EVERY: u64 = 10;

/// The queue asks for an examination, and waits for its result.
pub(super) type Question = (After, oneshot::Sender<Examined>);

/// Injects faults until it is told to heal them.
pub(super) struct RunningNemesis {
    task: JoinHandle<Injected>,
    heal: watch::Sender<bool>,
}

/// The queue of a load, and its connections with that load.
pub(super) struct QueueOfLoad {
    pub(super) queue: Queue,
    /// The start of the load, and how much later the times of the queue begin.
    pub(super) begin: Instant,
    pub(super) delay: Duration,
    /// Restarts the nodes of a system that does not serve; `None` if the run may not do that.
    pub(super) restart: Option<ScheduledFault>,
    pub(super) lack: watch::Receiver<Option<Lack>>,
    pub(super) status: watch::Sender<Status>,
    pub(super) questions: mpsc::Sender<Question>,
}

/// What the nemesis has done.
#[derive(Default)]
pub(super) struct Injected {
    /// The faults that were due. If the load has ended early, those that it was expected to have follow, for `rerun`.
    pub(super) schedule: Vec<ScheduledFault>,
    /// How many of them were due.
    pub(super) due: usize,
    pub(super) completed_cases: usize,
    /// The errors of healing.
    pub(super) unhealed: Vec<String>,
    pub(super) hits: Hits,
}

impl Injected {
    /// The positions of the generated scenarios that have begun.
    pub(super) fn begun_cases(&self) -> Vec<usize> {
        (0..self.due).filter(|at| is_case(&self.schedule[*at].kind)).collect()
    }
}

/// Passes the questions of the queue to the run, which has what an examination needs.
struct QuestionsToRun {
    questions: mpsc::Sender<Question>,
    cluster: Arc<RunCluster>,
}

impl Examiner for QuestionsToRun {
    fn examine(&self, after: After) -> Answer<'_, Examined> {
        Box::pin(async move {
            let (answer, answered) = oneshot::channel();
            _ = self.questions.send((after, answer)).await;

            // No answer comes only when the load is over, and the queue is then stopped.
            match answered.await {
                Ok(examined) => examined,
                Err(_) => std::future::pending().await,
            }
        })
    }

    fn note_failover(&self, time: Duration) {
        self.cluster.note_failover(time);
    }
}

impl Run<'_> {
    pub(super) fn start_nemesis(&self, plan: &Plan, load: &Load, of_load: QueueOfLoad) -> RunningNemesis {
        let QueueOfLoad { mut queue, begin, delay, restart, lack, status, questions } = of_load;
        let (heal, stop) = watch::channel(false);

        let system = self.live_system(plan, load, stop.clone(), questions);
        let driver = Driver { begin, delay, stop, lack, status, restart };
        let planned_end = plan.load_time();

        let task = tokio::spawn(async move {
            let mut schedule = queue::drive(&mut queue, &system, driver).await;
            let lasted = begin.elapsed();
            let due = schedule.len();
            let completed_cases = queue.completed_cases();
            let summary = system.injector.finish().await;
            runner::aim_again(&mut schedule, &summary.aims);

            if lasted < planned_end {
                let mut rest = queue.forecast(lasted.saturating_sub(delay)).faults;
                delay_faults(&mut rest, delay);
                schedule.extend(rest.into_iter().filter(|fault| fault.at < Nanos::from(planned_end)));
            }
            Injected { schedule, due, completed_cases, unhealed: summary.unhealed, hits: summary.hits }
        });
        RunningNemesis { task, heal }
    }

    fn live_system(
        &self,
        plan: &Plan,
        load: &Load,
        stop: watch::Receiver<bool>,
        questions: mpsc::Sender<Question>,
    ) -> LiveSystem {
        let cluster = &self.cluster;
        let timing = plan.fault_timing();
        let allows_long_outage = plan.seed.is_multiple_of(LONG_OUTAGE_EVERY);
        let rules = Rules {
            quorum: timing.quorum,
            served: (!allows_long_outage).then(|| self.recorder.counts.served.clone()),
            is_suspended: cluster.is_suspended(),
            has_quiet_times: timing.quiet.is_some(),
            faults: plan.nemesis.clone(),
        };

        let paced = self.commands.as_ref().filter(|_| plan.is_paced_by_commands());
        let gate =
            paced.map(|commands| OutageGate { usual: commands.pacing.clone(), cluster: cluster.clone() });
        LiveSystem {
            injector: Injector::start(cluster.clone(), self.sink.clone(), stop, rules),
            served: self.commands.is_none().then(|| load.progress.clone()),
            gate: gate.map(|gate| Arc::new(gate) as Arc<dyn Gate>),
            examiner: Box::new(QuestionsToRun { questions, cluster: cluster.clone() }),
        }
    }

    /// Ends all faults, and waits until they are healed.
    pub(super) async fn stop_nemesis(&self, nemesis: RunningNemesis) -> anyhow::Result<Injected> {
        const TEXT: &str = "waiting for all faults to end";

        let RunningNemesis { mut task, heal } = nemesis;
        heal.send_replace(true);

        // What commands of the user have changed would outlast the run. All other faults end with its processes.
        let ended = if self.plan.has_faults(|kind| matches!(kind, Kind::Command | Kind::Custom)) {
            Ok(self.phases.run_to_end("Healing", TEXT, &mut task).await)
        } else {
            self.phases.run("Healing", TEXT, &mut task).await
        };
        task.abort();
        ended?.context("the nemesis panicked")
    }

    /// Restarts the nodes at once if the run ends their processes at all, so that the final reads show what is on
    /// their disks. Dependent roles stay as the faults left them.
    pub(super) async fn restart_all(&self, injected: &mut Injected, load: Duration) {
        let Some(fault) = self.plan.last_restart(load) else { return };
        let done = injected.schedule.len();
        let elapsed = fault.at.into();
        injected.schedule.push(fault);

        let part = Part { schedule: &injected.schedule, done, elapsed };
        let rules = Rules {
            quorum: self.plan.fault_timing().quorum,
            is_suspended: self.cluster.is_suspended(),
            ..Rules::default()
        };
        let never = watch::Sender::new(false).subscribe();
        let restart = runner::run(part, self.cluster.clone(), self.sink.clone(), never, rules);

        let unhealed = &mut injected.unhealed;
        self.cluster.with_rest(Box::pin(async { *unhealed = restart.await.unhealed })).await;
    }
}
