//! The summary of a run in plain text, for terminals and logs.

use checker::{Anomaly, CheckOutcome, FaultTally, RunOutcome, Verdict};
use history::RunPaths;

use crate::errors::{self, Errors};
use crate::faults::fault_name;
use crate::load_rate::LoadRate;
use crate::proof::{self, Proof};
use crate::text::{bytes, clip, grouped, printable, wrapped};
use crate::traffic::Traffic;

/// How many anomalies are shown.
const MAX_ANOMALIES: usize = 5;
/// How many operations are shown for each anomaly.
const MAX_OPERATIONS: usize = 12;
/// The maximum length of an explanation, in characters.
const EXPLANATION_CHARACTERS: usize = 1200;

/// The summary of a run: the outcome and its reason, anomalies, missing coverage, checks, faults, the path of the report, and the
/// command that repeats the run. If the outcome is `unknown`, or if fewer than half of the operations succeeded, it has the most
/// frequent errors, too. It ends with a line feed. Escape sequences in the output of the system under test are escaped.
///
/// `dir` is `None` for a single history, which has no run directory. Sentences are wrapped to `width` characters. Commands and
/// paths are not wrapped, so that they can be copied.
pub fn summary_within(verdict: &Verdict, dir: Option<&RunPaths>, width: Option<usize>) -> String {
    let proof = dir.map_or_else(Proof::default, |dir| Proof::of_run(verdict, dir));
    summary_with(verdict, dir, &proof, width)
}

/// Like [`summary_within`], for callers that have already read the operations of the anomalies.
pub fn summary_with(
    verdict: &Verdict,
    dir: Option<&RunPaths>,
    proof: &Proof,
    width: Option<usize>,
) -> String {
    let mut out = Output { text: String::new(), width };
    head(&mut out, verdict);
    if let Some(warning) = dir.and_then(LoadRate::of_run).and_then(|rate| rate.warning()) {
        out.wrapped("load    ", "        ", &warning);
    }
    if let Some(traffic) = dir.and_then(Traffic::of_run) {
        out.wrapped("network ", "        ", &traffic.words());
    }
    anomalies(&mut out, verdict, proof);
    // After a failure of the test environment missing coverage is only a consequence.
    if verdict.outcome != RunOutcome::Infrastructure {
        list(&mut out, "Missing coverage:", &verdict.coverage.missing);
    }
    if let Some(dir) = dir.filter(|_| errors::are_needed(verdict)) {
        let errors = Errors::of_run(dir).lines(width);
        out.text += &if errors.is_empty() { errors } else { format!("\n{errors}") };
    }
    checks(&mut out, verdict);
    faults(&mut out, verdict);
    if let Some(dir) = dir {
        out.line(&format!("\nreport  {}", dir.report().display()));
    }
    if !verdict.repro.is_empty() {
        out.line(&format!("repeat  {}", verdict.repro));
    }
    printable(&out.text)
}

/// The text, and the width to which sentences are wrapped.
struct Output {
    text: String,
    width: Option<usize>,
}

impl Output {
    fn line(&mut self, line: &str) {
        self.text += line;
        self.text.push('\n');
    }

    /// Appends a text with `first` before its first line and `next` before the others.
    fn wrapped(&mut self, first: &str, next: &str, text: &str) {
        self.text += &wrapped(first, next, text, self.width);
    }
}

/// Only the outcome and its reason.
pub fn headline(verdict: &Verdict) -> String {
    let mut out = Output { text: String::new(), width: None };
    reason(&mut out, verdict);
    printable(&out.text)
}

fn reason(out: &mut Output, verdict: &Verdict) {
    let (mark, word) = outcome_words(verdict.outcome);
    out.wrapped(&format!("{mark} {}: ", word.to_uppercase()), "  ", &verdict.reason);
}

/// A symbol for an outcome, and its name. The symbols can be distinguished without colours.
pub(crate) fn outcome_words(outcome: RunOutcome) -> (&'static str, &'static str) {
    match outcome {
        RunOutcome::Valid => ("✓", "valid"),
        RunOutcome::Violation => ("✗", "violation"),
        RunOutcome::Unknown => ("?", "unknown"),
        RunOutcome::Infrastructure => ("!", "infrastructure"),
    }
}

/// The name of a check's outcome.
pub(crate) fn check_word(outcome: CheckOutcome) -> &'static str {
    match outcome {
        CheckOutcome::Valid => "valid",
        CheckOutcome::Violation => "violation",
        CheckOutcome::Unknown => "unknown",
    }
}

/// How many faults were planned, skipped, injected, verified and effective.
pub(crate) fn by_phase(tally: &FaultTally) -> [String; 5] {
    [tally.planned, tally.skipped, tally.injected, tally.evidenced, tally.effective].map(grouped)
}

/// The kinds of faults as text.
pub(crate) fn nemesis_words(kinds: &[String]) -> String {
    let names: Vec<&str> = kinds.iter().map(|kind| fault_name(kind)).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

fn head(out: &mut Output, verdict: &Verdict) {
    reason(out, verdict);
    if !verdict.target.is_empty() {
        let run = format!(
            "{}: {} × {}, nemesis {}, seed {}",
            verdict.run_id,
            verdict.target,
            verdict.workload,
            nemesis_words(&verdict.nemesis),
            verdict.seed
        );
        out.line("");
        out.wrapped("run     ", "        ", &run);
    }
    let counts = &verdict.operations;
    let all = counts.all();
    out.line(&format!(
        "clients {} operations: {} ok, {} fail, {} info",
        grouped(all),
        grouped(counts.ok),
        grouped(counts.fail),
        grouped(counts.info)
    ));
}

fn anomalies(out: &mut Output, verdict: &Verdict, proof: &Proof) {
    let anomalies = &verdict.anomalies;
    for anomaly in anomalies.iter().take(MAX_ANOMALIES) {
        let key = anomaly.key.as_ref().map_or_else(String::new, |key| format!(", key {}", clip(key, 60)));
        let name = anomaly.name();
        let kind = if name == anomaly.kind { String::new() } else { format!(" ({})", anomaly.kind) };
        out.line(&format!("\n{} {name}{kind}{key}", anomaly.id));
        // The reason of the verdict is already in the first line.
        if anomaly.explanation != verdict.reason {
            out.wrapped("   ", "   ", &clip(&anomaly.explanation, EXPLANATION_CHARACTERS));
        }
        operations(out, anomaly, proof);
    }
    if anomalies.len() > MAX_ANOMALIES {
        out.line(&format!("\n   … and {} more in the report", anomalies.len() - MAX_ANOMALIES));
    }
}

/// A table of the operations that prove an anomaly, or only their indices if the history is not available.
fn operations(out: &mut Output, anomaly: &Anomaly, proof: &Proof) {
    let rows: Vec<_> = proof.operations(anomaly).take(MAX_OPERATIONS).map(|found| proof.row(found)).collect();
    if rows.is_empty() && !anomaly.operations.is_empty() {
        let numbers = anomaly.operations.iter().take(MAX_OPERATIONS).map(|index| format!(" #{index}"));
        out.line(&format!("   operations{}", numbers.collect::<String>()));
    }
    let is_used = |column: &usize| rows.iter().any(|row| !row[*column].is_empty());
    let columns: Vec<usize> = (0..proof::TITLES.len()).filter(is_used).collect();
    let titles: Vec<&str> = columns.iter().map(|column| proof::TITLES[*column]).collect();
    let cells = rows.iter().map(|row| columns.iter().map(|column| row[*column].clone()).collect());
    if !rows.is_empty() {
        let mut lines = Output { text: String::new(), width: None };
        table(&mut lines, &titles, cells.collect(), &[]);
        lines.text.lines().for_each(|line| out.line(format!("   {line}").trim_end()));
    }
    if anomaly.operations.len() > MAX_OPERATIONS {
        let more = anomaly.operations.len() - MAX_OPERATIONS;
        out.line(&format!("   … and {more} more in the report"));
    }
}

fn list(out: &mut Output, title: &str, items: &[String]) {
    if items.is_empty() {
        return;
    }
    out.line(&format!("\n{title}"));
    for item in items {
        out.wrapped("  - ", "    ", item);
    }
}

fn checks(out: &mut Output, verdict: &Verdict) {
    if verdict.checks.is_empty() {
        return;
    }
    let rows = verdict.checks.iter().map(|check| {
        vec![
            check.name.clone(),
            check_word(check.outcome).to_owned(),
            grouped(check.examined),
            format!("{} ms", grouped(check.duration_ms)),
            bytes(check.peak_memory_bytes),
            check.note.clone().unwrap_or_default(),
        ]
    });
    table(out, &["check", "outcome", "examined", "time", "memory", ""], rows.collect(), &[2, 3, 4]);
}

fn faults(out: &mut Output, verdict: &Verdict) {
    if verdict.faults.is_empty() {
        return;
    }
    let rows = verdict.faults.iter().map(|tally| {
        let mut row = vec![tally.kind.clone()];
        row.extend(
            [tally.planned, tally.skipped, tally.injected, tally.evidenced, tally.effective].map(grouped),
        );
        row
    });
    let titles = ["fault", "planned", "skipped", "injected", "verified", "effective"];
    table(out, &titles, rows.collect(), &[1, 2, 3, 4, 5]);
}

/// Writes a table. The columns `right` are aligned to the right. The last column is wrapped to the width of the output.
fn table(out: &mut Output, titles: &[&str], rows: Vec<Vec<String>>, right: &[usize]) {
    let rows: Vec<Vec<String>> = rows
        .into_iter()
        .map(|row| row.iter().map(|cell| printable(&cell.replace('\n', " "))).collect())
        .collect();
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.chain([titles[column].len()]).max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..titles.len()).map(width).collect();
    out.line("");
    let mut line = |cells: &[String]| {
        let padded = cells.iter().enumerate().map(|(column, cell)| {
            let width = widths[column];
            if right.contains(&column) { format!("{cell:>width$}") } else { format!("{cell:<width$}") }
        });
        let (last, before) = cells.split_last().expect("invariant: a table has columns");
        let before: String = padded.take(before.len()).map(|cell| cell + "  ").collect();
        let last = if right.contains(&(cells.len() - 1)) {
            format!("{last:>width$}", width = widths[cells.len() - 1])
        } else {
            last.clone()
        };
        let margin = " ".repeat(before.chars().count());
        out.wrapped(&before, &margin, &last);
    };
    line(&titles.iter().map(|title| (*title).to_owned()).collect::<Vec<_>>());
    rows.iter().for_each(|row| line(row));
}
