//! How many pairs of runs measure the speed of a target, and how urgent the next one is.
//!
//! Without a limit, speed cannot change the answer. It gets a tenth of the budget, after the runs that can. With a limit it comes first,
//! for up to half of the budget. If that decides nothing, the remaining pairs follow after those runs.

use std::time::Duration;

use campaign::{ENOUGH_PAIRS, LEAST_PAIRS, PlanHeader, Row, Speed, Status};

use super::baseline::measures_speed;

/// With a limit, the pairs that come first may take one of so many parts of the budget.
const SHARE_WITH_LIMIT: u32 = 2;
/// No run for speed is shorter than its load.
const SHORTEST_RUN: Duration = Duration::from_secs(1);
/// If so many pairs have measured nothing, no further one will.
const MOST_IN_VAIN: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// Before any other run.
    First,
    /// After the runs that can change the answer.
    Later,
}

/// Of the next run for the speed of a target; `None` if it needs no further one.
pub(super) fn urgency(
    plan: &PlanHeader,
    target: &str,
    ended: &[Row],
    budget: Option<Duration>,
) -> Option<Urgency> {
    let is_own = |row: &&Row| measures_speed(&row.planned) && row.planned.cell.target == target;
    let own = Vec::from_iter(ended.iter().filter(is_own));
    let share = |parts: u32| budget.map(|budget| budget / parts / plan.baselines.len() as u32);

    let has_limit = !plan.limits.is_empty();
    let usual = Speed::USUAL_TIME.max(share(Speed::USUAL_SHARE).unwrap_or_default());
    let most = share(if has_limit { SHARE_WITH_LIMIT } else { Speed::USUAL_SHARE });

    // The runs of a pair follow each other, so that they meet the same machine.
    if own.len() % 2 == 1 {
        let fits = has_limit || most.is_none_or(|most| taken(&own) + shortest(&own) <= most);
        return fits.then_some(Urgency::First);
    }
    if own.len() >= 2 * MOST_IN_VAIN && measured(target, &own) == 0 {
        return None;
    }
    if !has_limit {
        return needs_more(target, &own, usual, most).then_some(Urgency::Later);
    }

    let mut beginnings = (0..=own.len()).step_by(2).map(|runs| &own[..runs]);
    let Some(first) = beginnings.find(|rows| !needs_more(target, rows, usual, most)) else {
        return Some(Urgency::First);
    };

    // To stop at the first pair that decides would give noise a chance after each.
    let is_decided = |rows: &[&Row]| {
        let is_open = |speed: &Speed| {
            plan.limits.get(&speed.measure).is_some_and(|limit| speed.status(*limit) == Status::Unknown)
        };
        !Speed::all_of(target, rows).iter().any(is_open)
    };

    // The few pairs of a very short budget can miss a slow function.
    let is_short = taken(&own) < Speed::USUAL_TIME;
    (is_short || !is_decided(first) || !is_decided(&own)).then_some(Urgency::Later)
}

/// Whether the pairs are not enough, and the `most` time has room for the next one and for the least number.
fn needs_more(target: &str, rows: &[&Row], usual: Duration, most: Option<Duration>) -> bool {
    let pairs = measured(target, rows);
    let taken = taken(rows);
    if pairs >= ENOUGH_PAIRS && taken >= usual {
        return false;
    }

    // The first runs may have met cold caches, so only the shortest run can show that there is no hope.
    let next = taken.checked_div(rows.len() as u32).unwrap_or_default() * 2;
    let least = shortest(rows) * 2 * LEAST_PAIRS.saturating_sub(pairs) as u32;
    most.is_none_or(|most| taken + next.max(least) <= most)
}

/// How many pairs have figures of both builds.
fn measured(target: &str, rows: &[&Row]) -> usize {
    Speed::all_of(target, rows).iter().map(|speed| speed.all.pairs).max().unwrap_or_default()
}

fn times(rows: &[&Row]) -> impl Iterator<Item = Duration> {
    let results = rows.iter().flat_map(|row| &row.result);
    results.map(|result| Duration::try_from_secs_f64(result.seconds).unwrap_or_default())
}

fn taken(rows: &[&Row]) -> Duration {
    times(rows).sum()
}

fn shortest(rows: &[&Row]) -> Duration {
    times(rows).min().unwrap_or(SHORTEST_RUN)
}
