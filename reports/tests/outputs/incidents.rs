//! Failed tests and doubts in a campaign: which entries cover them, what the record makes of them, and how they are shown.

use campaign::stored::open_summary;
use campaign::{
    IncidentSummary, Known, PlanHeader, PlannedRun, RunResult, Status, Summary, Symptom, summarize,
};
use checker::RunOutcome;
use checker::assertions::anomaly_kind;
use expect_test::expect;
use history::NodeId;
use jiff::civil::date;
use judge::incident::Doubt;
use reports::campaign::{all_doubts, headline, render};

use crate::campaigns::campaign;
use crate::first_format::as_released;
use crate::news;
use crate::snapshot::lines_with;

const KIND: &str = "command-failed:final";

fn test(name: &str) -> Symptom {
    Symptom { name: name.into(), ..Symptom::of_kind(KIND) }
}

fn line(name: &str) -> Symptom {
    Symptom { name: name.into(), ..Symptom::of_kind("forbidden-log") }
}

/// A night of a release that gave these names to its symptoms.
fn released(symptoms: &[Symptom]) -> Summary {
    as_released(&night(None, &[], &[failed(symptoms)]), |_| ())
}

fn entry(name: Option<&str>) -> Known {
    Known {
        issue: "7".into(),
        cell: "etcd".into(),
        kind: KIND.into(),
        name: name.map(str::to_owned),
        until: date(2099, 1, 1),
        ..Known::default()
    }
}

pub(crate) fn passed() -> RunResult {
    campaign(1).2.remove(0)
}

pub(crate) fn failed(symptoms: &[Symptom]) -> RunResult {
    let incident = |symptom: &Symptom| IncidentSummary {
        symptom: symptom.clone(),
        explanation: "It failed.".into(),
        ..IncidentSummary::default()
    };
    RunResult {
        outcome: RunOutcome::Violation,
        code: 1,
        kinds: internal::lists::distinct(symptoms.iter().map(|symptom| symptom.kind.clone())),
        anomalies: symptoms.iter().map(incident).collect(),
        ..passed()
    }
}

fn with_doubt(result: RunResult, kind: &str) -> RunResult {
    let doubt = IncidentSummary {
        symptom: Symptom::of_kind(kind),
        nodes: vec![NodeId::numbered(3)],
        because: Some(Doubt::NoAnswer),
        explanation: "It answered 503.".into(),
        ..IncidentSummary::default()
    };
    RunResult { doubts: vec![doubt], ..result }
}

/// A night of one cell, with another build than the one before.
pub(crate) fn night(before: Option<&Summary>, known: &[Known], results: &[RunResult]) -> Summary {
    let (mut header, planned, _) = campaign(1);
    if let Some(before) = before {
        let date = before.plan.date.tomorrow().unwrap();
        header = PlanHeader { date, ..before.plan.clone() };
    }
    header.known = known.to_vec();
    header.about.insert("commit".into(), header.date.to_string());

    let build_digest = Some(header.date.to_string());
    let numbered = |(run, result): (u32, &RunResult)| RunResult {
        run,
        build_digest: build_digest.clone(),
        ..result.clone()
    };
    let results = Vec::from_iter((1..).zip(results).map(numbered));
    let runs =
        Vec::from_iter(results.iter().map(|result| PlannedRun { run: result.run, ..planned[0].clone() }));
    summarize(&header, &runs, results)
}

fn is_known(known: &Known, symptoms: &[Symptom]) -> bool {
    night(None, std::slice::from_ref(known), &[failed(symptoms)]).outcome == Status::Known
}

/// The entries that a reader copies from the page.
pub(crate) fn offered(summary: &Summary) -> Vec<Known> {
    let page = render(summary, "").unwrap().html;
    let blocks = page.split("<code>").filter(|block| block.starts_with("[[known]]"));
    let text: String = blocks.map(|block| block.split_once("</code>").unwrap().0).collect();

    let file: toml::Table = toml::from_str(&text.replace("&#34;", "\"")).unwrap();
    let read = |entry: &toml::Value| {
        let mut entry = entry.clone();
        entry["until"] = entry["until"].as_datetime().unwrap().to_string().into();
        entry.try_into().unwrap()
    };
    file.get("known").iter().flat_map(|all| all.as_array().unwrap()).map(read).collect()
}

#[test]
fn run_is_known_only_if_each_of_its_tests_is() {
    let known = entry(Some("test_issue_101"));
    assert!(is_known(&known, &[test("test_issue_101")]));
    assert!(!is_known(&known, &[test("test_issue_101"), test("test_issue_202")]));
}

#[test]
fn exit_under_its_other_name_is_no_pass() {
    let of_kind = |kind| [failed(&[Symptom::of_kind(kind)])];
    for (before, after, is_pass) in [
        ("crash", "torn-write-refusal", false),
        ("torn-write-refusal", "crash", false),
        ("crash", "lost", true),
    ] {
        let bug = &night(None, &[], &of_kind(before)).plan.past.bugs[0];
        assert_eq!(
            bug.is_passed_by(&night(None, &[], &of_kind(after)).runs[0]),
            is_pass,
            "{before}, {after}"
        );
    }
}

#[test]
fn name_of_an_entry_matches_only_itself() {
    assert!(!is_known(&entry(Some("test_issue_#")), &[test("test_issue_101")]));
    assert!(!is_known(&entry(Some("API")), &[test("API: keeps the total")]));
    assert!(!is_known(&entry(Some("keys/seed_1799090407")), &[test("keys/seed_#")]));

    let timeout = Symptom::of_line("compaction failed, error: timeout");
    assert!(!is_known(&Known { kind: timeout.kind.clone(), ..entry(Some("error: timeout")) }, &[timeout]));
}

#[test]
fn incomplete_list_needs_an_entry_without_a_name_and_a_limit_has_none() {
    assert!(!is_known(&entry(Some("a")), &[test("a"), test("")]));
    assert!(!is_known(&entry(Some("")), &[test("")]));

    let unnamed = night(None, &[], &[failed(&[test("")])]);
    assert!(is_known(&offered(&unnamed)[0], &[test("")]));
    assert!(render(&unnamed, "").unwrap().html.contains("tolerates every failure of the command"));

    let unlisted = [Symptom::unlisted()];
    assert!(!is_known(&Known { kind: unlisted[0].kind.clone(), ..entry(None) }, &unlisted));
    assert_eq!(offered(&night(None, &[], &[failed(&unlisted)])), []);
}

#[test]
fn offered_entry_covers_its_test_and_no_other() {
    let names =
        ["API", "API: keeps the total", "a 1", "a 2", "a #", "a  #", "says \"hi\"\n\\", "says \"hi\" \\"];
    for name in names {
        let [entry] = &offered(&night(None, &[], &[failed(&[test(name)])]))[..] else { panic!("{name}") };
        for other in names {
            assert_eq!(is_known(entry, &[test(other)]), name == other, "{name:?} and {other:?}");
        }
    }
}

#[test]
fn stored_entry_gets_the_names_that_it_has_tolerated() {
    let tolerated = |is_exact: bool| {
        let stored = night(
            None,
            &[entry(Some("test_#"))],
            &[failed(&[test("test_101"), test("test_202"), test("b")])],
        );
        let opened = as_released(&stored, |file| {
            file["plan"]["known"][0]["exact"] = is_exact.into();
            for anomaly in file["runs"][0]["result"]["anomalies"].as_array_mut().unwrap() {
                anomaly["short_name"] = if anomaly["name"] == "b" { "b" } else { "test_#" }.into();
            }
        });
        Vec::from_iter(opened.plan.known.into_iter().map(|known| known.name.unwrap()))
    };

    assert_eq!(tolerated(false), ["test_101", "test_202"]);
    assert_eq!(tolerated(true), ["test_#"]);
}

#[test]
fn stored_entry_and_bug_follow_a_cell_whose_default_workload_had_changed() {
    let former = "etcd/set/kill/3";
    let stored = night(None, &[Known { cell: "etcd/set".into(), ..entry(None) }], &[failed(&[test("a")])]);
    let opened = as_released(&stored, |file| {
        file["runs"][0]["former_workload"] = "set".into();
        file["plan"]["past"]["failures"][0]["cell"] = former.into();
    });

    let cell = &opened.runs[0].planned.cell;
    assert!(opened.plan.tolerates(cell, &test("a")) && !stored.plan.tolerates(cell, &test("a")));
    assert_eq!(opened.plan.past.bugs[0].cell, cell.name);
}

#[test]
fn stored_assertion_with_a_key_in_its_kind_is_the_one_of_today() {
    let assertion = |message: &str| Symptom { kind: anomaly_kind(message), ..test("") };
    let stored = |kind: &str| Symptom { kind: format!("assertion-failed:{kind}"), ..test("") };

    for (kind, message) in [("key-k7-is-kept", "key k9 is kept"), ("key-k7-0-1a2b3c4d", "key=k9 > 0")] {
        let first = released(&[stored(kind)]);
        let second = night(Some(&first), &[], &[failed(&[assertion(message)])]);
        assert_eq!(news(&second), [0, 1, 0], "{kind}");
        assert_eq!(second.plan.past.bugs[0].id, first.plan.past.bugs[0].id);

        let other = night(Some(&first), &[], &[failed(&[assertion("key k7 is new")])]);
        assert_eq!(news(&other), [1, 0, 0], "{kind}");

        let known = Known { kind: stored(kind).kind, ..entry(None) };
        let with_entry = night(None, &[known], &[failed(&[assertion(message)])]);
        assert_eq!(with_entry.outcome, Status::Failed);
        assert_eq!(as_released(&with_entry, |_| ()).plan.known[0].kind, assertion(message).kind);
    }
}

#[test]
fn stored_assertion_that_was_cut_at_another_word_is_the_one_of_today() {
    let kind = "assertion-failed:the-value-of-key-k7123-is-kept-by-every-replica-after-a-resta-1a2b3c4d";
    let first = released(&[Symptom { kind: kind.into(), ..test("") }]);

    let kind = anomaly_kind("the value of key k9 is kept by every replica after a restart of the leader");
    assert_eq!(news(&night(Some(&first), &[], &[failed(&[Symptom { kind, ..test("") }])])), [0, 1, 0]);
}

#[test]
fn recorded_bug_keeps_its_id_when_its_name_grows_and_another_test_is_another_bug() {
    for recorded in ["test_issue_#", ".", "assertion failed: total == #"] {
        let first = released(&[test(recorded)]);
        let second = night(Some(&first), &[], &[failed(&[test("a.py::test_issue_101")])]);
        assert!(news(&second) == [0, 1, 0], "{recorded}");

        for before in [&first, &second] {
            let tests = ["a.py::test_issue_101", "a.py::test_issue_202"].map(test);
            let both = night(Some(before), &[], &[failed(&tests)]);
            assert!(news(&both) == [1, 1, 0], "{recorded}");

            let old = &both.plan.past.bugs[0];
            assert_eq!(old.id, first.plan.past.bugs[0].id);
            assert_eq!(old.symptoms, tests[..1]);
        }
    }
}

#[test]
fn each_stored_bug_of_a_kind_gets_its_own_test_even_after_a_night_without_it() {
    let before = night(None, &[], &[failed(&[test("test_total")])]);
    let stored =
        night(Some(&before), &[], &[failed(&[test("test_total"), test("test_total_of_#_accounts")])]);
    let first = as_released(&stored, |_| ());
    let text =
        serde_json::to_string(&night(Some(&first), &[], &[failed(&[test("a.py::test_order")])])).unwrap();
    let second = open_summary(&text).unwrap();
    assert_eq!(news(&second), [1, 0, 0]);

    let tests = ["a.py::test_total", "a.py::test_total_of_10_accounts"].map(test);
    let third = night(Some(&second), &[], &[failed(&[tests[1].clone(), tests[0].clone()])]);
    assert_eq!(news(&third), [0, 2, 0]);
    for (before, test) in first.plan.past.bugs.iter().zip(&tests) {
        assert_eq!(third.plan.past.bug_with("etcd", test).unwrap().id, before.id);
    }
}

fn json_line(key: &str, message: &str) -> Symptom {
    let logger = "storage.replication.follower".repeat(3);
    Symptom::of_line(&format!(r#"{{"level":"error","logger":"{logger}","key":"{key}","msg":"{message}"}}"#))
}

#[test]
fn offered_entry_covers_its_line_with_any_key_and_no_other_line() {
    let first = night(None, &[], &[failed(&[json_line("apple", "the peer is slow")])]);
    let [entry] = &offered(&first)[..] else { panic!("one symptom has one entry") };

    assert!(is_known(entry, &[json_line("pear", "the peer is slow")]));
    assert!(!is_known(entry, &[json_line("apple", "wrong checksum")]));
}

/// The first 100 characters of each [`json_line`].
fn cut_json_line() -> Symptom {
    line(&format!(r#"{{"level":"error","logger":"{}"#, "storage.replication.follower".repeat(3))[..100])
}

#[test]
fn line_keeps_the_bug_that_a_released_version_gave_it() {
    let first = released(&[cut_json_line()]);
    let lines = ["the peer is slow", "wrong checksum"].map(|message| json_line("apple", message));
    let second = night(Some(&first), &[], &[failed(&lines)]);
    assert!(news(&second) == [1, 1, 0], "{}", headline(&second));
    assert_eq!(second.plan.past.bugs[0].id, first.plan.past.bugs[0].id);
}

#[test]
fn stored_lines_that_differ_in_a_key_are_one_ongoing_symptom() {
    let stored = |key: &str| line(&format!("#-#-#T#:#:#Z ERROR cannot flush key={key}"));
    let line = |key: &str| Symptom::of_line(&format!("2027-01-04T10:02:03Z ERROR cannot flush key={key}"));
    let first = released(&["apple", "pear"].map(stored));

    for key in ["pear", "plum"] {
        let second = night(Some(&first), &[], &[failed(&[line(key)])]);
        let [bug] = &second.plan.past.bugs[..] else { panic!("{:?}", second.plan.past.bugs) };
        assert_eq!((&bug.id, &bug.symptoms[..]), (&first.plan.past.bugs[0].id, &[line(key)][..]));
    }
}

#[test]
fn lines_with_one_stored_name_stay_one_bug_on_the_same_build() {
    let lines = ["the peer is slow", "wrong checksum"].map(|message| json_line("apple", message));
    let mut first = released(&[cut_json_line()]);

    let build = &mut first.plan.past.bugs[0].build;
    build.commit = first.plan.date.tomorrow().unwrap().to_string();
    build.digest = build.commit.clone();

    let second = night(Some(&first), &[], &[failed(&lines)]);
    assert!(news(&second) == [0, 1, 0], "{}", headline(&second));
}

#[test]
fn crash_without_a_message_in_the_record_is_no_panic_of_today() {
    let first = released(&[Symptom::of_kind("crash")]);
    let second = night(Some(&first), &[], &[failed(&[Symptom::of_entry("crash", "panic: new")])]);
    assert!(news(&second) == [1, 0, 0], "{}", headline(&second));

    let exit = Symptom { name: "status 1".into(), ..Symptom::of_kind("crash") };
    assert_eq!(news(&night(Some(&first), &[], &[failed(&[exit])])), [0, 1, 0]);
}

/// A night of format 2 with one crash.
fn crashed_in_format_2(name: &str, explanation: &str) -> Summary {
    let mut result = failed(&[Symptom { name: name.to_owned(), ..Symptom::of_kind("crash") }]);
    result.anomalies[0].explanation = explanation.to_owned();

    let mut stored = serde_json::to_value(night(None, &[], &[result])).unwrap();
    stored["schema"] = 2.into();
    campaign::stored::open_summary(&stored.to_string()).unwrap()
}

#[test]
fn stored_crash_keeps_its_id_with_its_cause_and_gives_it_to_no_other_crash() {
    let quoting = "Node n1 crashed. Its log says: metrics: peer 7 has gone (nodes/n1/stderr.log:3).";
    let nil = "panic: runtime error: nil pointer dereference";

    for (name, explanation, cause) in [
        ("exit status 1", quoting, "metrics: peer 9 has gone".to_owned()),
        ("signal 11", "Node n1 crashed; see its logs in nodes/n1.", "signal 11".to_owned()),
        (nil, "", format!("{nil}\nin main.export")),
    ] {
        let first = crashed_in_format_2(name, explanation);
        let own = match name.starts_with("signal") {
            true => Symptom { name: cause, ..Symptom::of_kind("crash") },
            false => Symptom::of_entry("crash", &cause),
        };
        let other = Symptom::of_entry("crash", "the journal has a wrong checksum");

        let alone = night(Some(&first), &[], &[failed(std::slice::from_ref(&other))]);
        assert_eq!(news(&alone), [1, 0, 0], "{name}");
        let both = night(Some(&first), &[], &[failed(&[other]), failed(std::slice::from_ref(&own))]);
        assert_eq!(news(&both), [1, 1, 0], "{name}");
        assert_eq!(both.plan.past.bug_with("etcd", &own).unwrap().id, first.plan.past.bugs[0].id);
    }
}

#[test]
fn stored_status_without_evidence_goes_to_only_one_crash() {
    let mut first = crashed_in_format_2("signal 6", "");
    let build = &mut first.plan.past.bugs[0].build;
    build.commit = first.plan.date.tomorrow().unwrap().to_string();
    build.digest = build.commit.clone();

    let crashes = ["the index has no root", "a segment is torn"]
        .map(|words| failed(&[Symptom::of_entry("crash", words)]));
    assert_eq!(news(&night(Some(&first), &[], &crashes)), [1, 1, 0]);
}

#[test]
fn recorded_name_goes_to_the_test_that_has_it_as_its_whole_name() {
    let first = released(&[test("API")]);
    let second = night(Some(&first), &[], &[failed(&[test("API: lists"), test("API")])]);
    assert_eq!(second.plan.past.bugs[0].symptoms, [test("API")]);
}

#[test]
fn doubt_beside_known_and_expected_violations_is_unknown_and_is_shown() {
    let expected = RunResult { code: 0, ..failed(&[test("a")]) };
    let undecided = RunResult { outcome: RunOutcome::Unknown, code: 3, ..passed() };

    for result in [failed(&[test("a")]), expected, undecided] {
        let summary = night(None, &[entry(None)], &[passed(), with_doubt(result, "unresponsive")]);
        assert_eq!(summary.outcome, Status::Unknown);
        assert!(summary.plan.past.passed.is_empty());
        assert!(!summary.plan.past.bugs.iter().any(|bug| bug.has_kind("unresponsive")));

        let files = render(&summary, "").unwrap();
        assert!(files.junit.contains("<error "));
        for text in [files.html, files.markdown, files.junit, all_doubts(&summary).concat()] {
            assert!(text.contains("In doubt on n3: ") && text.contains("It answered 503."), "{text}");
        }
    }
}

/// A run whose only failure is a doubt of the kind [`KIND`].
fn in_doubt(because: Doubt) -> RunResult {
    let doubt = IncidentSummary { symptom: test("a"), because: Some(because), ..IncidentSummary::default() };
    RunResult { outcome: RunOutcome::Unknown, code: 3, doubts: vec![doubt], ..passed() }
}

#[test]
fn entry_covers_a_doubt_with_a_symptom_and_no_open_requirement() {
    let unmet = crate::excuses::lacking(
        in_doubt(Doubt::NotRepeated),
        judge::ledger::Lack::Unmet,
        "No fault had an effect.",
    );
    for (name, result, expected) in [
        ("a", in_doubt(Doubt::NotRepeated), Status::Known),
        ("b", in_doubt(Doubt::NotRepeated), Status::Unknown),
        ("a", unmet, Status::Unknown),
        ("a", in_doubt(Doubt::Untested), Status::Unknown),
        ("a", in_doubt(Doubt::Starved), Status::Unknown),
        ("a", with_doubt(in_doubt(Doubt::NotRepeated), "unresponsive"), Status::Unknown),
    ] {
        let summary = night(None, &[entry(Some(name))], std::slice::from_ref(&result));
        assert_eq!(summary.outcome, expected, "{name}: {:?}", result.doubts);
    }
}

#[test]
fn page_offers_an_entry_only_for_a_doubt_with_a_symptom_and_then_lists_it_as_known() {
    let files = |known: &[Known], because| render(&night(None, known, &[in_doubt(because)]), "").unwrap();
    assert!(files(&[], Doubt::NotRepeated).html.contains("Mark as known"));
    assert!(!files(&[], Doubt::Untested).html.contains("Mark as known"));

    let known = files(&[entry(Some("a"))], Doubt::NotRepeated);
    assert!(known.markdown.contains("### Known failures") && !known.markdown.contains("### Doubts"));
    assert!(known.junit.contains("<skipped") && !known.html.contains("Mark as known"));
}

#[test]
fn many_known_doubts_hide_no_other() {
    let mut result = in_doubt(Doubt::NotRepeated);
    result.doubts = vec![result.doubts[0].clone(); 30];
    result.doubts[29].symptom = test("b");

    result.abridge(&|symptom| *symptom == test("a"));
    assert_eq!(night(None, &[entry(Some("a"))], &[result]).outcome, Status::Unknown);
}

#[test]
fn other_result_of_a_run_removes_none_of_its_failures() {
    let (header, planned, _) = campaign(1);
    let results =
        [failed(&[test("a")]), failed(&[test("b")]), with_doubt(passed(), "unresponsive"), passed()];

    let result = summarize(&header, &planned, results).runs.remove(0).result.unwrap();
    assert_eq!(result.symptoms(), [test("a"), test("b")]);
    assert_eq!(result.doubts.len(), 1);
}

#[test]
fn bug_is_not_fixed_beside_a_doubt_of_its_kind() {
    let first = night(None, &[], &vec![failed(&[test("a")]); 6]);
    let is_fixed = |kind| {
        let mut results = vec![passed(); 6];
        results.push(with_doubt(passed(), kind));
        night(Some(&first), &[], &results).plan.past.bugs[0].fixed.is_some()
    };
    assert_eq!([KIND, "unresponsive"].map(is_fixed), [false, true]);
}

#[test]
fn thousand_failed_tests_are_stored_and_shown_briefly() {
    let tests =
        Vec::from_iter((0..1000).map(|number| test(&format!("{} {number}", "long name ".repeat(20)))));
    let mut result = failed(&tests);
    result.abridge(&|symptom| *symptom != tests[999]);

    assert_eq!(result.anomalies.len(), 1000);
    assert_eq!(result.anomalies[0].symptom, tests[999]);
    assert_eq!(result.anomalies.iter().rposition(|one| !one.explanation.is_empty()), Some(19));

    let markdown = render(&night(None, &[], &[result]), "").unwrap().markdown;
    assert!(markdown.contains("name  999**") && markdown.contains("and 989 more"), "{markdown}");
}

#[test]
fn markdown_has_the_exact_command_and_no_links() {
    let mut result = failed(&[test("gets www.example.org")]);
    result.repro = "shakedown run --test 'a `b`\n```\nc'".into();
    result.anomalies[0].explanation =
        "Got \"https://a.example/x_y\", `GET http://b/<c>` (_@a.example).".into();

    let files = render(&night(None, &[], &[result]), "").unwrap();
    let (_, issue) = &files.bugs[0];
    assert!(issue.contains("\n````\nshakedown run --test 'a `b`\n```\nc'\n````\n"), "{issue}");
    assert!(files.markdown.contains("\n  ````\n  shakedown run --test 'a `b`\n  ```\n  c'\n  ````\n"));
    expect![[r#"- **command-failed:final: gets `www.example.org`**, seed 1000003: Got "`https://a.example/x_y`", \`GET `http://b/`\<c\>\` (`_@a.example`)."#]].assert_eq(&lines_with(issue, &["Got "]));
}
