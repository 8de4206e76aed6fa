//! The log lines that contain the key or the value of an anomaly. They need no timestamp.

use history::sorting::sort_by_key;

use super::{LINE_CHARACTERS, Log, distance, timed_line};
use crate::evidence::terms::Match;
use crate::evidence::{Evidence, RADIUS, end};

pub(crate) struct Mention<'a> {
    pub(crate) node: &'a str,
    file: &'a str,
    /// Counted from 1; unknown if only the end of the file was read.
    number: Option<usize>,
    /// Nanoseconds since the start of the run, if the line has a timestamp of its own.
    time: Option<i128>,
    pub(crate) text: String,
}

impl Mention<'_> {
    /// `13.310 s, stderr.log:17`, as far as it is known.
    pub(crate) fn place(&self) -> String {
        let time = self.time.map(|time| format!("{:.3} s, ", time as f64 / 1e9));
        let number = self.number.map(|number| format!(":{number}"));
        format!("{}{}{}", time.unwrap_or_default(), self.file, number.unwrap_or_default())
    }
}

#[derive(Default)]
pub(crate) struct Mentions<'a> {
    pub(crate) lines: Vec<Mention<'a>>,
    pub(crate) omitted: usize,
}

/// The `limit` best lines of the time of the proof: those with the value before those with only the key, and
/// then by their distance from the contradicted operation.
pub(crate) fn find<'a>(logs: &'a [Log], evidence: &Evidence<'_>, limit: usize) -> Mentions<'a> {
    let Some(first) = evidence.main_operations().next() else { return Mentions::default() };
    let from = evidence.main_operations().map(|operation| operation.call).fold(first.call, Ord::min);
    let to = evidence.main_operations().map(end).fold(from, Ord::max);
    let terms = &evidence.terms;

    let mut found: Vec<((Match, u128), Mention<'a>)> = Vec::new();
    for log in logs {
        for (number, line) in (1..).zip(log.text.lines()).filter(|(_, line)| terms.find_in(line).is_some()) {
            let timed = timed_line(line, log.wall_origin_ms);
            let time = timed.as_ref().map(|timed| timed.time);
            let text = timed.map_or_else(|| line.to_owned(), |timed| timed.text);

            // The first match may have been in the timestamp.
            let Some(matched) = terms.find_in(&text) else { continue };
            if time.is_some_and(|time| distance(time, from, to) > u128::from(RADIUS.0)) {
                continue;
            }

            // A server logs a failure when it happens, which is nearer to the end of a request.
            let away = time.map_or(u128::MAX, |time| distance(time, end(first), end(first)));
            let number = log.is_whole.then_some(number);
            found.push(((matched, away), Mention { node: &log.node, file: log.file, number, time, text }));
        }
    }

    sort_by_key(&mut found, |(rank, _)| *rank);
    let omitted = found.len().saturating_sub(limit);
    let best = found.into_iter().take(limit);
    let lines = best.map(|(_, line)| Mention { text: terms.window(&line.text, LINE_CHARACTERS), ..line });
    Mentions { lines: lines.collect(), omitted }
}
