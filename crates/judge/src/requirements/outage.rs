//! Whether a fault has lasted for the length that it has as its size.

use std::collections::BTreeMap;

use history::{FaultPhase, Nanos, RunEvent};

/// What became of the faults with one name.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Course {
    Complete,
    /// None has ended yet.
    Pending,
    /// They were skipped or healed early. With the longest time that one was active.
    Short(Nanos),
}

pub(super) fn course(name: &str, length: Nanos, events: &[RunEvent]) -> Course {
    let mut starts = BTreeMap::new();
    let mut longest = None;
    for event in events {
        let RunEvent::Fault { time, fault, kind, phase, .. } = event else { continue };
        match phase {
            _ if kind != name => {}
            FaultPhase::Verified => _ = starts.insert(fault, *time),
            FaultPhase::Healing | FaultPhase::Skipped => {
                let lasted = starts.remove(fault).map(|start| time.saturating_sub(start));
                longest = longest.max(Some(lasted.unwrap_or_default()));
            }
            _ => {}
        }
    }

    match longest {
        Some(longest) if longest >= length => Course::Complete,
        Some(longest) if starts.is_empty() => Course::Short(longest),
        _ => Course::Pending,
    }
}

/// A sentence with the cause and the fix.
pub(super) fn shortfall(name: &str, course: &Course) -> Option<String> {
    let lasted = match course {
        Course::Complete => return None,
        Course::Short(longest) if *longest > Nanos(0) => format!("was healed after {longest}"),
        Course::Short(_) | Course::Pending => "did not take place".to_owned(),
    };
    Some(format!("`{name}` {lasted}, so its length was not tested; leave --time-limit out or raise it."))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_fault_that_was_active_for_its_length_is_complete() {
        let after = |phases: &[(&str, u64)]| {
            let event = |(phase, time): &(&str, u64)| json!({"event": "fault", "time": time, "fault": 0, "kind": "kill 8s", "phase": phase});
            let events = Vec::from_iter(phases.iter().map(|one| serde_json::from_value(event(one)).unwrap()));
            course("kill 8s", Nanos(8), &events)
        };

        assert_eq!(after(&[("injected", 0), ("evidenced", 1)]), Course::Pending);
        assert_eq!(after(&[("injected", 0), ("evidenced", 1), ("healing", 8)]), Course::Short(Nanos(7)));
        assert_eq!(after(&[("injected", 0), ("evidenced", 1), ("healing", 9)]), Course::Complete);
        assert_eq!(after(&[("skipped", 9)]), Course::Short(Nanos(0)));
    }
}
