//! Draws a cycle of transactions: the operations of each one, and why it must precede the next one.
//!
//! Transactions are boxes in a ring, clockwise from the top left (`ring` computes the layout). An arrow points to the transaction
//! that must come later. Its label has the kind of dependency, as defined by Adya: `ww`, `wr`, `rw`. The micro-operations that
//! cause a dependency are emphasised. Arrows do not cross and labels do not overlap, regardless of the length of the cycle. For
//! phones there is a second drawing with all boxes in one column.
//!
//! The only input is the verdict.

mod ring;
#[cfg(test)]
mod tests;

use checker::Anomaly;
use checker::transactions::{CycleReason, CycleStep, MicroOperation, TransactionCycle};
use history::Outcome;

use self::ring::{Arrow, Place, Ring};
use crate::diagram::{Diagram, WIDE};
use crate::svg::{Anchor, Svg, bold_width, text_width};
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
            svg.text(x + INSET, y + 20.0, Anchor::Start, "label", &format!("{omitted} more transactions"));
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
