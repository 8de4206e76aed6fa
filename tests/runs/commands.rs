//! Workloads that are commands: ordinary tests, tests for faults, and commands inside a node. Folders are in [`templates`].

mod applications;
mod suites;
mod templates;

use std::path::Path;

use checker::RunOutcome;
use history::{Operation, Outcome};

use crate::common::{Folder, assert_has, has, has_server};

const SYSTEM: &str = r#"
name = "counter"
nodes = 1
command = ["python3", "server.py", "{ip}", "{data}", "{value.mode}"]
port = 8001
values.mode = "keeps"
election_timeout = "200ms"
# Without a rate, the commands would use a whole core.
options = ["--rate", "20"]
settings.forgets = { about = "", values.mode = "forgets" }
"#;

/// Sends a request to the first node, and prints the response.
const ASK: &str = r#"#!/bin/bash
address=${SHAKEDOWN_ADDRESSES%%,*}
exec 3<>"/dev/tcp/${address%:*}/${address#*:}" && echo "$1" >&3 && read -t 10 -r count <&3 && echo "$count"
"#;

/// An ordinary test: it fails at any broken connection.
const ADD: &str = "#!/bin/sh\n./ask add >> \"$SHAKEDOWN_STATE/acknowledged\"\n";

const VERIFY: &str = r#"#!/bin/sh
count=$(./ask count) && expected=$(wc -l < "$SHAKEDOWN_STATE/acknowledged")
[ "$count" -ge "$expected" ] || { echo "lost some additions" >&2; exit 3; }
"#;

const SWITCH: &str = "network namespaces (switch)";
const KILLS: &str = "--time-limit 2s --faults kill --seed 1";
const NO_FAULTS: &str = "--time-limit 500ms --faults none";

/// A folder with the system, these further keys, and the scripts.
fn system(keys: &str) -> Folder {
    let dir = Folder::in_memory();
    dir.write("server.py", include_str!("commands/server.py"));
    dir.write("counter.toml", &format!("{SYSTEM}{keys}"));
    for (name, script) in [("ask", ASK), ("add", ADD), ("verify", VERIFY)] {
        dir.write(name, script);
    }
    dir
}

/// The same with a workload whose `run` is a script for the shell.
fn with_script(script: &str, keys: &str) -> Folder {
    let dir = system(&format!("[workload.suite]\nrun = ['./script']\n{keys}"));
    dir.write("script", &format!("#!/bin/sh\n{script}\n"));
    dir
}

fn executions(dir: &Folder) -> Vec<Operation> {
    dir.history().operations.iter().collect()
}

#[test]
fn failures_of_an_ordinary_test_at_faults_judge_nothing() {
    let dir = system("[workload.suite]\nsetup = ['./ask', 'count']\nrun = ['./add']\nfinal = ['./verify']");
    for net in ["links"].into_iter().chain(has(SWITCH).then_some("switch")) {
        let verdict = dir.judged(RunOutcome::Valid, &format!("run counter.toml {KILLS} --net {net}"));
        assert!(verdict.operations.info > 0 && verdict.operations.fail == 0, "{:?}", verdict.operations);
        assert_has(&verdict.reason, &["The final check `final` passed", "failed around a fault"]);

        let all = executions(&dir);
        let shown =
            |execution: &Operation| format!("{} {} {}", execution.f, execution.outcome, execution.is_final);
        assert_eq!(shown(&all[0]), "setup ok false");
        assert_eq!(all[0].output, "0");
        assert_eq!([2, 1].map(|back| shown(&all[all.len() - back])), ["run ok true", "final ok true"]);
    }
    assert_eq!(dir.info().claim, "commands");
    dir.run(0, "check store/latest");
}

#[test]
fn final_command_finds_lost_data_and_the_run_can_be_repeated() {
    let dir = system("[workload.suite]\nrun = ['./add']\nfinal = ['./verify']");
    let verdict = dir.judged(RunOutcome::Violation, &format!("run counter.toml --setting forgets {KILLS}"));

    let found =
        ["`final` ended with exit status 3", "`lost some additions`", "It ran after", "printed no seed"];
    assert_has(&verdict.reason, &found);
    assert_eq!(verdict.anomalies[0].kind, "command-failed:final");
    assert_has(&dir.read("store/latest/junit.xml"), &["lost some additions"]);

    dir.write("verify", "#!/bin/sh\n./ask count");
    dir.run(0, "rerun store/latest");
}

#[test]
fn test_for_faults_fails_during_one_and_its_exit_is_recorded() {
    let dir = with_script("./ask add || exit 75", "expects_faults = true");
    let verdict = dir.judged(RunOutcome::Violation, &format!("run counter.toml {KILLS} --fail-fast"));
    assert_has(&verdict.reason, &["exit status 75", "During it: `kill` of n1"]);

    assert_has(
        &dir.bash(0, "zcat -f store/latest/history.jsonl*"),
        &[r#""code":75"#, r#""is_undisturbed":false"#],
    );
}

#[test]
fn test_that_cannot_judge_the_system_ends_the_run_as_infrastructure() {
    for (keys, reason) in [
        ("run = ['./missing']", "there is no executable program ./missing"),
        ("run = ['sh', '-c', 'missing']\nexpects_faults = true", "could not be started"),
        ("setup = ['false']\nrun = ['./add']", "`setup` failed before any fault (exit status 1)"),
        (
            "run = ['sh', '-c', './add; echo wrong; exit 1']",
            "before any fault (exit status 1). It printed:\nwrong",
        ),
        ("run = ['true']", "talking to some other database"),
        ("run = ['true']\nexpects_faults = true", "talking to some other database"),
        (
            "run = ['sleep', '600']\nexpects_faults = true\ntimeout = '300ms'",
            "no command connected to a node",
        ),
    ] {
        let dir = system(&format!("[workload.suite]\n{keys}"));
        let verdict = dir.judged(RunOutcome::Infrastructure, &format!("run counter.toml {KILLS}"));
        assert_has(&verdict.reason, &[reason]);
        assert_eq!(verdict.faults[0].injected, 0, "{keys}");
    }
}

#[test]
fn command_that_hangs_is_killed_with_its_children_and_is_no_success() {
    let script = "./ask add\n(setsid sleep 600 & echo $! >> children)\nsleep 600";
    let dir = with_script(script, "expects_faults = true\ntimeout = '3s'");
    let verdict = dir.judged(RunOutcome::Unknown, &format!("run counter.toml {NO_FAULTS}"));

    assert_has(&verdict.reason, &["killed after 3s", "raise --test-timeout", "may hang"]);
    assert_eq!(verdict.operations.ok, 0);
    assert!(dir.read("children").lines().all(|pid| !Path::new("/proc").join(pid).exists()));
}

#[test]
fn faults_of_clients_reach_commands() {
    let dir = system("");
    for net in ["links"].into_iter().chain(has(SWITCH).then_some("switch")) {
        let faults = "--faults 'partition clients <-> n1'";
        let test = "--test 'timeout 0.3 ./ask add' --expects-faults --inconclusive 124";
        dir.bash(
            0,
            &format!("$0 run counter.toml {test} {faults} --net {net} --time-limit 3s --extend 60s --seed 1"),
        );
        assert!(dir.verdict().operations.info > 0, "{net}");
    }
}

#[test]
fn commands_get_addresses_and_seeds_and_their_output_loses_its_secrets() {
    let dir =
        system("[workload.suite]\nrun = ['./script', '{env.TOKEN}', '{ip}:{port}', '{addresses}', '{seed}']");
    let checks = r#"[ "$2" = "$3" ] && [ "$3" = "$SHAKEDOWN_ADDRESSES" ] && [ "$4" = "$SHAKEDOWN_SEED" ]"#;
    dir.write("script", &format!("#!/bin/sh\n./ask add && seq 100000 && echo \"<b>$1\" >&2 && {checks}"));
    dir.bash(0, &format!("TOKEN=swordfish-123 $0 run counter.toml {NO_FAULTS} --extend 60s --concurrency 2"));

    let all = executions(&dir);
    let output = all[0].output.as_str().unwrap();
    assert!(
        output.len() < 2100 && output.contains("\n100000\n<b>") && !output.contains("swordfish"),
        "{output}"
    );
    assert_ne!(all[0].input["seed"], all[1].input["seed"]);
    assert!(!dir.read("store/latest/report.html").contains("100000\n<b>"));
}

#[test]
fn command_inside_a_node_has_its_disk_and_ends_with_it() {
    if !has("disks (FUSE)") {
        return;
    }
    let dir = Folder::in_memory();
    let description = r#"
        name = "library"
        nodes = 1
        command = ["sleep", "infinity"]
        workdir = "{data}"
        election_timeout = "200ms"
        values.sync = "sync"
        settings.lazy = { about = "", values.sync = "true" }
        [workload.suite]
        inside = true
        expects_faults = true
        run = ["sh", "-c", "echo >> log && {value.sync} log . && echo >> {state}/acknowledged && sleep 0.2"]
        final = ["sh", "-c", "[ $(cat {data}/log | wc -l) -ge $(wc -l < {state}/acknowledged) ]"]
    "#;
    dir.write("library.toml", description);
    let line = "run library.toml --faults power,kill,pause --time-limit 4s --seed 1";

    dir.judged(RunOutcome::Valid, line);
    let cut = executions(&dir).into_iter().find(|execution| execution.outcome == Outcome::Info).unwrap();
    assert_eq!(cut.error.as_deref(), Some("ended by a fault of its node"));

    let verdict = dir.judged(RunOutcome::Violation, &format!("{line} --setting lazy"));
    assert_has(&verdict.reason, &["`final` in n1"]);
}

#[test]
fn scenarios_run_beside_commands() {
    let dir = Folder::in_memory();
    dir.write("ask", ASK);
    dir.write("own.scenario", "wait leader as L\nwrite keys at L\nkill L\nstart L\nask L\n");
    let test = "--test './ask x; true' --faults scenario:own.scenario";
    dir.bash(0, &format!("$0 run --nodes 3 {test} --time-limit 4s --extend 60s --rate 5 --seed 1"));
    assert!(executions(&dir).iter().all(|execution| execution.f == "run"));
}

#[test]
fn try_runs_each_command_once() {
    let dir = system("[workload.suite]\nsetup = ['./add']\nrun = ['./add']\nfinal = ['./verify']");
    let expected =
        ["`setup`: exit status 0", "`run`: exit status 0", "`final`: exit status 0", "--workload suite"];
    assert_has(&dir.run(0, "try counter.toml"), &expected);

    dir.write("verify", "#!/bin/sh\necho wrong total; exit 1");
    assert_has(&dir.bash(1, "TMPDIR=$PWD $0 try counter.toml"), &["`final`: exit status 1", "wrong total"]);
}

#[test]
fn what_does_not_go_with_commands_is_refused() {
    let dir = system("");
    for (line, reason) in [
        ("run counter.toml", "the key `client` is missing"),
        ("crashes counter.toml --test ./add", "commands do not show theirs"),
        ("run etcd --at localhost:2379 --test ./add --dry-run --keys k1", "--keys: it has no effect"),
        ("run etcd --at localhost:2379 --test ./add", "add --yes"),
        ("try etcd --at localhost:2379 --test ./add", "add --yes"),
        ("run counter.toml --test ./add --workload register", "leave --workload out"),
        ("run --expects-faults", "it needs --test"),
    ] {
        assert_has(&dir.run(2, line), &[reason]);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn ordinary_test_that_keeps_failing_after_an_interrupted_execution_is_a_doubt() {
        let dir = system("");
        dir.write("script", "#!/bin/sh\n./add && ./verify");
        let line = format!("run counter.toml --test ./script --setting forgets {KILLS}");
        assert_has(
            &dir.judged(RunOutcome::Unknown, &line).reason,
            &["lost some additions", "was interrupted", "`final`"],
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn tools_of_built_in_targets_find_their_servers() {
        let dir = Folder::in_memory();
        if has_server("postgres", "postgresql") {
            let test =
                r#"psql "$DATABASE_URL" -c "drop schema public cascade" && psql -c "create schema public""#;
            dir.bash(
                0,
                &format!("PGHOSTADDR=127.0.0.1 $0 run postgres --test '{test}' {NO_FAULTS} --extend 60s"),
            );
        }
        if has_server("etcd", "etcd-server") {
            dir.write(
                "put",
                "#!/bin/bash\nurl=${ETCDCTL_ENDPOINTS##*//}\nexec 3<>/dev/tcp/${url%:*}/${url#*:}\n",
            );
            dir.bash(
                0,
                &format!("$0 campaign --target etcd --date 2027-01-01 --nodes 1 --test ./put {NO_FAULTS}"),
            );
        }
    }
}
