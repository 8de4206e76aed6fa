//! The variants in the list of an exploration, and the order in which a night draws them.
//!
//! The list is divided into *series*, one for each cell and kind of run. Each has a fixed share of the runs, so that a kind with
//! many variants does not crowd out one with few. The least tried series comes first, and in a series the least tried entry.
//! No entry is drawn twice before all others of its series, so one that is far behind cannot take a whole night.

use std::collections::BTreeMap;

use campaign::{Approach, ListRecord, Tries};
use internal::lists::Order;

use super::space::Space;
use crate::campaign::plan::number;
use crate::plan::arguments::Arguments;

/// The runs of each kind in a round, which is what `--seeds` counts. Among equally tried kinds, this is their order.
///
/// A default run finds the most bugs. The crash test of a cluster needs the longest time that is left, and would be passed over later.
/// The second crash test has one node.
const SHARES: [(Approach, u32); 10] = [
    (Approach::Default, 1),
    (Approach::Crashes, 1),
    (Approach::Scenarios, 2),
    (Approach::Sites, 2),
    (Approach::Data, 2),
    (Approach::Crashes, 1),
    (Approach::Recovery, 2),
    (Approach::Steps, 3),
    (Approach::Workloads, 2),
    (Approach::Faults, 2),
];

/// A night varies values and the company of faults for so many runs of a series, and then only seeds. Each variant takes time to plan.
const MOST_VARIED_RUNS: usize = 32;

struct Entry {
    name: String,
    options: Arguments,
    tries: Tries,
}

pub(super) struct Series<'a> {
    pub(super) space: &'a Space<'a>,
    pub(super) approach: Approach,
    share: u32,
    entries: Vec<Entry>,
}

/// What one run tries.
pub(super) struct Draw {
    pub(super) entries: Vec<String>,
    pub(super) options: Arguments,
}

/// The series of all that is possible tonight.
pub(super) fn all_series<'a>(spaces: &'a [Space<'a>], record: &ListRecord) -> Vec<Series<'a>> {
    let mut all: Vec<Series<'a>> = Vec::new();
    for (approach, share) in SHARES {
        for space in spaces {
            let share = share * space.base.weight;
            let mut variants = space.variants(approach);

            // A cluster whose crash test never fits into a night must not keep back those of one node.
            let is_same = |other: &Series<'_>| other.approach == approach && std::ptr::eq(other.space, space);
            let earlier = all.iter().position(is_same);
            if approach == Approach::Crashes && variants.iter().any(|options| options.nodes.is_some()) {
                variants.retain(|options| options.nodes.is_some() == earlier.is_none());
            } else if let Some(earlier) = earlier {
                all[earlier].share += share;
                continue;
            }

            let entries = entries(space, approach, &variants, record.get(&space.base.cell.target));
            all.extend((!entries.is_empty()).then_some(Series { space, approach, share, entries }));
        }
    }
    all
}

fn entries(
    space: &Space<'_>,
    approach: Approach,
    variants: &[Arguments],
    record: Option<&BTreeMap<String, Tries>>,
) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    for options in variants {
        let name = name(space, approach, options);
        if entries.iter().all(|other| other.name != name) {
            let tries = record.and_then(|own| own.get(&name)).copied().unwrap_or_default();
            entries.push(Entry { name, options: options.clone(), tries });
        }
    }
    entries
}

/// `crash states --budget=20s --nodes=3`. It lacks what follows from the description, so that it outlasts a change of that.
fn name(space: &Space<'_>, approach: Approach, options: &Arguments) -> String {
    let given = &space.base.arguments;
    let of_cell = Arguments {
        workload: given.workload.clone(),
        nemesis: given.nemesis.clone(),
        nodes: given.nodes.clone(),
        ..Arguments::default()
    };

    let mut own = Arguments { time_limit: None, ..options.clone() };
    own.sweep.crashes = false;
    own.sweep.jobs = None;
    own.options.min_cases = None;
    if own.options.situations.take().is_some() {
        own.nemesis.clear();
    }

    let words = std::iter::once(approach.to_string()).chain(own.over(&of_cell).words());
    Vec::from_iter(words).join(" ")
}

/// The indexes of the series that give the runs of one round. It begins with the default runs.
pub(super) fn round(all: &[Series<'_>]) -> Vec<usize> {
    let mut places = Vec::new();
    for (index, series) in all.iter().enumerate() {
        for run in 0..series.share {
            let is_later = series.approach != Approach::Default || run > 0;
            let rounds = (series.earlier_runs() as f64 + f64::from(run)) / f64::from(series.share);
            places.push((is_later, if is_later { rounds } else { 0.0 }, index));
        }
    }

    places.order_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
    places.into_iter().map(|(_, _, index)| index).collect()
}

impl Series<'_> {
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| entry.name.as_str())
    }

    fn entries_per_run(&self) -> usize {
        if self.approach == Approach::Faults { self.space.faults_per_run() } else { 1 }
    }

    /// The number of runs that have each entry once.
    pub(super) fn runs_per_pass(&self) -> usize {
        self.entries.len().div_ceil(self.entries_per_run())
    }

    fn earlier_runs(&self) -> usize {
        self.entries.iter().map(|entry| entry.tries.tried as usize).sum::<usize>() / self.entries_per_run()
    }

    /// What the run of this series tries that has so many before it in this night.
    pub(super) fn draw(&self, before: usize, origin: u64) -> Draw {
        let runs = self.runs_per_pass();
        let before = before % MOST_VARIED_RUNS.next_multiple_of(runs);

        // Faults meet other faults in each pass.
        let shuffled = |entry: &Entry| {
            let pass = entry.tries.tried as usize + before / runs;
            number(&[&origin.to_string(), &pass.to_string(), &entry.name])
        };
        let mut order = Vec::from_iter(&self.entries);
        order.sort_by_cached_key(|entry| {
            (entry.tries, (self.approach == Approach::Faults).then(|| shuffled(entry)))
        });

        let size = self.entries_per_run();
        let drawn = Vec::from_iter(order.into_iter().skip(before % runs * size).take(size));
        let variants = Vec::from_iter(drawn.iter().map(|entry| &entry.options));
        Draw {
            entries: drawn.iter().map(|entry| entry.name.clone()).collect(),
            options: self.space.options(self.approach, &variants, self.earlier_runs() + before, origin),
        }
    }
}
