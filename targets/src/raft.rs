//! shakedown's own Raft server, as a black box: a process with sockets and an HTTP API.
//!
//! It guarantees linearizability. A follower rejects requests and names the leader. Such a rejection is definite, so the client
//! sends the same operation to the leader. It does not retry requests with an unknown outcome, except for numbered writes
//! (`once`). Local reads are answered from the state of the contacted node, and may be stale: they are a way to see a violation.

mod client;
mod cluster;
mod once;
mod operator;
mod watch;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use history::{Framing, NodeId};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use workloads::{Client, Feature};

use self::client::RaftClient;
use self::operator::RaftOperator;
use crate::http;
use crate::target::{
    CheckFuture, LeadershipFuture, Membership, Operator, Properties, ReplicaFuture, StatusProbe,
    UncommittedFuture,
};
use crate::watch::Watcher;
use crate::{
    ClientOptions, Executable, IsolationLevel, Launch, Leadership, NodeCommand, Peering, Promise, Replica,
    Target,
};

/// Timeout of a status request on loopback.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// Timeout of a membership change, a leadership transfer or a linearizable read.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(2);
/// Every second node makes a snapshot after so many entries, so that short runs also cover nodes that need one.
const SNAPSHOT_ENTRIES: u64 = 100;
/// The size of a node's name in a handshake.
const NODE_NAME_BYTES: usize = 16;

/// The target `raft`.
#[derive(Debug, Clone, Copy)]
pub struct Raft;

impl Target for Raft {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: "raft",
            description: "shakedown's own Raft server (`shakedown node`); linearizable",
            peering: Peering::PerSource,
            // The handshake has magic, version, cluster, two names and checksum. Each message follows its length and checksum.
            framing: Some(Framing {
                preamble_bytes: 4 + 4 + 8 + 2 * NODE_NAME_BYTES + 4,
                header_bytes: 4 + 4,
            }),
            // Timeouts are random between 150 and 300 ms, and the shortest one starts the election.
            election_timeout: Duration::from_millis(200),
            request_timeout: Duration::from_secs(1),
            survives_wrong_bytes: true,
            offers: &[
                Feature::Registers,
                Feature::CompareAndSet,
                Feature::Deletes,
                Feature::Creates,
                Feature::Set,
                Feature::Transactions,
                Feature::Lists,
                Feature::Guards,
                Feature::Watches,
                Feature::NumberedWrites,
                Feature::Members,
            ],
            has_local_reads: true,
            ..Properties::USUAL
        }
    }

    fn executable(&self) -> Executable {
        Executable::This
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let cluster: Vec<String> =
            launch.peers.iter().map(|(node, address)| format!("{node}={address}")).collect();
        let mut args = vec![
            "node".to_owned(),
            "--id".to_owned(),
            launch.node.to_string(),
            "--data".to_owned(),
            launch.data.display().to_string(),
            "--client".to_owned(),
            launch.client_listen.to_string(),
            "--peer".to_owned(),
            launch.peer_listen.to_string(),
            "--cluster".to_owned(),
            cluster.join(","),
        ];
        args.extend(["--trace".to_owned(), launch.trace.display().to_string()]);
        if launch.peers.keys().position(|node| *node == launch.node).is_some_and(|at| at.is_multiple_of(2)) {
            args.extend(["--snapshot-entries".to_owned(), SNAPSHOT_ENTRIES.to_string()]);
        }
        if launch.joins.is_some() {
            args.push("--join".to_owned());
        }
        if let Some(mutant) = &launch.mutant {
            args.extend(["--mutant".to_owned(), mutant.clone()]);
        }
        NodeCommand { args, ..NodeCommand::default() }
    }

    fn client(&self, options: &ClientOptions) -> Result<Box<dyn Client>, reqwest::Error> {
        let http = http::client(self.request_timeout())?;
        Ok(Box::new(Watcher::new(RaftClient::new(http, options.clone()))))
    }

    fn status_probe(&self) -> Result<Box<dyn StatusProbe>, reqwest::Error> {
        Ok(Box::new(RaftStatus { http: http::client(STATUS_TIMEOUT)? }))
    }

    fn operator(&self) -> Option<Result<Box<dyn Operator>, reqwest::Error>> {
        Some(http::client(OPERATOR_TIMEOUT).map(|http| Box::new(RaftOperator { http }) as Box<dyn Operator>))
    }

    fn membership(&self) -> Option<Result<Box<dyn Membership>, reqwest::Error>> {
        Some(
            http::client(OPERATOR_TIMEOUT).map(|http| Box::new(RaftOperator { http }) as Box<dyn Membership>),
        )
    }

    fn promise(&self, _isolation: Option<IsolationLevel>) -> Option<Promise> {
        let text = "Requests are linearizable, except for reads with `consistency=local`, which may be stale (docs/raft-server.md).";
        Some(Promise { text: text.to_owned(), source: None })
    }

    fn forbidden_log(&self) -> Vec<&str> {
        vec!["panicked at", "invariant:", "\"level\":\"fatal\""]
    }
}

struct RaftStatus {
    http: reqwest::Client,
}

/// A key that no workload uses, for linearizable reads of the targets themselves.
const OWN_KEY: &str = "shakedown";

/// The response to `GET /status`.
#[derive(Deserialize)]
struct Status {
    role: String,
    term: u64,
    leader: Option<NodeId>,
    applied: u64,
    commit: u64,
    last_index: u64,
    damaged: bool,
}

/// The response to `GET /members`.
#[derive(Deserialize)]
struct Members {
    voters: BTreeSet<NodeId>,
    /// Voters of the old configuration, during a change.
    outgoing: BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
    /// The index of the log entry with this configuration.
    index: u64,
    committed: bool,
}

impl Members {
    fn all(self) -> BTreeSet<NodeId> {
        [self.voters, self.outgoing, self.learners].into_iter().flatten().collect()
    }
}

/// Digests of the entries that a node has applied, and of its state.
#[derive(Deserialize)]
struct Digests {
    applied: u64,
    applied_digest: String,
    state_digest: String,
}

impl RaftStatus {
    fn status(&self, client: SocketAddr) -> impl Future<Output = Option<Status>> + use<> {
        self.get::<Status>(client, "status")
    }

    fn get<T: DeserializeOwned>(
        &self,
        client: SocketAddr,
        path: &str,
    ) -> impl Future<Output = Option<T>> + use<T> {
        let request = self.http.get(format!("http://{client}/{path}"));
        async move { serde_json::from_slice(&http::exchange(request).await.ok()?.body).ok() }
    }
}

impl StatusProbe for RaftStatus {
    fn leadership(&self, client: SocketAddr) -> LeadershipFuture {
        let status = self.status(client);
        Box::pin(async move {
            let status = status.await?;
            Some(Leadership { leads: status.role == "leader", term: status.term })
        })
    }

    /// Both digests are needed: nodes can apply equal entries with different results, and later writes can overwrite a
    /// difference.
    fn replica(&self, client: SocketAddr) -> ReplicaFuture {
        let digests = self.get::<Digests>(client, "debug/hash");
        Box::pin(async move {
            let Digests { applied, applied_digest, state_digest } = digests.await?;
            Some(Replica { applied, digest: format!("{applied_digest}-{state_digest}") })
        })
    }

    fn uncommitted(&self, client: SocketAddr) -> UncommittedFuture {
        let status = self.status(client);
        Box::pin(async move {
            let Status { commit, last_index, .. } = status.await?;
            Some(last_index.saturating_sub(commit))
        })
    }

    fn is_intact(&self, client: SocketAddr) -> CheckFuture {
        let status = self.status(client);
        Box::pin(async move { status.await.is_some_and(|status| !status.damaged) })
    }
}
