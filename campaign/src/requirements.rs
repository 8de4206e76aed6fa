//! What a run with a violation has tested besides. Its outcome does not say that, and a known failure excuses only itself.

use judge::run_health::NOT_STARTED;
use serde::{Deserialize, Serialize};

use super::past::has_started;
use super::plan::RunResult;
use super::summary::{Row, Status};
use super::symptom::IncidentSummary;

/// Whether a run with a violation or a doubt has met its requirements. Each text says what is lacking, in a sentence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", content = "detail", rename_all = "kebab-case")]
pub enum Fulfilment {
    Met,
    /// A violation is the cause of the lack, as a crash can be.
    Prevented(String),
    /// The run would be `unknown` without its violations.
    Unmet(String),
    /// It would be `infrastructure`.
    Broken(String),
    /// It has met them, but is an upgrade that decides nothing: its violations of these kinds are those of the baseline.
    Blamed {
        reason: String,
        kinds: Vec<String>,
    },
}

impl Fulfilment {
    /// What is lacking, for whatever cause.
    pub fn lack(&self) -> Option<&str> {
        match self {
            Self::Met => None,
            Self::Prevented(reason)
            | Self::Unmet(reason)
            | Self::Broken(reason)
            | Self::Blamed { reason, .. } => Some(reason),
        }
    }
}

impl RunResult {
    /// What counts against it even if all its violations are known.
    pub fn unexplained_lack(&self) -> Option<&str> {
        self.requirements.as_ref().filter(|state| !matches!(state, Fulfilment::Prevented(_)))?.lack()
    }

    /// Whether it may have had a symptom of this kind that it does not name.
    pub(super) fn may_omit(&self, kind: &str) -> bool {
        let mut symptoms = self.anomalies.iter().map(|one| &one.symptom);
        symptoms.any(|symptom| symptom.is_unlisted() || symptom.is_unnamed_test() && symptom.kind == kind)
    }
}

impl Row {
    /// Whether it has met all its requirements, and has no failure but known ones.
    pub fn is_green(&self) -> bool {
        let requirements = self.result.as_ref().and_then(|result| result.requirements.as_ref());
        match self.status {
            Status::Known => requirements.is_none_or(|state| *state == Fulfilment::Met),
            status => status == Status::Passed,
        }
    }

    /// Whether it has tested enough to show a symptom of this kind. Other violations do not keep it from that.
    pub(super) fn could_show(&self, kind: &str) -> bool {
        if kind == NOT_STARTED {
            return has_started(self);
        }
        let Some(result) = &self.result else { return false };
        if self.status == Status::Passed {
            return true;
        }

        let has_tested = match &result.requirements {
            Some(Fulfilment::Met) => true,
            Some(Fulfilment::Blamed { kinds, .. }) => kinds.iter().all(|blamed| blamed != kind),
            Some(Fulfilment::Prevented(_) | Fulfilment::Unmet(_) | Fulfilment::Broken(_)) => false,
            None => self.status == Status::Known,
        };

        // A known doubt hides only its own kind.
        let is_harmless =
            |doubt: &IncidentSummary| self.status == Status::Known && doubt.symptom.kind != kind;
        has_tested && result.doubts.iter().all(is_harmless) && !result.may_omit(kind)
    }
}
