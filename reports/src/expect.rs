//! Compares the outcome of a run with the one that the user expected: `outcome` or `violation:<kind>`.

use checker::assertions::covers;
use checker::{Expect, Verdict};

use crate::text::clip;

pub(crate) struct Expectation {
    pub(crate) is_met: bool,
    pub(crate) message: String,
}

/// Compares the outcomes; `None` if no other outcome than `valid` was expected. A run that was expected to find a violation and is
/// valid does not meet the expectation.
pub(crate) fn compare(expected: &str, verdict: &Verdict) -> Option<Expectation> {
    let expected = expected.trim();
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
    let found = verdict.outcome;

    // The sentence below this heading describes the first anomaly, which is an unexpected one if there is any.
    let first = verdict.anomalies.first().map(|first| first.kind.as_str());
    let other = first.filter(|first| expected.split_once(':').is_some_and(|(_, kind)| !covers(kind, first)));
    let message = match other {
        _ if !is_met => format!("{found}; the run was meant to end in: {words}"),
        Some(other) => format!("As expected: {words}, but also {}", clip(other, 100)),
        None => format!("As expected: {words}"),
    };
    Some(Expectation { is_met, message })
}

#[cfg(test)]
mod tests {
    use checker::RunOutcome::{Valid, Violation};
    use checker::{Anomaly, Counts};
    use judge::Decision;

    use super::*;

    #[test]
    fn only_a_violation_of_the_expected_kind_meets_the_expectation() {
        for (expected, outcome, result) in [
            ("violation:stale", Violation, Some((true, "As expected: violation (stale)"))),
            ("violation", Violation, Some((true, "As expected: violation"))),
            (
                "violation:lost",
                Violation,
                Some((false, "violation; the run was meant to end in: violation (lost)")),
            ),
            (
                "violation:stale",
                Valid,
                Some((false, "valid; the run was meant to end in: violation (stale)")),
            ),
            ("valid", Violation, None),
        ] {
            let anomalies = vec![Anomaly { kind: "stale".into(), ..Anomaly::default() }];
            let verdict = Verdict {
                outcome,
                anomalies,
                ..Decision::of_counted(None, Counts::default(), vec![]).render()
            };
            let found = compare(expected, &verdict);
            assert_eq!(found.as_ref().map(|found| (found.is_met, found.message.as_str())), result);
        }
    }

    #[test]
    fn each_failed_assertion_is_one_that_was_expected() {
        let anomalies = vec![Anomaly { kind: "assertion-failed:a".into(), ..Anomaly::default() }];
        let verdict = Verdict {
            outcome: Violation,
            anomalies,
            ..Decision::of_counted(None, Counts::default(), vec![]).render()
        };

        let found = compare("violation:assertion-failed", &verdict).unwrap();
        assert_eq!(found.message, "As expected: violation (assertion-failed)");
    }
}
