//! The first lines of a campaign: its bugs, or why it is not decided. With a baseline: whether the build can be released, and why.

mod bugs;
mod news;
mod quotes;
mod speed;
pub(super) mod undecided;
mod upgrade;

use campaign::{
    Approach, Aspect, Cause, Comparison, Dimension, Purpose, Row, Speed, Standing, Status, Summary,
};
use internal::lists::distinct;
use serde::Serialize;

pub(super) use self::bugs::standing;
pub(crate) use self::news::Headline;
use self::news::News;
pub use self::news::{counts, headline};
pub(super) use self::speed::change;
use self::speed::{lack_of_time, speed};
pub(super) use self::upgrade::upgrade;
use super::exploration::extent;
use crate::text::{joined, plural, prefixed};

/// How many bugs or names a line has.
const MAX_NAMES: usize = 5;
/// The label of a line that offers a known entry.
pub const TO_ACCEPT: &str = "to accept";

/// The entry `answer` of `summary.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Answer {
    /// The first line of the terminal, the page and the job summary.
    pub text: String,
    /// `passed`, `failed` or `not-decided`; with a baseline `release`, `do-not-release` or `not-decided`.
    pub decision: &'static str,
    /// Why it is not decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<&'static str>,
    pub new_bugs: usize,
    pub ongoing_bugs: usize,
    pub fixed_bugs: usize,
    pub known_bugs: usize,
    /// Those that fail the campaign. `None` without a baseline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub regressions: Option<usize>,
}

impl Answer {
    pub fn of(summary: &Summary) -> Self {
        let comparison = summary.comparison.as_ref();
        let news = News::of(summary);

        Self {
            text: answer(summary).into_iter().next().map_or_else(|| headline(summary), |(_, text)| text),
            decision: match (summary.outcome, comparison) {
                (Status::Infrastructure | Status::NotRun | Status::Unknown, _) => "not-decided",
                (Status::Failed, None) => "failed",
                (Status::Failed, Some(_)) => "do-not-release",
                (Status::Known | Status::LowCoverage | Status::Passed, None) => "passed",
                (Status::Known | Status::LowCoverage | Status::Passed, Some(_)) => "release",
            },
            cause: undecided::cause(summary).map(|cause| cause.name()),
            new_bugs: news.new.len(),
            ongoing_bugs: news.ongoing.len(),
            fixed_bugs: news.fixed.len(),
            known_bugs: news.known,
            regressions: comparison
                .map(|comparison| bugs::failing(summary, comparison, Standing::Regression)),
        }
    }
}

/// The answer, and then its reasons, each with a label. Empty without a baseline.
pub fn answer(summary: &Summary) -> Vec<(&'static str, String)> {
    let Some(comparison) = &summary.comparison else { return Vec::new() };

    let mut lines = vec![("answer", release(summary, comparison, bugs::causes(summary, comparison)))];
    lines.extend(bugs::lines(summary, comparison));

    let said = String::from_iter(lines.iter().map(|(_, text)| text.as_str()));
    for target in summary.plan.baselines.keys() {
        let name = if summary.plan.baselines.len() > 1 { format!("{target}: ") } else { String::new() };
        lines.push(("upgrade", name.clone() + &upgrade::after(summary, target, &said).1));
        lines.push(("speed", name + &speed(summary, comparison, target)));
    }

    lines.extend(forced_stops(summary, comparison).map(|text| ("stops", text)));

    let left = untested(summary, comparison);
    lines.extend((!left.is_empty()).then(|| ("no time for", left.join("; "))));
    lines
}

fn release(summary: &Summary, comparison: &Comparison, mut causes: Vec<String>) -> String {
    let has_failed_upgrade = summary.plan.baselines.keys().any(|target| upgrade::is_cause(summary, target));
    let limit = |speed: &Speed| Some(speed.status(*summary.plan.limits.get(&speed.measure)?));
    let limits = Vec::from_iter(comparison.speeds.iter().filter_map(limit));

    let further = [
        (has_failed_upgrade, "the upgrade failed"),
        (limits.contains(&Status::Failed), "it is slower than the limit allows"),
    ];
    causes.extend(further.into_iter().filter(|(applies, _)| *applies).map(|(_, cause)| cause.to_owned()));
    let causes = prefixed(": ", &causes.join(", "));

    let answer = match summary.outcome {
        Status::Failed => format!("do not release{causes}"),
        Status::Known | Status::LowCoverage | Status::Passed => {
            format!("nothing that was tested prevents a release{causes}")
        }
        Status::Infrastructure | Status::NotRun | Status::Unknown => {
            format!("not decided: {}", undecided::words(summary))
        }
    };

    // With equal builds, nothing else that the answer says is about the release.
    let is_equal = summary.plan.baselines.values().all(|baseline| baseline.differences.are_none());
    let is_said = matches!(undecided::cause(summary), Some(Cause::Builds(_)));
    let lead = if is_equal && !is_said { "the builds are equal; " } else { "" };
    format!("{lead}{answer} ({})", explored(summary))
}

/// An upgrade stops nodes of both builds, so it counts for neither.
fn forced_stops(summary: &Summary, comparison: &Comparison) -> Option<String> {
    let rows = summary
        .runs
        .iter()
        .chain(&comparison.runs)
        .filter(|row| row.planned.purpose != Some(Purpose::Upgrade));
    let of_new_build = rows.filter(|row| !row.planned.on_baseline);

    let stops: u64 = of_new_build.filter_map(|row| row.result.as_ref()?.figures.forced_stops).sum();
    (stops > 0).then(|| {
        format!("the new build ignored its stop signal {}, and was killed", plural(stops as usize, "time"))
    })
}

/// `explored in 12 runs: 5 of 8 kinds of runs, 3 of 9 faults`. Upgrades and repeats explore nothing new.
fn explored(summary: &Summary) -> String {
    let explores = |row: &&Row| is_new(summary, row) && row.result.is_some() && !row.is_cut_off();
    let ended = summary.runs.iter().filter(explores);
    let runs = plural(ended.count(), "run");
    if !summary.plan.explores() {
        return format!("{runs}, without --explore");
    }

    let mut tried = summary.tried.clone();
    tried.retain(|one| {
        matches!(one.aspect.dimension, Dimension::Approach | Dimension::Fault | Dimension::Situation)
    });
    format!("explored in {runs}{}", prefixed(": ", &extent(&tried)))
}

/// Whether a run is neither an upgrade, nor for speed, nor a repeat.
fn is_new(summary: &Summary, row: &Row) -> bool {
    row.planned.purpose.is_none() && summary.plan.retested_by(row.planned.run).is_none()
}

/// What a longer budget would have added.
fn untested(summary: &Summary, comparison: &Comparison) -> Vec<String> {
    let mut all = Vec::from_iter(bugs::unfinished(summary, comparison));
    all.extend(lack_of_time(summary, comparison));
    if let runs @ 1.. = summary.count(Status::NotRun) {
        all.push(plural(runs, "planned run"));
    }

    let left = Vec::from_iter(
        summary.tried.iter().filter(|one| one.attempted + one.tested == 0 && one.aspect.obstacle.is_none()),
    );
    let dimensions = distinct(left.iter().map(|one| one.aspect.dimension));
    for &dimension in &dimensions {
        let aspects = left.iter().map(|one| &one.aspect).filter(|aspect| aspect.dimension == dimension);
        if dimension != Dimension::Approach {
            all.push(format!("{} of the {dimension}", distinct(aspects.map(|aspect| &aspect.name)).len()));
            continue;
        }

        let mut names = distinct(aspects.map(|aspect| untested_approach(summary, aspect)));
        if dimensions.contains(&Dimension::Workload) {
            // The line has their number.
            names.retain(|name| *name != Approach::Workloads.to_string());
        }
        all.extend((!names.is_empty()).then(|| listed(&names, ", ")));
    }
    all
}

/// A crash test that the campaign file lists is a default run, although it tries crash states.
fn untested_approach(summary: &Summary, aspect: &Aspect) -> String {
    let mut cells = summary.results().map(|(row, _)| &row.planned.cell);
    let has_crash_test = cells.any(|cell| cell.is_sweep && cell.target == aspect.target);

    let is_begun = has_crash_test && aspect.name == Approach::Crashes.to_string();
    if is_begun { format!("more {}", aspect.name) } else { aspect.name.clone() }
}

fn listed(names: &[String], separator: &str) -> String {
    let (shown, rest) = names.split_at(names.len().min(MAX_NAMES));
    let more = if rest.is_empty() { String::new() } else { format!("and {} more", rest.len()) };
    joined(&[&shown.join(separator), &more], separator)
}
