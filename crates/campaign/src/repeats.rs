//! The statistics of a comparison: whether the repeats of a run prove that the tested build is worse, and whether more could.
//!
//! The builds are compared only after whole rounds, because a look after each run would let chance decide.

use serde::{Deserialize, Serialize};

use super::rate::Rate;
use super::share::Share;

/// The chance that something which both builds have equally often is called a regression in one cell. The rounds share it.
pub const LEVEL_PERCENT: u32 = 1;
/// So many repeats on each build can prove a regression.
pub const FIRST_ROUND: usize = 5;

pub(super) struct Round {
    /// On each build, with those of the earlier rounds.
    pub(super) runs: usize,
    /// A chance up to this one proves a regression,
    proof: f64,
    /// and one up to this calls for the next round.
    suspicion: f64,
}

/// The first round proves nothing. It only dismisses a difference in a figure, which is usually noise.
pub(super) const ROUNDS: [Round; 4] = [
    Round { runs: 2, proof: 0.0, suspicion: 0.6 },
    Round { runs: FIRST_ROUND, proof: 0.004, suspicion: 0.25 },
    Round { runs: 10, proof: 0.003, suspicion: 0.11 },
    Round { runs: 20, proof: 0.003, suspicion: 0.0 },
];

/// How often a symptom appeared in the repeats of one of its runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeats {
    pub standing: Standing,
    pub here: Rate,
    pub baseline: Rate,
    /// Its usual extent here and on the baseline, if these are not alike.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extents: Option<[Share; 2]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standing {
    /// It is clearly more frequent or larger than on the baseline.
    Regression,
    /// The baseline has it too. If it is tolerated, then about as often and to a like extent.
    Old,
    /// It is tolerated, too rare to compare, and small.
    Rare,
    Undecided,
}

impl Repeats {
    pub fn is_regression(&self) -> bool {
        self.standing == Standing::Regression
    }
}

/// What the rounds so far have shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    Proven,
    /// Each build needs so many repeats in all.
    Open(usize),
    /// Further rounds would hardly prove anything.
    Ended,
}

/// The extents in the repeats, here and on the baseline, in the order of their numbers.
pub(super) struct Extents(pub(super) [Vec<Share>; 2]);

impl Extents {
    /// `signs` are the ways in which a run can be bad.
    pub(super) fn progress(&self, rounds: &[Round], signs: &[&dyn Fn(Share) -> bool]) -> Progress {
        let made = self.0[0].len().min(self.0[1].len());
        let least_chance = |round: &Round| {
            signs.iter().map(|is_bad| chance(self.rates(round.runs, is_bad))).fold(1.0, f64::min)
        };

        // Another symptom of the same run may have called for further rounds.
        let (done, further) = rounds.split_at(rounds.partition_point(|round| round.runs <= made));
        if done.iter().any(|round| least_chance(round) <= round.proof) {
            return Progress::Proven;
        }

        let is_suspect = done.last().is_none_or(|round| least_chance(round) <= round.suspicion);
        further.first().filter(|_| is_suspect).map_or(Progress::Ended, |round| Progress::Open(round.runs))
    }

    /// Among at most so many first runs of each build.
    pub(super) fn rates(&self, runs: usize, is_bad: &dyn Fn(Share) -> bool) -> [Rate; 2] {
        self.0.each_ref().map(|all| {
            let first = &all[..all.len().min(runs)];
            Rate {
                failed: first.iter().filter(|share| is_bad(**share)).count() as u32,
                runs: first.len() as u32,
            }
        })
    }
}

/// Fisher's exact test: the chance that at least so many of all failures are here, if the builds do not differ.
fn chance([here, baseline]: [Rate; 2]) -> f64 {
    let failed = here.failed + baseline.failed;
    let ways = |own: u32| choices(here.runs, own) * choices(baseline.runs, failed - own);

    (here.failed..=failed).map(ways).sum::<f64>() / choices(here.runs + baseline.runs, failed)
}

fn choices(all: u32, some: u32) -> f64 {
    (0..some).map(|before| f64::from(all.saturating_sub(before)) / f64::from(before + 1)).product()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chance_is_that_of_the_hypergeometric_distribution() {
        let of_five = |here, baseline| chance([here, baseline].map(|failed| Rate { failed, runs: 5 }));

        for (found, expected) in
            [(of_five(4, 0), 5.0 / 210.0), (of_five(4, 1), 26.0 / 252.0), (of_five(0, 3), 1.0)]
        {
            assert!((found - expected).abs() < 1e-12, "{found} is not {expected}");
        }
    }

    #[test]
    fn rounds_share_the_level() {
        let risk: f64 = ROUNDS.iter().map(|round| round.proof).sum();
        assert!(risk * 100.0 <= f64::from(LEVEL_PERCENT) + 1e-9);
    }
}
