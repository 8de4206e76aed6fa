//! One client of a load: it performs and records operations, and continues as a new process where the history needs that.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use history::{Declined, Event, Nanos, NodeId, Process};
use machine::wait::Deadline;
use targets::access::Connections;
use workloads::outcome::wrong_bytes;
use workloads::template::Observed;
use workloads::{Client, Completion, Invocation, Request, Template};

use super::home::Home;
use super::late_answers::{self, LateAnswers};
use super::stop::{Reason, Stop};
use super::{Load, is_local};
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
/// How long a client that is refused again and again keeps its connections. Behind a load balancer a new one may reach another server.
const REFUSED_CONNECTIONS: Nanos = Nanos::from_millis(1000);

/// A worker's present process and its connection.
pub(crate) struct Session {
    load: Arc<Load>,
    process: u32,
    /// The distance to its next process number.
    stride: u32,
    home: NodeId,
    /// The node that has got the last operation that has ended in time.
    pub(super) asked: NodeId,
    follow_hints: bool,
    /// `None` until the next operation needs it.
    client: Option<Box<dyn Client>>,
    /// Those that are idle pass to its next client, and when they were last given up.
    kept: Connections,
    renewed: Nanos,
    /// Whether some of its clients wait for [late answers](late_answers), and whether the present one does.
    listens: bool,
    waits_longer: bool,
    connections: u64,
    pub(super) observed: Observed,
    /// That in the response to the last operation that did not succeed.
    leader_hint: Option<String>,
}

impl Session {
    pub(crate) fn open(load: Arc<Load>, process: u32, home: NodeId, follow_hints: bool) -> Self {
        let stride = load.process_stride;
        Self {
            load,
            process,
            stride,
            asked: home.clone(),
            home,
            follow_hints,
            client: None,
            kept: Connections::default(),
            renewed: Nanos::default(),
            listens: false,
            waits_longer: false,
            connections: 0,
            observed: Observed::default(),
            leader_hint: None,
        }
    }

    /// Leaves every second one of its process numbers to another session.
    pub(crate) fn alternating(self) -> Self {
        Self { stride: 2 * self.stride, ..self }
    }

    /// Lets some of its processes wait for late answers, if the load has that.
    pub(super) fn listening(self, listens: bool) -> Self {
        Self { listens, ..self }
    }

    /// See [`Client::has_nothing_for`].
    pub(super) async fn is_needless(&mut self, invocation: &Invocation) -> bool {
        let Invocation::Request(request @ Request::TakeChanges { .. }) = invocation else { return false };
        let mut client = self.client.take().unwrap_or_else(|| self.connect());
        let has_nothing = client.has_nothing_for(request).await;
        self.client = Some(client);
        has_nothing
    }

    /// Whether its present client gets a result for a read, which is not recorded.
    pub(super) async fn serves(&mut self, read: &Request) -> bool {
        let Some(client) = &mut self.client else { return false };
        client.invoke(read).await.is_ok()
    }

    /// Performs one operation, and releases the lock that it has acquired. Returns the completion of the operation itself.
    pub(super) async fn perform(
        &mut self,
        invocation: Invocation,
        intended: Nanos,
        is_final: bool,
    ) -> Completion {
        let invocation = invocation.for_target(&self.load.offers);
        let completion = self.perform_one(&invocation, intended, is_final).await;

        if let Some((hold, release)) = invocation.release(&completion) {
            let clock = self.load.recorder.clock;
            tokio::time::sleep(hold.min(self.load.end.saturating_sub(clock.now()).into())).await;
            self.perform_one(&release, clock.now(), is_final).await;
        }
        completion
    }

    /// After an unknown outcome the process is replaced.
    async fn perform_one(&mut self, invocation: &Invocation, intended: Nanos, is_final: bool) -> Completion {
        let load = self.load.clone();
        let process = Process(self.process);
        load.last_process.fetch_max(self.process, Ordering::Relaxed);
        let recorded = move |time, intended, node, event| Event {
            time,
            process,
            node: Some(node),
            intended,
            is_final,
            ..event
        };

        let clock = load.recorder.clock;
        let began = clock.now();
        load.recorder.client(recorded(began, Some(intended), self.home.clone(), invocation.invoked())).await;
        let open = load.operations.begin(process, &self.home, !invocation.is_read());
        let _open_key = load.open_keys.begin(process, invocation);

        let mut client = self.client.take().unwrap_or_else(|| self.connect());
        let answer = match load.late_answers.as_ref().filter(|_| self.waits_longer) {
            Some(late_answers) => late_answers.perform(invocation, client).await,
            None => Ok((invocation.perform(&mut *client).await, client)),
        };

        let is_listening = answer.is_err();
        let completion = match answer {
            Ok((completion, client)) => {
                open.end(completion.is_ok());
                let completed = invocation.completed(&completion);
                self.asked = load.asked(&self.home, client.responder());
                load.recorder.client(recorded(clock.now(), None, self.asked.clone(), completed)).await;
                self.leader_hint = client.leader_hint().filter(|_| !completion.is_ok());

                if completion.is_ok() && !invocation.is_read() {
                    load.recorder.responses.lock().add(
                        invocation.function(),
                        process,
                        began,
                        client.response(),
                    );
                }

                // After an error the client may be in any state.
                self.client = completion.is_ok().then_some(client);
                completion
            }
            Err(listener) => {
                let (load, home, late) = (load.clone(), self.home.clone(), invocation.clone());
                tokio::spawn(listener.listen(async move |completion, responder| {
                    let asked = load.asked(&home, responder);
                    load.recorder
                        .client(recorded(clock.now(), None, asked, late.completed(&completion)))
                        .await;
                }));

                self.leader_hint = None;
                late_answers::timed_out(invocation)
            }
        };

        if !completion.is_ok() {
            machine::shortage::measure_descriptors();
            if matches!(completion, Completion::Info(_)) || began >= self.renewed + REFUSED_CONNECTIONS {
                self.renew(began);
            }
        }

        self.observed.learn(invocation, &completion);
        load.observe(&self.home, began, invocation, &completion);
        load.note_service(&self.home, began, invocation, &completion, is_final);
        if is_listening || matches!(completion, Completion::Info(_)) {
            self.process += self.stride;
        }
        completion
    }

    fn connect(&mut self) -> Box<dyn Client> {
        self.connections += 1;
        let is_chosen =
            self.listens && LateAnswers::is_chosen(self.load.seed, self.process, self.connections);
        let late_answers = self.load.late_answers.as_ref().filter(|_| is_chosen);

        self.waits_longer = late_answers.is_some();
        late_answers.map_or(&self.load.connect, |late| &late.connect)(
            &self.home,
            self.follow_hints,
            &self.kept,
        )
    }

    fn renew(&mut self, now: Nanos) {
        self.kept = Connections::default();
        self.renewed = now;
    }

    /// Performs an operation as a worker does. Returns whether it writes, and its result; `None` if it is skipped.
    pub(crate) async fn perform_once(&mut self, template: &Template) -> Option<(bool, Completion)> {
        let invocation = self.invocation_of(template)?;
        if self.is_needless(&invocation).await {
            return None;
        }

        let writes = !invocation.is_read() && !is_local(&invocation);
        Some((writes, self.perform(invocation, self.load.recorder.clock.now(), false).await))
    }

    /// What [`Self::perform_once`] would send now.
    pub(crate) fn invocation_of(&self, template: &Template) -> Option<Invocation> {
        let invocation = self.observed.resolve(template).filter(|_| self.load.is_wanted(template))?;
        Some(invocation.for_target(&self.load.offers))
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
    pub(crate) async fn complete_each(&mut self, templates: &[Template], deadline: Deadline, stop: &Stop) {
        let load = self.load.clone();
        for template in templates.iter().filter(|template| load.is_wanted(template)) {
            for _ in 0..MOST_PARTS {
                let Some(invocation) = self.observed.resolve(template) else { break };
                if stop.has(Reason::Broken) {
                    return;
                }
                let is_answered = self.perform(invocation, load.recorder.clock.now(), true).await.is_ok();
                if !is_answered && deadline.is_over() {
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
        self.client = None;
        self.renew(self.load.recorder.clock.now());
    }
}
