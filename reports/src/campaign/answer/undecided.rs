//! Why a campaign has no answer, and what would give one.
//!
//! Of several causes, the answer names one that more time cannot remove. So a budget that it names is all that is missing.

use std::sync::LazyLock;

use campaign::{
    Comparison, Dimension, Gap, IncidentSummary, MOST_PAIRS, Purpose, Row, Speed, Standing, Status, Summary,
    SymptomAge,
};
use history::MissingFault;

use super::quotes::beginning;
use crate::campaign::finding::title;
use crate::text::plural;

const REASON_CHARACTERS: usize = 200;

pub(in crate::campaign) enum Cause<'a> {
    /// The test itself failed in this run.
    Broken(&'a Row),
    Doubt(&'a Row, &'a IncidentSummary),
    /// A run is `unknown` although it saw no failure.
    Uncovered(&'a Row),
    MissingFault(&'a MissingFault),
    /// No run can decide an upgrade between these builds. The text is clauses.
    Builds(String),
    /// The upgrades of this target had their time.
    Upgrade(&'a str),
    /// The exploration had its time.
    Coverage(Gap),
    /// The pairs have measured nothing, or all have run.
    Limit(&'a Speed),
    Interrupted,
    MissingShards,
    /// So many planned runs have no result.
    NotRun(usize),
    /// What the time ended before.
    Time(String),
}

/// What a campaign without a baseline has compared.
static NO_COMPARISON: LazyLock<Comparison> = LazyLock::new(Comparison::default);

/// The one cause that the answer names. `None` if the campaign is decided.
pub(in crate::campaign) fn cause(summary: &Summary) -> Option<Cause<'_>> {
    if summary.outcome.is_decided() || summary.outcome == Status::LowCoverage {
        return None;
    }
    let comparison = summary.comparison.as_ref().unwrap_or(&NO_COMPARISON);

    // A missing shard may have the runs that the coverage, an upgrade or a limit lacks.
    of_builds(summary)
        .or_else(|| summary.missing_faults().find(|missing| missing.required).map(Cause::MissingFault))
        .filter(|cause| matches!(cause, Cause::Builds(_)) || summary.outcome != Status::Infrastructure)
        .or_else(|| of_runs(summary, comparison))
        .or_else(|| (!summary.missing_shards.is_empty()).then_some(Cause::MissingShards))
        .or_else(|| lasting(summary, comparison))
        .or_else(|| of_time(summary, comparison))
}

impl Cause<'_> {
    /// Its name in `summary.json`.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Broken(_) => "infrastructure",
            Self::Doubt(..) => "doubt",
            Self::Uncovered(_) | Self::Coverage(_) => "coverage",
            Self::MissingFault(_) => "missing-fault",
            Self::Builds(_) => "builds",
            Self::Upgrade(_) => "upgrade",
            Self::Limit(_) => "limit",
            Self::Interrupted => "interrupted",
            Self::MissingShards => "missing-shards",
            Self::NotRun(_) | Self::Time(_) => "time",
        }
    }
}

/// `the time ended before a default run was decided; allow --budget 8m`.
pub(super) fn words(summary: &Summary) -> String {
    let Some(cause) = cause(summary) else { return "the next lines say what is missing".to_owned() };

    let run = |row: &Row| format!("run {} ({})", row.planned.run, row.planned.cell.title());
    let in_vain = |cause: String, fix: &str| match summary.comparison {
        Some(_) => format!("{cause}; a longer budget would not help: {fix}"),
        None => format!("{cause}; {fix}"),
    };
    let more_time = match summary.comparison.as_ref().and_then(|comparison| comparison.needed_budget_min) {
        Some(minutes) => format!("allow --budget {minutes}m"),
        None => "allow a longer --budget".to_owned(),
    };

    match cause {
        Cause::Broken(row) => {
            in_vain(format!("{} could not be tested: {}", run(row), reason(row)), "repair that")
        }
        Cause::Doubt(row, doubt) => in_vain(
            format!("{} left a doubt: {}", run(row), doubt_of(row, doubt)),
            "read its report, and remove the cause",
        ),
        Cause::Uncovered(row) => in_vain(
            format!("{} decided nothing: {}", run(row), reason(row)),
            "its report says what to change",
        ),
        Cause::MissingFault(missing) => in_vain(
            format!("`{}` was not tested, because {}", missing.fault, missing.cause),
            &format!("{}. To go without it, add `--accept-missing {}`", missing.fix, missing.fault),
        ),
        Cause::Builds(obstacle) => format!("{obstacle}; a longer budget would not help"),
        Cause::Upgrade(target) => in_vain(
            format!("the upgrade of {target} decided nothing"),
            "remove the cause in its line, or add `--accept-missing upgrade`",
        ),
        Cause::Coverage(gap) => format!("{}; the reports of its runs say what to change", gap.clause()),
        Cause::Limit(speed) if speed.all.interval.is_none() => in_vain(
            format!("the runs for speed have not measured the {} of {}", speed.measure, speed.target),
            "read their reports, or remove the --limit",
        ),
        Cause::Limit(speed) => in_vain(
            format!(
                "the {} of {} is too close to its limit for {MOST_PAIRS} pairs",
                speed.measure, speed.target
            ),
            "use a quieter machine, or another --limit",
        ),
        Cause::Interrupted => "the campaign was interrupted; the same command continues it".to_owned(),
        Cause::MissingShards => {
            format!("these shards have not ended: {}; run and merge them", summary.missing_shards.join(", "))
        }
        Cause::NotRun(runs) => {
            format!("{} did not run; {more_time}, or merge the missing shards", plural(runs, "planned run"))
        }
        Cause::Time(what) => format!("the time ended before {what}; {more_time}"),
    }
}

fn of_builds(summary: &Summary) -> Option<Cause<'_>> {
    let mut upgraded = summary.plan.baselines.values().filter(|baseline| !baseline.skips_upgrade);
    upgraded.find_map(|baseline| baseline.differences.obstacle()).map(Cause::Builds)
}

/// A run that no other run makes up for.
fn of_runs<'a>(summary: &'a Summary, comparison: &Comparison) -> Option<Cause<'a>> {
    if let Some(row) = summary.with(Status::Infrastructure).next() {
        // Repeats can show that only the new build fails in this way.
        let is_open = |age: &SymptomAge| {
            age.cell == row.planned.cell.name
                && age.tolerance.is_none()
                && age.repeats.standing == Standing::Undecided
                && age.is_unfinished()
        };
        if !summary.interrupted && comparison.symptoms.iter().any(is_open) {
            let failure = format!("the failure of run {} was compared with the baseline", row.planned.run);
            return Some(Cause::Time(format!("{failure} ({})", reason(row))));
        }
        return Some(Cause::Broken(row));
    }

    let doubt = summary.with(Status::Unknown).find_map(|row| {
        let result = row.result.as_ref()?;
        let mut doubts = result.new_doubts(&summary.plan, &row.planned.cell).into_iter();
        let doubt = doubts.find(|doubt| result.missing_fault_of(doubt).is_none())?;
        Some(Cause::Doubt(row, doubt))
    });
    doubt.or_else(|| summary.with(Status::Unknown).find(|row| summary.counts(row)).map(Cause::Uncovered))
}

/// A lack that has had its time.
fn lasting<'a>(summary: &'a Summary, comparison: &'a Comparison) -> Option<Cause<'a>> {
    let has_upgraded = |target: &&str| {
        let rows = Vec::from_iter(summary.plan.upgrades(target, &summary.runs));
        !rows.is_empty() && rows.into_iter().all(has_had_its_time)
    };
    if let Some(target) = undecided_upgrades(summary).find(has_upgraded) {
        return Some(Cause::Upgrade(target));
    }

    let has_had_its_pairs = |speed: &&Speed| {
        let rows = summary.runs.iter().chain(&comparison.runs);
        let is_own = |row: &&Row| {
            row.planned.purpose == Some(Purpose::Speed) && row.planned.cell.target == speed.target
        };
        let pairs = rows.filter(is_own).filter(|row| has_had_its_time(row)).count() / 2;
        pairs >= MOST_PAIRS || pairs > 0 && speed.all.pairs == 0
    };
    if let Some(speed) = undecided_limits(summary, comparison).find(has_had_its_pairs) {
        return Some(Cause::Limit(speed));
    }

    let gap = summary.gaps().into_iter().next()?;
    (!summary.interrupted && unexplored(summary).is_none()).then_some(Cause::Coverage(gap))
}

fn of_time<'a>(summary: &Summary, comparison: &Comparison) -> Option<Cause<'a>> {
    if summary.interrupted {
        return Some(Cause::Interrupted);
    }

    if let runs @ 1.. = summary.count(Status::NotRun) {
        return Some(Cause::NotRun(runs));
    }

    let upgrade = undecided_upgrades(summary).next().map(|_| "the upgrade was decided".to_owned());
    let limit = undecided_limits(summary, comparison).next();
    let limit = limit.map(|speed| format!("the limit of the {} was decided", speed.measure));

    upgrade.or_else(|| unexplored(summary)).or(limit).map(Cause::Time)
}

/// What an exploration needs, and has not come to.
fn unexplored(summary: &Summary) -> Option<String> {
    let has_explored = |target: &str| {
        let mut own = summary.runs.iter().filter(|row| row.planned.cell.target == target);
        own.any(|row| {
            row.planned.purpose.is_none()
                && summary.plan.retested_by(row.planned.run).is_none()
                && has_had_its_time(row)
        })
    };
    if summary.tried.iter().any(|one| !has_explored(&one.aspect.target)) {
        return Some("a default run was decided".to_owned());
    }

    let mut required = summary.tried.iter().filter(|one| one.aspect.is_required);
    let fault =
        required.find(|one| one.aspect.dimension == Dimension::Fault && one.attempted + one.tested == 0)?;
    Some(format!("a run with `{}`", fault.aspect.name))
}

fn undecided_upgrades(summary: &Summary) -> impl Iterator<Item = &str> {
    let targets = summary.plan.baselines.keys().map(String::as_str);
    targets.filter(|target| super::upgrade(summary, target).0 == Status::Unknown)
}

fn undecided_limits<'a>(summary: &Summary, comparison: &'a Comparison) -> impl Iterator<Item = &'a Speed> {
    let status = |speed: &Speed| Some(speed.status(*summary.plan.limits.get(&speed.measure)?));
    comparison.speeds.iter().filter(move |speed| status(speed) == Some(Status::Unknown))
}

fn has_had_its_time(row: &Row) -> bool {
    row.result.is_some() && !row.is_cut_off()
}

/// Why a run has not passed.
fn reason(row: &Row) -> String {
    let Some(result) = &row.result else { return String::new() };
    match (result.unexplained_lack(), &result.headline) {
        (Some(lack), _) => clause(lack),
        (None, Some(headline)) => clause(headline),
        (None, None) => clause(crate::text::first_sentences(&result.reason, 1).0),
    }
}

fn doubt_of(row: &Row, doubt: &IncidentSummary) -> String {
    match &doubt.failure {
        Some(record) => clause(&record.headline),
        None if doubt.symptom.kind.is_empty() => reason(row),
        None => title(&doubt.symptom),
    }
}

fn clause(sentence: &str) -> String {
    beginning(sentence, REASON_CHARACTERS)
}
