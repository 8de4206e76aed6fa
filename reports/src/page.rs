//! The HTML pages: `report.html` of a run, the page of a single history, and `index.html` of a campaign.
//!
//! The sections answer the questions of a reader in this order: the outcome and its reason, the anomalies, the behaviour of the
//! system over time, the coverage of the run, the faults, and the environment. This module prepares all texts, and the templates
//! only place them. At the end [`printable`] escapes all invisible characters of the page.

mod about;
mod anomaly;
mod campaign;
mod context;
mod coverage;
mod failed_start;
mod fault_log;
mod history;
mod near;

use ::history::{FaultPhase, Nanos, RunEvent, RunPaths};
use askama::Template;
use checker::availability::longest_silence;
use checker::{RunOutcome, Verdict};

use self::anomaly::AnomalyView;
use self::context::{Fact, FileRow};
use self::coverage::{CheckRow, FunctionRow, TallyRow};
use self::fault_log::{BehaviourRow, EventRow, FaultView};
use crate::errors::Errors;
use crate::expect::{self, Expectation};
use crate::load::{Promise, Run};
use crate::logs::{Log, TAIL_LINES};
use crate::metrics::Metrics;
use crate::plots::{self, Drawing};
use crate::summary::outcome_words;
use crate::text::{self, at, clip, grouped, plural, printable, span};

pub(crate) use self::campaign::render as campaign;
pub use self::history::HistoryInfo;
pub(crate) use self::history::render as history;

/// How many anomalies are shown in full. The others have one line each.
const MAX_FULL_ANOMALIES: usize = 25;
/// How many one-line anomalies are shown.
const MAX_SHORT_ANOMALIES: usize = 200;
/// The maximum length of reasons and explanations, in characters.
const SENTENCE_CHARACTERS: usize = 4000;
/// The maximum number of reasons why a run is not `valid`.
const MAX_REASONS: usize = 50;

/// How many errors of clients are listed.
const MAX_ERRORS: usize = 10;

/// The style sheet of pages, in addition to that of plots.
pub(crate) const STYLE: &str = include_str!("../templates/page.css");

/// The parts that the pages of runs and of single histories have in common: `layout.html`.
#[derive(Default)]
struct Page<'a> {
    outcome: &'static str,
    title: String,
    reason: String,
    promise: Option<PromiseView>,
    expectation: Option<Expectation>,
    facts: Vec<Fact>,
    /// The heading of `repro`.
    repeat: &'static str,
    /// The command that repeats the run or the check.
    repro: &'a str,
    /// The ids and names of the sections.
    sections: Vec<(&'static str, &'static str)>,
    why: Option<NoResult>,
    problems: &'a [String],
    anomalies: Vec<AnomalyView<'a>>,
    short_anomalies: Vec<ShortAnomaly>,
    hidden_anomalies: usize,
    checks: Vec<CheckRow>,
    has_notes: bool,
}

#[derive(Template)]
#[template(path = "report.html")]
struct RunPage<'a> {
    page: Page<'a>,
    functions: Vec<FunctionRow>,
    hidden_functions: usize,
    tallies: Vec<TallyRow>,
    has_remarks: bool,
    met: &'a [String],
    /// Empty if the page begins with them.
    missing: &'a [String],
    /// The number of all requirements.
    requirements: usize,
    errors: Errors,
    hidden_errors: usize,
    drawings: &'a [Drawing],
    /// Whether the history has operations.
    operations: bool,
    knows_leader: bool,
    /// Whether the plots have shaded areas for faults.
    is_shaded: bool,
    availability: Vec<Fact>,
    behaviour: Vec<BehaviourRow>,
    /// The number of injected faults without a row in `behaviour`.
    milder_faults: usize,
    faults: Vec<FaultView>,
    hidden_faults: usize,
    events: Vec<EventRow>,
    hidden_events: usize,
    logs: Vec<&'a Log>,
    tail_lines: usize,
    environment: Vec<Fact>,
    files: Vec<FileRow>,
}

/// Why a run has no result, and what to do.
struct NoResult {
    title: &'static str,
    reasons: Vec<String>,
    next: String,
}

/// An anomaly that is not shown in full.
struct ShortAnomaly {
    id: String,
    kind: String,
    explanation: String,
}

/// The promise that a run tested.
struct PromiseView {
    /// The text, cut at its backticks: every second part is code.
    parts: Vec<String>,
    source: String,
    /// Whether the source is an address of the web. Others are shown as text.
    is_link: bool,
}

impl PromiseView {
    fn of(promise: &Promise) -> Self {
        let source = promise.source.trim();
        let scheme = source.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
        Self {
            parts: clip(promise.text.trim(), SENTENCE_CHARACTERS).split('`').map(str::to_owned).collect(),
            source: source.to_owned(),
            is_link: matches!(scheme.as_deref(), Some("http" | "https")),
        }
    }
}

impl<'a> Page<'a> {
    /// The heading: the outcome, compared with the expected one, or what happened in its place.
    fn heading(&self) -> &str {
        let failed = self.why.as_ref().map(|why| why.title).filter(|title| *title == failed_start::TITLE);
        let expected = self.expectation.as_ref().map(|expectation| expectation.message());
        failed.or(expected).unwrap_or(self.outcome)
    }

    /// The outcome whose colour and symbol the page has: a run that ended as expected has passed.
    fn colour(&self) -> &'static str {
        match self.expectation {
            Some(Expectation::Met(_)) => "valid",
            Some(Expectation::Missed(_)) if self.outcome == "valid" => "violation",
            _ => self.outcome,
        }
    }

    fn all_anomalies(&self) -> usize {
        self.anomalies.len() + self.short_anomalies.len() + self.hidden_anomalies
    }

    /// Whether a check may have reached a limit, so that its time and memory matter.
    fn has_limits(&self) -> bool {
        self.checks.iter().any(|check| check.outcome == "unknown")
    }

    /// The parts of a page that follow from the verdict alone.
    fn new(verdict: &'a Verdict, anomalies: Vec<AnomalyView<'a>>) -> Self {
        let checks = coverage::checks(verdict);
        let rest = verdict.anomalies.iter().skip(MAX_FULL_ANOMALIES);
        Self {
            outcome: outcome_words(verdict.outcome).1,
            reason: clip(&verdict.reason, SENTENCE_CHARACTERS),
            repeat: "Repeat this run",
            repro: &verdict.repro,
            anomalies,
            short_anomalies: rest.take(MAX_SHORT_ANOMALIES).map(short).collect(),
            hidden_anomalies: verdict
                .anomalies
                .len()
                .saturating_sub(MAX_FULL_ANOMALIES + MAX_SHORT_ANOMALIES),
            has_notes: checks.iter().any(|row| !row.note.is_empty()),
            checks,
            ..Self::default()
        }
    }
}

/// The page of a run.
pub(crate) fn render(
    dir: &RunPaths,
    run: &Run,
    metrics: &Metrics,
    drawings: &[Drawing],
    problems: &[String],
) -> Result<String, askama::Error> {
    let (functions, hidden_functions) = coverage::functions(run);
    let (faults, hidden_faults) = fault_log::faults(run, metrics);
    let (behaviour, milder_faults) = fault_log::behaviour(run, metrics);
    let (events, hidden_events) = fault_log::events(run);
    let tallies = coverage::tallies(run);
    let mut errors = Errors::of(&run.history);
    let page = run_page(run, metrics, &errors, problems);
    let hidden_errors = errors.rows.len().saturating_sub(MAX_ERRORS);
    errors.rows.truncate(MAX_ERRORS);
    let page_names_missing = run.verdict.outcome == RunOutcome::Unknown;
    let page = RunPage {
        page,
        functions,
        hidden_functions,
        has_remarks: tallies.iter().any(|row| !row.remark.is_empty()),
        tallies,
        met: &run.verdict.coverage.met,
        missing: if page_names_missing { &[] } else { &run.verdict.coverage.missing },
        requirements: run.verdict.coverage.met.len() + run.verdict.coverage.missing.len(),
        errors,
        hidden_errors,
        drawings,
        operations: !run.history.operations.is_empty(),
        knows_leader: metrics.leader_changes.is_some(),
        is_shaded: plots::is_shaded(run),
        availability: availability(metrics, run),
        behaviour,
        milder_faults,
        faults,
        hidden_faults,
        events,
        hidden_events,
        logs: tails(run),
        tail_lines: TAIL_LINES,
        environment: context::environment(run),
        files: context::files(dir),
    };
    Ok(printable(&page.render()?))
}

fn run_page<'a>(run: &'a Run, metrics: &Metrics, errors: &Errors, problems: &'a [String]) -> Page<'a> {
    let verdict = &run.verdict;
    let page = Page::new(verdict, anomaly::of_run(run));
    Page {
        title: format!("{}: {} × {}, seed {}", page.outcome, verdict.target, verdict.workload, verdict.seed),
        promise: run.promise.as_ref().map(PromiseView::of),
        expectation: expect::compare(&run.info, verdict),
        facts: context::facts(run, metrics),
        sections: sections(run),
        why: why(run, errors),
        problems,
        ..page
    }
}

/// The ids and names of the sections that the page has.
fn sections(run: &Run) -> Vec<(&'static str, &'static str)> {
    let outcome = run.verdict.outcome;
    let sections = [
        ("why", "Why", matches!(outcome, RunOutcome::Unknown | RunOutcome::Infrastructure)),
        ("anomalies", "Anomalies", !run.verdict.anomalies.is_empty()),
        ("behaviour", "Behaviour over time", true),
        ("coverage", "Coverage", true),
        ("faults", "Faults", true),
        ("logs", "Logs", !tails(run).is_empty()),
        ("environment", "Environment and files", true),
    ];
    present(&sections)
}

fn present(sections: &[(&'static str, &'static str, bool)]) -> Vec<(&'static str, &'static str)> {
    sections.iter().filter(|(_, _, is_present)| *is_present).map(|(id, name, _)| (*id, *name)).collect()
}

fn short(anomaly: &checker::Anomaly) -> ShortAnomaly {
    ShortAnomaly {
        id: anomaly.id.clone(),
        kind: clip(&anomaly.kind, 60),
        explanation: clip(&anomaly.explanation, 300),
    }
}

/// The logs whose last lines are shown. A valid run has its logs only as files.
fn tails(run: &Run) -> Vec<&Log> {
    if run.verdict.outcome == RunOutcome::Valid {
        return Vec::new();
    }
    run.logs.iter().filter(|log| !log.tail.is_empty()).collect()
}

/// The title of the section that explains the outcome `unknown`.
const WHY_UNKNOWN: &str = "Why the outcome is unknown";

fn why(run: &Run, errors: &Errors) -> Option<NoResult> {
    let (title, mut reasons, next) = match run.verdict.outcome {
        RunOutcome::Valid | RunOutcome::Violation => return None,
        RunOutcome::Unknown => {
            let mut reasons = missing(&run.verdict);
            reasons.extend(errors.rows.first().map(|first| {
                format!(
                    "Clients: {}. The most frequent error ({}): {}",
                    errors.total(),
                    first.share,
                    first.text
                )
            }));
            (WHY_UNKNOWN, reasons, advice(&run.verdict))
        }
        RunOutcome::Infrastructure => {
            let (title, next) = failed_start::advice(run);
            (title, failures(run), next)
        }
    };
    reasons.truncate(MAX_REASONS);
    Some(NoResult { title, reasons, next })
}

/// What the verdict advises after the missing requirement.
fn advice(verdict: &Verdict) -> String {
    let missing = verdict.coverage.missing.first();
    let advice = missing
        .and_then(|missing| Some(verdict.reason.split_once(missing)?.1.trim_start_matches('.').trim()));
    match advice {
        Some(advice) if !advice.is_empty() => clip(advice, SENTENCE_CHARACTERS),
        _ => "Increase the duration of the load or the budget of the checker until everything above is met, and repeat \
              the run."
            .to_owned(),
    }
}

fn missing(verdict: &Verdict) -> Vec<String> {
    let unknown = verdict.checks.iter().filter(|check| check.outcome == checker::CheckOutcome::Unknown);
    let notes = unknown.map(|check| {
        let note = check.note.as_deref().unwrap_or("no reason given");
        format!("Check {}: {}", check.name, clip(note, SENTENCE_CHARACTERS))
    });
    let coverage = verdict.coverage.missing.iter().map(|missing| format!("Coverage: {missing}"));
    notes.chain(coverage).collect()
}

/// The distinct failures of the test environment in the events of the run, without the one that the page begins with.
fn failures(run: &Run) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for event in &run.events {
        let failure = match event {
            RunEvent::Infrastructure { detail, .. } => detail.clone(),
            RunEvent::Bypass { detail, .. } => {
                format!("A connection between nodes bypasses the links: {detail}")
            }
            RunEvent::Fault { kind, phase: FaultPhase::Failed, detail, .. } => {
                format!("Fault {kind}: {detail}")
            }
            RunEvent::Interrupted { .. } => "The run was interrupted.".to_owned(),
            _ => continue,
        };
        if !found.contains(&failure) && found.len() < MAX_REASONS {
            found.push(clip(&failure, SENTENCE_CHARACTERS));
        }
    }
    let reason = run.verdict.reason.to_lowercase();
    found.retain(|failure| !reason.contains(&failure.to_lowercase()));
    found
}

fn availability(metrics: &Metrics, run: &Run) -> Vec<Fact> {
    let mut facts = Vec::new();
    if let Some((from, to)) = metrics.availability.longest {
        facts.push(Fact::new(
            "Longest time without an acknowledged write",
            format!("{}, from {:.3} s to {:.3} s", span(to - from), from.as_secs_f64(), to.as_secs_f64()),
        ));
    }
    facts.extend(silence(run).map(|words| Fact::new("Silence although a majority was up", words)));
    facts.push(Fact::new("Acknowledged operations per second", format!("{:.1}", metrics.ok_per_s())));
    facts.extend(metrics.load_rate.warning().map(|warning| Fact::new("Load", warning)));
    facts.extend(metrics.traffic.as_ref().map(|traffic| Fact::new("Messages", traffic.words())));
    facts.extend(metrics.leader_changes.map(|changes| Fact::new("Leader changes", grouped(changes))));
    let stalls = run.stalls();
    let stalled = if stalls.is_empty() {
        "none".to_owned()
    } else {
        let total = stalls.iter().fold(0u64, |sum, (from, to)| sum.saturating_add(to.0 - from.0));
        format!("{} in {}", span(Nanos(total)), plural(stalls.len(), "stall"))
    };
    facts.push(Fact::new("Stalls of the test harness", stalled));
    facts
}

/// A silence is shown if it lasts longer than this number of election timeouts.
const SILENT_ELECTIONS: u64 = 3;

/// The longest time in which no operation succeeded although faults left a majority, if it lasted longer than elections do.
fn silence(run: &Run) -> Option<String> {
    let (from, to) = longest_silence(run.info.nodes.len(), &run.history, &run.events)?;
    let is_long = to - from > Nanos(run.election_timeout.0.saturating_mul(SILENT_ELECTIONS));
    is_long.then(|| format!("{} from {} on: no operation of any client succeeded", span(to - from), at(from)))
}
