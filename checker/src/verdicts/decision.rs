//! A verdict whose reason is still data. For the crates of shakedown; not part of the public API.
//!
//! Whatever has something to say adds a part, or reorders the anomalies. [`Decision::render`] comes last, and is
//! the only place that puts [`Verdict::reason`] together.

use history::{Note, Topic};

use super::reason::{Reason, ReasonParts, followed_by};
use crate::incident::Incidents;
use crate::text::{capitalized, count, grouped, joined};
use crate::{CheckOutcome, CheckResult, RunOutcome, Verdict};

/// A verdict, and the parts of its reason.
#[derive(Debug, Clone)]
pub struct Decision {
    /// Its `reason` is not used.
    pub verdict: Verdict,
    /// Sentences before the cause, which say what the outcome depends on. The last one is shown first.
    pub conditions: Vec<String>,
    pub(super) cause: Cause,
    /// Sentences after it. The reason of a verdict that is not valid has only those of [`Topic::Remark`], because the others would
    /// distract from its cause.
    pub remarks: Vec<Note>,
    /// Empty for a history without a run.
    pub incidents: Incidents,
}

/// What has determined the outcome.
#[derive(Debug, Clone)]
pub(super) enum Cause {
    /// The first anomaly.
    Anomaly,
    /// The first requirement that was not met.
    LowCoverage { advice: String },
    /// Faults that are required and missing. No remark has to name them.
    MissingFaults(String),
    /// A failure that is neither excused nor proven. The sentences may quote a requirement that is missing because of it.
    Doubt { sentences: String, requirement: Option<String> },
    /// A check without a result. The sentences quote its note.
    OpenCheck { name: String, sentences: String },
    /// A failure of the harness, or another doubt.
    Stated(String),
    /// No state of a crash test has failed. With a sentence on the states.
    Survived(String),
    /// Nothing objects.
    Satisfied {
        /// The missing faults, as ``without `power` (CAUSE; FIX)``.
        without: Option<String>,
        is_without_faults: bool,
        /// The operations that ended `info` only to replace a client.
        replaced_clients: usize,
        /// Sentences in place of the numbers of operations.
        evidence: Option<String>,
    },
}

impl std::ops::Deref for Decision {
    type Target = Verdict;

    fn deref(&self) -> &Verdict {
        &self.verdict
    }
}

impl Decision {
    /// Withdraws an outcome that holds for only one reading of a history, with its anomalies. The checks get the `note`.
    pub fn withdraw(&mut self, sentences: String, note: &str) {
        let verdict = &mut self.verdict;
        verdict.outcome = RunOutcome::Unknown;
        verdict.anomalies.clear();
        for check in verdict.checks.iter_mut().filter(|check| check.outcome != CheckOutcome::Unknown) {
            check.outcome = CheckOutcome::Unknown;
            check.is_partial = false;
            check.note = Some(note.to_owned());
        }

        self.cause = Cause::Stated(sentences);
        self.conditions.clear();
        self.remarks.clear();
    }

    /// Numbers the anomalies in their present order. An incident keeps its anomaly.
    pub fn number(&mut self) {
        self.incidents.number(&mut self.verdict.anomalies);
    }

    /// Lets a valid verdict begin with these sentences, and not with its numbers of operations.
    pub fn describe_evidence(&mut self, sentences: String) {
        if let Cause::Satisfied { evidence, .. } = &mut self.cause {
            *evidence = Some(sentences);
        }
    }

    /// The reason as one text.
    pub fn reason(&self) -> String {
        let cause = self.cause_text();
        let conditional =
            self.conditions.iter().fold(cause, |rest, first| format!("{first} {}", capitalized(&rest)));
        self.remarks_of_reason().fold(conditional, |text, remark| followed_by(&text, remark))
    }

    fn remarks_of_reason(&self) -> impl Iterator<Item = &str> {
        let is_valid = self.outcome == RunOutcome::Valid;
        let notes = self.remarks.iter().filter(move |note| is_valid || note.topic == Topic::Remark);
        notes.map(|note| note.text.as_str())
    }

    /// The remarks, after the parts of a valid verdict's cause.
    pub fn notes(&self) -> Vec<Note> {
        let mut notes = Vec::new();
        match &self.cause {
            Cause::Survived(summary) => notes.push(Topic::Summary.note(summary)),
            Cause::Satisfied { without, replaced_clients, evidence, .. } => {
                notes.push(Topic::Summary.note(evidence.clone().unwrap_or_else(|| summary(&self.verdict))));
                notes.extend(replaced(*replaced_clients).map(|text| Topic::Tested.note(text)));
                notes.extend(without.iter().map(|without| Topic::Gap.note(format!("Tested {without}."))));
                notes.extend(self.checks.iter().filter_map(left_open));
            }
            _ => {}
        }
        notes.extend_from_slice(&self.remarks);
        notes
    }

    /// The same in its parts, so that no report has to cut the text.
    pub fn parts(&self) -> ReasonParts {
        let remarks = Vec::from_iter(self.remarks_of_reason().map(str::to_owned));
        let mut quotes = ReasonParts::default();
        match &self.cause {
            Cause::OpenCheck { name, .. } => quotes.checks.push(name.clone()),
            Cause::Doubt { requirement, .. } => quotes.quoted.extend(requirement.clone()),
            _ => {}
        }

        if let Some((first, others)) = self.conditions.split_last() {
            let following = others.iter().rev().cloned().chain([self.cause_text()]);
            let remarks = following.map(|sentences| capitalized(&sentences)).chain(remarks).collect();
            return ReasonParts { cause: first.clone(), remarks, ..quotes };
        }
        match &self.cause {
            Cause::LowCoverage { advice } => ReasonParts {
                cause: self.verdict.coverage.missing[0].clone(),
                is_low_coverage: true,
                advice: advice.clone(),
                remarks,
                ..ReasonParts::default()
            },
            _ => ReasonParts { cause: self.cause_text(), remarks, ..quotes },
        }
    }

    /// The verdict with its reason.
    pub fn render(self) -> Verdict {
        Verdict { reason: self.reason(), ..self.verdict }
    }

    fn cause_text(&self) -> String {
        let verdict = &self.verdict;
        match &self.cause {
            Cause::Anomaly => verdict.anomalies[0].explanation.clone(),
            Cause::LowCoverage { advice } => {
                Reason::LowCoverage { missing: &verdict.coverage.missing[0], advice }.to_string()
            }
            Cause::MissingFaults(sentences)
            | Cause::Doubt { sentences, .. }
            | Cause::OpenCheck { sentences, .. }
            | Cause::Stated(sentences)
            | Cause::Survived(sentences) => sentences.clone(),
            Cause::Satisfied { without, is_without_faults, replaced_clients, evidence } => {
                let limits = match (without, is_without_faults) {
                    (Some(without), true) => format!(", without faults: {without}"),
                    (Some(without), false) => format!(", but {without}"),
                    (None, true) => ", without faults".to_owned(),
                    (None, false) => String::new(),
                };
                satisfied(verdict, &limits, *replaced_clients, evidence.as_deref())
            }
        }
    }
}

fn satisfied(verdict: &Verdict, limits: &str, replaced_clients: usize, evidence: Option<&str>) -> String {
    let ok = verdict.operations.ok;
    let info = verdict.operations.info.saturating_sub(replaced_clients as u64);
    let all = count(ok as usize, "completed operation");
    let unknown = if info > 0 { format!(" and {info} of unknown outcome") } else { String::new() };
    let satisfy = if ok + info == 1 { "satisfies" } else { "satisfy" };

    let (untested, tested): (Vec<&CheckResult>, Vec<&CheckResult>) =
        verdict.checks.iter().partition(|check| check.is_untested());
    let checks = joined(tested.iter().map(|check| &check.name), ", ");
    let unchecked: String =
        tested.iter().filter_map(|check| Some(format!("; {}", check.unchecked()?))).collect();

    let subject = match evidence {
        Some(sentences) => format!("{sentences} The run satisfies"),
        None => format!("{all}{unknown} {satisfy}"),
    };
    let mut text = format!("{subject} every check ({checks}){limits}{unchecked}.");
    if !untested.is_empty() {
        let named = |check: &&CheckResult| {
            format!("`{}` ({})", check.name, check.note.as_deref().unwrap_or_default())
        };
        text += &format!(" Not tested: {}.", joined(untested.iter().map(named), ", "));
    }
    followed_by(&text, &replaced(replaced_clients).unwrap_or_default())
}

fn replaced(clients: usize) -> Option<String> {
    (clients > 0).then(|| format!("The workload replaced {}, recorded as `info`.", count(clients, "client")))
}

/// ``19,720 completed operations passed `linearizable` and 9 other checks.`` The workload's checks are the first of a verdict.
fn summary(verdict: &Verdict) -> String {
    let tested = Vec::from_iter(verdict.checks.iter().filter(|check| !check.is_untested()));
    let checks = match tested[..] {
        [] => "no check".to_owned(),
        [only] => format!("the check `{}`", only.name),
        [first, ..] => format!("`{}` and {}", first.name, count(tested.len() - 1, "other check")),
    };

    let ok = verdict.operations.ok;
    let noun = if ok == 1 { "operation" } else { "operations" };
    format!("{} completed {noun} passed {checks}.", grouped(ok))
}

/// What a check of a valid verdict does not cover.
fn left_open(check: &CheckResult) -> Option<Note> {
    if check.is_untested() {
        let why = check.note.as_deref().unwrap_or_default();
        return Some(Topic::Limit.note(format!("The check `{}` had nothing to examine: {why}.", check.name)));
    }
    check.unchecked().map(|words| Topic::Gap.note(format!("{}.", capitalized(words))))
}
