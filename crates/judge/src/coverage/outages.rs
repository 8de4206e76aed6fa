//! Kinds of faults that stop all writes or all reads although they leave a quorum.
//!
//! Other faults can meet the requirement of operations under faults, so the verdict names these. They are no
//! violation unless the run has promised an availability.

use history::{FaultPhase, Nanos, Operations, RunEvent};

use super::{Window, windows};
use checker::availability::service::{Access, Service};
use checker::events::{fault_events, stalled, stalls};
use checker::text::duration;

/// The time without service that is named, in election timeouts. One election takes up to two.
const TIMEOUTS: u64 = 3;

/// A remark on those of some `faults` that were such, if there are any. `own_readers` are those of [`Service::of`].
pub fn faults_without_service(
    faults: &[String],
    operations: &Operations,
    events: &[RunEvent],
    own_readers: &[&str],
    election_timeout: Nanos,
) -> Option<String> {
    let service = Service::of(operations, events, own_readers);
    let all = windows(operations, events);
    let stalls = stalls(events);

    let outage = |kind: &String, access: Access| {
        let injected =
            fault_events(events).filter(|event| event.phase == FaultPhase::Injected && event.kind == kind);
        let own = Vec::from_iter(injected.map(|event| event.fault));
        let periods = all
            .iter()
            .filter(|window| own.contains(&window.fault))
            .filter_map(|window| with_quorum(window, &all));

        // Short faults count together, as long as none of them saw a success.
        let mut longest = Nanos(0);
        let mut total = Nanos(0);
        let mut has_success = false;
        for (from, to) in periods {
            has_success |= service.serves(access, from, to);

            let gaps = service.gaps(access, from, to);
            let gap =
                gaps.map(|gap| gap.length() - stalled(&stalls, gap.from, gap.to)).max().unwrap_or_default();
            longest = longest.max(gap);
            total = total + gap;
        }

        let time = if has_success { longest } else { total };
        let sum = if time > longest { " in all" } else { "" };
        (time.0 >= TIMEOUTS * election_timeout.0).then(|| format!("{}{sum} during `{kind}`", duration(time)))
    };

    let mut of_writes = Vec::new();
    let mut of_reads = Vec::new();
    for kind in faults {
        match outage(kind, Access::Write) {
            Some(time) => of_writes.push(time),
            None => of_reads.extend(outage(kind, Access::Read)),
        }
    }

    let named = [(Access::Write, of_writes), (Access::Read, of_reads)].into_iter();
    let clauses = Vec::from_iter(
        named
            .filter(|(_, times)| !times.is_empty())
            .map(|(access, times)| format!("{} succeeded for {}", access.name(), times.join(" and for "))),
    );
    (!clauses.is_empty()).then(|| {
        format!(
            "No {}, although a quorum was left; `--availability` makes that a violation.",
            clauses.join(", and no ")
        )
    })
}

/// The part of a window until another fault takes the quorum.
fn with_quorum(window: &Window, all: &[Window]) -> Option<(Nanos, Nanos)> {
    let breaking = all.iter().filter(|other| !other.leaves_quorum && other.to > window.from);
    let to = breaking.map(|other| other.from).fold(window.to, Nanos::min);
    (window.from < to).then_some((window.from, to))
}
