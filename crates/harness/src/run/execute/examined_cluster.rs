//! The cluster of a run, as an [examination](crate::run::examination) asks it and records its answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use history::{Caveat, Nanos, NodeId, Role, RunEvent};
use internal::cluster::{Reply, RequestError};
use judge::requirement::Step;
use machine::FaultPeriod;
use machine::procfs::Identity;
use parking_lot::Mutex;
use targets::Replica;
use tokio::sync::oneshot;
use workloads::outcome::is_silence;
use workloads::template::Observed;
use workloads::{Completion, Invocation, Request};

use super::Run;
use crate::cluster::node_client::NodeClient;
use crate::cluster::{PROMPT_ERROR, RunCluster};
use crate::load::Load;
use crate::load::probes::{Attempt, Probe, Prober, Sample};
use crate::recorder::stall::StallDetector;
use crate::run::examination::{ExaminedRole, ExaminedSystem, LastHeal, NoResponse, Observation, Report};
use crate::store::Record;

/// A busy machine can delay a command, so the quickest of these attempts counts.
const HEALTH_ATTEMPTS: usize = 3;

/// A request got no response.
struct Silence;

/// Where the run is.
#[derive(Clone, Copy)]
pub(super) enum Stage<'a> {
    /// The workers have not ended, so they show whether a user's functions are served.
    Load,
    /// The examination sends these functions itself. The number is that of the templates that are used up.
    BeforeRestart(&'a AtomicU64),
    End(&'a AtomicU64),
    AfterFinalReads(&'a AtomicU64),
}

pub(super) struct ExaminedCluster<'a> {
    run: &'a Run<'a>,
    cluster: &'a RunCluster,
    load: &'a Arc<Load>,
    stalls: &'a StallDetector,
    stage: Stage<'a>,
    /// `None` during the load.
    prober: Option<Prober<'a>>,
    /// The functions that decide whether the system serves, if these are not a read and a write.
    asked: Mutex<Option<Vec<String>>>,
    /// For the nodes that were silent: a new client, past the links.
    direct_clients: Mutex<BTreeMap<NodeId, NodeClient>>,
}

impl<'a> ExaminedCluster<'a> {
    pub(super) fn new(
        run: &'a Run<'a>,
        load: &'a Arc<Load>,
        stalls: &'a StallDetector,
        stage: Stage<'a>,
    ) -> Self {
        let asked = Mutex::new(run.cluster.asked());
        let prober = match stage {
            Stage::Load => None,
            Stage::BeforeRestart(used) | Stage::End(used) => Some(Prober::new(load, used, false)),
            Stage::AfterFinalReads(used) => Some(Prober::new(load, used, true)),
        };
        Self {
            run,
            cluster: &run.cluster,
            load,
            stalls,
            stage,
            prober,
            asked,
            direct_clients: Mutex::default(),
        }
    }

    /// Records whether the system serves, after what it was asked.
    pub(super) async fn record_service(&self, event: RunEvent) {
        let asked = self.asked.lock().clone();
        if let Some(functions) = asked {
            self.run.recorder.run_event(RunEvent::Asked { time: event.time(), functions }).await;
        }
        self.run.machine.observe(&event);
        self.run.recorder.run_event(event).await;
    }

    /// Also stores it at once, for the checks during the load and for a run that is killed. The end of the run reports it if
    /// its record cannot be written.
    fn caveat(&self, caveat: Caveat) {
        self.run.sink.caveat(caveat.clone());
        let _stored_again = Record::update(self.run.paths, |record| record.add_caveats([caveat]));
    }

    fn role(&self, role: &ExaminedRole) -> &Role {
        self.cluster.role_of(&role.nodes[0])
    }

    fn repeats_functions(&self) -> bool {
        self.run.plan.own_workload().is_some() && !self.run.plan.nemesis.is_empty()
    }

    /// The read that shows whether a node responds. `None` if no silence could be judged.
    fn read(&self) -> Option<Request> {
        let cluster = self.cluster;
        let is_started = cluster.serving.iter().all(|node| !cluster.processes.is_external(node));
        if cluster.serving.len() < 2 || !is_started || cluster.links.are_routed() {
            return None;
        }

        cluster.own_read().cloned().or_else(|| {
            let templates = self.load.workload.final_templates(1);
            templates.iter().find_map(|template| match Observed::default().resolve(template)? {
                Invocation::Request(request) if request.is_read() => Some(request),
                _ => None,
            })
        })
    }

    /// When a node last took part in a success. All writes pass through the only node of a role that the clients depend on.
    fn last_work_of(&self, node: &NodeId) -> Option<Nanos> {
        let role = self.cluster.role_of(node);
        let is_always_used =
            role.nodes.len() == 1 && (role.serves_clients || self.cluster.roles.is_needed(role));
        match &self.run.commands {
            Some(commands) => commands.last_pass().filter(|_| is_always_used),
            None if is_always_used => self.load.answers.last_write(),
            None => self.load.answers.last_write_through(node),
        }
    }

    /// Whether a node has sent another role an answer since this moment.
    fn has_answered_other_roles(&self, node: &NodeId, since: Instant) -> bool {
        let own = &self.cluster.role_of(node).nodes;
        self.cluster.links.services().into_iter().any(|(link, service)| {
            let is_from_other_role = link.source.node().is_some_and(|source| !own.contains(source));
            is_from_other_role && link.destination.node() == Some(node) && service.answer > Some(since)
        })
    }

    /// The error of a node's health check, if it was a response. Its text does not show that, so its duration has to.
    async fn health_error(&self, node: &NodeId) -> Option<String> {
        let prompt = PROMPT_ERROR.min(self.cluster.target.request_timeout());
        for _ in 0..HEALTH_ATTEMPTS {
            let began = Instant::now();
            let Err(RequestError::Refused(error)) = self.health(node).await? else { return None };
            if began.elapsed() < prompt {
                return Some(error);
            }
        }
        None
    }

    /// The error of a write through a node, if it was one that the system did not give before the faults.
    async fn refusal(&self, node: &NodeId) -> Result<Option<String>, Silence> {
        let began = Instant::now();
        let Err(failure) = self.cluster.write_through(node).await else { return Ok(None) };
        if failure.is_silence || began.elapsed() >= self.cluster.target.request_timeout() {
            return Err(Silence);
        }

        let error = failure.first_line();
        let is_usual = self.load.answers.is_usual(error.strip_prefix(&format!("{node}: ")).unwrap_or(&error));
        Ok((!is_usual).then_some(error))
    }

    async fn record_outage(&self, limit: Duration, mut detail: String) {
        let time = self.now();
        let moment = judge::run_health::show(time);
        match self.stage {
            Stage::Load => detail += &format!(" That was at {moment}, during the load."),
            Stage::BeforeRestart(_) => detail += &format!(" That was at {moment}, before the last restart."),
            Stage::End(_) | Stage::AfterFinalReads(_) => {}
        }

        self.cluster.exhausted_quota(time, &detail).into_iter().for_each(|full| self.caveat(full));
        self.caveat(Caveat::NotRecovered { detail });
        self.record_service(RunEvent::NotRecovered { time, limit: limit.into() }).await;
    }
}

impl ExaminedSystem for ExaminedCluster<'_> {
    fn now(&self) -> Nanos {
        self.run.sink.now()
    }

    fn stalled(&self) -> Duration {
        self.stalls.length()
    }

    fn lost_since(&self, moment: Nanos) -> Duration {
        machine::starvation::lost_since(self.run.sink.instant(moment))
    }

    fn last_heal(&self) -> LastHeal {
        let activity = self.run.sink.activity();
        match activity.period() {
            FaultPeriod::BeforeFaults => LastHeal::default(),
            FaultPeriod::Active { since } | FaultPeriod::Healed { since } => {
                LastHeal { time: since, backoff_end: activity.recovery_start() }
            }
        }
    }

    fn last_write(&self) -> Option<Nanos> {
        self.load.answers.last_write()
    }

    fn roles(&self) -> Vec<ExaminedRole> {
        let examined = |role: &Role| ExaminedRole {
            nodes: role.nodes.clone(),
            serves_clients: role.serves_clients,
            quorum: role.quorum(role.nodes.iter().filter(|node| self.cluster.processes.votes(node)).count()),
            reports: self.cluster.reports_of(role),
            confirms_index: self.cluster.confirms_index(role),
        };
        let roles = self.cluster.roles.clone().with_shards(&self.cluster.roles_with_shards());
        roles.all().iter().filter(|role| !role.nodes.is_empty()).map(examined).collect()
    }

    fn is_member(&self, node: &NodeId) -> bool {
        self.cluster.processes.is_active(node) && self.cluster.processes.votes(node)
    }

    fn process(&self, node: &NodeId) -> Option<Identity> {
        self.cluster.processes.identity(node)
    }

    fn was_exposed(&self, node: &NodeId) -> bool {
        self.cluster.processes.outlived_exposure(node).is_some()
    }

    fn may_have_exited(&self, node: &NodeId) -> bool {
        let Some(grace) = self.cluster.processes.outlived_exposure(node) else { return false };
        let [healed, grace_end] = [grace.start, grace.end].map(|time| self.run.sink.time_of(time));

        // A node that has worked again has got over that fault, once its grace period has ended or another fault has come.
        let has_later_fault = self.run.sink.activity().last_disturbance() > healed;
        let has_recovered = |work| work > grace_end || work > healed && has_later_fault;
        !self.last_work_of(node).is_some_and(has_recovered)
    }

    fn was_added_again(&self, node: &NodeId) -> Option<bool> {
        self.cluster.changed_members.lock().get(node).copied()
    }

    fn failing_container(&self) -> Option<String> {
        self.cluster.failing_container()
    }

    fn requests(&self) -> Vec<String> {
        // The harness could not tell whether a function of the user refuses its request rightly.
        if self.repeats_functions() && self.cluster.probes_with_own_functions() {
            return Vec::new();
        }
        self.cluster.own_requests().iter().map(|request| request.function().to_owned()).collect()
    }

    async fn request(&self, position: usize, node: &NodeId) -> Result<(), String> {
        let request = &self.cluster.own_requests()[position];
        self.cluster.attempt(node, request).await.map_err(|failure| failure.line_of_asked_node())
    }

    fn awaits_load(&self, since: Nanos) -> bool {
        self.repeats_functions() && self.prober.is_none() && !self.load.answers.has_answer(since)
    }

    fn failure_of_load(&self, since: Nanos) -> Option<(String, String)> {
        self.load.answers.failure(since)
    }

    fn own_functions(&self) -> bool {
        self.repeats_functions() && self.prober.is_some()
    }

    fn client_nodes(&self) -> Vec<NodeId> {
        self.load.client_nodes.clone()
    }

    fn probes(&self, sample: Sample) -> Vec<Probe> {
        self.prober.as_ref().map(|prober| prober.probes(sample)).unwrap_or_default()
    }

    fn probes_at_once(&self) -> usize {
        self.prober.as_ref().map_or(1, Prober::concurrency)
    }

    async fn attempt(&self, probe: &Probe, node: &NodeId) -> Attempt {
        let prober = self.prober.as_ref().expect("invariant: probes come from a prober");
        Box::pin(prober.attempt(probe, node)).await
    }

    async fn error_of(&self, node: &NodeId) -> Option<String> {
        // A node that leaves its clients waiting hangs, also if its health check says so.
        let serves_clients = self.cluster.serving.contains(node);
        if serves_clients && self.cluster.leaves_read_waiting(node).await {
            return None;
        }
        let refusal = if serves_clients { self.refusal(node).await.ok()? } else { None };

        let error = self.health_error(node).await.or(refusal);
        if error.is_some() || serves_clients {
            return error;
        }

        // Another role gets requests only from the nodes that serve. These also answer with an error if it is silent.
        for serving in &self.cluster.serving {
            let asked = Instant::now();
            let error = self.refusal(serving).await.ok().flatten();
            if error.is_some() && self.has_answered_other_roles(node, asked) {
                return error;
            }
        }
        None
    }

    async fn response(&self, node: &NodeId) -> Option<Result<(), NoResponse>> {
        let request = self.read()?;
        let known = self.direct_clients.lock().remove(node);

        let mut client = match known {
            Some(client) => client,
            None => {
                let began = Instant::now();
                let completion = self.load.client(node, false).invoke(&request).await;
                if silence(completion, began.elapsed() >= self.cluster.target.request_timeout()).is_none() {
                    return Some(Ok(()));
                }
                Box::pin(self.cluster.unlinked(&self.cluster.target, node)).await.ok()?
            }
        };

        let exchange = client.invoke(&request).await;
        let error = silence(exchange.completion, exchange.took >= client.timeout());
        self.direct_clients.lock().insert(node.clone(), client);
        Some(match error {
            None => Ok(()),
            Some(error) if error == targets::program::STILL_STARTING => Err(NoResponse::NotAsked),
            Some(error) => Err(NoResponse::Silence(error)),
        })
    }

    async fn health(&self, node: &NodeId) -> Option<Reply<()>> {
        if self.cluster.processes.is_external(node) {
            return None;
        }
        self.cluster.health_of(node).await
    }

    async fn leader(&self, role: &ExaminedRole) -> Option<NodeId> {
        Some(self.cluster.leadership(self.role(role)).await?.0)
    }

    async fn leading_replica(&self, role: &ExaminedRole) -> Option<(NodeId, Replica)> {
        Box::pin(self.cluster.leading_replica(self.role(role))).await
    }

    async fn look_for_shards(&self, role: &ExaminedRole) {
        Box::pin(self.cluster.look_for_shards(self.role(role))).await;
    }

    async fn replica(&self, node: &NodeId) -> Option<Replica> {
        self.cluster.replica_of(node).await
    }

    async fn digest(&self, node: &NodeId) -> Option<Result<Replica, String>> {
        self.cluster.requested_digest(node).await
    }

    async fn replica_at(&self, node: &NodeId, index: u64) -> Option<Replica> {
        self.cluster.replica_at(node, index).await
    }

    async fn members(&self, node: &NodeId) -> Option<Reply<BTreeSet<NodeId>>> {
        if self.cluster.processes.is_external(node) {
            return None;
        }
        self.cluster.member_list_of(node).await
    }

    /// The fault allowed these exits, so they need no other permission. No node stays down if this is dropped.
    async fn while_down<T>(&self, nodes: &[NodeId], questions: impl Future<Output = T>) -> T {
        let cluster = self.run.cluster.clone();
        let sink = self.run.sink.clone();
        let nodes = nodes.to_vec();
        let (have_ended, ended) = oneshot::channel::<()>();
        let (have_asked, asked) = oneshot::channel::<()>();

        let restart = tokio::spawn(async move {
            let mut locks = Vec::new();
            for node in &nodes {
                locks.push(cluster.processes.lock(node).await);
                let ended = cluster.processes.end(node).await;
                cluster.processes.end_grace(node);

                if let Err(error) = ended {
                    let detail = error.to_string();
                    return sink.record(RunEvent::Infrastructure { time: sink.now(), detail }).await;
                }
            }
            drop(have_ended);

            _ = asked.await;
            drop(locks);
            _ = nemesis::heal_everything(&*cluster, &sink).await;
        });

        _ = ended.await;
        let result = questions.await;
        drop(have_asked);

        if let Err(error) = restart.await {
            self.run.recorder.infrastructure(format!("a restart panicked: {error}")).await;
        }
        result
    }

    async fn record(&self, observation: Observation) {
        match observation {
            Observation::NotServed { limit, detail } => self.record_outage(limit, detail).await,
            Observation::Asked(functions) => *self.asked.lock() = Some(functions),
            Observation::Declined(sentences) => self.run.step_ended(Step::Functions, [sentences]),
            Observation::Caveat(caveat) => {
                if let Caveat::NotServed { time, detail, .. } = &caveat {
                    self.cluster
                        .exhausted_quota(*time, detail)
                        .into_iter()
                        .for_each(|full| self.caveat(full));
                }
                self.caveat(caveat);
            }
            Observation::Replicas(reports) => {
                for Report { time, node, replica: Replica { applied, digest } } in reports {
                    let role = self.cluster.role_of(&node);
                    let event = RunEvent::Replica { time, node, applied, digest };
                    self.run.recorder.run_event(self.cluster.entry_of(role, event)).await;
                }
            }
        }
    }
}

/// The error, if there was no response. Client programs report a timeout in their own words, so only its duration shows it.
fn silence(completion: Completion, is_late: bool) -> Option<String> {
    match completion {
        Completion::Ok(_) => None,
        Completion::Fail(error) | Completion::Info(error) => (is_late || is_silence(&error)).then_some(error),
    }
}
