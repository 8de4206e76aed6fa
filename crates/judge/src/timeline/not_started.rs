//! A node of a role that fails before anything has happened to the system.
//!
//! A worker has no port that shows whether it is ready, so the load begins while it may still fail on its configuration.

use history::{FaultPhase, Outcome, RunEvent, RunPhase};
use internal::exit_status;

use crate::run_health::first_acknowledged;
use crate::timeline::Circumstance;
use crate::{Evidence, Fact, Nodes, Span};

/// One for each node that exited with an error status before any fault and any successful operation. A signal is a crash at any time.
pub(crate) fn find(evidence: &Evidence<'_>) -> Vec<Circumstance> {
    // A state of a crash test has no phases: its nodes have run before.
    if evidence.roles.is_uniform() || evidence.began(RunPhase::Start) == Span::END {
        return Vec::new();
    }

    let operations = &evidence.history.operations;
    let events = evidence.events;
    let successes = (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok);
    let faults =
        events.iter().filter(|event| matches!(event, RunEvent::Fault { phase: FaultPhase::Injected, .. }));
    let began = successes.filter_map(|at| operations.ret(at)).chain(faults.map(RunEvent::time)).min();

    // The start itself reports an exit before the cluster was ready.
    let Some(ready) = first_acknowledged(events) else { return Vec::new() };

    let failure = |event: &RunEvent| {
        let RunEvent::Exited { time, node, status, licensed: false, .. } = event else { return None };
        if *time < ready || began.is_some_and(|began| began <= *time) || !exit_status::is_failure(status) {
            return None;
        }

        let line = events.iter().find_map(|event| match event {
            RunEvent::ForbiddenLog { node: of, text, file, line, .. } if of == node => {
                Some(format!("its log says: {text} ({file}:{line})"))
            }
            _ => None,
        });
        let log = line.unwrap_or_else(|| format!("see its logs in nodes/{node}"));
        let detail = format!(
            "node {node} did not start: it ended with {status} before any fault and any successful operation; {log}"
        );
        Some(Circumstance {
            fact: Fact::RoleNotStarted,
            nodes: Nodes::Only(node.clone()),
            span: Span::ALWAYS,
            detail,
        })
    };
    events.iter().filter_map(failure).collect()
}
