//! Outages: times in which clients tried in vain.
//!
//! They are those of reads and of writes, by the definition that the verdict uses.

use checker::availability::service::{Access, Gap, Service};
use history::{Nanos, Outcome};

use super::{Request, Window};
use crate::metrics::nearest_rank;

/// The shortest outage, which is also the precision of its start and end.
pub(crate) const MIN_OUTAGE: Nanos = Nanos::from_millis(100);
/// An operation is slow if it takes this many times as long as the median acknowledged one of its kind, and
/// [`MIN_OUTAGE`].
const SLOW_FACTOR: u64 = 5;

/// An outage that lasts this close to the end of the load has not ended.
const END_MARGIN: Nanos = Nanos::from_millis(1000);

/// A time in which reads, writes or both were not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Outage {
    pub(crate) window: Window,
    /// Writes, if both were affected.
    pub(crate) access: Access,
}

/// The gaps of the service that are more than the usual wait for a response, without `pauses`. They are in ascending order,
/// and disjoint. One that has not ended with the load lasts until `given_up`.
pub(crate) fn unserved(
    service: &Service,
    requests: &[Request],
    pauses: &[Window],
    load: Window,
    given_up: Nanos,
) -> Vec<Outage> {
    let mut all = Vec::new();
    for access in Access::ALL {
        let slow = slow_response(requests, access);
        let is_outage = |gap: &Gap| gap.length() >= if gap.has_failure { MIN_OUTAGE } else { slow };
        let window = |gap: Gap| {
            let has_ended = !gap.is_last || gap.to + END_MARGIN < load.1;
            (gap.from, if has_ended { gap.to } else { given_up })
        };

        let gaps = service.gaps(access, load.0, load.1).filter(is_outage).map(window).collect();
        let long = without(gaps, pauses).into_iter().filter(|(from, to)| *to - *from >= MIN_OUTAGE);
        all.extend(long.map(|window| Outage { window, access }));
    }

    all.sort_unstable_by_key(|outage| outage.window);
    all.dedup_by(|next, outage| {
        let overlaps = next.window.0 <= outage.window.1;
        if overlaps {
            outage.window.1 = outage.window.1.max(next.window.1);
            outage.access = if next.access == outage.access { next.access } else { Access::Write };
        }
        overlaps
    });
    all
}

/// The parts of gaps that lie outside of `pauses`. Both are in ascending order.
fn without(gaps: Vec<Window>, pauses: &[Window]) -> Vec<Window> {
    let mut parts = Vec::with_capacity(gaps.len());
    for (mut from, to) in gaps {
        let later = &pauses[pauses.partition_point(|pause| pause.1 <= from)..];
        for &(paused, resumed) in later.iter().take_while(|pause| pause.0 < to) {
            parts.extend((from < paused).then_some((from, paused)));
            from = resumed;
        }
        parts.extend((from <= to).then_some((from, to)));
    }
    parts
}

fn slow_response(requests: &[Request], access: Access) -> Nanos {
    let is_write = access == Access::Write;
    let such =
        requests.iter().filter(|request| request.is_write == is_write && request.outcome == Outcome::Ok);
    let mut durations: Vec<u64> = such.map(|request| request.duration().0).collect();
    durations.sort_unstable();

    let median = if durations.is_empty() { 0 } else { nearest_rank(&durations, 0.5) };
    MIN_OUTAGE.max(Nanos(median.saturating_mul(SLOW_FACTOR)))
}
