//! The conclusion of a valid run or crash test: what was tested, and what the reader has to know.
//!
//! Without a note that sums it up, its reason is shown whole.

use history::Topic;

use super::{Conclusion, injected};
use crate::load::Run;
use crate::text::span;

pub(super) fn of_run(run: &Run) -> Conclusion {
    let load = span(run.load.1.saturating_sub(run.load.0));
    let headline = match injected(run) {
        faults if faults.is_empty() => format!("no violation in {load} without faults"),
        faults => format!("no violation in {load} under {faults}"),
    };

    let text = run.notes_on(Topic::Summary).next().unwrap_or(&run.verdict.reason).to_owned();
    Conclusion { headline, text, rows: remarks(run), ..Conclusion::default() }
}

pub(super) fn of_sweep(run: &Run) -> Conclusion {
    match run.notes_on(Topic::Summary).next() {
        Some(summary) => {
            Conclusion { headline: summary.to_owned(), rows: remarks(run), ..Conclusion::default() }
        }
        None => Conclusion::of_reason(&run.reason),
    }
}

fn remarks(run: &Run) -> Vec<(&'static str, String)> {
    let texts = run.notes_on(Topic::Remark).chain(run.notes_on(Topic::Outage));
    texts.map(|text| ("note", text.to_owned())).collect()
}

/// The rows of a terminal on what was not tested. The page has a list in their place.
pub(crate) fn gaps(run: &Run) -> Vec<(&'static str, String)> {
    let gaps = crate::untested::of(run).into_iter().filter(|note| note.topic == Topic::Gap);
    gaps.map(|note| ("missing", note.text)).collect()
}
