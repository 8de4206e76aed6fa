//! The workloads of a description that are commands: `docs/commands.md`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use history::NodeId;
use serde::Deserialize;
use toml::Spanned;
use workloads::commands::{AssertionMode, Commands, DEFAULT_TIMEOUT, Source, Step};
use workloads::{Client, Completion, Request};

use super::System;
use super::file::{self, Description, OwnWorkload, TextError, Words};
use super::roles::BuiltIn;
use super::running::Nodes;
use super::template::names;
use crate::{ClientOptions, Clients, postgres};

/// The placeholders that only a command inside a node has.
const OF_NODE: [&str; 2] = ["data", "dir"];

/// A server on this port is taken for Redis, or for one that speaks its protocol.
const REDIS_PORT: u16 = 6379;

/// The value of `inside`.
#[derive(Debug, Clone, Deserialize)]
#[serde(untagged, expecting = "expected the name of a role, or true")]
pub(super) enum Inside {
    /// Whether commands run inside the nodes that serve clients.
    Main(bool),
    Role(String),
}

impl OwnWorkload {
    pub(super) fn has_commands(&self) -> bool {
        !self.run.is_empty() || self.commands.is_some()
    }

    pub(super) fn steps(&self) -> [(Step, &Words); 3] {
        [(Step::Setup, &self.setup), (Step::Run, &self.run), (Step::Final, &self.last)]
    }

    pub(super) fn runs_inside(&self) -> bool {
        self.inside.as_ref().is_some_and(|inside| !matches!(inside.get_ref(), Inside::Main(false)))
    }

    /// The first key that only a workload of commands can have.
    fn key_of_commands(&self) -> Option<&'static str> {
        let keys = [
            ("setup", !self.setup.is_empty()),
            ("final", !self.last.is_empty()),
            ("inside", self.inside.is_some()),
            ("expects_faults", self.expects_faults.is_some()),
            ("inconclusive", !self.inconclusive.is_empty()),
            ("timeout", self.timeout.is_some()),
            ("junit", self.junit.is_some()),
            ("wait_for_setup", self.wait_for_setup == Some(true)),
        ];
        first_given(keys)
    }

    /// Why its keys do not go together, if they do not.
    fn contradiction(&self, description: &Description) -> Option<String> {
        if !self.has_commands() {
            return self.key_of_commands().map(|key| format!("`{key}` needs `run` or `commands`"));
        }

        let of_operations = [
            ("operations", self.operations.is_some()),
            ("model", !self.model.is_empty()),
            ("check", !self.check.is_empty()),
            ("keys", self.keys.is_some()),
        ];
        if let Some(key) = first_given(of_operations) {
            return Some(format!("commands make their own load and judge it, so leave `{key}` out"));
        }

        let is_template = self.commands.is_some();
        let has_assertions = self.assertions.or(description.assertions).unwrap_or(is_template);
        let is_existing = matches!(description.nodes, Nodes::Running(_));
        let uses_node =
            self.steps().iter().any(|(_, words)| names(words).any(|name| OF_NODE.contains(&name)));
        let contradictions = [
            (
                "the folder in `commands` has all commands, so leave `setup`, `run` and `final` out",
                is_template && self.steps().iter().any(|(_, words)| !words.is_empty()),
            ),
            (
                "the commands of a folder always expect faults; leave `expects_faults` out",
                is_template && self.expects_faults == Some(false),
            ),
            ("`inconclusive` cannot have 0, which is a success", self.inconclusive.contains(&0)),
            (
                "`wait_for_setup` needs `assertions = true`",
                self.wait_for_setup == Some(true) && !has_assertions,
            ),
            ("`inside` needs nodes that shakedown starts", self.runs_inside() && is_existing),
            ("only a command with `inside` has {data} and {dir}", uses_node && !self.runs_inside()),
        ];
        first_given(contradictions).map(str::to_owned)
    }
}

fn first_given<const N: usize>(texts: [(&'static str, bool); N]) -> Option<&'static str> {
    texts.into_iter().find(|(_, is_given)| *is_given).map(|(text, _)| text)
}

/// Checks the keys of a workload that concern commands.
pub(super) fn check(
    description: &Description,
    name: &Spanned<String>,
    workload: &OwnWorkload,
) -> Result<(), TextError> {
    if let Some(reason) = workload.contradiction(description) {
        return Err(TextError::at(name.span(), reason));
    }

    let Some(inside) = &workload.inside else { return Ok(()) };
    let roles = description.role.names();
    let reason = match inside.get_ref() {
        Inside::Role(_) if roles.is_empty() => "this system has no roles; write `inside = true`".to_owned(),
        Inside::Role(role) if !roles.contains(&role.as_str()) => {
            internal::spelling::unknown("role", role, &roles, None)
        }
        _ => return Ok(()),
    };
    Err(TextError::at(inside.span(), reason))
}

impl Description {
    /// A description can do without a client if only commands use the system.
    pub(super) fn lacks_client(&self) -> bool {
        matches!(&self.client, file::Client::Program(words) if words.is_empty())
    }
}

impl System {
    pub(super) fn commands_of(&self, name: &str, workload: &OwnWorkload) -> Commands {
        let source = match &workload.commands {
            Some(folder) => {
                let folder = self.here.join(self.common().fill(folder.get_ref()));
                Source::Template { folder: folder.components().collect(), names: Vec::new() }
            }
            None => {
                let given = workload.steps().into_iter().filter(|(_, words)| !words.is_empty());
                Source::Keys(given.map(|(step, _)| step).collect())
            }
        };
        let inside = workload.inside.as_ref().and_then(|inside| match inside.get_ref() {
            Inside::Main(is_inside) => is_inside.then(|| self.role_name().to_owned()),
            Inside::Role(role) => Some(role.clone()),
        });

        let is_held = |folder| self.each_role().any(|role| role.holds(folder));
        let is_in_images = matches!(&source, Source::Template { folder, .. } if is_held(folder));

        let is_setup_optional = is_in_images && workload.wait_for_setup.is_none();

        Commands {
            name: name.to_owned(),
            about: workload.about.clone().unwrap_or_else(|| "commands that judge themselves".to_owned()),
            folder: self.here.clone(),
            source,
            inside,
            is_in_images,
            expects_faults: workload.expects_faults.unwrap_or(workload.commands.is_some()),
            inconclusive: workload.inconclusive.clone(),
            timeout_ms: u64::try_from(workload.timeout.unwrap_or(DEFAULT_TIMEOUT).as_millis())
                .unwrap_or(u64::MAX),
            junit: workload.junit.clone(),
            waits_for_setup: workload.wait_for_setup.unwrap_or(is_in_images),
            is_setup_optional,
            only_waits: workload.only_waits,
        }
    }

    pub(super) fn assertion_mode(&self, workload: &str) -> Option<AssertionMode> {
        let own = self.description.workload.get(workload);
        match own.and_then(|own| own.assertions).or(self.description.assertions) {
            Some(is_wanted) => is_wanted.then_some(AssertionMode::Required),
            None => own?.commands.as_ref().map(|_| AssertionMode::Collected),
        }
    }

    pub(super) fn filled_step(
        &self,
        words: &Words,
        placeholders: &[(&str, String)],
        reached: &BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<String> {
        let values =
            placeholders.iter().fold(self.common(), |values, (name, value)| values.with(name, value));
        self.with_references(values, reached).words(words)
    }

    /// The search path, and the variables for the tools of the servers that are known. Of two such roles with the same
    /// server the first counts.
    pub(super) fn variables_of_parts(&self, reached: &BTreeMap<NodeId, SocketAddr>) -> Vec<(String, String)> {
        let mut variables = Vec::new();
        for role in self.each_role() {
            let addresses = role.addresses_of_role(reached);
            let own = match role.description.role.built_in {
                Some(BuiltIn::Postgres) => {
                    postgres::tool_variables(addresses[0], "postgres", "postgres", None)
                }
                Some(BuiltIn::Etcd) => crate::etcd::tool_variables(&addresses, false),
                // The login and the TLS of an existing server would be missing from the URL.
                None if role.description.port == Some(REDIS_PORT) && self.addresses().is_none() => {
                    let first = if role.description.role.is_named() {
                        addresses.first()
                    } else {
                        reached.values().next()
                    };
                    Vec::from_iter(
                        first.map(|address| ("REDIS_URL".to_owned(), format!("redis://{address}"))),
                    )
                }
                Some(BuiltIn::Raft) | None => continue,
            };
            variables.splice(0..0, own);
        }

        // Scripts begin with `#!/usr/bin/env python3`, and need the packages of the key `python` too.
        let path = self.search_path().map(|(_, path)| path).or_else(|| std::env::var("PATH").ok());
        let interpreter = super::installed::interpreter(&self.description);
        let of_python = interpreter.rsplit_once('/').map(|(folder, _)| folder.to_owned());
        variables.push(("PATH".to_owned(), Vec::from_iter(of_python.into_iter().chain(path)).join(":")));
        variables
    }
}

/// The clients of a description that has none. A run asks nothing of them, because they offer nothing.
pub(super) struct NoClients;

impl NoClients {
    pub(super) fn shared() -> Arc<dyn Clients> {
        Arc::new(Self)
    }
}

impl Clients for NoClients {
    fn client(&self, _options: &ClientOptions) -> Box<dyn Client> {
        Box::new(Self)
    }
}

impl Client for NoClients {
    fn invoke<'a>(&'a mut self, _request: &'a Request) -> workloads::Pending<'a> {
        Box::pin(async { Completion::Fail("the description has no `client`".to_owned()) })
    }
}
