//! `cargo xtask`: what continuous integration runs, for developers too.  [`Task`] lists the tasks.

mod acceptance;
mod bench;
mod bounded;
mod bugs;
mod campaigns;
mod ci;
mod detection;
mod examples;
mod links;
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
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{fs, thread};

use anyhow::{Context, ensure};
use clap::{Args, Parser, Subcommand};
use serde::de::DeserializeOwned;

use bench::{checker, node, recorder, transactions};

/// House rules, continuous integration and benchmarks of shakedown.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Task {
    /// What continuous integration runs beside the tests: format, lints, house rules, documentation, benchmark programs, and a
    /// sample of the acceptance runs
    Ci,
    /// What takes too long for `ci`: the tests of the faults without privileges, all acceptance runs, a campaign on Slurm, every
    /// scenario, and pairs of a workload and a fault that the seed draws
    Nightly(nightly::Options),
    /// The house rules alone
    Tidy,
    /// Format, lints and types of the programs in Python and Go
    Examples,
    /// The tests of the faults as an account without privileges
    Unprivileged,
    /// All acceptance runs
    Acceptance,
    /// The systems that come with shakedown, with their known-bad settings; writes docs/systems.md
    Systems(systems::Options),
    /// The known bugs of released servers: each must be seen in its release, and not in the one with the fix
    Bugs(bugs::Options),
    /// A campaign on Slurm with killed and requeued tasks. The packages of Slurm are unpacked, not installed
    Slurm(slurm::Options),
    /// An archive with the program for machines without Rust, in `target/package`
    Package,
    /// Measures and writes the tables in `bench/`, see `bench/README.md`
    #[command(subcommand)]
    Bench(Benchmark),
    /// A client program that answers at once
    #[command(name = recorder::READY, hide = true)]
    ReadyClient {
        /// One program serves all clients
        #[arg(long)]
        concurrent: bool,
    },
    /// The benchmark `node`, in a session of its own
    #[command(name = node::SESSION, hide = true)]
    NodeSession(node::Arguments),
    /// A server that ends with the benchmark
    #[command(name = node::SERVER, hide = true)]
    NodeServer(Words),
    /// Checks one history
    #[command(name = checker::CHILD, hide = true)]
    CheckerChild(Words),
    /// Checks one history of transactions
    #[command(name = transactions::CHILD, hide = true)]
    TransactionsChild(Words),
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    /// The checker and Porcupine
    Checker(checker::Arguments),
    /// The Raft server and etcd
    Node(node::Arguments),
    /// The cost of links, disks and clocks, and how much later a cluster starts
    Nemesis,
    /// How fast transactions are checked, and with how much memory
    Transactions(transactions::Arguments),
    /// How many operations a run can send through client programs
    Clients,
    /// What a large log adds to a run, compared with `md5sum`
    Logs(bench::logs::Arguments),
    /// How many operations a run can record, and what that adds to their latency
    Recorder(recorder::Arguments),
}

/// Arguments that a process of a benchmark passes to another.
#[derive(Debug, Args)]
struct Words {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

/// Parses `10` or `10m`.
fn minutes(text: &str) -> Result<Duration, String> {
    let number = text.strip_suffix('m').unwrap_or(text).parse().ok().filter(|minutes| *minutes > 0);
    number
        .map(|minutes: u32| Duration::from_secs(60) * minutes)
        .ok_or_else(|| "minutes, such as 10m".to_owned())
}

fn main() -> ExitCode {
    let result = match Task::parse() {
        Task::Ci => ci::run(root()),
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

/// Cargo in the root of the workspace.
fn cargo_command() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root());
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

    fn memory(line: &str) -> Option<u64> {
        let words = ["cargo xtask", "bench", "node"].into_iter().chain(line.split_whitespace());
        let Task::Bench(Benchmark::Node(arguments)) = Task::try_parse_from(words).unwrap() else {
            panic!("another task");
        };
        arguments.memory.map(|duration| duration.as_secs() / 60)
    }

    #[test]
    fn memory_is_watched_for_ten_minutes_by_default() {
        assert_eq!(memory("--memory"), Some(10));
        assert_eq!(memory("--memory 2"), Some(2));
        assert_eq!(memory("--memory --quick"), Some(10));
        assert_eq!(memory("--quick"), None);
    }

    #[test]
    fn processes_of_benchmarks_get_their_arguments_unchanged() {
        let line = ["cargo xtask", node::SERVER, "/bin/node", "--id", "n1"];
        let Ok(Task::NodeServer(Words { words })) = Task::try_parse_from(line) else {
            panic!("another task")
        };
        assert_eq!(words, ["/bin/node", "--id", "n1"]);
    }

    #[test]
    fn wrong_usage_is_rejected() {
        for line in ["", "bench", "bench network", "bench checker --fast", "bench node --rounds 0"] {
            let words = ["cargo xtask"].into_iter().chain(line.split_whitespace());
            assert!(Task::try_parse_from(words).is_err(), "{line}");
        }
    }
}
