//! When a failure of a node began that only an examination shows.
//!
//! A node is examined only while no fault is active. So the trouble began at an unknown time between the last examination that the
//! node passed and the first that it failed.

use checker::Sighting;
use history::{Caveat, Nanos, RunEvent};
use judge::run_health;

pub(super) const DIVERGED: &str = "replicas-diverged";
const KINDS: [&str; 5] = ["unresponsive", "unhealthy", "member-missing", "replica-stuck", DIVERGED];

pub(super) fn shows(kind: &str) -> bool {
    KINDS.contains(&kind)
}

/// `None` if no examination was passed after the load began.
pub(super) fn last_success(kind: &str, sighting: &Sighting, caveats: &[Caveat]) -> Option<Nanos> {
    caveats.iter().find_map(|caveat| {
        let Caveat::LastSuccess { time, node, anomaly } = caveat else { return None };
        let is_own = anomaly == kind && sighting.node.as_ref().is_none_or(|own| own == node);
        (is_own && *time <= sighting.from).then_some(*time)
    })
}

/// The time of the first report that shows different data.
pub(super) fn first_difference(events: &[RunEvent]) -> Option<Nanos> {
    let differ = |events: &[RunEvent]| {
        run_health::divergence(events)
            .is_some_and(|found| found.anomalies.iter().any(|one| one.kind == DIVERGED))
    };
    let mut reports = (0..events.len()).filter(|at| matches!(events[*at], RunEvent::Replica { .. }));
    reports.find(|at| differ(&events[..=*at])).map(|at| events[at].time())
}

/// The functions that an examination has found failing at that time and place, although the system served.
pub(super) fn failed_functions<'a>(kind: &str, sighting: &Sighting, caveats: &'a [Caveat]) -> Vec<&'a str> {
    let function = |caveat: &'a Caveat| match caveat {
        Caveat::NotServed { time, function, node, .. } if *time == sighting.to && *node == sighting.node => {
            function.as_deref()
        }
        _ => None,
    };
    caveats.iter().filter(|_| kind == "not-recovered").filter_map(function).collect()
}
