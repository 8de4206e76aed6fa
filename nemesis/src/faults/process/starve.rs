//! Gives nodes only a small share of the time: all their tasks are stopped and continued many times a second.
//!
//! To the node this looks like an overloaded processor: it answers late instead of never. The periods are shorter than
//! the election timeout, so a starved leader often stays leader. Other faults do not touch the processes of a starved
//! node until the heal. Evidence: every task of the process tree was seen in state `T`, and none afterwards. This needs
//! no control group and no privilege; unlike real load it does not compete for memory and caches.

use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;

use crate::Cluster;
use crate::faults::description::{Description, Need, Removes, resolve};
use crate::faults::fault::{Activity, Fault, FaultError, Request, Resolved, Scope, any_left};
use crate::faults::process::pause::{interrupted_work, pause_all, traffic};
use crate::faults::process::restart::{all_stopped, resume};
use crate::faults::selection::Victims;
use crate::terms::lists::list;

pub(crate) const STARVE: Description = Description {
    needs: &[Need::Pausing],
    selectors: &["leader", "leader", "one", "minority", "majority"],
    removes: Removes::Chosen,
    details: "A node is stopped and continued many times a second, as if the CPU were busy. Memory and \
              caches are not affected. Verified by the state of every task.",
    ..Description::new(
        "starve",
        "gives nodes only a small share of the time (SIGSTOP and SIGCONT alternate)",
        resolve::<Starve>,
    )
};

/// The range of the period, stopped and running together, in election timeouts.
const PERIOD_UNITS: (f64, f64) = (0.05, 0.4);
/// The range of the stopped share of a period.
const STOPPED_PART: (f64, f64) = (0.5, 0.9);

struct Starve {
    victims: Victims,
    stopped: Duration,
    running: Duration,
    /// The number of periods in which a node received data while it was stopped.
    missed: usize,
    periods: u64,
}

#[async_trait]
impl Fault for Starve {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let victims = Victims::active(request, cluster).await?;
        let mut rng = request.rng();
        let period = rng.time(cluster.election_timeout(), PERIOD_UNITS);
        let stopped = period.mul_f64(rng.even(STOPPED_PART.0, STOPPED_PART.1));
        let running = period - stopped;
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes)
            .with(format_args!("stopped for {stopped:.0?}, running for {running:.0?}"));
        Ok((scope, Box::new(Self { victims, stopped, running, missed: 0, periods: 0 })))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        any_left(&pause_all(cluster, &self.victims.nodes).await?, &self.victims.nodes)
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        for node in &self.victims.nodes {
            if let Some(count) = all_stopped(cluster.processes(), node).await? {
                evidence.push(format!("{node} ({})", internal::text::count(count.stopped, "task")));
            }
        }
        any_left(&evidence, &self.victims.nodes)?;
        go_on(cluster, &self.victims.nodes).await?;
        Ok(format!("stopped and continued: {}", list(evidence)))
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let nodes = &self.victims.nodes;
        let received = || nodes.iter().map(|node| traffic(cluster, node).received).collect::<Vec<_>>();
        while activity.lasts(self.running).await {
            pause_all(cluster, nodes).await?;
            let before = received();
            tokio::time::sleep(self.stopped).await;
            self.periods += 1;
            self.missed += before.iter().zip(received()).filter(|(before, after)| *before < after).count();
            go_on(cluster, nodes).await?;
        }
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let (missed, periods) = (self.missed, self.periods);
        (missed > 0)
            .then(|| format!("bytes arrived while it was stopped: {missed} times in {periods} periods"))
            .or_else(|| interrupted_work(cluster, &cluster.processes().running(&self.victims.nodes)))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        go_on(cluster, &self.victims.nodes).await.map(list)
    }
}

async fn go_on(cluster: &dyn Cluster, nodes: &[NodeId]) -> Result<Vec<String>, FaultError> {
    let mut resumed = Vec::new();
    for (node, identity) in cluster.processes().running(nodes) {
        resumed.push(resume(cluster.processes(), &node, identity).await?);
    }
    Ok(resumed)
}
