//! Checks of a single object, applied to histories with several: every key is checked on its own.

use std::time::Instant;

use history::{History, NameId};

use crate::grouping::Keyed;
use crate::{Anomaly, Budget, CheckError, CheckOutcome, Finding};

/// Further keys are not checked after so many anomalies.
const MAX_ANOMALIES: usize = 25;

/// Applies a check to each key. If an operation has no key it concerns all of them, and so there is one object.
pub(super) fn each_key(
    history: &History,
    budget: &Budget,
    check: fn(&History, &Budget) -> Result<Finding, CheckError>,
) -> Result<Finding, CheckError> {
    let (operations, start) = (&history.operations, Instant::now());
    let keys = (0..operations.len()).map(|at| operations.key(at));
    if keys.clone().any(|key| key == NameId::NONE) || keys.clone().all(|key| key == operations.key(0)) {
        return check(history, budget);
    }
    let mut positions = Keyed::<NameId, Vec<usize>>::new();
    keys.enumerate().for_each(|(at, key)| positions.entry(key).push(at));
    let (mut anomalies, mut results) = (Vec::new(), Vec::new());
    for (key, positions) in positions.into_entries() {
        let key = operations.names().get(key).unwrap_or_default();
        let part = History {
            header: history.header.clone(),
            operations: positions.iter().map(|at| operations.get(*at)).collect(),
        };
        let mut finding =
            check(&part, &Budget { time: budget.time.saturating_sub(start.elapsed()), ..budget.clone() })?;
        finding.result.note = finding.result.note.map(|note| format!("key {key}: {note}"));
        anomalies.extend(finding.anomalies.into_iter().map(|found| Anomaly {
            key: Some(key.to_owned()),
            explanation: format!("Key {key}: {}", found.explanation),
            ..found
        }));
        results.push(finding.result);
        if anomalies.len() >= MAX_ANOMALIES {
            break;
        }
    }
    let doubt = results
        .iter()
        .find(|result| result.outcome == CheckOutcome::Unknown)
        .and_then(|result| result.note.clone());
    let examined = results.iter().map(|result| result.examined).sum();
    let mut finding = Finding::new(&results[0].name, examined, anomalies, doubt);
    finding.result.duration_ms = start.elapsed().as_millis() as u64;
    finding.result.peak_memory_bytes =
        results.iter().map(|result| result.peak_memory_bytes).max().unwrap_or(0);
    Ok(finding.with_remark(results.into_iter().find_map(|result| result.note)))
}
