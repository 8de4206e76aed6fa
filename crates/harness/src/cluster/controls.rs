//! The clients for status and administration. Each role has its own, because it runs its own program.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{NodeId, Role, Roles};
use targets::{Control, Membership, Operator, Routes, StatusProbe, Target};

use super::RunCluster;

pub(super) struct RoleControl {
    probe: Arc<dyn StatusProbe>,
    operator: Option<Box<dyn Operator>>,
    membership: Option<Box<dyn Membership>>,
}

/// The clients for each node. The routes bypass the links.
pub(super) fn open(
    target: &dyn Target,
    roles: &Roles,
    routes: &Routes,
) -> BTreeMap<NodeId, Arc<RoleControl>> {
    let mut all = BTreeMap::new();
    for role in roles.all() {
        let control = target.control_of(&role.name);
        let open = |routes: &Routes| {
            Arc::new(RoleControl {
                probe: control.status_probe(routes).into(),
                operator: control.operator(),
                membership: control.membership(),
            })
        };

        let shared = open(routes);
        for node in &role.nodes {
            // A probe knows a node by its address, and existing nodes may differ only in their names.
            let own = || open(&Routes { hosts: routes.hosts.preferring(node), ..routes.clone() });
            let is_existing = routes.hosts.all().contains_key(node);
            all.insert(node.clone(), if is_existing { own() } else { shared.clone() });
        }
    }
    all
}

impl RunCluster {
    pub(crate) fn role_of(&self, node: &NodeId) -> &Role {
        self.roles.of(node).expect("invariant: every node has a role")
    }

    /// The role of a node as a system of its own, which has its own time limits.
    pub(crate) fn part_of(&self, node: &NodeId) -> &dyn Target {
        let target = self.new_build_of(node).map_or(&self.target, |new| &new.target);
        target.part(&self.planned[node].role).unwrap_or(&**target)
    }

    pub(crate) fn control_of(&self, node: &NodeId) -> &dyn Control {
        self.part_of(node).control()
    }

    fn controls_of(&self, node: &NodeId) -> &RoleControl {
        &self.new_build_of(node).map_or(&self.controls, |new| &new.controls)[node]
    }

    pub(crate) fn probe_of(&self, node: &NodeId) -> &Arc<dyn StatusProbe> {
        &self.controls_of(node).probe
    }

    pub(super) fn operator_of(&self, node: &NodeId) -> Option<&dyn Operator> {
        self.controls_of(node).operator.as_deref()
    }

    pub(super) fn membership_of(&self, node: &NodeId) -> Option<&dyn Membership> {
        self.controls_of(node).membership.as_deref()
    }
}
