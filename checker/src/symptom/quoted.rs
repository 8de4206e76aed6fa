//! The name of a symptom, from the quotation in the explanation of its anomaly.

use super::{FIRST_FAILURE, LOG_SAYS, LOGGED, Symptom, without_generated};
use crate::Anomaly;

/// The failed test, the panic or the forbidden line; empty if there is none. It is only for verdicts without incidents.
pub fn name(anomaly: &Anomaly) -> String {
    let explanation = &anomaly.explanation;
    let name = match anomaly.kind.split(':').next() {
        Some("crash") => line(explanation).map(|line| Symptom::of_panic("crash", line).name),
        Some("forbidden-log") => line(explanation).map(|line| Symptom::of_line(line).name),
        Some("command-failed") => test(explanation).map(without_generated),
        _ => None,
    };
    name.unwrap_or_default()
}

fn test(explanation: &str) -> Option<&str> {
    let (_, rest) = explanation.split_once(FIRST_FAILURE)?;
    rest.split('`').next().map(super::test_in)
}

/// A quoted line ends with `(FILE:LINE)`.
fn line(explanation: &str) -> Option<&str> {
    let (_, quoted) = [LOG_SAYS, LOGGED].iter().find_map(|start| explanation.split_once(start))?;
    let is_place = |at: &usize| {
        let inside = quoted[at + 2..].split(')').next().unwrap_or_default();
        inside.rsplit_once(':').is_some_and(|(_, line)| line.parse::<u64>().is_ok())
    };

    let place = quoted.rmatch_indices(" (").map(|(at, _)| at).find(is_place);
    Some(place.map_or(quoted, |at| &quoted[..at]))
}
