//! How much of a run has a symptom, and when two such extents are alike.

use std::cmp::Ordering;
use std::fmt;

use checker::Extent;
use internal::text::grouped;
use judge::text::plural;
use serde::{Deserialize, Serialize};

/// A like extent is at most so many times the share,
const FACTOR: f64 = 5.0;
/// or so many operations more.
const FEW: u64 = 3;
/// A loss of nearly everything is not like one of at most half, although the factor may allow it.
const NEARLY_ALL: f64 = 0.9;
/// A failure that is too rare to compare is small below this share.
const SMALL: f64 = 0.01;
/// Requests fail more often if their odds have risen by this factor, and their share by this much.
const ODDS_FACTOR: f64 = 2.0;
const RISE: f64 = 0.005;
/// Failed requests of a chosen variant call for its run on the baseline from this share on.
const NOTABLE: f64 = 0.05;

/// So many of so many keys, operations or requests. What is only counted, such as a log line, has a `total` of 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub affected: u64,
    pub total: u64,
}

impl From<Extent> for Share {
    fn from(Extent { affected, total, .. }: Extent) -> Self {
        Self { affected, total }
    }
}

impl Share {
    pub fn times(affected: u64) -> Self {
        Self { affected, total: 0 }
    }

    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            affected: self.affected.saturating_add(other.affected),
            total: self.total.saturating_add(other.total),
        }
    }

    fn fraction(self) -> f64 {
        if self.total == 0 { 0.0 } else { self.affected as f64 / self.total as f64 }
    }

    pub(crate) fn by_size(&self, other: &Self) -> Ordering {
        self.fraction().total_cmp(&other.fraction()).then(self.affected.cmp(&other.affected))
    }

    pub(crate) fn is_small(self) -> bool {
        self.total > 0 && self.fraction() < SMALL
    }

    pub(crate) fn is_notable(self) -> bool {
        self.fraction() >= NOTABLE
    }

    /// Whether a failure of this extent is not much larger than an `earlier` one.
    pub(crate) fn is_like(self, earlier: Self) -> bool {
        let is_within_factor = match self.total.min(earlier.total) {
            0 => self.affected as f64 <= FACTOR * earlier.affected as f64,
            _ => self.fraction() <= FACTOR * earlier.fraction(),
        };
        let is_total_loss =
            self.fraction() >= NEARLY_ALL && earlier.fraction() <= 0.5 && self.affected > earlier.affected;

        (is_within_factor || self.affected <= earlier.affected.saturating_add(FEW)) && !is_total_loss
    }

    /// Whether more of these requests have failed than of the `earlier` ones. The odds can also rise where half have failed before.
    pub(crate) fn fails_more_than(self, earlier: Self) -> bool {
        let new = self.fraction();
        let old = earlier.fraction();
        let further = (new - old) * self.total as f64;

        new * (1.0 - old) > ODDS_FACTOR * old * (1.0 - new) && new > old + RISE && further > FEW as f64
    }
}

/// `24 of 1,200`, or `3 times`.
impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.affected, self.total) {
            (0, 0) => f.write_str("none"),
            (times, 0) => f.write_str(&plural(times as usize, "time")),
            (affected, total) => write!(f, "{} of {}", grouped(affected), grouped(total)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share((affected, total): (u64, u64)) -> Share {
        Share { affected, total }
    }

    #[test]
    fn like_is_five_times_the_share_or_a_few_more_but_never_a_total_loss() {
        let table = [
            ((50, 1000), (10, 1000), true),
            ((51, 1000), (10, 1000), false),
            ((100, 2000), (10, 1000), true),
            ((4, 20), (1, 1000), true),
            ((5, 20), (1, 1000), false),
            ((8, 8), (2, 8), false),
            ((8, 8), (7, 8), true),
            ((1, 1), (1, 10), true),
            ((3, 0), (0, 0), true),
            ((40, 0), (2, 0), false),
        ];
        for (new, old, expected) in table {
            assert_eq!(share(new).is_like(share(old)), expected, "{new:?} after {old:?}");
        }
    }

    #[test]
    fn requests_fail_more_if_the_odds_double_and_that_is_more_than_a_few() {
        let table = [
            ((333, 1000), (0, 1000), true),
            ((333, 1000), (100, 1000), true),
            ((800, 1000), (500, 1000), true),
            ((150, 1000), (100, 1000), false),
            ((3, 100), (0, 100), false),
            ((40, 10_000), (0, 10_000), false),
            ((40, 100), (0, 0), true),
        ];
        for (new, old, expected) in table {
            assert_eq!(share(new).fails_more_than(share(old)), expected, "{new:?} after {old:?}");
        }
    }
}
