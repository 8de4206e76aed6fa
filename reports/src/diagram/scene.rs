//! Draws operations: one row per process, and a bar from invocation to completion.

use std::collections::HashMap;

use checker::Anomaly;
use history::{Nanos, Operation, Outcome, Process};
use internal::lists::{Order, distinct};

use super::Background;
use crate::faults::{self, Fault};
use crate::op;
use crate::svg::{Anchor, Svg, bold_width, text_width};
use crate::text::{clip, decimals, moment, prefixed, shortened, stamp};

const TOP: f64 = 26.0;
const BAR: f64 = 16.0;
const LINE: f64 = 16.0;
const PAD: f64 = 10.0;
/// The heights of a bar and of a row whose labels are beside the bars.
const COMPACT_BAR: f64 = 11.0;
const COMPACT_ROW: f64 = 20.0;
/// The minimum width of the part of a bar during which its answer was held.
const HELD_WIDTH: f64 = 5.0;
/// The distance between a bar and the label beside it.
pub(super) const BESIDE: f64 = 5.0;
const BOTTOM: f64 = 40.0;

/// Where the name of a row is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    /// On the left of the time axis.
    Left,
    /// Above the bars.
    Above,
    /// In a drawing of their own. The rows are low, and labels are beside their bars.
    Apart,
}

pub(super) struct Bar<'a> {
    pub(super) operation: &'a Operation,
    pub(super) label: String,
    pub(super) is_wrong: bool,
}

impl<'a> Bar<'a> {
    /// Labels operations, with their keys if these differ.
    pub(super) fn all(anomaly: &Anomaly, operations: &[&'a Operation]) -> Vec<Self> {
        let with_key = operations.iter().any(|operation| operation.key != operations[0].key);
        let bar = |&operation: &&'a Operation| Self {
            operation,
            label: op::label_in(anomaly, operation, with_key),
            is_wrong: op::is_wrong(anomaly, operation),
        };
        operations.iter().map(bar).collect()
    }
}

/// The operations of one process.
struct Row<'a> {
    process: Process,
    node: String,
    /// Each with the line of its label above the bar, from 0.
    bars: Vec<(&'a Bar<'a>, usize)>,
    /// Where the last label of each of these lines ends.
    free_from: Vec<f64>,
}

pub(super) struct Scene<'a> {
    width: f64,
    names: Names,
    pub(super) axis: Axis,
    rows: Vec<Row<'a>>,
    /// The height of what is drawn above the rows.
    pub(super) top: f64,
}

impl<'a> Scene<'a> {
    /// The rows of operations, which must be in the order of their invocations.
    pub(super) fn new(width: f64, names: Names, axis: Axis, bars: &'a [Bar<'a>]) -> Self {
        let mut scene = Self { width, names, axis, rows: Vec::new(), top: TOP };
        for bar in bars {
            let (x, process, rows) = (scene.label_x(bar), bar.operation.process, &mut scene.rows);
            let position = rows.iter().position(|row| row.process == process).unwrap_or_else(|| {
                let node = bar.operation.node.as_ref().map_or_else(String::new, |node| shortened(&node.0, 8));
                rows.push(Row { process, node, bars: Vec::new(), free_from: Vec::new() });
                rows.len() - 1
            });
            // Labels that would overlap are in different lines, unless they are beside their bars.
            let Row { bars, free_from, .. } = &mut rows[position];
            let level = free_from.iter().take_while(|free| **free > x && names != Names::Apart).count();
            free_from.resize(free_from.len().max(level + 1), 0.0);
            free_from[level] = x + bold_width(&bar.label) + 8.0;
            bars.push((bar, level));
        }
        scene
    }

    /// The positions of both ends of a bar.
    fn extent(&self, operation: &Operation) -> (f64, f64) {
        let (left, from) = (self.axis.x[0], self.axis.at(operation.call));
        let to = operation.effective_end().map_or(self.width - 12.0, |end| self.axis.at(end));
        // Assumed initial values are drawn in front of the axis.
        if operation.is_assumed() { (left - 7.0, left - 2.0) } else { (from, to.max(from + 4.0)) }
    }

    /// The position of a label: at the start of its bar, but inside the drawing; or beside it.
    fn label_x(&self, bar: &Bar<'_>) -> f64 {
        let (from, to) = self.extent(bar.operation);
        match self.names {
            Names::Apart => BESIDE + if bar.operation.effective_end().is_some() { to } else { from },
            _ => from.min(self.width - bold_width(&bar.label) - 4.0).max(self.axis.x[0]),
        }
    }

    fn row_height(&self, row: &Row<'_>) -> f64 {
        let lines = row.free_from.len() + usize::from(self.names == Names::Above);
        if self.names == Names::Apart { COMPACT_ROW } else { lines as f64 * LINE + BAR + PAD }
    }

    pub(super) fn height(&self) -> f64 {
        self.top + self.rows.iter().map(|row| self.row_height(row)).sum::<f64>() + BOTTOM
    }

    pub(super) fn draw(&self, id: &str, title: &str, desc: &str, background: Background<'_>) -> Svg {
        let mut svg = Svg::new(id, "operations", self.width, self.height(), title, desc);
        self.fault_bands(&mut svg, background.faults);
        self.ticks(&mut svg);
        let (left, mut y) = (self.axis.x[0], self.top);
        for row in &self.rows {
            let below = y + self.row_height(row);
            svg.line((left - 8.0).max(0.0), below, self.width, below, "grid");
            let bar_y = if self.names == Names::Apart { y + 4.0 } else { below - PAD - BAR };
            let heading = || process_name(row.process) + &prefixed(" through ", &row.node);
            match self.names {
                Names::Left => draw_name(&mut svg, row, bar_y + 12.0, left - 16.0),
                Names::Above => svg.text(0.0, y + 14.0, Anchor::Start, "label", &heading()),
                Names::Apart => {}
            }
            row.bars.iter().for_each(|(bar, level)| self.draw_bar(&mut svg, bar, *level, bar_y, background));
            y = below;
        }
        svg
    }

    /// Draws the names of the rows alone, for a scene that is wider than the page.
    pub(super) fn draw_names(&self, svg: &mut Svg, width: f64) {
        let mut y = self.top;
        for row in &self.rows {
            y += self.row_height(row);
            svg.line(0.0, y, width, y, "grid");
            draw_name(svg, row, y - 6.0, width - 8.0);
        }
    }

    fn draw_bar(&self, svg: &mut Svg, bar: &Bar<'_>, level: usize, y: f64, background: Background<'_>) {
        let (operation, (from, to)) = (bar.operation, self.extent(bar.operation));
        let until = operation.effective_end().map_or_else(|| "unknown".to_owned(), stamp);
        let outcome = if operation.is_assumed() { "assumed" } else { operation.outcome.name() };
        let time = if operation.is_assumed() {
            "the initial value, not recorded".to_owned()
        } else {
            format!("{outcome}, {} to {until}", stamp(operation.call))
        };
        let tooltip = format!("#{} {}, {time}", operation.index, bar.label);
        if bar.is_wrong && self.names == Names::Apart {
            svg.open_target(&tooltip);
        } else {
            svg.open_tooltip(&tooltip);
        }
        let (height, text_y) = match self.names {
            Names::Apart => (COMPACT_BAR, y + COMPACT_BAR - 1.0),
            _ => (BAR, y - 5.0 - level as f64 * LINE),
        };
        if level > 0 {
            svg.line(from, text_y + 3.0, from, y, "leader-line");
        }
        if operation.outcome == Outcome::Info {
            svg.rect(from, y, to - from, height, "op op-info");
            svg.line(from, y, from, y + height, "op-info-start");
        } else {
            let kind = if bar.is_wrong { "wrong" } else { outcome };
            svg.rounded(from, y, to - from, height, 3.0, &format!("op op-{kind}"));
        }
        let class = if bar.is_wrong { "op-label wrong" } else { "op-label" };
        svg.text(self.label_x(bar), text_y, Anchor::Start, class, &bar.label);
        svg.close();
        if let Some((since, until, detail)) = background.held(operation) {
            svg.open_tooltip(detail);
            let x = self.axis.at(since).min(to - HELD_WIDTH).max(from);
            svg.rect(x, y + 2.0, (self.axis.at(until) - x).max(HELD_WIDTH - 1.0), height - 4.0, "held");
            svg.close();
        }
    }

    fn fault_bands(&self, svg: &mut Svg, faults: &[Fault]) {
        let (first, last) = self.axis.ends();
        let mut free_from = 0.0;
        for (fault, (from, to)) in faults::active(faults, first, last) {
            let (x, to_x) = (self.axis.at(from), self.axis.at(to));
            svg.open_tooltip(&format!("{}, {from} to {to}", clip(&fault.label(), 120)));
            let height = self.height() - TOP - BOTTOM + 8.0;
            svg.rect(x, TOP - 8.0, (to_x - x).max(2.0), height, &format!("fault fault-{}", fault.style));
            let label = shortened(&fault.label(), 28);
            let label_x = x.min(self.width - text_width(&label) - 4.0);
            if label_x >= free_from {
                svg.text(label_x + 2.0, TOP - 12.0, Anchor::Start, "fault-label", &label);
                free_from = label_x + text_width(&label) + 10.0;
            }
            svg.close();
        }
    }

    /// Draws a line at each timestamp, labelled with the time of the run if there is room.
    fn ticks(&self, svg: &mut Svg) {
        let digits = if self.names == Names::Apart { 3 } else { decimals(&self.axis.times) };
        let height = self.height();
        let mut free_from = f64::MIN;
        for (time, x) in self.axis.times.iter().zip(&self.axis.x) {
            svg.line(*x, self.top - 2.0, *x, height - BOTTOM + 4.0, "stamp");
            let text = moment(*time, digits);
            let half = text_width(&text) / 2.0;
            let middle = x.min(self.width - half).max(half);
            if middle - half >= free_from {
                svg.text(middle, height - BOTTOM + 18.0, Anchor::Middle, "tick-label", &text);
                free_from = middle + half + 8.0;
            }
        }
    }
}

/// The width of a column with the process and the node of each of these operations.
pub(super) fn names_width(operations: &[&Operation]) -> f64 {
    let width = |operation: &&Operation| {
        let node = operation.node.as_ref().map_or(0.0, |node| text_width(&shortened(&node.0, 8)));
        bold_width(&process_name(operation.process)) + node
    };
    operations.iter().map(width).fold(0.0, f64::max).ceil() + 24.0
}

fn draw_name(svg: &mut Svg, row: &Row<'_>, y: f64, right: f64) {
    svg.text(8.0, y, Anchor::Start, "label strong", &process_name(row.process));
    svg.text(right, y, Anchor::End, "label", &row.node);
}

pub(super) fn process_name(process: Process) -> String {
    if process == Process::ASSUMED { "assumed".to_owned() } else { format!("process {process}") }
}

/// The minimum width of an interval on a distorted axis, if there is enough room.
const MIN_INTERVAL: f64 = 26.0;
/// The minimum width of all intervals on a linear axis.
const MIN_LINEAR: f64 = 5.0;
/// The distance of two times on an axis that is as long as its labels need.
const STEP: f64 = 3.0;

/// Maps the times of a drawing to horizontal positions: distinct times in ascending order, and their positions.
pub(super) struct Axis {
    pub(super) times: Vec<Nanos>,
    pub(super) x: Vec<f64>,
    pub(super) is_distorted: bool,
}

impl Axis {
    /// An axis between two positions, for at least one timestamp. It is distorted if intervals would be invisible otherwise.
    pub(super) fn between(left: f64, right: f64, times: Vec<Nanos>) -> Self {
        let times = distinct(times);
        let width = right - left;
        // Line numbers instead of timestamps have an order, but no distances.
        let length =
            |pair: &[Nanos]| if pair[0].line().is_some() { 1.0 } else { (pair[1].0 - pair[0].0) as f64 };
        let lengths: Vec<f64> = times.windows(2).map(length).collect();
        let total: f64 = lengths.iter().sum();
        let shortest = lengths.iter().copied().fold(f64::INFINITY, f64::min);
        let is_distorted = !lengths.is_empty() && shortest / total * width < MIN_LINEAR;
        let floor = if is_distorted { MIN_INTERVAL.min(0.6 * width / lengths.len() as f64) } else { 0.0 };
        let weight = |length: f64| if is_distorted { length.sqrt() } else { length };
        let weights: f64 = lengths.iter().map(|length| weight(*length)).sum();
        let remaining = width - floor * lengths.len() as f64;
        let mut x = vec![left];
        for length in &lengths {
            let last = *x.last().expect("invariant: the first position exists");
            x.push(last + floor + remaining * weight(*length) / weights);
        }
        Self { times, x, is_distorted }
    }

    /// An axis that is as long as the labels behind the operations need: none of them reaches the next operation of its process.
    /// Each operation has the width of its label.
    pub(super) fn fitted(left: f64, bars: &[(Process, Nanos, Option<Nanos>, f64)]) -> Self {
        let mut changes: Vec<(Nanos, Process, Option<f64>)> = Vec::new();
        for (process, call, end, width) in bars {
            changes.push((*call, *process, None));
            changes.extend(end.map(|end| (end, *process, Some(*width))));
        }
        changes.order_by_key(|(time, ..)| *time);
        let mut free_from: HashMap<Process, f64> = HashMap::new();
        let (mut times, mut x) = (Vec::new(), Vec::new());
        for now in changes.chunk_by(|one, other| one.0 == other.0) {
            let starting = now.iter().filter(|(.., width)| width.is_none());
            let free = starting.filter_map(|(_, process, _)| free_from.get(process));
            let at = free.copied().fold(x.last().map_or(left, |last| last + STEP), f64::max);
            free_from.extend(now.iter().filter_map(|(_, process, width)| Some((*process, at + (*width)?))));
            times.push(now[0].0);
            x.push(at);
        }
        Self { times, x, is_distorted: true }
    }

    /// The first and the last time.
    pub(super) fn ends(&self) -> (Nanos, Nanos) {
        (self.times[0], *self.times.last().expect("invariant: an axis has timestamps"))
    }

    /// The position of a point in time. Times outside of the axis are next to its ends.
    pub(super) fn at(&self, time: Nanos) -> f64 {
        match self.times.binary_search(&time) {
            Ok(exact) => self.x[exact],
            Err(0) => self.x[0] - 8.0,
            Err(after) if after == self.times.len() => self.x[after - 1] + 8.0,
            Err(after) => {
                let (from, to) = (self.times[after - 1], self.times[after]);
                let share = (time.0 - from.0) as f64 / (to.0 - from.0) as f64;
                self.x[after - 1] + share * (self.x[after] - self.x[after - 1])
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_is_linear_if_all_intervals_are_visible() {
        let axis = Axis::between(100.0, 500.0, vec![Nanos(0), Nanos(50), Nanos(100)]);
        assert!(!axis.is_distorted);
        assert!((axis.at(Nanos(25)) - 200.0).abs() < 1e-6);
    }

    #[test]
    fn distorted_axis_has_a_minimum_width_per_interval() {
        let times = vec![Nanos(0), Nanos(1), Nanos(10_000_000_000), Nanos(10_000_000_001)];
        let axis = Axis::between(100.0, 900.0, times);
        assert!(axis.is_distorted);
        assert!(axis.x.windows(2).all(|pair| pair[1] - pair[0] >= MIN_INTERVAL));
        assert!((axis.x[3] - 900.0).abs() < 1e-6);
    }

    #[test]
    fn fitted_axis_has_room_for_every_label() {
        let bar = |process, call, end, width| (Process(process), Nanos(call), Some(Nanos(end)), width);
        let bars = [bar(1, 10, 11, 50.0), bar(2, 10, 90, 20.0), bar(1, 12, 13, 70.0), bar(1, 14, 15, 5.0)];
        let axis = Axis::fitted(8.0, &bars);
        assert!(axis.x.windows(2).all(|pair| pair[1] >= pair[0] + STEP));
        assert!(axis.at(Nanos(12)) >= axis.at(Nanos(11)) + 50.0);
        assert!(axis.at(Nanos(14)) >= axis.at(Nanos(13)) + 70.0);
    }

    #[test]
    fn single_timestamp_has_a_position() {
        assert!(Axis::between(0.0, 9.0, vec![Nanos(7)]).at(Nanos(7)).is_finite());
    }
}
