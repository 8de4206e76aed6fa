//! Detects timestamps that are clearly not in nanoseconds.
//!
//! Short histories and mere event counters are never reported, because such warnings would usually be wrong.

/// A unit of timestamps other than the nanosecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Unit {
    /// Seconds.
    #[display("seconds")]
    Seconds,
    /// Milliseconds.
    #[display("milliseconds")]
    Millis,
    /// Microseconds.
    #[display("microseconds")]
    Micros,
}

impl Unit {
    /// The unit in which a time would be one since 1970, in the years around the present.
    pub fn since_1970(time: u64) -> Option<Self> {
        let is_recent = |unit: &Self| WALL_SECONDS.contains(&(time / (Self::Seconds.nanos() / unit.nanos())));
        [Self::Seconds, Self::Millis, Self::Micros].into_iter().find(is_recent)
    }

    /// Its length in nanoseconds.
    pub const fn nanos(self) -> u64 {
        match self {
            Self::Seconds => 1_000_000_000,
            Self::Millis => 1_000_000,
            Self::Micros => 1_000,
        }
    }
}

/// The seconds since 1970 from 2015 to 2035.
const WALL_SECONDS: std::ops::Range<u64> = 1_420_000_000..2_052_000_000;
/// The maximum average number of units per event: of microseconds, and of longer units. Nanoseconds between events would exceed it.
const UNITS_PER_EVENT: (u64, u64) = (10_000, 1_000);
/// The minimum number of events for a decision by their density, if the clock does not count from 1970: with equal timestamps,
/// which a counter does not have, and without.
const MANY_EVENTS: (u64, u64) = (200, 1_000);
/// No recorder writes more events in a millisecond.
const EVENTS_PER_MILLI: u64 = 100;
/// Every recorder needs more nanoseconds for an event.
const NANOS_PER_EVENT: u64 = 100;
/// A clock with a smaller value, in nanoseconds, started with the program.
const NEAR_ZERO_NANOS: u64 = 60_000_000_000;

/// Statistics of the timestamps of a file.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Span {
    pub(super) events: u64,
    /// The number of timestamps that differ from the previous one.
    ticks: u64,
    /// The number of steps between timestamps that differ from the previous step. An event counter has none.
    step_changes: u64,
    step: u64,
    first: u64,
    earliest: u64,
    latest: u64,
    /// The time of the previous event.
    pub(super) previous: u64,
    /// Whether an event was later, and earlier, than the previous one.
    pub(super) has_risen: bool,
    pub(super) has_fallen: bool,
}

impl Span {
    pub(crate) fn observe(&mut self, time: u64) {
        if self.events == 0 {
            self.first = time;
            self.earliest = time;
        }
        let step = time.wrapping_sub(self.previous);
        self.ticks += u64::from(self.events == 0 || step != 0);
        self.step_changes += u64::from(self.events > 1 && step != self.step);
        self.has_risen |= self.events > 0 && time > self.previous;
        self.has_fallen |= time < self.previous;
        self.step = step;
        self.events += 1;
        self.latest = self.latest.max(time);
        // 0 stands for a missing time.
        if time > 0 {
            self.earliest = self.earliest.min(time);
        }
        self.previous = time;
    }

    pub(super) fn has_ties(&self) -> bool {
        self.ticks < self.events
    }

    pub(super) fn unit(&self) -> Option<Unit> {
        self.since_1970().or_else(|| self.by_density())
    }

    pub(super) fn starts_near_zero(&self) -> bool {
        self.first < NEAR_ZERO_NANOS && self.since_1970().is_none()
    }

    pub(crate) fn since_1970(&self) -> Option<Unit> {
        let unit = Unit::since_1970(self.first)?;
        let limit = if unit == Unit::Micros { UNITS_PER_EVENT.0 } else { UNITS_PER_EVENT.1 };
        (self.latest - self.earliest < self.events.saturating_mul(limit)).then_some(unit)
    }

    /// The unit, if the timestamps are those of a clock, and a recorder could not write so many events in that many nanoseconds.
    fn by_density(&self) -> Option<Unit> {
        let length = self.latest.saturating_sub(self.first) + 1;
        let has_ties = self.ticks > 1 && self.events / self.ticks >= 2;
        let is_clock = has_ties && self.events >= MANY_EVENTS.0
            || self.step_changes >= self.events / 4 && self.events >= MANY_EVENTS.1;
        let unit = if self.events / length >= EVENTS_PER_MILLI { Unit::Seconds } else { Unit::Millis };
        (is_clock && length < self.events.saturating_mul(NANOS_PER_EVENT)).then_some(unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(times: impl IntoIterator<Item = u64>) -> Span {
        let mut span = Span::default();
        times.into_iter().for_each(|time| span.observe(time));
        span
    }

    #[test]
    fn unit_is_detected_for_wall_clocks_and_for_dense_timestamps() {
        let unit = |events: u64, time: fn(u64) -> u64| span((0..events).map(time)).unit();
        assert_eq!(unit(20, |i| 1_700_000_000 + i / 4), Some(Unit::Seconds));
        assert_eq!(unit(20, |i| 1_700_000_000_000 + i * 7), Some(Unit::Millis));
        assert_eq!(unit(20, |i| 1_700_000_000_000_000 + i * 900), Some(Unit::Micros));
        assert_eq!(unit(10_000, |i| i / 700), Some(Unit::Seconds));
        assert_eq!(unit(10_000, |i| i / 3), Some(Unit::Millis));
        assert_eq!(unit(4_000, |i| i * 5 + i % 3), Some(Unit::Millis));
        assert_eq!(unit(2, |i| 1_700_000_000 + i), Some(Unit::Seconds));
        // Counters and nanoseconds.
        assert_eq!(unit(10_000, |i| i), None);
        assert_eq!(unit(10_000, |i| i * 10), None);
        assert_eq!(unit(100, |i| i / 3), None);
        assert_eq!(unit(1_000, |_| 0), None);
        assert_eq!(unit(10_000, |i| 1_700_000_000_000_000_000 + i * 2_000), None);
        assert_eq!(unit(50, |i| 1_500_000_000 + i * 40_000), None);
    }

    #[test]
    fn clock_that_starts_with_the_program_is_near_zero() {
        assert!(span([5_000_000, 9_000_000]).starts_near_zero());
        assert!(!span([1_700_000_000, 1_700_000_002]).starts_near_zero(), "seconds since 1970");
        assert!(!span([1_700_000_000_000_000_000]).starts_near_zero());
    }
}
