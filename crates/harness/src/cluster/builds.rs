//! The nodes of a run with two builds. Each is asked as the description of its present build says, and those that only one build
//! has start or stop at the upgrade.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use history::{NodeId, Role, Roles};
use machine::process::Age;
use targets::{Inside, Node, Routes, Server, Target};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::RunCluster;
use super::controls::{self, RoleControl};
use crate::plan::upgrade::TwoBuilds;

/// What the cluster knows of the new build. Its own fields have the build with which each node starts first.
pub(super) struct NewBuild {
    pub(super) target: Arc<dyn Target>,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub(super) jobs: Vec<Node>,
    /// The roles that seem equal in both builds.
    pub(super) unchanged: Vec<String>,
    /// See [`TwoBuilds::same_jobs`].
    pub(super) same_jobs: Vec<String>,
    pub(super) controls: BTreeMap<NodeId, Arc<RoleControl>>,
    pub(super) insides: BTreeMap<NodeId, Inside>,
    /// The nodes that only one build has.
    pub(super) only_in: BTreeMap<NodeId, Age>,
    /// Set when the upgrade waits for the first start of a role.
    pub(super) has_added: AtomicBool,
    /// Why the run cannot decide the upgrade, as a sentence.
    pub(super) lack: Option<String>,
}

impl NewBuild {
    /// `target` is that of the new build. `routes` lead past the links, and into the containers of the new build.
    pub(super) fn of(both: &TwoBuilds, target: Arc<dyn Target>, routes: Routes) -> Self {
        let new = &both.new;
        Self {
            nodes: new.nodes.iter().map(|node| (node.id.clone(), node.clone())).collect(),
            jobs: new.target.jobs(),
            unchanged: both.unchanged.clone(),
            same_jobs: both.same_jobs.clone(),
            controls: controls::open(&*target, &new.roles(), &routes),
            insides: routes.containers,
            only_in: nodes_of_one(both),
            has_added: AtomicBool::new(false),
            lack: both.lack(),
            target,
        }
    }
}

fn nodes_of_one(builds: &TwoBuilds) -> BTreeMap<NodeId, Age> {
    let TwoBuilds { old, new, .. } = builds;
    let added =
        new.nodes.iter().filter(|node| old.node(&node.id).is_none()).map(|node| (node.id.clone(), Age::New));
    let removed =
        old.nodes.iter().filter(|node| new.node(&node.id).is_none()).map(|node| (node.id.clone(), Age::Old));
    added.chain(removed).collect()
}

impl RunCluster {
    /// The new build, if the node has it.
    pub(super) fn new_build_of(&self, node: &NodeId) -> Option<&NewBuild> {
        let new = self.new_build.as_ref()?;
        let age = self.processes.age(node).or_else(|| new.only_in.get(node).copied());
        (age == Some(Age::New)).then_some(new)
    }

    /// Whether a node has the old build, or a job of the new one has yet to run.
    pub(crate) fn has_old_build(&self) -> bool {
        self.nodes.iter().any(|node| self.processes.age(node) == Some(Age::Old))
            || !self.nodes_only_in(Age::Old, false).is_empty()
            || !self.due_jobs().is_empty()
    }

    /// A node as its present build describes it.
    pub(super) fn described(&self, node: &NodeId) -> &Node {
        &self.new_build_of(node).map_or(&self.planned, |new| &new.nodes)[node]
    }

    pub(super) fn inside(&self, node: &NodeId) -> Option<&Inside> {
        self.new_build_of(node).map_or(&self.insides, |new| &new.insides).get(node)
    }

    /// An address of a node with the port of its present build.
    pub(super) fn with_present_port(&self, node: &NodeId, address: SocketAddr) -> SocketAddr {
        let [first, present] = [&self.planned[node], self.described(node)]
            .map(|node| node.fixed_ports().and_then(|ports| ports.clients.first().copied()));
        if first == present {
            address
        } else {
            SocketAddr::new(address.ip(), present.unwrap_or(super::network::NO_PORT))
        }
    }

    /// The roles without the nodes that the present build lacks.
    pub(super) fn present_roles(&self) -> Roles {
        let mut all = self.roles.all().to_vec();
        for role in &mut all {
            role.nodes.retain(|node| !self.processes.is_absent(node));
        }
        all.retain(|role| !role.nodes.is_empty());

        let names = Vec::from_iter(all.iter().map(|role| role.name.clone()));
        for role in &mut all {
            role.needs.retain(|name| names.contains(name));
            role.after.retain(|name| names.contains(name));
        }
        Roles::new(all).with_shards(&self.roles_with_shards())
    }

    /// The nodes that only this build has, and that run or do not.
    pub(super) fn nodes_only_in(&self, age: Age, are_absent: bool) -> Vec<NodeId> {
        let only_in =
            |node: &&NodeId| self.new_build.as_ref().is_some_and(|new| new.only_in.get(*node) == Some(&age));
        let nodes = self.nodes.iter().filter(only_in);
        nodes.filter(|node| self.processes.is_absent(node) == are_absent).cloned().collect()
    }

    /// Whether the end of a node is a failure of the start that is being waited for. Faults end the others.
    pub(super) fn is_starting(&self, node: &NodeId) -> bool {
        let added = self.new_build.as_ref().filter(|new| new.has_added.load(Ordering::Relaxed));
        added.is_none_or(|new| new.only_in.get(node) == Some(&Age::New) && !self.processes.is_absent(node))
    }

    /// The absent nodes of the first role that can start in the change to a build.
    pub(super) fn next_nodes_of(&self, age: Age) -> Option<Vec<NodeId>> {
        let absent = self.nodes_only_in(age, true);

        // If versions cannot be mixed, a node gets its build some time before it starts.
        let is_rolling = self.upgrade.as_ref().is_some_and(|passes| passes.mixes_versions);
        let is_due = |node: &NodeId| {
            let is_stopped = !is_rolling && !self.processes.is_running(node);
            absent.contains(node) || self.processes.age(node).is_some_and(|own| own != age || is_stopped)
        };

        let absent_of =
            |role: &Role| Vec::from_iter(role.nodes.iter().filter(|node| absent.contains(node)).cloned());
        let mut groups = self.roles.all().iter().map(absent_of);
        groups.find(|nodes| {
            nodes
                .first()
                .is_some_and(|first| !self.awaits_job(first, age) && !self.earlier_than(first).any(is_due))
        })
    }

    fn awaits_job(&self, node: &NodeId, age: Age) -> bool {
        let due = if age == Age::New { self.due_jobs() } else { Vec::new() };
        due.iter().any(|job| job.awaited_by.contains(node))
    }

    /// The nodes of the earlier roles that this one uses. A later role that it uses may be waiting for it.
    fn earlier_than(&self, node: &NodeId) -> impl Iterator<Item = &NodeId> {
        let position = self.roles.position_of(node);
        let used = self.roles.needed_by(self.role_of(node)).into_iter().flat_map(|role| &role.nodes);
        used.filter(move |other| self.roles.position_of(other) < position)
    }

    /// Prepares the first start of some nodes of a role in a cluster that runs, and performs it unless it is like any other.
    pub(super) async fn prepare_later_start(&self, nodes: &[NodeId]) -> anyhow::Result<()> {
        let first = &nodes[0];
        let Some(new) = self.new_build.as_ref().filter(|_| self.processes.last_end(first).is_none()) else {
            return Ok(());
        };

        let launch = &self.launches[first];
        let has_init =
            |server: &dyn Server| server.initialization(launch).or(server.preparation(launch)).is_some();
        let has_steps = self.server(first).is_some_and(has_init)
            || self.control_of(first).joins().is_some()
            || nodes.iter().any(|node| self.has_hooks(node));

        let role = self.role_of(first);
        if has_steps && role.nodes == nodes {
            new.has_added.store(true, Ordering::Relaxed);

            // The compiler cannot show that a first start may move between threads, because it has asynchronous closures.
            return block_in_place(|| Handle::current().block_on(self.start_role_later(role)));
        }
        for node in nodes {
            self.logs.keep(&self.processes, node).await?;
        }
        Ok(())
    }

    /// Why the run has not tested the upgrade, apart from the nodes that both builds have.
    pub(crate) fn lack_of_builds(&self) -> Option<String> {
        let not_started =
            || Some(format!("{} was not started.", self.nodes_only_in(Age::New, true).first()?));
        self.new_build.as_ref()?.lack.clone().or_else(not_started)
    }

    /// The jobs of the new build.
    pub(super) fn later_jobs(&self) -> &[Node] {
        self.new_build.as_ref().map_or(&[], |new| &new.jobs)
    }

    /// The nodes of the new build.
    pub(super) fn later_nodes(&self) -> &BTreeMap<NodeId, Node> {
        self.new_build.as_ref().map_or(&self.planned, |new| &new.nodes)
    }
}
