//! Whether the system serves. The time to recover is given once for each heal, however often the question is cut off.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Nanos, NodeId};
use targets::NODE_LIMIT;

use super::{Examination, ExaminedSystem, LastHeal, Moment, Observation};

pub(super) const NOT_RECOVERED: &str = "not-recovered";

/// A time in which the system has not been seen to serve.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outage {
    heal: LastHeal,
    since: Nanos,
    /// The length of all stalls before it.
    stalled: Duration,
    is_recorded: bool,
}

impl<S: ExaminedSystem> Examination<'_, S> {
    /// Waits until the system serves, and returns how long that took. Records it if it does not.
    pub(in crate::run) async fn serves(&self) -> Option<Duration> {
        let began = self.system.now();
        let mut result = self.ask_service().await;
        if result.is_err() && self.excuse_outage().await {
            self.earlier.lock().outage = None;
            result = self.ask_service().await;
        }

        let Err((outage, observation)) = result else {
            let mut earlier = self.earlier.lock();
            earlier.outage = None;
            earlier.stalled = self.system.stalled();
            return Some((self.system.now() - began).into());
        };

        if !outage.is_recorded {
            self.system.record(observation).await;
            self.earlier.lock().outage = Some(Outage { is_recorded: true, ..outage });
            self.found.lock().has_violation = true;
        }
        None
    }

    /// The outage that an earlier question has left open, or else a new one.
    fn outage(&self) -> Outage {
        let heal = self.system.last_heal();
        let last_write = self.system.last_write().unwrap_or_default();
        let mut earlier = self.earlier.lock();

        // It is unknown when the stalls were, so all since the last service count as part of an outage that began earlier.
        let (since, stalled) = match self.moment {
            Moment::Unserved => (heal.time.max(last_write), earlier.stalled),
            _ => (self.system.now(), self.system.stalled()),
        };
        let open = earlier.outage.filter(|open| open.heal == heal && last_write <= open.since);
        *earlier.outage.insert(open.unwrap_or(Outage { heal, since, stalled, is_recorded: false }))
    }

    async fn ask_service(&self) -> Result<(), (Outage, Observation)> {
        let outage = self.outage();
        let limit = outage.heal.time_to_recover(outage.since, self.times.recovery);
        let passed = Duration::from(self.system.now().saturating_sub(outage.since));
        let used = passed.saturating_sub(self.system.stalled() - outage.stalled);

        let asked = async {
            self.containers_pass(used).await?;
            self.requests_succeed(limit, used).await?;
            self.system.workload_serves(outage.since, limit.saturating_sub(used)).await
        };
        asked.await.map_err(|detail| (outage, Observation::NotServed { limit, detail }))
    }

    async fn containers_pass(&self, used: Duration) -> Result<(), String> {
        let limit = self.times.start.max(self.times.recovery);
        let mut wait = self.wait(limit, "the health checks of the containers".to_owned()).after(used);

        while let Some(failure) = self.system.failing_container() {
            wait.again().await.map_err(|_| failure)?;
        }
        Ok(())
    }

    /// The read comes first, because a leader must also serve reads if nothing is written.
    async fn requests_succeed(&self, limit: Duration, used: Duration) -> Result<(), String> {
        let roles = self.system.roles();
        let nodes =
            Vec::from_iter(roles.iter().filter(|role| role.serves_clients).flat_map(|role| &role.nodes));
        let mut wait = self.wait(limit, "the system to serve".to_owned()).with_short_pauses().after(used);

        // The write goes first to the node that served the read: each silent node uses up a part of the limit.
        let mut at = 0;
        for (position, function) in self.system.requests().iter().enumerate() {
            let mut errors = BTreeMap::new();
            while let Err(error) = self.system.request(position, nodes[at]).await {
                errors.insert(at, error);
                at = (at + 1) % nodes.len();

                if wait.again().await.is_err() && errors.len() >= nodes.len().min(NODE_LIMIT) {
                    let errors = Vec::from_iter(errors.into_values().take(NODE_LIMIT)).join("; ");
                    return Err(format!("In the last attempts, `{function}` failed through {errors}."));
                }
            }
        }
        Ok(())
    }

    /// Restarts the nodes whose errors are excused. Returns whether there were any.
    async fn excuse_outage(&self) -> bool {
        let nodes: Vec<NodeId> = self.system.roles().into_iter().flat_map(|role| role.nodes).collect();
        for node in &nodes {
            self.excuse(node, NOT_RECOVERED).await;
        }
        self.restart_excused().await
    }
}
