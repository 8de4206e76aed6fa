//! Series of nights with retests, of a system whose bug appears at a known rate.

use campaign::{
    Cell, Gone, IncidentSummary, PlanHeader, PlannedRun, ProofFact, Proofs, RunResult, Summary, Symptom,
    summarize,
};
use checker::RunOutcome;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};
use reports::campaign::render;

use crate::campaigns::campaign;

/// About what fits into half of twenty minutes with two jobs.
const MOST_RETESTS: usize = 25;

struct Series {
    last: Option<Summary>,
    rng: TestRng,
}

impl Series {
    fn new(seed: u8) -> Self {
        Self { last: None, rng: TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]) }
    }

    fn header(&self) -> PlanHeader {
        let last = self.last.as_ref().map(|last| last.plan.clone()).unwrap_or_default();
        let date = last.date.tomorrow().unwrap();
        PlanHeader { date, runs: 1, about: [("commit".into(), format!("c{}", date.day()))].into(), ..last }
    }

    /// A night of a new commit, with one planned run. `first` is whether that fails, if chance is not to decide.
    fn night(&mut self, fault: &str, first: Option<bool>, rate: f64, most_retests: usize) -> &Summary {
        let header = self.header();
        let (_, planned, passed) = campaign(1);
        let earlier = header.past.bugs.first().map(|bug| bug.earlier());
        let cell = Cell::new("kv", "set", vec![fault.into()], 3);
        let planned = [PlannedRun { cell, earlier, ..planned[0].clone() }];

        let mut results = Vec::new();
        let mut run = 1;
        loop {
            let fails = first.filter(|_| run == 1).unwrap_or_else(|| self.rng.random_bool(rate));
            results.push(RunResult { run, ..if fails { lost(&passed[0], run) } else { passed[0].clone() } });

            let summary = summarize(&header, &planned, results.clone());
            match header.next_retest(&summary.runs, &[], |_| results.len() <= most_retests) {
                Some(retest) => run = retest.run,
                None => return self.last.insert(summary),
            }
        }
    }
}

pub(crate) fn lost(passed: &RunResult, run: u32) -> RunResult {
    let shared = vec![ProofFact::Contradicts("cas".into()), ProofFact::During(format!("fault {}", run % 2))];
    let proofs = Some(Proofs { headline: format!("lost write on n{run}"), count: 2, shared });
    let anomalies = vec![IncidentSummary { symptom: Symptom::of_kind("lost"), proofs, ..Default::default() }];
    RunResult {
        outcome: RunOutcome::Violation,
        code: 1,
        kinds: vec!["lost".into()],
        anomalies,
        ..passed.clone()
    }
}

fn is_fixed(summary: &Summary) -> bool {
    summary.plan.past.bugs[0].state == Some(Gone::Fixed)
}

#[test]
fn bug_in_one_run_of_ten_is_seldom_called_fixed_without_a_repair() {
    let is_misjudged = |seed: &u8| {
        let mut series = Series::new(*seed);
        series.night("kill", Some(true), 0.1, MOST_RETESTS);
        (0..20).any(|_| is_fixed(series.night("kill", None, 0.1, MOST_RETESTS)))
    };
    let misjudged = (0..100).filter(is_misjudged).count();
    println!("{misjudged} of 100 series");
    assert!(misjudged <= 5, "{misjudged} of 100 series");
}

#[test]
fn frequent_bug_is_fixed_in_the_first_night_after_its_repair() {
    for seed in 0..20 {
        let mut series = Series::new(seed);
        assert_eq!(series.night("kill", Some(true), 0.9, MOST_RETESTS).runs.len(), 6);
        assert!(is_fixed(series.night("kill", None, 0.0, MOST_RETESTS)), "{seed}");
    }
}

#[test]
fn other_seeds_close_no_bug_whose_own_run_is_missing() {
    let mut series = Series::new(1);
    let first = series.night("kill", None, 1.0, MOST_RETESTS).clone();
    let bug = &first.plan.past.bugs[0];
    let repeat = PlannedRun { run: 1, earlier: Some(bug.earlier()), ..bug.run.clone().unwrap() };

    let other = |run: u32| PlannedRun { run, seed: run.into(), earlier: None, ..repeat.clone() };
    let planned = Vec::from_iter([repeat.clone()].into_iter().chain((2..=9).map(other)));
    let (_, _, passed) = campaign(1);

    for (about, closed) in [(first.plan.about.clone(), Gone::Flaky), (series.header().about, Gone::Fixed)] {
        let header = PlanHeader { runs: 9, about, ..series.header() };
        let state = |first_run: u32| {
            let results = (first_run..=9).map(|run| RunResult { run, ..passed[0].clone() });
            summarize(&header, &planned, results).plan.past.bugs[0].state
        };
        assert_eq!([1, 2].map(state), [Some(closed), Some(Gone::NotRetested)]);
    }
}

#[test]
fn bug_that_never_repeated_needs_two_nights_however_long_they_are() {
    let mut series = Series::new(1);
    series.night("kill", Some(true), 0.0, usize::MAX);

    let first = series.night("kill", None, 0.0, usize::MAX);
    assert_eq!((first.runs.len(), is_fixed(first)), (72, false));
    assert!(first.plan.past.bugs[0].remark.ends_with("after another passing campaign"));
    assert!(is_fixed(series.night("kill", None, 0.0, usize::MAX)));
}

#[test]
fn every_report_has_the_headline_what_proofs_share_and_the_last_good_commit() {
    let mut series = Series::new(1);
    series.night("kill", None, 0.0, 0);
    series.night("pause", None, 0.0, 0);
    let files = render(series.night("kill", None, 1.0, MOST_RETESTS), "").unwrap();

    for text in [&files.html, &files.markdown, &files.junit, &files.bugs[0].1] {
        assert!(text.contains("Verdict: lost write on n1. All 12 proofs contradict an operation "), "{text}");
        assert!(text.contains("passed on 0000-01-02 with c2") && !text.contains("and overlap "), "{text}");
    }
    assert!(files.markdown.contains("last passing campaign: 0000-01-02 with c2"));
    assert!(files.junit.contains(&format!("name=\"bug {}\"", files.bugs[0].0)));
}

#[test]
fn night_that_did_not_run_the_combination_is_not_the_last_passing_one() {
    let mut series = Series::new(1);
    series.night("pause", None, 0.0, 0);

    let text = render(series.night("kill", None, 1.0, 0), "").unwrap().markdown;
    assert!(
        text.contains("its combination has not passed before") && !text.contains("last passing"),
        "{text}"
    );
}

#[test]
fn page_links_only_to_reports_that_an_artifact_has() {
    let mut series = Series::new(1);
    series.night("kill", None, 1.0, MOST_RETESTS);

    let repaired = series.night("kill", None, 0.0, MOST_RETESTS);
    assert!(is_fixed(repaired) && !render(repaired, "").unwrap().html.contains("href=\"runs/"));
}
