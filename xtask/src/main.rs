//! `cargo xtask`: what continuous integration runs, for developers too. [`command_line`] lists the tasks.

mod acceptance;
mod bench;
mod bounded;
mod bugs;
mod campaigns;
mod ci;
mod command_line;
mod detection;
mod examples;
mod nightly;
mod package;
mod slurm;
mod systems;
mod tidy;
mod unprivileged;

use std::io::{stdin, stdout};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::Mutex;
use std::time::{Instant, UNIX_EPOCH};
use std::{fs, thread};

use anyhow::{Context, ensure};
use clap::Parser;
use serde::de::DeserializeOwned;

use bench::{checker, node, recorder, transactions};
use command_line::{Task, Words};

fn main() -> ExitCode {
    let result = match Task::parse() {
        Task::Ci { only } => ci::run(root(), only),
        Task::Nightly(options) => nightly::run(root(), &options),
        Task::Tidy => tidy::check(root()),
        Task::Examples => examples::check_python(root()).and_then(|()| examples::check_go(root())),
        Task::Unprivileged => unprivileged::run(),
        Task::Acceptance => acceptance::run(root()),
        Task::Systems(options) => systems::run(root(), &options),
        Task::Bugs(options) => bugs::run(root(), &options),
        Task::Package => package::run(root()),
        Task::Slurm(options) => slurm::run(root(), &options),
        Task::Bench(benchmark) => bench::run(root(), &benchmark),
        Task::ReadyClient { concurrent } => recorder::ready(stdin().lock(), stdout().lock(), concurrent),
        Task::NodeSession(arguments) => node::session(root(), &arguments),
        Task::NodeServer(Words { words }) => node::server(&words),
        Task::CheckerChild(Words { words }) => checker::child(&words),
        Task::TransactionsChild(Words { words }) => transactions::child(&words),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("xtask: {error:#}");
    ExitCode::FAILURE
}

/// Does all jobs, two at a time: real runs wait more than they compute. Ends with the first error.
fn in_parallel<J: Send>(
    jobs: impl Iterator<Item = J> + Send,
    work: impl Fn(J) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<()> {
    let jobs = Mutex::new(Some(jobs));
    let jobs = || jobs.lock().expect("taking a job does not panic");
    let worker = || {
        while let Some(job) = { jobs().as_mut().and_then(Iterator::next) } {
            // The other one finishes its job, and begins no further one.
            work(job).inspect_err(|_| *jobs() = None)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let other = scope.spawn(worker);
        let ended = worker();
        ended.and(other.join().expect("a job panicked"))
    })
}

/// Runs a step and says how long it took.
fn step<T>(name: &str, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    println!("== {name}");
    let start = Instant::now();
    let result = work().with_context(|| name.to_owned())?;
    println!("== {name}: done in {:.0} s", start.elapsed().as_secs_f64());
    Ok(result)
}

/// Cargo in the root of the workspace, with the configuration that `.ci/run` names for all its builds.
fn cargo_command() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root());
    if let Some(configuration) = std::env::var_os("SHAKEDOWN_CARGO_CONFIG") {
        command.arg("--config").arg(configuration);
    }
    command
}

/// Runs Cargo with arguments that have no blanks in them.
fn cargo(arguments: &str) -> anyhow::Result<()> {
    execute(cargo_command().args(arguments.split(' ')).env("RUSTDOCFLAGS", "-D warnings"))
}

/// Runs a command whose output is shown. Its failure is an error.
fn execute(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status().with_context(|| format!("cannot start {command:?}"))?;
    ensure!(status.success(), "{command:?} ended with {status}");
    Ok(())
}

/// Starts a command whose output is appended to a file.
fn spawn(command: &mut Command, log: &Path) -> anyhow::Result<Child> {
    let log = fs::File::options().create(true).append(true).open(log)?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    command.spawn().with_context(|| format!("cannot start {}", command.get_program().display()))
}

/// Builds with cargo and returns the programs of the package in a folder, which are anywhere: with `test` those of tests.
fn programs(folder: &str, arguments: &str) -> anyhow::Result<Vec<PathBuf>> {
    let manifest = root().join(folder).join("Cargo.toml");
    let mut command = cargo_command();
    command.args(arguments.split(' ')).args(["--release", "--message-format=json-render-diagnostics"]);
    let output = command.stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "cargo {arguments} failed");
    let are_tests = arguments.starts_with("test");
    let mut programs = Vec::new();
    for line in String::from_utf8(output.stdout)?.lines() {
        let message: serde_json::Value = serde_json::from_str(line)?;
        let is_meant = message["profile"]["test"] == are_tests
            && message["manifest_path"].as_str().map(Path::new) == Some(manifest.as_path());
        programs.extend(message["executable"].as_str().filter(|_| is_meant).map(PathBuf::from));
    }
    ensure!(!programs.is_empty(), "cargo {arguments} names no programs");
    Ok(programs)
}

/// Builds shakedown, and copies it to a folder where another build does not overwrite it.
fn build(work: &Path) -> anyhow::Result<PathBuf> {
    build_as(work, "shakedown", "")
}

fn build_with_mutants(work: &Path) -> anyhow::Result<PathBuf> {
    build_as(work, "shakedown-mutants", " --features mutants")
}

fn build_as(work: &Path, name: &str, features: &str) -> anyhow::Result<PathBuf> {
    let programs = programs("", &format!("build --package shakedown --bin shakedown{features}"))?;
    fs::create_dir_all(work)?;
    fs::copy(&programs[0], work.join(name))?;
    Ok(work.join(name))
}

fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| path.display().to_string())
}

fn read_json<T: DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    serde_json::from_str(&read(path)?).with_context(|| path.display().to_string())
}

/// What a folder contains, in the order of names.
fn entries(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).with_context(|| folder.display().to_string())?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// Creates a folder, or removes everything from it.
fn empty_folder(folder: &Path) -> anyhow::Result<()> {
    let removed = if folder.exists() { fs::remove_dir_all(folder) } else { Ok(()) };
    removed.and_then(|()| fs::create_dir_all(folder)).with_context(|| folder.display().to_string())
}

/// The number of this day since 1970.
fn day() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / (24 * 60 * 60)
}

/// The root of the workspace.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("invariant: xtask is a folder of the workspace")
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn every_job_is_done_once() {
        let done = Mutex::new(Vec::new());
        let work = |job| {
            done.lock().unwrap().push(job);
            Ok(())
        };
        in_parallel(0..100, work).unwrap();
        let mut done = done.into_inner().unwrap();
        done.sort_unstable();
        assert_eq!(done, Vec::from_iter(0..100));
    }

    #[test]
    fn failure_on_either_thread_is_the_result() {
        let caller = thread::current().id();
        for fails_in_caller in [true, false] {
            let both_have_a_job = Barrier::new(2);
            let work = |_| {
                both_have_a_job.wait();
                ensure!((thread::current().id() == caller) != fails_in_caller, "the job failed");
                Ok(())
            };
            assert_eq!(in_parallel(0..2, work).unwrap_err().to_string(), "the job failed");
        }
    }
}
