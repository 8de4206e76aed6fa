//! The data of the plots: a reduced set of scatter points, and aggregates per time interval.

use std::cmp::{Reverse, min_by_key};
use std::collections::BTreeMap;

use history::sorting::sort_by_key;
use history::{Nanos, Outcome};

use crate::load::{Run, latency};
use crate::metrics::nearest_rank;

/// The maximum number of points of a scatter plot.
pub(crate) const MAX_POINTS: usize = 4000;
/// The maximum number of buckets of the time axis.
const MAX_BUCKETS: u64 = 120;

/// An operation in a scatter plot.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Point {
    /// The intended start.
    pub(crate) time: Nanos,
    pub(crate) latency: Nanos,
    pub(crate) outcome: Outcome,
}

/// The operations with a completion.
fn points(run: &Run) -> impl Iterator<Item = Point> {
    run.history.operations.iter().filter_map(|operation| {
        let time = operation.intended.min(operation.call);
        Some(Point { time, latency: latency(&operation)?, outcome: operation.outcome })
    })
}

/// Latency over time. If there are too many operations, only one is kept of those with the same outcome and nearly the same
/// position. It is chosen by a hash, to avoid a visible grid. The slowest operation of every column and outcome is always kept.
/// Returns at most [`MAX_POINTS`] points, and the number of all.
pub(crate) fn scatter(run: &Run) -> (Vec<Point>, usize) {
    let all: Vec<Point> = points(run).collect();
    let mut columns = 512;
    let mut points = all.clone();
    while points.len() > MAX_POINTS && columns >= 8 {
        points = sample(&all, run.end, columns);
        columns = columns * 4 / 5;
    }
    sort_by_key(&mut points, |p| (p.time, p.latency, p.outcome));
    points.truncate(MAX_POINTS);
    (points, all.len())
}

/// One point for each cell of a grid and outcome, and the slowest one of each column. The grid has `columns` in time and a 32nd
/// of that number as rows per decade of latency.
fn sample(points: &[Point], end: Nanos, columns: u64) -> Vec<Point> {
    let width = (end.0 / columns).max(1);
    let rows_per_decade = columns as f64 / 32.0;
    let row = |point: &Point| ((point.latency.0.max(1) as f64).log10() * rows_per_decade) as u64;
    let cell = |point: &Point, row: u64| (point.time.0 / width, row, point.outcome);
    let (mut cells, mut slowest) = (BTreeMap::new(), BTreeMap::new());
    for point in points {
        let kept = cells.entry(cell(point, row(point))).or_insert(*point);
        *kept = min_by_key(*kept, *point, hash);
        let kept = slowest.entry(cell(point, 0)).or_insert(*point);
        *kept = min_by_key(*kept, *point, |point| Reverse(point.latency));
    }
    let others = slowest.values().filter(|point| cells[&cell(point, row(point))] != **point);
    cells.values().chain(others).copied().collect()
}

/// A hash of a point (the finalizer of SplitMix64).
fn hash(point: &Point) -> u64 {
    let mut x = point.time.0 ^ point.latency.0.rotate_left(32);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// Equal intervals of the time axis.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Buckets {
    /// The length of an interval: 1, 2 or 5 times a power of ten nanoseconds.
    pub(crate) width: Nanos,
    pub(crate) count: usize,
}

impl Buckets {
    /// The shortest intervals that [`MAX_BUCKETS`] allows, but at least a millisecond.
    pub(crate) fn over(end: Nanos) -> Self {
        let mut widths = (6..19).flat_map(|power| [1, 2, 5].map(|factor| factor * 10u64.pow(power)));
        let width = widths.find(|width| end.0 / width < MAX_BUCKETS).expect("invariant: the widest fits");
        Self { width: Nanos(width), count: (end.0 / width) as usize + 1 }
    }

    /// The bucket that contains a point in time. Later times belong to the last bucket.
    pub(crate) fn index(&self, time: Nanos) -> usize {
        usize::try_from(time.0 / self.width.0).unwrap_or(usize::MAX).min(self.count - 1)
    }

    /// The beginning of a bucket, in seconds.
    pub(crate) fn start_s(&self, index: usize) -> f64 {
        index as f64 * self.width.as_secs_f64()
    }
}

/// Median, 95 %, 99 % and maximum of the latency of acknowledged operations per bucket, in milliseconds, after the middle of the
/// bucket in seconds; `None` for buckets without any. An operation belongs to the bucket of its intended start.
pub(crate) fn quantiles(run: &Run, buckets: Buckets) -> Vec<Option<(f64, [f64; 4])>> {
    let mut samples: Vec<Vec<u64>> = vec![Vec::new(); buckets.count];
    for point in points(run).filter(|point| point.outcome == Outcome::Ok) {
        samples[buckets.index(point.time)].push(point.latency.0);
    }
    let of = |(index, mut sample): (usize, Vec<u64>)| {
        sample.sort_unstable();
        let middle_s = (index as f64 + 0.5) * buckets.width.as_secs_f64();
        let ms = |p| nearest_rank(&sample, p) as f64 / 1e6;
        (!sample.is_empty()).then(|| (middle_s, [0.5, 0.95, 0.99, 1.0].map(ms)))
    };
    samples.into_iter().enumerate().map(of).collect()
}

/// Operations per second by outcome (ok, fail, info) in each bucket. An operation belongs to the bucket of its completion, or of
/// its invocation if it has no completion.
pub(crate) fn rates(run: &Run, buckets: Buckets) -> Vec<[f64; 3]> {
    let mut counts = vec![[0u64; 3]; buckets.count];
    for operation in run.history.operations.iter() {
        counts[buckets.index(operation.ret.unwrap_or(operation.call))][operation.outcome as usize] += 1;
    }
    counts.into_iter().map(|bucket| bucket.map(|n| n as f64 / buckets.width.as_secs_f64())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_round_and_few() {
        for end in [0, 1, 999, 60_000_000_000, 61_234_567_890, u64::MAX] {
            let buckets = Buckets::over(Nanos(end));
            assert!((1..=MAX_BUCKETS as usize).contains(&buckets.count), "{end}: {buckets:?}");
            assert!(buckets.index(Nanos(end)) < buckets.count);
            assert_eq!(buckets.index(Nanos(u64::MAX)), buckets.count - 1);
        }
        assert_eq!(Buckets::over(Nanos::from_millis(60_000)).width, Nanos::from_millis(1000));
    }

    #[test]
    fn sampling_keeps_the_slowest_of_each_outcome() {
        let point =
            |time: u64, latency: u64, outcome| Point { time: Nanos(time), latency: Nanos(latency), outcome };
        let mut points: Vec<Point> = (0..10_000).map(|i| point(i, 1000 + i % 50, Outcome::Ok)).collect();
        points.push(point(5000, 9_999_999, Outcome::Ok));
        points.push(point(5001, 1000, Outcome::Fail));
        let sampled = sample(&points, Nanos(10_000), 64);
        assert!(sampled.len() < 2000);
        assert!(sampled.iter().any(|p| p.latency == Nanos(9_999_999)));
        assert!(sampled.iter().any(|p| p.outcome == Outcome::Fail));
    }
}
