//! The expected outcome of a run: `valid`, `violation` or `violation:KIND`. Known-bad configurations expect a
//! violation.

use std::str::FromStr;

use crate::assertions::covers;
use crate::{CheckOutcome, CheckResult, RunOutcome, Verdict};

/// The expected outcome.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Expect {
    /// No violation.
    #[display("valid")]
    Valid,
    /// A violation, of the given kind if there is one.
    #[display("violation{}", _0.as_ref().map_or_else(String::new, |kind| format!(":{kind}")))]
    Violation(Option<String>),
}

impl Expect {
    /// Whether the verdict matches. A violation of another kind does not.
    pub fn is_met_by(&self, verdict: &Verdict) -> bool {
        match self {
            Self::Valid => verdict.outcome == RunOutcome::Valid,
            Self::Violation(kind) => {
                let is_wanted = |found: &str| kind.as_deref().is_none_or(|kind| covers(kind, found));
                // The forbidden log lines of a crashed node are part of its crash.
                let logged = |check: &CheckResult| {
                    check.name == "forbidden-log" && check.outcome == CheckOutcome::Violation
                };
                verdict.outcome == RunOutcome::Violation
                    && (verdict.anomalies.iter().any(|anomaly| is_wanted(&anomaly.kind))
                        || is_wanted("forbidden-log") && verdict.checks.iter().any(logged))
            }
        }
    }
}

/// The text is not an expectation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected `valid`, `violation` or `violation:KIND` (for example violation:nonlinearizable)")]
pub struct UnknownExpectation;

impl FromStr for Expect {
    type Err = UnknownExpectation;

    fn from_str(text: &str) -> Result<Self, UnknownExpectation> {
        match text.split_once(':') {
            None if text == "valid" => Ok(Self::Valid),
            None if text == "violation" => Ok(Self::Violation(None)),
            Some(("violation", kind)) if !kind.is_empty() => Ok(Self::Violation(Some(kind.to_owned()))),
            _ => Err(UnknownExpectation),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expectation_round_trips_through_text() {
        for text in ["valid", "violation", "violation:lost"] {
            assert_eq!(text.parse::<Expect>().unwrap().to_string(), text);
        }
        for wrong in ["", "violation:", "lost", "valid:lost"] {
            assert!(wrong.parse::<Expect>().is_err(), "{wrong}");
        }
    }
}
