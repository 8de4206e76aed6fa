//! The one shape of a failure. Each file of this folder finds those of one source, and decides nothing.

pub(crate) mod checks;
pub(crate) mod examination;
pub(crate) mod processes;
pub(crate) mod samples;
pub(crate) mod servers;
pub(crate) mod shards;
pub(crate) mod tracing;
pub mod unseen_sync;
pub(crate) mod upgrade;

use checker::Anomaly;
use checker::symptom::Symptom;
use history::NodeId;

use crate::incident::{Doubt, Incident, Standing};
use crate::reason::followed_by;
use crate::{Fact, Span, Timeline, excuses};

/// How a failure has shown itself. It is displayed for the manual.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Sign {
    /// A process of a node has ended by itself.
    Exit,
    /// The same behind a launch script or a supervisor that went on.
    HiddenExit,
    FailedRestart,
    /// A node has exited at its start from a crash state, without a signal or a forbidden line.
    RefusedStart,
    ForbiddenLine,
    /// A child process has died of a signal that no manager has sent, and its node went on.
    ChildCrash,
    /// The same with `SIGABRT`, which its manager may have sent.
    ChildAbort,
    /// The same after its manager had logged a timeout.
    ChildTimeout,
    /// A line begins a panic that the description neither forbids nor allows.
    Panic,
    /// The system did not serve although no fault was active.
    Outage,
    /// The same for one function: on some keys or all, or through one node.
    PartialOutage,
    /// A running node did not respond.
    Silence,
    /// A running node kept answering with errors.
    Refusal,
    MissingMember,
    /// A worker has not connected again after the last heal. It may connect only when it has work.
    UnconnectedWorker,
    /// A request to add a member again was not answered.
    UnansweredChange,
    /// A replica is stuck, or differs from the others.
    FailedReplica,
    /// An anomaly of the history.
    WrongResult,
    /// A crash state still lacked data at the end of the wait, in a workload whose data may come late.
    MissingData,
    /// A sample of varied data came back changed, which may be a limit of the system or of its client.
    ChangedSample,
    /// An anomaly in what the nodes report: traces, terms, assertions and messages.
    BrokenInvariant,
    FailedTest,
    FailedMigration,
    /// A function has stopped working with an upgrade.
    RefusedFunction,
}

impl Sign {
    /// What it means if no row of the table covers it.
    pub fn standing(self) -> Standing {
        match self {
            Self::HiddenExit => Standing::Doubt(Doubt::HiddenExit),
            Self::ChangedSample => Standing::Doubt(Doubt::Changed),
            Self::UnconnectedWorker => Standing::Doubt(Doubt::Unconnected),
            Self::Panic => Standing::Doubt(Doubt::Panic),
            Self::Exit
            | Self::FailedRestart
            | Self::RefusedStart
            | Self::ForbiddenLine
            | Self::ChildCrash
            | Self::ChildAbort
            | Self::ChildTimeout
            | Self::Outage
            | Self::PartialOutage
            | Self::Silence
            | Self::Refusal
            | Self::MissingMember
            | Self::UnansweredChange
            | Self::FailedReplica
            | Self::WrongResult
            | Self::MissingData
            | Self::BrokenInvariant
            | Self::FailedTest
            | Self::FailedMigration
            | Self::RefusedFunction => Standing::Violation,
        }
    }
}

/// One occurrence of a failure.
#[derive(Debug, Clone)]
pub struct Seen {
    pub sign: Sign,
    /// The name of the check that it belongs to.
    pub check: String,
    pub symptom: Symptom,
    /// `None` for the whole system.
    pub node: Option<NodeId>,
    /// `None` if its time is unknown.
    pub span: Option<Span>,
    /// Sentences with its evidence.
    pub explanation: String,
    /// Its operation, by the index of the invocation.
    pub operation: Option<u64>,
    /// Those that were recorded with it.
    pub facts: Vec<Fact>,
    pub proof: Proof,
}

/// What becomes the anomaly if a failure is a violation.
#[derive(Debug, Clone)]
pub enum Proof {
    /// Its explanation.
    Explanation,
    Anomaly(Box<Anomaly>),
    /// The anomaly of its kind that its check has found. It shows all failures of that kind.
    OfCheck,
    /// All exits of a node with one symptom are one anomaly.
    Exit {
        status: String,
        line: Option<String>,
    },
    /// So are its lines. The text has the place.
    Line(String),
}

impl Seen {
    /// One at an unknown time, on no particular node.
    pub fn new(sign: Sign, check: &str, symptom: Symptom, explanation: String) -> Self {
        Self {
            sign,
            check: check.to_owned(),
            symptom,
            node: None,
            span: None,
            explanation,
            operation: None,
            facts: Vec::new(),
            proof: Proof::Explanation,
        }
    }

    pub fn of_anomaly(sign: Sign, check: &str, anomaly: Anomaly) -> Self {
        let seen = Self::new(sign, check, Symptom::of(&anomaly), anomaly.explanation.clone());
        Self { operation: anomaly.contradiction, proof: Proof::Anomaly(Box::new(anomaly)), ..seen }
    }

    #[must_use]
    pub fn on(self, node: &NodeId) -> Self {
        Self { node: Some(node.clone()), ..self }
    }

    #[must_use]
    pub fn during(self, span: Span) -> Self {
        Self { span: Some(span), ..self }
    }

    #[must_use]
    pub fn with(mut self, facts: impl IntoIterator<Item = Fact>) -> Self {
        self.facts.extend(facts);
        self
    }
}

/// A failure with its standing.
#[derive(Debug, Clone)]
pub(crate) struct Judged {
    pub(crate) seen: Seen,
    pub(crate) standing: Standing,
    /// Sentences on why it is only a doubt.
    detail: String,
    /// The id of the anomaly that shows it.
    pub(crate) anomaly: Option<String>,
}

impl Judged {
    pub(crate) fn new(seen: Seen, timeline: &Timeline) -> Self {
        let (standing, detail) = excuses::with_detail(&seen, timeline);
        let detail = if standing.is_doubt() { detail.to_owned() } else { String::new() };
        Self { seen, standing, detail, anomaly: None }
    }

    pub(crate) fn is_violation(&self) -> bool {
        self.standing == Standing::Violation
    }

    /// Its own evidence comes last, because it may end with the lines of a log.
    pub(crate) fn explanation(&self) -> String {
        match &*self.detail {
            "" => self.seen.explanation.clone(),
            detail => followed_by(detail, &self.seen.explanation),
        }
    }

    pub(crate) fn incident(&self, explanation: String) -> Incident {
        let Seen { symptom, node, span, operation, .. } = &self.seen;
        let id = self.anomaly.clone().unwrap_or_default();

        let incident = Incident::new(symptom.clone(), self.standing, explanation).on(node.as_ref());
        let incident = Incident { id, operation: *operation, ..incident };
        span.iter().fold(incident, |incident, span| incident.during(span.from, span.to))
    }
}
