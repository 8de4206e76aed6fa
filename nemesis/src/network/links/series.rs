//! Series of numbered messages or packets, which show what a link does to single ones. They are not counted as effects.

use std::collections::BTreeSet;
use std::ops::AddAssign;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

/// What happened to a series of messages or packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, derive_more::Display)]
#[display(
    "of {sent} probes {lost} were lost, {repeated} came twice, {reordered} were reordered, {damaged} were damaged; \
     the fastest took {:.1?}",
    fastest.unwrap_or_default()
)]
pub struct SeriesProbe {
    pub sent: usize,
    /// Those that never arrived.
    pub lost: usize,
    /// Those that arrived again.
    pub repeated: usize,
    /// Those that arrived after a later one.
    pub reordered: usize,
    /// Those with a changed bit.
    pub damaged: usize,
    pub fastest: Option<Duration>,
    pub slowest: Option<Duration>,
}

impl AddAssign for SeriesProbe {
    fn add_assign(&mut self, other: Self) {
        self.sent += other.sent;
        self.lost += other.lost;
        self.repeated += other.repeated;
        self.reordered += other.reordered;
        self.damaged += other.damaged;
        self.fastest = self.fastest.into_iter().chain(other.fastest).min();
        self.slowest = self.slowest.max(other.slowest);
    }
}

impl SeriesProbe {
    /// Whether all arrived once, intact and in order.
    pub fn is_clean(&self) -> bool {
        self.lost + self.repeated + self.reordered + self.damaged == 0
    }

    /// Compares what arrived with the times at which each one was sent.
    pub(super) fn of(sent: &[Instant], arrivals: &[Arrival]) -> Self {
        let mut seen = BTreeSet::new();
        let mut probe = Self { sent: sent.len(), ..Self::default() };
        for arrival in arrivals {
            probe.damaged += usize::from(!arrival.is_intact);
            if !seen.insert(arrival.number) {
                probe.repeated += 1;
            } else if seen.last() != Some(&arrival.number) {
                probe.reordered += 1;
            }
        }
        probe.lost = probe.sent - seen.len();
        probe.fastest = arrivals.iter().map(|arrival| arrival.took(sent)).min();
        probe.slowest = arrivals.iter().map(|arrival| arrival.took(sent)).max();
        probe
    }
}

/// A message or packet that arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Arrival {
    pub(super) number: usize,
    pub(super) at: Instant,
    pub(super) is_intact: bool,
}

impl Arrival {
    pub(super) fn took(&self, sent: &[Instant]) -> Duration {
        sent.get(self.number).map_or(Duration::ZERO, |sent| self.at.saturating_duration_since(*sent))
    }
}

/// The sending end of a series.
#[derive(Debug)]
pub(super) struct Series {
    /// A number that no other series has.
    pub(super) id: u64,
    /// The time at which each probe was sent, by its number.
    pub(super) sent: Vec<Instant>,
    pub(super) arrivals: mpsc::UnboundedReceiver<Arrival>,
}

/// The receiving end. Nothing more arrives when its last clone is dropped.
#[derive(Debug, Clone)]
pub(super) struct Receiver(pub(super) mpsc::UnboundedSender<Arrival>);

impl Receiver {
    /// A probe has arrived now.
    pub(super) fn receive(&self, number: usize, is_intact: bool) {
        // The series may have ended.
        let _ = self.0.send(Arrival { number, at: Instant::now(), is_intact });
    }
}

impl Series {
    pub(super) fn begin() -> (Self, Receiver) {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let (sender, arrivals) = mpsc::unbounded_channel();
        (Self { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), sent: Vec::new(), arrivals }, Receiver(sender))
    }

    /// The number of a probe that is sent now.
    pub(super) fn next(&mut self) -> usize {
        self.sent.push(Instant::now());
        self.sent.len() - 1
    }

    /// The bytes by which a message or packet is recognized.
    pub(super) fn label(&self, number: usize) -> [u8; LABEL_BYTES] {
        (u128::from(self.id) << u64::BITS | number as u128).to_be_bytes()
    }

    /// The next arrival, if there is one before the deadline.
    pub(super) async fn arrival(&mut self, deadline: Instant) -> Option<Arrival> {
        timeout_at(deadline, self.arrivals.recv()).await.ok()?
    }
}

pub(super) const LABEL_BYTES: usize = 16;

/// The series of a label, and the number in it.
pub(super) fn read_label(label: [u8; LABEL_BYTES]) -> (u64, usize) {
    let label = u128::from_be_bytes(label);
    ((label >> u64::BITS) as u64, label as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_repeated_reordered_and_damaged_ones_are_counted() {
        let begin = Instant::now();
        let time = |number: usize| Duration::from_millis(5 + number as u64);
        let arrival = |number, is_intact| Arrival { number, at: begin + time(number), is_intact };
        let arrivals = [arrival(1, true), arrival(0, true), arrival(3, false), arrival(3, true)];
        let probe = SeriesProbe::of(&[begin; 5], &arrivals);
        let (fastest, slowest) = (Some(time(0)), Some(time(3)));
        let expected =
            SeriesProbe { sent: 5, lost: 2, repeated: 1, reordered: 1, damaged: 1, fastest, slowest };
        assert_eq!(probe, expected);
        assert!(SeriesProbe::of(&[begin; 2], &[arrival(0, true), arrival(1, true)]).is_clean());
    }
}
