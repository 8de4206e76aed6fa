//! `cargo xtask bench`: one module for each benchmark, and what they have in common.
//!
//! A benchmark measures in rounds, and adds figures to a [`report::Report`]: name, value, unit. That makes `bench/NAME.md` and
//! `bench/NAME.json` of them. Programs, data and histories are below `target/bench`.

mod checker;
mod commands;
mod cpu;
mod crashes;
mod growth;
mod images;
mod index;
mod logs;
mod nemesis;
mod node;
mod recorder;
mod report;
mod system;
mod transactions;

use std::fs;
use std::io::{stdin, stdout};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, Parser};
use xtask::bounded::watched;

const OBSERVATION_PAUSE: Duration = Duration::from_millis(100);

/// Measures, and writes the tables in `bench/`. See `bench/README.md`.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench", bin_name = "cargo xtask bench")]
enum Benchmark {
    /// The checker and Porcupine
    Checker(checker::Arguments),
    /// What it costs to start and record a command, compared with `xargs`
    Commands(commands::Arguments),
    /// shakedown's own CPU time in a run, beside another build
    Cpu(cpu::Arguments),
    /// What each command needs for a usual input, and for ten times that
    Growth(growth::Arguments),
    /// Unpacking an image, compared with `tar`, and how much later a node starts from it
    Images(images::Arguments),
    /// The Raft server and etcd
    Node(node::Arguments),
    /// The cost of links, disks and clocks, and how much later a cluster starts
    Nemesis,
    /// How fast transactions are checked, and with how much memory
    Transactions(transactions::Arguments),
    /// How many operations a run can send through client programs
    Clients,
    /// What a large log adds to a run, compared with `md5sum`
    Logs(logs::Arguments),
    /// Crash states per second, and the CPU time per find beside live faults
    Crashes(crashes::Arguments),
    /// How many operations a run can record, and what that adds to their latency
    Recorder(recorder::Arguments),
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

/// Arguments that a process of a benchmark passes to another.
#[derive(Debug, Args)]
struct Words {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

fn main() -> ExitCode {
    let root = xtask::files::root();
    let result = match Benchmark::parse() {
        Benchmark::Checker(arguments) => checker::run(root, &arguments),
        Benchmark::Commands(arguments) => commands::run(root, &arguments),
        Benchmark::Cpu(arguments) => cpu::run(root, &arguments),
        Benchmark::Growth(arguments) => growth::run(root, &arguments),
        Benchmark::Images(arguments) => images::run(root, &arguments),
        Benchmark::Node(_) => node::run(),
        Benchmark::Nemesis => nemesis::run(root),
        Benchmark::Transactions(arguments) => transactions::run(root, &arguments),
        Benchmark::Logs(arguments) => logs::run(root, &arguments),
        Benchmark::Crashes(arguments) => crashes::run(root, &arguments),
        Benchmark::Clients => recorder::run_clients(root),
        Benchmark::Recorder(arguments) => recorder::run(root, &arguments),
        Benchmark::ReadyClient { concurrent } => recorder::ready(stdin().lock(), stdout().lock(), concurrent),
        Benchmark::NodeSession(arguments) => node::session(root, &arguments),
        Benchmark::NodeServer(Words { words }) => node::server(&words),
        Benchmark::CheckerChild(Words { words }) => checker::child(&words),
        Benchmark::TransactionsChild(Words { words }) => transactions::child(&words),
    };

    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("xtask bench: {error:#}");
    ExitCode::FAILURE
}

/// The folder for programs and data.
fn work_folder(root: &Path) -> anyhow::Result<PathBuf> {
    let work = root.join("target/bench");
    fs::create_dir_all(&work).with_context(|| work.display().to_string())?;
    Ok(work)
}

/// The build of shakedown to measure.
fn given_or_built(binary: Option<&Path>, work: &Path) -> anyhow::Result<PathBuf> {
    match binary {
        Some(binary) => binary.canonicalize().with_context(|| format!("cannot find {}", binary.display())),
        None => xtask::cargo::build(work),
    }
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

    fn memory(line: &str) -> Option<u64> {
        let words = ["cargo xtask bench", "node"].into_iter().chain(line.split_whitespace());
        let Benchmark::Node(arguments) = Benchmark::try_parse_from(words).unwrap() else {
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
        let line = ["cargo xtask bench", node::SERVER, "/bin/node", "--id", "n1"];
        let Ok(Benchmark::NodeServer(Words { words })) = Benchmark::try_parse_from(line) else {
            panic!("another task")
        };
        assert_eq!(words, ["/bin/node", "--id", "n1"]);
    }

    #[test]
    fn wrong_usage_is_rejected() {
        for line in ["", "network", "checker --fast", "node --rounds 0"] {
            let words = ["cargo xtask bench"].into_iter().chain(line.split_whitespace());
            assert!(Benchmark::try_parse_from(words).is_err(), "{line}");
        }
    }
}
