//! The parts of the [`Verdict::reason`] of a stored verdict, for reports. [`ReasonParts`] are stored beside it.
//!
//! A [`Verdict`] has only the text. It quotes another field of its verdict, and may go on with more sentences. [`Reason`]
//! finds that quotation, so a stored verdict does not need the wording of this version.

use std::fmt;

use checker::{RunOutcome, Verdict};
use serde::{Deserialize, Serialize};

/// The reason of a verdict before it becomes one text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReasonParts {
    /// What has determined the outcome, or the condition on which it depends.
    pub cause: String,
    /// Whether the cause is a requirement that more of the same test would meet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_low_coverage: bool,
    /// What to change in that case.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub advice: String,
    /// The sentences that follow.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// The names of the checks whose notes it quotes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<String>,
    /// The other texts of the run that it quotes, such as a missing requirement.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quoted: Vec<String>,
}

impl ReasonParts {
    /// Whether it was made of this text, so that a report need not repeat that.
    pub fn has(&self, text: &str) -> bool {
        self.remarks.iter().chain(&self.quoted).chain([&self.cause]).any(|part| part == text)
    }

    /// The remarks as one text.
    pub fn rest(&self) -> String {
        self.remarks.iter().cloned().reduce(|text, remark| followed_by(&text, &remark)).unwrap_or_default()
    }
}

/// Writes and reads the reason of a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason<'a> {
    /// The explanation of the first anomaly, and remarks on the whole run.
    Anomaly { explanation: &'a str, remarks: &'a str },
    /// Something that was not tested, with its cause and fix, and remarks on the whole run.
    Untested { detail: &'a str, remarks: &'a str },
    /// The first requirement that was not met, and what to change.
    LowCoverage { missing: &'a str, advice: &'a str },
}

impl<'a> Reason<'a> {
    /// `None` if the reason quotes neither the first anomaly nor the first missing requirement.
    pub fn of(verdict: &'a Verdict) -> Option<Self> {
        let sentences = |rest: &'a str| rest.trim_start_matches('.').trim();

        if let Some(first) = verdict.anomalies.first() {
            let rest = verdict.reason.strip_prefix(&first.explanation)?;
            return Some(Self::Anomaly { explanation: &first.explanation, remarks: sentences(rest) });
        }

        let missing = verdict.coverage.missing.first().filter(|_| verdict.outcome == RunOutcome::Unknown)?;
        Some(match verdict.reason.split_once(missing)? {
            ("", rest) => Self::Untested { detail: missing, remarks: sentences(rest) },
            (_, rest) => Self::LowCoverage { missing, advice: sentences(rest) },
        })
    }
}

impl fmt::Display for Reason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Anomaly { explanation, remarks } => followed_by(explanation, remarks),
            Self::Untested { detail, remarks } => followed_by(detail, remarks),
            Self::LowCoverage { missing, advice } => {
                followed_by(&format!("The coverage of the run is too low: {missing}."), advice)
            }
        })
    }
}

/// Appends sentences to a text that may end with a quoted line instead of a full stop.
pub(super) fn followed_by(text: &str, sentences: &str) -> String {
    if sentences.is_empty() {
        return text.to_owned();
    }

    let stop = if text.ends_with('.') { "" } else { "." };
    format!("{text}{stop} {sentences}")
}

#[cfg(test)]
mod tests {
    use checker::{Anomaly, Counts};
    use proptest::prelude::*;

    use super::*;
    use crate::Decision;

    proptest! {
        #[test]
        fn reason_is_read_as_it_was_written(quoted in "[0-9][a-z .:]{0,20}", rest in "([A-Z][a-z .]*[.])?") {
            let mut verdict = Decision::of_counted(None, Counts::default(), Vec::new()).render();
            verdict.coverage.missing = vec![quoted.clone()];

            for reason in [
                Reason::LowCoverage { missing: &quoted, advice: &rest },
                Reason::Untested { detail: &quoted, remarks: &rest },
                Reason::Anomaly { explanation: &quoted, remarks: &rest },
            ] {
                if let Reason::Anomaly { .. } = reason {
                    verdict.anomalies.push(Anomaly { explanation: quoted.clone(), ..Anomaly::default() });
                }
                verdict.reason = reason.to_string();
                prop_assert_eq!(Reason::of(&verdict), Some(reason));
            }
        }
    }
}
