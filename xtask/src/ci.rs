//! `cargo xtask ci`: everything that continuous integration does beside the tests.
//!
//! Real runs and most tests wait more than they compute, so the compiler works at the same time, with a low priority.

use std::path::Path;
use std::thread;

use crate::acceptance::Acceptance;
use crate::bench::{checker, node};
use crate::{cargo, examples, step, systems, tidy};

/// As in `nice(1)`: far below that of servers, and above that of the lints of `.ci/run`.
const LOW_PRIORITY: i32 = 12;

/// A half, for `.ci/run`.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Part {
    /// Format, house rules and real runs. The tests are compiled meanwhile
    Runs,
    /// Lints, documentation and the programs of benchmarks
    Lints,
}

/// Does one part, or both.
pub(crate) fn run(root: &Path, only: Option<Part>) -> anyhow::Result<()> {
    let tests = "test --workspace --release --locked --features mutants --tests --no-run";
    match only {
        None => runs(root, || lints(root)),
        Some(Part::Runs) => runs(root, || step("compiling the tests", || cargo(tests))),
        Some(Part::Lints) => lints(root),
    }
}

fn runs(root: &Path, meanwhile: impl FnOnce() -> anyhow::Result<()> + Send) -> anyhow::Result<()> {
    step("format", || cargo("fmt --all --check"))?;
    step("tidy", || tidy::check(root).and_then(|()| systems::check_page(root)))?;
    let acceptance = step("programs of the acceptance runs", || Acceptance::build(root))?;
    thread::scope(|scope| {
        let other = scope.spawn(|| {
            // On Linux this is an attribute of the thread, which its child processes inherit.
            rustix::process::nice(LOW_PRIORITY)?;
            meanwhile()
        });
        let runs = step("acceptance", || acceptance.carry_out(Acceptance::sample));
        runs.and(other.join().expect("a step panicked"))
    })
}

fn lints(root: &Path) -> anyhow::Result<()> {
    step("programs in Python", || examples::check_python(root))?;
    if checker::go_version().is_some() {
        step("Go program of the benchmarks", || checker::test_go(root))?;
        step("examples in Go", || examples::check_go(root))?;
    } else {
        println!("== skipped: the programs in Go, because there is no Go on this machine");
    }
    step("load generator of the benchmarks", node::lint_generator)?;
    // Without `--release`: they lock the directory of their profile, and builds of the tests would wait for it.
    step("clippy", || cargo("clippy --workspace --all-targets --features mutants -- -D warnings"))?;
    step("clippy without mutants", || cargo("clippy --workspace --all-targets -- -D warnings"))?;
    step("documentation", || cargo("doc --workspace --no-deps --document-private-items"))
}
