//! A server that produces a chosen anomaly, to test that workloads detect it. It has the HTTP API of the suite's Raft server.
//!
//! `--node-arg=--lie=stale-read` chooses the anomaly. Without it the server is correct, and every workload must be valid. One
//! node has the data, and the others forward the requests of clients to it. It keeps nothing on disk, so faults that end
//! processes do not work with it.

use std::sync::Arc;

use workloads::Feature;

use crate::raft::Raft;
use crate::{
    Clients, Control, Executable, Launch, NodeCommand, Peering, Properties, Provider, Routes, Server,
    StatusFields, StatusProbe, Target,
};

#[derive(Debug, Clone, Copy)]
pub struct Liar;

impl Target for Liar {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: "liar",
            description: "a server that answers wrongly on purpose (--node-arg=--lie=stale-read), to test workloads; linearizable without that option",
            // It has no elections. This determines the duration of faults, which is that of the Raft server.
            election_timeout: Raft.election_timeout(),
            request_timeout: Raft.request_timeout(),
            offers: &[
                Feature::Registers,
                Feature::CompareAndSet,
                Feature::Set,
                Feature::Transactions,
                Feature::Lists,
                Feature::Guards,
                Feature::Watches,
                Feature::NumberedWrites,
                Feature::Members,
            ],
            ..Properties::USUAL
        }
    }

    fn provider(&self) -> Provider {
        Provider::on_any_port(Self, Peering::PerSource)
    }

    fn clients(&self, _routes: &Routes) -> Arc<dyn Clients> {
        Arc::new(Raft)
    }

    fn control(&self) -> &dyn Control {
        self
    }
}

impl Server for Liar {
    fn executable(&self) -> Executable {
        Executable::This
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let (client, peer) = (launch.client_listen.to_string(), launch.peer_listen.to_string());
        let mut args = vec!["liar".to_owned(), "--client".to_owned(), client, "--peer".to_owned(), peer];
        let (first, address) = launch.peers.first_key_value().expect("invariant: a cluster has nodes");
        if *first != launch.node {
            args.extend(["--store".to_owned(), address.to_string()]);
        }
        NodeCommand { args, ..NodeCommand::default() }
    }

    fn forbidden_log(&self) -> Vec<&str> {
        vec!["panicked at"]
    }
}

impl Control for Liar {
    fn status_probe(&self, routes: &Routes) -> Box<dyn StatusProbe> {
        Raft.status_probe(routes)
    }

    fn reports(&self) -> StatusFields {
        StatusFields::ALL
    }
}
