//! Starts and tests the benchmarks. Their programs are in `bench/`, and no ordinary build compiles them.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use crate::cargo;
use crate::process::execute;

const SUITE: &str = "--release --package benchmarks --features enabled";
const LOAD_GENERATOR: &str = "--manifest-path=bench/node/Cargo.toml";
/// Where `cargo xtask bench node` builds it, too.
const LOAD_GENERATOR_TARGET: &str = "--target-dir=target/bench/load-generator";
const GO_MODULES: [&str; 2] = ["bench/porcupine", "bench/mistakes"];

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// A benchmark and its options
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub(crate) arguments: Vec<OsString>,
}

pub(crate) fn run(root: &Path, Arguments { arguments }: &Arguments) -> anyhow::Result<()> {
    let mut command = cargo::command();

    // Paths among the arguments are relative to the current directory.
    command.current_dir(std::env::current_dir()?);
    command.args(["run", "--quiet", "--manifest-path"]).arg(root.join("Cargo.toml"));
    execute(command.args(SUITE.split(' ')).arg("--").args(arguments))
}

/// Tests all programs of the benchmarks, and lints those outside the workspace.
pub(crate) fn test(root: &Path) -> anyhow::Result<()> {
    cargo::run(&format!("test {SUITE}"))?;

    cargo::run(&format!("fmt --check {LOAD_GENERATOR}"))?;
    cargo::run(&format!("clippy {LOAD_GENERATOR} {LOAD_GENERATOR_TARGET} --all-targets -- -D warnings"))?;
    cargo::run(&format!("test {LOAD_GENERATOR} {LOAD_GENERATOR_TARGET} --quiet"))?;

    if !crate::examples::has_go() {
        println!("== skipped: {}, because there is no Go on this machine", GO_MODULES.join(" and "));
        return Ok(());
    }
    for module in GO_MODULES {
        for verb in ["vet", "test"] {
            execute(Command::new("go").args([verb, "./..."]).current_dir(root.join(module)))?;
        }
    }
    Ok(())
}
