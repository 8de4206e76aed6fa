//! The process of a node that shakedown starts: its command, how it is stopped, and its logs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use history::NodeId;
use internal::lists::Order;
use serde::Deserialize;

use super::{Container, Executable, FilePattern};

/// How to run one node. The nodes of a cluster may share one, or each have its own.
pub trait Server: Send + Sync {
    /// Where the executable comes from.
    fn executable(&self) -> Executable;

    /// Its container, if it runs from an image.
    fn container(&self) -> Option<&Arc<Container>> {
        None
    }

    fn process(&self) -> ProcessOptions {
        ProcessOptions::default()
    }

    /// The command line and environment of a node.
    fn command(&self, launch: &Launch) -> NodeCommand;

    /// The command that initializes the cluster once, when all nodes listen. Only the first node is asked.
    fn initialization(&self, _launch: &Launch) -> Option<Vec<String>> {
        None
    }

    /// The command that runs once after that, when all nodes are ready: to load a schema, for example.
    fn preparation(&self, _launch: &Launch) -> Option<Vec<String>> {
        None
    }

    /// Strings that must not occur in its logs, such as the beginnings of panics and failed assertions.
    fn forbidden_log(&self) -> Vec<&str>;

    /// Strings of harmless lines, which may contain a forbidden one.
    fn allowed_log(&self) -> Vec<&str> {
        Vec::new()
    }

    /// The files that hold no data: by their path from the directory of the node, or in its container.
    fn scratch(&self) -> Vec<FilePattern> {
        Vec::new()
    }

    /// The patterns of the log files that it writes beside its output.
    fn log_patterns(&self) -> Vec<String> {
        Vec::new()
    }

    /// These files as far as they exist, each with its pattern. `data` is where the node's data is stored.
    fn own_logs(&self, _node: &NodeId, _directory: &Path, _data: &Path) -> Vec<(String, PathBuf)> {
        Vec::new()
    }
}

/// How the process of a node is started and stopped.
#[derive(Debug, Clone, Copy, Default)]
pub struct ProcessOptions {
    pub start: Start,
    pub stop_signal: StopSignal,
    pub stack_signal: Option<StackSignal>,
    pub restart: Restart,
    /// Whether the program refuses to run as root.
    pub refuses_root: bool,
    /// Whether it may create Unix sockets in its directory, whose paths have to be short.
    pub needs_short_path: bool,
    /// Whether its working directory is its data directory, and not the directory of the node.
    pub starts_in_data: bool,
    /// Log messages of a build that is too old for data, or for a cluster, that a newer one has used. An exit
    /// with one of them is expected when an upgrade is reverted.
    pub downgrade_refusals: &'static [&'static str],
    /// For a program whose releases name a setting differently.
    pub version_variables: Option<VersionVariables>,
}

/// The environment variables of a build that prints this for `--version`. The text is empty if that is unknown, as for an image.
pub type VersionVariables = fn(&str) -> Vec<(String, String)>;

/// How the executable of a node is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Start {
    /// Directly, under its file name.
    #[default]
    ByName,
    /// Under its whole path, and by its interpreter if it is a script.
    ByPath,
    /// By this shell script. `$0` is the path of the program, and `$@` has the arguments of [`Server::command`].
    Launcher(&'static str),
}

/// What happens when a node exits by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Restart {
    /// The exit is a crash.
    #[default]
    No,
    /// It is started again if it has a failure status that a fault explains.
    OnFailure,
    /// It is also started again after status 0, at any time.
    Always,
}

/// The signal for an orderly stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum StopSignal {
    #[default]
    Term,
    Int,
    Quit,
}

/// The signal at which a server prints its stacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum StackSignal {
    Quit,
    Abrt,
    Usr1,
    Usr2,
}

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct Launch {
    pub node: NodeId,
    /// Its data directory.
    pub data: PathBuf,
    /// The folder that all commands of the run share.
    pub state: PathBuf,
    /// The directory of the run, as the nodes without an image see it.
    pub run: PathBuf,
    /// The file for a trace of its protocol, one event per line. Disk faults do not affect it.
    pub trace: PathBuf,
    /// The address on which it listens for clients.
    pub client_listen: SocketAddr,
    /// The address on which it listens for peers.
    pub peer_listen: SocketAddr,
    /// The address by which it reaches each node of its role, including itself. Under
    /// [`Advertised`](super::Peering::Advertised) it is the same for all nodes.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The same for the nodes of all roles.
    pub cluster: BTreeMap<NodeId, SocketAddr>,
    /// The mutant to run, for targets that have mutants.
    pub mutant: Option<String>,
    /// The members, including this node, when it joins an existing cluster with an empty data directory; `None` when it starts a
    /// new cluster together with the other nodes.
    pub joins: Option<BTreeSet<NodeId>>,
    /// The member through which it joins that cluster.
    pub contact: Option<NodeId>,
    /// Whether it has no data yet: at its first start, and at the first after it has lost them.
    pub is_empty: bool,
    /// Whether its disk can lose unsynced data.
    pub loses_power: bool,
    /// Whether commands of the user make the load.
    pub serves_commands: bool,
}

impl Launch {
    /// The peers that are members, by their number: `n10` comes after `n2`.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&NodeId, &SocketAddr)> {
        let mut peers: Vec<_> = self.peers.iter().collect();
        peers.order_by_key(|(node, _)| node.0.len());
        peers.into_iter().filter(|(node, _)| self.joins.as_ref().is_none_or(|members| members.contains(node)))
    }
}

/// The command line and environment of a node, without its executable.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeCommand {
    /// The arguments, without the name of the program.
    pub args: Vec<String>,
    /// Environment variables in addition to those that every node has.
    pub env: BTreeMap<String, String>,
    /// Files that are written into the directory of the node before its first start, by their path in it. An
    /// absolute path is one in its container.
    pub files: BTreeMap<PathBuf, String>,
    /// The working directory, if it is not one of the node's own.
    pub directory: Option<PathBuf>,
}
