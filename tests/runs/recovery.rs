//! What happens after the load: servers are idle, faults end, and nodes catch up or do not.

use std::path::{Path, PathBuf};

use checker::RunOutcome;
use history::{FaultPhase, Nanos, RunEvent, ScheduledFault, read_run_events};

use crate::common::{folder, latest, rerun_with, said, shakedown, typed, verdict};

/// Writes the example with synchronous copies after some replacements in its server and its description; returns the description.
fn store(dir: &Path, server: &[(&str, &str)], description: &[(&str, &str)]) -> PathBuf {
    let changed = |text: &str, changes: &[(&str, &str)]| {
        changes.iter().fold(text.to_owned(), |text, (from, to)| {
            assert!(text.contains(from), "{from}");
            text.replace(from, to)
        })
    };
    std::fs::write(dir.join("mykv.py"), changed(include_str!("../../examples/python-kv/mykv.py"), server))
        .unwrap();
    let file = dir.join("store.toml");
    std::fs::write(&file, changed(include_str!("../../examples/python-kv/sync.toml"), description)).unwrap();
    file
}

/// Nodes report the length of their logs. The last one stops copying the log if it `is_stuck`.
fn run_with_index(dir: &Path, is_stuck: bool) -> std::process::Output {
    let server = [
        (r#"b"primary" if self.node.is_primary else b"copy""#, "self.node.state()"),
        (
            "    def save(self) -> None:\n        while True:",
            "    def state(self) -> bytes:\n        role = \"primary\" if self.is_primary else \"copy\"\n        \
             return f\"{role}, applied: {len(self.log.lines)}\".encode()\n\n    def save(self) -> None:\n        while True:",
        ),
        ("if start == len(self.log.lines):", "if start == len(self.log.lines) and not self.is_stuck():"),
        (
            "    def wait_for_majority(self)",
            "    def is_stuck(self) -> bool:\n        return STUCK and self.id == 3 and len(self.log.lines) > 20\n\n    \
             def wait_for_majority(self)",
        ),
        ("self.is_primary = options.id == 1", "self.id, self.is_primary = options.id, options.id == 1"),
        (
            "TIMEOUT_S = 0.8",
            if is_stuck { "STUCK = True\nTIMEOUT_S = 0.8" } else { "STUCK = False\nTIMEOUT_S = 0.8" },
        ),
        // The primary sends its log again as soon as it gets an answer.
        (
            "        start = int(self",
            "        time.sleep(0.02 * self.node.is_stuck())\n        start = int(self",
        ),
    ];
    let file =
        store(dir, &server, &[("leader = \"primary\"", "leader = \"primary\"\napplied = \"applied\"")]);
    let load = ["--workload", "register", "--nemesis", "none", "--time-limit", "2s"];
    shakedown(dir, &[&["run", file.to_str().unwrap()], &load[..]].concat())
}

/// The nodes and indices of all replicas that a run recorded.
fn replicas(dir: &Path) -> Vec<(String, u64)> {
    let (events, _) = read_run_events(&latest(dir).nemesis()).unwrap();
    let replica = |event| match event {
        RunEvent::Replica { node, applied, .. } => Some((node.0, applied)),
        _ => None,
    };
    events.into_iter().filter_map(replica).collect()
}

#[test]
fn node_that_never_catches_up_is_a_violation() {
    let dir = folder();
    let output = run_with_index(dir.path(), true);
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    let anomalies = verdict(&latest(dir.path())).anomalies;
    assert_eq!(anomalies.iter().map(|anomaly| anomaly.kind.as_str()).collect::<Vec<_>>(), ["replica-stuck"]);
    assert!(anomalies[0].explanation.contains("Node n3 does not catch up"), "{anomalies:?}");
}

#[test]
fn run_does_not_wait_for_nodes_that_have_caught_up() {
    let dir = folder();
    let output = run_with_index(dir.path(), false);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let replicas = replicas(dir.path());
    let nodes: Vec<&str> = replicas.iter().map(|(node, _)| node.as_str()).collect();
    assert_eq!(nodes, ["n1", "n1", "n2", "n3"], "the leader comes first, and no node is asked twice");
    assert!(replicas.iter().all(|(_, applied)| *applied >= replicas[0].1), "{replicas:?}");
}

/// The servers of this example read the time only for an answer, and without `[status]` nothing asks them for their state.
#[test]
fn clock_fault_that_lasts_longer_than_the_load_is_healed() {
    let dir = folder();
    let description = include_str!("../../examples/python-kv/sync.toml");
    let (_, status) = description.split_once("[status]").unwrap();
    let silent = [("ready   = \"http://{ip}:8001/health\"\n", ""), ("[status]", ""), (status, "")];
    let file = store(dir.path(), &[], &silent);
    // The effect of a fault is recorded when it ends, so the second run uses all of its extension.
    let load = ["--workload=register", "--nemesis=clock", "--rate=200", "--time-limit=3s", "--extend", "10s"];
    let output = shakedown(dir.path(), &[&["run", file.to_str().unwrap()], &load[..]].concat());
    assert!(matches!(output.status.code(), Some(0 | 3)), "{}", said(&output));
    let (at, duration) = (Nanos::from_millis(500), Nanos::from_millis(3_600_000));
    let fault = ScheduledFault { at, duration, kind: "clock".into(), selector: "all".into(), seed: 1 };

    let output = rerun_with(dir.path(), 3000, &[fault]);
    let second = latest(dir.path());
    assert_eq!(verdict(&second).outcome, RunOutcome::Valid, "{}", said(&output));
    let (events, _) = read_run_events(&second.nemesis()).unwrap();
    let is_healed = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Healed, .. });
    assert!(events.iter().any(is_healed), "{events:#?}");
}

#[test]
fn crash_ends_the_load_of_a_run_with_fail_fast() {
    let dir = folder();
    let append = "                self.log.add(lines.splitlines(keepends=True))\n";
    let crash =
        format!("{append}                if len(self.log.lines) > 20:\n                    os._exit(3)\n");
    store(dir.path(), &[(append, &crash)], &[]);
    let line = "run store.toml --workload register --nemesis none --time-limit 10m --fail-fast --expect violation:crash";
    let output = typed(dir.path(), line);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let (events, _) = read_run_events(&latest(dir.path()).nemesis()).unwrap();
    assert!(
        events.iter().any(|event| matches!(event, RunEvent::FailedFast { .. })),
        "the load lasted ten minutes"
    );
}

#[test]
fn stale_read_that_the_claim_allows_does_not_end_the_load() {
    let dir = folder();
    let claim = "claim = \"monotonic-reads\"\nnodes   = 3";
    store(dir.path(), &[("*self.node.read(self.path)", "404, b\"\"")], &[("nodes   = 3", claim)]);
    let line = "run store.toml --workload register --nemesis none --time-limit 5s --fail-fast";
    let output = typed(dir.path(), line);
    let (events, _) = read_run_events(&latest(dir.path()).nemesis()).unwrap();
    assert!(!events.iter().any(|event| matches!(event, RunEvent::FailedFast { .. })), "{}", said(&output));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
}
