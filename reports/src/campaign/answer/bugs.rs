//! What the answer says of the symptoms: which are regressions, and on what counts. It denies only what was compared.

use std::collections::BTreeSet;

use campaign::{
    Comparison, LEVEL_PERCENT, Rate, Repeats, RunSymptom, Standing, Summary, Symptom, SymptomAge, Tolerance,
};
use checker::symptom::{MIGRATION_FAILED, REFUSED_FUNCTION};
use internal::lists::{Order, distinct};
use judge::run_health::NOT_STARTED;

use super::listed;
use super::quotes::evidence;
use crate::campaign::accepting;
use crate::campaign::finding::title;
use crate::text::{plural, prefixed};

/// The kinds of failures whose evidence has the last line of a program, or the error of a function.
const QUOTED_KINDS: [&str; 5] = [NOT_STARTED, "crash", "restart-failed", MIGRATION_FAILED, REFUSED_FUNCTION];

/// A bug as the answer lists it.
struct Item<'a> {
    /// The comparison that says the most.
    age: &'a SymptomAge,
    further: Vec<&'a Symptom>,
}

/// The lines `regressions` and `old bugs`, and the others that have something to say.
pub(super) fn lines(summary: &Summary, comparison: &Comparison) -> Vec<(&'static str, String)> {
    let shown = shown(comparison);
    let items = items(summary, &shown);
    let of = |standing: Standing| {
        let own = items.iter().filter(|item| item.age.repeats.standing == standing);
        listed(&Vec::from_iter(own.map(|item| words(summary, item, &shown))), "; ")
    };

    let undecided = of(Standing::Undecided);
    let is_left_out =
        |age: &SymptomAge| age.repeats.standing == Standing::Undecided && age.repeats.baseline.runs == 0;
    let has_tested = summary.runs.iter().any(|row| row.status.is_decided());
    let shares_code =
        summary.plan.baselines.values().any(|baseline| baseline.differences.misplaced_code.is_some());
    let or_none = |list: String| match list.is_empty() {
        false => list,
        true if shares_code => "not compared, because one build loads code of the other".to_owned(),
        true if !undecided.is_empty() => "not compared for the failures of unknown age".to_owned(),
        true if comparison.symptoms.iter().any(is_left_out) => "not compared in all combinations".to_owned(),
        true if !has_tested => "not compared, because no run was decided".to_owned(),
        true => "none".to_owned(),
    };

    let mut lines = vec![("regressions", or_none(of(Standing::Regression)))];
    lines.extend(accepting::advice(summary).into_iter().map(|text| (super::TO_ACCEPT, text)));
    lines.push(("old bugs", or_none(of(Standing::Old))));

    let others = [("too rare", of(Standing::Rare)), ("age unknown", undecided)];
    lines.extend(others.into_iter().filter(|(_, text)| !text.is_empty()));
    lines
}

/// `1 regression`, `2 old bugs`: the bugs that fail the campaign.
pub(super) fn causes(summary: &Summary, comparison: &Comparison) -> Vec<String> {
    let names = [
        (Standing::Regression, "regression", ""),
        (Standing::Old, "old bug", ""),
        (Standing::Undecided, "bug", " of unknown age"),
    ];
    let cause = |(standing, noun, rest): (Standing, &str, &str)| {
        let bugs = failing(summary, comparison, standing);
        (bugs > 0).then(|| plural(bugs, noun) + rest)
    };
    names.into_iter().filter_map(cause).collect()
}

/// How many bugs of one standing fail the campaign.
pub(super) fn failing(summary: &Summary, comparison: &Comparison, standing: Standing) -> usize {
    let mut failing = shown(comparison);
    failing.retain(|age| age.tolerance.is_none() || age.is_failing_regression());

    // A symptom counts once, with what says the most about it.
    let mut counted = BTreeSet::new();
    failing.retain(|age| counted.insert((&age.target, &age.symptom)));

    let ages = items(summary, &failing).into_iter().map(|item| item.age);
    count(summary, ages.filter(|age| age.repeats.standing == standing))
}

/// The repeats that a longer budget would have added.
pub(super) fn unfinished(summary: &Summary, comparison: &Comparison) -> Option<String> {
    let is_open = |age: &&SymptomAge| age.repeats.standing == Standing::Undecided && age.is_unfinished();
    let bugs = count(summary, comparison.symptoms.iter().filter(is_open));
    (bugs > 0).then(|| format!("the repeats of {}", plural(bugs, "bug")))
}

/// One comparison for each symptom and standing, in the order of their ranks.
fn shown(comparison: &Comparison) -> Vec<&SymptomAge> {
    let all = &comparison.symptoms;
    let regressions = Vec::from_iter(all.iter().filter(|age| age.repeats.is_regression()).cloned());

    // A failure on a strict disk is no bug, so it matters only if it may be new.
    let is_old_note = |age: &SymptomAge| {
        age.tolerance == Some(Tolerance::StrictDisk) && age.repeats.standing == Standing::Old
    };
    let mut shown =
        Vec::from_iter(all.iter().filter(|age| !is_old_note(age) && !age.is_settled_by(&regressions)));
    shown.order_by_key(|age| age.rank());

    let mut listed = BTreeSet::new();
    shown.retain(|age| listed.insert((&age.target, &age.symptom, age.repeats.standing as u8)));
    shown
}

/// Joins the symptoms of each bug, which are in the order of their ranks. An old symptom stays apart from the others, because it
/// does not make them old. A known one stays apart from those that fail the campaign.
fn items<'a>(summary: &Summary, ages: &[&'a SymptomAge]) -> Vec<Item<'a>> {
    let mut items: Vec<Item<'a>> = Vec::new();
    for &age in ages {
        let bug = bug_id(summary, age);
        let standing = age.repeats.standing;
        let covers = |first: &SymptomAge| {
            let is_answered = first.is_failing_regression() && standing == Standing::Undecided;
            let is_alike = first.repeats.standing == standing || is_answered;
            bug.is_some() && bug_id(summary, first) == bug && first.tolerance == age.tolerance && is_alike
        };

        match items.iter_mut().find(|item| covers(item.age)) {
            Some(item) => item.further.push(&age.symptom),
            None => items.push(Item { age, further: Vec::new() }),
        }
    }
    items
}

/// The number of bugs with these symptoms. Those that belong to no bug count by their kinds.
fn count<'a>(summary: &Summary, ages: impl Iterator<Item = &'a SymptomAge>) -> usize {
    distinct(ages.map(|age| bug_id(summary, age).unwrap_or(&age.symptom.kind))).len()
}

fn bug_id<'a>(summary: &'a Summary, age: &SymptomAge) -> Option<&'a str> {
    let bug = summary.plan.past.bug_with(&age.target, &age.symptom)?;
    age.is_of_bug().then_some(&bug.id)
}

/// `lost write (bug 5f3a09c1): 4 of 5 here, 0 of 5 on the baseline`.
fn words(summary: &Summary, Item { age, further }: &Item<'_>, shown: &[&SymptomAge]) -> String {
    let id = bug_id(summary, age).map(|id| format!("bug {id}"));
    let tolerance = age.tolerance.and_then(|tolerance| match tolerance {
        Tolerance::Accepted if age.repeats.is_regression() => Some("accepted".to_owned()),
        Tolerance::Known | Tolerance::Accepted => Some("known".to_owned()),
        Tolerance::StrictDisk => Some("on a strict disk".to_owned()),
        Tolerance::Baseline if !age.repeats.is_regression() => {
            Some("only in the upgrade, from the baseline".to_owned())
        }
        Tolerance::Baseline | Tolerance::Figure => None,
    });
    let further = distinct(further.iter().copied().map(title));
    let also = (!further.is_empty()).then(|| format!("also as {}", listed(&further, ", ")));
    let remarks = Vec::from_iter(id.into_iter().chain(tolerance).chain(also)).join(", ");

    // A symptom can have another age in each combination.
    let has_other_age =
        shown.iter().any(|other| other.cell != age.cell && other.is_about(&age.target, &age.symptom));
    let place = if has_other_age { format!(" in {}", age.cell) } else { String::new() };

    // The name of a crash is its message, which the quote may have too.
    let quote = quote(summary, age).unwrap_or_default();
    let mut symptom = age.symptom.clone();
    if quote.contains(symptom.name.trim_end_matches('.')) {
        symptom.name.clear();
    }

    let remarks = if remarks.is_empty() { remarks } else { format!(" ({remarks})") };
    format!("{}{remarks}{place}: {}{}", title(&symptom), counts(&age.repeats), prefixed(": ", &quote))
}

fn quote(summary: &Summary, age: &SymptomAge) -> Option<String> {
    // The user has read the evidence of a known failure before.
    let is_tolerated = age.tolerance == Some(Tolerance::Accepted)
        || age.tolerance == Some(Tolerance::Known) && !age.repeats.is_regression();
    if is_tolerated || !QUOTED_KINDS.contains(&age.symptom.kind.as_str()) {
        return None;
    }
    let row = summary.runs.iter().find(|row| row.planned.run == age.run)?;
    let one = RunSymptom::of_run(&summary.plan, row).into_iter().find(|one| one.symptom == age.symptom)?;
    Some(evidence(&one.sentence()))
}

/// `a regression at the 1 % level: 5 of 5 here, 0 of 5 on the baseline`.
pub(in crate::campaign) fn standing(repeats: &Repeats) -> String {
    let standing = match repeats.standing {
        Standing::Regression => format!("a regression at the {LEVEL_PERCENT} % level"),
        Standing::Old => "an old bug".to_owned(),
        Standing::Rare => "too rare to compare".to_owned(),
        Standing::Undecided => "not proven to be a regression".to_owned(),
    };
    format!("{standing}: {}", counts(repeats))
}

fn counts(repeats: &Repeats) -> String {
    let extents = repeats.extents.map(|[here, baseline]| format!(", and affects {here} against {baseline}"));
    rates(repeats) + &extents.unwrap_or_default()
}

fn rates(Repeats { standing, here, baseline, .. }: &Repeats) -> String {
    let share = |rate: &Rate| format!("{} of {}", rate.failed, rate.runs);
    match standing {
        Standing::Old if baseline.failed == 0 => "another run has shown it on the baseline".to_owned(),
        _ if baseline.runs == 0 => "not compared".to_owned(),
        _ if here.runs == 0 => format!("{} on the baseline", share(baseline)),
        _ => format!("{} here, {} on the baseline", share(here), share(baseline)),
    }
}
