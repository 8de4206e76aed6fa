//! A full disk of the test machine, in runs that have no caveats.

use history::{Caveat, Nanos, RunEvent};

const SENTENCE: &str = "MiB are free on the disk of";
/// Nodes may have noticed the full disk this long before the harness.
const DETECTION_DELAY: Nanos = Nanos::from_millis(1000);

/// The caveat for a full disk that was recorded as [`RunEvent::Infrastructure`].
pub(super) fn caveat(events: &[RunEvent]) -> Option<Caveat> {
    let mut failures = events.iter().filter_map(|event| match event {
        RunEvent::Infrastructure { time, detail } => Some((time, detail)),
        _ => None,
    });

    // The verdict of such a run names its first failure, which need not be the full disk.
    let (_, first) = failures.clone().next()?;
    let (noticed, _) = failures.find(|(_, detail)| detail.contains(SENTENCE))?;

    let time = noticed.saturating_sub(DETECTION_DELAY);
    Some(Caveat::MachineFailure { time, node: None, detail: first.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: &str = "less than 16 MiB are free on the disk of store";
    const OTHER: &str = "cannot start node n1";

    fn event(millis: u64, detail: &str) -> RunEvent {
        RunEvent::Infrastructure { time: Nanos::from_millis(millis), detail: detail.into() }
    }

    fn failure(millis: u64, detail: &str) -> Caveat {
        Caveat::MachineFailure { time: Nanos::from_millis(millis), node: None, detail: detail.into() }
    }

    #[test]
    fn full_disk_affects_all_nodes_from_a_second_earlier() {
        assert_eq!(caveat(&[event(5000, FULL)]), Some(failure(4000, FULL)));
        assert_eq!(caveat(&[event(200, FULL)]), Some(failure(0, FULL)));
    }

    #[test]
    fn other_failure_excuses_nothing_but_stays_the_reason() {
        assert_eq!(caveat(&[event(2000, OTHER)]), None);
        assert_eq!(caveat(&[event(2000, OTHER), event(5000, FULL)]), Some(failure(4000, OTHER)));
    }
}
