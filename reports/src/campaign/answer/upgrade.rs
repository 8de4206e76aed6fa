//! What the answer says of the upgrade.

use campaign::{Baseline, Purpose, Row, RunSymptom, Status, Summary};
use checker::RunOutcome;
use checker::symptom::{MIGRATION_FAILED, REFUSED_FUNCTION};

use super::quotes::{beginning, evidence, sentences};
use crate::campaign::finding::title;
use crate::text::{joined, plural};

const REASON_CHARACTERS: usize = 300;
/// The failures whose explanation has what a headline lacks: the function, or the last line of a program.
const EXPLAINED_KINDS: [&str; 4] = [MIGRATION_FAILED, REFUSED_FUNCTION, "crash", "restart-failed"];

/// What the upgrades of a target have shown, and what they leave out.
pub(in crate::campaign) fn upgrade(summary: &Summary, target: &str) -> (Status, String) {
    after(summary, target, "")
}

/// The same, without the evidence that earlier lines have `said`.
pub(super) fn after(summary: &Summary, target: &str, said: &str) -> (Status, String) {
    let Baseline { name, differences, skips_upgrade, .. } = &summary.plan.baselines[target];
    let seen = of_runs(summary, target, said);
    let (status, result) = match differences.obstacle().filter(|_| !skips_upgrade && seen.0 != Status::Failed)
    {
        Some(obstacle) => (Status::Unknown, format!("from {name}, not decided: {obstacle}")),
        None => seen,
    };

    let notes = differences.notes().join("; ");
    (status, joined(&[if notes.is_empty() { &result } else { result.trim_end_matches('.') }, &notes], "; "))
}

/// Whether the upgrade failed, and may itself be the reason.
pub(super) fn is_cause(summary: &Summary, target: &str) -> bool {
    upgrade(summary, target).0 == Status::Failed && !fails_only_like_other_runs(summary, target)
}

/// Whether the upgrade alone has passed, and runs without an upgrade have each failure that it had under other faults.
fn fails_only_like_other_runs(summary: &Summary, target: &str) -> bool {
    let upgrades = summary.plan.upgrades(target, &summary.runs);
    let (alone, with_faults): (Vec<&Row>, Vec<&Row>) =
        upgrades.partition(|row| row.planned.cell.nemesis.len() == 1);
    if alone.is_empty() || !alone.iter().all(|row| row.is_green()) {
        return false;
    }

    // An old bug in another cell does not explain a new one in an upgrade.
    let new_failures = |row| {
        let mut all = RunSymptom::of_run(&summary.plan, row);
        all.retain(|one| one.status == Status::Failed && !summary.is_old(one));
        all.into_iter().map(|one| one.symptom)
    };
    let is_other = |row: &&Row| {
        let cell = &row.planned.cell;
        let upgrades = row.planned.purpose == Some(Purpose::Upgrade)
            || cell.nemesis.iter().any(|fault| fault == "upgrade");
        cell.target == target && !upgrades
    };

    let elsewhere = Vec::from_iter(summary.runs.iter().filter(is_other).flat_map(new_failures));
    with_faults.into_iter().flat_map(new_failures).all(|symptom| elsewhere.contains(&symptom))
}

fn of_runs(summary: &Summary, target: &str, said: &str) -> (Status, String) {
    if summary.plan.baselines[target].skips_upgrade {
        return (Status::Known, "not tested, because of `--accept-missing upgrade`".to_owned());
    }

    let rows = Vec::from_iter(summary.plan.upgrades(target, &summary.runs));
    let share = |some: usize| format!("{some} of {}", plural(rows.len(), "run"));
    let mut from = format!("from {}", summary.plan.baselines[target].name);
    if rows.iter().any(|row| row.coverage().is_some_and(|run| run.rests_clients)) {
        from += ", with clients that rest around each restart because `faults` has no restart of the leader";
    }

    let failed = rows.iter().filter(|row| row.status == Status::Failed);
    let (old, new): (Vec<&Row>, Vec<&Row>) = failed.partition(|row| summary.has_only_old_failures(row));
    if let Some(first) = new.first() {
        let reason = failure(summary, first, said).unwrap_or_default();
        let runs = share(new.len());
        let result = if fails_only_like_other_runs(summary, target) {
            format!("passed without other faults; {runs} had a bug that also appears without an upgrade")
        } else {
            format!("failed in {runs}")
        };
        return (Status::Failed, format!("{from}, {result}: {reason}"));
    }

    // Such a run has no failure of its own, but has not passed either.
    let ages = summary.comparison.iter().flat_map(|comparison| &comparison.symptoms);
    let own = ages.filter(|age| rows.iter().any(|row| row.planned.cell.name == age.cell));
    let open =
        own.filter(|age| age.tolerance.is_some() && age.is_failing_regression() || age.prevents_answer());
    if let Some(age) = open.min_by_key(|age| age.rank()) {
        return match age.repeats.is_regression() {
            true => (
                Status::Failed,
                format!("{from}, worse than from the baseline to itself: {}", title(&age.symptom)),
            ),
            false => (
                Status::Unknown,
                format!("{from}, not decided: not compared with the baseline: {}", title(&age.symptom)),
            ),
        };
    }

    let passed = rows.iter().filter(|row| row.is_green());
    let known = passed.clone().filter(|row| row.status == Status::Known).count();
    let remark = if known > 0 { format!(", {known} of them with known failures") } else { String::new() };
    let passed = passed.count();

    match (passed, old.len()) {
        (0, 0) => {
            let is_planned = !rows.is_empty() || summary.plan.baselines[target].upgrades > 0;
            let unplanned = || {
                (!is_planned)
                    .then(|| "none is planned; it needs a combination that is no crash test".to_owned())
            };
            let why = rows.iter().find_map(|row| lack(row)).or_else(unplanned);
            (
                Status::Unknown,
                format!("{from}, not decided: {}", why.as_deref().unwrap_or("no run has ended")),
            )
        }
        (0, old) => (Status::Known, format!("{from}, had only old bugs in {}", share(old))),
        (_, 0) => (Status::Passed, format!("{from}, passed in {}{remark}", share(passed))),
        (_, old) => {
            (Status::Passed, format!("{from}, passed in {}{remark}; {old} had only old bugs", share(passed)))
        }
    }
}

/// The failure of a run that the baseline is the least likely to have.
fn failure(summary: &Summary, row: &Row, said: &str) -> Option<String> {
    let symptoms = RunSymptom::of_run(&summary.plan, row);
    let first =
        symptoms.iter().filter(|one| one.status == Status::Failed).min_by_key(|one| summary.is_old(one))?;

    let headline = first.incident.and_then(|incident| Some(incident.proofs.as_ref()?.headline.clone()));
    let sentence = evidence(&first.sentence());
    let needs_evidence = EXPLAINED_KINDS.contains(&&*first.symptom.kind) && !said.contains(&sentence);
    Some(match headline.map(|headline| beginning(&headline, REASON_CHARACTERS)) {
        Some(headline) if needs_evidence => sentences(&headline, &sentence),
        headline => headline.unwrap_or(sentence),
    })
}

/// Why a run has not passed, although it has no failure but known ones.
fn lack(row: &Row) -> Option<String> {
    let result = row.result.as_ref()?;
    let reason = match result.outcome {
        _ if row.has_no_baseline() => {
            format!("The baseline failed before the upgrade began. {}", result.reason)
        }
        RunOutcome::Violation => row.reason().to_owned(),
        _ => result.reason.clone(),
    };
    Some(beginning(&reason, REASON_CHARACTERS))
}
