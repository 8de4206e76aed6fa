//! The anomalies that checks have found, with their nodes and times.

use checker::symptom::Symptom;
use checker::{Anomaly, AvailabilityLimits, Finding, availability, commands};
use history::{Caveat, Operation};

use super::Proof;
use crate::{Evidence, Fact, Seen, Sign, Span};

/// Those of a check of the history. Failed commands are left out: each of their tests is a failure of its own.
pub(crate) fn of_history(
    finding: &Finding,
    evidence: &Evidence<'_>,
    limits: Option<AvailabilityLimits>,
) -> Vec<Seen> {
    let own = finding.anomalies.iter().filter(|anomaly| !commands::has_failed(anomaly));
    let seen = own.map(|anomaly| {
        let seen = located(Sign::WrongResult, finding, anomaly, evidence);
        let outage = limits
            .and_then(|limits| availability::sighting(anomaly, limits, evidence.history, evidence.events));
        match outage {
            Some(outage) => {
                Seen { node: None, operation: None, ..seen }.during(Span { from: outage.from, to: outage.to })
            }
            None => with_backlog(seen, evidence.caveats),
        }
    });
    seen.collect()
}

/// Those of a check of other files: traces, terms, assertions, the replicas of further roles.
pub(crate) fn of_reports(finding: &Finding, evidence: &Evidence<'_>) -> Vec<Seen> {
    let seen = |anomaly| located(Sign::BrokenInvariant, finding, anomaly, evidence);
    finding.anomalies.iter().map(seen).collect()
}

fn located(sign: Sign, finding: &Finding, anomaly: &Anomaly, evidence: &Evidence<'_>) -> Seen {
    let seen = Seen::of_anomaly(sign, &finding.result.name, anomaly.clone());
    let operations = &evidence.history.operations;
    let Some(at) = seen.operation.and_then(|index| operations.position_of(index)) else { return seen };

    let Operation { node, call, ret, .. } = operations.get(at);
    Seen { node, ..seen }.during(Span { from: call, to: ret.unwrap_or(call) })
}

/// Work that is missing while a backlog shrinks need not be lost.
fn with_backlog(seen: Seen, caveats: &[Caveat]) -> Seen {
    let Symptom { kind, .. } = &seen.symptom;
    let waited = caveats.iter().find_map(|caveat| match caveat {
        Caveat::Backlog { waited, anomalies } if anomalies.contains(kind) => Some(waited),
        _ => None,
    });
    let Some(waited) = waited else { return seen };

    let explanation = format!(
        "The system was still working off a backlog after {waited} to settle: the check reported `{kind}` less and less often. \
         Use a lower --rate, or a longer --settle. {}",
        seen.explanation
    );
    Seen { explanation, proof: Proof::Explanation, ..seen }.with([Fact::Backlog])
}
