//! `cargo xtask ci`: everything that continuous integration does beside the tests.
//!
//! Real runs wait more than they compute, so the lints run at the same time, with a low priority.

use std::path::Path;
use std::thread;

use crate::acceptance::Acceptance;
use crate::bench::{checker, node};
use crate::steps::step;
use crate::{cargo, examples, jobs, systems, tidy};

/// As in `nice(1)`: far below that of servers.
const LOW_PRIORITY: i32 = 12;

pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    step("format", || cargo::run("fmt --all --check"))?;
    step("tidy", || tidy::check(root).and_then(|()| systems::check_page(root)))?;
    let acceptance = step("programs of the acceptance runs", || Acceptance::build(root))?;

    thread::scope(|scope| {
        let other = scope.spawn(|| {
            // On Linux this is an attribute of the thread, which its child processes inherit.
            rustix::process::nice(LOW_PRIORITY)?;
            lints(root)
        });
        let runs = step("acceptance", || acceptance.carry_out(Acceptance::sample));
        runs.and(other.join().expect("a step panicked"))
    })
}

fn lints(root: &Path) -> anyhow::Result<()> {
    step("programs in Python", || examples::check_python(root))?;
    step("job script and GitLab job", || jobs::check_script_and_gitlab(root))?;
    if checker::go_version().is_some() {
        step("GitHub jobs", || jobs::check_github(root))?;
        step("Go program of the benchmarks", || checker::test_go(root))?;
        step("examples in Go", || examples::check_go(root))?;
    } else {
        println!("== skipped: the programs in Go and actionlint, because there is no Go on this machine");
    }
    step("load generator of the benchmarks", node::lint_generator)?;

    // In the profile of the tests, the macros and build scripts of all dependencies are already built.
    let clippy = |features| {
        cargo::run(&format!("clippy --release --workspace --all-targets{features} -- -D warnings"))
    };
    step("clippy", || clippy(" --features mutants"))?;
    step("clippy without mutants", || clippy(""))?;
    step("documentation", || cargo::run("doc --release --workspace --no-deps --document-private-items"))
}
