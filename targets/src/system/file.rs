//! The file that describes a system, as it is written.
//!
//! The comments of its tables and keys are for users: `cargo xtask reference` makes the manual and the schema of them.
//!
//! Long because these comments are most of its lines.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use checker::{Claim, Isolation};
use internal::spelling;
use reqwest::Url;
use serde::de::value::{MapDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::Spanned;
use toml::de::DeTable;
use workloads::bytes::Limits;
use workloads::families::Family;
use workloads::own::Operation;
use workloads::{Feature, Promises};

use super::access::ClientAccess;
use super::action::Action;
use super::commands::Inside;
use super::crashes::Crashes;
use super::explore::Explore;
use super::faults::FaultTable;
use super::joins::Workdir;
use super::operations::Operations;
use super::roles::RoleContext;
use super::running::Nodes;
use super::status_patterns::{Alternatives, Pattern};
use super::template::Template;
use crate::LeaderLine;
use crate::access::TlsOptions;
use crate::declared::keys::client::{HTTP, REDIS};
use crate::declared::{Protocol, Table};
use crate::{FilePattern, StackSignal, StopSignal};

/// The words of a command.
pub(super) type Words = Vec<Spanned<Template>>;

/// A description is a TOML file that says how to start the nodes of a system, and how clients talk to them.
/// [Testing your own system](../your-system.md) shows how to write one. The file and each of its templates can have
/// up to 1 MiB.
///
/// A command is a list of strings: the program and its arguments. No shell interprets them. A duration is a string
/// such as `"500ms"`, `"20s"` or `"1m30s"`, as on the command line, of at most 24 h. A key of the top level must stand above the first
/// table.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Description {
    /// The name in reports: up to 40 lower-case letters, digits and hyphens. It must differ from the built-in
    /// targets.
    pub(super) name: Spanned<String>,
    /// A line for `shakedown list targets`.
    #[serde(default)]
    pub(super) description: String,
    /// The number of nodes, up to 16; 1 for a system without replication. For an existing cluster, a list of the
    /// nodes' addresses, each `HOST:PORT` or a URL. Default: `3`.
    #[serde(default = "three")]
    pub(super) nodes: Nodes,
    /// The program of a node and its arguments. An argument that names a file beside the description becomes an
    /// absolute path. Required, except with an image or an existing cluster. With an image, it replaces `ENTRYPOINT`
    /// and `CMD`.
    #[serde(default = "no_command")]
    pub(super) command: Spanned<Words>,
    /// Arguments that are added to `command`, or to the command of the system in `from`. With an image and without
    /// `command`, they replace the image's `CMD`.
    // They are moved to `command` when the file is read.
    pub(super) args: Option<Spanned<Words>>,
    /// Whether the file has `command`, and not only `args`.
    #[serde(skip)]
    pub(super) replaces_entrypoint: bool,
    /// The container image that the nodes run: the output of `docker save`, an OCI archive or layout, `FILE:TAG` for
    /// one of several images in an archive, or the name of an image that Docker, Podman or skopeo stores on this
    /// machine. shakedown never pulls or builds an image.
    pub(super) image: Option<Spanned<Template>>,
    /// The folders of the image that are on the simulated disk, such as `["/var/lib/mykv"]`. Disk faults reach only
    /// these folders. `{data}` is the first one. Default: the image's `VOLUME`s.
    pub(super) volumes: Option<Vec<Spanned<String>>>,
    /// The account that runs a node in its image: `NAME`, `UID`, `NAME:GROUP` or `UID:GID`. Default: the image's
    /// `USER`, else the owner of a volume, else root.
    pub(super) user: Option<String>,
    /// Patterns of files that may change outside `{data}` because they hold no data, such as `["{dir}/effective.conf"]`,
    /// or `["/tmp/uploads/*"]` in an image. No start may depend on their contents, so a crash test also lets the server
    /// map them into memory. SQLite's `*-shm` and LMDB's `lock.mdb` always count as such files.
    #[serde(default)]
    pub(super) scratch: Vec<FilePattern>,
    /// The program, file or folder that is tested, and that `--binary` replaces. `{server}` stands for it. A program
    /// that is not in `PATH` is also searched in `/usr/local/sbin` and `/usr/sbin`. Not for images. Default: the
    /// first element of `command`.
    pub(super) server: Option<Spanned<Template>>,
    /// The shell commands that install the server, one per line. A run prints them if the server is missing. Give
    /// `apt-get` a line of its own, because only root runs it. A line that begins with `#` and a space is advice for
    /// the user. Not for images.
    pub(super) install: Option<Spanned<Template>>,
    /// Python packages with their versions, such as `["redis==8.2.1"]`. They get a virtual environment of their own,
    /// and `{python}` is its interpreter.
    #[serde(default)]
    pub(super) python: Vec<Spanned<String>>,
    /// Strings that other keys use as `{value.NAME}`, and that settings can change, such as `{ acks = "all" }`. A
    /// value can contain placeholders.
    #[serde(default)]
    pub(super) values: BTreeMap<String, String>,
    /// Options for every run, such as `["--workload", "set"]`. A setting and the command line override them.
    #[serde(default)]
    pub(super) options: Words,
    /// Variants of the system, which `--setting NAME` selects.
    #[serde(default)]
    pub(super) settings: BTreeMap<String, Setting>,
    /// Environment variables of the nodes, such as `{ JAVA_OPTS = "-Xmx256m" }`. With an image, they are added to its
    /// `ENV`.
    #[serde(default)]
    pub(super) env: BTreeMap<String, Spanned<Template>>,
    /// The environment variables whose values are not secrets, such as `["RUST_LOG"]`. This concerns `{env.NAME}`,
    /// the variables of a Compose file, and those that programs inherit.
    #[serde(default)]
    pub(super) public_env: Vec<String>,
    /// Files that each node gets, with the template of each: `{ "node.yaml" = "node.yaml.template" }`. A path is
    /// relative to `{dir}`, or absolute in an image. Templates can use the placeholders of `command`; unknown
    /// placeholders and unset variables stay as they are. A file such as `data/node.conf` is in the data directory,
    /// and is written again after a `wipe`.
    #[serde(default)]
    pub(super) files: BTreeMap<Spanned<String>, Spanned<String>>,
    /// Folders that come first in the `PATH` of a node, such as `["/usr/lib/postgresql/*/bin"]`. Of several matches,
    /// the highest version comes first. Not for images.
    #[serde(default)]
    pub(super) path: Words,
    /// Further files that the run directory keeps for `rerun`, such as modules that the client program imports.
    #[serde(default)]
    pub(super) keep: Vec<Spanned<String>>,
    /// The port to which clients connect. Every node has its own IP address, so all nodes use the same port.
    /// Required, except for an existing cluster, a role that serves no clients, and nodes that only run commands.
    pub(super) port: Option<u16>,
    /// Further ports for clients.
    #[serde(default)]
    pub(super) ports: Vec<u16>,
    /// The ports between nodes. Network faults need them on a machine without the virtual switch, where nodes reach
    /// each other through proxies.
    #[serde(default)]
    pub(super) peer_ports: Vec<u16>,
    /// How `{peers}` and `{others}` list the nodes, such as `{ each = "{peer.ip}:7000", join = " " }`. Default:
    /// `{ each = "{peer.ip}:{port}" }`.
    #[serde(default)]
    pub(super) peers: Peers,
    /// When a node is ready: `http://{ip}:8001/health` (any status 2xx; also `https`), `tcp://{ip}:8001`, or
    /// `log: started` (a string in a log). Default: the `HEALTHCHECK` of an image, or else when `port` accepts
    /// connections. A node without `port` must run for one second.
    pub(super) ready: Option<Spanned<Ready>>,
    /// A command that creates the cluster, such as `["./create.sh", "{peers}"]`. It runs once, when all nodes accept
    /// connections. It can reach all their ports, and gets the `env` of the first node. Beside `from`, it runs after
    /// that system's own `init`.
    #[serde(default)]
    pub(super) init: Words,
    /// Further arguments of the first node, at every start until the node loses its data.
    #[serde(default)]
    pub(super) first_node: Words,
    /// Further arguments of the other nodes, at every start. The first node gets them too after it has lost its data.
    #[serde(default)]
    pub(super) other_nodes: Words,
    /// Further arguments of every node at its first start.
    #[serde(default)]
    pub(super) first_start: Words,
    /// Further arguments of the first node at its first start.
    #[serde(default)]
    pub(super) bootstrap: Words,
    /// Further arguments of the other nodes at their first start. Any node that has lost its data gets them too,
    /// until it has caught up.
    #[serde(default)]
    pub(super) join: Words,
    /// What the first node is sent when it listens, to create the cluster. It is repeated until it succeeds, within
    /// `start_timeout`.
    pub(super) bootstrap_request: Option<Action>,
    /// What the leader is sent to add each further node. Without `[status]`, it goes to the first node. It is
    /// repeated until it succeeds, within `start_timeout`.
    pub(super) join_request: Option<Action>,
    /// The working directory of a node: `{dir}`, `{data}`, `{here}` (not for images), or an absolute path in an
    /// image. Use `{data}` for a server that writes to relative paths, so that disk faults reach its files. Default:
    /// `{dir}`, or the image's `WORKDIR`.
    pub(super) workdir: Option<Workdir>,
    /// A command that prints the version of the server, for reports. Not for images.
    #[serde(default)]
    pub(super) version: Words,
    /// Log files that the server writes itself, such as `["{dir}/log/*.log"]`. A pattern begins with `{dir}/` or
    /// `{data}/`, or is an absolute path in an image. `*` matches any characters of a name, and `**` any folders.
    /// Standard output and standard error are always searched.
    #[serde(default)]
    pub(super) logs: Words,
    /// Strings that must not occur in a log, such as `["Traceback", "panic:"]`. A line with one of them is a
    /// violation.
    #[serde(default)]
    pub(super) forbidden_log: Vec<String>,
    /// Strings that mark a log line as harmless, although it contains a forbidden string or reports a panic, a crash or
    /// a data race.
    #[serde(default)]
    pub(super) allowed_log: Vec<String>,
    /// The consistency level that the system promises for single operations. With `regular`, acknowledged writes
    /// hold, and only registers and the set are tested. With `sequential` or a session
    /// guarantee, the default workload is `sessions`. With `eventual` it is `durability`, and nothing more is
    /// demanded. A list can have a level and any of these promises: `message-order` (a consumer receives the messages
    /// of a publisher in order), `exclusive-locks` (a client keeps a lock until it releases it, also under faults),
    /// `fencing-tokens` (each holder of a lock gets a larger token) and `growing-ids` (each identifier is larger
    /// than the earlier ones). Tokens and identifiers may be integers, groups of integers such as `1700000000000-12`,
    /// or strings of one length and one letter case such as a UUIDv7. A token begins with a digit. Default: `linearizable`.
    #[serde(default, deserialize_with = "claim")]
    pub(super) claim: Promises,
    /// Workloads whose functions the system cannot serve beside others, such as `["queue"]`. `mixed` leaves them
    /// out, and a campaign gives each a run of its own.
    #[serde(default, deserialize_with = "alone")]
    pub(super) alone: Vec<Feature>,
    /// The consistency level that the system promises for transactions. Default: `strict-serializable`.
    #[serde(default, deserialize_with = "isolation")]
    pub(super) isolation: Option<Isolation>,
    /// What the system promises, in one sentence. Reports show it.
    pub(super) promise: Option<String>,
    /// The URL of the documentation that makes this promise. Reports link to it.
    pub(super) promise_source: Option<Source>,
    /// Whether the file was never run against the real server. Runs and reports then print a warning.
    #[serde(default)]
    pub(super) never_run: bool,
    /// The faults that the system promises to survive. A run without `--faults` uses them. Default: `kill` and
    /// `pause`; `partition` with several nodes; `lost-reply` with roles; and the maintenance and `transfer` of `[operations]` if the
    /// load is long enough. For an existing cluster, all tables `[fault.NAME]`.
    pub(super) faults: Option<Vec<String>>,
    /// Faults that the system promises to survive beside the default ones, such as `["power"]`.
    #[serde(default)]
    pub(super) extra_faults: Vec<String>,
    /// Whether the promise is about failovers. A run with several nodes and faults is then at best `unknown` unless
    /// another node became the leader.
    #[serde(default)]
    pub(super) needs_failover: bool,
    /// Whether the nodes are divided into [shards](../shards.md), each with a leader and a quorum of its own. Default: `false` with
    /// `raft_terms`; otherwise `true` if several nodes lead steadily before the first fault.
    pub(super) shards: Option<bool>,
    /// Whether nodes of an old and a new build may run at the same time. With `false`, an upgrade stops all nodes before it
    /// starts the new build. Default: `true`.
    pub(super) mixed_versions: Option<bool>,
    /// Whether nodes can go back to the old build after an upgrade. Default: `--upgrade-to` goes back, and `--baseline` does not.
    pub(super) rollback: Option<bool>,
    /// Whether the server refuses to run as root. If shakedown runs as root, nodes then run as UID 1000, which may
    /// have no user name; without user namespaces they run as `nobody`. Not for images.
    #[serde(default)]
    pub(super) refuses_root: bool,
    /// The signal for a clean shutdown. Default: the `STOPSIGNAL` of an image, or else `TERM`.
    pub(super) stop_signal: Option<StopSignal>,
    /// The signal that makes an unresponsive server log its stacks. Default: `QUIT` for Go and Java, else none.
    pub(super) stack_signal: Option<StackSignal>,
    /// With `on-failure`, a node that exits with a failure status because of a fault is started again, and that exit
    /// is not a violation. `always` also restarts and tolerates status 0 without a fault, and lets the command of the
    /// node replace its server at any time. Default: `no`.
    #[serde(default)]
    pub(super) restart: crate::Restart,
    /// The time limit for the start of the cluster, and of a node. Default: `30s`, or longer if the health check of
    /// an image allows more time.
    #[serde(default = "usual_start_timeout", deserialize_with = "time")]
    pub(super) start_timeout: Duration,
    /// The time limit for a request of a client.
    #[serde(default = "seconds::<1>", deserialize_with = "time")]
    pub(super) request_timeout: Duration,
    /// The time that the system needs to detect a failed node. The durations of faults depend on it. With roles, the
    /// longest one counts.
    #[serde(default = "seconds::<1>", deserialize_with = "time")]
    pub(super) election_timeout: Duration,
    /// The largest difference between the wall clocks of two nodes that the system tolerates. `clock` then moves each
    /// clock by at most half of it, unless the fault has a size. With roles, the smallest one counts. Default: no limit.
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) clock_offset: Option<Duration>,
    /// The time that background work gets before the final reads.
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) settle: Option<Duration>,
    /// How to find the leader, its term, how much each node has applied, its health and a digest of its data.
    pub(super) status: Option<Status>,
    /// How to list, add and remove members.
    pub(super) members: Option<Members>,
    /// Maintenance and the leader transfer, which runs use as faults.
    #[serde(default)]
    pub(super) operations: Operations,
    /// What differs in `shakedown crashes`.
    #[serde(default)]
    pub(super) crashes: Crashes,
    /// What an exploration may vary.
    #[serde(default)]
    pub(super) explore: Explore,
    /// The values and keys that the system accepts. Only the numbers of a workload can exceed them. Within them, a
    /// run finds out before the load what the system accepts.
    ///
    /// * `value_bytes`: The size of the largest value. Below 16, values remain numbers. Default: 640 KiB.
    /// * `empty_values`: Whether a value can be empty. Default: `true`.
    /// * `value_characters`: The characters that a value can contain beside letters, digits and `_`. Default: all.
    /// * `key_bytes`: The size of the longest key. Below 16, keys remain as they are. Default: `4097`.
    /// * `key_characters`: The characters that a key can contain beside letters, digits and `_`. Default: all.
    /// * `key_differences`: The differences that are enough to make two keys distinct. Default: all.
    /// * `total_bytes`: The size of all large values of a run together. Default: 1 MiB for each second of the load,
    ///   from 8 to 256 MiB.
    #[serde(default)]
    pub(super) limits: Limits,
    /// Your own workloads: operations with their rules, or commands.
    #[serde(default)]
    pub(super) workload: BTreeMap<Spanned<String>, OwnWorkload>,
    /// Your own faults, as commands.
    #[serde(default)]
    pub(super) fault: BTreeMap<String, FaultTable>,
    /// Whether to read the assertions that nodes and commands report. With `true`, a run that reaches no assertion is
    /// `unknown`. Default: they are read only for a folder of test commands.
    pub(super) assertions: Option<bool>,
    /// How clients talk to the system: the command of a client program, such as
    /// `["python3", "client.py", "{ip}:{port}"]`, or one of the tables `[client.http]` and `[client.redis]`.
    /// Required, unless all workloads are commands.
    #[serde(default = "no_client")]
    pub(super) client: Client,
    /// What the client program takes from the variable `SHAKEDOWN_ACCESS`. A run that needs `tls`, `password` or
    /// `database` is refused unless this list includes it. With `prefix`, the program promises to name all its data
    /// after the run.
    #[serde(default)]
    pub(super) client_access: Vec<ClientAccess>,
    /// Certificates for clients, `ready` and `[status]`. Files are in PEM format, and their paths are relative to the
    /// description. The options `--tls-…` override these keys.
    ///
    /// * `ca`: A file with the authorities to trust, or with the server's self-signed certificate. Default: the
    ///   authorities of the machine, or `SSL_CERT_FILE`.
    /// * `cert`: A file with a client certificate.
    /// * `key`: A file with the unencrypted key of that certificate. Default: the file in `cert`.
    /// * `server_name`: The name for SNI, which the server's certificate must contain. Default: the host of each
    ///   node.
    /// * `insecure`: Whether to accept any certificate. The run and its report say so.
    /// * `clients`: Whether clients use TLS. With `false`, the table applies only to the `https://` URLs in the
    ///   description. Default: `true`.
    pub(super) tls: Option<TlsOptions>,
    #[serde(skip)]
    pub(super) role: RoleContext,
}

/// A variant of the system and of its runs. `--setting NAME` selects it, and `shakedown list settings FILE` lists
/// all.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Setting {
    /// What differs, in one line.
    pub(super) about: String,
    /// Replacements for entries of the description's `values`. Each entry must exist there.
    #[serde(default)]
    pub(super) values: BTreeMap<String, String>,
    /// Options of the run. They override those of the description, and the command line overrides them.
    #[serde(default)]
    pub(super) options: Words,
    /// The expected outcome, as `--expect` takes it. With `violation`, the exit code is 0 if the run finds one.
    pub(super) expect: Option<String>,
    /// What the system promises with this setting. Default: the promise of the system, or none if a violation is
    /// expected.
    pub(super) promise: Option<String>,
    /// The URL of the documentation that makes this promise.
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

/// How a list of nodes is written. The entries of `lists` have the same form.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Peers {
    /// The entry of one node, such as `{peer.name}={peer.ip}:7001`.
    pub(super) each: Spanned<Template>,
    /// The string between two entries. Default: `","`.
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

/// What shakedown asks each node. For the leader, so that faults can select it, write `ask` and `leader`, or
/// `leader_log`.
/// `shakedown try` shows what it reads from each node.
///
/// A number can be quoted, hexadecimal, or in the format of Prometheus. The string before it counts where it first
/// occurs as a whole name, or else where it first occurs. A number that cannot be read is absent, not 0.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Status {
    /// A URL that returns the state of a node, such as `http://{ip}:8001/status`, or a command that prints the state.
    pub(super) ask: Option<Question>,
    /// A string that only the response of the leader contains, such as `"role":"leader"`. If several nodes lead, the
    /// highest term counts; without terms, the node that began to lead last.
    pub(super) leader: Option<Pattern>,
    /// A regular expression for a log line that only a new leader writes, such as `became leader at term (\d+)`. Its
    /// first group, if any, is the term. It replaces `ask`, `leader`, `term` and `applied`. The server must not
    /// buffer the line.
    pub(super) leader_log: Option<Spanned<LeaderLine>>,
    /// The string before the number of the node's term.
    pub(super) term: Option<Pattern>,
    /// Whether the nodes form one Raft group. Two leaders in one term, and a term that goes back, are then violations
    /// instead of remarks. A run that reads no term is then at best `unknown`. Default: `false`.
    pub(super) raft_terms: Option<Spanned<bool>>,
    /// The string before the number of applied entries. With it, a run finds a node that never catches up. Of a list
    /// of strings, the first one that is followed by a number counts.
    pub(super) applied: Option<Alternatives>,
    /// A request or a command that succeeds only if the node is healthy, such as `"GET /health"`. A member that was
    /// healthy before the faults has to become so again, as soon as it has caught up. Not for an existing cluster.
    pub(super) healthy: Option<Action>,
    /// A request or a command that returns a digest of the node's data, such as `"GET /checksum"`. It needs `applied`
    /// and `equal_copies`. After the faults, different digests at the same `applied` are a violation. A run is at best
    /// `unknown` if a member cannot be compared, if the digests differ before the load, or if the load does not change
    /// them. A crash test compares the digests that it gets. The response may have up to 64 MiB. Not for an existing cluster.
    pub(super) digest: Option<Action>,
    /// The string before the digest in that response. The digest is a quoted string, a collection in brackets, or a
    /// word that ends at a blank, a quote, a comma or a bracket. A response with several different ones has no digest.
    /// Default: the digest is the whole response.
    pub(super) digest_after: Option<Pattern>,
    /// Whether all nodes of the role hold the same data once they have applied the same entries. That is not so for
    /// shards, or for witnesses without data; give these roles of their own. Default: `false`.
    #[serde(default)]
    pub(super) equal_copies: bool,
    /// The time limit for a response. Default: `500ms` for the URL in `ask`, otherwise `5s`.
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) timeout: Option<Duration>,
}

/// How to ask for a text.
#[derive(Debug, Clone)]
pub(super) enum Question {
    Url(Template),
    Command(Words),
}

/// How to list and change the members of the cluster. `list` alone verifies that all nodes have joined. The fault
/// `membership` also needs `add`, `remove`, and `applied` in `[status]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Members {
    /// Returns the addresses or names of all members.
    pub(super) list: Action,
    /// Adds a member. It is sent before that node starts.
    pub(super) add: Option<Action>,
    /// Removes a member.
    pub(super) remove: Option<Action>,
    /// Further arguments of a node that was added again.
    #[serde(default)]
    pub(super) join: Words,
    /// The time limit for each request or command.
    #[serde(default = "seconds::<10>", deserialize_with = "time")]
    pub(super) timeout: Duration,
}

/// A workload of your own. It consists either of [operations](../own-workloads.md) with a `model` or a `check`, or of
/// [commands](../commands.md) in `run` or `commands`. Without `--workload`, the first workload in the file runs. A
/// workload with the name of a built-in one replaces that one.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OwnWorkload {
    /// A line for `shakedown list workloads`. Required with `operations`.
    pub(super) about: Option<String>,
    /// With `operations`: the command of a model, which says what results are possible. Every key must be
    /// linearizable.
    #[serde(default)]
    pub(super) model: Words,
    /// With `operations`, in place of `model`: the command of a check that examines the whole history.
    #[serde(default)]
    pub(super) check: Words,
    /// With `operations`: how many keys are in use at a time, from 1 to 1,000. New keys replace them during the run.
    /// Default: no keys; all operations concern one object.
    pub(super) keys: Option<u64>,
    /// The time that background work gets before the final operations or commands. `--settle` overrides it. Default:
    /// the `settle` of the description.
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) settle: Option<Duration>,
    /// What clients do. At least one operation needs a weight above 0.
    ///
    /// * `f`: The function that the client calls: letters, digits, `-` and `_`. `leader`, `text` and `txn` are
    ///   reserved.
    /// * `value`: The argument. Its strings can contain placeholders.
    /// * `weight`: How often the operation is chosen, compared with the others. Default: `1`.
    /// * `final`: Whether the operation is also called after the faults, through every node and for each key. Nodes
    ///   may refuse it, unless its weight is 0. Its `value` can use only ranges and choices as placeholders.
    /// * `reads`: Whether the operation changes nothing. Without a response, it then counts as `fail` instead of
    ///   `info`.
    /// * `consumes`: Whether a final operation takes away what it returns, as one that empties a mailbox does. It is
    ///   then not called during `settle`.
    pub(super) operations: Option<Vec<Operation>>,
    /// Whether to read the assertions that nodes and commands report, as `--assertions` does. Default: the
    /// `assertions` of the description.
    pub(super) assertions: Option<bool>,
    /// A command that runs once before the load, without faults.
    #[serde(default)]
    pub(super) setup: Words,
    /// The command of the load, as with `--test`. It runs again and again, in the folder of the description. Exit
    /// status 0 is a success.
    #[serde(default)]
    pub(super) run: Words,
    /// A command that runs once at the end, after healing and the last restart.
    #[serde(default, rename = "final")]
    pub(super) last: Words,
    /// A folder of test commands, in place of `setup`, `run` and `final`. For a folder of such folders, the seed
    /// picks one.
    pub(super) commands: Option<Spanned<Template>>,
    /// Runs the commands inside a node, with its network, clock and disk: the name of a role, or `true` for the nodes
    /// that serve clients.
    pub(super) inside: Option<Spanned<Inside>>,
    /// Whether the commands are written for faults, so that every failure is a violation, as with `--expects-faults`.
    /// Default: `false`; always `true` with `commands`.
    pub(super) expects_faults: Option<bool>,
    /// The exit statuses that mean "could not tell", as with `--inconclusive`. Such an execution has an unknown
    /// outcome. 0 is not allowed.
    #[serde(default)]
    pub(super) inconclusive: Vec<u8>,
    /// How long a command may run while no fault is active. `--test-timeout` overrides it. Default: `2m`.
    #[serde(default, deserialize_with = "optional_time")]
    pub(super) timeout: Option<Duration>,
    /// The JUnit file that the commands write, or a folder or pattern of such files, as with `--test-junit`. It can have
    /// `{state}` and `{seed}`.
    pub(super) junit: Option<String>,
    /// Whether commands wait until a process has reported `setup_complete`. This needs assertions. Default: a template in
    /// an image waits up to `start_timeout`, and then goes on; other commands do not wait.
    pub(super) wait_for_setup: Option<bool>,
    /// Whether the services of a Compose file are the load.
    #[serde(skip)]
    pub(super) only_waits: bool,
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

/// An absent command has no place in the file.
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
    /// That of a load. Deadlines and faults last for multiples of these times.
    const LONGEST_HOURS: u64 = 24;

    let text = String::deserialize(from)?;
    let time = internal::duration::parse(&text).map_err(D::Error::custom)?;
    if time > Duration::from_hours(LONGEST_HOURS) {
        return Err(D::Error::custom(format!("must be at most {LONGEST_HOURS} h")));
    }
    if time.is_zero() { Err(D::Error::custom("must be positive")) } else { Ok(time) }
}

pub(super) fn optional_time<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    time(from).map(Some)
}

fn alone<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Feature>, D::Error> {
    let feature = |name: &String| {
        let unknown =
            || D::Error::custom(format!("`{name}` is not a part of `mixed`; see `shakedown list workloads`"));
        Family::of_workload(name).map(|family| family.feature).ok_or_else(unknown)
    };
    Vec::<String>::deserialize(from)?.iter().map(feature).collect()
}

fn claim<'de, D: Deserializer<'de>>(from: D) -> Result<Promises, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a string, or a list of strings")]
    enum Claimed {
        One(String),
        Several(Vec<String>),
    }

    let names = match Claimed::deserialize(from)? {
        Claimed::One(name) => vec![name],
        Claimed::Several(names) => names,
    };
    Promises::of_names(&names).map_err(D::Error::custom)
}

fn isolation<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Isolation>, D::Error> {
    match String::deserialize(from)?.parse().map_err(D::Error::custom)? {
        Claim::Isolation(isolation) => Ok(Some(isolation)),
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
                    name if name == HTTP.name => Protocol::Http,
                    name if name == REDIS.name => Protocol::Redis,
                    other => return Err(A::Error::unknown_field(other, &[HTTP.name, REDIS.name])),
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
