//! Which situations the generated scenarios of a run have reached, and why not the others.

use std::collections::BTreeSet;

use history::{FaultPhase, Note, Topic};
use internal::situations::{PREFIX, RECOVERY_STEP};
use judge::scenarios::{Cause, PlannedSituation, Reason};
use serde::{Deserialize, Serialize};

use crate::load::Run;
use crate::text::plural;

/// An entry of `situations` in `metrics.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SituationResult {
    pub(crate) name: String,
    pub(crate) summary: String,
    pub(crate) cases: usize,
    pub(crate) begun: usize,
    pub(crate) completed: usize,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) not_reached: Option<Reason>,
}

pub(crate) fn results(run: &Run) -> Vec<SituationResult> {
    run.origin.family.iter().map(|planned| result(planned.clone(), run)).collect()
}

fn result(
    PlannedSituation { name, summary, cases, obstacle }: PlannedSituation,
    run: &Run,
) -> SituationResult {
    let begun =
        Vec::from_iter(run.faults.iter().filter(|fault| fault.kind.strip_prefix(PREFIX) == Some(&name)));
    let completed = begun.iter().filter(|fault| fault.reached(FaultPhase::Effect)).count();

    let lacks_step = name == RECOVERY_STEP && run.origin.recovery_steps.values().all(BTreeSet::is_empty);
    let not_reached = match begun.first() {
        _ if completed > 0 && lacks_step => Some(Reason {
            cause: Cause::NotCompleted,
            detail: "none of the awaited file steps came".to_owned(),
        }),
        _ if completed > 0 => None,
        // Only a case that begins can show that the system has no leader.
        Some(case) if obstacle.is_none() => {
            let detail = case.details(FaultPhase::Skipped) + &case.details(FaultPhase::Failed);
            Some(Reason { cause: Cause::NotCompleted, detail })
        }
        _ => obstacle.or_else(|| {
            let detail = "use the next seed, a longer `--time-limit` or more `--situations`".to_owned();
            Some(Reason { cause: Cause::NoTime, detail })
        }),
    };
    SituationResult { name, summary, cases, begun: begun.len(), completed, not_reached }
}

/// What follows a number of situations.
pub(crate) fn phrase(cause: Cause, is_one: bool) -> String {
    let needs = if is_one { "needs" } else { "need" };
    match cause {
        Cause::NotCompleted => "did not get to the last step".to_owned(),
        Cause::NoTime => format!("{needs} more time"),
        Cause::NotRequested => format!("{needs} other options"),
        Cause::NotPossible => "cannot be done with this system".to_owned(),
        Cause::NotPromised => format!("{needs} a fault that the system need not survive"),
    }
}

/// The number of kinds that the system can have, which is the total on all pages.
fn possible(results: &[SituationResult]) -> usize {
    let is_impossible = |reason: &Reason| matches!(reason.cause, Cause::NotPossible | Cause::NotPromised);
    results.iter().filter(|one| !one.not_reached.as_ref().is_some_and(is_impossible)).count()
}

/// `5 of 11 kinds of generated scenarios`; `None` if the run was not meant to have any.
pub(crate) fn words(results: &[SituationResult]) -> Option<String> {
    let reached = results.iter().filter(|one| one.not_reached.is_none()).count();
    (!results.is_empty()).then(|| format!("{reached} of {} kinds of generated scenarios", possible(results)))
}

/// The kinds that more time or an option would add, and those that no run of this system can have.
pub(crate) fn unreached(results: &[SituationResult]) -> Vec<Note> {
    let possible = possible(results);
    let impossible = results.len() - possible;
    let lacking = results.iter().filter(|one| one.not_reached.is_some()).count() - impossible;

    let mut notes = Vec::new();
    if lacking > 0 {
        let text =
            format!("{lacking} of {possible} kinds of generated scenarios; `campaign --explore` runs more.");
        notes.push(Topic::Gap.note(text));
    }
    if impossible > 0 {
        let kinds = plural(impossible, "kind");
        notes
            .push(Topic::Limit.note(format!("{kinds} of generated scenarios that this system cannot have.")));
    }
    notes
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn notes(causes: &[Option<Cause>]) -> String {
        let result = |cause: &Option<Cause>| SituationResult {
            name: String::new(),
            summary: String::new(),
            cases: 1,
            begun: 0,
            completed: 0,
            not_reached: cause.map(|cause| Reason { cause, detail: String::new() }),
        };
        let notes = unreached(&Vec::from_iter(causes.iter().map(result)));
        notes.iter().map(|note| format!("{:?}: {}\n", note.topic, note.text)).collect()
    }

    #[test]
    fn only_kinds_that_the_system_can_have_are_a_gap() {
        let impossible = [Some(Cause::NotPossible), Some(Cause::NotPromised)];
        let others = [None, Some(Cause::NoTime), Some(Cause::NotRequested), Some(Cause::NotCompleted)];

        expect![[r#"
            Limit: 2 kinds of generated scenarios that this system cannot have.
        "#]]
        .assert_eq(&notes(&impossible));
        expect![[r#"
            Gap: 3 of 4 kinds of generated scenarios; `campaign --explore` runs more.
            Limit: 2 kinds of generated scenarios that this system cannot have.
        "#]]
        .assert_eq(&notes(&[&impossible[..], &others].concat()));
        assert_eq!(notes(&[None]), "");
    }
}
