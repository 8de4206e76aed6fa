//! The entries of checks. A check is violated, doubted or open for each of these that it has, so none hides another.

use checker::symptom::Symptom;
use checker::{CheckOutcome, CheckResult};
use internal::lists::distinct;

use super::Draft;
use crate::harm::{Harms, Needs};
use crate::incident::{Doubt, Standing, UNDECIDED_CHECK};
use crate::ledger::{Entry, Lack, State, Subject};
use crate::run_health::{NAMES, REPLICAS};
use crate::seen::Judged;
use crate::{Evidence, Span};

/// The row of a check in the verdict. `found` is its result before any failure had a standing.
pub(crate) fn conclude(found: &CheckResult, judged: &[Judged]) -> CheckResult {
    let has_anomalies = found.outcome == CheckOutcome::Violation;
    let worst = failures(found, judged).map(|one| one.standing).min_by_key(|standing| standing.rank());
    let unknown = |examined, note| CheckResult {
        outcome: CheckOutcome::Unknown,
        is_partial: false,
        examined,
        note,
        ..found.clone()
    };

    match worst {
        Some(Standing::Violation) if !has_anomalies => {
            CheckResult { outcome: CheckOutcome::Violation, note: None, ..found.clone() }
        }
        Some(Standing::Doubt(why)) => unknown(found.examined.max(1), Some(why.to_string())),
        Some(Standing::Excused(why)) if has_anomalies => unknown(0, Some(why.to_string())),
        _ => found.clone(),
    }
}

fn failures<'a>(check: &'a CheckResult, judged: &'a [Judged]) -> impl Iterator<Item = &'a Judged> {
    judged.iter().filter(|one| one.seen.check == check.name)
}

/// `found` is the result before [`conclude`]. `block` tells what has kept a check from a result.
pub(crate) fn of_check(
    found: &CheckResult,
    judged: &[Judged],
    block: &dyn Fn(&CheckResult) -> Option<Lack>,
) -> Vec<Draft> {
    let subject = || Subject::Check { name: found.name.clone() };
    let entry = |state, explanation| Entry { subject: subject(), state, explanation };
    let mut drafts = Vec::new();

    let concluded = conclude(found, judged);
    if concluded.outcome == CheckOutcome::Violation {
        let anomalies = distinct(failures(found, judged).filter_map(|one| one.anomaly.clone()));
        drafts.push(entry(State::Violated { anomalies }, String::new()).into());
    }

    let mut states = Vec::new();
    for failure in failures(found, judged) {
        let Standing::Doubt(why) = failure.standing else { continue };
        let state = match why {
            _ if why.has_symptom() => State::Doubted,
            Doubt::Starved => State::Open { because: Lack::Starved },
            _ => State::Open { because: Lack::Undecided },
        };
        if !states.contains(&state) {
            states.push(state.clone());
            drafts.push(Draft { is_first_cause: true, ..entry(state, failure.explanation()).into() });
        }
    }

    // Its failures may have left the rest of it undecided, or be all that it has examined.
    let rest = if drafts.is_empty() { &concluded } else { found };
    if rest.outcome == CheckOutcome::Unknown || rest.is_partial {
        drafts.extend(undecided(rest, subject()).map(|draft| draft.unless_blocked(block(rest))));
    } else if drafts.is_empty() {
        drafts.push(Entry::shown(subject(), String::new()).into());
    }
    drafts
}

/// The failure that has kept a check from a result.
pub(crate) fn block(check: &CheckResult, harms: &Harms<'_>, evidence: &Evidence<'_>) -> Option<Lack> {
    if check.name.starts_with(REPLICAS) {
        return harms.block(Needs::Replicas(evidence.closing()));
    }

    // Without a service at the end, the final reads are missing.
    let without_load = || harms.block(Needs::most_of(evidence.load())).filter(|_| check.is_untested());
    harms.block(Needs::Service(Span::at(Span::END))).or_else(without_load)
}

/// `None` for a check of the nodes that had nothing to examine, such as an empty log. Requirements say whether it had to.
fn undecided(check: &CheckResult, subject: Subject) -> Option<Draft> {
    let why = check.note.as_deref().unwrap_or("it had no result");
    if check.is_untested() {
        let text = format!("The check `{}` was not tested: {why}.", check.name);
        return (!NAMES.contains(&&*check.name)).then(|| Entry::open(subject, Lack::Idle, text).into());
    }

    let text = format!("The check `{}` could not decide: {why}.", check.name);
    let draft = Draft::from(Entry::open(subject, Lack::Undecided, text));
    Some(draft.doubting(Symptom::of_kind(UNDECIDED_CHECK), Doubt::Undecided))
}
