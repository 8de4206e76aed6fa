//! Scatter plots of response time: one point for each operation, at the time of its invocation.

use std::cmp::{Reverse, min_by_key};
use std::collections::BTreeMap;

use history::{NameId, Nanos, Outcome};
use plotters::prelude::*;

use super::charts::{
    Canvas, FAIL, INFO, OK, OUTAGE, Scene, axes, decades, header, in_legend, legend_name, ms_label, plot,
};
use super::{Drawing, Drawn};
use crate::load::Run;
use crate::text::{grouped, printable, shortened};

/// The maximum number of points in the plot of all operations, and in those of the functions together.
const MAX_POINTS: usize = 2400;
const MAX_FUNCTION_POINTS: usize = 1500;
/// How many functions have a plot of their own.
const MAX_FUNCTIONS: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq)]
struct Point {
    /// The invocation.
    time: Nanos,
    /// Until the end of the run if there is no completion.
    latency: Nanos,
    outcome: Outcome,
    is_completed: bool,
}

impl Point {
    fn of(run: &Run, at: usize) -> Self {
        let all = &run.history.operations;
        Self {
            time: all.call(at),
            latency: all.ret(at).unwrap_or(run.end) - all.call(at),
            outcome: all.outcome(at),
            is_completed: all.ret(at).is_some(),
        }
    }

    fn ms(&self) -> f64 {
        self.latency.as_millis_f64().max(1e-3)
    }
}

pub(super) fn all(scene: &Scene<'_>) -> Drawing {
    let run = scene.run;
    let count = run.history.operations.len();
    let points = thinned((0..count).map(|at| Point::of(run, at)).collect(), run.end, MAX_POINTS);

    let measure = scene.words(
        "Time from the invocation to the completion, at the time of the invocation",
        "Duration of commands, at the time of their start",
    );
    let mut caption = format!("{measure}, on a logarithmic scale.");
    if points.iter().any(|point| !point.is_completed) {
        caption += " Operations that never completed are rings, with the time until the end of the run.";
    }
    if points.len() < count {
        let [shown, all] = [points.len(), count].map(|number| grouped(number as u64));
        caption += &format!(" The plot shows {shown} of {all} operations: overlapping points are omitted, ");
        caption += "but never the slowest ones.";
    }

    let title = scene.words("Response time of every operation", "Duration of commands");
    let heading = scene.words("Response time", "Duration of commands");
    plot("latency-raw", title, caption, 280.0, &|canvas| {
        legend(canvas)?;
        panel(canvas, scene, heading, &points, decades(points.iter().map(Point::ms)))
    })
}

/// One panel for each of the most frequent functions, all with the same scale.
pub(super) fn by_function(scene: &Scene<'_>) -> Drawing {
    let run = scene.run;
    let operations = &run.history.operations;
    let mut functions: BTreeMap<NameId, Vec<Point>> = BTreeMap::new();
    for at in 0..operations.len() {
        functions.entry(operations.function(at)).or_default().push(Point::of(run, at));
    }

    let shown = functions.len().clamp(1, MAX_FUNCTIONS);
    let mut caption = "Overlapping points are omitted, but never the slowest ones.".to_owned();
    if shown < functions.len() {
        caption += &format!(" These are the {shown} most frequent of {} functions.", functions.len());
    }

    let name = |id| operations.names().get(id).unwrap_or_default();
    let mut functions: Vec<_> = functions.into_iter().map(|(id, points)| (name(id), points)).collect();
    functions.sort_by_key(|(name, points)| (Reverse(points.len()), *name));
    let thin = |(name, points)| (name, thinned(points, run.end, MAX_FUNCTION_POINTS / shown));
    let panels: Vec<(&str, Vec<Point>)> = functions.into_iter().take(shown).map(thin).collect();

    let title = scene.words("Response time by function", "Duration of each command");
    plot("latency-by-function", title, caption, 170.0 * shown as f64, &|canvas| {
        legend(canvas)?;
        let range = decades(panels.iter().flat_map(|(_, points)| points).map(Point::ms));
        for (part, (name, points)) in canvas.split_evenly((shown, 1)).iter().zip(&panels) {
            panel(part, scene, &shortened(&printable(name), 40), points, range)?;
        }
        Ok(())
    })
}

fn legend(canvas: &Canvas<'_>) -> Drawn {
    canvas.draw(&Circle::new(in_legend(280.0), 7, OK.filled()))?;
    legend_name(canvas, "ok", 271.0)?;
    canvas.draw(&TriangleMarker::new(in_legend(230.0), 10, INFO.filled()))?;
    legend_name(canvas, "info", 221.0)?;
    canvas.draw(&Cross::new(in_legend(170.0), 7, FAIL.stroke_width(4)))?;
    legend_name(canvas, "fail", 161.0)?;
    canvas.draw(&Circle::new(in_legend(115.0), 8, OUTAGE.stroke_width(4)))?;
    legend_name(canvas, "never completed", 106.0)
}

fn panel(
    canvas: &Canvas<'_>,
    scene: &Scene<'_>,
    title: &str,
    points: &[Point],
    range_ms: (f64, f64),
) -> Drawn {
    header(canvas, title, 0, &[])?;
    let chart = axes(canvas, scene, (range_ms.0..range_ms.1).log_scale(), &ms_label)?;
    let area = chart.plotting_area();

    for point in points {
        let at = (scene.frame.inside(point.time), point.ms());
        match point.outcome {
            _ if !point.is_completed => area.draw(&Circle::new(at, 8, OUTAGE.stroke_width(4)))?,
            Outcome::Ok => area.draw(&Circle::new(at, 4, OK.filled()))?,
            Outcome::Fail => area.draw(&Cross::new(at, 4, FAIL.stroke_width(2)))?,
            Outcome::Info => area.draw(&TriangleMarker::new(at, 8, INFO.filled()))?,
        }
    }
    Ok(())
}

/// At `most` so many points, with the less frequent outcomes last, so that they are drawn on top. Of those
/// with the same outcome and nearly the same position only one is kept. It is chosen by a hash, to avoid a
/// visible grid.
fn thinned(mut points: Vec<Point>, end: Nanos, most: usize) -> Vec<Point> {
    let mut columns = 512;
    if points.len() > most {
        // Only the finest grid has to go through all operations.
        let finest = sample(&points, end, columns);
        while points.len() > most && columns > 0 {
            points = sample(&finest, end, columns);
            columns = columns * 9 / 10;
        }
    }

    points.sort_by_key(|point| (point.outcome, !point.is_completed, point.time, point.latency));
    points
}

/// One point for each cell of a grid and outcome, and the slowest one of each column. The grid has `columns`
/// in time and a 32nd of that number as rows per decade of latency.
fn sample(points: &[Point], end: Nanos, columns: u64) -> Vec<Point> {
    let width = (end.0 / columns).max(1);
    let rows_per_decade = columns as f64 / 32.0;
    let row = |point: &Point| ((point.latency.0.max(1) as f64).log10() * rows_per_decade) as u64;
    let cell = |point: &Point, row: u64| (point.time.0 / width, row, point.outcome, point.is_completed);
    let mut cells = BTreeMap::new();
    let mut slowest = BTreeMap::new();
    for point in points {
        let kept = cells.entry(cell(point, row(point))).or_insert(*point);
        *kept = min_by_key(*kept, *point, hash);
        let kept = slowest.entry(cell(point, 0)).or_insert(*point);
        *kept = min_by_key(*kept, *point, |point| Reverse(point.latency));
    }
    let others = slowest.values().filter(|point| cells[&cell(point, row(point))] != **point);
    cells.values().chain(others).copied().collect()
}

/// A hash of a point (the finalizer of SplitMix64).
fn hash(point: &Point) -> u64 {
    let mut x = point.time.0 ^ point.latency.0.rotate_left(32);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sampling_keeps_the_slowest_of_each_outcome() {
        let point = |time: u64, latency: u64, outcome| Point {
            time: Nanos(time),
            latency: Nanos(latency),
            outcome,
            is_completed: true,
        };
        let mut points: Vec<Point> = (0..10_000).map(|i| point(i, 1000 + i % 50, Outcome::Ok)).collect();
        points.push(point(5000, 9_999_999, Outcome::Ok));
        points.push(point(5001, 1000, Outcome::Fail));
        points.push(point(5002, 1001, Outcome::Info));
        points.push(Point { is_completed: false, ..point(5003, 1000, Outcome::Info) });
        let sampled = thinned(points, Nanos(10_000), 200);
        assert!(sampled.len() <= 200);
        assert!(sampled.iter().any(|p| !p.is_completed));
        assert!(sampled.iter().any(|p| p.latency == Nanos(9_999_999)));
        assert!(sampled.iter().any(|p| p.outcome == Outcome::Fail));
    }
}
