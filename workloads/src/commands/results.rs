//! What a test runner has reported about one execution, as the history stores it.

use internal::text::shortened;
use serde::{Deserialize, Serialize};

/// The failed tests that a message names. Others are counted.
const NAMED_TESTS: usize = 5;
/// How much of each name it shows.
const SHOWN_CHARS: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedTest {
    /// With its file, package, class or suite, as far as the runner gives them.
    pub name: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestResults {
    /// With those that passed on retry, and without those that were expected to fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<FailedTest>,
    /// Whether the runner has reported a failure. It need not have named a test.
    pub has_failure: bool,
    /// Whether the runner came to its end, and every failure is on the list.
    pub is_complete: bool,
    /// `None` if the runner does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passed: Option<u64>,
    /// A clause that says why the results cannot be told, for example because a named JUnit file is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
}

/// The first names in quotes, and the number of the others.
pub fn listed(names: &[&str]) -> String {
    let (first, others) = names.split_at(names.len().min(NAMED_TESTS));
    let first = Vec::from_iter(first.iter().map(|name| quoted(name))).join(", ");
    if others.is_empty() { first } else { format!("{first} and {} more", others.len()) }
}

/// A name or a message for a sentence: short, in one line, and unable to end its quotes.
pub fn quoted(text: &str) -> String {
    format!("`{}`", shortened(text, SHOWN_CHARS).replace('`', "'").replace(char::is_control, " "))
}
