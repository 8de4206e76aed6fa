//! All checks of a run's nodes, from its events and what its caveats say about them.

use history::{Caveat, RunEvent};

use super::{
    anomaly, crash, divergence, first_acknowledged, forbidden_log, nodes_are_external, protocol, recovery,
    show,
};
use crate::text::{count, duration};
use crate::{Anomaly, Finding};

/// The findings, in the order of the verdict's table.
pub(crate) fn of_run(events: &[RunEvent], caveats: &[Caveat]) -> Vec<Finding> {
    let (of_children, others): (Vec<RunEvent>, Vec<RunEvent>) =
        events.iter().cloned().partition(|event| is_child_crash(event, events, caveats));

    let mut found = Vec::new();
    if !nodes_are_external(events) {
        found.push(crash(&others).with_anomalies(child_crashes(&of_children)));
        found.push(forbidden_log(&others));
    }
    found.push(recovery(events).with_anomalies(caveats.iter().filter_map(unresponsive)));
    found.extend(divergence(events));
    found.extend(protocol(events));
    found
}

/// Whether a run got as far as all of these checks. One that was killed, or that is still going on, has not.
pub(crate) fn has_ended(events: &[RunEvent]) -> bool {
    let is_recovery =
        |event: &RunEvent| matches!(event, RunEvent::Recovered { .. } | RunEvent::NotRecovered { .. });
    let is_search = |event: &RunEvent| matches!(event, RunEvent::LogsSearched { .. });
    events.iter().any(is_recovery) && (nodes_are_external(events) || events.iter().any(is_search))
}

/// If the node has crashed too, as a launch script does with its server, the line explains that crash instead.
fn is_child_crash(event: &RunEvent, events: &[RunEvent], caveats: &[Caveat]) -> bool {
    let RunEvent::ForbiddenLog { node, file, line, .. } = event else { return false };
    let is_crash =
        |other: &RunEvent| matches!(other, RunEvent::Exited { node: of, licensed: false, .. } if of == node);

    caveats.contains(&Caveat::ChildCrash { node: node.clone(), file: file.clone(), line: *line })
        && first_acknowledged(events).is_some()
        && !events.iter().any(is_crash)
}

/// One anomaly for each node.
fn child_crashes(lines: &[RunEvent]) -> Vec<Anomaly> {
    let quoted = Vec::from_iter(lines.iter().filter_map(|event| match event {
        RunEvent::ForbiddenLog { node, file, line, text, .. } => {
            Some((node, format!("{text} ({file}:{line})")))
        }
        _ => None,
    }));

    let of_node = |lines: &[(_, String)]| {
        let (node, first) = &lines[0];
        let mut text =
            format!("A process of node {node} crashed, and the node went on. Its log says: {first}.");
        if lines.len() > 1 {
            text += &format!(" It has at least {} like this.", count(lines.len() - 1, "more line"));
        }
        anomaly("crash", text)
    };
    quoted.chunk_by(|one, other| one.0 == other.0).map(of_node).collect()
}

fn unresponsive(caveat: &Caveat) -> Option<Anomaly> {
    let Caveat::Unresponsive { time, node, limit, error } = caveat else { return None };
    let text = format!(
        "Node {node} is running but does not respond: it answered no request on a new connection in the {} until {}, \
         although no fault was active and other nodes answered. It had answered before the load. The last error was `{error}`.",
        duration(*limit),
        show(*time)
    );
    Some(anomaly("unresponsive", text))
}
