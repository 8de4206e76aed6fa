//! For each workload, and each option that promises a check, a store that breaks this promise is not valid with the defaults.
//!
//! `--fail-fast` only ends a run early. Stores that keep their data in memory get no faults that end processes, because those
//! would break every promise at once.

use std::sync::Mutex;

use checker::RunOutcome::{Unknown, Violation};

use self::Store::{Described, Liar, Locks, Maelstrom, Mutant};
use crate::common::{Folder, assert_has, said};
use crate::maelstrom::{ALONE, ECHO};

const CLIENT: &str = r#"
[client.http]
read        = { send = "POST /read/{key}", absent = 404 }
write       = { send = "POST /write/{key}", body = "{value}", fail = 503 }
grant-lease = { send = "POST /grant/{key}", body = "{seconds}" }
renew-lease = { send = "POST /renew/{key}", mismatch = 404 }
"#;
pub(crate) const ONE_NODE: &str = "nodes = 1";
pub(crate) const STATUS: &str = "status = { ask = 'http://{ip}:8001/', leader = 'leader' }";
const FAILOVER: &str = "needs_failover = true\nstatus = { ask = 'http://{ip}:8001/', leader = 'leader' }";
const TERMS: &str =
    "status = { ask = 'http://{ip}:8001/', leader = 'leader', term = 'term ', raft_terms = true }";
const QUEUES: &str = "nodes = 1\nfaults = ['pause']\nclient = ['python3', 'promises.py', 'client', '{ip}']";
/// A command that writes once.
pub(crate) const WRITE: &str = r#"#!/bin/bash
exec 3<>"/dev/tcp/${SHAKEDOWN_ADDRESSES/://}" && printf 'POST /write/k HTTP/1.0\r\n\r\n' >&3 && read -t 10 -r line <&3
"#;

#[derive(Debug, Clone, Copy)]
enum Store {
    /// With this anomaly.
    Liar(&'static str),
    /// Nodes that never talk to each other, or that change what they echo.
    Maelstrom,
    /// The Raft server with this bug.
    Mutant(&'static str),
    /// `promises.py` with this bug, and these keys in its description.
    Described(&'static str, &'static str),
    /// The locks of `families.py`, with this bug.
    Locks(&'static str),
}

/// The options, the store, and the check that has to fail. Without a check, the run has to be `unknown`.
const CASES: &[(&str, Store, &str)] = &[
    ("--workload mixed", Liar("stale-read"), "*"),
    ("--workload register", Liar("stale-read"), "linearizable"),
    ("--workload set", Liar("lost-write"), "set-full"),
    ("--workload list-append", Liar("duplicate"), "strict-serializable"),
    ("--workload rw-register", Liar("lost-update"), "strict-serializable"),
    ("--workload bank", Liar("lost-update"), "bank"),
    ("--workload counter", Liar("lost-update"), "linearizable"),
    ("--workload queue", Liar("duplicate"), "linearizable"),
    ("--workload message-queue", Liar("lost-write"), "*"),
    ("--workload ordered-message-queue", Described("newest-first", QUEUES), "delivery-order"),
    ("--workload lock", Liar("lost-update"), "*"),
    ("--workload exclusive-lock", Locks("two-holders"), "lock"),
    ("--workload fenced-lock", Locks("same-token"), "lock"),
    ("--workload fencing-tokens", Locks("same-token"), "lock"),
    ("--workload lease", Described("short-leases", ONE_NODE), "lease"),
    ("--workload unique-ids", Liar("lost-update"), "*"),
    ("--workload long-fork", Liar("reordering"), "*"),
    ("--workload write-skew", Liar("write-skew"), "write-skew"),
    ("--workload watch", Liar("phantom-event"), "watch"),
    ("--workload log", Liar("reordering"), "log"),
    ("--workload sessions", Liar("stale-read"), "*"),
    ("--workload durability", Liar("lost-write"), "durability"),
    ("--workload exactly-once", Liar("duplicate"), "*"),
    ("--workload membership", Mutant("A2"), "membership"),
    ("--workload agreement", Mutant("B5"), "replicas"),
    ("--workload availability", Described("none", STATUS), "availability"),
    ("--workload availability", Described("none", ""), "availability"),
    ("--workload availability", Described("slow-recovery", ONE_NODE), "availability"),
    ("--workload echo", Maelstrom, "echo"),
    ("--workload unordered-ids", Maelstrom, "*"),
    ("--workload broadcast", Maelstrom, "*"),
    ("--workload g-set", Maelstrom, "*"),
    ("--workload g-counter --node-arg=counter", Maelstrom, "*"),
    ("--workload pn-counter --node-arg=counter", Maelstrom, "*"),
    ("--availability 8s/8s", Described("none", STATUS), "availability"),
    ("--availability 0.99", Described("none", STATUS), "availability"),
    ("--assertions", Described("asserts", ONE_NODE), "assertions"),
    ("--test ./write", Described("hangs", ONE_NODE), "commands"),
    ("--vary values", Described("cuts-values", ONE_NODE), "*"),
    ("--vary key-names", Described("cuts-keys", ONE_NODE), "*"),
    ("--vary many-keys", Described("few-keys", ONE_NODE), "*"),
    ("--workload rw-register --isolation serializable", Maelstrom, "serializable"),
    ("", Described("logs", "nodes = 1\nforbidden_log = ['ERROR']"), "forbidden-log"),
    ("", Described("all-lead", TERMS), "terms"),
    ("", Described("none", FAILOVER), ""),
];

/// A folder with `store.toml`, which describes `promises.py`, and with the command `write`.
pub(crate) fn described(bug: &str, keys: &str) -> Folder {
    let client = if keys.contains("client") || keys.contains("workload") { "" } else { CLIENT };
    let command =
        format!("command = ['python3', 'promises.py', '{bug}', '{{ip}}', '{{first.ip}}', '{{data}}']");

    let dir = Folder::in_memory();
    dir.write("store.toml", &format!("name = 'store'\n{command}\nport = 8001\n{keys}{client}"));
    dir.write("promises.py", include_str!("../clients/promises.py"));
    dir.write("write", WRITE);
    dir
}

/// What the run has printed, if it has missed the broken promise.
fn miss(&(options, store, check): &(&str, Store, &str)) -> Option<String> {
    let (dir, target) = match store {
        Liar(anomaly) => {
            (Folder::in_memory(), format!("liar --node-arg=--lie={anomaly} --faults pause,partition"))
        }
        Mutant(id) => (Folder::in_memory(), format!("raft --mutant {id} --ignore-traces")),
        Described(bug, keys) => (described(bug, keys), "store.toml".to_owned()),
        Locks(bug) => (crate::families::store("acquire,release", bug, ""), "store.toml".to_owned()),
        Maelstrom => {
            let wrong_echo = ECHO.replace("dict(body,", "dict(body, echo='other',");
            let dir = Folder::in_memory();
            dir.write("program.py", if check == "echo" { &wrong_echo } else { ALONE });
            (dir, "./program.py".to_owned())
        }
    };
    let output = dir.command(&format!("run {target} {options} --fail-fast --seed 1")).output().unwrap();

    let is_found = dir.join("store/latest").exists() && {
        let verdict = dir.verdict();
        let failed = verdict.checks.iter().filter(|one| one.outcome == checker::CheckOutcome::Violation);
        let failed = Vec::from_iter(failed.map(|one| one.name.as_str()));
        println!("{options} {store:?}: {} {failed:?}", verdict.outcome);

        let is_meant =
            |name: &&str| *name == check || check == "*" && !judge::run_health::NAMES.contains(name);
        if check.is_empty() {
            verdict.outcome == Unknown
        } else {
            verdict.outcome == Violation && failed.iter().any(is_meant)
        }
    };
    (!is_found).then(|| format!("{options} {store:?}: {}", said(&output)))
}

#[test]
fn every_workload_has_a_case() {
    for workload in workloads::all() {
        let has_case = CASES.iter().any(|(options, ..)| options.split(' ').nth(1) == Some(workload.name()));
        assert!(has_case, "add a store that breaks the promise of `{}`", workload.name());
    }
}

/// `SHAKEDOWN_PROMISE=lease` runs only the cases whose options or store have that text.
#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn broken_promise_is_not_valid_with_the_defaults() {
    let wanted = std::env::var("SHAKEDOWN_PROMISE").unwrap_or_default();
    let cases = Mutex::new(CASES.iter().rev().filter(|case| format!("{case:?}").contains(&wanted)));
    let next = || cases.lock().unwrap().next();

    let missed: Vec<String> = std::thread::scope(|scope| {
        let workers =
            [(); 3].map(|()| scope.spawn(|| Vec::from_iter(std::iter::from_fn(next).filter_map(miss))));
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}

/// Its transactions lose every append, and its first operation takes longer than a request may.
const FORGETFUL_CLIENT: &str = r#"
import json, sys, time
input()
print(json.dumps({"shakedown": 1, "functions": ["read", "write", "txn", "append"], "concurrent": True}), flush=True)
store = {}
for line in sys.stdin:
    op = json.loads(line)
    time.sleep(3 if op["id"] == 1 else 0)
    if op["f"] == "write":
        store[op["key"]] = op["value"]
    value = op["value"] if op["f"] == "txn" else store.get(op["key"])
    print(json.dumps({"id": op["id"], "type": "ok", "value": value}), flush=True)
"#;

fn with_transactions() -> Folder {
    let dir = described(
        "none",
        "nodes = 1\nisolation = 'serializable'\nclient = ['python3', 'client.py']\nfaults = ['pause']",
    );
    dir.write("client.py", FORGETFUL_CLIENT);
    dir
}

#[test]
fn default_run_finds_broken_transactions_and_is_not_extended() {
    // The fault does not reach this client, so the run would wait for its effect.
    let line = "run store.toml --faults kill@acked --time-limit 2s --extend 10m --seed 1";
    let printed = with_transactions().run(1, line);

    assert_has(&printed, &["store-mixed-", "because the run has a violation"]);
}
