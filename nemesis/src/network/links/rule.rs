//! What a link does to bytes, messages and packets, and how the rules of several faults add up.

use std::fmt;
use std::num::NonZeroU32;
use std::time::Duration;

use crate::fault::list;

/// What a link does to the bytes of all its connections. The default lets them pass.
///
/// With a switch, packets are delayed, and held packets are dropped; the sender may retransmit them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rule {
    /// Bytes wait until the link is not held; new connections of the pair wait too.
    pub held: bool,
    /// The latency of bytes.
    pub delay: Duration,
    /// The maximum of an additional random latency, which keeps the order.
    pub jitter: Duration,
    /// The additional latency of the ends of streams.
    pub end_delay: Duration,
    /// The bandwidth of all connections together, in bytes per second.
    pub rate: Option<NonZeroU32>,
    /// Existing connections are half-open: the destination sees a reset at the start, the source at the end.
    pub half_open: bool,
    /// The faults of single messages, on links with known framing.
    pub messages: Odds,
    /// The faults of single packets, with a switch.
    pub noise: Noise,
}

impl Rule {
    /// Passes everything.
    pub const OPEN: Self = Self {
        held: false,
        delay: Duration::ZERO,
        jitter: Duration::ZERO,
        end_delay: Duration::ZERO,
        rate: None,
        half_open: false,
        messages: Odds::NONE,
        noise: Noise::NONE,
    };
    /// Holds everything.
    pub const HOLD: Self = Self { held: true, ..Self::OPEN };
    /// Makes connections half-open.
    pub const HALF_OPEN: Self = Self { half_open: true, ..Self::OPEN };

    /// Adds latency of `delay` and up to `jitter`.
    pub const fn late(delay: Duration, jitter: Duration) -> Self {
        Self { delay, jitter, ..Self::OPEN }
    }

    /// Combines two rules: a link is held if either holds it, delays add up, and the lowest bandwidth and highest odds
    /// apply.
    pub fn and(self, other: Self) -> Self {
        Self {
            held: self.held || other.held,
            delay: self.delay + other.delay,
            jitter: self.jitter + other.jitter,
            end_delay: self.end_delay + other.end_delay,
            rate: self.rate.into_iter().chain(other.rate).min(),
            half_open: self.half_open || other.half_open,
            messages: self.messages.and(other.messages),
            noise: self.noise.and(other.noise),
        }
    }

    /// The maximum latency because of delay and jitter.
    pub fn latest(&self) -> Duration {
        self.delay + self.jitter
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [
            self.held.then(|| "held".to_owned()),
            (!self.latest().is_zero())
                .then(|| format!("late by {:?} and up to {:?}", self.delay, self.jitter)),
            (!self.end_delay.is_zero()).then(|| format!("ends of connections late by {:?}", self.end_delay)),
            self.rate.map(|rate| format!("{rate} bytes a second")),
            self.half_open.then(|| "half-open".to_owned()),
            (self.messages != Odds::NONE).then(|| self.messages.to_string()),
            (self.noise != Noise::NONE).then(|| self.noise.to_string()),
        ];
        let words = list(words.into_iter().flatten());
        f.write_str(if words.is_empty() { "open" } else { &words })
    }
}

/// The odds of faults of messages: one in so many; 0 means never.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Odds {
    /// The message is lost.
    pub lost: u16,
    /// The message is repeated.
    pub repeated: u16,
    /// The message is sent after the next one, or [`Self::late_by`] later when none follows.
    pub swapped: u16,
    /// The message is delayed by [`Self::late_by`], without delaying the following ones.
    pub late: u16,
    /// The delay of messages.
    pub late_by: Duration,
}

impl Odds {
    /// No faults.
    pub const NONE: Self = Self { lost: 0, repeated: 0, swapped: 0, late: 0, late_by: Duration::ZERO };

    fn and(self, other: Self) -> Self {
        let likelier =
            |one: u16, other: u16| if one == 0 || other == 0 { one.max(other) } else { one.min(other) };
        Self {
            lost: likelier(self.lost, other.lost),
            repeated: likelier(self.repeated, other.repeated),
            swapped: likelier(self.swapped, other.swapped),
            late: likelier(self.late, other.late),
            late_by: self.late_by.max(other.late_by),
        }
    }
}

impl fmt::Display for Odds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let late = format!("late by {:?}", self.late_by);
        let all = [
            (self.lost, "lost"),
            (self.repeated, "repeated"),
            (self.swapped, "behind the next"),
            (self.late, &late),
        ];
        let said = all.iter().filter(|(one_in, _)| *one_in > 0);
        f.write_str(&list(said.map(|(one_in, what)| format!("one message in {one_in} is {what}"))))
    }
}

/// Identifies the fault of a rule: its position in the schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FaultId(pub u32);

/// A probability, in millionths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, derive_more::Display)]
#[display("{} %", f64::from(*_0) / f64::from(Self::CERTAIN_PPM / 100))]
pub struct Rate(u32);

impl Rate {
    const CERTAIN_PPM: u32 = 1_000_000;
    /// Always.
    pub const ALWAYS: Self = Self(Self::CERTAIN_PPM);

    /// A percentage; more than 100 means always.
    pub const fn percent(percent: u32) -> Self {
        let ppm = percent.saturating_mul(Self::CERTAIN_PPM / 100);
        Self(if ppm > Self::CERTAIN_PPM { Self::CERTAIN_PPM } else { ppm })
    }

    /// Whether the probability is zero.
    pub fn is_never(self) -> bool {
        self.0 == 0
    }

    /// Whether the event occurs for a uniform random number in [0, 1).
    pub(crate) fn covers(self, fraction: f64) -> bool {
        fraction * f64::from(Self::CERTAIN_PPM) < f64::from(self.0)
    }

    fn and(self, other: Self) -> Self {
        Self((self.0 + other.0).min(Self::CERTAIN_PPM))
    }
}

/// The probabilities of packet loss, duplication, reordering and corruption. The default has no effect. Proxies ignore
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Noise {
    /// Packets that are lost.
    pub loss: Rate,
    /// Packets that are duplicated.
    pub duplication: Rate,
    /// Packets that are delayed so that others overtake them.
    pub reordering: Rate,
    /// Packets in which a bit is flipped, after the IP header.
    pub corruption: Rate,
}

impl Noise {
    /// No effect.
    pub const NONE: Self =
        Self { loss: Rate(0), duplication: Rate(0), reordering: Rate(0), corruption: Rate(0) };

    /// Both together: probabilities add up.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            loss: self.loss.and(other.loss),
            duplication: self.duplication.and(other.duplication),
            reordering: self.reordering.and(other.reordering),
            corruption: self.corruption.and(other.corruption),
        }
    }
}

impl fmt::Display for Noise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (self.loss, "lost"),
            (self.duplication, "delivered twice"),
            (self.reordering, "reordered"),
            (self.corruption, "corrupted"),
        ];
        let said = parts.iter().filter(|(rate, _)| !rate.is_never());
        f.write_str(&list(said.map(|(rate, what)| format!("{rate} {what}"))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_add_up_and_the_smallest_rate_and_highest_odds_count() {
        let late = Rule::late(Duration::from_millis(20), Duration::from_millis(5));
        assert_eq!(late.and(late).latest(), Duration::from_millis(50));
        let narrow = |rate| Rule { rate: NonZeroU32::new(rate), ..Rule::OPEN };
        assert_eq!(narrow(2).and(narrow(1)).and(Rule::OPEN), narrow(1));
        let odds = |lost, repeated| Odds { lost, repeated, ..Odds::NONE };
        assert_eq!(odds(3, 0).and(odds(7, 5)), odds(3, 5));
    }

    #[test]
    fn rates_add_up_to_at_most_one() {
        let half = Noise { loss: Rate::percent(60), ..Noise::NONE };
        assert_eq!(half.and(half).loss, Rate::ALWAYS);
        assert_eq!(half.and(Noise::NONE), half);
        assert!(Rate::ALWAYS.covers(0.999_999_9) && !Rate::default().covers(0.0));
    }

    #[test]
    fn noise_is_displayed_in_percent() {
        let noise = Noise { loss: Rate::percent(12), corruption: Rate::percent(3), ..Noise::NONE };
        assert_eq!(noise.to_string(), "12 % lost, 3 % corrupted");
    }
}
