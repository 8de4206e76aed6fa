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

use checker::transactions::{CycleReason, CycleStep, MicroOperation, TransactionCycle};
use checker::{Anomaly, Verdict};
use history::Outcome;

use self::ring::{Arrow, Place, Ring};
use crate::svg::{Anchor, Figure, Svg, bold_width, text_width};
use crate::text::{printable, shortened, span};

/// The height of a box above its micro-operations, of each micro-operation, and below them.
const HEADER: f64 = 30.0;
const ROW: f64 = 18.0;
const PAD: f64 = 8.0;
/// The distance between the edge of a box and its text.
const INSET: f64 = 12.0;
/// How many characters of a key and of a value are shown.
const KEY_CHARACTERS: usize = 20;
const VALUE_CHARACTERS: usize = 26;

pub(crate) const CAPTION: &str = "Each arrow points to a transaction that must come later, because it replaced or \
    extended a value that the other wrote (ww), read a value that the other wrote (wr), or replaced or extended a value \
    that the other read (rw). The arrows form a cycle, so there is no valid order of these transactions.";

/// A box of the ring.
#[derive(Debug, Clone, Copy)]
enum Node<'a> {
    Transaction(&'a CycleStep),
    /// The number of transactions that the verdict omits.
    Omitted(usize),
}

impl Node<'_> {
    fn name(self) -> String {
        match self {
            Self::Transaction(step) => format!("#{}", step.operation),
            Self::Omitted(_) => "the next transaction".to_owned(),
        }
    }

    fn height(self) -> f64 {
        let rows = match self {
            Self::Transaction(step) => step.micro_operations.len() + usize::from(step.omitted > 0),
            Self::Omitted(_) => 0,
        };
        HEADER + ROW * rows as f64 + PAD
    }
}

/// The drawing of a cycle.
#[derive(Debug)]
pub(crate) struct Drawn {
    /// The name of its file without extension, which is also the id in a page.
    pub(crate) name: String,
    pub(crate) figure: Figure,
}

/// The drawings of all anomalies that have a cycle.
pub(crate) fn draw_all(verdict: &Verdict) -> impl Iterator<Item = Drawn> {
    verdict.anomalies.iter().enumerate().filter_map(|(position, anomaly)| draw_anomaly(position, anomaly))
}

/// The drawing of an anomaly, if it has a cycle. It is named by its position in the verdict, because the ids of a verdict are
/// untrusted input.
pub(crate) fn draw_anomaly(position: usize, anomaly: &Anomaly) -> Option<Drawn> {
    let name = format!("cycle-{}", position + 1);
    let figure = draw(&name, anomaly.cycle.as_ref()?)?;
    Some(Drawn { name, figure })
}

/// Draws a cycle; `None` when it has fewer than two transactions.
fn draw(id: &str, cycle: &TransactionCycle) -> Option<Figure> {
    let mut nodes: Vec<Node> = cycle.steps.iter().map(Node::Transaction).collect();
    nodes.extend((cycle.omitted > 0).then_some(Node::Omitted(cycle.omitted)));
    if nodes.len() < 2 {
        return None;
    }
    let next = nodes.iter().cycle().skip(1);
    let reasons: Vec<String> = nodes.iter().zip(next).map(|(node, next)| reason(*node, *next)).collect();
    let title = format!("A cycle of {} transactions", cycle.steps.len().saturating_add(cycle.omitted));
    let heights: Vec<f64> = nodes.iter().map(|node| node.height()).collect();
    let svg = |id: &str, ring: &Ring| {
        let svg = Svg::new(id, "cycle", ring.width, ring.height, &title, &reasons.join("; "));
        draw_ring(svg, ring, &nodes, &reasons)
    };
    Some(Figure {
        wide: svg(id, &Ring::new(&heights)),
        narrow: svg(&format!("{id}-narrow"), &Ring::column(&heights)),
    })
}

fn draw_ring(mut svg: Svg, ring: &Ring, nodes: &[Node<'_>], reasons: &[String]) -> String {
    for (at, (node, reason)) in nodes.iter().zip(reasons).enumerate() {
        let arrow = ring.arrow(at);
        match node {
            Node::Transaction(step) => {
                draw_arrow(&mut svg, &arrow, kind(&step.reason).0);
                draw_label(&mut svg, &arrow, ring.label_width, &step.reason, reason);
            }
            Node::Omitted(_) => draw_arrow(&mut svg, &arrow, "omitted"),
        }
    }
    for (node, place) in nodes.iter().zip(&ring.places) {
        draw_node(&mut svg, *node, *place, ring.box_width);
    }
    svg.finish()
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

fn reason(node: Node, next: Node) -> String {
    let Node::Transaction(step) = node else { return "…".to_owned() };
    let (one, other) = (node.name(), next.name());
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

fn draw_arrow(svg: &mut Svg, arrow: &Arrow, kind: &str) {
    svg.path(&arrow.line(), &format!("edge e-{kind}"));
    svg.path(&arrow.head(), &format!("tip e-{kind}"));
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

fn draw_node(svg: &mut Svg, node: Node, Place { x, y, height }: Place, width: f64) {
    let step = match node {
        Node::Transaction(step) => step,
        Node::Omitted(omitted) => {
            svg.rounded(x, y, width, height, 6.0, "box omitted");
            svg.text(x + INSET, y + 20.0, Anchor::Start, "label", &format!("{omitted} more transactions"));
            return;
        }
    };
    svg.rounded(x, y, width, height, 6.0, "box");
    svg.text(x + INSET, y + 20.0, Anchor::Start, "heading", &node.name());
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
    if !value.starts_with('[') || width(value) <= limit_px && value.chars().count() <= VALUE_CHARACTERS {
        return fit(&short(value, VALUE_CHARACTERS), limit_px, width);
    }
    let ends = value.match_indices(',').map(|(at, _)| format!("[…{}", &value[at..]));
    let is_short = |end: &String| width(end) <= limit_px && end.chars().count() <= VALUE_CHARACTERS;
    ends.into_iter().find(is_short).unwrap_or_else(|| fit(&short(value, VALUE_CHARACTERS), limit_px, width))
}

/// Shortens a key or value of the history.
fn short(text: &str, characters: usize) -> String {
    shortened(&printable(text), characters)
}

/// Shortens a text to a width.
fn fit(text: &str, limit_px: f64, width: fn(&str) -> f64) -> String {
    let mut shown = text.to_owned();
    let mut characters = text.chars().count();
    while width(&shown) > limit_px && characters > 0 {
        characters -= 1;
        shown = shortened(text, characters);
    }
    shown
}
