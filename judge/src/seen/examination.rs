//! What the examinations of a run have found: outages, nodes that stay out, and replicas that are stuck or differ.

use checker::Anomaly;
use checker::symptom::Symptom;
use checker::text::{duration, joined};
use history::{Caveat, Nanos, NodeId};

use crate::run_health::{self, NOT_RECOVERED, RECOVERY, anomaly, show};
use crate::{Evidence, Fact, Seen, Sign, Span};

pub(crate) fn all(evidence: &Evidence<'_>) -> Vec<Seen> {
    let mut all = unserved(evidence);
    all.extend(evidence.caveats.iter().filter_map(stays_out));
    all.extend(evidence.caveats.iter().filter_map(|caveat| errors_after_fault(caveat, evidence)));

    let of_nodes = run_health::of_nodes(evidence.events).into_iter().map(|(check, anomaly, moment)| {
        let sign = if check == run_health::REPLICAS { Sign::FailedReplica } else { Sign::BrokenInvariant };
        Seen::of_anomaly(sign, check, anomaly).on(moment.node).during(Span::at(moment.time))
    });
    all.extend(of_nodes);
    all
}

/// Each outage gets its own errors.
fn unserved(evidence: &Evidence<'_>) -> Vec<Seen> {
    let mut errors = evidence.caveats.iter().filter_map(|caveat| match caveat {
        Caveat::NotRecovered { detail } => Some(detail),
        _ => None,
    });

    let changes = run_health::unanswered_changes(evidence.events).into_iter();
    let changes = changes
        .map(|(anomaly, span)| Seen::of_anomaly(Sign::UnansweredChange, RECOVERY, anomaly).during(span));

    let outages = run_health::outages(evidence.events).into_iter().map(|(mut anomaly, span)| {
        anomaly.explanation.extend(errors.next().map(|detail| format!(" {detail}")));
        Seen::of_anomaly(Sign::Outage, RECOVERY, anomaly).during(span)
    });
    changes.chain(outages).collect()
}

/// A node that refused all work after a fault under which it may exit, or the outage that it has caused.
fn errors_after_fault(caveat: &Caveat, evidence: &Evidence<'_>) -> Option<Seen> {
    let Caveat::ErrorsAfterFault { time, node, anomaly: kind, error } = caveat else { return None };
    let refusal =
        format!("Node {node} kept answering with errors after a fault under which it may exit: `{error}`.");

    let seen = if kind != NOT_RECOVERED {
        Seen::new(Sign::Refusal, RECOVERY, Symptom::of_kind(kind), refusal).with([Fact::ToleratedFault])
    } else if leaves_quorum(node, *time, evidence) {
        let text = format!(
            "The system did not serve until {node} was restarted at {}, although the other nodes had a quorum. {refusal}",
            show(*time)
        );
        Seen::new(Sign::Outage, RECOVERY, Symptom::of_kind(kind), text)
    } else {
        Seen::new(Sign::Outage, RECOVERY, Symptom::of_kind(kind), refusal).with([Fact::NoQuorum])
    };
    Some(seen.on(node).during(Span::at(*time)))
}

/// Whether the role of a node has a quorum without those of its nodes that refused all work in one outage.
fn leaves_quorum(node: &NodeId, at: Nanos, evidence: &Evidence<'_>) -> bool {
    /// The nodes of one outage are asked one after the other.
    const SAME_OUTAGE: Nanos = Nanos::from_millis(10_000);

    let Some(role) = evidence.roles.of(node) else { return false };
    let refuses = |member: &&NodeId| {
        evidence.caveats.iter().any(|caveat| {
            matches!(caveat, Caveat::ErrorsAfterFault { time, node, .. }
                if node == *member && time.0.abs_diff(at.0) <= SAME_OUTAGE.0)
        })
    };
    role.nodes.iter().filter(refuses).count() <= role.spare()
}

/// A member that runs, and has not recovered.
fn stays_out(caveat: &Caveat) -> Option<Seen> {
    let (Caveat::Unresponsive { time, node, limit, .. }
    | Caveat::Unhealthy { time, node, limit, .. }
    | Caveat::MembersMissing { time, node, limit, .. }) = caveat
    else {
        return None;
    };
    let period = format!("in the {} until {}", duration(*limit), show(*time));
    let seen = |sign, anomaly: Anomaly| {
        let span = Span { from: time.saturating_sub(*limit), to: *time };
        Some(Seen::of_anomaly(sign, RECOVERY, anomaly).on(node).during(span))
    };

    match caveat {
        Caveat::Unhealthy { error, .. } => {
            let text = format!(
                "Node {node} stays unhealthy: its health check failed and it made no progress {period}, although no fault was \
                 active. It had passed before the load. The last result was `{error}`."
            );
            seen(Sign::Refusal, anomaly("unhealthy", text))
        }
        Caveat::Unresponsive { error, .. } => {
            let text = format!(
                "Node {node} is running but does not respond: it answered no request on a new connection {period}, \
                 although no fault was active and other nodes answered. It had answered before the load. The last error was `{error}`."
            );
            seen(Sign::Silence, anomaly("unresponsive", text))
        }
        Caveat::MembersMissing { missing, .. } => {
            let text = format!(
                "Node {node} does not list all members: its list lacked {} {period}, although no fault was active. \
                 Its list before the load had more members.",
                joined(missing, ", ")
            );
            seen(Sign::MissingMember, anomaly("member-missing", text))
        }
        _ => None,
    }
}
