//! `cargo xtask ci`: everything that continuous integration does beside the tests.
//!
//! Real runs wait more than they compute, so the lints run at the same time, with a low priority.

use std::path::Path;
use std::process::Command;
use std::thread;

use crate::acceptance::Acceptance;
use crate::process::execute;
use crate::steps::step;
use crate::{cargo, examples, jobs, systems, tidy};

/// What the names of the tests contain that the command of the README ignores, and that this task runs.
pub(crate) const LONG_TESTS: &str = "::long::";

/// With the features of the README's command, so that nothing is compiled again.
const BUILD_TESTS: &str = "test --workspace --features mutants --no-run";
/// The folders of the packages that have long tests.
const WITH_LONG_TESTS: [&str; 2] = ["", "node"];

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
    let tests = step("programs of the long tests", || long_tests(root))?;

    step("long tests", || tests.into_iter().try_for_each(|mut test| execute(&mut test)))?;
    step("acceptance", || acceptance.carry_out(Acceptance::sample))
}

fn long_tests(root: &Path) -> anyhow::Result<Vec<Command>> {
    let mut commands = Vec::new();
    for folder in WITH_LONG_TESTS {
        for program in cargo::programs(folder, BUILD_TESTS)? {
            // As Cargo would start it.
            let package = root.join(folder);
            let mut command = Command::new(program);
            command.env("CARGO_MANIFEST_DIR", &package).current_dir(&package);

            command.args(["--ignored", LONG_TESTS]);
            commands.push(command);
        }
    }
    Ok(commands)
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
