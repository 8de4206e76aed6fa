//! Whole nights and release checks against the model: a table of changes to a build, and the right answer for each.

use std::time::Duration;

use campaign::{Known, Status, Summary};
use expect_test::expect;

use super::model::Effect::*;
use super::model::Place::{Anywhere, Fault, LastStop, OldData};
use super::model::{Effect, Flaw, Night, Outcome, Place};
use crate::exit;

/// It has time for every run of the plan, with all repeats.
const AMPLE: Duration = Duration::from_secs(7200);
/// A run takes 30 to 40 s. Up to the last of these, a budget ends in each turn of the two jobs.
const SHORT_BUDGETS_S: [u64; 12] = [10, 35, 45, 70, 85, 110, 150, 190, 230, 280, 340, 420];

const fn always(effect: Effect, place: Place) -> Flaw {
    Flaw { effect, place, one_in: 1 }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    /// The new build gets this flaw. The number is the right exit code with enough time.
    Harmful(Flaw, u8),
    /// The same, while the baseline has the second flaw.
    Worsens(Flaw, Flaw),
    /// The baseline has the first flaw, and the new build the second.
    Harmless(Option<Flaw>, Option<Flaw>),
}

use Change::{Harmful, Harmless, Worsens};

const fn repairs(effect: Effect, place: Place) -> Change {
    Harmless(Some(always(effect, place)), None)
}

const fn keeps(effect: Effect, place: Place) -> Change {
    Harmless(Some(always(effect, place)), Some(always(effect, place)))
}

const CHANGES: &[Change] = &[
    Harmful(always(Loses(1000), Fault("kill")), 1),
    Harmful(always(Loses(200), Fault("kill")), 1),
    Harmful(always(Loses(1000), OldData), 1),
    Harmful(always(Loses(1), OldData), 1),
    Harmful(always(Loses(100), Anywhere), 1),
    Harmful(always(Loses(1), Fault("clock")), 1),
    Harmful(always(Loses(500), Fault("power")), 1),
    Harmful(always(Stale(400), Fault("pause")), 1),
    Harmful(always(Crashes("wrong checksum"), Fault("kill")), 1),
    Harmful(always(Crashes("unknown format"), OldData), 1),
    Harmful(always(StaysDown("wrong checksum"), Fault("kill")), 1),
    Harmful(always(Logs("ERROR a record is damaged", 1), Anywhere), 1),
    Harmful(always(Logs("ERROR the cache is cold", 500), Anywhere), 1),
    Harmful(always(FailsTest("test_order_is_kept"), Fault("kill")), 1),
    Harmful(always(FailsTest("test_old_order"), OldData), 1),
    Harmful(always(DoesNotStart, Anywhere), 1),
    Harmful(always(LosesOnStrictDisk, Fault("power")), 1),
    Harmful(always(Refuses("write", 33), Anywhere), 1),
    Harmful(always(Refuses("cas", 2), Anywhere), 1),
    Harmful(always(Refuses("generate", 33), Anywhere), 1),
    Harmful(always(Refuses("write", 33), Fault("clock")), 1),
    Harmful(always(Refuses("cas", 100), Anywhere), 1),
    Harmful(always(Refuses("read", 20), OldData), 1),
    Harmful(always(IgnoresStopSignal, Anywhere), 1),
    Harmful(always(IgnoresStopSignal, Fault("clock")), 1),
    Harmful(always(NeverFailsOver, Anywhere), 1),
    Harmful(always(LeavesOldDataUnread, OldData), 3),
    Worsens(always(Refuses("write", 35), Anywhere), always(Refuses("write", 10), Anywhere)),
    Worsens(always(Refuses("cas", 85), Anywhere), always(Refuses("cas", 50), Anywhere)),
    Harmless(None, None),
    Harmless(None, Some(always(AddsFunction, Anywhere))),
    Harmless(None, Some(always(IsSlow, Anywhere))),
    Harmless(Some(always(Refuses("cas", 10), Anywhere)), Some(always(Refuses("cas", 13), Anywhere))),
    keeps(Refuses("write", 30), Anywhere),
    keeps(Refuses("generate", 30), Anywhere),
    keeps(IgnoresStopSignal, Anywhere),
    keeps(LosesOnStrictDisk, Fault("power")),
    keeps(Idles, Fault("kill")),
    repairs(Logs("ERROR the metrics server is slow", 1), Anywhere),
    repairs(Crashes("assertion failed"), Anywhere),
    repairs(Crashes("assertion failed"), Fault("kill")),
    repairs(Stale(30), Anywhere),
    repairs(Loses(40), Fault("kill")),
    repairs(FailsTest("test_slow_path"), Anywhere),
    repairs(Refuses("write", 33), Anywhere),
    repairs(Refuses("cas", 100), Anywhere),
    repairs(IgnoresStopSignal, Anywhere),
    repairs(LosesOnStrictDisk, Fault("power")),
];

/// Both builds have it, and it has an entry.
const KNOWN_BUGS: [Flaw; 7] = [
    always(Loses(2), Fault("kill")),
    always(Stale(5), Anywhere),
    always(Logs("ERROR the cache is cold", 2), Anywhere),
    always(Crashes("metrics: connection refused"), Fault("pause")),
    always(FailsTest("test_flaky"), Fault("kill")),
    always(Panics, Fault("kill")),
    RARE_LOSS,
];
const RARE_LOSS: Flaw = Flaw { effect: Loses(2), place: Fault("kill"), one_in: 10 };

fn entry(bug: &Flaw) -> Known {
    let symptom = bug.effect.symptom().unwrap();
    Known {
        cell: "kv".into(),
        kind: symptom.kind,
        name: Some(symptom.name),
        until: jiff::civil::Date::MAX,
        ..Known::default()
    }
}

fn release(change: Change, known: Option<Flaw>, budget: Duration, seed: u64) -> Outcome {
    let (old, new) = match change {
        Harmful(new, _) => (None, Some(new)),
        Worsens(new, old) => (Some(old), Some(new)),
        Harmless(old, new) => (old, new),
    };
    let baseline = Some(known.into_iter().chain(old).collect());
    let build = known.into_iter().chain(new).collect();
    Night { baseline, build, known: known.iter().map(entry).collect(), budget, seed, ..Night::default() }
        .run()
}

fn code(summary: &Summary) -> u8 {
    exit::of_campaign(summary.outcome)
}

fn answer(summary: &Summary) -> String {
    let shown = reports::campaign::answer(summary)
        .into_iter()
        .filter(|(label, _)| !["speed", "no time for"].contains(label));
    shown.map(|(label, text)| format!("{label}: {text}\n")).collect()
}

fn alone_and_beside_each_known_bug() -> impl Iterator<Item = (Change, Option<Flaw>, u64)> {
    let all = CHANGES
        .iter()
        .flat_map(|change| KNOWN_BUGS.map(Some).into_iter().chain([None]).map(|known| (*change, known)));
    all.zip(1..).map(|((change, known), seed)| (change, known, seed))
}

#[test]
fn each_change_gets_its_answer_alone_and_beside_each_known_bug() {
    let mut wrong = String::new();
    for (change, known, seed) in alone_and_beside_each_known_bug() {
        let expected = match change {
            Harmful(_, code) => code,
            Worsens(..) => 1,
            Harmless(..) => 0,
        };
        let Outcome { summary, .. } = release(change, known, AMPLE, seed);
        if code(&summary) != expected {
            wrong += &format!("{change:?} beside {known:?}:\n{}\n", answer(&summary));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn no_budget_approves_a_harmful_change_or_rejects_a_harmless_one() {
    let mut wrong = String::new();
    for (change, known, seed) in alone_and_beside_each_known_bug() {
        for budget in SHORT_BUDGETS_S.map(Duration::from_secs) {
            let Outcome { summary, met } = release(change, known, budget, seed);

            // Only an exploration that gets far enough has these faults, and this function.
            let can_be_missed = |flaw: Flaw| {
                (matches!(flaw.place, Fault("clock" | "power"))
                    || matches!(flaw.effect, Refuses("generate", _)))
                    && !met.contains(&flaw)
            };
            let is_wrong = match change {
                Harmful(flaw, _) | Worsens(flaw, _) => code(&summary) == 0 && !can_be_missed(flaw),
                Harmless(..) => code(&summary) == 1,
            };
            if is_wrong {
                wrong += &format!("{change:?} beside {known:?} in {budget:?}:\n{}\n", answer(&summary));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn advised_budget_approves_a_comment_beside_a_frequent_or_a_rare_known_loss() {
    for known in [KNOWN_BUGS[0], RARE_LOSS] {
        let codes = Vec::from_iter((0..60).map(|seed| {
            let short = release(Harmless(None, None), Some(known), Duration::from_secs(45), seed).summary;
            let minutes = short.comparison.unwrap().needed_budget_min.unwrap();
            code(
                &release(Harmless(None, None), Some(known), Duration::from_mins(minutes), seed + 100).summary,
            )
        }));
        assert!(
            !codes.contains(&1) && codes.iter().filter(|code| **code == 0).count() >= 57,
            "{known:?}: {codes:?}"
        );
    }
}

fn with_known(old: Flaw, new: Flaw, seed: u64) -> Summary {
    Night {
        baseline: Some(vec![old]),
        build: vec![new],
        known: vec![entry(&old)],
        budget: AMPLE,
        seed,
        ..Night::default()
    }
    .run()
    .summary
}

#[test]
fn known_bug_that_the_baseline_shows_with_the_same_seed_is_not_repeated() {
    let summary = with_known(KNOWN_BUGS[0], always(Loses(9), Fault("kill")), 1);
    assert_eq!(code(&summary), 0);
    assert!(summary.runs.iter().all(|row| summary.plan.retested_by(row.planned.run).is_none()));
}

#[test]
fn known_bug_that_is_more_frequent_or_larger_is_a_regression() {
    expect![[r#"
        answer: do not release: 1 regression (explored in 8 runs)
        regressions: lost write (bug 0bd9ec50, known): 5 of 5 here, 5 of 5 on the baseline, and affects 300 of 1,000 against 2 of 1,000
        to accept: add `{ issue = "", cell = "kv/mixed/kill+pause/3", kind = "regression:lost", title = "lost write", until = 2027-01-19 },` to the list `known` of the campaign file
        to accept: add `{ issue = "", cell = "kv/mixed/kill+pause+upgrade/3", kind = "regression:lost", title = "lost write", until = 2027-01-19 },` to the list `known` of the campaign file
        to accept: add `{ issue = "", cell = "kv/sessions/kill/3", kind = "regression:lost", title = "lost write", until = 2027-01-19 },` to the list `known` of the campaign file
        old bugs: none
        upgrade: from old, not decided: not compared with the baseline: lost write
    "#]].assert_eq(&answer(&with_known(KNOWN_BUGS[0], always(Loses(300), Fault("kill")), 1)));
    assert!((0..20).all(|seed| code(&with_known(RARE_LOSS, KNOWN_BUGS[0], seed)) == 1));
}

#[test]
fn rare_known_bug_that_has_become_large_is_never_approved_once_it_was_seen() {
    let large = Flaw { effect: Loses(1000), ..RARE_LOSS };
    let summaries = (0..40).map(|seed| with_known(RARE_LOSS, large, seed));
    let seen = Vec::from_iter(
        summaries.filter(|summary| summary.count(Status::Known) + summary.count(Status::Failed) > 0),
    );

    assert!(seen.len() >= 5 && seen.iter().all(|summary| code(summary) != 0));
    expect![[r#"
        answer: not decided: lost write in run 2 is too rare to compare, and too large to pass; a longer budget would not help: read the report of that run; an entry with `regression:` accepts it (explored in 8 runs)
        regressions: not compared for the failures of unknown age
        to accept: add `{ issue = "", cell = "kv/mixed/kill+pause+upgrade/3", kind = "regression:lost", title = "lost write", until = 2027-01-19 },` to the list `known` of the campaign file
        old bugs: not compared for the failures of unknown age
        age unknown: lost write (bug 0bd9ec50, known): 0 of 5 here, 0 of 5 on the baseline, and affects 1,000 of 1,000 against none
        upgrade: from old, not decided: not compared with the baseline: lost write
    "#]].assert_eq(&answer(&seen[0]));
}

#[test]
fn release_that_repairs_a_loss_at_the_last_stop_passes_unless_it_loses_more() {
    let old = always(Loses(20), LastStop);
    let night = |build: Vec<Flaw>| {
        Night { baseline: Some(vec![old]), build, budget: AMPLE, ..Night::default() }.run().summary
    };

    expect![[r#"
        answer: nothing that was tested prevents a release (explored in 8 runs)
        regressions: none
        old bugs: lost write (only in the upgrade, from the baseline): 1 of 1 here, 1 of 1 on the baseline
        upgrade: from old, passed in 2 of 2 runs
    "#]]
    .assert_eq(&answer(&night(Vec::new())));
    assert_eq!([900, 60].map(|writes| code(&night(vec![always(Loses(writes), OldData)]))), [1, 1]);
}

#[test]
fn fail_fast_waits_until_a_failed_upgrade_has_run_on_the_baseline() {
    let night = |old: Vec<Flaw>, build: Vec<Flaw>| {
        Night { baseline: Some(old), build, budget: AMPLE, fail_fast: true, ..Night::default() }.run().summary
    };
    assert_eq!(code(&night(vec![always(Loses(20), LastStop)], Vec::new())), 0);

    let failed = night(Vec::new(), vec![always(Loses(20), OldData)]);
    assert!(code(&failed) == 1 && failed.runs.len() < 8, "{}", failed.runs.len());
}

#[test]
fn far_larger_bug_without_an_entry_is_no_old_one() {
    let change = Worsens(always(Loses(900), Fault("pause")), always(Loses(2), Fault("pause")));
    assert!(
        answer(&release(change, None, AMPLE, 1).summary).starts_with("answer: do not release: 1 regression")
    );
}

#[test]
fn forced_stops_of_one_role_hide_none_of_another() {
    let stops = always(IgnoresStopSignal, Anywhere);
    let night =
        Night { baseline: Some(vec![stops]), build: vec![stops; 2], budget: AMPLE, ..Night::default() };
    assert_eq!(code(&night.run().summary), 1);
}

#[test]
fn answer_names_a_difference_with_its_figures_and_the_offered_entry_accepts_it() {
    let change = Harmful(always(Refuses("write", 33), Fault("pause")), 1);
    expect![[r#"
        answer: do not release: 1 regression (explored in 8 runs)
        regressions: failed requests after the upgrade: write: 5 of 5 here, 0 of 5 on the baseline, and affects 660 of 2,000 against 0 of 2,000; failed requests: write: 5 of 5 here, 0 of 5 on the baseline, and affects 660 of 2,000 against 0 of 2,000
        to accept: add `{ issue = "link to the issue", cell = "kv/mixed/kill+pause+upgrade/3", kind = "regression:failed-requests", title = "failed requests after the upgrade", name = "write", until = 2027-01-19 },` to the list `known` of the campaign file
        to accept: add `{ issue = "link to the issue", cell = "kv/mixed/kill+pause/3", kind = "regression:failed-requests", title = "failed requests", name = "write", until = 2027-01-19 },` to the list `known` of the campaign file
        old bugs: none
        upgrade: from old, worse than from the baseline to itself: failed requests after the upgrade: write
    "#]].assert_eq(&answer(&release(change, None, AMPLE, 1).summary));

    let Harmful(flaw, _) = change else { unreachable!() };
    let accepted =
        Known { kind: "regression:failed-requests".into(), name: Some("write".into()), ..entry(&RARE_LOSS) };
    let night = Night {
        baseline: Some(Vec::new()),
        build: vec![flaw],
        known: vec![accepted],
        budget: AMPLE,
        ..Night::default()
    };
    assert_eq!(code(&night.run().summary), 0);
}

#[test]
fn requirement_that_a_known_failure_always_blocks_passes_a_night_and_decides_no_release() {
    let bug = always(StaysDown("stale lock"), Anywhere);
    let night = Night { build: vec![bug], known: vec![entry(&bug)], budget: AMPLE, ..Night::default() };

    let summary = night.run().summary;
    assert_eq!(code(&summary), 0);
    expect!["No run of kv has shown that the replicas are compared, because a known failure (crash: stale lock) has blocked it."].assert_eq(&reports::campaign::limits(&summary).join("\n"));

    let bug = always(StaysDown("stale lock"), Fault("pause"));
    expect![[r#"
        answer: not decided: no run of kv has shown that the replicas are compared, because a known failure (crash: stale lock) has blocked it; a longer budget would not help: leave `pause` out of the faults (explored in 8 runs)
        regressions: none
        old bugs: crash: stale lock (bug fba23d3d, known): 3 of 3 here, 1 of 1 on the baseline
        upgrade: from old, passed in 1 of 2 runs
    "#]].assert_eq(&answer(&with_known(bug, bug, 1)));

    let rare = Flaw { one_in: 4, ..bug };
    assert!((0..10).all(|seed| code(&with_known(rare, rare, seed)) == 0));
}

#[test]
fn other_runs_make_up_only_for_a_requirement_that_they_show() {
    let night = |flaw| Night { build: vec![flaw], budget: AMPLE, ..Night::default() }.run().summary;

    expect!["Not decided: too little of kv was covered: no run has shown that enough `cas` succeed (run 1: too few were seen); the reports of its runs say what to change. 8 runs: 4 with low coverage, 4 passed"].assert_eq(&reports::campaign::headline(&night(always(Refuses("cas", 100), Anywhere))));
    assert_eq!(code(&night(always(Refuses("cas", 100), Fault("pause")))), 0);
    assert_eq!(code(&night(always(NeverFailsOver, Anywhere))), 3);
    assert_eq!(code(&night(always(Idles, Fault("kill")))), 0);
}

#[test]
fn extent_in_one_combination_says_nothing_about_another() {
    let after = |before: Option<Summary>, writes| {
        let build = vec![always(Loses(writes), Fault("pause")), always(Loses(900), Fault("clock"))];
        Night { known: vec![entry(&build[0])], build, budget: AMPLE, before, ..Night::default() }
            .run()
            .summary
    };
    assert_eq!([20, 950].map(|writes| code(&after(Some(after(None, 20)), writes))), [0, 1]);
}

#[test]
fn night_fails_while_a_known_bug_is_far_larger_than_its_record() {
    let after = |before: Option<Summary>, writes| {
        let bug = always(Loses(writes), Fault("kill"));
        Night { build: vec![bug], known: vec![entry(&bug)], budget: AMPLE, before, ..Night::default() }
            .run()
            .summary
    };
    let first = after(None, 4);
    let like = after(Some(first.clone()), 18);
    let larger = after(Some(first.clone()), 300);
    let next = after(Some(larger.clone()), 300);

    assert_eq!([&first, &like, &larger, &next].map(code), [0, 0, 1, 1]);
    expect!["A known bug (lost write) is far larger than its record: 300 of 1,000 in run 1, and at most 4 of 1,000 before. Only an entry with `regression:` accepts that."].assert_eq(&reports::campaign::limits(&larger).join("\n"));
}
