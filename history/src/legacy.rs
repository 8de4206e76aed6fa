//! The one conversion of this library: the scopes of faults in a `nemesis.jsonl` that has only their descriptions.
//!
//! Programs that use the library read such files without the rest of a run, so this is not in `formats` with the other conversions.
//! The sentences here are frozen copies, and do not follow the present messages.

use crate::{FaultPhase, FaultScope, NodeId, RunEntry, RunEvent};

/// Adds the scopes to the entries of a run, unless it has recorded any.
pub(crate) fn add_fault_scopes(entries: &mut [RunEntry]) {
    if entries.iter().any(|entry| entry.scope.is_some()) {
        return;
    }
    for entry in entries {
        if let RunEvent::Fault { kind, phase, detail, .. } = &entry.event {
            entry.scope = scope(kind, *phase, detail);
        }
    }
}

fn scope(kind: &str, phase: FaultPhase, detail: &str) -> Option<FaultScope> {
    let is_scenario = kind.starts_with("scenario");
    match phase {
        FaultPhase::Injected if is_scenario => Some(named_nodes(detail)),
        FaultPhase::Verified | FaultPhase::Acted if is_scenario => Some(step(detail)),
        FaultPhase::Injected => choice(detail),
        FaultPhase::Skipped => choice(&detail[detail.find("links ")?..]),
        _ => None,
    }
}

/// Reads `halves: links n1→n2 n2→n1; holds bytes`, whose first and last part are optional.
fn choice(detail: &str) -> Option<FaultScope> {
    let selectors = detail.split_once("; ").map_or(detail, |(selectors, _)| selectors);
    let chosen = selectors.split_once(": ").map_or(selectors, |(_, chosen)| chosen);
    FaultScope::of_selector(chosen)
}

/// Reads `L is n3, R is n1 n2`.
fn named_nodes(detail: &str) -> FaultScope {
    let names = detail.split(", ").filter_map(|clause| {
        let (name, nodes) = clause.split_once(" is ")?;
        let nodes = nodes.split_whitespace().map(|node| NodeId(node.to_owned()));
        Some((name.to_owned(), nodes.collect()))
    });
    FaultScope::Scenario { names: names.collect() }
}

/// Reads `isolate L: 4 probes were stopped`.
fn step(detail: &str) -> FaultScope {
    let step = detail.split_once(": ").map_or(detail, |(step, _)| step);
    if step.starts_with("sleep") { FaultScope::Sleep } else { FaultScope::Step { step: step.to_owned() } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use FaultPhase::{Acted, Injected, Skipped, Verified};

    #[test]
    fn choices_are_recovered() {
        for (phase, detail, selector) in [
            (Injected, "nodes n1 n3", Some("nodes n1 n3")),
            (Injected, "replace leader: replace nodes n2", Some("replace nodes n2")),
            (Injected, "halves: links n1→n2 n2→n1; holds bytes", Some("links n1→n2 n2→n1")),
            (Skipped, "no majority would be left beside one: links n1→n2; holds bytes", Some("links n1→n2")),
            (Skipped, "other faults have cut all of its links meanwhile", None),
        ] {
            let found = scope("partition", phase, detail).and_then(|scope| scope.selector());
            assert_eq!(found.as_deref(), selector, "{detail}");
        }
    }

    #[test]
    fn names_and_steps_of_a_scenario_are_recovered() {
        let read = |phase, detail| serde_json::to_string(&scope("scenario:x", phase, detail)).unwrap();

        let began = read(Injected, "L is n1, R is n2 n3");
        assert_eq!(began, r#"{"type":"scenario","names":{"L":["n1"],"R":["n2","n3"]}}"#);
        assert_eq!(read(Verified, "kill L: n1 ended"), r#"{"type":"step","step":"kill L"}"#);
        assert_eq!(read(Acted, "sleep 5s: 5s"), r#"{"type":"sleep"}"#);
    }
}
