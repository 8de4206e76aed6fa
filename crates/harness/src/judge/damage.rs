//! Faults after which a node may lose acknowledged entries without being wrong.

use checker::Anomaly;
use history::{FaultPhase, Nanos, RunEvent};
use judge::{Fact, Seen, Sign};

use crate::store::fault_name;

/// Wiped data is not included, because such a node has to rejoin as a new member.
const DAMAGING_KINDS: [&str; 2] = ["damage", "bit-flip"];

/// When a fault first corrupted stored data.
pub(super) fn first_damage(events: &[RunEvent]) -> Option<Nanos> {
    events.iter().find_map(|event| match event {
        RunEvent::Fault { time, kind, phase: FaultPhase::Injected, .. } => {
            DAMAGING_KINDS.contains(&fault_name::kind(kind)).then_some(*time)
        }
        _ => None,
    })
}

/// An anomaly of a check that follows such a fault.
pub(super) fn after_damage(check: &str, anomaly: Anomaly) -> Seen {
    Seen::of_anomaly(Sign::BrokenInvariant, check, anomaly).with([Fact::DamagedData])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaging_kinds_are_those_of_the_nemesis() {
        for kind in nemesis::Kind::ALL {
            assert_eq!(DAMAGING_KINDS.contains(&kind.name()), kind.damages_data(), "{kind}");
        }
    }
}
