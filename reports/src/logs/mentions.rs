//! The log lines that contain the key or the value of an anomaly. They need no timestamp.

use internal::lists::Order;

use super::excerpt::Interest;
use super::reader::Line;
use super::{LINE_CHARACTERS, Log};
use crate::evidence::Evidence;

pub(crate) struct Mention<'a> {
    pub(crate) node: &'a str,
    file: &'a str,
    line: &'a Line,
    pub(crate) text: String,
}

impl Mention<'_> {
    /// `13.310 s, stderr.log:17`, as far as it is known.
    pub(crate) fn place(&self) -> String {
        let time = (!self.line.is_estimated).then(|| format!("{}, ", self.line.time));
        format!("{}{}:{}", time.unwrap_or_default(), self.file, self.line.number)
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
    let Some(interest) = Interest::mentions(evidence) else { return Mentions::default() };

    let mut found = Vec::new();
    for log in logs {
        found.extend(log.lines().iter().filter_map(|line| Some((interest.rank(line)?, log, line))));
    }
    found.order_by_key(|(rank, ..)| *rank);

    let omitted = found.len().saturating_sub(limit);
    let lines = found.into_iter().take(limit).map(|(_, log, line)| {
        let text = evidence.terms.window(&line.text, LINE_CHARACTERS);
        Mention { node: &log.node, file: &log.file, line, text }
    });
    Mentions { lines: lines.collect(), omitted }
}
