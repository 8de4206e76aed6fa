//! Writes SVG for drawings that plotters does not support. Text is escaped; attributes must not contain input.
//!
//! Every element has presentation attributes ([`paint`]) for its class, because some CI servers block the style sheet of a page, as
//! the default policy of Jenkins does. They are the colours of the light theme. Every rule of the style sheet overrides them.

use std::fmt::Write as _;

use crate::text::printable;

/// An SVG document. Units are CSS pixels at full width. The default is a part for [`Svg::append`].
#[derive(Default)]
pub(crate) struct Svg {
    id: String,
    out: String,
}

/// The alignment of a text at its position.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Anchor {
    Start,
    Middle,
    End,
}

impl Svg {
    /// Starts a drawing. `id` must be unique in a page and must not contain input.
    pub(crate) fn new(id: &str, class: &str, width: f64, height: f64, title: &str, desc: &str) -> Self {
        let mut out = format!(
            "<svg class=\"plot {class}\" viewBox=\"0 0 {width:.0} {height:.0}\" width=\"{width:.0}\" \
             height=\"{height:.0}\" font-family=\"sans-serif\" font-size=\"12\" \
             xmlns=\"http://www.w3.org/2000/svg\" role=\"img\" aria-labelledby=\"t-{id} d-{id}\">\n"
        );
        let _ = writeln!(out, "<title id=\"t-{id}\">{}</title>", escape(title));
        let _ = writeln!(out, "<desc id=\"d-{id}\">{}</desc>", escape(desc));
        Self { id: id.to_owned(), out }
    }

    /// Draws a part that was made before the size of the document was known.
    pub(crate) fn append(&mut self, part: &Self) {
        self.out += &part.out;
    }

    pub(crate) fn rect(&mut self, x: f64, y: f64, width: f64, height: f64, class: &str) {
        self.rounded(x, y, width, height, 0.0, class);
    }

    pub(crate) fn rounded(&mut self, x: f64, y: f64, width: f64, height: f64, radius: f64, class: &str) {
        let radius = if radius > 0.0 { format!(" rx=\"{radius}\"") } else { String::new() };
        let _ = writeln!(
            self.out,
            "<rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{:.1}\" height=\"{height:.1}\"{radius} class=\"{class}\"{}/>",
            width.max(0.0),
            paint(class)
        );
    }

    pub(crate) fn line(&mut self, x1: f64, y1: f64, x2: f64, y2: f64, class: &str) {
        let _ = writeln!(
            self.out,
            "<line x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\" class=\"{class}\"{}/>",
            paint(class)
        );
    }

    /// Draws a path. `d` must not contain input.
    pub(crate) fn path(&mut self, d: &str, class: &str) {
        let _ = writeln!(self.out, "<path d=\"{d}\" class=\"{class}\"{}/>", paint(class));
    }

    pub(crate) fn text(&mut self, x: f64, y: f64, anchor: Anchor, class: &str, text: &str) {
        let anchor = match anchor {
            Anchor::Start => "start",
            Anchor::Middle => "middle",
            Anchor::End => "end",
        };
        let _ = writeln!(
            self.out,
            "<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\" class=\"{class}\"{}>{}</text>",
            text_paint(class),
            escape(text)
        );
    }

    pub(crate) fn open_tooltip(&mut self, tooltip: &str) {
        let _ = writeln!(self.out, "<g><title>{}</title>", escape(tooltip));
    }

    /// Starts a group with a tooltip to which a page can link; its id is that of the drawing with `-target`.
    pub(crate) fn open_target(&mut self, tooltip: &str) {
        let _ = writeln!(self.out, "<g id=\"{}-target\"><title>{}</title>", self.id, escape(tooltip));
    }

    /// Starts a link to another part of the page, with a tooltip. `id` must not contain input.
    pub(crate) fn open_link(&mut self, id: &str, tooltip: &str) {
        let _ = writeln!(self.out, "<a href=\"#{id}\"><title>{}</title>", escape(tooltip));
    }

    pub(crate) fn close_link(&mut self) {
        self.out.push_str("</a>\n");
    }

    /// Ends the group.
    pub(crate) fn close(&mut self) {
        self.out.push_str("</g>\n");
    }

    pub(crate) fn finish(mut self) -> String {
        self.out.push_str("</svg>\n");
        self.out
    }
}

/// The path of straight lines through points.
pub(crate) fn through(points: &[(f64, f64)]) -> String {
    format!("M{}", points.iter().map(|(x, y)| format!("{x:.1} {y:.1}")).collect::<Vec<_>>().join("L"))
}

/// A sample of the colour and pattern of a kind of fault.
pub(crate) fn swatch(style: &usize) -> String {
    let class = format!("fault fault-{style}");
    let paint = paint(&class);
    format!(
        "<svg class=\"swatch plot\" viewBox=\"0 0 20 12\" width=\"20\" height=\"12\" aria-hidden=\"true\" \
         focusable=\"false\"><rect x=\".5\" y=\".5\" width=\"19\" height=\"11\" class=\"{class}\"{paint}/></svg>"
    )
}

/// Escapes a text for use between tags and in attributes, and makes invisible characters visible.
pub(crate) fn escape(text: &str) -> String {
    let text = printable(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('"', "&quot;").replace('\'', "&#39;")
}

/// The approximate width of a text in a 12 px sans-serif font.
pub(crate) fn text_width(text: &str) -> f64 {
    text.chars().map(|c| if c.is_ascii() { 6.7 } else { 9.0 }).sum()
}

/// The width of the same text in bold.
pub(crate) fn bold_width(text: &str) -> f64 {
    text_width(text) * 1.15
}

/// The colours of faults: outline and area.
pub(crate) const FAULTS: [(&str, &str); 8] = [
    ("#8250df", "#e9e0fa"),
    ("#0e8a8a", "#d3eaea"),
    ("#6b7d1a", "#e4e8d3"),
    ("#8d5b3a", "#eadfd8"),
    ("#4254c5", "#dcdff4"),
    ("#2e8b57", "#d8eadf"),
    ("#5a7184", "#dfe4e8"),
    ("#a0522d", "#eeded6"),
];
const RED: &str = "#b8192c";
const MUTED: &str = "#565d66";
const LINE: &str = "#dfe2e6";
const NONE: &str = "none";

/// The attributes of a shape or line, each behind a space.
fn paint(class: &str) -> String {
    let words: Vec<&str> = class.split(' ').collect();
    let (fill, stroke, width) = match words[..] {
        ["edge", kind] => (NONE, dependency(kind), 2.0),
        ["tip" | "badge", kind] => (dependency(kind), NONE, 1.0),
        ["box", ..] => ("#fff", MUTED, 1.0),
        ["cited"] => ("#f1f2f4", NONE, 1.0),
        ["fault", style] => {
            let (stroke, fill) = fault(style);
            (fill, stroke, 1.0)
        }
        ["op", kind] => operation(kind),
        ["op-info-start"] => (NONE, "#9a5700", 2.0),
        ["gap", "longest"] => ("#f0c9ce", RED, 1.0),
        ["gap"] => ("#f9e7e9", "#e2a5ac", 1.0),
        ["leads"] => ("#f1f2f4", LINE, 1.0),
        ["leaderless" | "stall"] => ("#d5d8db", LINE, 1.0),
        ["range"] => ("#d5e5f6", "#1d69b4", 1.0),
        ["held"] => ("#fff", NONE, 1.0),
        ["incident" | "contradiction"] => (NONE, RED, 2.5),
        ["back" | "affected"] => (NONE, RED, 1.0),
        ["tick" | "phase" | "leader-line"] => (NONE, MUTED, 1.0),
        _ => (NONE, LINE, 1.0),
    };
    let width = if width == 1.0 { String::new() } else { format!(" stroke-width=\"{width}\"") };
    format!(" fill=\"{fill}\" stroke=\"{stroke}\"{width}")
}

fn operation(kind: &str) -> (&'static str, &'static str, f64) {
    match kind {
        "op-ok" => ("#2f7fd0", "#1d69b4", 1.0),
        "op-wrong" => (RED, RED, 1.0),
        "op-fail" => ("#fff", "#c2337c", 1.5),
        "op-info" => ("#f3e2cc", NONE, 1.0),
        _ => (NONE, MUTED, 1.0),
    }
}

/// The colour of an arrow between transactions.
fn dependency(kind: &str) -> &'static str {
    match kind {
        "e-ww" => "#5b4fc9",
        "e-wr" => "#1f6fb4",
        "e-rw" => RED,
        _ => MUTED,
    }
}

fn fault(style: &str) -> (&'static str, &'static str) {
    let number = style.strip_prefix("fault-").and_then(|number| number.parse::<usize>().ok());
    FAULTS[number.unwrap_or_default() % FAULTS.len()]
}

fn text_paint(class: &str) -> &'static str {
    match class {
        "kind" => " fill=\"#fff\" font-weight=\"700\"",
        "heading" | "strong" | "label strong" | "inside strong" | "op-label" => " font-weight=\"700\"",
        "op-label wrong" => " fill=\"#b8192c\" font-weight=\"700\"",
        _ => "",
    }
}
