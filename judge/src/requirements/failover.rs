//! `needs_failover` of a description: a promise about failovers is tested only by a run that had one.

use history::{FaultPhase, RunEvent};

/// The sentences on a run in which no other node became the leader after the first fault. A run without faults has
/// none, because its verdict says so.
pub(super) fn missing(events: &[RunEvent]) -> Option<String> {
    let is_fault = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Injected, .. });
    let (before, after) = events.split_at(events.iter().position(is_fault)?);

    let leader = |event: &RunEvent| match event {
        RunEvent::Leader { node, .. } => node.clone(),
        _ => None,
    };
    let mut leaders = Vec::from_iter(before.iter().rev().find_map(leader));
    leaders.extend(after.iter().filter_map(leader));
    leaders.dedup();

    let detail = match &leaders[..] {
        [] => "No failover was seen, because no node was seen as the leader. `needs_failover` needs a \
               `[status]` or a client program that names the leader."
            .to_owned(),
        [only] => format!(
            "No failover happened: only {only} was the leader, and the description has `needs_failover`. Use \
             faults that stop the leader and a longer --time-limit, and check that `election_timeout` is the \
             time that a failover takes."
        ),
        _ => return None,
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
