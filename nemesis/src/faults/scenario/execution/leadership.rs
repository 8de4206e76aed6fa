//! The steps that make a certain node the leader.

use std::collections::BTreeSet;
use std::slice::from_ref;

use history::NodeId;
use tokio::time::Instant;

use super::{Execution, LinkChange, Observed, require};
use crate::cluster::operate;
use crate::network::grudges;
use crate::quorum::{leader_beside, members_beside};
use crate::{FaultError, Link, Operation};

/// The time for the election of a candidate, in election timeouts. After that its log is taken to be too old.
const ELECTION_UNITS: f64 = 3.5;
/// The time in which it catches up with a leader, in election timeouts.
const CATCH_UP_UNITS: f64 = 0.25;

impl Execution<'_> {
    /// Lets all other nodes reach only the candidate, so that it gets the newest log and is the only way to a majority.
    /// Then cuts the leader off. The links stay cut: a returning node may start another election.
    pub(super) async fn elect(&mut self, candidate: NodeId) -> Observed {
        let unit = self.cluster.election_timeout();
        let mut others = members_beside(self.cluster, &candidate);
        others.retain(|node| *node != candidate);
        let between_others: BTreeSet<Link> =
            others.iter().flat_map(|node| grudges::isolate(node, &others)).collect();

        loop {
            let leader = self.confirmed_leader(&candidate).await?;
            if leader == candidate {
                return Ok(self.remember_leader(&candidate));
            }
            require(self.activity.lasts(unit.mul_f64(CATCH_UP_UNITS)).await, "the time was over")?;

            let of_leader = BTreeSet::from_iter(grudges::split(from_ref(&leader), from_ref(&candidate)));
            let cut_before = self.state.links.clone();
            self.change_links(LinkChange::Cut, between_others.clone()).await?;
            let seen = self.change_links(LinkChange::Cut, of_leader).await?;

            // The availability check has to know of the cut before the election ends.
            self.activity.record(None, format!("only {candidate} reaches other nodes: {seen}")).await;
            if self.leads_within(&candidate, ELECTION_UNITS).await? {
                return Ok(self.remember_leader(&candidate));
            }
            self.change_links(LinkChange::Heal, &self.state.links - &cut_before).await?;
        }
    }

    pub(super) async fn transfer(&mut self, successor: NodeId) -> Observed {
        loop {
            let leader = self.confirmed_leader(&successor).await?;
            if leader == successor {
                return Ok(self.remember_leader(&successor));
            }

            // The old leader responds when it knows of its successor. The next steps may have to come before that.
            let operation = Operation::Transfer(successor.clone());
            let response = tokio::select! {
                response = operate(self.cluster, &operation, &leader) => response,
                Ok(true) = self.leads_within(&successor, ELECTION_UNITS) => Ok(String::new()),
            };
            match response {
                Ok(_) if self.leads_within(&successor, 1.0).await? => {
                    return Ok(self.remember_leader(&successor));
                }
                Ok(_) => {}
                Err(error) => self.back_off(&error.to_string()).await?,
            }
        }
    }

    /// Waits for the leader in the role of a node. The known one may have been restarted or deposed a moment ago.
    async fn confirmed_leader(&self, node: &NodeId) -> Result<NodeId, FaultError> {
        loop {
            if let Some(leader) = leader_beside(self.cluster, node).await
                && self.leads(&leader).await
            {
                return Ok(leader);
            }
            self.wait("there is no leader").await?;
        }
    }

    async fn leads_within(&self, node: &NodeId, units: f64) -> Result<bool, FaultError> {
        let end = Instant::now() + self.cluster.election_timeout().mul_f64(units);
        while Instant::now() < end {
            if self.leads(node).await {
                return Ok(true);
            }
            self.back_off(&format!("{node} does not lead")).await?;
        }
        Ok(false)
    }

    async fn leads(&self, node: &NodeId) -> bool {
        self.cluster.processes().is_active(node)
            && self.cluster.status(node).await.is_some_and(|status| status.leads)
    }
}
