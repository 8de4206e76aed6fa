//! The interface of a system under test.
//!
//! A [`Target`] has three parts that vary independently: a [`Provider`] of nodes, [`Clients`] that talk to them,
//! and a [`Control`] for status and administration. A run uses only these, and never asks whether the target is
//! built in, described by a file, an existing cluster or a Maelstrom program.

mod clients;
mod configuration;
mod container;
mod control;
mod crash_policy;
mod executable;
mod nodes;
mod server;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use checker::{AvailabilityLimits, Isolation};
use history::{Framing, NodeId, Roles};
use serde::Serialize;
use workloads::bytes::Limits;
use workloads::{Feature, Promises, Workload};

pub use self::clients::{ClientFinding, ClientOptions, ClientProperties, Clients, ProbeFailure, Routes};
pub use self::configuration::{Configuration, Explored, OptionLists, Unused};
pub use self::container::{Container, ContainerShell, ImageChoice, Inside, image_cache};
pub use self::control::{
    CatchUp, Control, Joins, LeaderLine, Leadership, Membership, NodeProcess, Operator, Peer, Replica,
    ReportedStatus, StatusFields, StatusPoll, StatusProbe, Terms,
};
pub use self::crash_policy::{CrashPolicy, FilePattern};
pub use self::executable::{Diagnosis, Executable, NotFound, by_role};
pub use self::nodes::{
    FirstStart, FixedCount, Milestone, NODE_LIMIT, Node, Peering, Ports, Provider, Readiness, Transport,
};
pub use self::server::{
    Launch, NodeCommand, ProcessOptions, Restart, Server, StackSignal, Start, StopSignal, VersionVariables,
};
use crate::access::AccessOptions;
use crate::etcd::ETCD;
use crate::liar::Liar;
use crate::maelstrom::Maelstrom;
use crate::postgres::POSTGRES;
use crate::raft::Raft;
use crate::system::Missing;

/// The number of consecutive failed elections after which a system counts as unavailable.
const ELECTIONS: u32 = 10;

/// An isolation level for transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IsolationLevel {
    /// The system's own name for it, with hyphens.
    pub name: &'static str,
    /// The isolation that the system guarantees at this level.
    pub promises: Isolation,
}

/// What a system promises its users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Promise {
    /// A sentence.
    pub text: String,
    /// The URL of the documentation that says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

impl Promise {
    /// A promise that is documented at this URL.
    pub fn documented(text: impl Into<String>, source: &str) -> Self {
        Self { text: text.into(), source: Some(source.to_owned()) }
    }
}

/// What is known about a target before a run.
#[derive(Debug, Clone, Copy)]
pub struct Properties<'a> {
    /// The name on the command line and in reports.
    pub name: &'a str,
    /// One line for `list targets`.
    pub description: &'a str,
    /// The nodes of a cluster by default; 1 if it cannot have more.
    pub default_nodes: usize,
    /// The port at which tests expect the server, if a run gives it another.
    pub usual_port: Option<u16>,
    /// The format of messages between nodes; `None` when single messages cannot be distinguished.
    pub framing: Option<Framing>,
    /// The time limit for the start of a node.
    pub start_timeout: Duration,
    /// The election timeout of the nodes. Fault durations scale with it.
    pub election_timeout: Duration,
    /// The largest difference between the wall clocks of two nodes that it tolerates.
    pub clock_offset: Option<Duration>,
    /// How long a client waits for a response.
    pub request_timeout: Duration,
    pub promises: Promises,
    /// The families of functions that it cannot serve beside others.
    pub alone: &'a [Feature],
    /// Whether a node detects corrupted data on its disk and continues to run. If not, its exit after such a fault is expected.
    pub survives_wrong_bytes: bool,
    /// The features that the system supports natively.
    pub offers: &'a [Feature],
    /// The isolation levels of its transactions, the default first. Empty when the level is fixed.
    pub isolation_levels: &'a [IsolationLevel],
    /// Whether a node can answer reads from its own data, which may be stale.
    pub has_local_reads: bool,
    /// Whether a message of a log may become visible late.
    pub has_late_messages: bool,
    /// Whether it responds only to the requests of one workload, which the user has to name.
    pub serves_one_workload: bool,
    /// Whether its description was never run against the real server.
    pub is_never_run: bool,
    /// Of a role: whether scenarios keep each of its nodes with the main node of the same index.
    pub is_colocated: bool,
    /// Whether a run with faults is at best `unknown` without a leader change.
    pub needs_failover: bool,
    /// Whether nodes of two builds may run at the same time.
    pub mixes_versions: bool,
    /// Whether it promises that nodes can go back to the old build after an upgrade; `None` if it does not say.
    pub rollback: Option<bool>,
    pub clients: ClientProperties,
}

impl Properties<'static> {
    /// What most targets have in common.
    pub(crate) const USUAL: Self = Self {
        name: "",
        description: "",
        default_nodes: 5,
        usual_port: None,
        framing: None,
        start_timeout: Duration::from_secs(30),
        election_timeout: Duration::from_secs(1),
        clock_offset: None,
        request_timeout: Duration::from_secs(1),
        promises: Promises::USUAL,
        alone: &[],
        survives_wrong_bytes: false,
        offers: &[],
        isolation_levels: &[],
        has_local_reads: false,
        has_late_messages: false,
        serves_one_workload: false,
        is_never_run: false,
        is_colocated: false,
        needs_failover: false,
        mixes_versions: true,
        rollback: None,
        clients: ClientProperties {
            declares_functions: false,
            can_wait_longer: true,
            is_concurrent: false,
            shares_set: false,
            lacks_absent: false,
            sends_any_value: false,
            sends_any_key: false,
        },
    };
}

/// The faults that a target gets unless the command line names others.
#[derive(Debug, Clone, Default)]
pub struct FaultPolicy {
    pub defaults: DefaultFaults,
    /// Those that `all` stands for; `None` for every fault that a correct system survives.
    pub survived: Option<Vec<String>>,
    /// Those that are added to both.
    pub extra: Vec<String>,
    /// Whether the user chose these, and those in the default options. A run without one of them is not valid.
    pub is_users_choice: bool,
    /// Whether partitions leave the clients connected.
    pub spares_clients: bool,
}

impl FaultPolicy {
    /// All faults that it has by name.
    pub fn listed(&self) -> Vec<String> {
        self.survived.iter().flatten().chain(&self.extra).cloned().collect()
    }
}

/// The faults of a run that names none.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum DefaultFaults {
    /// Those that need no knowledge of the system.
    Basic,
    /// Also power failures, and old leaders that return.
    #[default]
    Extended,
    /// Also wrong wall clocks, which break leases and expiry in many correct systems.
    WithClocks,
    Only(Vec<String>),
}

/// A situation for which the next step depends on the target. The words of a hint decide nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Situation<'a> {
    /// A node is not ready in time. The hint is the name of that limit.
    SlowStart,
    /// A node has exited with status 0 at its start.
    EarlyExit,
    /// A node without a port has exited with status 0 after its start.
    LateExit,
    /// All nodes run, but no write succeeds. `arguments` name the target and its setting in a shell.
    NoWrite { arguments: &'a str },
    /// A fault needs proxies or a switch between the nodes.
    NoPeerLinks,
    /// A run without faults was valid.
    ValidWithoutFaults { nodes: usize },
}

/// What the programs of a target get from the environment of shakedown, besides its [secrets](Configuration::secrets).
#[derive(Debug, Clone, Default)]
pub struct Inheritance {
    /// Whether one of them gets all variables.
    pub is_whole: bool,
    /// The settings of nodes into which a Compose file may have put the values of variables.
    pub texts_of_nodes: Vec<String>,
    /// The variables that have no secrets.
    pub public: Vec<String>,
}

/// A system under test. The first four methods are required; the next ones have defaults, and the last ones are
/// derived from the properties.
pub trait Target: Send + Sync {
    /// Everything about it that does not depend on a run.
    fn properties(&self) -> Properties<'_>;

    /// How its nodes are provided.
    fn provider(&self) -> Provider;

    /// How clients talk to nodes that they reach by these routes.
    fn clients(&self, routes: &Routes) -> Arc<dyn Clients>;

    /// What can be asked or ordered.
    fn control(&self) -> &dyn Control;

    /// Its named roles, each as a system of its own. The first is the main role, which serves the clients.
    fn parts(&self) -> Vec<(&str, &dyn Target)> {
        Vec::new()
    }

    fn part(&self, role: &str) -> Option<&dyn Target> {
        self.parts().into_iter().find(|(name, _)| *name == role).map(|(_, part)| part)
    }

    /// The nodes of all roles, with other numbers for some of them; `None` if it names no roles.
    fn nodes_of_roles(&self, _counts: &BTreeMap<String, usize>) -> Option<Result<Vec<Node>, String>> {
        None
    }

    /// The programs that run once during the start, and exit. They get no faults, and are not among [`Self::nodes`].
    fn jobs(&self) -> Vec<Node> {
        Vec::new()
    }

    /// What can be asked or ordered of one role. [`Self::control`] is that of the role that serves clients.
    fn control_of(&self, role: &str) -> &dyn Control {
        self.part(role).map_or_else(|| self.control(), Target::control)
    }

    /// The environment variables by which the usual tools of the system find the nodes at these addresses. Of two with the same
    /// name the later one counts, and an empty one is to be removed.
    fn tool_variables(&self, _reached: &BTreeMap<NodeId, SocketAddr>) -> Vec<(String, String)> {
        Vec::new()
    }

    fn configuration(&self) -> &dyn Configuration {
        &configuration::Empty
    }

    fn inheritance(&self) -> Inheritance {
        Inheritance::default()
    }

    fn faults(&self) -> FaultPolicy {
        FaultPolicy::default()
    }

    /// What the system promises, with transactions at this level; `None` if that is unknown.
    fn promise(&self, _isolation: Option<IsolationLevel>) -> Option<Promise> {
        None
    }

    /// The target with another setting or server; `None` if it stays the same.
    fn choose(
        &self,
        setting: Option<&str>,
        _server: Option<&Path>,
    ) -> Result<Option<Arc<dyn Target>>, String> {
        match setting {
            None => Ok(None),
            Some(name) => Err(format!("--setting {name}: the target `{}` has no settings", self.name())),
        }
    }

    /// The target with replacements for some of its [`Configuration::values`].
    fn with_values(&self, _values: BTreeMap<String, String>) -> Result<Arc<dyn Target>, String> {
        Err(format!("--value: the target `{}` has no values", self.name()))
    }

    /// The target with its images loaded; `None` if it has none. This is the last choice that is made of a target.
    fn with_images(&self, choice: &ImageChoice) -> Result<Option<Arc<dyn Target>>, String> {
        match choice.replacement {
            None => Ok(None),
            Some(_) => Err(format!("--image: shakedown starts no server of `{}` from an image", self.name())),
        }
    }

    /// The target at the addresses of an existing cluster, or with other TLS settings.
    fn with_access(&self, _options: &AccessOptions) -> Result<Arc<dyn Target>, String> {
        Err(format!("--at: `{}` has no client for an existing cluster, or for TLS", self.name()))
    }

    /// The target whose clients work for the run of this unique name; `None` if they do not use the name.
    fn for_run(&self, _run: &str) -> Option<Arc<dyn Target>> {
        None
    }

    /// The target whose clients and controls have this folder as `{state}`; `None` if they do not use one. Its servers
    /// get the folder with their [`Launch`].
    fn with_state(&self, _folder: &Path) -> Option<Arc<dyn Target>> {
        None
    }

    /// The target as `--test` uses it; `None` if it stays the same.
    fn for_test(&self) -> Result<Option<Arc<dyn Target>>, String> {
        Ok(None)
    }

    /// The target as `shakedown crashes` uses it; `None` if it stays the same.
    fn for_sweep(&self) -> Result<Option<Arc<dyn Target>>, String> {
        Ok(None)
    }

    /// `version` is what the server prints.
    fn crash_policy(&self, _version: &str) -> CrashPolicy {
        CrashPolicy::default()
    }

    /// What the system is known not to accept. A run finds the other limits itself.
    fn limits(&self) -> Limits {
        Limits::default()
    }

    /// The most bytes of a key that a run makes: what the limits leave beside the prefix. A limit of 0 only turns varied names off.
    fn key_room(&self) -> usize {
        match self.limits().key_bytes {
            0 => usize::MAX,
            bytes => bytes.saturating_sub(self.key_prefix().map_or(0, |prefix| prefix.len())),
        }
    }

    /// What all keys of that run begin with, if others may have data in the cluster.
    fn key_prefix(&self) -> Option<String> {
        None
    }

    /// The features that it does not offer there, because they cannot keep to that prefix.
    fn unconfined_features(&self) -> &[Feature] {
        &[]
    }

    /// What has to be installed, apart from its executable.
    fn missing(&self) -> Option<Missing> {
        None
    }

    /// The same, if its functions are unknown until then.
    fn missing_for_client(&self) -> Option<Missing> {
        None
    }

    /// The command line that prints the version; `None` for shakedown's own executable.
    fn version_command(&self, executable: &Path) -> Option<Vec<String>> {
        let is_own = self.provider().executable().is_shakedown();
        (!is_own).then(|| vec![executable.display().to_string(), "--version".to_owned()])
    }

    /// How a command line names the target with another executable: its argument, and the value of `--binary`.
    fn arguments<'a>(&self, binary: Option<&'a Path>) -> (String, Option<&'a Path>) {
        (self.name().to_owned(), binary)
    }

    /// Where it is defined, for messages.
    fn origin(&self) -> String {
        self.name().to_owned()
    }

    /// The workload that its users mean by a name.
    fn workload_name<'a>(&self, typed: &'a str) -> &'a str {
        typed
    }

    /// What they call a workload: the reverse of [`Self::workload_name`].
    fn typed_workload<'a>(&self, name: &'a str) -> &'a str {
        name
    }

    fn hint(&self, _situation: Situation<'_>) -> Option<String> {
        None
    }

    fn name(&self) -> &str {
        self.properties().name
    }

    /// All nodes, with so many of the main role or the usual number. The error is a message about `--nodes`.
    fn nodes(&self, count: Option<usize>) -> Result<Vec<Node>, String> {
        let provider = self.provider();
        let usual = self.properties().default_nodes.max(1);
        let most = if self.is_replicated() { provider.node_limit() } else { 1 };

        let count = count.unwrap_or(usual);
        let of_main_role = self.parts().first().map(|(role, _)| ((*role).to_owned(), count));
        if let Some(nodes) = self.nodes_of_roles(&of_main_role.into_iter().collect()) {
            return nodes.map_err(|reason| format!("--nodes {count}: {reason}"));
        }

        let subject = format!("--nodes {count}: `{}`", self.name());
        if !(1..=most).contains(&count) {
            return Err(format!("{subject} can have between 1 and {most}"));
        }
        provider.nodes(count).map_err(|fixed| format!("{subject} {fixed}"))
    }

    /// The roles of the nodes that [`Self::nodes`] has returned.
    fn roles(&self, nodes: &[Node]) -> Roles {
        Roles::uniform(nodes.iter().map(|node| node.id.clone()).collect())
    }

    /// Whether a cluster can have more than one node.
    fn is_replicated(&self) -> bool {
        self.properties().default_nodes > 1
    }

    fn start_timeout(&self) -> Duration {
        self.properties().start_timeout
    }

    fn election_timeout(&self) -> Duration {
        self.properties().election_timeout
    }

    fn request_timeout(&self) -> Duration {
        self.properties().request_timeout
    }

    /// How long the system may be unavailable: while faults leave a majority, and after they were healed. The limits include a
    /// request timeout, because a client that waits for a lost response sends no other request.
    fn availability(&self) -> AvailabilityLimits {
        let limit = ELECTIONS * self.election_timeout() + self.request_timeout();
        AvailabilityLimits { gap: limit, recovery: limit }
    }

    fn offers(&self) -> &[Feature] {
        self.properties().offers
    }

    /// The features that a workload needs and the system does not support.
    fn lacks(&self, workload: &dyn Workload) -> Vec<Feature> {
        // Its features are those of all its workloads, and a program has those of one.
        let is_several = self.properties().serves_one_workload && workload.has_parts();
        workload.lacks(if is_several { &[] } else { self.offers() })
    }
}

/// Every target, in the order of `list targets`.
pub fn all() -> Vec<Box<dyn Target>> {
    vec![
        Box::new(Raft),
        Box::new(ETCD.clone()),
        Box::new(POSTGRES.clone()),
        Box::new(Liar),
        Box::new(Maelstrom::default()),
    ]
}

/// The target with that name.
pub fn find(name: &str) -> Option<Box<dyn Target>> {
    all().into_iter().find(|target| target.name() == name)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The second of three nodes.
    pub(crate) fn launch() -> Launch {
        let address = |n: usize| SocketAddr::from(([127, 0, 0, n as u8], 8001));
        Launch {
            node: NodeId::numbered(2),
            data: "/run/nodes/n2/data".into(),
            trace: "trace".into(),
            client_listen: address(2),
            peer_listen: address(2),
            peers: (1..=3).map(|n| (NodeId::numbered(n), address(50 + n))).collect(),
            cluster: [].into(),
            mutant: None,
            joins: None,
            contact: None,
            is_empty: true,
            loses_power: false,
            serves_commands: false,
            state: "state".into(),
            run: "/run".into(),
        }
    }

    #[test]
    fn every_second_raft_node_makes_snapshots_early() {
        let args = |n| Raft.command(&Launch { node: NodeId::numbered(n), ..launch() }).args;
        assert_eq!([1, 2, 3].map(|n| args(n).contains(&"--snapshot-entries".into())), [true, false, true]);
    }

    #[test]
    fn joining_etcd_node_lists_only_current_members() {
        let args =
            ETCD.command(&Launch { joins: Some([1, 2].map(NodeId::numbered).into()), ..launch() }).args;
        let has = |wanted: &str| args.iter().any(|arg| arg == wanted);
        assert!(has("--initial-cluster-state=existing"), "{args:?}");
        assert!(has("--initial-cluster=n1=http://127.0.0.51:8001,n2=http://127.0.0.52:8001"), "{args:?}");
    }
}
