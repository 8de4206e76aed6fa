//! The placeholders that name a role or one of its nodes: `{db}`, `{db.ip}`, `{db.port}`, `{db2.ip}`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use history::NodeId;

use super::{Outline, RoleContext, names};
use crate::system::System;
use crate::system::template::{Template, Values};

thread_local! {
    /// The roles of the file that is being deserialized. A [`Template`] rejects unknown names, and serde has
    /// no parameter by which it could get these.
    static DECLARED: RefCell<Arc<[Outline]>> = RefCell::default();
}

/// Lets templates name these roles while `read` runs.
pub(super) fn declaring<T>(roles: &Arc<[Outline]>, read: impl FnOnce() -> T) -> T {
    let before = DECLARED.replace(roles.clone());
    let result = read();
    DECLARED.set(before);
    result
}

pub(in crate::system) fn is_declared(placeholder: &str) -> bool {
    DECLARED.with_borrow(|roles| roles.iter().any(|role| Reference::to(&role.name, placeholder).is_some()))
}

/// The usual ones, to suggest in place of a misspelled name.
pub(in crate::system) fn declared_placeholders() -> Vec<String> {
    let of_role = |role: &Outline| ["", ".ip", ".port"].map(|field| format!("{}{field}", role.name));
    DECLARED.with_borrow(|roles| roles.iter().flat_map(of_role).collect())
}

/// A placeholder of a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reference<'a> {
    /// The number of the node, if it names only one.
    pub(super) node: Option<usize>,
    /// What follows the name, such as `.ip`.
    pub(super) field: &'a str,
}

impl<'a> Reference<'a> {
    pub(super) fn to(role: &str, placeholder: &'a str) -> Option<Self> {
        let (name, field) = placeholder.split_at(placeholder.find('.').unwrap_or(placeholder.len()));
        let node = if name == role { None } else { Some(names::number(role, name)?) };

        let is_list = node.is_none() && ["...", ".ip..."].contains(&field);
        (is_list || ["", ".ip", ".port"].contains(&field)).then_some(Self { node, field })
    }
}

impl RoleContext {
    /// Checks a placeholder in a text; `None` if it names no role. `has_addresses` tells whether the place of
    /// the text has the addresses of other nodes.
    pub(in crate::system) fn check_reference(
        &self,
        text: &Template,
        name: &str,
        has_addresses: bool,
    ) -> Option<Result<(), String>> {
        let (role, reference) =
            self.all.iter().find_map(|role| Some((role, Reference::to(&role.name, name)?)))?;
        let Outline { name: role_name, nodes, .. } = role;
        let is_list = reference == Reference { node: None, field: ".ip" } && *nodes > 1;

        let mistake = if !has_addresses {
            "has no value here; only nodes, `init` and client programs get the addresses of roles".to_owned()
        } else if role.is_job {
            format!("has no value, because the role `{role_name}` runs once and has no address")
        } else if reference.field == ".port" && role.port.is_none() {
            format!("has no value, because the role `{role_name}` has no `port`")
        } else if is_list && Values::default().fill(text).contains(&format!("{{{name}}}:")) {
            let first = names::node(role_name, 1);
            format!(
                "is a list of {nodes} addresses, and only the last would get the port; write \
                 `{{{role_name}}}` for all with their ports, or `{{{first}.ip}}` for one"
            )
        } else {
            return Some(Ok(()));
        };
        Some(Err(format!("`{{{name}}}` {mistake}")))
    }
}

impl System {
    /// Adds the placeholders of all roles, for a client that reaches each node at the given address.
    pub(in crate::system) fn with_references(
        &self,
        values: Values,
        reached: &BTreeMap<NodeId, SocketAddr>,
    ) -> Values {
        self.with_references_in(values, reached, self.run_directory())
    }

    /// The same for a node, which learns the directory of the run from its launch.
    pub(in crate::system) fn with_references_in(
        &self,
        mut values: Values,
        reached: &BTreeMap<NodeId, SocketAddr>,
        run: Option<&Path>,
    ) -> Values {
        let context = &self.description.role;
        for role in context.all.iter() {
            let name = &role.name;
            let format = context.lists.get(name.as_str());
            let port = role.port.unwrap_or_default();

            let mut ips = Vec::new();
            let mut entries = Vec::new();
            for (node, address) in (1..).map_while(|number| reached.get_key_value(&names::node(name, number)))
            {
                let ip = address.ip().to_string();
                let entry = match (format, role.port) {
                    (Some(format), _) => {
                        self.of_peer(node, *address, run).with("port", port).fill(format.each.get_ref())
                    }
                    (None, Some(port)) => format!("{ip}:{port}"),
                    (None, None) => ip.clone(),
                };

                values = values.with(&node.0, &entry).with(&format!("{node}.ip"), &ip);
                values = values.with(&format!("{node}.port"), port);
                ips.push(ip);
                entries.push(entry);
            }

            values = values
                .with_list(name, entries, format.map_or(",", |format| &format.join))
                .with_list(&format!("{name}.ip"), ips, ",")
                .with(&format!("{name}.port"), port);
        }
        values
    }

    /// The addresses of the nodes of this role, in their order.
    pub(in crate::system) fn addresses_of_role(
        &self,
        reached: &BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<SocketAddr> {
        (1..).map_while(|number| reached.get(&names::node(self.role_name(), number)).copied()).collect()
    }

    /// The placeholders for a client program that only tells its functions, while no node runs.
    pub(in crate::system) fn with_loopback_references(&self, values: Values) -> Values {
        let roles = self.description.role.all.iter();
        let nodes = roles.flat_map(|role| (1..=role.nodes).map(|number| names::node(&role.name, number)));
        self.with_references(values, &nodes.map(|node| (node, ([127, 0, 0, 1], 0).into())).collect())
    }
}
