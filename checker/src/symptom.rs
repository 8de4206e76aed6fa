//! What a failure is known by: it tells two failed tests or two panics apart, and stays the same from run to run.
//!
//! Users copy names into their known failures, so a change of the rules that make them needs a step in the changelog.

mod entry;
mod fields;
mod line;
#[cfg(test)]
mod tests;
mod thread;
mod variable;

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

pub use self::entry::{name_of_entry, quoted_line, with_details, with_earlier};
pub use self::line::{LINE_CHARS, name_of_line};
pub use self::variable::without_generated;
pub use self::variable::without_ids;
use crate::Anomaly;
use crate::assertions::covers;
use crate::verdict::{LOST_WRITE, title};

// How the explanation of an anomaly introduces the test or the line that it quotes.
pub(crate) const FIRST_FAILURE: &str = "Its first failure was `";
pub const LOG_SAYS: &str = "Its log says: ";
pub const LOGGED: &str = "logged a forbidden line: ";

/// The kinds that only an upgrade has. They are named after the last line of the job, and after the function.
pub const MIGRATION_FAILED: &str = "migration-failed";
pub const REFUSED_FUNCTION: &str = "refused-function";

/// The kind of an exit at the start from a state whose only damage is a torn write.
pub const TORN_WRITE_REFUSAL: &str = "torn-write-refusal";

/// The kind of the incident that stands for all symptoms beyond a limit.
const UNLISTED: &str = "unlisted-failures";

/// Two symptoms are equal if their kinds, titles and names are.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Symptom {
    /// The kind of the anomaly. It includes the name of an assertion or a command.
    pub kind: String,
    /// Empty if the kind says it all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// The whole name of the failed test, the message of a line, the last words of a process, or else the status of its crash.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Empty unless a campaign has stored only a part of what identifies it. Its whole name then has the words of one of these texts.
    /// Only the record of bugs uses that, and no known failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outline: Vec<String>,
}

impl PartialEq for Symptom {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for Symptom {}

impl PartialOrd for Symptom {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Symptom {
    fn cmp(&self, other: &Self) -> Ordering {
        self.identity().cmp(&other.identity())
    }
}

impl Hash for Symptom {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity().hash(state);
    }
}

impl Symptom {
    fn identity(&self) -> (&str, &str, &str) {
        (&self.kind, &self.title, &self.name)
    }

    /// One without a name.
    pub fn of_kind(kind: &str) -> Self {
        Self { kind: kind.to_owned(), title: title(kind), ..Self::default() }
    }

    /// That of an anomaly, without a name.
    pub fn of(anomaly: &Anomaly) -> Self {
        Self { kind: anomaly.kind.clone(), title: anomaly.name().to_owned(), ..Self::default() }
    }

    /// That of a forbidden line.
    pub fn of_line(line: &str) -> Self {
        Self::of_entry("forbidden-log", line)
    }

    /// That of a failure which an entry of a log names: a panic, or the last words of a process.
    pub fn of_entry(kind: &str, entry: &str) -> Self {
        Self { name: name_of_entry(entry), ..Self::of_kind(kind) }
    }

    /// Whether it stands for the failed tests that the list of an execution may lack.
    pub fn is_unnamed_test(&self) -> bool {
        self.name.is_empty() && self.outline.is_empty() && covers(crate::commands::FAILED, &self.kind)
    }

    /// It stands for the symptoms that a limit has left out. They can be any, so no known entry covers it.
    pub fn unlisted() -> Self {
        Self::of_kind(UNLISTED)
    }

    pub fn is_unlisted(&self) -> bool {
        self.kind == UNLISTED
    }

    /// `lost write`. A kind with a name of its own, as each assertion has, says more than the title that it shares.
    pub fn words(&self) -> String {
        let first = if self.title.is_empty() || self.kind.contains(':') { &self.kind } else { &self.title };
        if self.name.is_empty() { first.clone() } else { format!("{first}: {}", self.name) }
    }

    /// Lower is worse: lost data, wrong data, crashes, old data, outages.
    pub fn rank(&self) -> u8 {
        match (self.kind.as_str(), self.title.as_str()) {
            ("lost", "") | (_, LOST_WRITE) => 0,
            ("crash" | "restart-failed" | "forbidden-log", _) => 2,
            ("stale", _) | (_, "stale read") => 3,
            ("not-recovered" | "unresponsive" | "unhealthy" | "member-missing" | "unavailable", _) => 4,
            _ => 1,
        }
    }

    /// A lost write has one title in all workloads, and one check gives several titles to the same cause.
    pub fn resembles(&self, other: &Self) -> bool {
        self.kind == other.kind && self.name == other.name || self.words() == other.words()
    }
}

/// Whether anomalies of this kind can have a [`Symptom::name`].
pub fn can_have_name(kind: &str) -> bool {
    matches!(kind, "crash" | "restart-failed" | "forbidden-log" | "panic" | "not-recovered")
        || covers(crate::commands::FAILED, kind)
}

/// The test in a line `NAME: MESSAGE`. A panic of Go has no name but its message.
pub fn test_in(failure: &str) -> &str {
    let name = failure.split(": ").next().unwrap_or_default();
    if matches!(name, "panic" | "fatal error") { failure } else { name }
}
