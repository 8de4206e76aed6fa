//! The record of a violation or a doubt: an entry of `failures` in `verdict.json`.
//!
//! A record has what a reader needs to get from the verdict to its cause. `reports` builds it from the files of a run, and renders
//! the terminal, the top of the page, JUnit and `failure.md` from it. Its texts are finished: they are shown whole, and never searched.

use crate::incident::Standing;
use checker::Extent;
use checker::symptom::Symptom;
use history::{Nanos, NodeId, Outcome};
use serde::{Deserialize, Serialize};

use crate::origin::{Needs, Promise};

/// A proof of up to this many operations is shown whole.
pub const MAX_PROOF_OPERATIONS: usize = 6;
/// The most lines of the server, or of a failed command, in one record.
pub const MAX_LOG_LINES: usize = 20;

/// One symptom of a run, of a crash test or of a history.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// That of the anomaly, `A1`, or of the finding of a crash test, `F1`. A doubt of a run has none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    #[serde(flatten)]
    pub symptom: Symptom,
    /// A violation or a doubt. An excused failure has no record.
    #[serde(flatten)]
    pub standing: Standing,
    /// One line without the outcome: `lost write on n1 (checked: linearizable); the kill of n1 lies between the write and the read`.
    pub headline: String,
    /// What was seen, in the words of the check.
    pub explanation: String,

    /// `redis, 1 node, workload mixed, seed 7`; empty for a history without a run.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub system: String,
    /// The consistency level that the operations violate. `None` if the failure does not depend on one, such as a crash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<String>,
    /// The words of the description's author. They need not mean the level that was checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<Promise>,

    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// `None` if the run has not recorded a time for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Period>,

    /// At most [`MAX_PROOF_OPERATIONS`], in the order of their invocations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proof: Vec<ProofOperation>,
    /// How many operations of a longer proof only the report has.
    #[serde(default, skip_serializing_if = "is_none")]
    pub omitted_operations: usize,
    /// What else shows the failure: an exit, a failed assertion, the last success.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Event>,
    /// The faults that can be a cause, the most relevant first. None begins after [`Period::seen`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<NamedFault>,
    /// What the crash of a crash test has damaged, first the files that the server names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_files: Vec<DamagedFile>,
    /// At most [`MAX_LOG_LINES`], without secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<LogLine>,

    /// Sentences that concern this failure, and help to read its proof.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Sentences that say how much is affected.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub extent: String,
    /// The numbers in them, for a symptom of a history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Extent>,
    #[serde(default)]
    pub commands: Commands,
}

/// When the trouble began and when it was seen, on the clock of the run or of the recording.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// For a failure that lasts, the end of the last success. Otherwise the beginning of the proof.
    pub began: Nanos,
    /// The end of the proof.
    pub seen: Nanos,
    /// Whether it is a state, such as an outage, and not a single wrong result or event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lasts: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProofOperation {
    /// The index of its invocation in the history.
    pub index: u64,
    /// The operation and its result: `k0: read → 12`.
    pub text: String,
    pub outcome: Outcome,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// `None` for an assumed initial value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<Nanos>,
    /// `None` if it has not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Nanos>,
    /// Whether its result contradicts the others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_wrong: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub time: Nanos,
    pub text: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedFault {
    /// As on the command line.
    pub kind: String,
    /// `kill of n1`, `partition n1 | n2 n3`.
    pub text: String,
    pub began: Nanos,
    /// `None` if it was not healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healed: Option<Nanos>,
    /// What a scenario had done by the end of the proof.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedFile {
    pub node: NodeId,
    /// Relative to `{data}`.
    pub path: String,
    /// What the crash did to it, as a clause that follows the path: `lost its last 120 bytes`.
    pub damage: String,
    /// Whether the message of the server names it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_named_by_server: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    /// The node, or the name of the failed command.
    pub source: String,
    /// The file below the folder of the node, and the line in it if that is known: `stderr.log:17`. Empty for a command.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub place: String,
    /// `None` if the line has no timestamp.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Nanos>,
    pub text: String,
}

/// Paths in these commands are relative to the run directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commands {
    /// Repeats the run, with all its options.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub repeat: String,
    /// Shows the logs, faults and operations of that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs: Option<String>,
    /// Starts the server on the data that a crash test has kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<Needs>,
}

fn is_none(count: &usize) -> bool {
    *count == 0
}
