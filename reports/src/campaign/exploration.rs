//! What an exploring campaign has tried, in words.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use campaign::{Dimension, FailedSamples, Row, Summary, Tried, steps_of};
use internal::lists::Order;

use crate::text::{joined, plural};

/// How many of the entries that were only tried a page names.
const MOST_EXAMPLES: usize = 12;

pub(super) fn cut_off(runs: &[Row]) -> Option<String> {
    let count = runs.iter().filter(|row| row.is_cut_off()).count();
    (count > 0).then(|| format!("The end of --budget cut off {}.", plural(count, "run")))
}

/// Of each target, those of the run that has found the most limits.
pub(crate) fn failed_samples(summary: &Summary) -> BTreeMap<&str, &FailedSamples> {
    let mut all = BTreeMap::new();
    for (row, result) in summary.results() {
        let Some(own) = result.coverage.as_ref().and_then(|run| run.samples.as_ref()) else { continue };
        let most = all.entry(row.planned.cell.target.as_str()).or_insert(own);
        *most = std::cmp::max_by_key(own, *most, |one| (one.changed.len(), one.limits.len()));
    }
    all
}

/// A system that changes what it has accepted may well have a bug.
pub(super) fn changed_samples(summary: &Summary) -> impl Iterator<Item = String> {
    let first = |(target, samples): (&str, &FailedSamples)| {
        Some(format!("A sample came back changed from {target}. {}", samples.changed.first()?))
    };
    failed_samples(summary).into_iter().filter_map(first)
}

/// One sentence for each target that fails on a disk that the user has not asked for.
pub(super) fn strict_disk_failures(summary: &Summary) -> impl Iterator<Item = String> {
    let mut sentences = BTreeMap::new();
    for (row, _) in summary
        .results()
        .filter(|(_, result)| result.figures.sweep.is_some_and(|sweep| sweep.strict_findings > 0))
    {
        let target = &row.planned.cell.target;
        sentences.entry(target).or_insert_with(|| {
            format!(
                "A crash test of {target} (seed {}) failed on a disk less orderly than ext4. That is a violation only with `--disk strict`.",
                row.planned.seed
            )
        });
    }
    sentences.into_values()
}

/// One sentence for each target whose nodes have crashed only on disks that the user has not asked for.
pub(super) fn crashes_on_disks_for_steps(summary: &Summary) -> impl Iterator<Item = String> {
    let mut places: BTreeMap<&str, BTreeSet<bool>> = BTreeMap::new();
    for (row, _) in summary.results().filter(|(_, result)| result.kinds.iter().any(|kind| kind == "crash")) {
        let is_for_steps = row.coverage().is_some_and(|run| run.has_disks_for_steps);
        places.entry(&row.planned.cell.target).or_default().insert(is_for_steps);
    }

    places.into_iter().filter(|(_, places)| !places.contains(&false)).map(|(target, _)| {
        format!(
            "Nodes of {target} crashed only on the simulated disk that shows file steps, and in no run on an ordinary disk."
        )
    })
}

/// A rare file step, and what was done at it. Each list is joined by commas.
pub(crate) struct StepRow {
    pub(crate) target: String,
    pub(crate) name: String,
    pub(crate) tonight: String,
    pub(crate) earlier: String,
    /// What other steps of the target have had, and this one has not.
    pub(crate) missing: String,
}

pub(crate) fn steps(summary: &Summary) -> Vec<StepRow> {
    let all = summary.plan.exploration.iter().flat_map(|night| night.all_steps(&summary.runs));
    let of_night = steps_of(&summary.runs);
    let listed = |names: BTreeSet<String>| Vec::from_iter(names).join(", ");

    let mut rows = Vec::new();
    for (target, steps) in all {
        let possible = BTreeSet::from_iter(steps.values().flatten().cloned());
        for (name, done) in steps {
            let tonight =
                of_night.get(&target).and_then(|steps| steps.get(&name)).cloned().unwrap_or_default();
            rows.push(StepRow {
                target: target.clone(),
                name,
                earlier: listed(&done - &tonight),
                missing: listed(&possible - &done),
                tonight: listed(tonight),
            });
        }
    }
    rows
}

/// How far all nights have got in the list of one target.
pub(crate) struct ListRow<'a> {
    pub(crate) target: &'a str,
    pub(crate) completed: usize,
    /// The entries that were tried and never completed, the most tried first.
    pub(crate) only_tried: Vec<&'a str>,
    pub(crate) untried: usize,
}

impl ListRow<'_> {
    /// The first of the entries that were only tried.
    pub(crate) fn examples(&self) -> String {
        let shown = self.only_tried.len().min(MOST_EXAMPLES);
        let rest = if shown < self.only_tried.len() { ", …" } else { "" };
        self.only_tried[..shown].join(", ") + rest
    }
}

pub(crate) fn list_rows(summary: &Summary) -> Vec<ListRow<'_>> {
    let mut rows = Vec::new();
    for (target, size) in summary.plan.exploration.iter().flat_map(|night| &night.list_sizes) {
        let entries = summary.entries.get(target).into_iter().flatten();
        let (completed, mut only_tried): (Vec<_>, Vec<_>) =
            entries.partition(|(_, tries)| tries.completed > 0);
        only_tried.order_by_key(|(_, tries)| Reverse(tries.tried));

        rows.push(ListRow {
            target,
            completed: completed.len(),
            untried: size.saturating_sub(completed.len() + only_tried.len()),
            only_tried: only_tried.into_iter().map(|(name, _)| name.as_str()).collect(),
        });
    }
    rows
}

/// The aspects of each target and dimension, in this order.
pub(crate) fn grouped(tried: &[Tried]) -> impl Iterator<Item = &[Tried]> {
    let place = |one: &Tried| (one.aspect.target.clone(), one.aspect.dimension);
    tried.chunk_by(move |one, next| place(one) == place(next))
}

/// `4 of 20 workloads, 12 of 28 faults`, of those that are possible. Empty for other campaigns.
pub fn extent(tried: &[Tried]) -> String {
    let dimensions = BTreeSet::from_iter(tried.iter().map(|one| one.aspect.dimension));
    let share = |dimension: Dimension| {
        let all = tried.iter().filter(|one| one.aspect.dimension == dimension);
        let tested = all.clone().filter(|one| one.tested > 0).count();
        let possible = all.filter(|one| one.tested > 0 || one.aspect.obstacle.is_none()).count();
        match possible {
            0 => String::new(),
            1 => format!("{tested} of 1 {}", singular(dimension)),
            _ => format!("{tested} of {possible} {dimension}"),
        }
    };

    let shares = Vec::from_iter(dimensions.into_iter().map(share));
    joined(&Vec::from_iter(shares.iter().map(String::as_str)), ", ")
}

fn singular(dimension: Dimension) -> &'static str {
    match dimension {
        Dimension::Approach => "kind of run",
        Dimension::Workload => "workload",
        Dimension::Fault => "fault",
        Dimension::Variation => "variation",
        Dimension::Situation => "kind of generated scenario",
        Dimension::Value => "value",
    }
}

/// Why an aspect was not tested; `None` if it was.
pub(crate) fn shortfall(one: &Tried) -> Option<&str> {
    Some(match (&one.aspect.obstacle, one.aspect.dimension) {
        _ if one.tested > 0 => return None,
        (Some(obstacle), _) => obstacle,
        (None, Dimension::Situation) => "not reached in this campaign",
        (None, _) if one.attempted == 0 => "left for another campaign",
        (None, Dimension::Fault) => "planned, but without an effect",
        (None, _) => "its runs decided nothing",
    })
}
