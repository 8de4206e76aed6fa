//! How a cluster can fail after a crash, and when two failures are the same symptom.

use checker::{Anomaly, Verdict};
use history::NodeId;
use internal::text::shortened;
use nemesis::disk::recording::without_numbers;
use nemesis::guardian::ExitStatus;

const REFUSAL_KIND: &str = "torn-write-refusal";
const ERROR_CHARS: usize = 300;

/// Why a trial or a recording has ended early.
pub(super) enum Setback {
    Failure(Box<Failure>),
    /// Of shakedown or the test machine.
    Error(anyhow::Error),
}

impl<E: Into<anyhow::Error>> From<E> for Setback {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

impl Setback {
    pub(super) fn into_error(self) -> anyhow::Error {
        match self {
            Self::Failure(failure) => anyhow::anyhow!(failure.anomaly.explanation),
            Self::Error(error) => error,
        }
    }

    pub(super) fn is_silence(&self) -> bool {
        matches!(self, Self::Failure(failure) if failure.sign == Sign::Silence)
    }

    pub(super) fn split<T>(result: Result<T, Self>) -> anyhow::Result<Result<T, Failure>> {
        match result {
            Ok(value) => Ok(Ok(value)),
            Err(Self::Failure(failure)) => Ok(Err(*failure)),
            Err(Self::Error(error)) => Err(error),
        }
    }
}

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
    /// A wrong response, a forbidden log line, or different replicas.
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
    fn new(sign: Sign, kind: &str, explanation: String, message: &str) -> Self {
        let title = kind.replace('-', " ");
        let anomaly = Anomaly { kind: kind.to_owned(), title, explanation, ..Anomaly::default() };
        Self { sign, anomaly, message: without_paths(message) }
    }

    /// `cause` is the line of its log that explains the exit.
    pub(super) fn exit(node: &NodeId, status: ExitStatus, sign: Sign, cause: Option<String>) -> Self {
        let mut explanation = format!("Node {node} ended with {status}.");
        explanation
            .extend(cause.iter().map(|line| format!(" Its log says: {}.", line.trim_end_matches('.'))));
        Self::new(sign, "crash", explanation, &cause.unwrap_or_else(|| status.to_string()))
    }

    pub(super) fn silence(what: &str, seconds: u64, error: &str) -> Self {
        let error = shortened(error.lines().next().unwrap_or_default(), ERROR_CHARS);
        let explanation = format!("{what} within {seconds} s: {}.", error.trim_end_matches('.'));
        Self::new(Sign::Silence, "not-recovered", explanation, &error)
    }

    /// Reads keep getting a response that is neither a value nor a known error. Each has other bytes.
    pub(super) fn unreadable(node: &NodeId, response: &str) -> Self {
        let response = shortened(response, ERROR_CHARS);
        let explanation = format!(
            "Reads through {node} keep returning what is neither a value nor a known error: {response}."
        );
        Self::new(Sign::Silence, "unreadable", explanation, "")
    }

    pub(super) fn forbidden(node: &NodeId, line: &str) -> Self {
        Self::new(
            Sign::Proof,
            "forbidden-log",
            format!("The log of {node} has a forbidden line: {line}."),
            line,
        )
    }

    pub(super) fn proven(anomaly: Anomaly) -> Self {
        Self { sign: Sign::Proof, anomaly, message: String::new() }
    }

    /// Its first anomaly. One loss violates the checks of several workloads, so `lost` stands for all.
    pub(super) fn of_verdict(verdict: &Verdict) -> Option<Self> {
        verdict.anomalies.iter().min_by_key(|anomaly| anomaly.kind != "lost").cloned().map(Self::proven)
    }

    pub(super) fn make_refusal(&mut self, is_bug: bool) {
        self.sign = Sign::Refusal { is_bug };
        REFUSAL_KIND.clone_into(&mut self.anomaly.kind);
        self.anomaly.title = REFUSAL_KIND.replace('-', " ");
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
