//! Whether the system serves. The time to recover is given once for each heal, however often the question is cut off.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Caveat, NodeId};
use targets::NODE_LIMIT;

use super::wait::{Expired, Mark};
use super::{Examination, ExaminedSystem, LastHeal, Moment, Observation};
use crate::load::probes::Sample;

pub(super) const NOT_RECOVERED: &str = "not-recovered";
const AWAITED: &str = "the system to serve";

/// A time in which the system has not been seen to serve.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outage {
    heal: LastHeal,
    since: Mark,
    is_recorded: bool,
}

/// The end of a wait for the system.
struct Unserved {
    expired: Expired,
    limit: Duration,
    /// Sentences on the last attempts.
    detail: String,
    /// Whether requests have failed, and not only the health check of a container.
    is_outage: bool,
}

impl<S: ExaminedSystem> Examination<'_, S> {
    /// Waits until the system serves, and returns how long that took. Records it if it does not.
    pub(in crate::run) async fn serves(&self) -> Option<Duration> {
        let began = self.system.now();
        let mut outage = self.outage();
        let mut result = self.ask_service(outage).await;

        if let Err(unserved) = &result
            && Box::pin(self.restart_refusing_nodes(outage, unserved)).await
        {
            self.earlier.lock().outage = None;
            outage = self.outage();
            result = self.ask_service(outage).await;
        }

        let Err(Unserved { expired, limit, detail, .. }) = result else {
            let mut earlier = self.earlier.lock();
            earlier.outage = None;
            earlier.stalled = self.system.stalled();
            return Some((self.system.now() - began).into());
        };

        if !outage.is_recorded {
            let is_starved = expired == Expired::Starved;
            self.found.lock().has_violation |= !is_starved;

            let observation = if is_starved {
                Observation::Caveat(self.starved_service())
            } else {
                Observation::NotServed { limit, detail }
            };
            self.system.record(observation).await;
            self.earlier.lock().outage = Some(Outage { is_recorded: true, ..outage });
        }
        None
    }

    pub(super) fn starved_service(&self) -> Caveat {
        Caveat::Starved { time: self.system.now(), awaited: Some(AWAITED.to_owned()) }
    }

    /// The outage that an earlier question has left open, or else a new one.
    fn outage(&self) -> Outage {
        let heal = self.system.last_heal();
        let last_write = self.system.last_write().unwrap_or_default();
        let mut earlier = self.earlier.lock();

        // It is unknown when the stalls were, so all since the last service count as part of an outage that began earlier.
        let since = match self.moment {
            Moment::Unserved => Mark { time: heal.time.max(last_write), stalled: earlier.stalled },
            _ => Mark::now(self.system),
        };
        let open = earlier.outage.filter(|open| open.heal == heal && last_write <= open.since.time);
        *earlier.outage.insert(open.unwrap_or(Outage { heal, since, is_recorded: false }))
    }

    async fn ask_service(&self, Outage { heal, since, .. }: Outage) -> Result<(), Unserved> {
        let limit = heal.time_to_recover(since.time, self.times.recovery);
        let containers = self.containers_pass(self.times.start.max(self.times.recovery), since).await;
        let clients = self.clients_are_served(limit, since).await;

        containers.map_err(|unserved| Unserved { is_outage: clients.is_err(), ..unserved })?;
        clients
    }

    async fn containers_pass(&self, limit: Duration, since: Mark) -> Result<(), Unserved> {
        let mut wait = self.wait(limit, "the health checks of the containers".to_owned()).since(since);

        while let Some(detail) = self.system.failing_container() {
            wait.again().await.map_err(|expired| Unserved { expired, limit, detail, is_outage: false })?;
        }
        Ok(())
    }

    async fn clients_are_served(&self, limit: Duration, since: Mark) -> Result<(), Unserved> {
        let wait = || self.wait(limit, AWAITED.to_owned()).since(since);
        let unserved = |(expired, detail)| Unserved { expired, limit, detail, is_outage: true };

        self.requests_succeed(limit, since).await.map_err(unserved)?;

        // A request of shakedown would take a number that a worker is about to use.
        let mut of_load = wait();
        while self.system.awaits_load(since.time) {
            let Err(expired) = of_load.again().await else { continue };
            let Some((function, error)) = self.system.failure_of_load(since.time) else { break };

            let detail = format!("In the last attempts, `{function}` failed through {error}.");
            self.system.record(Observation::Asked(vec![function])).await;
            return Err(unserved((expired, detail)));
        }
        drop(of_load);

        let Some(probes) = self.system.own_functions().then(|| self.system.probes(Sample::OwnFunctions))
        else {
            return Ok(());
        };
        let probed = Box::pin(self.ask(probes, wait())).await;
        self.system.record(Observation::Asked(probed.asked())).await;
        match probed.expired.zip(probed.first_failure()) {
            Some(failure) => Err(unserved(failure)),
            None => {
                self.record_declined(&probed).await;
                Ok(())
            }
        }
    }

    /// The read comes first, because a leader must also serve reads if nothing is written.
    async fn requests_succeed(&self, limit: Duration, since: Mark) -> Result<(), (Expired, String)> {
        let roles = self.system.roles();
        let nodes =
            Vec::from_iter(roles.iter().filter(|role| role.serves_clients).flat_map(|role| &role.nodes));
        let mut wait = self.wait(limit, AWAITED.to_owned()).with_short_pauses().since(since);

        // The write goes first to the node that served the read: each silent node uses up a part of the limit.
        let mut at = 0;
        for (position, function) in self.system.requests().iter().enumerate() {
            let mut errors = BTreeMap::new();
            while let Err(error) = self.system.request(position, nodes[at]).await {
                errors.insert(at, error);
                at = (at + 1) % nodes.len();

                if let Err(expired) = wait.again().await
                    && errors.len() >= nodes.len().min(NODE_LIMIT)
                {
                    let mut errors = Vec::from_iter(errors.into_values().take(NODE_LIMIT));
                    errors.dedup();
                    let errors = errors.join("; ");
                    return Err((
                        expired,
                        format!("In the last attempts, `{function}` failed through {errors}."),
                    ));
                }
            }
        }
        Ok(())
    }

    /// Restarts the nodes that answer with errors after a fault under which they may exit. Returns whether there were any.
    async fn restart_refusing_nodes(&self, outage: Outage, unserved: &Unserved) -> bool {
        let _uninterrupted = self.restarting.lock().await;
        let time = self.system.now();

        let nodes: Vec<NodeId> = self.system.roles().into_iter().flat_map(|role| role.nodes).collect();
        for node in &nodes {
            self.excuse(node, NOT_RECOVERED).await;
        }
        if self.found.lock().excused.is_empty() || !unserved.is_outage || outage.is_recorded {
            return self.restart_excused().await;
        }
        if unserved.expired == Expired::Starved {
            self.system.record(Observation::Caveat(self.starved_service())).await;
            return self.restart_excused().await;
        }

        let failure = Caveat::NotServed {
            since: outage.since.time,
            time,
            function: None,
            node: None,
            error: String::new(),
            detail: unserved.detail.clone(),
        };
        let others_serve = async {
            let since = Mark::now(self.system);
            self.clients_are_served(self.times.recovery, since).await.map_err(|unserved| unserved.expired)?;

            // A load that sends nothing, or whose functions are declined, has not shown it.
            let is_shown = !self.system.requests().is_empty() || self.system.last_write() > Some(since.time);
            if is_shown { Ok(()) } else { Err(Expired::Stuck) }
        };
        self.restart_after_outage(vec![failure], time, others_serve).await;
        true
    }
}
