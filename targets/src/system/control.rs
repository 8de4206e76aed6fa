//! What a description lets a run ask or order: `[status]`, `[members]`, `[operations]` and `[fault.NAME]`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use async_trait::async_trait;
use history::NodeId;
use internal::cluster::CustomFault;

use super::System;
use super::file::{Client, Description, Status, TextError};
use crate::program::ClientPrograms;
use crate::{
    CatchUp, Control, Joins, LeaderLine, Leadership, Membership, NodeProcess, Operator, Replica, Routes,
    StatusFields, StatusProbe, Terms,
};

impl Control for System {
    fn status_probe(&self, routes: &Routes) -> Box<dyn StatusProbe> {
        let advertised = routes
            .endpoints
            .iter()
            .map(|(node, asked)| (*asked, (node.clone(), routes.advertised[node].ip())));
        let started = self.started();
        let probe =
            started.probe(started.access.connector(routes), advertised.collect(), routes.containers.clone());

        let probe = match &self.description.client {
            Client::Program(words) if self.client_names_leader() => Box::new(ProgramProbe {
                programs: self.client_programs(words, routes),
                nodes: routes.endpoints.iter().map(|(node, address)| (*address, node.clone())).collect(),
                readiness: probe,
            }),
            _ => probe,
        };
        started.with_inspection(probe, routes)
    }

    fn reports(&self) -> StatusFields {
        let status = self.started().description.status.as_ref();
        StatusFields {
            leader: status.is_some_and(|status| status.leader.is_some())
                || self.leader_line().is_some()
                || self.client_names_leader(),
            progress: status.is_some_and(|status| status.applied.is_some()),
            digest: self.started().inspected_status().is_some_and(|status| status.digest.is_some()),
        }
    }

    fn leader_line(&self) -> Option<&LeaderLine> {
        // The logs of an existing cluster are not known.
        let status = self.started().description.status.as_ref()?;
        let line = status.leader_log.as_ref().filter(|_| self.addresses().is_none())?;
        Some(line.get_ref())
    }

    fn membership(&self) -> Option<Box<dyn Membership>> {
        let started = self.started();
        started.description.members.as_ref()?.add.as_ref()?;
        Some(Box::new(started.clone()))
    }

    fn member_list(&self) -> Option<&dyn Membership> {
        let started = self.started();
        started.description.members.is_some().then_some(started)
    }

    fn joins(&self) -> Option<&dyn Joins> {
        let started = self.started();
        started.description.starts_in_order().then_some(started)
    }

    fn has_shards(&self) -> Option<bool> {
        // The description of a baseline may be older than the key.
        let stated = self.description.shards.or(self.started().description.shards);
        stated.or_else(|| (self.terms() == Some(Terms::Raft)).then_some(false))
    }

    fn terms(&self) -> Option<Terms> {
        let status = self.started().description.status.as_ref().filter(|status| status.term.is_some())?;
        let is_raft = status.raft_terms.as_ref().is_some_and(|is_raft| *is_raft.get_ref());
        Some(if is_raft { Terms::Raft } else { Terms::Informal })
    }

    fn operations(&self) -> Vec<&str> {
        self.description.operations.named.keys().map(String::as_str).collect()
    }

    fn offers_transfer(&self) -> bool {
        self.description.operations.transfer.is_some() && self.reports().leader
    }

    fn operator(&self) -> Option<Box<dyn Operator>> {
        if self.description.operations.is_empty() { None } else { Some(Box::new(self.clone())) }
    }

    fn obstacle(&self, _catch_up: CatchUp) -> Option<String> {
        let fix = format!("add `applied` to [status] in {}", self.path.display());
        (!self.reports().progress).then(|| format!("the run has to know when a node has caught up; {fix}"))
    }

    fn custom_faults(&self) -> Vec<&str> {
        self.own_faults().map(|(name, _)| name).collect()
    }

    fn loses_data(&self, fault: &str) -> bool {
        self.own_faults().any(|(name, table)| name == fault && table.loses_data)
    }

    fn fault_commands(
        &self,
        fault: &str,
        node: &NodeId,
        address: SocketAddr,
        process: Option<NodeProcess<'_>>,
    ) -> Option<CustomFault> {
        self.fault_of_node(fault, node, address, process)
    }
}

impl Description {
    /// Checks the keys that need another key.
    pub(super) fn check_control(&self) -> Result<(), TextError> {
        self.status.iter().try_for_each(Status::check_source)?;
        if let Some(status) = self.status.as_ref().filter(|status| status.term.is_none())
            && let Some(is_raft) = status.raft_terms.as_ref().filter(|is_raft| *is_raft.get_ref())
        {
            return Err(TextError::at(is_raft.span(), "add `term`, the text before the number of the term"));
        }

        if let Some(members) = &self.members
            && let Some(only) = members.add.as_ref().xor(members.remove.as_ref())
        {
            return Err(
                only.mistake("`add` and `remove` need each other; for the first start use `join_request`")
            );
        }

        let has_program =
            self.role.is_background || matches!(self.client, Client::Program(_)) && !self.lacks_client();
        let lacks_leader = !self.status.as_ref().is_some_and(Status::shows_leader) && !has_program;
        match self.operations.transfer.as_ref().filter(|_| lacks_leader) {
            Some(transfer) => Err(transfer.mistake("add [status], which shows the leader")),
            None => Ok(()),
        }
    }
}

impl System {
    /// Whether the client program has to be asked which node leads.
    fn client_names_leader(&self) -> bool {
        !self.started().description.status.as_ref().is_some_and(Status::shows_leader)
            && self.offer.functions.has("leader")
    }
}

/// Asks client programs of its own which node leads.
struct ProgramProbe {
    programs: ClientPrograms,
    nodes: BTreeMap<SocketAddr, NodeId>,
    readiness: Box<dyn StatusProbe>,
}

#[async_trait]
impl StatusProbe for ProgramProbe {
    async fn leadership(&self, client: SocketAddr) -> Option<Leadership> {
        let leads = self.programs.leads(self.nodes.get(&client)?).await?;
        // Client programs know no terms.
        Some(Leadership { leads, term: 0 })
    }

    async fn replica(&self, client: SocketAddr) -> Option<Replica> {
        self.readiness.replica(client).await
    }

    async fn position(&self, client: SocketAddr) -> Option<u64> {
        self.readiness.position(client).await
    }

    fn has_reasons(&self) -> bool {
        false
    }

    fn only_connects(&self) -> bool {
        self.readiness.only_connects()
    }

    async fn is_ready(&self, client: SocketAddr) -> bool {
        self.readiness.is_ready(client).await
    }

    async fn why_not_ready(&self, client: SocketAddr) -> Option<String> {
        self.readiness.why_not_ready(client).await
    }
}
