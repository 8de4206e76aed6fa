//! The timeline: one row per kind of fault, and rows for anomalies, leaders, availability and incidents.
//!
//! An anomaly is a cross at the moment of the contradiction, with a line back to the first operation of its proof, and links to its
//! section. Another row shows when the lost writes had been acknowledged.

use checker::Anomaly;
use history::{Nanos, Operation, RunEvent};

use crate::events::incident;
use crate::evidence::decisive;
use crate::faults::{self, Fault, fault_name};
use crate::load::Run;
use crate::metrics::Metrics;
use crate::plots::{Bars, FAULT_STYLES, Frame, LEFT, MIN_BAR, RIGHT, WIDTH, seconds_label};
use crate::svg::{Anchor, Svg, text_width};
use crate::text::{at, clip, grouped, plural, shortened, span};

const ROW: f64 = 26.0;
const TOP: f64 = 30.0;
const BOTTOM: f64 = 24.0;
/// How many incidents and phases are drawn.
const MAX_MARKS: usize = 1000;
/// How many anomalies are drawn, in how many lines, and how many rows of lost writes there are.
const MAX_ANOMALIES: usize = 25;
const MAX_LINES: usize = 6;
const MAX_AFFECTED: usize = 3;
/// The maximum length of the name of a row.
const NAME_CHARACTERS: usize = 18;
/// Half of the width of a cross.
const CROSS: f64 = 5.0;

/// Draws the contents of a row, given the position of its upper edge.
type DrawRow<'a> = dyn Fn(&mut Svg, f64) + 'a;

struct Row<'a> {
    name: String,
    draw: Box<DrawRow<'a>>,
}

pub(super) fn caption(metrics: &Metrics) -> String {
    let gap = match (metrics.availability.longest, metrics.availability.gaps.len()) {
        (Some((from, to)), _) => format!(
            " Longest time without an acknowledged write: {}, from {} to {}.",
            span(to.saturating_sub(from)),
            at(from),
            at(to)
        ),
        (None, _) => String::new(),
    };
    format!(
        "Faults last from the injection until the heal was verified. All plots have the same time axis.{gap}"
    )
}

pub(super) fn draw(frame: &Frame, run: &Run, metrics: &Metrics) -> Result<String, String> {
    let marks = marks(frame, run);
    let rows = rows(frame, run, metrics, &marks);
    let height = TOP + rows.len() as f64 * ROW + BOTTOM;
    let mut svg = Svg::new("timeline", "timeline", WIDTH, height, "Timeline of the run", &caption(metrics));
    svg.text(LEFT - 8.0, 16.0, Anchor::End, "heading", "Timeline");
    phases(&mut svg, frame, run, height);
    for (index, row) in rows.iter().enumerate() {
        let y = TOP + index as f64 * ROW;
        svg.line(LEFT, y + ROW, WIDTH - RIGHT, y + ROW, "grid");
        svg.text(LEFT - 8.0, y + 17.0, Anchor::End, "label", &shortened(&row.name, NAME_CHARACTERS));
        (row.draw)(&mut svg, y);
    }
    ticks(&mut svg, frame, height);
    Ok(svg.finish())
}

fn rows<'a>(frame: &'a Frame, run: &'a Run, metrics: &'a Metrics, marks: &'a [Mark]) -> Vec<Row<'a>> {
    let mut rows = Vec::new();
    let lines = marks.iter().map(|mark| mark.line + 1).max().unwrap_or_default();
    for line in 0..lines {
        let name = if line == 0 { "anomalies" } else { "" };
        let draw = move |svg: &mut Svg, y: f64| {
            marks.iter().filter(|mark| mark.line == line).for_each(|mark| mark.draw(svg, y));
        };
        rows.push(Row { name: name.into(), draw: Box::new(draw) });
    }
    let affected = run.verdict.anomalies.iter().filter(|anomaly| anomaly.affected.is_some());
    for anomaly in affected.take(MAX_AFFECTED) {
        let name =
            if anomaly.kind == "lost" { "lost writes".to_owned() } else { format!("{} writes", anomaly.id) };
        rows.push(Row { name, draw: Box::new(move |svg, y| affected_writes(svg, frame, anomaly, y)) });
    }
    for (style, kind) in faults::kinds(&run.faults).into_iter().enumerate() {
        let name = fault_name(&kind).to_owned();
        let draw = move |svg: &mut Svg, y: f64| {
            let of_kind = run.faults.iter().filter(|fault| fault.kind == kind);
            fault_bars(svg, frame, of_kind, style % FAULT_STYLES, y);
        };
        rows.push(Row { name, draw: Box::new(draw) });
    }
    if run.events.iter().any(|event| matches!(event, RunEvent::Leader { .. })) {
        rows.push(Row { name: "leader".into(), draw: Box::new(|svg, y| leaders(svg, frame, run, y)) });
    }
    if metrics.availability.longest.is_some() {
        rows.push(Row { name: "no ok write".into(), draw: Box::new(|svg, y| gaps(svg, frame, metrics, y)) });
    }
    if run.events.iter().any(|event| incident(event).is_some()) {
        rows.push(Row { name: "incidents".into(), draw: Box::new(|svg, y| incidents(svg, frame, run, y)) });
    }
    if !frame.stalls.is_empty() {
        rows.push(Row { name: "harness stall".into(), draw: Box::new(|svg, y| stalls(svg, frame, y)) });
    }
    rows
}

/// A bar with a tooltip, and a label inside if there is room.
fn bar(svg: &mut Svg, (from, to): (f64, f64), y: f64, class: &str, label: &str, tooltip: &str) {
    let width = (to - from).max(MIN_BAR);
    svg.open_tooltip(tooltip);
    svg.rounded(from, y + 5.0, width, ROW - 10.0, 2.0, class);
    if text_width(label) + 8.0 < width {
        svg.text(from + 4.0, y + 17.0, Anchor::Start, "inside", label);
    }
    svg.close();
}

fn fault_bars<'a>(
    svg: &mut Svg,
    frame: &Frame,
    faults: impl Iterator<Item = &'a Fault>,
    style: usize,
    y: f64,
) {
    let mut bars = Bars::default();
    for fault in faults {
        let Some((from, to)) = fault.window else { continue };
        let x = (frame.x(from.as_secs_f64()), frame.x(to.as_secs_f64()));
        if !bars.shows(x.0, x.1) {
            continue;
        }
        let name = fault_name(&fault.kind);
        let label = if name == fault.kind { shortened(&fault.node_list(), 24) } else { shortened(name, 40) };
        let tooltip = format!("{}, {} to {}", clip(&fault.label(), 120), at(from), at(to));
        bar(svg, x, y, &format!("fault fault-{style}"), &label, &tooltip);
    }
}

fn leaders(svg: &mut Svg, frame: &Frame, run: &Run, y: f64) {
    let seen: Vec<(f64, Option<String>, u64)> = run
        .events
        .iter()
        .filter_map(|event| match event {
            RunEvent::Leader { time, node, term } => {
                Some((time.as_secs_f64(), node.as_ref().map(|node| node.0.clone()), *term))
            }
            _ => None,
        })
        .collect();
    let mut bars = Bars::default();
    for (index, (from, node, term)) in seen.iter().enumerate() {
        let to = seen.get(index + 1).map_or(frame.end_s, |next| next.0);
        let x = (frame.x(*from), frame.x(to));
        if !bars.shows(x.0, x.1) {
            continue;
        }
        match node {
            Some(node) => {
                let tooltip = format!("{node} is the leader, term {term}, from {from:.3} s");
                let long = if *term > 0 { format!("{node} (term {term})") } else { node.clone() };
                let label = if text_width(&long) + 8.0 < x.1 - x.0 { long } else { node.clone() };
                bar(svg, x, y, "leads", &shortened(&label, 30), &tooltip);
            }
            None => bar(svg, x, y, "leaderless", "none", &format!("no leader detected from {from:.3} s")),
        }
    }
}

fn gaps(svg: &mut Svg, frame: &Frame, metrics: &Metrics, y: f64) {
    let longest = metrics.availability.longest;
    let mut all = metrics.availability.gaps.clone();
    all.extend(longest.filter(|longest| !all.contains(longest)));
    let mut bars = Bars::default();
    for gap in all {
        let x = (frame.x(gap.0.as_secs_f64()), frame.x(gap.1.as_secs_f64()));
        if !bars.shows(x.0, x.1) && Some(gap) != longest {
            continue;
        }
        let class = if Some(gap) == longest { "gap longest" } else { "gap" };
        let length = span(gap.1.saturating_sub(gap.0));
        let tooltip = format!("no acknowledged write for {length}, from {}", at(gap.0));
        bar(svg, x, y, class, &length, &tooltip);
    }
}

fn stalls(svg: &mut Svg, frame: &Frame, y: f64) {
    for (from, to) in &frame.stalls {
        let tooltip =
            format!("the test harness was stalled from {from:.3} s to {to:.3} s; latencies are not reliable");
        bar(svg, (frame.x(*from), frame.x(*to)), y, "stall", "", &tooltip);
    }
}

/// The contradiction of an anomaly.
struct Mark {
    anchor: String,
    label: String,
    tooltip: String,
    /// The positions of the first operation and of the contradiction.
    from: f64,
    at: f64,
    /// The row of the timeline, so that labels do not overlap.
    line: usize,
}

fn marks(frame: &Frame, run: &Run) -> Vec<Mark> {
    let mut free_from = [f64::MIN; MAX_LINES];
    let mark = |(position, anomaly): (usize, &Anomaly)| {
        let operations: Vec<Operation> =
            anomaly.operations.iter().filter_map(|index| run.operation(*index)).collect();
        let decisive = decisive(anomaly, &operations)?;
        let first = operations.iter().map(|operation| operation.call).min()?;
        let end = decisive.ret.unwrap_or(decisive.call);
        let [from, at_x] = [first, end].map(|time| frame.x(time.as_secs_f64()));
        let label = shortened(&anomaly.id, 8);
        let left = at_x - 2.0 * CROSS;
        let line = free_from.iter().position(|free| *free <= left).unwrap_or(MAX_LINES - 1);
        free_from[line] = at_x + 2.0 * CROSS + text_width(&label);
        let tooltip = format!("{} {}, {}", anomaly.id, clip(anomaly.name(), 60), at(end));
        Some(Mark { anchor: format!("anomaly-{}", position + 1), label, tooltip, from, at: at_x, line })
    };
    run.verdict.anomalies.iter().take(MAX_ANOMALIES).enumerate().filter_map(mark).collect()
}

impl Mark {
    fn draw(&self, svg: &mut Svg, y: f64) {
        let middle = y + ROW / 2.0;
        svg.open_link(&self.anchor, &self.tooltip);
        svg.line(self.from, middle, self.at, middle, "back");
        svg.line(self.from, middle - 3.0, self.from, middle + 3.0, "back");
        cross(svg, self.at, middle, "contradiction");
        let is_at_edge = self.at + 2.0 * CROSS + text_width(&self.label) > WIDTH;
        let (x, anchor) =
            if is_at_edge { (self.at - 8.0, Anchor::End) } else { (self.at + 8.0, Anchor::Start) };
        svg.text(x, y + 17.0, anchor, "inside strong", &self.label);
        svg.close_link();
    }
}

fn cross(svg: &mut Svg, x: f64, y: f64, class: &str) {
    let (left, right, up, down) = (x - CROSS, x + CROSS, y - CROSS, y + CROSS);
    svg.path(
        &format!("M{left:.1} {up:.1}L{right:.1} {down:.1}M{right:.1} {up:.1}L{left:.1} {down:.1}"),
        class,
    );
}

/// Draws when the lost writes of an anomaly had been acknowledged.
fn affected_writes(svg: &mut Svg, frame: &Frame, anomaly: &Anomaly, y: f64) {
    let Some(affected) = &anomaly.affected else { return };
    let (Some(first), Some(last)) = (affected.times.first(), affected.times.last()) else { return };
    svg.open_tooltip(&format!(
        "{} of {}, acknowledged from {} to {}",
        plural(affected.number as usize, "write"),
        anomaly.id,
        at(*first),
        at(*last)
    ));
    for time in &affected.times {
        let x = frame.x(time.as_secs_f64());
        svg.line(x, y + 6.0, x, y + ROW - 6.0, "affected");
    }
    let label = grouped(affected.number);
    let x = frame.x(last.as_secs_f64()) + 6.0;
    let (x, anchor) =
        if x + text_width(&label) > WIDTH { (x - 12.0, Anchor::End) } else { (x, Anchor::Start) };
    svg.text(x, y + 17.0, anchor, "inside strong", &label);
    svg.close();
}

fn incidents(svg: &mut Svg, frame: &Frame, run: &Run, y: f64) {
    let incidents: Vec<(f64, Nanos, String)> = run
        .events
        .iter()
        .filter_map(|event| Some((frame.x(event.time().as_secs_f64()), event.time(), incident(event)?)))
        .take(MAX_MARKS)
        .collect();
    let mut free_from = LEFT;
    for (position, (x, time, description)) in incidents.iter().enumerate() {
        svg.open_tooltip(&format!("{}: {}", at(*time), clip(description, 200)));
        cross(svg, *x, y + ROW / 2.0, "incident");
        // Beside the cross, on the side where there is room.
        let label = shortened(description.split(':').next().unwrap_or(description), 60);
        let width = text_width(&label) + 3.0 * CROSS;
        let next = incidents.get(position + 1).map_or(WIDTH, |next| next.0 - CROSS);
        if x + width < next {
            svg.text(x + 2.0 * CROSS, y + 17.0, Anchor::Start, "inside", &label);
            free_from = x + width;
        } else if x - width > free_from {
            svg.text(x - 2.0 * CROSS, y + 17.0, Anchor::End, "inside", &label);
        }
        svg.close();
    }
}

/// Draws a vertical line at the start of each phase of the run. If there is not enough room for all names, the important phases
/// have precedence.
fn phases(svg: &mut Svg, frame: &Frame, run: &Run, height: f64) {
    let phase = |event: &RunEvent| match event {
        RunEvent::Phase { time, name } if time.as_secs_f64() >= frame.start_s => {
            Some((frame.x(time.as_secs_f64()), shortened(name, 16)))
        }
        _ => None,
    };
    let mut phases: Vec<(f64, String)> = run.events.iter().filter_map(phase).take(MAX_MARKS).collect();
    phases
        .sort_by_key(|(_, name)| ["load", "heal", "final-reads"].iter().position(|n| n == name).unwrap_or(9));
    let mut taken: Vec<(f64, f64)> = Vec::new();
    for (x, name) in phases {
        svg.line(x, TOP - 6.0, x, height - BOTTOM, "phase");
        let from = x.min(WIDTH - RIGHT - text_width(&name));
        let to = from + text_width(&name) + 6.0;
        if taken.iter().all(|(left, right)| to <= *left || from >= *right) {
            svg.text(from, 16.0, Anchor::Start, "phase-name", &name);
            taken.push((from, to));
        }
    }
}

/// Labels the time axis at round values, at most a dozen.
fn ticks(svg: &mut Svg, frame: &Frame, height: f64) {
    let rough = (frame.end_s - frame.start_s) / 11.0;
    let power = 10f64.powf(rough.log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0].into_iter().map(|factor| factor * power).find(|step| *step >= rough);
    let step = step.unwrap_or(frame.end_s);
    let first = (frame.start_s / step).ceil();
    for index in 0..=12 {
        let time = (first + f64::from(index)) * step;
        if time > frame.end_s {
            break;
        }
        let x = frame.x(time);
        svg.line(x, height - BOTTOM, x, height - BOTTOM + 4.0, "tick");
        svg.text(x, height - 6.0, Anchor::Middle, "tick-label", &seconds_label(time));
    }
}
