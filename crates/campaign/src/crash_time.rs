//! How long a crash test needs for a verdict, by what campaigns have seen of the same system with as many nodes.

use std::time::Duration;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::plan::{Cell, Figures, PlanHeader};
use super::summary::Row;

/// A recording with its controls starts the nodes about six times, and each of ten states twice.
const STARTS: u32 = 26;

/// The latest measurements of one system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashTime {
    /// The date of the first of them. A slow night must not keep crash tests out for ever.
    pub date: Date,
    /// See [`judge::crash_test::SweepFigures::verdict_ms`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict_ms: Option<u64>,
    /// The usual recovery from a fault in a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_ms: Option<u64>,
}

impl CrashTime {
    /// The time for a recording and ten states; zero if nothing was seen. `rows` are the runs of the campaign so far.
    pub fn needed(plan: &PlanHeader, rows: &[Row], cell: &Cell) -> Duration {
        Self::after(plan, rows, cell).map_or(Duration::ZERO, Self::for_verdict)
    }

    pub(super) fn key(cell: &Cell) -> String {
        format!("{}/{}", cell.target, cell.nodes)
    }

    pub(super) fn after(plan: &PlanHeader, rows: &[Row], cell: &Cell) -> Option<Self> {
        let is_alike = |row: &&Row| {
            let other = &row.planned.cell;
            other.target == cell.target && other.nodes == cell.nodes && !row.only_compares()
        };
        let results = rows.iter().filter(is_alike).flat_map(|row| &row.result);

        let unseen = Self { date: plan.date, verdict_ms: None, recovery_ms: None };
        let before = plan.past.crash_times.get(&Self::key(cell)).copied().unwrap_or(unseen);
        Some(results.fold(before, |time, result| time.with(&result.figures))).filter(|time| *time != unseen)
    }

    fn with(self, figures: &Figures) -> Self {
        Self {
            date: self.date,
            verdict_ms: figures.sweep.and_then(|sweep| sweep.verdict_ms).or(self.verdict_ms),
            recovery_ms: figures.served_after_heal_ms.map(|ms| ms as u64).or(self.recovery_ms),
        }
    }

    fn for_verdict(self) -> Duration {
        let of_starts = Duration::from_millis(self.recovery_ms.unwrap_or(0)).saturating_mul(STARTS);
        self.verdict_ms.map_or(of_starts, Duration::from_millis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use judge::crash_test::Sweep;

    #[test]
    fn crash_test_says_more_than_a_recovery() {
        let unseen = CrashTime { date: Date::default(), verdict_ms: None, recovery_ms: None };
        let run = Figures { served_after_heal_ms: Some(5000.0), ..Figures::default() };
        let crash_test = |state_ms| {
            let sweep = Sweep { recording_ms: 20_000, state_ms, ..Sweep::default() };
            Figures { sweep: Some(sweep.figures()), ..Figures::default() }
        };

        assert_eq!(unseen.with(&run).for_verdict().as_secs(), 130);
        assert_eq!(unseen.with(&crash_test(3000)).with(&run).for_verdict().as_secs(), 50);
        assert_eq!(
            unseen.with(&crash_test(0)).for_verdict().as_secs(),
            60,
            "it was cut off before any state"
        );
    }
}
