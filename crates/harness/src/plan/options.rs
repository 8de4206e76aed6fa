//! The options of `shakedown run` that a plan keeps.
//!
//! An option is one field here. The compiler asks for its line in the table of [`super::arguments`], and for its
//! entry in `run.json` in [`super::recorded`].

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use machine::disk::Promises;
use machine::links::Distribution;
use nemesis::queue::{Interval, Quiet, Quorum};
use serde::Serialize;
use targets::maelstrom::topology::Topology;
use workloads::kept::MOST_KEYS;
use workloads::{Reads, Variation};

use super::access::AccessArguments;
use super::commands::CommandOptions;
use super::node_env::NodeVariable;
use super::{Named, Net};
use crate::availability::Limits;
use crate::durations::{duration, typed_time};

/// Options with their values. The name of a field is its key in `run.json`.
#[derive(Debug, Clone, Default, PartialEq, clap::Args, Serialize)]
pub struct Options {
    /// A setting of a system that a file describes: its values and options, such as one that loses writes (see `shakedown list
    /// settings SYSTEM`)
    #[arg(long, value_name = "NAME")]
    pub setting: Option<String>,
    /// Replaces one of the `values` of a description, such as `fsync=always`. Can be repeated
    #[arg(long = "value", value_name = "NAME=VALUE")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub chosen_values: Vec<Named<Assignment>>,
    /// A container image with the server: an archive, an OCI layout, or a name that Docker, Podman or skopeo knows. For
    /// several roles, write `ROLE=IMAGE,ROLE=IMAGE` [default: the `image` of the description]
    #[arg(long, value_name = "IMAGE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The last good build: the description in its checkout, or what --binary or --image takes. The nodes begin with it, and
    /// are upgraded to the tested build under load
    #[arg(long, value_name = "BUILD")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline: Option<std::path::PathBuf>,
    #[command(flatten)]
    #[serde(flatten)]
    pub access: AccessArguments,
    #[command(flatten)]
    #[serde(flatten)]
    pub commands: CommandOptions,
    /// Connect clients to these nodes only, separated by commas, such as `n1` [default: all]
    #[arg(long, value_delimiter = ',', value_name = "NODES")]
    pub clients: Vec<String>,
    /// How clients read: `linearizable`, or `local` (from the memory of the node that is asked: a way to see a violation)
    #[arg(long, default_value = "linearizable", value_name = "CONSISTENCY")]
    pub read_consistency: Option<Named<Reads>>,
    /// What connects the nodes: `links` (a proxy for each connection) or `switch` (a virtual network that carries every protocol
    /// and needs no support by the target; see `shakedown doctor`) [default: links; for a system that a file describes `switch`,
    /// where the machine allows it]
    #[arg(long)]
    #[serde(skip_serializing_if = "is_links")]
    pub net: Option<Named<Net>>,
    /// The isolation level of transactions, where the target has several (see `shakedown list targets`). The run is checked for
    /// what that level promises [default: the target's strongest]
    #[arg(long, value_name = "LEVEL")]
    pub isolation: Option<String>,
    /// Treat --faults as defaults: a short load may leave some out, and only those of the description must have an effect.
    /// The command that repeats a run has it if the faults were not typed
    #[arg(long)]
    #[serde(skip)]
    pub as_defaults: bool,
    /// Faults without which the run may be valid if this machine cannot apply them, or if they do not reach the server,
    /// separated by commas. The verdict still names them
    #[arg(long, value_delimiter = ',', value_name = "FAULTS")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept_missing: Vec<String>,
    /// The time from the start of one fault to the start of the next: `fixed:5s`, `uniform:1s..4s` or `exp:3s` [default: a short
    /// pause after each fault]
    #[arg(long, value_name = "DISTRIBUTION")]
    pub nemesis_interval: Option<Named<Interval>>,
    /// Fault-free time per period, such as `2s/10s`
    #[arg(long, value_name = "TIME/PERIOD")]
    pub quiet: Option<Named<Quiet>>,
    /// Whether faults may leave less than a majority of the nodes running and connected: `never`, `at-most` (sometimes) or
    /// `break` (whenever possible) [default: at-most; in an existing cluster `never`, with which your own faults hit one node]
    #[arg(long, value_name = "WHEN")]
    pub quorum: Option<Named<Quorum>>,
    /// The share of the load for generated scenarios, which lead the cluster through states such as a contested election,
    /// in percent [default: up to 50 with the default faults and `all`, otherwise 0]
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(..=90))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub situations: Option<u32>,
    /// The number of generated scenarios that have to be completed. The load is extended for them, at most by --extend
    /// [default: 3 where --situations applies, unless --time-limit is given]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=1000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_cases: Option<u32>,
    /// Generate only this kind of scenario, such as `interrupted-recovery` [default: all kinds]
    #[arg(long, value_name = "KIND")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_situation: Option<String>,
    /// What survives a power failure besides fsynced data: `ordered` (all earlier changes of names, as with ext4) or `strict`
    /// (nothing) [default: ordered]
    #[arg(long, value_name = "GUARANTEES")]
    pub disk: Option<Named<Promises>>,
    /// Test the first start too: do not save the volumes of an image after it. In a crash test, a failure after a crash before the
    /// first acknowledged write is then a violation instead of a doubt. `--first-start=false` accepts such a failure
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_start: Option<bool>,
    /// The longest time without service while a majority is up, and the longest time until service after a fault has healed, such
    /// as `3s/2s`; or the share of operations that must succeed, such as 0.99 or `total` [default: what the target promises, and
    /// only the workload `availability` checks that]
    #[arg(long, value_name = "GAP/RECOVERY|SHARE")]
    pub availability: Option<Named<Limits>>,
    /// Time for background work before the final reads, such as 10s. It excuses missing effects, never wrong or
    /// duplicate ones [default: what the description says, or 0; for `durability` at least 15s]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settle: Option<Named<Time>>,
    /// Use only these keys, separated by commas [default: all]
    #[arg(long, value_delimiter = ',')]
    pub keys: Vec<String>,
    /// The most keys that are written, changed once and then only read, through every node; 0 = none [default: 10000 for
    /// `register`, `mixed` and `durability`; 0 on an existing cluster]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=i64::from(MOST_KEYS)))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_keys: Option<u32>,
    /// How data and clients differ from small numbers, few keys and an even mix, separated by commas: `values`, `key-names`,
    /// `many-keys`, `hot-key`, `split-clients`, `bursts`
    #[arg(long, value_delimiter = ',', value_name = "WAYS")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vary: Vec<Named<Variation>>,
    /// The mean latency of messages between the nodes of a program that speaks Maelstrom's protocol, such as 100ms [default: 0]
    #[arg(long, value_name = "TIME")]
    pub latency: Option<Named<Span>>,
    /// How single latencies differ from the mean: `constant`, `uniform` (up to twice the mean) or `exponential` [default: constant]
    #[arg(long, value_name = "DISTRIBUTION")]
    pub latency_dist: Option<Named<Distribution>>,
    /// The neighbours that such a program is told in the workload `broadcast`: `line`, `grid`, `tree` (also `tree3`, `tree4`) or
    /// `total` [default: grid]
    #[arg(long, value_name = "NAME")]
    pub topology: Option<Named<Topology>>,
    /// An additional argument for every node, such as `--node-arg=--snapshot-entries=100`. Can be repeated
    #[arg(long = "node-arg", value_name = "ARG", allow_hyphen_values = true)]
    pub node_args: Vec<String>,
    /// An environment variable for every node, such as `RUST_LOG=debug`. A name alone passes a secret on from this
    /// environment: its value is not stored. Can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = NodeVariable::perhaps_unset)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_env: Vec<NodeVariable>,
    /// Run a deliberately faulty variant of the Raft server (needs a build with `--features mutants`)
    #[arg(long, value_name = "ID")]
    pub mutant: Option<String>,
    /// Do not check the event traces of the Raft server, so that only what is visible from outside counts
    #[arg(long, hide = true)]
    #[serde(skip)]
    pub ignore_traces: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Assignment {
    pub(super) name: String,
    pub(super) value: String,
}

impl FromStr for Assignment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
        Ok(Self { name: name.to_owned(), value: value.to_owned() })
    }
}

/// A duration without a limit of its own.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Span(pub(crate) Duration);

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        duration(text).map(Self)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&typed_time(self.0.as_millis() as u64))
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Time(pub(crate) Duration);

const TIME_LIMIT_HOURS: u64 = 24;

impl FromStr for Time {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = duration(text)?;
        if time > Duration::from_hours(TIME_LIMIT_HOURS) {
            return Err(format!("must be at most {TIME_LIMIT_HOURS} h"));
        }
        Ok(Self(time))
    }
}

/// Links are the default, and have no entry in a record or in the id of a plan.
pub(super) fn is_links(net: &Option<Named<Net>>) -> bool {
    net.as_deref().is_none_or(|net| *net == Net::Links)
}

impl Options {
    pub(crate) fn reads(&self) -> Reads {
        self.read_consistency.as_deref().copied().unwrap_or(Reads::Linearizable)
    }
}
