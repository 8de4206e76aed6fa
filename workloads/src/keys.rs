//! The choice of the key of an operation.
//!
//! Keys come from a sliding window: at any time a few keys are active, so that operations on one key overlap, and no key is used
//! for long, so that the search per key stays short. Some keys of the window may be used more often than others, as in real
//! systems: transactions conflict on hot keys.

use std::ops::Range;

use crate::Rng;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Keys {
    pub(crate) prefix: &'static str,
    /// How many are active at the same time.
    pub(crate) busy: u64,
    /// Templates per worker after which the window moves on by one key.
    pub(crate) templates_each: u64,
    pub(crate) distribution: Distribution,
}

/// The distribution of operations over the active keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Distribution {
    Uniform,
    /// Each half as often as the one before, like the default of Elle's generator.
    Exponential,
    /// The n-th 1/n as often as the first.
    Zipf,
}

impl Keys {
    /// The number of a key for the `i`-th template of a worker.
    pub(crate) fn draw(&self, rng: &mut Rng, i: u64) -> u64 {
        i / self.templates_each + self.distribution.rank(rng, self.busy)
    }

    /// The numbers of `count` distinct keys, or of all active ones if there are fewer.
    pub(crate) fn draw_different(&self, rng: &mut Rng, i: u64, count: u64) -> Vec<u64> {
        let first = i / self.templates_each;
        let mut free: Vec<u64> = (first..first + self.busy).collect();
        // Without replacement: the ranks of the remaining keys move up.
        (0..count.min(self.busy))
            .map(|_| free.remove(self.distribution.rank(rng, free.len() as u64) as usize))
            .collect()
    }

    /// The templates after which all active keys are replaced, also for a worker that is a little behind.
    pub(crate) const fn lifetime(&self) -> u64 {
        (self.busy + 1) * self.templates_each
    }

    pub(crate) fn name(&self, key: u64) -> String {
        format!("{}{key}", self.prefix)
    }

    /// Every key that can have been used, given how many templates the busiest worker used.
    pub(crate) fn used(&self, templates: u64) -> impl Iterator<Item = String> + use<> {
        let keys = *self;
        self.numbers(templates).map(move |key| keys.name(key))
    }

    fn numbers(&self, templates: u64) -> Range<u64> {
        0..templates / self.templates_each + self.busy
    }
}

/// The keys of transactions: these, with even numbers, and short-lived ones with odd numbers.
///
/// Systems treat the first write of a key differently, because there is nothing yet that they could lock. In the usual window a key
/// begins as the rarest one, and so its first write meets no other transaction. The case that needs short-lived keys is the write
/// skew of PostgreSQL 12.3, in which one transaction inserts a row, another one updates it, and a third one does not see it.
pub(crate) struct TransactionKeys(pub(crate) Keys);

/// The number of short-lived keys that are active at the same time. The window moves on with every template.
const SHORT_LIVED_BUSY: u64 = 4;
/// The windows take turns of so many templates. Used at the same time, each would have a quarter of the conflicts.
const TURN: u64 = 16;

impl TransactionKeys {
    /// The keys for the `i`-th template. `draw` takes them from a window, which has had so many templates before. Workers that only
    /// read get no short-lived keys: they are ahead of the others, and would find nothing there.
    pub(crate) fn draw(
        &self,
        i: u64,
        only_reads: bool,
        draw: impl FnOnce(&Keys, u64) -> Vec<u64>,
    ) -> Vec<String> {
        let parity = if only_reads { 0 } else { i / TURN % 2 };
        let keys = draw(&self.window(parity), templates_before(i, parity));
        keys.into_iter().map(|key| self.0.name(2 * key + parity)).collect()
    }

    /// See [`Keys::used`].
    pub(crate) fn used(&self, templates: u64) -> Vec<String> {
        let used = |parity| {
            self.window(parity).numbers(templates_before(templates, parity)).map(move |key| 2 * key + parity)
        };
        used(0).chain(used(1)).map(|key| self.0.name(key)).collect()
    }

    fn window(&self, parity: u64) -> Keys {
        let (busy, distribution) = (SHORT_LIVED_BUSY, Distribution::Uniform);
        if parity == 0 { self.0 } else { Keys { busy, templates_each: 1, distribution, ..self.0 } }
    }
}

/// How many of the first `i` templates are in the turns of a window.
fn templates_before(i: u64, parity: u64) -> u64 {
    i / (2 * TURN) * TURN + (i % (2 * TURN)).saturating_sub(parity * TURN).min(TURN)
}

impl Distribution {
    /// A number below `count`; the smallest are the most likely.
    pub(crate) fn rank(self, rng: &mut Rng, count: u64) -> u64 {
        let weight = |rank: u64| match self {
            Self::Uniform => 1.0,
            Self::Exponential => 0.5_f64.powi(i32::try_from(rank).unwrap_or(i32::MAX)),
            Self::Zipf => 1.0 / (rank + 1) as f64,
        };
        if self == Self::Uniform {
            return rng.below(count);
        }
        let mut left = rng.fraction() * (0..count).map(weight).sum::<f64>();
        let is_it = |rank: &u64| {
            left -= weight(*rank);
            left < 0.0
        };
        (0..count).find(is_it).unwrap_or(count - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pearson's chi-squared test: the right distribution exceeds the critical value for one in a thousand seeds.
    #[test]
    fn keys_are_drawn_according_to_the_distribution() {
        const CRITICAL_OF_3_DEGREES: f64 = 16.27;
        let expected = [
            (Distribution::Uniform, [3000.0, 3000.0, 3000.0, 3000.0]),
            (Distribution::Exponential, [6400.0, 3200.0, 1600.0, 800.0]),
            (Distribution::Zipf, [5760.0, 2880.0, 1920.0, 1440.0]),
        ];
        let chi_square = |counts: &[f64; 4], expected: &[f64; 4]| -> f64 {
            counts.iter().zip(expected).map(|(count, expected)| (count - expected).powi(2) / expected).sum()
        };
        for (distribution, own) in &expected {
            let mut counts = [0.0; 4];
            (0..12_000).for_each(|i| counts[distribution.rank(&mut Rng::of(1, 0, i), 4) as usize] += 1.0);
            for (other, expected) in &expected {
                let fits = chi_square(&counts, expected) < CRITICAL_OF_3_DEGREES;
                assert_eq!(fits, own == expected, "{distribution:?} as {other:?}: {counts:?}");
            }
        }
    }

    #[test]
    fn distinct_keys_come_from_the_window() {
        let keys = Keys { prefix: "k", busy: 5, templates_each: 10, distribution: Distribution::Exponential };
        for i in 0..500 {
            let mut drawn = keys.draw_different(&mut Rng::of(1, 0, i), i, 9);
            drawn.sort_unstable();
            assert_eq!(drawn, (i / 10..i / 10 + 5).collect::<Vec<_>>());
        }
    }
}
