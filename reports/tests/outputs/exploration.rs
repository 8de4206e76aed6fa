//! The summary of a campaign that explores: its coverage, and one entry for each bug.

use checker::RunOutcome;
use expect_test::expect;
use formats::campaign::{
    Approach, Aspect, Cell, Dimension, Exploration, Known, PlanHeader, PlannedRun, RunCoverage, RunResult,
    Status, Step, Summary,
};
use reports::campaign::{Bug, extent, headline, limits, render, summarize};

use crate::campaigns::campaign;

/// Runs as `FAULTS VARIANT RESULT`. The result is `valid`, `low`, `doubt`, `-` for none, or kinds of anomalies. Only
/// `pause`, which the user has named, and `kill` have an effect.
fn night(before: Option<&Summary>, commit: &str, runs: &[&str]) -> Summary {
    let (_, planned, results) = campaign(1);
    let aspect = |dimension, name: &str| Aspect {
        target: "kv".into(),
        dimension,
        name: name.into(),
        is_required: name == "pause",
        obstacle: (name == "power").then(|| "no FUSE".into()),
    };
    let mut aspects =
        Vec::from(["kill", "pause", "term", "power"].map(|name| aspect(Dimension::Fault, name)));
    aspects.extend(["values", "bursts"].map(|name| aspect(Dimension::Variation, name)));

    let mut header = before.map_or_else(PlanHeader::default, |night| night.plan.clone());
    header.date = before.map_or(jiff::civil::date(2027, 1, 1), |night| night.plan.date.tomorrow().unwrap());
    header.about = [("commit".into(), commit.into())].into();
    header.exploration = Some(Exploration { is_open_ended: true, aspects, ..Exploration::default() });

    let mut plan = Vec::new();
    let mut ended = Vec::new();
    for (run, line) in (1..).zip(runs) {
        let [faults, variant, result] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let cell = Cell::new("kv", "set", words(faults), 3).varied(words(variant));
        let step =
            Step { turn: run.into(), approach: Approach::Data, base: String::new(), options: Vec::new() };
        let arguments = vec!["kv".into(), format!("--nemesis={faults}")];
        plan.push(PlannedRun { run, cell, step: Some(step), arguments, ..planned[0].clone() });

        let (outcome, code, kinds) = match result {
            "-" => continue,
            "valid" => (RunOutcome::Valid, 0, Vec::new()),
            "low" | "doubt" => (RunOutcome::Unknown, 3, Vec::new()),
            kinds => (RunOutcome::Violation, 1, words(kinds)),
        };
        let faults = words(faults).into_iter().filter(|fault| fault != "term").collect();
        let coverage = Some(RunCoverage { is_low: result == "low", faults, situations: Vec::new() });
        let reason = format!("Run {run} says {result}.");
        ended.push(RunResult {
            run,
            outcome,
            code,
            kinds,
            coverage,
            reason,
            repro: String::new(),
            ..results[0].clone()
        });
    }
    summarize(&header, &plan, ended)
}

fn words(list: &str) -> Vec<String> {
    list.split('+').filter(|word| *word != "-").map(str::to_owned).collect()
}

#[test]
fn coverage_is_judged_for_the_night() {
    let judged = |runs: &[&str]| {
        let summary = night(None, "a", runs);
        format!("{}: {}\n", summary.outcome, limits(&summary).join(" ")).replace(": \n", "\n")
    };
    let nights: [&[&str]; 6] = [
        &["kill - valid", "pause values low", "term - valid", "kill bursts -"],
        &["kill - valid", "term - valid", "pause - -"],
        &["kill+pause - valid", "kill - low", "pause - low"],
        &["kill+pause - valid", "kill - valid", "pause - doubt"],
        &["kill+pause - -"],
        &["term - lost"],
    ];
    expect![[r#"
        passed
        unknown: The night has covered too little of kv: `pause` had no effect in any run.
        unknown: The night has covered too little of kv: 2 of 3 runs had low coverage.
        unknown
        unknown: The night has covered too little of kv: no run has ended; use a longer --budget.
        failed: The night has covered too little of kv: `pause` had no effect in any run.
    "#]]
    .assert_eq(&nights.map(judged).concat());
}

#[test]
fn page_says_why_something_was_not_tested() {
    let summary = night(None, "a", &["kill - valid", "pause values low", "term - valid", "kill bursts -"]);
    assert_eq!(extent(&summary.tried), "2 of 3 faults, 0 of 2 variations");

    let html = render(&summary, "").unwrap().html;
    for (name, reason) in [
        ("term", "planned, but without an effect"),
        ("power", "no FUSE"),
        ("values", "its runs decided nothing"),
        ("bursts", "left for another night"),
    ] {
        assert!(html.contains(&format!(r#"<p>{name} <span class="quiet">({reason})"#)), "{name}: {html}");
    }
}

#[test]
fn bug_is_one_entry_with_its_smallest_run() {
    let runs = [
        "kill+pause values lost+crash",
        "kill - lost",
        "kill+term bursts lost",
        "pause - stale",
        "term - valid",
    ];
    let files = render(&night(None, "a", &runs), "").unwrap();

    let entries = Vec::from_iter(files.markdown.lines().filter(|line| line.starts_with("- ")));
    expect![[r#"
        - **kv: set, kill, 3 nodes** lost, 3 of 5 runs, also as crash: Run 2 says lost.
        - **kv: set, pause, 3 nodes** stale, 1 of 5 runs: Run 4 says stale."#]]
    .assert_eq(&entries.join("\n"));
    assert_eq!(files.junit.matches("<failure").count(), 2, "{}", files.junit);
    assert_eq!(files.junit.matches("<testcase").count(), 4, "{}", files.junit);
}

#[test]
fn one_title_joins_kinds_but_not_different_assertions() {
    let bugs = |title: &str, runs: &[&str]| {
        let mut summary = night(None, "a", runs);
        for result in summary.runs.iter_mut().filter_map(|row| row.result.as_mut()) {
            result.kind = result.kinds.first().cloned();
            result.title = Some(title.to_owned());
        }
        Bug::all(&summary.plan, &summary.runs).len()
    };

    assert_eq!(bugs("lost write", &["kill - lost", "pause - nonlinearizable"]), 1);
    assert_eq!(bugs("failed assertion", &["kill - assertion-failed:a", "pause - assertion-failed:b"]), 2);
}

#[test]
fn known_bug_does_not_absorb_a_new_one_beside_it() {
    let mut before = night(None, "a", &["pause - valid"]);
    let until = jiff::civil::date(2027, 2, 1);
    before.plan.known =
        vec![Known { issue: "1".into(), cell: "kv".into(), kind: "lost".into(), until, absent: 0 }];

    let summary = night(Some(&before), "a", &["kill - lost", "kill+pause - lost+crash"]);
    let bugs = Bug::all(&summary.plan, &summary.runs);
    assert_eq!(Vec::from_iter(bugs.iter().map(|bug| bug.rows[0].status)), [Status::Known, Status::Failed]);
}

#[test]
fn bug_is_expected_where_everything_is_that_its_runs_share() {
    let summary = night(None, "a", &["kill+pause values lost", "kill+term values+bursts lost"]);
    let bug = &Bug::all(&summary.plan, &summary.runs)[0];

    let is_likely =
        |faults, variant| bug.is_likely_in(&Cell::new("kv", "set", words(faults), 5).varied(words(variant)));
    assert!(is_likely("kill", "values"));
    assert!(!is_likely("kill+pause", "bursts") && !is_likely("pause+term", "values"));
}

#[test]
fn bug_stays_old_in_other_cells_until_it_is_fixed() {
    let mut summary = night(None, "a", &["kill+pause - lost"]);
    expect!["1 new, 0 ongoing, 0 fixed (no earlier campaign). 1 run: 1 failed"]
        .assert_eq(&headline(&summary));

    summary = night(Some(&summary), "b", &["kill+pause - valid", "pause values lost"]);
    expect!["0 new, 1 ongoing, 0 fixed since 2027-01-01. 2 runs: 1 failed, 1 passed"]
        .assert_eq(&headline(&summary));
    assert!(!render(&summary, "").unwrap().markdown.contains("Not seen"));

    summary = night(Some(&summary), "c", &["pause values valid"; 5]);
    expect!["0 new, 0 ongoing, 1 fixed since 2027-01-02. 5 runs: 5 passed"].assert_eq(&headline(&summary));

    summary = night(Some(&summary), "d", &["pause bursts lost"]);
    expect!["1 new, 0 ongoing, 0 fixed since 2027-01-03. 1 run: 1 failed"].assert_eq(&headline(&summary));
}
