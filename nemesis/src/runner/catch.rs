//! Lets a fault wait for the event of its trigger, and holds the event until the fault is active.
//!
//! The nodes are chosen before the event, because that takes too long afterwards, and chosen again while no event comes,
//! because another node may lead by then. Other faults begin and end meanwhile: they may cause the event.

use std::mem;
use std::time::Duration;

use history::{NodeId, RunEvent, ScheduledFault};
use tokio::time::Instant;

use super::record::{LOAD_IS_OVER, Ready, Record, WAIT_SHARE};
use crate::fault::{Fault, FaultError, LINKS_PREFIX, NODES_PREFIX, POLL_INTERVAL, Scope, Skip, list};
use crate::network::grudges;
use crate::rng::SeededRng;
use crate::schedule::{DESTINATION, SOURCE, chosen};
use crate::trigger::{Caught, Place, Powerless, Trap};
use crate::{Endpoint, Event, Kind, Trigger};

/// How often the nodes are chosen again, in each election timeout.
const CHOICES_PER_TIMEOUT: u32 = 2;

impl Record {
    /// Waits for the event for as long as the fault is planned to last, or most of that time if the event is rare. Skips the
    /// fault if none comes.
    pub(super) async fn catch(&self, trigger: Trigger, scheduled: &ScheduledFault) -> Option<Ready<'_>> {
        let (begin, planned) = (Instant::now(), Duration::from(scheduled.duration));
        let (mut wait, duration) = match trigger.event.is_rare() {
            true => (planned - planned / WAIT_SHARE, planned / WAIT_SHARE),
            false => (planned, planned),
        };
        let trap = Trap::set(trigger, self.index, &*self.runner.cluster);
        let mut searches =
            self.nemesis.kind() == Kind::Power && trigger == Trigger { event: Event::Acked, number: 1 };
        if searches {
            // The search for an unsaved write is short, so it begins when the system acknowledges writes.
            while !trap.has_seen() && !self.runner.is_stopped() && begin.elapsed() < wait {
                self.runner.stopped_before(Instant::now() + POLL_INTERVAL).await;
            }
            wait += self.runner.cluster.election_timeout();
        }
        let mut skip = Skip(LOAD_IS_OVER.to_owned());
        while !self.runner.is_stopped() && begin.elapsed() < wait {
            match self.try_to_catch(&trap, scheduled, begin + wait, mem::take(&mut searches)).await {
                Ok(ready) => {
                    return Some(Ready { trap: Some(trap), until: Instant::now() + duration, ..ready });
                }
                Err(reason) => skip = reason,
            }
        }
        self.skipped(scheduled, &skip).await;
        None
    }

    /// Chooses the nodes, and waits for the event for a while: if it `searches`, for the acknowledgement of an unsaved write.
    async fn try_to_catch(
        &self,
        trap: &Trap,
        scheduled: &ScheduledFault,
        latest: Instant,
        searches: bool,
    ) -> Result<Ready<'_>, Skip> {
        let (cluster, is_power) = (&*self.runner.cluster, self.nemesis.kind() == Kind::Power);
        let is_at_event = [SOURCE, DESTINATION].contains(&scheduled.selector.as_str());
        let aimed = if is_at_event { None } else { Some(self.aim(scheduled).await?) };
        let powerless = match &aimed {
            None if is_power => Powerless::Source,
            Some((nodes, _)) if is_power => Powerless::These(nodes.clone()),
            _ => Powerless::These(Vec::new()),
        };
        if let Some((nodes, _)) = aimed.as_ref().filter(|_| searches) {
            // A leader may count its own copy too early.
            let (leader, mut nodes) =
                (cluster.leader().await, SeededRng::new(scheduled.seed).shuffled(nodes));
            nodes.sort_by_key(|node| Some(node) != leader.as_ref());
            trap.search_unsaved(&nodes);
        }
        trap.aim(powerless, cluster.processes());
        let next = Instant::now() + cluster.election_timeout() / CHOICES_PER_TIMEOUT;
        tokio::select! {
            () = trap.holds() => {}
            _ = self.runner.stopped_before(latest.min(next)) => {}
        }
        let place = trap.lower().ok_or_else(|| Skip("the event did not come in time".to_owned()))?;
        let selector =
            aimed.map_or_else(|| self.selector_at(&place, &scheduled.selector), |(_, chosen)| chosen);
        let ready = self.ready_at_once(scheduled, &selector).await;
        if ready.is_err() {
            trap.release(false);
        }
        ready
    }

    /// Chooses the nodes or links, and returns the nodes with the selector that names them. The fault is dropped, because it
    /// holds locks that other faults need meanwhile.
    async fn aim(&self, scheduled: &ScheduledFault) -> Result<(Vec<NodeId>, String), Skip> {
        match self.choose(scheduled, &scheduled.selector).await {
            Ok((scope, _fault)) => Ok((scope.nodes, chosen(&scope.detail).to_owned())),
            Err(skip) => {
                self.runner.stopped_before(Instant::now() + POLL_INTERVAL).await;
                Err(skip)
            }
        }
    }

    /// The selector that names the source or the destination of an event.
    fn selector_at(&self, place: &Place, end: &str) -> String {
        let node = match &place.to {
            Some(Endpoint::Node(to)) if end == DESTINATION => to,
            _ => &place.node,
        };
        match self.nemesis.kind() {
            Kind::Partition | Kind::BlackHole => {
                let links = grudges::isolate(node, &self.runner.cluster.processes().nodes());
                let links: Vec<String> = links.iter().map(ToString::to_string).collect();
                format!("{LINKS_PREFIX}{}", links.join(" "))
            }
            _ => format!("{NODES_PREFIX}{node}"),
        }
    }

    /// Chooses named nodes or links, and locks them.
    async fn ready_at_once(&self, scheduled: &ScheduledFault, selector: &str) -> Result<Ready<'_>, Skip> {
        let (mut scope, fault) = self.choose(scheduled, selector).await?;
        if !scope.detail.starts_with(&scheduled.selector) {
            scope.detail = format!("{}: {}", scheduled.selector, scope.detail);
        }
        Ok(Ready::new(scope, fault, Instant::now()))
    }

    /// Applies and verifies a fault. The event that it has waited for goes on as soon as it is applied, because some
    /// verifications take longer than the system would wait.
    pub(super) async fn inject(
        &self,
        fault: &mut dyn Fault,
        trap: Option<Trap>,
    ) -> (Result<String, FaultError>, Option<Caught>) {
        let cluster = &*self.runner.cluster;
        let (applied, caught) = match trap {
            Some(trap) => trap.hold_while(cluster, fault.inject(cluster)).await,
            None => (fault.inject(cluster).await, None),
        };
        match applied {
            Ok(()) => (fault.evidence(cluster).await, caught),
            Err(error) => (Err(error), caught),
        }
    }

    /// Records the event that was held.
    pub(super) async fn held(&self, caught: Option<&Caught>, scope: &Scope) {
        let Some(caught) = caught else { return };
        let begin = self.runner.sink.now();
        let since = begin - caught.since.elapsed().into();
        let meanwhile = match &scope.nodes[..] {
            [] => self.nemesis.kind().to_string(),
            nodes => format!("{} of {}", self.nemesis.kind(), list(nodes)),
        };
        let event = RunEvent::Held {
            time: since + caught.lasted.into(),
            since,
            fault: self.index,
            on: caught.trigger.event.name().to_owned(),
            number: caught.number,
            node: caught.place.node.clone(),
            to: caught.place.to.as_ref().map(ToString::to_string),
            acknowledged: caught.acknowledged(),
            detail: caught.sentence(&meanwhile),
        };
        self.runner.sink.record(event).await;
    }
}
