//! Faults after which a node may lose acknowledged entries without being wrong.

use history::{FaultPhase, RunEvent};

use crate::store::fault_name;

/// Wiped data is not included, because such a node has to rejoin as a new member.
const DAMAGING_KINDS: [&str; 2] = ["damage", "bit-flip"];

/// Whether a fault corrupted stored data.
pub(super) fn data_was_damaged(events: &[RunEvent]) -> bool {
    events.iter().any(|event| match event {
        RunEvent::Fault { kind, phase: FaultPhase::Injected, .. } => {
            DAMAGING_KINDS.contains(&fault_name::kind(kind))
        }
        _ => false,
    })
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
