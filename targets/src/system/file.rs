//! The file that describes a system, as it is written. `docs/your-system.md` explains the keys.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use checker::{Claim, Isolation};
use internal::spelling;
use jiff::SignedDuration;
use reqwest::Url;
use serde::de::value::{MapDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::Spanned;
use toml::de::DeTable;
use workloads::bytes::Limits;
use workloads::own::Operation;

use super::access::ClientAccess;
use super::action::Action;
use super::commands::Inside;
use super::crashes::Crashes;
use super::faults::FaultTable;
use super::joins::Workdir;
use super::operations::Operations;
use super::roles::RoleContext;
use super::running::Nodes;
use super::status_patterns::{Alternatives, Pattern};
use super::template::Template;
use crate::LeaderLine;
use crate::access::TlsOptions;
use crate::declared::{Protocol, Table};
use crate::{FilePattern, StackSignal, StopSignal};

/// The words of a command.
pub(super) type Words = Vec<Spanned<Template>>;

/// The keys of the file.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Description {
    pub(super) name: Spanned<String>,
    #[serde(default)]
    pub(super) description: String,
    #[serde(default = "three")]
    pub(super) nodes: Nodes,
    /// Without a place in the file if there is none.
    #[serde(default = "no_command")]
    pub(super) command: Spanned<Words>,
    /// Arguments for `command`, or for the entrypoint of the image. They are moved to `command` when the file is read.
    pub(super) args: Option<Spanned<Words>>,
    /// Whether the file has `command`, and not only `args`.
    #[serde(skip)]
    pub(super) replaces_entrypoint: bool,
    /// The container image of the nodes.
    pub(super) image: Option<Spanned<Template>>,
    /// The folders of the image that are on the disk of a node, in place of those that it declares.
    pub(super) volumes: Option<Vec<Spanned<String>>>,
    /// The account in the image.
    pub(super) user: Option<String>,
    /// The files in the image that may change outside its volumes.
    #[serde(default)]
    pub(super) scratch: Vec<FilePattern>,
    /// The program, file or folder that `--binary` replaces, if it is not the first word of `command`.
    pub(super) server: Option<Spanned<Template>>,
    /// What to type to install the server.
    pub(super) install: Option<Spanned<Template>>,
    /// The packages of a client program in Python, with their versions.
    #[serde(default)]
    pub(super) python: Vec<Spanned<String>>,
    /// Further placeholders.
    #[serde(default)]
    pub(super) values: BTreeMap<String, String>,
    /// Options of every run.
    #[serde(default)]
    pub(super) options: Words,
    #[serde(default)]
    pub(super) settings: BTreeMap<String, Setting>,
    #[serde(default)]
    pub(super) env: BTreeMap<String, Spanned<Template>>,
    /// The variables of `{env.NAME}` that are no secrets.
    #[serde(default)]
    pub(super) public_env: Vec<String>,
    /// The templates of files, by the path in the directory of a node.
    #[serde(default)]
    pub(super) files: BTreeMap<Spanned<String>, Spanned<String>>,
    /// Patterns of folders that come first in the search path of a node.
    #[serde(default)]
    pub(super) path: Words,
    /// Further files that client program and scripts need.
    #[serde(default)]
    pub(super) keep: Vec<Spanned<String>>,
    pub(super) port: Option<u16>,
    #[serde(default)]
    pub(super) ports: Vec<u16>,
    #[serde(default)]
    pub(super) peer_ports: Vec<u16>,
    #[serde(default)]
    pub(super) peers: Peers,
    pub(super) ready: Option<Spanned<Ready>>,
    #[serde(default)]
    pub(super) init: Words,
    /// This and the next four are further arguments for some starts: see [`Self::command_of`].
    #[serde(default)]
    pub(super) first_node: Words,
    #[serde(default)]
    pub(super) other_nodes: Words,
    #[serde(default)]
    pub(super) first_start: Words,
    #[serde(default)]
    pub(super) bootstrap: Words,
    #[serde(default)]
    pub(super) join: Words,
    pub(super) bootstrap_request: Option<Action>,
    pub(super) join_request: Option<Action>,
    pub(super) workdir: Option<Workdir>,
    #[serde(default)]
    pub(super) version: Words,
    /// The log files that nodes write themselves, as patterns of paths.
    #[serde(default)]
    pub(super) logs: Words,
    #[serde(default)]
    pub(super) forbidden_log: Vec<String>,
    /// Texts of harmless lines, which may contain a forbidden text.
    #[serde(default)]
    pub(super) allowed_log: Vec<String>,
    #[serde(default, deserialize_with = "claim")]
    pub(super) claim: Option<Claim>,
    #[serde(default, deserialize_with = "isolation")]
    pub(super) isolation: Option<Isolation>,
    /// What the system promises, in a sentence.
    pub(super) promise: Option<String>,
    /// Where its documentation says so.
    pub(super) promise_source: Option<Source>,
    /// Whether the file follows the documentation only, and was never run against the real server.
    #[serde(default)]
    pub(super) never_run: bool,
    /// The faults of a run that names none.
    pub(super) faults: Option<Vec<String>>,
    /// Whether a run with faults tests the promise only if another node becomes the leader.
    #[serde(default)]
    pub(super) needs_failover: bool,
    #[serde(default)]
    pub(super) refuses_root: bool,
    pub(super) stop_signal: Option<StopSignal>,
    pub(super) stack_signal: Option<StackSignal>,
    #[serde(default)]
    pub(super) restart: crate::Restart,
    #[serde(default = "usual_start_timeout", deserialize_with = "time")]
    pub(super) start_timeout: Duration,
    #[serde(default = "seconds::<1>", deserialize_with = "time")]
    pub(super) request_timeout: Duration,
    #[serde(default = "seconds::<1>", deserialize_with = "time")]
    pub(super) election_timeout: Duration,
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) settle: Option<Duration>,
    pub(super) status: Option<Status>,
    pub(super) members: Option<Members>,
    #[serde(default)]
    pub(super) operations: Operations,
    #[serde(default)]
    pub(super) crashes: Crashes,
    /// The values and keys that the system accepts.
    #[serde(default)]
    pub(super) limits: Limits,
    /// The workloads of the user.
    #[serde(default)]
    pub(super) workload: BTreeMap<Spanned<String>, OwnWorkload>,
    /// The faults of the user.
    #[serde(default)]
    pub(super) fault: BTreeMap<String, FaultTable>,
    /// Whether nodes and commands report assertions, unless the workload says otherwise.
    pub(super) assertions: Option<bool>,
    #[serde(default = "no_client")]
    pub(super) client: Client,
    #[serde(default)]
    pub(super) client_access: Vec<ClientAccess>,
    pub(super) tls: Option<TlsOptions>,
    #[serde(skip)]
    pub(super) role: RoleContext,
}

/// Other values and options, which `--setting` chooses.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Setting {
    pub(super) about: String,
    #[serde(default)]
    pub(super) values: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) options: Words,
    /// The expected outcome, as `--expect` takes it.
    pub(super) expect: Option<String>,
    /// What the system promises with this setting. By default that is the promise of the system, or none if a violation is expected.
    pub(super) promise: Option<String>,
    pub(super) promise_source: Option<Source>,
}

/// The URL of a page, which reports link to.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Source(pub(super) String);

impl TryFrom<String> for Source {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let url = Url::parse(&text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        url.map(|url| Self(url.into()))
            .ok_or_else(|| format!("`{text}` is not a URL that begins with http:// or https://"))
    }
}

/// How `{peers}` is written.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Peers {
    pub(super) each: Spanned<Template>,
    #[serde(default = "comma")]
    pub(super) join: String,
}

impl Default for Peers {
    fn default() -> Self {
        let each = Template::try_from("{peer.ip}:{port}".to_owned()).expect("invariant: the names are known");
        Self { each: Spanned::new(0..0, each), join: comma() }
    }
}

/// When a node serves requests.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) enum Ready {
    /// When it answers `GET` with a status of success.
    Http(Template),
    /// When it accepts connections.
    Tcp(Template),
    /// When it has written this text.
    Log(String),
}

impl TryFrom<String> for Ready {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("http" | "https", _)) => Template::try_from(text).map(Self::Http),
            Some(("tcp", rest)) => Template::try_from(rest.trim_start_matches('/').to_owned()).map(Self::Tcp),
            Some(("log", rest)) if !rest.trim().is_empty() => Ok(Self::Log(rest.trim().to_owned())),
            _ => Err("write `http://{ip}:PORT/PATH`, `tcp://{ip}:PORT`, or `log: TEXT`".to_owned()),
        }
    }
}

/// How to learn the state of a node.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Status {
    /// A URL, or a command that prints the state.
    pub(super) ask: Option<Question>,
    /// The leader's state contains this text.
    pub(super) leader: Option<Pattern>,
    /// In place of all other keys: the line that a node logs when it becomes the leader.
    pub(super) leader_log: Option<Spanned<LeaderLine>>,
    /// The text before the number of the term.
    pub(super) term: Option<Pattern>,
    /// Whether a term has at most one leader, and a node never forgets its term.
    pub(super) raft_terms: Option<Spanned<bool>>,
    /// The text before the number of the last applied entry.
    pub(super) applied: Option<Alternatives>,
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) timeout: Option<Duration>,
}

/// How to ask for a text.
#[derive(Debug, Clone)]
pub(super) enum Question {
    Url(Template),
    Command(Words),
}

/// How to list the members, and how to change them.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Members {
    /// Prints the addresses or names of all members.
    pub(super) list: Action,
    pub(super) add: Option<Action>,
    pub(super) remove: Option<Action>,
    /// Further arguments of a node that joins.
    #[serde(default)]
    pub(super) join: Words,
    #[serde(default = "seconds::<10>", deserialize_with = "time")]
    pub(super) timeout: Duration,
}

/// A workload of the user: operations with a `model` or a `check`, or commands.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OwnWorkload {
    pub(super) about: Option<String>,
    #[serde(default)]
    pub(super) model: Words,
    #[serde(default)]
    pub(super) check: Words,
    pub(super) keys: Option<u64>,
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) settle: Option<Duration>,
    pub(super) operations: Option<Vec<Operation>>,
    pub(super) assertions: Option<bool>,
    #[serde(default)]
    pub(super) setup: Words,
    #[serde(default)]
    pub(super) run: Words,
    #[serde(default, rename = "final")]
    pub(super) last: Words,
    /// The folder of a template, in place of those three.
    pub(super) commands: Option<Spanned<Template>>,
    pub(super) inside: Option<Spanned<Inside>>,
    pub(super) expects_faults: Option<bool>,
    #[serde(default)]
    pub(super) inconclusive: Vec<u8>,
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) timeout: Option<Duration>,
    #[serde(default)]
    pub(super) wait_for_setup: bool,
}

/// How clients talk to the system.
#[derive(Debug, Clone)]
pub(super) enum Client {
    Program(Words),
    Table(Box<Table>),
}

fn three() -> Nodes {
    Nodes::Started(3)
}

fn no_command() -> Spanned<Words> {
    Spanned::new(0..0, Words::new())
}

pub(super) fn usual_start_timeout() -> Duration {
    Duration::from_secs(30)
}

fn no_client() -> Client {
    Client::Program(Words::new())
}

fn comma() -> String {
    ",".to_owned()
}

pub(super) fn seconds<const N: u64>() -> Duration {
    Duration::from_secs(N)
}

pub(super) fn time<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(from)?;
    let wrong = |_| D::Error::custom(format!("`{text}` is not a duration; write 20s, 500ms or 2m"));
    let time: SignedDuration = text.parse().map_err(wrong)?;
    Duration::try_from(time)
        .ok()
        .filter(|time| !time.is_zero())
        .ok_or_else(|| D::Error::custom("must be positive"))
}

pub(super) fn optional_time<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    time(from).map(Some)
}

fn claim<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Claim>, D::Error> {
    String::deserialize(from)?.parse().map(Some).map_err(D::Error::custom)
}

fn isolation<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Isolation>, D::Error> {
    match claim(from)? {
        Some(Claim::Isolation(isolation)) => Ok(Some(isolation)),
        _ => Err(D::Error::custom(format!("there are {}", Isolation::ALL.map(Isolation::name).join(", ")))),
    }
}

impl<'de> Deserialize<'de> for Question {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Asked;
        impl<'de> Visitor<'de> for Asked {
            type Value = Question;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a URL, or a command as a list of words")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Question, E> {
                Template::try_from(text.to_owned()).map(Question::Url).map_err(E::custom)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, words: A) -> Result<Question, A::Error> {
                Words::deserialize(SeqAccessDeserializer::new(words)).map(Question::Command)
            }
        }
        from.deserialize_any(Asked)
    }
}

impl<'de> Deserialize<'de> for Client {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Kind;
        impl<'de> Visitor<'de> for Kind {
            type Value = Client;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a client program as a list of words, or a table [client.http] or [client.redis]")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, words: A) -> Result<Client, A::Error> {
                Words::deserialize(SeqAccessDeserializer::new(words)).map(Client::Program)
            }

            fn visit_map<A: MapAccess<'de>>(self, mut table: A) -> Result<Client, A::Error> {
                let protocol = match table.next_key::<String>()?.unwrap_or_default().as_str() {
                    "http" => Protocol::Http,
                    "redis" => Protocol::Redis,
                    other => return Err(A::Error::unknown_field(other, &["http", "redis"])),
                };
                let client = Client::Table(Box::new(table.next_value_seed(protocol)?));
                match table.next_key::<String>()? {
                    None => Ok(client),
                    Some(_) => Err(A::Error::custom("name one kind of client")),
                }
            }
        }
        from.deserialize_any(Kind)
    }
}

/// An error at a place of the text.
pub(super) struct TextError {
    pub(super) at: Option<Range<usize>>,
    pub(super) reason: String,
}

impl TextError {
    pub(super) fn at(span: Range<usize>, reason: impl Into<String>) -> Self {
        Self { at: Some(span), reason: reason.into() }
    }

    pub(super) fn of_toml(error: &toml::de::Error, other_keys: &[&str]) -> Self {
        Self { at: error.span(), reason: suggested(error.message(), other_keys) }
    }

    /// The same error, at this place unless it has one.
    pub(super) fn or_at(self, span: Range<usize>) -> Self {
        Self { at: self.at.or(Some(span)), ..self }
    }
}

/// An error without a place.
impl From<String> for TextError {
    fn from(reason: String) -> Self {
        Self { at: None, reason }
    }
}

pub(super) fn parse(text: &str) -> Result<DeTable<'_>, TextError> {
    Ok(DeTable::parse(text).map_err(|error| TextError::of_toml(&error, &[]))?.into_inner())
}

/// `other_keys` were taken from the table before, and may be what an unknown key means.
pub(super) fn describe(table: DeTable<'_>, other_keys: &[&str]) -> Result<Description, TextError> {
    let wrong = |error: toml::de::Error, key| match error.span() {
        Some(_) => TextError::of_toml(&error, &[]),
        None => TextError { at: key, ..TextError::of_toml(&error, other_keys) },
    };
    let mut table = table.into_iter();
    // With `toml::from_str`, the code for all keys would also be compiled for dates and for spans.
    let mut place = None;
    let entries = std::iter::from_fn(|| {
        let entry = table.next();
        // What is missing after the last key has no place.
        place = entry.as_ref().map(|(key, _)| key.span());
        entry.map(|(key, value)| (key.into_inner(), value))
    });
    Description::deserialize(MapDeserializer::new(entries)).map_err(|error| wrong(error, place))
}

/// An error of serde about an unknown key, with the closest known one instead of all of them.
fn suggested(message: &str, other_keys: &[&str]) -> String {
    let mut quoted = message.split('`').skip(1).step_by(2);
    match (message.strip_prefix("unknown field "), quoted.next()) {
        (Some(_), Some(key)) => {
            let known: Vec<&str> = quoted.chain(other_keys.iter().copied()).collect();
            spelling::unknown("key", key, &known, None)
        }
        _ => match message.strip_prefix("missing field ") {
            Some(key) => format!("the key {key} is missing"),
            None => message.lines().next().unwrap_or_default().to_owned(),
        },
    }
}

/// The line of an error, and the key that it belongs to.
pub(super) fn place(text: &str, span: &Range<usize>) -> String {
    let before = &text[..span.start.min(text.len())];
    let line = before.matches('\n').count() + 1;
    let lines: Vec<&str> = text.lines().take(line).collect();
    let key = lines.into_iter().rev().enumerate().find_map(|(at, line)| {
        let table = || {
            line.split('#')
                .next()?
                .trim()
                .strip_prefix('[')?
                .strip_suffix(']')
                .filter(|name| !name.starts_with('"'))
        };
        // `port 8001` and `port: 8001` do not continue the value of the key before them.
        let without_sign =
            || line.split_once([' ', ':']).filter(|_| at == 0 && line.starts_with(char::is_lowercase));
        if at == 0 && line.starts_with("[role.") {
            return table();
        }
        let key = line.split_once('=').or_else(without_sign).map(|(key, _)| key).or_else(table)?.trim();
        let is_key = |c: char| c.is_ascii_alphanumeric() || "_-.\"".contains(c);
        (!key.is_empty() && key.chars().all(is_key)).then_some(key)
    });
    match key {
        Some(key) => format!("{line}: {key}"),
        None => line.to_string(),
    }
}
