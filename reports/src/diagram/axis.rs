//! Maps the times of a drawing to horizontal positions.

use std::collections::HashMap;

use history::sorting::{distinct, sort_by_key};
use history::{Nanos, Process};

/// The minimum width of an interval on a distorted axis, if there is enough room.
const MIN_INTERVAL: f64 = 26.0;
/// The minimum width of all intervals on a linear axis.
const MIN_LINEAR: f64 = 5.0;
/// The distance of two times on an axis that is as long as its labels need.
const STEP: f64 = 3.0;

/// Distinct times in ascending order, and their positions.
pub(super) struct Axis {
    pub(super) times: Vec<Nanos>,
    pub(super) x: Vec<f64>,
    pub(super) is_distorted: bool,
}

impl Axis {
    /// An axis between two positions, for at least one timestamp. It is distorted if intervals would be invisible otherwise.
    pub(super) fn between(left: f64, right: f64, times: Vec<Nanos>) -> Self {
        let times = distinct(times);
        let width = right - left;
        // Line numbers instead of timestamps have an order, but no distances.
        let length =
            |pair: &[Nanos]| if pair[0].line().is_some() { 1.0 } else { (pair[1].0 - pair[0].0) as f64 };
        let lengths: Vec<f64> = times.windows(2).map(length).collect();
        let total: f64 = lengths.iter().sum();
        let shortest = lengths.iter().copied().fold(f64::INFINITY, f64::min);
        let is_distorted = !lengths.is_empty() && shortest / total * width < MIN_LINEAR;
        let floor = if is_distorted { MIN_INTERVAL.min(0.6 * width / lengths.len() as f64) } else { 0.0 };
        let weight = |length: f64| if is_distorted { length.sqrt() } else { length };
        let weights: f64 = lengths.iter().map(|length| weight(*length)).sum();
        let remaining = width - floor * lengths.len() as f64;
        let mut x = vec![left];
        for length in &lengths {
            let last = *x.last().expect("invariant: the first position exists");
            x.push(last + floor + remaining * weight(*length) / weights);
        }
        Self { times, x, is_distorted }
    }

    /// An axis that is as long as the labels behind the operations need: none of them reaches the next operation of its process.
    /// Each operation has the width of its label.
    pub(super) fn fitted(left: f64, bars: &[(Process, Nanos, Option<Nanos>, f64)]) -> Self {
        let mut changes: Vec<(Nanos, Process, Option<f64>)> = Vec::new();
        for (process, call, end, width) in bars {
            changes.push((*call, *process, None));
            changes.extend(end.map(|end| (end, *process, Some(*width))));
        }
        sort_by_key(&mut changes, |(time, ..)| *time);
        let mut free_from: HashMap<Process, f64> = HashMap::new();
        let (mut times, mut x) = (Vec::new(), Vec::new());
        for now in changes.chunk_by(|one, other| one.0 == other.0) {
            let starting = now.iter().filter(|(.., width)| width.is_none());
            let free = starting.filter_map(|(_, process, _)| free_from.get(process));
            let at = free.copied().fold(x.last().map_or(left, |last| last + STEP), f64::max);
            free_from.extend(now.iter().filter_map(|(_, process, width)| Some((*process, at + (*width)?))));
            times.push(now[0].0);
            x.push(at);
        }
        Self { times, x, is_distorted: true }
    }

    /// The first and the last time.
    pub(super) fn ends(&self) -> (Nanos, Nanos) {
        (self.times[0], *self.times.last().expect("invariant: an axis has timestamps"))
    }

    /// The position of a point in time. Times outside of the axis are next to its ends.
    pub(super) fn at(&self, time: Nanos) -> f64 {
        match self.times.binary_search(&time) {
            Ok(exact) => self.x[exact],
            Err(0) => self.x[0] - 8.0,
            Err(after) if after == self.times.len() => self.x[after - 1] + 8.0,
            Err(after) => {
                let (from, to) = (self.times[after - 1], self.times[after]);
                let share = (time.0 - from.0) as f64 / (to.0 - from.0) as f64;
                self.x[after - 1] + share * (self.x[after] - self.x[after - 1])
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_is_linear_if_all_intervals_are_visible() {
        let axis = Axis::between(100.0, 500.0, vec![Nanos(0), Nanos(50), Nanos(100)]);
        assert!(!axis.is_distorted);
        assert!((axis.at(Nanos(25)) - 200.0).abs() < 1e-6);
    }

    #[test]
    fn distorted_axis_has_a_minimum_width_per_interval() {
        let times = vec![Nanos(0), Nanos(1), Nanos(10_000_000_000), Nanos(10_000_000_001)];
        let axis = Axis::between(100.0, 900.0, times);
        assert!(axis.is_distorted);
        assert!(axis.x.windows(2).all(|pair| pair[1] - pair[0] >= MIN_INTERVAL));
        assert!((axis.x[3] - 900.0).abs() < 1e-6);
    }

    #[test]
    fn fitted_axis_has_room_for_every_label() {
        let bar = |process, call, end, width| (Process(process), Nanos(call), Some(Nanos(end)), width);
        let bars = [bar(1, 10, 11, 50.0), bar(2, 10, 90, 20.0), bar(1, 12, 13, 70.0), bar(1, 14, 15, 5.0)];
        let axis = Axis::fitted(8.0, &bars);
        assert!(axis.x.windows(2).all(|pair| pair[1] >= pair[0] + STEP));
        assert!(axis.at(Nanos(12)) >= axis.at(Nanos(11)) + 50.0);
        assert!(axis.at(Nanos(14)) >= axis.at(Nanos(13)) + 70.0);
    }

    #[test]
    fn single_timestamp_has_a_position() {
        assert!(Axis::between(0.0, 9.0, vec![Nanos(7)]).at(Nanos(7)).is_finite());
    }
}
