//! Why a trial ends early, and when two failures are the same symptom. What counts as a failure is decided by the
//! [judge](super::judging).

use std::time::Duration;

use checker::Anomaly;
use checker::symptom::{Symptom, TORN_WRITE_REFUSAL};
use history::NodeId;
use internal::text::shortened;
use judge::incident::{Incident, Standing};
use judge::seen::unseen_sync::UndoneSync;
use machine::disk::recording::without_numbers;

use crate::judge::crash_state::{Circumstances, Proof, Retry};
use crate::judge::crash_test::only_reports;

const ERROR_CHARS: usize = 300;

/// Why a trial or a recording has ended early.
pub(super) enum Setback {
    /// It cannot go on, and has not been judged yet.
    Halt(Box<Halt>),
    /// One for each symptom, and at least one.
    Failures(Vec<Failure>),
    /// Of shakedown or the test machine.
    Error(anyhow::Error),
}

pub(super) enum Halt {
    /// A node has exited, and its restart policy does not start it again.
    Exit { node: NodeId, has_served: bool },
    /// Attempts have failed for a time.
    Silence { what: String, limit: Duration, error: String },
    /// The same with responses that are neither a value nor a known error.
    Unreadable { node: NodeId, limit: Duration, response: String },
}

impl<E: Into<anyhow::Error>> From<E> for Setback {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

impl Setback {
    pub(super) fn into_error(self) -> anyhow::Error {
        match self {
            Self::Halt(halt) => anyhow::anyhow!(halt.sentence()),
            Self::Failures(mut failures) => anyhow::anyhow!(failures.remove(0).anomaly.explanation),
            Self::Error(error) => error,
        }
    }

    pub(super) fn is_silence(&self) -> bool {
        matches!(self, Self::Halt(halt) if !matches!(**halt, Halt::Exit { .. }))
    }
}

impl Halt {
    pub(super) fn silence(what: &str, limit: Duration, error: &str) -> Self {
        let error = shortened(error.lines().next().unwrap_or_default(), ERROR_CHARS);
        Self::Silence { what: what.to_owned(), limit, error }
    }

    /// The kind and the message of the failure that it is, unless a node has exited.
    pub(super) fn symptom(&self) -> (&'static str, String) {
        match self {
            Self::Silence { error, .. } => ("not-recovered", without_paths(error)),
            // Each response has other bytes.
            Self::Unreadable { .. } => ("unreadable", String::new()),
            Self::Exit { .. } => ("crash", String::new()),
        }
    }

    /// The last error or response that a client got.
    pub(super) fn error(&self) -> &str {
        match self {
            Self::Silence { error, .. } => error,
            Self::Unreadable { response, .. } => response,
            Self::Exit { .. } => "",
        }
    }

    pub(super) fn sentence(&self) -> String {
        match self {
            Self::Exit { node, .. } => format!("Node {node} has exited."),
            Self::Silence { what, error, .. } => format!("{what}: {}.", error.trim_end_matches('.')),
            Self::Unreadable { node, response, .. } => format!(
                "Reads through {node} keep returning what is neither a value nor a known error: {}.",
                shortened(response, ERROR_CHARS)
            ),
        }
    }

    pub(super) fn raise<T>(self) -> Result<T, Setback> {
        Err(Setback::Halt(Box::new(self)))
    }
}

/// Failures with the same key have one finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Key {
    /// What it is if it happens again.
    pub(super) standing: Standing,
    is_first_start: bool,
    kind: String,
    message: String,
}

impl Key {
    pub(super) fn new(circumstances: Circumstances, proof: Proof, (kind, message): (&str, String)) -> Self {
        Self {
            standing: circumstances.standing(proof, Retry::Failed),
            is_first_start: circumstances.is_first_start,
            kind: kind.to_owned(),
            message,
        }
    }

    /// Whether a failure with the other key would add nothing to a finding with this one.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let has_symptom = self.kind == other.kind && self.message == other.message;
        self == other || has_symptom && self.standing == Standing::Violation
    }

    pub(super) fn has_symptom_of(&self, failure: &Failure) -> bool {
        self.kind == failure.anomaly.kind && self.message == failure.message
    }
}

/// An incident of a trial, whose standing is still open.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) proof: Proof,
    pub(super) anomaly: Anomaly,
    /// See [`Symptom`].
    pub(super) name: String,
    pub(super) node: Option<NodeId>,
    /// What the server or the client has said, without numbers.
    pub(super) message: String,
    /// The same as it was said.
    pub(super) quote: String,
    /// A loss that can have caused it.
    pub(super) undone_sync: Option<UndoneSync>,
}

impl Failure {
    pub(super) fn new(proof: Proof, anomaly: &Anomaly, incident: &Incident, message: &str) -> Self {
        Self {
            proof,
            anomaly: anomaly.clone(),
            name: incident.symptom.name.clone(),
            node: incident.node.clone(),
            message: without_paths(message),
            quote: message.to_owned(),
            undone_sync: None,
        }
    }

    pub(super) fn key(&self, circumstances: Circumstances) -> Key {
        Key::new(self.with_own(circumstances), self.proof, (&self.anomaly.kind, self.message.clone()))
    }

    pub(super) fn standing(&self, circumstances: Circumstances, retry: Retry) -> Standing {
        self.with_own(circumstances).standing(self.proof, retry)
    }

    fn with_own(&self, of_trial: Circumstances) -> Circumstances {
        Circumstances { follows_sync: self.undone_sync.is_some(), ..of_trial }
    }

    pub(super) fn incident(&self, standing: Standing) -> Incident {
        let symptom = Symptom { name: self.name.clone(), ..Symptom::of(&self.anomaly) };
        Incident::new(symptom, standing, self.anomaly.explanation.clone()).on(self.node.as_ref())
    }

    /// Whether a node did not start or serve.
    pub(super) fn is_outage(&self) -> bool {
        !self.proof.is_about_data() && !only_reports(&self.anomaly.kind)
    }

    /// The last words of a process, and the last error of a client, can be others each time.
    pub(super) fn is_repeated_by(&self, other: &Self) -> bool {
        let may_differ = matches!(self.proof, Proof::Exit { .. } | Proof::Refusal { .. } | Proof::Silence);
        self.anomaly.kind == other.anomaly.kind
            && self.name == other.name
            && (may_differ || self.message == other.message)
    }

    /// Gives it a more specific kind.
    pub(super) fn rename(&mut self, kind: &str) {
        kind.clone_into(&mut self.anomaly.kind);
        self.anomaly.title = kind.replace('-', " ");
        self.name.clear();
    }

    /// The data that it calls lost has appeared, as the sentence says. The kind stays, because users match it.
    pub(super) fn make_stale(&mut self, seen: &str) {
        "stale read".clone_into(&mut self.anomaly.title);
        self.anomaly.explanation = format!("{seen} {}", self.anomaly.explanation);
    }

    /// Changes only an exit at the start.
    pub(super) fn make_refusal(&mut self) {
        if let Proof::Exit { is_bug } = self.proof {
            self.proof = Proof::Refusal { is_bug };
            self.rename(TORN_WRITE_REFUSAL);
        }
    }
}

/// Messages differ by job, node and time. Of a path only the last part is kept.
fn without_paths(message: &str) -> String {
    // A shortened message ends at another place if a number is longer.
    const COMPARED_CHARS: usize = 120;

    let mut words: Vec<&str> =
        message.split_whitespace().filter_map(|word| word.rsplit('/').next()).collect();
    words.pop_if(|last| last.ends_with('…'));
    without_numbers(&words.join(" ")).chars().take(COMPARED_CHARS).collect()
}
