//! The text that a run records for an entry of a log. Its first line is the logged one. Further lines are the exceptions below it,
//! and last the first frame of the program, as `in FUNCTION`.

use super::line::{name_of_line, quoted};

const FRAME: &str = "in ";

/// The text of an entry.
pub fn with_details(line: &str, exceptions: &[&str], frame: Option<&str>) -> String {
    let frame = frame.map(|function| format!("{FRAME}{function}"));
    let parts = std::iter::once(line).chain(exceptions.iter().copied()).chain(frame.as_deref());
    Vec::from_iter(parts.filter(|part| !part.is_empty())).join("\n")
}

/// The text of two entries that explain one failure together.
pub fn with_earlier(earlier: &str, later: &str) -> String {
    format!("{earlier}\n{later}")
}

pub fn name_of_entry(text: &str) -> String {
    in_one_line(text, name_of_line)
}

/// A line for a sentence, with what is below it.
pub fn quoted_line(text: &str) -> String {
    in_one_line(text, quoted)
}

/// A function keeps its digits, which tell `decode_v1` from `decode_v2`.
fn in_one_line(text: &str, of_line: fn(&str) -> String) -> String {
    let mut lines = text.lines();
    let mut joined = of_line(lines.next().unwrap_or_default());

    for line in lines {
        let is_frame = line
            .strip_prefix(FRAME)
            .is_some_and(|function| !function.contains(' ') || function.starts_with('<'));
        joined += &if is_frame { format!(" {line}") } else { format!("; {}", of_line(line)) };
    }
    joined
}
