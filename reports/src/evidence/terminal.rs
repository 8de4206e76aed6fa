//! The evidence in a few lines, for the summary of a run. It does not need the history in memory.

use checker::Anomaly;
use history::{EventReader, Format, RunEntry, RunEvent, RunPaths, read_run_entries};

use super::{Evidence, facts};
use crate::diagram::Background;
use crate::faults::{self, Fault};
use crate::logs::excerpt::{self, Interest};
use crate::logs::reader::Context;
use crate::logs::sources::Sources;
use crate::logs::{self, Log, mentions};
use crate::proof::Proof;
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
    pub(crate) fn read<'a>(
        dir: &RunPaths,
        anomalies: impl Iterator<Item = &'a Anomaly>,
        proof: &Proof,
    ) -> Self {
        let (entries, _) = read_run_entries(&dir.nemesis()).unwrap_or_default();
        let events = RunEntry::events(&entries);
        let end = events.iter().map(RunEvent::time).max().unwrap_or_default();
        let faults = faults::collect(&entries, end);

        let reader = EventReader::open(&dir.history(), Some(Format::Jsonl)).ok();
        let origin_ms = reader.and_then(|reader| Some(reader.header()?.wall_origin_ms));
        let wall_origin_ms = origin_ms.unwrap_or_default();
        let sources = Sources::outputs(dir);
        let run = Context { sources: &sources, events: &events, faults: &faults, wall_origin_ms, end };

        let interests = anomalies.filter_map(|anomaly| {
            let operations = Vec::from_iter(proof.operations(anomaly).cloned());
            Interest::mentions(&Evidence::of(anomaly, &operations))
        });
        let logs = logs::read_all(dir, &sources, &mut Vec::new());
        excerpt::read(&logs, run, &Vec::from_iter(interests));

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
