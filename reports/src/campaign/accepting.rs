//! The entries of `known` that accept a regression. An ordinary entry does not, because it may have been written for an old bug.

use std::collections::BTreeSet;

use campaign::{Cell, Known, RunSymptom, Standing, Summary, Symptom, SymptomAge, Tolerance};
use internal::lists::Order;

use super::known_entry::{KnownEntry, entry_for};

/// How many entries the answer has. The page has all.
const MAX_ADVISED: usize = 20;

/// The entries for a symptom of a run; none unless it is a regression that fails the campaign.
pub(super) fn entries(summary: &Summary, one: &RunSymptom<'_>) -> Vec<Known> {
    let target = &one.cell().target;
    if summary.comparison.is_none() && one.row.labels.regressions.contains(&one.symptom) {
        return vec![accepting(summary, &one.symptom, one.cell(), target)];
    }

    let all = summary.comparison.iter().flat_map(|comparison| &comparison.symptoms);
    let mut ages = Vec::from_iter(all.filter(|age| age.is_about(target, &one.symptom)));
    ages.order_by_key(|age| age.rank());

    let is_proof = |age: &&SymptomAge| age.is_failing_regression() && age.run == one.row.planned.run;
    if !one.is_anomaly() && !one.is_doubt() || one.symptom.is_unlisted() || !ages.iter().any(is_proof) {
        return Vec::new();
    }

    // A log line names its cause, and what needs no fault appears in every combination. Any other symptom may have another cause
    // in another combination. The comparison has ended with the first proof, so those of unknown age need an entry too.
    let is_anywhere = one.symptom.kind == "forbidden-log" || one.cell().nemesis.is_empty();
    let open = ages.iter().filter(|age| age.can_fail() && age.repeats.standing != Standing::Old);
    let cells = if is_anywhere { vec![target] } else { Vec::from_iter(open.map(|age| &age.cell)) };

    cells.into_iter().map(|name| accepting(summary, &one.symptom, one.cell(), name)).collect()
}

/// The entry for a symptom of a `cell`. It applies to the combinations that begin with `name`.
fn accepting(summary: &Summary, symptom: &Symptom, cell: &Cell, name: &str) -> Known {
    let new = entry_for(symptom, name, &summary.plan);
    let present = summary.plan.known_in(cell).find(|known| known.covers(symptom));
    let issue = present.map_or(new.issue.clone(), |known| known.issue.clone());
    Known { issue, ..new }.accepting_regression()
}

/// The entries for the regressions that fail the campaign although they are known or no violations, and for what cannot be compared.
pub(super) fn of_known(summary: &Summary) -> Vec<Known> {
    let ages = summary.comparison.iter().flat_map(|comparison| &comparison.symptoms);
    let known = ages.filter(|age| age.is_failing_regression() && age.tolerance == Some(Tolerance::Known));
    let runs = BTreeSet::from_iter(known.map(|age| age.run));

    let mut all = Vec::new();
    for row in summary.runs.iter().filter(|row| runs.contains(&row.planned.run)) {
        let has_entry =
            |one: &&RunSymptom<'_>| summary.plan.known_in(one.cell()).any(|known| known.covers(&one.symptom));
        for one in RunSymptom::of_run(&summary.plan, row).iter().filter(has_entry) {
            all.extend(entries(summary, one));
        }
    }

    // These belong to no entry of the page.
    let ages = summary.comparison.iter().flat_map(|comparison| &comparison.symptoms);
    let is_final = |age: &SymptomAge| {
        age.is_failing_regression() && !age.is_of_bug() || age.prevents_answer() && !age.is_unfinished()
    };
    for age in ages.filter(|age| is_final(age) && !age.symptom.is_unlisted()) {
        let row = summary.runs.iter().find(|row| row.planned.run == age.run);
        all.extend(row.map(|row| accepting(summary, &age.symptom, &row.planned.cell, &age.cell)));
    }

    let mut listed = BTreeSet::new();
    all.retain(|known| {
        listed.insert((known.cell.clone(), known.kind.clone(), known.title.clone(), known.name.clone()))
    });
    all.truncate(MAX_ADVISED);
    all
}

/// The lines of the answer that offer these entries.
pub(super) fn advice(summary: &Summary) -> Vec<String> {
    let line = |known: Known| {
        let entry = KnownEntry::of_entries([known]);
        format!("add `{}` to the list `known` of the campaign file", entry.item.trim_end())
    };
    of_known(summary).into_iter().map(line).collect()
}
