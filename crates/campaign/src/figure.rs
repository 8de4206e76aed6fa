//! What two builds are compared by besides their symptoms: requirements, failed requests and forced stops.
//!
//! None of these fails a run. A difference gets the shape of a symptom, so that it is repeated, listed and accepted like one.

use judge::ledger::{Lack, State, Subject};

use super::plan::RunResult;
use super::requirements::name_of;
use super::share::Share;
use super::symptom::Symptom;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Figure {
    /// It is not met.
    Requirement(Subject),
    /// The failed requests of this function outside faults.
    Requests(String),
    /// Those after an upgrade, if they exceed those before it.
    RequestsAfterUpgrade(String),
    ForcedStops,
}

impl Figure {
    /// Those of a run that are above zero.
    pub(super) fn all_of(result: &RunResult) -> Vec<Self> {
        let figures = &result.figures;
        let of_function = match figures.failed_requests_before_upgrade {
            Some(_) => Self::RequestsAfterUpgrade,
            None => Self::Requests,
        };
        let functions = figures.failed_requests.iter().flat_map(|all| all.keys().cloned()).map(of_function);

        let lacking = result.ledger.unexplained().filter(|entry| entry.is_requirement());
        let requirements = lacking.map(|entry| Self::Requirement(entry.subject.clone()));

        let all = requirements.chain(functions).chain([Self::ForcedStops]);
        all.filter(|figure| figure.of(result).is_some_and(|share| share.affected > 0)).collect()
    }

    /// `None` if the run has not measured it.
    pub(super) fn of(&self, result: &RunResult) -> Option<Share> {
        let figures = &result.figures;
        match self {
            Self::Requirement(subject) => {
                let entry = result.ledger.entries.iter().find(|entry| entry.subject == *subject)?;
                match &entry.state {
                    State::Open { because: Lack::Blocked { .. } | Lack::Starved } => None,
                    state => Some(Share::times((*state != State::Shown).into())),
                }
            }
            Self::Requests(function) => {
                Some(figures.failed_requests.as_ref()?.get(function).copied().unwrap_or_default())
            }
            Self::RequestsAfterUpgrade(function) => {
                let after = Self::Requests(function.clone()).of(result)?;
                let before = figures.failed_requests_before_upgrade.as_ref()?.get(function).copied();
                let has_risen = after.fails_more_than(before.unwrap_or_default());
                Some(if has_risen { after } else { Share { affected: 0, ..after } })
            }
            Self::ForcedStops => figures.forced_stops.map(Share::times),
        }
    }

    pub(super) fn is_worse(&self, new: Share, old: Share) -> bool {
        match self {
            Self::Requests(_) | Self::RequestsAfterUpgrade(_) => new.fails_more_than(old),
            // One more stop may be that of another role.
            Self::Requirement(_) | Self::ForcedStops => new.affected > old.affected,
        }
    }

    pub(super) fn symptom(&self) -> Symptom {
        let (kind, title, name) = match self {
            Self::Requirement(subject) => ("requirement", "unmet requirement", name_of(subject)),
            Self::Requests(function) => ("failed-requests", "failed requests", function.clone()),
            Self::RequestsAfterUpgrade(function) => {
                ("failed-requests", "failed requests after the upgrade", function.clone())
            }
            Self::ForcedStops => ("forced-stops", "killed after an ignored stop signal", String::new()),
        };
        Symptom { kind: kind.to_owned(), title: title.to_owned(), name, ..Symptom::default() }
    }
}
