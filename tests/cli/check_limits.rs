//! `check` stays within the memory, and leaves no processes behind.

use std::fs::File;
use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use procfs::process::Process;

use crate::common::{Folder, assert_has, wait_for};

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn history_that_unpacks_to_more_than_the_memory_is_refused() {
    let dir = Folder::new();
    let filler = gzip(&"x".repeat(1 << 20));

    for (heading, start, end) in [
        ("", r#"{"index":N,"time":N,"type":"invoke","process":N,"f":"write","value":"N"#, "\"}\n"),
        ("client,op,start,end,input\n", "N,write,N,N,N", "\n"),
    ] {
        // A gzip file can consist of many compressed parts.
        let mut file = File::create(dir.join("h.gz")).unwrap();
        file.write_all(&gzip(heading)).unwrap();
        for number in 0..400 {
            let start = start.replace('N', &number.to_string());
            file.write_all(&[gzip(&start), filler.clone(), gzip(end)].concat()).unwrap();
        }

        let text = dir.bash(5, "ulimit -c 0 -d 150000; $0 check h.gz --jobs 1");
        assert_has(&text, &["h.gz", "too little memory for a check"]);
    }
}

/// A model that starts a child, and then runs the `rest` of its script.
fn model_with_child(rest: &str) -> Folder {
    let dir = Folder::new();
    dir.save("h.edn", &["~reserve 7 -> true"]);
    dir.save("model.sh", &["#!/bin/sh", "sleep 600 &", "echo $! > pid; mv pid child", rest]);
    dir
}

fn wait_for_end_of_child(dir: &Folder) {
    let pid = dir.read("child").trim().parse().unwrap();
    let is_running = || Process::new(pid).and_then(|child| child.stat()).is_ok_and(|stat| stat.state != 'Z');
    wait_for("the end of the model's child", || (!is_running()).then_some(()));
}

#[test]
fn children_of_a_model_end_with_the_check() {
    let dir = model_with_child("echo hello; wait");
    dir.run(3, "check h.edn --model ./model.sh");
    wait_for_end_of_child(&dir);
}

#[test]
fn children_of_a_model_end_when_shakedown_is_killed() {
    let dir = model_with_child("wait");
    let mut check = dir.command("check h.edn --model ./model.sh").spawn().unwrap();
    wait_for("the model's child", || dir.join("child").exists().then_some(()));

    check.kill().unwrap();
    check.wait().unwrap();
    wait_for_end_of_child(&dir);
}
