//! Plots of latency and throughput over time, with the faults behind them.
//!
//! plotters lays out axes and series and writes literal colours. The style sheet replaces them for the light and the dark theme,
//! and viewers without CSS use the literal ones.

use std::collections::HashMap;

use history::Nanos;
use judge::text::fault_name;
use plotters::coord::Shift;
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use super::{Bars, Drawing, Drawn, Frame, LEFT, RIGHT, WIDTH, guarded, is_shaded};
use crate::faults::active;
use crate::latency::Series;
use crate::load::Run;
use crate::metrics::Metrics;
use crate::svg::{FAULTS, escape, text_width};
use crate::text::{printable, shortened, span};

/// Plotters' units per CSS pixel. It rounds every position to whole units.
const SCALE: f64 = 2.0;
/// The height above the plotting area for title, legend and the names of faults, in CSS pixels.
const HEADER: f64 = 36.0;

const TEXT: RGBColor = RGBColor(0x1a, 0x1a, 0x1a);
const GRID: RGBColor = RGBColor(0xdd, 0xdd, 0xdd);
pub(super) const OUTAGE: RGBColor = RGBColor(0xb8, 0x19, 0x2c);
const STALL: RGBColor = RGBColor(0x99, 0x99, 0x99);
pub(super) const OK: RGBColor = RGBColor(0x6d, 0xb6, 0xfe);
pub(super) const INFO: RGBColor = RGBColor(0xff, 0xaa, 0x26);
pub(super) const FAIL: RGBColor = RGBColor(0xfe, 0xb5, 0xda);
/// The quantiles as in the legend. The style sheet adds a dash pattern to each colour.
const QUANTILES: [(RGBColor, &str, f64); 4] = [
    (RGBColor(0x1f, 0x6f, 0xb4), "median", 330.0),
    (RGBColor(0x5b, 0x4f, 0xc9), "95 %", 235.0),
    (RGBColor(0xa6, 0x3d, 0xa0), "99 %", 155.0),
    (RGBColor(0xc4, 0x3c, 0x5a), "max", 72.0),
];

pub(super) type Canvas<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Coordinates<Y> = Cartesian2d<RangedCoordf64, Y>;
type Area<'a, Y> = DrawingArea<SVGBackend<'a>, Coordinates<Y>>;
type Label = Text<'static, (i32, i32), String>;

/// What all charts are drawn from.
pub(super) struct Scene<'a> {
    pub(super) frame: &'a Frame,
    pub(super) run: &'a Run,
    pub(super) metrics: &'a Metrics,
}

impl Scene<'_> {
    /// The words that fit the workload.
    pub(super) fn words(&self, of_requests: &'static str, of_commands: &'static str) -> &'static str {
        if self.run.has_commands() { of_commands } else { of_requests }
    }

    /// Intervals that are short enough to show an election, if there are enough operations to fill them.
    fn buckets(&self) -> Buckets {
        let filled = self.run.history.operations.len() as u64 / OPERATIONS_PER_BUCKET;
        Buckets::over(Nanos((self.frame.end_s * 1e9) as u64), filled.clamp(MIN_BUCKETS, MAX_BUCKETS))
    }
}

pub(super) fn quantiles(scene: &Scene<'_>) -> Drawing {
    let caption = format!(
        "{} in intervals of {}. The lines have gaps where there were none.",
        scene.words(
            "Acknowledged (ok) operations and timeouts, grouped by their invocation",
            "Successful commands and slow failures, grouped by their start"
        ),
        span(scene.buckets().width)
    );
    let title = scene.words("Response time quantiles", "Duration of commands: quantiles");
    quantile_plot(scene, "latency-quantiles", title, caption, &scene.metrics.with_timeouts)
}

pub(super) fn with_waiting(scene: &Scene<'_>) -> Drawing {
    let caption = "Also counts the requests that were due while a client waited for a response, until the system \
        served requests again (corrected for coordinated omission). Pauses of shakedown are not included.";
    let title = "Response time with waiting for the system";
    quantile_plot(scene, "latency-with-waiting", title, caption.to_owned(), &scene.metrics.with_waiting)
}

/// The quantiles of a series, with gaps where it has no samples.
fn quantile_plot(
    scene: &Scene<'_>,
    name: &'static str,
    title: &'static str,
    caption: String,
    series: &Series,
) -> Drawing {
    let frame = scene.frame;
    plot(name, title, caption, 240.0, &|canvas| {
        let buckets = bucket_quantiles(series, scene.buckets());
        let (low, high) = decades(buckets.iter().flatten().flat_map(|(_, ms)| ms.map(|ms| ms.max(1e-3))));
        header(canvas, title, 3, &QUANTILES)?;
        let chart = axes(canvas, scene, (low..high).log_scale(), &ms_label)?;
        let area = chart.plotting_area();
        for (which, (colour, ..)) in QUANTILES.iter().enumerate().rev() {
            let point = |(time_s, ms): &(f64, [f64; 4])| {
                (time_s.clamp(frame.start_s, frame.end_s), ms[which].max(1e-3))
            };
            for piece in buckets.split(Option::is_none).filter(|piece| !piece.is_empty()) {
                let points: Vec<_> = piece.iter().flatten().map(point).collect();
                if let [alone] = points[..] {
                    area.draw(&Circle::new(alone, 4, colour.filled()))?;
                }
                area.draw(&PathElement::new(points, colour.stroke_width(3)))?;
            }
        }
        Ok(())
    })
}

/// Completed operations per second: `ok` as a filled area, and `fail` and `info` as lines.
pub(super) fn rate(scene: &Scene<'_>) -> Drawing {
    let Scene { frame, run, .. } = scene;
    let buckets = scene.buckets();
    let caption = format!(
        "Counted in intervals of {}, by the time of completion. Operations without a completion are counted at their \
         invocation.",
        span(buckets.width)
    );
    plot(
        "rate",
        scene.words("Completed operations per second", "Ended commands per second"),
        caption,
        220.0,
        &|canvas| {
            let rates = rates(run, buckets);
            let max = rates.iter().flatten().copied().fold(0.0, f64::max);
            let high = if max > 0.0 { max * 1.12 } else { 1.0 };
            let edge = |index| buckets.start_s(index).clamp(frame.start_s, frame.end_s);
            let steps = |which: usize| -> Vec<_> {
                (0..rates.len())
                    .flat_map(|at| [edge(at), edge(at + 1)].map(|x| (x, rates[at][which])))
                    .collect()
            };
            let legend = [(OK, "ok", 220.0), (INFO, "info", 150.0), (FAIL, "fail", 66.0)];
            header(canvas, scene.words("Operations per second", "Commands per second"), 4, &legend)?;
            let chart = axes(canvas, scene, 0.0..high, &|rate| format!("{rate}"))?;
            let area = chart.plotting_area();
            AreaSeries::new(steps(0), 0.0, OK.mix(0.25)).try_for_each(|part| area.draw(&part))?;
            for (which, colour) in [OK, FAIL, INFO].iter().enumerate() {
                area.draw(&PathElement::new(steps(which), colour.stroke_width(3)))?;
            }
            Ok(())
        },
    )
}

/// Runs `draw` on a canvas of the common width. The element has a class, and title and description for assistive technology.
pub(super) fn plot(
    name: &'static str,
    title: &'static str,
    caption: String,
    height: f64,
    draw: &dyn Fn(&Canvas<'_>) -> Drawn,
) -> Drawing {
    let [width, height] = [WIDTH, height].map(|length| units(length).unsigned_abs());
    guarded(name, title, caption, &|title, caption| {
        let mut svg = String::new();
        // The backend completes the document when it is dropped.
        draw(&SVGBackend::with_string(&mut svg, (width, height)).into_drawing_area())?;
        let (title, desc, body) = (escape(title), escape(caption), svg.split_once('>').unwrap_or_default().1);
        Ok(format!(
            "<svg class=\"plot chart\" viewBox=\"0 0 {width} {height}\" xmlns=\"http://www.w3.org/2000/svg\" role=\"img\" \
             aria-labelledby=\"t-{name} d-{name}\">\n<title id=\"t-{name}\">{title}</title>\n<desc id=\"d-{name}\">{desc}</desc>{}",
            printable(&without_defaults(body)),
        ))
    })
}

/// Removes attributes that only repeat the defaults of SVG. They are half of each point of a scatter plot.
/// Texts are not affected, because their quotes are escaped.
fn without_defaults(svg: &str) -> String {
    svg.replace(" opacity=\"1\"", "").replace(" stroke=\"none\"", "").replace(" stroke-width=\"1\"", "")
}

/// Converts CSS pixels to plotters' units.
fn units(css_pixels: f64) -> i32 {
    (css_pixels * SCALE).round() as i32
}

/// The font for plotters that has a size of `css_pixels`.
fn font(css_pixels: f64) -> FontDesc<'static> {
    ("sans-serif", css_pixels * SCALE * 1.24).into_font()
}

/// A text that begins at its position.
fn label(text: &str, at: (i32, i32), font: &FontDesc<'static>, vertical: VPos) -> Label {
    Text::new(text.to_owned(), at, font.color(&TEXT).pos(Pos::new(HPos::Left, vertical)))
}

/// A position in the legend, by its distance from the right margin.
pub(super) fn in_legend(distance: f64) -> (i32, i32) {
    (units(WIDTH - RIGHT - distance), units(12.0))
}

pub(super) fn legend_name(canvas: &Canvas<'_>, name: &str, distance: f64) -> Drawn {
    Ok(canvas.draw(&label(name, in_legend(distance), &font(12.0), VPos::Center))?)
}

/// Draws the title and a legend of lines. Each has a colour, a name, and a distance from the right margin.
pub(super) fn header(
    canvas: &Canvas<'_>,
    title: &str,
    stroke: u32,
    lines: &[(RGBColor, &str, f64)],
) -> Drawn {
    let bold = font(13.0).style(FontStyle::Bold);
    canvas.draw(&label(title, (units(LEFT), units(12.0)), &bold, VPos::Center))?;
    lines.iter().try_for_each(|&(colour, name, distance)| {
        let ends = [distance, distance - 24.0].map(in_legend);
        canvas.draw(&PathElement::new(ends, colour.stroke_width(stroke)))?;
        legend_name(canvas, name, distance - 30.0)
    })
}

/// Draws axes, grid and faults. `y_label` formats the labels of the vertical axis.
pub(super) fn axes<'a, Y: Ranged<ValueType = f64> + ValueFormatter<f64>>(
    canvas: &Canvas<'a>,
    scene: &Scene<'_>,
    y: impl AsRangedCoord<CoordDescType = Y, Value = f64>,
    y_label: &dyn Fn(&f64) -> String,
) -> Drawn<ChartContext<'a, SVGBackend<'a>, Coordinates<Y>>> {
    let Scene { frame, run, .. } = scene;
    let mut chart = ChartBuilder::on(canvas)
        .margin_top(units(HEADER))
        .margin_right(units(RIGHT))
        .set_label_area_size(LabelAreaPosition::Left, units(LEFT))
        .set_label_area_size(LabelAreaPosition::Bottom, units(24.0))
        .build_cartesian_2d(frame.start_s..frame.end_s, y)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .max_light_lines(0)
        .light_line_style(TRANSPARENT)
        .bold_line_style(GRID.stroke_width(2))
        .axis_style(GRID.stroke_width(2))
        .x_labels(12)
        .y_labels(5)
        .x_label_formatter(&|s| frame.label(*s))
        .y_label_formatter(y_label)
        .label_style(font(11.0).color(&TEXT))
        .draw()?;
    shade(chart.plotting_area(), frame, run)?;
    mark_outages(chart.plotting_area(), scene)?;
    if is_shaded(run) {
        name_faults(chart.plotting_area(), frame, run)?;
    }
    Ok(chart)
}

/// Shades stalls and faults.
fn shade<Y: Ranged<ValueType = f64>>(area: &Area<'_, Y>, frame: &Frame, run: &Run) -> Drawn {
    let (low, high) = (area.get_y_range().start, area.get_y_range().end);
    let band = |(from, to): (Nanos, Nanos), colour: RGBAColor| {
        let to_s = frame.inside(to).max(frame.inside(from) + (frame.end_s - frame.start_s) * 0.0015);
        area.draw(&Rectangle::new([(frame.inside(from), high), (to_s, low)], colour.filled()))
    };
    let mut bars = Bars::default();
    let mut stalls =
        checker::events::stalls(&run.events).into_iter().filter(|stall| bars.shows(frame.extent(*stall)));
    stalls.try_for_each(|stall| band(stall, STALL.mix(0.3)))?;
    if !is_shaded(run) {
        return Ok(());
    }
    let mut bars: HashMap<&str, Bars> = HashMap::new();
    let mut faults = active(&run.faults, Nanos(0), run.end);
    faults.retain(|(fault, window)| bars.entry(&fault.kind).or_default().shows(frame.extent(*window)));
    for (fault, window) in &faults {
        let [_, red, green, blue] = u32::from_str_radix(&FAULTS[fault.style].0[1..], 16)?.to_be_bytes();
        band(*window, RGBAColor(red, green, blue, 0.15))?;
    }
    Ok(())
}

/// Draws a red bar along the lower edge for each outage.
fn mark_outages<Y: Ranged<ValueType = f64>>(area: &Area<'_, Y>, scene: &Scene<'_>) -> Drawn {
    let frame = scene.frame;
    let mut bars = Bars::default();
    for (from, to) in scene.metrics.availability.outages.iter().map(|outage| outage.window) {
        let (left, right) = frame.extent((from, to));
        if bars.shows((left, right)) {
            let size = (units((right - left).max(1.0)), units(4.0));
            let corner = EmptyElement::at((frame.inside(from), area.get_y_range().start));
            area.draw(&(corner + Rectangle::new([(0, 0), size], OUTAGE.filled())))?;
        }
    }
    Ok(())
}

/// Writes the kind of each fault if there is room, and a star if it hit the leader.
fn name_faults<Y: Ranged<ValueType = f64>>(area: &Area<'_, Y>, frame: &Frame, run: &Run) -> Drawn {
    let mut free_from = f64::MIN;
    for (fault, window) in active(&run.faults, Nanos(0), run.end) {
        let (from, to) = frame.extent(window);
        let name = fault.starred(&shortened(&printable(fault_name(&fault.kind)), 28));
        let text = if to - from >= text_width(&name) { name } else { fault.starred("") };

        if from >= free_from && !text.is_empty() {
            free_from = from + text_width(&text);
            let label = label(&text, (0, units(-1.0)), &font(10.0), VPos::Bottom);
            area.draw(&(EmptyElement::at((frame.inside(window.0), area.get_y_range().end)) + label))?;
        }
    }
    Ok(())
}

/// The powers of ten below and above a sample of positive numbers, at least one decade apart.
pub(super) fn decades(sample: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
    let min = sample.clone().fold(f64::INFINITY, f64::min);
    let max = sample.fold(0.0, f64::max);
    if !min.is_finite() || max <= 0.0 {
        return (1.0, 1000.0);
    }
    let low = 10f64.powf(min.log10().floor());
    let high = 10f64.powf(max.log10().ceil());
    (low, if high > low { high } else { low * 10.0 })
}

/// `10 µs`, `1 ms`, `10 s`.
pub(super) fn ms_label(ms: &f64) -> String {
    let tidy = |x: f64| format!("{}", (x * 1000.0).round() / 1000.0);
    match *ms {
        ..0.9995 => format!("{} µs", tidy(ms * 1e3)),
        ..999.5 => format!("{} ms", tidy(*ms)),
        _ => format!("{} s", tidy(ms / 1e3)),
    }
}

/// The limit for the number of buckets of the time axis lies between these, by the number of operations.
const MIN_BUCKETS: u64 = 40;
const MAX_BUCKETS: u64 = 240;
const OPERATIONS_PER_BUCKET: u64 = 10;

/// Equal intervals of the time axis.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Buckets {
    /// The length of an interval: 1, 2 or 5 times a power of ten nanoseconds.
    width: Nanos,
    count: usize,
}

impl Buckets {
    /// The shortest intervals of which there are at `most` so many, but at least a millisecond.
    fn over(end: Nanos, most: u64) -> Self {
        let mut widths = (6..19).flat_map(|power| [1, 2, 5].map(|factor| factor * 10u64.pow(power)));
        let width = widths.find(|width| end.0 / width < most).expect("invariant: the widest fits");
        Self { width: Nanos(width), count: (end.0 / width) as usize + 1 }
    }

    /// The bucket that contains a point in time. Later times belong to the last bucket.
    fn index(&self, time: Nanos) -> usize {
        usize::try_from(time.0 / self.width.0).unwrap_or(usize::MAX).min(self.count - 1)
    }

    /// The beginning of a bucket, in seconds.
    fn start_s(&self, index: usize) -> f64 {
        index as f64 * self.width.as_secs_f64()
    }
}

/// Median, 95 %, 99 % and maximum per bucket, in milliseconds, after the middle of the bucket in seconds;
/// `None` for buckets without samples.
fn bucket_quantiles(series: &Series, buckets: Buckets) -> Vec<Option<(f64, [f64; 4])>> {
    let of = |index: u64| {
        let start = Nanos(index * buckets.width.0);
        let all = series.within(&[(start, start + buckets.width)])?;
        let middle_s = (index as f64 + 0.5) * buckets.width.as_secs_f64();
        Some((middle_s, [all.p50_ms, all.p95_ms, all.p99_ms, all.max_ms]))
    };
    (0..buckets.count as u64).map(of).collect()
}

/// Operations per second by outcome (ok, fail, info) in each bucket. An operation belongs to the bucket of its completion, or of
/// its invocation if it has no completion.
fn rates(run: &Run, buckets: Buckets) -> Vec<[f64; 3]> {
    let mut counts = vec![[0u64; 3]; buckets.count];
    let all = &run.history.operations;
    for at in 0..all.len() {
        counts[buckets.index(all.ret(at).unwrap_or(all.call(at)))][all.outcome(at) as usize] += 1;
    }
    counts.into_iter().map(|bucket| bucket.map(|n| n as f64 / buckets.width.as_secs_f64())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vertical_axis_spans_whole_decades() {
        assert_eq!(decades([2.0, 30.0].into_iter()), (1.0, 100.0));
        assert_eq!(decades([10.0].into_iter()), (10.0, 100.0));
        assert_eq!(decades(std::iter::empty()), (1.0, 1000.0));
    }

    #[test]
    fn labels_have_a_fitting_unit() {
        assert_eq!(ms_label(&0.01), "10 µs");
        assert_eq!(ms_label(&100.0), "100 ms");
        assert_eq!(ms_label(&10_000.0), "10 s");
    }

    #[test]
    fn buckets_are_round_and_few() {
        for end in [0, 1, 999, 60_000_000_000, 61_234_567_890, u64::MAX] {
            let buckets = Buckets::over(Nanos(end), MAX_BUCKETS);
            assert!((1..=MAX_BUCKETS as usize).contains(&buckets.count), "{end}: {buckets:?}");
            assert!(buckets.index(Nanos(end)) < buckets.count);
            assert_eq!(buckets.index(Nanos(u64::MAX)), buckets.count - 1);
        }
        assert_eq!(Buckets::over(Nanos::from_millis(60_000), 120).width, Nanos::from_millis(1000));
    }
}
