//! The HTML pages: `report.html` of a run, the page of a single history, and `index.html` of a campaign.
//!
//! The first screen is the answer: the [`Conclusion`], the system, the commands to go on with, the proof or what was tested, and the
//! timeline. Below it only the response time is visible; everything else is in a [`fold`]. This module decides what is shown, and the
//! templates format it. At the end [`printable`] escapes all invisible characters of the page.

mod anomaly;
mod campaign;
mod context;
mod crashes;
mod moments;
mod near;
mod tables;
mod tested;

use askama::Template;
use checker::{Anomaly, RunOutcome, Verdict, durability};
use history::RunPaths;
use judge::ReasonParts;
use judge::failure::Failure;
use judge::known::{first_of_each_kind, is_known};
use judge::origin::Promise;
use judge::run::stored::open_verdict;

use self::anomaly::AnomalyView;
use self::context::Fact;
use self::tested::Tested;
use crate::conclusion::{self, Conclusion};
use crate::diagram::Diagram;
use crate::errors::Errors;
use crate::expect::{self, Expectation};
use crate::failure::{self, plain};
use crate::instruction::Instruction;
use crate::load::Run;
use crate::logs::Log;
use crate::metrics::Metrics;
use crate::order::tally;
use crate::plots::Drawing;
use crate::proof::Proof;
use crate::recording::{self, Plots, Recording};
use crate::text::{self, SENTENCE_CHARACTERS, by_outcome, clip, grouped, joined, plural, printable};
use crate::why::{self, NoResult};

pub(crate) use self::campaign::render as campaign;
pub(crate) use self::crashes::render as of_sweep;

/// How many anomalies have one line each, after those that are shown in full.
const MAX_SHORT_ANOMALIES: usize = 200;
/// The maximum length of a headline, in characters: about two lines.
const HEADLINE_CHARACTERS: usize = 200;

/// What the advice of a command calls the page.
const THIS_PAGE: &str = "this page";

/// How many errors of clients are listed.
const MAX_ERRORS: usize = 10;

/// The style sheet of pages, in addition to that of plots.
pub(crate) const STYLE: &str = include_str!("../templates/page.css");

/// The parts that the pages of runs and of single histories have in common: `layout.html`.
#[derive(Default)]
struct Page<'a> {
    outcome: &'static str,
    title: String,
    conclusion: Conclusion,
    /// The violation or the doubt that the conclusion shows.
    failure: Option<&'a Failure>,
    promise: Option<Promise>,
    expectation: Option<Expectation>,
    /// What was tested, in one line.
    facts: Vec<Fact>,
    /// The commands with which a reader goes on, each with a short label.
    commands: Vec<(&'static str, Instruction)>,
    /// The drawing that proves the first anomaly, with its name for assistive technology.
    diagram: Option<(String, Diagram)>,
    /// In its place: the output of the command that failed, with its heading.
    output: Option<(String, String)>,
    why: Option<NoResult>,
    problems: &'a [String],
    /// The line that stands for the folded anomalies.
    about_anomalies: String,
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
    tested: Option<Tested>,
    configuration: Vec<Fact>,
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
    /// How the file was read.
    reading: Vec<Fact>,
    remarks: &'a [String],
    plots: Plots,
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
    /// The parts of the reason of the verdict.
    pub reason: Option<ReasonParts>,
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
        failed.map(|_| "failed start").or(expected).unwrap_or(self.outcome)
    }

    /// The outcome whose colour and symbol the page has: a run that ended as expected has passed.
    fn colour(&self) -> &'static str {
        match self.expectation {
            Some(Expectation { is_met: true, .. }) => "valid",
            Some(_) if self.outcome == RunOutcome::Valid.name() => "violation",
            _ => self.outcome,
        }
    }

    /// The sentences below the headline.
    fn paragraph(&self) -> String {
        joined(&[&clip(&self.conclusion.text, SENTENCE_CHARACTERS), &self.conclusion.extent], " ")
    }

    /// The lines of the server with their heading, unless the output of a command takes their place.
    fn log(&self) -> Option<(String, String)> {
        let lines = &self.failure.filter(|failure| self.output.is_none() && !failure.log.is_empty())?.log;
        Some((plain::log_title(lines), plain::log(lines)))
    }

    /// The parts of a page that follow from the verdict.
    fn new(verdict: &Verdict, mut conclusion: Conclusion, why: Option<NoResult>) -> Self {
        let headline = clip(&conclusion.headline, HEADLINE_CHARACTERS);
        if headline != conclusion.headline {
            conclusion.text = joined(&[&conclusion.headline, &conclusion.text], " ");
            conclusion.headline = why.as_ref().map_or(headline, |why| why.cause.headline().to_owned());
        }
        Self { outcome: verdict.outcome.name(), conclusion, why, ..Self::default() }
    }

    fn add_anomalies(
        &mut self,
        verdict: &'a Verdict,
        mut views: Vec<AnomalyView<'a>>,
        known: &dyn Fn(&str) -> bool,
    ) {
        if let Some(first) = views.first_mut() {
            self.take_proof(first);
        }

        let moments = || views.iter().flat_map(|view| &view.run.moments);
        let has_lines = moments().any(|moment| !moment.log.is_empty())
            || views.iter().any(|view| !view.run.mentions.lines.is_empty());
        let contents =
            [(moments().any(|moment| !moment.events.is_empty()), "events"), (has_lines, "log lines")];
        let contents =
            Vec::from_iter(contents.iter().filter(|(is_there, _)| *is_there).map(|(_, name)| *name));

        self.about_anomalies = match first_of_each_kind(&verdict.anomalies).count() {
            0 | 1 => {
                plural(verdict.anomalies.len(), "proof") + &text::prefixed(" with ", &contents.join(" and "))
            }
            _ => format!("the proofs, by kind: {}", tally(known, &verdict.anomalies)),
        };
        self.more_anomalies = &verdict.anomalies[views.len()..];
        self.anomalies = views;
    }

    /// Moves what shows an anomaly best to the first screen.
    fn take_proof(&mut self, view: &mut AnomalyView<'_>) {
        if !view.outputs.is_empty() {
            self.output = Some(view.outputs.remove(0));
        } else if !view.drawings.is_empty() {
            self.diagram = Some(view.drawings.remove(0));
        }
    }
}

/// The HTML that begins a folded section. `line` says what is in it. The template closes `details` and `section`.
pub(crate) fn fold(id: &str, title: impl AsRef<str>, line: impl AsRef<str>) -> String {
    let title = crate::code_spans::html(title);
    let line = crate::code_spans::html(line);
    format!(
        "<section id=\"{id}\" class=\"fold\" aria-labelledby=\"h-{id}\"><details class=\"matters\">\n\
         <summary><h2 id=\"h-{id}\">{title}</h2> {line}</summary>"
    )
}

impl RunPage<'_> {
    /// The name of the time that an operation takes.
    fn measure(&self) -> &'static str {
        if self.run.has_commands() { "Duration of commands" } else { "Response time" }
    }

    fn about_coverage(&self) -> String {
        let noun = if self.run.has_commands() { "execution" } else { "operation" };
        let operations = plural(self.metrics.operations.all() as usize, noun);
        format!(
            "{operations} and their errors, faults by kind, {}",
            plural(self.verdict.checks.len(), "check")
        )
    }

    fn about_faults(&self) -> String {
        joined(&[&conclusion::injected(self.run), "events of the cluster"], ", and ")
    }

    fn about_assertions(&self) -> String {
        format!("{} of nodes and commands", plural(self.run.assertions.rows.len(), "assertion"))
    }
}

fn about_durability(summary: &durability::Summary) -> String {
    format!("{} of {} acknowledged writes survived", grouped(summary.survived), grouped(summary.acknowledged))
}

pub(crate) fn of_run(
    dir: &RunPaths,
    run: &Run,
    metrics: &Metrics,
    drawings: &[Drawing],
) -> askama::Result<String> {
    let verdict = &run.verdict;
    let errors = Errors::outside(&run.history, run.ignored_outage());
    let first = verdict.anomalies.first();

    let mut page = Page::new(verdict, Conclusion::of_run(run, &errors), why::of_run(run, &errors));
    let known = |kind: &str| is_known(kind, &run.info.expect, run.origin.campaign.as_ref());
    page.add_anomalies(verdict, anomaly::of_run(run), &known);
    page.title =
        format!("{}: {} × {}, seed {}", page.outcome, verdict.target, verdict.workload, verdict.seed);
    page.promise.clone_from(&run.origin.promise);
    page.expectation = expect::compare(&run.info.expect, verdict);
    page.failure = run.deciding_failure();
    page.facts = context::system(run);
    page.conclusion.rows.extend(run.incidents.failed_tests());
    page.problems = &run.problems;
    page.commands.push(("Repeat", run.repeat(THIS_PAGE)));
    let of_doubt = run.deciding_failure().and_then(|failure| crate::merged::logs_of_doubt(".", failure));
    let logs = first.map(|_| crate::merged::logs_command(".", first)).into_iter().chain(of_doubt);
    page.commands.extend(logs.map(|command| ("Logs", Instruction::beside(&command, THIS_PAGE))));

    let tested = (verdict.outcome == RunOutcome::Valid).then(|| Tested::of(run, metrics));

    let is_shown = |log: &&Log| verdict.outcome != RunOutcome::Valid && !log.tail.is_empty();
    let logs = Vec::from_iter(run.logs.iter().filter(is_shown));
    let configuration =
        Vec::from_iter(context::options(run, metrics).into_iter().chain(context::environment(run)));
    let durability = durability_of(run);
    let page = RunPage {
        page,
        dir,
        run,
        verdict,
        metrics,
        errors,
        tested,
        configuration,
        durability,
        drawings,
        logs,
    };
    Ok(printable(&page.render()?))
}

fn durability_of(run: &Run) -> Option<durability::Summary> {
    if run.verdict.workload != durability::NAME {
        return None;
    }
    durability::summary(&run.history).ok().filter(|summary| !summary.nodes.is_empty())
}

/// The page of a single history: the verdict, the checked claim, and the operations that prove the anomalies, with their line
/// numbers in the file. A file with timestamps also gets plots.
pub(crate) fn of_history(
    verdict: &Verdict,
    info: &HistoryInfo,
    proof: &Proof,
    recording: Recording,
) -> askama::Result<String> {
    let times =
        if info.has_times { "timestamps of the file" } else { "none; the order of the lines is used" };
    let why = why::of_history(verdict);
    let reason = info.reason.clone().unwrap_or_else(|| open_verdict(verdict.clone()).reason_parts);
    let mut conclusion =
        Conclusion::of_history(verdict, &reason, failure::of_history(verdict, proof).first());
    conclusion.rows.extend(why.as_ref().map(|why| ("next", why.next.clone())));

    let faults = recording.faults();
    let place = verdict.anomalies.first().and_then(|first| {
        recording::place_among(&faults, first, &Vec::from_iter(proof.operations(first).cloned()))
    });
    conclusion.rows.extend(place.map(|place| ("faults", place)));

    let mut page = Page::new(verdict, conclusion, why);
    page.add_anomalies(verdict, anomaly::of_history(verdict, proof, &faults), &|_| false);
    page.title = format!("{}: {}", page.outcome, clip(&info.name, 100));
    page.facts = vec![
        Fact::new("History", &info.name),
        Fact::new("Model", &info.model),
        Fact::new("Claim", format!("{}, {}", info.claim, info.claimed_by)),
    ];
    page.commands.push((
        "Repeat",
        Instruction::new(&info.command, "It needs the history, which this page does not contain."),
    ));

    let reading = vec![
        Fact::new("Format", &info.format),
        Fact::new("Operations", by_outcome(verdict.operations)),
        Fact::new("Times", times),
    ];
    let plots = if info.has_times { recording.draw(verdict) } else { Plots::default() };
    Ok(printable(&HistoryPage { page, verdict, reading, remarks: &info.remarks, plots }.render()?))
}
