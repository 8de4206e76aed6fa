//! `index.html` of a campaign: what failed first, then the table of all cells, then everything else that deserves a look.

mod lists;

use std::collections::BTreeMap;

use askama::Template;

use self::lists::{Issue, List, MAX_GROUPS, Name, lists};
use super::context::Fact;
use super::{Page, about};
use crate::campaign::group;
use crate::campaign::matrix::{Field, Matrix};
use crate::campaign::{Known, Row, Status, Summary, headline, last_pass, trend};
use crate::text::{clip, grouped, plural, printable, span, versioned, wall};

/// The style sheet, in addition to that of all pages.
const STYLE: &str = include_str!("../../templates/campaign.css");
/// The ids of the lists before the table of all results: what is new to a reader.
const FIRST: [&str; 3] = ["failures", "not-started", "fixed"];
/// How many entries of a list are shown at once.
const MAX_OPEN: usize = 20;
/// How many runs the lists of extremes have.
const MAX_EXTREMES: usize = 5;
/// A known failure that has been absent for so many campaigns may be fixed.
const ABSENT: u32 = 14;

#[derive(Template)]
#[template(path = "campaign.html")]
struct CampaignPage<'a> {
    page: Page<'a>,
    first: Vec<List>,
    /// What else deserves a look.
    lists: Vec<List>,
    matrices: Vec<Matrix>,
    /// The entries that the fields of the tables link to, by cell.
    anchors: BTreeMap<String, String>,
    names: Vec<Name>,
    known: Vec<KnownView>,
    detection: Vec<DetectionRow>,
    extremes: Vec<(&'static str, &'static str, Vec<Extreme>)>,
    trend: Option<String>,
    nights: Vec<String>,
    environment: Vec<Fact>,
    left_out: &'a [String],
}

impl CampaignPage<'_> {
    /// The explanation of a name.
    fn name(&self, kind: &str) -> Option<&Name> {
        self.names.iter().find(|name| name.name == kind)
    }
}

struct KnownView {
    issue: Issue,
    cell: String,
    kind: String,
    state: String,
}

/// How soon a kind of anomaly was detected.
struct DetectionRow {
    kind: String,
    runs: String,
    /// The shortest time, the median and the longest one.
    times: [String; 3],
}

struct Extreme {
    cell: String,
    seed: u64,
    value: String,
}

/// The text of `index.html`.
pub(crate) fn render(summary: &Summary) -> Result<String, askama::Error> {
    let mut lists = lists(summary);
    let entries = lists.iter().flat_map(|list| &list.entries).rev();
    let anchors = entries.map(|entry| (entry.cell.clone(), entry.anchor.clone())).collect();
    let again = || "shakedown campaign run plan.jsonl --out again".to_owned();
    let repro = summary.with(Status::Failed).next().map_or_else(again, group::repro);
    let page = CampaignPage {
        page: head(summary, &repro, &lists),
        names: Name::all(&lists),
        first: lists.extract_if(.., |list| FIRST.contains(&list.id)).collect(),
        lists,
        matrices: Matrix::all(summary),
        anchors,
        known: summary.plan.known.iter().filter_map(|known| known_view(summary, known)).collect(),
        detection: detection(summary),
        extremes: extremes(summary),
        trend: (summary.plan.nights.len() > 1).then(|| trend::draw(&summary.plan.nights)),
        nights: summary.plan.nights.iter().rev().map(trend::words).collect(),
        environment: environment(summary),
        left_out: &summary.plan.left_out,
    };
    Ok(printable(&page.render()?))
}

fn head<'a>(summary: &Summary, repro: &'a str, lists: &[List]) -> Page<'a> {
    let outcome = match summary.outcome {
        Status::Failed => "violation",
        Status::Infrastructure | Status::NotRun => "infrastructure",
        Status::Unknown => "unknown",
        Status::Known | Status::Passed => "valid",
    };
    let failed = summary.outcome == Status::Failed;
    let plan = &summary.plan;
    let (first, others): (Vec<&List>, Vec<&List>) = lists.iter().partition(|list| FIRST.contains(&list.id));
    let mut sections: Vec<(&str, &str)> = first.iter().map(|list| (list.id, list.title)).collect();
    sections.push(("cells", "All results"));
    sections.extend(others.iter().map(|list| (list.id, list.title)));
    sections.push(("environment", "Plan and builds"));
    let mut facts = vec![Fact::new("Campaign", &plan.campaign), Fact::new("Date", plan.date.to_string())];
    facts.extend(about::facts(&plan.about, None));
    facts.extend(last_pass(summary).map(|last| Fact::new("Last passing night", last)));
    facts.push(Fact::new("Seed", plan.seed.to_string()));
    facts.push(Fact::new("Time of all runs", seconds(total(summary))));
    Page {
        outcome,
        title: format!("{outcome}: {}, {}", plan.campaign, plan.date),
        reason: headline(summary),
        facts,
        repeat: if failed { "Repeat the first failure" } else { "Repeat" },
        repro,
        sections,
        ..Page::default()
    }
}

/// A known failure that did not appear, or whose date has passed. The others are in the list of known failures.
fn known_view(summary: &Summary, known: &Known) -> Option<KnownView> {
    let state = match known.absent {
        _ if summary.plan.date > known.until => "its date has passed: it counts as a failure".to_owned(),
        0 => return None,
        absent if absent >= ABSENT => format!("has not appeared for {absent} campaigns: is it fixed?"),
        absent => format!("has not appeared for {}", plural(absent as usize, "campaign")),
    };
    Some(KnownView { issue: Issue::of(known), cell: known.cell.clone(), kind: known.kind.clone(), state })
}

fn detection(summary: &Summary) -> Vec<DetectionRow> {
    let mut times: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for result in summary.runs.iter().filter_map(|row| row.result.as_ref()) {
        let kind = result.title.as_ref().or(result.kind.as_ref()).or(result.kinds.first());
        if let (Some(kind), Some(after)) = (kind, result.detected_s) {
            times.entry(kind).or_default().push(after);
        }
    }
    let row = |(kind, mut times): (&str, Vec<f64>)| {
        times.sort_by(f64::total_cmp);
        let last = times.len() - 1;
        let median = f64::midpoint(times[last / 2], times[times.len() / 2]);
        DetectionRow {
            kind: clip(kind, 100),
            runs: grouped(times.len() as u64),
            times: [times[0], median, times[last]].map(seconds),
        }
    };
    times.into_iter().map(row).collect()
}

/// The slowest runs, and the passed ones with the fewest operations.
fn extremes(summary: &Summary) -> Vec<(&'static str, &'static str, Vec<Extreme>)> {
    let results = || summary.runs.iter().filter_map(|row| Some((row, row.result.as_ref()?)));
    let mut slowest: Vec<_> = results().collect();
    slowest.sort_by(|(_, a), (_, b)| b.seconds.total_cmp(&a.seconds));
    let mut thinnest: Vec<_> = results().filter(|(row, _)| row.status == Status::Passed).collect();
    thinnest.sort_by_key(|(_, result)| result.figures.ok);
    let extreme =
        |row: &Row, value| Extreme { cell: row.planned.cell.title(), seed: row.planned.seed, value };
    let first = slowest.iter().take(MAX_EXTREMES);
    let slowest: Vec<_> = first.map(|(row, result)| extreme(row, seconds(result.seconds))).collect();
    let first = thinnest.iter().take(MAX_EXTREMES);
    let thinnest: Vec<_> = first.map(|(row, result)| extreme(row, grouped(result.figures.ok))).collect();
    let tables =
        [("Slowest runs", "Time", slowest), ("Passed runs with the fewest operations", "ok", thinnest)];
    tables.into_iter().filter(|(_, _, rows)| !rows.is_empty()).collect()
}

fn environment(summary: &Summary) -> Vec<Fact> {
    let plan = &summary.plan;
    let mut facts = vec![
        Fact::new("Plan SHA-256", short(&plan.digest)),
        Fact::new("Suite", &plan.suite_version),
        Fact::new("Estimated time", seconds(plan.estimated_s as f64)),
    ];
    let mut builds: BTreeMap<(&str, &str, &str), usize> = BTreeMap::new();
    let results = summary.runs.iter().filter_map(|row| Some((row, row.result.as_ref()?)));
    for (row, result) in results.filter(|(_, result)| !result.target_digest.is_empty()) {
        let target = row.planned.cell.target.as_str();
        let digest = result.build_digest.as_ref().unwrap_or(&result.target_digest);
        *builds.entry((target, &result.target_version, digest)).or_default() += 1;
    }
    for ((target, version, digest), runs) in builds.into_iter().take(MAX_GROUPS) {
        let build = format!("SHA-256 {}, {}", short(digest), plural(runs, "run"));
        facts.push(Fact::new(&clip(&versioned(target, version), 80), build));
    }
    let starts = summary.runs.iter().filter_map(|row| Some(row.result.as_ref()?.started_ms));
    facts.extend(starts.min().map(|first| Fact::new("Started", wall(first))));
    facts
}

/// The beginning of a digest. `summary.json` has all of it.
fn short(digest: &str) -> String {
    digest.chars().take(12).collect()
}

fn total(summary: &Summary) -> f64 {
    summary.runs.iter().filter_map(|row| row.result.as_ref()).map(|result| result.seconds).sum()
}

/// `4.5 s`, `12 min`, `3.2 h`.
fn seconds(seconds: f64) -> String {
    match seconds {
        ..120.0 => span(history::Nanos((seconds.max(0.0) * 1e9) as u64)),
        ..7200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.1} h", seconds / 3600.0),
    }
}

impl Field {
    fn class(&self) -> &'static str {
        trend::class(self.status)
    }

    /// `✕ 2/5`: the worst status, and how many runs have it.
    fn text(&self) -> String {
        let mark = match self.status {
            Status::Failed => "✕",
            Status::Infrastructure => "!",
            Status::NotRun => "–",
            Status::Unknown => "?",
            Status::Known => "○",
            Status::Passed => "✓",
        };
        if self.count == self.all {
            format!("{mark} {}", self.all)
        } else {
            format!("{mark} {}/{}", self.count, self.all)
        }
    }

    fn words(&self) -> String {
        format!("{}: {} {}", self.cell, group::share(self.count, self.all), self.status.name())
    }
}
