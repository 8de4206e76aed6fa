//! The summary of a campaign that explores: its coverage, and one entry for each bug.

use campaign::{
    Approach, Aspect, Cell, Dimension, Exploration, Known, Past, PlanHeader, PlannedRun, RunCoverage,
    RunResult, Step, Summary, Tries, summarize,
};
use checker::RunOutcome;
use expect_test::expect;
use judge::Ledger;
use judge::ledger::{Entry, Lack};
use judge::requirement::Requirement;
use reports::campaign::{extent, headline, limits, render};

use crate::campaigns::campaign;

/// Runs as `FAULTS VARIANT RESULT`. The result is `valid`, `low`, `cut`, `doubt`, `-` for none, or kinds of anomalies. Only
/// `pause`, which the user has named, and `kill` have an effect.
fn night(before: Option<&Summary>, commit: &str, runs: &[&str]) -> Summary {
    let (_, planned, results) = campaign(1);
    let aspect = |dimension, name: &str| Aspect {
        target: "kv".into(),
        dimension,
        name: name.into(),
        is_required: name == "pause",
        is_described: false,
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
        let step = Step { turn: run.into(), approach: Approach::Data, ..Step::default() };
        let arguments = vec!["kv".into(), format!("--faults={faults}")];
        plan.push(PlannedRun { run, cell, step: Some(step), arguments, ..planned[0].clone() });

        let (outcome, code, kinds) = match result {
            "-" => continue,
            "valid" => (RunOutcome::Valid, 0, Vec::new()),
            "low" | "cut" | "doubt" => (RunOutcome::Unknown, 3, Vec::new()),
            kinds => (RunOutcome::Violation, 1, words(kinds)),
        };
        let (idle_faults, faults) = words(faults).into_iter().partition(|fault| fault == "term");
        let coverage =
            Some(RunCoverage { is_cut_off: result == "cut", faults, idle_faults, ..RunCoverage::default() });
        let reason = format!("Run {run} says {result}.");
        let entry = match result {
            "low" | "cut" => Entry::open(Requirement::Failover.into(), Lack::Unmet, reason.clone()),
            _ => Entry::shown(Requirement::Failover.into(), String::new()),
        };
        ended.push(RunResult {
            run,
            outcome,
            code,
            kinds,
            coverage,
            ledger: Ledger { entries: vec![entry] },
            reason,
            repro: String::new(),
            ..results[0].clone()
        });
    }
    summarize(&header, &plan, ended)
}

#[test]
fn night_says_if_its_runs_have_tested_different_builds() {
    let has_note = |digests: [Option<&str>; 2]| {
        let mut summary = night(None, "a", &["pause - valid", "pause - valid"]);
        for (row, digest) in summary.runs.iter_mut().zip(digests) {
            row.result.as_mut().unwrap().build_digest = digest.map(str::to_owned);
        }
        limits(&summary).iter().any(|note| note.contains("different builds of kv"))
    };

    assert!(has_note([Some("1"), Some("2")]));
    assert!(!has_note([Some("1"), Some("1")]) && !has_note([Some("1"), None]));
}

#[test]
fn builds_of_different_combinations_are_compared_unless_one_asks_for_another() {
    let has_note = |option: &str| {
        let mut summary = night(None, "a", &["pause - valid", "kill - valid"]);
        for (row, digest) in summary.runs.iter_mut().zip(["1", "2"]) {
            row.result.as_mut().unwrap().build_digest = Some(digest.to_owned());
        }
        summary.runs[1].planned.arguments.push(option.to_owned());
        limits(&summary).iter().any(|note| note.contains("different builds of kv"))
    };

    assert!(has_note("--rate=10"));
    assert!(!has_note("--binary=other"));
}

fn words(list: &str) -> Vec<String> {
    list.split('+').filter(|word| *word != "-").map(str::to_owned).collect()
}

#[test]
fn coverage_is_judged_for_the_night() {
    let judged = |runs: &[&str]| {
        let summary = night(None, "a", runs);
        format!("{}: {} | {}\n", summary.outcome, headline(&summary), limits(&summary).join(" "))
            .replace(" | \n", "\n")
    };
    let nights: [&[&str]; 8] = [
        &["kill - valid", "pause values low", "term - valid", "kill bursts -"],
        &["kill - valid", "term - valid", "pause - -"],
        &["kill+pause - valid", "kill - low", "pause - low"],
        &["kill+pause - valid", "kill - valid", "pause - doubt"],
        &["kill+pause - -"],
        &["term - lost"],
        &["kill - valid", "pause - cut", "kill - cut"],
        &["kill+pause - cut"],
    ];
    expect![[r#"
        passed: No bugs. 3 runs: 1 with low coverage, 2 passed
        unknown: Not decided: the time ended before a run with `pause`; allow a longer --budget. 2 runs: 2 passed
        passed: No bugs. 3 runs: 2 with low coverage, 1 passed
        unknown: Not decided: run 3 (kv: set, pause, 3 nodes) decided nothing: Run 3 says doubt; its report says what to change. 3 runs: 1 unknown, 2 passed
        unknown: Not decided: the time ended before a default run was decided; allow a longer --budget. 0 runs
        failed: 1 bug: lost. 1 run: 1 failed | Too little of kv was covered: `pause` had no effect in any run.
        passed: No bugs. 3 runs: 2 with low coverage, 1 passed | The end of --budget cut off 2 runs.
        unknown: Not decided: the time ended before a default run was decided; allow a longer --budget. 1 run: 1 with low coverage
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
        ("bursts", "left for another campaign"),
    ] {
        assert!(html.contains(&format!(r#"<p>{name} <span class="quiet">({reason})"#)), "{name}: {html}");
    }
}

#[test]
fn page_counts_the_entries_of_the_list_and_names_those_that_were_only_tried() {
    let mut summary = night(None, "a", &["kill - valid"]);
    let entries = [("scenarios".into(), Tries::once(true)), ("--workload=<b>".into(), Tries::once(false))];
    summary.entries = [("kv".into(), entries.into())].into();
    summary.plan.exploration.as_mut().unwrap().list_sizes = [("kv".into(), 5)].into();

    let files = render(&summary, "").unwrap();
    assert!(
        files.markdown.contains("The list of kv, in all campaigns: 1 completed, 1 only tried, 3 untried.")
    );
    assert!(files.html.contains(r#"<td>1 <span class="quiet">--workload=&"#), "{}", files.html);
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
        - **lost**, 3 of 5 runs in 3 combinations, beside crash: Run 2 says lost.
        - **crash**, 1 of 5 runs, beside lost: The run has an anomaly of the kind `crash`.
        - **stale**, 1 of 5 runs: Run 4 says stale."#]]
    .assert_eq(&entries.join("\n"));
    let (of_combinations, of_bugs) = files.junit.split_once("<testsuite name=\"bugs\"").unwrap();
    assert_eq!(
        [of_combinations, of_bugs].map(|suite| suite.matches("<failure").count()),
        [3, 3],
        "{}",
        files.junit
    );
    assert_eq!(files.junit.matches("<testcase").count(), 8, "{}", files.junit);
}

#[test]
fn one_title_joins_kinds_but_not_different_assertions() {
    let bugs = |title: &str, runs: &[&str]| {
        let mut summary = night(None, "a", runs);
        for result in summary.runs.iter_mut().filter_map(|row| row.result.as_mut()) {
            result.kind = result.kinds.first().cloned();
            result.title = Some(title.to_owned());
        }
        Past::after(&PlanHeader::default(), &summary.runs).bugs.len()
    };

    assert_eq!(bugs("lost write", &["kill - lost", "pause - nonlinearizable"]), 1);
    assert_eq!(bugs("failed assertion", &["kill - assertion-failed:a", "pause - assertion-failed:b"]), 2);
}

#[test]
fn known_bug_does_not_absorb_a_new_one_beside_it() {
    let mut before = night(None, "a", &["pause - valid"]);
    let until = jiff::civil::date(2027, 2, 1);
    before.plan.known =
        vec![Known { issue: "1".into(), cell: "kv".into(), kind: "lost".into(), until, ..Known::default() }];

    let summary = night(Some(&before), "a", &["kill - lost", "kill+pause - lost+crash"]);
    assert!(headline(&summary).starts_with("1 new bug: crash; 1 known bug."));
}

#[test]
fn bug_stays_old_in_other_cells_until_it_is_fixed() {
    let mut summary = night(None, "a", &["kill+pause - lost"]);
    expect!["1 bug: lost. 1 run: 1 failed"].assert_eq(&headline(&summary));

    summary = night(Some(&summary), "b", &["kill+pause - valid", "pause values lost"]);
    expect!["1 ongoing bug: lost. 2 runs: 1 failed, 1 passed"].assert_eq(&headline(&summary));
    assert!(!render(&summary, "").unwrap().markdown.contains("Not seen"));

    summary = night(Some(&summary), "b", &["pause values lost"; 9]);
    summary = night(Some(&summary), "c", &["pause values valid"; 5]);
    expect!["No failures in 5 runs; 1 fixed bug: lost"].assert_eq(&headline(&summary));

    summary = night(Some(&summary), "d", &["pause bursts lost"]);
    expect!["1 new bug: lost. 1 run: 1 failed"].assert_eq(&headline(&summary));
}

#[test]
fn new_symptom_of_the_same_build_names_what_had_not_run() {
    let first = night(None, "a", &["pause - stale"]);
    let text =
        |commit| render(&night(Some(&first), commit, &["pause values stale+crash"]), "").unwrap().markdown;

    assert!(text("a").starts_with("## 1 new bug: crash; 1 ongoing bug: stale"));
    assert!(text("a").contains("`values` had not run on it before") && !text("b").contains("had not run"));
}

#[test]
fn fault_of_the_description_needs_an_effect_only_if_it_was_injected() {
    let gaps = |runs: &[&str]| {
        let mut summary = night(None, "a", runs);
        summary.tried.iter_mut().for_each(|one| one.aspect.is_described = true);
        String::from_iter(summary.gaps().iter().map(|gap| gap.sentence()))
    };
    assert_eq!(gaps(&["pause - valid"]), "");
    assert!(gaps(&["pause+term - valid"]).contains("`term` had no effect"));
}
