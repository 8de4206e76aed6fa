//! The built-in targets as parts of a description, on the ports that applications expect.

use std::net::SocketAddr;
use std::sync::Arc;

use history::NodeId;
use internal::cluster::CustomFault;

use crate::etcd::ETCD;
use crate::postgres::POSTGRES;
use crate::raft::Raft;
use crate::system::System;
use crate::system::file::Ready;
use crate::{
    CatchUp, Control, Joins, Launch, LeaderLine, Membership, NodeCommand, NodeProcess, Operator, Routes,
    Server, StatusFields, StatusProbe, Target, Terms,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::system) enum BuiltIn {
    Postgres,
    Etcd,
    Raft,
}

impl BuiltIn {
    pub(super) const ALL: [Self; 3] = [Self::Postgres, Self::Etcd, Self::Raft];

    /// The command for the key `schema`, without the file.
    pub(super) const LOAD_SCHEMA: [&str; 7] = [
        "psql",
        "--no-psqlrc",
        "--host={ip}",
        "--port={port}",
        "--dbname=user=postgres dbname=postgres",
        "--set=ON_ERROR_STOP=1",
        "--file",
    ];

    pub(super) fn find(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|built_in| built_in.target().name() == name)
    }

    pub(in crate::system) fn target(self) -> &'static dyn Target {
        match self {
            Self::Postgres => &POSTGRES,
            Self::Etcd => &ETCD,
            Self::Raft => &Raft,
        }
    }

    pub(in crate::system) fn server(self) -> &'static dyn Server {
        match self {
            Self::Postgres => &POSTGRES,
            Self::Etcd => &ETCD,
            Self::Raft => &Raft,
        }
    }

    /// The keys of its role. The arguments of [`Self::command`] come before those of the key `command`.
    pub(super) fn keys(self) -> &'static str {
        match self {
            Self::Postgres => "command = ['postgres'] \n data = true \n port = 5432 \n refuses_root = true",
            Self::Etcd => "command = ['etcd'] \n data = true \n port = 2379 \n peer_ports = [2380]",
            Self::Raft => "command = ['shakedown'] \n data = true \n port = 8001 \n peer_ports = [7001]",
        }
    }

    /// Its own command, with what the role adds.
    pub(in crate::system) fn command(self, launch: &Launch, mut added: NodeCommand) -> NodeCommand {
        let mut own = self.server().command(launch);
        match self {
            Self::Postgres => _ = own.env.insert("SERVES_APPLICATION".to_owned(), "true".to_owned()),
            Self::Etcd => {
                // Drivers ask one member for the others, and must not reach them past the links.
                let address = SocketAddr::new(launch.peers[&launch.node].ip(), launch.client_listen.port());
                own.args.retain(|arg| !arg.starts_with("--advertise-client-urls="));
                own.args.push(format!("--advertise-client-urls=http://{address}"));
            }
            Self::Raft => {}
        }

        own.args.append(&mut added.args);
        own.env.append(&mut added.env);
        NodeCommand { args: own.args, env: own.env, ..added }
    }
}

/// The control of a built-in part: what its role describes, and otherwise that of the target.
#[derive(Debug)]
pub(in crate::system) struct PartControl {
    built_in: BuiltIn,
    described: System,
}

impl System {
    pub(in crate::system) fn with_part_control(self) -> Self {
        let control = |built_in| Arc::new(PartControl { built_in, described: self.clone() });
        Self { part_control: self.started().description.role.built_in.map(control), ..self }
    }
}

impl PartControl {
    fn either(&self, is_described: bool) -> &dyn Control {
        if is_described { &self.described } else { self.built_in.target().control() }
    }

    fn of_status(&self) -> &dyn Control {
        let description = &self.described.started().description;
        let asks = description.ready.as_ref().is_some_and(|ready| !matches!(ready.get_ref(), Ready::Log(_)));
        self.either(asks || description.status.is_some())
    }

    fn of_operations(&self) -> &dyn Control {
        self.either(self.described.operator().is_some())
    }
}

impl Control for PartControl {
    fn status_probe(&self, routes: &Routes) -> Box<dyn StatusProbe> {
        self.of_status().status_probe(routes)
    }

    fn reports(&self) -> StatusFields {
        self.of_status().reports()
    }

    fn leader_line(&self) -> Option<&LeaderLine> {
        self.described.leader_line()
    }

    fn obstacle(&self, catch_up: CatchUp) -> Option<String> {
        self.of_status().obstacle(catch_up)
    }

    fn operations(&self) -> Vec<&str> {
        self.of_operations().operations()
    }

    fn default_operations(&self) -> Vec<&str> {
        self.of_operations().default_operations()
    }

    fn offers_transfer(&self) -> bool {
        self.of_operations().offers_transfer()
    }

    fn has_shards(&self) -> Option<bool> {
        self.described.has_shards().or_else(|| self.of_status().has_shards())
    }

    fn terms(&self) -> Option<Terms> {
        self.described.terms()
    }

    fn joins(&self) -> Option<&dyn Joins> {
        self.described.joins()
    }

    fn member_list(&self) -> Option<&dyn Membership> {
        self.described.member_list()
    }

    fn operator(&self) -> Option<Box<dyn Operator>> {
        self.of_operations().operator()
    }

    fn membership(&self) -> Option<Box<dyn Membership>> {
        self.either(self.described.started().description.members.is_some()).membership()
    }

    fn custom_faults(&self) -> Vec<&str> {
        self.described.custom_faults()
    }

    fn loses_data(&self, fault: &str) -> bool {
        self.described.loses_data(fault)
    }

    fn fault_commands(
        &self,
        fault: &str,
        node: &NodeId,
        address: SocketAddr,
        process: Option<NodeProcess<'_>>,
    ) -> Option<CustomFault> {
        self.described.fault_commands(fault, node, address, process)
    }
}
