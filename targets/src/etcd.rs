//! etcd 3.4 and later through its HTTP/JSON gateway (`/v3/kv/*`).
//!
//! It guarantees strict serializability for key-value requests. Serializable reads are answered from the local state of the
//! contacted member and may be stale. Every member advertises one peer address, because members with different peer lists refuse
//! to form a cluster. Links therefore attribute connections when they accept them.
//!
//! Members can be added and removed. There is no operation that restores a snapshot: `etcdctl snapshot restore` creates a new
//! cluster with new ids and drops later writes, so it cannot be applied to a cluster that clients use.
//!
//! 3.4.20 to 3.4.41 have a known rare stale read after a pause (etcd #20418). It is reported as a violation.

mod client;
mod login;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;
use internal::cluster::Reply;
use serde::Deserialize;
use serde_json::{Value, json};
use workloads::{Client, Feature};

use self::client::{EtcdClient, encode, range_end};
use self::login::{EtcdClients, Token};
use crate::access::{Access, AccessOptions, Connector, HttpPool, Wire};
use crate::existing::{Existing, Shareable};
use crate::values::{ServerOption, ServerOptions, UNSET};
use crate::{
    ClientOptions, ClientProperties, Clients, Configuration, Control, CrashPolicy, Executable,
    IsolationLevel, Launch, Leadership, Membership, NodeCommand, Operator, Peer, Peering, ProcessOptions,
    Promise, Properties, Provider, Replica, Routes, Server, StatusFields, StatusProbe, Target, http,
};

/// With the default heartbeat interval of 100 ms, short runs would spend most of their time in elections.
const HEARTBEAT_MS: u64 = 50;
/// Ten heartbeats, as etcd's documentation recommends.
const ELECTION_MS: u64 = 500;
/// The usual `snapshot_count`, which crash tests have.
const SNAPSHOT_ENTRIES: u32 = 500;
/// Older revisions are compacted every five minutes.
const KEPT_REVISIONS: u64 = 100_000;
/// The most that etcd's documentation suggests.
const QUOTA_BYTES: u64 = 8 << 30;
/// A member that lacks more entries than this gets a snapshot.
const KEPT_ENTRIES: u32 = 100;
const DEFAULT_KEPT_ENTRIES: u32 = 5000;
/// Timeout of a status request on loopback.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Keys per request for a digest. Most values are short, so a response has a few MiB at most.
const PAGE_KEYS: usize = 1000;
/// Timeout of such a request.
const PAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// The smallest key. As `range_end` it means that the range is unbounded.
const FIRST_KEY: &str = "\0";
/// Timeout of an operation. A defragmentation blocks its node.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(8);
/// Timeout of a membership change or a linearizable read. A node without a quorum does not answer.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(2);

/// <https://etcd.io/docs/v3.5/op-guide/configuration/>
const OPTIONS: &[ServerOption] = &[
    // The log is compacted after so many entries, so that short runs also cover that. The default is 10,000 or more.
    ServerOption { name: "snapshot_count", option: "snapshot-count", explored: &["500", "50"] },
    // It is off in 3.4, and on since 3.5.
    ServerOption { name: "pre_vote", option: "pre-vote", explored: &[UNSET, "false", "true"] },
    // How far the database may be behind the log after a crash; by default 100 ms.
    ServerOption { name: "batch_interval", option: "backend-batch-interval", explored: &[UNSET, "2s"] },
];

#[derive(Debug, Clone)]
pub struct Etcd {
    options: ServerOptions,
}

/// etcd with its usual values.
pub static ETCD: Etcd = Etcd { options: ServerOptions::usual(OPTIONS) };

impl Target for Etcd {
    fn properties(&self) -> Properties<'_> {
        Properties {
            usual_port: Some(2379),
            name: "etcd",
            description: "etcd 3.4 and later over its JSON gateway; linearizable (`--read-consistency local` = serializable reads)",
            election_timeout: Duration::from_millis(ELECTION_MS),
            request_timeout: Duration::from_millis(1500),
            // No lists: Jepsen's client for etcd emulates them by reading, extending and writing back a text. No leader and members: a
            // node reports the leader of a term before that term is durable, and member lists have no revisions.
            offers: &[
                Feature::Registers,
                Feature::CompareAndSet,
                Feature::Deletes,
                Feature::Creates,
                Feature::Set,
                Feature::Transactions,
                Feature::Guards,
                Feature::Watches,
                Feature::Leases,
            ],
            has_local_reads: true,
            clients: ClientProperties::ANY_BYTES,
            ..Properties::USUAL
        }
    }

    fn provider(&self) -> Provider {
        Provider::on_any_port(self.clone(), Peering::Advertised)
    }

    fn clients(&self, _routes: &Routes) -> Arc<dyn Clients> {
        Arc::new(self.clone())
    }

    fn control(&self) -> &dyn Control {
        self
    }

    fn tool_variables(&self, reached: &BTreeMap<NodeId, SocketAddr>) -> Vec<(String, String)> {
        tool_variables(&Vec::from_iter(reached.values().copied()), false)
    }

    fn configuration(&self) -> &dyn Configuration {
        &self.options
    }

    fn with_values(&self, values: BTreeMap<String, String>) -> Result<Arc<dyn Target>, String> {
        Ok(Arc::new(Self { options: self.options.with(values)? }))
    }

    fn with_images(&self, choice: &crate::ImageChoice) -> Result<Option<Arc<dyn Target>>, String> {
        crate::in_image::chosen(self.clone(), choice)
    }

    fn with_access(&self, options: &AccessOptions) -> Result<Arc<dyn Target>, String> {
        Existing::target(self.clone(), options)
    }

    fn crash_policy(&self, version: &str) -> CrashPolicy {
        let numbers: Vec<u32> = version.split(['.', '-']).map_while(|number| number.parse().ok()).collect();
        let kept = if numbers[..] >= [3, 5, 14][..] { KEPT_ENTRIES } else { DEFAULT_KEPT_ENTRIES };
        CrashPolicy {
            snapshot_lag: Some(kept + SNAPSHOT_ENTRIES),
            // A log without the members never elects a leader: https://github.com/etcd-io/etcd/issues/12578
            has_fragile_first_start: true,
            ..CrashPolicy::default()
        }
    }

    fn promise(&self, _isolation: Option<IsolationLevel>) -> Option<Promise> {
        let text = "Key-value requests are strictly serializable, except for serializable reads, which may be stale. \
                    Watches deliver every change once and in order, back to the last compaction.";
        Some(Promise::documented(text, "https://etcd.io/docs/v3.5/learning/api_guarantees/"))
    }
}

impl Server for Etcd {
    fn executable(&self) -> Executable {
        Executable::InPath { name: "etcd", package: "etcd-server", versions: None }
    }

    fn process(&self) -> ProcessOptions {
        ProcessOptions {
            // When all members run a new minor version it becomes the version of the cluster, and older servers refuse to join.
            downgrade_refusals: &[
                "invalid downgrade; server version is lower than determined cluster version",
            ],
            stack_signal: Some(crate::StackSignal::Quit),
            version_variables: Some(kept_entries),
            ..ProcessOptions::default()
        }
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        // The list of a new member must match the current members exactly.
        let cluster: Vec<String> =
            launch.members().map(|(node, address)| format!("{node}=http://{address}")).collect();
        let advertised = launch.peers[&launch.node];
        let settings = [
            ("name", launch.node.to_string()),
            ("data-dir", launch.data.display().to_string()),
            ("listen-client-urls", format!("http://{}", launch.client_listen)),
            ("advertise-client-urls", format!("http://{}", launch.client_listen)),
            ("listen-peer-urls", format!("http://{}", launch.peer_listen)),
            ("initial-advertise-peer-urls", format!("http://{advertised}")),
            ("initial-cluster", cluster.join(",")),
            ("initial-cluster-state", if launch.joins.is_some() { "existing" } else { "new" }.to_owned()),
            ("initial-cluster-token", "shakedown".to_owned()),
            ("heartbeat-interval", HEARTBEAT_MS.to_string()),
            ("election-timeout", ELECTION_MS.to_string()),
            // The check requires that every member has been connected for five seconds, which is rarely true under faults.
            // Its purpose is to protect the quorum, and the nemesis does that itself.
            ("strict-reconfig-check", "false".to_owned()),
            // By default etcd keeps every revision, and refuses all writes at 2 GiB, which a load reaches within hours.
            ("auto-compaction-mode", "revision".to_owned()),
            ("auto-compaction-retention", KEPT_REVISIONS.to_string()),
            ("quota-backend-bytes", QUOTA_BYTES.to_string()),
            ("logger", "zap".to_owned()),
        ];
        let settings = settings.into_iter().chain(self.options.given());
        let args = settings.map(|(name, value)| format!("--{name}={value}")).collect();
        NodeCommand { args, ..NodeCommand::default() }
    }

    fn forbidden_log(&self) -> Vec<&str> {
        vec!["panic:", "fatal error:", "runtime error:", "\"level\":\"panic\"", "\"level\":\"fatal\""]
    }
}

/// The setting is new in 3.5.14, and has another name since 3.6, which refuses to get both names. Releases without it ignore a
/// variable, but would reject an option.
fn kept_entries(version: &str) -> Vec<(String, String)> {
    let is_experimental = version.contains("etcd Version: 3.5.");
    let prefix = if is_experimental { "ETCD_EXPERIMENTAL" } else { "ETCD" };

    vec![(format!("{prefix}_SNAPSHOT_CATCHUP_ENTRIES"), KEPT_ENTRIES.to_string())]
}

/// The environment by which `etcdctl` finds a cluster.
pub(crate) fn tool_variables(addresses: &[SocketAddr], uses_tls: bool) -> Vec<(String, String)> {
    let scheme = if uses_tls { "https" } else { "http" };
    let urls = Vec::from_iter(addresses.iter().map(|address| format!("{scheme}://{address}")));
    vec![("ETCDCTL_ENDPOINTS".to_owned(), urls.join(","))]
}

impl Shareable for Etcd {
    const WIRE: Wire = Wire::Http;
    const PORT: Option<u16> = Some(2379);

    fn confined_clients(connector: Connector, prefix: String) -> Arc<dyn Clients> {
        Arc::new(EtcdClients { connector, prefix, ..EtcdClients::default() })
    }

    fn shared_tool_variables(access: &Access, addresses: &[SocketAddr]) -> Vec<(String, String)> {
        let tls = &access.tls.options;
        let login = access.login.user.as_ref().zip(access.login.password.as_ref());
        let given = [
            ("ETCDCTL_USER", login.map(|(user, password)| format!("{user}:{password}"))),
            ("ETCDCTL_CACERT", tls.ca.clone()),
            ("ETCDCTL_CERT", tls.cert.clone()),
            ("ETCDCTL_KEY", tls.key.clone()),
            ("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", tls.insecure.then(|| "true".to_owned())),
        ];

        let mut variables = tool_variables(addresses, access.clients_use_tls);
        variables.extend(given.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
        variables
    }

    fn confined_probe(connector: Connector, prefix: String) -> Box<dyn StatusProbe> {
        Box::new(Admin { http: HttpPool::new(connector, PAGE_TIMEOUT), prefix, token: Arc::default() })
    }
}

impl Clients for Etcd {
    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        EtcdClients::default().client(options)
    }
}

impl Control for Etcd {
    fn status_probe(&self, _routes: &Routes) -> Box<dyn StatusProbe> {
        Box::new(Admin::new(PAGE_TIMEOUT))
    }

    fn has_shards(&self) -> Option<bool> {
        Some(false)
    }

    fn reports(&self) -> StatusFields {
        StatusFields::ALL
    }

    fn operations(&self) -> Vec<&str> {
        vec!["compact", "defragment", "snapshot"]
    }

    /// `snapshot` only reads the data.
    fn default_operations(&self) -> Vec<&str> {
        vec!["compact", "defragment"]
    }

    fn operator(&self) -> Option<Box<dyn Operator>> {
        Some(Box::new(Admin::new(OPERATION_TIMEOUT)))
    }

    fn membership(&self) -> Option<Box<dyn Membership>> {
        Some(Box::new(Admin::new(MEMBERSHIP_TIMEOUT)))
    }
}

/// Asks members for their state, and administers them.
struct Admin {
    http: HttpPool,
    /// Only keys that begin with it are read.
    prefix: String,
    token: Arc<Token>,
}

#[async_trait]
impl StatusProbe for Admin {
    async fn leadership(&self, client: SocketAddr) -> Option<Leadership> {
        let status: Value = self.status(client).await?.json().ok()?;
        let leads = status.get("header")?["member_id"].as_str().is_some_and(|id| status["leader"] == id);
        let term = status["raftTerm"].as_str().and_then(|term| term.parse().ok());
        Some(Leadership { leads, term: term.unwrap_or(0) })
    }

    /// A user who may not ask for the status can still use keys.
    async fn is_ready(&self, client: SocketAddr) -> bool {
        self.status(client).await.is_some_and(|answer| [200, 403].contains(&answer.status))
    }

    /// A member is healthy if it knows a leader, has no alarm, and can read: <https://etcd.io/docs/v3.5/op-guide/monitoring/#health-check>.
    async fn health(&self, client: SocketAddr) -> Option<Reply<()>> {
        let url = format!("http://{client}/health");
        let asked = async {
            let request = self.http.request(client, reqwest::Method::GET, &url)?;
            let answer = http::exchange(request).await.map_err(|error| error.to_string())?;
            if answer.status == 200 { Ok(()) } else { Err(answer.rejected().to_string()) }
        };
        Some(asked.await.map_err(|error: String| format!("{url}: {error}").into()))
    }

    async fn replica(&self, client: SocketAddr) -> Option<Replica> {
        self.replica_at(client, 0).await
    }

    /// A digest of a member's data: all keys at one revision, with their values, revisions and leases. Revision 0 is the latest.
    /// `None` when the member does not answer, has not reached the revision, or has compacted it.
    ///
    /// A member answers serializable ranges from its own store, and keeps old revisions until they are compacted. So members are
    /// compared at a revision that all of them have reached. The hashes of `/v3/maintenance` are not suitable: 3.4 to 3.5.9 only have
    /// a hash of the whole backend. It differs while members delete compacted revisions, each at its own pace, and after an upgrade,
    /// which writes additional keys into the backend.
    ///
    /// Earlier states of a key are not compared.
    async fn replica_at(&self, client: SocketAddr, applied: u64) -> Option<Replica> {
        let mut digest = DefaultHasher::new();
        let hash = |state: KeyState| {
            state.hash(&mut digest);
            Some(state.key)
        };
        let revision = (applied > 0).then(|| applied.to_string());
        let end = range_end(&self.prefix);
        let range = if self.prefix.is_empty() { [FIRST_KEY; 2] } else { [&*self.prefix, &*end] };
        let revision = self.at(client).read_range(range, PAGE_KEYS, revision, hash).await.ok()?;
        Some(Replica { applied: revision.parse().ok()?, digest: format!("{:016x}", digest.finish()) })
    }
}

#[async_trait]
impl Operator for Admin {
    async fn transfer(&self, leader: &Peer, to: &Peer) -> Reply<String> {
        let status = self.request(to.client, "maintenance/status", json!({})).await?;
        let member = status["header"]["member_id"].as_str().ok_or("the status has no member_id")?;
        self.request(leader.client, "maintenance/transfer-leadership", json!({"targetID": member})).await?;
        Ok(format!("transferred leadership to member {member}"))
    }

    async fn operate(&self, operation: &str, node: &Peer, _nodes: &[Peer]) -> Reply<String> {
        let node = node.client;
        match operation {
            "compact" => {
                let read = self.read(node).await?;
                let revision = read["header"]["revision"].as_str().ok_or("the response has no revision")?;
                self.request(node, "kv/compaction", json!({"revision": revision})).await?;
                Ok(format!("compacted to revision {revision}"))
            }
            "defragment" => {
                self.request(node, "maintenance/defragment", json!({})).await?;
                Ok("defragmented".to_owned())
            }
            "snapshot" => {
                let bytes = self.send(node, "maintenance/snapshot", json!({})).await?.len();
                Ok(format!("read a snapshot of {bytes} bytes (base64 in JSON)"))
            }
            other => Err(format!("etcd has no operation {other:?}").into()),
        }
    }
}

#[async_trait]
impl Membership for Admin {
    async fn members(&self, contact: &Peer, nodes: &[Peer]) -> Reply<BTreeSet<NodeId>> {
        // The member list is local state of the node. A preceding linearizable read ensures that it is up to date.
        self.read(contact.client).await?;
        self.list_members(contact.client).await?.iter().map(|member| Ok(member.node(nodes)?)).collect()
    }

    async fn add(&self, contact: &Peer, member: &Peer) -> Reply<String> {
        let urls = json!({"peerURLs": [format!("http://{}", member.address)]});
        let added = self.request(contact.client, "cluster/member/add", urls).await?;
        let id = added["member"]["ID"].as_str().ok_or("the response has no member ID")?;
        Ok(format!("added {} as member {id}", member.address))
    }

    async fn remove(&self, contact: &Peer, member: &Peer) -> Reply<String> {
        let (members, peer) = (self.list_members(contact.client).await?, member.address);
        let member = members.iter().find(|member| member.peer() == Ok(peer));
        let id = &member.ok_or_else(|| format!("{peer} is not a member"))?.id;
        self.request(contact.client, "cluster/member/remove", json!({"ID": id})).await?;
        Ok(format!("removed member {id} at {peer}"))
    }
}

/// What is compared of a key. The gateway omits an empty value and a lease of 0. All other fields are required.
#[derive(Deserialize, Hash)]
struct KeyState {
    key: String,
    #[serde(default)]
    value: String,
    create_revision: String,
    mod_revision: String,
    version: String,
    #[serde(default)]
    lease: String,
}

#[derive(Deserialize)]
struct Members {
    members: Vec<Member>,
}

/// A member. Its name is empty until it has started, so it is identified by its peer URL.
#[derive(Deserialize)]
struct Member {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

impl Member {
    /// The node that has the advertised address of this member.
    fn node(&self, nodes: &[Peer]) -> Result<NodeId, String> {
        let address = self.peer()?;
        let node = nodes.iter().find(|node| node.address == address);
        node.map(|node| node.node.clone())
            .ok_or_else(|| format!("a member advertises {address}, which belongs to no node"))
    }

    /// The peer address. A member with none, several or an https URL is an error.
    fn peer(&self) -> Result<SocketAddr, String> {
        let address = |url: &String| url.strip_prefix("http://")?.parse().ok();
        match &self.peer_urls[..] {
            [url] => address(url).ok_or_else(|| format!("member {} advertises {url}", self.id)),
            urls => Err(format!("member {} advertises {urls:?}", self.id)),
        }
    }
}

impl Admin {
    fn new(timeout: Duration) -> Self {
        Self {
            http: HttpPool::new(Connector::default(), timeout),
            prefix: String::new(),
            token: Arc::default(),
        }
    }

    async fn status(&self, node: SocketAddr) -> Option<http::Answer> {
        let limit = self.http.connector.allowing_for_distance(STATUS_TIMEOUT);
        tokio::time::timeout(limit, self.at(node).call("maintenance/status", &json!({}))).await.ok()?.ok()
    }

    /// A client that reads the member's own store.
    fn at(&self, address: SocketAddr) -> EtcdClient {
        EtcdClient {
            server: self.http.at(address),
            token: self.token.clone(),
            prefix: self.prefix.clone(),
            serializable: true,
        }
    }

    /// The members according to the local state of the node.
    async fn list_members(&self, node: SocketAddr) -> Reply<Vec<Member>> {
        let path = "cluster/member/list";
        let answer = self.send(node, path, json!({})).await?;
        let listed: Members = serde_json::from_slice(&answer).map_err(|error| format!("{path}: {error}"))?;
        Ok(listed.members)
    }

    /// A linearizable read of nothing.
    async fn read(&self, node: SocketAddr) -> Reply<Value> {
        self.request(node, "kv/range", json!({"key": encode("k"), "count_only": true})).await
    }

    async fn request(&self, node: SocketAddr, path: &str, body: Value) -> Reply<Value> {
        let answer = self.send(node, path, body).await?;
        serde_json::from_slice(&answer).map_err(|error| format!("{path}: {error}").into())
    }

    async fn send(&self, node: SocketAddr, path: &str, body: Value) -> Reply<Vec<u8>> {
        let answer = http::ask(self.at(node).post(path, &body)).await;
        answer.and_then(http::Answer::accepted).map_err(|error| error.about(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_identified_by_their_peer_urls() {
        let text = r#"{"header":{"member_id":"13"},"members":[
            {"ID":"1726716185390713526","name":"n2","peerURLs":["http://127.0.0.2:2380"],"clientURLs":["http://127.0.0.2:2379"]},
            {"ID":"4919374818554738628","peerURLs":["http://127.0.0.3:2380"]},
            {"ID":"7","peerURLs":["https://elsewhere"]}]}"#;
        let members = serde_json::from_str::<Members>(text).unwrap().members;
        let peers: Vec<Result<SocketAddr, String>> = members.iter().map(Member::peer).collect();
        let address = |text: &str| Ok(text.parse::<SocketAddr>().unwrap());
        assert_eq!(peers[..2], [address("127.0.0.2:2380"), address("127.0.0.3:2380")]);
        assert_eq!(peers[2], Err("member 7 advertises https://elsewhere".to_owned()));
        assert_eq!(members[1].id, "4919374818554738628");
    }
}
