//! Asks each node for its health and for the digest of its data: before the load, before the last restart, and after it.
//!
//! The restart would cure a node that is only stuck, or that has wrong data only in its memory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use history::{Caveat, NodeId, Role};
use targets::Replica;

use super::Run;
use crate::cluster::replicas::Replicas;
use crate::load::stop::Reason;
use crate::recorder::stall::StallDetector;
use crate::run::phase::CutOff;
use crate::run::unhealthy::{Examination, Healthy};

/// Just after a heal, a difference counts only if it is still there after this time.
const CONFIRMATION: Duration = Duration::from_secs(1);

pub(super) struct Inspection {
    healthy: Healthy,
    /// Those of the nodes before the load, if their descriptions have a request for them.
    first_digests: Vec<(NodeId, String)>,
    /// Whether a difference was recorded before the last restart. Later reports could replace it.
    has_diverged: AtomicBool,
}

impl Inspection {
    pub(super) fn has_diverged(&self) -> bool {
        self.has_diverged.load(Ordering::Relaxed)
    }

    /// Why the digests that a description asks for do not show that the data is equal, if that is so.
    pub(super) fn uncompared(&self, found: &Replicas) -> Option<Caveat> {
        let all = Vec::from_iter(found.reported.iter().filter(|_| found.is_requested));
        let has_partner = |(node, own): &(NodeId, Replica)| {
            all.iter().any(|(other, replica)| other != node && replica.applied == own.applied)
        };
        let alone = all.iter().find(|one| !has_partner(one));
        let alone = alone
            .map(|(node, own)| (node.clone(), format!("no other node was at its index, {}", own.applied)));

        // It may be the text of an error.
        let is_unchanged = |(node, own): &(NodeId, Replica)| {
            self.first_digests.contains(&(node.clone(), own.digest.clone()))
        };
        let constant = all.first().filter(|_| all.iter().all(|one| is_unchanged(one)));
        let constant = constant.map(|(node, own)| {
            (node.clone(), format!("the load did not change its digest, `{}`", own.digest))
        });

        let (node, reason) = found.failures.first().cloned().or(alone).or(constant)?;
        Some(Caveat::Untested { detail: format!("The data of {node} was not compared: {reason}.") })
    }
}

impl Run<'_> {
    pub(super) async fn first_inspection(&self) -> Inspection {
        let cluster = &self.cluster;
        let healthy = Healthy::observe(cluster, self.plan.recovery_limit()).await;
        healthy.caveats().for_each(|caveat| self.sink.caveat(caveat));

        let mut first_digests = Vec::new();
        for node in &cluster.nodes {
            let replica = cluster.requested_digest(node).await.and_then(Result::ok);
            first_digests.extend(replica.map(|replica| (node.clone(), replica.digest)));
        }
        Inspection { healthy, first_digests, has_diverged: AtomicBool::new(false) }
    }

    /// Takes hardly any time if all is well, because the restart is meant to come soon after the last writes.
    pub(super) async fn inspect_before_restart(&self, inspection: &Inspection, stalls: &StallDetector) {
        // A follower may need a write to notice that it is behind. If the system serves none, it gets its restart.
        let cluster = &self.cluster;
        if self.has_doubt(inspection).await && cluster.recovery(self.time_to_recover()).await.is_ok() {
            self.record_unhealthy(inspection, stalls).await;
        }

        let is_requested =
            |role: &&Role| inspection.first_digests.iter().any(|(node, _)| role.nodes.contains(node));
        for role in cluster.roles.all().iter().filter(is_requested) {
            if !cluster.replicas(role, 0).await.differ() {
                continue;
            }

            tokio::time::sleep(CONFIRMATION).await;
            let again = cluster.replicas(role, 0).await;
            if again.differ() {
                self.record_replicas(&again.reported).await;
                inspection.has_diverged.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Records the members that do not become healthy again.
    pub(super) async fn examine_health(
        &self,
        inspection: &Inspection,
        stalls: &StallDetector,
    ) -> Result<(), CutOff> {
        if !self.has_doubt(inspection).await {
            return Ok(());
        }
        self.phases
            .run(
                "Waiting",
                "for every node to be healthy",
                Box::pin(self.record_unhealthy(inspection, stalls)),
            )
            .await
    }

    async fn has_doubt(&self, inspection: &Inspection) -> bool {
        let is_sought = self.plan.sought_kind.as_deref().is_none_or(|kind| kind == "unhealthy");
        is_sought && !self.stop.has(Reason::Broken) && inspection.healthy.has_doubt(&self.cluster).await
    }

    async fn record_unhealthy(&self, inspection: &Inspection, stalls: &StallDetector) {
        let examination = Examination {
            cluster: &self.cluster,
            limit: self.time_to_recover(),
            stalls,
            clock: &self.recorder.clock,
        };
        for caveat in inspection.healthy.examine(examination).await {
            self.sink.caveat(caveat);
        }
    }
}
