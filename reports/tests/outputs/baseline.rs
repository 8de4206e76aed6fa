//! The answer of campaigns with a baseline, for builds whose bugs and speeds are known.

use campaign::{
    Baseline, Cell, Figures, FunctionFigures, IncidentSummary, Measure, PlanHeader, PlannedRun, Proofs,
    Purpose, RoleChange, RunResult, Standing, Status, Summary, Symptom, summarize,
};
use expect_test::expect;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};
use reports::campaign::{answer, render};

use crate::campaigns::campaign;
use crate::retests::lost;

const PAIRS: u64 = 8;

/// Of each figure, first that of the tested build and then that of the baseline.
struct Builds {
    rates: [f64; 2],
    latencies: [f64; 2],
    has_upgrade: bool,
    limit: Option<f64>,
}

const EQUAL: Builds = Builds { rates: [0.0; 2], latencies: [2.0; 2], has_upgrade: true, limit: None };

impl Builds {
    /// Only runs with kills have the bug, and the first does if any can.
    fn campaign(&self, seed: u8) -> Summary {
        let (header, planned) = self.plan();
        let (.., passed) = campaign(1);
        let mut rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);

        let mut result = |run: &PlannedRun| {
            let side = usize::from(run.on_baseline);
            let rate = if run.cell.nemesis == ["kill"] { self.rates[side] } else { 0.0 };
            let fails = rng.random_bool(rate) || rate > 0.0 && run.run <= header.runs;

            let figures = Figures { all_p50_ms: Some(self.latencies[side]), ..Figures::default() };
            RunResult { run: run.run, figures, ..if fails { lost(&passed[0], 1) } else { passed[0].clone() } }
        };

        let ended = planned.iter().filter(|run| self.has_upgrade || run.purpose != Some(Purpose::Upgrade));
        let mut results = Vec::from_iter(ended.map(&mut result));
        loop {
            let summary = summarize(&header, &planned, results.clone());
            let rows = [&summary.runs[..], &summary.comparison.as_ref().unwrap().runs].concat();
            match header.next_retest(&rows, &[], |_| true) {
                Some(retest) => results.push(result(&retest)),
                None => return summary,
            }
        }
    }

    fn plan(&self) -> (PlanHeader, Vec<PlannedRun>) {
        let baseline = Baseline {
            name: "old/kv".into(),
            options: vec!["--binary=old/kv".into()],
            ..Baseline::default()
        };
        let mut header = PlanHeader {
            baselines: [("kv".into(), baseline)].into(),
            limits: self.limit.map(|limit| (Measure::Latency, limit)).into_iter().collect(),
            ..PlanHeader::default()
        };
        let run = |fault: &str, purpose, seed| {
            let cell = Cell::new("kv", "set", vec![fault.into()], 3);
            PlannedRun { cell, purpose, seed, ..campaign(1).1.remove(0) }
        };

        let here = (0..PAIRS).map(|seed| run("none", Some(Purpose::Speed), seed));
        let mut runs = Vec::from_iter(here.flat_map(|run| [header.on_baseline(&run).unwrap(), run]));
        runs.extend([run("upgrade", Some(Purpose::Upgrade), 0), run("kill", None, 0)]);
        runs.iter_mut().zip(1..).for_each(|(run, number)| run.run = number);
        header.runs = runs.len() as u32;
        (header, runs)
    }
}

fn lines(builds: &Builds) -> String {
    let summary = builds.campaign(1);
    let lines: String = answer(&summary).iter().map(|(label, text)| format!("{label}: {text}\n")).collect();
    format!("{}\n{lines}", summary.outcome)
}

#[test]
fn answer_has_its_reasons() {
    expect![[r#"
        passed
        answer: nothing that was tested prevents a release (1 run, without --explore)
        regressions: none
        old bugs: none
        upgrade: from old/kv, passed in 1 of 1 run
        speed: no clear difference, in 8 pairs of runs: latency +0 % (+0 % to +0 %)
    "#]]
    .assert_eq(&lines(&EQUAL));
    expect![[r#"
        failed
        answer: do not release: 1 regression (1 run, without --explore)
        regressions: lost write (bug d5af91cb): 5 of 5 here, 0 of 5 on the baseline
        old bugs: none
        upgrade: from old/kv, passed in 1 of 1 run
        speed: slower, in 8 pairs of runs: latency +30 % (+30 % to +30 %)
    "#]]
    .assert_eq(&lines(&Builds { rates: [1.0, 0.0], latencies: [2.6, 2.0], ..EQUAL }));
    expect![[r#"
        failed
        answer: do not release: 1 old bug (1 run, without --explore)
        regressions: none
        old bugs: lost write (bug d5af91cb): 5 of 5 here, 1 of 1 on the baseline
        upgrade: from old/kv, passed in 1 of 1 run
        speed: no clear difference, in 8 pairs of runs: latency +0 % (+0 % to +0 %)
    "#]]
    .assert_eq(&lines(&Builds { rates: [1.0, 1.0], ..EQUAL }));
}

#[test]
fn equal_builds_are_named_in_the_answer_and_in_its_reason() {
    let mut summary = Builds { has_upgrade: false, ..EQUAL }.campaign(1);
    let baseline = summary.plan.baselines.get_mut("kv").unwrap();
    baseline.differences.roles.insert("api".into(), RoleChange::Unchanged);

    let text = Vec::from_iter(answer(&summary).into_iter().map(|(_, text)| text)).join("\n");
    assert_eq!(
        ["same code", "equal", "unchanged"].map(|words| text.matches(words).count()),
        [2, 0, 0],
        "{text}"
    );
}

#[test]
fn speed_fails_only_with_a_limit_and_a_bug_of_the_baseline_never() {
    let outcome = |builds: Builds| builds.campaign(1).outcome;
    let slower = Builds { latencies: [2.6, 2.0], ..EQUAL };

    assert_eq!(outcome(Builds { limit: Some(10.0), ..slower }), Status::Failed);
    assert_eq!(outcome(Builds { limit: Some(40.0), ..slower }), Status::Passed);
    assert_eq!(outcome(slower), Status::Passed);
    assert_eq!(outcome(Builds { rates: [0.0, 1.0], ..EQUAL }), Status::Passed);
    assert!(outcome(Builds { has_upgrade: false, ..EQUAL }) < Status::Known);
}

/// The first line for equal builds, after a change to the results. The upgrade and the run with kills are the last two.
fn headline(builds: &Builds, change: impl Fn(&mut Vec<RunResult>)) -> String {
    let (header, planned) = builds.plan();
    let (.., passed) = campaign(1);
    let result = |run: &PlannedRun| {
        let figures = Figures { all_p50_ms: Some(2.0), ..Figures::default() };
        RunResult {
            run: run.run,
            figures,
            started_ms: u64::from(run.run) * 5000,
            seconds: 5.0,
            ..passed[0].clone()
        }
    };

    let mut results = Vec::from_iter(planned.iter().map(result));
    change(&mut results);
    answer(&summarize(&header, &planned, results)).remove(0).1
}

#[test]
fn not_decided_names_one_cause_and_what_would_decide_it() {
    let limited = Builds { limit: Some(10.0), ..EQUAL };
    let ends_with = |code: u8, doubts: usize| {
        move |results: &mut Vec<RunResult>| {
            let last = results.last_mut().unwrap();
            last.code = code;
            last.reason = "It went wrong. More follows.".into();
            last.doubts = vec![Default::default(); doubts];

            // The limit lacks time too, which is not the cause to name.
            results.drain(..8);
        }
    };

    let lines = [
        headline(&limited, ends_with(5, 0)),
        headline(&limited, ends_with(3, 1)),
        headline(&limited, ends_with(3, 0)),
        headline(&limited, |results| _ = results.drain(..8)),
        headline(&limited, |results| {
            results.iter_mut().for_each(|result| result.figures = Figures::default())
        }),
        headline(&EQUAL, |results| _ = results.pop()),
        headline(&EQUAL, |results| {
            let last = results.last_mut().unwrap();
            last.outcome = checker::RunOutcome::Infrastructure;
            last.code = 5;
            last.kind = Some(judge::run_health::NOT_STARTED.into());
            last.reason = "n1 did not start.".into();
        }),
    ];
    expect![[r#"
        not decided: run 18 (kv: set, kill, 3 nodes) could not be tested: It went wrong; a longer budget would not help: repair that (1 run, without --explore)
        not decided: run 18 (kv: set, kill, 3 nodes) left a doubt: It went wrong; a longer budget would not help: read its report, and remove the cause (1 run, without --explore)
        not decided: run 18 (kv: set, kill, 3 nodes) decided nothing: It went wrong; a longer budget would not help: its report says what to change (1 run, without --explore)
        not decided: the time ended before the limit of the latency was decided; allow --budget 9m (1 run, without --explore)
        not decided: the runs for speed have not measured the latency of kv; a longer budget would not help: read their reports, or remove the --limit (1 run, without --explore)
        not decided: 1 planned run did not run; allow --budget 3m, or merge the missing shards (0 runs, without --explore)
        not decided: the time ended before the failure of run 18 was compared with the baseline (n1 did not start); allow --budget 11m (1 run, without --explore)"#]].assert_eq(&lines.join("\n"));
}

#[test]
fn release_check_has_its_answer_as_data_and_is_no_night() {
    let (header, planned) = EQUAL.plan();
    let summary = summarize(&header, &planned, Vec::new());
    let stored = reports::campaign::Answer::of(&summary);
    assert_eq!((stored.decision, stored.cause, stored.regressions), ("not-decided", Some("time"), Some(0)));
    assert_eq!(stored.text, answer(&summary)[0].1);

    let files = reports::campaign::render(&summary, "").unwrap();
    for text in [files.markdown, files.html] {
        assert!(!text.replace("nightly", "").contains("night") && !text.contains("field failed"), "{text}");
    }
}

#[test]
fn answer_names_the_function_that_got_slower() {
    let (header, planned) = Builds { limit: Some(50.0), ..EQUAL }.plan();
    let (.., passed) = campaign(1);
    let result = |run: &PlannedRun| {
        let write_ms = if run.on_baseline { 2.0 } else { 12.0 };
        let named = |(name, ms): (&str, f64)| (name.to_owned(), FunctionFigures { p50_ms: ms, p99_ms: ms });
        let functions = [("read", 2.0), ("write", write_ms)].map(named).into();

        let figures =
            Figures { all_p50_ms: Some(2.0), all_p99_ms: Some(write_ms), functions, ..Figures::default() };
        RunResult { run: run.run, figures, ..passed[0].clone() }
    };

    let lines = answer(&summarize(&header, &planned, planned.iter().map(result)));
    let shown = lines.iter().filter(|(label, _)| ["answer", "speed"].contains(label));
    expect![[r#"
        do not release: it is slower than the limit allows (1 run, without --explore)
        slower, in 8 pairs of runs: latency +0 % (+0 % to +0 %), of `write` +500 % (+500 % to +500 %), past the limit of 50 %; latency-p99 +500 % (+500 % to +500 %), of `write` +500 % (+500 % to +500 %)"#]].assert_eq(&Vec::from_iter(shown.map(|(_, text)| text.as_str())).join("\n"));
}

#[test]
fn bug_that_both_builds_have_is_hardly_ever_a_regression() {
    let regressions = |rates: [f64; 2]| {
        let standings =
            (0..200).flat_map(|seed| Builds { rates, ..EQUAL }.campaign(seed).comparison.unwrap().bugs);
        standings.filter(|(_, repeats)| repeats.standing == Standing::Regression).count()
    };

    for rate in [0.1, 0.3, 0.5, 0.8] {
        assert!(regressions([rate; 2]) <= 10, "{rate}");
    }
    assert!(regressions([0.8, 0.0]) >= 190);
}

#[test]
fn every_report_begins_with_the_answer_and_has_the_repeats() {
    let files = render(&Builds { rates: [1.0, 0.0], ..EQUAL }.campaign(1), "").unwrap();

    assert!(files.markdown.starts_with("## Answer: do not release: 1 regression ("), "{}", files.markdown);
    assert!(files.html.contains("do not release: 1 regression (1 run, without --explore)</span></h1>"));
    assert!(files.html.contains("report of seed") && files.html.contains(">repeat</a>"));
    for text in [&files.markdown, &files.html, &files.junit, &files.bugs[0].1] {
        assert!(
            text.contains("a regression at the 1 % level: 5 of 5 here, 0 of 5 on the baseline"),
            "{text}"
        );
    }
}

#[test]
fn failure_of_an_upgrade_that_only_the_baseline_has_blocks_nothing() {
    let (header, planned) = EQUAL.plan();
    let (.., passed) = campaign(1);
    let upgrade = header.runs - 1;
    let on_baseline = upgrade + 2 * header.runs;

    let outcome = |failing: &[u32], is_of_new_build: bool| {
        let result = |run: u32| {
            let mut result = if failing.contains(&run) { lost(&passed[0], 1) } else { passed[0].clone() };
            result.anomalies.iter_mut().for_each(|one| one.is_of_new_build = is_of_new_build);
            RunResult { run, ..result }
        };
        summarize(&header, &planned, (1..=header.runs).chain([on_baseline]).map(result)).outcome
    };

    assert_eq!(outcome(&[upgrade, on_baseline], false), Status::Passed);
    assert_eq!(outcome(&[upgrade, on_baseline], true), Status::Failed);
    assert_eq!(outcome(&[upgrade, on_baseline, header.runs], false), Status::Failed);
    assert_eq!(outcome(&[upgrade], false), Status::Failed);
}

#[test]
fn answer_quotes_a_failed_migration_and_says_that_clients_rested() {
    let (header, planned) = EQUAL.plan();
    let (.., passed) = campaign(1);

    let mut failed = lost(&passed[0], 1);
    failed.coverage.get_or_insert_default().rests_clients = true;
    failed.kind = Some("migration-failed".into());
    failed.kinds = vec!["migration-failed".into()];
    failed.anomalies = vec![IncidentSummary {
        symptom: Symptom::of_kind("migration-failed"),
        explanation: "Its output ends with: no such column.".into(),
        proofs: Some(Proofs { headline: "migration failed".into(), count: 1, shared: Vec::new() }),
        ..Default::default()
    }];

    let result = |run| RunResult { run, ..if run == header.runs - 1 { &failed } else { &passed[0] }.clone() };
    let lines = answer(&summarize(&header, &planned, (1..=header.runs).map(result)));
    let (_, text) = lines.iter().find(|(label, _)| *label == "upgrade").unwrap();
    assert!(text.contains("clients that rest"), "{text}");

    let quoting = lines.iter().filter(|(_, text)| text.contains("no such column"));
    assert_eq!(quoting.count(), 1, "{lines:?}");
}

#[test]
fn smaller_run_that_shows_the_bug_later_keeps_its_repeats() {
    let (header, mut planned) = EQUAL.plan();
    let upgrade = header.runs - 1;
    planned[upgrade as usize - 1].cell = Cell::new("kv", "set", vec!["kill".into(), "upgrade".into()], 3);

    let (.., passed) = campaign(1);
    let result = |run: u32, fails: bool| RunResult {
        run,
        ..if fails { lost(&passed[0], 1) } else { passed[0].clone() }
    };
    let mut results = vec![result(upgrade, true), result(header.runs, true)];
    results.extend((1..=10).map(|multiple| result(upgrade + multiple * header.runs, multiple % 2 == 1)));

    let summary = summarize(&header, &planned, results);
    let standings = Vec::from_iter(summary.comparison.unwrap().bugs.values().map(|repeats| repeats.standing));
    assert_eq!(summary.plan.past.bugs[0].cell, "kv/set/kill/3");
    assert_eq!(standings, [Standing::Regression]);
}

#[test]
fn repeats_whose_seed_gave_other_faults_are_not_compared() {
    let (header, planned) = EQUAL.plan();
    let (.., passed) = campaign(1);

    let standing = |version_on_baseline: u32| {
        let result = |multiple: u32| match multiple * header.runs {
            run if multiple == 1 || multiple.is_multiple_of(2) => RunResult { run, ..lost(&passed[0], 1) },
            run => RunResult { run, seed_version: version_on_baseline, ..passed[0].clone() },
        };
        let comparison = summarize(&header, &planned, (1..=11).map(result)).comparison.unwrap();
        comparison.bugs.into_values().next().unwrap().standing
    };
    assert_eq!([0, 1].map(standing), [Standing::Regression, Standing::Undecided]);
}
