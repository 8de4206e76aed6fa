//! What happens at the end of the load: it is extended, servers are idle, faults end, and nodes catch up or do not.

use checker::RunOutcome;
use history::{FaultPhase, Nanos, RunEvent, ScheduledFault};

use crate::common::{Folder, assert_has, has_server};

const RUN: &str = "run store.toml --workload register --faults none --rate 100 --seed 1";

/// A folder with the example with synchronous copies, after some replacements in its server and its description `store.toml`.
fn store(server: &[(&str, &str)], description: &[(&str, &str)]) -> Folder {
    let changed = |text: &str, changes: &[(&str, &str)]| {
        changes.iter().fold(text.to_owned(), |text, (from, to)| {
            assert!(text.contains(from), "{from}");
            text.replace(from, to)
        })
    };
    let dir = Folder::in_memory();
    dir.write("mykv.py", &changed(include_str!("../../examples/python-kv/mykv.py"), server));
    dir.write("store.toml", &changed(include_str!("../../examples/python-kv/sync.toml"), description));
    dir
}

/// Nodes report the length of their logs. The last one stops copying the log if it `is_stuck`.
pub(crate) fn store_with_index(is_stuck: bool) -> Folder {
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
            "    def is_stuck(self) -> bool:\n        return STUCK and self.id == 3 and len(self.log.lines) > 5\n\n    \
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
    store(&server, &[("leader = \"primary\"", "leader = \"primary\"\napplied = \"applied\"")])
}

/// The nodes and indices of all replicas that a run recorded.
fn replicas(dir: &Folder) -> Vec<(String, u64)> {
    let replica = |event| match event {
        RunEvent::Replica { node, applied, .. } => Some((node.0, applied)),
        _ => None,
    };
    dir.events().into_iter().filter_map(replica).collect()
}

#[test]
fn run_does_not_wait_for_nodes_that_have_caught_up() {
    let dir = store_with_index(false);
    dir.run(0, &format!("{RUN} --time-limit 1s"));
    let replicas = replicas(&dir);
    let nodes: Vec<&str> = replicas.iter().map(|(node, _)| node.as_str()).collect();
    assert_eq!(nodes, ["n1", "n1", "n2", "n3"], "the leader comes first, and no node is asked twice");
    assert!(replicas.iter().all(|(_, applied)| *applied >= replicas[0].1), "{replicas:?}");
}

/// The servers of this example read the time only for an answer, and without `[status]` nothing asks them for their state.
#[test]
fn clock_fault_that_lasts_longer_than_the_load_is_healed() {
    let description = include_str!("../../examples/python-kv/sync.toml");
    let (_, status) = description.split_once("[status]").unwrap();
    let silent = [("ready   = \"http://{ip}:8001/health\"\n", ""), ("[status]", ""), (status, "")];
    let dir = store(&[], &silent);
    dir.run(0, "run store.toml --workload register --faults clock --rate 200 --time-limit 2s --seed 1");

    // The effect of a fault is recorded when it ends, so the second run uses all of its extension.
    dir.edit_run(|run| run["extend_ms"] = 6000.into());
    let (at, duration) = (Nanos::from_millis(500), Nanos::from_millis(3_600_000));
    let fault = ScheduledFault { at, duration, kind: "clock".into(), selector: "all".into(), seed: 1 };

    dir.rerun_with(0, 2000, &[fault]);
    assert_eq!(dir.verdict().outcome, RunOutcome::Valid);
    let events = dir.events();
    let is_healed = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Healed, .. });
    assert!(events.iter().any(is_healed), "{events:#?}");
}

fn has_failed_fast(dir: &Folder) -> bool {
    dir.events().iter().any(|event| matches!(event, RunEvent::FailedFast { .. }))
}

#[test]
fn crash_ends_the_load_of_a_run_with_fail_fast() {
    let append = "                self.log.add(lines.splitlines(keepends=True))\n";
    let crash =
        format!("{append}                if len(self.log.lines) > 20:\n                    os._exit(3)\n");
    let dir = store(&[(append, &crash)], &[]);
    dir.run(0, &format!("{RUN} --time-limit 10m --fail-fast --expect violation:crash"));
    assert!(has_failed_fast(&dir), "the load lasted ten minutes");
}

#[test]
fn stale_read_that_the_claim_allows_does_not_end_the_load() {
    let claim = "claim = \"monotonic-reads\"\nnodes   = 1";
    let dir = store(&[("*self.node.read(self.path)", "404, b\"\"")], &[("nodes   = 3", claim)]);
    let text = dir.run(3, &format!("{RUN} --time-limit 3s --fail-fast"));
    assert_has(&text, &["No `read` returned a written value"]);
    assert!(!has_failed_fast(&dir), "{text}");
}

/// Three operations per second are never enough.
const SLOW_RUN: &str = "run --workload register --nodes 1 --faults none --rate 3 --time-limit 1s --seed 1";

#[test]
fn load_is_extended_until_the_coverage_is_sufficient_and_a_rerun_repeats_that() {
    let dir = Folder::in_memory();
    assert_has(&dir.run(0, &format!("{SLOW_RUN} --extend 20s")), &["Extending the load by at most 20 s"]);
    let first = dir.info();
    let load_ms = first.load_ms.unwrap();
    assert!((1001..21_000).contains(&load_ms), "{load_ms}");
    assert_eq!((first.time_limit_ms, first.extend_ms), (1000, Some(20_000)));

    dir.run(0, "rerun store/latest");
    assert!(dir.info().load_ms.unwrap() >= load_ms);
}

#[test]
fn load_without_extension_ends_in_time_with_advice() {
    let dir = Folder::in_memory();
    dir.run(3, &format!("{SLOW_RUN} --extend 0"));
    assert!(dir.info().load_ms.unwrap() <= 1000);
    let reason = dir.verdict().reason;
    assert!(reason.ends_with("Use a longer --time-limit."), "{reason}");
}

/// Replaces a string in a file of the folder.
fn replace(dir: &Folder, file: &str, from: &str, to: &str) {
    let text = dir.read(file);
    assert!(text.contains(from), "{from}");
    dir.write(file, &text.replace(from, to));
}

#[test]
fn try_says_that_the_string_of_the_leader_is_in_every_status() {
    let dir = store_with_index(false);
    replace(&dir, "store.toml", r#"leader = "primary""#, r#"leader = "applied""#);
    let text = dir.run(0, "try store.toml");
    assert_has(&text, &["matches too much"]);
    assert!(!text.contains("has shards"), "{text}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn stuck_replica_is_found_although_every_node_seems_to_lead_unless_there_are_shards() {
        let dir = store_with_index(true);
        replace(&dir, "store.toml", r#"leader = "primary""#, r#"leader = "applied""#);

        // The third node has to follow until the load begins.
        replace(&dir, "mykv.py", "len(self.log.lines) > 5", "len(self.log.lines) > 50");
        dir.run(1, &format!("{RUN} --time-limit 3s"));
        assert_eq!(dir.verdict().anomalies[0].kind, "replica-stuck");

        dir.write("store.toml", &format!("shards = true\n{}", dir.read("store.toml")));
        assert_has(&dir.run(0, &format!("{RUN} --time-limit 2s --verbose")), &["has shards"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn second_leader_after_the_start_puts_a_stuck_replica_in_doubt_until_the_key_decides() {
        let dir = store_with_index(true);
        replace(&dir, "mykv.py", "len(self.log.lines) > 5", "len(self.log.lines) > 50");

        // The stuck node is the last one that begins to lead, so its own index must not be the goal.
        replace(
            &dir,
            "mykv.py",
            r#"if self.is_primary else "copy""#,
            r#"if self.is_primary or self.is_stuck() else "copy""#,
        );

        dir.run(3, &format!("{RUN} --time-limit 3s"));
        assert_has(&dir.verdict().reason, &["n1, n3 led together", "`shards = true`"]);

        dir.write("store.toml", &format!("shards = false\n{}", dir.read("store.toml")));
        dir.run(1, &format!("{RUN} --time-limit 3s"));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn node_that_waits_for_a_stopped_primary_has_not_failed_to_restart() {
        let dir = store_with_index(false);
        let wait = "test $1 = n1 && mkdir -p again; until test -e ../n1/again; do sleep 0.1; done";
        dir.write("start.sh", &format!("mkdir started || {{ {wait}; }}; shift; exec \"$@\""));
        let command = "'sh', 'start.sh', '{name}', 'python3', ";
        dir.write("store.toml", &dir.read("store.toml").replacen("\"python3\", ", command, 1));
        dir.write("first.scenario", "kill n1 n2; start n2; start n1");

        // The scenario never reaches its last step.
        let run =
            "run store.toml --workload register --faults scenario:first.scenario --time-limit 5s --extend 0";
        assert!(dir.judged(RunOutcome::Unknown, run).anomalies.is_empty());
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn node_that_never_catches_up_is_a_violation() {
        let dir = store_with_index(true);
        dir.run(1, &format!("{RUN} --time-limit 2s"));
        let anomalies = dir.verdict().anomalies;
        assert_eq!(
            anomalies.iter().map(|anomaly| anomaly.kind.as_str()).collect::<Vec<_>>(),
            ["replica-stuck"]
        );
        assert!(anomalies[0].explanation.contains("Node n3 does not catch up"), "{anomalies:?}");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn new_member_that_exits_and_then_hangs_is_added_once_more() {
        if !has_server("etcd", "etcd-server") {
            return;
        }
        // What etcd does when it has taken the identity of the removed member.
        let server = r#"#!/bin/sh
            for word; do case $word in --data-dir=*) data=${word#*=};; esac; done
            [ ! -e "$data/wrong-identity" ] || exec sleep 600
            case $* in *state=existing*) mkdir "FOLDER/once" 2>/dev/null && exec touch "$data/wrong-identity";; esac
            exec etcd "$@""#;

        let dir = Folder::in_memory();
        dir.write("server", &server.replace("FOLDER", dir.path().to_str().unwrap()));
        let load = "--faults membership --workload register --rate 200 --time-limit 8s --seed 1";
        dir.run(0, &format!("run etcd --nodes 3 --binary {} {load}", dir.join("server").display()));
        assert_has(&dir.read("store/latest/nemesis.jsonl"), &["it was added twice"]);
    }
}
