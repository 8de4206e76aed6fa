//! The HTML pages: `report.html` of a run, the page of a single history, and `index.html` of a campaign.
//!
//! The sections answer the questions of a reader in this order: the outcome and its reason, the anomalies, the behaviour of the
//! system over time, the coverage of the run, the faults, and the environment. This module decides what is shown, and the templates
//! format it. At the end [`printable`] escapes all invisible characters of the page.

mod anomaly;
mod campaign;
mod context;
mod crashes;
mod moments;
mod near;
mod tables;
mod why;

use std::collections::BTreeMap;

use askama::Template;
use checker::{Anomaly, RunOutcome, Verdict, durability};
use history::RunPaths;

use self::anomaly::AnomalyView;
use self::context::Fact;
use self::why::NoResult;
use crate::errors::Errors;
use crate::expect::{self, Expectation};
use crate::load::Run;
use crate::logs::Log;
use crate::metrics::Metrics;
use crate::order::{KnownKinds, first_of_each_kind};
use crate::origin::Promise;
use crate::plots::Drawing;
use crate::proof::Proof;
use crate::text::{self, by_outcome, clip, printable};

pub(crate) use self::campaign::render as campaign;
pub(crate) use self::crashes::render as of_sweep;

/// How many anomalies have one line each, after those that are shown in full.
const MAX_SHORT_ANOMALIES: usize = 200;
/// The maximum length of reasons and explanations, in characters.
const SENTENCE_CHARACTERS: usize = 4000;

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
    promise: Option<Promise>,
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
    /// Those that are not shown in full.
    more_anomalies: &'a [Anomaly],
}

#[derive(Template)]
#[template(path = "report.html")]
struct RunPage<'a> {
    page: Page<'a>,
    dir: &'a RunPaths,
    run: &'a Run,
    verdict: &'a Verdict,
    metrics: &'a Metrics,
    errors: Errors,
    durability: Option<durability::Summary>,
    drawings: &'a [Drawing],
    /// The logs whose last lines are shown. A valid run has its logs only as files.
    logs: Vec<&'a Log>,
}

#[derive(Template)]
#[template(path = "history.html")]
struct HistoryPage<'a> {
    page: Page<'a>,
    verdict: &'a Verdict,
    remarks: &'a [String],
}

/// How a single history was checked.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryInfo {
    /// The name of the file, without its directory.
    pub name: String,
    /// The format of the file.
    pub format: String,
    /// The model, or the workload that recorded the history.
    pub model: String,
    /// The claim that was checked, such as `linearizable`.
    pub claim: String,
    /// Where the claim comes from, such as `named by --consistency`.
    pub claimed_by: String,
    /// Whether the events have timestamps.
    pub has_times: bool,
    /// Notes from reading the file.
    pub remarks: Vec<String>,
    /// The command that repeats the check.
    pub command: String,
}

impl<'a> Page<'a> {
    /// The heading: the outcome, compared with the expected one, or what happened in its place.
    fn heading(&self) -> &str {
        let failed = self.why.as_ref().filter(|why| why.cause == why::Cause::NotStarted);
        let expected = self.expectation.as_ref().map(|expectation| expectation.message.as_str());
        failed.map(|why| why.cause.title()).or(expected).unwrap_or(self.outcome)
    }

    /// The outcome whose colour and symbol the page has: a run that ended as expected has passed.
    fn colour(&self) -> &'static str {
        match self.expectation {
            Some(Expectation { is_met: true, .. }) => "valid",
            Some(_) if self.outcome == RunOutcome::Valid.name() => "violation",
            _ => self.outcome,
        }
    }

    /// The parts of a page that follow from the verdict, with the first sections.
    fn new(verdict: &'a Verdict, anomalies: Vec<AnomalyView<'a>>, why: Option<NoResult>) -> Self {
        let mut sections = Vec::from_iter(why.is_some().then_some(("why", "Why")));
        sections.extend((!anomalies.is_empty()).then_some(("anomalies", "Anomalies")));
        let outcome = verdict.outcome.name();
        let reason = clip(&verdict.reason, SENTENCE_CHARACTERS);
        let more_anomalies = &verdict.anomalies[anomalies.len()..];
        Self { outcome, reason, sections, why, anomalies, more_anomalies, ..Self::default() }
    }
}

impl RunPage<'_> {
    /// The name of the time that an operation takes.
    fn measure(&self) -> &'static str {
        if self.run.has_commands() { "Duration of commands" } else { "Response time" }
    }

    /// The injected faults of kinds that were not asked for, such as the restart after the load: `1 power`.
    fn added_faults(&self) -> String {
        let mut counts = BTreeMap::new();
        for fault in self.run.faults.iter().filter(|fault| fault.window.is_some()) {
            let is_named = self.verdict.faults.iter().any(|tally| tally.kind == fault.kind);
            if !is_named && !internal::situations::is_case(&fault.kind) {
                *counts.entry(&fault.kind).or_insert(0) += 1;
            }
        }
        Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {}", clip(kind, 60)))).join(", ")
    }
}

pub(crate) fn of_run(
    dir: &RunPaths,
    run: &Run,
    metrics: &Metrics,
    drawings: &[Drawing],
) -> askama::Result<String> {
    let (verdict, errors) = (&run.verdict, Errors::of(&run.history));
    let is_shown = |log: &&Log| verdict.outcome != RunOutcome::Valid && !log.tail.is_empty();
    let logs: Vec<&Log> = run.logs.iter().filter(is_shown).collect();
    let mut page = Page::new(verdict, anomaly::of_run(run), why::of_run(run, &errors));
    page.title =
        format!("{}: {} × {}, seed {}", page.outcome, verdict.target, verdict.workload, verdict.seed);
    page.promise.clone_from(&run.origin.promise);
    page.expectation = expect::compare(&run.info.expect, verdict);
    page.facts = context::facts(run, metrics);
    if first_of_each_kind(&verdict.anomalies).count() > 1 {
        let known = KnownKinds::of_run(&run.info.expect, run.origin.campaign.as_ref());
        page.facts.insert(0, Fact::new("Anomalies by kind", known.tally(&verdict.anomalies)));
    }
    page.problems = &run.problems;
    (page.repeat, page.repro) = ("Repeat this run", &verdict.repro);

    let durability = durability_of(run);
    page.sections.extend(durability.is_some().then_some(("durability", "Durability")));
    page.sections.extend((!run.assertions.rows.is_empty()).then_some(("assertions", "Assertions")));
    page.sections.push(("debugging", "Logs and trace"));
    page.sections.push(("behaviour", "Behaviour over time"));
    page.sections.extend([("coverage", "Coverage"), ("faults", "Faults")]);
    page.sections.extend((!logs.is_empty()).then_some(("logs", "Logs")));
    page.sections.push(("environment", "Environment and files"));
    Ok(printable(&RunPage { page, dir, run, verdict, metrics, errors, durability, drawings, logs }.render()?))
}

fn durability_of(run: &Run) -> Option<durability::Summary> {
    if run.verdict.workload != durability::NAME {
        return None;
    }
    durability::summary(&run.history).ok().filter(|summary| !summary.nodes.is_empty())
}

/// The page of a single history: the verdict, the checked claim, and the operations that prove the anomalies, with their line
/// numbers in the file. Without a run there are no faults, logs and plots.
pub(crate) fn of_history(verdict: &Verdict, info: &HistoryInfo, proof: &Proof) -> askama::Result<String> {
    let times =
        if info.has_times { "timestamps of the file" } else { "none; the order of the lines is used" };
    let mut page = Page::new(verdict, anomaly::of_history(verdict, proof), why::of_history(verdict));
    page.title = format!("{}: {}", page.outcome, clip(&info.name, 100));
    page.facts = vec![
        Fact::new("History", &info.name),
        Fact::new("Format", &info.format),
        Fact::new("Model", &info.model),
        Fact::new("Claim", format!("{}, {}", info.claim, info.claimed_by)),
        Fact::new("Operations", by_outcome(verdict.operations)),
        Fact::new("Times", times),
    ];
    (page.repeat, page.repro) = ("Repeat this check", &info.command);
    page.sections.push(("checks", "Checks"));
    Ok(printable(&HistoryPage { page, verdict, remarks: &info.remarks }.render()?))
}
