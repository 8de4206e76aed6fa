//! Compares the outcome of a run with the one that the user expected: `outcome` or `violation:<kind>`.

use checker::{Expect, Verdict};
use history::RunInfo;

use crate::summary::outcome_words;
use crate::text::clip;

/// The result of the comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Expectation {
    /// The run has the expected outcome, with a message.
    Met(String),
    /// The run has another outcome, with a message.
    Missed(String),
}

impl Expectation {
    pub(crate) fn message(&self) -> &str {
        let (Self::Met(message) | Self::Missed(message)) = self;
        message
    }
}

/// Compares the outcomes; `None` if no other outcome than `valid` was expected. A run that was expected to find a violation and is
/// valid does not meet the expectation.
pub(crate) fn compare(info: &RunInfo, verdict: &Verdict) -> Option<Expectation> {
    let expected = info.expect.trim();
    let is_met = match expected.parse::<Expect>() {
        _ if expected.is_empty() => return None,
        Ok(Expect::Valid) => return None,
        Ok(expect) => expect.is_met_by(verdict),
        Err(_) => false,
    };
    let words = match expected.split_once(':') {
        Some((outcome, kind)) => format!("{} ({})", clip(outcome, 100), clip(kind, 100)),
        None => clip(expected, 100),
    };
    let found = outcome_words(verdict.outcome).1;
    Some(if is_met {
        Expectation::Met(format!("As expected: {words}"))
    } else {
        Expectation::Missed(format!("{found}, but expected: {words}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::{Anomaly, Counts, RunOutcome};

    fn info(expect: &str) -> RunInfo {
        RunInfo { expect: expect.into(), ..RunInfo::default() }
    }

    fn verdict(outcome: RunOutcome, kind: &str) -> Verdict {
        let anomaly = Anomaly { id: "A1".into(), kind: kind.into(), ..Anomaly::default() };
        Verdict {
            outcome,
            anomalies: vec![anomaly],
            ..checker::decide_counted(None, Counts::default(), Vec::new())
        }
    }

    #[test]
    fn expected_violation_must_be_of_the_expected_kind() {
        let stale = verdict(RunOutcome::Violation, "stale");
        let met = |words: &str| Some(Expectation::Met(format!("As expected: {words}")));
        assert_eq!(compare(&info("violation:stale"), &stale), met("violation (stale)"));
        assert_eq!(compare(&info("violation"), &stale), met("violation"));
        let missed = "violation, but expected: violation (lost)".to_owned();
        assert_eq!(compare(&info("violation:lost"), &stale), Some(Expectation::Missed(missed)));
        assert_eq!(compare(&info("valid"), &stale), None);
    }

    #[test]
    fn valid_run_does_not_meet_an_expected_violation() {
        let valid = verdict(RunOutcome::Valid, "stale");
        assert!(matches!(compare(&info("violation:stale"), &valid), Some(Expectation::Missed(_))));
    }
}
