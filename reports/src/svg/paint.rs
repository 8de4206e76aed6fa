//! Presentation attributes for the classes of drawings: how they look where the style sheet is blocked, as by the default policy of
//! Jenkins. They are the colours of the light theme. Every rule of the style sheet overrides them.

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
pub(super) fn paint(class: &str) -> String {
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

/// The attributes of a text.
pub(super) fn of_text(class: &str) -> &'static str {
    match class {
        "kind" => " fill=\"#fff\" font-weight=\"700\"",
        "heading" | "strong" | "label strong" | "inside strong" | "op-label" => " font-weight=\"700\"",
        "op-label wrong" => " fill=\"#b8192c\" font-weight=\"700\"",
        _ => "",
    }
}
