//! Each kind of server is valid when it is correct, and never when it is faulty, whatever rights shakedown has.

use crate::common::{Folder, assert_has, has_server};
use crate::machine::{Machine, PROXIES, RUN, Rights, WITHOUT_FAULTS};

/// Runs the correct server, which must be valid with all of its faults.
#[track_caller]
fn assert_valid(machine: &Machine) {
    machine.run(0, RUN);
    assert_eq!(machine.missing_faults(), [""; 0]);
}

/// Runs the server with a bug that shows after a restart. A run with `kill` ends with one of all nodes.
#[track_caller]
fn with_bug(machine: &Machine, bug: &str, code: i32) -> String {
    machine.run(code, &format!("{RUN} --node-arg=--bug={bug}"))
}

fn leader_only(rights: Rights) {
    let machine = Machine::new(rights, "--followers=refuse", PROXIES);
    assert_valid(&machine);
    assert_has(&with_bug(&machine, "amnesia", 1), &["nonlinearizable"]);
}

fn redirecting(rights: Rights) {
    let machine = Machine::new(rights, "--followers=redirect", "faults = ['partition']");
    if rights == Rights::Container {
        // Without a partition its bug cannot show, so not even the correct server is valid.
        machine.run(3, RUN);
        return assert_eq!(machine.missing_faults(), ["partition"]);
    }
    assert_valid(&machine);

    machine.dir.write("split.scenario", "isolate n1; sleep 3 units");
    let run = format!("{RUN} --faults scenario:split.scenario --node-arg=--bug=split-brain");
    assert_has(&machine.run(1, &run), &["nonlinearizable"]);
}

fn always_status_200(rights: Rights) {
    let keys = r#"faults = ['kill']
        [client.http]
        read  = { send = "GET /{key}", value = "/value", absent = '"found": false', fail = ["not the leader", "no majority"] }
        write = { send = "GET /{key}={value}", fail = "not the leader", info = "no majority" }"#;
    let machine = Machine::new(rights, "--followers=refuse --responses=always-200", keys);
    assert_valid(&machine);
    assert_has(&with_bug(&machine, "amnesia", 1), &["nonlinearizable"]);
}

fn data_in_working_directory(rights: Rights) {
    if !rights.are_available_with_disks() {
        return;
    }
    let machine = Machine::new(rights, "--data=.", "faults = ['kill', 'power']");
    machine.run(0, &format!("{RUN} --accept-missing power"));
    assert_eq!(machine.missing_faults(), ["power"]);

    let text = machine.run(3, &format!("{RUN} --node-arg=--bug=no-fsync"));
    assert_eq!(machine.missing_faults(), ["power"]);
    assert_has(&text, if rights == Rights::Container { &["FUSE"] } else { &["{data}", "journal"] });
}

fn under_a_supervisor(rights: Rights) {
    // Without namespaces every scenario needs proxies.
    let keys = format!("faults = ['clock', 'pause']\n{PROXIES}");
    let machine = Machine::new(rights, "--start=supervised", &keys);
    assert_valid(&machine);

    machine.dir.write("jump.scenario", "inject clock at n1; sleep 3 units");
    let run = format!("{RUN} --faults scenario:jump.scenario,clock --node-arg=--bug=wall-clock");
    assert_has(&machine.run(1, &run), &["nonlinearizable"]);
}

fn log_reopened_at_start(rights: Rights) {
    let keys = "faults = ['kill']\nlogs = ['{dir}/server.log']\nforbidden_log = ['ERROR']";
    let machine = Machine::new(rights, "--log=server.log", keys);
    assert_valid(&machine);
    assert_has(&with_bug(&machine, "error-line", 1), &["ERROR wrong checksum"]);
}

/// The correct server has its run in [`log_reopened_at_start`].
fn follower_with_errors_after_a_restart(rights: Rights) {
    let machine = Machine::new(rights, "", "faults = ['kill']");
    assert_has(
        &with_bug(&machine, "broken-follower", 1),
        &["kept failing through n", "cannot open the store"],
    );
}

/// One test for each server and each kind of rights, so that they run in parallel and fail one by one.
macro_rules! with_all_rights {
    ($($server:ident: $usual:ident, long: $($other:ident),*;)*) => {$(
        mod $server {
            use super::*;

            with_all_rights!(@test $server $usual);

            mod long {
                use super::*;

                $(with_all_rights!(@test $server $other #[ignore = "part of `cargo xtask nightly`"]);)*
            }
        }
    )*};
    (@test $server:ident Own $($mark:tt)*) => { with_all_rights!(@fn with_own_rights $server Own $($mark)*); };
    (@test $server:ident User $($mark:tt)*) => { with_all_rights!(@fn as_ordinary_user $server User $($mark)*); };
    (@test $server:ident Container $($mark:tt)*) => { with_all_rights!(@fn in_container $server Container $($mark)*); };
    (@fn $test:ident $server:ident $rights:ident $($mark:tt)*) => {
        #[test]
        $($mark)*
        fn $test() {
            if Rights::$rights.are_available() {
                $server(Rights::$rights);
            }
        }
    };
}

with_all_rights! {
    leader_only: Container, long: Own, User;
    redirecting: User, long: Own, Container;
    always_status_200: Own, long: User, Container;
    data_in_working_directory: User, long: Own, Container;
    under_a_supervisor: Container, long: Own, User;
    log_reopened_at_start: Own, long: User, Container;
    follower_with_errors_after_a_restart: User, long: Own, Container;
}

#[test]
fn followers_may_refuse_final_reads_although_no_client_used_them() {
    let machine = Machine::new(Rights::Own, "--followers=refuse", "faults = []");
    let text =
        machine.run(0, "run store.toml --time-limit 500ms --extend 60s --rate 100 --seed 1 --clients n1");
    assert_has(&text, &["s without faults"]);
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn compare_and_set_that_only_mismatches_after_a_restart_has_not_recovered() {
    let dir = Folder::new();
    dir.write("registers.py", include_str!("registers.py"));
    dir.write(
        "registers.toml",
        "name = 'registers'
         command = ['python3', '-S', 'registers.py', '{ip}', '{data}', 'no-commit']
         port = 8001
         nodes = 1
         [client.http]
         read = { send = 'GET /{key}', absent = 404 }
         write = { send = 'GET /{key}/{value}' }
         cas = { send = 'GET /{key}/{expected}/{new}', mismatch = 409 }",
    );

    let run = "run registers.toml --workload register --faults kill --time-limit 2s --rate 60 --seed 1";
    assert_has(&dir.run(1, run), &["`cas` kept failing", "cannot commit"]);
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
    dir.run(0, &format!("run redis.toml --workload queue {WITHOUT_FAULTS}"));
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
    let keys = format!("{PROXIES}\nclient = ['python3', '-S', 'client.py', '{{ip}}:{{port}}']");

    let machine = Machine::new(Rights::Own, "--followers=refuse", &keys);
    machine.dir.write("client.py", &client);
    machine.dir.write("leads.scenario", "wait leader as L\npause L\nresume L\nwait L leads\nsleep 3 units\n");
    machine.run(0, &format!("{RUN} --concurrency 6 --faults scenario:./leads.scenario"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn error_of_a_broken_follower_is_not_taken_for_the_usual_refusal() {
        let machine =
            Machine::new(Rights::Own, "--followers=refuse --bug=broken-follower", "faults = ['kill']");
        assert_has(&machine.run(3, RUN), &["not every final read", "cannot open the store"]);
    }
}
