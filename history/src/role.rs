//! The roles of a cluster: groups of nodes that run the same program, such as a database and its application.
//!
//! Every node has exactly one role. A system whose description names none has one role without a name, so
//! that rules about leaders, majorities and clients are written once for both.

use serde::{Deserialize, Serialize};

use crate::NodeId;

/// A group of nodes that run the same program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Role {
    /// Its name; empty for the only role of a system that names none.
    pub name: String,
    /// Its nodes, in the order of their indexes.
    pub nodes: Vec<NodeId>,
    /// How many of them must be up for the system to serve; `None` for a majority that is connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_up: Option<usize>,
    /// The roles that its nodes use, or wait for at their first start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// Whether clients send their requests to its nodes.
    pub serves_clients: bool,
    /// Whether its nodes store data. Disk faults skip the others.
    pub keeps_data: bool,
}

impl Role {
    /// A role that serves clients, keeps data, and needs a majority of its nodes.
    pub fn new(name: impl Into<String>, nodes: Vec<NodeId>) -> Self {
        Self {
            name: name.into(),
            nodes,
            min_up: None,
            needs: Vec::new(),
            serves_clients: true,
            keeps_data: true,
        }
    }
}

/// All roles of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Roles(Vec<Role>);

impl Roles {
    /// These roles, which must have no node in common.
    pub fn new(roles: Vec<Role>) -> Self {
        Self(roles)
    }

    /// The only role of a system that names none.
    pub fn uniform(nodes: Vec<NodeId>) -> Self {
        Self(vec![Role::new("", nodes)])
    }

    /// Whether the system names no roles.
    pub fn is_uniform(&self) -> bool {
        self.0.iter().all(|role| role.name.is_empty())
    }

    /// The roles, in the order in which they start.
    pub fn all(&self) -> &[Role] {
        &self.0
    }

    /// The role with this name.
    pub fn named(&self, name: &str) -> Option<&Role> {
        self.0.iter().find(|role| role.name == name)
    }

    /// The role of a node.
    pub fn of(&self, node: &NodeId) -> Option<&Role> {
        self.0.iter().find(|role| role.nodes.contains(node))
    }

    /// The nodes that clients send requests to.
    pub fn serving_nodes(&self) -> Vec<NodeId> {
        let serving = self.0.iter().filter(|role| role.serves_clients);
        serving.flat_map(|role| role.nodes.clone()).collect()
    }
}
