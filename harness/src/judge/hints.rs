//! What to try after a violation that the user may not have meant to ask about.

use checker::Finding;
use history::{Caveat, Operations, RunEvent, RunPhase};

/// In a store that reads locally by design, stale reads hide everything else.
pub(super) fn durability(findings: &[Finding]) -> Option<Caveat> {
    let detail = "If reads may be stale by design, `--workload durability` tests only whether acknowledged \
                  writes survive.";

    let mut anomalies = findings.iter().flat_map(|finding| &finding.anomalies);
    anomalies.any(checker::Anomaly::is_stale_read).then(|| Caveat::Remark { detail: detail.to_owned() })
}

/// A user's check may take an early read for a final one. Only the user knows what its violations mean.
pub(super) fn mark_early_reads(findings: &mut [Finding], operations: &Operations, events: &[RunEvent]) {
    let Some(start) = RunPhase::FinalReads.began(events) else { return };
    let is_early = |at: usize| !operations.is_final(at) && operations.call(at) >= start;

    for anomaly in findings.iter_mut().flat_map(|finding| &mut finding.anomalies) {
        let last = anomaly.operations.iter().max();
        if let Some(index) = last.filter(|index| operations.position_of(**index).is_some_and(is_early)) {
            anomaly.details.push(format!(
                "#{index} was read before `settle` was over. Wrong and duplicate effects count there; a check \
                 should look for missing ones only in operations with \"final\": true."
            ));
        }
    }
}
