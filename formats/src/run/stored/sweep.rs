//! `crashes.json` of format 1.

use serde_json::Value;

use super::symptom;
use crate::crash_test::Sweep;

/// An interruption was stored only as one of these remarks.
const INTERRUPTIONS: [&str; 2] = [
    "The sweep was interrupted before the end of its budget.",
    "The crash test was interrupted before the end of its budget.",
];

/// `file` is what `sweep` was read from.
pub(super) fn converted(mut sweep: Sweep, file: &Value) -> Sweep {
    sweep.schema = Sweep::SCHEMA;
    sweep.was_interrupted |= sweep.remarks.iter().any(|remark| INTERRUPTIONS.contains(&remark.as_str()));

    // A budget that was not stored is not known to be exceeded.
    if file["budget_ms"].is_null() {
        sweep.budget_ms = sweep.recording_ms.saturating_add(sweep.elapsed_ms);
    }

    for (position, finding) in sweep.findings.iter_mut().enumerate() {
        if file["findings"][position]["panic"].is_null() {
            finding.name = symptom::name(&finding.anomaly);
        }
    }
    sweep
}
