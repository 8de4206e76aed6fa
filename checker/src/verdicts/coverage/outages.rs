//! Kinds of faults that stop all writes although they leave a quorum.
//!
//! Other faults can meet the requirement of operations under faults, so the verdict names these. They are no
//! violation unless the run has promised an availability.

use history::{FaultPhase, Nanos, Operations, Outcome, RunEvent, RunInfo, RunPhase};

use super::{Window, does, windows};
use crate::events::{fault_events, stalled, stalls};
use crate::text::duration;

/// The time without a write that is named, in election timeouts. One election takes up to two.
const TIMEOUTS: u64 = 3;
/// These keep clients from the system on purpose, or take the quorum in some of their steps.
const EXEMPT: [&str; 4] = ["idle", "lost-reply", "late-reply", "scenario"];

/// A remark on such faults, if the run had any. `writers` are the functions that write.
pub fn faults_without_writes(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    writers: &[&str],
    election_timeout: Nanos,
) -> Option<String> {
    let writes = operations.iter().filter(|operation| does(operation, writers, None));
    let mut writes =
        Vec::from_iter(writes.map(|write| (write.call, write.ret.filter(|_| write.outcome == Outcome::Ok))));
    writes.sort_unstable();

    // Healing can last long after the load, when no client writes any more.
    let load_end = RunPhase::Heal.began(events).unwrap_or(Nanos(u64::MAX));
    let mut all = windows(operations, events);
    all.iter_mut().for_each(|window| window.to = window.to.min(load_end));

    let stalls = stalls(events);
    let outage = |kind: &String| {
        let injected =
            fault_events(events).filter(|event| event.phase == FaultPhase::Injected && event.kind == kind);
        let own = Vec::from_iter(injected.map(|event| event.fault));
        let periods = all
            .iter()
            .filter(|window| own.contains(&window.fault))
            .filter_map(|window| with_quorum(window, &all));

        // Short faults count together, as long as none of them saw a write.
        let mut longest = Nanos(0);
        let mut total = Nanos(0);
        let mut has_success = false;
        for (from, to) in periods {
            let attempts = &writes[writes.partition_point(|(call, _)| *call < from)
                ..writes.partition_point(|(call, _)| *call < to)];
            if attempts.is_empty() {
                continue;
            }
            let mut times =
                Vec::from_iter(attempts.iter().filter_map(|(_, end)| end.filter(|end| *end <= to)));
            has_success |= !times.is_empty();
            times.extend([from, to]);
            times.sort_unstable();

            let gaps = times.windows(2).map(|pair| pair[1] - pair[0] - stalled(&stalls, pair[0], pair[1]));
            let gap = gaps.max().unwrap_or_default();
            longest = longest.max(gap);
            total = total + gap;
        }

        let time = if has_success { longest } else { total };
        (time.0 >= TIMEOUTS * election_timeout.0).then(|| format!("{} during `{kind}`", duration(time)))
    };

    let is_exempt =
        |kind: &String| kind.split([':', '@', ' ']).next().is_some_and(|name| EXEMPT.contains(&name));
    let outages = Vec::from_iter(info.nemesis.iter().filter(|kind| !is_exempt(kind)).filter_map(outage));
    (!outages.is_empty()).then(|| {
        format!(
            "No write succeeded for {}, although a quorum was left; `--availability` makes that a violation.",
            outages.join(" and for ")
        )
    })
}

/// The part of a window until another fault takes the quorum.
fn with_quorum(window: &Window, all: &[Window]) -> Option<(Nanos, Nanos)> {
    let breaking = all.iter().filter(|other| !other.leaves_quorum && other.to > window.from);
    let to = breaking.map(|other| other.from).fold(window.to, Nanos::min);
    (window.from < to).then_some((window.from, to))
}
