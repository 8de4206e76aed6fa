//! The reports of campaigns, and over several nights: since when a failure is there, and what became of those that are gone.

use std::collections::BTreeMap;

use campaign::stored::open_summary;
use campaign::{
    Cell, Earlier, Gone, IncidentSummary, Known, PlanHeader, PlannedRun, RunResult, Status, Summary, Symptom,
    summarize,
};
use checker::RunOutcome;
use expect_test::expect;
use history::{Nanos, Outcome};
use jiff::ToSpan;
use jiff::civil::{Date, date};
use judge::build::Build;
use judge::campaign_link::Started;
use judge::failure::{Failure, LogLine, ProofOperation};
use judge::origin::Needs;
use judge::run_health::NOT_STARTED;
use proptest::prelude::*;
use reports::campaign::{annotations, headline, render};

use crate::campaigns::campaign;
use crate::snapshot::{assert_stored, lines_with};

/// The summary and all files of a campaign whose results come from several places.
fn report(runs: u32, places: &[Vec<u32>]) -> (Summary, reports::campaign::Files) {
    let (header, planned, results) = campaign(runs);
    let by_run: BTreeMap<u32, _> = results.into_iter().map(|result| (result.run, result)).collect();
    let found = places.iter().flatten().filter_map(|run| by_run.get(run).cloned());
    let summary = summarize(&header, &planned, found);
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
    results.push(lost_write(&results[0]));
    let summary = summarize(&header, &planned, results.clone());
    assert_eq!((summary.outcome, summary.runs[0].flaky), (Status::Failed, true));
    results.reverse();
    assert_eq!(summarize(&header, &planned, results), summary);
    expect![[r#"
        - **etcd: register, kill, 3 nodes**: Several results of this run differ; the worst one counts
        <p>Several results of this run differ; the worst one counts.</p>"#]]
    .assert_eq(&lines_with(&texts(&summary), &["Several results"]));
}

#[test]
fn command_of_a_run_without_a_failure_names_its_build_and_its_variables() {
    let (header, planned, mut results) = campaign(1);
    let needs = Needs { server: Some("kv".into()), variables: vec!["TOKEN".into()], ..Needs::default() };
    results[0] =
        RunResult { outcome: RunOutcome::Unknown, code: 3, needs: Some(needs), ..results[0].clone() };

    let page = render(&summarize(&header, &planned, results), "").unwrap().html;
    assert!(page.contains("Export <code>TOKEN</code> first") && page.contains("PATH/TO/kv"), "{page}");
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
        let summary = summarize(&header, &planned, results.clone());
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
        let cases = text.lines().filter(|line| line.contains("<testcase ") && !line.contains(".bugs\""));
        cases.map(|line| line.split("time=").next().unwrap().to_owned()).collect()
    };
    let (header, mut planned, results) = campaign(100);
    let first = render(&summarize(&header, &planned, results), "").unwrap().junit;
    planned.iter_mut().for_each(|run| run.seed += 1);
    let second = render(&summarize(&header, &planned, Vec::new()), "").unwrap().junit;
    assert_eq!(names(&first).len(), 100);
    assert_eq!(names(&first), names(&second));
}

#[test]
fn texts_stay_within_the_limits_of_github() {
    let (header, planned, mut results) = campaign(3000);
    for result in &mut results {
        result.reason = "100% of `a`, <b>: c\n".repeat(50);
        (result.code, result.outcome) = (if result.run % 2 == 0 { 1 } else { 5 }, RunOutcome::Violation);
        result.kinds = vec![format!("kind-{}", result.run)];
    }
    let summary = summarize(&header, &planned, results);
    let markdown = render(&summary, "").unwrap().markdown;
    assert!((10_000..65_536).contains(&markdown.len()), "{}", markdown.len());
    expect![[r#"
        - … and 1332 more, see index.html
        - … and 1470 more, see index.html
        - … and 18 more, see index.html"#]]
    .assert_eq(&lines_with(&markdown, &["see index.html"]));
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
    let page = render(&summarize(&header, &planned, results), "").unwrap().html;
    for forbidden in ["<script", "<img", "src=\"", "<link", "@import", "\u{202e}"] {
        assert!(!page.contains(forbidden), "{forbidden}");
    }
    assert!(page.contains("href=\"runs/%3C/script%3E"), "links are URLs");
}

#[test]
fn names_of_violations_are_explained_on_the_page() {
    let (header, planned, results) = campaign(1);
    let page = render(&summarize(&header, &planned, [lost_write(&results[0])]), "").unwrap().html;
    expect![[r##"
        <h3><a class="tag" href="#name-lost-write">lost write</a></h3>
        <div id="name-lost-write"><dt>lost write</dt><dd class="meaning">an acknowledged write is gone from at least one node, or never reached it.</dd></div>"##]].assert_eq(&lines_with(&page, &["name-lost-write"]));
}

#[test]
fn bug_has_one_entry_with_its_smallest_run_and_counts_once_in_the_trend() {
    let (mut header, mut planned, results) = campaign(4);
    header.known.clear();
    for (run, faults) in planned.iter_mut().zip(["kill+pause", "kill", "kill+pause", "kill"]) {
        run.cell = Cell::new("mykv", "set", faults.split('+').map(str::to_owned).collect(), 3);
    }
    let lost = |result: &RunResult| RunResult { kinds: vec!["lost".into()], ..lost_write(result) };
    let bugs = |runs: usize| summarize(&header, &planned[..runs], results.iter().map(lost));

    let page = render(&bugs(4), "").unwrap().html;
    expect![[r##"
        <h3><a class="tag" href="#name-lost-write">lost write</a> <span class="since new">new</span></h3>
        <p class="quiet">4 of 4 runs in 2 combinations, its combination has not passed before, first detected after 2.40 s, bug 23f43046</p>
        Found on 2026-12-20 with 4f1c22ab904f, in 4 of 4 runs in 2 combinations. The smallest run is of mykv: set, kill, 3 nodes."##]].assert_eq(&lines_with(&page, &["<h3>", "4 of 4 runs"]));
    assert_eq!([2, 4].map(|runs| bugs(runs).plan.nights.last().unwrap().bugs), [Some(1); 2]);
}

#[test]
fn record_of_a_run_is_in_every_text_after_the_summary_was_stored() {
    let (header, planned, results) = campaign(1);
    let symptom = Symptom { kind: "lost".into(), title: "lost write".into(), ..Symptom::default() };
    let operation = |index| ProofOperation {
        index,
        text: format!("OPERATION {index}"),
        outcome: Outcome::Ok,
        node: None,
        call: Some(Nanos(index)),
        end: Some(Nanos(index)),
        is_wrong: false,
    };
    let line = LogLine { source: "n1".into(), place: "stderr.log:1".into(), time: None, text: "LINE".into() };
    let record = Failure {
        symptom: symptom.clone(),
        proof: (1..=6).map(operation).collect(),
        log: vec![line; 20],
        ..Failure::default()
    };
    let incident = IncidentSummary { symptom, failure: Some(Box::new(record)), ..IncidentSummary::default() };
    let result =
        RunResult { kinds: vec!["lost".into()], anomalies: vec![incident], ..lost_write(&results[0]) };

    let stored = serde_json::to_string(&summarize(&header, &planned, [result])).unwrap();
    let files = render(&open_summary(&stored).unwrap(), "").unwrap();
    let of_bug = files.junit.split("<testsuite name=\"bugs\"").nth(1).unwrap();
    for text in [&files.markdown, &files.bugs[0].1, of_bug] {
        assert_eq!(text.matches("OPERATION").count(), 6, "{text}");
        assert!((19..=20).contains(&text.matches("LINE").count()), "{text}");
        assert!(text.contains("runs/0001-etcd/etcd-1") && text.contains("shakedown run etcd"), "{text}");
    }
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
    let summary = summarize(&header, &planned, results);
    expect![[r#"
        - **not-started**, 1 of 1 run: n1 exited with status 1. Nodes started in other runs of this campaign, but it is not known which builds were tested.
        ::error title=not-started%2C 1 of 1 run%2C etcd%3A register%2C kill%2C 3 nodes::n1 exited with status 1. Nodes started in other runs of this campaign, but it is not known which builds were tested.
        <p>n1 exited with status 1. Nodes started in other runs of this campaign, but it is not known which builds were tested.</p>"#]].assert_eq(&lines_with(&texts(&summary), &["Nodes started"]));
}

/// All reports of a campaign, without the style sheet.
fn texts(summary: &Summary) -> String {
    let files = render(summary, "report").unwrap();
    let page = files.html.rsplit_once("</style>").unwrap().1;
    [&files.markdown, &annotations(summary), &files.junit, page].join("\n---\n")
}

#[test]
fn reports_with_every_status_are_as_stored() {
    let (mut header, mut planned, mut results) = campaign(130);
    header.nights.drain(..17);
    planned.retain(|planned| [1, 2, 5, 9, 13, 17, 25, 71, 96, 102].contains(&planned.run));
    // The first run is expected to find a violation, and does not.
    (planned[0].expect, results[0].code) = ("violation".into(), 1);
    assert_stored("campaign", &texts(&summarize(&header, &planned, results)));
}

/// The build that a night tests, how many of its runs fail, and how many it has.
type Tested = (u8, u32, u32);

/// A campaign of one cell after another campaign.
fn night(before: Option<&Summary>, date: Date, option: &str, (build, failed, runs): Tested) -> Summary {
    let (header, mut planned, results) = campaign(runs);
    let (nights, past) =
        before.map(|last| (last.plan.nights.clone(), last.plan.past.clone())).unwrap_or_default();
    let about = [("commit".into(), format!("c{build}"))].into();
    for run in &mut planned {
        (run.cell, run.earlier) = (Cell::new("mykv", "set", Vec::new(), 3), None);
        run.arguments[1] = option.into();
    }
    let passed = RunResult { build_digest: Some(format!("digest {build}")), ..results[0].clone() };
    let lost = RunResult { kinds: vec!["lost".into(), "stale".into()], ..lost_write(&passed) };
    let results =
        (1..=runs).map(|run| RunResult { run, ..if run <= failed { &lost } else { &passed }.clone() });
    summarize(&PlanHeader { date, about, nights, past, ..header }, &planned, results)
}

fn lost_write(result: &RunResult) -> RunResult {
    let (kind, title) = (Some("lost".into()), Some("lost write".into()));
    RunResult { code: 1, outcome: RunOutcome::Violation, kind, title, ..result.clone() }
}

/// The campaigns of consecutive nights.
fn nights(all: &[Tested]) -> Vec<Summary> {
    let mut summaries: Vec<Summary> = Vec::new();
    for (day, tested) in (0i64..).zip(all) {
        let date = date(2026, 12, 20) + day.days();
        summaries.push(night(summaries.last(), date, "--nodes=3", *tested));
    }
    summaries
}

/// What became of lost writes, in the last campaign.
fn gone(summary: &Summary) -> Option<(Gone, String)> {
    let lost = summary.plan.past.bugs.iter().find(|bug| bug.has_kind("lost"))?;
    Some((lost.state?, lost.remark.clone()))
}

#[test]
fn failure_is_new_in_its_first_night_and_then_has_a_date() {
    let all = nights(&[(1, 0, 3), (2, 2, 3), (3, 3, 3)]);
    expect!["No bugs in 3 runs"].assert_eq(&headline(&all[0]));
    expect!["1 new bug: lost write. 3 runs: 2 failed, 1 passed"].assert_eq(&headline(&all[1]));
    expect!["1 ongoing bug: lost write. 3 runs: 3 failed"].assert_eq(&headline(&all[2]));
}

#[test]
fn fixed_failure_is_not_flaky_and_a_flaky_one_is_not_fixed() {
    let fixed = nights(&[(1, 6, 6), (2, 0, 6)]);
    assert_eq!(gone(&fixed[1]).unwrap().0, Gone::Fixed);
    expect!["No failures in 6 runs; 1 fixed bug: lost write"].assert_eq(&headline(&fixed[1]));
    let flaky = nights(&[(1, 3, 3), (1, 0, 60)]);
    assert_eq!(gone(&flaky[1]).unwrap().0, Gone::Flaky);
    let not_seen = nights(&[(1, 2, 6), (2, 0, 6)]);
    let (state, words) = gone(&not_seen[1]).unwrap();
    assert_eq!(state, Gone::NotSeen);
    expect![
        "before: 2 of 6 runs; another build passed 6 runs; it counts as fixed after 66 more passing runs"
    ]
    .assert_eq(&words);
    let options = night(Some(&flaky[0]), date(2026, 12, 21), "--nodes=5", (2, 0, 60));
    let (state, words) = gone(&options).unwrap();
    assert_eq!(state, Gone::NotSeen);
    expect!["before: 3 of 3 runs; the builds cannot be compared: the runs have other options than before"]
        .assert_eq(&words);
}

/// It is new, stays, is flaky, is not seen, is fixed, is no news, and comes back.
#[test]
fn reports_of_a_failure_over_several_nights_are_as_stored() {
    let all =
        nights(&[(1, 0, 1), (2, 2, 3), (3, 9, 9), (3, 0, 1), (4, 0, 1), (4, 0, 9), (4, 0, 1), (5, 1, 1)]);
    let parts =
        ["lost write", "### ", "ailure", "ast passing", "nightly", "before: ", "passed on", "<section"];
    assert_stored(
        "nights",
        &all.iter().map(|night| lines_with(&texts(night), &parts) + "\n\n").collect::<String>(),
    );
}

#[test]
fn known_failure_that_is_gone_is_not_reported_as_fixed() {
    let mut summary = nights(&[(1, 6, 6), (2, 0, 6)]).remove(1);
    let known = &mut summary.plan.known;
    known.push(Known { cell: "mykv".into(), kind: "lost".into(), ..known[0].clone() });
    expect![[r#"
        ## No failures in 6 runs; 1 fixed bug: stale
        - **stale**, last on 2026-12-20 with c1: before: 6 of 6 runs; since then 6 runs of other builds passed"#]].assert_eq(&lines_with(&render(&summary, "").unwrap().markdown, &["fixed", "- **"]));
}

#[test]
fn flaky_failure_is_remembered_for_two_weeks() {
    let failed = &nights(&[(1, 3, 3), (1, 0, 1)])[1];
    let after = |days: i64| night(Some(failed), failed.plan.date + days.days(), "--nodes=3", (1, 0, 1));
    assert_eq!([14, 15].map(|days| gone(&after(days)).is_some()), [true, false]);
}

#[test]
fn seed_that_failed_and_passes_is_flaky_only_with_the_same_build() {
    let Summary { plan, runs, .. } = &nights(&[(1, 1, 2)])[0];
    let is_flaky = |date, digest: &str, code| {
        let earlier = Some(Earlier {
            date,
            kinds: vec!["lost".into()],
            target_digest: String::new(),
            needs_other_seeds: false,
        });
        let result = RunResult { code, build_digest: Some(digest.into()), ..runs[1].result.clone().unwrap() };
        summarize(plan, &[PlannedRun { earlier, ..runs[1].planned.clone() }], [result]).runs[0].flaky
    };
    assert!(is_flaky(plan.date, "digest 1", 0));
    assert!(!is_flaky(plan.date, "digest 2", 0) && !is_flaky(plan.date, "digest 1", 1));
    assert!(!is_flaky(plan.date - 1.day(), "digest 1", 0), "the build of that night is not known");
}

#[test]
fn failure_that_comes_back_after_it_was_fixed_is_new() {
    let all = nights(&[(1, 6, 6), (2, 0, 6), (2, 0, 6), (3, 1, 3)]);
    assert_eq!(headline(&all[2]), "No bugs in 6 runs", "a fix is news once");
    expect!["1 new bug: lost write. 3 runs: 1 failed, 2 passed"].assert_eq(&headline(&all[3]));
}

proptest! {
    /// Only another build can be fixed, and only the same one can be flaky.
    #[test]
    fn state_of_a_failure_agrees_with_its_builds(
        all in prop::collection::vec((0..3u8, 0..3u32, 1..12u32), 2..10),
    ) {
        let all: Vec<Tested> = all.into_iter().map(|(build, failed, runs)| (build, failed.min(runs), runs)).collect();
        let summaries = nights(&all);
        for (n, summary) in summaries.iter().enumerate() {
            let last = all[..=n].iter().rposition(|(_, failed, _)| *failed > 0);
            let state = gone(summary).map(|(state, _)| state);
            let Some(last) = last.filter(|last| *last < n) else {
                prop_assert_eq!(state, None);
                continue;
            };
            let (build, failing) = (all[n].0, all[last].0);
            let others = all[last + 1..=n].iter().filter(|(other, ..)| *other != failing);
            let passed: u32 = others.map(|(.., runs)| runs).sum();
            match state.unwrap() {
                Gone::Fixed => prop_assert!(passed >= 2, "{} runs passed", passed),
                Gone::Flaky => prop_assert_eq!(build, failing),
                Gone::NotSeen => prop_assert_ne!(build, failing),
                other => prop_assert!(false, "{}", other),
            }
        }
    }
}

/// A summary as versions before `past` wrote it.
const OLD: &str = include_str!("campaigns/summary-1.json");

#[test]
fn summary_of_an_older_version_is_complete_and_can_be_continued() {
    let old = open_summary(OLD).unwrap();
    assert_eq!((old.outcome, old.runs.len(), old.plan.known.len()), (Status::Failed, 4, 1));
    let page = render(&old, "").unwrap().html;
    expect![[r#"
        <h3><span class="tag">lost</span> <span class="since">since 2026-12-20, seen on 2 days</span></h3>
        <p>The read of process 1 (via n2) did not return 896. Element 896 is lost.</p>"#]]
    .assert_eq(&lines_with(&page, &["Element 896", "class=\"tag\">lost<"]));

    let mut header = old.plan.clone();
    header.date = date(2026, 12, 22);
    let planned: Vec<PlannedRun> = old.runs.iter().map(|row| row.planned.clone()).collect();
    let again = summarize(&header, &planned, old.runs.iter().filter_map(|row| row.result.clone()));
    expect!["1 ongoing bug: lost. 4 runs: 1 failed, 1 unknown, 2 passed"].assert_eq(&headline(&again));
    let page = render(&again, "").unwrap().html;
    expect![[r#"<h3><span class="tag">lost</span> <span class="since">since 2026-12-20, seen on 3 days</span></h3>"#]]
    .assert_eq(&lines_with(&page, &["since 2026"]));
    let passed = old.runs.iter().filter_map(|row| row.result.clone()).filter(|result| result.run != 1);
    let summary = summarize(&header, &planned, passed);
    let (state, words) = gone(&summary).unwrap();
    expect!["NotRetested: before: 1 of 2 runs; its run did not end"]
        .assert_eq(&format!("{state:?}: {words}"));
}

#[test]
fn rare_kind_is_shown_before_the_repeats_of_a_frequent_one() {
    let (mut header, planned, mut results) = campaign(40);
    header.known.clear();
    for result in &mut results {
        *result = RunResult { kinds: vec!["lost".into()], ..lost_write(result) };
    }
    results[39].kinds.push("rare".into());
    let summary = summarize(&header, &planned, results);

    let lines = reports::campaign::annotations(&summary);
    assert!(lines.lines().take(3).any(|line| line.contains("title=rare")), "{lines}");
    let files = reports::campaign::render(&summary, "").unwrap();
    assert!(files.html.contains("kind <code>rare</code>.") && files.markdown.contains("kind `rare`."));
    assert!(files.junit.contains("also rare"));
}

#[test]
fn run_without_a_start_time_does_not_date_the_campaign() {
    let (header, planned, mut results) = campaign(2);
    results[0].started_ms = 0;
    let files = reports::campaign::render(&summarize(&header, &planned, results), "").unwrap();
    assert!(files.html.contains("<dt>Started</dt><dd>2026-"));
}
