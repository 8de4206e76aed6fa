//! Campaigns: a summary becomes one page, one JUnit file and one Markdown text.
//!
//! [`campaign`] has the input, and decides every status. Start reading at `finding` and `entries`, then `page/campaign.rs`.

mod accepting;
mod annotations;
mod answer;
pub(crate) mod bisect;
pub(crate) mod entries;
pub(crate) mod exploration;
pub(crate) mod finding;
mod junit;
pub(crate) mod known_entry;
pub(crate) mod markdown;

pub use annotations::annotations;
pub(crate) use answer::Headline;
pub use answer::{Answer, TO_ACCEPT, answer, counts, headline};
pub use exploration::extent;

use std::collections::{BTreeMap, BTreeSet};

use campaign::{Cause, Gap, Gone, Pass, PlannedRun, Status, Summary};
use history::MissingFault;
use internal::lists::distinct;

use self::answer::undecided;
use self::finding::{Finding, Topic};
use crate::text::{clip, plural};
use crate::{ReportError, generated};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Files {
    /// `index.html`, which needs no other file. It links to the reports of runs that did not pass.
    pub html: String,
    /// `junit.xml`, with one test case per cell and per bug.
    pub junit: String,
    /// `summary.md`.
    pub markdown: String,
    /// The Markdown text of each new bug, after its id.
    pub bugs: Vec<(String, String)>,
}

/// Renders a campaign. `place` is the path of its directory as the CI system knows it, for links in `junit.xml`.
///
/// # Errors
/// When the template or the XML cannot be rendered.
pub fn render(summary: &Summary, place: &str) -> Result<Files, ReportError> {
    render_with(summary, summary, place)
}

/// Like [`render`]. The Markdown texts are those of `published`, in which values are [hidden](crate::published).
///
/// # Errors
/// Those of [`render`].
pub fn render_with(summary: &Summary, published: &Summary, place: &str) -> Result<Files, ReportError> {
    let entries = entries::entries(published);
    let issues = entries.iter().filter_map(|entry| markdown::issue(published, entry));
    let bugs = Vec::from_iter(issues.map(|(id, text)| (id.to_owned(), text)));

    Ok(Files {
        html: generated("index.html", crate::page::campaign(summary, &bugs))?,
        junit: generated("junit.xml", junit::render(summary, place))?,
        markdown: markdown::render(published),
        bugs,
    })
}

/// What an exploration has tested, unless the answer says that.
pub fn tested(summary: &Summary) -> Option<String> {
    (summary.plan.explores() && summary.comparison.is_none()).then(|| extent(&summary.tried))
}

/// Says which faults the campaign did not test, why, and what to change. It leaves out the one that the answer has `named`.
fn missing_faults(summary: &Summary, named: Option<&MissingFault>) -> Option<String> {
    /// Causes can name files, and so differ from run to run.
    const MAX_CAUSES: usize = 5;

    let is_named = |missing: &MissingFault| named.is_some_and(|named| named.fault == missing.fault);
    let others = Vec::from_iter(summary.missing_faults().filter(|missing| !is_named(missing)));

    let groups = MissingFault::grouped(others.iter().copied());
    let shown = groups[..groups.len().min(MAX_CAUSES)].join(" and without ");
    let rest = if groups.len() > MAX_CAUSES { "; summary.json names more" } else { "" };
    let is_required = others.iter().any(|missing| missing.required);
    let effect =
        if is_required { " The result is at best unknown, unless `accept-missing` names them." } else { "" };
    (!groups.is_empty()).then(|| format!("Tested without {shown}{rest}.{effect}"))
}

/// Everything that limits what the result says, as sentences, apart from the cause that the first line names.
pub fn limits(summary: &Summary) -> Vec<String> {
    let cause = undecided::cause(summary);
    let named_fault = match cause {
        Some(Cause::MissingFault(missing)) => Some(missing),
        _ => None,
    };

    let mut all = Vec::from_iter(missing_faults(summary, named_fault));
    all.extend(interruption(summary).filter(|_| !matches!(cause, Some(Cause::Interrupted))));
    all.extend(missing_shards(summary).filter(|_| !matches!(cause, Some(Cause::MissingShards))));
    all.extend(different_builds(summary));
    all.extend(exploration::changed_samples(summary));
    all.extend(exploration::strict_disk_failures(summary));
    all.extend(exploration::crashes_on_disks_for_steps(summary));

    let gaps = summary.gaps();
    let is_named = |gap: &&Gap| match &cause {
        Some(Cause::Coverage(named)) => named == *gap,
        Some(Cause::Time(_)) => true,
        Some(Cause::NotRun(_)) => gap.awaited.is_some(),
        _ => false,
    };
    all.extend(gaps.iter().filter(|gap| !is_named(gap)).map(Gap::sentence));
    all.extend(exploration::cut_off(&summary.runs).filter(|_| gaps.iter().all(|gap| gap.awaited.is_none())));

    let blocked = summary.blocked().into_iter().filter(|one| cause != Some(Cause::Blocked(*one)));
    all.extend(blocked.map(|one| internal::text::capitalized(&undecided::blocked(&one)) + "."));
    all.extend(larger_than_recorded(summary));
    all.extend(bugs_with_other_faults(summary));
    all
}

/// Says why a night fails for a known bug.
fn larger_than_recorded(summary: &Summary) -> Vec<String> {
    let mut all = BTreeMap::new();
    for (row, result) in summary.results().filter(|_| summary.comparison.is_none()) {
        for one in result.anomalies.iter().filter(|one| row.labels.regressions.contains(&one.symptom)) {
            let target = &row.planned.cell.target;
            let recorded = summary.plan.past.extent_of(&row.planned.cell, &one.symptom).unwrap_or_default();
            all.entry((target, &one.symptom)).or_insert_with(|| {
                format!(
                    "A known bug ({}) is far larger than its record: {} in run {}, and at most {recorded} before. Only an entry with \
                     `regression:` accepts that.",
                    finding::title(&one.symptom),
                    one.share(),
                    row.planned.run
                )
            });
        }
    }
    all.into_values().collect()
}

/// Says why bugs stay open although their seeds have passed.
fn bugs_with_other_faults(summary: &Summary) -> Option<String> {
    let entries = entries::entries(summary);
    let not_seen = entries.iter().filter(|entry| entry.topic == Topic::Gone(Gone::NotSeen));
    let open = not_seen.filter_map(|entry| entry.bug).filter(|bug| bug.other_seeds.is_some()).count();

    (open > 0).then(|| {
        format!(
            "Seeds give other faults in this version of shakedown than in the one that found {}. Such a bug stays open until \
             enough different seeds have passed; a campaign with `--budget` tries them.",
            plural(open, "open bug")
        )
    })
}

/// The doubts, one in a line, apart from one that the first line quotes in full.
pub fn doubts(summary: &Summary) -> Vec<String> {
    let Some(Cause::Doubt(_, named)) = undecided::cause(summary) else { return all_doubts(summary) };

    if named.failure.as_ref().is_none_or(|record| record.headline != record.explanation) {
        return all_doubts(summary);
    }

    let is_named = |finding: &Finding<'_>| finding.occurrences.iter().any(|one| one.incident == Some(named));
    doubt_lines(entries::entries(summary).iter().filter(|finding| !is_named(finding)))
}

pub fn all_doubts(summary: &Summary) -> Vec<String> {
    doubt_lines(entries::entries(summary).iter())
}

fn doubt_lines<'a>(findings: impl Iterator<Item = &'a Finding<'a>>) -> Vec<String> {
    const MAX_LINES: usize = 5;
    const MAX_CHARACTERS: usize = 400;

    let mut lines = Vec::new();
    for finding in findings.filter(|finding| finding.is_doubt()) {
        let sentence = clip(&finding.words.sentence, MAX_CHARACTERS).replace('\n', " ");
        lines.push(format!("{} seed {}: {sentence}", finding.cell, finding.rows[0].planned.seed));
    }

    let rest = lines.split_off(lines.len().min(MAX_LINES));
    lines.extend((!rest.is_empty()).then(|| format!("and {} more", rest.len())));
    lines
}

fn interruption(summary: &Summary) -> Option<String> {
    summary.interrupted.then(|| "The campaign was interrupted; the same command continues it.".to_owned())
}

/// Says which shards of an exploration count as not run.
fn missing_shards(summary: &Summary) -> Option<String> {
    let names = &summary.missing_shards;
    (!names.is_empty()).then(|| {
        format!(
            "The campaign lacks {}: {}. A shard counts as not run if it is not merged, was stopped, or made no run.",
            plural(names.len(), "shard"),
            names.join(", ")
        )
    })
}

/// Names the targets whose runs asked for the same build, and have tested different ones. Each shard may have built its own.
fn different_builds(summary: &Summary) -> Option<String> {
    let mut by_choice: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (row, result) in summary.results().filter(|(row, _)| row.planned.purpose.is_none()) {
        let choice = (row.planned.cell.target.as_str(), choice_of_build(&row.planned));
        by_choice.entry(choice).or_default().extend(&result.build_digest);
    }
    by_choice.retain(|_, builds| builds.len() > 1);

    let targets = distinct(by_choice.keys().map(|(target, _)| *target)).join(", ");
    (!targets.is_empty()).then(|| {
        format!("The runs have tested different builds of {targets}, so none of these has had all tests.")
    })
}

/// The system of a run, and those of its options that can select other files.
fn choice_of_build(run: &PlannedRun) -> Vec<&String> {
    const OPTIONS: [&str; 6] =
        ["--binary=", "--image=", "--upgrade-to=", "--baseline=", "--setting=", "--value="];

    let selects = |word: &&String| OPTIONS.iter().any(|option| word.starts_with(option));
    run.arguments.iter().take(1).chain(run.arguments.iter().filter(selects)).collect()
}

/// A campaign in which all that fails now had run and passed, at that time or later: `2026-12-20 with 9e0b771`.
pub(crate) fn last_pass(summary: &Summary) -> Option<String> {
    // The repeats on a baseline say more.
    if summary.comparison.is_some() {
        return None;
    }

    let entries = entries::entries(summary);
    let failures = entries.iter().filter(|entry| entry.topic == Topic::Runs(Status::Failed));

    // A failure that has never passed is the earliest.
    let earliest = failures.map(|entry| entry.bug.and_then(|bug| bug.last_pass.as_ref())).min()?;
    earliest.map(Pass::name)
}
