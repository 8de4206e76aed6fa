//! What a run asks of the healed cluster: that it serves again, the final reads, and the state of its replicas.

use std::sync::Arc;
use std::time::Duration;

use history::{Caveat, NodeId, RunEvent};
use targets::Replica;
use tokio::time::timeout;
use workloads::Feature;

use super::Run;
use crate::run::convergence::{self, empty_queues};
use crate::run::final_reads::FinalReads;
use crate::run::load::{Halted, Load, Session};
use crate::run::progress::Stop;
use crate::run::stall::StallDetector;

/// The time limit for the first acknowledged write after healing.
const RECOVERY_LIMIT: Duration = Duration::from_secs(15);
/// The time for all final reads, in addition to the limit of the recovery and the duration of the load.
const FINAL_READS_LIMIT: Duration = Duration::from_secs(60);

impl Run<'_> {
    /// Waits until the system serves again after healing, and records whether it does.
    async fn recovery(&self, limit: Duration) -> bool {
        let clock = self.recorder.clock;
        if let Some(functions) = self.cluster.asked() {
            self.recorder.run_event(RunEvent::Asked { time: clock.now(), functions }).await;
        }

        let recovery = self.cluster.recovery(limit).await;
        let event = match &recovery {
            Ok(after) => RunEvent::Recovered { time: clock.now(), after: (*after).into() },
            Err(error) => {
                self.sink.caveat(Caveat::NotRecovered { detail: format!("In the last attempts, {error}.") });
                RunEvent::NotRecovered { time: clock.now(), limit: limit.into() }
            }
        };
        self.machine.observe(&event);
        self.recorder.run_event(event).await;
        recovery.is_ok()
    }

    /// Waits for recovery after healing, and reads everything.
    pub(super) async fn final_phase(
        &self,
        load: &Arc<Load>,
        used: u64,
        refusals: Vec<String>,
        halted: Halted,
    ) -> anyhow::Result<()> {
        let cluster = &self.cluster;
        let nodes = self.plan.node_ids();
        let history = self.paths.history_plain();
        let properties = load.workload.properties();

        // A server that starts slowly also recovers slowly.
        let limit = RECOVERY_LIMIT.max(cluster.target.start_timeout() / 2);
        let has_recovered =
            self.phases.run("Waiting", "for the cluster to serve again", self.recovery(limit)).await?;
        if properties.is_eventual {
            let services = cluster.links.has_used_services();
            let converged = convergence::wait(load, &nodes, &history, services, halted.clone());
            self.phases.run("Waiting", "until every node has everything", converged).await??;
        }

        self.recorder.phase("final-reads").await;
        let templates = Arc::new(load.workload.final_templates(used));
        // A process that has ended would let every attempt fail.
        let running = (0..).zip(nodes).filter(|(_, node)| cluster.processes.is_running(node));
        let sessions =
            running.map(|(i, node)| Session::open(load.clone(), load.workers + i, node, true)).collect();
        let has_late_messages =
            cluster.target.properties().has_late_messages && properties.native == Some(Feature::Logs);
        let reads = async {
            if properties.is_emptied || has_late_messages {
                let limit = if properties.is_emptied { limit } else { convergence::WITHOUT_READS };
                return empty_queues(load, sessions, &history, limit, halted, templates).await;
            }
            FinalReads { templates, refusals, has_recovered, halted }.perform(sessions).await
        };

        // A longer load leaves more to read.
        let deadline = FINAL_READS_LIMIT + limit + self.plan.load_time();
        let ended =
            self.phases.run("Reading", "final reads through every node", timeout(deadline, reads)).await;
        if !matches!(ended, Ok(Ok(_))) || *self.stop.borrow() == Stop::Broken {
            self.sink.caveat(Caveat::FinalReadsInconclusive);
        }
        ended?.unwrap_or_else(|_| {
            let what = format!("The final reads did not end within {} s", deadline.as_secs());
            let detail = format!("{what}. Look for a slow node in the report, or use a lower --rate.");
            self.sink.caveat(Caveat::Untested { detail });
            Ok(())
        })
    }

    /// Records what the nodes have applied. A voting member that is behind gets time to catch up.
    pub(super) async fn compare_replicas(&self, stalls: &StallDetector) {
        let cluster = &self.cluster;
        let leading = cluster.leading_replica().await;
        let wanted = leading.as_ref().map_or(0, |(_, replica)| replica.applied);
        self.record_replicas(leading.as_slice()).await;
        let replicas = cluster.replicas(wanted).await;
        self.record_replicas(&replicas).await;
        self.record_replicas(&cluster.replicas_at_common_index(&replicas).await).await;
        let behind: Vec<_> = replicas.into_iter().filter(|(_, replica)| replica.applied < wanted).collect();
        self.record_replicas(&cluster.stuck(behind, stalls).await).await;
    }

    async fn record_replicas(&self, replicas: &[(NodeId, Replica)]) {
        for (node, Replica { applied, digest }) in replicas.iter().cloned() {
            let time = self.recorder.clock.now();
            self.recorder.run_event(RunEvent::Replica { time, node, applied, digest }).await;
        }
    }
}
