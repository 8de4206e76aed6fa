//! Reads each log once for all anomalies, and keeps only the lines that they may show.

use std::collections::BTreeMap;
use std::rc::Rc;

use history::Nanos;
use internal::lists::Order;

use super::reader::{Context, Line, Reader};
use super::sieve::Sought;
use super::{Log, distance};
use crate::evidence::terms::{Match, Terms};
use crate::evidence::{Evidence, RADIUS, end};

/// How many lines of one log are kept for one interest.
const MAX_LINES: usize = 1000;

/// By how much the timestamp of a line may miss the operation that it is about.
const TIMESTAMP_ERROR: Nanos = Nanos::from_millis(5);

/// A smaller rank is better.
pub(super) type Rank = (Option<Match>, Nanos);

/// The lines near a period, or those of them with a key or value.
pub(crate) struct Interest {
    from: Nanos,
    to: Nanos,
    /// The keys and values, and the time to which the best line is nearest.
    mentions: Option<(Terms, Nanos)>,
    /// The start and end of the operations whose keys and values these are.
    operations: Vec<(Nanos, Nanos)>,
}

impl Interest {
    pub(crate) fn period(from: Nanos, to: Nanos) -> Self {
        Self { from, to, mentions: None, operations: Vec::new() }
    }

    /// `None` for an anomaly without operations.
    pub(crate) fn mentions(evidence: &Evidence<'_>) -> Option<Self> {
        let from = evidence.main_operations().map(|operation| operation.call).min()?;
        let to = evidence.main_operations().map(end).max()?;

        // A server logs a failure when it happens, which is nearer to the end of a request.
        let best = end(evidence.main_operations().next()?);
        let operations =
            evidence.main_operations().map(|operation| (operation.call, end(operation))).collect();
        Some(Self { from, to, mentions: Some((evidence.terms.clone(), best)), operations })
    }

    /// `None` if the line is of no interest.
    pub(super) fn rank(&self, line: &Line) -> Option<Rank> {
        let is_near = distance(line.time, self.from, self.to) <= RADIUS;
        let away = |time| distance(line.time, time, time);
        let is_during = |(from, to): &(Nanos, Nanos)| distance(line.time, *from, *to) <= TIMESTAMP_ERROR;
        let is_timely = !line.is_estimated && self.operations.iter().any(is_during);

        match &self.mentions {
            None => is_near.then(|| (None, away(self.from).min(away(self.to)))),
            Some((terms, best)) if is_near => {
                Some((Some(terms.find_in(&line.text, is_timely)?), away(*best)))
            }
            // Such a line may have been written much later.
            Some((terms, _)) if line.is_estimated && line.time < self.from => {
                Some((Some(terms.find_in(&line.text, is_timely)?), Nanos(u64::MAX)))
            }
            Some(_) => None,
        }
    }
}

pub(super) struct Excerpt {
    /// In the order of the file, without secrets.
    pub(super) lines: Vec<Line>,
    pub(super) lacks_timestamps: bool,
    /// Whether lines of interest were dropped, or could not be read.
    pub(super) is_partial: bool,
}

/// Gives their excerpts to the logs that [`super::read_all`] returned for the same sources.
pub(crate) fn read(logs: &[Log], run: Context<'_>, interests: &[Interest]) {
    let Some(last) = interests.iter().map(|interest| interest.to + RADIUS).max() else { return };

    let mut sought = Sought::default();
    for Interest { from, to, mentions, .. } in interests {
        sought.moments.extend([from, to].into_iter().chain(mentions.iter().map(|(_, best)| best)));
        sought.words.extend(mentions.iter().flat_map(|(terms, _)| terms.necessary()));
    }

    for (log, file) in logs.iter().zip(&run.sources.logs) {
        log.excerpt.get_or_init(|| {
            let mut reader = Reader::open_for(run, file, &sought);
            let (mut lines, has_dropped) =
                best(reader.by_ref().take_while(|line| line.time <= last), interests);
            for text in lines.iter_mut().flat_map(|line| [&mut line.level, &mut line.text]) {
                (run.sources.redact)(text);
            }

            let is_partial = has_dropped || reader.skips_lines() || reader.error.is_some();
            Excerpt { lines, lacks_timestamps: reader.lacks_timestamps(), is_partial }
        });
    }
}

/// The best lines of each interest, and whether there were more.
fn best(lines: impl Iterator<Item = Line>, interests: &[Interest]) -> (Vec<Line>, bool) {
    let mut kept = vec![BTreeMap::new(); interests.len()];
    let mut has_dropped = false;

    for line in lines.map(Rc::new) {
        for (interest, kept) in interests.iter().zip(&mut kept) {
            let Some(rank) = interest.rank(&line) else { continue };
            kept.insert((rank, line.number), Rc::clone(&line));
            if kept.len() > MAX_LINES {
                kept.pop_last();
                has_dropped = true;
            }
        }
    }

    // Of the references to a line, only the last one yields it.
    let mut lines =
        Vec::from_iter(kept.into_iter().flat_map(BTreeMap::into_values).filter_map(Rc::into_inner));
    lines.order_by_key(|line| line.number);
    (lines, has_dropped)
}
