//! `crashes.json` of formats 1 and 2.

use serde_json::Value;

use super::symptom;
use crate::crash_test::Sweep;

/// An interruption was stored only as one of these remarks.
const INTERRUPTIONS: [&str; 2] = [
    "The sweep was interrupted before the end of its budget.",
    "The crash test was interrupted before the end of its budget.",
];

/// Findings had standings of their own, with flags for the reason of a doubt and for the stop before them.
pub(super) fn convert_findings(file: &mut Value) {
    let findings = file.get_mut("findings").and_then(Value::as_array_mut).into_iter().flatten();
    for finding in findings.filter(|finding| finding.is_object()) {
        let is_set = |flag: &str| finding[flag] == true;

        let standing = match finding["standing"].as_str() {
            Some("unconfirmed") if finding["changed_by_set_up"].is_string() => Some(("doubt", "untested")),
            Some("unconfirmed") if is_set("was_starved") => Some(("doubt", "starved")),
            Some("unconfirmed") if is_set("is_untried") || is_set("was_repeated") => {
                Some(("doubt", "unconfirmed"))
            }
            Some("unconfirmed") => Some(("doubt", "not-repeated")),
            Some("strict-disk") => Some(("excused", "strict-disk")),
            Some("first-start") => Some(("excused", "first-start")),
            Some("allowed") => Some(("excused", "torn-write")),
            _ => None,
        };

        let is_of_control = finding["cut"].is_null() && is_set("has_failing_data");
        let stop = if is_set("has_died_of_stop_signal") {
            Some("died-of-signal")
        } else {
            is_of_control.then_some("orderly")
        };

        finding["stop"] = stop.into();
        if let Some((standing, because)) = standing {
            finding["standing"] = standing.into();
            finding["because"] = because.into();
        }
    }
}

/// Completes format 1. `file` is what `sweep` was read from.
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
