//! Plots of a run with a common time axis: the timeline, latency, latency quantiles and throughput.
//!
//! plotters lays out axes and series and writes literal colours. The style sheet replaces them for the light and the dark theme,
//! and viewers without CSS use the literal ones. The background is transparent. All plots have the same width and margins, so a
//! point in time has the same horizontal position in all of them.

mod latency;
mod rate;
mod timeline;

use std::panic::{AssertUnwindSafe, catch_unwind};

use history::{Nanos, RunEvent};
use plotters::chart::{ChartBuilder, ChartContext};
use plotters::coord::Shift;
use plotters::coord::cartesian::Cartesian2d;
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};
use serde_json::Value;

use crate::faults;
use crate::load::Run;
use crate::metrics::Metrics;
use crate::svg::escape;
use crate::text::{printable, shortened};

/// The width of every plot, in CSS pixels.
const WIDTH: f64 = 1080.0;
/// The margin on the left of the time axis.
const LEFT: f64 = 124.0;
/// The margin on the right of the time axis.
const RIGHT: f64 = 14.0;
/// Plotters' units per CSS pixel. It rounds every position to whole units.
const SCALE: f64 = 2.0;
/// The minimum width of a bar, in CSS pixels.
const MIN_BAR: f64 = 2.0;
/// The number of different colours and patterns for kinds of faults.
pub(crate) const FAULT_STYLES: usize = 8;
/// With more faults than this, shaded areas would cover all of a plot, so only the timeline shows them.
const MAX_SHADED: usize = 60;
/// The start of the system, before the load, is left out if it takes more than this share of the time axis.
const MAX_START: f64 = 0.15;

const TEXT: RGBColor = RGBColor(0x1a, 0x1a, 0x1a);
const GRID: RGBColor = RGBColor(0xdd, 0xdd, 0xdd);
const LEADER: RGBColor = RGBColor(0x77, 0x77, 0x77);
const STALL: RGBColor = RGBColor(0x99, 0x99, 0x99);
const OK: RGBColor = RGBColor(0x6d, 0xb6, 0xfe);
const INFO: RGBColor = RGBColor(0xff, 0xaa, 0x26);
const FAIL: RGBColor = RGBColor(0xfe, 0xb5, 0xda);
const FAULT_COLOURS: [RGBColor; FAULT_STYLES] = [
    RGBColor(0x82, 0x50, 0xdf),
    RGBColor(0x0e, 0x8a, 0x8a),
    RGBColor(0x6b, 0x7d, 0x1a),
    RGBColor(0x8d, 0x5b, 0x3a),
    RGBColor(0x42, 0x54, 0xc5),
    RGBColor(0x2e, 0x8b, 0x57),
    RGBColor(0x5a, 0x71, 0x84),
    RGBColor(0xa0, 0x52, 0x2d),
];

/// The style sheet of all drawings, for pages and for separate files.
pub(crate) const STYLE: &str =
    concat!(include_str!("../templates/colours.css"), include_str!("../templates/plot.css"));
/// The patterns that the style sheet refers to.
pub(crate) const PATTERNS: &str = include_str!("../templates/patterns.svg");

/// A plot.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Drawing {
    /// The file name without extension, which is also the id in a page.
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) caption: String,
    /// The SVG element, or why it could not be drawn.
    pub(crate) svg: Result<String, String>,
}

impl Drawing {
    /// The plot as a separate file, which includes style sheet and patterns.
    pub(crate) fn file(&self) -> Option<String> {
        as_file(self.svg.as_ref().ok()?)
    }
}

/// Converts an SVG element of a page to a separate document.
pub(crate) fn as_file(svg: &str) -> Option<String> {
    let (tag, rest) = svg.split_once('>')?;
    Some(format!("{tag}>\n<style>\n{STYLE}</style>\n{PATTERNS}{rest}"))
}

/// The common time axis and background of all plots.
#[derive(Debug)]
struct Frame {
    start_s: f64,
    end_s: f64,
    bands: Vec<Band>,
    stalls: Vec<(f64, f64)>,
    leaders: Vec<f64>,
}

/// Limits the number of bars of one kind, which are drawn from left to right. A long run has more of them than there are pixels,
/// so bars below the minimum width are omitted where another bar is.
#[derive(Debug, Clone, Default)]
struct Bars {
    right: f64,
}

impl Bars {
    /// Whether a bar between two positions is drawn.
    fn shows(&mut self, from: f64, to: f64) -> bool {
        let is_visible = to - from >= MIN_BAR || from >= self.right;
        if is_visible {
            self.right = self.right.max(to).max(from + MIN_BAR);
        }
        is_visible
    }
}

/// The shaded area of a fault.
#[derive(Debug)]
struct Band {
    from_s: f64,
    to_s: f64,
    kind: String,
    style: usize,
}

impl Frame {
    fn of(run: &Run) -> Self {
        let (start_s, end_s) = shown(run);
        let mut frame = Self { start_s, end_s, bands: Vec::new(), stalls: Vec::new(), leaders: Vec::new() };
        let kinds = faults::kinds(&run.faults);
        let mut bars = vec![Bars::default(); kinds.len()];
        for fault in run.faults.iter().filter(|_| is_shaded(run)) {
            let Some((from, to)) = fault.window else { continue };
            let (from_s, to_s) = frame.inside(from, to);
            let kind = kinds.iter().position(|kind| *kind == fault.kind).unwrap_or_default();
            if bars[kind].shows(frame.x(from_s), frame.x(to_s)) {
                let style = kind % FAULT_STYLES;
                frame.bands.push(Band { from_s, to_s, kind: fault.kind.clone(), style });
            }
        }
        let mut bars = Bars::default();
        for (from, to) in run.stalls() {
            let (from_s, to_s) = frame.inside(from, to);
            if bars.shows(frame.x(from_s), frame.x(to_s)) {
                frame.stalls.push((from_s, to_s));
            }
        }
        let mut bars = Bars::default();
        for event in run.events.iter().filter(|_| is_shaded(run)) {
            if let RunEvent::Leader { time, node: Some(_), .. } = event
                && (frame.start_s..frame.end_s).contains(&time.as_secs_f64())
                && bars.shows(frame.x(time.as_secs_f64()), frame.x(time.as_secs_f64()))
            {
                frame.leaders.push(time.as_secs_f64());
            }
        }
        frame
    }

    /// The part of an interval on the time axis, in seconds.
    fn inside(&self, from: Nanos, to: Nanos) -> (f64, f64) {
        let clamp = |time: Nanos| time.as_secs_f64().clamp(self.start_s, self.end_s);
        (clamp(from), clamp(to))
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

/// The start and the end of the time axis. It ends with the last operation, fault or exit, and not with the time in which the harness
/// waited for an answer afterwards.
fn shown(run: &Run) -> (f64, f64) {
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
    (start_s, end_s)
}

/// Draws all plots, or only the timeline when there are no operations. An error or panic in one plot does not affect the others.
pub(crate) fn draw_all(run: &Run, metrics: &Metrics) -> Vec<Drawing> {
    let frame = Frame::of(run);
    let caption = timeline::caption(metrics);
    let timeline =
        guarded("timeline", "Timeline of the run", caption, || timeline::draw(&frame, run, metrics));
    if run.history.operations.is_empty() {
        return vec![timeline];
    }
    let scatter = crate::series::scatter(run);
    let caption = latency::raw_caption(&scatter);
    let raw =
        guarded("latency-raw", "Latency of every operation", caption, || latency::draw_raw(&frame, &scatter));
    let title = "Latency quantiles of acknowledged operations";
    let quantiles = guarded("latency-quantiles", title, latency::quantiles_caption(run), || {
        latency::draw_quantiles(&frame, run)
    });
    let title = "Completed operations per second";
    let rate = guarded("rate", title, rate::caption(run), || rate::draw(&frame, run));
    vec![timeline, raw, quantiles, rate]
}

fn guarded(
    name: &'static str,
    title: &'static str,
    caption: String,
    draw: impl FnOnce() -> Result<String, String>,
) -> Drawing {
    let svg =
        catch_unwind(AssertUnwindSafe(draw)).unwrap_or_else(|_| Err("the layout code panicked".to_owned()));
    let svg = svg
        .map(|svg| if svg.starts_with("<svg class=") { svg } else { labelled(&svg, name, title, &caption) });
    Drawing { name, title, caption, svg }
}

/// Adds a class, and title and description for assistive technology, to an SVG of plotters.
fn labelled(svg: &str, name: &str, title: &str, desc: &str) -> String {
    let (_, body) = svg.split_once('>').unwrap_or(("", svg));
    let (_, view_box) = svg.split_once("viewBox=\"").unwrap_or(("", "0 0 1 1\""));
    let (view_box, _) = view_box.split_once('"').unwrap_or(("0 0 1 1", ""));
    format!(
        "<svg class=\"plot chart\" viewBox=\"{view_box}\" xmlns=\"http://www.w3.org/2000/svg\" role=\"img\" \
         aria-labelledby=\"t-{name} d-{name}\">\n<title id=\"t-{name}\">{}</title>\n<desc id=\"d-{name}\">{}</desc>{}",
        escape(title),
        escape(desc),
        printable(body),
    )
}

/// Converts CSS pixels to plotters' units.
fn units(css_pixels: f64) -> i32 {
    (css_pixels * SCALE).round() as i32
}

/// The font size for plotters that results in `css_pixels`.
fn font(css_pixels: f64) -> f64 {
    css_pixels * SCALE * 1.24
}

fn text_style(css_pixels: f64, horizontal: HPos) -> TextStyle<'static> {
    ("sans-serif", font(css_pixels)).into_font().color(&TEXT).pos(Pos::new(horizontal, VPos::Center))
}

fn message<E: std::fmt::Display>(error: E) -> String {
    error.to_string()
}

type Area<'b> = DrawingArea<SVGBackend<'b>, Shift>;
type Chart<'a, 'b, Y> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<RangedCoordf64, Y>>;

/// Runs `draw` on an area with the common width and the given height.
fn on_canvas(height: f64, draw: impl FnOnce(&Area<'_>) -> Result<(), String>) -> Result<String, String> {
    let mut svg = String::new();
    {
        let size = (units(WIDTH).unsigned_abs(), units(height).unsigned_abs());
        let area = SVGBackend::with_string(&mut svg, size).into_drawing_area();
        draw(&area)?;
        area.present().map_err(message)?;
    }
    Ok(svg)
}

/// Draws axes, grid and faults. `y_label` formats the labels of the vertical axis.
fn axes<'a, 'b, R, Y>(
    area: &'a Area<'b>,
    frame: &Frame,
    y: R,
    (low, high): (f64, f64),
    y_label: &dyn Fn(&f64) -> String,
) -> Result<Chart<'a, 'b, Y>, String>
where
    R: AsRangedCoord<CoordDescType = Y, Value = f64>,
    Y: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    let mut chart = ChartBuilder::on(area)
        .margin_top(units(HEADER))
        .margin_right(units(RIGHT))
        .set_label_area_size(LabelAreaPosition::Left, units(LEFT))
        .set_label_area_size(LabelAreaPosition::Bottom, units(24.0))
        .build_cartesian_2d(frame.start_s..frame.end_s, y)
        .map_err(message)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(TRANSPARENT)
        .bold_line_style(GRID.stroke_width(2))
        .axis_style(GRID.stroke_width(2))
        .x_labels(12)
        .y_labels(5)
        .x_label_formatter(&|s| seconds_label(*s))
        .y_label_formatter(y_label)
        .label_style(("sans-serif", font(11.0)).into_font().color(&TEXT))
        .draw()
        .map_err(message)?;
    shade(&mut chart, frame, low, high)?;
    Ok(chart)
}

/// The height above the plotting area for title and legend, in CSS pixels.
const HEADER: f64 = 30.0;

fn seconds_label(s: f64) -> String {
    let rounded = (s * 1000.0).round() / 1000.0;
    format!("{rounded} s")
}

/// Shades faults and stalls, and draws a line where a leader was detected.
fn shade<Y: Ranged<ValueType = f64>>(
    chart: &mut Chart<'_, '_, Y>,
    frame: &Frame,
    low: f64,
    high: f64,
) -> Result<(), String> {
    let rect = |from: f64, to: f64, style: ShapeStyle| Rectangle::new([(from, high), (to, low)], style);
    let minimum = (frame.end_s - frame.start_s) * 0.0015;
    for (from, to) in &frame.stalls {
        chart.draw_series([rect(*from, to.max(from + minimum), STALL.mix(0.3).filled())]).map_err(message)?;
    }
    for band in &frame.bands {
        let style = FAULT_COLOURS[band.style].mix(0.15).filled();
        chart
            .draw_series([rect(band.from_s, band.to_s.max(band.from_s + minimum), style)])
            .map_err(message)?;
    }
    for time in &frame.leaders {
        let tick = PathElement::new([(*time, low), (*time, high)], LEADER.stroke_width(2));
        chart.draw_series([tick]).map_err(message)?;
    }
    band_labels(chart, frame, high)
}

/// Writes the kind of each fault into its area, if there is room.
fn band_labels<Y: Ranged<ValueType = f64>>(
    chart: &mut Chart<'_, '_, Y>,
    frame: &Frame,
    high: f64,
) -> Result<(), String> {
    let style = ("sans-serif", font(10.0)).into_font().color(&TEXT).pos(Pos::new(HPos::Left, VPos::Top));
    let mut free_from = f64::MIN;
    for band in &frame.bands {
        let label = shortened(&printable(faults::fault_name(&band.kind)), 28);
        let (from, to) = (frame.x(band.from_s), frame.x(band.to_s));
        let width = crate::svg::text_width(&label);
        if from < free_from || to - from < width + 6.0 {
            continue;
        }
        free_from = from + width + 8.0;
        let at =
            EmptyElement::at((band.from_s, high)) + Text::new(label, (units(4.0), units(3.0)), style.clone());
        chart.draw_series([at]).map_err(message)?;
    }
    Ok(())
}

/// Writes the title above the plotting area.
fn title(area: &Area<'_>, text: &str) -> Result<(), String> {
    let style = ("sans-serif", font(13.0)).into_font().style(FontStyle::Bold).color(&TEXT);
    let style = style.pos(Pos::new(HPos::Left, VPos::Center));
    area.draw(&Text::new(text.to_owned(), (units(LEFT), units(12.0)), style)).map_err(message)
}

/// Draws a legend of lines above the plotting area. Each has a colour, a name, and a distance from the right margin.
fn legend(area: &Area<'_>, stroke: u32, lines: &[(RGBColor, &'static str, f64)]) -> Result<(), String> {
    let y = units(12.0);
    for (colour, name, x) in lines {
        let at = units(WIDTH - RIGHT - x);
        let line = PathElement::new([(at, y), (at + units(24.0), y)], colour.stroke_width(stroke));
        area.draw(&line).map_err(message)?;
        let label = Text::new(*name, (at + units(30.0), y), text_style(12.0, HPos::Left));
        area.draw(&label).map_err(message)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_bars_is_limited_for_long_runs() {
        let mut bars = Bars::default();
        let shown: Vec<f64> = (0..100_000)
            .map(|number| LEFT + f64::from(number) / 100.0)
            .filter(|from| bars.shows(*from, from + 0.005))
            .collect();
        assert!(shown.len() <= 500, "{} bars", shown.len());
        assert!(*shown.last().unwrap() > LEFT + 1000.0 - 2.0 * MIN_BAR);
        assert!(bars.shows(LEFT, LEFT + 9.0), "wide bars are always drawn");
    }
}
