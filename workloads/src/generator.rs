//! The building blocks of generators. All are pure functions.
//!
//! A generator is a function of (seed, worker, i) without state, so nothing that happens in a run changes the operations that
//! follow; a slow worker only skips some ([`caught_up`]). The combinators of Jepsen's generators correspond to small functions, or to
//! phases of every run:
//!
//! | Jepsen | here |
//! |---|---|
//! | `mix` | `mix`, with shares |
//! | `reserve` | `reserve` |
//! | `each-thread` | `unique`: numbers that only one worker uses |
//! | `stagger`, `time-limit` | [`Pace`]: a rate for all workers together |
//! | `independent/concurrent-generator` | `Keys`: a sliding window of active keys |
//! | `phases`, `synchronize` | opening templates, the load, healing, final templates |
//! | `until-ok` | operations before and after the load are retried a bounded number of times |

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

/// Separates the random numbers of start times from those of templates.
const PACING_STREAM: u64 = 0x7061_6365;

/// How many templates a worker may be behind the foremost one: as many as the window of lists needs to move on by one key.
const MOST_BEHIND: u64 = 8;

/// The random numbers of one operation template. The generator is named and versioned (PCG64 MCG), so that a seed means the same
/// in every build.
pub struct Rng(Pcg64Mcg);

impl Rng {
    /// The numbers of the `i`-th template of a worker.
    pub fn of(seed: u64, worker: u32, i: u64) -> Self {
        let mut mixed = seed;
        for part in [u64::from(worker), i] {
            mixed = splitmix(mixed ^ part.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        }
        Self(Pcg64Mcg::seed_from_u64(mixed))
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.random_range(0..bound)
    }

    /// A number in [0, 1).
    pub fn fraction(&mut self) -> f64 {
        self.0.random::<f64>()
    }
}

/// One round of `SplitMix64` (Steele, Lea, Flood 2014), to spread neighbouring seeds.
fn splitmix(x: u64) -> u64 {
    let x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// Draws one of several choices, with probabilities in proportion to their shares.
pub(crate) fn mix<T: Copy>(rng: &mut Rng, choices: &[(u64, T)]) -> T {
    let mut drawn = rng.below(choices.iter().map(|(share, _)| share).sum());
    let is_it = |(share, _): &&(u64, T)| {
        let is_it = drawn < *share;
        drawn = drawn.saturating_sub(*share);
        is_it
    };
    choices.iter().find(is_it).expect("invariant: less than all shares was drawn").1
}

/// The part of the workers that one belongs to, when they are divided into equal parts. The first part also gets the remainder,
/// and all workers if there are fewer workers than parts.
pub(crate) fn reserve(worker: u32, workers: u32, parts: u32) -> u32 {
    let others_behind = workers - 1 - worker;
    let parts_behind = others_behind.checked_div(workers / parts).unwrap_or(parts);
    (parts - 1).saturating_sub(parts_behind)
}

/// A number from 1 that is unique for the worker and `i`.
pub(crate) fn unique(worker: u32, workers: u32, i: u64) -> i64 {
    i64::try_from(1 + u64::from(worker) + i * u64::from(workers)).expect("invariant: runs are short")
}

/// The number of the template that a worker takes instead of `next`, when another one has reached `foremost`. `sequence` templates
/// belong together.
///
/// The number decides the key. Workers that kept their own count would drift apart, because faults stop some of them and reads are
/// faster than writes. After a minute each would use other keys, and no operations would conflict.
pub fn caught_up(next: u64, foremost: u64, sequence: u64) -> u64 {
    let least = foremost.saturating_sub(MOST_BEHIND) / sequence * sequence;
    if next.is_multiple_of(sequence) { next.max(least) } else { next }
}

/// The intended start times of operations.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    pub seed: u64,
    pub workers: u32,
    /// Operations per second, all workers together; not 0.
    pub rate: f64,
}

impl Pace {
    /// The start of a worker's `i`-th operation since the beginning of the load: one per interval, at a random time in it.
    pub fn intended(&self, worker: u32, i: u64) -> Duration {
        let interval = f64::from(self.workers) / self.rate;
        let jitter = Rng::of(self.seed ^ PACING_STREAM, worker, i).fraction();
        Duration::from_secs_f64((i as f64 + jitter) * interval)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::memory::turns;

    #[test]
    fn slow_worker_skips_whole_sequences() {
        assert_eq!([0, 92, 95, 120].map(|next| caught_up(next, 100, 1)), [92, 92, 95, 120]);
        assert_eq!([0, 7, 20, 80].map(|next| caught_up(next, 100, 20)), [80, 7, 80, 80]);
    }

    #[test]
    fn neighbouring_workers_and_templates_draw_different_numbers() {
        let draw = |(worker, i)| Rng::of(1, worker, i).below(u64::MAX);
        let all: BTreeSet<u64> = turns(20, 50).map(draw).collect();
        assert_eq!(all.len(), 1000);
    }

    #[test]
    fn choices_are_drawn_in_proportion_to_their_shares() {
        let choices = [(10, 'a'), (0, 'b'), (30, 'c'), (60, 'd')];
        let drawn = |i| mix(&mut Rng::of(1, 0, i), &choices);
        let count = |choice| (0..10_000).filter(|i| drawn(*i) == choice).count();
        assert_eq!(count('b'), 0);
        assert!(count('a').abs_diff(1000) < 150 && count('c').abs_diff(3000) < 200, "{}", count('a'));
    }

    #[test]
    fn parts_of_the_workers_are_equal_and_the_first_gets_the_remainder() {
        let parts =
            |workers| -> Vec<u32> { (0..workers).map(|worker| reserve(worker, workers, 3)).collect() };
        assert_eq!(parts(2), [0, 0]);
        assert_eq!(parts(3), [0, 1, 2]);
        assert_eq!(parts(8), [0, 0, 0, 0, 1, 1, 2, 2]);
    }

    #[test]
    fn unique_numbers_are_unique() {
        let numbers: BTreeSet<i64> = turns(7, 50).map(|(worker, i)| unique(worker, 7, i)).collect();
        assert_eq!(numbers, (1..=350).collect());
    }

    #[test]
    fn every_worker_starts_one_operation_per_interval() {
        let pace = Pace { seed: 1, workers: 10, rate: 100.0 };
        for (worker, i) in turns(10, 100) {
            let tenths = pace.intended(worker, i).as_secs_f64() * 10.0;
            assert_eq!(tenths.floor(), i as f64, "worker {worker}, operation {i}");
        }
        assert_ne!(pace.intended(0, 0), pace.intended(1, 0));
    }
}
