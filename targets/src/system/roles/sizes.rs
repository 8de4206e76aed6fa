//! The number of nodes of each role, by the file or the command line, and the nodes themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{Role, Roles};
use internal::spelling;
use internal::text::count;
use toml::Spanned;
use toml::de::DeTable;

use super::draft::Draft;
use super::references::Reference;
use super::{BuiltIn, Outline, names, order, table};
use crate::system::System;
use crate::system::file::TextError;
use crate::{NODE_LIMIT, Node, Target};

/// The outlines of all roles. `main` is the position of the one that serves the clients.
pub(super) fn outlines(
    top: &DeTable<'_>,
    drafts: &[Draft<'_>],
    main: usize,
) -> Result<Arc<[Outline]>, TextError> {
    // A request fails without the roles that the client program connects to.
    let mut drafts = drafts.to_vec();
    if let Some(client) = top.get("client").filter(|client| client.get_ref().is_array()) {
        let named = table::strings(client).into_iter().flat_map(table::placeholders);
        drafts[main].placeholders.extend(named.map(|name| Spanned::new(client.span(), name)));
    }

    let mut all: Vec<Outline> = Vec::new();
    for draft in &drafts {
        let role = outline(draft, &order::role_names(&drafts))?;
        let place = |key| draft.table.get(key).map_or(draft.name.span(), Spanned::span);

        let earlier = all.iter().map(|role| role.nodes).sum();
        role.check_count(earlier, draft.built_in).map_err(|reason| TextError::at(place("nodes"), reason))?;
        role.check_min_up().map_err(|reason| TextError::at(place("min_up"), reason))?;
        for name in drafts.iter().flat_map(|user| &user.placeholders) {
            role.check_named_node(name.get_ref()).map_err(|reason| TextError::at(name.span(), reason))?;
        }
        all.push(role);
    }
    Ok(all.into())
}

fn outline(draft: &Draft<'_>, roles: &[&str]) -> Result<Outline, TextError> {
    let plain = |names: &[Spanned<String>]| names.iter().map(|name| name.get_ref().clone()).collect();
    let placeholders: Vec<String> = plain(&draft.placeholders);

    // The environment may have it for the other roles.
    let uses_port = |value: &&table::Value<'_>| {
        table::strings(value).into_iter().flat_map(table::placeholders).any(|name| name == "port")
    };
    let with_port = ["command", "ready"].into_iter().filter_map(|key| draft.table.get(key)).find(uses_port);
    if let Some(value) = with_port.filter(|_| !draft.table.contains_key("port")) {
        let reason =
            format!("`{{port}}` has no value, because the role `{}` has no `port`", draft.name.get_ref());
        return Err(TextError::at(value.span(), reason));
    }

    let uses_data = placeholders.iter().any(|name| name == "data");
    let keeps_data = table::get(&draft.table, "data")?.unwrap_or(uses_data);

    Ok(Outline {
        name: draft.name.get_ref().clone(),
        nodes: table::get(&draft.table, "nodes")?.unwrap_or(1),
        port: table::get(&draft.table, "port")?,
        after: plain(&draft.after),
        needs: roles.iter().filter(|role| order::needs(draft, role)).map(ToString::to_string).collect(),
        // Any node can take the place of another one, unless they replicate data.
        min_up: table::get(&draft.table, "min_up")?.or((!keeps_data).then_some(1)),
        keeps_data,
        placeholders,
    })
}

impl Outline {
    /// `earlier` is the number of nodes of the roles before it.
    fn check_count(&self, earlier: usize, built_in: Option<BuiltIn>) -> Result<(), String> {
        let Self { name, nodes, .. } = self;
        if *nodes == 0 {
            return Err(format!("the role `{name}` needs at least 1 node"));
        }
        if *nodes > 1 && built_in.is_some_and(|built_in| !built_in.target().is_replicated()) {
            return Err(format!("the role `{name}` is a single server, without replication"));
        }
        if nodes.saturating_add(earlier) > NODE_LIMIT {
            return Err(format!("all roles together can have at most {NODE_LIMIT} nodes"));
        }
        Ok(())
    }

    fn check_min_up(&self) -> Result<(), String> {
        match self.min_up {
            Some(needed) if needed > self.nodes => Err(format!("`min_up` is {needed}, but {}", self.size())),
            _ => Ok(()),
        }
    }

    fn check_named_node(&self, placeholder: &str) -> Result<(), String> {
        match Reference::to(&self.name, placeholder).and_then(|reference| reference.node) {
            Some(number) if !(1..=self.nodes).contains(&number) => {
                Err(format!("`{{{placeholder}}}` has no value: {}, counted from 1", self.size()))
            }
            _ => Ok(()),
        }
    }

    fn size(&self) -> String {
        format!("the role `{}` has {}", self.name, count(self.nodes, "node"))
    }
}

impl System {
    /// The number of nodes that the file gives its role; `None` without roles.
    pub(in crate::system) fn nodes_of_role(&self) -> Option<usize> {
        let own = self.description.role.all.iter().find(|role| role.name == self.role_name())?;
        Some(own.nodes)
    }

    /// The nodes of all roles. `counts` replaces the numbers of some.
    pub(in crate::system) fn role_nodes(
        &self,
        counts: &BTreeMap<String, usize>,
    ) -> Result<Vec<Node>, String> {
        if let Some(name) = counts.keys().find(|name| self.of_role(name).is_none()) {
            return Err(spelling::unknown("role", name, &self.role_names(), None));
        }

        let all = &self.description.role.all;
        let mut nodes = Vec::new();
        for role in all.iter() {
            let Some(system) = self.of_role(&role.name) else { continue };
            let role =
                Outline { nodes: counts.get(&role.name).copied().unwrap_or(role.nodes), ..role.clone() };

            role.check_count(nodes.len(), system.description.role.built_in)?;
            role.check_min_up()?;
            all.iter()
                .flat_map(|user| &user.placeholders)
                .try_for_each(|name| role.check_named_node(name))?;

            let provided = system.provider().nodes(role.nodes).map_err(|error| error.to_string())?;
            nodes.extend(provided.into_iter().zip(1..).map(|(node, number)| Node {
                id: names::node(&role.name, number),
                role: role.name.clone(),
                server: Some(Arc::new(system.for_node(&names::node(&role.name, number)))),
                ..node
            }));
        }
        Ok(nodes)
    }

    pub(in crate::system) fn roles_of(&self, nodes: &[Node]) -> Roles {
        let of_role =
            |name: &str| nodes.iter().filter(|node| node.role == name).map(|node| node.id.clone()).collect();
        if !self.description.role.is_named() {
            return Roles::uniform(of_role(""));
        }

        let described = |outline: &Outline| {
            let mut role = Role::new(&outline.name, of_role(&outline.name));
            role.min_up = outline.min_up;
            role.needs.clone_from(&outline.needs);
            role.after.clone_from(&outline.after);
            role.serves_clients = outline.name == self.role_name();
            role.keeps_data = outline.keeps_data;

            let Some(system) = self.of_role(&outline.name) else { return role };
            let context = &system.description.role;
            role.is_spared = context.is_spared;
            if context.keeps_data.is_none() && system.containers.iter().any(|one| !one.volumes().is_empty()) {
                role.keeps_data = true;
                role.min_up = context.min_up;
            }
            role
        };
        Roles::new(self.description.role.all.iter().map(described).collect())
    }
}
