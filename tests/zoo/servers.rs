//! Each kind of server is valid when it is correct, and never when it is faulty, whatever rights shakedown has.

use crate::common::{Folder, assert_has, has_server};
use crate::machine::{Machine, PROXIES, RUN, Rights};

/// Runs the correct server, which must be valid with all of its faults, and then the one with a bug. Returns the
/// output of the latter.
#[track_caller]
fn valid_unless(machine: &Machine, bug: &str, code: i32) -> String {
    machine.run(&[0], RUN);
    assert_eq!(machine.missing_faults(), [""; 0]);
    machine.run(&[code], &format!("{RUN} --node-arg=--bug={bug}"))
}

fn leader_only(rights: Rights) {
    let machine = Machine::new(rights, "--followers=refuse", PROXIES);
    assert_has(&valid_unless(&machine, "amnesia", 1), &["nonlinearizable"]);
}

fn redirecting(rights: Rights) {
    let machine = Machine::new(rights, "--followers=redirect", "faults = ['partition']");
    if rights != Rights::Container {
        return assert_has(&valid_unless(&machine, "split-brain", 1), &["nonlinearizable"]);
    }

    machine.run(&[3], RUN);
    assert_eq!(machine.missing_faults(), ["partition"]);
    // A stall of the test machine triggers this bug too.
    machine.run(&[3, 1], &format!("{RUN} --node-arg=--bug=split-brain"));
    assert_eq!(machine.missing_faults(), ["partition"]);
}

fn always_status_200(rights: Rights) {
    let keys = r#"faults = ['kill']
        [client.http]
        read  = { send = "GET /{key}", value = "/value", absent = '"found": false', fail = ["not the leader", "no majority"] }
        write = { send = "GET /{key}={value}", fail = "not the leader", info = "no majority" }"#;
    let machine = Machine::new(rights, "--followers=refuse --responses=always-200", keys);
    assert_has(&valid_unless(&machine, "amnesia", 1), &["nonlinearizable"]);
}

fn data_in_working_directory(rights: Rights) {
    if !rights.are_available_with_disks() {
        return;
    }
    let machine = Machine::new(rights, "--data=.", "faults = ['kill', 'power']");
    machine.run(&[0], &format!("{RUN} --accept-missing power"));
    assert_eq!(machine.missing_faults(), ["power"]);

    let text = machine.run(&[3], &format!("{RUN} --node-arg=--bug=no-fsync"));
    assert_eq!(machine.missing_faults(), ["power"]);
    assert_has(&text, if rights == Rights::Container { &["FUSE"] } else { &["{data}", "journal"] });
}

fn under_a_supervisor(rights: Rights) {
    let machine = Machine::new(rights, "--start=supervised", "faults = ['clock', 'pause']");
    assert_has(&valid_unless(&machine, "wall-clock", 1), &["nonlinearizable"]);
}

fn log_reopened_at_start(rights: Rights) {
    let keys = "faults = ['kill']\nlogs = ['{dir}/server.log']\nforbidden_log = ['ERROR']";
    let machine = Machine::new(rights, "--log=server.log", keys);
    assert_has(&valid_unless(&machine, "error-line", 1), &["ERROR wrong checksum"]);
}

fn follower_with_errors_after_a_restart(rights: Rights) {
    let machine = Machine::new(rights, "", "faults = ['kill']");
    assert_has(
        &valid_unless(&machine, "broken-follower", 3),
        &["not every final read", "cannot open the store"],
    );
}

/// One test for each server and each kind of rights, so that they run in parallel and fail one by one.
macro_rules! with_all_rights {
    ($($server:ident),*) => {$(
        mod $server {
            with_all_rights!($server: with_own_rights Own, as_ordinary_user User, in_container Container);
        }
    )*};
    ($server:ident: $($test:ident $rights:ident),*) => {$(
        #[test]
        fn $test() {
            if super::Rights::$rights.are_available() {
                super::$server(super::Rights::$rights);
            }
        }
    )*};
}

with_all_rights!(
    leader_only,
    redirecting,
    always_status_200,
    data_in_working_directory,
    under_a_supervisor,
    log_reopened_at_start,
    follower_with_errors_after_a_restart
);

#[test]
fn error_of_a_broken_follower_is_not_taken_for_the_usual_refusal() {
    let machine = Machine::new(Rights::Own, "--followers=refuse --bug=broken-follower", "faults = ['kill']");
    assert_has(&machine.run(&[3], RUN), &["not every final read", "cannot open the store"]);
}

#[test]
fn followers_may_refuse_final_reads_although_no_client_used_them() {
    let machine = Machine::new(Rights::Own, "--followers=refuse", "faults = []");
    let text = machine.run(&[0], "run store.toml --time-limit 1s --extend 60s --rate 200 --clients n1");
    assert_has(&text, &[", without faults."]);
}

#[test]
fn replicas_that_serve_reads_may_refuse_to_drain_a_queue() {
    if !has_server("redis-server", "redis-server") {
        return;
    }
    let start = r#"#!/bin/sh
        [ "$1" = n1 ] || replica="--replicaof $3 8001"
        exec redis-server --bind "$2" --port 8001 --protected-mode no --save "" $replica"#;
    let description = r#"
        name = "replicated"
        command = ["sh", "start.sh", "{name}", "{ip}", "{peers...}"]
        port = 8001
        peers.each = "{peer.ip}"
        election_timeout = "300ms"
        [client.redis]
        read = "GET {key}"
        write = "SET {key} {value}"
        enqueue = "RPUSH {key} {value}"
        dequeue = "LPOP {key}""#;

    let dir = Folder::in_memory();
    dir.write("start.sh", start);
    dir.write("redis.toml", description);
    dir.run(0, "run redis.toml --workload queue --nemesis none --time-limit 2s --rate 200");
}

#[test]
fn scenario_asks_the_client_program_whether_a_node_leads() {
    let client = include_str!("../../examples/client.py")
        .replace(r#"f"/kv/{key}", body"#, r#"f"/{key}={body or ''}""#)
        .replace("!= 204", "!= 200")
        .replace(
            r#""read": lambda"#,
            r#""leader": lambda store, _: store.request("GET", "x")[0] != 503, "read": lambda"#,
        );
    let keys = format!("{PROXIES}\nclient = ['python3', 'client.py', '{{ip}}:{{port}}']");

    let machine = Machine::new(Rights::Own, "--followers=refuse", &keys);
    machine.dir.write("client.py", &client);
    machine.dir.write("leads.scenario", "wait leader as L\npause L\nresume L\nwait L leads\nsleep 3 units\n");
    machine.run(&[0], &format!("{RUN} --nemesis scenario:./leads.scenario"));
}
