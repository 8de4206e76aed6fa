//! Names the records that are read as less than they say, and keeps them from hiding a violation.

use checker::RunOutcome;
use history::import::{Omission, Omitted};
use internal::text::count;

use super::Draft;

/// The records, as the subject of a sentence.
pub(super) fn subject(omission: &Omission) -> String {
    let (noun, what) = match omission.what {
        Omitted::End => ("operation", "without an end or an outcome"),
        Omitted::SuccessWithoutEnd => ("successful operation", "without an end"),
        Omitted::SuccessBesideError => ("operation", "with both a success and an error"),
        Omitted::NotFound => ("read", "that ended with \"not found\""),
        Omitted::Mismatch => ("compare-and-set", "with a failed precondition"),
        Omitted::Argument => ("read", "with an argument beside the result"),
        _ => ("completion", "with another value than was invoked"),
    };
    let first = if omission.records > 1 { "first in " } else { "" };
    format!("{} {what} ({first}line {})", count(omission.records as usize, noun), omission.line)
}

/// How the records were read.
pub(super) fn remark(omission: &Omission) -> String {
    let reading = match omission.what {
        Omitted::End | Omitted::SuccessWithoutEnd => "the outcome counts as unknown",
        Omitted::SuccessBesideError => "the error counts",
        Omitted::NotFound | Omitted::Mismatch => "this counts as a failure without a result",
        Omitted::Argument => "the argument is not used",
        _ => "the value of the invocation counts",
    };
    format!("{}: {reading}", subject(omission))
}

/// When the default reading and the literal one are right, each with what settles it; `None` if there is no other reading.
pub(super) fn cases(what: Omitted) -> Option<[(&'static str, &'static str); 2]> {
    Some(match what {
        Omitted::SuccessWithoutEnd => {
            [("if the outcome is unknown", "record it as `info`"), ("if it ended at once", "record the end")]
        }
        Omitted::SuccessBesideError => {
            [("if the error is right", "remove the success"), ("if the success is right", "remove the error")]
        }
        Omitted::NotFound => [
            ("if that is a failure", "record it as `fail`"),
            ("if the key had no value", "record it as `ok` without a result"),
        ],
        Omitted::Mismatch => [
            ("if that is a failure", "record it as `fail`"),
            ("if the value did not match", "record it as `ok` with the result `false`"),
        ],
        _ => return None,
    })
}

/// A history is not valid if it does not say which values were written.
pub(super) fn qualify(checked: &mut Draft, omissions: &[Omission]) {
    let changed = omissions.iter().find(|omission| omission.what == Omitted::ChangedArgument);

    if let Some(changed) = changed.filter(|_| checked.verdict.outcome == RunOutcome::Valid) {
        let reason = format!(
            "the file has {}, so it is unclear what was written; record the same value in both events.",
            subject(changed)
        );
        checked.verdict.withdraw(reason, "it is unclear which values were written");
    }
}
