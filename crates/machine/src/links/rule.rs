//! What a link does to bytes, messages and packets, and how the rules of several faults add up.

use std::fmt;
use std::num::NonZeroU32;
use std::time::Duration;

/// What a link does to the bytes of all its connections. The default lets them pass.
///
/// With a switch, packets are delayed, and held packets are dropped; the sender may retransmit them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rule {
    /// Bytes wait until the link is not held; new connections of the pair wait too.
    pub held: bool,
    /// Packets wait at a switch, which drops those of a held link.
    pub paused: bool,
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
    /// Each connection that the source has opened loses one of its next so many replies, and is reset or closed.
    pub loses_reply_within: Option<u16>,
    /// A reply counts for that only if it is more than twice as long as the one before it in its connection.
    pub spares_short_replies: bool,
    /// In each such connection, one of the next so many replies waits for another request, or for the end of the rule.
    pub holds_reply_within: Option<u16>,
}

impl Rule {
    pub const OPEN: Self = Self {
        held: false,
        paused: false,
        delay: Duration::ZERO,
        jitter: Duration::ZERO,
        end_delay: Duration::ZERO,
        rate: None,
        half_open: false,
        messages: Odds::NONE,
        noise: Noise::NONE,
        loses_reply_within: None,
        spares_short_replies: false,
        holds_reply_within: None,
    };
    pub const HOLD: Self = Self { held: true, ..Self::OPEN };
    pub const PAUSE: Self = Self { paused: true, ..Self::OPEN };
    pub const HALF_OPEN: Self = Self { half_open: true, ..Self::OPEN };

    /// Adds latency of `delay` and up to `jitter`.
    pub const fn late(delay: Duration, jitter: Duration) -> Self {
        Self { delay, jitter, ..Self::OPEN }
    }

    pub const fn losing_reply_within(replies: u16) -> Self {
        Self { loses_reply_within: Some(replies), ..Self::OPEN }
    }

    pub const fn holding_reply_within(replies: u16) -> Self {
        Self { holds_reply_within: Some(replies), ..Self::OPEN }
    }

    /// Combines two rules: a link is held if either holds it, delays add up, and the lowest bandwidth and highest odds
    /// apply.
    pub fn and(self, other: Self) -> Self {
        Self {
            held: self.held || other.held,
            paused: self.paused || other.paused,
            delay: self.delay + other.delay,
            jitter: self.jitter + other.jitter,
            end_delay: self.end_delay + other.end_delay,
            rate: self.rate.into_iter().chain(other.rate).min(),
            half_open: self.half_open || other.half_open,
            messages: self.messages.and(other.messages),
            noise: self.noise.and(other.noise),
            loses_reply_within: self.loses_reply_within.into_iter().chain(other.loses_reply_within).min(),
            spares_short_replies: self.spares_short_replies || other.spares_short_replies,
            holds_reply_within: self.holds_reply_within.into_iter().chain(other.holds_reply_within).min(),
        }
    }

    /// The maximum latency because of delay and jitter.
    pub fn latest(&self) -> Duration {
        self.delay + self.jitter
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { messages, noise, .. } = self;
        let odds =
            |one_in: u16, what: &str| (one_in > 0).then(|| format!("one message in {one_in} is {what}"));
        let share = |percent: usize, what: &str| (percent > 0).then(|| format!("{percent} % {what}"));
        let jitter = (!self.jitter.is_zero()).then(|| format!(" and up to {:?}", self.jitter));
        let words = [
            (self.held || self.paused).then(|| "held".to_owned()),
            (!self.latest().is_zero())
                .then(|| format!("late by {:?}{}", self.delay, jitter.unwrap_or_default())),
            (!self.end_delay.is_zero()).then(|| format!("ends of connections late by {:?}", self.end_delay)),
            self.rate.map(|rate| format!("{rate} bytes a second")),
            self.half_open.then(|| "half-open".to_owned()),
            self.loses_reply_within.map(|_| "loses replies".to_owned()),
            self.holds_reply_within.map(|_| "holds replies".to_owned()),
            odds(messages.lost, "lost"),
            odds(messages.repeated, "repeated"),
            odds(messages.swapped, "behind the next"),
            odds(messages.late, &format!("late by {:?}", messages.late_by)),
            share(noise.loss, "lost"),
            share(noise.duplication, "delivered twice"),
            share(noise.reordering, "reordered"),
            share(noise.corruption, "corrupted"),
        ];
        let words = Vec::from_iter(words.into_iter().flatten()).join(", ");
        f.write_str(if words.is_empty() { "open" } else { &words })
    }
}

/// The odds of faults of messages: one in so many; 0 means never.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Odds {
    pub lost: u16,
    pub repeated: u16,
    /// The message is sent after the next one, or [`Self::late_by`] later when none follows.
    pub swapped: u16,
    /// The message is delayed by [`Self::late_by`], without delaying the following ones.
    pub late: u16,
    pub late_by: Duration,
}

impl Odds {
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

/// Identifies the fault of a rule: its position in the schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FaultId(pub u32);

/// The probabilities of faults of packets, in percent. The default has no effect. Proxies ignore it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Noise {
    pub loss: usize,
    pub duplication: usize,
    /// Packets that are delayed so that others overtake them.
    pub reordering: usize,
    /// Packets in which a bit is flipped, after the IP header.
    pub corruption: usize,
}

impl Noise {
    pub const NONE: Self = Self { loss: 0, duplication: 0, reordering: 0, corruption: 0 };

    /// Both together: probabilities add up.
    fn and(self, other: Self) -> Self {
        let sum = |one: usize, other: usize| (one + other).min(100);
        Self {
            loss: sum(self.loss, other.loss),
            duplication: sum(self.duplication, other.duplication),
            reordering: sum(self.reordering, other.reordering),
            corruption: sum(self.corruption, other.corruption),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_and_noise_add_up_and_the_smallest_rate_and_highest_odds_count() {
        let late = Rule::late(Duration::from_millis(20), Duration::from_millis(5));
        assert_eq!(late.and(late).latest(), Duration::from_millis(50));
        let lossy = |loss| Noise { loss, ..Noise::NONE };
        assert_eq!([0, 30, 60].map(|loss| lossy(60).and(lossy(loss))), [60, 90, 100].map(lossy));
        let narrow = |rate| Rule { rate: NonZeroU32::new(rate), ..Rule::OPEN };
        assert_eq!(narrow(2).and(narrow(1)).and(Rule::OPEN), narrow(1));
        let odds = |lost, repeated| Odds { lost, repeated, ..Odds::NONE };
        assert_eq!(odds(3, 0).and(odds(7, 5)), odds(3, 5));
    }

    #[test]
    fn noise_is_displayed_in_percent() {
        let noise = Noise { loss: 12, corruption: 3, ..Noise::NONE };
        assert_eq!(Rule { noise, ..Rule::OPEN }.to_string(), "12 % lost, 3 % corrupted");
    }
}
