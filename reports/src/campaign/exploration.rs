//! Whether what an exploring campaign has tried is enough for the night as a whole.
//!
//! Its plan is longer than its time, and single runs may cover too little. So only this file can call a night `unknown`
//! for lack of coverage.

use std::collections::{BTreeMap, BTreeSet};

use formats::campaign::{Dimension, FailedSamples, Row, Status, Summary, Tried, group_by};

use crate::text::{joined, plural};

/// Why the coverage of a night is too low, in one sentence for each reason.
pub(super) fn gaps(tried: &[Tried], runs: &[Row]) -> Vec<String> {
    let targets = BTreeSet::from_iter(tried.iter().map(|one| one.aspect.target.as_str()));
    let by_target = group_by(runs, |row| &row.planned.cell.target);

    let gap = |target: &str| {
        let rows = by_target.get(target).map_or(&[][..], Vec::as_slice);
        let is_its_fault =
            |one: &&Tried| one.aspect.target == target && one.aspect.dimension == Dimension::Fault;
        let faults = Vec::from_iter(tried.iter().filter(is_its_fault));

        let reason = too_few_results(rows).or_else(|| without_effect(&faults))?;
        Some(format!("The night has covered too little of {target}: {reason}."))
    };
    targets.into_iter().filter_map(gap).collect()
}

fn too_few_results(rows: &[&Row]) -> Option<String> {
    let decided = rows.iter().filter(|row| row.status.is_decided()).count();
    let low = rows.iter().filter(|row| row.status == Status::LowCoverage && !row.is_cut_off()).count();

    if rows.iter().all(|row| row.is_cut_off()) {
        return Some("no run has ended; use a longer --budget".to_owned());
    }
    (low > decided).then(|| format!("{low} of {} had low coverage", plural(rows.len(), "run")))
}

/// The rule of a single run: every fault that the user has named needs an effect, and one of the others.
fn without_effect(faults: &[&Tried]) -> Option<String> {
    let is_missed = |one: &&&Tried| one.aspect.is_required && one.tested == 0;
    let missed = Vec::from_iter(faults.iter().filter(is_missed).map(|one| format!("`{}`", one.aspect.name)));
    if !missed.is_empty() {
        return Some(format!("{} had no effect in any run", missed.join(", ")));
    }

    let has_faults = faults.iter().any(|one| one.aspect.obstacle.is_none());
    let has_effect = faults.iter().any(|one| one.tested > 0);
    (has_faults && !has_effect).then(|| "no fault had an effect in any run".to_owned())
}

pub(super) fn cut_off(runs: &[Row]) -> Option<String> {
    let count = runs.iter().filter(|row| row.is_cut_off()).count();
    (count > 0).then(|| {
        format!("The end of --budget cut off {}; allow more time, or lower --jobs.", plural(count, "run"))
    })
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
        if possible == 0 { String::new() } else { format!("{tested} of {possible} {dimension}") }
    };

    let shares = Vec::from_iter(dimensions.into_iter().map(share));
    joined(&Vec::from_iter(shares.iter().map(String::as_str)), ", ")
}

/// Why an aspect was not tested; `None` if it was.
pub(crate) fn shortfall(one: &Tried) -> Option<&str> {
    Some(match (&one.aspect.obstacle, one.aspect.dimension) {
        _ if one.tested > 0 => return None,
        (Some(obstacle), _) => obstacle,
        (None, Dimension::Situation) => "not reached in this night",
        (None, _) if one.attempted == 0 => "left for another night",
        (None, Dimension::Fault) => "planned, but without an effect",
        (None, _) => "its runs decided nothing",
    })
}
