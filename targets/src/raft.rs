//! shakedown's own Raft server, as a black box: a process with sockets and an HTTP API.
//!
//! It guarantees linearizability. A follower rejects requests and names the leader. Such a rejection is definite, so the client
//! sends the same operation to the leader. It does not retry requests with an unknown outcome, except for numbered writes.
//! Local reads are answered from the state of the contacted node, and may be stale: they are a way to see a violation.

mod client;
mod clients;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use history::{Framing, NodeId};
use internal::cluster::Reply;
use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use workloads::{Client, Feature};

use self::client::leader_hint;
use self::clients::RaftClients;
use crate::access::{AccessOptions, Connector, HttpPool, Wire};
use crate::existing::{Existing, Shareable};
use crate::http::{self, Answer};
use crate::{
    ClientOptions, ClientProperties, Clients, Control, DefaultFaults, Executable, FaultPolicy,
    IsolationLevel, Launch, Leadership, Membership, NodeCommand, Operator, Peer, Peering, Promise,
    Properties, Provider, Replica, Routes, Server, StatusFields, StatusProbe, Target,
};

/// Timeout of a status request on loopback.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// Timeout of a membership change, a leadership transfer or a linearizable read.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(2);
/// Every second node makes a snapshot after so many entries, so that short runs also cover nodes that need one.
const SNAPSHOT_ENTRIES: u64 = 100;
/// A key that no workload uses, for linearizable reads of the targets themselves.
const OWN_KEY: &str = "shakedown";
/// The size of a node's name in a handshake.
const NODE_NAME_BYTES: usize = 16;

#[derive(Debug, Clone, Copy)]
pub struct Raft;

impl Target for Raft {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: "raft",
            description: "shakedown's own Raft server (`shakedown node`); linearizable",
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
            clients: ClientProperties::ANY_BYTES,
            ..Properties::USUAL
        }
    }

    fn provider(&self) -> Provider {
        Provider::on_any_port(Self, Peering::PerSource)
    }

    fn clients(&self, _routes: &Routes) -> Arc<dyn Clients> {
        Arc::new(Self)
    }

    fn control(&self) -> &dyn Control {
        self
    }

    fn faults(&self) -> FaultPolicy {
        FaultPolicy { defaults: DefaultFaults::WithClocks, ..FaultPolicy::default() }
    }

    fn with_access(&self, options: &AccessOptions) -> Result<Arc<dyn Target>, String> {
        Existing::target(Self, options)
    }

    fn promise(&self, _isolation: Option<IsolationLevel>) -> Option<Promise> {
        let text = "Requests are linearizable, except for reads with `consistency=local`, which may be stale (node/README.md).";
        Some(Promise { text: text.to_owned(), source: None })
    }
}

impl Server for Raft {
    fn executable(&self) -> Executable {
        Executable::This
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let cluster: Vec<String> =
            launch.peers.iter().map(|(node, address)| format!("{node}={address}")).collect();
        let position = launch.peers.keys().position(|node| *node == launch.node);
        let mut args = vec!["node".to_owned()];
        let mut option = |name: &str, value: &dyn Display| args.extend([name.to_owned(), value.to_string()]);
        option("--id", &launch.node);
        option("--data", &launch.data.display());
        option("--client", &launch.client_listen);
        option("--peer", &launch.peer_listen);
        option("--cluster", &cluster.join(","));
        option("--trace", &launch.trace.display());
        if position.is_some_and(|at| at.is_multiple_of(2)) {
            option("--snapshot-entries", &SNAPSHOT_ENTRIES);
        }
        args.extend(launch.joins.is_some().then(|| "--join".to_owned()));
        args.extend(launch.mutant.iter().flat_map(|mutant| ["--mutant".to_owned(), mutant.clone()]));
        NodeCommand { args, ..NodeCommand::default() }
    }

    fn forbidden_log(&self) -> Vec<&str> {
        vec!["panicked at", "invariant:", "\"level\":\"fatal\""]
    }
}

impl Shareable for Raft {
    const WIRE: Wire = Wire::Http;
    const PORT: Option<u16> = None;
    /// The sessions of numbered writes, and the members, belong to all users of the cluster.
    const UNCONFINED: &[Feature] = &[Feature::NumberedWrites, Feature::Members];

    fn confined_clients(connector: Connector, prefix: String) -> Arc<dyn Clients> {
        Arc::new(RaftClients { connector, prefix, ..RaftClients::default() })
    }

    fn confined_probe(connector: Connector, _prefix: String) -> Box<dyn StatusProbe> {
        let timeout = connector.allowing_for_distance(STATUS_TIMEOUT);
        Box::new(Admin(HttpPool::new(connector, timeout)))
    }
}

impl Clients for Raft {
    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        RaftClients::default().client(options)
    }
}

impl Control for Raft {
    fn status_probe(&self, _routes: &Routes) -> Box<dyn StatusProbe> {
        Box::new(Admin::new(STATUS_TIMEOUT))
    }

    fn has_shards(&self) -> Option<bool> {
        Some(false)
    }

    fn reports(&self) -> StatusFields {
        StatusFields::ALL
    }

    fn operator(&self) -> Option<Box<dyn Operator>> {
        Some(Box::new(Admin::new(OPERATOR_TIMEOUT)))
    }

    fn membership(&self) -> Option<Box<dyn Membership>> {
        Some(Box::new(Admin::new(OPERATOR_TIMEOUT)))
    }
}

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

/// Asks nodes for their state, and administers them.
struct Admin(HttpPool);

impl Admin {
    fn new(timeout: Duration) -> Self {
        Self(HttpPool::new(Connector::default(), timeout))
    }

    async fn post(&self, node: SocketAddr, path: &str, body: &Value) -> Reply<Answer> {
        http::ask(self.0.at(node).request(Method::POST, &format!("/{path}")).json(body)).await
    }

    async fn get<T: DeserializeOwned>(&self, node: SocketAddr, path: &str) -> Reply<T> {
        let body = http::ask(self.0.at(node).request(Method::GET, &format!("/{path}"))).await?.accepted()?;
        serde_json::from_slice(&body).map_err(|error| format!("/{path}: {error}").into())
    }

    async fn status(&self, node: SocketAddr) -> Reply<Status> {
        self.get(node, "status").await
    }

    /// Whether the node leads, by a linearizable read, which a leader answers only after a majority has confirmed it. A follower
    /// names the leader, which is the inner error.
    async fn confirm_leader(&self, node: SocketAddr) -> Reply<Result<(), NodeId>> {
        let answer = http::ask(self.0.at(node).request(Method::GET, &format!("/kv/{OWN_KEY}"))).await?;
        match (answer.status, leader_hint(&answer)) {
            (200 | 404, _) => Ok(Ok(())),
            (421, Some(leader)) => Ok(Err(leader)),
            _ => Err(answer.text().into()),
        }
    }

    /// Checks that `follower` has applied all entries that the leader has committed. It does not wait for them.
    async fn confirm_follower(&self, follower: &Peer, leader: &NodeId, nodes: &[Peer]) -> Reply<()> {
        let leader = nodes.iter().find(|peer| peer.node == *leader);
        let leader = leader.ok_or("it follows an unknown node")?;
        if self.confirm_leader(leader.client).await?.is_err() {
            return Err(format!("{} is not the leader", leader.node).into());
        }
        let commit = self.status(leader.client).await?.commit;
        let applied = self.status(follower.client).await?.applied;
        if applied < commit {
            return Err(format!("it has applied {applied} of {commit} committed entries").into());
        }
        Ok(())
    }
}

#[async_trait]
impl StatusProbe for Admin {
    async fn leadership(&self, client: SocketAddr) -> Option<Leadership> {
        let status = self.status(client).await.ok()?;
        Some(Leadership { leads: status.role == "leader", term: status.term })
    }

    /// Both digests are needed: nodes can apply equal entries with different results, and later writes can overwrite a
    /// difference.
    async fn replica(&self, client: SocketAddr) -> Option<Replica> {
        let Digests { applied, applied_digest, state_digest } = self.get(client, "debug/hash").await.ok()?;
        Some(Replica { applied, digest: format!("{applied_digest}-{state_digest}") })
    }

    async fn uncommitted(&self, client: SocketAddr) -> Option<u64> {
        self.status(client).await.ok().map(|status| status.last_index.saturating_sub(status.commit))
    }

    async fn is_intact(&self, client: SocketAddr) -> bool {
        self.status(client).await.is_ok_and(|status| !status.damaged)
    }
}

#[async_trait]
impl Operator for Admin {
    async fn transfer(&self, leader: &Peer, to: &Peer) -> Reply<String> {
        accepted(self.post(leader.client, "leader", &json!({ "to": to.node })).await?)
    }

    async fn operate(&self, operation: &str, _node: &Peer, _nodes: &[Peer]) -> Reply<String> {
        Err(format!("the Raft server has no operation {operation:?}").into())
    }
}

#[async_trait]
impl Membership for Admin {
    /// The list of a follower is accepted only if it has applied all entries that were committed before the request (ReadIndex).
    async fn members(&self, contact: &Peer, nodes: &[Peer]) -> Reply<BTreeSet<NodeId>> {
        if let Err(leader) = self.confirm_leader(contact.client).await? {
            self.confirm_follower(contact, &leader, nodes).await?;
        }
        self.get(contact.client, "members").await.map(Members::all)
    }

    async fn add(&self, contact: &Peer, member: &Peer) -> Reply<String> {
        // The address is `null` because each node has its own address for every other node.
        let body = json!({ "add": { member.node.to_string(): null } });
        accepted(self.post(contact.client, "members", &body).await?)
    }

    /// If the member to remove leads, it gets the request too. Nothing is read before: a leader that is cut off answers no reads,
    /// but it takes the request.
    async fn remove(&self, contact: &Peer, member: &Peer) -> Reply<String> {
        let body = json!({ "remove": [member.node] });
        let mut answer = self.post(contact.client, "members", &body).await?;
        if answer.status == 421 && leader_hint(&answer).as_ref() == Some(&member.node) {
            answer = self.post(member.client, "members", &body).await?;
        }
        accepted(answer)
    }

    async fn promote(&self, contact: &Peer, member: &Peer) -> Reply<String> {
        let Members { voters, outgoing, .. } = self.get(contact.client, "members").await?;
        if voters.contains(&member.node) && outgoing.is_empty() {
            return Ok(format!("{} votes", member.node));
        }
        accepted(self.post(contact.client, "members", &json!({ "promote": [member.node] })).await?)
    }
}

fn accepted(answer: Answer) -> Reply<String> {
    Ok(String::from_utf8_lossy(&answer.accepted()?).into_owned())
}
