//! The summary of a run in plain text, for terminals and logs.

use std::iter::once;
use std::ops::Range;

use checker::{Anomaly, FaultTally, RunOutcome, Verdict};
use history::RunPaths;

use crate::assertions::Assertions;
use crate::commands::{self, Execution};
use crate::crashes::{self, Sweep};
use crate::errors::{self, Errors};
use crate::evidence::Evidence;
use crate::evidence::terminal::Records;
use crate::faults::fault_name;
use crate::metrics::Stored;
use crate::order;
use crate::proof::{self, Proof};
use crate::text::{by_outcome, bytes, clip, grouped, more, or_dash, plural, prefixed, printable, wrapped};

pub(crate) const MAX_ANOMALIES: usize = 5;
/// How many operations are shown for each anomaly.
const MAX_OPERATIONS: usize = 12;
/// How many lines of the output of a failed command are shown.
const MAX_OUTPUT_LINES: usize = 20;
/// Below a violation, more lines of missing coverage than these are only counted.
const MAX_MISSING: usize = 2;
/// The maximum length of an explanation, in characters.
pub(crate) const EXPLANATION_CHARACTERS: usize = 1200;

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
    if let Some(dir) = dir
        && let Ok(Some(sweep)) = Sweep::read(dir)
    {
        return crashes::plain::summary(verdict, dir, &sweep, width);
    }

    let labelled = |label: &str, text: &str| wrapped(&format!("{label:8}"), "        ", text, width);
    let Verdict { run_id, target, workload, nemesis, seed, operations, anomalies, .. } = verdict;
    let mut out = reason(verdict, width);
    if !target.is_empty() {
        let run = format!("{run_id}: {target} × {workload}, nemesis {}, seed {seed}", nemesis_words(nemesis));
        out += &format!("\n{}", labelled("run", &run));
    }
    let has_commands = verdict.checks.iter().any(|check| check.name == checker::commands::NAME);
    let (label, noun) = if has_commands { ("tests", "execution") } else { ("clients", "operation") };
    out += &format!("{label:8}{}: {}\n", plural(operations.all() as usize, noun), by_outcome(*operations));
    if let Some(Stored { pace, response_time, messages, situations }) = dir.and_then(Stored::read) {
        if has_commands {
            let durations = response_time.and_then(|times| times.quantiles());
            out.extend(durations.map(|words| labelled("time", &format!("duration of commands {words}"))));
        } else {
            out.extend(
                response_time.and_then(|times| times.words()).map(|words| labelled("latency", &words)),
            );
            out.extend(pace.and_then(|rate| rate.warning()).map(|warning| labelled("load", &warning)));
        }
        out.extend(messages.map(|traffic| labelled("network", &traffic.words())));
        out.extend(crate::situations::words(&situations).map(|words| labelled("reached", &words)));
    }
    let reached = dir.and_then(|dir| Assertions::read(dir, &mut Vec::new()).reached());
    out.extend(reached.map(|words| labelled("reached", &words)));

    let read = |dir| Records::read(dir, anomalies.iter().take(MAX_ANOMALIES), proof);
    let records = dir.filter(|_| !anomalies.is_empty()).map(read).unwrap_or_default();
    out.extend(
        anomalies.iter().take(MAX_ANOMALIES).map(|found| anomaly(verdict, found, proof, &records, width)),
    );
    if let Some(line) = order::omitted(anomalies, MAX_ANOMALIES, "the report") {
        out += &wrapped("\n   ", "   ", &line, width);
    }
    out += &missing_coverage(verdict, width);
    if let Some(dir) = dir.filter(|_| errors::are_needed(verdict)) {
        out += &prefixed("\n", &Errors::of_run(dir).lines(width));
    }
    out += &checks_and_faults(verdict, width);
    // A full disk leaves no report.
    let report = dir.map(RunPaths::report).filter(|report| report.is_file());
    out.extend(report.map(|report| format!("\nreport  {}\n", report.display())));
    out.extend(dir.zip(anomalies.first()).map(|(dir, first)| crate::merged::summary_lines(dir, first)));
    if !verdict.repro.is_empty() {
        out += &format!("repeat  {}\n", verdict.repro);
    }
    printable(&out)
}

fn missing_coverage(verdict: &Verdict, width: Option<usize>) -> String {
    let missing = &verdict.coverage.missing;
    match verdict.outcome {
        _ if missing.is_empty() => String::new(),
        // After a failure of the test environment missing coverage is only a consequence.
        RunOutcome::Infrastructure => String::new(),
        // A violation needs no coverage, and is often the reason why it is missing.
        RunOutcome::Violation if missing.len() > MAX_MISSING => {
            let text =
                format!("{} requirements, listed in the report. The violation holds anyway.", missing.len());
            wrapped("\nMissing coverage: ", "  ", &text, width)
        }
        _ => {
            let lines: String =
                missing.iter().map(|missing| wrapped("  - ", "    ", missing, width)).collect();
            format!("\nMissing coverage:\n{lines}")
        }
    }
}

/// Only the outcome and its reason.
pub fn headline(verdict: &Verdict) -> String {
    printable(&reason(verdict, None))
}

pub(crate) fn reason(verdict: &Verdict, width: Option<usize>) -> String {
    // The symbols can be distinguished without colours.
    let mark = match verdict.outcome {
        RunOutcome::Valid => '✓',
        RunOutcome::Violation => '✗',
        RunOutcome::Unknown => '?',
        RunOutcome::Infrastructure => '!',
    };
    wrapped(&format!("{mark} {}: ", verdict.outcome.name().to_uppercase()), "  ", &verdict.reason, width)
}

/// How many faults were planned, skipped, injected, verified and effective.
pub(crate) fn by_phase(tally: &FaultTally) -> [String; 5] {
    [tally.planned, tally.skipped, tally.injected, tally.evidenced, tally.effective].map(grouped)
}

pub(crate) fn nemesis_words(kinds: &[String]) -> String {
    let names: Vec<&str> = kinds.iter().map(|kind| fault_name(kind)).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// An anomaly with a table of the operations that prove it, or only their indices if the history is not available.
fn anomaly(
    verdict: &Verdict,
    anomaly: &Anomaly,
    proof: &Proof,
    records: &Records,
    width: Option<usize>,
) -> String {
    let mut out = format!("\n{}\n", heading(anomaly));
    // The reason of the verdict is already in the first line.
    if !verdict.reason.starts_with(&anomaly.explanation) {
        out += &wrapped("   ", "   ", &clip(&anomaly.explanation, EXPLANATION_CHARACTERS), width);
    }
    let found: Vec<_> = proof.operations(anomaly).cloned().collect();
    out += &records.lines(&Evidence::of(anomaly, &found), width);
    out += &operations(anomaly, proof);

    for execution in found.iter().filter(|_| commands::has_failed(anomaly)).filter_map(Execution::of) {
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

fn checks_and_faults(verdict: &Verdict, width: Option<usize>) -> String {
    let checks = verdict.checks.iter().map(|check| {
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
    let faults = verdict.faults.iter().map(|tally| once(tally.kind.clone()).chain(by_phase(tally)).collect());
    let phases = ["fault", "planned", "skipped", "injected", "verified", "effective"];
    table(&["check", "outcome", "examined", "time", "memory", ""], checks.collect(), 2..5, width)
        + &table(&phases, faults.collect(), 1..6, width)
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
    fn missing_coverage_is_only_counted_below_a_violation() {
        let mut verdict = checker::decide_counted(None, checker::Counts::default(), Vec::new());
        verdict.coverage.missing = vec!["too few".to_owned(); 22];
        assert_eq!(summary_within(&verdict, None, None).matches("too few").count(), 22);

        verdict.outcome = RunOutcome::Violation;
        let text = summary_within(&verdict, None, None);
        assert!(text.contains("22 requirements") && !text.contains("too few"), "{text}");
    }

    #[test]
    fn long_note_does_not_change_the_other_rows_of_a_table() {
        let rows = vec![vec!["a".into(), "two  blanks".into()], vec!["b".into(), "x".repeat(70_000)]];
        let text = table(&["check", ""], rows, 0..0, Some(80));
        assert_eq!(text.lines().nth(2), Some("a      two  blanks"));
    }
}
