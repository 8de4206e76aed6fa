//! Which runs the answer of a campaign needs, and the budget that has time for them.
//!
//! The estimates come from the runs that have ended, and are rather too long than too short.

use std::collections::BTreeSet;

use internal::lists::Order;

use super::age::SymptomAge;
use super::baseline::Purpose;
use super::exploration::Approach;
use super::plan::{PlanHeader, PlannedRun};
use super::repeats::FIRST_ROUND;
use super::requirements::Unshown;
use super::retests::MOST_IN_VAIN;
use super::speed::{ENOUGH_PAIRS, MOST_PAIRS, Speed};
use super::summary::{Row, Status};

/// The least that a run is expected to take besides its load.
const LEAST_OVERHEAD_S: f64 = 10.0;
/// The next campaign may meet a busier machine, or extend a load.
const MARGIN: f64 = 1.25;
/// A budget has time to repeat a known failure that is rare in so many cells.
const RARE_FAILURES: usize = 2;

/// The numbers of the planned runs that come before all repeats, and before speed without a limit.
///
/// A plan with an end needs all its runs. An open-ended one needs the upgrades, and one default run of each combination with a baseline.
pub fn deciding_runs<'a>(plan: &PlanHeader, runs: impl IntoIterator<Item = &'a PlannedRun>) -> BTreeSet<u32> {
    let mut bases = BTreeSet::new();
    let is_deciding = |run: &&'a PlannedRun| match (run.purpose, &run.step) {
        _ if plan.retested_by(run.run).is_some() => false,
        (Some(purpose), _) => purpose == Purpose::Upgrade,
        _ if !plan.is_open_ended() => true,
        (None, Some(step)) if step.approach == Approach::Default && run.earlier.is_none() => {
            plan.baselines.contains_key(&run.cell.target) && bases.insert(&step.base)
        }
        (None, _) => false,
    };
    runs.into_iter().filter(is_deciding).map(|run| run.run).collect()
}

/// In minutes: the time so far, and that of the deciding runs, repeats and pairs that are missing. `rows` include the runs without a result.
pub(super) fn needed(plan: &PlanHeader, rows: &[&Row], speeds: &[Speed], ages: &[SymptomAge]) -> Option<u64> {
    let numbers = deciding_runs(plan, rows.iter().map(|row| &row.planned));
    let deciding = Vec::from_iter(rows.iter().copied().filter(|row| numbers.contains(&row.planned.run)));
    let missing = deciding.iter().filter(|row| row.result.is_none() || row.is_cut_off());
    let mut missing = Vec::from_iter(missing.map(|row| expected_s(&row.planned, &deciding)));
    missing.extend(missing_repeats_s(rows, ages));

    let ended = || rows.iter().copied().filter(|row| row.result.is_some());
    let lacks_counterpart = |row: &&&Row| {
        plan.is_on_both_builds(&row.planned)
            && plan.tries_on_baseline(&row.planned, ended()).is_some_and(|tries| tries < MOST_IN_VAIN)
    };
    missing.extend(deciding.iter().filter(lacks_counterpart).map(|row| expected_s(&row.planned, &deciding)));

    for one in Unshown::blocked(rows.iter().copied()) {
        let repeats = one.repeats_left(plan, ended());
        missing.extend(std::iter::repeat_n(expected_s(&one.row.planned, &[one.row]), repeats));
    }

    // The next campaign may meet a known failure that this one has not, in each of these runs. Such a failure may be rare.
    let exposed = deciding.iter().filter(|row| plan.known_in(&row.planned.cell).next().is_some());
    let exposed_s = Vec::from_iter(exposed.map(|row| expected_s(&row.planned, &deciding)));
    if let Some(longest_s) = exposed_s.iter().copied().reduce(f64::max).filter(|_| !missing.is_empty()) {
        missing.extend(exposed_s);
        missing.extend([longest_s; 2 * FIRST_ROUND * RARE_FAILURES]);
    }

    // Further runs overlap as much as the earlier ones did, but no run gets shorter by that.
    let elapsed_s = elapsed_s(rows);
    let at_once = if elapsed_s > 0.0 { (total_s(rows) / elapsed_s).max(1.0) } else { 1.0 };
    let runs_s = missing.iter().copied().fold(missing.iter().sum::<f64>() / at_once, f64::max);

    let missing_pairs_s = |target: &String| {
        let is_open = |speed: &&Speed| {
            let status = plan.limits.get(&speed.measure).map(|limit| speed.status(*limit));
            speed.target == *target && status == Some(Status::Unknown)
        };
        let (made, pair_s) = pairs_so_far(target, rows);

        match speeds.iter().find(is_open) {
            // Pairs without figures would be followed by more of the kind.
            Some(speed) if speed.all.pairs == 0 && made > 0 => 0.0,
            Some(_) => MOST_PAIRS.saturating_sub(made) as f64 * pair_s,
            // With a limit, a longer budget gives more time to the pairs that come before the missing runs.
            None if runs_s > 0.0 && !plan.limits.is_empty() => {
                Speed::USUAL_TIME.as_secs_f64().max(ENOUGH_PAIRS as f64 * pair_s)
            }
            None => 0.0,
        }
    };
    let pairs_s: f64 = plan.baselines.keys().map(missing_pairs_s).sum();

    (runs_s + pairs_s > 0.0).then(|| minutes(elapsed_s + runs_s + pairs_s))
}

/// In minutes: the budget whose share for speed has room for enough pairs of a target. `None` before its first pair has ended.
pub fn budget_for_speed(plan: &PlanHeader, target: &str, rows: &[&Row]) -> Option<u64> {
    let (made, pair_s) = pairs_so_far(target, rows);
    let pairs_s = (ENOUGH_PAIRS * plan.baselines.len()) as f64 * pair_s;
    let seconds = (pairs_s * f64::from(Speed::USUAL_SHARE)).max(elapsed_s(rows) + pairs_s);
    (made > 0).then(|| minutes(seconds))
}

/// How many pairs of a target have ended, and the time of one.
fn pairs_so_far(target: &str, rows: &[&Row]) -> (usize, f64) {
    let is_own = |row: &&Row| {
        row.planned.purpose == Some(Purpose::Speed)
            && row.planned.cell.target == target
            && row.result.is_some()
    };
    let own = Vec::from_iter(rows.iter().copied().filter(is_own));

    let run_s = if own.is_empty() { LEAST_OVERHEAD_S } else { total_s(&own) / own.len() as f64 };
    (own.len() / 2, 2.0 * run_s)
}

/// A short budget shortens the load of a default run, so a run may take as long as any other of its target.
fn expected_s(run: &PlannedRun, deciding: &[&Row]) -> f64 {
    let of_row = |row: &&Row| {
        let sweep_ms = row.planned.sweep.map_or(0, |sweep| sweep.budget_ms + sweep.start_timeout_ms);
        let planned_s = (row.planned.time_limit_ms + sweep_ms) as f64 / 1e3 + LEAST_OVERHEAD_S;
        row.result.as_ref().map_or(planned_s, |result| result.seconds.max(planned_s))
    };
    let is_alike = |row: &&&Row| {
        row.planned.cell.target == run.cell.target && row.planned.cell.is_sweep == run.cell.is_sweep
    };
    deciding.iter().filter(is_alike).map(of_row).fold(0.0, f64::max)
}

/// The time of each repeat that a comparison still needs. The symptoms of one run share theirs.
fn missing_repeats_s(rows: &[&Row], ages: &[SymptomAge]) -> Vec<f64> {
    let mut all = Vec::new();
    for row in rows {
        let own = ages.iter().filter(|age| age.run == row.planned.run && age.can_fail());
        let repeats = own.map(|age| age.missing.iter().sum::<u32>()).max().unwrap_or_default();
        all.extend((0..repeats).map(|_| expected_s(&row.planned, &[row])));
    }
    all
}

fn total_s(rows: &[&Row]) -> f64 {
    rows.iter().flat_map(|row| &row.result).map(|result| result.seconds).sum()
}

/// The time in which at least one run was going on. The pause before a campaign is continued does not count.
fn elapsed_s(rows: &[&Row]) -> f64 {
    let mut results = Vec::from_iter(rows.iter().flat_map(|row| &row.result));
    results.order_by_key(|result| result.started_ms);

    let mut elapsed_s = 0.0;
    let mut last_end_s = 0.0_f64;
    for result in results {
        let start_s = result.started_ms as f64 / 1e3;
        let end_s = last_end_s.max(start_s + result.seconds);
        elapsed_s += end_s - last_end_s.max(start_s);
        last_end_s = end_s;
    }
    elapsed_s
}

fn minutes(seconds: f64) -> u64 {
    (seconds * MARGIN / 60.0).ceil() as u64
}
