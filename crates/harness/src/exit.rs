//! The exit codes, and errors that choose one.

use std::fmt::Display;
use std::io;

use campaign::Status;
use checker::{Expect, RunOutcome, Verdict};
use history::ReadError;

/// No violation, with sufficient coverage; or the expected violation was found.
pub const VALID: u8 = 0;
/// A violation; or an expected one that did not appear.
pub const VIOLATION: u8 = 1;
/// Wrong usage or unreadable input (clap uses the same code).
pub const USAGE: u8 = 2;
/// A doubt, too little coverage, or a checker that has reached its budget.
pub const UNKNOWN: u8 = 3;
pub const NOTHING_SELECTED: u8 = 4;
/// The test could not be carried out.
pub const INFRASTRUCTURE: u8 = 5;
pub const INTERRUPTED: u8 = 130;

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub code: u8,
    message: String,
}

/// An error that ends the command with this code.
pub fn with(code: u8, message: impl Display) -> anyhow::Error {
    Failure { code, message: format!("{message:#}") }.into()
}

/// Wrong usage or unreadable input.
pub fn usage(message: impl Display) -> anyhow::Error {
    with(USAGE, message)
}

/// Input that could not be read. That is not the fault of the input if it is too large for the memory.
pub fn unreadable(error: anyhow::Error) -> anyhow::Error {
    with(of_unreadable(&error), error)
}

pub fn of_unreadable(error: &anyhow::Error) -> u8 {
    let lacks_memory = error.chain().any(|cause| match cause.downcast_ref() {
        Some(ReadError::Io { error, .. }) => error.kind() == io::ErrorKind::OutOfMemory,
        _ => false,
    });
    if lacks_memory { INFRASTRUCTURE } else { USAGE }
}

/// For `--help` and the README.
pub const HELP: &str = "\
Exit codes:
  0  valid (or the expected violation was found)
  1  violation (or the expected one was not found)
  2  wrong usage or unreadable input
  3  unknown: a failure may or may not be a bug (a doubt), too little was tested, or a check reached its limit
  4  nothing to run: the selection is empty
  5  infrastructure: for example a node did not start, or a fault could not be applied or healed
130  interrupted twice";

/// The code of an outcome if no violation is expected.
pub fn of(outcome: RunOutcome) -> u8 {
    match outcome {
        RunOutcome::Valid => VALID,
        RunOutcome::Violation => VIOLATION,
        RunOutcome::Unknown => UNKNOWN,
        RunOutcome::Infrastructure => INFRASTRUCTURE,
    }
}

/// The code of several runs or files: that of the most severe outcome.
pub fn most_severe(codes: &[u8]) -> u8 {
    let order = [VIOLATION, USAGE, INFRASTRUCTURE, UNKNOWN, VALID];
    order.into_iter().find(|code| codes.contains(code)).unwrap_or(NOTHING_SELECTED)
}

/// The code of the most severe status of a campaign. A run without a result counts like one that failed because of the test machine.
pub fn of_campaign(most_severe: Status) -> u8 {
    match most_severe {
        Status::Failed => VIOLATION,
        Status::Infrastructure | Status::NotRun => INFRASTRUCTURE,
        Status::Unknown => UNKNOWN,
        Status::Known | Status::LowCoverage | Status::Passed => VALID,
    }
}

/// The code of a verdict with an expectation, and a remark whether it was met.
pub(crate) fn expected(expect: &Expect, verdict: &Verdict) -> (u8, Option<String>) {
    match verdict.outcome {
        outcome if *expect == Expect::Valid => (of(outcome), None),
        RunOutcome::Violation if expect.is_met_by(verdict) => (VALID, Some(format!("{expect}: found"))),
        RunOutcome::Violation | RunOutcome::Valid => (VIOLATION, Some(format!("{expect}: not found"))),
        outcome => (of(outcome), None),
    }
}

#[cfg(test)]
mod tests {
    use checker::{Anomaly, Counts};

    use super::*;

    fn verdict(outcome: RunOutcome, kind: &str) -> Verdict {
        let anomaly = Anomaly { id: "A1".into(), kind: kind.into(), ..Anomaly::default() };
        let anomalies = if outcome == RunOutcome::Violation { vec![anomaly] } else { vec![] };
        Verdict {
            outcome,
            anomalies,
            ..judge::Decision::of_counted(None, Counts::default(), Vec::new()).render()
        }
    }

    #[test]
    fn most_severe_code_wins_over_several_runs() {
        let table: [(&[u8], u8); 5] =
            [(&[0, 3, 5, 1], 1), (&[0, 3, 5], 5), (&[0, 3], 3), (&[0, 0], 0), (&[], 4)];
        for (codes, expected) in table {
            assert_eq!(most_severe(codes), expected, "{codes:?}");
        }
    }

    #[test]
    fn exit_code_of_every_expectation_and_outcome() {
        use RunOutcome::{Infrastructure, Unknown, Valid, Violation};
        let verdicts = [Valid, Violation, Unknown, Infrastructure].map(|outcome| verdict(outcome, "lost"));
        for (expect, codes) in [
            ("valid", [0, 1, 3, 5]),
            ("violation", [1, 0, 3, 5]),
            ("violation:lost", [1, 0, 3, 5]),
            ("violation:crash", [1, 1, 3, 5]),
        ] {
            let expect: Expect = expect.parse().unwrap();
            assert_eq!(verdicts.each_ref().map(|verdict| expected(&expect, verdict).0), codes, "{expect}");
        }
    }
}
