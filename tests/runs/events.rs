//! Events that are recognized in the traffic of real servers.

use std::collections::BTreeSet;

use history::{Nanos, RunEvent, ScheduledFault};

use crate::common::Folder;

/// Each event is awaited through all elections and returns, because a single one may be missed.
#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn elections_and_returns_of_raft_are_seen_on_the_links() {
    let dir = Folder::in_memory();
    dir.run(0, "run --nodes 3 --workload register --faults kill --time-limit 2s --seed 1");
    let fault = |kind: &str, selector: &str, at, duration| {
        let (at, duration) = (Nanos::from_millis(at), Nanos::from_millis(duration));
        ScheduledFault { at, duration, kind: kind.into(), selector: selector.into(), seed: 1 }
    };
    let events = ["answer", "bulk", "hub"];
    let mut schedule = events.map(|event| fault(&format!("hold@{event}"), "all", 500, 60_000)).to_vec();
    schedule.extend((0..5).map(|round| fault("kill", "leader", 1000 + 1500 * round, 1000)));

    dir.rerun_with(0, 8500, &schedule);
    let recorded = dir.events();
    let held = recorded.iter().filter_map(|event| match event {
        RunEvent::Held { on, .. } => Some(on.as_str()),
        _ => None,
    });
    assert_eq!(held.collect::<BTreeSet<_>>(), events.into(), "{recorded:#?}");
}
