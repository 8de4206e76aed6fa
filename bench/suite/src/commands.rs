//! `cargo xtask bench commands`: what it costs shakedown to start and record a command, compared with `xargs`.
//!
//! The cost of a whole run is divided by its executions, so it includes the start of the cluster, the check and the report.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;

use super::cpu::{cpu_time, measure};
use super::report::{Bound, Report};
use super::{output, system, work_folder};

const ROUNDS: usize = 3;
const MOST_SECONDS: f64 = 0.005;
/// The goal for the memory with much output, in multiples of that with little.
const MOST_GROWTH: f64 = 1.1;
const OUTPUT_BYTES: [u64; 2] = [1_000, 2_000_000_000];
const RUN: &str = "run raft --nodes 1 --faults none --rate 0 --extend 0";

const TIME: &str = "CPU time per execution";
const MEMORY: &str = "Peak memory";

/// Connects to the node, and prints as many bytes as its argument says.
const SCRIPT: &str = r#"#!/bin/bash
exec 3<>"/dev/tcp/${SHAKEDOWN_ADDRESSES%:*}/${SHAKEDOWN_ADDRESSES#*:}"
yes "a line of output" | head -c "${1:-1000}"
"#;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Measure this build of shakedown instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let shakedown = super::given_or_built(arguments.binary.as_deref(), &work)?;
    let method = format!(
        "`shakedown {RUN} --time-limit 10s` with a test that makes one connection and prints 1 kB. CPU time is that \
         of all processes but the node and the commands. `xargs` starts `true` as often, and records nothing."
    );
    let mut report = Report::new("commands", "What a command costs", &method);

    let script = work.join("connect");
    internal::executables::write(&script, SCRIPT)?;
    let test = format!("{RUN} --test {}", script.display());
    let store = work.join("commands");

    for (row, options) in [("links", ""), ("switch", " --net switch"), ("with assertions", " --assertions")] {
        for _ in 0..ROUNDS {
            let cost = measure(&shakedown, &format!("{test} --time-limit 10s{options}"), &store)?;
            let ours = cost.per_operation();
            let xargs = xargs_seconds(&work, cost.operations as usize)? / cost.operations;
            let figures = [("shakedown", ours, "s"), ("xargs", xargs, "s"), ("ratio", ours / xargs, "×")];
            report.add(TIME, row, &figures);
        }
        report.goal(row, TIME, report.median(TIME, row, "shakedown"), "s", Bound::AtMost(MOST_SECONDS));
    }

    let [little, much] = OUTPUT_BYTES.map(|bytes| peak_bytes(&shakedown, &script, bytes, &store));
    let [little, much] = [little?, much?];
    report.add(MEMORY, "shakedown", &[("1 kB of output", little, "B"), ("2 GB of output", much, "B")]);
    report.goal(
        "memory",
        "with much output, compared with little",
        much / little,
        "×",
        Bound::AtMost(MOST_GROWTH),
    );
    report.publish(root)
}

fn xargs_seconds(work: &Path, starts: usize) -> anyhow::Result<f64> {
    let arguments = work.join("arguments");
    std::fs::write(&arguments, "x\n".repeat(starts))?;

    let mut xargs = Command::new("xargs");
    xargs.arg("-a").arg(arguments).args(["-n", "1", "true"]);
    let (status, time) = cpu_time(&mut xargs)?;
    ensure!(status.success(), "{xargs:?}: {status}");
    Ok(time.own())
}

/// The peak memory of a run whose commands print so many bytes each.
fn peak_bytes(shakedown: &Path, script: &Path, bytes: u64, store: &Path) -> anyhow::Result<f64> {
    let mut command = Command::new(shakedown);
    command
        .args(RUN.replace("--rate 0", "--rate 1").split(' '))
        .args(["--time-limit", "3s", "--out"])
        .arg(store);
    command.arg("--test").arg(format!("{} {bytes}", script.display()));

    let mut peak = 0;
    output(&mut command, |process| {
        peak = peak.max(system::memory(process, |status| status.vmhwm).unwrap_or(0))
    })?;
    std::fs::remove_dir_all(store)?;
    Ok(peak as f64)
}
