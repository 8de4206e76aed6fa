//! Verdicts on `service.py`, whose roles have their own quorums and leaders, and whose worker exits with its database.

use checker::RunOutcome;
use history::{FaultPhase, RunEvent, read_run_entries};

use crate::common::{Folder, assert_has};
use crate::machine::{Machine, Rights};

const COMMON: &str = r#"
name = "service"
election_timeout = "300ms"
forbidden_log = ["CORRUPT"]
client.http.read  = { send = "GET /{key}", value = "body", absent = 404 }
client.http.write = { send = "PUT /{key}", body = "{value}" }
"#;

const ROLES: &str = r#"
[role.db]
command = ["python3", "-S", "service.py", "db", "{ip}", "-"]
env     = { DATA = "{data}", NAME = "{name}" }
port    = 8000
status  = { ask = "http://{ip}:8000/status", leader = "db1", applied = "applied" }

[role.api]
nodes   = 2
command = ["python3", "-S", "service.py", "api", "{ip}", "{db.ip}"]
env     = { NAME = "{name}" }
port    = 8000
after   = ["db"]
status  = { ask = "http://{ip}:8000/status", leader = "api1", applied = "applied" }

[role.worker]
command = ["sh", "-c", 'python3 -S "$@"; exit $?', "sh", "service.py", "worker", "-", "{db.ip}", "SWITCH"]
ready   = "log: started"
after   = ["db"]
"#;

const WITHOUT_ROLES: &str = r#"
nodes   = 1
command = ["python3", "-S", "service.py", "db", "{ip}", "-", "stale-lock", "SWITCH"]
port    = 8000
"#;

const RESTART: &str = "restart = \"on-failure\"\n";

/// Runs the description of these parts with a switch of the program. Checking the stored run must agree.
fn run(code: i32, parts: &[&str], switch: &str, options: &str) -> Folder {
    let machine = Machine::without_server(Rights::Own);
    machine.dir.write("service.py", include_str!("service.py"));
    machine.dir.write("service.toml", &format!("{COMMON}{}", parts.concat().replace("SWITCH", switch)));
    machine.dir.write("all.scenario", "kill db api worker; sleep 200ms");

    // A violation needs no coverage.
    let load = match code {
        1 => "--rate 20 --time-limit 3s --extend 0",
        _ => "--rate 80 --time-limit 2s --extend 60s",
    };
    machine.run(
        code,
        &format!("run service.toml --workload register --concurrency 10 --seed 1 {load} {options}"),
    );

    let reason = serde_json::to_string(&machine.dir.verdict().reason).unwrap();
    assert_has(&machine.run(code, "check store/latest --json"), &[&reason]);
    machine.dir
}

/// Whether the first fault of a kind left a quorum.
fn leaves_quorum(dir: &Folder, wanted: &str) -> Option<bool> {
    dir.events().into_iter().find_map(|event| match event {
        RunEvent::Fault { kind, phase: FaultPhase::Injected, leaves_quorum, .. } if kind == wanted => {
            leaves_quorum
        }
        _ => None,
    })
}

#[test]
fn worker_that_exits_with_its_database_is_restarted_and_counted() {
    let dir = run(0, &[ROLES, RESTART], "", "--faults 'kill db'");
    assert_eq!(leaves_quorum(&dir, "kill db"), Some(false));

    let verdict = dir.verdict();
    assert_has(&verdict.reason, &["`restart` excused", "of worker1.", "replicas-db"]);
    assert_has(&verdict.coverage.met.join("\n"), &["final reads were answered through all 2 nodes"]);
    assert_has(
        &dir.read("store/latest/report.html"),
        &["Excused exits", "api leader", "db leader", "excused by fault"],
    );

    let (entries, _) = read_run_entries(&dir.latest().nemesis()).unwrap();
    assert!(entries.iter().any(|entry| entry.excused_by == Some(0)));
    assert!(dir.history().operations.iter().all(|operation| operation.node.unwrap().0.starts_with("api")));
}

#[test]
fn roles_are_killed_and_restarted_in_an_order_that_none_notices() {
    let dir = run(0, &[ROLES], "", "--faults scenario:./all.scenario");
    assert!(dir.verdict().faults[0].effective > 0);
}

#[test]
fn always_restarts_after_status_0_without_a_fault() {
    let batch = "[role.batch]\ncommand = ['sleep', '0.2']\nrestart = 'always'\nmin_up = 0";
    let dir = run(0, &[ROLES, batch], "", "--faults none");
    assert_has(&dir.verdict().reason, &["`restart` excused", "exits of batch1"]);
}

#[test]
fn stopping_a_worker_has_an_effect() {
    let dir = run(0, &[ROLES, "min_up = 0"], "", "--faults 'kill worker,pause worker'");
    assert_eq!(leaves_quorum(&dir, "kill worker"), Some(true));
}

#[test]
fn exit_during_a_restart_is_excused_only_if_the_node_comes_back() {
    let verdict = run(0, &[WITHOUT_ROLES, RESTART], "", "--faults kill").verdict();
    assert_has(&verdict.reason, &["`restart` excused", "of n1."]);

    let verdict = run(1, &[WITHOUT_ROLES, RESTART], "crash-loop", "--faults kill").verdict();
    assert_eq!(verdict.outcome, RunOutcome::Violation);
    assert_has(&verdict.reason, &["Node n1 crashed", "found a stale lock"]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn leaders_of_two_roles_are_no_failover() {
        let dir = run(3, &["needs_failover = true", ROLES], "", "--faults 'partition api -> db'");
        assert_eq!(leaves_quorum(&dir, "partition api -> db"), Some(false));
        assert_has(&dir.verdict().reason, &["only api1 was the leader"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn other_exits_stay_violations() {
        for (policy, switch, fault, expected) in [
            ("", "", "kill db", "Node worker1 crashed with exit status 1"),
            (RESTART, "signal", "kill db", "status 138 is how a shell reports a signal"),
            (RESTART, "forbidden", "kill db", "Node worker1 logged a forbidden line"),
            (RESTART, "follows-api", "term api", "no fault had hit it"),
            (RESTART, "crash-loop", "kill db", "no fault had hit it"),
        ] {
            let dir = run(1, &[ROLES, policy], switch, &format!("--faults '{fault}'"));
            assert_has(&dir.verdict().reason, &[expected]);
        }
    }
}
