//! A sweep in plain text, for terminals and `junit.xml`.

use std::path::Path;

use checker::RunOutcome;
use history::RunPaths;
use internal::lists::distinct;
use judge::crash_test::Sweep;
use judge::incident::Standing;

use super::entry::{self, Entry, Section};
use super::file_operations;
use crate::conclusion::{self, Conclusion};
use crate::errors::Errors;
use crate::load::Run;
use crate::logs::sources::Sources;
use crate::summary::{self, EXPLANATION_CHARACTERS, Layout, MAX_ANOMALIES};
use crate::text::{by_outcome, clip, grouped, joined, plural, prefixed, shortened, span_ms, wrapped};

/// How many file operations are shown for a violation.
const MAX_FILE_OPERATIONS: usize = 8;
/// The maximum length of the explanation of a finding that is not shown in full, in characters.
const SHORT_CHARACTERS: usize = 240;

const INDENT: &str = "   ";

/// The counterpart of [`crate::summary()`].
pub(crate) fn summary(run: &Run, dir: &RunPaths, sweep: &Sweep, layout: &Layout) -> String {
    let verdict = &run.verdict;
    let is_unanswered = verdict.outcome == RunOutcome::Unknown && sweep.has_mostly_errors();
    let errors = if is_unanswered { Errors::of_run(dir, run) } else { Errors::default() };

    // The report names what cannot be read.
    let entries = entry::read_all(dir, sweep, verdict, &Sources::outputs(dir), &mut Vec::new());
    let mut conclusion = Conclusion::of_sweep(run, sweep, &errors);

    let mut out = String::new();
    if layout.is_verbose {
        out += &layout.labelled("run", &format!("{}: {}", verdict.run_id, conclusion::system(run)));
        out += &recording(sweep, layout);
    } else if verdict.outcome == RunOutcome::Valid {
        conclusion.rows.insert(0, ("system", conclusion::system(run)));
    }
    if verdict.outcome == RunOutcome::Valid {
        conclusion.rows.extend(conclusion::valid::gaps(run));
    }

    out += &details(run, sweep, &entries, &dir.dir, layout);
    out += &prefixed("\n", &errors.lines(layout.width));

    let first = entries.first().filter(|_| verdict.outcome == RunOutcome::Violation);
    let start = first.and_then(|first| first.command(dir.dir.join(&first.finding.directory)));
    let mut commands = Vec::from_iter(summary::report_path(dir));
    commands.extend(summary::failure_path(dir, run));
    commands.extend(start.map(|command| ("start", command)));
    commands.push(("repeat", run.short_repro()));
    layout.finish(&out, conclusion, verdict.outcome, &commands)
}

/// What was recorded, and what was tried.
fn recording(sweep: &Sweep, layout: &Layout) -> String {
    let mut out = String::new();
    if !sweep.steps.is_empty() {
        let steps = Vec::from_iter(sweep.steps.iter().map(|step| step.name.as_str()));
        let operations = plural(sweep.operations.all() as usize, "operation");
        out += &layout.labelled("steps", &steps.join(", "));
        out += &layout.labelled("clients", &format!("{operations}: {}", by_outcome(sweep.operations)));
    }
    if !sweep.crashes.is_empty() {
        out += &layout.labelled("tried", &format!("{}, in {}", super::tried(sweep), effort(sweep)));
    }
    out
}

/// `60.0 s with 2 jobs`.
pub(crate) fn effort(sweep: &Sweep) -> String {
    format!("{} with {}", span_ms(sweep.elapsed_ms), plural(sweep.jobs, "job"))
}

/// The findings, what was not tested, and the tried states. What the reason of the verdict and its deciding
/// record say is not repeated. Paths begin with `dir`.
pub(crate) fn details(
    run: &Run,
    sweep: &Sweep,
    entries: &[Entry<'_>],
    dir: &Path,
    layout: &Layout,
) -> String {
    let width = layout.width;

    // One of each kind comes first.
    let kinds = distinct(sweep.violations().map(|finding| &finding.anomaly.kind)).len();
    let in_full_count = if layout.is_verbose { sweep.violations().count() } else { kinds };
    let (full, rest) = entries.split_at(in_full_count.min(MAX_ANOMALIES));
    let is_said =
        |entry: &Entry<'_>| run.deciding_failure().is_some_and(|first| first.id == entry.anomaly.id);
    let mut out: String = full.iter().map(|entry| in_full(entry, is_said(entry), dir, width)).collect();

    let section = |entry: &Entry<'_>| Section::of(entry.finding.standing);
    for group in rest.chunk_by(|one, other| section(one) == section(other)) {
        let Section { heading, explanation, .. } = section(&group[0]);
        let heading =
            if group[0].finding.standing == Standing::Violation { "More violations" } else { heading };

        out += "\n";
        out += &wrapped("", "", &format!("{heading}. {explanation}"), width);
        out.extend(group.iter().map(|entry| in_short(entry, dir, width)));
    }

    for (heading, sentences) in [("Not tested", &sweep.untested), ("Notes", &sweep.remarks)] {
        let new = sentences.iter().filter(|sentence| !run.reason.has(sentence));
        let lines: String = new.map(|sentence| wrapped("  - ", "    ", sentence, width)).collect();
        if !lines.is_empty() {
            out += &format!("\n{heading}:\n{lines}");
        }
    }

    let explains = entries.is_empty() && !sweep.untested.is_empty();
    let rows = sweep.rows().into_iter().filter(|_| layout.is_verbose || explains).map(|tally| {
        let classes = format!("{} of {}", grouped(tally.classes_tried), grouped(tally.classes));
        vec![
            classes,
            grouped(tally.states),
            super::findings_after(sweep, tally.crash),
            tally.crash.description().to_owned(),
        ]
    });
    out + &summary::table(&["kinds", "states", "findings", "after"], rows.collect(), 0..2, width)
}

fn in_full(entry: &Entry<'_>, is_said: bool, dir: &Path, width: Option<usize>) -> String {
    let Entry { finding, anomaly, .. } = entry;
    let mut out = format!("\n{}\n", summary::heading(anomaly));

    for sentence in
        [&anomaly.explanation, &finding.circumstances_and_damage()].into_iter().filter(|_| !is_said)
    {
        out += &wrapped(INDENT, INDENT, &clip(sentence, EXPLANATION_CHARACTERS), width);
    }

    if finding.cut.is_none() && !entry.about_stops().is_empty() {
        out += &wrapped(INDENT, INDENT, &entry.about_stops(), width);
    }

    // The file operations are those before the first crash.
    if let Some(cut) = finding.cut.as_ref().filter(|_| finding.second_crash.is_none()) {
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
