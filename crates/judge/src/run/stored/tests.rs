//! The forms that the runs in `tests/released` lack, because none of them has failed.

use std::fs;

use checker::Counts;
use history::{Caveat, Nanos};
use serde::Deserialize;
use serde_json::json;

use super::*;

/// A run directory with these files.
fn run(files: &[(&str, Value)]) -> (tempfile::TempDir, RunPaths) {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        fs::write(folder.path().join(name), format!("{content}\n")).unwrap();
    }

    let paths = RunPaths::new(folder.path());
    (folder, paths)
}

fn record(stored: Value) -> Value {
    read_record(&run(&[("run.json", stored)]).1).unwrap()
}

fn anomaly(id: &str, kind: &str, explanation: &str) -> Value {
    json!({"id": id, "kind": kind, "explanation": explanation, "operations": []})
}

fn violation(anomalies: &[Value]) -> Value {
    json!({
        "schema": 1, "run_id": "r", "plan_id": "p", "outcome": "violation", "reason": anomalies[0]["explanation"],
        "target": "kv", "workload": "register", "nemesis": [], "seed": 1, "operations": Counts::default(), "checks": [],
        "anomalies": anomalies, "faults": [], "coverage": {"met": [], "missing": []}, "repro": "shakedown run kv --nemesis none",
    })
}

#[test]
fn exits_that_a_fault_has_excused_keep_their_excuse() {
    let abort = |sort| json!({"kind": "logged", "sort": sort});
    let stored =
        json!({"schema": 2, "caveats": [abort("abort"), {"kind": "server-exit", "follows_fault": true}]});

    let expected = json!([abort("abort-after-timeout"), {"kind": "server-exit", "is_tolerated": true}]);
    assert_eq!(record(stored)["caveats"], expected);
    assert_eq!(record(json!({"schema": 3, "caveats": [abort("abort")]}))["caveats"][0], abort("abort"));
}

#[test]
fn record_without_a_list_gets_the_requirements_of_its_release() {
    let kinds = |stored: Value| {
        let record = record(stored);
        Vec::from_iter(record["requirements"].as_array().unwrap().iter().map(|one| one["kind"].clone()))
    };
    let terms = json!([{"is_raft": true, "polls": 3}, {"is_raft": false, "polls": 3}]);

    assert_eq!(kinds(json!({"schema": 1})), ["workload"]);
    assert_eq!(
        kinds(json!({"schema": 1, "terms": terms, "needs_failover": true, "evidence": {}})),
        ["workload", "terms", "failover", "results"]
    );
    assert_eq!(kinds(json!({"schema": 1, "evidence": {}, "commands": {}})), ["workload"]);
    assert_eq!(kinds(json!({"schema": 1, "crashes": {}})), ["step", "step", "confirmation", "crash-states"]);
    assert_eq!(kinds(json!({"schema": 1, "requirements": [{"kind": "healing"}]})), ["healing"]);
}

#[test]
fn omissions_become_notes() {
    let record = record(json!({"schema": 1, "omissions": ["Left out: x."]}));
    assert_eq!(record["notes"], json!([{"topic": "gap", "text": "Left out: x."}]));
}

#[test]
fn full_disk_among_the_events_becomes_a_caveat() {
    let detail = "less than 16 MiB are free on the disk of store";
    let event = json!({"event": "infrastructure", "time": Nanos::from_millis(3000), "detail": detail});
    let (_folder, run) = run(&[("run.json", json!({"schema": 1})), ("nemesis.jsonl", event)]);

    let caveat = Caveat::MachineFailure { time: Nanos::from_millis(2000), node: None, detail: detail.into() };
    assert_eq!(read_record::<Value>(&run).unwrap()["caveats"], json!([caveat]));
}

#[test]
fn only_the_option_of_a_repeat_command_is_renamed() {
    let repro = |command: &str| record(json!({"schema": 1, "repro": command}))["repro"].clone();
    let with_test = "run --faults kill --test 'check --nemesis off'";

    assert_eq!(repro("run --nemesis kill --nemesis-interval 1s"), "run --faults kill --nemesis-interval 1s");
    assert_eq!(repro(with_test), with_test);
}

#[test]
fn present_format_is_not_converted_and_a_later_one_is_refused() {
    let present = json!({"schema": SCHEMA, "omissions": ["Left out: x."]});
    assert_eq!(record(present.clone()), present);

    let later = json!({"schema": 99});
    let (_folder, run) = run(&["run.json", "verdict.json", "crashes.json"].map(|name| (name, later.clone())));
    for error in [read_record::<Value>(&run).err(), read_verdict::<Value>(&run).err(), read_sweep(&run).err()]
    {
        assert!(error.unwrap().to_string().contains("has format 99"));
    }
}

#[test]
fn anomalies_become_incidents_with_the_names_that_they_quote() {
    let panic = "panic: index out of range";
    let anomalies = [
        anomaly("A1", "lost", "Key k1 lost 3."),
        anomaly("A2", "crash", &format!("Node n1 crashed. Its log says: {panic} (nodes/n1/stderr.log:7).")),
        anomaly("A3", "crash", "Node n2 crashed. Its log says: bye (nodes/n2/stderr.log:7)."),
        anomaly("A4", "forbidden-log", "Node n1 logged a forbidden line: disk is corrupt (nodes/n1/a.log:1)"),
        anomaly("A5", "command-failed:run", "It failed. Its first failure was `TestGet/empty: got x`."),
    ];
    let (_folder, run) = run(&[("verdict.json", violation(&anomalies))]);
    let stored: StoredVerdict = read_verdict(&run).unwrap();

    let names = Vec::from_iter(stored.incidents.iter().map(|one| (&*one.id, &*one.symptom.name)));
    assert_eq!(
        names,
        [("A1", ""), ("A2", panic), ("A3", ""), ("A4", "disk is corrupt"), ("A5", "TestGet/empty")]
    );
    assert_eq!(stored.reason_parts.cause, "Key k1 lost 3.");
    assert_eq!(stored.verdict.repro, "shakedown run kv --faults none");
}

#[test]
fn expected_kind_comes_last_and_keeps_its_id() {
    let verdict =
        violation(&[anomaly("A1", "lost", "Key k1 lost 3."), anomaly("A2", "crash", "n1 crashed.")]);
    let record = json!({"schema": 1, "expect": "violation:lost"});
    let stored: StoredVerdict =
        read_verdict(&run(&[("verdict.json", verdict), ("run.json", record)]).1).unwrap();

    assert_eq!(Vec::from_iter(stored.verdict.anomalies.iter().map(|one| &*one.id)), ["A2", "A1"]);
    assert_eq!(stored.reason_parts.cause, "n1 crashed.");
}

#[test]
fn crash_test_gets_what_only_its_sentences_said() {
    let finding = json!({
        "directory": "findings/F1", "standing": "violation", "circumstances": "", "states": 1, "was_repeated": true,
        "has_failing_data": true, "anomaly": anomaly("", "crash", "Its log says: panic: bad page (a.log:1)."),
    });
    let mut file = json!(Sweep { schema: 1, elapsed_ms: 60_000, ..Sweep::default() });
    file["findings"] = json!([finding]);
    file["remarks"] = json!(["The sweep was interrupted before the end of its budget."]);
    file.as_object_mut().unwrap().remove("budget_ms");

    let sweep = read_sweep(&run(&[("crashes.json", file)]).1).unwrap();
    assert!(sweep.was_interrupted && sweep.remarks_on_time().is_empty());
    assert_eq!(sweep.findings[0].incident().symptom.name, "panic: bad page");
}

#[test]
fn findings_of_format_2_keep_their_standings_and_stops() {
    let converted = |keys: serde_json::Value| {
        let mut finding = json!({
            "directory": "findings/F1", "panic": "", "circumstances": "", "states": 1, "was_repeated": false,
            "has_failing_data": false, "anomaly": anomaly("", "crash", ""),
        });
        finding.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
        let mut file = json!(Sweep { schema: 2, ..Sweep::default() });
        file["findings"] = json!([finding]);

        let finding = read_sweep(&run(&[("crashes.json", file)]).1).unwrap().findings.remove(0);
        format!("{:?} {:?}", finding.standing, finding.stop)
    };

    for (keys, expected) in [
        (json!({"standing": "violation"}), "Violation None"),
        (json!({"standing": "violation", "has_failing_data": true}), "Violation Some(Orderly)"),
        (json!({"standing": "violation", "has_died_of_stop_signal": true}), "Violation Some(DiedOfSignal)"),
        (json!({"standing": "unconfirmed"}), "Doubt(NotRepeated) None"),
        (json!({"standing": "unconfirmed", "is_untried": true}), "Doubt(Unconfirmed) None"),
        (json!({"standing": "unconfirmed", "was_starved": true}), "Doubt(Starved) None"),
        (json!({"standing": "unconfirmed", "changed_by_set_up": "key"}), "Doubt(Untested) None"),
        (json!({"standing": "strict-disk"}), "Excused(StrictDisk) None"),
        (json!({"standing": "first-start"}), "Excused(FirstStart) None"),
        (json!({"standing": "allowed"}), "Excused(TornWrite) None"),
    ] {
        assert_eq!(converted(keys), expected);
    }
}

#[test]
fn description_gets_the_present_keys_and_options() {
    let keys =
        |table| toml::Table::deserialize(toml::de::Deserializer::from(toml::Spanned::new(0..0, table)));
    let parsed = |text| DeTable::parse(text).unwrap().into_inner();

    for (stored, present) in [
        (
            "options = ['--nemesis', 'kill', '--nemesis-interval=1s']\nsettings.a.options = ['--nemesis=none']",
            "options = ['--faults', 'kill', '--nemesis-interval=1s']\nsettings.a.options = ['--faults=none']",
        ),
        (
            "options = ['--node-arg', '--nemesis']\ncommand = ['--nemesis']",
            "options = ['--node-arg', '--nemesis']\ncommand = ['--nemesis']",
        ),
        ("crashes.scratch = ['b']", "scratch = ['b']\ncrashes = {}"),
        ("scratch = ['a']\ncrashes.scratch = ['b']", "scratch = ['a', 'b']\ncrashes = {}"),
        (
            "crashes.scratch = ['b']\nrole = { x = {}, y = { scratch = ['a'] } }",
            "scratch = ['b']\ncrashes = {}\nrole = { x = {}, y = { scratch = ['a', 'b'] } }",
        ),
        (
            "crashes.scratch = ['b']\nrole.x.from = 'etcd'",
            "crashes = {}\nrole.x = { from = 'etcd', scratch = ['b'] }",
        ),
    ] {
        assert_eq!(
            keys(open_description(parsed(stored))).unwrap(),
            keys(parsed(present)).unwrap(),
            "{stored}"
        );
        assert_eq!(keys(open_description(parsed(present))).unwrap(), keys(parsed(present)).unwrap());
    }
}
