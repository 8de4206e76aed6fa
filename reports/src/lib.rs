//! Renders the report of a run directory: `report.html`, `junit.xml`, `failure.md`, `metrics.json` and `plots/*.svg`. [`history_page`] renders
//! the page of a single history, and [`campaign`] those of many runs. [`merged`] writes a run as text or as a trace.
//! The directory of a crash sweep gets the reports of `crashes`.
//!
//! **Invariants.** The output depends only on the content of the run directory: it has no current time, no random order and no
//! absolute paths. `report.html` needs no scripts, no network and no other files. Everything that the system under test wrote
//! (values, errors, logs, names) is escaped in all outputs. If a plot fails, a log cannot be read or the history is truncated,
//! the report is written nevertheless and describes the problem.
//!
//! This crate makes no verdicts: it reads them from `verdict.json`. Start reading at [`render`], then `load` (the input),
//! `failure` (the record of each violation and doubt), `conclusion` (what the result means), `page` and `plots` (the output).

mod assertions;
mod builds;
pub mod campaign;
mod code_spans;
mod commands;
mod conclusion;
mod crashes;
mod cycle;
mod diagram;
mod errors;
mod events;
mod evidence;

mod expect;
mod failure;
mod faults;
mod glossary;
mod hits;
mod incidents;
mod instruction;
mod junit;
mod latency;
mod load;
mod load_rate;
mod logs;
pub mod merged;
mod metrics;
mod op;
mod order;
mod page;

mod plots;
mod proof;
mod proofs;
mod requests;

pub mod published;
mod recording;
mod roles;
mod runner_marks;
mod situations;
mod spread;
mod summary;
mod surroundings;
mod svg;
mod text;
mod traffic;
mod untested;
mod why;

use std::fs;
use std::path::PathBuf;

use checker::Verdict;
use history::{History, RunPaths, Truncation};
use judge::crash_test::Sweep;
use judge::failure::Failure;

use crate::conclusion::Conclusion;
use crate::errors::Errors;
use crate::load::Run;
use crate::logs::sources::Sources;
use crate::metrics::Metrics;
use crate::plots::Drawing;

pub use failure::{failures, failures_of_check};
pub use faults::{injected_faults, link_shape, without_aim};
pub use page::HistoryInfo;
pub use proof::Proof;
pub use proofs::proofs;
pub use recording::Recording;
pub use runner_marks::defused;
pub use summary::{Layout, headline, summary, summary_with};
pub use text::{printable, wrapped};

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ReportError(String);

impl From<judge::ReadError> for ReportError {
    fn from(error: judge::ReadError) -> Self {
        Self(error.to_string())
    }
}

/// Renders a run directory. Only `run.json` and `verdict.json` are required. `history` is what [`history::read_history`] returned, if it
/// was read before. Returns descriptions of what could not be read, drawn or written; the report contains them too.
///
/// # Errors
/// When `run.json` or `verdict.json` cannot be read, or a file other than a plot cannot be written.
pub fn render(
    dir: &RunPaths,
    history: Option<(History, Option<Truncation>)>,
) -> Result<Vec<String>, ReportError> {
    Ok(render_with(dir, history, Sources::outputs(dir))?.problems)
}

/// What a report has found in a run directory.
pub struct Rendered {
    /// What follows the outcome.
    pub headline: String,
    pub failures: Vec<Failure>,
    /// What could not be read, drawn or written.
    pub problems: Vec<String>,
}

/// Like [`render`], with other logs than the standard output and error of the nodes.
///
/// # Errors
/// Those of [`render`].
pub fn render_with(
    dir: &RunPaths,
    history: Option<(History, Option<Truncation>)>,
    sources: Sources,
) -> Result<Rendered, ReportError> {
    let mut run = Run::load(dir, history, sources)?;
    if !run.failures.is_empty() {
        let failures = published::hidden(&run.failures, &run.sources.hide);
        let written = write(dir.dir.join(failure::markdown::NAME), &failure::markdown::file(&failures));
        run.problems
            .extend(written.err().map(|_| format!("{} could not be written", failure::markdown::NAME)));
    }

    let conclusion = match Sweep::read(dir)? {
        Some(sweep) => {
            crashes::render(dir, &mut run, &sweep)?;
            Conclusion::of_sweep(&run, &sweep, &Errors::default())
        }
        None => {
            render_run(dir, &mut run)?;
            Conclusion::of_run(&run, &Errors::default())
        }
    };
    Ok(Rendered { headline: conclusion.headline, failures: run.failures, problems: run.problems })
}

fn render_run(dir: &RunPaths, run: &mut Run) -> Result<(), ReportError> {
    let metrics = Metrics::of(run);
    let drawings = plots::draw_all(run, &metrics);
    write(dir.metrics(), &(generated("metrics.json", serde_json::to_string_pretty(&metrics))? + "\n"))?;
    run.problems.extend(drawings.iter().filter_map(|Drawing { name, svg, .. }| match svg {
        Ok(svg) => write_plot(dir, &format!("{name}.svg"), &plots::as_file(svg)).err(),
        Err(reason) => Some(format!("the plot {name} could not be drawn: {reason}")),
    }));
    let cycles = cycles(&run.verdict);
    run.problems.extend(cycles.iter().filter_map(|(name, text)| write_plot(dir, name, text).err()));
    write(dir.junit(), &generated("junit.xml", junit::render(run))?)?;
    write(dir.report(), &generated("report.html", page::of_run(dir, run, &metrics, &drawings))?)
}

/// Renders the page of a single history. Like `report.html` it needs no other files.
///
/// # Errors
/// When the template cannot be rendered.
pub fn history_page(
    verdict: &Verdict,
    info: &HistoryInfo,
    proof: &Proof,
    recording: Recording,
) -> Result<String, ReportError> {
    generated("report.html", page::of_history(verdict, info, proof, recording))
}

/// Draws the cycles of a verdict's anomalies, as file names and SVG documents.
pub fn cycles(verdict: &Verdict) -> Vec<(String, String)> {
    let drawn = (0..).zip(&verdict.anomalies).filter_map(|(at, anomaly)| cycle::draw_anomaly(at, anomaly));
    drawn.map(|(name, diagram)| (name + ".svg", plots::as_file(&diagram.wide))).collect()
}

fn generated(name: &str, text: Result<String, impl std::error::Error>) -> Result<String, ReportError> {
    text.map_err(|error| ReportError(format!("cannot generate {name}: {error}")))
}

/// An incomplete file is removed.
fn write(path: PathBuf, text: &str) -> Result<(), ReportError> {
    let written = fs::write(&path, text).inspect_err(|_| _ = fs::remove_file(&path));
    written.map_err(|error| ReportError(format!("cannot write {}: {error}", path.display())))
}

/// Plots are part of `report.html` too, so a file that cannot be written is only a problem that the report names.
fn write_plot(dir: &RunPaths, name: &str, text: &str) -> Result<(), String> {
    let written = fs::create_dir_all(dir.plots()).and_then(|()| fs::write(dir.plots().join(name), text));
    written.map_err(|error| format!("plots/{name} could not be written: {error}"))
}
