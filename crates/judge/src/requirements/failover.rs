//! `needs_failover` of a description: a promise about failovers is tested only by a run that had one.

use history::{FaultPhase, RunEvent};

/// The sentences on a run in which no other node became the leader after the first fault. A run without faults has
/// none, because its verdict says so.
pub(super) fn missing(events: &[RunEvent]) -> Option<String> {
    let is_fault = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Injected, .. });
    let (before, after) = events.split_at(events.iter().position(is_fault)?);

    let known = |event| RunEvent::leaders(event).filter(|leaders| !leaders.is_empty());
    let mut later = after.iter().filter_map(known);
    let first = before.iter().rev().find_map(known).or_else(|| later.next()).unwrap_or_default();
    if later.flatten().any(|leader| !first.contains(leader)) {
        return None;
    }

    let detail = match first {
        [] => "No failover was seen, because no node was seen as the leader. `needs_failover` needs a \
               `[status]` or a client program that names the leader."
            .to_owned(),
        [_, others @ ..] => format!(
            "No failover happened: only {} {}, and the description has `needs_failover`. Use \
             faults that stop the leader and a longer --time-limit, and check that `election_timeout` is the \
             time that a failover takes.",
            checker::text::joined(first, ", "),
            if others.is_empty() { "was the leader" } else { "were leaders" }
        ),
    };
    Some(detail)
}

#[cfg(test)]
mod tests {
    use history::{Nanos, NodeId};

    use super::*;

    /// `!` is a fault, a digit a leader, and `-` a time without one.
    fn event(sign: char) -> RunEvent {
        let time = Nanos(0);
        if sign != '!' {
            let node = sign.is_ascii_digit().then(|| NodeId(format!("n{sign}")));
            return RunEvent::Leader { time, node, term: 0 };
        }
        RunEvent::Fault {
            time,
            fault: 0,
            kind: "kill".to_owned(),
            phase: FaultPhase::Injected,
            nodes: Vec::new(),
            leaves_quorum: None,
            detail: String::new(),
        }
    }

    #[test]
    fn with_shards_only_a_new_leader_is_a_failover() {
        let leaders = |nodes: &[usize]| RunEvent::Leaders {
            time: Nanos(0),
            nodes: nodes.iter().copied().map(NodeId::numbered).collect(),
        };
        let is_missing =
            |later| missing(&[leaders(&[1, 2]), event('!'), leaders(&[2]), leaders(later)]).is_some();

        assert_eq!([is_missing(&[1, 2]), is_missing(&[2, 3])], [true, false]);
    }

    #[test]
    fn only_another_leader_after_a_fault_is_a_failover() {
        let is_missing = |signs: &str| missing(&Vec::from_iter(signs.chars().map(event))).is_some();

        for signs in ["1!", "1!-1", "12!-2", "!"] {
            assert!(is_missing(signs), "{signs}");
        }
        for signs in ["1", "1!-2", "1-!2", "1!2!1"] {
            assert!(!is_missing(signs), "{signs}");
        }
    }
}
