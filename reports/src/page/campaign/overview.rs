//! All results at a glance: those of a campaign as a table of its cells, and the last campaigns as a row of stacked bars.

use std::fmt::Write as _;

use crate::campaign::finding::share;
use crate::campaign::summary::group_by;
use crate::campaign::{Cell, Night, Row, Status, Summary};
use crate::svg::escape;

/// With more workloads than fit side by side, every target has a table of its own.
const MAX_WORKLOADS: usize = 10;
const BAR: usize = 22;
const STEP: usize = 30;
const HEIGHT: f64 = 72.0;
/// The height of the numbers above the bars, and of the dates below.
const MARGIN: f64 = 16.0;

/// The symbol of a status, its class in the style sheet, and its colour where a policy forbids the style sheet, as Jenkins does.
fn style(status: Status) -> (char, &'static str, &'static str) {
    match status {
        Status::Failed => ('✕', "failed", "#b8192c"),
        Status::Infrastructure => ('!', "broken", "#5a3fb0"),
        Status::NotRun => ('–', "broken", "#5a3fb0"),
        Status::Unknown => ('?', "unknown", "#8a5700"),
        Status::Known => ('○', "known", "#565d66"),
        Status::Passed => ('✓', "passed", "#9bc2a7"),
    }
}

pub(super) struct Matrix<'a> {
    /// The columns.
    pub(super) workloads: Vec<&'a str>,
    /// One line per target, number of nodes and faults, with one of its cells. A field is `None` if the plan does not have the
    /// combination.
    pub(super) lines: Vec<(&'a Cell, Vec<Option<Field<'a>>>)>,
}

/// The results of a cell.
pub(super) struct Field<'a> {
    pub(super) cell: &'a str,
    pub(super) class: &'static str,
    /// `✕ 2/5`: the worst status, and how many runs have it.
    pub(super) text: String,
    /// The same in words.
    pub(super) words: String,
}

pub(super) fn matrices(summary: &Summary) -> Vec<Matrix<'_>> {
    let all = matrix(summary.runs.iter().collect());
    if all.workloads.len() <= MAX_WORKLOADS {
        return vec![all];
    }
    group_by(&summary.runs, |row| &row.planned.cell.target).into_values().map(matrix).collect()
}

fn matrix<'a>(mut rows: Vec<&'a Row>) -> Matrix<'a> {
    let by_workload = |rows: &[&'a Row]| group_by(rows.iter().copied(), |row| &row.planned.cell.workload);
    let workloads: Vec<&str> = by_workload(&rows).into_keys().collect();
    let line = |row: &&'a Row| (&row.planned.cell.target, row.planned.cell.nodes, row.planned.cell.faults());
    rows.sort_by_cached_key(line);
    let lines = rows.chunk_by(|one, other| line(one) == line(other)).map(|rows| {
        let cells = by_workload(rows);
        (&rows[0].planned.cell, workloads.iter().map(|name| field(cells.get(name)?)).collect())
    });
    Matrix { lines: lines.collect(), workloads }
}

fn field<'a>(rows: &[&'a Row]) -> Option<Field<'a>> {
    let (cell, status) = (&rows[0].planned.cell.name, rows.iter().map(|row| row.status).min()?);
    let (count, all) = (rows.iter().filter(|row| row.status == status).count(), rows.len());
    let (symbol, class, _) = style(status);
    let text = if count == all { format!("{symbol} {all}") } else { format!("{symbol} {count}/{all}") };
    Some(Field { cell, class, text, words: format!("{cell}: {} {}", share(count, all), status.name()) })
}

/// Draws the campaigns, the newest at the right. Every bar is as high as the others: it shows shares, not numbers of runs.
pub(super) fn trend(nights: &[Night]) -> String {
    let (width, height) = (nights.len() * STEP, HEIGHT + 2.0 * MARGIN);
    let mut svg = format!(
        r#"<svg class="trend" viewBox="0 0 {width} {height}" width="{width}" height="{height}" role="img" aria-label="Results of the last campaigns">"#
    );
    for (position, night) in nights.iter().enumerate() {
        bar(&mut svg, position * STEP + (STEP - BAR) / 2, night);
    }
    svg + "</svg>"
}

fn bar(svg: &mut String, x: usize, night: &Night) {
    let all: u32 = night.counts.values().sum();
    let _ = write!(svg, "<g><title>{}</title>", escape(&words(night)));
    let mut y = MARGIN;
    for (status, count) in &night.counts {
        let height = HEIGHT * f64::from(*count) / f64::from(all.max(1));
        let (_, class, colour) = style(*status);
        let _ = write!(
            svg,
            r#"<rect class="{class}" fill="{colour}" x="{x}" y="{y:.2}" width="{BAR}" height="{height:.2}"/>"#
        );
        y += height;
    }
    let (middle, below) = (x + BAR / 2, HEIGHT + MARGIN + 12.0);
    if let Some(failed) = night.counts.get(&Status::Failed) {
        let _ = write!(svg, r#"<text class="failed" x="{middle}" y="{}">{failed}</text>"#, MARGIN - 4.0);
    }
    let _ = write!(svg, r#"<text x="{middle}" y="{below}">{}</text></g>"#, night.date.strftime("%d"));
}

/// `2026-12-20, 4f1c22ab904f: 3 failed, 97 passed`.
pub(super) fn words(night: &Night) -> String {
    let counts = night.counts.iter().map(|(status, count)| format!("{count} {}", status.name()));
    format!("{}: {}", night.name(", "), counts.collect::<Vec<_>>().join(", "))
}
