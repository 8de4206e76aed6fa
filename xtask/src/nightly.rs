//! What takes longer than continuous integration may, or depends on chance: the tests without mutants, without privileges and on
//! an unprepared machine, the statistical tests and further combinations in `tests/`, the tests of the benchmarks, a million
//! random histories for each comparison of a checker with an oracle, the simulated disks beside real file systems, larger scopes
//! of the model checker, all acceptance runs, all systems, the growth of all commands, the mutants of the day, runs of servers without a bug, documented bugs
//! of released servers, a campaign on Slurm, every scenario, and then pairs of a workload and a fault on our Raft server until
//! the time is used up. The seed draws their order, and is the day unless it is given, so every night has other pairs.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;

use crate::ignored_tests::{IgnoredTests, Task};
use crate::steps::step;
use crate::time::minutes;
use crate::{
    acceptance, benchmarks, bugs, campaigns, cargo, detection, slurm, systems, unprepared, unprivileged,
};

/// How many random histories each comparison has.
const HISTORIES: &str = "1000000";
/// What the names of tests contain that compare a checker with an oracle.
const COMPARISONS: [&str; 2] = ["agree", "exact"];
/// 300 runs, of the server without a mutant and of the two controls.
const SAFE_SEEDS: &str = "100";
/// How long the built-in targets are explored. Each night goes on where the one before stopped.
const EXPLORED: &str = "30m";

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// How long to begin further pairs of a workload and a fault
    #[arg(long, default_value = "60m", value_parser = minutes)]
    budget: Duration,
    /// The order of the pairs [default: the number of the day]
    #[arg(long)]
    seed: Option<u64>,
}

/// Runs everything, and fails at the first step that fails.
pub(crate) fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let budget = options.budget;
    let seed = options.seed.unwrap_or_else(crate::time::day);
    println!("== budget {} min, --seed {seed}", budget.as_secs() / 60);
    step("tests of a build without mutants", || cargo::run("test --workspace --release"))?;
    step("tests without privileges", unprivileged::run)?;
    step("an unprepared machine", || unprepared::run(&unprepared::Options { account: None }))?;
    step("programs of the ignored tests", || IgnoredTests::build(root, Task::Nightly))?.run()?;
    step("programs of the benchmarks", || benchmarks::test(root))?;
    step("checkers and oracles", || compare_checkers(root, seed))?;
    step("simulated disks and real file systems", || compare_disks(root, seed))?;
    step("larger scopes of the model checker", || {
        cargo::run("test --workspace --release --test model -- --include-ignored")
    })?;
    step("acceptance", || acceptance::run(root))?;
    step("systems", || {
        systems::run(root, &systems::Options { names: Vec::new(), seeds: 1, jobs: 1, binary: None })
    })?;
    let work = root.join("target/nightly");
    let shakedown = crate::cargo::build(&work)?;
    step("growth of all commands", || {
        benchmarks::run(
            root,
            &benchmarks::Arguments {
                arguments: vec!["growth".into(), "--binary".into(), shakedown.clone().into()],
            },
        )
    })?;
    step("mutants of the day", || detection::of_day(&work, seed))?;
    step("default runs of safe servers", || test_safe_servers(&work))?;
    step("known bugs", || {
        bugs::run(root, &bugs::Options { names: Vec::new(), seed, binary: Some(shakedown.clone()) })
    })?;
    step("campaign on Slurm", || slurm::run(root, &slurm::Options { binary: Some(shakedown.clone()) }))?;
    let (seed, minutes) = (seed.to_string(), format!("{}m", budget.as_secs() / 60));
    let folder = |name: &str| work.join(format!("{name}-{seed}"));
    step("scenarios", || {
        campaigns::run(&shakedown, ("scenarios", true), &["--seed", &seed], &folder("scenarios"))
    })?;
    step("crash sweeps", || {
        campaigns::run(&shakedown, ("crashes", true), &["--seed", &seed], &folder("crashes"))
    })?;
    step("exploration", || {
        let mut command = Command::new(&shakedown);
        command.args(["campaign", "--explore", "--target", "raft,etcd,postgres", "--budget", EXPLORED]);
        command.args(["--seed", &seed]).current_dir(&work);
        ensure!(
            command.status()?.success(),
            "the exploration is not green; see {}/campaigns",
            work.display()
        );
        Ok(())
    })?;
    step("workloads and faults", || {
        let more = ["--seed", &seed, "--budget", &minutes];
        campaigns::run(&shakedown, ("nightly", false), &more, &folder("nightly")).map(drop)
    })
}

/// Makes default runs of servers without a bug, until there are three for each seed. None may end with a violation.
fn test_safe_servers(work: &Path) -> anyhow::Result<()> {
    let score = work.join("safe-servers.json");
    let mutants = crate::cargo::build_with_mutants(work)?;
    let mut command = Command::new(mutants);
    command.args(["selftest", "--effort", "default", "--only", "A8,B21", "--seeds", SAFE_SEEDS]);
    command.arg("--score").arg(&score);
    command.arg("--out").arg(work);
    ensure!(command.status()?.success(), "a server without a bug was reported; see {}", score.display());
    Ok(())
}

fn compare_checkers(root: &Path, seed: u64) -> anyhow::Result<()> {
    for test in crate::cargo::programs("checker", "test --package checker --lib --no-run")? {
        let mut command = Command::new(test);
        command.args(COMPARISONS).env("SHAKEDOWN_FULL_SIZE", "1").current_dir(root.join("checker"));
        command.env("SHAKEDOWN_CASES", HISTORIES).env("PROPTEST_RNG_SEED", seed.to_string());
        ensure!(
            command.status()?.success(),
            "a checker and its oracle disagree; `PROPTEST_RNG_SEED={seed} SHAKEDOWN_CASES={HISTORIES} cargo test --release -p \
             checker --lib -- {}` repeats it",
            COMPARISONS.join(" ")
        );
    }
    Ok(())
}

fn compare_disks(root: &Path, seed: u64) -> anyhow::Result<()> {
    for test in crate::cargo::programs("machine", "test --package machine --lib --no-run")? {
        let mut command = Command::new(test);
        command.args(["--ignored", "kernel"]).current_dir(root.join("crates/machine"));
        ensure!(
            command.env("PROPTEST_RNG_SEED", seed.to_string()).status()?.success(),
            "a simulated disk and the kernel disagree; `PROPTEST_RNG_SEED={seed} cargo test --release -p machine --lib -- \
             --ignored kernel` repeats it"
        );
    }
    Ok(())
}
