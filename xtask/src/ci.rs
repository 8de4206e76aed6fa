//! `cargo xtask ci`: everything that continuous integration does beside the tests.
//!
//! Real runs and most tests wait more than they compute, so the compiler works at the same time, with the lowest priority.

use std::path::Path;
use std::thread;

use crate::acceptance::Acceptance;
use crate::bench::{checker, node};
use crate::{cargo, examples, step, systems, tidy};

/// As in `nice(1)`.
const LOWEST_PRIORITY: i32 = 19;

/// A half, for `.ci/run`.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Part {
    /// Format, house rules and real runs. The tests are compiled meanwhile
    Runs,
    /// Lints, documentation and the programs of benchmarks, with the lowest priority
    Lints,
}

/// Does one part, or both.
pub(crate) fn run(root: &Path, only: Option<Part>) -> anyhow::Result<()> {
    let tests = "test --workspace --release --locked --features mutants --tests --no-run";
    match only {
        None => runs(root, || lints(root)),
        Some(Part::Runs) => runs(root, || step("compiling the tests", || cargo(tests))),
        Some(Part::Lints) => with_lowest_priority(|| lints(root)),
    }
}

fn runs(root: &Path, meanwhile: impl FnOnce() -> anyhow::Result<()> + Send) -> anyhow::Result<()> {
    step("format", || cargo("fmt --all --check"))?;
    step("tidy", || tidy::check(root).and_then(|()| systems::check_page(root)))?;
    let acceptance = step("programs of the acceptance runs", || Acceptance::build(root))?;
    thread::scope(|scope| {
        let other = scope.spawn(|| with_lowest_priority(meanwhile));
        let runs = step("acceptance", || acceptance.carry_out(Acceptance::sample));
        runs.and(other.join().expect("a step panicked"))
    })
}

fn with_lowest_priority(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    // On Linux this is an attribute of the thread, which its child processes inherit.
    rustix::process::nice(LOWEST_PRIORITY)?;
    work()
}

fn lints(root: &Path) -> anyhow::Result<()> {
    step("programs in Python", || examples::check_python(root))?;
    step("load generator of the benchmarks", node::test_generator)?;
    // Not first: they lock the build directory, and tests that start at the same time would wait for it.
    step("clippy", || cargo("clippy --workspace --release --all-targets --features mutants -- -D warnings"))?;
    step("clippy without mutants", || cargo("clippy --workspace --release --all-targets -- -D warnings"))?;
    step("documentation", || cargo("doc --workspace --release --no-deps --document-private-items"))?;
    if checker::go_version().is_none() {
        println!("== skipped: the programs in Go, because there is no Go on this machine");
        return Ok(());
    }
    step("Go program of the benchmarks", || checker::test_go(root))?;
    step("examples in Go", || examples::check_go(root))
}
