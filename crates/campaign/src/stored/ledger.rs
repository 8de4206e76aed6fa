//! Results of formats 1 to 3, which have no ledger. They say in one sentence what they lack, so their entries have no subject.

use checker::RunOutcome;
use judge::ledger::{Entry, Lack, Subject};
use serde::Deserialize;
use serde_json::Value;

use crate::{Row, RunResult, Symptom};

/// `stored` is the same result in its file.
pub(super) fn add(result: &mut RunResult, stored: &Value) {
    // Any run that had reached its end made up for low coverage.
    let is_low = stored["coverage"]["is_low"] == true;
    let unmet = |reason: &str| {
        Entry::open(Subject::End, if is_low { Lack::Unmet } else { Lack::Untested }, reason.to_owned())
    };

    let detail = &stored["requirements"]["detail"];
    let reason = detail.as_str().or(detail["reason"].as_str()).unwrap_or(&result.reason);
    let entry = match (stored["requirements"]["state"].as_str(), result.outcome) {
        (Some("prevented"), _) => {
            let by = result.kinds.first().cloned().unwrap_or_default();
            Entry::open(
                Subject::Stated,
                Lack::Blocked { by, node: None, anomaly: Some(String::new()) },
                reason.to_owned(),
            )
        }
        (Some("unmet" | "blamed"), _) | (None, RunOutcome::Unknown) => unmet(reason),
        (Some("broken"), _) | (None, RunOutcome::Infrastructure) => {
            Entry::open(Subject::Harness, Lack::Broken, reason.to_owned())
        }
        _ => Entry::shown(Subject::End, String::new()),
    };
    result.ledger.entries = vec![entry];
}

/// The header of a summary had the known symptoms that were regressions, by their cells.
pub(super) fn add_regressions(rows: &mut [Row], stored_plan: &Value) {
    for row in rows {
        let stored = &stored_plan["regressions"][&row.planned.cell.name];
        row.labels.regressions = Vec::<Symptom>::deserialize(stored).unwrap_or_default();
    }
}
