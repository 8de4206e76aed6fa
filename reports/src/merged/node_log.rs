//! The selected lines of the nodes' logs.

use std::slice;

use history::Nanos;

use super::{LogFile, Selection};
pub(super) use crate::logs::reader::Line;
use crate::logs::reader::{Context, Reader};
use crate::text::joined;

/// The selected lines of a log, with their levels as part of the text.
pub(super) struct NodeLog<'a> {
    pub(super) file: &'a LogFile,
    pub(super) name: String,
    selection: &'a Selection<'a>,
    reader: Reader<'a>,
}

impl<'a> NodeLog<'a> {
    /// The logs of the selected nodes.
    pub(super) fn open_all(selection: &'a Selection<'a>) -> Vec<Self> {
        let run = selection.run;

        // The nodes of a run that was killed may have logged long after its last event.
        let end = run.end + Nanos(run.info.time_limit_ms.saturating_mul(1_000_000));
        let end = if run.anomalies.is_some() && run.problems.is_empty() { run.end } else { end };
        let context = Context {
            sources: &run.sources,
            events: &run.events,
            faults: &run.faults,
            wall_origin_ms: run.wall_origin_ms,
            end,
        };

        let files = run.sources.logs.iter();
        let selected = files.filter(|file| selection.has_any_node(slice::from_ref(&file.node)));
        selected
            .map(|file| Self {
                file,
                name: file.name(&run.dir),
                selection,
                reader: match &selection.focus {
                    Some(focus) => Reader::open_for(context, file, &focus.sought()),
                    None => Reader::open(context, file),
                },
            })
            .collect()
    }
}

impl Iterator for NodeLog<'_> {
    type Item = Line;

    fn next(&mut self) -> Option<Line> {
        let selection = self.selection;
        let lines = self.reader.by_ref().take_while(|line| line.time <= selection.end());

        lines
            .filter(|line| selection.has_time(line.time))
            .map(|line| Line { text: joined(&[&line.level, &line.text], " "), ..line })
            .find(|line| selection.has_log_text(&line.text))
    }
}

/// What the user should know about the output, after its logs were read.
pub(super) fn notes(selection: &Selection<'_>, logs: &[NodeLog<'_>]) -> Vec<String> {
    let mut notes = selection.notes.clone();
    let mut untimed = Vec::new();

    for log in logs {
        let name = format!("{} of {}", log.name, log.file.node);
        if let Some(error) = &log.reader.error {
            notes.push(format!("{name} cannot be read: {error}"));
        } else if log.reader.lacks_timestamps() {
            untimed.push(name);
        }
    }
    if !untimed.is_empty() {
        let consequence = "their lines are at the start or the crash of their process";
        notes.push(format!("these logs have no usable timestamps, so {consequence}: {}", untimed.join(", ")));
    }

    notes.iter_mut().for_each(|note| selection.run.sanitize(note));
    notes
}
