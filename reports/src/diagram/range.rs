//! Draws the values that a counter can have had as a band over time, and the read outside of it.
//!
//! Only the last part is shown, so that the distance between the read and the band is visible.

use std::fmt::Write as _;

use checker::{CounterRange, RangeStep};
use history::{Nanos, Operation};

use super::Diagram;
use crate::svg::{Anchor, Svg, bold_width, text_width};
use crate::text::{decimals, moment};

const HEIGHT: f64 = 190.0;
const TOP: f64 = 18.0;
const BOTTOM: f64 = 34.0;
const LEFT: f64 = 52.0;
/// The values of the drawing are at most this many times as far apart as the read is from the band.
const ZOOM: i128 = 12;
const CAPTION: &str = "Blue: the values that the counter can have had, given all additions that were acknowledged, \
    pending or of unknown outcome. Red: the value that was read.";

/// The drawing; `None` without a range. `read` is the operation that returned the value.
pub(crate) fn draw(id: &str, range: &CounterRange, read: &Operation) -> Option<Diagram> {
    let view = View::of(range, read)?;
    Some(Diagram::new(id, CAPTION.to_owned(), &|id, width| view.draw(id, width)))
}

/// The shown part of a range.
struct View<'a> {
    steps: &'a [RangeStep],
    read: i64,
    /// Start and end of the read.
    during: (Nanos, Nanos),
    low: i64,
    high: i64,
}

impl<'a> View<'a> {
    fn of(range: &'a CounterRange, read: &Operation) -> Option<Self> {
        let during = (read.call, read.ret.unwrap_or(read.call));
        let last = range.steps.last()?;
        let (mut low, mut high) = (last.least.min(range.read), last.most.max(range.read));
        let gap = (i128::from(last.least) - i128::from(range.read))
            .max(i128::from(range.read) - i128::from(last.most))
            .max(1);
        let mut first = range.steps.len() - 1;
        for (at, step) in range.steps.iter().enumerate().rev() {
            let (lower, higher) = (low.min(step.least), high.max(step.most));
            let is_near = i128::from(higher) - i128::from(lower) <= ZOOM * gap;
            if !is_near && at + 3 < range.steps.len() {
                break;
            }
            (first, low, high) = (at, lower, higher);
        }
        Some(Self { steps: &range.steps[first..], read: range.read, during, low, high })
    }

    fn draw(&self, id: &str, width: f64) -> String {
        let (read, RangeStep { time, least, most }) = (self.read, self.steps[self.steps.len() - 1]);
        let desc = format!("The counter was read as {read}. It must have been between {least} and {most}.");
        let mut svg =
            Svg::new(id, "operations range", width, HEIGHT, "Possible values of the counter", &desc);
        let last = self.during.1.max(time);
        let first = self.start(last);
        let length = last.saturating_sub(first).0.max(1) as f64;
        let x = |time: Nanos| LEFT + time.saturating_sub(first).0 as f64 / length * (width - LEFT - 110.0);
        let share = |value: i64| value.abs_diff(self.low) as f64 / self.high.abs_diff(self.low).max(1) as f64;
        let y = |value: i64| HEIGHT - BOTTOM - share(value) * (HEIGHT - TOP - BOTTOM);
        let end = width - 100.0;
        svg.path(&self.band(x, y, end), "range");
        self.scale(&mut svg, if read < least { least } else { most }, y);
        let (from, to) = (x(self.during.0), x(self.during.1));
        svg.rect(from, y(self.read) - 3.0, (to - from).max(8.0), 6.0, "op op-wrong");
        let text = format!("✕ read {}", self.read);
        let label_x = (to + 12.0).min(width - bold_width(&text) - 2.0);
        svg.text(label_x, y(self.read) + 4.0, Anchor::Start, "op-label wrong", &text);
        let digits = decimals(&[first, last]);
        for (time, anchor) in [(first, Anchor::Start), (last, Anchor::Middle)] {
            svg.text(x(time), HEIGHT - 10.0, anchor, "tick-label", &moment(time, digits));
        }
        svg.finish()
    }

    /// The start of the time axis: that of the first shown values, or shortly before their first change if that was much later.
    fn start(&self, last: Nanos) -> Nanos {
        let first = self.steps[0].time.min(self.during.0);
        let change = self.steps.get(1).map_or(first, |step| step.time).min(self.during.0);
        // The first values may be those before the first line.
        if last.line().is_some() {
            return if first.line().is_some() { first } else { change };
        }
        first.max(change.saturating_sub(Nanos(last.saturating_sub(change).0 / 4)))
    }

    /// The outline of the band: its upper edge from left to right, and its lower edge back.
    fn band(&self, x: impl Fn(Nanos) -> f64, y: impl Fn(i64) -> f64, end: f64) -> String {
        let starts = || self.steps.iter().map(|step| x(step.time));
        let edges: Vec<(f64, f64)> = starts().zip(starts().skip(1).chain([end])).collect();
        let mut d = String::new();
        for ((from, to), step) in edges.iter().zip(self.steps) {
            let command = if d.is_empty() { 'M' } else { 'L' };
            let _ = write!(d, "{command}{from:.1} {:.1}H{to:.1}", y(step.most));
        }
        for ((from, to), step) in edges.iter().zip(self.steps).rev() {
            let _ = write!(d, "L{to:.1} {:.1}H{from:.1}", y(step.least));
        }
        d + "Z"
    }

    /// Labels the lowest and the highest value, and the limit of the band that is nearest to the read, if there is room.
    fn scale(&self, svg: &mut Svg, nearest: i64, y: impl Fn(i64) -> f64) {
        let mut taken: Vec<f64> = Vec::new();
        for value in [nearest, self.read, self.low, self.high] {
            let at = y(value);
            if taken.iter().all(|other| (other - at).abs() >= 13.0) {
                let text = value.to_string();
                svg.text((LEFT - 8.0).max(text_width(&text)), at + 4.0, Anchor::End, "tick-label", &text);
                taken.push(at);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::example;

    fn read() -> Operation {
        Operation { index: 9, call: Nanos(990), ret: Some(Nanos(1000)), ..example() }
    }

    fn range(read: i64, steps: impl IntoIterator<Item = (i64, i64)>) -> CounterRange {
        let step = |(at, (least, most)): (u64, (i64, i64))| RangeStep { time: Nanos(10 * at), least, most };
        CounterRange { read, steps: (0..).zip(steps).map(step).collect() }
    }

    #[test]
    fn only_values_near_the_read_are_shown() {
        let range = range(95, (0..100).map(|at| (at, at + 2)));
        let view = View::of(&range, &read()).unwrap();
        assert_eq!((view.low, view.high), (53, 101), "twelve times the distance of 95 from 99");
        assert!(view.steps.len() > 40);
    }

    #[test]
    fn history_without_timestamps_has_lines_at_its_axis() {
        let (line, mut range) = (|line| Nanos::of_line(line, 0).unwrap(), range(5, [(0, 0), (1, 1)]));
        range.steps[1].time = line(2);
        let drawn = draw("x", &range, &Operation { call: line(3), ret: Some(line(4)), ..read() }).unwrap();
        assert!(drawn.wide.contains(">line 2<") && drawn.wide.contains(">line 4<"), "{}", drawn.wide);
    }

    #[test]
    fn extreme_values_are_drawn() {
        for (value, step) in [(i64::MIN, (i64::MAX, i64::MAX)), (i64::MAX, (i64::MIN, i64::MIN)), (0, (1, 1))]
        {
            let drawn = draw("x", &range(value, [step]), &read()).unwrap();
            assert!(!drawn.wide.contains("NaN") && !drawn.narrow.contains("inf"));
        }
        assert!(draw("x", &range(0, []), &read()).is_none());
    }
}
