//! `cargo xtask bench nemesis`: what the nemesis costs the nodes while nothing is wrong, beside the same without it.
//!
//! The program `cost` measures the mechanisms, and prints figures. How much later a cluster starts is measured
//! here: the same five nodes of the Raft server, started by hand and by runs, in turns.

use std::path::Path;
use std::process::Command;

use anyhow::Context;
use history::read_run_events;
use judge::run_health::first_acknowledged;

use super::node::{Cluster, Program, SHAKEDOWN, build_generator};
use super::report::Report;
use super::{output, work_folder};

/// The mechanisms, and the titles of their tables.
const MECHANISMS: [(&str, &str); 4] =
    [("switch", "Connections"), ("link", "Connections"), ("disk", "Disks"), ("clock", "Reading a clock")];
/// What a run has of the nemesis, as its arguments.
const STARTS: [(&str, &str); 3] = [
    ("a run with the switch", "--faults kill --net switch"),
    ("a run with links", "--faults kill"),
    ("a run with links, clocks and disks", "--faults kill,clock,power"),
];
const BY_HAND: &str = "by hand";
const STARTS_TABLE: &str = "Start of a cluster";
const NODES: u8 = 5;
/// How often every start is measured. When a leader is elected is drawn at random, so the medians of few would say little.
const ROUNDS: usize = 15;

pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let path = xtask::cargo::build(&work)?;
    let method = format!(
        "The start is the time from the first process to the first acknowledged write of {NODES} nodes of the Raft server. An election \
         takes 150 to 300 ms of it, at random."
    );
    let mut report = Report::new("nemesis", "What fault injection costs", &method);
    let programs =
        xtask::cargo::programs("bench/suite", "build --package benchmarks --features enabled --bin cost")?;
    for (mechanism, table) in MECHANISMS {
        report.add_lines(table, &output(Command::new(&programs[0]).arg(mechanism), |_| {})?)?;
    }
    build_generator()?;
    let program = Program { system: &SHAKEDOWN, path };
    for round in 1..=ROUNDS {
        let seconds = Cluster::start(&program, &work, NODES)?.1;
        report.add(STARTS_TABLE, BY_HAND, &[("first write", seconds, "s")]);
        for (name, arguments) in STARTS {
            let seconds = run_start(&program.path, &work, round, arguments)?;
            report.add(STARTS_TABLE, name, &[("first write", seconds, "s")]);
        }
    }
    report.publish(root)
}

/// When a run recorded the first acknowledged write, in seconds.
fn run_start(shakedown: &Path, work: &Path, seed: usize, arguments: &str) -> anyhow::Result<f64> {
    let store = work.join("store");
    let run = format!("run raft --time-limit 1s --nodes {NODES} --seed {seed} {arguments} --out");
    let output = Command::new(shakedown).args(run.split(' ')).arg(&store).output()?;
    let (events, _) = read_run_events(&store.join("latest/nemesis.jsonl"))
        .with_context(|| format!("no run: {}", String::from_utf8_lossy(&output.stderr)))?;
    Ok(first_acknowledged(&events).context("nothing was acknowledged")?.as_secs_f64())
}
