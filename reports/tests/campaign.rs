//! The reports of campaigns.

use std::collections::BTreeMap;

use checker::RunOutcome;
use checker::run_health::NOT_STARTED;
use proptest::prelude::*;
use reports::campaign::{Build, RunResult, Started, Status, Summary, annotations, headline, render};

use crate::campaigns::campaign;

mod campaigns;

/// The summary and all files of a campaign whose results come from several places.
fn report(runs: u32, places: &[Vec<u32>]) -> (Summary, reports::campaign::Files) {
    let (header, planned, results) = campaign(runs);
    let by_run: BTreeMap<u32, _> = results.into_iter().map(|result| (result.run, result)).collect();
    let found = places.iter().flatten().filter_map(|run| by_run.get(run).cloned());
    let summary = Summary::of(&header, &planned, found);
    let files = render(&summary, "").unwrap();
    (summary, files)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn report_depends_on_neither_the_order_nor_the_number_of_copies(
        order in Just((1..=60u32).collect::<Vec<_>>()).prop_shuffle(),
        shards in 1..6usize,
        missing in 1..=60u32,
    ) {
        let runs: Vec<u32> = (1..=60).filter(|run| *run != missing).collect();
        let expected = report(60, std::slice::from_ref(&runs));
        let shuffled: Vec<u32> = order.into_iter().filter(|run| *run != missing).collect();
        let mut places: Vec<Vec<u32>> = shuffled.chunks(60 / shards).map(<[u32]>::to_vec).collect();
        places.push(places[0].clone());
        prop_assert_eq!(&report(60, &places), &expected);
        let status = expected.0.runs[missing as usize - 1].status;
        prop_assert_eq!(status, Status::NotRun);
        prop_assert!(expected.0.outcome <= Status::NotRun);
    }
}

#[test]
fn worst_of_different_results_counts_and_is_flaky() {
    let (header, planned, mut results) = campaign(1);
    results.push(results[0].clone());
    results[1].outcome = RunOutcome::Violation;
    results[1].code = 1;
    let summary = Summary::of(&header, &planned, results.clone());
    assert_eq!((summary.outcome, summary.runs[0].flaky), (Status::Failed, true));
    results.reverse();
    assert_eq!(Summary::of(&header, &planned, results), summary);
}

#[test]
fn known_failure_is_tolerated_only_in_its_cell_with_its_kind_until_its_date() {
    let (mut header, planned, mut results) = campaign(1);
    results[0].outcome = RunOutcome::Violation;
    results[0].code = 1;
    let mut status = |kinds: &[&str], date: &str, cell: &str| {
        results[0].kinds = kinds.iter().map(|kind| (*kind).to_owned()).collect();
        header.date = date.parse().unwrap();
        header.known[0].cell = cell.to_owned();
        let summary = Summary::of(&header, &planned, results.clone());
        (summary.outcome, summary.plan.known[0].absent)
    };
    let known = ["nonlinearizable"];
    assert_eq!(status(&known, "2027-03-01", "etcd/register"), (Status::Known, 0));
    assert_eq!(status(&known, "2027-03-01", "etcd/register/kill/3").0, Status::Known);
    assert_eq!(status(&known, "2027-03-02", "etcd/register").0, Status::Failed);
    assert_eq!(status(&known, "2027-03-01", "etcd/reg").0, Status::Failed);
    assert_eq!(status(&["lost", "nonlinearizable"], "2027-03-01", "etcd/register").0, Status::Failed);
    assert_eq!(status(&["lost"], "2027-03-01", "etcd/register"), (Status::Failed, 1));
    assert_eq!(status(&[], "2027-03-01", "etcd/register").0, Status::Failed);
}

#[test]
fn names_of_test_cases_do_not_depend_on_seeds() {
    let names = |text: &str| -> Vec<String> {
        text.lines()
            .filter(|line| line.contains("<testcase "))
            .map(|line| {
                let name = line.split("time=").next().unwrap_or_default();
                name.trim().to_owned()
            })
            .collect()
    };
    let (header, mut planned, results) = campaign(100);
    let first = render(&Summary::of(&header, &planned, results), "").unwrap().junit;
    planned.iter_mut().for_each(|run| run.seed += 1);
    let second = render(&Summary::of(&header, &planned, Vec::new()), "").unwrap().junit;
    assert_eq!(names(&first).len(), 100);
    assert_eq!(names(&first), names(&second));
    assert!(first.contains("classname=\"etcd.register\""), "{first}");
    assert!(first.contains("seed 2"), "{first}");
}

#[test]
fn texts_stay_within_the_limits_of_github() {
    let (header, planned, mut results) = campaign(3000);
    for result in &mut results {
        result.reason = "100% of `a`, <b>: c\n".repeat(50);
        (result.code, result.outcome) = (if result.run % 2 == 0 { 1 } else { 5 }, RunOutcome::Violation);
        result.kinds = vec![format!("kind-{}", result.run)];
    }
    let summary = Summary::of(&header, &planned, results);
    let markdown = render(&summary, "").unwrap().markdown;
    assert!((10_000..65_536).contains(&markdown.len()), "{}", markdown.len());
    assert!(markdown.contains("more, see index.html"));
    let commands = annotations(&summary);
    let of = |level: &str| commands.lines().filter(|line| line.starts_with(level)).count();
    assert_eq!((of("::error "), of("::notice ")), (10, 1));
    assert_eq!(commands.lines().count(), of("::error ") + of("::warning ") + of("::notice "));
    assert!(commands.contains("100%25 of `a`"), "{commands}");
}

#[test]
fn page_needs_no_other_files_and_escapes_what_it_shows() {
    let (header, mut planned, mut results) = campaign(200);
    let text = "</script><img src=x onerror=alert(1)>\u{202e}\"'";
    planned.iter_mut().for_each(|run| run.cell.workload = text.to_owned());
    for result in &mut results {
        result.reason = text.to_owned();
        result.directory = Some(format!("runs/{text}"));
        result.repro = text.to_owned();
    }
    let page = render(&Summary::of(&header, &planned, results), "").unwrap().html;
    for forbidden in ["<script", "<img", "src=\"", "<link", "@import", "\u{202e}"] {
        assert!(!page.contains(forbidden), "{forbidden}");
    }
    assert!(page.contains("href=\"runs/%3C/script%3E"), "links are URLs");
}

#[test]
fn failures_do_not_refer_to_operations_that_only_their_report_lists() {
    let (header, planned, mut results) = campaign(10);
    for result in &mut results {
        (result.code, result.outcome) = (1, RunOutcome::Violation);
        result.reason =
            "The read returned 1. No order of the 3 operations below explains all results.".into();
    }
    let files = render(&Summary::of(&header, &planned, results), "").unwrap();
    for text in [files.html, files.markdown] {
        assert!(text.contains("The read returned 1.") && !text.contains("operations below"), "{text}");
    }
}

#[test]
fn names_of_violations_are_explained_on_the_page() {
    let (header, planned, mut results) = campaign(1);
    results[0] = RunResult {
        code: 1,
        outcome: RunOutcome::Violation,
        kind: Some("lost".into()),
        title: Some("lost write".into()),
        ..results[0].clone()
    };
    let page = render(&Summary::of(&header, &planned, results), "").unwrap().html;
    assert!(page.contains(r##"<a class="tag" href="#name-lost-write">lost write</a>"##), "{page}");
    assert!(
        page.contains(
            r#"<div id="name-lost-write"><dt>lost write</dt><dd class="meaning">an acknowledged write"#
        ),
        "{page}"
    );
}

#[test]
fn earlier_start_is_a_sentence_of_its_own() {
    let (mut header, planned, mut results) = campaign(1);
    let started = Started { date: header.date, build: Build::default() };
    header.past.started.insert(planned[0].cell.target.clone(), started);
    results[0] = RunResult {
        code: 2,
        outcome: RunOutcome::Infrastructure,
        kind: Some(NOT_STARTED.into()),
        reason: "n1 exited with status 1".into(),
        ..results[0].clone()
    };
    let summary = Summary::of(&header, &planned, results);
    let files = render(&summary, "").unwrap();
    for text in [files.html, files.markdown, annotations(&summary)] {
        assert!(text.contains("n1 exited with status 1. Nodes started in other runs"), "{text}");
    }
}

#[test]
fn headline_counts_every_status() {
    let summary = report(100, &[(1..=100).collect()]).0;
    let line = headline(&summary);
    assert!(line.starts_with("100 runs: ") && line.contains("1 not run"), "{line}");
    assert!(line.contains("cells fail, all new since 2026-12-19. "), "{line}");
    let parts = line.rsplit(". ").next().unwrap().split(", ");
    let numbers = parts.map(|part| part.split(' ').next().unwrap().parse::<usize>().unwrap());
    assert_eq!(numbers.sum::<usize>(), 100);
}
