//! Each symptom has its own age, its own counts and its own retest, whatever appears beside it.

use campaign::{Gone, Known, Rate, RunResult, Status, Summary, Symptom};
use expect_test::expect;
use judge::ledger::Lack;
use reports::campaign::{answer, headline, render};

use crate::excuses::End::{Broken, Lost, LostAndCrash, Low, NotRun, NotStarted, Passed};
use crate::excuses::{End, PerRun, Setting, blocked_by, entry, lacking, line, with_violation};
use crate::incidents::offered;
use crate::news;

const PASSED: PerRun<End> = [[Passed; 2]; 4];
const NOWHERE: PerRun<bool> = [[false; 2]; 4];
const EVERYWHERE: PerRun<bool> = [[true; 2]; 4];

fn release(known: &[Known]) -> Setting {
    Setting { has_baseline: true, explores: false, known: known.to_vec() }
}

fn lost() -> Symptom {
    Symptom::of_kind("lost")
}

/// The outcome, and what the answer says of the bugs and the upgrade.
fn lines(summary: &Summary) -> String {
    let shown =
        answer(summary).into_iter().filter(|(label, _)| !["answer", "speed", "no time for"].contains(label));
    let lines: String = shown.map(|(label, text)| format!("{label}: {text}\n")).collect();
    format!("{}\n{lines}", summary.outcome)
}

#[test]
fn entry_of_an_old_bug_does_not_cover_a_regression_and_the_offered_one_does() {
    let ends = [[Lost, Passed], [Lost; 2], [Lost; 2], [Passed; 2]];
    let mut known = vec![entry(&lost()), Known { cell: "kv/set/upgrade/3".into(), ..entry(&lost()) }];
    let summary = release(&known).night_of(None, ends, NOWHERE);
    expect![[r#"
        failed
        regressions: lost write (bug d5af91cb, known) in kv/set/upgrade/3: 5 of 5 here, 0 of 5 on the baseline
        to accept: add `{ issue = "7", cell = "kv/set/upgrade/3", kind = "regression:lost", title = "lost write", until = 0000-01-31 },` to the list `known` of the campaign file
        old bugs: lost write (bug d5af91cb, known) in kv/set/kill+upgrade/3: 1 of 1 on the baseline
        upgrade: from old/kv, failed in 1 of 2 runs: The report of the run has the evidence
    "#]].assert_eq(&lines(&summary));

    let sought = summary.sought(&summary.plan.past.bugs[0]).unwrap();
    assert_eq!(sought.run.cell.name, "kv/set/upgrade/3");
    assert_eq!(sought.rate, Rate { failed: 5, runs: 5 });

    known.extend(offered(&summary));
    expect![[r#"
        known to fail
        regressions: lost write (bug d5af91cb, accepted) in kv/set/upgrade/3: 5 of 5 here, 0 of 5 on the baseline
        old bugs: lost write (bug d5af91cb, known) in kv/set/kill+upgrade/3: 1 of 1 on the baseline
        upgrade: from old/kv, passed in 2 of 2 runs, 2 of them with known failures
    "#]]
    .assert_eq(&lines(&release(&known).night_of(None, ends, NOWHERE)));

    let elsewhere = [[Lost, Passed], [Lost; 2], [Lost; 2], [Lost, Passed]];
    assert_eq!(release(&known).night_of(None, elsewhere, NOWHERE).outcome, Status::Failed);
}

#[test]
fn answer_names_the_forced_stops_of_the_new_build() {
    let mut summary = release(&[]).night_of(None, PASSED, NOWHERE);
    let stops = |summary: &Summary| answer(summary).into_iter().find(|(label, _)| *label == "stops");
    assert_eq!(stops(&summary), None);

    let row = summary.runs.iter_mut().find(|row| row.planned.purpose.is_none()).unwrap();
    row.result.as_mut().unwrap().figures.forced_stops = Some(2);
    assert_eq!(stops(&summary).unwrap().1, "the new build ignored its stop signal 2 times, and was killed");
}

#[test]
fn entries_that_the_page_offers_for_a_new_regression_accept_it_at_once() {
    let logs = [[true, false]; 4];
    let summary = release(&[]).night_of(None, PASSED, logs);
    assert_eq!(summary.outcome, Status::Failed);
    assert_eq!(release(&offered(&summary)).night_of(None, PASSED, logs).outcome, Status::Known);
}

#[test]
fn known_failure_that_was_not_compared_approves_nothing() {
    for on_baseline in [Low, Broken, NotRun] {
        let ends = [[Passed; 2], [Passed; 2], [Lost, on_baseline], [Passed; 2]];
        let summary = release(&[entry(&lost())]).night_of(None, ends, NOWHERE);

        let lines = lines(&summary);
        assert_eq!(summary.outcome, Status::Unknown);
        assert!(lines.contains("regressions: not compared"), "{lines}");
        assert_eq!(
            answer(&summary)[0].1.contains("allow --budget"),
            on_baseline == NotRun,
            "{on_baseline:?}"
        );
    }
}

#[test]
fn regressions_are_not_denied_while_a_new_failure_has_an_unknown_age() {
    let ends = [[Passed; 2], [Passed; 2], [LostAndCrash, NotRun], [Passed; 2]];
    let lines = lines(&release(&[entry(&lost())]).night_of(None, ends, NOWHERE));
    assert!(lines.contains("regressions: not compared") && !lines.contains("none"), "{lines}");
}

#[test]
fn bug_with_several_symptoms_is_listed_once() {
    let ends = [[Passed; 2], [Passed; 2], [Lost, Passed], [Passed; 2]];
    let logs = [[false; 2], [false; 2], [true, false], [false; 2]];
    expect![[r#"
        failed
        regressions: lost write (bug 7da86a30, also as forbidden log: ERROR the cache is cold): 5 of 5 here, 0 of 5 on the baseline
        old bugs: none
        upgrade: from old/kv, passed in 2 of 2 runs
    "#]]
    .assert_eq(&lines(&release(&[]).night_of(None, ends, logs)));
}

#[test]
fn upgrade_is_not_the_cause_of_a_bug_that_needs_no_upgrade() {
    let night = |alone, without_upgrade| {
        release(&[]).night_of(None, [[alone, Passed], [Lost, Passed], without_upgrade, [Passed; 2]], NOWHERE)
    };
    let is_cause = |summary: Summary| answer(&summary)[0].1.contains("the upgrade failed");

    expect![[r#"
        failed
        regressions: lost write (bug d5af91cb): 5 of 5 here, 0 of 5 on the baseline
        old bugs: none
        upgrade: from old/kv, passed without other faults; 1 of 2 runs had a bug that also appears without an upgrade: The report of the run has the evidence
    "#]].assert_eq(&lines(&night(Passed, [Lost, Passed])));
    assert!(!is_cause(night(Passed, [Lost, Passed])));

    assert!(is_cause(night(Lost, [Lost, Passed])));
    assert!(is_cause(night(Passed, [Passed; 2])));
    assert!(is_cause(night(Passed, [Lost; 2])));
}

#[test]
fn regression_beside_an_old_line_is_proven_and_is_what_retest_looks_for() {
    let summary = release(&[]).night_of(
        None,
        [[Passed; 2], [Passed; 2], [Lost, Passed], [Passed; 2]],
        [[false; 2], [false; 2], [true; 2], [false; 2]],
    );
    expect![[r#"
        failed
        regressions: lost write (bug 7da86a30): 5 of 5 here, 0 of 5 on the baseline
        old bugs: forbidden log: ERROR the cache is cold (bug 7da86a30): 5 of 5 here, 5 of 5 on the baseline
        upgrade: from old/kv, passed in 2 of 2 runs
    "#]]
    .assert_eq(&lines(&summary));

    let [bug] = &summary.plan.past.bugs[..] else { panic!("{:?}", summary.plan.past.bugs) };
    assert_eq!(summary.sought(bug).unwrap().record.symptoms, [lost()]);

    // The old symptom is the worse one here.
    let summary = release(&[]).night_of(
        None,
        [[Passed; 2], [Passed; 2], [Lost; 2], [Passed; 2]],
        [[false; 2], [false; 2], [true, false], [false; 2]],
    );
    assert_eq!(summary.sought(&summary.plan.past.bugs[0]).unwrap().record.symptoms, [line()]);
}

#[test]
fn old_line_is_no_regression_because_a_released_version_has_named_it_on_one_build() {
    let today = Symptom::of_line("10:02:03 ERROR the cache is cold");
    let name = "#:#:# ERROR the cache is cold".to_owned();
    let stored = Symptom { outline: vec![name.clone()], name, ..today.clone() };

    for names in [[&stored, &today], [&today, &stored]] {
        let summary = release(&[entry(&stored), entry(&today)]).night(None, |cell, build| {
            let result = Passed.result(false)?;
            Some(if cell == 2 { with_violation(result, names[build].clone()) } else { result })
        });
        assert!(lines(&summary).contains("\nregressions: none\n"), "{}", lines(&summary));
    }
}

#[test]
fn old_bug_in_an_upgrade_does_not_make_the_upgrade_the_cause() {
    let summary = release(&[]).night_of(None, PASSED, EVERYWHERE);
    let answer = &answer(&summary)[0].1;
    assert!(answer.starts_with("do not release: 1 old bug") && !answer.contains("upgrade"), "{answer}");
}

#[test]
fn upgrade_with_known_failures_passes_only_with_all_its_requirements() {
    let outcome = |lack: Option<Lack>| {
        let result = |cell: usize, _| {
            let logged = with_violation(Passed.result(false)?, line());
            Some(match lack.clone().filter(|_| cell < 2) {
                Some(lack) => lacking(logged, lack, "No node has shown its build."),
                None => logged,
            })
        };
        release(&[entry(&line())]).night(None, result).outcome
    };

    let all = [None, Some(blocked_by("forbidden-log")), Some(Lack::Unmet), Some(Lack::Broken)];
    assert_eq!(all.map(outcome), [Status::Known, Status::Unknown, Status::Unknown, Status::Infrastructure]);
}

#[test]
fn reports_say_what_a_run_with_known_failures_lacks() {
    let night = Setting { known: vec![entry(&line())], ..Setting::default() };
    let summary = night.night_of(None, [[Low; 2]; 4], EVERYWHERE);
    assert_eq!(summary.outcome, Status::Unknown);

    let files = render(&summary, "").unwrap();
    for text in [files.html, files.markdown, files.junit] {
        assert!(text.contains("Too few reads.") && text.contains("cache is cold"), "{text}");
    }
}

#[test]
fn crash_that_cuts_the_baseline_short_proves_no_absence_unless_the_symptom_appears_beside_it() {
    let crashed = |result| {
        lacking(with_violation(result, Symptom::of_kind("crash")), blocked_by("crash"), "n1 did not answer.")
    };
    let is_regression = |crashes_here: bool| {
        let summary = release(&[]).night(None, |cell, build| match (cell, build) {
            (2, 0) if crashes_here => Lost.result(false).map(crashed),
            (2, 0) => Lost.result(false),
            (2, _) => Passed.result(false).map(crashed),
            _ => Passed.result(false),
        });
        summary.age_of("kv", &lost()).unwrap().repeats.is_regression()
    };
    assert_eq!([false, true].map(is_regression), [false, true]);
}

#[test]
fn start_that_fails_only_with_the_new_build_is_a_regression_with_its_last_line() {
    let summary =
        release(&[]).night_of(None, [[Passed; 2], [Passed; 2], [NotStarted, Passed], [Passed; 2]], NOWHERE);
    expect![[r#"
        failed
        regressions: not-started (bug 9df003cc): 5 of 5 here, 0 of 5 on the baseline: n1 exited with status 2: unknown option --wal
        old bugs: none
        upgrade: from old/kv, passed in 2 of 2 runs
    "#]].assert_eq(&lines(&summary));
}

#[test]
fn failure_on_a_strict_disk_fails_a_release_only_if_the_baseline_lacks_it() {
    let night = |builds: usize| {
        release(&[]).night(None, |cell, build| {
            let on_strict_disk = Vec::from_iter((cell == 2 && build < builds).then(lost));
            Some(RunResult { on_strict_disk, ..Passed.result(false)? })
        })
    };
    expect![[r#"
        failed
        regressions: lost write (on a strict disk): 5 of 5 here, 0 of 5 on the baseline
        to accept: add `{ issue = "link to the issue", cell = "kv/set/kill/3", kind = "regression:lost", title = "lost write", until = 0000-01-31 },` to the list `known` of the campaign file
        old bugs: none
        upgrade: from old/kv, passed in 2 of 2 runs
    "#]]
    .assert_eq(&lines(&night(1)));
    assert_eq!(lines(&night(2)), lines(&night(0)));
}

#[test]
fn symptom_is_fixed_and_returns_while_the_rest_of_its_bug_goes_on() {
    let night = |before: Option<&Summary>, end: End| {
        Setting::default().night(before, |cell, _| match cell {
            2 => Some(with_violation(end.result(false)?, Symptom::of_kind("forbidden-log"))),
            _ => Passed.result(false),
        })
    };
    let first = night(None, Lost);
    let second = night(Some(&first), Passed);
    let third = night(Some(&second), Lost);

    assert!(news(&second) == [0, 1, 1], "{}", headline(&second));
    assert!(news(&third) == [1, 1, 0], "{}", headline(&third));
    assert_eq!(second.plan.past.bug_with("kv", &lost()).unwrap().state, Some(Gone::Fixed));

    for later in [&second, &third] {
        let [bug] = &later.plan.past.bugs[..] else { panic!("{:?}", later.plan.past.bugs) };
        assert_eq!((&bug.id, bug.state), (&first.plan.past.bugs[0].id, None));
    }
}

#[test]
fn page_and_text_of_a_bug_have_the_line_for_git() {
    let summary =
        release(&[]).night_of(None, [[Passed; 2], [Passed; 2], [Lost, Passed], [Passed; 2]], NOWHERE);
    let files = render(&summary, "it's a/$night").unwrap();
    let (id, text) = &files.bugs[0];
    assert!(files.html.contains("Find the commit") && files.html.contains(id));

    let command = text.lines().find(|line| line.contains("git bisect run ")).unwrap();
    let script = shlex::split(command).unwrap().pop().unwrap();
    let words = shlex::split(&script).unwrap();
    assert_eq!(words[words.len() - 3..], ["retest", "PATH/TO/summary.json", id]);
    assert!(!text.contains("$night") && !files.html.contains("$night"));
}
