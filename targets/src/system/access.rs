//! How the clients of a description reach its nodes: `nodes` or `--at`, `[tls]`, and `[existing]`.
//!
//! Under `--at` only listed keys of the file remain. So no key, present or future, can start, initialize or
//! administer anything in a cluster of others.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use history::NodeId;
use serde::Deserialize;
use serde_json::{Value, json};
use toml::de::{DeTable, DeValue};

use super::file::{Client, Description, TextError};
use super::running::Nodes;
use super::template::names;
use super::{System, keys};
use crate::access::{Access, AccessOptions, Destination, Wire};
use crate::template::own_value;
use crate::{Routes, Target};

/// The environment variable in which a client program gets its access. Arguments are visible to all users.
const ACCESS_VARIABLE: &str = "SHAKEDOWN_ACCESS";

const KEYS_OF_CLIENTS: [&str; 22] = [
    "name",
    "description",
    "client",
    "client_access",
    "tls",
    "port",
    "python",
    "keep",
    "values",
    "options",
    "settings",
    "workload",
    "claim",
    "alone",
    "isolation",
    "promise",
    "promise_source",
    "request_timeout",
    "election_timeout",
    "settle",
    "shards",
    "never_run",
];

/// What a client program takes from [`ACCESS_VARIABLE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, derive_more::Display)]
#[serde(rename_all = "lowercase")]
pub(super) enum ClientAccess {
    #[display("the prefix of a run")]
    Prefix,
    #[display("TLS")]
    Tls,
    #[display("a user or password")]
    Password,
    #[display("a database or other path")]
    Database,
}

/// The keys of a file that apply with these options.
pub(super) fn applicable<'a>(
    mut table: DeTable<'a>,
    typed: &AccessOptions,
) -> Result<DeTable<'a>, TextError> {
    let existing =
        match table.remove(keys::top::EXISTING.name).map(|value| (value.span(), value.into_inner())) {
            Some((_, DeValue::Table(existing))) => existing,
            Some((span, _)) => return Err(TextError::at(span, "write a table [existing]")),
            None => DeTable::new(),
        };
    if typed.at.is_empty() {
        return Ok(table);
    }
    if let Some(reason) =
        existing.get(keys::existing::REFUSED.name).and_then(|reason| reason.get_ref().as_str())
    {
        return Err(format!("--at is not possible: {reason}").into());
    }

    let starts_nodes = !table.get("nodes").is_some_and(|nodes| nodes.get_ref().is_array());
    let applies = |key: &str| !starts_nodes || KEYS_OF_CLIENTS.contains(&key);

    let mut kept = DeTable::new();
    for (key, value) in table.into_iter().filter(|(key, _)| applies(key.get_ref())).chain(existing) {
        kept.insert(key, value);
    }
    Ok(kept)
}

impl Description {
    /// Replaces the addresses of existing nodes by `HOST:PORT`, and returns all else that they say.
    pub(super) fn take_access(&mut self, typed: &AccessOptions, here: &Path) -> Result<Access, String> {
        let mut options = typed.clone();
        if let Some(mut own) = self.tls.clone() {
            own.clients.get_or_insert(true);
            options.tls = options.tls.or(own.relative_to(here));
        }

        let mut port = None;
        if !typed.at.is_empty() {
            port = self.port.take();
            // The commands of the file's faults are meant for the file's cluster.
            self.faults = Some(Vec::new());
            self.extra_faults.clear();
        } else if let Nodes::Running(written) = &self.nodes {
            options.at = written.iter().map(|list| list.as_str().into()).collect();
        }

        let access = Access::new(&options, self.wire(), port)?;
        if !access.nodes.is_empty() {
            self.nodes = Nodes::Running(access.nodes.clone());
        }
        self.check_client_access(&access)?;
        Ok(access)
    }

    fn wire(&self) -> Wire {
        match &self.client {
            Client::Table(table) => table.wire(),
            Client::Program(_) => Wire::Unknown,
        }
    }

    /// A client program must not ignore what the user has asked for, least of all TLS.
    fn check_client_access(&self, access: &Access) -> Result<(), String> {
        if self.lacks_client() || matches!(self.client, Client::Table(_)) {
            return Ok(());
        }

        let login = &access.login;
        for (part, is_given) in [
            (ClientAccess::Tls, access.clients_use_tls),
            (ClientAccess::Password, login.user.is_some() || login.password.is_some()),
            (ClientAccess::Database, login.database.is_some()),
        ] {
            if is_given && !self.client_access.contains(&part) {
                return Err(format!(
                    "the client program does not support {part}: `client_access` does not list it \
                     (docs/running-cluster.md)"
                ));
            }
        }
        Ok(())
    }
}

impl System {
    fn has_typed_addresses(&self) -> bool {
        !self.choice.access.at.is_empty()
    }

    /// A setting of the server would have no effect on an existing cluster, but reports would name it.
    pub(super) fn check_setting_of_existing(&self) -> Result<(), String> {
        let Some(setting) = self.setting().filter(|_| self.has_typed_addresses()) else { return Ok(()) };

        let mut used: Vec<&str> = match &self.description.client {
            Client::Program(words) => names(words).collect(),
            Client::Table(table) => table.constants.0.keys().map(String::as_str).collect(),
        };
        for workload in self.description.workload.values() {
            used.extend(names(&workload.model).chain(names(&workload.check)));
        }

        match setting.values.keys().find(|key| !used.iter().any(|name| own_value(name) == Some(key))) {
            Some(key) => Err(format!("--setting: it sets `{key}` of the server, which --at does not start")),
            None => Ok(()),
        }
    }

    /// The environment of the client program of a node.
    pub(super) fn client_environment(&self, node: &NodeId, routes: &Routes) -> BTreeMap<String, String> {
        let is_needed = self.addresses().is_some() || self.access.clients_use_tls;
        if self.description.client_access.is_empty() || !is_needed {
            return BTreeMap::new();
        }

        let connector = self.access.connector(routes);
        let described = |(node, route): (&NodeId, &SocketAddr)| described(&connector.to(node, *route));
        let tls = &self.access.tls.options;
        let tls = json!({ "ca": tls.ca, "cert": tls.cert, "key": tls.key, "insecure": tls.insecure });

        let mut all = json!(self.access.login);
        all["prefix"] = self.key_prefix().unwrap_or_default().into();
        all["tls"] = self.access.clients_use_tls.then_some(tls).into();
        all["node"] = described((node, &routes.endpoints[node]));
        all["nodes"] = routes.endpoints.iter().map(described).collect();
        BTreeMap::from([(ACCESS_VARIABLE.to_owned(), all.to_string())])
    }
}

fn described(node: &Destination) -> Value {
    let own = node.own_address();
    json!({
        "ip": node.address.ip(),
        "port": node.address.port(),
        "server_name": node.server_name(),
        "known_as": [[node.host(), own.port()], [own.ip(), own.port()]],
    })
}
