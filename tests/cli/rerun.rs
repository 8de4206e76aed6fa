//! `shakedown rerun`.

use crate::common::{Folder, assert_has, has, said, stderr};

const EXITS: &[&str] = &["#!/bin/sh", "exit 3"];

#[test]
fn attempts_before_one_that_cannot_start_are_reported() {
    let dir = Folder::new();
    dir.save("server", EXITS);
    dir.save("other", &["#!/bin/sh", &format!("rm '{}'", dir.join("other").display()), "exit 3"]);
    dir.run(5, "run --nodes 1 --time-limit 1s --binary ./server");
    assert_has(&dir.run(2, "rerun store/latest --shrink"), &["needs a run with a violation"]);
    let text = dir.run(2, "rerun store/latest --times 3 --binary ./other");
    assert_has(&text, &["1 of 1 reproduced"]);
    assert_has(&stderr(&text), &["check --binary"]);
}

#[test]
fn upgrade_build_of_a_run_with_upgrades_is_replaced() {
    let dir = Folder::new();
    dir.save("server", EXITS);
    dir.save("newer", EXITS);
    let rerun = |code, path: &str| stderr(&dir.run(code, &format!("rerun store/latest --upgrade-to {path}")));
    dir.run(5, "run --nodes 3 --time-limit 9s --binary ./server");
    assert_has(&rerun(2, "./newer"), &["no fault `upgrade`"]);

    dir.run(5, "run --nodes 3 --time-limit 9s --binary ./server --faults upgrade --upgrade-to ./newer");
    std::fs::remove_file(dir.join("newer")).unwrap();
    assert_has(&rerun(2, "/no/such/build"), &["/no/such/build"]);
    rerun(5, "./server");
}

#[test]
fn search_says_when_it_tried_nothing_smaller() {
    let dir = Folder::in_memory();
    let load = "--nodes 1 --faults none --time-limit 10m --fail-fast";
    let lies = "--node-arg=--lie=lost-update --node-arg=--one-in=20";
    dir.run(1, &format!("run liar --workload counter {load} {lies}"));

    let text = dir.run(3, "rerun store/latest --shrink --budget 0");
    assert_has(&text, &["stopped at the time limit", "no smaller run was tried"]);

    dir.save("server", EXITS);
    let text = dir.run(3, "rerun store/latest --shrink --times 1 --binary ./server");
    assert_has(&text, &["ended with an infrastructure error", "no smaller run was tried"]);
}

#[test]
fn attempt_of_a_search_ends_at_the_sought_kind_and_at_no_other() {
    let dir = Folder::in_memory();
    let load = "--nodes 1 --faults none --time-limit 10m --fail-fast";
    let lies = "--node-arg=--lie=lost-update --node-arg=--one-in=20";
    dir.run(1, &format!("run liar --workload counter {load} {lies}"));
    let events_of_first_attempt = |text: &str| {
        let line = text.lines().find(|line| line.contains("try 0")).unwrap();
        dir.read(&format!("{}/nemesis.jsonl", line.rsplit(' ').next().unwrap()))
    };

    let text = dir.run(1, "rerun store/latest --shrink --times 1 --budget 1s");
    assert_has(&text, &["the search did not finish"]);
    assert!(!events_of_first_attempt(&text).contains("final-reads"));

    let replace = |file, old: &str, new| dir.write(file, &dir.read(file).replace(old, new));
    let kind = format!(r#""kind": "{}""#, dir.verdict().anomalies[0].kind);
    replace("store/latest/verdict.json", &kind, r#""kind": "crash""#);
    replace("store/latest/run.json", r#"_ms": 600000"#, r#"_ms": 2000"#);
    let text = dir.run(3, "rerun store/latest --shrink --times 1");
    assert_has(&text, &["0 of 1 violated", "no smaller run was tried"]);
    assert_has(&events_of_first_attempt(&text), &["final-reads"]);
}

/// A description whose server says how it was started, and exits.
fn described(dir: &Folder, lines: &[&str]) {
    let table = ["[client.redis]", "read = 'GET {key}'", "write = 'SET {key} {value}'"];
    dir.save("kv.toml", &[&["name = 'kv'", "port = 7000"], lines, &table].concat());
    for name in ["old", "new"] {
        dir.save(name, &["#!/bin/sh", &format!("echo {name} started with $@ >&2; exit 3")]);
    }
}

const SHORT: &str = "run kv.toml --nodes 1 --faults none --net links --time-limit 1s";

#[test]
fn files_behind_placeholders_are_kept() {
    for lines in
        [&["command = ['sh', '{here}/old']"][..], &["server = './old'", "command = ['sh', '{server}']"]]
    {
        let dir = Folder::new();
        described(&dir, lines);
        dir.run(5, SHORT);
        dir.write("old", &dir.read("new"));
        dir.run(5, "rerun store/latest");
        assert_has(&dir.read("store/latest/nodes/n1/stderr.log"), &["old started"]);
    }
}

#[test]
fn options_of_a_description_choose_its_server_and_setting() {
    let dir = Folder::new();
    let options = "options = ['--setting', 'other']";
    let setting =
        "settings.other = { about = '', values.port = '7001', options = ['--binary', '{here}/new'] }";
    let ready = "ready = 'http://{ip}:{value.port}/'";
    let command = "command = ['sh', '{server}', '{value.port}']";
    described(&dir, &["server = './old'", command, "values.port = '7000'", ready, options, setting]);
    dir.run(5, SHORT);
    assert_has(&dir.read("store/latest/nodes/n1/stderr.log"), &["new started with 7001"]);
}

#[test]
fn secret_in_the_arguments_of_nodes_is_not_printed_and_survives_a_rerun() {
    let dir = Folder::new();
    described(&dir, &["command = ['./length']", "options = ['--node-arg', '--token={env.TOKEN}']"]);
    dir.save("length", &["#!/bin/sh", "echo length ${#1} >&2; exit 3"]);
    for line in [&format!("{SHORT} --dry-run"), SHORT, "rerun store/latest"] {
        let output = dir.command(line).env("TOKEN", "s3cret").output().unwrap();
        assert!(!said(&output).contains("s3cret"), "{}", said(&output));
    }
    assert_has(&dir.read("store/latest/nodes/n1/stderr.log"), &["length 14"]);
}

#[test]
fn simulated_disk_has_the_files_of_the_description() {
    if !has("disks (FUSE)") {
        return;
    }
    let dir = Folder::new();
    described(&dir, &["command = ['sh', '{data}/start']", "files.'data/start' = 'old'"]);
    dir.run(5, "run kv.toml --nodes 1 --net links --faults power");
    assert_has(&dir.read("store/latest/nodes/n1/stderr.log"), &["old started"]);
}

#[test]
fn run_from_an_artifact_is_repeated_without_its_modes_and_asks_for_a_missing_server() {
    let dir = Folder::new();
    let table = ["[client.redis]", "read = 'GET {key}'", "write = 'SET {key} {value}'"];
    dir.save(
        "kv.toml",
        &[&["name = 'kv'", "nodes = 1", "port = 7000", "command = ['./server']"][..], &table].concat(),
    );
    dir.save("server", EXITS);
    dir.run(5, "run kv.toml --faults none --net links");
    dir.bash(
        0,
        "cp -rL store/latest artifact && chmod a-x artifact/target/server && mv server built && rm kv.toml",
    );

    assert_has(&dir.run(5, "rerun artifact"), &["1 of 1 reproduced"]);

    dir.bash(0, "rm artifact/target/server");
    assert_has(&dir.run(2, "rerun artifact"), &["--binary PATH"]);
    assert_has(&dir.run(5, "rerun artifact --binary ./built"), &["1 of 1 reproduced"]);
}
