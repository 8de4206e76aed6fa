//! The history of a crash state: the recorded one up to the cut, and what new clients do after each start.

use std::sync::Arc;
use std::time::Duration;

use history::{Declined, Event, EventKind, Nanos, NodeId, RunEvent};
use workloads::outcome::Exchange;
use workloads::{Completion, Feature, Template, durability};

use super::cut_history;
use super::failure::{Failure, Halt, Setback};
use super::job::Job;
use super::judging::{Judgement, Period};
use super::nodes::{Nodes, Wait};
use super::recording::Recorded;
use super::refusals::{Habits, Refusals, Unserved};
use super::trial::Mode;
use crate::judge::FinalState;
use crate::judge::crash_state::Proof;
use crate::load::stop::Stop;
use crate::load::{Load, Session};
use crate::recorder::responses::Responses;

/// The writes between the two starts.
const WRITES: u32 = 6;
/// The templates of one worker that are searched for them. Some workers only read.
const TEMPLATES_PER_WORKER: u64 = 64;
/// After so many failures of one read, all reads begin again with a new session.
const READ_ATTEMPTS: u32 = 3;
/// How long missing data may take to appear before it is called lost, in election timeouts and at least.
const LATE_TIMEOUTS: u32 = 3;
const LATE_TIME: Duration = Duration::from_secs(4);

pub(super) struct Requests<'a> {
    job: &'a Job<'a>,
    load: Arc<Load>,
    history: Vec<Event>,
    pub(super) period: Period,
    /// The number of the next template. No earlier one has its values.
    used: u64,
    habits: Arc<Habits>,
    refusals: Refusals,
    mode: Mode,
    /// That after the last reads, if it had no failure.
    pub(super) judgement: Option<Judgement>,
}

/// How far the clients of a trial had got.
#[derive(Clone)]
pub(super) struct Position {
    history: Vec<Event>,
    responses: Responses,
    time: Nanos,
    used: u64,
    habits: Arc<Habits>,
    refusals: Refusals,
}

impl Position {
    /// That of the recording at the time of a crash.
    pub(super) fn of_cut(job: &Job<'_>, recorded: &Recorded, cut: Nanos) -> Self {
        // No consumer from before the crash holds a message any more.
        let is_message_queue = job.plan.workload.native() == Some(Feature::MessageQueues);
        let pause = if is_message_queue { checker::total_queue::REDELIVERY } else { Nanos::default() };

        Self {
            history: cut_history::until(&recorded.history, cut, is_message_queue),
            responses: recorded.responses.before(cut),
            time: cut + pause,
            used: recorded.templates_at(cut),
            habits: recorded.habits.clone(),
            refusals: Refusals::default(),
        }
    }
}

impl<'a> Requests<'a> {
    pub(super) async fn after(job: &'a Job<'a>, position: Position, mode: Mode) -> Self {
        job.memory.clear().await;

        let Position { history, responses, time, used, habits, refusals } = position;
        job.responses.replace(responses);

        let recorder = &job.memory.recorder;
        Self {
            job,
            load: Load::new(&job.plan, &job.cluster, recorder),
            history,
            period: Period { began: recorder.clock.now(), resumed: time },
            used,
            habits,
            refusals,
            mode,
            judgement: None,
        }
    }

    pub(super) async fn position(&mut self) -> Position {
        self.collect().await;
        let time = self.period.shift(self.job.memory.recorder.clock.now());
        Position {
            history: self.history.clone(),
            responses: self.job.responses.borrow().clone(),
            time,
            used: self.used,
            habits: self.habits.clone(),
            refusals: self.refusals.clone(),
        }
    }

    pub(super) async fn history(&mut self) -> &[Event] {
        self.collect().await;
        &self.history
    }

    pub(super) fn final_results(&self) -> Vec<serde_json::Value> {
        let results = self.history.iter().filter(|event| event.is_final && event.kind == EventKind::Ok);
        results.map(|event| event.value.clone()).collect()
    }

    async fn collect(&mut self) {
        for mut event in self.job.memory.take_history().await {
            event.time = self.period.shift(event.time);
            event.intended = None;
            self.history.push(event);
        }
        self.job
            .responses
            .borrow_mut()
            .append(self.job.memory.take_responses(), |time| self.period.shift(time));
    }

    async fn session(&mut self, node: NodeId) -> Session {
        self.collect().await;
        let last = self.history.iter().map(|event| event.process.0).max().unwrap_or(0);
        let process = (last + 1).next_multiple_of(self.load.process_stride);
        Session::open(self.load.clone(), process, node, true)
    }

    /// Performs the operations before the load.
    pub(super) async fn open(&mut self, nodes: &mut Nodes<'_>) -> Result<(), Setback> {
        self.perform_all(nodes, None, &self.load.workload.opening_templates(), false).await
    }

    /// Whether the final reads take what they return.
    pub(super) fn consumes(&self) -> bool {
        let properties = self.load.workload.properties();
        properties.is_emptied || properties.native == Some(Feature::Logs)
    }

    /// Performs the final reads of the workload, and checks the history.
    pub(super) async fn read(&mut self, nodes: &mut Nodes<'_>, through_all: bool) -> Result<(), Setback> {
        let properties = self.load.workload.properties();
        let settle = self.job.plan.settle().filter(|time| !time.is_zero());
        let consumes = self.consumes();
        let may_be_late = consumes || properties.reads_back || properties.is_eventual || settle.is_some();

        self.collect().await;
        self.make_ordinary();
        let templates = self.final_templates();
        let asked = if through_all { nodes.serving().into_iter().map(Some).collect() } else { vec![None] };

        let before_reads = self.history.len();
        let is_short = nodes.circumstances.is_bare_majority;
        let mut wait =
            Wait::new(settle.filter(|time| !is_short || *time < nodes.limit).unwrap_or(nodes.limit));
        loop {
            for node in &asked {
                self.perform_all(nodes, node.as_ref(), &templates, true).await?;
            }
            self.collect().await;
            let observed = self.job.observe(self.period, None).await?;
            let mut judgement = self.job.judge(&self.history, FinalState::Complete, observed, None)?;

            let mut failures = std::mem::take(&mut judgement.failures);
            if failures.is_empty() {
                // Only a queue that was found empty shows what it has lost.
                if consumes
                    && judgement.undecided().or(judgement.untested()).is_some()
                    && wait.goes_on().await
                {
                    continue;
                }
                self.judgement = Some(judgement);
                return Ok(());
            }

            // Waiting brings missing data, but does not take back a wrong response.
            for failure in
                failures.iter_mut().filter(|failure| may_be_late && failure.proof == Proof::Response)
            {
                if failure.anomaly.kind != checker::wrong_bytes::KIND {
                    failure.proof = Proof::Missing;
                }
            }

            let is_loss = |failure: &&mut Failure| {
                !may_be_late && failure.anomaly.title == checker::verdict::LOST_WRITE
            };
            if let Some(loss) = failures.iter_mut().find(is_loss).filter(|_| self.mode == Mode::Confirming)
                && self.appears_later(nodes, &asked, &templates, before_reads).await?
            {
                loss.make_stale("The first reads after the start missed data that later reads returned.");
            }

            // Another failure does not end the wait, or a known one could hide a loss.
            let is_open = |failure: &Failure| {
                let key = failure.key(nodes.circumstances);
                failure.proof == Proof::Missing && !nodes.gives_up(&wait, &key)
            };
            if self.mode == Mode::ExpectingLoss || !failures.iter().any(is_open) || !wait.goes_on().await {
                let mut missing =
                    failures.iter_mut().filter(|failure| failure.proof == Proof::Missing).peekable();
                let is_final_loss = consumes && self.mode == Mode::Confirming && missing.peek().is_some();
                if is_final_loss
                    && !is_short
                    && !nodes.has_cut_wait
                    && self.appears_after_writes(nodes).await?
                {
                    let seen = "The messages that seemed lost were delivered, but only after further writes.";
                    missing.for_each(|loss| loss.make_stale(seen));
                }
                return Err(Setback::Failures(failures));
            }
            if !consumes {
                self.make_ordinary();
            }
        }
    }

    /// Whether later reads would be right in place of those from this position of the history. They are not kept, so that the proof stays as it is.
    async fn appears_later(
        &mut self,
        nodes: &mut Nodes<'_>,
        asked: &[Option<NodeId>],
        templates: &[Template],
        position: usize,
    ) -> anyhow::Result<bool> {
        let first_reads = self.history.split_off(position);
        let mut wait = Wait::new(LATE_TIME.max(self.job.plan.target.election_timeout() * LATE_TIMEOUTS));

        let mut has_appeared = false;
        let mut is_serving = true;
        while !has_appeared && is_serving && wait.goes_on().await {
            for node in asked {
                is_serving =
                    is_serving && self.perform_all(nodes, node.as_ref(), templates, true).await.is_ok();
            }
            self.collect().await;

            let observed = self.job.observe(self.period, None).await?;
            let judgement = self.job.judge(&self.history, FinalState::Complete, observed, None)?;
            has_appeared = is_serving && judgement.failures.is_empty() && judgement.undecided().is_none();
            self.history.truncate(position);
        }

        self.history.extend(first_reads);
        Ok(has_appeared)
    }

    /// Whether further writes bring back the messages that are missing. These operations are not kept either.
    async fn appears_after_writes(&mut self, nodes: &mut Nodes<'_>) -> anyhow::Result<bool> {
        let proven = self.history.clone();
        let circumstances = nodes.circumstances;
        let limit = nodes.limit;
        nodes.limit = limit.min(LATE_TIME);

        self.make_ordinary();
        let is_serving = self.write(nodes).await.is_ok()
            && self.perform_all(nodes, None, &self.final_templates(), true).await.is_ok();
        self.collect().await;

        let observed = self.job.observe(self.period, None).await?;
        let judgement = self.job.judge(&self.history, FinalState::Complete, observed, None)?;

        self.history = proven;
        nodes.circumstances = circumstances;
        nodes.limit = limit;
        nodes.has_cut_wait = false;
        Ok(is_serving
            && judgement.failures.is_empty()
            && judgement.undecided().or(judgement.untested()).is_none())
    }

    /// Earlier reads are not final any more.
    fn make_ordinary(&mut self) {
        self.history.iter_mut().for_each(|event| event.is_final = false);
    }

    fn final_templates(&self) -> Vec<Template> {
        if !self.load.workload.properties().reads_back {
            return [self.load.workload.final_templates(self.used), self.load.shape.final_templates()]
                .concat();
        }
        let invoked = self.history.iter().filter(|event| event.kind == EventKind::Invoke);
        invoked.filter_map(|event| durability::read_of(&event.f, event.key.clone())).collect()
    }

    /// Performs operations in one session, through this node or else through any.
    async fn perform_all(
        &mut self,
        nodes: &mut Nodes<'_>,
        through: Option<&NodeId>,
        templates: &[Template],
        is_final: bool,
    ) -> Result<(), Setback> {
        let mut wait = Wait::new(nodes.limit);
        loop {
            let node = through.cloned().unwrap_or_else(|| nodes.contact());
            let session = self.session(node.clone()).await;
            let Err(error) = perform_in(session, templates, is_final).await else { return Ok(()) };

            let what = format!("The data could not be read{}", self.last_request().await.unwrap_or_default());
            let halt = match Exchange::parse(&error) {
                Some(Exchange::Unreadable(response)) => {
                    Halt::Unreadable { node: node.clone(), limit: nodes.limit, response }
                }
                _ => Halt::silence(&what, nodes.limit, &format!("{node}: {error}")),
            };
            let waited = nodes.retry_or(&mut wait, halt).await;

            let function = self.history.last().map_or("", |event| &*event.f);
            if waited.as_ref().is_err_and(Setback::is_silence)
                && self.habits.has(function, &error)
                && !nodes.circumstances.is_bare_majority
            {
                return Err(anyhow::anyhow!(
                    "no node serves all reads of a crash state, and they gave the same error before any crash ({node}: {error})\n\
                     To do: if each node has only some keys, let the client send a request to the node of its key"
                ).into());
            }
            waited?;
        }
    }

    /// The function and the key of the last operation, in parentheses after a blank.
    async fn last_request(&mut self) -> Option<String> {
        self.collect().await;
        let invocation = self.history.iter().rfind(|event| event.kind == EventKind::Invoke)?;

        let key = invocation.key.as_ref().map(|key| format!(" of key {key}")).unwrap_or_default();
        Some(format!(" (`{}`{key})", invocation.f))
    }

    /// Goes on with the workload until some writes are acknowledged.
    pub(super) async fn write(&mut self, nodes: &mut Nodes<'_>) -> Result<(), Setback> {
        let load = self.load.clone();
        let sequence = load.workload.properties().sequence.unwrap_or(1);
        self.used = self.used.next_multiple_of(sequence);

        let mut wait = Wait::new(nodes.limit);
        let mut session = self.session(nodes.contact()).await;
        let mut written = 0;
        let mut without_write = 0;
        while written < WRITES || !self.used.is_multiple_of(sequence) {
            let worker = (without_write / TEMPLATES_PER_WORKER) as u32;
            if worker == load.workers {
                return Err(anyhow::anyhow!("the workload `{}` does not write", load.workload.name()).into());
            }
            let template = load.workload.template(load.seed, worker, load.workers, self.used);
            self.used += 1;

            let invocation = session.invocation_of(&template);
            let performed = session.perform_once(&template).await;
            if let Some((invocation, (true, completion))) = invocation.zip(performed.as_ref()) {
                self.refusals.note(&load, &self.habits, invocation, completion);
            }

            match performed {
                Some((_, Completion::Fail(why) | Completion::Info(why)))
                    if Declined::parse(&why).is_none() =>
                {
                    drop(session);
                    nodes.retry(&mut wait, "No write succeeded", &why).await?;
                    session = self.session(nodes.contact()).await;
                    without_write -= without_write % TEMPLATES_PER_WORKER;
                }
                Some((true, _)) => {
                    written += 1;
                    // From now on data is at risk, however early the crash was.
                    nodes.circumstances.is_first_start = false;
                    wait = Wait::new(nodes.limit);
                }
                Some((false, _)) | None => without_write += 1,
            }
        }
        Ok(())
    }

    /// This comes last, because it changes data that the history does not have.
    pub(super) async fn repeat_refused(&self, nodes: &mut Nodes<'_>) -> Result<(), Unserved> {
        self.refusals.repeat(&self.load, &self.habits, nodes).await
    }

    /// Judges the nodes alone, with what their replicas have reported.
    pub(super) async fn check_nodes(&self, replicas: Vec<RunEvent>) -> Result<(), Setback> {
        let observed = self.job.observe(self.period, None).await?.with(replicas);
        let judgement = self.job.judge(&[], FinalState::Incomplete, observed, None)?;
        if judgement.failures.is_empty() { Ok(()) } else { Err(Setback::Failures(judgement.failures)) }
    }
}

/// Returns the last error of the first operation that does not succeed.
async fn perform_in(mut session: Session, templates: &[Template], is_final: bool) -> Result<(), String> {
    let never = Stop::default();
    let error = std::cell::Cell::new(String::new());
    let gives_up = |why: &str| {
        error.set(why.to_owned());
        true
    };

    for template in templates.chunks(1) {
        let mut attempts = 1;
        while !session.one_by_one(template, &never, is_final, gives_up).await {
            if attempts == READ_ATTEMPTS {
                return Err(error.take());
            }
            attempts += 1;
        }
    }
    Ok(())
}
