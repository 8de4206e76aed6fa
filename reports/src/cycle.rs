//! Draws a cycle of transactions: the operations of each one, and why it must precede the next one.
//!
//! Transactions are boxes in a ring, clockwise from the top left. An arrow points to the transaction
//! that must come later. Its label has the kind of dependency, as defined by Adya: `ww`, `wr`, `rw`. The micro-operations that
//! cause a dependency are emphasised. Arrows do not cross and labels do not overlap, regardless of the length of the cycle. For
//! phones there is a second drawing with all boxes in one column.
//!
//! The first box is at the top of the left column. The next ones are in the right column from top to bottom, and the others in
//! the left column from bottom to top. So arrows are vertical inside a column and horizontal at the top and at the bottom, where
//! nothing else is between the columns. The only input is the verdict.

#[cfg(test)]
mod tests;

use checker::Anomaly;
use checker::transactions::{CycleReason, CycleStep, MicroOperation, TransactionCycle};
use history::Outcome;
use internal::text::count;

use crate::diagram::{Diagram, NARROW, WIDE};
use crate::svg::{Anchor, Svg, bold_width, text_width, through};
use crate::text::{abridged, printable, shortened, span};

/// The height of a box above its micro-operations, of each micro-operation, and below them.
const HEADER: f64 = 30.0;
const ROW: f64 = 18.0;
const PAD: f64 = 8.0;
/// The distance between the edge of a box and its text.
const INSET: f64 = 12.0;
/// How many characters of a key and of a value are shown.
const KEY_CHARACTERS: usize = 20;
const VALUE_CHARACTERS: usize = 26;

const CAPTION: &str = "Each arrow points to a transaction that must come later, because it replaced or \
    extended a value that the other wrote (ww), read a value that the other wrote (wr), or replaced or extended a value \
    that the other read (rw). The arrows form a cycle, so there is no valid order of these transactions.";

/// The name and the drawing of an anomaly's cycle, if it has one. The name is that of its file without extension, and its id in a
/// page. It follows from the position in the verdict, because the ids of a verdict are untrusted input.
pub(crate) fn draw_anomaly(position: usize, anomaly: &Anomaly) -> Option<(String, Diagram)> {
    let name = format!("cycle-{}", position + 1);
    draw(&name, anomaly.cycle.as_ref()?).map(|diagram| (name, diagram))
}

/// Draws a cycle; `None` when it has fewer than two transactions. Those that the verdict omits are one more box.
fn draw(id: &str, TransactionCycle { steps, omitted }: &TransactionCycle) -> Option<Diagram> {
    let boxes = steps.len() + usize::from(*omitted > 0);
    let rows = |step: &CycleStep| step.micro_operations.len() + usize::from(step.omitted > 0);
    let height = |at: usize| HEADER + ROW * steps.get(at).map_or(0, rows) as f64 + PAD;
    let reason =
        |at: usize| steps.get(at).map_or("…".to_owned(), |step| reason(step, steps.get((at + 1) % boxes)));
    let (heights, reasons): (Vec<_>, Vec<_>) = (0..boxes).map(|at| (height(at), reason(at))).unzip();
    let title = format!("A cycle of {} transactions", steps.len().saturating_add(*omitted));
    let draw = |id: &str, width: f64| {
        let ring = if width == WIDE { Ring::new(&heights) } else { Ring::column(&heights) };
        let mut svg = Svg::new(id, "cycle", width, ring.height, &title, &reasons.join("; "));
        for (at, reason) in reasons.iter().enumerate() {
            let arrow = ring.arrow(at);
            let class = steps.get(at).map_or("omitted", |step| kind(&step.reason).0);
            svg.path(&arrow.line(), &format!("edge e-{class}"));
            svg.path(&arrow.head(), &format!("tip e-{class}"));
            if let Some(step) = steps.get(at) {
                draw_label(&mut svg, &arrow, ring.label_width, &step.reason, reason);
            }
        }
        for (step, place) in steps.iter().zip(&ring.places) {
            draw_transaction(&mut svg, step, *place, ring.box_width);
        }
        if let Some(&Place { x, y, height }) = ring.places.get(steps.len()) {
            svg.rounded(x, y, ring.box_width, height, 6.0, "box omitted");
            svg.text(x + INSET, y + 20.0, Anchor::Start, "label", &count(*omitted, "more transaction"));
        }
        svg.finish()
    };
    (boxes >= 2).then(|| Diagram::new(id, CAPTION.to_owned(), &draw))
}

/// The CSS class and the name of a dependency.
fn kind(reason: &CycleReason) -> (&'static str, &'static str) {
    match reason {
        CycleReason::Ww(_) => ("ww", "ww"),
        CycleReason::Wr(_) => ("wr", "wr"),
        CycleReason::Rw(_) => ("rw", "rw"),
        CycleReason::Process => ("process", "process"),
        CycleReason::Realtime { .. } => ("realtime", "real time"),
    }
}

/// Why a transaction precedes the next one, which may be omitted.
fn reason(step: &CycleStep, next: Option<&CycleStep>) -> String {
    let one = format!("#{}", step.operation);
    let other = next.map_or("the next transaction".to_owned(), |next| format!("#{}", next.operation));
    let value = |value: &str| short(value, VALUE_CHARACTERS);
    match &step.reason {
        CycleReason::Wr(versions) => format!("{one} wrote {}, and {other} read it", value(&versions.first)),
        CycleReason::Ww(versions) => {
            let (first, next) = (value(&versions.first), value(&versions.next));
            format!("{one} wrote {first}, then {other} wrote {next}")
        }
        CycleReason::Rw(versions) => {
            format!("{one} did not see {}, which {other} wrote", value(&versions.next))
        }
        CycleReason::Process => format!("{one} ended before process {} started {other}", step.process),
        CycleReason::Realtime { end, call } if end.line().is_some() => {
            format!("{one} ended on {end}, {other} started on {call}")
        }
        CycleReason::Realtime { end, call } => {
            format!("{one} ended {} before {other} started", span(call.saturating_sub(*end)))
        }
    }
}

/// The key of a dependency, and the reads that show the order of its versions.
fn subject(reason: &CycleReason) -> String {
    let versions = match reason {
        CycleReason::Ww(versions) | CycleReason::Wr(versions) | CycleReason::Rw(versions) => versions,
        CycleReason::Process | CycleReason::Realtime { .. } => return String::new(),
    };
    let key = short(&versions.key, KEY_CHARACTERS);
    match versions.witnesses[..] {
        [earlier, later] => format!("on {key}, shown by #{earlier} and #{later}"),
        _ => format!("on {key}"),
    }
}

/// Draws the kind and key of a dependency, and the explanation below.
fn draw_label(svg: &mut Svg, arrow: &Arrow, width: f64, reason: &CycleReason, explanation: &str) {
    let (class, kind) = kind(reason);
    let badge = bold_width(kind) + 10.0;
    let subject = fit(&subject(reason), width - badge, bold_width);
    let (x, y) = arrow.label;
    let left = match arrow.anchor {
        Anchor::Middle => x - (badge + 6.0 + bold_width(&subject)) / 2.0,
        Anchor::Start | Anchor::End => x,
    };
    svg.rounded(left, y - 12.5, badge, 17.0, 8.5, &format!("badge e-{class}"));
    svg.text(left + badge / 2.0, y, Anchor::Middle, "kind", kind);
    svg.text(left + badge + 6.0, y, Anchor::Start, "strong", &subject);
    svg.text(x, y + ROW, arrow.anchor, "why", &fit(explanation, width, text_width));
}

fn draw_transaction(svg: &mut Svg, step: &CycleStep, Place { x, y, height }: Place, width: f64) {
    svg.rounded(x, y, width, height, 6.0, "box");
    svg.text(x + INSET, y + 20.0, Anchor::Start, "heading", &format!("#{}", step.operation));
    let outcome = if step.outcome == Outcome::Info { ", outcome unknown" } else { "" };
    let process = format!("process {}{outcome}", step.process);
    svg.text(x + width - INSET, y + 20.0, Anchor::End, "label", &process);
    let mut row = y + HEADER;
    for micro in &step.micro_operations {
        draw_micro_operation(svg, micro, (x, row), width);
        row += ROW;
    }
    if step.omitted > 0 {
        svg.text(x + INSET, row + 13.0, Anchor::Start, "label", &format!("and {} more", step.omitted));
    }
}

fn draw_micro_operation(svg: &mut Svg, micro: &MicroOperation, (x, y): (f64, f64), box_width: f64) {
    let (class, width): (_, fn(&str) -> f64) =
        if micro.is_cited { ("strong", bold_width) } else { ("label", text_width) };
    if micro.is_cited {
        svg.rounded(x + INSET / 2.0, y, box_width - INSET, ROW - 1.0, 3.0, "cited");
    }
    let (verb, place) = match micro.f.as_str() {
        "r" => ("read", "from"),
        "poll" => ("poll", "from"),
        f @ ("append" | "send") => (f, "to"),
        _ => ("write", "to"),
    };
    // A long list is shortened, and not the key behind it.
    let place = format!(" {place} {}", short(&micro.key, KEY_CHARACTERS));
    let room = box_width - 2.0 * INSET - width(verb) - width(&place) - width(" ");
    let value = fit_value(&printable(&micro.value), room, width);
    svg.text(x + INSET, y + 13.0, Anchor::Start, class, &format!("{verb} {value}{place}"));
}

/// Shortens a value to a width. Of a list the end remains, where elements are appended: `[…,2103,2230]`.
fn fit_value(value: &str, limit_px: f64, width: fn(&str) -> f64) -> String {
    let is_short = |text: &str| width(text) <= limit_px && text.chars().count() <= VALUE_CHARACTERS;
    let mut ends = value.match_indices(',').map(|(at, _)| format!("[…{}", &value[at..]));
    let end = if value.starts_with('[') && !is_short(value) { ends.find(|end| is_short(end)) } else { None };
    end.unwrap_or_else(|| fit(&short(value, VALUE_CHARACTERS), limit_px, width))
}

/// Shortens a key or value of the history.
fn short(text: &str, characters: usize) -> String {
    abridged(&printable(text), characters)
}

/// Shortens a sentence or a name to a width.
fn fit(text: &str, limit_px: f64, width: fn(&str) -> f64) -> String {
    let cut = if text.contains(' ') { shortened } else { abridged };
    let mut shorter = (1..=text.chars().count()).rev().map(|characters| cut(text, characters));
    shorter.find(|shown| width(shown) <= limit_px).unwrap_or_else(|| shortened(text, 0))
}

/// The width of a box, in CSS pixels.
const BOX_WIDTH: f64 = 340.0;
const MARGIN: f64 = 2.0;
const RIGHT: f64 = WIDE - BOX_WIDTH - MARGIN;
/// The maximum width of a label between the columns.
const LABEL_WIDTH: f64 = 300.0;
/// The same for the drawing with one column.
const COLUMN_BOX_WIDTH: f64 = 324.0;
const COLUMN_LABEL_WIDTH: f64 = 280.0;
/// The minimum height of a box, with room for a horizontal arrow and half of its label beside it.
const MIN_HEIGHT: f64 = 66.0;
/// The distance between boxes of a column, with room for a label.
const GAP: f64 = 62.0;
/// The distance of a horizontal arrow from the upper or lower edge of a box, and of a vertical arrow from the left edge.
const PORT: f64 = 46.0;
const TURN: f64 = 40.0;
/// Half of the distance between the two arrows of a cycle of two boxes.
const APART: f64 = 9.0;
/// The distance between the head of an arrow and the box.
const CLEAR: f64 = 2.0;
/// The length of an arrow's head, and half its width.
const HEAD: (f64, f64) = (9.0, 5.0);
const CORNER: f64 = 10.0;
/// The minimum height of an arrow that turns upwards.
const RISE: f64 = 26.0;

#[derive(Debug, Clone, Copy, Default)]
struct Place {
    x: f64,
    y: f64,
    height: f64,
}

impl Place {
    fn bottom(self) -> f64 {
        self.y + self.height
    }
}

type Point = (f64, f64);

/// An arrow of one straight line, or of a horizontal and a vertical line.
struct Arrow {
    points: Vec<Point>,
    /// The position of the first line of its label.
    label: Point,
    anchor: Anchor,
}

/// The layout of all boxes, in the order of the cycle.
#[derive(Debug)]
struct Ring {
    places: Vec<Place>,
    height: f64,
    box_width: f64,
    label_width: f64,
}

impl Ring {
    /// A ring of at least two boxes, with the heights that they need.
    fn new(heights: &[f64]) -> Self {
        let heights: Vec<f64> = heights.iter().map(|height| height.max(MIN_HEIGHT)).collect();
        let last_on_right = heights.len().div_ceil(2);
        let right: Vec<usize> = (1..=last_on_right).collect();
        let left: Vec<usize> = std::iter::once(0).chain((last_on_right + 1..heights.len()).rev()).collect();
        let of_boxes = |column: &[usize]| column.iter().map(|at| heights[*at]).sum::<f64>();
        let needed = |column: &[usize]| of_boxes(column) + GAP * (column.len() - 1) as f64;
        let of_arrows = match heights.len() {
            // Both arrows are between the two boxes.
            2 => 2.0 * (PORT + APART),
            // The last arrow runs below the first box and turns up to it.
            3 => heights[0] + RISE + PORT,
            _ => 0.0,
        };
        let inner = needed(&left).max(needed(&right)).max(of_arrows);
        let mut places = vec![Place::default(); heights.len()];
        for (column, x) in [(left, MARGIN), (right, RIGHT)] {
            let free = inner - of_boxes(&column);
            let mut y = if heights.len() == 2 { MARGIN + free / 2.0 } else { MARGIN };
            let gap = free / (column.len() - 1).max(1) as f64;
            for at in column {
                places[at] = Place { x, y, height: heights[at] };
                y += heights[at] + gap;
            }
        }
        let height = inner + 2.0 * MARGIN;
        Self { places, height, box_width: BOX_WIDTH, label_width: LABEL_WIDTH }
    }

    /// The same boxes in one column.
    fn column(heights: &[f64]) -> Self {
        let mut y = MARGIN;
        let mut place = |height: &f64| {
            let place = Place { x: MARGIN, y, height: *height };
            y = place.bottom() + GAP;
            place
        };
        let places = heights.iter().map(&mut place).collect();
        Self { places, height: y, box_width: COLUMN_BOX_WIDTH, label_width: COLUMN_LABEL_WIDTH }
    }

    /// The arrow from a box to the next one.
    fn arrow(&self, at: usize) -> Arrow {
        let (from, to) = (self.places[at], self.places[(at + 1) % self.places.len()]);
        let is_pair = self.places.len() == 2;
        if self.box_width == COLUMN_BOX_WIDTH {
            return if from.y < to.y { vertical(from, to) } else { returning(from, to) };
        }
        if at == 0 {
            let y = if is_pair { self.height / 2.0 - APART } else { from.y + PORT };
            let points = vec![(from.x + BOX_WIDTH, y), (to.x - CLEAR, y)];
            return Arrow { points, label: (WIDE / 2.0, y - 26.0), anchor: Anchor::Middle };
        }
        if from.x < RIGHT || to.x >= RIGHT {
            return vertical(from, to);
        }
        let y = if is_pair { self.height / 2.0 + APART } else { from.bottom() - PORT };
        let points = if is_pair || y < to.bottom() {
            vec![(from.x, y), (to.x + BOX_WIDTH + CLEAR, y)]
        } else {
            vec![(from.x, y), (to.x + TURN, y), (to.x + TURN, to.bottom() + CLEAR)]
        };
        Arrow { points, label: (WIDE / 2.0, y + 20.0), anchor: Anchor::Middle }
    }
}

/// An arrow between adjacent boxes of a column.
fn vertical(from: Place, to: Place) -> Arrow {
    let x = from.x + TURN;
    let (start, end) =
        if from.y < to.y { (from.bottom(), to.y - CLEAR) } else { (from.y, to.bottom() + CLEAR) };
    let label = (x + 16.0, f64::midpoint(start, end) - 3.0);
    Arrow { points: vec![(x, start), (x, end)], label, anchor: Anchor::Start }
}

/// The arrow from the last box of a single column to the first.
fn returning(from: Place, to: Place) -> Arrow {
    let (x, below, beside) = (from.x + TURN, from.bottom() + GAP - CLEAR, NARROW - 2.0 * MARGIN);
    let (port, edge) = (to.y + to.height / 2.0, to.x + COLUMN_BOX_WIDTH + CLEAR);
    let points = vec![(x, from.bottom()), (x, below), (beside, below), (beside, port), (edge, port)];
    Arrow { points, label: (x + 16.0, from.bottom() + GAP / 2.0 - 3.0), anchor: Anchor::Start }
}

impl Arrow {
    /// The SVG path of the line, with a rounded corner.
    fn line(&self) -> String {
        if let [(x, y), (corner, _), (_, end)] = self.points[..] {
            let (before, after) = (corner + CORNER, y - CORNER);
            return format!("M{x:.1} {y:.1}H{before:.1}Q{corner:.1} {y:.1} {corner:.1} {after:.1}V{end:.1}");
        }
        through(&self.points)
    }

    fn head(&self) -> String {
        let [.., (from_x, from_y), (x, y)] = self.points[..] else { return String::new() };
        let sign = |length: f64| if length == 0.0 { 0.0 } else { length.signum() };
        let (right, down) = (sign(x - from_x), sign(y - from_y));
        let (length, half) = HEAD;
        let (base_x, base_y) = (x - length * right, y - length * down);
        let (across_x, across_y) = (half * down, half * right);
        through(&[(x, y), (base_x + across_x, base_y + across_y), (base_x - across_x, base_y - across_y)])
            + "Z"
    }
}
