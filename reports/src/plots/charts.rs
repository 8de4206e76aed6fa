//! Plots of latency and throughput over time, with the faults behind them.
//!
//! plotters lays out axes and series and writes literal colours. The style sheet replaces them for the light and the dark theme,
//! and viewers without CSS use the literal ones.

use std::cmp::{Reverse, min_by_key};
use std::collections::{BTreeMap, HashMap};

use history::sorting::sort_by_key;
use history::{Nanos, Outcome};
use plotters::coord::Shift;
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use super::{Bars, Drawing, Drawn, Frame, LEFT, RIGHT, WIDTH, guarded, is_shaded, seconds_label};
use crate::events::leaders;
use crate::faults::{active, fault_name};
use crate::load::{self, Run};
use crate::metrics::nearest_rank;
use crate::svg::{FAULTS, escape, text_width};
use crate::text::{grouped, printable, shortened, span};

/// Plotters' units per CSS pixel. It rounds every position to whole units.
const SCALE: f64 = 2.0;
/// The height above the plotting area for title and legend, in CSS pixels.
const HEADER: f64 = 30.0;

const TEXT: RGBColor = RGBColor(0x1a, 0x1a, 0x1a);
const GRID: RGBColor = RGBColor(0xdd, 0xdd, 0xdd);
const LEADER: RGBColor = RGBColor(0x77, 0x77, 0x77);
const STALL: RGBColor = RGBColor(0x99, 0x99, 0x99);
const OK: RGBColor = RGBColor(0x6d, 0xb6, 0xfe);
const INFO: RGBColor = RGBColor(0xff, 0xaa, 0x26);
const FAIL: RGBColor = RGBColor(0xfe, 0xb5, 0xda);
/// The quantiles as in the legend. The style sheet adds a dash pattern to each colour.
const QUANTILES: [(RGBColor, &str, f64); 4] = [
    (RGBColor(0x1f, 0x6f, 0xb4), "median", 330.0),
    (RGBColor(0x5b, 0x4f, 0xc9), "95 %", 235.0),
    (RGBColor(0xa6, 0x3d, 0xa0), "99 %", 155.0),
    (RGBColor(0xc4, 0x3c, 0x5a), "max", 72.0),
];

type Canvas<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Coordinates<Y> = Cartesian2d<RangedCoordf64, Y>;
type Area<'a, Y> = DrawingArea<SVGBackend<'a>, Coordinates<Y>>;
type Label = Text<'static, (i32, i32), String>;

/// The scatter plot of all operations.
pub(super) fn latency(frame: &Frame, run: &Run) -> Drawing {
    let (points, all) = scatter(run);
    let mut caption =
        "Time from the intended start to the completion (corrected for coordinated omission), on a \
        logarithmic scale. Operations without a completion are not shown."
            .to_owned();
    if points.len() < all {
        let [shown, all] = [points.len(), all].map(|number| grouped(number as u64));
        caption += &format!(" The plot shows {shown} of {all} operations: overlapping points are omitted, ");
        caption += "but never the slowest ones.";
    }
    let ms = |point: &Point| point.latency.as_millis_f64().max(1e-3);
    let (low, high) = decades(points.iter().map(ms));
    plot("latency-raw", "Latency of every operation", caption, 280.0, &|canvas| {
        header(canvas, "Latency", 0, &[])?;
        canvas.draw(&Circle::new(in_legend(150.0), 7, OK.filled()))?;
        legend_name(canvas, "ok", 141.0)?;
        canvas.draw(&TriangleMarker::new(in_legend(100.0), 10, INFO.filled()))?;
        legend_name(canvas, "info", 91.0)?;
        canvas.draw(&Cross::new(in_legend(38.0), 7, FAIL.stroke_width(4)))?;
        legend_name(canvas, "fail", 29.0)?;
        let chart = axes(canvas, frame, run, (low..high).log_scale(), &ms_label)?;
        let area = chart.plotting_area();
        let of = |outcome| {
            let points = points.iter().filter(move |point| point.outcome == outcome);
            points.map(|point| (frame.inside(point.time), ms(point)))
        };
        // The less frequent outcomes are drawn last, on top of the others.
        of(Outcome::Ok).try_for_each(|at| area.draw(&Circle::new(at, 4, OK.filled())))?;
        of(Outcome::Fail).try_for_each(|at| area.draw(&Cross::new(at, 6, FAIL.stroke_width(3))))?;
        Ok(of(Outcome::Info).try_for_each(|at| area.draw(&TriangleMarker::new(at, 8, INFO.filled())))?)
    })
}

/// The quantiles of acknowledged operations, with gaps where there were none.
pub(super) fn quantiles(frame: &Frame, run: &Run) -> Drawing {
    let caption = format!(
        "Acknowledged (ok) operations, grouped by their intended start in intervals of {}. Latency is measured from the \
         intended start, so it includes waiting in the client. The lines have gaps where no operation was acknowledged.",
        span(Buckets::over(run.end).width)
    );
    plot("latency-quantiles", "Latency quantiles of acknowledged operations", caption, 280.0, &|canvas| {
        let buckets = bucket_quantiles(run, Buckets::over(run.end));
        let (low, high) = decades(buckets.iter().flatten().flat_map(|(_, ms)| *ms));
        header(canvas, "Latency quantiles, ok only", 3, &QUANTILES)?;
        let chart = axes(canvas, frame, run, (low..high).log_scale(), &ms_label)?;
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
pub(super) fn rate(frame: &Frame, run: &Run) -> Drawing {
    let buckets = Buckets::over(run.end);
    let caption = format!(
        "Counted in intervals of {}, by the time of completion. Operations without a completion are counted at their \
         invocation.",
        span(buckets.width)
    );
    plot("rate", "Completed operations per second", caption, 220.0, &|canvas| {
        let rates = rates(run, buckets);
        let max = rates.iter().flatten().copied().fold(0.0, f64::max);
        let high = if max > 0.0 { max * 1.12 } else { 1.0 };
        let edge = |index| buckets.start_s(index).clamp(frame.start_s, frame.end_s);
        let steps = |which: usize| -> Vec<_> {
            (0..rates.len()).flat_map(|at| [edge(at), edge(at + 1)].map(|x| (x, rates[at][which]))).collect()
        };
        let legend = [(OK, "ok", 220.0), (INFO, "info", 150.0), (FAIL, "fail", 66.0)];
        header(canvas, "Operations per second", 4, &legend)?;
        let chart = axes(canvas, frame, run, 0.0..high, &|rate| format!("{rate}"))?;
        let area = chart.plotting_area();
        AreaSeries::new(steps(0), 0.0, OK.mix(0.25)).try_for_each(|part| area.draw(&part))?;
        for (which, colour) in [OK, FAIL, INFO].iter().enumerate() {
            area.draw(&PathElement::new(steps(which), colour.stroke_width(3)))?;
        }
        Ok(())
    })
}

/// Runs `draw` on a canvas of the common width. The element has a class, and title and description for assistive technology.
fn plot(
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
            printable(body),
        ))
    })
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
fn in_legend(distance: f64) -> (i32, i32) {
    (units(WIDTH - RIGHT - distance), units(12.0))
}

fn legend_name(canvas: &Canvas<'_>, name: &str, distance: f64) -> Drawn {
    Ok(canvas.draw(&label(name, in_legend(distance), &font(12.0), VPos::Center))?)
}

/// Draws the title and a legend of lines. Each has a colour, a name, and a distance from the right margin.
fn header(canvas: &Canvas<'_>, title: &str, stroke: u32, lines: &[(RGBColor, &str, f64)]) -> Drawn {
    let bold = font(13.0).style(FontStyle::Bold);
    canvas.draw(&label(title, (units(LEFT), units(12.0)), &bold, VPos::Center))?;
    lines.iter().try_for_each(|&(colour, name, distance)| {
        let ends = [distance, distance - 24.0].map(in_legend);
        canvas.draw(&PathElement::new(ends, colour.stroke_width(stroke)))?;
        legend_name(canvas, name, distance - 30.0)
    })
}

/// Draws axes, grid and faults. `y_label` formats the labels of the vertical axis.
fn axes<'a, Y: Ranged<ValueType = f64> + ValueFormatter<f64>>(
    canvas: &Canvas<'a>,
    frame: &Frame,
    run: &Run,
    y: impl AsRangedCoord<CoordDescType = Y, Value = f64>,
    y_label: &dyn Fn(&f64) -> String,
) -> Drawn<ChartContext<'a, SVGBackend<'a>, Coordinates<Y>>> {
    let mut chart = ChartBuilder::on(canvas)
        .margin_top(units(HEADER))
        .margin_right(units(RIGHT))
        .set_label_area_size(LabelAreaPosition::Left, units(LEFT))
        .set_label_area_size(LabelAreaPosition::Bottom, units(24.0))
        .build_cartesian_2d(frame.start_s..frame.end_s, y)?;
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
        .label_style(font(11.0).color(&TEXT))
        .draw()?;
    shade(chart.plotting_area(), frame, run)?;
    Ok(chart)
}

/// Shades stalls and faults, draws a line where a leader was detected, and writes the kind of each fault if there is room.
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
    let mut bars = Bars::default();
    for time_s in leaders(&run.events).filter_map(|(time, node, _)| node.map(|_| time.as_secs_f64())) {
        if (frame.start_s..frame.end_s).contains(&time_s) && bars.shows((frame.x(time_s), frame.x(time_s))) {
            area.draw(&PathElement::new([(time_s, low), (time_s, high)], LEADER.stroke_width(2)))?;
        }
    }
    let mut free_from = f64::MIN;
    for (fault, window) in faults {
        let (name, (from, to)) = (shortened(&printable(fault_name(&fault.kind)), 28), frame.extent(window));
        if from >= free_from && to - from >= text_width(&name) + 6.0 {
            free_from = from + text_width(&name) + 8.0;
            let label = label(&name, (units(4.0), units(3.0)), &font(10.0), VPos::Top);
            area.draw(&(EmptyElement::at((frame.inside(window.0), high)) + label))?;
        }
    }
    Ok(())
}

/// The powers of ten below and above a sample of positive numbers, at least one decade apart.
fn decades(sample: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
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
fn ms_label(ms: &f64) -> String {
    let tidy = |x: f64| format!("{}", (x * 1000.0).round() / 1000.0);
    match *ms {
        ..0.9995 => format!("{} µs", tidy(ms * 1e3)),
        ..999.5 => format!("{} ms", tidy(*ms)),
        _ => format!("{} s", tidy(ms / 1e3)),
    }
}

/// The maximum number of points of a scatter plot.
const MAX_POINTS: usize = 4000;
/// The maximum number of buckets of the time axis.
const MAX_BUCKETS: u64 = 120;

/// An operation in a scatter plot.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Point {
    /// The intended start.
    time: Nanos,
    latency: Nanos,
    outcome: Outcome,
}

/// The operations with a completion.
fn points(run: &Run) -> impl Iterator<Item = Point> {
    run.history.operations.iter().filter_map(|operation| {
        let time = operation.intended.min(operation.call);
        Some(Point { time, latency: load::latency(&operation)?, outcome: operation.outcome })
    })
}

/// Latency over time. If there are too many operations, only one is kept of those with the same outcome and nearly the same
/// position. It is chosen by a hash, to avoid a visible grid. The slowest operation of every column and outcome is always kept.
/// Returns at most [`MAX_POINTS`] points, and the number of all.
fn scatter(run: &Run) -> (Vec<Point>, usize) {
    let all: Vec<Point> = points(run).collect();
    let mut columns = 512;
    let mut points = all.clone();
    while points.len() > MAX_POINTS && columns >= 8 {
        points = sample(&all, run.end, columns);
        columns = columns * 4 / 5;
    }
    sort_by_key(&mut points, |p| (p.time, p.latency, p.outcome));
    points.truncate(MAX_POINTS);
    (points, all.len())
}

/// One point for each cell of a grid and outcome, and the slowest one of each column. The grid has `columns` in time and a 32nd
/// of that number as rows per decade of latency.
fn sample(points: &[Point], end: Nanos, columns: u64) -> Vec<Point> {
    let width = (end.0 / columns).max(1);
    let rows_per_decade = columns as f64 / 32.0;
    let row = |point: &Point| ((point.latency.0.max(1) as f64).log10() * rows_per_decade) as u64;
    let cell = |point: &Point, row: u64| (point.time.0 / width, row, point.outcome);
    let (mut cells, mut slowest) = (BTreeMap::new(), BTreeMap::new());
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

/// Equal intervals of the time axis.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Buckets {
    /// The length of an interval: 1, 2 or 5 times a power of ten nanoseconds.
    width: Nanos,
    count: usize,
}

impl Buckets {
    /// The shortest intervals that [`MAX_BUCKETS`] allows, but at least a millisecond.
    fn over(end: Nanos) -> Self {
        let mut widths = (6..19).flat_map(|power| [1, 2, 5].map(|factor| factor * 10u64.pow(power)));
        let width = widths.find(|width| end.0 / width < MAX_BUCKETS).expect("invariant: the widest fits");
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

/// Median, 95 %, 99 % and maximum of the latency of acknowledged operations per bucket, in milliseconds, after the middle of the
/// bucket in seconds; `None` for buckets without any. An operation belongs to the bucket of its intended start.
fn bucket_quantiles(run: &Run, buckets: Buckets) -> Vec<Option<(f64, [f64; 4])>> {
    let mut samples: Vec<Vec<u64>> = vec![Vec::new(); buckets.count];
    for point in points(run).filter(|point| point.outcome == Outcome::Ok) {
        samples[buckets.index(point.time)].push(point.latency.0);
    }
    let of = |(index, mut sample): (usize, Vec<u64>)| {
        sample.sort_unstable();
        let middle_s = (index as f64 + 0.5) * buckets.width.as_secs_f64();
        let ms = |p| nearest_rank(&sample, p) as f64 / 1e6;
        (!sample.is_empty()).then(|| (middle_s, [0.5, 0.95, 0.99, 1.0].map(ms)))
    };
    samples.into_iter().enumerate().map(of).collect()
}

/// Operations per second by outcome (ok, fail, info) in each bucket. An operation belongs to the bucket of its completion, or of
/// its invocation if it has no completion.
fn rates(run: &Run, buckets: Buckets) -> Vec<[f64; 3]> {
    let mut counts = vec![[0u64; 3]; buckets.count];
    for operation in run.history.operations.iter() {
        counts[buckets.index(operation.ret.unwrap_or(operation.call))][operation.outcome as usize] += 1;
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
            let buckets = Buckets::over(Nanos(end));
            assert!((1..=MAX_BUCKETS as usize).contains(&buckets.count), "{end}: {buckets:?}");
            assert!(buckets.index(Nanos(end)) < buckets.count);
            assert_eq!(buckets.index(Nanos(u64::MAX)), buckets.count - 1);
        }
        assert_eq!(Buckets::over(Nanos::from_millis(60_000)).width, Nanos::from_millis(1000));
    }

    #[test]
    fn sampling_keeps_the_slowest_of_each_outcome() {
        let point =
            |time: u64, latency: u64, outcome| Point { time: Nanos(time), latency: Nanos(latency), outcome };
        let mut points: Vec<Point> = (0..10_000).map(|i| point(i, 1000 + i % 50, Outcome::Ok)).collect();
        points.push(point(5000, 9_999_999, Outcome::Ok));
        points.push(point(5001, 1000, Outcome::Fail));
        let sampled = sample(&points, Nanos(10_000), 64);
        assert!(sampled.len() < 2000);
        assert!(sampled.iter().any(|p| p.latency == Nanos(9_999_999)));
        assert!(sampled.iter().any(|p| p.outcome == Outcome::Fail));
    }
}
