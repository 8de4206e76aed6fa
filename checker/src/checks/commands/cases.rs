//! The tests of one execution while they are collected, from JUnit files or from a runner's output.

use std::collections::HashSet;

use internal::text::shortened;
use serde::{Deserialize, Serialize};

/// The failed tests of an execution, and the characters of a name. Beyond either, the list is incomplete.
pub const MOST_TESTS: usize = 1000;
pub const NAME_CHARS: usize = 4000;
/// What is kept of a message until its secrets are removed.
const MESSAGE_CHARS: usize = 1000;
/// What is kept of the names of passed tests.
pub const PASSED_BYTES: usize = 8 << 20;

/// A failed test. Its texts can still have secrets.
#[derive(Debug, Clone, Default)]
pub struct Case {
    pub name: String,
    pub message: String,
}

impl Case {
    pub fn new(name: &str) -> Self {
        Self { name: shortened(name, NAME_CHARS), message: String::new() }
    }

    pub fn with_message(mut self, message: &str) -> Self {
        self.explain(message);
        self
    }

    /// The first message stays.
    pub fn explain(&mut self, message: &str) {
        if self.message.is_empty() {
            self.message = shortened(message.trim(), MESSAGE_CHARS);
        }
    }
}

/// The names of passed tests, as far as a runner gives them and [`PASSED_BYTES`] allows. They can still have secrets.
#[derive(Debug, Default)]
pub struct Passes {
    names: Vec<String>,
    bytes: usize,
}

impl Passes {
    /// `name` has the form that the same test has if it fails.
    pub fn add(&mut self, name: &str) {
        self.bytes = self.bytes.saturating_add(name.len());
        if self.bytes <= PASSED_BYTES && !name.is_empty() {
            self.names.push(shortened(name, NAME_CHARS));
        }
    }

    pub fn append(&mut self, other: Self) {
        other.names.iter().for_each(|name| self.add(name));
    }

    pub fn names(&self) -> &[String] {
        &self.names
    }
}

/// The numbers in the summaries of an output.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestCount {
    /// The tests that have passed or failed, each once.
    pub ran: u64,
    /// With those that are expected to fail, and without those that a filter leaves out.
    pub skipped: u64,
}

impl TestCount {
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self { ran: self.ran.saturating_add(other.ran), skipped: self.skipped.saturating_add(other.skipped) }
    }
}

/// What one source says about an execution.
#[derive(Debug, Default)]
pub struct Cases {
    /// Also those that passed when the runner repeated them: the failed attempt may be the only one that saw lost data.
    pub failed: Vec<Case>,
    pub has_failure: bool,
    /// Whether the runner stopped early, or a failure is missing from the list.
    pub is_partial: bool,
    /// These two are known only from an output: whether it has a summary, and shows that the runner stopped early.
    pub has_summary: bool,
    pub has_stopped: bool,
    /// The failed tests of summaries before the last one, if nothing shows that they were repeated. A test may have printed them.
    pub earlier: Option<Vec<Case>>,
    pub passed: Option<u64>,
    pub passes: Passes,
    /// Known only from an output.
    pub count: Option<TestCount>,
}

impl Cases {
    /// Takes the earlier summaries for those of attempts that the command has repeated.
    pub fn count_earlier(&mut self) {
        let Some(mut earlier) = self.earlier.take() else { return };
        self.has_failure = true;
        self.is_partial |= earlier.is_empty();
        self.failed.append(&mut earlier);
    }

    /// The number of different names.
    pub fn distinct(cases: &[Case]) -> usize {
        cases.iter().map(|case| &case.name).collect::<HashSet<_>>().len()
    }
}

/// A test of Go fails with each of its subtests. It is a failure of its own only if it has a message.
pub fn without_parents(mut cases: Vec<Case>) -> Vec<Case> {
    let ancestors =
        |case: &Case| Vec::from_iter(case.name.match_indices('/').map(|(at, _)| case.name[..at].to_owned()));
    let names: HashSet<String> = cases.iter().map(|case| case.name.clone()).collect();
    let parents: HashSet<String> =
        cases.iter().flat_map(ancestors).filter(|name| names.contains(name)).collect();

    cases.retain(|case| !case.message.is_empty() || !parents.contains(&case.name));
    cases
}
