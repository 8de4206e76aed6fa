//! The systems in `examples/`, with the anomalies and guarantees that their files state.

use std::path::{Path, PathBuf};
use std::process::Command;

use checker::{Budget, CheckOutcome, RunOutcome, Verdict, linearizable_register};
use history::{NodeId, read_history};

use crate::common::{folder, has_server, latest, said, shakedown, verdict};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");

/// The faults of this seed hit the first node, which is the primary.
const SEED: &str = "2";

/// The load in which asynchronous copies give many stale reads.
const LOAD: &str = "1s";
/// The load for faults and the recovery from them.
const LOAD_WITH_FAULTS: &str = "4s";
/// The load for a mistake that not every fault shows. It ends at the first violation.
const LOAD_UNTIL_VIOLATION: &str = "40s";

/// Runs a system; returns the verdict.
fn run(dir: &Path, file: &Path, nemesis: &str, more: &[&str]) -> Verdict {
    let file = file.to_str().expect("a path in UTF-8");
    let load = match nemesis {
        _ if more.contains(&"--fail-fast") => LOAD_UNTIL_VIOLATION,
        "none" => LOAD,
        _ => LOAD_WITH_FAULTS,
    };
    let arguments = ["run", file, "--seed", SEED, "--time-limit", load, "--nemesis", nemesis];
    let output = shakedown(dir, &[&arguments[..], more].concat());
    assert!([Some(0), Some(1)].contains(&output.status.code()), "{file} {nemesis}: {}", said(&output));
    verdict(&latest(dir))
}

#[test]
fn asynchronous_copies_give_stale_reads_and_lose_writes() {
    let dir = folder();
    let file = Path::new(EXAMPLES).join("python-kv/async.toml");
    assert_eq!(run(dir.path(), &file, "none", &[]).outcome, RunOutcome::Violation);
    assert_eq!(run(dir.path(), &file, "kill", &["--extend", "0"]).outcome, RunOutcome::Violation);
    // The primary knows every write that it has acknowledged, so its reads are old only when writes were lost.
    let (mut history, _) = read_history(&latest(dir.path()).history()).unwrap();
    history
        .operations
        .retain(|operation| operation.f != "read" || operation.node == Some(NodeId::numbered(1)));
    let finding = linearizable_register(&history, &Budget::default()).unwrap();
    assert_eq!(finding.result.outcome, CheckOutcome::Violation, "{:?}", finding.result);
}

#[test]
fn synchronous_copies_are_linearizable_under_faults() {
    let dir = folder();
    let file = Path::new(EXAMPLES).join("python-kv/sync.toml");
    let verdict = run(dir.path(), &file, "kill,partition", &[]);
    assert_eq!(verdict.outcome, RunOutcome::Valid, "{}", verdict.reason);
}

/// Builds the store in Go with its client program; returns the copy of its file.
fn go_store(dir: &Path) -> PathBuf {
    let sources = Path::new(EXAMPLES).join("go-kv");
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(dir.join("bin/")).arg("./...").current_dir(&sources);
    assert!(build.status().unwrap().success());
    let file = dir.join("gokv.toml");
    std::fs::copy(sources.join("gokv.toml"), &file).unwrap();
    file
}

#[test]
fn store_behind_a_client_program_is_linearizable_unless_reads_are_local() {
    if !has_server("go", "golang-go") {
        return;
    }
    let dir = folder();
    let file = go_store(dir.path());
    let verdict = run(dir.path(), &file, "kill,partition", &[]);
    assert_eq!(verdict.outcome, RunOutcome::Valid, "{}", verdict.reason);
    let verdict = run(dir.path(), &file, "partition", &["--node-arg=-reads=local"]);
    assert_eq!(verdict.outcome, RunOutcome::Violation, "{}", verdict.reason);
}

#[test]
fn client_program_for_all_clients_has_no_bug() {
    if !has_server("go", "golang-go") {
        return;
    }
    let dir = folder();
    let file = go_store(dir.path());
    let output = shakedown(dir.path(), &["try", file.to_str().expect("a path in UTF-8")]);
    assert!(output.status.success(), "{}", said(&output));
    assert!(!said(&output).contains("ot tested"), "{}", said(&output));
}

#[test]
fn client_program_of_the_manual_is_correct_under_faults() {
    if !has_server("go", "golang-go") || !has_server("node", "nodejs") {
        return;
    }
    let dir = folder();
    let manual = include_str!("../../docs/client-programs.md");
    let (_, example) = manual.split_once("```javascript\n").expect("an example");
    let (program, _) = example.split_once("```").expect("its end");
    std::fs::write(dir.path().join("client.js"), program).unwrap();
    let file = go_store(dir.path());
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace(r#"["bin/client""#, r#"["node", "client.js""#)).unwrap();
    let verdict = run(dir.path(), &file, "kill", &[]);
    assert_eq!(verdict.outcome, RunOutcome::Valid, "{}", verdict.reason);
}

#[test]
fn redis_loses_acknowledged_writes_in_a_kill_only_without_its_log() {
    if !has_server("redis-server", "redis-server") {
        return;
    }
    let dir = folder();
    let file = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/targets/systems/redis/redis.toml"));
    let verdict = run(dir.path(), file, "kill", &[]);
    assert_eq!(verdict.outcome, RunOutcome::Valid, "{}", verdict.reason);
    let verdict = run(dir.path(), file, "kill", &["--setting", "no-log"]);
    assert_eq!(verdict.outcome, RunOutcome::Violation, "{}", verdict.reason);
}

/// Runs the shop; returns the verdict and the name of the run directory.
fn shop(dir: &Path, more: &[&str]) -> Verdict {
    let file = Path::new(EXAMPLES).join("shop/shop.toml");
    run(dir, &file, "kill", more)
}

#[test]
fn shop_sells_a_seat_twice_only_if_it_confirms_a_sale_before_it_is_in_the_journal() {
    let dir = folder();
    let verdict = shop(dir.path(), &[]);
    assert_eq!(verdict.outcome, RunOutcome::Valid, "{}", verdict.reason);
    let verdict = shop(dir.path(), &["--setting", "late-journal", "--fail-fast"]);
    assert_eq!(verdict.outcome, RunOutcome::Violation, "{}", verdict.reason);
    // The seat was sold again, or its sale was lost.
    let says_who = verdict.reason.starts_with("Seat k") && verdict.reason.contains("but was sold to ");
    assert!(says_who, "{}", verdict.reason);
}
