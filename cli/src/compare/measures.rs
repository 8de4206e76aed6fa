//! What is compared, and by which figures of the runs.
//!
//! A figure must not hide a regression. So a latency includes the operations that were not served where their share has
//! changed. A figure that one side lacks is not compared, and no other takes its place.

use std::collections::BTreeMap;

use campaign::{Figures, Row};

/// Smaller values count as this one, because zero has no logarithm.
const LEAST: f64 = 1e-3;
/// The same for the percentage of unserved operations, so that a single failure is no large change.
const LEAST_PERCENT: f64 = 0.01;
/// Equal builds differ in their share of unserved operations, too. It has risen if it exceeds the earlier one by this much.
const RISE: f64 = 0.001;
/// It has clearly risen if it also has grown by this factor.
const CLEAR_FACTOR: f64 = 1.5;

type Figure = fn(&Figures) -> Option<f64>;

/// Something that every run measures.
pub(super) struct Measure {
    pub(super) name: &'static str,
    pub(super) unit: &'static str,
    pub(super) higher_is_better: bool,
    get: Figure,
    latency: Option<Latency>,
}

/// A quantile of the acknowledged operations.
struct Latency {
    /// The share of the operations above it.
    tail: f64,
    /// The same quantile of all operations.
    of_all: Figure,
}

impl Measure {
    const fn of_time(name: &'static str, get: Figure) -> Self {
        Self { name, unit: " ms", higher_is_better: false, get, latency: None }
    }
}

pub(super) const MEASURES: [Measure; 6] = [
    Measure {
        name: "throughput",
        unit: "/s",
        higher_is_better: true,
        get: |run| run.ok_per_s,
        latency: None,
    },
    Measure {
        latency: Some(Latency { tail: 0.5, of_all: |run| run.all_p50_ms }),
        ..Measure::of_time("latency", |run| run.response_p50_ms)
    },
    Measure {
        latency: Some(Latency { tail: 0.01, of_all: |run| run.all_p99_ms }),
        ..Measure::of_time("latency-p99", |run| run.response_p99_ms)
    },
    Measure::of_time("without-service", |run| run.unserved_ms),
    Measure::of_time("recovery", |run| run.served_after_heal_ms),
    Measure {
        name: "unserved",
        unit: " %",
        higher_is_better: false,
        get: |run| Some((run.unserved_share? * 100.0).max(LEAST_PERCENT)),
        latency: None,
    },
];

/// The values of a measure in the cells that both sides have.
#[derive(Default)]
pub(super) struct Values {
    /// The logarithms before and after, for each cell.
    pub(super) cells: Vec<[Vec<f64>; 2]>,
    /// Whether a latency has operations that were not served.
    pub(super) counts_unserved: bool,
    /// Whether a lower latency may be due to such operations.
    pub(super) has_more_unserved: bool,
    /// Why the values cannot show that a limit is kept.
    pub(super) blind_spot: Option<&'static str>,
}

impl Measure {
    pub(super) fn is_latency(&self) -> bool {
        self.latency.is_some()
    }

    /// Whether any of the runs has measured it.
    pub(super) fn is_in(&self, runs: &[Row]) -> bool {
        runs.iter().flat_map(|row| &row.result).any(|result| (self.get)(&result.figures).is_some())
    }

    pub(super) fn values(&self, before: &[Row], after: &[Row]) -> Values {
        let before = by_cell(before);
        let after = by_cell(after);

        let mut values = Values::default();
        for (cell, before) in &before {
            let Some(after) = after.get(cell) else { continue };
            let sides = [&before[..], &after[..]];

            let mut pair = sides.map(|runs| logarithms(self.get, runs));
            if let Some(latency) = &self.latency {
                latency.count_unserved(sides, &mut pair, &mut values);
            }
            match pair.each_ref().map(Vec::is_empty) {
                [false, false] => values.cells.push(pair),
                [false, true] => values.blind_spot = Some("a combination has no such figure any more"),
                [true, _] => {}
            }
        }
        values
    }
}

impl Latency {
    /// Replaces the values of a cell by those of all operations, if these show a change that the others hide.
    fn count_unserved(&self, sides: [&[Figures]; 2], pair: &mut [Vec<f64>; 2], values: &mut Values) {
        let shares = sides.map(|runs| Vec::from_iter(runs.iter().filter_map(|run| run.unserved_share)));
        if shares.iter().any(Vec::is_empty) {
            // A run without that share may have served all of its operations.
            if shares[1].iter().any(|share| *share > RISE) {
                values.has_more_unserved = true;
                values.blind_spot = Some("the earlier runs did not count unserved operations");
            }
            return;
        }

        let [before, after] = shares.map(|shares| mean(&shares));
        values.has_more_unserved |= after > before + RISE;
        let of_all = sides.map(|runs| logarithms(self.of_all, runs));
        if before > after * CLEAR_FACTOR + RISE && of_all.iter().all(|values| !values.is_empty()) {
            // The earlier latency lacks the operations that have become fast enough to succeed.
            *pair = of_all;
            values.counts_unserved = true;
            return;
        }
        if after <= before * CLEAR_FACTOR + RISE {
            return;
        }
        if before >= self.tail {
            values.blind_spot = Some("more operations were not served");
        }

        let change = |[before, after]: &[Vec<f64>; 2]| mean(after) - mean(before);
        if pair[1].is_empty() || change(&of_all) > change(pair) {
            *pair = of_all;
            values.counts_unserved = true;
        }
    }
}

fn by_cell(runs: &[Row]) -> BTreeMap<&str, Vec<Figures>> {
    let mut cells: BTreeMap<&str, Vec<Figures>> = BTreeMap::new();
    for row in runs {
        if let Some(result) = &row.result {
            cells.entry(&row.planned.cell.name).or_default().push(result.figures.clone());
        }
    }
    cells
}

fn logarithms(figure: Figure, runs: &[Figures]) -> Vec<f64> {
    runs.iter().filter_map(figure).map(|value| value.max(LEAST).ln()).collect()
}

pub(super) fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}
