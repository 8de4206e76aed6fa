//! A random number generator whose sequence for a seed never changes.
//!
//! The generator is PCG-64, whose output is specified. The distributions are implemented here, because those of a
//! library may change between versions, and a recorded seed must keep its meaning.

use std::time::Duration;

use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64;

#[derive(Debug)]
pub struct SeededRng(Pcg64);

impl Default for SeededRng {
    fn default() -> Self {
        Self::new(0)
    }
}

impl SeededRng {
    pub fn new(seed: u64) -> Self {
        Self(Pcg64::seed_from_u64(seed))
    }

    /// A seed for another generator.
    pub fn seed(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `bound`, which must not be 0. The bias is below `bound` / 2^64.
    pub fn below(&mut self, bound: usize) -> usize {
        assert!(bound > 0, "invariant: something can be chosen");
        let scaled = (u128::from(self.0.next_u64()) * bound as u128) >> 64;
        usize::try_from(scaled).expect("invariant: the product's upper half is below the bound")
    }

    /// A number in [0, 1), in steps of 2^-53.
    pub fn fraction(&mut self) -> f64 {
        (self.0.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// A number in [low, high), uniformly distributed.
    pub fn even(&mut self, low: f64, high: f64) -> f64 {
        low + self.fraction() * (high - low)
    }

    /// A number in [low, high), uniformly distributed on a logarithmic scale.
    pub fn log_even(&mut self, low: f64, high: f64) -> f64 {
        low * (high / low).powf(self.fraction())
    }

    /// A time in a range of multiples of `unit`, uniformly distributed on a logarithmic scale.
    pub fn time(&mut self, unit: Duration, (low, high): (f64, f64)) -> Duration {
        unit.mul_f64(self.log_even(low, high))
    }

    /// True with probability 1/`n`.
    pub fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }

    /// One of several, or `None` when there is none.
    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> Option<&'a T> {
        if choices.is_empty() { None } else { choices.get(self.below(choices.len())) }
    }

    pub fn shuffled<T: Clone>(&mut self, things: &[T]) -> Vec<T> {
        let mut shuffled = things.to_vec();
        for last in (1..things.len()).rev() {
            shuffled.swap(last, self.below(last + 1));
        }
        shuffled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choices_of_a_seed_never_change() {
        let mut rng = SeededRng::new(42);
        let drawn: Vec<usize> = (0..8).map(|_| rng.below(100)).collect();
        assert_eq!(drawn, [22, 23, 76, 52, 97, 37, 18, 52]);
        assert_eq!(SeededRng::new(7).shuffled(&[1, 2, 3, 4, 5]), [4, 2, 3, 5, 1]);
    }

    #[test]
    fn shuffle_keeps_everything() {
        let mut things = SeededRng::new(1).shuffled(&(0..50).collect::<Vec<_>>());
        things.sort_unstable();
        assert_eq!(things, (0..50).collect::<Vec<_>>());
    }

    #[test]
    fn log_even_numbers_lie_in_their_range() {
        let mut rng = SeededRng::new(3);
        assert!((0..1000).map(|_| rng.log_even(1.0, 8.0)).all(|number| (1.0..8.0).contains(&number)));
    }
}
