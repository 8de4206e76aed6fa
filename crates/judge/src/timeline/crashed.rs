//! The times in which crashes have left too few nodes to serve.
//!
//! A run does not start a crashed node again before its load ends. An outage in that time says nothing beyond the crash.

use history::{Role, Roles, RunEvent};
use rustc_hash::FxHashSet;

use crate::Span;

/// For the role of the clients, and for each that it needs. Nodes that a fault has stopped count as up.
pub fn without_quorum(roles: &Roles, events: &[RunEvent]) -> Vec<Span> {
    let Some(main) = roles.main() else { return Vec::new() };
    roles.needed_by(main).into_iter().chain([main]).flat_map(|role| of_role(role, events)).collect()
}

fn of_role(role: &Role, events: &[RunEvent]) -> Vec<Span> {
    let mut spans = Vec::new();
    let mut crashed = FxHashSet::default();
    let mut since = None;

    for event in events {
        match event {
            RunEvent::Exited { node, licensed: false, .. } if role.nodes.contains(node) => {
                crashed.insert(node)
            }
            RunEvent::Started { node, .. } => crashed.remove(node),
            _ => continue,
        };

        if crashed.len() > role.spare() {
            since.get_or_insert(event.time());
        } else if let Some(from) = since.take() {
            spans.push(Span { from, to: event.time() });
        }
    }
    spans.extend(since.map(Span::since));
    spans
}
