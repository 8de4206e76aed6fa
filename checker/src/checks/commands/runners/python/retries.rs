//! The failed attempts that the pytest plugins `rerunfailures`, `retry` and `flaky` have repeated.
//!
//! `rerunfailures` names their tests only under `-v` or `-rR`. Otherwise it prints an `R` for each, and counts them in the summary.

use std::collections::HashSet;

use super::{Case, Log, MOST_ENTRIES};

/// Those since the last summary.
#[derive(Default)]
pub(super) struct Retries {
    named: HashSet<String>,
    /// The `R`s in the lines of progress, and how many of them are directly followed by the failure of their test.
    marks: u64,
    marks_of_failures: u64,
    /// Whether these lines report an attempt, and its message is still to come.
    awaits_message: bool,
}

/// The test in a line on one of its failed attempts.
fn attempt(line: &str) -> Option<&str> {
    // Under xdist, the worker and the progress come first.
    let listed = || line.rsplit("%] ").next()?.strip_prefix("RERUN ").filter(|id| id.contains("::"));
    let verbose = || {
        let (id, _) = line.split_once(" RERUN").or_else(|| line.split_once(" RETRY"))?;
        id.split('[').next().is_some_and(|path| path.contains("::") && !path.contains(' ')).then_some(id)
    };
    let of_retry =
        || Some(line.strip_prefix('\t')?.strip_suffix("! Retrying!")?.rsplit_once(" failed on attempt ")?.0);
    let of_flaky = || {
        let (start, _) = line.split_once(" runs remaining out of ")?;
        Some(start.rsplit_once(" failed (")?.0)
    };
    listed().or_else(verbose).or_else(of_retry).or_else(of_flaky)
}

/// The marks in a line such as `test_shop.py .R.F  [ 50%]`.
fn progress(line: &str) -> Option<&str> {
    let (start, _) = line.strip_suffix("%]")?.rsplit_once('[')?;
    let marks = start.split_whitespace().next_back()?;
    marks.chars().all(|mark| ".FEsxXR".contains(mark)).then_some(marks)
}

impl Retries {
    pub(super) fn read(&mut self, line: &str, log: &mut Log) {
        if let Some(test) = attempt(line) {
            self.awaits_message = self.named.len() < MOST_ENTRIES && self.named.insert(test.to_owned());
            if self.awaits_message {
                log.retry(Case::new(test));
            }
        } else if let Some(marks) = progress(line) {
            for of_test in marks.split_inclusive(|mark| mark != 'R') {
                let attempts = of_test.matches('R').count() as u64;
                self.marks += attempts;
                self.marks_of_failures += if of_test.ends_with(['F', 'E']) { attempts } else { 0 };
            }
        } else if self.awaits_message {
            let text = line.strip_prefix('\t');
            self.awaits_message = text.is_some_and(|text| {
                ["Traceback (", " ", "<class "].iter().any(|start| text.starts_with(start))
            });
            if let Some(message) = text.filter(|_| !self.awaits_message) {
                log.explain_retry(message);
            }
        }
    }

    /// `counted` are the attempts in the summary. Returns whether there was any attempt.
    pub(super) fn close(&mut self, counted: u64, log: &mut Log) -> bool {
        let Self { named, marks, marks_of_failures, .. } = std::mem::take(self);
        let attempts = counted.max(marks);

        if named.is_empty() && attempts > marks_of_failures {
            log.retry_unnamed();
        }
        attempts > 0 || !named.is_empty()
    }
}
