//! A verdict whose reason is still data.
//!
//! Whatever has something to say adds a part. [`Decision::render`] comes last, and is
//! the only place that puts [`Verdict::reason`] together.

use std::cell::LazyCell;

use checker::text::{capitalized, count, grouped, joined};
use checker::{CheckOutcome, CheckResult, RunOutcome, Sightings, Verdict};
use history::{Note, Topic};
use serde::{Deserialize, Serialize};

use crate::Ledger;
use crate::caveats::Caveats;
use crate::coverage::quoted_requirement;
use crate::incident::Incident;
use crate::ledger::{Entry, Lack, State, Subject};
use crate::reason::{Reason, ReasonParts, followed_by};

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
    pub incidents: Vec<Incident>,
    pub sightings: Sightings,
    pub ledger: Ledger,
    /// The worst open entry that no violation blocks.
    pub(super) remainder: Option<Cause>,
}

/// What a run lacks besides its failures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remainder {
    /// `unknown` or `infrastructure`.
    pub outcome: RunOutcome,
    pub reason: String,
    /// Whether a requirement is not met.
    pub lacks_coverage: bool,
}

/// What has determined the outcome.
#[derive(Debug, Clone)]
pub(super) enum Cause {
    /// The first anomaly.
    Anomaly,
    /// A requirement that more of the same test would meet.
    LowCoverage { missing: String, advice: String },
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

impl Cause {
    /// That of an entry which is not shown. `doubts` stand for it, and `advice` says what to change when coverage is too low.
    pub(super) fn of(
        entry: &Entry,
        doubts: &[Incident],
        advice: &LazyCell<Option<String>, impl FnOnce() -> Option<String>>,
        caveats: Caveats<'_>,
    ) -> Self {
        let text = entry.explanation.clone();
        let advice = || advice.as_deref().unwrap_or_default();

        let lack = match &entry.state {
            State::Violated { .. } => return Self::Anomaly,
            State::Shown | State::Doubted => return Self::Doubt { sentences: text, requirement: None },
            State::Open { because } => because,
        };
        match (lack, &entry.subject, doubts.first()) {
            (Lack::Unanswered, _, Some(doubt)) => {
                Self::Doubt { sentences: doubt.explanation.clone(), requirement: quoted_requirement(doubt) }
            }
            (Lack::MissingFault, ..) => {
                let tested = caveats.tested_without().unwrap_or_default();
                let faults = caveats.required_faults().join(",");
                Self::MissingFaults(format!("{tested} To accept that, add `--accept-missing {faults}`."))
            }
            (Lack::Idle, Subject::Check { name }, _) => {
                Self::OpenCheck { name: name.clone(), sentences: followed_by(&text, advice()) }
            }
            (_, Subject::Check { name }, _) => Self::OpenCheck { name: name.clone(), sentences: text },
            (Lack::TooFew { .. } | Lack::Unseen | Lack::Blocked { .. }, ..) if entry.is_requirement() => {
                Self::LowCoverage { missing: text, advice: advice().to_owned() }
            }
            _ => Self::Stated(text),
        }
    }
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

        self.ledger.entries = vec![Entry::open(Subject::End, Lack::Undecided, sentences.clone())];
        self.cause = Cause::Stated(sentences);
        self.conditions.clear();
        self.remarks.clear();
    }

    /// What the outcome would be if all its failures were known. `None` if it would be `valid`, or if it has no failure.
    pub fn remainder(&self) -> Option<Remainder> {
        let is_failure = |entry: &Entry| matches!(entry.state, State::Violated { .. } | State::Doubted);
        let cause = self.remainder.as_ref().filter(|_| self.ledger.entries.iter().any(is_failure))?;
        Some(Remainder {
            outcome: self.ledger.unexplained().next()?.outcome(),
            reason: self.text_of(cause),
            lacks_coverage: self.ledger.unexplained().any(Entry::is_requirement),
        })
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
            Cause::LowCoverage { missing, advice } => ReasonParts {
                cause: missing.clone(),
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
        self.text_of(&self.cause)
    }

    fn text_of(&self, cause: &Cause) -> String {
        let verdict = &self.verdict;
        match cause {
            Cause::Anomaly => verdict.anomalies[0].explanation.clone(),
            Cause::LowCoverage { missing, advice } => Reason::LowCoverage { missing, advice }.to_string(),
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
