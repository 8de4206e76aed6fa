//! What a run has shown: an entry for each requirement and each check. It is `ledger` in `verdict.json`.
//!
//! An entry is open until evidence closes it. The entries are sorted, the worst first, and the first one is the outcome and its
//! cause. A known failure labels an incident, and changes no entry.

use checker::{Coverage, RunOutcome};
use history::NodeId;
use serde::{Deserialize, Serialize};

use crate::requirement::Requirement;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ledger {
    pub entries: Vec<Entry>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    #[serde(flatten)]
    pub subject: Subject,
    #[serde(flatten)]
    pub state: State,
    /// What was found, or what is lacking. It may be empty if the entry is not open.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub explanation: String,
}

/// What an entry is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "of", rename_all = "kebab-case")]
pub enum Subject {
    Requirement {
        requirement: Requirement,
    },
    /// Enough operations of one function succeed, in the whole load or while faults leave a quorum.
    Function {
        name: String,
        under_faults: bool,
    },
    /// A fault is verified to be active.
    Fault {
        name: String,
    },
    /// A requirement that is known only by its explanation, such as a question of an examination.
    Stated,
    Check {
        name: String,
    },
    /// A wait that was not decided.
    Wait,
    /// shakedown and the test machine work.
    Harness,
    /// The run reaches its planned end.
    End,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum State {
    Shown,
    /// With the ids of the anomalies.
    Violated {
        anomalies: Vec<String>,
    },
    /// A failure with a symptom is neither excused nor proven. The incidents have it.
    Doubted,
    Open {
        because: Lack,
    },
}

/// Why an entry is open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lack {
    /// The facts say nothing about it.
    Unseen,
    TooFew {
        found: u64,
        least: u64,
    },
    /// The facts show why it was not met, and more of the same test may meet it.
    Unmet,
    /// A part of the test did not work.
    Untested,
    /// The system was asked, and has failed in a way that proves no violation.
    Unanswered,
    /// The machine cannot apply the fault, or it did not reach the server.
    MissingFault,
    /// A check had nothing to examine.
    Idle,
    /// A check gave up, or has not classified all that it found.
    Undecided,
    /// Other processes held the CPUs.
    Starved,
    Interrupted,
    /// The run was killed, or is still going on.
    Unfinished,
    /// `--fail-fast` ended the load.
    FailedFast,
    /// shakedown or the test machine failed.
    Broken,
    /// A failure overlaps it in nodes and time.
    Blocked {
        /// The kind of that failure.
        by: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        /// The id of its anomaly, if it is a violation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        anomaly: Option<String>,
    },
}

impl From<Requirement> for Subject {
    fn from(requirement: Requirement) -> Self {
        Self::Requirement { requirement }
    }
}

impl Entry {
    pub fn shown(subject: Subject, explanation: String) -> Self {
        Self { subject, state: State::Shown, explanation }
    }

    pub fn open(subject: Subject, because: Lack, explanation: String) -> Self {
        Self { subject, state: State::Open { because }, explanation }
    }

    pub fn lack(&self) -> Option<&Lack> {
        match &self.state {
            State::Open { because } => Some(because),
            State::Shown | State::Violated { .. } | State::Doubted => None,
        }
    }

    pub fn outcome(&self) -> RunOutcome {
        match self.state {
            State::Shown => RunOutcome::Valid,
            State::Violated { .. } => RunOutcome::Violation,
            State::Open { because: Lack::Broken } => RunOutcome::Infrastructure,
            State::Doubted | State::Open { .. } => RunOutcome::Unknown,
        }
    }

    /// Whether it is part of the coverage of a verdict.
    pub fn is_requirement(&self) -> bool {
        match self.subject {
            Subject::Requirement { .. }
            | Subject::Function { .. }
            | Subject::Fault { .. }
            | Subject::Stated => true,
            Subject::Check { .. } | Subject::Wait | Subject::Harness | Subject::End => false,
        }
    }
}

impl Ledger {
    /// A ledger without entries has shown nothing.
    pub fn outcome(&self) -> RunOutcome {
        self.entries.iter().map(Entry::outcome).max().unwrap_or(RunOutcome::Unknown)
    }

    /// The open entries that no violation blocks, the worst first. They stay if all failures of the run are known.
    pub fn unexplained(&self) -> impl Iterator<Item = &Entry> {
        let is_explained = |lack: &Lack| matches!(lack, Lack::Blocked { anomaly: Some(_), .. });
        self.entries.iter().filter(move |entry| entry.lack().is_some_and(|lack| !is_explained(lack)))
    }

    pub fn coverage(&self) -> Coverage {
        let texts = |is_shown: bool| {
            let requirements = self.entries.iter().filter(|entry| entry.is_requirement());
            let such = requirements.filter(|entry| (entry.state == State::Shown) == is_shown);
            such.map(|entry| entry.explanation.clone()).collect()
        };
        Coverage { met: texts(true), missing: texts(false) }
    }
}
