//! The lengths of a script's sleeps and delays, and the limits of its steps.
//!
//! In a user's script a unit is the declared election timeout. A generated script has to suit any system, so its times
//! follow what the run has seen. Nothing here leads to a violation: a step that reaches its limit only ends its scenario.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::script::Span;
use crate::Cluster;

/// A correct election takes up to so many election timeouts, however fast the failovers of a run were. A kill can be
/// noticed at once, while a partition never is.
const ELECTION_UNITS: u32 = 2;
/// The same before a failover was measured.
const FIRST_GUESS_UNITS: u32 = 3;
/// A step may take so many of the slowest failover.
const FAILOVERS: u32 = 2;
/// For requests that time out, probes, and the poll of the leader.
const STEP_SLACK: Duration = Duration::from_secs(2);
/// An election timeout is far too generous if so many of the slowest failover fit into it.
const GENEROUS_FAILOVERS: u32 = 2;
/// A unit is at least one in so many parts of the election timeout, because the run may only have seen easy failovers.
const MOST_SHORTENING: u32 = 8;
/// The system is meant to work through a delay of fewer units. Longer ones are meant to exceed its timeouts.
const SHORT_DELAY_UNITS: f64 = 0.75;
/// A sleep of fewer units waits for messages. Longer ones wait for the timers of the system.
const SHORT_SLEEP_UNITS: f64 = 0.5;
/// A system that still fails has another reason than the delays.
const MOST_HALVINGS: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Pace {
    pub(super) is_generated: bool,
    /// The unit of times that are meant to exceed the timeouts of the system.
    pub(super) unit: Duration,
    /// The unit of short delays and sleeps. A round trip has to end within the timeouts of both nodes and clients.
    pub(super) short_unit: Duration,
    /// How long a step waits for a state of the cluster.
    pub(super) limit: Duration,
}

/// What a run knows about the speed of its system.
#[derive(Clone, Copy)]
struct Speed {
    election_timeout: Duration,
    request_timeout: Duration,
    slowest_failover: Option<Duration>,
    halvings: u32,
}

impl Pace {
    pub(super) fn of(cluster: &dyn Cluster, is_generated: bool) -> Self {
        let speed = Speed {
            election_timeout: cluster.election_timeout(),
            request_timeout: cluster.request_timeout(),
            slowest_failover: cluster.slowest_failover(),
            halvings: cluster.delay_halvings().map_or(0, |halvings| halvings.load(Ordering::Relaxed)),
        };
        Self::at(speed, is_generated)
    }

    fn at(speed: Speed, is_generated: bool) -> Self {
        let declared = speed.election_timeout;
        let election = match speed.slowest_failover {
            Some(failover) => (failover * FAILOVERS).max(declared * ELECTION_UNITS),
            None => declared * FIRST_GUESS_UNITS,
        };
        let limit = election + STEP_SLACK;
        if !is_generated {
            return Self { is_generated, unit: declared, short_unit: declared, limit };
        }

        let is_much_faster = |failover: &Duration| *failover * GENEROUS_FAILOVERS < declared;
        let unit = speed.slowest_failover.filter(is_much_faster).unwrap_or(declared);
        let unit = unit.max(declared / MOST_SHORTENING);
        let short_unit = unit.min(speed.request_timeout) / (1 << speed.halvings.min(MOST_HALVINGS));
        Self { is_generated, unit, short_unit, limit }
    }

    /// The length of a sleep, for a random fraction in [0, 1).
    pub(super) fn sleep(self, span: Span, fraction: f64) -> Duration {
        let is_short = matches!(span, Span::Units(_, most) if most < SHORT_SLEEP_UNITS);
        span.length(if is_short { self.short_unit } else { self.unit }, fraction)
    }

    /// The same for the delay of a link.
    pub(super) fn delay(self, span: Span, fraction: f64) -> Duration {
        span.length(if self.may_halve(span) { self.short_unit } else { self.unit }, fraction)
    }

    /// Whether the script does not depend on the length of this delay.
    pub(super) fn may_halve(self, span: Span) -> bool {
        self.is_generated && matches!(span, Span::Units(_, most) if most < SHORT_DELAY_UNITS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speed(election_timeout_ms: u64, slowest_failover_ms: Option<u64>) -> Speed {
        Speed {
            election_timeout: Duration::from_millis(election_timeout_ms),
            request_timeout: Duration::from_secs(1),
            slowest_failover: slowest_failover_ms.map(Duration::from_millis),
            halvings: 0,
        }
    }

    /// A delay of a quarter of a unit and one of two units, and sleeps of these lengths, in milliseconds.
    fn lengths(pace: Pace) -> [u128; 4] {
        let [short, long] = [0.25, 2.0].map(|units| Span::Units(units, units));
        let all =
            [pace.delay(short, 0.0), pace.delay(long, 0.0), pace.sleep(short, 0.0), pace.sleep(long, 0.0)];
        all.map(|length| length.as_millis())
    }

    #[test]
    fn limit_is_twice_the_slowest_failover_and_enough_for_an_election() {
        let limit = |failover| (Pace::at(speed(4000, failover), true).limit - STEP_SLACK).as_secs();
        assert_eq!([None, Some(10), Some(9000)].map(limit), [12, 8, 18]);
    }

    #[test]
    fn generated_script_follows_the_failover_if_the_timeout_is_far_too_generous() {
        assert_eq!(lengths(Pace::at(speed(4000, Some(500)), true)), [125, 1000, 125, 1000]);
        assert_eq!(lengths(Pace::at(speed(4000, Some(1)), true)), [125, 1000, 125, 1000]);
        assert_eq!(lengths(Pace::at(speed(400, Some(300)), true)), [100, 800, 100, 800]);
        assert_eq!(lengths(Pace::at(speed(400, Some(5000)), true)), [100, 800, 100, 800]);
    }

    #[test]
    fn short_times_fit_into_a_request_and_are_halved_only_so_often() {
        let after = |halvings| lengths(Pace::at(Speed { halvings, ..speed(20_000, None) }, true));
        assert_eq!(after(0), [250, 40_000, 250, 40_000]);
        assert_eq!(after(1), [125, 40_000, 125, 40_000]);
        assert_eq!(after(100), after(MOST_HALVINGS));
    }

    #[test]
    fn units_of_a_users_script_are_the_declared_timeout() {
        let pace = Pace::at(Speed { halvings: 2, ..speed(4000, Some(500)) }, false);
        assert_eq!(lengths(pace), [1000, 8000, 1000, 8000]);
        assert!(!pace.may_halve(Span::Units(0.25, 0.25)));
    }
}
