//! The load: workers that turn templates into operations. Each has a process, a client, and a node that it is pinned to.
//!
//! The intended start of a worker's i-th operation does not depend on the duration of earlier ones. After an
//! unknown outcome the worker continues as a new process with a new connection, and so it does when it leaves
//! a node that does not serve it ([`Home`]).

pub(crate) mod absent_keys;
mod alarm;
pub(crate) mod answers;
pub(crate) mod commands;
mod failed_keys;
pub(crate) mod final_reads;
pub(crate) mod home;
mod keepers;
mod last_writes;
mod late_answers;
mod left_keys;
pub(crate) mod limits;
pub(crate) mod old_data;
mod open_keys;
mod open_watches;
pub(crate) mod overhead;
mod pause;
pub(crate) mod probes;
mod retired_keys;
mod runtime;
pub(crate) mod served;
mod session;
mod speed;
pub(crate) mod stop;
mod unanswered;
pub(crate) mod warm_up;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use checker::Claim;
use futures_util::FutureExt;
use history::{Nanos, NodeId, Process};
use judge::coverage::is_same_refusal;
use machine::operations::OpenOperations;
use nemesis::runner::Served;
use parking_lot::Mutex;
use targets::ClientOptions;
use targets::access::{Connections, Shortcut};
use targets::node_names::NodeNames;
use tokio::sync::{Notify, RwLockReadGuard};
use tokio::task::JoinSet;
use workloads::bytes::Expanded;
use workloads::generator::{Pace, caught_up};
use workloads::kept::KeptKeys;
use workloads::log::Action;
use workloads::meeting::Meetings;
use workloads::shape::{Access, LoadShape};
use workloads::{Client, Completion, Feature, Invocation, Responder, Template, Variation, Workload};

use self::alarm::Alarm;
use self::answers::{Answers, EndedWrite, Failure};
use self::failed_keys::FailedKeys;
use self::home::Home;
use self::late_answers::LateAnswers;
use self::left_keys::LeftKeys;
use self::open_keys::OpenKeys;
use self::open_watches::OpenWatches;
pub(crate) use self::runtime::runtime;
use self::served::{Ended, ServedFunctions};
pub(crate) use self::session::Session;
use self::speed::FirstLatencies;
use self::stop::{Reason, Stop};
use self::unanswered::Unanswered;
use self::warm_up::WriteStreak;
use crate::cluster::RunCluster;
use crate::plan::Plan;
use crate::recorder::Recorder;

/// The pause after a skipped operation if the rate is unlimited.
const SKIPPED_PAUSE: Duration = Duration::from_millis(1);

/// A worker gives at most one of so many turns to a list or set that its node owes.
const TURNS_PER_OWED_READ: u64 = 4;

/// Creates the client of a process, from its node, whether it follows hints about the leader, and the connections that it may use.
pub(crate) type Connect = Box<dyn Fn(&NodeId, bool, &Connections) -> Box<dyn Client> + Send + Sync>;

/// What all workers share.
pub(crate) struct Load {
    pub(crate) connect: Connect,
    late_answers: Option<LateAnswers>,
    meetings: Option<Meetings>,
    pub(crate) workload: Arc<dyn Workload>,
    /// The features of the target.
    pub(crate) offers: Vec<Feature>,
    pub(crate) recorder: Recorder,
    /// What clients do, for faults that wait for an acknowledgement.
    pub(crate) operations: OpenOperations,
    pub(crate) open_keys: OpenKeys,
    pub(crate) open_watches: OpenWatches,
    left_keys: LeftKeys,
    pub(crate) failed_keys: FailedKeys,
    pub(crate) client_nodes: Vec<NodeId>,
    pub(crate) node_names: Arc<NodeNames>,
    pub(crate) election_timeout: Duration,
    pub(crate) seed: u64,
    /// The clients of templates, and those of kept keys.
    pub(crate) workers: u32,
    pub(crate) keepers: u32,
    /// See [`Process::stride`].
    pub(crate) process_stride: u32,
    /// The process of the first worker. Lower numbers were used before the load.
    pub(crate) first_process: u32,
    /// That of the workers.
    pub(crate) rate: f64,
    pub(crate) shape: LoadShape,
    /// The only keys that are used; empty means all.
    pub(crate) keys: Vec<String>,
    pub(crate) start: Nanos,
    pub(crate) end: Nanos,
    /// The highest number of a template that a worker has reached.
    pub(crate) foremost: AtomicU64,
    pub(crate) writes: WriteStreak,
    /// The start of the last write that succeeded; of any operation, if the workload only reads.
    pub(crate) progress: Served,
    pub(crate) answers: Answers,
    /// `None` in a run without faults.
    served: Option<Mutex<ServedFunctions>>,
    /// How many numbers the [probes] have taken.
    probed_numbers: AtomicU64,
    /// The most bytes of a key.
    key_room: usize,
    pub(crate) unanswered: Unanswered,
    request_timeout: Duration,
    /// The highest process that has performed an operation.
    last_process: AtomicU32,
    paused_ns: AtomicU64,
    pub(crate) kept: Mutex<KeptKeys>,
    latencies: FirstLatencies,
    keepers_needed: Notify,
    keepers_began: Notify,
}

/// How far a worker has got. After it has skipped templates, their numbers differ from those of its turns.
#[derive(Default)]
struct TemplateNumbers {
    used: u64,
    /// A common template that waits for the next common turn.
    held_back: Option<u64>,
}

/// Runs all workers and keepers until the load has reached its maximum time, or is stopped. Returns how many templates the
/// busiest one used.
pub(crate) async fn workers(load: Arc<Load>, stop: Stop) -> anyhow::Result<u64> {
    let mut running =
        JoinSet::from_iter((0..load.workers).map(|worker| load.clone().work(worker, stop.clone())));
    running.spawn(load.clone().keep_keys(stop.clone()).map(|()| Ok(0)));
    let used = join(running, "a worker panicked").await;
    if let Some(late_answers) = &load.late_answers {
        late_answers.hang_up().await;
    }

    stop.request(Reason::LoadComplete);
    Ok(used?.into_iter().max().unwrap_or(0))
}

impl Load {
    /// The load of a plan, which starts now.
    pub(crate) fn new(plan: &Plan, cluster: &RunCluster, recorder: &Recorder) -> Arc<Self> {
        Self::with_first_process(0, plan, cluster, recorder)
    }

    pub(crate) fn with_first_process(
        first_process: u32,
        plan: &Plan,
        cluster: &RunCluster,
        recorder: &Recorder,
    ) -> Arc<Self> {
        let connect = |timeouts| -> Connect {
            let clients = cluster.clients.clone();
            let endpoints = cluster.endpoints.clone();
            let names = cluster.node_names();
            let reads = plan.options.reads();
            let isolation = plan.isolation();
            let data = cluster.data.get().map(|varied| varied.data.clone());
            let entrances = cluster.links.entrances().clone();
            let shortcut: Arc<Shortcut> =
                Arc::new(move |address| Some(Box::new(entrances.connect(address)?)));
            Box::new(move |home, follow_hints, connections| {
                let connections = connections.through(shortcut.clone());
                let home = home.clone();
                let endpoints = endpoints.clone();
                let names = names.clone();
                let options = ClientOptions {
                    home,
                    endpoints,
                    names,
                    reads,
                    isolation,
                    follow_hints,
                    timeouts,
                    connections,
                };
                Expanded::around(clients.client(&options), data.clone())
            })
        };
        let late_answers =
            || LateAnswers::new(connect(late_answers::TIMEOUTS), plan.target.request_timeout());

        let kept = plan.kept_setting();
        let workers = plan.concurrency - plan.keepers();
        let rate = (plan.rate - kept.rate).max(0.0);

        let pace = Pace { seed: plan.seed, workers, rate };

        let start = recorder.clock.now();
        Arc::new(Self {
            offers: plan.target.offers().to_vec(),
            connect: connect(1),
            late_answers: plan.has_late_answers().then(late_answers),
            meetings: (rate > 0.0 && plan.has_meetings()).then_some(Meetings(pace)),
            workload: plan.fitted_workload(),
            recorder: recorder.clone(),
            operations: cluster.links.operations().clone(),
            client_nodes: plan.client_nodes(),
            node_names: cluster.node_names(),
            election_timeout: plan.target.election_timeout(),
            seed: plan.seed,
            workers,
            keepers: plan.keepers(),
            process_stride: Process::stride(plan.concurrency, plan.nodes.len()),
            first_process,
            rate,
            shape: LoadShape {
                variations: plan.options.vary.iter().map(|named| **named).collect(),
                pace,
                needs_overlaps: plan.sweep.is_none() && plan.workload.properties().overlaps > 0,
                time: plan.load_time(),
                election_timeout: plan.target.election_timeout(),
            },
            keys: plan.options.keys.clone(),
            start,
            end: start + Nanos::from(plan.load_time() + plan.extension()),
            foremost: 0.into(),
            writes: WriteStreak::new(plan),
            progress: Served::default(),
            answers: Answers::default(),
            served: (!plan.nemesis.is_empty()).then(Mutex::default),
            probed_numbers: 0.into(),
            key_room: plan.target.key_room(),
            unanswered: Unanswered::default(),
            request_timeout: plan.target.request_timeout(),
            last_process: first_process.into(),
            paused_ns: 0.into(),
            kept: Mutex::new(KeptKeys::new(kept, start)),
            latencies: FirstLatencies::default(),
            open_keys: OpenKeys::default(),
            open_watches: OpenWatches::new(plan, !cluster.roles_with_shards().is_empty()),
            failed_keys: FailedKeys::default(),
            left_keys: LeftKeys::new(plan.claim() == Claim::Regular.name()),
            keepers_needed: Notify::new(),
            keepers_began: Notify::new(),
        })
    }

    /// A client with connections of its own.
    pub(crate) fn client(&self, node: &NodeId, follow_hints: bool) -> Box<dyn Client> {
        (self.connect)(node, follow_hints, &Connections::default())
    }

    /// Runs one worker until the end of the load, or until `stop`; returns how many templates it used or skipped.
    async fn work(self: Arc<Self>, worker: u32, stop: Stop) -> anyhow::Result<u64> {
        // A client that follows hints by itself would write through a node that is to get only reads.
        let is_split = self.shape.has(Variation::SplitClients);
        let follow_hints = !is_split && self.workload.follows_hints(worker, self.workers);
        let keeps_session = self.workload.keeps_session(worker, self.workers);
        let own_node = std::slice::from_ref(&self.client_nodes[worker as usize % self.client_nodes.len()]);
        let nodes = if keeps_session { own_node } else { &self.client_nodes };
        let mut home = Home::new(nodes, self.seed, worker, follow_hints, self.election_timeout, self.start);
        let mut session =
            Session::open(self.clone(), self.first_process + worker, home.node().clone(), follow_hints)
                .listening(!keeps_session);
        let mut alarm = Alarm::new().context("cannot create a timer")?;
        let mut numbers = TemplateNumbers::default();

        // The busy keys change during an outage. Only one that the session has seen before shows that its node went back.
        let mut last_seen = None;
        let mut repeated = None;
        let mut keeps_watching = false;
        for turn in 0.. {
            let Some((intended, _turn)) = self.wait_for_turn(worker, turn, &mut alarm, &stop).await? else {
                break;
            };
            // A worker that lags behind does not extend the load.
            if self.recorder.clock.now() >= self.end {
                break;
            }
            let meeting = self.meetings.and_then(|meetings| meetings.template(worker, turn, self.elapsed()));
            let Some(mut template) = meeting.or_else(|| {
                let i = self.template_number(turn, &mut numbers)?;
                let drawn =
                    || self.shape.template(&*self.workload, worker, i, self.access(worker, session.node()));
                Some(repeated.take().unwrap_or_else(drawn))
            }) else {
                continue;
            };
            self.open_watches.spread(&mut template, || self.elapsed());
            keeps_watching |= matches!(template, Template::KeepWatching { .. });
            let invocation = session.observed.resolve(&template).filter(|_| self.is_wanted(&template));
            let invocation = invocation.filter(|invocation| !self.left_keys.has(invocation));
            let invocation = match invocation {
                Some(invocation) if !session.is_needless(&invocation).await => invocation,
                _ => {
                    if self.rate == 0.0 {
                        tokio::time::sleep(SKIPPED_PAUSE).await;
                    }
                    continue;
                }
            };
            if let (Some(served), Template::Own(own)) = (&self.served, &template) {
                served.lock().remember_own(own);
            }
            let is_local = is_local(&invocation);
            let is_write = !is_local && !invocation.is_read();
            if is_write {
                self.writes.sent();
            }
            let completion = session.perform(invocation, intended, false).await;
            let now = self.recorder.clock.now();
            if is_write && completion.is_ok() {
                self.writes.succeeded(now);
            }
            match &completion {
                Completion::Ok(value) if keeps_session && !value.is_null() => last_seen = Some(template),
                Completion::Ok(_) if turn % TURNS_PER_OWED_READ == 0 => {
                    repeated = self.owed_collection(session.node())
                }
                Completion::Ok(_) => {}
                Completion::Fail(_) | Completion::Info(_) => repeated.clone_from(&last_seen),
            }
            if is_local {
                continue;
            }
            let Some(pause) = session.choose_node(&completion, &mut home, now) else { continue };
            if !self.wait_until(now + pause.into(), &mut alarm, &stop).await? {
                break;
            }
        }

        if keeps_watching {
            self.open_watches.catch_up(&mut session, &stop).await;
        }
        Ok(numbers.used)
    }

    /// The intended start of an operation, when it has come and the load does not pause. `None` if the load ends first.
    async fn wait_for_turn(
        &self,
        worker: u32,
        turn: u64,
        alarm: &mut Alarm,
        stop: &Stop,
    ) -> anyhow::Result<Option<(Nanos, RwLockReadGuard<'_, ()>)>> {
        loop {
            let paused = self.paused();
            let intended = self.intended(worker, turn);
            if intended >= self.end || !self.wait_until(intended, alarm, stop).await? {
                return Ok(None);
            }

            let permission = self.operations.turn().await;
            if self.paused() == paused {
                return Ok(Some((intended, permission)));
            }
        }
    }

    /// The number of the template for a worker's turn; `None` if it leaves the turn out.
    fn template_number(&self, turn: u64, numbers: &mut TemplateNumbers) -> Option<u64> {
        // The workers of a burst meet on one key only if they have the same numbers.
        if self.shape.has(Variation::Bursts) {
            self.foremost.fetch_max(turn, Ordering::Relaxed);
            numbers.used = turn + 1;
            return (!self.shape.is_missed(turn, self.elapsed())).then_some(turn);
        }

        let is_common_turn = self.shape.is_common(turn);
        if let Some(common) = numbers.held_back.take_if(|_| is_common_turn) {
            return Some(common);
        }

        let properties = self.workload.properties();
        let foremost = self.foremost.fetch_max(numbers.used, Ordering::Relaxed);
        let mut next = caught_up(numbers.used, foremost, properties.sequence.unwrap_or(1));
        if next > numbers.used {
            // Its keys may no longer be in use.
            numbers.held_back = None;
        }
        if properties.can_be_redrawn && self.shape.is_common(next) && !is_common_turn {
            numbers.held_back = Some(next);
            next += 1;
        }
        numbers.used = next + 1;
        Some(next)
    }

    /// The node that has got a request of a client of `home`, or [`NodeId::UNKNOWN`].
    fn asked(&self, home: &NodeId, responder: Responder) -> NodeId {
        self.node_names.asked(home, responder).unwrap_or_else(|| NodeId(NodeId::UNKNOWN.to_owned()))
    }

    fn access(&self, worker: u32, node: &NodeId) -> Access {
        let position = self.position(node).unwrap_or_default();
        self.shape.access(worker, position, self.client_nodes.len(), self.elapsed())
    }

    fn position(&self, node: &NodeId) -> Option<usize> {
        self.client_nodes.iter().position(|known| known == node)
    }

    fn owed_collection(&self, node: &NodeId) -> Option<Template> {
        self.kept.lock().owed_collection(self.position(node)?).map(Template::from)
    }

    /// Tells the nemesis and the kept keys how an operation has ended.
    fn observe(&self, node: &NodeId, began: Nanos, invocation: &Invocation, completion: &Completion) {
        self.open_watches.observe(invocation, completion);
        self.left_keys.observe(invocation, completion);
        self.failed_keys.observe(invocation, completion);
        if completion.is_ok() {
            self.latencies.add(self.recorder.clock.now() - began);
        }
        let shows_service = !(invocation.is_read() && self.writes.has_begun());
        if completion.is_ok() && shows_service {
            self.progress.at(began);
        }
        if shows_service && !is_local(invocation) {
            let ended = self.recorder.clock.now();
            let is_late = Duration::from(ended - began) >= self.request_timeout;
            self.answers.observe(
                &EndedWrite { function: invocation.function(), node, began, ended, is_late },
                completion,
            );
        }
        if let (Some(node), Invocation::Request(request)) = (self.position(node), invocation) {
            self.kept.lock().observe(node, request, completion);
        }
    }

    /// Notes what the system serves, and which final operations it has left without a response.
    fn note_service(
        &self,
        node: &NodeId,
        began: Nanos,
        invocation: &Invocation,
        completion: &Completion,
        is_final: bool,
    ) {
        let time = self.recorder.clock.now();
        let is_late = Duration::from(time - began) >= self.request_timeout;
        if is_final {
            return self.unanswered.observe(node, invocation, completion, is_late);
        }
        let Some(served) = self.served.as_ref().filter(|_| !is_local(invocation)) else { return };

        let failure = Failure::of(completion, is_late);
        let error = failure.as_ref().map(|failure| &*failure.error);
        let is_before_faults = self.answers.is_before_faults();
        served.lock().observe(&Ended { invocation, node, time, error, is_before_faults });
    }

    /// The number of workers and keepers.
    pub(crate) fn clients(&self) -> u32 {
        self.workers + self.keepers
    }

    /// The process of the first worker in a generation that no session has reached.
    pub(crate) fn unused_process(&self) -> u32 {
        (self.last_process.load(Ordering::Relaxed) + 1).next_multiple_of(self.process_stride)
    }

    /// The time of the load without its pauses.
    fn elapsed(&self) -> Duration {
        (self.recorder.clock.now() - self.start).saturating_sub(self.paused()).into()
    }

    /// Waits until a point in time; returns whether the load continues.
    async fn wait_until(&self, moment: Nanos, alarm: &mut Alarm, stop: &Stop) -> anyhow::Result<bool> {
        let clock = self.recorder.clock;
        if moment <= clock.now() {
            return Ok(!stop.is_load_over());
        }
        tokio::select! {
            rung = alarm.wait_until(clock.instant(moment).into()) => rung.context("a timer failed").map(|()| true),
            () = stop.load_over() => Ok(false),
        }
    }

    /// Performs the operations before the load, each through the first node that serves it. It is an error if one is
    /// not acknowledged.
    pub(crate) async fn open(self: Arc<Self>, nodes: &[NodeId], refusals: &[String]) -> anyhow::Result<()> {
        let never = Stop::default();
        let is_follower = |error: &str| refusals.iter().any(|refusal| is_same_refusal(refusal, error));
        let mut session = Session::open(self.clone(), self.process_stride - 1, nodes[0].clone(), true);

        // If followers serve, another node would not do better.
        let mut others = nodes.iter().skip(1).filter(|_| !refusals.is_empty());
        for template in self.workload.opening_templates() {
            while !session.one_by_one(std::slice::from_ref(&template), &never, false, is_follower).await {
                let next = others
                    .next()
                    .context("the workload could not start: its first operations were not answered")?;
                session.go_to(next.clone());
            }
        }
        Ok(())
    }

    /// Whether a template uses one of the requested keys, or no key.
    fn is_wanted(&self, template: &Template) -> bool {
        let keys = template.keys();
        self.keys.is_empty() || keys.is_empty() || self.keys.iter().any(|key| keys.contains(&key.as_str()))
    }

    /// The intended start of a worker's i-th operation.
    fn intended(&self, worker: u32, i: u64) -> Nanos {
        if self.rate == 0.0 {
            return self.recorder.clock.now().max(self.start);
        }
        let of_meeting = self.meetings.and_then(|meetings| meetings.intended(i));
        self.start + self.paused() + Nanos::from(of_meeting.unwrap_or_else(|| self.shape.intended(worker, i)))
    }
}

/// Whether only the client performs it.
fn is_local(invocation: &Invocation) -> bool {
    matches!(invocation, Invocation::Log(Action::Assign(_) | Action::Crash))
}

/// The results of all tasks, or the first error.
pub(crate) async fn join<T: 'static>(
    mut tasks: JoinSet<anyhow::Result<T>>,
    panicked: &'static str,
) -> anyhow::Result<Vec<T>> {
    let mut results = Vec::new();
    while let Some(joined) = tasks.join_next().await {
        // The descriptors of the other tasks are closed when the error is returned.
        results.push(joined.context(panicked)?.inspect_err(|_| machine::shortage::measure_descriptors())?);
    }
    Ok(results)
}
