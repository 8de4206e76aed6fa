//! The nemesis of a run: the planned faults, those of an extended load, and the restart after it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use formats::requirement::Requirement;
use history::ScheduledFault;
use nemesis::runner::{self, Cases, Gate, LoadProgress, Part, Rules};
use nemesis::{Hits, Kind};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::Run;
use super::outage_gate::OutageGate;
use crate::load::Load;
use crate::plan::Plan;

/// In one run of so many, faults last as planned although no client is served: some bugs need a long outage.
const LONG_OUTAGE_EVERY: u64 = 10;

/// Injects faults until it is told to heal them.
pub(super) struct RunningNemesis {
    task: JoinHandle<anyhow::Result<Injected>>,
    heal: watch::Sender<bool>,
}

/// What the nemesis has done.
pub(super) struct Injected {
    /// The faults that were due.
    pub(super) schedule: Vec<ScheduledFault>,
    /// The errors of healing.
    pub(super) unhealed: Vec<String>,
    pub(super) hits: Hits,
}

impl Run<'_> {
    /// Injects the faults of the schedule, and more as long as `unmet` tells what a longer load lacks.
    pub(super) fn start_nemesis(
        &self,
        plan: Plan,
        load: &Load,
        begin: Instant,
        cases: Cases,
        mut unmet: watch::Receiver<Option<Vec<Requirement>>>,
    ) -> RunningNemesis {
        let cluster = self.cluster.clone();
        let sink = self.sink.clone();
        let (heal, mut healing) = watch::channel(false);

        let allows_long_outage = plan.seed.is_multiple_of(LONG_OUTAGE_EVERY);
        let served = (!allows_long_outage).then(|| self.recorder.counts.served.clone());
        let progress = LoadProgress { served: load.progress.clone(), end: begin + plan.load_time() };
        let timing = plan.fault_timing();
        let paced = self.commands.as_ref().filter(|_| plan.is_paced_by_commands());
        let gate =
            paced.map(|commands| OutageGate { usual: commands.pacing.clone(), cluster: cluster.clone() });
        let rules = Rules {
            quorum: timing.quorum,
            served,
            progress: (timing.is_free() && self.commands.is_none()).then_some(progress),
            gate: gate.map(|gate| Arc::new(gate) as Arc<dyn Gate>),
            is_suspended: cluster.is_suspended(),
            has_quiet_times: timing.quiet.is_some(),
            cases: Some(cases),
        };

        let task = tokio::spawn(async move {
            let planned = Part { schedule: &plan.schedule, done: 0, elapsed: begin.elapsed() };
            let first =
                runner::run(planned, cluster.clone(), sink.clone(), healing.clone(), rules.clone()).await;
            let mut injected =
                Injected { schedule: plan.schedule.clone(), unhealed: first.unhealed, hits: first.hits };

            let mut next_start = Instant::now();
            for number in 0.. {
                let wanted = async {
                    sleep_until(next_start).await;
                    unmet.wait_for(Option::is_some).await.ok()?.clone()
                };
                let wanted = tokio::select! {
                    biased;
                    _ = healing.wait_for(|is_healing| *is_healing) => None,
                    wanted = wanted => wanted,
                };
                let Some(wanted) = wanted else { break };

                let part = plan.extension_part(number, &wanted)?;
                let elapsed = begin.elapsed();
                next_start = begin + elapsed + part.length;

                let schedule = &mut injected.schedule;
                let done = schedule.len();
                let delayed =
                    |fault: ScheduledFault| ScheduledFault { at: fault.at + elapsed.into(), ..fault };
                schedule.extend(part.faults.into_iter().map(delayed));

                let added = Part { schedule, done, elapsed };
                let summary =
                    runner::run(added, cluster.clone(), sink.clone(), healing.clone(), rules.clone()).await;
                schedule.truncate(summary.begun);
                injected.unhealed.extend(summary.unhealed);
                injected.hits.append(summary.hits);
            }
            Ok(injected)
        });
        RunningNemesis { task, heal }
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
        ended?.context("the nemesis panicked")?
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
        let summary = runner::run(part, self.cluster.clone(), self.sink.clone(), never, rules).await;
        injected.unhealed = summary.unhealed;
    }
}
