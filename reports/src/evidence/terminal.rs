//! The evidence in a few lines, for the summary of a run. It does not need the history in memory.

use history::{EventReader, Format, RunEvent, RunPaths, read_run_events};

use super::{Evidence, facts};
use crate::diagram::Background;
use crate::faults::{self, Fault};
use crate::logs::{self, Log, mentions};
use crate::text::wrapped;

/// How many facts are shown for an anomaly.
const MAX_FACTS: usize = 4;
/// The length to which a log line is shortened, in characters.
const LINE_CHARACTERS: usize = 160;

/// The events and logs of a run. What cannot be read is empty; the report names the problem.
#[derive(Default)]
pub(crate) struct Records {
    events: Vec<RunEvent>,
    faults: Vec<Fault>,
    logs: Vec<Log>,
}

impl Records {
    pub(crate) fn read(dir: &RunPaths) -> Self {
        let (events, _) = read_run_events(&dir.nemesis()).unwrap_or_default();
        let faults = faults::collect(&events, events.iter().map(RunEvent::time).max().unwrap_or_default());

        let reader = EventReader::open(&dir.history(), Some(Format::Jsonl)).ok();
        let origin_ms = reader.and_then(|reader| Some(reader.header()?.wall_origin_ms));
        let logs = logs::read_all(dir, origin_ms.unwrap_or_default(), &mut Vec::new());

        Self { events, faults, logs }
    }

    /// The first facts, and the log line that matches best.
    pub(crate) fn lines(&self, evidence: &Evidence<'_>, width: Option<usize>) -> String {
        let mut lines = facts::of(evidence, Background { faults: &self.faults, events: &self.events });
        lines.truncate(MAX_FACTS);

        lines.extend(mentions::find(&self.logs, evidence, 1).lines.iter().map(|line| {
            let text = evidence.terms.window(&line.text, LINE_CHARACTERS);
            format!("{} logged ({}): {text}", line.node, line.place())
        }));
        lines.iter().map(|line| wrapped("   - ", "     ", line, width)).collect()
    }
}
