//! `index.html` of a campaign: the new, ongoing and fixed bugs first, then the table of all cells; the rest is folded.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use askama::Template;
use campaign::{Cell, Gone, Known, Night, Purpose, Row, Status, Summary, Tried, group_by};
use internal::lists::{Order, distinct};
use judge::crash_test::SweepFigures;
use judge::run_health::NOT_STARTED;
use judge::text::share;

use super::Page;
use super::context::{self, Fact, about};
use crate::campaign::entries::entries;
use crate::campaign::exploration::shortfall;
use crate::campaign::finding::{self, Finding, Topic};
use crate::campaign::known_entry::KnownEntry;
use crate::campaign::{Headline, answer, bisect, last_pass, limits, tested};
use crate::conclusion::Conclusion;
use crate::glossary;
use crate::instruction::{FOLDER, Instruction, in_checkout, moved_files};
use crate::svg::escape;
use crate::text::{self, clip, joined, plural, prefixed, printable, span, versioned, wall};

/// The style sheet, in addition to that of all pages.
const STYLE: &str = include_str!("../../templates/campaign.css");
/// How many runs of an entry are linked.
const MAX_LINKS: usize = 12;
/// The length of a sentence in a list, in characters.
const CHARACTERS: usize = 900;
/// How many entries a list has, and how many of them are shown at once.
const MAX_ENTRIES: usize = 100;
const MAX_OPEN: usize = 20;
/// A known failure that has been absent for so many campaigns may be fixed.
const ABSENT: u32 = 14;
/// How much of a digest is shown. `summary.json` has all of it.
const DIGITS: usize = 12;

/// The ids, titles and notes of the lists of findings.
const LISTS: [(&str, &str, &str); 14] = [
    ("failures", "New", ""),
    ("ongoing", "Ongoing", ""),
    (
        "not-started",
        "Node did not start",
        "Either this build cannot start, or its command or options are wrong.",
    ),
    (
        "doubts",
        "Doubts",
        "These failures are neither excused nor proven. No other run makes up for them, and their data is kept.",
    ),
    (
        "infrastructure",
        "Infrastructure",
        "The test itself failed. This says nothing about the system under test.",
    ),
    ("not-run", "Not run", "Planned runs without a result."),
    ("unknown", "Unknown", "These runs decided nothing; a longer load usually helps."),
    ("known", "Known failures", "They do not change the exit code until their date."),
    ("not-retested", "Not retested", "These bugs stay open, and the next campaign begins with them."),
    ("fixed", "Fixed", ""),
    (
        "flaky",
        "Flaky",
        "The violation is real, but needs a certain interleaving. Repeat the run several times.",
    ),
    ("not-seen", "Not seen this time", ""),
    ("dropped", "No longer tested", "They leave this page after 14 days, unless their combination returns."),
    ("low-coverage", "Low coverage", "These runs found nothing, but covered too little to count as passed."),
];
/// The ids of the lists before the table of all results: what the headline counts, and the doubts.
const FIRST: [&str; 7] =
    ["failures", "ongoing", "not-started", "doubts", "not-retested", "fixed", "not-seen"];

#[derive(Template)]
#[template(path = "campaign.html")]
struct CampaignPage<'a> {
    page: Page<'a>,
    summary: &'a Summary,
    /// The Markdown text of each new bug, after its id.
    issues: &'a [(String, String)],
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

pub(crate) fn render(summary: &Summary, issues: &[(String, String)]) -> Result<String, askama::Error> {
    let findings = entries(summary);
    let (mut lists, mut anchors, mut names) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for (id, title, note) in LISTS {
        let mut found = findings.iter().filter(|finding| finding.list() == id);
        let entries: Vec<_> = found.by_ref().take(MAX_ENTRIES).collect();
        for (number, entry) in (1..).zip(&entries) {
            for cell in entry.rows.iter().map(|row| row.planned.cell.name.as_str()).chain([entry.cell]) {
                anchors.entry(cell.to_owned()).or_insert(format!("{id}-{number}"));
            }
            names.extend(entry.tag().and_then(|tag| glossary::meaning(&tag).map(|meaning| (tag, meaning))));
        }
        // With a baseline only the repeats say whether a bug is new.
        let title = if id == "failures" && summary.comparison.is_some() { "Failures" } else { title };
        if !entries.is_empty() {
            lists.push(List { id, title, note, entries, hidden: found.count() });
        }
    }
    let (first, others): (Vec<_>, Vec<_>) = lists.iter().partition(|list| FIRST.contains(&list.id));
    let failure = findings.iter().find(|finding| finding.topic == Topic::Runs(Status::Failed));
    let failure = failure.or_else(|| findings.iter().find(|finding| finding.is_doubt()));
    let repeat = failure.map_or_else(|| again(summary), |failure| finding::repeat(failure.rows[0]));
    let page = head(summary, repeat);
    Ok(printable(&CampaignPage { page, summary, issues, first, others, anchors, names }.render()?))
}

/// The command that repeats the campaign. An open-ended plan needs a budget.
fn again(summary: &Summary) -> Instruction {
    let minutes = summary.results().map(|(_, result)| result.seconds / 60.0).sum::<f64>().ceil();
    let budget =
        if summary.plan.is_open_ended() { format!(" --budget {minutes}m --jobs 1") } else { String::new() };
    let mut advice = format!("{} `plan.jsonl` is beside this page.", in_checkout("the tested commit"));
    if summary.runs.iter().any(|row| !moved_files(&row.planned.arguments).is_empty()) {
        advice += " The files that it names by absolute paths have to be at those places.";
    }
    Instruction::new(&format!("shakedown campaign run {FOLDER}/plan.jsonl --out again{budget}"), &advice)
}

impl List<'_> {
    /// The names of the cells or findings in it, as far as a line has room.
    fn line(&self) -> String {
        let names = self.entries.iter().map(|entry| entry.tag().unwrap_or_else(|| entry.words.place.clone()));
        let names = distinct(names).join("; ");
        format!("{}: {}", self.entries.len() + self.hidden, text::shortened(&names, 100))
    }

    /// The lists that explain the outcome are not folded.
    fn is_open(&self, summary: &Summary) -> bool {
        FIRST.contains(&self.id) || self.entries[0].topic == Topic::Runs(summary.outcome)
    }
}

impl Finding<'_> {
    /// The id of its list.
    fn list(&self) -> &'static str {
        match self.topic {
            _ if self.is_doubt() => "doubts",
            Topic::Runs(_) if self.words.kind == NOT_STARTED => "not-started",
            Topic::Runs(Status::Failed) if self.is_ongoing() => "ongoing",
            Topic::Runs(Status::Failed) => "failures",
            Topic::Runs(Status::NotRun) => "not-run",
            Topic::Runs(Status::Known) => "known",
            Topic::Runs(Status::LowCoverage) => "low-coverage",
            Topic::Runs(status) => status.name(),
            Topic::Gone(Gone::Fixed) => "fixed",
            Topic::Gone(Gone::Flaky) | Topic::Ambiguous => "flaky",
            Topic::Gone(Gone::NotSeen) => "not-seen",
            Topic::Gone(Gone::NotRetested) => "not-retested",
            Topic::Gone(Gone::Dropped) => "dropped",
        }
    }

    /// The name of the failure, unless the title of its list says the same.
    fn tag(&self) -> Option<String> {
        (!self.words.title.is_empty() && self.list() != "not-started").then(|| self.words.title.clone())
    }

    fn paragraph(&self) -> String {
        match self.topic {
            Topic::Runs(Status::NotRun) => String::new(),
            Topic::Runs(_) => self.message(CHARACTERS),
            _ => format!("{}.", self.words.sentence),
        }
    }

    fn known_entries(&self, summary: &Summary) -> Vec<KnownEntry> {
        KnownEntry::of(self, summary)
    }

    fn text_for_issue<'i>(&self, issues: &'i [(String, String)]) -> Option<&'i str> {
        let bug = self.bug.filter(|_| self.topic == Topic::Runs(Status::Failed))?;
        issues.iter().find(|(id, _)| *id == bug.id).map(|(_, text)| text.as_str())
    }

    /// The commands for `git bisect`, if it is a bug that is not gone.
    fn bisect(&self, summary: &Summary) -> Option<Instruction> {
        let is_open = matches!(
            self.topic,
            Topic::Runs(_) | Topic::Gone(Gone::NotRetested | Gone::NotSeen | Gone::Flaky)
        );
        let bug = self.bug.filter(|bug| is_open && bug.run.is_some())?;
        Some(bisect::commands(summary, bug, &self.rows))
    }

    /// Only the first run with a seed is named by it, because a release check repeats one many times.
    fn link_text(&self, row: &Row) -> String {
        let seed = row.planned.seed;
        let mut earlier = self.rows.iter().take_while(|other| other.planned.run != row.planned.run);
        match earlier.any(|other| other.planned.seed == seed && other.planned.cell == row.planned.cell) {
            true => "repeat".to_owned(),
            false => format!("report of seed {seed}"),
        }
    }

    /// The identifier of its anomaly in the report of a run.
    fn anomaly_id(&self, row: &Row) -> Option<&str> {
        let own = self.occurrences.iter().find(|one| one.row.planned.run == row.planned.run)?;
        Some(own.incident?.id.as_str()).filter(|id| !id.is_empty())
    }

    /// How many runs had it, and what else is known in a few words.
    fn facts(&self) -> String {
        let times = self.occurrences.iter().filter_map(|one| one.detected_s());
        let detected = times.min_by(f64::total_cmp);
        let detected = prefixed("first detected after ", &detected.map(seconds).unwrap_or_default());
        joined(&[&self.words.seen, &self.words.last_pass, &detected, &self.history()], ", ")
    }

    /// The command that repeats its first run.
    fn repeat(&self) -> Option<Instruction> {
        let is_useful = !matches!(self.topic, Topic::Runs(Status::NotRun) | Topic::Ambiguous);
        self.rows.first().filter(|_| is_useful).map(|row| finding::repeat(row))
    }
}

fn head(summary: &Summary, repeat: Instruction) -> Page<'static> {
    let outcome = match summary.outcome {
        Status::Failed => "violation",
        Status::Infrastructure | Status::NotRun => "infrastructure",
        Status::Unknown => "unknown",
        Status::Known | Status::LowCoverage | Status::Passed => "valid",
    };
    let plan = &summary.plan;
    let mut facts = vec![Fact::new("Campaign", &plan.campaign), Fact::new("Date", plan.date.to_string())];
    facts.extend(about(&plan.about, None));
    facts.extend(
        summary.earlier_nights().next().map(|night| Fact::new("Campaign before", night.date.to_string())),
    );
    facts.extend(last_pass(summary).map(|last| Fact::new("Last passing campaign", last)));
    facts.push(Fact::new("Seed", plan.seed.to_string()));
    let total = summary.results().map(|(_, result)| result.seconds).sum();
    facts.push(Fact::new("Time of all runs", seconds(total)));

    let mut rows = answer(summary);
    let Headline { result, details } = Headline::of(summary);
    let headline = if rows.is_empty() { result } else { rows.remove(0).1 };
    let counts = if details.is_empty() { details } else { details + "." };
    let tested = tested(summary).map(|extent| format!("Tested: {extent}.")).unwrap_or_default();
    let text = joined(&[&limits(summary).join(" "), &counts, &tested], " ");
    Page {
        outcome,
        title: format!("{outcome}: {}, {}", plan.campaign, plan.date),
        conclusion: Conclusion { headline, text, rows, ..Conclusion::default() },
        facts,
        commands: vec![("Repeat", repeat)],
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

/// The names of what was not tested, by the reason.
fn untested(group: &[Tried]) -> BTreeMap<&str, Vec<&str>> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for one in group {
        if let Some(reason) = shortfall(one) {
            names.entry(reason).or_default().push(&one.aspect.name);
        }
    }
    names
}

/// Why a release check has made a run, and of which build.
fn purpose(summary: &Summary, row: &Row) -> String {
    let purpose = match row.planned.purpose {
        Some(Purpose::Speed) => "speed",
        _ if summary.plan.retested_by(row.planned.run).is_some() => "repeat",
        Some(Purpose::Upgrade) => "upgrade",
        None => "search",
    };
    format!("{purpose}, {}", if row.planned.on_baseline { "baseline" } else { "new build" })
}

/// The crash sweeps that have a result, the notable ones first.
fn sweeps(summary: &Summary) -> Vec<(&Row, SweepFigures)> {
    let mut all =
        Vec::from_iter(summary.results().filter_map(|(row, result)| Some((row, result.figures.sweep?))));
    all.order_by_key(|&(row, _)| (row.status, !row.is_notable(), &row.planned.cell));
    all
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
        let build = format!("build {digest:.DIGITS$}, {}", plural(runs.len(), "run"));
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
/// The width of a bar of the trend, the distance between two, and their greatest and least height.
const BAR: usize = 22;
const STEP: usize = 30;
const HEIGHT: f64 = 48.0;
const MIN_HEIGHT: f64 = 8.0;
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

/// The class and the words of each status that a run has.
fn legend(summary: &Summary) -> Vec<(&'static str, String)> {
    let entry = |status: Status| {
        let (symbol, class, _) = style(status);
        (class, format!("{symbol} {}", status.name()))
    };
    distinct(summary.runs.iter().map(|row| row.status)).into_iter().map(entry).collect()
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
    rows.order_by_key(line);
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

/// Draws the last campaigns, the newest at the right. A bar has the colour of the worst run, and grows with the number of bugs.
/// The number of failed runs would grow without any change, because failing seeds are repeated.
fn trend(nights: &[Night]) -> String {
    let (width, height) = (nights.len() * STEP, HEIGHT + 2.0 * MARGIN);
    let mut svg = format!(
        r#"<svg class="trend" viewBox="0 0 {width} {height}" width="{width}" height="{height}" role="img" aria-label="Results of the last campaigns">"#
    );
    let most = nights.iter().filter_map(|night| night.bugs).fold(1, usize::max);
    for (position, night) in nights.iter().enumerate() {
        bar(&mut svg, position * STEP + (STEP - BAR) / 2, night, most);
    }
    svg + "</svg>"
}

fn bar(svg: &mut String, x: usize, night: &Night, most_bugs: usize) {
    let worst = night.counts.keys().copied().find(|status| *status != Status::LowCoverage);
    let (symbol, class, colour) = style(worst.unwrap_or(Status::NotRun));

    let bugs = night.bugs.filter(|bugs| *bugs > 0);
    let height = MIN_HEIGHT + (HEIGHT - MIN_HEIGHT) * bugs.unwrap_or(0) as f64 / most_bugs as f64;
    let y = MARGIN + HEIGHT - height;
    let label = bugs.map_or(symbol.to_string(), |bugs| bugs.to_string());

    let middle = x + BAR / 2;
    let _ = write!(svg, "<g><title>{}</title>", escape(&night_words(night)));
    let _ = write!(
        svg,
        r#"<rect class="{class}" fill="{colour}" x="{x}" y="{y:.2}" width="{BAR}" height="{height:.2}"/>"#
    );
    let _ = write!(svg, r#"<text class="{class}" x="{middle}" y="{:.2}">{label}</text>"#, y - 4.0);
    let _ = write!(
        svg,
        r#"<text x="{middle}" y="{}">{}</text></g>"#,
        HEIGHT + MARGIN + 12.0,
        night.date.strftime("%d")
    );
}

/// `2026-12-20, 4f1c22ab904f: 1 bug; runs: 3 failed, 97 passed`.
fn night_words(night: &Night) -> String {
    let counts = night.counts.iter().map(|(status, count)| format!("{count} {}", status.name()));
    let bugs = night.bugs.map(|bugs| plural(bugs, "bug")).unwrap_or_default();
    format!(
        "{}: {}",
        night.name(", "),
        joined(&[&bugs, &format!("runs: {}", Vec::from_iter(counts).join(", "))], "; ")
    )
}
