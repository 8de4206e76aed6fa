//! Renders the report of a run directory: `report.html`, `junit.xml`, `metrics.json` and `plots/*.svg`. [`history_page`] renders
//! the page of a single history, and [`campaign`] those of many runs.
//!
//! **Invariants.** The output depends only on the content of the run directory: it has no current time, no random order and no
//! absolute paths. `report.html` needs no scripts, no network and no other files. Everything that the system under test wrote
//! (values, errors, logs, names) is escaped in all outputs. If a plot fails, a log cannot be read or the history is truncated,
//! the report is written nevertheless and describes the problem.
//!
//! This crate makes no verdicts: it reads them from `verdict.json`. Start reading at [`render`], then `load` (the input), `page`
//! and `plots` (the output).

pub mod campaign;
mod cycle;
mod diagram;
mod error;
mod errors;
mod events;
mod evidence;
mod expect;
mod faults;
mod junit;
mod load;
mod load_rate;
mod logs;
mod manual;
mod metrics;
mod op;
mod page;
mod partition;
mod plots;
mod proof;
mod series;
mod spread;
mod summary;
mod surroundings;
mod svg;
mod text;
mod traffic;

use std::fs;
use std::path::{Path, PathBuf};

use checker::Verdict;
use history::{History, RunPaths, Truncation};

pub use error::ReportError;
pub use page::HistoryInfo;
pub use partition::{fault_words, partition_shape};
pub use proof::Proof;
pub use summary::{headline, summary_with, summary_within};
pub use text::{printable, wrapped};

use crate::load::Run;
use crate::metrics::Metrics;
use crate::plots::Drawing;

/// The result of [`render`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rendered {
    /// The written files, in order.
    pub files: Vec<PathBuf>,
    /// Descriptions of what could not be read, drawn or written. The report contains them too.
    pub problems: Vec<String>,
}

/// Renders a run directory. Only `run.json` and `verdict.json` are required.
///
/// # Errors
/// When `run.json` or `verdict.json` cannot be read, or a file other than a plot cannot be written.
pub fn render(dir: &RunPaths) -> Result<Rendered, ReportError> {
    render_with(dir, None)
}

/// Renders a run directory whose history was read before, as [`history::read_history`] returns it.
///
/// # Errors
/// Those of [`render`].
pub fn render_with(
    dir: &RunPaths,
    history: Option<(History, Option<Truncation>)>,
) -> Result<Rendered, ReportError> {
    let run = Run::load(dir, history)?;
    let metrics = Metrics::of(&run);
    let drawings = plots::draw_all(&run, &metrics);
    let mut rendered = Rendered { problems: run.problems.clone(), ..Rendered::default() };
    write(&mut rendered, dir.metrics(), &metrics.to_json().map_err(ReportError::Metrics)?)?;
    write_plots(dir, &drawings, &mut rendered);
    write_cycles(dir, &run.verdict, &mut rendered);
    write(&mut rendered, dir.junit(), &junit::render(&run).map_err(ReportError::Junit)?)?;
    let html = page::of_run(dir, &run, &metrics, &drawings, &rendered.problems).map_err(ReportError::Html)?;
    write(&mut rendered, dir.report(), &html)?;
    Ok(rendered)
}

/// Renders the page of a single history. Like `report.html` it needs no other files.
///
/// # Errors
/// When the template cannot be rendered.
pub fn history_page(verdict: &Verdict, info: &HistoryInfo, proof: &Proof) -> Result<String, ReportError> {
    page::of_history(verdict, info, proof).map_err(ReportError::Html)
}

/// Draws the cycles of a verdict's anomalies, as file names and SVG documents.
pub fn cycles(verdict: &Verdict) -> Vec<(String, String)> {
    let drawn = (0..).zip(&verdict.anomalies).filter_map(|(at, anomaly)| cycle::draw_anomaly(at, anomaly));
    drawn.filter_map(|(name, diagram)| Some((name + ".svg", plots::as_file(&diagram.wide)?))).collect()
}

fn write(rendered: &mut Rendered, path: PathBuf, text: &str) -> Result<(), ReportError> {
    fs::write(&path, text).map_err(|source| ReportError::Write { path: path.clone(), source })?;
    rendered.files.push(path);
    Ok(())
}

/// Plots are part of `report.html` too, so a file that cannot be written is not an error.
fn write_plots(dir: &RunPaths, drawings: &[Drawing], rendered: &mut Rendered) {
    for drawing in drawings {
        let path = dir.plots().join(format!("{}.svg", drawing.name));
        let written = match (&drawing.svg, drawing.file()) {
            (Err(reason), _) => Err(format!("the plot {} could not be drawn: {reason}", drawing.name)),
            (Ok(_), Some(text)) => write_plot(&path, &text).map(|()| rendered.files.push(path)),
            (Ok(_), None) => Err(format!("the plot {} is not an SVG document", drawing.name)),
        };
        rendered.problems.extend(written.err());
    }
}

fn write_cycles(dir: &RunPaths, verdict: &Verdict, rendered: &mut Rendered) {
    for (name, text) in cycles(verdict) {
        let path = dir.plots().join(name);
        match write_plot(&path, &text) {
            Ok(()) => rendered.files.push(path),
            Err(problem) => rendered.problems.push(problem),
        }
    }
}

fn write_plot(path: &Path, text: &str) -> Result<(), String> {
    let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
    written.map_err(|error| {
        format!(
            "{} could not be written: {error}",
            path.file_name().map_or_else(String::new, |name| format!("plots/{}", name.display()))
        )
    })
}
