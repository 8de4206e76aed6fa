//! The resolution of the clock does not change a verdict where the lines of a file order its events.
//!
//! Simulated histories are legal, or have a proven violation, by exact times. Written with the times of a coarse clock, and
//! with clocks that were read before the lock of the file was taken, they have to be judged the same.

use history::operation::Pairing;
use history::{Event, History, Nanos, Order, Timeline};

use super::{record, small};
use crate::simulation::{SimulatedModel, Simulation, UNIT_NS};
use crate::{Budget, CheckOutcome, Claim, Spec};

/// Nanosecond, microsecond, millisecond, second, and a clock that stands still.
const RESOLUTIONS: [u64; 5] = [1, 1_000, 1_000_000, 1_000_000_000, u64::MAX];

/// The events of a simulation, and whether there is a violation among them.
fn events(model: Spec, violations: u32, seed: u64) -> (Vec<Event>, bool) {
    let usual = Simulation { operations: 300, concurrency: 4, ..small(SimulatedModel::Of(model)) };
    let simulation = Simulation { unknown_percent: 1.0, violations, seed, ..usual };
    let (events, summary) = record(&simulation, Nanos(0));
    (events, !summary.violations.is_empty())
}

/// The history as it is read when its file has other times.
fn read(events: &[Event], time: impl Fn(&Event) -> u64) -> History {
    let (mut timeline, mut pairing) = (Timeline::new(Order::Lines), Pairing::default());
    for event in events {
        let mut event = Event { time: Nanos(time(event)), ..event.clone() };
        let line = event.index + 1;
        timeline.place(&mut event, line);
        pairing.push(event).unwrap();
    }
    pairing.finish(None)
}

fn is_violation(spec: Spec, history: &History) -> bool {
    let findings = Claim::Linearizable.judge(spec, history, &Budget::default()).unwrap();
    let outcome = findings[0].result.outcome;
    assert_ne!(outcome, CheckOutcome::Unknown, "{spec}");
    outcome == CheckOutcome::Violation
}

#[test]
fn legal_history_stays_legal_and_a_violation_is_found_whatever_the_resolution() {
    let mut found = 0;
    for spec in Spec::ALL {
        for (violations, seed) in [(0, 1), (0, 2), (1, 3), (1, 4)] {
            let (events, has_violation) = events(spec, violations, seed);
            found += u64::from(has_violation);
            for resolution in RESOLUTIONS {
                let is_found =
                    is_violation(spec, &read(&events, |event| event.time.0 / resolution * resolution));
                assert_eq!(is_found, has_violation, "{spec}, seed {seed}, {resolution} ns");
            }
        }
    }
    assert!(found > 12, "only {found} histories had a violation");
}

#[test]
fn clock_that_is_read_before_the_lock_is_taken_changes_no_verdict() {
    for spec in Spec::ALL {
        for (violations, seed) in [(0, 5), (1, 6)] {
            let (events, has_violation) = events(spec, violations, seed);
            let waited = |event: &Event| event.time.0.saturating_sub(event.index * 7_919 % (UNIT_NS / 10));
            assert_eq!(is_violation(spec, &read(&events, waited)), has_violation, "{spec}, seed {seed}");
        }
    }
}
