//! Joins, operations, the user's faults and terms, on `joining.py`.

use std::fs;

use history::RunEvent;

use crate::common::{assert_has, ended, has};
use crate::machine::{Machine, Rights, WITHOUT_FAULTS};

const RUN: &str = "run store.toml --time-limit 2s --extend 90s --rate 100 --seed 1";
const BY_ARGUMENT: &str = "bootstrap = ['--bootstrap']\njoin = ['--join', '{first.ip}']";
const STATUS: &str = "
[status]
ask = 'http://{ip}:8001/status'
leader = 'leader={name}'
term = 'term'
applied = 'applied'
";
const MEMBERS: &str =
    "[members]\nlist = 'GET /members'\nadd = 'POST /add/{name}'\nremove = 'POST /remove/{name}'";

fn store(keys: &[&str]) -> Machine {
    let description = format!(
        "name = 'zoo'
         command = ['python3', '-S', 'joining.py', '{{start_args...}}', '{{name}}', '{{ip}}']
         port = 8001
         peer_ports = [8002]
         workdir = '{{data}}'
         files.'data/shared.conf' = 'template'
         election_timeout = '300ms'
         client.http.read = {{ send = 'GET /kv/{{key}}', absent = 404 }}
         client.http.write = {{ send = 'POST /kv/{{key}}/{{value}}' }}
         {}",
        keys.join("\n")
    );

    let machine = Machine::without_server(Rights::Own);
    machine.dir.write("store.toml", &description);
    machine.dir.write("joining.py", include_str!("joining.py"));
    machine.dir.write("template", "{here}");
    machine
}

/// How many clusters the nodes have created.
fn clusters(machine: &Machine) -> usize {
    let names = fs::read_dir(machine.dir.path()).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_string_lossy().starts_with("cluster-")).count()
}

fn output(machine: &Machine, node: &str) -> String {
    machine.dir.read(&format!("store/latest/nodes/{node}/stdout.log"))
}

#[test]
fn wiped_first_node_joins_and_creates_no_second_cluster() {
    let power = if has("disks (FUSE)") { ",power" } else { "" };
    for (members, options) in [("", " --net links"), (MEMBERS, power)] {
        let machine = store(&[BY_ARGUMENT, STATUS, "raft_terms = true", members]);
        machine.run(0, &format!("{RUN} --faults 'wipe n1'{options}"));

        assert_has(&output(&machine, "n1"), &["started with ['--bootstrap']", "started with ['--join']"]);
        assert_eq!(clusters(&machine), 1);
    }
}

#[test]
fn requests_form_and_administer_a_cluster() {
    let keys = "first_start = ['--wait']
                bootstrap_request = 'POST /init'
                join_request = [{ run = ['true'] }, { send = 'POST /join/{first.ip}', to = 'member', ok = 'OK' }]
                operations = { transfer = 'POST /resign', compact = ['touch', 'compacted'] }";
    let machine = store(&[keys, STATUS]);
    machine.run(0, &format!("{RUN} --faults transfer,operation:compact"));

    assert_eq!(clusters(&machine), 1);
    assert!(machine.dir.join("compacted").exists());
    assert!(machine.dir.events().iter().any(|event| matches!(event, RunEvent::Leader { term: 2.., .. })));
}

#[test]
fn primaries_that_share_their_data_have_joined() {
    let machine = store(&[BY_ARGUMENT, STATUS]);
    machine.run(0, &format!("run store.toml {WITHOUT_FAULTS} --node-env BUG=all-lead"));
}

#[test]
fn two_leaders_of_one_term_are_a_violation_also_when_checked_again() {
    let machine = store(&[BY_ARGUMENT, "operations.transfer = 'POST /resign'", STATUS, "raft_terms = true"]);
    machine.run(1, &format!("{RUN} --faults transfer --node-env BUG=one-term"));

    assert_eq!(machine.dir.verdict().anomalies[0].kind, "two-leaders");
    assert_has(&machine.run(1, "check store/latest"), &["Term 1 had two leaders"]);
}

#[test]
fn fault_of_the_user_may_end_its_node_only_on_purpose() {
    let faults = "fault.stop.start = ['kill', '-KILL', '{pid}']
                  fault.reload.start = ['kill', '-USR1', '{pid}']
                  fault.abort = { start = ['kill', '-USR1', '{pid}'], ends_node = true }";
    let machine = store(&[BY_ARGUMENT, faults]);
    machine.run(0, &format!("{RUN} --faults stop,abort"));

    machine.run(1, &format!("{RUN} --faults reload"));
    assert_eq!(machine.dir.verdict().anomalies[0].kind, "crash");
}

#[test]
fn secret_variable_reaches_the_nodes_and_is_not_stored() {
    let machine = store(&[]);
    let mut command =
        machine.shakedown(&format!("run store.toml {WITHOUT_FAULTS} --nodes 1 --node-env TOKEN"));
    ended(0, &command.env("TOKEN", "sesame").output().unwrap());

    assert_has(&output(&machine, "n1"), &["[removed]"]);
    machine.dir.bash(1, "grep -r sesame store");
    assert_has(&machine.run(2, "rerun store/latest"), &["TOKEN is not set"]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn stale_list_of_one_node_does_not_replace_the_request_to_add_a_member() {
        let machine = store(&[BY_ARGUMENT, STATUS, &MEMBERS.replace("/add/", "/announce/")]);
        machine.dir.write("replace.scenario", "remove n2 at n1; add n2");
        machine.run(
            0,
            &format!("{RUN} --net links --faults scenario:replace.scenario --node-env BUG=stale-list"),
        );

        assert!(machine.dir.join("announced-n2").exists());
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn node_that_did_not_join_ends_the_run_before_the_load() {
        for (keys, evidence) in [
            ([BY_ARGUMENT, "members.list = 'GET /members'"], "n1 lists only n1"),
            ([BY_ARGUMENT, STATUS], "n1 and n2 both say that they lead"),
            (["other_nodes = ['--wait']", STATUS], "its term is 0"),
        ] {
            let machine = store(&["start_timeout = '5s'", keys[0], keys[1]]);
            machine.run(5, &format!("{RUN} --nodes 2 --faults none --node-env BUG=no-join"));
            assert_has(&machine.dir.verdict().reason, &["n2 did not join", evidence]);
        }
    }
}
