//! What the user is told about a Compose file, in few lines: each key once, however many services have it.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Remarks {
    ignored: BTreeSet<String>,
    notes: Vec<String>,
    /// The services, by key and reason.
    refused: BTreeMap<(String, &'static str), BTreeSet<String>>,
}

impl Remarks {
    pub(super) fn ignore(&mut self, key: &str) {
        self.ignored.insert(key.to_owned());
    }

    pub(super) fn note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    /// `reason` continues a sentence whose subject is the key.
    pub(super) fn refuse(&mut self, service: &str, key: &str, reason: &'static str) {
        self.refused.entry((key.to_owned(), reason)).or_default().insert(service.to_owned());
    }

    /// The notes, or the refusals if there are any.
    pub(super) fn into_notes(self) -> Result<Vec<String>, Vec<String>> {
        let listed = |names: BTreeSet<String>| Vec::from_iter(names).join(", ");
        if !self.refused.is_empty() {
            let line = |((key, reason), services)| format!("`{key}` of {} {reason}", listed(services));
            return Err(self.refused.into_iter().map(line).collect());
        }

        let ignored =
            (!self.ignored.is_empty()).then(|| format!("these keys are ignored: {}", listed(self.ignored)));
        Ok(ignored.into_iter().chain(self.notes).collect())
    }
}
