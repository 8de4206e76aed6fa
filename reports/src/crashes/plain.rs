//! A sweep in plain text, for terminals and `junit.xml`.

use std::path::Path;

use checker::{RunOutcome, Verdict};
use history::RunPaths;

use super::entry::{self, Entry};
use super::{Standing, Sweep, file_operations};
use crate::logs::sources::Sources;
use crate::summary::{self, EXPLANATION_CHARACTERS, MAX_ANOMALIES};
use crate::text::{by_outcome, clip, grouped, joined, plural, printable, shortened, span_ms, wrapped};

/// How many file operations are shown for a violation.
const MAX_FILE_OPERATIONS: usize = 8;
/// The maximum length of the explanation of a finding that is not shown in full, in characters.
const SHORT_CHARACTERS: usize = 240;

const INDENT: &str = "   ";

/// The counterpart of [`crate::summary_within`].
pub(crate) fn summary(verdict: &Verdict, dir: &RunPaths, sweep: &Sweep, width: Option<usize>) -> String {
    let labelled = |label: &str, text: &str| wrapped(&format!("{label:8}"), "        ", text, width);
    let Verdict { run_id, target, workload, seed, .. } = verdict;

    let mut out = summary::reason(verdict, width) + "\n";
    out += &labelled("sweep", &format!("{run_id}: {target} × {workload}, seed {seed}"));
    if !sweep.steps.is_empty() {
        let steps = Vec::from_iter(sweep.steps.iter().map(|step| step.name.as_str()));
        let operations = plural(sweep.operations.all() as usize, "operation");
        out += &labelled("steps", &steps.join(", "));
        out += &labelled("clients", &format!("{operations}: {}", by_outcome(sweep.operations)));
    }
    if !sweep.crashes.is_empty() {
        out += &labelled("tried", &format!("{}, in {}", sweep.tried(), effort(sweep)));
    }

    // The report names what cannot be read.
    let entries = entry::read_all(dir, sweep, verdict, &Sources::outputs(dir), &mut Vec::new());
    out += &details(sweep, &entries, &verdict.reason, &dir.dir, width);

    if verdict.outcome == RunOutcome::Unknown && sweep.has_mostly_errors() {
        out += &format!("\n{}", crate::errors::Errors::of_run(dir).lines(width));
    }

    out += "\n";
    if dir.report().is_file() {
        out += &format!("report  {}\n", dir.report().display());
    }
    printable(&format!("{out}repeat  {}\n", verdict.repro))
}

/// `60.0 s with 2 jobs`.
pub(crate) fn effort(sweep: &Sweep) -> String {
    format!("{} with {}", span_ms(sweep.elapsed_ms), plural(sweep.jobs, "job"))
}

/// The findings, what was not tested, and the tried states. Sentences that are part of `said` are not
/// repeated. Paths begin with `dir`.
pub(crate) fn details(
    sweep: &Sweep,
    entries: &[Entry<'_>],
    said: &str,
    dir: &Path,
    width: Option<usize>,
) -> String {
    let (full, rest) = entries.split_at(sweep.violations().count().min(MAX_ANOMALIES));
    let mut out: String = full.iter().map(|entry| in_full(entry, said, dir, width)).collect();

    for group in rest.chunk_by(|one, other| one.finding.standing == other.finding.standing) {
        let standing = group[0].finding.standing;
        let heading = if standing == Standing::Violation { "More violations" } else { standing.heading() };

        out += "\n";
        out += &wrapped("", "", &format!("{heading}. {}", standing.explanation().unwrap_or_default()), width);
        out.extend(group.iter().map(|entry| in_short(entry, dir, width)));
    }

    for (heading, sentences) in [("Not tested", &sweep.untested), ("Notes", &sweep.remarks)] {
        let new = sentences.iter().filter(|sentence| !said.contains(*sentence));
        let lines: String = new.map(|sentence| wrapped("  - ", "    ", sentence, width)).collect();
        if !lines.is_empty() {
            out += &format!("\n{heading}:\n{lines}");
        }
    }

    let rows = sweep.crashes.iter().map(|tally| {
        let classes = format!("{} of {}", grouped(tally.classes_tried), grouped(tally.classes));
        vec![classes, grouped(tally.states), grouped(tally.failed), tally.crash.description().to_owned()]
    });
    out + &summary::table(&["classes", "states", "failed", "after"], rows.collect(), 0..3, width)
}

fn in_full(entry: &Entry<'_>, said: &str, dir: &Path, width: Option<usize>) -> String {
    let Entry { finding, anomaly, .. } = entry;
    let mut out = format!("\n{}\n", summary::heading(anomaly));

    // Two findings may share one of the sentences, and then the second needs it too.
    let sentences = [&anomaly.explanation, &finding.circumstances];
    let is_said = sentences.iter().all(|sentence| said.contains(*sentence));
    for sentence in sentences.into_iter().filter(|_| !is_said) {
        out += &wrapped(INDENT, INDENT, &clip(sentence, EXPLANATION_CHARACTERS), width);
    }

    if let Some(cut) = &finding.cut {
        let caption = format!("Seen in {}. {}:", entry.frequency(), entry.caption(cut));
        out += &wrapped(INDENT, INDENT, &caption, width);
        out += "\n";
        out += &file_operations::text(cut, MAX_FILE_OPERATIONS, INDENT);
    }

    out += &summary::operations(anomaly, &entry.proof);
    out.extend(entry.command(dir.join(&finding.directory)).map(|command| format!("\n{INDENT}{command}\n")));
    out
}

fn in_short(entry: &Entry<'_>, dir: &Path, width: Option<usize>) -> String {
    let Entry { finding, anomaly, .. } = entry;
    let heading = joined(&[&summary::heading(anomaly), &entry.crashes()], " after ");
    let text = format!("{heading}: {}", shortened(&anomaly.explanation, SHORT_CHARACTERS));

    let mut out = wrapped("  - ", "    ", &text, width);
    out.extend(entry.command(dir.join(&finding.directory)).map(|command| format!("    {command}\n")));
    out
}
