//! The summary of a run in plain text, for terminals and logs: the evidence, and then the [`Conclusion`].

use std::iter::once;
use std::ops::Range;

use checker::{Anomaly, CheckOutcome, CheckResult, FaultTally, RunOutcome, Verdict};
use history::{Operation, RunPaths};
use judge::ReasonParts;
use judge::crash_test::Sweep;
use judge::known::first_of_each_kind;
use judge::run::stored::open_verdict;
use judge::text::fault_name;

use crate::commands::{self, Execution};
use crate::conclusion::{self, Conclusion};
use crate::errors::{self, Errors};
use crate::evidence::{Evidence, terminal};
use crate::failure;
use crate::faults::tallies;
use crate::load::Run;
use crate::metrics::Stored;
use crate::proof::{self, Proof};
use crate::text::{by_outcome, bytes, clip, grouped, more, or_dash, plural, prefixed, printable, wrapped};
use crate::{crashes, order};

pub(crate) const MAX_ANOMALIES: usize = 5;
/// How many operations are shown for each anomaly.
const MAX_OPERATIONS: usize = 12;
/// How many lines of the output of a failed command are shown.
const MAX_OUTPUT_LINES: usize = 20;
/// The maximum length of an explanation, in characters.
pub(crate) const EXPLANATION_CHARACTERS: usize = 1200;

/// How a summary is printed.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// Sentences are wrapped to this many characters.
    pub width: Option<usize>,
    /// Whether it has several anomalies of one kind, and the whole tables of checks and faults.
    pub is_verbose: bool,
    /// What the caller adds to the verdict, each with a label of at most seven letters.
    pub rows: Vec<(&'static str, String)>,
}

impl Layout {
    pub(crate) fn labelled(&self, label: &str, text: &str) -> String {
        wrapped(&format!("{label:8}"), "        ", text, self.width)
    }

    /// The evidence, an empty line and the conclusion.
    pub(crate) fn finish(
        &self,
        evidence: &str,
        mut conclusion: Conclusion,
        outcome: RunOutcome,
        commands: &[(&str, String)],
    ) -> String {
        // The rows of the caller explain the exit code.
        conclusion.rows.splice(0..0, self.rows.iter().cloned());

        let evidence = evidence.trim_matches('\n');
        let separator = if evidence.is_empty() { "" } else { "\n\n" };
        printable(&format!("{evidence}{separator}{}", conclusion.for_terminal(outcome, commands, self.width)))
    }
}

/// The summary of a run: one anomaly of each kind, or what kept the run from a result; and the verdict in the last lines. It
/// ends with a line feed. Escape sequences in the output of the system under test are escaped.
///
/// `dir` is `None` for a single history, which has no run directory.
pub fn summary(verdict: &Verdict, dir: Option<&RunPaths>, layout: &Layout) -> String {
    summary_with(verdict, None, dir, None, layout)
}

/// Like [`summary`], for a verdict that `check` has just reached. `proof` is set if the operations of the anomalies have been read.
pub fn summary_with(
    verdict: &Verdict,
    reason: Option<&ReasonParts>,
    dir: Option<&RunPaths>,
    proof: Option<Proof>,
    layout: &Layout,
) -> String {
    let proof = proof.or_else(|| Some(Proof::of_run(verdict, dir?))).unwrap_or_default();
    let Some((dir, mut run)) = dir.and_then(|dir| Some((dir, Run::without_operations(dir, verdict).ok()?)))
    else {
        let reason = reason.cloned().unwrap_or_else(|| open_verdict(verdict.clone()).reason_parts);
        return of_history(verdict, &reason, &proof, layout);
    };

    if let Some(reason) = reason {
        run.reason.clone_from(reason);
    }
    match Sweep::read(dir) {
        Ok(Some(sweep)) => crashes::plain::summary(&run, dir, &sweep, layout),
        _ => of_run(&run, dir, &proof, layout),
    }
}

fn of_history(verdict: &Verdict, reason: &ReasonParts, proof: &Proof, layout: &Layout) -> String {
    let mut out = if layout.is_verbose { operation_counts(verdict, layout) } else { String::new() };
    out += &anomalies(verdict, None, proof, layout);
    out += &missing_coverage(verdict, reason, layout);
    out += &checks(verdict, reason, layout);

    let conclusion = Conclusion::of_history(verdict, reason, failure::of_history(verdict, proof).first());
    layout.finish(&out, conclusion, verdict.outcome, &[])
}

fn of_run(run: &Run, dir: &RunPaths, proof: &Proof, layout: &Layout) -> String {
    let verdict = &run.verdict;
    let first = verdict.anomalies.first();
    let errors = if errors::are_needed(verdict) { Errors::of_run(dir, run) } else { Errors::default() };
    let stored = Stored::read(dir);

    let mut conclusion = Conclusion::of_run(run, &errors);
    let mut out = String::new();

    let figures = figures(run, stored.as_ref());
    if layout.is_verbose {
        let nemesis = nemesis_words(&verdict.nemesis);
        out += &layout
            .labelled("run", &format!("{}: {}, nemesis {nemesis}", verdict.run_id, conclusion::system(run)));
        out += &operation_counts(verdict, layout);
        if verdict.outcome == RunOutcome::Violation {
            out.extend(run.reason.remarks.iter().map(|remark| layout.labelled("remark", remark)));
        }
        out.extend(
            figures
                .iter()
                .chain(&details(run, stored.as_ref()))
                .map(|(label, text)| layout.labelled(label, text)),
        );
    } else if verdict.outcome == RunOutcome::Valid {
        conclusion.rows.splice(0..0, figures);
    }
    if verdict.outcome == RunOutcome::Valid {
        conclusion.rows.extend(conclusion::valid::gaps(run));
    }

    out += &anomalies(verdict, Some(run), proof, layout);
    out += &missing_coverage(verdict, &run.reason, layout);
    out += &prefixed("\n", &errors.lines(layout.width));
    out += &checks(verdict, &run.reason, layout);
    out += &faults(run, layout);

    let mut commands = Vec::from_iter(report_path(dir));
    commands.extend(failure_path(dir, run));
    commands.extend(first.map(|first| ("logs", crate::merged::logs_of_anomaly(dir, first))));
    let logs = run.deciding_failure().and_then(|failure| crate::merged::logs_of_doubt(&dir.dir, failure));
    commands.extend(logs.map(|command| ("logs", command)));
    commands.extend((!verdict.repro.is_empty()).then(|| ("repeat", run.short_repro())));
    layout.finish(&out, conclusion, verdict.outcome, &commands)
}

/// `None` if the disk was too full for a report.
pub(crate) fn report_path(dir: &RunPaths) -> Option<(&'static str, String)> {
    dir.report().is_file().then(|| ("report", dir.report().display().to_string()))
}

/// The Markdown file, if a failure has decided the outcome.
pub(crate) fn failure_path(dir: &RunPaths, run: &Run) -> Option<(&'static str, String)> {
    let path = dir.dir.join(failure::markdown::NAME);
    (run.deciding_failure().is_some() && path.is_file()).then(|| ("issue", path.display().to_string()))
}

fn operation_counts(verdict: &Verdict, layout: &Layout) -> String {
    let has_commands = verdict.checks.iter().any(|check| check.name == checker::commands::NAME);

    let counts = verdict.operations;
    if has_commands {
        return layout.labelled("tests", &commands::by_result(counts));
    }
    layout.labelled(
        "clients",
        &format!("{}: {}", plural(counts.all() as usize, "operation"), by_outcome(counts)),
    )
}

/// What a reader of a valid run wants to know, with labels.
fn figures(run: &Run, stored: Option<&Stored>) -> Vec<(&'static str, String)> {
    let times = stored.and_then(|stored| stored.response_time.as_ref());
    let time = match run.has_commands() {
        true => times
            .and_then(|times| times.quantiles())
            .map(|words| ("time", format!("duration of commands {words}"))),
        false => times.and_then(|times| times.words()).map(|words| ("latency", words)),
    };

    let mut rows =
        Vec::from_iter(Some(("faults", conclusion::by_kind(run))).filter(|(_, kinds)| !kinds.is_empty()));
    rows.extend(time);
    rows.extend(
        stored.and_then(|stored| stored.messages.as_ref()).map(|traffic| ("network", traffic.words())),
    );
    rows.extend(run.assertions.reached().map(|words| ("reached", words)));
    rows
}

/// The same for `--verbose`.
fn details(run: &Run, stored: Option<&Stored>) -> Vec<(&'static str, String)> {
    let Some(Stored { pace, situations, .. }) = stored else { return Vec::new() };
    let warning = pace.filter(|_| !run.has_commands()).and_then(|rate| rate.warning());

    let mut rows = Vec::from_iter(warning.map(|warning| ("load", warning)));
    rows.extend(crate::situations::words(situations).map(|words| ("reached", words)));
    rows
}

/// The first missing requirement is in the verdict. Below a violation, or a failure of the environment, all are only consequences.
fn missing_coverage(verdict: &Verdict, reason: &ReasonParts, layout: &Layout) -> String {
    let missing = &verdict.coverage.missing;
    let is_shown = match verdict.outcome {
        RunOutcome::Unknown => missing.iter().any(|one| !reason.has(one)) || layout.is_verbose,
        RunOutcome::Violation => layout.is_verbose,
        RunOutcome::Valid | RunOutcome::Infrastructure => false,
    };

    let lines =
        missing.iter().filter(|_| is_shown).map(|missing| wrapped("  - ", "    ", missing, layout.width));
    prefixed("\nMissing coverage:\n", &String::from_iter(lines))
}

/// Only the outcome and its reason.
pub fn headline(verdict: &Verdict) -> String {
    printable(&wrapped(&conclusion::mark(verdict.outcome), "  ", &verdict.reason, None))
}

/// How many faults were planned, skipped, injected, verified and effective.
pub(crate) fn by_phase(tally: &FaultTally) -> [String; 5] {
    [tally.planned, tally.skipped, tally.injected, tally.evidenced, tally.effective].map(grouped)
}

pub(crate) fn nemesis_words(kinds: &[String]) -> String {
    let names: Vec<&str> = kinds.iter().map(|kind| fault_name(kind)).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// The first anomalies with their proofs.
fn anomalies(verdict: &Verdict, run: Option<&Run>, proof: &Proof, layout: &Layout) -> String {
    let all = &verdict.anomalies;
    let shown: Vec<&Anomaly> = match layout.is_verbose {
        true => all.iter().take(MAX_ANOMALIES).collect(),
        false => first_of_each_kind(all).take(MAX_ANOMALIES).collect(),
    };
    run.inspect(|run| terminal::read_logs(run, &shown, proof));

    let described = shown.iter().enumerate().map(|(at, found)| anomaly(found, at == 0, run, proof, layout));
    let mut out = String::from_iter(described);
    let omitted = order::omitted(all, MAX_ANOMALIES, "the report").filter(|_| layout.is_verbose);
    out.extend(omitted.map(|line| wrapped("\n   ", "   ", &line, layout.width)));
    out
}

/// An anomaly with a table of the operations that prove it, or only their indices if the history is not available. Of the first
/// one, it has only what the conclusion lacks.
fn anomaly(anomaly: &Anomaly, is_first: bool, run: Option<&Run>, proof: &Proof, layout: &Layout) -> String {
    let width = layout.width;
    let mut out = format!("\n{}\n", heading(anomaly));
    if !is_first {
        out += &wrapped("   ", "   ", &clip(&anomaly.explanation, EXPLANATION_CHARACTERS), width);
    }

    // These facts are about the time at which an anomaly was seen, and one that lasts began earlier.
    let failure = run.and_then(|run| run.failures.iter().find(|failure| failure.id == anomaly.id));
    let lasts = failure.and_then(|failure| failure.period).is_some_and(|period| period.lasts);
    let found: Vec<_> = proof.operations(anomaly).cloned().collect();
    out.extend(run.filter(|_| !lasts).map(|run| terminal::lines(run, &Evidence::of(anomaly, &found), width)));

    let is_in_conclusion = is_first && failure.is_some_and(|failure| failure.omitted_operations == 0);
    if layout.is_verbose || !is_in_conclusion {
        out += &operations(anomaly, proof);
    }

    let has_failed =
        |one: &&Operation| commands::has_failed(anomaly) && anomaly.operations.last() == Some(&one.index);
    for execution in found.iter().filter(has_failed).filter_map(Execution::of) {
        out += &prefixed("\n", &execution.last_lines(MAX_OUTPUT_LINES, "   | "));
    }
    out
}

/// `A1 stale read (stale), key k7`.
pub(crate) fn heading(anomaly: &Anomaly) -> String {
    let key = anomaly.key.as_ref().map_or_else(String::new, |key| format!(", key {}", clip(key, 60)));
    let kind = if anomaly.name() == anomaly.kind { "" } else { &format!(" ({})", anomaly.kind) };
    format!("{} {}{kind}{key}", anomaly.id, anomaly.name())
}

/// The indented table of the operations that prove an anomaly.
pub(crate) fn operations(anomaly: &Anomaly, proof: &Proof) -> String {
    let operations: Vec<_> = proof.operations(anomaly).cloned().collect();
    let evidence = Evidence::of(anomaly, &operations);
    let mut out = String::new();

    let shown = proof::shown(anomaly, MAX_OPERATIONS);
    let found = proof.operations(anomaly).filter(|found| shown.contains(&found.index));
    let rows: Vec<_> = found.map(|found| proof.row(&evidence, found)).collect();
    if rows.is_empty() && !anomaly.operations.is_empty() {
        let numbers = shown.iter().map(|index| format!(" #{index}"));
        out += &format!("   operations{}\n", numbers.collect::<String>());
    }
    let used = || (0..proof::TITLES.len()).filter(|column| rows.iter().any(|row| !row[*column].is_empty()));
    let titles: Vec<&str> = used().map(|column| proof::TITLES[column]).collect();
    let cells = rows.iter().map(|row| used().map(|column| row[column].clone()).collect());
    out.extend(table(&titles, cells.collect(), 0..0, None).lines().map(|line| prefixed("   ", line) + "\n"));
    out + &prefixed("   ", &more(anomaly.operations.len(), MAX_OPERATIONS, "in the report"))
}

/// Without `--verbose` only the checks that have decided the outcome, if their notes add to the verdict.
fn checks(verdict: &Verdict, reason: &ReasonParts, layout: &Layout) -> String {
    let explains = |check: &CheckResult| {
        let has_news = check.note.is_some() && !reason.checks.contains(&check.name);
        match check.outcome {
            CheckOutcome::Unknown => has_news && verdict.outcome == RunOutcome::Unknown,
            CheckOutcome::Violation => has_news,
            CheckOutcome::Valid => false,
        }
    };

    let rows = verdict.checks.iter().filter(|check| layout.is_verbose || explains(check)).map(|check| {
        vec![
            check.name.clone(),
            check.shown_outcome().to_owned(),
            grouped(check.examined),
            // A check that is not measured has zeros, too.
            or_dash((check.duration_ms > 0).then(|| format!("{} ms", grouped(check.duration_ms)))),
            or_dash((check.peak_memory_bytes > 0).then(|| bytes(check.peak_memory_bytes))),
            check.note.clone().unwrap_or_default(),
        ]
    });
    table(&["check", "outcome", "examined", "time", "memory", ""], rows.collect(), 2..5, layout.width)
}

/// Without `--verbose` only the faults without an effect, if the outcome is open.
fn faults(run: &Run, layout: &Layout) -> String {
    let explains = |tally: &FaultTally| run.verdict.outcome == RunOutcome::Unknown && tally.effective == 0;

    let shown = tallies(run).into_iter().filter(|tally| layout.is_verbose || explains(tally));
    let rows = shown.map(|tally| once(tally.kind.clone()).chain(by_phase(&tally)).collect());
    table(
        &["fault", "planned", "skipped", "injected", "verified", "effective"],
        rows.collect(),
        1..6,
        layout.width,
    )
}

/// A table after an empty line; nothing without rows. The columns `right` are aligned to the right. The last column is wrapped.
pub(crate) fn table(
    titles: &[&str],
    mut rows: Vec<Vec<String>>,
    right: Range<usize>,
    width: Option<usize>,
) -> String {
    if rows.is_empty() {
        return String::new();
    }
    rows.insert(0, titles.iter().map(|title| (*title).to_owned()).collect());
    rows.iter_mut().flatten().for_each(|cell| *cell = printable(&cell.replace('\n', " ")));
    // Blanks after the last column would count when it is wrapped, and a note may be longer than any width that Rust can format.
    for column in (0..titles.len()).filter(|column| column + 1 < titles.len() || right.contains(column)) {
        let size = rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
        for cell in rows.iter_mut().map(|row| &mut row[column]) {
            *cell = if right.contains(&column) { format!("{cell:>size$}") } else { format!("{cell:size$}") };
        }
    }
    rows.iter().filter_map(|row| row.split_last()).fold("\n".to_owned(), |out, (last, before)| {
        let before: String = before.iter().flat_map(|cell| [cell, "  "]).collect();
        out + &wrapped(&before, &" ".repeat(before.chars().count()), last, width)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_coverage_is_listed_below_a_violation_only_on_request() {
        let mut verdict = judge::Decision::of_counted(None, checker::Counts::default(), Vec::new()).render();
        verdict.coverage.missing = vec!["too few".to_owned(); 22];
        let listed = |verdict: &Verdict, is_verbose| {
            summary(verdict, None, &Layout { is_verbose, ..Layout::default() }).matches("too few").count()
        };
        assert_eq!(listed(&verdict, false), 22);

        verdict.outcome = RunOutcome::Violation;
        assert_eq!([false, true].map(|is_verbose| listed(&verdict, is_verbose)), [0, 22]);
    }

    #[test]
    fn long_note_does_not_change_the_other_rows_of_a_table() {
        let rows = vec![vec!["a".into(), "two  blanks".into()], vec!["b".into(), "x".repeat(70_000)]];
        let text = table(&["check", ""], rows, 0..0, Some(80));
        assert_eq!(text.lines().nth(2), Some("a      two  blanks"));
    }
}
