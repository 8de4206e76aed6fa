//! The differences that a release check would repeat, between two sets of runs that cannot be repeated.

use std::collections::BTreeSet;

use internal::lists::Order;
use serde::Serialize;

use super::figure::Figure;
use super::sample::{Sample, SampledFailure, Source};
use super::share::Share;
use super::summary::{Row, by_cell};
use super::symptom::Symptom;

/// Something that is worse in the later runs of a cell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Worsening {
    pub cell: String,
    #[serde(flatten)]
    pub symptom: Symptom,
    pub before: Share,
    pub after: Share,
    /// Whether it is a violation that the earlier runs lack.
    pub is_new_failure: bool,
}

impl Worsening {
    /// In the cells that both sides have. A symptom counts with its largest extent, and a figure with its median.
    pub fn between(before: &[Row], after: &[Row]) -> Vec<Self> {
        let earlier = by_cell(before.iter().filter(|row| row.measured().is_some()));

        let mut all = Vec::new();
        for (cell, later) in by_cell(after) {
            let Some(earlier) = earlier.get(cell) else { continue };
            all.extend(Self::of_failures(cell, [earlier, &later]));
            all.extend(Self::of_figures(cell, [earlier, &later]));
        }
        all
    }

    fn of_failures(cell: &str, sides: [&[&Row]; 2]) -> Vec<Self> {
        let has_failures = |sample: &Sample<'_>| !sample.failures.is_empty();
        let samples =
            sides.map(|rows| Vec::from_iter(rows.iter().copied().map(Sample::of).filter(has_failures)));
        let compared = |failure: &SampledFailure<'_>| {
            let [before, after] = samples.each_ref().map(|side| {
                side.iter()
                    .filter_map(|sample| sample.like(failure))
                    .map(SampledFailure::extent)
                    .max_by(Share::by_size)
            });
            let after = after.filter(|after| before.is_none_or(|before| !after.is_like(before)))?;

            let is_new_failure = before.is_none() && failure.source == Source::Violation;
            Some(Self {
                cell: cell.to_owned(),
                symptom: failure.symptom.clone(),
                before: before.unwrap_or_default(),
                after,
                is_new_failure,
            })
        };

        let mut listed = BTreeSet::new();
        let failures = samples[1].iter().flat_map(|sample| &sample.failures);
        failures.filter(|failure| listed.insert(&failure.symptom)).filter_map(compared).collect()
    }

    fn of_figures(cell: &str, sides: [&[&Row]; 2]) -> Vec<Self> {
        let compared = |figure: Figure| {
            let [before, after] = sides.map(|rows| {
                let mut shares = Vec::from_iter(rows.iter().filter_map(|row| figure.of(row.measured()?)));
                shares.order_by(Share::by_size);
                shares.get(shares.len() / 2).copied()
            });
            let (before, after) =
                before.zip(after).filter(|(before, after)| figure.is_worse(*after, *before))?;
            Some(Self {
                cell: cell.to_owned(),
                symptom: figure.symptom(),
                before,
                after,
                is_new_failure: false,
            })
        };

        let mut listed = BTreeSet::new();
        let figures = sides[1].iter().filter_map(|row| row.measured()).flat_map(Figure::all_of);
        figures.filter(|figure| listed.insert(figure.symptom())).filter_map(compared).collect()
    }
}
