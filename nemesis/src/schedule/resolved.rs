//! The schedule of a finished run with its actual nodes, links and times, so that it can be repeated.

use std::collections::HashMap;

use history::{FaultPhase, Nanos, RunEvent, ScheduledFault};

use super::{DESTINATION, SOURCE, in_order};
use crate::{Kind, Nemesis};

/// The injected faults of `schedule`, as recorded in `events`: with the times at which they were injected and began to
/// heal, and with selectors that name the chosen nodes or links. Seeds are kept, because they also decide how strong a
/// fault is. `load` is the start of the load, from which times of a schedule count. A fault that waits for an event or a line keeps
/// its planned times, and waits again.
///
/// A fault that was active at the end of the events keeps its planned duration.
pub fn resolved(schedule: &[ScheduledFault], events: &[RunEvent], load: Nanos) -> Vec<ScheduledFault> {
    let (mut injected, mut healing) = (Vec::new(), HashMap::new());
    for event in events {
        let RunEvent::Fault { time, fault, phase, detail, .. } = event else { continue };
        match phase {
            FaultPhase::Injected => injected.push((*time, fault, detail)),
            FaultPhase::Healing => _ = healing.insert(fault, *time),
            _ => {}
        }
    }
    let faults = injected.into_iter().filter_map(|(time, index, detail)| {
        let mut fault = schedule.get(*index as usize)?.clone();
        // The steps of a script are resolved one by one, and an event decides again which node it is.
        let is_script = fault.kind.starts_with(Kind::Scenario.name());
        if !is_script && ![SOURCE, DESTINATION].contains(&fault.selector.as_str()) {
            fault.selector = chosen(detail).to_owned();
        }
        let waits = |nemesis: Nemesis| nemesis.trigger().is_some() || nemesis.waits_for_a_line();
        if !fault.kind.parse().is_ok_and(waits) {
            fault.at = time - load;
            // The duration of a script is a limit.
            let healing = healing.get(index).filter(|_| !is_script);
            fault.duration = healing.map_or(fault.duration, |healing| *healing - time);
        }
        Some(fault)
    });
    in_order(faults.collect())
}

/// The part of a description that is a selector: `leader: nodes n1; more` → `nodes n1`.
pub(crate) fn chosen(detail: &str) -> &str {
    let selectors = detail.split_once("; ").map_or(detail, |(selectors, _)| selectors);
    selectors.split_once(": ").map_or(selectors, |(_, chosen)| chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(millis: u64, fault: u32, phase: FaultPhase, detail: &str) -> RunEvent {
        let (time, kind, nodes) = (Nanos::from_millis(millis), "kill".to_owned(), Vec::new());
        RunEvent::Fault { time, fault, kind, phase, nodes, leaves_quorum: None, detail: detail.to_owned() }
    }

    fn planned(kind: &str, selector: &str) -> ScheduledFault {
        let (at, duration) = (Nanos::from_millis(1000), Nanos::from_millis(500));
        ScheduledFault { at, duration, kind: kind.to_owned(), selector: selector.to_owned(), seed: 7 }
    }

    #[test]
    fn injected_faults_keep_their_choices_and_times() {
        let schedule = [planned("kill", "leader"), planned("pause", "one"), planned("partition", "halves")];
        let events = [
            event(3020, 0, FaultPhase::Injected, "leader: nodes n2"),
            event(3050, 1, FaultPhase::Skipped, "no node is left"),
            event(3100, 2, FaultPhase::Injected, "halves: links n1→n2 n2→n1; holds bytes"),
            event(3600, 0, FaultPhase::Healing, ""),
        ];
        let again = resolved(&schedule, &events, Nanos::from_millis(2000));
        let read = again.iter().map(|f| (&*f.selector, f.at.0 / 1_000_000, f.duration.0 / 1_000_000));
        assert_eq!(Vec::from_iter(read), [("nodes n2", 1020, 580), ("links n1→n2 n2→n1", 1100, 500)]);
    }

    #[test]
    fn fault_that_waited_for_an_event_waits_for_it_again() {
        for kind in ["power@acked:3", "kill:elected"] {
            let events = [
                event(3900, 0, FaultPhase::Injected, "majority: nodes n1 n3"),
                event(4600, 0, FaultPhase::Healing, ""),
            ];
            let again = resolved(&[planned(kind, "majority")], &events, Nanos::from_millis(2000));
            assert_eq!(again, [planned(kind, "nodes n1 n3")]);
        }
    }

    #[test]
    fn resolved_selector_is_unchanged() {
        assert_eq!(chosen("nodes n1 n3"), "nodes n1 n3");
        assert_eq!(chosen("links n1→n2; resets connections"), "links n1→n2");
    }
}
