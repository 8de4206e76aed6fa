//! One direction between two hosts: whether and when each message arrives.

use std::time::Duration;

use tokio::time::Instant;

use super::Parcel;
use crate::links::LinkView;
use crate::links::messages::Outcome;
use crate::rng::SeededRng;

pub(super) struct Path {
    view: LinkView,
    latency: Latency,
    rng: SeededRng,
    /// The arrival of the last message that a fault delayed: such delays keep the order.
    last_due: Option<Instant>,
}

impl Path {
    pub(super) fn new(view: LinkView, latency: Latency, seed: u64) -> Self {
        Self { view, latency, rng: SeededRng::new(seed), last_due: None }
    }

    /// Applies the rule of the link to a message; returns when each copy arrives. Probes have the latency of faults only.
    pub(super) fn admit(&mut self, parcel: &Parcel, now: Instant) -> Vec<Instant> {
        let rule = *self.view.rule.borrow();
        let (counters, bytes) = (&self.view.counters, parcel.bytes());
        counters.lock().bytes_in += bytes;
        if rule.held {
            counters.lock().bytes_held += bytes;
            return Vec::new();
        }
        let usual = if parcel.is_probe() { Duration::ZERO } else { self.latency.draw(&mut self.rng) };
        let mut due = now + usual + rule.delay + rule.jitter.mul_f64(self.rng.fraction());
        if !rule.latest().is_zero() {
            counters.lock().bytes_delayed += bytes;
            due = due.max(self.last_due.unwrap_or(due));
            self.last_due = Some(due);
        }
        let outcome = Outcome::draw(rule.messages, &mut self.rng);
        counters.lock().messages += usize::from(outcome != Outcome::Passes && !parcel.is_probe());
        match outcome {
            Outcome::Passes => vec![due],
            Outcome::Lost => Vec::new(),
            Outcome::Repeated => vec![due; 2],
            Outcome::Swapped | Outcome::Late => vec![due + rule.messages.late_by],
        }
    }

    /// Whether a message in flight still arrives: a cut drops it.
    pub(super) fn delivers(&self, parcel: &Parcel) -> bool {
        let (is_held, counters) = (self.view.is_held(), &mut *self.view.counters.lock());
        *if is_held { &mut counters.bytes_held } else { &mut counters.bytes_out } += parcel.bytes();
        !is_held
    }
}

/// The latency of messages between nodes, and between nodes and services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Latency {
    /// The mean.
    pub mean: Duration,
    /// How single messages differ from it.
    pub distribution: Distribution,
}

history::named_enum! {
    /// A distribution of latencies. A message with a shorter latency can overtake another.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub enum Distribution {
        /// All are equal.
        #[default]
        Constant = "constant",
        /// Uniform from zero to twice the mean.
        Uniform = "uniform",
        /// Exponential.
        Exponential = "exponential",
    }
}

history::parsed_by_name!(Distribution);

impl Latency {
    fn draw(self, rng: &mut SeededRng) -> Duration {
        let factor = match self.distribution {
            _ if self.mean.is_zero() => return Duration::ZERO,
            Distribution::Constant => 1.0,
            Distribution::Uniform => 2.0 * rng.fraction(),
            Distribution::Exponential => -(1.0 - rng.fraction()).ln(),
        };
        self.mean.mul_f64(factor)
    }
}

#[cfg(test)]
mod tests {
    use history::Nanos;

    use super::*;
    use crate::links::series::Series;
    use crate::links::{Odds, Rule};

    fn arrivals(rule: Rule, latency: Duration, parcel: &Parcel) -> Vec<Vec<Duration>> {
        let latency = Latency { mean: latency, ..Latency::default() };
        let (mut path, now) = (Path::new(LinkView::of_probe(rule), latency, 7), Instant::now());
        let since = |due: Instant| due - now;
        (0..1000).map(|_| path.admit(parcel, now).into_iter().map(since).collect()).collect()
    }

    fn line() -> Parcel {
        Parcel::Line(Nanos(0), b"{}\n".to_vec())
    }

    #[test]
    fn message_has_the_usual_latency_and_that_of_faults() {
        let (usual, delay) = (Duration::from_millis(100), Duration::from_millis(30));
        let late = Rule::late(delay, delay);
        assert!(arrivals(Rule::OPEN, usual, &line()).iter().all(|arrivals| *arrivals == [usual]));
        let delayed: Vec<Duration> = arrivals(late, usual, &line()).concat();
        assert!(delayed.iter().all(|after| (usual + delay..=usual + 2 * delay).contains(after)));
        assert!(delayed.is_sorted() && delayed.len() == 1000);
        let probes = arrivals(late, usual, &Parcel::Probe(Series::begin().1, 0)).concat();
        assert!(probes.iter().all(|after| *after < usual));
    }

    #[test]
    fn cut_link_loses_every_message_and_odds_some() {
        assert!(arrivals(Rule::HOLD, Duration::ZERO, &line()).iter().all(Vec::is_empty));
        let odds = Odds { lost: 4, repeated: 4, late: 4, late_by: Duration::from_secs(1), ..Odds::NONE };
        let all = arrivals(Rule { messages: odds, ..Rule::OPEN }, Duration::ZERO, &line());
        let with = |copies| all.iter().filter(|arrivals| arrivals.len() == copies).count();
        let late = all.iter().filter(|arrivals| arrivals[..] == [odds.late_by]).count();
        assert!(with(0) > 150 && with(2) > 100 && late > 50, "{} {} {late}", with(0), with(2));
    }

    #[test]
    fn latencies_have_the_mean_of_their_distribution() {
        const MESSAGES: u32 = 20_000;
        let mean = Duration::from_millis(100);
        for distribution in ["constant", "uniform", "exponential"] {
            let latency = Latency { mean, distribution: distribution.parse().unwrap() };
            let mut rng = SeededRng::new(1);
            let drawn = (0..MESSAGES).map(|_| latency.draw(&mut rng)).sum::<Duration>() / MESSAGES;
            assert!((97..=103).contains(&drawn.as_millis()), "{distribution}: {drawn:?}");
        }
    }
}
