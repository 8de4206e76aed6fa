//! The name of a symptom that was stored only as a quotation in the explanation of its anomaly.
//!
//! The sentences here are frozen copies, and do not follow the present messages.

use checker::Anomaly;
use checker::symptom::{Symptom, name_of_line, without_generated};

const FIRST_FAILURE: &str = "Its first failure was `";
const BEFORE_LINE: [&str; 2] = ["Its log says: ", "logged a forbidden line: "];

/// The failed test, the panic or the forbidden line; empty if there is none.
pub(super) fn name(anomaly: &Anomaly) -> String {
    let explanation = &anomaly.explanation;
    let name = match anomaly.kind.split(':').next() {
        Some("crash") => line(explanation).filter(|line| is_panic(line)).map(name_of_line),
        Some("forbidden-log") => line(explanation).map(|line| Symptom::of_line(line).name),
        Some("command-failed") => test(explanation).map(without_generated),
        _ => None,
    };
    name.unwrap_or_default()
}

/// Any other line that these releases quoted could be an arbitrary last one.
fn is_panic(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    ["panic", "fatal", "assert", "exception", "sanitizer", "error:"].iter().any(|mark| line.contains(mark))
}

/// A failure is quoted as `NAME: MESSAGE`. A panic of Go has no name but its message.
fn test(explanation: &str) -> Option<&str> {
    let (_, rest) = explanation.split_once(FIRST_FAILURE)?;
    let failure = rest.split('`').next()?;
    let name = failure.split(": ").next()?;
    Some(if matches!(name, "panic" | "fatal error") { failure } else { name })
}

/// A quoted line ends with `(FILE:LINE)`.
fn line(explanation: &str) -> Option<&str> {
    let (_, quoted) = BEFORE_LINE.iter().find_map(|start| explanation.split_once(start))?;
    let is_place = |at: &usize| {
        let inside = quoted[at + 2..].split(')').next().unwrap_or_default();
        inside.rsplit_once(':').is_some_and(|(_, line)| line.parse::<u64>().is_ok())
    };

    let place = quoted.rmatch_indices(" (").map(|(at, _)| at).find(is_place);
    Some(place.map_or(quoted, |at| &quoted[..at]))
}
