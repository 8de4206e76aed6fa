//! The runs, crash tests and data directories in `tests/released` open with their verdicts, whichever release has written them.

use std::fs::{self, File};
use std::net::TcpListener;
use std::process::Stdio;

use checker::RunOutcome::{self, Unknown, Valid};
use checker::Verdict;
use flate2::read::GzDecoder;
use history::RunPaths;
use judge::run::StoredVerdict;
use judge::run::stored::read_verdict;
use serde_json::Value;

use crate::common::{Folder, ROOT, Running, assert_has, stdout};

/// The releases, each with the outcome of its run.
const RELEASES: [(&str, RunOutcome); 9] = [
    ("3ef888e", Unknown),
    ("7864dea", Unknown),
    ("1d625c3", Unknown),
    ("a36a935", Unknown),
    ("a4d2887", Unknown),
    ("2b53a78", Valid),
    ("9144ca2", Unknown),
    ("32d13dd", Unknown),
    ("bfd62e4", Unknown),
];
/// The positions of the first releases with crash tests, and with test commands.
const FIRST_SWEEP: usize = 3;
const FIRST_COMMANDS: usize = 4;

/// A folder that has the directory of an archive as `stored`.
fn unpacked(release: &str, archive: &str) -> Folder {
    let dir = Folder::in_memory();
    let file = File::open(format!("{ROOT}/tests/released/{release}/{archive}.tar.gz")).unwrap();
    tar::Archive::new(GzDecoder::new(file)).unpack(dir.path()).unwrap();

    let only = fs::read_dir(dir.path()).unwrap().next().unwrap().unwrap();
    fs::rename(only.path(), dir.join("stored")).unwrap();
    dir
}

/// Opens a directory with every command that reads one.
fn assert_opens(release: &str, archive: &str, outcome: RunOutcome) -> Folder {
    println!("{release}/{archive}");
    let dir = unpacked(release, archive);
    let files = || ["run.json", "verdict.json"].map(|name| dir.read(&format!("stored/{name}")));
    let before = files();

    let written: Verdict = serde_json::from_str(&before[1]).unwrap();
    let StoredVerdict { verdict, reason_parts, .. } =
        read_verdict(&RunPaths::new(dir.join("stored"))).unwrap();
    assert_eq!((verdict.outcome, &verdict.anomalies), (outcome, &written.anomalies));
    assert_eq!(verdict.reason, written.reason);
    assert!(!reason_parts.cause.is_empty() && verdict.reason.contains(&reason_parts.cause));

    let code = if outcome == Valid { 0 } else { 3 };
    let again: Verdict = serde_json::from_str(&stdout(&dir.run(code, "check stored --json"))).unwrap();
    assert_eq!((again.outcome, again.operations), (outcome, written.operations));
    assert_eq!(again.anomalies, written.anomalies);
    assert!(again.repro.contains(" --faults ") && again.repro == verdict.repro, "{}", again.repro);

    dir.write("stored/report.html", "");
    let said = dir.run(0, "report stored");
    assert!(!said.contains("note:"), "{said}");

    // These pages offer `rerun` in place of the options.
    let option = if release == "bfd62e4" && archive != "commands" { "shakedown rerun ." } else { "--faults" };
    assert_has(&dir.read("stored/report.html"), &[&format!("<title>{}", outcome.name()), option]);

    assert_has(&dir.run(0, "logs stored"), &["n1"]);
    let trace: Value = serde_json::from_str(&stdout(&dir.run(0, "export stored --format trace"))).unwrap();
    assert!(trace["traceEvents"].as_array().unwrap().len() as u64 > written.operations.ok);

    assert_eq!(files(), before);
    dir
}

#[test]
fn run_of_each_release_opens_with_its_verdict() {
    for (release, outcome) in RELEASES {
        assert_opens(release, "run-dir", outcome);
    }
}

#[test]
fn crash_test_of_each_release_opens_with_its_verdict() {
    for (release, _) in &RELEASES[FIRST_SWEEP..] {
        assert_opens(release, "sweep", Valid);
    }
}

#[test]
fn run_of_commands_of_each_release_opens_with_its_verdict() {
    for (release, _) in &RELEASES[FIRST_COMMANDS..] {
        assert_opens(release, "commands", Valid);
    }
}

#[test]
fn every_release_in_the_folder_is_tested() {
    let folders = fs::read_dir(format!("{ROOT}/tests/released")).unwrap().flatten();
    for folder in folders.filter(|entry| entry.path().is_dir()) {
        assert!(RELEASES.iter().any(|(release, _)| folder.file_name() == *release), "{folder:?}");
    }
}

/// A server that exits at once shows the plan without the time of a load.
#[test]
fn run_of_each_release_is_repeated_with_its_plan() {
    for (release, _) in RELEASES {
        let dir = unpacked(release, "run-dir");
        dir.write("server", "#!/bin/sh\nexit 3\n");
        dir.run(5, "rerun stored --binary ./server --out store");

        let [stored, again] = ["stored", "store/latest"]
            .map(|run| serde_json::from_str::<Value>(&dir.read(&format!("{run}/run.json"))).unwrap());
        for key in ["workload", "nemesis", "nodes", "seed", "concurrency", "rate", "time_limit_ms"] {
            assert_eq!(again[key], stored[key], "{release}: {key}");
        }
        assert_eq!(again["schema"], judge::run::SCHEMA);
    }
}

#[test]
fn deleted_keys_are_converted_in_the_description_of_a_run_and_of_a_baseline() {
    const PRESENT: &str = "name = 'kv'\ncommand = ['false']\nport = 8000\nnodes = 1
        client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }\n";
    let with_deleted = format!("{PRESENT}options = ['--nemesis', 'none']\ncrashes.scratch = ['cache']");

    let dir = Folder::in_memory();
    dir.write("kv.toml", PRESENT);
    dir.write("old/kv.toml", &with_deleted);
    dir.run(2, "run old/kv.toml");
    dir.run(5, "run kv.toml --binary old/kv.toml --faults none");

    dir.run(5, "run kv.toml --faults none");
    dir.write("store/latest/target/kv.toml", &with_deleted);
    fs::remove_file(dir.join("kv.toml")).unwrap();

    // The second run keeps a copy of the same description.
    for _ in 0..2 {
        assert!(!dir.run(0, "report store/latest").contains("note:"));
        assert_has(&dir.run(5, "rerun store/latest"), &["1 of 1 reproduced"]);
    }
}

#[test]
fn data_directory_of_each_release_keeps_its_keys() {
    let with_node = |(release, _): (&str, RunOutcome)| {
        let dir = unpacked(release, "node-data");

        // No other test has this host, so its ports stay free.
        let [high, low] = u16::try_from(std::process::id() % 0xfe00).unwrap().to_be_bytes();
        let listeners =
            [0; 2].map(|port| TcpListener::bind((format!("127.{}.{low}.250", 1 + high), port)).unwrap());
        let [client, peer] = listeners.map(|listener| listener.local_addr().unwrap());

        let line = format!("node --id n1 --data stored --client {client} --peer {peer} --cluster n1={peer}");
        let _node = Running(dir.command(&line).stderr(Stdio::null()).spawn().unwrap());
        let value =
            |key| stdout(&dir.run(0, &format!("node ctl --at http://{client} --timeout 60s get {key}")));
        format!("{release}: {}", value("key0"))
    };
    expect_test::expect![[r#"
        3ef888e: value 120 ü
        7864dea: value 90 ü
        1d625c3: value 90 ü
        a36a935: value 90 ü
        a4d2887: value 90 ü
        2b53a78: value 90 ü
        9144ca2: value 90 ü
        32d13dd: value 90 ü
        bfd62e4: value 90 ü
    "#]]
    .assert_eq(&RELEASES.map(with_node).concat());
}
