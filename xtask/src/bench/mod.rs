//! `cargo xtask bench`: one module for each benchmark, and what they have in common.
//!
//! A benchmark measures in rounds, and adds figures to a [`report::Report`]: name, value, unit. That makes `bench/NAME.md` and
//! `bench/NAME.json` of them. Programs, data and histories are below `target/bench`.

pub(crate) mod checker;
pub(crate) mod commands;
pub(crate) mod cpu;
pub(crate) mod crashes;
pub(crate) mod images;
mod index;
pub(crate) mod logs;
pub(crate) mod nemesis;
pub(crate) mod node;
pub(crate) mod recorder;
mod report;
mod system;
pub(crate) mod transactions;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, ensure};

use crate::Benchmark;
use crate::bounded::watched;

const OBSERVATION_PAUSE: Duration = Duration::from_millis(100);

/// Runs a benchmark, in an optimized build unless it only watches other programs.
pub(crate) fn run(root: &Path, benchmark: &Benchmark) -> anyhow::Result<()> {
    if cfg!(debug_assertions)
        && !matches!(benchmark, Benchmark::Commands(_) | Benchmark::Cpu(_) | Benchmark::Images(_))
    {
        let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        command.args(["run", "--release", "--quiet", "--package", "xtask", "--manifest-path"]);
        // Not from the root: paths on the command line are relative to the current directory.
        return crate::process::execute(
            command.arg(root.join("Cargo.toml")).arg("--").args(env::args_os().skip(1)),
        );
    }
    match benchmark {
        Benchmark::Checker(arguments) => checker::run(root, arguments),
        Benchmark::Commands(arguments) => commands::run(root, arguments),
        Benchmark::Cpu(arguments) => cpu::run(root, arguments),
        Benchmark::Images(arguments) => images::run(root, arguments),
        Benchmark::Node(_) => node::run(),
        Benchmark::Nemesis => nemesis::run(root),
        Benchmark::Transactions(arguments) => transactions::run(root, arguments),
        Benchmark::Logs(arguments) => logs::run(root, arguments),
        Benchmark::Crashes(arguments) => crashes::run(root, arguments),
        Benchmark::Clients => recorder::run_clients(root),
        Benchmark::Recorder(arguments) => recorder::run(root, arguments),
    }
}

/// The folder for programs and data.
fn work_folder(root: &Path) -> anyhow::Result<PathBuf> {
    let work = root.join("target/bench");
    fs::create_dir_all(&work).with_context(|| work.display().to_string())?;
    Ok(work)
}

/// Runs a program, and returns what it prints. `observe` gets its process id at intervals.
fn output(program: &mut Command, mut observe: impl FnMut(u32)) -> anyhow::Result<String> {
    let output = watched(program, OBSERVATION_PAUSE, &mut |process| {
        observe(process);
        false
    })?;
    ensure!(output.status.success(), "{program:?}: {}: {}", output.status, output.stderr);
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_of_a_program_has_its_error_output() {
        let shell = |script: &str| output(Command::new("sh").args(["-c", script]), |_| {});
        assert_eq!(shell("echo 7").unwrap(), "7\n");
        assert!(shell("echo no memory >&2; exit 3").unwrap_err().to_string().contains("no memory"));
    }
}
