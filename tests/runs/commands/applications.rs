//! Applications as the faults left them: workers, pools, the time after a heal, and clients without timeouts.

use history::{Caveat, RunEvent};

use super::suites::networks;
use super::*;

const ROLES: &str = r#"
name = "app"
election_timeout = "200ms"
role.db = { command = ["python3", "-S", "server.py", "{ip}", "{data}", "keeps"], port = 8001 }

[role.app]
after = ["db"]
workdir = "{here}"
"#;

const IS_ALIVE: &str = "#!/bin/sh\nrm -f alive\nfor _ in $(seq 50); do [ -e alive ] && exit; sleep 0.1; done\necho 'no work is done'; exit 1";
const GET: &str =
    "import os, urllib.request\nurllib.request.urlopen('http://' + os.environ['SHAKEDOWN_ADDRESSES'])";
/// Waits for the counter, and reports once that it has gone back.
const PATIENT: &str = r#"until now=$(./ask add 2>/dev/null); do sleep 0.01; done
    last=$(cat "$SHAKEDOWN_STATE/last" || echo 0); echo "$now" > "$SHAKEDOWN_STATE/last"
    [ "$now" -gt "$last" ] || { echo "DATA LOST"; exit 1; }"#;
const NO_TIMEOUT: &str = r#"#!/bin/bash
exec 3<>"/dev/tcp/${SHAKEDOWN_ADDRESSES/://}" || exit 0
for _ in $(seq 30); do echo echo >&3 && read -r <&3 || exit 0; sleep 0.01; done
"#;

/// The counter with a program in this mode, and further keys for its role and the workload.
fn with_app(mode: &str, keys: &str) -> Folder {
    let dir = system("");
    dir.write("app.py", include_str!("app.py"));
    dir.write("is-alive", IS_ALIVE);
    dir.write("get.py", GET);
    dir.write(
        "app.toml",
        &format!("{ROLES}command = ['python3', '-S', 'app.py', '{mode}', '{{ip}}', '{{db.ip}}']\n{keys}"),
    );
    dir
}

fn with_worker(mode: &str) -> Folder {
    with_app(mode, "ready = 'log: ready'\n[workload.jobs]\nrun = ['./add']\nfinal = ['./is-alive']")
}

fn with_front(mode: &str, probe: &str) -> Folder {
    with_app(mode, &format!("port = 8000\n{probe}\n[workload.web]\nrun = ['python3', '-S', 'get.py']"))
}

#[test]
fn worker_is_not_restarted_after_its_database() {
    let dir = with_worker("reconnects");
    dir.judged(RunOutcome::Valid, "run app.toml --faults kill --time-limit 4s --extend 1m --seed 1");

    let restart = |event: RunEvent| match event {
        RunEvent::Started { node, generation: 1.., .. } => Some(node.0),
        _ => None,
    };
    let mut restarts = Vec::from_iter(dir.events().into_iter().filter_map(restart));
    restarts.dedup();
    assert_eq!(restarts, ["app1", "db1"]);
}

#[test]
fn loss_that_a_test_reports_once_after_a_heal_is_a_doubt() {
    let script = r#"now=$(./ask add) || exit 7
        last=$(cat "$SHAKEDOWN_STATE/last" || echo 0); echo "$now" > "$SHAKEDOWN_STATE/last"
        [ "$now" -gt "$last" ] || { echo "DATA LOST"; exit 1; }"#;
    let dir = with_script(script, "");

    for net in networks() {
        let line = format!("run counter.toml {KILLS} --net {net}");
        let verdict = dir.judged(RunOutcome::Unknown, &format!("{line} --setting forgets"));
        assert_has(&verdict.reason, &["DATA LOST", "It passed when it was repeated", "inconclusive = [75]"]);
        assert_has(&std::fs::read_to_string(dir.latest().report()).unwrap(), &["<strong>failed:</strong>"]);
        dir.judged(RunOutcome::Valid, &line);
    }
}

#[test]
fn runner_that_starts_in_a_fault_and_connects_after_it_has_no_excuse() {
    if !has(SWITCH) {
        return;
    }

    // The first execution after a refused one waits for the next start of the node. A last restart would show the loss anyway.
    let script = r#"cd "$SHAKEDOWN_STATE"
        [ -e refused ] && [ ! -e told ] && touch told && sleep 4 && "$OLDPWD/ask" count && echo "DATA LOST" && exit 1
        "$OLDPWD/ask" add || { touch refused; exit 7; }"#;
    let dir = with_script(script, "");
    dir.write(
        "once.toml",
        "steps = [{ start = 'kill' }, { sleep = '2s' }, { heal = 'all' }, { sleep = '6s' }]",
    );

    let verdict = dir.judged(RunOutcome::Unknown, "run counter.toml --faults kill --time-limit 4s --seed 1");
    assert_has(&verdict.reason, &["DATA LOST", "It passed when it was repeated"]);
}

#[test]
fn failure_of_a_test_that_waits_for_its_server_is_quoted() {
    let dir = with_script(PATIENT, "");
    let line = "run counter.toml --setting forgets --faults kill --time-limit 4s --seed 1";

    // The doubt is about the execution after the last restart.
    let verdict = dir.judged(RunOutcome::Unknown, line);
    assert_has(&verdict.reason, &["Excused after a heal", "DATA LOST", "needs --expects-faults"]);
}

#[test]
fn stale_pool_excuses_a_failure_and_the_verdict_quotes_it() {
    let dir = with_front("pool", "");
    for net in networks() {
        let verdict = dir.judged(RunOutcome::Valid, &format!("run app.toml {KILLS} --net {net}"));
        assert_has(
            &verdict.reason,
            &["Excused after a heal", "HTTP Error 500", "from app1 to db was refused or broken"],
        );
    }
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn stale_pool_beside_a_poller_that_it_may_share_is_a_doubt() {
    let dir = with_front("polls", "");
    for net in networks() {
        let line =
            format!("run app.toml --faults 'kill db' --time-limit 3s --extend 3m --seed 1 --net {net}");
        dir.bash(3, &format!("$0 {line}"));
        assert_has(
            &dir.verdict().reason,
            &["HTTP Error 500", "from app1 to db was refused or broken", "answered later"],
        );
    }
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn client_that_expects_faults_and_has_no_timeout_hangs_on_a_named_connection() {
    let dir = system("");
    dir.write("script", NO_TIMEOUT);

    for net in networks() {
        for fault in ["late-reply", "partition"] {
            let line = format!(
                "$0 run counter.toml --test ./script --faults '{fault} clients' --net {net} --time-limit 3s --extend 1m --seed 1"
            );
            dir.bash(3, &format!("{line} --expects-faults --test-timeout 3s"));
            assert_has(
                &dir.verdict().reason,
                &["hangs on its connection to n1 (port 8001)", "lacks a timeout", "keepalives"],
            );
        }
    }
    dir.bash(0, "$0 run counter.toml --test ./script --faults 'late-reply clients,partition clients' --time-limit 3s --extend 1m");
}

#[test]
fn faults_of_clients_hit_the_role_that_the_commands_use() {
    if !has(SWITCH) {
        return;
    }

    // The role `app` serves clients, but the test goes past it.
    let dir = with_app(
        "pool",
        "port = 8000\n[workload.direct]\nrun = ['sh', '-c', 'SHAKEDOWN_ADDRESSES={db} ./add']",
    );
    dir.bash(0, "$0 run app.toml --faults 'lost-reply clients,partition clients' --time-limit 2s --extend 1m --seed 1");

    let is_elsewhere = |event: &RunEvent| matches!(event, RunEvent::Fault { nodes, .. } if nodes.iter().any(|node| node.0 != "db1"));
    assert_eq!(dir.events().into_iter().find(is_elsewhere), None);
}

#[test]
fn hosts_have_their_own_hardware_addresses_and_waits_of_tcp_are_recorded() {
    if !has(SWITCH) {
        return;
    }

    let print = "import fcntl, socket; print(fcntl.ioctl(socket.socket(), 0x8927, b'eth0'.ljust(40, bytes(1)))[18:24].hex())";
    let dir = with_worker("reconnects");
    for program in ["server.py", "app.py"] {
        dir.write(program, &format!("{print}\n{}", dir.read(program)));
    }
    dir.bash(0, "$0 run app.toml --faults 'partition clients 1100ms' --time-limit 3s --extend 1m");

    // The middle is the subnet, which depends on the routes of the machine.
    for (node, host) in [("db1", "01"), ("app1", "02")] {
        let log = dir.read(&format!("store/latest/nodes/{node}/stdout.log"));
        assert!(
            log.lines().any(|line| line.len() == 12 && line.starts_with("0242") && line.ends_with(host)),
            "{log}"
        );
    }

    let record: serde_json::Value =
        serde_json::from_str(&std::fs::read_to_string(dir.latest().run()).unwrap()).unwrap();
    let caveats: Vec<Caveat> = serde_json::from_value(record["caveats"].clone()).unwrap();
    assert!(caveats.iter().any(|caveat| matches!(caveat, Caveat::Retransmissions { .. })), "{caveats:?}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn hang_that_a_test_calls_inconclusive_is_a_doubt_although_a_kill_cures_it() {
        let dir = with_script("timeout 2 ./ask add || exit 75", "inconclusive = [75]");
        dir.write("counter.toml", &dir.read("counter.toml").replace("keeps", "hangs-once"));

        let verdict = dir.judged(RunOutcome::Unknown, &format!("run counter.toml {KILLS} --extend 1m"));
        assert_has(&verdict.reason, &["no execution has passed since the heal", "The system may hang"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn stuck_worker_is_a_violation_although_the_run_has_kills() {
        let printed = with_worker("stuck").run(1, &format!("run app.toml {KILLS}"));
        assert_has(&printed, &["no work is done", "printed no seed", "app1 has lost a connection"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn worker_may_give_up_only_in_the_outage_that_shakedown_chose() {
        let dir = with_worker("gives-up");
        let verdict = dir.judged(RunOutcome::Valid, "run app.toml --seed 1");
        assert_has(&verdict.reason, &["Gave up in the long outage", "app1 (exit status 1)"]);

        dir.bash(1, "$0 run app.toml --faults 'kill db 6s' --time-limit 10s --seed 1");
        assert_eq!(dir.verdict().anomalies[0].kind, "crash");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn late_exit_is_recorded_with_its_lost_connection() {
        let dir = with_app(
            "exits-late",
            "ready = 'log: ready'\nrestart = 'always'\n[workload.jobs]\nrun = ['./add']",
        );
        dir.write("once.scenario", "kill db\nstart db\nsleep 10s\n");
        dir.bash(0, "$0 run app.toml --faults scenario:./once.scenario --time-limit 12s --seed 1");

        assert_has(
            &dir.bash(0, "zcat -f store/latest/nemesis.jsonl*"),
            &[r#""failed_at":"lost-connection""#],
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn command_may_give_up_only_in_the_outage_that_shakedown_chose() {
        let script = "for _ in $(seq 50); do ./ask add && exit; sleep 0.1; done; echo 'gave up'; exit 1";
        let dir = with_script(script, "expects_faults = true");
        dir.write("counter.toml", &format!("faults = ['kill']\n{}", dir.read("counter.toml")));

        let verdict = dir.judged(RunOutcome::Valid, "run counter.toml --seed 1");
        assert_has(&verdict.reason, &["Excused in the long outage", "`gave up`"]);
        dir.bash(1, "$0 run counter.toml --faults 'kill 20s' --fail-fast --seed 1");
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn wrong_data_at_the_end_of_the_long_outage_is_a_violation() {
        // Only the long outage loses data.
        let script = PATIENT.replace("\"$now\" -gt \"$last\"", "$(($(date +%s) - began)) -lt 15");
        let dir = with_script(&format!("began=$(date +%s)\n{script}"), "expects_faults = true");

        let verdict = dir.judged(RunOutcome::Violation, "run counter.toml --fail-fast --seed 1");
        assert_has(&verdict.reason, &["DATA LOST"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn command_may_give_up_while_its_worker_still_backs_off() {
        let keys = "ready = 'log: ready'\n[workload.jobs]\nrun = ['./job']\nexpects_faults = true";
        let dir = with_app("backs-off", keys);
        dir.write("app.toml", &format!("faults = ['kill db']\n{}", dir.read("app.toml")));
        dir.write("job", "#!/bin/sh\n./add\n./is-alive");

        let verdict = dir.judged(RunOutcome::Valid, "run app.toml --seed 1");
        assert_has(&verdict.reason, &["Excused in the long outage", "no work is done"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn slow_recovery_is_a_doubt_unless_a_probe_knows_it() {
        let line = format!("run app.toml {KILLS}");
        assert_has(
            &with_front("slow", "").judged(RunOutcome::Unknown, &line).reason,
            &["HTTP Error 503", "ready = "],
        );
        with_front("slow", "ready = 'http://{ip}:8000/'").judged(RunOutcome::Valid, &line);
    }
}
