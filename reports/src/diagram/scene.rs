//! Draws operations: one row per process, and a bar from invocation to completion.

use history::{Nanos, Operation, Outcome, Process};

use super::FaultWindows;
use super::axis::Axis;
use crate::evidence::Evidence;
use crate::faults;
use crate::load::outcome_word;
use crate::svg::{Anchor, Svg, bold_width, text_width};
use crate::text::{at, clip, decimals, seconds, shortened, stamp};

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

/// The horizontal layout of a drawing.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    pub(super) width: f64,
    /// The margins of the time axis.
    pub(super) left: f64,
    pub(super) right: f64,
    pub(super) names: Names,
}

impl Layout {
    /// The height of a bar.
    fn bar(self) -> f64 {
        if self.names == Names::Apart { COMPACT_BAR } else { BAR }
    }
}

/// An operation.
struct Bar<'a> {
    operation: &'a Operation,
    label: String,
    is_wrong: bool,
    from: f64,
    to: f64,
    /// The line of its label above the bar, from 0.
    level: usize,
}

/// The operations of one process.
struct Row<'a> {
    process: Process,
    node: String,
    bars: Vec<Bar<'a>>,
    levels: usize,
}

/// All rows, with the height of what is drawn above them.
pub(super) struct Scene<'a> {
    layout: Layout,
    axis: Axis,
    rows: Vec<Row<'a>>,
    top: f64,
}

impl<'a> Scene<'a> {
    /// The rows of operations, which must be in the order of their invocations.
    pub(super) fn new(
        layout: Layout,
        axis: Axis,
        operations: &[&'a Operation],
        evidence: Evidence<'_>,
        with_key: bool,
    ) -> Self {
        let mut rows: Vec<Row<'a>> = Vec::new();
        for operation in operations {
            let at = rows.iter().position(|row| row.process == operation.process).unwrap_or_else(|| {
                let node = operation.node.as_ref().map_or_else(String::new, |node| shortened(&node.0, 8));
                rows.push(Row { process: operation.process, node, bars: Vec::new(), levels: 1 });
                rows.len() - 1
            });
            let from = axis.at(operation.call);
            let to =
                operation.effective_end().map_or(layout.width - 12.0, |end| axis.at(end)).max(from + 4.0);
            // Assumed initial values are drawn in front of the axis.
            let (from, to) =
                if operation.is_assumed() { (layout.left - 7.0, layout.left - 2.0) } else { (from, to) };
            let (label, is_wrong) = (evidence.label(operation, with_key), evidence.is_wrong(operation));
            rows[at].bars.push(Bar { operation, label, is_wrong, from, to, level: 0 });
        }
        for row in rows.iter_mut().filter(|_| layout.names != Names::Apart) {
            row.stack_labels(layout);
        }
        Self { layout, axis, rows, top: TOP }
    }

    /// Leaves room for a row of another kind.
    pub(super) fn lower(mut self, height: f64) -> Self {
        self.top += height;
        self
    }

    pub(super) fn axis(&self) -> &Axis {
        &self.axis
    }

    pub(super) fn height(&self) -> f64 {
        self.top + self.rows.iter().map(|row| row.height(self.layout)).sum::<f64>() + BOTTOM
    }

    pub(super) fn draw(&self, svg: &mut Svg, faults: FaultWindows<'_>) {
        self.fault_bands(svg, faults);
        self.ticks(svg);
        let mut y = self.top;
        for row in &self.rows {
            self.draw_row(svg, row, y, faults);
            y += row.height(self.layout);
        }
    }

    /// Draws the names of the rows alone, for a scene that is wider than the page.
    pub(super) fn draw_names(&self, svg: &mut Svg) {
        let mut y = self.top;
        for row in &self.rows {
            y += row.height(self.layout);
            svg.line(0.0, y, 100.0, y, "grid");
            row.draw_name(svg, y - 6.0, 84.0);
        }
    }

    fn draw_row(&self, svg: &mut Svg, row: &Row<'_>, y: f64, faults: FaultWindows<'_>) {
        let (layout, below) = (self.layout, y + row.height(self.layout));
        svg.line((layout.left - 8.0).max(0.0), below, layout.width, below, "grid");
        let bar_y = if layout.names == Names::Apart { y + 4.0 } else { below - PAD - BAR };
        match layout.names {
            Names::Left => row.draw_name(svg, bar_y + 12.0, layout.left - 16.0),
            Names::Above => svg.text(0.0, y + 14.0, Anchor::Start, "label", &row.heading()),
            Names::Apart => {}
        }
        for bar in &row.bars {
            draw_bar(svg, bar, bar_y, layout);
            if let Some((since, until, detail)) = faults.held(bar.operation) {
                svg.open_tooltip(detail);
                let (from, to) = (self.axis.at(since), self.axis.at(until));
                let from = from.min(bar.to - HELD_WIDTH).max(bar.from);
                svg.rect(from, bar_y + 2.0, (to - from).max(HELD_WIDTH - 1.0), layout.bar() - 4.0, "held");
                svg.close();
            }
        }
    }

    fn fault_bands(&self, svg: &mut Svg, windows: FaultWindows<'_>) {
        let kinds = faults::kinds(windows.faults);
        let (first, last) = self.axis.ends();
        let mut free_from = 0.0;
        for fault in windows.overlapping(first, last) {
            let Some((from, to)) = fault.window(windows.end) else { continue };
            let style = faults::style_of(&kinds, &fault.kind);
            let (x, to_x) = (self.axis.at(from), self.axis.at(to));
            svg.open_tooltip(&format!("{}, {} to {}", clip(&fault.label(), 120), at(from), at(to)));
            let height = self.height() - TOP - BOTTOM + 8.0;
            svg.rect(x, TOP - 8.0, (to_x - x).max(2.0), height, &format!("fault fault-{style}"));
            let label = shortened(&fault.label(), 28);
            let label_x = x.min(self.layout.width - text_width(&label) - 4.0);
            if label_x >= free_from {
                svg.text(label_x + 2.0, TOP - 12.0, Anchor::Start, "fault-label", &label);
                free_from = label_x + text_width(&label) + 10.0;
            }
            svg.close();
        }
    }

    /// Draws a line at each timestamp, labelled with the time of the run if there is room.
    fn ticks(&self, svg: &mut Svg) {
        let digits = if self.layout.names == Names::Apart { 3 } else { decimals(&self.axis.times) };
        let height = self.height();
        let mut free_from = f64::MIN;
        for (time, x) in self.axis.times.iter().zip(&self.axis.x) {
            svg.line(*x, self.top - 2.0, *x, height - BOTTOM + 4.0, "stamp");
            let text = if time.line().is_some() { time.to_string() } else { seconds(*time, digits) };
            let half = text_width(&text) / 2.0;
            let middle = x.min(self.layout.width - half).max(half);
            if middle - half >= free_from {
                svg.text(middle, height - BOTTOM + 18.0, Anchor::Middle, "tick-label", &text);
                free_from = middle + half + 8.0;
            }
        }
    }
}

impl Row<'_> {
    fn height(&self, layout: Layout) -> f64 {
        let heading = match layout.names {
            Names::Left => 0.0,
            Names::Above => LINE,
            Names::Apart => return COMPACT_ROW,
        };
        heading + self.levels as f64 * LINE + BAR + PAD
    }

    fn heading(&self) -> String {
        let node = if self.node.is_empty() { String::new() } else { format!(" through {}", self.node) };
        format!("{}{node}", process_name("process ", self.process))
    }

    fn draw_name(&self, svg: &mut Svg, y: f64, right: f64) {
        svg.text(8.0, y, Anchor::Start, "label strong", &process_name("p", self.process));
        svg.text(right, y, Anchor::End, "label", &self.node);
    }

    /// Moves labels that would overlap to different lines.
    fn stack_labels(&mut self, layout: Layout) {
        let mut free_from: Vec<f64> = Vec::new();
        for bar in &mut self.bars {
            let x = label_x(bar, layout);
            let level = free_from.iter().position(|free| *free <= x).unwrap_or_else(|| {
                free_from.push(0.0);
                free_from.len() - 1
            });
            free_from[level] = x + bold_width(&bar.label) + 8.0;
            bar.level = level;
        }
        self.levels = free_from.len().max(1);
    }
}

/// The name of a process.
pub(super) fn process_name(prefix: &str, process: Process) -> String {
    if process == Process::ASSUMED { "assumed".to_owned() } else { format!("{prefix}{process}") }
}

/// The position of a label: at the start of its bar, but inside the drawing; or beside it.
fn label_x(bar: &Bar<'_>, layout: Layout) -> f64 {
    if layout.names == Names::Apart {
        return if bar.operation.effective_end().is_some() { bar.to + BESIDE } else { bar.from + BESIDE };
    }
    bar.from.min(layout.width - bold_width(&bar.label) - 4.0).max(layout.left)
}

fn draw_bar(svg: &mut Svg, bar: &Bar<'_>, y: f64, layout: Layout) {
    let operation = bar.operation;
    let until = operation.effective_end().map_or_else(|| "unknown".to_owned(), stamp);
    let outcome = if operation.is_assumed() { "assumed" } else { outcome_word(operation.outcome) };
    let time = if operation.is_assumed() {
        "the initial value, not recorded".to_owned()
    } else {
        format!("{outcome}, {} to {until}", stamp(operation.call))
    };
    let tooltip = format!("#{} {}, {time}", operation.index, bar.label);
    if bar.is_wrong && layout.names == Names::Apart {
        svg.open_target(&tooltip);
    } else {
        svg.open_tooltip(&tooltip);
    }
    let height = layout.bar();
    let text_y = match layout.names {
        Names::Apart => y + height - 1.0,
        _ => y - 5.0 - bar.level as f64 * LINE,
    };
    if bar.level > 0 {
        svg.line(bar.from, text_y + 3.0, bar.from, y, "leader-line");
    }
    let width = bar.to - bar.from;
    if operation.outcome == Outcome::Info {
        svg.rect(bar.from, y, width, height, "op op-info");
        svg.line(bar.from, y, bar.from, y + height, "op-info-start");
    } else {
        let kind = if bar.is_wrong { "wrong" } else { outcome };
        svg.rounded(bar.from, y, width, height, 3.0, &format!("op op-{kind}"));
    }
    let class = if bar.is_wrong { "op-label wrong" } else { "op-label" };
    svg.text(label_x(bar, layout), text_y, Anchor::Start, class, &bar.label);
    svg.close();
}

/// The times at which the operations of a drawing start and end.
pub(super) fn times(operations: &[&Operation]) -> Vec<Nanos> {
    let recorded = operations.iter().filter(|operation| !operation.is_assumed());
    recorded.flat_map(|operation| std::iter::once(operation.call).chain(operation.effective_end())).collect()
}
