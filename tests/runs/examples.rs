//! The systems in `examples/`, with the anomalies and guarantees that their files state.

use std::path::Path;
use std::process::Command;

use checker::RunOutcome::{Valid, Violation};
use checker::{RunOutcome, Verdict};
use history::{FaultPhase, RunEvent};

use crate::common::{Folder, ROOT, has, has_server, is_available, said};

/// The faults of this seed hit the first node, which is the primary.
const SEED: &str = "2";

/// The load for faults and the recovery from them.
const LOAD_WITH_FAULTS: &str = "4s";
/// The load for a mistake that not every fault shows. It ends at the first violation.
const LOAD_UNTIL_VIOLATION: &str = "2m";
/// The default rates would keep a core busy with servers in Python.
const LOW_RATE: &str = "--rate 200";

/// Runs a system, with options after its file, that must have this outcome.
#[track_caller]
fn run(dir: &Folder, outcome: RunOutcome, system: &str, nemesis: &str) -> Verdict {
    let load = if system.contains("--fail-fast") { LOAD_UNTIL_VIOLATION } else { LOAD_WITH_FAULTS };
    let line = format!("run {system} --seed {SEED} --time-limit {load} --faults {nemesis}");
    if !system.contains("--setting") {
        return dir.judged(outcome, &line);
    }

    // Each of these settings expects its violation.
    let text = dir.run(0, &line);
    let verdict = dir.verdict();
    assert_eq!(verdict.outcome, outcome, "{text}");
    verdict
}

#[test]
fn description_that_never_ran_is_marked_in_the_list_at_the_start_and_in_the_report() {
    let mark = "never run against its real server";
    let dir = Folder::in_memory();
    dir.bash(0, &format!("cp '{ROOT}'/examples/python-kv/{{mykv.py,async.toml}} ."));
    dir.write("async.toml", &format!("never_run = true\n{}", dir.read("async.toml")));

    let listed = dir.run(0, "list targets");
    let marked = listed.lines().filter(|line| line.contains(mark)).filter_map(|line| line.split(' ').next());
    assert_eq!(marked.collect::<Vec<_>>(), ["cockroachdb", "redpanda", "scylladb", "tidb"]);

    let output = dir.run(0, "run ./async.toml --nodes 1 --time-limit 1s --rate 50 --faults none");
    assert!(output.lines().any(|line| line.contains("Warning") && line.contains(mark)), "{output}");
    assert!(dir.read("store/latest/report.html").contains(mark));
}

#[test]
fn synchronous_copies_are_linearizable_under_faults() {
    run(
        &Folder::in_memory(),
        Valid,
        &format!("$ROOT/examples/python-kv/sync.toml {LOW_RATE}"),
        "kill,partition",
    );
}

fn go_store() -> Option<Folder> {
    go_example("go-kv", "bin/", "gokv.toml")
}

/// A folder with the programs and the description of an example; `None` without Go.
fn go_example(name: &str, output: &str, description: &str) -> Option<Folder> {
    let dir = has_server("go", "golang-go").then(Folder::in_memory)?;
    let sources = Path::new(ROOT).join("examples").join(name);

    // One build at a time and in one place: Go then compiles its library once, and keeps programs that are up to date.
    let lock = std::fs::File::open(env!("CARGO_TARGET_TMPDIR")).unwrap();
    lock.lock().unwrap();
    let built = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(built.join(output)).arg("./...").current_dir(&sources);
    assert!(build.status().unwrap().success());
    dir.bash(0, &format!("cp -r '{}/bin' .", built.display()));

    dir.copy(sources.join(description));
    Some(dir)
}

/// The exit status of `examples/images/build.py` if a server or a package of pip is missing.
const IMAGE_UNAVAILABLE: i32 = 3;

fn has_compose() -> bool {
    // Version 1 of Compose cannot print JSON.
    let line = "{ docker compose config --help; docker-compose config --help; } | grep -e --format";
    let output = Command::new("sh").args(["-c", line]).output().unwrap();
    is_available(output.status.success(), "Docker Compose 2 not found (install docker-compose)")
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn asynchronous_copies_give_stale_reads_and_lose_writes() {
        let dir = Folder::in_memory();
        let store = format!("$ROOT/examples/python-kv/async.toml {LOW_RATE}");
        let stale = run(&dir, Violation, &format!("{store} --fail-fast"), "none");
        assert!(stale.reason.contains("--workload durability"), "{}", stale.reason);

        // The primary knows every write that it has acknowledged, so its reads are old only when writes were lost.
        let lost = run(&dir, Violation, &format!("{store} --nodes 1 --fail-fast"), "kill");
        assert_eq!(lost.anomalies[0].kind, "nonlinearizable");
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn store_behind_a_client_program_is_linearizable_unless_reads_are_local() {
        let Some(dir) = go_store() else { return };
        run(&dir, Valid, "gokv.toml", "kill,partition");
        run(&dir, Violation, "gokv.toml --node-arg=-reads=local --fail-fast", "partition");
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn store_on_hashicorp_raft_is_linearizable_without_namespaces() {
        let Some(dir) = go_example("hashicorp-raft", "bin/raftkv", "raftkv.toml") else { return };
        dir.judged(
            Valid,
            "run raftkv.toml --seed 1 --time-limit 6s --rate 200 --net links --faults kill,partition",
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn client_program_for_all_clients_has_no_bug() {
        let Some(dir) = go_store() else { return };
        let text = dir.run(0, "try gokv.toml");
        assert!(!text.contains("ot tested"), "{text}");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn client_program_of_the_manual_is_correct_under_faults() {
        let Some(dir) = go_store().filter(|_| has_server("node", "nodejs")) else { return };
        let manual = include_str!("../../docs/clients.md");
        let (_, example) = manual.split_once("```javascript\n").expect("an example");
        let (program, _) = example.split_once("```").expect("its end");
        dir.write("client.js", program);
        dir.write("gokv.toml", &dir.read("gokv.toml").replace(r#"["bin/client""#, r#"["node", "client.js""#));
        run(&dir, Valid, "gokv.toml", "kill");
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn shop_loses_a_change_in_a_kill_only_if_it_confirms_it_before_it_is_in_the_journal() {
        let dir = Folder::in_memory();
        let shop = "$ROOT/examples/shop/shop.toml";
        run(&dir, Valid, shop, "kill");
        let verdict = run(&dir, Violation, &format!("{shop} --setting late-journal --fail-fast"), "kill");
        // Whether a sale or a release is lost depends on the moment of the kill.
        let (anomaly, mut proof) = (&verdict.anomalies[0], dir.history().operations);
        assert_eq!(anomaly.kind, "nonlinearizable");
        proof.retain(|operation| anomaly.operations.contains(&operation.index));
        let spans =
            |time| proof.iter().any(|op| op.call < time) && proof.iter().any(|op| op.ret > Some(time));
        let is_kill = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Verified, .. });
        assert!(dir.events().iter().any(|event| is_kill(event) && spans(event.time())), "{anomaly:?}");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn template_finds_identifiers_that_repeat_after_a_restart() {
        let dir = Folder::in_memory();
        dir.bash(0, &format!("cp -r '{ROOT}'/examples/test-commands/. ."));
        run(&dir, Valid, "./ids.toml --rate 5", "kill");

        let verdict = run(&dir, Violation, "./ids.toml --rate 5 --setting block-start --fail-fast", "kill");
        assert!(
            verdict.anomalies.iter().any(|one| one.kind.starts_with("assertion-failed:")),
            "{}",
            verdict.reason
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn shop_from_a_compose_file_passes_the_commands_in_its_image() {
        if !has("containers") || !has("network namespaces (switch)") || !has_compose() {
            return;
        }
        let dir = Folder::new();
        let files = "compose/compose.yaml compose/shop.toml stack/schema.sql";
        dir.bash(0, &format!("tar -c -C '{ROOT}/examples' {files} | tar -x"));

        let mut build = Command::new(Path::new(ROOT).join("examples/images/build.py"));
        build.arg(dir.join("compose/images")).args(["postgres", "redis", "shop", "shop-tests"]);
        let built = build.output().unwrap();
        if !is_available(built.status.code() != Some(IMAGE_UNAVAILABLE), &said(&built)) {
            return;
        }
        assert!(built.status.success(), "{}", said(&built));

        // Each build gives other images, which must not stay in the cache of the user.
        let options = format!("--seed {SEED} --time-limit {LOAD_WITH_FAULTS} --extend 60s --faults kill");
        dir.bash(0, &format!("XDG_DATA_HOME=$PWD/share \"$0\" run compose/shop.toml {options}"));
        assert_eq!(dir.verdict().outcome, Valid);
        assert!(dir.read("store/latest/assertions.jsonl").contains("every paid order is shipped"));
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn redis_loses_acknowledged_writes_in_a_kill_only_without_its_log() {
        if !has_server("redis-server", "redis-server") {
            return;
        }
        let dir = Folder::in_memory();
        run(&dir, Valid, "$ROOT/targets/systems/redis/redis.toml", "kill");
        run(&dir, Violation, "$ROOT/targets/systems/redis/redis.toml --setting no-log", "kill");
    }
}
