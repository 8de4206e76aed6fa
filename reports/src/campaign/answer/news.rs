//! The result of a campaign in one line: its bugs, compared with the campaign before, and its runs.

use campaign::{Gone, Row, Status, Summary};
use strum::VariantArray;

use super::quotes::{beginning, sentences};
use super::{is_new, undecided};
use crate::campaign::entries::entries;
use crate::campaign::finding::{Finding, Topic};
use crate::text::{joined, plural, prefixed};

/// How many symptoms the line names for each kind of bugs, and in how many characters each.
const MAX_SYMPTOMS: usize = 3;
const SYMPTOM_CHARACTERS: usize = 60;

/// The bugs of a campaign. A list has the worst symptom of each.
pub(super) struct News {
    pub(super) new: Vec<String>,
    pub(super) ongoing: Vec<String>,
    pub(super) fixed: Vec<String>,
    pub(super) known: usize,
    not_retested: usize,
    not_seen: usize,
}

impl News {
    pub(super) fn of(summary: &Summary) -> Self {
        let entries = entries(summary);
        let of = |topic: Topic| entries.iter().filter(move |entry| entry.topic == topic);
        let symptom = |entry: &Finding<'_>| beginning(&entry.words.title, SYMPTOM_CHARACTERS);

        let failed = of(Topic::Runs(Status::Failed));
        Self {
            new: failed.clone().filter(|entry| !entry.is_ongoing()).map(symptom).collect(),
            ongoing: failed.filter(|entry| entry.is_ongoing()).map(symptom).collect(),
            fixed: of(Topic::Gone(Gone::Fixed)).map(symptom).collect(),
            known: of(Topic::Runs(Status::Known)).count(),
            not_retested: of(Topic::Gone(Gone::NotRetested)).count(),
            not_seen: of(Topic::Gone(Gone::NotSeen)).count(),
        }
    }

    /// `1 new bug: lost write; 1 known bug`. Empty without any.
    fn words(&self, summary: &Summary) -> String {
        // In the first campaign nothing is new.
        let new = if summary.earlier_nights().next().is_some() { "new bug" } else { "bug" };

        let mut parts = Vec::new();
        for (symptoms, noun) in [(&self.new, new), (&self.ongoing, "ongoing bug"), (&self.fixed, "fixed bug")]
        {
            if !symptoms.is_empty() {
                parts.push(plural(symptoms.len(), noun) + &prefixed(": ", &named(symptoms)));
            }
        }

        let counted = [
            (self.known, "known bug", ""),
            (self.not_retested, "open bug", " not retested"),
            (self.not_seen, "open bug", " not seen"),
        ];
        for (count, noun, state) in counted {
            parts.extend((count > 0).then(|| plural(count, noun) + state));
        }
        parts.join("; ")
    }
}

/// The first of these symptoms, each once.
fn named(symptoms: &[String]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for symptom in symptoms.iter().filter(|symptom| !symptom.is_empty()) {
        if names.contains(&symptom.as_str()) {
            continue;
        }
        if names.len() == MAX_SYMPTOMS {
            return names.join(", ") + " and others";
        }
        names.push(symptom);
    }
    names.join(", ")
}

/// `1 new bug: lost write. 18 runs: 6 failed, 12 passed`, `No bugs in 2 runs`, or why the campaign is not decided. With a baseline it
/// only counts the runs, because the answer has the rest.
pub fn headline(summary: &Summary) -> String {
    Headline::of(summary).line()
}

/// The same without a cause, for a shard: other shards can make up for what it lacks.
pub fn counts(summary: &Summary) -> String {
    Headline::of_counts(summary).line()
}

pub(crate) struct Headline {
    /// Empty with a baseline.
    pub(crate) result: String,
    /// What follows it, without a full stop. It can be empty.
    pub(crate) details: String,
}

impl Headline {
    pub(crate) fn of(summary: &Summary) -> Self {
        match summary.outcome {
            _ if summary.comparison.is_some() => Self { result: String::new(), details: runs(summary) },
            Status::Infrastructure | Status::NotRun | Status::Unknown => Self {
                result: format!("Not decided: {}", undecided::words(summary)),
                details: sentences(&News::of(summary).words(summary), &runs(summary)),
            },
            Status::Failed | Status::Known | Status::LowCoverage | Status::Passed => Self::of_counts(summary),
        }
    }

    fn of_counts(summary: &Summary) -> Self {
        let bugs = News::of(summary).words(summary);

        if summary.outcome == Status::Passed && summary.count(Status::Passed) == summary.runs.len() {
            let found = if bugs.is_empty() { "No bugs" } else { "No failures" };
            let first = format!("{found} in {}", plural(summary.runs.len(), "run"));
            return Self { result: joined(&[&first, &bugs], "; "), details: String::new() };
        }

        let is_green = summary.outcome > Status::Unknown;
        let first = match (is_green, bugs.is_empty()) {
            (true, true) => "No bugs",
            (true, false) => "No new bugs",
            (false, _) => "",
        };
        Self { result: joined(&[first, &bugs], "; "), details: runs(summary) }
    }

    fn line(&self) -> String {
        sentences(&self.result, &self.details)
    }
}

/// `18 runs: 6 failed, 12 passed`, and then those that only compare with a baseline.
fn runs(summary: &Summary) -> String {
    // The answer counts only the other runs.
    let has_others = summary.comparison.is_some() && !summary.runs.iter().all(|row| is_new(summary, row));
    let others = if has_others { " (with upgrades and repeats)" } else { "" };

    let compared =
        summary.comparison.as_ref().map(|comparison| &comparison.runs).filter(|runs| !runs.is_empty());
    let compared = compared
        .map(|runs| format!("; {} more on the baseline or for speed: {}", runs.len(), by_status(runs)));
    plural(summary.runs.len(), "run")
        + &prefixed(": ", &by_status(&summary.runs))
        + others
        + &compared.unwrap_or_default()
}

fn by_status(runs: &[Row]) -> String {
    let counted = |status: &Status| (runs.iter().filter(|row| row.status == *status).count(), status.name());
    let counts = Status::VARIANTS.iter().map(counted).filter(|(count, _)| *count > 0);
    Vec::from_iter(counts.map(|(count, name)| format!("{count} {name}"))).join(", ")
}
