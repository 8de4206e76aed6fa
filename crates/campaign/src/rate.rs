//! How often a bug appears at least, and how many runs have to pass before chance no longer explains its absence.

/// The rate is below its bound in at most this share of cases.
const DOUBT: f64 = 0.05;
/// No bound is lower, so that retests come to an end. A rarer bug can be taken for fixed.
const RAREST: f64 = 0.05;
/// More retests hardly raise the bound.
const MOST_RUNS: u32 = 100;
/// The steps of the bisection, which gives six digits.
const HALVINGS: u32 = 20;

/// The retests of a bug on builds that have it. The run that found it is not among them: it was chosen because it failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Rate {
    pub failed: u32,
    pub runs: u32,
}

impl Rate {
    /// The retests of both.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self { failed: self.failed.saturating_add(other.failed), runs: self.runs.saturating_add(other.runs) }
    }

    /// The lower bound of Clopper and Pearson.
    pub fn at_least(self) -> f64 {
        let runs = self.runs.min(MOST_RUNS);
        let failed = u64::from(self.failed.min(self.runs)) * u64::from(runs) / u64::from(self.runs.max(1));

        let mut bounds = RAREST..1.0;
        for _ in 0..HALVINGS {
            let middle = f64::midpoint(bounds.start, bounds.end);
            match chance_of_fewer(failed as u32, runs, middle) > 1.0 - DOUBT {
                true => bounds.start = middle,
                false => bounds.end = middle,
            }
        }
        bounds.start
    }

    /// How many runs in a row a build with the bug passes with at most this chance.
    pub fn passes_needed(self, risk: f64) -> u32 {
        (risk.ln() / (1.0 - self.at_least()).ln()).ceil() as u32
    }
}

/// The chance that fewer than so many of the runs fail at this rate.
fn chance_of_fewer(failed: u32, runs: u32, rate: f64) -> f64 {
    let mut exactly = (1.0 - rate).powi(runs as i32);
    let mut sum = 0.0;
    for count in 0..failed {
        sum += exactly;
        exactly *= f64::from(runs - count) / f64::from(count + 1) * rate / (1.0 - rate);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bound_agrees_with_the_cases_that_have_a_formula() {
        for runs in [2, 5, 20, 100] {
            let always = Rate { failed: runs, runs };
            assert!((always.at_least() - DOUBT.powf(1.0 / f64::from(runs))).abs() < 1e-5, "{runs}");
        }

        // Nine or ten of ten runs fail.
        let rate = Rate { failed: 9, runs: 10 }.at_least();
        assert!((10.0 * rate.powi(9) * (1.0 - rate) + rate.powi(10) - DOUBT).abs() < 1e-5);
    }

    #[test]
    fn bug_that_has_not_repeated_has_the_lowest_rate() {
        for runs in [0, 5, u32::MAX] {
            assert_eq!(Rate { failed: 0, runs }.passes_needed(0.05), 59);
        }
    }
}
