//! Whether a fault lasted long enough to show an outage that exceeds the promised limit.

use crate::requirement::Victim;
use checker::availability::service::Service;
use history::{FaultPhase, Nanos, NodeId, Operations, RunEvent, RunPhase};

/// Whether one of these faults hit the victim, left a quorum and outlasted the limit.
///
/// Reads and writes must also have been served meanwhile, because the check ignores an outage during which the test machine stalled.
pub(super) fn was_survived(
    faults: &[String],
    victim: &Victim,
    limit: Nanos,
    operations: &Operations,
    events: &[RunEvent],
) -> bool {
    let service = Service::of(operations, events, &[]);

    let mut leaders: &[NodeId] = &[];
    events.iter().enumerate().any(|(position, event)| match event {
        RunEvent::Leader { .. } | RunEvent::Leaders { .. } => {
            leaders = event.leaders().filter(|now| !now.is_empty()).unwrap_or(leaders);
            false
        }
        RunEvent::Fault {
            fault,
            kind,
            nodes,
            phase: FaultPhase::Injected,
            leaves_quorum: Some(true),
            ..
        } if faults.contains(kind) => {
            let is_hit = match victim {
                Victim::Any => true,
                Victim::Leader => leaders.iter().any(|leader| nodes.contains(leader)),
                Victim::Node(node) => nodes.contains(node),
            };
            let is_enough = |(from, to): (Nanos, Nanos)| to - from > limit && service.serves_all(from, to);
            is_hit && active_period(*fault, &events[position..]).is_some_and(is_enough)
        }
        _ => false,
    })
}

/// From the verification of a fault until its heal begins, the load ends, or another fault takes the quorum.
fn active_period(number: u32, events: &[RunEvent]) -> Option<(Nanos, Nanos)> {
    let is_own = |event: &RunEvent, wanted| matches!(event, RunEvent::Fault { fault, phase, .. } if *fault == number && *phase == wanted);
    let takes_quorum = |event: &RunEvent| matches!(event, RunEvent::Fault { leaves_quorum: Some(false), .. });

    let end = events.iter().position(|event| is_own(event, FaultPhase::Healing) || takes_quorum(event))?;
    let from = events[..end].iter().find(|event| is_own(event, FaultPhase::Verified))?.time();
    Some((from, RunPhase::Heal.began(&events[..end]).unwrap_or(events[end].time())))
}
