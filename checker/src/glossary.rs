//! What the names of checks and anomalies mean. Reports quote these texts, and `docs/reference/anomalies.md` is generated
//! from them.
//!
//! Tests keep the glossary complete: it explains every anomaly of the examples, and every anomaly in it has an example.

mod anomalies;
mod checks;

pub use anomalies::ANOMALIES;
pub use checks::{RUN_CHECKS, WORKLOAD_CHECKS};

use crate::transactions::Phenomenon;
use crate::verdict::{anchor, title};

/// Anomalies of one subject.
#[derive(Debug)]
pub struct Group {
    /// The subject.
    pub heading: &'static str,
    /// What applies to all of them. May be empty.
    pub introduction: &'static str,
    /// The anomalies.
    pub entries: &'static [AnomalyEntry],
}

/// The explanation of an anomaly.
#[derive(Debug)]
pub struct AnomalyEntry {
    /// The name in reports.
    pub name: &'static str,
    /// One sentence that continues the name.
    pub meaning: &'static str,
    /// Further sentences, for the manual. May be empty.
    pub details: &'static str,
    /// Its kinds, if the name with hyphens is not the only one. Those of a [`Phenomenon`] need not be listed.
    kinds: Option<&'static [&'static str]>,
}

impl AnomalyEntry {
    const fn new(name: &'static str, meaning: &'static str) -> Self {
        Self { name, meaning, details: "", kinds: None }
    }

    const fn of_kinds(self, kinds: &'static [&'static str]) -> Self {
        Self { kinds: Some(kinds), ..self }
    }

    const fn with_details(self, details: &'static str) -> Self {
        Self { details, ..self }
    }

    /// The kinds that it has in files, and in `--expect`.
    pub fn kinds(&self) -> Vec<String> {
        let listed = match self.kinds {
            Some(kinds) => kinds.iter().map(ToString::to_string).collect(),
            None => vec![anchor(self.name)],
        };
        let of_transactions = Phenomenon::all().map(Phenomenon::name).filter(|kind| title(kind) == self.name);
        internal::lists::distinct(listed.into_iter().chain(of_transactions))
    }
}

/// The explanation of a check.
#[derive(Debug)]
pub struct CheckEntry {
    /// The name in verdicts.
    pub name: &'static str,
    /// What must hold, in whole sentences.
    pub rule: &'static str,
}

/// All anomalies, in the order of the manual.
pub fn anomalies() -> impl Iterator<Item = &'static AnomalyEntry> {
    ANOMALIES.iter().flat_map(|group| group.entries)
}

/// The anomaly with this name; `None` for names that a user's check has chosen.
pub fn anomaly(name: &str) -> Option<&'static AnomalyEntry> {
    let wanted = anchor(name);
    anomalies().find(|entry| anchor(entry.name) == wanted)
}

/// The check with this name. A check of a consistency level has the name of its [`Claim`](crate::Claim), and is not here.
pub fn check(name: &str) -> Option<&'static CheckEntry> {
    RUN_CHECKS.iter().chain(WORKLOAD_CHECKS).find(|entry| entry.name == name)
}

/// Whether the glossary explains an anomaly of this name, and lists this kind for it.
pub fn explains(name: &str, kind: &str) -> bool {
    // The kind of a failed assertion ends with the name of the assertion.
    let stem = |kind: &str| kind.split(':').next().map(str::to_owned);
    anomaly(name).is_some_and(|entry| entry.kinds().iter().any(|listed| stem(listed) == stem(kind)))
}
