//! What a campaign found. Every report of a campaign is a list of these findings in its own format.

use std::collections::BTreeSet;

use campaign::{Bug, Gone, Known, ProofFact, Proofs, Row, RunSymptom, Status, Summary, Symptom, SymptomAge};
use internal::lists::{Order, distinct};
use internal::shell::quoted;
use judge::origin::Needs;
use judge::run_health::NOT_STARTED;
use judge::text::share;

use super::answer::standing;
use crate::instruction::Instruction;
use crate::text::{abridged, clip, commit, joined, plural, prefixed};

/// The longest name of a symptom, in characters.
const TITLE_CHARACTERS: usize = 160;
/// How many further symptoms an entry names, of its own and of other bugs.
const MAX_BESIDE: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    /// Runs that failed in the same way, and what that means for the campaign.
    Runs(Status),
    /// A bug of earlier campaigns that no run of this one had.
    Gone(Gone),
    /// A run with several results that differ.
    Ambiguous,
}

/// An entry of a report.
pub(crate) struct Finding<'a> {
    pub(crate) topic: Topic,
    /// The name of the cell of its smallest run.
    pub(crate) cell: &'a str,
    /// The smallest first. A bug that is gone has the run with the seed that had failed, if there is one.
    pub(crate) rows: Vec<&'a Row>,
    /// Those of the worst symptom first, and of each symptom the smallest first.
    pub(crate) occurrences: Vec<RunSymptom<'a>>,
    pub(crate) bug: Option<&'a Bug>,
    pub(crate) words: Words,
}

/// The description of a finding. What does not apply is empty.
#[derive(Default)]
pub(crate) struct Words {
    /// The kind of the failure that the sentence describes, or the status.
    pub(crate) kind: String,
    /// Its symptom in words.
    pub(crate) title: String,
    /// Its cell in words.
    pub(crate) place: String,
    /// `new`, or `since 2026-12-22, seen on 2 days`.
    pub(crate) since: String,
    /// `2 of 5 runs`, or `last on 2026-12-21` if it is gone; and its further symptoms.
    pub(crate) seen: String,
    /// What its repeats on the baseline show. Without one, when its cell passed before, and with which build.
    pub(crate) last_pass: String,
    /// What happened, in one sentence.
    pub(crate) sentence: String,
    /// The headline of its smallest run, and what all its proofs share, as sentences.
    pub(crate) proofs: String,
    /// What earlier campaigns know of its build.
    pub(crate) of_build: Option<String>,
}

impl<'a> Finding<'a> {
    /// `occurrences` has at least one, the smallest first. They are from so many `planned` runs.
    pub(super) fn of_runs(
        summary: &'a Summary,
        mut occurrences: Vec<RunSymptom<'a>>,
        planned: usize,
    ) -> Self {
        let mut listed = BTreeSet::new();
        let rows = Vec::from_iter(
            occurrences.iter().map(|one| one.row).filter(|row| listed.insert(row.planned.run)),
        );
        let cell = &rows[0].planned.cell;

        occurrences.order_by_key(|one| one.symptom.rank());
        let worst = &occurrences[0];
        let bug = summary.plan.past.bug_of(worst);

        let mut seen = share(rows.len(), planned);
        if let cells @ 2.. = distinct(rows.iter().map(|row| &row.planned.cell.name)).len() {
            seen += &format!(" in {cells} combinations");
        }
        let own = titles(occurrences.iter().map(|one| &one.symptom));
        seen += &prefixed(", also as ", &listed_titles(&own[1..]));
        seen += &prefixed(", beside ", &others(summary, &rows, &own));

        // In the first campaign nothing is new.
        let dated = bug.filter(|_| summary.earlier_nights().next().is_some());
        let remark = dated.map(|bug| bug.remark.clone()).filter(|remark| !remark.is_empty());
        let age = age(summary, &occurrences);
        let words = Words {
            kind: worst.symptom.kind.clone(),
            title: if worst.symptom.kind == worst.status.name() { String::new() } else { own[0].clone() },
            place: cell.title(),
            since: match dated {
                None => String::new(),
                Some(Bug { is_new: true, .. }) => "new".to_owned(),
                Some(Bug { since, nights: 0 | 1, .. }) => format!("since {since}"),
                Some(Bug { since, nights, .. }) => format!("since {since}, seen on {nights} days"),
            },
            seen,
            last_pass: match age {
                Some(age) if age.symptom == worst.symptom => standing(&age.repeats),
                Some(age) => format!("{} is {}", title(&age.symptom), standing(&age.repeats)),
                None => dated.map(last_pass).unwrap_or_default(),
            },
            sentence: worst.sentence(),
            proofs: proofs(&occurrences),
            of_build: started_before(summary, worst.row).or(remark),
        };
        Self { topic: Topic::Runs(worst.status), cell: &cell.name, rows, occurrences, bug, words }
    }

    /// `parts` are of one bug, and have the same state. `None` if this campaign had them, or has nothing to say about them.
    pub(super) fn of_absent(summary: &'a Summary, parts: &[&'a Bug]) -> Option<Self> {
        // A fixed symptom is reported once, and a known one has a list of its own.
        let mut reported = Vec::new();
        for part in parts.iter().filter(|part| part.fixed.is_none_or(|fixed| fixed == summary.plan.date)) {
            let is_known =
                |symptom: &Symptom| part.run.iter().any(|run| summary.plan.tolerates(&run.cell, symptom));
            reported.extend(
                part.symptoms.iter().filter(|symptom| !is_known(symptom)).map(|symptom| (*part, symptom)),
            );
        }

        let (bug, _) = *reported.first()?;
        let state = bug.state?;
        let cell = bug.run.as_ref().map(|run| &run.cell);
        let own = titles(reported.iter().map(|(_, symptom)| *symptom));
        let (title, further) = own.split_first()?;

        let build = prefixed(" with ", commit(&bug.build.commit));
        let words = Words {
            kind: bug.kind.clone(),
            title: title.clone(),
            place: cell.map_or_else(|| bug.cell.clone(), |cell| cell.title()),
            seen: format!("last on {}{build}{}", bug.last, prefixed(", also as ", &listed_titles(further))),
            sentence: bug.remark.clone(),
            ..Words::default()
        };
        let rows = Vec::from_iter(summary.runs.iter().find(|row| bug.is_repeated_by(&row.planned)));
        Some(Self {
            topic: Topic::Gone(state),
            cell: &bug.cell,
            rows,
            occurrences: Vec::new(),
            bug: Some(bug),
            words,
        })
    }

    pub(super) fn of_ambiguous(row: &'a Row) -> Self {
        let cell = &row.planned.cell;
        let sentence = "Several results of this run differ; the worst one counts".to_owned();
        let words = Words { sentence, place: cell.title(), ..Words::default() };
        Self {
            topic: Topic::Ambiguous,
            cell: &cell.name,
            rows: vec![row],
            occurrences: Vec::new(),
            bug: None,
            words,
        }
    }

    /// A known doubt is listed with the known failures.
    pub(crate) fn is_doubt(&self) -> bool {
        self.occurrences.first().is_some_and(|one| one.is_doubt() && one.status != Status::Known)
    }

    /// Whether an earlier campaign had it.
    pub(crate) fn is_ongoing(&self) -> bool {
        self.bug.is_some_and(|bug| !bug.is_new)
    }

    /// The smallest occurrence of each symptom, the worst first.
    pub(crate) fn examples(&self) -> Vec<&RunSymptom<'a>> {
        let mut listed = BTreeSet::new();
        self.occurrences.iter().filter(|one| listed.insert(one.symptom.words())).collect()
    }

    /// Where a known failure is described.
    pub(crate) fn issue<'s>(&self, summary: &'s Summary) -> Option<&'s Known> {
        let first = self.occurrences.first().filter(|one| one.status == Status::Known)?;
        summary.plan.entry_for(first.cell(), &first.symptom)
    }

    /// `bug 5f3a09c1, first seen on 2026-12-20 with 4f1c22a, retested 3 times`.
    pub(crate) fn history(&self) -> String {
        let Some(bug) = self.bug else { return String::new() };
        let mut text = format!("bug {}", bug.id);
        if !bug.is_new {
            let build = prefixed(" with ", commit(&bug.first_commit));
            text += &format!(
                ", first seen on {}{build}, retested {}",
                bug.since,
                plural(bug.retests as usize, "time")
            );
        }
        text
    }

    /// The sentence in at most so many characters, and what is known of the build.
    pub(crate) fn message(&self, limit: usize) -> String {
        let sentence = clip(&self.words.sentence, limit);
        let Some(of_build) = &self.words.of_build else { return sentence };
        let stop = if sentence.ends_with(['.', '…']) { "" } else { "." };
        format!("{sentence}{stop} {of_build}")
    }
}

pub(crate) fn title(symptom: &Symptom) -> String {
    // The long names of tests differ at the end.
    abridged(&symptom.words(), TITLE_CHARACTERS)
}

/// Each once, in their order.
fn titles<'a>(symptoms: impl Iterator<Item = &'a Symptom>) -> Vec<String> {
    let mut listed = BTreeSet::new();
    symptoms.map(title).filter(|title| listed.insert(title.clone())).collect()
}

/// The symptoms of these runs that are not among the `own` titles.
fn others(summary: &Summary, rows: &[&Row], own: &[String]) -> String {
    let mut all = Vec::from_iter(rows.iter().flat_map(|row| RunSymptom::of_run(&summary.plan, row)));
    all.order_by_key(|one| one.symptom.rank());

    let mut others = titles(all.iter().map(|one| &one.symptom));
    let own = BTreeSet::from_iter(own);
    others.retain(|other| !own.contains(other));
    listed_titles(&others)
}

fn listed_titles(titles: &[String]) -> String {
    let (shown, rest) = titles.split_at(titles.len().min(MAX_BESIDE));
    let more = if rest.is_empty() { String::new() } else { format!(", and {} more", rest.len()) };
    shown.join(", ") + &more
}

/// The comparison with the baseline that says the most about these occurrences.
pub(super) fn age<'s>(summary: &'s Summary, occurrences: &[RunSymptom<'_>]) -> Option<&'s SymptomAge> {
    let own = BTreeSet::from_iter(occurrences.iter().map(|one| (&one.cell().name, &one.symptom)));
    let all = summary.comparison.iter().flat_map(|comparison| &comparison.symptoms);

    let is_proven = !occurrences.iter().any(RunSymptom::is_doubt);
    all.filter(|age| is_proven && own.contains(&(&age.cell, &age.symptom))).min_by_key(|age| age.rank())
}

fn last_pass(bug: &Bug) -> String {
    let passed = match &bug.last_pass {
        Some(pass) => format!("passed on {}", pass.name()),
        None if bug.is_new => "its combination has not passed before".to_owned(),
        None => String::new(),
    };
    let fixed = bug.fixed_before.map(|date| format!("counted as fixed since {date}"));
    joined(&[&fixed.unwrap_or_default(), &passed], ", ")
}

/// Only those of the worst symptom are compared, which comes first.
fn proofs(occurrences: &[RunSymptom<'_>]) -> String {
    let alike = occurrences.iter().filter(|one| one.symptom == occurrences[0].symptom);
    let all = alike.filter_map(|one| one.incident?.proofs.clone()).reduce(Proofs::and);
    let Some(Proofs { headline, count, shared }) = all else { return String::new() };
    let headline = occurrences[0].record().map_or(&headline, |record| &record.headline);

    // Nearly every proof has a write and a read, so only other functions point at a part of the system.
    let is_usual = |fact: &&ProofFact| match fact {
        ProofFact::Contradicts(function) => function == "write",
        ProofFact::SeenBy(function) => function == "read",
        ProofFact::During(_) => false,
    };

    let mut facts = Vec::new();
    let mut faults = Vec::new();
    for fact in shared.iter().filter(|fact| !is_usual(fact)) {
        match fact {
            ProofFact::Contradicts(function) => facts.push(format!("contradict an operation `{function}`")),
            ProofFact::SeenBy(function) => facts.push(format!("end with `{function}`")),
            ProofFact::During(fault) => faults.push(format!("`{fault}`")),
        }
    }
    facts.extend((!faults.is_empty()).then(|| format!("overlap {}", faults.join(", "))));

    let shared = facts.join(", and ");
    let shared = if count > 1 && !shared.is_empty() {
        let all = if count == 2 { "Both".to_owned() } else { format!("All {count}") };
        format!(" {all} proofs {shared}.")
    } else {
        String::new()
    };
    format!("Verdict: {headline}.{shared}")
}

/// Whether the build of a run whose nodes did not start had started before.
fn started_before(summary: &Summary, row: &Row) -> Option<String> {
    let result = row.result.as_ref().filter(|result| result.kind.as_deref() == Some(NOT_STARTED))?;
    let started = summary.plan.past.started.get(&row.planned.cell.target)?;
    let build = result.build(&row.planned, summary.plan.commit());
    Some(started.compared_with(&build, Some(summary.plan.date)))
}

/// The page in whose folder the directories of runs are.
pub(crate) const PAGE: &str = "the campaign's `index.html`";

/// The command of a run with all its options. One with `rerun` would name a directory of the machine that has run it.
pub(crate) fn repro(row: &Row) -> String {
    match &row.result {
        Some(result) if !result.repro.is_empty() && !result.repro.starts_with("shakedown rerun ") => {
            result.repro.clone()
        }
        _ => {
            let words = row.planned.arguments.iter().map(|word| quoted(word));
            format!("shakedown run {}", Vec::from_iter(words).join(" "))
        }
    }
}

pub(crate) fn repeat(row: &Row) -> Instruction {
    let directory = row.result.as_ref().and_then(|result| result.directory.as_deref());
    Instruction::repeat(&repro(row), needs(row), directory.unwrap_or_default(), PAGE)
}

/// What the directory of a run lacks for a repeat; `None` without a directory.
pub(super) fn needs(row: &Row) -> Option<&Needs> {
    row.result.as_ref().filter(|result| result.directory.is_some())?.needs.as_ref()
}
