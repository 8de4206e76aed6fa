//! What each kind of fault costs: throughput and response time before, during and after it, and the time to
//! recover.
//!
//! What happens while several faults are active belongs to none of them. Such faults are only counted.

use std::collections::BTreeMap;

use history::Nanos;
use internal::lists::merge_ranges;
use serde::Serialize;

use super::outages::MIN_OUTAGE;
use super::{Series, Window};
use crate::faults::{Fault, Role};
use crate::metrics::{Quantiles, nearest_rank, thousandths};

/// The most time before and after a fault that is measured.
pub(crate) const MARGIN: Nanos = Nanos::from_millis(2000);
/// Less time than this between two faults is too short to measure.
const MIN_QUIET: Nanos = Nanos::from_millis(200);

/// The faults of one kind that hit nodes with the same role.
#[derive(Serialize)]
pub(crate) struct KindRow {
    pub(crate) kind: String,
    pub(crate) hit: Option<Role>,
    #[serde(skip)]
    pub(crate) style: usize,
    pub(crate) count: usize,
    /// How many were active together with another fault, or began in its outage. The figures are those of the others.
    pub(crate) overlapping: usize,
    pub(crate) before: Period,
    pub(crate) during: Period,
    pub(crate) after: Period,
    pub(crate) not_recovered: usize,
    /// Faults without an outage count as 0.
    pub(crate) time_to_serve: TimeToServe,
}

/// A fault from which the system did not recover ranks above all others, and has no time.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct TimeToServe {
    pub(crate) p50_ms: Option<f64>,
    pub(crate) max_ms: Option<f64>,
}

impl TimeToServe {
    fn of(times: impl Iterator<Item = Option<Nanos>>) -> Self {
        const NEVER: u64 = u64::MAX;
        let mut times = Vec::from_iter(times.map(|time| time.map_or(NEVER, |time| time.0)));
        times.sort_unstable();

        let at = |share| {
            let time = (!times.is_empty()).then(|| nearest_rank(&times, share));
            time.filter(|time| *time != NEVER).map(|time| thousandths(Nanos(time).as_millis_f64()))
        };
        Self { p50_ms: at(0.5), max_ms: at(1.0) }
    }
}

#[derive(Serialize)]
pub(crate) struct Period {
    duration_s: f64,
    /// By the time of completion.
    pub(crate) ok_per_s: Option<f64>,
    /// Of acknowledged operations, by the time of invocation.
    pub(crate) response_time: Option<Quantiles>,
    pub(crate) with_timeouts: Option<Quantiles>,
    pub(crate) with_waiting: Option<Quantiles>,
}

/// What was measured during the load.
pub(crate) struct Impact<'a> {
    pub(crate) load: Window,
    /// The windows of all faults, in ascending order.
    pub(crate) windows: Vec<Window>,
    pub(crate) acknowledged: &'a Series,
    pub(crate) with_timeouts: &'a Series,
    pub(crate) with_waiting: &'a Series,
    /// The times in which reads or writes were not served, in ascending order.
    pub(crate) outages: &'a [Window],
    /// The first acknowledged write after the load.
    pub(crate) recovered: Option<Nanos>,
}

impl Impact<'_> {
    /// The part of a fault in which clients were at work.
    pub(crate) fn window(&self, fault: &Fault) -> Option<Window> {
        let (from, to) = fault.window.filter(|_| fault.is_counted())?;
        (from < self.load.1 && to >= self.load.0).then(|| (from.max(self.load.0), to.min(self.load.1)))
    }

    /// From the injection to the end of the outage that covers most of the fault: 0 without one, and
    /// `None` if it did not end.
    pub(crate) fn time_to_serve(&self, (from, to): Window) -> Option<Nanos> {
        // An outage that begins with the next fault belongs to that one. It is dated from the last
        // success, a moment before the injection.
        let next = self.windows.get(self.windows.partition_point(|window| window.0 <= from));
        let latest_start = next.map_or(to, |next| (next.0 - MIN_OUTAGE).max(from + MIN_OUTAGE).min(to));

        let later = &self.outages[self.outages.partition_point(|outage| outage.1 <= from)..];
        let own = later.iter().take_while(|outage| outage.0 < latest_start);
        match own.max_by_key(|(start, end)| to.min(*end) - from.max(*start)) {
            None => Some(Nanos(0)),
            Some(&(_, end)) if end < self.load.1 => Some(end - from),
            Some(_) => Some(self.recovered? - from),
        }
    }

    /// Faults on the leader come first.
    pub(crate) fn by_kind(&self, faults: &[Fault]) -> Vec<KindRow> {
        let mut groups: BTreeMap<_, Vec<Window>> = BTreeMap::new();
        for fault in faults {
            let Some(window) = self.window(fault) else { continue };
            groups
                .entry((fault.hit.is_none(), fault.hit, &fault.kind, fault.style))
                .or_default()
                .push(window);
        }

        let mut completions: Vec<Nanos> =
            self.acknowledged.all().iter().map(|sample| sample.start + sample.duration).collect();
        completions.sort_unstable();

        let active = joined(self.windows.clone());
        let disturbed = joined([&self.windows, self.outages].concat());

        let mut rows = Vec::new();
        for ((_, hit, kind, style), mut windows) in groups {
            let count = windows.len();
            windows.retain(|window| !self.overlaps_another(*window));
            let recoveries = Vec::from_iter(windows.iter().map(|window| self.time_to_serve(*window)));

            rows.push(KindRow {
                kind: kind.clone(),
                hit,
                style,
                count,
                overlapping: count - windows.len(),
                before: self.period(
                    windows.iter().map(|window| self.before(window.0, &disturbed)),
                    &active,
                    &completions,
                ),
                during: self.period(windows.iter().copied(), &[], &completions),
                after: self.period(
                    windows.iter().map(|window| self.after(window.1, &active)),
                    &active,
                    &completions,
                ),
                not_recovered: recoveries.iter().filter(|time| time.is_none()).count(),
                time_to_serve: TimeToServe::of(recoveries.into_iter()),
            });
        }
        rows
    }

    fn overlaps_another(&self, (from, to): Window) -> bool {
        let is_in_outage = self.outages.iter().any(|outage| outage.0 + MIN_QUIET < from && from < outage.1);
        is_in_outage || self.windows.iter().filter(|other| other.0 < to && other.1 > from).nth(1).is_some()
    }

    /// The last time before an injection that is not `disturbed`. Of a time between two faults, each gets
    /// half.
    fn before(&self, injected: Nanos, disturbed: &[Window]) -> Window {
        let mut earlier = disturbed[..disturbed.partition_point(|other| other.0 <= injected)].iter().rev();
        let end = earlier.next().map_or(injected, |own| own.0).max(self.load.0);
        let free = earlier.next().map_or(MARGIN, |previous| Nanos((end - previous.1).0 / 2));
        (self.load.0.max(end - free.min(MARGIN)), end)
    }

    /// The first time after a heal in which no fault is `active`.
    fn after(&self, healed: Nanos, active: &[Window]) -> Window {
        let mut later = active[active.partition_point(|other| other.1 < healed)..].iter();
        let start = later.next().map_or(healed, |own| own.1).min(self.load.1);
        let next = later.next().filter(|next| next.0 < self.load.1);
        let free = next.map_or(MARGIN, |next| Nanos((next.0 - start).0 / 2));
        (start, self.load.1.min(start + free.min(MARGIN)))
    }

    /// Operations that last into an `excluded` window have no part in the latencies.
    fn period(
        &self,
        windows: impl Iterator<Item = Window>,
        excluded: &[Window],
        completions: &[Nanos],
    ) -> Period {
        let mut windows: Vec<Window> = windows.collect();
        merge_ranges(&mut windows, |end, next| next <= end);

        let position = |time| completions.partition_point(|completion| *completion <= time);
        let completed: usize = windows.iter().map(|&(from, to)| position(to) - position(from)).sum();
        let duration_s: f64 = windows.iter().map(|&(from, to)| (to - from).as_secs_f64()).sum();

        Period {
            duration_s: thousandths(duration_s),
            ok_per_s: (duration_s > 0.0).then(|| thousandths(completed as f64 / duration_s)),
            response_time: self.acknowledged.outside(excluded, &windows),
            with_timeouts: self.with_timeouts.outside(excluded, &windows),
            with_waiting: self.with_waiting.outside(excluded, &windows),
        }
    }
}

fn joined(mut windows: Vec<Window>) -> Vec<Window> {
    merge_ranges(&mut windows, |end, next| next - end < MIN_QUIET);
    windows
}
