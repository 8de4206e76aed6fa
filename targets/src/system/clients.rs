//! The clients of a description: a table of requests, or a client program.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;
use internal::lists::distinct;
use internal::text::LEAST_SECRET_CHARS;
use parking_lot::Mutex;
use workloads::{Prefixed, Responder};

use super::System;
use super::commands::NoClients;
use super::file::{Client, TextError, Words};
use super::template::Values;
use crate::access::{Connector, NotAdmitted};
use crate::declared::{OtherNodes, Table};
use crate::program::{ClientPrograms, Offer, ProgramCommand, greeting};
use crate::template::RUN;
use crate::{ClientFinding, ClientOptions, Clients, Configuration, Routes, Target};

/// How long a client program may take to start and to say what it offers.
const GREETING_LIMIT: Duration = Duration::from_secs(30);

struct TableClients {
    system: System,
    connector: Connector,
    table: Table,
    endpoints: BTreeMap<NodeId, SocketAddr>,
    timeout: Duration,
    key_prefix: String,
}

#[async_trait]
impl Clients for TableClients {
    async fn check_admission(&self, node: &NodeId, route: SocketAddr) -> Result<(), NotAdmitted> {
        self.system.check_admission(&self.connector, node, route).await
    }

    fn client(&self, options: &ClientOptions) -> Box<dyn workloads::Client> {
        let connector = self.connector.with(&options.connections);
        let node = connector.to(&options.home, options.endpoints[&options.home]);
        let other = |(node, route): (&NodeId, &SocketAddr)| (node.clone(), connector.to(node, *route));
        let others = || OtherNodes {
            names: options.names.clone(),
            destinations: self
                .endpoints
                .iter()
                .filter(|(node, _)| **node != options.home)
                .map(other)
                .collect(),
        };

        let client = self.table.client_among(node, others, options.timeouts * self.timeout);
        Prefixed::around(client, &self.key_prefix)
    }

    fn name_in_hints(&self, position: usize) -> Option<String> {
        self.table.name_in_hints(position)
    }

    fn take_findings(&self) -> Vec<ClientFinding> {
        self.table.ambiguous.take().into_iter().map(ClientFinding::AmbiguousResponse).collect()
    }
}

struct ProgramClients {
    system: System,
    connector: Connector,
    programs: ClientPrograms,
    /// Whether they get the addresses of all nodes.
    can_route: bool,
    key_prefix: String,
}

#[async_trait]
impl Clients for ProgramClients {
    async fn check_admission(&self, node: &NodeId, route: SocketAddr) -> Result<(), NotAdmitted> {
        self.system.check_admission(&self.connector, node, route).await
    }

    fn client(&self, options: &ClientOptions) -> Box<dyn workloads::Client> {
        let unsaid = if self.can_route { Responder::Unknown } else { Responder::Home };
        Prefixed::around(self.programs.client_of_driver(&options.home, unsaid), &self.key_prefix)
    }

    fn end_sessions(&self) {
        self.programs.end_free();
    }

    async fn prepare(&self, node: &NodeId, clients: usize) -> Result<(), String> {
        self.programs.prepare(node, clients).await
    }

    fn problems(&self) -> Vec<String> {
        self.programs.problems()
    }

    fn protocol_errors(&self) -> Vec<String> {
        self.programs.protocol_errors()
    }
}

impl System {
    pub(super) fn described_clients(&self, routes: &Routes) -> Arc<dyn Clients> {
        let system = self.clone();
        let connector = self.access.connector(routes);
        let key_prefix = self.key_prefix().unwrap_or_default();

        match &self.description.client {
            Client::Table(table) => Arc::new(TableClients {
                system,
                connector,
                table: table.with_key_prefix(&key_prefix),
                endpoints: routes.endpoints.clone(),
                timeout: self.request_timeout(),
                key_prefix,
            }),
            Client::Program(words) if words.is_empty() => NoClients::shared(),
            Client::Program(words) => Arc::new(ProgramClients {
                system,
                connector,
                programs: self.client_programs(words, routes),
                can_route: routes.endpoints.len() > 1
                    && super::template::names(words).any(|name| name == "addresses"),
                key_prefix,
            }),
        }
    }

    pub(super) fn client_programs(&self, words: &Words, routes: &Routes) -> ClientPrograms {
        let commands = self.client_commands(words, routes);
        let programs =
            ClientPrograms::new(self.request_timeout(), self.start_timeout(), self.offer.clone(), commands);
        if routes.hosts.all().is_empty() {
            return programs;
        }

        let system = self.clone();
        let words = words.clone();
        let routes = routes.clone();
        let mut known = Vec::new();
        programs.renewed_by(move || {
            let current: Vec<SocketAddr> = routes.hosts.all().values().map(|host| host.address()).collect();
            let has_moved = std::mem::replace(&mut known, current) != known;
            has_moved.then(|| system.client_commands(&words, &routes))
        })
    }

    fn client_commands(&self, words: &Words, routes: &Routes) -> BTreeMap<NodeId, ProgramCommand> {
        let connector = self.access.connector(routes);
        let pair = |(node, reached): (&NodeId, &SocketAddr)| {
            let advertised = routes.hosts.current(node, *routes.advertised.get(node).unwrap_or(reached));
            format!("{}={}", advertised.ip(), routes.hosts.current(node, *reached).ip())
        };
        let mut addresses: Vec<String> = routes.endpoints.iter().map(pair).collect();

        // Servers in images often advertise host names, which resolve only on the switch.
        for (node, inside) in routes.containers.iter().filter(|(_, inside)| !inside.container.is_adopted) {
            let Some(reached) = routes.endpoints.get(node) else { continue };
            let further = Vec::from_iter(
                inside.container.service.addresses.iter().skip(1).map(|address| address.ip.to_string()),
            );
            let is_taken =
                routes.containers.values().any(|other| other.container.names().any(|name| *name == node.0));
            let names =
                distinct(inside.container.names().chain(&further).chain((!is_taken).then_some(&node.0)));
            addresses.extend(names.into_iter().map(|name| format!("{name}={}", reached.ip())));
        }

        let mut commands = BTreeMap::new();
        for (node, address) in &routes.endpoints {
            let values = self
                .common()
                .of(node)
                .reaching(&connector.to(node, *address))
                .with("addresses", addresses.join(","));
            let values = self.with_references(values, &routes.endpoints);
            let log = routes.logs.join(format!("clients-{node}.log"));
            let environment = self.client_environment(node, routes);
            commands.insert(node.clone(), ProgramCommand { environment, ..self.program(words, values, log) });
        }
        commands
    }

    /// The client program, with the values of its node.
    fn program(&self, words: &Words, values: Values, log: PathBuf) -> ProgramCommand {
        let values = values.with(RUN, &self.run).with("timeout_ms", self.request_timeout().as_millis());
        let mut words = self.words(words, &values).into_iter();
        ProgramCommand {
            program: self.located(&words.next().unwrap_or_default()),
            args: words.collect(),
            environment: BTreeMap::new(),
            directory: self.here.clone(),
            log,
            supervisor: self.supervisor.clone(),
        }
    }

    /// What the client program offers.
    pub(super) fn greeted(&self, words: &Words) -> Result<Offer, TextError> {
        let first = words.first().ok_or_else(|| "client: name the program and its arguments".to_owned())?;
        let values = self
            .common()
            .of(&NodeId::numbered(1))
            .with("ip", "127.0.0.1")
            .with("host", "127.0.0.1")
            .with("addresses", "");
        let values = self.with_loopback_references(values);
        let command = self.program(words, values.clone(), "/dev/null".into());

        // There is no run yet, but the program may look into its `{state}` at once.
        let ask = || {
            let state = tempfile::tempdir().ok();
            let values =
                state.iter().fold(values, |values, state| values.with("state", state.path().display()));
            greeting(&self.program(words, values, command.log.clone()), GREETING_LIMIT)
        };

        // The error has the command, and what the program has printed.
        let secrets =
            self.secrets().into_iter().filter(|secret| secret.chars().count() >= LEAST_SECRET_CHARS);
        let cleaned = |error: String| secrets.fold(error, |error, secret| error.replace(secret, "[removed]"));
        offered(&command, ask).map_err(|error| TextError::at(first.span(), cleaned(error)))
    }
}

/// What a client program offers. It is asked once, because an interpreter takes up to seconds to start.
fn offered(command: &ProgramCommand, ask: impl FnOnce() -> Result<Offer, String>) -> Result<Offer, String> {
    static KNOWN: Mutex<Vec<(Vec<String>, Offer)>> = Mutex::new(Vec::new());
    let words = [vec![command.program.display().to_string()], command.args.clone()].concat();
    let mut known = KNOWN.lock();
    if let Some((_, offer)) = known.iter().find(|(asked, _)| *asked == words) {
        return Ok(offer.clone());
    }
    let offer = ask()?;
    known.push((words, offer.clone()));
    Ok(offer)
}
