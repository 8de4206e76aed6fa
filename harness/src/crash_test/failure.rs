//! Why a trial ends early, and when two failures are the same symptom. What counts as a failure is decided by the
//! [judge](super::judging).

use std::time::Duration;

use checker::Anomaly;
use history::NodeId;
use internal::text::shortened;
use machine::disk::recording::without_numbers;

const REFUSAL_KIND: &str = "torn-write-refusal";
const ERROR_CHARS: usize = 300;

/// Why a trial or a recording has ended early.
pub(super) enum Setback {
    /// It cannot go on, and has not been judged yet.
    Halt(Box<Halt>),
    Failure(Box<Failure>),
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
            Self::Failure(failure) => anyhow::anyhow!(failure.anomaly.explanation),
            Self::Error(error) => error,
        }
    }

    pub(super) fn is_silence(&self) -> bool {
        matches!(self, Self::Halt(halt) if !matches!(**halt, Halt::Exit { .. }))
    }

    /// Whether more time could end it.
    pub(super) fn may_be_slow(&self) -> bool {
        self.is_silence() || matches!(self, Self::Failure(failure) if failure.may_be_slow())
    }
}

impl Halt {
    pub(super) fn silence(what: &str, limit: Duration, error: &str) -> Self {
        let error = shortened(error.lines().next().unwrap_or_default(), ERROR_CHARS);
        Self::Silence { what: what.to_owned(), limit, error }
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

/// What the sweep has to know about a failure to repeat it and to rank it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sign {
    /// A node has exited. With a panic or a signal that is a bug in any case. Without, the cause may be the machine.
    Exit {
        is_bug: bool,
        has_served: bool,
    },
    /// It has exited at its start, and only because a write was torn that no client needs.
    Refusal {
        is_bug: bool,
    },
    Silence,
    /// Data is missing that a system may deliver late.
    Missing,
    /// A line of a log, or a failed assertion.
    Logged,
    /// A wrong response, or different replicas.
    Proof,
}

#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) sign: Sign,
    pub(super) anomaly: Anomaly,
    /// What the server or the client has said, without numbers.
    pub(super) message: String,
}

impl Failure {
    pub(super) fn new(sign: Sign, anomaly: &Anomaly, message: &str) -> Self {
        Self { sign, anomaly: anomaly.clone(), message: without_paths(message) }
    }

    /// Gives it a more specific kind.
    pub(super) fn rename(&mut self, kind: &str) {
        kind.clone_into(&mut self.anomaly.kind);
        self.anomaly.title = kind.replace('-', " ");
    }

    /// The data that it calls lost has appeared. The kind stays, because users match it.
    pub(super) fn make_stale(&mut self) {
        "stale read".clone_into(&mut self.anomaly.title);
        let seen = "The first reads after the start missed data that later reads returned. ";
        self.anomaly.explanation.insert_str(0, seen);
    }

    pub(super) fn make_refusal(&mut self, is_bug: bool) {
        self.sign = Sign::Refusal { is_bug };
        self.rename(REFUSAL_KIND);
    }

    /// Whether more time could end it.
    pub(super) fn may_be_slow(&self) -> bool {
        matches!(self.sign, Sign::Silence | Sign::Missing)
    }

    pub(super) fn raise<T>(self) -> Result<T, Setback> {
        Err(Setback::Failure(Box::new(self)))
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
