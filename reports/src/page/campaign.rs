//! `index.html` of a campaign: what failed first, then the table of all cells, then everything else that deserves a look.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use askama::Template;
use checker::run_health::NOT_STARTED;

use super::context::{self, Fact, about};
use super::{Page, SENTENCE_CHARACTERS};
use crate::campaign::finding::{self, Finding, Topic, findings, share};
use crate::campaign::known_entry::KnownEntry;
use crate::campaign::summary::group_by;
use crate::campaign::{
    Cell, Gone, Known, Night, Row, Status, Summary, SweepFigures, Tried, extent, headline, last_pass, limits,
};
use crate::glossary;
use crate::svg::escape;
use crate::text::{self, clip, grouped, joined, plural, prefixed, printable, span, versioned, wall};

/// The style sheet, in addition to that of all pages.
const STYLE: &str = include_str!("../../templates/campaign.css");
/// How many runs of an entry are linked.
const MAX_LINKS: usize = 12;
/// The length of a sentence in a list, in characters.
const CHARACTERS: usize = 600;
/// How many entries a list has, and how many of them are shown at once.
const MAX_ENTRIES: usize = 100;
const MAX_OPEN: usize = 20;
/// How many runs the lists of extremes have.
const MAX_EXTREMES: usize = 5;
/// A known failure that has been absent for so many campaigns may be fixed.
const ABSENT: u32 = 14;
/// How much of a digest is shown. `summary.json` has all of it.
const DIGITS: usize = 12;

/// The ids, titles and notes of the lists of findings.
const LISTS: [(&str, &str, &str); 10] = [
    ("failures", "Failures", ""),
    (
        "not-started",
        "Node did not start",
        "Either this build cannot start, or its command or options are wrong.",
    ),
    (
        "infrastructure",
        "Infrastructure",
        "The test itself failed. This says nothing about the system under test.",
    ),
    ("not-run", "Not run", "Planned runs without a result."),
    ("unknown", "Unknown", "These runs decided nothing; a longer load usually helps."),
    ("known", "Known failures", "They do not change the exit code until their date."),
    ("fixed", "Fixed", ""),
    (
        "flaky",
        "Flaky",
        "The violation is real, but needs a certain interleaving. Repeat the run several times.",
    ),
    ("not-seen", "Not seen this time", ""),
    ("low-coverage", "Low coverage", "These runs found nothing, but covered too little to count as passed."),
];
/// The ids of the lists before the table of all results: what is new to a reader.
const FIRST: [&str; 3] = ["failures", "not-started", "fixed"];

#[derive(Template)]
#[template(path = "campaign.html")]
struct CampaignPage<'a> {
    page: Page<'a>,
    summary: &'a Summary,
    /// The lists before the table of all results, and those after it.
    first: Vec<&'a List<'a>>,
    others: Vec<&'a List<'a>>,
    /// The entries that the fields of the tables link to, by cell.
    anchors: BTreeMap<String, String>,
    /// The meanings of the entries' tags that the glossary explains.
    names: BTreeMap<String, &'static str>,
}

/// One of [`LISTS`] that has entries.
struct List<'a> {
    id: &'static str,
    title: &'static str,
    note: &'static str,
    entries: Vec<&'a Finding<'a>>,
    hidden: usize,
}

pub(crate) fn render(summary: &Summary) -> Result<String, askama::Error> {
    let findings = findings(summary);
    let (mut lists, mut anchors, mut names) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for (id, title, note) in LISTS {
        let mut found = findings.iter().filter(|finding| finding.list() == id);
        let entries: Vec<_> = found.by_ref().take(MAX_ENTRIES).collect();
        for (number, entry) in (1..).zip(&entries) {
            anchors.entry(entry.cell.name.clone()).or_insert(format!("{id}-{number}"));
            names.extend(entry.tag().and_then(|tag| glossary::meaning(&tag).map(|meaning| (tag, meaning))));
        }
        if !entries.is_empty() {
            lists.push(List { id, title, note, entries, hidden: found.count() });
        }
    }
    let (first, others): (Vec<_>, Vec<_>) = lists.iter().partition(|list| FIRST.contains(&list.id));
    let again = || "shakedown campaign run plan.jsonl --out again".to_owned();
    let failure = findings.iter().find(|finding| finding.topic == Topic::Runs(Status::Failed));
    let repro = failure.map_or_else(again, |failure| finding::repro(failure.rows[0]));
    let page = head(summary, &repro, &first, &others);
    Ok(printable(&CampaignPage { page, summary, first, others, anchors, names }.render()?))
}

impl Finding<'_> {
    /// The id of its list.
    fn list(&self) -> &'static str {
        match self.topic {
            Topic::Runs(_) if self.words.kind == NOT_STARTED => "not-started",
            Topic::Runs(Status::Failed) => "failures",
            Topic::Runs(Status::NotRun) => "not-run",
            Topic::Runs(Status::Known) => "known",
            Topic::Runs(Status::LowCoverage) => "low-coverage",
            Topic::Runs(status) => status.name(),
            Topic::Gone(Gone::Fixed) => "fixed",
            Topic::Gone(Gone::Flaky) | Topic::Ambiguous => "flaky",
            Topic::Gone(Gone::NotSeen) => "not-seen",
        }
    }

    /// The name of the failure, unless the title of its list says the same.
    fn tag(&self) -> Option<String> {
        match self.topic {
            Topic::Runs(status) if [status.name(), NOT_STARTED].contains(&self.words.kind) => None,
            Topic::Ambiguous => None,
            _ => Some(clip(self.words.title, 100)),
        }
    }

    fn paragraph(&self) -> String {
        match self.topic {
            Topic::Runs(Status::NotRun) => String::new(),
            Topic::Runs(_) => self.message(CHARACTERS),
            _ => format!("{}.", self.words.sentence),
        }
    }

    /// Where a known failure is described.
    fn issue<'a>(&self, summary: &'a Summary) -> Option<&'a Known> {
        let latest = summary.plan.known(self.cell, self.words.kind).max_by_key(|known| known.until);
        latest.filter(|_| self.topic == Topic::Runs(Status::Known))
    }

    fn known_entry(&self, summary: &Summary) -> Option<KnownEntry> {
        KnownEntry::of(self, &summary.plan)
    }

    /// The identifier of its anomaly in the report of a run.
    fn anomaly_id<'a>(&self, row: &'a Row) -> Option<&'a str> {
        Some(&row.result.as_ref()?.anomaly(self.words.kind)?.id)
    }

    /// How many runs had it, and what else is known in a few words.
    fn facts(&self) -> String {
        let rows = self.rows.iter().filter(|_| matches!(self.topic, Topic::Runs(_)));
        let times = rows.filter_map(|row| row.result.as_ref()?.detected_s_of(self.words.kind));
        let detected = times.min_by(f64::total_cmp);
        let detected = prefixed("first detected after ", &detected.map(seconds).unwrap_or_default());
        joined(&[&self.words.seen, &self.words.last_pass, &detected], ", ")
    }

    /// The command that repeats its first run.
    fn repro(&self) -> Option<String> {
        let is_useful = !matches!(self.topic, Topic::Runs(Status::NotRun) | Topic::Ambiguous);
        self.rows.first().filter(|_| is_useful).map(|row| clip(&finding::repro(row), SENTENCE_CHARACTERS))
    }
}

fn head<'a>(summary: &Summary, repro: &'a str, first: &[&List<'_>], others: &[&List<'_>]) -> Page<'a> {
    let outcome = match summary.outcome {
        Status::Failed => "violation",
        Status::Infrastructure | Status::NotRun => "infrastructure",
        Status::Unknown => "unknown",
        Status::Known | Status::LowCoverage | Status::Passed => "valid",
    };
    let failed = summary.outcome == Status::Failed;
    let plan = &summary.plan;
    let mut sections: Vec<(&str, &str)> = first.iter().map(|list| (list.id, list.title)).collect();
    sections.extend(plan.explores().then_some(("tried", "Tested and not tested")));
    sections.push(("cells", "All results"));
    sections.extend(others.iter().map(|list| (list.id, list.title)));
    sections.extend((!sweeps(summary).is_empty()).then_some(("sweeps", "Crash sweeps")));
    sections.extend((!summary.assertions.is_empty()).then_some(("assertions", "Assertions")));
    sections.push(("environment", "Plan and builds"));
    let mut facts = vec![Fact::new("Campaign", &plan.campaign), Fact::new("Date", plan.date.to_string())];
    facts.extend(about(&plan.about, None));
    facts.extend(last_pass(summary).map(|last| Fact::new("Last passing night", last)));
    facts.push(Fact::new("Seed", plan.seed.to_string()));
    let total = summary.results().map(|(_, result)| result.seconds).sum();
    facts.push(Fact::new("Time of all runs", seconds(total)));
    let tested = prefixed("Tested: ", &extent(&summary.tried));
    Page {
        outcome,
        title: format!("{outcome}: {}, {}", plan.campaign, plan.date),
        reason: joined(&[&headline(summary), &tested, &limits(summary).join(" ")], ". "),
        facts,
        repeat: if failed { "Repeat the first failure" } else { "Repeat" },
        repro,
        sections,
        ..Page::default()
    }
}

/// The known failures that did not appear, or whose date has passed. The others are in the list of known failures.
fn overdue(summary: &Summary) -> Vec<(&Known, String)> {
    let state = |known: &Known| match known.absent {
        _ if summary.plan.date > known.until => Some("its date has passed: it counts as a failure".into()),
        0 => None,
        absent @ ABSENT.. => Some(format!("has not appeared for {absent} campaigns: is it fixed?")),
        absent => Some(format!("has not appeared for {}", plural(absent as usize, "campaign"))),
    };
    summary.plan.known.iter().filter_map(|known| Some((known, state(known)?))).collect()
}

/// How soon each kind of anomaly was detected: the number of runs, the shortest time, the median and the longest one.
fn detection(summary: &Summary) -> Vec<(&str, [String; 4])> {
    let mut kinds: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for (_, result) in summary.results() {
        // Two kinds of a run can have the same title, and the run counts once.
        let mut earliest = BTreeMap::new();
        for kind in result.kinds.iter().chain(&result.kind) {
            let Some(time) = result.detected_s_of(kind) else { continue };
            let first = earliest.entry(result.title_of(kind).unwrap_or(kind)).or_insert(time);
            *first = time.min(*first);
        }
        for (title, time) in earliest {
            kinds.entry(title).or_default().push(time);
        }
    }

    let rows = kinds.into_iter().filter_map(|(kind, mut times)| {
        times.sort_by(f64::total_cmp);
        let last = times.len().checked_sub(1)?;
        let median = f64::midpoint(times[last / 2], times[times.len() / 2]);
        Some((kind, [grouped(times.len() as u64), seconds(times[0]), seconds(median), seconds(times[last])]))
    });
    rows.collect()
}

/// The names of what was not tested, by the reason.
fn untested(group: &[Tried]) -> BTreeMap<&str, Vec<&str>> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for one in group {
        if let Some(reason) = one.shortfall() {
            names.entry(reason).or_default().push(&one.aspect.name);
        }
    }
    names
}

/// The crash sweeps that have a result, the notable ones first.
fn sweeps(summary: &Summary) -> Vec<(&Row, SweepFigures)> {
    let mut all =
        Vec::from_iter(summary.results().filter_map(|(row, result)| Some((row, result.figures.sweep?))));
    all.sort_by_key(|&(row, _)| (row.status, !row.is_notable(), &row.planned.cell));
    all
}

/// A title, the name of a figure, and the runs with the most extreme values of it.
type Extremes<'a> = (&'static str, &'static str, Vec<(&'a Row, String)>);

/// The slowest runs, and the passed ones with the fewest operations.
fn extremes<'a>(summary: &'a Summary) -> [Extremes<'a>; 2] {
    let least = |mut runs: Vec<(&'a Row, f64)>, shown: fn(f64) -> String| {
        runs.sort_by(|(_, one), (_, other)| one.total_cmp(other));
        runs.into_iter().take(MAX_EXTREMES).map(|(row, figure)| (row, shown(figure))).collect()
    };
    let times = summary.results().map(|(row, result)| (row, -result.seconds)).collect();
    let passed =
        summary.results().filter(|(row, _)| row.status == Status::Passed && !row.planned.cell.is_sweep);
    let operations = passed.map(|(row, result)| (row, result.figures.ok as f64)).collect();
    [
        ("Slowest runs", "Time", least(times, |negated| seconds(-negated))),
        ("Passed runs with the fewest operations", "ok", least(operations, |ok| grouped(ok as u64))),
    ]
}

fn environment(summary: &Summary) -> Vec<Fact> {
    let plan = &summary.plan;
    let mut facts = vec![
        Fact::new("Plan SHA-256", format!("{:.DIGITS$}", plan.digest)),
        Fact::new("Suite", &plan.suite_version),
        Fact::new("Estimated time", seconds(plan.estimated_s as f64)),
    ];
    let mut builds = Vec::new();
    for (row, result) in summary.results().filter(|(_, result)| !result.target_digest.is_empty()) {
        let digest = result.build_digest.as_ref().unwrap_or(&result.target_digest);
        builds.push((&row.planned.cell.target, &result.target_version, digest));
    }
    builds.sort();
    for runs in builds.chunk_by(PartialEq::eq).take(MAX_ENTRIES) {
        let (target, version, digest) = runs[0];
        let build = format!("SHA-256 {digest:.DIGITS$}, {}", plural(runs.len(), "run"));
        facts.push(Fact::new(&clip(&versioned(target, version), 80), build));
    }
    // A run that left no directory has no time.
    let starts = summary.results().map(|(_, result)| result.started_ms).filter(|started| *started > 0);
    facts.extend(starts.min().map(|first| Fact::new("Started", wall(first))));
    facts
}

/// `4.5 s`, `12 min`, `3.2 h`.
fn seconds(seconds: f64) -> String {
    match seconds {
        ..120.0 => span(history::Nanos((seconds.max(0.0) * 1e9) as u64)),
        ..7200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.1} h", seconds / 3600.0),
    }
}

/// With more workloads than fit side by side, every target has a table of its own.
const MAX_WORKLOADS: usize = 10;
/// The width of a bar of the trend, the distance between two, and their height.
const BAR: usize = 22;
const STEP: usize = 30;
const HEIGHT: f64 = 72.0;
/// The height of the numbers above the bars, and of the dates below.
const MARGIN: f64 = 16.0;

/// The symbol of a status, its class in the style sheet, and its colour where a policy forbids the style sheet, as Jenkins does.
fn style(status: Status) -> (char, &'static str, &'static str) {
    match status {
        Status::Failed => ('✕', "failed", "#b8192c"),
        Status::Infrastructure => ('!', "broken", "#5a3fb0"),
        Status::NotRun => ('–', "broken", "#5a3fb0"),
        Status::Unknown => ('?', "unknown", "#8a5700"),
        Status::Known => ('○', "known", "#565d66"),
        Status::LowCoverage => ('~', "known", "#565d66"),
        Status::Passed => ('✓', "passed", "#9bc2a7"),
    }
}

struct Matrix<'a> {
    /// The columns.
    workloads: Vec<&'a str>,
    /// One line per target, number of nodes and faults, with one of its cells. A field is `None` if the plan does not have the
    /// combination.
    lines: Vec<(&'a Cell, Vec<Option<Field<'a>>>)>,
}

/// The results of a cell.
struct Field<'a> {
    cell: &'a str,
    class: &'static str,
    /// `✕ 2/5`: the worst status, and how many runs have it.
    text: String,
    /// The same in words.
    words: String,
}

fn matrices(summary: &Summary) -> Vec<Matrix<'_>> {
    let all = matrix(summary.runs.iter().collect());
    if all.workloads.len() <= MAX_WORKLOADS {
        return vec![all];
    }
    group_by(&summary.runs, |row| &row.planned.cell.target).into_values().map(matrix).collect()
}

fn matrix<'a>(mut rows: Vec<&'a Row>) -> Matrix<'a> {
    let by_workload = |rows: &[&'a Row]| group_by(rows.iter().copied(), |row| &row.planned.cell.workload);
    let workloads: Vec<&str> = by_workload(&rows).into_keys().collect();
    let line = |row: &&'a Row| {
        let cell = &row.planned.cell;
        (&cell.target, cell.nodes, cell.faults(), &cell.variant)
    };
    rows.sort_by_cached_key(line);
    let lines = rows.chunk_by(|one, other| line(one) == line(other)).map(|rows| {
        let cells = by_workload(rows);
        (&rows[0].planned.cell, workloads.iter().map(|name| field(cells.get(name)?)).collect())
    });
    Matrix { lines: lines.collect(), workloads }
}

fn field<'a>(rows: &[&'a Row]) -> Option<Field<'a>> {
    let (cell, status) = (&rows[0].planned.cell.name, rows.iter().map(|row| row.status).min()?);
    let (count, all) = (rows.iter().filter(|row| row.status == status).count(), rows.len());
    let (symbol, class, _) = style(status);
    let text = if count == all { format!("{symbol} {all}") } else { format!("{symbol} {count}/{all}") };
    Some(Field { cell, class, text, words: format!("{cell}: {} {}", share(count, all), status.name()) })
}

/// Draws the last campaigns as stacked bars, the newest at the right. Every bar is as high as the others: it shows shares, not numbers of runs.
fn trend(nights: &[Night]) -> String {
    let (width, height) = (nights.len() * STEP, HEIGHT + 2.0 * MARGIN);
    let mut svg = format!(
        r#"<svg class="trend" viewBox="0 0 {width} {height}" width="{width}" height="{height}" role="img" aria-label="Results of the last campaigns">"#
    );
    for (position, night) in nights.iter().enumerate() {
        bar(&mut svg, position * STEP + (STEP - BAR) / 2, night);
    }
    svg + "</svg>"
}

fn bar(svg: &mut String, x: usize, night: &Night) {
    let all: u32 = night.counts.values().sum();
    let _ = write!(svg, "<g><title>{}</title>", escape(&night_words(night)));
    let mut y = MARGIN;
    for (status, count) in &night.counts {
        let height = HEIGHT * f64::from(*count) / f64::from(all.max(1));
        let (_, class, colour) = style(*status);
        let _ = write!(
            svg,
            r#"<rect class="{class}" fill="{colour}" x="{x}" y="{y:.2}" width="{BAR}" height="{height:.2}"/>"#
        );
        y += height;
    }
    let (middle, below) = (x + BAR / 2, HEIGHT + MARGIN + 12.0);
    if let Some(failed) = night.counts.get(&Status::Failed) {
        let _ = write!(svg, r#"<text class="failed" x="{middle}" y="{}">{failed}</text>"#, MARGIN - 4.0);
    }
    let _ = write!(svg, r#"<text x="{middle}" y="{below}">{}</text></g>"#, night.date.strftime("%d"));
}

/// `2026-12-20, 4f1c22ab904f: 3 failed, 97 passed`.
fn night_words(night: &Night) -> String {
    let counts = night.counts.iter().map(|(status, count)| format!("{count} {}", status.name()));
    format!("{}: {}", night.name(", "), counts.collect::<Vec<_>>().join(", "))
}
