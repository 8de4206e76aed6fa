//! `cargo xtask bench crashes`: how fast a sweep is, and what a find costs compared with live faults.
//!
//! Both get the same server, workload and disk, with one node. The Raft server does its maintenance by itself.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::bail;
use serde::Deserialize;

use super::report::{Bound, Report};
use super::system::processor_time_of_children;
use super::work_folder;

const SEEDS: u32 = 5;
const SPEED: &str = "Speed";
const FINDS: &str = "CPU time per find";
/// The goals, for two cores.
const LEAST_REDIS_RATE: f64 = 20.0;
const MOST_COST_RATIO: f64 = 0.2;

/// Each failure of Redis after a torn write waits for a time limit, so it is also measured with kills alone.
const TARGETS: [&str; 4] = ["redis", "redis --faults kill", "raft", "postgres"];
const BUGS: [&str; 4] = ["G2", "G4", "G6 --disk strict", "E12"];
const LIVE_FAULTS: &str = "kill,power,power@sync,power@names";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Measure this build of shakedown, which has the mutants, instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

/// What is read of `crashes.json`.
#[derive(Deserialize)]
struct Sweep {
    elapsed_ms: f64,
    crashes: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    states: f64,
}

struct Runner {
    shakedown: PathBuf,
    store: PathBuf,
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let shakedown = match &arguments.binary {
        Some(binary) => binary.canonicalize()?,
        None => xtask::cargo::build_with_mutants(&work)?,
    };
    let runner = Runner { shakedown, store: work.join("crashes") };

    let method = format!(
        "Speed is that of a default sweep. A find is a violation of a mutant on one node, with `--fail-fast` and \
         {SEEDS} seeds: a sweep with one job, or a live run of 30 s with `{LIVE_FAULTS}`. CPU time is that of all \
         processes, also in runs that find nothing. Without any find it is divided by one, and is a lower bound."
    );
    let mut report = Report::new("crashes", "What crash states cost", &method);

    for target in TARGETS {
        let (_, seconds) = runner.run(&format!("crashes {target} --seed 1"))?;
        let sweep: Sweep = xtask::files::read_json(&runner.store.join("latest/crashes.json"))?;

        let states: f64 = sweep.crashes.iter().map(|row| row.states).sum();
        let rate = 1000.0 * states / sweep.elapsed_ms;
        report.add(
            SPEED,
            target,
            &[("states per second", rate, ""), ("CPU time per state", seconds / states, "s")],
        );
    }
    let rate = report.median(SPEED, "redis", "states per second");
    report.goal("redis", "states per second", rate, "", Bound::AtLeast(LEAST_REDIS_RATE));

    for bug in BUGS {
        let common = format!("raft --nodes 1 --fail-fast --mutant {bug}");
        let (swept, sweep_cost) = runner.finds(&format!("crashes {common} --jobs 1 --budget 2m"))?;
        let (live, live_cost) = runner.finds(&format!("run {common} --extend 0 --faults {LIVE_FAULTS}"))?;

        let figures = [
            ("sweeps that find it", swept, ""),
            ("sweep", sweep_cost, "s"),
            ("live runs that find it", live, ""),
            ("live", live_cost, "s"),
        ];
        report.add(FINDS, bug, &figures);
        report.goal(
            bug,
            "CPU time compared with live faults",
            sweep_cost / live_cost,
            "×",
            Bound::AtMost(MOST_COST_RATIO),
        );
    }

    std::fs::remove_dir_all(&runner.store)?;
    report.publish(root)
}

impl Runner {
    /// Returns whether there was a violation, and the CPU time in seconds.
    fn run(&self, line: &str) -> anyhow::Result<(bool, f64)> {
        xtask::files::empty_folder(&self.store)?;
        let before = processor_time_of_children()?;
        let output =
            Command::new(&self.shakedown).args(line.split(' ')).arg("--out").arg(&self.store).output()?;
        let seconds = (processor_time_of_children()? - before).as_secs_f64();

        match output.status.code() {
            Some(0 | 3) => Ok((false, seconds)),
            Some(1) => Ok((true, seconds)),
            _ => bail!("shakedown {line}: {output:?}"),
        }
    }

    /// Returns the number of seeds with a violation, and the CPU time for each of them.
    fn finds(&self, line: &str) -> anyhow::Result<(f64, f64)> {
        let mut finds = 0.0;
        let mut total = 0.0;
        for seed in 1..=SEEDS {
            let (is_found, seconds) = self.run(&format!("{line} --seed {seed}"))?;
            finds += f64::from(is_found);
            total += seconds;
        }
        Ok((finds, total / finds.max(1.0)))
    }
}
