//! Plots of a run with a common time axis: the timeline, response times, their quantiles, and throughput.
//!
//! The background is transparent. All plots have the same width and margins, so a point in time has the same horizontal position
//! in all of them.

mod charts;
mod scatter;
mod timeline;

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};

use history::{Nanos, RunEvent};

use crate::load::Run;
use crate::metrics::Metrics;
use crate::svg::text_width;

/// The width of every plot, in CSS pixels.
const WIDTH: f64 = 1080.0;
/// The margin on the left of the time axis.
const LEFT: f64 = 124.0;
/// The margin on the right of the time axis.
const RIGHT: f64 = 14.0;
/// The minimum width of a bar, in CSS pixels.
const MIN_BAR: f64 = 2.0;
/// With more faults than this, shaded areas would cover all of a plot, so only the timeline shows them.
const MAX_SHADED: usize = 60;
/// The start of the system, before the load, is left out if it takes more than this share of the time axis.
const MAX_START: f64 = 0.15;

/// The style sheet of all drawings, for pages and for separate files.
pub(crate) const STYLE: &str =
    concat!(include_str!("../templates/colours.css"), include_str!("../templates/plot.css"));
/// The patterns that the style sheet refers to.
pub(crate) const PATTERNS: &str = include_str!("../templates/patterns.svg");

pub(crate) struct Drawing {
    /// The file name without extension, which is also the id in a page.
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) caption: String,
    /// The SVG element, or why it could not be drawn.
    pub(crate) svg: Result<String, String>,
}

/// Converts an SVG element of a page to a separate document.
pub(crate) fn as_file(svg: &str) -> String {
    svg.replacen('>', &format!(">\n<style>\n{STYLE}</style>\n{PATTERNS}"), 1)
}

/// The common time axis of all plots.
struct Frame {
    start_s: f64,
    end_s: f64,
}

/// Limits the number of bars of one kind, which are drawn from left to right. A long run has more of them than there are pixels,
/// so bars below the minimum width are omitted where another bar is.
#[derive(Default)]
struct Bars {
    right: f64,
}

impl Bars {
    /// Whether a bar between two positions is drawn.
    fn shows(&mut self, (from, to): (f64, f64)) -> bool {
        let is_visible = to - from >= MIN_BAR || from >= self.right;
        if is_visible {
            self.right = self.right.max(to).max(from + MIN_BAR);
        }
        is_visible
    }
}

impl Frame {
    /// The time axis ends with the last operation, fault or exit, and not with the time in which the harness
    /// waited for an answer afterwards.
    fn of(run: &Run) -> Self {
        let all = &run.history.operations;
        let operations = (0..all.len()).map(|at| all.ret(at).unwrap_or(all.call(at)));
        let faults = run.faults.iter().filter_map(|fault| fault.healed);
        let exits = run.events.iter().filter_map(|event| match event {
            RunEvent::Exited { time, licensed: false, .. } => Some(*time),
            _ => None,
        });
        let last = operations.chain(faults).chain(exits).max().filter(|last| last.0 > 0);
        let end = last.map_or(run.end, |last| Nanos(last.0.saturating_add(last.0 / 50)).min(run.end));
        let (start_s, end_s) = (run.load.0.as_secs_f64(), end.as_secs_f64().max(1e-3));
        let start_s = if start_s > MAX_START * end_s && start_s < end_s { start_s } else { 0.0 };
        Self { start_s, end_s }
    }

    /// The nearest point of the time axis, in seconds.
    fn inside(&self, time: Nanos) -> f64 {
        time.as_secs_f64().clamp(self.start_s, self.end_s)
    }

    /// The horizontal positions of both ends of an interval.
    fn extent(&self, (from, to): (Nanos, Nanos)) -> (f64, f64) {
        (self.x(from.as_secs_f64()), self.x(to.as_secs_f64()))
    }

    /// The label of a point on the time axis. It is empty if the edge of the plot would cut it.
    fn label(&self, time_s: f64) -> String {
        let label = format!("{} s", (time_s * 1000.0).round() / 1000.0);
        if self.x(time_s) + text_width(&label) / 2.0 <= WIDTH { label } else { String::new() }
    }

    /// The horizontal position of a point in time, in CSS pixels.
    fn x(&self, time_s: f64) -> f64 {
        let share = (time_s - self.start_s) / (self.end_s - self.start_s);
        LEFT + share.clamp(0.0, 1.0) * (WIDTH - LEFT - RIGHT)
    }
}

/// Whether the plots show faults as shaded areas.
pub(crate) fn is_shaded(run: &Run) -> bool {
    run.faults.len() <= MAX_SHADED
}

/// Draws all plots, or only the timeline when there are no operations. An error or panic in one plot does not affect the others.
pub(crate) fn draw_all(run: &Run, metrics: &Metrics) -> Vec<Drawing> {
    let frame = Frame::of(run);
    let mut drawings = vec![timeline::draw(&frame, run, metrics)];
    if !run.history.operations.is_empty() {
        let scene = charts::Scene { frame: &frame, run, metrics };
        drawings.extend([scatter::all(&scene), charts::quantiles(&scene)]);
        // Commands have no rate at which they are due.
        drawings.extend((!run.has_commands()).then(|| charts::with_waiting(&scene)));
        drawings.extend([charts::rate(&scene), scatter::by_function(&scene)]);
    }
    drawings
}

/// The plots of a history without a run, which does not say when its operations were due.
pub(crate) fn draw_history(run: &Run, metrics: &Metrics) -> Vec<Drawing> {
    let frame = Frame::of(run);
    let scene = charts::Scene { frame: &frame, run, metrics };
    vec![
        timeline::draw(&frame, run, metrics),
        scatter::all(&scene),
        charts::quantiles(&scene),
        charts::rate(&scene),
        scatter::by_function(&scene),
    ]
}

type Drawn<T = ()> = Result<T, Box<dyn Error>>;

/// Makes a plot. `draw` gets the title and the caption.
fn guarded(
    name: &'static str,
    title: &'static str,
    caption: String,
    draw: &dyn Fn(&str, &str) -> Drawn<String>,
) -> Drawing {
    let svg = catch_unwind(AssertUnwindSafe(|| draw(title, &caption).map_err(|error| error.to_string())));
    Drawing { name, title, caption, svg: svg.unwrap_or_else(|_| Err("the layout code panicked".to_owned())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_bars_is_limited_for_long_runs() {
        let mut bars = Bars::default();
        let shown: Vec<f64> = (0..100_000)
            .map(|number| LEFT + f64::from(number) / 100.0)
            .filter(|from| bars.shows((*from, from + 0.005)))
            .collect();
        assert!(shown.len() <= 500, "{} bars", shown.len());
        assert!(*shown.last().unwrap() > LEFT + 1000.0 - 2.0 * MIN_BAR);
        assert!(bars.shows((LEFT, LEFT + 9.0)), "wide bars are always drawn");
    }
}
