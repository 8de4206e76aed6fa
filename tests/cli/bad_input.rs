//! Bad input: clear messages with the next step, the right exit code, and no loss of recorded data.

use std::io::{Read, Write};
use std::net::TcpListener;

use expect_test::expect;

use crate::common::{Folder, assert_has, ended, stderr};

#[test]
fn nothing_is_stored_for_a_run_that_was_never_planned() {
    let dir = Folder::new();
    dir.run(2, "run --nodes 0");
    assert!(!dir.join("store").exists());
}

#[test]
fn server_that_exits_at_start_is_reported_with_its_log() {
    let dir = Folder::new();
    dir.save("server", &["#!/bin/sh", "echo 'no licence file' >&2", "exit 3"]);
    let text = dir.run(5, "run --nodes 3 --time-limit 2s --binary ./server");
    assert_has(&text, &["n1", "exit status 3", "no licence file", "stderr.log"]);
}

#[test]
fn missing_version_of_the_target_does_not_block_the_run() {
    let dir = Folder::new();
    let hangs = "[ \"$1\" = --version ] && exec sleep 600";
    dir.save("server", &["#!/bin/sh", hangs, "echo 'I am no etcd' >&2", "exit 3"]);
    assert_has(&dir.run(5, "run etcd --binary ./server"), &["I am no etcd"]);
}

#[test]
fn closed_stdout_is_ignored_and_a_full_disk_is_an_error() {
    let dir = Folder::new();
    let (_, closed) = std::io::pipe().unwrap();
    assert_eq!(ended(0, &dir.command("list consistency").stdout(closed).output().unwrap()), "");
    expect![[r#"
        2> error: cannot write to the standard output: No space left on device (os error 28)
    "#]]
    .assert_eq(&dir.bash(5, r#""$0" list consistency > /dev/full"#));
}

#[test]
fn reader_may_close_a_pipe_early() {
    let dir = Folder::new();
    dir.run(0, "generate --model register --operations 50000 --out h.jsonl");
    for command in ["generate --model register --out -", "export h.jsonl"] {
        let text = dir.bash(0, &format!(r#"set -o pipefail; "$0" {command} | head -n 1"#));
        assert!(text.starts_with('{') && text.lines().count() == 1, "{text}");
    }
}

#[test]
fn node_reports_a_port_that_is_in_use() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let places = format!("--client {address} --peer 127.0.0.1:0 --cluster n1=127.0.0.1:1");
    let text = Folder::new().run(5, &format!("node --id n1 --data data {places}"));
    assert_has(&stderr(&text), &[&address, "in use"]);
}

const HISTORY: &str = r#"{"shakedown_history":1,"claim":"linearizable","workload":"register","clock":"CLOCK_MONOTONIC"}
{"index":0,"time":10,"type":"invoke","process":0,"node":"n1","f":"write","key":"k1","value":7}
{"index":1,"time":20,"type":"ok","process":0,"node":"n1","f":"write","key":"k1"}
{"index":2,"time":30,"type":"invoke","process":1,"node":"n2","f":"read","key":"k1"}
{"index":3,"time":40,"type":"ok","process":1,"node":"n2","f":"read","key":"k1"}
"#;

/// The exit code of a check of the first bytes of [`HISTORY`]. The violation needs the last line, which counts even without its
/// line feed. Without that line no operation has observed a value.
fn code_of_beginning(bytes: usize) -> i32 {
    if bytes >= HISTORY.trim_end().len() { 1 } else { 3 }
}

#[test]
fn torn_history_is_checked_up_to_its_last_complete_line() {
    let dir = Folder::new();
    for end in 0..=HISTORY.len() {
        let (kept, lost) = HISTORY.split_at(end);
        std::fs::write(dir.join("torn.jsonl"), kept).unwrap();
        let text = dir.run(code_of_beginning(end), "check torn.jsonl --workload register");
        let is_torn = end > 0 && !kept.ends_with('\n') && !lost.starts_with('\n');
        assert_eq!(stderr(&text).contains("checked on the whole lines"), is_torn, "at byte {end}: {text}");
    }
}

#[test]
fn torn_compressed_history_is_checked() {
    let dir = Folder::new();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(HISTORY.as_bytes()).unwrap();
    let bytes = gzip.finish().unwrap();
    for end in 0..bytes.len() {
        std::fs::write(dir.join("torn.jsonl.gz"), &bytes[..end]).unwrap();
        let mut readable = Vec::new();
        let _torn = flate2::read::GzDecoder::new(&bytes[..end]).read_to_end(&mut readable);

        let text = dir.run(code_of_beginning(readable.len()), "check torn.jsonl.gz --workload register");
        assert!(end == 0 || stderr(&text).contains("checked on the whole lines"), "at byte {end}: {text}");
    }
    // Without only its last byte the file has all lines.
    dir.run(1, "check torn.jsonl.gz --workload register");
}

#[test]
fn full_disk_ends_the_run_and_keeps_the_recorded_history() {
    let dir = Folder::new();
    // A file size limit simulates a full disk: it needs no privileges and affects the history first.
    let run = "run --nodes 1 --workload set --faults none --time-limit 120s --rate 4000";
    let text = dir.bash(5, &format!(r#"trap '' XFSZ; ulimit -f 3000; exec "$0" {run}"#));
    assert_has(&text, &["cannot record to", "--out"]);
    let run = std::fs::read_dir(dir.join("store")).unwrap().next().unwrap().unwrap().path();
    let paths = history::RunPaths::new(run);
    let (history, _torn) = history::read_history(&paths.history()).unwrap();
    assert!(history.operations.len() > 100);
}
