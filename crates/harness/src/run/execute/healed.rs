//! The final reads of the healed cluster, and the time that its background work gets before them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use history::{Caveat, NodeId, RunPhase, read_history, read_run_events};
use judge::requirement::Step;
use machine::starvation;
use machine::wait::{Deadline, until};
use tokio::task::block_in_place;
use workloads::{Feature, Template, Variation, durability};

use super::Run;
use crate::load::absent_keys::{AbsentKeys, key_of};
use crate::load::commands::CommandLoad;
use crate::load::final_reads::{FinalReads, only_readable_keys};
use crate::load::stop::Reason;
use crate::load::{Load, Session};
use crate::run::convergence::{self, empty_queues};
use crate::run::examination::{LastHeal, MOST_LIMITS};
use crate::run::phase::CutOff;
use crate::run::{many_keys, read_back, settle};

/// The time for all final reads, in addition to the limit of the recovery and the duration of the load.
const FINAL_READS_LIMIT: Duration = Duration::from_secs(60);
/// How often `durability` may have to read all keys outside the time to settle: before it, across its end, and after.
const READ_BACK_ROUNDS: u32 = 3;

impl Run<'_> {
    /// Waits for what no client sees: restarts by a policy, workers that connect again, and nodes that converge.
    pub(super) async fn wait_for_background(&self, load: &Arc<Load>) -> anyhow::Result<()> {
        let processes = &self.cluster.processes;
        if processes.may_be_in_crash_loop() && !self.stop.is_early() {
            self.phases.run("Waiting", "for restarted nodes to stay up", processes.restarts_over()).await?;
        }

        self.wait_for_workers().await?;

        if load.workload.properties().is_eventual && self.plan.settle().is_none() {
            let history = self.paths.history_plain();
            let services = self.cluster.links.has_used_services();
            let converged =
                convergence::wait(load, &self.cluster.serving, &history, services, self.stop.clone());
            self.phases.run("Waiting", "until every node has everything", converged).await??;
        }
        Ok(())
    }

    async fn wait_for_workers(&self) -> Result<(), CutOff> {
        if self.cluster.unconnected_worker().is_none() || self.stop.is_early() {
            return Ok(());
        }

        let heal = LastHeal { backoff_end: self.sink.activity().recovery_start(), ..LastHeal::default() };
        let limit = heal.time_to_recover(self.sink.now(), self.plan.recovery_limit());
        let connected = until(limit, || self.cluster.unconnected_worker().is_none());
        self.phases.run("Waiting", "for the workers to connect again", connected).await?;

        if let Some(worker) = self.cluster.unconnected_worker() {
            let seconds = limit.as_secs();
            let detail = format!(
                "{worker} has lost a connection, and has got no answer in the {seconds} s after the last heal. It may have stopped \
                 working."
            );
            self.sink.caveat(Caveat::UnconnectedWorker { detail });
        }
        Ok(())
    }

    /// Runs the commands after the load, in place of the final reads.
    pub(super) async fn final_commands(
        &self,
        commands: &CommandLoad,
        has_recovered: bool,
    ) -> anyhow::Result<()> {
        self.recorder.phase(RunPhase::FinalReads).await;
        let is_served = has_recovered && self.cluster.own_read().is_some();

        let finish = commands.finish(is_served, self.plan.settle().unwrap_or_default());
        self.phases.run("Running", "the commands after the load", finish).await?
    }

    /// Reads everything through every node that serves clients.
    pub(super) async fn final_reads(
        &self,
        load: &Arc<Load>,
        used: u64,
        refusals: Vec<String>,
        has_recovered: bool,
    ) -> anyhow::Result<()> {
        let cluster = &self.cluster;
        let nodes = cluster.serving.clone();
        let history = self.paths.history_plain();
        let properties = load.workload.properties();
        let limit = self.plan.recovery_limit();
        let stop = self.stop.clone();

        self.recorder.phase(RunPhase::FinalReads).await;
        let (mut templates, absent_keys) = self.final_templates(load, used).await?;

        // Followers may serve reads and refuse changes. So the changes of parts come first, and need only one node.
        let is_change =
            |template: &mut Template| load.workload.has_parts() && !template.is_read(&load.offers);
        let changes = Arc::new(Vec::from_iter(templates.extract_if(.., is_change)));
        if templates.is_empty() {
            templates.extend(changes.first().cloned());
        }
        let templates = Arc::new(templates);

        // A process that has ended would let every attempt fail.
        let processes = &cluster.processes;
        let will_run = |node: &NodeId| processes.is_running(node) || processes.restart_pause(node).is_some();
        let nodes = Vec::from_iter((0..).zip(nodes).filter(|(_, node)| will_run(node)));
        let deadline = self.reading_limit(load, nodes.len());

        let has_late_messages =
            cluster.target.properties().has_late_messages && properties.native == Some(Feature::Logs);
        let reads = async {
            let reads =
                FinalReads { templates, absent_keys: Arc::new(absent_keys), refusals, has_recovered, stop };
            let names = Vec::from_iter(nodes.iter().map(|(_, node)| node.clone()));
            if properties.reads_back {
                let settle = self.plan.settle().unwrap_or(limit);
                return read_back::perform(load, reads, &names, &history, durability::written, settle)
                    .await
                    .map(drop);
            }

            let open = |(i, node): (u32, NodeId)| Session::open(load.clone(), load.clients() + i, node, true);
            let sessions = nodes.into_iter().map(open).collect();
            let mut sessions = self.settle(load, used, &reads, sessions).await?;

            if properties.is_emptied || has_late_messages {
                let limit = if properties.is_emptied { limit } else { convergence::WITHOUT_READS };
                return empty_queues(load, sessions, &history, limit, reads.stop, reads.templates)
                    .await
                    .map(drop);
            }
            if !changes.is_empty() {
                sessions = empty_queues(load, sessions, &history, limit, reads.stop.clone(), changes).await?;
            }
            let working = reads.clone().perform(sessions).await?;
            self.read_added_keys(load, reads, &working).await
        };

        let mut text = "final reads through every node".to_owned();
        text.extend(self.plan.options.settle.as_ref().map(|time| format!(", with {time} to settle")));
        let end = Deadline::after(deadline);
        let ended = self.phases.run("Reading", &text, end.allows(Box::pin(reads))).await;
        if !matches!(ended, Ok(Some(_))) || self.stop.has(Reason::Broken) {
            self.sink.caveat(Caveat::FinalReadsInconclusive);
        }

        let read = ended?;
        let overrun = format!(
            "The final reads did not end within {} s. Look for a slow node in the report, or use a lower --rate.",
            deadline.as_secs()
        );
        self.step_ended(Step::FinalReads, read.is_none().then_some(overrun));
        read.unwrap_or(Ok(()))
    }

    /// A starved wait for the final state leaves a doubt. It takes away from the final reads only if the system was not heard:
    /// the waits go on while its answers change, and a check judges those that it gave.
    pub(super) fn report_starved_reads(&self, load: &Load, since: Instant) {
        let Some(end) = starvation::starved_waits(since).pop() else { return };

        let awaited = Some("the final state of the system".to_owned());
        self.sink.caveat(Caveat::Starved { time: self.sink.time_of(end), awaited });

        // The check of `durability` knows which keys were not read.
        let properties = load.workload.properties();
        let was_silent = !load.unanswered.is_empty() && !properties.reads_back;
        let settles = self.plan.settle().is_some_and(|time| !time.is_zero());
        let is_watched =
            properties.reads_back || properties.is_emptied || !self.early_templates(load, 1).is_empty();

        if self.commands.is_some() || was_silent || settles && !is_watched {
            self.sink.caveat(Caveat::FinalReadsInconclusive);
        }
    }

    fn early_templates(&self, load: &Load, used: u64) -> Vec<Template> {
        // A service of Maelstrom may answer from an old state. Repeated reads would hide that a node accepts it.
        if self.cluster.links.has_used_services() { Vec::new() } else { load.workload.early_templates(used) }
    }

    async fn final_templates(&self, load: &Load, used: u64) -> anyhow::Result<(Vec<Template>, AbsentKeys)> {
        let mut templates = [
            load.workload.final_templates(used),
            load.shape.final_templates(),
            load.open_watches.final_templates(),
        ]
        .concat();
        if self.plan.upgrades_once() {
            templates.extend(load.workload.old_data_templates());
        }

        if templates.iter().all(|template| key_of(template).is_none()) {
            return Ok((templates, AbsentKeys::default()));
        }
        self.recorder.flush().await;
        let (history, _) = block_in_place(|| read_history(&self.paths.history_plain()))?;

        // Such a load leaves many keys of the workload unwritten, and may not have read one of them before a fault.
        let skips_keys = !self.plan.options.vary.is_empty() || self.plan.upgrades_once();
        if skips_keys
            && self.plan.target.properties().clients.lacks_absent
            && let Some(readable) = only_readable_keys(&history.operations)
        {
            templates.retain(|template| key_of(template).is_none_or(|key| readable.contains(key)));
        }

        let (events, _) = block_in_place(|| read_run_events(&self.paths.nemesis()))?;
        let first_fault = checker::events::fault_events(&events).map(|fault| fault.time).min();
        let absent_keys = AbsentKeys::take(&mut templates, &history.operations, first_fault);
        Ok((templates, absent_keys))
    }

    /// Reads the kept keys, and those of `--vary many-keys`.
    async fn read_added_keys(
        &self,
        load: &Arc<Load>,
        reads: FinalReads,
        nodes: &[NodeId],
    ) -> anyhow::Result<()> {
        let has_many = self.plan.varies(Variation::ManyKeys);
        if nodes.is_empty() || !has_many && load.kept.lock().is_empty() {
            return Ok(());
        }

        let history = self.paths.history_plain();
        let patience = if reads.has_recovered { self.plan.recovery_limit() } else { Duration::ZERO };
        if !read_back::perform(load, reads, nodes, &history, many_keys::changed, patience).await? {
            let key = if has_many { "key of `--vary many-keys`" } else { "kept key" };
            let detail = format!("Not every {key} could be read through every node at the end.");
            self.step_ended(Step::FinalReads, [detail]);
        }
        Ok(())
    }

    /// Gives background work its time, if there is any.
    async fn settle(
        &self,
        load: &Load,
        used: u64,
        reads: &FinalReads,
        sessions: Vec<Session>,
    ) -> anyhow::Result<Vec<Session>> {
        let Some(time) = self.plan.settle().filter(|time| !time.is_zero()) else { return Ok(sessions) };

        let mut templates = self.early_templates(load, used);
        reads.absent_keys.remove_from(&mut templates);
        let reads =
            FinalReads { templates: Arc::new(templates), absent_keys: Arc::default(), ..reads.clone() };

        let history = self.paths.history_plain();
        let (sessions, backlog) = settle::wait(load, &history, time, reads, sessions, self.progress).await?;
        backlog.into_iter().for_each(|backlog| self.sink.caveat(backlog));
        Ok(sessions)
    }

    /// The time limit of all reads after the load.
    fn reading_limit(&self, load: &Load, nodes: usize) -> Duration {
        let settle = self.plan.settle().unwrap_or_default();

        // A longer load leaves more to read.
        let reading = if load.workload.properties().reads_back || self.plan.varies(Variation::ManyKeys) {
            let each_node =
                many_keys::filling_time(self.plan) + self.plan.load_time() + self.plan.extension();
            each_node.mul_f64(nodes as f64) * READ_BACK_ROUNDS
        } else if settle.is_zero() {
            self.plan.load_time()
        } else {
            // The first round of early reads may outlast each time to settle.
            (MOST_LIMITS + 1) * self.plan.load_time()
        };
        FINAL_READS_LIMIT + self.plan.recovery_limit() + MOST_LIMITS * settle + reading
    }
}
