//! Nights that continue the record of a release in which seeds gave other faults.

use std::collections::BTreeSet;

use campaign::{Bug, Cell, Gone, PlanHeader, PlannedRun, RunResult, Summary, summarize};
use expect_test::expect;
use reports::campaign::{limits, render};
use serde_json::json;

use crate::campaigns::campaign;
use crate::retests::lost;

const RELEASED: u32 = 0;
const SEED: u64 = 7;
const UNLIMITED: usize = 1000;

/// A night with one planned run, which has the seed of the bug.
#[derive(Clone, Copy)]
struct Night {
    faults: &'static [&'static str],
    commit: &'static str,
    seed_version: u32,
    fails: fn(u64) -> bool,
    most_retests: usize,
}

const FOUND: Night = Night {
    faults: &["kill"],
    commit: "a",
    seed_version: RELEASED,
    fails: |seed| seed == SEED,
    most_retests: UNLIMITED,
};
const PASSING: Night = Night { commit: "b", seed_version: RELEASED + 1, fails: |_| false, ..FOUND };

impl Night {
    fn after(self, last: Option<&Summary>) -> Summary {
        let stored = last.map(|last| serde_json::from_value::<Summary>(json!(last)).unwrap());
        let before =
            stored.map(|last| PlanHeader { past: last.plan.past.clone(), ..last.plan }).unwrap_or_default();
        let about = [("commit".into(), self.commit.into())].into();
        let header = PlanHeader { date: before.date.tomorrow().unwrap(), runs: 1, about, ..before };

        let (_, mut planned, passed) = campaign(1);
        let bug = header.past.bugs.first();
        let seed = bug.map_or(SEED, |bug| bug.run.as_ref().unwrap().seed);
        planned[0] = PlannedRun {
            cell: Cell::new("kv", "set", self.faults.iter().map(ToString::to_string).collect(), 3),
            seed,
            arguments: vec!["kv".into(), format!("--seed={seed}")],
            earlier: bug.map(Bug::earlier),
            ..planned[0].clone()
        };
        header.past.choose_seeds(&mut planned[0]);

        let mut results = Vec::new();
        let mut run = planned[0].clone();
        loop {
            assert_eq!(run.arguments[1], format!("--seed={}", run.seed));
            let result = if (self.fails)(run.seed) { lost(&passed[0], run.run) } else { passed[0].clone() };
            results.push(RunResult { run: run.run, seed_version: self.seed_version, ..result });

            let summary = summarize(&header, &planned, results.clone());
            assert!(summary.runs.iter().any(|row| row.planned == run));
            match header.next_retest(&summary.runs, &[], |_| results.len() <= self.most_retests) {
                Some(retest) => run = retest,
                None => return summary,
            }
        }
    }
}

fn bug(summary: &Summary) -> &Bug {
    let [bug] = &summary.plan.past.bugs[..] else { panic!("{:?}", summary.plan.past.bugs) };
    bug
}

#[test]
fn bug_stays_open_however_often_its_seed_passes_with_other_faults() {
    let found = FOUND.after(None);

    for commit in ["a", "b"] {
        let mut last = found.clone();
        for _ in 0..100 {
            last = Night { commit, most_retests: 0, ..PASSING }.after(Some(&last));
            assert_eq!((&bug(&last).id, bug(&last).state), (&bug(&found).id, Some(Gone::NotSeen)));
            assert!(!last.runs[0].flaky);
        }
    }
}

#[test]
fn reports_say_why_the_bug_stays_open() {
    let night = Night { most_retests: 9, ..PASSING }.after(Some(&FOUND.after(None)));
    let remark = &bug(&night).remark;
    expect!["before: 6 of 6 runs; its seed gives other faults in this version of shakedown, so only runs with different seeds count; another build passed 10 runs; it counts as fixed after 62 more passing runs"].assert_eq(remark);

    let note = limits(&night).join("\n");
    expect!["Seeds give other faults in this version of shakedown than in the one that found 1 open bug. Such a bug stays open until enough different seeds have passed; a campaign with `--budget` tries them."].assert_eq(&note);

    let files = render(&night, "").unwrap();
    for text in [&files.html, &files.markdown, &files.junit] {
        assert!(text.contains(remark), "{text}");
    }
}

#[test]
fn bug_is_fixed_after_as_many_seeds_as_one_that_never_repeated_needs_runs() {
    let first = PASSING.after(Some(&FOUND.after(None)));
    let seeds = BTreeSet::from_iter(first.runs.iter().map(|row| row.planned.seed));
    assert_eq!((seeds.len(), bug(&first).state), (72, Some(Gone::NotSeen)));

    let second = PASSING.after(Some(&first));
    assert_eq!((bug(&second).state, limits(&second)), (Some(Gone::Fixed), Vec::new()));
}

#[test]
fn seeds_that_passed_on_the_build_with_the_bug_make_it_flaky_and_not_fixed() {
    let same_build = Night { commit: "a", ..PASSING }.after(Some(&FOUND.after(None)));
    assert_eq!((same_build.runs.len(), bug(&same_build).state), (72, Some(Gone::Flaky)));

    let short = Night { most_retests: 9, ..PASSING };
    let other_build = short.after(Some(&short.after(Some(&same_build))));
    assert_eq!(bug(&other_build).state, Some(Gone::NotSeen));
}

#[test]
fn retests_find_another_seed_for_the_bug_and_its_old_rate_is_forgotten() {
    let found = FOUND.after(None);
    let again = Night { fails: |seed| seed % 10 == 0, ..PASSING }.after(Some(&found));

    let Bug { id, state, run, failed, runs, .. } = bug(&again);
    assert_eq!((id, state, run.as_ref().unwrap().seed % 10), (&bug(&found).id, &None, 0));
    assert_eq!(*runs as usize, again.runs.len());
    assert!(*failed < bug(&found).failed);

    let next = Night { commit: "c", most_retests: 3, ..PASSING }.after(Some(&again));
    assert!(next.runs.iter().all(|row| row.planned.seed == run.as_ref().unwrap().seed));
    assert_eq!(bug(&next).passed, 4);
}

#[test]
fn next_change_of_the_faults_starts_the_count_again() {
    let first = PASSING.after(Some(&FOUND.after(None)));
    let second = Night { seed_version: RELEASED + 2, most_retests: 0, ..PASSING }.after(Some(&first));
    assert_eq!((bug(&second).passed, bug(&second).state), (1, Some(Gone::NotSeen)));
}

#[test]
fn bug_without_faults_keeps_its_seed_and_rate() {
    let found = Night { faults: &[], ..FOUND }.after(None);
    let repaired = Night { faults: &[], seed_version: RELEASED, ..PASSING }.after(Some(&found));

    assert!(repaired.runs.iter().all(|row| row.planned.seed == SEED));
    assert_eq!((repaired.runs.len(), bug(&repaired).state), (5, Some(Gone::Fixed)));
}
