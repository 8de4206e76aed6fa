//! One crash state from above: start, read, write, crash, start, read. Some damage shows only at the second start.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::Context;
use checker::symptom::Symptom;
use history::{Event, Nanos, NodeId, Role, RunEvent};
use internal::crash::Crash;
use internal::lists::Order;
use judge::incident::{Excuse, Incident, Standing};
use machine::disk::recording::CrashState;
use nemesis::{Cluster, Operation};
use tempfile::TempDir;

use super::failure::{Failure, Halt, Setback};
use super::job::Job;
use super::nodes::{Nodes, Wait};
use super::pid_files::PidFiles;
use super::recording::Recorded;
use super::requests::{Position, Requests};
use crate::judge::crash_state::{Circumstances, Proof, Retry};

/// A state, and the crash that follows its first start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Case {
    pub(super) state: CrashState,
    pub(super) second_crash: Crash,
    /// Whether it tests the recording, and stands for no crash.
    pub(super) is_control: bool,
}

impl Case {
    pub(super) fn new(state: CrashState, is_first_start: bool, strongest: Crash) -> Self {
        // A power failure after a kill loses what the server has recovered without syncing it. But set-up commands
        // that run again may rely on `sync`.
        let may_lose_power = strongest.is_power_failure() && !is_first_start;
        let second_crash = match state.crash {
            _ if !may_lose_power => Crash::Kill,
            Crash::Kill if state.seed.is_multiple_of(2) => Crash::Kill,
            crash if crash.is_strict() => Crash::StrictNames,
            _ => Crash::Names,
        };
        Self { state, second_crash, is_control: false }
    }

    pub(super) fn control(state: CrashState) -> Self {
        Self { state, second_crash: Crash::Kill, is_control: true }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// A state is skipped if equal files have passed with as much acknowledged, and given up early if it fails like a finding.
    Quick,
    /// Without these shortcuts.
    Confirming,
    /// Only the first start and read, judged by the history until this time.
    Reading(Nanos),
    /// The same, judged by the whole recorded history.
    ExpectingLoss,
}

pub(super) struct Attempt {
    pub(super) outcome: Outcome,
    /// Whether no earlier state had the same files.
    pub(super) is_new: bool,
    pub(super) is_torn: bool,
    /// The failures that had their finding, and did not end the trial.
    pub(super) passed_over: Vec<Failure>,
    pub(super) longest_wait: Duration,
    pub(super) last_read: Vec<serde_json::Value>,
}

pub(super) enum Outcome {
    Passed,
    /// The reason of the checker.
    Undecided(String),
    /// What a check lacked.
    Untested(String),
    Failed(Box<Evidence>),
    /// Its wait was cut, so it may only be slow. The evidence says how it had failed until then.
    GivenUp(Box<Evidence>),
}

/// The failures of a trial, with what the next one would overwrite.
pub(super) struct Evidence {
    pub(super) failures: Vec<Failure>,
    pub(super) circumstances: Circumstances,
    /// Set if the first start has passed.
    pub(super) second_start: Option<Rc<SecondStart>>,
    pub(super) majority: Vec<NodeId>,
    pub(super) history: Vec<Event>,
    /// By their path from the directory of the job.
    pub(super) logs: Vec<(PathBuf, String)>,
}

impl Evidence {
    pub(super) fn is_at_second_start(&self) -> bool {
        self.second_start.is_some()
    }

    /// That of one of its failures, before a second try.
    pub(super) fn standing(&self, failure: &Failure) -> Standing {
        failure.standing(self.circumstances, Retry::NotYet)
    }

    /// Whether it says nothing about the state; see [`super::pid_files`].
    pub(super) fn is_void(&self) -> bool {
        self.failures.iter().all(|failure| self.standing(failure) == Standing::Excused(Excuse::PidTaken))
    }
}

/// What the second crash has left. That crash has no fixed moment, so another trial would leave something else.
pub(super) struct SecondStart {
    pub(super) data: TempDir,
    pub(super) longest_wait_before: Duration,
    /// A repeated `init` has changed `{state}` together with the data.
    pub(super) state: TempDir,
    /// See [`machine::disk::Disk::undone_sync`]. The times are those of the history.
    pub(super) undone_syncs: Vec<(NodeId, Nanos)>,
    position: Position,
    majority: Vec<NodeId>,
    circumstances: Cell<Circumstances>,
}

struct Trial<'a> {
    job: &'a Job<'a>,
    recorded: &'a Recorded,
    case: Case,
    mode: Mode,
    nodes: Nodes<'a>,
    requests: Requests<'a>,
    /// The nodes that start first, unless all start together.
    majority: Vec<NodeId>,
    second_start: Option<Rc<SecondStart>>,
}

impl Job<'_> {
    /// No node runs before and after it.
    pub(super) async fn trial(&self, recorded: &Recorded, case: Case, mode: Mode) -> anyhow::Result<Attempt> {
        let began = Instant::now();
        let restored = self.restore(recorded, case.state).await?;
        let cut = match mode {
            Mode::ExpectingLoss => recorded.disks.time(usize::MAX),
            Mode::Reading(time) => time,
            _ => recorded.disks.time(case.state.point),
        };
        let known_events = recorded.history.iter().filter(|event| event.time < cut).count();

        let earlier = self.tried.borrow().get(&restored.digest).copied();
        let mut attempt = Attempt {
            outcome: Outcome::Passed,
            is_new: earlier.is_none(),
            is_torn: restored.is_torn,
            passed_over: Vec::new(),
            longest_wait: Duration::ZERO,
            last_read: Vec::new(),
        };

        // The digest does not show what a kill has left unsynced.
        let loses_unsynced = case.state.crash == Crash::Kill && case.second_crash.is_power_failure();
        let is_covered = |(events, second_crash)| events >= known_events && second_crash >= case.second_crash;
        if mode == Mode::Quick && !loses_unsynced && earlier.flatten().is_some_and(is_covered) {
            return Ok(attempt);
        }

        self.cluster.forget_starts()?;
        let pid_files = PidFiles::before_start(self)?;
        let mut trial = Trial::new(self, recorded, case, mode, Position::of_cut(self, recorded, cut)).await;
        let result = Box::pin(trial.run()).await;
        let failures = trial.end(result).await?;

        attempt.passed_over = self.passed_over.take();
        attempt.longest_wait = trial.nodes.longest_wait;
        attempt.last_read = trial.requests.final_results();
        trial.nodes.circumstances.was_pid_taken = !failures.is_empty()
            && !case.is_control
            && trial.second_start.is_none()
            && pid_files.was_one_in_use();
        attempt.outcome = trial.outcome(failures).await?;
        self.count_time(mode, &attempt.outcome, began.elapsed());
        if let Outcome::Failed(evidence) = &mut attempt.outcome {
            Box::pin(self.trace_to_set_up(recorded, case, evidence)).await?;
        }

        if !case.is_control {
            let has_passed = matches!(attempt.outcome, Outcome::Passed);
            self.tried
                .borrow_mut()
                .insert(restored.digest, has_passed.then_some((known_events, case.second_crash)));
        }
        Ok(attempt)
    }

    /// An `init` that refuses to be repeated can still overwrite a key in `{state}`, which only the second start then lacks.
    /// Such a failure belongs to the first start, if it goes and comes back with that file.
    async fn trace_to_set_up(
        &self,
        recorded: &Recorded,
        case: Case,
        evidence: &mut Evidence,
    ) -> anyhow::Result<()> {
        let has_set_up = self.cluster.has_set_up() && recorded.disks.time(case.state.point) < recorded.opened;
        let is_outage = !evidence.failures.iter().any(|failure| failure.proof.is_about_data());
        let Some(start) = evidence.second_start.as_ref().filter(|_| has_set_up && is_outage) else {
            return Ok(());
        };
        let Some(file) = start.overwritten_file(recorded)? else { return Ok(()) };

        let as_recorded = self.second_start_from(recorded, case, start, recorded.state.path()).await?;
        if matches!(as_recorded, Outcome::Failed(_) | Outcome::GivenUp(_)) {
            return Ok(());
        }
        let again = self.repeat_second_start(recorded, case, start).await?;
        if !matches!(again, Outcome::Failed(_) | Outcome::GivenUp(_)) {
            return Ok(());
        }

        evidence.circumstances.is_first_start = true;
        start.circumstances.set(Circumstances { is_first_start: true, ..start.circumstances.get() });
        let file = file.to_string_lossy();
        self.shared.tally.lock().remark(format!(
            "A repeated set-up (`init`) overwrote `{{state}}/{}`, and the next start failed only for that reason. Let it \
             write that file only if it succeeds.",
            file.escape_debug()
        ));
        Ok(())
    }

    /// Repeats only the second start of a trial.
    pub(super) async fn repeat_second_start(
        &self,
        recorded: &Recorded,
        case: Case,
        start: &Rc<SecondStart>,
    ) -> anyhow::Result<Outcome> {
        self.second_start_from(recorded, case, start, start.state.path()).await
    }

    /// The same with this copy of `{state}`.
    async fn second_start_from(
        &self,
        recorded: &Recorded,
        case: Case,
        start: &Rc<SecondStart>,
        state: &Path,
    ) -> anyhow::Result<Outcome> {
        let began = Instant::now();
        self.restore_second_start(recorded, start, state).await?;
        self.cluster.forget_starts()?;

        let mut trial = Trial::new(self, recorded, case, Mode::Confirming, start.position.clone()).await;
        trial.majority.clone_from(&start.majority);
        trial.second_start = Some(Rc::clone(start));
        trial.nodes.circumstances = start.circumstances.get();

        let result = Box::pin(trial.start_again()).await;
        let failures = trial.end(result).await?;
        self.add_wait(began.elapsed());
        trial.outcome(failures).await
    }
}

impl<'a> Trial<'a> {
    async fn new(
        job: &'a Job<'a>,
        recorded: &'a Recorded,
        case: Case,
        mode: Mode,
        position: Position,
    ) -> Self {
        let mut nodes = Nodes::new(job, job.full_limit());
        nodes.is_quick = mode == Mode::Quick;
        nodes.is_trial = true;
        nodes.circumstances = Circumstances {
            is_first_start: recorded.disks.time(case.state.point) < recorded.first_write,
            counts_first_start: job.plan.options.first_start.or(job
                .shared
                .policy
                .has_fragile_first_start
                .then_some(false)),
            needs_strict_disk: !job.plan.promises(case.state.crash),
            allows_refusal: job.shared.policy.allows_torn_write_refusal,
            may_have_other_state: matches!(mode, Mode::Reading(_) | Mode::ExpectingLoss),
            ..Circumstances::default()
        };

        Self {
            job,
            recorded,
            case,
            mode,
            nodes,
            requests: Requests::after(job, position, mode).await,
            majority: Vec::new(),
            second_start: None,
        }
    }

    async fn run(&mut self) -> Result<(), Setback> {
        let all = &self.job.cluster.nodes;

        if matches!(self.mode, Mode::Reading(_) | Mode::ExpectingLoss) {
            self.nodes.start(all).await?;
            return self.requests.read(&mut self.nodes, false).await;
        }
        self.first_start().await?;
        self.requests.check_nodes(Vec::new()).await?;
        self.nodes.crash_all(self.case.second_crash).await?;

        let data = TempDir::new_in(&self.job.paths.dir)?;
        self.recorded.disks.copy_to(data.path()).context("cannot copy the data after the second crash")?;
        let position = self.requests.position().await;
        let undone_sync = |node: &NodeId| {
            let time = self.job.cluster.processes.disk(node)?.undone_sync()?;
            Some((node.clone(), self.requests.period.place(time)))
        };
        self.second_start = Some(Rc::new(SecondStart {
            data,
            longest_wait_before: self.nodes.longest_wait,
            state: self.job.copy_state()?,
            undone_syncs: all.iter().filter_map(undone_sync).collect(),
            position,
            majority: self.majority.clone(),
            circumstances: Cell::new(self.nodes.circumstances),
        }));
        self.start_again().await
    }

    async fn start_again(&mut self) -> Result<(), Setback> {
        self.nodes.start(&self.job.cluster.nodes).await?;
        self.hand_over().await;
        self.requests.read(&mut self.nodes, self.recorded.do_followers_serve).await?;
        self.compare_replicas().await?;

        if let Err(unserved) = self.requests.repeat_refused(&mut self.nodes).await {
            self.second_start.take_if(|_| unserved.is_of_first_start);
            return Err(unserved.setback);
        }
        self.nodes.crash_all(Crash::Kill).await
    }

    /// Many systems answer every read from the leader's data, and a node that was behind hardly ever wins an election.
    /// So the leader is asked to hand over to the node of the state. It need not comply.
    async fn hand_over(&self) {
        let cluster = &self.job.cluster;
        let node = self.recorded.disks.node(self.case.state);
        if self.case.is_control || !cluster.control_of(node).offers_transfer() {
            return;
        }

        let mut wait = Wait::new(cluster.election_timeout());
        while let Some((leader, _)) = cluster.leadership(cluster.role_of(node)).await {
            let is_done =
                leader == *node || cluster.operate(&Operation::Transfer(node.clone()), &leader).await.is_ok();
            if is_done || !wait.goes_on().await {
                break;
            }
        }
    }

    /// Ends all nodes, and returns what has failed.
    async fn end(&mut self, result: Result<(), Setback>) -> anyhow::Result<Vec<Failure>> {
        let period = self.requests.period;
        let failures = self.job.failures(result, period, self.requests.history().await).await?;
        self.job.note_excused(self.nodes.circumstances);
        self.nodes.note_starvation();

        self.job.cluster.end_all().await?;
        Ok(failures)
    }

    async fn outcome(mut self, mut failures: Vec<Failure>) -> anyhow::Result<Outcome> {
        if failures.is_empty() {
            return Ok(self.outcome_without_failure());
        }

        for failure in failures.iter_mut().filter(|_| self.nodes.has_set_up_failed) {
            failure.anomaly.explanation += " Repeating the set-up had failed before.";
        }
        self.nodes.circumstances.may_lack_set_up = self.job.may_lack_set_up(&failures);

        // A wait that was cut proves nothing, but what else has failed in the meantime counts.
        let is_open = |failure: &Failure| self.nodes.has_cut_wait && failure.proof.may_be_slow();
        let outcome = if failures.iter().all(is_open) {
            Outcome::GivenUp
        } else {
            failures.retain(|failure| !is_open(failure));
            Outcome::Failed
        };
        Ok(outcome(Box::new(Evidence {
            circumstances: self.nodes.circumstances,
            second_start: self.second_start,
            majority: self.majority,
            ..self.job.evidence(failures, self.requests.history().await.to_vec())?
        })))
    }

    /// An early state has no operations of some parts of a workload yet. But a control has the whole history, and a
    /// queue that was never found empty may hide a loss.
    fn outcome_without_failure(&self) -> Outcome {
        let Some(judgement) = &self.requests.judgement else { return Outcome::Passed };
        if let Some(why) = judgement.undecided() {
            return Outcome::Undecided(why);
        }
        match judgement.untested() {
            Some(why) if self.requests.consumes() => Outcome::Undecided(why),
            Some(why) if self.case.is_control || !judgement.has_evidence() => Outcome::Untested(why),
            _ => Outcome::Passed,
        }
    }

    async fn first_start(&mut self) -> Result<(), Setback> {
        let all = &self.job.cluster.nodes;
        if self.recorded.disks.time(self.case.state.point) < self.recorded.opened {
            self.nodes.start_with_set_up(self.recorded.opened.into()).await?;
            self.requests.open(&mut self.nodes).await?;
            self.read_and_write().await?;
            self.nodes.has_set_up_failed = false;
            return Ok(());
        }

        let has_served = self.serve_by_majority().await?;
        self.nodes.start(all).await?;
        if has_served { Ok(()) } else { self.read_and_write().await }
    }

    async fn read_and_write(&mut self) -> Result<(), Setback> {
        self.requests.read(&mut self.nodes, false).await?;
        self.requests.write(&mut self.nodes).await
    }

    /// Healthy nodes hide the damage of others, so as few as possible are asked first. They may wait for the
    /// rest, but must not be wrong. Returns whether they have served.
    async fn serve_by_majority(&mut self) -> Result<bool, Setback> {
        let majority = self.bare_majority();
        if majority.len() == self.job.cluster.nodes.len() || self.case.is_control {
            return Ok(false);
        }
        self.majority = majority;

        let limit = self.nodes.limit;
        self.nodes.limit = limit.min(self.job.quick_limit.get());
        self.nodes.circumstances.is_bare_majority = true;
        let served = match self.nodes.start(&self.majority).await {
            Ok(()) => self.read_and_write().await,
            failed => failed,
        };
        let circumstances = self.nodes.circumstances;
        self.nodes.circumstances.is_bare_majority = false;
        self.nodes.limit = limit;
        self.nodes.has_cut_wait = false;

        let incident = match served {
            Err(Setback::Halt(halt)) if !matches!(*halt, Halt::Exit { .. }) => {
                let standing = circumstances.standing(Proof::Silence, Retry::NotYet);
                Incident::new(Symptom::of_kind(halt.symptom().0), standing, halt.sentence())
            }
            Err(Setback::Failures(failures))
                if failures.iter().all(|failure| failure.proof.may_be_slow()) =>
            {
                failures[0].incident(failures[0].standing(circumstances, Retry::NotYet))
            }
            // A bare majority has not had all its time for missing data.
            Err(Setback::Failures(mut failures)) => {
                for late in failures.extract_if(.., |failure| failure.proof.may_be_slow()) {
                    self.job
                        .shared
                        .tally
                        .lock()
                        .note(late.incident(late.standing(circumstances, Retry::NotYet)));
                }
                return Err(Setback::Failures(failures));
            }
            served => return served.map(|()| true),
        };
        if self.mode == Mode::Quick && !self.job.shared.must_end_waits() {
            self.job.shared.tally.lock().note(incident);
        }
        Ok(false)
    }

    /// Of each role as many nodes as it needs, with the node of the state.
    fn bare_majority(&self) -> Vec<NodeId> {
        let state = self.case.state;
        let of_role = |role: &Role| {
            let mut nodes = role.nodes.clone();
            // The lowest bit has chosen the second crash.
            nodes.rotate_left((state.seed >> 1) as usize % role.nodes.len());
            nodes.order_by_key(|node| node != self.recorded.disks.node(state));

            // Fewer than half need not have all data, even where they are enough to serve. Any node may be needed by a shard.
            if role.keeps_data && self.job.cluster.shards_of(&role.name).is_none() {
                nodes.truncate(role.quorum(nodes.len()).max(nodes.len() / 2 + 1));
            }
            nodes
        };
        self.job.cluster.roles.all().iter().flat_map(of_role).collect()
    }

    async fn compare_replicas(&self) -> Result<(), Setback> {
        let cluster = &self.job.cluster;
        for role in
            cluster.roles.all().iter().filter(|role| role.nodes.len() > 1 && cluster.reports_of(role).digest)
        {
            if self.job.incomparable_roles.borrow().contains(&role.name) {
                continue;
            }
            let replicas = cluster.replicas(role).await;

            let event = |(node, targets::Replica { applied, digest })| RunEvent::Replica {
                time: Nanos::default(),
                node,
                applied,
                digest,
            };
            self.requests.check_nodes(replicas.into_iter().map(event).collect()).await?;
        }
        Ok(())
    }
}
