//! Joins, operations, the user's faults and terms, on `joining.py`.

use std::fs;

use history::RunEvent;

use crate::common::{Folder, assert_has, ended, has};

const RUN: &str = "run store.toml --time-limit 2s --extend 90s --rate 250 --seed 1";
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

fn store(keys: &[&str]) -> Folder {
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

    let dir = Folder::in_memory();
    dir.write("store.toml", &description);
    dir.write("joining.py", include_str!("joining.py"));
    dir.write("template", "{here}");
    dir
}

/// How many clusters the nodes have created.
fn clusters(dir: &Folder) -> usize {
    let names = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_string_lossy().starts_with("cluster-")).count()
}

fn output(dir: &Folder, node: &str) -> String {
    dir.read(&format!("store/latest/nodes/{node}/stdout.log"))
}

#[test]
fn wiped_first_node_joins_and_creates_no_second_cluster() {
    let power = if has("disks (FUSE)") { ",power" } else { "" };
    for (members, options) in [("", " --net links"), (MEMBERS, power)] {
        let dir = store(&[BY_ARGUMENT, STATUS, "raft_terms = true", members]);
        dir.bash(0, &format!("$0 {RUN} --nemesis 'wipe n1'{options}"));

        assert_has(&output(&dir, "n1"), &["started with ['--bootstrap']", "started with ['--join']"]);
        assert_eq!(clusters(&dir), 1);
    }
}

#[test]
fn stale_list_of_one_node_does_not_replace_the_request_to_add_a_member() {
    let dir = store(&[BY_ARGUMENT, STATUS, &MEMBERS.replace("/add/", "/announce/")]);
    dir.write("replace.scenario", "remove n2 at n1; add n2");
    dir.run(0, &format!("{RUN} --net links --nemesis scenario:replace.scenario --node-env BUG=stale-list"));

    assert!(dir.join("announced-n2").exists());
}

#[test]
fn requests_form_and_administer_a_cluster() {
    let keys = "first_start = ['--wait']
                bootstrap_request = 'POST /init'
                join_request = [{ run = ['true'] }, { send = 'POST /join/{first.ip}', to = 'member', ok = 'OK' }]
                operations = { transfer = 'POST /resign', compact = ['touch', 'compacted'] }";
    let dir = store(&[keys, STATUS]);
    dir.run(0, &format!("{RUN} --nemesis transfer,operation:compact"));

    assert_eq!(clusters(&dir), 1);
    assert!(dir.join("compacted").exists());
    assert!(dir.events().iter().any(|event| matches!(event, RunEvent::Leader { term: 2.., .. })));
}

#[test]
fn node_that_did_not_join_ends_the_run_before_the_load() {
    for (keys, evidence) in [
        ([BY_ARGUMENT, "members.list = 'GET /members'"], "n1 lists only n1"),
        ([BY_ARGUMENT, STATUS], "n1 and n2 both say that they lead"),
        (["other_nodes = ['--wait']", STATUS], "its term is 0"),
    ] {
        let dir = store(&["start_timeout = '5s'", keys[0], keys[1]]);
        dir.run(5, &format!("{RUN} --nodes 2 --nemesis none --node-env BUG=no-join"));
        assert_has(&dir.verdict().reason, &["n2 did not join", evidence]);
    }
}

#[test]
fn primaries_that_share_their_data_have_joined() {
    let dir = store(&[BY_ARGUMENT, STATUS]);
    dir.run(0, &format!("{RUN} --nemesis none --node-env BUG=all-lead"));
}

#[test]
fn two_leaders_of_one_term_are_a_violation_also_when_checked_again() {
    let dir = store(&[BY_ARGUMENT, "operations.transfer = 'POST /resign'", STATUS, "raft_terms = true"]);
    dir.run(1, &format!("{RUN} --nemesis transfer --node-env BUG=one-term"));

    assert_eq!(dir.verdict().anomalies[0].kind, "two-leaders");
    assert_has(&dir.run(1, "check store/latest"), &["Term 1 had two leaders"]);
}

#[test]
fn fault_of_the_user_may_end_its_node_only_on_purpose() {
    let faults = "fault.stop.start = ['kill', '-KILL', '{pid}']
                  fault.reload.start = ['kill', '-USR1', '{pid}']
                  fault.abort = { start = ['kill', '-USR1', '{pid}'], ends_node = true }";
    let dir = store(&[BY_ARGUMENT, faults]);
    dir.run(0, &format!("{RUN} --nemesis stop,abort"));

    dir.run(1, &format!("{RUN} --nemesis reload"));
    assert_eq!(dir.verdict().anomalies[0].kind, "crash");
}

#[test]
fn secret_variable_reaches_the_nodes_and_is_not_stored() {
    let dir = store(&[]);
    let mut command = dir.command(&format!("{RUN} --nodes 1 --nemesis none --node-env TOKEN"));
    ended(0, &command.env("TOKEN", "sesame").output().unwrap());

    assert_has(&output(&dir, "n1"), &["[removed]"]);
    dir.bash(1, "grep -r sesame store");
    assert_has(&dir.run(2, "rerun store/latest"), &["TOKEN is not set"]);
}
