//! The measurements of two sides, with the statistics of a release check: the median ratio of pairs of runs, and its interval.
//!
//! A figure that one side lacks is not compared, and no other takes its place.

use ::campaign::{Figures, Ratios, Row, Trend, by_cell};
use internal::lists::Order;
use serde::Serialize;

/// Smaller values count as this one, because zero has no ratio.
const LEAST: f64 = 1e-3;
/// The same for the percentage of unserved operations, so that a single failure is no large change.
const LEAST_PERCENT: f64 = 0.01;

/// Something that every run measures.
pub(super) struct Measure {
    pub(super) name: &'static str,
    unit: &'static str,
    higher_is_better: bool,
    get: fn(&Figures) -> Option<f64>,
}

pub(super) const MEASURES: [Measure; 6] = [
    Measure { name: "throughput", unit: "/s", higher_is_better: true, get: |run| run.ok_per_s },
    Measure::of_time("latency", |run| run.all_p50_ms),
    Measure::of_time("latency-p99", |run| run.all_p99_ms),
    Measure::of_time("without-service", |run| run.unserved_ms),
    Measure::of_time("recovery", |run| run.served_after_heal_ms),
    Measure {
        name: "unserved",
        unit: " %",
        higher_is_better: false,
        get: |run| Some((run.unserved_share? * 100.0).max(LEAST_PERCENT)),
    },
];

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Difference {
    pub(super) measurement: &'static str,
    /// The median of the earlier runs, and that value after the change.
    pub(super) before: f64,
    pub(super) after: f64,
    /// The change as a share: -0.1 for a tenth less.
    pub(super) change: f64,
    /// The ratios of the costs: above 1 the later side is worse.
    #[serde(flatten)]
    pub(super) ratios: Ratios,
    pub(super) remark: String,
    #[serde(skip)]
    pub(super) unit: &'static str,
    /// Whether a combination has lost the figure, so that it cannot show that a limit is kept.
    #[serde(skip)]
    pub(super) is_partial: bool,
}

impl Measure {
    const fn of_time(name: &'static str, get: fn(&Figures) -> Option<f64>) -> Self {
        Self { name, unit: " ms", higher_is_better: false, get }
    }

    /// Whether any of the runs has measured it.
    pub(super) fn is_in(&self, runs: &[Row]) -> bool {
        runs.iter().any(|row| self.of(row).is_some())
    }

    /// The runs of a combination are paired in the order of their seeds.
    pub(super) fn difference(&self, before: &[Row], after: &[Row]) -> Option<Difference> {
        let later = by_cell(after.iter().filter(|row| row.result.is_some()));

        let mut pairs = Vec::new();
        let mut is_partial = false;
        for (cell, earlier) in by_cell(before) {
            let Some(later) = later.get(cell) else { continue };
            let [old, new] = [&earlier, later].map(|rows| self.by_seed(rows));
            is_partial |= new.is_empty() && !old.is_empty();
            pairs.extend(old.into_iter().zip(new));
        }

        let cost = |ratio: f64| if self.higher_is_better { ratio.recip() } else { ratio };
        let ratios = Ratios::of(pairs.iter().map(|(old, new)| cost(new / old)).collect(), 1);
        let factor = cost(ratios.ratio?);

        pairs.order_by(|one, other| one.0.total_cmp(&other.0));
        let before = pairs[pairs.len() / 2].0;
        let remark = match ratios.trend(ratios.interval) {
            None => "too few runs to tell",
            Some(Trend::Same) => "no clear difference",
            Some(Trend::Worse) => "worse",
            Some(Trend::Better) => "better",
        };
        Some(Difference {
            measurement: self.name,
            before,
            after: before * factor,
            change: factor - 1.0,
            ratios,
            remark: remark.to_owned(),
            unit: self.unit,
            is_partial,
        })
    }

    fn of(&self, row: &Row) -> Option<f64> {
        (self.get)(&row.result.as_ref()?.figures).map(|value| value.max(LEAST))
    }

    fn by_seed(&self, rows: &[&Row]) -> Vec<f64> {
        let mut rows = rows.to_vec();
        rows.order_by_key(|row| row.planned.seed);
        rows.into_iter().filter_map(|row| self.of(row)).collect()
    }
}
