//! The options of a node, and their validation.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::NodeError;
use crate::mutant::{Mutant, mutant, mutant_ids};
use crate::raft::{Config, Membership, Millis, NODE_ID_BYTES, NodeId};

#[derive(Clone, Debug)]
pub struct Options {
    /// The name of this node, one of the keys of `cluster`.
    pub id: String,
    /// The data directory; created if missing.
    pub data: PathBuf,
    /// The listening address for clients.
    pub client: SocketAddr,
    /// The listening address for peers.
    pub peer: SocketAddr,
    /// The peer address of each node. This node's own entry is not used: an address may be that of a proxy,
    /// and a node never connects to itself. With an empty data directory these nodes found the cluster; later
    /// the map only provides addresses.
    pub cluster: BTreeMap<String, SocketAddr>,
    /// Distinguishes clusters whose founders have the same names. Must be the same for all founders. Only
    /// used if the data directory is empty.
    pub cluster_token: String,
    /// Whether this node waits to be added to a running cluster instead of founding one with the nodes in
    /// `cluster`. Only used if the data directory is empty.
    pub join: bool,
    /// The number of applied entries after which a snapshot is made; at least 1. A snapshot is also made
    /// after 64 MiB of entries.
    pub snapshot_entries: u64,
    /// The heartbeat interval; 20 ms is a good value on one machine.
    pub heartbeat: Duration,
    /// The minimum election timeout; the maximum is twice as long. 150 ms is a good value on one machine.
    pub election: Duration,
    /// The file for the protocol trace; `None` for no trace.
    pub trace: Option<PathBuf>,
    /// Whether a leader answers reads from its own state while it holds a lease. Reads are then linearizable
    /// only if the clocks of any two nodes advance at rates that differ by at most 10 %. Must be the same on
    /// all nodes.
    pub lease_reads: bool,
    /// The id of the mutant to run, in builds with the feature `mutants`.
    pub mutant: Option<String>,
}

/// With a shorter election timeout, a single late heartbeat would start an election.
const MIN_HEARTBEATS_PER_ELECTION: u64 = 3;
/// A node takes a gap of an election timeout between its ticks, which are 10 ms apart, for a pause and does not campaign.
const MIN_ELECTION_MS: u64 = 15;

impl Options {
    /// A cluster of one node, for tests and examples. Both sockets are bound to `any_port`, whose port is 0.
    pub fn single_node(id: &str, data: PathBuf, any_port: SocketAddr) -> Self {
        Self {
            id: id.to_owned(),
            data,
            client: any_port,
            peer: any_port,
            cluster: [(id.to_owned(), any_port)].into(),
            cluster_token: String::new(),
            join: false,
            snapshot_entries: 10_000,
            heartbeat: Duration::from_millis(20),
            election: Duration::from_millis(150),
            trace: None,
            lease_reads: false,
            mutant: None,
        }
    }

    /// The other nodes and their peer addresses.
    pub(crate) fn peers(&self) -> Result<Vec<(NodeId, SocketAddr)>, NodeError> {
        let others = self.cluster.iter().filter(|(name, _)| **name != self.id);
        others.map(|(name, &address)| Ok((node_id(name)?, address))).collect()
    }

    pub(crate) fn config(&self) -> Result<Config, NodeError> {
        let mutant = self.mutant.as_deref().map(find_mutant).transpose()?;
        let id = node_id(&self.id)?;
        if !self.cluster.contains_key(&self.id) {
            let known = self.cluster.keys().cloned().collect::<Vec<_>>().join(", ");
            return Err(NodeError(format!(
                "node {id} is not in the cluster ({known}); add it to the list of nodes or correct its id"
            )));
        }
        let (heartbeat_ms, election_ms) = (millis(self.heartbeat), millis(self.election));
        let shortest_ms = MIN_ELECTION_MS.max(heartbeat_ms.saturating_mul(MIN_HEARTBEATS_PER_ELECTION));
        if heartbeat_ms == 0 || election_ms < shortest_ms {
            return Err(NodeError(format!(
                "heartbeat of {heartbeat_ms} ms and election timeout of {election_ms} ms are incompatible; \
                 the election timeout must be at least three heartbeats, and {MIN_ELECTION_MS} ms"
            )));
        }
        let mut config = Config { mutant, ..Config::new(id, Millis(heartbeat_ms), Millis(election_ms)) };
        // A follower that is behind by less than half a snapshot interval needs no snapshot.
        config.limits.retained_entries = self.snapshot_entries / 2;
        // Mutant C6 uses the wrong clock for leases, so it needs leases.
        config.lease_reads = self.lease_reads || mutant!(config, C6);
        Ok(config)
    }

    /// The founders, which are the members of an empty log.
    pub(crate) fn founders(&self) -> Result<Membership, NodeError> {
        let founders = self.cluster.keys().filter(|_| !self.join).map(|name| node_id(name));
        founders.collect::<Result<Vec<_>, _>>().map(Membership::of_voters)
    }
}

fn find_mutant(id: &str) -> Result<Mutant, NodeError> {
    let known: Vec<&str> = mutant_ids().iter().map(|(id, _)| *id).collect();
    Mutant::parse(id).ok_or(NodeError(match known[..] {
        [] => format!("mutant {id} is not in this build; build with --features mutants"),
        _ => format!("unknown mutant {id}; this build has {}", known.join(", ")),
    }))
}

fn node_id(name: &str) -> Result<NodeId, NodeError> {
    let advice = format!("use 1 to {NODE_ID_BYTES} letters, digits, '-', '_' and '.'");
    NodeId::new(name).ok_or_else(|| NodeError(format!("{name:?} is not a node id; {advice}")))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX / 4)
}
