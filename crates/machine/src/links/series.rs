//! Series of numbered messages or packets, which show what a link does to single ones. They are not counted as effects.

use std::collections::BTreeSet;
use std::io;
use std::ops::AddAssign;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout_at};

use crate::links::{Link, Links};

/// The pause between two packets of a series.
const PACKET_PAUSE: Duration = Duration::from_millis(1);
/// How long a copy of a probe is waited for when all have arrived.
const COPY_WAIT: Duration = Duration::from_millis(25);
/// The pause before a lost probe is sent again.
const REPEAT_PAUSE: Duration = Duration::from_millis(10);

impl Links {
    /// Sends probes over a switch or a router until one arrives whole. Returns how long that one took, or `None` when none
    /// did within `wait`.
    pub(super) async fn repeat_single_probe(
        &self,
        link: &Link,
        wait: Duration,
    ) -> io::Result<Option<Duration>> {
        let (mut series, receiver) = Series::begin();
        let deadline = Instant::now() + wait;
        while Instant::now() < deadline {
            self.send_next(link, &mut series, &receiver).await?;
            let next = deadline.min(Instant::now() + REPEAT_PAUSE);
            while let Some(arrival) = series.arrival(next).await {
                if arrival.is_intact {
                    return Ok(Some(arrival.took(&series.sent)));
                }
            }
        }
        Ok(None)
    }

    /// Sends `count` probes over a switch or a router, and waits at most `wait` for those that have not arrived.
    pub(super) async fn send_single_probes(
        &self,
        link: &Link,
        count: usize,
        wait: Duration,
    ) -> io::Result<SeriesProbe> {
        let ((mut series, receiver), mut arrivals) = (Series::begin(), Vec::new());
        for _ in 0..count {
            self.send_next(link, &mut series, &receiver).await?;
            // Probes at the same time have no order.
            if self.are_switched() { sleep(PACKET_PAUSE).await } else { yield_now().await }
        }
        let mut deadline = Instant::now() + wait;
        let mut missing: BTreeSet<usize> = (0..count).collect();
        while let Some(arrival) = series.arrival(deadline).await {
            arrivals.push(arrival);
            if missing.remove(&arrival.number) && missing.is_empty() {
                deadline = deadline.min(Instant::now() + COPY_WAIT);
            }
        }
        Ok(SeriesProbe::of(&series.sent, &arrivals))
    }

    async fn send_next(&self, link: &Link, series: &mut Series, receiver: &Receiver) -> io::Result<()> {
        if let Some(switch) = &self.0.switch {
            switch.send_probe(link, series, receiver).await?;
        } else if let Some(router) = &self.0.router {
            router.send_probe(link, receiver, series.next());
        }
        Ok(())
    }
}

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
    fn took(&self, sent: &[Instant]) -> Duration {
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
    async fn arrival(&mut self, deadline: Instant) -> Option<Arrival> {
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
