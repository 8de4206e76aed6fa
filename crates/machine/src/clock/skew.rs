//! How a clock is wrong: by an offset, a drift or a strobe.
//!
//! Times are nanoseconds of the skewed clock. [`Skew::apply`] computes exactly the same as the stub, so that readings
//! can be predicted.

use std::fmt;
use std::time::Duration;

/// A rate of 1 in the fixed point of [`Skew::rate`]: 32 bits before the point, 32 after it.
const RATE_ONE: f64 = (1_u64 << 32) as f64;

/// The change of a time `t`: `offset`, plus `rate` times the time since `base`, plus `delta` in every other `period`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Skew {
    /// The start of the drift.
    pub base_ns: i64,
    /// The gain of the clock, in 2⁻³² of the true time.
    pub rate: i64,
    pub offset_ns: i64,
    /// How long a strobing clock shows each of its two times; 0 without a strobe.
    pub period_ns: i64,
    /// The difference between the two times of a strobe.
    pub delta_ns: i64,
}

impl Skew {
    /// The time that the skewed clock shows at the true time `t_ns`.
    pub fn apply(&self, t_ns: i64) -> i64 {
        let other_side = self.period_ns != 0 && (t_ns / self.period_ns) & 1 == 1;
        let strobe = if other_side { self.delta_ns } else { 0 };
        (t_ns + self.gained(t_ns) + self.offset_ns + strobe).max(0)
    }

    /// The true time at which the clock first shows `shown_ns` or more. A strobe counts only from `now_ns` on.
    pub(crate) fn reaches(&self, shown_ns: i64, now_ns: i64) -> i64 {
        if self.period_ns == 0 {
            return self.reaches_steadily(shown_ns);
        }

        let on_side = |side: i64| {
            let earliest = self.reaches_steadily(shown_ns - side * self.delta_ns).max(now_ns);
            let period = earliest / self.period_ns;
            if period & 1 == side { earliest } else { (period + 1).saturating_mul(self.period_ns) }
        };
        on_side(0).min(on_side(1))
    }

    fn reaches_steadily(&self, shown_ns: i64) -> i64 {
        let without_drift = shown_ns - self.offset_ns;
        let Ok(since_base) = u128::try_from(without_drift - self.base_ns) else { return without_drift };

        let speed = u128::from((self.rate + (1 << 32)).cast_unsigned());
        self.base_ns.saturating_add(i64::try_from((since_base << 32).div_ceil(speed)).unwrap_or(i64::MAX))
    }

    /// Whether the clock is correct.
    pub(crate) fn is_none(&self) -> bool {
        self.rate == 0 && self.offset_ns == 0 && self.period_ns == 0
    }

    /// The same clock without drift from `t_ns` on. It neither jumps nor runs back there.
    pub(crate) fn carried(&self, t_ns: i64) -> Self {
        Self { offset_ns: self.offset_ns + self.gained(t_ns), ..Self::default() }
    }

    fn gained(&self, t_ns: i64) -> i64 {
        let product = i128::from((t_ns - self.base_ns).max(0)) * i128::from(self.rate);
        i64::try_from(product >> 32).expect("invariant: rates are small")
    }
}

/// A change of a clock.
#[derive(Debug, Clone, Copy, PartialEq, derive_more::Display)]
pub enum Movement {
    /// A jump by so many nanoseconds.
    #[display("jumps by {}", Span(*_0))]
    Jump(i64),
    /// A drift, with its gain per unit of true time.
    #[display("drifts by {:+.2} %", _0 * 100.0)]
    Drift(f64),
    /// A strobe between two times: their difference in nanoseconds, and how long each of them is shown.
    #[display("alternates by {} every {_1:.0?}", Span(*_0))]
    Strobe(i64, Duration),
}

impl Movement {
    /// The skew after this change of a clock that shows `now_ns` and has the skew `before`.
    pub(crate) fn on(self, before: Skew, now_ns: i64) -> Skew {
        let still = before.carried(now_ns);
        match self {
            Self::Jump(by_ns) => Skew { offset_ns: still.offset_ns + by_ns, ..still },
            Self::Drift(rate) => Skew { base_ns: now_ns, rate: (rate * RATE_ONE) as i64, ..still },
            Self::Strobe(by_ns, period) => {
                let period_ns = i64::try_from(period.as_nanos()).expect("invariant: periods are short");
                Skew { period_ns, delta_ns: by_ns, ..still }
            }
        }
    }
}

/// A signed duration, in the unit that fits.
pub(crate) struct Span(pub(crate) i64);

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [(f64, &str); 5] =
            [(86_400e9, "d"), (3_600e9, "h"), (60e9, "min"), (1e9, "s"), (1e6, "ms")];
        if self.0 == 0 {
            return f.write_str("nothing");
        }
        let length = self.0 as f64;
        let fitting = UNITS.into_iter().find(|(unit, _)| length.abs() >= *unit);
        let (unit, name) = fitting.unwrap_or((1e3, "µs"));
        write!(f, "{:+.1} {name}", length / unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;
    const RIGHT: Skew = Skew { base_ns: 0, rate: 0, offset_ns: 0, period_ns: 0, delta_ns: 0 };

    #[test]
    fn movements_do_what_they_say() {
        let now = 1_000 * SECOND;
        let jump = Movement::Jump(-SECOND).on(RIGHT, now);
        assert_eq!(jump.apply(now), 999 * SECOND);
        let drift = Movement::Drift(0.5).on(RIGHT, now);
        assert_eq!((drift.apply(now), drift.apply(now + 2 * SECOND)), (now, now + 3 * SECOND));
        let strobe = Movement::Strobe(7, Duration::from_secs(1)).on(RIGHT, now);
        assert_eq!((strobe.apply(now) - now, strobe.apply(now + SECOND) - now - SECOND), (0, 7));
        assert!(RIGHT.is_none() && ![jump, drift, strobe].iter().any(Skew::is_none));
    }

    #[test]
    fn carried_clock_goes_on_where_it_was() {
        let drift = Movement::Drift(1.0).on(RIGHT, SECOND);
        let carried = drift.carried(3 * SECOND);
        assert_eq!(carried.apply(3 * SECOND), drift.apply(3 * SECOND));
        assert_eq!(carried.apply(4 * SECOND) - carried.apply(3 * SECOND), SECOND);
        let again = Movement::Jump(SECOND).on(drift, 3 * SECOND);
        assert_eq!(again.apply(3 * SECOND), drift.apply(3 * SECOND) + SECOND);
    }

    proptest::proptest! {
        #[test]
        fn deadline_is_reached_at_the_first_moment_that_shows_it(
            offset_ns in -500..500_i64,
            rate in -0.5..1.0,
            period_ns in 0..50_i64,
            delta_ns in -500..500_i64,
            deadline in 9_000..11_000_i64,
        ) {
            let now = 10_000;
            let drift = Movement::Drift(rate).on(Skew { offset_ns, ..RIGHT }, now - 100);
            for skew in [drift, Skew { period_ns, delta_ns, ..drift }] {
                let first = (now..).find(|time| skew.apply(*time) >= deadline).unwrap();
                proptest::prop_assert_eq!(skew.reaches(deadline, now).max(now), first, "{:?}", skew);
            }
        }
    }

    #[test]
    fn no_clock_shows_a_time_before_its_epoch() {
        assert_eq!(Skew { offset_ns: -SECOND, ..RIGHT }.apply(5), 0);
    }

    #[test]
    fn spans_are_written_in_the_unit_that_fits() {
        let shown = [-90 * SECOND, 36_000_000, 0, 172_800 * SECOND].map(|span| Span(span).to_string());
        assert_eq!(shown, ["-1.5 min", "+36.0 ms", "nothing", "+2.0 d"]);
    }
}
