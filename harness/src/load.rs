//! The load: workers that turn templates into operations. Each has a process, a client, and a node that it is pinned to.
//!
//! The intended start of a worker's i-th operation does not depend on the duration of earlier ones. After an
//! unknown outcome the worker continues as a new process with a new connection, and so it does when it leaves
//! a node that does not serve it ([`Home`]).

pub(crate) mod commands;
pub(crate) mod final_reads;
pub(crate) mod home;
pub(crate) mod limits;
pub(crate) mod overhead;
pub(crate) mod stop;
pub(crate) mod warm_up;

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use checker::coverage::is_same_refusal;
use history::{Declined, Event, Nanos, NodeId, Process};
use machine::operations::OpenOperations;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use targets::ClientOptions;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::task::JoinSet;
use tokio::time::Instant;
use workloads::bytes::Expanded;
use workloads::generator::{Pace, caught_up};
use workloads::log::Action;
use workloads::outcome::wrong_bytes;
use workloads::shape::{Access, LoadShape};
use workloads::template::Observed;
use workloads::{Client, Completion, Feature, Invocation, Template, Variation, Workload};

use self::home::Home;
use self::stop::{Reason, Stop};
use self::warm_up::WriteStreak;
use crate::cluster::RunCluster;
use crate::cluster::node_names::NodeNames;
use crate::plan::Plan;
use crate::recorder::Recorder;
use crate::recorder::stall::Patience;

/// The maximum attempts for an operation before or after the load. Each is recorded as a separate operation.
const PATIENT_ATTEMPTS: u32 = 40;
/// The time limit for these attempts, unless elections are slow. A silent node lets each of them time out.
const PATIENT_LIMIT: Duration = Duration::from_secs(15);
/// The most operations for one result that a system returns in parts.
const MOST_PARTS: u32 = 1000;
/// The shortest pause between two attempts.
const PATIENT_PAUSE: Duration = Duration::from_millis(100);
/// How long the attempts last at least, in election timeouts: a node that was healed last may refuse them for some.
const PATIENT_TIMEOUTS: u32 = 10;
/// The pause after a skipped operation if the rate is unlimited.
const SKIPPED_PAUSE: Duration = Duration::from_millis(1);

/// Creates the client of a process, from its node and whether it follows hints about the leader.
pub(crate) type Connect = Box<dyn Fn(&NodeId, bool) -> Box<dyn Client> + Send + Sync>;

/// What all workers share.
pub(crate) struct Load {
    pub(crate) connect: Connect,
    pub(crate) workload: Arc<dyn Workload>,
    /// The features of the target.
    pub(crate) offers: Vec<Feature>,
    pub(crate) recorder: Recorder,
    /// What clients do, for faults that wait for an acknowledgement.
    pub(crate) operations: OpenOperations,
    pub(crate) client_nodes: Vec<NodeId>,
    pub(crate) node_names: NodeNames,
    pub(crate) election_timeout: Duration,
    pub(crate) seed: u64,
    pub(crate) workers: u32,
    /// See [`Process::stride`].
    pub(crate) process_stride: u32,
    /// The process of the first worker. Lower numbers were used before the load.
    pub(crate) first_process: u32,
    pub(crate) rate: f64,
    pub(crate) shape: LoadShape,
    /// The only keys that are used; empty means all.
    pub(crate) keys: Vec<String>,
    pub(crate) start: Nanos,
    pub(crate) end: Nanos,
    /// The highest number of a template that a worker has reached.
    pub(crate) foremost: AtomicU64,
    pub(crate) writes: WriteStreak,
}

/// Runs all workers until the load has reached its maximum time, or is stopped. Returns how many templates the
/// busiest one used.
pub(crate) async fn workers(load: Arc<Load>, stop: Stop) -> anyhow::Result<u64> {
    let running = (0..load.workers).map(|worker| load.clone().work(worker, stop.clone())).collect();
    let used = join(running, "a worker panicked").await;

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
        let clients = cluster.clients.clone();
        let endpoints = cluster.endpoints.clone();
        let reads = plan.options.reads();
        let isolation = plan.isolation();
        let data = cluster.data.get().map(|varied| varied.data.clone());
        let connect = move |home: &NodeId, follow_hints| {
            let endpoints = endpoints.clone();
            let options = ClientOptions { home: home.clone(), endpoints, reads, isolation, follow_hints };
            Expanded::around(clients.client(&options), data.clone())
        };

        let fitted = plan.workload.fitted(&plan.target.strict_features());
        let start = recorder.clock.now();
        Arc::new(Self {
            offers: plan.target.offers().to_vec(),
            connect: Box::new(connect),
            workload: fitted.map_or_else(|| plan.workload.shared(), Arc::from),
            recorder: recorder.clone(),
            operations: cluster.links.operations().clone(),
            client_nodes: plan.client_nodes(),
            node_names: cluster.node_names(),
            election_timeout: plan.target.election_timeout(),
            seed: plan.seed,
            workers: plan.concurrency,
            process_stride: Process::stride(plan.concurrency, plan.nodes.len()),
            first_process,
            rate: plan.rate,
            shape: LoadShape {
                variations: plan.options.vary.iter().map(|named| **named).collect(),
                pace: Pace { seed: plan.seed, workers: plan.concurrency, rate: plan.rate },
                time: plan.load_time(),
                election_timeout: plan.target.election_timeout(),
            },
            keys: plan.options.keys.clone(),
            start,
            end: start + Nanos::from(plan.load_time() + plan.extension()),
            foremost: 0.into(),
            writes: WriteStreak::new(plan),
        })
    }

    /// Runs one worker until the end of the load, or until `stop`; returns how many templates it used or skipped.
    pub(crate) async fn work(self: Arc<Self>, worker: u32, stop: Stop) -> anyhow::Result<u64> {
        // A client that follows hints by itself would write through a node that is to get only reads.
        let is_split = self.shape.has(Variation::SplitClients);
        let follow_hints = !is_split && self.workload.follows_hints(worker, self.workers);
        let keeps_session = self.workload.keeps_session(worker, self.workers);
        let own_node = std::slice::from_ref(&self.client_nodes[worker as usize % self.client_nodes.len()]);
        let nodes = if keeps_session { own_node } else { &self.client_nodes };
        let mut home = Home::new(nodes, self.seed, worker, follow_hints, self.election_timeout, self.start);
        let mut session =
            Session::open(self.clone(), self.first_process + worker, home.node().clone(), follow_hints);
        let mut alarm = Alarm::new().context("cannot create a timer")?;
        let (sequence, mut used) = (self.workload.properties().sequence.unwrap_or(1), 0);

        // The busy keys change during an outage. Only one that the session has seen before shows that its node went back.
        let mut last_seen = None;
        let mut repeated = None;
        for turn in 0.. {
            let intended = self.intended(worker, turn);
            if intended >= self.end || !self.wait_until(intended, &mut alarm, &stop).await? {
                break;
            }
            let _turn = self.operations.turn().await;
            // A worker that lags behind does not extend the load.
            if self.recorder.clock.now() >= self.end {
                break;
            }
            let Some(i) = self.template_number(turn, used, sequence) else { continue };
            used = i + 1;
            let template = repeated.take().unwrap_or_else(|| {
                self.shape.template(&*self.workload, worker, i, self.access(worker, session.node()))
            });
            let invocation = session.observed.resolve(&template).filter(|_| self.is_wanted(&template));
            let Some(invocation) = invocation.filter(|invocation| !session.is_needless(invocation)) else {
                if self.rate == 0.0 {
                    tokio::time::sleep(SKIPPED_PAUSE).await;
                }
                continue;
            };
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
        Ok(used)
    }

    /// The number of the template for a worker's turn; `None` if it leaves the turn out.
    fn template_number(&self, turn: u64, used: u64, sequence: u64) -> Option<u64> {
        if !self.shape.has(Variation::Bursts) {
            return Some(caught_up(used, self.foremost.fetch_max(used, Ordering::Relaxed), sequence));
        }

        // The workers of a burst meet on one key only if they have the same numbers.
        self.foremost.fetch_max(turn, Ordering::Relaxed);
        (!self.shape.is_missed(turn, self.elapsed())).then_some(turn)
    }

    fn access(&self, worker: u32, node: &NodeId) -> Access {
        let position = self.client_nodes.iter().position(|known| known == node).unwrap_or_default();
        self.shape.access(worker, position, self.client_nodes.len(), self.elapsed())
    }

    fn elapsed(&self) -> Duration {
        (self.recorder.clock.now() - self.start).into()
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
        self.start + Nanos::from(self.shape.intended(worker, i))
    }
}

/// A worker's present process and its connection.
pub(crate) struct Session {
    load: Arc<Load>,
    process: u32,
    /// The distance to its next process number.
    stride: u32,
    home: NodeId,
    follow_hints: bool,
    client: Box<dyn Client>,
    observed: Observed,
    /// That in the response to the last operation that did not succeed.
    leader_hint: Option<String>,
}

impl Session {
    pub(crate) fn open(load: Arc<Load>, process: u32, home: NodeId, follow_hints: bool) -> Self {
        let client = (load.connect)(&home, follow_hints);
        let stride = load.process_stride;
        Self {
            load,
            process,
            stride,
            home,
            follow_hints,
            client,
            observed: Observed::default(),
            leader_hint: None,
        }
    }

    /// Leaves every second one of its process numbers to another session.
    pub(crate) fn alternating(self) -> Self {
        Self { stride: 2 * self.stride, ..self }
    }

    /// See [`Client::has_nothing_for`].
    fn is_needless(&mut self, invocation: &Invocation) -> bool {
        matches!(invocation, Invocation::Request(request) if self.client.has_nothing_for(request))
    }

    /// Performs one operation. After an unknown outcome the process is replaced.
    async fn perform(&mut self, invocation: Invocation, intended: Nanos, is_final: bool) -> Completion {
        let invocation = invocation.for_target(&self.load.offers);
        let clock = self.load.recorder.clock;
        let recorded = |time, intended, event| Event {
            time,
            process: Process(self.process),
            node: Some(self.home.clone()),
            intended,
            is_final,
            ..event
        };
        let invoked = recorded(clock.now(), Some(intended), invocation.invoked());
        self.load.recorder.client(invoked).await;
        let writes = !invocation.is_read();
        let open = self.load.operations.begin(Process(self.process), &self.home, writes);
        let completion = invocation.perform(&mut *self.client).await;
        open.end(completion.is_ok());
        let completed = recorded(clock.now(), None, invocation.completed(&completion));
        self.load.recorder.client(completed).await;
        self.observed.learn(&invocation, &completion);
        match completion {
            Completion::Ok(_) => return completion,
            Completion::Fail(_) => {}
            Completion::Info(_) => self.process += self.stride,
        }
        self.leader_hint = self.client.leader_hint();

        // The old connection may be in any state.
        self.client = (self.load.connect)(&self.home, self.follow_hints);
        completion
    }

    /// Performs an operation as a worker does. Returns whether it writes, and its result; `None` if it is skipped.
    pub(crate) async fn perform_once(&mut self, template: &Template) -> Option<(bool, Completion)> {
        let invocation = self.observed.resolve(template).filter(|_| self.load.is_wanted(template))?;
        if self.is_needless(&invocation) {
            return None;
        }

        let writes = !invocation.is_read() && !is_local(&invocation);
        Some((writes, self.perform(invocation, self.load.recorder.clock.now(), false).await))
    }

    /// Performs operations in order, each until it succeeds, its attempts or its time are used up, or the caller
    /// `gives_up` at an error. Returns whether all succeeded; the rest is skipped after one that did not.
    pub(crate) async fn one_by_one(
        &mut self,
        templates: &[Template],
        stop: &Stop,
        is_final: bool,
        gives_up: impl Fn(&str) -> bool,
    ) -> bool {
        let load = self.load.clone();
        for template in templates.iter().filter(|template| load.is_wanted(template)) {
            if self.until_answered(template, stop, is_final, &gives_up).await.is_none() {
                return false;
            }
        }
        true
    }

    /// The same for one operation. Returns its result, or the last part of it; null if it was not performed.
    pub(crate) async fn until_answered(
        &mut self,
        template: &Template,
        stop: &Stop,
        is_final: bool,
        gives_up: &impl Fn(&str) -> bool,
    ) -> Option<serde_json::Value> {
        let elections = self.load.election_timeout * PATIENT_TIMEOUTS;
        let pause = PATIENT_PAUSE.max(elections / PATIENT_ATTEMPTS);

        let mut patience = Patience::new(PATIENT_LIMIT.max(elections));
        let mut attempts = 0;
        let mut parts = 0;
        while parts < MOST_PARTS && !stop.has(Reason::Broken) {
            let Some(invocation) = self.observed.resolve(template) else { break };
            match self.perform(invocation, self.load.recorder.clock.now(), is_final).await {
                Completion::Ok(result) if !self.observed.may_have_more() => return Some(result),
                Completion::Ok(_) => parts += 1,
                // The node has answered, and the judge reports what.
                Completion::Fail(why) if wrong_bytes(&why).is_some() => return Some(why.into()),
                Completion::Fail(why) | Completion::Info(why) => {
                    attempts += 1;
                    if attempts == PATIENT_ATTEMPTS || patience.is_over() || gives_up(&why) {
                        return None;
                    }
                    tokio::time::sleep(pause).await;
                }
            }
        }
        Some(serde_json::Value::Null)
    }

    /// Performs each of these final operations until it has returned everything, or is not answered. After the deadline the first one
    /// without an answer is the last.
    pub(crate) async fn complete_each(&mut self, templates: &[Template], deadline: Instant, stop: &Stop) {
        let load = self.load.clone();
        for template in templates.iter().filter(|template| load.is_wanted(template)) {
            for _ in 0..MOST_PARTS {
                let Some(invocation) = self.observed.resolve(template) else { break };
                if stop.has(Reason::Broken) {
                    return;
                }
                let is_answered = self.perform(invocation, load.recorder.clock.now(), true).await.is_ok();
                if !is_answered && Instant::now() > deadline {
                    return;
                }
                if !is_answered || !self.observed.may_have_more() {
                    break;
                }
            }
        }
    }

    /// Goes to the node for the next operation after a completion. Returns the pause, if the node has not served.
    pub(crate) fn choose_node(
        &mut self,
        completion: &Completion,
        home: &mut Home,
        now: Nanos,
    ) -> Option<Duration> {
        let is_declined = matches!(completion, Completion::Fail(why) if Declined::parse(why).is_some());
        if completion.is_ok() || is_declined {
            if home.served(now) {
                self.go_to(home.node().clone());
            }
            return None;
        }

        let hinted = self.leader_hint.take().and_then(|hint| self.load.node_names.find(&hint));
        let (pause, leaves) = match hinted {
            Some(node) => home.redirected(&node, now),
            None => home.refused(now),
        };
        if leaves {
            self.go_to(home.node().clone());
        }
        Some(pause)
    }

    pub(crate) fn process(&self) -> u32 {
        self.process
    }

    pub(crate) fn node(&self) -> &NodeId {
        &self.home
    }

    /// Continues with another node, as a new process.
    pub(crate) fn go_to(&mut self, node: NodeId) {
        self.process += self.stride;
        self.home = node;
        self.client = (self.load.connect)(&self.home, self.follow_hints);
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
        results.push(joined.context(panicked)??);
    }
    Ok(results)
}

/// The runtime of clients, links and nemesis, for a load of `rate` operations per second; 0 is unlimited.
///
/// Two threads keep waking each other, so only a heavy load gets a second one. If one program serves all clients, its answers wake
/// many tasks at once, and sharing them out between threads takes longer than they do.
pub(crate) fn runtime(has_concurrent_program: bool, rate: f64) -> anyhow::Result<tokio::runtime::Runtime> {
    /// In operations per second.
    const ONE_THREAD_RATE: f64 = 1000.0;

    let is_heavy = rate == 0.0 || rate > ONE_THREAD_RATE;
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(if is_heavy && !has_concurrent_program { 2 } else { 1 }).enable_all();
    builder.build().context("cannot start the runtime")
}

/// A timer with microsecond resolution. Timers of the runtime have millisecond resolution, and their delay would count as latency of
/// the system.
struct Alarm(AsyncFd<OwnedFd>);

impl Alarm {
    /// Creates a timer in the present runtime.
    #[allow(
        deprecated,
        reason = "the replacement is unsafe, with a condition that an `OwnedFd` always meets"
    )]
    fn new() -> io::Result<Self> {
        let timer =
            timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        Ok(Self(AsyncFd::with_interest(timer, Interest::READABLE)?))
    }

    /// Waits until a point in time. Cancel-safe.
    async fn wait_until(&mut self, moment: Instant) -> io::Result<()> {
        let left = moment.saturating_duration_since(Instant::now());
        // Zero would disarm the timer.
        let it_value = Timespec::try_from(left.max(Duration::from_nanos(1))).map_err(io::Error::other)?;
        let once = Itimerspec { it_interval: Timespec::default(), it_value };
        timerfd_settime(self.0.get_ref(), TimerfdTimerFlags::empty(), &once)?;

        // Readiness is edge-triggered, so the timer need not be read. It may be left over from a cancelled wait.
        loop {
            self.0.readable().await?.clear_ready();
            if Instant::now() >= moment {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timer_never_expires_early_and_can_be_reused() {
        let mut alarm = Alarm::new().unwrap();
        for micros in [0, 1, 300, 2000] {
            let moment = Instant::now() + Duration::from_micros(micros);
            // The first wait is cancelled.
            tokio::select! {
                biased;
                _ = alarm.wait_until(moment + Duration::from_secs(3600)) => panic!("an hour is over"),
                () = std::future::ready(()) => {}
            }
            alarm.wait_until(moment).await.unwrap();
            assert!(Instant::now() >= moment);
        }
    }
}
