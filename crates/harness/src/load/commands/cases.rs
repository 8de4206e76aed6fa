//! The failed tests of one execution as the history has them.

use std::collections::HashSet;

use checker::commands::cases::{Cases, MOST_TESTS, NAME_CHARS};
use checker::commands::failure;
use workloads::commands::results::{FailedTest, TestResults};

/// `clean` removes secrets. That comes before a message is shortened, which would leave a secret in a form that is not found.
pub(super) fn recorded(cases: Cases, clean: impl Fn(&mut String)) -> TestResults {
    let mut is_complete = !cases.is_partial && !cases.failed.is_empty();
    let mut names = HashSet::new();
    let mut failed = Vec::new();

    for mut case in cases.failed.into_iter().filter(|case| names.insert(case.name.clone())) {
        if failed.len() == MOST_TESTS || case.name.is_empty() {
            is_complete = false;
            continue;
        }
        is_complete &= case.name.chars().count() <= NAME_CHARS;

        [&mut case.name, &mut case.message].into_iter().for_each(&clean);
        failed.push(FailedTest { name: case.name, message: failure("", &case.message) });
    }
    TestResults { failed, has_failure: cases.has_failure, is_complete, passed: cases.passed, unread: None }
}
