//! Records a cluster from its first start to its orderly stop, and checks that it was correct meanwhile.

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use checker::Counts;
use history::{Event, EventKind, Nanos, RunEventWriter, RunPhase};
use internal::text::count;
use judge::crash_test::{Step, Stop};
use machine::disk::recording::{DiskRecorder, Recording, without_numbers};
use tempfile::TempDir;
use tokio::time::timeout;

use super::cut_history;
use super::failure::Failure;
use super::finding::Origin;
use super::job::Job;
use super::judging::{NodeRecord, Period};
use super::refusals::Habits;
use super::steps::{Restart, Steps};
use crate::files;
use crate::judge::FinalState;
use crate::judge::crash_state::{Circumstances, Retry};
use crate::load::Load;
use crate::load::final_reads::follower_refusals;
use crate::load::limits::FoundLimits;
use crate::load::old_data;
use crate::recorder::responses::Responses;
use crate::store::Record;

/// The new files that are named for each step.
const NAMED_FILES: usize = 8;
/// How often a history is cut to find a part without a violation.
const MOST_CUTS: usize = 20;
/// The part of the time limit of a start that an exploration spends on fewer nodes than usual.
const GUESS_DIVISOR: u32 = 3;

pub(super) struct Recorded {
    pub(super) disks: Arc<Recording>,
    /// What `{state}` had at the end.
    pub(super) state: TempDir,
    pub(super) history: Vec<Event>,
    pub(super) responses: Responses,
    pub(super) habits: Arc<Habits>,
    pub(super) steps: Vec<Step>,
    /// For each step, how many templates the busiest worker had used at its end.
    templates: Vec<u64>,
    /// When the set-up was complete, with the operations before the load.
    pub(super) opened: Nanos,
    /// When a write had been acknowledged, too.
    pub(super) first_write: Nanos,
    /// A time during the orderly restart at which no node ran.
    pub(super) all_stopped: Option<Nanos>,
    /// Set if the recording has a violation: the end of the part whose history has none.
    pub(super) violated_from: Option<Nanos>,
    pub(super) do_followers_serve: bool,
    restart: Option<Restart>,
    /// The least orderly stop of a node.
    pub(super) stop: Stop,
    forced_stops: u64,
    /// The resident memory of the nodes.
    pub(super) memory_bytes: u64,
}

impl Recorded {
    fn step_position(&self, time: Nanos) -> usize {
        self.steps.partition_point(|step| step.began <= time).saturating_sub(1)
    }

    pub(super) fn step_at(&self, time: Nanos) -> &str {
        &self.steps[self.step_position(time)].name
    }

    pub(super) fn templates_at(&self, time: Nanos) -> u64 {
        self.templates[self.step_position(time)]
    }

    fn count_calls(&mut self, is_cluster: bool) {
        let mut new_files = vec![BTreeSet::new(); self.steps.len()];
        for (time, node, named) in self.disks.calls() {
            let position = self.step_position(time);
            self.steps[position].file_operations += 1;

            let prefix = if is_cluster { format!("{node}:") } else { String::new() };
            new_files[position].extend(named.map(|path| prefix + &without_numbers(path)));
        }

        for (step, names) in self.steps.iter_mut().zip(new_files) {
            step.new_files = names.into_iter().take(NAMED_FILES).collect();
        }
    }
}

impl Job<'_> {
    /// Returns `None` if there is nothing to sweep. The reason is in the tally then.
    pub(super) async fn record(&self) -> anyhow::Result<Option<Recorded>> {
        let Self { cluster, .. } = self;
        let recorder = &self.memory.recorder;
        let disks = DiskRecorder::attach(&cluster.processes, recorder.clock)?;

        self.show("Recording", "first start");
        recorder.phase(RunPhase::Start).await;
        let began = SystemTime::now();
        let do_followers_serve = match self.watching_set_up(Box::pin(self.first_start(&disks))).await {
            Ok(do_followers_serve) => do_followers_serve,
            Err(error) => {
                self.take_history().await?;
                return Err(self.not_started(error));
            }
        };

        let of_set_up = cluster.written_by_set_up(began, &self.shared.paths.dir);

        let opened = recorder.clock.now();
        recorder.phase(RunPhase::Load).await;
        let mut steps = Steps::new(self, &disks);
        let result = Box::pin(steps.under_load()).await;
        let result = self.failures(result, Period::default(), &[]).await;
        let Steps {
            done: steps,
            templates,
            obstacle,
            all_stopped,
            restart,
            stop,
            forced_stops,
            memory_bytes,
            ..
        } = steps;

        cluster.end_all().await?;
        self.watch_files(of_set_up);
        recorder.phase(RunPhase::End).await;
        let history = self.take_history().await?;
        let failures = result?;
        disks.check()?;

        let disks = Arc::new(disks.finish(&cluster.processes, &cluster.without_data()).await?);
        let state = self.copy_state()?;
        let first_write = self.first_write(&history).unwrap_or(opened).max(opened);

        // The first two steps are the first start and the undisturbed load.
        let undisturbed = steps
            .get(2)
            .map_or(history.len(), |step| history.partition_point(|event| event.time < step.began));
        let mut recorded = Recorded {
            disks,
            state,
            habits: Arc::new(Habits::of(&history[..undisturbed])),
            history,
            responses: self.responses.borrow().clone(),
            steps,
            templates,
            opened,
            first_write,
            all_stopped,
            violated_from: None,
            do_followers_serve,
            restart,
            stop,
            forced_stops,
            memory_bytes,
        };
        recorded.count_calls(cluster.nodes.len() > 1);

        let is_usable = self.judge_recording(&mut recorded, failures, obstacle).await?;
        Ok(is_usable.then_some(recorded))
    }

    /// Returns whether all nodes for clients serve reads.
    async fn first_start(&self, disks: &DiskRecorder) -> anyhow::Result<bool> {
        let Self { cluster, plan, .. } = self;

        // A node that waits for its peers would take the whole time limit from an exploration.
        let is_guess = self.is_first && plan.is_explored() && plan.with_usual_nodes().is_some();
        let limit = if is_guess { plan.target.start_timeout() / GUESS_DIVISOR } else { Duration::MAX };
        timeout(limit, cluster.ready())
            .await
            .with_context(|| format!("it did not serve within {limit:.0?}"))??;

        disks.end_set_up();
        if !self.shared.options.first_start && !cluster.nodes_with_entrypoints().is_empty() {
            disks.save_all();
        }
        if !self.is_first {
            self.shared.can_share_machine.get_or_init(|| true);
        }

        let doubts = cluster.verify_joins().await?;
        if doubts.is_empty() {
            cluster.find_shards().await;
        }
        for doubt in doubts {
            self.shared.tally.lock().untested(doubt);
        }
        cluster.prepare_clients(plan.concurrency).await?;
        self.vary_data().await?;

        let load = Load::new(plan, cluster, &self.memory.recorder);
        let refusals =
            if cluster.serving.len() > 1 { follower_refusals(&load, cluster).await } else { Vec::new() };
        if self.is_first {
            old_data::ensure_none(&load, cluster).await?;
        }
        load.open(&cluster.serving, &refusals).await?;

        for role in cluster.roles.all() {
            if let Some(doubt) = cluster.incomparable_digests(role).await {
                self.shared.tally.lock().untested(doubt);
                self.incomparable_roles.borrow_mut().push(role.name.clone());
            }
        }
        Ok(refusals.is_empty())
    }

    /// Only the first recording has the probes for limits.
    async fn vary_data(&self) -> anyhow::Result<()> {
        let Self { cluster, plan, shared, .. } = self;
        if !plan.varies_bytes() {
            return Ok(());
        }

        if shared.limits.get().is_none() {
            let found = FoundLimits::probe(plan, cluster).await;
            let summary = found.summary(plan);
            shared.progress.line("Varying", &summary);
            shared.tally.lock().remark(format!("Each recording had {summary}."));
            Record::update(shared.paths, |record| found.add_to(record))?;
            shared.limits.get_or_init(|| found);
        }
        shared
            .limits
            .get()
            .into_iter()
            .for_each(|found| cluster.vary_data(plan, &found.limits, found.failed.clone()));
        Ok(())
    }

    /// The first acknowledgement in the history, unless the harness has written before.
    fn first_write(&self, history: &[Event]) -> Option<Nanos> {
        let writers = self.plan.workload.properties().writers;
        let first =
            history.iter().find(|event| event.kind == EventKind::Ok && writers.contains(&event.f.as_str()));
        first.filter(|_| !self.cluster.can_write()).map(|event| event.time)
    }

    /// The recorded history. That of the first recording becomes the run's, with its events and logs.
    async fn take_history(&self) -> anyhow::Result<Vec<Event>> {
        let history = self.memory.take_history().await;
        self.responses.replace(self.memory.take_responses());

        // Each finding gets a copy, which shows the kills and restarts before it.
        let mut lives = RunEventWriter::new(File::create(self.paths.nemesis())?);
        for entry in self.memory.entries().await {
            if matches!(entry.event, history::RunEvent::Started { .. } | history::RunEvent::Exited { .. }) {
                lives.append_entry(&entry)?;
            }
        }

        if self.is_first {
            let run = self.shared.paths;
            self.write_history(&run.history_plain(), &history)?;
            self.logs()?.iter().try_for_each(|(path, text)| files::write(&run.dir.join(path), text))?;

            let mut events = RunEventWriter::new(File::create(run.nemesis())?);
            self.memory.entries().await.iter().try_for_each(|entry| events.append_entry(entry))?;
        }
        Ok(history)
    }

    /// Returns whether its states are to be tried.
    async fn judge_recording(
        &self,
        recorded: &mut Recorded,
        mut failures: Vec<Failure>,
        obstacle: Option<String>,
    ) -> anyhow::Result<bool> {
        let mut nodes = self.observe(Period::default(), None).await?;
        if self.is_first {
            if let Some(found) = self.shared.limits.get() {
                nodes.caveats.extend_from_slice(&found.caveats);
                nodes.problems.extend_from_slice(&found.problems);
            }
            self.report_recording(recorded, &nodes, obstacle.as_deref());
        }

        // A recording has no final reads.
        let judgement = self.judge(&recorded.history, FinalState::Incomplete, nodes, None)?;
        self.note_excused(Circumstances::default());
        failures.extend(judgement.failures);
        if failures.is_empty() {
            return Ok(obstacle.is_none());
        }

        let mut evidence = self.evidence(failures, recorded.history.clone())?;
        evidence.circumstances.may_lack_set_up = self.may_lack_set_up(&evidence.failures);

        // A failure that each recording has would otherwise prolong the sweep each time.
        let is_new_wait = |failure: &Failure| {
            failure.proof.may_be_slow()
                && !self.shared.tally.lock().covers(&failure.key(evidence.circumstances))
        };
        if evidence.failures.iter().any(is_new_wait) {
            self.add_wait(self.full_limit());
        }

        for failure in &evidence.failures {
            let key = failure.key(evidence.circumstances);
            let restart = recorded.restart.filter(|restart| restart.explains(failure, &recorded.history));

            self.copy_nodes()?;
            let origin = Origin::Recording(restart.map(|restart| restart.stop));
            self.keep_finding(&key, origin, &evidence, failure, Retry::Impossible)?;
        }
        self.end_if_violated();
        if evidence.failures.iter().all(|failure| self.goes_on_beside(failure)) {
            return Ok(obstacle.is_none());
        }

        recorded.violated_from = self.end_of_valid_part(recorded)?;
        Ok(recorded.violated_from.is_some() && obstacle.is_none())
    }

    fn report_recording(&self, recorded: &Recorded, nodes: &NodeRecord, obstacle: Option<&str>) {
        let mut operations = Counts::default();
        for event in &recorded.history {
            match event.kind {
                EventKind::Invoke => {}
                EventKind::Ok => operations.ok += 1,
                EventKind::Fail => operations.fail += 1,
                EventKind::Info => operations.info += 1,
            }
        }

        let calls = count(recorded.steps.iter().map(|step| step.file_operations).sum(), "file operation");
        let requests = count(operations.all() as usize, "request");
        self.shared.progress.line("Recorded", &format!("{calls} and {requests}"));

        let mut tally = self.shared.tally.lock();
        tally.sweep.steps.clone_from(&recorded.steps);
        tally.sweep.operations = operations;
        tally.sweep.forced_stops = Some(recorded.forced_stops);
        obstacle.into_iter().for_each(|sentence| tally.untested(sentence.to_owned()));
        nodes.problems.iter().for_each(|sentence| tally.untested(sentence.clone()));
        for caveat in nodes.caveats.iter().chain(&self.sink.caveats()) {
            if let Some(note) = caveat.note() {
                tally.remark(note.text);
            }
        }
    }

    /// A time until which the history has no violation, so that one in a later trial is due to its state.
    fn end_of_valid_part(&self, recorded: &Recorded) -> anyhow::Result<Option<Nanos>> {
        let mut end = recorded.disks.time(usize::MAX);
        for _ in 0..MOST_CUTS {
            let history = cut_history::until(&recorded.history, end, false);
            let anomalies = self.judge_history(&history)?.anomalies;
            if anomalies.is_empty() {
                return Ok(Some(end).filter(|end| *end > recorded.opened));
            }

            let last_calls = anomalies
                .iter()
                .filter_map(|anomaly| history.get(*anomaly.operations.iter().max()? as usize));
            let Some(earliest) = last_calls.map(|call| call.time).min() else { break };
            end = earliest;
        }
        Ok(None)
    }
}
