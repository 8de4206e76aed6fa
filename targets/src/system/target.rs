//! The target that a file describes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use history::NodeId;
use parking_lot::Mutex;
use toml::Spanned;

use super::file::{Client, Ready, StopSignal, TextError, Words};
use super::running::Nodes;
use super::template::{Values, index};
use super::{LEAST_SECRET_CHARS, System};
use crate::program::{ClientPrograms, Offer, ProgramCommand, greeting};
use crate::target::{Membership, Properties, StatusProbe};
use crate::template::RUN;
use crate::{ClientOptions, Executable, IsolationLevel, Launch, NodeCommand, Promise, Target};

/// How long a client program may take to start and to say what it offers.
const GREETING_LIMIT: Duration = Duration::from_secs(30);

impl System {
    /// The signal that stops a node in order.
    pub fn stop_signal(&self) -> StopSignal {
        self.description.stop_signal
    }

    /// The words of a node's command. Placeholders whose values differ between nodes keep their names.
    pub fn command_words(&self) -> Vec<String> {
        self.words(self.description.command.get_ref(), &self.common())
    }

    /// The command that initializes the cluster once, when all nodes listen. `launch` is that of the first node.
    pub fn initialization(&self, launch: &Launch) -> Option<Vec<String>> {
        Some(self.command_line(&self.description.init, &self.of_node(launch)))
            .filter(|words| !words.is_empty())
    }

    /// The programs that perform the operations of clients, if it has such. They reach the nodes at `endpoints`; drivers that ask
    /// a node for the others learn what these advertise. `logs` is the folder for their messages.
    pub fn client_programs(
        &self,
        endpoints: &BTreeMap<NodeId, SocketAddr>,
        advertised: &BTreeMap<NodeId, SocketAddr>,
        logs: &Path,
    ) -> Option<ClientPrograms> {
        let Client::Program(words) = &self.description.client else { return None };
        let pair = |(node, reached): (&NodeId, &SocketAddr)| {
            format!("{}={}", advertised.get(node).unwrap_or(reached).ip(), reached.ip())
        };
        let addresses: Vec<String> = endpoints.iter().map(pair).collect();
        let mut commands = BTreeMap::new();
        for (node, address) in endpoints {
            let values = self.common().of(node).at(*address).with("addresses", addresses.join(","));
            let log = logs.join(format!("clients-{node}.log"));
            commands.insert(node.clone(), self.program(words, values, log));
        }
        Some(ClientPrograms::new(self.request_timeout(), self.offer.clone(), commands))
    }

    /// Sentences about the responses since the last call that the client's table describes both as a result
    /// and as an error. They may contain secrets.
    pub fn take_ambiguous_responses(&self) -> Vec<String> {
        match &self.description.client {
            Client::Table(table) => table.ambiguous.take(),
            Client::Program(_) => Vec::new(),
        }
    }

    /// The patterns of the log files that a node writes beside its output.
    pub fn log_patterns(&self) -> Vec<String> {
        self.description.logs.iter().map(|pattern| Values::default().fill(pattern.get_ref())).collect()
    }

    /// These files as far as they exist, each with its pattern. `data` is where the node's data is stored.
    pub fn own_logs(&self, node: &NodeId, directory: &Path, data: &Path) -> Vec<(String, PathBuf)> {
        let mut values = self.common().of(node).with("dir", directory.display()).with("data", data.display());
        values.texts.values_mut().for_each(|value| *value = glob::Pattern::escape(value));

        // `{dir}/data/` is another name of `{data}/`.
        let below_directory = format!("{}/data/", values.texts["dir"]);
        let stored = format!("{}/", values.texts["data"]);

        let mut logs = Vec::new();
        for (pattern, template) in self.log_patterns().into_iter().zip(&self.description.logs) {
            let filled = values.fill(template.get_ref()).replacen(&below_directory, &stored, 1);
            let paths = glob::glob(&filled).into_iter().flatten().flatten();
            logs.extend(paths.filter(|path| path.is_file()).map(|path| (pattern.clone(), path)));
        }
        logs
    }

    /// Texts of harmless lines in logs, which may contain a forbidden text.
    pub fn allowed_log(&self) -> Vec<&str> {
        self.description.allowed_log.iter().map(String::as_str).collect()
    }

    /// A text that a node writes to its log when it is ready.
    pub fn ready_log(&self) -> Option<&str> {
        match self.description.ready.as_ref().map(Spanned::get_ref) {
            Some(Ready::Log(text)) => Some(text),
            _ => None,
        }
    }

    /// Whether the client program has to be asked which node leads.
    pub fn client_names_leader(&self) -> bool {
        self.description.status.is_none() && self.offer.functions.has("leader")
    }

    /// Whether nodes report how much of the log they have applied.
    pub fn reports_progress(&self) -> bool {
        self.description.status.as_ref().is_some_and(|status| status.applied.is_some())
    }

    fn of_node(&self, launch: &Launch) -> Values {
        let directory = launch.data.parent().unwrap_or(&launch.data);
        let mut values = self
            .common()
            .of(&launch.node)
            .with("ip", launch.client_listen.ip())
            .with("advertised", launch.peers[&launch.node].ip())
            .with("data", launch.data.display())
            .with("dir", directory.display());
        let peers = &self.description.peers;
        let one = |(node, address): (&NodeId, &SocketAddr)| {
            let values = self.common().with("peer.ip", address.ip()).with("peer.name", node);
            values.with("peer.index", index(node)).fill(peers.each.get_ref())
        };
        // Each list of nodes is there as one text and as several words.
        for (name, left_out) in [("peers", None), ("others", Some(&launch.node))] {
            let nodes: Vec<_> =
                launch.members().filter(|(node, _)| Some(*node) != left_out).map(one).collect();
            let (list, text) = (format!("{name}..."), nodes.join(&peers.join));
            values = values.with(name, &text).with(&list, &text);
            values.lists.push((list, nodes));
        }
        values
    }

    /// The client program, with the values of its node.
    fn program(&self, words: &Words, values: Values, log: PathBuf) -> ProgramCommand {
        let values = values.with(RUN, &self.run).with("timeout_ms", self.request_timeout().as_millis());
        let mut words = self.words(words, &values).into_iter();
        ProgramCommand {
            program: self.located(&words.next().unwrap_or_default()),
            args: words.collect(),
            directory: self.here.clone(),
            log,
            supervisor: self.supervisor.clone(),
        }
    }

    /// What the client program offers.
    pub(super) fn greeted(&self, words: &Words) -> Result<Offer, TextError> {
        let first = words.first().ok_or_else(|| "client: name the program and its arguments".to_owned())?;
        let values = self.common().of(&NodeId::numbered(1)).with("ip", "127.0.0.1").with("addresses", "");
        let command = self.program(words, values, "/dev/null".into());
        // The error has the command, and what the program has printed.
        let secrets =
            self.secrets().into_iter().filter(|secret| secret.chars().count() >= LEAST_SECRET_CHARS);
        let cleaned = |error: String| secrets.fold(error, |error, secret| error.replace(secret, "[removed]"));
        offered(&command).map_err(|error| TextError::at(first.span(), cleaned(error)))
    }

    /// Whether a run with faults is at best `unknown` without a leader change.
    pub fn needs_failover(&self) -> bool {
        self.description.needs_failover
    }

    /// The path of a program that may be given relative to the file.
    pub(super) fn located(&self, program: &str) -> PathBuf {
        // Collecting the components leaves out the dot of `./start.sh`.
        if program.contains('/') { self.here.join(program).components().collect() } else { program.into() }
    }
}

/// What a client program offers. It is asked once, because an interpreter takes up to seconds to start.
fn offered(command: &ProgramCommand) -> Result<Offer, String> {
    static KNOWN: Mutex<Vec<(Vec<String>, Offer)>> = Mutex::new(Vec::new());
    let words = [vec![command.program.display().to_string()], command.args.clone()].concat();
    let mut known = KNOWN.lock();
    if let Some((_, offer)) = known.iter().find(|(asked, _)| *asked == words) {
        return Ok(offer.clone());
    }
    let offer = greeting(command, GREETING_LIMIT)?;
    known.push((words, offer.clone()));
    Ok(offer)
}

impl Target for System {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: self.description.name.get_ref(),
            description: &self.description.description,
            refuses_root: self.description.refuses_root,
            default_nodes: match &self.description.nodes {
                Nodes::Started(count) => *count,
                Nodes::Running(addresses) => addresses.len(),
            },
            start_timeout: self.description.start_timeout,
            election_timeout: self.description.election_timeout,
            request_timeout: self.description.request_timeout,
            compares_replicas: false,
            reports_leader: self.description.status.is_some() || self.client_names_leader(),
            claim: self.description.claim,
            offers: &self.features,
            isolation_levels: self.isolation.as_slice(),
            ..Properties::USUAL
        }
    }

    fn system(&self) -> Option<&System> {
        Some(self)
    }

    fn executable(&self) -> Executable {
        match self.command_words().first() {
            Some(program) => Executable::Named { program: self.located(program), place: self.place.clone() },
            None => Executable::Running,
        }
    }

    fn version_command(&self, executable: &Path) -> Option<Vec<String>> {
        let (command, version) = (self.description.command.get_ref(), &self.description.version);
        let mut words = self.command_line(version, &self.common());
        let [own, asked] = [command, version].map(|words| words.first()?.get_ref().0.as_text());
        if own.is_some() && own == asked {
            words[0] = executable.display().to_string();
        }
        Some(words)
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let values = self.of_node(launch);
        let joins = self.description.members.as_ref().filter(|_| launch.joins.is_some());
        let further = joins.into_iter().flat_map(|members| self.words(&members.join, &values));
        let args = self.words(self.description.command.get_ref(), &values).into_iter().skip(1).chain(further);
        let env =
            self.description.env.iter().map(|(name, value)| (name.clone(), values.fill(value.get_ref())));
        let files = self.files.iter().map(|(path, template)| (path.clone(), values.fill(template)));
        NodeCommand { args: args.collect(), env: crate::map_of(env), files: crate::map_of(files) }
    }

    fn client(&self, options: &ClientOptions) -> Box<dyn workloads::Client> {
        let (address, timeout) = (options.endpoints[&options.home], self.request_timeout());
        match &self.description.client {
            Client::Table(table) => table.client(address, timeout),
            Client::Program(_) => unreachable!("invariant: the run keeps the client programs"),
        }
    }

    fn status_probe(&self) -> Box<dyn StatusProbe> {
        self.probe(BTreeMap::new())
    }

    fn membership(&self) -> Option<Box<dyn Membership>> {
        self.description.members.as_ref()?;
        Some(Box::new(self.clone()))
    }

    fn promise(&self, _isolation: Option<IsolationLevel>) -> Option<Promise> {
        let (own, setting) = (&self.description, self.setting());
        let text = setting.and_then(|setting| setting.promise.as_ref()).or(own.promise.as_ref())?;
        let source =
            setting.and_then(|setting| setting.promise_source.as_ref()).or(own.promise_source.as_ref());
        Some(Promise { text: text.clone(), source: source.map(|source| source.0.clone()) })
    }

    fn forbidden_log(&self) -> Vec<&str> {
        self.description.forbidden_log.iter().map(String::as_str).collect()
    }
}
