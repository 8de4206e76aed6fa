//! What the examinations of a run have found: outages, nodes that stay out, and replicas that are stuck or differ.

use checker::Anomaly;
use checker::symptom::{Symptom, name_of_line};
use checker::text::{duration, joined};
use history::Caveat;

use crate::run_health::{self, NOT_RECOVERED, RECOVERY, anomaly, show};
use crate::{Evidence, Fact, Seen, Sign, Span};

pub(crate) fn all(evidence: &Evidence<'_>) -> Vec<Seen> {
    let mut all = unserved(evidence);
    all.extend(evidence.caveats.iter().filter_map(stays_out));
    all.extend(evidence.caveats.iter().filter_map(errors_after_fault));
    all.extend(evidence.caveats.iter().filter_map(unconnected_worker));
    all.extend(evidence.caveats.iter().filter_map(|caveat| not_served(caveat, evidence)));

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

/// A node that refused work after a fault under which it may exit. An outage beside it is a failure of its own.
fn errors_after_fault(caveat: &Caveat) -> Option<Seen> {
    let Caveat::ErrorsAfterFault { time, node, anomaly: kind, error } = caveat else { return None };
    let text =
        format!("Node {node} kept answering with errors after a fault under which it may exit: `{error}`.");

    let seen = Seen::new(Sign::Refusal, RECOVERY, Symptom::of_kind(kind), text).with([Fact::ToleratedFault]);
    Some(seen.on(node).during(Span::at(*time)))
}

fn unconnected_worker(caveat: &Caveat) -> Option<Seen> {
    let Caveat::UnconnectedWorker { detail } = caveat else { return None };
    let text =
        format!("{detail} If it only connects later, raise `start_timeout`: a worker gets half of it.");
    Some(Seen::new(Sign::UnconnectedWorker, RECOVERY, Symptom::of_kind("unconnected-worker"), text))
}

/// A function that kept failing, or an outage that has lasted until nodes with errors were restarted.
fn not_served(caveat: &Caveat, evidence: &Evidence<'_>) -> Option<Seen> {
    let Caveat::NotServed { since, time, function, node, detail, .. } = caveat else { return None };
    let without = evidence.caveats.iter().find_map(|other| match other {
        Caveat::WithoutNodes { time: of, nodes, others_served } if of == time => {
            Some((nodes, *others_served))
        }
        _ => None,
    });

    let period =
        format!("for {} until {}, although no fault was active", duration(*time - *since), show(*time));
    let (sign, mut text) = match function {
        Some(_) => {
            (Sign::PartialOutage, format!("The system did not recover: {detail} That lasted {period}."))
        }
        None => (Sign::Outage, format!("The system did not serve {period}. {detail}")),
    };
    if let Some((nodes, others_served)) = without {
        let nodes = joined(nodes, ", ");
        text += &match others_served {
            true => format!(
                " After its fault {nodes} may exit or refuse work, but not stop the other nodes: they served as soon as it was down."
            ),
            false => format!(" The other nodes could not serve without {nodes}."),
        };
    }

    let is_needed = without.is_some_and(|(_, others_served)| !others_served);
    let seen = Seen { node: node.clone(), ..Seen::new(sign, RECOVERY, symptom_of(caveat), text) };
    Some(seen.with(is_needed.then_some(Fact::NeededNode)).during(Span { from: *since, to: *time }))
}

/// The keys and the node are others in each run, so the function and its error are the name.
fn symptom_of(caveat: &Caveat) -> Symptom {
    let name = match caveat {
        Caveat::NotServed { function: Some(function), error, .. } => {
            format!("{function}: {}", name_of_line(error))
        }
        _ => String::new(),
    };
    Symptom { name, ..Symptom::of_kind(NOT_RECOVERED) }
}

/// The function of a [`Sign::PartialOutage`].
pub(crate) fn failed_function<'a>(seen: &Seen, caveats: &'a [Caveat]) -> Option<&'a str> {
    caveats.iter().find_map(|caveat| match caveat {
        Caveat::NotServed { function, .. } if symptom_of(caveat) == seen.symptom => function.as_deref(),
        _ => None,
    })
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
