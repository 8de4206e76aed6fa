//! The failed tests of one execution while they are collected, from JUnit files or from a runner's output.

use std::collections::HashSet;

use checker::commands::failure;
use internal::text::shortened;
use workloads::commands::results::{FailedTest, TestResults};

/// The failed tests of an execution, and the characters of a name. Beyond either, the list is incomplete.
pub(super) const MOST_TESTS: usize = 1000;
const NAME_CHARS: usize = 4000;
/// What is kept of a message until its secrets are removed.
const MESSAGE_CHARS: usize = 1000;

/// A failed test. Its texts can still have secrets.
#[derive(Debug, Clone, Default)]
pub(super) struct Case {
    pub(super) name: String,
    pub(super) message: String,
}

impl Case {
    pub(super) fn new(name: &str) -> Self {
        Self { name: shortened(name, NAME_CHARS), message: String::new() }
    }

    pub(super) fn with_message(mut self, message: &str) -> Self {
        self.explain(message);
        self
    }

    /// The first message stays.
    pub(super) fn explain(&mut self, message: &str) {
        if self.message.is_empty() {
            self.message = shortened(message.trim(), MESSAGE_CHARS);
        }
    }
}

/// What one source says about an execution.
#[derive(Debug, Default)]
pub(super) struct Cases {
    pub(super) failed: Vec<Case>,
    /// The tests of a JUnit file that have failed, and then passed under the same name. That may or may not be a retry.
    pub(super) repeated: Vec<Case>,
    /// Whether the runner says that it has retried a test.
    pub(super) has_retry: bool,
    pub(super) has_failure: bool,
    /// Whether the runner stopped early, or a failure is missing from the list.
    pub(super) is_partial: bool,
    /// These two are known only from an output: whether it has a summary, and shows that the runner stopped early.
    pub(super) has_summary: bool,
    pub(super) has_stopped: bool,
    /// Whether a summary before the last one has failures, and nothing shows that their tests were repeated.
    pub(super) has_earlier_failure: bool,
    pub(super) passed: Option<u64>,
}

impl Cases {
    /// The number of different names.
    pub(super) fn distinct(cases: &[Case]) -> usize {
        cases.iter().map(|case| &case.name).collect::<HashSet<_>>().len()
    }

    /// `clean` removes secrets. That comes before a message is shortened, which would leave a secret in a form that is not found.
    pub(super) fn recorded(self, clean: impl Fn(&mut String)) -> TestResults {
        let mut is_complete = !self.is_partial && !self.failed.is_empty();
        let mut names = HashSet::new();
        let mut failed = Vec::new();

        for mut case in self.failed.into_iter().filter(|case| names.insert(case.name.clone())) {
            if failed.len() == MOST_TESTS || case.name.is_empty() {
                is_complete = false;
                continue;
            }
            is_complete &= case.name.chars().count() <= NAME_CHARS;

            [&mut case.name, &mut case.message].into_iter().for_each(&clean);
            failed.push(FailedTest { name: case.name, message: failure("", &case.message) });
        }
        TestResults { failed, has_failure: self.has_failure, is_complete, passed: self.passed, unread: None }
    }
}

/// A test of Go fails with each of its subtests. It is a failure of its own only if it has a message.
pub(super) fn without_parents(mut cases: Vec<Case>) -> Vec<Case> {
    let ancestors =
        |case: &Case| Vec::from_iter(case.name.match_indices('/').map(|(at, _)| case.name[..at].to_owned()));
    let names: HashSet<String> = cases.iter().map(|case| case.name.clone()).collect();
    let parents: HashSet<String> =
        cases.iter().flat_map(ancestors).filter(|name| names.contains(name)).collect();

    cases.retain(|case| !case.message.is_empty() || !parents.contains(&case.name));
    cases
}
