//! The entries of `run.json` that reports show besides [`history::RunInfo`]. The harness writes them with the
//! same types.

use std::collections::BTreeMap;

use history::{FaultPhase, Nanos, Operation, RunEvent};
use internal::faults::DeclaredFaults;
use serde::{Deserialize, Deserializer, Serialize};

use crate::campaign_link::CampaignLink;
use crate::hits::Hits;
use crate::requirement::Requirement;
use crate::scenarios::{PlannedSituation, RecoverySteps};
use internal::is_zero;

/// Which build a run tested, and what it belongs to.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// What the run has to show to be valid.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub requirements: Vec<Requirement>,

    /// The roles of the nodes; empty if the system names none.
    #[serde(default, skip_serializing_if = "history::Roles::is_uniform")]
    pub roles: history::Roles,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub hits: Option<Hits>,

    /// The situations of generated scenarios; empty if the run was not meant to have any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub family: Vec<PlannedSituation>,

    /// The rare file steps that its nodes took while a fault waited for one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub recovery_steps: RecoverySteps,

    /// Whether its nodes had simulated disks only to show these steps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_disks_for_steps: bool,
    /// Whether the clients rest around the restarts of an upgrade.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rests_clients: bool,

    /// What its faults declare about themselves.
    #[serde(skip_serializing_if = "DeclaredFaults::is_empty")]
    pub fault_properties: DeclaredFaults,

    /// Those that no rule forbids, and that no node had logged before the first fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exceptions: Vec<LoggedException>,

    /// `commit`, `branch`, `job` and what `--about` adds.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub about: BTreeMap<String, String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub campaign: Option<CampaignLink>,

    /// The SHA-256 digest of all files that the command of a node names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build_digest: Option<String>,

    /// The same with the files that its scripts mention and do not load, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wider_digest: Option<String>,

    /// How its seed became faults; see `campaign::seed_version`.
    #[serde(skip_serializing_if = "is_zero")]
    pub seed_version: u32,

    /// The command of `repro` without the options that equal the defaults of this version on this machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub short_repro: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs: Option<Needs>,

    /// The path of the report as the CI system knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<String>,

    /// The file that describes the system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_file: Option<String>,

    /// The time in which the system notices a failed leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub election_timeout_ms: Option<u64>,

    /// How long a client waits for a response. Commands have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_timeout_ms: Option<u64>,

    /// The functions of the user's workload that are declared to only read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub own_readers: Vec<String>,

    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "promise_if_valid")]
    pub promise: Option<Promise>,
}

impl Origin {
    /// The time of the long outage, if shakedown has chosen one. Nothing can be served in it, so its failures say nothing.
    pub fn own_outage(&self, events: &[RunEvent]) -> Option<(Nanos, Nanos)> {
        let name = self.requirements.iter().find_map(|requirement| match requirement {
            Requirement::Outage { fault, chosen_nodes, .. } if !chosen_nodes.is_empty() => Some(fault),
            _ => None,
        })?;

        let last = |wanted: FaultPhase| {
            let is_wanted = |event: &&RunEvent| matches!(event, RunEvent::Fault { kind, phase, .. } if kind == name && *phase == wanted);
            events.iter().rfind(is_wanted).map(RunEvent::time)
        };
        last(FaultPhase::Injected).zip(last(FaultPhase::Healed))
    }
}

/// Whether an operation was open at some time of [`Origin::own_outage`].
pub fn meets_outage(operation: &Operation, outage: Option<(Nanos, Nanos)>) -> bool {
    outage.is_some_and(|(from, to)| operation.call < to && operation.ret.is_none_or(|ret| ret >= from))
}

/// What a repeat on another machine needs, besides the directory of the run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Needs {
    /// Whether it needs files of the project that `rerun` cannot be given.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub checkout: bool,
    /// Whether the run has tested the baseline of a release check.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_baseline: bool,
    /// The file name of the server, if the directory has no copy of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The names of environment variables, which may have secrets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub variables: Vec<String>,
    /// The commit of the checkout and of the server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
}

/// The first line in any log that names a class of exceptions.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LoggedException {
    pub node: String,
    /// Relative to the run directory.
    pub file: String,
    pub line: u64,
    pub text: String,
    /// The lines of all nodes that name the class.
    pub times: u64,
}

/// The promise of the system that the run tested, as its description states it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    pub text: String,

    /// Where the system documents it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub source: String,
}

/// A promise is only shown, so a malformed one does not make the run unreadable.
fn promise_if_valid<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Promise>, D::Error> {
    let entry = serde_json::Value::deserialize(from)?;
    Ok(Promise::deserialize(entry).ok())
}
