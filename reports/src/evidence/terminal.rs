//! The evidence in a few lines, for the summary of a run. It does not need the history in memory.

use checker::Anomaly;

use super::{Evidence, facts};
use crate::diagram::Background;
use crate::load::Run;
use crate::logs::excerpt::{self, Interest};
use crate::logs::mentions;
use crate::proof::Proof;
use crate::text::wrapped;

/// How many facts are shown for an anomaly.
const MAX_FACTS: usize = 4;
/// The length to which a log line is shortened, in characters.
const LINE_CHARACTERS: usize = 160;

/// Reads the log lines that [`lines`] may show for these anomalies.
pub(crate) fn read_logs(run: &Run, anomalies: &[&Anomaly], proof: &Proof) {
    let interests = anomalies.iter().filter_map(|anomaly| {
        let operations = Vec::from_iter(proof.operations(anomaly).cloned());
        Interest::mentions(&Evidence::of(anomaly, &operations))
    });
    excerpt::read(&run.logs, run.log_context(), &Vec::from_iter(interests));
}

/// The first facts, and the log line that matches best.
pub(crate) fn lines(run: &Run, evidence: &Evidence<'_>, width: Option<usize>) -> String {
    let mut lines =
        facts::of(evidence, Background { faults: &run.faults, events: &run.events }, &run.sightings);
    lines.truncate(MAX_FACTS);

    lines.extend(mentions::find(&run.logs, evidence, 1).lines.iter().map(|line| {
        let text = evidence.terms.window(&line.text, LINE_CHARACTERS);
        format!("{} logged ({}): {text}", line.node, line.place())
    }));
    lines.iter().map(|line| wrapped("   - ", "     ", line, width)).collect()
}
