//! A server that produces a chosen anomaly, to test that workloads detect it. It has the HTTP API of the suite's Raft server.
//!
//! `--node-arg=--lie=stale-read` chooses the anomaly. Without it the server is correct, and every workload must be valid. One
//! node has the data, and the others forward the requests of clients to it. It keeps nothing on disk, so faults that end
//! processes do not work with it.

use workloads::{Client, Feature};

use crate::raft::Raft;
use crate::target::{Properties, StatusProbe};
use crate::{ClientOptions, Executable, Launch, NodeCommand, Peering, Target};

#[derive(Debug, Clone, Copy)]
pub struct Liar;

impl Target for Liar {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: "liar",
            description: "a server that answers wrongly on purpose (--node-arg=--lie=stale-read), to test workloads; linearizable without that option",
            peering: Peering::PerSource,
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

    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        Raft.client(options)
    }

    fn status_probe(&self) -> Box<dyn StatusProbe> {
        Raft.status_probe()
    }

    fn forbidden_log(&self) -> Vec<&str> {
        vec!["panicked at"]
    }
}
