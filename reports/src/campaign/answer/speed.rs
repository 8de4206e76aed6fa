//! What the answer says of the speed.

use campaign::{Comparison, LEAST_PAIRS, Measure, Ratios, Speed, Status, Summary, Trend, budget_for_speed};

use super::listed;
use crate::text::{joined, plural};

pub(super) fn speed(summary: &Summary, comparison: &Comparison, target: &str) -> String {
    let own = Vec::from_iter(comparison.speeds.iter().filter(|speed| speed.target == target));
    let Some(latency) = own.iter().find(|speed| speed.measure == Measure::Latency) else {
        return String::new();
    };
    let pairs = plural(latency.all.pairs, "pair");

    let is_shown = |speed: &&Speed| {
        let is_asked = speed.measure == Measure::Latency || summary.plan.limits.contains_key(&speed.measure);
        is_asked || speed.all.is_clearly_worse()
    };
    let shown = Vec::from_iter(own.iter().copied().filter(is_shown));

    let trend = match latency.trend() {
        None => return format!("not compared: {pairs} of runs had results, and {LEAST_PAIRS} are needed"),
        _ if shown.iter().any(|speed| speed.trend() == Some(Trend::Worse)) => "slower",
        Some(Trend::Better) => "faster",
        Some(_) => "no clear difference",
    };
    let mut changes = Vec::from_iter(shown.iter().map(|speed| change(summary, speed)));
    changes.extend(uncompared_functions(latency));
    format!("{trend}, in {pairs} of runs: {}", changes.join("; "))
}

fn uncompared_functions(speed: &Speed) -> Option<String> {
    let uncompared = speed.functions.iter().filter(|(_, ratios)| ratios.joint_interval.is_none());
    let names = Vec::from_iter(uncompared.map(|(name, _)| format!("`{name}`")));
    (!names.is_empty()).then(|| format!("too few pairs to compare {} alone", listed(&names, ", ")))
}

/// ``latency +6 % (+2 % to +9 %), of `write` +210 % (+180 % to +230 %), past the limit of 10 %``.
pub(in crate::campaign) fn change(summary: &Summary, speed: &Speed) -> String {
    let measure = speed.measure;
    let Some(of_all) = percentages(measure, &speed.all, speed.all.interval) else {
        return format!("{measure} was not compared");
    };
    let limit = summary.plan.limits.get(&measure).copied();

    // A function that keeps a limit from being decided is named although it is not clearly worse.
    let suspect = limit.and_then(|limit| speed.suspect(limit));
    let of_function = speed.worse_functions().first().copied().or(suspect).and_then(|(name, ratios)| {
        let interval = ratios.joint_interval.or(ratios.interval);
        Some(format!("of `{name}` {}", percentages(measure, ratios, interval)?))
    });

    let limit = limit.map(|limit| match speed.status(limit) {
        Status::Passed => format!("within the limit of {limit} %"),
        Status::Failed => format!("past the limit of {limit} %"),
        _ => format!("the limit of {limit} % is not decided"),
    });
    joined(
        &[&format!("{measure} {of_all}"), &of_function.unwrap_or_default(), &limit.unwrap_or_default()],
        ", ",
    )
}

/// `+31 % (+22 % to +40 %)`.
fn percentages(measure: Measure, ratios: &Ratios, interval: Option<[f64; 2]>) -> Option<String> {
    let is_inverse = measure == Measure::Throughput;
    let percent =
        |ratio: f64| format!("{:+.0} %", (if is_inverse { ratio.recip() } else { ratio } - 1.0) * 100.0);

    let mut bounds = interval?.map(percent);
    bounds.rotate_left(usize::from(is_inverse));
    Some(format!("{} ({})", percent(ratios.ratio?), bounds.join(" to ")))
}

/// What the speed needs, if it has no limit and too few pairs have run.
pub(super) fn lack_of_time(summary: &Summary, comparison: &Comparison) -> Option<String> {
    if !summary.plan.limits.is_empty() {
        return None;
    }

    let rows = Vec::from_iter(summary.runs.iter().chain(&comparison.runs));
    let latencies = comparison.speeds.iter().filter(|speed| speed.measure == Measure::Latency);
    let lacks_time = |speed: &Speed| {
        let minutes = budget_for_speed(&summary.plan, &speed.target, &rows);

        // More time does not help if pairs have run and measured nothing.
        let is_in_vain = minutes.is_some() && speed.all.pairs == 0;
        (speed.all.interval.is_none() && !is_in_vain).then_some(minutes)
    };

    let budget = match latencies.filter_map(lacks_time).max()? {
        Some(minutes) => format!("a budget of {minutes} min"),
        None => "a longer budget".to_owned(),
    };
    Some(format!("the speed, which needs {budget} or a --limit"))
}
