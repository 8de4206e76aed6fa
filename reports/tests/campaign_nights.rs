//! Campaigns of several nights: since when a failure is there, and what became of those that are gone.

use checker::RunOutcome;
use expect_test::expect;
use jiff::ToSpan;
use jiff::civil::{Date, date};
use proptest::prelude::*;
use reports::campaign::{
    Cell, Figures, Gone, PlanHeader, PlannedRun, RunResult, Summary, annotations, headline, render,
};

/// What a night tests, and how many of its runs fail.
#[derive(Debug, Clone, Copy)]
struct Tested {
    build: u8,
    failed: u32,
    runs: u32,
}

fn tested(build: u8, failed: u32, runs: u32) -> Tested {
    Tested { build, failed, runs }
}

/// A campaign after another one.
fn night(
    before: Option<&Summary>,
    date: Date,
    option: &str,
    Tested { build, failed, runs }: Tested,
) -> Summary {
    let text = format!(
        r#"{{"schema": 1, "id": "1", "campaign": "nightly", "date": "{date}", "seed": 1, "digest": "{date}", "suite_version": "",
            "runs": {runs}, "estimated_s": 1, "about": {{"commit": "c{build}"}}}}"#
    );
    let mut header: PlanHeader = serde_json::from_str(&text).unwrap();
    if let Some(before) = before {
        header.nights.clone_from(&before.plan.nights);
        header.past.clone_from(&before.plan.past);
    }
    let planned = |run| PlannedRun {
        run,
        cell: Cell::new("mykv", "set", Vec::new(), 3),
        seed: run.into(),
        arguments: vec!["mykv.toml".into(), option.into(), format!("--seed={run}")],
        time_limit_ms: 1,
        expect: "valid".into(),
        earlier: None,
    };
    let result = |run| {
        let is_failed = run <= failed;
        RunResult {
            run,
            outcome: if is_failed { RunOutcome::Violation } else { RunOutcome::Valid },
            code: u8::from(is_failed),
            reason: "3 acknowledged writes are lost.".into(),
            kind: is_failed.then(|| "lost".into()),
            title: is_failed.then(|| "lost write".into()),
            kinds: if is_failed { vec!["lost".into(), "stale".into()] } else { Vec::new() },
            started_ms: 0,
            seconds: 1.0,
            detected_s: None,
            directory: Some(format!("runs/{run}/mykv-1")),
            target_version: "unknown".into(),
            target_digest: "python3".into(),
            build_digest: Some(format!("digest {build}")),
            repro: String::new(),
            figures: Figures::default(),
        }
    };
    let planned: Vec<PlannedRun> = (1..=runs).map(planned).collect();
    Summary::of(&header, &planned, (1..=runs).map(result))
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
    let all = summary.plan.past.gone(summary.plan.commit(), &summary.runs);
    let lost = all.into_iter().find(|(failure, _, _)| failure.kind == "lost")?;
    Some((lost.1, lost.2))
}

#[test]
fn failure_is_new_in_its_first_night_and_then_has_a_date() {
    let all = nights(&[tested(1, 0, 3), tested(2, 2, 3), tested(3, 3, 3)]);
    assert!(!headline(&all[0]).contains("new"), "there is nothing to compare with");
    let texts = |summary: &Summary| {
        let files = render(summary, "report").unwrap();
        [files.html, files.markdown, files.junit, annotations(summary)]
    };
    expect!["3 runs: 1 cell fails, new since 2026-12-20. 2 failed, 1 passed"].assert_eq(&headline(&all[1]));
    expect!["3 runs: 1 cell fails, none of them new. 3 failed"].assert_eq(&headline(&all[2]));
    for text in texts(&all[1]) {
        assert!(text.contains("new") && !text.contains("since 2026-12-21"), "{text}");
    }
    for text in texts(&all[2]) {
        assert!(
            text.contains("since 2026-12-21, 2 nights") || text.contains("since 2026-12-21%2C 2 nights"),
            "{text}"
        );
    }
    for text in texts(&all[2]).into_iter().take(2) {
        assert!(text.contains("passed on 2026-12-20 with c1"), "{text}");
    }
}

#[test]
fn fixed_failure_is_not_flaky_and_a_flaky_one_is_not_fixed() {
    let fixed = nights(&[tested(1, 3, 3), tested(2, 0, 6)]);
    assert_eq!(gone(&fixed[1]).unwrap().0, Gone::Fixed);
    expect!["6 runs: 2 failures fixed. 6 passed"].assert_eq(&headline(&fixed[1]));
    let flaky = nights(&[tested(1, 3, 3), tested(1, 0, 60)]);
    assert_eq!(gone(&flaky[1]).unwrap().0, Gone::Flaky);
    let not_seen = nights(&[tested(1, 2, 6), tested(2, 0, 6)]);
    let (state, words) = gone(&not_seen[1]).unwrap();
    assert_eq!(state, Gone::NotSeen);
    expect!["before: 2 of 6 runs; another build passed 6 runs; if 5 runs more pass, it counts as fixed"]
        .assert_eq(&words);
    let options = night(Some(&flaky[0]), date(2026, 12, 21), "--nodes=5", tested(2, 0, 60));
    let (state, words) = gone(&options).unwrap();
    assert!(
        state == Gone::NotSeen && words.contains("cannot be compared: the runs have other options"),
        "{words}"
    );
}

#[test]
fn failure_that_comes_back_after_it_was_fixed_is_new() {
    let all = nights(&[tested(1, 3, 3), tested(2, 0, 6), tested(2, 0, 6), tested(3, 1, 3)]);
    let page = |night: usize| render(&all[night], "").unwrap().html;
    assert!(
        page(1).contains("id=\"fixed\"") && !page(2).contains("id=\"fixed\""),
        "it is news for one night"
    );
    expect!["3 runs: 1 cell fails, new since 2026-12-22. 1 failed, 2 passed"].assert_eq(&headline(&all[3]));
    assert!(page(3).contains("counted as fixed since 2026-12-21"), "{}", page(3));
}

proptest! {
    /// Only another build can be fixed, and only the same one can be flaky.
    #[test]
    fn state_of_a_failure_agrees_with_its_builds(
        all in prop::collection::vec((0..3u8, 0..3u32, 1..12u32), 2..10),
    ) {
        let all: Vec<Tested> = all.into_iter().map(|(build, failed, runs)| tested(build, failed.min(runs), runs)).collect();
        let summaries = nights(&all);
        for (n, summary) in summaries.iter().enumerate() {
            let last = all[..=n].iter().rposition(|night| night.failed > 0);
            let state = gone(summary).map(|(state, _)| state);
            let Some(last) = last.filter(|last| *last < n) else {
                prop_assert_eq!(state, None);
                continue;
            };
            let others = all[last + 1..=n].iter().filter(|night| night.build != all[last].build);
            let passed: u32 = others.map(|night| night.runs).sum();
            match state.unwrap() {
                Gone::Fixed => prop_assert!(passed >= 2, "{} runs passed", passed),
                Gone::Flaky => prop_assert_eq!(all[n].build, all[last].build),
                Gone::NotSeen => prop_assert_ne!(all[n].build, all[last].build),
            }
        }
    }
}

/// A summary as versions before `past` wrote it.
const OLD: &str = include_str!("campaigns/summary-1.json");

#[test]
fn summary_of_an_older_version_is_complete_and_can_be_continued() {
    let old: Summary = serde_json::from_str(OLD).unwrap();
    let written = serde_json::to_string(&old).unwrap();
    assert_eq!(written + "\n", OLD, "nothing is lost or added");
    let page = render(&old, "").unwrap().html;
    assert!(page.contains("Element 896 is lost.") && page.contains("class=\"tag\">lost<"), "{page}");

    let mut header = old.plan.clone();
    header.date = date(2026, 12, 22);
    header.past.add(old.plan.date, old.plan.commit(), &old.runs);
    let planned: Vec<PlannedRun> = old.runs.iter().map(|row| row.planned.clone()).collect();
    let again = Summary::of(&header, &planned, old.runs.iter().filter_map(|row| row.result.clone()));
    expect!["4 runs: 1 cell fails, none of them new. 1 failed, 1 unknown, 2 passed"]
        .assert_eq(&headline(&again));
    let page = render(&again, "").unwrap().html;
    assert!(page.contains("since 2026-12-20, 3 nights"), "{page}");
    let passed = old.runs.iter().filter_map(|row| row.result.clone()).filter(|result| result.run != 1);
    let summary = Summary::of(&header, &planned, passed);
    let (state, words) = gone(&summary).unwrap();
    assert!(state == Gone::NotSeen && words.contains("cannot be compared"), "{words}");
}
