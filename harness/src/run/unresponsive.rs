//! Finds members that run but have stopped responding, as after a deadlock.
//!
//! Silence proves little, so everything else is ruled out. The node answered before the load beside another one, so
//! silence is not the habit of a follower. It is asked by a new client, past the links. Only time counts in which
//! another node answers and shakedown does not stall. Any response is enough, also a refusal.

use std::time::{Duration, Instant};

use checker::run_health::PATIENCE;
use futures_util::future::join_all;
use history::{Caveat, NodeId};
use workloads::outcome::is_silence;
use workloads::template::Observed;
use workloads::{Completion, Invocation, Request};

use crate::cluster::RunCluster;
use crate::load::Load;
use crate::recorder::stall::StallDetector;

const PAUSE: Duration = Duration::from_millis(100);

/// The members that are known to respond.
pub(super) struct Responsive {
    request: Request,
    nodes: Vec<NodeId>,
}

impl Responsive {
    /// Asks every node before the load. `None` if no silence could be judged.
    pub(super) async fn observe(load: &Load, cluster: &RunCluster) -> Option<Self> {
        let is_started = cluster.serving.iter().all(|node| !cluster.processes.is_external(node));
        if cluster.serving.len() < 2 || !is_started || cluster.links.are_routed() {
            return None;
        }

        let of_workload = || {
            let templates = load.workload.final_templates(1);
            templates.iter().find_map(|template| match Observed::default().resolve(template)? {
                Invocation::Request(request) if request.is_read() => Some(request),
                _ => None,
            })
        };
        let request = cluster.own_read().cloned().or_else(of_workload)?;
        let nodes = responding(load, cluster, &request, &cluster.serving).await;
        (nodes.len() > 1).then_some(Self { request, nodes })
    }

    /// Asks them again after the load, the silent ones for as long as a start may take.
    pub(super) async fn find_silent(
        &self,
        load: &Load,
        cluster: &RunCluster,
        stalls: &StallDetector,
    ) -> Vec<Caveat> {
        let processes = &cluster.processes;
        let mut silent = self.nodes.clone();
        silent.retain(|node| processes.is_active(node) && processes.votes(node));

        let others = responding(load, cluster, &self.request, &silent).await;
        silent.retain(|node| !others.contains(node) && !others.is_empty());

        let verdicts = silent.iter().map(|node| self.stays_silent(load, cluster, stalls, node, &others));
        join_all(verdicts).await.into_iter().flatten().collect()
    }

    async fn stays_silent(
        &self,
        load: &Load,
        cluster: &RunCluster,
        stalls: &StallDetector,
        node: &NodeId,
        others: &[NodeId],
    ) -> Option<Caveat> {
        let limit = cluster.target.start_timeout().max(PATIENCE.into());
        let process = cluster.processes.identity(node);
        let mut client = cluster.unlinked(&cluster.target, node).await.ok()?;

        let began = Instant::now();
        let mut silence = Duration::ZERO;
        while began.elapsed() < 2 * limit {
            let round = Instant::now();
            let stalled = stalls.length();

            let exchange = client.invoke(&self.request).await;
            let error = silence_of(exchange.completion, exchange.took >= client.timeout())?;
            if cluster.processes.identity(node) != process {
                return None;
            }

            tokio::time::sleep(PAUSE).await;
            let is_client_working = error != targets::program::STILL_STARTING;
            if is_client_working && !responding(load, cluster, &self.request, others).await.is_empty() {
                silence += round.elapsed().saturating_sub(stalls.length() - stalled);
            }
            if silence >= limit {
                let time = load.recorder.clock.now();
                return Some(Caveat::Unresponsive { time, node: node.clone(), limit: limit.into(), error });
            }
        }
        None
    }
}

/// Those of some nodes that respond to one request. It is not recorded.
async fn responding(load: &Load, cluster: &RunCluster, request: &Request, nodes: &[NodeId]) -> Vec<NodeId> {
    let ask = async |node: &NodeId| {
        let began = Instant::now();
        let completion = (load.connect)(node, false).invoke(request).await;
        let is_late = began.elapsed() >= cluster.target.request_timeout();
        silence_of(completion, is_late).is_none().then(|| node.clone())
    };
    join_all(nodes.iter().map(ask)).await.into_iter().flatten().collect()
}

/// The error, if there was no response. Client programs report a timeout in their own words, so only its duration shows it.
fn silence_of(completion: Completion, is_late: bool) -> Option<String> {
    match completion {
        Completion::Ok(_) => None,
        Completion::Fail(error) | Completion::Info(error) => (is_late || is_silence(&error)).then_some(error),
    }
}
