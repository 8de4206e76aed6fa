//! What both the judge and reports read in a run directory: the verdict, traces, excused exits and messages.

pub mod stored;

use std::collections::BTreeMap;
use std::io;

use crate::incident::Incident;
use crate::{Ledger, ReasonParts, Remainder};
use checker::Verdict;
use checker::raft_trace::Trace;
use history::{MissingFault, NodeId, Note, RunEntry, RunEvent, RunPaths, open_input};
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use crate::failure::Failure;
use crate::text::plural;

/// The format of `run.json`.
pub const SCHEMA: u32 = 3;

/// The folders of a node whose files are its data. With a simulated disk they are in `disk`.
pub const DATA_FOLDERS: [&str; 2] = ["data", "disk"];

/// Fields of messages whose numbers are no values of the system.
const NUMBERS: [&str; 3] = ["msg_id", "in_reply_to", "code"];

/// The content of `verdict.json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredVerdict {
    #[serde(flatten)]
    pub verdict: Verdict,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_faults: Vec<MissingFault>,
    #[serde(default, skip_serializing_if = "checker::Sightings::is_empty")]
    pub sightings: checker::Sightings,
    /// Each requirement and check, the worst first. The outcome, the coverage and the remainder follow from it.
    pub ledger: Ledger,
    /// Every failure that was seen.
    #[serde(default)]
    pub incidents: Vec<Incident>,
    /// What the verdict says besides its outcome, by topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
    /// Set if a run with failures would not be valid if they were all known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remainder: Option<Remainder>,
    #[serde(default)]
    pub reason_parts: ReasonParts,
    /// What follows the outcome in the terminal. Like `failures`, it is added with the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headline: Option<String>,
    /// A record for each symptom that is a violation or a doubt. `None` until the first report has built them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures: Option<Vec<Failure>>,
}

impl StoredVerdict {
    /// The format of the file. A [`Verdict`] by itself has format 1.
    pub const SCHEMA: u32 = 3;

    fn bare(verdict: Verdict) -> Self {
        Self {
            verdict,
            ledger: Ledger::default(),
            missing_faults: Vec::new(),
            sightings: checker::Sightings::new(),
            incidents: Vec::new(),
            notes: Vec::new(),
            remainder: None,
            reason_parts: ReasonParts::default(),
            headline: None,
            failures: None,
        }
    }
}

/// The traces of the nodes that wrote one.
pub fn raft_traces(paths: &RunPaths, nodes: &[NodeId]) -> Vec<Trace> {
    let trace = |node: &NodeId| {
        let candidates = [paths.trace_compressed(node), paths.trace_plain(node)];
        let path = candidates.into_iter().find(|path| path.exists())?;
        Some(Trace {
            node: node.clone(),
            open: Box::new(move || open_input(&path).map_err(io::Error::other)),
        })
    };
    nodes.iter().filter_map(trace).collect()
}

/// The node of each exit that `restart` excused.
pub fn excused_nodes(entries: &[RunEntry]) -> impl Iterator<Item = &NodeId> {
    let is_by_policy = |entry: &RunEntry| {
        let is_late = entry.failed_at == Some(history::Occasion::LostConnection);
        entry.excused_by.is_some() || entry.is_restarted || is_late
    };
    entries.iter().filter_map(move |entry| match &entry.event {
        RunEvent::Exited { node, .. } if is_by_policy(entry) => Some(node),
        _ => None,
    })
}

/// Counts the exits that `restart` excused, if there are any: `1 exit of api2, 3 exits of worker1`.
pub fn excused_exits(entries: &[RunEntry]) -> Option<String> {
    let mut counts = BTreeMap::new();
    for node in excused_nodes(entries) {
        *counts.entry(node).or_insert(0) += 1;
    }

    let counts =
        Vec::from_iter(counts.iter().map(|(node, count)| format!("{} of {node}", plural(*count, "exit"))));
    (!counts.is_empty()).then(|| counts.join(", "))
}

/// Whether a value occurs in a message, or is the key of one of its objects.
pub fn carries(content: &Value, subject: &str) -> bool {
    match content {
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            name == subject || !NUMBERS.contains(&name.as_str()) && carries(value, subject)
        }),
        Value::Array(values) => values.iter().any(|value| carries(value, subject)),
        Value::String(text) => text == subject,
        Value::Number(number) => subject.parse().is_ok_and(|subject: Number| subject == *number),
        Value::Null | Value::Bool(_) => false,
    }
}
