//! `cargo xtask ci`: everything that continuous integration does beside the tests.
//!
//! Real runs wait more than they compute, so the lints run at the same time, with a low priority.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use crate::acceptance::Acceptance;
use crate::process::execute;
use crate::steps::step;
use crate::{cargo, examples, jobs, systems, tidy};

/// What the names of the tests contain that the command of the README ignores, and that this task runs.
pub(crate) const LONG_TESTS: &str = "::long::";

/// With the features of the README's command, so that nothing is compiled again.
const BUILD_TESTS: &str = "test --package shakedown --features mutants --no-run";

/// As in `nice(1)`: far below that of servers.
const LOW_PRIORITY: i32 = 12;

pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    step("format", || cargo::run("fmt --all --check"))?;
    step("tidy", || tidy::check(root).and_then(|()| systems::check_page(root)))?;

    thread::scope(|scope| {
        let other = scope.spawn(|| {
            // On Linux this is an attribute of the thread, which its child processes inherit.
            rustix::process::nice(LOW_PRIORITY)?;
            lints(root)
        });
        let runs = real_runs(root);
        runs.and(other.join().expect("a step panicked"))
    })
}

fn real_runs(root: &Path) -> anyhow::Result<()> {
    // Cargo locks its folder while it builds, so everything is built here before Clippy begins.
    let acceptance = step("programs of the acceptance runs", || Acceptance::build(root))?;
    let tests = step("programs of the long tests", || cargo::programs("", BUILD_TESTS))?;

    step("long tests", || run_long_tests(root, &tests))?;
    step("acceptance", || acceptance.carry_out(Acceptance::sample))
}

fn run_long_tests(root: &Path, programs: &[PathBuf]) -> anyhow::Result<()> {
    for program in programs {
        execute(Command::new(program).args(["--ignored", LONG_TESTS]).current_dir(root))?;
    }
    Ok(())
}

fn lints(root: &Path) -> anyhow::Result<()> {
    step("programs in Python", || examples::check_python(root))?;
    step("job script and GitLab job", || jobs::check_script_and_gitlab(root))?;
    if examples::has_go() {
        step("GitHub jobs", || jobs::check_github(root))?;
        step("examples in Go", || examples::check_go(root))?;
    } else {
        println!("== skipped: the examples in Go and actionlint, because there is no Go on this machine");
    }

    // In the profile of the tests, the macros and build scripts of all dependencies are already built.
    let clippy = |features| {
        cargo::run(&format!("clippy --release --workspace --all-targets{features} -- -D warnings"))
    };
    step("clippy", || clippy(" --all-features"))?;
    step("clippy without mutants", || clippy(""))?;
    step("documentation", || cargo::run("doc --release --workspace --no-deps --document-private-items"))
}
