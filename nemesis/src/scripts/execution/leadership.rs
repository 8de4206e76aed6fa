//! The steps that wait for a leader, or make a certain node the leader.
//!
//! In a role that reports no leader, a node leads if it accepts a write. Only nodes that reach a majority are tested, so
//! a leader that is cut off gets no write from these steps.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::select_ok;
use history::{NodeId, Role};
use machine::links::Link;
use tokio::time::timeout;

use super::{Execution, LinkChange, Observed, require};
use crate::faults::fault::FaultError::NotApplicable;
use crate::faults::network::{grudges, sides};
use crate::terms::cluster::operate;
use crate::terms::quorum::{members_beside, reaches_majority};
use crate::{FaultError, LeaderSource, Operation};

/// The time for the election of a candidate, in election timeouts. After that its log is taken to be too old.
const ELECTION_UNITS: f64 = 3.5;
/// The time in which it catches up with a leader, in election timeouts.
const CATCH_UP_UNITS: f64 = 0.25;
/// A new leader that lasts so many election timeouts is not replaced unless a step changes something.
const SETTLED_UNITS: u32 = 2;

const NO_LEADER: &str = "the system reports no leader (see `[status]`), and writes do not show one";

impl Execution<'_> {
    pub(super) async fn wait_leader(&mut self, new: bool, name: &str, role: &Role) -> Observed {
        let last = self.state.leaders.get(&role.name);
        let leader = self.find_leader(role, last.filter(|_| new)).await?;

        self.state.names.insert(name.to_owned(), vec![leader.clone()]);
        Ok(self.remember_leader(&leader))
    }

    /// Gives up when another node has won the election.
    pub(super) async fn wait_leads(&mut self, node: NodeId) -> Observed {
        let former = self.state.leaders.get(&self.role_of(&node)?.name);
        let winner = self.winner(&node, former, self.cluster.election_timeout() * SETTLED_UNITS).await?;

        require(winner == node, &format!("{winner} was elected instead of {node}"))?;
        Ok(self.remember_leader(&node))
    }

    /// Lets all other nodes reach only the candidate, so that it gets the newest log and is the only way to a majority.
    /// Then cuts the leader off. The links stay cut: a returning node may start another election.
    pub(super) async fn elect(&mut self, candidate: NodeId) -> Observed {
        let unit = self.cluster.election_timeout();
        let mut others = members_beside(self.cluster, &candidate);
        others.retain(|node| *node != candidate);
        let between_others: BTreeSet<Link> =
            others.iter().flat_map(|node| grudges::isolate(node, &others)).collect();

        let mut patience = 1.0;
        loop {
            let leader = self.confirmed_leader(&candidate).await?;
            if leader == candidate {
                return Ok(self.remember_leader(&candidate));
            }
            self.sleep(unit.mul_f64(CATCH_UP_UNITS * patience)).await?;

            let of_leader = self.deposing(&leader, &candidate)?;
            let cut_before = self.state.links.clone();
            self.change_links(LinkChange::Cut, between_others.clone()).await?;
            let seen = self.change_links(LinkChange::Cut, of_leader).await?;

            // The availability check has to know of the cut before the election ends.
            self.activity.record(None, format!("only {candidate} reaches other nodes: {seen}")).await;

            // With equal logs another node can win by the vote of the candidate. The next attempt then begins at once.
            let election = self.winner(&candidate, Some(&leader), Duration::ZERO);
            match timeout(unit.mul_f64(ELECTION_UNITS * patience), election).await {
                Ok(Ok(winner)) if winner == candidate => return Ok(self.remember_leader(&candidate)),
                Ok(other) => drop(other?),
                // The system may be slower than its election timeout says.
                Err(_) => patience *= 2.0,
            }
            self.change_links(LinkChange::Heal, &self.state.links - &cut_before).await?;
        }
    }

    /// The links of a leader with the candidate, and with the coordinators that do not share its host.
    fn deposing(&self, leader: &NodeId, candidate: &NodeId) -> Result<BTreeSet<Link>, FaultError> {
        let roles = self.cluster.roles();
        let host = self.host(leader.clone());
        let coordinators = sides::coordinators(&self.role_of(leader)?, &roles);

        let mut opposite = Vec::from_iter(coordinators.iter().flat_map(|role| role.nodes.clone()));
        opposite.retain(|node| !host.contains(node));
        opposite.push(candidate.clone());
        Ok(grudges::split(&host, &opposite))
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

    fn remember_leader(&mut self, leader: &NodeId) -> String {
        if let Some(role) = self.cluster.roles().of(leader) {
            self.state.leaders.insert(role.name.clone(), leader.clone());
        }
        format!("{leader} leads")
    }

    /// Waits until a candidate leads, or until a node other than the `former` leader has led for some time.
    async fn winner(
        &self,
        candidate: &NodeId,
        former: Option<&NodeId>,
        settled: Duration,
    ) -> Result<NodeId, FaultError> {
        let role = self.role_of(candidate)?;
        let rival = async {
            loop {
                let leader = self.find_leader(&role, former).await?;
                self.sleep(settled).await?;
                if reaches_majority(self.cluster, &leader) && self.leads(&leader).await {
                    return Ok::<_, FaultError>(leader);
                }
                self.back_off("there is no leader").await?;
            }
        };

        tokio::select! {
            leads = self.until_leads(candidate) => leads.map(|()| candidate.clone()),
            Ok(rival) = rival => Ok(rival),
        }
    }

    /// Waits for the leader in the role of a node. The known one may have been restarted or deposed a moment ago.
    async fn confirmed_leader(&self, node: &NodeId) -> Result<NodeId, FaultError> {
        let role = self.role_of(node)?;
        loop {
            let leader = self.find_leader(&role, None).await?;
            if self.leads(&leader).await {
                return Ok(leader);
            }
            self.wait("there is no leader").await?;
        }
    }

    /// Waits until a node other than `former` leads a role.
    async fn find_leader(&self, role: &Role, former: Option<&NodeId>) -> Result<NodeId, FaultError> {
        let missing = if former.is_some() { "there is no other leader" } else { "there is no leader" };
        let is_candidate = |node: &NodeId| Some(node) != former && self.cluster.processes().is_active(node);

        match self.cluster.leader_source(&role.name) {
            LeaderSource::Unknown => Err(NotApplicable(NO_LEADER.to_owned())),
            LeaderSource::Reported => loop {
                match self.cluster.leader_of(&role.name).await.filter(is_candidate) {
                    Some(leader) => return Ok(leader),
                    None => self.wait(missing).await?,
                }
            },
            LeaderSource::Writes => {
                let candidates = Vec::from_iter(role.nodes.iter().filter(|node| is_candidate(node)));
                require(!candidates.is_empty(), missing)?;

                // A node that does not respond must not delay the others.
                let waits = candidates
                    .into_iter()
                    .map(|node| Box::pin(async move { self.until_leads(node).await.map(|()| node.clone()) }));
                let found = select_ok(waits).await.map(|(leader, _)| leader);
                let leader = found.map_err(|_| NotApplicable(format!("{missing}, and the time was over")))?;

                // Followers that forward writes accept them too. That shows best before the script has cut any off.
                let is_first = !self.state.leaders.contains_key(&role.name);
                require(!is_first || self.cluster.is_only_writer(&leader).await, NO_LEADER)?;
                Ok(leader)
            }
        }
    }

    async fn leads_within(&self, node: &NodeId, units: f64) -> Result<bool, FaultError> {
        let limit = self.cluster.election_timeout().mul_f64(units);
        timeout(limit, self.until_leads(node)).await.map_or(Ok(false), |leads| leads.map(|()| true))
    }

    async fn until_leads(&self, node: &NodeId) -> Result<(), FaultError> {
        let reason = format!("{node} does not lead");
        while !self.leads(node).await {
            match self.leader_source(node) {
                LeaderSource::Reported => self.wait(&reason).await?,
                LeaderSource::Writes => self.back_off(&reason).await?,
                LeaderSource::Unknown => return Err(NotApplicable(NO_LEADER.to_owned())),
            }
        }
        Ok(())
    }

    async fn leads(&self, node: &NodeId) -> bool {
        match self.leader_source(node) {
            _ if !self.cluster.processes().is_active(node) => false,
            LeaderSource::Reported => self.cluster.status(node).await.is_some_and(|status| status.leads),
            LeaderSource::Writes if reaches_majority(self.cluster, node) => tokio::select! {
                accepts = self.cluster.accepts_write(node) => accepts,
                _ = self.activity.lasts(Duration::MAX) => false,
            },
            LeaderSource::Writes | LeaderSource::Unknown => false,
        }
    }

    fn leader_source(&self, node: &NodeId) -> LeaderSource {
        self.role_of(node).map_or(LeaderSource::Unknown, |role| self.cluster.leader_source(&role.name))
    }

    fn role_of(&self, node: &NodeId) -> Result<Role, FaultError> {
        self.cluster.roles().of(node).cloned().ok_or_else(|| NotApplicable(format!("{node} has no role")))
    }
}
