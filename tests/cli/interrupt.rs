//! Interrupted runs.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use campaign::{Status, Summary};
use history::{RunEvent, RunPaths};
use rustix::fs::{Mode, OFlags};
use rustix::process::Signal;

use crate::common::{Folder, Running, ended, has, output_of, signal, wait_for};

fn start(dir: &Folder, more: &str) -> Running {
    Running(dir.command(&format!("run --nodes 1 --faults none --time-limit 10m {more}")).spawn().unwrap())
}

/// Interrupts a run, and waits for its exit code.
fn interrupted(mut run: Running) -> Option<i32> {
    signal(&run.0, Signal::INT);
    wait_for("the end", || run.0.try_wait().unwrap()).code()
}

/// The directory of the present run.
fn partial(dir: &Path) -> Option<PathBuf> {
    fs::read_dir(dir.join("store")).ok()?.flatten().map(|entry| entry.path()).next()
}

#[test]
fn interrupt_ends_the_load_even_if_stderr_is_closed_and_the_report_can_be_rewritten() {
    let dir = Folder::new();
    // So few operations are never enough for a valid run.
    let mut run = start(&dir, "--rate 0.1");
    wait_for("the load", || {
        let events = fs::read_to_string(RunPaths::new(partial(dir.path())?).nemesis()).ok()?;
        events.contains(r#""name":"load""#).then_some(())
    });
    let running = dir.run(2, &format!("report {}", partial(dir.path()).unwrap().display()));
    assert!(running.contains("is still running"), "{running}");
    // `shakedown run 2>&1 | tee log`: the interrupt of a terminal ends `tee` first.
    drop((run.0.stdout.take(), run.0.stderr.take()));
    assert_eq!(interrupted(run), Some(3));
    let paths = dir.latest();
    let events = dir.events();
    assert!(events.iter().any(|event| matches!(event, RunEvent::Interrupted { .. })));

    // The state of a run that was killed before its check.
    let before = dir.verdict();
    assert!(before.reason.contains("The run was interrupted"), "{}", before.reason);
    fs::remove_file(paths.verdict()).unwrap();
    fs::remove_file(paths.report()).unwrap();
    dir.run(0, "report store/latest");
    assert_eq!(dir.verdict().reason, before.reason);
    assert!(paths.report().exists());
}

#[test]
fn interrupt_ends_the_wait_for_a_cluster_that_does_not_answer() {
    let dir = Folder::new();
    dir.save("server", &["#!/bin/sh", "touch started", "exec sleep 3600"]);
    let run = start(&dir, "--binary ./server");
    wait_for("the node", || partial(dir.path())?.join("nodes/n1/started").exists().then_some(()));
    assert_eq!(interrupted(run), Some(3));
}

#[test]
fn undecided_run_of_an_interrupted_campaign_has_no_result() {
    let dir = Folder::new();
    dir.save("server", &["#!/bin/sh", &format!("touch {:?}", dir.join("started")), "exec sleep 3600"]);
    dir.save("campaign.toml", &["[[cells]]", "faults = 'none'", "options.binary = './server'"]);
    let campaign =
        Running(dir.command("campaign --config campaign.toml --seed 1 --out night").spawn().unwrap());
    wait_for("the node", || dir.join("started").exists().then_some(()));
    assert_eq!(interrupted(campaign), Some(5));
    let summary: Summary = serde_json::from_str(&dir.read("night/summary.json")).unwrap();
    assert_eq!(summary.count(Status::NotRun), 1, "{summary:?}");
}

#[test]
fn second_interrupt_ends_a_run_during_its_check() {
    let dir = Folder::new();
    // The check reads the traces of the nodes, and this one blocks forever.
    dir.save("server", &["#!/bin/sh", "mkfifo trace.jsonl", "exit 3"]);
    let mut run = start(&dir, "--binary ./server");
    wait_for("the end of the load", || {
        let trace = partial(dir.path())?.join("nodes/n1/trace.jsonl");
        // Opening blocks until there is a reader. It is kept open, so that the reader finds no end.
        rustix::fs::open(trace, OFlags::WRONLY | OFlags::NONBLOCK, Mode::empty()).ok().map(std::mem::forget)
    });
    signal(&run.0, Signal::INT);
    let mut lines = BufReader::new(run.0.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("interrupt again to stop at once")));

    // Signals soon after the first one do not count.
    let status = wait_for("the end", || {
        signal(&run.0, Signal::INT);
        run.0.try_wait().unwrap()
    });
    assert_eq!(status.code(), Some(130));
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn long_search_for_sites_is_shown_takes_no_load_and_ends_at_an_interrupt() {
    if !has("clock") {
        return;
    }
    let dir = Folder::new();
    let command = |fault: &str| {
        let mut command = dir.command(&format!("run --nodes 1 --faults {fault} --time-limit 2s --extend 0"));
        command.env("XDG_CACHE_HOME", dir.join("cache"));
        command
    };

    // With a pipe in place of the cached list, a search lasts until the test writes that list.
    ended(5, &output_of(&mut command("kill@code:0x0")));
    let entry = fs::read_dir(dir.join("cache/shakedown/sites")).unwrap().next().unwrap().unwrap().path();
    let list = fs::read(&entry).unwrap();
    fs::remove_file(&entry).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, &entry, Mode::RWXU).unwrap();

    let searching = || {
        let mut run = Running(command("hold@code").spawn().unwrap());
        let mut lines = BufReader::new(run.0.stderr.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("for sites; the load begins after that")));
        run
    };
    assert_eq!(interrupted(searching()), Some(3));

    // So short a load may cover too little, so its exit code does not matter.
    let mut run = searching();
    fs::write(&entry, list).unwrap();
    wait_for("the end", || run.0.try_wait().unwrap());

    let start_of = |phase: &str| {
        dir.events().into_iter().find_map(|event| match event {
            RunEvent::Phase { time, name } if name == phase => Some(time),
            _ => None,
        })
    };
    let load = start_of("load").unwrap()..start_of("heal").unwrap();
    assert!(dir.history().operations.iter().any(|operation| load.contains(&operation.call)));
}
