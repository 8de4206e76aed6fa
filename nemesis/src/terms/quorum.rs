//! Whether every role has its *quorum*: `min_up` of its nodes, or else a connected majority of its members.
//! A role with shards may lack only one node, because their members are unknown.
//! A removed node is not a member, and a node counts only while it reaches the roles that it needs.
//!
//! The answers follow from the state of processes and links. The system under test is not asked. Where that
//! leaves a doubt there is no quorum, because the verdict demands service of a system that has one.

use history::{NodeId, Role, Roles};
use machine::links::{Endpoint, Link, Rule};

use crate::Cluster;

pub(crate) fn majority(nodes: usize) -> usize {
    nodes / 2 + 1
}

/// The size of the largest minority, 0 for clusters of one or two.
pub(crate) fn minority(nodes: usize) -> usize {
    nodes.saturating_sub(1) / 2
}

/// How many of so many nodes of the main role may be down or cut off.
pub(crate) fn spare(roles: &Roles, nodes: usize) -> usize {
    if roles.main().is_some_and(|main| main.has_shards) { minority(nodes).min(1) } else { minority(nodes) }
}

/// How many nodes of a role in an existing cluster may be down. Nothing shows for certain that it has no shards, and any two nodes
/// can be all that a shard has.
pub(crate) fn spare_of_existing(role: &Role) -> usize {
    role.spare().min(1)
}

/// A real or planned state of nodes and links.
struct Topology<'a> {
    /// With their members only.
    roles: &'a Roles,
    is_up: &'a dyn Fn(&NodeId) -> bool,
    is_cut: &'a dyn Fn(&Link) -> bool,
}

impl<'a> Topology<'a> {
    fn talks(&self, one: &NodeId, other: &NodeId) -> bool {
        one == other || !Link::both(one, other).iter().any(self.is_cut)
    }

    /// Those `working` nodes of a role that have its quorum with them, as a leader must.
    fn quorate<'r>(&self, role: &'r Role, working: &[&NodeId]) -> Vec<&'r NodeId> {
        let own = || role.nodes.iter().filter(|node| working.contains(node));
        if role.has_shards && role.min_up.is_none() {
            return self.all_but_one(role, own().collect());
        }

        let has_quorum = |node: &&NodeId| {
            let counted = own().filter(|other| role.min_up.is_some() || self.talks(node, other));
            counted.count() >= role.quorum(role.nodes.len())
        };
        own().filter(has_quorum).collect()
    }

    /// Those that all talk with each other, if they are enough. Any two nodes may have to talk for the sake of their shard.
    fn all_but_one<'r>(&self, role: &Role, mut nodes: Vec<&'r NodeId>) -> Vec<&'r NodeId> {
        let cuts =
            |node: &NodeId, among: &[&NodeId]| among.iter().filter(|other| !self.talks(node, other)).count();
        let worst =
            nodes.iter().copied().max_by_key(|node| cuts(node, &nodes)).filter(|node| cuts(node, &nodes) > 0);
        nodes.retain(|node| Some(*node) != worst);

        let are_connected = nodes.iter().all(|node| cuts(node, &nodes) == 0);
        if are_connected && nodes.len() >= role.quorum(role.nodes.len()) { nodes } else { Vec::new() }
    }

    fn reaches(&self, node: &NodeId, role: &Role, working: &[&NodeId]) -> bool {
        let quorate = self.quorate(role, working);
        let reached = quorate.iter().filter(|other| self.talks(node, other)).count();

        match role.min_up {
            Some(0) => true,
            Some(least) if !role.keeps_data => reached >= least,
            // Any of them may be the leader, and has no reason to step down.
            _ => reached > 0 && reached == quorate.len(),
        }
    }

    fn up(&self) -> Vec<&'a NodeId> {
        self.roles.all().iter().flat_map(|role| &role.nodes).filter(|node| (self.is_up)(node)).collect()
    }

    /// The nodes that are up, and reach the roles that they need. Roles may need each other.
    fn working(&self) -> Vec<&'a NodeId> {
        let mut working = self.up();
        loop {
            let lacks_role = |node: &&NodeId| {
                let needs = self.roles.of(node).into_iter().flat_map(|role| &role.needs);
                needs
                    .filter_map(|name| self.roles.named(name))
                    .any(|role| !self.reaches(node, role, &working))
            };
            let Some(position) = working.iter().position(lacks_role) else { return working };
            working.remove(position);
        }
    }
}

/// Whether every role has its quorum, and clients reach a working node.
pub(crate) fn serves(roles: &Roles, is_up: &dyn Fn(&NodeId) -> bool, is_cut: &dyn Fn(&Link) -> bool) -> bool {
    let topology = Topology { roles, is_up, is_cut };
    let working = topology.working();

    let has_quorum = |role: &Role| role.min_up == Some(0) || !topology.quorate(role, &working).is_empty();
    let is_reached =
        |node: &NodeId| working.contains(&node) && !Link::both(node, Endpoint::Clients).iter().any(is_cut);
    roles.all().iter().all(has_quorum) && roles.serving_nodes().iter().any(is_reached)
}

/// The roles without their removed nodes.
fn members(cluster: &dyn Cluster) -> Roles {
    let mut roles = cluster.roles().all().to_vec();
    for role in &mut roles {
        role.nodes.retain(|node| !cluster.processes().is_away(node));
    }
    Roles::new(roles)
}

/// Asks a question about the present state of a cluster.
fn at_present<T>(cluster: &dyn Cluster, question: impl FnOnce(&Topology<'_>) -> T) -> T {
    question(&Topology {
        roles: &members(cluster),
        is_up: &|node| cluster.processes().is_active(node),
        is_cut: &|link| cluster.links().rule(link).held,
    })
}

/// Whether the current cluster [`serves`] without the nodes `gone` and the links `cut`.
pub(crate) fn quorum_is_left_after(cluster: &dyn Cluster, gone: &[NodeId], cut: &[Link]) -> bool {
    // A cluster that is kept idle can still elect leaders and change its members.
    let ignores_clients = is_idle(cluster);
    let is_held =
        |link: &Link| cluster.links().rule(link).held && (link.is_between_nodes() || !ignores_clients);

    let is_up = |node: &NodeId| cluster.processes().is_active(node) && !gone.contains(node);
    serves(&members(cluster), &is_up, &|link| is_held(link) || cut.contains(link))
}

/// Whether a running node has the quorum of its role with it, and reaches the roles that it needs.
pub(crate) fn reaches_majority(cluster: &dyn Cluster, node: &NodeId) -> bool {
    at_present(cluster, |now| {
        now.roles.of(node).is_some_and(|role| now.quorate(role, &now.working()).contains(&node))
    })
}

/// The running nodes that make up the quorum of a role; none unless `node` is connected with all of them.
pub(crate) fn reached_quorum(cluster: &dyn Cluster, node: &NodeId, role: &str) -> Vec<NodeId> {
    at_present(cluster, |now| {
        let quorate = now.roles.named(role).map(|role| now.quorate(role, &now.up())).unwrap_or_default();
        let is_reached = quorate.iter().all(|other| now.talks(node, other));
        quorate.into_iter().filter(|_| is_reached).cloned().collect()
    })
}

/// Whether a node has a reason not to get ready: it lacks any node of its role, or of a role that it needs.
///
/// A majority is not enough. A standby that has to copy its data waits for the primary, which may be the one node that is down.
pub(crate) fn lacks_others(cluster: &dyn Cluster, node: &NodeId) -> bool {
    let lacks_needed = at_present(cluster, |now| {
        let own = now.roles.of(node);
        let needed = own.into_iter().flat_map(|role| now.roles.needed_by(role)).chain(own);
        needed.flat_map(|role| &role.nodes).any(|other| !(now.is_up)(other) || !now.talks(node, other))
    });
    lacks_needed || !reaches_majority(cluster, node)
}

/// All nodes of the role of a node, also itself and removed ones.
pub(crate) fn peers_of(cluster: &dyn Cluster, node: &NodeId) -> Vec<NodeId> {
    cluster.roles().of(node).map(|role| role.nodes.clone()).unwrap_or_default()
}

/// The same without the removed ones.
pub(crate) fn members_beside(cluster: &dyn Cluster, node: &NodeId) -> Vec<NodeId> {
    peers_of(cluster, node).into_iter().filter(|peer| !cluster.processes().is_away(peer)).collect()
}

/// The leader of the role of a node.
pub(crate) async fn leader_beside(cluster: &dyn Cluster, node: &NodeId) -> Option<NodeId> {
    cluster.leader_of(&cluster.roles().of(node)?.name).await
}

/// The known leaders of all roles.
pub(crate) async fn leaders(cluster: &dyn Cluster) -> Vec<NodeId> {
    let mut leaders = Vec::new();
    for role in cluster.roles().all() {
        leaders.extend(cluster.leaders_of(&role.name).await);
    }
    leaders
}

/// The leaders that a fault of these nodes can depose: those of their roles, and of roles that need these.
pub(crate) async fn leaders_near(cluster: &dyn Cluster, nodes: &[NodeId]) -> Vec<NodeId> {
    let roles = cluster.roles();
    let is_hit = |role: &Role| nodes.is_empty() || role.nodes.iter().any(|node| nodes.contains(node));
    let is_near = |role: &Role| is_hit(role) || roles.needed_by(role).into_iter().any(is_hit);

    let mut leaders = leaders(cluster).await;
    leaders.retain(|leader| roles.of(leader).is_some_and(is_near));
    leaders
}

/// Whether clients are cut off from all members that serve them.
pub(crate) fn is_idle(cluster: &dyn Cluster) -> bool {
    let is_held = |link: &Link| cluster.links().rule(link).held;
    let is_cut_off = |node: &NodeId| Link::both(node, Endpoint::Clients).iter().any(is_held);
    members(cluster).serving_nodes().iter().all(is_cut_off)
}

/// Whether clients can expect answers: they run, and their own links and the links and disks of every quorum are
/// undisturbed.
pub(crate) fn is_undisturbed(cluster: &dyn Cluster) -> bool {
    let roles = members(cluster);
    let is_disturbed = |link: &Link| cluster.links().rule(link) != Rule::OPEN;
    let reaches_clients = |node: &NodeId| !Link::both(node, Endpoint::Clients).iter().any(is_disturbed);

    let processes = cluster.processes();
    let has_failing_disk = |node: &NodeId| processes.disk(node).is_some_and(|disk| disk.failures.are_fatal());

    !cluster.links().operations().are_paused()
        && roles.serving_nodes().iter().all(reaches_clients)
        && serves(&roles, &|node| processes.is_active(node) && !has_failing_disk(node), &is_disturbed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(name: &str, count: usize, min_up: Option<usize>, needs: &[&str]) -> Role {
        let mut role = Role::new(name, (1..=count).map(|index| NodeId(format!("{name}{index}"))).collect());
        role.min_up = min_up;
        role.keeps_data = min_up.is_none();
        role.serves_clients = ["n", "api"].contains(&name);
        role.needs = needs.iter().map(ToString::to_string).collect();
        role
    }

    /// Each state names the nodes that are down and the links that are cut.
    fn assert_serves(roles: Vec<Role>, serving: &[&str], not_serving: &[&str]) {
        let roles = Roles::new(roles);
        for state in serving.iter().chain(not_serving) {
            let has = |name: String| state.split(' ').any(|word| word == name);
            let found = serves(&roles, &|node| !has(node.to_string()), &|link| has(link.to_string()));
            assert_eq!(found, serving.contains(state), "{state}");
        }
    }

    #[test]
    fn majority_and_minority_make_up_odd_clusters() {
        for count in [1, 3, 5, 7] {
            assert_eq!(majority(count) + minority(count), count);
        }
        assert_eq!((majority(4), minority(4)), (3, 1));
    }

    #[test]
    fn cluster_without_roles_needs_a_majority_that_is_connected_both_ways() {
        let serving = ["n1", "n2→n1 n3→n1", "n1→n3", "clients→n1"];
        assert_serves(vec![role("n", 3, None, &[])], &serving, &["n2 n3", "n2 n3→n1"]);
    }

    #[test]
    fn role_with_shards_may_lack_one_node() {
        let mut sharded = role("n", 6, None, &[]);
        sharded.has_shards = true;

        let serving = ["", "n1", "n1→n2", "n1→n2 n1→n3 n4→n1"];
        assert_serves(vec![sharded], &serving, &["n1 n2", "n1 n2→n3", "n1→n2 n3→n4"]);
    }

    #[test]
    fn every_role_needs_its_own_quorum() {
        let roles = vec![
            role("db", 1, None, &[]),
            role("cache", 1, Some(0), &[]),
            role("api", 3, Some(1), &["db", "cache"]),
            role("worker", 2, Some(1), &["db"]),
        ];
        let serving = ["api1 api2 cache1 worker1", "api1→db1", "api1 api2→api3", "api1 api2 api3→cache1"];
        let not_serving = [
            "db1",
            "api1 api2 api3",
            "worker1 worker2",
            "api1 api2→db1 db1→api3",
            "api1 api2→db1 clients→api3",
        ];
        assert_serves(roles, &serving, &not_serving);
    }

    #[test]
    fn node_counts_only_while_it_reaches_every_possible_leader_of_a_needed_role() {
        let roles = vec![
            role("etcd", 1, None, &[]),
            role("db", 3, None, &["etcd"]),
            role("api", 1, Some(1), &["db"]),
        ];
        let serving = ["db1", "db1→etcd1", "db1→db2 db1→db3 db1→api1"];
        assert_serves(roles, &serving, &["etcd1", "db1→etcd1 db2", "api1→db1"]);
    }

    #[test]
    fn roles_may_need_each_other() {
        let roles = vec![role("api", 1, Some(1), &["hook"]), role("hook", 2, Some(1), &["api"])];
        assert_eq!(Roles::new(roles.clone()).needed_by(&roles[0]), [&roles[1]]);
        assert_serves(roles, &["", "api1→hook1"], &["hook2 api1→hook1"]);
    }
}
